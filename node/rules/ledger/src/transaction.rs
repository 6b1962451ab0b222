//! Stateless validation: bytes become [`Parsed`], then `Admitted`.
//!
//! `parse_all` checks everything but signatures. `admit` verifies the signatures of many
//! transactions in one batch. `rules` has the checks that need the ledger's state.

mod body;
#[doc(hidden)]
pub mod build;
mod canonical;
mod free_form;
#[doc(hidden)]
pub mod group;
mod operation;
pub mod prepared;
mod proposal;
mod protocol_1;
mod reserved;
mod scan;
mod schema;
mod spelling;
mod stored;
#[cfg(test)]
mod tests;

use std::sync::{Arc, OnceLock};

use canonical::{Canonical, SigningHash};
pub use operation::Operation;
#[doc(hidden)]
pub use proposal::Proposal;
pub(crate) use proposal::Registration;
pub(crate) use protocol_1::refusal_in_protocol_1;
#[doc(hidden)]
pub use reserved::Declaration;
#[doc(hidden)]
pub use reserved::RESERVED;
pub(crate) use reserved::{Reserved, is_only_salt, refusal_without_reserved_name};
#[doc(hidden)]
pub use spelling::{RespelledNumber, respelled_number, written_output_index};
#[doc(hidden)]
pub use stored::{parse_all_stored, parse_stored};

use crate::{
    block::{DataSpans, LeafInput, PartHashes, data_spans},
    class::RegisterRules,
    condition::{Condition, Fingerprint},
    erasure::{Mark, form::KeptHashes, mark_of},
    execution::Outcome,
    idempotency::IdempotencyKey,
    ids::{Hash, OutputReference, PublicKey, TransactionId},
    json::{self, Spelling, Strictness, Value},
    limits::{STORED_TRANSACTION_BYTES_MAX, TRANSACTION_BYTES_MAX},
    link::{Count, Move, Notice, Payout},
    motion::Motion,
    protocol::Protocol,
    refusal::Refusal,
    register::RegisterTerms,
    registry::Entry,
    signature::{self, Claim},
    sponge,
    terms::{GroupMember, Terms},
    work::StepCount,
};

/// Number of transactions that are parsed together. Their hashes are computed in parallel in the
/// lanes of SIMD registers, and their texts fit into the processor's cache.
const PARSED_TOGETHER: usize = 8;

/// Number of transactions whose leaves are hashed together. With more, texts of similar length are easier to find.
const HASHED_TOGETHER: usize = 32;

/// An input of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Input {
    /// The keys that are said to own the spent output. For CREATE they are the issuers, for
    /// elections the proposer.
    pub owners_before: Vec<PublicKey>,
    /// The spent output; `None` for CREATE and elections.
    pub spends: Option<OutputReference>,
    /// The condition that the fulfillment fulfils if its signatures are valid.
    pub fulfils: Fingerprint,
}

/// An output of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Output {
    /// The amount, from 1 to [`crate::limits::AMOUNT_MAX`].
    pub amount: u64,
    /// The condition on spending it, from `condition.details`.
    pub condition: Condition,
    /// The listed owners.
    pub public_keys: Vec<PublicKey>,
}

/// A transaction whose id, shape and conditions are valid. Its signatures are not verified. Only
/// `parse`, `parse_stored` and their plurals create it.
#[derive(Clone, Debug, PartialEq)]
pub struct Parsed {
    bytes: Arc<[u8]>,
    id: TransactionId,
    operation: Operation,
    asset: TransactionId,
    inputs: Vec<Input>,
    outputs: Vec<Output>,
    claims: Vec<OwnedClaim>,
    /// The message that the owners of each input sign.
    messages: Vec<[u8; 32]>,
    /// Known if the transaction was scanned.
    data_spans: Option<DataSpans>,
    proposed_power: Option<u64>,
    reserved: Option<Box<Reserved>>,
    strictness: Strictness,
    unsigned_input: Option<usize>,
    is_salted: bool,
    pub(crate) is_erased: bool,
    /// Whether `asset.data` has a member that only registrations and upgrades need. Most transactions have none, and
    /// are not read again.
    pub(crate) may_govern: bool,
    /// Whether `refusal_in_protocol_1` refuses it.
    needs_protocol_2: bool,
}

