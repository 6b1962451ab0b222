//! Records which validators vote at each height: those of the genesis, and those after each block that changed them.
//!
//! The heights between two such changes are an *epoch*. A node needs the [`History`] to verify the certificate of any
//! earlier block. It keeps copies of the changing blocks outside the store, which may be pruned or begin with a snapshot.

mod copies;
mod pruning;
mod purge;
mod receipts;
mod steps;
mod trust;

use std::{io::ErrorKind, path::Path, sync::Arc};

use cairn_ledger::{
    block::{Block, Header},
    chain::{ChainFault, TrustFault, check_decided, parse_committed},
    federation::{Election, FederationTip},
    genesis::Genesis,
    ids::{Height, Position},
    protocol::Protocol,
    receipt::SetChange,
    recovery::is_recovery,
    transaction::Parsed,
    trust::Trust,
    validator_set::ValidatorSet,
};
use cairn_store::{Store, StoreError, paged::ResumePoint};
use parking_lot::RwLock;

use self::{
    copies::{COPIES, Copies},
    steps::{Checkpoint, Step, Steps},
};

/// Validators, and since when they vote. A recovery begins an epoch, also if it keeps them.
#[derive(Clone, Debug)]
pub struct Epoch {
    /// The height of the block that made them validators; 0 for those of the genesis.
    pub made: Height,
    /// The last position of the ordered log in that block.
    pub order_to: Position,
    /// The validators.
    pub set: Arc<ValidatorSet>,
    /// The protocol of its blocks. An upgrade begins an epoch.
    rules: Protocol,
    /// The elections that concluded in that block.
    elections: Vec<Election>,
}

/// The federation of a chain up to its last block.
#[derive(Debug)]
pub struct History {
    /// Oldest first; at least one.
    epochs: Vec<Epoch>,
    tip: RwLock<FederationTip>,
    steps: RwLock<Steps>,
    /// Copies of the steps: a damaged or absent block is fetched from a peer, and who the peers are
    /// follows from these. `None` without a data directory.
    copies: Option<Copies>,
    /// The blocks with which the chain continued after the loss of a quorum.
    recoveries: Vec<Height>,
    /// The proof of each epoch after the first.
    changes: Vec<SetChange>,
    /// The trust file of this validator, if it has one.
    trust: Option<Arc<Trust>>,
    /// Whether the node prunes. It then keeps a copy of every change, and not only of the steps.
    prunes: bool,
}

/// A part of the way from the genesis to the last block.
enum Replay {
    Block(Height),
    Elections(Checkpoint),
}

/// Why a block from a peer is not taken as the next change of the federation.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SkipError {
    /// The known validators have not certified the block.
    #[error("block {0}: {1}")]
    Undecided(Height, ChainFault),
    /// The trust file contradicts the block.
    #[error(transparent)]
    Untrusted(#[from] TrustFault),
    /// The block changes nothing, or another change comes before it.
    #[error("block {0} is not the next change of the federation")]
    NotNext(Height),
    /// The block is valid, and this node's disk has failed.
    #[error("no copy of block {0} can be written")]
    Unwritable(Height),
}

impl History {
    /// The history of a chain without blocks.
    pub fn founded(genesis: &Genesis) -> Self {
        let tip = FederationTip::founded(genesis);
        let set = Arc::clone(tip.set());
        let made = Height(0);
        let order_to = Position(0);
        let epochs = vec![Epoch { made, order_to, set, rules: tip.rules(), elections: Vec::new() }];
        let tip = RwLock::new(tip);
        let steps = RwLock::default();
        Self {
            epochs,
            tip,
            steps,
            copies: None,
            recoveries: Vec::new(),
            changes: Vec::new(),
            trust: None,
            prunes: false,
        }
    }

    /// Whether a block has changed the federation of the chain in this data directory. Also true if the system cannot
    /// tell, because callers otherwise take the founders for the current validators.
    pub fn was_changed(data: &Path) -> bool {
        match data.join(COPIES).try_exists() {
            Ok(has_copies) => has_copies,
            // A file in the place of the data directory has no copies.
            Err(error) => error.kind() != ErrorKind::NotADirectory,
        }
    }

    /// Adds the copies to a resume point.
    ///
    /// # Errors
    /// When one cannot be read.
    pub fn add_to_resume_point(&self, point: &mut ResumePoint) -> Result<(), StoreError> {
        self.copies.iter().try_for_each(|copies| copies.add_to_resume_point(point))
    }

