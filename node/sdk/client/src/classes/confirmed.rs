//! The classes by which writes with data are sealed. One validator alone could hide a demand to seal, and so get
//! the value in clear. So a class comes from a certified read, or else from two of several nodes. If only one
//! of them answers, it has to prove its answer.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{MutexGuard, PoisonError},
    time::Duration,
};

use cairn_api_types::ClassVersion;
use cairn_base::clock::Stopwatch;
use cairn_ledger::class::{Class, RegisterRules};

use crate::{Client, Error, Fault, Origin, Result, TermsError, TransactionId, bulk::Word};

/// How long a confirmed version counts as the current one, unless a validator names a later one.
const CURRENT_FOR: Duration = Duration::from_secs(60);

/// How long payments go by the version that a validator has listed, so that a busy payer does not ask for each.
const LISTED_FOR: Duration = Duration::from_secs(2);

/// The greatest number of versions that a client keeps.
const REMEMBERED_MAX: usize = 10_000;

/// The classes that a client has confirmed.
#[derive(Default)]
pub(crate) struct ConfirmedClasses {
    /// By name and version. A version never changes.
    versions: BTreeMap<(String, u32), Class>,
    /// The same for the rules of a register.
    agreed_rules: BTreeMap<(String, u32), RegisterRules>,
    /// The same for the paths of the fields that it declares.
    declared: BTreeMap<(String, u32), BTreeSet<String>>,
    /// By asset: the name and the version of its class, which never change.
    of_assets: BTreeMap<TransactionId, Option<(String, u32)>>,
    /// By name: the current version, and the time since its confirmation.
    current: BTreeMap<String, (u32, Stopwatch)>,
    /// By name: the same for payments, and the time since a validator has listed it.
    listed: BTreeMap<String, (u32, Stopwatch)>,
    /// By name: the version that a validator has listed last, with its rules. Nothing has confirmed them.
    rules: BTreeMap<String, (u32, RegisterRules)>,
}

#[doc(hidden)]
impl Client {
    /// The version of a class under which to create assets with data. `listed` is the current version as one
    /// validator has named it, which is the result with one URL or with certified reads. Otherwise the result is
    /// the version that two nodes have named as the current one within the last minute.
    ///
    /// # Errors
    /// [`crate::Transient::Unconfirmed`] if no two nodes agree, and none proves its answer.
    pub fn confirmed_current_class(&self, name: &str, listed: Class) -> Result<Class> {
        if !self.compares_nodes() {
            return Ok(listed);
        }
        if let Some(class) = self.recently_current(name).filter(|it| it.version >= listed.version) {
            return Ok(class);
        }
        // A node that lags would confirm an earlier version, so each first catches up.
        let class = self.agreed_class(name, |node| {
            node.current_height()?;
            node.parsed_class(node.class(name)?)
        })?;
        let current = (class.version, Stopwatch::start());
        self.confirmed_classes().current.insert(name.to_owned(), current);
        Ok(class)
    }

    /// The current version of a class, if that is later than this one.
    pub(crate) fn later_version(&self, own: &Class) -> Result<Option<Class>> {
        let name = &own.name;
        let current = self.class_of_snapshot(name, Word::Confirmed, || {
            let found = self.listed_class(name, None)?;
            let listed = self.parsed_class(Some(found))?.expect("the class was found");
            let current = self.confirmed_current_class(name, listed)?;
            self.remember_class(&current);
            let listed = (current.version, Stopwatch::start());
            self.confirmed_classes().listed.insert(name.clone(), listed);
            Ok(current)
        })?;
        Ok(Some(current).filter(|it| it.version > own.version))
    }

    /// The same as it was at most [`LISTED_FOR`] ago.
    pub(crate) fn recent_later_version(&self, own: &Class) -> Result<Option<Class>> {
        // Only the keys of its authority can change in a class without administrators.
        if own.administrators.is_empty() {
            return Ok(None);
        }
        let known = self.confirmed_classes();
        let recent = known.listed.get(&own.name).filter(|it| it.1.elapsed() < LISTED_FOR);
        let recent = recent.map(|(version, _)| *version);
        drop(known);
        match recent.and_then(|version| self.remembered_class(&own.name, version)) {
            Some(current) => Ok(Some(current).filter(|it| it.version > own.version)),
            None => self.later_version(own),
        }
    }

    /// Makes the next payment ask for the current version.
    pub(super) fn expect_version(&self, name: &str) {
        self.confirmed_classes().listed.remove(name);
    }

