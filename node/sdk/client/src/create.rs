//! Creates an asset, or issues more of one.

use std::{
    collections::{HashMap, HashSet, hash_map::Entry},
    fmt::Display,
};

use cairn_base::clock;
use cairn_ledger::{
    class::{Class, RegisterRules, UniqueField},
    idempotency::IdempotencyKey,
    ids::ChainId,
    json::Value,
    register::{RegisterTerms, Unchanged},
    terms::{File, Subject, Terms},
    transaction::{build, claimed_id},
};
use cairn_seal::free_form;

use crate::{
    Client, Difference, Error, Height, NotFound, Operation, PaymentError, Prepared, Protection,
    PublicKey, Repeatable, Result, SealingError, Seals, Sent, Share, Signed, SigningKey,
    TermsError, TransactionId, Wait,
    idempotency::{Earlier, key_of, random_key},
    outbox::{Content, Template},
    sealing::{Salting, Versions},
    sending::{checked_metadata, has_members},
    terms::{text_of, value_of},
    writes::Term,
};

/// A new asset, for [`Client::create`].
#[derive(Clone, Debug)]
#[must_use]
pub struct Create {
    data: String,
    metadata: String,
    seals: Seals,
    pub(crate) shares: Vec<Share>,
    pub(crate) class: Option<String>,
    /// Without the class, whose version is read at each call.
    pub(crate) terms: Terms,
    /// The records that the transaction of a new record has read.
    pub(crate) unchanged: Vec<Unchanged>,
    pub(crate) idempotency_key: Option<String>,
    /// The keyed hash of a [`crate::NamedRequest`].
    pub(crate) request: Option<String>,
    /// The same by the issuer's former keys.
    pub(crate) former_requests: Vec<String>,
    pub(crate) is_deterministic: bool,
    wait: Wait,
}

impl Create {
    /// An asset with this data: a JSON object, as a `serde_json::Value` or as text. Without
    /// [`Create::to`] it has one share, which the issuer owns.
    pub fn new(data: impl Display) -> Self {
        Self {
            data: data.to_string(),
            metadata: "null".to_owned(),
            seals: Seals::default(),
            shares: Vec::new(),
            class: None,
            terms: Terms::default(),
            unchanged: Vec::new(),
            idempotency_key: None,
            request: None,
            former_requests: Vec::new(),
            is_deterministic: false,
            wait: Wait::Committed,
        }
    }

    /// More shares of an asset whose class is reissuable. [`Create::to`] says who gets how many.
    pub fn issue(asset: TransactionId) -> Self {
        Self { terms: Terms { issue: Some(asset), ..Terms::default() }, ..Self::new("null") }
    }

    /// Makes it an asset of the current version of a class.
    pub fn class(self, name: impl Into<String>) -> Self {
        Self { class: Some(name.into()), ..self }
    }

    /// Names an asset from which it is made. Another member of its [`crate::Group`] must retire shares of that.
    pub fn parent(mut self, asset: TransactionId) -> Self {
        self.terms.parents.push(asset);
        self
    }

    /// The deadline: see [`crate::Transfer::until`].
    pub fn until(mut self, unix_ms: u64) -> Self {
        self.terms.until = Some(unix_ms);
        self
    }

    /// Names the only chain that commits it. By default the client asks a validator, so this is for signing offline, and
    /// for an API key that may only write. The ledger's protocol is then not checked.
    pub fn chain(mut self, chain: ChainId) -> Self {
        self.terms.chain = Some(chain);
        self
    }

    /// Makes it a statement. [`Client::attest`] does that too, and checks the subject.
    pub fn about(mut self, subject: Subject) -> Self {
        self.terms.about = Some(subject);
        self
    }

    /// Attaches a file by its hash: see [`crate::attachment`].
    pub fn attach(mut self, file: File) -> Self {
        self.terms.files.push(file);
        self
    }

    /// Adds an output that one key owns.
    pub fn to(self, owner: PublicKey, amount: u64) -> Self {
        self.share(Share::to(owner, amount))
    }

