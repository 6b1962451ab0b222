//! Gives the state its past when protocol 4 begins, before the node executes a block of that protocol.
//!
//! That needs the ids of all blocks and the index, so the node may have to wait for other validators. It fetches ids
//! and damaged blocks meanwhile. A single validator without a backup has nothing to wait for, and ends instead.

use std::{sync::Arc, time::Duration};

use cairn_base::exit::{ExitCode, Failure};
use cairn_chain::{fetch::BlockSource, repair::Repair};
use cairn_history::History;
use cairn_pruning::Pruner;
use cairn_store::{Store, StoreError, TipAndState};
use tokio::{task::block_in_place, time::sleep};

use crate::{LOG_TARGET, block_tree, epoch::Node, store_failure};

const RETRY_AFTER: Duration = Duration::from_millis(250);

const FETCHES_IDS: &str = "it fetches the ids of old blocks, which protocol 4 needs";
const LOST_IDS: &str = "protocol 4 needs the ids of old blocks, which this validator has lost, and there is no other one: name a backup in `retention.backup`, or restore one";

/// Adds the past to the store of one node.
pub(crate) struct Past<'a> {
    store: &'a dyn Store,
    history: &'a History,
    /// Whether this node is the only validator.
    is_alone: bool,
    /// Set if the node takes lost ids from a backup. The pruner has the last failure of that.
    pruner: Option<&'a Pruner>,
}

impl<'a> Past<'a> {
    pub(crate) fn new(node: &'a Node, history: &'a History) -> Self {
        let own_key = node.member_key.public();
        let is_alone = history
            .epoch()
            .set
            .validators()
            .iter()
            .all(|validator| validator.member_key == own_key);
        let pruner = node.config.pruning_backup().map(|_| &*node.pruner);
        Self { store: &*node.store, history, is_alone, pruner }
    }

    /// Adds the past if the next block needs it. Returns what the node has to wait for, if anything.
    pub(crate) fn try_add(&self) -> Result<Option<String>, Failure> {
        let store = self.store;
        let TipAndState { tip, state } = self.store.tip_and_state();
        if !self.history.rules().commits_to_past() || state.blocks().is_some() {
            return Ok(None);
        }
        // The result is false while ids of old blocks are missing.
        let add = || -> Result<bool, StoreError> {
            let tree = store.block_tree();
            tree.catch_up(store)?;
            match tree.frontier(tip.height) {
                Err(StoreError::Unreachable(_)) => Ok(false),
                Err(error) => Err(error),
                Ok(_) => cairn_store::add_past(store).map(|()| true),
            }
        };
        match block_in_place(add) {
            Ok(true) => Ok(None),
            Ok(false) if self.is_alone && self.pruner.is_none() => {
                Err(Failure::new(ExitCode::Corrupt, LOST_IDS))
            }
            Ok(false) => Ok(Some(match self.pruner.and_then(Pruner::ids_failure) {
                Some(why) => format!("{FETCHES_IDS}; {why}"),
                None => FETCHES_IDS.to_owned(),
            })),
            Err(error @ StoreError::Damaged { .. }) if self.is_alone => Err(store_failure(error)),
            Err(error)
                if error.is_transient()
                    || matches!(error, StoreError::Full { may_retry: true, .. }) =>
            {
                Ok(Some(format!("it reads all rows for protocol 4: {error}")))
            }
            Err(error) => Err(store_failure(error)),
        }
    }

    /// Tries until it has succeeded, and reports why it waits. A [`Repair`] must run meanwhile.
    pub(crate) async fn add(
        &self,
        source: &dyn BlockSource,
        report: impl Fn(String),
    ) -> Result<(), Failure> {
        let mut has_warned = false;
        while let Some(why) = self.try_add()? {
            if !has_warned {
                has_warned = true;
                tracing::warn!(target: LOG_TARGET, %why, "protocol 4 cannot begin here yet");
            }
            report(why);
            sleep(RETRY_AFTER).await;
            let set = &self.history.epoch().set;
            let height = self.store.tip().height;
            // The next attempt finds out whether ids are still missing.
            let _ = block_tree::complete(self.store, source, set, height).await;
        }
        Ok(())
    }

    /// Does [`Self::add`] while it runs a repair, because a validator's own repairs begin only with its chain.
    pub(crate) async fn add_while_repairing(
        &self,
        repair: Repair,
        report: impl Fn(String),
    ) -> Result<(), Failure> {
        let source = Arc::clone(&repair.source);
        tokio::select! {
            added = self.add(&*source, report) => added,
            () = repair.run() => unreachable!("repairs go on until they are dropped"),
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use cairn_chain::fetch::Fetch;
    use cairn_ledger::{
        block::Block,
        encoding::Writer,
        ids::{Height, Peer},
    };
    use cairn_mesh::AskError;
    use cairn_store::{memory::MemoryStore, testing::Federation};
    use tokio::sync::Notify;

    use super::*;

    /// A validator that has one block, and no ids.
    struct Holder(Arc<Block>);

    #[async_trait::async_trait]
    impl BlockSource for Holder {
        fn reachable(&self) -> Vec<Peer> {
            vec![1]
        }

        async fn fetch(&self, peer: Peer, request: Fetch) -> Result<Bytes, AskError> {
            let Fetch::Blocks { .. } = request else { return Err(AskError::Silent(peer)) };
            let mut writer = Writer::default();
            writer.bytes(&self.0.encode(4));
            Ok(writer.finish().into())
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_validator_repairs_blocks_while_it_waits_and_a_single_one_does_not_wait() {
        let federation = Federation::new(4);
        let upgraded = Federation::newest(4);
        let memory = Arc::new(MemoryStore::new(&federation.genesis));
        let store: Arc<dyn Store> = Arc::<MemoryStore>::clone(&memory);
        let [_, _, last] = [(); 3].map(|()| federation.commit(&*store, &[]));
        store.prune(Height(2)).unwrap();
        memory.faults.write().damaged = vec![Height(3)];
        let history = History::founded(&upgraded.genesis);
        let past = |is_alone| Past { store: &*store, history: &history, is_alone, pruner: None };
        assert_eq!(past(true).try_add().unwrap_err().message, LOST_IDS);
        let chain = federation.genesis.chain();
        let pruner = Pruner::new(Arc::clone(&store), chain, None, Arc::default()).unwrap();
        let with_backup = Past { pruner: Some(&pruner), ..past(true) };
        assert_eq!(with_backup.try_add().unwrap().as_deref(), Some(FETCHES_IDS));

        let repaired = Arc::new(Notify::new());
        let voters = Arc::new(History::founded(&federation.genesis));
        let written = Arc::clone(&repaired);
        let repair = Repair {
            source: Arc::new(Holder(last)),
            store: Arc::clone(&store),
            write: Arc::new(move |_| {
                written.notify_one();
                Ok(())
            }),
            history: Box::new(move || Arc::clone(&voters)),
            log: cairn_chain::repair::log,
        };
        let waiting = past(false);
        tokio::select! {
            added = waiting.add_while_repairing(repair, drop) => panic!("it lacks ids: {added:?}"),
            () = repaired.notified() => {}
        }
    }
}
