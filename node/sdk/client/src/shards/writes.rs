//! Makes requests on their shards.
//!
//! `placement` gives a request its shard, `keys` looks for its idempotency key on the others, `funding` brings the
//! payers' shares there, and `authority` and `freezes` have the writes that concern every shard. `transfers` places and
//! funds a lone transfer, which follows its payer's balance.

mod authority;
mod freezes;
mod funding;
mod keys;
mod placement;
mod transfers;

use std::{collections::BTreeMap, mem};

use self::placement::{Place, Placer};
use super::{Shards, merged::at_once};
use crate::{
    Client, Result, Sent, TransactionId,
    writes::{Change, Outcome, WriteRequest},
};

/// A request as its shard takes it.
struct PlacedRequest<'a> {
    /// Its index in the caller's list.
    number: usize,
    shard: &'a Client,
    request: WriteRequest,
    /// For each of its vouchers, the id of the asset at its home.
    vouchers: BTreeMap<TransactionId, TransactionId>,
}

/// Requests that follow each other, and whose shards can work at the same time.
#[derive(Default)]
struct Run<'a> {
    by_shard: BTreeMap<usize, Vec<PlacedRequest<'a>>>,
    /// Whether a request affects other shards than its own.
    is_entangled: bool,
}

impl Shards {
    /// The same as [`Client::write_each`] for all shards. Steps and results name assets by their id at home.
    ///
    /// A repetition gets the shard of the first run. Another payment with its key is an error on any shard.
    #[doc(hidden)]
    pub fn write_each(&self, requests: Vec<WriteRequest>) -> Vec<Result<Vec<Sent>>> {
        self.write_each_despite(requests, &|_| false)
    }

    /// The same, without waiting for the word of shards that are known to be down on the idempotency keys.
    #[doc(hidden)]
    pub fn write_each_despite(
        &self,
        requests: Vec<WriteRequest>,
        is_down: &dyn Fn(&Client) -> bool,
    ) -> Vec<Result<Vec<Sent>>> {
        let mut places = Placer::new(self).place_each(&requests);
        self.refuse_used_keys(&requests, &mut places, is_down);
        let mut outcomes = BTreeMap::new();
        let mut run = Run::default();
        let mut freezes = Vec::new();
        for (number, (request, place)) in requests.into_iter().zip(places).enumerate() {
            if !matches!(place, Ok(Place::Everywhere)) {
                outcomes.extend(self.write_freezes(mem::take(&mut freezes)));
            }
            let outcome = match place {
                Ok(Place::Shard(shard)) => match self.placed(number, shard, request) {
                    Ok(placed) => {
                        if !run.takes(&placed) {
                            outcomes.extend(self.write_run(mem::take(&mut run)));
                        }
                        run.push(placed);
                        continue;
                    }
                    Err(error) => Err(error),
                },
                Ok(Place::Everywhere) => {
                    outcomes.extend(self.write_run(mem::take(&mut run)));
                    freezes.push((number, request));
                    continue;
                }
                Ok(Place::ByAuthority) => {
                    outcomes.extend(self.write_run(mem::take(&mut run)));
                    self.write_act(request)
                }
                Err(error) => Err(error),
            };
            outcomes.insert(number, outcome);
        }
        outcomes.extend(self.write_freezes(freezes));
        outcomes.extend(self.write_run(run));
        outcomes.into_values().collect()
    }

    /// The first shard that a step of a request cannot do without.
    pub(crate) fn needed_by_steps(&self, request: &WriteRequest) -> Result<Option<&Client>> {
        let mut placer = Placer::new(self);
        request.steps.iter().find_map(|step| placer.needed_by(&step.change).transpose()).transpose()
    }

    /// A request that names its assets as a shard does.
    pub(crate) fn request_on(&self, shard: &Client, request: WriteRequest) -> Result<WriteRequest> {
        Ok(self.placed(0, shard, request)?.request)
    }

    fn write_run(&self, run: Run<'_>) -> Vec<(usize, Outcome)> {
        let batches = Vec::from_iter(run.by_shard.into_values());
        let write = |batch: &Vec<PlacedRequest<'_>>| {
            let outcomes = batch.iter().zip(self.write_funded(batch));
            Vec::from_iter(
                outcomes.map(|(placed, outcome)| (placed.number, placed.at_home(outcome))),
            )
        };
        at_once(&batches, write).into_iter().flatten().collect()
    }

    fn placed<'a>(
        &self,
        number: usize,
        shard: &'a Client,
        mut request: WriteRequest,
    ) -> Result<PlacedRequest<'a>> {
        let mut vouchers = BTreeMap::new();
        for asset in request.steps.iter_mut().flat_map(|step| assets_of(&mut step.change)) {
            let (_, at_home) = self.locate(asset)?;
            *asset = self.id_on(shard, &at_home)?;
            vouchers.extend((*asset != at_home).then_some((*asset, at_home)));
        }
        Ok(PlacedRequest { number, shard, request, vouchers })
    }
}

impl PlacedRequest<'_> {
    fn write(&self) -> Outcome {
        self.shard.write(self.request.clone())
    }

    fn id_at_home(&self, asset: TransactionId) -> TransactionId {
        self.vouchers.get(&asset).copied().unwrap_or(asset)
    }

    fn at_home(&self, outcome: Outcome) -> Outcome {
        let at_home = |sent: Sent| Sent { asset: self.id_at_home(sent.asset), ..sent };
        outcome.map(|sent| sent.into_iter().map(at_home).collect())
    }

    fn is_entangled(&self) -> bool {
        let mut changes = self.request.steps.iter().map(|step| &step.change);
        !self.vouchers.is_empty() || changes.any(|change| matches!(change, Change::Class(..)))
    }
}

impl<'a> Run<'a> {
    fn takes(&self, placed: &PlacedRequest<'_>) -> bool {
        !(self.is_entangled || placed.is_entangled())
            || self.by_shard.keys().all(|index| *index == placed.shard.index())
    }

    fn push(&mut self, placed: PlacedRequest<'a>) {
        self.is_entangled |= placed.is_entangled();
        self.by_shard.entry(placed.shard.index()).or_default().push(placed);
    }
}

/// The assets that a change can name away from their home.
fn assets_of(change: &mut Change) -> Vec<&mut TransactionId> {
    match change {
        Change::Transfer(transfer) => vec![&mut transfer.asset],
        Change::Act(act) => vec![&mut act.asset],
        Change::EscrowEnd(end, _) => vec![&mut end.escrow.asset],
        Change::Create(creation) => creation.terms.parents.iter_mut().collect(),
        Change::Class(..) | Change::Update(_) | Change::Freeze { .. } | Change::Prepared(_) => {
            Vec::new()
        }
    }
}
