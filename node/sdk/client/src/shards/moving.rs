//! Moves between shards: on request, and to bring a payer's shares together.

use cairn_api_types::links::MoveReport;
use cairn_ledger::link;

use super::{Shards, placement::EARLIER_RUN};
use crate::{
    Client, Error, ErrorCode, Move, MoveError, Moved, Notice, PaymentError, PublicKey, Result,
    ShardError, SigningKey, TransactionId, Transfer,
    idempotency::keys_of,
    moves::{public_keys, together},
    transfer::total,
    unspent::can_spend,
    writes::RequestEnd,
};

/// What some keys can spend of an asset.
pub(super) struct Spread<'a> {
    asset: TransactionId,
    keys: Vec<PublicKey>,
    /// The shards that have any, the home first.
    amounts: Vec<(&'a Client, u64)>,
}

impl Shards {
    /// Moves shares to a shard, or to a ledger with which their home is linked, and returns when they have arrived.
    /// From a shard that is not their home they first go there, to the same keys, so the result has one or two hops.
    ///
    /// # Errors
    /// After [`Error::OutcomeUnknown`], and if [`MoveError::is_unfinished`], a call with the same idempotency key goes on.
    pub fn move_asset(&self, wanted: &Move, keys: &[&SigningKey]) -> Result<Vec<Moved>> {
        self.hops(wanted, keys, Self::arrive)
    }

    /// The same, and returns when the last hop is locked.
    pub fn lock(&self, wanted: &Move, keys: &[&SigningKey]) -> Result<Vec<Moved>> {
        self.hops(wanted, keys, |_, shard, hop, keys| shard.lock(hop, keys))
    }

    /// Returns a transfer as the client of `shard` takes it, such as a member of a group. What the owners lack there
    /// moves first, each of `keys` to itself.
    ///
    /// # Errors
    /// [`ShardError::Scattered`] if the owners have enough, but these keys cannot move it alone.
    pub fn gather(
        &self,
        transfer: &Transfer,
        shard: &Client,
        owners: &[PublicKey],
        keys: &[&SigningKey],
    ) -> Result<Transfer> {
        let asset = transfer.asset;
        let amount = total(transfer)?;
        let local = transfer.with_asset(self.id_on(shard, &asset)?);
        let forms = transfer.key_forms(shard, keys.first().copied());
        let is_paid = || {
            let Some(payer) = owners.first().filter(|_| !forms.is_empty()) else {
                return Ok(false);
            };
            Result::<_>::Ok(shard.has_keys(&[keys_of(*payer, &forms)])?[0])
        };
        let is_covered = || amount.map_or(Ok(false), |it| self.covers(shard, owners, (asset, it)));
        if !transfer.named.is_empty() || is_covered()? || is_paid()? {
            return Ok(local);
        }
        let spread = self.holdings(&asset, owners)?;
        // Only now has the validator every block.
        if is_paid()? {
            return Ok(local);
        }
        self.bring(transfer, &spread, spread.wanted(self, amount)?, shard, keys, None)?;
        Ok(local)
    }

    /// Moves shares until a shard has `amount` for a transfer. No move begins after `end`.
    pub(super) fn bring(
        &self,
        transfer: &Transfer,
        spread: &Spread<'_>,
        amount: u64,
        shard: &Client,
        keys: &[&SigningKey],
        end: Option<&RequestEnd>,
    ) -> Result<()> {
        let asset = spread.asset;
        let mut missing = amount.saturating_sub(spread.on(shard));
        let mut parts = Vec::new();
        for (source, _) in spread.amounts.iter().filter(|it| it.0.index() != shard.index()) {
            for key in keys {
                let part = missing
                    .min(source.spendable_alone(key.public(), &self.id_on(source, &asset)?)?);
                missing -= part;
                parts.extend((part > 0).then_some((*source, *key, part)));
            }
        }
        if missing > 0 {
            return Err(spread.scattered());
        }
        // A payment that cannot be sealed must not move shares.
        let (home, id) = self.locate(&asset)?;
        home.protection_for(&id, &transfer.metadata, &transfer.seals)?;
        let given = transfer.for_merges()?;
        for (source, key, amount) in parts {
            RequestEnd::check(end)?;
            shard.notify(&Notice::MovingFirst {
                amount,
                from: &source.label(),
                to: &shard.label(),
            });
            let part =
                Move::of(asset, shard.label(), key.public()).amount(amount).from(source.label());
            let part = match given.clone() {
                Some((text, seals)) => part.merge_metadata(&text).metadata(text, seals),
                None => part,
            };
            self.move_first(part, transfer, key).map_err(MoveError::BeforePayment)?;
        }
        Ok(())
    }

