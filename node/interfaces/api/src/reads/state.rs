//! The state and the status of assets and attestations: their freezes, expiry, end and last revision, and those of the
//! assets from which they were made.

use std::{
    collections::{HashMap, HashSet, VecDeque},
    sync::Arc,
};

use cairn_api_types::{
    Asset, AssetClass, AssetKind,
    accounts::BalanceEntry,
    registers::{AssetState, AssetStatus, FrozenParent},
};
use cairn_base::clock;
use cairn_ledger::{
    class::{Power, RegisterRules},
    ids::{Height, OutputReference, TransactionId},
    register::Series,
    registry::Kind,
    terms::Subject,
};
use cairn_query::{AssetRange, Outline, Query, StoreError, UnspentList, UnspentRange};

use super::{
    assets::{Circulation, circulation},
    records::revision_at,
    stored::StoredTransaction,
    unspent,
};
use crate::{Api, certified};

/// Maximum number of ancestors that are checked for freezes, the nearest first. Each costs about three lookups.
const ANCESTORS_MAX: usize = 256;

/// Reads the states of the assets of one answer, which has one height. It reads each class and each ancestor once.
#[derive(Clone, Debug, Default)]
pub struct StateReader {
    answer: Answer,
    rules: HashMap<ClassKey, Arc<RegisterRules>>,
    /// `None` for an ancestor that is pruned.
    ancestors: HashMap<TransactionId, Option<Ancestor>>,
    /// Bytes of transactions that were read for ancestors.
    ancestor_bytes: usize,
}

/// All validators must give the same bytes for a certified answer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Answer {
    #[default]
    Ordinary,
    /// It goes by the time of its block.
    Certified,
    /// In protocol 6, the signed bytes have no recall and no expiry of an ancestor, and only the last transaction of an
    /// asset can make it withdrawn.
    CertifiedInProtocol6,
    /// Before protocol 6, the signed bytes have no status.
    CertifiedWithoutStatus,
}

/// The state and the status of an asset or an attestation.
#[derive(Clone, Debug, Default)]
pub struct Judged {
    /// `None` if all its fields have their defaults.
    pub state: Option<AssetState>,
    /// `None` for a declaration, a freeze and a handover.
    pub status: Option<AssetStatus>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct ClassKey {
    name: String,
    version: u32,
}

#[derive(Clone, Debug)]
struct Ancestor {
    creation: Arc<Outline>,
    frozen_by: Option<TransactionId>,
    is_withdrawn: bool,
    /// Whether it may have been withdrawn on another shard.
    is_elsewhere: bool,
    expires_ms: Option<u64>,
}

impl StateReader {
    /// The reader for the request that this task answers.
    pub(crate) fn for_request(api: &Api) -> Self {
        let protocol = api.query.history().rules();
        let answer = match certified::pinned_height() {
            None => Answer::Ordinary,
            Some(_) if protocol.has_recalls() => Answer::Certified,
            Some(_) if protocol.certifies_status() => Answer::CertifiedInProtocol6,
            Some(_) => Answer::CertifiedWithoutStatus,
        };
        Self { answer, ..Self::default() }
    }

    /// Sets the `state` and the `status` of an asset.
    pub(crate) fn add_status(
        &mut self,
        query: &Query,
        asset: &mut Asset,
        as_of: Height,
    ) -> Result<(), StoreError> {
        let Judged { state, status } = self.judge(query, asset, as_of)?;
        (asset.state, asset.status) = (state, status);
        Ok(())
    }

    /// The state and the status of an asset or an attestation.
    pub fn judge(
        &mut self,
        query: &Query,
        asset: &Asset,
        as_of: Height,
    ) -> Result<Judged, StoreError> {
        match asset.kind {
            AssetKind::Asset => {
                let state = self.asset_state(query, asset, as_of)?;
                // An authority may have withdrawn it on another shard.
                let is_elsewhere = state.moved_away
                    && self.is_complete()
                    && query.rules_of_asset(asset.id)?.grants(Power::Withdraw)
                    && query.ending(asset.id, as_of)?.is_elsewhere;
                let mut judged = self.with_status(query, state, as_of)?;
                if is_elsewhere && judged.status == Some(AssetStatus::InForce) {
                    judged.status = Some(AssetStatus::Unchecked);
                }
                Ok(judged)
            }
            AssetKind::Statement => self.judge_attestation(query, asset.id, as_of),
            _ => Ok(Judged::default()),
        }
    }

