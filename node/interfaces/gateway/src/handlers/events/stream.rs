//! Finds the JSON values in a body without building them, so its memory does not grow with the body.
//!
//! Brackets and strings alone say where a value ends, so a fault such as `NaN` concerns one event. If they do not match, the
//! rest of the body is read in *paragraphs*: a line, and the lines after it that are indented or begin with punctuation. A
//! broken value takes the rest of its paragraph, so none of its parts passes for an event. No later value may leave its
//! paragraph, so the work stays linear.

use serde::de::IgnoredAny;

/// The values of a body, with the elements of an array in its place. A text that is no value is an item too.
pub(super) struct Values<'a> {
    body: &'a [u8],
    at: usize,
    /// The end of the body, or of the paragraph once a value was broken.
    limit: usize,
    /// The rest of an array whose brackets match. It ends before `at`.
    elements: Parts<'a>,
    /// Whether `at` is within another array. Its elements count up to the first one that is no JSON.
    is_in_array: bool,
}

/// The texts between the commas of an array or an object. It has the rest of them, without the brackets.
struct Parts<'a>(&'a [u8]);

/// A text from a bracket to the one that matches it.
struct Span {
    bytes: usize,
    /// Whether punctuation follows each string and each inner value. Otherwise a quote or a bracket may be missing.
    is_regular: bool,
}

impl<'a> Values<'a> {
    pub(super) fn of(body: &'a [u8]) -> Self {
        Self { body, at: 0, limit: body.len(), elements: Parts(&[]), is_in_array: false }
    }

    /// The end of the next value, unless it is broken, or is followed like a part of a larger one.
    fn value_end(&self) -> Option<usize> {
        let text = &self.body[self.at..self.limit];
        if !self.is_in_array && !matches!(text, [b'{' | b'[', ..]) {
            return None;
        }
        let end = self.at + value_bytes(text).or_else(|| self.faulty_bytes(text))?;
        let (gap, rest) = self.body[end..].split_at(blanks(&self.body[end..]));
        let is_whole = match rest.first() {
            None => true,
            Some(b',' | b']') => self.is_in_array,
            Some(b'{' | b'[') => !self.is_in_array,
            Some(b'}' | b':') => false,
            Some(_) => !self.is_in_array && gap.contains(&b'\n'),
        };
        is_whole.then_some(end)
    }

    /// The length of a value that is no JSON, if it looks like an event or a list of them, and its brackets match.
    fn faulty_bytes(&self, text: &[u8]) -> Option<usize> {
        if self.is_in_array {
            return None;
        }
        let bytes = Span::of(text)?.bytes;
        let has_events = match &text[..bytes] {
            [b'[', inner @ .., _] => Parts(inner).any(|element| element.starts_with(b"{")),
            object => begins_event(object),
        };
        has_events.then_some(bytes)
    }

    fn paragraph_end(&self) -> usize {
        let continues = |byte: u8| byte.is_ascii_whitespace() || b",:]}\"".contains(&byte);
        let mut pairs = self.body[self.at..].windows(2);
        let newline = pairs.position(|pair| pair[0] == b'\n' && !continues(pair[1]));
        newline.map_or(self.body.len(), |newline| self.at + newline + 1)
    }

    /// Enters the array at the present bracket, and returns whether it is one. A line such as `[INFO] up` is none.
    fn enter_array(&mut self) -> bool {
        if let Some(end) = self.value_end() {
            self.elements = Parts(&self.body[self.at + 1..end - 1]);
            self.at = end;
            return true;
        }
        self.is_in_array = self.body[self.at + 1..].trim_ascii_start().starts_with(b"{");
        if self.is_in_array {
            self.at += 1;
        }
        self.is_in_array
    }
}

impl<'a> Iterator for Values<'a> {
    type Item = &'a [u8];

