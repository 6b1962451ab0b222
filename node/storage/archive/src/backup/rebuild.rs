//! Writes the manifest again from the genesis and the files of blocks.

use cairn_ledger::genesis::Genesis;
use serde_json::Value;

use super::{
    LeftOut, Notice,
    delete::deleted_names,
    manifest::{BlocksFile, GENESIS, MANIFEST, Manifest, check_format},
    place::{FileVersion, Place},
    survey::{Exclusion, Survey},
};
use crate::{
    Error, Unattended,
    error::{BackupFault, Doubt, FileFault, Suspect},
};

/// A place whose manifest is to be written again.
pub struct Rebuild<'a> {
    place: &'a Place,
    old: Option<FileVersion>,
    /// What can be read of the old manifest.
    fields: Value,
}

/// The result of a rebuild.
#[derive(Debug)]
pub struct Rebuilt {
    /// The new manifest.
    pub manifest: Manifest,
    /// The files that it does not list.
    pub left_out: Vec<LeftOut>,
}

impl<'a> Rebuild<'a> {
    /// Fails if the place has nothing of a backup, or the manifest of a later version.
    pub fn open(place: &'a Place) -> Result<Self, Error> {
        let old = place.get(MANIFEST)?;
        let fields = old.as_ref().and_then(|it| serde_json::from_slice::<Value>(&it.content).ok());
        let fields = fields.unwrap_or_default();
        check_format(&fields, place)?;
        if old.is_none() && BlocksFile::found_in(place)?.is_empty() {
            return Err(place.fail_whole(BackupFault::NoFiles));
        }
        Ok(Self { place, old, fields })
    }

    /// Checks every hash and certificate, and writes the manifest. `given` replaces a lost or damaged genesis.
    /// A file must end at `to_height`.
    pub fn run(self, given: Option<&Genesis>, to_height: Option<u64>) -> Result<Rebuilt, Error> {
        let place = self.place;
        let (genesis, is_stored) = genesis(place, given)?;
        let survey = Survey::take(place, &genesis, to_height.unwrap_or(u64::MAX), &Unattended)?;
        // Without a block that follows the genesis, nothing shows which of the two is the wrong one.
        let chain = self.fields["chain_id"].as_str().filter(|_| survey.manifest.height == 0);
        if let Some(listed) = chain.filter(|it| *it != genesis.chain().to_string()) {
            let found = listed.to_owned();
            let expected = genesis.chain();
            return Err(place.fail(MANIFEST, FileFault::NotOfGenesis { found, expected }));
        }
        survey.left_out.iter().for_each(|file| place.notify(Notice::LeftOut(file)));
        self.check_end(&survey, to_height)?;
        let survey = survey.finish(place)?;
        if !is_stored {
            place.put(GENESIS, genesis.to_json().as_bytes())?;
        }
        if place.put_if(MANIFEST, survey.manifest.text(&[]), self.old.as_ref())?.is_none() {
            return Err(place.fail(MANIFEST, FileFault::Contended));
        }
        Ok(Rebuilt { manifest: survey.manifest, left_out: survey.left_out })
    }

    /// Fails if there is a sign that the backup should end at another block.
    fn check_end(&self, survey: &Survey, to_height: Option<u64>) -> Result<(), Error> {
        let height = survey.manifest.height;
        let listed = self.fields["height"].as_u64();
        let is_later =
            |it: &LeftOut| it.file.last > height && !matches!(it.reason, Exclusion::Deleted);
        let doubt = match to_height {
            Some(wanted) => (wanted != height).then_some(Doubt::Wanted(wanted)),
            None if survey.left_out.iter().any(is_later) => Some(Doubt::LaterFiles),
            None => listed.filter(|it| *it != height).map(Doubt::Listed),
        };
        let Some(doubt) = doubt else { return Ok(()) };
        let suspect = if listed.is_some_and(|listed| listed < height) {
            Suspect::OtherWriter
        } else if !deleted_names(self.place)?.is_empty() {
            Suspect::Deletion
        } else if height == 0 {
            Suspect::WrongGenesis
        } else {
            Suspect::MissingFiles
        };
        Err(Error::DoubtfulEnd { place: self.place.to_string(), height, doubt, suspect })
    }
}

/// The genesis, and whether the place has it.
fn genesis(place: &Place, given: Option<&Genesis>) -> Result<(Genesis, bool), Error> {
    let stored = place.get(GENESIS)?;
    let stored =
        stored.and_then(|it| Genesis::from_json(&String::from_utf8_lossy(&it.content)).ok());
    match (stored, given) {
        (Some(stored), Some(given)) if stored.chain() != given.chain() => {
            let found = stored.chain();
            let expected = given.chain();
            Err(place.fail(GENESIS, FileFault::NotGivenGenesis { found, expected }))
        }
        (Some(stored), _) => Ok((stored, true)),
        (None, Some(given)) => Ok((given.clone(), false)),
        (None, None) => Err(place.fail(GENESIS, FileFault::GenesisLost)),
    }
}
