//! Reads the blocks after a position. It stays with one source until that fails, or until the certified
//! tip of another shows that it lags or withholds blocks.
//!
//! Unlike `cairn_chain::fetch` it runs outside a node, without a store or a key, and reads pages of the HTTP API.

use std::{sync::Arc, time::Duration};

use cairn_api_types::feed::{PAGE_BLOCKS_MAX, PAGE_BYTES};
use cairn_base::exit::{ExitCode, Failure};
use cairn_ledger::{
    block::{BlockReference, Header},
    chain::{ChainFault, check_parent},
    ids::Height,
    recovery::is_recovery,
};
use tokio::time::{Instant, sleep};

use crate::{
    Batch, Context, LOG_TARGET, Ledger, Position, Reporter, SinkError,
    erasures::MarkChecker,
    error::Fault,
    ledger::{NOT_CURRENT, Tips},
    position::Branch,
    source::{PAGE_TIMEOUT, WAIT},
    verify::Voters,
};

/// For so long after a fault, a source is asked only if the others have failed too.
const PASSED_OVER: Duration = Duration::from_secs(30);

/// The least time that a source has for a block that another source has. It grows on slow links.
const DELIVERY_TIMEOUT_MIN: Duration = Duration::from_secs(1);

/// The pause after all sources have failed, and after an answer without blocks that came at once.
const PAUSE: Duration = Duration::from_millis(250);

/// While no source is current, they are asked again after this time.
const CUT_OFF_WAIT: Duration = Duration::from_secs(2);

/// A source that is further behind another one is passed over.
const LAG_BLOCKS_MAX: u64 = 3;

pub(crate) struct Cursor {
    ledger: Ledger,
    reporter: Reporter,
    position: Position,
    voters: Voters,
    /// If it only catches up: the tips of the sources when it began.
    first_tips: Option<Tips>,
    /// The source that served the last request.
    current: Option<usize>,
    /// The last fault of each source, until it serves a request.
    faults: Vec<Option<(Instant, Fault)>>,
    delivery_timeout: Duration,
    marks: MarkChecker,
    /// Whether a source has shown that the chain has the position.
    pub(crate) was_on_chain: bool,
}

impl Cursor {
    pub(crate) async fn start(context: &Context, position: Position) -> Result<Self, SinkError> {
        let ledger = context.ledger.clone();
        if position.chain != ledger.chain() {
            let why = format!(
                "the target of this sink has blocks of chain {}, and the ledger is chain {}: each chain needs its own target",
                position.chain,
                ledger.chain()
            );
            return Err(Failure::new(ExitCode::Genesis, why).into());
        }
        let set = ledger.genesis().set().with(position.validators().to_vec());
        let set =
            set.map_err(|why| SinkError::stop(format!("the stored position is damaged: {why}")))?;
        let membership = Arc::clone(&position.membership);
        let mut cursor = Self {
            reporter: context.reporter.clone(),
            voters: Voters { set: Arc::new(set), membership, federation: None },
            first_tips: None,
            current: None,
            faults: vec![None; ledger.sources.len()],
            delivery_timeout: DELIVERY_TIMEOUT_MIN,
            marks: MarkChecker::default(),
            was_on_chain: false,
            ledger,
            position,
        };
        if context.once {
            cursor.first_tips = Some(cursor.present_tips().await?);
        } else {
            // The first source may be on an abandoned branch. Errors come again with the first request.
            let _ = cursor.ledger.survey().await;
        }
        Ok(cursor)
    }

