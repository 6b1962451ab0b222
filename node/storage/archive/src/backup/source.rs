//! Opens a backup, and selects the blocks to read.

use std::{ops::RangeInclusive, path::PathBuf, sync::Arc};

use cairn_ledger::{audit::Audit, genesis::Genesis};

use super::{
    damage::stored_genesis,
    findings::Findings,
    live::LiveManifest,
    manifest::{GENESIS, Manifest},
    manifest_file::ManifestFile,
    place::Place,
    reader::height_before,
    stream::{BackupReader, ErasureReader},
};
use crate::{
    Error, Monitor, Trusted,
    error::{BackupFault, FileFault},
    ledger::{Destination, LedgerReader, import},
};

/// A backup, with the blocks that it had when it was opened. Their files may be replaced while they are read.
pub struct Backup {
    place: Arc<Place>,
    manifest: Manifest,
    pub(super) live: Arc<LiveManifest>,
}

/// The last block to read.
#[derive(Clone, Copy, Debug)]
pub enum Until {
    /// The last block of the backup.
    End,
    /// The block at this height.
    Height(u64),
    /// The last block before this time, in milliseconds since 1970.
    Before(u64),
}

/// Blocks of a backup, from the first one on. They can be read once.
pub struct Blocks<'a> {
    pub(super) backup: &'a Backup,
    pub(super) reader: LedgerReader,
    pub(super) trusted: Trusted,
    pub(super) height: u64,
    erasures: ErasureReader,
    /// Where a verification or a copy keeps its state, as in [`crate::ledger::verify`].
    pub scratch: Option<PathBuf>,
}

impl Backup {
    /// Reads the manifest.
    pub fn open(place: Place) -> Result<Self, Error> {
        let manifest = ManifestFile::read(&place)?.existing()?;
        let live = Arc::new(LiveManifest::new(manifest.clone()));
        Ok(Self { place: Arc::new(place), manifest, live })
    }

    /// Where the backup is.
    pub fn place(&self) -> &Place {
        &self.place
    }

    /// What the backup has.
    pub fn manifest(&self) -> &Manifest {
        &self.manifest
    }

    /// Fails unless the backup is of the trusted chain.
    pub fn check_chain(&self, trusted: &Trusted) -> Result<(), Error> {
        self.manifest.check_chain(trusted.genesis(), &self.place)
    }

    /// Trusts the genesis in the backup. Fails if `chain` is the id of another chain.
    pub fn trust_own_genesis(&self, chain: Option<&str>) -> Result<Trusted, Error> {
        let genesis = stored_genesis(&self.place, &self.manifest);
        let genesis = genesis.map_err(|error| self.diagnose(error, None))?;
        let found = &self.manifest.chain_id;
        if let Some(expected) = chain.filter(|it| !it.eq_ignore_ascii_case(found)) {
            let found = found.clone();
            let expected = expected.to_owned();
            return Err(self.place.fail(GENESIS, FileFault::NotOfNamedChain { found, expected }));
        }
        Ok(Trusted::of(Arc::new(genesis)))
    }

    /// Selects blocks, which must be those of the trusted chain.
    pub fn blocks(&self, trusted: Trusted, until: Until) -> Result<Blocks<'_>, Error> {
        let Self { place, manifest, live } = self;
        let height = match until {
            Until::End => manifest.height,
            Until::Height(height) => height,
            Until::Before(ms) => live
                .read(place, |now| height_before(place, now, ms))
                .map_err(|error| self.diagnose(error, Some(trusted.genesis())))?
                .min(manifest.height),
        };
        if height > manifest.height {
            return Err(place.fail_whole(BackupFault::EndsAt(manifest.height)));
        }
        let reads_ahead = manifest.erased_to.is_some_and(|done| done.min(height) < manifest.height);
        let mut erasures =
            self.erasures_after(&trusted, if reads_ahead { 0 } else { manifest.height });
        erasures.catch_up()?;
        let reader = self.reader(&erasures, 1..=height);
        Ok(Blocks { backup: self, reader, trusted, height, erasures, scratch: None })
    }

    /// Reads from a height on, and looks for no erasures.
    pub(super) fn records_from(&self, trusted: &Trusted, first: u64) -> LedgerReader {
        self.reader(&self.erasures_after(trusted, u64::MAX), first..=self.manifest.height)
    }

    fn erasures_after(&self, trusted: &Trusted, height: u64) -> ErasureReader {
        ErasureReader {
            place: Arc::clone(&self.place),
            manifest: Arc::clone(&self.live),
            genesis: Arc::clone(trusted.genesis()),
            found: Arc::clone(&trusted.ahead),
            height,
        }
    }

    fn reader(&self, erasures: &ErasureReader, heights: RangeInclusive<u64>) -> LedgerReader {
        let reader = BackupReader::new(erasures.clone(), heights);
        LedgerReader::records(self.place.to_string(), Box::new(reader))
    }

    pub(super) fn diagnose(&self, error: Error, genesis: Option<&Genesis>) -> Error {
        Findings { place: &self.place, read: &self.live.get() }.diagnose(error, genesis)
    }

    pub(super) fn findings(&self) -> Findings<'_> {
        Findings { place: &self.place, read: &self.manifest }
    }
}

impl Blocks<'_> {
    /// Begins again with the first block.
    pub(super) fn rewind(&mut self) {
        self.reader = self.backup.reader(&self.erasures, 1..=self.height);
    }

    /// Verifies the blocks, and creates a data directory from them. It fails as [`import`] does.
    pub fn restore(&mut self, to: &dyn Destination, monitor: &dyn Monitor) -> Result<Audit, Error> {
        import(&mut self.reader, &self.trusted, to, monitor).map_err(|error| self.diagnose(error))
    }

    /// The chain that the blocks must be.
    pub fn trusted(&self) -> &Trusted {
        &self.trusted
    }

    /// Whether the last block of the backup is among them.
    pub fn reach_end(&self) -> bool {
        self.height == self.backup.manifest.height
    }

    pub(super) fn diagnose(&self, error: Error) -> Error {
        self.backup.diagnose(error, Some(self.trusted.genesis()))
    }
}
