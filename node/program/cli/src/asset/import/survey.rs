//! Checks each row, and finds what the ledger has for it, before anything is written.

use std::collections::BTreeMap;

use cairn_base::{clock, exit::Failure};
use cairn_client::{
    Error, Height, Repeatable,
    api::{Report, erasures::Erased},
    seal::{Sealed, in_clear},
};
use cairn_ledger::{
    ids::TransactionId,
    json::Strictness,
    transaction::{self, claimed_id},
};
use cairn_tables::{json::Json, named_rows};

use super::{
    WINDOW,
    class::{TargetClass, unique_value},
    differences::{self, Difference},
    issuer::{Draft, Issuer, RowTerms},
};
use crate::{
    asset::{cells, table::Faults},
    console::{print::harmless, progress::Progress},
    context::client::{Client, failure, json_of},
};

/// The asset that the ledger has for a row.
pub(super) struct Existing {
    pub(super) id: TransactionId,
    /// Its block, if it was made of this very row.
    pub(super) height: Option<Height>,
    pub(super) differences: Vec<Difference>,
    pub(super) erased: Option<Erased>,
    /// Why the row is not written, if its record has ended, or if it only resembles the asset.
    pub(super) skipped: Option<&'static str>,
}

/// A row, and its asset if one was found.
pub(super) type Surveyed<'a> = (Draft<'a>, Option<Existing>);

pub(super) struct Survey<'a> {
    pub(super) issuer: &'a Issuer<'a>,
    pub(super) class: Option<&'a TargetClass>,
    /// The terms of new assets.
    pub(super) terms: &'a RowTerms,
    /// Without it, all rows count as new.
    pub(super) client: Option<&'a Client>,
}

impl Existing {
    pub(super) fn skipped(id: TransactionId, why: &'static str) -> Self {
        Self { id, height: None, differences: Vec::new(), erased: None, skipped: Some(why) }
    }
}

