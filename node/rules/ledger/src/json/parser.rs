//! A JSON parser (RFC 8259) that borrows from its input. It limits the nesting depth, keeps numbers
//! as written, and rejects lone surrogates and trailing text.

use std::borrow::Cow;

use super::{JSON_DEPTH_MAX, JsonError, Strictness, Text, Value, is_float, truncated};

/// Maximum length of the path in an error, in bytes.
const PATH_BYTES_MAX: usize = 100;

/// The members of an object: each key with its value.
type Members<'a> = Vec<(Text<'a>, Value<'a>)>;

/// Parses one JSON value that spans all of `bytes`. By the strict rules a repeated key is an error;
/// otherwise the last one counts, as in BigchainDB.
pub fn parse(bytes: &[u8], strictness: Strictness) -> Result<Value<'_>, JsonError> {
    parse_nested(bytes, strictness, JSON_DEPTH_MAX)
}

/// Like [`parse`], with another maximum nesting depth: an answer that contains a transaction is
/// nested deeper than the transaction. The parser is recursive, so the depth must be small.
pub fn parse_nested(
    bytes: &[u8],
    strictness: Strictness,
    depth_max: usize,
) -> Result<Value<'_>, JsonError> {
    let text = match std::str::from_utf8(bytes) {
        Ok(text) => text,
        Err(error) => return Err(syntax_error(bytes, error.valid_up_to(), "text must be UTF-8")),
    };
    let mut parser = Parser { text, bytes, offset: 0, depth: 0, depth_max, strictness };
    parser.skip_space();
    if parser.offset == bytes.len() {
        return Err(JsonError::Empty);
    }
    let value = parser.parse_value().map_err(|fault| fault.into_error(bytes))?;
    parser.skip_space();
    if parser.offset < bytes.len() {
        return Err(syntax_error(bytes, parser.offset, "nothing may follow the value"));
    }
    Ok(value)
}

/// The value at the start of `text` by the strict rules, and its length in bytes.
pub fn parse_prefix(text: &str, depth_max: usize) -> Option<(Value<'_>, usize)> {
    let bytes = text.as_bytes();
    let strictness = Strictness::Strict;
    let mut parser = Parser { text, bytes, offset: 0, depth: 0, depth_max, strictness };
    Some((parser.parse_value().ok()?, parser.offset))
}

/// A parse error before its position is converted to line and column.
enum ParseFault {
    Syntax { offset: usize, expected: &'static str },
    // Innermost segment first: each enclosing level appends its own.
    Duplicate { segments: Vec<PathSegment> },
}

enum PathSegment {
    Key(String),
    Index(usize),
}

impl ParseFault {
    fn into_error(self, bytes: &[u8]) -> JsonError {
        match self {
            ParseFault::Syntax { offset, expected } => syntax_error(bytes, offset, expected),
            ParseFault::Duplicate { segments } => {
                let mut path = String::new();
                for segment in segments.into_iter().rev() {
                    match segment {
                        PathSegment::Key(key) if path.is_empty() => path.push_str(&key),
                        PathSegment::Key(key) => {
                            path.push('.');
                            path.push_str(&key);
                        }
                        PathSegment::Index(index) => path.push_str(&format!("[{index}]")),
                    }
                }
                JsonError::DuplicateKey { path: truncated(&path, PATH_BYTES_MAX).to_owned() }
            }
        }
    }

    /// Adds the enclosing level to the path of a duplicate key.
    fn within(mut self, segment: impl FnOnce() -> PathSegment) -> Self {
        if let ParseFault::Duplicate { segments } = &mut self {
            segments.push(segment());
        }
        self
    }
}

fn syntax_error(bytes: &[u8], offset: usize, expected: &'static str) -> JsonError {
    let before = &bytes[..offset.min(bytes.len())];
    let line = 1 + before.iter().filter(|byte| **byte == b'\n').count();
    let start = before.iter().rposition(|byte| *byte == b'\n').map_or(0, |newline| newline + 1);
    JsonError::Syntax { line, column: before.len() - start + 1, expected }
}

struct Parser<'a> {
    text: &'a str,
    bytes: &'a [u8],
    offset: usize,
    depth: usize,
    depth_max: usize,
    strictness: Strictness,
}

impl<'a> Parser<'a> {
    fn peek(&self) -> Option<u8> {
        self.bytes.get(self.offset).copied()
    }

    fn skip_space(&mut self) {
        while matches!(self.peek(), Some(b' ' | b'\n' | b'\r' | b'\t')) {
            self.offset += 1;
        }
    }

    fn fail<T>(&self, expected: &'static str) -> Result<T, ParseFault> {
        Err(ParseFault::Syntax { offset: self.offset, expected })
    }

