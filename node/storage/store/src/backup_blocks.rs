//! Reads blocks from the backup of a store. The node needs them to rebuild data that it derives from pruned blocks,
//! such as the index, and to replace *lost* blocks: those that the store should have, and that are missing or damaged.

use std::{fmt, sync::Arc};

use cairn_ledger::{block::Block, genesis::Genesis, ids::Height};

/// A cursor downloads the blocks that it skips. To skip more than this, it opens the backup again.
const SKIPPED_MAX: u64 = 1024;

/// The binary form of consecutive blocks. An error is a sentence for a person, and takes the place of one block.
pub type EncodedBlocks = Box<dyn Iterator<Item = Result<Vec<u8>, String>>>;

type VerifyCertificate = dyn Fn(&Block) -> Result<(), String> + Send + Sync;

/// The backup that has the blocks which a store has pruned. It is not trusted.
#[derive(Clone)]
pub struct BackupBlocks {
    /// The number of validators in the genesis, which decoding a block needs.
    founders: usize,
    open: Arc<dyn Fn(Height) -> Result<EncodedBlocks, String> + Send + Sync>,
    verify_certificate: Arc<VerifyCertificate>,
}

impl BackupBlocks {
    /// `open` gives the blocks from a height on. It is not called before a block is needed.
    pub fn new(
        genesis: &Genesis,
        open: impl Fn(Height) -> Result<EncodedBlocks, String> + Send + Sync + 'static,
    ) -> Self {
        let founders = genesis.validators().len();
        Self { founders, open: Arc::new(open), verify_certificate: Arc::new(|_| Ok(())) }
    }

    /// Sets the check that the certificate of a lost block must pass before the block is written again. The store can
    /// make that check itself only in protocol 1, whose validators are those of the genesis. Without this call, the
    /// signatures in the certificates of later protocols are not verified.
    #[must_use]
    pub fn with_certificate_check(
        self,
        verify: impl Fn(&Block) -> Result<(), String> + Send + Sync + 'static,
    ) -> Self {
        Self { verify_certificate: Arc::new(verify), ..self }
    }

    pub(crate) fn verify_certificate(&self, block: &Block) -> Result<(), String> {
        (self.verify_certificate)(block)
    }

    /// Begins to read at the first block.
    pub fn open(&self) -> Result<BackupCursor, String> {
        self.open_at(Height(1))
    }

    /// Begins to read at a block.
    pub fn open_at(&self, first: Height) -> Result<BackupCursor, String> {
        let blocks = (self.open)(first)?;
        Ok(BackupCursor { backup: self.clone(), blocks, read_to: Height(first.0 - 1) })
    }

    /// Calls `visit` for each of the ascending `heights`, with the block or the reason why the backup lacks it. It
    /// stops when `visit` returns false.
    ///
    /// # Errors
    /// When the backup cannot be opened.
    pub fn read_each(
        &self,
        heights: &[Height],
        mut visit: impl FnMut(Height, Result<Block, String>) -> bool,
    ) -> Result<(), String> {
        let Some(first) = heights.first() else { return Ok(()) };
        let mut cursor = self.open_at(*first)?;
        for height in heights {
            // Unlike in `BackupCursor::block`, a failure to open the backup is kept apart from the error of one block.
            cursor.reopen_if_far(*height)?;
            if !visit(*height, cursor.read(*height)) {
                break;
            }
        }
        Ok(())
    }
}

impl fmt::Debug for BackupBlocks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("BackupBlocks")
    }
}

/// Reads blocks of a backup in ascending order.
pub struct BackupCursor {
    backup: BackupBlocks,
    blocks: EncodedBlocks,
    read_to: Height,
}

impl BackupCursor {
    /// Reads a block after the last one that was read. Its transactions are checked against its header, but the caller
    /// has to prove that the header belongs to the chain.
    pub fn block(&mut self, height: Height) -> Result<Block, String> {
        self.reopen_if_far(height)?;
        self.read(height)
    }

    fn reopen_if_far(&mut self, height: Height) -> Result<(), String> {
        if height.0 > self.read_to.0 + SKIPPED_MAX {
            *self = self.backup.open_at(height)?;
        }
        Ok(())
    }

    /// Reads up to a block. Errors of the skipped blocks are ignored.
    fn read(&mut self, height: Height) -> Result<Block, String> {
        // For a height that the cursor has passed already, the bytes stay empty and fail to decode.
        let mut bytes = Ok(Vec::new());
        while self.read_to < height {
            bytes = self.blocks.next().ok_or_else(|| format!("it ends before block {height}"))?;
            self.read_to = self.read_to.next();
        }
        let block = Block::decode(&bytes?, self.backup.founders)
            .map_err(|error| format!("block {height}: {error}"))?;
        if block.header.height != height {
            return Err(format!("it has another block in place of block {height}"));
        }
        Ok(block)
    }
}