#[derive(Clone, Debug, PartialEq)]
struct OwnedClaim {
    /// The index of the signed input.
    input: usize,
    key: PublicKey,
    signature: [u8; 64],
}

impl Parsed {
    /// The bytes as received: JSON text of at most [`crate::limits::TRANSACTION_BYTES_MAX`].
    pub fn bytes(&self) -> &Arc<[u8]> {
        &self.bytes
    }
    /// The id.
    pub fn id(&self) -> TransactionId {
        self.id
    }
    /// The operation.
    pub fn operation(&self) -> Operation {
        self.operation
    }
    /// The id of the asset. CREATE and elections create an asset with their own id, except a CREATE that
    /// issues more of another, an arrival and a refund.
    pub fn asset(&self) -> TransactionId {
        self.asset
    }
    /// The inputs, at least one.
    pub fn inputs(&self) -> &[Input] {
        &self.inputs
    }
    /// The outputs.
    pub fn outputs(&self) -> &[Output] {
        &self.outputs
    }
    /// The idempotency key in its metadata.
    pub fn idempotency_key(&self) -> Option<&IdempotencyKey> {
        self.reserved()?.idempotency_key.as_ref()
    }
    /// The terms in its metadata; `None` without `$cairn`, or if that has only salt.
    pub fn terms(&self) -> Option<&Terms> {
        Some(&self.reserved()?.terms)
    }
    /// When the asset that it creates expires, in milliseconds since 1970.
    pub fn expires_ms(&self) -> Option<u64> {
        crate::class::Figures::decode(self.reserved()?.figures?).expires_ms
    }
    /// Whether it has salt. An erased transaction has none.
    pub fn is_salted(&self) -> bool {
        self.is_salted
    }
    /// Its position in a group.
    pub fn group(&self) -> Option<GroupMember> {
        self.terms()?.group
    }
    /// The SHA3-256 of its text with id and fulfillments null, if the ledger commits that only once: it has a
    /// deadline, or is a CREATE with terms.
    pub fn body_hash(&self) -> Option<Hash> {
        self.reserved()?.body_hash
    }
    /// The output that it retires, and so spends itself.
    pub fn retired(&self) -> Option<OutputReference> {
        Some(OutputReference { transaction: self.id, index: self.terms()?.retire? })
    }
    /// The keys that signed an input.
    pub fn signers(&self, input: usize) -> impl Iterator<Item = &PublicKey> {
        self.claims.iter().filter(move |claim| claim.input == input).map(|claim| &claim.key)
    }
}

