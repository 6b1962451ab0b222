//! The rules on who may receive the shares of a class, or their custody.
//!
//! An owner *gains* if the outputs give it more than it had in the inputs. Only those who gain are checked, so that a
//! key which is no longer admitted still gets its change, and takes back its escrows. Shares in escrow count for their
//! sender. An *admission* is an attestation about a key, in a class with `admits`.

use std::collections::{BTreeSet, HashMap};

use super::{
    Checker, FIRST_INPUT, OutputState, View, allowances, is_act_of_authority, spent_outputs,
};
use crate::{
    class::{Class, Receivers, RegisterRules},
    condition::Fingerprint,
    ids::{OutputReference, PublicKey, TransactionId},
    limits::ADMISSIONS_READ_MAX,
    refusal::{Refusal, Rule},
    register::Series,
    registry::class_key,
    terms::Subject,
    transaction::Parsed,
};

const ADMISSION: &str = "metadata.$cairn.admission";

impl Checker<'_, '_> {
    /// Checks those who gain by a transaction. `members` are all members of its group, if it has one.
    pub(super) fn check_receivers(
        &mut self,
        view: &View,
        transaction: &Parsed,
        members: &[&Parsed],
    ) -> Result<(), Refusal> {
        if !self.electorate.rules().limits_receivers() {
            return Ok(());
        }
        let custodian = transaction.register_terms().and_then(|terms| terms.custody);
        let named_class = transaction.reserved().and_then(|reserved| reserved.class_keys);
        let rules = match (transaction.terms(), named_class) {
            (Some(terms), _) if !terms.has_shares() => match (terms.about, custodian) {
                (Some(Subject::Asset(asset)), Some(_)) => self.registry.accepted_rules(view, asset),
                _ => None,
            },
            (Some(terms), Some(keys)) if terms.issue.is_none() => {
                self.registry.rules_at(view, keys.named)
            }
            _ if transaction.asset() == transaction.id() => None,
            _ => self.registry.accepted_rules(view, transaction.asset()),
        };
        let Some(rules) = rules.filter(|rules| !rules.receivers.is_anybody()) else {
            return Ok(());
        };
        let (field, mut receivers) = match custodian {
            Some(handover) => {
                ("metadata.$cairn.custody.custodian", BTreeSet::from([handover.custodian]))
            }
            None => ("outputs", self.gaining_keys(view, transaction)),
        };
        match &rules.receivers {
            Receivers::Anybody => Ok(()),
            // No receiver can sign an act, which has no group.
            Receivers::Signing if is_act_of_authority(transaction) => Ok(()),
            Receivers::Signing => check_signed(field, &receivers, transaction, members),
            Receivers::Attested(admitting) => {
                // An issuer may keep the shares that it creates.
                if let Some(class) = named_class.and_then(|it| self.registry.class(view, it.named))
                {
                    let signers = transaction.signers(FIRST_INPUT);
                    for issuer in signers.filter(|key| class.issuers.contains(key)) {
                        receivers.remove(issuer);
                    }
                }
                let escrows = transaction.terms().into_iter().flat_map(|terms| &terms.escrow);
                receivers.extend(escrows.map(|escrow| escrow.receiver));
                self.check_admitted(view, field, admitting, &receivers)
            }
        }
    }

    /// The keys of each owner that gains. The inputs have been checked, so they are unspent.
    fn gaining_keys(&mut self, view: &View, transaction: &Parsed) -> BTreeSet<PublicKey> {
        let mut gains = HashMap::<Fingerprint, (i128, Vec<PublicKey>)>::new();
        let escrows = transaction.terms().map_or(&[][..], |terms| &terms.escrow);
        let retired = transaction.retired().map(|output| output.index);
        for (index, output) in (0..).zip(transaction.outputs()) {
            if Some(index) == retired {
                continue;
            }
            let mut keys = output.condition.keys();
            let mut owner = output.condition.fingerprint();
            if let Some(escrow) = escrows.iter().find(|escrow| escrow.output == index) {
                keys.retain(|key| *key != escrow.receiver);
                owner = keys.first().map_or(owner, Fingerprint::of_key);
            }
            gains.entry(owner).or_insert((0, keys)).0 += i128::from(output.amount);
        }
        for spent in spent_outputs(transaction) {
            let OutputState::Unspent(row) = view.output(&spent) else { continue };
            let owner = match self.registry.lock(view, spent) {
                Some(escrow) => Fingerprint::of_key(&row.owners[1 - escrow.receiver]),
                None => row.condition,
            };
            if let Some((gain, _)) = gains.get_mut(&owner) {
                *gain -= i128::from(row.amount);
                if planted!(ChangeHidesGain) {
                    *gain = 0;
                }
            }
        }
        gains.into_values().filter(|(gain, _)| *gain > 0).flat_map(|(_, keys)| keys).collect()
    }

