//! Who votes at each height: the validators of the genesis, and those after each block that changed
//! them.

use std::{
    fs,
    io::Write,
    path::{Path, PathBuf},
    sync::Arc,
};

use cairn_ledger::{
    block::{Block, Header},
    execution::Outcome,
    federation::{Election, FederationTip},
    genesis::Genesis,
    ids::{Height, Position},
    json::Strictness,
    protocol::Protocol,
    receipt::{Receipt, SetChange},
    recovery::is_recovery,
    transaction::{Parsed, parse_all},
    validator_set::ValidatorSet,
    vote::CertificateError,
};

use cairn_store::{Store, StoreError, replace};
use parking_lot::RwLock;

/// The directory of [`History::keep`] in a data directory.
const COPIES: &str = "federation";

/// Validators, and since when they vote.
#[derive(Clone, Debug)]
pub struct Era {
    /// The height of the block that made them validators; 0 for those of the genesis.
    pub made: Height,
    /// The last position of the ordered log in that block.
    pub order_to: Position,
    /// The validators.
    pub set: Arc<ValidatorSet>,
    /// The proof that they are; `None` for those of the genesis.
    proof: Option<SetChange>,
    /// The elections that concluded in that block.
    elections: Vec<Election>,
}

/// The federation of a chain up to its last block.
#[derive(Debug)]
pub struct History {
    /// Oldest first; at least one.
    eras: Vec<Era>,
    tip: RwLock<FederationTip>,
    /// The directory with copies of the blocks that changed the federation: a damaged or absent
    /// block is fetched from a peer, and who the peers are follows from these. `None` without a data
    /// directory.
    copies: Option<PathBuf>,
    founders: usize,
    /// The blocks with which the chain continued after the loss of a quorum.
    recoveries: Vec<Height>,
}

impl History {
    /// The history of a chain without blocks.
    pub fn founded(genesis: &Genesis) -> Self {
        let tip = FederationTip::founded(genesis);
        let set = Arc::clone(tip.set());
        let (made, order_to) = (Height(0), Position(0));
        let eras = vec![Era { made, order_to, set, proof: None, elections: Vec::new() }];
        let founders = genesis.validators().len();
        Self { eras, tip: RwLock::new(tip), copies: None, founders, recoveries: Vec::new() }
    }

    /// Whether a block has changed the federation of the chain in this data directory.
    pub fn was_changed(data: &Path) -> bool {
        data.join(COPIES).exists()
    }

    /// Reads the blocks that changed the federation. Their headers lead from the last one to the
    /// first.
    ///
    /// # Errors
    /// When one of them cannot be read, or does not lead to the next.
    pub fn read(store: &dyn Store, genesis: &Genesis, data: &Path) -> Result<Self, StoreError> {
        let mut history = Self { copies: Some(data.join(COPIES)), ..Self::founded(genesis) };
        let last = store.tip().0.height;
        let mut changes = Vec::new();
        let mut next = last;
        while next > Height(0) {
            let header = match store.header(next) {
                Ok(header) => header.ok_or_else(|| corrupt(next, "it is not there"))?,
                Err(StoreError::Damaged { .. })
                    if !genesis.rules().changes_validators()
                        && next == last
                        && !Self::was_changed(data) =>
                {
                    return Ok(history);
                }
                Err(error) => history.copy_instead(store, next, error)?.header.clone(),
            };
            let Some(link) = header.federation else { break };
            if link.current != link.next {
                changes.push(next);
            }
            next = link.changed;
        }
        for height in changes.into_iter().rev() {
            history.take(store, height)?;
        }
        if history.rules().changes_validators() {
            history.check_last(store, last)?;
        }
        Ok(history)
    }

    /// Takes a stored block that changed the federation.
    fn take(&mut self, store: &dyn Store, height: Height) -> Result<(), StoreError> {
        let block = match store.block(height) {
            Ok(block) => block.ok_or_else(|| corrupt(height, "it is not there"))?,
            Err(error) => self.copy_instead(store, height, error)?,
        };
        self.execute(&block)
    }

