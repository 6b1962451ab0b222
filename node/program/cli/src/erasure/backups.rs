//! Compares what the manifest of a backup records with the block of an erasure.

use std::path::Path;

use cairn_archive::backup::{Manifest, list};
use cairn_base::exit::Failure;
use cairn_client::Height;

use super::{
    copies::{CopyRow, Evidence, Finding},
    ledger::{Ledger, of_other_chain},
};
use crate::{archive::sentence, backup::open_place};

pub(super) fn row(name: &Path, ledgers: &[Ledger]) -> Result<CopyRow, Failure> {
    let place = open_place(name)?;
    let name = place.to_string();
    let row = |finding| CopyRow::checked("backup", &name, finding, Evidence::Manifest);
    let manifest = match list(&place) {
        Ok(listing) => listing.manifest,
        Err(error) => return Ok(row(Err(sentence(&error)))),
    };
    let Some(ledger) = ledgers.iter().find(|it| it.has_chain(&manifest.chain_id)) else {
        return Ok(of_other_chain("backup", &name, &manifest.chain_id));
    };
    Ok(row(ledger.judge(|erasure| has_applied(&manifest, erasure.height, &name)))
        .on(ledger.shard()))
}

fn has_applied(manifest: &Manifest, Height(needed): Height, place: &str) -> Finding {
    match (manifest.erased_to(), manifest.superseded.len()) {
        (own, _) if own < needed => Err(format!("run cairn backup create --to {place}")),
        (own, 0) => Ok(format!("up to block {own}")),
        _ => Err(format!("it keeps replaced files, which cairn backup list {place} names")),
    }
}
