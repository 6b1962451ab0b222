//! Turns verified pages into transactions, and waits for their decision.
//!
//! A round does not wait for the one before it: it is planned as if that were committed. After a refusal it is
//! planned again, alone and from the stored state.

use std::{
    collections::{BTreeSet, HashMap},
    sync::{Arc, Weak},
};

use cairn_api_types::links::{Carried, NoticePage};
use cairn_base::clock::{random, steady_ms};
use cairn_ledger::{
    class::Class,
    execution::{Candidate, candidates},
    ids::{ChainId, Height, OutputReference, TransactionId},
    link::{Evidence, Link, Notice},
    planted,
    registry::Registry,
    rules::{OutputState, Reads},
    signature::SigningKey,
};
use cairn_mempool::{AdmissionMode, Busy, SubmitOutcome};
use cairn_moves::{Attempt, Author, Plan};
use cairn_store::StoreError;
use parking_lot::Mutex;
use tokio::sync::{RwLock, oneshot};

use crate::{LOG_TARGET, Linker, index::Topic};

/// How often a page is planned again after a refusal.
const RETRIES_MAX: usize = 3;

/// Why a page of notices was not carried.
#[derive(Debug, thiserror::Error)]
pub enum CarryError {
    /// There is no page, or it is false.
    #[error("{0}")]
    Page(String),
    /// The rules do not allow a transaction that this node has built.
    #[error("a transaction of this node is invalid: {0}")]
    Invalid(String),
    /// The mempool has no room, not even for a carrier.
    #[error(transparent)]
    Busy(#[from] Busy),
    /// The state cannot be read.
    #[error(transparent)]
    Store(#[from] StoreError),
}

type Entries = HashMap<OutputReference, TransactionId>;

/// The undecided rounds of one link.
#[derive(Default)]
pub(crate) struct Rounds {
    /// First attempts share it.
    turn: RwLock<()>,
    /// The entries that each would write. Whoever plans holds this lock.
    entries: Mutex<Vec<Weak<Entries>>>,
}

/// Transactions in the mempool.
#[derive(Default)]
pub(crate) struct Submitted {
    outcomes: Vec<oneshot::Receiver<SubmitOutcome>>,
    entries: Arc<Entries>,
}

/// A page whose changes have been applied to its link, and whose certificates are valid.
pub(crate) struct VerifiedPage {
    pub(crate) link: Link,
    pub(crate) page: NoticePage,
    /// The advancing or freezing of the link.
    pub(crate) changed: Carried,
}

/// The effect of a page.
pub(crate) struct Delivered {
    pub(crate) carried: Carried,
    /// Whether a transaction was refused, usually because another carrier was faster.
    pub(crate) was_contested: bool,
    /// Whether the last attempt was refused too.
    pub(crate) has_failed: bool,
}

/// The consensus key of a voter, whose tallies no stranger can take; otherwise any key.
pub(crate) struct CarrierKey {
    chain: ChainId,
    key: SigningKey,
    /// The epoch in which the key votes.
    epoch: Option<Height>,
}

impl CarrierKey {
    pub(crate) fn author(&self) -> Author<'_> {
        Author {
            salt: random(),
            reserved: self.epoch.is_some(),
            ..Author::new(self.chain, &self.key)
        }
    }
}

impl Linker {
    /// Verifies a page that a client has fetched, and gets committed what follows from it.
    ///
    /// # Errors
    /// When the page is false, or this node cannot write now.
    pub async fn carry(
        self: &Arc<Self>,
        from: ChainId,
        page: Vec<u8>,
    ) -> Result<Carried, CarryError> {
        Ok(self.deliver(self.verified(from, page).await?).await?.carried)
    }

