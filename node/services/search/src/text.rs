//! Text search like that of BigchainDB 2.x: MongoDB's `$text` with a `{"$**": "text"}` index.
//!
//! All strings of a document are searched, at any depth; keys are not. A document matches if it
//! contains at least one of the words, all quoted phrases, and none of the words and phrases after
//! a minus. If a document or a part of it has a key `language` with the name of a language, its
//! words are split and stemmed by the rules of that language. Any other value of that key is
//! ordinary text. The search text is English.
//!
//! A *document* is here the data of an asset, or metadata. Text without blanks between words, such as Japanese, is
//! called a *run*. Any part of a run matches, whereas MongoDB finds it only as a whole.

use std::collections::{BTreeMap, BTreeSet};

use cairn_ledger::json::Value;

use crate::{
    Label,
    words::{Language, fold, is_run, words},
};

/// Maximum number of different wanted words in a search, and also of excluded words. Further words are ignored.
const WORDS_MAX: usize = 256;

/// The factor of the score for a word whose stem is the whole string. So the string `cake` gets it, but `coffee`, whose
/// stem is `coffe`, does not.
const WHOLE_STRING_FACTOR: f64 = 1.1;

/// A search text.
#[derive(Clone, Copy, Debug)]
pub struct Words<'t> {
    pub(super) text: &'t str,
    finds_codes: bool,
    classes: Option<&'t BTreeSet<String>>,
}

impl<'t> Words<'t> {
    /// A text in which a *code*, which is a word with a digit or a hyphen such as `P-1001-A`, names one thing. If it has a
    /// code, a document needs all its words, and each code in one piece.
    pub fn with_codes(text: &'t str) -> Self {
        Self { text, finds_codes: true, classes: None }
    }

    /// Finds only the transactions of assets of these classes; all with `None`.
    #[must_use]
    pub fn among(self, classes: Option<&'t BTreeSet<String>>) -> Self {
        Self { classes, ..self }
    }
}

impl<'t, T: AsRef<str> + ?Sized> From<&'t T> for Words<'t> {
    fn from(text: &'t T) -> Self {
        Self { text: text.as_ref(), finds_codes: false, classes: None }
    }
}

/// A parsed search text.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct TextQuery {
    /// At least one of these words must occur.
    pub(super) words: BTreeSet<String>,
    /// Each of these must occur, and not within a longer word. If there are any, all `words` must occur too.
    codes: Vec<String>,
    /// Each of these must occur within one string.
    phrases: Vec<String>,
    /// None of these words may occur.
    pub(super) excluded_words: BTreeSet<String>,
    /// None of these phrases may occur.
    excluded_phrases: Vec<String>,
    /// The transaction must have this label.
    pub(super) label: Option<Label>,
}

/// A string of a document, and the language by which its words are split and stemmed.
pub(super) struct LocalizedText<'v> {
    pub(super) text: &'v str,
    pub(super) language: Language,
}

/// A token of the search text.
struct Token<'t> {
    kind: TokenKind<'t>,
    /// Its position in the search text, in bytes.
    offset: usize,
    /// Whether white space precedes it, or it is the first token.
    is_after_space: bool,
}

enum TokenKind<'t> {
    Text(&'t str),
    Quote,
    Minus,
}

