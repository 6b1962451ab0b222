//! The part of a running validator in the recovery of its chain. [`cairn_ledger::recovery`] has the
//! rules.
//!
//! This file has what the validator does itself: it reports, approves and signs. `coordination` asks all
//! validators for these, to make a document and to complete it; `peers` has their requests, `record`
//! the durable promise, and `automatic` the recovery without commands. `branch_check` and `fork` stop a
//! validator whose blocks a recovery has abandoned. `unknown_peers` keeps a validator that lacks blocks from
//! abandoning those of a member that joined later.

mod automatic;
mod branch_check;
mod coordination;
pub(crate) mod fork;
mod peers;
mod record;
mod spare_key;
mod unknown_peers;

use std::{path::PathBuf, sync::Arc, time::Duration};

use cairn_api::{ApprovalRequest, NodeStatus, Recovery, RecoveryRequest};
use cairn_chain::{executor::Executor, runtime::ChainHandle};
use cairn_consensus::ValidatorIndex;
use cairn_keys::member::{MemberKey, SignerError};
use cairn_ledger::{
    genesis::Validator,
    ids::{Height, PublicKey},
    recovery::{Document, Terms},
    transaction,
    validator_set::ValidatorSet,
    vote::is_quorum,
};
use cairn_mempool::{ClientId, Mempool};
use cairn_mesh::{Mesh, Peer};
use cairn_query::Query;
use cairn_store::Store;
use parking_lot::{Mutex, RwLock};
use tokio::{sync::watch, task::block_in_place};

pub use self::record::signed_by_earlier_version;
pub(super) use self::{
    automatic::recover_when_due,
    branch_check::{BranchCheck, first_difference},
    spare_key::adopt_spare_key,
    unknown_peers::UnknownPeers,
};
use self::{
    peers::Report,
    record::{Approver, PromiseFile},
};
use crate::{backup_check::BackupStanding, status::has_lost_tip};

/// How long validators that have started together take to check their signatures and elect a leader.
const QUORUM_AFTER_START_WITHIN: Duration = Duration::from_secs(8);

/// What a recovery needs of the running epoch.
pub(super) struct RecoveryEpoch {
    pub(super) chain: ChainHandle,
    pub(super) mesh: Arc<Mesh>,
    pub(super) set: Arc<ValidatorSet>,
    /// `None` if this process is no validator.
    pub(super) me: Option<ValidatorIndex>,
    /// The consensus key on this validator's volume.
    pub(super) consensus_key: PublicKey,
    /// The first height at which it may sign with that key; `None` if there is none.
    pub(super) signs_from: Option<Height>,
    /// The highest block that was ever stored here, by the journal or the store.
    pub(super) highest_stored_height: Height,
    pub(super) unknown_peers: Arc<UnknownPeers>,
}

impl RecoveryEpoch {
    fn is_me(&self, peer: Peer) -> bool {
        self.me.is_some_and(|me| me.peer() == peer)
    }

    fn own(&self) -> Result<&Validator, String> {
        let own = self.me.map(|me| me.validator(&self.set));
        own.ok_or_else(|| "this node is no validator of the chain: ask one that is".to_owned())
    }
}

pub(super) struct ChainRecovery {
    data: PathBuf,
    member: MemberKey,
    query: Arc<Query>,
    store: Arc<dyn Store>,
    status: watch::Receiver<NodeStatus>,
    backup: watch::Receiver<BackupStanding>,
    epoch: RwLock<Option<Arc<RecoveryEpoch>>>,
    promise: PromiseFile,
    /// The document that this validator would make now, while it approves one without its member; and
    /// the validators that do so too.
    expected: Mutex<Option<(Document, Vec<Peer>)>>,
    /// Why the recovery without commands does not go on.
    problem: Mutex<Option<String>>,
}

impl std::fmt::Debug for ChainRecovery {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "ChainRecovery({})", self.member.public())
    }
}

impl ChainRecovery {
    pub(super) fn new(
        data: PathBuf,
        member: MemberKey,
        query: Arc<Query>,
        store: Arc<dyn Store>,
        status: watch::Receiver<NodeStatus>,
        backup: watch::Receiver<BackupStanding>,
    ) -> Self {
        let promise = PromiseFile::open(&data);
        Self {
            data,
            member,
            query,
            store,
            status,
            backup,
            epoch: Default::default(),
            promise,
            expected: Default::default(),
            problem: Default::default(),
        }
    }

