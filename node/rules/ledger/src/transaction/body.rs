//! Reads inputs, outputs and signatures from a transaction's JSON, whose shape is already checked.
//! By the strict rules it also checks the fields that BigchainDB accepts without comparing them.
//! [`super::scan`] makes the same checks for the usual transaction.

use super::{Input, InputSignature, Operation, Output, python::python_str};
use crate::{
    condition::{
        Condition, ConditionError, Fingerprint, Fulfillment, FulfillmentError, KeySignature,
    },
    ids::{OutputReference, PublicKey, TransactionId},
    json::{Strictness, Value},
    limits::{AMOUNT_MAX, INPUTS_MAX, OUTPUTS_MAX},
    protocol::Protocol,
    refusal::{Refusal, SchemaFault},
    signature,
};

/// The inputs, outputs and signatures of a transaction.
pub(super) struct TransactionBody {
    /// `asset.id`; `None` for operations that create an asset.
    pub(super) asset: Option<TransactionId>,
    pub(super) inputs: Vec<Input>,
    pub(super) outputs: Vec<Output>,
    pub(super) signatures: Vec<InputSignature>,
}

/// An input with its decoded fulfillment.
struct FulfilledInput {
    input: Input,
    fulfillment: Fulfillment,
}

/// The message of a panic: the schema refuses every shape that this module does not expect.
const SHAPE: &str = "the schema was checked before";

/// Reads a transaction that [`super::schema::check`] accepted.
pub(super) fn read(
    transaction: &Value<'_>,
    operation: Operation,
    strictness: Strictness,
    protocol: Protocol,
) -> Result<TransactionBody, Refusal> {
    let array = |name| transaction.get(name).and_then(Value::as_array).expect(SHAPE);
    let input_values = array("inputs");
    let output_values = array("outputs");
    if input_values.len() > INPUTS_MAX || output_values.len() > OUTPUTS_MAX {
        return Err(Refusal::TooMany { inputs: input_values.len(), outputs: output_values.len() });
    }
    let fulfilled_inputs = input_values.iter().map(|input| read_input(input, strictness, protocol));
    let fulfilled_inputs = fulfilled_inputs.collect::<Result<Vec<_>, Refusal>>()?;
    let outputs = output_values.iter().map(|output| read_output(output, strictness));
    let outputs = outputs.collect::<Result<Vec<_>, Refusal>>()?;
    let asset = transaction.get("asset").and_then(|asset| asset.get("id")).map(read_id);

    if strictness == Strictness::Strict {
        check_total(&outputs)?;
        // The asset of a VOTE is the election, whose id may stand in an output in place of a key.
        let election = if operation == Operation::Vote { asset } else { None };
        for (index, (value, output)) in output_values.iter().zip(&outputs).enumerate() {
            check_output(index, value, output, election)?;
        }
        // The `owners_before` of other operations are compared with the spent outputs, which needs the state.
        if operation.makes_asset() {
            for (index, fulfilled) in fulfilled_inputs.iter().enumerate() {
                check_issuers(index, fulfilled)?;
            }
        }
    }

    let mut signatures = Vec::with_capacity(fulfilled_inputs.len());
    let mut inputs = Vec::with_capacity(fulfilled_inputs.len());
    for (index, FulfilledInput { input, fulfillment }) in fulfilled_inputs.into_iter().enumerate() {
        let of_input = fulfillment.key_signatures().into_iter();
        signatures.extend(of_input.map(|(key, KeySignature { proxy, signature })| {
            InputSignature { input: index, key, proxy, signature }
        }));
        inputs.push(input);
    }
    Ok(TransactionBody { asset, inputs, outputs, signatures })
}

fn read_id(value: &Value<'_>) -> TransactionId {
    value.as_str().and_then(|text| text.parse().ok()).expect(SHAPE)
}

