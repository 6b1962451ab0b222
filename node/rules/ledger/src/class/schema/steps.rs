//! The steps of a check, and the prices of its parts. Each price follows the measured time of its worst input:
//! this crate's `src/rules/tests/work.rs` measures that. The prices are part of protocol 5.

use crate::json::is_float;

/// Applying one schema to one value, without its keywords.
pub(super) const NODE: usize = 4;

/// Allocating and freeing memory.
pub(super) const ALLOCATION: usize = 8;

/// Writing the text of a refusal.
pub(super) const REFUSAL: usize = 150;

/// Reading one schema object of a class.
pub(super) const READ_NODE: usize = 150;

/// Reading one name or constant of a schema.
pub(super) const READ_TEXT: usize = 20;

/// Parsing a pattern.
pub(super) fn of_pattern(source: &str) -> usize {
    10 * ALLOCATION + 30 * source.len()
}

/// Reading a decimal string.
pub(super) fn of_decimal(text: &str) -> usize {
    3 * ALLOCATION + text.len() / 4
}

/// Dividing a number with so many digits.
pub(super) fn of_division(digits: usize) -> usize {
    6 + 3 * digits
}

/// Reading a number of JSON. A fraction is rounded to a double, and written again.
pub(super) fn of_number(digits: &str) -> usize {
    digits.len() + if is_float(digits) { 140 } else { 36 }
}

/// Finding a text among so many sorted ones.
pub(super) fn of_search(text: &str, among: usize) -> usize {
    (1 + (among + 1).ilog2() as usize) * (1 + text.len() / 128)
}

/// Steps that may still be taken.
pub(super) struct Steps {
    pub(super) remaining: usize,
}

/// All steps are used.
pub(super) struct Exhausted;

impl Steps {
    pub(super) fn take(&mut self, steps: usize) -> Result<(), Exhausted> {
        if steps > self.remaining {
            self.remaining = 0;
            return Err(Exhausted);
        }
        self.remaining -= steps;
        Ok(())
    }
}

/// The steps that a check has left.
pub(super) struct Budget {
    pub(super) steps: Steps,
    /// The *former* count, which decides the verdict before protocol 5 and is `None` from then on. Its prices do not
    /// follow the real cost.
    pub(super) former: Option<Steps>,
}

impl Budget {
    pub(super) fn take(&mut self, steps: usize) -> Result<(), Exhausted> {
        self.steps.take(steps)
    }

    /// Takes steps of the count before protocol 5.
    pub(super) fn take_former(&mut self, steps: usize) -> Result<(), Exhausted> {
        match &mut self.former {
            Some(former) => former.take(steps),
            None => Ok(()),
        }
    }

    /// Whether work that cannot change the result may be left out. The former count includes it.
    pub(super) fn may_skip(&self) -> bool {
        self.former.is_none()
    }
}
