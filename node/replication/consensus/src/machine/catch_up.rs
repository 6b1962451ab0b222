//! Catches up with the others: fetches certified blocks, one after the other, from a peer that
//! reports to have them. Certificates are verified; peers are not trusted.
//!
//! Waits here are counted in *statuses*, the broadcasts of the module `repair`, because the machine has no clock. A
//! peer's `backoff` says how long it is not asked after a failure, and `waited` how much time it has cost.

use std::cmp::Reverse;

use cairn_ledger::{
    block::{Header, HeaderFault, follows},
    chain::{ChainFault, check_decided},
    ids::{Height, Peer},
    planted,
    recovery::is_recovery,
    vote::{Certificate, CertificateError},
};

use super::{Effect, Machine, Phase, Timer};
use crate::message::ROUND_MAX;

/// The number of statuses for which a peer is not asked after it sent an invalid block.
const BACKOFF_AFTER_INVALID_BLOCK: u32 = 120;
/// The number of statuses for which a peer is not asked after it had no block or did not respond.
const BACKOFF_AFTER_NO_BLOCK: u32 = 4;

/// The most by which a peer's `waited` may lie below that of the peer that is being asked. It limits how long a peer
/// that was never asked is preferred afterwards.
const CREDIT_MAX: u64 = 8;

