//! Tells the chain which peers connect and disconnect.
//!
//! The mesh announces these changes on a bounded channel, which drops the oldest ones if this task lags behind. The
//! task then makes up for the lost events from the mesh's list of connections.

use std::collections::BTreeSet;

use cairn_mesh::{Peer, PeerEvent};
use tokio::sync::broadcast::{Receiver, error::RecvError};

use super::inbox::Inbox;
use crate::deterministic::Event;

/// Forwards `events` until the chain or the mesh has ended. `list_connected` returns the peers that are connected now.
pub(super) async fn forward(
    mut events: Receiver<PeerEvent>,
    list_connected: impl Fn() -> Vec<Peer>,
    inbox: Inbox,
) {
    // The peers that the chain takes for connected.
    let mut announced = BTreeSet::new();
    while !inbox.is_closed() {
        match events.recv().await {
            Ok(event) => {
                match event {
                    PeerEvent::Connected(peer) => announced.insert(peer),
                    PeerEvent::Disconnected(peer) => announced.remove(&peer),
                };
                inbox.send(Event::Peer(event));
            }
            Err(RecvError::Lagged(_)) => {
                let connected: BTreeSet<Peer> = list_connected().into_iter().collect();
                for peer in announced.difference(&connected) {
                    inbox.send(Event::Peer(PeerEvent::Disconnected(*peer)));
                }
                // Known peers are announced again: one may have a new connection, and have missed messages.
                for peer in &connected {
                    inbox.send(Event::Peer(PeerEvent::Connected(*peer)));
                }
                announced = connected;
            }
            Err(RecvError::Closed) => return,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use cairn_mesh::PeerEvent::{Connected, Disconnected};
    use futures_util::FutureExt;
    use tokio::sync::broadcast;

    use super::{Event, Inbox, forward};
    use crate::runtime::inbox::Delivery;

    #[test]
    fn a_disconnection_that_is_lost_in_a_lag_reaches_the_chain() {
        let (mesh, events) = broadcast::channel(1);
        let (inbox, deliveries) = Inbox::new();
        let mut task = pin!(forward(events, || vec![2], inbox));
        mesh.send(Connected(1)).unwrap();
        assert!(task.as_mut().now_or_never().is_none());

        // The channel holds one event, so the second displaces the first.
        mesh.send(Disconnected(1)).unwrap();
        mesh.send(Connected(2)).unwrap();
        assert!(task.as_mut().now_or_never().is_none());

        let mut forwarded = Vec::new();
        while let Ok(Delivery::Event(Event::Peer(event), _)) = deliveries.try_recv() {
            forwarded.push(event);
        }
        // Peer 2 comes twice: from the list of connections, and then as the event that the channel has kept.
        assert_eq!(forwarded, [Connected(1), Disconnected(1), Connected(2), Connected(2)]);
    }
}
