//! Numbers that may fit the bounds of a schema.

use serde_json::Value;

use super::fitting::Keywords;

/// How many multiples are tried, because an integer or a second `multipleOf` may rule out the first.
const MULTIPLES: usize = 100;

/// The candidates, those near zero first. They suffice for `taken` other values and one more.
pub(super) fn numbers(keywords: &Keywords<'_>, taken: usize) -> Vec<Value> {
    let bounds = |names: [&'static str; 2]| {
        names.into_iter().flat_map(|name| keywords.all(name)).filter_map(Value::as_f64)
    };
    let low = bounds(["minimum", "exclusiveMinimum"]).fold(f64::NEG_INFINITY, f64::max);
    let high = bounds(["maximum", "exclusiveMaximum"]).fold(f64::INFINITY, f64::min);
    let step = keywords.all("multipleOf").filter_map(Value::as_f64).reduce(f64::max).unwrap_or(1.0);
    let (start, step, bound) =
        if high > 0.0 { (low.max(0.0), step, "minimum") } else { (high, -step, "maximum") };
    let multiples = (0..MULTIPLES + taken).map(|at| ((start / step).floor() + at as f64) * step);
    let computed = multiples.chain([low.midpoint(high)]).filter_map(number);
    let written = keywords.all(bound).filter(|bound| bound.as_f64() == Some(start)).cloned();
    [0.into()].into_iter().chain(written).chain(computed).collect()
}

/// Rounds off the error of binary fractions.
fn number(value: f64) -> Option<Value> {
    let rounded: f64 = format!("{value:.14e}").parse().ok()?;
    serde_json::from_str(&(rounded + 0.0).to_string()).ok()
}
