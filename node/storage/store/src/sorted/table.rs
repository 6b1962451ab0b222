//! Sorted rows on disk whose memory does not grow, saved together with a small *state* of their owner.
//!
//! The *owner* is the service that keeps a table, and its state is opaque bytes that say how far it has come.
//!
//! The newest rows, the *tail*, are in memory and in a small file, so saving a few rows writes little. A longer tail
//! moves to an LSM tree in the directory `FILE.tree`. The tree gets the state too, so it is complete by itself if a
//! crash follows. A small table has no tree.
//!
//! ```text
//! file  = BLAKE3 of the rest ‖ TAG ‖ save ‖ number of the tree's last save (u64) ‖ (key ‖ value)*
//! save  = id of the table (u64) ‖ number (u64) ‖ state
//! ```

use std::{
    collections::BTreeMap,
    fmt::Display,
    fs,
    io::Write as _,
    ops::RangeInclusive,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst},
    },
};

use cairn_base::{
    clock::random,
    files::{RESERVE_BYTES, check_room},
};
use cairn_ledger::encoding::{DecodeError, Reader, Writer};
use fjall::{Database, Keyspace, compaction::Leveled};
use parking_lot::{Mutex, RwLock};

use crate::{
    StoreError,
    files::{io_error, is_damage, remove_if_there, remove_tree, replace},
    paged::ResumePoint,
};

const LOG_TARGET: &str = "cairn_node::store::sorted";

const TAG: &[u8] = b"cairn/table/1";

/// Each save writes the tail, so a longer one moves to the tree.
const TAIL_BYTES_MAX: usize = 32 << 10;

const RESUMED_BYTES_MAX: usize = 64 << 20;

const CACHE_BYTES: u64 = 2 << 20;

/// The size of a file of the tree. It bounds the work of a compaction, which follows every fourth move of a tail and
/// rewrites about four files.
const FILE_BYTES: u64 = 4 << 20;

/// The key of the last save in the tree. No owner's key begins with zero.
const SAVE_KEY: &[u8] = &[0];

/// A row that [`Table::range`] returns.
#[derive(Debug, PartialEq, Eq)]
pub struct TableRow {
    /// Rows sort by it. Its first byte is not zero.
    pub key: Vec<u8>,
    /// The table does not interpret it.
    pub value: Vec<u8>,
}

/// Rows are added or replaced, and never removed. After damage, lookups and saves fail until [`Table::clear`].
pub struct Table {
    path: PathBuf,
    /// Writers hold it, so no row is added during a save.
    writing: Mutex<SaveProgress>,
    content: RwLock<Content>,
    added_bytes: AtomicUsize,
    is_damaged: AtomicBool,
}

struct SaveProgress {
    /// The last attempt to save.
    save: Save,
    /// The number of the last save that the tree is known to have; 0 without a tree.
    in_tree: u64,
    /// Whether the file has `save`, and all rows of the tail.
    is_saved: bool,
}

/// One call of [`Table::save`] or [`Table::spill`]. The file and the tree each record the last one that they have.
struct Save {
    /// A random id, which distinguishes the tree of this table from that of a table that was cleared.
    table: u64,
    /// Counts the attempts, so that an opening sees whether the tree or the file is newer.
    number: u64,
    state: Vec<u8>,
}

#[derive(Default)]
struct Content {
    tail: BTreeMap<Vec<u8>, Vec<u8>>,
    tree: Option<Tree>,
}

#[derive(Clone)]
struct Tree {
    rows: Keyspace,
    _database: Database,
}

impl Table {
    /// Opens a table. It is empty, and has no state, if its files are missing, damaged or of another format.
    ///
    /// # Errors
    /// After a [transient](super::is_transient) error. The files stay as they are.
    pub fn open(path: PathBuf) -> Result<Self, StoreError> {
        let (progress, content) =
            load(&path)?.unwrap_or_else(|| (SaveProgress::new(), Content::default()));
        Ok(Self {
            path,
            writing: Mutex::new(progress),
            content: RwLock::new(content),
            added_bytes: AtomicUsize::new(0),
            is_damaged: AtomicBool::new(false),
        })
    }

    /// The state that was saved with the rows; empty for a new table.
    pub fn state(&self) -> Vec<u8> {
        self.writing.lock().save.state.clone()
    }

