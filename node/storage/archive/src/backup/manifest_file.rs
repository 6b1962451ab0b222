//! Reads and replaces `manifest.json` while other commands do the same.
//!
//! A command replaces only the version that it has read. If another command was faster, it begins again.

use super::{
    manifest::{BlocksFile, MANIFEST, Manifest, ManifestHead},
    pages::{self, Page},
    place::{FileVersion, Place},
};
use crate::{
    Error,
    error::{BackupFault, FileFault},
};

/// The manifest of a place, as this command has last read or written it.
pub(super) struct ManifestFile<'a> {
    pub(super) place: &'a Place,
    stored: Option<StoredManifest>,
    /// Whether a write may give the manifest its first pages, after which earlier versions refuse it.
    pub(super) may_begin_pages: bool,
}

pub(super) struct StoredManifest {
    pub(super) manifest: Manifest,
    pub(super) pages: Vec<Page>,
    pub(super) version: FileVersion,
}

impl StoredManifest {
    /// Reads the pages of a version. If another command has replaced them, it returns the later manifest.
    pub(super) fn load(
        place: &Place,
        mut found: Option<FileVersion>,
    ) -> Result<Option<Self>, Error> {
        while let Some(version) = found {
            let error = match Manifest::parse(&version.content, place) {
                Ok((manifest, pages)) => return Ok(Some(Self { manifest, pages, version })),
                Err(error) => error,
            };
            found = place.get(MANIFEST)?;
            if found.as_ref().is_some_and(|now| now.content == version.content) {
                return Err(error);
            }
        }
        Ok(None)
    }
}

impl ManifestHead {
    /// Reads only `manifest.json`, so a lost page hides no height.
    pub fn read(place: &Place) -> Result<Self, Error> {
        let version = place.get(MANIFEST)?.ok_or_else(|| absent(place))?;
        Self::parse(&version.content, place)
    }
}

impl<'a> ManifestFile<'a> {
    pub(super) fn read(place: &'a Place) -> Result<Self, Error> {
        let stored = StoredManifest::load(place, place.get(MANIFEST)?)?;
        Ok(Self { place, stored, may_begin_pages: false })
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
                Ok(now) if now.manifest() != file.manifest() || now.pages() != file.pages() => {
                    file = now;
                }
                Ok(_) | Err(_) => return Err(error),
            }
        }
    }

    /// `None` without a backup.
    pub(super) fn manifest(&self) -> Option<&Manifest> {
        self.stored.as_ref().map(|stored| &stored.manifest)
    }

    pub(super) fn existing(&self) -> Result<Manifest, Error> {
        self.manifest().cloned().ok_or_else(|| absent(self.place))
    }

    /// Whether the place has files of blocks, and no manifest.
    pub(super) fn is_lost(&self) -> bool {
        self.stored.is_none() && has_blocks(self.place)
    }

    /// Fails in a bucket with a retention policy, where a deletion would hide files that it cannot remove.
    pub(super) fn check_deletable(&mut self) -> Result<(), Error> {
        // Only a write shows the policy.
        if self.place.is_bucket() && !self.is_retained() {
            self.write(&self.existing()?, self.pages().to_vec())?;
        }
        if self.is_retained() { Err(self.place.fail_whole(BackupFault::Retained)) } else { Ok(()) }
    }

    /// Fails if another command has changed the manifest.
    pub(super) fn replace(&mut self, manifest: &Manifest) -> Result<(), Error> {
        if self.manifest() == Some(manifest) {
            return Ok(());
        }
        if self.pages().is_empty() && !self.may_begin_pages {
            return self.write(manifest, Vec::new());
        }
        let before = self.manifest().map_or(&[][..], |stored| &stored.files);
        let kept = self.pages().iter().filter_map(|page| page.moved(before, &manifest.files));
        let pages = pages::write(self.place, &manifest.files, &Vec::from_iter(kept))?;
        self.write(manifest, pages)
    }

    /// Writes the pages again that were removed since this command has read or written them.
    pub(super) fn restore_pages(&mut self) -> Result<(), Error> {
        let mut present = Vec::new();
        for page in self.pages() {
            if page.is_present(self.place)? {
                present.push(page.clone());
            }
        }
        self.rewrite_pages_except(&present)
    }

    /// Writes old pages again, before a lifecycle rule archives them.
    pub(super) fn renew_pages(&mut self) -> Result<(), Error> {
        let recent = Vec::from_iter(self.pages().iter().filter(|page| page.is_recent()).cloned());
        self.rewrite_pages_except(&recent)
    }

    fn rewrite_pages_except(&mut self, kept: &[Page]) -> Result<(), Error> {
        if kept.len() == self.pages().len() {
            return Ok(());
        }
        let manifest = self.existing()?;
        self.write(&manifest, pages::write(self.place, &manifest.files, kept)?)
    }

    fn write(&mut self, manifest: &Manifest, pages: Vec<Page>) -> Result<(), Error> {
        let place = self.place;
        // The listing comes first, so it has no page of a backup that continues the new manifest. Credentials that may
        // not list suffice for a backup.
        let unused = if pages == self.pages() || self.is_retained() {
            Vec::new()
        } else {
            pages::unused(place, &pages).unwrap_or_default()
        };
        let expected = self.stored.as_ref().map(|stored| &stored.version);
        let written = place.put_if(MANIFEST, manifest.text(&pages), expected)?;
        let version = written.ok_or_else(|| place.fail(MANIFEST, FileFault::ConditionFailed))?;
        self.stored = Some(StoredManifest { manifest: manifest.clone(), pages, version });
        // Ignore errors: a leftover page has no data of a transaction, and only wastes space.
        let _ = unused.iter().try_for_each(|name| place.remove(name));
        Ok(())
    }

    fn pages(&self) -> &[Page] {
        self.stored.as_ref().map_or(&[], |stored| &stored.pages)
    }

    fn is_retained(&self) -> bool {
        self.stored.as_ref().is_some_and(|stored| stored.version.is_retained())
    }
}

/// The error for a place without a manifest.
fn absent(place: &Place) -> Error {
    if has_blocks(place) {
        return place.fail(MANIFEST, FileFault::ManifestMissing);
    }
    place.fail_whole(BackupFault::Missing)
}

fn has_blocks(place: &Place) -> bool {
    BlocksFile::found_in(place).is_ok_and(|files| !files.is_empty())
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