/// Why a block from a peer is not accepted as the next one.
#[derive(Debug, thiserror::Error)]
enum BlockError {
    #[error("its round {0} exceeds the limit of {ROUND_MAX}")]
    Round(u32),
    #[error(transparent)]
    Undecided(#[from] ChainFault),
    #[error(transparent)]
    NotNext(#[from] HeaderFault),
}

impl Machine {
    /// Requests the next block from a peer that is ahead. Only one request is active.
    pub(super) fn catch_up(&mut self, effects: &mut Vec<Effect>) {
        if self.fetching_from.is_some() || !matches!(self.phase, Phase::Idle | Phase::Deciding) {
            return;
        }
        let tip = self.tip.height;
        let ahead = self.peers.iter().filter(|(_, view)| view.height > Some(tip));
        // First the peer with the shortest backoff, then the one that has cost the least time, then the highest.
        let best = ahead.min_by_key(|(_, view)| (view.backoff, view.waited, Reverse(view.height)));
        let Some((&from, view)) = best else { return };
        if view.backoff > 0 {
            return;
        }
        let height = tip.next();
        self.fetching_from = Some(from);
        effects.push(Effect::FetchBlocks { from, height });
        effects.push(Effect::Schedule { timer: Timer::Blocks(height), after: self.timeouts.fetch });
    }

    /// Charges the time between two statuses to the peer that owes blocks. So peers get equal shares of
    /// the time, and one that claims most and answers slowly cannot keep this validator behind.
    pub(super) fn count_wait(&mut self) {
        let Some(peer) = self.fetching_from else { return };
        let Some(view) = self.peers.get_mut(&peer) else { return };
        view.waited += 1;
        let least = view.waited.saturating_sub(CREDIT_MAX);
        for view in self.peers.values_mut() {
            view.waited = view.waited.max(least);
        }
    }

    pub(super) fn handle_fetch_timeout(&mut self, height: Height, effects: &mut Vec<Effect>) {
        if height != self.tip.height.next() {
            return;
        }
        if let Some(from) = self.fetching_from {
            self.ask_another_peer(from, BACKOFF_AFTER_NO_BLOCK, effects);
        }
    }

    pub(super) fn handle_empty_response(&mut self, from: Peer, effects: &mut Vec<Effect>) {
        if self.fetching_from == Some(from) {
            effects.push(Effect::Cancel(Timer::Blocks(self.tip.height.next())));
            self.ask_another_peer(from, BACKOFF_AFTER_NO_BLOCK, effects);
        }
    }

    fn ask_another_peer(&mut self, failed: Peer, backoff: u32, effects: &mut Vec<Effect>) {
        self.fetching_from = None;
        if let Some(view) = self.peers.get_mut(&failed) {
            view.backoff = backoff;
        }
        self.catch_up(effects);
    }

    /// Stores a block from a peer if it is decided and follows the tip.
    pub(super) fn receive_decided_block(
        &mut self,
        from: Peer,
        header: Header,
        certificate: Certificate,
        effects: &mut Vec<Effect>,
    ) {
        // The block was requested because the peer claims another tip, or the height was decided here meanwhile.
        if header.height == self.tip.height {
            return self.check_fork(from, &header, &certificate, effects);
        }
        let awaits_block = matches!(self.phase, Phase::Idle | Phase::Deciding);
        if !awaits_block || header.height != self.tip.height.next() {
            // The height was decided here in the meantime.
            return;
        }
        // The sender need not be `fetching_from`: the late response of a peer that timed out ends the request too.
        if self.fetching_from.take().is_some() {
            effects.push(Effect::Cancel(Timer::Blocks(header.height)));
        }
        if let Err(error) = self.check_next_block(&header, &certificate) {
            let height = header.height;
            effects.push(Effect::Alarm(format!(
                "validator {from} sent a block for height {height} that does not hold: {error}"
            )));
            return self.ask_another_peer(from, BACKOFF_AFTER_INVALID_BLOCK, effects);
        }
        self.stop_deciding(&header, effects);
        effects.push(Effect::CommitSynced { from, header, certificate });
    }

    /// Whether the validators of this machine have decided a block, at whatever height.
    pub fn is_decided(&self, header: &Header, certificate: &Certificate) -> bool {
        self.check_certificate(header, certificate).is_ok()
    }

    fn check_certificate(
        &self,
        header: &Header,
        certificate: &Certificate,
    ) -> Result<(), BlockError> {
        // Such a round is invalid. The decoder of messages rejects it, but the decoder of a block's certificate does
        // not.
        if certificate.round > ROUND_MAX {
            return Err(BlockError::Round(certificate.round));
        }
        Ok(self.verify_signatures(header, certificate)?)
    }

    /// Checks that the certificate is valid for the block, and that the block follows the tip.
    fn check_next_block(
        &self,
        header: &Header,
        certificate: &Certificate,
    ) -> Result<(), BlockError> {
        self.check_certificate(header, certificate)?;
        // A quorum has accepted the block's time, so it only has to be later than that of the parent.
        Ok(follows(&self.tip, header, header.time_ms)?)
    }

    fn verify_signatures(
        &self,
        header: &Header,
        certificate: &Certificate,
    ) -> Result<(), ChainFault> {
        let verdict = check_decided(header, certificate, &self.set);
        if planted!(SkipLastSignature)
            && let Err(ChainFault::Certificate(CertificateError::Signature(signer))) = &verdict
            && certificate.signatures.last().is_some_and(|(last, _)| last == signer)
        {
            return Ok(());
        }
        verdict
    }

    /// Two certificates for different blocks of one height mean that more than a third of the power
    /// signed twice. The validator stops. Recoveries, heights below the tip, and the initial tip need the
    /// validators of earlier heights: the server's `branch_check` compares them.
    fn check_fork(
        &mut self,
        from: Peer,
        header: &Header,
        certificate: &Certificate,
        effects: &mut Vec<Effect>,
    ) {
        // The validators of the previous epoch may have decided this height, and the machine knows only the present
        // ones. Their precommits for a height that was not theirs to decide would prove no fork.
        if header.height == self.initial_height {
            return;
        }
        let block = header.id();
        // The limit on rounds in `check_certificate` does not apply: this certificate is never stored, and the
        // precommits of a quorum for another block prove the fork in any round.
        if block == self.tip.block
            || is_recovery(header)
            || self.verify_signatures(header, certificate).is_err()
        {
            return;
        }
        let height = header.height;
        let own_block = self.tip.block;
        let signers: Vec<_> = certificate.signatures.iter().map(|(index, _)| *index).collect();
        self.halt(
            format!(
                "height {height} is decided twice: block {own_block} here, block {block} by validators {signers:?}, received from {from}"
            ),
            effects,
        );
    }

    /// Ends the request for a block that is now stored. Requests the next one if a peer is at least two
    /// blocks ahead. A single missing block is left to the votes, or else to the next status.
    pub(super) fn continue_catching_up(&mut self, effects: &mut Vec<Effect>) {
        if self.fetching_from.take().is_some() {
            effects.push(Effect::Cancel(Timer::Blocks(self.tip.height)));
        }
        let tip = self.tip.height;
        if self.peers.values().any(|view| view.height > Some(tip.next())) {
            self.catch_up(effects);
        }
    }
}
