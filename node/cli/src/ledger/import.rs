//! `cairn import`: creates a data directory from an exported ledger, atomically.

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use cairn_ledger::audit::Audit;
use clap::Args;

use super::{
    Trusted, WalkError, printed,
    records::{LedgerReader, unwritable},
    walk,
};
use crate::{interrupt::Interrupt, print::Printed, progress::Progress};
use cairn_base::exit::{ExitCode, Failure};
use cairn_base::{clock::Stopwatch, files::sync_directory_of};
use cairn_server::store_failure;
use cairn_store::{DamagedBlocks, Store, embedded::Embedded};

/// Create a validator's data directory from an exported ledger
#[derive(Debug, Args)]
#[command(after_help = "\
The command verifies every certificate, signature and rule. With a trust file the ledger must pass through
its checkpoint and have only the recoveries that it names; with a genesis, recoveries are shown. The
directory is created only when the import is complete; a failed import leaves no files.

A ledger contains no keys. A validator that starts on an imported directory follows the chain and serves
it. It does not sign, because it is unknown what its key has signed before: a new key must be registered.

Examples:
  cairn import ledger.cairn --genesis genesis.json --data ./data
  zstd -dc ledger.zst | cairn import - --genesis genesis.json --data ./data")]
pub(crate) struct Import {
    /// The exported ledger, with FILE.certificates beside it, or a stream; - is stdin
    file: PathBuf,
    /// Your trust file, or the genesis of the chain that you trust
    #[arg(long, visible_alias = "trust", value_name = "FILE")]
    genesis: PathBuf,
    /// The data directory to create; it must be missing or empty
    #[arg(long, env = "CAIRN_DATA", value_name = "DIR")]
    data: PathBuf,
}

pub(crate) fn import(arguments: &Import) -> Result<Printed, Failure> {
    let trusted = Trusted::read(&arguments.genesis)?;
    let mut source = LedgerReader::open(&arguments.file, trusted.genesis())?;
    let interrupt = Interrupt::listen()?;
    let watch = Stopwatch::start();
    let progress = Progress::bytes("importing", source.size()).alone();
    let audit = into_directory(&mut source, &trusted, &arguments.data, &interrupt, &progress)?;
    progress.done();
    Ok(printed("imported", &audit, &trusted, watch.seconds()))
}

/// Writes a draft beside the directory, then renames it.
pub(crate) fn into_directory(
    source: &mut LedgerReader,
    trusted: &Trusted,
    directory: &Path,
    interrupt: &Interrupt,
    progress: &Progress,
) -> Result<Audit, WalkError> {
    let (draft, genesis) = (DraftDirectory::new(directory)?, trusted.genesis());
    let store = Embedded::open(&draft.path, Arc::clone(genesis), DamagedBlocks::Refuse)
        .map_err(store_failure)?;
    let audit = walk(source, trusted, interrupt, progress, |block, changes| {
        store.commit(&Arc::new(block), &changes).map_err(store_failure)
    });
    let audit = audit.map_err(|WalkError { failure, block }| WalkError {
        failure: failure.advise("nothing was imported"),
        block,
    })?;
    store.require(audit.rules()).map_err(store_failure)?;
    store.stop();
    drop(store);
    // A validator that makes its keys itself finds its chain by this file.
    let pinned = draft.path.join("genesis.json");
    fs::write(&pinned, genesis.to_json()).map_err(|error| unwritable(&pinned, &error))?;
    let mark = draft.path.join(IMPORTED);
    fs::write(&mark, "").map_err(|error| unwritable(&mark, &error))?;
    draft.publish(directory)?;
    Ok(audit)
}

/// Whether a data directory was made by an import or a restore that ended.
pub(crate) fn was_imported(directory: &Path) -> bool {
    directory.join(LAST).exists() && directory.join(IMPORTED).exists()
}

/// A data directory that is being written; removed when dropped, unless it was published.
///
/// It is beside the directory, or inside if that exists: a volume cannot be replaced by another directory.
struct DraftDirectory {
    path: PathBuf,
    /// A locked file that marks the directory as a draft in use.
    mark: File,
}

