//! Transactions that their owners sign on different machines.
//!
//! The format is that of BigchainDB's drivers for a prepared transaction: `id` is null, and the
//! `fulfillment` of each input has the details of its condition. There, a `signature` stands beside the
//! `public_key` that made it, and so does the `signer`, if [another key](crate::signers) has signed in its place.
//!
//! The *details* of a condition are its JSON form, as in `condition.details` of an output. The *payer* is the key to
//! which an idempotency key belongs. The rules demand its signature even where a threshold is reached without it.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    build,
    canonical::{Canonical, signed_messages},
    reserved,
};
use crate::{
    condition::{Condition, ConditionError, Fulfillment, KeySignature},
    ids::{Hash, OutputReference, PublicKey},
    json::{self, JsonError, Spelling, Strictness, Value},
    limits::TRANSACTION_BYTES_MAX,
    signature::{SignError, SigningKey},
};

/// The signatures of an input so far, by their addresses.
type Signatures = BTreeMap<PublicKey, KeySignature>;

/// Why a text is not a prepared transaction.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PreparedError {
    /// More bytes than a transaction with all details can have.
    #[error("{0} bytes are too many for a transaction")]
    TooLarge(usize),
    /// Not JSON.
    #[error("not JSON: {0}")]
    Json(JsonError),
    /// The `id` is not null, and a transaction gets its id only after all signatures.
    #[error("this transaction is signed already: it can be sent")]
    Signed,
    /// A field is missing or has another form.
    #[error("not a prepared transaction: {0}")]
    Shape(&'static str),
    /// The condition of an input is not valid.
    #[error("input {input}: {error}")]
    Condition {
        /// The index of the input.
        input: usize,
        /// What is wrong with it.
        error: ConditionError,
    },
    /// A signature is not valid for this transaction.
    #[error(
        "the signature by {0} is not one of this transaction: it was changed, perhaps by a tool that respells numbers"
    )]
    Signature(PublicKey),
    /// Signatures of different transactions cannot be combined.
    #[error(
        "these are different transactions; tools that reformat JSON can change numbers, such as 1.0 to 1"
    )]
    Different,
    /// Two other keys have signed in the place of one address, and at most one of them may.
    #[error(
        "the copies have signatures for {0} by two other keys: leave out the copy that its present signer has not signed"
    )]
    Signers(PublicKey),
}

/// A transaction that lacks signatures.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Prepared {
    /// Canonical JSON without id and fulfillments, with numbers as they were written.
    text: Vec<u8>,
    inputs: Vec<PreparedInput>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PreparedInput {
    pub(super) condition: Condition,
    pub(super) spends: Option<OutputReference>,
    pub(super) signatures: Signatures,
}

impl Prepared {
    pub(super) fn new(unsigned: &Value<'_>, inputs: Vec<PreparedInput>) -> Self {
        let no_fulfillments = vec![None; inputs.len()];
        let text =
            Canonical::with_spelling(unsigned, Spelling::Written).fill(None, &no_fulfillments);
        Self { text, inputs }
    }

    /// Reads a prepared transaction, and verifies its signatures.
    ///
    /// # Errors
    /// When the bytes are no prepared transaction, or a signature is invalid.
    pub fn read(bytes: &[u8]) -> Result<Self, PreparedError> {
        // The limit is twice that of a transaction, because details take more space than the fulfillment that replaces
        // them.
        if bytes.len() > 2 * TRANSACTION_BYTES_MAX {
            return Err(PreparedError::TooLarge(bytes.len()));
        }
        let value = json::parse(bytes, Strictness::Strict).map_err(PreparedError::Json)?;
        let inputs = value.get("inputs").and_then(Value::as_array);
        let inputs = inputs.ok_or(PreparedError::Shape("it has no `inputs`"))?;
        match value.get("id") {
            Some(Value::Null) => {}
            Some(_) => return Err(PreparedError::Signed),
            None => return Err(PreparedError::Shape("it has no `id`, which must be null")),
        }
        let inputs = inputs.iter().enumerate().map(|(index, input)| read_input(index, input));
        let prepared = Self::new(&value, inputs.collect::<Result<_, _>>()?);
        for (input, message) in prepared.inputs.iter().zip(prepared.messages()) {
            for (key, signature) in &input.signatures {
                if !signature.holds(key, &message) {
                    return Err(PreparedError::Signature(*key));
                }
            }
        }
        Ok(prepared)
    }

