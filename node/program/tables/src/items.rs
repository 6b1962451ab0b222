//! Splits a file or pipe into transactions: one object, an array of objects, or objects in sequence
//! (NDJSON). It reads them one at a time, so their number is unlimited. Numbers and words like `null`
//! between them are items too, so that the validator refuses each alone.

use std::io::{self, BufRead};

use cairn_ledger::limits::TRANSACTION_BYTES_MAX;

/// Largest transaction without insignificant white space. The validator reports the exact limit.
pub const ITEM_BYTES_MAX: usize = TRANSACTION_BYTES_MAX + 4096;

/// Longest number or word that is sent as an item.
const WORD_BYTES_MAX: usize = 100;

/// Whether a byte may be part of a JSON number, `null`, `true` or `false`.
fn is_of_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"+-.".contains(&byte)
}

/// State of the parser.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ParserState {
    Begin,
    /// In an array, before an item or the end.
    Array,
    /// In an array, after an item.
    Behind,
    /// Objects in sequence.
    Lines,
    End,
}

/// Reads the transactions of a text.
pub struct Items<R> {
    reader: R,
    place: ParserState,
    largest: usize,
    /// Bytes read so far.
    pub bytes: u64,
    /// Items found so far.
    pub found: u64,
}

/// Why there is no next item.
#[derive(Debug, thiserror::Error)]
pub enum ItemError {
    /// The reader has failed.
    #[error("cannot be read: {0}")]
    Read(#[source] io::Error),
    /// The text is no sequence of items.
    #[expect(missing_docs, reason = "the message describes the fields")]
    #[error("at byte {at}, after {found} transactions: {what}")]
    Shape { at: u64, found: u64, what: &'static str },
}

impl<R: BufRead> Items<R> {
    /// Accepts items of up to [`ITEM_BYTES_MAX`].
    pub fn new(reader: R) -> Self {
        Self::up_to(ITEM_BYTES_MAX, reader)
    }

    /// Accepts larger transactions than a validator does.
    pub fn up_to(largest: usize, reader: R) -> Self {
        Self { reader, place: ParserState::Begin, largest, bytes: 0, found: 0 }
    }

    /// The next transaction on one line; `None` at the end.
    pub fn next_item(&mut self) -> Result<Option<Vec<u8>>, ItemError> {
        loop {
            let Some(byte) = self.byte()? else {
                return match self.place {
                    ParserState::Begin | ParserState::Lines | ParserState::End => Ok(None),
                    ParserState::Array | ParserState::Behind => {
                        Err(self.wrong("the array has no end: the file was cut short"))
                    }
                };
            };
            self.place = match (self.place, byte) {
                (place, b' ' | b'\t' | b'\r' | b'\n') => place,
                (ParserState::Begin, b'[') => ParserState::Array,
                (ParserState::Begin | ParserState::Lines, b'{') => {
                    self.place = ParserState::Lines;
                    return self.object().map(Some);
                }
                (ParserState::Array, b'{') => {
                    self.place = ParserState::Behind;
                    return self.object().map(Some);
                }
                (place @ (ParserState::Array | ParserState::Lines), byte) if is_of_word(byte) => {
                    let word = self.word(byte)?;
                    self.place =
                        if place == ParserState::Array { ParserState::Behind } else { place };
                    return Ok(Some(word));
                }
                (ParserState::Behind, b',') => ParserState::Array,
                (ParserState::Array | ParserState::Behind, b']') => ParserState::End,
                (ParserState::End, _) => return Err(self.wrong("there is text after the array")),
                (ParserState::Behind, _) => {
                    return Err(self.wrong("a comma or the end of the array is expected"));
                }
                _ => return Err(self.wrong("a transaction is expected, which begins with {")),
            };
        }
    }

    /// The rest of a number or word.
    fn word(&mut self, first: u8) -> Result<Vec<u8>, ItemError> {
        let mut word = vec![first];
        while let Some(byte) = self.peek()?.filter(|byte| is_of_word(*byte)) {
            self.reader.consume(1);
            self.bytes += 1;
            word.push(byte);
            if word.len() > WORD_BYTES_MAX {
                return Err(self.wrong("a transaction is expected, which begins with {"));
            }
        }
        if serde_json::from_slice::<serde::de::IgnoredAny>(&word).is_err() {
            return Err(self.wrong("a transaction is expected, which begins with {"));
        }
        self.found += 1;
        Ok(word)
    }

    /// The rest of an object, up to its closing brace.
    fn object(&mut self) -> Result<Vec<u8>, ItemError> {
        let mut item = vec![b'{'];
        let mut depth = 1_usize;
        let mut quoted = false;
        let mut escaped = false;
        while depth > 0 {
            let Some(byte) = self.byte()? else {
                return Err(self.wrong("the transaction has no end: the file was cut short"));
            };
            if quoted {
                match byte {
                    b'\n' | b'\r' => return Err(self.wrong("a text does not end on its line")),
                    _ if escaped => escaped = false,
                    b'\\' => escaped = true,
                    b'"' => quoted = false,
                    _ => {}
                }
            } else {
                match byte {
                    b' ' | b'\t' | b'\r' | b'\n' => continue,
                    b'"' => quoted = true,
                    b'{' | b'[' => depth += 1,
                    b'}' | b']' => depth -= 1,
                    _ => {}
                }
            }
            if item.len() == self.largest {
                return Err(self.wrong("the transaction exceeds the maximum size"));
            }
            item.push(byte);
        }
        self.found += 1;
        Ok(item)
    }

    fn peek(&mut self) -> Result<Option<u8>, ItemError> {
        loop {
            match self.reader.fill_buf() {
                Ok(buffer) => return Ok(buffer.first().copied()),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(ItemError::Read(error)),
            }
        }
    }

    fn byte(&mut self) -> Result<Option<u8>, ItemError> {
        let byte = self.peek()?;
        if byte.is_some() {
            self.reader.consume(1);
            self.bytes += 1;
        }
        Ok(byte)
    }

    fn wrong(&self, what: &'static str) -> ItemError {
        ItemError::Shape { at: self.bytes, found: self.found, what }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all(text: &str) -> Result<Vec<String>, String> {
        let mut items = Items::new(text.as_bytes());
        let mut found = Vec::new();
        while let Some(item) = items.next_item().map_err(|error| error.to_string())? {
            found.push(String::from_utf8(item).unwrap());
        }
        Ok(found)
    }

    #[test]
    fn objects_arrays_and_lines_are_split() {
        #[rustfmt::skip]
        let table: [(&str, &[&str], &str); 11] = [
            ("",                              &[],                     "nothing"),
            (" \n ",                          &[],                     "nothing but space"),
            ("{}",                            &["{}"],                 "one"),
            ("{\n  \"a\": [1, 2]\n}\n",       &[r#"{"a":[1,2]}"#],     "one on many lines"),
            ("[]",                            &[],                     "an array of none"),
            ("[{},\n {\"b\":\"]}\"}]\n",      &["{}", r#"{"b":"]}"}"#], "an array; brackets in texts are text"),
            ("{}\n{\"a\":\"\\\"}\"}\n\n{}",   &["{}", r#"{"a":"\"}"}"#, "{}"], "one a line; quotes in texts too"),
            ("{}{}",                          &["{}", "{}"],           "one after the other"),
            ("[{},]",                         &["{}"],                 "a comma too many is no harm"),
            ("[{}, null,{}]",                 &["{}", "null", "{}"],   "the validator refuses it alone"),
            ("{}\nnull\n-1.5\n{}",            &["{}", "null", "-1.5", "{}"], "one a line"),
        ];
        for (text, expected, why) in table {
            assert_eq!(all(text).unwrap(), expected, "{why}");
        }
    }

    #[test]
    fn an_error_has_the_position_of_the_invalid_item() {
        let large = format!("{{\"a\":\"{}\"}}", "x".repeat(ITEM_BYTES_MAX));
        #[rustfmt::skip]
        let table = [
            ("{\"a\":1",      "byte 6, after 0",  "cut in an object"),
            ("[{}",           "byte 3, after 1",  "cut in an array"),
            ("{}\nx",         "byte 4, after 1",  "no object"),
            ("\"text\"",      "byte 1, after 0",  "a text"),
            ("[{} {}]",       "byte 5, after 1",  "no comma"),
            ("[{}] {}",       "byte 6, after 1",  "more behind the array"),
            ("{\"a\n\":1}",   "byte 4",           "a line break in a text"),
            (&large,          "maximum size",     "without end"),
        ];
        for (text, named, why) in table {
            let error = all(text).unwrap_err();
            assert!(error.contains(named), "{why}: {error}");
        }
    }
}