    /// The next blocks; `None` at the end.
    pub(crate) async fn next(&mut self) -> Result<Option<Batch>, SinkError> {
        let mut failures = 0;
        let mut is_cut_off = false;
        loop {
            self.judge_tips().await?;
            // Without a source that has served the last request, the end is not known.
            if self.current.is_some() && self.end().is_some_and(|end| self.position.height >= end) {
                return Ok(None);
            }
            let at = self.choose();
            let asked = Instant::now();
            let waits = self.current == Some(at) && self.end().is_none();
            let wait = if is_cut_off { CUT_OFF_WAIT } else { WAIT };
            match self.fetch(at, if waits { wait } else { Duration::ZERO }).await {
                Ok(batch) => {
                    self.was_on_chain = true;
                    // A source that is cut off looks like an idle chain.
                    is_cut_off =
                        waits && batch.blocks.is_empty() && !self.ledger.is_current().await;
                    self.reporter.sources(is_cut_off.then(|| NOT_CURRENT.to_owned()));
                    if !batch.blocks.is_empty() {
                        return self.accept(batch).map(Some);
                    }
                    if waits {
                        sleep(PAUSE.saturating_sub(asked.elapsed())).await;
                    }
                    continue;
                }
                Err(Fault::OtherBranch) => self.examine_branch(at).await?,
                Err(fault) => self.pass_over(at, fault),
            }
            failures += 1;
            if failures >= self.faults.len() {
                if self.end().is_some() && failures >= 3 * self.faults.len() {
                    return Err(SinkError::Retry(self.describe_faults()));
                }
                self.reporter.sources(Some(self.describe_faults()));
                sleep(PAUSE).await;
            }
        }
    }

    /// The height at which it ends, if it only catches up: at least that of the last block in the trust file.
    fn end(&self) -> Option<Height> {
        let height = self.greatest_height(self.first_tips.as_ref()?, None);
        Some(self.ledger.trust.blocks().map(|it| it.height).fold(height, Height::max))
    }

    async fn present_tips(&self) -> Result<Tips, SinkError> {
        let is_current = self.ledger.is_current().await;
        let height = self.ledger.survey().await?.height;
        if !is_current {
            tracing::warn!(target: LOG_TARGET, height = height.0, "no source confirms that its last block is the latest");
        }
        Ok(self.ledger.tips.borrow().clone())
    }

    fn choose(&self) -> usize {
        let rank = |at: &usize| {
            let failed_at = self.faults[*at].as_ref().map(|(when, _)| *when);
            let is_behind =
                self.ledger.tip_of(*at).is_none_or(|tip| tip.height <= self.position.height);
            (failed_at.filter(|when| when.elapsed() < PASSED_OVER), is_behind, failed_at)
        };
        self.current.or_else(|| (0..self.faults.len()).min_by_key(rank)).expect("there is a source")
    }

    /// One verified page, which may have no blocks.
    async fn fetch(&mut self, at: usize, wait: Duration) -> Result<Batch, Fault> {
        if self.is_abandoned(at) {
            return Err(Fault::OtherBranch);
        }
        let ledger = self.ledger.clone();
        let from = self.position.height.next();
        let source = &ledger.sources[at];
        let known = self.greatest_height(&ledger.tips.borrow(), Some(at));
        // Former validators can certify blocks before the checkpoint.
        if ledger.trust.checkpoint().is_some_and(|it| from <= it.block.height) {
            source.check_checkpoint().await?;
        }
        let page = self.download(at, wait).await?;
        let (head, headers) = source.outline(&page)?;
        self.check_order(head.as_ref(), &headers)?;
        let tip = head.map_or(Height(0), |it| it.height);
        let next = headers.last().map_or(from, |it| it.height.next());
        let is_full = page.len() >= PAGE_BYTES || headers.len() == PAGE_BLOCKS_MAX;
        if !is_full && tip >= next {
            return Err(Fault::Withholding(next));
        }
        if headers.is_empty() && known.max(self.end().unwrap_or_default()) >= from {
            return Err(Fault::Lagging(from));
        }
        let mut voters = self.voters.clone();
        if let (None, Some(change)) =
            (&voters.federation, headers.iter().find(|it| it.changes_federation()))
        {
            voters.federation = Some(source.federation_before(change).await?);
        }
        let (voters, blocks) = source.verify(voters, page).await?;
        // A source can show the tip of one branch, and send the blocks of another.
        if let Some((best, last)) = ledger.known_tip().zip(blocks.last())
            && best.has_abandoned(&last.position)
        {
            return Err(Fault::OtherBranch);
        }
        if let Some(height) = self.marks.check(&ledger, source, &blocks).await? {
            // Another source may have the data.
            if self.faults.iter().enumerate().any(|(other, fault)| other != at && fault.is_none()) {
                return Err(Fault::Unproven(height));
            }
            tracing::warn!(target: LOG_TARGET, height = height.0, "takes an erased transaction whose erasure no source has");
        }
        (self.voters, self.current, self.faults[at]) = (voters, Some(at), None);
        if !is_full && known.0 >= next.0 + LAG_BLOCKS_MAX {
            self.pass_over(at, Fault::Lagging(next));
        }
        Ok(Batch { blocks, tip })
    }

