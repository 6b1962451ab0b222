//! Checks the hashes and certificates of blocks as they are added to a backup. Each block is read back, and
//! proven by the validators that voted on it; its transactions are not executed again.

use std::sync::Arc;

use cairn_ledger::{
    block::Block,
    execution::Outcome,
    federation::FederationTip,
    genesis::Genesis,
    ids::{BlockId, Height},
    json::Strictness,
    transaction::{Parsed, parse_all},
};

use super::{
    manifest::Manifest,
    place::Place,
    reader::{content, pairs},
};
use crate::exit::Failure;

pub(super) struct CertifiedChain {
    genesis: Genesis,
    federation: FederationTip,
    height: Height,
    block: BlockId,
    changes: Vec<u64>,
}

impl CertifiedChain {
    /// Continues after the last block that was checked.
    pub(super) fn resume(
        place: &Place,
        manifest: &Manifest,
        genesis: Genesis,
    ) -> Result<Self, Failure> {
        let mut chain = Self {
            federation: FederationTip::founded(&genesis),
            height: Height(0),
            block: BlockId(genesis.chain().0),
            changes: Vec::new(),
            genesis,
        };
        for height in &manifest.changes {
            let file = manifest.files.iter().find(|file| (file.first..=file.last).contains(height));
            let file = file.ok_or_else(|| Failure::general("the manifest is damaged"))?;
            let records = content(place, file).map_err(Failure::general)?;
            let at = usize::try_from(height - file.first).unwrap_or(usize::MAX);
            let pair =
                pairs(&records).nth(at).ok_or_else(|| Failure::general("a block is missing"))?;
            let block = chain.decode(pair).map_err(Failure::general)?;
            chain.follow(&block).map_err(Failure::general)?;
        }
        if manifest.certified > 0 {
            chain.height = Height(manifest.certified);
            chain.block = manifest.block;
        }
        Ok(chain)
    }

    /// Checks the blocks of files that no one has checked, and says so in the manifest.
    pub(super) fn check(&mut self, place: &Place, manifest: &mut Manifest) -> Result<(), Failure> {
        let files = manifest.files.iter().filter(|file| file.first > self.height.0);
        for file in files.cloned().collect::<Vec<_>>() {
            let records = content(place, &file).map_err(Failure::general)?;
            for pair in pairs(&records) {
                self.take(pair).map_err(|why| {
                    place.fail(&file.name, &format!("block {}: {why}", self.height.next()))
                })?;
            }
        }
        manifest.certified = self.height.0;
        manifest.block = self.block;
        manifest.changes.clone_from(&self.changes);
        Ok(())
    }

    fn take(&mut self, pair: (&[u8], &[u8])) -> Result<(), String> {
        let block = self.decode(pair)?;
        let header = &block.header;
        if (header.height, header.parent) != (self.height.next(), self.block) {
            return Err("it does not follow the one before".to_owned());
        }
        let verdict = block.certificate.verify_header(header, self.federation.set());
        verdict.map_err(|error| error.to_string())?;
        self.follow(&block)?;
        self.height = header.height;
        self.block = header.id();
        Ok(())
    }

    /// The hashes of the transactions are checked, too.
    fn decode(&self, (chain, certificate): (&[u8], &[u8])) -> Result<Block, String> {
        let whole = Block::join(chain, certificate).map_err(|error| error.to_string())?;
        let founders = self.genesis.validators().len();
        Block::decode(&whole, founders).map_err(|error| error.to_string())
    }

    /// Executes elections, votes and registrations, if the header says that they changed something.
    fn follow(&mut self, block: &Block) -> Result<(), String> {
        let mut parsed: Vec<Parsed> = Vec::new();
        if block.header.changes_federation() {
            let all = block.body.iter().zip(&block.outcomes);
            let committed = all.filter(|(_, outcome)| **outcome == Outcome::Committed);
            let committed: Vec<_> = committed.map(|(bytes, _)| Arc::clone(bytes)).collect();
            parsed = parse_all(&committed, Strictness::Strict).into_iter().flatten().collect();
            self.changes.push(block.header.height.0);
        }
        let next = self.federation.follow(&block.header, &parsed);
        self.federation = next.ok_or("its header names other validators")?;
        Ok(())
    }
}
