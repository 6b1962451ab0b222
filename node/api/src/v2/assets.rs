//! Routes for one asset: its current state and its provenance.

use std::{collections::HashMap, sync::Arc};

use axum::{
    extract::State,
    http::{StatusCode, Uri},
    response::Response,
};
use cairn_api_types::{
    Asset, AssetNow, DecisionTime, Holder, LastTransaction, Page, Raw, Reference, Step, StepInput,
    StepOutput, schema,
};
use cairn_base::text::bare;
use cairn_ledger::{
    block::Place,
    ids::{Height, TransactionId},
    transaction::Operation,
};

use super::{
    super::{Api, ApiState, PathSegment, at, error::ApiError, json_text},
    cursor::{Cursor, CursorScope},
    json,
    openapi::{CommonFailures, NotFound},
    owners::Owners,
    page::PAGE_BYTES_MAX,
    parameters::{QueryParameters, stored},
    respond,
    stored::{StoredTransaction, decision_time},
    unspent::{self, Unspent},
};
use cairn_query::{At, Query, StoreError, Stretch};

/// The asset that the transaction at `place` created, and the size of that transaction in bytes.
pub(crate) fn created_at(
    query: &Query,
    place: Place,
    body: Option<&Arc<[u8]>>,
) -> Result<(Asset, usize), StoreError> {
    let (mut stored, bytes) = StoredTransaction::at(query, place, body)?;
    let created = decision_time(query, place)?;
    let (id, issuers, amount) = (stored.id, stored.signers(), stored.amount().to_string());
    let metadata = stored.metadata.take();
    Ok((Asset { id, data: stored.data(), metadata, issuers, amount, created }, bytes.len()))
}

/// An asset
///
/// Its data, issuers and shares, and who holds them at the height `as_of`, by default the latest.
#[utoipa::path(
    get,
    path = "/api/v2/assets/{id}",
    operation_id = "get_asset",
    tag = "assets",
    params(
        ("id" = schema::Id, Path, description = "The asset's id, which is the id of the transaction that created it"),
        ("as_of" = Option<u64>, Query, description = "The height of the response; by default the latest"),
    ),
    responses((status = 200, description = "The asset", body = AssetNow), NotFound, CommonFailures),
)]
pub(super) async fn one(State(api): ApiState, PathSegment(id): PathSegment, uri: Uri) -> Response {
    respond(asset(&api, &id, &uri).await)
}

async fn asset(api: &Arc<Api>, id: &str, uri: &Uri) -> Result<Response, ApiError> {
    let parameters = QueryParameters::ask(api, uri, &["as_of"]).await?;
    let as_of = as_of(api, parameters.height("as_of")?).await?;
    let id: TransactionId = bare(id).parse().map_err(|_| ApiError::NotFound)?;
    let answer = api.read(move |query| {
        let found = now(query, &id, as_of)?;
        Ok(At { height: as_of, found })
    });
    let asset = answer.await?.found.ok_or(ApiError::NotFound)?;
    Ok(at(as_of, axum::Json(asset)))
}

/// The height of the response: the requested one, once it is stored, or that of the last block.
pub(crate) async fn as_of(api: &Arc<Api>, wanted: Option<Height>) -> Result<Height, ApiError> {
    let Some(wanted) = wanted else { return Ok(api.query.height()) };
    stored(api, wanted).await?;
    Ok(wanted)
}

/// Where the asset was created, if that was at or before `as_of`.
pub(crate) fn made(
    query: &Query,
    id: &TransactionId,
    as_of: Height,
) -> Result<Option<Place>, StoreError> {
    // An id that is not an asset's has no transactions here, even if it is the id of a transaction.
    let first = Stretch { to: as_of, newest_first: false, after: None, most: 1 };
    Ok(query.transactions_along(id, &first)?.first().copied())
}

/// An asset and its holders at a height. `None` if there is no such asset.
fn now(query: &Query, id: &TransactionId, as_of: Height) -> Result<Option<AssetNow>, StoreError> {
    let Some(create) = made(query, id, as_of)? else { return Ok(None) };
    let (asset, _) = created_at(query, create, None)?;
    let newest = Stretch { to: as_of, newest_first: true, after: None, most: 1 };
    let place = query.transactions_along(id, &newest)?.first().copied().unwrap_or(create);
    let (last, _) = StoredTransaction::at(query, place, None)?;
    let last_transaction = LastTransaction {
        id: last.id,
        operation: last.operation.into(),
        metadata: last.metadata,
        decided: decision_time(query, place)?,
    };
    let shares = asset.amount.parse().unwrap_or_default();
    let (outputs, holders_complete) = unspent::of_asset(query, id, shares, as_of)?;
    let holder = |Unspent { reference, output, .. }| Holder {
        output: Reference { transaction_id: reference.transaction, output_index: reference.index },
        public_keys: output.public_keys,
        amount: output.amount,
    };
    let holders = outputs.into_iter().map(holder).collect();
    Ok(Some(AssetNow { asset, last_transaction, holders, holders_complete, as_of }))
}