    /// The value of a key, saved or not.
    pub fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        let content = self.content.read();
        self.check_intact()?;
        if let Some(value) = content.tail.get(key) {
            return Ok(Some(value.clone()));
        }
        let Some(tree) = &content.tree else { return Ok(None) };
        let value = tree.rows.get(key).map_err(|error| self.tree_error("reading", error))?;
        Ok(value.map(|value| value.to_vec()))
    }

    /// Up to `most` rows of a range, in ascending order or, with `backwards`, in descending order.
    pub fn range(
        &self,
        keys: RangeInclusive<Vec<u8>>,
        backwards: bool,
        most: usize,
    ) -> Result<Vec<TableRow>, StoreError> {
        let content = self.content.read();
        self.check_intact()?;
        // `BTreeMap::range` panics on a reversed range.
        if keys.is_empty() {
            return Ok(Vec::new());
        }
        let in_tail = super::take_in_order(content.tail.range(keys.clone()), backwards, most);
        let mut found: BTreeMap<_, _> =
            in_tail.map(|(key, value)| (key.clone(), value.clone())).collect();
        if let Some(tree) = &content.tree {
            for row in super::take_in_order(tree.rows.range(keys), backwards, most) {
                let (key, value) =
                    row.into_inner().map_err(|error| self.tree_error("reading", error))?;
                // A row of the tail is newer than the tree's row with the same key.
                found.entry(key.to_vec()).or_insert_with(|| value.to_vec());
            }
        }
        let rows = super::take_in_order(found.into_iter(), backwards, most);
        Ok(rows.map(|(key, value)| TableRow { key, value }).collect())
    }

    /// Adds or replaces a row. It is in memory until the next save.
    pub fn put(&self, key: Vec<u8>, value: Vec<u8>) {
        assert!(key.first().is_some_and(|byte| *byte != 0), "the first byte of a key is not zero");
        let mut progress = self.writing.lock();
        let tail = &mut self.content.write().tail;
        if tail.get(&key) != Some(&value) {
            progress.is_saved = false;
            self.added_bytes.fetch_add(key.len() + value.len(), SeqCst);
            tail.insert(key, value);
        }
    }

    /// The size of the rows that were added since the last attempt to save.
    pub fn added_bytes(&self) -> usize {
        self.added_bytes.load(SeqCst)
    }

    /// Saves all rows and a state, atomically and durably. It writes nothing if nothing has changed.
    pub fn save(&self, state: Vec<u8>) -> Result<(), StoreError> {
        let progress = &mut *self.writing.lock();
        self.added_bytes.store(0, SeqCst);
        self.check_intact()?;
        if progress.is_saved && progress.save.state == state {
            return Ok(());
        }
        progress.is_saved = false;
        progress.save.number += 1;
        progress.save.state = state;
        let tail_bytes: usize =
            self.content.read().tail.iter().map(|(key, value)| key.len() + value.len()).sum();
        // If the tail cannot move, as on a full disk, the file takes all of it. The save must still succeed, because
        // pruning waits for it before it makes room. Damage of the tree is reported below.
        if tail_bytes > TAIL_BYTES_MAX && self.move_tail(&progress.save).is_ok() {
            progress.in_tree = progress.save.number;
        }
        self.check_intact()?;
        let bytes = encode(progress, &self.content.read());
        replace(&self.path, |file| file.write_all(&bytes))?;
        progress.is_saved = true;
        Ok(())
    }

    /// Moves the rows of a table that was never saved out of memory. Its file stays as it is, so a crash loses them.
    pub fn spill(&self) -> Result<(), StoreError> {
        let progress = &mut *self.writing.lock();
        assert!(progress.save.state.is_empty(), "the tree must not be ahead of a saved state");
        self.added_bytes.store(0, SeqCst);
        progress.save.number += 1;
        self.move_tail(&progress.save)?;
        progress.in_tree = progress.save.number;
        Ok(())
    }

    /// Adds the table to a resume point as one file, because the files of the tree change in the background. Rows that
    /// were added after the last save are included. A table above 64 MiB is left out.
    pub fn add_to_resume_point(&self, point: &mut ResumePoint) -> Result<(), StoreError> {
        let progress = self.writing.lock();
        let content = self.content.read();
        self.check_intact()?;
        let mut all = Content::default();
        let mut bytes = 0;
        for row in content.tree.iter().flat_map(|tree| tree.rows.range(vec![1]..)) {
            let (key, value) =
                row.into_inner().map_err(|error| self.tree_error("reading", error))?;
            bytes += key.len() + value.len();
            if bytes > RESUMED_BYTES_MAX {
                return Ok(());
            }
            all.tail.insert(key.to_vec(), value.to_vec());
        }
        all.tail.extend(content.tail.clone());
        let save = Save { state: progress.save.state.clone(), ..progress.save };
        let without_tree = SaveProgress { save, in_tree: 0, is_saved: true };
        point.add_bytes(&self.path, encode(&without_tree, &all));
        Ok(())
    }

    /// Compares the files of the tree with their checksums.
    pub fn scrub(&self) -> Result<(), StoreError> {
        let Some(tree) = self.content.read().tree.clone() else { return Ok(()) };
        super::verify_checksums(&tree.rows).map_err(|error| {
            if is_damage(&error) {
                self.mark_damaged(error)
            } else {
                io_error("reading", &self.path)(error)
            }
        })
    }

    /// Removes all rows and the state, also from the disk.
    pub fn clear(&self) {
        let mut progress = self.writing.lock();
        let mut content = self.content.write();
        *progress = SaveProgress::new();
        *content = Content::default();
        self.added_bytes.store(0, SeqCst);
        self.is_damaged.store(false, SeqCst);
        // Ignore errors: the next save replaces the file, and a new tree replaces the old one.
        let _ = remove_if_there(&self.path);
        let _ = remove_tree(&tree_path(&self.path));
    }

    /// Whether a call has found damage.
    pub fn is_damaged(&self) -> bool {
        self.is_damaged.load(SeqCst)
    }

    /// Records damage, such as a row that its owner cannot decode.
    pub fn mark_damaged(&self, why: impl Display) -> StoreError {
        if !self.is_damaged.swap(true, SeqCst) {
            tracing::warn!(target: LOG_TARGET, path = %self.path.display(), %why, "a table is damaged: it is made again");
        }
        damage()
    }

    fn check_intact(&self) -> Result<(), StoreError> {
        if self.is_damaged() { Err(damage()) } else { Ok(()) }
    }

    /// Writes the tail and the save to the tree, which is created if necessary.
    fn move_tail(&self, save: &Save) -> Result<(), StoreError> {
        let path = tree_path(&self.path);
        let directory = self.path.parent().expect("a table lies in a directory");
        check_room(directory, RESERVE_BYTES).map_err(io_error("writing", &path))?;
        let existing = self.content.read().tree.clone();
        let tree = match existing {
            Some(tree) => tree,
            None => {
                // A crash or a failed `clear` may have left a tree that the file does not refer to.
                remove_tree(&path)?;
                Tree::open(&path).map_err(|error| super::store_error("creating", &path, error))?
            }
        };
        let mut rows = vec![(SAVE_KEY.into(), save.encode().into())];
        rows.extend(
            self.content.read().tail.iter().map(|(key, value)| (key[..].into(), value[..].into())),
        );
        super::ingest(&tree.rows, rows).map_err(|error| self.tree_error("writing", error))?;
        *self.content.write() = Content { tail: BTreeMap::new(), tree: Some(tree) };
        Ok(())
    }

    /// Converts an error of the tree, and records it if it is damage.
    fn tree_error(&self, doing: &'static str, error: fjall::Error) -> StoreError {
        if super::is_damaged(&error) {
            self.mark_damaged(error)
        } else {
            super::store_error(doing, &tree_path(&self.path), error)
        }
    }
}

