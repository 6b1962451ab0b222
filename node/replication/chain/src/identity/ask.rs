//! Asks the peers, after a start, for the newest signature of this validator that they have seen;
//! and answers this question of a peer.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use bytes::Bytes;
use cairn_ledger::validator_set::ValidatorSet;
use futures_util::{StreamExt, stream::FuturesUnordered};
use tokio::time::sleep;

use super::{NewestSignatures, SignatureCheck};
use crate::journal::OwnSignature;
use cairn_consensus::ValidatorIndex;
use cairn_history::History;
use cairn_mesh::{AskError, Channel, Mesh, Peer};
use cairn_store::Store;

/// How long a peer may take to answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);

/// The interval between checks for new connections, and between requests to the same peer.
const RETRY_AFTER: Duration = Duration::from_millis(50);

/// What peers have seen of this validator's signatures. Returns when those that answered are a quorum
/// together with it, and every other peer that was asked has answered or let its time pass.
pub(crate) async fn ask_peers(
    mesh: &Mesh,
    set: Arc<ValidatorSet>,
    me: ValidatorIndex,
    request: Bytes,
) -> Vec<OwnSignature> {
    let mut check = SignatureCheck::new(set, me);
    let mut asked = BTreeSet::new();
    let mut answers = FuturesUnordered::new();
    while !(check.is_complete() && answers.is_empty()) {
        for peer in mesh.connected() {
            if !check.is_complete() && !check.has_answer_of(peer) && asked.insert(peer) {
                let request = request.clone();
                answers.push(async move {
                    let answer = mesh.ask(peer, Channel::Blocks, request, ANSWER_WITHIN).await;
                    if matches!(answer, Err(AskError::Disconnected(_) | AskError::Silent(_))) {
                        sleep(RETRY_AFTER).await;
                    }
                    (peer, answer)
                });
            }
        }
        tokio::select! {
            Some((peer, answer)) = answers.next() => {
                asked.remove(&peer);
                match answer {
                    Ok(answer) => check.answered(peer, &answer),
                    // A program that does not know the question: it has nothing to tell.
                    Err(AskError::Declined { .. }) => check.answered(peer, &[]),
                    Err(AskError::Disconnected(_) | AskError::Silent(_)) => {}
                }
            }
            () = sleep(RETRY_AFTER) => {}
        }
    }
    check.into_signatures()
}

/// What a validator answers a peer that asks for its own newest signature: the message, or nothing.
pub(crate) fn answer(
    newest: &NewestSignatures,
    from: Peer,
    store: &dyn Store,
    history: &History,
) -> Bytes {
    let asking = history.epoch().set.validators().get(usize::from(from));
    let index_at = |height| history.at(height).index_of(&asking?.consensus_key);
    let message = newest.of(from, store, &index_at);
    message.map(|message| message.encode().into()).unwrap_or_default()
}
