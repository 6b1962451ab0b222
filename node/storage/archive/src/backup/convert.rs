//! Writes the large files of earlier releases again, in [parts](super::layout).
//!
//! Such a file is one compressed stream, so the read of one block downloads all of it.

use super::{
    create::Writer,
    layout::{HEAD_BYTES, Layout, PART_BYTES},
    manifest::BlocksFile,
    reader::content,
};
use crate::Error;

/// A smaller file costs a read little more than one part.
const LARGE_BYTES: u64 = 2 * PART_BYTES as u64;

/// The most large files that one run looks at.
const EXAMINED_MAX: usize = 16;

/// The conversion pauses while the place keeps so many replaced files. Otherwise it would double a locked bucket.
const REDUNDANT_MAX: usize = 100;

impl Writer<'_, '_> {
    /// Raises `converted_to` in the manifest. All files must be certified, and all erasures applied.
    pub(super) fn convert(&mut self) -> Result<(), Error> {
        let mut examined = 0;
        for file in self.manifest.files_after(self.manifest.converted_to).to_owned() {
            if file.bytes > LARGE_BYTES && file.first < file.last {
                if examined == EXAMINED_MAX || self.manifest.redundant.len() >= REDUNDANT_MAX {
                    break;
                }
                examined += 1;
                self.check_interrupt()?;
                if self.unless_archived(self.lists_parts(&file))? == Some(false) {
                    self.write_in_parts(&file)?;
                }
            }
            self.manifest.converted_to = file.last;
        }
        self.save()
    }

    fn lists_parts(&self, file: &BlocksFile) -> Result<bool, Error> {
        let head = self.place.get_range(&file.name, 0..HEAD_BYTES)?;
        Ok(head.is_some_and(|head| Layout::read(&head, file).is_some()))
    }

    fn write_in_parts(&mut self, file: &BlocksFile) -> Result<(), Error> {
        let Some(records) = self.unless_archived(content(self.place, file))? else {
            return Ok(());
        };
        self.replace_files(self.manifest.clone(), std::slice::from_ref(file), &records)
    }
}
