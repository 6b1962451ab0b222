//! Reads a file of blocks, and the records in it.

use std::{
    io::{self, BufReader, Cursor, Read},
    ops::RangeInclusive,
};

use cairn_ledger::block;
use flate2::bufread::GzDecoder;
use sha2::{Digest, Sha256};

pub(super) use super::layout::compress;
use super::{
    damage::damaged,
    manifest::{BlocksFile, Manifest},
    place::Place,
};
use crate::{
    Error,
    error::{BackupFault, Defect},
};

/// More than any file that is written.
pub(super) const FILE_BYTES_MAX: u64 = 1 << 30;

/// The last block with an earlier time. Times grow from block to block.
pub(super) fn height_before(place: &Place, manifest: &Manifest, ms: u64) -> Result<u64, Error> {
    let files = &manifest.files;
    let time = |(chain, _): (&[u8], &[u8])| block::front(chain).map_or(0, |header| header.time_ms);
    let read = |file| content(place, file);
    // The last file that begins before it.
    let mut low = 0;
    let mut high = files.len();
    while high - low > 1 {
        let middle = low + (high - low) / 2;
        let is_before = pairs(&read(&files[middle])?).next().is_some_and(|it| time(it) < ms);
        if is_before { low = middle } else { high = middle }
    }
    let Some(file) = files.get(low) else { return Ok(0) };
    let records = read(file)?;
    let before = pairs(&records).take_while(|pair| time(*pair) < ms).count() as u64;
    match file.first - 1 + before {
        0 => {
            let first_ms = pairs(&records).next().map_or(0, time);
            Err(place.fail_whole(BackupFault::BeginsLater { first_ms }))
        }
        height => Ok(height),
    }
}

/// The records of a file, after a comparison with the manifest.
pub(super) fn content(place: &Place, file: &BlocksFile) -> Result<Vec<u8>, Error> {
    let records = unpack(place, file)?;
    if summary(&records).1 != file.sha256 {
        return Err(damaged(place, file, Defect::Changed));
    }
    Ok(records)
}

/// The same for some heights, of which the file has the first. It unpacks the file twice, so that only the packed form
/// is in memory.
pub(super) fn stream(
    place: &Place,
    file: &BlocksFile,
    heights: RangeInclusive<u64>,
) -> Result<Box<dyn Read>, Error> {
    let fail = |defect| damaged(place, file, defect);
    let packed = place.get(&file.name)?.ok_or_else(|| fail(Defect::Missing))?.content;
    let mut rest = &*packed;
    let scanned = scan(BufReader::new(GzDecoder::new(&mut rest).take(FILE_BYTES_MAX)));
    let (ends, sha256) = scanned.map_err(|error| fail(Defect::Compression(error)))?;
    if ends.len() as u64 != file.last - file.first + 1 || sha256 != file.sha256 || !rest.is_empty()
    {
        return Err(fail(Defect::Changed));
    }
    let end_of = |height: u64| height.checked_sub(file.first).map_or(0, |at| ends[at as usize]);
    let end = end_of(file.last.min(*heights.end()));
    let mut records = BufReader::new(GzDecoder::new(Cursor::new(packed)).take(end));
    let skipped =
        io::copy(&mut records.by_ref().take(end_of(heights.start() - 1)), &mut io::sink());
    skipped.map_err(|error| fail(Defect::Compression(error)))?;
    Ok(Box::new(records))
}

/// The offset after each block with its certificate, and the hash of [`summary`].
fn scan(mut records: impl Read) -> io::Result<(Vec<u64>, String)> {
    let mut ends = Vec::new();
    let mut hash = Sha256::new();
    let mut pair = Vec::new();
    loop {
        pair.clear();
        for _ in 0..2 {
            records.by_ref().take(4).read_to_end(&mut pair)?;
            let length = pair.last_chunk().copied().map_or(0, u32::from_be_bytes);
            records.by_ref().take(length.into()).read_to_end(&mut pair)?;
        }
        let Some((chain, _)) = pairs(&pair).next() else {
            // Bytes after the last block change the hash, so that this file counts as the damaged one.
            hash.update(&pair);
            return Ok((ends, hex::encode(hash.finalize())));
        };
        hash.update(chain);
        ends.push(ends.last().unwrap_or(&0) + pair.len() as u64);
    }
}

/// The records of a file, if it has as many blocks as its name says.
pub(super) fn unpack(place: &Place, file: &BlocksFile) -> Result<Vec<u8>, Error> {
    let BlocksFile { name, first, last, .. } = file;
    let fail = |defect| damaged(place, file, defect);
    let packed = place.get(name)?.ok_or_else(|| fail(Defect::Missing))?.content;
    let mut records = Vec::new();
    let mut rest = &*packed;
    let unpacked = GzDecoder::new(&mut rest).take(FILE_BYTES_MAX).read_to_end(&mut records);
    unpacked.map_err(|error| fail(Defect::Compression(error)))?;
    let used: usize = pairs(&records).map(|it| 8 + it.0.len() + it.1.len()).sum();
    let has_excess = used < records.len() || !rest.is_empty();
    if pairs(&records).count() as u64 != last - first + 1 || has_excess {
        return Err(fail(Defect::Changed));
    }
    Ok(records)
}

/// The number of blocks, and their hash without certificates.
pub(super) fn summary(records: &[u8]) -> (u64, String) {
    let mut count = 0;
    let mut hash = Sha256::new();
    for (chain, _) in pairs(records) {
        hash.update(chain);
        count += 1;
    }
    (count, hex::encode(hash.finalize()))
}

/// Removes the records after a number of blocks.
pub(super) fn keep_blocks(records: &mut Vec<u8>, count: u64) {
    records.truncate(records.len() - skip_blocks(records, count).len());
}

/// The records after a number of blocks.
pub(super) fn skip_blocks(records: &[u8], count: u64) -> &[u8] {
    let skipped = pairs(records).take(usize::try_from(count).unwrap_or(usize::MAX));
    let start: usize =
        skipped.map(|(chain, certificate)| 8 + chain.len() + certificate.len()).sum();
    &records[start..]
}

/// Blocks and their certificates, up to the first record that is cut short.
pub(super) fn pairs(mut records: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    std::iter::from_fn(move || {
        let mut record = || {
            let (length, rest) = records.split_first_chunk::<4>()?;
            let (record, rest) = rest.split_at_checked(u32::from_be_bytes(*length) as usize)?;
            records = rest;
            Some(record)
        };
        Some((record()?, record()?))
    })
}

#[cfg(test)]
mod tests {
    use super::scan;

    #[test]
    fn bytes_after_the_last_block_change_the_hash() {
        let records = b"\0\0\0\x01a\0\0\0\x01b\0\0";
        assert_ne!(scan(&records[..10]).unwrap().1, scan(&records[..]).unwrap().1);
    }
}
