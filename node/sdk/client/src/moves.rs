//! Moves shares to a linked ledger: locks them, and waits until the validators have carried them.

use std::{fmt::Display, thread, time::Duration};

use cairn_api_types::links::MoveStage;
use cairn_base::clock::Stopwatch;
use cairn_ledger::{
    ids::{ChainId, Hash},
    limits::CLOCK_DRIFT_MS_MAX,
    link::{Direction, Link, MOVE_MS_MAX, MoveTerm},
    terms::ClassReference,
};

use crate::{
    Client, Condition, Error, ErrorCode, Fault, MoveError, Notice, PaymentError, PublicKey, Result,
    Seals, Sent, Share, SigningKey, TransactionId, Transfer, classes::make_set,
};

/// The default deadline. It outlasts a restart of the other ledger, and a clock that is minutes behind.
const DEADLINE_MS: u64 = 15 * 60_000;
/// How often a lock takes the next tally of a link with a cap. Each time another move was faster, or the tally false.
const TALLIES_MAX: usize = 200;
/// The longest wait of one request.
const POLL: Duration = Duration::from_secs(5);
/// The pause before a validator is asked again.
pub(crate) const PAUSE: Duration = Duration::from_millis(50);

/// Shares for a receiver on another ledger: see [`Client::move_asset`] and [`crate::Shards::move_asset`].
#[derive(Clone, Debug)]
#[must_use]
pub struct Move {
    pub(crate) asset: TransactionId,
    pub(crate) to_ledger: String,
    pub(crate) receiver: Condition,
    pub(crate) amount: Option<u64>,
    pub(crate) allows_everything: bool,
    pub(crate) from: Option<String>,
    pub(crate) idempotency_key: Option<String>,
    pub(crate) metadata: String,
    pub(crate) merge_metadata: String,
    pub(crate) seals: Seals,
    pub(crate) until: Option<u64>,
    pub(crate) timeout: Duration,
}

/// A move whose lock is committed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Moved {
    /// The id of the move, which both ledgers know.
    pub id: Hash,
    /// The transfer that has locked the shares.
    pub lock: Sent,
    /// The number of shares.
    pub amount: u64,
    /// The shard that it leaves; `None` without shards.
    pub from: Option<String>,
    /// The name of the link.
    pub to_ledger: String,
    /// Its chains, owners and deadline.
    pub record: cairn_ledger::link::Move,
}

impl Move {
    /// A move of an asset. `to_ledger` is the name of a link or a shard. It needs [`Move::amount`] or
    /// [`Move::everything`], unless the keys have a single share.
    pub fn of(asset: TransactionId, to_ledger: impl AsRef<str>, receiver: PublicKey) -> Self {
        Self::to_owners(asset, to_ledger, Condition::Ed25519(receiver))
    }

    /// The same for any condition, such as two of three keys.
    pub fn to_owners(
        asset: TransactionId,
        to_ledger: impl AsRef<str>,
        receiver: Condition,
    ) -> Self {
        Self {
            asset,
            to_ledger: to_ledger.as_ref().to_ascii_lowercase(),
            receiver,
            amount: None,
            allows_everything: false,
            from: None,
            idempotency_key: None,
            metadata: "null".to_owned(),
            merge_metadata: "null".to_owned(),
            seals: Seals::default(),
            until: None,
            timeout: Duration::from_secs(60),
        }
    }

    /// Moves all that the keys have, unless it has an amount.
    pub fn everything(self) -> Self {
        Self { allows_everything: true, ..self }
    }

    /// Moves so many shares.
    pub fn amount(self, amount: u64) -> Self {
        Self { amount: Some(amount), ..self }
    }

    /// The shard that has the shares. By default [`crate::Shards`] finds it.
    pub fn from(self, shard: impl Into<String>) -> Self {
        Self { from: Some(shard.into()), ..self }
    }

    /// Names the move, so that a repeated call goes on with it: see [`Transfer::idempotency_key`].
    pub fn idempotency_key(self, name: impl Into<String>) -> Self {
        Self { idempotency_key: Some(name.into()), ..self }
    }

    /// The metadata of the lock, which does not travel, and its sealed fields.
    pub fn metadata(self, metadata: impl Display, seals: Seals) -> Self {
        Self { metadata: metadata.to_string(), seals, ..self }
    }

