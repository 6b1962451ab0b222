//! The unspent outputs of an asset or a key at one height, with bounded work.

use std::collections::{BTreeMap, HashSet};

use cairn_api_types::Asset;
use cairn_ledger::ids::{Height, OutputReference, PublicKey, TransactionId};

use super::stored::{Output, StoredTransaction};
use cairn_query::{Query, StoreError, Stretch};

/// The work after which a list is given up.
#[derive(Clone, Copy, Debug)]
pub struct UnspentLimits {
    /// Maximum bytes of transactions that are read for one list.
    pub read_bytes: usize,
    /// The outputs of a key are listed if it has received fewer than this many.
    pub received: usize,
}

impl Default for UnspentLimits {
    fn default() -> Self {
        // The bytes are those of about 14,000 usual transfers.
        Self { read_bytes: 16 * 1024 * 1024, received: 50_000 }
    }
}

/// Number of places of transactions that are fetched at once.
const PLACES: usize = 128;

/// An unspent output.
pub struct Unspent {
    /// The asset whose shares it holds.
    pub asset: TransactionId,
    /// Its transaction and index.
    pub reference: OutputReference,
    /// Its amount and owners.
    pub output: Output,
}

/// The unspent outputs of an asset, newest first, and whether these are all.
pub fn of_asset(
    query: &Query,
    asset: &Asset,
    as_of: Height,
    limits: UnspentLimits,
) -> Result<(Vec<Unspent>, bool), StoreError> {
    // With a fixed supply, the list is complete once all shares are found to be held or retired.
    let is_fixed =
        asset.home.is_none() && (asset.class.is_none() || !query.is_reissuable(asset.id)?);
    let (mut missing, mut bytes) = (asset.amount.parse::<u128>().unwrap_or_default(), 0);
    // The transaction that spends an output is newer than the output, and so is read first.
    let (mut found, mut spent) = (Vec::new(), HashSet::new());
    let mut stretch = Stretch { to: as_of, newest_first: true, after: None, most: PLACES };
    loop {
        let places = query.transactions_along(&asset.id, &stretch)?;
        for place in &places {
            let (stored, body) = StoredTransaction::at(query, *place, None)?;
            let is_first =
                (place.height, place.index) == (asset.created.height, asset.created.index);
            let inputs = stored.inputs.iter().filter_map(|input| input.fulfills.as_ref());
            spent.extend(inputs.map(|input| (input.transaction_id, input.output_index)));
            // Locked shares may have come back in a later output, and must not count twice.
            for unspent in outputs_of(stored).filter(|it| it.output.moved_to.is_none()) {
                if !spent.remove(&(unspent.reference.transaction, unspent.reference.index)) {
                    missing = missing.saturating_sub(unspent.output.amount());
                    found.extend(Some(unspent).filter(|it| !it.output.retired));
                }
            }
            bytes += body.len();
            let is_complete = is_first || is_fixed && missing == 0;
            if is_complete || bytes > limits.read_bytes {
                return Ok((found, is_complete));
            }
        }
        let Some(last) = places.last() else { return Ok((found, false)) };
        stretch.after = Some(*last);
    }
}

/// All unspent outputs with shares that list a key, newest first. `None` if finding them takes too much work.
pub fn of_key(
    query: &Query,
    key: &PublicKey,
    as_of: Height,
    limits: UnspentLimits,
) -> Result<Option<Vec<Unspent>>, StoreError> {
    let received = query.received(key, as_of, limits.received)?;
    if received.len() >= limits.received {
        return Ok(None);
    }
    let spenders = query.spenders(received.clone(), as_of)?;
    let unspent = received.into_iter().zip(spenders).filter(|(_, spender)| spender.is_none());
    let unspent: HashSet<_> = unspent.map(|(output, _)| output).collect();
    let transactions: HashSet<_> = unspent.iter().map(|output| output.transaction).collect();
    let (mut found, mut bytes) = (BTreeMap::new(), 0);
    for id in transactions {
        let Some(place) = query.committed_at(&id, as_of)? else { return Ok(None) };
        let (stored, body) = StoredTransaction::at(query, place, None)?;
        bytes += body.len();
        if bytes > limits.read_bytes {
            return Ok(None);
        }
        if !stored.terms.has_shares() {
            continue;
        }
        let outputs = outputs_of(stored).filter(|output| unspent.contains(&output.reference));
        found.insert((place.height, place.index), outputs.collect::<Vec<_>>());
    }
    Ok(Some(found.into_values().rev().flatten().collect()))
}

fn outputs_of(stored: StoredTransaction) -> impl Iterator<Item = Unspent> {
    let asset = stored.asset();
    let outputs = stored.references().into_iter().zip(stored.outputs);
    outputs.map(move |(reference, output)| Unspent { asset, reference, output })
}
