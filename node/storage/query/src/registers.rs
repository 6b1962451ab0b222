//! Reads the series of registers at a height: revisions, claims, freezes and handovers. They need the state alone.
//!
//! A *register* is a class with further rules, such as records that can be revised, or assets that can be frozen. A
//! [`Series`] is a numbered list of entries in the registry, one for each such event. A *claim* is the entry with which
//! a record takes a unique value. Entries are only added, so the state at an old height is a prefix of each series.

use cairn_api_types::registers::{Freezes, Standing};
use cairn_ledger::{
    block::Place,
    class::{Authority, Power, RegisterRules},
    ids::{Height, OutputReference, PublicKey, TransactionId},
    register::{Series, deletion_key, holding_key},
    registry::class_key,
    terms::Subject,
};
use cairn_store::{Located, StoreReader};

use crate::{Query, StoreError, as_of::last_where, registry::in_registry};

/// An entry of a series.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SeriesEntry {
    /// Its number, from 1.
    pub number: u32,
    /// The transaction that has written it.
    pub id: TransactionId,
    /// The place of that transaction.
    pub place: Place,
}

/// The entry of a series with this number.
pub fn read_entry(
    store: &dyn StoreReader,
    series: Series<'_>,
    number: u32,
) -> Result<Option<SeriesEntry>, StoreError> {
    let Some(id) = in_registry(store, |registry, view| registry.get(view, series.key(number)))?
    else {
        return Ok(None);
    };
    Ok(match store.locate(&id)? {
        Some(Located::Committed(place)) => Some(SeriesEntry { number, id, place }),
        Some(Located::Refused(_)) | None => None,
    })
}

/// The last entry of a series that was written at or before a place.
pub fn read_last_entry(
    store: &dyn StoreReader,
    series: Series<'_>,
    until: Place,
) -> Result<Option<SeriesEntry>, StoreError> {
    let read_if_written = |number: u32| -> Result<Option<SeriesEntry>, StoreError> {
        let entry = read_entry(store, series, number)?;
        Ok(entry
            .filter(|entry| (entry.place.height, entry.place.index) <= (until.height, until.index)))
    };
    // Most reads are of the latest state, so the newest entry is tried before a binary search.
    let newest = in_registry(store, |registry, view| registry.length(view, series))?;
    if newest == 0 {
        return Ok(None);
    }
    let entry = read_if_written(newest)?;
    if entry.is_some() || newest == 1 {
        return Ok(entry);
    }
    let number = last_where(newest.into(), |number| Ok(read_if_written(number as u32)?.is_some()))?;
    read_if_written(number as u32)
}

impl Query {
    /// The entry of a series with this number, if it was written at or before `as_of`.
    pub fn series_entry(
        &self,
        series: Series<'_>,
        number: u32,
        as_of: Height,
    ) -> Result<Option<SeriesEntry>, StoreError> {
        Ok(read_entry(&*self.store, series, number)?.filter(|entry| entry.place.height <= as_of))
    }

    /// The last entry of a series at `as_of`.
    pub fn last_series_entry(
        &self,
        series: Series<'_>,
        as_of: Height,
    ) -> Result<Option<SeriesEntry>, StoreError> {
        read_last_entry(&*self.store, series, Place { height: as_of, index: u32::MAX })
    }

    /// The rules of a register in a version of a class; none if there is no such version.
    pub fn rules_of_class(&self, name: &str, version: u32) -> Result<RegisterRules, StoreError> {
        let rules =
            self.in_registry(|registry, view| registry.rules_at(view, class_key(name, version)))?;
        Ok(rules.as_deref().cloned().unwrap_or_default())
    }

    /// The rules of a register in the version of the class with which an asset was created.
    pub fn rules_of_asset(&self, asset: TransactionId) -> Result<RegisterRules, StoreError> {
        let rules = self.in_registry(|registry, view| registry.rules_of(view, asset))?;
        Ok(rules.as_deref().cloned().unwrap_or_default())
    }

    /// Like [`Self::rules_of_asset`], but a record has the powers of the version that its owner had accepted at `as_of`.
    pub fn accepted_rules(
        &self,
        asset: TransactionId,
        as_of: Height,
    ) -> Result<RegisterRules, StoreError> {
        let rules = self.rules_of_asset(asset)?;
        if rules.records && self.series_entry(Series::Acceptances(asset), 1, as_of)?.is_some() {
            return Ok(self.standing(asset, as_of)?.rules);
        }
        Ok(rules)
    }

    /// The authority in the version of a class that was current at `as_of`.
    fn authority(&self, class: &str, as_of: Height) -> Result<Authority, StoreError> {
        let version = self.class_version_at(class, as_of)?;
        Ok(self.rules_of_class(class, version)?.authority.unwrap_or_default())
    }

    /// The editors in the version of a class that was current at `as_of`.
    fn editors(&self, class: &str, as_of: Height) -> Result<Vec<PublicKey>, StoreError> {
        let key = class_key(class, self.class_version_at(class, as_of)?);
        let editors = self.in_registry(|registry, view| {
            let class = registry.class(view, key)?;
            let rules = registry.rules_at(view, key)?;
            Some(rules.editors.as_ref()?.all(&class))
        })?;
        Ok(editors.unwrap_or_default())
    }

