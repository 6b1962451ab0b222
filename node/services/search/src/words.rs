//! Splits text into words like MongoDB's text index: stop words are removed, the others are stemmed
//! and lose case and diacritics. The rules depend on the language of the text.
//!
//! Chinese, Japanese, Thai and some other languages have no blanks between words. There, all text up to
//! the next delimiter is one *run*, and a search finds any part of it. The index has its characters and
//! pairs of characters.

use std::{borrow::Cow, collections::HashSet, iter, sync::LazyLock};

use rust_stemmers::{Algorithm, Stemmer};
use unicode_normalization::UnicodeNormalization;

/// Longer words are not stemmed. They are data, such as hashes, rather than words of a language.
const STEMMED_BYTES_MAX: usize = 128;

/// The language whose rules split and stem a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Language {
    Danish,
    Dutch,
    English,
    Finnish,
    French,
    German,
    Hungarian,
    Italian,
    /// The name `none`: no stop words and no stemming.
    None,
    Norwegian,
    Portuguese,
    Romanian,
    Russian,
    Spanish,
    Swedish,
    Turkish,
}

type StopWords = HashSet<&'static str>;

/// Loads the stop words of a language on first use. They are Snowball's, which has no lists for Romanian and Turkish.
macro_rules! stop_words {
    ($name:ident) => {{
        static WORDS: LazyLock<StopWords> = LazyLock::new(|| {
            include_str!(concat!("words/stop/", stringify!($name), ".txt")).lines().collect()
        });
        Some(&WORDS)
    }};
}

impl Language {
    /// Finds a language by its name or two-letter code.
    pub(super) fn from_name(name: &str) -> Option<Self> {
        Some(match name {
            "danish" | "da" => Self::Danish,
            "dutch" | "nl" => Self::Dutch,
            "english" | "en" => Self::English,
            "finnish" | "fi" => Self::Finnish,
            "french" | "fr" => Self::French,
            "german" | "de" => Self::German,
            "hungarian" | "hu" => Self::Hungarian,
            "italian" | "it" => Self::Italian,
            "none" => Self::None,
            "norwegian" | "nb" => Self::Norwegian,
            "portuguese" | "pt" => Self::Portuguese,
            "romanian" | "ro" => Self::Romanian,
            "russian" | "ru" => Self::Russian,
            "spanish" | "es" => Self::Spanish,
            "swedish" | "sv" => Self::Swedish,
            "turkish" | "tr" => Self::Turkish,
            _ => return None,
        })
    }

    fn algorithm(self) -> Option<Algorithm> {
        Some(match self {
            Self::Danish => Algorithm::Danish,
            Self::Dutch => Algorithm::Dutch,
            Self::English => Algorithm::English,
            Self::Finnish => Algorithm::Finnish,
            Self::French => Algorithm::French,
            Self::German => Algorithm::German,
            Self::Hungarian => Algorithm::Hungarian,
            Self::Italian => Algorithm::Italian,
            Self::None => return None,
            Self::Norwegian => Algorithm::Norwegian,
            Self::Portuguese => Algorithm::Portuguese,
            Self::Romanian => Algorithm::Romanian,
            Self::Russian => Algorithm::Russian,
            Self::Spanish => Algorithm::Spanish,
            Self::Swedish => Algorithm::Swedish,
            Self::Turkish => Algorithm::Turkish,
        })
    }

    fn stop_words(self) -> Option<&'static LazyLock<StopWords>> {
        match self {
            Self::Danish => stop_words!(danish),
            Self::Dutch => stop_words!(dutch),
            Self::English => stop_words!(english),
            Self::Finnish => stop_words!(finnish),
            Self::French => stop_words!(french),
            Self::German => stop_words!(german),
            Self::Hungarian => stop_words!(hungarian),
            Self::Italian => stop_words!(italian),
            Self::Norwegian => stop_words!(norwegian),
            Self::Portuguese => stop_words!(portuguese),
            Self::Russian => stop_words!(russian),
            Self::Spanish => stop_words!(spanish),
            Self::Swedish => stop_words!(swedish),
            Self::None | Self::Romanian | Self::Turkish => None,
        }
    }
}

/// The words of a text in order, without delimiters and stop words, in lower case, stemmed, and
/// without diacritics.
pub(super) fn words(text: &str, language: Language) -> impl Iterator<Item = String> + '_ {
    borrowed_words(text, language).map(Cow::into_owned)
}

