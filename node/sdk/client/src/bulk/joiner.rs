//! Sends the reads of many threads as one request. While a request is on its way, further reads wait for the next one,
//! so each is answered after it was asked.

use std::{
    collections::HashMap,
    sync::{Arc, Condvar, Mutex, OnceLock, PoisonError},
};

use cairn_api_types::bulk::{BULK_READS_MAX, BulkAnswer, BulkAnswers, BulkRead, BulkReads};

use super::{Question, Validator, lock};
use crate::{
    Client, Error, ErrorCode, Transient,
    http::{BodyKind, Response},
};

/// The responses to the questions that a validator has taken; `None` for one that is too large. A failure has an error
/// only if single reads would get it too.
type Batch = Result<HashMap<Question, Option<Response>>, Option<Error>>;

/// The reads that wait.
#[derive(Default)]
pub(crate) struct Joiner {
    lines: Mutex<HashMap<Validator, Line>>,
    /// Notified when a batch has ended.
    ended: Condvar,
}

#[derive(Default)]
struct Line {
    /// Those of the next batch, each with the length of the shortest list that has it.
    questions: HashMap<Question, usize>,
    next: Arc<OnceLock<Batch>>,
    /// Whether a batch is on its way.
    is_busy: bool,
}

/// The right to send a batch. Dropping it ends that batch, also in a panic.
struct Turn<'a> {
    joiner: &'a Joiner,
    validator: Validator,
    batch: &'a OnceLock<Batch>,
}

impl Client {
    /// Returns the ended batch that has had these questions. `asked` is the client of the validator.
    pub(super) fn ask_together(
        &self,
        validator: Validator,
        asked: &Self,
        questions: &[Question],
    ) -> Arc<OnceLock<Batch>> {
        let joiner = &self.0.state.joiner;
        let mut lines = lock(&joiner.lines);
        let line = lines.entry(validator).or_default();
        for question in questions {
            let shortest = line.questions.entry(question.clone()).or_insert(usize::MAX);
            *shortest = questions.len().min(*shortest);
        }
        let batch = Arc::clone(&line.next);
        while batch.get().is_none() && lines[&validator].is_busy {
            lines = joiner.ended.wait(lines).unwrap_or_else(PoisonError::into_inner);
        }
        if batch.get().is_none() {
            let line = lines.insert(validator, Line { is_busy: true, ..Line::default() });
            drop(lines);
            let _turn = Turn { joiner, validator, batch: &batch };
            asked.advance_to(self.seen_height());
            // An answer may end early, for example under a rate. A small call must not wait for all of a large one.
            let mut waiting = Vec::from_iter(line.unwrap_or_default().questions);
            waiting.sort_unstable_by_key(|(_, shortest)| *shortest);
            let questions = Vec::from_iter(waiting.into_iter().map(|(question, _)| question));
            batch.get_or_init(|| asked.post_reads(&questions));
        }
        batch
    }

    fn post_reads(&self, questions: &[Question]) -> Batch {
        let read = |Question { target, body }: &Question| BulkRead {
            target: target.clone(),
            body: body.as_ref().and_then(|body| serde_json::from_slice(body).ok()),
        };
        let mut responses = HashMap::new();
        for questions in questions.chunks(BULK_READS_MAX) {
            let reads = BulkReads { reads: questions.iter().map(read).collect() };
            let body = serde_json::to_vec(&reads).expect("all names are texts");
            let path = format!("/api/v2/reads?min_height={}", self.seen_height());
            let whole = self.post(&path, BodyKind::Json, &body).map_err(for_single_reads)?;
            if !whole.is_success() {
                // The request has used up its retries. A single read corrects a height that the chain lacks.
                let is_outage =
                    whole.retry_after.is_some() && !whole.has_code(&ErrorCode::HeightNotReached);
                return Err(is_outage.then(|| whole.error()));
            }
            let Ok(BulkAnswers { answers }) = whole.json() else { return Err(None) };
            let head = Response { body: Vec::new(), ..whole };
            for (question, BulkAnswer { status, height, body }) in questions.iter().zip(answers) {
                let response = body.map(|body| {
                    let body = body.get().as_bytes().to_vec();
                    Response { status, height: Some(height), body, ..head.clone() }
                });
                responses.insert(question.clone(), response);
            }
        }
        Ok(responses)
    }
}

/// The error of a request in bulk, if single reads would get it too. A validator of version 0.4.0 takes the request for a
/// write, and so denies it to a credential that may only read.
fn for_single_reads(error: Error) -> Option<Error> {
    let is_denied = matches!(
        &error,
        Error::Transient(Transient::NoAnswer(errors)) if errors.iter().any(|it| !it.cause.is::<ureq::Error>())
    );
    (!is_denied).then_some(error)
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.batch.get_or_init(|| Err(None));
        lock(&self.joiner.lines).entry(self.validator).or_default().is_busy = false;
        self.joiner.ended.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use cairn_testing::stub::Stub;

    use super::*;
    use crate::{bulk::tests::answers, client_of};

    #[test]
    fn a_reader_that_an_old_validator_denies_in_bulk_is_served_while_another_is_down() {
        let down = Stub::silent();
        let old = Stub::start(vec![(403, r#"{"status":403}"#), (200, "{}"), (200, "7")]);
        let read = |client: &Client, id: &u8| client.find(&format!("/api/v2/records/{id}"));
        let found = client_of(&[&down, &old]).read_each(&[1], read).remove(0);
        assert_eq!(found.unwrap().unwrap().body, b"7");
    }

    #[test]
    fn a_short_answer_serves_the_shortest_list_first() {
        let stub = Stub::start(vec![(200, &answers(1, 200))]);
        let client = client_of(&[&stub]);
        let question = |id: usize| Question { target: format!("/api/v2/records/{id}"), body: None };
        let long = (0..500).map(|id| (question(id), 500));
        lock(&client.0.state.joiner.lines).entry(None).or_default().questions.extend(long);
        let batch = client.ask_together(None, &client, &[question(7)]);
        assert!(batch.get().unwrap().as_ref().unwrap().contains_key(&question(7)));
    }

    #[test]
    fn the_threads_that_wait_for_a_request_share_the_next_one() {
        let stub = Stub::start(vec![(200, &answers(4, 200))]);
        let client = &client_of(&[&stub]);
        let joiner = &client.0.state.joiner;
        lock(&joiner.lines).entry(None).or_default().is_busy = true;
        let earlier = OnceLock::new();
        let turn = Turn { joiner, validator: None, batch: &earlier };
        thread::scope(|scope| {
            for id in 0..4 {
                scope.spawn(move || {
                    let question = Question { target: format!("/api/v2/records/{id}"), body: None };
                    let batch = client.ask_together(None, client, std::slice::from_ref(&question));
                    assert!(batch.get().unwrap().as_ref().unwrap()[&question].is_some());
                });
            }
            while lock(&joiner.lines)[&None].questions.len() < 4 {
                thread::yield_now();
            }
            drop(turn);
        });
        assert_eq!(stub.asked().len(), 1);
    }
}
