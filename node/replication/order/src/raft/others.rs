//! Sends a request to the other members of the group, all at the same time.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use cairn_ledger::ids::ChainId;
use cairn_mesh::{AskError, Peer};
use tokio::task::JoinSet;

use super::network::Request;
use crate::forward::Transport;

/// The time limit of a request. Members answer from memory, but may be on another continent.
const ANSWER_WITHIN: Duration = Duration::from_millis(500);

/// The connections to the other members.
#[derive(Clone)]
pub(super) struct Others {
    pub(super) chain: ChainId,
    pub(super) transport: Arc<dyn Transport>,
    pub(super) me: Peer,
    pub(super) validators: u16,
}

/// A member and its answer.
pub(super) type Answered = (Peer, Result<Bytes, AskError>);

impl Others {
    pub(super) fn peers(&self) -> impl Iterator<Item = Peer> + use<> {
        let me = self.me;
        (0..self.validators).filter(move |peer| *peer != me)
    }

    /// Sends one request to some members. The answers arrive in any order.
    pub(super) fn ask(
        &self,
        request: &Request,
        peers: impl Iterator<Item = Peer>,
    ) -> JoinSet<Answered> {
        let request = request.encode(&self.chain);
        let mut asking = JoinSet::new();
        for peer in peers {
            let transport = Arc::clone(&self.transport);
            let request = request.clone();
            asking.spawn(async move { (peer, transport.ask(peer, request, ANSWER_WITHIN).await) });
        }
        asking
    }
}
