//! Observers: keys that all validators serve with blocks, and that have no vote.
//!
//! * One member admits an observer, by an [`ObserverChange`] that its member key signs. The result is an *enrolment*,
//!   which the constants of the rate call an admission.
//! * Each change names the member's previous one. So a signature that somebody has held back is void
//!   after the next change, and a member has at most one change in a block.
//! * Names, places and the rate of enrolments are each member's own. Several members may admit one key.
//! * An enrolment outlives every election. Its member revokes it; after that member's removal, any does.
//! * An enrolment that comes too early for the rate leaves the record as it is. A revocation never waits.

mod change;

use std::collections::BTreeMap;

pub use change::{ObserverAction, ObserverChange};

use super::{Federation, elections::read_text, length_u32};
use crate::{
    encoding::{DecodeError, Reader, Writer},
    genesis::Validator,
    ids::{Height, PublicKey, TransactionId},
    limits::{NAME_BYTES_MAX, VALIDATORS_MAX},
    refusal::{Refusal, Rule},
    transaction::Parsed,
};

/// Maximum number of enrolments of one member.
pub const OBSERVERS_PER_MEMBER_MAX: usize = 16;

/// While removed members have left more enrolments than this, nobody adds one.
const ORPHANED_MAX: usize = VALIDATORS_MAX * OBSERVERS_PER_MEMBER_MAX;

/// Maximum number of all enrolments.
pub const OBSERVERS_MAX: usize = VALIDATORS_MAX * OBSERVERS_PER_MEMBER_MAX + ORPHANED_MAX;

/// The number of enrolments that a member can make without waiting.
pub const ADMISSIONS_AT_ONCE: u64 = 128;

/// A member gets one enrolment back after so many blocks. Every change costs each validator two synced files.
pub const ADMISSION_BLOCKS: u64 = 16;

/// The enrolment of an observer by one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Observer {
    /// A DNS label. Another member may use it for another key.
    pub name: String,
    /// The key with which it connects.
    pub key: PublicKey,
    /// The name of the validator whose member admitted it.
    pub member: String,
    /// The block of the enrolment.
    pub since: Height,
    /// Whether an election has removed that validator. A later one of its name inherits nothing.
    pub member_left: bool,
}

impl Observer {
    /// Whether it is an enrolment of the current validator with this name.
    pub fn is_of(&self, member: &str) -> bool {
        !self.member_left && self.member == member
    }
}

/// The part of the record that concerns observers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Enrolments {
    /// Oldest first.
    list: Vec<Observer>,
    /// By member key. A removed member's entry stays, because the member may return.
    last: BTreeMap<PublicKey, LastChange>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct LastChange {
    id: TransactionId,
    /// The height at which the member has all of its [`ADMISSIONS_AT_ONCE`] again.
    restored: Height,
}

impl Federation {
    /// All enrolments, oldest first. A key occurs once for each member that has admitted it.
    pub fn observers(&self) -> &[Observer] {
        &self.enrolments.list
    }

    /// The oldest enrolment of a key.
    pub fn observer(&self, key: &PublicKey) -> Option<&Observer> {
        self.observers().iter().find(|observer| observer.key == *key)
    }

    /// The transaction that the next [`ObserverChange`] by this member key has to name.
    pub fn last_observer_change(&self, member: &PublicKey) -> Option<TransactionId> {
        self.enrolments.last.get(member).map(|last| last.id)
    }

    /// Checks a transaction that declares an [`ObserverChange`], apart from its rate. Others pass.
    ///
    /// # Errors
    /// The rule that it breaks.
    pub fn check_observer_change(&self, transaction: &Parsed) -> Result<(), Refusal> {
        let Some(change) = ObserverChange::of(transaction) else { return Ok(()) };
        let Some(signer) = self.signer(transaction) else {
            let why = "must be the member key of one validator";
            return Err(Rule::ObserverMember.at("inputs[0].owners_before", why));
        };
        if change.previous != self.last_observer_change(&signer.member_key)
            && !planted!(StaleAdmission)
        {
            return Err(ObserverChange::stale_refusal());
        }
        if let ObserverAction::Admit(name) = &change.action {
            return self.check_enrolment(&signer.name, name, &change.key);
        }
        if self.observers().iter().any(|observer| change.revokes(observer, &signer.name)) {
            return Ok(());
        }
        let is_own = change.action == ObserverAction::Revoke;
        let whose = if is_own { &signer.name } else { "a removed member" };
        let why = format_args!("is no observer that {whose} has admitted");
        Err(Rule::ObserverUnknown.at("asset.data.public_key", why))
    }