    /// The same for a statement, by its id. It reads a block only if the statement has ended.
    pub fn judge_attestation(
        &self,
        query: &Query,
        id: TransactionId,
        as_of: Height,
    ) -> Result<Judged, StoreError> {
        let (kind, figures) = query
            .in_registry(|registry, view| (registry.kind(view, id), registry.figures(view, id)))?;
        if !matches!(kind, Kind::Statement) || !self.has_status() {
            return Ok(Judged::default());
        }
        // An allowance ends in other ways, and has a route of its own.
        if query.in_registry(|registry, view| registry.granted_allowance(view, id))?.is_some() {
            return Ok(Judged::default());
        }
        let mut state = AssetState::default();
        state.expires_ms = figures.expires_ms;
        let output = OutputReference { transaction: id, index: 0 };
        if let Some(end) = query.spenders(vec![output], as_of)?.remove(0) {
            let rules =
                query.in_registry(|registry, view| registry.rules_of_attestation(view, id))?;
            if rules.is_some_and(|rules| rules.grants(Power::Withdraw))
                && let Some(place) = query.committed_at(&end, as_of)?
                && StoredTransaction::read(query, place, None)?.register.authority.is_some()
            {
                state.withdrawn_by = Some(end);
            }
            state.retired = state.withdrawn_by.is_none();
        }
        self.with_status(query, state, as_of)
    }

    /// Whether an attestation is in force. It reads no block.
    pub(crate) fn is_in_force(
        &self,
        query: &Query,
        attestation: TransactionId,
        as_of: Height,
    ) -> Result<bool, StoreError> {
        let output = OutputReference { transaction: attestation, index: 0 };
        Ok(query.spenders(vec![output], as_of)?[0].is_none()
            && self.judge_attestation(query, attestation, as_of)?.status
                == Some(AssetStatus::InForce))
    }

    /// The status of the shares in a balance. A balance needs no block, so it neither fails nor waits for one.
    pub(crate) fn status_of_balance(
        &mut self,
        query: &Query,
        entry: &BalanceEntry,
        as_of: Height,
    ) -> Result<Option<AssetStatus>, StoreError> {
        // Validators that prune sign a certified balance too.
        if self.answer != Answer::Ordinary {
            return Ok(None);
        }
        let mut state = AssetState::default();
        (state.frozen_by, state.expires_ms) = (entry.frozen_by, entry.expires_ms);
        let mut judge = || {
            if query.history().rules().has_registers()
                && let Some(place) = query.committed_at(&entry.balance.asset_id, as_of)?
            {
                if place.height <= query.dropped_to() {
                    state.parents_unchecked = true;
                } else {
                    self.add_ancestors(query, &query.outline(place)?.parents, as_of, &mut state)?;
                }
            }
            self.status(query, &state, as_of)
        };
        match judge() {
            Err(
                StoreError::Pruned { .. } | StoreError::Unreachable(_) | StoreError::Damaged { .. },
            ) => {
                state.parents_unchecked = true;
                Ok(Some(state.status(clock::unix_ms())))
            }
            status => status.map(Some),
        }
    }

    /// The bytes that were read for ancestors since the last call.
    pub(crate) fn take_ancestor_bytes(&mut self) -> usize {
        std::mem::take(&mut self.ancestor_bytes)
    }

    fn has_status(&self) -> bool {
        self.answer != Answer::CertifiedWithoutStatus
    }

    /// Whether the answer may have what the validators of protocol 6 do not sign.
    pub(crate) fn is_complete(&self) -> bool {
        matches!(self.answer, Answer::Ordinary | Answer::Certified)
    }

    fn with_status(
        &self,
        query: &Query,
        state: AssetState,
        as_of: Height,
    ) -> Result<Judged, StoreError> {
        let status = self.has_status().then(|| self.status(query, &state, as_of)).transpose()?;
        Ok(Judged { state: (state != AssetState::default()).then_some(state), status })
    }

