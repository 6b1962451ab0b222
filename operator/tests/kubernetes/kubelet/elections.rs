//! A stand-in for elections: whatever the desired members of a cluster ask for is in force at once.

use std::collections::BTreeMap;

use cairn_api_types::MemberEntry;
use kube::ResourceExt;
use serde_json::Value;

use super::{Inner, Kubelet, State};

/// The validators with a vote, by name.
pub(super) type Elected = BTreeMap<String, MemberEntry>;

impl Kubelet {
    /// From now on the validators of a founded cluster change, and report who has a vote.
    pub(crate) fn hold_elections(&self, cluster: &str) {
        let mut state = self.inner.lock();
        state.watches_down = false;
        let founders = state.genesis[cluster].validators().iter().map(|founder| {
            let entry = MemberEntry {
                consensus_key: founder.consensus_key,
                member_key: founder.member_key,
                address: String::new(),
            };
            (founder.name.clone(), entry)
        });
        let founders = founders.collect();
        state.elected.insert(cluster.into(), founders);
    }

    /// The member key of each validator with a vote.
    pub(crate) fn elected(&self, cluster: &str) -> BTreeMap<String, String> {
        let state = self.inner.lock();
        let elected = state.elected[cluster].iter();
        elected.map(|(name, entry)| (name.clone(), entry.member_key.to_string())).collect()
    }
}

impl Inner {
    pub(super) fn conclude_elections(&self) {
        let mut state = self.lock();
        for map in self.maps.objects() {
            let name = map.name_any();
            let cluster = name.strip_suffix("-desired-federation-members");
            let Some(elected) = cluster.and_then(|name| state.elected.get_mut(name)) else {
                continue;
            };
            let file =
                |key: &str| -> Value { toml::from_str(&map.data.as_ref().unwrap()[key]).unwrap() };
            for (name, entry) in file("members.toml").as_object().unwrap() {
                let key = |field: &str| entry[field].as_str().map(|key| key.parse().unwrap());
                if let Some((consensus_key, member_key)) =
                    key("consensus_key").zip(key("member_key"))
                {
                    let entry = MemberEntry { consensus_key, member_key, address: String::new() };
                    elected.insert(name.clone(), entry);
                }
            }
            for name in file("removals.toml")["validators"].as_array().unwrap() {
                elected.remove(name.as_str().unwrap());
            }
        }
    }
}

impl State {
    /// The names of the validators with a vote.
    pub(super) fn validators(&self, cluster: &str) -> Vec<&String> {
        if let Some(elected) = self.elected.get(cluster) {
            return elected.keys().collect();
        }
        let founders =
            self.genesis.get(cluster).into_iter().flat_map(|genesis| genesis.validators());
        founders.map(|founder| &founder.name).collect()
    }
}