    /// The last validators that the copies in a data directory name, for a store that is not open yet. `None` if
    /// copies are lost.
    pub fn last_validators(genesis: &Genesis, data: &Path) -> Option<Arc<ValidatorSet>> {
        Self::of_copies(genesis, data).map(|history| Arc::clone(&history.epoch().set))
    }

    /// The same for the protocol.
    pub fn last_rules(genesis: &Genesis, data: &Path) -> Option<Protocol> {
        Self::of_copies(genesis, data).map(|history| history.rules())
    }

    /// The history that the copies in a data directory have. `None` if copies before the last one are lost.
    pub fn of_copies(genesis: &Genesis, data: &Path) -> Option<Self> {
        let copies = Copies::of(data, genesis.validators().len());
        let mut history = Self::founded(genesis);
        let mut heights = copies.heights();
        heights.sort_unstable();
        let mut is_current = !Self::was_changed(data);
        for height in heights {
            // A node that prunes also has copies that no checkpoint leads to. The next step does without them.
            is_current = history.take_copy(&copies, height).is_some();
        }
        is_current.then_some(history)
    }

    fn take_copy(&mut self, copies: &Copies, height: Height) -> Option<()> {
        let block = copies.block(height)?;
        let before = block.header.federation.as_ref().map_or(Height(0), |link| link.changed);
        if before > self.tip().changed() {
            self.set_elections(&copies.checkpoint(before)?.elections, before).ok()?;
        }
        self.execute(&block).ok().map(drop)
    }

    /// Reads the blocks that changed the federation, apart from those that a checkpoint replaces.
    ///
    /// # Errors
    /// When one of them cannot be read, or does not lead to the next.
    pub fn read(store: &dyn Store, genesis: &Genesis, data: &Path) -> Result<Self, StoreError> {
        let copies = Copies::of(data, genesis.validators().len());
        let founded = Self { copies: Some(copies.clone()), ..Self::founded(genesis) };
        let last = store.tip().height;
        if last == Height(0) {
            return Ok(founded);
        }
        let last = match store.header(last) {
            Err(StoreError::Damaged { .. })
                if !genesis.rules().changes_validators() && !Self::was_changed(data) =>
            {
                return Ok(founded);
            }
            _ => founded.header(store, last)?,
        };
        // A checkpoint may be of other blocks than the store has now.
        let replayed = founded.replay(store, &last, |height| copies.checkpoint(height));
        replayed.or_else(|_| founded.replay(store, &last, |_| None))
    }

    /// Headers and checkpoints lead from the last block to the first change.
    fn replay(
        &self,
        store: &dyn Store,
        last: &Header,
        checkpoint_at: impl Fn(Height) -> Option<Checkpoint>,
    ) -> Result<Self, StoreError> {
        let mut way = Vec::new();
        let mut next = last.height;
        while next > Height(0) {
            if let Some(checkpoint) = checkpoint_at(next) {
                next = checkpoint.base;
                way.push(Replay::Elections(checkpoint));
                continue;
            }
            let header = self.header(store, next)?;
            let Some(link) = &header.federation else { break };
            if header.changes_federation() {
                way.push(Replay::Block(next));
            }
            next = link.changed;
        }
        let mut history = self.fork();
        let mut blocks = 0;
        for part in way.into_iter().rev() {
            match part {
                Replay::Block(height) => {
                    history.take(store, height)?;
                    blocks += 1;
                }
                Replay::Elections(it) => history.set_elections(&it.elections, it.height)?,
            }
        }
        if let Some(link) = &last.federation {
            if history.tip().record().hash() != link.next {
                return Err(corrupt(last.height, "its header names another federation"));
            }
            history.check_last(store, last.height)?;
        }
        if blocks > 0 {
            tracing::info!(target: "cairn_node::node", blocks, "read the changes of the federation");
        }
        Ok(history)
    }

    fn header(&self, store: &dyn Store, height: Height) -> Result<Header, StoreError> {
        match store.header(height) {
            Ok(header) => header.ok_or_else(|| corrupt(height, "it is not there")),
            Err(error) => Ok(self.copy_instead(store, height, error)?.header.clone()),
        }
    }

    /// Skips to the block at `changed`. The next header shows whether the elections are right.
    fn set_elections(&mut self, elections: &[u8], changed: Height) -> Result<(), StoreError> {
        let tip = self.tip.get_mut().with_elections(elections, changed);
        *self.tip.get_mut() = tip.map_err(|error| corrupt(changed, &error.to_string()))?;
        Ok(())
    }

