//! The cache of the Merkle trees of blocks, with which a receipt reads one transaction instead of its block.

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering::SeqCst},
};

use cairn_ledger::{ids::Height, receipt::BlockProof};

use super::{Query, StoreError};

/// The size of the cache. It holds the trees of about 250,000 transactions in full blocks.
const CACHE_BYTES_MAX: usize = 16 << 20;

/// The proofs of the blocks whose receipts were read. The lowest blocks leave first.
#[derive(Default)]
pub(crate) struct ProofCache {
    by_height: BTreeMap<Height, Arc<BlockProof>>,
    bytes: usize,
}

impl ProofCache {
    /// The new proof always stays, so that the receipts of an old block share one tree too.
    fn insert(&mut self, height: Height, proof: &Arc<BlockProof>, bytes_max: usize) {
        if self.by_height.contains_key(&height) {
            return;
        }
        self.bytes += proof.size();
        while self.bytes > bytes_max
            && let Some((_, lowest)) = self.by_height.pop_first()
        {
            self.bytes -= lowest.size();
        }
        self.by_height.insert(height, Arc::clone(proof));
    }
}

impl Query {
    /// The proof of a block. Only the first call reads the block.
    pub(crate) fn block_proof(
        &self,
        height: Height,
    ) -> Result<Option<Arc<BlockProof>>, StoreError> {
        let cached = self.proofs.lock().by_height.get(&height).cloned();
        // The proof of a pruned block may still be in the cache.
        if cached.is_some() && height > self.pruned_to() {
            return Ok(cached);
        }
        // If stored blocks change during the read, as by an erasure, the proof may be outdated and is not cached.
        let generation = self.generation.load(SeqCst);
        let Some(block) = self.whole_block(height)? else { return Ok(None) };
        let proof = Arc::new(BlockProof::of(&block));
        let mut cache = self.proofs.lock();
        if self.generation.load(SeqCst) == generation {
            cache.insert(height, &proof, CACHE_BYTES_MAX);
        }
        Ok(Some(proof))
    }
}

#[cfg(test)]
mod tests {
    use cairn_ledger::{
        block::{Block, Place},
        erasure::{Mark, erased_form},
        execution::Outcome,
        ids::TransactionId,
        receipt::Receipt,
    };
    use cairn_store::{
        Maintenance, StoreReader,
        memory::MemoryStore,
        testing::{Federation, create, key},
    };

    use super::*;

    /// A store with one block, whose last transaction is refused.
    fn one_block() -> (Query, Arc<MemoryStore>, Arc<Block>) {
        let federation = Federation::newest(4);
        let store = Arc::new(MemoryStore::new(&federation.genesis));
        let asset = |note: &str| create(&key(1), note, &[(&[key(1).public()], 1)]).bytes;
        let body = [asset("secret"), asset("b"), Arc::from(&b"malformed"[..])];
        let block = federation.commit(&*store, &body);
        let reader = Arc::clone(&store) as Arc<dyn StoreReader>;
        (Query::new(reader, Arc::clone(&federation.genesis)), store, block)
    }

    fn receipt(query: &Query, index: u32) -> Option<String> {
        query.receipt_at(Height(0), Place { height: Height(1), index }).unwrap()
    }

    #[test]
    fn only_the_first_receipt_of_a_block_reads_the_block() {
        let (query, _, block) = one_block();
        let mut block_reads = 0;
        for index in 0..4 {
            let of_block =
                Receipt::new(&block, index, query.genesis().set(), &[]).map(|it| it.to_json());
            assert_eq!(of_block.is_some(), index < 3);
            assert_eq!(receipt(&query, index), of_block);
            block_reads += std::mem::take(&mut *query.recent_blocks.lock()).len();
        }
        assert_eq!(block_reads, 1);
    }

    #[test]
    fn a_cached_tree_gives_no_erased_data() {
        let (query, store, _) = one_block();
        assert!(receipt(&query, 0).unwrap().contains("secret"));
        let mark = Mark { erasure: TransactionId([9; 32]), height: Height(2), time_ms: 2000 };
        let erased = store.erase(&[Height(1)], &mut |block| {
            block.body[0] = erased_form(&block.body[0], &Outcome::Committed, mark).unwrap();
        });
        erased.unwrap();
        let with_cached_tree = receipt(&query, 0).unwrap();
        assert!(!with_cached_tree.contains("secret"));
        query.forget_blocks();
        assert!(query.proofs.lock().by_height.is_empty());
        assert_eq!(receipt(&query, 0), Some(with_cached_tree));
    }

    #[test]
    fn the_cache_of_trees_is_limited_in_bytes() {
        let proof = Arc::new(BlockProof::of(&one_block().2));
        let mut cache = ProofCache::default();
        let bytes_max = 3 * proof.size();
        for height in [5, 6, 6, 7, 8, 1] {
            cache.insert(Height(height), &proof, bytes_max);
        }
        let heights: Vec<_> = cache.by_height.keys().map(|height| height.0).collect();
        assert_eq!((heights, cache.bytes), (vec![1, 7, 8], bytes_max));
    }
}
