//! The route that says with which outputs many keys can pay.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use axum::{
    Json,
    extract::{Request, State},
    response::Response,
};
use cairn_api_types::{
    Problem,
    funds::{
        ACCOUNTS_MAX, FURTHER_OUTPUTS, Funds, FundsOutput, FundsRequest, FundsResult, WantedFunds,
    },
    lookup::LOOKUP_MAX,
};
use cairn_ledger::{
    condition::Condition,
    ids::{Height, TransactionId},
};
use cairn_query::{Query, StoreError, UnspentList, UnspentOutput, UnspentRange};
use serde_json::value::RawValue;

use super::{
    lookups::{BODY_BYTES_MAX, SHOWN_BYTES_MAX, reports_of_keys},
    openapi::CommonFailures,
    parameters::QueryParameters,
    respond,
};
use crate::{
    Api, ApiState, body::require_json, error::ApiError, reads::unspent::OUTPUTS_MAX, with_height,
};

/// An account lists at most as many outputs as a page does.
const LISTED_MAX: usize = 1000;

/// The list of an account ends after so many outputs were looked at. Anybody can give a key joint outputs, and these must
/// not delay the other accounts.
const EXAMINED_MAX: usize = 2 * LISTED_MAX;

/// The first reads of so many accounts share their calls to TiKV.
const REHEARSED_ACCOUNTS: usize = 256;

/// Find the funds of many payers
///
/// For each key and asset, enough unspent outputs for an amount, with the transactions that have created them. It also
/// looks up idempotency keys, all at one height. It changes and reserves nothing, and needs the right to read.
#[utoipa::path(
    post,
    path = "/api/v2/funds",
    operation_id = "find_funds",
    tag = "transactions",
    request_body = FundsRequest,
    responses(
        (status = 200, description = "The outputs and their transactions", body = FundsResult),
        (status = 413, description = "The body is larger than 1 MiB (`BODY_TOO_LARGE`)", body = Problem, content_type = "application/problem+json"),
        (status = 415, description = "The body is not `application/json` (`MEDIA_TYPE`)", body = Problem, content_type = "application/problem+json"),
        CommonFailures
    ),
)]
pub(super) async fn many(State(api): ApiState, request: Request) -> Response {
    respond(find_funds(&api, request).await)
}

async fn find_funds(api: &Arc<Api>, request: Request) -> Result<Response, ApiError> {
    QueryParameters::parse_and_wait(api, request.uri(), &[]).await?;
    require_json(request.headers())?;
    let body = api.body(request, BODY_BYTES_MAX).await?;
    let asked = parse_request(&body.bytes)?;
    let as_of = api.latest_height();
    let reading = api.read_blocking(move |query| Ok(Reader::new(query, as_of).read(&asked)?));
    Ok(with_height(as_of, Json(reading.await?)))
}

fn parse_request(body: &[u8]) -> Result<FundsRequest, ApiError> {
    let asked: FundsRequest = serde_json::from_slice(body).map_err(|error| {
        let wanted =
            format!("must have `accounts` or `idempotency_keys`: {:.200}", error.to_string());
        ApiError::Value { name: "body", wanted }
    })?;
    if asked.accounts.len() > ACCOUNTS_MAX || asked.idempotency_keys.len() > LOOKUP_MAX {
        let wanted = format!(
            "must have at most {ACCOUNTS_MAX} `accounts` and {LOOKUP_MAX} `idempotency_keys`"
        );
        return Err(ApiError::Value { name: "body", wanted });
    }
    Ok(asked)
}

/// Reads one answer.
struct Reader<'a> {
    query: &'a Query,
    as_of: Height,
    /// The number of outputs that were looked at.
    examined: usize,
    /// Whether each asset so far has shares.
    has_shares: HashMap<TransactionId, bool>,
    transactions: Vec<Box<RawValue>>,
    shown_ids: HashSet<TransactionId>,
    shown_bytes: usize,
}

impl<'a> Reader<'a> {
    fn new(query: &'a Query, as_of: Height) -> Self {
        Self {
            query,
            as_of,
            examined: 0,
            has_shares: HashMap::new(),
            transactions: Vec::new(),
            shown_ids: HashSet::new(),
            shown_bytes: 0,
        }
    }

