//! Measures the size of the data directory and the free space of its file system. Before the space
//! is used up, the validator takes no more transactions.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use cairn_base::files::{RESERVE_BYTES, Space};
use cairn_mempool::{AdmissionMode, Mempool};
use cairn_telemetry::metrics::{Metrics, value_of};
use tokio::time::MissedTickBehavior;

/// The shortest pause between two measurements of the size.
const SIZE_INTERVAL: Duration = Duration::from_secs(15);

/// A measurement examines every file, and a node that prunes has one for each erasure. So the pause grows with the
/// files, and an old ledger takes no larger share of a core than a young one.
const PAUSE_PER_FILE: Duration = Duration::from_millis(1);

/// How often the free space is measured. At full speed, the node fills the reserve in a few seconds.
const FREE_SPACE_INTERVAL: Duration = Duration::from_millis(250);

/// With so much free space transactions are taken again. It exceeds [`RESERVE_BYTES`], because the free
/// space varies while files are merged and removed.
const ENOUGH_BYTES: u64 = RESERVE_BYTES + RESERVE_BYTES / 4;

const _: () = assert!(ENOUGH_BYTES == 80 << 20, "the text `DISK_FULL` names this number");

/// Keeps the metric of the size of the data directory up to date.
pub(crate) async fn keep_measuring(data: PathBuf, metrics: Arc<Metrics>) {
    loop {
        let data = data.clone();
        let Ok(size) = tokio::task::spawn_blocking(move || DirectorySize::of(&data)).await else {
            return;
        };
        metrics.data_bytes.set(value_of(size.bytes));
        tokio::time::sleep(size.pause()).await;
    }
}

/// Keeps the metrics of the free space up to date, and closes the mempool while there is too little.
pub(crate) async fn watch_free_space(data: PathBuf, mempool: Arc<Mempool>, metrics: Arc<Metrics>) {
    let mut ticks = tokio::time::interval(FREE_SPACE_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let data = data.clone();
        let Ok(space) = tokio::task::spawn_blocking(move || Space::at(&data)).await else { return };
        // Some file systems report no free space. The admission then stays as it is.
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

/// The files below a directory.
#[derive(Debug, Default, PartialEq, Eq)]
struct DirectorySize {
    bytes: u64,
    files: u32,
}

impl DirectorySize {
    /// Files that are created or removed meanwhile may be missed.
    fn of(directory: &Path) -> Self {
        let mut size = Self::default();
        size.add(directory);
        size
    }

    fn add(&mut self, directory: &Path) {
        let Ok(entries) = fs::read_dir(directory) else { return };
        for entry in entries.flatten() {
            match entry.file_type() {
                Ok(kind) if kind.is_dir() => self.add(&entry.path()),
                Ok(kind) if kind.is_file() => {
                    self.bytes += entry.metadata().map_or(0, |file| file.len());
                    self.files = self.files.saturating_add(1);
                }
                Ok(_) | Err(_) => {}
            }
        }
    }

    /// The time until the next measurement.
    fn pause(&self) -> Duration {
        SIZE_INTERVAL.max(PAUSE_PER_FILE * self.files)
    }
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
        assert_eq!(DirectorySize::of(&directory), DirectorySize { bytes: 123, files: 2 });
        fs::remove_dir_all(&directory).unwrap();
        assert_eq!(DirectorySize::of(&directory), DirectorySize::default());
    }

    #[test]
    fn ten_times_the_files_are_measured_a_tenth_as_often() {
        let pause = |files| DirectorySize { bytes: 0, files }.pause();
        assert_eq!(pause(100), SIZE_INTERVAL);
        assert_eq!(pause(200_000), 10 * pause(20_000));
    }
}
