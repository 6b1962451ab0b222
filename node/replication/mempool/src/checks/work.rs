//! One check: parses the work of several sources, and verifies their signatures together.

use std::sync::Arc;

use cairn_base::clock::Stopwatch;
use cairn_ledger::{
    execution::Candidate,
    json::Strictness,
    limits::BATCH_TRANSACTIONS_MAX,
    refusal::Refusal,
    transaction::{self, Admitted, Parsed},
};

/// Work with so many signatures gains nothing from other work, and would delay it.
const SIGNATURES_ALONE: usize = BATCH_TRANSACTIONS_MAX;

/// Receives a verdict for each text in order, and the seconds that they took. It runs on the checking thread.
pub type Finish = Box<dyn FnOnce(Vec<Verdict>, f64) + Send>;

/// Transactions that a source has taken for a check.
pub struct Work {
    /// The transactions.
    pub texts: Vec<Arc<[u8]>>,
    /// Whether their senders have sent invalid signatures before. One such signature makes its whole batch
    /// about three times as expensive, so this work is verified alone, after the rest.
    pub is_suspect: bool,
    /// The receiver of the verdicts.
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

/// Checks and finishes all work in its order, with that of suspects last. So the batches of peers never wait
/// for the answers to clients, which read the store. Returns the number of batches in which it was verified.
pub(super) fn check(mut works: Vec<Work>) -> usize {
    works.sort_by_key(|work| work.is_suspect);
    let mut works = works.into_iter().map(ParsedWork::of).peekable();
    let mut batches = 0;
    while let Some(first) = works.next() {
        let is_alone = first.is_alone;
        let mut batch = vec![first];
        while !is_alone && let Some(next) = works.next_if(|work| !work.is_alone) {
            batch.push(next);
        }
        verify(batch);
        batches += 1;
    }
    batches
}

struct ParsedWork {
    parsed: Vec<Parsed>,
    /// The verdict of each text that could not be parsed, and `None` for the others.
    unparsed: Vec<Option<Verdict>>,
    is_alone: bool,
    seconds: f64,
    finish: Finish,
}

impl ParsedWork {
    fn of(Work { texts, is_suspect, finish }: Work) -> Self {
        let watch = Stopwatch::start();
        let mut parsed = Vec::with_capacity(texts.len());
        let results = transaction::parse_all(&texts, Strictness::Strict);
        let unparsed = texts.into_iter().zip(results).map(|(bytes, result)| {
            let refusal = result.map(|transaction| parsed.push(transaction)).err()?;
            Some(Verdict::Unparsed(bytes, refusal))
        });
        let unparsed: Vec<_> = unparsed.collect();
        let signatures: usize = parsed.iter().map(Parsed::signatures).sum();
        let is_alone = is_suspect || signatures >= SIGNATURES_ALONE;
        Self { parsed, unparsed, is_alone, seconds: watch.seconds(), finish }
    }
}

fn verify(mut works: Vec<ParsedWork>) {
    let watch = Stopwatch::start();
    let texts: usize = works.iter().map(|work| work.unparsed.len()).sum();
    let mut all = Vec::with_capacity(texts);
    works.iter_mut().for_each(|work| all.append(&mut work.parsed));
    let mut verified = transaction::admit(all).into_iter().map(|result| match result {
        Ok(admitted) => Verdict::Signed(Arc::new(admitted)),
        Err(parsed) => Verdict::Unsigned(Box::new(parsed)),
    });
    let seconds_each = watch.seconds() / texts.max(1) as f64;
    for ParsedWork { unparsed, seconds, finish, .. } in works {
        let seconds = seconds + seconds_each * unparsed.len() as f64;
        let verdicts = unparsed.into_iter().filter_map(|it| it.or_else(|| verified.next()));
        finish(verdicts.collect(), seconds);
    }
}
