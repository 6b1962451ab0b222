//! Parses stored transactions for responses. Free-form data is copied as text, so that its numbers
//! do not change.

use std::sync::Arc;

use cairn_api_types::{
    DecisionTime, OutputEscrow, Raw, Reference, erasures::Erased, operation_named,
};
use cairn_ledger::{
    block::Place,
    ids::{ChainId, OutputReference, TransactionId},
    json::{self, Strictness},
    register::RegisterTerms,
    terms::{Escrow, Terms},
    transaction::Operation,
};
use cairn_query::{
    Query, StoreError,
    origin::{register_terms_in, signers_in, terms_in},
    unreadable,
};
use serde::{Deserialize, Deserializer, de::Error as _};
use serde_json::value::RawValue;

use super::owners::Owners;

/// The parts of a committed transaction that responses contain.
#[derive(Clone, Debug, Deserialize)]
pub struct StoredTransaction {
    /// The id as it is written in the transaction.
    pub id: TransactionId,
    /// The kind of transaction, such as CREATE.
    #[serde(deserialize_with = "deserialize_operation")]
    pub operation: Operation,
    asset: AssetField,
    /// The metadata as it was submitted, with the terms.
    #[serde(default)]
    pub metadata: Raw,
    /// The inputs, in their order.
    pub inputs: Vec<Input>,
    /// The outputs, by their index.
    pub outputs: Vec<Output>,
    /// The terms in its metadata.
    #[serde(skip)]
    pub terms: Terms,
    /// The terms of a register among them.
    #[serde(skip)]
    pub register: RegisterTerms,
    /// The erasure of its data. Only [`Self::read`] sets it.
    #[serde(skip)]
    pub erased: Option<Erased>,
    /// The size of its JSON text.
    #[serde(skip)]
    pub size_bytes: usize,
}

#[derive(Clone, Debug, Deserialize)]
struct AssetField {
    #[serde(default)]
    id: Option<TransactionId>,
    #[serde(default)]
    data: Raw,
}

/// An input: the output that it spends, the owners of that output, and their signatures.
#[derive(Clone, Debug, Deserialize)]
pub struct Input {
    fulfillment: String,
    /// The owners of the output, or the issuers. Under a threshold not all have signed.
    pub owners_before: Vec<String>,
    /// The output that it spends; `None` if its transaction creates an asset, or is an issue, an arrival or a refund.
    #[serde(default, deserialize_with = "deserialize_reference")]
    pub fulfills: Option<Reference>,
}

/// An output and its owners.
#[derive(Clone, Debug, Deserialize)]
pub struct Output {
    /// The number of shares in decimal digits.
    pub amount: String,
    /// The public keys in its condition.
    pub public_keys: Vec<String>,
    /// The condition as submitted.
    pub condition: Box<RawValue>,
    /// Whether its transaction retires it.
    #[serde(skip)]
    pub retired: bool,
    /// The ledger for which its transaction locks it.
    #[serde(skip)]
    pub moved_to: Option<ChainId>,
    /// The escrow in which its transaction puts it.
    #[serde(skip)]
    pub escrow: Option<OutputEscrow>,
}

fn deserialize_operation<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Operation, D::Error> {
    let name = String::deserialize(deserializer)?;
    operation_named(&name).ok_or_else(|| D::Error::custom(format!("unknown operation {name}")))
}

/// BigchainDB accepts the index `-0`, which serde parses as a float.
fn deserialize_reference<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Reference>, D::Error> {
    #[derive(Deserialize)]
    struct Written {
        transaction_id: TransactionId,
        output_index: Box<RawValue>,
    }
    let Some(written) = Option::<Written>::deserialize(deserializer)? else { return Ok(None) };
    let index = written.output_index.get();
    let digits = if index.starts_with("-0") { "0" } else { index };
    let output_index = digits.parse().map_err(D::Error::custom)?;
    Ok(Some(Reference { transaction_id: written.transaction_id, output_index }))
}

impl StoredTransaction {
    /// Reads the transaction at `place`, with its erasure. `body` has its bytes, if the caller has read them.
    pub fn read(query: &Query, place: Place, body: Option<&Arc<[u8]>>) -> Result<Self, StoreError> {
        let bytes = match body {
            Some(bytes) => Arc::clone(bytes),
            None => query.body_of(place)?,
        };
        let erased = query.erasure_of(&bytes)?;
        Ok(Self { erased, ..Self::parse(&bytes, place)? })
    }

    /// Parses the bytes of a transaction. An error names its `place`.
    pub fn parse(bytes: &[u8], place: Place) -> Result<Self, StoreError> {
        let mut stored: Self =
            serde_json::from_slice(bytes).map_err(|error| unreadable(place, error))?;
        stored.size_bytes = bytes.len();
        stored.parse_terms();
        Ok(stored)
    }