    /// The metadata of the merges that have to come first: see [`Transfer::merge_metadata`].
    pub fn merge_metadata(self, metadata: impl Display) -> Self {
        Self { merge_metadata: metadata.to_string(), ..self }
    }

    /// The deadline for the arrival, in milliseconds since 1970: at most a day ahead, by default 15 minutes.
    pub fn until(self, unix_ms: u64) -> Self {
        Self { until: Some(unix_ms), ..self }
    }

    /// How long a call waits for the outcome of a hop. The default is a minute.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Fails if it would take several shares that the caller has not asked for.
    pub(crate) fn check_amount(&self, held: impl FnOnce() -> Result<u64>) -> Result<()> {
        let is_guess = self.amount.is_none() && !self.allows_everything && held()? > 1;
        if is_guess { Err(crate::TermsError::AmountMissing.into()) } else { Ok(()) }
    }

    /// With a key, signing again is safe whatever a validator has said.
    fn transfer(&self) -> Transfer {
        let transfer = Transfer::of(self.asset);
        let condition = self.receiver.clone();
        let transfer = match self.amount {
            Some(amount) => transfer.share(Share { amount, condition }),
            None => transfer.everything_to(condition),
        };
        let key = self.idempotency_key.clone().unwrap_or_else(crate::idempotency::random_name);
        let transfer = transfer.metadata(&self.metadata).merge_metadata(&self.merge_metadata);
        transfer.seals(self.seals.clone()).idempotency_key(key)
    }
}

impl Client {
    /// Moves shares over a link, and returns when they have arrived.
    ///
    /// # Errors
    /// After [`Error::OutcomeUnknown`] and [`MoveError::UnderWay`] they can still arrive.
    pub fn move_asset(&self, wanted: &Move, keys: &[&SigningKey]) -> Result<Moved> {
        let moved = self.lock(wanted, keys)?;
        self.await_move(&moved, wanted.timeout).map(|()| moved)
    }

    /// Locks the shares of a move, and does not wait for their arrival. A refund goes to all keys together.
    ///
    /// # Errors
    /// [`MoveError::Refunded`] if the move of an earlier call with this idempotency key has ended so.
    pub fn lock(&self, wanted: &Move, keys: &[&SigningKey]) -> Result<Moved> {
        let owners = public_keys(keys)?;
        self.writable_chain()?;
        let link = self.confirmed_link(&wanted.to_ledger)?;
        wanted.check_amount(|| {
            self.current_height().and_then(|_| self.spendable(&owners, &wanted.asset))
        })?;
        let mut term = self.move_term(wanted, link.chain, &owners)?;
        if let Some(class) = &term.class {
            self.check_freezes_over(&link, &class.name)?;
        }
        let replaced = self.replaced_receiver(wanted, &link)?;
        let mut transfer = wanted.transfer();
        let mut counts_itself = link.cap.is_some() && term.home_asset.is_none();
        for _ in 0..TALLIES_MAX {
            if counts_itself {
                self.current_height()?;
                let amount =
                    wanted.amount.map_or_else(|| self.spendable(&owners, &wanted.asset), Ok)?;
                let mut tallies =
                    self.link(&link.name, Some(&wanted.asset))?.tallies.unwrap_or_default();
                term.tally = Some(tallies.next(Direction::Out, false, amount));
            }
            transfer.terms.lock = Some(Box::new(term.clone()));
            // An earlier call may have locked the shares before the replacement.
            if let Some(key) = replaced
                && !self.has_committed(&transfer, keys, None)?
            {
                return Err(MoveError::ReceiverReplaced(key).into());
            }
            let asked = self.current();
            match self.transfer(&transfer, keys) {
                Ok(lock) => {
                    let unknown = |error: Error| error.leaves_unknown(lock.id);
                    let moved = self.moved_by(lock, link).map_err(unknown)?;
                    return if lock.resubmitted && self.is_refunded(&moved.id).map_err(unknown)? {
                        Err(MoveError::Refunded(moved.id).into())
                    } else {
                        Ok(moved)
                    };
                }
                Err(error) if error.code() == Some(&ErrorCode::MoveTally) => counts_itself = true,
                Err(error) => return Err(error),
            }
            // That validator may have given a false tally.
            self.fail_over(asked);
            thread::sleep(PAUSE);
        }
        Err(MoveError::Tally(TALLIES_MAX).into())
    }

