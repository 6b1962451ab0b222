//! A transaction: committed, refused and why, or waiting.

use std::sync::Arc;

use axum::{extract::State, response::Response};
use cairn_api::{
    Api, ApiState, PathSegment,
    pages::{ApiError, status_of},
    reads::{
        assets::{self, AssetTransaction},
        stored::StoredTransaction,
    },
};
use cairn_api_types::Raw;
use cairn_base::text::bare;
use cairn_ledger::{
    block::Place, ids::TransactionId, refusal::RecordedRefusal, transaction::Operation,
};
use cairn_query::{At, Decision, Query, StoreError};
use maud::{Markup, html};

use crate::{Page, data, elections, layout, lines, provenance, respond};

pub(super) async fn page(State(api): ApiState, PathSegment(id): PathSegment) -> Response {
    let page = transaction(&api, &id).await;
    respond(&api, page)
}

async fn transaction(api: &Arc<Api>, id: &str) -> Result<Page, ApiError> {
    let id: TransactionId = bare(id).parse().map_err(|_| ApiError::NotFound)?;
    let (pending, At { height, found }) = status_of(api, id).await?;
    let page = |title: &str, content| Page::new(title, height, content);
    match found {
        Some(Decision::Committed(place)) => {
            let answer = api.read(move |query| {
                Ok(At { height: query.height(), found: Committed::at(query, place)? })
            });
            let committed = answer.await?.found;
            Ok(page(committed.title(), committed.shown()))
        }
        _ if pending => {
            let no_quorum_because = api.status.borrow().no_quorum_because.clone();
            Ok(page("Waiting", waiting(&id, no_quorum_because)))
        }
        Some(Decision::Refused(place, why)) => {
            let time = api.read(move |query| {
                Ok(At { height: place.height, found: query.time_of(place.height)? })
            });
            Ok(page("Refused", refused(&id, place, time.await?.found, &why)))
        }
        None => Err(ApiError::NotFound),
    }
}

struct Committed {
    step: AssetTransaction,
    asset: TransactionId,
    asset_title: String,
    total: u128,
    /// The data of an election.
    subject: Raw,
    /// What became of the election that it proposes or votes in.
    result: Option<Markup>,
}

impl Committed {
    fn at(query: &Query, place: Place) -> Result<Self, StoreError> {
        let (stored, _) = StoredTransaction::at(query, place, None)?;
        let asset = stored.asset();
        let title = lines::title_of(query, &asset, place.height)?;
        let has_result = match stored.operation {
            Operation::ValidatorElection | Operation::Vote => true,
            Operation::Create | Operation::Transfer | Operation::ChainMigrationElection => false,
        };
        Ok(Self {
            result: has_result.then(|| elections::result(query, &asset)),
            step: assets::transaction_at(query, place, query.height())?,
            asset,
            asset_title: title.unwrap_or_else(|| layout::shortened(&asset.to_string())),
            total: stored.amount(),
            subject: stored.data(),
        })
    }

    fn title(&self) -> &'static str {
        match self.step.operation {
            Operation::Create => "Creation of an asset",
            Operation::Transfer => "Transfer",
            Operation::Vote => "Vote in an election",
            Operation::ValidatorElection | Operation::ChainMigrationElection => {
                "Proposal of an election"
            }
        }
    }

    fn shown(&self) -> Markup {
        let Self { step, asset, asset_title, total, subject, result } = self;
        let is_asset = match step.operation {
            Operation::Create | Operation::Transfer => true,
            Operation::ValidatorElection | Operation::ChainMigrationElection | Operation::Vote => {
                false
            }
        };
        html! {
            h1 { (self.title()) }
            (layout::copied(&step.id.to_string()))
            dl.facts {
                dt { "Status" } dd { span.good { "committed" } " in " (layout::block(step.decided.height)) }
                dt { "Time" } dd { (layout::time(step.decided.time_ms)) }
                @if is_asset {
                    dt { "Asset" } dd { a href={ "/explorer/assets/" (asset) } { bdi { (asset_title) } } }
                }
                @if let Some(result) = result { (result) }
            }
            h2 { "Inputs and outputs" }
            (provenance::flow(step, *total, usize::MAX))
            @if !is_asset {
                h2 { "Data" }
                (data::shown(subject))
                @if step.operation == Operation::Vote { p { a href={ "/explorer/transactions/" (asset) } { "The election" } } }
            }
            h2 { "Metadata" }
            (data::shown(&step.metadata))
            (receipt(&step.id))
        }
    }
}

/// What proves the decision.
fn receipt(id: &TransactionId) -> Markup {
    html! {
        h2 { "Proof" }
        p {
            "The receipt proves this decision to whoever has the genesis of the federation. This server need not "
            "be trusted."
        }
        p.pages {
            a.button href={ "/explorer/verify/" (id) } { "Verify in this browser" }
            a href={ "/explorer/receipts/" (id) } { "Receipt to print" }
            (super::receipt::download(id))
            a href={ "/api/v2/transactions/" (id) } { "As JSON" }
        }
    }
}

fn waiting(id: &TransactionId, no_quorum_because: Option<String>) -> Markup {
    html! {
        h1 { "Waiting for a decision" }
        (layout::copied(&id.to_string()))
        p #live {
            "The federation has not decided this transaction yet. "
            @match no_quorum_because {
                Some(why) => { "It will when there is a quorum: " (why) "." }
                None => "That usually takes less than a second.",
            }
        }
    }
}

fn refused(id: &TransactionId, place: Place, time_ms: u64, why: &RecordedRefusal) -> Markup {
    html! {
        h1 { "Refused transaction" }
        (layout::copied(&id.to_string()))
        dl.facts {
            dt { "Status" } dd { span.bad { "refused" } " in " (layout::block(place.height)) }
            dt { "Time" } dd { (layout::time(time_ms)) }
            dt { "Reason" } dd { (data::with_links(&why.text)) }
        }
        (receipt(id))
    }
}