    /// An answer about the last block goes by the clock, because that block can be days old on an idle chain.
    fn status(
        &self,
        query: &Query,
        state: &AssetState,
        as_of: Height,
    ) -> Result<AssetStatus, StoreError> {
        if state.expires_ms.is_none() {
            return Ok(state.status(0));
        }
        let is_present = self.answer == Answer::Ordinary && as_of >= query.height();
        let clock_ms = if is_present { clock::unix_ms() } else { 0 };
        Ok(state.status(query.time_of(as_of)?.max(clock_ms)))
    }

    fn asset_state(
        &mut self,
        query: &Query,
        asset: &Asset,
        as_of: Height,
    ) -> Result<AssetState, StoreError> {
        let mut state = AssetState::default();
        let protocol = query.history().rules();
        let mut rules = Arc::<RegisterRules>::default();
        if protocol.has_registers() {
            // A voucher has no CREATE on this shard. The registry has recorded its class at its first arrival.
            match (&asset.class, asset.home) {
                (_, Some(_)) => rules = Arc::new(query.rules_of_asset(asset.id)?),
                (Some(class), None) => rules = self.class_rules(query, class)?,
                (None, None) => {}
            }
            state.decimals = rules.decimals;
            state.frozen_by = freeze_in_force(query, asset.id, asset.class.as_ref(), as_of)?;
        }
        if rules.expires_field.is_some() {
            // Only the CREATE writes the expiry, so this read needs no height.
            let figures = query.in_registry(|registry, view| registry.figures(view, asset.id))?;
            state.expires_ms = figures.expires_ms;
        }
        if protocol.has_registers() {
            self.add_ancestors(query, &asset.parents, as_of, &mut state)?;
        }
        if let Some(freeze) = state.frozen_by.filter(|_| self.is_complete()) {
            state.recall = query.recall_of(&freeze)?;
        }
        if rules.records {
            if let Some(last) = query.last_series_entry(Series::Revisions(asset.id), as_of)? {
                let record = revision_at(query, last.place, None)?.value;
                state.withdrawn_by = record.withdrawn.then_some(last.id);
                state.deleted = record.deleted;
                state.revision = Some(last.number);
                state.revision_id = Some(last.id);
                state.written_by = record.signers;
            }
        } else if protocol.has_terms() && (self.has_status() || rules.grants(Power::Withdraw)) {
            match self.end_of(query, asset.id, as_of)? {
                Some(End::Withdrawn(withdrawal)) => state.withdrawn_by = Some(withdrawal),
                Some(End::Retired) => state.retired = self.has_status(),
                Some(End::MovedAway) => state.moved_away = self.has_status(),
                None => {}
            }
        }
        Ok(state)
    }

