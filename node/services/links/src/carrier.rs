//! Decides when a validator asks the other ledger of one link.
//!
//! The validator of rank 0 *follows*: it has a long poll open at one node. Every validator also *sweeps*: it asks
//! one node after the other for the moves that have been open for too long, the more rarely the higher its rank is.
//! A sweep that finds work shows that the carrier or its source has failed. That validator then follows the node
//! that had the proofs, until it collides with another carrier.

use std::{
    collections::HashSet,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use cairn_api_types::links::{Carried, KnownClasses, KnownReplacements, NoticeRequest};
use cairn_base::{
    backoff::Backoff,
    clock::{Stopwatch, random, steady_ms},
};
use cairn_ledger::{
    ids::{Hash, Height},
    link::{Link, LinkState, Move, NOTICES_MAX, Notice},
    planted,
};
use cairn_moves::Author;
use tokio::{
    sync::{Semaphore, watch},
    time::{sleep, timeout},
};

use crate::{
    CarryError, Counterpart, LOG_TARGET, Linker,
    deliver::{Delivered, VerifiedPage, decided},
    pace::REMEMBERED_MAX,
    reports::{NO_CREDENTIAL, NO_SOURCE},
    sources::Source,
    tasks::TICK,
    verify::check_head,
};

/// How long a long poll waits.
const POLL_MS: u64 = 10_000;

/// Maximum number of undecided rounds of a carrier that follows the other ledger. Further notices gather in the next page.
const ROUNDS_MAX: usize = 3;

/// The least time for a request that brings nothing.
const FRUITLESS_PAUSE: Duration = Duration::from_millis(100);

/// Sweeps that find work repeat at one source for so long. It may give some moves only to withhold others.
const STAY_MAX: Duration = Duration::from_secs(5);

/// The pauses after sweeps whose transactions were refused.
const BACKOFF: Backoff = Backoff::new(TICK, Duration::from_secs(32));

/// So long after a deadline, the source declares the expiry although the destination has a link.
const OVERDUE_MS: u64 = 10_000;

/// Maximum number of own moves that a sweep names.
const NAMED_MAX: usize = 512;

/// What a carrier works with. It begins anew when this changes.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Duty {
    pub(crate) link: Link,
    /// The number of voting validators that come before this one.
    pub(crate) rank: u32,
    /// The interval between the sweeps of rank 0.
    pub(crate) interval: Duration,
}

/// The index of the source that is followed, and the first height.
type Following = Option<(usize, Height)>;

pub(crate) struct Carrier {
    linker: Arc<Linker>,
    duty: Duty,
    sources: Vec<Source>,
    counterpart: Arc<Counterpart>,
    is_standing_in: AtomicBool,
    following: watch::Sender<Following>,
}

/// The result of a sweep.
struct Swept {
    delivered: Delivered,
    next: Height,
    next_open: Height,
}

impl Carrier {
    /// Runs until it is aborted. An open link needs a source.
    pub(crate) async fn run(linker: Arc<Linker>, duty: Duty, sources: Vec<Source>) {
        let counterpart = linker.counterpart(duty.link.chain);
        counterpart.health.lock().source_errors = vec![None; sources.len()];
        let (is_standing_in, following) = Default::default();
        let carrier =
            Arc::new(Self { linker, duty, sources, counterpart, is_standing_in, following });
        match carrier.duty.link.state {
            LinkState::Open => _ = tokio::join!(carrier.keep_sweeping(), carrier.keep_following()),
            LinkState::Closed => carrier.keep_refunding().await,
            LinkState::Frozen => {}
        }
    }

    fn rank(&self) -> u32 {
        if self.is_standing_in.load(Relaxed) { 0 } else { self.duty.rank }
    }

    /// The age from which this validator takes up a move. It grows with the time that commits take.
    fn overdue_after_ms(&self) -> u64 {
        ((TICK + 4 * self.linker.note_latency()) * (self.rank() + 1)).as_millis() as u64
    }

    /// It grows too, because under load no move becomes overdue in a second.
    fn sweep_interval(&self) -> Duration {
        (self.duty.interval + self.linker.note_latency().min(REMEMBERED_MAX)) * (self.rank() + 1)
    }

