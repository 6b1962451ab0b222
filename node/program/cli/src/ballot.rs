//! A member's part in the election of a policy or a link: it votes, counts, and with a quorum declares the result.
//!
//! Every step may be repeated, so the same command finishes an election after any error.

use cairn_api_types::VoteCount;
use cairn_base::exit::Failure;
use cairn_client::{Client, Wait};
use cairn_keys::member::MemberKey;
use cairn_ledger::signature::Sign;

use crate::context::client::repeatable_failure;

/// The subject of an election.
pub(crate) trait Ballot {
    /// The API's response with the votes.
    type Votes;

    /// Names the subject in messages.
    const SUBJECT: &str;

    fn read_votes(&self) -> Result<Self::Votes, Failure>;

    fn count(votes: &Self::Votes) -> VoteCount<'_>;

    /// The transaction with a member's vote.
    fn vote(&self, member: &dyn Sign) -> Result<Vec<u8>, Failure>;

    /// The transaction that puts the subject in force.
    fn declaration(&self, member: &dyn Sign) -> Result<Vec<u8>, Failure>;
}

/// The state of an election after a vote.
pub(crate) enum Standing<V> {
    /// These votes are no quorum yet.
    Open(V),
    InForce,
}

/// Commits the member's vote unless the ledger has it, and the declaration if the votes are a quorum.
pub(crate) fn cast<B: Ballot>(
    ballot: &B,
    client: &Client,
    member: &MemberKey,
) -> Result<Standing<B::Votes>, Failure> {
    if B::count(&ballot.read_votes()?).has_voted(member.public()) {
        note!("this member has voted for this {} already", B::SUBJECT);
    } else {
        commit(client, member, |key| ballot.vote(key))?;
    }
    let unfinished =
        |it: Failure| it.advise("the vote is committed, and the same command finishes the rest");
    let votes = ballot.read_votes().map_err(unfinished)?;
    if !B::count(&votes).is_elected() {
        return Ok(Standing::Open(votes));
    }
    commit(client, member, |key| ballot.declaration(key)).map_err(unfinished)?;
    Ok(Standing::InForce)
}

/// Signs a transaction with a member key, and waits for its commit.
pub(crate) fn commit(
    client: &Client,
    member: &MemberKey,
    build: impl Fn(&dyn Sign) -> Result<Vec<u8>, Failure>,
) -> Result<(), Failure> {
    client.send(&member.sign_with(build)??, Wait::Committed).map(drop).map_err(repeatable_failure)
}
