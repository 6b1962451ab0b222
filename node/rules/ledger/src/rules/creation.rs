//! The rules for a CREATE: classes, further issues, statements, declarations, and the federation's policy.

use std::rc::Rc;

use super::{
    Checker, SIGNERS, View,
    versions::{Version, not_current},
};
use crate::{
    class::{Class, Schema},
    ids::{OutputReference, PublicKey, TransactionId},
    json::{self, Strictness, Value},
    policy::Policy,
    refusal::{Refusal, Rule},
    register::{DOCUMENT, RegisterTerms},
    registry::{self, Kind},
    terms::{ClassReference, Subject, Terms},
    transaction::{Declaration, Parsed, RESERVED, Reserved},
    vote::is_quorum,
};

/// How many of these keys have signed a CREATE.
fn signed(transaction: &Parsed, keys: &[PublicKey]) -> usize {
    keys.iter().filter(|key| transaction.signers(0).any(|signer| signer == *key)).count()
}

impl Checker<'_, '_> {
    /// Checks salt and metadata of any transaction of an asset of this version.
    pub(super) fn check_metadata(
        &mut self,
        class: &Class,
        transaction: &Parsed,
    ) -> Result<(), Refusal> {
        let schema = class.metadata_schema.as_ref();
        let lacks_salt = class.salted && !transaction.is_salted();
        let seals = class.sealed.iter().any(|it| it.field.starts_with("metadata"));
        if transaction.is_erased || schema.is_none() && !seals && !lacks_salt {
            return Ok(());
        }
        let value = transaction.value();
        let members = value.get("metadata").and_then(Value::as_object).unwrap_or_default();
        let of_register = transaction.register_terms();
        // The document of a revision is the asset's data.
        let is_document =
            |name: &str| name == DOCUMENT && of_register.is_some_and(|it| it.revision.is_some());
        let members = members.iter().filter(|(name, _)| name != RESERVED && !is_document(name));
        let members: Vec<_> = members.cloned().collect();
        let has_data =
            value.get("asset").and_then(|it| it.get("data")).is_some_and(|it| !it.is_null());
        let has_files = transaction.terms().is_some_and(|terms| !terms.files.is_empty());
        if lacks_salt && (has_data || has_files || !members.is_empty()) {
            let why =
                format_args!("is missing: the class `{}` demands it with any data", class.name);
            return Err(Rule::ClassSalt.at("metadata.$cairn.salt", why));
        }
        if of_register.is_some_and(|it| it.authority.is_some()) {
            return Ok(());
        }
        self.check_shape(class, "metadata", &Value::Object(members), schema)
    }

    /// Checks the sealed fields in the value of `root`, and all others against `schema`.
    pub(super) fn check_shape(
        &mut self,
        class: &Class,
        root: &str,
        value: &Value<'_>,
        schema: Option<&Schema>,
    ) -> Result<(), Refusal> {
        class.check(root, value, schema, self.electorate.rules(), &mut self.registry.meter)
    }

