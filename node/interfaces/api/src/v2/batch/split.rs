//! Splits a body into its transactions, in one pass and without parsing them.
//!
//! Only brackets and strings are parsed. Admission then parses each transaction from exactly the
//! bytes that the client sent.

use std::ops::Range;

use memchr::memchr2;

/// Why a body is no JSON array, and at which byte.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ListSyntaxError {
    pub(super) problem: &'static str,
    pub(super) offset: usize,
}

/// The form of a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BodyForm {
    /// `{…}`: one transaction.
    Object,
    /// `[{…},{…}]`.
    Array,
    /// `{…}\n{…}\n`.
    Lines,
}

impl BodyForm {
    /// A body that begins with `[` is an array, whatever its `Content-Type` says.
    pub(super) fn detect(bytes: &[u8], is_ndjson: bool) -> Self {
        if bytes.get(skip_space(bytes, 0)) == Some(&b'[') {
            Self::Array
        } else if is_ndjson {
            Self::Lines
        } else {
            Self::Object
        }
    }
}

/// Returns the byte range of each item of an array. An item may be any JSON value, so that one that is no
/// transaction is refused alone. At most `items_max + 1` are returned, so that the caller can detect too many.
pub(super) fn split_array(
    bytes: &[u8],
    items_max: usize,
) -> Result<Vec<Range<usize>>, ListSyntaxError> {
    let mut items = Vec::new();
    let mut offset = skip_space(bytes, 0);
    offset = expect_byte(bytes, offset, b'[', "`[` was expected")?;
    offset = skip_space(bytes, offset);
    if bytes.get(offset) == Some(&b']') {
        expect_end(bytes, offset + 1)?;
        return Ok(items);
    }
    loop {
        let end = value_end(bytes, offset)?;
        items.push(offset..end);
        if items.len() > items_max {
            return Ok(items);
        }
        offset = skip_space(bytes, end);
        match bytes.get(offset) {
            Some(b',') => offset = skip_space(bytes, offset + 1),
            Some(b']') => break,
            _ => return Err(ListSyntaxError { problem: "`,` or `]` was expected", offset }),
        }
    }
    expect_end(bytes, offset + 1)?;
    Ok(items)
}

/// Returns the byte range of each line that is not blank. At most `items_max + 1` are returned, so that the caller
/// can detect too many.
pub(super) fn split_lines(bytes: &[u8], items_max: usize) -> Vec<Range<usize>> {
    let mut items = Vec::new();
    let mut start = 0;
    for line in bytes.split(|byte| *byte == b'\n') {
        let end = start + line.len();
        if skip_space(line, 0) < line.len() {
            items.push(start..end);
        }
        if items.len() > items_max {
            break;
        }
        start = end + 1;
    }
    items
}

fn skip_space(bytes: &[u8], mut offset: usize) -> usize {
    while matches!(bytes.get(offset), Some(b' ' | b'\t' | b'\r' | b'\n')) {
        offset += 1;
    }
    offset
}

/// Returns the offset after `byte`, which must be at `offset`.
fn expect_byte(
    bytes: &[u8],
    offset: usize,
    byte: u8,
    problem: &'static str,
) -> Result<usize, ListSyntaxError> {
    if bytes.get(offset) == Some(&byte) {
        Ok(offset + 1)
    } else {
        Err(ListSyntaxError { problem, offset })
    }
}

fn expect_end(bytes: &[u8], offset: usize) -> Result<(), ListSyntaxError> {
    let offset = skip_space(bytes, offset);
    if offset == bytes.len() {
        Ok(())
    } else {
        Err(ListSyntaxError { problem: "the end was expected", offset })
    }
}

/// The position after the value at `start`: an object, an array, a string, a number or a word.
fn value_end(bytes: &[u8], start: usize) -> Result<usize, ListSyntaxError> {
    let is_word_byte = |byte: &u8| byte.is_ascii_alphanumeric() || b"+-.".contains(byte);
    let mut offset = start + 1;
    match bytes.get(start) {
        Some(b'{' | b'[') => {}
        Some(b'"') => {
            let no_end = ListSyntaxError { problem: "a string has no end", offset };
            return string_end(bytes, offset).ok_or(no_end);
        }
        Some(byte) if is_word_byte(byte) => {
            let rest = &bytes[start..];
            let length = rest.iter().position(|byte| !is_word_byte(byte)).unwrap_or(rest.len());
            return Ok(start + length);
        }
        _ => return Err(ListSyntaxError { problem: "a transaction was expected", offset: start }),
    }
    // Both kinds of brackets share one count. Admission rejects an item whose brackets do not match.
    let mut depth = 1_usize;
    while let Some(byte) = bytes.get(offset) {
        offset += 1;
        match byte {
            b'"' => {
                let no_end = ListSyntaxError { problem: "a string has no end", offset };
                offset = string_end(bytes, offset).ok_or(no_end)?;
            }
            b'{' | b'[' => depth += 1,
            b'}' | b']' => {
                depth -= 1;
                if depth == 0 {
                    return Ok(offset);
                }
            }
            _ => {}
        }
    }
    Err(ListSyntaxError { problem: "a value has no end", offset: start })
}

