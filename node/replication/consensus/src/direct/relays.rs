//! The way around a connection that is cut or slow: a validator asks well-connected peers to pass on what
//! comes from those that it does not. All of that is signed, so a relay can only withhold it.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use cairn_ledger::ids::{Height, Peer};

use crate::{direct::Note, record::SignedKind, reports::RoundTrips};

/// A peer from which nothing came for so many ticks is not heard. Active validators send at each tick.
const SILENT_TICKS: u32 = 3;

/// A connection is slow if its round trip is so much more than twice that to a quorum.
const SLOW: Duration = Duration::from_millis(200);

/// Other peers become the relays after so many ticks, because one may lie or not reach the origin.
const TICKS_PER_RELAY: usize = 8;

/// The relays of a validator, and those for whom it relays.
#[derive(Default)]
pub(crate) struct Relays {
    /// The ticks since each connected validator was heard.
    quiet: BTreeMap<Peer, u32>,
    /// Whose messages and whose batches each peer has asked for.
    asked: BTreeMap<Peer, (u128, u128)>,
    /// The messages that were passed on, so that a validator cannot flood through its relays.
    passed_on: BTreeSet<(Height, u32, SignedKind, Peer)>,
    ticks: usize,
}

fn bit(validator: Peer) -> u128 {
    1_u128.checked_shl(validator.into()).unwrap_or(0)
}

impl Relays {
    pub(crate) fn heard(&mut self, peer: Peer) {
        self.quiet.insert(peer, 0);
    }

    pub(crate) fn disconnected(&mut self, peer: Peer) {
        self.quiet.remove(&peer);
        self.asked.remove(&peer);
    }

    pub(crate) fn tick(&mut self) {
        self.ticks += 1;
        self.quiet.values_mut().for_each(|ticks| *ticks = ticks.saturating_add(1));
    }

    pub(crate) fn asked(&mut self, by: Peer, messages: u128, batches: u128) {
        self.asked.insert(by, (messages, batches));
    }

    /// The peers that want a proposal or vote of a validator; none if it has signed one such before.
    pub(crate) fn for_message(&mut self, message: (Height, u32, SignedKind, Peer)) -> Vec<Peer> {
        let (.., of) = message;
        let asking = self.asked.iter().filter(|(by, it)| **by != of && it.0 & bit(of) != 0);
        let asking: Vec<_> = asking.map(|(by, _)| *by).collect();
        if !asking.is_empty() && self.passed_on.insert(message) { asking } else { Vec::new() }
    }

    pub(crate) fn decided(&mut self, tip: Height) {
        self.passed_on.retain(|(height, ..)| *height >= tip);
    }

    /// The peers that want the batches of an origin.
    pub(crate) fn for_batches(&self, of: Peer) -> impl Iterator<Item = Peer> {
        let asking = self.asked.iter().filter(move |(by, it)| **by != of && it.1 & bit(of) != 0);
        asking.map(|(by, _)| *by)
    }

    /// The peers that are heard well, with another one first at each tick.
    pub(crate) fn near(&self, round_trips: &RoundTrips) -> Vec<Peer> {
        let mut near = self.heard_well(round_trips);
        let by = self.ticks % near.len().max(1);
        near.rotate_left(by);
        near
    }

    fn heard_well(&self, round_trips: &RoundTrips) -> Vec<Peer> {
        let slow = 2 * round_trips.to_quorum() + SLOW;
        let heard = self.quiet.iter().filter(|(_, ticks)| **ticks <= SILENT_TICKS);
        let heard = heard.map(|(peer, _)| *peer);
        heard.filter(|peer| round_trips.to(*peer).is_none_or(|time| time < slow)).collect()
    }

    /// What each connected peer shall pass on from the `others`. Messages are small and have two relays;
    /// batches have one.
    pub(crate) fn requests(
        &self,
        others: impl Iterator<Item = Peer>,
        round_trips: &RoundTrips,
    ) -> Vec<(Peer, Note)> {
        let near = self.heard_well(round_trips);
        let mut wanted: BTreeMap<_, _> = self.quiet.keys().map(|peer| (*peer, (0, 0))).collect();
        for far in others.filter(|peer| !near.contains(peer)) {
            let first = (self.ticks / TICKS_PER_RELAY + usize::from(far)) % near.len().max(1);
            for (at, relay) in near.iter().cycle().skip(first).take(2).enumerate() {
                let (messages, batches) = wanted.entry(*relay).or_default();
                *messages |= bit(far);
                *batches |= if at == 0 { bit(far) } else { 0 };
            }
        }
        let note = |(peer, (messages, batches))| (peer, Note::Relay { messages, batches });
        wanted.into_iter().map(note).collect()
    }
}
