//! Decides whether this node's blocks are recent enough for a read.
//!
//! A validator asks a quorum for the height of the chain. Once it has that block, it has every block that was decided
//! before it asked, so the answer allows reads for [`AGE_MAX`] from the time of the question. Reads renew the answer in
//! the background, and only the first read after a pause waits for it. An idle validator asks nothing.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use axum::{
    extract::Request,
    http::{Uri, request::Parts},
};
use cairn_base::clock::Stopwatch;
use cairn_ledger::{
    erasure::{Erasable, Uncovered},
    execution::Outcome,
    ids::{Height, TransactionId},
    planted,
    transaction::RESERVED,
};
use cairn_query::{Decision, Query};
use parking_lot::Mutex;
use serde_json::Value;

use crate::{Api, QuorumHeight, access::ReadGrant, admission::Behind, error::ApiError};

/// A read has every block that was decided so long before it.
const AGE_MAX: Duration = Duration::from_secs(5);

/// A read asks the quorum again if the last question is older.
const RENEW_AFTER: Duration = Duration::from_secs(1);

/// How long requests wait for a confirmation, which outlasts a start or a change of the validators. After so long without
/// one, each asks only once, so that its client soon gets to another validator.
const PATIENCE: Duration = Duration::from_secs(3);

/// The pause between two questions that no quorum has answered, and the shortest wait for a block.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The parameter with which a reader accepts old data.
pub(crate) const STALE: &str = "stale";

tokio::task_local! {
    /// The lowest height at which the request of this task may be answered.
    pub(crate) static LEAST_HEIGHT: Height;
}

/// Marks a request with `stale=true`.
#[derive(Clone, Copy)]
pub(crate) struct AcceptsOldData;

/// The recent answers of a quorum.
#[derive(Debug)]
pub(crate) struct Confirmations {
    query: Arc<Query>,
    quorum_height: Arc<dyn QuorumHeight>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The oldest is first. Their questions are at least [`RENEW_AFTER`] apart.
    answers: VecDeque<Answer>,
    /// When the last renewal in the background has begun.
    renewed: Option<Stopwatch>,
    /// Set while one request after the other is refused.
    outage: Option<Outage>,
}

#[derive(Clone, Copy, Debug)]
struct Outage {
    began: Stopwatch,
    last_refusal: Stopwatch,
}

#[derive(Clone, Copy, Debug)]
struct Answer {
    asked: Stopwatch,
    height: Height,
}

impl Confirmations {
    pub(crate) fn new(query: Arc<Query>, quorum_height: Arc<dyn QuorumHeight>) -> Arc<Self> {
        Arc::new(Self { query, quorum_height, state: Mutex::default() })
    }

    /// A stored height with every block that was decided [`AGE_MAX`] ago, if that is known without a wait.
    fn known_height(self: &Arc<Self>) -> Option<Height> {
        let mut state = self.state.lock();
        let height = state.least_height().filter(|height| *height <= self.query.height())?;
        state.outage = None;
        let last_asked = state.answers.back().map(|answer| answer.asked);
        if [last_asked, state.renewed].iter().flatten().all(|it| it.elapsed() >= RENEW_AFTER) {
            state.renewed = Some(Stopwatch::start());
            let confirmations = Arc::clone(self);
            tokio::spawn(async move { confirmations.ask().await });
        }
        Some(height)
    }

    /// Whether a read could be answered now. It asks no quorum.
    pub(crate) fn is_confirmed(&self) -> bool {
        self.state.lock().least_height().is_some_and(|height| height <= self.query.height())
    }

    /// [`Self::known_height`], after a wait for a quorum and for its block if that is needed.
    pub(crate) async fn confirmed_height(self: &Arc<Self>) -> Result<Height, Behind> {
        let began = self.start_of_wait();
        let mut behind = None;
        loop {
            if let Some(height) = self.known_height() {
                return Ok(height);
            }
            if let Some(behind) = behind.filter(|_| began.elapsed() >= PATIENCE) {
                self.note_refusal(began);
                return Err(behind);
            }
            let answer = self.ask_since(began).await.ok_or(Behind::NoQuorum)?;
            let wanted = self.state.lock().least_height().unwrap_or(answer);
            let patience = PATIENCE.saturating_sub(began.elapsed());
            self.query.reaches(wanted, patience.max(RETRY_PAUSE)).await;
            behind = Some(Behind::Below(wanted));
        }
    }

    /// A height at or above every block that was decided before this call. `None` in an outage.
    pub(crate) async fn ask_patiently(&self) -> Option<Height> {
        self.ask_since(self.start_of_wait()).await
    }