    /// The version of its class that an asset has, for a write with data.
    pub(crate) fn confirmed_class_of_asset(&self, asset: &TransactionId) -> Result<Option<Class>> {
        let known = self.confirmed_classes().of_assets.get(asset).cloned();
        if let Some(known) = known {
            return known.map(|(name, version)| self.version_of(asset, &name, version)).transpose();
        }
        // The id of an asset proves the name and the version in its CREATE.
        let origin = match self.origin(asset) {
            // The revocation of an attestation can have metadata too.
            Err(Error::Terms(cause)) if matches!(*cause, TermsError::NoShares(_)) => {
                Ok(self.origin_of_attestation(asset)?.ok_or(Error::Terms(cause))?)
            }
            origin => origin,
        };
        let (class, has_create) = match origin {
            Err(error) if error.allows_state() => {
                (self.class_from_state(asset)?, error.is_pruned())
            }
            origin => {
                let Origin { class, home, .. } = origin?;
                let class = class.map(|it| self.version_of(asset, &it.name, it.version));
                (class.transpose()?, home.is_none())
            }
        };
        // A node may not know the class of a voucher yet.
        if class.is_some() || has_create {
            self.remember_asset(*asset, class.as_ref());
        }
        Ok(class)
    }

    pub(crate) fn remember_asset(&self, asset: TransactionId, class: Option<&Class>) {
        let mut known = self.confirmed_classes();
        if known.of_assets.len() >= REMEMBERED_MAX {
            known.of_assets.clear();
        }
        known.of_assets.insert(asset, class.map(|it| (it.name.clone(), it.version)));
    }

    /// The confirmed rules of a version that an asset has.
    pub(crate) fn version_of(
        &self,
        asset: &TransactionId,
        name: &str,
        version: u32,
    ) -> Result<Class> {
        if self.compares_nodes() {
            return self.agreed_version(name, version);
        }
        if let Some(class) = self.remembered_class(name, version) {
            return Ok(class);
        }
        let class = match self.declared(name, Some(version)) {
            Err(error) if error.allows_state() => self.class_from_state(asset)?.ok_or(error)?,
            declared => declared?.0,
        };
        self.remember_class(&class);
        Ok(class)
    }

    /// Fails unless the ledger has exactly this version of a class.
    pub(crate) fn confirm_version(&self, class: &Class) -> Result<()> {
        let Class { name, version, .. } = class;
        let seen = self.seen_height();
        if self.remembered_class(name, *version).is_some_and(|it| it == *class) {
            return Ok(());
        }
        let path = format!("/api/v2/classes/{name}?version={version}&min_height={seen}");
        self.confirm_answer(name, &path, |found| found.parse().is_ok_and(|it| it == *class))?;
        self.remember_class(class);
        Ok(())
    }

    /// The paths of the fields that a confirmed version declares.
    pub(crate) fn declared_fields(&self, class: &Class) -> Result<BTreeSet<String>> {
        let key = (class.name.clone(), class.version);
        if let Some(paths) = self.confirmed_classes().declared.get(&key) {
            return Ok(paths.clone());
        }
        let listed = self.listed_class(&class.name, Some(class.version))?;
        if !listed.parse().is_ok_and(|it| it == *class) {
            return Err(Error::invalid(self.url(), Fault::OtherName(listed.id)));
        }
        let paths = crate::sealing::declared_in(class, &listed);
        self.confirmed_classes().declared.insert(key, paths.clone());
        Ok(paths)
    }

    /// The rules in an answer of this client.
    pub(crate) fn parsed_class(&self, found: Option<ClassVersion>) -> Result<Option<Class>> {
        let Some(found) = found else { return Ok(None) };
        found.parse().map(Some).map_err(|_| Error::invalid(self.url(), Fault::OtherName(found.id)))
    }

    pub(crate) fn remember_class(&self, class: &Class) {
        let mut known = self.confirmed_classes();
        if known.versions.len() >= REMEMBERED_MAX {
            *known = ConfirmedClasses::default();
        }
        known.versions.insert((class.name.clone(), class.version), class.clone());
    }

    pub(super) fn remember_agreed_rules(&self, name: &str, version: u32, rules: &RegisterRules) {
        let mut known = self.confirmed_classes();
        if known.agreed_rules.len() >= REMEMBERED_MAX {
            known.agreed_rules.clear();
        }
        known.agreed_rules.insert((name.to_owned(), version), rules.clone());
    }

    pub(super) fn remembered_agreed_rules(
        &self,
        name: &str,
        version: u32,
    ) -> Option<RegisterRules> {
        self.confirmed_classes().agreed_rules.get(&(name.to_owned(), version)).cloned()
    }

    pub(super) fn remember_rules(&self, found: &ClassVersion) {
        let rules = found.register_rules().unwrap_or_default();
        let mut known = self.confirmed_classes();
        if known.rules.len() >= REMEMBERED_MAX {
            known.rules.clear();
        }
        known.rules.insert(found.name.clone(), (found.version, rules));
    }

    /// The rules of a version by the word of one validator. That will do for terms, because the ledger refuses false ones.
    pub fn listed_rules(&self, class: &Class) -> Result<RegisterRules> {
        let known = self.confirmed_classes().rules.get(&class.name).cloned();
        match known.filter(|(version, _)| *version == class.version) {
            Some((_, rules)) => Ok(rules),
            None => Ok(self
                .listed_class(&class.name, Some(class.version))?
                .register_rules()
                .unwrap_or_default()),
        }
    }

    fn agreed_version(&self, name: &str, version: u32) -> Result<Class> {
        if let Some(class) = self.remembered_class(name, version) {
            return Ok(class);
        }
        self.agreed_class(name, |node| {
            node.parsed_class(node.current_if_absent(|| node.class_version(name, version))?)
        })
    }

