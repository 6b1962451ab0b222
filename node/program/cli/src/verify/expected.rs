//! Which outcomes of a receipt count as success. A valid receipt can prove a refusal, and then nothing was paid.

use cairn_base::exit::{ExitCode, Failure};
use cairn_client::{ErrorCode, api::time::with_dates};
use cairn_ledger::refusal::RecordedRefusal;
use cairn_verifier::Outcome;
use clap::{Args, ValueEnum};
use serde_json::Value;

use crate::console::print::harmless;

/// The first row of a table whose receipt has another outcome.
pub(super) const UNEXPECTED: &str = "UNEXPECTED";

#[derive(Debug, Args)]
pub(crate) struct Expected {
    /// The outcome that counts as success, or several with commas between them
    #[arg(
        long,
        value_enum,
        value_name = "OUTCOME",
        value_delimiter = ',',
        ignore_case = true,
        default_value = "committed"
    )]
    expect: Vec<Kind>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Kind {
    /// The receipt's block has committed the transaction.
    Committed,
    /// This attempt was refused, but not as a duplicate.
    Refused,
    /// The transaction was refused after its deadline, so it can never be committed.
    Expired,
    /// The transaction was refused because an earlier block has committed it.
    Duplicate,
}

impl Expected {
    /// How an outcome differs from the expected ones; `None` if it is one of them.
    pub(super) fn mismatch(&self, outcome: &Outcome) -> Option<String> {
        let (kinds, what, word): (&[Kind], String, &str) = match outcome {
            Outcome::Committed => (&[Kind::Committed], "was committed".to_owned(), "committed"),
            Outcome::Refused { number, text } => {
                let recorded = RecordedRefusal { number: *number, text: String::new() };
                let what = format!("was refused ({})", harmless(&with_dates(text)));
                match ErrorCode::named(recorded.code()) {
                    // Whoever takes this for a refusal pays a second time.
                    ErrorCode::TxDuplicate | ErrorCode::BodyDuplicate => {
                        let what = "is a refused copy of one that was committed before".to_owned();
                        (&[Kind::Duplicate], what, "duplicate")
                    }
                    ErrorCode::Expired => (&[Kind::Refused, Kind::Expired], what, "expired"),
                    _ => (&[Kind::Refused], what, "refused"),
                }
            }
        };
        let is_expected = kinds.iter().any(|it| self.expect.contains(it));
        (!is_expected).then(|| format!("the transaction {what}; --expect {word} accepts that"))
    }
}

/// Gives a verdict the members of an invalid one, and keeps its facts.
pub(super) fn mark_invalid(verdict: &mut Value, mismatch: &str) {
    verdict["valid"] = false.into();
    verdict["field"] = "receipt.outcome".into();
    verdict["reason"] = mismatch.into();
}

/// The failure for one or more mismatches.
pub(super) fn failure(why: String) -> Failure {
    Failure::new(ExitCode::OtherOutcome, why)
}
