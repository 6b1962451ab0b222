//! Bugs that tests plant in the machine, one at a time, to prove that the simulation finds them.

use cairn_ledger::{
    ids::BlockId,
    vote::{Certificate, CertificateError},
};

use super::{Effect, Machine, Verdict};
use crate::message::SignedVote;
pub use crate::plant::Plant;

impl Machine {
    pub(super) fn plant_order(&self, effects: &mut [Effect]) {
        if self.plant == Some(Plant::SendBeforeFsync) {
            effects.sort_by_key(|effect| matches!(effect, Effect::Journal(_)));
        }
    }

    pub(super) fn plant_vote_before_body(&mut self, block: BlockId, effects: &mut Vec<Effect>) {
        if self.plant == Some(Plant::VoteBeforeBody) {
            self.examined(block, Verdict::Valid, effects);
        }
    }

    /// A validator with a forgotten lock prevotes the block where it should prevote nil.
    pub(super) fn plant_temptation(&mut self, round: u32, block: BlockId) {
        if self.plant == Some(Plant::NoLock) && self.proposed_blocks.is_valid(&block) {
            self.core.tempt(round, block);
        }
    }

    pub(super) fn plant_count_nil(&self, mut vote: SignedVote) -> SignedVote {
        if self.plant == Some(Plant::CountNil) && vote.block.is_none() {
            let round = self.current.rounds().get(&vote.round);
            let proposal = round.and_then(|heard| heard.proposals.first());
            vote.block = proposal.map(|proposal| proposal.header.id());
        }
        vote
    }

    pub(super) fn plant_skip_last(
        &self,
        certificate: &Certificate,
        verdict: Result<(), CertificateError>,
    ) -> Result<(), CertificateError> {
        let last = certificate.signatures.last().map(|(index, _)| *index);
        match verdict {
            Err(CertificateError::Signature(index))
                if self.plant == Some(Plant::SkipLastSignature) && Some(index) == last =>
            {
                Ok(())
            }
            verdict => verdict,
        }
    }
}
