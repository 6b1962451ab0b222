//! Stores a block above the tip. It is usually above the end of the log too, and is appended.
//!
//! After damage, the log may have *later* blocks: those behind the damaged one, which the start could not replay. They
//! may be the last intact copies, so they stay unless a decided block shows that their branch is abandoned.

use cairn_ledger::{
    block::{Block, Header},
    ids::Height,
    recovery::is_recovery,
};

use super::BlockFiles;
use crate::{BlockTree, StoreError};

impl BlockFiles {
    /// Stores the block after the tip durably.
    pub(in crate::embedded) fn store_next(&self, block: &Block) -> Result<(), StoreError> {
        let header = &block.header;
        if self.contradicts(header).unwrap_or_else(|| self.is_abandoned_by(header)) {
            self.abandon_from(header.height);
        }
        self.store(block)
    }

    /// Stores the last block of a snapshot. The blocks between `tip` and that one become absent, unless the log has
    /// them and they are proven to be its ancestors.
    pub(in crate::embedded) fn store_after_gap(
        &self,
        tip: Height,
        last: &Block,
        tree: &BlockTree,
    ) -> Result<(), StoreError> {
        let header = &last.header;
        if self.log.height() > tip && !self.is_on_branch_of(tip, header, tree)? {
            self.abandon_from(tip.next());
        }
        // The skipped blocks become absent before the write, which gives them places without a record. A read in
        // between would otherwise report them as damaged.
        let unwritten = self.log.height().next().min(header.height);
        self.damage().absent.insert_all(unwritten..header.height);
        for height in (tip.next().0..unwritten.0).map(Height) {
            if self.log.read(height).is_err() {
                let mut damage = self.damage();
                damage.remove(height);
                damage.absent.insert(height);
            }
        }
        self.damage().dropped.remove_all(Height(0)..header.height);
        self.store(last)
    }

    /// See [`crate::Maintenance::find_forgotten`]. The records of a branch that a recovery has abandoned stay forgotten.
    pub(in crate::embedded) fn take_forgotten(
        &self,
        to: Height,
        tip: Option<&Header>,
    ) -> Result<(), StoreError> {
        let _rewriting = self.rewriting();
        let end = self.log.height();
        self.log.find_after_end(to)?;
        let mut found = (end.next().0..=self.log.height().0).map(Height);
        let first = found.find_map(|height| self.written_header(height));
        let continues = |first: Header| {
            tip.is_none_or(|tip| !is_recovery(tip) && has_no_recovery_since(&first, tip))
        };
        if !first.is_some_and(continues) {
            self.log.truncate(end);
        }
        Ok(())
    }

    fn store(&self, block: &Block) -> Result<(), StoreError> {
        let height = block.header.height;
        if height > self.log.height() {
            return self.log.append(height, &[&self.pack(block)]);
        }
        let _rewriting = self.rewriting();
        // Two copies of a block differ in their bodies if one of them is erased, perhaps falsely.
        let is_written = matches!(
            self.reader().read(height, Block::decode_own),
            Ok(Some(own)) if own.header == block.header && own.body == block.body
        );
        if is_written && !self.damage().lacks(height) {
            return Ok(());
        }
        self.replace(height, &self.pack(block))
    }

    /// Whether the log has another block at the height of this one. `None` if neither that block nor the next one can
    /// be read.
    fn contradicts(&self, decided: &Header) -> Option<bool> {
        match self.written_header(decided.height) {
            Some(own) => Some(own != *decided),
            None => Some(self.written_header(decided.height.next())?.parent != decided.id()),
        }
    }

    /// Whether the blocks above `tip` are of the branch of a decided block. A log has one branch, so one block proves
    /// all others.
    fn is_on_branch_of(
        &self,
        tip: Height,
        decided: &Header,
        tree: &BlockTree,
    ) -> Result<bool, StoreError> {
        if let Some(differs) = self.contradicts(decided) {
            return Ok(!differs);
        }
        let later = (tip.next().0..=self.log.height().0).map(Height);
        let Some(own) = later.rev().find_map(|height| self.written_header(height)) else {
            return Ok(false);
        };
        if own.height.next() == decided.height {
            return Ok(own.id() == decided.parent);
        }
        let (earlier, later) =
            if own.height < decided.height { (&own, decided) } else { (decided, &own) };
        if !is_recovery(earlier) && has_no_recovery_since(later, earlier) {
            return Ok(true);
        }
        Ok(tree.id(decided.height)? == Some(decided.id()) && tree.id(own.height)? == Some(own.id()))
    }

    /// Whether a block is a recovery that the later blocks do not know. The store may also have had that recovery, and
    /// lost it together with the next block.
    fn is_abandoned_by(&self, decided: &Header) -> bool {
        if !is_recovery(decided) || decided.height > self.log.height() {
            return false;
        }
        let mut later = (decided.height.next().0..=self.log.height().0).map(Height);
        let own = later.find_map(|height| self.written_header(height));
        own.is_none_or(|own| has_no_recovery_since(&own, decided))
    }

    /// Records no damage. `None` if the log lacks the header, or cannot read it.
    fn written_header(&self, height: Height) -> Option<Header> {
        if height > self.log.height() {
            return None;
        }
        self.log.record(height).ok()??.header().ok()
    }

    fn abandon_from(&self, first: Height) {
        let _rewriting = self.rewriting();
        let last = self.log.height();
        tracing::warn!(target: "cairn_node::store::embedded", height = first.0, to = last.0, "the chain goes on without the blocks behind a damaged one");
        self.log.truncate(Height(first.0 - 1));
        self.damage().forget_from(first);
    }
}

/// Whether the chain of `later` has had the same recoveries as that before `earlier`. Only a recovery begins a branch.
/// Before protocol 3, any change of the federation may be one.
fn has_no_recovery_since(later: &Header, earlier: &Header) -> bool {
    let Some(link) = &later.federation else { return true };
    let earlier_lineage = earlier.federation.as_ref().and_then(|link| link.lineage);
    match (link.lineage, earlier_lineage) {
        (Some(later), Some(earlier)) => later.recoveries == earlier.recoveries,
        _ => link.changed < earlier.height,
    }
}
