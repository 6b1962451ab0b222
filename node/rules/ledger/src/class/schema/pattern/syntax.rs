//! Parses regular expressions of ECMA-262, by code points. No class of characters depends on a version of Unicode.

/// Maximum nesting of groups. The parser is recursive.
const DEPTH_MAX: usize = 32;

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
pub(super) struct Set(Ranges);

impl Set {
    fn of(mut ranges: Ranges) -> Self {
        ranges.sort_unstable();
        ranges.dedup_by(|later, earlier| {
            let overlaps = later.0 <= earlier.1;
            earlier.1 = if overlaps { earlier.1.max(later.1) } else { earlier.1 };
            overlaps
        });
        Self(ranges)
    }

    /// The steps that [`Self::has`] takes beyond those of a small set.
    pub(super) fn search_steps(&self) -> usize {
        (self.0.len() + 1).ilog2() as usize / 2
    }

    pub(super) fn has(&self, character: char) -> bool {
        let code = u32::from(character);
        self.0.get(self.0.partition_point(|it| it.1 < code)).is_some_and(|it| it.0 <= code)
    }
}

fn complement(ranges: Ranges) -> Ranges {
    let mut others = Vec::new();
    let mut next = 0;
    for (first, last) in Set::of(ranges).0 {
        others.extend((next < first).then(|| (next, first - 1)));
        next = last + 1;
    }
    others.push((next, u32::MAX - 1));
    others
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Assertion {
    Start,
    End,
    /// `\b` or `\B`.
    Boundary(bool),
    Look {
        automaton: usize,
        wanted: bool,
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
        least: u32,
        most: Option<u32>,
    },
}

#[derive(Default)]
pub(super) struct Syntax {
    pub(super) sets: Vec<Set>,
    /// The look-arounds and then the whole expression, each with whether it looks ahead.
    pub(super) expressions: Vec<(Expression, bool)>,
}

/// The error continues the words "a pattern with".
type Parsed<T> = Result<T, &'static str>;

pub(super) fn parse(source: &str) -> Parsed<Syntax> {
    let mut parser = Parser { rest: source, syntax: Syntax::default() };
    let whole = parser.alternatives(0)?;
    parser.syntax.expressions.push((whole, false));
    if parser.rest.is_empty() { Ok(parser.syntax) } else { Err("an unmatched `)`") }
}

struct Parser<'t> {
    rest: &'t str,
    syntax: Syntax,
}