    /// The [hash of its body](super::Parsed::body_hash), which no signature changes.
    pub fn body_hash(&self) -> Hash {
        Canonical::new(&self.to_value()).hash().signing.body_hash()
    }

    /// Signs every input whose condition names one of these keys, also where another signer has signed. Returns how many
    /// signatures are new. If an external signer fails, it returns 0 and keeps the signatures made before;
    /// [`Self::try_sign`] returns the error.
    pub fn sign(&mut self, keys: &[&SigningKey]) -> usize {
        self.try_sign(keys).unwrap_or(0)
    }

    /// Like [`Self::sign`], but returns the error of an [external](SigningKey::external) signer.
    pub fn try_sign(&mut self, keys: &[&SigningKey]) -> Result<usize, SignError> {
        let messages = self.messages();
        let mut added = 0;
        for (input, message) in self.inputs.iter_mut().zip(messages) {
            let owners = input.condition.keys();
            for key in keys.iter().filter(|key| owners.contains(&key.public())) {
                let signature = KeySignature::by(*key, &message, |bytes| key.try_sign(bytes))?;
                let earlier = input.signatures.insert(key.public(), signature);
                if earlier.is_none_or(|earlier| earlier.proxy != signature.proxy) {
                    added += 1;
                }
            }
        }
        Ok(added)
    }

    /// Adds the signatures of another copy. Anybody can sign in the place of an address, so its own signature stays.
    ///
    /// # Errors
    /// When it is another transaction, or two other keys have signed for one address.
    pub fn combine(&mut self, other: Self) -> Result<(), PreparedError> {
        // The texts are compared by their canonical hash, because a tool may have written `0.00005` as `5e-05`. The
        // signatures are the same for both.
        let hash = |prepared: &Self| Canonical::new(&prepared.to_value()).hash().id;
        // The texts lack the conditions of the inputs, which belong in the fulfillments.
        let has_same_conditions = self
            .inputs
            .iter()
            .zip(&other.inputs)
            .all(|(own, other)| own.condition == other.condition);
        if hash(self) != hash(&other) || !has_same_conditions {
            return Err(PreparedError::Different);
        }
        let mut inputs = self.inputs.clone();
        for (own, other) in inputs.iter_mut().zip(other.inputs) {
            for (address, signature) in other.signatures {
                let kept = own.signatures.entry(address).or_insert(signature);
                match (kept.proxy, signature.proxy) {
                    (Some(a), Some(b)) if a != b => return Err(PreparedError::Signers(address)),
                    (None, Some(_)) => {}
                    _ => *kept = signature,
                }
            }
        }
        self.inputs = inputs;
        Ok(())
    }

    /// Each address with a signature, and the key that has made it. Only the ledger knows whether that key may sign for
    /// it, so [`Self::missing`] counts them all.
    pub fn signers(&self) -> BTreeSet<(PublicKey, PublicKey)> {
        let signatures = self.inputs.iter().flat_map(|input| &input.signatures);
        signatures.map(|(address, it)| (*address, it.proxy.unwrap_or(*address))).collect()
    }

    /// Removes the signatures that `signer` has made for `address`.
    pub fn remove_signatures(&mut self, address: PublicKey, signer: PublicKey) {
        for input in &mut self.inputs {
            input
                .signatures
                .retain(|key, it| (*key, it.proxy.unwrap_or(*key)) != (address, signer));
        }
    }

