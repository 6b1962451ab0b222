//! Reads the versions of classes. A large one has up to 1,024 rows and patterns to compile, so each thread caches
//! the versions that it has read.

use std::{cell::RefCell, collections::HashMap, rc::Rc};

use super::{LENGTH, Registry, VALUE_BYTES, number_in};
use crate::{
    class::{Class, RegisterRules, Schema},
    ids::{OutputReference, TransactionId},
    link::Slot,
    protocol::Protocol,
    rules::View,
    work::ENTRY_STEPS,
};

/// The shortest text of a class that is cached, in bytes. A shorter one is read again for each block.
const CACHED_BYTES_MIN: u64 = 1024;

/// The most versions that a thread caches.
const CACHED_MAX: usize = 64;

/// The steps for each byte of a class: for its entry of 32 bytes, and for parsing JSON and keys.
const BYTE_STEPS: usize = ENTRY_STEPS / VALUE_BYTES + 4;

thread_local! {
    static CACHE: RefCell<HashMap<CacheKey, ParsedClass>> = RefCell::default();
}

/// The id of a declaration fixes its text on every chain and after every recovery, so a cached version is never stale.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct CacheKey {
    class_key: OutputReference,
    declaration: TransactionId,
}

/// A version of a class, as it was read from the state.
#[derive(Clone)]
pub(super) struct ParsedClass {
    pub(super) class: Rc<Class>,
    /// `None` if the version has no rules of a register.
    pub(super) rules: Option<Rc<RegisterRules>>,
    /// The steps of reading it from the state.
    steps: usize,
}

impl Registry<'_> {
    /// The version of a class with this key, whose reading is counted once for the block. `None` if there is no such
    /// version, or if the meter is exceeded: the result of the check is then discarded, and parsing would waste time.
    pub(super) fn class_version(
        &mut self,
        view: &View,
        key: OutputReference,
    ) -> Option<&ParsedClass> {
        if !self.classes.contains_key(&key) {
            if self.meter.is_exceeded() {
                return None;
            }
            let version = self.read_version(view, key)?;
            self.classes.insert(key, version);
        }
        let version = self.classes.get(&key)?;
        self.meter.add_class(key, version.steps);
        Some(version)
    }

    fn read_version(&mut self, view: &View, key: OutputReference) -> Option<ParsedClass> {
        // After reading a class, the rules ask whether this chain takes its classes from another shard. Fetching that
        // entry together with the length saves an access to the state.
        let length_key = OutputReference { index: LENGTH, ..key };
        self.prefetch(view, [length_key, Slot::ClassSource.key([0; 32])]);
        if number_in(self.get(view, length_key)?) < CACHED_BYTES_MIN {
            return self.parse_version(view, key);
        }
        // A declaration writes its id together with the length. Without the id there is no key for the cache.
        let Some(declaration) = self.get(view, key) else { return self.parse_version(view, key) };
        let cache_key = CacheKey { class_key: key, declaration };
        if let Some(cached) = CACHE.with_borrow(|cache| cache.get(&cache_key).cloned()) {
            return Some(cached);
        }
        let version = self.parse_version(view, key)?;
        CACHE.with_borrow_mut(|cache| {
            if cache.len() == CACHED_MAX {
                cache.clear();
            }
            cache.insert(cache_key, version.clone());
        });
        Some(version)
    }

    fn parse_version(&mut self, view: &View, key: OutputReference) -> Option<ParsedClass> {
        let text = self.text(view, key)?;
        // The text was valid when it was committed, and later protocols only extend the syntax of classes.
        let (class, rules) = Class::parse_by(&text, Protocol::NEWEST).ok()?;
        let schemas = class.data_schema.iter().chain(&class.metadata_schema);
        let steps = BYTE_STEPS * text.len() + schemas.map(Schema::reading_steps).sum::<usize>();
        let rules = if rules.is_empty() { None } else { Some(Rc::new(rules)) };
        Some(ParsedClass { class: Rc::new(class), rules, steps })
    }
}