/// Like [`words`], but it borrows each word that no rule changes.
pub(super) fn borrowed_words(text: &str, language: Language) -> impl Iterator<Item = Cow<'_, str>> {
    let stemmer = language.algorithm().map(Stemmer::create);
    let stop_words = language.stop_words();
    let mut rest = text;
    let pieces = iter::from_fn(move || {
        rest = rest.trim_start_matches(|c| is_delimiter(c, language));
        let (piece, after) = rest.split_at(first_word_length(rest, language));
        rest = after;
        (!piece.is_empty()).then_some(piece)
    });
    pieces.filter_map(move |piece| {
        let word = to_lowercase(piece, language);
        // No English rule applies to a number. Other stemmers may change one.
        let is_number = language == Language::English && word.bytes().all(|b| b.is_ascii_digit());
        // Nor does any rule change a long ASCII word: it is no stop word, is not stemmed, and has no diacritics.
        if is_number || (word.len() > STEMMED_BYTES_MAX && word.is_ascii()) {
            return Some(word);
        }
        // Diacritics are removed last, because stop words and stemming rules contain them.
        if stop_words.is_some_and(|stop_words| stop_words.contains(&*word)) {
            return None;
        }
        let stemmed = match &stemmer {
            Some(stemmer) if word.len() <= STEMMED_BYTES_MAX => stemmer.stem(&word),
            Some(_) | None => Cow::Borrowed(&*word),
        };
        let folded = without_diacritics(&stemmed);
        Some(if folded == piece { piece.into() } else { folded.into_owned().into() })
    })
}

/// The length in bytes of the word or run at the start of a text.
fn first_word_length(text: &str, language: Language) -> usize {
    let is_run = is_run(text);
    let mut length = 0;
    loop {
        if !is_run {
            length += alphanumeric_prefix_length(&text.as_bytes()[length..]);
        }
        let Some(next) = text[length..].chars().next() else { return length };
        if is_delimiter(next, language) || is_unspaced(next) != is_run {
            return length;
        }
        length += next.len_utf8();
    }
}

/// Whether a word is a run of a script without blanks between words.
pub(super) fn is_run(word: &str) -> bool {
    word.chars().next().is_some_and(is_unspaced)
}

/// Each two neighbouring characters of a run.
pub(super) fn character_pairs(run: &str) -> impl Iterator<Item = &str> {
    let starts = run.char_indices().map(|(start, _)| start);
    let ends = run.char_indices().map(|(start, c)| start + c.len_utf8()).skip(1);
    starts.zip(ends).map(|(start, end)| &run[start..end])
}

/// The number of ASCII letters and digits at the start. Most text consists of them, so they are
/// checked 16 at a time.
fn alphanumeric_prefix_length(bytes: &[u8]) -> usize {
    let (chunks, _) = bytes.as_chunks::<16>();
    // Unlike `all`, `fold` has no early exit, so the compiler can use vector instructions.
    let is_alphanumeric =
        |chunk: &&[u8; 16]| chunk.iter().fold(true, |all, b| all & b.is_ascii_alphanumeric());
    let checked = 16 * chunks.iter().take_while(is_alphanumeric).count();
    checked + bytes[checked..].iter().take_while(|b| b.is_ascii_alphanumeric()).count()
}

/// Removes case and diacritics, for the comparison of phrases.
pub(super) fn fold(text: &str, language: Language) -> String {
    without_diacritics(&to_lowercase(text, language)).into_owned()
}

fn to_lowercase(text: &str, language: Language) -> Cow<'_, str> {
    // There is no early exit, so that the compiler can use vector instructions.
    if text.bytes().fold(true, |all, b| all & b.is_ascii() & !b.is_ascii_uppercase()) {
        return Cow::Borrowed(text);
    }
    if text.is_ascii() && language != Language::Turkish {
        return Cow::Owned(text.to_ascii_lowercase());
    }
    let lower_char = |c: char| match (c, language) {
        ('I', Language::Turkish) => 'ı',
        ('İ', Language::Turkish) => 'i',
        // One character for each, so that folding never makes a word longer.
        _ => c.to_lowercase().next().unwrap_or(c),
    };
    Cow::Owned(text.chars().map(lower_char).collect())
}

fn without_diacritics(text: &str) -> Cow<'_, str> {
    if text.is_ascii() {
        return Cow::Borrowed(text);
    }
    Cow::Owned(text.nfd().filter(|c| !is_diacritic(*c)).nfc().collect())
}

/// The combining marks that a search ignores: Unicode's general ones, those of Cyrillic, Hebrew and Arabic, and the
/// voicing marks of Japanese kana.
#[rustfmt::skip]
fn is_diacritic(c: char) -> bool {
    matches!(c,
        '\u{300}'..='\u{36F}' | '\u{483}'..='\u{487}' | '\u{591}'..='\u{5BD}' | '\u{64B}'..='\u{652}'
        | '\u{1AB0}'..='\u{1AFF}' | '\u{1DC0}'..='\u{1DFF}' | '\u{20D0}'..='\u{20FF}'
        | '\u{3099}'..='\u{309A}' | '\u{FE20}'..='\u{FE2F}')
}