    pub(super) fn holdings(&self, asset: &TransactionId, keys: &[PublicKey]) -> Result<Spread<'_>> {
        let home = self.home(asset)?.index();
        let answers = self.ask_all(|shard| shard.spendable(keys, &self.id_on(shard, asset)?))?;
        let mut amounts: Vec<_> =
            self.0.iter().zip(answers.iter().map(|it| it.value)).filter(|it| it.1 > 0).collect();
        amounts.sort_by_key(|(shard, _)| shard.index() != home);
        Ok(Spread { asset: *asset, keys: keys.to_vec(), amounts })
    }

    pub(super) fn covers(
        &self,
        shard: &Client,
        keys: &[PublicKey],
        (asset, amount): (TransactionId, u64),
    ) -> Result<bool> {
        Ok(shard.spendable(keys, &self.id_on(shard, &asset)?)? >= amount)
    }

    fn move_first(&self, part: Move, payment: &Transfer, key: &SigningKey) -> Result<()> {
        let has_metadata = part.metadata != "null";
        match self.move_asset(&part, &[key]) {
            // The class of the asset asks for metadata in every transaction.
            Err(error) if !has_metadata && error.code() == Some(&ErrorCode::ClassSchema) => {
                let (home, asset) = self.locate(&payment.asset)?;
                let (metadata, seals) = home.blank_metadata(&asset, &payment.seals)?;
                self.move_asset(&part.metadata(metadata, seals), &[key]).map(drop)
            }
            // Another payment was faster, and this one finds out what is left.
            Err(error) if error.is_short() => Ok(()),
            outcome => outcome.map(drop),
        }
    }

    fn hops(
        &self,
        wanted: &Move,
        keys: &[&SigningKey],
        last: impl Fn(&Self, &Client, &Move, &[&SigningKey]) -> Result<Moved>,
    ) -> Result<Vec<Moved>> {
        let owners = public_keys(keys)?;
        let home = self.home(&wanted.asset)?;
        wanted.check_amount(|| Ok(self.holdings(&wanted.asset, &owners)?.total()))?;
        if wanted.to_ledger != home.label() {
            // A wrong name must not leave the shares half way.
            home.link(&self.hop(home, wanted)?.to_ledger, None)?;
        }
        let named = wanted.from.as_ref().map(|name| self.shard(name)).transpose()?;
        let source = match self.earlier_source(wanted, keys[0])?.or(named) {
            Some(source) => source,
            None => self.source(wanted, &owners, keys[0])?,
        };
        if source.label() == wanted.to_ledger {
            return Err(ShardError::AlreadyThere(source.label()).into());
        }
        if source.index() == home.index() || wanted.to_ledger == home.label() {
            return Ok(vec![last(self, source, &self.hop(source, wanted)?, keys)?]);
        }
        let homeward =
            Move { to_ledger: home.label(), receiver: together(&owners), ..wanted.clone() };
        let first =
            self.arrive(source, &self.hop(source, &homeward)?, keys).map_err(of_first_hop)?;
        let second = self
            .hop(home, wanted)
            .and_then(|hop| last(self, home, &hop.amount(first.amount), keys));
        Ok(vec![first, second.map_err(|cause| MoveError::SecondHop(home.label(), cause))?])
    }

    /// A move as the client of its source takes it. The list may name a shard otherwise than the links do.
    fn hop(&self, source: &Client, wanted: &Move) -> Result<Move> {
        let listed = self.set().list.shards.iter().find(|it| it.name == wanted.to_ledger);
        let to_ledger = listed
            .and_then(|it| it.chain_id)
            .map_or_else(|| wanted.to_ledger.clone(), |it| it.to_string());
        Ok(Move { asset: self.id_on(source, &wanted.asset)?, to_ledger, ..wanted.clone() })
    }

    fn arrive(&self, source: &Client, hop: &Move, keys: &[&SigningKey]) -> Result<Moved> {
        let moved = source.move_asset(hop, keys)?;
        // Later reads there see the arrival. The move is done also if that shard is down by now.
        let _ = self.of_chain(moved.record.to).and_then(Client::current_height);
        Ok(moved)
    }

    /// The shard that an earlier call with this idempotency key has left, whatever its destination was. The lock
    /// there then compares both calls. A shard that is down is passed over, so that it stops no moves of others.
    fn earlier_source(&self, wanted: &Move, payer: &SigningKey) -> Result<Option<&Client>> {
        let home = self.home(&wanted.asset)?.index();
        let mut used = Vec::new();
        for shard in &self.0 {
            match has_run(shard, wanted, payer) {
                Ok(true) if shard.label() == wanted.to_ledger => {
                    return Err(ShardError::KeyUsed(shard.label()).into());
                }
                Ok(true) => used.push(shard),
                Err(error) if !error.is_transient() => return Err(error),
                Ok(false) | Err(_) => {}
            }
        }
        Ok(used.into_iter().min_by_key(|it| it.index() == home))
    }

    /// The hop that reaches the receiver must leave the same shard in every run. That is the home, or for a move to
    /// the home the only shard with enough: a pending lock has not spent its inputs, and a committed one is found.
    fn source(&self, wanted: &Move, owners: &[PublicKey], payer: &SigningKey) -> Result<&Client> {
        let home = self.home(&wanted.asset)?;
        let goes_home = wanted.to_ledger == home.label();
        let has_run = |shard| has_run(shard, wanted, payer);
        if let Some(amount) = wanted.amount.filter(|_| !goes_home)
            && (self.covers(home, owners, (wanted.asset, amount))? || has_run(home)?)
        {
            return Ok(home);
        }
        let mut spread = self.holdings(&wanted.asset, owners)?;
        let home_last = self.0.iter().filter(|it| it.index() != home.index()).chain([home]);
        for shard in home_last.filter(|it| it.label() != wanted.to_ledger) {
            if has_run(shard)? {
                return Ok(shard);
            }
        }
        spread.wanted(self, wanted.amount)?;
        let scattered = spread.scattered();
        let has_some_there =
            spread.amounts.extract_if(.., |it| it.0.label() == wanted.to_ledger).count() > 0;
        let amount = wanted.amount.unwrap_or(spread.total());
        match Vec::from_iter(spread.amounts.iter().filter(|it| it.1 >= amount))[..] {
            [] if spread.amounts.is_empty() => {
                Err(ShardError::AlreadyThere(wanted.to_ledger.clone()).into())
            }
            // The receiver would get less than everything.
            _ if wanted.amount.is_none()
                && has_some_there
                && wanted.receiver != together(owners) =>
            {
                Err(scattered)
            }
            [(only, _)] => Ok(only),
            [(first, _), ..] if !goes_home => Ok(first),
            _ => Err(scattered),
        }
    }
}

