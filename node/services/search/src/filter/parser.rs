//! Parses filters in one pass, with one function for each line of the grammar.
//!
//! The grammar and its limits are in the introduction of [`super`]. An error names its position, and what is expected
//! there.

use cairn_base::text::is_blank;
use cairn_ledger::json::{self, Strictness};

use super::{
    COMPARISONS_MAX, Comparison, Condition, FILTER_BYTES_MAX, FilterError, Inequality, Limit,
    NESTING_MAX, ORDER_BYTES_MAX, Path, Root, Scalar, comparison::LongNumber, number_as_double,
};

#[derive(Clone, Copy)]
enum Operator {
    Equal,
    NotEqual,
    StartsWith,
    Range(Inequality),
}

/// The spellings of the operators. A spelling comes before the shorter ones with which it begins.
const OPERATORS: [(&str, Operator); 12] = [
    ("^=", Operator::StartsWith),
    ("!=", Operator::NotEqual),
    ("<>", Operator::NotEqual),
    ("≠", Operator::NotEqual),
    ("<=", Operator::Range(Inequality::LessOrEqual)),
    ("≤", Operator::Range(Inequality::LessOrEqual)),
    (">=", Operator::Range(Inequality::GreaterOrEqual)),
    ("≥", Operator::Range(Inequality::GreaterOrEqual)),
    ("==", Operator::Equal),
    ("=", Operator::Equal),
    ("<", Operator::Range(Inequality::Less)),
    (">", Operator::Range(Inequality::Greater)),
];

/// The opening quotes of other languages and of word processors, each with the quotes that close it. Between them
/// there are no escapes.
const QUOTES: [(char, &[char]); 5] =
    [('\'', &['\'']), ('“', &['”', '“']), ('”', &['”']), ('„', &['“', '”']), ('‘', &['’'])];

pub(super) fn parse_filter(text: &str) -> Result<Condition, FilterError> {
    let mut parser = Parser::new(text)?;
    let condition = parser.parse_or(0)?;
    parser.expect_end("\"and\", \"or\" or the end")?;
    Ok(condition)
}

pub(super) fn parse_path(text: &str) -> Result<Path, FilterError> {
    let mut parser = Parser::new(text)?;
    let path = parser.parse_path()?;
    parser.expect_end("\".\" and a key, or the end")?;
    Ok(path)
}

/// Whether a key can be written without quotes.
pub(super) fn is_bare_key(key: &str) -> bool {
    let has_valid_start = key.chars().next().is_some_and(|c| !c.is_numeric() && c != '-');
    has_valid_start && key.chars().all(is_key_char)
}

/// The methods `eat…` consume their token if it is next, and return whether it was.
struct Parser<'t> {
    text: &'t str,
    /// The position in `text`, in bytes.
    offset: usize,
    /// The number of comparisons so far.
    comparisons: usize,
}

impl<'t> Parser<'t> {
    fn new(text: &'t str) -> Result<Self, FilterError> {
        let parser = Self { text, offset: 0, comparisons: 0 };
        if text.len() > FILTER_BYTES_MAX {
            let size = text.len();
            return Err(
                parser.error(format!("the text has {size} bytes, at most {FILTER_BYTES_MAX} fit"))
            );
        }
        Ok(parser)
    }

    /// `depth` counts the levels of `not` and `(` around the current position.
    fn parse_or(&mut self, depth: usize) -> Result<Condition, FilterError> {
        let mut operands = vec![self.parse_and(depth)?];
        while self.eat_word("or") || self.eat_after_space("||") {
            operands.push(self.parse_and(depth)?);
        }
        Ok(combine(operands, Condition::Any))
    }

    fn parse_and(&mut self, depth: usize) -> Result<Condition, FilterError> {
        let mut operands = vec![self.parse_operand(depth)?];
        while self.eat_word("and") || self.eat_after_space("&&") {
            operands.push(self.parse_operand(depth)?);
        }
        Ok(combine(operands, Condition::All))
    }

