//! Fetches blocks from the admin port of a validator, and adds them to a backup.

use cairn_ledger::genesis::Genesis;

use super::{
    Notice,
    certified::CertifiedChain,
    damage::{mark_visible, stored_genesis},
    findings::{Findings, Verdict},
    manifest::{BlocksFile, GENESIS, MANIFEST, Manifest},
    manifest_file::ManifestFile,
    place::Place,
    reader::{compress, summary},
    survey::Survey,
    upstream::Upstream,
};
use crate::{
    Error, Monitor,
    error::{Damage, FileFault, ValidatorFault},
};

/// Adds the blocks that are new, and writes files again that are damaged or have erased data. Each file is read
/// back and checked. After a stop the same call continues.
pub fn create(
    place: &Place,
    upstream: &Upstream<'_>,
    monitor: &dyn Monitor,
) -> Result<Manifest, Error> {
    ManifestFile::update(place, |file| {
        let mut manifest = match file.manifest() {
            Some(manifest) => manifest.clone(),
            None => begin(place, upstream, monitor)?,
        };
        manifest.check_chain(&upstream.genesis, place)?;
        manifest.add_checksum();
        Writer { place, upstream, monitor, file, manifest }.run()
    })
}

/// Begins a backup, with the file that a stopped first run has left.
fn begin(place: &Place, upstream: &Upstream<'_>, monitor: &dyn Monitor) -> Result<Manifest, Error> {
    // Credentials that may not list suffice for a backup.
    let files = BlocksFile::found_in(place).unwrap_or_default();
    if files.iter().any(|file| file.first > 1) {
        return Err(place.fail(MANIFEST, FileFault::ManifestMissing));
    }
    claim(place, upstream)?;
    if files.is_empty() {
        return Ok(Manifest::new(&upstream.genesis));
    }
    let manifest = Survey::take(place, &upstream.genesis, u64::MAX, monitor)?.manifest;
    if manifest.height > 0 {
        place.notify(Notice::ContinuesAfter(manifest.height));
    }
    Ok(manifest)
}

/// Writes the genesis. Of two chains that begin at once, the one whose genesis is written first has the place.
fn claim(place: &Place, upstream: &Upstream<'_>) -> Result<(), Error> {
    let own = upstream.genesis.chain();
    // If the write fails, the second round reads what was written instead.
    for _ in 0..2 {
        let found = place.get(GENESIS)?;
        let text = found.as_ref().map(|file| String::from_utf8_lossy(&file.content));
        match text.and_then(|text| Genesis::from_json(&text).ok()).map(|it| it.chain()) {
            Some(chain) if chain == own => return Ok(()),
            Some(found) => {
                return Err(place.fail(GENESIS, FileFault::NotOfValidator { found, expected: own }));
            }
            None => {}
        }
        if place.put_if(GENESIS, upstream.genesis_text.clone(), found.as_ref())?.is_some() {
            return Ok(());
        }
    }
    Err(place.fail(GENESIS, FileFault::Contended))
}

/// One attempt to bring a backup up to date.
pub(super) struct Writer<'a, 'p> {
    pub(super) place: &'a Place,
    pub(super) upstream: &'a Upstream<'a>,
    pub(super) monitor: &'a dyn Monitor,
    pub(super) file: &'a mut ManifestFile<'p>,
    pub(super) manifest: Manifest,
}

impl Writer<'_, '_> {
    fn run(mut self) -> Result<Manifest, Error> {
        mark_visible(self.place, &mut self.manifest)?;
        let chain = self.repair()?;
        self.upstream.check_continues(self.place, &self.manifest)?;
        self.append(chain)?;
        // A chain without blocks has a backup, too.
        self.file.replace(&self.manifest)?;
        // Files may have been removed meanwhile.
        if !mark_visible(self.place, &mut self.manifest)?.is_empty() {
            self.repair()?;
            if let Some(Damage { file, defect, .. }) =
                mark_visible(self.place, &mut self.manifest)?.pop()
            {
                self.save()?;
                return Err(self.place.fail(&file, FileFault::DamagedAgain(defect)));
            }
        }
        // An erasure reads old files, and so finds damage that their sizes do not show.
        if let Err(error) = self.erase() {
            self.manifest.mark_damaged(&error.into_damage()?.file);
            self.repair()?;
            self.erase()?;
        }
        self.remove_superseded()?;
        Ok(self.manifest)
    }

    /// Checks the files that are not certified, and writes the damaged ones again.
    fn repair(&mut self) -> Result<CertifiedChain, Error> {
        let mut chain = self.resume()?;
        // The claims stay lowered if the repair fails.
        self.save()?;
        if let Err(error) = stored_genesis(self.place, &self.manifest) {
            let Damage { defect, .. } = error.into_damage()?;
            self.place.put(GENESIS, &self.upstream.genesis_text)?;
            self.place.notify(Notice::Rewritten { file: GENESIS, defect: &defect });
        }
        self.manifest.mark_repaired(GENESIS);
        let certified =
            self.manifest.files.partition_point(|it| it.last <= self.manifest.certified);
        for at in certified..self.manifest.files.len() {
            self.check_interrupt()?;
            chain = self.check_or_rewrite(at, &chain)?;
        }
        // Every file is certified now.
        self.manifest.damaged.clear();
        self.save()?;
        Ok(chain)
    }

