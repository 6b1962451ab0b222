//! Deletes the extents that no open file, no map on the volume and no kept resume point names.
//!
//! Maps move while they are looked for, when an index takes the directory of another. So an extent is deleted only
//! after two searches in a row have not found it.

use std::{collections::HashSet, fs, io, mem, path::Path};

use cairn_ledger::planted;

use super::{
    Pager,
    extent::{Extent, ExtentId},
    map::{MAP_SUFFIX, PageMap},
};
use crate::{StoreError, files::io_error};

/// Maps lie in the data directory, in that of an index, or in that of its lists.
const DEPTH_MAX: usize = 2;

impl Pager {
    /// Makes one search. Returns the number of deleted extents.
    pub(crate) fn collect_garbage(&self) -> Result<usize, StoreError> {
        let mut resume_points = self.resume_points.lock();
        let earlier_suspects = mem::take(&mut resume_points.suspects);
        let mut unused = self.pages.catalog()?;
        let mut used = HashSet::new();
        if !planted!(ResumePointCollected) {
            used.extend(resume_points.extents());
        }
        for file in self.open_files() {
            used.extend(file.extents().iter().map(Extent::id));
        }
        if !unused.is_empty() {
            add_mapped(&self.directory, 0, &mut used)
                .map_err(io_error("listing", &self.directory))?;
        }
        unused.retain(|id, _| !used.contains(id));
        resume_points.suspects = unused.keys().copied().collect();
        drop(resume_points);
        unused.retain(|id, _| earlier_suspects.contains(id));
        // A newer process makes extents only after it has claimed the keys. So if this one is still the writer, the
        // catalog that it has read has none of those.
        if !unused.is_empty() && !planted!(OldWriterCollects) {
            (self.fence)()?;
        }
        for (id, lanes) in unused.iter().take_while(|_| self.is_running()) {
            self.pages.delete(id, *lanes)?;
        }
        Ok(unused.len())
    }
}

fn add_mapped(directory: &Path, depth: usize, used: &mut HashSet<ExtentId>) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        let added = if path.as_os_str().as_encoded_bytes().ends_with(MAP_SUFFIX.as_bytes()) {
            fs::read(&path).map(|bytes| {
                let map = PageMap::decode(&bytes).unwrap_or_default();
                used.extend(map.extents.iter().map(Extent::id));
            })
        } else if depth < DEPTH_MAX && path.is_dir() && !path.ends_with("lost+found") {
            add_mapped(&path, depth + 1, used)
        } else {
            Ok(())
        };
        match added {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    Ok(())
}