    pub(crate) async fn verified(
        self: &Arc<Self>,
        from: ChainId,
        bytes: Vec<u8>,
    ) -> Result<VerifiedPage, CarryError> {
        let mut checked =
            self.blocking(move |it| it.check(decoded(from, &bytes)?, Carried::default())).await?;
        while let (VerifiedPage { link, page, changed }, Some(proof)) = checked {
            let decided = decided(proof).await;
            let changed =
                Carried { transactions: changed.transactions + decided.transactions, ..changed };
            let now = self.blocking(move |it| it.link_to(from)).await?;
            if now.is_none_or(|it| it.number == link.number) {
                return Err(CarryError::Invalid(decided.problem.unwrap_or_default()));
            }
            checked = self.blocking(move |it| it.check(page, changed)).await?;
        }
        Ok(checked.0)
    }

    /// The page is verified only if no change of the link was submitted.
    fn check(
        &self,
        mut page: NoticePage,
        changed: Carried,
    ) -> Result<(VerifiedPage, Option<Submitted>), CarryError> {
        let unlinked = || CarryError::Page("this ledger has no link to its chain".to_owned());
        let link = self.link_to(page.chain)?.ok_or_else(unlinked)?;
        self.index.lock().note_validators(&link, &page);
        let trusted =
            page.changes.first().and_then(|_| self.index.lock().validators_of(link.chain));
        let proof =
            self.counterpart(link.chain).seen.lock().check(&link, trusted.as_ref(), &page)?;
        let transaction = proof.as_ref().and_then(|it| self.key().author().prove(&link, it));
        if let Some(Err(why)) = transaction.as_ref().map(|it| self.check_alone(it)).transpose()? {
            return if self.link_to(link.chain)? == Some(link) {
                Err(CarryError::Page(why.to_string()))
            } else {
                self.check(page, changed)
            };
        }
        if transaction.is_none() {
            page.evidence
                .retain(|it| proof.is_none() && link.is_open() && link.accepts(&it.block.header));
        }
        let submitted = transaction.map(|it| self.submit(vec![it])).transpose()?;
        Ok((VerifiedPage { link, page, changed }, submitted))
    }

    pub(crate) async fn deliver(
        self: &Arc<Self>,
        verified: VerifiedPage,
    ) -> Result<Delivered, CarryError> {
        let VerifiedPage { link, page, changed: mut carried } = verified;
        let counterpart = self.counterpart(link.chain);
        let work = Arc::new((link, page.evidence));
        let (link, evidence) = &*work;
        let mut was_contested = false;
        let mut has_failed = false;
        for _ in (0..=RETRIES_MAX).take_while(|_| !evidence.is_empty()) {
            let _turn = if was_contested {
                (None, Some(counterpart.rounds.turn.write().await))
            } else {
                (Some(counterpart.rounds.turn.read().await), None)
            };
            let work = Arc::clone(&work);
            let (submitted, waiting) =
                self.blocking(move |it| it.plan(&work.0, &work.1, was_contested)).await?;
            let Carried { transactions, problem } = decided(submitted).await;
            has_failed = problem.is_some();
            carried.transactions += transactions;
            carried.problem = problem.or(waiting.first().map(|first| {
                format!("{} of its notices wait: {}", waiting.len(), obstacle(link, first))
            }));
            if !has_failed {
                break;
            }
            tracing::debug!(target: LOG_TARGET, link = link.name, why = carried.problem, "plans a delivery again");
            was_contested = true;
        }
        if !link.is_open() {
            carried.problem = Some(format!("the link {} is {}", link.name, link.state));
        }
        self.node
            .metrics
            .link_carried
            .with_label_values(&[&link.name])
            .inc_by(carried.transactions as u64);
        Ok(Delivered { carried, was_contested, has_failed })
    }

