//! `cairn backup rebuild`: writes the manifest again from the genesis and the files of blocks.

use std::path::PathBuf;

use cairn_archive::backup::{Rebuild, Rebuilt};
use cairn_base::exit::Failure;
use clap::Args;
use serde_json::json;

use super::{open_place, report};
use crate::{
    archive::{failure, read_trusted},
    console::{number, print::Printed},
};

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The backup
    #[arg(value_name = "PLACE")]
    from: PathBuf,
    /// The genesis of the chain, which replaces a lost or damaged one [default: the genesis in the backup]
    #[arg(long, value_name = "FILE")]
    genesis: Option<PathBuf>,
    /// The last block that the new manifest lists; it must be the last block of a file [default: all]
    #[arg(long, value_name = "HEIGHT", value_parser = number::within(0, u64::MAX))]
    to_height: Option<u64>,
}

pub(super) fn run(arguments: &Arguments) -> Result<Printed, Failure> {
    let place = open_place(&arguments.from)?;
    let rebuild = Rebuild::open(&place).map_err(failure)?;
    let trusted = arguments.genesis.as_deref().map(read_trusted).transpose()?;
    let genesis = trusted.as_ref().map(|it| &**it.genesis());
    let Rebuilt { manifest, left_out } =
        rebuild.run(genesis, arguments.to_height).map_err(failure)?;
    let mut printed = report::printed("rebuilt", &manifest, &place, &[]);
    if let Some(json) = &mut printed.json {
        json.set("left_out", json!(left_out.iter().map(report::left_out).collect::<Vec<_>>()));
    }
    Ok(printed)
}
