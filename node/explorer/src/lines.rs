//! Lists of transactions, one line for each.

use std::sync::Arc;

use cairn_api::reads::stored::StoredTransaction;
use cairn_ledger::{
    block::Place,
    execution::Outcome,
    ids::{Height, TransactionId},
    transaction::{Operation, claimed_id},
};
use cairn_query::{Query, StoreError};
use maud::{Markup, html};

use crate::{
    data,
    layout::{self, PARTIES_MAX},
};

/// A committed transaction in a list.
pub(super) struct Line {
    id: TransactionId,
    operation: Operation,
    asset: TransactionId,
    title: String,
    from: Vec<String>,
    to: Vec<String>,
    time_ms: u64,
}

impl Line {
    /// The transaction at `place`, whose bytes may be known.
    pub(super) fn at(
        query: &Query,
        place: Place,
        body: Option<&Arc<[u8]>>,
    ) -> Result<Self, StoreError> {
        let (stored, _) = StoredTransaction::at(query, place, body)?;
        let (id, asset, operation) = (stored.id, stored.asset(), stored.operation);
        let from = stored.signers();
        let mut to: Vec<String> = Vec::new();
        for key in stored.outputs.iter().flat_map(|output| &output.public_keys) {
            if !to.contains(key) && to.len() <= PARTIES_MAX {
                to.push(key.clone());
            }
        }
        let title = match asset == id {
            true => data::title(&stored.data()),
            false => title_of(query, &asset, place.height)?,
        };
        let title =
            title.unwrap_or_else(|| format!("asset {}", layout::shortened(&asset.to_string())));
        Ok(Self { id, operation, asset, title, from, to, time_ms: query.time_of(place.height)? })
    }

    /// Whether the id of the transaction is also that of an asset.
    pub(super) fn creates_asset(&self) -> bool {
        match self.operation {
            Operation::Create => true,
            Operation::Transfer
            | Operation::ValidatorElection
            | Operation::ChainMigrationElection
            | Operation::Vote => false,
        }
    }

    pub(super) fn shown(&self) -> Markup {
        let Self { id, operation, asset, title, from, to, time_ms } = self;
        html! {
            li {
                span.what {
                    @match operation {
                        Operation::Create | Operation::Transfer => a href={ "/explorer/assets/" (asset) } { bdi { (title) } },
                        Operation::Vote => a href={ "/explorer/transactions/" (asset) } { "Vote in an election" },
                        Operation::ValidatorElection | Operation::ChainMigrationElection => a href={ "/explorer/transactions/" (id) } { "Proposal of an election" },
                    }
                }
                span.who {
                    @match operation {
                        Operation::Create => { "created by " (parties(from)) }
                        Operation::Transfer => { (parties(from)) " → " (parties(to)) }
                        Operation::ValidatorElection | Operation::ChainMigrationElection | Operation::Vote => (parties(from)),
                    }
                }
                span.when { (layout::time(*time_ms)) " " (layout::transaction(id)) }
            }
        }
    }
}

/// A list of lines.
pub(super) fn list(lines: &[Line]) -> Markup {
    html! { ul.lines { @for line in lines { (line.shown()) } } }
}

/// Some of the keys, and how many there are besides.
fn parties(keys: &[String]) -> Markup {
    const SHOWN: usize = 2;
    html! {
        @for (at, key) in keys.iter().take(SHOWN).enumerate() {
            @if at > 0 { ", " }
            (layout::key(key))
        }
        @if keys.len() > SHOWN { " and others" }
    }
}

/// The title of an asset that was created at or before a height.
pub(super) fn title_of(
    query: &Query,
    asset: &TransactionId,
    as_of: Height,
) -> Result<Option<String>, StoreError> {
    let Some(place) = query.committed_at(asset, as_of)? else { return Ok(None) };
    let (stored, _) = StoredTransaction::at(query, place, None)?;
    Ok(data::title(&stored.data()))
}

/// The latest committed transactions, from at most as many blocks.
pub(super) fn latest(query: &Query, tip: Height, most: usize) -> Result<Vec<Line>, StoreError> {
    let mut lines = Vec::new();
    for back in 0..most as u64 {
        let height = Height(tip.0.saturating_sub(back));
        let Some(block) = query.decided(height)? else { break };
        for (index, body) in block.body.iter().enumerate().rev() {
            if lines.len() == most {
                return Ok(lines);
            }
            if block.outcomes[index] == Outcome::Committed {
                let index = u32::try_from(index).expect("a block has fewer transactions");
                lines.push(Line::at(query, Place { height, index }, Some(body))?);
            }
        }
    }
    Ok(lines)
}

/// A refused transaction in the list of a block.
pub(super) fn refused(body: &[u8], reason: &str) -> Markup {
    html! {
        li.refused {
            span.what { "Refused" }
            span.who { (data::visible(reason)) }
            span.when { @if let Some(id) = claimed_id(body) { (layout::transaction(&id)) } }
        }
    }
}
