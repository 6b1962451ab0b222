//! Counts the faults of a request, and holds their stand-ins until they are committed.

use std::mem;

use super::{FAULTS_MAX, Known, stand_in::StandIn};
use crate::rejection::Rejection;

/// The faults of one request.
#[derive(Default)]
pub(super) struct Faults {
    /// The events that they concern.
    pub(super) events: usize,
    /// The first [`FAULTS_MAX`] of them. A broken text is one, whatever the number of its pieces.
    pub(super) problems: Vec<Problem>,
    /// The stand-ins of these that are not committed, in the order of the body.
    waiting: Vec<StandIn>,
    /// The stand-in for all later faults.
    rest: Option<StandIn>,
}

/// What the answer says about a fault.
pub(super) struct Problem {
    pub(super) number: usize,
    pub(super) code: String,
    pub(super) detail: String,
}

impl Faults {
    pub(super) fn note(&mut self, number: usize, text: &[u8], known: &Known, fault: &Rejection) {
        let fields = known.fields(text);
        if let Some(rest) = &mut self.rest {
            rest.add(text);
        } else if matches!(known, Known::Piece { is_first: false, .. }) {
            self.waiting.push(StandIn::of(number, text, fields, fault));
        } else if !self.is_full() {
            let stand_in = StandIn::of(number, text, fields, fault);
            let (code, detail) = (stand_in.code.clone(), stand_in.detail.clone());
            self.problems.push(Problem { number, code, detail });
            self.waiting.push(stand_in);
        } else {
            self.rest = Some(StandIn::of_rest(number, text, fault));
        }
        self.events += 1;
        if let Known::Piece { events, .. } = known
            && let Some(stand_in) = self.rest.as_mut().or(self.waiting.last_mut())
        {
            stand_in.estimate(*events);
            self.events += events - 1;
        }
    }

    /// Whether further faults share one stand-in.
    fn is_full(&self) -> bool {
        self.problems.len() >= FAULTS_MAX
    }

    /// The stand-ins to commit after a part of the body: none, unless so many wait that memory would grow with the body.
    pub(super) fn take_if_many(&mut self) -> Vec<StandIn> {
        if self.waiting.len() > FAULTS_MAX { mem::take(&mut self.waiting) } else { Vec::new() }
    }

    /// The stand-ins to commit at the end of the body.
    pub(super) fn take_all(&mut self) -> Vec<StandIn> {
        self.waiting.extend(self.rest.take());
        mem::take(&mut self.waiting)
    }
}

#[cfg(test)]
mod tests {
    use cairn_client::ErrorCode;
    use sha2::{Digest, Sha256};

    use super::{
        super::{Entry, Hash, PIECE_BYTES_MAX},
        *,
    };

    #[test]
    fn a_broken_text_is_one_fault_and_its_pieces_do_not_pile_up() {
        let fault = Rejection::new(ErrorCode::JsonSyntax, "it is broken");
        let text = vec![b'x'; 250 * PIECE_BYTES_MAX];
        let mut faults = Faults::default();
        for number in 1..FAULTS_MAX {
            faults.note(number, b"line", &Known::Nothing, &fault);
        }
        let mut taken = Vec::new();
        // The first text is the last fault within the limit.
        let pieces = Entry::pieces(&text, fault.clone()).chain(Entry::pieces(&text, fault.clone()));
        for (number, piece) in (FAULTS_MAX..).zip(pieces) {
            faults.note(number, &piece.text, &piece.known, &fault);
            taken.extend(faults.take_if_many());
            assert!(faults.waiting.len() <= FAULTS_MAX);
        }
        taken.extend(faults.take_all());
        assert_eq!((faults.problems.len(), faults.events), (FAULTS_MAX, FAULTS_MAX - 1 + 500));
        assert!(taken.iter().map(|it| it.number).eq(1..=FAULTS_MAX + 250));
        assert_eq!(taken.pop().unwrap().code, "TOO_MANY_FAULTS");
        let digest = Hash(Sha256::digest(&text[..PIECE_BYTES_MAX]).into());
        assert!(taken[FAULTS_MAX - 1..].iter().all(|it| it.digest() == digest));
    }
}