    fn next(&mut self) -> Option<&'a [u8]> {
        loop {
            if let Some(element) = self.elements.next() {
                return Some(element);
            }
            self.at += blanks(&self.body[self.at..]);
            let first = *self.body.get(self.at)?;
            if self.at >= self.limit {
                self.limit = self.paragraph_end();
            }
            if self.is_in_array && matches!(first, b',' | b']') {
                self.is_in_array = first == b',';
                self.at += 1;
            } else if self.is_in_array || first != b'[' || !self.enter_array() {
                break;
            }
        }
        let start = self.at;
        if let Some(end) = self.value_end() {
            self.at = end;
        } else {
            self.at = self.paragraph_end();
            // These may be events, or parts of a broken one. As one text they are one fault, so all are quoted.
            if is_element(&self.body[start..self.at]) {
                while is_element(&self.body[self.at..self.paragraph_end()]) {
                    self.at = self.paragraph_end();
                }
            }
            self.limit = self.at;
            self.is_in_array = false;
        }
        Some(self.body[start..self.at].trim_ascii_end())
    }
}

impl<'a> Iterator for Parts<'a> {
    type Item = &'a [u8];

    fn next(&mut self) -> Option<&'a [u8]> {
        let text = self.0;
        let start = text.iter().position(|byte| !byte.is_ascii_whitespace() && *byte != b',')?;
        let mut end = start;
        let mut depth = 0_usize;
        while let Some(byte) = text.get(end) {
            match byte {
                b',' if depth == 0 => break,
                b'"' => end += string_bytes(&text[end..]).unwrap_or(text.len() - end) - 1,
                b'{' | b'[' => depth += 1,
                b'}' | b']' => depth = depth.saturating_sub(1),
                _ => {}
            }
            end += 1;
        }
        self.0 = &text[end..];
        Some(text[start..end].trim_ascii_end())
    }
}

impl Span {
    /// The one with which a text begins. `None` if its brackets do not match, or if a string seems to be cut at the end of
    /// a line, because the later lines would then pass for its rest.
    fn of(text: &[u8]) -> Option<Self> {
        let [b'{' | b'[', ..] = text else { return None };
        let mut closing = Vec::new();
        let mut is_regular = true;
        let mut has_line_in_string = false;
        let mut at = 0;
        loop {
            let byte = *text.get(at)?;
            let bytes = if byte == b'"' { string_bytes(&text[at..])? } else { 1 };
            match byte {
                b'"' => has_line_in_string |= text[at..at + bytes].contains(&b'\n'),
                b'{' => closing.push(b'}'),
                b'[' => closing.push(b']'),
                b'}' | b']' => closing.pop_if(|wanted| *wanted == byte).map(drop)?,
                _ => {}
            }
            at += bytes;
            if closing.is_empty() {
                return (is_regular || !has_line_in_string)
                    .then_some(Self { bytes: at, is_regular });
            }
            if matches!(byte, b'"' | b'}' | b']') {
                is_regular &=
                    matches!(text[at..].trim_ascii_start(), [b',' | b':' | b'}' | b']', ..]);
            }
        }
    }
}

/// Whether a text is certainly one object or array, and its members are where they seem to be. It need not be JSON.
pub(super) fn is_one_value(text: &[u8]) -> bool {
    Span::of(text).is_some_and(|span| span.is_regular && span.bytes == text.len())
}

/// The number of places in a broken text at which an event may begin: objects that are not the value of a member.
pub(super) fn possible_events(text: &[u8]) -> usize {
    let is_start =
        |at: &usize| begins_event(&text[*at..]) && !text[..*at].trim_ascii_end().ends_with(b":");
    (0..text.len()).filter(is_start).count()
}

/// The elements of a text that is one whole array.
pub(super) fn elements(text: &[u8]) -> Option<impl Iterator<Item = &[u8]>> {
    parts(text, b'[')
}

/// The names and values of a text that is one whole object.
pub(super) fn members(text: &[u8]) -> Option<impl Iterator<Item = (String, &[u8])>> {
    Some(parts(text, b'{')?.map(|member| {
        let (quoted, rest) = member.split_at(string_bytes(member).unwrap_or(0));
        // A member without a name may be a list of events, so it is not skipped.
        let Some(value) = rest.trim_ascii_start().strip_prefix(b":") else {
            return (String::new(), member);
        };
        let name = serde_json::from_slice::<String>(quoted);
        let name = name.unwrap_or_else(|_| String::from_utf8_lossy(quoted).into_owned());
        (name, value.trim_ascii_start())
    }))
}

