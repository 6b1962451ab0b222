//! What the feed reads from blocks: their branch, and the keys that they concern.

use std::collections::{BTreeSet, HashMap, hash_map::Entry};

use cairn_client::{
    Client, Error, Parsed, PublicKey, TransactionId,
    api::{ProvenHeader, feed::FeedPage},
    ledger::{
        block::Block, condition::Fingerprint, execution::Outcome, transaction::parse_stored,
        trust::Trust,
    },
};
use serde::{Deserialize, Serialize};

use super::index::Index;
use crate::rejection::{LEDGER_UNAVAILABLE, Rejection};

/// So many transactions are in memory together.
pub(super) const TRANSACTIONS_MAX: usize = 100;

/// The last block of a shard. Of ids it has the first eight bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Tip {
    pub(super) chain: u64,
    pub(super) height: u64,
    pub(super) block: u64,
    pub(super) time_ms: u64,
    /// The number of recoveries up to it.
    pub(super) recoveries: u64,
}

impl Tip {
    /// It is no earlier than any block that was decided before this call.
    pub(super) fn current(shard: &Client) -> Result<Self, Rejection> {
        let current = shard.current_height()?;
        let status = shard.status()?;
        if status.height < current {
            return Err(unusable("is behind"));
        }
        shard.advance_to(status.height);
        Ok(Self {
            chain: beginning(&status.chain_id),
            height: status.height.0,
            block: beginning(&status.block_id),
            time_ms: status.time_ms,
            recoveries: status.recoveries.len() as u64,
        })
    }

    /// Whether the chain that ends with `present` has this block.
    pub(super) fn is_kept(&self, shard: &Client, present: &Self) -> Result<bool, Rejection> {
        if self.chain != present.chain || self.height == 0 || self.height == present.height {
            return Ok(self.chain == present.chain && (self.height == 0 || self == present));
        }
        if self.height < present.height {
            return Ok(beginning(&header(shard, self.height)?.header.id.to_string()) == self.block);
        }
        let is_other = present.recoveries != self.recoveries || present.time_ms > self.time_ms;
        if is_other { Ok(false) } else { Err(unusable("lacks a block that another one had")) }
    }

    /// The height and the time of the last block that a restored chain shares with the branch of this block.
    pub(super) fn last_kept(&self, shard: &Client) -> Result<(u64, u64), Rejection> {
        let status = shard.status()?;
        let recovery = status.recoveries.get(self.recoveries as usize).copied();
        let mut lost = self.height.min(status.height.0 + 1).min(recovery.unwrap_or(u64::MAX));
        let (mut kept, mut kept_ms) = (0, 0);
        // The blocks of the new branch are younger than this one, except a recovery, which follows its parent at once.
        while kept + 1 < lost {
            let middle = kept + (lost - kept) / 2;
            let header = header(shard, middle)?.header;
            if header.time_ms >= self.time_ms {
                lost = middle;
            } else {
                (kept, kept_ms) = (middle, header.time_ms);
            }
        }
        if recovery.is_none() && status.recoveries.contains(&kept) {
            return Ok((kept - 1, kept_ms.saturating_sub(1)));
        }
        Ok((kept, kept_ms))
    }
}

/// The number of validators in the genesis, which decodes blocks.
pub(super) fn founders(shard: &Client) -> Result<usize, Rejection> {
    let trust = Trust::from_json(&String::from_utf8_lossy(&shard.get("/api/v2/trust")?.body));
    Ok(trust.map_err(|_| unusable("has sent no trust file"))?.genesis().set().founders())
}

/// Reads one page of the blocks after a height, and no block above `last`. Returns the height of its last block, and
/// every account of the index whose balance they may change, among other keys.
pub(super) fn keys_after(
    shard: &Client,
    index: &Index,
    founders: usize,
    after: u64,
    last: u64,
) -> Result<(u64, BTreeSet<PublicKey>), Rejection> {
    let answer =
        shard.get(&format!("/api/v2/feed?from={}&to={last}&min_height={last}", after + 1))?;
    let malformed = || unusable("has sent malformed blocks");
    let mut height = after;
    let mut keys = BTreeSet::new();
    let mut makers = BTreeSet::new();
    let mut read = BTreeSet::new();
    for bytes in FeedPage::decode(&answer.body).map_err(|_| malformed())?.blocks {
        let block = Block::decode(bytes, founders).map_err(|_| malformed())?;
        height += 1;
        if block.header.height.0 != height || height > last {
            return Err(malformed());
        }
        for (text, outcome) in block.body.into_iter().zip(block.outcomes) {
            if outcome == Outcome::Committed {
                let transaction = parse_stored(text).map_err(|_| malformed())?;
                let may_end_hold = index.had_hold(transaction.asset())?;
                add_keys(&transaction, may_end_hold, &mut keys, &mut makers);
                read.insert(transaction.id());
            }
        }
    }
    for ids in Vec::from_iter(makers.difference(&read).copied()).chunks(TRANSACTIONS_MAX) {
        keys.extend(transactions(shard, ids)?.values().flat_map(receivers));
    }
    if height == after { Err(unusable("withholds blocks")) } else { Ok((height, keys)) }
}

/// All of these committed transactions, or the cause for which one cannot be read.
pub(crate) fn transactions(
    shard: &Client,
    ids: &[TransactionId],
) -> Result<HashMap<TransactionId, Parsed>, Rejection> {
    let mut found = shard.readable_transactions(ids)?;
    for id in ids {
        if let Entry::Vacant(missing) = found.entry(*id) {
            missing.insert(shard.transaction(id).map_err(|error| match error {
                Error::NotFound(_) => unusable("lacks a committed transaction"),
                error => error.into(),
            })?);
        }
    }
    Ok(found)
}

/// The keys in the outputs of a transaction.
pub(super) fn receivers(transaction: &Parsed) -> impl Iterator<Item = PublicKey> {
    transaction.outputs().iter().flat_map(|output| output.condition.keys())
}

/// An input names only its signers. So for a hold, a joint output and an act, the owners are in the output's maker.
/// Nothing in an input tells the end of a hold from a plain payment.
fn add_keys(
    transaction: &Parsed,
    may_end_hold: bool,
    keys: &mut BTreeSet<PublicKey>,
    makers: &mut BTreeSet<TransactionId>,
) {
    keys.extend(receivers(transaction));
    let terms = transaction.register_terms();
    let is_for_others = terms.is_some_and(|it| it.authority.is_some() || it.edit.is_some());
    for input in transaction.inputs() {
        keys.extend(&input.owners_before);
        let is_simple =
            matches!(&input.owners_before[..], [key] if input.fulfils == Fingerprint::of_key(key));
        if may_end_hold || is_for_others || !is_simple {
            makers.extend(input.spends.map(|spent| spent.transaction));
        }
    }
}

fn header(shard: &Client, height: u64) -> Result<ProvenHeader, Rejection> {
    Ok(shard.get(&format!("/api/v2/headers/{height}?min_height={height}"))?.json()?)
}

fn beginning(id: &str) -> u64 {
    id.get(..16).and_then(|digits| u64::from_str_radix(digits, 16).ok()).unwrap_or_default()
}

pub(super) fn unusable(what: &str) -> Rejection {
    Rejection::own(LEDGER_UNAVAILABLE, format!("a validator {what}: repeat the request"))
}