impl SaveProgress {
    fn new() -> Self {
        let save = Save { table: u64::from_be_bytes(random()), number: 0, state: Vec::new() };
        Self { save, in_tree: 0, is_saved: false }
    }
}

impl Save {
    fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::default();
        writer.u64(self.table).u64(self.number).bytes(&self.state);
        writer.finish()
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let table = reader.u64()?;
        let number = reader.u64()?;
        Ok(Self { table, number, state: reader.bytes(usize::MAX)?.to_vec() })
    }
}

impl Tree {
    fn open(path: &Path) -> Result<Self, fjall::Error> {
        let database = super::open(path, CACHE_BYTES)?;
        let compaction = Arc::new(Leveled::default().with_table_target_size(FILE_BYTES));
        let options = || super::partitioned_options().compaction_strategy(compaction);
        Ok(Self { rows: database.keyspace("rows", options)?, _database: database })
    }
}

/// The error is transient, because the owner clears a damaged table and fills it again from the blocks.
fn damage() -> StoreError {
    StoreError::Unreachable("a table that follows from the blocks is damaged".to_owned())
}

fn tree_path(path: &Path) -> PathBuf {
    path.with_extension("tree")
}

/// `None` if the table must be made again.
fn load(path: &Path) -> Result<Option<(SaveProgress, Content)>, StoreError> {
    let bytes = match fs::read(path) {
        Err(error) if super::lacks_resources(&error) => {
            return Err(io_error("reading", path)(error));
        }
        // A missing or unreadable file fails the check below like a damaged one.
        read => read.unwrap_or_default(),
    };
    let Some((progress, content)) = checked_fields(&bytes).and_then(|fields| decode(fields).ok())
    else {
        return Ok(None);
    };
    // The file has all rows of its own save. A tree that a crash has left is ignored, and the next move replaces it.
    if progress.in_tree == 0 {
        return Ok(Some((progress, content)));
    }
    let directory = tree_path(path);
    match Tree::open(&directory).and_then(|tree| Ok((tree.rows.get(SAVE_KEY)?, tree))) {
        Ok((save, tree)) => Ok(save.and_then(|save| with_tree(progress, content, tree, &save))),
        Err(error) if super::is_transient(&error) => {
            Err(super::store_error("opening", &directory, error))
        }
        Err(error) => {
            tracing::warn!(target: LOG_TARGET, path = %path.display(), %error, "a table cannot be opened: it is made again");
            Ok(None)
        }
    }
}