    /// Takes a stored block that changed the federation.
    fn take(&mut self, store: &dyn Store, height: Height) -> Result<(), StoreError> {
        let block = match store.block(height) {
            Ok(block) => block.ok_or_else(|| corrupt(height, "it is not there"))?,
            Err(error) => self.copy_instead(store, height, error)?,
        };
        self.execute(&block).map(drop)
    }

    /// Executes the elections, votes and registrations of a block. Returns the step that it replaces.
    fn execute(&mut self, block: &Block) -> Result<Option<Step>, StoreError> {
        let Header { height, order_to, .. } = block.header;
        let parsed: Vec<Parsed> = parse_committed(block).into_iter().flatten().collect();
        let tip = self.tip.get_mut().follow(&block.header, &parsed);
        let why = "its transactions lead to another federation";
        let tip = tip.ok_or_else(|| corrupt(height, why))?;
        if is_recovery(&block.header) {
            self.recoveries.push(height);
        }
        if is_recovery(&block.header) || !tip.record().has_members_of(self.tip.get_mut().record()) {
            self.changes.push(SetChange::of(block, &self.epoch().set, tip.record()));
            let elections = self.tip.get_mut().record().concluded(height, &parsed);
            let set = Arc::clone(tip.set());
            self.epochs.push(Epoch { made: height, order_to, set, rules: tip.rules(), elections });
        }
        let replaced = self.steps.get_mut().add(&block.header, self.tip.get_mut(), &tip);
        *self.tip.get_mut() = tip;
        Ok(replaced)
    }

    /// The history after one more block, which changed the validators.
    ///
    /// # Errors
    /// As [`History::read`].
    pub fn followed(&self, store: &dyn Store) -> Result<Self, StoreError> {
        let mut next = self.fork();
        next.take(store, store.tip().height)?;
        Ok(next)
    }

    /// The height of the first step after a height, and the open elections before it. These are empty if
    /// no other block lies between the steps.
    pub fn step_after(&self, height: Height) -> Option<(Height, Vec<u8>)> {
        let Step { height, before, .. } = self.steps.read().after(height)?.clone();
        Some((height, before.map(|it| it.elections).unwrap_or_default()))
    }

    /// The history after a later block that changed the federation, which comes from a peer and is not in
    /// the store. `elections` are those of [`Self::step_after`]. A copy of both is kept.
    pub fn skip_to(&self, change: &Block, elections: &[u8]) -> Result<Self, SkipError> {
        let height = change.header.height;
        let mut next = self.fork();
        self.verify(change).map_err(|error| SkipError::Undecided(height, error))?;
        self.check_trusted(&change.header)?;
        let not_next = || SkipError::NotNext(height);
        let before = change.header.federation.as_ref().ok_or_else(not_next)?.changed;
        if before > self.tip().changed() && self.rules().skips_ended_elections() {
            next.set_elections(elections, before).map_err(|_| not_next())?;
        }
        // Its header names the federation before it, so nothing but elections can be left out.
        let replaced = next.execute(change).map_err(|_| not_next())?;
        if next.tip().changed() != height || height <= self.tip().changed() {
            return Err(not_next());
        }
        next.write_last_step(change, replaced).then_some(next).ok_or(SkipError::Unwritable(height))
    }

    fn fork(&self) -> Self {
        let epochs = self.epochs.clone();
        let tip = RwLock::new(self.tip());
        let steps = RwLock::new(self.steps.read().clone());
        let copies = self.copies.clone();
        let recoveries = self.recoveries.clone();
        let changes = self.changes.clone();
        let trust = self.trust.clone();
        Self { epochs, tip, steps, copies, recoveries, changes, trust, prunes: self.prunes }
    }

    /// Keeps a copy of the stored block that led from the tip to the federation `after`.
    pub fn keep(&self, block: &Block, after: &FederationTip) {
        let replaced = self.steps.write().add(&block.header, &self.tip(), after);
        self.write_last_step(block, replaced);
    }

    /// Returns false if that fails.
    fn write_last_step(&self, block: &Block, replaced: Option<Step>) -> bool {
        let Some(copies) = &self.copies else { return true };
        let before = self.steps.read().all().last().and_then(|step| step.before.clone());
        let is_kept =
            before.is_none_or(|it| copies.write_checkpoint(&it)) && copies.write_block(block);
        replaced.iter().filter(|_| is_kept && !self.prunes).for_each(|step| copies.remove(step));
        is_kept
    }

