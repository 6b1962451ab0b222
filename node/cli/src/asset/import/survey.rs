//! Checks each row, and finds what the ledger has for it, before anything is written.

use cairn_base::exit::Failure;
use cairn_ledger::{
    ids::TransactionId,
    json::Strictness,
    terms::Terms,
    transaction::{self, Parsed, claimed_id},
};

use super::{
    WINDOW,
    class::{TargetClass, unique_value},
    differences::{self, Difference},
    faults::Faults,
    issuer::{Draft, Issuer},
};
use crate::{
    client::{Client, failure},
    progress::Progress,
};

/// The asset that the ledger has for a row.
pub(super) struct Existing {
    pub(super) id: TransactionId,
    pub(super) differences: Vec<Difference>,
}

/// A row, and its asset if one was found.
pub(super) type Surveyed<'a> = (Draft<'a>, Option<Existing>);

pub(super) struct Survey<'a> {
    pub(super) issuer: &'a Issuer<'a>,
    pub(super) class: Option<&'a TargetClass>,
    /// The terms of new assets.
    pub(super) terms: &'a Terms,
    /// Without it, all rows count as new.
    pub(super) client: Option<&'a Client>,
    /// Whether to look for the very transaction of each row. Sending it shows the same.
    pub(super) asks_for_ids: bool,
}

impl Survey<'_> {
    pub(super) fn run(
        &self,
        rows: &mut [Surveyed<'_>],
        faults: &mut Faults,
    ) -> Result<(), Failure> {
        let (progress, mut done) = (Progress::items("comparing", rows.len() as u64), 0);
        for window in rows.chunks_mut(WINDOW) {
            let holders = self.holders(window)?;
            for ((draft, existing), holder) in window.iter_mut().zip(holders) {
                let signed = self.issuer.sign(draft, self.terms)?;
                let checked = match transaction::parse(signed.into(), Strictness::Strict) {
                    Ok(own) => {
                        *existing = self.existing(draft, &own, holder)?;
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
        Ok(())
    }

    /// For each row, an asset that has one of its unique values.
    fn holders(&self, rows: &[Surveyed<'_>]) -> Result<Vec<Option<TransactionId>>, Failure> {
        let mut holders = vec![None; rows.len()];
        let (Some(TargetClass { rules, .. }), Some(client)) = (self.class, self.client) else {
            return Ok(holders);
        };
        for field in &rules.unique {
            let value = |at: usize| Some((at, unique_value(rows[at].0.asset, field)?));
            let (indexes, values): (Vec<_>, Vec<_>) = (0..rows.len()).filter_map(value).unzip();
            let found =
                client.library().unique_assets(&rules.name, field, &values).map_err(failure)?;
            for (at, id) in indexes.into_iter().zip(found) {
                holders[at] = holders[at].or(id);
            }
        }
        Ok(holders)
    }

    fn existing(
        &self,
        draft: &Draft<'_>,
        own: &Parsed,
        holder: Option<TransactionId>,
    ) -> Result<Option<Existing>, Failure> {
        let Some(client) = self.client else { return Ok(None) };
        let equal = |id| Existing { id, differences: Vec::new() };
        if let Some(id) = holder.filter(|id| *id != own.id()) {
            let differences = differences::of_creations(own, &client.transaction(&id)?);
            return Ok(Some(Existing { id, differences }));
        }
        let mut ids = Vec::from_iter(self.asks_for_ids.then(|| own.id()));
        if let Some(class) = self.class {
            if !class.rules.unique.is_empty() {
                return Ok(holder.map(equal));
            }
            // The version is part of the id, so the same row had another id under each earlier one.
            for version in 1..class.rules.version {
                ids.extend(claimed_id(&self.issuer.sign(draft, &class.terms(version))?));
            }
        }
        for id in ids {
            let report = client.find(&format!("/api/v2/transactions/{id}"))?;
            if report.map(|it| it.json()).transpose()?.is_some_and(|it| it["status"] == "committed")
            {
                return Ok(Some(equal(id)));
            }
        }
        Ok(None)
    }
}
