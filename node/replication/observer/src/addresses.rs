//! Where the validators may listen: by the configuration, by the chain, and by the word of validators.
//! An address proves nothing, so all are dialled, and the key that answers decides.

use std::{
    collections::BTreeMap,
    io::Write,
    path::{Path, PathBuf},
};

use cairn_ledger::federation::Federation;
use cairn_mesh::is_address;

/// The file in the data directory with the last address at which each validator answered.
const FILE: &str = "sources.json";

/// Addresses by the names of validators.
pub(crate) type Addresses = BTreeMap<String, String>;

/// The addresses that an observer knows without asking.
pub struct SourceAddresses {
    configured: Box<dyn FnMut() -> Vec<(String, String)> + Send>,
    path: PathBuf,
    proven: Addresses,
}

impl SourceAddresses {
    /// `configured` returns names and addresses. It is called again and again, and may read a file.
    pub fn open(
        data: &Path,
        configured: impl FnMut() -> Vec<(String, String)> + Send + 'static,
    ) -> Self {
        let path = data.join(FILE);
        let proven = serde_json::from_slice(&std::fs::read(&path).unwrap_or_default());
        Self { configured: Box::new(configured), path, proven: proven.unwrap_or_default() }
    }

    /// The addresses to dial, each with the name that is expected there. `answering` are the validators
    /// that answer now. `hints` count only for the others.
    pub(crate) fn wanted(
        &mut self,
        federation: &Federation,
        answering: &[(String, String)],
        hints: &[Addresses],
    ) -> BTreeMap<String, String> {
        let mut wanted = BTreeMap::new();
        let before = std::mem::take(&mut self.proven);
        let configured = (self.configured)();
        for member in federation.members() {
            let name = member.validator.name;
            let own = || answering.iter().filter(|it| it.0 == name).map(|it| &it.1);
            let answers = own().find(|it| configured.iter().any(|c| c.1 == **it)).or(own().next());
            let proven = answers.or(before.get(&name));
            self.proven.extend(proven.map(|address| (name.clone(), address.clone())));
            let needs_hints = answers.is_none() && configured.iter().all(|it| it.0 != name);
            let hinted = hints.iter().filter_map(|it| it.get(&name)).filter(|_| needs_hints);
            let all = hinted.chain(proven).chain([&member.address]).filter(|it| is_address(it));
            wanted.extend(all.map(|address| (address.clone(), name.clone())));
        }
        if self.proven != before {
            let text = serde_json::to_vec(&self.proven).expect("texts are JSON");
            // Without the file, the next start needs one configured address that answers.
            let _ = cairn_store::replace(&self.path, |file| file.write_all(&text));
        }
        wanted.extend(configured.into_iter().map(|(name, address)| (address, name)));
        wanted
    }
}
