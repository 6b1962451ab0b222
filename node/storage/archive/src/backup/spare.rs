//! Files with blocks that the validators may have pruned: those of another backup, or unlisted ones in this one.
//!
//! They may begin and end at any height. Their blocks are checked like those of a validator.

use std::cell::RefCell;

use cairn_ledger::genesis::Genesis;

use super::{
    Notice,
    certified::{CertifiedChain, CheckedBlocks},
    damage::damaged,
    delete::deleted_names,
    live::LiveManifest,
    manifest::{BlocksFile, Manifest},
    manifest_file::ManifestFile,
    place::Place,
    reader::{skip_blocks, unpack},
};
use crate::{
    Error,
    error::{BackupFault, Defect},
};

pub(super) struct Spare<'a> {
    place: &'a Place,
    files: Files,
    /// The last file that was read, which may repair many smaller ones.
    unpacked: RefCell<Unpacked>,
}

enum Files {
    Listed(LiveManifest),
    Found(Vec<BlocksFile>),
}

#[derive(Default)]
struct Unpacked {
    name: String,
    records: Vec<u8>,
}

impl<'a> Spare<'a> {
    /// Another backup of the chain. It may lack its manifest.
    pub(super) fn backup(place: &'a Place, genesis: &Genesis) -> Result<Self, Error> {
        let files = match ManifestFile::read(place).and_then(|it| it.existing()) {
            Ok(manifest) => {
                manifest.check_chain(genesis, place)?;
                Files::Listed(LiveManifest::new(manifest))
            }
            Err(_) => Some(undeleted_files(place)?)
                .filter(|it| !it.is_empty())
                .map(Files::Found)
                .ok_or_else(|| place.fail_whole(BackupFault::NoFiles))?,
        };
        Ok(Self { place, files, unpacked: RefCell::default() })
    }

    /// The files in a backup that its manifest does not list.
    pub(super) fn unlisted(place: &'a Place, manifest: &Manifest) -> Self {
        // Credentials that may not list suffice for a backup.
        let mut files = undeleted_files(place).unwrap_or_default();
        files.retain(|it| !manifest.lists(&it.name));
        Self { place, files: Files::Found(files), unpacked: RefCell::default() }
    }

    /// One or more of the blocks that continue a chain, up to `last`.
    pub(super) fn next_blocks(&self, before: &CertifiedChain, last: u64) -> Option<CheckedBlocks> {
        let next = before.height() + 1;
        let report = |error: &Error| self.place.notify(Notice::SpareUnusable(error));
        match &self.files {
            Files::Listed(live) => {
                let read = live.read(self.place, |manifest| {
                    manifest.file_with(next).map(|file| self.read(file, before, last)).transpose()
                });
                read.inspect_err(report).ok()?
            }
            Files::Found(files) => files
                .iter()
                .filter(|it| (it.first..=it.last).contains(&next))
                .find_map(|file| self.read(file, before, last).inspect_err(report).ok()),
        }
    }

    fn read(
        &self,
        file: &BlocksFile,
        before: &CertifiedChain,
        last: u64,
    ) -> Result<CheckedBlocks, Error> {
        let mut unpacked = self.unpacked.borrow_mut();
        if unpacked.name != file.name {
            *unpacked = Unpacked { name: file.name.clone(), records: unpack(self.place, file)? };
        }
        let records = skip_blocks(&unpacked.records, before.height() + 1 - file.first);
        let checked = before.check_up_to(records.to_vec(), last);
        checked.map_err(|block| damaged(self.place, file, Defect::Block(block)))
    }
}

fn undeleted_files(place: &Place) -> Result<Vec<BlocksFile>, Error> {
    let deleted = deleted_names(place)?;
    let mut files = BlocksFile::found_in(place)?;
    files.retain(|it| !deleted.contains(&it.name));
    Ok(files)
}