/// A transaction of an asset: a [`Step`], with the conditions of its inputs and outputs.
#[derive(Debug)]
pub(crate) struct AssetTransaction {
    /// The transaction's id.
    pub(crate) id: TransactionId,
    /// Its operation.
    pub(crate) operation: Operation,
    /// Its block and time.
    pub(crate) decided: DecisionTime,
    /// Its metadata.
    pub(crate) metadata: Raw,
    /// Its inputs, each with the owners whose signatures it needed.
    pub(crate) inputs: Vec<(StepInput, Owners)>,
    /// Its outputs, each with the owners whose signatures it needs.
    pub(crate) outputs: Vec<(StepOutput, Owners)>,
}

impl From<AssetTransaction> for Step {
    fn from(transaction: AssetTransaction) -> Self {
        let AssetTransaction { id, operation, decided, metadata, inputs, outputs } = transaction;
        let inputs = inputs.into_iter().map(|(input, _)| input).collect();
        let outputs = outputs.into_iter().map(|(output, _)| output).collect();
        Self { id, operation: operation.into(), decided, metadata, inputs, outputs }
    }
}

/// An asset's provenance
///
/// All transactions of the asset in chain order, with owners, amounts, metadata and block. All
/// pages are valid at the height of the first.
#[utoipa::path(
    get,
    path = "/api/v2/assets/{id}/history",
    operation_id = "get_asset_history",
    tag = "assets",
    params(
        ("id" = schema::Id, Path, description = "The asset's id"),
        ("order" = Option<String>, Query, description = "`asc` (default): the oldest first; `desc`: the newest first", pattern = "^(asc|desc)$"),
        ("limit" = Option<u32>, Query, description = "Maximum number of rows in a page; a page with large rows may have fewer", minimum = 1, maximum = 1000),
        ("cursor" = Option<schema::Cursor>, Query, description = "`next_cursor` of the previous page"),
        ("as_of" = Option<u64>, Query, description = "The height of the response; by default the latest"),
    ),
    responses((status = 200, description = "A page", body = Page<Step>), NotFound, CommonFailures),
)]
pub(super) async fn history(
    State(api): ApiState,
    PathSegment(id): PathSegment,
    uri: Uri,
) -> Response {
    respond(steps(&api, &id, &uri).await)
}

async fn steps(api: &Arc<Api>, id: &str, uri: &Uri) -> Result<Response, ApiError> {
    let parameters = QueryParameters::ask(api, uri, &["order", "limit", "cursor", "as_of"]).await?;
    let newest_first =
        parameters.word("order", &[("asc", false), ("desc", true)])?.unwrap_or(false);
    let most = parameters.limit()?;
    let wanted = parameters.height("as_of")?;
    let id: TransactionId = bare(id).parse().map_err(|_| ApiError::NotFound)?;
    let path = format!("/assets/{id}/history");
    let scope = CursorScope::to(api.query.genesis().chain(), &path, &parameters);
    let cursor = Cursor::of(&parameters, &scope, wanted)?;
    let to = as_of(api, cursor.as_ref().map(|cursor| cursor.as_of).or(wanted)).await?;
    let after = cursor.map(|cursor| place_of(&cursor.mark)).transpose()?;
    // One row more than requested shows whether there is another page.
    let stretch = Stretch { to, newest_first, after, most: most + 1 };
    let answer = api.read(move |query| {
        let found = page_of_steps(query, &id, &stretch, &scope)?;
        Ok(At { height: to, found })
    });
    let text = answer.await?.found.ok_or(ApiError::NotFound)?;
    Ok(at(to, json_text(StatusCode::OK, text)))
}

fn page_of_steps(
    query: &Query,
    id: &TransactionId,
    stretch: &Stretch,
    scope: &CursorScope,
) -> Result<Option<String>, StoreError> {
    let as_of = stretch.to;
    let Some((items, next)) = transactions_along(query, id, stretch)? else { return Ok(None) };
    let next_cursor = next.map(|last| Cursor { as_of, mark: mark_of(last) }.text(scope));
    let items = items.into_iter().map(Step::from).collect();
    Ok(Some(json(&Page { as_of, items, next_cursor, explain: None })))
}

