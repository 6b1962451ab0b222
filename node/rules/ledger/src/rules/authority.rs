//! The rules for the authority of a class: freezes, what they stop, and the transfers that it signs in place of owners.

use super::{Checker, OutputRow, SIGNERS, View, creation::unknown_class, spent, versions::Version};
use crate::{
    class::{Authority, Class, Power, RegisterRules},
    ids::{PublicKey, TransactionId},
    refusal::{Refusal, RegisterRule},
    register::{Act, Freeze, Series},
    registry,
    terms::Subject,
    transaction::Parsed,
};

const ACT: &str = "metadata.$cairn.authority";
const FREEZE: &str = "metadata.$cairn.freeze";

impl Checker<'_, '_> {
    /// The authority of the current version of a class, if it has a power.
    fn authority(&mut self, view: &View, class: &str, power: Power) -> Option<Authority> {
        let version = self.registry.version(view, class);
        let rules = self.registry.rules_at(view, registry::class_key(class, version))?;
        rules.authority.clone().filter(|it| it.may.contains(&power))
    }

    /// The class of an asset, if its accepted version grants a power.
    fn granting_class(
        &mut self,
        view: &View,
        asset: TransactionId,
        power: Power,
    ) -> Option<String> {
        let is_granted =
            self.registry.accepted_rules(view, asset).is_some_and(|it| it.grants(power));
        let class = self.registry.class_of(view, asset)?;
        (is_granted || planted!(PowerOverOldAssets)).then(|| class.name.clone())
    }

    /// Checks a reassignment or a withdrawal. It takes the place of the owners' signatures, and of all that stops owners.
    pub(super) fn check_act(
        &mut self,
        view: &View,
        transaction: &Parsed,
        Act { act, from }: &Act,
        rows: &[&OutputRow],
    ) -> Result<(), Refusal> {
        let class = self.granting_class(view, transaction.asset(), *act);
        let Some(authority) = class.and_then(|it| self.authority(view, &it, *act)) else {
            let why = format_args!("is `{act}`, and no authority has that power over this asset");
            return Err(RegisterRule::AuthorityPower.at(ACT, why));
        };
        for at in 0..rows.len() {
            check_signers(&authority, transaction, at, &format!("inputs[{at}].owners_before"))?;
        }
        let first = rows[0];
        let retired = transaction.retired().map(|it| it.index);
        if !first.is_owned_by(from) || rows.iter().any(|it| it.condition != first.condition) {
            return Err(RegisterRule::AuthorityPower
                .at(ACT, "must spend outputs of one owner, whose keys are `from`"));
        }
        let others = (0..).zip(transaction.outputs()).filter(|(index, _)| Some(*index) != retired);
        let stays =
            Vec::from_iter(others.map(|(_, it)| it.condition.fingerprint() == first.condition));
        if *act == Power::Withdraw && stays.contains(&false) {
            return Err(RegisterRule::AuthorityPower
                .at(ACT, "is `withdraw`, so the rest of the shares stays with their owner"));
        }
        if stays.contains(&true)
            && spent(transaction).any(|it| self.registry.lock(view, it).is_some())
        {
            return Err(RegisterRule::AuthorityPower
                .at(ACT, "must take all of an escrow, since a rest would lose its deadline"));
        }
        Ok(())
    }

    /// Checks a freeze or its end. A shard takes one for an asset that has not arrived yet.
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
            return Err(RegisterRule::AuthorityPower.at(FREEZE, why));
        };
        check_signers(&authority, transaction, 0, SIGNERS)?;
        if let Some(Subject::Asset(asset)) = transaction.terms().and_then(|it| it.about)
            && (self.registry.link_count(view) == 0
                || view.is_committed(&asset)
                || self.registry.is_voucher(view, asset))
            && self.granting_class(view, asset, Power::Freeze).as_ref() != Some(class)
        {
            let why = format_args!(
                "is no asset that the authority of `{class}` may freeze: its powers are fixed when an asset is created"
            );
            return Err(RegisterRule::AuthorityPower.at("metadata.$cairn.about.asset", why));
        }
        self.check_next_number(view, transaction, FREEZE)
    }

    /// Refuses if one of the keys that act for a class is frozen. `current` is its current version.
    pub(super) fn check_may_act<'k>(
        &mut self,
        view: &View,
        current: &Version,
        keys: impl Iterator<Item = &'k PublicKey>,
    ) -> Result<(), Refusal> {
        if !self.electorate.rules().has_living_registers() {
            return Ok(());
        }
        self.check_not_frozen(view, (&current.class, &current.rules), None, keys)
    }

    /// Refuses if the asset, or one of these keys, is frozen within the class. `rules` are those of the asset's accepted version.
    pub(super) fn check_not_frozen<'k>(
        &mut self,
        view: &View,
        (class, rules): (&Class, &RegisterRules),
        asset: Option<TransactionId>,
        keys: impl Iterator<Item = &'k PublicKey>,
    ) -> Result<(), Refusal> {
        if !rules.grants(Power::Freeze) {
            return Ok(());
        }
        let mut keys = Vec::from_iter(keys.copied());
        keys.sort_unstable();
        keys.dedup();
        let subjects =
            asset.map(Subject::Asset).into_iter().chain(keys.into_iter().map(Subject::Key));
        let all = Vec::from_iter(subjects.map(|it| (it, Series::Freezes(&class.name, it))));
        self.registry.prefetch(view, all.iter().map(|(_, series)| series.key(1)));
        for (subject, series) in all {
            let last = self.registry.length(view, series);
            // Nobody could end a freeze after the power is dropped, so that ends all of them.
            if last % 2 == 1
                && self.authority(view, &class.name, Power::Freeze).is_some()
                && let Some(by) = self.registry.get(view, series.key(last))
            {
                let what = match subject {
                    Subject::Asset(_) => "this asset".to_owned(),
                    Subject::Key(key) => format!("the key {key}"),
                };
                let why = format_args!(
                    "is stopped: the authority of `{}` has frozen {what} in transaction {by}",
                    class.name
                );
                return Err(RegisterRule::Frozen.at("asset", why));
            }
        }
        Ok(())
    }
}

/// How many keys of an authority have signed an input.
pub(super) fn count_signers(authority: &Authority, transaction: &Parsed, input: usize) -> usize {
    authority.keys.iter().filter(|key| transaction.signers(input).any(|it| it == *key)).count()
}

fn check_signers(
    authority: &Authority,
    transaction: &Parsed,
    input: usize,
    field: &str,
) -> Result<(), Refusal> {
    let given = count_signers(authority, transaction, input);
    let needed = authority.needed();
    if given < needed && !planted!(AnybodyIsAuthority) {
        let why = format_args!("has {given} of the keys of the authority: {needed} must sign");
        return Err(RegisterRule::AuthoritySigner.at(field, why));
    }
    Ok(())
}
