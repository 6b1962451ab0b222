//! Parses regular expressions of ECMA-262, by code points. No class of characters depends on a version of Unicode.

use crate::class::is_in_ranges;

/// Maximum nesting of groups. The parser is recursive.
const DEPTH_MAX: usize = 32;

/// Ranges of code points, each given by its first and its last one.
type Ranges = Vec<(u32, u32)>;

const DIGITS: &[(u32, u32)] = &[(0x30, 0x39)];
const WORD: &[(u32, u32)] = &[(0x30, 0x39), (0x41, 0x5A), (0x5F, 0x5F), (0x61, 0x7A)];
const LINE_ENDS: &[(u32, u32)] = &[(0x0A, 0x0A), (0x0D, 0x0D), (0x2028, 0x2029)];
#[rustfmt::skip]
const SPACES: &[(u32, u32)] = &[
    (0x09, 0x0D), (0x20, 0x20), (0xA0, 0xA0), (0x1680, 0x1680), (0x2000, 0x200A), (0x2028, 0x2029),
    (0x202F, 0x202F), (0x205F, 0x205F), (0x3000, 0x3000), (0xFEFF, 0xFEFF),
];

/// Sorted ranges of code points that do not overlap.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct CharacterSet(Ranges);

impl CharacterSet {
    fn new(mut ranges: Ranges) -> Self {
        ranges.sort_unstable();
        // Merges each range into the earlier one that it overlaps.
        ranges.dedup_by(|(first, last), (_, earlier_last)| {
            let overlaps = *first <= *earlier_last;
            if overlaps {
                *earlier_last = (*earlier_last).max(*last);
            }
            overlaps
        });
        Self(ranges)
    }

    /// The steps that [`Self::contains`] takes beyond those of a set with one or two ranges. It is a binary search,
    /// and two halvings count as one step.
    pub(super) fn search_steps(&self) -> usize {
        (self.0.len() + 1).ilog2() as usize / 2
    }

    pub(super) fn contains(&self, character: char) -> bool {
        is_in_ranges(&self.0, character)
    }
}

fn complement(ranges: Ranges) -> Ranges {
    let CharacterSet(sorted) = CharacterSet::new(ranges);
    let mut gaps = Vec::new();
    let mut gap_start = 0;
    for (first, last) in sorted {
        if gap_start < first {
            gaps.push((gap_start, first - 1));
        }
        gap_start = last + 1;
    }
    // The end leaves room for `last + 1` in the complement of the result.
    gaps.push((gap_start, u32::MAX - 1));
    gaps
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Assertion {
    Start,
    End,
    /// `\b`, or `\B` if it is not positive.
    Boundary {
        is_positive: bool,
    },
    /// Whether the subpattern with this index matches here, or does not.
    LookAround {
        automaton: usize,
        is_positive: bool,
    },
}

pub(super) enum Expression {
    /// One character of the set with this index.
    Read(usize),
    Assert(Assertion),
    Sequence(Vec<Expression>),
    Alternatives(Vec<Expression>),
    Repeat {
        part: Box<Expression>,
        quantifier: Quantifier,
    },
}

/// How often an expression is repeated.
pub(super) struct Quantifier {
    pub(super) min: u32,
    /// `None` for no limit.
    pub(super) max: Option<u32>,
}

/// A parsed pattern.
#[derive(Default)]
pub(super) struct Syntax {
    pub(super) sets: Vec<CharacterSet>,
    /// The look-arounds, the inner ones first, and then the whole expression.
    pub(super) subpatterns: Vec<Subpattern>,
}

/// An expression that gets an automaton of its own.
pub(super) struct Subpattern {
    pub(super) expression: Expression,
    pub(super) is_look_ahead: bool,
}

/// The error continues the words "a pattern with".
type ParseResult<T> = Result<T, &'static str>;

pub(super) fn parse(source: &str) -> ParseResult<Syntax> {
    let mut parser = PatternParser { rest: source, syntax: Syntax::default() };
    let expression = parser.parse_alternatives(0)?;
    parser.syntax.subpatterns.push(Subpattern { expression, is_look_ahead: false });
    if parser.rest.is_empty() { Ok(parser.syntax) } else { Err("an unmatched `)`") }
}

struct PatternParser<'t> {
    rest: &'t str,
    syntax: Syntax,
}

