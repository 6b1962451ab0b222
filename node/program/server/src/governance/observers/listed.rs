//! The keys that a member's file of observers has listed. With them, file and command do not undo each
//! other's changes.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{ErrorKind, Write},
    path::Path,
};

use cairn_ledger::ids::{PublicKey, TransactionId};
use serde::{Deserialize, Serialize};

/// The file in the data directory.
const FILE: &str = "listed-observers.json";

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct ListedKeys {
    /// Each with the member's last change when it was noted. Its enrolment may be pending until the next one.
    keys: BTreeMap<PublicKey, Option<TransactionId>>,
    /// The listed keys that a command has revoked.
    pub(super) revoked: BTreeSet<PublicKey>,
}

impl ListedKeys {
    pub(super) fn read(data: &Path) -> Result<Self, String> {
        let path = data.join(FILE);
        let read = match std::fs::read(&path) {
            Ok(bytes) => serde_json::from_slice(&bytes).map_err(|error| error.to_string()),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(error.to_string()),
        };
        let remedy = "delete it, and check `cairn observer list`";
        read.map_err(|why| format!("{} cannot be read ({why}): {remedy}", path.display()))
    }

    pub(super) fn write(&self, data: &Path) -> Result<(), String> {
        let text = serde_json::to_vec(self).expect("keys and ids are JSON");
        let written = cairn_store::replace(&data.join(FILE), |file| file.write_all(&text));
        written.map(drop).map_err(|error| error.to_string())
    }

    pub(super) fn contains(&self, key: &PublicKey) -> bool {
        self.keys.contains_key(key)
    }

    /// Notes that a change of a key is about to be submitted. Returns whether that is new.
    pub(super) fn add_pending(&mut self, key: PublicKey, previous: Option<TransactionId>) -> bool {
        self.keys.insert(key, previous) != Some(previous)
    }

    /// Adds the listed keys that are admitted, and forgets those that are neither admitted nor pending.
    pub(super) fn update(
        &mut self,
        listed: &BTreeSet<PublicKey>,
        admitted: &BTreeSet<PublicKey>,
        last_change: Option<TransactionId>,
    ) {
        self.keys.extend(listed.intersection(admitted).map(|key| (*key, last_change)));
        self.keys.retain(|key, change| admitted.contains(key) || *change == last_change);
        self.revoked.retain(|key| listed.contains(key) && !admitted.contains(key));
    }
}
