//! Reads a backup whole, and records the result in its manifest.

use cairn_ledger::audit::Audit;

use super::{
    Backup, Blocks, Notice,
    damage::stored_genesis,
    manifest::{Incremental, Manifest, manifest_damaged},
};
use crate::{Error, Monitor, error::ManifestDefect, ledger::visit};

/// A verification that has succeeded.
pub struct Verified<'a> {
    backup: &'a Backup,
    audit: Audit,
}

impl<'a> Blocks<'a> {
    /// Verifies every certificate, signature and rule, and the claims of the manifest.
    pub fn verify(&mut self, monitor: &dyn Monitor) -> Result<Verified<'a>, Error> {
        let backup = self.backup;
        let place = backup.place();
        let manifest = backup.manifest();
        let mut last = None;
        let mut changes = Vec::new();
        let scratch = self.scratch.as_deref();
        let audit = visit(&mut self.reader, (&self.trusted, scratch), monitor, |block| {
            let header = &block.header;
            if header.height.0 <= manifest.certified {
                changes.extend(header.changes_federation().then_some(header.height.0));
                last = (header.height.0 == manifest.certified).then(|| header.id());
            }
            Ok(())
        });
        let audit = audit.map_err(|error| self.diagnose(error))?;
        // A restore without a trusted genesis needs it.
        stored_genesis(place, manifest).map_err(|error| backup.diagnose(error, None))?;
        let is_wrong = last.is_some_and(|id| id != manifest.block || changes != manifest.changes);
        if is_wrong || manifest.certified > manifest.height {
            return Err(manifest_damaged(place, ManifestDefect::ContradictsBlocks));
        }
        self.trusted.check_marks(&audit, &place.to_string())?;
        Ok(Verified { backup, audit })
    }
}

impl Verified<'_> {
    /// What was verified.
    pub fn audit(&self) -> &Audit {
        &self.audit
    }

    /// Records the verification, if the place can be written. Returns the manifest with it.
    pub fn record(&self) -> Manifest {
        self.backup.record_verification(|it| it.mark_verified(self.audit.tip().height.0))
    }

    /// Does the same, and lets incremental verifications continue from this one. `began_ms` is the time of its start.
    pub fn record_as_base(&self, began_ms: u64) -> Manifest {
        let checked = self.audit.tip().height.0;
        self.backup.record_verification(|manifest| {
            manifest.mark_verified(checked);
            manifest.incremental = Some(Incremental {
                checked,
                next_old: 1,
                time_ms: began_ms,
                full_time_ms: began_ms,
            });
        })
    }
}

impl Backup {
    /// Changes the manifest, if the place can be written. Returns it with that change in any case.
    pub(super) fn record_verification(&self, change: impl Fn(&mut Manifest)) -> Manifest {
        self.findings().record(&change).unwrap_or_else(|error| {
            self.place().notify(Notice::VerificationUnrecorded(&error));
            let mut manifest = Manifest::clone(&self.live.refresh(self.place()));
            change(&mut manifest);
            manifest
        })
    }
}
