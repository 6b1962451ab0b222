//! A list of writes that are each made by itself, in their order.
//!
//! Elements are planned ahead and sent together, so that they share blocks. An element whose plan depends on one that
//! is still pending is planned again after that one.

use std::{
    collections::{HashMap, HashSet, VecDeque},
    mem,
};

use cairn_client::{
    ErrorCode, PaymentError,
    writes::{Change, Step, WriteRequest},
};

use super::{Outcome, element::Element, is_new, is_overtaken, unplanned};
use crate::{
    call::{Call, log},
    handlers::{Answer, authority::is_plain_freeze},
    rejection::Rejection,
};

/// Each wait for the pending writes takes a block. After so many that have mended no plan, a failed plan is final.
const FUTILE_WAITS_MAX: usize = 16;

/// The number of elements that are planned together at first. An element that waits for the pending ones wastes the
/// plans of those after it, so each further window is only [`WINDOW_GROWTH`] times as large.
const WINDOW_FIRST: usize = 64;
const WINDOW_GROWTH: usize = 4;

/// Makes the elements in the field `writes`, and returns the answer of each.
pub(crate) async fn commit(list: &Call<'_>) -> Vec<Answer> {
    let threads = &list.service.threads;
    let mut progress = threads.run(|| Progress::of(list)).await;
    while !progress.unplanned.is_empty() {
        threads.run(|| progress.plan_ahead()).await;
        progress.flush().await;
    }
    progress.answers.into_iter().map(|answer| answer.expect("nothing is pending")).collect()
}

struct Progress<'a, 'list> {
    list: &'list Call<'a>,
    /// For each element. `None` until it has ended.
    answers: Vec<Option<Answer>>,
    unplanned: VecDeque<(Element<'a>, Attempt)>,
    /// The elements that are planned and not sent.
    pending: Vec<Pending<'a>>,
    /// The request of each of those.
    requests: Vec<WriteRequest>,
    /// The ids and assets that those elements name.
    subjects: HashSet<&'a str>,
    futile_waits: usize,
}

/// Why an element is planned.
#[derive(Clone, Copy, PartialEq)]
enum Attempt {
    First,
    /// The pending elements could make its plan stale.
    AfterStalePlan,
    /// They could mend its plan.
    AfterFailedPlan,
}

struct Pending<'a> {
    element: Element<'a>,
    has_chosen_key: bool,
}

impl<'a, 'list> Progress<'a, 'list> {
    fn of(list: &'list Call<'a>) -> Self {
        let elements = Element::all_of(list);
        // The request has paid for its first element.
        list.request.add_debt(elements.len().saturating_sub(1));
        let mut answers = Vec::new();
        let mut unplanned = VecDeque::new();
        for element in elements {
            match element.and_then(keyed) {
                Ok(element) => {
                    answers.push(None);
                    unplanned.push_back((element, Attempt::First));
                }
                Err(rejection) => answers.push(Some(Err(rejection))),
            }
        }
        Self {
            list,
            answers,
            unplanned,
            pending: Vec::new(),
            requests: Vec::new(),
            subjects: HashSet::new(),
            futile_waits: 0,
        }
    }