    fn parse_value(&mut self) -> Result<Value<'a>, ParseFault> {
        match self.peek() {
            Some(b'"') => self.parse_string().map(Value::String),
            Some(b'{') => self.parse_nested(Self::parse_object),
            Some(b'[') => self.parse_nested(Self::parse_array),
            Some(b'-' | b'0'..=b'9') => self.parse_number(),
            Some(b'n') => self.parse_literal("null", Value::Null),
            Some(b't') => self.parse_literal("true", Value::Bool(true)),
            Some(b'f') => self.parse_literal("false", Value::Bool(false)),
            _ => self.fail("a JSON value was expected"),
        }
    }

    fn parse_literal(&mut self, word: &str, value: Value<'a>) -> Result<Value<'a>, ParseFault> {
        if self.bytes[self.offset..].starts_with(word.as_bytes()) {
            self.offset += word.len();
            return Ok(value);
        }
        self.fail("a JSON value was expected")
    }

    /// Skips the opening bracket, and calls `read` one level deeper.
    fn parse_nested(
        &mut self,
        read: fn(&mut Self) -> Result<Value<'a>, ParseFault>,
    ) -> Result<Value<'a>, ParseFault> {
        if self.depth == self.depth_max {
            // The text names `JSON_DEPTH_MAX`, even if the caller has given another `depth_max`.
            return self.fail("values may be nested 64 deep");
        }
        self.depth += 1;
        self.offset += 1;
        self.skip_space();
        let value = read(self)?;
        self.depth -= 1;
        Ok(value)
    }

    /// Parses the rest of an array, after the `[`.
    fn parse_array(&mut self) -> Result<Value<'a>, ParseFault> {
        let mut elements = Vec::new();
        if self.peek() == Some(b']') {
            self.offset += 1;
            return Ok(Value::Array(elements));
        }
        loop {
            self.skip_space();
            let index = elements.len();
            let element =
                self.parse_value().map_err(|fault| fault.within(|| PathSegment::Index(index)))?;
            elements.push(element);
            self.skip_space();
            match self.peek() {
                Some(b',') => self.offset += 1,
                Some(b']') => break,
                _ => return self.fail("`,` or `]` was expected"),
            }
        }
        self.offset += 1;
        Ok(Value::Array(elements))
    }

    /// Parses the rest of an object, after the `{`.
    fn parse_object(&mut self) -> Result<Value<'a>, ParseFault> {
        let mut members: Members<'a> = Vec::new();
        if self.peek() == Some(b'}') {
            self.offset += 1;
            return Ok(Value::Object(members));
        }
        // When the keys ascend, as they do in canonical text, no sorting is needed and no key is
        // repeated.
        let mut ascending = true;
        loop {
            self.skip_space();
            if self.peek() != Some(b'"') {
                return self.fail("a key in double quotes was expected");
            }
            let key = self.parse_string()?;
            self.skip_space();
            if self.peek() != Some(b':') {
                return self.fail("`:` was expected");
            }
            self.offset += 1;
            self.skip_space();
            let value = self
                .parse_value()
                .map_err(|fault| fault.within(|| PathSegment::Key(path_key(&key))))?;
            if let Some((last, _)) = members.last() {
                ascending &= last.as_bytes() < key.as_bytes();
            } else {
                members.reserve_exact(4);
            }
            members.push((key, value));
            self.skip_space();
            match self.peek() {
                Some(b',') => self.offset += 1,
                Some(b'}') => break,
                _ => return self.fail("`,` or `}` was expected"),
            }
        }
        self.offset += 1;
        if !ascending {
            members = self.sort_members(members)?;
        }
        Ok(Value::Object(members))
    }

    /// Sorts members by key. A repeated key is an error by the strict rules, and otherwise its last value stays.
    fn sort_members(&self, mut members: Members<'a>) -> Result<Members<'a>, ParseFault> {
        // The sort is stable, so of equal keys the last in the text stays last.
        members.sort_by(|(left, _), (right, _)| left.as_bytes().cmp(right.as_bytes()));
        let Some(index) = members.windows(2).position(|pair| pair[0].0 == pair[1].0) else {
            return Ok(members);
        };
        if self.strictness == Strictness::Strict {
            let (key, _) = &members[index];
            return Err(ParseFault::Duplicate { segments: vec![PathSegment::Key(path_key(key))] });
        }
        let mut distinct: Members<'a> = Vec::with_capacity(members.len());
        for (key, value) in members {
            if distinct.last().is_some_and(|(last, _)| *last == key) {
                distinct.pop();
            }
            distinct.push((key, value));
        }
        Ok(distinct)
    }

    fn parse_number(&mut self) -> Result<Value<'a>, ParseFault> {
        let start = self.offset;
        if self.peek() == Some(b'-') {
            self.offset += 1;
        }
        match self.peek() {
            Some(b'0') => self.offset += 1,
            Some(b'1'..=b'9') => self.skip_digits()?,
            _ => return self.fail("a digit was expected"),
        }
        if self.peek() == Some(b'.') {
            self.offset += 1;
            self.skip_digits()?;
        }
        if matches!(self.peek(), Some(b'e' | b'E')) {
            self.offset += 1;
            if matches!(self.peek(), Some(b'+' | b'-')) {
                self.offset += 1;
            }
            self.skip_digits()?;
        }
        let number = &self.text[start..self.offset];
        if is_float(number) && !number.parse::<f64>().is_ok_and(f64::is_finite) {
            return Err(ParseFault::Syntax {
                offset: start,
                expected: "a number must fit a double",
            });
        }
        Ok(Value::Number(number))
    }

    fn skip_digits(&mut self) -> Result<(), ParseFault> {
        if !matches!(self.peek(), Some(b'0'..=b'9')) {
            return self.fail("a digit was expected");
        }
        while matches!(self.peek(), Some(b'0'..=b'9')) {
            self.offset += 1;
        }
        Ok(())
    }

    /// Parses a string, from the opening quote to after the closing one.
    #[inline]
    fn parse_string(&mut self) -> Result<Text<'a>, ParseFault> {
        self.offset += 1;
        let start = self.offset;
        self.offset += plain_bytes(&self.bytes[start..]);
        if self.peek() == Some(b'"') {
            let text = &self.text[start..self.offset];
            self.offset += 1;
            return Ok(Cow::Borrowed(text));
        }
        self.parse_escaped_string(start)
    }

    /// Parses the rest of the string that begins at `start`, from its first special byte.
    #[inline(never)]
    fn parse_escaped_string(&mut self, start: usize) -> Result<Text<'a>, ParseFault> {
        let mut owned = self.text[start..self.offset].to_owned();
        loop {
            match self.peek() {
                Some(b'"') => {
                    self.offset += 1;
                    return Ok(Cow::Owned(owned));
                }
                Some(b'\\') => owned.push(self.parse_escape()?),
                Some(_) => {
                    return self.fail("control characters in strings must be escaped");
                }
                None => return self.fail("the string must end with a double quote"),
            }
            let from = self.offset;
            self.offset += plain_bytes(&self.bytes[from..]);
            owned.push_str(&self.text[from..self.offset]);
        }
    }

    /// Parses an escape, from the backslash to its end.
    fn parse_escape(&mut self) -> Result<char, ParseFault> {
        self.offset += 1;
        let character = match self.peek() {
            Some(b'"') => '"',
            Some(b'\\') => '\\',
            Some(b'/') => '/',
            Some(b'b') => '\u{8}',
            Some(b'f') => '\u{c}',
            Some(b'n') => '\n',
            Some(b'r') => '\r',
            Some(b't') => '\t',
            Some(b'u') => return self.parse_unicode_escape(),
            _ => return self.fail(r#"one of "\/bfnrtu was expected after the backslash"#),
        };
        self.offset += 1;
        Ok(character)
    }

    /// Parses a `\u` escape, from the `u`. Two surrogates give one character; a lone one is an
    /// error.
    fn parse_unicode_escape(&mut self) -> Result<char, ParseFault> {
        let lone = self.fail("surrogates must come in pairs");
        let unit = self.parse_four_digits()?;
        if !(0xD800..0xDC00).contains(&unit) {
            return char::from_u32(unit).map_or(lone, Ok);
        }
        if !self.bytes[self.offset..].starts_with(b"\\u") {
            return lone;
        }
        self.offset += 1;
        let low = self.parse_four_digits()?;
        if !(0xDC00..0xE000).contains(&low) {
            return lone;
        }
        let code = 0x10000 + ((unit - 0xD800) << 10) + (low - 0xDC00);
        char::from_u32(code).map_or(lone, Ok)
    }

    /// Parses the `u` of an escape and its four hexadecimal digits.
    fn parse_four_digits(&mut self) -> Result<u32, ParseFault> {
        self.offset += 1;
        let mut unit = 0;
        for _ in 0..4 {
            let Some(digit) = self.peek().and_then(|byte| char::from(byte).to_digit(16)) else {
                return self.fail("four hexadecimal digits were expected");
            };
            unit = unit * 16 + digit;
            self.offset += 1;
        }
        Ok(unit)
    }
}

