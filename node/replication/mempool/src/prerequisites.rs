//! The transactions that must be committed before another one can be.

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
    /// The maker of an input or of an asset, or the delivery that proves a move.
    Transaction(TransactionId),
    /// The declaration of the version of a class with this key.
    Class(OutputReference),
}

impl Prerequisite {
    /// All prerequisites of a transaction. One may occur twice.
    pub fn required_by(transaction: &Parsed) -> impl Iterator<Item = Self> {
        let spent = transaction.inputs().iter().filter_map(|input| Some(input.spends?.transaction));
        let asset = Some(transaction.asset()).filter(|asset| *asset != transaction.id());
        let subject = match transaction.terms().and_then(|terms| terms.about) {
            Some(Subject::Asset(asset)) => Some(asset),
            Some(Subject::Key(_)) | None => None,
        };
        let delivery = transaction.payout().and_then(|payout| payout.delivery);
        let makers = spent.chain(asset).chain(subject).chain(delivery);
        makers.map(Self::Transaction).chain(Self::class_required_by(transaction))
    }

    /// The version of a class that a CREATE, a revision or an acceptance names, or the version before the one that it
    /// declares.
    pub fn class_required_by(transaction: &Parsed) -> Option<Self> {
        if let Some(Declaration::Class(class)) = transaction.declaration() {
            let previous = || Self::Class(class_key(&class.name, class.version - 1));
            return (class.version > 1).then(previous);
        }
        let of_register = transaction.register_terms();
        if let Some(accepted) = of_register.and_then(|it| it.accept.as_ref()) {
            return Some(Self::Class(class_key(&accepted.class, accepted.version)));
        }
        let of_revision = of_register.and_then(|it| Some(&it.revision.as_ref()?.class));
        let class = transaction.terms()?.class.as_ref().or(of_revision)?;
        Some(Self::Class(class_key(&class.name, class.version)))
    }

    /// The version of a class that a transaction declares.
    pub fn declared_by(transaction: &Parsed) -> Option<Self> {
        let Declaration::Class(class) = transaction.declaration()? else { return None };
        Some(Self::Class(class_key(&class.name, class.version)))
    }

    /// Whether a missing prerequisite can be the cause of the refusal with this number.
    pub fn may_cause(refusal: u16) -> bool {
        const RULES: [Rule; 6] = [
            Rule::ClassUnknown,
            Rule::ClassVersion,
            Rule::ClassMismatch,
            Rule::SubjectUnknown,
            Rule::MoveUnproven,
            Rule::MoveTally,
        ];
        refusal == Refusal::InputUnknown(TransactionId::default()).number()
            || RULES.iter().any(|rule| *rule as u16 == refusal)
    }
}
