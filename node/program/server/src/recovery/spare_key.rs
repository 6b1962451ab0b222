//! A second consensus key of an intact validator. A recovery registers it when the rules ask for more new
//! keys than were lost. Until then the first key counts, and the spare one signs nothing.

use std::path::Path;

use cairn_base::files::sync_directory_of;
use cairn_ledger::{federation::Federation, ids::PublicKey};
use parking_lot::Mutex;

use cairn_base::exit::Failure;
use cairn_chain::role::Role;
use cairn_history::History;
use cairn_keys as keys;

const FILE: &str = "consensus.key.spare";

/// The spare key. It is made if there is none, or if another member has registered it.
pub(super) fn make(data: &Path, record: &Federation) -> Result<PublicKey, String> {
    static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
    let _alone = ONE_AT_A_TIME.lock();
    if read(data).is_some_and(|key| is_taken(&key, record)) {
        let removed = std::fs::remove_file(data.join(FILE));
        removed.map_err(|error| format!("{FILE} cannot be removed: {error}"))?;
    }
    Ok(keys::read_or_make(&data.join(FILE)).map_err(|failure| failure.message)?.public())
}

fn is_taken(key: &PublicKey, record: &Federation) -> bool {
    record.is_retired(key) || record.set().index_of(key).is_some()
}

pub(super) fn read(data: &Path) -> Option<PublicKey> {
    Some(keys::read(&data.join(FILE)).ok()?.public())
}

/// Replaces the consensus key by the spare one, if the chain names that.
pub(crate) fn adopt_spare_key(data: &Path, history: &History, role: Role) -> Result<(), Failure> {
    let own = role.index().map(|me| me.validator(&history.epoch().set));
    if own.is_none_or(|own| read(data) != Some(own.consensus_key)) {
        return Ok(());
    }
    let path = data.join("consensus.key");
    let renamed = std::fs::rename(data.join(FILE), &path).and_then(|()| sync_directory_of(&path));
    renamed.map_err(|error| Failure::general(format!("{FILE} cannot be renamed: {error}")))
}
