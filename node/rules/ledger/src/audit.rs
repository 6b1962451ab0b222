//! Verifies a whole ledger from the first block to the last, given only its genesis.
//!
//! For each block the audit verifies the certificate, parses every transaction, verifies its
//! signatures, executes it on the state after the previous block, and compares the result with the
//! signed header. Of an [erased](crate::erasure) transaction it checks the mark, the inputs and the amounts, but
//! neither id nor signatures nor schema.

mod prepared;

use std::{collections::HashMap, convert::Infallible, sync::Arc};

pub use self::prepared::PreparedBlock;
use crate::{
    block::{self, Block, BlockReference, HeaderFault, Place, Tip},
    cores::{Cores, OneCore},
    digest::Frontier,
    election::Electorate,
    encoding::DecodeError,
    erasure::{Claims, Erasable, FalseMark, Mark},
    execution::{Candidate, Decisions, committed, decide},
    federation::FederationTip,
    genesis::Genesis,
    ids::{OutputReference, TransactionId},
    protocol::Protocol,
    refusal::Refusal,
    rules::{OutputState, Reads, View},
    state::{Changes, RowSum, StateHash},
    transaction::Parsed,
    validator_set::ValidatorSet,
    vote::CertificateError,
    work::Meter,
};

/// Why a block is not the valid next block of this ledger.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AuditError {
    /// The bytes do not decode as a block.
    #[error(transparent)]
    Malformed(#[from] DecodeError),
    /// The certificate does not verify.
    #[error("the certificate of block {height}: {error}")]
    Certificate {
        /// The height of the block.
        height: u64,
        /// What is wrong with the certificate.
        error: CertificateError,
    },
    /// The header does not follow from the previous block, or executing the block gives another
    /// result.
    #[error("block {height}: {fault}")]
    Fault {
        /// The height of the block.
        height: u64,
        /// What is wrong with the header.
        fault: HeaderFault,
    },
    /// Data is missing without an erasure.
    #[error(transparent)]
    Mark(#[from] FalseMark),
}

/// Counts of what was verified so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// Number of blocks, each with a valid certificate.
    pub blocks: u64,
    /// Number of committed transactions.
    pub committed: u64,
    /// Number of refused transactions.
    pub refused: u64,
    /// Number of valid transaction signatures.
    pub signatures: u64,
}

/// Counts of the transactions that could not be checked again, because data is erased. [`Totals`] includes them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ErasedTotals {
    /// Number of committed transactions whose id, signatures and schema only the certificate proves.
    pub committed: u64,
    /// Number of refusals that only the certificate proves.
    pub refused: u64,
    /// Number of committed erasures.
    pub erasures: u64,
    /// Number of marks without proof, whose erasure a recovery may have taken back.
    pub abandoned: u64,
}

/// Verifies blocks in height order. [`Audit::check`] keeps the state in memory; with [`Audit::check_on`] the caller
/// keeps it.
#[derive(Debug)]
pub struct Audit {
    federation: FederationTip,
    electorate: Electorate,
    tip: Tip,
    /// The hash of the state. It always includes the past ([`StateHash::with_past`]), although headers commit to that
    /// only from protocol 4 on: a chain may be upgraded, and its root then covers all blocks from the first one.
    state: StateHash,
    /// The rows of the blocks that [`Audit::check`] has verified.
    rows: View,
    totals: Totals,
    erased: ErasedTotals,
    claims: Claims,
}

impl Audit {
    /// Starts before the first block of the chain.
    pub fn new(genesis: Arc<Genesis>) -> Self {
        let state = StateHash::default().with_past(RowSum::default(), Frontier::default());
        let state_root = state_for_protocol(&state, genesis.rules()).root();
        let tip = Tip { state_root, ..Tip::genesis(genesis.chain()) };
        Self {
            electorate: Electorate::of(&genesis),
            federation: FederationTip::founded(&genesis),
            tip,
            state,
            rows: View::default(),
            totals: Totals::default(),
            erased: ErasedTotals::default(),
            claims: Claims::default(),
        }
    }

    /// The tip that the next block must extend.
    pub fn tip(&self) -> &Tip {
        &self.tip
    }

    /// The recoveries so far. Only member keys have signed them.
    pub fn recoveries(&self) -> &[BlockReference] {
        self.federation.recoveries()
    }

    /// Counts of what was verified so far.
    pub fn totals(&self) -> Totals {
        self.totals
    }

    /// Counts of what could not be checked again.
    pub fn erased(&self) -> ErasedTotals {
        ErasedTotals {
            erasures: self.claims.erasures() as u64,
            abandoned: self.claims.abandoned() as u64,
            ..self.erased
        }
    }

