//! Builds and signs transactions: for the command line, load generators and tests.

use std::{borrow::Cow, collections::BTreeMap, sync::LazyLock};

use super::{
    Operation,
    canonical::{Canonical, messages},
    prepared::{Prepared, PreparedInput},
};
use crate::{
    condition::{Condition, Fulfillment},
    election::Electorate,
    federation::Member,
    genesis::Validator,
    ids::{ChainId, Height, OutputReference, PublicKey, TransactionId},
    json::{self, JsonError, Spelling, Strictness, Value},
    signature::{Sign, SigningKey},
};

#[doc(hidden)]
pub use crate::superseded::proposal;

/// Why a transaction cannot be built.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BuildError {
    /// Free-form data is not JSON.
    #[error("{what} is not JSON: {error}")]
    Json {
        /// The name of the argument.
        what: &'static str,
        /// What is wrong with it.
        error: JsonError,
    },
    /// The signing keys do not fulfil the condition of an input.
    #[error("the keys given do not fulfil the condition of input {input}")]
    Keys {
        /// The index of the input.
        input: usize,
    },
}

/// A new output: an amount of the asset and who may spend it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Share {
    /// The amount, at least 1.
    pub amount: u64,
    /// The condition on spending it.
    pub condition: Condition,
}

impl Share {
    /// An output that one key owns.
    pub fn to(key: PublicKey, amount: u64) -> Self {
        Self { amount, condition: Condition::Ed25519(key) }
    }

    /// Votes for an election. Nobody can spend the output.
    #[doc(hidden)]
    pub fn vote_for(election: TransactionId, amount: u64) -> Self {
        Self::to(PublicKey(election.0), amount)
    }
}

/// An existing output that a transfer spends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Spend {
    /// The output.
    pub output: OutputReference,
    /// Its condition.
    pub condition: Condition,
    /// Its `public_keys`, in their order.
    pub owners: Vec<PublicKey>,
}

impl Spend {
    /// An output that one key owns.
    pub fn of(key: PublicKey, output: OutputReference) -> Self {
        Self { output, condition: Condition::Ed25519(key), owners: vec![key] }
    }
}

/// Builds and signs a CREATE. `data` and `metadata` are JSON texts: an object or `null`. Returns
/// canonical JSON, in which the numbers of both are spelled as they were given.
pub fn create(
    data: &str,
    metadata: &str,
    outputs: &[Share],
    issuer: &SigningKey,
) -> Result<Vec<u8>, BuildError> {
    create_asset(Operation::Create, data, metadata, outputs, &[issuer])
}

/// Builds and signs an election. `data` is the proposal as JSON text, in the form that `operation`
/// requires. The outputs give every voter its votes.
pub fn election(
    operation: Operation,
    data: &str,
    electorate: &Electorate,
    proposer: &SigningKey,
) -> Result<Vec<u8>, BuildError> {
    let voters = electorate.voters().iter();
    let votes: Vec<Share> = voters.map(|voter| Share::to(voter.key, voter.power)).collect();
    create_asset(operation, data, "null", &votes, &[proposer])
}

/// Builds and signs a `VALIDATOR_ELECTION`. `change` is the validator as it will be, with the power 0 to remove it. An
/// empty address leaves its address as it is. `seed` makes the id unique.
pub fn propose_change(
    change: &Member,
    seed: &str,
    chain: ChainId,
    voters: &[Validator],
    proposer: &dyn Sign,
) -> Result<Vec<u8>, BuildError> {
    sign_validator_election(change, seed, Some(chain), voters, proposer)
}

/// Like [`propose_change`], but the election names no chain. Only protocol 2 accepts it.
pub fn validator_election(
    change: &Member,
    seed: &str,
    voters: &[Validator],
    proposer: &SigningKey,
) -> Result<Vec<u8>, BuildError> {
    sign_validator_election(change, seed, None, voters, proposer)
}

fn sign_validator_election(
    change: &Member,
    seed: &str,
    chain: Option<ChainId>,
    voters: &[Validator],
    proposer: &dyn Sign,
) -> Result<Vec<u8>, BuildError> {
    let Member { validator, address } = change;
    let Validator { name, consensus_key, member_key, power } = validator;
    let key = hex::encode_upper(consensus_key.0);
    let data = format!(
        r#"{{"node_id":"{name}","power":{power},"public_key":{{"type":"ed25519-base16","value":"{key}"}},"seed":"{seed}"}}"#
    );
    let mut metadata =
        serde_json::json!({"member_key": member_key.to_string(), "name": name.as_str()});
    if !address.is_empty() {
        metadata["address"] = address.as_str().into();
    }
    if let Some(chain) = chain {
        metadata["chain_id"] = chain.to_string().into();
    }
    let metadata = metadata.to_string();
    let votes: Vec<Share> =
        voters.iter().map(|voter| Share::to(voter.member_key, voter.power)).collect();
    create_asset(Operation::ValidatorElection, &data, &metadata, &votes, &[proposer])
}

