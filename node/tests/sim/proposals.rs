//! The malicious member of a federation that changes: it floods the chain with proposals, proposes its
//! own removal again and again, and replays the registrations of another chain with the same keys.
//! It also sends several transactions with one idempotency key, and the lies of `observers`.
//!
//! The changes of the other members must come about all the same, and no others: `changes` checks that.

use std::sync::Arc;

use cairn_ledger::{
    federation::{Federation, Member, PROPOSALS_AT_ONCE},
    genesis::{Genesis, Validator},
    idempotency::IdempotencyKey,
    ids::{Height, TransactionId},
    signature::SigningKey,
    transaction::{
        build::{self, Share},
        claimed_id,
    },
};

use crate::{federation::member_key, node::Scene, observers, roster::node_of};

#[derive(Default)]
pub(crate) struct LyingMember {
    /// Proposals that follow as many of the same member in their batch as the rate allows.
    beyond_rate: Vec<TransactionId>,
}

impl LyingMember {
    /// The next batch of lies, and their kind.
    pub(crate) fn lie(&mut self, scene: &mut Scene<'_>) -> Option<(&'static str, Vec<Arc<[u8]>>)> {
        let liar = scene.invariants.byzantine?;
        let record = scene.invariants.federation().record();
        let own = record.set().validators().iter().find(|it| node_of(it) == liar)?;
        let rules = record.rules();
        let random = &mut scene.network.random;
        let change =
            Member { validator: Validator { power: 0, ..own.clone() }, address: String::new() };
        let kind = random.below(4);
        let seed = random.number();
        let removal = |number: u64| {
            let set = record.set();
            let seed = format!("{seed}-{number}");
            build::propose_change(&change, &seed, set.chain(), set.validators(), &member_key(liar))
                .unwrap()
        };
        let (kind, mut lies) = match kind {
            // In protocol 2 only the admission refuses them, which a malicious validator skips.
            0 if rules.binds_governance_to_chain() => {
                ("replay", foreign_registrations(record, seed))
            }
            1 if rules.limits_proposals() => {
                let flood: Vec<_> = (0..=PROPOSALS_AT_ONCE).map(removal).collect();
                self.beyond_rate.extend(claimed_id(flood.last()?));
                ("flood", flood)
            }
            2 if rules.changes_validators() => ("flood", vec![removal(0)]),
            3 => ("twins", twins(seed)),
            _ => return None,
        };
        lies.extend(observers::changes(record, &member_key(liar), seed));
        let lies: Vec<Arc<[u8]>> = lies.into_iter().map(Arc::from).collect();
        lies.iter().for_each(|bytes| scene.invariants.admit(bytes));
        Some((kind, lies))
    }

    /// Checks that no proposal beyond the rate has opened an election, and the observers.
    pub(crate) fn check(&self, record: &Federation) {
        observers::check(record);
        let opened = record.elections().iter().find(|it| self.beyond_rate.contains(&it.id));
        assert!(opened.is_none(), "a proposal beyond the rate opened {opened:?}");
    }
}

/// Two transactions that have one of few idempotency keys, so that each key comes in several blocks.
fn twins(seed: u64) -> Vec<Vec<u8>> {
    let payer = SigningKey::from_seed([98; 32]);
    let metadata = IdempotencyKey::of_text(payer.public(), &(seed % 2).to_string()).add_to("null");
    let twin = |amount| {
        let data = format!(r#"{{"seed":"{seed}"}}"#);
        let share = Share::to(payer.public(), amount);
        build::create(&data, &metadata, &[share], &payer).unwrap()
    };
    vec![twin(1), twin(2)]
}

/// Valid registrations of one member on chains of each protocol, which have the validators of this one.
fn foreign_registrations(record: &Federation, seed: u64) -> Vec<Vec<u8>> {
    let validators = record.set().validators();
    let member = member_key(node_of(&validators[seed as usize % validators.len()]));
    let key = SigningKey::from_seed([99; 32]).public();
    let of = |protocol| {
        let other =
            Genesis::of_protocol(protocol, "other".to_owned(), [8; 16], validators.to_vec());
        Federation::founded(&other.unwrap()).registration(&key, Height(seed), &member).unwrap()
    };
    vec![of(2), of(3)]
}