    /// Keeps the copies that a crash or an import has left out, and removes those that are no steps. A
    /// store that began with a snapshot gets the blocks of the copies, so that each exists twice.
    pub fn keep_missing(&self, store: &dyn Store) {
        let Some(copies) = &self.copies else { return };
        if store.incomplete_because().is_some() {
            let blocks = copies.heights().into_iter().filter_map(|height| copies.block(height));
            for block in blocks.filter(|block| self.verify(block).is_ok()) {
                // If it cannot be stored now, it comes from a peer like the others.
                let _ = store.repair(&block);
            }
        }
        let steps = self.steps.read().clone();
        let mut is_complete = true;
        for Step { height, before, .. } in steps.all() {
            let lost = before.iter().find(|it| copies.checkpoint(it.height).as_ref() != Some(it));
            is_complete &= lost.is_none_or(|it| copies.write_checkpoint(it));
            if copies.block(*height).is_none()
                && let Ok(Some(block)) = store.block(*height)
            {
                copies.write_block(&block);
            }
        }
        if is_complete {
            copies.retain(steps.all(), self.tip().changed(), self.prunes);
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
                let files =
                    "index/ (with TiKV: tikv.*, tip.pinned and rows)";
                corrupt(height, &format!("{why}: if a peer has all its blocks, remove {files}, so that it joins again"))
            }
            StoreError::Pruned { .. } => {
                let why = format!("{COPIES}/{height} is lost, and the block is pruned");
                corrupt(
                    height,
                    &format!("{why}: copy that file from another node, or start while `retention.backup` has the block"),
                )
            }
            other => other,
        })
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
    pub fn verify(&self, block: &Block) -> Result<(), ChainFault> {
        check_decided(&block.header, &block.certificate, self.at(block.header.height))
    }

    /// Whether it has all changes of the federation before a block.
    pub fn reaches(&self, header: &Header) -> bool {
        header.federation.as_ref().is_none_or(|link| link.changed <= self.tip.read().changed())
    }

    /// The validators that vote on the block at a height.
    pub fn at(&self, height: Height) -> &Arc<ValidatorSet> {
        &self.epoch_at(height).set
    }

    fn epoch_at(&self, height: Height) -> &Epoch {
        self.epochs.iter().rev().find(|epoch| epoch.made < height).unwrap_or(&self.epochs[0])
    }

    /// The protocol of the next block.
    pub fn protocol(&self) -> u16 {
        self.tip.read().protocol()
    }

    /// The rules of the next block.
    pub fn rules(&self) -> Protocol {
        self.tip.read().rules()
    }

    /// The rules of the block at a height.
    pub fn rules_at(&self, height: Height) -> Protocol {
        self.epoch_at(height).rules
    }

    /// The epoch of the next block.
    pub fn epoch(&self) -> &Epoch {
        self.epochs.last().expect("there is at least one")
    }

    /// The elections that changed the validators, the newest first, each with the height of its last
    /// vote.
    pub fn concluded(&self) -> impl Iterator<Item = (Height, &Election)> {
        let epochs = self.epochs.iter().rev();
        epochs.flat_map(|epoch| epoch.elections.iter().rev().map(|election| (epoch.made, election)))
    }

    /// The block that removed the validator which the last change took out. It is the last one that this member may
    /// read. `None` without such a member, and while an election proposes to admit it again.
    pub fn removal(&self) -> Option<Height> {
        let tip = self.tip.read();
        let key = tip.record().left()?.validator.member_key;
        let mut proposed = tip.record().elections().iter().map(|it| &it.change.validator);
        if proposed.any(|validator| validator.member_key == key && validator.power > 0) {
            return None;
        }
        let lacks_it =
            |epoch: &&Epoch| epoch.set.validators().iter().all(|it| it.member_key != key);
        self.epochs.iter().rev().take_while(lacks_it).last().map(|epoch| epoch.made)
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
    pub fn set_tip(&self, tip: FederationTip) {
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
    use cairn_store::{memory::MemoryStore, testing::Federation};

    use super::*;

    #[test]
    fn a_peer_cannot_pass_another_block_off_as_a_change() {
        let federation = Federation::new(4);
        let history = History::founded(&federation.genesis);
        let mut block = (*federation.commit(&MemoryStore::new(&federation.genesis), &[])).clone();
        assert!(matches!(history.skip_to(&block, &[]), Err(SkipError::NotNext(_))));
        block.certificate.signatures.truncate(2);
        assert!(matches!(history.skip_to(&block, &[]), Err(SkipError::Undecided(Height(1), _))));
    }
}
