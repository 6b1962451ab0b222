//! The acts of a class's authority.

use cairn_client::{AuthorityAct, Client, Condition, ErrorCode, FreezeTarget, PublicKey, Write};

use super::{Answer, TO, only};
use crate::{
    call::{Call, amount},
    reply::{Object, Reply},
};

const FROM: [&str; 2] = ["from", "from_address"];

pub(crate) fn freeze(call: &Call<'_>) -> Answer {
    set_frozen(call, true)
}

pub(crate) fn unfreeze(call: &Call<'_>) -> Answer {
    set_frozen(call, false)
}

pub(crate) fn reassign(call: &Call<'_>) -> Answer {
    let body = &call.body;
    let (from, to) = (call.party(body, FROM)?, Condition::Ed25519(call.party(body, TO)?));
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
    let sent = call.write_once(&[(write, &*authority)], "")?;
    if sent.is_empty() && !is_authority(call.client, &target, &authority.public())? {
        return Err(body.rejection(
            "authority",
            ErrorCode::AuthoritySigner,
            "is not the authority of the class",
        ));
    }
    let state = sent.iter().fold(Object::default().json("frozen", &frozen), Object::committed);
    Ok(Reply { sent, ..Reply::of(state) })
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