impl PatternParser<'_> {
    /// Advances over `prefix` if the text continues with it, and returns whether it does.
    fn skip(&mut self, prefix: &str) -> bool {
        let Some(rest) = self.rest.strip_prefix(prefix) else { return false };
        self.rest = rest;
        true
    }

    fn next_character(&mut self) -> ParseResult<char> {
        let first = self.rest.chars().next().ok_or("an unfinished escape or class")?;
        self.rest = &self.rest[first.len_utf8()..];
        Ok(first)
    }

    fn parse_alternatives(&mut self, depth: usize) -> ParseResult<Expression> {
        let first = self.parse_sequence(depth)?;
        if !self.rest.starts_with('|') {
            return Ok(first);
        }
        let mut alternatives = vec![first];
        while self.skip("|") {
            alternatives.push(self.parse_sequence(depth)?);
        }
        Ok(Expression::Alternatives(alternatives))
    }

    fn parse_sequence(&mut self, depth: usize) -> ParseResult<Expression> {
        let mut parts = Vec::new();
        while !self.rest.is_empty() && !self.rest.starts_with(['|', ')']) {
            let mut part = self.parse_atom(depth)?;
            if let Some(quantifier) = self.parse_quantifier()? {
                // A lazy quantifier matches the same texts.
                self.skip("?");
                part = Expression::Repeat { part: Box::new(part), quantifier };
            }
            parts.push(part);
        }
        Ok(if parts.len() == 1 { parts.remove(0) } else { Expression::Sequence(parts) })
    }

    fn parse_quantifier(&mut self) -> ParseResult<Option<Quantifier>> {
        if self.skip("*") {
            Ok(Some(Quantifier { min: 0, max: None }))
        } else if self.skip("+") {
            Ok(Some(Quantifier { min: 1, max: None }))
        } else if self.skip("?") {
            Ok(Some(Quantifier { min: 0, max: Some(1) }))
        } else {
            self.parse_counts()
        }
    }

    /// Parses `{2}`, `{2,}` or `{2,5}`. A brace that does not enclose digits and commas stands for itself.
    fn parse_counts(&mut self) -> ParseResult<Option<Quantifier>> {
        const INVALID: &str = "an invalid count in braces";
        let Some(inner) = self.rest.strip_prefix('{') else { return Ok(None) };
        let length =
            inner.bytes().take_while(|byte| byte.is_ascii_digit() || *byte == b',').count();
        let (counts, rest) = inner.split_at(length);
        let Some(rest) = rest.strip_prefix('}') else { return Ok(None) };
        if counts.is_empty() {
            return Ok(None);
        }
        self.rest = rest;
        let (min, max) = counts.split_once(',').unwrap_or((counts, counts));
        let min: u32 = min.parse().map_err(|_| INVALID)?;
        if max.is_empty() {
            return Ok(Some(Quantifier { min, max: None }));
        }
        let max: u32 = max.parse().map_err(|_| INVALID)?;
        if max < min {
            return Err(INVALID);
        }
        Ok(Some(Quantifier { min, max: Some(max) }))
    }

    fn parse_atom(&mut self, depth: usize) -> ParseResult<Expression> {
        if self.parse_quantifier()?.is_some() {
            return Err("a quantifier that follows nothing");
        }
        let boundary = |is_positive| Expression::Assert(Assertion::Boundary { is_positive });
        let ranges = match self.next_character()? {
            '^' => return Ok(Expression::Assert(Assertion::Start)),
            '$' => return Ok(Expression::Assert(Assertion::End)),
            '\\' if self.skip("b") => return Ok(boundary(true)),
            '\\' if self.skip("B") => return Ok(boundary(false)),
            '(' if depth == DEPTH_MAX => return Err("so deeply nested groups"),
            '(' => return self.parse_group(depth + 1),
            '[' => self.parse_class()?,
            '.' => complement(LINE_ENDS.to_vec()),
            '\\' => self.parse_escape()?,
            other => vec![(other.into(), other.into())],
        };
        self.syntax.sets.push(CharacterSet::new(ranges));
        Ok(Expression::Read(self.syntax.sets.len() - 1))
    }

    /// Parses a group or a look-around, after its `(`.
    fn parse_group(&mut self, depth: usize) -> ParseResult<Expression> {
        for opening in ["?=", "?!", "?<=", "?<!"] {
            if self.skip(opening) {
                let expression = self.parse_group_content(depth)?;
                let automaton = self.syntax.subpatterns.len();
                let is_look_ahead = !opening.contains('<');
                self.syntax.subpatterns.push(Subpattern { expression, is_look_ahead });
                let is_positive = opening.ends_with('=');
                return Ok(Expression::Assert(Assertion::LookAround { automaton, is_positive }));
            }
        }
        if self.skip("?<") || self.skip("?P<") {
            let (_name, rest) = self.rest.split_once('>').ok_or("an unfinished name of a group")?;
            self.rest = rest;
        } else if !self.skip("?:") && self.rest.starts_with('?') {
            return Err("flags, such as `(?i)`");
        }
        self.parse_group_content(depth)
    }

    /// Parses the expression in a group, and its `)`.
    fn parse_group_content(&mut self, depth: usize) -> ParseResult<Expression> {
        let expression = self.parse_alternatives(depth)?;
        if !self.skip(")") {
            return Err("an unmatched `(`");
        }
        Ok(expression)
    }

    /// Parses a class of characters, after its `[`.
    fn parse_class(&mut self) -> ParseResult<Ranges> {
        let is_negated = self.skip("^");
        let mut ranges = Vec::new();
        while !self.skip("]") {
            let left = self.parse_class_atom()?;
            // A hyphen at the end of the class is the next atom.
            if self.rest.starts_with("-]") || !self.skip("-") {
                ranges.extend(left);
                continue;
            }
            let right = self.parse_class_atom()?;
            match (single_code_point(&left), single_code_point(&right)) {
                (Some(first), Some(last)) if first <= last => ranges.push((first, last)),
                (Some(_), Some(_)) => return Err("a reversed range"),
                // Beside a class such as `\w`, a hyphen stands for itself.
                (None, _) | (_, None) => {
                    ranges.extend(left);
                    ranges.push((u32::from('-'), u32::from('-')));
                    ranges.extend(right);
                }
            }
        }
        Ok(if is_negated { complement(ranges) } else { ranges })
    }

    fn parse_class_atom(&mut self) -> ParseResult<Ranges> {
        match self.next_character()? {
            // In a class, `\b` is the backspace.
            '\\' if self.skip("b") => Ok(vec![(8, 8)]),
            '\\' => self.parse_escape(),
            other => Ok(vec![(other.into(), other.into())]),
        }
    }

    fn parse_escape(&mut self) -> ParseResult<Ranges> {
        let code = match self.next_character()? {
            'd' => return Ok(DIGITS.to_vec()),
            'w' => return Ok(WORD.to_vec()),
            's' => return Ok(SPACES.to_vec()),
            'D' => return Ok(complement(DIGITS.to_vec())),
            'W' => return Ok(complement(WORD.to_vec())),
            'S' => return Ok(complement(SPACES.to_vec())),
            't' => 9,
            'n' => 10,
            'v' => 11,
            'f' => 12,
            'r' => 13,
            '0' if !self.rest.starts_with(|next: char| next.is_ascii_digit()) => 0,
            // `\cA` to `\cZ`, in either case, are the control characters 1 to 26.
            'c' if self.rest.starts_with(|next: char| next.is_ascii_alphabetic()) => {
                u32::from(self.next_character()?) % 32
            }
            'x' => self.parse_hexadecimal(2)?,
            'u' => self.parse_code_point()?,
            'p' | 'P' => return Err("a Unicode property, `\\p`"),
            '1'..='9' | 'k' => return Err("a back-reference"),
            other if other.is_ascii_alphanumeric() => return Err("an escape that ECMA-262 lacks"),
            other => other.into(),
        };
        Ok(vec![(code, code)])
    }

    /// Parses the rest of a `\u` escape. Two escapes of surrogates give one code point.
    fn parse_code_point(&mut self) -> ParseResult<u32> {
        if self.skip("{") {
            let code = self.parse_hexadecimal(self.rest.find('}').unwrap_or(0))?;
            self.skip("}");
            return Ok(code);
        }
        let high = self.parse_hexadecimal(4)?;
        let before = self.rest;
        if (0xD800..0xDC00).contains(&high)
            && self.skip("\\u")
            && let Ok(low @ 0xDC00..0xE000) = self.parse_hexadecimal(4)
        {
            return Ok(0x1_0000 + ((high - 0xD800) << 10) + (low - 0xDC00));
        }
        self.rest = before;
        Ok(high)
    }

    fn parse_hexadecimal(&mut self, length: usize) -> ParseResult<u32> {
        if let Some((digits, rest)) = self.rest.split_at_checked(length)
            && digits.bytes().all(|byte| byte.is_ascii_hexdigit())
            && let Ok(code) = u32::from_str_radix(digits, 16)
            && code <= u32::from(char::MAX)
        {
            self.rest = rest;
            return Ok(code);
        }
        Err("an invalid code of a character")
    }
}

fn single_code_point(ranges: &[(u32, u32)]) -> Option<u32> {
    match ranges {
        [(first, last)] if first == last => Some(*first),
        _ => None,
    }
}