/// The only array at a path in an envelope. A name with dots can be one member, or nested ones.
pub(super) fn list_at<'a>(envelope: &'a [u8], path: &str) -> Option<&'a [u8]> {
    // A broken list can leave its later events among the other members, which are not stored.
    if members(envelope)?.any(|(name, value)| name.is_empty() && possible_events(value) > 0) {
        return None;
    }
    let mut lists =
        members(envelope)?.filter_map(|(name, value)| match path.strip_prefix(name.as_str())? {
            "" => value.starts_with(b"[").then_some(value),
            rest => list_at(value, rest.strip_prefix('.')?),
        });
    let first = lists.next()?;
    lists.next().is_none().then_some(first)
}

/// The elements of a whole array, or the members of a whole object.
fn parts(text: &[u8], opening: u8) -> Option<Parts<'_>> {
    let [first, inner @ .., _] = text else { return None };
    (*first == opening && Span::of(text)?.bytes == text.len()).then_some(Parts(inner))
}

/// Whether a paragraph is an object and a comma, as in an array.
fn is_element(text: &[u8]) -> bool {
    begins_event(text) && text.trim_ascii_end().strip_suffix(b",").is_some_and(is_one_value)
}

fn begins_event(text: &[u8]) -> bool {
    text.strip_prefix(b"{").is_some_and(|rest| rest.trim_ascii_start().starts_with(b"\""))
}

/// The length of the string at the start of a text, with its quotes.
fn string_bytes(text: &[u8]) -> Option<usize> {
    let [b'"', ..] = text else { return None };
    let mut at = 1;
    loop {
        match text.get(at)? {
            b'"' => return Some(at + 1),
            b'\\' => at += 2,
            _ => at += 1,
        }
    }
}

/// The length of the value at the start of a text. Its depth, its encoding and its names are not checked, so such a fault
/// concerns only one event.
fn value_bytes(text: &[u8]) -> Option<usize> {
    let mut values = serde_json::Deserializer::from_slice(text).into_iter::<IgnoredAny>();
    values.next()?.ok()?;
    Some(values.byte_offset())
}

