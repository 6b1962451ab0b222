//! Parses TOML files that people write. Values without quotes, in the quotes of word processors, and
//! with invisible blanks around them are accepted, because each can mean only one thing.

use crate::text::{bare, is_blank};
use serde::de::DeserializeOwned;

/// Parses a TOML file.
///
/// # Errors
/// The line, and what is wrong there.
pub fn parse_toml<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    let error = match toml::from_str(text) {
        Ok(parsed) => return Ok(parsed),
        Err(error) => error,
    };
    let corrected: Vec<String> = text.lines().map(corrected).collect();
    let corrected = corrected.join("\n");
    if corrected.lines().eq(text.lines()) {
        return Err(line_of(text, &error));
    }
    // The lines have the same numbers in both texts.
    toml::from_str(&corrected).map_err(|error| line_of(&corrected, &error))
}

/// The error in a TOML file, with its line.
fn line_of(text: &str, error: &toml::de::Error) -> String {
    let line = error.span().map_or(1, |span| 1 + text[..span.start].matches('\n').count());
    format!("line {line}: {}", error.message().trim())
}

/// A line `key = value` in the syntax of TOML. Other lines are returned unchanged.
fn corrected(line: &str) -> String {
    let is_toml = |line: &str| toml::from_str::<toml::Table>(line).is_ok();
    let unchanged = || line.to_owned();
    let Some((key, value)) = line.split_once('=').filter(|_| !is_toml(line)) else {
        return unchanged();
    };
    let key = key.trim_matches(is_blank);
    let value = value.trim_matches(is_blank);
    let respaced = format!("{key} = {value}");
    if is_toml(&respaced) {
        return respaced;
    }
    let (value, comment) = match value.find(" #") {
        Some(at) => value.split_at(at),
        None => (value, ""),
    };
    // Brackets, quotes and commas belong to a value that continues, or is another mistake.
    if value.contains(['"', '\'', '[', ']', '{', '}', ',', '=', '\\']) || bare(value).is_empty() {
        return unchanged();
    }
    let value = bare(value);
    let word = value.to_ascii_lowercase();
    let value = match word.as_str() {
        "true" | "false" => word,
        _ => toml::Value::String(value.to_owned()).to_string(),
    };
    let line = format!("{key} = {value}{comment}");
    if is_toml(&line) { line } else { unchanged() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_with_one_meaning_are_accepted() {
        #[rustfmt::skip]
        let table = [
            ("log = info",                        r#"log = "info""#,                 "no quotes"),
            ("log = “info”",                      r#"log = "info""#,                 "quotes of a word processor"),
            ("log\u{a0}=\u{a0}\"info\"",         r#"log = "info""#,                 "no-break spaces"),
            ("api = 127.0.0.1:9984 # here",       r#"api = "127.0.0.1:9984" # here"#, "an address"),
            ("data = /var/lib/cairn",             r#"data = "/var/lib/cairn""#,      "a path"),
            ("create_keys = True",                "create_keys = true",              "as Python has it"),
            ("log = \"info\"",                    "log = \"info\"",                  "what is right stays"),
            ("n = 7",                             "n = 7",                           "numbers stay"),
            ("[api]",                             "[api]",                           "so do sections"),
            ("origins = [a, b]",                  "origins = [a, b]",                "and lists"),
            ("log = \"info",                      "log = \"info",                    "half a string is a mistake"),
        ];
        for (line, expected, why) in table {
            assert_eq!(corrected(line), expected, "{why}");
        }
    }

    #[test]
    fn an_error_has_the_line_of_the_file() {
        let parse = |text: &str| parse_toml::<toml::Table>(text);
        assert_eq!(parse("log = info\r\nn = 1\r\n").unwrap()["log"].as_str(), Some("info"));
        for text in ["a = 1\nb = [", "a = info\nb = [", "a = 1\n\n= 2"] {
            let error = parse(text).unwrap_err();
            assert!(
                error.starts_with("line 2: ") || error.starts_with("line 3: "),
                "{text}: {error}"
            );
        }
    }
}
