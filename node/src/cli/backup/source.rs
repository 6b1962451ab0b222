//! Opens a backup for `verify`, `restore` and `copy`.

use std::{cell::Cell, path::PathBuf, rc::Rc, sync::Arc};

use cairn_ledger::audit::Audit;
use clap::Args;

use super::{
    damage::{ReadError, stored_genesis},
    manifest::{GENESIS, Manifest},
    manifest_file::ManifestFile,
    place::Place,
    reader::{BackupReader, height_before},
};
use crate::{
    cli::{
        dates,
        ledger::{LedgerReader, Trusted},
        number,
        print::Printed,
    },
    exit::Failure,
};

/// A backup to read.
#[derive(Debug, Args)]
pub(in crate::cli) struct Source {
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
pub(super) struct BackupSource {
    pub(super) reader: LedgerReader,
    pub(super) trusted: Trusted,
    /// Why the reader has failed.
    pub(super) error: Rc<Cell<Option<ReadError>>>,
    /// Whether the last block of the backup is among them.
    pub(super) reads_to_end: bool,
}

impl Source {
    pub(super) fn locate(&self) -> Result<(Arc<Place>, Manifest), Failure> {
        let place = Arc::new(Place::open(&self.from)?);
        let manifest = ManifestFile::read(&place)?.existing()?;
        Ok((place, manifest))
    }

    pub(super) fn open(
        &self,
        place: &Arc<Place>,
        manifest: &Manifest,
    ) -> Result<BackupSource, ReadError> {
        let trusted = self.trusted(place, manifest)?;
        let height = match self.to_time {
            Some(time) => {
                time.note_zone("--to-time");
                height_before(place, manifest, time.end_ms())?
            }
            None => self.to_height.unwrap_or(manifest.height),
        };
        if height > manifest.height {
            let why = format!("{place} ends at height {}", manifest.height);
            return Err(Failure::general(why).into());
        }
        let reads_to_end = height == manifest.height;
        let mut manifest = manifest.clone();
        manifest.height = height;
        manifest.files.retain(|file| file.first <= height);
        let reader = BackupReader::new(Arc::clone(place), manifest);
        let error = Rc::clone(&reader.error);
        let reader = LedgerReader::stream(place.to_string(), Box::new(reader));
        Ok(BackupSource { reader, trusted, error, reads_to_end })
    }

    /// Adds a warning to a result if the backup ends before `--to-time`. That is no error: a chain has no
    /// empty blocks, so the backup may have all blocks up to that time.
    pub(super) fn warn_past_end(
        &self,
        source: &BackupSource,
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
            manifest.check_chain(trusted.genesis(), place)?;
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
