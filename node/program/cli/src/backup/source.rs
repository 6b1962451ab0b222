//! The flags with which `verify`, `restore` and `copy` select blocks of a backup.

use std::path::{Path, PathBuf};

use cairn_archive::{
    Error, Trusted,
    backup::{Backup, Blocks, Until},
    error::BackupFault,
};
use cairn_base::exit::Failure;
use cairn_ledger::audit::Audit;
use clap::Args;

use super::open_place;
use crate::{
    archive::{Unproven, failure, failure_naming_chain, read_trusted, summary},
    console::{number, print::Printed},
    context::dates,
};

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
    /// Read the blocks up to this time, or up to the end of this day; without a zone, the time is in UTC
    #[arg(long, value_name = "TIME", value_parser = dates::moment)]
    to_time: Option<dates::Moment>,
    #[command(flatten)]
    unproven: Unproven,
}

impl Source {
    /// The id of the chain that the flags name.
    pub(super) fn trusted_chain(&self) -> Result<Option<String>, Failure> {
        let trusted = self.genesis.as_deref().map(read_trusted).transpose()?;
        let named = self.chain.as_deref().map(|it| it.trim().to_owned());
        Ok(trusted.map(|it| it.genesis().chain().to_string()).or(named))
    }

    pub(super) fn place(&self) -> &Path {
        &self.from
    }

    pub(super) fn open(&self) -> Result<Backup, Failure> {
        Backup::open(open_place(&self.from)?).map_err(failure)
    }

    /// The name of the place, if it has neither a manifest nor blocks. A directory must exist, because it may
    /// be mistyped or not mounted.
    pub(super) fn without_backup(&self) -> Result<Option<String>, Failure> {
        let name = self.from.to_string_lossy();
        let directory = name.strip_prefix("file://").unwrap_or(&name);
        let exists = directory.contains("://") || Path::new(directory).is_dir();
        Ok(match Backup::open(open_place(&self.from)?) {
            Err(Error::Backup { place, fault: BackupFault::Missing }) if exists => Some(place),
            _ => None,
        })
    }

    pub(super) fn blocks<'a>(&self, backup: &'a Backup) -> Result<Blocks<'a>, Failure> {
        self.trusted_blocks(backup, self.trusted(backup)?)
    }

    pub(super) fn trusted_blocks<'a>(
        &self,
        backup: &'a Backup,
        trusted: Trusted,
    ) -> Result<Blocks<'a>, Failure> {
        let trusted = self.unproven.apply(trusted);
        let until = match self.to_time {
            Some(time) => {
                time.note_zone("--to-time");
                Until::Before(time.end_ms())
            }
            None => self.to_height.map_or(Until::End, Until::Height),
        };
        backup.blocks(trusted, until).map_err(failure)
    }

    /// The summary of a verification of the blocks.
    pub(super) fn summary(
        &self,
        did: &'static str,
        blocks: &Blocks<'_>,
        audit: &Audit,
        seconds: f64,
    ) -> Printed {
        let mut printed = summary(did, audit, blocks.trusted(), seconds);
        self.warn_past_end(blocks, audit, &mut printed);
        printed
    }

    /// Adds a warning to a result if the backup ends before `--to-time`. That is no error: a chain has no
    /// empty blocks, so the backup may have all blocks up to that time.
    pub(super) fn warn_past_end(&self, blocks: &Blocks<'_>, audit: &Audit, printed: &mut Printed) {
        let Some(time) = self.to_time else { return };
        let tip = audit.tip();
        let is_past = blocks.reach_end() && tip.time_ms + 1 < time.end_ms();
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

    pub(super) fn trusted(&self, backup: &Backup) -> Result<Trusted, Failure> {
        if let Some(file) = &self.genesis {
            let trusted = read_trusted(file)?;
            let whose = file.display().to_string();
            let remedy = "name the backup of that chain, or the genesis of this one";
            backup.check_chain(&trusted).map_err(|it| failure_naming_chain(it, &whose, remedy))?;
            return Ok(trusted);
        }
        let trusted =
            backup.trust_own_genesis(self.chain.as_deref().map(str::trim)).map_err(failure)?;
        if self.chain.is_none() {
            let chain = &backup.manifest().chain_id;
            note!("the chain is {chain}: compare this with the other members");
        }
        Ok(trusted)
    }
}
