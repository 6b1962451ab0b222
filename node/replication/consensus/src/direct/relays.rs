//! The way around a connection that is cut or slow: a validator asks its well-connected peers to pass on what comes
//! from the other validators. All of that is signed, so a relay can only withhold it.
//!
//! Time is counted in *ticks*, the periodic work of [`DirectPath`](super::DirectPath). A set of validators is a `u128`,
//! in which bit `i` stands for validator `i`.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use cairn_ledger::ids::{Height, Peer};

use crate::{direct::Note, record::SigningSlot, reports::RoundTrips, signers::bit};

/// A peer from which nothing came for more ticks is not well connected. Active validators send at each tick.
const SILENT_TICKS_MAX: u32 = 3;

/// A connection is slow if its round trip is at least this margin plus twice the round trip to a quorum.
const SLOW_MARGIN: Duration = Duration::from_millis(200);

/// Other peers become the relays after so many ticks, because one may lie or not reach the origin.
const TICKS_PER_RELAY: usize = 8;

/// The number of peers that relay for one validator. Each relay passes on proposals and votes, which are small.
/// Only the first relay passes on batches.
const RELAYS_PER_VALIDATOR: usize = 2;

/// What a peer shall pass on: the fields of a [`Note::Relay`].
#[derive(Clone, Copy, Default)]
pub(crate) struct RelayRequest {
    pub(crate) messages: u128,
    pub(crate) batches: u128,
}

/// The relays of a validator, and the peers for which it relays.
#[derive(Default)]
pub(crate) struct Relays {
    /// The ticks since something came from each connected validator.
    silent_ticks: BTreeMap<Peer, u32>,
    /// The last request of each peer.
    peer_requests: BTreeMap<Peer, RelayRequest>,
    /// The messages that were passed on, so that a validator cannot flood through its relays.
    relayed: BTreeSet<SigningSlot>,
    ticks: usize,
}

impl Relays {
    /// Records that a peer has connected or has sent something.
    pub(crate) fn mark_active(&mut self, peer: Peer) {
        self.silent_ticks.insert(peer, 0);
    }

    pub(crate) fn remove_peer(&mut self, peer: Peer) {
        self.silent_ticks.remove(&peer);
        self.peer_requests.remove(&peer);
    }

    pub(crate) fn tick(&mut self) {
        self.ticks += 1;
        for ticks in self.silent_ticks.values_mut() {
            *ticks = ticks.saturating_add(1);
        }
    }

    pub(crate) fn set_request(&mut self, peer: Peer, request: RelayRequest) {
        self.peer_requests.insert(peer, request);
    }

    /// Returns the peers that want a proposal or vote. Only the first message of a slot is passed on.
    pub(crate) fn route_message(&mut self, slot: SigningSlot) -> Vec<Peer> {
        let signer = slot.validator;
        let requests = self.peer_requests.iter();
        let matching = requests
            .filter(|(peer, request)| **peer != signer && request.messages & bit(signer) != 0);
        let peers: Vec<_> = matching.map(|(peer, _)| *peer).collect();
        if peers.is_empty() {
            return peers;
        }
        let is_first = self.relayed.insert(slot);
        if is_first { peers } else { Vec::new() }
    }

    /// Forgets the relayed messages of the heights before `tip`.
    pub(crate) fn forget_before(&mut self, tip: Height) {
        self.relayed.retain(|slot| slot.height >= tip);
    }

    /// The peers that want the batches of an origin.
    pub(crate) fn batch_receivers(&self, origin: Peer) -> impl Iterator<Item = Peer> {
        let requests = self.peer_requests.iter();
        let matching = requests
            .filter(move |(peer, request)| **peer != origin && request.batches & bit(origin) != 0);
        matching.map(|(peer, _)| *peer)
    }

    /// The well-connected peers, with another one first at each tick.
    pub(crate) fn well_connected_in_turn(&self, round_trips: &RoundTrips) -> Vec<Peer> {
        let mut peers = self.well_connected(round_trips);
        let first = self.ticks % peers.len().max(1);
        peers.rotate_left(first);
        peers
    }

    /// The connected peers that are neither silent nor slow.
    fn well_connected(&self, round_trips: &RoundTrips) -> Vec<Peer> {
        let slow = 2 * round_trips.to_quorum() + SLOW_MARGIN;
        let active = self.silent_ticks.iter().filter(|(_, ticks)| **ticks <= SILENT_TICKS_MAX);
        let active = active.map(|(peer, _)| *peer);
        active.filter(|peer| round_trips.to(*peer).is_none_or(|time| time < slow)).collect()
    }

    /// The note for each connected peer: what it shall pass on from those of the `others` that are not well
    /// connected.
    pub(crate) fn own_requests(
        &self,
        others: impl Iterator<Item = Peer>,
        round_trips: &RoundTrips,
    ) -> Vec<(Peer, Note)> {
        let well_connected = self.well_connected(round_trips);
        // An empty request is sent too: it ends an earlier one, and shows the peer that this validator is not silent.
        let mut requests: BTreeMap<Peer, RelayRequest> =
            self.silent_ticks.keys().map(|peer| (*peer, RelayRequest::default())).collect();
        for source in others.filter(|peer| !well_connected.contains(peer)) {
            // The index of the source spreads the sources over the relays.
            let turn = self.ticks / TICKS_PER_RELAY + usize::from(source);
            let first = turn % well_connected.len().max(1);
            let relays = well_connected.iter().cycle().skip(first).take(RELAYS_PER_VALIDATOR);
            for (index, relay) in relays.enumerate() {
                let request = requests.entry(*relay).or_default();
                request.messages |= bit(source);
                if index == 0 {
                    request.batches |= bit(source);
                }
            }
        }
        let note = |RelayRequest { messages, batches }| Note::Relay { messages, batches };
        requests.into_iter().map(|(peer, request)| (peer, note(request))).collect()
    }
}
