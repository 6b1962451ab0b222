//! A pruned store that has lost its index.

use super::*;
use crate::{BackupBlocks, tests::backup_of};

#[test]
fn the_index_is_rebuilt_from_the_backup_and_the_kept_blocks() {
    let ledger = StoredLedger::new();
    let StoredLedger { memory_keys, scratch, scenario } = &ledger;
    let genesis = &scenario.federation.genesis;
    ledger.open().unwrap().prune(Height(2)).unwrap();
    let open_with = |backup: BackupBlocks| {
        let findings = &Findings::ignored();
        let held =
            TikvStore::claim_directory(&scratch.0, genesis, findings)?.with_backup(Some(backup));
        let secret = Secret::read_or_create(&held.join(SECRET_FILE))?;
        let remote = Arc::<MemoryKeys>::clone(memory_keys);
        let opened = OpenedKeys::open(remote, held.into(), secret, Arc::clone(genesis), findings)?;
        TikvStore::start(opened, options(), findings)
    };
    let manifest = scratch.0.join("rows/manifest");
    fs::write(&manifest, "?").unwrap();

    let short = backup_of(&scenario.federation, &scenario.blocks[..1]);
    let error = open_with(short).unwrap_err().to_string();
    assert!(error.contains("it ends before block 2"), "{error}");
    assert_eq!(fs::read(&manifest).unwrap(), b"?");

    let whole = backup_of(&scenario.federation, &scenario.blocks[..2]);
    scenario.check_pruned(&open_with(whole).unwrap(), 2);
    scenario.check_pruned(&ledger.open().unwrap(), 2);
}