impl Spread<'_> {
    pub(super) fn total(&self) -> u64 {
        self.amounts.iter().fold(0, |sum, it| sum.saturating_add(it.1))
    }

    pub(super) fn on(&self, shard: &Client) -> u64 {
        self.amounts.iter().find(|it| it.0.index() == shard.index()).map_or(0, |it| it.1)
    }

    /// The amount of a call, by default everything. Fails if all shards together have less.
    pub(super) fn wanted(&self, shards: &Shards, amount: Option<u64>) -> Result<u64> {
        let keys = self.keys.clone();
        let asset = self.asset;
        let spendable = self.total();
        if amount.is_none_or(|amount| amount > spendable) {
            shards.check_complete()?;
            self.check_at_rest(shards)?;
        }
        match amount.unwrap_or(spendable) {
            _ if spendable == 0 => Err(PaymentError::NothingHeld { keys, asset }.into()),
            amount if amount > spendable => {
                Err(PaymentError::Insufficient { keys, asset, amount, spendable, joint: 0 }.into())
            }
            amount => Ok(amount),
        }
    }

    /// Fails if more is under way from these keys to themselves, such as after an interrupted payment.
    fn check_at_rest(&self, shards: &Shards) -> Result<()> {
        let (_, asset) = shards.locate(&self.asset)?;
        let is_own = |it: &link::Move| {
            it.asset == asset
                && it.receiver == it.refund
                && can_spend(&it.receiver, &self.keys)
                && shards.of_chain(it.to).is_ok()
        };
        for report in shards.all().iter().flat_map(|shard| shard.open_moves(None).items()) {
            let MoveReport { id, record, .. } = report?;
            if record.as_ref().is_some_and(is_own) {
                let why = "try again when it has ended".to_owned();
                return Err(MoveError::BeforePayment(MoveError::UnderWay { id, why }.into()).into());
            }
        }
        Ok(())
    }

    fn scattered(&self) -> Error {
        ShardError::Scattered(
            self.amounts.iter().map(|(shard, held)| (shard.label(), *held)).collect(),
        )
        .into()
    }
}

/// Whether a shard has committed a transaction with the idempotency key of a move.
fn has_run(shard: &Client, wanted: &Move, payer: &SigningKey) -> Result<bool> {
    let Some(text) = &wanted.idempotency_key else { return Ok(false) };
    let forms = shard.key_forms(payer, text);
    let ask = |it: &Client| {
        it.current_height()?;
        forms.iter().try_fold(false, |found, text| Ok(found || it.has_used(payer.public(), text)?))
    };
    shard.agreed_or_proven(EARLIER_RUN, ask).map_err(|it| shard.needed(it))
}

/// The shares of a first hop do not reach the receiver by themselves.
fn of_first_hop(mut error: Error) -> Error {
    if let Error::Move(cause) = &mut error
        && let MoveError::UnderWay { why, .. } = &mut **cause
    {
        why.push_str(
            "; this hop only brings them home to the sender, and the second needs a repetition",
        );
    }
    error
}
