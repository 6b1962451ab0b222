//! The list of shards for clients. It only grows: without a shard that is down, balances would be wrong.

use kube::ResourceExt;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Shard, initial_shards, metadata};
use crate::{
    condition::ConditionType,
    crd::{Retention, ShardedLedger},
    names::{SHARDS_KEY, shard_list},
    objects::{
        parts::{self, to_json},
        remove_nulls,
    },
};

/// The file that `cairn --shards` and the client libraries read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardList {
    /// The number of shards that take creations with an idempotency key.
    pub keyed_shards: u32,
    /// The shards, in their order.
    pub shards: Vec<ShardEntry>,
}

/// A shard in the list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardEntry {
    /// Its name for clients and links, such as `shard-0`.
    pub name: String,
    /// The URLs of its API.
    pub urls: Vec<String>,
    /// The id of its chain, in hexadecimal.
    pub chain_id: String,
}

impl ShardList {
    /// The list in a ConfigMap; `None` if it is damaged.
    #[must_use]
    pub fn from_config_map(config_map: &Value) -> Option<Self> {
        serde_json::from_str(config_map["data"][SHARDS_KEY].as_str()?).ok()
    }

    /// The text of the file.
    #[must_use]
    pub fn text(&self) -> String {
        format!("{:#}\n", to_json(self))
    }
}

/// The published shards, followed by the shards that have become usable. Both the status and the list record
/// the number of published shards, so either may be lost.
pub(super) fn next_list(
    ledger: &ShardedLedger,
    shards: &[Shard],
    published: Option<&ShardList>,
) -> Option<ShardList> {
    let status = ledger.status.clone().unwrap_or_default();
    let mut count =
        published.map_or(0, |list| list.shards.len()).max(status.published_shards as usize);
    let is_first_list = count == 0;
    while shards.get(count).is_some_and(|shard| is_usable(shard, &shards[..count])) {
        count += 1;
    }
    // The first list needs all initial shards, because restored shards hold assets from the beginning.
    if is_first_list && count < initial_shards(ledger) as usize {
        return None;
    }
    let before = status.keyed_shards.or(published.map(|list| list.keyed_shards));
    let wanted = ledger.spec.keyed_shards.filter(|wanted| *wanted as usize <= count);
    let keyed_shards = before.max(wanted).unwrap_or_else(|| initial_shards(ledger));
    let entry = |shard: &Shard| {
        Some(ShardEntry {
            name: shard.name.clone(),
            urls: vec![shard.url.clone()],
            chain_id: shard.chain.clone()?,
        })
    };
    Some(ShardList {
        keyed_shards,
        shards: shards.iter().take(count).map(entry).collect::<Option<_>>()?,
    })
}

/// A shard is usable when it serves, and is linked with all earlier shards in both directions. An open link to
/// the first shard has also brought the classes and the policy.
fn is_usable(shard: &Shard, earlier: &[Shard]) -> bool {
    let reaches = |from: &Shard, to: &Shard| from.status.open_links.contains(&to.name);
    ConditionType::Available.is_true_in(&shard.status.conditions)
        && earlier.iter().all(|other| reaches(shard, other) && reaches(other, shard))
}

/// The ConfigMap with the list. It outlives the ledger if the volumes do.
pub(super) fn config_map(ledger: &ShardedLedger, list: &ShardList, shards: &[Shard]) -> Value {
    let template = &ledger.spec.template;
    let mut external = list.clone();
    for (entry, shard) in external.shards.iter_mut().zip(shards) {
        entry.urls.clone_from(&shard.external_urls);
    }
    let mut object = to_json(parts::config_map([
        (SHARDS_KEY, Some(list.text())),
        ("external.json", (!ledger.spec.external_urls.is_empty()).then(|| external.text())),
        ("ca.crt", template.api.tls.as_ref().and_then(|tls| tls.ca_bundle.clone())),
    ]));
    object["metadata"] = metadata(ledger, &shard_list(&ledger.name_any()));
    if template.storage.retention.when_deleted == Retention::Retain {
        object["metadata"]["ownerReferences"].take();
    }
    remove_nulls(&mut object);
    object
}
