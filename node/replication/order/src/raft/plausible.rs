//! Checks the requests of a leader for what openraft takes for granted. Raft assumes that no member lies,
//! so openraft stops at an impossible request, or stores it.

use std::collections::BTreeSet;

use openraft::{EmptyNode, EntryPayload, Membership, raft::AppendEntriesRequest};

use super::{
    node_of,
    types::{NUMBER_MAX, SnapshotMeta, Types, Vote},
};
use crate::request_error::RequestError;

/// A snapshot may end so many entries after a member's log and blocks. No log could continue one that ends near
/// the greatest index.
const INDEX_JUMP_MAX: u64 = 1 << 36;

/// Rejects entries that no log can have, and limits the commit to the entries that the request vouches for.
pub(super) fn append(
    request: &mut AppendEntriesRequest<Types>,
    validators: u16,
) -> Result<(), RequestError> {
    for entry in &request.entries {
        if let EntryPayload::Membership(membership) = &entry.payload {
            members(membership, validators)?;
        }
    }
    let mut ids = request.prev_log_id.into_iter().chain(request.entries.iter().map(|it| it.log_id));
    let is_sorted = ids.clone().is_sorted();
    let last = ids.next_back();
    let commit = request.leader_commit.min(last);
    if !is_sorted || commit.map(|id| id.index) > last.map(|id| id.index) {
        return Err(RequestError::UnsortedEntries);
    }
    request.leader_commit = commit;
    Ok(())
}

/// Rejects a snapshot that changes the members, or that no log can continue. `known` is the last position
/// of this member.
pub(super) fn snapshot(
    meta: &SnapshotMeta,
    leader: &Vote,
    known: u64,
    validators: u16,
) -> Result<(), RequestError> {
    let is_impossible = meta.last_log_id.is_some_and(|id| {
        id.leader_id > leader.leader_id
            || id.leader_id.node_id > NUMBER_MAX
            || id.index > known.saturating_add(INDEX_JUMP_MAX).min(NUMBER_MAX)
    });
    if is_impossible {
        return Err(RequestError::ImpossibleSnapshot);
    }
    members(meta.last_membership.membership(), validators)
}

/// Other validators get another log, so the members of one never change.
fn members(membership: &Membership<u64, EmptyNode>, validators: u16) -> Result<(), RequestError> {
    let all: BTreeSet<u64> = (0..validators).map(node_of).collect();
    if membership.nodes().map(|(id, _)| id).eq(&all) && *membership.get_joint_config() == [all] {
        Ok(())
    } else {
        Err(RequestError::OtherMembers)
    }
}
