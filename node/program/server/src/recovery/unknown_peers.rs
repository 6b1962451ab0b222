//! The peers that the configuration names and the chain here does not.
//!
//! Such a peer may have joined in a block that this validator lacks. A recovery asks only the validators of the
//! last block here, so it would abandon the blocks of that peer. It waits until the peer reports no later block.
//!
//! The report is not authenticated. A false one delays the recovery until the peer is removed from the
//! configuration, or hides blocks as a validator can.

use std::{collections::BTreeMap, path::PathBuf, sync::Arc, time::Duration};

use cairn_chain::requests::Request;
use cairn_consensus::reports::Report;
use cairn_history::History;
use cairn_ledger::ids::Height;
use cairn_mesh::Mesh;
use futures_util::future::join_all;
use parking_lot::Mutex;

use crate::{addresses::listed_addresses, config::Config};

const REPORT_WITHIN: Duration = Duration::from_secs(2);

const UNLIST: &str = "Unlist it only if it never was a validator, or its blocks are lost for good: remove it from addresses.toml, or from [peers] and restart. On Kubernetes, remove it from spec.validators or spec.federation.members, which needs no restart";

/// The unknown peers of one epoch.
pub(crate) struct UnknownPeers {
    /// The names of this process, and of all present and former validators.
    known: Vec<String>,
    configured: BTreeMap<String, String>,
    /// It may change while the process runs.
    addresses_file: PathBuf,
    /// The height that each address has reported, if it has answered the last inquiry.
    heights: Mutex<BTreeMap<String, Height>>,
}

impl UnknownPeers {
    pub(crate) fn new(config: &Config, history: &History) -> Arc<Self> {
        let earlier = history.concluded().map(|(height, _)| history.at(height));
        let validators = earlier.chain([&history.epoch().set]).flat_map(|set| set.validators());
        Arc::new(Self {
            known: validators.map(|it| it.name.clone()).chain([config.name.clone()]).collect(),
            configured: config.peers.clone(),
            addresses_file: config.addresses_file(),
            heights: Mutex::default(),
        })
    }

    /// Asks each for its height. An inquiry ends the previous one, so only the task that fetches blocks by
    /// inquiries calls this.
    pub(crate) async fn ask(&self, mesh: &Mesh) {
        let mut asked = Vec::new();
        for address in self.addresses().into_values() {
            asked.push(self.ask_at(mesh, address));
        }
        join_all(asked).await;
    }

    /// Fails with cause and remedy if one of them may have a block after `tip`.
    pub(super) fn check(&self, tip: Height) -> Result<(), String> {
        for (name, address) in self.addresses() {
            let height = self.heights.lock().get(&address).copied();
            let cause = match height {
                Some(height) if height <= tip => continue,
                Some(height) => format!(
                    "It reports {height} blocks, and a recovery now would abandon the later ones. Try again when this validator has copied them. If {name} has pruned them, stop this validator and run `cairn backup restore` here. Without a backup, and if you trust {name}, stop both and copy its data directory here, without `member.key`, `consensus.key` and `journal`"
                ),
                None => format!(
                    "It reports no height at {address}, and may have later blocks, which a recovery now would abandon. Try again when it runs and can be reached. If it runs with an empty volume, it may refuse this validator's key: restore it, or unlist it"
                ),
            };
            return Err(format!(
                "the configuration names the peer {name}, which is no validator in the {tip} blocks here. {cause}. {UNLIST}"
            ));
        }
        Ok(())
    }

    async fn ask_at(&self, mesh: &Mesh, address: String) {
        let answer = mesh.inquire(&address, Request::Report.encode(), REPORT_WITHIN).await;
        let report = answer.and_then(|it| Report::decode(&it.bytes).ok());
        self.record(address, report.map(|it| it.height));
    }

    /// A silent peer may have got blocks since its last report. It holds up a recovery until its next answer.
    /// A validator checks that before it promises anything, so the same document can be signed then.
    fn record(&self, address: String, height: Option<Height>) {
        let mut heights = self.heights.lock();
        match height {
            Some(height) => heights.insert(address, height),
            None => heights.remove(&address),
        };
    }

    /// Their addresses by name.
    fn addresses(&self) -> BTreeMap<String, String> {
        let listed = listed_addresses(&self.addresses_file);
        let mut all = self.configured.clone();
        all.extend(listed.unwrap_or_default());
        all.retain(|name, _| !self.known.contains(name));
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_height_counts_only_while_the_peer_answers() {
        let peers = UnknownPeers {
            known: Vec::new(),
            configured: BTreeMap::from([("erin".to_owned(), "erin:9987".to_owned())]),
            addresses_file: PathBuf::new(),
            heights: Mutex::default(),
        };
        let after = |height: Option<u64>| {
            peers.record("erin:9987".to_owned(), height.map(Height));
            peers.check(Height(5))
        };
        assert_eq!(after(Some(5)), Ok(()));
        let why = after(None).unwrap_err();
        assert!(why.contains("reports no height") && why.contains("Try again"), "{why}");
        assert_eq!(after(Some(5)), Ok(()), "the next answer ends the delay");
        let why = after(Some(6)).unwrap_err();
        assert!(why.contains("reports 6 blocks") && why.contains("spec.validators"), "{why}");
    }
}