    /// An epoch has begun. After a recovery, the transactions of the blocks that it discarded are
    /// submitted again.
    pub(super) fn begin(&self, epoch: RecoveryEpoch, mempool: &Mempool) {
        *self.epoch.write() = Some(Arc::new(epoch));
        (*self.expected.lock(), *self.problem.lock()) = (None, None);
        let height = self.query.height();
        if self.query.history().recoveries().last() == Some(&height) {
            let discarded = block_in_place(|| self.promise.discarded_transactions(height));
            let parsed = transaction::parse_all(&discarded, cairn_ledger::json::Strictness::Strict);
            let admitted = transaction::admit(parsed.into_iter().flatten().collect());
            let _ = mempool.submit_all(
                ClientId::Node,
                admitted.into_iter().flatten().map(Arc::new).collect(),
                None,
            );
        }
    }

    /// The last height at which this validator has promised not to vote.
    pub(super) fn promised(&self) -> Option<Height> {
        self.promise.height()
    }

    /// What a person has to know about a recovery of the block after `tip`, in one sentence.
    pub(super) fn notice(&self, tip: Height) -> Option<String> {
        let signed = (self.promised() == Some(tip.next())).then(|| {
            format!(
                "a recovery of block {} is signed here and not complete: apply it, or make a new one with `cairn federation recover`",
                tip.next()
            )
        });
        let problem = self.problem.lock().clone();
        problem.map(|why| format!("the automatic recovery waits: {why}")).or(signed)
    }

    fn epoch(&self) -> Result<Arc<RecoveryEpoch>, String> {
        self.epoch.read().clone().ok_or_else(|| "the validator is starting: try again".to_owned())
    }

    fn executor(&self) -> Executor {
        Executor::new(Arc::clone(&self.store), self.query.history().tip())
    }

    /// Whether the chain goes on, as seen from here, whatever the validators do that are left out.
    fn sees_quorum(&self, without: &[String]) -> bool {
        let status = self.status.borrow();
        let voting = status.voting_validators.iter().filter(|name| !without.contains(name));
        let power = voting.filter_map(|name| status.voting_power.get(name)).sum();
        status.quorum && is_quorum(power, status.voting_power.values().sum())
    }

    fn register(&self, key: &PublicKey) -> Result<Option<Vec<u8>>, SignerError> {
        let federation = self.query.history().tip();
        let height = self.query.height();
        self.member.sign_with(|it| federation.record().registration_for_recovery(key, height, it))
    }

    /// The registration of the consensus key on the volume, if the chain knows another one.
    fn own_registration(&self, without: &[String]) -> Result<Option<Vec<u8>>, String> {
        let epoch = self.epoch()?;
        let key = epoch.consensus_key;
        let is_new = epoch.own().is_ok_and(|known| known.consensus_key != key)
            && !self.query.history().tip().record().is_retired(&key);
        // While the chain goes on, it is of no use, and would cost a signature for each block.
        let is_wasted = self.member.signer().is_some() && self.sees_quorum(without);
        Ok(if is_new && !is_wasted { self.register(&key)? } else { None })
    }

    /// What a document has to take into account of this validator.
    fn report(&self, without: &[String]) -> Result<Report, String> {
        let epoch = self.epoch()?;
        let tip = self.store.tip();
        let promised = self.promise.read(tip.height.next())?;
        let mut precommitted = epoch.chain.precommitted().map_err(|error| error.to_string())?;
        precommitted.extend(&promised.precommitted);
        // A promise ends with the next block.
        let next = tip.height.next();
        let needed = if self.promised() == Some(next) { next.next() } else { next };
        let lacks_blocks = epoch.highest_stored_height > tip.height || has_lost_tip(&*self.store);
        Ok(Report {
            height: tip.height,
            block: tip.block,
            pruned_to: self.store.pruned_to(),
            quorum: self.sees_quorum(without),
            registration: self.own_registration(without)?.map(hex::encode),
            round: promised.round(),
            lock: promised.lock,
            precommitted,
            // A journal that is ahead of the store may have votes for the branch that the recovery abandons.
            can_sign: epoch.signs_from.is_some_and(|from| from <= needed) && !lacks_blocks,
            is_retired: self.query.history().tip().record().is_retired(&epoch.consensus_key),
            lost_blocks: lacks_blocks || self.backup.borrow().has_evidence(),
            is_due: self.expected.lock().is_some(),
        })
    }

    /// The registration of a second consensus key, which replaces the first if a recovery names it.
    fn spare_registration(&self) -> Result<Vec<u8>, String> {
        self.check_no_quorum(&[])?;
        let key = spare_key::make(&self.data, self.query.history().tip().record())?;
        self.register(&key)?.ok_or_else(|| "no key can be registered".to_owned())
    }

