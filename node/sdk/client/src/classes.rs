//! Declares classes and their next versions.

mod changes;
mod confirmed;
mod fields;
mod schemas;

use cairn_api_types::ClassVersion;
use cairn_ledger::{
    class::{Class, Comparison, RegisterRules},
    erasure::Ground,
    ids::ChainId,
    terms::{Declares, Terms},
    transaction::{Declaration, build},
};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

pub(crate) use self::confirmed::ConfirmedClasses;
pub use self::schemas::schema;
use crate::{
    Client, Condition, Error, Fault, Parsed, PaymentError, Prepared, PublicKey, Result, Sent,
    Share, SigningKey, TermsError, TransactionId, Wait, bulk::Word, http::Response, terms::data_of,
};

/// A version of a class, as its declaration has it, without its [`RegisterRules`]. [`Class`] is the form that checks data.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ClassDefinition {
    /// The name: a to z, digits, `-` and `_`.
    pub name: String,
    /// The version, from 1.
    pub version: u32,
    /// A text for people.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// The keys that sign the next version. Without any, the class never changes.
    pub administrators: Vec<PublicKey>,
    /// How many of them must sign; `None` for all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub threshold: Option<usize>,
    /// The keys that may create and issue.
    pub issuers: Vec<PublicKey>,
    /// The shape of an asset's data: see [`schema`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data_schema: Option<Box<RawValue>>,
    /// The shape of the metadata of each transaction of an asset.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata_schema: Option<Box<RawValue>>,
    /// The fields of the data in each of which no two assets have the same value. They never change.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unique: Vec<String>,
    /// With unique fields: the chain of the shard that creates all its assets; `None` for the first. It never changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub home: Option<ChainId>,
    /// Whether more of an asset can be issued.
    pub reissuable: bool,
    /// Whether each transaction with data needs salt.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub salted: bool,
    /// The fields that must be sealed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub sealed: Vec<SealedDefinition>,
    /// Who may erase data without an election.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub erasure: Option<ErasureDefinition>,
}

/// A field that a class wants sealed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SealedDefinition {
    /// Its path, such as `data.price`.
    pub field: String,
    /// The signing keys that must be among its readers.
    #[serde(default)]
    pub readers: Vec<PublicKey>,
}

/// The rule of a class for erasures.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ErasureDefinition {
    /// Any of issuer, owner and administrator.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub by: Vec<Ground>,
    /// The age of a transaction from which anybody may erase its data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retention_seconds: Option<u64>,
}

impl ClassDefinition {
    /// The first version of a class whose only administrator and issuer is `owner`.
    pub fn new(name: impl Into<String>, owner: PublicKey) -> Self {
        let administrators = vec![owner];
        let issuers = vec![owner];
        Self { name: name.into(), version: 1, administrators, issuers, ..Self::default() }
    }

    /// The `asset.data` of its declaration, which is the same in any order of keys and fields.
    pub fn to_json(&self) -> String {
        let mut sorted = self.clone();
        make_set(&mut sorted.administrators);
        make_set(&mut sorted.issuers);
        make_set(&mut sorted.unique);
        sorted.sealed.iter_mut().for_each(|field| make_set(&mut field.readers));
        make_set(&mut sorted.sealed);
        if let Some(rule) = &mut sorted.erasure {
            rule.by.sort_unstable_by_key(|ground| ground.name());
            rule.by.dedup();
        }
        serde_json::to_string(&sorted).expect("all names are texts")
    }

    /// The same with the rules of a register.
    pub fn to_json_with(&self, rules: &RegisterRules) -> String {
        let own = self.to_json();
        let mut rules = rules.clone();
        if let Some(authority) = &mut rules.authority {
            make_set(&mut authority.keys);
            make_set(&mut authority.may);
        }
        rules.editors.iter_mut().for_each(|editors| make_set(&mut editors.keys));
        match serde_json::to_string(&rules).expect("all names are texts") {
            _ if rules.is_empty() => own,
            more => format!("{},{}", &own[..own.len() - 1], &more[1..]),
        }
    }
}

