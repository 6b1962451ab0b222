//! Parses only the members of a committed transaction that its document needs. The others are most of its text.

use cairn_ledger::json::{self, JSON_DEPTH_MAX, Text, Value, plain_bytes};

/// A committed transaction without its outputs, and without its inputs if it names an asset by its id.
/// `None` unless its members are sorted and have no blanks between them; the caller then parses all of it.
pub(super) fn skim(bytes: &[u8]) -> Option<Value<'_>> {
    let mut rest = std::str::from_utf8(bytes).ok()?.strip_prefix('{')?;
    let mut members: Vec<(Text<'_>, Value<'_>)> = Vec::with_capacity(4);
    let mut previous = "";
    let mut is_transfer = false;
    loop {
        rest = rest.strip_prefix('"')?;
        let (name, after) = rest.split_at_checked(plain_bytes(rest.as_bytes()))?;
        rest = after.strip_prefix("\":")?;
        // So no name occurs twice.
        if name <= previous {
            return None;
        }
        previous = name;
        let length = if name == "outputs" || (name == "inputs" && is_transfer) {
            array_length(rest.as_bytes())?
        } else {
            let (value, length) = json::parse_prefix(rest, JSON_DEPTH_MAX - 1)?;
            is_transfer |=
                name == "asset" && value.get("id").is_some() && value.get("data").is_none();
            members.push((name.into(), value));
            length
        };
        match rest.get(length..)? {
            "}" => return Some(Value::Object(members)),
            more => rest = more.strip_prefix(',')?,
        }
    }
}

/// The length of the array with which valid JSON begins.
fn array_length(text: &[u8]) -> Option<usize> {
    let mut at = 1;
    let mut depth = 1_usize;
    text.first().filter(|it| **it == b'[')?;
    while depth > 0 {
        match *text.get(at)? {
            b'[' => depth += 1,
            b']' => depth -= 1,
            b'"' => at = closing_quote(text, at + 1)?,
            _ => {}
        }
        at += 1;
    }
    Some(at)
}

/// The position of the quote that ends the string whose content begins at `at`.
fn closing_quote(text: &[u8], mut at: usize) -> Option<usize> {
    loop {
        at += plain_bytes(text.get(at..)?);
        match *text.get(at)? {
            b'"' => return Some(at),
            b'\\' => at += 2,
            _ => return None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outputs_and_the_inputs_of_a_transfer_are_skipped_and_unusual_texts_are_declined() {
        let table = [
            (
                r#"{"asset":{"id":"a"},"inputs":[{"a":["]\"\\"]}],"metadata":{"é":[1]},"outputs":[[],"["]}"#,
                Some(r#"{"asset":{"id":"a"},"metadata":{"é":[1]}}"#),
            ),
            (
                r#"{"asset":{"data":{"id":1}},"inputs":[1],"outputs":[2],"version":"2.0"}"#,
                Some(r#"{"asset":{"data":{"id":1}},"inputs":[1],"version":"2.0"}"#),
            ),
            (r#"{"metadata":1,"outputs":[],"metadata":2}"#, None),
            (r#"{"metadata":1,"outputs":[],"\u006detadata":2}"#, None),
            (r#"{"metadata":{"a":1,"a":2}}"#, None),
            (r#"{"version":"2.0","erased":{}}"#, None),
            (r#"{"outputs": []}"#, None),
            (r#"{"outputs":["\"#, None),
        ];
        for (text, expected) in table {
            let expected =
                expected.map(|it| json::parse(it.as_bytes(), json::Strictness::Strict).unwrap());
            assert_eq!(skim(text.as_bytes()), expected, "{text}");
        }
    }
}