    /// Adds an output with any condition, such as two of three keys.
    pub fn share(mut self, share: Share) -> Self {
        self.shares.push(share);
        self
    }

    /// The metadata of the transaction: a JSON object.
    pub fn metadata(self, metadata: impl Display) -> Self {
        Self { metadata: metadata.to_string(), ..self }
    }

    /// Seals a field for the signing keys of its readers: see [`Seals::field`]. The signer is a reader only if it is named.
    pub fn seal(self, field: &str, readers: impl IntoIterator<Item = PublicKey>) -> Self {
        self.seals(Seals::default().field(field, readers))
    }

    /// The same for several fields.
    pub fn seals(self, seals: Seals) -> Self {
        Self { seals: self.seals.and(seals), ..self }
    }

    /// Names the creation, so that the call can be repeated: see [`crate::Transfer::idempotency_key`].
    pub fn idempotency_key(self, text: impl Into<String>) -> Self {
        Self { idempotency_key: Some(text.into()), ..self }
    }

    /// Whether it has an idempotency key.
    pub fn has_idempotency_key(&self) -> bool {
        self.idempotency_key.is_some()
    }

    /// Makes the same asset from the same fields each time. Otherwise each call makes a new one. A deleted record is
    /// created again, unless it was erased, or its authority has withdrawn or reassigned it.
    pub fn deterministic(self) -> Self {
        Self { is_deterministic: true, ..self }
    }

    /// The state that the call waits for. The default is [`Wait::Committed`].
    pub fn wait(self, wait: Wait) -> Self {
        Self { wait, ..self }
    }

    pub(crate) fn content(&self) -> Vec<u8> {
        free_form(&self.data, &self.metadata)
    }

    pub(crate) fn template(&self, client: &Client, issuer: &SigningKey) -> Result<Template<'_>> {
        let Creation { metadata, shares, protection, .. } = Creation::of(client, self, issuer)?;
        let key = self.idempotency_key.as_deref();
        Ok(Template { key, content: Content::Data(&self.data), metadata, shares, protection })
    }
}

impl Client {
    /// Signs and sends a new asset. Its id is [`Sent::asset`].
    ///
    /// # Errors
    /// The asset can exist only after [`crate::Error::OutcomeUnknown`].
    pub fn create(&self, asset: &Create, issuer: &SigningKey) -> Result<Sent> {
        let (shard, creation) = self.creation(asset, issuer.public(), Some(issuer))?;
        shard.create_here(&creation, issuer)
    }

    fn create_here(&self, creation: &Creation<'_>, issuer: &SigningKey) -> Result<Sent> {
        let asset = creation.asset;
        if let Some(earlier) = creation.earlier_call(self)? {
            let is_record = earlier
                .transaction
                .register_terms()
                .is_some_and(|it| it.revision_number().is_some());
            if is_record && !asset.has_idempotency_key() && self.may_return(&earlier.sent.id)? {
                return self.create_again(creation, issuer, earlier.sent);
            }
            return Ok(earlier.sent);
        }
        if let Some(allowance) = &asset.terms.allow {
            self.check_allowance(allowance)?;
        }
        // Another call with the same key may be faster.
        self.send(&creation.sign(issuer)?, asset.wait)
            .inspect(|sent| creation.remember(self, sent))
            .or_else(|error| creation.earlier(self).ok().flatten().map(|it| it.sent).ok_or(error))
    }

    /// Creates a deterministic record whose earlier runs were deleted.
    fn create_again(
        &self,
        creation: &Creation<'_>,
        issuer: &SigningKey,
        mut deleted: Sent,
    ) -> Result<Sent> {
        let is_withdrawn = creation.has_withdrawn_value(self)?;
        loop {
            let name = format!("the record after {}", deleted.id);
            if is_withdrawn && !self.has_used(issuer.public(), &name)? {
                return Ok(deleted);
            }
            let sent = self.create(&creation.asset.clone().idempotency_key(name), issuer)?;
            if !sent.resubmitted || !sent.is_committed || !self.may_return(&sent.id)? {
                return Ok(sent);
            }
            deleted = sent;
        }
    }

