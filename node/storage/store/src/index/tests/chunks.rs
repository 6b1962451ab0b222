//! Chunks from sorted rows against those from the index, and what they cost.

use std::sync::atomic::Ordering::Relaxed;

use super::*;
use crate::{
    IdRange,
    chunk::{ChunkReader, steps},
    index::chunks::{SortLimits, Sorter},
    snapshot_not_ready,
};

/// The default sizes, divided by 1,024.
const LIMITS: SortLimits = SortLimits {
    memory_bytes: 64 << 10,
    read_bytes: 8 << 10,
    piece_bytes: 256,
    files_together: 64,
    disk_bytes: u64::MAX,
    unsorted_time: Duration::ZERO,
    request_time: Duration::MAX,
    hold_time: Duration::ZERO,
    idle_time: Duration::MAX,
};
const CHUNK_BYTES: usize = 4 << 10;
/// These make a small index take several levels of merges.
const TINY: SortLimits = SortLimits { memory_bytes: 1 << 10, files_together: 3, ..LIMITS };

struct Served {
    index: Arc<Index>,
    sorter: Sorter,
    model: Model,
    scratch: Scratch,
}

impl Served {
    /// The last block is not flushed.
    fn new(beginnings: u8, blocks: u32, transfers: u32, limits: SortLimits) -> Self {
        let scratch = Scratch::in_memory();
        let index = Arc::new(Index::create(&index_directory(&scratch)).unwrap());
        let mut model = Model { beginnings, ..Model::default() };
        for _ in 0..blocks {
            index.flush_above(0).unwrap();
            model.add(&index, (2, transfers), if transfers > 100 { 1 } else { 2 });
        }
        Self { sorter: Sorter::new(&index.directory, limits), index, model, scratch }
    }

    fn chunk(&self, height: u64, range: IdRange, bytes_max: usize) -> Option<Vec<u8>> {
        while self.sorter.wait_if_pending(&self.index, Height(height), range) {}
        self.sorter.chunk(&self.index, Height(height), range, bytes_max).unwrap()
    }

    fn row_reads(&self) -> usize {
        self.index.row_reads.load(Relaxed)
    }

    /// Compares each answer with that of the index. Returns the number of rows that the sorter has read at random.
    fn compare(&self, height: u64, bytes_max: usize) -> usize {
        let mut row_reads = 0;
        snapshot(|range| {
            let before = self.row_reads();
            let chunk = self.chunk(height, range, bytes_max);
            row_reads += self.row_reads() - before;
            assert!(chunk == self.index.chunk(Height(height), range, bytes_max).unwrap());
            chunk
        });
        row_reads
    }

    /// Asks for a partition once. Returns the window after the pass, if that has begun one.
    fn window_after_request(&self, partition: u8) -> std::ops::RangeInclusive<u8> {
        let _ = self.sorter.chunk(&self.index, Height(10), IdRange::of_partition(partition), 600);
        self.sorter.wait_for_pass();
        self.window().unwrap()
    }

    fn window(&self) -> Option<std::ops::RangeInclusive<u8>> {
        self.sorter.sorted().map(|(partitions, _)| partitions)
    }
}

/// The chunks of each partition.
fn snapshot(mut chunk: impl FnMut(IdRange) -> Option<Vec<u8>>) -> Vec<Vec<Vec<u8>>> {
    let partition = |partition| {
        let mut ranges = vec![IdRange::of_partition(partition)];
        let mut chunks = Vec::new();
        while let Some(range) = ranges.pop() {
            match chunk(range) {
                Some(chunk) => chunks.push(chunk),
                None => ranges.extend(range.halves().unwrap().into_iter().rev()),
            }
        }
        chunks
    };
    (0..=u8::MAX).map(partition).collect()
}

