//! Builds and signs single transactions.

use cairn_ledger::{
    ids::ChainId,
    limits::{NOTICES_MAX, TRANSACTION_BYTES_MAX},
    link::{Delivery, Direction, Link, LinkProof, Move, Notice, Payout, Tallies, to_text},
    signature::Sign,
    terms::{Declares, Terms, add_salt},
    transaction::{
        Operation,
        build::{self, Share},
    },
};
use serde_json::{Value, json};

/// How many bytes fit into a declaration as base64, beside the rest of the transaction.
pub(crate) const BINARY_BYTES_MAX: usize = (TRANSACTION_BYTES_MAX - 2048) / 4 * 3;

const BUILT: &str = "the texts are JSON, and the key signs its own input";

/// Who signs transactions for a ledger. Only votes need a certain key.
#[derive(Clone, Copy)]
pub struct Author<'a> {
    /// The chain to which they are sent.
    pub chain: ChainId,
    /// The signing key.
    pub key: &'a dyn Sign,
    /// Makes declarations differ from those of earlier attempts.
    pub salt: [u8; 32],
    /// Whether the key is a validator's, and so continues the reserved tallies.
    pub reserved: bool,
}

impl<'a> Author<'a> {
    /// An author whose salt is zeros, and who continues the open tallies.
    pub fn new(chain: ChainId, key: &'a dyn Sign) -> Self {
        Self { chain, key, salt: [0; 32], reserved: false }
    }

    /// The vote for a version of a link. The key must be a member key.
    pub fn vote(&self, link: &Link) -> Vec<u8> {
        self.declare(Declares::LinkVote, &json!(link))
    }

    /// Puts a version with enough votes in force, on a ledger that has `links_now` links.
    pub fn elect(&self, link: &Link, links_now: u32) -> Vec<u8> {
        let mut data = json!({"link": link});
        if link.number == 1 {
            data["index"] = links_now.saturating_add(1).into();
        }
        self.declare(Declares::Link, &data)
    }

    /// Advances or freezes a link; `None` if the proof does not change this version.
    pub fn prove(&self, link: &Link, proof: &LinkProof) -> Option<Vec<u8>> {
        let data = json!({"link": link.after(proof)?, "proof": to_text(&proof.encode())});
        Some(self.declare(Declares::LinkProof, &data))
    }

    /// States notices, in as few declarations as they fit into. One with a false notice is refused whole.
    pub fn announce(&self, notices: &[Notice]) -> Vec<Vec<u8>> {
        let encoded: Vec<_> = notices.iter().map(Notice::encode).collect();
        let declare = |part: &[Vec<u8>]| {
            self.declare(Declares::Notices, &json!({"notices": to_text(&part.concat())}))
        };
        parts(&encoded, (NOTICES_MAX, BINARY_BYTES_MAX), Vec::len).map(declare).collect()
    }

    /// Refunds a move over a closed link, after its deadline. `tallies` are those of its asset.
    pub fn refund_closed(&self, record: &Move, tallies: &mut Tallies) -> Vec<u8> {
        let tally =
            record.counted.then(|| tallies.next(Direction::In, self.reserved, record.amount));
        let record = record.clone();
        self.pay(Payout { record, delivery: None, tally, first: false, keeps_class: false })
    }

    /// A delivery.
    pub fn deliver(&self, delivery: &Delivery) -> Vec<u8> {
        let mut data = json!({"link": delivery.link, "settles": delivery.settles});
        data["proof"] = to_text(&delivery.evidence.encode()).into();
        if delivery.has_classes() {
            data["classes"] = true.into();
        }
        self.declare(Declares::Delivery, &data)
    }

    /// An arrival if the chain is the destination of the move, and otherwise a refund.
    pub fn pay(&self, payout: Payout) -> Vec<u8> {
        let record = &payout.record;
        let mut terms = Terms { chain: Some(self.chain), ..Terms::default() };
        let (term, owner) = if record.to == self.chain {
            (&mut terms.arrival, &record.receiver)
        } else {
            (&mut terms.refund, &record.refund)
        };
        let outputs = [Share { amount: record.amount, condition: owner.clone() }];
        *term = Some(Box::new(payout));
        let metadata = terms.add_to("null").expect(BUILT);
        build::create_asset(Operation::Create, "null", &metadata, &outputs, &[self.key])
            .expect(BUILT)
    }

    fn declare(&self, kind: Declares, data: &Value) -> Vec<u8> {
        add_salt("null", self.salt)
            .and_then(|salt| Terms::declaring(kind, self.chain).add_to(&salt))
            .and_then(|metadata| build::statement(&data.to_string(), &metadata, self.key))
            .expect(BUILT)
    }
}

/// Divides a list into parts with at most so many items and bytes, and at least one item.
pub(crate) fn parts<T>(
    mut rest: &[T],
    (items, bytes): (usize, usize),
    size: impl Fn(&T) -> usize,
) -> impl Iterator<Item = &[T]> {
    std::iter::from_fn(move || {
        let fitting = rest
            .iter()
            .take(items)
            .scan(bytes, |room, item| room.checked_sub(size(item)).map(|left| *room = left));
        let count = fitting.count().max(1);
        rest.split_off(..count)
    })
}
