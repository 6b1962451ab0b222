//! What a validator needs of its eraser to continue from a resume point.

use cairn_ledger::ids::Height;
use cairn_store::{StoreError, paged::ResumePoint};

use crate::Eraser;

impl Eraser {
    /// Saves the notes, and adds them to a resume point, so that a new volume reads only the later blocks.
    ///
    /// # Errors
    /// When they cannot be saved or read.
    pub fn add_to_resume_point(&self, point: &mut ResumePoint) -> Result<(), StoreError> {
        let files = self.files.lock();
        self.write_notes(&files)?;
        self.catalog.erasures.rows().add_to_resume_point(point)?;
        files.add_to_resume_point(point)
    }

    /// The last block in the store.
    pub fn stored_height(&self) -> Height {
        self.store.tip().height
    }

    /// Whether it has read the blocks up to a height, and no work for their erasures is left.
    pub fn has_erased_to(&self, height: Height) -> bool {
        let scan = self.scan.lock();
        let is_located = scan.unlocated.first().is_none_or(|slot| slot.height > height);
        scan.notes.scanned >= height
            && is_located
            && self.backlog.lock().jobs().all(|job| job.undone.from.height > height)
    }
}
