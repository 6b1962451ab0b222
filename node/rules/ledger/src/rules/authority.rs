//! The rules for the authority of a class: freezes, what they stop, and the transfers that it signs in place of owners.
//!
//! The *authority* is a set of keys that a class names, with the powers to freeze, to reassign or to withdraw shares.
//! An *act* is a TRANSFER that reassigns or withdraws. A power applies to an asset only if both the current version of
//! the class and the asset's [accepted version](super::versions) grant it. The keys are those of the current one.

use super::{
    Checker, FIRST_INPUT, OutputRow, SIGNERS, View, count_signers, spent_outputs,
    unretired_conditions,
    versions::{ClassVersion, unknown_class},
};
use crate::{
    class::{Authority, Class, Power, RegisterRules},
    ids::{PublicKey, TransactionId},
    refusal::{Refusal, Rule},
    register::{Act, Freeze, Series},
    registry,
    terms::Subject,
    transaction::Parsed,
};

const ACT: &str = "metadata.$cairn.authority";
const FREEZE: &str = "metadata.$cairn.freeze";

impl Checker<'_, '_> {
    /// The authority of the current version of a class, if it has this power.
    fn authority(&mut self, view: &View, class: &str, power: Power) -> Option<Authority> {
        let version = self.registry.version(view, class);
        let rules = self.registry.rules_at(view, registry::class_key(class, version))?;
        rules.authority.clone().filter(|authority| authority.may.contains(&power))
    }

    /// The name of the class of an asset, if its accepted version grants this power.
    fn granting_class(
        &mut self,
        view: &View,
        asset: TransactionId,
        power: Power,
    ) -> Option<String> {
        let is_granted =
            self.registry.accepted_rules(view, asset).is_some_and(|rules| rules.grants(power));
        let class = self.registry.class_of(view, asset)?;
        (is_granted || planted!(PowerOverOldAssets)).then(|| class.name.clone())
    }

    /// The name of the class of an attestation, if the act is a withdrawal that the attestation's version allows.
    fn class_of_withdrawable(
        &mut self,
        view: &View,
        attestation: TransactionId,
        act: Power,
    ) -> Option<String> {
        if act != Power::Withdraw || !self.electorate.rules().withdraws_attestations() {
            return None;
        }
        let is_granted =
            self.registry.rules_of_attestation(view, attestation).is_some_and(|it| it.grants(act));
        let class = self.registry.class_of(view, attestation)?;
        is_granted.then(|| class.name.clone())
    }

    /// Checks a reassignment or a withdrawal of the outputs `rows`. The authority signs in place of the owners, and no
    /// freeze or expiry stops it. It can take shares in escrow too, but must then leave their owner no rest.
    pub(super) fn check_act(
        &mut self,
        view: &View,
        transaction: &Parsed,
        Act { act, from }: &Act,
        rows: &[&OutputRow],
    ) -> Result<(), Refusal> {
        let asset = transaction.asset();
        let class = self
            .granting_class(view, asset, *act)
            .or_else(|| self.class_of_withdrawable(view, asset, *act));
        let Some(authority) = class.and_then(|name| self.authority(view, &name, *act)) else {
            let why = format_args!("is `{act}`, and no authority has that power over this asset");
            return Err(Rule::AuthorityPower.at(ACT, why));
        };
        for input in 0..rows.len() {
            let field = format!("inputs[{input}].owners_before");
            check_authority_signed(&authority, transaction, input, &field)?;
        }
        let owner = rows[0].condition;
        if !rows[0].is_owned_by(from) || rows.iter().any(|row| row.condition != owner) {
            let why = "must spend outputs of one owner, whose keys are `from`";
            return Err(Rule::AuthorityPower.at(ACT, why));
        }
        if *act == Power::Withdraw
            && unretired_conditions(transaction).any(|condition| condition != owner)
        {
            let why = "is `withdraw`, so the rest of the shares stays with their owner";
            return Err(Rule::AuthorityPower.at(ACT, why));
        }
        let leaves_a_rest = unretired_conditions(transaction).any(|condition| condition == owner);
        if leaves_a_rest
            && spent_outputs(transaction).any(|spent| self.registry.lock(view, spent).is_some())
        {
            let why = "must take all of an escrow, since a rest would lose its deadline";
            return Err(Rule::AuthorityPower.at(ACT, why));
        }
        Ok(())
    }

