//! What a walk through a lineage needs of each transaction. The status of a part depends on up to 256 ancestors, which
//! other parts share, so these outlines are cached.

use std::{collections::HashMap, sync::Arc};

use cairn_api_types::AssetClass;
use cairn_ledger::{
    block::Place,
    class::Power,
    ids::{Height, TransactionId},
    json::{self, Strictness, Value},
};

use crate::{
    Query, StoreError,
    origin::{first_transaction, register_terms_in, terms_in},
    unreadable,
};

/// The most cached outlines. They take about 4 MB.
const CACHED_MAX: usize = 16 * 1024;

/// The outlines that were read, by the height and the index of their transactions.
pub(crate) type OutlineCache = HashMap<(Height, u32), Arc<Outline>>;

/// The ids and terms of a committed transaction that concern lineages. An erasure changes none of them.
#[derive(Debug)]
pub struct Outline {
    /// Its id.
    pub id: TransactionId,
    /// The asset that it creates, issues or transfers.
    pub asset: TransactionId,
    /// Its place.
    pub place: Place,
    /// The class of the asset that it begins.
    pub class: Option<AssetClass>,
    /// The assets from which it makes its asset.
    pub parents: Vec<TransactionId>,
    /// Whether it is an arrival or a refund.
    pub is_payout: bool,
    /// Whether it retires shares.
    pub retires: bool,
    /// Whether it is an authority's withdrawal.
    pub is_withdrawal: bool,
    /// The shares that it creates or issues, less those that it retires.
    pub issued_less_retired: i128,
    /// The shares that it locks for another ledger, less those that arrive or return by it.
    pub moved_out: i128,
    /// The size of its JSON text.
    pub size_bytes: usize,
}

impl Query {
    /// The outline of the transaction at a place that an index returned.
    pub fn outline(&self, place: Place) -> Result<Arc<Outline>, StoreError> {
        let key = (place.height, place.index);
        // A cached outline does not count once its block is pruned, so that no answer depends on earlier reads.
        let cached = self.outlines.lock().get(&key).cloned();
        if let Some(outline) = cached.filter(|_| place.height > self.pruned_to()) {
            return Ok(outline);
        }
        let outline = Arc::new(parse(&self.body_of(place)?, place)?);
        let mut outlines = self.outlines.lock();
        if outlines.len() == CACHED_MAX {
            outlines.clear();
        }
        outlines.insert(key, Arc::clone(&outline));
        Ok(outline)
    }

    /// The outline of the CREATE or the first arrival of an asset. The id must be that of an asset, such as a parent.
    pub fn first_outline(&self, asset: &TransactionId) -> Result<Option<Arc<Outline>>, StoreError> {
        first_transaction(&*self.store, asset)?.map(|place| self.outline(place)).transpose()
    }
}

fn parse(bytes: &[u8], place: Place) -> Result<Outline, StoreError> {
    let transaction =
        json::parse(bytes, Strictness::Lenient).map_err(|error| unreadable(place, error))?;
    let id = id_in(&transaction).ok_or_else(|| unreadable(place, "it has no id"))?;
    let terms = terms_in(transaction.get("metadata"));
    let authority = register_terms_in(transaction.get("metadata")).authority;
    let outputs = transaction.get("outputs").and_then(Value::as_array).unwrap_or_default();
    let amount_of = |output: &Value<'_>| output.get("amount")?.as_str()?.parse::<i128>().ok();
    let is_create = transaction.get("operation").and_then(Value::as_str) == Some("CREATE");
    let created: i128 = if is_create { outputs.iter().filter_map(amount_of).sum() } else { 0 };
    let paid_out = if terms.payout().is_some() { created } else { 0 };
    let retired = terms.retire.and_then(|index| amount_of(outputs.get(index as usize)?));
    let locked = terms.lock.as_ref().and_then(|it| amount_of(outputs.get(it.output as usize)?));
    Ok(Outline {
        id,
        asset: transaction.get("asset").and_then(id_in).or(terms.paid_asset()).unwrap_or(id),
        place,
        class: AssetClass::of(&terms),
        is_payout: terms.payout().is_some(),
        retires: terms.retire.is_some(),
        is_withdrawal: authority.is_some_and(|authority| authority.act == Power::Withdraw),
        issued_less_retired: created - paid_out - retired.unwrap_or(0),
        moved_out: locked.unwrap_or(0) - paid_out,
        parents: terms.parents,
        size_bytes: bytes.len(),
    })
}

fn id_in(object: &Value<'_>) -> Option<TransactionId> {
    object.get("id")?.as_str()?.parse().ok()
}
