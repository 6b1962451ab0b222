//! The Merkle tree over the ids of all blocks ([`cairn_ledger::digest`]), which outlives pruning.
//!
//! An *entry* is the number of a leaf, counted from 0: the block at height 1 is entry 0. A *position* is the number of
//! a node in the file. A *frontier* has the roots of the perfect subtrees over the first entries, which suffice to add
//! more.
//!
//! The file has the perfect subtrees in post-order, so it only grows at its end. A leaf is stored as the block's id.
//!
//! ```text
//! node = id or root (32) ‖ CRC-32 over the node's position and these bytes (u32)
//! ```
//!
//! An inner node that fails its checksum is computed again. A damaged leaf ends the tree's [size](BlockTree::size)
//! until its id has come from the block, from peers or from the backup. The other nodes can be read meanwhile.

use std::{
    fs::File,
    io::{self, Seek},
    ops::Range,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

use cairn_base::files::open_uncached;
use cairn_base::salvage::write_over_damage;
use cairn_ledger::{
    block::Header,
    digest::{self, Frontier, Subtree, subtrees},
    ids::{BlockId, Hash, Height},
    planted,
};
use parking_lot::Mutex;

use crate::{
    Findings, Problem, StoreError, StoreReader,
    files::{exists, io_error, replace},
};

pub(crate) const FILE: &str = "block-tree";
const NODE_BYTES: usize = 32 + 4;

/// The number of ids that are read or added at a time.
const PAGE_BLOCKS: u64 = 4096;

/// The tree over the first blocks of a chain. It lags behind the store until it has followed the new blocks. It can
/// also be ahead of the store, as when a node that joins has fetched the ids, but not yet its snapshot.
#[derive(Debug)]
pub struct BlockTree {
    path: PathBuf,
    /// Opened at the first use.
    nodes: Mutex<Option<Nodes>>,
}

#[derive(Debug)]
struct Nodes {
    bytes: Medium,
    /// The number of blocks that have a place in the file. The places of ids that are still missing are zeros, which
    /// count as damaged leaves.
    stored: u64,
    /// The number of blocks before the first leaf that was found damaged.
    size: u64,
}

#[derive(Debug)]
enum Medium {
    File(File),
    Memory(Vec<u8>),
}

/// The number of nodes over so many blocks. It is also the position of the next block's leaf.
fn node_count(size: u64) -> u64 {
    2 * size - u64::from(size.count_ones())
}

fn checksum(position: u64, value: &[u8]) -> [u8; 4] {
    crc32fast::hash(&[&position.to_be_bytes(), value].concat()).to_be_bytes()
}

/// The perfect subtree with exactly these entries.
fn subtree(entries: Range<u64>) -> Subtree {
    subtrees(entries).next().expect("it has entries")
}

/// The value of an intact node.
fn decode(position: u64, node: &[u8; NODE_BYTES]) -> Option<[u8; 32]> {
    let (value, sum) = node.split_first_chunk::<32>()?;
    (sum == checksum(position, value)).then_some(*value)
}

impl Nodes {
    fn open(path: &Path) -> io::Result<Self> {
        let file =
            File::options().create(true).truncate(false).read(true).write(true).open(path)?;
        let count = file.metadata()?.len() / NODE_BYTES as u64;
        // The greatest size whose nodes are all in the file. A tree has fewer than twice as many nodes as leaves, so
        // the search can begin at half the count.
        let size = (count / 2..).take_while(|size| node_count(*size) <= count).last().unwrap_or(0);
        let mut nodes = Self { bytes: Medium::File(file), stored: size, size };
        // An inner node is written only when all ids below it are known. So reading the roots descends to the first id
        // that was never written, and that lowers `size`.
        nodes.roots(0..size)?;
        Ok(nodes)
    }

    fn read_at(&self, position: u64, nodes: &mut [u8]) -> io::Result<()> {
        let at = position * NODE_BYTES as u64;
        match &self.bytes {
            Medium::File(file) => file.read_exact_at(nodes, at),
            Medium::Memory(bytes) => io::Read::read_exact(&mut &bytes[at as usize..], nodes),
        }
    }

    /// `None` if the node fails its checksum or cannot be read. Both count as damage.
    fn value_at(&self, position: u64) -> Option<[u8; 32]> {
        let mut node = [0; NODE_BYTES];
        self.read_at(position, &mut node).ok()?;
        decode(position, &node)
    }

    /// Writes consecutive nodes from the position `first` on.
    fn write_at(&mut self, first: u64, values: &[[u8; 32]]) -> io::Result<()> {
        let mut nodes = Vec::with_capacity(values.len() * NODE_BYTES);
        for (position, value) in (first..).zip(values) {
            nodes.extend_from_slice(value);
            nodes.extend_from_slice(&checksum(position, value));
        }
        let at = first as usize * NODE_BYTES;
        match &mut self.bytes {
            Medium::File(file) => write_over_damage(file, &nodes, at as u64)?,
            Medium::Memory(bytes) => {
                bytes.resize(bytes.len().max(at + nodes.len()), 0);
                bytes[at..][..nodes.len()].copy_from_slice(&nodes);
            }
        }
        Ok(())
    }

    /// Reads a node, and computes a damaged inner one again. `None` if that needs an id that the tree lacks.
    fn read(&mut self, Subtree { level, index, .. }: Subtree) -> io::Result<Option<[u8; 32]>> {
        let entries = index << level..(index + 1) << level;
        if entries.end > self.stored {
            return Ok(None);
        }
        // In post-order, a root lies `level` nodes after its last leaf.
        let position = node_count(entries.end - 1) + u64::from(level);
        if let Some(value) = self.value_at(position) {
            return Ok(Some(value));
        }
        if level == 0 {
            self.size = self.size.min(entries.start);
            return Ok(None);
        }
        let middle = entries.start.midpoint(entries.end);
        let Some(left) = self.root(subtree(entries.start..middle))? else { return Ok(None) };
        let Some(right) = self.root(subtree(middle..entries.end))? else { return Ok(None) };
        let Hash(root) = digest::root_of(&[left, right]);
        // Ignore errors: the next read computes it again.
        let _ = self.write_at(position, &[root]);
        Ok(Some(root))
    }

    fn root(&mut self, subtree: Subtree) -> io::Result<Option<Hash>> {
        let root =
            |value| if subtree.level == 0 { digest::leaf(BlockId(value)) } else { Hash(value) };
        Ok(self.read(subtree)?.map(root))
    }

    fn roots(&mut self, entries: Range<u64>) -> io::Result<Option<Vec<Hash>>> {
        subtrees(entries).map(|subtree| self.root(subtree)).collect()
    }

    /// Adds up to a page of intact leaves to the size: inserted ones, and those behind a gap that is now filled.
    /// Returns whether there was one.
    fn grow_over_intact_leaves(&mut self) -> bool {
        let entries = (self.size..self.stored).take(PAGE_BLOCKS as usize);
        let intact =
            entries.take_while(|entry| self.value_at(node_count(*entry)).is_some()).count();
        self.size += intact as u64;
        intact > 0
    }

    /// See [`BlockTree::check`].
    fn check(&mut self, entries: Range<u64>) -> io::Result<bool> {
        let entries = entries.start.min(self.stored)..entries.end.min(self.stored);
        let positions = node_count(entries.start)..node_count(entries.end);
        let mut nodes = vec![[0; NODE_BYTES]; positions.clone().count()];
        let is_intact = self.read_at(positions.start, nodes.as_flattened_mut()).is_ok()
            && positions.zip(&nodes).all(|(position, node)| decode(position, node).is_some());
        if !is_intact {
            // Each leaf completes one subtree for each trailing zero of the size after it. A read repairs the node.
            for end in entries.map(|entry| entry + 1) {
                for level in 0..=end.trailing_zeros() {
                    self.read(subtree(end - (1 << level)..end))?;
                }
            }
        }
        Ok(is_intact)
    }

    fn resize(&mut self, stored: u64) -> io::Result<()> {
        let length = node_count(stored) * NODE_BYTES as u64;
        match &mut self.bytes {
            Medium::File(file) => file.set_len(length)?,
            Medium::Memory(bytes) => bytes.resize(length as usize, 0),
        }
        self.stored = stored;
        self.size = self.size.min(stored);
        Ok(())
    }

    /// Writes the leaves from the entry `first` on. It needs no earlier id, and does not raise `size`.
    fn insert(&mut self, first: u64, ids: &[BlockId]) -> io::Result<()> {
        let entries = first..first + ids.len() as u64;
        if entries.end > self.stored {
            self.resize(entries.end)?;
        }
        for (entry, id) in entries.clone().zip(ids) {
            self.write_at(node_count(entry), &[id.0])?;
        }
        // This writes the inner nodes, so that no later read has to compute many.
        self.roots(entries).map(drop)
    }

    /// Writes the leaves after a frontier, and the inner nodes that they complete, in one write.
    fn append(&mut self, mut frontier: Frontier, ids: &[BlockId]) -> io::Result<()> {
        let before = frontier.size();
        let mut nodes = Vec::new();
        for id in ids {
            // The planted bug spares the last id, by which `follow_from` would notice it and begin the tree anew.
            let is_wrong =
                planted!(BlockTreeHasWrongLeaves) && ids.len() > 8 && Some(id) != ids.last();
            nodes.push(if is_wrong { [0; 32] } else { id.0 });
            nodes.extend(frontier.push(*id).iter().map(|root| root.0));
        }
        let added_nodes = node_count(frontier.size()) - node_count(before);
        assert_eq!(nodes.len() as u64, added_nodes, "each node is written at its position");
        self.write_at(node_count(before), &nodes)?;
        self.stored = self.stored.max(frontier.size());
        // Ids behind a gap do not count for the size until the gap is filled.
        if self.size == before {
            self.size = frontier.size();
        }
        Ok(())
    }
}

impl BlockTree {
    pub(crate) fn in_file(path: PathBuf) -> Self {
        Self { path, nodes: Mutex::default() }
    }

    pub(crate) fn in_memory() -> Self {
        let nodes = Nodes { bytes: Medium::Memory(Vec::new()), stored: 0, size: 0 };
        Self { path: FILE.into(), nodes: Mutex::new(Some(nodes)) }
    }

    /// Locks the nodes for some work, and opens the file first if necessary.
    fn with_nodes<T>(
        &self,
        work: impl FnOnce(&mut Nodes) -> io::Result<T>,
    ) -> Result<T, StoreError> {
        let mut slot = self.nodes.lock();
        if slot.is_none() {
            *slot = Some(Nodes::open(&self.path).map_err(io_error("using", &self.path))?);
        }
        let nodes = slot.as_mut().expect("the file was just opened");
        let result = work(&mut *nodes);
        assert!(nodes.size <= nodes.stored, "each block of the tree has a place in the file");
        result.map_err(io_error("using", &self.path))
    }

    /// Runs work that returns `None` if the tree ends too early, and makes an error of that.
    fn require<T>(
        &self,
        work: impl FnOnce(&mut Nodes) -> io::Result<Option<T>>,
    ) -> Result<T, StoreError> {
        let (result, size) = self.with_nodes(|nodes| Ok((work(nodes)?, nodes.size)))?;
        result.ok_or_else(|| {
            StoreError::Unreachable(format!(
                "its file `{FILE}` has only the first {size} blocks so far; the ids of pruned blocks come from other validators, or from the backup that `retention.backup` names"
            ))
        })
    }

    /// The number of blocks before the first whose id is known to be missing.
    pub fn size(&self) -> Result<u64, StoreError> {
        self.with_nodes(|nodes| Ok(nodes.size))
    }

    /// The roots of the [`subtrees`] over these entries.
    ///
    /// # Errors
    /// [`StoreError::Unreachable`] while the tree lacks an id that they need, as with all reads.
    pub fn roots(&self, entries: Range<u64>) -> Result<Vec<Hash>, StoreError> {
        self.require(|nodes| nodes.roots(entries))
    }

    /// The tree as it was after a block.
    pub fn frontier(&self, Height(size): Height) -> Result<Frontier, StoreError> {
        self.require(|nodes| Ok(nodes.roots(0..size)?.and_then(|roots| Frontier::new(size, roots))))
    }

    /// The hashes of a Merkle proof. `nodes` gives the entries under each of its nodes.
    pub fn path(&self, nodes: Vec<Range<u64>>) -> Result<Vec<Hash>, StoreError> {
        nodes.into_iter().map(|entries| Ok(digest::root_of(&self.roots(entries)?))).collect()
    }

    /// The id of a block; `None` if the tree lacks it.
    pub fn id(&self, Height(height): Height) -> Result<Option<BlockId>, StoreError> {
        let Some(entry) = height.checked_sub(1) else { return Ok(None) };
        self.with_nodes(|nodes| Ok(nodes.read(subtree(entry..height))?.map(BlockId)))
    }

    fn ids(&self, entries: Range<u64>) -> Result<Vec<BlockId>, StoreError> {
        let leaves = entries.flat_map(|entry| subtrees(entry..entry + 1));
        self.require(|nodes| leaves.map(|leaf| Ok(nodes.read(leaf)?.map(BlockId))).collect())
    }

    /// Adds the ids after a frontier, which ends at the tree's size or, behind a gap, at the end of the file. It does
    /// nothing if the frontier ends elsewhere, because the tree has changed since the caller has read it.
    pub(crate) fn append(&self, frontier: Frontier, ids: &[BlockId]) -> Result<(), StoreError> {
        self.with_nodes(|nodes| {
            let is_at_an_end = frontier.size() == nodes.size || frontier.size() == nodes.stored;
            if is_at_an_end { nodes.append(frontier, ids) } else { Ok(()) }
        })
    }

    /// Writes the ids of the blocks from `first` on, which the caller has proven. Earlier ones may be missing.
    /// [`Self::follow`] adds them to the size.
    pub fn insert(&self, Height(first): Height, ids: &[BlockId]) -> Result<(), StoreError> {
        let mut entry = first - 1;
        for page in ids.chunks(PAGE_BLOCKS as usize) {
            self.with_nodes(|nodes| nodes.insert(entry, page))?;
            entry += PAGE_BLOCKS;
        }
        Ok(())
    }

    /// Reads the nodes that these entries have added, and repairs the inner ones. Returns whether all were intact.
    pub fn check(&self, entries: Range<u64>) -> Result<bool, StoreError> {
        let mut is_intact = true;
        for start in entries.clone().step_by(PAGE_BLOCKS as usize) {
            let end = entries.end.min(start + PAGE_BLOCKS);
            is_intact &= self.with_nodes(|nodes| nodes.check(start..end))?;
        }
        Ok(is_intact)
    }

    /// The number of pages of [`Self::scrub_page`]; at least one.
    pub fn page_count(&self) -> Result<u64, StoreError> {
        self.with_nodes(|nodes| Ok(nodes.stored.div_ceil(PAGE_BLOCKS).max(1)))
    }

    /// Checks one page as it is on the disk, and writes the file again if it was removed. Returns whether it was intact.
    pub fn scrub_page(&self, page: u64) -> Result<bool, StoreError> {
        // This opening also drops the file's cached pages, so that the check below reads the disk.
        let is_removed =
            open_uncached(&self.path).is_err_and(|error| error.kind() == io::ErrorKind::NotFound);
        let was_restored = is_removed && self.restore_file()?;
        Ok(self.check(page * PAGE_BLOCKS..(page + 1) * PAGE_BLOCKS)? && !was_restored)
    }

    /// Checks the whole file, if there is one, and repairs it from the store's blocks as far as they go.
    pub fn scrub(&self, store: &dyn StoreReader, findings: &Findings) -> Result<(), StoreError> {
        if !exists(&self.path)? || self.check(0..self.page_count()? * PAGE_BLOCKS)? {
            return Ok(());
        }
        findings.add(Problem::DamagedBlockTree, &self.path, "a checksum is wrong");
        self.catch_up(store)?;
        self.sync()?;
        if self.size()? >= store.tip().height.0 {
            findings.mark_repaired(Problem::DamagedBlockTree);
        }
        Ok(())
    }

    /// Copies the open file to its path. Returns false if none is open.
    fn restore_file(&self) -> Result<bool, StoreError> {
        let mut nodes = self.nodes.lock();
        let Some(Nodes { bytes: Medium::File(file), .. }) = &mut *nodes else { return Ok(false) };
        replace(&self.path, |copy| file.rewind().and_then(|()| io::copy(file, copy)).map(drop))?;
        // The next use opens the copy.
        *nodes = None;
        Ok(true)
    }

    /// The tree up to its size.
    fn last_frontier(&self) -> Result<Frontier, StoreError> {
        loop {
            match self.frontier(Height(self.size()?)) {
                // The read has found a damaged leaf, so the size is smaller now.
                Err(StoreError::Unreachable(_)) => {}
                result => return result,
            }
        }
    }

    /// Adds the next page of the store's blocks. Returns whether it has added all that it can: the tree then ends with
    /// the store's last block, or before one that the store lacks.
    pub fn follow(&self, store: &(impl StoreReader + ?Sized)) -> Result<bool, StoreError> {
        if self.with_nodes(|nodes| Ok(nodes.grow_over_intact_leaves()))? {
            return Ok(false);
        }
        if !self.follow_from(store, self.last_frontier()?)? {
            return Ok(false);
        }
        let (size, stored) = self.with_nodes(|nodes| Ok((nodes.size, nodes.stored)))?;
        // The tree has a gap that the store's blocks cannot fill. New ids are still added at the end of the file, as
        // long as the roots above the gap are intact.
        if size < stored
            && let Ok(frontier) = self.frontier(Height(stored))
            && !self.follow_from(store, frontier)?
        {
            return Ok(false);
        }
        self.with_nodes(|nodes| Ok(!nodes.grow_over_intact_leaves()))
    }

    /// Adds a page of the store's blocks after a frontier. Returns whether it has added all that it can.
    fn follow_from(
        &self,
        store: &(impl StoreReader + ?Sized),
        frontier: Frontier,
    ) -> Result<bool, StoreError> {
        let tip = store.tip();
        // The last block that both the tree and the store have shows whether they are of the same history. Its id
        // comes from the next header, which the store may have even if it has pruned that block.
        let shared = frontier.size().min(tip.height.0);
        let last_shared_id = match shared {
            0 => None,
            _ if shared == tip.height.0 => Some(tip.block),
            _ => header_if_stored(store, Height(shared + 1))?.map(|next| next.parent),
        };
        // If the store or the tree lacks that id, nothing can be compared, and the tree is kept.
        if let Some(id) = last_shared_id
            && self.ids(shared - 1..shared).is_ok_and(|own| own != [id])
        {
            // A restore from a backup has put another branch of the chain here, so the tree begins anew.
            self.with_nodes(|nodes| nodes.resize(0))?;
            return Ok(false);
        }
        let mut ids = Vec::new();
        for height in (shared + 1..=tip.height.0).take(PAGE_BLOCKS as usize).map(Height) {
            let id = if height == tip.height {
                Some(tip.block)
            } else {
                header_if_stored(store, height)?.map(|header| header.id())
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
        self.with_nodes(|nodes| match &nodes.bytes {
            Medium::File(file) => file.sync_data(),
            Medium::Memory(_) => Ok(()),
        })
    }

    /// For a peer whose tree has `known` blocks: the next ids, and then the roots that lead from them to the root at
    /// `size`.
    pub fn page(&self, known: u64, size: u64) -> Result<Vec<u8>, StoreError> {
        let end = size.min(known.saturating_add(PAGE_BLOCKS));
        // A peer chooses the size. Positions beyond the tree could overflow, so they are refused first.
        self.require(|nodes| Ok((size <= nodes.size).then_some(())))?;
        let mut page = Vec::new();
        for BlockId(id) in self.ids(known.min(end)..end)? {
            page.extend(id);
        }
        for Hash(root) in self.roots(end..size)? {
            page.extend(root);
        }
        Ok(page)
    }

    /// Adds a peer's [`page`](Self::page), if it leads to a root that the caller trusts.
    ///
    /// # Errors
    /// [`StoreError::Foreign`] if it does not.
    pub fn add_page(&self, page: &[u8], size: u64, root: Hash) -> Result<(), StoreError> {
        let known = self.last_frontier()?;
        let end = size.min(known.size() + PAGE_BLOCKS);
        let mut values = page.as_chunks().0.iter().copied();
        let mut whole = known.clone();
        let count = end.saturating_sub(known.size()) as usize;
        let ids: Vec<_> = values.by_ref().take(count).map(BlockId).collect();
        for id in &ids {
            whole.push(*id);
        }
        for (subtree, root) in subtrees(whole.size()..size).zip(values) {
            whole.push_subtree(subtree.level, Hash(root));
        }
        if ids.len() != count || whole.size() != size || whole.root() != root {
            return Err(StoreError::Foreign("these ids do not have the agreed root".to_owned()));
        }
        self.append(known, &ids)
    }

    /// Takes the ids of another store's blocks, as a node does before it installs a snapshot.
    #[cfg(any(test, feature = "testing"))]
    pub fn copy_from(&self, source: &dyn StoreReader) -> Result<(), StoreError> {
        let tree = source.block_tree();
        tree.catch_up(source)?;
        let frontier = tree.last_frontier()?;
        let size = frontier.size();
        let root = frontier.root();
        while self.size()? < size {
            self.add_page(&tree.page(self.size()?, size)?, size, root)?;
        }
        Ok(())
    }
}

/// The header of a block; `None` if the store has pruned it, has to repair it, or has not fetched it yet.
fn header_if_stored(
    store: &(impl StoreReader + ?Sized),
    height: Height,
) -> Result<Option<Header>, StoreError> {
    match store.header(height) {
        Err(StoreError::Pruned { .. } | StoreError::Damaged { .. }) => Ok(None),
        Err(StoreError::Unreachable(_)) if store.snapshot_height() > Some(height) => Ok(None),
        result => result,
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
        let directory = cairn_testing::Scratch::in_memory();
        let ids = ids(13);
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
    fn damage_costs_only_the_ids_that_it_hits() {
        let directory = cairn_testing::Scratch::in_memory();
        let ids = ids(13);
        std::fs::create_dir_all(&directory.0).unwrap();
        let path = directory.0.join(FILE);
        BlockTree::in_file(path.clone()).append(Frontier::default(), &ids).unwrap();
        let whole = std::fs::read(&path).unwrap();
        for position in 0..node_count(13) {
            let mut flipped = whole.clone();
            flipped[position as usize * NODE_BYTES + 4] ^= 1;
            std::fs::write(&path, flipped).unwrap();
            let tree = BlockTree::in_file(path.clone());
            tree.scrub_page(0).unwrap();
            let lost = (0..13).find(|entry| node_count(*entry) == position);
            assert_eq!(tree.size().unwrap(), lost.unwrap_or(13));
            for (entry, id) in (0..).zip(&ids) {
                let expected = Some(*id).filter(|_| lost != Some(entry));
                assert_eq!(tree.id(Height(entry + 1)).unwrap(), expected, "node {position}");
            }
            if let Some(entry) = lost {
                tree.insert(Height(entry + 1), &ids[entry as usize..][..1]).unwrap();
            }
            assert!(tree.scrub_page(0).unwrap());
            assert!(std::fs::read(&path).unwrap() == whole, "node {position}");
        }
        let tree = BlockTree::in_file(path.clone());
        tree.size().unwrap();
        std::fs::remove_file(&path).unwrap();
        assert!(!tree.scrub_page(0).unwrap());
        assert!(std::fs::read(&path).unwrap() == whole);
    }

    #[test]
    fn the_tree_grows_although_the_id_of_a_pruned_block_is_lost() {
        use crate::{Maintenance, memory::MemoryStore, testing::Federation};

        let federation = Federation::newest(1);
        let store = MemoryStore::new(&federation.genesis);
        let commit = |_| federation.commit(&store, &[]).header.id();
        let mut ids = Vec::from_iter((0..4).map(commit));
        let tree = store.block_tree();
        tree.catch_up(&store).unwrap();
        store.prune(Height(3)).unwrap();
        if let Some(Nodes { bytes: Medium::Memory(bytes), .. }) = &mut *tree.nodes.lock() {
            // This damages the leaf of block 2, which is pruned.
            bytes[40] ^= 1;
        }
        assert!(!tree.check(0..4).unwrap());
        ids.extend((4..9).map(commit));
        tree.catch_up(&store).unwrap();
        assert_eq!(tree.size().unwrap(), 1);
        assert_eq!(tree.frontier(Height(9)).unwrap().root(), root(&ids));
    }

    #[test]
    fn later_ids_do_not_hide_missing_ones_from_a_restart() {
        let directory = cairn_testing::Scratch::in_memory();
        let ids = ids(13);
        std::fs::create_dir_all(&directory.0).unwrap();
        let open = || BlockTree::in_file(directory.0.join(FILE));
        for first in (1..=13).rev() {
            assert_eq!(open().size().unwrap(), 0);
            open().insert(Height(first), &ids[first as usize - 1..][..1]).unwrap();
        }
        assert_eq!(open().last_frontier().unwrap().root(), root(&ids));
    }

    #[test]
    fn no_forged_or_cut_page_is_added() {
        let size = PAGE_BLOCKS + 7;
        let source = BlockTree::in_memory();
        let tree = BlockTree::in_memory();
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
