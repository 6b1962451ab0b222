//! Reads and replaces `manifest.json` while other commands do the same.
//!
//! A command replaces only the version that it has read. If another command was faster, it begins again.

use super::{
    manifest::{BlocksFile, MANIFEST, Manifest},
    place::{FileVersion, Place},
};
use crate::{
    Error,
    error::{BackupFault, FileFault},
};

/// The manifest of a place, as this command has last read or written it.
pub(super) struct ManifestFile<'a> {
    pub(super) place: &'a Place,
    stored: Option<(Manifest, FileVersion)>,
}

impl<'a> ManifestFile<'a> {
    pub(super) fn read(place: &'a Place) -> Result<Self, Error> {
        let parse = |it: FileVersion| Ok::<_, Error>((Manifest::parse(&it.content, place)?, it));
        Ok(Self { place, stored: place.get(MANIFEST)?.map(parse).transpose()? })
    }

    /// Runs `work`, and runs it again if it failed while another command changed the manifest.
    pub(super) fn update<T>(
        place: &'a Place,
        mut work: impl FnMut(&mut Self) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let mut file = Self::read(place)?;
        loop {
            let error = match work(&mut file) {
                done @ (Ok(_) | Err(Error::Interrupted { .. })) => return done,
                Err(error) => error,
            };
            match Self::read(place) {
                Ok(now) if now.manifest() != file.manifest() => file = now,
                Ok(_) | Err(_) => return Err(error),
            }
        }
    }

    /// `None` without a backup.
    pub(super) fn manifest(&self) -> Option<&Manifest> {
        self.stored.as_ref().map(|(manifest, _)| manifest)
    }

    pub(super) fn existing(&self) -> Result<Manifest, Error> {
        let place = self.place;
        self.manifest().cloned().ok_or_else(|| {
            if self.is_lost() {
                return place.fail(MANIFEST, FileFault::ManifestMissing);
            }
            place.fail_whole(BackupFault::Missing)
        })
    }

    /// Whether the place has files of blocks, and no manifest.
    pub(super) fn is_lost(&self) -> bool {
        self.stored.is_none() && BlocksFile::found_in(self.place).is_ok_and(|it| !it.is_empty())
    }

    /// Fails in a bucket with a retention policy, where a deletion would hide files that it cannot remove.
    pub(super) fn check_deletable(&mut self) -> Result<(), Error> {
        let is_retained = |it: &Self| it.stored.as_ref().is_some_and(|it| it.1.is_retained());
        // Only a write shows the policy.
        if self.place.is_bucket() && !is_retained(self) {
            self.write(&self.existing()?)?;
        }
        if is_retained(self) { Err(self.place.fail_whole(BackupFault::Retained)) } else { Ok(()) }
    }

    /// Fails if another command has changed the manifest.
    pub(super) fn replace(&mut self, manifest: &Manifest) -> Result<(), Error> {
        if self.manifest() == Some(manifest) {
            return Ok(());
        }
        self.write(manifest)
    }

    fn write(&mut self, manifest: &Manifest) -> Result<(), Error> {
        let text = manifest.text();
        let written = self.place.put_if(MANIFEST, text, self.stored.as_ref().map(|it| &it.1))?;
        let written =
            written.ok_or_else(|| self.place.fail(MANIFEST, FileFault::ConditionFailed))?;
        self.stored = Some((manifest.clone(), written));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, thread};

    use super::*;

    #[test]
    fn writers_at_once_lose_no_update() {
        let name = hex::encode(cairn_base::clock::random::<8>());
        let directory = std::env::temp_dir().join(format!("cairn-manifest-{name}"));
        let place = Place::open(&directory, |_, _| {}).unwrap();
        let first = br#"{"format":1,"federation":"f","chain_id":"c","height":0,"files":[]}"#;
        place.put(MANIFEST, first).unwrap();
        let add = |file: &mut ManifestFile<'_>| {
            let mut manifest = file.existing()?;
            manifest.changes.push(0);
            file.replace(&manifest)
        };
        thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| (0..10).for_each(|_| ManifestFile::update(&place, add).unwrap()));
            }
        });
        assert_eq!(ManifestFile::read(&place).unwrap().existing().unwrap().changes.len(), 40);
        assert_eq!(fs::read_dir(&directory).unwrap().count(), 1, "no lock and no draft is left");
        fs::remove_dir_all(directory).unwrap();
    }
}
