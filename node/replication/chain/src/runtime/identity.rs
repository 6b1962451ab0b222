//! The tasks behind the rules of [`crate::identity`]: they ask the peers for this validator's newest signature, and
//! watch for another process with its keys.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use bytes::Bytes;
use cairn_consensus::ValidatorIndex;
use cairn_ledger::{planted, validator_set::ValidatorSet};
use cairn_mesh::{AskError, Channel, Mesh};
use futures_util::{StreamExt, stream::FuturesUnordered};
use tokio::time::sleep;

use super::{ChainEnd, inbox::Inbox};
use crate::{
    deterministic::Event,
    identity::{SignatureCheck, is_more_than_a_third},
    requests::Request,
};

/// How long a peer may take to answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);

/// The interval between checks for new connections, and between requests to the same peer.
const RETRY_AFTER: Duration = Duration::from_millis(50);

/// Asks the peers which signatures of this validator they have seen. Passes those to the chain once the peers that
/// answered are a quorum together with this validator, and every other open request has an answer or a timeout.
pub(super) async fn ask_peers(
    mesh: Arc<Mesh>,
    set: Arc<ValidatorSet>,
    me: ValidatorIndex,
    inbox: Inbox,
) {
    let mesh = &*mesh;
    let mut check = SignatureCheck::new(set, me);
    let mut being_asked = BTreeSet::new();
    let mut answers = FuturesUnordered::new();
    while !(check.is_complete() && answers.is_empty()) {
        for peer in mesh.connected() {
            if check.is_complete() || check.has_answer_from(peer) || being_asked.contains(&peer) {
                continue;
            }
            being_asked.insert(peer);
            // Unlike the request for the quorum's height, this one does not use `ask_voter`. So the answer of a process
            // whose consensus key was replaced counts with the power of its validator, although that process may lack
            // signatures that its replacement has seen.
            answers.push(async move {
                let request = Request::OwnSignature.encode();
                let answer = mesh.ask(peer, Channel::Blocks, request, ANSWER_WITHIN).await;
                let shown = shown_signature(answer);
                if shown.is_none() {
                    sleep(RETRY_AFTER).await;
                }
                (peer, shown)
            });
        }
        tokio::select! {
            Some((peer, shown)) = answers.next() => {
                being_asked.remove(&peer);
                // The loop asks a peer without an answer again while it is needed.
                if let Some(shown) = shown {
                    check.record_answer(peer, &shown);
                }
            }
            () = sleep(RETRY_AFTER) => {}
        }
    }
    inbox.send(Event::SignaturesChecked(check.into_signatures()));
}

/// The signature that a peer shows, which is empty if it shows none. `None` if the peer must be asked again, and so
/// does not count towards the quorum yet.
fn shown_signature(answer: Result<Bytes, AskError>) -> Option<Bytes> {
    match answer {
        Ok(signature) => Some(signature),
        // A program of the first release does not know the request, and would never answer it. It counts although it
        // may have seen a signature, because this validator could otherwise never sign among such peers.
        Err(AskError::Declined { reason, .. }) if reason.is(Request::UNKNOWN) => Some(Bytes::new()),
        Err(AskError::Declined { .. }) if planted!(DeclineShowsNoSignature) => Some(Bytes::new()),
        // An honest peer also declines when it is overloaded, although it may have seen a signature.
        Err(AskError::Declined { .. } | AskError::Disconnected(_) | AskError::Silent(_)) => None,
    }
}

/// Stops the chain's signing when validators with more than a third of the power report another process of this
/// validator. Ends the chain when too few report it any more, so that the next chain may sign.
pub(super) async fn watch_for_duplicate(mesh: Arc<Mesh>, set: Arc<ValidatorSet>, inbox: Inbox) {
    inbox.send(Event::Duplicate(await_duplicate(&mesh, &set).await));
    await_no_duplicate(&mesh, &set).await;
    inbox.end_chain(ChainEnd::DuplicateGone);
}

/// Returns the message for the administrator.
async fn await_duplicate(mesh: &Mesh, set: &ValidatorSet) -> String {
    let mut reports = mesh.duplicate_reports();
    let enough_reports = reports
        .wait_for(|reports| is_more_than_a_third(set, reports.keys().copied()))
        .await
        .expect("the mesh keeps the sender");
    let addresses: BTreeSet<_> = enough_reports.values().map(ToString::to_string).collect();
    let addresses: Vec<_> = addresses.into_iter().collect();
    format!(
        "another process runs as this validator, at {}; stop the one with the older data, and the other signs again",
        addresses.join(" and ")
    )
}

async fn await_no_duplicate(mesh: &Mesh, set: &ValidatorSet) {
    let mut reports = mesh.duplicate_reports();
    let is_gone = reports.wait_for(|reports| !is_more_than_a_third(set, reports.keys().copied()));
    drop(is_gone.await.expect("the mesh keeps the sender"));
}

#[cfg(test)]
mod tests {
    use cairn_mesh::Decline;

    use super::*;

    #[test]
    fn only_a_peer_that_does_not_know_the_request_answers_by_declining() {
        let declined = |reason| shown_signature(Err(AskError::Declined { peer: 1, reason }));
        let overloaded = Decline::new("too many requests at once; ask again later");
        assert_eq!(declined(overloaded), None, "an overloaded peer has not looked");
        assert_eq!(declined(Decline::new("reading blocks failed")), None);

        let of_first_release = Decline::new("malformed block request at byte 1");
        assert_eq!(of_first_release, Request::decode(&[u8::MAX]).unwrap_err().into());
        assert_eq!(declined(of_first_release), Some(Bytes::new()));
    }

    #[test]
    #[should_panic(expected = "an overloaded peer has not looked")]
    fn the_planted_trust_in_a_declining_peer_is_found() {
        planted::with_bug(
            planted::Bug::DeclineShowsNoSignature,
            only_a_peer_that_does_not_know_the_request_answers_by_declining,
        );
    }
}
