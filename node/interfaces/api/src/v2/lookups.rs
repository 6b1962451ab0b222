//! The route that says which of many transactions are committed.

use std::sync::Arc;

use axum::{
    Json,
    extract::{Request, State},
    response::Response,
};
use cairn_api_types::{
    Output, Problem, Report,
    lookup::{LOOKUP_MAX, Lookup, LookupKey, LookupResult},
};
use cairn_ledger::{
    block::Place,
    idempotency::IdempotencyKey,
    ids::{Height, OutputReference, TransactionId},
    limits::OUTPUTS_MAX,
    rules::{OutputState, Reads},
};
use cairn_query::{Query, REHEARSED_MAX, StoreError, UnspentOutput};
use serde::Serialize;
use utoipa::ToSchema;

use super::{openapi::CommonFailures, parameters::QueryParameters, respond};
use crate::{Api, ApiState, body::require_json, error::ApiError, with_height};

/// Maximum size of a body in bytes.
pub(super) const BODY_BYTES_MAX: usize = 1024 * 1024;

/// An answer gets no further transaction once it has so many bytes of them.
pub(super) const SHOWN_BYTES_MAX: usize = 4 << 20;

/// What an output counts for in that limit, without its owners and for each of them.
const OUTPUT_PART_BYTES: usize = 256;

/// So many outputs of a pruned transaction are read at first. Most have fewer.
const OUTPUTS_USUAL: usize = 4;

/// The result of a lookup.
#[derive(Serialize, ToSchema)]
struct LookupAnswer {
    #[serde(flatten)]
    result: LookupResult,
    /// With `transactions=true`: the unspent outputs of those transactions that this node has pruned.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pruned_outputs: Vec<Output>,
}

/// Look up many transactions
///
/// Which of them are committed, all at one height. It changes nothing, and needs the right to read.
#[utoipa::path(
    post,
    path = "/api/v2/lookups",
    operation_id = "look_up_transactions",
    tag = "transactions",
    params(("transactions" = Option<bool>, Query, description = "With `true` the reports have their transactions, in order, until these make 4 MiB. Ask again for the rest")),
    request_body = Lookup,
    responses(
        (status = 200, description = "Their ids and blocks", body = LookupAnswer),
        (status = 413, description = "The body is larger than 1 MiB (`BODY_TOO_LARGE`)", body = Problem, content_type = "application/problem+json"),
        (status = 415, description = "The body is not `application/json` (`MEDIA_TYPE`)", body = Problem, content_type = "application/problem+json"),
        CommonFailures
    ),
)]
pub(super) async fn many(State(api): ApiState, request: Request) -> Response {
    respond(look_up_transactions(&api, request).await)
}

async fn look_up_transactions(api: &Arc<Api>, request: Request) -> Result<Response, ApiError> {
    let parameters = QueryParameters::parse_and_wait(api, request.uri(), &["transactions"]).await?;
    let with_transactions = parameters.boolean("transactions")? == Some(true);
    require_json(request.headers())?;
    let body = api.body(request, BODY_BYTES_MAX).await?;
    let lookup = parse_lookup(&body.bytes)?;
    let as_of = api.latest_height();
    let reading = api.read_blocking(move |query| {
        let room = if with_transactions { SHOWN_BYTES_MAX } else { 0 };
        Ok(Reader { query, as_of, room, pruned_outputs: Vec::new() }.look_up(&lookup)?)
    });
    Ok(with_height(as_of, Json(reading.await?)))
}

fn parse_lookup(body: &[u8]) -> Result<Lookup, ApiError> {
    let lookup: Lookup = serde_json::from_slice(body).map_err(|error| {
        let wanted = format!("must have `ids` or `idempotency_keys`: {:.200}", error.to_string());
        ApiError::Value { name: "body", wanted }
    })?;
    if lookup.ids.len() > LOOKUP_MAX || lookup.idempotency_keys.len() > LOOKUP_MAX {
        let wanted =
            format!("must have at most {LOOKUP_MAX} `ids`, and as many `idempotency_keys`");
        return Err(ApiError::Value { name: "body", wanted });
    }
    Ok(lookup)
}

