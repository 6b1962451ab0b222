//! Measures the size of the data directory and the free space of its file system. Before the space
//! is used up, the validator takes no more transactions.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use cairn_base::files::{RESERVE_BYTES, Space};
use tokio::time::MissedTickBehavior;

use cairn_mempool::{AdmissionMode, Mempool};
use cairn_telemetry::metrics::{Metrics, value_of};

/// How often the size is looked at: that reads the names of all files.
const LOOK: Duration = Duration::from_secs(15);

/// How often free space is looked at: at full speed, the reserve is written in a few seconds.
const LOOK_AT_SPACE: Duration = Duration::from_millis(250);

/// With so much free space transactions are taken again. More than [`RESERVE_BYTES`]: files that are
/// merged and removed change what is free.
const ENOUGH_BYTES: u64 = RESERVE_BYTES + RESERVE_BYTES / 4;

const _: () = assert!(ENOUGH_BYTES == 80 << 20, "the text `DISK_FULL` names this number");

/// Keeps the size in the metrics true.
pub(crate) async fn keep_measuring(data: PathBuf, metrics: Arc<Metrics>) {
    let mut look = tokio::time::interval(LOOK);
    loop {
        look.tick().await;
        let data = data.clone();
        let Ok(size) = tokio::task::spawn_blocking(move || size_of(&data)).await else { return };
        metrics.data_bytes.set(value_of(size));
    }
}

/// Keeps the free space in the metrics true, and the mempool closed while there is too little.
pub(crate) async fn keep_room(data: PathBuf, mempool: Arc<Mempool>, metrics: Arc<Metrics>) {
    let mut look = tokio::time::interval(LOOK_AT_SPACE);
    look.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        look.tick().await;
        let data = data.clone();
        let Ok(space) = tokio::task::spawn_blocking(move || Space::at(&data)).await else { return };
        // Where the file system does not say, everything stays as it is.
        let Some(Space { free, size }) = space else { continue };
        metrics.data_free_bytes.set(value_of(free));
        metrics.data_size_bytes.set(value_of(size));
        mempool.set_admission_mode(match mempool.admission_mode() {
            _ if free < RESERVE_BYTES / 2 => AdmissionMode::Held,
            AdmissionMode::Open if free >= RESERVE_BYTES => AdmissionMode::Open,
            _ if free >= ENOUGH_BYTES => AdmissionMode::Open,
            _ => AdmissionMode::Closed,
        });
    }
}

/// Bytes of all files below. What comes or goes meanwhile is counted or not.
fn size_of(directory: &Path) -> u64 {
    let Ok(entries) = fs::read_dir(directory) else { return 0 };
    entries
        .flatten()
        .map(|entry| match entry.file_type() {
            Ok(kind) if kind.is_dir() => size_of(&entry.path()),
            Ok(kind) if kind.is_file() => entry.metadata().map_or(0, |file| file.len()),
            Ok(_) | Err(_) => 0,
        })
        .sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use cairn_base::clock;

    #[test]
    fn files_below_count() {
        let name = format!("cairn-volume-{}", hex::encode(clock::random::<8>()));
        let directory = std::env::temp_dir().join(name);
        fs::create_dir_all(directory.join("a/b")).unwrap();
        fs::write(directory.join("one"), [0; 100]).unwrap();
        fs::write(directory.join("a/b/two"), [0; 23]).unwrap();
        assert_eq!(size_of(&directory), 123);
        fs::remove_dir_all(&directory).unwrap();
        assert_eq!(size_of(&directory), 0);
    }
}
