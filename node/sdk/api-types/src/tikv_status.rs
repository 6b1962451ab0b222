//! What a node with its store in TiKV reports about it. Both forms of the status have these fields beside those of
//! their released types, which can get no new field.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::attention::{Attention, Cause};

/// Blocks usually reach TiKV within a second. The alert `CairnTikvBehind` has the same limit.
const BEHIND_SECONDS_MAX: u64 = 60;

/// The fields of the status about the store in TiKV. Each is absent while it is 0 or false.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct TikvStatus {
    /// Whether the TiKV with this node's store does not respond. The node may still commit.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub tikv_unreachable: bool,
    /// The committed blocks that this node has only on its volume, and not yet in TiKV.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub tikv_behind_blocks: u64,
    /// For how long the oldest of them has waited.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub tikv_behind_seconds: u64,
}

/// A status with the fields about TiKV.
#[derive(Debug, Serialize)]
pub struct WithTikv<T> {
    /// Either form of the status.
    #[serde(flatten)]
    pub status: T,
    /// The further fields.
    #[serde(flatten)]
    pub tikv: TikvStatus,
}

impl TikvStatus {
    /// What needs a person. The messages have no figures, so that the operator's condition stays the same.
    pub fn needs_attention(&self) -> Vec<Attention> {
        if self.tikv_unreachable {
            let message = "TiKV does not respond: reads of older data fail, and new blocks stay on the volume";
            vec![Attention::new(Cause::TikvUnreachable, message)]
        } else if self.tikv_behind_seconds > BEHIND_SECONDS_MAX {
            let message = "TiKV is more than a minute behind: new blocks stay on the volume";
            vec![Attention::new(Cause::TikvBehind, message)]
        } else {
            Vec::new()
        }
    }

    /// How far TiKV is behind, if that is more than the usual second.
    pub fn describe_lag(&self) -> Option<String> {
        let Self { tikv_behind_blocks: blocks, tikv_behind_seconds: seconds, .. } = *self;
        let unit = if blocks == 1 { "block" } else { "blocks" };
        (seconds > 1).then(|| format!("TiKV is {blocks} {unit} and {seconds} s behind"))
    }
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}