    /// Submits a round. Also returns the notices that have to wait.
    fn plan(
        &self,
        link: &Link,
        evidence: &[Evidence],
        is_retry: bool,
    ) -> Result<(Submitted, Vec<Notice>), CarryError> {
        if is_retry && self.link_to(link.chain)?.as_ref() != Some(link) {
            return Ok(Default::default());
        }
        let counterpart = self.counterpart(link.chain);
        let now_ms = steady_ms();
        let mut evidence = evidence.to_vec();
        // An earlier protocol would refuse a replacement. The sweeps after the upgrade find it.
        let inherits = self.node.query.electorate().rules().delegates_signing();
        let is_wanted = |notice: &Notice| {
            !self.is_known_expired(notice, now_ms)
                && (inherits || !matches!(notice, Notice::Replaced(_)))
        };
        evidence.iter_mut().for_each(|it| it.notices.retain(|it| is_wanted(&it.notice)));
        if planted!(CarrierNeverSettles) {
            evidence
                .iter_mut()
                .for_each(|it| it.notices.retain(|it| !matches!(it.notice, Notice::Arrived(_))));
        }
        let mut rounds = counterpart.rounds.entries.lock();
        rounds.retain(|it| it.strong_count() > 0);
        let undecided: Vec<_> = rounds.iter().filter_map(Weak::upgrade).collect();
        let read = |reads: &Reads| {
            let mut view = self.node.store.view(reads)?;
            for (key, state) in &mut view.outputs {
                if let Some(value) = undecided.iter().find_map(|it| it.get(key)) {
                    *state = OutputState::Spent(*value);
                }
            }
            Ok::<_, StoreError>(view)
        };
        let Plan { transactions, waiting, .. } = Registry::with(read, |registry| {
            self.key().author().carry(link, &evidence, registry, Attempt { now_ms, is_retry })
        })?;
        if link.shard {
            let all = evidence.iter().flat_map(|it| &it.notices).map(|it| &it.notice);
            self.note_classes(all.filter(|it| it.record().is_none()).chain(&waiting))?;
        }
        let submitted = self.submit(transactions)?;
        rounds.push(Arc::downgrade(&submitted.entries));
        Ok((submitted, waiting))
    }

    /// An expiry leaves no entry in the state, so a plan would announce it each time.
    fn is_known_expired(&self, notice: &Notice, now_ms: u64) -> bool {
        matches!(notice, Notice::Locked(it) if it.until <= now_ms && self.index.lock().announced(Topic::Move(it.id())).is_some())
    }

    /// Notes which versions of these classes are here, for the next request to the first shard.
    fn note_classes<'a>(
        &self,
        notices: impl Iterator<Item = &'a Notice>,
    ) -> Result<(), StoreError> {
        let names = notices.filter_map(|notice| match notice {
            Notice::Class(text) => Some(Class::parse(text).ok()?.name),
            other => Some(other.record()?.class.as_ref()?.name.clone()),
        });
        for name in names.collect::<BTreeSet<_>>() {
            let version = self.in_registry(|registry, view| registry.version(view, &name))?;
            self.index.lock().add_class(name, version);
        }
        Ok(())
    }

    /// Gives back the shares that are locked for a closed link, and whose deadline is before a time.
    /// Also returns the number of moves that the rules do not refund.
    pub(crate) fn refund(
        &self,
        chain: ChainId,
        before_ms: u64,
    ) -> Result<(Submitted, usize), CarryError> {
        let index = self.index.lock();
        let due = index.open_to(chain).map(|(_, it)| &it.record).filter(|it| it.until < before_ms);
        let due: Vec<_> = due.cloned().collect();
        drop(index);
        let Plan { transactions, waiting, .. } =
            self.in_registry(|registry, _| self.key().author().refund_all(&due, registry))?;
        Ok((self.submit(transactions)?, waiting.len()))
    }