    fn agreed_class(
        &self,
        name: &str,
        ask: impl Fn(&Self) -> Result<Option<Class>>,
    ) -> Result<Class> {
        let class = self.agreed_or_proven("whether the class demands a seal", ask)?;
        let class = class.ok_or_else(|| TermsError::UnknownClass(name.to_owned()))?;
        self.remember_class(&class);
        Ok(class)
    }

    fn recently_current(&self, name: &str) -> Option<Class> {
        let known = self.confirmed_classes();
        let (version, _) = known.current.get(name).filter(|it| it.1.elapsed() < CURRENT_FOR)?;
        known.versions.get(&(name.to_owned(), *version)).cloned()
    }

    pub(super) fn remembered_class(&self, name: &str, version: u32) -> Option<Class> {
        self.confirmed_classes().versions.get(&(name.to_owned(), version)).cloned()
    }

    fn confirmed_classes(&self) -> MutexGuard<'_, ConfirmedClasses> {
        self.0.state.classes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A certified read needs no second node, and a client with one URL has none.
    fn compares_nodes(&self) -> bool {
        !self.is_certified() && self.urls().len() > 1
    }
}

#[cfg(test)]
mod tests {
    use cairn_seal::free_form;
    use cairn_testing::stub::Stub;

    use super::*;
    use crate::{ClassDefinition, SealedDefinition, Seals, client_of};

    /// A version of the class `deal`, and the answer of a node that has it.
    fn deal(version: u32, is_sealed: bool) -> (Class, String) {
        let owner = crate::SigningKey::from_seed([1; 32]).public();
        let mut definition = ClassDefinition { version, ..ClassDefinition::new("deal", owner) };
        if is_sealed {
            let field = "data.price".to_owned();
            definition.sealed.push(SealedDefinition { field, readers: vec![owner] });
        }
        let text = definition.to_json();
        let answer = serde_json::json!({
            "name": "deal", "version": version, "current_version": version, "as_of": 1,
            "id": TransactionId([1; 32]),
            "definition": serde_json::from_str::<serde_json::Value>(&text).unwrap(),
        });
        (Class::parse(text.as_bytes()).unwrap(), answer.to_string())
    }

    /// A node that answers for its height, and then for the class.
    fn node(class: &str) -> Stub {
        Stub::start(vec![(200, "{}"), (200, class)])
    }

    #[test]
    fn a_creation_takes_the_version_that_two_nodes_call_current_and_asks_them_once() {
        let (old, lie) = deal(1, false);
        let (new, truth) = deal(2, true);
        let stubs = [node(&lie), Stub::silent(), node(&truth), node(&truth)];
        let client = client_of(&stubs.each_ref());
        for _ in 0..2 {
            assert_eq!(client.confirmed_current_class("deal", old.clone()).unwrap(), new);
        }
        client.confirm_version(&new).unwrap();
        assert_eq!(stubs[3].asked()[0], "GET /api/v2/status?current=true");
    }

    #[test]
    fn a_liar_that_alone_answers_confirms_nothing() {
        let (old, lie) = deal(1, false);
        let stubs = [node(&lie), Stub::silent()];
        let found = client_of(&stubs.each_ref()).confirmed_current_class("deal", old);
        assert!(found.unwrap_err().is_transient());
    }

    #[test]
    fn an_asset_keeps_the_demand_that_one_node_leaves_out() {
        let (_, lie) = deal(1, false);
        let (sealed, truth) = deal(1, true);
        let stubs = [&lie, &truth, &truth].map(|it| Stub::start(vec![(200, it.as_str())]));
        let client = client_of(&stubs.each_ref());
        for _ in 0..2 {
            assert_eq!(client.agreed_version("deal", 1).unwrap(), sealed);
        }
    }

    #[test]
    fn the_absence_of_a_demand_needs_two_nodes_only_for_a_write_with_data() {
        let (forged, lie) = deal(1, false);
        let (_, truth) = deal(1, true);
        for (data, is_allowed) in [(r#"{"price":1}"#, false), ("null", true)] {
            let stubs = [&lie, &truth].map(|it| Stub::start(vec![(200, it.as_str())]));
            let client = client_of(&stubs.each_ref());
            let contents = [free_form(data, "null")];
            let found = client.protection(&contents, Some(&forged), &Seals::default());
            assert_eq!(found.is_ok(), is_allowed, "{data}");
        }
    }

    #[test]
    fn a_node_that_denies_reading_does_not_end_the_search_for_a_class() {
        let denial = (403, r#"{"status":403}"#);
        for second in [(200, "{}"), denial] {
            let stubs = [Stub::start(vec![denial; 4]), Stub::start(vec![second; 4])];
            let client = client_of(&stubs.each_ref());
            client.0.state.is_writable.store(true, std::sync::atomic::Ordering::Relaxed);
            let found =
                client.protection_for(&TransactionId([1; 32]), r#"{"price":1}"#, &Seals::default());
            assert!(found.is_err(), "{second:?}");
        }
    }
}
