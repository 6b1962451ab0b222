//! The provenance of an asset: who gave how much to whom, with splits and merges, as a picture beside the
//! list of transactions.
//!
//! The list has the newest transaction first. Each output that was passed on is a line from the
//! transaction that made it up to the one that spent it, in the colour of its owner, and wider for more
//! shares. A row draws its own part of the lines, so rows may have any height. All that the picture shows
//! is also in the text.

use std::collections::HashSet;

use cairn_api::{
    pages::ApiError,
    reads::{assets::AssetTransaction, owners::Owners},
};
use cairn_ledger::{block::Place, ids::TransactionId};
use maud::{Markup, html};

use crate::{
    attestations,
    effect::Effect,
    event::{Events, Listed},
    layout::{self, PARTIES_MAX},
    reader::Reader,
};

/// Most lines beside each other. Further ones are not drawn.
const LANES_MAX: usize = 8;

/// The distance of two lines, in pixels.
const LANE: usize = 14;

/// An output on its way from the transaction that made it.
struct Lane {
    maker: TransactionId,
    colour: String,
    width: u32,
}

impl Lane {
    fn new(maker: TransactionId, owners: &Owners, amount: &str, total: u128) -> Self {
        const THINNEST: u32 = 2;
        const MORE: u128 = 6;
        let amount: u128 = amount.parse().unwrap_or_default();
        let share = (amount.saturating_mul(MORE) / total.max(1)).min(MORE);
        let colour = layout::colour(&layout::owners_text(&owners.sorted()));
        Self { maker, colour, width: THINNEST + u32::try_from(share).unwrap_or_default() }
    }
}

/// The part of a line that one row draws: from a place above or in the row to one in or below it.
struct Part {
    colour: String,
    width: u32,
    path: String,
}

/// The lines of all rows, and how many are beside each other at most.
struct Drawing {
    lanes: [Option<Lane>; LANES_MAX],
    widest: usize,
}

fn x(lane: usize) -> usize {
    LANE / 2 + LANE * lane
}

impl Drawing {
    /// Begins with the lines that lead to transactions above the first row.
    fn new(steps: &[AssetTransaction], total: u128) -> Self {
        let shown: HashSet<TransactionId> = steps.iter().map(|step| step.id).collect();
        let mut drawing = Self { lanes: Default::default(), widest: 1 };
        for step in steps {
            for (output, owners) in &step.outputs {
                if output.spent_by.is_some_and(|by| !shown.contains(&by)) {
                    let lane = Lane::new(step.id, owners, &output.amount, total);
                    drawing.add(lane, None);
                }
            }
        }
        drawing
    }

    /// Takes the preferred place, or the first free one.
    fn add(&mut self, lane: Lane, preferred: Option<usize>) -> Option<usize> {
        let free = |at: &usize| self.lanes[*at].is_none();
        let at = preferred.filter(free).or_else(|| (0..LANES_MAX).find(free))?;
        self.lanes[at] = Some(lane);
        self.widest = self.widest.max(at + 1);
        Some(at)
    }

    /// Draws the row of a transaction. Returns its place, too.
    fn row(&mut self, step: &AssetTransaction, total: u128) -> (usize, Vec<Part>) {
        let made_here = |lane: &Option<Lane>| lane.as_ref().is_some_and(|it| it.maker == step.id);
        let here = self.lanes.iter().position(made_here);
        let here = here.or_else(|| self.lanes.iter().position(Option::is_none));
        // Beside all lines, when there is no place for its own.
        let here = here.unwrap_or(LANES_MAX);
        self.widest = self.widest.max(here + 1);
        let mut parts = Vec::new();
        for at in 0..LANES_MAX {
            let ends = made_here(&self.lanes[at]);
            let Some(lane) = &self.lanes[at] else { continue };
            let path = if ends {
                format!("M{0} 0C{0} 25 {1} 25 {1} 50", x(at), x(here))
            } else {
                format!("M{0} 0V101", x(at))
            };
            parts.push(Part { colour: lane.colour.clone(), width: lane.width, path });
            if ends {
                self.lanes[at] = None;
            }
        }
        for (input, owners) in &step.inputs {
            let Some(output) = &input.fulfills else { continue };
            let amount = input.amount.as_deref().unwrap_or_default();
            let lane = Lane::new(output.transaction_id, owners, amount, total);
            let colour = lane.colour.clone();
            let width = lane.width;
            if let Some(at) = self.add(lane, Some(here).filter(|here| *here < LANES_MAX)) {
                let path = format!("M{0} 50C{0} 75 {1} 75 {1} 100v1", x(here), x(at));
                parts.push(Part { colour, width, path });
            }
        }
        (here, parts)
    }
}

/// The transactions, newest first, with their lines.
pub(super) fn picture(
    reader: &Reader,
    steps: Vec<AssetTransaction>,
    total: u128,
) -> Result<Markup, ApiError> {
    let mut drawing = Drawing::new(&steps, total);
    let mut events = Events::default();
    let rows: Vec<_> = steps.iter().map(|step| drawing.row(step, total)).collect();
    let width = LANE * drawing.widest;
    Ok(html! {
        ol.provenance.{ "lanes-" (drawing.widest) } {
            @for (step, (here, parts)) in steps.into_iter().zip(&rows) {
                li {
                    svg width=(width) viewBox={ "0 0 " (width) " 100" } preserveAspectRatio="none" aria-hidden="true" {
                        @for Part { colour, width, path } in parts {
                            path d=(path) stroke=(colour) stroke-width=(width) {}
                        }
                        path.here d={ "M" (x(*here)) " 50h0" } {}
                    }
                    div { (text(reader, &mut events, &Effect::of(reader, step)?)?) }
                }
            }
        }
    })
}

/// The row of a member of a group has the whole event.
fn text(reader: &Reader, events: &mut Events, effect: &Effect) -> Result<Markup, ApiError> {
    let AssetTransaction { id, decided, terms, .. } = &effect.step;
    let place = Place { height: decided.height, index: decided.index };
    let (title, sentences) = match terms.group.map(|_| events.next(reader, place)).transpose()? {
        None => (effect.title(), effect.sentences(reader, PARTIES_MAX)?),
        Some(Listed::Event(event)) => (event.title(), event.sentences(reader, PARTIES_MAX)?),
        Some(Listed::Repeated) => ("Part of the event above", html! {}),
        Some(Listed::Unread) => ("Part of a group", effect.sentences(reader, PARTIES_MAX)?),
    };
    Ok(html! {
        p.head { b { (title) } " " (layout::time(decided.time_ms)) ", " (layout::block(decided.height)) " " (layout::transaction(id)) }
        (sentences)
        (effect.details(reader))
        (attestations::files(&terms.files))
    })
}
