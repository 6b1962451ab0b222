//! `manifest.json`: what a backup has.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
};

use cairn_base::clock;
use cairn_ledger::{genesis::Genesis, ids::BlockId};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::{id_index::IdIndex, pages::Page, place::Place, reader::summary};
use crate::{
    Error,
    error::{BackupFault, Damage, Defect, FileFault, ManifestDefect},
};

/// The name of the manifest.
pub const MANIFEST: &str = "manifest.json";
/// The name of the genesis, in a backup and in a restored data directory.
pub const GENESIS: &str = "genesis.json";
/// The names of the files that deletions have given up, one a line.
pub(super) const DELETED: &str = "deleted.txt";
/// The folder with the blocks.
pub(super) const BLOCKS: &str = "blocks";

/// Files that are to be removed, each with its version in a bucket.
pub(super) type GivenUp = BTreeMap<String, Option<String>>;

/// The content of `manifest.json` and of its pages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// The format that it has without pages.
    format: u32,
    /// The name in the genesis.
    pub federation: String,
    /// The id of the chain.
    pub chain_id: String,
    /// The last block.
    pub height: u64,
    /// Up to this block every hash and certificate was checked.
    #[serde(default)]
    pub certified: u64,
    /// The id of that block.
    #[serde(default)]
    pub block: BlockId,
    /// The blocks up to it that changed the validators.
    #[serde(default)]
    pub(super) changes: Vec<u64>,
    /// Up to this block everything was executed again.
    #[serde(default)]
    pub verified: u64,
    /// How far incremental verifications have come.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) incremental: Option<Incremental>,
    /// A random id that changes whenever files are deleted, found damaged or written again.
    #[serde(default)]
    generation: String,
    /// The first of the generations that differ from this one only by erasures and merges, unless it is this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    lineage: Option<String>,
    /// The files that were found damaged, and neither verified nor written since.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub damaged: BTreeSet<String>,
    /// Up to this block every mark was checked, and every erasure was applied. Format 1 lacks it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) erased_to: Option<u64>,
    /// Finds the blocks that an erasure concerns.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) index: Option<IdIndex>,
    /// The replaced files with erased data that may still exist, each with its version in a bucket.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub superseded: BTreeMap<String, Option<String>>,
    /// The same for files whose blocks are in other files now, and have no erased data so far.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) redundant: GivenUp,
    /// The first block that was added past a gap, until the certificates from there on are checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) unchecked_from: Option<u64>,
    /// Whether a backup with gaps has erasures to apply to its intact files.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) has_erasures_past_gap: bool,
    /// The files up to this block are not merged any more.
    #[serde(default)]
    pub(super) merged_to: u64,
    /// The large files up to this block list their parts.
    #[serde(default)]
    pub(super) converted_to: u64,
    /// The files of blocks, in height order and without gaps.
    pub files: Vec<BlocksFile>,
    /// Whether the file has a checksum. Earlier versions write none.
    #[serde(skip)]
    has_checksum: bool,
}

/// What `manifest.json` says about the end of a backup, without its pages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ManifestHead {
    /// The id of the chain.
    pub chain_id: String,
    /// The last block.
    pub height: u64,
    /// The id of that block; `None` if it is not certified, as after damage.
    pub block: Option<BlockId>,
    /// The certified blocks that changed the validators.
    pub changes: Vec<u64>,
}

impl ManifestHead {
    pub(super) fn parse(text: &[u8], place: &Place) -> Result<Self, Error> {
        let (manifest, hashes) = Manifest::parse_fields(text, place)?;
        if hashes.is_empty() {
            manifest.check_list().map_err(|defect| manifest_damaged(place, defect))?;
        }
        Ok(manifest.head())
    }
}

/// The result of the last incremental verification.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Incremental {
    /// Up to this block every certificate, hash and mark was checked.
    pub(super) checked: u64,
    /// The old block with which the next one continues.
    pub(super) next_old: u64,
    /// When it began, in milliseconds since 1970.
    pub(super) time_ms: u64,
    /// When the full verification began that it continues.
    #[serde(default)]
    pub(super) full_time_ms: u64,
}

/// A file with consecutive blocks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlocksFile {
    /// The path within the place.
    pub name: String,
    pub(super) first: u64,
    pub(super) last: u64,
    /// Of the compressed file.
    pub bytes: u64,
    /// Of the blocks without their certificates, which differ between validators.
    pub(super) sha256: String,
}

