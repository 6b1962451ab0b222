//! Rules that are broken on purpose, by name. Without the feature `planted-bugs` there are none.

use std::sync::Arc;

use crate::under_test::{
    chain::{executor::Executor, shell::Chain},
    history::History,
};
use cairn_ledger::{genesis::Validator, ids::Height, validator_set::ValidatorSet};

use crate::host::SimulatedHost;

#[cfg(feature = "planted-bugs")]
use crate::under_test::chain::{executor::ExecutorPlant, machine::Plant};
#[cfg(feature = "planted-bugs")]
use cairn_ledger::federation::plants;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Planted {
    Nothing,
    #[cfg(feature = "planted-bugs")]
    Chain(Plant),
    #[cfg(feature = "planted-bugs")]
    Executor(ExecutorPlant),
    #[cfg(feature = "planted-bugs")]
    Federation(plants::Plant),
    /// Each start begins with an empty signing state.
    #[cfg(feature = "planted-bugs")]
    StateFileReset,
    /// A validator with a restored journal signs without regard to the answers of its peers.
    #[cfg(feature = "planted-bugs")]
    RolledBackJournalSigns,
    /// A member whose log lost entries votes for leaders that lack them.
    #[cfg(feature = "planted-bugs")]
    VotesWithoutLostEntries,
    /// Validators refuse blocks with a time ahead of their own clock, whatever the time of the
    /// parent is.
    #[cfg(feature = "planted-bugs")]
    OwnClockAlone,
    /// Every connected validator counts as voting.
    #[cfg(feature = "planted-bugs")]
    ReachableVotes,
    /// The validators before a change also vote on the block after it.
    #[cfg(feature = "planted-bugs")]
    OldSetVotesTooLong,
    /// A consensus key counts before the block with its registration is decided.
    #[cfg(feature = "planted-bugs")]
    KeyCountsEarly,
    /// The vote of a removed validator counts.
    #[cfg(feature = "planted-bugs")]
    RemovedVoteCounts,
    /// A validator with an empty volume is a member of the Raft group under its old id.
    #[cfg(feature = "planted-bugs")]
    RaftIdReused,
    /// A validator believes the height in the status of one peer.
    #[cfg(feature = "planted-bugs")]
    OnePeerSetsHeight,
    /// A validator goes on voting after it has approved a recovery.
    #[cfg(feature = "planted-bugs")]
    VotesAfterApproval,
    /// A new recovery document ignores a block that may be complete, so the chain stays stuck.
    #[cfg(feature = "planted-bugs")]
    NothingCarriedForward,
}

#[cfg(feature = "planted-bugs")]
impl Planted {
    pub(crate) const ALL: [Self; 17] = [
        Self::Chain(Plant::NoLock),
        Self::Chain(Plant::QuorumMinusOne),
        Self::Chain(Plant::CountNil),
        Self::Chain(Plant::SkipLastSignature),
        Self::Chain(Plant::SendBeforeFsync),
        Self::Chain(Plant::NoSyncBeforeSend),
        Self::Chain(Plant::NoSyncForPrecommit),
        Self::Chain(Plant::RememberedVoteCoversOthers),
        Self::Chain(Plant::OneVoteProvesItsBatch),
        Self::Chain(Plant::VoteBeforeBody),
        Self::Executor(ExecutorPlant::TrustOutcomes),
        Self::StateFileReset,
        Self::RolledBackJournalSigns,
        Self::VotesWithoutLostEntries,
        Self::OwnClockAlone,
        Self::ReachableVotes,
        Self::OnePeerSetsHeight,
    ];

    /// Those that need a federation that changes.
    pub(crate) const IN_CHANGES: [Self; 12] = [
        Self::Federation(plants::Plant::RegistrationOfAnyChain),
        Self::Federation(plants::Plant::ProposalsWithoutRate),
        Self::Federation(plants::Plant::KeyUsedTwice),
        Self::Federation(plants::Plant::StaleAdmission),
        Self::Federation(plants::Plant::AnybodyRevokes),
        Self::OldSetVotesTooLong,
        Self::KeyCountsEarly,
        Self::RemovedVoteCounts,
        Self::RaftIdReused,
        Self::VotesAfterApproval,
        Self::NothingCarriedForward,
        Self::Executor(ExecutorPlant::RecoveryWithQuorum),
    ];

    /// Those that need the direct path, and faults that last.
    pub(crate) const IN_DIRECT: [Self; 6] = [
        Self::Chain(Plant::TrustBody),
        Self::Chain(Plant::TrustScores),
        Self::Chain(Plant::BatchesNotInJournal),
        Self::Chain(Plant::WaitForLog),
        Self::Chain(Plant::NoQuotas),
        Self::Chain(Plant::BatchesOnlyFromOrigin),
    ];

