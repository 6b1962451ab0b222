//! Turns bytes into a [`Parsed`] transaction, and makes all checks that need neither signatures nor the state.
//!
//! [`scan`] reads the usual transaction in one pass. Any other text is parsed into a whole tree, which [`schema`]
//! checks and [`body`] reads. Both ways give a [`Document`], and share the checks that follow.
//!
//! A transaction is *respelled* if its id is the hash of its numbers as they were sent, such as `0.00005`, and not of
//! their canonical spelling, `5e-05`. Protocol 2 and later accept that, except in a group: see
//! [`group::respelled_member_refusal`].
//!
//! The *strict* rules are Cairn's own. The *lenient* ones are BigchainDB's, for the import of its ledgers.

use std::sync::Arc;

use super::{
    Operation, Parsed, Reserved, body,
    canonical::{self, Canonical, Hashes, SignedInput},
    free_form, group, operation,
    python::python_str,
    reserved, scan, schema,
};
use crate::{
    ids::TransactionId,
    json::{self, Spelling, Strictness, Value},
    limits::{STORED_TRANSACTION_BYTES_MAX, TRANSACTION_BYTES_MAX},
    protocol::Protocol,
    refusal::Refusal,
};

/// Number of transactions that are parsed together. Their hashes are computed in parallel in the
/// lanes of SIMD registers, and their texts fit into the processor's cache.
const PARSED_TOGETHER: usize = 8;

/// Parses one transaction and checks all but its signatures. The order is that of BigchainDB: size,
/// JSON, id, schema, key names, fulfillments. The strict rules add their checks at the end.
///
/// These are the rules of the newest protocol: [`crate::rules`] adds those of earlier ones.
#[doc(hidden)]
pub fn parse(bytes: Arc<[u8]>, strictness: Strictness) -> Result<Parsed, Refusal> {
    parse_all(&[bytes], strictness).pop().expect("parse_all returns one result per transaction")
}

/// Like [`parse`] for many transactions, in less time per transaction. The results are in the order of `texts`.
#[doc(hidden)]
pub fn parse_all(texts: &[Arc<[u8]>], strictness: Strictness) -> Vec<Result<Parsed, Refusal>> {
    let mut results = Vec::with_capacity(texts.len());
    let mut scratch = Vec::new();
    for chunk in texts.chunks(PARSED_TOGETHER) {
        let mut documents = Vec::with_capacity(chunk.len());
        for bytes in chunk {
            documents.push(match scan::scan(bytes, strictness, &mut scratch) {
                Some(document) => Ok(document),
                None => Document::read(bytes, strictness),
            });
        }
        results.append(&mut check_all(chunk, documents, strictness, Protocol::NEWEST));
    }
    results
}

/// The operation of a stored transaction. Nothing else of it is checked.
#[doc(hidden)]
pub fn operation_of(bytes: &[u8]) -> Option<Operation> {
    let value = json::parse(bytes, Strictness::Lenient).ok()?;
    Operation::from_name(value.get("operation")?.as_str()?)
}

/// The `id` that bytes claim to have, if it can be read. The bytes need not be a valid transaction;
/// the id identifies them to their submitter.
#[doc(hidden)]
pub fn claimed_id(bytes: &[u8]) -> Option<TransactionId> {
    // The bytes may be an erased form, which can be longer than any transaction.
    if bytes.len() > STORED_TRANSACTION_BYTES_MAX {
        return None;
    }
    json::parse(bytes, Strictness::Lenient).ok()?.get("id")?.as_str()?.parse().ok()
}

/// For tests and fuzzing: panics unless [`parse`] has the same result without its scanner.
#[doc(hidden)]
pub fn assert_scanner_agrees(bytes: &[u8]) {
    // Only the scanner sets `data_spans`, so they are compared by the hashes that follow from them.
    let comparable = |parsed: Parsed| (parsed.part_hashes(), Parsed { data_spans: None, ..parsed });
    for strictness in [Strictness::Strict, Strictness::Lenient] {
        let plain = parse_without_scanner(bytes, strictness, Protocol::NEWEST);
        assert_eq!(parse(bytes.into(), strictness).map(comparable), plain.map(comparable));
    }
}

