//! Opens the store, and what is read from it: the history of the validators and the indexes.

use std::sync::Arc;

use cairn_accounts::{Accounts, AccountsSettings};
use cairn_base::exit::Failure;
use cairn_history::History;
use cairn_ledger::{genesis::Genesis, ids::Height};
use cairn_query::Query;
use cairn_search::Search;
use cairn_store::{DamagedBlocks, Findings, Store, StoreError, embedded::Embedded};
use cairn_telemetry::metrics::Metrics;

use super::{Tikv, trust};
use crate::{
    CannotStart,
    config::{Config, StoreKind},
    store_failure,
};

/// Opens the store of a validator that does not run.
///
/// # Errors
/// One sentence, and the exit code for it.
pub fn open_store(config: &Config, genesis: &Arc<Genesis>) -> Result<Arc<dyn Store>, Failure> {
    let cluster = config.tikv.as_ref().filter(|_| config.store == StoreKind::Tikv);
    let metrics = Arc::default();
    let tikv = match cluster {
        Some(cluster) => Some(Tikv::open(cluster, genesis.chain(), &metrics)?),
        None => None,
    };
    Ok(store(
        config,
        genesis,
        tikv.as_ref(),
        &metrics,
        DamagedBlocks::Refuse,
        &Findings::ignored(),
    )?)
}

pub(super) fn store(
    config: &Config,
    genesis: &Arc<Genesis>,
    tikv: Option<&Tikv>,
    metrics: &Metrics,
    damaged: DamagedBlocks,
    findings: &Findings,
) -> Result<Arc<dyn Store>, CannotStart> {
    if let (StoreKind::Tikv, Some(tikv)) = (config.store, tikv) {
        return tikv.store(&config.data, genesis, &config.name, findings);
    }
    let opened = Embedded::open_recording(&config.data, Arc::clone(genesis), damaged, findings);
    let opened = opened.map_err(|error| {
        let alone = genesis.validators().len() == 1;
        let advice = match alone {
            true => "no other validator has the blocks of this chain: put the file back from a backup, or make a new data directory of an exported ledger with `cairn import`",
            false => "start the validator: it fetches what is damaged from the others",
        };
        match error {
            StoreError::Corrupt { .. } => CannotStart::Other(store_failure(error).advise(advice)),
            _ => error.into(),
        }
    })?;
    opened.count_snapshots(metrics.snapshot.clone());
    Ok(Arc::new(opened))
}

/// Reads the history of the validators, and checks it against the trust file.
pub(crate) fn read_history(
    config: &Config,
    genesis: &Arc<Genesis>,
    store: &dyn Store,
) -> Result<Arc<History>, Failure> {
    let history = History::read(store, genesis, &config.data).map_err(store_failure)?;
    let history = history.pruning(config.retention.is_some() || store.pruned_to().0 > 0);
    let history = trust::apply(config, history, store)?;
    history.keep_missing(store);
    Ok(Arc::new(history))
}

/// Such a node keeps no index of searches or accounts, because both need all blocks.
fn prunes(config: &Config, store: &dyn Store) -> bool {
    config.retention.is_some() || store.pruned_to() > Height(0)
}

pub(super) fn open_accounts(
    config: &Config,
    store: &Arc<dyn Store>,
    metrics: &Arc<Metrics>,
) -> Result<Arc<Accounts>, Failure> {
    let directory = config.data.join(cairn_accounts::DIRECTORY);
    if prunes(config, &**store) {
        return Accounts::pruned(&directory).map(Arc::new).map_err(store_failure);
    }
    let directory = Some(directory);
    let settings = AccountsSettings { directory, always_current: config.accounts_always_current };
    let accounts = Accounts::open(settings, store.clone(), Arc::clone(metrics));
    Ok(Arc::new(accounts.map_err(store_failure)?))
}

pub(super) fn open_search(
    config: &Config,
    store: &Arc<dyn Store>,
    query: &Query,
    metrics: &Arc<Metrics>,
) -> Result<Arc<Search>, Failure> {
    let (store, metrics) = (Arc::clone(store), Arc::clone(metrics));
    let (directory, mut off) = (config.data.join("search"), config.search_off.clone());
    if prunes(config, &*store) {
        cairn_search::remove_index(&directory).map_err(Failure::general)?;
        off.get_or_insert_default();
    }
    if let Some(off) = off {
        let tip = query.history().tip();
        let is_known = |name: &String| {
            tip.set().validators().iter().any(|it| it.name == *name)
                || tip.record().observers().iter().any(|it| it.name == *name)
        };
        if !off.nodes.is_empty() && !off.nodes.iter().any(is_known) {
            let subject = off.nodes.join(",");
            tracing::warn!(target: "cairn_node::node", subject, "the search index is off, and search_on names no known validator or observer");
        }
        metrics.search_off.set(1);
        return Ok(Arc::new(Search::switched_off(store, off)));
    }
    let search = Search::open(&directory, store, metrics);
    Ok(Arc::new(search.map_err(store_failure)?))
}
