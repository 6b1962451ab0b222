//! The acts of a class's authority.

use cairn_client::{
    AuthorityAct, Client, Condition, Create, ErrorCode, FreezeTarget, PublicKey, Sent, SigningKey,
    Subject, Write,
};

use super::{Answer, TO, only};
use crate::{
    call::{Call, amount},
    rejection::Rejection,
    reply::{Object, Reply},
};

const FROM: [&str; 2] = ["from", "from_address"];

/// The data of the attestation that stands for a freeze without effect.
const NO_CHANGE: &str = r#"{"note":"a request to freeze or unfreeze has changed nothing"}"#;

pub(crate) fn freeze(call: &Call<'_>) -> Answer {
    set_frozen(call, true)
}

pub(crate) fn unfreeze(call: &Call<'_>) -> Answer {
    set_frozen(call, false)
}

pub(crate) fn reassign(call: &Call<'_>) -> Answer {
    let body = &call.body;
    let from = call.party(body, FROM)?;
    let to = Condition::Ed25519(call.party(body, TO)?);
    take(call, AuthorityAct::reassign(body.id("asset")?, from, to, body.required("reason")?))
}

pub(crate) fn withdraw(call: &Call<'_>) -> Answer {
    let body = &call.body;
    take(
        call,
        AuthorityAct::withdraw(
            body.id("asset")?,
            call.party(body, FROM)?,
            body.required("reason")?,
        ),
    )
}

fn take(call: &Call<'_>, act: AuthorityAct) -> Answer {
    let (_, scale) = call.asset(&call.body)?;
    let act = act.amount(amount(&call.body, scale)?);
    let authority = call.signer(&call.body, "authority")?;
    Ok(Reply::written(only(call.write_once(&[(Write::Act(&act), &*authority)], "")?)))
}

fn set_frozen(call: &Call<'_>, frozen: bool) -> Answer {
    let body = &call.body;
    let owner = call.optional_party(body, ["account", "account_address"])?;
    let target = match (body.parsed("asset"), body.text("class"), owner) {
        (Some(asset), None, None) => FreezeTarget::Asset(asset),
        (None, Some(class), Some(owner)) => FreezeTarget::Key(class.to_owned(), owner),
        _ => {
            let why = "must be given alone, or else `class` with `account` or `account_address`";
            return Err(body.rejection("asset", ErrorCode::FieldValue, why));
        }
    };
    let write = Write::Freeze { target: &target, frozen, reason: body.required("reason")? };
    let authority = call.signer(body, "authority")?;
    let writes = [(write, &*authority)];
    let mut state = Object::default().json("frozen", &frozen);
    let mut sent = call.write_once(&writes, "")?;
    if sent.is_empty() {
        if !is_authority(call.client, &target, &authority.public())? {
            let why = "is not the authority of the class";
            return Err(body.rejection("authority", ErrorCode::AuthoritySigner, why));
        }
        match use_idempotency_key(call, &authority) {
            // Another request with this key was faster, and may be a repetition that has met another state.
            Err(used) if used.0.code == ErrorCode::IdempotencyKeyUsed => {
                sent = call.write_once(&writes, "")?;
            }
            note => return Ok(Reply { sent: Vec::from_iter(note?), ..Reply::of(state) }),
        }
    }
    if let Some(written) = sent.first()
        && (!written.resubmitted || is_freeze(call.client, written)?)
    {
        state = state.committed(written);
    }
    Ok(Reply { sent, ..Reply::of(state) })
}

/// The ledger takes no freeze without effect, so an attestation gets the key. Otherwise a late repetition would undo
/// what the authority has done since.
fn use_idempotency_key(call: &Call<'_>, authority: &SigningKey) -> Result<Option<Sent>, Rejection> {
    let Some(name) = call.named_request("") else { return Ok(None) };
    let note = Create::new(NO_CHANGE).about(Subject::Key(authority.public()));
    Ok(Some(call.client.create(&note.named_request(&name, authority), authority)?))
}

/// Whether the transaction of an earlier request has changed the state.
fn is_freeze(client: &Client, sent: &Sent) -> Result<bool, Rejection> {
    let transaction = client.transaction(&sent.id)?;
    Ok(transaction.register_terms().is_some_and(|it| it.freeze.is_some()))
}

/// The ledger checks that only where a freeze changes something.
fn is_authority(
    client: &Client,
    target: &FreezeTarget,
    key: &PublicKey,
) -> cairn_client::Result<bool> {
    let authority = match target {
        FreezeTarget::Asset(asset) => client.standing(asset)?.authority,
        FreezeTarget::Key(class, _) => {
            client.class(class)?.and_then(|it| it.register_rules().ok()?.authority)
        }
        _ => None,
    };
    Ok(authority.is_some_and(|it| it.keys.contains(key)))
}
