//! What stops an asset or can happen to it, by the rules of its class.
//!
//! The state alone says whether something is frozen, so no statement can add an alert or hide one.

use std::collections::BTreeSet;

use cairn_api::{
    pages::ApiError,
    reads::{assets, stored::StoredTransaction},
};
use cairn_api_types::{
    Asset,
    registers::{AssetState, AssetStatus, FrozenParent, Standing},
};
use cairn_ledger::{
    block::Place,
    class::Power,
    ids::{PublicKey, TransactionId},
    register::Series,
    signers::replacement_key,
    terms::Subject,
};
use cairn_query::AssetRange;
use maud::{Markup, html};

use crate::{
    acts, classes, effect::Effect, endorsement::Endorsement, layout, reader::Reader, register,
};

const DAY_MS: u64 = 86_400_000;

/// Frozen ancestors with an alert of their own.
const PARENTS_MAX: usize = 3;

/// The descendants whose freezes say whether a lot is recalled.
const RECALLED_PARTS_MAX: usize = 40;

/// The alert of an asset that the authority has withdrawn, or of a deleted record.
pub(super) fn end(
    reader: &Reader,
    id: &TransactionId,
    total: u128,
) -> Result<Option<Markup>, ApiError> {
    let rules = reader.rules(id)?;
    if !rules.records && !rules.grants(Power::Withdraw)
        || assets::is_circulating(reader.query(), id, reader.height)? != Some(false)
    {
        return Ok(None);
    }
    let Some(place) = last_place(reader, id)? else { return Ok(None) };
    let effect = Effect::at(reader, place)?;
    let step = &effect.step;
    let retired = step.outputs.iter().find(|(it, _)| it.retired).map(|(it, _)| &it.amount);
    let (heading, text) = match retired {
        Some(amount) if step.register.authority.is_some() => {
            let text = html! {
                @if *amount == total.to_string() { "The authority of its class has taken it out of circulation." }
                @else { "The authority of its class has taken the last " (layout::amount(rules.decimals, amount)) " on this ledger out of circulation." }
                " " (acts::reason(&step.metadata, step.erased.is_some()))
            };
            ("Withdrawn", text)
        }
        Some(_) if rules.records => {
            ("Deleted", html! { "This record is deleted. It is no longer valid." })
        }
        Some(_) | None => return Ok(None),
    };
    let source = acts::source(reader, effect.signers(), step.decided.time_ms, &step.id);
    Ok(Some(alert(heading, &html! { p { (text) } (source) })))
}

/// The alerts of an asset that is expired or frozen, or whose only owner is frozen.
pub(super) fn alerts(
    reader: &Reader,
    asset: &Asset,
    standing: &Standing,
    state: &AssetState,
) -> Result<Markup, ApiError> {
    Ok(html! {
        @if let Some(expires_ms) = standing.expires_ms.filter(|_| standing.is_expired(reader.now_ms)) {
            (alert("Expired", &html! { p { "It was valid until " (end_of_validity(expires_ms)) ". It cannot get another owner." } }))
        } @else if let (Some(parent), Some(expires_ms)) = (&state.expires_with, state.expires_ms.filter(|ms| *ms <= reader.now_ms)) {
            (alert("Expired", &html! { p { "It was made from " (reader.asset(parent)?) ", which was valid until " (end_of_validity(expires_ms)) "." } }))
        }
        @if let Some(id) = &standing.frozen_by {
            @match state.recall {
                Some(lot) => (frozen(reader, "Recalled", &html! {
                    "It is part of the recall of " (reader.subject(&Subject::Asset(lot))?) ", so its owner cannot sell or transfer it."
                }, id)?),
                None if is_recalled_lot(reader, asset.id)? => (frozen(reader, "Recalled", &html! {
                    "The authority of its class has recalled it, with what was made from it."
                }, id)?),
                None => (frozen(reader, "Frozen", &html! {
                    "The authority of its class has frozen it, so its owner cannot sell or transfer it."
                }, id)?),
            }
        } @else if let Some(id) = freeze_of_only_owner(reader, asset)? {
            (frozen(reader, "Its owner is frozen", &html! { "The authority of its class has frozen the key of its owner, who cannot sell or transfer it." }, &id)?)
        }
    })
}

