//! Parses the text format of Prometheus (0.0.4), which `GET /metrics` returns. Truncated or invalid
//! text is an error with its line, and the number of series is limited.

use std::collections::BTreeMap;

/// Most lines of a response. A validator of the largest federation has some thousand.
const LINES_MAX: usize = 50_000;

/// Most series that are kept of a response.
const SERIES_MAX: usize = 10_000;

/// Most labels of a series.
const LABELS_MAX: usize = 16;

/// The line of an error, and its reason.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {why}")]
pub(super) struct ParseError {
    line: usize,
    why: &'static str,
}

type Labels = BTreeMap<String, String>;

/// The selected metrics of a response.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Exposition {
    series: BTreeMap<String, BTreeMap<Labels, f64>>,
}

/// Parses the whole text and keeps the wanted metrics. The name of a histogram selects all its
/// series.
pub(super) fn read(text: &str, wanted: &[&str]) -> Result<Exposition, ParseError> {
    if text.is_empty() {
        return Err(ParseError { line: 1, why: "the response is empty" });
    }
    let mut page = Exposition::default();
    let mut kept = 0;
    let mut lines = 0;
    for line in text.split_terminator('\n') {
        lines += 1;
        let fail = |why| ParseError { line: lines, why };
        if lines > LINES_MAX {
            return Err(fail("too many lines"));
        }
        let Some((name, labels, value)) = line_of(line).map_err(fail)? else { continue };
        if !wanted.contains(&name) && !wanted.contains(&family(name)) {
            continue;
        }
        kept += 1;
        if kept > SERIES_MAX {
            return Err(fail("too many series"));
        }
        let before = page.series.entry(name.to_owned()).or_default().insert(labels, value);
        if before.is_some() {
            return Err(fail("duplicate series"));
        }
    }
    if !text.ends_with('\n') {
        return Err(ParseError { line: lines, why: "the response is truncated" });
    }
    Ok(page)
}

impl Exposition {
    /// The value of a metric that has one series without labels.
    pub(super) fn value(&self, name: &str) -> Option<f64> {
        self.series.get(name)?.get(&Labels::new()).copied().filter(|value| value.is_finite())
    }

    /// The sum of all series of a metric.
    pub(super) fn sum(&self, name: &str) -> Option<f64> {
        let sum = self.series.get(name)?.values().sum::<f64>();
        sum.is_finite().then_some(sum)
    }

    /// The values of a metric by one of its labels.
    pub(super) fn by(&self, name: &str, label: &str) -> BTreeMap<String, f64> {
        let mut found = BTreeMap::new();
        for (labels, value) in self.series.get(name).into_iter().flatten() {
            if let Some(of) = labels.get(label)
                && value.is_finite()
            {
                *found.entry(of.clone()).or_default() += value;
            }
        }
        found
    }

    /// All series of a metric.
    pub(super) fn all(&self, name: &str) -> impl Iterator<Item = (&Labels, f64)> {
        self.series.get(name).into_iter().flatten().map(|(labels, value)| (labels, *value))
    }
}

/// Parses a value or the bound of a bucket.
pub(super) fn number(text: &str) -> Option<f64> {
    match text {
        "NaN" => Some(f64::NAN),
        "+Inf" | "Inf" => Some(f64::INFINITY),
        "-Inf" => Some(f64::NEG_INFINITY),
        // Rust accepts words for numbers that the format does not have.
        _ if text.bytes().all(|b| b.is_ascii_digit() || b"+-.eE".contains(&b)) => text.parse().ok(),
        _ => None,
    }
}

/// The name of the histogram that a series belongs to, or the series' own name.
fn family(name: &str) -> &str {
    let suffixes = ["_bucket", "_sum", "_count"];
    suffixes.iter().find_map(|suffix| name.strip_suffix(suffix)).unwrap_or(name)
}

/// Parses a series and its value; `None` for an empty line or a comment.
fn line_of(line: &str) -> Result<Option<(&str, Labels, f64)>, &'static str> {
    let mut rest = Scanner(line);
    rest.skip();
    if rest.0.is_empty() {
        return Ok(None);
    }
    if let Some(comment) = rest.0.strip_prefix('#') {
        return comment_of(comment).map(|()| None);
    }
    let name = rest.word(":").ok_or("invalid name of a metric")?;
    rest.skip();
    let labels = if rest.take('{') { rest.labels()? } else { Labels::new() };
    let mut words = rest.0.split_ascii_whitespace();
    let value = words.next().and_then(number).ok_or("no value after the name")?;
    if words.next().is_some_and(|time| time.parse::<i64>().is_err()) || words.next().is_some() {
        return Err("unexpected text after the value");
    }
    Ok(Some((name, labels, value)))
}

