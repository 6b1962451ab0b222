//! `metadata.$cairn`: what a transaction asks of the rules beyond BigchainDB's format. BigchainDB and
//! protocols 1 and 2 refuse the name, so no ledger ignores it. These are the checks that need no state.
//!
//! The members of `$cairn` are the transaction's [`Terms`]. From them the parser derives the *entries* that the
//! transaction adds to the [`registry`], and the *notices* that it states to other ledgers ([`crate::link`]). Both must
//! outlast an erasure of the free-form data. So the erased form *keeps* the terms, and hashes of what the entries need
//! from the data.
//!
//! The rules need two things from the data of an asset with a class: its *unique values*, which no other asset of the
//! class may have, and its [`Figures`], which are its time of expiry and its conserved quantity.

mod combination;
mod declaration;
mod entries;
mod links;
mod register;
mod signers;
mod syntax;

pub use declaration::Declaration;
pub(crate) use register::{SeriesEntry, UniqueClaim};

use super::{Operation, Parsed, canonical::SigningHash, free_form, group, schema};
use crate::{
    class::{Figures, RegisterRules, UniqueField},
    erasure::form::KeptHashes,
    field::Field,
    idempotency::IdempotencyKey,
    ids::{Hash, OutputReference},
    json::{self, Value},
    link::{Notice, TallyUpdate},
    merkle,
    motion::Motion,
    protocol::Protocol,
    refusal::Refusal,
    register::RegisterTerms,
    registry::{self, Entry},
    terms::{ClassReference, Declares, Terms},
};

/// The reserved name in the metadata.
pub const RESERVED: &str = "$cairn";

/// The reserved member of a transaction, and the values that the parser derives from it.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Reserved {
    pub(crate) terms: Terms,
    pub(crate) idempotency_key: Option<IdempotencyKey>,
    pub(crate) motion: Option<Motion>,
    /// The terms that only registers have: see [`crate::register`].
    pub(crate) register: Option<Box<RegisterTerms>>,
    /// The key in the registry that the reversal of a payment takes: see [`register::reversal_key`].
    pub(crate) reversal_key: Option<OutputReference>,
    /// The [`Figures`] of an asset, encoded in the 32 bytes of an entry's value. They are not a hash.
    pub(crate) figures: Option<Hash>,
    /// Whether the expiry in its data has a short form of ISO 8601, such as a time without seconds. Protocol 5 reads
    /// these forms, and protocol 4 refuses them.
    has_short_expiry: bool,
    pub(crate) declaration: Option<Box<Declaration>>,
    /// The rules of a register in the class that it declares.
    pub(crate) declared_rules: Option<Box<RegisterRules>>,
    /// See [`Parsed::body_hash`].
    pub(crate) body_hash: Option<Hash>,
    /// The hash that it contributes to the hash of its group.
    pub(crate) member_hash: Option<Hash>,
    pub(crate) class_keys: Option<ClassKeys>,
    /// The keys of its unique values, in the order of the fields. An absent one has a key of zeros.
    pub(crate) unique_keys: Vec<OutputReference>,
    /// The canonical `asset.data`, in two cases. In a CREATE with a class, the rules check it against that class. In a
    /// declaration of limited size, the registry may keep it. In other transactions it is empty.
    pub(crate) data: Vec<u8>,
    pub(crate) entries: Vec<Entry>,
    pub(super) notices: Vec<Notice>,
    /// The root over the notices of a declaration that is erased.
    erased_notices: Option<Hash>,
    pub(super) tally_updates: Vec<TallyUpdate>,
    /// The metadata of its erased form.
    pub(super) kept_metadata: Vec<u8>,
}

/// The keys in the registry that tell whether a CREATE names the current version of its class.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct ClassKeys {
    /// The key of the named version, which must exist.
    pub(crate) named: OutputReference,
    /// The key of the version after it, which must not exist.
    pub(crate) next: OutputReference,
}

impl ClassKeys {
    fn new(class: &ClassReference) -> Self {
        // `class::read_version` refuses `u32::MAX`, so the next version cannot overflow.
        Self { named: class.key(), next: registry::class_key(&class.name, class.version + 1) }
    }
}

/// The reserved member of a transaction's metadata.
pub(super) fn member<'v, 'a>(transaction: &'v Value<'a>) -> Option<&'v Value<'a>> {
    transaction.get("metadata")?.get(RESERVED)
}

/// Whether the reserved member has salt: random bytes, so that nobody can guess erased data from its hash.
pub(super) fn has_salt(reserved: &Value<'_>) -> Result<bool, Refusal> {
    let field = Field::root(reserved, "metadata.$cairn");
    let Some(salt) = field.get("salt") else { return Ok(false) };
    if !salt.value.as_str().is_some_and(schema::is_hash) {
        return Err(salt.must_be("64 hexadecimal digits in lower case"));
    }
    Ok(true)
}

