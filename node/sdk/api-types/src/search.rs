//! A node without the search index.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Where clients can search instead, according to the configuration of a node that keeps no search index.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SearchOff {
    /// The URL of an API that has the index.
    pub url: Option<String>,
    /// The names of nodes that have the index.
    pub nodes: Vec<String>,
}

impl fmt::Display for SearchOff {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("this node keeps no search index: ask ")?;
        match &self.url {
            Some(url) => f.write_str(url),
            None if self.nodes.is_empty() => {
                f.write_str("a node without `search = false` and `retention`")
            }
            None => f.write_str(&self.nodes.join(" or ")),
        }
    }
}