    /// Whether a record is deleted, no revision of it is erased, and its authority has neither withdrawn nor
    /// reassigned it. Erased data is never written again, and a repetition never undoes an act of the authority.
    fn may_return(&self, record: &TransactionId) -> Result<bool> {
        if !self.standing(record)?.deleted
            || self.transaction(record)?.mark().is_some()
            || self.has_erased_part(record)?
        {
            return Ok(false);
        }
        for step in self.history(record).items() {
            let Some(metadata) = step?.metadata else { continue };
            let metadata = value_of("metadata", metadata.get())?;
            if metadata.get("$cairn").is_some_and(|terms| terms.get("authority").is_some()) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Signs a new asset and does not send it. With [`Create::chain`] it needs a validator only for a class, a subject,
    /// seals, and to look for an earlier run.
    pub fn sign_create(&self, asset: &Create, issuer: &SigningKey) -> Result<Signed> {
        let (shard, creation) = self.creation(asset, issuer.public(), Some(issuer))?;
        match creation.earlier_call(&shard)? {
            Some(earlier) => Ok(earlier.signed()),
            None => Ok(Signed { bytes: creation.sign(issuer)?, is_committed: false }),
        }
    }

    /// A new asset without its signature, for [`Client::bind`] or [`Prepared::sign`].
    pub fn prepare_create(&self, asset: &Create, issuer: PublicKey) -> Result<Prepared> {
        let (shard, creation) = self.creation(asset, issuer, None)?;
        creation.prepare_new(&shard)
    }

    /// The same with the private key, from which a [deterministic](Create::deterministic) asset derives its salt.
    #[doc(hidden)]
    pub fn prepare_own_create(&self, asset: &Create, issuer: &SigningKey) -> Result<Prepared> {
        let (shard, creation) = self.creation(asset, issuer.public(), Some(issuer))?;
        creation.prepare_new(&shard)
    }

    /// A new asset as a step of a request, whose term replaces a random idempotency key.
    pub(crate) fn prepare_step(
        &self,
        asset: &Create,
        issuer: &SigningKey,
        term: Option<&Term>,
        classes: &mut KnownClasses,
    ) -> Result<Prepared> {
        let given = Creation { term, ..Creation::given(asset, issuer.public(), Some(issuer))? };
        given.completed(self, classes)?.prepare()
    }

    /// A creation and its ledger: this one, or the other shard that has committed its idempotency key.
    fn creation<'a>(
        &self,
        asset: &'a Create,
        issuer: PublicKey,
        secret: Option<&'a SigningKey>,
    ) -> Result<(Self, Creation<'a>)> {
        let given = Creation::given(asset, issuer, secret)?;
        let shard = self.shard_that_created(asset, issuer)?.unwrap_or_else(|| self.clone());
        let creation = given.completed(&shard, &mut KnownClasses::default())?;
        Ok((shard, creation))
    }

    /// Whether a creation makes a record.
    pub(crate) fn makes_record(&self, asset: &Create) -> Result<bool> {
        let class = self.class_of(asset)?.filter(|_| asset.terms.issue.is_none());
        class.map_or(Ok(false), |it| Ok(self.listed_rules(&it)?.records))
    }

    /// The current version of the class of a new asset, or of a further issue.
    fn class_of(&self, asset: &Create) -> Result<Option<Class>> {
        let Some(id) = asset.terms.issue else {
            let Some(name) = &asset.class else { return Ok(None) };
            let listed = self.newest_class(name)?;
            return if cairn_seal::has_data(&asset.content()) {
                self.confirmed_current_class(name, listed).map(Some)
            } else {
                Ok(Some(listed))
            };
        };
        self.writable_chain()?;
        let origin = self.origin_or_state(&id, &[])?;
        if let Some(home) = origin.home {
            return Err(TermsError::Voucher(home.asset_id, home.chain_id).into());
        }
        let name = origin.class.ok_or(TermsError::NoClass(id))?.name;
        Ok(Some(Class { unique: Vec::new(), ..self.newest_class(&name)? }))
    }
}

/// The value of a unique field as the API takes it. `None` if the data lacks it.
fn unique_value(field: UniqueField<'_>, data: &Value<'_>) -> Option<String> {
    field.form(data).ok()??;
    let parts = field.paths().map(|path| path.split('.').try_fold(data, Value::get).cloned());
    let parts: Vec<_> = parts.collect::<Option<_>>()?;
    Some(match &parts[..] {
        [only] => only.as_str().map_or_else(|| text_of(only), str::to_owned),
        _ => text_of(&Value::Array(parts)),
    })
}

/// What creations that are sent together read only once.
#[derive(Default)]
pub(crate) struct KnownClasses {
    /// By the asset of a further issue, the name of the class, and whether it was confirmed for data.
    classes: HashMap<(Option<TransactionId>, Option<String>, bool), Option<Class>>,
    /// The assets that statements are about.
    subjects: HashSet<TransactionId>,
}

impl KnownClasses {
    /// Whether a creation needs a read that no earlier one has made.
    pub(crate) fn leave_reads_for(&self, client: &Client, asset: &Create) -> bool {
        self.new_subject(asset).is_some() || self.claiming(client, asset).is_some()
    }