/// The bytes of a file after its hash and its tag; `None` if either is wrong.
fn checked_fields(file: &[u8]) -> Option<&[u8]> {
    let (hash, rest) = file.split_first_chunk::<32>()?;
    if blake3::hash(rest) != *hash {
        return None;
    }
    rest.strip_prefix(TAG)
}

/// Adds a tree, whose last [`Save`] is `encoded_save`, to the content of a file. `None` if the tree is of
/// another table, or older than the file needs.
fn with_tree(
    mut progress: SaveProgress,
    mut content: Content,
    tree: Tree,
    encoded_save: &[u8],
) -> Option<(SaveProgress, Content)> {
    let tree_save = Save::read(&mut Reader::new("save of a table", encoded_save)).ok()?;
    if tree_save.table != progress.save.table || tree_save.number < progress.in_tree {
        return None;
    }
    // After a crash between the two writes of a save, the tree is ahead of the file, and has all rows.
    if tree_save.number > progress.save.number {
        progress = SaveProgress { in_tree: tree_save.number, save: tree_save, is_saved: false };
        content.tail.clear();
    }
    content.tree = Some(tree);
    Some((progress, content))
}

fn encode(progress: &SaveProgress, content: &Content) -> Vec<u8> {
    let mut writer = Writer::default();
    writer.raw(TAG).raw(&progress.save.encode()).u64(progress.in_tree);
    for (key, value) in &content.tail {
        writer.bytes(key).bytes(value);
    }
    let rest = writer.finish();
    [&blake3::hash(&rest).as_bytes()[..], &rest].concat()
}

fn decode(fields: &[u8]) -> Result<(SaveProgress, Content), DecodeError> {
    let mut reader = Reader::new("file of a table", fields);
    let save = Save::read(&mut reader)?;
    let progress = SaveProgress { save, in_tree: reader.u64()?, is_saved: true };
    let mut content = Content::default();
    while !reader.is_done() {
        let key = reader.bytes(usize::MAX)?.to_vec();
        content.tail.insert(key, reader.bytes(usize::MAX)?.to_vec());
    }
    Ok((progress, content))
}

#[cfg(test)]
mod tests {
    use std::{ops::Range, os::unix::fs::MetadataExt};

    use cairn_testing::Scratch;
    use fjall::AbstractTree as _;
    use rustix::io::Errno;

    use super::*;

    fn key(number: u32) -> Vec<u8> {
        [&[1][..], &number.to_be_bytes()].concat()
    }

    /// Adds a row of about 100 bytes for each number, and saves with the end of the range as the state.
    fn add(table: &Table, numbers: Range<u32>) {
        numbers.clone().for_each(|it| table.put(key(it), vec![7; 100]));
        table.save(numbers.end.to_string().into_bytes()).unwrap();
    }

    /// The state, and the number of rows.
    fn found(path: &Path) -> (String, usize) {
        let table = Table::open(path.to_owned()).unwrap();
        let rows = table.range(key(0)..=key(u32::MAX), false, usize::MAX).unwrap();
        (String::from_utf8(table.state()).unwrap(), rows.len())
    }

    fn scratch() -> (Scratch, PathBuf) {
        let scratch = Scratch::in_memory();
        fs::create_dir_all(&scratch.0).unwrap();
        let path = scratch.0.join("table");
        (scratch, path)
    }

