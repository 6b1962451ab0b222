//! Makes the reads of many items in few requests, with code that is written for one item.
//!
//! That code is *rehearsed* on a view of the client, in which a read without an answer fails at once and is noted. One
//! request then fetches what all items have lacked, and those items run again. So the requests grow with the number of
//! reads that depend on each other, and not with the number of items. `joiner` lets threads share those requests too.
//!
//! The answers make a [`Snapshot`], which has every block that was decided before the rehearsal. A read that it lacks
//! is a request of its own, as is every read at a validator without the route for reads in bulk.

mod joiner;

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    mem,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use cairn_base::clock::Stopwatch;
use cairn_ledger::class::Class;

pub(crate) use self::joiner::Joiner;
use crate::{
    Client, Error, Result, Transient,
    http::{Request, Response},
    reads::STATUS,
};

/// The most items that share a snapshot.
const ITEMS_MAX: usize = 1000;

/// An item is rehearsed at most so often. A refund needs the most, about six.
const PASSES_MAX: usize = 12;

/// A snapshot takes no further answer once it has so many bytes.
const SNAPSHOT_BYTES_MAX: usize = 16 << 20;

/// The read of [`Client::current_height`].
const CURRENT: &str = "/api/v2/status?current=true";

/// The index of the URL that is asked for a second opinion. `None` stands for any validator.
type Validator = Option<usize>;

/// A read without its `min_height`, for which the height of the snapshot stands.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Question {
    target: String,
    body: Option<Vec<u8>>,
}

/// Makes a client read from a snapshot.
#[derive(Clone)]
pub(crate) struct View {
    snapshot: Arc<Snapshot>,
    validator: Validator,
    /// In a rehearsal, the reads that the present item has lacked.
    misses: Option<Arc<Mutex<Vec<Miss>>>>,
}

struct Miss {
    validator: Validator,
    /// The client of that validator, without a view.
    client: Client,
    question: Question,
}

struct Snapshot {
    /// It has no view.
    client: Client,
    /// It has every block that was decided before.
    began: Stopwatch,
    /// [`Client::recoveries_noticed`] at its start. A later recovery makes it void.
    recoveries: u64,
    answers: Mutex<Answers>,
}

#[derive(Default)]
struct Answers {
    /// `None` if the read needs a request of its own, which passes over a validator that cannot serve it.
    responses: HashMap<(Validator, Question), Option<Response>>,
    bytes: usize,
    /// The validators that have not answered in bulk, each with the error that a single read would get too.
    failed: HashMap<Validator, Option<Error>>,
    /// The current versions, by name, because a class takes long to parse.
    classes: HashMap<(String, Word), Class>,
}

/// Whose word it is that a version of a class is the current one.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Word {
    OneValidator,
    Confirmed,
}

/// What a snapshot has for a read.
enum Known {
    Outcome(Result<Response>),
    Nothing,
    /// It cannot be read in bulk.
    Single,
}

impl Client {
    /// The result of `read` for each item. The reads of all items, and of other threads, share requests.
    ///
    /// `read` gets the client with which it has to read. It may run several times for an item, so it must not sign or
    /// send, nor wait for a change of the ledger.
    #[doc(hidden)]
    pub fn read_each<I, T>(&self, items: &[I], mut read: impl FnMut(&Self, &I) -> T) -> Vec<T> {
        let mut all = Vec::with_capacity(items.len());
        for items in items.chunks(ITEMS_MAX) {
            let (view, results) = self.rehearse(items, &mut read);
            for (item, result) in items.iter().zip(results) {
                all.push(result.unwrap_or_else(|| read(&view, item)));
            }
        }
        all
    }

    /// A client that repeats the reads of [`Self::read_each`] without a request. It does not see later blocks.
    #[doc(hidden)]
    pub fn read_ahead<I>(&self, items: &[I], mut read: impl FnMut(&Self, &I)) -> Self {
        self.rehearse(items, &mut read).0
    }

    /// The time at which a read that begins now counts as asked: the start of the snapshot, if this client has one.
    #[doc(hidden)]
    pub fn asked_at(&self) -> Stopwatch {
        self.2.as_ref().map_or_else(Stopwatch::start, |view| view.snapshot.began)
    }

    /// In a rehearsal, asks for reads that will follow, so that they share a request with the next one.
    pub(crate) fn announce<T>(&self, reads: impl FnOnce() -> T) {
        if self.2.as_ref().is_some_and(|view| view.misses.is_some()) {
            drop(reads());
        }
    }

    /// The same client with a request for each read.
    pub(crate) fn without_view(&self) -> Self {
        Self(Arc::clone(&self.0), self.1.clone(), None)
    }

