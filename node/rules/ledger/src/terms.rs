//! The terms of a transaction: what its `metadata.$cairn` asks of the rules. `transaction::reserved` reads
//! them, and `rules` enforces them.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

use crate::{
    class,
    field::Field,
    ids::{ChainId, Hash, OutputReference, PublicKey, TransactionId},
    json::{self, Spelling, Strictness, Value},
    link::{MoveTerm, Payout},
    refusal::Refusal,
    registry,
    signers::{Allowance, AllowanceUse, Replacement},
    transaction::{RESERVED, build::BuildError},
};

/// The members of `metadata.$cairn`, except the salt, the [idempotency key](crate::idempotency), `motion` and the terms
/// of registers. `Deserialize` is for displays, and checks less than the rules do.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Terms {
    /// The only chain that commits it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub chain: Option<ChainId>,
    /// The deadline, in milliseconds since 1970: only a block with an earlier time commits it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<u64>,
    /// The group with which it is committed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<GroupMember>,
    /// The class of a CREATE.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub class: Option<ClassReference>,
    /// The asset of which a CREATE issues more, instead of creating one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub issue: Option<TransactionId>,
    /// The output of a TRANSFER that leaves circulation. The transaction itself is its spender.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retire: Option<u32>,
    /// The assets from which a CREATE is made. Its group retires shares of each.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub parents: Vec<TransactionId>,
    /// The outputs in escrow.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub escrow: Vec<Escrow>,
    /// Makes a CREATE an attestation of its signers about this. They revoke it by retiring its output.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub about: Option<Subject>,
    /// What the `asset.data` of a CREATE declares.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub declares: Option<Declares>,
    /// The attached files.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<File>,
    /// The output of a TRANSFER that moves to another ledger. The transaction itself is its spender.
    #[serde(rename = "move", skip_serializing_if = "Option::is_none")]
    pub lock: Option<Box<MoveTerm>>,
    /// The move whose receiver a CREATE pays, instead of creating an asset.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub arrival: Option<Box<Payout>>,
    /// The move whose shares a CREATE gives back, instead of creating an asset.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refund: Option<Box<Payout>>,
    /// The key that replaces the key that a statement is about.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub successor: Option<PublicKey>,
    /// What the key that a statement is about may transfer of the signer's shares.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allow: Option<Box<Allowance>>,
    /// The allowance by which a spender signs a TRANSFER in place of the owner.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allowance: Option<Box<AllowanceUse>>,
}

/// The position of a transaction in its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupMember {
    /// The hash of the group.
    pub hash: Hash,
    /// Its index, from 0.
    pub index: usize,
    /// The number of members.
    pub size: usize,
}

/// A version of a class, as a term names it. The term `class` of a CREATE must name the current one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClassReference {
    /// The name, which all versions of the class share.
    pub name: String,
    /// The version, from 1.
    pub version: u32,
    /// The unique fields of the class, sorted; empty in a further issue. They are repeated here so that a
    /// store can replay the transaction without the class.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unique: Vec<String>,
}

#[doc(hidden)]
impl ClassReference {
    /// The key of the version in the registry.
    pub fn key(&self) -> OutputReference {
        registry::class_key(&self.name, self.version)
    }

    /// Reads a reference that has no unique fields.
    pub(crate) fn read_version(field: Field<'_>) -> Result<Self, Refusal> {
        field.only(&["name", "version"])?;
        Self::read(field, None)
    }

    pub(crate) fn read(
        field: Field<'_>,
        compare: Option<class::Comparison>,
    ) -> Result<Self, Refusal> {
        field.only(&["name", "version", "unique"])?;
        Ok(Self {
            name: class::read_name(field.required("name")?)?,
            version: class::read_version(field.required("version")?)?,
            unique: field
                .optional("unique", |unique| class::read_unique(unique, compare))?
                .unwrap_or_default(),
        })
    }
}

/// An output whose condition needs two keys, and that one of them can spend alone: the receiver before the
/// deadline, and the sender from then on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Escrow {
    /// The index of the output.
    pub output: u32,
    /// One of the output's two keys. The other key is the sender's.
    pub receiver: PublicKey,
    /// The deadline, in milliseconds since 1970.
    pub until: u64,
}

/// What a statement, such as an attestation or a freeze, is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Subject {
    /// An asset.
    Asset(TransactionId),
    /// The holder of a key.
    Key(PublicKey),
}