fn read_input(
    input: &Value<'_>,
    strictness: Strictness,
    protocol: Protocol,
) -> Result<FulfilledInput, Refusal> {
    let field = |name| input.get(name).expect(SHAPE);
    // An unsigned transaction may have an object here, which the schema allows.
    let text = field("fulfillment").as_str().ok_or(Refusal::Fulfillment)?;
    let fulfillment =
        Fulfillment::parse_by(text, strictness, protocol).map_err(|error| match error {
            FulfillmentError::Malformed => Refusal::Fulfillment,
            limit @ (FulfillmentError::Depth | FulfillmentError::Keys) => {
                Refusal::ConditionLimit(limit.to_string())
            }
        })?;
    // The JSON's `fulfills` names the spent output. It is not `Input::fulfils`, which is a condition.
    let reference = field("fulfills");
    let spends = if reference.is_null() { None } else { Some(read_reference(reference)) };
    let owners_before = read_keys(field("owners_before"))?;
    let input = Input { owners_before, spends, fulfils: fulfillment.fingerprint() };
    Ok(FulfilledInput { input, fulfillment })
}

fn read_reference(fulfills: &Value<'_>) -> OutputReference {
    let transaction = read_id(fulfills.get("transaction_id").expect(SHAPE));
    let Some(Value::Number(digits)) = fulfills.get("output_index") else { unreachable!("{SHAPE}") };
    // Python reads `-0` as 0. An index that does not fit into 32 bits becomes the largest one, which no transaction
    // has, so the rules refuse the input.
    let index = if *digits == "-0" { 0 } else { digits.parse().unwrap_or(u32::MAX) };
    OutputReference { transaction, index }
}

fn read_keys(value: &Value<'_>) -> Result<Vec<PublicKey>, Refusal> {
    // The schema allows null in place of a list of keys. It counts as an empty list.
    value.as_array().unwrap_or_default().iter().map(read_key).collect()
}

fn read_key(value: &Value<'_>) -> Result<PublicKey, Refusal> {
    let parsed = value.as_str().and_then(|text| text.parse().ok());
    parsed.ok_or_else(|| Refusal::KeyFormat(python_str(value)))
}

fn read_output(output: &Value<'_>, strictness: Strictness) -> Result<Output, Refusal> {
    let field = |name| output.get(name).expect(SHAPE);
    let details = field("condition").get("details").expect(SHAPE);
    let condition = read_condition(details)?;
    condition.check().map_err(condition_refusal)?;
    let amount = read_amount(field("amount").as_str().expect(SHAPE), strictness)?;
    let public_keys = read_keys(field("public_keys"))?;
    Ok(Output { amount, condition, public_keys })
}

/// Reads `condition.details`. The schema has bounded its nesting and its thresholds.
pub(super) fn read_condition(details: &Value<'_>) -> Result<Condition, Refusal> {
    if let Some(key) = details.get("public_key") {
        return read_key(key).map(Condition::Ed25519);
    }
    let Some(Value::Number(digits)) = details.get("threshold") else { unreachable!("{SHAPE}") };
    let subconditions = details.get("subconditions").and_then(Value::as_array).expect(SHAPE);
    Ok(Condition::Threshold {
        threshold: digits.parse().expect(SHAPE),
        subconditions: subconditions.iter().map(read_condition).collect::<Result<_, _>>()?,
    })
}

fn read_amount(digits: &str, strictness: Strictness) -> Result<u64, Refusal> {
    if strictness == Strictness::Strict && digits.len() > 1 && digits.starts_with('0') {
        return Err(Refusal::AmountFormat(digits.to_owned()));
    }
    // The schema allows at most twenty digits, which fit into 128 bits.
    let amount: u128 = digits.parse().expect(SHAPE);
    match u64::try_from(amount) {
        Ok(0) => Err(Refusal::AmountZero),
        Ok(amount) if amount <= AMOUNT_MAX => Ok(amount),
        Ok(_) | Err(_) => Err(Refusal::AmountTooLarge),
    }
}

