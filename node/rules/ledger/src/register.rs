//! The terms of registers, from protocol 4 on: revisions of records, acts of an authority, and handovers. Protocol 5
//! adds edits, acceptances and reversals.
//! [`crate::class::RegisterRules`] says which of them a class allows.
//!
//! An entry of the registry is written once. So what changes is a [`Series`] of numbered entries, of which the last one
//! counts, and each transaction names the number that it takes.

use std::rc::Rc;

use serde::{Deserialize, Serialize};

use crate::{
    class::{self, Class, Comparison, Figures, Power, RegisterRules},
    field::Field,
    ids::{Hash, OutputReference, PublicKey, TransactionId},
    limits::{CONDITION_KEYS_MAX, GROUP_MEMBERS_MAX, UNIQUE_FIELDS_MAX},
    protocol::Protocol,
    refusal::Refusal,
    registry::{HASHED, Registry, class_key, hashed},
    rules::View,
    terms::{ClassReference, Subject, add_members},
    transaction::build::BuildError,
};

/// The member of the metadata that has the data of a revision.
pub const DOCUMENT: &str = "document";

/// The member of the metadata, or of a freeze's data, that says why the authority has acted.
pub const REASON: &str = "reason";

pub(crate) const TERMS_OF_CREATE: [&str; 5] =
    ["register", "claims", "unchanged", "freeze", "custody"];
pub(crate) const TERMS_OF_TRANSFER: [&str; 5] =
    ["register", "claims", "unchanged", "revision", "authority"];

/// The terms that protocol 5 adds.
pub(crate) const LATER_TERMS_OF_CREATE: [&str; 1] = ["custody_class"];
pub(crate) const LATER_TERMS_OF_TRANSFER: [&str; 3] = ["edit", "accept", "reverses"];

/// The members of `metadata.$cairn` for registers. `Deserialize` is for displays, and checks less than the rules do.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct RegisterTerms {
    /// In the CREATE of an asset and in a revision: [`RegisterRules::repeated`] of its class.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub register: Option<RegisterRules>,
    /// Makes a TRANSFER the next revision of a record. With `retire` it deletes the record.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<Revision>,
    /// In a record: for each unique field the number in the [`Series::Claims`] of its value, or 0 if the value is absent or
    /// stays. By default a CREATE takes the first claims, and a later revision none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub claims: Vec<u32>,
    /// In a record: other records that must still be at these revisions.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unchanged: Vec<Unchanged>,
    /// Says that the authority of the class signs a TRANSFER, in place of the owners.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub authority: Option<Act>,
    /// Makes a statement of the authority freeze its subject, or end that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub freeze: Option<Freeze>,
    /// Makes a statement about an asset name its next custodian.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub custody: Option<Handover>,
    /// In a handover: the version with which the asset was created, without the unique fields. Its rule on erasure then
    /// applies to the handover.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub custody_class: Option<ClassReference>,
    /// Says that an editor of the class signs a revision, in place of the owners.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub edit: Option<Edit>,
    /// Puts a record under the powers of the current version of its class.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accept: Option<Acceptance>,
    /// Says that the first output of a TRANSFER pays this payment back. The ledger commits that once, whether the owner
    /// or the authority signs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reverses: Option<TransactionId>,
}

/// The term `edit`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Edit {
    /// The owners of the record, who keep it.
    pub from: Vec<PublicKey>,
}

impl Edit {
    /// The term for a record whose output lists these keys.
    pub fn new(from: Vec<PublicKey>) -> Self {
        Self { from }
    }
}

/// The term `accept`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Acceptance {
    /// The name of the record's class.
    pub class: String,
    /// Its current version.
    pub version: u32,
    /// The next number in the [`Series::Acceptances`] of the record.
    pub number: u32,
}

impl Acceptance {
    /// The term with these members.
    pub fn new(class: impl Into<String>, version: u32, number: u32) -> Self {
        Self { class: class.into(), version, number }
    }
}

/// The term `revision`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revision {
    /// One more than the number of the revision that it replaces. The CREATE is revision 1.
    pub number: u32,
    /// The term `class` of the record's CREATE. From protocol 5 on it can name the current version instead.
    pub class: ClassReference,
}

/// A record that a transaction has read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unchanged {
    /// Its id.
    pub record: TransactionId,
    /// Its last revision.
    pub revision: u32,
}

/// The term `authority`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Act {
    /// [`Power::Reassign`] or [`Power::Withdraw`].
    pub act: Power,
    /// The owners of each spent output.
    pub from: Vec<PublicKey>,
}

/// The term `freeze`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Freeze {
    /// The class whose authority signs.
    pub class: String,
    /// The next number in the [`Series::Freezes`] of the subject.
    pub number: u32,
    /// True in a freeze, whose number is odd, and false at its end.
    pub frozen: bool,
}