    async fn ask_since(&self, began: Stopwatch) -> Option<Height> {
        loop {
            if let Some(height) = self.ask().await {
                return Some(height);
            }
            if began.elapsed() >= PATIENCE {
                self.note_refusal(began);
                return None;
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// The requests of one outage share their [`PATIENCE`].
    fn start_of_wait(&self) -> Stopwatch {
        let outage = self.state.lock().outage.filter(|it| it.last_refusal.elapsed() < AGE_MAX);
        outage.map_or_else(Stopwatch::start, |it| it.began)
    }

    fn note_refusal(&self, began: Stopwatch) {
        self.state.lock().outage = Some(Outage { began, last_refusal: Stopwatch::start() });
    }

    /// Asks once.
    pub(crate) async fn ask(&self) -> Option<Height> {
        let asked = Stopwatch::start();
        let tip = self.query.height();
        let has_all_blocks = self.quorum_height.decides_alone()
            && self.quorum_height.lacks_blocks_because(tip).is_none();
        let height = if has_all_blocks { tip } else { self.quorum_height.highest().await? };
        self.note(asked, height);
        Some(height)
    }

    /// Takes a height at or above every block that was decided before `asked`.
    fn note(&self, asked: Stopwatch, height: Height) {
        let mut state = self.state.lock();
        if height <= self.query.height() {
            state.outage = None;
        }
        state.drop_old_answers();
        match state.answers.back_mut() {
            Some(last) if last.asked.until(&asked) < RENEW_AFTER => {
                // The answer to a later question holds for the earlier one too.
                if asked.until(&last.asked).is_zero() {
                    last.height = last.height.min(height);
                }
            }
            _ => state.answers.push_back(Answer { asked, height }),
        }
    }
}

impl State {
    /// The lowest answer that is recent enough. A validator that lags by a second has it, although it lacks the newest.
    fn least_height(&mut self) -> Option<Height> {
        self.drop_old_answers();
        self.answers.iter().map(|answer| answer.height).min()
    }

    fn drop_old_answers(&mut self) {
        if !planted!(ReadsOutliveTheirQuorum) {
            self.answers.retain(|answer| answer.asked.elapsed() < AGE_MAX);
        }
    }
}

/// The lowest height at which a validator may answer a read. Fails if its blocks may be too old for it.
pub(crate) async fn confirm_read(
    api: &Arc<Api>,
    route: &str,
    head: &Parts,
) -> Result<Height, ApiError> {
    if let Some(height) = api.confirmations.known_height() {
        return Ok(height);
    }
    let uri = &head.uri;
    // A quorum signs a certified read, with its height and its time.
    let is_certified = pairs(uri).any(|pair| pair.eq_ignore_ascii_case("certified=true"));
    // The exception would tell a reader of classes which hidden transactions exist.
    let is_by_class = head.extensions.get::<ReadGrant>().is_some_and(ReadGrant::is_by_class);
    if is_certified || (!is_by_class && is_about_stored_fact(api, route, uri.path()).await) {
        return Ok(Height(0));
    }
    let confirmed = api.confirmations.confirmed_height().await;
    confirmed.map_err(|behind| ApiError::Unconfirmed(behind.to_string()))
}

/// Fails if the search index, which has this height, is too old for the request of this task.
pub(crate) fn check_index(indexed: Height) -> Result<(), ApiError> {
    match least_height() {
        least if indexed < least => {
            Err(ApiError::Unconfirmed(format!("its search index has {indexed} of {least} blocks")))
        }
        _ => Ok(()),
    }
}

/// The lowest height at which the request of this task may be answered.
pub(crate) fn least_height() -> Height {
    LEAST_HEIGHT.try_with(|height| *height).unwrap_or_default()
}

/// Removes the parameter `stale`, which every route takes, and marks a request with `stale=true`.
pub(crate) fn take_stale_parameter(request: &mut Request) -> Result<(), ApiError> {
    let uri = request.uri();
    let is_own = |pair: &&str| pair.split('=').next() == Some(STALE);
    if !pairs(uri).any(|pair| is_own(&pair)) {
        return Ok(());
    }
    let (own, others): (Vec<_>, Vec<_>) = pairs(uri).partition(is_own);
    let invalid = || ApiError::Parameter { name: STALE, text: "must be `true` or `false`" };
    // The case is ignored, because Python writes `True`.
    let all_are = |text: &str| own.iter().all(|pair| pair.eq_ignore_ascii_case(text));
    let accepts_old_data = all_are("stale=true");
    if !accepts_old_data && !all_are("stale=false") {
        return Err(invalid());
    }
    let separator = if others.is_empty() { "" } else { "?" };
    let target = format!("{}{separator}{}", uri.path(), others.join("&"));
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(target.parse().map_err(|_| invalid())?);
    *request.uri_mut() = Uri::from_parts(parts).map_err(|_| invalid())?;
    if accepts_old_data {
        request.extensions_mut().insert(AcceptsOldData);
    }
    Ok(())
}

fn pairs(uri: &Uri) -> impl Iterator<Item = &str> {
    uri.query().unwrap_or_default().split('&').filter(|pair| !pair.is_empty())
}

/// Whether no later block can change the answer. Those can commit a transaction that is absent, pending or refused
/// here, and erase the data of any transaction in a block.
async fn is_about_stored_fact(api: &Arc<Api>, route: &str, path: &str) -> bool {
    let subject = path.split('/').nth(4).unwrap_or_default();
    match route {
        "v2/headers/height" => {
            subject.parse().is_ok_and(|height| Height(height) <= api.query.height())
        }
        "v1/transactions/id" | "v2/transactions/id" | "v2/transactions/id/receipt" => {
            let Ok(id) = subject.parse() else { return false };
            api.read_blocking(move |query| is_final(query, &id)).await.unwrap_or(false)
        }
        _ => false,
    }
}

/// Whether a transaction is committed, and this node has no data of it that an erasure could remove.
fn is_final(query: &Query, id: &TransactionId) -> Result<bool, ApiError> {
    let Some(Decision::Committed(place)) = query.decision(id)?.found else { return Ok(false) };
    if place.height <= query.pruned_to() {
        return Ok(true);
    }
    let Some(header) = query.header(place.height)? else { return Ok(false) };
    let bytes = query.body_of(place)?;
    Ok(match Erasable::of(&header, &bytes, &Outcome::Committed) {
        Ok(_) => serde_json::from_slice::<Value>(&bytes).is_ok_and(|it| !has_free_form_data(&it)),
        Err(why) => why != Uncovered::Unreadable,
    })
}

fn has_free_form_data(transaction: &Value) -> bool {
    let metadata = transaction["metadata"].as_object();
    !transaction["asset"]["data"].is_null()
        || metadata.is_some_and(|it| it.keys().any(|name| name != RESERVED))
}