impl TextQuery {
    /// Parses a search text. No text is invalid; some match nothing.
    pub(super) fn parse<'t>(text: impl Into<Words<'t>>) -> Self {
        let Words { text, finds_codes, classes } = text.into();
        // Phones and word processors replace the quotes of a phrase.
        let text = &text.replace(['“', '”', '„', '«', '»'], "\"");
        let codes = if finds_codes { codes_in(text) } else { Vec::new() };
        let mut query =
            Self { codes, label: classes.cloned().map(Label::AnyClass), ..Self::default() };
        let mut phrase_start: Option<usize> = None;
        // A minus after a space applies until the next space: `-a-b` excludes both words, and `a-b` neither.
        let mut is_excluded = false;
        for Token { kind, offset, is_after_space } in tokenize(text) {
            match (kind, phrase_start) {
                (TokenKind::Minus, None) => is_excluded = is_excluded || is_after_space,
                (TokenKind::Minus, Some(_)) => {}
                (TokenKind::Quote, None) => {
                    is_excluded = is_excluded && !is_after_space;
                    phrase_start = Some(offset + 1);
                }
                (TokenKind::Quote, Some(start)) => {
                    let phrases =
                        if is_excluded { &mut query.excluded_phrases } else { &mut query.phrases };
                    phrases.push(fold(&text[start..offset], Language::English));
                    phrase_start = None;
                }
                // The words of an excluded phrase may occur alone.
                (TokenKind::Text(_), Some(_)) if is_excluded => {}
                // The words of a required phrase are wanted words too, so the index finds its documents.
                (TokenKind::Text(piece), _) => {
                    is_excluded = is_excluded && !is_after_space;
                    let set =
                        if is_excluded { &mut query.excluded_words } else { &mut query.words };
                    let free = WORDS_MAX.saturating_sub(set.len());
                    set.extend(words(piece, Language::English).take(free));
                }
            }
        }
        query
    }

    /// Whether it requires a code, or requires or excludes a phrase.
    pub(super) fn has_phrases(&self) -> bool {
        !self.codes.is_empty() || !self.phrases.is_empty() || !self.excluded_phrases.is_empty()
    }

    pub(super) fn needs_all_words(&self) -> bool {
        !self.codes.is_empty()
    }

    /// The score of a document; `None` if it does not match. The id is searched as well.
    pub(super) fn score(&self, value: &Value<'_>, id: &str) -> Option<f64> {
        let mut strings = strings_in(value);
        strings.push(LocalizedText { text: id, language: Language::English });
        let mut word_scores: BTreeMap<&str, f64> = BTreeMap::new();
        for string in &strings {
            if !self.score_string(string, &mut word_scores) {
                return None;
            }
        }
        let needed = if self.needs_all_words() { self.words.len().max(1) } else { 1 };
        if word_scores.len() < needed || (self.has_phrases() && !self.matches_phrases(&strings)) {
            return None;
        }
        Some(word_scores.values().sum())
    }

    /// Whether the strings have all codes and required phrases, and no excluded phrase.
    fn matches_phrases(&self, strings: &[LocalizedText<'_>]) -> bool {
        let folded: Vec<_> =
            strings.iter().map(|string| fold(string.text, string.language)).collect();
        let occurs = |phrase: &String| folded.iter().any(|text| text.contains(phrase.as_str()));
        let has_code = |code: &String| folded.iter().any(|text| has_whole(text, code));
        self.codes.iter().all(has_code)
            && self.phrases.iter().all(occurs)
            && !self.excluded_phrases.iter().any(occurs)
    }

    /// Adds the scores of one string, by MongoDB's formula. Returns false if it contains an excluded word.
    fn score_string<'q>(
        &'q self,
        string: &LocalizedText<'_>,
        word_scores: &mut BTreeMap<&'q str, f64>,
    ) -> bool {
        let mut counts: BTreeMap<&str, u32> = BTreeMap::new();
        let mut total = 0_u32;
        for word in words(string.text, string.language) {
            total += 1;
            if is_run(&word) {
                // Any part of a run matches.
                let is_part = |part: &String| word.contains(part.as_str());
                if self.excluded_words.iter().any(is_part) {
                    return false;
                }
                for part in self.words.iter().filter(|part| is_part(part)) {
                    *counts.entry(part).or_default() += 1;
                }
            } else if self.excluded_words.contains(&word) {
                return false;
            } else if let Some(word) = self.words.get(&word) {
                *counts.entry(word).or_default() += 1;
            }
        }
        for (word, count) in counts {
            // The second occurrence counts half, the third a quarter, and so on.
            let frequency = 2.0 - 0.5_f64.powi(i32::try_from(count - 1).unwrap_or(i32::MAX));
            // A word counts from half to fully, by its share of the words in the string.
            let density = 0.5 * f64::from(count) / f64::from(total) + 0.5;
            let factor =
                if string.text.eq_ignore_ascii_case(word) { WHOLE_STRING_FACTOR } else { 1.0 };
            *word_scores.entry(word).or_default() += frequency * density * factor;
        }
        true
    }
}

/// The codes of a search text, outside its phrases and exclusions. Beside a code, a single letter is one too, because it
/// may be a stop word.
fn codes_in(text: &str) -> Vec<String> {
    let pieces = text.split('"').step_by(2).flat_map(str::split_whitespace);
    let pieces = pieces.filter(|piece| !piece.starts_with('-')).take(WORDS_MAX);
    let pieces = pieces.map(|piece| piece.trim_matches(|c: char| !c.is_alphanumeric()));
    let is_code = |piece: &str| piece.contains(|c: char| c.is_ascii_digit() || c == '-');
    if !pieces.clone().any(is_code) {
        return Vec::new();
    }
    let codes = pieces.filter(|piece| is_code(piece) || piece.len() == 1);
    codes.map(|code| fold(code, Language::English)).collect()
}

/// Whether a text has a code that no letter or digit continues.
fn has_whole(text: &str, code: &str) -> bool {
    let continues = |c: char| c.is_ascii_alphanumeric();
    text.match_indices(code).any(|(at, _)| {
        !text[..at].ends_with(continues) && !text[at + code.len()..].starts_with(continues)
    })
}

