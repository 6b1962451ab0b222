//! The state of assets: what has ended or stops them, and who wrote their data.

use std::{
    collections::{HashMap, HashSet, VecDeque},
    sync::Arc,
};

use cairn_api_types::{
    Asset, AssetClass, AssetKind,
    registers::{AssetState, FrozenParent},
};
use cairn_ledger::{
    class::{Power, RegisterRules},
    ids::{Height, TransactionId},
    register::Series,
    terms::Subject,
};
use cairn_query::{AssetRange, Query, StoreError};

use super::{
    assets::{creation_place, is_circulating},
    records::revision_at,
    stored::StoredTransaction,
};

/// Ancestors that are checked for freezes, the nearest first. Each costs a read of its CREATE.
const ANCESTORS_MAX: usize = 256;

/// Reads the states of the assets of one answer, which has one height. It reads each class and each ancestor once.
#[derive(Debug, Default)]
pub struct StateReader {
    rules: HashMap<(String, u32), Arc<RegisterRules>>,
    /// `None` for an ancestor that is pruned.
    ancestors: HashMap<TransactionId, Option<Ancestor>>,
    /// Bytes of transactions that were read for ancestors.
    bytes: usize,
}

#[derive(Clone, Debug, Default)]
struct Ancestor {
    frozen_by: Option<TransactionId>,
    parents: Vec<TransactionId>,
}

impl StateReader {
    /// The state of an asset. `None` if there is nothing to say.
    pub fn state(
        &mut self,
        query: &Query,
        asset: &Asset,
        as_of: Height,
    ) -> Result<Option<AssetState>, StoreError> {
        if asset.kind != AssetKind::Asset || !query.history().rules().has_registers() {
            return Ok(None);
        }
        let mut state = AssetState::default();
        self.check_ancestors(query, asset, as_of, &mut state)?;
        let rules = match (&asset.class, asset.home) {
            (_, Some(_)) => Arc::new(query.rules_of_asset(asset.id)?),
            (Some(class), None) => self.rules(query, class)?,
            (None, None) => Arc::default(),
        };
        state.decimals = rules.decimals;
        state.frozen_by = freeze_of(query, asset.id, asset.class.as_ref(), as_of)?;
        if rules.expires_field.is_some() {
            let figures = query.in_registry(|registry, view| registry.figures(view, asset.id))?;
            state.expires_ms = figures.expires_ms;
        }
        if !rules.records && rules.grants(Power::Withdraw) {
            state.withdrawn_by = last_withdrawal(query, asset.id, as_of)?;
        }
        if rules.records
            && let Some(last) = query.last_series_entry(Series::Revisions(asset.id), as_of)?
        {
            let (record, _) = revision_at(query, last.place, None)?;
            state.withdrawn_by = record.withdrawn.then_some(last.id);
            state.deleted = record.deleted;
            state.revision = Some(last.number);
            state.revision_id = Some(last.id);
            state.written_by = record.signers;
        }
        Ok(Some(state).filter(|it| *it != AssetState::default()))
    }

    /// The bytes that were read for ancestors since the last call.
    pub(crate) fn take_bytes(&mut self) -> usize {
        std::mem::take(&mut self.bytes)
    }

    fn rules(
        &mut self,
        query: &Query,
        class: &AssetClass,
    ) -> Result<Arc<RegisterRules>, StoreError> {
        let version = (class.name.clone(), class.version);
        if let Some(known) = self.rules.get(&version) {
            return Ok(Arc::clone(known));
        }
        let rules = Arc::new(query.rules_of_class(&class.name, class.version)?);
        self.rules.insert(version, Arc::clone(&rules));
        Ok(rules)
    }

    fn check_ancestors(
        &mut self,
        query: &Query,
        asset: &Asset,
        as_of: Height,
        state: &mut AssetState,
    ) -> Result<(), StoreError> {
        let mut waiting = VecDeque::from(asset.parents.clone());
        let mut seen = HashSet::new();
        while let Some(id) = waiting.pop_front() {
            if !seen.insert(id) {
                continue;
            }
            if seen.len() > ANCESTORS_MAX {
                state.parents_unchecked = true;
                break;
            }
            match self.ancestor(query, id, as_of)? {
                Some(Ancestor { frozen_by, parents }) => {
                    state.frozen_parents.extend(frozen_by.map(|it| FrozenParent::new(id, it)));
                    waiting.extend(parents);
                }
                None => state.parents_unchecked = true,
            }
        }
        Ok(())
    }

    fn ancestor(
        &mut self,
        query: &Query,
        id: TransactionId,
        as_of: Height,
    ) -> Result<Option<Ancestor>, StoreError> {
        if let Some(known) = self.ancestors.get(&id) {
            return Ok(known.clone());
        }
        let ancestor = match self.read_ancestor(query, id, as_of) {
            Err(StoreError::Pruned { .. }) => None,
            read => Some(read?),
        };
        self.ancestors.insert(id, ancestor.clone());
        Ok(ancestor)
    }

    fn read_ancestor(
        &mut self,
        query: &Query,
        id: TransactionId,
        as_of: Height,
    ) -> Result<Ancestor, StoreError> {
        let Some(place) = creation_place(query, &id, as_of)? else {
            return Ok(Ancestor::default());
        };
        let (stored, body) = StoredTransaction::at(query, place, None)?;
        self.bytes += body.len();
        let frozen_by = freeze_of(query, id, AssetClass::of(&stored.terms).as_ref(), as_of)?;
        Ok(Ancestor { frozen_by, parents: stored.terms.parents })
    }
}

/// The freeze of an asset that is in force. It reads the class only for an asset that has one.
pub(crate) fn freeze_of(
    query: &Query,
    asset: TransactionId,
    class: Option<&AssetClass>,
    as_of: Height,
) -> Result<Option<TransactionId>, StoreError> {
    match class {
        Some(class) if query.freezes(&class.name, Subject::Asset(asset), as_of)?.frozen => {
            Ok(query.standing(asset, as_of)?.frozen_by)
        }
        Some(_) | None => Ok(None),
    }
}

/// The last transaction of an asset, if it is a withdrawal that has left no share.
fn last_withdrawal(
    query: &Query,
    asset: TransactionId,
    as_of: Height,
) -> Result<Option<TransactionId>, StoreError> {
    let newest = AssetRange { to: as_of, newest_first: true, after: None, most: 1 };
    let Some(place) = query.transactions_along(&asset, &newest)?.pop() else { return Ok(None) };
    let (last, _) = StoredTransaction::at(query, place, None)?;
    let is_withdrawal = last.register.authority.is_some_and(|it| it.act == Power::Withdraw);
    let is_gone = is_withdrawal && is_circulating(query, &asset, as_of)? == Some(false);
    Ok(is_gone.then_some(last.id))
}