// The methods that only the node needs.
#[doc(hidden)]
impl Parsed {
    #[inline]
    fn of(
        bytes: &Arc<[u8]>,
        (id, operation): (TransactionId, Operation),
        body: body::TransactionBody,
        strictness: Strictness,
    ) -> Self {
        Self {
            bytes: Arc::clone(bytes),
            id,
            operation,
            asset: body.asset.unwrap_or(id),
            inputs: body.inputs,
            outputs: body.outputs,
            claims: body.claims,
            messages: Vec::new(),
            data_spans: None,
            proposed_power: None,
            reserved: None,
            strictness,
            unsigned_input: None,
            is_salted: false,
            is_erased: false,
            may_govern: false,
            needs_protocol_2: false,
        }
    }
    fn set_reserved(&mut self, reserved: Reserved) {
        self.asset = reserved.terms.paid_asset().unwrap_or(self.asset);
        self.reserved = Some(Box::new(reserved));
    }
    /// The voting power that a validator election proposes, capped at `u64::MAX`.
    pub fn proposed_power(&self) -> Option<u64> {
        self.proposed_power
    }
    /// Its mark, if its data is erased.
    pub fn mark(&self) -> Option<Mark> {
        mark_of(&self.bytes, &Outcome::Committed)
    }
    /// The first protocol that certainly has its syntax. Only the parser of an earlier one knows whether a class fits it.
    pub(crate) fn earliest_protocol(&self) -> Protocol {
        match self.reserved() {
            Some(reserved) if reserved.may_need_protocol_5() => Protocol::V5,
            Some(Reserved { motion: Some(_), .. } | Reserved { register: Some(_), .. }) => {
                Protocol::V4
            }
            reserved if reserved.is_some() || self.is_salted => Protocol::V3,
            _ if self.needs_protocol_2 => Protocol::V2,
            _ => Protocol::V1,
        }
    }
    /// The motion for which a statement votes, or which a declaration carries out.
    pub fn motion(&self) -> Option<&Motion> {
        self.reserved()?.motion.as_ref()
    }
    /// The terms of a register in its metadata.
    pub fn register_terms(&self) -> Option<&RegisterTerms> {
        self.reserved()?.register.as_deref()
    }
    /// The rules of a register in the class that it declares.
    pub fn declared_rules(&self) -> Option<&RegisterRules> {
        self.reserved()?.declared_rules.as_deref()
    }
    /// The keys of its unique values, in the order of the fields.
    pub fn unique_keys(&self) -> &[OutputReference] {
        self.reserved().map_or(&[], |reserved| &reserved.unique_keys)
    }
    /// The metadata and the hashes of its erased form.
    pub(crate) fn kept(&self) -> (&[u8], KeptHashes) {
        match self.reserved() {
            Some(reserved) => (&reserved.kept_metadata, reserved.kept_hashes()),
            None => (b"null", KeptHashes::default()),
        }
    }
    pub(crate) fn kept_hash(&self) -> Option<Hash> {
        self.reserved().and_then(|it| it.kept_hashes().hash_with(&it.kept_metadata))
    }
    /// What it adds to the hash of its [`group`].
    pub fn member_hash(&self) -> Option<Hash> {
        self.reserved()?.member_hash
    }
    /// What it declares.
    pub fn declaration(&self) -> Option<&Declaration> {
        self.reserved()?.declaration.as_deref()
    }
    /// The output that it moves to another ledger, and so spends itself.
    pub fn locked(&self) -> Option<OutputReference> {
        Some(OutputReference { transaction: self.id, index: self.terms()?.lock.as_ref()?.output })
    }
    /// The output that it retires or locks.
    pub fn withdrawn(&self) -> Option<OutputReference> {
        self.retired().or_else(|| self.locked())
    }
    /// Its arrival or its refund.
    pub fn payout(&self) -> Option<&Payout> {
        self.terms()?.payout()
    }
    /// The move of a lock, an arrival or a refund.
    pub fn moved(&self) -> Option<&Move> {
        let locked = self.locked().and_then(|_| self.notices().first()?.record());
        locked.or_else(|| Some(&self.payout()?.record))
    }
    /// The facts that it states to other ledgers.
    pub fn notices(&self) -> &[Notice] {
        self.reserved().map_or(&[], |reserved| &reserved.notices)
    }
    /// The keys of the tallies of other transactions that its own continue.
    pub fn previous_tallies(&self) -> Vec<OutputReference> {
        let keys = self.counts().iter().filter_map(Count::previous);
        keys.filter(|key| self.entries().iter().all(|(own, _)| own != key)).collect()
    }
    pub(crate) fn counts(&self) -> &[Count] {
        self.reserved().map_or(&[], |reserved| &reserved.counts)
    }
    /// What it adds to the [`crate::registry`].
    pub fn entries(&self) -> &[Entry] {
        self.reserved().map_or(&[], |reserved| &reserved.entries)
    }
    pub(crate) fn reserved(&self) -> Option<&Reserved> {
        self.reserved.as_deref()
    }
    /// The rules by which it was parsed; [`crate::rules::Checker`] applies the same.
    pub fn strictness(&self) -> Strictness {
        self.strictness
    }
    /// The number of signatures.
    pub fn signatures(&self) -> usize {
        self.claims.len()
    }
    /// The signatures of an input, with their keys. Whoever passes a transaction on can rearrange its
    /// fulfillments, and so change its id, but not these.
    pub fn signatures_of(&self, input: usize) -> impl Iterator<Item = (&PublicKey, &[u8; 64])> {
        let claims = self.claims.iter().filter(move |claim| claim.input == input);
        claims.map(|claim| (&claim.key, &claim.signature))
    }
    /// The first input with an invalid signature, once [`admit`] has found one. Error messages
    /// contain it; blocks do not record it.
    pub fn unsigned_input(&self) -> Option<usize> {
        self.unsigned_input
    }
    pub(crate) fn part_hashes(&self) -> PartHashes {
        PartHashes::of_committed(&self.leaf_input())
    }
    fn leaf_input(&self) -> LeafInput<'_> {
        let spans = self.data_spans.clone().unwrap_or_else(|| data_spans(&self.bytes));
        LeafInput { transaction: &self.bytes, spans, kept: self.kept_hash() }
    }
}

