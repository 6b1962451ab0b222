//! Texts that may fit the length and the pattern of a schema.

use regex_syntax::hir::{Class, Hir, HirKind};
use serde_json::Value;

use super::fitting::Keywords;

/// No transaction has room for a longer text.
const LENGTH_MAX: usize = 65_536;

/// How many choices among the alternatives and characters of a pattern are tried.
const VARIATIONS: usize = 8;

/// The characters that a class of a pattern gives first.
const PLAIN: &str = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz-_. ";

/// A text for a pattern, as far as it is written.
struct Sample {
    text: String,
    /// Which alternative, and which character of a class, it takes.
    variation: usize,
    /// How many bytes optional repetitions still have to add.
    missing: usize,
}

/// The candidates, the shortest first. They suffice for `taken` other values and one more.
pub(super) fn texts(keywords: &Keywords<'_>, taken: usize) -> impl Iterator<Item = String> + use<> {
    let length = keywords.least_count("minLength").min(LENGTH_MAX);
    let patterns =
        Vec::from_iter(keywords.all("pattern").filter_map(Value::as_str).filter_map(parse));
    (0..VARIATIONS + taken).flat_map(move |variation| {
        let mut texts = vec!["-".repeat(length + variation)];
        for pattern in &patterns {
            let shortest = Sample::of(pattern, variation, 0);
            let missing = length.saturating_sub(shortest.chars().count());
            texts.push(Sample::of(pattern, variation, missing));
            texts.push(shortest + &"-".repeat(missing));
        }
        texts.push(format!("{variation:-<length$}", length = length.min(u16::MAX.into())));
        texts
    })
}

/// Parses a pattern of ECMA-262, whose classes such as `\d` have only ASCII. `None` if it has a look-around.
fn parse(pattern: &str) -> Option<Hir> {
    let mut translated = String::new();
    let mut characters = pattern.chars();
    while let Some(character) = characters.next() {
        if character != '\\' {
            translated.push(character);
            continue;
        }
        match characters.next()? {
            'd' => translated += "[[:digit:]]",
            'D' => translated += "[[:^digit:]]",
            'w' => translated += "[[:word:]]",
            'W' => translated += "[[:^word:]]",
            's' => translated += "[[:space:]]",
            'S' => translated += "[[:^space:]]",
            'b' | 'B' => {}
            escaped => translated.extend(['\\', escaped]),
        }
    }
    regex_syntax::parse(&translated).ok()
}

impl Sample {
    fn of(pattern: &Hir, variation: usize, missing: usize) -> String {
        let mut sample = Self { text: String::new(), variation, missing };
        sample.add(pattern);
        sample.text
    }

    /// The ledger limits the repetitions of a pattern, and so the length of the text.
    fn add(&mut self, part: &Hir) {
        match part.kind() {
            HirKind::Empty | HirKind::Look(_) => {}
            HirKind::Literal(literal) => self.text += &String::from_utf8_lossy(&literal.0),
            HirKind::Class(class) => self.text.extend(character_of(class, self.variation)),
            HirKind::Capture(group) => self.add(&group.sub),
            HirKind::Concat(parts) => parts.iter().for_each(|part| self.add(part)),
            HirKind::Alternation(parts) => self.add(&parts[self.variation % parts.len()]),
            HirKind::Repetition(repetition) => {
                (0..repetition.min).for_each(|_| self.add(&repetition.sub));
                for _ in repetition.min..repetition.max.unwrap_or(u32::MAX) {
                    let (before, missing) = (self.text.len(), self.missing);
                    if missing > 0 {
                        self.missing = 0;
                        self.add(&repetition.sub);
                        self.missing = missing.saturating_sub(self.text.len() - before);
                    }
                    if self.text.len() == before {
                        break;
                    }
                }
            }
        }
    }
}

fn character_of(class: &Class, variation: usize) -> Option<char> {
    let Class::Unicode(class) = class else { return None };
    let has = |character: &char| {
        class.iter().any(|range| (range.start()..=range.end()).contains(character))
    };
    let starts = class.ranges().iter().map(|range| range.start());
    PLAIN.chars().filter(has).chain(starts).cycle().nth(variation)
}
