//! The rules for a CREATE. New assets, further issues and attestations are checked here, and every other kind in the
//! module of its subject.
//!
//! The terms of a CREATE say what it is. A *further issue* adds shares to an existing asset. A *statement* has no
//! shares to trade, and says something about an asset or a key: an attestation, a freeze, a handover. A *declaration*
//! sets a rule or orders an action, such as a class or an erasure.

use std::rc::Rc;

use super::{
    Checker, FIRST_INPUT, SIGNERS, View, count_signers,
    versions::{ClassVersion, not_current, other_unique_fields, unknown_class},
};
use crate::{
    class::Class,
    ids::{OutputReference, TransactionId},
    json::{self, Strictness},
    refusal::{Refusal, Rule},
    registry::Kind,
    terms::{ClassReference, Subject},
    transaction::{ClassKeys, Declaration, Parsed, Reserved, UniqueClaim},
};

impl Checker<'_, '_> {
    pub(super) fn check_create(
        &mut self,
        view: &View,
        transaction: &Parsed,
    ) -> Result<(), Refusal> {
        if let Some(motion) = transaction.motion() {
            return self.check_motion(view, transaction, motion);
        }
        if let Some(terms) = transaction.register_terms() {
            if let Some(freeze) = &terms.freeze {
                return self.check_freeze(view, transaction, freeze);
            }
            if let Some(handover) = &terms.custody {
                return self.check_handover(view, transaction, handover);
            }
        }
        if let Some(declaration) = transaction.declaration() {
            return self.check_declaration(view, transaction, declaration);
        }
        if let Some(terms) = transaction.terms() {
            if let Some(replacement) = terms.replacement() {
                return self.check_replacement(view, replacement);
            }
            if let Some(arrival) = &terms.arrival {
                return self.check_arrival(view, transaction, arrival);
            }
            if let Some(refund) = &terms.refund {
                return self.check_refund(view, transaction, refund);
            }
        }
        self.check_asset_or_issue(view, transaction)
    }

    fn check_declaration(
        &mut self,
        view: &View,
        transaction: &Parsed,
        declaration: &Declaration,
    ) -> Result<(), Refusal> {
        match declaration {
            Declaration::Class(class) => self.check_declared_class(view, transaction, class),
            Declaration::PolicyVote(policy) => self.check_policy_vote(view, transaction, policy),
            Declaration::Policy(policy) => self.check_elected_policy(view, policy),
            Declaration::Observer(_) => {
                let federation = self.electorate.record().expect("a chain with terms has a record");
                federation.check_observer_change(transaction)
            }
            Declaration::Erasure(erasure) => self.check_erasure(view, transaction, erasure),
            Declaration::ErasureVote(parts) => self.check_erasure_vote(view, transaction, parts),
            Declaration::LinkVote(link) => self.check_link_vote(view, transaction, link),
            Declaration::Link(link, index) => self.check_elected_link(view, link, *index),
            Declaration::LinkProof(link, proof) => self.check_link_proof(view, link, proof),
            Declaration::Notices => self.check_notices(view, transaction.notices()),
            Declaration::Delivery(delivery) => self.check_delivery(view, transaction, delivery),
        }
    }

    /// Checks that this chain has the asset that a statement is about.
    pub(super) fn check_subject(
        &mut self,
        view: &View,
        transaction: &Parsed,
    ) -> Result<(), Refusal> {
        if let Some(Subject::Asset(asset)) = transaction.terms().and_then(|terms| terms.about)
            && !view.is_committed(&asset)
            && !self.registry.is_voucher(view, asset)
        {
            let why = "is not committed on this chain";
            return Err(Rule::SubjectUnknown.at("metadata.$cairn.about.asset", why));
        }
        Ok(())
    }

    /// Checks an asset, a further issue or an attestation.
    fn check_asset_or_issue(&mut self, view: &View, transaction: &Parsed) -> Result<(), Refusal> {
        self.check_subject(view, transaction)?;
        if let Some(reserved) = transaction.reserved()
            && let Some(named) = &reserved.terms.class
            && let Some(ClassKeys { named: key, next: next_key }) = reserved.class_keys
        {
            let class = self.current_class(view, named, key, next_key)?;
            self.check_issuer(view, transaction, &class, key)?;
            self.check_shard_of(view, &class, key)?;
            return match reserved.terms.issue {
                Some(asset) => self.check_issue(view, transaction, &class, asset),
                None => self.check_asset(view, transaction, &class, reserved),
            };
        }
        if self.registry.policy(view).classes_only && !self.needs_no_class(transaction) {
            let why = "is missing: this federation has elected that every new asset has a class";
            return Err(Rule::ClassRequired.at("metadata.$cairn.class", why));
        }
        Ok(())
    }