/// A transaction whose signatures are valid. Only [`admit`] creates it, so the type proves the
/// verification. In the [replay](crate::execution::replayed) of an erased one, the certificate stands for that.
#[derive(Clone, Debug)]
#[doc(hidden)]
pub struct Admitted(Parsed, PartHashes, OnceLock<StepCount>);

impl Admitted {
    /// Its [leaf](crate::block::leaf_of_parts) if a block commits it at `index`. [`admit`] has hashed the text.
    pub fn leaf(&self, index: u32) -> Hash {
        self.1.leaf(index, &Outcome::Committed)
    }
    /// The steps that it took at admission here; none if it was not checked against the state. No rule reads them.
    pub fn steps(&self) -> StepCount {
        self.2.get().copied().unwrap_or_default()
    }
    /// Notes the steps of its first check against the state. Those of a whole group count for its first member.
    pub fn note_steps(&self, steps: StepCount) {
        self.2.get_or_init(|| steps);
    }
    pub(crate) fn hashes(&self) -> &PartHashes {
        &self.1
    }
}

impl std::ops::Deref for Admitted {
    type Target = Parsed;
    fn deref(&self) -> &Parsed {
        &self.0
    }
}

/// Parses one transaction and checks all but its signatures. The order is that of BigchainDB: size,
/// JSON, id, schema, key names, fulfillments. The strict rules add their checks at the end.
///
/// These are the rules of the newest protocol: [`crate::rules`] adds those of earlier ones.
#[doc(hidden)]
pub fn parse(bytes: Arc<[u8]>, strictness: Strictness) -> Result<Parsed, Refusal> {
    parse_all(&[bytes], strictness).pop().expect("parse_all returns one result per transaction")
}

/// Does the same as [`parse`] for many transactions, in less time per transaction. The results are
/// in the order of `many`.
#[doc(hidden)]
pub fn parse_all(many: &[Arc<[u8]>], strictness: Strictness) -> Vec<Result<Parsed, Refusal>> {
    let mut parsed = Vec::with_capacity(many.len());
    let mut scratch = Vec::new();
    for some in many.chunks(PARSED_TOGETHER) {
        let documents = some.iter().map(|bytes| {
            let scanned = scan::scan(bytes, strictness, &mut scratch);
            scanned.map_or_else(|| read(bytes, strictness), Ok)
        });
        parsed.append(&mut check_all(some, documents.collect(), strictness, Protocol::NEWEST));
    }
    parsed
}

/// For tests and fuzzing: panics unless [`parse`] has the same result without its scanner.
#[doc(hidden)]
pub fn assert_scanner_agrees(bytes: &[u8]) {
    let comparable = |parsed: Parsed| (parsed.part_hashes(), Parsed { data_spans: None, ..parsed });
    for strictness in [Strictness::Strict, Strictness::Lenient] {
        let plain = parse_by(bytes, strictness, Protocol::NEWEST);
        assert_eq!(parse(bytes.into(), strictness).map(comparable), plain.map(comparable));
    }
}

/// Parses without the scanner, and allows only the terms of a protocol.
fn parse_by(bytes: &[u8], strictness: Strictness, rules: Protocol) -> Result<Parsed, Refusal> {
    check_all(&[bytes.into()], vec![read(bytes, strictness)], strictness, rules).remove(0)
}

/// The refusal of these bytes by a parser that knows only the terms of an earlier protocol.
pub(crate) fn refusal_of_terms(bytes: &[u8], rules: Protocol) -> Option<Refusal> {
    parse_by(bytes, Strictness::Strict, rules).err()
}