    /// Only shards learn of replacements.
    fn replaced_receiver(&self, wanted: &Move, link: &Link) -> Result<Option<PublicKey>> {
        if link.shard || !self.status_with_protocol()?.rules().delegates_signing() {
            return Ok(None);
        }
        self.current_height()?;
        for key in wanted.receiver.keys() {
            if self.present_signer(&key)? != key {
                return Ok(Some(key));
            }
        }
        Ok(None)
    }

    /// Waits until this ledger, which has the lock, knows that a move has arrived. Two of several validators must say so.
    ///
    /// # Errors
    /// [`MoveError::Refunded`], or [`MoveError::UnderWay`] after the timeout.
    pub fn await_move(&self, moved: &Moved, timeout: Duration) -> Result<()> {
        self.notify(&Notice::Locked(moved));
        let id = moved.id;
        let since = Stopwatch::start();
        loop {
            let wait = timeout
                .saturating_sub(since.elapsed())
                .min(POLL)
                .min(self.0.limits.request_timeout / 2);
            let why = match self.confirmed_stage(&id, wait) {
                Ok((Some(MoveStage::Settled), _)) => return Ok(()),
                Ok((Some(MoveStage::Refunded), _)) => return Err(MoveError::Refunded(id).into()),
                Ok((_, problem)) => problem,
                Err(error) => Some(error.to_string()),
            };
            if since.elapsed() >= timeout {
                let why = why.unwrap_or_else(|| format!("it has no outcome after {timeout:?}"));
                return Err(MoveError::UnderWay { id, why }.into());
            }
            self.fail_over(self.current());
            thread::sleep(PAUSE);
        }
    }

    /// How far a move is, and the problem of its link. An end needs a second validator, which waits for the block
    /// that the first has shown.
    fn confirmed_stage(
        &self,
        id: &Hash,
        wait: Duration,
    ) -> Result<(Option<MoveStage>, Option<String>)> {
        let Some(report) = self.move_report(id, wait)? else { return Ok((None, None)) };
        let subject = match report.state {
            MoveStage::Settled => "the arrival",
            MoveStage::Refunded => "the refund",
            stage => return Ok((Some(stage), report.problem)),
        };
        let stage =
            self.agreed(subject, |it| Ok(it.move_report(id, Duration::ZERO)?.map(|it| it.state)))?;
        Ok((stage, None))
    }

    /// After a false refund the caller would pay twice.
    fn is_refunded(&self, id: &Hash) -> Result<bool> {
        self.agreed("the refund", |it| {
            Ok(it
                .move_report(id, Duration::ZERO)?
                .is_some_and(|it| it.state == MoveStage::Refunded))
        })
    }

    fn move_term(&self, wanted: &Move, to: ChainId, owners: &[PublicKey]) -> Result<MoveTerm> {
        let crate::Origin { class, home, .. } = self.origin_or_state(&wanted.asset, owners)?;
        if let Some(home) = home.filter(|home| home.chain_id != to) {
            return Err(MoveError::OnlyHome(home.chain_id).into());
        }
        let until = wanted.until.map_or_else(|| self.default_deadline(to), Ok)?;
        Ok(MoveTerm {
            to,
            output: 0,
            until,
            refund: together(owners),
            home_asset: home.map(|home| home.asset_id),
            class: class.map(|class| ClassReference { unique: Vec::new(), ..class }),
            tally: None,
        })
    }

    /// Counts from the later time of both ledgers. Only a shard is a known destination, and it may be down.
    fn default_deadline(&self, to: ChainId) -> Result<u64> {
        let source_ms = self.ledger_time_ms()?;
        let target_ms =
            self.shards().and_then(|shards| shards.of_chain(to).ok()?.ledger_time_ms().ok());
        move_deadline(source_ms, target_ms.unwrap_or(0), DEADLINE_MS)
    }

    /// The lock can be that of an earlier call, with another deadline.
    fn moved_by(&self, lock: Sent, link: Link) -> Result<Moved> {
        let record = self.current_transaction(&lock.id)?.moved().cloned();
        let record =
            record.ok_or_else(|| Error::invalid(self.url(), Fault::OtherIdempotencyKey))?;
        let from = self.shard_name().map(str::to_owned);
        Ok(Moved {
            id: record.id(),
            lock,
            amount: record.amount,
            from,
            to_ledger: link.name,
            record,
        })
    }
}

