//! Creates an asset, or issues more of one.

use std::fmt::Display;

use cairn_base::clock;
use cairn_ledger::{
    idempotency::IdempotencyKey,
    terms::{File, Subject, Terms},
    transaction::build,
};

use crate::{
    Client, Difference, Height, PaymentError, Prepared, PublicKey, Result, Sent, Share, Signed,
    SigningKey, TermsError, TransactionId, Wait,
    idempotency::{Earlier, key_of, random_key},
    outbox::{Content, Template},
    sending::{checked_metadata, has_members},
};

/// A new asset, for [`Client::create`].
#[derive(Clone, Debug)]
#[must_use]
pub struct Create {
    data: String,
    metadata: String,
    shares: Vec<Share>,
    class: Option<String>,
    /// Without the class, whose version is read at each call.
    terms: Terms,
    idempotency_key: Option<String>,
    is_deterministic: bool,
    wait: Wait,
}

impl Create {
    /// An asset with this data: a JSON object, as a `serde_json::Value` or as text. Without
    /// [`Create::to`] it has one share, which the issuer owns.
    pub fn new(data: impl Display) -> Self {
        Self {
            data: data.to_string(),
            metadata: "null".to_owned(),
            shares: Vec::new(),
            class: None,
            terms: Terms::default(),
            idempotency_key: None,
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

    /// Names the creation, so that the call can be repeated: see [`crate::Transfer::idempotency_key`].
    pub fn idempotency_key(self, text: impl Into<String>) -> Self {
        Self { idempotency_key: Some(text.into()), ..self }
    }

    /// Whether it has an idempotency key.
    pub fn has_idempotency_key(&self) -> bool {
        self.idempotency_key.is_some()
    }

    /// Makes the same asset from the same fields each time. Otherwise each call makes a new one.
    pub fn deterministic(self) -> Self {
        Self { is_deterministic: true, ..self }
    }

    /// The state that the call waits for. The default is [`Wait::Committed`].
    pub fn wait(self, wait: Wait) -> Self {
        Self { wait, ..self }
    }

    pub(crate) fn template(&self, client: &Client, issuer: PublicKey) -> Result<Template<'_>> {
        let Creation { metadata, shares, .. } = Creation::of(client, self, issuer)?;
        let key = self.idempotency_key.as_deref();
        Ok(Template { key, content: Content::Data(&self.data), metadata, shares })
    }
}

impl Client {
    /// Signs and sends a new asset. Its id is [`Sent::asset`].
    ///
    /// # Errors
    /// The asset can exist only after [`crate::Error::OutcomeUnknown`].
    pub fn create(&self, asset: &Create, issuer: &SigningKey) -> Result<Sent> {
        let creation = Creation::of(self, asset, issuer.public())?;
        if let Some(earlier) = creation.earlier(self)? {
            return Ok(earlier.sent);
        }
        // Another call with the same key may be faster.
        self.send(&creation.sign(issuer)?, asset.wait)
            .or_else(|error| creation.earlier(self).ok().flatten().map(|it| it.sent).ok_or(error))
    }

    /// Signs a new asset and does not send it. Only terms and an idempotency key need a validator.
    pub fn sign_create(&self, asset: &Create, issuer: &SigningKey) -> Result<Signed> {
        let creation = Creation::of(self, asset, issuer.public())?;
        match creation.earlier(self)? {
            Some(earlier) => Ok(earlier.signed()),
            None => Ok(Signed { bytes: creation.sign(issuer)?, is_committed: false }),
        }
    }

    /// A new asset without its signature, for [`Client::bind`] or [`Prepared::sign`].
    pub fn prepare_create(&self, asset: &Create, issuer: PublicKey) -> Result<Prepared> {
        let creation = Creation::of(self, asset, issuer)?;
        match creation.earlier(self)? {
            Some(earlier) => Err(PaymentError::AlreadyCommitted(earlier.sent.id).into()),
            None => creation.prepare(),
        }
    }

