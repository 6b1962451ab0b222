//! The bugs that tests can plant in [`cairn_chain::shell`], [`super::machine`] and [`super::core`].

/// The broken rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Plant {
    /// Forgets its lock, and prevotes any proposal.
    NoLock,
    /// Accepts one vote less than a quorum.
    QuorumMinusOne,
    /// Counts nil votes as votes for the block.
    CountNil,
    /// Does not verify the last signature of a certificate.
    SkipLastSignature,
    /// Sends votes before they are in the journal.
    SendBeforeFsync,
    /// The shell sends without syncing the journal.
    NoSyncBeforeSend,
    /// The shell takes an own precommit for a record that needs no sync.
    NoSyncForPrecommit,
    /// A verified vote stands for every vote of its validator in that step.
    RememberedVoteCoversOthers,
    /// Votes that are verified together all count if one is valid.
    OneVoteProvesItsBatch,
    /// Accepts a block before its body was examined.
    VoteBeforeBody,
    /// Accepts any scores of the proposers in a header.
    TrustScores,
    /// Rejects a block because the body from one peer does not match it.
    TrustBody,
    /// The shell votes for batches without writing them to the journal.
    BatchesNotInJournal,
    /// The shell proposes only what the log has ordered.
    WaitForLog,
    /// The shell fills a block in the order of arrival, whoever sent the batches.
    NoQuotas,
    /// The shell cuts a block with too many steps without a regard for the origins behind the cut.
    ExpensiveFirst,
    /// The shell neither relays batches nor tells its peers which it holds.
    BatchesOnlyFromOrigin,
}