    /// Submits transactions ahead of those of clients.
    pub(crate) fn submit(&self, transactions: Vec<Vec<u8>>) -> Result<Submitted, CarryError> {
        if transactions.is_empty() {
            return Ok(Submitted::default());
        }
        let body: Vec<_> = transactions.into_iter().map(Arc::from).collect();
        let admitted = candidates(&body, |_| None).into_iter().map(|candidate| match candidate {
            Candidate::Admitted(admitted) => Ok(admitted),
            Candidate::Refused { refusal, .. } => Err(CarryError::Invalid(refusal.to_string())),
        });
        let admitted = admitted.collect::<Result<Vec<_>, _>>()?;
        self.node.query.count_steps(&admitted)?;
        let entries = Arc::new(admitted.iter().flat_map(|it| it.entries()).copied().collect());
        Ok(Submitted { entries, outcomes: self.node.mempool.submit_first(admitted)? })
    }

    /// Whether a transaction of this node can reach a block now.
    pub(crate) fn can_write(&self) -> bool {
        let status = self.node.status.borrow();
        let takes_part = status.observer.is_some() || status.voting && status.quorum;
        let is_open = self.node.mempool.admission_mode() == AdmissionMode::Open;
        takes_part && is_open && status.ready && status.reads_only_because.is_none()
    }

    pub(crate) fn key(&self) -> Arc<CarrierKey> {
        let (history, mut kept) = (self.node.query.history(), self.key.lock());
        let epoch = self.node.status.borrow().voting.then(|| history.epoch().made);
        kept.take_if(|it| it.epoch != epoch);
        Arc::clone(kept.get_or_insert_with(|| {
            let own =
                epoch.and_then(|_| cairn_keys::read(&self.node.data.join("consensus.key")).ok());
            let own = own.filter(|it| history.epoch().set.index_of(&it.public()).is_some());
            let epoch = epoch.filter(|_| own.is_some());
            Arc::new(CarrierKey {
                chain: self.chain,
                key: own.unwrap_or_else(cairn_keys::generate),
                epoch,
            })
        }))
    }
}

/// Reads a page that must be of this chain.
pub(crate) fn decoded(chain: ChainId, bytes: &[u8]) -> Result<NoticePage, CarryError> {
    match NoticePage::decode(bytes) {
        Ok(page) if page.chain == chain => Ok(page),
        Ok(page) => {
            Err(CarryError::Page(format!("it is of the chain {}, not of {chain}", page.chain)))
        }
        Err(error) => Err(CarryError::Page(error.to_string())),
    }
}

/// Waits for all outcomes. The problem is that of the first transaction that was not committed.
pub(crate) async fn decided(Submitted { outcomes, entries: _until_decided }: Submitted) -> Carried {
    let mut carried = Carried::default();
    for outcome in outcomes {
        let problem = match outcome.await.unwrap_or(SubmitOutcome::Unknown) {
            SubmitOutcome::Committed(_) => None,
            SubmitOutcome::Refused(_, why) => {
                Some(format!("a block has refused a transaction: {}", why.text))
            }
            SubmitOutcome::Unknown => Some("a transaction was not decided in time".to_owned()),
        };
        carried.transactions += usize::from(problem.is_none());
        carried.problem = carried.problem.or(problem);
    }
    carried
}

/// What can keep a notice waiting on an open link.
fn obstacle(link: &Link, notice: &Notice) -> String {
    let Some(record) = notice.record() else {
        return "a class or a policy does not follow the version on this shard".to_owned();
    };
    let class = match (&record.class, link.shard) {
        (Some(class), true) => Some(format!("needs the class {} from the first shard", class.name)),
        (None, false) => Some("lacks a class that the policy demands".to_owned()),
        (Some(_), false) | (None, true) => None,
    };
    let cap = link.cap.map(|cap| format!("exceeds this ledger's cap of {cap}"));
    let why = match record.home == link.chain {
        true => cap.into_iter().chain(class).collect::<Vec<_>>().join(", or "),
        false if record.to == link.chain => {
            "gets no refund yet: vouchers without a lock have come home in its place".to_owned()
        }
        false => "brings more shares home than are away".to_owned(),
    };
    format!("move {} with {} of asset {} {why}", record.id(), record.amount, record.asset)
}