    /// Makes those reads.
    pub(crate) fn read_for(&self, client: &Client, asset: &Create) -> Result<()> {
        if let Some(subject) = self.new_subject(asset) {
            client.origin(&subject)?;
        }
        if let Some((class, rules)) = self.claiming(client, asset) {
            client.claims((&class.reference(), &rules), None, &asset.data)?;
        }
        Ok(())
    }

    fn new_subject(&self, asset: &Create) -> Option<TransactionId> {
        match asset.terms.about {
            Some(Subject::Asset(subject)) if !self.subjects.contains(&subject) => Some(subject),
            _ => None,
        }
    }

    /// The class of a record that claims unique values. Nothing has checked yet that its seals cover none of them.
    fn claiming(&self, client: &Client, asset: &Create) -> Option<(&Class, RegisterRules)> {
        let class = self.classes.get(&(None, asset.class.clone(), true))?.as_ref();
        let class = class.filter(|class| !class.unique.is_empty() && asset.seals.is_empty())?;
        Some((class, client.listed_rules(class).ok().filter(|rules| rules.records)?))
    }
}

/// The fields of an asset in clear, and their protection.
#[derive(Clone)]
pub(crate) struct Creation<'a> {
    asset: &'a Create,
    issuer: PublicKey,
    secret: Option<&'a SigningKey>,
    metadata: String,
    shares: Vec<Share>,
    key: Option<IdempotencyKey>,
    term: Option<&'a Term>,
    protection: Protection,
    class: Option<Class>,
    /// A deterministic asset with salt.
    derived: Option<Repeatable>,
}

impl<'a> Creation<'a> {
    pub(crate) fn of(client: &Client, asset: &'a Create, issuer: &'a SigningKey) -> Result<Self> {
        Self::given(asset, issuer.public(), Some(issuer))?
            .completed(client, &mut KnownClasses::default())
    }

    /// The fields as the caller gave them.
    fn given(asset: &'a Create, issuer: PublicKey, secret: Option<&'a SigningKey>) -> Result<Self> {
        has_members("data", &asset.data)?;
        let metadata = checked_metadata(&asset.metadata)?.to_owned();
        let shares =
            if asset.shares.is_empty() { vec![Share::to(issuer, 1)] } else { asset.shares.clone() };
        let protection = Protection::default();
        Ok(Self {
            asset,
            issuer,
            secret,
            metadata,
            shares,
            key: None,
            term: None,
            protection,
            class: None,
            derived: None,
        })
    }

