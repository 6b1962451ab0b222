//! The observers of `cairn dev`. They share one key, which the first validator admits.

use std::path::Path;

use cairn_base::exit::{ExitCode, Failure};
use cairn_ledger::ids::PublicKey;

use super::layout::{DevOptions, ValidatorHome, write};
use crate::genesis;

/// The number of observers that have run in a directory.
pub(super) fn count(directory: &Path) -> u16 {
    (0..32).find(|at| !directory.join(format!("observer-{at}")).exists()).unwrap_or(32)
}

/// Fails unless the chain has protocol 3, or may have been upgraded to it.
pub(super) fn check(directory: &Path, plan: &DevOptions<'_>) -> Result<(), Failure> {
    let founded = genesis::read(&directory.join("genesis.json")).ok().map(|it| it.protocol());
    let has_changed = cairn_server::History::was_changed(&directory.join("validator-0/data"));
    match founded.or(plan.protocol) {
        Some(protocol @ (1 | 2)) if plan.observers > 0 && !has_changed => {
            let why = format!("--observers needs protocol 3, and the chain has {protocol}");
            Err(Failure::new(ExitCode::Usage, why))
        }
        _ => Ok(()),
    }
}

/// Makes the key, and the file that admits it.
pub(super) fn create_key(directory: &Path) -> Result<PublicKey, Failure> {
    let key = cairn_keys::read_or_make(&directory.join("observer.key"))?.public();
    let list = directory.join("observers.toml");
    if !list.exists() {
        write(&list, &format!("[observers]\ndev = \"{key}\"\n"))?;
    }
    Ok(key)
}

/// The section of a configuration that lets the observers write.
pub(super) fn section(home: &ValidatorHome, key: PublicKey) -> String {
    let admits =
        if home.name == "validator-0" { "observers = \"../observers.toml\"\n" } else { "" };
    match home.is_observer {
        true => "\n[observer]\nforward_writes = true\n".to_owned(),
        false => format!("\n[federation]\n{admits}observer_writes = [\"{key}\"]\n"),
    }
}