/// The verdict on an asset that has no alert for its status. It is green only in the present, and only if somebody
/// vouches for the asset.
pub(super) fn verdict(
    reader: &Reader,
    asset: &Asset,
    state: &AssetState,
    endorsement: &Endorsement,
    is_past: bool,
) -> Result<Markup, ApiError> {
    let status = state.status(reader.now_ms);
    let valid = html! {
        @if let Some(expires_ms) = state.expires_ms { " Valid until " (end_of_validity(expires_ms)) "." }
    };
    Ok(html! {
        @match (status, endorsement.sentence()) {
            _ if state.retired => p.notice { b { "Retired." } " Nothing of this asset is in circulation." },
            (AssetStatus::InForce | AssetStatus::Unchecked, _) if state.moved_away => p.notice {
                b { "Not here." } " No share of this asset is on this ledger now. Its provenance says where they went."
            },
            (AssetStatus::Unchecked, _) => p.verdict { b { "Not fully checked." } (valid) " " (endorsement.advice(reader, asset)?) },
            (AssetStatus::InForce, _) if is_past => p.verdict { b { "It was in force then." } (valid) },
            (AssetStatus::InForce, _) if asset.home.is_some() => p.verdict {
                b { "Nothing stops it here." } " Only its home ledger knows who issued it, and what it was made from."
            },
            (AssetStatus::InForce, Some(who)) => p.verdict.endorsed {
                b { "In force." } (valid) " " (who) small { "Checked on " (layout::time(reader.now_ms)) }
            },
            (AssetStatus::InForce, None) => p.verdict { b { "In force, but not vouched for." } (valid) " " (endorsement.advice(reader, asset)?) },
            _ => {}
        }
    })
}

/// Whether a frozen asset is the lot of a recall. Its own freeze does not say so: the freeze of a descendant names it.
/// Before the protocol had that term, it is enough that all descendants are frozen.
pub(super) fn is_recalled_lot(reader: &Reader, lot: TransactionId) -> Result<bool, ApiError> {
    let parts = match some_parts(reader, lot) {
        Err(ApiError::Pruned(_)) => Vec::new(),
        parts => parts?,
    };
    let mut are_all_frozen = !parts.is_empty();
    for part in &parts {
        match reader.standing(part)?.frozen_by {
            Some(freeze) if recall_of(reader, &freeze)? == Some(lot) => return Ok(true),
            Some(_) => {}
            None => are_all_frozen = false,
        }
    }
    let Some(freeze) = reader.standing(&lot)?.frozen_by.filter(|_| are_all_frozen) else {
        return Ok(false);
    };
    let query = reader.query();
    let place = query.committed_at(&freeze, reader.height)?;
    Ok(place.is_some_and(|it| !query.history().rules_at(it.height).has_recalls()))
}

/// The first descendants of a lot. Without the search index, they are the parts that its newest transactions have made.
fn some_parts(reader: &Reader, lot: TransactionId) -> Result<Vec<TransactionId>, ApiError> {
    let Some(mut lineage) = reader.lineage(lot)? else { return Ok(Vec::new()) };
    if let Some(descendants) = reader.descendants(&mut lineage, None, RECALLED_PARTS_MAX)? {
        return Ok(descendants.iter().map(|part| part.id).collect());
    }
    let query = reader.query();
    let newest =
        AssetRange { to: reader.height, newest_first: true, after: None, most: RECALLED_PARTS_MAX };
    let mut parts = Vec::new();
    for place in query.transactions_along(&lot, &newest)? {
        if parts.len() >= RECALLED_PARTS_MAX {
            break;
        }
        if query.outline(place)?.retires {
            for member in reader.group(place)? {
                let made = query.outline(member)?;
                parts.extend(made.parents.contains(&lot).then_some(made.asset));
            }
        }
    }
    Ok(parts)
}

/// The lot that a freeze names; `None` also if the freeze is pruned.
fn recall_of(reader: &Reader, freeze: &TransactionId) -> Result<Option<TransactionId>, ApiError> {
    match reader.query().recall_of(freeze).map_err(ApiError::from) {
        Err(ApiError::Pruned(_)) => Ok(None),
        lot => lot,
    }
}

/// The frozen ancestors that each have a reason of their own. A recall counts once, for its lot and all parts.
fn causes(reader: &Reader, state: &AssetState) -> Result<Vec<FrozenParent>, ApiError> {
    let is_told = |lot: TransactionId| {
        state.recall == Some(lot) || state.frozen_parents.iter().any(|it| it.asset_id == lot)
    };
    let mut causes = Vec::new();
    for parent in &state.frozen_parents {
        if state.recall != Some(parent.asset_id)
            && !recall_of(reader, &parent.frozen_by)?.is_some_and(is_told)
        {
            causes.push(*parent);
        }
    }
    Ok(causes)
}