    /// The terms with the current version of the class.
    fn creation_terms(&self, asset: &Create) -> Result<Terms> {
        let class = match (asset.terms.issue, &asset.class) {
            (Some(id), _) => {
                self.chain_for_terms()?;
                let name = self.origin(&id)?.class.ok_or(TermsError::NoClass(id))?.name;
                let mut class = self.current_class(&name)?.reference();
                class.unique.clear();
                Some(class)
            }
            (None, Some(name)) => Some(self.current_class(name)?.reference()),
            (None, None) => None,
        };
        Ok(Terms { class, ..asset.terms.clone() })
    }
}

/// The fields of an asset as they are signed.
pub(crate) struct Creation<'a> {
    asset: &'a Create,
    issuer: PublicKey,
    metadata: String,
    shares: Vec<Share>,
    key: Option<IdempotencyKey>,
}

impl<'a> Creation<'a> {
    pub(crate) fn of(client: &Client, asset: &'a Create, issuer: PublicKey) -> Result<Self> {
        has_members("data", &asset.data)?;
        let metadata = checked_metadata(&asset.metadata)?.to_owned();
        let shares = match asset.shares.is_empty() {
            true => vec![Share::to(issuer, 1)],
            false => asset.shares.clone(),
        };
        let given = Self { asset, issuer, metadata, shares, key: None };
        let terms = client.creation_terms(asset)?;
        let metadata = client.with_terms(&given.metadata, &terms)?;
        // The ledger commits a body with terms once, whatever its signature is.
        let key = match key_of(client, issuer, asset.idempotency_key.as_deref())? {
            None if terms == Terms::default() => None,
            None if asset.is_deterministic => Some(given.key_of_fields()?),
            None => Some(random_key(issuer)),
            named => named,
        };
        let metadata = key.map(|key| key.add_to(&metadata)).unwrap_or(metadata);
        Ok(Self { metadata, key, ..given })
    }

    /// The same key for the same fields, also with another deadline or version of the class.
    fn key_of_fields(&self) -> Result<IdempotencyKey> {
        let terms = Terms { until: None, ..self.asset.terms.clone() };
        let terms = terms.add_to("null").map_err(PaymentError::Build)?;
        let class = self.asset.class.as_deref().unwrap_or("");
        let body = self.prepare()?.body_hash();
        Ok(IdempotencyKey::of_text(self.issuer, &format!("{class} {body} {terms}")))
    }

    pub(crate) fn prepare(&self) -> Result<Prepared> {
        let Self { asset, issuer, metadata, shares, .. } = self;
        Ok(build::prepare_create(&asset.data, metadata, shares, &[*issuer])
            .map_err(PaymentError::Build)?)
    }

    fn sign(&self, issuer: &SigningKey) -> Result<Vec<u8>> {
        let Self { asset, metadata, shares, .. } = self;
        let distinct = (!asset.is_deterministic).then(|| issuer.with_entropy(clock::random()));
        let issuer = distinct.as_ref().unwrap_or(issuer);
        Ok(build::create(&asset.data, metadata, shares, issuer).map_err(PaymentError::Build)?)
    }

    /// The committed transaction of its idempotency key. Fails if that is another asset.
    pub(crate) fn earlier(&self, client: &Client) -> Result<Option<Earlier>> {
        let Some(key) = &self.key else { return Ok(None) };
        let Some(earlier) = Earlier::find(client, key, Height(0))? else { return Ok(None) };
        let outputs = earlier.transaction.outputs().iter().map(|it| (it.amount, &it.condition));
        let is_same = earlier.has(&["asset", "data"], &self.asset.data)
            && earlier.has_metadata(&self.metadata)
            && outputs.eq(self.shares.iter().map(|it| (it.amount, &it.condition)));
        if is_same { Ok(Some(earlier)) } else { Err(earlier.differs(Difference::Creation)) }
    }
}
