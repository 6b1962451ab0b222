//! The reasons for which a member of the log declines a request of a peer.

use cairn_mesh::Peer;

/// Why a request is declined. The peer gets the message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum RequestError {
    #[error("only validators append to the log")]
    NotValidator,
    /// The sender or the receiver is no member.
    #[error("not a raft member")]
    NotMember,
    #[error("validator {0} sent a request in the name of another one")]
    Impersonation(Peer),
    #[error("a deposed validator may not lead")]
    Deposed,
    #[error("the term is too high")]
    TermTooHigh,
    #[error("a later entry has an earlier term")]
    UnsortedEntries,
    #[error("the snapshot ends at an impossible entry")]
    ImpossibleSnapshot,
    #[error("the members of the log are not the validators")]
    OtherMembers,
    #[error("this member has started, and first asks what others know of its log")]
    Recovering,
    #[error("this member has another log")]
    Diverged,
}
