//! The rules for handovers, which name the next custodian of an asset.

use super::{Checker, OutputRow, OutputState, SIGNERS, View, versions::Version};
use crate::{
    condition::Condition,
    ids::{OutputReference, PublicKey, TransactionId},
    refusal::{Refusal, RegisterRule, Rule},
    register::{Handover, Series},
    terms::Subject,
    transaction::Parsed,
};

const CUSTODY: &str = "metadata.$cairn.custody";

/// The most transfers that are followed to learn whether an asset is retired. Each is one read.
const FOLLOWED_MAX: usize = 16;

impl Checker<'_, '_> {
    /// Checks a statement that names the next custodian of an asset.
    pub(super) fn check_handover(
        &mut self,
        view: &View,
        transaction: &Parsed,
        handover: &Handover,
    ) -> Result<(), Refusal> {
        self.check_subject(view, transaction)?;
        let Some(Subject::Asset(asset)) = transaction.terms().and_then(|it| it.about) else {
            unreachable!("the parser has checked the subject")
        };
        let Some(Version { class, rules }) =
            self.accepted_version(view, asset).filter(|it| it.rules.custody)
        else {
            let why = "is only for an asset whose class had `custody` when it was created";
            return Err(Rule::ClassMismatch.at(CUSTODY, why));
        };
        self.check_custody_class(view, transaction, asset)?;
        self.check_next_number(view, transaction, CUSTODY)?;
        let signers = Vec::from_iter(transaction.signers(0).copied());
        let owned = handover.owned_in.and_then(|it| self.unspent_share(view, asset, it));
        let last = self.registry.get(view, Series::Handovers(asset).key(handover.number - 1));
        let custodian = last.and_then(|it| self.registry.custodian(view, it));
        let is_custodian = custodian.is_some_and(|it| signers.contains(&it));
        if !self.electorate.rules().has_living_registers() {
            let is_entitled = match handover.owned_in {
                Some(_) => {
                    owned.is_some_and(|row| row.owners.iter().all(|it| signers.contains(it)))
                }
                None => is_custodian,
            };
            let why = "must have the present custodian, or with `owned_in` all present owners";
            return if is_entitled {
                Ok(())
            } else {
                Err(RegisterRule::CustodySigner.at(SIGNERS, why))
            };
        }
        if owned.is_none() {
            self.check_not_retired(view, asset)?;
        }
        let owners = match &owned {
            _ if is_custodian => &[][..],
            Some(row) if can_spend(&signers, row) => &row.owners,
            Some(_) | None => {
                let why = "must have the present custodian, or with `owned_in` enough present owners to sell the asset";
                return Err(RegisterRule::CustodySigner.at(SIGNERS, why));
            }
        };
        self.check_not_frozen(view, (&class, &rules), None, signers.iter().chain(owners))
    }

    fn check_custody_class(
        &mut self,
        view: &View,
        transaction: &Parsed,
        asset: TransactionId,
    ) -> Result<(), Refusal> {
        let Some(named) = transaction.register_terms().and_then(|it| it.custody_class.as_ref())
        else {
            return Ok(());
        };
        if self
            .registry
            .class_of(view, asset)
            .is_some_and(|it| it.name == named.name && it.version == named.version)
        {
            return Ok(());
        }
        let why = "must be the version with which the asset was created";
        Err(Rule::ClassMismatch.at("metadata.$cairn.custody_class", why))
    }

    /// The only output of a transaction, if it has the asset now.
    fn unspent_share(
        &mut self,
        view: &View,
        asset: TransactionId,
        transaction: TransactionId,
    ) -> Option<OutputRow> {
        match self.registry.state(view, OutputReference { transaction, index: 0 })? {
            OutputState::Unspent(row) if row.asset == asset => Some(row.clone()),
            OutputState::Unspent(_) | OutputState::Spent(_) | OutputState::Unknown => None,
        }
    }

    /// Follows the one share from its CREATE, because no entry says that an asset is retired. A transaction that retires an
    /// output is its spender. An unknown output was made in this block, and the view would have it if it were spent.
    fn check_not_retired(&mut self, view: &View, asset: TransactionId) -> Result<(), Refusal> {
        let mut transaction = asset;
        for _ in 0..=FOLLOWED_MAX {
            match self.registry.state(view, OutputReference { transaction, index: 0 }) {
                Some(OutputState::Spent(by)) if *by == transaction => {
                    let why = format_args!("was withdrawn or retired in transaction {by}");
                    return Err(Rule::OutputRetired.at("metadata.$cairn.about.asset", why));
                }
                Some(OutputState::Spent(by)) => transaction = *by,
                Some(OutputState::Unspent(_) | OutputState::Unknown) | None => return Ok(()),
            }
        }
        let why = format_args!(
            "must name the transaction that has the asset now, because it was transferred more than {FOLLOWED_MAX} times"
        );
        Err(RegisterRule::CustodySigner.at(format_args!("{CUSTODY}.owned_in"), why))
    }
}

/// Whether these keys are all owners of an output, or reach its threshold. The state has only the fingerprint of a
/// condition, so a nested one needs all keys.
fn can_spend(signers: &[PublicKey], row: &OutputRow) -> bool {
    let signed = row.owners.iter().filter(|it| signers.contains(it)).count();
    let has_threshold = |threshold| {
        let subconditions = row.owners.iter().copied().map(Condition::Ed25519).collect();
        Condition::Threshold { threshold, subconditions }.fingerprint() == row.condition
    };
    signed == row.owners.len() || (1..).take(signed).any(has_threshold)
}
