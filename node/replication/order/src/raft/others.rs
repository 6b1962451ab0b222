//! Sends a request to the other members of the group, all at the same time.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use cairn_ledger::ids::ChainId;
use cairn_mesh::{AskError, Peer};
use tokio::task::JoinSet;

use super::network::RaftRequest;
use crate::forward::Transport;

/// The time limit of a request. Members answer from memory, but may be on another continent.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(500);

/// The connections to the other members.
#[derive(Clone)]
pub(super) struct Others {
    pub(super) chain: ChainId,
    pub(super) transport: Arc<dyn Transport>,
    pub(super) me: Peer,
    pub(super) validators: u16,
}

/// The outcome of a request to one member.
pub(super) struct Reply {
    pub(super) peer: Peer,
    pub(super) answer: Result<Bytes, AskError>,
}

impl Others {
    /// Sends one request to all other members. The answers arrive in any order.
    pub(super) fn ask_all(&self, request: &RaftRequest) -> JoinSet<Reply> {
        let request = request.encode(&self.chain);
        let mut asking = JoinSet::new();
        for peer in (0..self.validators).filter(|peer| *peer != self.me) {
            let transport = Arc::clone(&self.transport);
            let request = request.clone();
            asking.spawn(async move {
                let answer = transport.ask(peer, request, REQUEST_TIMEOUT).await;
                Reply { peer, answer }
            });
        }
        asking
    }
}