    /// How many signatures the first unfinished input lacks at least, and the keys that can still sign it.
    /// `None` when every input has enough and, with an idempotency key, a fulfillment can have its payer's signature.
    pub fn missing(&self) -> Option<(usize, Vec<PublicKey>)> {
        for PreparedInput { condition, signatures, .. } in &self.inputs {
            let count = count_missing(condition, signatures);
            if count > 0 {
                let mut keys = condition.keys();
                keys.retain(|key| !signatures.contains_key(key));
                return Some((count, keys));
            }
        }
        let payer = self.payer()?;
        if self.inputs.iter().any(|input| can_include(&input.condition, &input.signatures, payer)) {
            return None;
        }
        let Some(input) = self.inputs.iter().find(|input| input.signatures.contains_key(&payer))
        else {
            return Some((1, vec![payer]));
        };
        // The payer has signed, but within an inner threshold that lacks signatures.
        let mut keys = input.condition.keys();
        keys.retain(|key| !input.signatures.contains_key(key));
        Some((1, keys))
    }

    /// The signed transaction; `None` while signatures are missing.
    pub fn signed(&self) -> Option<Vec<u8>> {
        if self.missing().is_some() {
            return None;
        }
        let payer = self.payer();
        let mut fulfillments = Vec::new();
        for input in &self.inputs {
            fulfillments.push(Some(input.fulfillment(payer)?.to_text()));
        }
        let unsigned = self.to_value();
        Some(build::complete(&unsigned, &Canonical::new(&unsigned), &fulfillments))
    }

    /// The text that the next owner signs.
    pub fn to_json(&self) -> Vec<u8> {
        let details =
            self.inputs.iter().map(|input| details_json(&input.condition, &input.signatures));
        Canonical::with_spelling(&self.to_value(), Spelling::Written)
            .fill_with_json("null", details)
    }

    /// A transaction with the inputs of this one, the text of `unsigned`, and no signatures.
    pub(super) fn with_value(&self, unsigned: &Value<'_>) -> Self {
        let mut inputs = self.inputs.clone();
        for input in &mut inputs {
            input.signatures.clear();
        }
        Self::new(unsigned, inputs)
    }

    pub(super) fn to_value(&self) -> Value<'_> {
        json::parse(&self.text, Strictness::Strict).expect("canonical text is JSON")
    }

    /// The message that the owners of each input sign. It covers the canonical spelling of numbers, although `text`
    /// keeps them as they were written.
    fn messages(&self) -> Vec<[u8; 32]> {
        let signing = Canonical::new(&self.to_value()).hash().signing;
        signed_messages(self.inputs.iter().map(|input| signing.for_input(input.spends)))
    }

    /// The payer of its idempotency key. The spender of an allowance is none to wait for: it signs in the owner's place.
    fn payer(&self) -> Option<PublicKey> {
        let value = self.to_value();
        let payer = reserved::member(&value)
            .filter(|terms| terms.get("allowance").is_none())?
            .get("idempotency")?
            .get("payer")?;
        payer.as_str()?.parse().ok()
    }
}

impl PreparedInput {
    /// A fulfillment has no more signatures than it needs. The signature of `payer` has to stay, so the spare ones of
    /// other keys are dropped first.
    fn fulfillment(&self, payer: Option<PublicKey>) -> Option<Fulfillment> {
        let mut signatures = self.signatures.clone();
        if let Some(payer) = payer
            && can_include(&self.condition, &signatures, payer)
        {
            for key in self.condition.keys().into_iter().filter(|key| *key != payer) {
                if let Some(signature) = signatures.remove(&key)
                    && !can_include(&self.condition, &signatures, payer)
                {
                    signatures.insert(key, signature);
                }
            }
        }
        Fulfillment::assemble(&self.condition, &mut |key| signatures.get(key).copied())
    }
}

