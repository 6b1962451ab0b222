//! Merges small files, so that the number of files follows the size of the ledger and not the number of runs.
//!
//! A file is merged only with later ones that are together much larger, so a block is written again only a few times. The
//! files up to `merged_to` in the manifest are never merged again.
//!
//! The manifest records the replaced files as redundant until the place has lost them. A bucket with versions or locks
//! keeps them for a while, and an erasure must then name them.

use std::ops::Range;

use super::{
    Notice,
    create::Writer,
    manifest::{BlocksFile, Manifest},
    reader::content,
    replace::write_file,
    upstream::FILE_BYTES,
};
use crate::Error;

/// The fewest files of a merge whose result is still small.
const FILES_MIN: usize = 16;

/// The fewest files of a merge whose result is final. Fewer stay as they are.
const FINAL_FILES_MIN: usize = 4;

/// A small file waits until the later ones have so many times its size.
const GROWTH: u64 = 3;

/// The most merges of one run.
const MERGES_MAX: usize = 32;

/// The most redundant files. This limits the requests of a run, and the manifest in a bucket that keeps them.
const REDUNDANT_MAX: usize = 1000;

/// Consecutive files that are to become one.
#[derive(Debug, PartialEq, Eq)]
struct Group {
    files: Range<usize>,
    /// Whether no later file will join them.
    is_final: bool,
}

impl Writer<'_, '_> {
    /// All files must be certified, and all erasures applied.
    pub(super) fn merge(&mut self) -> Result<(), Error> {
        if self.manifest.redundant.len() + FILES_MIN > REDUNDANT_MAX {
            self.place.notify(Notice::MergingPaused(self.manifest.redundant.len()));
        }
        let mut merges = 0;
        while merges < MERGES_MAX {
            self.check_interrupt()?;
            let open = self.manifest.files_after(self.manifest.merged_to);
            let room = REDUNDANT_MAX.saturating_sub(self.manifest.redundant.len());
            let Some(group) = next_group(open, room, self.sizes.full_bytes) else { break };
            let files = open[group.files].to_vec();
            if files.len() < FINAL_FILES_MIN {
                self.manifest.merged_to = files[files.len() - 1].last;
            } else {
                self.merge_files(&files, group.is_final)?;
                merges += 1;
            }
        }
        self.save()
    }

    /// Merges as many of the files as one can hold. The manifest has only their compressed sizes.
    ///
    /// An archived file ends the group and is final, so that it does not stop later merges.
    fn merge_files(&mut self, files: &[BlocksFile], is_final: bool) -> Result<(), Error> {
        let mut records = Vec::new();
        let mut count = 0;
        let mut archived = None;
        for file in files {
            self.check_interrupt()?;
            let Some(more) = self.unless_archived(content(self.place, file))? else {
                archived = Some(file);
                break;
            };
            if count > 0 && records.len() + more.len() > FILE_BYTES {
                break;
            }
            records.extend(more);
            count += 1;
        }
        let mut manifest = self.manifest.clone();
        if is_final || count < files.len() {
            manifest.merged_to = archived.unwrap_or_else(|| &files[count - 1]).last;
        }
        if count > 1 {
            return self.replace_files(manifest, &files[..count], &records);
        }
        self.file.replace(&manifest)?;
        self.manifest = manifest;
        Ok(())
    }

    /// Turns a failed read into a warning and `None`, for a step that can do without the file.
    pub(super) fn unless_unreadable<T>(&self, read: Result<T, Error>) -> Result<Option<T>, Error> {
        match read {
            Err(error) if error.is_unreadable() => {
                self.place.notify(Notice::FileSkipped(&error));
                Ok(None)
            }
            read => read.map(Some),
        }
    }

    /// The same for a step that would never return to the file. It ends at an error that may be transient.
    pub(super) fn unless_archived<T>(&self, read: Result<T, Error>) -> Result<Option<T>, Error> {
        match read {
            Err(error) if !error.is_archived() => Err(error),
            read => self.unless_unreadable(read),
        }
    }

    /// Puts one file with their records in the place of consecutive files, and then writes `manifest`.
    pub(super) fn replace_files(
        &mut self,
        mut manifest: Manifest,
        files: &[BlocksFile],
        records: &[u8],
    ) -> Result<(), Error> {
        for file in files {
            manifest.retire(&file.name, self.place.version(&file.name)?);
        }
        let written = write_file(self.place, &manifest, files[0].first, records)?;
        let at = manifest.files.partition_point(|it| it.first < written.first);
        manifest.files.splice(at..at + files.len(), [written]);
        self.file.replace(&manifest)?;
        self.manifest = manifest;
        Ok(())
    }
}

/// The next group of the files that are not final. At most `room` files may be merged.
fn next_group(files: &[BlocksFile], room: usize, full_bytes: u64) -> Option<Group> {
    let mut bytes = 0;
    for (at, file) in files.iter().enumerate() {
        let count = if file.bytes >= full_bytes { at.max(1) } else { at + 1 };
        if count > room && count >= FINAL_FILES_MIN {
            break;
        }
        bytes = file.bytes.saturating_add(bytes);
        if bytes >= full_bytes {
            return Some(Group { files: 0..count, is_final: true });
        }
    }
    let files = &files[..files.len().min(room)];
    let mut later: u64 = files.iter().map(|it| it.bytes).sum();
    for (at, file) in files.iter().enumerate().take((files.len() + 1).saturating_sub(FILES_MIN)) {
        later -= file.bytes;
        if file.bytes * GROWTH <= later {
            return Some(Group { files: at..files.len(), is_final: false });
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Merges as one run does. Returns the bytes written.
    fn run(files: &mut Vec<BlocksFile>, done: &mut usize) -> u64 {
        let mut room = REDUNDANT_MAX;
        let mut written = 0;
        while let Some(Group { files: group, is_final }) =
            next_group(&files[*done..], room, 4 << 20)
        {
            let mut group = *done + group.start..*done + group.end;
            if group.len() >= FINAL_FILES_MIN {
                let bytes = files[group.clone()].iter().map(|it| it.bytes).sum();
                files.splice(group.clone(), [file(bytes)]);
                room -= group.len();
                written += bytes;
                group.end = group.start + 1;
            }
            if is_final {
                *done = group.end;
            }
        }
        written
    }

    fn file(bytes: u64) -> BlocksFile {
        BlocksFile::named("blocks/000000000001-000000000001-00.gz", bytes).unwrap()
    }

    #[test]
    fn a_year_of_hourly_runs_leaves_few_files_and_writes_each_block_a_few_times() {
        // The bytes of a run; the most files; how often a byte is written again.
        for (bytes, files_max, times_max) in [(500, 40, 6), (50_000, 140, 3), (5 << 20, 8760, 0)] {
            let mut files = Vec::new();
            let mut done = 0;
            let mut written = 0;
            for _ in 0..8760 {
                files.push(file(bytes));
                written += run(&mut files, &mut done);
                assert!(files.len() <= files_max, "{bytes}: {}", files.len());
            }
            assert!(written <= times_max * 8760 * bytes, "{bytes}: {written}");
        }
    }

    #[test]
    fn the_files_of_an_earlier_version_are_merged_in_ten_runs() {
        for (bytes, files_max) in [(500, 30), (50_000, 130)] {
            let mut files = vec![file(bytes); 8763];
            let mut done = 0;
            (0..10).for_each(|_| _ = run(&mut files, &mut done));
            assert!(files.len() <= files_max, "{bytes}: {}", files.len());
        }
    }
}