/// Parses a transaction, and allows only the terms and the fulfillments of `protocol`.
pub(super) fn parse_without_scanner(
    bytes: &[u8],
    strictness: Strictness,
    protocol: Protocol,
) -> Result<Parsed, Refusal> {
    check_all(&[bytes.into()], vec![Document::read(bytes, strictness)], strictness, protocol)
        .remove(0)
}

/// The JSON of a transaction.
pub(super) struct Document<'t> {
    /// The tree. That of a scanned transaction has only `asset.data`, `id` and `metadata`.
    pub(super) value: Value<'t>,
    pub(super) canonical: Canonical<'t>,
    /// The other fields of a scanned transaction.
    pub(super) scanned: Option<scan::Scanned>,
}

impl<'t> Document<'t> {
    /// Reads any JSON into a whole tree.
    pub(super) fn read(bytes: &'t [u8], strictness: Strictness) -> Result<Self, Refusal> {
        // The size is checked first, so that nobody can make a validator parse and hash large input.
        if bytes.len() > TRANSACTION_BYTES_MAX {
            return Err(Refusal::TooLarge { size: bytes.len() });
        }
        let value = json::parse(bytes, strictness).map_err(Refusal::Json)?;
        let canonical = Canonical::new(&value);
        Ok(Self { value, canonical, scanned: None })
    }
}

/// Checks the document of each text. The ids of all documents are hashed together, and then all signed messages.
fn check_all(
    texts: &[Arc<[u8]>],
    documents: Vec<Result<Document<'_>, Refusal>>,
    strictness: Strictness,
    protocol: Protocol,
) -> Vec<Result<Parsed, Refusal>> {
    let readable: Vec<_> = documents.iter().flatten().map(|document| &document.canonical).collect();
    let mut all_hashes = canonical::hash_all(&readable);

    let mut results = Vec::with_capacity(texts.len());
    let mut signed_inputs = Vec::with_capacity(texts.len());
    for (bytes, document) in texts.iter().zip(documents) {
        results.push(match document {
            Ok(document) => {
                let hashes = all_hashes.next().expect("one hash per text");
                check(bytes, document, hashes, strictness, protocol, &mut signed_inputs)
            }
            Err(refusal) => Err(refusal),
        });
    }

    let mut messages = canonical::signed_messages(signed_inputs.into_iter()).into_iter();
    for parsed in results.iter_mut().flatten() {
        parsed.messages = messages.by_ref().take(parsed.inputs.len()).collect();
        if parsed.operation == Operation::Create
            && let Some(reserved) = &mut parsed.reserved
        {
            // A CREATE has one input, which spends nothing. So its only message is the hash of its body.
            reserved.add_created_body(parsed.id, parsed.messages[0]);
        }
    }
    results
}

/// Checks one document. If it is valid, its inputs are appended to `signed_inputs`, and the caller sets the `messages`
/// of the result from them.
fn check(
    bytes: &Arc<[u8]>,
    document: Document<'_>,
    mut hashes: Hashes,
    strictness: Strictness,
    protocol: Protocol,
    signed_inputs: &mut Vec<SignedInput>,
) -> Result<Parsed, Refusal> {
    let mut is_respelled = false;
    if let Err(refusal) = check_id(&document.value, hashes.id) {
        // A scanned text is canonical, so it was already hashed as it is written.
        if document.scanned.is_some() {
            return Err(refusal);
        }
        hashes = hash_as_written(&document.value).ok_or(refusal)?;
        is_respelled = true;
    }
    let mut parsed = check_content(bytes, document, &hashes, strictness, protocol)?;
    if is_respelled && parsed.group().is_some() {
        return Err(group::respelled_member_refusal());
    }
    parsed.needs_protocol_2 |= is_respelled;
    signed_inputs.extend(parsed.inputs.iter().map(|input| hashes.signing.for_input(input.spends)));
    Ok(parsed)
}

