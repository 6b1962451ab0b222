//! `cairn backup rebuild`: writes the manifest again from the genesis and the files of blocks.

use std::path::PathBuf;

use cairn_ledger::genesis::Genesis;
use clap::Args;
use serde_json::{Value, json};

use super::{
    delete::deleted_names,
    manifest::{BlocksFile, GENESIS, MANIFEST, check_format},
    place::Place,
    survey::Survey,
};
use crate::{
    interrupt::Interrupt,
    ledger::Trusted,
    number,
    print::{Printed, harmless},
};
use cairn_base::exit::Failure;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The backup
    #[arg(value_name = "PLACE")]
    from: PathBuf,
    /// The genesis of the chain, which replaces a lost or damaged one [default: the genesis in the backup]
    #[arg(long, value_name = "FILE")]
    genesis: Option<PathBuf>,
    /// The last block to list; a file must end with it [default: all]
    #[arg(long, value_name = "HEIGHT", value_parser = number::within(0, u64::MAX))]
    to_height: Option<u64>,
}

pub(super) fn run(arguments: &Arguments) -> Result<Printed, Failure> {
    let place = Place::open(&arguments.from)?;
    let old = place.get(MANIFEST)?;
    let fields = old.as_ref().and_then(|it| serde_json::from_slice::<Value>(&it.content).ok());
    let fields = fields.unwrap_or_default();
    check_format(&fields, &place)?;
    if old.is_none() && BlocksFile::found_in(&place)?.is_empty() {
        return Err(Failure::general(format!("{place} has no backup, and no files of blocks")));
    }
    let (genesis, is_stored) = genesis(arguments, &place)?;
    let to_height = arguments.to_height.unwrap_or(u64::MAX);
    let survey = Survey::take(&place, &genesis, to_height, &Interrupt::default())?;
    // Without a block that follows the genesis, nothing shows which of the two is the wrong one.
    let chain = fields["chain_id"].as_str().filter(|_| survey.manifest.height == 0);
    if let Some(listed) = chain.filter(|it| *it != genesis.chain().to_string()) {
        let why =
            format!("is of chain {}, the genesis is of {}", harmless(listed), genesis.chain());
        let advice =
            format!("move the wrong one away, {GENESIS} or {MANIFEST}; --genesis names another");
        return Err(place.fail(MANIFEST, &why).advise(&advice));
    }
    let (manifest, unlisted) = (&survey.manifest, survey.unlisted());
    for line in &unlisted {
        note!("left out: {line}");
    }
    let (height, listed) = (manifest.height, fields["height"].as_u64());
    let doubt = match arguments.to_height {
        Some(wanted) => (wanted != height).then(|| format!("not up to {wanted}")),
        None if survey.left_out.iter().any(|(file, _)| file.last > height) => {
            Some("and later ones are left out".to_owned())
        }
        None => listed.filter(|it| *it != height).map(|it| format!("and {MANIFEST} says {it}")),
    };
    if let Some(doubt) = doubt {
        let remedy = if listed.is_some_and(|listed| listed < height) {
            "run it again if another command was writing"
        } else if !deleted_names(&place)?.is_empty() {
            "put back what is missing, remove the lines of wanted files from deleted.txt"
        } else if height == 0 {
            "check that the genesis is that of these files, put back what is missing"
        } else {
            "put back what is missing"
        };
        return Err(Failure::general(format!(
            "the files of {place} hold up to block {height}, {doubt}: nothing was written; {remedy}, or \
             accept this end with --to-height {height}"
        )));
    }
    if !is_stored {
        place.put(GENESIS, genesis.to_json().as_bytes())?;
    }
    if place.put_if(MANIFEST, manifest.text()?, old.as_ref())?.is_none() {
        return Err(place.fail(MANIFEST, "cannot be written: another command writes it"));
    }
    let mut printed = manifest.printed("rebuilt", &place, &[]);
    if let Some(json) = &mut printed.json {
        json.set("left_out", json!(unlisted));
    }
    Ok(printed)
}

/// The genesis, and whether the place has it.
fn genesis(arguments: &Arguments, place: &Place) -> Result<(Genesis, bool), Failure> {
    let stored = place.get(GENESIS)?;
    let stored =
        stored.and_then(|it| Genesis::from_json(&String::from_utf8_lossy(&it.content)).ok());
    let given = arguments.genesis.as_deref().map(Trusted::read).transpose()?;
    match (stored, given.map(|it| Genesis::clone(it.genesis()))) {
        (Some(stored), Some(given)) if stored.chain() != given.chain() => {
            let why = format!("is of chain {}, --genesis is of {}", stored.chain(), given.chain());
            Err(place.fail(GENESIS, &why).advise("if that file is the wrong one, move it away"))
        }
        (Some(stored), _) => Ok((stored, true)),
        (None, Some(given)) => Ok((given, false)),
        (None, None) => {
            Err(place.fail(GENESIS, "is missing or damaged").advise("name a copy with --genesis"))
        }
    }
}
