//! Opens a backup for `verify`, `restore` and `copy`.

use std::{cell::Cell, path::PathBuf, rc::Rc, sync::Arc};

use cairn_ledger::audit::Audit;
use clap::Args;

use super::{
    damage::{Damage, ReadError, stored_genesis},
    findings::Findings,
    manifest::{GENESIS, Manifest},
    manifest_file::ManifestFile,
    place::Place,
    reader::{BackupReader, height_before},
};
use crate::{
    dates,
    ledger::{LedgerReader, Trusted, WalkError},
    number,
    print::Printed,
};
use cairn_base::exit::Failure;

/// A backup to read.
#[derive(Debug, Args)]
pub(crate) struct Source {
    /// The backup: a directory or a URL
    #[arg(value_name = "PLACE")]
    from: PathBuf,
    /// Your trust file, or the genesis of the chain that you trust [default: the genesis in the backup,
    /// whose chain id is shown]
    #[arg(long, visible_alias = "trust", value_name = "FILE")]
    genesis: Option<PathBuf>,
    /// The id of the chain that you trust, instead of its genesis
    #[arg(long, value_name = "ID", conflicts_with = "genesis")]
    chain: Option<String>,
    /// The last block to read [default: all]
    #[arg(long, value_name = "HEIGHT", value_parser = number::within(1, u64::MAX), conflicts_with = "to_time")]
    to_height: Option<u64>,
    /// Read the blocks up to this time, or of the whole day; without a zone it is UTC
    #[arg(long, value_name = "TIME", value_parser = dates::moment)]
    to_time: Option<dates::Moment>,
}

/// The blocks that were asked for.
pub(super) struct BackupSource<'a> {
    findings: Findings<'a>,
    pub(super) reader: LedgerReader,
    pub(super) trusted: Trusted,
    /// Why the reader has failed.
    error: Rc<Cell<Option<ReadError>>>,
    /// Whether the last block of the backup is among them.
    pub(super) reads_to_end: bool,
}

impl BackupSource<'_> {
    /// Records the damage that has stopped the reader. Returns the error with its remedy.
    pub(super) fn report(&self, WalkError { failure, block }: WalkError) -> Failure {
        let invalid = || {
            let why = format!("is damaged at block {}", block?);
            Some(Damage { file: self.findings.read.file_with(block?.0)?.name.clone(), why })
        };
        let damage = self.error.take().map_or_else(invalid, |it| it.damage);
        self.findings.report(ReadError { failure, damage }, Some(self.trusted.genesis()))
    }
}

impl Source {
    /// The id of the chain that the flags name.
    pub(super) fn trusted_chain(&self) -> Result<Option<String>, Failure> {
        let trusted = self.genesis.as_deref().map(Trusted::read).transpose()?;
        let named = self.chain.as_deref().map(|it| it.trim().to_owned());
        Ok(trusted.map(|it| it.genesis().chain().to_string()).or(named))
    }

    pub(super) fn locate(&self) -> Result<(Arc<Place>, Manifest), Failure> {
        let place = Arc::new(Place::open(&self.from)?);
        let manifest = ManifestFile::read(&place)?.existing()?;
        Ok((place, manifest))
    }

    pub(super) fn open<'a>(
        &self,
        place: &'a Arc<Place>,
        manifest: &'a Manifest,
    ) -> Result<BackupSource<'a>, Failure> {
        let findings = Findings { place, read: manifest };
        let trusted = self.trusted(place, manifest).map_err(|it| findings.report(it, None))?;
        let height = match self.to_time {
            Some(time) => {
                time.note_zone("--to-time");
                height_before(place, manifest, time.end_ms())
                    .map_err(|error| findings.report(error, Some(trusted.genesis())))?
            }
            None => self.to_height.unwrap_or(manifest.height),
        };
        if height > manifest.height {
            let why = format!("{place} ends at height {}", manifest.height);
            return Err(Failure::general(why));
        }
        let reads_to_end = height == manifest.height;
        let mut manifest = manifest.clone();
        manifest.height = height;
        manifest.files.retain(|file| file.first <= height);
        let reader = BackupReader::new(Arc::clone(place), manifest);
        let error = Rc::clone(&reader.error);
        let reader = LedgerReader::stream(place.to_string(), Box::new(reader));
        Ok(BackupSource { findings, reader, trusted, error, reads_to_end })
    }

    /// Adds a warning to a result if the backup ends before `--to-time`. That is no error: a chain has no
    /// empty blocks, so the backup may have all blocks up to that time.
    pub(super) fn warn_past_end(
        &self,
        source: &BackupSource<'_>,
        audit: &Audit,
        printed: &mut Printed,
    ) {
        let Some(time) = self.to_time else { return };
        let tip = audit.tip();
        let is_past = source.reads_to_end && tip.time_ms + 1 < time.end_ms();
        if let Some(json) = &mut printed.json {
            json.set("ends_before_time", serde_json::json!(is_past));
        }
        if is_past {
            note!(
                "warning: the backup ends before --to-time, with block {}: later blocks that the chain has up to {} are missing",
                dates::block_time(tip),
                dates::utc(time.end_ms() - 1)
            );
        }
    }

    fn trusted(&self, place: &Place, manifest: &Manifest) -> Result<Trusted, ReadError> {
        if let Some(file) = &self.genesis {
            let trusted = Trusted::read(file)?;
            let remedy = "name the backup of that chain, or the genesis of this one";
            manifest.check_chain(
                trusted.genesis(),
                place,
                (&file.display().to_string(), remedy),
            )?;
            return Ok(trusted);
        }
        let (genesis, found) = (stored_genesis(place, manifest)?, &manifest.chain_id);
        match self.chain.as_deref().map(str::trim) {
            None => note!("the chain is {found}: compare this with the other members"),
            Some(wanted) if wanted.eq_ignore_ascii_case(found) => {}
            Some(wanted) => {
                let why = format!("is of chain {found}, not of {wanted}");
                return Err(place.fail(GENESIS, &why).into());
            }
        }
        Ok(Trusted::of(Arc::new(genesis)))
    }
}