    /// Executes the elections, votes and registrations of a block.
    fn execute(&mut self, block: &Block) -> Result<(), StoreError> {
        let Header { height, order_to, .. } = block.header;
        let body = block.body.iter().zip(&block.outcomes);
        let committed = body.filter(|(_, outcome)| **outcome == Outcome::Committed);
        let committed: Vec<_> = committed.map(|(bytes, _)| Arc::clone(bytes)).collect();
        let parsed: Vec<Parsed> =
            parse_all(&committed, Strictness::Strict).into_iter().flatten().collect();
        let tip = self.tip.get_mut().follow(&block.header, &parsed);
        let why = "its transactions lead to another federation";
        let tip = tip.ok_or_else(|| corrupt(height, why))?;
        if is_recovery(&block.header) {
            self.recoveries.push(height);
        }
        if !tip.record().has_members_of(self.tip.get_mut().record()) {
            let proof = Some(SetChange::of(block, &self.era().set, tip.record()));
            let elections = self.tip.get_mut().record().concluded(height, &parsed);
            let set = Arc::clone(tip.set());
            self.eras.push(Era { made: height, order_to, set, proof, elections });
        }
        *self.tip.get_mut() = tip;
        Ok(())
    }

    /// The history after one more block, which changed the validators.
    ///
    /// # Errors
    /// As [`History::read`].
    pub fn followed(&self, store: &dyn Store) -> Result<Self, StoreError> {
        let mut next = self.fork();
        next.take(store, store.tip().0.height)?;
        Ok(next)
    }

    /// The history after the next block that changed the federation, which comes from a peer and is
    /// not in the store. A copy of it is kept.
    ///
    /// # Errors
    /// A sentence that says why it is not that block.
    pub(crate) fn skip_to(&self, change: &Block) -> Result<Self, String> {
        let (height, mut next) = (change.header.height, self.fork());
        self.verify(change).map_err(|error| format!("block {height}: {error}"))?;
        // Its header names the federation before it, so no change can be left out.
        if next.execute(change).is_err() || next.tip().changed() <= self.tip().changed() {
            return Err(format!("block {height} is not the next change of the federation"));
        }
        let unkept = || format!("no copy of block {height} can be written");
        self.keep(change).then_some(next).ok_or_else(unkept)
    }

    fn fork(&self) -> Self {
        let (eras, tip) = (self.eras.clone(), RwLock::new(self.tip()));
        let (copies, recoveries) = (self.copies.clone(), self.recoveries.clone());
        Self { eras, tip, copies, founders: self.founders, recoveries }
    }

    /// Keeps a copy of a block that changed the federation. Returns false if that fails.
    pub(crate) fn keep(&self, block: &Block) -> bool {
        let Some(copies) = &self.copies else { return true };
        let path = copies.join(block.header.height.to_string());
        let bytes = block.encode(self.founders);
        let kept = fs::create_dir_all(copies).is_ok()
            && replace(&path, |file| file.write_all(&bytes)).is_ok();
        if !kept {
            tracing::warn!(target: "cairn_node::node", path = %path.display(), "no copy of a block that changed the federation was kept");
        }
        kept
    }

    /// Keeps the copies that a crash or an import has left out. A store that began with a snapshot
    /// gets the blocks of the copies, so that each exists twice.
    pub(crate) fn keep_missing(&self, store: &dyn Store) {
        let copies = self.copies.iter().filter(|_| store.incomplete_because().is_some());
        for file in copies.flat_map(fs::read_dir).flatten().flatten() {
            let height = file.file_name().to_str().and_then(|name| name.parse().ok());
            let copy = height.and_then(|height| self.copy(Height(height)));
            if let Some(block) = copy.filter(|block| self.verify(block).is_ok()) {
                // If it cannot be stored now, it comes from a peer like the others.
                let _ = store.repair(&block);
            }
        }
        for era in self.eras[1..].iter().filter(|era| self.copy(era.made).is_none()) {
            if let Ok(Some(block)) = store.block(era.made) {
                self.keep(&block);
            }
        }
    }

