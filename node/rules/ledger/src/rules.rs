//! Validation against the state: which rows a transaction needs, then the checks on these rows.
//!
//! [`Checker::check`] is the entry. Each submodule adds the checks of one subject to [`Checker`]. The *terms* of a
//! transaction are the members of `metadata.$cairn`; `docs/reference/terms.md` specifies them.
//!
//! The order of the checks is part of the protocol: a block records the first refusal, and each read of the registry
//! counts toward the [`crate::work`] of the block.
//!
//! `planted!(..)` is false in the product. Tests switch such a bug on, to prove that they would find it.

mod allowances;
mod authority;
mod creation;
mod custody;
mod editors;
mod erasures;
mod exempt;
mod groups;
mod links;
mod lots;
mod metadata;
mod motions;
mod moves;
mod notices;
mod policies;
mod receivers;
mod records;
mod refunds;
mod registers;
mod signers;
mod splits;
mod transfer;
mod versions;
mod voting;

use std::collections::HashMap;

use crate::{
    condition::Fingerprint,
    election::{self, Electorate},
    ids::{OutputReference, PublicKey, TransactionId},
    protocol::Protocol,
    refusal::{Refusal, Rule},
    registry::{self, Registry},
    terms::Subject,
    transaction::{
        Declaration, Operation, Parsed, refusal_in_protocol_1, refusal_of_terms,
        refusal_without_reserved_name,
    },
    work::ENTRY_STEPS,
};

/// The field that has the signers of a CREATE.
pub(crate) const SIGNERS: &str = "inputs[0].owners_before";

/// The index of the input whose signers count. A CREATE has no other input, and neither has the TRANSFER of a record.
const FIRST_INPUT: usize = 0;

/// The members of the group of a transaction that is in none.
const NO_GROUP: &[&Parsed] = &[];

/// An unspent output as the state stores it: the fields that checking a spender needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutputRow {
    /// The asset of which the output holds a share.
    pub asset: TransactionId,
    /// The number of shares.
    pub amount: u64,
    /// The condition that a spender must fulfil.
    pub condition: Fingerprint,
    /// The listed owners. By the strict rules the `owners_before` of a spender must be these.
    pub owners: Box<[PublicKey]>,
}

impl OutputRow {
    /// Whether its owners are exactly these keys, in any order. `keys` has no duplicates.
    fn is_owned_by(&self, keys: &[PublicKey]) -> bool {
        keys.len() == self.owners.len() && keys.iter().all(|key| self.owners.contains(key))
    }
}

/// The state of an output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OutputState {
    /// It does not exist, or the transaction that would have created it was refused.
    Unknown,
    /// It can be spent.
    Unspent(OutputRow),
    /// It was spent by this transaction.
    Spent(TransactionId),
}

/// The read set: the keys of all rows that checking some transactions needs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reads {
    /// Transactions whose existence is checked: the checked ones themselves, those that their inputs refer to, the
    /// assets that statements are about, and the targets of erasures.
    pub transactions: Vec<TransactionId>,
    /// Outputs whose state is needed, and keys of the [`Registry`], whose entries are stored as spent outputs.
    pub outputs: Vec<OutputReference>,
}

/// The rows of a [`Reads`], all as of one height. Access to a row that was not requested is a bug
/// and panics.
#[derive(Clone, Debug, Default)]
pub struct View {
    /// Whether each transaction is committed.
    pub transactions: HashMap<TransactionId, bool>,
    /// The state of each output.
    pub outputs: HashMap<OutputReference, OutputState>,
}

/// Adds the rows that checking `transaction` needs to `reads`. The [`Registry`] may read further ones.
pub fn reads(transaction: &Parsed, electorate: &Electorate, reads: &mut Reads) {
    reads.transactions.push(transaction.id());
    for spent in spent_outputs(transaction) {
        reads.transactions.push(spent.transaction);
        reads.outputs.push(spent);
    }
    if electorate.rules().delegates_signing() {
        signers::add_reads(transaction, reads);
        transaction.allowance_use().into_iter().for_each(|used| allowances::add_reads(used, reads));
    }
    if let Some(reserved) = transaction.reserved() {
        reads.outputs.extend(reserved.exclusive_keys());
        moves::add_reads(transaction, reads);
        registers::add_reads(transaction, reserved, reads);
        if let Some(Subject::Asset(asset)) = reserved.terms.about {
            reads.transactions.push(asset);
        }
        if let Some(Declaration::Erasure(erasure)) = transaction.declaration() {
            erasures::add_reads(erasure, reads);
        }
    }
    if !transaction.operation().makes_asset() && electorate.rules().has_terms() {
        reads.outputs.push(registry::kind_key(transaction.asset()));
    }
    if transaction.operation() == Operation::Vote {
        reads.outputs.extend(electorate.ballots(transaction.asset()));
    }
}