    fn check_no_quorum(&self, without: &[String]) -> Result<(), String> {
        if self.sees_quorum(without) {
            Err("it sees a quorum: the federation goes on without a recovery".to_owned())
        } else {
            Ok(())
        }
    }

    /// Fails if a peer that the chain here does not know may have later blocks. A quorum rules that out.
    fn check_unknown_peers(&self, epoch: &RecoveryEpoch) -> Result<(), String> {
        if self.sees_quorum(&[]) { Ok(()) } else { epoch.unknown_peers.check(self.query.height()) }
    }

    /// Checks that a document continues the chain as it is here. Returns its terms.
    fn examine<'a>(&self, document: &'a Document) -> Result<&'a Terms, String> {
        let block = document.block().map_err(|error| error.to_string())?;
        if document.chain_id != self.query.genesis().chain() {
            return Err(format!("the document is of another chain: {}", document.chain_id));
        }
        let after = self.executor().examine_recovery(&block);
        let after = after
            .map_err(|why| format!("{why}: if the chain is still stuck, make a new document"))?;
        if after.set().validators() != document.validators {
            return Err("the document names other validators than its block".to_owned());
        }
        document.terms().ok_or_else(|| {
            "an earlier version made this document, and its signers promise nothing: make a new one"
                .to_owned()
        })
    }

    /// Promises not to vote, and approves.
    fn approve_here(&self, mut document: Document, by: Approver) -> Result<Document, String> {
        let epoch = self.epoch()?;
        let terms = self.examine(&document)?;
        if !document.is_approved() {
            self.check_no_quorum(&terms.without)?;
            self.check_unknown_peers(&epoch)?;
        }
        if document.proven_round().is_none() {
            self.check_own_key(&epoch, &document)?;
        }
        self.promise.approve(&document, by, &epoch.chain)?;
        self.member
            .sign_with(|member| document.approve(member))?
            .map_err(|error| error.to_string())?;
        tracing::warn!(target: "cairn_node::node", height = document.height.next().0, "casts no vote at the height of a recovery");
        Ok(document)
    }

    /// Refuses a document that gives this validator a key which is not on its volume.
    fn check_own_key(&self, epoch: &RecoveryEpoch, document: &Document) -> Result<(), String> {
        let name = &epoch.own()?.name;
        let changes = document.changes().map_err(|error| error.to_string())?;
        let here = [Some(epoch.consensus_key), spare_key::read(&self.data)];
        match changes.iter().find(|(of, key)| of == name && !here.contains(&Some(*key))) {
            Some((_, key)) => Err(format!(
                "the document gives {name} the consensus key {key}, which is not on this volume: make a new document"
            )),
            None => Ok(()),
        }
    }

    /// Signs the certificate of a document that all have approved who are not left out.
    fn sign_here(&self, mut document: Document) -> Result<Document, String> {
        let epoch = self.epoch()?;
        self.examine(&document)?;
        if !document.is_approved() || !document.awaited().is_empty() {
            return Err("not all validators have approved it".to_owned());
        }
        self.promise.sign(&document, &epoch.chain)?;
        self.member
            .sign_with(|member| document.sign(member))?
            .map_err(|error| error.to_string())?;
        Ok(document)
    }
}

#[async_trait::async_trait]
impl Recovery for ChainRecovery {
    fn consensus_key(&self) -> Option<PublicKey> {
        Some(self.epoch().ok()?.consensus_key)
    }

    fn registration(&self) -> Option<Vec<u8>> {
        block_in_place(|| self.own_registration(&[])).ok()?
    }

    async fn document(&self, request: RecoveryRequest) -> Result<Document, String> {
        let mut reports = self.survey(&request.without).await?;
        // Intact validators that have just started see no quorum for a moment.
        if reports.iter().all(|(_, report)| report.can_sign && report.round.is_none()) {
            tokio::time::sleep(QUORUM_AFTER_START_WITHIN).await;
            reports = self.survey(&request.without).await?;
        }
        self.draft(&reports, request).await
    }

    fn approve(&self, request: ApprovalRequest) -> Result<Document, String> {
        if !request.is_signed_by(self.member.public()) {
            return Err(
                "the request is not signed with the member key of this validator".to_owned()
            );
        }
        block_in_place(|| {
            if request.replace {
                self.promise.forget_earlier_version()?;
            }
            self.approve_here(request.document, Approver::Member)
        })
    }

    async fn apply(&self, document: &Document) -> Result<Height, String> {
        self.complete(document.clone()).await
    }
}

/// The height of the last recovery that the validator of a data directory has approved.
pub(crate) fn promised_in(data: &std::path::Path) -> Option<Height> {
    PromiseFile::open(data).height()
}