    pub(super) fn check_create(
        &mut self,
        view: &View,
        transaction: &Parsed,
    ) -> Result<(), Refusal> {
        if let Some(motion) = transaction.motion() {
            return self.check_motion(view, transaction, motion);
        }
        match transaction.register_terms() {
            Some(RegisterTerms { freeze: Some(it), .. }) => {
                return self.check_freeze(view, transaction, it);
            }
            Some(RegisterTerms { custody: Some(it), .. }) => {
                return self.check_handover(view, transaction, it);
            }
            Some(_) | None => {}
        }
        match transaction.declaration() {
            Some(Declaration::Class(class)) => return self.check_version(view, transaction, class),
            Some(Declaration::PolicyVote(it)) => return self.check_vote(view, transaction, it),
            Some(Declaration::Policy(policy)) => return self.check_elected(view, policy),
            Some(Declaration::Observer(_)) => {
                let record = self.electorate.record().expect("a chain with terms has a record");
                return record.check_observer_change(transaction);
            }
            Some(Declaration::Erasure(it)) => return self.check_erasure(view, transaction, it),
            Some(Declaration::ErasureVote(parts)) => {
                return self.check_erasure_vote(view, transaction, parts);
            }
            Some(Declaration::LinkVote(it)) => return self.check_link_vote(view, transaction, it),
            Some(Declaration::Link(it, index)) => return self.check_elected_link(view, it, *index),
            Some(Declaration::LinkProof(it, by)) => return self.check_link_proof(view, it, by),
            Some(Declaration::Notices) => return self.check_notices(view, transaction.notices()),
            Some(Declaration::Delivery(it)) => return self.check_delivery(view, transaction, it),
            None => {}
        }
        match transaction.terms() {
            Some(Terms { arrival: Some(it), .. }) => self.check_arrival(view, transaction, it),
            Some(Terms { refund: Some(it), .. }) => self.check_refund(view, transaction, it),
            Some(_) | None => self.check_new_shares(view, transaction),
        }
    }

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
    fn check_new_shares(&mut self, view: &View, transaction: &Parsed) -> Result<(), Refusal> {
        self.check_subject(view, transaction)?;
        if let Some(reserved) = transaction.reserved()
            && let (Some(named), Some(keys)) = (&reserved.terms.class, reserved.class_keys)
        {
            let class = self.current_class(view, named, keys)?;
            if signed(transaction, &class.issuers) == 0 && !planted!(AnybodyIssues) {
                let why = format_args!("has no issuer of the class `{}`", class.name);
                return Err(Rule::ClassIssuer.at(SIGNERS, why));
            }
            if let Some(rules) =
                self.registry.rules_at(view, keys[0]).filter(|_| !planted!(FrozenIssues))
            {
                let current = Version { class: Rc::clone(&class), rules };
                self.check_may_act(view, &current, transaction.signers(0))?;
            }
            self.check_shard_of(view, &class, keys[0])?;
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

    /// Statements cannot be traded. Members must always be able to register keys and to upgrade.
    fn needs_no_class(&self, transaction: &Parsed) -> bool {
        // The certificate of its block proves that an erased one had such a form.
        let is_governance = || transaction.is_erased || transaction.has_governance_form();
        let keeps_one = |member| matches!(transaction.outputs(), [only] if only.amount == 1 && only.public_keys == [member]);
        !transaction.terms().is_none_or(Terms::has_shares)
            || self.signing_member(transaction).is_some_and(keeps_one) && is_governance()
    }

    /// The member key that alone has signed a CREATE.
    pub(super) fn signing_member(&self, transaction: &Parsed) -> Option<PublicKey> {
        let [key] = transaction.inputs()[0].owners_before[..] else { return None };
        self.electorate.contains(&key).then_some(key)
    }

    pub(super) fn voter(&self, vote: &Parsed, rule: Rule) -> Result<PublicKey, Refusal> {
        let member = self.signing_member(vote);
        member.ok_or_else(|| rule.at(SIGNERS, "must be the member key of one validator"))
    }

    fn current_class(
        &mut self,
        view: &View,
        ClassReference { name, version, .. }: &ClassReference,
        [key, next]: [OutputReference; 2],
    ) -> Result<Rc<Class>, Refusal> {
        if (self.registry.get(view, next).is_none() || planted!(FormerVersionCounts))
            && let Some(class) = self.registry.class(view, key)
        {
            return Ok(class);
        }
        Err(match self.registry.version(view, name) {
            0 => unknown_class("metadata.$cairn.class.name", name),
            current => not_current("metadata.$cairn.class.version", name, *version, current),
        })
    }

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
        let rules = reserved.class_keys.and_then(|[key, _]| self.registry.rules_at(view, key));
        self.check_registered(view, transaction, class, rules.as_deref())?;
        if (class.data_schema.is_some() || !class.sealed.is_empty()) && !transaction.is_erased {
            let data = json::parse(&reserved.data, Strictness::Lenient).map_err(Refusal::Json)?;
            self.check_shape(class, "asset.data", &data, class.data_schema.as_ref())?;
        }
        self.check_metadata(class, transaction)?;
        // Records release their values, and have a rule of their own.
        for (at, key, _) in
            reserved.claims().filter(|_| rules.as_ref().is_none_or(|it| !it.records))
        {
            if let Some(by) = self.registry.get(view, key).filter(|_| !planted!(UniqueTwice)) {
                let field = &class.unique[at];
                let why =
                    format_args!("is unique in `{}`, and asset {by} has this value", class.name);
                return Err(Rule::ClassUnique.at(format_args!("asset.data.{field}"), why));
            }
        }
        Ok(())
    }

    /// The asset's own version must allow it too, so that no later version dilutes a fixed supply.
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
        let own = match self.registry.kind(view, asset) {
            Kind::OfClass(own) if own.name == *name => own,
            Kind::OfClass(_) | Kind::Plain | Kind::Statement | Kind::Declaration => {
                let why = format_args!("is no asset of the class `{name}`");
                return Err(Rule::ClassMismatch.at(FIELD, why));
            }
        };
        if let Some(Class { version, .. }) = [&own, current].into_iter().find(|it| !it.reissuable) {
            let why =
                format_args!("has a fixed supply: version {version} of `{name}` is not reissuable");
            return Err(Rule::SupplyFixed.at(FIELD, why));
        }
        self.check_reissued(view, transaction, &own)?;
        self.check_metadata(&own, transaction)
    }

