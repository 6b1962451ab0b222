//! The Merkle tree over the ids of all blocks ([`cairn_ledger::digest`]), which outlives pruning.
//!
//! The file has the perfect subtrees in post-order, so it only grows at its end. A leaf is stored as the block's id.
//!
//! ```text
//! node = id or root (32) ‖ CRC-32 over the node's position and these bytes (u32)
//! ```
//!
//! A node that fails its checksum cuts the tree off before it. The rest then comes from the blocks or from peers again.

use std::{
    fs::File,
    io,
    ops::Range,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

use cairn_base::planted::is_planted;
use cairn_ledger::{
    digest::{self, Frontier, Subtree, subtrees},
    ids::{BlockId, Hash, Height},
};
use parking_lot::Mutex;

use crate::{StoreError, StoreReader, files::io_error};

pub(crate) const FILE: &str = "block-tree";
const NODE_BYTES: usize = 32 + 4;

/// The number of ids that are read or added at a time.
const PAGE_BLOCKS: u64 = 4096;

/// The tree over the first blocks of a chain. It may end before the store's last block, or after it.
#[derive(Debug)]
pub struct BlockTree {
    path: PathBuf,
    /// Opened at the first use.
    nodes: Mutex<Option<Nodes>>,
}

#[derive(Debug)]
struct Nodes {
    bytes: Medium,
    size: u64,
}

#[derive(Debug)]
enum Medium {
    File(File),
    Memory(Vec<u8>),
}

/// The number of nodes over so many blocks.
fn node_count(size: u64) -> u64 {
    2 * size - u64::from(size.count_ones())
}

fn checksum(position: u64, value: &[u8]) -> [u8; 4] {
    crc32fast::hash(&[&position.to_be_bytes(), value].concat()).to_be_bytes()
}

impl Nodes {
    fn open(path: &Path) -> io::Result<Self> {
        let file =
            File::options().create(true).truncate(false).read(true).write(true).open(path)?;
        let count = file.metadata()?.len() / NODE_BYTES as u64;
        let size = (count / 2..).take_while(|size| node_count(*size) <= count).last().unwrap_or(0);
        Ok(Self { bytes: Medium::File(file), size })
    }

    /// `None` if the tree does not have the node.
    fn read(&mut self, Subtree { level, index, .. }: Subtree) -> io::Result<Option<[u8; 32]>> {
        let before = ((index + 1) << level) - 1;
        if before >= self.size {
            return Ok(None);
        }
        let (position, mut node) = (node_count(before) + u64::from(level), [0; NODE_BYTES]);
        let at = position * NODE_BYTES as u64;
        let read = match &self.bytes {
            Medium::File(file) => file.read_exact_at(&mut node, at),
            Medium::Memory(bytes) => io::Read::read_exact(&mut &bytes[at as usize..], &mut node),
        };
        let (value, sum) = node.split_first_chunk::<32>().expect("a node begins with its value");
        if read.is_ok() && sum == checksum(position, value) {
            return Ok(Some(*value));
        }
        self.truncate(before).map(|()| None)
    }

    fn root(&mut self, subtree: Subtree) -> io::Result<Option<Hash>> {
        let root = |it| if subtree.level == 0 { digest::leaf(BlockId(it)) } else { Hash(it) };
        Ok(self.read(subtree)?.map(root))
    }

    fn roots(&mut self, entries: Range<u64>) -> io::Result<Option<Vec<Hash>>> {
        subtrees(entries).map(|it| self.root(it)).collect()
    }

    fn truncate(&mut self, size: u64) -> io::Result<()> {
        self.size = size.min(self.size);
        let length = node_count(self.size) * NODE_BYTES as u64;
        match &mut self.bytes {
            Medium::File(file) => file.set_len(length)?,
            Medium::Memory(bytes) => bytes.truncate(length as usize),
        }
        Ok(())
    }

    fn append(&mut self, mut frontier: Frontier, ids: &[BlockId]) -> io::Result<()> {
        let (first, mut nodes) = (node_count(self.size), Vec::new());
        for id in ids {
            let is_wrong = is_planted("block-tree-has-wrong-leaves")
                && ids.len() > 8
                && Some(id) != ids.last();
            nodes.push(if is_wrong { [0; 32] } else { id.0 });
            nodes.extend(frontier.push(*id).iter().map(|it| it.0));
        }
        let encode = |(position, value): (u64, [u8; 32])| {
            value.into_iter().chain(checksum(position, &value))
        };
        let added: Vec<u8> = (first..).zip(nodes).flat_map(encode).collect();
        match &mut self.bytes {
            Medium::File(file) => file.write_all_at(&added, first * NODE_BYTES as u64)?,
            Medium::Memory(bytes) => bytes.extend(added),
        }
        self.size = frontier.size();
        Ok(())
    }
}

impl BlockTree {
    pub(crate) fn in_file(path: PathBuf) -> Self {
        Self { path, nodes: Mutex::default() }
    }

    pub(crate) fn in_memory() -> Self {
        let nodes = Nodes { bytes: Medium::Memory(Vec::new()), size: 0 };
        Self { path: FILE.into(), nodes: Mutex::new(Some(nodes)) }
    }

    fn with<T>(&self, work: impl FnOnce(&mut Nodes) -> io::Result<T>) -> Result<T, StoreError> {
        let done = match &mut *self.nodes.lock() {
            Some(nodes) => work(nodes),
            closed => Nodes::open(&self.path).and_then(|it| work(closed.insert(it))),
        };
        done.map_err(io_error("using", &self.path))
    }

    /// The same for work that finds `None` where the tree ends too early.
    fn find<T>(
        &self,
        work: impl FnOnce(&mut Nodes) -> io::Result<Option<T>>,
    ) -> Result<T, StoreError> {
        let (found, size) = self.with(|nodes| Ok((work(nodes)?, nodes.size)))?;
        found.ok_or_else(|| {
            StoreError::Unreachable(format!(
                "its file `{FILE}` has only the first {size} blocks so far; the ids of pruned blocks come from other validators, and without those from a restore of the backup"
            ))
        })
    }

    /// The number of blocks.
    pub fn size(&self) -> Result<u64, StoreError> {
        self.with(|nodes| Ok(nodes.size))
    }

    /// The roots of the [`subtrees`] over these entries.
    ///
    /// # Errors
    /// [`StoreError::Unreachable`] while the tree is shorter, as with all reads.
    pub fn roots(&self, entries: Range<u64>) -> Result<Vec<Hash>, StoreError> {
        self.find(|nodes| nodes.roots(entries))
    }

    /// The tree as it was after a block.
    pub fn frontier(&self, Height(size): Height) -> Result<Frontier, StoreError> {
        self.find(|nodes| Ok(nodes.roots(0..size)?.and_then(|it| Frontier::new(size, it))))
    }

    /// The roots of the nodes of a proof.
    pub fn path(&self, nodes: Vec<Range<u64>>) -> Result<Vec<Hash>, StoreError> {
        nodes.into_iter().map(|it| Ok(digest::root_of(&self.roots(it)?))).collect()
    }

    fn ids(&self, entries: Range<u64>) -> Result<Vec<BlockId>, StoreError> {
        let leaves = entries.flat_map(|entry| subtrees(entry..entry + 1));
        self.find(|nodes| leaves.map(|it| Ok(nodes.read(it)?.map(BlockId))).collect())
    }

    /// Adds the ids after a frontier, unless the tree has changed since.
    pub(crate) fn append(&self, frontier: Frontier, ids: &[BlockId]) -> Result<(), StoreError> {
        self.with(|it| if it.size == frontier.size() { it.append(frontier, ids) } else { Ok(()) })
    }

    /// The whole tree, without a damaged end.
    fn last_frontier(&self) -> Result<Frontier, StoreError> {
        loop {
            match self.frontier(Height(self.size()?)) {
                Err(StoreError::Unreachable(_)) => {}
                found => return found,
            }
        }
    }

    /// Adds the next page of the store's blocks. Returns whether it has added all that it can: the tree then ends with
    /// the store's last block, or before one that the store lacks.
    pub fn follow(&self, store: &(impl StoreReader + ?Sized)) -> Result<bool, StoreError> {
        let ((tip, _), frontier) = (store.tip(), self.last_frontier()?);
        let shared = frontier.size().min(tip.height.0);
        let header = |height| match store.header(Height(height)) {
            Err(StoreError::Pruned { .. } | StoreError::Damaged { .. }) => Ok(None),
            // It has not fetched the blocks before its snapshot.
            Err(StoreError::Unreachable(_)) if store.snapshot_height() > Some(Height(height)) => {
                Ok(None)
            }
            read => read,
        };
        let last = match shared {
            0 => None,
            _ if shared == tip.height.0 => Some(tip.block),
            _ => header(shared + 1)?.map(|next| next.parent),
        };
        if last.is_some_and(|it| self.ids(shared - 1..shared).is_ok_and(|own| own != [it])) {
            // A restore has put another branch here.
            return self.with(|nodes| nodes.truncate(0)).map(|()| false);
        }
        let mut ids = Vec::new();
        for height in (shared + 1..=tip.height.0).take(PAGE_BLOCKS as usize) {
            let id = if height == tip.height.0 {
                Some(tip.block)
            } else {
                header(height)?.map(|it| it.id())
            };
            let Some(id) = id else { break };
            ids.push(id);
        }
        self.append(frontier, &ids)?;
        Ok((ids.len() as u64) < PAGE_BLOCKS)
    }

    /// Adds all blocks of the store that it can.
    pub fn catch_up(&self, store: &(impl StoreReader + ?Sized)) -> Result<(), StoreError> {
        while !self.follow(store)? {}
        Ok(())
    }

    /// Makes the tree durable.
    pub fn sync(&self) -> Result<(), StoreError> {
        self.with(|nodes| match &nodes.bytes {
            Medium::File(file) => file.sync_data(),
            Medium::Memory(_) => Ok(()),
        })
    }

    /// For a peer whose tree has `known` blocks: the next ids, and then the roots that lead from them to the root at
    /// `size`.
    pub fn page(&self, known: u64, size: u64) -> Result<Vec<u8>, StoreError> {
        let end = size.min(known.saturating_add(PAGE_BLOCKS));
        // It fails before an entry beyond the tree is computed with.
        self.find(|nodes| Ok((size <= nodes.size).then_some(())))?;
        let ids = self.ids(known.min(end)..end)?.into_iter().map(|it| it.0);
        Ok(ids.chain(self.roots(end..size)?.into_iter().map(|it| it.0)).flatten().collect())
    }

    /// Adds a peer's [`page`](Self::page), if it leads to a root that the caller trusts.
    ///
    /// # Errors
    /// [`StoreError::Foreign`] if it does not.
    pub fn add_page(&self, page: &[u8], size: u64, root: Hash) -> Result<(), StoreError> {
        let known = self.last_frontier()?;
        let end = size.min(known.size() + PAGE_BLOCKS);
        let (mut values, mut whole) = (page.as_chunks().0.iter().copied(), known.clone());
        let count = end.saturating_sub(known.size()) as usize;
        let ids: Vec<_> = values.by_ref().take(count).map(BlockId).collect();
        for id in &ids {
            whole.push(*id);
        }
        for (subtree, root) in subtrees(whole.size()..size).zip(values) {
            whole.push_subtree(subtree.level, Hash(root));
        }
        if (ids.len(), whole.size(), whole.root()) != (count, size, root) {
            return Err(StoreError::Foreign("these ids do not have the agreed root".to_owned()));
        }
        self.append(known, &ids)
    }

    /// Takes the ids of another store's blocks, as a node does before it installs a snapshot.
    #[cfg(any(test, feature = "testing"))]
    pub fn copy_from(&self, source: &dyn StoreReader) -> Result<(), StoreError> {
        let tree = source.block_tree();
        tree.catch_up(source)?;
        let (size, root) = tree.last_frontier().map(|it| (it.size(), it.root()))?;
        while self.size()? < size {
            self.add_page(&tree.page(self.size()?, size)?, size, root)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use cairn_ledger::merkle;

    use super::*;

    fn ids(count: u64) -> Vec<BlockId> {
        (0..count).map(|it| BlockId(blake3::hash(&it.to_be_bytes()).into())).collect()
    }

    fn root(ids: &[BlockId]) -> Hash {
        merkle::root(&Vec::from_iter(ids.iter().copied().map(digest::leaf)))
    }

    #[test]
    fn a_damaged_or_cut_file_gives_a_shorter_tree_and_never_another_root() {
        let (directory, ids) = (cairn_testing::Scratch::in_memory(), ids(13));
        std::fs::create_dir_all(&directory.0).unwrap();
        let path = directory.0.join(FILE);
        BlockTree::in_file(path.clone()).append(Frontier::default(), &ids).unwrap();
        let whole = std::fs::read(&path).unwrap();
        assert_eq!(BlockTree::in_file(path.clone()).size().unwrap(), 13);
        for at in (0..whole.len()).step_by(11) {
            let mut flipped = whole.clone();
            flipped[at] ^= 1;
            for bytes in [&flipped[..], &whole[..at]] {
                std::fs::write(&path, bytes).unwrap();
                let tree = BlockTree::in_file(path.clone());
                for size in (0..=13).rev() {
                    let found = tree.frontier(Height(size as u64)).ok().map(|it| it.root());
                    assert!(found.is_none_or(|it| it == root(&ids[..size])), "byte {at}");
                }
                let known = tree.last_frontier().unwrap();
                tree.append(known.clone(), &ids[known.size() as usize..]).unwrap();
                assert_eq!(tree.frontier(Height(13)).unwrap().root(), root(&ids), "byte {at}");
            }
        }
    }

    #[test]
    fn no_page_of_a_liar_is_added() {
        let (size, source, tree) =
            (PAGE_BLOCKS + 7, BlockTree::in_memory(), BlockTree::in_memory());
        let (ids, root) = (ids(size), root(&ids(size)));
        source.append(Frontier::default(), &ids).unwrap();
        tree.append(Frontier::default(), &ids[..3]).unwrap();
        for known in [3, PAGE_BLOCKS + 3] {
            let page = source.page(known, size).unwrap();
            for at in [0, page.len() - 1] {
                let mut forged = page.clone();
                forged[at] ^= 1;
                assert!(tree.add_page(&forged, size, root).is_err());
                assert!(tree.add_page(&page[..at], size, root).is_err());
            }
            assert_eq!(tree.size().unwrap(), known);
            tree.add_page(&page, size, root).unwrap();
        }
        assert_eq!(tree.ids(0..size).unwrap(), ids);
        assert!(source.page(u64::MAX - 1, u64::MAX).is_err());
    }
}