/// Whether the reserved member has salt and nothing else. It then asks nothing of the rules.
pub(crate) fn is_only_salt(reserved: &Value<'_>) -> bool {
    matches!(reserved.as_object(), Some([(name, _)]) if name == "salt")
}

impl Reserved {
    /// Reads `member`, the reserved member in the JSON `tree` of a transaction. Outside a group, `tree` needs only
    /// the free-form data, which is what the scanner puts into it: `transaction` has the rest.
    pub(super) fn read(
        member: &Value<'_>,
        tree: &Value<'_>,
        transaction: &Parsed,
        signing: &SigningHash,
        protocol: Protocol,
    ) -> Result<Self, Refusal> {
        let data = free_form::asset_data(tree).unwrap_or(&Value::Null);
        let mut reserved = Self::read_terms(member, transaction, data, protocol)?;
        if reserved.terms.payout().is_some() {
            links::check_no_data(tree, data)?;
        }
        // A body with a deadline is committed at most once, however it is signed. So the refusal `EXPIRED` proves that
        // no copy of it was committed. A CREATE gets its body hash from `add_created_body`, once the parser has
        // computed its signed message.
        if reserved.terms.until.is_some() && transaction.operation != Operation::Create {
            reserved.body_hash = Some(signing.body_hash());
        }
        if reserved.terms.group.is_some() {
            reserved.member_hash = Some(group::member_hash(tree));
        }
        let is_limited_declaration =
            reserved.terms.declares.is_some_and(declaration::has_limited_size);
        if reserved.terms.class.is_some() || is_limited_declaration {
            reserved.data.reserve(1024);
            json::write_canonical(data, &mut reserved.data);
        }
        // A revision of a record is a TRANSFER, and has the asset's new data in its metadata.
        if let Some(asset_data) = reserved.read_document(tree, data)? {
            reserved.add_registry_values(asset_data, protocol)?;
        }
        reserved.add_declaration(data, transaction, protocol)?;
        reserved.add_entries(transaction);
        Ok(reserved)
    }

    /// Like [`Self::read`] for an erased form, which has `kept` in place of its data. `None` if the rules need the
    /// data.
    pub(super) fn restore(
        member: Option<&Value<'_>>,
        transaction: &Parsed,
        kept: KeptHashes,
    ) -> Option<Self> {
        let mut reserved = match member {
            Some(member) => {
                Self::read_terms(member, transaction, &Value::Null, Protocol::NEWEST).ok()?
            }
            None => Self { kept_metadata: b"null".into(), ..Self::default() },
        };
        if !planted!(ErasedUniqueForgotten) {
            // `body_key` only turns a hash into a key of the registry, so it serves for unique values too.
            reserved.unique_keys = kept.unique.into_iter().map(registry::body_key).collect();
        }
        reserved.figures = kept.figures;
        reserved.member_hash = kept.member_hash;
        // The entries must have the order that the parser gives them: to confirm an erased form, a client compares its
        // entries with those of another validator's copy, which may still have the data. The parser adds the entry of
        // the body hash last in a CREATE, and through `add_entries` in any other transaction.
        let is_create = transaction.operation == Operation::Create;
        if !is_create {
            reserved.body_hash = kept.body_hash;
        }
        reserved.add_entries(transaction);
        if is_create && let Some(hash) = kept.body_hash {
            reserved.add_body(transaction.id, hash);
        }
        // Of the declarations, only one of notices can be restored: the root over them takes their place. The entries
        // of the others follow from their data.
        if let Some(kind) = reserved.terms.declares {
            if kind != Declares::Notices {
                return None;
            }
            reserved.erased_notices = kept.notices;
        }
        Some(reserved)
    }

    /// The first protocol that certainly accepts these terms.
    pub(super) fn earliest_protocol(&self) -> Protocol {
        let is_replacement = |notice: &Notice| matches!(notice, Notice::Replaced(_));
        if self.terms.delegates_signing() || self.all_notices().any(is_replacement) {
            return Protocol::V7;
        }
        if self
            .register
            .as_ref()
            .is_some_and(|terms| terms.recall.is_some() || terms.repays.is_some())
        {
            return Protocol::V7;
        }
        // Every definition of a class counts, because it may use syntax that protocol 6 has added. Only the parser of
        // an earlier protocol could tell.
        let is_admission = self.register.as_ref().is_some_and(|terms| terms.admission.is_some());
        if self.all_notices().any(|notice| matches!(notice, Notice::Class(_))) || is_admission {
            return Protocol::V6;
        }
        let may_need_protocol_5 = self.has_short_expiry
            || self.register.as_deref().is_some_and(RegisterTerms::needs_protocol_5)
            || matches!(self.motion, Some(Motion::ReplaceAuthority { .. }));
        if may_need_protocol_5 {
            Protocol::V5
        } else if self.motion.is_some() || self.register.is_some() {
            Protocol::V4
        } else {
            Protocol::V3
        }
    }