    /// Gives up if another source has had the next block for a while.
    async fn download(&mut self, at: usize, wait: Duration) -> Result<Vec<u8>, Fault> {
        let from = self.position.height.next();
        let asked = Instant::now();
        let overtaken = async {
            let mut tips = self.ledger.tips.subscribe();
            drop(tips.wait_for(|tips| self.greatest_height(tips, Some(at)) >= from).await);
            sleep(self.delivery_timeout).await;
        };
        let page = tokio::select! {
            biased;
            page = self.ledger.sources[at].page(format!("from={from}"), wait) => Some(page?),
            () = overtaken => None,
        };
        let Some(page) = page else {
            self.delivery_timeout = (self.delivery_timeout * 2).min(PAGE_TIMEOUT);
            let has_it = self.ledger.tip_of(at).is_some_and(|tip| tip.height >= from);
            return Err(if has_it { Fault::Withholding(from) } else { Fault::Lagging(from) });
        };
        self.delivery_timeout =
            (asked.elapsed() * 4).clamp(DELIVERY_TIMEOUT_MIN, self.delivery_timeout);
        Ok(page)
    }

    /// Checks that a page continues the position.
    fn check_order(&self, head: Option<&Header>, headers: &[Header]) -> Result<(), Fault> {
        let Position { height, block, .. } = self.position;
        if head.map_or(Height(0), |it| it.height) < height {
            return Err(Fault::Lagging(height));
        }
        if head.is_some_and(|it| it.height == height && it.id() != block) {
            return Err(Fault::OtherBranch);
        }
        let mut parent = BlockReference { height, block_id: block };
        for header in headers {
            check_parent(parent, header).map_err(|fault| match fault {
                ChainFault::OtherHeight => Fault::Withholding(parent.height.next()),
                _ => Fault::OtherBranch,
            })?;
            parent = header.reference();
        }
        Ok(())
    }

    /// Advances the position. A recovery that does not count ends the batch, and fails as its first block.
    fn accept(&mut self, mut batch: Batch) -> Result<Batch, SinkError> {
        self.ledger.confirm(&batch.blocks[0].position)?;
        let confirmed =
            batch.blocks.partition_point(|it| self.ledger.confirm(&it.position).is_ok());
        if let Some(recovery) = batch.blocks.split_off(confirmed).first() {
            let membership = Arc::clone(&batch.position().membership);
            self.voters =
                Voters { set: Arc::clone(&recovery.voters), membership, federation: None };
        }
        for recovery in batch.blocks.iter().filter(|it| is_recovery(&it.header)) {
            let Position { height, block, .. } = recovery.position;
            if !self.ledger.trust.recoveries().contains(&recovery.header.reference()) {
                tracing::warn!(target: LOG_TARGET, height = height.0, %block, "follows a recovery that no trust file names");
            }
        }
        self.position = batch.position().clone();
        Ok(batch)
    }

    /// The greatest certified height of the sources on this branch.
    fn greatest_height(&self, tips: &Tips, except: Option<usize>) -> Height {
        let is_diverged = |at: usize| matches!(self.faults[at], Some((_, Fault::OtherBranch)));
        let others =
            tips.iter().enumerate().filter(|(at, _)| Some(*at) != except && !is_diverged(*at));
        let others = others.filter_map(|(_, tip)| tip.as_ref()?.as_ref().ok());
        let on_branch = others.filter(|tip| self.position.branch_of(tip) == Branch::Same);
        on_branch.map(|tip| tip.height).max().unwrap_or_default()
    }