    fn check_admitted(
        &mut self,
        view: &View,
        field: &str,
        class: &str,
        keys: &BTreeSet<PublicKey>,
    ) -> Result<(), Refusal> {
        let series = |key: &PublicKey| Series::Admissions(class, *key);
        self.registry
            .prefetch(view, keys.iter().flat_map(|key| [1, 2].map(|it| series(key).key(it))));
        for key in keys {
            let last = self.registry.length(view, series(key));
            let is_admitted = (1..=last).rev().take(ADMISSIONS_READ_MAX).any(|number| {
                let admission = self.registry.get(view, series(key).key(number));
                admission.is_some_and(|admission| self.is_in_force(view, admission))
            });
            if !is_admitted {
                let why = format_args!(
                    "has the receiver {key}, who has no attestation of `{class}` that is in force"
                );
                return Err(Rule::ClassReceiver.at(field, why));
            }
        }
        Ok(())
    }

    /// Whether an attestation is neither revoked, withdrawn nor expired.
    fn is_in_force(&mut self, view: &View, attestation: TransactionId) -> bool {
        let output = OutputReference { transaction: attestation, index: 0 };
        // An output that the state does not know was made earlier in this block. It is unspent, because the view has
        // every output that this block has spent.
        let is_spent = matches!(self.registry.state(view, output), Some(OutputState::Spent(_)));
        let expires_ms = self.registry.figures(view, attestation).expires_ms;
        let is_expired = expires_ms.is_some_and(|expires_ms| expires_ms <= self.time.expected_ms);
        (!is_spent || planted!(RevokedAdmits)) && (!is_expired || planted!(ExpiredAdmits))
    }

    /// Checks that exactly the attestations about keys in a class with `admits` have the term `admission`. Otherwise
    /// an attestation could be in force and admit nobody.
    pub(super) fn check_admission(
        &mut self,
        view: &View,
        transaction: &Parsed,
        class: &Class,
        rules: Option<&RegisterRules>,
    ) -> Result<(), Refusal> {
        let about = transaction.terms().and_then(|terms| terms.about);
        let admits =
            rules.is_some_and(|rules| rules.admits) && matches!(about, Some(Subject::Key(_)));
        let has_term = transaction.register_terms().is_some_and(|terms| terms.admission.is_some());
        let name = &class.name;
        match (admits, has_term) {
            (false, false) => Ok(()),
            (true, true) => self.check_next_number(view, transaction, ADMISSION),
            (true, false) => Err(Rule::ClassMismatch.at(
                ADMISSION,
                format_args!(
                    "is missing: `{name}` has `admits`, which needs a client of protocol 6"
                ),
            )),
            (false, true) => Err(Rule::ClassMismatch
                .at(ADMISSION, "is only for an attestation about a key, in a class with `admits`")),
        }
    }

    /// Checks that a new version of a class takes its receivers from a class that admits keys. So nobody can take that
    /// name later.
    pub(super) fn check_admitting_class(
        &mut self,
        view: &View,
        declaration: &Parsed,
    ) -> Result<(), Refusal> {
        let receivers = declaration.declared_rules().map(|rules| &rules.receivers);
        let Some(Receivers::Attested(name)) = receivers else { return Ok(()) };
        if self.registry.rules_at(view, class_key(name, 1)).is_some_and(|rules| rules.admits) {
            return Ok(());
        }
        let why = format_args!("is `{name}`, and this chain has no such class with `admits`");
        Err(Rule::ClassUnknown.at("asset.data.receivers.attested", why))
    }
}

/// Checks that each receiver has signed the transaction, or another member of its group. The hash of a group covers all
/// members, so a signature of one is a consent to all.
fn check_signed(
    field: &str,
    receivers: &BTreeSet<PublicKey>,
    transaction: &Parsed,
    members: &[&Parsed],
) -> Result<(), Refusal> {
    let mut signers = BTreeSet::<PublicKey>::new();
    let own_index = transaction.group().map(|group| group.index);
    for member in members.iter().chain([&transaction]) {
        let Some(used) = member.allowance_use() else {
            signers.extend(member.signing_keys().map(|(address, _)| address));
            continue;
        };
        // A spender consents for itself. The owner has consented to nothing but its price.
        signers.insert(used.spender);
        if used.payment.is_some_and(|payment| Some(payment.member) == own_index) {
            signers.insert(allowances::owner_of(member));
        }
    }
    match receivers.iter().find(|key| !signers.contains(key)) {
        Some(key) if !planted!(ReceiverUnasked) => {
            let why = format_args!(
                "has the receiver {key}, who must sign too, by the rule of the class: use an escrow or a group"
            );
            Err(Rule::ClassReceiver.at(field, why))
        }
        Some(_) | None => Ok(()),
    }
}
