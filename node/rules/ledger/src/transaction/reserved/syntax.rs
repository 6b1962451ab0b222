//! Reads each member of `metadata.$cairn`, without regard to the others.

use crate::{
    condition::Condition,
    field::{Field, INTEGER_MAX},
    idempotency::IdempotencyKey,
    ids::Hash,
    limits::{FILE_NAME_BYTES_MAX, FILES_MAX, GROUP_MEMBERS_MAX, OUTPUTS_MAX},
    link::{MoveTerm, Payout},
    protocol::Protocol,
    refusal::{Refusal, SchemaFault},
    register::{
        LATER_TERMS_OF_CREATE, LATER_TERMS_OF_TRANSFER, RegisterTerms, TERMS_OF_CREATE,
        TERMS_OF_TRANSFER,
    },
    terms::{ClassReference, Declares, Escrow, File, GroupMember, Subject, Terms},
    transaction::{Operation, Output, Parsed},
};

pub(super) fn terms(
    reserved: Field<'_>,
    transaction: &Parsed,
    rules: Protocol,
) -> Result<(Terms, Option<Box<RegisterTerms>>), Refusal> {
    #[rustfmt::skip]
    let names: &[&str] = match transaction.operation {
        Operation::Create => &[
            "chain", "until", "idempotency", "group", "escrow", "files", "class", "issue", "parents",
            "about", "declares", "salt", "arrival", "refund",
        ],
        Operation::Transfer => &["chain", "until", "idempotency", "group", "escrow", "files", "retire", "salt", "move"],
        Operation::ValidatorElection | Operation::ChainMigrationElection | Operation::Vote => {
            &["chain", "until", "idempotency"]
        }
    };
    // Blocks of an earlier protocol record a later term as unknown.
    let is_create = transaction.operation == Operation::Create;
    let motion: &[&str] = if is_create && rules.has_motions() { &["motion"] } else { &[] };
    let of_registers: &[&str] = match rules.has_registers() {
        true if is_create => &TERMS_OF_CREATE,
        true if transaction.operation == Operation::Transfer => &TERMS_OF_TRANSFER,
        true | false => &[],
    };
    let later: &[&str] = match rules.has_living_registers() {
        true if is_create => &LATER_TERMS_OF_CREATE,
        true if transaction.operation == Operation::Transfer => &LATER_TERMS_OF_TRANSFER,
        true | false => &[],
    };
    reserved.only_of(&[names, motion, of_registers, later])?;
    if reserved.members()?.next().is_none() {
        return Err(reserved.fault(SchemaFault::Missing, "is empty: leave it out"));
    }
    let register = RegisterTerms::read(reserved, rules)?;
    let compare = register.as_ref().and_then(|it| it.register.as_ref()?.compare);
    let outputs = transaction.outputs();
    let parents =
        reserved.optional("parents", |it| it.list(GROUP_MEMBERS_MAX - 1, |it| it.hash()))?;
    let escrow =
        reserved.optional("escrow", |it| it.list(OUTPUTS_MAX, |it| escrow(it, transaction)))?;
    let terms = Terms {
        chain: reserved.optional("chain", |it| it.hash())?,
        until: reserved.optional("until", |it| it.time())?,
        group: reserved.optional("group", group)?,
        class: reserved.optional("class", |it| ClassReference::read(it, compare))?,
        issue: reserved.optional("issue", |it| it.hash())?,
        retire: reserved.optional("retire", |it| it.output_index(outputs.len()))?,
        parents: parents.unwrap_or_default(),
        escrow: escrow.unwrap_or_default(),
        about: reserved.optional("about", subject)?,
        declares: reserved.optional("declares", declares)?,
        lock: reserved.optional("move", |it| MoveTerm::read(it, transaction).map(Box::new))?,
        arrival: reserved.optional("arrival", |it| {
            Payout::read(it, &["move", "delivery", "tally", "first", "keeps_class"])
        })?,
        refund: reserved
            .optional("refund", |it| Payout::read(it, &["move", "delivery", "tally"]))?,
        files: reserved.optional("files", |it| it.list(FILES_MAX, file))?.unwrap_or_default(),
    };
    Ok((terms, register))
}

pub(super) fn idempotency_key(
    field: Field<'_>,
    transaction: &Parsed,
) -> Result<IdempotencyKey, Refusal> {
    field.only(&["key", "payer", "request"])?;
    let hash = field.required("key")?;
    let named = field.required("payer")?;
    field.optional("request", |it| it.hash::<Hash>())?;
    let hash = hash.hash()?;
    let signs = |payer: &_| transaction.claims.iter().any(|claim| claim.key == *payer);
    let payer = named.key().ok().filter(signs);
    let payer = payer.ok_or_else(|| named.must_be("a public key that signs an input"))?;
    Ok(IdempotencyKey { payer, hash })
}

fn group(field: Field<'_>) -> Result<GroupMember, Refusal> {
    field.only(&["hash", "index", "size"])?;
    let size = field.required("size")?.integer(2..=GROUP_MEMBERS_MAX)?;
    let index = field.required("index")?.integer(0..=size - 1)?;
    Ok(GroupMember { hash: field.required("hash")?.hash()?, index, size })
}

fn escrow(field: Field<'_>, transaction: &Parsed) -> Result<Escrow, Refusal> {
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
    // Otherwise anybody could make a payment look as if it came from another key.
    if !transaction.claims.iter().any(|it| it.key != receiver && public_keys.contains(&it.key)) {
        return Err(field.fault(SchemaFault::Value, "needs a signature by the sender's key"));
    }
    Ok(Escrow { output, receiver, until: field.required("until")?.time()? })
}

fn subject(field: Field<'_>) -> Result<Subject, Refusal> {
    field.only(&["asset", "key"])?;
    match (field.get("asset"), field.get("key")) {
        (Some(asset), None) => asset.hash().map(Subject::Asset),
        (None, Some(key)) => key.key().map(Subject::Key),
        _ => Err(field.must_be("an object with either `asset` or `key`")),
    }
}

fn declares(field: Field<'_>) -> Result<Declares, Refusal> {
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

fn file(field: Field<'_>) -> Result<File, Refusal> {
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