impl Client {
    /// Signs and sends a version of a class. Repeating the call for a first version adds nothing. A later version keeps
    /// the rules of a register that the version before it has.
    pub fn declare_class(&self, class: &ClassDefinition, keys: &[&SigningKey]) -> Result<Sent> {
        self.declare_register(class, &self.rules_before(&class.name, class.version)?, keys)
    }

    /// The same with these rules of a register. A version that changes the keys
    /// of the authority, or drops a power, also needs those of the present authority among `keys`.
    pub fn declare_register(
        &self,
        class: &ClassDefinition,
        rules: &RegisterRules,
        keys: &[&SigningKey],
    ) -> Result<Sent> {
        let signers = Vec::from_iter(keys.iter().map(|key| key.public()));
        self.sign_and_send(self.prepare_register(class, rules, &signers)?, keys)
    }

    /// The declaration of a version, which all of `signers` sign with [`Prepared::sign`].
    ///
    /// # Errors
    /// [`TermsError::Administrators`] if they are too few to change the class.
    pub fn prepare_class(
        &self,
        class: &ClassDefinition,
        signers: &[PublicKey],
    ) -> Result<Prepared> {
        self.prepare_register(class, &self.rules_before(&class.name, class.version)?, signers)
    }

    /// The rules of a register in a version of a class: none before protocol 4, and
    /// otherwise those that are certified, or that two of several validators have.
    pub fn register_rules(&self, name: &str, version: u32) -> Result<RegisterRules> {
        // After a recovery the name can mean another class, and any answer shows a recovery.
        if self.remembered_agreed_rules(name, version).is_some() {
            self.status()?;
        }
        self.known_register_rules(name, version)
    }

    /// The same without a request, if they were read since [`Client::recoveries_noticed`] last changed.
    #[doc(hidden)]
    pub fn known_register_rules(&self, name: &str, version: u32) -> Result<RegisterRules> {
        if self.has_registers()? {
            self.agreed_rules(name, version)
        } else {
            Ok(RegisterRules::default())
        }
    }

    /// The same from the class's definition alone, because a node may report an outdated protocol.
    pub(crate) fn agreed_rules(&self, name: &str, version: u32) -> Result<RegisterRules> {
        if let Some(rules) = self.remembered_agreed_rules(name, version) {
            return Ok(rules);
        }
        let rules = self.confirmed_rules(|node| node.defined_rules(name, Some(version)))?;
        self.remember_agreed_rules(name, version, &rules);
        Ok(rules)
    }

    /// The rules of a register that this version of a class takes over from the version before it. They are read
    /// whatever protocol a validator reports, because one that lags or lies would make the new version lose them.
    ///
    /// # Errors
    /// [`crate::Transient::Unconfirmed`] unless two of several validators agree.
    #[doc(hidden)]
    pub fn rules_before(&self, name: &str, version: u32) -> Result<RegisterRules> {
        if version < 2 {
            return Ok(RegisterRules::default());
        }
        let ask = |node: &Self| {
            // The version before may still await its signatures. The current one then stands in for it.
            for former in [Some(version - 1), None] {
                match node.defined_rules(name, former) {
                    Err(Error::Terms(it)) if matches!(*it, TermsError::UnknownClass(_)) => {}
                    found => return found,
                }
            }
            Ok(RegisterRules::default())
        };
        self.confirmed_rules(ask)
    }

    fn confirmed_rules(
        &self,
        ask: impl Fn(&Self) -> Result<RegisterRules>,
    ) -> Result<RegisterRules> {
        if self.is_certified() {
            ask(self)
        } else {
            self.agreed_or_proven("the rules of the class", ask)
        }
    }

    fn defined_rules(&self, name: &str, version: Option<u32>) -> Result<RegisterRules> {
        let found = self.listed_class(name, version)?;
        found.register_rules().map_err(|_| Error::invalid(self.url(), Fault::OtherName(found.id)))
    }