/// The outputs that the inputs of a transaction refer to.
pub(crate) fn spent_outputs(transaction: &Parsed) -> impl Iterator<Item = OutputReference> + '_ {
    transaction.inputs().iter().filter_map(|input| input.spends)
}

/// The conditions of the outputs of a TRANSFER, without the output that it retires.
fn unretired_conditions(transaction: &Parsed) -> impl Iterator<Item = Fingerprint> + '_ {
    let retired = transaction.retired().map(|output| output.index);
    (0..)
        .zip(transaction.outputs())
        .filter(move |(index, _)| Some(*index) != retired)
        .map(|(_, output)| output.condition.fingerprint())
}

/// How many of these keys have signed an input.
fn count_signers(transaction: &Parsed, input: usize, keys: &[PublicKey]) -> usize {
    keys.iter().filter(|key| transaction.signers(input).any(|signer| signer == *key)).count()
}

/// Whether a TRANSFER has the term `revision`.
fn is_revision(transaction: &Parsed) -> bool {
    transaction.register_terms().is_some_and(|terms| terms.revision.is_some())
}

/// Whether the authority of a class signs a TRANSFER, in place of the owners.
fn is_act_of_authority(transaction: &Parsed) -> bool {
    transaction.register_terms().is_some_and(|terms| terms.authority.is_some())
}

impl View {
    fn is_committed(&self, id: &TransactionId) -> bool {
        *self.transactions.get(id).unwrap_or_else(|| panic!("the row of {id:?} was not requested"))
    }

    pub(crate) fn output(&self, output: &OutputReference) -> &OutputState {
        self.outputs
            .get(output)
            .unwrap_or_else(|| panic!("the row of {output:?} was not requested"))
    }
}

/// The refusal of bytes whose parsing or signatures failed with `refusal`, by the protocol in force.
pub fn refusal_of(bytes: &[u8], refusal: Refusal, electorate: &Electorate) -> Refusal {
    refusal_in_earlier_protocol(bytes, electorate).unwrap_or(refusal)
}

/// The refusal of a transaction that only a later protocol can parse.
#[inline]
pub fn refusal_until_upgrade(transaction: &Parsed, electorate: &Electorate) -> Option<Refusal> {
    if electorate.rules().includes(transaction.earliest_protocol()) {
        return None;
    }
    refusal_in_earlier_protocol(transaction.bytes(), electorate)
}

/// The refusal that the parser of the protocol in force gives, if that is an earlier protocol and refuses the bytes.
///
/// This program parses by the newest rules. But a block records the refusal, so it must be the one that a validator
/// with an older program computes.
fn refusal_in_earlier_protocol(bytes: &[u8], electorate: &Electorate) -> Option<Refusal> {
    let protocol = electorate.rules();
    if protocol == Protocol::NEWEST {
        return None;
    }
    if protocol.has_terms() {
        return refusal_of_terms(bytes, protocol);
    }
    if electorate.is_protocol_1()
        && let Some(refusal) = refusal_in_protocol_1(bytes)
    {
        return Some(refusal);
    }
    refusal_without_reserved_name(bytes).or_else(|| refusal_of_terms(bytes, protocol))
}

/// The time of a check, in milliseconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Time {
    /// The time that the chain has reached: no later block has an earlier one. Only this time makes a transaction
    /// expire, so `EXPIRED` is final even when admission answers it.
    pub reached_ms: u64,
    /// The time that the deciding block will probably have.
    pub expected_ms: u64,
}

impl Time {
    /// The time of the block that is executed.
    pub fn of_block(time_ms: u64) -> Self {
        Self { reached_ms: time_ms, expected_ms: time_ms }
    }
}

/// Checks transactions against the state. Its methods panic when the view lacks a row that [`reads`] adds.
pub struct Checker<'c, 'r> {
    /// The validators and the protocol.
    pub electorate: &'c Electorate,
    /// The registry of the state.
    pub registry: &'c mut Registry<'r>,
    /// The time against which deadlines are checked.
    pub time: Time,
}

impl Checker<'_, '_> {
    /// Checks one transaction. A member of a group is refused, because it is alone.
    ///
    /// First come the checks of BigchainDB, in its order and with its texts, then those that Cairn
    /// adds.
    ///
    /// This function verifies no signature: the caller does. A block records an invalid signature without calling it.
    /// The API follows BigchainDB, and reports an invalid signature only if this check passes. Elections are the
    /// exception: if `Parsed::unsigned_input` names an input, this check refuses that before it looks at the proposer.
    pub fn check(&mut self, view: &View, transaction: &Parsed) -> Result<(), Refusal> {
        self.check_committable(view, transaction)?;
        if transaction.group().is_some() {
            return Err(groups::incomplete_group());
        }
        self.check_operation(view, transaction)?;
        self.check_with_members(view, transaction, NO_GROUP)
    }

