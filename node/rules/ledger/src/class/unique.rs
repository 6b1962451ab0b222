//! Unique fields: which values of an asset's data they name, and when two values count as one.

mod unicode;

use serde::{Deserialize, Serialize};
use unicode_normalization::UnicodeNormalization;

use super::{is_in_ranges, is_member_name, is_short_path, value_at};
use crate::{
    field::Field,
    ids::OutputReference,
    json::{self, Strictness, Value},
    protocol::Protocol,
    refusal::{Refusal, Rule},
    registry,
};

/// Maximum number of fields that are unique together.
const PARTS_MAX: usize = 8;

// Later versions of Unicode change neither the normal form nor the lower case of the characters in `unicode::ASSIGNED`.
const _: () =
    assert!(unicode_normalization::UNICODE_VERSION.0 >= 17 && char::UNICODE_VERSION.0 >= 17);

/// How a class compares the values of its unique fields. In every way `17` equals `"17"`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Comparison {
    /// Character by character.
    Exact,
    /// Without regard to case, invisible characters, kinds and runs of white space, and compatibility forms.
    Looks,
    /// As [`Looks`](Self::Looks), and without regard to the kinds of hyphens, quotes and slashes. From protocol 5 on.
    Looks2,
    /// As [`Looks2`](Self::Looks2), and without any white space. From protocol 5 on.
    Compact,
}

impl Comparison {
    /// Whether only protocol 5 and later ones have it.
    pub(crate) fn needs_protocol_5(self) -> bool {
        matches!(self, Self::Looks2 | Self::Compact)
    }

    pub(super) fn read(field: Field<'_>, rules: Protocol) -> Result<Self, Refusal> {
        match field.value.as_str() {
            Some("exact") => Ok(Self::Exact),
            Some("looks") => Ok(Self::Looks),
            _ if !rules.has_living_registers() => Err(field.must_be("`exact` or `looks`")),
            Some("looks2") => Ok(Self::Looks2),
            Some("compact") => Ok(Self::Compact),
            Some(_) | None => Err(field.must_be("`exact`, `looks`, `looks2` or `compact`")),
        }
    }

    /// The form in which a value is compared. `None` if it cannot be unique.
    fn form(self, value: &Value<'_>) -> Option<String> {
        match (self, value) {
            (Self::Exact, Value::String(text)) => {
                (!text.trim_ascii().is_empty()).then(|| text.to_string())
            }
            (Self::Looks, Value::String(text)) => fold_looks(text),
            (Self::Looks2, Value::String(text)) => fold_looks2(text),
            (Self::Compact, Value::String(text)) => Some(fold_looks2(text)?.replace(' ', "")),
            _ => unique_form(value),
        }
    }
}

/// The form in which a class without `compare` compares values: `17` equals `"17"`, and neither the case of
/// ASCII letters nor white space at the ends makes a value new. `None` if the value cannot be unique.
pub fn unique_form(value: &Value<'_>) -> Option<String> {
    let text = match value {
        Value::String(text) => text.trim_ascii(),
        Value::Number("-0") => "0",
        Value::Number(digits) if value.is_integer() => digits,
        Value::Number(_) | Value::Null | Value::Bool(_) | Value::Array(_) | Value::Object(_) => "",
    };
    (!text.is_empty()).then(|| text.to_ascii_lowercase())
}

/// The form of a text by [`Comparison::Looks`]. `None` for a blank text, and for one with a character that Unicode 17.0
/// lacks.
fn fold_looks(text: &str) -> Option<String> {
    if !text.chars().all(|character| is_in_ranges(unicode::ASSIGNED, character)) {
        return None;
    }
    let is_kept = |character: &char| {
        character.is_whitespace()
            || !(character.is_control() || is_in_ranges(unicode::INVISIBLE, *character))
    };
    let lower: String = text.chars().filter(is_kept).nfkc().flat_map(char::to_lowercase).collect();
    // Lower case keeps two differences that upper case lacks: `ß` is `SS` there, and both sigmas are `Σ`.
    let folded: String = lower.replace('ß', "ss").replace('ς', "σ").nfkc().collect();
    let form = Vec::from_iter(folded.split_whitespace()).join(" ");
    (!form.is_empty()).then_some(form)
}