    /// Adds terms, protection and the idempotency key.
    fn completed(self, client: &Client, known: &mut KnownClasses) -> Result<Self> {
        let Self { asset, issuer, .. } = self;
        // The ledger also takes the id of a transfer, and no asset would show that statement.
        if let Some(Subject::Asset(subject)) = asset.terms.about
            && !known.subjects.contains(&subject)
            && let Err(error @ (Error::NotFound(NotFound::IsTransfer { .. }) | Error::Transient(_))) =
                client.origin(&subject)
        {
            return Err(error);
        }
        if let Some(Subject::Asset(subject)) = asset.terms.about {
            known.subjects.insert(subject);
        }
        let source =
            (asset.terms.issue, asset.class.clone(), cairn_seal::has_data(&asset.content()));
        let class = match known.classes.entry(source) {
            Entry::Occupied(class) => class.get().clone(),
            Entry::Vacant(place) => place.insert(client.class_of(asset)?).clone(),
        };
        let terms = Terms { class: class.as_ref().map(Class::reference), ..asset.terms.clone() };
        let mut metadata = client.with_terms(&self.metadata, &terms)?;
        let protection = match terms.issue {
            Some(id) => {
                let name = Some((issuer, asset.idempotency_key.as_slice()));
                client.protection_for_named(&id, &metadata, &asset.seals, name)?
            }
            None => client.protection_of(
                (Some(&asset.data), &metadata),
                class.clone().map(Versions::only).as_ref(),
                &asset.seals,
            )?,
        };
        // The metadata of an equal call whose admission is in force.
        let mut as_admitted = None;
        // After the protection, which refuses a unique value that is to be sealed.
        if let Some(class) = class.as_ref().filter(|_| terms.issue.is_none()) {
            let rules = client.listed_rules(class)?;
            if rules.authority.is_some() && terms.about.is_none() {
                client.check_freezes(&class.name)?;
            }
            let mut own = RegisterTerms::default();
            (own.register, own.unchanged) = (rules.repeated(), asset.unchanged.clone());
            if rules.records {
                own.claims = client.claims((&class.reference(), &rules), None, &asset.data)?;
            }
            if let Some(Subject::Key(key)) = terms.about.filter(|_| rules.admits) {
                let last = client.admissions(&class.name, &key)?;
                if last.admitted_by.is_some() {
                    own.admission = Some(last.number);
                    as_admitted = Some(own.add_to(&metadata).map_err(PaymentError::Build)?);
                }
                own.admission = Some(last.number + 1);
            }
            metadata = own.add_to(&metadata).map_err(PaymentError::Build)?;
        }
        let is_sealed = protection.seals(&asset.content());
        let is_plain = Terms { chain: None, ..terms } == Terms::default();
        // A plain asset without data has no salt, but the ledger may have it without its chain.
        let derives = asset.is_deterministic && (protection.salting == Salting::On || is_plain);
        let has_unsalted_key = asset.is_deterministic && !is_sealed;
        let unsalted_key = has_unsalted_key.then(|| self.key_of_fields()).transpose()?;
        // The ledger commits a body with terms once, whatever its signature is.
        let own_key = key_of(client, issuer, asset.idempotency_key.as_deref())?;
        let key = match own_key.or(self.term.map(|term| term.key)) {
            None if asset.is_deterministic => unsalted_key.filter(|_| !derives),
            None => Some(random_key(issuer)),
            named => named,
        };
        let request = self.term.map(|term| &term.request).or(asset.request.as_ref());
        let metadata =
            key.map(|key| key.add_with(request.map(String::as_str), &metadata)).unwrap_or(metadata);
        let mut made = Self { metadata, key, protection, class, ..self };
        if derives {
            let secret = made.secret.ok_or(SealingError::NeedsSecret)?;
            if made.key.is_none() {
                client.check_former_keys(secret)?;
            }
            let mut derived = made.protection.repeatable(&made.draft()?, &[secret], 0)?;
            derived.keys.extend(unsalted_key);
            if made.protection.salting == Salting::Off {
                derived.ids.extend(claimed_id(&derived.signed));
            }
            if let Some(metadata) = as_admitted {
                let draft = Self { metadata, ..made.clone() }.draft()?;
                derived.ids.extend(made.protection.repeatable(&draft, &[secret], 0)?.ids);
            }
            made.derived = Some(derived);
        }
        Ok(made)
    }

