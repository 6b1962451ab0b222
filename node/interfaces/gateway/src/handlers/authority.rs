//! The acts of a class's authority.

use cairn_client::{
    AuthorityAct, Client, Condition, Create, ErrorCode, FreezeTarget, PublicKey, Sent, Subject,
    writes::{Change, Step},
};

use super::{Answer, Outcome, Plan, TO, only};
use crate::{
    call::{Call, amount},
    rejection::Rejection,
    reply::{Object, Reply},
};

const FROM: [&str; 2] = ["from", "from_address"];

/// The data of the attestation that stands for a freeze without effect.
const NO_CHANGE: &str = r#"{"note":"a request to freeze or unfreeze has changed nothing"}"#;

pub(crate) fn freeze(call: &Call<'_>) -> Plan {
    set_frozen(call, true)
}

pub(crate) fn unfreeze(call: &Call<'_>) -> Plan {
    set_frozen(call, false)
}

pub(crate) fn reassignment(call: &Call<'_>) -> Plan {
    let body = &call.body;
    let from = call.party(body, FROM)?;
    let to = Condition::Ed25519(call.party(body, TO)?);
    take(
        call,
        AuthorityAct::reassign(call.asset_id(body, "asset")?, from, to, body.required("reason")?),
    )
}

pub(crate) fn withdrawal(call: &Call<'_>) -> Plan {
    let body = &call.body;
    take(
        call,
        AuthorityAct::withdraw(
            call.asset_id(body, "asset")?,
            call.party(body, FROM)?,
            body.required("reason")?,
        ),
    )
}

fn take(call: &Call<'_>, act: AuthorityAct) -> Plan {
    let (_, scale) = call.asset(&call.body)?;
    let act = act.amount(amount(&call.body, scale)?);
    let authority = call.signer(&call.body, "authority")?;
    Ok(vec![Step::new(Change::Act(act), authority)])
}

/// The answer to a reassignment or a withdrawal.
pub(crate) fn taken(_: &Call<'_>, outcome: Outcome) -> Answer {
    Ok(Reply::written(only(outcome?)))
}

fn set_frozen(call: &Call<'_>, frozen: bool) -> Plan {
    let body = &call.body;
    let owner = call.optional_party(body, ["account", "account_address"])?;
    let target = match (body.text("asset"), body.text("class"), owner) {
        (Some(_), None, None) => FreezeTarget::Asset(call.asset_id(body, "asset")?),
        (None, Some(class), Some(owner)) => FreezeTarget::Key(class.to_owned(), owner),
        _ => {
            let why = "must be given alone, or else `class` with `account` or `account_address`";
            return Err(body.rejection("asset", ErrorCode::FieldValue, why));
        }
    };
    let reason = body.required("reason")?.to_owned();
    let authority = call.signer(body, "authority")?;
    let key = authority.public();
    if call.client.prepare_freeze(&target, frozen, &reason, &[key])?.is_none()
        && !is_authority(call.client, &target, &key)?
    {
        let why = "is not the authority of the class";
        return Err(body.rejection("authority", ErrorCode::AuthoritySigner, why));
    }
    // The ledger takes no freeze without effect, so an attestation gets the key. Otherwise a late repetition would undo
    // what the authority has done since.
    let otherwise = call.idempotency_key.map(|_| Create::new(NO_CHANGE).about(Subject::Key(key)));
    Ok(vec![Step::new(Change::Freeze { target, frozen, reason, otherwise }, authority)])
}

pub(crate) fn frozen(call: &Call<'_>, outcome: Outcome) -> Answer {
    freeze_state(call, true, outcome?)
}

pub(crate) fn unfrozen(call: &Call<'_>, outcome: Outcome) -> Answer {
    freeze_state(call, false, outcome?)
}

fn freeze_state(call: &Call<'_>, frozen: bool, sent: Vec<Sent>) -> Answer {
    let mut state = Object::default().json("frozen", &frozen);
    if let Some(written) = sent.first()
        && is_freeze(call.client, written)?
    {
        state = state.committed(written);
    }
    Ok(Reply { sent, ..Reply::of(state) })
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