    fn read(mut self, asked: &FundsRequest) -> Result<FundsResult, StoreError> {
        let (query, as_of) = (self.query, self.as_of);
        let idempotency_keys = reports_of_keys(query, &asked.idempotency_keys, as_of)?;
        let mut accounts = Vec::with_capacity(asked.accounts.len());
        'accounts: for chunk in asked.accounts.chunks(REHEARSED_ACCOUNTS) {
            let _scope = query.rehearse(chunk, |wanted| {
                let part = query.unspent_part(&first_part(wanted, as_of)).ok()?;
                maker_of(query, part.outputs.first()?)
            });
            for wanted in chunk {
                if self.examined >= OUTPUTS_MAX || self.shown_bytes >= SHOWN_BYTES_MAX {
                    break 'accounts;
                }
                accounts.push(self.funds(wanted)?);
            }
        }
        Ok(FundsResult { accounts, transactions: self.transactions, idempotency_keys, as_of })
    }

    fn funds(&mut self, wanted: &WantedFunds) -> Result<Funds, StoreError> {
        let mut outputs = self.own_outputs(wanted)?;
        if !self.are_shares(&outputs)? {
            outputs.clear();
        }
        let covering = count_covering(&outputs, wanted.amount).unwrap_or(outputs.len());
        outputs.truncate(LISTED_MAX.min(covering + FURTHER_OUTPUTS));
        let query = self.query;
        let shown = &outputs[..covering.min(outputs.len())];
        let _scope = query.rehearse(shown, |output| maker_of(query, output));
        for output in shown {
            if self.shown_bytes < SHOWN_BYTES_MAX
                && self.shown_ids.insert(output.at.transaction)
                && let Some(bytes) = maker_of(query, output)
            {
                self.shown_bytes += bytes.len();
                self.transactions.extend(serde_json::from_slice::<Box<RawValue>>(&bytes).ok());
            }
        }
        let listed = |output: &UnspentOutput| FundsOutput {
            transaction_id: output.at.transaction,
            output_index: output.at.index,
            amount: output.row.amount,
        };
        Ok(Funds { outputs: outputs.iter().map(listed).collect() })
    }

    /// The oldest outputs that need only the key's signature: as many as the answer lists, or more.
    fn own_outputs(&mut self, wanted: &WantedFunds) -> Result<Vec<UnspentOutput>, StoreError> {
        let key = wanted.public_key;
        let condition = Condition::Ed25519(key).fingerprint();
        let is_own = |output: &UnspentOutput| {
            output.row.condition == condition && output.row.owners[..] == [key]
        };
        let mut range = first_part(wanted, self.as_of);
        let mut outputs = Vec::new();
        let mut examined = 0;
        loop {
            let part = self.query.unspent_part(&range)?;
            examined += part.examined.max(1);
            outputs.extend(part.outputs.into_iter().filter(is_own));
            let needed = count_covering(&outputs, wanted.amount)
                .map_or(LISTED_MAX, |count| LISTED_MAX.min(count + FURTHER_OUTPUTS));
            if part.next.is_none() || outputs.len() >= needed || examined >= EXAMINED_MAX {
                self.examined += examined;
                return Ok(outputs);
            }
            range.after = part.next;
            range.most = (2 * range.most).min(needed - outputs.len()).max(FURTHER_OUTPUTS);
        }
    }

    /// Whether the outputs of one asset hold shares. Those of a statement or a declaration do not.
    fn are_shares(&mut self, outputs: &[UnspentOutput]) -> Result<bool, StoreError> {
        let Some(first) = outputs.first() else { return Ok(true) };
        if let Some(known) = self.has_shares.get(&first.row.asset) {
            return Ok(*known);
        }
        let has_shares = self.query.assets_without_shares(&outputs[..1])?.is_empty();
        self.has_shares.insert(first.row.asset, has_shares);
        Ok(has_shares)
    }
}

/// It is enough if the oldest output covers the amount.
fn first_part(wanted: &WantedFunds, as_of: Height) -> UnspentRange {
    let list = UnspentList::Holding(wanted.public_key, wanted.asset_id);
    UnspentRange::first(list, as_of, 1 + FURTHER_OUTPUTS)
}

/// How many of the first outputs have an amount. `None` if all together have less.
fn count_covering(outputs: &[UnspentOutput], amount: u64) -> Option<usize> {
    let mut sum = 0_u64;
    let last = outputs.iter().position(|output| {
        sum = sum.saturating_add(output.row.amount);
        sum >= amount
    });
    last.map(|last| last + 1)
}

/// The transaction that has created an output, if the node's own store has it. The other accounts must not wait for a
/// backup, or fail for a damaged block.
fn maker_of(query: &Query, output: &UnspentOutput) -> Option<Arc<[u8]>> {
    if output.place.height <= query.dropped_to() { None } else { query.body_of(output.place).ok() }
}