    /// Checks a transaction without regard to its group. That is not enough to commit it.
    pub fn check_member(&mut self, view: &View, transaction: &Parsed) -> Result<(), Refusal> {
        self.check_committable(view, transaction)?;
        self.check_operation(view, transaction)?;
        // `check_group` has all members, and makes the remaining checks.
        if transaction.group().is_some() {
            return Ok(());
        }
        self.check_with_members(view, transaction, NO_GROUP)
    }

    /// The checks that another member of its group can satisfy: by paying a price, by releasing a unique value, or as a
    /// receiver who signs. Another member can also contradict a reversal.
    fn check_with_members(
        &mut self,
        view: &View,
        transaction: &Parsed,
        members: &[&Parsed],
    ) -> Result<(), Refusal> {
        refunds::check_no_refund_among(transaction, members)?;
        self.check_price(view, transaction, members)?;
        self.check_other_records(view, transaction, members)?;
        self.check_receivers(view, transaction, members)
    }

    /// Checks that this chain can still commit a transaction: it is no repetition, names no other chain, and has not
    /// expired. Duplicates are checked before the deadline, and the times of blocks only grow. So `EXPIRED` proves that
    /// the transaction's body was never committed, and never will be.
    fn check_committable(&mut self, view: &View, transaction: &Parsed) -> Result<(), Refusal> {
        if let Some(refusal) = refusal_until_upgrade(transaction, self.electorate) {
            return Err(refusal);
        }
        if planted!(ExpiredBeforeDuplicate) {
            self.check_deadline(transaction)?;
        }
        if view.is_committed(&transaction.id()) {
            return Err(Refusal::Duplicate(transaction.id()));
        }
        let Some(terms) = transaction.terms() else { return Ok(()) };
        if let Some(hash) = transaction.body_hash()
            && !planted!(BodyTwice)
            && let Some(earlier) = self.registry.get(view, registry::body_key(hash))
        {
            return Err(Refusal::BodyDuplicate(earlier));
        }
        // The chain comes before the deadline, because the expiry on one chain says nothing about another chain.
        if let Some(named) = terms.chain
            && let Some(chain) = self.electorate.chain()
            && named != chain
            && !planted!(AnyChain)
        {
            let why = format_args!("names another chain: this one is {chain}");
            return Err(Rule::Chain.at("metadata.$cairn.chain", why));
        }
        if !(planted!(DeadlineIgnored) && terms.group.is_some()) {
            self.check_deadline(transaction)?;
        }
        // The key comes before the inputs, so that a retry learns that the payment is made, and chooses no new inputs.
        if let Some(key) = transaction.idempotency_key()
            && !planted!(KeyUsedTwice)
            && let Some(earlier) = self.registry.get(view, key.row())
        {
            return Err(Refusal::IdempotencyKeyUsed(earlier));
        }
        self.check_repayment(view, transaction)
    }

    fn check_deadline(&self, transaction: &Parsed) -> Result<(), Refusal> {
        if let Some(until) = transaction.terms().and_then(|terms| terms.until)
            && until <= self.time.reached_ms
        {
            let why = format_args!(
                "has passed ({until} ms since 1970): the transaction was not committed, and never will be"
            );
            return Err(Rule::Expired.at("metadata.$cairn.until", why));
        }
        Ok(())
    }

    fn check_operation(&mut self, view: &View, transaction: &Parsed) -> Result<(), Refusal> {
        self.check_signers(view, transaction)?;
        let electorate = self.electorate;
        // A declaration writes its text to the registry, in up to about a thousand entries.
        if transaction.declaration().is_some() {
            self.registry.meter.add(ENTRY_STEPS * transaction.entries().len());
        }
        // From protocol 4 on, a transaction that is exempt from erasure may have no free-form data: see `exempt`.
        let limits_exempt_data = electorate.rules().exempts_only_used_data();
        match transaction.operation() {
            Operation::Create if electorate.rules().has_terms() => {
                if limits_exempt_data && transaction.declaration().is_some() {
                    exempt::check_declaration(transaction)?;
                } else if limits_exempt_data && transaction.may_govern {
                    self.check_governance(transaction)?;
                }
                self.check_create(view, transaction)
            }
            // Without terms there are no classes and no policy, so anybody may create anything.
            Operation::Create => Ok(()),
            Operation::Transfer => self.check_transfer(view, transaction),
            Operation::ValidatorElection | Operation::ChainMigrationElection => {
                election::check_election(electorate, transaction)?;
                if limits_exempt_data {
                    exempt::check_election(transaction)?;
                }
                Ok(())
            }
            Operation::Vote => {
                self.check_transfer(view, transaction)?;
                election::check_vote(electorate, view, transaction)?;
                if limits_exempt_data {
                    self.check_ballots(view, transaction)?;
                }
                Ok(())
            }
        }
    }
}

#[cfg(test)]
mod tests;