    /// The freezes of a subject within a class. None is in force once the class has dropped that power.
    pub fn freezes(
        &self,
        class: &str,
        subject: Subject,
        as_of: Height,
    ) -> Result<Freezes, StoreError> {
        let last = self.last_series_entry(Series::Freezes(class, subject), as_of)?;
        let mut freezes = Freezes::default();
        freezes.as_of = as_of;
        if let Some(last) = last {
            freezes.number = last.number;
            freezes.id = Some(last.id);
        }
        // Freezes and their ends alternate, beginning with a freeze.
        let is_last_a_freeze = freezes.number % 2 == 1;
        freezes.frozen =
            is_last_a_freeze && self.authority(class, as_of)?.may.contains(&Power::Freeze);
        Ok(freezes)
    }

    /// What the rules of its class say about an asset that exists at `as_of`.
    pub fn standing(&self, asset: TransactionId, as_of: Height) -> Result<Standing, StoreError> {
        let mut standing = Standing::default();
        standing.rules = self.rules_of_asset(asset)?;
        standing.as_of = as_of;
        standing.class = self.class_reference(asset)?;
        let Some(class) = &standing.class else { return Ok(standing) };
        if self.history().rules().withdraws_attestations()
            && let Some(rules) =
                self.in_registry(|registry, view| registry.rules_of_attestation(view, asset))?
        {
            // Of the rules of its class, only these apply to an attestation.
            standing.rules.one_share = true;
            standing.rules.expires_field.clone_from(&rules.expires_field);
            standing.rules.authority.clone_from(&rules.authority);
            if let Some(authority) = &mut standing.rules.authority {
                authority.may.retain(|power| *power == Power::Withdraw);
            }
        }
        if standing.rules.records
            && let Some(last) = self.last_series_entry(Series::Acceptances(asset), as_of)?
        {
            let accepted = self.in_registry(|registry, view| {
                registry.named_version(view, last.id).map(|accepted| accepted.version)
            })?;
            standing.acceptances = last.number;
            standing.accepted_version = accepted.unwrap_or(class.version);
            standing.rules = self.rules_of_class(&class.name, standing.accepted_version)?;
        }
        let rules = &standing.rules;
        if rules.editors.is_some() {
            standing.editors = Some(self.editors(&class.name, as_of)?);
        }
        if rules.authority.is_some() {
            let mut authority = self.authority(&class.name, as_of)?;
            authority.may.retain(|power| rules.grants(*power));
            authority.dropped.clear();
            if !authority.may.is_empty() {
                standing.authority = Some(authority);
            }
            let freezes = self.freezes(&class.name, Subject::Asset(asset), as_of)?;
            if freezes.frozen && rules.grants(Power::Freeze) {
                standing.frozen_by = freezes.id;
            }
        }
        if rules.expires_field.is_some() {
            standing.expires_ms =
                self.in_registry(|registry, view| registry.figures(view, asset))?.expires_ms;
        }
        if rules.custody
            && let Some(last) = self.last_series_entry(Series::Handovers(asset), as_of)?
        {
            standing.handovers = last.number;
            standing.custodian =
                self.in_registry(|registry, view| registry.custodian(view, last.id))?;
        }
        if rules.records
            && let Some(last) = self.last_series_entry(Series::Revisions(asset), as_of)?
        {
            standing.revision = last.number;
            standing.revision_id = Some(last.id);
            standing.deleted = self.entry(deletion_key(asset), as_of)?.is_some();
        }
        Ok(standing)
    }

    /// The record that had the unique value with this key at `as_of`.
    pub(crate) fn record_with(
        &self,
        value: OutputReference,
        as_of: Height,
    ) -> Result<Option<TransactionId>, StoreError> {
        let Some(claim) = self.last_series_entry(Series::Claims(value), as_of)? else {
            return Ok(None);
        };
        let record = self.in_registry(|registry, view| registry.record_of(view, claim.id))?;
        let Some(last) = self.last_series_entry(Series::Revisions(record), as_of)? else {
            return Ok(None);
        };
        // A later revision may have given the value up.
        let still_holds = self.entry(holding_key(last.id, value), as_of)?.is_some();
        Ok(still_holds.then_some(record))
    }

    /// The record that took a unique value last if `back` is 1, the record before that if it is 2, and so on. It may no
    /// longer have the value.
    pub(crate) fn former_record_with(
        &self,
        value: OutputReference,
        back: u32,
        as_of: Height,
    ) -> Result<Option<TransactionId>, StoreError> {
        let number = self.next_claim(value, None, as_of)?.saturating_sub(back);
        if number == 0 {
            return Ok(None);
        }
        self.in_registry(|registry, view| {
            let claim = registry.get(view, Series::Claims(value).key(number));
            claim.map(|claim| registry.record_of(view, claim))
        })
    }

    /// The number with which the next revision of a record, or a new record, takes a value; 0 if the record has it.
    pub fn next_claim(
        &self,
        value: OutputReference,
        record: Option<TransactionId>,
        as_of: Height,
    ) -> Result<u32, StoreError> {
        if record.is_some() && self.record_with(value, as_of)? == record {
            return Ok(0);
        }
        Ok(self.last_series_entry(Series::Claims(value), as_of)?.map_or(1, |last| last.number + 1))
    }
}
