//! `metadata.$cairn`: what a transaction asks of the rules beyond BigchainDB's format. BigchainDB and
//! protocols 1 and 2 refuse the name, so no ledger ignores it. These are the checks that need no state.

mod links;
mod register;
mod syntax;

use super::{
    Document, Operation, Parsed, canonical::SigningHash, check_id, free_form, group,
    hash_as_written, read, schema,
};
use crate::{
    class::{self, Class, Figures, RegisterRules, UniqueField},
    erasure::{self, Erasure, form::KeptHashes},
    federation::ObserverChange,
    field::{Field, check_keys},
    idempotency::IdempotencyKey,
    ids::{Hash, OutputReference, TransactionId},
    json::{self, Strictness, Value},
    limits::DECLARATION_BYTES_MAX,
    link::{Count, Delivery, Link, LinkProof, Notice},
    merkle,
    motion::Motion,
    policy::Policy,
    protocol::Protocol,
    refusal::{Refusal, SchemaFault},
    register::{RegisterTerms, Series},
    registry::{self, Entry, Lock},
    terms::{Declares, Terms},
};

/// The reserved name in the metadata.
pub const RESERVED: &str = "$cairn";

/// The reserved member of a transaction, and what follows from it.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Reserved {
    pub(crate) terms: Terms,
    pub(crate) idempotency_key: Option<IdempotencyKey>,
    pub(crate) motion: Option<Motion>,
    pub(crate) register: Option<Box<RegisterTerms>>,
    /// The key that it takes if it pays a payment back.
    pub(crate) reversal_key: Option<OutputReference>,
    /// The encoded [`Figures`] of an asset.
    pub(crate) figures: Option<Hash>,
    /// Whether its expiry has a form that only protocol 5 reads.
    has_short_expiry: bool,
    pub(crate) declaration: Option<Box<Declaration>>,
    /// The rest of the class that it declares.
    pub(crate) declared_rules: Option<Box<RegisterRules>>,
    pub(crate) body_hash: Option<Hash>,
    /// What it adds to the hash of its group.
    pub(crate) member_hash: Option<Hash>,
    /// The key of the version of its class, and that of the next version.
    pub(crate) class_keys: Option<[OutputReference; 2]>,
    /// The keys of its unique values, in the order of the fields. An absent one has a key of zeros.
    pub(crate) unique_keys: Vec<OutputReference>,
    /// The canonical `asset.data`, if a class or the registry needs it.
    pub(crate) data: Vec<u8>,
    pub(crate) entries: Vec<Entry>,
    pub(super) notices: Vec<Notice>,
    /// The root over the notices of a declaration that is erased.
    erased_notices: Option<Hash>,
    pub(super) counts: Vec<Count>,
    /// The metadata of its erased form.
    pub(super) kept_metadata: Vec<u8>,
}

/// The content of a declaration.
#[derive(Clone, Debug, PartialEq)]
pub enum Declaration {
    /// A version of a class.
    Class(Box<Class>),
    /// The vote of the signer for a policy.
    PolicyVote(Policy),
    /// A policy that is in force from here on.
    Policy(Policy),
    /// The signer admits or revokes an observer.
    Observer(ObserverChange),
    /// The data of transactions is to be erased.
    Erasure(Erasure),
    /// The vote of the signer for the erasures with these [`Erasure::parts`].
    ErasureVote(Vec<Hash>),
    /// The vote of the signer for a version of a link.
    LinkVote(Box<Link>),
    /// An elected version of a link. A new link has its place among all, from 1.
    Link(Box<Link>, Option<u32>),
    /// The version of a link that follows from a proof.
    LinkProof(Box<Link>, Box<LinkProof>),
    /// Its [notices](Parsed::notices) are true.
    Notices,
    /// Notices of another ledger.
    Delivery(Box<Delivery>),
}

/// Whether the registry keeps its text, whose size is therefore limited.
fn is_short(kind: Declares) -> bool {
    !matches!(
        kind,
        Declares::Erasure | Declares::LinkProof | Declares::Notices | Declares::Delivery
    )
}

/// The reserved member of a transaction's metadata.
pub(super) fn member<'v, 'a>(transaction: &'v Value<'a>) -> Option<&'v Value<'a>> {
    transaction.get("metadata")?.get(RESERVED)
}

