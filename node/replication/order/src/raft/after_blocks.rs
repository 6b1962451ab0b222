//! Continues the log after the last block, when all members lost entries that are already in
//! blocks.
//!
//! The chain would skip batches at positions that blocks already contain. So a leader whose log
//! ends before the last block replaces its log by a pointer to the last block's position, as if
//! another leader had sent it. Nothing is lost: the leader has every committed entry that is left,
//! and all of them are in blocks.
//!
//! This is not decided by a majority. If such a leader is replaced before the others have its
//! pointer, the next leader creates another pointer, and the first member has a different entry at a
//! committed position than its leader. Raft excludes this, and openraft stops when it happens. All
//! entries up to there are in blocks, so [`append_entries`] and [`install_pointer`] treat them as equal.
//!
//! A *pointer* is a snapshot of Raft without data: it only names the entry after which the log goes on. See
//! [`super::machine`].

use openraft::{
    error::RaftError,
    raft::{AppendEntriesRequest, AppendEntriesResponse},
};

use super::{
    Member,
    types::{LogId, Snapshot, SnapshotMeta, SnapshotPointer, TypeConfig, Vote, log_id},
};

/// An id that no member has. A member uses it as the sender of the pointer to itself.
const NO_MEMBER: u64 = 0;

/// Lets the leader of `term` start its log again after the last block. It does not lead after that.
pub(super) async fn restart_log(member: &Member, term: u64) -> Result<(), RaftError<u64>> {
    // The pointer must seem to come from a leader of a later term, or openraft would not accept it.
    let last = log_id(term + 1, NO_MEMBER, member.machine.in_blocks());
    tracing::warn!(
        target: "cairn_node::order::raft", entry = last.index,
        "all copies of the ordered log end before the last block: goes on after it"
    );
    let meta = SnapshotMeta {
        last_log_id: Some(last),
        last_membership: (*member.raft.metrics().borrow().membership_config).clone(),
        snapshot_id: last.to_string(),
    };
    let pointer = Snapshot { meta, snapshot: Box::new(SnapshotPointer) };
    let vote = Vote::new_committed(term + 1, NO_MEMBER);
    // openraft counts the pointer as committed before it is applied, so `applied_id` must include it from now on.
    member.machine.set_restart_after(Some(last));
    let answer = member.raft.install_full_snapshot(vote, pointer).await?;
    if answer.vote != vote {
        // Another member was elected in the meantime.
        member.machine.set_restart_after(None);
    }
    Ok(())
}

/// Compares the `ids` of a leader's entries with this member's last applied entry. Returns that entry if the leader
/// has one of a later term at its position or before it, which means that the leader has replaced it.
fn find_replaced_entry(member: &Member, ids: impl Iterator<Item = LogId>) -> Option<LogId> {
    let applied = member.machine.applied_id()?;
    let leaders_id = ids.take_while(|id| id.index <= applied.index).last()?;
    (leaders_id > applied).then_some(applied)
}

/// Handles a leader's entries. Those at applied positions count as this member's own.
pub(super) async fn append_entries(
    member: &Member,
    mut request: AppendEntriesRequest<TypeConfig>,
) -> Result<AppendEntriesResponse<u64>, RaftError<u64>> {
    let ids =
        request.prev_log_id.into_iter().chain(request.entries.iter().map(|entry| entry.log_id));
    if let Some(applied) = find_replaced_entry(member, ids) {
        request.entries.retain(|entry| entry.log_id.index > applied.index);
        request.prev_log_id = Some(applied);
        // Ids compare by term first, so openraft could take the leader's id of an applied position for a new commit.
        request.leader_commit = request.leader_commit.filter(|id| id.index > applied.index);
    }
    member.raft.append_entries(request).await
}

/// Handles a leader's pointer. Returns the member's vote.
pub(super) async fn install_pointer(
    member: &Member,
    vote: Vote,
    mut snapshot: Snapshot,
) -> Result<Vote, RaftError<u64>> {
    if let Some(last) = &mut snapshot.meta.last_log_id
        && let Some(applied) = member.machine.applied_id()
        && last.index > applied.index
        && *last < applied
    {
        // The leader's log starts later, but with an entry of an earlier term. openraft would
        // ignore the pointer as older than the applied entry, so the pointer gets the term and leader of that entry.
        last.leader_id = applied.leader_id;
    }
    let last = snapshot.meta.last_log_id;
    if find_replaced_entry(member, last.into_iter()).is_none() {
        member.machine.set_restart_after(last);
        let answer = member.raft.install_full_snapshot(vote, snapshot).await?;
        if answer.vote != vote {
            // This member has a newer vote, so openraft has not installed the pointer.
            member.machine.set_restart_after(None);
        }
        return Ok(answer.vote);
    }
    // The pointer would replace applied entries, so it counts only as a heartbeat.
    let request =
        AppendEntriesRequest { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None };
    match member.raft.append_entries(request).await? {
        AppendEntriesResponse::HigherVote(newer) => Ok(newer),
        _ => Ok(vote),
    }
}