fn condition_refusal(error: ConditionError) -> Refusal {
    match error {
        ConditionError::DuplicateKey(key) => Refusal::ConditionDuplicateKey(key),
        limit @ (ConditionError::Depth
        | ConditionError::Keys { .. }
        | ConditionError::Threshold { .. }) => Refusal::ConditionLimit(limit.to_string()),
    }
}

/// Checks that there are outputs, and that their sum does not exceed the maximum amount.
fn check_total(outputs: &[Output]) -> Result<(), Refusal> {
    if outputs.is_empty() {
        // Worded like the schema's refusal of an empty list of inputs.
        let message = "[] is too short".to_owned();
        return Err(Refusal::Schema { fault: SchemaFault::Value, message });
    }
    let total: u128 = outputs.iter().map(|output| u128::from(output.amount)).sum();
    if total > u128::from(AMOUNT_MAX) { Err(Refusal::AmountTooLarge) } else { Ok(()) }
}

/// Checks that the keys of an output are sound, and that `public_keys` and `condition.uri` agree with
/// `condition.details`. Only the details decide who can spend the output, so the other two could otherwise name false
/// owners. `election` is the election of a VOTE.
fn check_output(
    index: usize,
    value: &Value<'_>,
    output: &Output,
    election: Option<TransactionId>,
) -> Result<(), Refusal> {
    output.condition.check_keys_once().map_err(condition_refusal)?;
    let mut keys = output.condition.keys();
    // A VOTE pays to the election's id as if it were a public key. It need not be a point on the
    // curve, because nobody can spend the output.
    let is_election = |key: &PublicKey| election.is_some_and(|election| election.0 == key.0);
    keys.iter().filter(|key| !is_election(key)).try_for_each(check_sound)?;
    let mut listed = output.public_keys.clone();
    keys.sort_unstable();
    listed.sort_unstable();
    if keys != listed {
        return Err(Refusal::OutputOwners { output: index });
    }
    let computed = output.condition.fingerprint().uri();
    let uri = value.get("condition").and_then(|condition| condition.get("uri"));
    if uri.and_then(Value::as_str) != Some(&computed) {
        return Err(Refusal::ConditionUri { output: index, computed });
    }
    Ok(())
}

/// Refuses a key that no key generator makes. A point of small order is *weak*: anybody can sign for it.
fn check_sound(key: &PublicKey) -> Result<(), Refusal> {
    if signature::is_sound(key) {
        Ok(())
    } else if signature::is_point(key) {
        Err(Refusal::KeyWeak(*key))
    } else {
        Err(Refusal::KeyFormat(key.to_string()))
    }
}

/// Checks that `owners_before` contains exactly the keys that signed and, for a threshold, those
/// whose subconditions the fulfillment leaves unsigned. Otherwise anyone could issue assets in
/// another's name. A fulfillment has only the fingerprint of an unsigned key, so fingerprints are compared.
fn check_issuers(index: usize, fulfilled: &FulfilledInput) -> Result<(), Refusal> {
    let FulfilledInput { input, fulfillment } = fulfilled;
    let signers: Vec<PublicKey> =
        fulfillment.signatures().into_iter().map(|(key, _)| key).collect();
    signers.iter().try_for_each(check_sound)?;
    let mut in_fulfillment: Vec<[u8; 32]> =
        fulfillment.unsigned().iter().map(|unsigned| unsigned.sha256).collect();
    in_fulfillment.extend(signers.iter().map(|key| Fingerprint::of_key(key).sha256));
    let mut listed: Vec<[u8; 32]> =
        input.owners_before.iter().map(|key| Fingerprint::of_key(key).sha256).collect();
    in_fulfillment.sort_unstable();
    listed.sort_unstable();
    if in_fulfillment == listed { Ok(()) } else { Err(Refusal::InputOwners { input: index }) }
}
