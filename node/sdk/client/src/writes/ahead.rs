//! Reads in bulk what the next requests of a round need for their drafts.

use std::collections::HashSet;

use super::{Change, Step, WriteRequest};
use crate::{Client, Height, Result, Reversal, create::KnownClasses, idempotency::Earlier};

/// The number of requests for which a round reads at first. A request that has to wait for the next round wastes the
/// reads of those after it, so each further window is only [`WINDOW_GROWTH`] times as large.
const WINDOW_FIRST: usize = 64;
const WINDOW_GROWTH: usize = 4;

/// The answers for a window of a round's requests. No request joins a round later, so they are newer than each.
#[derive(Default)]
pub(super) struct ReadAhead {
    /// The client that has them.
    view: Option<Client>,
    /// The most requests of the last window.
    window: usize,
    /// How many of its requests have not had their turn.
    left: usize,
    /// Whether the present request reads from the view.
    is_used: bool,
}

impl ReadAhead {
    /// The first window of each of several rounds, whose reads share requests. `None` if fewer than two have any.
    pub(super) fn of_rounds<'a, Requests: Iterator<Item = &'a WriteRequest>>(
        client: &Client,
        rounds: impl Iterator<Item = Requests>,
    ) -> Option<Vec<Self>> {
        let classes = KnownClasses::default();
        let window =
            |requests: Requests| steps_with_reads(client, requests, WINDOW_FIRST, &classes);
        let windows = Vec::from_iter(rounds.map(window));
        windows.iter().filter(|steps| !steps.is_empty()).nth(1)?;
        let view = read_for(client, &windows.concat(), &classes);
        let of_round = |steps: &Vec<&Step>| {
            let left = if steps.is_empty() { 0 } else { WINDOW_FIRST };
            Self { view: view.clone(), window: left, left, is_used: false }
        };
        Some(windows.iter().map(of_round).collect())
    }

    /// Gives the turn to the next request of its round. `later` are those that follow it.
    pub(super) fn advance<'a>(
        &mut self,
        client: &Client,
        request: &'a WriteRequest,
        later: impl Iterator<Item = &'a WriteRequest>,
        classes: &KnownClasses,
    ) {
        // An act reads again after the merges that it has committed.
        self.is_used = request.steps.iter().any(|step| step.has_reads(client, classes))
            && !request.steps.iter().any(|step| matches!(step.change, Change::Act(_)));
        if self.is_used && self.left == 0 {
            self.window = (self.window * WINDOW_GROWTH).max(WINDOW_FIRST);
            self.left = self.window;
            let requests = [request].into_iter().chain(later);
            let steps = steps_with_reads(client, requests, self.window, classes);
            self.view = read_for(client, &steps, classes);
        }
        self.left = self.left.saturating_sub(1);
    }

    /// The client with which the present request reads.
    pub(super) fn client<'a>(&'a self, plain: &'a Client) -> &'a Client {
        self.view.as_ref().filter(|_| self.is_used).unwrap_or(plain)
    }
}

/// The steps that have reads, of so many first requests of a round.
fn steps_with_reads<'a>(
    client: &Client,
    requests: impl Iterator<Item = &'a WriteRequest>,
    window: usize,
    classes: &KnownClasses,
) -> Vec<&'a Step> {
    // The second update of a record has to wait for the first.
    let mut records = HashSet::new();
    let is_in_round = |step: &&Step| match &step.change {
        Change::Update(update) => records.insert(update.record),
        _ => true,
    };
    let steps = requests.take(window).flat_map(|request| &request.steps).take_while(is_in_round);
    steps.filter(|step| step.has_reads(client, classes)).collect()
}

/// A client with the answers for several steps. A draft meets any error again.
fn read_for(client: &Client, steps: &[&Step], classes: &KnownClasses) -> Option<Client> {
    (steps.len() > 1).then(|| client.read_ahead(steps, |view, step| drop(step.read(view, classes))))
}

impl Step {
    /// Whether [`Self::has_reads`] can be true for it. This makes no request.
    pub(super) fn may_have_reads(&self) -> bool {
        match &self.change {
            Change::Update(_) | Change::Freeze { .. } | Change::Create(_) => true,
            // The key of a refund is not among those that the round has looked up.
            Change::Transfer(transfer) => {
                transfer.idempotency_key.as_deref().and_then(Reversal::payment_in).is_some()
            }
            _ => false,
        }
    }

    /// Whether it needs a read that no other step can share.
    fn has_reads(&self, client: &Client, classes: &KnownClasses) -> bool {
        match &self.change {
            Change::Create(creation) => classes.leave_reads_for(client, creation),
            _ => self.may_have_reads(),
        }
    }

    /// Makes those reads.
    fn read(&self, client: &Client, classes: &KnownClasses) -> Result<()> {
        match (&self.change, self.own_key()) {
            (Change::Update(update), _) => client.read_for_update(update, &self.public_keys()),
            (Change::Freeze { target, frozen, recall, .. }, _) => {
                let (class, subject) = client.freeze_subject(target)?;
                client.next_freeze_number((&class, subject), *frozen, *recall).map(drop)
            }
            (Change::Create(creation), _) => classes.read_for(client, creation),
            (_, Some(key)) => Earlier::find(client, &key, Height(0)).map(drop),
            (_, None) => Ok(()),
        }
    }
}
