//! The shard of a request. It follows from the request and from facts that never change, and never from a balance.

use std::collections::{BTreeMap, HashMap};

use crate::{
    Client, Create, PaymentError, Result, ShardError, Shards, TransactionId,
    shards::placement::EARLIER_RUN,
    writes::{Change, Step, WriteRequest},
};

/// Where a request is made.
pub(super) enum Place<'a> {
    Shard(&'a Client),
    /// A lone freeze.
    Everywhere,
    /// A lone act that does not say where the shares are.
    ByAuthority,
}

/// Places the requests of one list, and reads each fact once.
pub(super) struct Placer<'a> {
    shards: &'a Shards,
    /// The home of each class with unique fields.
    class_homes: HashMap<String, Option<&'a Client>>,
    stays_at_home: HashMap<TransactionId, bool>,
    /// The shard of the creations that cannot be repeated.
    any: Option<&'a Client>,
    /// For each shard, the numbers of the creations that it would have got with another `keyed_shards`.
    elsewhere: BTreeMap<usize, Vec<usize>>,
}

impl<'a> Placer<'a> {
    pub(super) fn new(shards: &'a Shards) -> Self {
        Self {
            shards,
            class_homes: HashMap::new(),
            stays_at_home: HashMap::new(),
            any: None,
            elsewhere: BTreeMap::new(),
        }
    }

    pub(super) fn place_each(mut self, requests: &[WriteRequest]) -> Vec<Result<Place<'a>>> {
        let place = |(number, request)| self.place(number, request);
        let mut places = Vec::from_iter(requests.iter().enumerate().map(place));
        for (index, numbers) in self.elsewhere {
            let shard = &self.shards.all()[index];
            let asked = Vec::from_iter(numbers.iter().map(|number| &requests[*number]));
            match shard.agreed_or_proven(EARLIER_RUN, |node| are_committed(node, &asked)) {
                Ok(found) => {
                    for (number, _) in
                        numbers.into_iter().zip(found).filter(|(_, is_found)| *is_found)
                    {
                        places[number] = Ok(Place::Shard(shard));
                    }
                }
                Err(cause) => {
                    for number in numbers {
                        let why = cause.to_string();
                        places[number] =
                            Err(ShardError::EarlierRunUnknown(shard.label(), why).into());
                    }
                }
            }
        }
        places
    }

    fn place(&mut self, number: usize, request: &WriteRequest) -> Result<Place<'a>> {
        let steps = &request.steps[..];
        let first = steps.first().ok_or(PaymentError::NoKey)?;
        if let Some(payment) = request.refunded_payment() {
            return self.shards.having(&payment).map(Place::Shard);
        }
        match steps {
            [Step { change: Change::Freeze { .. }, .. }] => return Ok(Place::Everywhere),
            [Step { change: Change::Act(act), .. }]
                if act.named.is_none()
                    && act.reverses.is_none()
                    && !self.stays_at_home(&act.asset)? =>
            {
                return Ok(Place::ByAuthority);
            }
            _ => {}
        }
        let mut needed = Vec::new();
        let mut paid = Vec::new();
        for step in steps {
            match (self.needed_by(&step.change)?, &step.change) {
                (Some(shard), _) => needed.push(shard),
                (None, Change::Transfer(transfer)) => {
                    paid.push((self.shards.home(&transfer.asset)?, transfer.asset))
                }
                (None, _) => {}
            }
        }
        let homes = needed.iter().chain(paid.iter().map(|(home, _)| home));
        if homes.clone().map(|shard| shard.index()).min() != homes.map(|shard| shard.index()).max()
        {
            for (home, asset) in &paid {
                needed.extend(self.stays_at_home(asset)?.then_some(*home));
            }
        }
        if let Some(other) = needed.iter().find(|shard| shard.index() != needed[0].index()) {
            return Err(ShardError::Apart(needed[0].label(), other.label()).into());
        }
        let shard = match needed.first().or(paid.first().map(|(home, _)| home)) {
            Some(shard) => shard,
            None => self.for_creations(number, first, request)?,
        };
        Ok(Place::Shard(shard))
    }

    /// The only shard that can take a change.
    pub(super) fn needed_by(&mut self, change: &Change) -> Result<Option<&'a Client>> {
        let shards = self.shards;
        match change {
            Change::Class(..) => Ok(Some(shards.first())),
            Change::Create(creation) => shards.needed_for(creation, |name| self.class_home(name)),
            Change::Transfer(transfer) => {
                let source =
                    transfer.named.first().map(|output| output.transaction).or(transfer.reverses);
                source.map(|id| shards.having(&id)).transpose()
            }
            Change::EscrowEnd(end, _) => shards.having(&end.escrow.output.transaction).map(Some),
            Change::Update(update) => shards.home(&update.record).map(Some),
            Change::Act(act) => match act.named.map(|output| output.transaction).or(act.reverses) {
                Some(id) => shards.having(&id).map(Some),
                None => shards.home(&act.asset).map(Some),
            },
            Change::Freeze { .. } => Err(ShardError::FreezeInGroup.into()),
            Change::Prepared(draft) => {
                Ok(Some(shards.for_signed(&draft.to_json())?.unwrap_or(shards.first())))
            }
        }
    }

    /// The shard of new assets that any shard can take.
    fn for_creations(
        &mut self,
        number: usize,
        first: &Step,
        request: &WriteRequest,
    ) -> Result<&'a Client> {
        let shards = self.shards;
        match (&first.change, &request.name) {
            (Change::Create(creation @ Create { idempotency_key: Some(_), .. }), _)
            | (Change::Create(creation @ Create { is_deterministic: true, .. }), None) => {
                shards.for_create(creation, first.payer())
            }
            (_, Some(name)) => {
                let (chosen, others) = shards.for_key(&first.payer().public(), name.key());
                for other in others {
                    self.elsewhere.entry(other.index()).or_default().push(number);
                }
                Ok(chosen)
            }
            (_, None) => Ok(*self
                .any
                .get_or_insert_with(|| shards.any(|shard| shard.current_height().is_ok()))),
        }
    }

    fn class_home(&mut self, name: &str) -> Result<Option<&'a Client>> {
        if let Some(known) = self.class_homes.get(name) {
            return Ok(*known);
        }
        let home = self.shards.home_if_unique(name)?;
        self.class_homes.insert(name.to_owned(), home);
        Ok(home)
    }

    fn stays_at_home(&mut self, asset: &TransactionId) -> Result<bool> {
        if let Some(known) = self.stays_at_home.get(asset) {
            return Ok(*known);
        }
        // A false answer would send a repetition to another shard.
        let (home, id) = self.shards.locate(asset)?;
        let ask = |node: &Client| Ok(node.standing(&id)?.rules.stays_at_home());
        let stays = home.agreed_or_proven("the rules of the asset", ask)?;
        self.stays_at_home.insert(*asset, stays);
        Ok(stays)
    }
}

/// For each request, whether a shard has committed this very request, or closed its key.
pub(super) fn are_committed(shard: &Client, requests: &[&WriteRequest]) -> Result<Vec<bool>> {
    let is_committed = |earlier: Result<Option<_>>| match earlier {
        Err(error) if error.is_key_taken() => Ok(error.is_closed_key()),
        found => found.map(|sent| sent.is_some()),
    };
    shard.repetitions(requests, shard.current_height()?)?.into_iter().map(is_committed).collect()
}