/// Whether the signatures fulfil a condition in a way that includes the signature of `signer`.
fn can_include(condition: &Condition, signatures: &Signatures, signer: PublicKey) -> bool {
    if count_missing(condition, signatures) > 0 {
        return false;
    }
    match condition {
        Condition::Ed25519(key) => *key == signer,
        Condition::Threshold { subconditions, .. } => {
            subconditions.iter().any(|sub| can_include(sub, signatures, signer))
        }
    }
}

/// The fewest further signatures that fulfil a condition.
fn count_missing(condition: &Condition, signatures: &Signatures) -> usize {
    match condition {
        Condition::Ed25519(key) => usize::from(!signatures.contains_key(key)),
        Condition::Threshold { threshold, subconditions } => {
            let mut counts: Vec<_> =
                subconditions.iter().map(|sub| count_missing(sub, signatures)).collect();
            counts.sort_unstable();
            counts.iter().take(*threshold as usize).sum()
        }
    }
}

fn details_json(condition: &Condition, signatures: &Signatures) -> String {
    match condition {
        Condition::Ed25519(key) => {
            let signature = signatures.get(key).map(|KeySignature { proxy, signature }| {
                // 64 bytes have at most 88 digits in base58.
                let mut text = [0; 88];
                let length = five8::encode_64(signature, &mut text);
                let text: String =
                    text[..usize::from(length)].iter().copied().map(char::from).collect();
                let signer = proxy.map(|key| format!(r#""signer":"{key}","#)).unwrap_or_default();
                format!(r#""signature":"{text}",{signer}"#)
            });
            let signature = signature.unwrap_or_default();
            format!(r#"{{"public_key":"{key}",{signature}"type":"ed25519-sha-256"}}"#)
        }
        Condition::Threshold { threshold, subconditions } => {
            let parts: Vec<_> =
                subconditions.iter().map(|sub| details_json(sub, signatures)).collect();
            let parts = parts.join(",");
            format!(
                r#"{{"subconditions":[{parts}],"threshold":{threshold},"type":"threshold-sha-256"}}"#
            )
        }
    }
}

fn read_input(index: usize, input: &Value<'_>) -> Result<PreparedInput, PreparedError> {
    const NO_DETAILS: PreparedError =
        PreparedError::Shape("the `fulfillment` of an input has no details of a condition");
    let details = input.get("fulfillment").ok_or(NO_DETAILS)?;
    let mut signatures = BTreeMap::new();
    let condition = read_details(details, &mut signatures).ok_or(NO_DETAILS)?;
    condition.check().map_err(|error| PreparedError::Condition { input: index, error })?;
    let spends = match input.get("fulfills") {
        None | Some(Value::Null) => None,
        Some(fulfills) => {
            let output = read_reference(fulfills);
            Some(output.ok_or(PreparedError::Shape("`fulfills` names no output"))?)
        }
    };
    Ok(PreparedInput { condition, spends, signatures })
}

fn read_reference(fulfills: &Value<'_>) -> Option<OutputReference> {
    let Value::Number(digits) = fulfills.get("output_index")? else { return None };
    let transaction = fulfills.get("transaction_id")?.as_str()?.parse().ok()?;
    Some(OutputReference { transaction, index: digits.parse().ok()? })
}

/// Reads a condition, and adds the signatures in it to `signatures`. The limit on the depth of JSON bounds the
/// recursion.
fn read_details(details: &Value<'_>, signatures: &mut Signatures) -> Option<Condition> {
    if let Some(key) = details.get("public_key") {
        let key = key.as_str()?.parse().ok()?;
        if let Some(signature) = details.get("signature")
            && !signature.is_null()
        {
            let mut bytes = [0; 64];
            five8::decode_64(signature.as_str()?, &mut bytes).ok()?;
            let proxy = match details.get("signer") {
                Some(signer) => {
                    Some(signer.as_str()?.parse().ok().filter(|signer| *signer != key)?)
                }
                None => None,
            };
            signatures.insert(key, KeySignature { proxy, signature: bytes });
        }
        return Some(Condition::Ed25519(key));
    }
    let Some(Value::Number(threshold)) = details.get("threshold") else { return None };
    let subconditions = details.get("subconditions")?.as_array()?;
    Some(Condition::Threshold {
        threshold: threshold.parse().ok()?,
        subconditions: subconditions
            .iter()
            .map(|sub| read_details(sub, signatures))
            .collect::<Option<_>>()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        ids::TransactionId,
        transaction::{
            admit,
            build::{Share, Spend},
            parse,
        },
    };

    fn key(seed: u8) -> SigningKey {
        SigningKey::from_seed([seed; 32])
    }

    /// A transfer that spends two outputs: one of Alice (key 1), and one that needs two of Alice, Bob (key 2) and Carol
    /// (key 3).
    fn prepared(amount: u64) -> Prepared {
        let spend = |index, condition: Condition| Spend {
            output: OutputReference { transaction: TransactionId([7; 32]), index },
            owners: condition.keys(),
            condition,
        };
        let keys = [key(1).public(), key(2).public(), key(3).public()];
        let Condition::Threshold { subconditions, .. } = Condition::all_of(&keys) else { panic!() };
        let two = Condition::Threshold { threshold: 2, subconditions };
        let spends = [spend(0, Condition::Ed25519(keys[0])), spend(1, two)];
        let to = [Share::to(key(4).public(), amount)];
        build::prepare(TransactionId([7; 32]), r#"{"kg":0.50}"#, &spends, &to).unwrap()
    }

    fn copy(of: &Prepared) -> Prepared {
        Prepared::read(&of.to_json()).unwrap()
    }

    #[test]
    fn owners_sign_one_after_the_other_or_at_the_same_time() {
        let mut first = copy(&prepared(5));
        assert_eq!(first.missing().unwrap().0, 1, "Alice alone has the first input");
        let mut second = copy(&first);
        assert_eq!((first.sign(&[&key(1)]), first.sign(&[&key(1)])), (2, 0));
        assert_eq!(first.missing(), Some((1, vec![key(2).public(), key(3).public()])));
        assert_eq!((first.signed(), first.sign(&[&key(9)])), (None, 0), "not an owner");
        second.sign(&[&key(3)]);
        let mut in_turn = copy(&first);
        in_turn.sign(&[&key(3)]);
        first.combine(copy(&second)).unwrap();
        let signed = first.signed().unwrap();
        assert_eq!(in_turn.signed().unwrap(), signed);
        assert!(String::from_utf8_lossy(&signed).contains(r#"{"kg":0.50}"#));
        let parsed = parse(signed.clone().into(), Strictness::Strict).unwrap();
        assert_eq!(parsed.signers(1).count(), 2);
        assert!(admit(vec![parsed]).pop().unwrap().is_ok(), "the signatures hold");
        assert_eq!(Prepared::read(&signed), Err(PreparedError::Signed));
        let respelled = String::from_utf8(second.to_json()).unwrap().replace("0.50", "5e-01");
        first.combine(Prepared::read(respelled.as_bytes()).unwrap()).unwrap();
        assert_eq!(first.signed().unwrap(), signed);
        assert_eq!(first.combine(prepared(6)), Err(PreparedError::Different));
    }

    #[test]
    fn the_signature_of_another_key_displaces_none() {
        let alice = key(1).public();
        let signed_by = |seed| {
            let mut signed = prepared(5);
            signed.sign(&[&key(seed).signing_for(alice)]);
            signed
        };
        for (first, second) in [(1, 8), (8, 1)] {
            let mut combined = signed_by(first);
            combined.combine(signed_by(second)).unwrap();
            assert_eq!(combined, signed_by(1));
        }
        let mut other = signed_by(8);
        assert_eq!(other.combine(signed_by(9)), Err(PreparedError::Signers(alice)));
        assert_eq!(other.signers(), BTreeSet::from([(alice, key(8).public())]));
        assert_eq!((other.sign(&[&key(1)]), &other.signers()), (2, &signed_by(1).signers()));
        other.remove_signatures(alice, alice);
        assert_eq!(other, prepared(5));
    }

    #[test]
    fn the_signature_of_a_payer_in_an_inner_threshold_stays() {
        let [payer, partner, director] = [key(1), key(2), key(3)];
        let both = Condition::all_of(&[payer.public(), partner.public()]);
        let subconditions = vec![both, Condition::Ed25519(director.public())];
        let condition = Condition::Threshold { threshold: 1, subconditions };
        let output = OutputReference { transaction: TransactionId([7; 32]), index: 0 };
        let spends = [Spend { output, owners: condition.keys(), condition: condition.clone() }];
        let metadata = serde_json::json!({"$cairn": {"idempotency": {"payer": payer.public()}}});
        let to = [Share::to(key(4).public(), 1)];
        let mut prepared =
            build::prepare(TransactionId([7; 32]), &metadata.to_string(), &spends, &to).unwrap();

        prepared.sign(&[&payer, &director]);
        assert_eq!(prepared.missing(), Some((1, vec![partner.public()])));
        prepared.sign(&[&partner]);
        let mut needed = prepared.inputs[0].signatures.clone();
        needed.remove(&director.public());
        let expected =
            Fulfillment::assemble(&condition, &mut |key| needed.get(key).copied()).unwrap();
        let signed = String::from_utf8(prepared.signed().unwrap()).unwrap();
        assert!(signed.contains(&expected.to_text()), "{signed}");
    }

    #[test]
    fn data_and_metadata_are_refused_unless_their_transaction_can_be_parsed() {
        let nested = |depth: usize| format!("{}1{}", r#"{"a":"#.repeat(depth), "}".repeat(depth));
        let (issuer, to) = ([key(1).public()], [Share::to(key(4).public(), 1)]);
        let create =
            |data, metadata| build::prepare_create(&nested(data), &nested(metadata), &to, &issuer);
        let mut deepest = create(62, 63).unwrap();
        deepest.sign(&[&key(1)]);
        assert!(parse(deepest.signed().unwrap().into(), Strictness::Strict).is_ok());
        let too_deep = |what, depth_max| Err(build::BuildError::TooDeep { what, depth_max });
        assert_eq!(create(63, 1), too_deep("asset data", 62));
        assert_eq!(create(64, 1), too_deep("asset data", 62));
        assert_eq!(create(1, 64), too_deep("metadata", 63));
        let transfer = build::prepare(TransactionId([7; 32]), &nested(64), &[], &to);
        assert_eq!(transfer, too_deep("metadata", 63));
    }

    #[test]
    fn what_is_no_prepared_transaction_is_refused_with_the_reason() {
        let mut signed = prepared(5);
        signed.sign(&[&key(1)]);
        let text = String::from_utf8(signed.to_json()).unwrap();
        #[rustfmt::skip]
        let table = [
            (text.replace(r#""amount":"5""#, r#""amount":"6""#), "is not one of this transaction", "changed after a signature"),
            (text.replace(r#""threshold":2"#, r#""threshold":4"#), "threshold is 4 of 3",          "nobody can fulfil it"),
            (text.replace(r#""output_index":1"#, r#""output_index":-1"#), "names no output",       "no index"),
            (text.replace("public_key\"", "key\""),              "no details",                     "no keys"),
            (text.replace(r#""id":null,"#, ""),                  "has no `id`",                    "no id"),
            ("{}".to_owned(),                                    "no `inputs`",                    "an empty object"),
            ("[".repeat(100_000),                                "not JSON",                       "too deep"),
            (" ".repeat(1 << 20),                                "too many",                       "too large"),
        ];
        for (text, expected, why) in table {
            let error = Prepared::read(text.as_bytes()).unwrap_err().to_string();
            assert!(error.contains(expected), "{why}: {error}");
        }
    }
}
