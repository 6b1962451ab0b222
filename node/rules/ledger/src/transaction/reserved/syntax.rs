//! Checks the names of all members of `metadata.$cairn`, and reads `idempotency` and the members that [`Terms`] has.
//!
//! [`Terms`] explains its members, and `combination` checks that they fit each other. The others are read elsewhere:
//! `salt` by [`super::has_salt`], `motion` by [`crate::motion::Motion`], and those of registers by [`RegisterTerms`].
//!
//! A [`Field`] is a JSON value with its path, which a refusal names.

use super::signers;
use crate::{
    condition::Condition,
    field::{Field, INTEGER_MAX, names_if},
    idempotency::IdempotencyKey,
    ids::Hash,
    limits::{FILE_NAME_BYTES_MAX, FILES_MAX, GROUP_MEMBERS_MAX, OUTPUTS_MAX},
    link::{MoveTerm, Payout},
    protocol::Protocol,
    refusal::{Refusal, SchemaFault},
    register::{
        ADMISSION, LATER_TERMS_OF_CREATE, LATER_TERMS_OF_TRANSFER, RECALL, REPAYS, RegisterTerms,
        TERMS_OF_CREATE, TERMS_OF_TRANSFER,
    },
    terms::{ClassReference, Declares, Escrow, File, GroupMember, Subject, Terms},
    transaction::{Operation, Output, Parsed},
};

#[rustfmt::skip]
const NAMES_IN_CREATE: &[&str] = &[
    "chain", "until", "idempotency", "group", "escrow", "files", "class", "issue", "parents",
    "about", "declares", "salt", "arrival", "refund",
];
const NAMES_IN_TRANSFER: &[&str] =
    &["chain", "until", "idempotency", "group", "escrow", "files", "retire", "salt", "move"];
const NAMES_IN_GOVERNANCE: &[&str] = &["chain", "until", "idempotency"];

/// Checks that the reserved member has terms, and only those that the operation can have in `protocol`.
/// Blocks of an earlier protocol record a later term as unknown.
pub(super) fn check_names(
    reserved: Field<'_>,
    operation: Operation,
    protocol: Protocol,
) -> Result<(), Refusal> {
    match operation {
        Operation::Create => reserved.only_of(&[
            NAMES_IN_CREATE,
            names_if(protocol.has_motions(), &["motion"]),
            names_if(protocol.has_registers(), &TERMS_OF_CREATE),
            names_if(protocol.has_living_registers(), &LATER_TERMS_OF_CREATE),
            names_if(protocol.limits_receivers(), &ADMISSION),
            names_if(protocol.delegates_signing(), &["successor", "allow"]),
            names_if(protocol.has_recalls(), &RECALL),
        ])?,
        Operation::Transfer => reserved.only_of(&[
            NAMES_IN_TRANSFER,
            names_if(protocol.has_registers(), &TERMS_OF_TRANSFER),
            names_if(protocol.has_living_registers(), &LATER_TERMS_OF_TRANSFER),
            names_if(protocol.delegates_signing(), &["allowance"]),
            names_if(protocol.bounds_refunds(), &REPAYS),
        ])?,
        Operation::ValidatorElection | Operation::ChainMigrationElection | Operation::Vote => {
            reserved.only(NAMES_IN_GOVERNANCE)?;
        }
    }
    if reserved.members()?.next().is_none() {
        return Err(reserved.fault(SchemaFault::Missing, "is empty: leave it out"));
    }
    Ok(())
}

/// Reads the members that [`Terms`] has. The first fault is the refusal, so their order is part of the protocol.
pub(super) fn read_terms(
    reserved: Field<'_>,
    transaction: &Parsed,
    register_terms: Option<&RegisterTerms>,
) -> Result<Terms, Refusal> {
    // The members that the terms `arrival` and `refund` may have.
    const ARRIVAL: &[&str] = &["move", "delivery", "tally", "first", "keeps_class"];
    const REFUND: &[&str] = &["move", "delivery", "tally"];
    // A register that says how it compares unique values has a wider syntax for the names in `class.unique`.
    let compare = register_terms.and_then(|terms| terms.register.as_ref()?.compare);
    let output_count = transaction.outputs().len();
    Ok(Terms {
        // Another member of the transaction's group retires shares of each parent, which limits their number.
        parents: reserved.optional_list("parents", GROUP_MEMBERS_MAX - 1, |id| id.hash())?,
        escrow: reserved
            .optional_list("escrow", OUTPUTS_MAX, |escrow| read_escrow(escrow, transaction))?,
        chain: reserved.optional("chain", |chain| chain.hash())?,
        until: reserved.optional("until", |until| until.time())?,
        group: reserved.optional("group", read_group)?,
        class: reserved.optional("class", |class| ClassReference::read(class, compare))?,
        issue: reserved.optional("issue", |asset| asset.hash())?,
        retire: reserved.optional("retire", |output| output.output_index(output_count))?,
        about: reserved.optional("about", read_subject)?,
        declares: reserved.optional("declares", read_declares)?,
        lock: reserved.optional("move", |term| MoveTerm::read(term, transaction).map(Box::new))?,
        arrival: reserved.optional("arrival", |term| Payout::read(term, ARRIVAL))?,
        refund: reserved.optional("refund", |term| Payout::read(term, REFUND))?,
        files: reserved.optional_list("files", FILES_MAX, read_file)?,
        successor: reserved.optional("successor", |key| key.key())?,
        allow: reserved.optional("allow", signers::read_allowance)?,
        allowance: reserved.optional("allowance", signers::read_use)?,
    })
}

