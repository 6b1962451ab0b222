//! An event: one transaction, or all members of a group.

use std::collections::HashSet;

use cairn_api::{pages::ApiError, reads::stored::StoredTransaction};
use cairn_api_types::Asset;
use cairn_ledger::block::Place;
use maud::{Markup, html};

use crate::{effect::Effect, reader::Reader};

/// Inputs whose outputs are read for the events of one list. Further events are only links.
const INPUTS_MAX: usize = 2000;

/// The effects of transactions that were committed together, in their order.
pub(super) struct Event(pub(super) Vec<Effect>);

impl Event {
    /// The event to which a committed transaction belongs.
    pub(super) fn at(reader: &Reader, place: Place) -> Result<Self, ApiError> {
        Self::of(reader, &reader.group(place)?)
    }

    fn of(reader: &Reader, places: &[Place]) -> Result<Self, ApiError> {
        places.iter().map(|place| Effect::at(reader, *place)).collect::<Result<_, _>>().map(Self)
    }

    /// The effect of the transaction by which the event was found.
    pub(super) fn member(&self, place: Place) -> &Effect {
        self.0
            .iter()
            .find(|it| it.step.decided.index == place.index)
            .expect("a group has its members")
    }

    /// Whether its reader may read all of its members.
    pub(super) fn is_whole(&self) -> bool {
        self.0.iter().all(|it| it.step.terms.group.is_none_or(|group| group.size == self.0.len()))
    }

    /// The assets whose shares it moves, each once.
    pub(super) fn assets(&self) -> Vec<&Asset> {
        let mut seen = HashSet::new();
        self.0
            .iter()
            .filter(|it| it.has_shares() && seen.insert(it.asset.id))
            .map(|it| &*it.asset)
            .collect()
    }

    /// Its members, without the statements that only help a refund.
    pub(super) fn shown(&self) -> Vec<&Effect> {
        let has_shares = self.0.iter().any(Effect::has_shares);
        self.0.iter().filter(|it| !(has_shares && it.is_helping())).collect()
    }

    pub(super) fn title(&self) -> &'static str {
        let is_swapped =
            |a: &Effect| self.0.iter().any(|b| a.asset.id != b.asset.id && a.pays(b) && b.pays(a));
        let children = self.0.iter().filter(|it| !it.step.terms.parents.is_empty()).count();
        match &self.shown()[..] {
            [only] => only.title(),
            all if all.iter().copied().any(is_swapped) => "Swap",
            _ if children == 1 => "Made into a new asset",
            _ if children > 1 => "Made into new assets",
            _ => "Committed together",
        }
    }

    /// Who gave what to whom, with at most `most` sentences for each member.
    pub(super) fn sentences(&self, reader: &Reader, most: usize) -> Result<Markup, ApiError> {
        Ok(html! {
            @for effect in self.shown() { (effect.sentences(reader, most)?) }
            @if !self.is_whole() { p.effect.muted { "It was committed together with transactions that you may not read." } }
        })
    }
}

/// Reads the events of a list: each once, and with bounded work.
#[derive(Default)]
pub(super) struct Events {
    seen: HashSet<(u64, u32)>,
    inputs: usize,
}

/// What a list shows for a transaction.
pub(super) enum Listed {
    Event(Event),
    /// The list has its group already.
    Repeated,
    /// The list has read too much.
    Unread,
}

impl Events {
    pub(super) fn next(&mut self, reader: &Reader, place: Place) -> Result<Listed, ApiError> {
        if self.seen.contains(&(place.height.0, place.index)) {
            return Ok(Listed::Repeated);
        }
        let members = reader.group(place)?;
        let mut inputs = self.inputs;
        for member in &members {
            self.seen.insert((member.height.0, member.index));
            // A single input is always read, so that large transactions do not hide usual ones.
            inputs += StoredTransaction::read(reader.query(), *member, None)?
                .inputs
                .len()
                .saturating_sub(1);
        }
        if inputs > INPUTS_MAX {
            return Ok(Listed::Unread);
        }
        self.inputs = inputs;
        Event::of(reader, &members).map(Listed::Event)
    }
}
