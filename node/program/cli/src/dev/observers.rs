//! The observers of `cairn dev`. They share one key, which the first validator admits.

use std::path::Path;

use cairn_base::exit::Failure;
use cairn_ledger::ids::PublicKey;

use super::layout::{ValidatorHome, write};

/// The number of observers that have run in a directory.
pub(super) fn count(directory: &Path) -> u16 {
    (0..32).find(|at| !directory.join(format!("observer-{at}")).exists()).unwrap_or(32)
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

/// The settings that let the observers write. Those of a validator belong to `[federation]`.
pub(super) fn settings(home: &ValidatorHome, key: PublicKey) -> String {
    let admits =
        if home.name == "validator-0" { "observers = \"../observers.toml\"\n" } else { "" };
    if home.is_observer {
        "\n[observer]\nforward_writes = true\n".to_owned()
    } else {
        format!("{admits}observer_writes = [\"{key}\"]\n")
    }
}