    /// Checks that an issuer of the version with this key has signed, and from protocol 5 on that no signer is frozen.
    fn check_issuer(
        &mut self,
        view: &View,
        transaction: &Parsed,
        class: &Rc<Class>,
        key: OutputReference,
    ) -> Result<(), Refusal> {
        if count_signers(transaction, FIRST_INPUT, &class.issuers) == 0 && !planted!(AnybodyIssues)
        {
            let why = format_args!("has no issuer of the class `{}`", class.name);
            return Err(Rule::ClassIssuer.at(SIGNERS, why));
        }
        if let Some(rules) = self.registry.rules_at(view, key)
            && !planted!(FrozenIssues)
        {
            let current = ClassVersion { class: Rc::clone(class), rules };
            self.check_staff_not_frozen(view, &current, transaction.signers(FIRST_INPUT))?;
        }
        Ok(())
    }

    /// Whether a CREATE is exempt from a policy that demands classes. Statements are, because they cannot be traded.
    /// Registrations of keys and upgrades are, because members must always be able to make them.
    fn needs_no_class(&self, transaction: &Parsed) -> bool {
        if transaction.terms().is_some_and(|terms| !terms.has_shares()) {
            return true;
        }
        let Some(member) = self.signing_member(transaction) else { return false };
        let [output] = transaction.outputs() else { return false };
        // A registration or an upgrade is a CREATE of one share, which the signing member keeps.
        let keeps_one_share = output.amount == 1 && output.public_keys == [member];
        // An erased transaction no longer shows the form of its data. The certificate of its block proves that it
        // passed.
        keeps_one_share && (transaction.is_erased || transaction.has_governance_form())
    }

    /// The named version of a class, if it is the current one. `next_key` is the key of the version after it.
    fn current_class(
        &mut self,
        view: &View,
        ClassReference { name, version, .. }: &ClassReference,
        key: OutputReference,
        next_key: OutputReference,
    ) -> Result<Rc<Class>, Refusal> {
        let is_current =
            self.registry.get(view, next_key).is_none() || planted!(FormerVersionCounts);
        if is_current && let Some(class) = self.registry.class(view, key) {
            return Ok(class);
        }
        Err(match self.registry.version(view, name) {
            0 => unknown_class("metadata.$cairn.class.name", name),
            current => not_current("metadata.$cairn.class.version", name, *version, current),
        })
    }

    /// Checks a new asset or an attestation against the current version of its class.
    fn check_asset(
        &mut self,
        view: &View,
        transaction: &Parsed,
        class: &Class,
        reserved: &Reserved,
    ) -> Result<(), Refusal> {
        if reserved.terms.class.as_ref().is_some_and(|named| named.unique != class.unique) {
            return Err(other_unique_fields("metadata.$cairn.class.unique", class));
        }
        let rules = reserved.class_keys.and_then(|keys| self.registry.rules_at(view, keys.named));
        self.check_register_create(view, transaction, class, rules.as_deref())?;
        let restricts_data = class.data_schema.is_some() || !class.sealed.is_empty();
        // An erased transaction has lost its data. The certificate of its block proves that the data passed.
        if restricts_data && !transaction.is_erased {
            let data = json::parse(&reserved.data, Strictness::Lenient).map_err(Refusal::Json)?;
            self.check_against_class(class, "asset.data", &data, class.data_schema.as_ref())?;
        }
        self.check_metadata(class, transaction)?;
        // Records can release their unique values, so `check_other_records` checks those.
        if rules.is_some_and(|rules| rules.records) {
            return Ok(());
        }
        for UniqueClaim { field_index, value_key, .. } in reserved.unique_claims() {
            if let Some(holder) = self.registry.get(view, value_key)
                && !planted!(UniqueTwice)
            {
                return Err(value_taken(&class.name, &class.unique[field_index], holder));
            }
        }
        Ok(())
    }

    /// Checks a further issue of an asset. The version with which it was created must allow that too, so that no later
    /// version dilutes a fixed supply.
    fn check_issue(
        &mut self,
        view: &View,
        transaction: &Parsed,
        current: &Class,
        asset: TransactionId,
    ) -> Result<(), Refusal> {
        const FIELD: &str = "metadata.$cairn.issue";
        let name = &current.name;
        if let Some((home, _)) = self.registry.voucher(view, asset) {
            let why = format_args!("is a voucher: only its home, the chain {home}, issues more");
            return Err(Rule::ClassShard.at(FIELD, why));
        }
        let original = match self.registry.kind(view, asset) {
            Kind::OfClass(class) if class.name == *name => class,
            Kind::OfClass(_) | Kind::Plain | Kind::Statement | Kind::Declaration => {
                let why = format_args!("is no asset of the class `{name}`");
                return Err(Rule::ClassMismatch.at(FIELD, why));
            }
        };
        for Class { version, reissuable, .. } in [&*original, current] {
            if !reissuable {
                let why = format_args!(
                    "has a fixed supply: version {version} of `{name}` is not reissuable"
                );
                return Err(Rule::SupplyFixed.at(FIELD, why));
            }
        }
        self.check_register_issue(view, transaction, &original)?;
        // As in a TRANSFER of these shares, the rules on metadata are those of the version that created the asset.
        self.check_metadata(&original, transaction)
    }
}

/// The refusal of a value in a unique field, which the asset `holder` has.
pub(super) fn value_taken(class: &str, field: &str, holder: TransactionId) -> Refusal {
    let why = format_args!("is unique in `{class}`, and asset {holder} has this value");
    Rule::ClassUnique.at(format_args!("asset.data.{field}"), why)
}
