//! The state of assets: their freezes, expiry, withdrawal and last revision.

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

/// Maximum number of ancestors that are checked for freezes, the nearest first. Each costs a read of its CREATE.
const ANCESTORS_MAX: usize = 256;

/// Reads the states of the assets of one answer, which has one height. It reads each class and each ancestor once.
#[derive(Clone, Debug, Default)]
pub struct StateReader {
    rules: HashMap<ClassKey, Arc<RegisterRules>>,
    /// `None` for an ancestor that is pruned.
    ancestors: HashMap<TransactionId, Option<Ancestor>>,
    /// Bytes of transactions that were read for ancestors.
    ancestor_bytes: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct ClassKey {
    name: String,
    version: u32,
}

#[derive(Clone, Debug, Default)]
struct Ancestor {
    frozen_by: Option<TransactionId>,
    parents: Vec<TransactionId>,
}

impl StateReader {
    /// The state of an asset. `None` if all its fields have their defaults, as for a statement or a declaration, and
    /// before protocol 4.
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
        self.add_frozen_ancestors(query, asset, as_of, &mut state)?;
        // A voucher has no CREATE on this shard. The registry has recorded its class at its first arrival.
        let rules = match (&asset.class, asset.home) {
            (_, Some(_)) => Arc::new(query.rules_of_asset(asset.id)?),
            (Some(class), None) => self.class_rules(query, class)?,
            (None, None) => Arc::default(),
        };
        state.decimals = rules.decimals;
        state.frozen_by = freeze_in_force(query, asset.id, asset.class.as_ref(), as_of)?;
        if rules.expires_field.is_some() {
            // Only the CREATE writes the expiry, so this read needs no height.
            let figures = query.in_registry(|registry, view| registry.figures(view, asset.id))?;
            state.expires_ms = figures.expires_ms;
        }
        // The withdrawal of a record is its last revision, which is read below.
        if !rules.records && rules.grants(Power::Withdraw) {
            state.withdrawn_by = last_withdrawal(query, asset.id, as_of)?;
        }
        if rules.records
            && let Some(last) = query.last_series_entry(Series::Revisions(asset.id), as_of)?
        {
            let record = revision_at(query, last.place, None)?.value;
            state.withdrawn_by = record.withdrawn.then_some(last.id);
            state.deleted = record.deleted;
            state.revision = Some(last.number);
            state.revision_id = Some(last.id);
            state.written_by = record.signers;
        }
        Ok((state != AssetState::default()).then_some(state))
    }

    /// The bytes that were read for ancestors since the last call.
    pub(crate) fn take_ancestor_bytes(&mut self) -> usize {
        std::mem::take(&mut self.ancestor_bytes)
    }

    fn class_rules(
        &mut self,
        query: &Query,
        class: &AssetClass,
    ) -> Result<Arc<RegisterRules>, StoreError> {
        let key = ClassKey { name: class.name.clone(), version: class.version };
        if let Some(rules) = self.rules.get(&key) {
            return Ok(Arc::clone(rules));
        }
        let rules = Arc::new(query.rules_of_class(&class.name, class.version)?);
        self.rules.insert(key, Arc::clone(&rules));
        Ok(rules)
    }

    /// Adds the frozen ancestors of an asset: the parents from which it was split, their parents, and so on.
    fn add_frozen_ancestors(
        &mut self,
        query: &Query,
        asset: &Asset,
        as_of: Height,
        state: &mut AssetState,
    ) -> Result<(), StoreError> {
        let mut unvisited = VecDeque::from(asset.parents.clone());
        let mut seen = HashSet::new();
        while let Some(id) = unvisited.pop_front() {
            if !seen.insert(id) {
                continue;
            }
            if seen.len() > ANCESTORS_MAX {
                state.parents_unchecked = true;
                break;
            }
            match self.cached_ancestor(query, id, as_of)? {
                Some(Ancestor { frozen_by, parents }) => {
                    if let Some(freeze) = frozen_by {
                        state.frozen_parents.push(FrozenParent::new(id, freeze));
                    }
                    unvisited.extend(parents);
                }
                None => state.parents_unchecked = true,
            }
        }
        Ok(())
    }

    /// `None` if the ancestor is pruned.
    fn cached_ancestor(
        &mut self,
        query: &Query,
        id: TransactionId,
        as_of: Height,
    ) -> Result<Option<Ancestor>, StoreError> {
        if let Some(ancestor) = self.ancestors.get(&id) {
            return Ok(ancestor.clone());
        }
        let ancestor = match self.read_ancestor(query, id, as_of) {
            Err(StoreError::Pruned { .. }) => None,
            result => Some(result?),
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
        // A parent always exists, because the split has retired shares of it. If its creation is pruned, this read
        // fails with `StoreError::Pruned`. So the `else` is never reached.
        let Some(place) = creation_place(query, &id, as_of)? else {
            return Ok(Ancestor::default());
        };
        let stored = StoredTransaction::read(query, place, None)?;
        self.ancestor_bytes += stored.size_bytes;
        let frozen_by = freeze_in_force(query, id, AssetClass::of(&stored.terms).as_ref(), as_of)?;
        Ok(Ancestor { frozen_by, parents: stored.terms.parents })
    }
}

/// The id of the freeze that stops an asset. A freeze counts only if the asset's rules grant the power to freeze.
/// `Query::standing` checks that, but reads the whole class, so it is called only if there is a freeze.
pub(crate) fn freeze_in_force(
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
    let last = StoredTransaction::read(query, place, None)?;
    let is_withdrawal =
        last.register.authority.is_some_and(|authority| authority.act == Power::Withdraw);
    let is_gone = is_withdrawal && is_circulating(query, &asset, as_of)? == Some(false);
    Ok(is_gone.then_some(last.id))
}
