//! Many reads in one request.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{Raw, schema};

/// Maximum number of reads in a [`BulkReads`].
pub const BULK_READS_MAX: usize = 1000;

/// Reads that do not depend on each other.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BulkReads {
    /// At most 1,000.
    pub reads: Vec<BulkRead>,
}

/// A request to another route.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BulkRead {
    /// The path with its query, such as `/api/v2/records/ID?revision=2`.
    pub target: String,
    /// The body of a `POST`, which the target's route checks; left out for a `GET`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Value)]
    pub body: Raw,
}

/// The answers to the first reads, in their order.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct BulkAnswers {
    /// At least one, if there are reads. Ask again for the rest.
    pub answers: Vec<BulkAnswer>,
}

/// The answer of another route.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct BulkAnswer {
    /// Its HTTP status.
    pub status: u16,
    /// Its header `Cairn-Height`.
    pub height: u64,
    /// Its body; null if that has more than 4 MiB.
    #[schema(value_type = schema::FreeForm)]
    pub body: Raw,
}
