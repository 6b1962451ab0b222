//! Parses server-sent events, as defined by the HTML standard.

use std::io::{self, BufRead, Read};

/// Largest line, in bytes.
const LINE_BYTES_MAX: u64 = 1 << 20;

/// Largest event, in bytes.
const EVENT_BYTES_MAX: usize = 4 << 20;

/// One server-sent event.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RawEvent {
    /// Its position in the chain.
    pub id: Option<String>,
    /// Its kind: `transaction` or `block`.
    pub name: String,
    /// Its JSON text.
    pub data: String,
}

/// Reads events from a response body.
pub(super) struct Events<R>(R);

impl<R: BufRead> Events<R> {
    pub(super) fn new(reader: R) -> Self {
        Self(reader)
    }

    /// The next complete event; `None` at the end. An incomplete event is dropped. An event
    /// without data only reports the position in the stream. The comment with which a server says
    /// why it ends the stream is an error.
    pub(super) fn next(&mut self) -> io::Result<Option<RawEvent>> {
        let mut event = RawEvent::default();
        let mut lines = 0;
        loop {
            let Some(line) = self.line()? else { return Ok(None) };
            if line.is_empty() {
                if event.id.is_some() || lines > 0 {
                    return Ok(Some(event));
                }
                continue;
            }
            if let Some(why) = line.strip_prefix(": error: ") {
                return Err(io::Error::other(why.to_owned()));
            }
            let (field, value) = line.split_once(':').unwrap_or((&line, ""));
            let value = value.strip_prefix(' ').unwrap_or(value);
            match field {
                "id" if !value.contains('\0') => event.id = Some(value.to_owned()),
                "event" => value.clone_into(&mut event.name),
                "data" => {
                    if lines > 0 {
                        event.data.push('\n');
                    }
                    event.data.push_str(value);
                    lines += 1;
                }
                // Comments keep the connection alive; other fields are not used.
                _ => {}
            }
            if event.data.len() > EVENT_BYTES_MAX {
                return Err(io::Error::other("an event exceeds the maximum size"));
            }
        }
    }

    /// The next line without its end; `None` at the end of the stream or for an incomplete line.
    fn line(&mut self) -> io::Result<Option<String>> {
        let mut bytes = Vec::new();
        (&mut self.0).take(LINE_BYTES_MAX).read_until(b'\n', &mut bytes)?;
        if bytes.pop() != Some(b'\n') {
            if bytes.len() as u64 + 1 >= LINE_BYTES_MAX {
                return Err(io::Error::other("a line exceeds the maximum length"));
            }
            return Ok(None);
        }
        if bytes.last() == Some(&b'\r') {
            bytes.pop();
        }
        Ok(Some(String::from_utf8_lossy(&bytes).into_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all(text: &str) -> Vec<(Option<String>, String, String)> {
        let mut events = Events::new(text.as_bytes());
        let mut found = Vec::new();
        while let Some(RawEvent { id, name, data }) = events.next().unwrap() {
            found.push((id, name, data));
        }
        found
    }

    #[test]
    fn events_are_parsed_as_the_standard_defines() {
        let event = |id: &str, name: &str, data: &str| {
            let id = (!id.is_empty()).then(|| id.to_owned());
            (id, name.to_owned(), data.to_owned())
        };
        #[rustfmt::skip]
        let table = [
            ("id: 1:0\nevent: transaction\ndata: {}\n\n", vec![event("1:0", "transaction", "{}")], "the usual"),
            (": still here\nid: 9\n\n",                   vec![event("9", "", "")],   "how far it is"),
            (": only a comment\n\n\n",                    vec![],                     "nothing"),
            ("retry: 5\n\n",                              vec![],                     "not for us"),
            ("data:a\r\ndata: b\r\n\r\n",                 vec![event("", "", "a\nb")], "lines are joined"),
            ("id: 1\ndata: a\n\nid: 2\ndata: b\n",        vec![event("1", "", "a")],  "cut off before its end"),
            ("id: 1\ndata: a\n\nid: 2\nda",               vec![event("1", "", "a")],  "cut off in a line"),
            ("data\n\n",                                  vec![event("", "", "")],    "no colon"),
        ];
        for (text, expected, why) in table {
            assert_eq!(all(text), expected, "{why}");
        }
    }

    #[test]
    fn the_size_of_lines_and_events_is_limited() {
        let endless = io::BufReader::new(io::repeat(b'x'));
        assert!(Events::new(endless).next().is_err());
        let line = format!("data: {}\n", "x".repeat(1 << 19));
        assert!(Events::new(line.repeat(20).as_bytes()).next().is_err());
    }
}