/// Whether the reserved member has salt.
pub(super) fn has_salt(reserved: &Value<'_>) -> Result<bool, Refusal> {
    let field = Field::root(reserved, "metadata.$cairn");
    match field.get("salt") {
        Some(salt) if !salt.value.as_str().is_some_and(schema::is_hash) => {
            Err(salt.must_be("64 hexadecimal digits in lower case"))
        }
        salt => Ok(salt.is_some()),
    }
}

/// Whether the reserved member asks nothing of the rules.
pub(crate) fn is_only_salt(reserved: &Value<'_>) -> bool {
    matches!(reserved.as_object(), Some([(name, _)]) if name == "salt")
}

/// Canonical metadata with the members that outlast an erasure. Their names were checked, and need no escapes.
fn kept_metadata(reserved: &Value<'_>, key: Option<IdempotencyKey>) -> Vec<u8> {
    let members = reserved.as_object().unwrap_or_default();
    let mut text = Vec::with_capacity(256);
    for (name, value) in members.iter().filter(|(name, _)| name != "salt" && name != "files") {
        let start = if text.is_empty() { r#"{"$cairn":{""# } else { ",\"" };
        [start, name, "\":"].iter().for_each(|it| text.extend_from_slice(it.as_bytes()));
        match key.filter(|_| name == "idempotency") {
            Some(IdempotencyKey { payer, hash }) => {
                text.extend(format!(r#"{{"key":"{hash}","payer":"{payer}"}}"#).into_bytes());
            }
            None => json::write_canonical(value, &mut text),
        }
    }
    text.extend_from_slice(if text.is_empty() { b"null" } else { b"}}" });
    text
}

impl Reserved {
    /// Reads `reserved`, the member of `value`. Outside a group, `value` may have only the free-form data:
    /// `transaction` has the rest.
    pub(super) fn read(
        reserved: &Value<'_>,
        value: &Value<'_>,
        transaction: &Parsed,
        signing: &SigningHash,
        rules: Protocol,
    ) -> Result<Self, Refusal> {
        let data = value.get("asset").and_then(|asset| asset.get("data")).unwrap_or(&Value::Null);
        let mut read = Self::of_terms(reserved, transaction, data, rules)?;
        if read.terms.payout().is_some() {
            links::check_no_data(value, data)?;
        }
        let has_own_hash = read.terms.until.is_some() && transaction.operation != Operation::Create;
        read.body_hash = has_own_hash.then(|| signing.body_hash());
        read.member_hash = read.terms.group.map(|_| group::member_hash(value));
        if read.terms.class.is_some() || read.terms.declares.is_some_and(is_short) {
            read.data.reserve(1024);
            json::write_canonical(data, &mut read.data);
        }
        if let Some(data) = read.described(value, data)? {
            read.add_values(data, rules)?;
        }
        read.add_declaration(data, transaction, rules)?;
        read.add_entries(transaction);
        Ok(read)
    }

    /// The same from an erased form. `None` if the rules need the data.
    pub(super) fn restore(
        reserved: Option<&Value<'_>>,
        transaction: &Parsed,
        kept: KeptHashes,
    ) -> Option<Self> {
        let mut read = match reserved {
            Some(reserved) => {
                Self::of_terms(reserved, transaction, &Value::Null, Protocol::NEWEST).ok()?
            }
            None => Self { kept_metadata: b"null".into(), ..Self::default() },
        };
        let unique = kept.unique.into_iter().filter(|_| !planted!(ErasedUniqueForgotten));
        read.unique_keys = unique.map(registry::body_key).collect();
        read.figures = kept.figures;
        read.member_hash = kept.member_hash;
        let is_create = transaction.operation == Operation::Create;
        read.body_hash = kept.body_hash.filter(|_| !is_create);
        read.add_entries(transaction);
        if let Some(hash) = kept.body_hash.filter(|_| is_create) {
            read.add_body(transaction.id, hash);
        }
        let states_notices = read.terms.declares == Some(Declares::Notices);
        read.erased_notices = kept.notices.filter(|_| states_notices);
        (read.terms.declares.is_none() || states_notices).then_some(read)
    }

    fn of_terms(
        reserved: &Value<'_>,
        transaction: &Parsed,
        data: &Value<'_>,
        rules: Protocol,
    ) -> Result<Self, Refusal> {
        let field = Field::root(reserved, "metadata.$cairn");
        let (terms, register) = syntax::terms(field, transaction, rules)?;
        check_combination(field, &terms, transaction, data)?;
        register
            .as_ref()
            .map_or(Ok(()), |it| register::check_terms(field, it, &terms, transaction))?;
        links::check_payout(field, &terms, transaction)?;
        let idempotency_key =
            field.optional("idempotency", |it| syntax::idempotency_key(it, transaction))?;
        let class = terms.class.as_ref();
        let class_keys =
            class.map(|it| [0, 1].map(|next| registry::class_key(&it.name, it.version + next)));
        let kept_metadata = kept_metadata(reserved, idempotency_key);
        let motion = field.optional("motion", |it| Motion::read(it, rules))?;
        let reversal_key = register.as_ref().and_then(|it| register::reversal_key(it, transaction));
        Ok(Self {
            terms,
            idempotency_key,
            motion,
            register,
            reversal_key,
            class_keys,
            kept_metadata,
            ..Self::default()
        })
    }

    /// Whether it may have syntax that protocol 4 lacks. Only the parser of that protocol knows whether a class fits it.
    pub(super) fn may_need_protocol_5(&self) -> bool {
        self.has_classes()
            || self.has_short_expiry
            || self.register.as_deref().is_some_and(RegisterTerms::needs_protocol_5)
            || matches!(self.motion, Some(Motion::ReplaceAuthority { .. }))
    }

    /// Whether it declares, states or delivers a class.
    fn has_classes(&self) -> bool {
        self.notices.iter().any(|it| matches!(it, Notice::Class(_)))
            || matches!(self.declaration.as_deref(), Some(Declaration::Delivery(it)) if it.has_classes())
    }

    pub(super) fn kept_hashes(&self) -> KeptHashes {
        let unique = self.unique_keys.iter().map(|key| Hash(key.transaction.0)).collect();
        let leaves: Vec<_> = self.notices.iter().map(Notice::leaf).collect();
        let notices = (!leaves.is_empty()).then(|| merkle::root(&leaves)).or(self.erased_notices);
        let Self { body_hash, member_hash, figures, .. } = *self;
        KeptHashes { body_hash, member_hash, unique, figures, notices }
    }

    /// Adds the body hash of a CREATE, which is the message that it signs. A copy with rearranged signatures has
    /// another id, and no input that stops it. An arrival or a refund is stopped by its move.
    pub(super) fn add_created_body(&mut self, id: TransactionId, message: [u8; 32]) {
        if self.terms != Terms::default() && self.terms.payout().is_none() {
            self.add_body(id, Hash(message));
        }
    }

    fn add_body(&mut self, id: TransactionId, hash: Hash) {
        self.body_hash = Some(hash);
        self.entries.push((registry::body_key(hash), id));
    }

    /// The keys of its entries that another transaction may have taken, except those of declarations.
    pub(crate) fn exclusive_keys(&self) -> impl Iterator<Item = OutputReference> {
        let single = [
            self.idempotency_key.map(|it| it.row()),
            self.body_hash.map(registry::body_key),
            self.reversal_key,
        ];
        let claims = self.claims().filter(|(.., number)| *number > 0);
        single
            .into_iter()
            .flatten()
            .chain(claims.map(|(_, key, number)| Series::Claims(key).key(number)))
    }

    /// Adds what the registry keeps of an asset's data.
    fn add_values(&mut self, data: &Value<'_>, protocol: Protocol) -> Result<(), Refusal> {
        let Some(class) = self.class() else { return Ok(()) };
        let rules = self.register.as_ref().and_then(|it| it.register.as_ref());
        let key = |name: &String| {
            let field = UniqueField::new(name, rules.and_then(|it| it.compare));
            Ok(field.form(data)?.map_or(register::ABSENT, |form| field.key(&class.name, &form)))
        };
        let keys = class.unique.iter().map(key).collect::<Result<_, Refusal>>()?;
        let figures_by = |protocol| rules.map_or(Ok(None), |it| Figures::of(it, data, protocol));
        let figures = figures_by(protocol)?;
        self.has_short_expiry = figures.is_some() && figures_by(Protocol::V4).is_err();
        (self.unique_keys, self.figures) = (keys, figures.map(Figures::encode));
        Ok(())
    }

    fn add_declaration(
        &mut self,
        data: &Value<'_>,
        transaction: &Parsed,
        rules: Protocol,
    ) -> Result<(), Refusal> {
        let (Some(kind), id) = (self.terms.declares, transaction.id) else { return Ok(()) };
        let most =
            if kind == Declares::Class { class::bytes_max(rules) } else { DECLARATION_BYTES_MAX };
        if self.data.len() > most {
            let size = self.data.len();
            let limit = format_args!("at most {most} bytes long, and has {size}");
            return Err(Field::root(data, "asset.data").must_be(limit));
        }
        let field = Field::root(data, "asset.data");
        // Classes and policies are read from the text that the registry keeps, so that it is always valid.
        let declaration = match kind {
            Declares::Class => {
                let (class, register) = Class::parse_by(&self.data, rules)?;
                check_keys(register.authority.iter().flat_map(|it| &it.keys))?;
                check_keys(register.editors.iter().flat_map(|it| &it.keys))?;
                self.declared_rules = Some(Box::new(register));
                check_keys(class.administrators.iter().chain(&class.issuers))?;
                check_keys(class.sealed.iter().flat_map(|it| &it.readers))?;
                let key = registry::class_key(&class.name, class.version);
                self.entries = registry::text_entries(key, id, &self.data);
                self.notices.push(Notice::Class(self.data.clone()));
                Declaration::Class(Box::new(class))
            }
            Declares::PolicyVote => {
                let policy = Policy::parse(&self.data)?;
                check_keys(policy.class_makers.iter().flatten())?;
                let voter = transaction.signers(0).next();
                self.entries
                    .extend(voter.map(|it| (registry::vote_key(&policy.to_json(), it), id)));
                Declaration::PolicyVote(policy)
            }
            Declares::Policy => {
                let policy = Policy::parse(&self.data)?;
                let key = registry::policy_key(policy.number);
                self.entries = registry::text_entries(key, id, &self.data);
                self.notices.push(Notice::Policy(self.data.clone()));
                Declaration::Policy(policy)
            }
            Declares::Observer => Declaration::Observer(ObserverChange::read(data)?),
            Declares::Erasure => Declaration::Erasure(Erasure::read(data)?),
            Declares::ErasureVote => {
                let parts = erasure::read_vote(data)?;
                let voter = transaction.signers(0).next();
                self.entries.extend(voter.map(|it| (registry::erasure_vote_key(&parts, it), id)));
                Declaration::ErasureVote(parts)
            }
            Declares::LinkVote => {
                let link = Link::read(field)?;
                let voter = transaction.signers(0).next();
                self.entries.extend(voter.map(|it| (link.vote_key(it), id)));
                Declaration::LinkVote(Box::new(link))
            }
            Declares::Link => self.add_link(field, id)?,
            Declares::LinkProof => self.add_link_proof(field, id)?,
            Declares::Notices => self.add_notices(field, rules)?,
            Declares::Delivery => self.add_delivery(field, id, rules)?,
        };
        self.declaration = Some(Box::new(declaration));
        Ok(())
    }

    fn add_entries(&mut self, transaction: &Parsed) {
        self.add_move(transaction);
        let id = transaction.id;
        let mut entries = std::mem::take(&mut self.entries);
        entries.extend(self.exclusive_keys().map(|key| (key, id)));
        entries.extend(self.motion_key(transaction).map(|key| (key, id)));
        entries.extend(self.kind().map(|kind| (registry::kind_key(id), kind)));
        entries.extend(self.detail(transaction).map(|it| (registry::detail_key(id), it)));
        entries.extend(self.terms.escrow.iter().map(|escrow| {
            let owners = &transaction.outputs[escrow.output as usize].public_keys;
            let lock =
                Lock { until: escrow.until, receiver: (owners[1] == escrow.receiver).into() };
            lock.entry(OutputReference { transaction: id, index: escrow.output })
        }));
        self.add_register_entries(transaction, &mut entries);
        self.entries = entries;
    }

    fn motion_key(&self, transaction: &Parsed) -> Option<OutputReference> {
        let motion = self.motion.as_ref()?;
        match self.terms.declares {
            Some(_) => Some(motion.result_key()),
            None => transaction.inputs[0].owners_before.first().map(|it| motion.vote_key(it)),
        }
    }

    /// What the rule of a class on erasure needs beside the kind.
    fn detail(&self, transaction: &Parsed) -> Option<TransactionId> {
        let [class, _] = self.class_keys.filter(|_| self.terms.issue.is_none())?;
        let shares =
            transaction.outputs.iter().fold(0_u64, |sum, it| sum.saturating_add(it.amount));
        match self.terms.about {
            Some(_) => Some(class.transaction),
            None => (shares != 1).then(|| registry::padded(&shares.to_be_bytes())),
        }
    }

    fn kind(&self) -> Option<TransactionId> {
        match self.terms {
            // A vote cannot be withdrawn, so it cannot be revoked either.
            _ if self.motion.is_some() => Some(registry::DECLARATION),
            // The next number of its series ends a freeze or a custody.
            _ if self
                .register
                .as_ref()
                .is_some_and(|it| it.freeze.is_some() || it.custody.is_some()) =>
            {
                Some(registry::DECLARATION)
            }
            Terms { about: Some(_), .. } => Some(registry::STATEMENT),
            Terms { declares: Some(_), .. } => Some(registry::DECLARATION),
            Terms { issue: Some(_), .. } => None,
            Terms { .. } => self.class_keys.map(|[key, _]| key.transaction),
        }
    }
}

/// Each row has a member, those that it needs, and those that it excludes.
fn check_members(field: Field<'_>, rows: &[(&str, &[&str], &[&str])]) -> Result<(), Refusal> {
    let has = |name: &str| field.get(name).is_some();
    for (name, needed, excluded) in rows.iter().filter(|(name, ..)| has(name)) {
        if let Some(other) = needed.iter().find(|other| !has(other)) {
            let why = format_args!("lacks `{other}`, which `{name}` needs");
            return Err(field.fault(SchemaFault::Missing, why));
        }
        if let Some(other) = excluded.iter().find(|other| has(other)) {
            let why = format_args!("cannot have both `{name}` and `{other}`");
            return Err(field.fault(SchemaFault::Value, why));
        }
    }
    Ok(())
}

/// Checks that the members fit each other, and the rest of the transaction.
fn check_combination(
    field: Field<'_>,
    terms: &Terms,
    transaction: &Parsed,
    data: &Value<'_>,
) -> Result<(), Refusal> {
    const COMBINATIONS: [(&str, &[&str], &[&str]); 8] = [
        ("move", &["chain"], &["group", "retire"]),
        ("class", &["chain"], &[]),
        ("group", &["chain", "until"], &[]),
        ("parents", &["group"], &[]),
        ("issue", &["class"], &["parents", "about"]),
        ("about", &[], &["parents", "escrow"]),
        ("declares", &["chain"], &["group", "class", "about", "escrow"]),
        ("motion", &["chain"], &["group", "class"]),
    ];
    check_members(field, &COMBINATIONS)?;
    let invalid = |why: &str| Err(field.fault(SchemaFault::Value, why));
    if field.get("motion").is_some() && terms.has_shares() {
        return invalid("has `motion`, so it needs `about` in a vote, or `declares`");
    }
    let mut outputs: Vec<_> = terms.escrow.iter().map(|it| it.output).chain(terms.retire).collect();
    outputs.sort_unstable();
    if outputs.windows(2).any(|pair| pair[0] == pair[1]) {
        return invalid("names an output twice in `escrow` and `retire`");
    }
    if terms.lock.as_ref().is_some_and(|lock| outputs.contains(&lock.output)) {
        return invalid("names an output in both `escrow` and `move`");
    }
    let has_unique = terms.class.as_ref().is_some_and(|class| !class.unique.is_empty());
    if terms.issue.is_some() && (has_unique || !data.is_null()) {
        return invalid("has `issue`, so `asset.data` must be null and `class.unique` left out");
    }
    let input = &transaction.inputs[0];
    // Otherwise a threshold could name a key as an issuer that has not signed.
    let is_grouped = terms.group.is_some() && transaction.operation == Operation::Create;
    if (is_grouped || terms.class.is_some() || !terms.has_shares())
        && input.owners_before.len() != transaction.signers(0).count()
    {
        return invalid(
            "has `group`, `class`, `about` or `declares`, so all `owners_before` must sign",
        );
    }
    let is_own = |it: &super::Output| it.amount == 1 && it.condition.fingerprint() == input.fulfils;
    if !terms.has_shares() && !matches!(transaction.outputs(), [only] if is_own(only)) {
        return invalid("has `about` or `declares`, so the only output must give 1 to the signers");
    }
    Ok(())
}

/// The refusal that a chain without the reserved name has for these bytes in place of the result of
/// [`super::parse`]. `None` if that result applies.
pub(crate) fn refusal_without_reserved_name(bytes: &[u8]) -> Option<Refusal> {
    let Document { value, canonical, .. } = read(bytes, Strictness::Strict).ok()?;
    member(&value)?;
    if check_id(&value, canonical.hash().0).is_err() {
        hash_as_written(&value)?;
    }
    schema::check(&value).ok()?;
    free_form::check_names(&value).err()
}
