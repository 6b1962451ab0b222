//! Regular expressions, matched in linear time: all states of an automaton advance together over the text.
//!
//! A look-around is an automaton of its own. One pass over the text finds all positions at which it holds.

mod syntax;

use self::syntax::{Assertion, CharacterSet, Expression, Quantifier, Subpattern, Syntax};
use super::steps::{ALLOCATION, Budget, Exhausted, Steps};

/// A valid regular expression. A short one can have many states, so a class keeps only its text.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Pattern {
    pub(super) source: String,
    /// An upper bound for the number of its states.
    pub(super) states: usize,
}

/// The automata of a pattern.
pub(super) struct Matcher {
    sets: Vec<CharacterSet>,
    states: Vec<State>,
    /// The automata of the look-arounds, the inner ones first, and at the end that of the whole expression.
    automata: Vec<Automaton>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
struct Automaton {
    start: StateId,
    /// A look-ahead reads from the end of the text, so it accepts at the positions where its matches begin.
    is_backward: bool,
}

/// The index of a state in [`Matcher::states`].
type StateId = usize;

/// The state in which every automaton accepts.
const ACCEPT: StateId = 0;

#[derive(Clone, Copy, Debug, PartialEq)]
enum State {
    Accept,
    /// Reads a character of the set with this index.
    Read {
        set: usize,
        next: StateId,
    },
    /// Goes on without reading if the assertion holds.
    Assert {
        assertion: Assertion,
        next: StateId,
    },
    /// Goes on in both states without reading.
    Split(StateId, StateId),
}

impl Pattern {
    /// Checks a pattern, and takes its states from `states_left`, which all patterns of a schema share. The error names
    /// what is not supported.
    pub(super) fn read(source: &str, states_left: &mut Steps) -> Result<Self, &'static str> {
        let mut states = 0;
        for subpattern in syntax::parse(source)?.subpatterns {
            let count = states_max(&subpattern.expression);
            states_left.take(count).map_err(|Exhausted| "so many repetitions")?;
            states += count;
        }
        Ok(Self { source: source.to_owned(), states })
    }

    pub(super) fn compile(&self) -> Matcher {
        let Syntax { sets, subpatterns } =
            syntax::parse(&self.source).expect("it was parsed before");
        let mut matcher = Matcher { sets, states: vec![State::Accept], automata: Vec::new() };
        for Subpattern { expression, is_look_ahead } in subpatterns {
            let start = matcher.add(&expression, ACCEPT, is_look_ahead);
            matcher.automata.push(Automaton { start, is_backward: is_look_ahead });
        }
        matcher
    }
}

/// An upper bound for the states of an expression, and for the work of adding them.
fn states_max(expression: &Expression) -> usize {
    let sum = |parts: &[Expression]| parts.iter().map(states_max).fold(0, usize::saturating_add);
    match expression {
        Expression::Read(_) | Expression::Assert(_) => 1,
        Expression::Sequence(parts) => sum(parts).saturating_add(1),
        Expression::Alternatives(parts) => sum(parts).saturating_add(parts.len()),
        Expression::Repeat { part, quantifier: Quantifier { min, max } } => {
            let part_states = states_max(part);
            let required = part_states.saturating_mul(*min as usize);
            // Each optional copy has a split too. An unbounded repetition has one such copy, in a loop.
            let optional_copies = max.map_or(1, |max| max - min) as usize;
            let optional = part_states.saturating_add(1).saturating_mul(optional_copies);
            required.saturating_add(optional).saturating_add(1)
        }
    }
}

impl Matcher {
    /// Whether any part of the text matches.
    pub(super) fn matches(&self, text: &str, budget: &mut Budget) -> Result<bool, Exhausted> {
        budget.take(3 * ALLOCATION + text.len() / 4)?;
        let text = Vec::from_iter(text.chars());
        let mut tables = Vec::new();
        for automaton in &self.automata {
            tables.push(self.run(*automaton, &text, &tables, budget)?);
        }
        Ok(tables.last().is_some_and(|whole| whole.contains(&true)))
    }