/// The JSON of a transaction.
struct Document<'t> {
    /// The tree. That of a scanned transaction has only `asset.data`, `id` and `metadata`.
    value: Value<'t>,
    canonical: Canonical<'t>,
    scanned: Option<scan::Scanned>,
}

fn check_all(
    some: &[Arc<[u8]>],
    documents: Vec<Result<Document<'_>, Refusal>>,
    strictness: Strictness,
    rules: Protocol,
) -> Vec<Result<Parsed, Refusal>> {
    let canonical: Vec<_> = documents.iter().flatten().map(|it| &it.canonical).collect();
    let mut hashes = canonical::hash(&canonical);
    let mut signed = Vec::with_capacity(some.len());
    let check = |(bytes, document): (&Arc<[u8]>, Result<Document<'_>, Refusal>)| {
        let document = document?;
        let (mut id, mut signing) = hashes.next().expect("one hash per text");
        let is_respelled = match check_id(&document.value, id) {
            Ok(()) => false,
            // Canonical text was hashed as it is written.
            Err(refusal) if document.scanned.is_some() => return Err(refusal),
            Err(refusal) => {
                (id, signing) = hash_as_written(&document.value).ok_or(refusal)?;
                true
            }
        };
        let mut parsed = check(bytes, document, (id, &signing), strictness, rules)?;
        if is_respelled && parsed.group().is_some() {
            return Err(group::respelled());
        }
        parsed.needs_protocol_2 |= is_respelled;
        signed.extend(parsed.inputs.iter().map(|input| (signing.clone(), input.spends)));
        Ok(parsed)
    };
    let mut parsed: Vec<_> = some.iter().zip(documents).map(check).collect();
    let mut messages = canonical::messages(signed.into_iter()).into_iter();
    for parsed in parsed.iter_mut().flatten() {
        parsed.messages = messages.by_ref().take(parsed.inputs.len()).collect();
        if let (Some(reserved), Operation::Create) = (&mut parsed.reserved, parsed.operation) {
            reserved.add_created_body(parsed.id, parsed.messages[0]);
        }
    }
    parsed
}

/// Reads any JSON into a whole tree.
fn read(bytes: &[u8], strictness: Strictness) -> Result<Document<'_>, Refusal> {
    // The size is checked first, so that nobody can make a validator parse and hash large input.
    if bytes.len() > TRANSACTION_BYTES_MAX {
        return Err(Refusal::TooLarge { size: bytes.len() });
    }
    let value = json::parse(bytes, strictness).map_err(Refusal::Json)?;
    let canonical = Canonical::of(&value);
    Ok(Document { value, canonical, scanned: None })
}

fn check(
    bytes: &Arc<[u8]>,
    document: Document<'_>,
    (id, signing): (TransactionId, &SigningHash),
    strictness: Strictness,
    rules: Protocol,
) -> Result<Parsed, Refusal> {
    let value = &document.value;
    let scanned = document.scanned;
    let operation = scanned.as_ref().map_or_else(|| schema::check(value), |it| Ok(it.operation))?;
    let reserved = reserved::member(value);
    match reserved {
        Some(terms) => {
            let is_class = terms.get("declares").and_then(Value::as_str) == Some("class");
            free_form::check_other_names(value, is_class && rules.has_full_schemas())?;
        }
        None => free_form::check_names(value)?,
    }
    let (body, data_spans) = match scanned {
        Some(scanned) => (scanned.body, Some(scanned.data_spans)),
        None => (body::read(value, operation, strictness)?, None),
    };
    let proposed_power = match operation {
        Operation::ValidatorElection => operation::proposed_power(value),
        Operation::Create
        | Operation::Transfer
        | Operation::ChainMigrationElection
        | Operation::Vote => None,
    };
    let mut parsed = Parsed::of(bytes, (id, operation), body, strictness);
    parsed.data_spans = data_spans;
    parsed.proposed_power = proposed_power;
    let data = value.get("asset").and_then(|asset| asset.get("data"));
    parsed.may_govern =
        data.is_some_and(|it| it.get("consensus_key").or(it.get("consents")).is_some());
    parsed.needs_protocol_2 = free_form::check_languages(value).is_err();
    if let Some(reserved) = reserved {
        parsed.is_salted = reserved::has_salt(reserved)?;
        if !(is_only_salt(reserved) && matches!(operation, Operation::Create | Operation::Transfer))
        {
            parsed.set_reserved(Reserved::read(reserved, value, &parsed, signing, rules)?);
        }
    }
    Ok(parsed)
}

