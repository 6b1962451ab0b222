//! The transactions that must be committed before another one can be.
//!
//! A client may send a transaction while one that it depends on is still pending. The mempool queues it behind that
//! *prerequisite*. If it reaches a block first all the same, and is refused for that reason, it is sent again.

use cairn_ledger::{
    ids::{OutputReference, TransactionId},
    refusal::{Refusal, Rule},
    registry::class_key,
    terms::Subject,
    transaction::{Declaration, Parsed},
};

/// Names a transaction on which another one depends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Prerequisite {
    /// A transaction whose id the other one names: the one whose output it spends, the CREATE of its asset or of the
    /// asset in its term `about`, the delivery that proves its move, or the allowance that it uses.
    Transaction(TransactionId),
    /// The declaration of one version of a class, named by its key in the registry. Such keys have the form of outputs.
    Class(OutputReference),
}

impl Prerequisite {
    /// All prerequisites of a transaction. One may occur twice.
    pub fn required_by(transaction: &Parsed) -> impl Iterator<Item = Self> {
        let spent = transaction.inputs().iter().filter_map(|input| Some(input.spends?.transaction));
        // A transaction that creates an asset has the asset's id, and does not depend on itself.
        let asset = Some(transaction.asset()).filter(|asset| *asset != transaction.id());
        let subject = match transaction.terms().and_then(|terms| terms.about) {
            Some(Subject::Asset(asset)) => Some(asset),
            Some(Subject::Key(_)) | None => None,
        };
        let delivery = transaction.payout().and_then(|payout| payout.delivery);
        let allowance = transaction.allowance_use().map(|used| used.id);
        let ids = spent.chain(asset).chain(subject).chain(delivery).chain(allowance);
        ids.map(Self::Transaction).chain(Self::class_required_by(transaction))
    }

    /// The version of a class that a transaction needs. The declaration of a version needs the version before it.
    /// Other transactions name theirs in the term `accept`, `class` or `revision`.
    pub fn class_required_by(transaction: &Parsed) -> Option<Self> {
        if let Some(Declaration::Class(class)) = transaction.declaration() {
            if class.version <= 1 {
                return None;
            }
            return Some(Self::Class(class_key(&class.name, class.version - 1)));
        }
        let register = transaction.register_terms();
        if let Some(accepted) = register.and_then(|register| register.accept.as_ref()) {
            return Some(Self::Class(class_key(&accepted.class, accepted.version)));
        }
        let class = match &transaction.terms()?.class {
            Some(class) => class,
            None => &register?.revision.as_ref()?.class,
        };
        Some(Self::Class(class_key(&class.name, class.version)))
    }

    /// The version of a class that a transaction declares.
    pub fn declared_by(transaction: &Parsed) -> Option<Self> {
        let Declaration::Class(class) = transaction.declaration()? else { return None };
        Some(Self::Class(class_key(&class.name, class.version)))
    }

    /// Whether a missing prerequisite can be the cause of the refusal with this number.
    pub fn may_cause(refusal_number: u16) -> bool {
        const RULES: [Rule; 7] = [
            Rule::ClassUnknown,
            Rule::ClassVersion,
            // An asset whose CREATE is still pending counts as an asset without a class.
            Rule::ClassMismatch,
            Rule::SubjectUnknown,
            Rule::MoveUnproven,
            Rule::AllowanceUnknown,
            // The transaction with the previous tally may be pending. It is no `Prerequisite` itself, so this helps
            // only while another prerequisite is pending too.
            Rule::MoveTally,
        ];
        // The number of a refusal does not depend on the id in it.
        refusal_number == Refusal::InputUnknown(TransactionId::default()).number()
            || RULES.iter().any(|rule| *rule as u16 == refusal_number)
    }
}
