//! An asset, and its transactions in chain order.

use std::{collections::HashMap, sync::Arc};

use cairn_api_types::{
    Action, Asset, AssetClass, AssetHome, AssetKind, DecisionTime, Raw, Reference, Step, StepInput,
    StepOutput, erasures::Erased,
};
use cairn_ledger::{
    block::Place,
    ids::{Height, TransactionId},
    link::Move,
    register::RegisterTerms,
    terms::Terms,
    transaction::Operation,
};
use cairn_query::{AssetRange, Query, StoreError};

use super::{
    PAGE_BYTES_MAX,
    catalog::parsed_at,
    owners::Owners,
    stored::{Output, StoredTransaction, decision_time},
};
use crate::{Api, error::ApiError, v2::parameters::stored};

/// A transaction of an asset: a [`Step`], with the conditions of its inputs and outputs.
#[derive(Debug)]
pub struct AssetTransaction {
    /// The transaction's id.
    pub id: TransactionId,
    /// Its operation.
    pub operation: Operation,
    /// The asset that it creates, issues or transfers.
    pub asset: TransactionId,
    /// The home of that asset, if it is a voucher.
    pub home: Option<AssetHome>,
    /// The move of which it is the lock, the arrival or the refund.
    pub moved: Option<Move>,
    /// The terms in its metadata.
    pub terms: Terms,
    /// The terms of a register among them.
    pub register: RegisterTerms,
    /// Its block and time.
    pub decided: DecisionTime,
    /// Its metadata.
    pub metadata: Raw,
    /// The erasure of its data.
    pub erased: Option<Erased>,
    /// Its inputs, each with the owners whose signatures it needed.
    pub inputs: Vec<(StepInput, Owners)>,
    /// Its outputs, each with the owners whose signatures it needs.
    pub outputs: Vec<(StepOutput, Owners)>,
}

impl From<AssetTransaction> for Step {
    fn from(transaction: AssetTransaction) -> Self {
        let AssetTransaction {
            id,
            operation,
            asset,
            home,
            moved,
            terms,
            register: _,
            decided,
            metadata,
            erased,
            inputs,
            outputs,
        } = transaction;
        let inputs = inputs.into_iter().map(|(input, _)| input).collect();
        let outputs = outputs.into_iter().map(|(output, _)| output).collect();
        Self {
            id,
            operation: operation.into(),
            decided,
            metadata,
            erased,
            inputs,
            outputs,
            asset_id: Some(asset),
            home,
            move_id: moved.map(|it| it.id()),
            action: Action::of(&terms),
            files: terms.files.into_iter().map(Into::into).collect(),
        }
    }
}

/// The height of the response: the requested one, once it is stored, or that of the last block.
pub async fn resolve_height(api: &Arc<Api>, wanted: Option<Height>) -> Result<Height, ApiError> {
    let Some(wanted) = wanted else { return Ok(api.latest()) };
    crate::certified::select(wanted)?;
    stored(api, wanted).await?;
    Ok(wanted)
}

/// Where the asset was created or first arrived, if that was at or before `as_of`.
pub fn creation_place(
    query: &Query,
    id: &TransactionId,
    as_of: Height,
) -> Result<Option<Place>, StoreError> {
    // An id that is not an asset's has no transactions here, even if it is the id of a transaction.
    let first = AssetRange { to: as_of, newest_first: false, after: None, most: 1 };
    Ok(query.transactions_along(id, &first)?.first().copied())
}

/// The asset that the transaction at `place` created, and the size of that transaction in bytes.
pub fn created_at(
    query: &Query,
    place: Place,
    body: Option<&Arc<[u8]>>,
) -> Result<(Asset, usize), StoreError> {
    let (stored, bytes) = StoredTransaction::at(query, place, body)?;
    Ok((asset_of(query, place, stored)?, bytes.len()))
}

/// The same from the parsed transaction.
pub(super) fn asset_of(
    query: &Query,
    place: Place,
    mut stored: StoredTransaction,
) -> Result<Asset, StoreError> {
    let created = decision_time(query, place)?;
    let home = AssetHome::of(&stored.terms);
    let (id, issuers, amount, metadata) = match home {
        Some(_) => (stored.asset(), Vec::new(), 0, None),
        None => (stored.id, stored.signers(), stored.amount(), stored.metadata.take()),
    };
    let terms = std::mem::take(&mut stored.terms);
    Ok(Asset {
        id,
        home,
        erased: stored.erased.take(),
        data: stored.data(),
        metadata,
        issuers,
        amount: amount.to_string(),
        created,
        kind: AssetKind::of(&terms),
        class: AssetClass::of(&terms),
        about: terms.about,
        parents: terms.parents,
        files: terms.files.into_iter().map(Into::into).collect(),
    })
}

