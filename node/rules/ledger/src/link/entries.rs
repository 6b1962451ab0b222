//! The entries of the registry for links, moves and vouchers, and how the rules read them.

use std::rc::Rc;

use serde::{Deserialize, Serialize};

use super::{Delivery, Direction, Link, LinkState, Move, Notice, Payout, Tally, VersionKeys};
use crate::{
    ids::{BlockId, ChainId, Hash, Height, OutputReference, PublicKey, TransactionId},
    registry::{self, Entry, Registry, hashed, padded},
    rules::View,
};

/// The kinds of entries whose key is an id with a reserved index. The order of the variants fixes those indexes.
#[derive(Clone, Copy)]
pub(crate) enum Slot {
    /// By the id of a move: its lock.
    Lock,
    /// By the id of a move: its arrival.
    Arrival,
    /// By the id of a move: the delivery that has settled it.
    Settlement,
    /// By the id of a move: its refund.
    Refund,
    /// By the id of a voucher: the chain that is its home.
    HomeChain,
    /// By the id of a voucher: the id of its asset at its home.
    HomeAsset,
    /// By the id of a voucher: its first arrival.
    FirstArrival,
    /// By the key of a class or a policy: the delivery that has brought it.
    Carried,
    /// By an id of zeros: the chain from which classes come.
    ClassSource,
}

impl Slot {
    const STEPS: [Self; 4] = [Self::Lock, Self::Arrival, Self::Settlement, Self::Refund];

    pub(crate) fn key(self, id: [u8; 32]) -> OutputReference {
        OutputReference { transaction: TransactionId(id), index: registry::SLOTS + self as u32 }
    }
}

/// The steps of a move that this chain has committed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoveState {
    /// On the source: the lock.
    pub lock: Option<TransactionId>,
    /// On the destination: the arrival.
    pub arrival: Option<TransactionId>,
    /// On the source: the delivery that has settled it.
    pub settlement: Option<TransactionId>,
    /// On the source: the refund.
    pub refund: Option<TransactionId>,
}

impl MoveState {
    /// Whether it is locked on this chain, and neither settled nor refunded.
    pub fn is_open(&self) -> bool {
        self.lock.is_some() && self.settlement.or(self.refund).is_none()
    }
}

/// The key of a version of a link. See [`Link::key`] for a closed one.
pub fn link_key(chain: ChainId, number: u32) -> OutputReference {
    hashed(&[b"cairn/link/1", &chain.0, &number.to_be_bytes()])
}

/// The key whose value is the first arrival of a voucher.
pub fn first_arrival_key(voucher: TransactionId) -> OutputReference {
    Slot::FirstArrival.key(voucher.0)
}

/// The key which says that a delivery has proven the lock or the expiry of a move. One chain gets only one of the two.
/// The value is the number of the link. The key has the id of the delivery, so deliveries of the same notice do not
/// conflict.
pub(crate) fn proven_key(delivery: TransactionId, move_id: Hash) -> OutputReference {
    hashed(&[b"cairn/proven/1", &delivery.0, &move_id.0])
}

/// The key of a recovery that has frozen a link, so that it cannot do so again once an election has reopened the link.
/// A fork gets no such entry.
pub(crate) fn frozen_by_key(block: BlockId) -> OutputReference {
    hashed(&[b"cairn/frozen-by/1", &block.0])
}

fn name_key(name: &str) -> OutputReference {
    hashed(&[b"cairn/link-name/1", name.as_bytes()])
}

fn index_key(index: u32) -> OutputReference {
    hashed(&[b"cairn/link-index/1", &index.to_be_bytes()])
}

#[doc(hidden)]
impl Link {
    /// The key whose value is its declaration. A closed link has the key of version 0, so that its own `number` may
    /// be outdated. Otherwise the other ledger could void the votes for closing by changing its validators.
    pub fn key(&self) -> OutputReference {
        link_key(self.chain, if self.state == LinkState::Closed { 0 } else { self.number })
    }

    /// The key of a member's vote for it. A vote for closing does not depend on what the other ledger can change.
    pub fn vote_key(&self, member: &PublicKey) -> OutputReference {
        let mut voted = self.clone();
        if self.state == LinkState::Closed {
            voted.number = 0;
            voted.validators = Hash::default();
            voted.height = Height(0);
        }
        hashed(&[b"cairn/link-vote/1", voted.to_json().as_bytes(), &member.0])
    }

    /// The entries of the declaration `id`. A new link has an `index` among all links, from 1.
    pub(crate) fn entries(&self, id: TransactionId, index: Option<u32>) -> Vec<Entry> {
        let mut entries = registry::text_entries(self.key(), id, self.to_json().as_bytes());
        if let Some(index) = index {
            let chain = TransactionId(self.chain.0);
            entries.push((index_key(index), chain));
            entries.push((name_key(&self.name), chain));
            if self.classes {
                entries.push((Slot::ClassSource.key([0; 32]), chain));
            }
        }
        entries
    }
}

