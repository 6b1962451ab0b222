//! Decides what is at fault when a backup cannot be read, records it in the manifest, and names the remedy.

use cairn_ledger::{block, genesis::Genesis};

use super::{
    certified::CertifiedChain,
    damage::{Damage, ReadError},
    manifest::{BlocksFile, Manifest, manifest_damaged},
    manifest_file::ManifestFile,
    place::Place,
    reader::{pairs, summary, unpack},
};
use cairn_base::exit::Failure;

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
    /// Records the damage that an error proves, if the place can be written. Returns the error with its remedy.
    pub(super) fn report(&self, error: ReadError, genesis: Option<&Genesis>) -> Failure {
        let (place, failure) = (self.place, error.failure);
        let Some(Damage { file: name, .. }) = error.damage else { return failure };
        let file = self.read.files.iter().find(|it| it.name == name);
        let verdict = file.zip(genesis).map(|(file, genesis)| self.judge(file, genesis));
        if self.is_outdated() {
            return self.outdated();
        }
        if matches!(verdict, Some(Ok(Verdict::ManifestWrong | Verdict::Intact))) {
            // Ignore errors: the place may be read-only.
            let _ = self.record(|it| it.mark_unverified(&name));
        }
        match (verdict, file) {
            (Some(Err(other)), _) => failure.advise(&format!("the cause is unknown: {other}")),
            (Some(Ok(Verdict::ManifestWrong)), Some(file)) => self.wrong_about(file),
            (Some(Ok(Verdict::Intact)), _) => {
                failure.advise(
                    "the file is intact, and the validators have certified this block: perhaps they ran \
                     another version of Cairn, so use that one; if it fails too, tell the other members",
                )
            }
            _ => {
                let remedy = format!("cairn backup create --to {place} writes the file again");
                let remedy = match self.record(|it| it.mark_damaged(&name)) {
                    Ok(_) => remedy,
                    Err(why) => format!(
                        "this was not recorded ({why}); after cairn backup verify with the right to write, {remedy}"
                    ),
                };
                let earlier = file.filter(|it| it.first > 1).map(|it| it.first - 1);
                let earlier = earlier.map(|it| format!(", and --to-height {it} does without it"));
                failure.advise(&format!("{remedy} from a validator{}", earlier.unwrap_or_default()))
            }
        }
    }

    /// Checks the certificates from the genesis to the end of a file, whatever the manifest says of its hash.
    pub(super) fn judge(&self, file: &BlocksFile, genesis: &Genesis) -> Result<Verdict, Failure> {
        let records_of = |file| match unpack(self.place, file) {
            Ok(records) => Ok(Some(records)),
            Err(error) => error.into_damage().map(|_| None),
        };
        let Some(records) = records_of(file)? else { return Ok(Verdict::FileDamaged) };
        let mut chain = CertifiedChain::founded(genesis.clone());
        for earlier in self.read.files.iter().take_while(|it| it.first < file.first) {
            let after = records_of(earlier)?.and_then(|records| chain.after(&records).ok());
            chain = after.ok_or_else(|| self.place.fail(&earlier.name, "is damaged"))?;
        }
        let Ok(chain) = chain.after(&records) else { return Ok(Verdict::FileDamaged) };
        if summary(&records).1 == file.sha256 {
            return Ok(Verdict::Intact);
        }
        // A file of another branch is certified, too.
        let next = self.read.file_with(file.last + 1).map(records_of).transpose()?.flatten();
        let next = next.and_then(|it| pairs(&it).next().and_then(|it| block::front(it.0).ok()));
        let named = (self.read.certified == file.last).then_some(self.read.block);
        let is_foreign = next.map(|it| it.parent).or(named).is_some_and(|id| id != chain.block());
        Ok(if is_foreign { Verdict::FileDamaged } else { Verdict::ManifestWrong })
    }

    /// The error for a manifest that contradicts an intact file.
    pub(super) fn wrong_about(&self, file: &BlocksFile) -> Failure {
        let why = format!("it does not describe {}, whose blocks are certified", file.name);
        manifest_damaged(self.place, &why)
    }

    /// Changes the manifest, if its files still are those that were read. It may have grown.
    pub(super) fn record(&self, change: impl Fn(&mut Manifest)) -> Result<Manifest, Failure> {
        ManifestFile::update(self.place, |file| {
            let manifest = file.manifest().filter(|now| now.continues(self.read));
            let mut manifest = manifest.cloned().ok_or_else(|| self.outdated())?;
            change(&mut manifest);
            file.replace(&manifest)?;
            Ok(manifest)
        })
    }

    /// Whether another command has deleted, marked or repaired files since the manifest was read.
    pub(super) fn is_outdated(&self) -> bool {
        let now = ManifestFile::read(self.place);
        now.is_ok_and(|now| !now.manifest().is_some_and(|now| now.continues(self.read)))
    }

    fn outdated(&self) -> Failure {
        let why = format!("another command has changed or deleted {} meanwhile", self.place);
        Failure::general(why).advise("run this one again")
    }
}