/// Whether an asset has an unspent output on this ledger. `None` if its newest transactions do not tell.
pub fn is_circulating(
    query: &Query,
    id: &TransactionId,
    as_of: Height,
) -> Result<Option<bool>, StoreError> {
    // The last transaction tells, unless it retires or locks all that it spends.
    let mut after = None;
    let mut bytes = 0;
    while bytes < PAGE_BYTES_MAX / 16 {
        let previous = AssetRange { to: as_of, newest_first: true, after, most: 1 };
        let Some(place) = query.transactions_along(id, &previous)?.pop() else {
            return Ok(Some(false));
        };
        let (stored, body) = StoredTransaction::at(query, place, None)?;
        let spenders = query.spenders(stored.references(), as_of)?;
        let mut outputs = stored.outputs.iter().zip(spenders);
        if outputs.any(|(it, spender)| spender.is_none() && !it.retired && it.moved_to.is_none()) {
            return Ok(Some(true));
        }
        (after, bytes) = (Some(place), bytes + body.len());
    }
    Ok(None)
}

/// Transactions of an asset, and the place of the last one if there are more.
type SomeTransactions = (Vec<AssetTransaction>, Option<Place>);

/// The transactions of an asset, fewer than `range.most`. `None` if there is no such asset.
pub fn read_history(
    query: &Query,
    id: &TransactionId,
    range: &AssetRange,
) -> Result<Option<SomeTransactions>, StoreError> {
    let as_of = range.to;
    if creation_place(query, id, as_of)?.is_none() {
        return Ok(None);
    }
    let places = query.transactions_along(id, range)?;
    let mut reading = PageReader { query, as_of, amounts: HashMap::new(), bytes: 0 };
    let mut items = Vec::new();
    for (row, place) in places.iter().enumerate() {
        if row + 1 == range.most || reading.bytes > PAGE_BYTES_MAX {
            return Ok(Some((items, Some(places[row - 1]))));
        }
        items.push(reading.step(*place)?);
    }
    Ok(Some((items, None)))
}

/// The transaction at a place, with the amounts that it spends.
pub fn transaction_at(
    query: &Query,
    place: Place,
    as_of: Height,
) -> Result<AssetTransaction, StoreError> {
    Ok(measured_at(query, place, as_of)?.0)
}

/// The same as [`transaction_at`], with the number of bytes that were read for it.
pub(crate) fn measured_at(
    query: &Query,
    place: Place,
    as_of: Height,
) -> Result<(AssetTransaction, usize), StoreError> {
    let mut reading = PageReader { query, as_of, amounts: HashMap::new(), bytes: 0 };
    Ok((reading.step(place)?, reading.bytes))
}

/// Reads the transactions of a page, and keeps the amounts of outputs that later ones spend, with their
/// owners.
struct PageReader<'a> {
    query: &'a Query,
    as_of: Height,
    amounts: HashMap<TransactionId, Vec<(String, Owners)>>,
    /// Bytes read so far.
    bytes: usize,
}

impl PageReader<'_> {
    fn read(&mut self, place: Place) -> Result<StoredTransaction, StoreError> {
        let (stored, bytes) = StoredTransaction::at(self.query, place, None)?;
        self.bytes += bytes.len();
        let amounts = stored.outputs.iter().map(|output| (output.amount.clone(), output.owners()));
        self.amounts.insert(stored.id, amounts.collect());
        Ok(stored)
    }

    fn step(&mut self, place: Place) -> Result<AssetTransaction, StoreError> {
        let stored = self.read(place)?;
        let decided = decision_time(self.query, place)?;
        let spenders = self.query.spenders(stored.references(), self.as_of)?;
        let asset = stored.asset();
        let moved = match Action::of(&stored.terms) {
            Some(Action::Move | Action::Arrive | Action::Refund) => {
                parsed_at(self.query, place)?.moved().cloned()
            }
            _ => None,
        };
        let StoredTransaction {
            id,
            operation,
            terms,
            register,
            metadata,
            erased,
            inputs,
            outputs,
            ..
        } = stored;
        let mut shown = Vec::with_capacity(inputs.len());
        for input in inputs {
            let spent = match &input.fulfills {
                Some(output) => self.amount_of(output)?,
                None => None,
            };
            let (amount, owners) = spent.unzip();
            let owners_before = input.owners_before;
            let fulfills = input.fulfills;
            let owners = owners.unwrap_or_else(|| Owners::all_of(&owners_before));
            shown.push((StepInput { owners_before, fulfills, amount }, owners));
        }
        let outputs = (0..).zip(outputs).zip(spenders).map(|((output_index, output), spent_by)| {
            let owners = output.owners();
            let Output { public_keys, amount, retired, moved_to, escrow, .. } = output;
            (
                StepOutput {
                    output_index,
                    public_keys,
                    amount,
                    spent_by,
                    retired,
                    moved_to,
                    escrow,
                },
                owners,
            )
        });
        Ok(AssetTransaction {
            id,
            operation,
            asset,
            home: self.query.home_of(asset)?,
            moved,
            terms,
            register,
            decided,
            metadata,
            erased,
            inputs: shown,
            outputs: outputs.collect(),
        })
    }

    fn amount_of(&mut self, output: &Reference) -> Result<Option<(String, Owners)>, StoreError> {
        if !self.amounts.contains_key(&output.transaction_id) {
            // The spent output belongs to an earlier transaction, which is committed.
            if let Some(place) = self.query.committed_at(&output.transaction_id, self.as_of)? {
                self.read(place)?;
            }
        }
        let amounts = self.amounts.get(&output.transaction_id);
        Ok(amounts.and_then(|amounts| amounts.get(output.output_index as usize)).cloned())
    }
}