    /// The marks that name an erasure above the last block. The audit has not yet seen why their data is missing.
    pub fn open_marks(&self) -> impl Iterator<Item = (Place, Mark)> {
        self.claims.open()
    }

    /// The transactions that lack their data, although no erasure up to the last block covers them.
    pub fn unproven(&self) -> impl Iterator<Item = (Place, &Erasable)> {
        self.claims.unproven()
    }

    /// The rules of the next block.
    pub fn rules(&self) -> Protocol {
        self.federation.rules()
    }

    /// The federation that votes on the next block.
    pub fn federation(&self) -> &FederationTip {
        &self.federation
    }

    /// The validators that certify the next block.
    pub fn voters(&self) -> &Arc<ValidatorSet> {
        self.federation.set()
    }

    /// Verifies the next block, given in its binary form. Returns the block and its state changes.
    ///
    /// # Errors
    /// The first check that fails. The audit cannot continue after an error.
    ///
    /// # Panics
    /// When [`Audit::check_on`] has verified an earlier transaction.
    pub fn check(&mut self, bytes: &[u8]) -> Result<(Block, Changes), AuditError> {
        assert_eq!(self.rows.transactions.len() as u64, self.totals.committed, "the state is here");
        let prepared = PreparedBlock::new(&OneCore, bytes, self.voters())?;
        let rows = std::mem::take(&mut self.rows);
        let read = |reads: &Reads| Ok::<_, Infallible>(select_rows(&rows, reads));
        let Ok(checked) = self.check_on(&OneCore, prepared, read);
        self.rows = rows;
        let (block, changes) = checked?;
        self.rows.transactions.extend(changes.committed.iter().map(|(id, _)| (*id, true)));
        for (output, row) in &changes.created {
            self.rows.outputs.insert(*output, OutputState::Unspent(row.clone()));
        }
        // The state keeps an entry of the registry as a spent output, whose spender is the value.
        for (output, spender) in changes.spent.iter().chain(&changes.entries) {
            self.rows.outputs.insert(*output, OutputState::Spent(*spender));
        }
        Ok((block, changes))
    }

    /// Verifies the next block on a state that the caller keeps. `read` returns its rows after all earlier blocks.
    ///
    /// # Errors
    /// The outer error is that of `read`, and says nothing about the block. The audit cannot continue after either
    /// error.
    pub fn check_on<E>(
        &mut self,
        cores: &impl Cores,
        prepared: PreparedBlock,
        mut read: impl FnMut(&Reads) -> Result<View, E>,
    ) -> Result<Result<(Block, Changes), AuditError>, E> {
        if let Err(error) = self.check_certified(&prepared) {
            return Ok(Err(error));
        }
        let mut unspent = HashMap::new();
        let read = |reads: &Reads| {
            let view = read(reads)?;
            for (output, state) in &view.outputs {
                if let OutputState::Unspent(row) = state {
                    unspent.insert(*output, Holding { asset: row.asset, amount: row.amount });
                }
            }
            Ok(view)
        };
        let time_ms = prepared.block.header.time_ms;
        // Unlike a voter, the audit does not limit the steps of a block, because erased transactions would give another
        // count than the voters had (see `crate::work`).
        let decisions =
            decide(read, &self.electorate, time_ms, &prepared.candidates, Meter::unlimited())?
                .expect("the meter has no limit");
        Ok(self.check_executed(cores, prepared, &decisions, &unspent))
    }

    fn check_certified(&mut self, prepared: &PreparedBlock) -> Result<(), AuditError> {
        let header = &prepared.block.header;
        let height = header.height.0;
        // The voters compared the header's time with their clocks when they voted. Here only its
        // order counts, so the header's own time stands in for the clock.
        block::follows(&self.tip, header, header.time_ms)
            .map_err(|fault| AuditError::Fault { height, fault })?;
        prepared
            .check_certificate(self.voters())
            .map_err(|error| AuditError::Certificate { height, error })?;
        Ok(self.claims.note(&prepared.block)?)
    }

    fn check_executed(
        &mut self,
        cores: &impl Cores,
        PreparedBlock { block, candidates, .. }: PreparedBlock,
        decisions: &Decisions,
        unspent: &HashMap<OutputReference, Holding>,
    ) -> Result<(Block, Changes), AuditError> {
        let header = &block.header;
        let outcomes = &decisions.outcomes;
        let fault = |fault| AuditError::Fault { height: header.height.0, fault };
        // The header's root commits to the outcomes, so this compares the recorded outcomes too.
        block::check_outcomes(cores, header, &candidates, outcomes).map_err(fault)?;
        let mut changes = decisions.changes(cores, &candidates, self.state.clone());
        if !is_supply_conserved(unspent, committed(&candidates, outcomes), &changes) {
            return Err(fault(HeaderFault::Outcome("supply")));
        }
        let Some(federation) = self.federation.follow(header, committed(&candidates, outcomes))
        else {
            return Err(fault(HeaderFault::Outcome("federation")));
        };

        self.add_to_totals(&candidates, changes.committed.len());
        self.state = changes.state;
        self.state.end_block(header.id());
        // The next header commits to this state, so the protocol of the next block decides what the root covers.
        changes.state = state_for_protocol(&self.state, federation.rules());
        self.tip = Tip::after(header, changes.state.root());
        self.electorate = federation.electorate();
        self.federation = federation;
        Ok((block, changes))
    }