    /// Adds the states that match an expression and then lead to `next`. Returns the state at which a match
    /// begins. Each state names its successor, so the parts are added in the reverse of the order in which they match.
    fn add(&mut self, expression: &Expression, next: StateId, is_backward: bool) -> StateId {
        match expression {
            Expression::Read(set) => self.push(State::Read { set: *set, next }),
            Expression::Assert(assertion) => {
                self.push(State::Assert { assertion: *assertion, next })
            }
            Expression::Sequence(parts) if is_backward => {
                parts.iter().fold(next, |next, part| self.add(part, next, is_backward))
            }
            Expression::Sequence(parts) => {
                parts.iter().rev().fold(next, |next, part| self.add(part, next, is_backward))
            }
            Expression::Alternatives(parts) => {
                let mut start = self.add(&parts[0], next, is_backward);
                for part in &parts[1..] {
                    let part_start = self.add(part, next, is_backward);
                    start = self.push(State::Split(part_start, start));
                }
                start
            }
            Expression::Repeat { part, quantifier: Quantifier { min, max } } => {
                let mut start = next;
                if let Some(max) = max {
                    for _ in *min..*max {
                        let part_start = self.add(part, start, is_backward);
                        start = self.push(State::Split(part_start, next));
                    }
                } else {
                    // The part leads back to the split, so the split gets its place first.
                    start = self.push(State::Accept);
                    let part_start = self.add(part, start, is_backward);
                    self.states[start] = State::Split(part_start, next);
                }
                for _ in 0..*min {
                    start = self.add(part, start, is_backward);
                }
                start
            }
        }
    }

    fn push(&mut self, state: State) -> StateId {
        self.states.push(state);
        self.states.len() - 1
    }

    /// Returns a table that says for each position between characters whether a run of the automaton, begun anywhere,
    /// accepts there. `tables` has those of the automata before it. The automaton of the whole expression may stop at
    /// the first such position.
    fn run(
        &self,
        Automaton { start, is_backward }: Automaton,
        text: &[char],
        tables: &[Vec<bool>],
        budget: &mut Budget,
    ) -> Result<Vec<bool>, Exhausted> {
        budget.take_former(self.states.len() / 64)?;
        budget.take(5 * ALLOCATION + self.states.len() / 16)?;
        let is_whole_expression = tables.len() + 1 == self.automata.len();
        let stops_at_first_match = is_whole_expression && budget.may_skip();
        let mut accepts = vec![false; text.len() + 1];
        // The states to visit at this position, and at the next one.
        let mut pending = vec![];
        let mut advanced = vec![];
        // The position at which each state was visited last.
        let mut last_visit = vec![usize::MAX; self.states.len()];
        for distance in 0..=text.len() {
            let position = if is_backward { text.len() - distance } else { distance };
            let character = text.get(if is_backward { position.wrapping_sub(1) } else { position });
            pending.push(start);
            while let Some(state) = pending.pop() {
                if last_visit[state] == position {
                    continue;
                }
                last_visit[state] = position;
                budget.take_former(1)?;
                budget.take(1)?;
                match self.states[state] {
                    State::Accept => accepts[position] = true,
                    State::Read { set, next } => {
                        let set = &self.sets[set];
                        budget.take(set.search_steps())?;
                        if character.is_some_and(|character| set.contains(*character)) {
                            advanced.push(next);
                        }
                    }
                    State::Assert { assertion, next } => {
                        if holds(assertion, text, position, tables) {
                            pending.push(next);
                        }
                    }
                    State::Split(first, second) => pending.extend([first, second]),
                }
            }
            if stops_at_first_match && accepts[position] {
                break;
            }
            std::mem::swap(&mut pending, &mut advanced);
        }
        Ok(accepts)
    }
}

fn holds(assertion: Assertion, text: &[char], position: usize, tables: &[Vec<bool>]) -> bool {
    let is_word = |index: usize| {
        text.get(index)
            .is_some_and(|character| character.is_ascii_alphanumeric() || *character == '_')
    };
    match assertion {
        Assertion::Start => position == 0,
        Assertion::End => position == text.len(),
        Assertion::Boundary { is_positive } => {
            // At position 0 the index wraps beyond the text, which counts as no word character.
            let is_boundary = is_word(position.wrapping_sub(1)) != is_word(position);
            is_boundary == is_positive
        }
        Assertion::LookAround { automaton, is_positive } => {
            tables[automaton][position] == is_positive
        }
    }
}
