//! What the [index](crate::index) needs of the store in TiKV, and how it is opened.

use std::sync::Arc;

use cairn_ledger::{
    block::{Block, Tip},
    genesis::Genesis,
    ids::{BlockId, Height},
};
use parking_lot::Mutex;

use super::{
    INDEX,
    authenticated::AuthenticatedKeys,
    batch::ReadAhead,
    block_keys::BlockKeys,
    families::{WATERMARK, Watermark},
};
use crate::{
    Findings, Problem, StoreError,
    files::Directory,
    index::{
        Index, IndexDirectory, KeptBlocks, Limits, Rebuild, StoredBlocks,
        conversion::{TikvTree, catch_panics, is_earlier_index},
    },
    rows::ParsedBlock,
};

const REMEDY: &str = "only if other validators have the ledger, you may instead remove tikv.secret, tikv.keys, tikv.keys.d and tip.pinned, so that it joins again";

pub(super) struct IndexedBlocks {
    pub(super) tikv: Arc<AuthenticatedKeys>,
    pub(super) blocks: Arc<BlockKeys>,
    pub(super) findings: Findings,
    /// The tip when the store was opened. Later blocks are read one by one.
    pub(super) first_tip: Height,
    pub(super) ahead: Mutex<ReadAhead>,
}

impl StoredBlocks for IndexedBlocks {
    fn read_rows(&self, height: Height) -> Result<ParsedBlock, StoreError> {
        let block =
            self.ahead.lock().block(&self.tikv, self.blocks.genesis(), height, self.first_tip);
        let read = block.and_then(|it| Ok((self.blocks.rows(&it)?, it.header)));
        let Err(error @ StoreError::Corrupt { .. }) = read else {
            return read.map(|(rows, header)| ParsedBlock { header, rows });
        };
        if self.blocks.add_damaged(height) {
            tracing::warn!(target: "cairn_node::store::tikv::scrub", %error, height = height.0, "a stored block is damaged: it is fetched from a peer");
            self.findings.add(Problem::DamagedBlock(height), self.tikv.name(), error);
        }
        Err(StoreError::Damaged { height })
    }

    fn lacks(&self, height: Height) -> bool {
        self.blocks.is_damaged(height)
    }

    fn pruned_to(&self) -> Height {
        self.tikv.keyring.pruned_to()
    }

    /// After an error the next start only checks more blocks.
    fn on_index_saved(&self, height: Height, block: BlockId) {
        if height > Height(0) {
            let _ = self.tikv.raise_watermark(Watermark { height, block });
        }
    }
}

impl AuthenticatedKeys {
    /// Records that a start does not need the blocks up to here.
    pub(super) fn raise_watermark(
        self: &Arc<Self>,
        watermark: Watermark,
    ) -> Result<(), StoreError> {
        self.update(WATERMARK, move |value| {
            let there = value.and_then(|value| Watermark::decode(value).ok());
            let ahead = there.is_some_and(|there| there.height >= watermark.height);
            Ok((!ahead).then(|| watermark.encode()))
        })
    }
}

/// The blocks in TiKV up to a tip.
struct KeptKeys<'a> {
    tikv: &'a AuthenticatedKeys,
    genesis: &'a Genesis,
    tip: &'a Tip,
}

impl KeptBlocks for KeptKeys<'_> {
    fn last(&self) -> Height {
        self.tip.height
    }

    fn read(&self, height: Height) -> Result<Block, StoreError> {
        self.tikv.block(height, self.genesis)
    }
}

/// Opens the index of a store with this tip. If blocks are pruned, an unusable one is rebuilt from the backup. Otherwise it
/// is replaced by an empty one. So is an index that is ahead of the tip because the store was rolled back.
pub(super) fn open_index(
    (tikv, genesis, tip): (&AuthenticatedKeys, &Genesis, &Tip),
    directory: &Directory,
    limits: Limits,
    findings: &Findings,
) -> Result<Index, StoreError> {
    let binding = tikv.binding();
    let pruned_to = tikv.keyring.pruned_to();
    let path = directory.join(INDEX);
    let earlier_key = Some(binding.key);
    let index_directory = IndexDirectory {
        path,
        label: binding.label,
        backup: directory.backup.clone(),
        remedy: REMEDY,
        earlier_key,
    };
    index_directory.resolve_drafts(tip.height)?;
    let open = || open_stored(&index_directory, (tikv, genesis, tip), limits, findings);
    match open() {
        Err(lost) if pruned_to > Height(0) && index_directory.is_named_by(&lost) => {
            Rebuild { directory: &index_directory, limits, genesis, pruned_to, findings }
                .run(&lost, || Ok(KeptKeys { tikv, genesis, tip }))?;
            open()
        }
        opened => opened,
    }
}

fn open_stored(
    index_directory: &IndexDirectory,
    (tikv, genesis, tip): (&AuthenticatedKeys, &Genesis, &Tip),
    limits: Limits,
    findings: &Findings,
) -> Result<Index, StoreError> {
    let pruned_to = tikv.keyring.pruned_to();
    if is_earlier_index(index_directory) {
        tracing::info!(target: "cairn_node::store::tikv", "converts the store of an earlier version, which cannot open it afterwards");
        let convert = || {
            let tree = TikvTree::open(index_directory)?;
            let is_needed = pruned_to > Height(0) || tree.snapshot > Height(0);
            if !is_needed || !(pruned_to..=tip.height).contains(&tree.height) {
                return Ok(());
            }
            let is_last = tree.height == tip.height;
            let block = if is_last {
                tip.block
            } else {
                tikv.block(tree.height.next(), genesis)?.header.parent
            };
            tree.convert(block, limits, pruned_to)
        };
        let why = match catch_panics(index_directory, convert) {
            Ok(()) => "it is of another block".to_owned(),
            Err(error @ StoreError::Corrupt { .. }) => error.to_string(),
            Err(error) => return Err(error),
        };
        match is_earlier_index(index_directory) {
            true if pruned_to > Height(0) => return Err(index_directory.irreplaceable(&why)),
            true => index_directory.remove()?,
            false => {}
        }
    }
    let index = Index::open(index_directory, pruned_to, findings)?;
    let (height, block) = index.progress(|it| (it.height, it.block));
    if height < tip.height || height == Height(0) || (height, block) == (tip.height, tip.block) {
        return Ok(index);
    }
    let why = format!("it is of another block {height} than the store has");
    Index::replace_unusable(index_directory, &why, pruned_to, findings)
}
