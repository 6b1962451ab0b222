//! Checks the hashes and certificates of blocks as they are added to a backup. Each block is read back, and
//! proven by the validators that voted on it; its transactions are not executed again.

use cairn_ledger::{
    block::{self, Block, BlockReference},
    chain::{ChainFault, check_next, parse_committed},
    federation::FederationTip,
    genesis::Genesis,
    ids::{BlockId, Height},
    transaction::Parsed,
};

use super::{
    damage::damaged,
    manifest::{BlocksFile, Manifest, manifest_damaged},
    place::Place,
    reader::{content, pairs},
};
use crate::{
    Error,
    error::{BlockFault, Defect, InvalidBlock, ManifestDefect},
};

#[derive(Clone)]
pub(super) struct CertifiedChain {
    genesis: Genesis,
    federation: FederationTip,
    height: Height,
    block: BlockId,
    changes: Vec<u64>,
    /// Whether a checked block has an erasure or a mark.
    has_erasures: bool,
}

impl CertifiedChain {
    /// The chain before its first block.
    pub(super) fn founded(genesis: Genesis) -> Self {
        Self {
            federation: FederationTip::founded(&genesis),
            height: Height(0),
            block: BlockId(genesis.chain().0),
            changes: Vec::new(),
            has_erasures: false,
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
    ) -> Result<Self, Error> {
        let mut chain = Self::founded(genesis);
        for height in &manifest.changes {
            let file = manifest
                .file_with(*height)
                .ok_or_else(|| manifest_damaged(place, ManifestDefect::ChangeInNoFile))?;
            let records = content(place, file)?;
            let at = usize::try_from(height - file.first).unwrap_or(usize::MAX);
            let pair = pairs(&records).nth(at).ok_or(BlockFault::Missing);
            let block = pair.and_then(|pair| chain.decode(pair));
            block.and_then(|block| chain.follow(&block)).map_err(|fault| {
                damaged(place, file, Defect::Block(InvalidBlock { height: *height, fault }))
            })?;
        }
        if manifest.certified > 0 {
            chain.height = Height(manifest.certified);
            chain.block = manifest.block;
        }
        Ok(chain)
    }

    /// Reads and checks the next file. Returns the chain after it.
    pub(super) fn after_file(&self, place: &Place, file: &BlocksFile) -> Result<Self, Error> {
        self.after(&content(place, file)?)
            .map_err(|block| damaged(place, file, Defect::Block(block)))
    }

    /// Checks the next blocks. Returns the chain after them.
    pub(super) fn after(&self, records: &[u8]) -> Result<Self, InvalidBlock> {
        self.visit(records, |_| {})
    }

    /// Continues before these blocks, whatever lies between. The same validators must have certified them.
    pub(super) fn skip_to(&mut self, records: &[u8]) {
        if let Some(header) = pairs(records).next().and_then(|it| block::front(it.0).ok()) {
            (self.height, self.block) = (Height(header.height.0.saturating_sub(1)), header.parent);
        }
    }

    /// Checks the next blocks, and passes each to a function. Returns the chain after them.
    pub(super) fn visit(
        &self,
        records: &[u8],
        mut each: impl FnMut(&Block),
    ) -> Result<Self, InvalidBlock> {
        let mut chain = self.clone();
        for pair in pairs(records) {
            let block = chain
                .take(pair)
                .map_err(|fault| InvalidBlock { height: chain.height.next().0, fault })?;
            each(&block);
        }
        Ok(chain)
    }

    /// Says in the manifest how far the blocks are checked.
    pub(super) fn record(&self, manifest: &mut Manifest) {
        manifest.certified = self.height.0;
        manifest.block = self.block;
        manifest.changes.clone_from(&self.changes);
        if self.has_erasures {
            manifest.mark_erasures();
        }
    }

    fn take(&mut self, pair: (&[u8], &[u8])) -> Result<Block, BlockFault> {
        let block = self.decode(pair)?;
        let header = &block.header;
        let parent = BlockReference { height: self.height, block_id: self.block };
        check_next(parent, &block, self.federation.set()).map_err(|fault| match fault {
            ChainFault::Certificate(error) => error.into(),
            _ => BlockFault::NotNext,
        })?;
        self.follow(&block)?;
        self.height = header.height;
        self.block = header.id();
        self.has_erasures =
            self.has_erasures || block.marks().next().is_some() || !block.erasures().is_empty();
        Ok(block)
    }

    /// The hashes of the transactions are checked, too.
    pub(super) fn decode(&self, (chain, certificate): (&[u8], &[u8])) -> Result<Block, BlockFault> {
        let whole = Block::join(chain, certificate)?;
        let founders = self.genesis.validators().len();
        Ok(Block::decode(&whole, founders)?)
    }

    /// Executes elections, votes and registrations, if the header says that they changed something.
    fn follow(&mut self, block: &Block) -> Result<(), BlockFault> {
        let mut parsed: Vec<Parsed> = Vec::new();
        if block.header.changes_federation() {
            parsed = parse_committed(block).into_iter().flatten().collect();
            self.changes.push(block.header.height.0);
        }
        let next = self.federation.follow(&block.header, &parsed);
        self.federation = next.ok_or(BlockFault::OtherValidators)?;
        Ok(())
    }
}
