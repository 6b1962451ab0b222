//! Opens what is read from the store: the history of the validators and the indexes.

use std::sync::Arc;

use cairn_accounts::{Accounts, AccountsSettings};
use cairn_archive::backup::blocks_at;
use cairn_base::exit::{ExitCode, Failure};
use cairn_history::History;
use cairn_ledger::{genesis::Genesis, ids::Height};
use cairn_query::Query;
use cairn_search::Search;
use cairn_store::{Store, StoreError};
use cairn_telemetry::metrics::Metrics;

use super::trust;
use crate::{LOG_TARGET, config::Config, purge::SearchPurges, store_failure};

/// Reads the history of the validators, and checks it against the trust file.
pub(crate) fn read_history(
    config: &Config,
    genesis: &Arc<Genesis>,
    store: &dyn Store,
) -> Result<Arc<History>, Failure> {
    let history = read_or_restore_history(config, genesis, store)?;
    let history = history.pruning(config.retention.is_some() || store.pruned_to().0 > 0);
    let history = trust::apply(config, history, store)?;
    history.keep_missing(store);
    Ok(Arc::new(history))
}

/// Reads the history. If its copies of pruned blocks are lost, restores them from the backup first.
pub(crate) fn read_or_restore_history(
    config: &Config,
    genesis: &Arc<Genesis>,
    store: &dyn Store,
) -> Result<History, Failure> {
    let read = || History::read(store, genesis, &config.data);
    let history = read();
    if let Err(StoreError::Corrupt { .. }) = &history {
        check_first_protocol(config, genesis, store)?;
    }
    match (history, config.pruning_backup()) {
        (Err(lost @ StoreError::Corrupt { .. }), Some(place)) if store.pruned_to() > Height(0) => {
            History::restore_copies(store, genesis, &config.data, &blocks_at(place, genesis))
                .map_err(|why| {
                    store_failure(lost).advise(&format!("reading the backup has failed: {why}"))
                })?;
            read().map_err(store_failure)
        }
        (history, _) => history.map_err(store_failure),
    }
}

/// Released programs overlook the protocol in the salt of a genesis, and begin its chain with protocol 3.
fn check_first_protocol(
    config: &Config,
    genesis: &Genesis,
    store: &dyn Store,
) -> Result<(), Failure> {
    let Some(earlier) = genesis.without_later_protocol() else { return Ok(()) };
    if History::read(store, &earlier, &config.data).is_err() {
        return Ok(());
    }
    let named = genesis.protocol();
    let actual = earlier.protocol();
    let why = format!(
        "the genesis names protocol {named}, but validators of an earlier version began this chain with protocol {actual}: add the field \"protocol\": {actual} to {} on every node",
        config.genesis.display()
    );
    Err(Failure::new(ExitCode::Genesis, why))
}

/// Whether the node cannot read some old blocks. It then keeps no index of searches or accounts, because both need all blocks.
fn lacks_history(config: &Config, store: &dyn Store) -> bool {
    let prunes_without_backup = config.retention.is_some() && config.history_backup().is_none();
    prunes_without_backup || store.pruned_to() > Height(0)
}

pub(super) fn open_accounts(
    config: &Config,
    store: &Arc<dyn Store>,
    metrics: &Arc<Metrics>,
) -> Result<Arc<Accounts>, Failure> {
    let directory = config.data.join(cairn_accounts::DIRECTORY);
    if lacks_history(config, &**store) {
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
    let store = Arc::clone(store);
    let metrics = Arc::clone(metrics);
    let directory = config.data.join("search");
    let mut off = config.search_off.clone();
    if lacks_history(config, &*store) {
        cairn_search::remove_index(&directory).map_err(Failure::general)?;
        off.get_or_insert_default();
    }
    if let Some(off) = off {
        let tip = query.history().tip();
        let is_known = |name: &String| {
            tip.set().validators().iter().any(|validator| validator.name == *name)
                || tip.record().observers().iter().any(|observer| observer.name == *name)
        };
        if !off.nodes.is_empty() && !off.nodes.iter().any(is_known) {
            let subject = off.nodes.join(",");
            tracing::warn!(target: LOG_TARGET, subject, "the search index is off, and search_on names no known validator or observer");
        }
        metrics.search_off.set(1);
        return Ok(Arc::new(Search::switched_off(store, off)));
    }
    SearchPurges::in_directory(&config.data).remove_older_index().map_err(store_failure)?;
    let search = Search::open(&directory, query.visible_store(), metrics);
    Ok(Arc::new(search.map_err(store_failure)?))
}