    fn check_version(
        &mut self,
        view: &View,
        transaction: &Parsed,
        new: &Class,
    ) -> Result<(), Refusal> {
        self.check_first_shard(view)?;
        let name = &new.name;
        let current = self.registry.version(view, name);
        if new.version == 1 {
            if current > 0 {
                let why = format_args!("is taken: the class `{name}` exists");
                return Err(Rule::ClassExists.at("asset.data.name", why));
            }
            let policy = self.registry.policy(view);
            if policy.class_makers.as_ref().is_some_and(|keys| signed(transaction, keys) == 0) {
                let why = "has no key that this federation has elected to make classes";
                return Err(Rule::ClassMaker.at(SIGNERS, why));
            }
            return Ok(());
        }
        let old = self
            .current_version(view, name)
            .ok_or_else(|| unknown_class("asset.data.name", name))?;
        if new.version != current + 1 {
            let why = format_args!("must be {}, the next version of `{name}`", current + 1);
            return Err(Rule::ClassVersion.at("asset.data.version", why));
        }
        // The votes that have closed a class stay, and must not keep its authority from replacing its keys.
        if !(old.class.is_closed() && self.electorate.rules().has_living_registers()) {
            self.check_not_closing(view, name)?;
        }
        self.check_administrators(view, transaction, &old)?;
        // The values of earlier assets in another field were never recorded.
        if new.unique != old.class.unique {
            return Err(other_unique_fields("asset.data.unique", &old.class));
        }
        let chain = self.electorate.chain();
        if new.home.or(chain) != old.class.home.or(chain) {
            return Err(Rule::ClassMismatch.at("asset.data.home", "must stay as in version 1"));
        }
        self.check_next_rules(transaction, &old)
    }

    fn check_number(&mut self, view: &View, policy: &Policy) -> Result<(), Refusal> {
        self.check_first_shard(view)?;
        let next = self.registry.policy(view).number + 1;
        if policy.number != next {
            let why = format_args!("must be {next}, the number of the next policy");
            return Err(Rule::PolicyNumber.at("asset.data.number", why));
        }
        Ok(())
    }

    fn check_vote(&mut self, view: &View, vote: &Parsed, policy: &Policy) -> Result<(), Refusal> {
        let member = self.voter(vote, Rule::PolicyVoter)?;
        self.check_number(view, policy)?;
        let earlier = self.registry.get(view, registry::vote_key(&policy.to_json(), &member));
        earlier.map_or(Ok(()), |by| {
            let why = format_args!("has voted for this policy in transaction {by}");
            Err(Rule::PolicyVoter.at(SIGNERS, why))
        })
    }

    fn check_elected(&mut self, view: &View, policy: &Policy) -> Result<(), Refusal> {
        self.check_number(view, policy)?;
        let text = policy.to_json();
        let elected =
            self.check_quorum(view, Rule::PolicyQuorum, |it| registry::vote_key(&text, it));
        if planted!(PolicyWithoutQuorum) { Ok(()) } else { elected }
    }

    /// Counts the current members that have the entry of a vote.
    pub(super) fn check_quorum(
        &mut self,
        view: &View,
        rule: Rule,
        vote_key: impl Fn(&PublicKey) -> OutputReference,
    ) -> Result<(), Refusal> {
        let mut votes = 0;
        let mut total = 0;
        for voter in self.electorate.voters() {
            let vote = self.registry.get(view, vote_key(&voter.key));
            votes += vote.map_or(0, |_| voter.power);
            total += voter.power;
        }
        if !is_quorum(votes, total) {
            let why = format_args!("has {votes} of {total} votes, and needs more than two thirds");
            return Err(rule.at("asset.data", why));
        }
        Ok(())
    }
}

pub(super) fn unknown_class(field: &str, name: &str) -> Refusal {
    Rule::ClassUnknown.at(field, format_args!("is `{name}`, and this chain has no such class"))
}

fn other_unique_fields(field: &str, class: &Class) -> Refusal {
    let name = &class.name;
    let fields = class.unique.join(", ");
    let why =
        format_args!("must list the unique fields of `{name}`, which never change: [{fields}]");
    Rule::ClassMismatch.at(field, why)
}
