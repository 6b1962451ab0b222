//! The question of a read: a path of the API with its parameters, in one spelling.

use std::{collections::BTreeMap, fmt};

/// Parameters that select how a read is served, and not its result.
const DELIVERY_PARAMETERS: [&str; 3] = ["certified", "checkpoint", "min_height"];

/// A path with its parameters. As text, these are sorted by name, and percent-encoded apart from the
/// unreserved characters of RFC 3986.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Question {
    path: String,
    /// Names and values are encoded.
    parameters: BTreeMap<String, String>,
}

impl Question {
    /// Parses the target of a request, such as `/api/v2/outputs?spent=false`. `None` if the path is not
    /// printable ASCII, an escape is invalid, or a parameter is repeated.
    pub fn parse(target: &str) -> Option<Self> {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let mut parameters = BTreeMap::new();
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            if parameters.insert(normalize(name)?, normalize(value)?).is_some() {
                return None;
            }
        }
        let is_plain = path.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'#');
        (is_plain && path.starts_with('/'))
            .then(|| Self { path: path.trim_end_matches('/').to_owned(), parameters })
    }

    /// The path, without a trailing slash.
    pub fn path(&self) -> &str {
        &self.path
    }

    /// The encoded value of a parameter.
    pub fn parameter(&self, name: &str) -> Option<&str> {
        self.parameters.get(name).map(String::as_str)
    }

    /// The same question without these parameters.
    #[must_use]
    pub fn without(&self, names: &[&str]) -> Self {
        let mut shorter = self.clone();
        shorter.parameters.retain(|name, _| !names.contains(&name.as_str()));
        shorter
    }

    /// The question as validators sign it: without `certified`, `checkpoint` and `min_height`.
    #[must_use]
    pub fn signed(&self) -> Self {
        self.without(&DELIVERY_PARAMETERS)
    }
}

impl fmt::Display for Question {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.path)?;
        for (index, (name, value)) in self.parameters.iter().enumerate() {
            write!(f, "{}{name}={value}", if index == 0 { '?' } else { '&' })?;
        }
        Ok(())
    }
}

/// Decodes a name or a value, and encodes it again in the only spelling that a question has.
fn normalize(text: &str) -> Option<String> {
    let mut rest = text.bytes();
    let mut normalized = String::new();
    while let Some(written) = rest.next() {
        let byte = match written {
            b'+' => b' ',
            b'%' => hex::decode([rest.next()?, rest.next()?]).ok()?[0],
            other => other,
        };
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'.' | b'_' | b'~' => {
                normalized.push(byte.into());
            }
            _ => normalized.extend(["%", &hex::encode_upper([byte])]),
        }
    }
    Some(normalized)
}
