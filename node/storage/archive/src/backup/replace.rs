//! Replaces a file of blocks by one with the same leaves and other bytes.
//!
//! The new file gets a new name. One write of the manifest lists it and records the old one as superseded, which is
//! removed only then. So the backup is whole at every moment, and a stop forgets no file.

use cairn_ledger::block;

use super::{
    Notice,
    certified::CertifiedChain,
    create::Writer,
    damage::damaged,
    manifest::BlocksFile,
    reader::{compress, content, pairs, summary},
};
use crate::{
    Error,
    error::{Defect, ValidatorFault},
};

impl Writer<'_, '_> {
    /// The validator's version of a file, and the chain after it. Only erasures may make it differ.
    pub(super) fn fetch_again(
        &self,
        file: &BlocksFile,
        before: &CertifiedChain,
    ) -> Result<(Vec<u8>, CertifiedChain), Error> {
        let (records, mut has_marks) =
            (self.upstream.blocks_of(file)?, self.manifest.erased_to.is_some());
        let after = before.visit(&records, |block| has_marks |= block.marks().next().is_some());
        if summary(&records).1 == file.sha256 {
            return Ok((records, after.map_err(ValidatorFault::Block)?));
        }
        let next =
            self.manifest.file_with(file.last + 1).and_then(|it| content(self.place, it).ok());
        let next = next.and_then(|it| pairs(&it).next().and_then(|it| block::front(it.0).ok()));
        let after = after
            .ok()
            .filter(|after| has_marks && next.is_none_or(|it| it.parent == after.block()));
        Ok((records, after.ok_or(ValidatorFault::OtherBlocks)?))
    }

    /// Puts these records in the place of the file at an index.
    pub(super) fn replace(&mut self, at: usize, records: &[u8]) -> Result<(), Error> {
        let (place, old) = (self.place, self.manifest.files[at].clone());
        let mut manifest = self.manifest.clone();
        manifest.mark_erasures();
        // The new generation comes first, so that no other command writes the same name.
        manifest.supersede(old.name.clone(), place.version(&old.name)?);
        let (sha256, packed) = (summary(records).1, compress(records));
        let name = manifest.name_for(old.first, old.last, &sha256);
        let new = BlocksFile { name, sha256, bytes: packed.len() as u64, ..old };
        place.put(&new.name, &packed)?;
        if content(place, &new)? != records {
            return Err(damaged(place, &new, Defect::Changed));
        }
        manifest.files[at] = new;
        self.file.replace(&manifest)?;
        self.manifest = manifest;
        // This only frees the space early: `remove_superseded` reports errors.
        let _ = place.remove(&old.name);
        Ok(())
    }

    /// Removes the superseded files. Those that the place keeps stay in the manifest, for the next backup.
    pub(super) fn remove_superseded(&mut self) -> Result<(), Error> {
        let (place, mut refusal) = (self.place, None);
        self.manifest.superseded.retain(|name, version| {
            // Each removal would add a delete marker to a bucket with versions.
            let removed =
                place.size(name).and_then(|size| size.map_or(Ok(()), |_| place.remove(name)));
            let is_refused = removed.map_err(|error| refusal = Some(error)).is_err();
            is_refused || version.as_ref().is_some_and(|it| place.may_keep(name, it))
        });
        if let Some(error) = &refusal {
            place.notify(Notice::ErasedDataLocked(error));
        }
        self.save()
    }
}
