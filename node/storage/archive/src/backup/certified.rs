//! Checks the hashes and certificates of blocks as they are added to a backup. Each block is read back, and
//! proven by the validators that voted on it; its transactions are not executed again. Past a gap the validators are
//! unknown, and only the hashes are checked.

use cairn_ledger::{
    block::{self, Block, BlockReference},
    chain::{ChainFault, check_next, check_parent, parse_committed},
    federation::FederationTip,
    genesis::Genesis,
    ids::{BlockId, Height},
    transaction::Parsed,
};

use super::{
    damage::damaged,
    layout::{HEAD_BYTES, Layout, SMALL_FILE_BYTES, unpack_parts},
    manifest::{BlocksFile, Manifest, manifest_damaged},
    place::Place,
    reader::{content, keep_blocks, pairs, skip_blocks},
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
    /// The last checked block with an erasure; 0 without one.
    last_erasure: u64,
    /// The last block that a mark has named.
    highest_mark: u64,
    basis: Basis,
}

/// What the next block is compared with.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Basis {
    ParentAndValidators,
    Parent,
    Height,
}

/// The records of checked blocks, and the chain after them.
pub(super) struct CheckedBlocks {
    pub(super) records: Vec<u8>,
    pub(super) after: CertifiedChain,
}

impl CheckedBlocks {
    pub(super) fn extend(&mut self, next: Self) {
        self.records.extend(next.records);
        self.after = next.after;
    }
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
            last_erasure: 0,
            highest_mark: 0,
            basis: Basis::ParentAndValidators,
            genesis,
        }
    }

    /// The chain at a height after a gap. It does not know the block there.
    pub(super) fn past_gap(&self, height: u64) -> Self {
        Self { height: Height(height), basis: Basis::Height, ..self.clone() }
    }

    pub(super) fn height(&self) -> u64 {
        self.height.0
    }

    /// The id of the last block, if it is known.
    pub(super) fn block(&self) -> Option<BlockId> {
        (self.basis != Basis::Height).then_some(self.block)
    }

    /// Whether no gap lies before it.
    pub(super) fn is_certified(&self) -> bool {
        self.basis == Basis::ParentAndValidators
    }

    pub(super) fn has_erasures(&self) -> bool {
        self.has_erasures
    }

    /// The recoveries among the checked blocks.
    pub(super) fn recoveries(&self) -> &[BlockReference] {
        self.federation.recoveries()
    }

    pub(super) fn last_erasure(&self) -> u64 {
        self.last_erasure
    }

    /// The last block that a mark has named since the previous call.
    pub(super) fn take_highest_mark(&mut self) -> u64 {
        std::mem::take(&mut self.highest_mark)
    }

    /// Continues after the last block that was checked.
    pub(super) fn resume(
        place: &Place,
        manifest: &Manifest,
        genesis: Genesis,
    ) -> Result<Self, Error> {
        let mut chain = Self::voters_after(place, manifest, genesis, u64::MAX)?;
        if manifest.certified > 0 {
            chain.height = Height(manifest.certified);
            chain.block = manifest.block;
        }
        Ok(chain)
    }

    /// Checks only the blocks up to a height that changed the validators.
    pub(super) fn voters_after(
        place: &Place,
        manifest: &Manifest,
        genesis: Genesis,
        height: u64,
    ) -> Result<Self, Error> {
        Self::founded(genesis).with_changes_to(place, manifest, height)
    }

    /// Does the same after its last block.
    pub(super) fn with_changes_to(
        &self,
        place: &Place,
        manifest: &Manifest,
        height: u64,
    ) -> Result<Self, Error> {
        let mut chain = self.clone();
        let mut changes = manifest.changes.clone();
        changes.retain(|change| self.height() < *change && *change <= height);
        for in_file in changes.chunk_by(|a, b| manifest.file_with(*a) == manifest.file_with(*b)) {
            let file = manifest
                .file_with(in_file[0])
                .ok_or_else(|| manifest_damaged(place, ManifestDefect::ChangeInNoFile))?;
            match chain.with_changes_in_parts(place, file, in_file)? {
                Some(after) => chain = after,
                None => chain
                    .take_changes(&content(place, file)?, file.first, in_file)
                    .map_err(|block| damaged(place, file, Defect::Block(block)))?,
            }
        }
        Ok(chain)
    }

    /// Checks some changes of one file, and downloads only their parts. `None` if the file has to be read whole: it
    /// is small, lists no parts, or a part fails, for which only the list may be to blame.
    fn with_changes_in_parts(
        &self,
        place: &Place,
        file: &BlocksFile,
        changes: &[u64],
    ) -> Result<Option<Self>, Error> {
        if file.bytes <= SMALL_FILE_BYTES {
            return Ok(None);
        }
        let head = place.get_range(&file.name, 0..HEAD_BYTES)?.unwrap_or_default();
        let Some(layout) = Layout::read(&head, file) else { return Ok(None) };
        let mut chain = self.clone();
        for in_part in changes.chunk_by(|a, b| layout.parts_from(*a, 0) == layout.parts_from(*b, 0))
        {
            let parts = layout.parts_from(in_part[0], 0);
            let Some(part) = parts.first() else { return Ok(None) };
            let packed = place.get_range(&file.name, part.bytes.clone())?.unwrap_or_default();
            let records = unpack_parts(parts, &packed);
            let taken = chain.take_changes(&records, part.heights.start, in_part);
            if taken.is_err() || in_part.last() != Some(&chain.height()) {
                return Ok(None);
            }
        }
        Ok(Some(chain))
    }

    /// Checks the blocks at the heights `changes`, among records that begin with block `first`.
    fn take_changes(
        &mut self,
        records: &[u8],
        first: u64,
        changes: &[u64],
    ) -> Result<(), InvalidBlock> {
        for &height in changes {
            let rest = skip_blocks(records, height - first);
            self.skip_to(rest);
            let pair = pairs(rest).next().ok_or(BlockFault::Missing);
            pair.and_then(|pair| self.take(pair))
                .map_err(|fault| InvalidBlock { height, fault })?;
        }
        Ok(())
    }

    /// Checks the next blocks up to a height, and drops the others.
    pub(super) fn check_up_to(
        &self,
        mut records: Vec<u8>,
        last: u64,
    ) -> Result<CheckedBlocks, InvalidBlock> {
        keep_blocks(&mut records, last - self.height.0);
        Ok(CheckedBlocks { after: self.after(&records)?, records })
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

    /// Checks one block, whatever lies before it. The same validators must have certified it.
    pub(super) fn take_later(&mut self, block: &Block) -> Result<(), BlockFault> {
        self.height = Height(block.header.height.0.saturating_sub(1));
        self.block = block.header.parent;
        self.take_decoded(block)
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
        if self.is_certified() {
            manifest.certified = self.height.0;
            manifest.block = self.block;
            manifest.changes.clone_from(&self.changes);
        }
        if self.has_erasures {
            manifest.mark_erasures();
        }
    }

    fn take(&mut self, pair: (&[u8], &[u8])) -> Result<Block, BlockFault> {
        let block = self.decode(pair)?;
        self.take_decoded(&block).map(|()| block)
    }

    fn take_decoded(&mut self, block: &Block) -> Result<(), BlockFault> {
        let header = &block.header;
        let block_id = self.block().unwrap_or(header.parent);
        let parent = BlockReference { height: self.height, block_id };
        if self.is_certified() {
            check_next(parent, block, self.federation.set()).map_err(|fault| match fault {
                ChainFault::Certificate(error) => error.into(),
                _ => BlockFault::NotNext,
            })?;
            self.follow(block)?;
        } else {
            check_parent(parent, header).map_err(|_| BlockFault::NotNext)?;
            self.basis = Basis::Parent;
        }
        let marks = block.marks().map(|(_, mark)| mark.height.0);
        self.highest_mark = marks.fold(self.highest_mark, u64::max);
        self.height = header.height;
        self.block = header.id();
        if !block.erasures().is_empty() {
            self.last_erasure = header.height.0;
        }
        self.has_erasures |= self.last_erasure > 0 || block.marks().next().is_some();
        Ok(())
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