    /// The current version of a class, for which a snapshot calls `read` only once.
    pub(crate) fn class_of_snapshot(
        &self,
        name: &str,
        word: Word,
        read: impl FnOnce() -> Result<Class>,
    ) -> Result<Class> {
        let view = self.2.as_ref().filter(|view| view.validator.is_none() && view.snapshot.holds());
        let Some(View { snapshot, .. }) = view else { return read() };
        let key = (name.to_owned(), word);
        if let Some(class) = lock(&snapshot.answers).classes.get(&key) {
            return Ok(class.clone());
        }
        let class = read()?;
        lock(&snapshot.answers).classes.insert(key, class.clone());
        Ok(class)
    }

    /// Returns a client with the answers, and the results of the items that have lacked none.
    fn rehearse<I, T>(
        &self,
        items: &[I],
        read: &mut impl FnMut(&Self, &I) -> T,
    ) -> (Self, Vec<Option<T>>) {
        let mut results = Vec::from_iter(items.iter().map(|_| None));
        // Each certified read has its own proof.
        if self.2.is_some() || self.is_certified() {
            return (self.clone(), results);
        }
        let snapshot = Arc::new(Snapshot {
            client: self.clone(),
            began: Stopwatch::start(),
            recoveries: self.recoveries_noticed(),
            answers: Mutex::default(),
        });
        let with_view = |misses| {
            let view = View { snapshot: Arc::clone(&snapshot), validator: None, misses };
            Self(Arc::clone(&self.0), self.1.clone(), Some(view))
        };
        let misses = Arc::new(Mutex::new(Vec::new()));
        let rehearsing = with_view(Some(Arc::clone(&misses)));
        let view = with_view(None);
        for pass in 0..PASSES_MAX {
            let mut wanted = BTreeMap::<Validator, (Self, HashSet<Question>)>::new();
            for (item, result) in items.iter().zip(&mut results) {
                if result.is_some() {
                    continue;
                }
                let outcome = read(&rehearsing, item);
                let missed = mem::take(&mut *lock(&misses));
                *result = missed.is_empty().then_some(outcome);
                for Miss { validator, client, question } in missed {
                    let entry = wanted.entry(validator).or_insert_with(|| (client, HashSet::new()));
                    entry.1.insert(question);
                }
            }
            if pass == 0 && (wanted.is_empty() || !snapshot.catch_up(&view)) {
                return (self.clone(), results);
            }
            if wanted.is_empty() {
                break;
            }
            for (validator, (client, questions)) in wanted {
                snapshot.fetch(validator, &client, questions.into_iter().collect());
            }
        }
        (view, results)
    }
}

impl View {
    /// The view for a client that asks only the URL with this index.
    pub(crate) fn of_validator(&self, at: usize) -> Self {
        Self { validator: self.validator.or(Some(at)), ..self.clone() }
    }

    /// Answers a request of a client with this view. `send` makes the request.
    pub(crate) fn answer(
        &self,
        client: &Client,
        request: &Request<'_>,
        send: impl FnOnce() -> Result<Response>,
    ) -> Result<Response> {
        let Self { snapshot, validator, misses } = self;
        // A client for a second opinion remembers nothing, so it would read the status for each item.
        let is_status = validator.is_some() && request.path == STATUS;
        let status = is_status.then(|| Question { target: STATUS.to_owned(), body: None });
        let question = status.or_else(|| Question::of(request)).filter(|_| snapshot.holds());
        let known = question.as_ref().map_or(Known::Single, |it| snapshot.known(*validator, it));
        match (known, misses, &question) {
            (Known::Outcome(outcome), ..) => return outcome,
            (Known::Nothing, Some(misses), Some(question)) if !is_status => {
                let mut misses = lock(misses);
                // A caller goes on to a further validator only because the last one has not answered yet.
                if validator.is_none() || misses.iter().all(|miss| miss.validator == *validator) {
                    let (client, question) = (client.without_view(), question.clone());
                    misses.push(Miss { validator: *validator, client, question });
                }
                return Err(Transient::Deferred.into());
            }
            // The item runs again, and may then not need this request.
            (_, Some(misses), _) if !lock(misses).is_empty() => {
                return Err(Transient::Deferred.into());
            }
            _ => {}
        }
        let response = send()?;
        if let Some(question) = question.filter(|_| validator.is_none() || is_status) {
            lock(&snapshot.answers).keep(*validator, question, Some(&response));
        }
        Ok(response)
    }
}

impl Snapshot {
    fn holds(&self) -> bool {
        self.client.recoveries_noticed() == self.recoveries
    }

    /// Reads the current height, before any other answer. Returns whether the snapshot can be used.
    fn catch_up(&self, view: &Client) -> bool {
        self.fetch(None, &self.client, vec![Question { target: CURRENT.to_owned(), body: None }]);
        let Err(error) = view.current_height() else { return true };
        let Some(outage) = error.for_other_calls() else { return false };
        lock(&self.answers).failed.insert(None, Some(outage));
        true
    }