    /// Sets the terms from the metadata, and marks the outputs that they concern.
    fn parse_terms(&mut self) {
        let Some(metadata) = &self.metadata else { return };
        // Terms need the name `$cairn`, whose dollar sign may be escaped.
        if !metadata.get().contains(['$', '\\']) {
            return;
        }
        let metadata = json::parse(metadata.get().as_bytes(), Strictness::Lenient).ok();
        self.terms = terms_in(metadata.as_ref());
        self.register = register_terms_in(metadata.as_ref());
        for (index, output) in (0..).zip(&mut self.outputs) {
            output.retired = self.terms.retire == Some(index);
            if let Some(lock) = &self.terms.lock
                && lock.output == index
            {
                output.moved_to = Some(lock.to);
            }
            let escrow = self.terms.escrow.iter().find(|escrow| escrow.output == index);
            if let Some(&Escrow { receiver, until, .. }) = escrow {
                // The output lists the receiver and the sender, who may be the same.
                let mut keys = output.public_keys.iter().filter_map(|key| key.parse().ok());
                let sender = keys.find(|key| *key != receiver).unwrap_or(receiver);
                output.escrow = Some(OutputEscrow { receiver, sender, until_ms: until });
            }
        }
    }

    /// The id of the asset that it creates, issues or transfers.
    pub fn asset(&self) -> TransactionId {
        // An issue, an arrival and a refund name their asset in a term. A transaction that names none creates one.
        self.asset.id.or(self.terms.paid_asset()).unwrap_or(self.id)
    }

    /// The data of the asset that it creates.
    pub fn data(self) -> Raw {
        self.asset.data
    }

    /// The public keys that signed its inputs, each once, in the order of the inputs and of their `owners_before`.
    pub fn signers(&self) -> Vec<String> {
        let mut keys: Vec<String> = Vec::new();
        for Input { fulfillment, owners_before, .. } in &self.inputs {
            let mut signers: Vec<_> = signers_in(fulfillment).map(|key| key.to_string()).collect();
            signers.sort_by_key(|key| owners_before.iter().position(|owner| owner == key));
            for key in signers {
                if !keys.contains(&key) {
                    keys.push(key);
                }
            }
        }
        keys
    }

    /// The total amount of its outputs.
    pub fn amount(&self) -> u128 {
        self.outputs.iter().map(Output::amount).sum()
    }

    /// References to its outputs.
    pub fn references(&self) -> Vec<OutputReference> {
        let indexes = (0..).take(self.outputs.len());
        indexes.map(|index| OutputReference { transaction: self.id, index }).collect()
    }
}

impl Output {
    /// Whose signatures it needs. If the `details` of its condition cannot be parsed, these are all its keys.
    pub fn owners(&self) -> Owners {
        #[derive(Deserialize)]
        struct Condition {
            details: Owners,
        }
        match serde_json::from_str::<Condition>(self.condition.get()) {
            Ok(condition) => condition.details.simplified(),
            Err(_) => Owners::all_of(&self.public_keys),
        }
    }

    /// The number of shares.
    pub fn amount(&self) -> u128 {
        // The schema allows only 1 to 20 digits, so the amount of a committed transaction always parses.
        self.amount.parse().unwrap_or_default()
    }
}

/// The place and time of the transaction at `place`.
pub fn decision_time(query: &Query, place: Place) -> Result<DecisionTime, StoreError> {
    let time_ms = query.time_of(place.height)?;
    Ok(DecisionTime { height: place.height, index: place.index, time_ms })
}

#[cfg(test)]
mod tests {
    use cairn_ledger::ids::Height;

    use super::*;

    #[test]
    fn free_form_data_is_unchanged() {
        let text = br#"{"asset":{"data":{"n":1.50,"big":123456789012345678901234567890, "s":"\ud800"}},
            "id":"0000000000000000000000000000000000000000000000000000000000000001",
            "inputs":[{"fulfillment":"x","fulfills":{"output_index":-0,"transaction_id":"0000000000000000000000000000000000000000000000000000000000000002"},"owners_before":["a","a"]}],
            "metadata":{"k":1E3},"operation":"CREATE","version":"2.0",
            "outputs":[{"amount":"9000000000000000000","condition":{"uri":"u"},"public_keys":["a"]}]}"#;
        let place = Place { height: Height(3), index: 4 };
        let stored = StoredTransaction::parse(text, place).unwrap();
        assert_eq!(stored.metadata.as_ref().unwrap().get(), r#"{"k":1E3}"#);
        assert_eq!(stored.inputs[0].fulfills.as_ref().unwrap().output_index, 0);
        assert_eq!((stored.signers().len(), stored.amount()), (0, 9_000_000_000_000_000_000));
        assert_eq!(stored.asset(), stored.id);
        let data = stored.data().unwrap();
        assert_eq!(data.get(), r#"{"n":1.50,"big":123456789012345678901234567890, "s":"\ud800"}"#);
        let damaged = StoredTransaction::parse(b"{}", place).unwrap_err().to_string();
        assert!(damaged.contains("transaction 4 of block 3"), "{damaged}");
    }
}