impl BlocksFile {
    /// The files of blocks in a place, in the order of their first blocks, and without their hashes.
    pub(super) fn found_in(place: &Place) -> Result<Vec<Self>, Error> {
        let found = place.list(BLOCKS)?;
        Ok(found.iter().filter_map(|(name, bytes)| Self::named(name, *bytes)).collect())
    }

    /// The file with this name, without its hash.
    pub(super) fn named(name: &str, bytes: u64) -> Option<Self> {
        let mut parts = name.strip_prefix(BLOCKS)?.strip_prefix('/')?.split('-');
        let first = parts.next()?.parse().ok()?;
        let last = parts.next()?.parse().ok()?;
        let file = Self { name: name.to_owned(), first, last, bytes, sha256: String::new() };
        (file.has_valid_name() && (1..=last).contains(&first)).then_some(file)
    }

    pub(super) fn damage(&self, defect: Defect) -> Damage {
        Damage { file: self.name.clone(), blocks: Some((self.first, self.last)), defect }
    }

    fn has_valid_name(&self) -> bool {
        let Self { name, first, last, .. } = self;
        let hash = name.strip_prefix(&format!("{BLOCKS}/{first:012}-{last:012}-"));
        let hash = hash.and_then(|rest| rest.strip_suffix(".gz"));
        hash.is_some_and(|hash| hash.bytes().all(|digit| digit.is_ascii_hexdigit()))
    }
}

/// The latest version of the format, which a manifest has while it has pages.
pub(crate) const FORMAT: u32 = 3;
/// The version without pages from the first erasure on. Before that it is 1.
const FORMAT_WITH_ERASURES: u32 = 2;
/// The field with the hashes of the pages.
const PAGE_HASHES: &str = "pages";
/// The field with the hash of all other fields.
const CHECKSUM: &str = "checksum";

impl Manifest {
    pub(super) fn new(genesis: &Genesis) -> Self {
        Self {
            format: 1,
            federation: genesis.name().to_owned(),
            chain_id: genesis.chain().to_string(),
            height: 0,
            certified: 0,
            block: BlockId::default(),
            changes: Vec::new(),
            verified: 0,
            incremental: None,
            generation: new_generation(),
            lineage: None,
            damaged: BTreeSet::new(),
            erased_to: None,
            index: None,
            superseded: BTreeMap::new(),
            redundant: BTreeMap::new(),
            unchecked_from: None,
            has_erasures_past_gap: false,
            merged_to: 0,
            converted_to: 0,
            files: Vec::new(),
            has_checksum: true,
        }
    }

    /// Also reads the pages that the text names, and returns them.
    pub(super) fn parse(text: &[u8], place: &Place) -> Result<(Self, Vec<Page>), Error> {
        let (mut manifest, hashes) = Self::parse_fields(text, place)?;
        let unpaged = std::mem::take(&mut manifest.files);
        let mut pages = Vec::new();
        for sha256 in hashes {
            pages.push(Page::read(place, sha256, &mut manifest.files)?);
        }
        manifest.files.extend(unpaged);
        manifest.check_list().map_err(|defect| manifest_damaged(place, defect))?;
        manifest.lower_verified(manifest.height);
        Ok((manifest, pages))
    }

    /// The manifest without the files of its pages, and the hashes of those pages.
    fn parse_fields(text: &[u8], place: &Place) -> Result<(Self, Vec<String>), Error> {
        let fail = |defect| manifest_damaged(place, defect);
        let mut fields: Value =
            serde_json::from_slice(text).map_err(|it| fail(ManifestDefect::Syntax(it)))?;
        check_format(&fields, place)?;
        let stored = fields.as_object_mut().and_then(|it| it.remove(CHECKSUM));
        let mut manifest =
            Self::deserialize(&fields).map_err(|it| fail(ManifestDefect::Syntax(it)))?;
        let hashes = Option::<Vec<String>>::deserialize(&fields[PAGE_HASHES])
            .map_err(|error| fail(ManifestDefect::Syntax(error)))?;
        manifest.has_checksum = stored.is_some();
        if stored.is_some_and(|stored| stored != checksum(fields)) {
            return Err(fail(ManifestDefect::Checksum));
        }
        if !(1..=FORMAT).contains(&manifest.format) {
            return Err(fail(ManifestDefect::Format(manifest.format)));
        }
        if manifest.format == FORMAT {
            manifest.format = manifest.erased_to.map_or(1, |_| FORMAT_WITH_ERASURES);
        }
        Ok((manifest, hashes.unwrap_or_default()))
    }

