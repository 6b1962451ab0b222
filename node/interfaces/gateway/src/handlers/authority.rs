//! The acts of a class's authority.

use std::sync::Arc;

use cairn_client::{
    AuthorityAct, Condition, Create, Error, ErrorCode, FreezeTarget, OutputReference, PublicKey,
    RecallRequest, Sent, SigningKey, Subject, TransactionId,
    api::TransactionStatus,
    writes::{Change, Step},
};

use super::{Answer, Outcome, Plan, only, payments::fields::cosigners};
use crate::{
    call::{Call, amount},
    rejection::{ATTESTATION_ENDED, Rejection},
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

pub(crate) fn frozen(call: &Call<'_>, outcome: Outcome) -> Answer {
    freeze_state(call, true, outcome?)
}

pub(crate) fn unfrozen(call: &Call<'_>, outcome: Outcome) -> Answer {
    freeze_state(call, false, outcome?)
}

/// Whether it is a freeze or an end of one whose answer reads the ledger, and writes nothing.
pub(crate) fn is_plain_freeze(call: &Call<'_>) -> bool {
    matches!(call.route.label, "gateway/freeze" | "gateway/unfreeze")
        && call.body.boolean("descendants") != Some(true)
}

pub(crate) fn reassignment(call: &Call<'_>) -> Plan {
    take(call, Some(call.recipient(&call.body)?))
}

pub(crate) fn withdrawal(call: &Call<'_>) -> Plan {
    take(call, None)
}

/// The answer to a reassignment or a withdrawal.
pub(crate) fn taken(call: &Call<'_>, outcome: Outcome) -> Answer {
    let sent = outcome.map_err(|error| match call.asset(&call.body) {
        Ok((_, scale)) => Rejection::in_scale(error, scale),
        Err(_) => error.into(),
    })?;
    Ok(Reply::written(only(sent)))
}

pub(crate) fn attestation_withdrawal(call: &Call<'_>) -> Plan {
    let id = call.asset_id(&call.parameters, "id")?;
    let home = call.ledger.home(&id)?;
    let made = home.current_height().and_then(|_| home.transaction(&id))?;
    if made.terms().is_none_or(|terms| terms.about.is_none()) {
        return Err(Rejection::at("id", ErrorCode::NotFound, "is not that of an attestation"));
    }
    if let Some(end) = home.revocation(&id)? {
        let why = format!("the attestation has ended already, by transaction {end}");
        return Err(Rejection::own(ATTESTATION_ENDED, why).in_field("id"));
    }
    let issuer = made.inputs()[0].owners_before[0];
    let act = AuthorityAct::withdraw(id, issuer, call.body.required("reason")?);
    let change = Change::Act(act.spend(OutputReference { transaction: id, index: 0 }));
    Ok(vec![Step { change, signers: signers(call, "authority")? }])
}

/// The answer to the withdrawal or the revocation of an attestation.
pub(crate) fn attestation_ended(call: &Call<'_>, outcome: Outcome) -> Answer {
    let sent = only(outcome?);
    let read = || call.ledger.home(&sent.asset)?.still_admitted_by(&sent.asset);
    let other =
        if sent.is_pruned() { None } else { read().map_err(|error| unread(&sent, &error))? };
    let other = other.map(|id| id.to_string());
    let answer = Object::written(&sent).optional_text("still_admitted_by", other);
    Ok(Reply { sent: vec![sent], ..Reply::of(answer) })
}

/// The key of the account in a field, and those of the field `cosigners`.
pub(super) fn signers(call: &Call<'_>, field: &str) -> Result<Vec<Arc<SigningKey>>, Rejection> {
    let mut keys = vec![call.signer(&call.body, field)?];
    keys.extend(cosigners(call, &call.body, keys[0].public())?);
    Ok(keys)
}

pub(super) fn public_keys(signers: &[Arc<SigningKey>]) -> Vec<PublicKey> {
    signers.iter().map(|key| key.public()).collect()
}

/// The attestation that uses up the idempotency key of a write without effect. Otherwise a late
/// repetition would undo what has been done since. Its subject must put it on the shard of that write.
pub(super) fn note(call: &Call<'_>, subject: Subject, data: &str) -> Option<Create> {
    needs_transaction(call).then(|| Create::new(data).about(subject))
}

/// The rejection if a committed write cannot be read for its answer.
pub(super) fn unread(sent: &Sent, error: &Error) -> Rejection {
    Rejection::unknown(ErrorCode::NoQuorum, Some(sent.id), error)
}

/// An element of a list always has a transaction, because the list may be atomic.
fn needs_transaction(call: &Call<'_>) -> bool {
    call.idempotency_key.is_some() || call.element.is_some()
}

/// A reassignment, or without a new owner a withdrawal.
fn take(call: &Call<'_>, to: Option<PublicKey>) -> Plan {
    let body = &call.body;
    let from = call.party(body, FROM)?;
    let (asset, scale) = call.asset(body)?;
    let reason = body.required("reason")?;
    let act = match to {
        Some(to) => AuthorityAct::reassign(asset, from, Condition::Ed25519(to), reason),
        None => AuthorityAct::withdraw(asset, from, reason),
    };
    let change = Change::Act(act.amount(amount(body, scale)?));
    Ok(vec![Step { change, signers: signers(call, "authority")? }])
}

fn set_frozen(call: &Call<'_>, frozen: bool) -> Plan {
    let body = &call.body;
    let owner = call.optional_party(body, ["account", "account_address"])?;
    let (target, shard) = match (body.has("asset"), body.text("class"), owner) {
        (true, None, None) => {
            let asset = call.asset_id(body, "asset")?;
            (FreezeTarget::Asset(asset), call.ledger.home(&asset)?)
        }
        (false, Some(class), Some(owner)) => {
            if frozen {
                call.check_payable(body, "account_address")?;
            }
            (FreezeTarget::Key(class.to_owned(), owner), call.ledger.first())
        }
        _ => {
            let why = "must be given alone, or else `class` with `account` or `account_address`";
            return Err(body.rejection("asset", ErrorCode::FieldValue, why));
        }
    };
    if body.boolean("descendants") == Some(true) && !body.has("asset") {
        return Err(body.rejection("descendants", ErrorCode::FieldValue, "needs `asset`"));
    }
    let signers = signers(call, "authority")?;
    // The ledger checks that only where a freeze changes something.
    if !shard.is_authority_over(&target, &public_keys(&signers))? {
        let why = "is not the authority of the class, or needs more of its keys as `cosigners`";
        return Err(body.rejection("authority", ErrorCode::AuthoritySigner, why));
    }
    if let (FreezeTarget::Asset(asset), Some(true), false) =
        (&target, body.boolean("descendants"), frozen)
    {
        shard.check_recall_can_end(asset)?;
    }
    let reason = body.required("reason")?.to_owned();
    let otherwise = note(call, Subject::Key(signers[0].public()), NO_CHANGE);
    Ok(vec![Step {
        change: Change::Freeze { target, frozen, reason, recall: None, otherwise },
        signers,
    }])
}

fn freeze_state(call: &Call<'_>, frozen: bool, sent: Vec<Sent>) -> Answer {
    let mut state = Object::default().json("frozen", &frozen);
    if let Some(written) = sent.first()
        && !is_note(call, written)?
    {
        state = state.committed(written);
    }
    if call.body.boolean("descendants") == Some(true) {
        let mut changed = Vec::new();
        let recall = recall(call, frozen, &mut changed);
        state = state.and(recall.map_err(|cause| unfinished(cause, changed.len()))?);
    } else if call.body.has("asset") {
        // An error must not hide that the change is committed.
        let unreached = unreached(call, frozen);
        state = state.flag("unreached_unknown", unreached.is_err());
        let mut unreached = unreached.unwrap_or_default();
        state = state.flag("more_unreached", unreached.len() > UNREACHED_MAX);
        unreached.truncate(UNREACHED_MAX);
        state = state.ids("unreached", &unreached);
    }
    Ok(Reply { sent, ..Reply::of(state) })
}

/// Gives the descendants of the asset its state, and adds their freezes or ends to `changed`.
fn recall(call: &Call<'_>, frozen: bool, changed: &mut Vec<Sent>) -> Result<Object, Rejection> {
    let asset = call.asset_id(&call.body, "asset")?;
    let home = call.ledger.home(&asset)?;
    home.current_height()?;
    // A late repetition must not undo what has been done since.
    if home.standing(&asset)?.frozen_by.is_some() != frozen {
        return Ok(Object::default());
    }
    let (reason, keys) = (call.body.required("reason")?, signers(call, "authority")?);
    let request = RecallRequest { frozen, reason, keys: &keys, end: Some(call.end) };
    let recall = home.change_descendants(&asset, &request, changed)?;
    Ok(Object::default()
        .json("changed_descendants", &changed.len())
        .ids("frozen_descendants", &recall.frozen)
        .ids("unreached", &recall.unreached))
}

/// The rejection of a recall, or of its end, that has changed so many descendants before it failed.
fn unfinished(mut cause: Rejection, changed: usize) -> Rejection {
    cause.0.detail = format!(
        "the asset itself has this state, and this request has given it to {changed} of its descendants. Others may \
         lack it, so repeat the request: {}",
        cause.0.detail
    );
    cause.0.outcome = Some(TransactionStatus::Unknown);
    cause
}

const UNREACHED_MAX: usize = 100;

/// After a freeze, the descendants that have shares and are not frozen. After its end, those that its recall has frozen.
fn unreached(call: &Call<'_>, frozen: bool) -> Result<Vec<TransactionId>, Rejection> {
    let asset = call.asset_id(&call.body, "asset")?;
    let parts = call.ledger.home(&asset)?.all_descendants(&asset)?.into_iter();
    let left = parts.filter(|part| {
        if frozen {
            part.state.frozen_by.is_none() && !part.holders.is_empty()
        } else {
            part.state.recall == Some(asset)
        }
    });
    Ok(left.map(|part| part.asset.id).collect())
}

/// Whether the transaction of a freeze only uses up its key. A pruned one counts as a freeze, so its id is shown.
fn is_note(call: &Call<'_>, sent: &Sent) -> Result<bool, Rejection> {
    if !needs_transaction(call) {
        return Ok(false);
    }
    match call.ledger.having(&sent.id).and_then(|shard| shard.transaction(&sent.id)) {
        Ok(made) => Ok(made.register_terms().is_none_or(|terms| terms.freeze.is_none())),
        Err(error) if error.is_pruned() => Ok(false),
        Err(error) => Err(unread(sent, &error)),
    }
}
