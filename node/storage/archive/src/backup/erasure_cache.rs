//! The folder `erasures/`, which spares a backup the reading of all its blocks for each erasure.
//!
//! It has the list of erasures, and the ids in each file of blocks. Both follow from the blocks, and are made again
//! if they cannot be read. No verification and no restore uses them.

use std::{collections::HashSet, io::Read};

use cairn_ledger::{
    block::Block,
    erasure::{CommittedErasure, Erasure, Mark},
    ids::{Height, PublicKey, TransactionId},
};
use flate2::bufread::GzDecoder;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::{
    manifest::{BlocksFile, Manifest},
    place::Place,
    reader::{FILE_BYTES_MAX, compress},
};
use crate::{Error, trusted::Erasures};

const FOLDER: &str = "erasures";

/// The beginning of an id. A collision only makes a backup read a file in vain.
pub(super) type IdPrefix = [u8; 6];

#[derive(Serialize, Deserialize)]
struct CachedErasure {
    id: TransactionId,
    height: Height,
    time_ms: u64,
    index: u32,
    signers: Vec<PublicKey>,
    data: String,
}

pub(super) fn prefix(id: TransactionId) -> IdPrefix {
    *id.0.first_chunk().expect("an id has 32 bytes")
}

/// `erased_to`, and the erasures up to that height.
pub(super) fn read_erasures(place: &Place, manifest: &Manifest) -> Option<(u64, Erasures)> {
    let (hash, done) = (manifest.erasures.as_ref()?, Height(manifest.erased_to?));
    let text = read(place, hash).filter(|it| hex::encode(Sha256::digest(it)) == *hash)?;
    Some((done.0, decode(&text, done)?))
}

/// The erasures of a list, up to a height.
pub(super) fn decode(text: &[u8], done: Height) -> Option<Erasures> {
    let (cached, mut recoveries): (Vec<CachedErasure>, Vec<Height>) =
        serde_json::from_slice(text).ok()?;
    recoveries.retain(|it| *it <= done);
    let mut erasures = Erasures { recoveries, ..Erasures::default() };
    for CachedErasure { id, height, time_ms, index, signers, data } in cached {
        let (mark, erasure) =
            (Mark { erasure: id, height, time_ms }, Erasure::parse(data.as_bytes()).ok()?);
        erasures.set.add((height <= done).then_some(CommittedErasure {
            mark,
            index,
            signers,
            erasure,
        }));
    }
    Some(erasures)
}

/// Returns the hash of the list.
pub(super) fn write_erasures(place: &Place, erasures: &Erasures) -> Result<String, Error> {
    let text = encode(erasures);
    let hash = hex::encode(Sha256::digest(&text));
    write(place, &hash, &text).map(|()| hash)
}

pub(super) fn encode(erasures: &Erasures) -> Vec<u8> {
    let cached = erasures.set.all().iter().map(|it| {
        let Mark { erasure: id, height, time_ms } = it.mark;
        let (index, signers, data) = (it.index, it.signers.clone(), it.erasure.to_json());
        CachedErasure { id, height, time_ms, index, signers, data }
    });
    serde_json::to_vec(&(Vec::from_iter(cached), &erasures.recoveries)).expect("it has no maps")
}

/// Whether a file may have the data of a target.
pub(super) fn may_have(place: &Place, file: &BlocksFile, targets: &HashSet<IdPrefix>) -> bool {
    let has = |ids: Vec<u8>| ids.as_chunks().0.iter().any(|it: &IdPrefix| targets.contains(it));
    !targets.is_empty() && read(place, &file.sha256).is_none_or(has)
}

pub(super) fn write_ids(place: &Place, file: &BlocksFile, blocks: &[Block]) -> Result<(), Error> {
    let ids = blocks.iter().flat_map(Block::unerased).flat_map(|(_, id)| prefix(id));
    write(place, &file.sha256, &Vec::from_iter(ids))
}

/// Ignores errors: a leftover file has no data of a transaction, and only wastes space.
pub(super) fn remove_unused(place: &Place, manifest: &Manifest) {
    let mut found = place.list(FOLDER).unwrap_or_default();
    for hash in manifest.files.iter().map(|it| &it.sha256).chain(&manifest.erasures) {
        found.remove(&name(hash));
    }
    let _ = found.keys().try_for_each(|name| place.remove(name));
}

pub(super) fn clear(place: &Place) -> Result<(), Error> {
    place.list(FOLDER)?.keys().try_for_each(|name| place.remove(name))
}

fn read(place: &Place, hash: &str) -> Option<Vec<u8>> {
    hex::decode(hash).ok()?;
    let (packed, mut bytes) = (place.get(&name(hash)).ok()??.content, Vec::new());
    GzDecoder::new(&*packed).take(FILE_BYTES_MAX).read_to_end(&mut bytes).ok().map(|_| bytes)
}

/// A bucket with a retention policy would refuse to write the same bytes again.
fn write(place: &Place, hash: &str, bytes: &[u8]) -> Result<(), Error> {
    if read(place, hash).as_deref() == Some(bytes) {
        Ok(())
    } else {
        place.put(&name(hash), &compress(bytes))
    }
}

fn name(hash: &str) -> String {
    format!("{FOLDER}/{hash}.gz")
}