    /// Whether the authority has withdrawn the last record that had one of its unique values.
    fn has_withdrawn_value(&self, client: &Client) -> Result<bool> {
        let Some(class) = &self.class else { return Ok(false) };
        let compare = client.listed_rules(class)?.compare;
        let data = value_of("data", &self.asset.data)?;
        for name in &class.unique {
            let Some(value) = unique_value(UniqueField::new(name, compare), &data) else {
                continue;
            };
            for former in client.former_records(&class.name, name, &[value], 1)?.iter().flatten() {
                if client.record(former)?.withdrawn {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// Saves a later write the read of this CREATE.
    fn remember(&self, client: &Client, sent: &Sent) {
        if sent.is_committed && self.asset.terms.issue.is_none() && self.class.is_some() {
            client.remember_asset(sent.id, self.class.as_ref());
        }
    }

    /// The key of an asset without salt. It is the same with another deadline or version of the class.
    fn key_of_fields(&self) -> Result<IdempotencyKey> {
        let terms = Terms { until: None, chain: None, ..self.asset.terms.clone() };
        let terms = terms.add_to("null").map_err(PaymentError::Build)?;
        let class = self.asset.class.as_deref().unwrap_or("");
        let body = self.draft()?.body_hash();
        Ok(IdempotencyKey::of_text(self.issuer, &format!("{class} {body} {terms}")))
    }

    fn draft(&self) -> Result<Prepared> {
        let Self { asset, issuer, metadata, shares, .. } = self;
        Ok(build::prepare_create(&asset.data, metadata, shares, &[*issuer])
            .map_err(PaymentError::Build)?)
    }

    pub(crate) fn prepare(&self) -> Result<Prepared> {
        let comparer = self.secret.filter(|_| self.asset.has_idempotency_key());
        match &self.derived {
            Some(derived) => Ok(derived.prepared.clone()),
            None => self.protection.apply(self.draft()?, comparer),
        }
    }

    fn prepare_new(&self, client: &Client) -> Result<Prepared> {
        match self.earlier_call(client)? {
            Some(earlier) => Err(PaymentError::AlreadyCommitted(earlier.sent.id).into()),
            None => self.prepare(),
        }
    }

    fn sign(&self, issuer: &SigningKey) -> Result<Vec<u8>> {
        let distinct = (!self.asset.is_deterministic).then(|| issuer.with_entropy(clock::random()));
        let mut prepared = self.prepare()?;
        prepared.try_sign(&[distinct.as_ref().unwrap_or(issuer)])?;
        Ok(prepared.signed().ok_or(PaymentError::SignatureMissing)?)
    }

    /// A random key, or none, names no earlier call, so such a creation asks no validator.
    fn earlier_call(&self, client: &Client) -> Result<Option<Earlier>> {
        let is_repeatable = self.asset.has_idempotency_key() || self.asset.is_deterministic;
        if is_repeatable { self.earlier(client) } else { Ok(None) }
    }

    /// The committed transaction of its key or its derived id. Fails if that is another asset.
    pub(crate) fn earlier(&self, client: &Client) -> Result<Option<Earlier>> {
        let key = match (&self.key, &self.derived) {
            (Some(key), _) => key,
            (None, Some(derived)) => return client.repeated(derived, &self.protection),
            (None, None) => return Ok(None),
        };
        let Some(earlier) = Earlier::find(client, key, Height(0))? else { return Ok(None) };
        let metadata = earlier.with_request(&self.metadata, &self.asset.former_requests);
        let draft = free_form(&self.asset.data, &metadata);
        let outputs = earlier.transaction.outputs().iter().map(|it| (it.amount, &it.condition));
        let is_same = earlier.transaction.operation() == Operation::Create
            && outputs.eq(self.shares.iter().map(|it| (it.amount, &it.condition)))
            && earlier.has_content(client, &draft, self.secret);
        match is_same {
            true => earlier.with_readers(&draft, &self.protection).map(Some),
            false if self.asset.request.is_some() => Err(earlier.differs(Difference::Request)),
            false => Err(earlier.differs(Difference::Creation)),
        }
    }
}