/// Builds and signs a registration of a consensus key that names no chain. It counts only in a block of
/// protocol 2, and the API refuses it: use [`crate::federation::Federation::registration`].
pub fn registration(
    validator: &str,
    consensus_key: &PublicKey,
    height: Height,
    member: &SigningKey,
) -> Result<Vec<u8>, BuildError> {
    let data = format!(r#"{{"consensus_key":"{consensus_key}","validator":"{validator}"}}"#);
    let metadata = format!(r#"{{"height":{height}}}"#);
    statement(&data, &metadata, member)
}

/// Builds and signs the vote of a member for an election, with all of its votes. `None` if it has
/// none there.
pub fn vote_of(member: &dyn Sign, election: &super::Parsed) -> Option<Vec<u8>> {
    let id = election.id();
    let own = Condition::Ed25519(member.public());
    let (index, ballot) = (0..).zip(election.outputs()).find(|(_, it)| it.condition == own)?;
    let spend = Spend::of(member.public(), OutputReference { transaction: id, index });
    let outputs = [Share::vote_for(id, ballot.amount)];
    spend_outputs(Operation::Vote, id, "null", &[spend], &outputs, &[member]).ok()
}

/// Builds and signs a CREATE whose only output belongs to the member that states `data`.
pub fn statement(data: &str, metadata: &str, member: &dyn Sign) -> Result<Vec<u8>, BuildError> {
    create_asset(Operation::Create, data, metadata, &[Share::to(member.public(), 1)], &[member])
}

/// Builds a CREATE or an election, and signs it with all of `issuers`.
pub fn create_asset(
    operation: Operation,
    data: &str,
    metadata: &str,
    outputs: &[Share],
    issuers: &[&(impl Sign + ?Sized)],
) -> Result<Vec<u8>, BuildError> {
    let asset = object([("data", read("asset data", data)?)]);
    let keys: Vec<PublicKey> = issuers.iter().map(|issuer| issuer.public()).collect();
    let input = (None, Condition::all_of(&keys), keys);
    sign(operation, asset, read("metadata", metadata)?, vec![input], outputs, issuers)
}

/// Builds and signs a TRANSFER. `metadata` is JSON text: an object or `null`. Returns the same form as
/// [`create`].
pub fn transfer(
    asset: TransactionId,
    metadata: &str,
    spends: &[Spend],
    outputs: &[Share],
    signers: &[&SigningKey],
) -> Result<Vec<u8>, BuildError> {
    spend_outputs(Operation::Transfer, asset, metadata, spends, outputs, signers)
}

/// Builds a TRANSFER that its owners sign on different machines.
pub fn prepare(
    asset: TransactionId,
    metadata: &str,
    spends: &[Spend],
    outputs: &[Share],
) -> Result<Prepared, BuildError> {
    let inputs: Vec<_> = spends.iter().map(unsigned_input).collect();
    let prepared = spends.iter().map(|Spend { output, condition, .. }| PreparedInput {
        condition: condition.clone(),
        spends: Some(*output),
        signatures: BTreeMap::new(),
    });
    let asset = object([("id", text(asset))]);
    let metadata = read("metadata", metadata)?;
    Ok(with_unsigned(Operation::Transfer, asset, metadata, &inputs, outputs, |unsigned| {
        Prepared::of(unsigned, prepared.collect())
    }))
}

/// Builds a CREATE that all of `issuers` sign later.
pub fn prepare_create(
    data: &str,
    metadata: &str,
    outputs: &[Share],
    issuers: &[PublicKey],
) -> Result<Prepared, BuildError> {
    let asset = object([("data", read("asset data", data)?)]);
    let metadata = read("metadata", metadata)?;
    let condition = Condition::all_of(issuers);
    let inputs = [(None, condition.clone(), issuers.to_vec())];
    let prepared = PreparedInput { condition, spends: None, signatures: BTreeMap::new() };
    Ok(with_unsigned(Operation::Create, asset, metadata, &inputs, outputs, |unsigned| {
        Prepared::of(unsigned, vec![prepared])
    }))
}

/// Builds and signs a VOTE. [`Share::vote_for`] votes yes; any other output delegates the votes.
pub fn vote(
    election: TransactionId,
    spends: &[Spend],
    outputs: &[Share],
    signers: &[&SigningKey],
) -> Result<Vec<u8>, BuildError> {
    spend_outputs(Operation::Vote, election, "null", spends, outputs, signers)
}

fn spend_outputs(
    operation: Operation,
    asset: TransactionId,
    metadata: &str,
    spends: &[Spend],
    outputs: &[Share],
    signers: &[&(impl Sign + ?Sized)],
) -> Result<Vec<u8>, BuildError> {
    let asset = object([("id", text(asset))]);
    let inputs = spends.iter().map(unsigned_input).collect();
    sign(operation, asset, read("metadata", metadata)?, inputs, outputs, signers)
}

type UnsignedInput = (Option<OutputReference>, Condition, Vec<PublicKey>);

fn unsigned_input(spend: &Spend) -> UnsignedInput {
    (Some(spend.output), spend.condition.clone(), spend.owners.clone())
}

fn sign(
    operation: Operation,
    asset: Value<'_>,
    metadata: Value<'_>,
    inputs: Vec<UnsignedInput>,
    outputs: &[Share],
    signers: &[&(impl Sign + ?Sized)],
) -> Result<Vec<u8>, BuildError> {
    with_unsigned(operation, asset, metadata, &inputs, outputs, |unsigned| {
        let canonical = Canonical::of(unsigned);
        let (_, signing) = canonical.hash();
        let messages = messages(inputs.iter().map(|(spends, ..)| (signing.clone(), *spends)));
        let mut fulfillments = Vec::with_capacity(inputs.len());
        for (at, ((_, condition, _), message)) in inputs.iter().zip(messages).enumerate() {
            let proof = Fulfillment::signed_by(condition, &message, signers)
                .ok_or(BuildError::Keys { input: at })?;
            fulfillments.push(Some(proof.to_text()));
        }
        Ok(complete(unsigned, &canonical, &fulfillments))
    })
}

/// Calls `then` with the transaction without id and fulfillments.
fn with_unsigned<T>(
    operation: Operation,
    asset: Value<'_>,
    metadata: Value<'_>,
    inputs: &[UnsignedInput],
    outputs: &[Share],
    then: impl FnOnce(&Value<'_>) -> T,
) -> T {
    let numbers: Vec<String> = inputs
        .iter()
        .map(|(spends, ..)| spends.map_or(String::new(), |output| output.index.to_string()))
        .collect();
    static THRESHOLDS: LazyLock<Vec<String>> = LazyLock::new(|| {
        (0..=crate::limits::CONDITION_KEYS_MAX).map(|it| it.to_string()).collect()
    });
    let inputs = inputs.iter().zip(&numbers).map(|(input, number)| input_value(input, number));
    let outputs = outputs.iter().map(|share| output_value(share, &THRESHOLDS));
    then(&object([
        ("asset", asset),
        ("id", Value::Null),
        ("inputs", Value::Array(inputs.collect())),
        ("metadata", metadata),
        ("operation", text(operation.name())),
        ("outputs", Value::Array(outputs.collect())),
        ("version", text("2.0")),
    ]))
}

/// Adds the fulfillments and the id to a transaction without them, of which `canonical` is the form.
pub(super) fn complete(
    unsigned: &Value<'_>,
    canonical: &Canonical,
    fulfillments: &[Option<String>],
) -> Vec<u8> {
    // The id is a hash over the signatures too.
    let signed = canonical.filled(None, fulfillments);
    let id = Canonical::in_place(&signed, 0..0, Vec::new()).hash().0.to_string();
    // A double has fewer digits than a number may have.
    Canonical::spelled(unsigned, Spelling::Written).filled(Some(&id), fulfillments)
}

fn read<'a>(what: &'static str, text: &'a str) -> Result<Value<'a>, BuildError> {
    json::parse(text.as_bytes(), Strictness::Strict)
        .map_err(|error| BuildError::Json { what, error })
}

fn object<'a, const N: usize>(members: [(&'static str, Value<'a>); N]) -> Value<'a> {
    debug_assert!(members.is_sorted_by(|(left, _), (right, _)| left < right));
    Value::Object(members.into_iter().map(|(key, value)| (Cow::Borrowed(key), value)).collect())
}

fn text<'a>(value: impl ToString) -> Value<'a> {
    Value::String(Cow::Owned(value.to_string()))
}

fn keys_value<'a>(keys: &[PublicKey]) -> Value<'a> {
    Value::Array(keys.iter().map(text).collect())
}

fn input_value<'a>((spends, _, owners): &UnsignedInput, index: &'a str) -> Value<'a> {
    let fulfills = spends.map_or(Value::Null, |output| {
        object([
            ("output_index", Value::Number(index)),
            ("transaction_id", text(output.transaction)),
        ])
    });
    object([
        ("fulfillment", Value::Null),
        ("fulfills", fulfills),
        ("owners_before", keys_value(owners)),
    ])
}

fn output_value<'a>(share: &Share, thresholds: &'a [String]) -> Value<'a> {
    let condition = object([
        ("details", details_value(&share.condition, thresholds)),
        ("uri", text(share.condition.fingerprint().uri())),
    ]);
    object([
        ("amount", text(share.amount)),
        ("condition", condition),
        ("public_keys", keys_value(&share.condition.keys())),
    ])
}

fn details_value<'a>(condition: &Condition, thresholds: &'a [String]) -> Value<'a> {
    match condition {
        Condition::Ed25519(key) => {
            object([("public_key", text(key)), ("type", text("ed25519-sha-256"))])
        }
        Condition::Threshold { threshold, subconditions } => {
            let subs = subconditions.iter().map(|sub| details_value(sub, thresholds)).collect();
            // A threshold above the maximum number of keys cannot be reached; any number above it
            // has the same effect.
            let most = thresholds.len() - 1;
            let threshold = &thresholds[most.min(*threshold as usize)];
            object([
                ("subconditions", Value::Array(subs)),
                ("threshold", Value::Number(threshold)),
                ("type", text("threshold-sha-256")),
            ])
        }
    }
}
