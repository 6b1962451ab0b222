//! The terms of registers, from protocol 4 on: revisions of records, acts of an authority, and handovers. Protocol 5
//! adds edits, acceptances and reversals, and protocol 6 admissions. A *register* is a class with [`crate::class::RegisterRules`], which say which
//! of these terms it allows. `docs/reference/registers.md` specifies them.
//!
//! The [`crate::registry`] is something else: the part of the state in which all rules keep their entries. An entry is
//! written once. So a value that changes is a [`Series`] of numbered entries, of which the last one counts, and each
//! transaction names the number that it takes.

mod entries;
mod syntax;

pub use entries::{Series, deletion_key, holding_key};
pub(crate) use entries::{custodian_key, figures_key, named_version_key, record_key};
use serde::{Deserialize, Serialize};
pub(crate) use syntax::NUMBER_MAX;

use crate::{
    class::{Comparison, Power, RegisterRules},
    ids::{PublicKey, TransactionId},
    refund::Refund,
    terms::{ClassReference, add_members},
    transaction::build::BuildError,
};

/// The member of the metadata that has the data of a revision.
pub const DOCUMENT: &str = "document";

/// The member of the metadata, or of a freeze's data, that says why the authority has acted.
pub const REASON: &str = "reason";

/// The names of the terms that a CREATE and a TRANSFER can have in protocol 4.
pub(crate) const TERMS_OF_CREATE: [&str; 5] =
    ["register", "claims", "unchanged", "freeze", "custody"];
pub(crate) const TERMS_OF_TRANSFER: [&str; 5] =
    ["register", "claims", "unchanged", "revision", "authority"];

/// The terms that protocol 5 adds.
pub(crate) const LATER_TERMS_OF_CREATE: [&str; 1] = ["custody_class"];
pub(crate) const LATER_TERMS_OF_TRANSFER: [&str; 3] = ["edit", "accept", "reverses"];

/// The term that protocol 6 adds to a CREATE.
pub(crate) const ADMISSION: [&str; 1] = ["admission"];

/// The term that protocol 7 adds to a freeze.
pub(crate) const RECALL: [&str; 1] = ["recall"];

/// The term that protocol 7 adds to a TRANSFER.
pub(crate) const REPAYS: [&str; 1] = ["repays"];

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
    /// In the freeze of an asset: the lot whose recall it belongs to, by its id at home.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recall: Option<TransactionId>,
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
    /// Says that the first output of a TRANSFER pays this payment back. For one asset, payment, payer, receiver and
    /// amount the ledger commits that once, whether the owner or the authority signs. The rules do not look at the
    /// payment itself, so a second reversal of another amount is not refused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reverses: Option<TransactionId>,
    /// Makes a TRANSFER a refund. It needs no register.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repays: Option<Refund>,
    /// In an attestation about a key, if its class has `admits`: the next number in the key's [`Series::Admissions`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub admission: Option<u32>,
}

/// The term `edit`: an editor revises a record in place of its owners.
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

/// The term `accept`: the owners of a record accept a later version of its class.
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
    /// The term that accepts this version of a class.
    pub fn new(class: impl Into<String>, version: u32, number: u32) -> Self {
        Self { class: class.into(), version, number }
    }
}

/// The term `revision`: a TRANSFER replaces the data of a record.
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
    /// The id of its CREATE.
    pub record: TransactionId,
    /// The number of its last revision.
    pub revision: u32,
}

/// The term `authority`: the authority of a class spends outputs in place of their owners.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Act {
    /// [`Power::Reassign`] or [`Power::Withdraw`].
    pub act: Power,
    /// The keys of the former owner, who must own every spent output.
    pub from: Vec<PublicKey>,
}

/// The term `freeze`: the authority of a class freezes an asset or a key, or ends that.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Freeze {
    /// The class whose authority signs.
    pub class: String,
    /// The next number in the [`Series::Freezes`] of the subject.
    pub number: u32,
    /// True in a freeze, whose number is odd, and false at its end.
    pub frozen: bool,
}

/// The term `custody`: an asset passes to its next custodian.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Handover {
    /// The next number in the [`Series::Handovers`] of the asset.
    pub number: u32,
    /// The next custodian.
    pub custodian: PublicKey,
    /// The transaction whose only output has the asset now. Owners need it to sign in place of the last custodian, and
    /// so does a custodian once the asset has been transferred many times.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owned_in: Option<TransactionId>,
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

    /// The number of the revision that a transaction with these terms writes; `None` if it is not for a record.
    pub fn revision_number(&self) -> Option<u32> {
        if !self.register.as_ref()?.records {
            return None;
        }
        Some(self.revision.as_ref().map_or(1, |revision| revision.number))
    }

    /// The owners of the spent outputs, if the authority or an editor signs. `owners_before` then has the signers.
    pub fn former_owners(&self) -> Option<&[PublicKey]> {
        if let Some(act) = &self.authority {
            return Some(&act.from);
        }
        Some(&self.edit.as_ref()?.from)
    }

    /// Whether a member of `metadata.$cairn` with this name is one of these terms.
    pub fn has_name(name: &str) -> bool {
        [
            &TERMS_OF_CREATE[..],
            &TERMS_OF_TRANSFER,
            &LATER_TERMS_OF_CREATE,
            &LATER_TERMS_OF_TRANSFER,
            &ADMISSION,
            &REPAYS,
            &RECALL,
        ]
        .iter()
        .any(|names| names.contains(&name))
    }

    /// Whether only protocol 5 and later ones have its syntax.
    pub(crate) fn needs_protocol_5(&self) -> bool {
        let compare = self.register.as_ref().and_then(|register| register.compare);
        compare.is_some_and(Comparison::needs_protocol_5)
            || self.custody_class.is_some()
            || self.edit.is_some()
            || self.accept.is_some()
            || self.reverses.is_some()
    }
}