/// The file that marks a data directory as imported.
const IMPORTED: &str = "imported";
/// The name of the marker file.
const MARK: &str = "importing";
/// Its name while the files of a complete draft are moved up.
const MOVING: &str = "moving";
/// A draft inside of the directory.
const INSIDE: &str = ".importing";
/// The file with which a directory holds a ledger. It is moved last.
const LAST: &str = "store.json";
/// What file systems have at the root of a volume.
const LOST: &str = "lost+found";

impl DraftDirectory {
    fn new(directory: &Path) -> Result<Self, Failure> {
        let fail = |why: String| Failure::new(ExitCode::DataDirectory, why);
        let shown = directory.display();
        let inside = directory.join(INSIDE);
        if inside.join(MOVING).exists() {
            move_up(&inside, directory).map_err(|error| unwritable(directory, &error))?;
        }
        let path = match fs::read_dir(directory) {
            Ok(entries) => {
                let mut names = entries.flatten().map(|entry| entry.file_name());
                if names.any(|name| name != INSIDE && name != LOST) {
                    let why = "contains files: use an empty directory, or a new one";
                    return Err(fail(format!("{shown} {why}")));
                }
                inside
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let mut path = directory.as_os_str().to_owned();
                path.push(INSIDE);
                PathBuf::from(path)
            }
            Err(error) => return Err(fail(format!("{shown} cannot be read: {error}"))),
        };
        let shown = path.display();
        let mark = path.join(MARK);
        if path.exists() {
            // Removes the draft of an import that was killed, and nothing else.
            let left = File::open(&mark).map_err(|_| {
                fail(format!("{shown} is there, and not from an import: move it away"))
            })?;
            let busy = || fail(format!("another import fills {shown}"));
            left.try_lock().map_err(|_| busy())?;
            fs::remove_dir_all(&path).map_err(|error| unwritable(&path, &error))?;
        }
        let make = || {
            fs::create_dir_all(&path)?;
            let file = File::create_new(&mark)?;
            file.try_lock().map_err(io::Error::from)?;
            Ok(file)
        };
        let mark = make().map_err(|error| unwritable(&path, &error))?;
        Ok(Self { path, mark })
    }

    fn publish(self, directory: &Path) -> Result<(), Failure> {
        let fail = |error: io::Error| unwritable(directory, &error);
        let mark = self.path.join(MARK);
        if self.path.starts_with(directory) {
            fs::rename(mark, self.path.join(MOVING)).map_err(fail)?;
            return move_up(&self.path, directory).map_err(fail);
        }
        fs::remove_file(mark).map_err(fail)?;
        self.mark.sync_all().map_err(fail)?;
        File::open(&self.path).and_then(|path| path.sync_all()).map_err(fail)?;
        fs::rename(&self.path, directory).map_err(fail)?;
        sync_directory_of(directory).map_err(fail)
    }
}

/// Moves the files of a complete draft to the directory around it. After a crash, the next import or
/// restore continues.
fn move_up(draft: &Path, directory: &Path) -> io::Result<()> {
    File::open(draft)?.sync_all()?;
    let entries = fs::read_dir(draft)?.collect::<io::Result<Vec<_>>>()?;
    let names =
        entries.iter().map(|entry| entry.file_name()).filter(|it| it != LAST && it != MOVING);
    for name in names {
        fs::rename(draft.join(&name), directory.join(&name))?;
    }
    File::open(directory)?.sync_all()?;
    if draft.join(LAST).exists() {
        fs::rename(draft.join(LAST), directory.join(LAST))?;
    }
    File::open(directory)?.sync_all()?;
    fs::remove_dir_all(draft)
}

impl Drop for DraftDirectory {
    fn drop(&mut self) {
        // Fails after a successful rename, which moved the directory.
        let _ = fs::remove_dir_all(&self.path);
    }
}