impl Parser<'_> {
    fn skip(&mut self, start: &str) -> bool {
        self.rest.strip_prefix(start).map(|rest| self.rest = rest).is_some()
    }

    fn character(&mut self) -> Parsed<char> {
        let first = self.rest.chars().next().ok_or("an unfinished escape or class")?;
        self.rest = &self.rest[first.len_utf8()..];
        Ok(first)
    }

    fn alternatives(&mut self, depth: usize) -> Parsed<Expression> {
        let mut all = Vec::new();
        while all.is_empty() || self.skip("|") {
            let mut parts = Vec::new();
            while !self.rest.is_empty() && !self.rest.starts_with(['|', ')']) {
                let mut part = self.atom(depth)?;
                if let Some((least, most)) = self.quantifier()? {
                    // A lazy quantifier matches the same texts.
                    self.skip("?");
                    part = Expression::Repeat { part: Box::new(part), least, most };
                }
                parts.push(part);
            }
            all.push(if parts.len() == 1 { parts.remove(0) } else { Expression::Sequence(parts) });
        }
        Ok(if all.len() == 1 { all.remove(0) } else { Expression::Alternatives(all) })
    }

    fn quantifier(&mut self) -> Parsed<Option<(u32, Option<u32>)>> {
        let short = [("*", (0, None)), ("+", (1, None)), ("?", (0, Some(1)))];
        if let Some((_, counts)) = short.into_iter().find(|(sign, _)| self.skip(sign)) {
            return Ok(Some(counts));
        }
        // Any other brace stands for itself.
        let Some(inner) = self.rest.strip_prefix('{') else { return Ok(None) };
        let length = inner.bytes().take_while(|it| it.is_ascii_digit() || *it == b',').count();
        let (counts, rest) = inner.split_at(length);
        let Some(rest) = rest.strip_prefix('}').filter(|_| length > 0) else { return Ok(None) };
        self.rest = rest;
        const INVALID: &str = "an invalid count in braces";
        let (least, most) = counts.split_once(',').unwrap_or((counts, counts));
        let least: u32 = least.parse().map_err(|_| INVALID)?;
        let most = (!most.is_empty()).then(|| most.parse().ok().filter(|it| *it >= least));
        Ok(Some((least, most.map(|it| it.ok_or(INVALID)).transpose()?)))
    }

    fn atom(&mut self, depth: usize) -> Parsed<Expression> {
        if self.quantifier()?.is_some() {
            return Err("a quantifier that follows nothing");
        }
        let ranges = match self.character()? {
            '^' => return Ok(Expression::Assert(Assertion::Start)),
            '$' => return Ok(Expression::Assert(Assertion::End)),
            '\\' if self.skip("b") => return Ok(Expression::Assert(Assertion::Boundary(true))),
            '\\' if self.skip("B") => return Ok(Expression::Assert(Assertion::Boundary(false))),
            '(' if depth == DEPTH_MAX => return Err("so deeply nested groups"),
            '(' => return self.group(depth + 1),
            '[' => self.class()?,
            '.' => complement(LINE_ENDS.to_vec()),
            '\\' => self.escape()?,
            other => vec![(other.into(), other.into())],
        };
        self.syntax.sets.push(Set::of(ranges));
        Ok(Expression::Read(self.syntax.sets.len() - 1))
    }

    fn group(&mut self, depth: usize) -> Parsed<Expression> {
        let look = ["?=", "?!", "?<=", "?<!"].into_iter().find(|start| self.skip(start));
        if look.is_none() && (self.skip("?<") || self.skip("?P<")) {
            self.rest = self.rest.split_once('>').ok_or("an unfinished name of a group")?.1;
        } else if look.is_none() && !self.skip("?:") && self.rest.starts_with('?') {
            return Err("flags, such as `(?i)`");
        }
        let inner = self.alternatives(depth)?;
        if !self.skip(")") {
            return Err("an unmatched `(`");
        }
        let Some(look) = look else { return Ok(inner) };
        let automaton = self.syntax.expressions.len();
        self.syntax.expressions.push((inner, !look.contains('<')));
        Ok(Expression::Assert(Assertion::Look { automaton, wanted: look.ends_with('=') }))
    }

    fn class(&mut self) -> Parsed<Ranges> {
        let is_negated = self.skip("^");
        let mut all = Vec::new();
        while !self.skip("]") {
            let mut ranges = self.class_atom()?;
            if !self.rest.starts_with("-]") && self.skip("-") {
                ranges = match (ranges.as_slice(), self.class_atom()?.as_slice()) {
                    ([first], [last]) if first.0 == first.1 && last.0 == last.1 => {
                        let is_ordered = first.0 <= last.0;
                        vec![is_ordered.then_some((first.0, last.0)).ok_or("a reversed range")?]
                    }
                    // Beside a class such as `\w`, a hyphen stands for itself.
                    (first, last) => [first, &[(0x2D, 0x2D)], last].concat(),
                };
            }
            all.append(&mut ranges);
        }
        Ok(if is_negated { complement(all) } else { all })
    }

    fn class_atom(&mut self) -> Parsed<Ranges> {
        match self.character()? {
            '\\' if self.skip("b") => Ok(vec![(8, 8)]),
            '\\' => self.escape(),
            other => Ok(vec![(other.into(), other.into())]),
        }
    }

    fn escape(&mut self) -> Parsed<Ranges> {
        let code = match self.character()? {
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
            '0' if !self.rest.starts_with(|it: char| it.is_ascii_digit()) => 0,
            'c' if self.rest.starts_with(|it: char| it.is_ascii_alphabetic()) => {
                u32::from(self.character()?) % 32
            }
            'x' => self.hexadecimal(2)?,
            'u' => self.code_point()?,
            'p' | 'P' => return Err("a Unicode property, `\\p`"),
            '1'..='9' | 'k' => return Err("a back-reference"),
            other if other.is_ascii_alphanumeric() => return Err("an escape that ECMA-262 lacks"),
            other => other.into(),
        };
        Ok(vec![(code, code)])
    }

    fn code_point(&mut self) -> Parsed<u32> {
        if self.skip("{") {
            let code = self.hexadecimal(self.rest.find('}').unwrap_or(0))?;
            self.skip("}");
            return Ok(code);
        }
        let high = self.hexadecimal(4)?;
        let before = self.rest;
        if (0xD800..0xDC00).contains(&high)
            && self.skip("\\u")
            && let Ok(low @ 0xDC00..0xE000) = self.hexadecimal(4)
        {
            return Ok(0x1_0000 + ((high - 0xD800) << 10) + (low - 0xDC00));
        }
        self.rest = before;
        Ok(high)
    }

    fn hexadecimal(&mut self, length: usize) -> Parsed<u32> {
        let digits =
            self.rest.get(..length).filter(|it| it.bytes().all(|it| it.is_ascii_hexdigit()));
        let code = digits.and_then(|it| u32::from_str_radix(it, 16).ok());
        let code =
            code.filter(|it| *it <= char::MAX.into()).ok_or("an invalid code of a character")?;
        self.rest = &self.rest[length..];
        Ok(code)
    }
}
