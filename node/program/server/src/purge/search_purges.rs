//! Notices at a start that an older search index was put back, which may have the words of any erasure.
//!
//! `search/` and `erasure/` each have a file with the number of purges that have removed words. The first is written
//! first, so it is lower only in an older copy.

use std::{
    fs,
    io::Write,
    path::{Path, PathBuf},
};

use cairn_store::{StoreError, paged::ResumePoint, replace};

use crate::LOG_TARGET;

pub(crate) struct SearchPurges {
    in_index: PathBuf,
    outside: PathBuf,
}

impl SearchPurges {
    pub(crate) fn in_directory(data: &Path) -> Self {
        Self { in_index: data.join("search/purges"), outside: data.join("erasure/search-purges") }
    }

    /// Removes an index that lacks a purge. It must not be open.
    pub(crate) fn remove_older_index(&self) -> Result<(), StoreError> {
        let count = read(&self.outside);
        let index = self.in_index.with_file_name("");
        if read(&self.in_index) >= count {
            return Ok(());
        }
        if index.join("meta.json").exists() {
            tracing::warn!(target: LOG_TARGET, "the search index is older than an erasure: it is built again");
        }
        cairn_search::remove_index(&index).map_err(failed("removing", &index))?;
        // Ignore errors: they must not prevent a start, and the next one only builds the index again.
        let _ = write(&self.in_index, count);
        Ok(())
    }

    /// Call it before the index is added, which then has all counted purges.
    pub(crate) fn add_to_resume_point(&self, point: &mut ResumePoint) -> Result<(), StoreError> {
        point.add_if_present(&self.in_index)
    }

    /// Records a purge that has removed words.
    pub(crate) fn count(&self) -> Result<(), StoreError> {
        let count = read(&self.in_index).max(read(&self.outside)).saturating_add(1);
        write(&self.in_index, count)?;
        write(&self.outside, count)
    }
}

/// 0 for a missing or damaged file.
fn read(path: &Path) -> u64 {
    fs::read_to_string(path).ok().and_then(|text| text.parse().ok()).unwrap_or(0)
}

fn write(path: &Path, count: u64) -> Result<(), StoreError> {
    let directory = path.with_file_name("");
    fs::create_dir_all(&directory).map_err(failed("making", &directory))?;
    replace(path, |file| write!(file, "{count}"))
}

fn failed(doing: &'static str, path: &Path) -> impl FnOnce(std::io::Error) -> StoreError {
    let path = path.display().to_string();
    move |source| StoreError::Io { doing, path, source }
}

#[cfg(test)]
mod tests {
    use cairn_testing::Scratch;

    use super::*;

    #[test]
    fn only_an_index_from_before_a_purge_is_removed() {
        let scratch = Scratch::in_memory();
        let purges = SearchPurges::in_directory(&scratch.0);
        let list = scratch.0.join("search/meta.json");
        let stays = || {
            fs::write(&list, "").unwrap();
            purges.remove_older_index().unwrap();
            list.exists()
        };
        (0..2).for_each(|_| purges.count().unwrap());
        assert!(stays());
        fs::write(&purges.in_index, "1").unwrap();
        assert_eq!([stays(), stays()], [false, true]);
        fs::remove_file(&purges.in_index).unwrap();
        assert_eq!([stays(), stays()], [false, true]);
        fs::remove_file(&purges.outside).unwrap();
        assert!(stays());
    }
}
