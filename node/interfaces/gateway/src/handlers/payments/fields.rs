//! Reads the fields that payments and creations share: owners, cosigners, deposits, files and the metadata of merges.

use std::sync::Arc;

use cairn_client::{
    Condition, ErrorCode, OutputReference, PublicKey, SigningKey,
    ledger::{
        ids::Hash,
        json::Value,
        limits::{CONDITION_KEYS_MAX, FILE_NAME_BYTES_MAX, FILES_MAX},
        terms::File,
    },
};
use tokio::task::block_in_place;

use crate::{call::Call, handlers::TO, rejection::Rejection, schema::Fields};

/// The owners in `to`, `to_address` or `to_joint`.
pub(crate) fn optional_owners(
    call: &Call<'_>,
    fields: &Fields<'_>,
) -> Result<Option<Condition>, Rejection> {
    let single = call.optional_party(fields, TO)?;
    let Some(joint) = fields.object("to_joint") else {
        call.check_payable(fields, TO[1])?;
        return Ok(single.map(Condition::Ed25519));
    };
    let refused = |why: &str| Err(fields.rejection("to_joint", ErrorCode::FieldValue, why));
    if single.is_some() {
        return refused("cannot be given with `to` or `to_address`");
    }
    // Outputs are merged only if their conditions are equal, so the order of the owners must not count.
    let mut keys = call.parties(&joint, ["accounts", "addresses"]);
    keys.sort_unstable();
    if !(2..=CONDITION_KEYS_MAX).contains(&keys.len()) {
        return refused(&format!("needs 2 to {CONDITION_KEYS_MAX} `accounts` and `addresses`"));
    }
    if keys.windows(2).any(|pair| pair[0] == pair[1]) {
        return refused("names an owner twice");
    }
    let threshold = joint.parsed("threshold").unwrap_or(keys.len() as u32);
    if !(1..=keys.len()).contains(&(threshold as usize)) {
        let why = format!("must be from 1 to {}, the number of owners", keys.len());
        return Err(joint.rejection("threshold", ErrorCode::FieldValue, &why));
    }
    call.check_payable(&joint, "addresses")?;
    let subconditions = keys.into_iter().map(Condition::Ed25519).collect();
    Ok(Some(Condition::Threshold { threshold, subconditions }))
}

pub(super) fn owners(call: &Call<'_>, fields: &Fields<'_>) -> Result<Condition, Rejection> {
    let why = "is missing, and so are `to_address` and `to_joint`";
    optional_owners(call, fields)?
        .ok_or_else(|| fields.rejection("to", ErrorCode::FieldMissing, why))
}

/// The joint outputs of the payer in the transaction that the field `deposit` names. There are none without that field.
pub(super) fn deposit(
    call: &Call<'_>,
    fields: &Fields<'_>,
    payer: PublicKey,
) -> Result<Vec<OutputReference>, Rejection> {
    if !fields.has("deposit") {
        return Ok(Vec::new());
    }
    let transaction = fields.id("deposit")?;
    let mut joint =
        block_in_place(|| call.ledger.having(&transaction)?.free_outputs(&transaction, payer))
            .map_err(|error| Rejection::from(error).in_field(&fields.path("deposit")))?;
    joint.retain(|spend| spend.owners.len() > 1);
    let why = if joint.is_empty() {
        "has paid nothing that `from` owns jointly"
    } else if joint.iter().any(|spend| spend.condition != joint[0].condition) {
        "has paid several sets of joint owners, so it does not say whose amount pays"
    } else {
        return Ok(joint.iter().map(|spend| spend.output).collect());
    };
    Err(fields.rejection("deposit", ErrorCode::FieldValue, why))
}

/// The keys of the field `cosigners`.
pub(crate) fn cosigners(
    call: &Call<'_>,
    fields: &Fields<'_>,
    payer: PublicKey,
) -> Result<Vec<Arc<SigningKey>>, Rejection> {
    let names = fields.texts("cosigners");
    let refused = |why: &str| Err(fields.rejection("cosigners", ErrorCode::FieldValue, why));
    if names.len() >= CONDITION_KEYS_MAX {
        return refused(&format!("has more than {} accounts", CONDITION_KEYS_MAX - 1));
    }
    let mut keys: Vec<Arc<SigningKey>> = Vec::new();
    for name in names {
        let named = Value::Object(vec![("cosigners".into(), Value::String(name.into()))]);
        let key = call.signer(&Fields::of(&named), "cosigners");
        let key = key.map_err(|rejection| rejection.in_field(&fields.path("cosigners")))?;
        if key.public() == payer || keys.iter().any(|known| known.public() == key.public()) {
            return refused(&format!("names `{name}`, which signs already"));
        }
        keys.push(key);
    }
    Ok(keys)
}

/// The field `files`.
pub(crate) fn files(fields: &Fields<'_>) -> Result<Vec<File>, Rejection> {
    let files = fields.objects("files");
    if files.len() > FILES_MAX {
        let why = format!("has more than {FILES_MAX} files: attach a list of their hashes");
        return Err(fields.rejection("files", ErrorCode::FieldValue, &why));
    }
    files.iter().map(file).collect()
}

/// The field `merge_metadata`. Terms in it could retire the merged shares.
pub(super) fn merge_metadata(fields: &Fields<'_>) -> Result<String, Rejection> {
    if fields.object("merge_metadata").is_some_and(|metadata| metadata.mentions("$cairn")) {
        let why = "is reserved for the terms";
        return Err(fields.rejection("merge_metadata.$cairn", ErrorCode::FieldValue, why));
    }
    Ok(fields.json("merge_metadata").unwrap_or_else(|| "null".to_owned()))
}

fn file(fields: &Fields<'_>) -> Result<File, Rejection> {
    let name = fields.required("name")?;
    let is_special = |byte: u8| byte.is_ascii_control() || matches!(byte, b'/' | b'\\');
    if !(1..=FILE_NAME_BYTES_MAX).contains(&name.len()) || name.bytes().any(is_special) {
        let why = format!(
            "must be 1 to {FILE_NAME_BYTES_MAX} bytes, without slashes and control characters"
        );
        return Err(fields.rejection("name", ErrorCode::FieldValue, &why));
    }
    let size = fields.parsed("size").ok_or_else(|| fields.missing("size"))?;
    Ok(File { name: name.to_owned(), size, sha256: Hash(fields.id("sha256")?.0) })
}
