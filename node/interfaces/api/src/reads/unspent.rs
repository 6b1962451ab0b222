//! The unspent outputs of an asset or a key at one height, from the state.

use cairn_api_types::OutputEscrow;
use cairn_ledger::ids::{Height, OutputReference, PublicKey, TransactionId};
use cairn_query::{
    Query, StoreError, UnspentList, UnspentOutput, UnspentPart, UnspentRange,
    pruned::condition_details,
};

use super::{owners::Owners, stored::StoredTransaction};

/// So many outputs are listed without pages. As holders of an asset they have 3 MB.
pub const OUTPUTS_MAX: usize = 20_000;

/// An unspent output.
pub struct Unspent {
    /// The asset whose shares it holds.
    pub asset: TransactionId,
    /// Its transaction and index.
    pub reference: OutputReference,
    /// The number of shares.
    pub amount: u64,
    /// The public keys in its condition.
    pub public_keys: Vec<String>,
    /// Whose signatures it needs.
    pub owners: Owners,
    /// Its escrow.
    pub escrow: Option<OutputEscrow>,
}

/// Up to `most` unspent outputs of an asset, newest first, and whether these are all.
pub fn list_by_asset(
    query: &Query,
    asset: TransactionId,
    as_of: Height,
    most: usize,
) -> Result<(Vec<Unspent>, bool), StoreError> {
    let UnspentPart { mut outputs, next, .. } =
        newest(query, UnspentList::Asset(asset), as_of, most + 1)?;
    let is_complete = outputs.len() <= most && next.is_none();
    outputs.truncate(most);
    Ok((described(query, outputs)?, is_complete))
}

/// All unspent outputs with shares that list a key, newest first. `None` if it has more than `most` outputs, or if
/// finding them takes too much work.
pub fn list_by_key(
    query: &Query,
    key: &PublicKey,
    as_of: Height,
    most: usize,
) -> Result<Option<Vec<Unspent>>, StoreError> {
    let UnspentPart { mut outputs, next, .. } =
        newest(query, UnspentList::Owner(*key), as_of, most + 1)?;
    if outputs.len() > most || next.is_some() {
        return Ok(None);
    }
    let without_shares = query.assets_without_shares(&outputs)?;
    outputs.retain(|it| !without_shares.contains(&it.row.asset));
    described(query, outputs).map(Some)
}

fn newest(
    query: &Query,
    list: UnspentList,
    as_of: Height,
    most: usize,
) -> Result<UnspentPart, StoreError> {
    query.unspent_outputs(UnspentRange { list, as_of, newest_first: true, after: None, most })
}

/// The outputs of one transaction keep their own order.
fn described(query: &Query, mut outputs: Vec<UnspentOutput>) -> Result<Vec<Unspent>, StoreError> {
    outputs.chunk_by_mut(|a, b| a.place == b.place).for_each(<[_]>::reverse);
    let describe = |output: &UnspentOutput| {
        let public_keys: Vec<_> = output.row.owners.iter().map(ToString::to_string).collect();
        Ok(Unspent {
            asset: output.row.asset,
            reference: output.at,
            amount: output.row.amount,
            owners: owners_of(query, output, &public_keys)?,
            public_keys,
            escrow: query.escrow_of(output)?,
        })
    };
    outputs.iter().map(describe).collect()
}

/// Only a nested condition needs its transaction.
fn owners_of(query: &Query, output: &UnspentOutput, keys: &[String]) -> Result<Owners, StoreError> {
    if keys.len() == 1 {
        return Ok(Owners::all_of(keys));
    }
    if let Some(owners) =
        condition_details(&output.row).and_then(|it| serde_json::from_value(it).ok())
    {
        return Ok(Owners::simplified(owners));
    }
    let (stored, _) = StoredTransaction::at(query, output.place, None)?;
    let written = stored.outputs.get(output.at.index as usize);
    Ok(written.map_or_else(|| Owners::all_of(keys), |it| it.owners()))
}
