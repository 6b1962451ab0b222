//! The validator from which a backup gets its blocks.

use std::{thread::sleep, time::Duration};

use cairn_base::clock::Stopwatch;
use cairn_ledger::{block, genesis::Genesis};

use super::{
    manifest::{BlocksFile, Manifest},
    place::Place,
    reader::{keep_blocks, pairs, summary},
};
use crate::admin_port::AdminPort;
use cairn_base::exit::Failure;

/// A file is written when its blocks have this many bytes. At the end of the chain it has fewer.
const FILE_BYTES: usize = 32 << 20;

/// How often, and with which pause, a validator is asked for a block that another one has backed up.
const ASKED_MAX: u32 = 5;
const ASK_PAUSE: Duration = Duration::from_millis(400);

pub(super) struct Upstream<'a> {
    port: AdminPort<'a>,
    /// In megabytes a second.
    rate: Option<u64>,
    pub(super) genesis: Genesis,
    pub(super) genesis_text: Vec<u8>,
}

impl<'a> Upstream<'a> {
    pub(super) fn open(port: AdminPort<'a>, rate: Option<u64>) -> Result<Self, Failure> {
        let (genesis_text, _) = port.get("/genesis")?;
        let genesis = Genesis::from_json(&String::from_utf8_lossy(&genesis_text));
        Ok(Self { port, rate, genesis: genesis.map_err(Failure::general)?, genesis_text })
    }

    /// Fails unless the validator has the last checked block of the backup. Otherwise it is far behind, or its
    /// chain was restored to an earlier block, and the run would report success without a copy.
    pub(super) fn check_continues(
        &self,
        place: &Place,
        manifest: &Manifest,
    ) -> Result<(), Failure> {
        let (last, mut asked) = (manifest.certified, 0);
        if last == 0 {
            return Ok(());
        }
        let why = loop {
            let (records, height) = self.port.get(&format!("/blocks?from={last}"))?;
            match pairs(&records).next().and_then(|(chain, _)| block::front(chain).ok()) {
                Some(header) if header.id() == manifest.block => return Ok(()),
                Some(_) => break format!("the validator has another block {last}"),
                None if asked == ASKED_MAX => break format!("the validator has only {height}"),
                None => sleep(ASK_PAUSE),
            }
            asked += 1;
        };
        Err(Failure::general(format!(
            "{place} has {last} blocks, and {why}: if the ledger was restored to an earlier block, back it up to a new place"
        )))
    }

    /// Blocks for one new file, and the height of the chain.
    pub(super) fn blocks_from(&self, first: u64) -> Result<(Vec<u8>, u64), Failure> {
        self.fetch(first, |records, _| records.len() >= FILE_BYTES)
    }

    /// The blocks of a file that the manifest lists.
    pub(super) fn blocks_of(&self, file: &BlocksFile) -> Result<Vec<u8>, Failure> {
        let (mut records, height) = self.fetch(file.first, |_, next| next > file.last)?;
        if height < file.last {
            return Err(Failure::general(format!("the validator has only {height} blocks")));
        }
        keep_blocks(&mut records, file.last + 1 - file.first);
        if summary(&records).1 != file.sha256 {
            return Err(Failure::general("the validator has other blocks"));
        }
        Ok(records)
    }

    /// Fetches blocks until the chain ends, or `is_enough` holds for the records and the next height.
    fn fetch(
        &self,
        first: u64,
        is_enough: impl Fn(&[u8], u64) -> bool,
    ) -> Result<(Vec<u8>, u64), Failure> {
        let (mut records, mut next) = (Vec::new(), first);
        loop {
            let watch = Stopwatch::start();
            let (more, height) = self.port.get(&format!("/blocks?from={next}"))?;
            next += summary(&more).0;
            if let Some(rate) = self.rate {
                let due = more.len() as f64 / (rate * 1_000_000) as f64;
                sleep(Duration::from_secs_f64((due - watch.seconds()).max(0.0)));
            }
            records.extend_from_slice(&more);
            if more.is_empty() || next > height || is_enough(&records, next) {
                return Ok((records, height));
            }
        }
    }
}