    /// The chain after the certified blocks.
    fn resume(&mut self) -> Result<CertifiedChain, Error> {
        let (place, genesis) = (self.place, &self.upstream.genesis);
        CertifiedChain::resume(place, &self.manifest, genesis.clone()).or_else(|error| {
            self.manifest.mark_damaged(&error.into_damage()?.file);
            CertifiedChain::resume(place, &self.manifest, genesis.clone())
        })
    }

    /// Certifies the file at an index. Returns the chain after it.
    fn check_or_rewrite(
        &mut self,
        at: usize,
        before: &CertifiedChain,
    ) -> Result<CertifiedChain, Error> {
        let (place, file) = (self.place, self.manifest.files[at].clone());
        let defect = match before.after_file(place, &file) {
            Ok(after) => {
                after.record(&mut self.manifest);
                self.manifest.mark_repaired(&file.name);
                // Another validator may have written the file, with its certificates.
                self.manifest.files[at].bytes = place.size(&file.name)?.unwrap_or(file.bytes);
                return Ok(after);
            }
            Err(error) => error.into_damage()?.defect,
        };
        let fetched = self.fetch_again(&file, before);
        let is_same = fetched.as_ref().is_ok_and(|(records, _)| summary(records).1 == file.sha256);
        let findings = Findings { place, read: &self.manifest };
        if !is_same
            && !matches!(findings.judge(&file, &self.upstream.genesis)?, Verdict::FileDamaged)
        {
            let error = findings.wrong_about(&file);
            self.manifest.mark_unverified(&file.name);
            self.save()?;
            return Err(error);
        }
        self.manifest.mark_damaged(&file.name);
        self.save()?;
        let (records, after) = match fetched {
            Ok(fetched) => fetched,
            Err(cause) => {
                return Err(place.fail(&file.name, FileFault::Unrepairable { defect, cause }));
            }
        };
        if is_same {
            let packed = compress(&records);
            place.put(&file.name, &packed)?;
            self.manifest.files[at].bytes = packed.len() as u64;
            before.after_file(place, &file)?;
        } else {
            self.replace(at, &records)?;
        }
        place.notify(Notice::Rewritten { file: &file.name, defect: &defect });
        after.record(&mut self.manifest);
        self.manifest.mark_repaired(&file.name);
        self.save()?;
        Ok(after)
    }

    /// Adds the blocks after the last file.
    fn append(&mut self, mut chain: CertifiedChain) -> Result<(), Error> {
        loop {
            self.check_interrupt()?;
            let (records, height) = self.upstream.blocks_from(self.manifest.height + 1)?;
            if records.is_empty() {
                break;
            }
            chain = self.add_file(&records, &chain)?;
            self.monitor.progress(self.manifest.height, Some(height));
        }
        self.monitor.finish();
        Ok(())
    }

    /// Writes a file, reads it back, and adds it to the manifest. Returns the chain after it.
    fn add_file(
        &mut self,
        records: &[u8],
        before: &CertifiedChain,
    ) -> Result<CertifiedChain, Error> {
        let (place, (count, sha256)) = (self.place, summary(records));
        let (first, last) = (self.manifest.height + 1, self.manifest.height + count);
        let (name, packed) = (self.manifest.name_for(first, last, &sha256), pack(records, before)?);
        let mut file = BlocksFile { name, first, last, bytes: packed.len() as u64, sha256 };
        // Another validator may have written these blocks, with its certificates: its file stays.
        if place.put_if(&file.name, packed.clone(), None)?.is_none() {
            match before.after_file(place, &file) {
                Ok(_) => file.bytes = place.size(&file.name)?.unwrap_or_default(),
                Err(error) => error.into_damage().and_then(|_| place.put(&file.name, &packed))?,
            }
        }
        let (after, earlier) = (before.after_file(place, &file)?, self.manifest.clone());
        after.record(&mut self.manifest);
        self.manifest.height = last;
        self.manifest.files.push(file.clone());
        self.file.replace(&self.manifest).inspect_err(|_| discard(place, &file, &earlier))?;
        Ok(after)
    }

    /// Writes the manifest, unless this would begin a backup without its blocks.
    pub(super) fn save(&mut self) -> Result<(), Error> {
        if self.file.manifest().is_none() { Ok(()) } else { self.file.replace(&self.manifest) }
    }

    pub(super) fn check_interrupt(&self) -> Result<(), Error> {
        let resumes_at = Some(self.manifest.certified + 1);
        if self.monitor.is_interrupted() { Err(Error::Interrupted { resumes_at }) } else { Ok(()) }
    }
}

/// Checks and compresses the next blocks of a chain.
fn pack(records: &[u8], chain: &CertifiedChain) -> Result<Vec<u8>, Error> {
    chain.after(records).map_err(ValidatorFault::Block)?;
    Ok(compress(records))
}

/// Removes a file that was to follow the manifest `earlier`, if no command can add it any more.
fn discard(place: &Place, file: &BlocksFile, earlier: &Manifest) {
    let Ok(now) = ManifestFile::read(place) else { return };
    // Without a manifest, the backup was deleted, or its first one may still arrive.
    let is_unused = now.manifest().map_or(earlier.height > 0, |now| {
        let is_passed = !now.continues(earlier) || now.height > earlier.height;
        is_passed && now.files.iter().all(|it| it.name != file.name)
    });
    if is_unused {
        // Ignore errors: a leftover file only wastes space.
        let _ = place.remove(&file.name);
    }
}
