//! Pages of a list. All pages of a list are valid at the same height.

use cairn_ledger::ids::Height;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::schema;

/// A page of a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Page<T> {
    /// The height at which all pages are valid.
    #[schema(value_type = u64)]
    pub as_of: Height,
    /// The rows.
    pub items: Vec<T>,
    /// The cursor for the next page; null on the last.
    #[schema(value_type = Option<schema::Cursor>)]
    pub next_cursor: Option<String>,
    /// How the query was executed, if requested with `explain`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Explain>, nullable = false)]
    pub explain: Option<Explain>,
}

/// How a query was executed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Explain {
    /// The index that was used: `fields`, `owners`, `assets` (the transactions of one asset), or
    /// `chain`.
    pub index: String,
    /// One line for each part of the query, with its cost.
    pub steps: Vec<String>,
    /// Number of rows that were read for the page.
    pub examined: u64,
}
