//! Changes the secret, and moves an account to a signer.

use cairn_client::{ErrorCode, keys::parse_key, ledger::protocol::Protocol};

use super::{Answer, accounts::limit};
use crate::{
    LOG_TARGET,
    accounts::later::Source,
    call::Call,
    grants::{Mention, Role},
    rejection::Rejection,
    reply::{Object, Reply},
};

const PAGE_SIZE: usize = 1000;

const WARNING: &str = "earlier secrets still control each account whose name is not kept, until its first use: give the \
                       names that you know to POST /v1/accounts. The move of an account ends its allowances, its open \
                       offers and the use of its exported key";

/// Each page can be repeated, at any replica.
pub(crate) fn change(call: &Call<'_>) -> Answer {
    const FIELD: &str = "fingerprint";
    call.authorize_also(&[Mention {
        field: FIELD.to_owned(),
        role: Role::AllHolders,
        name: None,
    }])?;
    let (directory, fingerprint) = (&call.service.directory, call.body.required(FIELD)?);
    call.client.require(Protocol::V7)?;
    let limit = limit(call)?.unwrap_or(PAGE_SIZE);
    let refused = |why: &str| Err(call.body.rejection(FIELD, ErrorCode::FieldValue, why));
    let known = call.service.accounts.fingerprints();
    let Some(secret @ 1..) = known.iter().position(|it| it.eq_ignore_ascii_case(fingerprint))
    else {
        return refused("is that of no secret in this replica's `later_secret_files`");
    };
    if directory.secret_in_force(call.client)?.number > secret {
        return refused("is that of a secret before the one in force");
    }
    directory.change_secret(call, secret)?;
    let list = directory.list(call, limit, |_| true)?;
    let names = Vec::from_iter(list.names.iter().map(|listed| listed.name.as_str()));
    let lost = Vec::from_iter(call.move_accounts(&names, secret)?.into_iter().map(str::to_owned));
    let is_complete = list.next.is_none();
    tracing::warn!(target: LOG_TARGET, fingerprint, is_complete, lost = lost.len(), "accounts were moved; earlier secrets still control those whose names are not kept");
    let answer = Object::default()
        .json("complete", &is_complete)
        .json("accounts", &(names.len() - lost.len()))
        .texts("lost", &lost)
        .text("warning", &WARNING);
    Ok(Reply::of(answer.optional_text("next", list.next.map(|next| next.to_string()))))
}

pub(crate) fn move_to_signer(call: &Call<'_>) -> Answer {
    const FIELD: &str = "public_key";
    let (accounts, name) = (&call.service.accounts, call.parameters.required("name")?);
    let refused =
        |why: &str| -> Rejection { call.body.rejection(FIELD, ErrorCode::FieldValue, why) };
    let key = parse_key(call.body.required(FIELD)?).map_err(|_| refused("is no public key"))?;
    let Some(wanted @ Source::Successor(_)) = accounts.source_with(&accounts.later(), name, key)
    else {
        return Err(refused("is that of no file in this replica's `successors` of the account"));
    };
    call.client.require(Protocol::V7)?;
    call.keep_names(&[name])?;
    if call.client.present_signer(&key)? != key || call.move_to(name, wanted)? != wanted {
        return Err(refused("is that of a key before the account's present one"));
    }
    Ok(Reply::of(Object::default().text("signer", &key)))
}