    fn check_list(&self) -> Result<(), ManifestDefect> {
        let end = check_files(0, &self.files)?;
        let mut given_up = self.superseded.keys().chain(self.redundant.keys());
        if let Some(name) = given_up.find(|name| !self.is_leftover(name)) {
            return Err(ManifestDefect::FileName(name.clone()));
        }
        if self.height != end {
            return Err(ManifestDefect::Height { stated: self.height, end });
        }
        Ok(())
    }

    /// What it says about the end of the backup.
    pub fn head(&self) -> ManifestHead {
        ManifestHead {
            chain_id: self.chain_id.clone(),
            height: self.height,
            block: (self.certified == self.height).then_some(self.block),
            changes: self.changes.clone(),
        }
    }

    /// The content of the file, if these pages have the first files.
    pub(super) fn text(&self, pages: &[Page]) -> Vec<u8> {
        let mut unpaged = self.clone();
        unpaged.files.drain(..pages.last().map_or(0, |page| page.files.end));
        let mut fields = serde_json::to_value(unpaged).expect("all keys are strings");
        if !pages.is_empty() {
            fields["format"] = FORMAT.into();
            fields[PAGE_HASHES] = pages.iter().map(|page| page.sha256.as_str()).collect();
        }
        if self.has_checksum {
            fields[CHECKSUM] = checksum(fields.clone()).into();
        }
        format!("{fields:#}").into_bytes()
    }

    /// Adds a checksum. It must not cover an unchecked claim, so the certificates are checked again.
    pub(super) fn add_checksum(&mut self) {
        if !std::mem::replace(&mut self.has_checksum, true) {
            self.forget_certificates();
        }
    }

    /// Fails unless the backup is of the chain of a genesis.
    pub(super) fn check_chain(&self, genesis: &Genesis, place: &Place) -> Result<(), Error> {
        let own = &self.chain_id;
        let other = genesis.chain();
        if *own == other.to_string() {
            return Ok(());
        }
        let stored = place.get(GENESIS)?.filter(|_| !self.has_checksum);
        let stored = stored.map(|it| Genesis::from_json(&String::from_utf8_lossy(&it.content)));
        if matches!(stored, Some(Ok(stored)) if stored.chain() == other) {
            return Err(manifest_damaged(place, ManifestDefect::OtherChain));
        }
        Err(place.fail_whole(BackupFault::OtherChain { found: own.clone(), expected: other }))
    }

    /// A new file with these records and this size. No other generation has its name, so a deletion that still runs
    /// spares it.
    pub(super) fn new_file(&self, first: u64, records: &[u8], bytes: u64) -> BlocksFile {
        let (count, sha256) = summary(records);
        let last = first + count - 1;
        let hash = Sha256::new().chain_update(&self.generation).chain_update(&sha256).finalize();
        let name = format!("{BLOCKS}/{first:012}-{last:012}-{}.gz", hex::encode(&hash[..8]));
        BlocksFile { name, first, last, bytes, sha256 }
    }

    /// Whether a name is that of the genesis, or of a listed file of blocks.
    pub(super) fn lists(&self, name: &str) -> bool {
        let listed = BlocksFile::named(name, 0).and_then(|it| self.file_with(it.first));
        name == GENESIS || listed.is_some_and(|it| it.name == name)
    }

    /// Whether a name is that of a file of blocks or of its draft, and is not listed.
    pub(super) fn is_leftover(&self, name: &str) -> bool {
        let rest = name.strip_prefix(BLOCKS).and_then(|it| it.strip_prefix('/'));
        rest.is_some_and(|it| it.contains(".gz") && !it.contains('/')) && !self.lists(name)
    }

    pub(super) fn has_given_up(&self, name: &str) -> bool {
        self.superseded.contains_key(name) || self.redundant.contains_key(name)
    }

    /// Whether only the validator that gave a file vouches for it.
    pub(super) fn is_unchecked(&self, file: &BlocksFile) -> bool {
        self.unchecked_from.is_some_and(|it| it <= file.first)
    }

    /// The index; an empty one if the backup has none.
    pub(super) fn index(&self) -> IdIndex {
        self.index.clone().filter(|it| it.height <= self.height).unwrap_or_default()
    }