    fn parse_operand(&mut self, depth: usize) -> Result<Condition, FilterError> {
        self.skip_space();
        if depth > NESTING_MAX {
            return Err(self.error(format!("at most {NESTING_MAX} levels of \"not\" and \"(\"")));
        }
        if self.eat("(") {
            let condition = self.parse_or(depth + 1)?;
            self.skip_space();
            if !self.eat(")") {
                return Err(self.error("\"and\", \"or\" or \")\""));
            }
            return Ok(condition);
        }
        if self.eat_word("not") {
            return Ok(Condition::Not(Box::new(self.parse_operand(depth + 1)?)));
        }
        self.comparisons += 1;
        if self.comparisons > COMPARISONS_MAX {
            return Err(self.error(format!("at most {COMPARISONS_MAX} comparisons")));
        }
        if self.eat_word("exists") {
            self.skip_space();
            return self.parse_path().map(Condition::Exists);
        }
        self.parse_comparison()
    }

    fn parse_comparison(&mut self) -> Result<Condition, FilterError> {
        let path = self.parse_path()?;
        self.skip_space();
        let operator = self.parse_operator()?;
        self.skip_space();
        let literal_start = self.offset;
        let literal = self.parse_literal()?;
        let spelling = &self.text[literal_start..self.offset];
        let comparison = build_comparison(operator, literal, spelling)
            .map_err(|wanted| self.error_at(literal_start, wanted))?;
        let condition = Condition::Compare(path, comparison);
        Ok(match operator {
            Operator::NotEqual => Condition::Not(Box::new(condition)),
            _ => condition,
        })
    }

    fn parse_operator(&mut self) -> Result<Operator, FilterError> {
        for (spelling, operator) in OPERATORS {
            if self.eat(spelling) {
                return Ok(operator);
            }
        }
        Err(self.error("one of = != < <= > >= ^="))
    }

    fn parse_path(&mut self) -> Result<Path, FilterError> {
        let root = if self.eat_word(Root::Asset.name()) {
            Root::Asset
        } else if self.eat_word(Root::Metadata.name()) {
            Root::Metadata
        } else {
            return Err(self.error("a path: asset or metadata, then \".\" and a key"));
        };
        let mut keys = Vec::new();
        while self.eat(".") {
            keys.push(self.parse_key()?);
        }
        Ok(Path { root, keys, strings: super::StringType::Text })
    }

    fn parse_key(&mut self) -> Result<String, FilterError> {
        if let Some(key) = self.parse_string()? {
            return Ok(key);
        }
        let key = self.peek_while(is_key_char);
        if !is_bare_key(key) {
            return Err(self.error("a key: letters, digits, _ and -, or any string in \"\""));
        }
        self.offset += key.len();
        Ok(key.to_owned())
    }

    fn parse_literal(&mut self) -> Result<Scalar, FilterError> {
        if self.eat_word("null") {
            return Ok(Scalar::Null);
        }
        if self.eat_word("true") {
            return Ok(Scalar::Bool(true));
        }
        if self.eat_word("false") {
            return Ok(Scalar::Bool(false));
        }
        if let Some(text) = self.parse_string()? {
            return Ok(Scalar::Text(text));
        }
        self.parse_number().map(Scalar::Number)
    }

