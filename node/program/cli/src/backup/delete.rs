//! `cairn backup delete`.

use std::path::PathBuf;

use cairn_archive::backup::{self, Deleted, Listing};
use cairn_base::exit::Failure;
use clap::Args;
use serde_json::json;

use super::{open_place, report};
use crate::{
    archive::failure_of_deletion,
    console::{number, print::Printed},
};

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The backup
    #[arg(value_name = "PLACE")]
    from: PathBuf,
    /// Keep the blocks up to this height [default: remove everything]
    #[arg(long, value_name = "HEIGHT", value_parser = number::within(0, u64::MAX))]
    above: Option<u64>,
    /// Remove nothing unless the backup is of this chain, and do not fail if the backup is gone already
    #[arg(long, value_name = "ID")]
    chain: Option<String>,
    /// Confirm the deletion
    #[arg(long, required = true)]
    yes: bool,
}

pub(super) fn run(arguments: &Arguments) -> Result<Printed, Failure> {
    let place = open_place(&arguments.from)?;
    let deleted = backup::delete(&place, arguments.above, arguments.chain.as_deref());
    Ok(match deleted.map_err(failure_of_deletion)? {
        Deleted::Nothing => {
            Printed::fields(&[("deleted", format!("{place} has no backup"))], json!({}))
        }
        Deleted::Newest(Listing { manifest, seen }) => {
            report::printed("kept", &manifest, &place, &seen)
        }
        Deleted::All(manifest) => {
            let fields = [
                (
                    "deleted",
                    format!("{} blocks in {} files", manifest.height, manifest.files.len()),
                ),
                ("place", place.to_string()),
                ("chain", manifest.chain_id.clone()),
            ];
            Printed::fields(&fields, report::json(&manifest, &place))
        }
    })
}