/// Checks a comment. Only `HELP` and `TYPE` have a syntax.
fn comment_of(comment: &str) -> Result<(), &'static str> {
    let mut words = comment.split_ascii_whitespace();
    let kind = words.next();
    if !matches!(kind, Some("HELP" | "TYPE")) {
        return Ok(());
    }
    let mut name = Scanner(words.next().unwrap_or_default());
    if name.word(":").is_none() || !name.0.is_empty() {
        return Err("HELP or TYPE without a metric");
    }
    let kinds = ["counter", "gauge", "histogram", "summary", "untyped"];
    match (kind, words.next()) {
        (Some("TYPE"), Some(said)) if kinds.contains(&said) && words.next().is_none() => Ok(()),
        (Some("TYPE"), _) => Err("unknown type"),
        _ => Ok(()),
    }
}

/// The unparsed rest of a line.
struct Scanner<'a>(&'a str);

impl<'a> Scanner<'a> {
    fn skip(&mut self) {
        self.0 = self.0.trim_start_matches([' ', '\t']);
    }

    fn take(&mut self, wanted: char) -> bool {
        let after = self.0.strip_prefix(wanted);
        self.0 = after.unwrap_or(self.0);
        after.is_some()
    }

    /// A name: letters, digits, `_` and the additional characters, without a digit at the
    /// beginning.
    fn word(&mut self, also: &str) -> Option<&'a str> {
        let fits = |c: char| c.is_ascii_alphanumeric() || c == '_' || also.contains(c);
        let end = self.0.find(|c| !fits(c)).unwrap_or(self.0.len());
        let (word, after) = self.0.split_at(end);
        if word.is_empty() || word.starts_with(|c: char| c.is_ascii_digit()) {
            return None;
        }
        self.0 = after;
        Some(word)
    }

    /// Labels as `name="value"`, separated by commas, up to the closing brace.
    fn labels(&mut self) -> Result<Labels, &'static str> {
        let mut labels = Labels::new();
        loop {
            self.skip();
            if self.take('}') {
                return Ok(labels);
            }
            let name = self.word("").ok_or("invalid name of a label")?;
            self.skip();
            if !self.take('=') {
                return Err("no = after a label");
            }
            self.skip();
            let value = self.quoted()?;
            if labels.insert(name.to_owned(), value).is_some() {
                return Err("duplicate label");
            }
            if labels.len() > LABELS_MAX {
                return Err("too many labels");
            }
            self.skip();
            if !self.take(',') && !self.0.starts_with('}') {
                return Err("no comma between labels");
            }
        }
    }

    fn quoted(&mut self) -> Result<String, &'static str> {
        if !self.take('"') {
            return Err("the value of a label is not quoted");
        }
        let mut value = String::new();
        let mut chars = self.0.char_indices();
        while let Some((at, c)) = chars.next() {
            match c {
                '"' => {
                    self.0 = &self.0[at + 1..];
                    return Ok(value);
                }
                '\\' => match chars.next() {
                    Some((_, 'n')) => value.push('\n'),
                    Some((_, c @ ('\\' | '"'))) => value.push(c),
                    _ => return Err("unknown escape"),
                },
                c => value.push(c),
            }
        }
        Err("the value of a label is not terminated")
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const WANTED: [&str; 3] = ["cairn_height", "cairn_refused_total", "cairn_seconds"];

    const PAGE: &str = "cairn_height 17\ncairn_refused_total{code=\"\u{fc}ber\"} 12.5\n";

    fn labels(pairs: &[(&str, &str)]) -> Labels {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn only_wanted_metrics_are_kept() {
        let text = "# HELP cairn_height Height of the last stored block\n\
                    # TYPE cairn_height gauge\n\
                    cairn_height 7\n\n# whatever\n\
                    other{a=\"b\"} NaN 1700000000000\n\
                    cairn_refused_total{code=\"A\"} 2\n\
                    cairn_refused_total { code = \"B\\n\\\"\\\\\" , } 3e0\n\
                    cairn_seconds_bucket{le=\"+Inf\"} 4\n\
                    cairn_seconds_sum 0.5\ncairn_seconds_count 4\n";
        let page = read(text, &WANTED).unwrap();
        assert_eq!(page.value("cairn_height"), Some(7.0));
        assert_eq!(page.sum("cairn_refused_total"), Some(5.0));
        let by = page.by("cairn_refused_total", "code");
        assert_eq!(by, [("A".to_owned(), 2.0), ("B\n\"\\".to_owned(), 3.0)].into());
        let buckets: Vec<_> = page.all("cairn_seconds_bucket").collect();
        assert_eq!(buckets, [(&labels(&[("le", "+Inf")]), 4.0)]);
        assert_eq!(page.value("cairn_seconds_sum"), Some(0.5));
        assert_eq!((page.sum("other"), page.value("cairn_refused_total")), (None, None));
    }

    #[test]
    fn nan_and_infinity_are_unknown_values() {
        let page = read("cairn_height NaN\ncairn_refused_total{code=\"A\"} +Inf\n", &WANTED);
        let page = page.unwrap();
        assert_eq!((page.value("cairn_height"), page.sum("cairn_refused_total")), (None, None));
        assert!(page.by("cairn_refused_total", "code").is_empty());
    }

    #[test]
    fn invalid_text_is_an_error_with_its_line() {
        #[rustfmt::skip]
        let table = [
            ("",                                    1, "empty",             "no text"),
            ("<html>not found</html>\n",            1, "invalid name",      "another server"),
            ("{\"height\": 7}\n",                   1, "invalid name",      "another route"),
            ("a 1\ncairn_hei",                      2, "no value",          "truncated in a name"),
            ("a 1\ncairn_height 1",                 2, "truncated",         "truncated in a number, so the rest is valid"),
            ("a 1\na{b=\"c",                        2, "not terminated",    "truncated in a label"),
            ("a{b=\"c\"\n",                         1, "no comma",          "truncated after a label"),
            ("a 1\n\na\n",                          3, "no value",          "no value"),
            ("7a 1\n",                              1, "invalid name",      "a digit first"),
            ("a one\n",                             1, "no value",          "a word"),
            ("a infinity\n",                        1, "no value",          "a number only in Rust"),
            ("a 1 2 3\n",                           1, "unexpected text",   "too much"),
            ("a 1 later\n",                         1, "unexpected text",   "no time"),
            ("a 1 # {trace_id=\"x\"} 1\n",          1, "unexpected text",   "an exemplar of OpenMetrics"),
            ("a{b} 1\n",                            1, "no =",              "a label without a value"),
            ("a{b=c} 1\n",                          1, "not quoted",        "no quotes"),
            ("a{b=\"\\t\"} 1\n",                    1, "unknown escape",    "another escape"),
            ("a{b=\"1\" c=\"2\"} 1\n",              1, "no comma",          "no comma"),
            ("a{b=\"1\",b=\"2\"} 1\n",              1, "duplicate label",   "the same label"),
            ("a{=\"1\"} 1\n",                       1, "name of a label",   "no label"),
            ("a 1\r\n",                             0, "",                  "CRLF: the carriage return is white space"),
            ("# TYPE a thing\n",                    1, "unknown type",      "another type"),
            ("# HELP\n",                            1, "without a metric",  "HELP without a name"),
            ("cairn_height 1\ncairn_height 1\n",    2, "duplicate series",  "the same series"),
        ];
        for (text, line, why, reason) in table {
            match read(text, &WANTED) {
                Ok(_) => assert_eq!(line, 0, "{reason}: {text:?} was read"),
                Err(fault) => {
                    assert_eq!(fault.line, line, "{reason}: {fault}");
                    assert!(!why.is_empty() && fault.why.contains(why), "{reason}: {fault}");
                }
            }
        }
    }

    #[test]
    fn the_size_is_limited() {
        let lines = "x 1\n".repeat(LINES_MAX + 1);
        assert_eq!(read(&lines, &WANTED).unwrap_err().line, LINES_MAX + 1);
        let series: String = (0..=SERIES_MAX)
            .map(|number| format!("cairn_refused_total{{code=\"{number}\"}} 1\n"))
            .collect();
        assert!(read(&series, &WANTED).unwrap_err().why.contains("too many series"));
        let labels: String = (0..=LABELS_MAX).map(|number| format!("l{number}=\"\",")).collect();
        assert!(read(&format!("a{{{labels}}} 1\n"), &WANTED).unwrap_err().why.contains("labels"));
    }

    proptest! {
        /// Any text gives a result or an error, without a panic.
        #[test]
        fn any_text_is_parsed_without_a_panic(
            at in 0usize..60, cut in 0usize..60, junk in "[{}=\"\\\\,# 0-9.+\n\u{e9}-\u{eb}]{0,4}",
        ) {
            let page = PAGE.chars();
            let size = PAGE.chars().count();
            let rest: String = page.clone().skip((at + cut).min(size)).collect();
            let text: String = page.take(at).chain(junk.chars()).collect();
            let _ = read(&format!("{text}{rest}"), &WANTED);
            let _ = read(&text, &WANTED);
        }

        /// Text that is truncated within a line is an error.
        #[test]
        fn truncated_text_is_an_error(at in 0usize..58) {
            let cut = PAGE.get(..at).unwrap_or("a");
            prop_assert_eq!(read(cut, &WANTED).is_ok(), cut.ends_with('\n'));
        }
    }
}
