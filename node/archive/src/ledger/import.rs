//! Creates a data directory from an exported ledger, atomically.

use std::{
    collections::HashSet,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use cairn_base::files::sync_directory_of;
use cairn_ledger::{audit::Audit, erasure::ErasureSet, ids::Height};
use cairn_store::{DamagedBlocks, Maintenance, Store, StoreWriter, embedded::Embedded};

use super::{records::LedgerReader, walk};
use crate::{Error, Monitor, Trusted, error::DirectoryFault};

/// Verifies a ledger, and creates a data directory from it. The directory must be missing or empty. A failed
/// import leaves no files.
pub fn import(
    source: &mut LedgerReader,
    trusted: &Trusted,
    directory: &Path,
    monitor: &dyn Monitor,
) -> Result<Audit, Error> {
    let (draft, genesis) = (DraftDirectory::new(directory)?, trusted.genesis());
    let store = Embedded::open(&draft.path, Arc::clone(genesis), DamagedBlocks::Refuse)?;
    let (mut erasures, mut marks) = (ErasureSet::default(), HashSet::new());
    let audit = walk(source, trusted, monitor, |block, changes| {
        erasures.add(block.erasures());
        marks.extend(block.marks().map(|(_, mark)| mark));
        Ok(store.commit(&Arc::new(block), &changes)?)
    });
    let audit = audit.map_err(|error| Error::NotImported(Box::new(error)))?;
    store.require(audit.rules())?;
    let last = audit.tip().height;
    // The ledger may have been written between an erasure and the removal of its data.
    if !erasures.all().is_empty() {
        let heights: Vec<_> = (1..=last.0).map(Height).collect();
        store.erase(&heights, &mut |block| _ = erasures.apply(block))?;
    }
    store.stop();
    drop(store);
    // A validator that makes its keys itself finds its chain by this file.
    let pinned = draft.path.join("genesis.json");
    fs::write(&pinned, genesis.to_json()).map_err(|error| Error::unwritable(&pinned, error))?;
    let later = marks.iter().filter(|it| it.height > last);
    let later: String = later.map(|it| format!("{} {last}", it.erasure) + "\n").collect();
    if !later.is_empty() {
        let path = draft.path.join(LATER_ERASURES);
        let written = fs::write(&path, later).and_then(|()| File::open(&path)?.sync_all());
        written.map_err(|error| Error::unwritable(&path, error))?;
    }
    let mark = draft.path.join(IMPORTED);
    fs::write(&mark, "").map_err(|error| Error::unwritable(&mark, error))?;
    draft.publish(directory)?;
    Ok(audit)
}

/// Whether a data directory was made by an import or a restore that ended.
pub fn was_imported(directory: &Path) -> bool {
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
/// The ids of the erasures after the last block, whose marks the validator must not take for damage.
/// The height of that block follows each id.
const LATER_ERASURES: &str = "later-erasures";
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
    fn new(directory: &Path) -> Result<Self, Error> {
        let inside = directory.join(INSIDE);
        if inside.join(MOVING).exists() {
            move_up(&inside, directory).map_err(|error| Error::unwritable(directory, error))?;
        }
        let path = match fs::read_dir(directory) {
            Ok(entries) => {
                let mut names = entries.flatten().map(|entry| entry.file_name());
                if names.any(|name| name != INSIDE && name != LOST) {
                    return Err(DirectoryFault::NotEmpty(directory.to_owned()).into());
                }
                inside
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let mut path = directory.as_os_str().to_owned();
                path.push(INSIDE);
                PathBuf::from(path)
            }
            Err(source) => {
                return Err(
                    DirectoryFault::Unreadable { path: directory.to_owned(), source }.into()
                );
            }
        };
        let mark = path.join(MARK);
        if path.exists() {
            // Removes the draft of an import that was killed, and nothing else.
            let left = File::open(&mark).map_err(|_| DirectoryFault::ForeignDraft(path.clone()))?;
            left.try_lock().map_err(|_| DirectoryFault::Busy(path.clone()))?;
            fs::remove_dir_all(&path).map_err(|error| Error::unwritable(&path, error))?;
        }
        let make = || {
            fs::create_dir_all(&path)?;
            let file = File::create_new(&mark)?;
            file.try_lock().map_err(io::Error::from)?;
            Ok(file)
        };
        let mark = make().map_err(|error| Error::unwritable(&path, error))?;
        Ok(Self { path, mark })
    }

    fn publish(self, directory: &Path) -> Result<(), Error> {
        let fail = |error: io::Error| Error::unwritable(directory, error);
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
