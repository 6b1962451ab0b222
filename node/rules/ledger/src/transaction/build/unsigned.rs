//! Writes the JSON of a transaction from its parts, and adds the fulfillments and the id.

use std::{borrow::Cow, sync::LazyLock};

use super::{BuildError, Share, Spend};
use crate::{
    condition::{Condition, Fulfillment},
    ids::{OutputReference, PublicKey, TransactionId},
    json::{Spelling, Value},
    limits::CONDITION_KEYS_MAX,
    signature::Sign,
    transaction::{
        Operation,
        canonical::{Canonical, signed_messages},
    },
};

/// The digits of each possible threshold, for a [`Value::Number`] to borrow.
static THRESHOLDS: LazyLock<Vec<String>> =
    LazyLock::new(|| (0..=CONDITION_KEYS_MAX).map(|number| number.to_string()).collect());

/// A transaction without id and fulfillments.
pub(super) struct UnsignedTransaction<'a> {
    pub(super) operation: Operation,
    pub(super) asset: Value<'a>,
    pub(super) metadata: Value<'a>,
    pub(super) inputs: &'a [UnsignedInput],
    pub(super) outputs: &'a [Share],
}

pub(super) struct UnsignedInput {
    /// `None` in a transaction that creates an asset.
    pub(super) spends: Option<OutputReference>,
    pub(super) condition: Condition,
    pub(super) owners: Vec<PublicKey>,
}

impl From<&Spend> for UnsignedInput {
    fn from(Spend { output, condition, owners }: &Spend) -> Self {
        Self { spends: Some(*output), condition: condition.clone(), owners: owners.clone() }
    }
}

impl UnsignedTransaction<'_> {
    /// Fulfils the condition of each input with `signers`, and returns the JSON of the signed transaction.
    pub(super) fn sign(self, signers: &[&(impl Sign + ?Sized)]) -> Result<Vec<u8>, BuildError> {
        let inputs = self.inputs;
        self.with_tree(|tree| {
            let canonical = Canonical::new(tree);
            let signing = canonical.hash().signing;
            let messages =
                signed_messages(inputs.iter().map(|input| signing.for_input(input.spends)));
            let mut fulfillments = Vec::with_capacity(inputs.len());
            for (index, (input, message)) in inputs.iter().zip(messages).enumerate() {
                let fulfillment = Fulfillment::signed_by(&input.condition, &message, signers)
                    .ok_or(BuildError::Keys { input: index })?;
                fulfillments.push(Some(fulfillment.to_text()));
            }
            Ok(complete(tree, &canonical, &fulfillments))
        })
    }

    /// Calls `use_tree` with the JSON tree of the transaction. The tree borrows digits that live only during this call.
    pub(super) fn with_tree<T>(self, use_tree: impl FnOnce(&Value<'_>) -> T) -> T {
        let Self { operation, asset, metadata, inputs, outputs } = self;
        let indexes: Vec<String> = inputs
            .iter()
            .map(|input| input.spends.map_or(String::new(), |output| output.index.to_string()))
            .collect();
        let inputs = inputs.iter().zip(&indexes).map(|(input, index)| input_value(input, index));
        let outputs = outputs.iter().map(output_value);
        use_tree(&object([
            ("asset", asset),
            ("id", Value::Null),
            ("inputs", Value::Array(inputs.collect())),
            ("metadata", metadata),
            ("operation", string(operation.name())),
            ("outputs", Value::Array(outputs.collect())),
            ("version", string("2.0")),
        ]))
    }
}

/// Adds the fulfillments and the id to a transaction without them. `canonical` is the canonical form of `unsigned`.
pub(in crate::transaction) fn complete(
    unsigned: &Value<'_>,
    canonical: &Canonical<'_>,
    fulfillments: &[Option<String>],
) -> Vec<u8> {
    // The id is a hash over the signatures too.
    let signed = canonical.fill(None, fulfillments);
    // `signed` already has a null id, so no span of it needs to be replaced for the hash.
    let id = Canonical::in_place(&signed, 0..0, Vec::new()).hash().id.to_string();
    // The result keeps the caller's numbers, because the canonical form rounds them to doubles.
    Canonical::with_spelling(unsigned, Spelling::Written).fill(Some(&id), fulfillments)
}

/// The `asset` of a transaction that creates an asset.
pub(super) fn asset_with_data(data: Value<'_>) -> Value<'_> {
    object([("data", data)])
}

/// The `asset` of a transaction that transfers an asset.
pub(super) fn asset_with_id<'a>(id: TransactionId) -> Value<'a> {
    object([("id", string(id))])
}

fn object<'a, const N: usize>(members: [(&'static str, Value<'a>); N]) -> Value<'a> {
    debug_assert!(members.is_sorted_by(|(left, _), (right, _)| left < right));
    Value::Object(members.into_iter().map(|(key, value)| (Cow::Borrowed(key), value)).collect())
}

fn string<'a>(value: impl ToString) -> Value<'a> {
    Value::String(Cow::Owned(value.to_string()))
}

fn keys_value<'a>(keys: &[PublicKey]) -> Value<'a> {
    Value::Array(keys.iter().map(string).collect())
}

/// `index` has the digits of the index of the spent output.
fn input_value<'a>(input: &UnsignedInput, index: &'a str) -> Value<'a> {
    let fulfills = match input.spends {
        Some(output) => object([
            ("output_index", Value::Number(index)),
            ("transaction_id", string(output.transaction)),
        ]),
        None => Value::Null,
    };
    object([
        ("fulfillment", Value::Null),
        ("fulfills", fulfills),
        ("owners_before", keys_value(&input.owners)),
    ])
}

fn output_value<'a>(share: &Share) -> Value<'a> {
    let condition = object([
        ("details", details_value(&share.condition)),
        ("uri", string(share.condition.fingerprint().uri())),
    ]);
    object([
        ("amount", string(share.amount)),
        ("condition", condition),
        ("public_keys", keys_value(&share.condition.keys())),
    ])
}

fn details_value<'a>(condition: &Condition) -> Value<'a> {
    match condition {
        Condition::Ed25519(key) => {
            object([("public_key", string(key)), ("type", string("ed25519-sha-256"))])
        }
        Condition::Threshold { threshold, subconditions } => {
            // A threshold above the maximum number of keys is invalid, and is written as that maximum. The URI still
            // covers the true threshold, so the parser refuses the output.
            let threshold = &THRESHOLDS[CONDITION_KEYS_MAX.min(*threshold as usize)];
            object([
                ("subconditions", Value::Array(subconditions.iter().map(details_value).collect())),
                ("threshold", Value::Number(threshold)),
                ("type", string("threshold-sha-256")),
            ])
        }
    }
}
