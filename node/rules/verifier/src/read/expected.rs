//! What the verifying party requires of a read beyond its signatures.

use super::{Question, ReadClaim};
use crate::{VerifyError, json::Field};

/// How far the time of a read may be ahead of the verifier's clock. Validators allow the time of a block as much.
const CLOCK_DRIFT_MS_MAX: u64 = 10_000;

/// Requirements on a read. The default accepts any question and any age.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Expected {
    /// The question that was asked.
    pub question: Option<Question>,
    /// The least height of the latest block.
    pub min_height: u64,
    /// The greatest age.
    pub max_age: Option<MaxAge>,
    /// Accepts a result of an earlier height than the latest, which only `as_of`, `until` or `cursor` in
    /// the question cause. Height and age are then those of the signatures, and not of the result.
    pub allows_past: bool,
}

/// The greatest age of a read. The verifier has no clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MaxAge {
    /// The age in milliseconds.
    pub ms: u64,
    /// The present time, in milliseconds since 1970.
    pub now_ms: u64,
}

impl Expected {
    /// Reads JSON with the optional fields `question`, `min_height`, `max_age_ms` with `now_ms`, and
    /// `allows_past` as 0 or 1.
    ///
    /// # Errors
    /// When a field is invalid.
    pub fn read(text: &[u8]) -> Result<Self, VerifyError> {
        let names = ["question", "min_height", "max_age_ms", "now_ms", "allows_past"];
        let [question, min_height, max_age_ms, now_ms, allows_past] =
            Field::read("expected", text)?.members(names)?;
        let mut expected = Self::default();
        if let Some(question) = question.optional() {
            let wanted = "must be a path with its parameters, each once";
            let parsed = Question::parse(question.text(wanted)?);
            expected.question = Some(parsed.ok_or_else(|| question.wrong(wanted))?);
        }
        if let Some(min_height) = min_height.optional() {
            expected.min_height = min_height.number()?;
        }
        if let Some(max_age_ms) = max_age_ms.optional() {
            expected.max_age = Some(MaxAge { ms: max_age_ms.number()?, now_ms: now_ms.number()? });
        }
        if let Some(allows_past) = allows_past.optional() {
            // The flag is a number, because `Field` reads no booleans.
            expected.allows_past = allows_past.number::<u64>()? == 1;
        }
        Ok(expected)
    }

    pub(super) fn check(&self, claim: &ReadClaim) -> Result<(), VerifyError> {
        let ReadClaim { question, height, time_ms, .. } = claim;
        let latest = claim.latest.height;
        let fail = |field, wanted: String| Err(VerifyError::field(field, wanted));
        if let Some(asked) = self.question.as_ref().map(Question::signed)
            && asked != *question
        {
            return fail("expected.question", format!("it answers {question}, and not {asked}"));
        }
        if *height < latest && !self.allows_past {
            let why = format!("its question asks for block {height}, and the latest was {latest}");
            return fail("expected.allows_past", why);
        }
        if latest < self.min_height {
            let why = format!("it is of block {latest}, and the least is {}", self.min_height);
            return fail("expected.min_height", why);
        }
        let Some(MaxAge { ms, now_ms }) = self.max_age else { return Ok(()) };
        let age = now_ms.saturating_sub(*time_ms);
        if age > ms {
            return fail(
                "expected.max_age_ms",
                format!("it is {age} ms old, and {ms} ms are allowed"),
            );
        }
        let ahead = time_ms.saturating_sub(now_ms);
        if ahead > CLOCK_DRIFT_MS_MAX {
            let why =
                format!("its time is {ahead} ms ahead, so its age is unknown: check this clock");
            return fail("expected.now_ms", why);
        }
        Ok(())
    }
}