    /// How the last shares of an asset have left this ledger; `None` while it has some.
    fn end_of(
        &self,
        query: &Query,
        asset: TransactionId,
        as_of: Height,
    ) -> Result<Option<End>, StoreError> {
        // Most assets circulate. Their list of unspent outputs shows that without a block, and in few calls to TiKV.
        let first = UnspentRange::first(UnspentList::Asset(asset), as_of, 1);
        match query.unspent_part(&UnspentRange { newest_first: true, ..first }) {
            Ok(part) if !part.outputs.is_empty() => return Ok(None),
            Ok(_) | Err(StoreError::Pruned { .. }) => {}
            Err(error) => return Err(error),
        }
        let has_moved = match circulation(query, &asset, as_of)? {
            Circulation::Some => return Ok(None),
            Circulation::None { has_moved } => has_moved,
            Circulation::Unknown if !self.has_status() => return Ok(None),
            Circulation::Unknown => {
                if !unspent::list_by_asset(query, asset, as_of, 0)?.is_complete {
                    return Ok(None);
                }
                query.is_linked()? && !query.rules_of_asset(asset)?.stays_at_home()
            }
        };
        let mut withdrawal = last_withdrawal(query, asset, as_of)?;
        if withdrawal.is_none()
            && self.is_complete()
            && query.rules_of_asset(asset)?.grants(Power::Withdraw)
        {
            withdrawal = query.ending(asset, as_of)?.withdrawal;
        }
        Ok(Some(match withdrawal {
            Some(withdrawal) => End::Withdrawn(withdrawal),
            None if has_moved => End::MovedAway,
            None => End::Retired,
        }))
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

    /// Adds the frozen and the withdrawn ones among these parents, their parents, and so on, and an earlier expiry.
    fn add_ancestors(
        &mut self,
        query: &Query,
        parents: &[TransactionId],
        as_of: Height,
        state: &mut AssetState,
    ) -> Result<(), StoreError> {
        let mut unvisited = VecDeque::from(parents.to_vec());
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
                Some(Ancestor { creation, frozen_by, is_withdrawn, is_elsewhere, expires_ms }) => {
                    // The parents of a voucher stay at its home.
                    state.parents_unchecked |= creation.is_payout && self.has_status();
                    state.parents_unchecked |= is_elsewhere;
                    if let Some(freeze) = frozen_by {
                        state.frozen_parents.push(FrozenParent::new(id, freeze));
                    }
                    if is_withdrawn {
                        state.withdrawn_parents.push(id);
                    }
                    if expires_ms.is_some_and(|ms| state.expires_ms.is_none_or(|own| ms < own)) {
                        (state.expires_ms, state.expires_with) = (expires_ms, Some(id));
                    }
                    unvisited.extend(&creation.parents);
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
            result => result?,
        };
        self.ancestors.insert(id, ancestor.clone());
        Ok(ancestor)
    }

    fn read_ancestor(
        &mut self,
        query: &Query,
        id: TransactionId,
        as_of: Height,
    ) -> Result<Option<Ancestor>, StoreError> {
        let Some(creation) = query.first_outline(&id)? else { return Ok(None) };
        // The size counts also if the outline was cached, so that a page ends at the same row on every validator.
        self.ancestor_bytes += creation.size_bytes;
        let frozen_by = freeze_in_force(query, id, creation.class.as_ref(), as_of)?;
        let rules = match &creation.class {
            Some(class) if self.has_status() => self.class_rules(query, class)?,
            Some(_) | None => Arc::default(),
        };
        let (is_withdrawn, is_elsewhere) = if !rules.grants(Power::Withdraw) {
            (false, false)
        } else if self.is_complete() {
            let ending = query.ending(id, as_of)?;
            (ending.withdrawal.is_some(), ending.is_elsewhere)
        } else {
            let is_last = last_withdrawal(query, id, as_of)?.is_some();
            (is_last && self.end_of(query, id, as_of)?.is_some(), false)
        };
        let mut expires_ms = None;
        if rules.expires_field.is_some() && self.is_complete() {
            expires_ms = query.in_registry(|registry, view| registry.figures(view, id))?.expires_ms;
        }
        Ok(Some(Ancestor { creation, frozen_by, is_withdrawn, is_elsewhere, expires_ms }))
    }
}

enum End {
    Retired,
    Withdrawn(TransactionId),
    MovedAway,
}

/// The last transaction of an asset, if it is an authority's withdrawal.
fn last_withdrawal(
    query: &Query,
    asset: TransactionId,
    as_of: Height,
) -> Result<Option<TransactionId>, StoreError> {
    let newest = AssetRange { to: as_of, newest_first: true, after: None, most: 1 };
    let Some(place) = query.transactions_along(&asset, &newest)?.pop() else { return Ok(None) };
    let last = query.outline(place)?;
    Ok(last.is_withdrawal.then_some(last.id))
}

/// The id of the freeze that stops an asset. A freeze counts only if the asset's rules grant the power to freeze.
pub(crate) fn freeze_in_force(
    query: &Query,
    asset: TransactionId,
    class: Option<&AssetClass>,
    as_of: Height,
) -> Result<Option<TransactionId>, StoreError> {
    let Some(class) = class else { return Ok(None) };
    let freezes = query.freezes(&class.name, Subject::Asset(asset), as_of)?;
    let is_frozen = freezes.frozen && query.accepted_rules(asset, as_of)?.grants(Power::Freeze);
    Ok(freezes.id.filter(|_| is_frozen))
}