/// The alerts of an asset that was made from frozen or withdrawn ones.
pub(super) fn of_parents(reader: &Reader, state: &AssetState) -> Result<Markup, ApiError> {
    let causes = causes(reader, state)?;
    Ok(html! {
        @for parent in causes.iter().take(PARENTS_MAX) {
            @let is_recalled = recall_of(reader, &parent.frozen_by)?.is_some() || is_recalled_lot(reader, parent.asset_id)?;
            @let word = if is_recalled { "recalled" } else { "frozen" };
            @let text = html! {
                "It was made from " (reader.asset(&parent.asset_id)?) ", which the authority of that class has " (word) "."
                @if state.frozen_by.is_none() { " That does not stop its transfer." }
            };
            (frozen(reader, &format!("Made from a {word} asset"), &text, &parent.frozen_by)?)
        }
        @if causes.len() > PARENTS_MAX {
            p.warning {
                @if reader.readable.is_everything() { "It was made from " (state.frozen_parents.len()) " frozen assets in all." }
                @else { "It was made from further frozen assets." }
            }
        }
        @for parent in state.withdrawn_parents.iter().take(PARENTS_MAX) {
            (alert("Made from a withdrawn asset", &html! { p { "It was made from " (reader.asset(parent)?) ", which the authority of that class has withdrawn." } }))
        }
        @if state.parents_unchecked { p.notice { "Not all assets from which it was made are checked for freezes: they are too many, pruned, or on another ledger." } }
    })
}

/// The entries of a description list, for the rules that the asset has.
pub(super) fn facts(
    reader: &Reader,
    id: &TransactionId,
    standing: &Standing,
) -> Result<Markup, ApiError> {
    let revised =
        reader.query().series_entry(Series::Revisions(*id), standing.revision, reader.height)?;
    Ok(html! {
        @if let Some(expires_ms) = standing.expires_ms { dt { "Valid until" } dd { (end_of_validity(expires_ms)) } }
        @if let Some(last) = revised {
            dt { "Revision" }
            dd {
                (last.number) ", of " (layout::time(reader.query().time_of(last.place.height)?)) ". "
                a href={ "/explorer/assets/" (id) "/revisions" } { "All revisions" }
            }
        }
        @if standing.acceptances > 0 { dt { "Accepted rules" } dd { "Its owner has accepted the editors and powers of version " (standing.accepted_version) "." } }
        @if let Some(keys) = &standing.editors { (register::editors(reader, keys)) }
        @if standing.rules.custody {
            dt { "Custodian" }
            dd { @match &standing.custodian { Some(key) => (reader.key(key)), None => "Its owner has named none." } }
        }
        @if let Some(it) = &standing.authority { dt { "Authority" } dd { (register::authority(reader, it)) } }
    })
}

/// Tags for a line that mentions an asset.
pub(super) fn tags(reader: &Reader, id: &TransactionId) -> Result<Markup, ApiError> {
    let state = match reader.created(id).and_then(|it| reader.state(&it)) {
        // The standing needs no block.
        Err(ApiError::Pruned(_)) => {
            let standing = reader.standing(id)?;
            let mut state = AssetState::default();
            state.deleted = standing.deleted;
            state.expires_ms = standing.expires_ms;
            state.frozen_by = standing.frozen_by;
            state
        }
        read => read?,
    };
    Ok(html! { @for word in words(reader, *id, &state, reader.now_ms)? { " " (tag(word)) } })
}

/// A word for each thing that has ended or stops an asset at a time.
pub(super) fn words(
    reader: &Reader,
    id: TransactionId,
    state: &AssetState,
    now_ms: u64,
) -> Result<Vec<&'static str>, ApiError> {
    let is_frozen = state.frozen_by.is_some();
    let is_recalled = is_frozen && (state.recall.is_some() || is_recalled_lot(reader, id)?);
    let all = [
        ("withdrawn", state.withdrawn_by.is_some()),
        ("no longer valid", state.deleted && state.withdrawn_by.is_none()),
        ("expired", !state.retired && state.expires_ms.is_some_and(|it| it <= now_ms)),
        ("recalled", is_recalled),
        ("frozen", is_frozen && !is_recalled),
        ("from a frozen asset", !is_frozen && !state.frozen_parents.is_empty()),
        ("from a withdrawn asset", !state.withdrawn_parents.is_empty()),
    ];
    Ok(all.into_iter().filter_map(|(word, applies)| applies.then_some(word)).collect())
}