impl Delivery {
    /// Its entries, without the tallies.
    pub(crate) fn entries(&self, id: TransactionId) -> Vec<Entry> {
        let mut entries = Vec::new();
        let link_number = padded(&self.link.to_be_bytes());
        for notice in self.notices() {
            match notice {
                Notice::Locked(record) | Notice::Expired(record) => {
                    entries.push((proven_key(id, record.id()), link_number));
                }
                Notice::Arrived(record) => entries.push((Slot::Settlement.key(record.id().0), id)),
                Notice::Replaced(replacement) => entries.extend(replacement.entries(id)),
                Notice::Class(text) | Notice::Policy(text) => {
                    let VersionKeys { key, .. } =
                        notice.version_keys().expect("decoding has checked the text");
                    entries.extend(registry::text_entries(key, id, text));
                    entries.push((Slot::Carried.key(key.transaction.0), id));
                }
            }
        }
        entries
    }
}

impl Move {
    /// The keys of the registry that concern this move on one of its two chains: the one that is not `other`. A
    /// *carrier*, which takes notices from one ledger to the other, reads them.
    pub fn keys(&self, other: ChainId) -> impl Iterator<Item = OutputReference> + use<> {
        let id = self.id();
        let chain = if other == self.to { self.from } else { self.to };
        // Only the link and the asset of the update count: `first_keys` covers all series, in both directions.
        let update = self.tally_update(chain, Direction::In, Tally::default());
        let asset_keys = update.first_keys().chain([Slot::HomeChain.key(update.asset.0)]);
        asset_keys.chain(Slot::STEPS.map(|slot| slot.key(id.0)))
    }
}

impl Payout {
    /// The entries of a voucher's first arrival.
    pub(crate) fn voucher_entries(&self, id: TransactionId) -> impl Iterator<Item = Entry> + use<> {
        let record = &self.record;
        let voucher = record.asset_on(record.to);
        let kind = match &record.class {
            Some(class) if self.keeps_class => {
                Some((registry::kind_key(voucher), class.key().transaction))
            }
            Some(_) | None => None,
        };
        let chain = (Slot::HomeChain.key(voucher.0), TransactionId(record.home.0));
        let asset = (Slot::HomeAsset.key(voucher.0), record.asset);
        [chain, asset, (first_arrival_key(voucher), id)].into_iter().chain(kind)
    }
}

impl Registry<'_> {
    /// The current version of the link to a chain.
    pub fn link(&mut self, view: &View, chain: ChainId) -> Option<Rc<Link>> {
        let mut key = link_key(chain, 0);
        if self.get(view, key).is_none() {
            key = link_key(chain, self.last_number(view, |number| link_key(chain, number)));
        }
        self.link_at(view, key)
    }

    /// The current version of the link with a name.
    pub fn link_named(&mut self, view: &View, name: &str) -> Option<Rc<Link>> {
        self.link_by_entry(view, name_key(name))
    }

    /// The current versions of all links, the oldest link first.
    pub fn links(&mut self, view: &View) -> Vec<Rc<Link>> {
        (1..).map_while(|index| self.link_by_entry(view, index_key(index))).collect()
    }

    /// The number of links, closed ones included.
    pub fn link_count(&mut self, view: &View) -> u32 {
        self.last_number(view, index_key)
    }

    /// The shard from which this one takes its classes and its policy.
    pub fn class_source(&mut self, view: &View) -> Option<ChainId> {
        self.get(view, Slot::ClassSource.key([0; 32])).map(|value| ChainId(value.0))
    }

    /// Whether the version of a class with this key exists, and all shards have it. They lack a version that a shard
    /// has declared itself, before it was linked to the source of its classes.
    pub fn is_shared_class(&mut self, view: &View, key: OutputReference) -> bool {
        let key = match self.class_source(view) {
            Some(_) => Slot::Carried.key(key.transaction.0),
            None => key,
        };
        self.get(view, key).is_some()
    }

    /// The steps that this chain has committed of the move with an id.
    pub fn move_state(&mut self, view: &View, id: Hash) -> MoveState {
        let keys = Slot::STEPS.map(|slot| slot.key(id.0));
        self.prefetch(view, keys);
        let [lock, arrival, settlement, refund] = keys.map(|key| self.get(view, key));
        MoveState { lock, arrival, settlement, refund }
    }

    /// The home of a voucher that has arrived, and the id of its asset there.
    pub fn voucher(&mut self, view: &View, id: TransactionId) -> Option<(ChainId, TransactionId)> {
        let chain = self.get(view, Slot::HomeChain.key(id.0))?;
        Some((ChainId(chain.0), self.get(view, Slot::HomeAsset.key(id.0))?))
    }

    /// Whether a voucher with this id has arrived.
    pub fn is_voucher(&mut self, view: &View, id: TransactionId) -> bool {
        self.get(view, Slot::HomeChain.key(id.0)).is_some()
    }

    /// The link to the chain that is the value of an entry.
    fn link_by_entry(&mut self, view: &View, key: OutputReference) -> Option<Rc<Link>> {
        let chain = self.get(view, key)?;
        self.link(view, ChainId(chain.0))
    }
}