    fn add_to_totals(&mut self, candidates: &[Candidate], committed: usize) {
        self.totals.blocks += 1;
        self.totals.committed += committed as u64;
        self.totals.refused += (candidates.len() - committed) as u64;
        for candidate in candidates {
            match candidate {
                Candidate::Admitted(transaction) if transaction.is_erased => {
                    self.erased.committed += 1
                }
                Candidate::Admitted(transaction) => {
                    self.totals.signatures += transaction.signatures() as u64
                }
                Candidate::Refused { refusal: Refusal::Certified(_), .. } => {
                    self.erased.refused += 1
                }
                Candidate::Refused { .. } => {}
            }
        }
    }
}

/// The shares in an unspent output.
struct Holding {
    asset: TransactionId,
    amount: u64,
}

/// Whether the unspent shares of each asset change by the shares that a block issues, less those that it withdraws.
/// `unspent` has the outputs of the earlier state that the block reads.
fn is_supply_conserved<'a>(
    unspent: &HashMap<OutputReference, Holding>,
    committed: impl Iterator<Item = &'a Parsed>,
    changes: &Changes,
) -> bool {
    // For each asset: the change of its unspent shares, less the change that the transactions account for.
    let mut excess: HashMap<TransactionId, i128> = HashMap::new();
    let mut add = |asset: TransactionId, amount: i128| *excess.entry(asset).or_default() += amount;
    for transaction in committed {
        let asset = transaction.asset();
        let outputs = transaction.outputs();
        if transaction.operation().makes_asset() {
            for output in outputs {
                add(asset, -i128::from(output.amount));
            }
        }
        if let Some(withdrawn) = transaction.withdrawn() {
            add(asset, outputs[withdrawn.index as usize].amount.into());
        }
    }
    let mut created: HashMap<_, _> =
        changes.created.iter().map(|(output, row)| (output, row)).collect();
    for (output, _) in &changes.spent {
        // An output that the block creates and spends cancels out.
        if created.remove(output).is_some() {
            continue;
        }
        let Some(holding) = unspent.get(output) else { return false };
        add(holding.asset, -i128::from(holding.amount));
    }
    for row in created.values() {
        add(row.asset, row.amount.into());
    }
    excess.values().all(|amount| *amount == 0)
}

/// The part of a state that the headers of a protocol commit to.
fn state_for_protocol(state: &StateHash, protocol: Protocol) -> StateHash {
    if protocol.commits_to_past() { state.clone() } else { state.without_past() }
}