    /// Signs with all keys, and waits for the commit.
    pub(crate) fn sign_and_send(
        &self,
        mut prepared: Prepared,
        keys: &[&SigningKey],
    ) -> Result<Sent> {
        prepared.try_sign(keys)?;
        self.send(&prepared.signed().ok_or(PaymentError::SignatureMissing)?, Wait::Committed)
    }

    /// The same as [`Client::prepare_class`] with these rules of a register.
    pub fn prepare_register(
        &self,
        class: &ClassDefinition,
        rules: &RegisterRules,
        signers: &[PublicKey],
    ) -> Result<Prepared> {
        let rules = &self.rules_to_declare(&class.name, rules)?;
        let data = class.to_json_with(rules);
        let mut signers = signers.to_vec();
        Class::parse(data.as_bytes()).map_err(Error::refused)?;
        self.check_writable()?;
        if let Err(error) = class.check_fields(None, rules) {
            class
                .check_fields(Some(&self.current_class(&class.name).map_err(|_| error)?), rules)?;
        }
        if class.version == 1 && rules.compare.is_none() {
            class.check_without_compare()?;
        }
        make_set(&mut signers);
        if signers.is_empty() {
            return Err(PaymentError::NoKey.into());
        }
        if class.version > 1 {
            let current = self.current_class(&class.name)?;
            // The ledger checks that the authority of a closed class changes only its own keys.
            let is_by_authority = current.administrators.is_empty() && rules.authority.is_some();
            if !is_by_authority {
                check_administrators(current, &signers)?;
            }
            self.expect_version(&class.name);
        }
        let terms = Terms { declares: Some(Declares::Class), ..Terms::default() };
        let output = [Share { amount: 1, condition: Condition::all_of(&signers) }];
        let metadata = self.with_terms("null", &terms)?;
        Ok(build::prepare_create(&data, &metadata, &output, &signers)
            .map_err(PaymentError::Build)?)
    }

    /// The rules as they are declared. `looks` means the newest way to compare by looks, unless the class has it.
    fn rules_to_declare(&self, name: &str, given: &RegisterRules) -> Result<RegisterRules> {
        let mut rules = given.clone();
        if rules.compare == Some(Comparison::Looks) {
            let known = self.current_if_absent(|| self.class(name))?;
            if known.and_then(|it| it.register_rules().ok()?.compare) != rules.compare {
                rules.compare = Some(Comparison::Looks2);
            }
        }
        Ok(rules)
    }

    /// The current version of a class, from the bytes of its declaration.
    ///
    /// # Errors
    /// [`TermsError::UnknownClass`], or [`TermsError::Protocol`].
    pub fn current_class(&self, name: &str) -> Result<Class> {
        self.class_of_snapshot(name, Word::OneValidator, || {
            let found = self.listed_class(name, None)?;
            let remembered = self.remembered_class(name, found.version);
            match remembered.filter(|it| found.parse().is_ok_and(|listed| listed == *it)) {
                Some(class) => Ok(class),
                None => Ok(self.declaration_of(&found, name, None)?.0),
            }
        })
    }

    /// A version of a class, by default the current one, and its declaration or the delivery that brought it to this shard.
    #[doc(hidden)]
    pub fn class_definition(
        &self,
        name: &str,
        version: Option<u32>,
    ) -> Result<(ClassDefinition, Parsed)> {
        let declaration = self.declared(name, version)?.1?;
        if matches!(declaration.declaration(), Some(Declaration::Delivery(_))) {
            return Ok((self.registered_class(name, version)?.0, declaration));
        }
        let definition = serde_json::from_str(&data_of(declaration.bytes()));
        Ok((definition.map_err(|it| Error::invalid(self.url(), Fault::Json(it)))?, declaration))
    }

