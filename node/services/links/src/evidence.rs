//! The proofs of a block's notices. They are computed once for all links.

use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
};

use cairn_ledger::{
    block::{Block, Header, Lineage},
    execution::Candidate,
    ids::Height,
    link::{Evidence, Notice, ProvenNotice},
    validator_set::ValidatorSet,
};
use cairn_store::StoreError;

use crate::Linker;

/// Maximum number of blocks in the cache, together with the [`weight`] of their notices.
const WEIGHT_MAX: usize = 8192;

/// About the size of some notices, in KiB. That of a move takes one, and a class up to 32 more.
pub(crate) fn weight(notices: &[ProvenNotice]) -> usize {
    let text = |notice: &Notice| match notice {
        Notice::Class(text) | Notice::Policy(text) => text.len(),
        Notice::Locked(_) | Notice::Arrived(_) | Notice::Expired(_) | Notice::Replaced(_) => 0,
    };
    notices.iter().map(|it| 1 + text(&it.notice) / 1024).sum()
}

/// `None` for a block without notices.
type BlockEvidence = Option<Arc<Evidence>>;

#[derive(Default)]
pub(crate) struct EvidenceCache {
    blocks: HashMap<Height, BlockEvidence>,
    by_age: VecDeque<(Height, usize)>,
    weight: usize,
}

impl EvidenceCache {
    /// Whether a block is known to have no notices.
    pub(crate) fn is_without_notices(&self, height: Height) -> bool {
        matches!(self.blocks.get(&height), Some(None))
    }

    fn insert(&mut self, height: Height, evidence: BlockEvidence) {
        let weight = 1 + evidence.as_ref().map_or(0, |it| weight(&it.notices));
        while self.weight + weight > WEIGHT_MAX
            && let Some((oldest, its_weight)) = self.by_age.pop_front()
        {
            self.blocks.remove(&oldest);
            self.weight -= its_weight;
        }
        if self.blocks.insert(height, evidence).is_none() {
            self.by_age.push_back((height, weight));
            self.weight += weight;
        }
    }
}

impl Linker {
    /// `transactions` is `None` if the block has no notices.
    pub(crate) fn keep_evidence(&self, block: &Block, transactions: Option<&[Candidate]>) {
        let height = block.header.height;
        let Some(transactions) = transactions else {
            return self.evidence.lock().insert(height, None);
        };
        // Sweeps ask every node, and computing this later would hash the whole block again.
        if let Ok(voters) = self.voters_of(&block.header) {
            let evidence = cairn_moves::evidence_of_executed(block, &voters, transactions);
            self.evidence.lock().insert(height, evidence.map(Arc::new));
        }
    }

    pub(crate) fn evidence_at(&self, height: Height) -> Result<BlockEvidence, StoreError> {
        if let Some(known) = self.evidence.lock().blocks.get(&height) {
            return Ok(known.clone());
        }
        let block = self.node.query.block_to_copy(height)?;
        let voters = self.voters_of(&block.header)?;
        let evidence = cairn_moves::evidence_of_block(&block, &voters).map(Arc::new);
        self.evidence.lock().insert(height, evidence.clone());
        Ok(evidence)
    }

    /// The history can lag behind the store while an epoch begins.
    pub(crate) fn voters_of(&self, header: &Header) -> Result<Arc<ValidatorSet>, StoreError> {
        let voters = self.node.query.validators_at(header.height);
        let named = header.federation.as_ref().and_then(|it| it.lineage);
        if named.is_none_or(|it| it.voters == Lineage::of(&voters, &[]).voters) {
            Ok(voters)
        } else {
            Err(StoreError::Unreachable("the validators are changing".to_owned()))
        }
    }
}