    /// Records that the blocks have an erasure, so that a version which would not apply it stays away.
    pub(super) fn mark_erasures(&mut self) {
        self.format = FORMAT_WITH_ERASURES;
        self.erased_to.get_or_insert(0);
    }

    /// The block up to which every erasure was applied; 0 while the backup has none.
    pub fn erased_to(&self) -> u64 {
        self.erased_to.unwrap_or(0)
    }

    /// Whether a stopped backup has left erasures to apply.
    pub fn has_pending_erasures(&self) -> bool {
        self.erased_to.is_some_and(|it| it < self.height)
    }

    /// Gives up a file with erased data. No later file gets its name.
    pub(super) fn supersede(&mut self, name: &str, version: Option<String>) {
        self.damaged.remove(name);
        self.superseded.insert(name.to_owned(), version);
        self.continue_lineage();
    }

    /// Gives up a file whose blocks other files have. No later file gets its name.
    pub(super) fn retire(&mut self, name: &str, version: Option<String>) {
        self.redundant.insert(name.to_owned(), version);
        self.continue_lineage();
    }

    /// Records that the redundant files with one of these blocks have erased data.
    pub(super) fn supersede_copies(&mut self, heights: RangeInclusive<u64>) {
        let has_data = |name: &String, _: &mut Option<String>| {
            BlocksFile::named(name, 0)
                .is_none_or(|it| it.first <= *heights.end() && *heights.start() <= it.last)
        };
        self.superseded.extend(self.redundant.extract_if(.., has_data));
    }

    /// The file that has a block.
    pub(super) fn file_with(&self, height: u64) -> Option<&BlocksFile> {
        self.files_after(height.checked_sub(1)?).first()
    }

    /// The files with blocks after a height.
    pub(super) fn files_after(&self, height: u64) -> &[BlocksFile] {
        &self.files[self.files.partition_point(|it| it.last <= height)..]
    }

    /// Whether it has the blocks of an earlier manifest, and no file was found damaged or repaired since. Erasures and
    /// merges may have replaced files: they change no block's id.
    pub(super) fn extends(&self, earlier: &Self) -> bool {
        let has_lineage = self.lineage() == earlier.lineage() && self.height >= earlier.height;
        // The earliest versions have no generations.
        let is_known = !self.lineage().is_empty() && self.chain_id == earlier.chain_id;
        (has_lineage && is_known) || self.continues(earlier)
    }

    /// Whether the files of an earlier manifest are as they were then.
    pub(super) fn continues(&self, earlier: &Self) -> bool {
        (&self.chain_id, &self.generation) == (&earlier.chain_id, &earlier.generation)
            && self.files.starts_with(&earlier.files)
    }

    /// Keeps the files that have blocks up to a height. The next backup checks their certificates again.
    pub(super) fn truncate(&mut self, height: u64) {
        self.files.retain(|file| file.first <= height);
        let is_kept = |name: &str| name == GENESIS || self.files.iter().any(|it| it.name == name);
        self.damaged.retain(|name| is_kept(name));
        self.height = self.files.last().map_or(0, |file| file.last);
        self.lower_verified(self.height);
        // The files that stay can have marks of erasures that go.
        self.erased_to = self.erased_to.map(|it| if it > self.height { 0 } else { it });
        self.index.take_if(|it| it.height > self.height);
        self.unchecked_from.take_if(|it| *it > self.height);
        self.merged_to = self.merged_to.min(self.height);
        self.converted_to = self.converted_to.min(self.height);
        if self.certified > self.height {
            self.forget_certificates();
        }
        self.begin_lineage();
    }

    /// Lowers the claims for a damaged file, so that the next backup checks all files again.
    pub(super) fn mark_damaged(&mut self, name: &str) {
        self.lower_claims(name);
        if self.damaged.insert(name.to_owned()) {
            self.forget_certificates();
            self.begin_lineage();
        }
    }

    /// Lowers the claims for a file that has failed a check, although its blocks are certified. An incremental
    /// verification would pass it, so the next one must be full.
    pub(super) fn mark_unverified(&mut self, name: &str) {
        self.lower_claims(name);
        self.incremental = None;
    }