    /// Checks a freeze or its end. A ledger with links accepts one for an unknown asset, so that the freeze already
    /// holds when shares of the asset arrive.
    pub(super) fn check_freeze(
        &mut self,
        view: &View,
        transaction: &Parsed,
        Freeze { class, .. }: &Freeze,
    ) -> Result<(), Refusal> {
        if self.registry.version(view, class) == 0 {
            return Err(unknown_class("metadata.$cairn.freeze.class", class));
        }
        let Some(authority) = self.authority(view, class, Power::Freeze) else {
            let why =
                format_args!("names the class `{class}`, which has no authority that may freeze");
            return Err(Rule::AuthorityPower.at(FREEZE, why));
        };
        check_authority_signed(&authority, transaction, FIRST_INPUT, SIGNERS)?;
        if let Some(Subject::Asset(asset)) = transaction.terms().and_then(|terms| terms.about)
            && !self.may_still_arrive(view, asset)
            && self.granting_class(view, asset, Power::Freeze).as_ref() != Some(class)
        {
            let why = format_args!(
                "is no asset that the authority of `{class}` may freeze: its powers are fixed when an asset is created"
            );
            return Err(Rule::AuthorityPower.at("metadata.$cairn.about.asset", why));
        }
        if let Some(lot) = transaction.register_terms().and_then(|terms| terms.recall) {
            self.check_recall(view, lot)?;
        }
        self.check_next_number(view, transaction, FREEZE)
    }

    /// Whether an asset is unknown here, and a link could bring it.
    pub(super) fn may_still_arrive(&mut self, view: &View, asset: TransactionId) -> bool {
        self.registry.link_count(view) > 0
            && !view.is_committed(&asset)
            && !self.registry.is_voucher(view, asset)
    }

    /// Refuses if one of the keys that act for a class is frozen: its issuers, editors or administrators. `current` is
    /// the current version of the class.
    pub(super) fn check_staff_not_frozen<'k>(
        &mut self,
        view: &View,
        current: &ClassVersion,
        keys: impl Iterator<Item = &'k PublicKey>,
    ) -> Result<(), Refusal> {
        if !self.electorate.rules().has_living_registers() {
            return Ok(());
        }
        self.check_not_frozen(view, &current.class, &current.rules, None, keys)
    }

    /// Refuses if one of these keys is frozen within the class, or the `asset`, if one is given. `rules` are those of
    /// the version that must grant the power to freeze: for an existing asset, its accepted version.
    pub(super) fn check_not_frozen<'k>(
        &mut self,
        view: &View,
        class: &Class,
        rules: &RegisterRules,
        asset: Option<TransactionId>,
        keys: impl Iterator<Item = &'k PublicKey>,
    ) -> Result<(), Refusal> {
        if !rules.grants(Power::Freeze) {
            return Ok(());
        }
        let mut keys = Vec::from_iter(keys.copied());
        keys.sort_unstable();
        keys.dedup();
        let mut subjects = Vec::from_iter(asset.map(Subject::Asset));
        subjects.extend(keys.into_iter().map(Subject::Key));
        let first_keys =
            subjects.iter().map(|subject| Series::Freezes(&class.name, *subject).key(1));
        self.registry.prefetch(view, first_keys);
        for subject in subjects {
            let series = Series::Freezes(&class.name, subject);
            let last = self.registry.length(view, series);
            // A freeze has an odd number, and its end the next one.
            let is_frozen = last % 2 == 1;
            // Nobody could end a freeze after the power is dropped, so dropping it ends all freezes.
            if is_frozen
                && self.authority(view, &class.name, Power::Freeze).is_some()
                && let Some(freeze) = self.registry.get(view, series.key(last))
            {
                let frozen = match subject {
                    Subject::Asset(_) => "this asset".to_owned(),
                    Subject::Key(key) => format!("the key {key}"),
                };
                let why = format_args!(
                    "is stopped: the authority of `{}` has frozen {frozen} in transaction {freeze}",
                    class.name
                );
                return Err(Rule::Frozen.at("asset", why));
            }
        }
        Ok(())
    }
}

/// Checks that enough keys of an authority have signed an input. A refusal names `field`.
fn check_authority_signed(
    authority: &Authority,
    transaction: &Parsed,
    input: usize,
    field: &str,
) -> Result<(), Refusal> {
    let given = count_signers(transaction, input, &authority.keys);
    let needed = authority.needed();
    if given < needed && !planted!(AnybodyIsAuthority) {
        let why = format_args!("has {given} of the keys of the authority: {needed} must sign");
        return Err(Rule::AuthoritySigner.at(field, why));
    }
    Ok(())
}