#[test]
fn sorted_rows_give_the_same_chunks_at_each_height_also_when_keys_collide() {
    for (beginnings, transfers, bytes_max) in [(0, 30, 600), (3, 4, usize::MAX)] {
        let mut served = Served::new(beginnings, 20, transfers, TINY);
        for height in [20, 0, 1, 11] {
            assert_eq!(served.compare(height, bytes_max), 0, "{height}");
        }
        served.model.add(&served.index, (1, 3), 2);
        assert_eq!(served.compare(20, bytes_max), 0);
        let later_rows = served.compare(21, bytes_max);
        assert!((8..50).contains(&later_rows), "{later_rows}");
        // So many later rows are worth a new pass.
        served.model.add(&served.index, (5, 4 * transfers), 2);
        served.sorter.set_sweep_time(Duration::ZERO);
        assert_eq!(served.compare(22, bytes_max), 0);
    }
}

#[test]
fn an_index_that_began_with_a_snapshot_gives_the_same_chunks_from_sorted_rows() {
    let source = Served::new(0, 6, 30, TINY);
    let scratch = Scratch::in_memory();
    let directory = index_directory(&scratch);
    let limits = Limits { flush_weight: 100, ..Limits::default() };
    let mut draft = DraftIndex::create(&directory, limits).unwrap();
    let mut reader = ChunkReader::default();
    for chunks in snapshot(|range| source.chunk(6, range, 600)) {
        for chunk in &chunks {
            let chunk = reader.read(chunk).unwrap();
            let unspent = steps::take_created(chunk.steps).unwrap();
            draft.add_state(Height(6), &chunk.past, &unspent).unwrap();
        }
        reader.end_partition().unwrap();
    }
    let height = Height(6);
    let unread = Progress::unread_before(height.next());
    draft.set_progress(Progress { height, snapshot: height, unread, ..Progress::default() });
    draft.finish().unwrap();
    directory.resolve_drafts_at_any_height().unwrap();
    let index = Arc::new(reopen(&directory));
    let sorter = Sorter::new(&directory, TINY);
    let mut joined = Served { index, sorter, model: Model::default(), scratch };
    assert_eq!(joined.compare(6, 600), 0);
    for rows in &source.model.blocks {
        joined.index.add_earlier(rows.height, EncodedRows::encode(rows));
    }
    // The lists are built from the rows of the snapshot alone, which are in the order of the ids.
    let before = joined.row_reads();
    unspent::advance(&joined.index);
    assert_eq!(joined.row_reads() - before, 6 * 32);
    source.model.check_unspent(&joined.index, height);
    // The sorted rows lack the history, and no pass may begin.
    joined.sorter.set_sweep_time(Duration::from_secs(3600));
    assert!(joined.compare(3, 600) > 0);
    joined.sorter = Sorter::new(&directory, TINY);
    for height in [3, 6] {
        assert_eq!(joined.compare(height, 600), 0);
        let of = |served: &Served| snapshot(|range| served.chunk(height, range, 600));
        assert!(of(&joined) == of(&source));
    }
}

/// With sizes that are 1,024 times as large, that is one read for 256 KiB.
#[test]
fn a_snapshot_takes_less_than_one_read_for_a_piece() {
    let served = Served::new(0, 12, 1000, LIMITS);
    let runs = crate::paged::cold_disk::ColdDisk::with_runs(&served.index.directory.path);
    let chunks = snapshot(|range| served.chunk(12, range, CHUNK_BYTES)).concat();
    let bytes = chunks.concat().len() as u64;
    let (reads, read_bytes) = served.sorter.reads();
    assert_eq!(served.row_reads(), 0);
    let reads = reads + runs.reads() as u64;
    let read_bytes = read_bytes + runs.bytes() as u64;
    assert!(reads <= bytes / LIMITS.piece_bytes as u64, "{reads} reads for {bytes} bytes");
    assert!(read_bytes <= 7 * bytes, "{read_bytes} bytes for {bytes}");
    assert!(files_below(&served.scratch.0).iter().all(|path| !path.ends_with("sorting")));
}