    /// Lowers `verified` and `erased_to` to the block before a file.
    fn lower_claims(&mut self, name: &str) {
        let file = self.files.iter().find(|file| file.name == name);
        let before = file.map_or(0, |file| file.first - 1);
        self.lower_verified(before);
        self.erased_to = self.erased_to.map(|it| it.min(before));
        // A repair may bring back data that the index does not know.
        self.index.take_if(|it| it.height > before);
    }

    pub(super) fn mark_repaired(&mut self, name: &str) {
        if self.damaged.remove(name) {
            self.begin_lineage();
        }
    }

    /// Records that the genesis and the blocks up to a height were verified.
    pub(super) fn mark_verified(&mut self, height: u64) {
        self.verified = self.verified.max(height);
        let read = self.files.iter().filter(|file| file.last <= height).map(|it| it.name.clone());
        for name in read.chain([GENESIS.to_owned()]).collect::<Vec<_>>() {
            self.mark_repaired(&name);
        }
    }

    /// The block up to which a verification, full or incremental, has checked every certificate, hash and mark.
    pub fn checked(&self) -> u64 {
        self.incremental.map_or(0, |it| it.checked).max(self.verified)
    }

    fn lower_verified(&mut self, height: u64) {
        self.verified = self.verified.min(height);
        if let Some(incremental) = &mut self.incremental {
            incremental.checked = incremental.checked.min(height);
        }
    }

    fn lineage(&self) -> &str {
        self.lineage.as_ref().unwrap_or(&self.generation)
    }

    fn begin_lineage(&mut self) {
        self.generation = new_generation();
        self.lineage = None;
    }

    fn continue_lineage(&mut self) {
        let earlier = std::mem::replace(&mut self.generation, new_generation());
        self.lineage.get_or_insert(earlier);
        self.lineage.take_if(|it| it.is_empty());
    }

    fn forget_certificates(&mut self) {
        (self.certified, self.block, self.changes) = (0, BlockId::default(), Vec::new());
    }

    /// The size of all files of blocks.
    pub fn bytes(&self) -> u64 {
        self.files.iter().map(|file| file.bytes).sum()
    }
}

/// Checks that files follow block `end` without a gap, and returns their last block.
pub(super) fn check_files(mut end: u64, files: &[BlocksFile]) -> Result<u64, ManifestDefect> {
    for file in files {
        if Some(file.first) != end.checked_add(1) || file.last < file.first {
            return Err(ManifestDefect::Gap(end.saturating_add(1)));
        }
        // Files are written and removed by these names, and others may write to the place.
        if !file.has_valid_name() {
            return Err(ManifestDefect::FileName(file.name.clone()));
        }
        end = file.last;
    }
    Ok(end)
}

/// The error for a manifest that cannot be used.
pub(super) fn manifest_damaged(place: &Place, defect: ManifestDefect) -> Error {
    place.fail(MANIFEST, FileFault::ManifestDamaged(defect))
}

/// Fails for the manifest of a later version.
pub(super) fn check_format(fields: &Value, place: &Place) -> Result<(), Error> {
    let Some(format) = fields["format"].as_u64().filter(|it| *it > u64::from(FORMAT)) else {
        return Ok(());
    };
    Err(place.fail(MANIFEST, FileFault::FormatTooNew(format)))
}

/// The SHA-256 of compact JSON with sorted keys.
fn checksum(mut fields: Value) -> String {
    fields.sort_all_objects();
    hex::encode(Sha256::digest(fields.to_string()))
}

fn new_generation() -> String {
    hex::encode(clock::random::<8>())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_manifest_names_only_files_of_blocks() {
        let place = Place::open(&std::env::temp_dir(), |_, _| {}).unwrap();
        #[rustfmt::skip]
        let table = [
            ("blocks/000000000001-000000000002-0a.gz",         true),
            ("blocks/000000000001-000000000003-0a.gz",         false),
            ("blocks/000000000001-000000000002-/../../../a.gz", false),
            ("../member.key",                                  false),
            ("/etc/cairn/member.key",                          false),
            ("genesis.json",                                   false),
        ];
        for (name, is_valid) in table {
            let file = json!({"name": name, "first": 1, "last": 2, "bytes": 1, "sha256": ""});
            let text = json!({"format": 1, "federation": "", "chain_id": "", "height": 2, "files": [file]});
            assert_eq!(
                Manifest::parse(text.to_string().as_bytes(), &place).is_ok(),
                is_valid,
                "{name}"
            );
        }
    }
}
