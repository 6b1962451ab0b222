//! Keeps the events that the ledger has out of the broken texts that stand-ins quote. A quotation would bring an erased
//! event back, and would outlast the erasure of a readable one.

use std::{borrow::Cow, ops::Range};

use serde::{Deserialize, de::IgnoredAny};

use super::{
    PART_BYTES_MAX, TEXT_BYTES_MAX, stream,
    writer::{Traces, Writer},
};
use crate::{rejection::Rejection, schema::WRITES_MAX};

/// Any object may be an event, so nested ones are read several times. The search ends after so many times the body.
const PASSES_MAX: usize = 16;

/// Searches a body for whole events, from its first broken text on.
pub(super) struct Redaction<'a> {
    body: &'a [u8],
    /// Where the search continues.
    at: usize,
    /// The bytes that it may still read.
    budget: usize,
    /// The places of the events that the ledger has, as far as later texts may reach them.
    known: Vec<Range<usize>>,
}

impl<'a> Redaction<'a> {
    pub(super) fn of(body: &'a [u8]) -> Self {
        Self { body, at: 0, budget: PASSES_MAX * body.len(), known: Vec::new() }
    }

    /// Replaces each byte of such events by `*`. The texts must come in the order of the body.
    pub(super) fn apply(
        &mut self,
        text: &mut Cow<'_, [u8]>,
        traces_of: impl Fn(&[u8]) -> Option<Traces>,
        writer: &Writer<'_, '_>,
    ) -> Result<(), Rejection> {
        if !self.body.as_ptr_range().contains(&text.as_ptr()) {
            return Ok(());
        }
        let start = text.as_ptr().addr() - self.body.as_ptr().addr();
        let end = start + text.len();
        self.at = self.at.max(start);
        while self.at < end {
            let (places, events): (Vec<_>, Vec<_>) =
                self.next_events(&traces_of).into_iter().unzip();
            let places = places.into_iter().zip(writer.has_events(&events)?);
            self.known.extend(places.filter_map(|(place, is_known)| is_known.then_some(place)));
        }
        self.known.retain(|place| place.end > start);
        for place in self.known.iter().take_while(|place| place.start < end) {
            text.to_mut()[place.start.max(start) - start..place.end.min(end) - start].fill(b'*');
        }
        Ok(())
    }

    /// As many as are looked up together.
    fn next_events(
        &mut self,
        traces_of: impl Fn(&[u8]) -> Option<Traces>,
    ) -> Vec<(Range<usize>, Traces)> {
        let limit = self.body.len().min(self.at + PART_BYTES_MAX);
        let mut events = Vec::new();
        while self.at < limit && events.len() < WRITES_MAX {
            let start = self.at;
            self.at += 1;
            if let Some(object) = self.object_at(start)
                && let Some(traces) = traces_of(object)
            {
                self.at = start + object.len();
                events.push((start..self.at, traces));
            }
        }
        events
    }

    fn object_at(&mut self, start: usize) -> Option<&'a [u8]> {
        let text = &self.body[start..];
        if !stream::begins_event(text) {
            return None;
        }
        let text = &text[..text.len().min(TEXT_BYTES_MAX).min(self.budget)];
        let mut unread = text;
        let parsed =
            IgnoredAny::deserialize(&mut serde_json::Deserializer::from_reader(&mut unread));
        let object = &text[..text.len() - unread.len()];
        self.budget -= object.len();
        parsed.ok().map(|_| object)
    }
}
