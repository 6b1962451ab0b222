//! A stranger gives a key shares under a nested condition, which a node forgets when it prunes. The key must still
//! pay from its other shares.

use cairn_client::{Condition, Create, Transfer};
use cairn_ledger::transaction::build::Share;
use serde_json::json;

use crate::{
    clients::{SUPPLY, key, until_known},
    ledger::client_of,
    plan::Feature,
    story::tell,
    world::World,
};

const STRANGER: u8 = 14;
const RECEIVER: u8 = 5;
/// It owns none of the gifts' asset.
const COSIGNER: u8 = 17;

/// The amount of each payment. The oldest output is a gift of this amount, so that a payer would prefer it.
const PAID: u64 = 10;

impl World {
    pub(super) fn give_gifts(&mut self) {
        let nested = |inner| Condition::Threshold { threshold: 1, subconditions: vec![inner] };
        let receiver = key(RECEIVER).public();
        let gift =
            |amount| Share { amount, condition: nested(nested(Condition::Ed25519(receiver))) };
        let asset = Create::new(json!({ "name": "gifts" })).deterministic();
        let asset = asset.share(gift(PAID)).to(receiver, SUPPLY).share(gift(1));
        let client = client_of(self.north.urls());
        let sent = until_known("gifts are given", || client.create(&asset, &key(STRANGER)));
        self.gifts = Some(sent.unwrap().asset);
        // Validators prune only what a backup has.
        if self.has(Feature::Pruning) {
            self.north.back_up();
        }
    }

    /// Nodes that prune come first, because the others can spend the gifts.
    pub(crate) fn gifts_stop_no_payment(&self) {
        let Some(asset) = self.gifts else { return };
        let mut validators: Vec<_> = self.north.validators().collect();
        validators.sort_by_key(|it| !it.prunes());
        let [receiver, cosigner] = [RECEIVER, COSIGNER].map(key);
        for node in validators {
            let client = client_of([node.url()]);
            if client.transaction(&asset).is_err_and(|it| it.is_pruned()) {
                tell(format!("{} has pruned the gifts", node.name));
            }
            // One key reads its funds, which have no nested condition. Several keys choose among all their outputs.
            for keys in [&[&receiver, &cosigner][..], &[&receiver]] {
                let payment = Transfer::of(asset).to(key(STRANGER).public(), PAID);
                let payment = payment.idempotency_key(format!("{} {}", node.name, keys.len()));
                if let Err(error) = until_known("a key pays", || client.transfer(&payment, keys)) {
                    panic!("a gift stops a payment at {}: {error}", node.name);
                }
            }
        }
    }
}
