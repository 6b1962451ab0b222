//! Regular expressions, matched in linear time: all states of an automaton advance together over the text.
//!
//! A look-around is an automaton of its own. One pass over the text finds all positions at which it holds.

mod syntax;

use self::syntax::{Assertion, Expression, Set, Syntax};
use super::steps::{ALLOCATION, Budget, Exhausted, Steps};

/// A valid regular expression. A short one can have many states, so a class keeps only its text.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Pattern {
    pub(super) source: String,
    /// A bound for its states.
    pub(super) states: usize,
}

/// The automata of a pattern.
pub(super) struct Matcher {
    sets: Vec<Set>,
    states: Vec<State>,
    /// The automata of the look-arounds, the inner ones first, and at the end that of the whole expression.
    automata: Vec<Automaton>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
struct Automaton {
    start: usize,
    /// A look-ahead reads from the end of the text, so it accepts at the positions where its matches begin.
    is_backward: bool,
}

/// Each number is the index of a set or of a following state.
#[derive(Clone, Copy, Debug, PartialEq)]
enum State {
    Accept,
    Read { set: usize, next: usize },
    Assert(Assertion, usize),
    Either(usize, usize),
}

impl Pattern {
    /// `room` is the number of states that the patterns of a schema may still have. The error names what is not
    /// supported.
    pub(super) fn read(source: &str, room: &mut Steps) -> Result<Self, &'static str> {
        let all = syntax::parse(source)?.expressions;
        let before = room.0;
        let taken = all.iter().try_for_each(|(it, _)| room.take(states_max(it)));
        taken.map_err(|Exhausted| "so many repetitions")?;
        Ok(Self { source: source.to_owned(), states: before - room.0 })
    }

    pub(super) fn compile(&self) -> Matcher {
        let Syntax { sets, expressions } =
            syntax::parse(&self.source).expect("it was parsed before");
        let mut matcher = Matcher { sets, states: vec![State::Accept], automata: Vec::new() };
        for (expression, is_backward) in expressions {
            let start = matcher.add(&expression, 0, is_backward);
            matcher.automata.push(Automaton { start, is_backward });
        }
        matcher
    }
}

/// A bound for the states of an expression, and for the work of adding them.
fn states_max(expression: &Expression) -> usize {
    let sum = |parts: &[Expression], first| {
        parts.iter().map(states_max).fold(first, usize::saturating_add)
    };
    match expression {
        Expression::Read(_) | Expression::Assert(_) => 1,
        Expression::Sequence(parts) => sum(parts, 1),
        Expression::Alternatives(all) => sum(all, all.len()),
        Expression::Repeat { part, least, most } => {
            let each = states_max(part);
            let optional = most.map_or(1, |most| most - least) as usize;
            let required = each.saturating_mul(*least as usize);
            required
                .saturating_add(each.saturating_add(1).saturating_mul(optional))
                .saturating_add(1)
        }
    }
}

impl Matcher {
    /// Adds the states that match an expression and then lead to `next`. Returns the first one.
    fn add(&mut self, expression: &Expression, next: usize, is_backward: bool) -> usize {
        let add = |own: &mut Self, part, next| own.add(part, next, is_backward);
        match expression {
            Expression::Read(set) => self.push(State::Read { set: *set, next }),
            Expression::Assert(assertion) => self.push(State::Assert(*assertion, next)),
            Expression::Sequence(parts) if is_backward => {
                parts.iter().fold(next, |next, part| add(self, part, next))
            }
            Expression::Sequence(parts) => {
                parts.iter().rev().fold(next, |next, part| add(self, part, next))
            }
            Expression::Alternatives(all) => {
                let first = add(self, &all[0], next);
                all[1..].iter().fold(first, |others, part| {
                    let own = add(self, part, next);
                    self.push(State::Either(own, others))
                })
            }
            Expression::Repeat { part, least, most } => {
                let mut start = next;
                if most.is_none() {
                    start = self.push(State::Accept);
                    self.states[start] = State::Either(add(self, part, start), next);
                }
                for _ in *least..most.unwrap_or(*least) {
                    let again = add(self, part, start);
                    start = self.push(State::Either(again, next));
                }
                (0..*least).fold(start, |next, _| add(self, part, next))
            }
        }
    }

    fn push(&mut self, state: State) -> usize {
        self.states.push(state);
        self.states.len() - 1
    }

    /// Whether any part of the text matches.
    pub(super) fn matches(&self, text: &str, budget: &mut Budget) -> Result<bool, Exhausted> {
        budget.take(3 * ALLOCATION + text.len() / 4)?;
        let text = Vec::from_iter(text.chars());
        let mut tables = Vec::new();
        for automaton in &self.automata {
            tables.push(self.accepting(*automaton, &text, &tables, budget)?);
        }
        Ok(tables.last().is_some_and(|whole| whole.contains(&true)))
    }

    /// For each position between characters: whether a run of the automaton, begun anywhere, accepts there. The automaton
    /// of the whole expression may stop at the first one.
    fn accepting(
        &self,
        Automaton { start, is_backward }: Automaton,
        text: &[char],
        tables: &[Vec<bool>],
        budget: &mut Budget,
    ) -> Result<Vec<bool>, Exhausted> {
        budget.take_former(self.states.len() / 64)?;
        budget.take(5 * ALLOCATION + self.states.len() / 16)?;
        let stops = budget.may_skip() && tables.len() + 1 == self.automata.len();
        let mut accepts = vec![false; text.len() + 1];
        let mut open = vec![];
        let mut advanced = vec![];
        let mut last_visit = vec![usize::MAX; self.states.len()];
        for done in 0..=text.len() {
            let at = if is_backward { text.len() - done } else { done };
            let character = text.get(if is_backward { at.wrapping_sub(1) } else { at });
            open.push(start);
            while let Some(state) = open.pop() {
                if std::mem::replace(&mut last_visit[state], at) == at {
                    continue;
                }
                budget.take_former(1)?;
                budget.take(1)?;
                match self.states[state] {
                    State::Accept => accepts[at] = true,
                    State::Read { set, next } => {
                        budget.take(self.sets[set].search_steps())?;
                        advanced
                            .extend(character.filter(|it| self.sets[set].has(**it)).map(|_| next));
                    }
                    State::Assert(it, next) => {
                        open.extend(holds(it, text, at, tables).then_some(next))
                    }
                    State::Either(one, other) => open.extend([one, other]),
                }
            }
            if stops && accepts[at] {
                break;
            }
            std::mem::swap(&mut open, &mut advanced);
        }
        Ok(accepts)
    }
}

fn holds(assertion: Assertion, text: &[char], at: usize, tables: &[Vec<bool>]) -> bool {
    let is_word =
        |at| text.get(at).is_some_and(|it: &char| it.is_ascii_alphanumeric() || *it == '_');
    match assertion {
        Assertion::Start => at == 0,
        Assertion::End => at == text.len(),
        Assertion::Boundary(wanted) => (is_word(at.wrapping_sub(1)) != is_word(at)) == wanted,
        Assertion::Look { automaton, wanted } => tables[automaton][at] == wanted,
    }
}
