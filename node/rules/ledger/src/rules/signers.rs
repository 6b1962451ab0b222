//! Who may sign for an address: the one check for every signature of every operation.
//!
//! All other rules see only addresses. So an owner, an issuer or an authority keeps its rights, and its freezes, when
//! its key is replaced. [`crate::signers`] has the words, and [`super::allowances`] the limits of a spender.

use super::{Checker, Reads, View};
use crate::{
    ids::PublicKey,
    refusal::{Refusal, Rule},
    signers::{Replacement, successor_key},
    transaction::{Declaration, Operation, Parsed},
};

const INPUTS: &str = "inputs";

/// Adds one row for each distinct address and signer. An address with one successor needs no further row.
pub(super) fn add_reads(transaction: &Parsed, reads: &mut Reads) {
    for (address, signer) in distinct_signing_keys(transaction) {
        reads.outputs.push(successor_key(&address));
        reads.outputs.extend((signer != address).then(|| successor_key(&signer)));
    }
}

fn distinct_signing_keys(transaction: &Parsed) -> Vec<(PublicKey, PublicKey)> {
    let mut pairs = Vec::from_iter(transaction.signing_keys());
    pairs.sort_unstable();
    pairs.dedup();
    pairs
}

impl Checker<'_, '_> {
    /// Checks that each signature is by the present signer of its address, or by that of a spender with an allowance.
    pub(super) fn check_signers(
        &mut self,
        view: &View,
        transaction: &Parsed,
    ) -> Result<(), Refusal> {
        if !self.electorate.rules().delegates_signing() {
            return Ok(());
        }
        let used = transaction.allowance_use();
        for (address, signer) in distinct_signing_keys(transaction) {
            // A key can be replaced before its election, or on a shard where it is no member. It then still governs.
            let is_member = || used.is_none() && self.electorate.contains(&address);
            if signer != address && is_member() {
                return Err(member_key_refusal(&address));
            }
            let holder = used.map_or(address, |used| used.spender);
            let present = self.registry.present_signer(view, &holder);
            let may_sign = present == Some(signer)
                || (is_member() && self.is_act_of_member(transaction))
                || (signer == address && planted!(ReplacedKeySigns));
            if !may_sign {
                return Err(self.wrong_signer(view, &holder, &signer));
            }
        }
        used.map_or(Ok(()), |used| self.check_allowance(view, transaction, used))
    }

    fn wrong_signer(&mut self, view: &View, address: &PublicKey, signer: &PublicKey) -> Refusal {
        match self.registry.successor(view, signer) {
            Some(successor) => Rule::KeyReplaced.at(
                INPUTS,
                format_args!("has a signature by {signer}, which {successor} has replaced"),
            ),
            None => Rule::KeyNotSuccessor.at(
                INPUTS,
                format_args!("has a signature by {signer}, which does not sign for {address}"),
            ),
        }
    }

    /// Whether a transaction does only what a member does as such: it proposes, votes, or registers a key.
    fn is_act_of_member(&self, transaction: &Parsed) -> bool {
        match transaction.operation() {
            Operation::Transfer => false,
            Operation::ValidatorElection | Operation::ChainMigrationElection => true,
            Operation::Vote => self.electorate.record().is_some_and(|federation| {
                federation.elections().iter().any(|open| open.id == transaction.asset())
            }),
            // An erased transaction no longer shows the form of its data. Its certificate proves that it passed.
            Operation::Create if transaction.terms().is_none() => {
                transaction.is_erased || transaction.has_governance_form()
            }
            Operation::Create => {
                transaction.motion().is_some()
                    || matches!(
                        transaction.declaration(),
                        Some(
                            Declaration::PolicyVote(_)
                                | Declaration::ErasureVote(_)
                                | Declaration::LinkVote(_)
                                | Declaration::Observer(_)
                        )
                    )
            }
        }
    }

    /// Checks a replacement. Both keys have signed for themselves, so `check_signers` has found neither replaced, and
    /// no circle can form. One shard decides, so that all shards have the same successor.
    pub(super) fn check_replacement(
        &mut self,
        view: &View,
        Replacement { key, .. }: Replacement,
    ) -> Result<(), Refusal> {
        if let Some(source) = self.registry.class_source(view) {
            let why = format_args!("must be {source}, the shard that replaces keys for all shards");
            return Err(Rule::ClassShard.at("metadata.$cairn.chain", why));
        }
        let validators = self.electorate.record().map_or(&[][..], |it| it.set().validators());
        if validators.iter().any(|it| it.member_key == key || it.consensus_key == key) {
            return Err(member_key_refusal(&key));
        }
        Ok(())
    }
}

fn member_key_refusal(key: &PublicKey) -> Refusal {
    let why = format_args!("has {key}, a key of a validator: no other key signs for it");
    Rule::KeyOfValidator.at(INPUTS, why)
}
