//! Reads the versions of classes. A large one has up to 1,024 rows and patterns to compile, so each thread keeps those
//! that it has read.

use std::{cell::RefCell, collections::HashMap, rc::Rc};

use super::{LENGTH, Registry, number_in};
use crate::{
    class::{Class, RegisterRules, Schema},
    ids::{OutputReference, TransactionId},
    link::Slot,
    protocol::Protocol,
    rules::View,
    work::ENTRY_STEPS,
};

/// A shorter text is read again for each block.
const KEPT_BYTES_MIN: u64 = 1024;

/// The most versions that a thread keeps.
const KEPT_MAX: usize = 64;

/// The steps for each byte of a class: for its entry of 32 bytes, and for parsing JSON and keys.
const BYTE_STEPS: usize = ENTRY_STEPS / 32 + 4;

thread_local! {
    /// By key and declaration. The id of a declaration fixes its text on every chain and after every recovery.
    static KEPT: RefCell<HashMap<(OutputReference, TransactionId), Version>> = RefCell::default();
}

#[derive(Clone)]
pub(super) struct Version {
    pub(super) class: Rc<Class>,
    pub(super) rules: Option<Rc<RegisterRules>>,
    /// The steps of reading it from the state.
    steps: usize,
}

impl Registry<'_> {
    pub(super) fn class_version(&mut self, view: &View, key: OutputReference) -> Option<&Version> {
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

    fn read_version(&mut self, view: &View, key: OutputReference) -> Option<Version> {
        // The rules ask next where classes come from, which then costs no further read.
        let length = OutputReference { index: LENGTH, ..key };
        self.prefetch(view, [length, Slot::ClassSource.of([0; 32])]);
        let is_large = number_in(self.get(view, length)?) >= KEPT_BYTES_MIN;
        let name =
            is_large.then(|| self.get(view, key)).flatten().map(|declaration| (key, declaration));
        if let Some(known) = name.and_then(|name| KEPT.with_borrow(|kept| kept.get(&name).cloned()))
        {
            return Some(known);
        }
        let text = self.text(view, key)?;
        let (class, rules) = Class::parse_by(&text, Protocol::NEWEST).ok()?;
        let schemas = class.data_schema.iter().chain(&class.metadata_schema);
        let steps = BYTE_STEPS * text.len() + schemas.map(Schema::reading_steps).sum::<usize>();
        let rules = (!rules.is_empty()).then(|| Rc::new(rules));
        let version = Version { class: Rc::new(class), rules, steps };
        if let Some(name) = name {
            KEPT.with_borrow_mut(|kept| {
                if kept.len() == KEPT_MAX {
                    kept.clear();
                }
                kept.insert(name, version.clone());
            });
        }
        Some(version)
    }
}