    /// Plans elements, until one has to wait for those that are pending.
    fn plan_ahead(&mut self) {
        let mut plans = HashMap::new();
        let mut window = WINDOW_FIRST;
        while let Some((element, attempt)) = self.unplanned.pop_front() {
            if attempt == Attempt::First {
                log::begun(&element.call);
            }
            if self.list.end.has_come() {
                let ended = cairn_client::Error::from(PaymentError::RequestEnded);
                self.end(&element, Err(ended.into()));
                continue;
            }
            if plans.is_empty() && !element.call.route.is_brief {
                plans = self.plan_together(&element, window);
                window = window.saturating_mul(WINDOW_GROWTH);
            }
            let planned = plans.remove(&element.at).unwrap_or_else(|| element.plan());
            self.futile_waits +=
                usize::from(attempt == Attempt::AfterFailedPlan && planned.is_err());
            let waits = self.depends_on_pending(&element, &planned);
            match planned {
                Err(mut rejection) if waits && self.futile_waits >= FUTILE_WAITS_MAX => {
                    rejection.0.detail += ". Many writes of this list have failed, so this one has not waited for those before it";
                    self.end_unplanned(&element, rejection);
                }
                Err(_) if waits => {
                    return self.unplanned.push_front((element, Attempt::AfterFailedPlan));
                }
                Ok(_) if waits => {
                    return self.unplanned.push_front((element, Attempt::AfterStalePlan));
                }
                Err(rejection) => self.end_unplanned(&element, rejection),
                Ok(steps) if steps.is_empty() => self.end(&element, element.answer(Ok(Vec::new()))),
                Ok(steps) => {
                    let is_class =
                        steps.iter().any(|step| matches!(step.change, Change::Class(..)));
                    self.add(element, steps);
                    // Every later plan may read the class.
                    if is_class {
                        return;
                    }
                }
            }
        }
    }