/// Transactions of an asset, and the place of the last one if there are more.
type SomeTransactions = (Vec<AssetTransaction>, Option<Place>);

/// The transactions of an asset, fewer than `stretch.most`. `None` if there is no such asset.
pub(crate) fn transactions_along(
    query: &Query,
    id: &TransactionId,
    stretch: &Stretch,
) -> Result<Option<SomeTransactions>, StoreError> {
    let as_of = stretch.to;
    if made(query, id, as_of)?.is_none() {
        return Ok(None);
    }
    let places = query.transactions_along(id, stretch)?;
    let mut reading = PageReader { query, as_of, amounts: HashMap::new(), bytes: 0 };
    let mut items = Vec::new();
    for (row, place) in places.iter().enumerate() {
        if row + 1 == stretch.most || reading.bytes > PAGE_BYTES_MAX {
            return Ok(Some((items, Some(places[row - 1]))));
        }
        items.push(reading.step(*place)?);
    }
    Ok(Some((items, None)))
}

/// The transaction at a place, with the amounts that it spends.
pub(crate) fn transaction_at(
    query: &Query,
    place: Place,
    as_of: Height,
) -> Result<AssetTransaction, StoreError> {
    PageReader { query, as_of, amounts: HashMap::new(), bytes: 0 }.step(place)
}

fn mark_of(place: Place) -> Vec<u8> {
    [&place.height.0.to_be_bytes()[..], &place.index.to_be_bytes()].concat()
}

fn place_of(mark: &[u8]) -> Result<Place, ApiError> {
    let (height, index) = mark.split_first_chunk().ok_or(ApiError::Cursor)?;
    let index = index.try_into().map_err(|_| ApiError::Cursor)?;
    let (height, index) = (u64::from_be_bytes(*height), u32::from_be_bytes(index));
    Ok(Place { height: Height(height), index })
}

/// Reads the transactions of a page, and keeps the amounts of outputs that later ones spend, with their
/// owners.
struct PageReader<'a> {
    query: &'a Query,
    as_of: Height,
    amounts: HashMap<TransactionId, Vec<(String, Owners)>>,
    /// Bytes read so far.
    bytes: usize,
}

impl PageReader<'_> {
    fn read(&mut self, place: Place) -> Result<StoredTransaction, StoreError> {
        let (stored, bytes) = StoredTransaction::at(self.query, place, None)?;
        self.bytes += bytes.len();
        let amounts = stored.outputs.iter().map(|output| (output.amount.clone(), output.owners()));
        self.amounts.insert(stored.id, amounts.collect());
        Ok(stored)
    }

    fn step(&mut self, place: Place) -> Result<AssetTransaction, StoreError> {
        let stored = self.read(place)?;
        let decided = decision_time(self.query, place)?;
        let spenders = self.query.spenders(stored.references(), self.as_of)?;
        let StoredTransaction { id, operation, metadata, inputs, outputs, .. } = stored;
        let mut shown = Vec::with_capacity(inputs.len());
        for input in inputs {
            let spent = match &input.fulfills {
                Some(output) => self.amount_of(output)?,
                None => None,
            };
            let (amount, owners) = spent.unzip();
            let (owners_before, fulfills) = (input.owners_before, input.fulfills);
            let owners = owners.unwrap_or_else(|| Owners::all_of(&owners_before));
            shown.push((StepInput { owners_before, fulfills, amount }, owners));
        }
        let outputs = (0..).zip(outputs).zip(spenders).map(|((output_index, output), spent_by)| {
            let owners = output.owners();
            let (public_keys, amount) = (output.public_keys, output.amount);
            (StepOutput { output_index, public_keys, amount, spent_by }, owners)
        });
        Ok(AssetTransaction {
            id,
            operation,
            decided,
            metadata,
            inputs: shown,
            outputs: outputs.collect(),
        })
    }

    fn amount_of(&mut self, output: &Reference) -> Result<Option<(String, Owners)>, StoreError> {
        if !self.amounts.contains_key(&output.transaction_id) {
            // The spent output belongs to an earlier transaction, which is committed.
            if let Some(place) = self.query.committed_at(&output.transaction_id, self.as_of)? {
                self.read(place)?;
            }
        }
        let amounts = self.amounts.get(&output.transaction_id);
        Ok(amounts.and_then(|amounts| amounts.get(output.output_index as usize)).cloned())
    }
}