    fn known(&self, validator: Validator, question: &Question) -> Known {
        let answers = lock(&self.answers);
        let failure = answers.failed.get(&validator);
        let outage = failure.and_then(|error| error.as_ref()?.for_other_calls());
        match (answers.responses.get(&(validator, question.clone())), outage) {
            (Some(Some(response)), _) => Known::Outcome(Ok(response.clone())),
            (_, Some(outage)) => Known::Outcome(Err(outage)),
            (None, None) if failure.is_none() && !answers.is_full() => Known::Nothing,
            (_, None) => Known::Single,
        }
    }

    /// Asks a validator, with its client, for what is not known yet.
    fn fetch(&self, validator: Validator, client: &Client, mut questions: Vec<Question>) {
        // An answer may end early, for example under a rate.
        loop {
            questions.retain(|question| matches!(self.known(validator, question), Known::Nothing));
            if questions.is_empty() || !self.fetch_some(validator, client, &questions) {
                return;
            }
        }
    }

    /// Returns whether the validator has answered any read, also one of another thread.
    fn fetch_some(&self, validator: Validator, client: &Client, questions: &[Question]) -> bool {
        // All items share a failure, so the request has the full timeout, however short that of one opinion is. A frozen
        // validator is left earlier all the same.
        let patient =
            validator.map(|at| self.client.only(at, self.client.0.limits.request_timeout));
        let asked = patient.as_ref().unwrap_or(client);
        asked.advance_to(client.seen_height());
        let batch = self.client.ask_together(validator, asked, questions);
        let mut answers = lock(&self.answers);
        match batch.get().expect("the batch has ended") {
            Ok(responses) => {
                for question in questions {
                    if let Some(response) = responses.get(question) {
                        answers.keep(validator, question.clone(), response.as_ref());
                    }
                }
                !responses.is_empty()
            }
            Err(outage) => {
                answers.failed.insert(validator, outage.as_ref().and_then(Error::for_other_calls));
                false
            }
        }
    }
}

impl Answers {
    fn is_full(&self) -> bool {
        self.bytes >= SNAPSHOT_BYTES_MAX
    }

    /// Only an object and its absence are kept.
    fn keep(&mut self, validator: Validator, question: Question, response: Option<&Response>) {
        if !self.is_full() {
            let response = response.filter(|response| matches!(response.status, 200 | 404));
            self.bytes += response.map_or(0, |response| response.body.len());
            self.responses.insert((validator, question), response.cloned());
        }
    }
}

