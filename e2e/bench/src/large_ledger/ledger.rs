//! The directory of a generated ledger of one validator, which is kept between runs.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::ensure;
use cairn_base::files::open_uncached;
use cairn_ledger::ids::TransactionId;

use super::generator::{generate, transactions_per_asset};
use crate::{
    certifier::{self, Certifier},
    clock::now,
    corpus::{self, Holding},
    progress::say,
};

pub(super) struct Ledger {
    /// The number of generated transactions.
    pub(super) transactions: usize,
    pub(super) directory: PathBuf,
}

impl Ledger {
    /// Generates the ledger, unless an earlier run has left all of it in `parent`.
    pub(super) fn open(parent: &Path, transactions: usize) -> anyhow::Result<Self> {
        let directory = parent.join(format!("ledger-{transactions}"));
        let ledger = Self { transactions, directory };
        if ledger.spent_count().exists() {
            return Ok(ledger);
        }
        let shown = ledger.directory.display();
        ensure!(!ledger.directory.exists(), "{shown} is incomplete: remove it");
        say(&format!("generating {shown}"));
        let start = now();
        fs::create_dir_all(ledger.data())?;
        generate(&ledger)?;
        fs::write(ledger.directory.join("genesis.json"), Certifier::new(1)?.genesis.to_json())?;
        cairn_keys::save(ledger.directory.join("member.key"), &certifier::member_key(0))?;
        cairn_keys::save(ledger.data().join("consensus.key"), &certifier::consensus_key(0))?;
        fs::write(ledger.spent_count(), "0")?;
        say(&format!("  {:.1} s", start.elapsed().as_secs_f64()));
        Ok(ledger)
    }

    /// The validator's data directory.
    pub(super) fn data(&self) -> PathBuf {
        self.directory.join("data")
    }

    /// The file with the generator's unspent outputs.
    pub(super) fn outputs(&self) -> PathBuf {
        self.directory.join("outputs")
    }

    /// Generated outputs from all over the ledger, which no earlier call has returned.
    pub(super) fn take_outputs(&self, count: usize) -> anyhow::Result<Vec<Holding>> {
        let file = fs::read(self.outputs())?;
        let (ids, _) = file.as_chunks::<32>();
        let assets = ids.len() / 2;
        let spent: usize = fs::read_to_string(self.spent_count())?.parse()?;
        ensure!(
            spent + count <= assets,
            "{} has only {} old outputs left: remove it, and it is generated again",
            self.directory.display(),
            assets - spent
        );
        fs::write(self.spent_count(), (spent + count).to_string())?;
        let stride = corpus::stride(assets);
        let transfers = transactions_per_asset(self.transactions) - 1;
        let holding = |number: usize| {
            let asset = number * stride % assets;
            let [first, last] = [ids[2 * asset], ids[2 * asset + 1]].map(TransactionId);
            Holding::of_transfer(first, last, asset + transfers)
        };
        Ok((spent..spent + count).map(holding).collect())
    }

    /// Drops the validator's files from the page cache.
    pub(super) fn evict(&self) {
        evict(&self.data());
    }

    /// The file with the number of outputs that were taken. It is written last.
    fn spent_count(&self) -> PathBuf {
        self.directory.join("spent")
    }
}

/// It ignores errors, because a running validator may remove files.
fn evict(path: &Path) {
    if let Ok(entries) = fs::read_dir(path) {
        entries.flatten().for_each(|entry| evict(&entry.path()));
    } else {
        // Pages that are not written yet would stay.
        let _ = fs::File::open(path).and_then(|file| file.sync_data());
        let _ = open_uncached(path);
    }
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, sync::Arc};

    use cairn_ledger::{
        execution::{Outcome, candidates, decide},
        federation::FederationTip,
        work::Meter,
    };
    use cairn_store::{Store, StoreReader};

    use super::{super::generator::open_store, *};

    #[test]
    fn a_generated_store_opens_and_each_of_its_outputs_can_be_spent_once() -> anyhow::Result<()> {
        let parent = std::env::temp_dir().join(format!("cairn-ledger-{}", std::process::id()));
        let mut holdings = Ledger::open(&parent, 200)?.take_outputs(60)?;
        let ledger = Ledger::open(&parent, 200)?;
        holdings.extend(ledger.take_outputs(40)?);
        assert!(ledger.take_outputs(1).is_err(), "all outputs were taken");

        let store = open_store(&ledger.data())?;
        assert_eq!(store.state_with_past()?.root(), store.tip().state_root);
        let transfers = holdings.iter().map(|holding| holding.spend_only("", 0).bytes.into());
        let transfers = Vec::from_iter(transfers.collect::<BTreeSet<Arc<[u8]>>>());
        let federation = FederationTip::founded(&Certifier::new(1)?.genesis);
        let decided = decide(
            |reads| store.view(reads),
            &federation.electorate(),
            0,
            &candidates(&transfers, |_| None),
            Meter::unlimited(),
        )?;
        assert_eq!(decided.unwrap().outcomes, vec![Outcome::Committed; 100]);
        drop(store);
        Ok(fs::remove_dir_all(parent)?)
    }
}