    pub(super) fn kept_hashes(&self) -> KeptHashes {
        let unique = self.unique_keys.iter().map(|key| Hash(key.transaction.0)).collect();
        let leaves: Vec<_> = self.notices.iter().map(Notice::leaf).collect();
        let notices =
            if leaves.is_empty() { self.erased_notices } else { Some(merkle::root(&leaves)) };
        let Self { body_hash, member_hash, figures, .. } = *self;
        KeptHashes { body_hash, member_hash, unique, figures, notices }
    }

    /// Reads and checks the terms, which an erased form has too.
    fn read_terms(
        member: &Value<'_>,
        transaction: &Parsed,
        data: &Value<'_>,
        protocol: Protocol,
    ) -> Result<Self, Refusal> {
        let field = Field::root(member, "metadata.$cairn");
        syntax::check_names(field, transaction.operation, protocol)?;
        let register = RegisterTerms::read(field, protocol)?;
        let terms = syntax::read_terms(field, transaction, register.as_deref())?;
        combination::check(field, &terms, transaction, data)?;
        if let Some(register_terms) = &register {
            register::check_terms(field, register_terms, &terms, transaction)?;
        }
        links::check_payout(field, &terms, transaction)?;
        signers::check_terms(field, &terms, transaction)?;
        let idempotency_key = field.optional("idempotency", |key| {
            syntax::read_idempotency_key(key, &terms, transaction)
        })?;
        let motion = field.optional("motion", |motion| Motion::read(motion, protocol))?;
        Ok(Self {
            class_keys: terms.class.as_ref().map(ClassKeys::new),
            kept_metadata: write_kept_metadata(member, idempotency_key),
            reversal_key: register
                .as_ref()
                .and_then(|register_terms| register::reversal_key(register_terms, transaction)),
            terms,
            idempotency_key,
            motion,
            register,
            ..Self::default()
        })
    }

    /// Its own notices, and those of its delivery. The declaration of a class has a notice with its definition.
    fn all_notices(&self) -> impl Iterator<Item = &Notice> {
        let delivered = self.declaration.as_deref().and_then(|declaration| {
            if let Declaration::Delivery(delivery) = declaration {
                Some(delivery.notices())
            } else {
                None
            }
        });
        self.notices.iter().chain(delivered.into_iter().flatten())
    }

    /// Adds the values of an asset's data that the registry keeps: its unique values and its figures.
    fn add_registry_values(&mut self, data: &Value<'_>, protocol: Protocol) -> Result<(), Refusal> {
        let Some(class) = self.class() else { return Ok(()) };
        let rules = self.register.as_ref().and_then(|terms| terms.register.as_ref());
        let mut unique_keys = Vec::new();
        for name in &class.unique {
            let field = UniqueField::new(name, rules.and_then(|rules| rules.compare));
            unique_keys.push(match field.form(data)? {
                Some(form) => field.key(&class.name, &form),
                None => register::ABSENT,
            });
        }
        if let Some(rules) = rules
            && let Some(figures) = Figures::read(rules, data, protocol)?
        {
            self.has_short_expiry = Figures::read(rules, data, Protocol::V4).is_err();
            self.figures = Some(figures.encode());
        }
        self.unique_keys = unique_keys;
        Ok(())
    }
}

/// Writes the canonical metadata of the erased form: `$cairn` without `salt`, `files` and `idempotency.request`, or
/// `null` if nothing is left. An erasure removes these three with the free-form data. The names of the members
/// were checked, and need no escapes.
fn write_kept_metadata(reserved: &Value<'_>, idempotency_key: Option<IdempotencyKey>) -> Vec<u8> {
    let members = reserved.as_object().unwrap_or_default();
    let mut text = Vec::with_capacity(256);
    for (name, value) in members.iter().filter(|(name, _)| name != "salt" && name != "files") {
        let opening = if text.is_empty() { r#"{"$cairn":{""# } else { ",\"" };
        text.extend_from_slice(opening.as_bytes());
        text.extend_from_slice(name.as_bytes());
        text.extend_from_slice(b"\":");
        if name == "idempotency"
            && let Some(IdempotencyKey { payer, hash }) = idempotency_key
        {
            // The member `request` is erased.
            text.extend(format!(r#"{{"key":"{hash}","payer":"{payer}"}}"#).into_bytes());
        } else {
            json::write_canonical(value, &mut text);
        }
    }
    text.extend_from_slice(if text.is_empty() { b"null" } else { b"}}" });
    text
}