/// All searchable strings of a value.
pub(super) fn strings_in<'v>(value: &'v Value<'_>) -> Vec<LocalizedText<'v>> {
    let mut strings = Vec::new();
    collect_strings(value, Language::English, &mut strings);
    strings
}

/// `language` applies unless an object names another.
fn collect_strings<'v>(
    value: &'v Value<'_>,
    language: Language,
    strings: &mut Vec<LocalizedText<'v>>,
) {
    match value {
        Value::String(text) => strings.push(LocalizedText { text, language }),
        Value::Array(elements) => {
            for element in elements {
                collect_strings(element, language, strings);
            }
        }
        Value::Object(members) => {
            let own_language =
                value.get("language").and_then(Value::as_str).and_then(Language::from_name);
            let language = own_language.unwrap_or(language);
            for (key, member) in members {
                match (&**key, member) {
                    // The name of the language is not searched.
                    ("language", _) if own_language.is_some() => {}
                    ("$cairn", Value::Object(terms)) => {
                        // Idempotency keys are left out: they are random, and client libraries add one to each payment.
                        for (_, term) in terms.iter().filter(|(name, _)| name != "idempotency") {
                            collect_strings(term, language, strings);
                        }
                    }
                    _ => collect_strings(member, language, strings),
                }
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

fn tokenize(text: &str) -> Vec<Token<'_>> {
    let mut tokens = Vec::new();
    let mut offset = 0;
    let mut is_after_space = true;
    while let Some(next) = text[offset..].chars().next() {
        if is_space(next) {
            offset += next.len_utf8();
            is_after_space = true;
            continue;
        }
        let rest = &text[offset..];
        let (kind, length) = match next {
            '"' => (TokenKind::Quote, 1),
            '-' => (TokenKind::Minus, 1),
            _ => {
                let ends_text = |c: char| is_space(c) || matches!(c, '"' | '-');
                let length = rest.find(ends_text).unwrap_or(rest.len());
                (TokenKind::Text(&rest[..length]), length)
            }
        };
        tokens.push(Token { kind, offset, is_after_space });
        is_after_space = false;
        offset += length;
    }
    tokens
}

/// White space between tokens, as in MongoDB's parser of search texts. So a tab separates words, but does not end the
/// effect of a minus.
fn is_space(c: char) -> bool {
    matches!(c, '\n' | '\u{b}' | '\u{c}' | '\r' | ' ')
}

#[cfg(test)]
mod tests {
    use cairn_ledger::json::{self, Strictness};
    use proptest::prelude::*;

    use super::*;

    const ID: &str = "4957744b3ac54434b8270f2c854cc1040228c82ea4e72d66d2887a4d3e30b317";

    fn score(document: &str, text: &str) -> Option<f64> {
        let value = json::parse(document.as_bytes(), Strictness::Strict).unwrap();
        TextQuery::parse(text).score(&value, ID)
    }

    #[test]
    fn documents_match_as_mongodb_matches_them() {
        let coffee = r#"{"subject":"Coffee Shopping","tags":["Efe","créme and sugar"],"n":7}"#;
        let bake = r#"{"a":{"b":[["Baking a cake"]]},"cafe con leche":"x"}"#;
        let japanese = r#"{"a":"東京都の赤い自転車。iPhone用"}"#;
        let thai = r#"{"a":"จักรยานสีแดง"}"#;
        let german = r#"{"language":"de","text":"der Häuser","english":{"language":"en","text":"the houses"}}"#;
        let polish = r#"{"language":"polski","text":"domy, houses"}"#;
        #[rustfmt::skip]
        let table = [
            (coffee, "coffee",               true,  "a word"),
            (coffee, "COFFEE",               true,  "whatever its case"),
            (coffee, "creme",                true,  "whatever its diacritics"),
            (coffee, "crémé",                true,  "on either side"),
            (coffee, "shops",                true,  "whatever its ending"),
            (coffee, "coff",                 false, "but not a part of it"),
            (coffee, "tea coffee",           true,  "one of several will do"),
            (coffee, "subject",              false, "keys are not text"),
            (coffee, "7",                    false, "nor are numbers"),
            (coffee, "and the",              false, "stop words find nothing"),
            (coffee, "",                     false, "nothing finds nothing"),
            (coffee, "\"coffee shop\"",      true,  "a phrase is a piece of text"),
            (coffee, "\"shopping coffee\"",  false, "in its order"),
            (coffee, "\"efe creme\"",        false, "within one string"),
            (coffee, "\"CRÉME  and\"",       false, "space by space"),
            (coffee, "\"CRÉME and\"",        true,  "without case and diacritics"),
            (coffee, "\"and\"",              false, "a phrase of stop words finds nothing by itself"),
            (coffee, "\"coffee\" \"sugar\"", true,  "all phrases"),
            (coffee, "\"coffee\" \"salt\"",  false, "not only one of them"),
            (coffee, "tea \"sugar\"",        true,  "words beside a phrase need not be there"),
            (coffee, "\"coffee",             true,  "a phrase without end is words"),
            (coffee, "coffee -sugar",        false, "without a word"),
            (coffee, "coffee -tea",          true,  "that is not there"),
            (coffee, "-tea",                 false, "only without finds nothing"),
            (coffee, "coffee -tea-sugar",    false, "a minus holds until the next space"),
            (coffee, "coffee - sugar",       true,  "a minus alone means nothing"),
            (coffee, "coffee-sugar",         true,  "within a word it parts words"),
            (coffee, "coffee -\"and sugar\"", false, "without a phrase"),
            (coffee, "coffee -\"sugar and\"", true,  "that is not there"),
            (coffee, "sugar -\"and tea\"-\"coffee\"", false, "several phrases after one minus"),
            (coffee, "\"coffee -shopping\"", false, "no minus within a phrase"),
            (coffee, ID,                     true,  "the id is text"),
            (bake,   "cakes",                true,  "at any depth"),
            (bake,   "leche",                false, "keys with spaces are keys"),
            (japanese, "自転車",             true,  "a word within text without blanks"),
            (japanese, "赤",                 true,  "of one character"),
            (japanese, "東京都の赤い自転車", true,  "or all of it"),
            (japanese, "都東",               false, "but not in another order"),
            (japanese, "車iPhone",           true,  "another script begins another word"),
            (japanese, "iphone -自転車",     false, "without a word within the text"),
            (japanese, "iphone -京車",       true,  "that is not there"),
            (thai,   "สีแดง",               true,  "red, in Thai"),
            (thai,   "สีดำ",                false, "and not black"),
            (german, "haus",                 true,  "words by the rules of their language"),
            (german, "der",                  false, "which has stop words of its own"),
            (german, "houses",               true,  "which ends where another begins"),
            (german, "de",                   false, "and whose name is not text"),
            (polish, "domy",                 true,  "a word of an unknown language"),
            (polish, "houses",               true,  "is found as it is typed"),
            (polish, "polski",               true,  "and so is the name of the language"),
        ];
        for (document, text, matches, why) in table {
            assert_eq!(score(document, text).is_some(), matches, "{text}: {why}");
        }
    }

    #[test]
    fn a_code_is_found_only_in_one_piece() {
        let stone = r#"{"serial":"P-1001-AB","note":"Polished stones of 2026","plate":"KX19 ABC"}"#;
        let value = json::parse(stone.as_bytes(), Strictness::Strict).unwrap();
        #[rustfmt::skip]
        let table = [
            ("p-1001-ab", true), ("P-1001", true), ("(P-1001-AB)", true), ("kx19 abc", true), ("stone 2026", true),
            ("stone rough", true), ("P-1001-AB -P2", true), (ID, true),
            ("P-9999-Z", false), ("P-1001-A", false), ("P-2026", false), ("P 1001 A", false), ("KX19 ZZZ", false),
        ];
        for (text, matches) in table {
            let score = TextQuery::parse(Words::with_codes(text)).score(&value, ID);
            assert_eq!(score.is_some(), matches, "{text}");
        }
    }

    #[test]
    fn scores_are_those_of_mongodb() {
        #[rustfmt::skip]
        let table = [
            (r#"{"a":"coffee"}"#,               "coffee",     1.0,         "its stem is not the whole text"),
            (r#"{"a":"cake"}"#,                 "cakes",      1.1,         "its stem is"),
            (r#"{"a":"coffee shop"}"#,          "coffee",     0.75,        "half of the text"),
            (r#"{"a":"shops"}"#,                "shop",       1.0,         "the stem is not the whole text"),
            (r#"{"a":"coffee and cake"}"#,      "coffee",     0.75,        "stop words are not counted"),
            (r#"{"a":"tea tea cake"}"#,         "tea",        1.5 * (0.5 * 2.0 / 3.0 + 0.5), "the second counts half"),
            (r#"{"a":"coffee tea"}"#,           "coffee tea", 1.5,         "words add up"),
            (r#"{"a":"cake","b":"my cake"}"#,   "cake",       2.1,         "strings add up"),
        ];
        for (document, text, expected, why) in table {
            let found = score(document, text).unwrap();
            assert!((found - expected).abs() < 1e-12, "{document} {text}: {found}, {why}");
        }
    }

    proptest! {
        #[test]
        fn no_search_text_causes_a_panic(text in "\\PC{0,80}", syntax in "[a-c \t\"-]{0,40}") {
            let value = Value::String("a b c \"-".into());
            for text in [text, syntax] {
                let _ = TextQuery::parse(&text).score(&value, ID);
            }
        }
    }
}
