//! Stands in for the tasks of the direct path: the mempool, the lines to the peers, the checks and the log.

use std::collections::BTreeMap;

use cairn_consensus::direct::{Action, BatchId, LIFETIME, Note, Origin, SignedBatch, sequence_of};
use cairn_ledger::execution::candidates;
use cairn_order::Batch;

use super::*;
use crate::{
    federation::member_key,
    links::Orders,
    under_test::chain::deterministic::{CheckedBatch, DirectEvent},
};

/// A batch that a proposer has held for so long is due, whatever it has waited for.
const DUE_MS: u64 = 110;

/// What a process knows of batches, apart from its chain.
#[derive(Default)]
pub(super) struct Batches {
    pub(super) has_log: bool,
    is_run_long: bool,
    /// The position up to which it has read the log.
    read: u64,
    /// The batches that its chain has taken and that are in no block, and when each came.
    held: BTreeMap<BatchId, (Arc<SignedBatch>, u64)>,
    /// The batches of its last proposal.
    pub(super) proposed: Vec<BatchId>,
}

impl Batches {
    pub(super) fn new(network: &mut Network) -> Self {
        let has_log = match network.faults.lasting.orders {
            Orders::Log => true,
            Orders::Direct => false,
            Orders::Changing => network.random.permille(500),
        };
        Self { has_log, ..Self::default() }
    }
}

impl Node {
    pub(crate) fn has_work(&self) -> bool {
        !self.pending.is_empty() || self.process.as_ref().is_some_and(|it| it.chain.has_work())
    }

    /// Signs transactions as a batch of this node.
    pub(crate) fn sign(&self, transactions: Body, scene: &mut Scene<'_>) -> Arc<SignedBatch> {
        // A liar calls its batches alone while others send.
        let is_alone = scene.invariants.byzantine == Some(self.me)
            || self.process.as_ref().is_some_and(|it| it.batches.is_run_long);
        let origin = Origin {
            validator: self.index(),
            height: self.stored,
            sequence: sequence_of(scene.network.next_sequence(), is_alone),
            previous: self.pending.last().map(|batch| batch.id()),
        };
        let chain = self.roster.set.chain();
        Arc::new(SignedBatch::sign(chain, &member_key(self.me), origin, transactions))
    }

    /// Takes transactions from clients.
    pub(crate) fn submit(&mut self, transactions: Body, scene: &mut Scene<'_>) {
        let batch = self.sign(transactions, scene);
        self.pending.push(Arc::clone(&batch));
        if self.process.as_ref().is_some_and(|it| it.batches.has_log) && !batch.origin().is_alone()
        {
            scene.network.at(0, Event::Reference { node: self.me, batch: batch.id() });
        }
        let checked = candidates(batch.transactions(), |bytes| scene.invariants.known(bytes));
        self.hold(&batch, scene);
        self.handle_direct(DirectEvent::Own(batch, checked), scene);
    }

    /// The mempool outlives an epoch, and clients outlive a process.
    pub(super) fn submit_again(&mut self, scene: &mut Scene<'_>) {
        for batch in self.pending.drain(..).filter(|batch| !batch.transactions().is_empty()) {
            scene
                .network
                .at(1, Event::Append(Batch { transactions: batch.transactions().clone() }));
        }
    }

    fn handle_direct(&mut self, event: DirectEvent, scene: &mut Scene<'_>) {
        self.write_diary("in", &event, scene);
        self.handle(ChainEvent::Direct(event), scene);
    }

    fn hold(&mut self, batch: &Arc<SignedBatch>, scene: &Scene<'_>) {
        if let Some(process) = &mut self.process {
            process.batches.held.insert(batch.id(), (Arc::clone(batch), scene.network.now_ms));
        }
    }

    /// Handles a batch from a peer, which may have other validators.
    pub(crate) fn batch(&mut self, from: Peer, batch: Arc<SignedBatch>, scene: &mut Scene<'_>) {
        let index = usize::from(batch.origin().validator);
        let is_valid = !scene.network.faults.changes && index < self.roster.set.validators().len()
            || SignedBatch::verify(batch.bytes().clone(), &self.roster.set).is_ok();
        if is_valid {
            self.handle_direct(DirectEvent::Batch(self.roster.index(from), batch), scene);
        }
    }

    pub(crate) fn note(&mut self, from: Peer, note: Note, scene: &mut Scene<'_>) {
        self.handle_direct(DirectEvent::Note(self.roster.index(from), note), scene);
    }

