//! The classes that a committed transaction puts in force: its own, or those that it carries to a shard.
//!
//! A transaction either *declares* a version of a class, or is a *delivery*, whose notices bring the classes of another
//! ledger.

use cairn_ledger::{
    class::Class,
    link::Notice,
    transaction::{Declaration, Parsed},
};

/// The versions of classes that a transaction declares or delivers, in their order.
pub fn class_versions(transaction: &Parsed) -> Vec<Class> {
    let carried_class = |notice: &Notice| {
        let Notice::Class(text) = notice else { return None };
        Class::parse(text).ok()
    };
    match transaction.declaration() {
        Some(Declaration::Class(class)) => vec![Class::clone(class)],
        Some(Declaration::Delivery(delivery)) => {
            delivery.notices().filter_map(carried_class).collect()
        }
        _ => Vec::new(),
    }
}

/// The names of the classes whose first version a transaction declares or delivers.
pub fn new_classes(transaction: &Parsed) -> Vec<String> {
    let versions = class_versions(transaction).into_iter();
    versions.filter(|class| class.version == 1).map(|class| class.name).collect()
}