impl Survey<'_> {
    pub(super) fn run(
        &self,
        rows: &mut [Surveyed<'_>],
        faults: &mut Faults,
    ) -> Result<(), Failure> {
        let progress = Progress::items("comparing", rows.len() as u64);
        let mut done = 0;
        let now_ms = clock::unix_ms();
        let mut expired = Vec::new();
        for window in rows.chunks_mut(WINDOW) {
            let holders = self.holders(window)?;
            let writes =
                window.iter().map(|it| self.write(&it.0)).collect::<Result<Vec<_>, _>>()?;
            let found = self.committed(&writes)?.into_iter().zip(holders).zip(writes);
            for ((draft, existing), ((same, holder), write)) in window.iter_mut().zip(found) {
                let checked = match transaction::parse(write.signed.into(), Strictness::Strict) {
                    Ok(parsed) => {
                        *existing = self.existing_in_any_reading(draft, same, holder)?;
                        if existing.is_none() && parsed.expires_ms().is_some_and(|it| it <= now_ms)
                        {
                            expired.push(draft.asset.row);
                        }
                        // An asset of an earlier version need not fit the current schema.
                        let class = self.class.filter(|_| existing.is_none());
                        class.map_or(Ok(()), |class| class.check_data(&draft.asset.data))
                    }
                    Err(refusal) => Err(refusal.detail()),
                };
                if let Err(why) = checked {
                    faults.add(draft.asset.row, why);
                }
                done += 1;
                progress.at(done);
            }
        }
        progress.done();
        let field = self.class.and_then(|it| it.register.expires_field.as_deref());
        if let Some(field) = field.filter(|_| !expired.is_empty()) {
            note!(
                "warning: {}: by its field `{}`, the asset is expired already, so it can get no other owner",
                named_rows(&expired),
                harmless(field)
            );
        }
        Ok(())
    }

    /// Adds a fault for each row of an export that would become a second asset beside the one that it shows. A unique
    /// field prevents that by itself.
    pub(super) fn check_exported(
        &self,
        rows: &[Surveyed<'_>],
        exported: &BTreeMap<u64, TransactionId>,
        faults: &mut Faults,
    ) -> Result<(), Failure> {
        let class = self.class.filter(|class| class.rules.unique.is_empty());
        let Some((class, client)) = class.zip(self.client) else { return Ok(()) };
        for (draft, _) in rows.iter().filter(|(_, existing)| existing.is_none()) {
            let Some(id) = exported.get(&draft.asset.row) else { continue };
            let origin = match client.library().origin_or_state(id, &[]) {
                Err(Error::NotFound(_)) => continue,
                origin => origin.map_err(failure)?,
            };
            if origin.class.is_some_and(|own| own.name == class.rules.name) {
                let why = "`_id` names an asset of this class, and the row would make a second one; \
                           --keep ROWS does that";
                faults.add(draft.asset.row, why.to_owned());
            }
        }
        Ok(())
    }

    /// For each row, an asset that has one of its unique values.
    fn holders(&self, rows: &[Surveyed<'_>]) -> Result<Vec<Option<TransactionId>>, Failure> {
        let mut holders = vec![None; rows.len()];
        let (Some(class), Some(client)) = (self.class, self.client) else {
            return Ok(holders);
        };
        for (name, field) in class.unique_fields() {
            let value = |at: usize| Some((at, unique_value(rows[at].0.asset, field)?));
            let (indexes, values): (Vec<_>, Vec<_>) = (0..rows.len()).filter_map(value).unzip();
            let found = client
                .library()
                .unique_assets(&class.rules.name, name, &values)
                .map_err(failure)?;
            for (at, id) in indexes.into_iter().zip(found) {
                holders[at] = holders[at].or(id);
            }
        }
        Ok(holders)
    }

    fn write(&self, draft: &Draft<'_>) -> Result<Repeatable, Failure> {
        let mut write = self.issuer.sign(draft, self.terms)?;
        let own = claimed_id(&write.signed).filter(|id| !write.ids.contains(id));
        write.ids.extend(own);
        if let Some(class) =
            self.class.filter(|it| it.rules.unique.is_empty() && !self.seals(draft))
        {
            // Without salt, the row has another id under each version.
            for version in 1..=class.rules.version {
                let terms = class.terms(version);
                for key in self.issuer.keys() {
                    write.ids.extend(claimed_id(&self.issuer.unsalted(key, draft, &terms)?));
                    let earlier =
                        draft.earlier.as_ref().map(|it| self.issuer.unsalted(key, it, &terms));
                    write.ids.extend(earlier.and_then(|it| claimed_id(&it.ok()?)));
                }
            }
        }
        Ok(write)
    }

    fn seals(&self, draft: &Draft<'_>) -> bool {
        self.issuer.protection.seals(&self.issuer.content(draft.asset))
    }

    /// For each row, the asset that an earlier import has made of it.
    fn committed(&self, writes: &[Repeatable]) -> Result<Vec<Option<Report>>, Failure> {
        let Some(client) = self.client.map(Client::library) else {
            return Ok(vec![None; writes.len()]);
        };
        client.find_repeated(writes).map_err(failure)
    }

    /// The present data of a record that has been updated; that is `None` if it is erased.
    fn later_data(
        &self,
        client: &Client,
        id: &TransactionId,
    ) -> Result<Option<Option<Json>>, Failure> {
        if !self.class.is_some_and(|it| it.register.records) {
            return Ok(None);
        }
        let last = client.library().record(id).map_err(failure)?;
        Ok((last.revision > 1).then(|| last.data.map(|it| cells::readable(&json_of(&it)))))
    }

    /// An asset that an earlier release has made of the row does not differ from it.
    fn existing_in_any_reading(
        &self,
        draft: &Draft<'_>,
        same: Option<Report>,
        holder: Option<TransactionId>,
    ) -> Result<Option<Existing>, Failure> {
        let differs = |it: &Existing| !it.differences.is_empty();
        let found = self.existing(draft, same.clone(), holder)?;
        let Some(earlier) = draft.earlier.as_ref().filter(|_| found.as_ref().is_some_and(differs))
        else {
            return Ok(found);
        };
        let as_earlier = self.existing(earlier, same, holder).ok().flatten();
        Ok(as_earlier.filter(|it| !differs(it)).or(found))
    }

    /// `same` was made of this very row, and `holder` has one of its unique values.
    fn existing(
        &self,
        draft: &Draft<'_>,
        same: Option<Report>,
        holder: Option<TransactionId>,
    ) -> Result<Option<Existing>, Failure> {
        let height = same.as_ref().and_then(|report| report.height);
        let (same, erased) = same.map_or((None, None), |it| (it.id, it.erased));
        let (Some(client), Some(id)) = (self.client, same.or(holder)) else { return Ok(None) };
        let mut differences = Vec::new();
        if same.is_none() || self.seals(draft) && erased.is_none() {
            let theirs = match client.library().transaction(&id) {
                // The node that has found the row may have pruned its block.
                Err(error) if same.is_some() && error.is_unconfirmed_erasure() => {
                    let report = client.library().report(&id).map_err(failure)?;
                    let erased = report.and_then(|it| it.erased);
                    return Ok(Some(Existing { id, height, differences, erased, skipped: None }));
                }
                found => found.map_err(failure)?,
            };
            let own = self.issuer.unsalted(&self.issuer.key, draft, self.terms)?;
            let sealed = Sealed::read(theirs.bytes());
            let (equal, is_certain) = sealed.compare(&own, Some(self.issuer.key_of(&theirs)));
            if !is_certain {
                note!(
                    "row {}: its sealed values cannot be compared with those of {id}",
                    draft.asset.row
                );
            }
            let unmet =
                self.issuer.protection.unmet(&own, &sealed).filter(|_| theirs.mark().is_none());
            differences
                .extend(unmet.map(|path| differences::of_readers(path, &sealed.readers(path))));
            if same.is_none() {
                let own =
                    transaction::parse(own.into(), Strictness::Strict).map_err(Failure::general)?;
                let clear =
                    Json::parse(in_clear(theirs.bytes(), &equal).as_bytes()).unwrap_or_default();
                let first = || {
                    Some(cells::readable(&clear["asset"]["data"]))
                        .filter(|_| theirs.mark().is_none())
                };
                let data = self.later_data(client, &id)?.unwrap_or_else(first);
                let decimals = self.class.map(|it| it.register.decimals).unwrap_or_default();
                differences.extend(differences::of_creations(&own, (&theirs, data), decimals));
            }
        }
        Ok(Some(Existing { id, height, differences, erased, skipped: None }))
    }
}