    /// The current version of a class, to make the next one from, and the id of its declaration.
    ///
    /// # Errors
    /// [`TermsError::Unconfirmed`] unless two of several validators have it. One alone could invent an issuer,
    /// whom the next version would then keep.
    pub fn class_to_change(&self, name: &str) -> Result<(ClassDefinition, TransactionId)> {
        self.current_height()?;
        match self.class_definition(name, None) {
            Err(error) if error.is_pruned() => self.registered_class(name, None),
            found => found.and_then(|(class, it)| {
                self.confirm_class(name, it.id()).map(|()| (class, it.id()))
            }),
        }
    }

    /// A version of a class and the id of its declaration, from the state, which also a node that prunes has.
    ///
    /// # Errors
    /// [`TermsError::Unconfirmed`] unless two of several validators have it.
    pub fn registered_class(
        &self,
        name: &str,
        version: Option<u32>,
    ) -> Result<(ClassDefinition, TransactionId)> {
        let found = self.listed_class(name, version)?;
        self.confirmed_class(&found, name, version)?;
        let definition = serde_json::from_str(found.definition.get());
        Ok((definition.map_err(|it| Error::invalid(self.url(), Fault::Json(it)))?, found.id))
    }

    /// The version of its class that an asset has, as the word of one validator.
    #[doc(hidden)]
    pub fn class_of_asset(&self, asset: &TransactionId) -> Result<Option<Class>> {
        let declared = self.origin(asset).and_then(|origin| {
            origin.class.map(|it| Ok(self.declared(&it.name, Some(it.version))?.0)).transpose()
        });
        match declared {
            Err(error) if error.allows_state() => self.class_from_state(asset),
            found => found,
        }
    }

    fn confirmed_class(
        &self,
        found: &ClassVersion,
        name: &str,
        version: Option<u32>,
    ) -> Result<Class> {
        let class = found
            .parse()
            .ok()
            .filter(|it| it.name == name && version.is_none_or(|own| own == it.version));
        let class = class.ok_or_else(|| Error::invalid(self.url(), Fault::OtherName(found.id)))?;
        self.confirm_version(&class).map(|()| class)
    }

    fn confirm_class(&self, name: &str, declaration: TransactionId) -> Result<()> {
        let path = format!("/api/v2/classes/{name}?min_height={}", self.seen_height());
        self.confirm_answer(name, &path, |found| found.id == declaration)
    }

    fn confirm_answer(
        &self,
        name: &str,
        path: &str,
        agrees: impl Fn(ClassVersion) -> bool,
    ) -> Result<()> {
        let agrees = |answer: &Response| answer.json().is_ok_and(&agrees);
        let is_proven = || {
            !self.is_certified()
                && self.proven(|node| node.fetch(path)).is_some_and(|it| agrees(&it))
        };
        if self.is_confirmed(path, agrees) || is_proven() {
            Ok(())
        } else {
            Err(self.unconfirmed(TermsError::Unconfirmed(name.to_owned())))
        }
    }

    fn listed_class(&self, name: &str, version: Option<u32>) -> Result<ClassVersion> {
        self.chain_for_terms()?;
        let read = || version.map_or_else(|| self.class(name), |it| self.class_version(name, it));
        let found = self
            .current_if_absent(read)?
            .ok_or_else(|| TermsError::UnknownClass(name.to_owned()))?;
        self.remember_rules(&found);
        Ok(found)
    }

    /// A class, and its declaration or the error that it is pruned or cannot be read now.
    pub(crate) fn declared(
        &self,
        name: &str,
        version: Option<u32>,
    ) -> Result<(Class, Result<Parsed>)> {
        self.declaration_of(&self.listed_class(name, version)?, name, version)
    }

    fn declaration_of(
        &self,
        found: &ClassVersion,
        name: &str,
        version: Option<u32>,
    ) -> Result<(Class, Result<Parsed>)> {
        let id = found.id;
        let declaration = match self.transaction(&id) {
            Err(error) if error.is_pruned() || error.is_store_unavailable() => {
                return Ok((self.confirmed_class(found, name, version)?, Err(error)));
            }
            declaration => declaration?,
        };
        match declaration.declaration() {
            Some(Declaration::Class(class))
                if class.name == name && version.is_none_or(|it| it == class.version) =>
            {
                Ok((Class::clone(class), Ok(declaration)))
            }
            Some(Declaration::Delivery(_)) => {
                Ok((self.confirmed_class(found, name, version)?, Ok(declaration)))
            }
            _ => Err(Error::invalid(self.url(), Fault::OtherName(id))),
        }
    }
}

