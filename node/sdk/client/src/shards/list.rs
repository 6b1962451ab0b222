//! The file that lists the shards, and the shards that a keyed creation can be on.

use std::collections::BTreeSet;

use cairn_base::text::without_mark;
use cairn_ledger::{class::is_name, ids::ChainId};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::{PublicKey, Result, ShardError};

const SHARDS_MAX: usize = 256;

/// The shards of a ledger.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardList {
    /// So many of the first shards take the creations that can be repeated. It stays when a shard is added, so that
    /// a repetition meets its first run, also while that is pending.
    #[serde(default = "one")]
    pub keyed_shards: usize,
    /// The oldest first. The first one declares classes and the policy, and has the reader keys.
    pub shards: Vec<ShardEntry>,
}

/// One shard in a [`ShardList`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardEntry {
    /// Its name.
    pub name: String,
    /// The URLs of its validators.
    pub urls: Vec<String>,
    /// The chain that they must have.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub chain_id: Option<ChainId>,
}

impl ShardList {
    /// Reads the JSON of a list.
    ///
    /// # Errors
    /// [`ShardError::List`].
    pub fn read(text: &[u8]) -> Result<Self> {
        let list = serde_json::from_slice::<Self>(&without_mark(text.to_vec()))
            .map_err(|it| it.to_string());
        Ok(list.and_then(|list| list.check().map(|()| list)).map_err(ShardError::List)?)
    }

    pub(super) fn check(&self) -> Result<(), String> {
        let count = self.shards.len();
        if !(1..=SHARDS_MAX).contains(&count) {
            return Err(format!("it has {count} shards, and must have 1 to {SHARDS_MAX}"));
        }
        if !(1..=count).contains(&self.keyed_shards) {
            return Err(format!("keyed_shards must be 1 to {count}"));
        }
        let mut seen = BTreeSet::new();
        for ShardEntry { name, urls, chain_id } in &self.shards {
            if !is_name(name) {
                return Err(format!(
                    "the name {name:?} must have a to z, digits and -, and begin with a letter"
                ));
            }
            if urls.is_empty() {
                return Err(format!("{name} has no URL"));
            }
            let urls = BTreeSet::from_iter(
                urls.iter().map(|url| url.trim().trim_end_matches('/').to_ascii_lowercase()),
            );
            let mut marks =
                urls.into_iter().chain([name.clone()]).chain(chain_id.map(|it| it.to_string()));
            if let Some(twice) = marks.find(|mark| !seen.insert(mark.clone())) {
                return Err(format!("two shards have {twice}"));
            }
        }
        Ok(())
    }
}

/// The indexes of the shards that a creation gets with any value of `keyed_shards`. It gets the last one below that
/// value, which is each shard with the same probability.
pub(super) fn candidates(issuer: &PublicKey, text: &str, shards: usize) -> Vec<usize> {
    let is_candidate = |index: &usize| {
        let hash = Sha256::digest(format!("cairn/shard/1 {index} {issuer} {text}"));
        u64::from_be_bytes(std::array::from_fn(|at| hash[at])).is_multiple_of(*index as u64 + 1)
    };
    (0..shards).filter(is_candidate).collect()
}

fn one() -> usize {
    1
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn all_languages_place_a_creation_alike() {
        let vectors: Value =
            serde_json::from_str(include_str!("../../../../../clients/shard-vectors.json"))
                .unwrap();
        for case in vectors["candidates"].as_array().unwrap() {
            let issuer = case["issuer"].as_str().unwrap().parse().unwrap();
            let shards = case["shards"].as_u64().unwrap() as usize;
            assert_eq!(
                json!(candidates(&issuer, case["text"].as_str().unwrap(), shards)),
                case["candidates"]
            );
        }
    }

    #[test]
    fn a_list_that_would_miss_or_repeat_a_shard_is_refused() {
        let shard = |name, url| json!({ "name": name, "urls": [url] });
        let table = [
            (1, json!([]), "has 0 shards"),
            (2, json!([shard("a", "http://a")]), "must be 1 to 1"),
            (0, json!([shard("a", "http://a")]), "must be 1 to 1"),
            (1, json!([shard("a", "http://a"), shard("a", "http://b")]), "two shards have a"),
            (1, json!([shard("a", "http://a"), shard("b", "http://A/")]), "have http://a"),
            (1, json!([shard("a b", "http://a")]), "the name"),
            (1, json!([{ "name": "a", "urls": [] }]), "no URL"),
        ];
        for (keyed, shards, wanted) in table {
            let text = json!({ "keyed_shards": keyed, "shards": shards }).to_string();
            let said = ShardList::read(text.as_bytes()).unwrap_err().to_string();
            assert!(said.contains(wanted), "{said}");
        }
    }
}