    async fn keep_sweeping(&self) {
        let mut source = self.duty.rank as usize % self.sources.len();
        let mut failures = 0;
        let mut open_from = vec![Height(0); self.sources.len()];
        // Each source has a position of its own in the list of replaced keys, so that one cannot hide a key for good.
        let mut replacements = vec![KnownReplacements::default(); self.sources.len()];
        // All validators begin at once, and would all deliver the classes of a new link.
        sleep(TICK * self.duty.rank).await;
        let mut at_source = Stopwatch::start();
        loop {
            let begins = self.rank() == 0 && self.following.borrow().is_none();
            let age_ms = if begins { 0 } else { self.overdue_after_ms() };
            let position = replacements[source].after;
            let swept =
                self.sweep(source, age_ms, open_from[source], &mut replacements[source]).await;
            let mut pause = self.sweep_interval();
            match self.noted(source, swept) {
                Some(Swept { delivered, next, next_open }) => {
                    open_from[source] = next_open;
                    let has_worked = delivered.carried.transactions > 0 && !delivered.has_failed;
                    if begins {
                        self.following.send_replace(Some((source, next)));
                    } else if has_worked && !delivered.was_contested {
                        self.take_over();
                    }
                    failures = if delivered.has_failed { failures + 1 } else { 0 };
                    if has_worked || replacements[source].after != position {
                        if at_source.elapsed() < STAY_MAX {
                            continue;
                        }
                        pause = Duration::ZERO;
                    }
                }
                None if self.counterpart.health.lock().source_errors.contains(&None) => {
                    pause = Duration::ZERO
                }
                None => {}
            }
            if !planted!(CarrierKeepsItsSource) {
                source = (source + 1) % self.sources.len();
            }
            let mut following = self.following.subscribe();
            let backoff =
                if failures == 0 { Duration::ZERO } else { BACKOFF.after_failures(failures) };
            sleep(backoff.max(FRUITLESS_PAUSE)).await;
            let _ = timeout(pause, following.changed()).await;
            at_source = Stopwatch::start();
        }
    }

    fn take_over(&self) {
        if self.duty.rank > 0 && !self.is_standing_in.swap(true, Relaxed) {
            tracing::info!(target: LOG_TARGET, link = self.duty.link.name, "carries moves that the validators before it have left");
        }
        self.following.send_replace(None);
    }

    async fn sweep(
        &self,
        source: usize,
        age_ms: u64,
        open_from: Height,
        replacements: &mut KnownReplacements,
    ) -> Result<Swept, CarryError> {
        let Self { linker, duty: Duty { link, .. }, .. } = self;
        let request = NoticeRequest {
            classes: self.known_classes(replacements).await?,
            moves: self.own_moves(age_ms),
            open_for_ms: Some(age_ms),
            open_from,
            compare: self.counterpart.seen.lock().compared(usize::from_le_bytes(random())),
            ..NoticeRequest::of(linker.chain, link)
        };
        let verified = self.fetch(source, &request).await?;
        let VerifiedPage { link, page, .. } = &verified;
        check_head(link, page)?;
        self.counterpart.seen.lock().note_head(source, link, page);
        let next = page.next;
        let next_open = page.next_open;
        let is_linked = page.is_linked;
        let listed = page.replaced.clone();
        self.counterpart.health.lock().answered(page);
        let answered =
            page.evidence.iter().flat_map(|it| &it.notices).filter_map(|it| it.notice.record());
        let answered: HashSet<_> = answered.map(|it| it.lock).collect();
        let unanswered =
            request.moves.into_iter().filter(|it| !answered.contains(&it.lock)).collect();
        let delivered = linker.deliver(verified).await?;
        *replacements = linker.next_replacements(replacements.after, listed).await?;
        let grace_ms = age_ms + if is_linked { OVERDUE_MS } else { 0 };
        let problem = self.declare_expiry(source, unanswered, grace_ms).await.err();
        self.counterpart.health.lock().problem = problem.or(delivered.carried.problem.clone());
        Ok(Swept { delivered, next, next_open })
    }

    /// The selection begins anywhere, so that moves without an answer hold up no others.
    fn own_moves(&self, age_ms: u64) -> Vec<Move> {
        let (index, start, now_ms) = (self.linker.index.lock(), Hash(random()), steady_ms());
        let all = index.open.range(start..).chain(index.open.range(..start)).map(|(_, it)| it);
        let due = all.filter(|it| {
            it.record.to == self.duty.link.chain && now_ms.abs_diff(it.time_ms) >= age_ms
        });
        due.take(NAMED_MAX).map(|it| it.record.clone()).collect()
    }

    async fn known_classes(
        &self,
        replacements: &KnownReplacements,
    ) -> Result<Option<KnownClasses>, CarryError> {
        if !self.duty.link.classes {
            return Ok(None);
        }
        let policy =
            self.linker.blocking(|it| it.in_registry(|it, view| it.policy(view).number)).await?;
        let inherits = self.linker.node.query.electorate().rules().delegates_signing();
        let versions = self.linker.index.lock().classes.clone();
        Ok(Some(KnownClasses {
            versions,
            policy,
            replacements: inherits.then(|| replacements.clone()),
        }))
    }