/// The end of a period that begins at the later time of both ledgers. The source limits it to a day from its own time.
#[doc(hidden)]
pub fn move_deadline(source_ms: u64, target_ms: u64, period_ms: u64) -> Result<u64> {
    let ahead_ms = target_ms.saturating_sub(source_ms);
    if ahead_ms > CLOCK_DRIFT_MS_MAX && ahead_ms.saturating_add(period_ms) > MOVE_MS_MAX {
        return Err(MoveError::DestinationAhead(target_ms).into());
    }
    Ok(source_ms.max(target_ms).saturating_add(period_ms))
}

/// At least one key.
pub(crate) fn public_keys(keys: &[&SigningKey]) -> Result<Vec<PublicKey>> {
    keys.first().ok_or(PaymentError::NoKey)?;
    Ok(keys.iter().map(|key| key.public()).collect())
}

/// The condition that needs all of these keys.
pub(crate) fn together(owners: &[PublicKey]) -> Condition {
    let mut owners = owners.to_vec();
    make_set(&mut owners);
    Condition::all_of(&owners)
}

#[cfg(test)]
mod tests {
    use cairn_ledger::link::voucher_id;
    use cairn_testing::stub::Stub;
    use serde_json::json;

    use super::*;
    use crate::client_of;

    #[test]
    fn the_end_of_a_move_needs_a_second_validator() {
        let id = Hash([1; 32]);
        let table = [
            (["settled", "locked", "locked"], Some(MoveStage::Locked)),
            (["settled", "refunded", "refunded"], Some(MoveStage::Refunded)),
            (["settled", "locked", "settled"], Some(MoveStage::Settled)),
            (["refunded", "settled", "settled"], Some(MoveStage::Settled)),
            (["settled", "locked", "refunded"], None),
        ];
        for (states, wanted) in table {
            let stubs = states.map(|state| {
                let report =
                    json!({"id": id, "state": state, "transaction": id, "as_of": 1}).to_string();
                Stub::start(vec![(200, report.as_str()); 2])
            });
            let found = client_of(&stubs.each_ref()).confirmed_stage(&id, Duration::ZERO);
            assert_eq!(found.ok().and_then(|it| it.0), wanted, "{states:?}");
            assert!(stubs[1].asked()[0].contains("min_height=1"));
        }
    }

    #[test]
    fn a_pruned_voucher_goes_to_the_home_that_its_id_proves() {
        let chain = ChainId([1; 32]);
        let asset = TransactionId([2; 32]);
        let owners = [3, 4].map(|it| SigningKey::from_seed([it; 32]).public());
        let wanted = Move::of(voucher_id(chain, asset), "home", owners[0]).until(1);
        let term = |claimed: TransactionId| {
            let home = json!({"chain_id": chain, "asset_id": claimed});
            let page = json!({"as_of": 1, "items": [{"home": home}]}).to_string();
            // The origin, the class, the check of the URL after a 404, the height, and the outputs of each owner.
            let stub = Stub::start(vec![
                (410, r#"{"status":410,"code":"PRUNED"}"#),
                (404, r#"{"status":404,"code":"NOT_FOUND"}"#),
                (200, r#"{"chain_id":"here"}"#),
                (200, "{}"),
                (200, r#"{"as_of":1,"items":[]}"#),
                (200, page.as_str()),
            ]);
            client_of(&[&stub]).move_term(&wanted, chain, &owners)
        };
        assert_eq!(term(asset).unwrap().home_asset, Some(asset));
        assert!(matches!(term(TransactionId([9; 32])), Err(Error::InvalidAnswer(_))));
    }

    #[test]
    fn a_repeated_move_need_not_know_the_home() {
        let compared = |term: serde_json::Value| {
            let text = json!({"$cairn": {"move": term}}).to_string();
            let metadata = crate::terms::value_of("metadata", &text).unwrap();
            crate::terms::repeatable(&metadata, false)
        };
        let first = compared(json!({"to": "a", "home_asset": "b"}));
        assert_eq!(first, compared(json!({"to": "a"})));
        assert_ne!(first, compared(json!({"to": "c"})));
    }
}