    /// Whether the chain of a source was replaced, by that of this position or of another source.
    fn is_abandoned(&self, at: usize) -> bool {
        let Some((tip, best)) = self.ledger.tip_of(at).zip(self.ledger.known_tip()) else {
            return false;
        };
        self.position.branch_of(&tip) == Branch::Abandoned || best.has_abandoned(&tip)
    }

    /// Looks for a restored chain, and names faulty sources, also those that are not in use.
    async fn judge_tips(&mut self) -> Result<(), SinkError> {
        let tips = self.ledger.tips.borrow().clone();
        for (at, tip) in tips.into_iter().enumerate() {
            let recent = self.faults[at].as_ref().filter(|(when, _)| when.elapsed() < PASSED_OVER);
            let is_known = matches!(recent, Some((_, Fault::OtherBranch)));
            match tip.map(|tip| tip.map(|tip| self.position.branch_of(&tip))) {
                Some(Err(fault)) if recent.is_none() && self.current != Some(at) => {
                    self.pass_over(at, fault)
                }
                Some(Ok(branch @ Branch::Recovered(_))) => self.judge(at, branch).await?,
                Some(Ok(branch))
                    if !is_known && (branch != Branch::Same || self.is_abandoned(at)) =>
                {
                    self.judge(at, branch).await?;
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// A page did not continue the position. Only certificates tell a restored chain from a lie.
    async fn examine_branch(&mut self, at: usize) -> Result<(), SinkError> {
        let source = &self.ledger.sources[at];
        let proven = async {
            let differs =
                source.position_at(self.position.height).await?.block != self.position.block;
            Ok(self.position.branch_if(differs, &source.tip(None).await?))
        };
        let branch: Result<_, Fault> = proven.await;
        self.judge(at, branch.unwrap_or(Branch::Abandoned)).await
    }

    /// Fails if the other branch of a source has replaced that of the position; else passes it over.
    async fn judge(&mut self, at: usize, branch: Branch) -> Result<(), SinkError> {
        let is_restored = match branch {
            Branch::Same | Branch::Abandoned => false,
            Branch::Recovered(_) => true,
            Branch::Forked => self.is_lost_by_most(at).await,
        };
        if is_restored {
            let common = Some(self.ledger.last_common_with(&self.position).await?.height);
            return Err(SinkError::Restored { height: self.position.height, common });
        }
        self.pass_over(at, Fault::OtherBranch);
        Ok(())
    }

    /// Whether more sources have replaced the position's block, as `forked` has, than have kept it. So one
    /// source with the old blocks cannot hide a restore.
    async fn is_lost_by_most(&self, forked: usize) -> bool {
        let mut lost = 1;
        let mut kept = 0;
        for at in (0..self.faults.len()).filter(|at| *at != forked) {
            let branch = self.ledger.tip_of(at).map(|tip| self.position.branch_of(&tip));
            match self.ledger.sources[at].position_at(self.position.height).await {
                Ok(theirs) if theirs.block == self.position.block => kept += 1,
                Ok(_) => lost += 1,
                Err(_) => lost += usize::from(branch == Some(Branch::Forked)),
            }
        }
        lost > kept
    }

    fn pass_over(&mut self, at: usize, fault: Fault) {
        let sink = self.reporter.name();
        let kind = fault.label();
        let is_new = self.faults[at].as_ref().is_none_or(|(_, last)| last.label() != kind);
        if is_new && self.faults.len() > 1 {
            let why = self.ledger.sources[at].describe(&fault);
            tracing::warn!(target: LOG_TARGET, sink, kind, why, "passes over a source");
        }
        self.reporter.source_fault(kind);
        self.current.take_if(|current| *current == at);
        self.faults[at] = Some((Instant::now(), fault));
    }

    fn describe_faults(&self) -> String {
        let faults = self.faults.iter().zip(self.ledger.sources.iter());
        let faults = faults.filter_map(|(fault, source)| Some(source.describe(&fault.as_ref()?.1)));
        let mut text = faults.collect::<Vec<_>>().join("; ");
        if self.ledger.known_tip().is_some_and(|tip| tip.height < self.position.height) {
            text += "; if the chain was restored, its next block will show that";
        }
        text
    }
}