pub(super) fn read_idempotency_key(
    field: Field<'_>,
    terms: &Terms,
    transaction: &Parsed,
) -> Result<IdempotencyKey, Refusal> {
    field.only(&["key", "payer", "request"])?;
    let key_field = field.required("key")?;
    let payer_field = field.required("payer")?;
    // The rules do not read `request`, so only its form is checked.
    field.optional("request", |request| request.hash::<Hash>())?;
    let hash = key_field.hash()?;
    // The signatures of a spender stand in the owner's place, but the owner's keys are not the spender's to use up.
    if let Some(used) = &terms.allowance {
        let is_spender = payer_field.key().is_ok_and(|payer| payer == used.spender);
        let key = is_spender.then_some(IdempotencyKey { payer: used.spender, hash });
        return key.ok_or_else(|| payer_field.must_be("the spender of the allowance"));
    }
    if let Ok(payer) = payer_field.key()
        && transaction.signatures.iter().any(|signature| signature.key == payer)
    {
        return Ok(IdempotencyKey { payer, hash });
    }
    Err(payer_field.must_be("a public key that signs an input"))
}

fn read_group(field: Field<'_>) -> Result<GroupMember, Refusal> {
    field.only(&["hash", "index", "size"])?;
    let size = field.required("size")?.integer(2..=GROUP_MEMBERS_MAX)?;
    let index = field.required("index")?.integer(0..=size - 1)?;
    Ok(GroupMember { hash: field.required("hash")?.hash()?, index, size })
}

fn read_escrow(field: Field<'_>, transaction: &Parsed) -> Result<Escrow, Refusal> {
    let outputs = transaction.outputs();
    field.only(&["output", "receiver", "until"])?;
    let output = field.required("output")?.output_index(outputs.len())?;
    let Output { condition, public_keys, .. } = &outputs[output as usize];
    if public_keys.len() != 2
        || condition.fingerprint() != Condition::all_of(public_keys).fingerprint()
    {
        let expected = "an output that needs both of two keys: the receiver's and the sender's";
        return Err(field.required("output")?.must_be(expected));
    }
    let receiver = field.required("receiver")?.key()?;
    if !public_keys.contains(&receiver) {
        return Err(field.required("receiver")?.must_be("one of the two keys of the output"));
    }
    // The sender, who is the other of the two keys, must sign. Otherwise anybody could make a payment look as if it
    // came from another key.
    let mut signers = transaction.signatures.iter().map(|signature| signature.key);
    if !signers.any(|signer| signer != receiver && public_keys.contains(&signer)) {
        return Err(field.fault(SchemaFault::Value, "needs a signature by the sender's key"));
    }
    Ok(Escrow { output, receiver, until: field.required("until")?.time()? })
}

fn read_subject(field: Field<'_>) -> Result<Subject, Refusal> {
    field.only(&["asset", "key"])?;
    match (field.get("asset"), field.get("key")) {
        (Some(asset), None) => asset.hash().map(Subject::Asset),
        (None, Some(key)) => key.key().map(Subject::Key),
        _ => Err(field.must_be("an object with either `asset` or `key`")),
    }
}

fn read_declares(field: Field<'_>) -> Result<Declares, Refusal> {
    match field.value.as_str() {
        Some("class") => Ok(Declares::Class),
        Some("policy_vote") => Ok(Declares::PolicyVote),
        Some("policy") => Ok(Declares::Policy),
        Some("observer") => Ok(Declares::Observer),
        Some("erasure") => Ok(Declares::Erasure),
        Some("erasure_vote") => Ok(Declares::ErasureVote),
        Some("link_vote") => Ok(Declares::LinkVote),
        Some("link") => Ok(Declares::Link),
        Some("link_proof") => Ok(Declares::LinkProof),
        Some("notices") => Ok(Declares::Notices),
        Some("delivery") => Ok(Declares::Delivery),
        _ => {
            Err(field.must_be("one of class, policy_vote, policy, observer, erasure, erasure_vote, link_vote, link, link_proof, notices, delivery"))
        }
    }
}

fn read_file(field: Field<'_>) -> Result<File, Refusal> {
    field.only(&["name", "size", "sha256"])?;
    let name = field.required("name")?.text()?;
    let is_special = |byte: u8| byte.is_ascii_control() || matches!(byte, b'/' | b'\\');
    if !(1..=FILE_NAME_BYTES_MAX).contains(&name.len()) || name.bytes().any(is_special) {
        return Err(field.required("name")?.must_be(format_args!(
            "1 to {FILE_NAME_BYTES_MAX} bytes, without slashes and control characters"
        )));
    }
    let size = field.required("size")?.integer(0..=INTEGER_MAX)?;
    Ok(File { name, size, sha256: field.required("sha256")?.hash()? })
}