/// Answers `reads` from the rows of a whole state.
fn select_rows(rows: &View, reads: &Reads) -> View {
    let is_committed = |id| rows.transactions.contains_key(id);
    let state = |output| rows.outputs.get(output).cloned().unwrap_or(OutputState::Unknown);
    View {
        transactions: reads.transactions.iter().map(|id| (*id, is_committed(id))).collect(),
        outputs: reads.outputs.iter().map(|output| (*output, state(output))).collect(),
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::{
        block::{Body, HeaderDraft},
        execution::{
            candidates,
            tests::{create, key, transfer},
        },
        genesis::tests::founders,
        ids::Position,
        signature::SigningKey,
        transaction::{
            Operation,
            build::{self, Share, Spend},
        },
        vote::tests::certify,
    };

    /// A ledger of three blocks: an asset; its transfer and a double spend; bytes that are no
    /// transaction.
    pub(crate) fn ledger() -> (Arc<Genesis>, Vec<Vec<u8>>) {
        let alice = key(1);
        let bob = key(2);
        let asset = create(&alice, &[5], 1);
        let id = crate::transaction::claimed_id(&asset).unwrap();
        let spent = OutputReference { transaction: id, index: 0 };
        let first = transfer(&alice, id, &[spent], &[(bob.public(), 5)]);
        let second = transfer(&alice, id, &[spent], &[(alice.public(), 5)]);
        blocks_of([vec![asset], vec![first, second], vec![Arc::from(&b"{}"[..])]])
    }

    fn blocks_of<const N: usize>(bodies: [Body; N]) -> (Arc<Genesis>, Vec<Vec<u8>>) {
        let (genesis, keys) = founders(4);
        let genesis = Arc::new(genesis);
        let mut audit = Audit::new(Arc::clone(&genesis));
        let mut blocks = Vec::new();
        for (body, at) in bodies.into_iter().zip(1..) {
            let candidates = candidates(&body, |_| None);
            let read = |reads: &Reads| Ok::<_, Infallible>(select_rows(&audit.rows, reads));
            let Ok(decisions) = decide(read, &audit.electorate, 0, &candidates, Meter::unlimited());
            let outcomes = decisions.unwrap().outcomes;
            let draft = HeaderDraft {
                tip: &audit.tip,
                order_to: Position(at),
                federation: None,
                proposer: 0,
                now_ms: at * 1000,
            };
            let header = block::build_header(&OneCore, draft, &candidates, &outcomes);
            let certificate = certify(&genesis, &keys, &[0, 1, 2], header.height, header.id());
            let block = Block { header, body, outcomes, certificate };
            let bytes = block.encode(4);
            audit.check(&bytes).unwrap();
            blocks.push(bytes);
        }
        (genesis, blocks)
    }

    #[test]
    fn a_valid_ledger_passes_and_its_totals_are_counted() {
        let (genesis, blocks) = ledger();
        let mut audit = Audit::new(genesis);
        for block in &blocks {
            audit.check(block).unwrap();
        }
        let wanted = Totals { blocks: 3, committed: 2, refused: 2, signatures: 3 };
        assert_eq!(audit.totals(), wanted);
    }

    #[test]
    fn elections_and_votes_are_executed_again() {
        let member = |at: u8| SigningKey::from_seed([at + 129; 32]);
        let electorate = Electorate::of(&founders(4).0);
        let operation = Operation::ChainMigrationElection;
        let called = build::election(operation, "null", &electorate, &member(0)).unwrap();
        let election = crate::transaction::claimed_id(&called).unwrap();
        let vote = |at: u8| -> Arc<[u8]> {
            let output = OutputReference { transaction: election, index: at.into() };
            let spend = Spend::of(member(at).public(), output);
            let yes = [Share::vote_for(election, 1)];
            build::vote(election, &[spend], &yes, &[&member(at)]).unwrap().into()
        };
        let bodies = [vec![called.into(), vote(0)], vec![vote(1), vote(2)], vec![vote(3)]];
        let (genesis, blocks) = blocks_of(bodies);
        let mut audit = Audit::new(genesis);
        for block in &blocks {
            audit.check(block).unwrap();
        }
        // Two of four validators may vote yes; a third vote could conclude the election.
        let wanted = Totals { blocks: 3, committed: 3, refused: 2, signatures: 5 };
        assert_eq!(audit.totals(), wanted);
    }

    #[test]
    fn a_ledger_with_any_byte_changed_fails() {
        let (genesis, blocks) = ledger();
        for (at, block) in blocks.iter().enumerate() {
            for byte in 0..block.len() {
                let mut audit = Audit::new(Arc::clone(&genesis));
                for sound in &blocks[..at] {
                    audit.check(sound).unwrap();
                }
                let mut changed = block.clone();
                changed[byte] ^= 1;
                assert!(audit.check(&changed).is_err(), "block {at}, byte {byte}");
            }
        }
    }

    #[test]
    fn a_certificate_counts_only_for_the_voters_of_its_height() {
        let (genesis, blocks) = ledger();
        let mut others = genesis.validators().to_vec();
        others[0].power = 100;
        let others = Arc::new(genesis.set().with(others).unwrap());
        for (signers, is_valid) in [(&[0][..], false), (&[1, 2, 3], true)] {
            let mut block = Block::decode(&blocks[0], 4).unwrap();
            block.certificate =
                certify(&genesis, &founders(4).1, signers, block.header.height, block.header.id());
            assert_eq!(block.certificate.verify_header(&block.header, &others).is_ok(), !is_valid);
            let prepared = PreparedBlock::new(&OneCore, &block.encode(4), &others).unwrap();
            assert_eq!(
                Audit::new(Arc::clone(&genesis)).check_certified(&prepared).is_ok(),
                is_valid
            );
        }
    }

    #[test]
    fn missing_repeated_and_reordered_blocks_are_detected() {
        let (genesis, blocks) = ledger();
        for order in [&[1, 0, 2][..], &[0, 2], &[0, 0], &[0, 1, 1]] {
            let mut audit = Audit::new(Arc::clone(&genesis));
            let all = order.iter().try_for_each(|at| audit.check(&blocks[*at]).map(|_| ()));
            assert!(all.is_err(), "{order:?}");
        }
    }
}
