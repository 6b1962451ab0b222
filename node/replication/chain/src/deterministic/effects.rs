//! Runs the effects of the machine. A message of the machine leaves only after this validator's signatures are synced
//! to the journal.
//!
//! An [`Effect`] is something that the voting protocol wants done and cannot do itself. A `planted!` condition is false
//! in a validator; tests use it to switch on a deliberate bug, and check that the bug is found.

use cairn_base::clock::Stopwatch;
use cairn_consensus::{
    machine::{Effect, Record},
    message::{Evidence, Message},
};
use cairn_ledger::{planted, vote::VoteKind};

use super::{Chain, Host, LOG_TARGET, examination::IfBodyMissing};
use crate::{
    fatal::Fatal,
    journal::{Journal, OwnSignature},
};

impl<H: Host> Chain<H> {
    pub(super) fn perform(&mut self, effect: Effect) -> Result<(), Fatal> {
        match effect {
            Effect::Journal(record) => self.append_to_journal(&record)?,
            Effect::Broadcast(message) => {
                self.sync_before_sending()?;
                self.record_own_vote(&message);
                self.host.broadcast(&message);
            }
            Effect::Send { to, message } => {
                self.sync_before_sending()?;
                self.host.send(to, &message);
            }
            Effect::Schedule { timer, after } => self.timers.schedule(timer, after),
            Effect::Cancel(timer) => self.timers.cancel(&timer),
            // This effect means all timers of rounds, and no others.
            Effect::CancelAll => self.timers.cancel_rounds(),
            Effect::BuildBlock { height, round } => self.build_proposal(height, round)?,
            Effect::Examine { header, is_time_accepted } => {
                if is_time_accepted {
                    self.proposals.accept_time(header.id());
                }
                self.examine(header, IfBodyMissing::Wait)?;
            }
            Effect::FetchBody { header, from } => self.host.fetch_body(from, header),
            Effect::FetchBlocks { from, height } => self.fetch_blocks(from, height),
            Effect::Commit { header, certificate } => {
                // Even a decided block is not stored if it contradicts this node's trust file.
                self.history.check_trusted(&header)?;
                self.times.decision.decided = Some(Stopwatch::start());
                self.begin_commit(header, certificate)?;
            }
            // The offered block has the certificate too, and is stored with it.
            Effect::CommitSynced { from, header, certificate: _ } => {
                self.history.check_trusted(&header)?;
                self.times.decision.decided = Some(Stopwatch::start());
                self.commit_synced(from, header.id())?;
            }
            Effect::Evidence(evidence) => self.store_evidence(&evidence),
            Effect::Alarm(alarm) => {
                tracing::error!(target: LOG_TARGET, alarm, "a validator has broken the protocol");
            }
            Effect::Halt(reason) => return Err(Fatal::Safety(reason)),
        }
        Ok(())
    }

    /// Makes all records of the journal durable.
    pub(crate) fn sync_journal(&mut self) -> Result<(), Fatal> {
        let Some(journal) = &mut self.signing.journal else { return Ok(()) };
        if journal.has_unsynced() {
            let watch = Stopwatch::start();
            journal.sync()?;
            self.metrics.fsync.with_label_values(&["journal"]).observe(watch.seconds());
        }
        Ok(())
    }

    /// Checks an own signature against all earlier ones, then writes the record. Only records of a
    /// signing machine are replayed after a crash, so those of a machine without the key are not written.
    fn append_to_journal(&mut self, record: &Record) -> Result<(), Fatal> {
        let Some(journal) = self.signing.active_journal() else { return Ok(()) };
        let me = self.me.expect("only a validator has a journal");
        let signature = record.signed_by(me.peer()).map(OwnSignature::from);
        if let Err(refusal) = journal.append(&record.encode(), signature) {
            // The signature must not be sent, and the machine must not continue.
            self.metrics.double_sign_refusals.inc();
            return Err(refusal.into());
        }
        Ok(())
    }

    /// Syncs the journal if it has an own signature or a body that is not durable yet. Other records wait for the next
    /// sync, so a status or a repeated vote causes none.
    fn sync_before_sending(&mut self) -> Result<(), Fatal> {
        let must_sync = self.signing.journal.as_ref().is_some_and(Journal::must_sync);
        let skips_sync = planted!(NoSyncBeforeSend)
            || (planted!(NoSyncForPrecommit) && !self.precommitted().is_empty());
        if must_sync && !skips_sync {
            self.sync_journal()?;
        }
        Ok(())
    }

    /// Records an own vote before it is sent, and the time of a vote for a block. The machine broadcasts no votes of
    /// others; it repeats those to single peers.
    fn record_own_vote(&mut self, message: &Message) {
        let Message::Vote(vote) = message else { return };
        self.signing.precommits.add(vote);
        self.verifier.record_own_vote(vote);
        self.reports.record_own_vote(vote.height);
        if vote.block.is_none() {
            return;
        }
        self.missed_blocks.record_vote(vote.height);
        match vote.kind {
            VoteKind::Prevote => self.times.decision.prevoted = Some(Stopwatch::start()),
            VoteKind::Precommit => {
                self.host.announce_precommit(vote.height);
                self.times.decision.precommitted = Some(Stopwatch::start());
            }
        }
    }

    fn store_evidence(&mut self, evidence: &Evidence) {
        let (kind, validator, height) = match evidence {
            Evidence::Votes(pair) => ("votes", pair.0.validator, pair.0.height),
            Evidence::Proposals(pair) => ("proposals", pair.0.validator, pair.0.header.height),
        };
        let validator = self.name_of(validator);
        tracing::error!(
            target: LOG_TARGET,
            alarm = kind,
            validator,
            height = height.0,
            "a validator signed two things"
        );
        self.metrics.evidence.with_label_values(&[kind]).inc();
        if let Err(error) = self.host.keep_evidence(evidence) {
            tracing::error!(target: LOG_TARGET, %error, "the evidence could not be kept");
        }
    }
}
