//! The ranges of numbers or strings that the comparisons of a filter select in a column.

use std::{cmp::Ordering, ops::Bound};

use crate::filter::{Comparison, Condition, Inequality, Limit, Path};

/// A range of numbers, or a range of strings. The lower bound always has a limit, which shows the type.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct ValueRange {
    pub(super) lower: Bound<Limit>,
    pub(super) upper: Bound<Limit>,
}

/// The condition that a path has a value within a range.
pub(super) struct PathRange<'c> {
    pub(super) path: &'c Path,
    pub(super) range: ValueRange,
}

/// A range of numbers that is checked for each found document, instead of being looked up.
#[derive(Clone, Debug)]
pub(super) struct RangeCheck {
    pub(super) column: &'static str,
    pub(super) bounds: NumberBounds,
}

/// The lower and the upper bound, in the form that implements [`std::ops::RangeBounds`].
pub(super) type NumberBounds = (Bound<f64>, Bound<f64>);

impl<'c> PathRange<'c> {
    /// `None` unless a column alone can decide the condition.
    pub(super) fn from_condition(condition: &'c Condition) -> Option<Self> {
        let Condition::Compare(path, comparison) = condition else { return None };
        let range = match comparison {
            Comparison::Range(inequality, limit) => ValueRange::new(*inequality, limit),
            Comparison::StartsWith(prefix) => ValueRange::with_prefix(prefix),
            Comparison::Equals(_)
            | Comparison::Long { .. }
            | Comparison::Decimal { .. }
            | Comparison::Time { .. } => {
                return None;
            }
        };
        Some(Self { path, range })
    }
}

impl ValueRange {
    pub(super) fn new(inequality: Inequality, limit: &Limit) -> Self {
        // The other bound restricts the range to values of the limit's type.
        let mut range = match limit {
            Limit::Number(_) => Self {
                lower: Bound::Included(Limit::Number(f64::NEG_INFINITY)),
                upper: Bound::Included(Limit::Number(f64::INFINITY)),
            },
            Limit::Text(_) => {
                Self { lower: Bound::Included(Limit::Text(String::new())), upper: Bound::Unbounded }
            }
        };
        match inequality {
            Inequality::Less => range.upper = Bound::Excluded(limit.clone()),
            Inequality::LessOrEqual => range.upper = Bound::Included(limit.clone()),
            Inequality::Greater => range.lower = Bound::Excluded(limit.clone()),
            Inequality::GreaterOrEqual => range.lower = Bound::Included(limit.clone()),
        }
        range
    }

    /// The range of one number.
    pub(super) fn exactly(number: f64) -> Self {
        let bound = Bound::Included(Limit::Number(number));
        Self { lower: bound.clone(), upper: bound }
    }

    /// The range of all strings that begin with `prefix`.
    pub(super) fn with_prefix(prefix: &str) -> Self {
        let lower = Bound::Included(Limit::Text(prefix.to_owned()));
        // The range ends before the prefix with its last character incremented. A last character that is `char::MAX`
        // has no successor, so it is dropped, and the one before it is incremented.
        let mut end = prefix.to_owned();
        while let Some(last) = end.pop() {
            // Surrogates are not characters: U+E000 follows U+D7FF.
            let next = (u32::from(last) + 1..=u32::from(char::MAX)).find_map(char::from_u32);
            if let Some(next) = next {
                end.push(next);
                return Self { lower, upper: Bound::Excluded(Limit::Text(end)) };
            }
        }
        Self { lower, upper: Bound::Unbounded }
    }

    pub(super) fn is_numeric(&self) -> bool {
        matches!(self.lower, Bound::Included(Limit::Number(_)) | Bound::Excluded(Limit::Number(_)))
    }

    /// `None` for a range of strings.
    pub(super) fn number_bounds(&self) -> Option<NumberBounds> {
        Some((number_bound(&self.lower)?, number_bound(&self.upper)?))
    }

    /// Narrows the range to its intersection with a range of the same type.
    pub(super) fn intersect(&mut self, other: Self) {
        if is_tighter(&other.lower, &self.lower, Ordering::Greater) {
            self.lower = other.lower;
        }
        if is_tighter(&other.upper, &self.upper, Ordering::Less) {
            self.upper = other.upper;
        }
    }
}

fn number_bound(bound: &Bound<Limit>) -> Option<Bound<f64>> {
    match bound {
        Bound::Included(Limit::Number(number)) => Some(Bound::Included(*number)),
        Bound::Excluded(Limit::Number(number)) => Some(Bound::Excluded(*number)),
        _ => None,
    }
}

/// Whether a bound allows fewer values than the current one. `inward` is the direction in which a limit tightens:
/// greater for a lower bound, less for an upper bound.
fn is_tighter(bound: &Bound<Limit>, current: &Bound<Limit>, inward: Ordering) -> bool {
    let (Bound::Included(limit) | Bound::Excluded(limit)) = bound else { return false };
    let (Bound::Included(current_limit) | Bound::Excluded(current_limit)) = current else {
        return true;
    };
    let order = match (limit, current_limit) {
        (Limit::Number(a), Limit::Number(b)) => a.total_cmp(b),
        (Limit::Text(a), Limit::Text(b)) => a.cmp(b),
        _ => unreachable!("bounds of one kind"),
    };
    order == inward || (order.is_eq() && matches!(bound, Bound::Excluded(_)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn intersection(mut range: ValueRange, other: ValueRange) -> (Bound<Limit>, Bound<Limit>) {
        range.intersect(other);
        (range.lower, range.upper)
    }

    #[test]
    fn two_ranges_meet_where_both_hold() {
        let number = |number: f64| Limit::Number(number);
        let low = f64::NEG_INFINITY;
        let high = f64::INFINITY;
        let below = |limit| ValueRange::new(Inequality::Less, &number(limit));
        let from = |limit| ValueRange::new(Inequality::GreaterOrEqual, &number(limit));
        let above = |limit| ValueRange::new(Inequality::Greater, &number(limit));
        let included = |limit| Bound::Included(number(limit));
        let excluded = |limit| Bound::Excluded(number(limit));
        for (one, other, both) in [
            (from(1.0), below(2.0), (included(1.0), excluded(2.0))),
            (from(1.0), above(1.0), (excluded(1.0), included(high))),
            (above(3.0), from(1.0), (excluded(3.0), included(high))),
            (below(5.0), below(4.0), (included(low), excluded(4.0))),
            (from(3.0), below(2.0), (included(3.0), excluded(2.0))),
        ] {
            assert_eq!(intersection(one.clone(), other.clone()), both);
            assert_eq!(intersection(other, one), both);
        }
        let text = |text: &str| Limit::Text(text.to_owned());
        let both = intersection(
            ValueRange::with_prefix("b"),
            ValueRange::new(Inequality::Greater, &text("ba")),
        );
        assert_eq!(both, (Bound::Excluded(text("ba")), Bound::Excluded(text("c"))));
    }

    #[test]
    fn the_range_of_a_prefix_ends_at_the_first_later_string_without_it() {
        let text = |text: &str| Limit::Text(text.to_owned());
        for (start, end) in [
            ("ab", Bound::Excluded(text("ac"))),
            ("a\u{d7ff}", Bound::Excluded(text("a\u{e000}"))),
            ("a\u{10ffff}\u{10ffff}", Bound::Excluded(text("b"))),
            ("\u{10ffff}", Bound::Unbounded),
            ("", Bound::Unbounded),
        ] {
            let expected = ValueRange { lower: Bound::Included(text(start)), upper: end };
            assert_eq!(ValueRange::with_prefix(start), expected);
        }
    }
}
