//! Reads the series of registers at a height: revisions, claims, freezes and handovers. They need the state alone.

use cairn_api_types::registers::{Freezes, Standing};
use cairn_ledger::{
    block::Place,
    class::{Authority, Power, RegisterRules},
    ids::{Height, OutputReference, PublicKey, TransactionId},
    register::{Series, deletion_key, holding_key},
    registry::{Registry, class_key},
    rules::View,
    terms::Subject,
};
use cairn_store::{Located, StoreReader};

use crate::{Query, StoreError, as_of::last_where};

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

fn in_registry<T>(
    store: &dyn StoreReader,
    read: impl FnOnce(&mut Registry<'_>, &View) -> T,
) -> Result<T, StoreError> {
    Registry::with(|reads| store.view(reads), |registry| read(registry, &View::default()))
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
    let early = |number| {
        let is_early =
            |it: &SeriesEntry| (it.place.height, it.place.index) <= (until.height, until.index);
        Ok(read_entry(store, series, number)?.filter(is_early))
    };
    let newest = in_registry(store, |registry, view| registry.length(view, series))?;
    match early(newest)? {
        None if newest > 1 => {
            early(last_where(newest.into(), |it| Ok(early(it as u32)?.is_some()))? as u32)
        }
        found => Ok(found),
    }
}

impl Query {
    /// The entry of a series with this number, if it was written at or before `as_of`.
    pub fn series_entry(
        &self,
        series: Series<'_>,
        number: u32,
        as_of: Height,
    ) -> Result<Option<SeriesEntry>, StoreError> {
        Ok(read_entry(&*self.store, series, number)?.filter(|it| it.place.height <= as_of))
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
        self.in_registry(|registry, view| {
            registry
                .rules_at(view, class_key(name, version))
                .as_deref()
                .cloned()
                .unwrap_or_default()
        })
    }

    /// The same for the version with which an asset was created.
    pub fn rules_of_asset(&self, asset: TransactionId) -> Result<RegisterRules, StoreError> {
        self.in_registry(|registry, view| {
            registry.rules_of(view, asset).as_deref().cloned().unwrap_or_default()
        })
    }

    /// The same, but a record has the powers of the version that its owner had accepted at `as_of`.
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
        Ok(self
            .rules_of_class(class, self.class_version_at(class, as_of)?)?
            .authority
            .unwrap_or_default())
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
        (freezes.number, freezes.id, freezes.as_of) =
            (last.map_or(0, |it| it.number), last.map(|it| it.id), as_of);
        freezes.frozen =
            freezes.number % 2 == 1 && self.authority(class, as_of)?.may.contains(&Power::Freeze);
        Ok(freezes)
    }

    /// What the rules of its class say about an asset that exists at `as_of`.
    pub fn standing(&self, asset: TransactionId, as_of: Height) -> Result<Standing, StoreError> {
        let mut standing = Standing::default();
        (standing.rules, standing.as_of) = (self.rules_of_asset(asset)?, as_of);
        standing.class = self.in_registry(|registry, view| {
            registry.class_of(view, asset).map(|it| it.reference())
        })?;
        let Some(class) = &standing.class else { return Ok(standing) };
        if standing.rules.records
            && let Some(last) = self.last_series_entry(Series::Acceptances(asset), as_of)?
        {
            let accepted = self.in_registry(|registry, view| {
                registry.named_version(view, last.id).map(|it| it.version)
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
            authority.may.retain(|it| rules.grants(*it));
            authority.dropped.clear();
            standing.authority = Some(authority).filter(|it| !it.may.is_empty());
            let freezes = self.freezes(&class.name, Subject::Asset(asset), as_of)?;
            standing.frozen_by =
                freezes.id.filter(|_| freezes.frozen && rules.grants(Power::Freeze));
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
            (standing.revision, standing.revision_id) = (last.number, Some(last.id));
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
        Ok(self.entry(holding_key(last.id, value), as_of)?.map(|_| record))
    }

    /// The record that had taken a unique value `back` claims before the next one, whether or not it still has it.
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
            claim.map(|it| registry.record_of(view, it))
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
        Ok(self.last_series_entry(Series::Claims(value), as_of)?.map_or(1, |it| it.number + 1))
    }
}
