//! Decides what is at fault when a backup cannot be read, and records it in the manifest.

use cairn_ledger::{audit::AuditError, block, genesis::Genesis};

use super::{
    certified::CertifiedChain,
    manifest::{BlocksFile, Manifest, manifest_damaged},
    manifest_file::ManifestFile,
    place::Place,
    reader::{pairs, summary, unpack},
};
use crate::{
    Error,
    error::{Diagnosis, FileFault, LedgerFault, ManifestDefect},
};

/// What the certificates say about a file that has failed a check.
pub(super) enum Verdict {
    FileDamaged,
    /// Its blocks are certified, and the manifest has another hash for them.
    ManifestWrong,
    /// Its blocks are certified, and are those of the manifest.
    Intact,
}

/// A backup, as a command has read its manifest.
pub(super) struct Findings<'a> {
    pub(super) place: &'a Place,
    pub(super) read: &'a Manifest,
}

impl Findings<'_> {
    /// Records the damage that an error proves, if the place can be written. Returns the error with its diagnosis.
    pub(super) fn diagnose(&self, error: Error, genesis: Option<&Genesis>) -> Error {
        let Some(name) = self.failed_file(&error) else { return error };
        let file = self.read.files.iter().find(|it| it.name == name);
        let verdict = file.zip(genesis).map(|(file, genesis)| self.judge(file, genesis));
        if !self.still_lists(&name) {
            return self.outdated();
        }
        if matches!(verdict, Some(Ok(Verdict::ManifestWrong | Verdict::Intact))) {
            // Ignore errors: the place may be read-only.
            let _ = self.record_about(&name, Manifest::mark_unverified);
        }
        let diagnosis = match (verdict, file) {
            (Some(Err(other)), _) => Diagnosis::Unknown(Box::new(other)),
            (Some(Ok(Verdict::ManifestWrong)), Some(file)) => return self.wrong_about(file),
            // No certificate covers a mark.
            (Some(Ok(Verdict::Intact)), _) if !is_false_mark(&error) => Diagnosis::Intact,
            _ => Diagnosis::Damaged {
                unrecorded: self.record_about(&name, Manifest::mark_damaged).err().map(Box::new),
                earlier: file.filter(|it| it.first > 1).map(|it| it.first - 1),
            },
        };
        Error::Diagnosed { place: self.place.to_string(), cause: Box::new(error), diagnosis }
    }

    /// The file that has failed a check. `None` if the backup may be whole, as after a network error.
    fn failed_file(&self, error: &Error) -> Option<String> {
        match error {
            Error::Damaged { damage, .. } => Some(damage.file.clone()),
            Error::NotImported(cause) => self.failed_file(cause),
            Error::Ledger { block, fault, .. } => match &**fault {
                // `BackupReader` passes its errors through `io::Read`.
                LedgerFault::UnreadableBlock { source, .. } => {
                    self.failed_file(source.get_ref()?.downcast_ref()?)
                }
                _ => Some(self.read.file_with((*block)?.0)?.name.clone()),
            },
            _ => None,
        }
    }

    /// Checks the certificates from the genesis to the end of a file, whatever the manifest says of its hash.
    pub(super) fn judge(&self, file: &BlocksFile, genesis: &Genesis) -> Result<Verdict, Error> {
        let records_of = |file| match unpack(self.place, file) {
            Ok(records) => Ok(Some(records)),
            Err(error) => error.into_damage().map(|_| None),
        };
        let Some(records) = records_of(file)? else { return Ok(Verdict::FileDamaged) };
        let mut chain = CertifiedChain::founded(genesis.clone());
        for earlier in self.read.files.iter().take_while(|it| it.first < file.first) {
            let after = records_of(earlier)?.and_then(|records| chain.after(&records).ok());
            chain = after.ok_or_else(|| self.place.fail(&earlier.name, FileFault::Uncertified))?;
        }
        let Ok(chain) = chain.after(&records) else { return Ok(Verdict::FileDamaged) };
        if summary(&records).1 == file.sha256 {
            return Ok(Verdict::Intact);
        }
        // A file of another branch is certified, too.
        let next = self.read.file_with(file.last + 1).map(records_of).transpose()?.flatten();
        let next = next.and_then(|it| pairs(&it).next().and_then(|it| block::front(it.0).ok()));
        let named = (self.read.certified == file.last).then_some(self.read.block);
        let is_foreign =
            next.map(|it| it.parent).or(named).is_some_and(|id| Some(id) != chain.block());
        Ok(if is_foreign { Verdict::FileDamaged } else { Verdict::ManifestWrong })
    }

    /// The error for a manifest that contradicts an intact file.
    pub(super) fn wrong_about(&self, file: &BlocksFile) -> Error {
        manifest_damaged(self.place, ManifestDefect::ContradictsFile(file.name.clone()))
    }

    /// Records the damage that the unpacking of a file has shown. The next backup then repairs the file, and nodes
    /// keep its blocks.
    pub(super) fn record_if_damaged(&self, error: &Error, file: &BlocksFile) {
        if matches!(error, Error::Damaged { .. }) && !self.read.damaged.contains(&file.name) {
            // Ignore errors: the place may be read-only, and a verification finds this damage too.
            let _ = self.record_about(&file.name, Manifest::mark_damaged);
        }
    }

    /// Records a finding about a file, unless it was replaced meanwhile.
    pub(super) fn record_about(
        &self,
        name: &str,
        change: impl Fn(&mut Manifest, &str),
    ) -> Result<Manifest, Error> {
        self.record(|manifest| {
            if manifest.lists(name) {
                change(manifest, name);
            }
        })
    }

    /// Changes the manifest, if it still [extends](Manifest::extends) the one that was read.
    pub(super) fn record(&self, change: impl Fn(&mut Manifest)) -> Result<Manifest, Error> {
        ManifestFile::update(self.place, |file| {
            let manifest = file.manifest().filter(|now| now.extends(self.read));
            let mut manifest = manifest.cloned().ok_or_else(|| self.outdated())?;
            change(&mut manifest);
            file.replace(&manifest)?;
            Ok(manifest)
        })
    }

    /// Whether another command has deleted, marked or replaced files since the manifest was read.
    pub(super) fn is_outdated(&self) -> bool {
        !self.may_hold(|now| now.continues(self.read))
    }

    /// The same, apart from erasures and merges.
    pub(super) fn has_other_blocks(&self) -> bool {
        !self.may_hold(|now| now.extends(self.read))
    }

    fn still_lists(&self, name: &str) -> bool {
        self.may_hold(|now| now.extends(self.read) && now.lists(name))
    }

    /// Whether the current manifest has a property, or cannot be read.
    fn may_hold(&self, property: impl Fn(&Manifest) -> bool) -> bool {
        ManifestFile::read(self.place).ok().is_none_or(|now| now.manifest().is_some_and(property))
    }

    pub(super) fn outdated(&self) -> Error {
        Error::Outdated { place: self.place.to_string() }
    }
}

fn is_false_mark(error: &Error) -> bool {
    match error {
        Error::NotImported(cause) => is_false_mark(cause),
        Error::Ledger { fault, .. } => {
            matches!(**fault, LedgerFault::Invalid { source: AuditError::Mark(_), .. })
        }
        _ => false,
    }
}
