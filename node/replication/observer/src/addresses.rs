//! Where the validators may listen: by the configuration, by the chain, and by the word of validators.
//! An address proves nothing, so all are dialled, and the key that answers decides.

use std::{
    collections::BTreeMap,
    io::Write,
    path::{Path, PathBuf},
};

use cairn_ledger::federation::Federation;
use cairn_mesh::{Addresses, is_address};

/// The file in the data directory with the last address at which each validator answered.
const FILE: &str = "sources.json";

/// An address at which a validator may listen. A validator can have several.
#[derive(Clone, Debug)]
pub struct NamedAddress {
    /// The validator's name in the federation.
    pub name: String,
    /// Its mesh port, as host:port.
    pub address: String,
}

/// The addresses that an observer knows without asking.
pub struct SourceAddresses {
    read_configured: Box<dyn FnMut() -> Vec<NamedAddress> + Send>,
    path: PathBuf,
    /// The content of [`FILE`].
    proven: Addresses,
}

impl SourceAddresses {
    /// Reads the remembered addresses from the data directory. `read_configured` is called again and again, and may
    /// read a file.
    pub fn open(
        data: &Path,
        read_configured: impl FnMut() -> Vec<NamedAddress> + Send + 'static,
    ) -> Self {
        let path = data.join(FILE);
        // A missing or damaged file counts as empty.
        let text = std::fs::read(&path).unwrap_or_default();
        let proven = serde_json::from_slice(&text).unwrap_or_default();
        Self { read_configured: Box::new(read_configured), path, proven }
    }

    /// Remembers where validators answer. Returns the addresses to dial, each with the name that is expected there.
    ///
    /// `hints` are the addresses that sources have named. They count only for a validator that neither answers nor is
    /// configured.
    pub(crate) fn update(
        &mut self,
        federation: &Federation,
        answering: &[NamedAddress],
        hints: &[Addresses],
    ) -> BTreeMap<String, String> {
        let mut name_by_address = BTreeMap::new();
        let previously_proven = std::mem::take(&mut self.proven);
        let configured = (self.read_configured)();
        for member in federation.members() {
            let name = &member.validator.name;
            let answering_address = best_address(name, answering, &configured);
            let mut addresses = vec![&member.address];
            if let Some(proven) = answering_address.or(previously_proven.get(name)) {
                self.proven.insert(name.clone(), proven.clone());
                addresses.push(proven);
            }
            let is_configured = configured.iter().any(|entry| entry.name == *name);
            if answering_address.is_none() && !is_configured {
                addresses.extend(hints.iter().filter_map(|hint| hint.get(name)));
            }
            for address in addresses {
                if is_address(address) {
                    name_by_address.insert(address.clone(), name.clone());
                }
            }
        }
        if self.proven != previously_proven {
            let text = serde_json::to_vec(&self.proven).expect("texts are JSON");
            // Without the file, the next start needs one configured address that answers.
            let _ = cairn_store::replace(&self.path, |file| file.write_all(&text));
        }
        for NamedAddress { name, address } in configured {
            name_by_address.insert(address, name);
        }
        name_by_address
    }
}

/// The first configured address at which a validator answers, or else the first of any.
fn best_address<'a>(
    name: &str,
    answering: &'a [NamedAddress],
    configured: &[NamedAddress],
) -> Option<&'a String> {
    let mut addresses =
        answering.iter().filter(|entry| entry.name == name).map(|entry| &entry.address);
    let first = addresses.clone().next();
    addresses.find(|address| configured.iter().any(|entry| entry.address == **address)).or(first)
}
