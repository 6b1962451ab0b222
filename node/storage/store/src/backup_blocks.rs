//! Reads the blocks that a store has pruned from its backup, to rebuild what follows from them.

use std::{fmt, sync::Arc};

use cairn_ledger::{block::Block, genesis::Genesis, ids::Height};

/// The binary form of each block of a chain, from the first one on. An error is a sentence for a person.
pub type EncodedBlocks = Box<dyn Iterator<Item = Result<Vec<u8>, String>>>;

/// The backup that has the blocks which a store has pruned. It is not trusted.
#[derive(Clone)]
pub struct BackupBlocks {
    founders: usize,
    open: Arc<dyn Fn() -> Result<EncodedBlocks, String> + Send + Sync>,
}

impl BackupBlocks {
    /// `open` is called only if a file is lost that follows from those blocks.
    pub fn new(
        genesis: &Genesis,
        open: impl Fn() -> Result<EncodedBlocks, String> + Send + Sync + 'static,
    ) -> Self {
        Self { founders: genesis.validators().len(), open: Arc::new(open) }
    }

    /// Begins to read at the first block.
    pub fn open(&self) -> Result<BackupCursor, String> {
        Ok(BackupCursor { founders: self.founders, blocks: (self.open)()?, read_to: Height(0) })
    }
}

impl fmt::Debug for BackupBlocks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("BackupBlocks")
    }
}

/// Reads blocks of a backup in ascending order.
pub struct BackupCursor {
    founders: usize,
    blocks: EncodedBlocks,
    read_to: Height,
}

impl BackupCursor {
    /// Skips to a later block, whose header proves its transactions. The caller has to prove the header.
    pub fn block(&mut self, height: Height) -> Result<Block, String> {
        let mut bytes = Vec::new();
        while self.read_to < height {
            bytes =
                self.blocks.next().ok_or_else(|| format!("it ends before block {height}"))??;
            self.read_to = self.read_to.next();
        }
        let block =
            Block::decode(&bytes, self.founders).map_err(|it| format!("block {height}: {it}"))?;
        if block.header.height != height {
            return Err(format!("it has another block in place of block {height}"));
        }
        Ok(block)
    }
}
