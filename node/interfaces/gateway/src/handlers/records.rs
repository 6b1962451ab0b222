//! Reads, updates and deletes records.

use cairn_client::{
    ErrorCode, Update,
    api::registers::Record,
    writes::{Change, Step},
};

use super::{Answer, Outcome, Plan, creations, first_page, only, opening::opened};
use crate::{
    call::{Call, data, metadata},
    rejection::{PRECONDITION_REQUIRED, Rejection},
    reply::{Object, Reply},
};

const IF_MATCH: &str = "If-Match";

pub(crate) fn get(call: &Call<'_>) -> Answer {
    call.client.current_height()?;
    let record = call.client.record(&call.parameters.id("id")?)?;
    Ok(Reply { revision: Some(record.revision), ..Reply::of(shown(call, &record)?) })
}

pub(crate) fn revisions(call: &Call<'_>) -> Answer {
    let page =
        first_page(call.client.record_history(&call.parameters.id("id")?, call.current_query()?))?;
    let items = page.items.iter().map(|it| shown(call, it)).collect::<Result<_, _>>()?;
    Ok(Reply::page(items, page.next_cursor))
}

pub(crate) fn creation(call: &Call<'_>) -> Plan {
    let (record, rules) = creations::with_class(call)?;
    if !rules.records {
        let why = "was not declared with `records`, so its assets never change";
        return Err(call.body.rejection("class", ErrorCode::FieldValue, why));
    }
    let owner = call.signer(&call.body, "owner")?;
    creations::plan(call, record, owner)
}

pub(crate) fn created(call: &Call<'_>, outcome: Outcome) -> Answer {
    Ok(Reply { revision: Some(1), ..creations::created(call, outcome)? })
}

pub(crate) fn update(call: &Call<'_>) -> Plan {
    Ok(vec![Step::new(Change::Update(revision(call)?), call.signer(&call.body, "owner")?)])
}

pub(crate) fn updated(call: &Call<'_>, outcome: Outcome) -> Answer {
    revised(call, &revision(call)?, outcome)
}

fn revision(call: &Call<'_>) -> Result<Update, Rejection> {
    let update = Update::new(
        call.record_to_change(&call.parameters, "id")?,
        replaced_revision(call)?,
        data(&call.body),
    );
    let update = update.metadata(metadata(&call.body)?).seals(call.seals(&call.body)?);
    let keeps_version = call.body.boolean("keep_version") == Some(true);
    Ok(if keeps_version { update.keep_version() } else { update })
}

pub(crate) fn deletion(call: &Call<'_>) -> Plan {
    let deletion = Update::deletion(call.parameters.id("id")?, replaced_revision(call)?);
    Ok(vec![Step::new(Change::Update(deletion), call.signer(&call.parameters, "owner")?)])
}

pub(crate) fn deleted(call: &Call<'_>, outcome: Outcome) -> Answer {
    revised(call, &Update::deletion(call.parameters.id("id")?, replaced_revision(call)?), outcome)
}

/// What belongs to a request besides its parameters and its body.
pub(crate) fn condition(call: &Call<'_>) -> String {
    let replaced = call.route.is_conditional().then(|| replaced_revision(call).ok()).flatten();
    replaced.map(|revision| revision.to_string()).unwrap_or_default()
}

/// A repetition changes nothing, so `Idempotency-Key` adds nothing.
pub(crate) fn accept(call: &Call<'_>) -> Answer {
    let id = call.parameters.id("id")?;
    let owner = call.signer(&call.body, "owner")?;
    let sent = Vec::from_iter(call.client.accept_rules(&id, &[&owner])?);
    let answer = Object::default().json("version", &call.client.standing(&id)?.version_of_powers());
    let answer = sent.iter().fold(answer, Object::committed);
    Ok(Reply { sent, ..Reply::of(answer) })
}

fn revised(call: &Call<'_>, update: &Update, outcome: Outcome) -> Answer {
    let replaced = replaced_revision(call)?;
    let sent = outcome.map_err(|error| match Rejection::from(error) {
        // The rival of an update is another revision, or a new owner.
        stale if matches!(stale.0.code, ErrorCode::RevisionConflict | ErrorCode::DoubleSpend) => {
            let why = "is not the `ETag` of the record any more: read it again";
            let mut rejection = Rejection::at(IF_MATCH, ErrorCode::RevisionConflict, why);
            rejection.0.status = 412;
            rejection
        }
        other => other,
    })?;
    let sent = only(sent);
    let answer = Object::written(&sent).texts("warnings", &warnings(call, update, replaced));
    Ok(Reply { sent: vec![sent], revision: Some(replaced.saturating_add(1)), ..Reply::of(answer) })
}

/// The warnings of a committed update. They come from the ledger, so a repeated request gets them too.
fn warnings(call: &Call<'_>, update: &Update, replaced: u32) -> Vec<String> {
    let Ok(fields) = call.client.dropped_sealed_fields(update) else {
        return vec![format!(
            "revision {replaced} cannot be read now, so it is unknown whether the update leaves out a sealed field"
        )];
    };
    let warning = |field: &String| {
        format!(
            "the update leaves out `{field}`, which is sealed in revision {replaced}, so the record loses that field"
        )
    };
    fields.iter().map(warning).collect()
}

/// A proxy that compresses answers makes their tags weak, so those count too. `*` does not: it would allow a lost update.
fn replaced_revision(call: &Call<'_>) -> Result<u32, Rejection> {
    let mut values = call.if_match.iter().copied();
    let tag = values.next().filter(|_| values.next().is_none());
    let number =
        tag.and_then(|it| it.trim().trim_start_matches("W/").trim_matches('"').parse().ok());
    number.ok_or_else(|| {
        let why = "`If-Match` must have the `ETag` of the revision that is replaced, such as \"3\"";
        Rejection::own(PRECONDITION_REQUIRED, why).in_field(IF_MATCH)
    })
}

/// The data of a revision, opened for the reader of the call.
pub(super) fn data_of(call: &Call<'_>, record: &Record) -> Result<Option<String>, Rejection> {
    let place = if record.revision == 1 { "data" } else { "metadata.document" };
    opened(call, &record.revision_id, place, record.data.as_deref().map(|it| it.get()))
}

fn shown(call: &Call<'_>, record: &Record) -> Result<Object, Rejection> {
    let signers = Vec::from_iter(record.signers.iter().filter_map(|it| it.parse().ok()));
    Ok(Object::default()
        .text("id", &record.id)
        .json("revision", &record.revision)
        .optional_json("data", data_of(call, record)?)
        .json("deleted", &record.deleted)
        .addresses("signers", &signers)
        .text("transaction_id", &record.revision_id)
        .json("height", &record.decided.height)
        .time("time", record.decided.time_ms)
        .flag("frozen", record.frozen_by.is_some())
        .flag("withdrawn", record.withdrawn)
        .flag("erased", record.erased.is_some()))
}
