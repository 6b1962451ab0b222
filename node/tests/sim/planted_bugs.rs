//! The planted bugs that the runs of `world` must find. The other subjects have such tests in their own modules.

use cairn_ledger::planted::{Bug, with_bug};

use crate::{first_failure, links::DIRECT, network::CHANGING, terms::TERMS, world};

/// A bug must be found within this number of seeds.
const SEEDS_MAX: u64 = 400;

/// Bugs that the seeds from 0 on find.
const IN_VOTES: &[Bug] = &[
    Bug::NoLock,
    Bug::QuorumMinusOne,
    Bug::CountNil,
    Bug::SkipLastSignature,
    Bug::SendBeforeFsync,
    Bug::NoSyncBeforeSend,
    Bug::NoSyncForPrecommit,
    Bug::RememberedVoteCoversOthers,
    Bug::OneVoteProvesItsBatch,
    Bug::VoteBeforeBody,
    Bug::TrustOutcomes,
    Bug::StateFileReset,
    Bug::RolledBackJournalSigns,
    Bug::VotesWithoutLostEntries,
    Bug::OwnClockAlone,
    Bug::ReachableVotes,
    Bug::OnePeerSetsHeight,
];

/// Bugs that need a federation that changes.
const IN_CHANGES: &[Bug] = &[
    Bug::RegistrationOfAnyChain,
    Bug::ProposalsWithoutRate,
    Bug::KeyUsedTwice,
    Bug::StaleAdmission,
    Bug::AnybodyRevokes,
    Bug::OldSetVotesTooLong,
    Bug::KeyCountsEarly,
    Bug::RemovedVoteCounts,
    Bug::RaftIdReused,
    Bug::VotesAfterApproval,
    Bug::NothingCarriedForward,
    Bug::RecoveryWithQuorum,
];

/// Bugs that need the direct path, and faults that last.
const IN_DIRECT: &[Bug] = &[
    Bug::TrustBody,
    Bug::TrustScores,
    Bug::BatchesNotInJournal,
    Bug::WaitForLog,
    Bug::NoQuotas,
    Bug::BatchesOnlyFromOrigin,
];

/// Bugs that need clients that use terms.
const IN_TERMS: &[Bug] = &[
    Bug::AnyChain,
    Bug::DeadlineIgnored,
    Bug::ExpiredBeforeDuplicate,
    Bug::BodyTwice,
    Bug::AnybodyIssues,
    Bug::FormerVersionCounts,
    Bug::UniqueTwice,
    Bug::HalfGroup,
    Bug::GroupHashIgnored,
    Bug::EscrowAnyTime,
    Bug::RetiredStays,
    Bug::PolicyWithoutQuorum,
    Bug::AnybodyErases,
    Bug::ErasureOfAnyAsset,
    Bug::ErasureWithoutQuorum,
    Bug::ErasedUniqueForgotten,
];

#[test]
#[ignore = "`make test-planted` runs it"]
fn each_planted_bug_is_found() {
    find_each(IN_VOTES, 0);
    find_each(IN_CHANGES, CHANGING);
    find_each(IN_DIRECT, DIRECT);
}

#[test]
#[ignore = "`make test-planted` runs it"]
fn each_planted_bug_is_found_in_terms() {
    find_each(IN_TERMS, TERMS);
}

fn find_each(bugs: &[Bug], first_seed: u64) {
    for &bug in bugs {
        let seeds = first_seed..first_seed + SEEDS_MAX;
        let failure = first_failure(2, seeds, &|seed| _ = with_bug(bug, || world::run(seed)));
        let (seed, why) = failure.unwrap_or_else(|| panic!("{bug:?} was not found"));
        println!("{bug:?}: seed {seed}: {why}");
    }
}