/// The term `custody`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Handover {
    /// The next number in the [`Series::Handovers`] of the asset.
    pub number: u32,
    /// The next custodian.
    pub custodian: PublicKey,
    /// The transaction whose only output has the asset now. Owners need it to sign in place of the last custodian.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owned_in: Option<TransactionId>,
}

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
}

impl Series<'_> {
    /// The key of one of its entries.
    pub fn key(self, number: u32) -> OutputReference {
        let digits = number.to_be_bytes();
        match self {
            Self::Revisions(record) => hashed(&[b"cairn/revision/1", &record.0, &digits]),
            // An asset that is no record has the first claim for ever.
            Self::Claims(value) if number == 1 => value,
            Self::Claims(value) => hashed(&[b"cairn/claim/1", &value.transaction.0, &digits]),
            Self::Freezes(class, Subject::Asset(it)) => {
                hashed(&[b"cairn/frozen-asset/1", class.as_bytes(), &it.0, &digits])
            }
            Self::Freezes(class, Subject::Key(it)) => {
                hashed(&[b"cairn/frozen-key/1", class.as_bytes(), &it.0, &digits])
            }
            Self::Handovers(asset) => hashed(&[b"cairn/handover/1", &asset.0, &digits]),
            Self::Acceptances(record) => hashed(&[b"cairn/acceptance/1", &record.0, &digits]),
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
pub(crate) fn named_version_key(by: TransactionId) -> OutputReference {
    hashed(&[b"cairn/named-version/1", &by.0])
}

/// The key of an asset's [`Figures`].
pub(crate) fn figures_key(asset: TransactionId) -> OutputReference {
    hashed(&[b"cairn/figures/1", &asset.0])
}

impl RegisterTerms {
    /// Adds the terms to metadata, which is JSON text: `null` or an object. Its other terms stay.
    ///
    /// # Errors
    /// When the metadata is not JSON.
    pub fn add_to(&self, metadata: &str) -> Result<String, BuildError> {
        if *self == Self::default() {
            return Ok(metadata.to_owned());
        }
        add_members(metadata, &serde_json::to_string(self).expect("all names are texts"))
    }

    /// The number of the revision that a transaction with these terms is.
    pub fn revision_number(&self) -> Option<u32> {
        let is_record = self.register.as_ref().is_some_and(|it| it.records);
        is_record.then(|| self.revision.as_ref().map_or(1, |it| it.number))
    }

    /// The owners of the spent outputs, if the authority or an editor signs. `owners_before` then has the signers.
    pub fn former_owners(&self) -> Option<&[PublicKey]> {
        let of_edit = self.edit.as_ref().map(|it| it.from.as_slice());
        self.authority.as_ref().map(|it| it.from.as_slice()).or(of_edit)
    }

    /// Whether a member of `metadata.$cairn` with this name is one of these terms.
    pub fn has_name(name: &str) -> bool {
        [&TERMS_OF_CREATE[..], &TERMS_OF_TRANSFER, &LATER_TERMS_OF_CREATE, &LATER_TERMS_OF_TRANSFER]
            .iter()
            .any(|names| names.contains(&name))
    }

    /// Whether only protocol 5 and later ones have its syntax.
    pub(crate) fn needs_protocol_5(&self) -> bool {
        let compare = self.register.as_ref().and_then(|it| it.compare);
        compare.is_some_and(Comparison::needs_protocol_5)
            || self.custody_class.is_some()
            || self.edit.is_some()
            || self.accept.is_some()
            || self.reverses.is_some()
    }

    /// Reads each member of `metadata.$cairn`, without regard to the others. `None` if it has none of them.
    pub(crate) fn read(reserved: Field<'_>, rules: Protocol) -> Result<Option<Box<Self>>, Refusal> {
        if !reserved.members()?.any(|(name, _)| Self::has_name(name)) {
            return Ok(None);
        }
        let register =
            reserved.optional("register", |it| RegisterRules::read_repeated(it, rules))?;
        let compare = register.as_ref().and_then(|it| it.compare);
        let revision = reserved.optional("revision", |it| {
            it.only(&["number", "class"])?;
            let number = it.required("number")?.integer(2..=NUMBER_MAX)?;
            Ok(Revision { number, class: ClassReference::read(it.required("class")?, compare)? })
        })?;
        let claims = reserved.optional("claims", |it| {
            it.elements(UNIQUE_FIELDS_MAX)?.map(|it| it.integer(0..=NUMBER_MAX)).collect()
        })?;
        let unchanged =
            reserved.optional("unchanged", |it| it.list(GROUP_MEMBERS_MAX, unchanged))?;
        Ok(Some(Box::new(Self {
            register,
            revision,
            claims: claims.unwrap_or_default(),
            unchanged: unchanged.unwrap_or_default(),
            authority: reserved.optional("authority", act)?,
            freeze: reserved.optional("freeze", freeze)?,
            custody: reserved.optional("custody", handover)?,
            custody_class: reserved.optional("custody_class", ClassReference::read_version)?,
            edit: reserved.optional("edit", edit)?,
            accept: reserved.optional("accept", acceptance)?,
            reverses: reserved.optional("reverses", |it| it.hash())?,
        })))
    }
}

/// Every entry of a series has a next one.
const NUMBER_MAX: u32 = u32::MAX - 1;

fn unchanged(field: Field<'_>) -> Result<Unchanged, Refusal> {
    field.only(&["record", "revision"])?;
    let revision = field.required("revision")?.integer(1..=NUMBER_MAX)?;
    Ok(Unchanged { record: field.required("record")?.hash()?, revision })
}

fn act(field: Field<'_>) -> Result<Act, Refusal> {
    field.only(&["act", "from"])?;
    Ok(Act {
        act: Power::read(field.required("act")?, &[Power::Reassign, Power::Withdraw])?,
        from: field.required("from")?.list(CONDITION_KEYS_MAX, |it| it.key())?,
    })
}

fn edit(field: Field<'_>) -> Result<Edit, Refusal> {
    field.only(&["from"])?;
    field.required("from")?.list(CONDITION_KEYS_MAX, |it| it.key()).map(Edit::new)
}

fn acceptance(field: Field<'_>) -> Result<Acceptance, Refusal> {
    field.only(&["class", "version", "number"])?;
    Ok(Acceptance {
        class: class::read_name(field.required("class")?)?,
        version: class::read_version(field.required("version")?)?,
        number: field.required("number")?.integer(1..=NUMBER_MAX)?,
    })
}

fn freeze(field: Field<'_>) -> Result<Freeze, Refusal> {
    field.only(&["class", "number", "frozen"])?;
    let number = field.required("number")?.integer(1..=NUMBER_MAX)?;
    let frozen = field.required("frozen")?.boolean()?;
    if frozen != (number % 2 == 1) {
        return Err(field.required("number")?.must_be("odd in a freeze, and even at its end"));
    }
    Ok(Freeze { class: class::read_name(field.required("class")?)?, number, frozen })
}

fn handover(field: Field<'_>) -> Result<Handover, Refusal> {
    field.only(&["number", "custodian", "owned_in"])?;
    let custodian = field.required("custodian")?.key()?;
    crate::field::check_keys([&custodian])?;
    let number = field.required("number")?.integer(1..=NUMBER_MAX)?;
    Ok(Handover { number, custodian, owned_in: field.optional("owned_in", |it| it.hash())? })
}

impl Registry<'_> {
    /// The last number of a series; 0 if it has no entry.
    pub fn length(&mut self, view: &View, series: Series<'_>) -> u32 {
        self.last(view, |number| series.key(number))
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
    pub fn named_version(&mut self, view: &View, by: TransactionId) -> Option<Rc<Class>> {
        let transaction = self.get(view, named_version_key(by))?;
        self.class(view, OutputReference { transaction, index: HASHED })
    }

    /// The version of its class that gives powers over an asset: the last one that the owners of a record have accepted,
    /// or else [`Registry::class_of`].
    pub fn accepted_class(&mut self, view: &View, asset: TransactionId) -> Option<Rc<Class>> {
        let is_record = self.rules_of(view, asset).is_some_and(|it| it.records);
        let series = Series::Acceptances(asset);
        match if is_record { self.length(view, series) } else { 0 } {
            0 => self.class_of(view, asset),
            last => self.get(view, series.key(last)).and_then(|by| self.named_version(view, by)),
        }
    }

    /// The rules of a register in that version, for an asset with shares. `None` if it has none.
    pub fn accepted_rules(
        &mut self,
        view: &View,
        asset: TransactionId,
    ) -> Option<Rc<RegisterRules>> {
        let first = self.rules_of(view, asset)?;
        if !first.records {
            return Some(first);
        }
        let class = self.accepted_class(view, asset)?;
        self.rules_at(view, class_key(&class.name, class.version))
    }

    /// The custodian that a handover names.
    pub fn custodian(&mut self, view: &View, handover: TransactionId) -> Option<PublicKey> {
        self.get(view, custodian_key(handover)).map(|it| PublicKey(it.0))
    }

    /// The figures of an asset that was created on this chain.
    pub fn figures(&mut self, view: &View, asset: TransactionId) -> Figures {
        self.get(view, figures_key(asset)).map(|it| Figures::decode(Hash(it.0))).unwrap_or_default()
    }
}
