//! The unspent outputs of an asset or a key at one height, from the state.

use cairn_api_types::OutputEscrow;
use cairn_ledger::ids::{Height, OutputReference, PublicKey, TransactionId};
use cairn_query::{
    Query, StoreError, UnspentList, UnspentOutput, UnspentPart, UnspentRange,
    pruned::condition_details,
};

use super::{owners::Owners, stored::StoredTransaction};

/// Maximum number of outputs in a list without pages. This many holders of an asset take 3 MB.
pub const OUTPUTS_MAX: usize = 20_000;

/// The number of unspent outputs that are shown with an asset, unless the request asks for another.
pub(crate) const HOLDERS_DEFAULT: usize = 100;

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
    /// The escrow that holds it.
    pub escrow: Option<OutputEscrow>,
}

/// The newest unspent outputs of an asset.
pub struct AssetOutputs {
    /// The outputs, newest first.
    pub outputs: Vec<Unspent>,
    /// Whether the asset has no further unspent outputs.
    pub is_complete: bool,
}

/// Lists up to `limit` unspent outputs of an asset.
pub fn list_by_asset(
    query: &Query,
    asset: TransactionId,
    as_of: Height,
    limit: usize,
) -> Result<AssetOutputs, StoreError> {
    let UnspentPart { mut outputs, next, .. } =
        read_newest(query, UnspentList::Asset(asset), as_of, limit + 1)?;
    // One output more than the limit shows that there are more. At an old height the read may also end early, which
    // only `next` shows.
    let is_complete = outputs.len() <= limit && next.is_none();
    outputs.truncate(limit);
    Ok(AssetOutputs { outputs: describe_outputs(query, outputs)?, is_complete })
}

/// All unspent outputs that list a key, newest first, except those of statements and declarations, which hold no
/// shares. `None` if the key has more than `limit` outputs of any kind, or if finding them takes too much work.
pub fn list_by_key(
    query: &Query,
    key: &PublicKey,
    as_of: Height,
    limit: usize,
) -> Result<Option<Vec<Unspent>>, StoreError> {
    let UnspentPart { mut outputs, next, .. } =
        read_newest(query, UnspentList::Owner(*key), as_of, limit + 1)?;
    if outputs.len() > limit || next.is_some() {
        return Ok(None);
    }
    let without_shares = query.assets_without_shares(&outputs)?;
    outputs.retain(|output| !without_shares.contains(&output.row.asset));
    describe_outputs(query, outputs).map(Some)
}

fn read_newest(
    query: &Query,
    list: UnspentList,
    as_of: Height,
    limit: usize,
) -> Result<UnspentPart, StoreError> {
    query.unspent_outputs(UnspentRange {
        list,
        as_of,
        newest_first: true,
        after: None,
        most: limit,
    })
}

fn describe_outputs(
    query: &Query,
    mut outputs: Vec<UnspentOutput>,
) -> Result<Vec<Unspent>, StoreError> {
    // The transactions stay newest first, but the outputs of each get the order of their indexes.
    for of_one_transaction in outputs.chunk_by_mut(|left, right| left.place == right.place) {
        of_one_transaction.reverse();
    }
    let _scope = query.rehearse(&outputs, |output| query.escrow_of(output));
    let mut described = Vec::with_capacity(outputs.len());
    for output in &outputs {
        let public_keys: Vec<_> = output.row.owners.iter().map(ToString::to_string).collect();
        described.push(Unspent {
            asset: output.row.asset,
            reference: output.at,
            amount: output.row.amount,
            owners: read_owners(query, output, &public_keys)?,
            public_keys,
            escrow: query.escrow_of(output)?,
        });
    }
    Ok(described)
}

/// Reads the transaction only for a nested condition, whose details the state does not have.
fn read_owners(
    query: &Query,
    output: &UnspentOutput,
    keys: &[String],
) -> Result<Owners, StoreError> {
    if keys.len() == 1 {
        return Ok(Owners::all_of(keys));
    }
    if let Some(details) = condition_details(&output.row)
        && let Ok(owners) = serde_json::from_value::<Owners>(details)
    {
        return Ok(owners.simplified());
    }
    let stored = StoredTransaction::read(query, output.place, None)?;
    match stored.outputs.get(output.at.index as usize) {
        Some(stored_output) => Ok(stored_output.owners()),
        // The state's row was made from an output of this transaction, so this arm is never reached.
        None => Ok(Owners::all_of(keys)),
    }
}