    /// A ledger without an open link has no carrier that would say that a move has expired.
    async fn declare_expiry(
        &self,
        source: usize,
        moves: Vec<Move>,
        grace_ms: u64,
    ) -> Result<(), String> {
        let expired = moves.into_iter().filter(|it| it.until + grace_ms < steady_ms());
        let notices: Vec<_> = expired.take(NOTICES_MAX).map(Notice::Expired).collect();
        if notices.is_empty() {
            return Ok(());
        }
        let transactions =
            Author::new(self.duty.link.chain, &cairn_keys::generate()).announce(&notices);
        self.sources[source].submit(&transactions).await.map_err(|why| {
            format!("refunds wait, because the other ledger takes no declaration of expiry from here: {why}")
        })
    }

    async fn keep_following(self: &Arc<Self>) {
        let mut following = self.following.subscribe();
        let rounds = Arc::new(Semaphore::new(ROUNDS_MAX));
        loop {
            let wanted = *following.borrow_and_update();
            self.counterpart.health.lock().is_carrying = wanted.is_some();
            let (source, from) = wanted.unwrap_or_default();
            tokio::select! {
                _ = following.changed() => {}
                failed = self.follow(source, from, &rounds), if wanted.is_some() => {
                    self.noted(source, failed);
                    self.following.send_replace(None);
                }
            }
        }
    }

    /// Ends only with an error.
    async fn follow(
        self: &Arc<Self>,
        source: usize,
        mut from: Height,
        rounds: &Arc<Semaphore>,
    ) -> Result<(), CarryError> {
        let plain = NoticeRequest::of(self.linker.chain, &self.duty.link);
        while let Ok(round) = Arc::clone(rounds).acquire_owned().await {
            let request = NoticeRequest { from: Some(from), wait_ms: POLL_MS, ..plain.clone() };
            let since = Stopwatch::start();
            let mut verified = self.fetch(source, &request).await?;
            let page = &mut verified.page;
            page.evidence.retain(|it| it.block.header.height >= from);
            let last = page.evidence.iter().map(|it| it.block.header.height).max();
            from = page.next.max(last.map_or(from, Height::next));
            if last.is_none() {
                sleep(FRUITLESS_PAUSE.saturating_sub(since.elapsed())).await;
                continue;
            }
            let carrier = Arc::clone(self);
            tokio::spawn(async move {
                // The next sweep takes up whatever fails here.
                let delivered = carrier.linker.deliver(verified).await;
                if delivered.is_ok_and(|it| it.was_contested || it.carried == Carried::default())
                    && carrier.is_standing_in.swap(false, Relaxed)
                {
                    carrier.following.send_replace(None);
                }
                drop(round);
            });
        }
        Ok(())
    }

    async fn fetch(
        &self,
        source: usize,
        request: &NoticeRequest,
    ) -> Result<VerifiedPage, CarryError> {
        let bytes = self.sources[source].notices(request).await.map_err(CarryError::Page)?;
        self.linker.verified(self.duty.link.chain, bytes).await
    }

    /// Records whether a source has led to a result.
    fn noted<T>(&self, source: usize, result: Result<T, CarryError>) -> Option<T> {
        let link = &self.duty.link.name;
        let denial = self.sources.iter().zip(1..).find_map(|(it, number)| {
            Some(format!("{NO_CREDENTIAL}; node {number}: {}", it.denial()?))
        });
        self.counterpart.health.lock().denial = denial;
        let why = result.as_ref().err().map(|error| match error {
            CarryError::Page(why) => {
                format!("{NO_SOURCE}; node {}: {why}", source + 1)
            }
            own => format!("this validator cannot carry: {own}"),
        });
        let before = self
            .counterpart
            .health
            .lock()
            .source_errors
            .get_mut(source)
            .map(|it| std::mem::replace(it, why));
        if let Err(error) = &result {
            self.linker.node.metrics.link_source_errors.with_label_values(&[link]).inc();
            if before == Some(None) {
                let error = format!("node {}: {error}", source + 1);
                tracing::info!(target: LOG_TARGET, link, %error, "passes over a node of another ledger");
            }
        }
        result.ok()
    }

    async fn keep_refunding(&self) {
        let chain = self.duty.link.chain;
        loop {
            sleep(self.duty.interval * (self.rank() + 1)).await;
            let before_ms = steady_ms().saturating_sub(self.overdue_after_ms());
            let problem = match self.linker.blocking(move |it| it.refund(chain, before_ms)).await {
                Ok((submitted, left)) => {
                    decided(submitted).await.problem.or((left > 0).then(|| {
                        format!(
                            "{left} of its moves get no refund: their shares have come home before"
                        )
                    }))
                }
                Err(error) => Some(error.to_string()),
            };
            let before =
                std::mem::replace(&mut self.counterpart.health.lock().problem, problem.clone());
            if problem.and(before).is_some() {
                sleep(BACKOFF.max()).await;
            }
        }
    }
}
