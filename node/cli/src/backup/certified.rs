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
    damage::ReadError,
    manifest::{BlocksFile, Manifest, manifest_damaged},
    place::Place,
    reader::{content, pairs},
};

#[derive(Clone)]
pub(super) struct CertifiedChain {
    genesis: Genesis,
    federation: FederationTip,
    height: Height,
    block: BlockId,
    changes: Vec<u64>,
}

impl CertifiedChain {
    /// The chain before its first block.
    pub(super) fn founded(genesis: Genesis) -> Self {
        Self {
            federation: FederationTip::founded(&genesis),
            height: Height(0),
            block: BlockId(genesis.chain().0),
            changes: Vec::new(),
            genesis,
        }
    }

    /// The id of the last block.
    pub(super) fn block(&self) -> BlockId {
        self.block
    }

    /// Continues after the last block that was checked.
    pub(super) fn resume(
        place: &Place,
        manifest: &Manifest,
        genesis: Genesis,
    ) -> Result<Self, ReadError> {
        let mut chain = Self::founded(genesis);
        for height in &manifest.changes {
            let file = manifest
                .file_with(*height)
                .ok_or_else(|| manifest_damaged(place, "a change is in no file"))?;
            let records = content(place, file)?;
            let at = usize::try_from(height - file.first).unwrap_or(usize::MAX);
            let pair = pairs(&records).nth(at).ok_or_else(|| "it is missing".to_owned());
            let block = pair.and_then(|pair| chain.decode(pair));
            block.and_then(|block| chain.follow(&block)).map_err(|why| {
                ReadError::damaged(place, file, &format!("is damaged at block {height}: {why}"))
            })?;
        }
        if manifest.certified > 0 {
            chain.height = Height(manifest.certified);
            chain.block = manifest.block;
        }
        Ok(chain)
    }

    /// Reads and checks the next file. Returns the chain after it.
    pub(super) fn after_file(&self, place: &Place, file: &BlocksFile) -> Result<Self, ReadError> {
        let damaged = |why| ReadError::damaged(place, file, &format!("is damaged at {why}"));
        self.after(&content(place, file)?).map_err(damaged)
    }

    /// Checks the next blocks. Returns the chain after them.
    pub(super) fn after(&self, records: &[u8]) -> Result<Self, String> {
        let mut chain = self.clone();
        for pair in pairs(records) {
            chain.take(pair).map_err(|why| format!("block {}: {why}", chain.height.next()))?;
        }
        Ok(chain)
    }

    /// Says in the manifest how far the blocks are checked.
    pub(super) fn record(&self, manifest: &mut Manifest) {
        manifest.certified = self.height.0;
        manifest.block = self.block;
        manifest.changes.clone_from(&self.changes);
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
