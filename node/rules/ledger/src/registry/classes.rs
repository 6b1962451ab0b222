//! Reads the versions of classes. A large one has up to 1,024 rows and patterns to compile, so each thread caches
//! the versions that it has read.

use std::{cell::RefCell, collections::HashMap, rc::Rc};

use super::{LENGTH, Registry, VALUE_BYTES, number_in};
use crate::{
    class::{Class, RegisterRules, Schema},
    ids::{OutputReference, TransactionId},
    link::Slot,
    protocol::Protocol,
    rules::{OutputState, Reads, View},
    work::ENTRY_STEPS,
};

/// The shortest text of a long class, in bytes. The steps of a block depend on it, so all voters must have the same.
const LONG_BYTES_MIN: u64 = 1024;

/// The most long versions that a thread caches, and the most short ones.
const CACHED_MAX: usize = 64;

/// The steps for each byte of a class: for its entry of 32 bytes, and for parsing JSON and keys.
const BYTE_STEPS: usize = ENTRY_STEPS / VALUE_BYTES + 4;

thread_local! {
    // Two caches, so that many short classes cannot evict a long one.
    static LONG_CLASSES: RefCell<HashMap<CacheKey, ParsedClass>> = RefCell::default();
    static SHORT_CLASSES: RefCell<HashMap<CacheKey, ParsedClass>> = RefCell::default();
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
        let (cache, declaration) = if number_in(self.get(view, length_key)?) < LONG_BYTES_MIN {
            (&SHORT_CLASSES, self.get_uncounted(view, key))
        } else {
            (&LONG_CLASSES, self.get(view, key))
        };
        // A declaration writes its id together with the length. Without the id there is no key for the cache.
        let Some(declaration) = declaration else { return self.parse_version(view, key) };
        let cache_key = CacheKey { class_key: key, declaration };
        if let Some(cached) = cache.with_borrow(|cache| cache.get(&cache_key).cloned()) {
            return Some(cached);
        }
        let version = self.parse_version(view, key)?;
        cache.with_borrow_mut(|cache| {
            if cache.len() == CACHED_MAX {
                cache.clear();
            }
            cache.insert(cache_key, version.clone());
        });
        Some(version)
    }

    /// The value of an entry. It changes no count of steps, neither now nor when the rules read the entry later.
    fn get_uncounted(&mut self, view: &View, key: OutputReference) -> Option<TransactionId> {
        if view.outputs.contains_key(&key) || self.loaded.contains_key(&key) {
            return self.get(view, key);
        }
        let read = (self.read)(&Reads { transactions: Vec::new(), outputs: vec![key] });
        match read.outputs.get(&key)? {
            OutputState::Spent(value) => Some(*value),
            OutputState::Unknown | OutputState::Unspent(_) => None,
        }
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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::{
        execution::tests::key,
        registry::{class_key, text_entries},
    };

    /// The rows that are read for a class with a schema of so many bytes, and the steps that are not shared.
    fn read_class(bytes: u8) -> (usize, usize) {
        let schema = json!({"enum": ["a".repeat(bytes.into()), "b".repeat(bytes.into())]});
        let issuers = [key(1).public()];
        let text = json!({
            "name": "c", "version": 1, "administrators": [], "issuers": issuers, "data_schema": schema,
        })
        .to_string();
        let version = class_key("c", 1);
        let state: HashMap<_, _> =
            text_entries(version, TransactionId([bytes; 32]), text.as_bytes())
                .into_iter()
                .collect();
        let mut rows = 0;
        let read = |reads: &Reads| {
            rows += reads.outputs.len();
            let row = |at: &OutputReference| {
                (
                    *at,
                    state.get(at).map_or(OutputState::Unknown, |value| OutputState::Spent(*value)),
                )
            };
            Ok::<_, ()>(View {
                outputs: reads.outputs.iter().map(row).collect(),
                ..View::default()
            })
        };
        let steps = Registry::with(read, |registry| {
            let shared = registry.class_version(&View::default(), version).unwrap().steps;
            registry.meter.count().total() - shared
        });
        (rows, steps.unwrap())
    }

    #[test]
    fn a_short_class_is_read_once_and_its_id_costs_no_steps() {
        for bytes in [8, 250] {
            let (rows, steps) = read_class(bytes);
            assert!(rows > 3 + 2 * usize::from(bytes) / VALUE_BYTES, "{rows}");
            assert_eq!(steps, 2 * ENTRY_STEPS);
            assert_eq!(read_class(bytes), (3, steps));
        }
    }
}
