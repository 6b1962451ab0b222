//! The entries of the [`crate::registry`] that the transactions of [registers](super) write, and how the rules read
//! them. A revision or a handover is named by the id of its transaction, and a record by the id of its CREATE.

use std::rc::Rc;

use crate::{
    class::{Class, Figures, RegisterRules},
    ids::{Hash, OutputReference, PublicKey, TransactionId},
    registry::{Registry, class_key, hashed, key_in},
    rules::View,
    terms::Subject,
};

/// Entries that are numbered from 1, without gaps. The value of each is the transaction that has written it.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Series<'s> {
    /// The revisions of a record.
    Revisions(TransactionId),
    /// The revisions that have taken the unique value with this key.
    Claims(OutputReference),
    /// The freezes of a subject within a class, each followed by its end.
    Freezes(&'s str, Subject),
    /// The handovers of an asset.
    Handovers(TransactionId),
    /// The transfers by which the owners of a record have accepted later versions of its class.
    Acceptances(TransactionId),
    /// The attestations about a key in a class with `admits`.
    Admissions(&'s str, PublicKey),
    /// The refunds of the [`crate::refund::Debt`] with this key.
    Refunds(OutputReference),
}

impl Series<'_> {
    /// The key of one of its entries.
    pub fn key(self, number: u32) -> OutputReference {
        let digits = number.to_be_bytes();
        match self {
            Self::Revisions(record) => hashed(&[b"cairn/revision/1", &record.0, &digits]),
            // The first claim has the key of the value itself. An asset that is no record writes the same key, and
            // never releases the value, so its series ends there.
            Self::Claims(value) if number == 1 => value,
            Self::Claims(value) => hashed(&[b"cairn/claim/1", &value.transaction.0, &digits]),
            Self::Freezes(class, Subject::Asset(asset)) => {
                hashed(&[b"cairn/frozen-asset/1", class.as_bytes(), &asset.0, &digits])
            }
            Self::Freezes(class, Subject::Key(key)) => {
                hashed(&[b"cairn/frozen-key/1", class.as_bytes(), &key.0, &digits])
            }
            Self::Handovers(asset) => hashed(&[b"cairn/handover/1", &asset.0, &digits]),
            Self::Acceptances(record) => hashed(&[b"cairn/acceptance/1", &record.0, &digits]),
            Self::Refunds(debt) => hashed(&[b"cairn/refund/1", &debt.transaction.0, &digits]),
            Self::Admissions(class, key) => {
                hashed(&[b"cairn/admission/1", class.as_bytes(), &key.0, &digits])
            }
        }
    }
}

/// The key whose value is the record of a revision after the first.
pub(crate) fn record_key(revision: TransactionId) -> OutputReference {
    hashed(&[b"cairn/record/1", &revision.0])
}

/// The key that exists if a revision has a unique value.
pub fn holding_key(revision: TransactionId, value: OutputReference) -> OutputReference {
    hashed(&[b"cairn/holding/1", &revision.0, &value.transaction.0])
}

/// The key whose value is the revision that has deleted a record.
pub fn deletion_key(record: TransactionId) -> OutputReference {
    hashed(&[b"cairn/deletion/1", &record.0])
}

/// The key whose value is the custodian that a handover names.
pub(crate) fn custodian_key(handover: TransactionId) -> OutputReference {
    hashed(&[b"cairn/custodian/1", &handover.0])
}

/// The key whose value is the key of the version of a class that an acceptance or a handover names.
pub(crate) fn named_version_key(transaction: TransactionId) -> OutputReference {
    hashed(&[b"cairn/named-version/1", &transaction.0])
}

/// The key of an asset's [`Figures`].
pub(crate) fn figures_key(asset: TransactionId) -> OutputReference {
    hashed(&[b"cairn/figures/1", &asset.0])
}

impl Registry<'_> {
    /// The last number of a series; 0 if it has no entry.
    pub fn length(&mut self, view: &View, series: Series<'_>) -> u32 {
        self.last_number(view, |number| series.key(number))
    }

    /// The record of a revision, or the asset of a CREATE.
    pub fn record_of(&mut self, view: &View, revision: TransactionId) -> TransactionId {
        self.get(view, record_key(revision)).unwrap_or(revision)
    }

    /// Whether a transaction is the last revision of a record that is not deleted.
    pub fn is_present_revision(
        &mut self,
        view: &View,
        record: TransactionId,
        transaction: TransactionId,
    ) -> bool {
        let last = self.length(view, Series::Revisions(record));
        self.get(view, Series::Revisions(record).key(last)) == Some(transaction)
            && self.get(view, deletion_key(record)).is_none()
    }

    /// Whether a transaction is a revision of a record, and a later one follows it.
    pub fn is_replaced_revision(
        &mut self,
        view: &View,
        record: TransactionId,
        transaction: TransactionId,
    ) -> bool {
        let last = self.length(view, Series::Revisions(record));
        last > 1
            && self.record_of(view, transaction) == record
            && self.get(view, Series::Revisions(record).key(last)) != Some(transaction)
    }

    /// The version of a class that an acceptance or a handover names.
    pub fn named_version(&mut self, view: &View, transaction: TransactionId) -> Option<Rc<Class>> {
        let version = self.get(view, named_version_key(transaction))?;
        self.class(view, key_in(version))
    }

    /// The version of its class that gives powers over an asset: the last one that the owners of a record have accepted,
    /// or else [`Registry::class_of`].
    pub fn accepted_class(&mut self, view: &View, asset: TransactionId) -> Option<Rc<Class>> {
        let is_record = self.rules_of(view, asset).is_some_and(|rules| rules.records);
        let acceptances = Series::Acceptances(asset);
        let last = if is_record { self.length(view, acceptances) } else { 0 };
        if last == 0 {
            return self.class_of(view, asset);
        }
        let acceptance = self.get(view, acceptances.key(last))?;
        self.named_version(view, acceptance)
    }

    /// The rules of a register in the [`Registry::accepted_class`] of an asset with shares. `None` if it has none.
    pub fn accepted_rules(
        &mut self,
        view: &View,
        asset: TransactionId,
    ) -> Option<Rc<RegisterRules>> {
        let original = self.rules_of(view, asset)?;
        if !original.records {
            return Some(original);
        }
        let class = self.accepted_class(view, asset)?;
        self.rules_at(view, class_key(&class.name, class.version))
    }

    /// The custodian that a handover names.
    pub fn custodian(&mut self, view: &View, handover: TransactionId) -> Option<PublicKey> {
        self.get(view, custodian_key(handover)).map(|value| PublicKey(value.0))
    }

    /// The expiry and the conserved quantity of an asset. Both are `None` if its class has no such field, or if the
    /// asset is a voucher, because only its CREATE writes them.
    pub fn figures(&mut self, view: &View, asset: TransactionId) -> Figures {
        self.get(view, figures_key(asset))
            .map(|value| Figures::decode(Hash(value.0)))
            .unwrap_or_default()
    }
}
