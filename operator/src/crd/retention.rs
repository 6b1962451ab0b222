//! `spec.retention`.

use kube::{KubeSchema, core::Rule};
use serde::{Deserialize, Serialize};

/// Which blocks validators drop: those beyond either limit.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[x_kube(validation = has_a_limit())]
pub struct BlockRetention {
    /// How long blocks are kept, in m, h or d, such as 30d. No limit by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 8))]
    #[x_kube(validation = super::backup::period())]
    pub age: Option<String>,
    /// The size of the blocks that are kept, in Mi, Gi or Ti, such as 20Gi. No limit by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 8))]
    #[x_kube(validation = size())]
    pub size: Option<String>,
    /// Names of validators that keep all blocks and their indexes. None by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Set)]
    #[schemars(length(max = 31), inner(length(max = 20)))]
    pub except: Vec<String>,
}

impl super::BlockchainClusterSpec {
    /// The limits of a validator; `None` if it keeps all blocks.
    #[must_use]
    pub fn retention_of(&self, validator: &String) -> Option<&BlockRetention> {
        self.retention.as_ref().filter(|it| !it.except.contains(validator))
    }
}

/// A mistyped name would let that validator drop its blocks.
pub(super) fn exceptions_exist() -> Rule {
    Rule::new("!has(self.retention) || !has(self.retention.except) || self.retention.except.all(e, self.validators.exists(v, v.name == e))")
        .message("each of retention.except must be the name of one of spec.validators")
}

fn has_a_limit() -> Rule {
    Rule::new("has(self.age) || has(self.size)").message("set age, size, or both of them")
}

fn size() -> Rule {
    Rule::new("self.matches('^[1-9][0-9]{0,5}[MGT]i$')")
        .message("a size is a number with Mi, Gi or Ti, for example \"20Gi\"")
}