    /// Those that need clients that use terms.
    pub(crate) const IN_TERMS: [plants::Plant; 16] = [
        plants::Plant::AnyChain,
        plants::Plant::DeadlineIgnored,
        plants::Plant::ExpiredBeforeDuplicate,
        plants::Plant::BodyTwice,
        plants::Plant::AnybodyIssues,
        plants::Plant::FormerVersionCounts,
        plants::Plant::UniqueTwice,
        plants::Plant::HalfGroup,
        plants::Plant::GroupHashIgnored,
        plants::Plant::EscrowAnyTime,
        plants::Plant::RetiredStays,
        plants::Plant::PolicyWithoutQuorum,
        plants::Plant::AnybodyErases,
        plants::Plant::ErasureOfAnyAsset,
        plants::Plant::ErasureWithoutQuorum,
        plants::Plant::ErasedUniqueForgotten,
    ];

    /// The validators of the block after `tip`. `own` is this one with its newest key.
    pub(crate) fn voters(
        self,
        history: &History,
        tip: Height,
        own: &Validator,
    ) -> Arc<ValidatorSet> {
        let set = history.at(if self == Self::OldSetVotesTooLong { tip } else { tip.next() });
        let mut voters = set.validators().to_vec();
        if self == Self::RemovedVoteCounts {
            voters.extend(history.tip().record().left().map(|it| it.validator.clone()));
        }
        let known = voters.iter_mut().find(|it| it.name == own.name);
        if let Some(known) = known.filter(|_| self == Self::KeyCountsEarly) {
            known.consensus_key = own.consensus_key;
        }
        Arc::new(set.with(voters).unwrap())
    }

    pub(crate) fn plant_in_ledger(self) {
        plants::plant(if let Self::Federation(plant) = self { Some(plant) } else { None });
    }

    pub(crate) fn plant_in_chain(self, chain: &mut Chain<SimulatedHost>) {
        if let Self::Chain(plant) = self {
            chain.plant(plant);
        }
    }

    pub(crate) fn plant_in_executor(self, executor: &mut Executor) {
        if let Self::Executor(plant) = self {
            executor.plant(plant);
        }
    }

    pub(crate) fn is_state_file_reset(self) -> bool {
        self == Self::StateFileReset
    }

    pub(crate) fn signs_with_an_old_journal(self) -> bool {
        self == Self::RolledBackJournalSigns
    }

    pub(crate) fn votes_without_lost_entries(self) -> bool {
        self == Self::VotesWithoutLostEntries
    }

    pub(crate) fn reuses_raft_id(self) -> bool {
        self == Self::RaftIdReused
    }

    pub(crate) fn is_own_clock_alone(self) -> bool {
        self == Self::OwnClockAlone
    }

    pub(crate) fn counts_reachable(self) -> bool {
        self == Self::ReachableVotes
    }

    /// The height of the chain as a validator believes it, after a status that claims one.
    pub(crate) fn believed_height(self, best_peer: Height, claimed: Height) -> Height {
        if self == Self::OnePeerSetsHeight { claimed } else { best_peer }
    }

    pub(crate) fn votes_after_approval(self) -> bool {
        self == Self::VotesAfterApproval
    }

    pub(crate) fn carries_nothing_forward(self) -> bool {
        self == Self::NothingCarriedForward
    }
}

#[cfg(not(feature = "planted-bugs"))]
impl Planted {
    pub(crate) fn voters(self, history: &History, tip: Height, _: &Validator) -> Arc<ValidatorSet> {
        Arc::clone(history.at(tip.next()))
    }

    pub(crate) fn plant_in_ledger(self) {}

    pub(crate) fn plant_in_chain(self, _: &mut Chain<SimulatedHost>) {}

    pub(crate) fn plant_in_executor(self, _: &mut Executor) {}

    pub(crate) fn is_state_file_reset(self) -> bool {
        false
    }

    pub(crate) fn signs_with_an_old_journal(self) -> bool {
        false
    }

    pub(crate) fn votes_without_lost_entries(self) -> bool {
        false
    }

    pub(crate) fn reuses_raft_id(self) -> bool {
        false
    }

    pub(crate) fn is_own_clock_alone(self) -> bool {
        false
    }

    pub(crate) fn counts_reachable(self) -> bool {
        false
    }

    pub(crate) fn believed_height(self, best_peer: Height, _: Height) -> Height {
        best_peer
    }

    pub(crate) fn votes_after_approval(self) -> bool {
        false
    }

    pub(crate) fn carries_nothing_forward(self) -> bool {
        false
    }
}
