//! Makes every JSON value of the ledger acceptable as `jsonb`.

use std::borrow::Cow;

use cairn_ledger::json::Value;

/// The most digits after the point in PostgreSQL's `numeric`. No transaction has room for too many before it.
const SCALE_MAX: i64 = 16_383;

/// Every double has a smaller exponent. PostgreSQL prints numbers without one, so `1e-16383` would take 16 kB in
/// each result and dump.
const EXPONENT_MAX: i64 = 400;

/// Replaces NUL by U+FFFD, and a number beyond these limits by its text. Returns whether anything was replaced.
pub(crate) fn make_storable(value: &mut Value<'_>) -> bool {
    let mut is_lossy = false;
    match value {
        Value::String(text) => is_lossy = replace_nul(text),
        Value::Number(number) if !is_numeric(number) => {
            *value = Value::String(Cow::Borrowed(number));
            is_lossy = true;
        }
        Value::Array(elements) => elements.iter_mut().for_each(|it| is_lossy |= make_storable(it)),
        Value::Object(members) => {
            members
                .iter_mut()
                .for_each(|(key, it)| is_lossy |= replace_nul(key) | make_storable(it));
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
    is_lossy
}

/// No type of text in PostgreSQL can hold NUL.
pub(crate) fn without_nul(text: &str) -> String {
    text.replace('\0', "\u{FFFD}")
}

fn replace_nul(text: &mut Cow<'_, str>) -> bool {
    // JSON has to escape NUL, and borrowed text had no escapes.
    let has_nul = matches!(text, Cow::Owned(it) if it.contains('\0'));
    if has_nul {
        *text = without_nul(text).into();
    }
    has_nul
}

fn is_numeric(number: &str) -> bool {
    let (digits, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let decimals = digits.split_once('.').map_or(0, |(_, it)| it.len()) as i64;
    let least = (decimals - SCALE_MAX).max(-EXPONENT_MAX);
    exponent.parse().is_ok_and(|exponent| (least..=EXPONENT_MAX).contains(&exponent))
}
