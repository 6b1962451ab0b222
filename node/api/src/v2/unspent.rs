//! The unspent outputs of an asset or a key at one height, with bounded work.

use std::collections::{BTreeMap, HashSet};

use cairn_ledger::ids::{Height, OutputReference, PublicKey, TransactionId};

use super::stored::{Output, StoredTransaction};
use cairn_query::{Query, StoreError, Stretch};

/// Maximum bytes of transactions that are read for one list: about 14,000 usual transfers.
const READ_BYTES_MAX: usize = if cfg!(test) { 256 * 1024 } else { 16 * 1024 * 1024 };

/// The outputs of a key are listed if it has received fewer than this many.
const RECEIVED_MAX: usize = if cfg!(test) { 500 } else { 50_000 };

/// Number of places of transactions that are fetched at once.
const PLACES: usize = 128;

/// An unspent output.
pub(crate) struct Unspent {
    pub(crate) asset: TransactionId,
    pub(crate) reference: OutputReference,
    pub(crate) output: Output,
}

/// The unspent outputs of an asset with `shares`, newest first, and whether these are all.
pub(crate) fn of_asset(
    query: &Query,
    asset: &TransactionId,
    shares: u128,
    as_of: Height,
) -> Result<(Vec<Unspent>, bool), StoreError> {
    // The number of shares is constant, so the list is complete once it has all of them.
    let (mut missing, mut bytes) = (shares, 0);
    // The transaction that spends an output is newer than the output, and so is read first.
    let (mut found, mut spent) = (Vec::new(), HashSet::new());
    let mut stretch = Stretch { to: as_of, newest_first: true, after: None, most: PLACES };
    loop {
        let places = query.transactions_along(asset, &stretch)?;
        for place in &places {
            let (stored, body) = StoredTransaction::at(query, *place, None)?;
            let inputs = stored.inputs.iter().filter_map(|input| input.fulfills.as_ref());
            spent.extend(inputs.map(|input| (input.transaction_id, input.output_index)));
            for unspent in outputs_of(stored) {
                if !spent.remove(&(unspent.reference.transaction, unspent.reference.index)) {
                    missing = missing.saturating_sub(unspent.output.amount());
                    found.push(unspent);
                }
            }
            bytes += body.len();
            if missing == 0 || bytes > READ_BYTES_MAX {
                return Ok((found, missing == 0));
            }
        }
        let Some(last) = places.last() else { return Ok((found, false)) };
        stretch.after = Some(*last);
    }
}

/// All unspent outputs that list a key, newest first. `None` if finding them takes too much work.
pub(crate) fn of_key(
    query: &Query,
    key: &PublicKey,
    as_of: Height,
) -> Result<Option<Vec<Unspent>>, StoreError> {
    let received = query.received(key, as_of, RECEIVED_MAX)?;
    if received.len() >= RECEIVED_MAX {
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
        if bytes > READ_BYTES_MAX {
            return Ok(None);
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