/// The tag of owners who cannot spend an asset, because one of their keys is frozen.
pub(super) fn tag_of_owners(
    reader: &Reader,
    asset: &TransactionId,
    keys: &[String],
) -> Result<Markup, ApiError> {
    Ok(html! { @if freeze_of_owners(reader, asset, keys)?.is_some() { " " (tag("frozen key")) } })
}

/// An alert for each of these classes in which a key is frozen, and a notice if it is replaced.
pub(super) fn of_key(
    reader: &Reader,
    key: PublicKey,
    classes: &BTreeSet<String>,
) -> Result<Markup, ApiError> {
    let replacement = reader.query().entry(replacement_key(&key), reader.height)?;
    let successor = reader.query().in_registry(|registry, view| registry.successor(view, &key))?;
    Ok(html! {
        @if let (Some(id), Some(successor)) = (replacement, successor) {
            p.notice.replaced {
                b { "This key is replaced" } " by " (reader.key(&successor)) ", and signs nothing more. The address keeps its shares, "
                "and can still be paid. " (layout::transaction(&id))
            }
        }
        @for class in classes {
            @if let Some(id) = freeze_in_force(reader, class, key)? {
                @let text = html! {
                    "The authority of " (layout::class(class)) " has frozen this key. It can receive assets of that class, but cannot spend them. Other classes are not affected."
                };
                (frozen(reader, "Frozen in a class", &text, &id)?)
            }
        }
    })
}

pub(super) fn tag(word: &str) -> Markup {
    html! { span.tag.stop { (word) } }
}

fn alert(heading: &str, content: &Markup) -> Markup {
    html! { div.alert { h2 { (heading) } (content) } }
}

fn frozen(
    reader: &Reader,
    heading: &str,
    text: &Markup,
    freeze: &TransactionId,
) -> Result<Markup, ApiError> {
    let content = match reader.created(freeze) {
        Err(ApiError::NotFound) if !reader.shows(freeze)? => html! { p { (text) } },
        Ok(it) => html! {
            p { (text) " " (acts::reason(&it.data, it.erased.is_some())) }
            (acts::source(reader, &it.issuers, it.created.time_ms, freeze))
        },
        Err(ApiError::Pruned(_)) => html! {
            p { (text) " The reason is in a block that this node has pruned: " (layout::transaction(freeze)) }
        },
        Err(other) => return Err(other),
    };
    Ok(alert(heading, &content))
}

/// An expiry at midnight is the end of the day before.
pub(super) fn end_of_validity(expires_ms: u64) -> Markup {
    layout::time(expires_ms.saturating_sub(expires_ms.is_multiple_of(DAY_MS).into()))
}

fn last_place(reader: &Reader, id: &TransactionId) -> Result<Option<Place>, ApiError> {
    let last = AssetRange { to: reader.height, newest_first: true, after: None, most: 1 };
    Ok(reader.query().transactions_along(id, &last)?.pop())
}

fn freeze_of_only_owner(reader: &Reader, asset: &Asset) -> Result<Option<TransactionId>, ApiError> {
    if asset.amount != "1" || !reader.rules(&asset.id)?.grants(Power::Freeze) {
        return Ok(None);
    }
    let Some(place) = last_place(reader, &asset.id)? else { return Ok(None) };
    let last = StoredTransaction::read(reader.query(), place, None)?;
    let is_issued_further = || -> Result<bool, ApiError> {
        let Some(class) = &asset.class else { return Ok(false) };
        Ok(classes::version(reader, &class.name, Some(class.version))?.1.reissuable)
    };
    match &last.outputs[..] {
        [only] if !only.retired && only.moved_to.is_none() => {
            let freeze = freeze_of_owners(reader, &asset.id, &only.public_keys)?;
            Ok(if freeze.is_some() && is_issued_further()? { None } else { freeze })
        }
        _ => Ok(None),
    }
}

/// The freeze of one of these keys that stops its shares of an asset.
fn freeze_of_owners(
    reader: &Reader,
    asset: &TransactionId,
    keys: &[String],
) -> Result<Option<TransactionId>, ApiError> {
    if reader.rules(asset)?.grants(Power::Freeze)
        && let Some(class) = &reader.created(asset)?.class
    {
        let all = keys.iter().filter_map(|it| it.parse().ok());
        return all
            .filter_map(|key| freeze_in_force(reader, &class.name, key).transpose())
            .next()
            .transpose();
    }
    Ok(None)
}

fn freeze_in_force(
    reader: &Reader,
    class: &str,
    key: PublicKey,
) -> Result<Option<TransactionId>, ApiError> {
    let freezes = reader.query().freezes(class, Subject::Key(key), reader.height)?;
    Ok(freezes.id.filter(|_| freezes.frozen))
}