/// The position after the quote that closes the string whose text begins at `start`; `None` if
/// there is none.
fn string_end(bytes: &[u8], start: usize) -> Option<usize> {
    let mut offset = start;
    loop {
        offset += memchr2(b'"', b'\\', bytes.get(offset..)?)?;
        if bytes[offset] == b'"' {
            return Some(offset + 1);
        }
        // Skip the backslash and the byte that it escapes.
        offset += 2;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn split_into_texts(body: &str) -> Result<Vec<&str>, usize> {
        match split_array(body.as_bytes(), 100) {
            Ok(items) => Ok(items.into_iter().map(|item| &body[item]).collect()),
            Err(error) => Err(error.offset),
        }
    }

    #[test]
    fn an_array_is_cut_between_its_items() {
        #[rustfmt::skip]
        type Row = (&'static str, Result<Vec<&'static str>, usize>, &'static str);
        let table: [Row; 17] = [
            ("[]", Ok(vec![]), "nothing is a list too"),
            (" [ {} ] ", Ok(vec!["{}"]), "space around is no part of it"),
            (r#"[{"a":1},{"b":[2]}]"#, Ok(vec![r#"{"a":1}"#, r#"{"b":[2]}"#]), "two"),
            (r#"[{"a":"}]"}]"#, Ok(vec![r#"{"a":"}]"}"#]), "brackets in strings are text"),
            (r#"[{"a":"\"}"}]"#, Ok(vec![r#"{"a":"\"}"}"#]), "so are escaped quotes"),
            (r#"[{"a":"\\"}]"#, Ok(vec![r#"{"a":"\\"}"#]), "an escaped backslash escapes nothing"),
            ("[{},]", Err(4), "a comma promises another"),
            ("[{} {}]", Err(4), "a comma is missing"),
            ("[{},null,{}]", Ok(vec!["{}", "null", "{}"]), "each is refused alone"),
            ("[1 , -2.5e+3]", Ok(vec!["1", "-2.5e+3"]), "a number is no transaction"),
            (
                r#"["],",true,[[{}],1]]"#,
                Ok(vec![r#""],""#, "true", "[[{}],1]"]),
                "nor is any other value",
            ),
            ("[{},,{}]", Err(4), "nothing is no value"),
            ("[?]", Err(1), "nor is a sign"),
            ("[{}] x", Err(5), "nothing follows a list"),
            ("[{", Err(1), "the object has no end"),
            (r#"[{"a\"#, Err(3), "the string ends in its escape"),
            ("", Err(0), "no list at all"),
        ];
        for (body, wanted, why) in table {
            assert_eq!(split_into_texts(body), wanted, "{why}: {body}");
        }
    }

    #[test]
    fn blank_lines_hold_nothing() {
        let body = b"{\"a\":1}\n\n  \r\n{\"b\":2}";
        let items = split_lines(body, 100);
        let texts: Vec<&[u8]> = items.into_iter().map(|item| &body[item]).collect();
        assert_eq!(texts, [&b"{\"a\":1}"[..], b"{\"b\":2}"]);
    }

    #[test]
    fn splitting_stops_one_item_after_the_limit() {
        assert_eq!(split_array(b"[{},{},{},{},{}]", 2).unwrap().len(), 3);
        assert_eq!(split_lines(b"{}\n{}\n{}\n{}\n{}", 2).len(), 3);
    }

    proptest! {
        #[test]
        fn any_bytes_are_cut_within_their_bounds_or_refused(bytes: Vec<u8>) {
            for item in split_array(&bytes, 10).unwrap_or_default().into_iter().chain(split_lines(&bytes, 10)) {
                prop_assert!(item.start <= item.end && item.end <= bytes.len());
            }
        }

        #[test]
        fn joined_items_are_split_again(
            items in prop::collection::vec(r#"\{"[a-z\[\]{}]{0,5}":("x\\\\"|"\\""|1|\[\{\}\])\}"#, 0..5),
        ) {
            let body = format!("[{}]", items.join(" ,\n"));
            prop_assert_eq!(split_into_texts(&body).unwrap(), items);
        }
    }
}