    /// The plans of an element and of some that follow it, by their index. Their reads share requests.
    fn plan_together(
        &self,
        first: &Element<'a>,
        window: usize,
    ) -> HashMap<usize, Result<Vec<Step>, Rejection>> {
        if self.list.ledger.has_shards() {
            return HashMap::new();
        }
        let later = self.unplanned.iter().map(|(element, _)| element);
        let elements = [first].into_iter().chain(later).take(window);
        // The second update of a record, or refund of a payment, waits for the first.
        let mut ids = HashSet::new();
        let is_first_of_id = |element: &&Element<'a>| {
            let body = &element.call.body;
            body.text("id").or(body.text("transaction_id")).is_none_or(|id| ids.insert(id))
        };
        let elements = elements.filter(|element| !element.call.route.is_brief);
        let elements = Vec::from_iter(elements.take_while(is_first_of_id));
        let plans = self.list.client.read_each(&elements, |client, element| {
            element.with_client(client, |element| element.plan())
        });
        elements.iter().map(|element| element.at).zip(plans).collect()
    }

    /// The answers of the committed freezes, by their index. Their reads share requests.
    fn answer_together(
        &self,
        pending: &[Pending<'a>],
        outcomes: &[Outcome],
    ) -> HashMap<usize, Answer> {
        let mut freezes = Vec::new();
        for (Pending { element, .. }, outcome) in pending.iter().zip(outcomes) {
            if let Ok(sent) = outcome
                && is_plain_freeze(&element.call)
                && !self.list.ledger.has_shards()
            {
                freezes.push((element, sent));
            }
        }
        let answers = self.list.client.read_each(&freezes, |client, (element, sent)| {
            element.with_client(client, |element| element.answer(Ok(sent.to_vec())))
        });
        freezes.iter().map(|(element, _)| element.at).zip(answers).collect()
    }

    fn depends_on_pending(
        &self,
        element: &Element<'a>,
        planned: &Result<Vec<Step>, Rejection>,
    ) -> bool {
        match planned {
            _ if self.pending.is_empty() => false,
            Ok(steps) => {
                steps.iter().any(is_bound_to_state)
                    && element.subjects().iter().any(|subject| self.subjects.contains(subject))
            }
            Err(rejection) => depends_on_state(rejection),
        }
    }

    fn add(&mut self, element: Element<'a>, steps: Vec<Step>) {
        self.list.request.add_debt(steps.len() - 1);
        self.subjects.extend(element.subjects());
        let has_chosen_key = steps.iter().any(Step::can_be_overtaken);
        self.requests.push(self.list.write_request(steps, element.call.named_request()));
        self.pending.push(Pending { element, has_chosen_key });
    }

    /// Commits the pending elements.
    async fn flush(&mut self) {
        let list = self.list;
        self.subjects.clear();
        let pending = mem::take(&mut self.pending);
        let requests = mem::take(&mut self.requests);
        if pending.is_empty() {
            return;
        }
        let names = Vec::from_iter(names_in(pending.iter()));
        let mut erased = match list.service.directory.keep(list, &names).await {
            Ok(erased) => erased,
            Err(rejection) => {
                for Pending { element, .. } in &pending {
                    self.end(element, Err(rejection.clone()));
                }
                return;
            }
        };
        let outcomes = list.submit_each(requests).await;
        if !erased.is_empty() {
            let new = pending.iter().zip(&outcomes).filter(|(_, outcome)| is_new(outcome));
            let written = names_in(new.map(|(pending, _)| pending));
            erased.retain(|name| written.contains(name));
        }
        list.service.directory.keep_again(list, &erased).await;
        let is_recovered = list.notices_recovery();
        let overtaken =
            list.service.threads.run(|| self.answer_all(pending, outcomes, is_recovered)).await;
        for element in overtaken {
            let answer =
                super::commit(&element.call, element.member.plan, element.member.answer).await;
            self.end_unless_void(element, answer, is_recovered);
        }
    }

    /// Returns the elements whose chosen key a rival has taken.
    fn answer_all(
        &mut self,
        pending: Vec<Pending<'a>>,
        outcomes: Vec<Outcome>,
        is_recovered: bool,
    ) -> Vec<Element<'a>> {
        let mut answers = self.answer_together(&pending, &outcomes);
        let mut overtaken = Vec::new();
        for (Pending { element, has_chosen_key }, outcome) in pending.into_iter().zip(outcomes) {
            if has_chosen_key && is_overtaken(&outcome) {
                overtaken.push(element);
                continue;
            }
            let may_be_void = is_recovered && outcome.is_err();
            let answer = answers.remove(&element.at).unwrap_or_else(|| element.answer(outcome));
            self.end_unless_void(element, answer, may_be_void);
        }
        overtaken
    }

    /// A failed element is planned again if its plan may rest on blocks that a recovery has abandoned.
    fn end_unless_void(&mut self, element: Element<'a>, answer: Answer, may_be_void: bool) {
        if may_be_void && answer.as_ref().is_err_and(|it| !it.is_unknown()) {
            let place = self.unplanned.partition_point(|(other, _)| other.at < element.at);
            self.unplanned.insert(place, (element, Attempt::First));
        } else {
            self.end(&element, answer);
        }
    }

    fn end_unplanned(&mut self, element: &Element<'_>, rejection: Rejection) {
        let answer = if self.list.end.has_come() {
            Err(rejection)
        } else {
            unplanned(&element.call, rejection, element.member.answer)
        };
        self.end(element, answer);
    }

    fn end(&mut self, element: &Element<'_>, answer: Answer) {
        log::ended(&element.call, answer.as_ref());
        self.answers[element.at] = Some(answer.map_err(|rejection| element.located(rejection)));
    }
}

fn names_in<'a: 'b, 'b>(pending: impl Iterator<Item = &'b Pending<'a>>) -> HashSet<&'a str> {
    pending.flat_map(|it| it.element.call.names()).collect()
}

fn keyed(element: Element<'_>) -> Result<Element<'_>, Rejection> {
    let checked = element.call.require_key("its own `idempotency_key`");
    checked.map_err(|rejection| element.located(rejection))?;
    Ok(element)
}

/// Whether a step has taken something from the ledger that an earlier element can make stale.
fn is_bound_to_state(step: &Step) -> bool {
    step.can_be_overtaken() || matches!(step.change, Change::Prepared(_) | Change::Update(_))
}

/// Whether an earlier write can mend the plan.
fn depends_on_state(rejection: &Rejection) -> bool {
    use ErrorCode as Code;
    let is_in_request = matches!(
        rejection.0.code,
        Code::FieldMissing
            | Code::FieldValue
            | Code::AmountFormat
            | Code::AmountRange
            | Code::Forbidden
    );
    !is_in_request && !rejection.is_transient()
}