fn check_administrators(current: Class, signers: &[PublicKey]) -> Result<(), TermsError> {
    let Class { name, administrators: keys, threshold: needed, .. } = current;
    match keys.iter().filter(|key| signers.contains(key)).count() {
        _ if keys.is_empty() => Err(TermsError::Immutable(name)),
        given if given < needed => Err(TermsError::Administrators { needed, given, keys }),
        _ => Ok(()),
    }
}

pub(crate) fn make_set<T: Ord>(list: &mut Vec<T>) {
    list.sort_unstable();
    list.dedup();
}

#[cfg(test)]
mod tests {
    use cairn_testing::stub::Stub;

    use super::*;
    use crate::{client_of, status_of};

    #[test]
    fn a_version_keeps_its_rules_whatever_protocol_one_validator_reports() {
        let class = ClassDefinition::new("a", SigningKey::from_seed([1; 32]).public());
        let none = RegisterRules::default();
        let mut rules = RegisterRules::default();
        rules.one_share = true;
        let version = |rules: &RegisterRules| {
            let definition = RawValue::from_string(class.to_json_with(rules)).unwrap();
            let version = serde_json::json!({
                "name": "a", "version": 1, "current_version": 1, "id": TransactionId([1; 32]),
                "definition": definition, "as_of": 1,
            });
            (200, version.to_string())
        };
        // A node answers for its status, for the class, and then with its status again, also when asked for a proof.
        let node = |protocol, (code, class): (u16, String)| {
            let status = status_of(protocol, true);
            let mut answers = vec![(200, status.as_str()); 9];
            answers[1] = (code, &class);
            Stub::start(answers)
        };
        let kept = |stubs: &[Stub]| client_of(&Vec::from_iter(stubs)).rules_before("a", 2);
        let denying = || node(3, version(&none));
        let honest = || node(4, version(&rules));
        let busy = |protocol| node(protocol, (429, "{}".to_owned()));
        assert_eq!(kept(&[node(3, version(&rules))]).unwrap(), rules);
        assert_eq!(kept(&[denying(), honest(), honest()]).unwrap(), rules);
        assert!(kept(&[denying(), honest()]).unwrap_err().is_transient());
        assert!(kept(&[denying(), busy(4)]).unwrap_err().is_transient());
        assert!(kept(&[node(4, version(&none)), Stub::silent()]).unwrap_err().is_transient());
        assert!(kept(&[denying(), Stub::silent()]).unwrap_err().is_transient());
        assert!(kept(&[busy(3), Stub::silent()]).unwrap_err().is_transient());

        // The node lacks version 2, also when it has caught up. Its first 404 makes the client check the URL.
        let status = status_of(4, true);
        let (_, first) = version(&rules);
        let (status, absent) =
            ((200, status.as_str()), (404, r#"{"status":404,"code":"NOT_FOUND"}"#));
        let stub = Stub::start(vec![status, absent, status, status, absent, (200, &first)]);
        assert_eq!(client_of(&[&stub]).rules_before("a", 3).unwrap(), rules);
    }

    #[test]
    fn a_class_is_changed_only_from_a_version_that_two_validators_have() {
        for (ids, is_confirmed) in [([1, 2, 1], true), ([1, 2, 2], false)] {
            let stubs = ids.map(|id| {
                let version = serde_json::json!({
                    "name": "a", "version": 1, "current_version": 1, "id": TransactionId([id; 32]),
                    "definition": {}, "as_of": 1,
                });
                Stub::start(vec![(200, &version.to_string())])
            });
            let found = client_of(&stubs.each_ref()).confirm_class("a", TransactionId([1; 32]));
            assert_eq!(found.is_ok(), is_confirmed, "{ids:?}");
        }
    }
}