impl Question {
    /// `None` unless validators answer the request in bulk.
    fn of(request: &Request<'_>) -> Option<Self> {
        let (path, query) = request.path.split_once('?').unwrap_or((request.path, ""));
        let segments = Vec::from_iter(path.strip_prefix("/api/")?.split('/'));
        let is_served = match segments[..] {
            ["v2", "claims" | "unique-values"] => request.body.is_some(),
            ["v2", "status"] => request.path == CURRENT,
            ["v2", "outputs"] => query.contains("asset_id="),
            ["v1", "transactions", _]
            | ["v2", "assets" | "classes" | "records", _]
            | ["v2", "accounts", _, "balances" | "signer" | "statement"]
            | ["v2", "assets", _, "standing" | "descendants"]
            | ["v2", "classes", _, "freezes"]
            | ["v2", "transactions", _, "refunds"]
            | ["v2", "idempotency-keys", _, _] => true,
            _ => false,
        };
        let is_kept = |pair: &&str| !pair.is_empty() && !pair.starts_with("min_height=");
        let query = Vec::from_iter(query.split('&').filter(is_kept)).join("&");
        is_served.then(|| Self {
            target: if query.is_empty() { path.to_owned() } else { format!("{path}?{query}") },
            body: request.body.map(|(_, body)| body.to_vec()),
        })
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use cairn_testing::stub::Stub;
    use serde_json::json;

    use super::*;
    use crate::{Height, client_of};

    /// The answer in bulk to so many reads.
    pub(super) fn answers(count: usize, status: u16) -> String {
        json!({"answers": vec![json!({"status": status, "height": 1, "body": 7}); count]})
            .to_string()
    }

    /// Reads a record and then its standing for two ids, at a validator with exactly these answers. Returns its requests.
    fn read_two(answers: Vec<(u16, &str)>) -> Vec<String> {
        let count = answers.len();
        let stub = Stub::start(answers);
        let read = |client: &Client, id: &&str| -> Result<u8> {
            client.read_found(&format!("/api/v2/records/{id}"), Height(0))?;
            client.read_object(&format!("/api/v2/assets/{id}/standing"), crate::Query::new())
        };
        for result in client_of(&[&stub]).read_each(&["a", "b"], read) {
            assert_eq!(result.unwrap(), 7);
        }
        assert_eq!(stub.asked().len(), count);
        stub.asked()
    }

    #[test]
    fn each_read_that_depends_on_another_takes_one_request_for_all_items() {
        let (one, two) = (answers(1, 200), answers(2, 200));
        let asked = read_two(vec![(200, &one), (200, &two), (200, &two)]);
        assert!(asked.iter().all(|it| it.starts_with("POST /api/v2/reads")), "{asked:?}");
        assert!(asked[1].contains("min_height=1"), "the current height comes first: {asked:?}");
    }

    #[test]
    fn the_reads_that_an_answer_leaves_out_are_asked_again() {
        let one = answers(1, 200);
        let ids = Vec::from_iter(0..2 * PASSES_MAX);
        let stub = Stub::start(vec![(200, one.as_str()); 1 + ids.len()]);
        let read = |client: &Client, id: &usize| client.find(&format!("/api/v2/records/{id}"));
        assert!(client_of(&[&stub]).read_each(&ids, read).iter().all(Result::is_ok));
        assert!(stub.asked().iter().all(|it| it.starts_with("POST")), "{:?}", stub.asked());
    }

    #[test]
    fn a_read_that_fails_in_bulk_gets_a_request_of_its_own() {
        let (one, two, pruned) = (answers(1, 200), answers(2, 200), answers(2, 410));
        let asked =
            read_two(vec![(200, &one), (200, &two), (200, &pruned), (200, "7"), (200, "7")]);
        assert!(asked[4].starts_with("GET /api/v2/assets/b/standing"), "{asked:?}");
    }

    #[test]
    fn a_validator_without_the_route_is_asked_in_bulk_only_once() {
        // After a 404 the client checks that the URL is that of an API.
        let mut answers = vec![(404, "{}"), (200, r#"{"chain_id":"a"}"#), (200, "{}")];
        answers.extend([(200, "7"); 4]);
        let asked = read_two(answers);
        assert!(asked[1..].iter().all(|it| it.starts_with("GET")), "{asked:?}");
    }

    #[test]
    fn a_second_opinion_reads_the_status_once_for_all_items() {
        let stub = Stub::start(vec![(200, "{}"); 3]);
        let read = |client: &Client, _: &u8| client.each_alone().next().unwrap().get(STATUS);
        assert!(client_of(&[&stub]).read_each(&[1, 2, 3], read).iter().all(Result::is_ok));
        assert_eq!(stub.asked().len(), 1);
    }

    #[test]
    fn all_items_share_the_wait_for_a_validator_that_is_down() {
        let stub = Stub::start(vec![(429, r#"{"status":429}"#); 9]);
        let client = Client::builder([&stub.url]).retries(0).build().unwrap();
        let read = |client: &Client, id: &u8| client.find(&format!("/api/v2/records/{id}"));
        let results = client.read_each(&[1, 2, 3], read);
        assert!(results.iter().all(|it| it.as_ref().is_err_and(Error::is_transient)));
        assert_eq!(stub.asked().len(), 1);
    }

    /// Asks the validator for its own word on two records, with a timeout that no single read can meet.
    fn hasty_opinions(stub: &Stub) -> Vec<Result<Option<Response>>> {
        client_of(&[stub]).read_each(&[1, 2], |client, id: &u8| {
            client.only(0, Duration::ZERO).find(&format!("/api/v2/records/{id}"))
        })
    }

    #[test]
    fn second_opinions_in_bulk_have_the_full_timeout() {
        let stub = Stub::start(vec![(200, &answers(1, 200)), (200, &answers(2, 200))]);
        for opinion in hasty_opinions(&stub) {
            assert_eq!(opinion.unwrap().unwrap().body, b"7");
        }
    }

    #[test]
    fn all_items_share_the_failure_of_a_second_opinion() {
        let current = answers(1, 200);
        let mut answers = vec![(200, current.as_str())];
        answers.extend([(429, r#"{"status":429}"#); 9]);
        let stub = Stub::start(answers);
        assert!(hasty_opinions(&stub).iter().all(|it| it.as_ref().is_err_and(Error::is_transient)));
        assert_eq!(stub.asked().len(), 2);
    }

    #[test]
    fn a_read_from_a_snapshot_is_as_old_as_the_snapshot() {
        let one = answers(1, 200);
        let stub = Stub::start(vec![(200, one.as_str()); 2]);
        let read = |client: &Client, id: &u8| drop(client.find(&format!("/api/v2/records/{id}")));
        let view = client_of(&[&stub]).read_ahead(&[1], read);
        let later_request = Stopwatch::start();
        assert!(later_request.until(&view.asked_at()).is_zero());
    }
}