    fn parse_number(&mut self) -> Result<f64, FilterError> {
        let digits = self.peek_while(|c| c.is_ascii_alphanumeric() || matches!(c, '+' | '-' | '.'));
        // Only JSON's numbers are valid, and Rust's parser accepts more.
        let value = json::parse(digits.as_bytes(), Strictness::Strict).ok();
        let Some(number) = value.as_ref().and_then(number_as_double) else {
            return Err(self.error("a string in \"\", a number, true, false or null"));
        };
        self.offset += digits.len();
        let after_separator = self.rest().strip_prefix([',', '_', '\'', '’']);
        if after_separator.is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit())) {
            return Err(self.error("a number without separators between its digits, as in 1000.5"));
        }
        Ok(number)
    }

    /// Parses a string in any quotes. Returns `None` if no string begins here.
    fn parse_string(&mut self) -> Result<Option<String>, FilterError> {
        let Some(first) = self.rest().chars().next() else { return Ok(None) };
        if first == '"' {
            return self.parse_json_string().map(Some);
        }
        let Some((_, closing)) = QUOTES.into_iter().find(|(opening, _)| *opening == first) else {
            return Ok(None);
        };
        let text = &self.rest()[first.len_utf8()..];
        let Some((end, closing_quote)) = text.match_indices(closing).next() else {
            return Err(self.error("a string that ends with its closing quote"));
        };
        self.offset += first.len_utf8() + end + closing_quote.len();
        Ok(Some(text[..end].to_owned()))
    }

    /// Parses a JSON string, whose first quote is next.
    fn parse_json_string(&mut self) -> Result<String, FilterError> {
        let bytes = self.rest().as_bytes();
        let mut end = 1;
        while let Some(byte) = bytes.get(end) {
            match byte {
                b'"' => {
                    let text = &self.rest()[..=end];
                    let string = serde_json::from_str(text)
                        .map_err(|_| self.error("a string as JSON spells it"))?;
                    self.offset += end + 1;
                    return Ok(string);
                }
                b'\\' => end += 2,
                _ => end += 1,
            }
        }
        Err(self.error("a string that ends with \""))
    }

    fn rest(&self) -> &'t str {
        &self.text[self.offset..]
    }

    /// The next characters that `accepts` allows. They are not consumed.
    fn peek_while(&self, accepts: impl Fn(char) -> bool) -> &'t str {
        let rest = self.rest();
        let length = rest.find(|c: char| !accepts(c)).unwrap_or(rest.len());
        &rest[..length]
    }

    fn skip_space(&mut self) {
        self.offset += self.peek_while(is_blank).len();
    }

    fn eat(&mut self, token: &str) -> bool {
        let is_next = self.rest().starts_with(token);
        if is_next {
            self.offset += token.len();
        }
        is_next
    }

    /// Skips white space before the token. If the token is not next, nothing is consumed.
    fn eat_after_space(&mut self, token: &str) -> bool {
        let start = self.offset;
        self.skip_space();
        let is_next = self.eat(token);
        if !is_next {
            self.offset = start;
        }
        is_next
    }

    /// Like [`Self::eat_after_space`], for a word. It may be in any case, and must be complete.
    fn eat_word(&mut self, word: &str) -> bool {
        let start = self.offset;
        self.skip_space();
        let is_next = self.peek_while(is_key_char).eq_ignore_ascii_case(word);
        self.offset = if is_next { self.offset + word.len() } else { start };
        is_next
    }

    fn expect_end(&mut self, wanted: &str) -> Result<(), FilterError> {
        self.skip_space();
        if self.rest().is_empty() { Ok(()) } else { Err(self.error(wanted)) }
    }

    /// An error that says what is expected at the current position.
    fn error(&self, wanted: impl Into<String>) -> FilterError {
        self.error_at(self.offset, wanted)
    }

    fn error_at(&self, offset: usize, wanted: impl Into<String>) -> FilterError {
        FilterError { at: self.text[..offset].chars().count() + 1, wanted: wanted.into() }
    }
}

/// Combines an operator with its literal, whose text is `spelling`. The result for `!=` is that for `=`, which the
/// caller negates. An error describes the literals that the operator accepts.
fn build_comparison(
    operator: Operator,
    literal: Scalar,
    spelling: &str,
) -> Result<Comparison, String> {
    let long_number = match literal {
        Scalar::Number(nearest) => LongNumber::new(spelling, nearest),
        _ => None,
    };
    match (operator, literal) {
        (Operator::Equal | Operator::NotEqual, literal) => Ok(match long_number {
            Some(number) => Comparison::Long { inequality: None, number },
            None => Comparison::Equals(literal),
        }),
        (_, Scalar::Text(text)) if text.len() > ORDER_BYTES_MAX => {
            Err(format!("a string of at most {ORDER_BYTES_MAX} bytes, or = and a longer one"))
        }
        (Operator::Range(inequality), Scalar::Text(text)) => {
            Ok(Comparison::Range(inequality, Limit::Text(text)))
        }
        (Operator::Range(inequality), Scalar::Number(nearest)) => Ok(match long_number {
            Some(number) => Comparison::Long { inequality: Some(inequality), number },
            None => Comparison::Range(inequality, Limit::Number(nearest)),
        }),
        (Operator::Range(_), _) => Err("a number or a string".to_owned()),
        (Operator::StartsWith, Scalar::Text(text)) => Ok(Comparison::StartsWith(text)),
        (Operator::StartsWith, _) => Err("a string".to_owned()),
    }
}

/// A single operand stands for itself.
fn combine(mut operands: Vec<Condition>, operator: fn(Vec<Condition>) -> Condition) -> Condition {
    match operands.len() {
        1 => operands.remove(0),
        _ => operator(operands),
    }
}

fn is_key_char(c: char) -> bool {
    c.is_alphanumeric() || matches!(c, '_' | '-')
}