/// Whether a character is of a script that has no blanks between words: Thai and Lao, Burmese, Khmer, and
/// those of Chinese and Japanese.
#[rustfmt::skip]
fn is_unspaced(c: char) -> bool {
    matches!(c,
        '\u{E00}'..='\u{EFF}' | '\u{1000}'..='\u{109F}' | '\u{1780}'..='\u{17FF}'
        | '\u{2E80}'..='\u{2FDF}' | '\u{3005}'..='\u{3007}' | '\u{3031}'..='\u{3035}'
        | '\u{3041}'..='\u{30FF}' | '\u{3105}'..='\u{312F}' | '\u{31A0}'..='\u{31FF}'
        | '\u{3400}'..='\u{4DBF}' | '\u{4E00}'..='\u{9FFF}' | '\u{F900}'..='\u{FAFF}'
        | '\u{FF66}'..='\u{FF9F}' | '\u{20000}'..='\u{3FFFF}')
}

/// Whether a character separates words: Unicode's white space, dashes, quotation marks, ends of
/// sentences and pattern syntax. In English, an apostrophe is part of a word.
#[rustfmt::skip]
fn is_delimiter(c: char, language: Language) -> bool {
    if c.is_ascii() {
        let is_part_of_word = c == '_' || (c == '\'' && language == Language::English);
        return (c.is_ascii_punctuation() && !is_part_of_word) || c.is_whitespace();
    }
    c.is_whitespace() || matches!(c,
        // Pattern syntax.
        '\u{A1}'..='\u{A7}' | '\u{A9}' | '\u{AB}' | '\u{AC}' | '\u{AE}' | '\u{B0}' | '\u{B1}'
        | '\u{B6}' | '\u{BB}' | '\u{BF}' | '\u{D7}' | '\u{F7}' | '\u{2010}'..='\u{2027}'
        | '\u{2030}'..='\u{203E}' | '\u{2041}'..='\u{2053}' | '\u{2055}'..='\u{205E}'
        | '\u{2190}'..='\u{245F}' | '\u{2500}'..='\u{2775}' | '\u{2794}'..='\u{2BFF}'
        | '\u{2E00}'..='\u{2E7F}' | '\u{3001}'..='\u{3003}' | '\u{3008}'..='\u{3020}' | '\u{3030}'
        | '\u{FD3E}' | '\u{FD3F}' | '\u{FE45}' | '\u{FE46}'
        // Dashes, hyphens and quotation marks beyond those.
        | '\u{AD}' | '\u{58A}' | '\u{5BE}' | '\u{1400}' | '\u{1806}' | '\u{207B}' | '\u{208B}'
        | '\u{30A0}' | '\u{30FB}' | '\u{FE31}' | '\u{FE32}' | '\u{FE41}'..='\u{FE44}'
        | '\u{FE58}' | '\u{FE63}' | '\u{FF02}' | '\u{FF07}' | '\u{FF0D}' | '\u{FF62}'
        | '\u{FF63}' | '\u{FF65}'
        // Marks that end a sentence or a part of one.
        | '\u{37E}' | '\u{387}' | '\u{589}' | '\u{5C3}' | '\u{60C}' | '\u{61B}' | '\u{61F}'
        | '\u{6D4}' | '\u{700}'..='\u{70A}' | '\u{70C}' | '\u{7F8}' | '\u{7F9}'
        | '\u{830}'..='\u{83E}' | '\u{85E}' | '\u{964}' | '\u{965}' | '\u{E5A}' | '\u{E5B}'
        | '\u{F08}' | '\u{F0D}'..='\u{F12}' | '\u{104A}' | '\u{104B}' | '\u{1361}'..='\u{1368}'
        | '\u{166E}' | '\u{16EB}'..='\u{16ED}' | '\u{1735}' | '\u{1736}'
        | '\u{17D4}'..='\u{17D6}' | '\u{17DA}' | '\u{1802}'..='\u{1805}' | '\u{1808}'
        | '\u{1809}' | '\u{1944}' | '\u{1945}' | '\u{1AA8}'..='\u{1AAB}' | '\u{1B5A}'
        | '\u{1B5B}' | '\u{1B5D}'..='\u{1B5F}' | '\u{1C3B}'..='\u{1C3F}' | '\u{1C7E}'
        | '\u{1C7F}' | '\u{A4FE}' | '\u{A4FF}' | '\u{A60D}'..='\u{A60F}'
        | '\u{A6F3}'..='\u{A6F7}' | '\u{A876}' | '\u{A877}' | '\u{A8CE}' | '\u{A8CF}'
        | '\u{A92F}' | '\u{A9C7}'..='\u{A9C9}' | '\u{AA5D}'..='\u{AA5F}' | '\u{AADF}'
        | '\u{AAF0}' | '\u{AAF1}' | '\u{ABEB}' | '\u{FE50}'..='\u{FE52}'
        | '\u{FE54}'..='\u{FE57}' | '\u{FF01}' | '\u{FF0C}' | '\u{FF0E}' | '\u{FF1A}'
        | '\u{FF1B}' | '\u{FF1F}' | '\u{FF61}' | '\u{FF64}')
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const ALL: [Language; 16] = [
        Language::Danish,
        Language::Dutch,
        Language::English,
        Language::Finnish,
        Language::French,
        Language::German,
        Language::Hungarian,
        Language::Italian,
        Language::None,
        Language::Norwegian,
        Language::Portuguese,
        Language::Romanian,
        Language::Russian,
        Language::Spanish,
        Language::Swedish,
        Language::Turkish,
    ];

    #[test]
    fn words_are_split_stemmed_and_folded() {
        use Language::{English, French, German, None, Turkish};
        #[rustfmt::skip]
        let table = [
            ("Running, runs and RAN!", English,  "run run ran",       "stems, and no stop word"),
            ("don't o'clock",          English,  "o'clock",           "an apostrophe is part of an English word"),
            ("l'eau d'Évian",          French,   "eau evian",   "and no part of others"),
            ("blue-green snake_case",  English,  "blue green snake_cas", "hyphens part words, underscores do not"),
            ("Café CAFE\u{301}",       English,  "cafe cafe",         "composed or not"),
            ("der Häuser",             German,   "haus",              "stop words of its language"),
            ("the Running",            None,     "the running",       "no language has no rules"),
            ("ISPARTA İzmir",          Turkish,  "ıspar izmir", "Turkish has two letters i"),
            ("4957744b3ac5",           English,  "4957744b3ac5",      "digits are letters"),
            ("  \t\u{3000}…—«»",       English,  "",                  "nothing but delimiters"),
            ("",                       English,  "",                  "nothing"),
            ("0123456789abcdef.0123456789abcdeF0", English, "0123456789abcdef 0123456789abcdef0", "long ones, too"),
            ("東京都の自転車、赤 iPhone用ケース", English, "東京都の自転車 赤 iphon 用ケース", "runs without blanks"),
            ("จักรยานสีแดง (สีดำ)",        English,  "จักรยานสีแดง สีดำ",      "the same in Thai"),
            ("0123456789abcdefé¿0123456789",       English, "0123456789abcdefe 0123456789",      "of any letters"),
        ];
        for (text, language, expected, why) in table {
            let found: Vec<_> = words(text, language).collect();
            let expected: Vec<_> = expected.split(' ').filter(|word| !word.is_empty()).collect();
            assert_eq!(found, expected, "{text}: {why}");
        }
    }

    #[test]
    fn a_run_has_pairs_of_characters() {
        for (run, expected) in
            [("赤", ""), ("東京", "東京"), ("東京都", "東京 京都"), ("สีดำ", "สี ีด ดำ")]
        {
            assert!(is_run(run));
            assert_eq!(character_pairs(run).collect::<Vec<_>>().join(" "), expected, "{run}");
        }
        assert!(!is_run("bicycle") && !is_run(""));
    }

    #[test]
    fn a_language_goes_by_its_name_and_code() {
        assert_eq!(Language::from_name("german"), Language::from_name("de"));
        assert_eq!(Language::from_name("nb"), Some(Language::Norwegian));
        assert_eq!(Language::from_name("German"), None);
        assert_eq!(Language::from_name("klingon"), None);
    }

    proptest! {
        #[test]
        fn english_has_no_rule_for_numbers(number in "[0-9]{1,12}") {
            prop_assert!(!Language::English.stop_words().unwrap().contains(&*number));
            prop_assert!(Stemmer::create(Algorithm::English).stem(&number) == number);
        }

        // The stemmers come from a library, and get any text. `letters` has those for which languages have rules.
        #[test]
        fn no_text_panics_in_any_language(text in "\\PC{0,60}", letters in "[a-zıİßéêñöüőіїяёйщ'’ ]{0,60}") {
            for language in ALL {
                let _ = words(&text, language).count();
                let _ = words(&letters, language).count();
                let _ = fold(&text, language);
            }
        }
    }
}
