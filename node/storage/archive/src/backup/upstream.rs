//! The validator from which a backup gets its blocks.

use std::{thread::sleep, time::Duration};

use cairn_base::clock::Stopwatch;
use cairn_ledger::{block, genesis::Genesis};

use super::{
    manifest::{BlocksFile, Manifest},
    place::Place,
    reader::{keep_blocks, pairs, summary},
};
use crate::{
    Error,
    error::{BackupFault, CallerError, ValidatorFault},
};

/// A file is written when its blocks have this many bytes. At the end of the chain it has fewer.
const FILE_BYTES: usize = 32 << 20;

/// How often, and with which pause, a validator is asked for a block that another one has backed up.
const ASKED_MAX: u32 = 5;
const ASK_PAUSE: Duration = Duration::from_millis(400);

/// The admin port of a validator.
pub struct AdminPort<'a> {
    /// Names the validator in errors.
    pub url: String,
    /// Requests a path. Returns the body, and the height in the response.
    pub get: Box<Get<'a>>,
}

type Get<'a> = dyn Fn(&str) -> Result<(Vec<u8>, u64), CallerError> + 'a;

impl AdminPort<'_> {
    fn blocks(&self, from: u64) -> Result<(Vec<u8>, u64), Error> {
        (self.get)(&format!("/blocks?from={from}")).map_err(Error::Caller)
    }
}

/// The validator from which a backup gets its blocks.
pub struct Upstream<'a> {
    port: AdminPort<'a>,
    /// They serve the blocks that `port` has pruned, or has marked falsely.
    others: Vec<AdminPort<'a>>,
    /// In megabytes a second.
    rate: Option<u64>,
    pub(super) genesis: Genesis,
    pub(super) genesis_text: Vec<u8>,
}

impl<'a> Upstream<'a> {
    /// Chooses the validator with the most blocks: one that is cut off answers, too. All must be of one chain.
    /// `rate` limits the reading, in megabytes a second.
    pub fn choose(ports: Vec<AdminPort<'a>>, rate: Option<u64>) -> Result<Self, Error> {
        let (mut found, mut failed) = (Vec::new(), Vec::new());
        for port in ports {
            match Self::open(port, rate) {
                Ok(opened) => found.push(opened),
                Err(error) => failed.push(error),
            }
        }
        if found.windows(2).any(|pair| pair[0].0.genesis.chain() != pair[1].0.genesis.chain()) {
            let all = found.into_iter().map(|(it, _)| (it.port.url, it.genesis.chain()));
            return Err(ValidatorFault::SeveralChains(all.collect()).into());
        }
        found.sort_by_key(|(_, height)| std::cmp::Reverse(*height));
        let mut found = found.into_iter().map(|(it, _)| it);
        let best = found.next().ok_or(ValidatorFault::NoneAnswers(failed))?;
        Ok(Self { others: found.map(|it| it.port).collect(), ..best })
    }

    fn blocks(&self, from: u64) -> Result<(Vec<u8>, u64), Error> {
        self.port.blocks(from).or_else(|error| {
            let mut answers = self.others.iter().filter_map(|it| it.blocks(from).ok());
            answers.find(|(records, _)| !records.is_empty()).ok_or(error)
        })
    }

    /// Returns the height of the validator, too.
    fn open(port: AdminPort<'a>, rate: Option<u64>) -> Result<(Self, u64), Error> {
        let (_, height) = port.blocks(u64::MAX >> 1)?;
        let (genesis_text, _) = (port.get)("/genesis").map_err(Error::Caller)?;
        let genesis = Genesis::from_json(&String::from_utf8_lossy(&genesis_text));
        let genesis = genesis.map_err(ValidatorFault::Genesis)?;
        Ok((Self { port, others: Vec::new(), rate, genesis, genesis_text }, height))
    }

    /// Fails unless the validator has the last checked block of the backup. Otherwise it is far behind, or its
    /// chain was restored to an earlier block, and the run would report success without a copy.
    pub(super) fn check_continues(&self, place: &Place, manifest: &Manifest) -> Result<(), Error> {
        let (last, mut asked) = (manifest.certified, 0);
        if last == 0 {
            return Ok(());
        }
        let fault = loop {
            // A validator may have pruned every block of the backup.
            let (records, height) = self.blocks(last).or_else(|_| self.blocks(last + 1))?;
            match pairs(&records).next().and_then(|(chain, _)| block::front(chain).ok()) {
                Some(header) if header.parent == manifest.block => return Ok(()),
                Some(header) if header.id() == manifest.block => return Ok(()),
                Some(_) => break BackupFault::ValidatorDiverges { last },
                None if asked == ASKED_MAX => break BackupFault::ValidatorBehind { last, height },
                None => sleep(ASK_PAUSE),
            }
            asked += 1;
        };
        Err(place.fail_whole(fault))
    }

    /// Blocks for one new file, and the height of the chain.
    pub(super) fn blocks_from(&self, first: u64) -> Result<(Vec<u8>, u64), Error> {
        self.fetch(None, first, |records, _| records.len() >= FILE_BYTES)
    }

    /// The blocks of a file that the manifest lists.
    pub(super) fn blocks_of(&self, file: &BlocksFile) -> Result<Vec<u8>, Error> {
        self.fetch_file(None, file)
    }

    /// The same blocks from each validator that has them.
    pub(super) fn copies_of(&self, file: &BlocksFile) -> impl Iterator<Item = Vec<u8>> {
        let ports = std::iter::once(&self.port).chain(&self.others);
        ports.filter_map(move |port| self.fetch_file(Some(port), file).ok())
    }

    fn fetch_file(
        &self,
        only: Option<&AdminPort<'_>>,
        file: &BlocksFile,
    ) -> Result<Vec<u8>, Error> {
        let (mut records, height) = self.fetch(only, file.first, |_, next| next > file.last)?;
        if height < file.last {
            return Err(ValidatorFault::Behind(height).into());
        }
        keep_blocks(&mut records, file.last + 1 - file.first);
        Ok(records)
    }

    /// Fetches blocks until the chain ends, or `is_enough` holds for the records and the next height.
    fn fetch(
        &self,
        only: Option<&AdminPort<'_>>,
        first: u64,
        is_enough: impl Fn(&[u8], u64) -> bool,
    ) -> Result<(Vec<u8>, u64), Error> {
        let (mut records, mut next) = (Vec::new(), first);
        loop {
            let watch = Stopwatch::start();
            let (more, height) = only.map_or_else(|| self.blocks(next), |it| it.blocks(next))?;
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