/// The hashes with all numbers spelled as they were sent, if the transaction has that id.
///
/// The signatures cover this spelling, so a third party cannot give the transaction a second id.
/// JavaScript's spelling rounds large integers, so their last digits would not be signed.
fn hash_as_written(value: &Value<'_>) -> Option<(TransactionId, SigningHash)> {
    value.get("id")?.as_str()?;
    let (id, signing) = Canonical::spelled(value, Spelling::Written).hash();
    check_id(value, id).is_ok().then_some((id, signing))
}

fn check_id(value: &Value<'_>, computed: TransactionId) -> Result<(), Refusal> {
    if value.as_object().is_none() {
        return Err(schema::not_an_object(value));
    }
    let claimed = value.get("id").ok_or(Refusal::IdMissing)?;
    let mut digits = [0; 64];
    hex::encode_to_slice(computed.0, &mut digits).expect("32 bytes are 64 digits");
    if claimed.as_str().map(str::as_bytes) == Some(digits.as_slice()) {
        return Ok(());
    }
    Err(Refusal::IdMismatch { claimed: schema::python_str(claimed), computed })
}

/// Verifies the signatures of many transactions in one batch. The results are in the order of
/// `parsed`. The certificates of other ledgers in a declaration count as signatures of its input.
///
/// A transaction with an invalid signature is returned as `Err`, so that the caller can still check
/// it against the state: BigchainDB reports some of those refusals first.
#[expect(
    clippy::result_large_err,
    reason = "both sides are the same transaction, moved and not copied"
)]
#[doc(hidden)]
pub fn admit(parsed: Vec<Parsed>) -> Vec<Result<Admitted, Parsed>> {
    let claims: Vec<Claim<'_>> = parsed
        .iter()
        .flat_map(|Parsed { claims, messages, .. }| {
            claims.iter().map(|OwnedClaim { input, key, signature }| Claim {
                key: *key,
                message: &messages[*input],
                signature: *signature,
            })
        })
        .collect();
    let mut answers = signature::all_hold(&claims).into_iter();
    drop(claims);
    let hash = |some: &[Parsed]| {
        PartHashes::of_all_committed(&Vec::from_iter(some.iter().map(Parsed::leaf_input)))
    };
    let hashes: Vec<_> = parsed.chunks(HASHED_TOGETHER).flat_map(hash).collect();
    parsed
        .into_iter()
        .zip(hashes)
        .map(|(mut transaction, parts)| {
            let own = answers.by_ref().take(transaction.claims.len());
            // The fold must consume all results of this transaction, even after an invalid
            // signature.
            let bad = own.zip(&transaction.claims).fold(None, |first, (holds, claim)| {
                if holds { first } else { first.or(Some(claim.input)) }
            });
            let is_forged = || transaction.declaration().is_some_and(Declaration::is_forged);
            let bad = bad.or_else(|| (transaction.is_erased || is_forged()).then_some(0));
            if bad.is_none() {
                Ok(Admitted(transaction, parts, OnceLock::new()))
            } else {
                transaction.unsigned_input = bad;
                Err(transaction)
            }
        })
        .collect()
}

/// The operation of a stored transaction. Nothing else of it is checked.
#[doc(hidden)]
pub fn operation_of(bytes: &[u8]) -> Option<Operation> {
    let value = json::parse(bytes, Strictness::Lenient).ok()?;
    let name = value.get("operation")?.as_str()?;
    Operation::ALL.into_iter().find(|known| known.name() == name)
}

/// The `id` that bytes claim to have, if it can be read. The bytes need not be a valid transaction;
/// the id identifies them to their submitter.
#[doc(hidden)]
pub fn claimed_id(bytes: &[u8]) -> Option<TransactionId> {
    if bytes.len() > STORED_TRANSACTION_BYTES_MAX {
        return None;
    }
    json::parse(bytes, Strictness::Lenient).ok()?.get("id")?.as_str()?.parse().ok()
}