/// The kinds of declarations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Declares {
    /// A version of a [`crate::class::Class`].
    Class,
    /// The vote of a member for a [`crate::policy::Policy`].
    PolicyVote,
    /// That a policy has the votes, and is in force.
    Policy,
    /// A member's `federation::ObserverChange`.
    Observer,
    /// An `erasure::Erasure`.
    Erasure,
    /// The vote of a member for erasures.
    ErasureVote,
    /// The vote of a member for a [`crate::link::Link`].
    LinkVote,
    /// That a version of a link has the votes, and is in force.
    Link,
    /// A `link::LinkProof`, and the version of the link after it.
    LinkProof,
    /// That some `link::Notice`s are true.
    Notices,
    /// A `link::Delivery`.
    Delivery,
}

/// A file that is kept outside the ledger.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct File {
    /// Its name, without a directory.
    pub name: String,
    /// Its size in bytes.
    pub size: u64,
    /// The SHA-256 of its content.
    pub sha256: Hash,
}

#[doc(hidden)]
impl Terms {
    /// The terms of a declaration.
    pub fn declaring(kind: Declares, chain: ChainId) -> Self {
        Self { chain: Some(chain), declares: Some(kind), ..Self::default() }
    }

    /// Its arrival or its refund.
    pub fn payout(&self) -> Option<&Payout> {
        self.arrival.as_deref().or(self.refund.as_deref())
    }

    /// The asset of which an issue, an arrival or a refund has shares, by its id on this chain.
    pub fn paid_asset(&self) -> Option<TransactionId> {
        match self.issue {
            Some(asset) => Some(asset),
            None => Some(self.payout()?.record.asset_on(self.chain?)),
        }
    }

    /// The replacement of a key that a statement makes.
    pub fn replacement(&self) -> Option<Replacement> {
        let Some(Subject::Key(key)) = self.about else { return None };
        Some(Replacement::new(key, self.successor?))
    }

    /// Whether it has a term of [`crate::signers`].
    pub(crate) fn delegates_signing(&self) -> bool {
        self.successor.is_some() || self.allow.is_some() || self.allowance.is_some()
    }

    /// Whether the output is something to own. That of an attestation or a declaration is not.
    pub fn has_shares(&self) -> bool {
        self.about.is_none() && self.declares.is_none()
    }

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
}

/// Adds salt to metadata, which is JSON text: `null` or an object. It is erased with the data, so that id and
/// signatures then confirm no guess.
///
/// # Errors
/// When the metadata is not JSON.
#[doc(hidden)]
pub fn add_salt(metadata: &str, salt: [u8; 32]) -> Result<String, BuildError> {
    add_members(metadata, &format!(r#"{{"salt":"{}"}}"#, Hash(salt)))
}

/// Adds the members of a JSON object to the reserved member of metadata.
pub(crate) fn add_members(metadata: &str, members: &str) -> Result<String, BuildError> {
    let invalid = |error| BuildError::Json { what: "metadata", error };
    let mut metadata = json::parse(metadata.as_bytes(), Strictness::Strict).map_err(invalid)?;
    let members = json::parse(members.as_bytes(), Strictness::Strict).map_err(invalid)?;
    for (name, value) in members.as_object().unwrap_or_default() {
        set_member(&mut metadata, &[RESERVED, name], value.clone());
    }
    let mut text = Vec::new();
    json::write_spelled(&metadata, Spelling::Written, &mut text);
    Ok(String::from_utf8(text).expect("JSON is UTF-8"))
}

/// Sets a nested member, and creates the objects on its path. A value of another type on the path stays, so
/// that the rules refuse it.
pub(crate) fn set_member<'a>(object: &mut Value<'a>, path: &[&str], value: Value<'a>) {
    let Some((name, rest)) = path.split_first() else {
        *object = value;
        return;
    };
    if object.is_null() {
        *object = Value::Object(Vec::new());
    }
    let Value::Object(members) = object else { return };
    let index = match members.binary_search_by(|(key, _)| key.as_ref().cmp(name)) {
        Ok(index) => index,
        Err(index) => {
            members.insert(index, (Cow::Owned((*name).to_owned()), Value::Null));
            index
        }
    };
    let (_, member) = &mut members[index];
    set_member(member, rest, value);
}