/// Makes the checks that follow that of the id: schema, key names, inputs and outputs, and terms.
fn check_content(
    bytes: &Arc<[u8]>,
    document: Document<'_>,
    hashes: &Hashes,
    strictness: Strictness,
    protocol: Protocol,
) -> Result<Parsed, Refusal> {
    let value = &document.value;
    let operation = match &document.scanned {
        Some(scanned) => scanned.operation,
        None => schema::check(value)?,
    };
    let reserved_member = reserved::member(value);
    let by_mongodb = match reserved_member {
        Some(member) => {
            let is_class = member.get("declares").and_then(Value::as_str) == Some("class");
            let has_schemas = is_class && protocol.has_full_schemas();
            free_form::check_unreserved_names(value, has_schemas)
        }
        None => free_form::check_names(value),
    };
    let needs_protocol_6 = match by_mongodb {
        Ok(()) => false,
        Err(refusal) if !protocol.allows_any_name() => return Err(refusal),
        Err(_) => {
            free_form::check_own_names(value)?;
            true
        }
    };
    let (body, data_spans) = match document.scanned {
        Some(scanned) => (scanned.body, Some(scanned.data_spans)),
        None => (body::read(value, operation, strictness, protocol)?, None),
    };

    let mut parsed = Parsed::new(bytes, hashes.id, operation, body, strictness);
    parsed.data_spans = data_spans;
    parsed.needs_protocol_6 = needs_protocol_6;
    if operation == Operation::ValidatorElection {
        parsed.proposed_power = operation::proposed_power(value);
    }
    if let Some(data) = free_form::asset_data(value) {
        parsed.may_govern = data.get("consensus_key").is_some() || data.get("consents").is_some();
    }
    // Only protocol 1 restricts `language`, so a fault is only noted here. On a chain of that protocol, the rules see
    // the flag and get the refusal from `refusal_in_protocol_1`.
    parsed.needs_protocol_2 = free_form::check_languages(value).is_err();
    if let Some(member) = reserved_member {
        parsed.is_salted = reserved::has_salt(member)?;
        // Salt alone asks nothing of the rules, so such a transaction gets no `Reserved`. Elections and votes may not
        // have salt: they go on to `Reserved::read`, which refuses it.
        let may_have_salt = matches!(operation, Operation::Create | Operation::Transfer);
        if !(may_have_salt && reserved::is_only_salt(member)) {
            parsed.set_reserved(Reserved::read(member, value, &parsed, &hashes.signing, protocol)?);
        }
    }
    Ok(parsed)
}

/// The hashes with all numbers spelled as they were sent; `None` unless the transaction has that id.
///
/// The signatures then cover this spelling, so a third party cannot give the transaction a second id. No further
/// spelling is tried: that of JavaScript rounds large integers, so their last digits would not be signed.
pub(super) fn hash_as_written(value: &Value<'_>) -> Option<Hashes> {
    // Without an id, no spelling can match, so the text is not hashed again.
    value.get("id")?.as_str()?;
    let hashes = Canonical::with_spelling(value, Spelling::Written).hash();
    check_id(value, hashes.id).ok()?;
    Some(hashes)
}

pub(super) fn check_id(value: &Value<'_>, computed: TransactionId) -> Result<(), Refusal> {
    if value.as_object().is_none() {
        return Err(schema::not_an_object(value));
    }
    let claimed = value.get("id").ok_or(Refusal::IdMissing)?;
    let mut digits = [0; 64];
    hex::encode_to_slice(computed.0, &mut digits).expect("32 bytes are 64 digits");
    if claimed.as_str().map(str::as_bytes) == Some(digits.as_slice()) {
        return Ok(());
    }
    Err(Refusal::IdMismatch { claimed: python_str(claimed), computed })
}