    pub(crate) fn check(&mut self, batch: &Arc<SignedBatch>, scene: &mut Scene<'_>) {
        let checked = candidates(batch.transactions(), |bytes| scene.invariants.known(bytes));
        let checked = CheckedBatch { id: batch.id(), candidates: checked };
        self.handle_direct(DirectEvent::Checked(vec![checked]), scene);
    }

    /// Reads the references in the log, from its beginning after each start.
    pub(super) fn read_references(&mut self, scene: &mut Scene<'_>) {
        let batches = &mut self.process.as_mut().expect("it is up").batches;
        if batches.has_log {
            let after = std::mem::replace(&mut batches.read, self.log_end);
            let entries = scene.log.read(self.me, after, self.log_end);
            let all = entries.iter().flat_map(|entry| &entry.batch.transactions);
            let references = all.filter_map(|bytes| BatchId::from_reference(bytes)).collect();
            self.handle_direct(DirectEvent::Ordered(references), scene);
        }
    }

    pub(super) fn act(&mut self, action: Action, scene: &mut Scene<'_>) {
        let from = self.me;
        let life = self.life;
        let is_liar = scene.invariants.byzantine == Some(from);
        match action {
            Action::Note(to, note) => {
                if let Note::Contents(_, batches) = &note {
                    self.check_shares(batches, scene);
                }
                let note = if is_liar { byzantine::note(note, scene.network) } else { note };
                let to = self.roster.node(to);
                scene.network.send(from, to, Event::Note { to, from, note });
            }
            Action::Batch(to, batch) | Action::WantedBatch(to, batch) => {
                let to = self.roster.node(to);
                if is_liar {
                    byzantine::send_batch([from, to], batch, scene.network)
                } else {
                    scene.network.send(from, to, Event::Batch { to, from, batch })
                }
            }
            Action::Check(batch) => {
                self.hold(&batch, scene);
                let takes = scene.network.random.below(4);
                scene.network.at(takes, Event::Check { node: from, life, batch });
            }
            // Checks take a moment only.
            Action::CheckFirst(_) => {}
            Action::Ended(id) | Action::Oversized(id) => {
                for batch in self.pending.extract_if(.., |batch| batch.id() == id) {
                    if !scene.invariants.has_decided(&batch) {
                        let transactions = batch.transactions().clone();
                        scene.network.at(1, Event::Append(Batch { transactions }));
                    }
                }
            }
            // The clients of the simulation never fill a window.
            Action::Window(_) => {}
            Action::LongRun(is_long) => {
                if let Some(process) = &mut self.process {
                    process.batches.is_run_long = is_long;
                }
            }
            Action::EmptyBatch => scene.network.at(0, Event::EmptyBatch { node: from, life }),
        }
    }

    /// Checks that a new block has a batch of each origin whose batches are due here.
    fn check_shares(&mut self, proposed: &[BatchId], scene: &Scene<'_>) {
        let Process { batches, started_at, .. } = self.process.as_mut().expect("it is up");
        batches.proposed = proposed.to_vec();
        let mut of_origin = BTreeMap::<_, Vec<_>>::new();
        let held = batches.held.values();
        for (batch, came) in held.filter(|(it, _)| Some(it.id()) != scene.invariants.oversized) {
            of_origin.entry(batch.origin().validator).or_default().push((batch, came));
        }
        for (origin, held) in of_origin {
            let are_due = held.iter().all(|(batch, came)| {
                *came + DUE_MS < scene.network.now_ms
                    && (*started_at..=self.seen).contains(&batch.origin().height)
            });
            let has_share = held.iter().any(|(batch, _)| proposed.contains(&batch.id()));
            assert!(has_share || !are_due, "validator {} left {origin} out of its block", self.me);
        }
    }

    /// Forgets the batches that a stored block has, or that are too old.
    pub(super) fn forget_batches(&mut self, block: &Block) {
        let Some(process) = &mut self.process else { return };
        let height = block.header.height;
        let body = block.body.iter().collect::<HashSet<_>>();
        let has_erased = |bytes: &[u8]| {
            block.marks().any(|(index, mark)| {
                cairn_ledger::erasure::erased_form(bytes, &block.outcomes[index as usize], mark)
                    .is_ok_and(|form| body.contains(&form))
            })
        };
        process.batches.held.retain(|_, (batch, _)| {
            let made = batch.origin().height;
            let is_in = made < height
                && batch.transactions().iter().all(|it| body.contains(it) || has_erased(it));
            !is_in && height.0 < made.0.saturating_add(LIFETIME.into())
        });
    }
}
