//! Parses only the members of a committed transaction that the index needs. The other members are most of its text.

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
        // The name ends at the first quote, backslash or control character. Only the quote is accepted.
        let (name, after) = rest.split_at_checked(plain_bytes(rest.as_bytes()))?;
        rest = after.strip_prefix("\":")?;
        // Ascending names also show that no name occurs twice.
        if name <= previous {
            return None;
        }
        previous = name;
        // The inputs of a CREATE are kept, because their signers are the issuers of the asset. `is_transfer` is known
        // by then, because `asset` sorts before `inputs`.
        let length = if name == "outputs" || (name == "inputs" && is_transfer) {
            array_length(rest.as_bytes())?
        } else {
            // The transaction's own object has used one level of depth.
            let (value, length) = json::parse_prefix(rest, JSON_DEPTH_MAX - 1)?;
            if name == "asset" {
                is_transfer = value.get("id").is_some() && value.get("data").is_none();
            }
            members.push((name.into(), value));
            length
        };
        match rest.get(length..)? {
            "}" => return Some(Value::Object(members)),
            more => rest = more.strip_prefix(',')?,
        }
    }
}

/// The length in bytes of the array at the start of `text`. It only counts brackets and skips strings, because a
/// committed transaction is valid JSON.
fn array_length(text: &[u8]) -> Option<usize> {
    if text.first() != Some(&b'[') {
        return None;
    }
    let mut offset = 1;
    let mut depth = 1_usize;
    while depth > 0 {
        match *text.get(offset)? {
            b'[' => depth += 1,
            b']' => depth -= 1,
            b'"' => offset = find_closing_quote(text, offset + 1)?,
            _ => {}
        }
        offset += 1;
    }
    Some(offset)
}

/// The position of the quote that ends the string whose content begins at `offset`.
fn find_closing_quote(text: &[u8], mut offset: usize) -> Option<usize> {
    loop {
        offset += plain_bytes(text.get(offset..)?);
        match *text.get(offset)? {
            b'"' => return Some(offset),
            b'\\' => offset += 2,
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