/// Does [`fold_looks`], and replaces what word processors write for a hyphen, a quote or a slash. A double quote
/// becomes two single ones, as NFKC makes two primes of a double prime.
fn fold_looks2(text: &str) -> Option<String> {
    let mut plain = String::with_capacity(text.len());
    // NFKC would turn the acute accent, which many type as an apostrophe, into a space with a mark.
    for character in fold_looks(&text.replace('\u{b4}', "'"))?.chars() {
        match character {
            '\u{2d7}'
            | '\u{58a}'
            | '\u{5be}'
            | '\u{2010}'..='\u{2015}'
            | '\u{2043}'
            | '\u{2212}'
            | '\u{2500}'
            | '\u{2796}'
            | '\u{2e3a}'
            | '\u{2e3b}' => plain.push('-'),
            '`' | '\u{2b9}' | '\u{2bb}' | '\u{2bc}' | '\u{2018}'..='\u{201b}' | '\u{2032}' => {
                plain.push('\'');
            }
            '"' | '\u{2ba}' | '\u{201c}'..='\u{201f}' => plain.push_str("''"),
            '\u{2044}' | '\u{2215}' => plain.push('/'),
            other => plain.push(other),
        }
    }
    Some(plain)
}

/// An element of a class's `unique`.
///
/// Without a [`Comparison`] it is the name of a member of the data. With one it is paths such as `bike.serial`, joined
/// by `+`. A `?` at its end lets values be absent or null.
#[derive(Clone, Copy, Debug)]
pub struct UniqueField<'f> {
    text: &'f str,
    compare: Option<Comparison>,
}

impl<'f> UniqueField<'f> {
    /// An element of `unique` in a class with this `compare`.
    pub fn new(text: &'f str, compare: Option<Comparison>) -> Self {
        Self { text, compare }
    }

    /// Whether an asset may lack a value. It then collides with no other.
    pub fn is_optional(self) -> bool {
        self.compare.is_some() && self.text.ends_with('?')
    }

    /// The path of each of its fields, with dots between the names.
    pub fn paths(self) -> impl Iterator<Item = &'f str> {
        let text = if self.is_optional() { &self.text[..self.text.len() - 1] } else { self.text };
        let has_paths = self.compare.is_some();
        text.split(move |character| has_paths && character == '+')
    }

    pub(super) fn is_valid(self) -> bool {
        match self.compare {
            None => is_member_name(self.text),
            Some(_) => self.paths().count() <= PARTS_MAX && self.paths().all(is_short_path),
        }
    }

    /// The form in which an asset with this data is compared. `None` if an optional value is absent.
    ///
    /// # Errors
    /// When a value cannot be unique.
    pub fn form(self, data: &Value<'_>) -> Result<Option<String>, Refusal> {
        let mut forms = Vec::new();
        for path in self.paths() {
            let value = value_at(data, path).filter(|value| !value.is_null());
            if value.is_none() && self.is_optional() {
                return Ok(None);
            }
            let Some(form) = value.and_then(|value| self.form_of_part(value)) else {
                let why = match self.compare {
                    Some(_) if value.is_none() => "is required, because it is unique",
                    Some(Comparison::Looks | Comparison::Looks2 | Comparison::Compact) => {
                        "must be an integer, or a string of Unicode 17 that is not blank, because it is unique"
                    }
                    Some(Comparison::Exact) | None => {
                        "must be an integer or a string that is not blank, because it is unique"
                    }
                };
                return Err(Rule::ClassSchema.at(format_args!("asset.data.{path}"), why));
            };
            forms.push(form);
        }
        Ok(Some(join_forms(forms)))
    }

    /// The form of a value as a person writes it. Several values are joined by `+`, or are a JSON array. `None` if
    /// no asset can have it.
    pub fn form_of_text(self, text: &str) -> Option<String> {
        let parts = self.paths().count();
        let values = match json::parse(text.as_bytes(), Strictness::Strict) {
            Ok(Value::Array(values)) if parts > 1 => values,
            _ => {
                let texts = text.split(|character| parts > 1 && character == '+');
                texts.map(|part| Value::String(part.into())).collect()
            }
        };
        let forms: Option<Vec<_>> = values.iter().map(|value| self.form_of_part(value)).collect();
        forms.filter(|forms| forms.len() == parts).map(join_forms)
    }

    /// The key of a form in the registry.
    pub fn key(self, class: &str, form: &str) -> OutputReference {
        registry::unique_key(class, self.text, form)
    }

    fn form_of_part(self, value: &Value<'_>) -> Option<String> {
        match self.compare {
            Some(comparison) => comparison.form(value),
            None => unique_form(value),
        }
    }
}