    /// The copy of a block that the store cannot read.
    fn copy_instead(
        &self,
        store: &dyn Store,
        height: Height,
        error: StoreError,
    ) -> Result<Arc<Block>, StoreError> {
        self.copy(height).ok_or_else(|| match error {
            StoreError::Unreachable(_) if store.incomplete_because().is_some() => {
                let why =
                    format!("{COPIES}/{height} is lost, and the validator joined from a snapshot");
                corrupt(height, &format!("{why}: remove snapshot/, so that it joins again"))
            }
            other => other,
        })
    }

    fn copy(&self, height: Height) -> Option<Arc<Block>> {
        let bytes = fs::read(self.copies.as_ref()?.join(height.to_string())).ok()?;
        let block = Block::decode(&bytes, self.founders).ok()?;
        (block.header.height == height).then(|| Arc::new(block))
    }

    /// The store checks the certificate of its last block only in protocol 1.
    fn check_last(&self, store: &dyn Store, last: Height) -> Result<(), StoreError> {
        match store.block(last) {
            Ok(Some(block)) if block.header.federation.is_some() => {
                self.verify(&block).map_err(|error| corrupt(last, &error.to_string()))
            }
            // It is fetched from a peer.
            Ok(_) | Err(StoreError::Damaged { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Verifies the certificate of a block by the validators that vote at its height.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn verify(&self, block: &Block) -> Result<(), CertificateError> {
        block.certificate.verify_header(&block.header, self.at(block.header.height))
    }

    /// The validators that vote on the block at a height.
    pub fn at(&self, height: Height) -> &Arc<ValidatorSet> {
        let era = self.eras.iter().rev().find(|era| era.made < height);
        &era.unwrap_or(&self.eras[0]).set
    }

    /// The receipt of the transaction at `index` of a block.
    pub fn receipt(&self, block: &Block, index: u32) -> Option<Receipt> {
        let height = block.header.height;
        let before = self.eras.iter().take_while(|era| era.made < height);
        let changes: Vec<_> = before.filter_map(|era| era.proof.clone()).collect();
        Receipt::after(block, index, self.at(height), &changes)
    }

    /// The protocol of the next block.
    pub fn protocol(&self) -> u16 {
        self.tip.read().protocol()
    }

    /// The rules of the next block.
    pub fn rules(&self) -> Protocol {
        self.tip.read().rules()
    }

    /// The era of the next block.
    pub fn era(&self) -> &Era {
        self.eras.last().expect("there is at least one")
    }

    /// The elections that changed the validators, the newest first, each with the height of its last
    /// vote.
    pub fn concluded(&self) -> impl Iterator<Item = (Height, &Election)> {
        let eras = self.eras.iter().rev();
        eras.flat_map(|era| era.elections.iter().rev().map(|election| (era.made, election)))
    }

    /// The blocks with which the chain continued after the loss of a quorum.
    pub fn recoveries(&self) -> &[Height] {
        &self.recoveries
    }

    /// The federation after the last block.
    pub fn tip(&self) -> FederationTip {
        self.tip.read().clone()
    }

    /// A block changed the federation, but not its validators.
    pub(crate) fn set_tip(&self, tip: FederationTip) {
        *self.tip.write() = tip;
    }
}

fn corrupt(height: Height, what: &str) -> StoreError {
    StoreError::Corrupt {
        path: "the blocks".to_owned(),
        at: height.0,
        what: format!("block {height}, which changed the federation: {what}"),
    }
}

#[cfg(test)]
mod tests {
    use cairn_store::memory::MemoryStore;

    use super::*;
    use crate::testing::Federation;

    #[test]
    fn a_peer_cannot_pass_another_block_off_as_a_change() {
        let federation = Federation::new(4);
        let history = History::founded(&federation.genesis);
        let mut block = (*federation.commit(&MemoryStore::new(&federation.genesis), &[])).clone();
        assert!(history.skip_to(&block).unwrap_err().contains("not the next change"));
        block.certificate.signatures.truncate(2);
        assert!(history.skip_to(&block).unwrap_err().starts_with("block 1: "));
    }
}
