//! Copies values from the JSON text of a stored transaction. Parsing and serializing them would
//! change numbers: `1.50` would become `1.5`, and large numbers would be rounded.
//!
//! Only brackets and strings are parsed, which is sufficient because the ledger has validated the
//! text. The results for other text are unspecified, but safe.

/// The value of a key in an object.
pub(super) fn field<'a>(object: &'a [u8], name: &str) -> Option<&'a [u8]> {
    let mut offset = expect_byte(object, skip_space(object, 0), b'{')?;
    loop {
        let key_start = skip_space(object, offset);
        let key_end = string_end(object, key_start)?;
        let colon = skip_space(object, key_end);
        let value_start = skip_space(object, expect_byte(object, colon, b':')?);
        let value_end = value_end(object, value_start)?;
        // The key may contain escapes.
        let key: String = serde_json::from_slice(&object[key_start..key_end]).ok()?;
        if key == name {
            return Some(&object[value_start..value_end]);
        }
        offset = expect_byte(object, skip_space(object, value_end), b',')?;
    }
}

fn skip_space(bytes: &[u8], mut offset: usize) -> usize {
    while matches!(bytes.get(offset), Some(b' ' | b'\t' | b'\r' | b'\n')) {
        offset += 1;
    }
    offset
}

/// Returns the offset after the `wanted` byte, which must be at `offset`.
fn expect_byte(bytes: &[u8], offset: usize, wanted: u8) -> Option<usize> {
    (bytes.get(offset) == Some(&wanted)).then_some(offset + 1)
}

/// The end of the string that begins at `start`.
fn string_end(bytes: &[u8], start: usize) -> Option<usize> {
    let mut offset = expect_byte(bytes, start, b'"')?;
    loop {
        match bytes.get(offset)? {
            b'"' => return Some(offset + 1),
            b'\\' => offset += 2,
            _ => offset += 1,
        }
    }
}

/// The end of the value that begins at `start`.
fn value_end(bytes: &[u8], start: usize) -> Option<usize> {
    let mut depth = 0_usize;
    let mut offset = start;
    loop {
        match bytes.get(offset)? {
            b'"' => offset = string_end(bytes, offset)?,
            b'{' | b'[' => {
                depth += 1;
                offset += 1;
            }
            b'}' | b']' if depth > 0 => {
                depth -= 1;
                offset += 1;
            }
            // A number or a literal ends before the next delimiter.
            b',' | b'}' | b']' | b' ' | b'\t' | b'\r' | b'\n' if depth == 0 => return Some(offset),
            _ => {
                offset += 1;
                continue;
            }
        }
        if depth == 0 {
            return Some(offset);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn values_are_copied_byte_for_byte() {
        #[rustfmt::skip]
        let table = [
            (r#"{"a":1.50}"#,                          Some("1.50"),          "a number as it was spelled"),
            (r#"{"a":123456789012345678901234567890}"#, Some("123456789012345678901234567890"), "one that no machine word holds"),
            (r#" { "b" : {"a":1} , "a" : "x" } "#,     Some(r#""x""#),        "inner keys are others"),
            (r#"{"b":"\"a\":2","a":null}"#,            Some("null"),          "nor are strings keys"),
            (r#"{"a":{"x":[1,{"y":"}]"}]}}"#,          Some(r#"{"x":[1,{"y":"}]"}]}"#), "brackets in strings are text"),
            (r#"{"\u0061":true}"#,                     Some("true"),          "a key in another spelling"),
            (r#"{"a":[ 1 , 2 ]}"#,                     Some("[ 1 , 2 ]"),     "spaces too"),
            (r#"{"b":1}"#,                             None,                  "not there"),
            ("{}",                                     None,                  "nothing there"),
            ("[1]",                                    None,                  "no object"),
            (r#"{"a":"#,                               None,                  "cut off"),
            ("",                                       None,                  "nothing at all"),
        ];
        for (text, wanted, why) in table {
            let found =
                field(text.as_bytes(), "a").map(|piece| std::str::from_utf8(piece).unwrap());
            assert_eq!(found, wanted, "{why}: {text}");
        }
    }

    proptest! {
        #[test]
        fn any_text_is_safe(text in r#"[{}\[\]",:\\ a1]{0,40}"#) {
            let _ = field(text.as_bytes(), "a");
        }
    }
}
