//! The time of a balance: whether it is final, and which holds have expired by then.

use std::{collections::HashMap, time::Duration};

use cairn_api::pages::parse_moment;
use cairn_base::clock::{self, Stopwatch};
use cairn_client::{Height, PublicKey, Query, TransactionId, api::accounts::BalanceEntry};
use tokio::time::sleep;

use crate::{
    call::Call,
    ledger::Ledger,
    rejection::{NOT_FINAL, Rejection},
};

/// A balance waits so long for a block after its time.
const FINAL_WITHIN: Duration = Duration::from_secs(3);
const ASKED_EVERY_MS: u64 = 100;

/// The time of a request's balances.
#[derive(Default)]
pub(super) struct Moment {
    time_ms: u64,
    /// It selects the block.
    query: Query,
}

/// For each asset, the shares in expired holds that an account has made and received.
pub(super) struct ExpiredHolds(HashMap<TransactionId, [i128; 2]>);

/// What accounts have of an asset, in shares.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) struct Funds {
    /// It includes `expired_holds`.
    pub(super) amount: i128,
    pub(super) expired_holds: i128,
    pub(super) held: i128,
    pub(super) incoming: i128,
}

impl Moment {
    /// The parameter `until` if it is final, or else the present, at this height if there is one.
    pub(super) fn of(call: &Call<'_>, height: Option<Height>) -> Result<Self, Rejection> {
        let Some(time_ms) = until_ms(call)? else {
            let query = height.into_iter().fold(Query::new(), Query::as_of);
            return Ok(Self { time_ms: clock::unix_ms(), query });
        };
        if !is_final(call.ledger, time_ms)? {
            return Err(not_final());
        }
        Ok(Self { time_ms, query: Query::new().until_ms(time_ms) })
    }

    /// A query for its block.
    pub(super) fn query(&self) -> Query {
        self.query.clone()
    }

    /// It asks the ledger only if one of the account's rows has a hold.
    pub(super) fn expired_holds(
        &self,
        ledger: &Ledger,
        account: &PublicKey,
        rows: &[BalanceEntry],
    ) -> Result<ExpiredHolds, Rejection> {
        let mut expired = HashMap::<_, [i128; 2]>::new();
        let mut amounts = rows.iter().map(|row| row.balance.amounts);
        if amounts.all(|it| it.escrow_out == 0 && it.escrow_in == 0) {
            return Ok(ExpiredHolds(expired));
        }
        for shard in ledger.all() {
            let holds = shard.all_escrows(account, &self.query)?;
            for hold in holds.iter().filter(|hold| hold.until_ms <= self.time_ms) {
                let sums = expired.entry(ledger.id_at_home(&hold.asset_id)?).or_default();
                sums[usize::from(hold.receiver == *account)] += i128::from(hold.amount);
            }
        }
        Ok(ExpiredHolds(expired))
    }
}

impl ExpiredHolds {
    pub(super) fn funds(&self, row: &BalanceEntry) -> Funds {
        let amounts = row.balance.amounts;
        let [made, received] = self.0.get(&row.balance.asset_id).copied().unwrap_or_default();
        // The holds may be of a later block than the row.
        let expired_holds = made.min(amounts.escrow_out);
        Funds {
            amount: amounts.own + expired_holds,
            expired_holds,
            held: amounts.escrow_out - expired_holds,
            incoming: (amounts.escrow_in - received).max(0),
        }
    }
}

/// The last millisecond of the parameter `until`.
pub(super) fn until_ms(call: &Call<'_>) -> Result<Option<u64>, Rejection> {
    let until = call.parameters.text("until").map(|text| parse_moment("until", text, None));
    Ok(until.transpose()?.map(|moment| moment.last_ms))
}

/// Waits for a block after the parameter `until`, if the request has that.
pub(crate) async fn wait_until_final(call: &Call<'_>) -> Result<(), Rejection> {
    let Some(time_ms) = until_ms(call)? else { return Ok(()) };
    let waited = Stopwatch::start();
    let is_near = time_ms < clock::unix_ms() + FINAL_WITHIN.as_millis() as u64;
    while call.ledger.time_ms(&call.service.threads).await? <= time_ms {
        if !is_near || waited.elapsed() >= FINAL_WITHIN || call.end.has_come() {
            return Err(not_final());
        }
        // All calls wake together, and so share a request.
        sleep(Duration::from_millis(ASKED_EVERY_MS - clock::unix_ms() % ASKED_EVERY_MS)).await;
    }
    Ok(())
}

fn not_final() -> Rejection {
    let why = "the ledger has no block after `until` yet, so the balances of that time can still change: ask again \
               after that time. On a quiet ledger, first make a block on every shard by closing a new key with POST \
               /v1/accounts/NAME/closed-keys";
    Rejection::own(NOT_FINAL, why).in_field("until")
}

/// Whether each shard has a later block, which later reads then see. Nothing else proves that no further block falls
/// before a time, because a proposer can date its block back.
pub(super) fn is_final(ledger: &Ledger, time_ms: u64) -> Result<bool, Rejection> {
    for shard in ledger.all() {
        if shard.status()?.time_ms <= time_ms {
            return Ok(false);
        }
        shard.current_height()?;
    }
    Ok(true)
}
