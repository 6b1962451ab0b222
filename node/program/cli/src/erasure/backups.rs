//! Compares what the manifest of a backup records with the block of an erasure.

use std::path::Path;

use cairn_archive::backup::{Manifest, list};
use cairn_base::exit::Failure;
use cairn_client::Height;

use super::{
    copies::{CopyRow, Evidence, Finding},
    ledger::{Ledger, of_other_chain},
};
use crate::{archive::sentence, backup::open_place, context::client::failure};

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
    let finding = ledger.judge(|erasure| {
        check_branch(&manifest, ledger, &name)?;
        has_applied(&manifest, erasure.height, &name)
    });
    Ok(row(finding).on(ledger.shard()))
}

/// After a restore, a backup of the abandoned branch has the same heights with other erasures.
fn check_branch(manifest: &Manifest, ledger: &Ledger, place: &str) -> Result<(), String> {
    let height = manifest.certified;
    match ledger.client.library().block(Height(height)) {
        Ok(Some(block)) if block.header.id == manifest.block => Ok(()),
        Ok(Some(_)) => Err(format!(
            "its block {height} is of a branch that a restore has abandoned: make a new backup, and then delete this one"
        )),
        Ok(None) => Err(format!(
            "the node lacks its block {height}: the node lags, or the ledger was restored"
        )),
        Err(error) if error.is_pruned() => Err(format!(
            "its last block is pruned here: run cairn backup create --destination {place}"
        )),
        Err(error) => Err(failure(error).message),
    }
}

fn has_applied(manifest: &Manifest, Height(needed): Height, place: &str) -> Finding {
    match (manifest.erased_to(), manifest.superseded.len()) {
        (own, _) if own < needed => Err(format!("run cairn backup create --destination {place}")),
        (own, 0) => Ok(format!("up to block {own}")),
        _ => Err(format!("it keeps replaced files, which cairn backup list {place} names")),
    }
}
