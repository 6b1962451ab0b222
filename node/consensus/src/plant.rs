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
    /// Accepts a block before its body was examined.
    VoteBeforeBody,
}