fn blanks(text: &[u8]) -> usize {
    text.len() - text.trim_ascii_start().len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_body_is_a_stream_of_values_and_no_part_of_a_broken_one_is_a_value() {
        const INDENTED: &str = "{\n \"a\": [\n  {\"id\": 1},\n  {\"id\": 2}\n ]\n}";
        const BROKEN: &str = "{\n \"a\": bad, \"b\": [\n  {\"id\": 1},\n  {\"id\": 2}\n ]\n}";
        let indented = [INDENTED, INDENTED, BROKEN, INDENTED];
        let joined = indented.join("\n");
        #[rustfmt::skip]
        let table: [(&str, &[&str]); 22] = [
            (r#"{"a":1}{"a":2} {"a":3}"#,                &[r#"{"a":1}"#, r#"{"a":2}"#, r#"{"a":3}"#]),
            (&joined,                                    &indented),
            (r#" [{"a":"],\""}, 7, {"b":[1,2]},] "#,     &[r#"{"a":"],\""}"#, "7", r#"{"b":[1,2]}"#]),
            (r#"[{"a":1},{"b":"cut,{"c":3},{"d":4}]"#,   &[r#"{"a":1}"#, r#"{"b":"cut,{"c":3},{"d":4}]"#]),
            ("{\"a\":1}\r\n\r\n{\"a\":\n{\"a\":2}\n{}",  &[r#"{"a":1}"#, r#"{"a":"#, r#"{"a":2}"#, "{}"]),
            ("{\"a\":[bad,\n{\"id\":1},\n{\"id\":2}\n]}", &["{\"a\":[bad,\n{\"id\":1},\n{\"id\":2}\n]}"]),
            ("[{\"v\":NaN},{\"v\":\"a\tb\nc\"},{}]",      &[r#"{"v":NaN}"#, "{\"v\":\"a\tb\nc\"}", "{}"]),
            ("[\nNaN,\n{\"m\":\"a \"b\"\"},\n{}\n]",      &["NaN", r#"{"m":"a "b""}"#, "{}"]),
            (r#"{"a":1}{"v":NaN}{"a":3}"#,               &[r#"{"a":1}"#, r#"{"v":NaN}"#, r#"{"a":3}"#]),
            (r#"[{"a":1},{"b":[{"id":1},{"c":3}]"#,      &[r#"{"a":1}"#, r#"{"b":[{"id":1},{"c":3}]"#]),
            (r#"[{"a":"id":1},{"id":2}]}]"#,             &[r#"{"a":"id":1},{"id":2}]}]"#]),
            ("{\"m\":\"a}\n{\"n\":1}\n{\"m\":\"b}",       &[r#"{"m":"a}"#, r#"{"n":1}"#, r#"{"m":"b}"#]),
            (r#"[INFO] {"a":1}"#,                        &[r#"[INFO] {"a":1}"#]),
            (r#"{main} {"a":1}"#,                        &[r#"{main} {"a":1}"#]),
            (r#"{"a":1}, "b":2}"#,                       &[r#"{"a":1}, "b":2}"#]),
            ("200 {\"a\":1}\n{\"a\":2} ok\n{}",          &[r#"200 {"a":1}"#, r#"{"a":2} ok"#, "{}"]),
            ("[INFO] up\n{}\n[200] done [ok]",           &["[INFO] up", "{}", "[200] done [ok]"]),
            ("Error\n\tat main\nx",                      &["Error\n\tat main", "x"]),
            ("[{},{ }]\n[1,{}]",                         &["{}", "{ }", "1", "{}"]),
            ("x\n[\n{},\n{ }\n]",                        &["x", "{}", "{ }"]),
            ("[]",                                       &[]),
            ("",                                         &[]),
        ];
        for (body, expected) in table {
            let found = Values::of(body.as_bytes()).map(String::from_utf8_lossy);
            assert_eq!(Vec::from_iter(found), expected, "{body}");
        }
    }

    #[test]
    fn a_wrong_encoding_or_depth_concerns_one_element() {
        let deep = "[".repeat(100_000) + &"]".repeat(100_000);
        let texts: [&[u8]; 3] = [b"{\"user\":\"M\xfcller\"}", deep.as_bytes(), b"{}"];
        let body = [&b"["[..], &texts.join(&b',')[..], &b"]"[..]].concat();
        assert_eq!(Vec::from_iter(Values::of(&body)), texts);
    }

    #[test]
    fn lines_that_open_values_are_not_each_read_to_the_end() {
        let body = "{\"a\":\n".repeat(100_000);
        assert_eq!(Values::of(body.as_bytes()).count(), 100_000);
    }

    #[test]
    fn an_envelope_has_one_list_at_its_path() {
        #[rustfmt::skip]
        let table = [
            (r#"{"kind":"EventList", "items" : [1, 2]}"#, "items", Some("[1, 2]")),
            (r#"{"a":{"b":[1]}}"#,                        "a.b",   Some("[1]")),
            (r#"{"a.b":[1],"a":2}"#,                      "a.b",   Some("[1]")),
            (r#"{"items":[1],"items":[2]}"#,              "items", None),
            (r#"{"items":{"a":1}}"#,                      "items", None),
            (r#"{"v":NaN,"items":[{"v":NaN},2]}"#,        "items", Some(r#"[{"v":NaN},2]"#)),
            (r#"{"items":[{"a":1}],{"a":2}}"#,            "items", None),
            (r#"{"items":[1],"cut"#,                      "items", None),
        ];
        for (envelope, path, list) in table {
            assert_eq!(list_at(envelope.as_bytes(), path), list.map(str::as_bytes), "{envelope}");
        }
    }
}
