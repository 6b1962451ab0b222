//! The size of a data directory. A running validator may remove files while they are counted.

use std::{collections::BTreeMap, fs, os::unix::fs::MetadataExt, path::Path};

const SECTOR: usize = 512;

/// The space of a file or a directory, in bytes.
pub(crate) fn allocated(path: &Path) -> u64 {
    let below: u64 = entries(path).map(|it| allocated(&it.path())).sum();
    path.metadata().map_or(0, |it| it.blocks() * 512) + below
}

/// The bytes of a file or a directory, without sectors of zeros: logs are filled with those before their use.
pub(crate) fn kept(path: &Path) -> u64 {
    let bytes = fs::read(path).unwrap_or_default();
    let used = bytes.chunks(SECTOR).filter(|sector| sector.iter().any(|byte| *byte != 0));
    let own: usize = used.map(<[u8]>::len).sum();
    own as u64 + entries(path).map(|it| kept(&it.path())).sum::<u64>()
}

/// The size of each entry of a directory.
pub(crate) fn parts(directory: &Path, size: fn(&Path) -> u64) -> BTreeMap<String, u64> {
    let part = |it: fs::DirEntry| (it.file_name().to_string_lossy().into_owned(), size(&it.path()));
    entries(directory).map(part).collect()
}

fn entries(directory: &Path) -> impl Iterator<Item = fs::DirEntry> {
    fs::read_dir(directory).into_iter().flatten().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn preallocated_zeros_are_not_counted_as_kept() -> anyhow::Result<()> {
        let data = std::env::temp_dir().join(format!("cairn-disk-{}", std::process::id()));
        fs::create_dir_all(data.join("blocks"))?;
        fs::write(data.join("blocks/segment"), [vec![7; 600], vec![0; 9000]].concat())?;
        fs::write(data.join("small"), "abc")?;
        let expected = BTreeMap::from([("blocks".to_owned(), 1024), ("small".to_owned(), 3)]);
        assert_eq!(parts(&data, kept), expected);
        Ok(fs::remove_dir_all(data)?)
    }
}
