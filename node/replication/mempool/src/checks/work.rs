//! One check: parses the work of several sources, and verifies their signatures together.
//!
//! A [`Work`] is a list of transactions with one sender, such as a request or a peer's batch. A *text* is the bytes of
//! one transaction. In this file, a *batch* is the signatures that are verified in one call.

use std::sync::Arc;

use cairn_base::clock::Stopwatch;
use cairn_ledger::{
    execution::Candidate,
    json::Strictness,
    limits::BATCH_TRANSACTIONS_MAX,
    refusal::Refusal,
    transaction::{self, Admitted, Parsed},
};

/// Work with at least this many signatures is verified alone. A larger batch would be no faster per signature, and
/// would delay the other work.
const SIGNATURES_ALONE: usize = BATCH_TRANSACTIONS_MAX;

/// Receives a verdict for each text in order, and the seconds that they took. It runs on the checking thread.
pub type Finish = Box<dyn FnOnce(Vec<Verdict>, f64) + Send>;

/// Transactions that a source has taken for a check.
pub struct Work {
    /// The bytes of each transaction, as they were received.
    pub texts: Vec<Arc<[u8]>>,
    /// Whether their senders have sent invalid signatures before. One such signature makes its whole batch
    /// about three times as expensive, so this work is verified alone, after the rest.
    pub is_suspect: bool,
    /// Receives the verdicts. It is called once, when all texts have theirs, unless the check panics.
    pub finish: Finish,
}

/// The result of the checks that need no state. It does not depend on the other transactions of a check.
#[derive(Debug)]
pub enum Verdict {
    /// All signatures are valid.
    Signed(Arc<Admitted>),
    /// A signature is invalid.
    Unsigned(Box<Parsed>),
    /// These bytes are no transaction, for this reason.
    Unparsed(Arc<[u8]>, Refusal),
}

impl From<Verdict> for Candidate {
    fn from(verdict: Verdict) -> Self {
        match verdict {
            Verdict::Signed(admitted) => Self::Admitted(admitted),
            Verdict::Unsigned(parsed) => Self::Refused {
                bytes: Arc::clone(parsed.bytes()),
                claimed_id: Some(parsed.id()),
                refusal: Refusal::SignatureInvalid,
            },
            Verdict::Unparsed(bytes, refusal) => {
                let claimed_id = transaction::claimed_id(&bytes);
                Self::Refused { bytes, claimed_id, refusal }
            }
        }
    }
}

/// Checks and finishes all work in its order, with suspect work last. Returns the number of batches that it verified,
/// which only tests read.
///
/// The order matters, because finishing the work of clients reads the store. `Scheduler::begin_after` puts the work of
/// peers first, so that it does not wait for those reads.
pub(super) fn check(mut works: Vec<Work>) -> usize {
    works.sort_by_key(|work| work.is_suspect);
    let mut works = works.into_iter().map(ParsedWork::parse).peekable();
    let mut batches = 0;
    while let Some(first) = works.next() {
        let may_combine = !first.is_alone;
        let mut batch = vec![first];
        while may_combine && let Some(next) = works.next_if(|work| !work.is_alone) {
            batch.push(next);
        }
        verify(batch);
        batches += 1;
    }
    batches
}

struct ParsedWork {
    parsed: Vec<Parsed>,
    /// One for each text. It is `None` for a text in `parsed`, whose signatures decide.
    verdicts: Vec<Option<Verdict>>,
    /// Whether its signatures are verified without those of other work.
    is_alone: bool,
    parsing_seconds: f64,
    finish: Finish,
}

impl ParsedWork {
    fn parse(Work { texts, is_suspect, finish }: Work) -> Self {
        let watch = Stopwatch::start();
        let mut parsed = Vec::with_capacity(texts.len());
        let mut verdicts = Vec::with_capacity(texts.len());
        let results = transaction::parse_all(&texts, Strictness::Strict);
        for (bytes, result) in texts.into_iter().zip(results) {
            match result {
                Ok(transaction) => {
                    parsed.push(transaction);
                    verdicts.push(None);
                }
                Err(refusal) => verdicts.push(Some(Verdict::Unparsed(bytes, refusal))),
            }
        }
        let signatures: usize = parsed.iter().map(Parsed::signatures).sum();
        let is_alone = is_suspect || signatures >= SIGNATURES_ALONE;
        Self { parsed, verdicts, is_alone, parsing_seconds: watch.seconds(), finish }
    }
}

/// Verifies the signatures of all work as one batch, and finishes each work.
fn verify(mut works: Vec<ParsedWork>) {
    let watch = Stopwatch::start();
    let texts: usize = works.iter().map(|work| work.verdicts.len()).sum();
    let mut parsed = Vec::with_capacity(texts);
    for work in &mut works {
        parsed.append(&mut work.parsed);
    }
    let mut verified = transaction::admit(parsed).into_iter().map(|result| match result {
        Ok(admitted) => Verdict::Signed(Arc::new(admitted)),
        Err(parsed) => Verdict::Unsigned(Box::new(parsed)),
    });
    let seconds_per_text = watch.seconds() / texts.max(1) as f64;
    for ParsedWork { verdicts, parsing_seconds, finish, .. } in works {
        let seconds = parsing_seconds + seconds_per_text * verdicts.len() as f64;
        let verdicts = verdicts.into_iter().map(|verdict| match verdict {
            Some(unparsed) => unparsed,
            None => verified.next().expect("each parsed transaction has a result"),
        });
        finish(verdicts.collect(), seconds);
    }
}