/// Joins the forms of several fields. Each has its length in front, so different lists give different texts.
fn join_forms(mut forms: Vec<String>) -> String {
    if forms.len() == 1 {
        return forms.remove(0);
    }
    forms.iter().flat_map(|form| [form.len().to_string(), ":".to_owned(), form.clone()]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_that_look_alike_are_one_value_and_others_are_not() {
        #[rustfmt::skip]
        let alike = [
            ["A-17", "a-17\u{a0}"], ["R-1", "R\u{200b}-1"], ["Caf\u{e9}", "CAFE\u{301}"], ["MÜL-1", "mül-1"],
            ["ＡＢ 12", "ab \t12"], ["Straße", "STRASSE"], ["ΟΔΟΣ", "οδος"], ["x\u{0}y", "xy"],
        ];
        for [one, other] in alike {
            assert_eq!(fold_looks(one).unwrap(), fold_looks(other).unwrap(), "{one}");
        }
        assert_ne!(fold_looks("24\""), fold_looks("24"));
        assert_ne!(fold_looks("a b"), fold_looks("ab"));
        assert_eq!([fold_looks("\u{200b} "), fold_looks("a\u{378}")], [None, None]);
    }

    #[test]
    fn later_comparisons_ignore_the_kinds_of_hyphens_and_quotes_and_then_spaces() {
        use Comparison::{Compact, Looks, Looks2};
        for (one, other, first) in [
            ("R-1", "R\u{2011}1", Some(Looks2)),
            ("R-1", "r\u{2013}1", Some(Looks2)),
            ("R-1", "R\u{2212}1", Some(Looks2)),
            ("R-1", "R\u{fe58}1", Some(Looks2)),
            ("O'Neil", "O\u{2019}Neil", Some(Looks2)),
            ("O'Neil", "O\u{b4}Neil", Some(Looks2)),
            ("24\"", "24\u{2033}", Some(Looks2)),
            ("1/2", "\u{bd}", Some(Looks2)),
            ("KX19ABC", "kx19\u{a0}abc", Some(Compact)),
            ("R-1", "R1", None),
        ] {
            let is_one = |it: &Comparison| {
                it.form(&Value::String(one.into())) == it.form(&Value::String(other.into()))
            };
            assert_eq!([Looks, Looks2, Compact].into_iter().find(is_one), first, "{other}");
        }
        assert_eq!(Looks2.form(&Value::String("a\u{378}".into())), None);
    }

    /// A new version of Rust or of the library must not change a verdict.
    #[test]
    fn the_form_of_each_character_never_changes() {
        let mut hash = blake3::Hasher::new();
        for character in '\0'..'\u{f0000}' {
            hash.update(fold_looks(&format!("a{character}b")).unwrap_or_default().as_bytes());
        }
        assert_eq!(&hash.finalize().to_hex()[..16], "697c5ec91655fdd0");
    }

    #[test]
    fn fields_are_unique_together_nested_and_optional() {
        let data = br#"{"plant":"P+1","month":7,"bike":{"serial":"x7Kq"},"plate":null}"#;
        let data = json::parse(data, Strictness::Strict).unwrap();
        let field = |text| UniqueField::new(text, Some(Comparison::Exact));
        let form = |text| field(text).form(&data);
        assert_eq!(form("bike.serial"), Ok(field("bike.serial").form_of_text("x7Kq")));
        assert_ne!(form("bike.serial"), Ok(field("bike.serial").form_of_text("X7kQ")));
        assert_eq!(form("plant+month"), Ok(field("plant+month").form_of_text(r#"["P+1","7"]"#)));
        assert_eq!(field("plant+month").form_of_text("P+1+7"), None);
        assert_ne!(field("a+b").form_of_text("1+23"), field("a+b").form_of_text("12+3"));
        assert_eq!([form("plate?"), form("plant+none?")], [Ok(None), Ok(None)]);
        assert!(form("plate").is_err() && form("bike?").is_err());
        assert_eq!(Vec::from_iter(UniqueField::new("a+b?", None).paths()), ["a+b?"]);
    }
}