/// The id and the block of the transaction that has used each key.
pub(super) fn reports_of_keys(
    query: &Query,
    keys: &[LookupKey],
    as_of: Height,
) -> Result<Vec<Option<Report>>, StoreError> {
    Reader { query, as_of, room: 0, pruned_outputs: Vec::new() }.reports_by_key(keys)
}

/// Reads one answer.
struct Reader<'a> {
    query: &'a Query,
    as_of: Height,
    /// The bytes that are left for transactions.
    room: usize,
    pruned_outputs: Vec<Output>,
}

impl Reader<'_> {
    fn look_up(mut self, lookup: &Lookup) -> Result<LookupAnswer, StoreError> {
        let as_of = self.as_of;
        let reports_by_id = self.reports(&Vec::from_iter(lookup.ids.iter().copied().map(Some)))?;
        let reports_by_key = self.reports_by_key(&lookup.idempotency_keys)?;
        let result = LookupResult { ids: reports_by_id, idempotency_keys: reports_by_key, as_of };
        Ok(LookupAnswer { result, pruned_outputs: self.pruned_outputs })
    }

    fn reports_by_key(&mut self, keys: &[LookupKey]) -> Result<Vec<Option<Report>>, StoreError> {
        // The state has a row for each used key. The transaction that has used the key counts as the row's spender.
        let rows = keys.iter().map(|key| IdempotencyKey { payer: key.payer, hash: key.key }.row());
        self.reports(&self.query.spenders(rows.collect(), self.as_of)?)
    }

    fn reports(
        &mut self,
        ids: &[Option<TransactionId>],
    ) -> Result<Vec<Option<Report>>, StoreError> {
        let (query, as_of) = (self.query, self.as_of);
        let mut reports = Vec::with_capacity(ids.len());
        for ids in ids.chunks(REHEARSED_MAX) {
            let _scope = query.rehearse(ids.iter().flatten(), |id| {
                query.committed_at(id, as_of)?.map(|place| query.body_of(place)).transpose()
            });
            for id in ids {
                reports.push(id.map_or(Ok(None), |id| self.report_if_committed(id))?);
            }
        }
        Ok(reports)
    }

    fn report_if_committed(&mut self, id: TransactionId) -> Result<Option<Report>, StoreError> {
        let Some(place) = self.query.committed_at(&id, self.as_of)? else { return Ok(None) };
        let mut report = Report::committed(id, place, self.as_of);
        // Ignore errors: a pruned or damaged block does not change that the transaction is committed.
        if let Ok(bytes) = self.query.body_of(place) {
            report.erased = self.query.erasure_of(&bytes).unwrap_or(None);
            if self.room > 0 {
                self.room = self.room.saturating_sub(bytes.len());
                report.transaction = serde_json::from_slice(&bytes).ok();
            }
        } else if self.room > 0 && place.height <= self.query.pruned_to() {
            self.add_pruned_outputs(id, place)?;
        }
        Ok(Some(report))
    }

    fn add_pruned_outputs(&mut self, id: TransactionId, place: Place) -> Result<(), StoreError> {
        for indexes in [0..OUTPUTS_USUAL, OUTPUTS_USUAL..OUTPUTS_MAX] {
            let outputs =
                indexes.map(|index| OutputReference { transaction: id, index: index as u32 });
            let reads = Reads { transactions: Vec::new(), outputs: outputs.collect() };
            let view = self.query.visible_store().view(&reads)?;
            for at in reads.outputs {
                match view.outputs.get(&at) {
                    Some(OutputState::Unspent(row)) => {
                        let bytes = OUTPUT_PART_BYTES * (1 + row.owners.len());
                        self.room = self.room.saturating_sub(bytes);
                        let unspent = UnspentOutput { place, at, row: row.clone() };
                        self.pruned_outputs.push(self.query.pruned_output(&unspent)?);
                    }
                    Some(OutputState::Spent(_)) => {}
                    Some(OutputState::Unknown) | None => return Ok(()),
                }
            }
        }
        Ok(())
    }
}