    fn check_enrolment(&self, member: &str, name: &str, key: &PublicKey) -> Result<(), Refusal> {
        let has_key = |validator: &&Validator| {
            validator.member_key == *key || validator.consensus_key == *key
        };
        if let Some(Validator { name, .. }) = self.set.validators().iter().find(has_key) {
            let why = format_args!("belongs to the validator {name}: an observer has its own");
            return Err(Rule::ObserverExists.at("asset.data.public_key", why));
        }
        let own: Vec<_> =
            self.observers().iter().filter(|observer| observer.is_of(member)).collect();
        if let Some(existing) =
            own.iter().find(|observer| observer.name == name || observer.key == *key)
        {
            let field =
                if existing.key == *key { "asset.data.public_key" } else { "asset.data.name" };
            let Observer { name, key, .. } = existing;
            let why = format!("is taken: {member} has admitted {key} as {name}; revoke that first");
            return Err(Rule::ObserverExists.at(field, why));
        }
        let orphaned = self.observers().iter().filter(|observer| observer.member_left).count();
        let why = if own.len() >= OBSERVERS_PER_MEMBER_MAX {
            format!("exceeds the {OBSERVERS_PER_MEMBER_MAX} observers of {member}: revoke one")
        } else if orphaned > ORPHANED_MAX {
            format!("finds no place: revoke some of the {orphaned} observers of removed members")
        } else {
            return Ok(());
        };
        Err(Rule::ObserverLimit.at("asset.data", why))
    }

    /// Refuses an enrolment that is too early for the block at `height`.
    pub(super) fn check_enrolment_rate(
        &self,
        height: Height,
        transaction: &Parsed,
    ) -> Result<(), Refusal> {
        let action = ObserverChange::of(transaction).map(|change| &change.action);
        let Some(ObserverAction::Admit(_)) = action else { return Ok(()) };
        let Some(signer) = self.signer(transaction) else { return Ok(()) };
        let restored =
            self.enrolments.last.get(&signer.member_key).map_or(0, |last| last.restored.0);
        // Each used enrolment delays `restored` by `ADMISSION_BLOCKS`. The member may enrol while it has one left.
        let from = restored.saturating_sub((ADMISSIONS_AT_ONCE - 1) * ADMISSION_BLOCKS);
        if height.0 < from {
            let why = format_args!("exceeds this member's rate of admissions until block {from}");
            return Err(Rule::ObserverLimit.at("asset.data", why));
        }
        Ok(())
    }

    /// Applies a committed change. It was checked against `before`, the record at the beginning of its block.
    pub(super) fn change_observers(&mut self, height: Height, transaction: &Parsed, before: &Self) {
        let Some(change) = ObserverChange::of(transaction) else { return };
        let Some(signer) = before.signer(transaction) else { return };
        if before.check_enrolment_rate(height, transaction).is_err() {
            return;
        }
        let Enrolments { list, last } = &mut self.enrolments;
        let last = last.entry(signer.member_key).or_default();
        last.id = transaction.id();
        list.retain(|observer| !change.revokes(observer, &signer.name));
        if let ObserverAction::Admit(name) = &change.action {
            last.restored = Height(last.restored.max(height).0 + ADMISSION_BLOCKS);
            list.push(Observer {
                name: name.clone(),
                key: change.key,
                member: signer.name.clone(),
                since: height,
                member_left: false,
            });
        }
    }

    /// Marks the enrolments of a removed member. It runs after all transactions of the block, so that each
    /// change has the effect for which it was checked.
    pub(super) fn mark_orphaned_observers(&mut self) {
        for observer in &mut self.enrolments.list {
            if !self.set.validators().iter().any(|validator| validator.name == observer.member) {
                observer.member_left = true;
            }
        }
    }
}

impl Enrolments {
    pub(super) fn is_empty(&self) -> bool {
        self.list.is_empty() && self.last.is_empty()
    }

    /// Writes nothing for a chain that never had an observer.
    pub(super) fn write(&self, writer: &mut Writer) {
        if self.is_empty() {
            return;
        }
        writer.u32(length_u32(self.list.len()));
        for Observer { name, key, member, since, member_left } in &self.list {
            writer.bytes(name.as_bytes()).raw(&key.0).bytes(member.as_bytes());
            writer.u64(since.0).u8((*member_left).into());
        }
        for (member, LastChange { id, restored }) in &self.last {
            writer.raw(&member.0).raw(&id.0).u64(restored.0);
        }
    }

    /// Reads all bytes that are left.
    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut enrolments = Self::default();
        if reader.is_done() {
            return Ok(enrolments);
        }
        for _ in 0..reader.count(OBSERVERS_MAX)? {
            enrolments.list.push(Observer {
                name: read_text(reader, NAME_BYTES_MAX)?,
                key: PublicKey(reader.array()?),
                member: read_text(reader, NAME_BYTES_MAX)?,
                since: Height(reader.u64()?),
                member_left: reader.u8()? != 0,
            });
        }
        while !reader.is_done() {
            let member = PublicKey(reader.array()?);
            let id = TransactionId(reader.array()?);
            enrolments.last.insert(member, LastChange { id, restored: Height(reader.u64()?) });
        }
        Ok(enrolments)
    }
}
