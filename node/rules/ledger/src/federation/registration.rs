//! Registrations: a member replaces the consensus key of its own validator.
//!
//! A registration is a CREATE by the member key. It names its chain and the key that it replaces, so it
//! takes effect once, and on one chain. From protocol 3 on both are in `asset.data`, and blocks check
//! them. In protocol 2 they are in the metadata: only admission checks the chain, and nothing checks the key.
//!
//! A recovery document is passed around before anybody has agreed to it. So its registrations are marked,
//! and count in no other block: in protocol 2 by the admission, from protocol 3 on by a rule.

use std::sync::Arc;

use super::{Federation, ValidatorDetails};
use crate::{
    ids::{Height, PublicKey},
    protocol::Protocol,
    refusal::Refusal,
    signature::Sign,
    transaction::{Parsed, Registration, build},
};

/// After its first registration of a consensus key, a member waits for so many blocks before the next,
/// and each time for twice as many: every registration interrupts the others for a moment.
pub const REGISTRATION_BLOCKS: u64 = 16;

/// How often the number of blocks is doubled at most.
const REGISTRATION_DOUBLED_MAX: u32 = 10;

impl Federation {
    /// The signed registration of a consensus key, in the form of the protocol in force. `None` if the
    /// member has no validator. Each attempt needs another `height`: one that came too early is committed
    /// without an effect, and its id is used then.
    pub fn registration(
        &self,
        key: &PublicKey,
        height: Height,
        member: &dyn Sign,
    ) -> Option<Vec<u8>> {
        self.sign_registration(key, &format!(r#""height":{height}"#), member)
    }

    /// Like [`Self::registration`], for a recovery after the block at `height`.
    pub fn registration_for_recovery(
        &self,
        key: &PublicKey,
        height: Height,
        member: &dyn Sign,
    ) -> Option<Vec<u8>> {
        self.sign_registration(key, &format!(r#""height":{height},"recovery":true"#), member)
    }

    /// `fields` are members of the metadata, as JSON without the braces.
    fn sign_registration(
        &self,
        key: &PublicKey,
        fields: &str,
        member: &dyn Sign,
    ) -> Option<Vec<u8>> {
        let mut validators = self.set.validators().iter();
        let validator = validators.find(|validator| validator.member_key == member.public())?;
        let name = &validator.name;
        let chain = self.set.chain();
        let old = validator.consensus_key;
        let new = format!(r#""consensus_key":"{key}","validator":"{name}""#);
        let binding = format!(r#""chain_id":"{chain}","replaces":"{old}""#);
        let (data, metadata) = if self.protocol.binds_governance_to_chain() {
            (format!("{{{new},{binding}}}"), format!("{{{fields}}}"))
        } else {
            (format!("{{{new}}}"), format!("{{{fields},{binding}}}"))
        };
        let built = build::statement(&data, &metadata, member);
        Some(built.expect("names and keys need no escapes in JSON"))
    }

    /// The first block in which the validator at an index can register another consensus key.
    pub fn registers_from(&self, index: usize) -> Height {
        match self.details.get(index) {
            Some(ValidatorDetails { registered, registrations, .. }) if *registrations > 0 => {
                let doublings = (registrations - 1).min(REGISTRATION_DOUBLED_MAX);
                Height(registered.0 + (REGISTRATION_BLOCKS << doublings))
            }
            Some(_) | None => Height(0),
        }
    }

    /// Replaces the consensus key of the member that signed the transaction, if it says so. `rules` are
    /// those of its block.
    pub(super) fn register(&mut self, height: Height, transaction: &Parsed, rules: Protocol) {
        let Some((index, registration)) = self.own_registration(transaction) else { return };
        let key = registration.key;
        let old = self.set.validators()[index].consensus_key;
        let is_bound =
            registration.chain == Some(self.set.chain()) || planted!(RegistrationOfAnyChain);
        // Each protocol knows one form: the chain and the replaced key are in `asset.data` only from protocol 3 on.
        let is_valid = if rules.binds_governance_to_chain() {
            registration.is_bound_in_data && is_bound && registration.replaces == Some(old)
        } else {
            !registration.is_bound_in_data
        };
        let is_early = height < self.registers_from(index);
        if !is_valid || key == old || is_early || self.is_retired(&key) {
            return;
        }
        let mut validators = self.set.validators().to_vec();
        validators[index].consensus_key = key;
        // A key that is unsound or already in the set has no effect either.
        let Ok(set) = self.set.with(validators) else { return };
        self.set = Arc::new(set);
        self.details[index].registered = height;
        self.details[index].registrations = self.details[index].registrations.saturating_add(1);
        self.retire(old);
        if rules.counts_votes_by_change() {
            // An election that left the key as it was goes on with the new one.
            for election in &mut self.elections {
                let proposed = &mut election.change.validator;
                if proposed.consensus_key == old {
                    proposed.consensus_key = key;
                }
            }
        }
    }

    /// Whether a transaction is a registration that an ordinary block under these rules ignores.
    pub(super) fn is_only_for_recovery(&self, transaction: &Parsed, rules: Protocol) -> bool {
        rules.binds_governance_to_chain()
            && self
                .own_registration(transaction)
                .is_some_and(|(_, registration)| registration.is_for_recovery)
    }

    /// Refuses a registration that belongs to a recovery, or that does not name this chain.
    pub(super) fn check_admission_of_registration(
        &self,
        transaction: &Parsed,
    ) -> Result<(), Refusal> {
        let Some((_, registration)) = self.own_registration(transaction) else { return Ok(()) };
        if registration.is_for_recovery {
            let why = "this registration of a key belongs to a recovery, and counts only there";
            return Err(Refusal::ElectionChange(why.to_owned()));
        }
        self.check_chain(registration.chain)
    }

    /// The registration in a transaction and the index of its validator, if its member has signed it.
    fn own_registration(&self, transaction: &Parsed) -> Option<(usize, Registration)> {
        let index = self.signer_index(transaction)?;
        let registration = Registration::from_transaction(transaction)?;
        (registration.validator == self.set.validators()[index].name)
            .then_some((index, registration))
    }
}