    #[test]
    fn memory_and_writes_follow_the_new_rows() {
        let (_scratch, path) = scratch();
        let table = Table::open(path.clone()).unwrap();
        (0..4000).for_each(|it| table.put(key(it), vec![7; 100]));
        table.spill().unwrap();
        add(&table, 4000..5000);
        table.scrub().unwrap();
        table.put(key(4999), vec![8]);
        add(&table, 5000..5001);
        // The file has only the two rows since the tail has moved.
        assert!(fs::metadata(&path).unwrap().len() < 300);
        let last = table.range(key(0)..=key(u32::MAX), true, 3).unwrap();
        let last: Vec<_> = last.into_iter().map(|it| (it.key, it.value[0])).collect();
        assert_eq!(last, [(key(5000), 7), (key(4999), 8), (key(4998), 7)]);
        drop(table);

        // A save without a change does not replace the file, so its inode stays.
        let written = fs::metadata(&path).unwrap().ino();
        let table = Table::open(path.clone()).unwrap();
        add(&table, 5000..5001);
        assert_eq!(fs::metadata(&path).unwrap().ino(), written);
        let content = table.content.read();
        assert_eq!(content.tail.len(), 2);
        assert_eq!(content.tree.as_ref().unwrap().rows.tree.pinned_filter_size(), 0);
    }

    #[test]
    fn damage_to_any_file_loses_no_row_silently() {
        let (scratch, path) = scratch();
        let table = Table::open(path.clone()).unwrap();
        (0..2).for_each(|it| add(&table, it * 400..it * 400 + 400));
        drop(table);
        let mut files = vec![scratch.0.clone()];
        while let Some(at) = files.iter().position(|it| it.is_dir()) {
            let listed = fs::read_dir(files.swap_remove(at)).unwrap();
            files.extend(listed.map(|it| it.unwrap().path()));
        }
        // The tree's journal is skipped: the file is long, and has no rows.
        files.retain(|it| it.extension().is_none_or(|it| it != "jnl"));
        // Damage 0 to 3 flips a bit, from the first byte to the last. 4 halves the file, and 5 removes it.
        for (file, damage) in files.iter().flat_map(|file| (0..6).map(move |it| (file, it))) {
            let copy = Scratch::copy_of(&scratch.0);
            let file = copy.0.join(file.strip_prefix(&scratch.0).unwrap());
            let mut bytes = fs::read(&file).unwrap();
            let at = bytes.len().saturating_sub(1) * damage / 3;
            match bytes.get_mut(at).filter(|_| damage < 4) {
                Some(byte) => *byte ^= 4,
                None => bytes.truncate(bytes.len() / 2),
            }
            fs::write(&file, bytes).unwrap();
            if damage == 5 {
                fs::remove_file(&file).unwrap();
            }
            let table = Table::open(copy.0.join("table")).unwrap();
            let expected = if table.state().is_empty() { 0 } else { 800 };
            let found = (0..800).filter(|it| table.get(&key(*it)).is_ok_and(|it| it.is_some()));
            assert!(found.count() == expected || table.is_damaged(), "{file:?} {damage}");
            table.clear();
            add(&table, 0..400);
            assert!(table.content.read().tree.is_some());
        }
    }

    #[test]
    fn a_transient_error_at_the_opening_loses_no_row() {
        let (_scratch, path) = scratch();
        let holder = Table::open(path.clone()).unwrap();
        add(&holder, 0..400);
        assert!(matches!(Table::open(path.clone()), Err(StoreError::Io { .. })));
        drop(holder);
        assert_eq!(found(&path), ("400".to_owned(), 400));

        for (errno, is_transient) in
            [(Errno::MFILE, true), (Errno::NOMEM, true), (Errno::IO, false)]
        {
            let error = fjall::Error::Io(errno.into());
            assert_eq!(crate::sorted::is_transient(&error), is_transient, "{error}");
        }
    }

    #[test]
    fn a_locked_tree_is_not_damaged() {
        assert!(!crate::sorted::is_damaged(&fjall::Error::Locked));
    }

    #[test]
    fn the_state_always_describes_the_rows() {
        let (_scratch, path) = scratch();
        let table = Table::open(path.clone()).unwrap();
        let files = [0..10, 10..1000, 1000..1010, 1010..2000].map(|numbers| {
            add(&table, numbers);
            fs::read(&path).unwrap()
        });
        drop(table);
        // A crash before the file is written leaves an earlier file. The first one refers to no tree, so it counts by
        // itself. With the others, the newer save of the tree counts.
        for (file, rows) in files.iter().zip([10, 2000, 2000, 2000]) {
            fs::write(&path, file).unwrap();
            assert_eq!(found(&path), (rows.to_string(), rows));
        }

        fs::remove_dir_all(tree_path(&path)).unwrap();
        assert_eq!(found(&path), (String::new(), 0));
        let table = Table::open(path.clone()).unwrap();
        (0..5).for_each(|it| add(&table, it * 400..it * 400 + 400));
        drop(table);
        fs::write(&path, &files[3]).unwrap();
        assert_eq!(found(&path), (String::new(), 0), "the tree is of another table");
    }
}
