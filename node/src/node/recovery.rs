//! Recovers the chain of a running validator, after too many others lost their consensus keys.

use std::{sync::Arc, time::Duration};

use cairn_ledger::{
    block::Body,
    ids::{Height, PublicKey},
    recovery::{Document, RecoveryError},
    signature::SigningKey,
};
use cairn_store::Store;
use parking_lot::RwLock;
use tokio::{sync::watch, task::block_in_place};

use super::{NotRecorded, SignedRecovery};
use crate::{
    api::{NodeStatus, Recovery},
    chain::{executor::Executor, shell::BlockInbox},
    query::Query,
};

/// How long storing the block may take.
const STORED_WITHIN: Duration = Duration::from_secs(10);

/// The running chain, which each era replaces.
#[derive(Default)]
pub(super) struct CurrentChain(RwLock<Option<BlockInbox>>);

impl CurrentChain {
    pub(super) fn set(&self, inbox: BlockInbox) {
        *self.0.write() = Some(inbox);
    }
}

pub(super) struct ChainRecovery {
    /// The consensus key on this validator's volume.
    pub(super) consensus_key: PublicKey,
    pub(super) member: SigningKey,
    pub(super) query: Arc<Query>,
    pub(super) store: Arc<dyn Store>,
    pub(super) status: watch::Receiver<NodeStatus>,
    pub(super) chain: CurrentChain,
    pub(super) signed: SignedRecovery,
}

impl std::fmt::Debug for ChainRecovery {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "ChainRecovery({})", self.consensus_key)
    }
}

impl ChainRecovery {
    fn executor(&self) -> Executor {
        Executor::new(Arc::clone(&self.store), self.query.history().tip(), 0)
    }

    pub(super) fn has_quorum(&self) -> bool {
        self.status.borrow().quorum
    }

    /// Signs a recovery that continues the chain as it is here.
    pub(super) fn approve(&self, mut document: Document) -> Result<Document, String> {
        self.check_no_quorum()?;
        let text = |error: RecoveryError| error.to_string();
        let block = document.block().map_err(text)?;
        block_in_place(|| self.executor().examine_recovery(&block))?;
        let recorded =
            block_in_place(|| self.signed.record(block.header.height, block.header.id()));
        recorded.map_err(|why| match why {
            NotRecorded::Another { .. } => format!("{why}: recover by command"),
            NotRecorded::File(why) => why,
        })?;
        document.sign(&self.member).map_err(text)?;
        Ok(document)
    }

    fn check_no_quorum(&self) -> Result<(), String> {
        match self.has_quorum() {
            true => Err("the federation has a quorum: there is nothing to recover".to_owned()),
            false => Ok(()),
        }
    }
}

#[async_trait::async_trait]
impl Recovery for ChainRecovery {
    fn registration(&self) -> Option<Vec<u8>> {
        let federation = self.query.history().tip();
        let member = self.member.public();
        let known = federation.set().validators().iter().find(|it| it.member_key == member)?;
        let is_new = known.consensus_key != self.consensus_key
            && !federation.record().is_retired(&self.consensus_key);
        let register = || {
            let height = self.query.height();
            federation.record().registration(&self.consensus_key, height, &self.member)
        };
        is_new.then(register).flatten()
    }

    fn document(&self, mut registrations: Body) -> Result<Document, String> {
        self.check_no_quorum()?;
        // The same keys give the same document, whoever asks and however often.
        registrations.sort();
        registrations.dedup();
        let draft = || self.executor().recovery(&registrations);
        let (block, federation) = block_in_place(draft)?;
        Ok(Document::new(&block, federation.set()))
    }

    async fn apply(&self, document: &Document) -> Result<Height, String> {
        self.check_no_quorum()?;
        let block = document.block().map_err(|error| error.to_string())?;
        block_in_place(|| self.executor().check_recovery(&block))?;
        let height = block.header.height;
        let chain = self.chain.0.read().clone();
        chain.ok_or("the validator is starting: try again")?.put(block);
        if self.query.reaches(height, STORED_WITHIN).await {
            tracing::warn!(target: "cairn_node::node", height = height.0, "the chain was recovered: it continues with new consensus keys");
            return Ok(height);
        }
        Err("the block was not stored within 10 s: the log of the validator says why".to_owned())
    }
}