/// A key, cut to the length that a path may have.
fn path_key(key: &str) -> String {
    truncated(key, PATH_BYTES_MAX).to_owned()
}

/// The number of bytes before the first quote, backslash or control character. It tests eight bytes
/// at a time, because most of a transaction is text within strings.
#[inline]
pub fn plain_bytes(bytes: &[u8]) -> usize {
    const ONES: u64 = 0x0101_0101_0101_0101;
    const HIGH: u64 = 0x8080_8080_8080_8080;
    let mut count = 0;
    while let Some(chunk) = bytes.get(count..count + 8) {
        let word = u64::from_le_bytes(chunk.try_into().expect("the chunk has eight bytes"));
        let quote = word ^ (ONES * u64::from(b'"'));
        let backslash = word ^ (ONES * u64::from(b'\\'));
        // The high bit of a byte is set where `quote` or `backslash` has a zero byte, or `word` has one below 0x20.
        // A borrow may also set it in later bytes, so only the first match counts.
        let special = (quote.wrapping_sub(ONES) & !quote)
            | (backslash.wrapping_sub(ONES) & !backslash)
            | (word.wrapping_sub(ONES * 0x20) & !word);
        let special = special & HIGH;
        if special != 0 {
            return count + special.trailing_zeros() as usize / 8;
        }
        count += 8;
    }
    let is_plain = |byte: &&u8| **byte >= 0x20 && !matches!(byte, b'"' | b'\\');
    count + bytes[count..].iter().take_while(is_plain).count()
}