#[test]
fn with_little_room_windows_ascend_and_with_none_the_index_serves() {
    let served = Served::new(0, 10, 30, SortLimits { disk_bytes: 40_000, ..TINY });
    assert_eq!(served.compare(10, 600), 0);
    let last = served.window().unwrap();
    assert!(last.len() < 100 && *last.end() == u8::MAX, "{last:?}");
    // A peer that goes back gets no new pass until the rest is over.
    served.sorter.set_sweep_time(Duration::from_secs(3600));
    let reads = served.sorter.reads();
    let first = IdRange::of_partition(served.model.blocks[0].committed[0].id.0[0]);
    assert!(!last.contains(&first.partition()));
    let error = served.sorter.chunk(&served.index, Height(10), first, 600).unwrap_err();
    assert_eq!(error.to_string(), snapshot_not_ready().to_string());
    assert_eq!((served.window(), served.sorter.reads()), (Some(last), reads));
    served.sorter.set_sweep_time(Duration::ZERO);
    served.chunk(10, first, 600);
    assert!(served.window().unwrap().contains(&first.partition()));

    for limits in [SortLimits { disk_bytes: 5_000, ..TINY }, LIMITS] {
        let served = Served::new(0, 10, 30, limits);
        assert!(served.compare(10, 600) > 0);
        assert_eq!(served.sorter.reads(), (0, 0));
    }
}

#[test]
fn a_window_in_use_is_kept_whatever_another_peer_asks() {
    let limits = SortLimits { disk_bytes: 40_000, hold_time: Duration::MAX, ..TINY };
    let served = Served::new(0, 10, 30, limits);
    let first = served.window_after_request(0);
    assert_eq!(served.window_after_request(u8::MAX), first);

    let served = Served::new(0, 10, 30, SortLimits { request_time: Duration::ZERO, ..limits });
    served.window_after_request(0);
    assert!(served.window_after_request(u8::MAX).contains(&u8::MAX), "nobody uses the first");
}

#[test]
fn each_wanted_partition_has_its_turn_whoever_asks_first() {
    let served = Served::new(0, 10, 30, SortLimits { disk_bytes: 40_000, ..TINY });
    let last = served.window_after_request(u8::MAX);
    served.sorter.set_sweep_time(Duration::from_secs(3600));
    for partition in [120, 0] {
        assert_eq!(served.window_after_request(partition), last);
    }
    served.sorter.set_sweep_time(Duration::ZERO);
    for turn in [0, 120, 240] {
        assert!(served.window_after_request(240).contains(&turn), "{turn}");
    }
}

#[test]
fn a_cancelled_sorter_ends_its_thread_and_the_index_serves() {
    let served = Served::new(0, 10, 30, TINY);
    served.window_after_request(0);
    served.sorter.cancel();
    assert!(served.compare(10, 600) > 0);
    served.sorter.join();
    assert_eq!(served.window(), None);
}

#[test]
fn the_index_serves_during_a_pass_and_after_damage_to_the_sorted_rows() {
    let served = Served::new(0, 10, 30, SortLimits { unsorted_time: Duration::MAX, ..TINY });
    let range = IdRange::of_partition(served.model.blocks[0].committed[0].id.0[0]);
    let meanwhile = served.sorter.chunk(&served.index, Height(10), range, usize::MAX).unwrap();
    assert!(served.row_reads() > 0);
    assert_eq!(served.chunk(10, range, usize::MAX), meanwhile);
    let (_, file) = served.sorter.sorted().unwrap();
    file.write_all_at(b"damage", file.metadata().unwrap().len() / 2).unwrap();
    assert!(served.compare(10, 600) > 0);
    assert_eq!(served.window(), None);
}

#[test]
fn idle_sorted_rows_are_removed() {
    let idle_time = Duration::from_millis(1);
    let served = Served::new(0, 3, 10, SortLimits { idle_time, ..TINY });
    served.sorter.wait_if_pending(&served.index, Height(3), IdRange::of_partition(0));
    served.sorter.join();
    assert!(served.sorter.reads().0 > 0 && served.window().is_none());
}
