//! Creates an asset.

use std::fmt::Display;

use cairn_base::clock;
use cairn_ledger::{idempotency::IdempotencyKey, transaction::build};

use crate::{
    Client, Difference, Height, PaymentError, PublicKey, Result, Sent, Share, Signed, SigningKey,
    Wait,
    idempotency::{Earlier, key_of},
    sending::{checked_metadata, has_members},
};

/// A new asset, for [`Client::create`].
#[derive(Clone, Debug)]
#[must_use]
pub struct Create {
    data: String,
    metadata: String,
    shares: Vec<Share>,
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
            idempotency_key: None,
            is_deterministic: false,
            wait: Wait::Committed,
        }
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

    /// Makes the same asset from the same fields each time. Otherwise each call makes a new one.
    pub fn deterministic(self) -> Self {
        Self { is_deterministic: true, ..self }
    }

    /// The state that the call waits for. The default is [`Wait::Committed`].
    pub fn wait(self, wait: Wait) -> Self {
        Self { wait, ..self }
    }
}

impl Client {
    /// Signs and sends a new asset. Its id is [`Sent::asset`].
    ///
    /// # Errors
    /// The asset can exist only after [`crate::Error::OutcomeUnknown`].
    pub fn create(&self, asset: &Create, issuer: &SigningKey) -> Result<Sent> {
        let creation = Creation::sign(self, asset, issuer)?;
        if let Some(earlier) = creation.earlier(self)? {
            return Ok(earlier.sent);
        }
        // Another call with the same key may be faster.
        self.send(&creation.transaction, asset.wait)
            .or_else(|error| creation.earlier(self).ok().flatten().map(|it| it.sent).ok_or(error))
    }

    /// Signs a new asset and does not send it. Only an idempotency key needs a validator.
    pub fn sign_create(&self, asset: &Create, issuer: &SigningKey) -> Result<Signed> {
        let creation = Creation::sign(self, asset, issuer)?;
        let earlier = creation.earlier(self)?.map(Earlier::signed);
        Ok(earlier.unwrap_or(Signed { bytes: creation.transaction, is_committed: false }))
    }
}

/// A signed asset, and its fields as they were signed.
struct Creation<'a> {
    transaction: Vec<u8>,
    data: &'a str,
    metadata: String,
    shares: Vec<Share>,
    key: Option<IdempotencyKey>,
}

impl<'a> Creation<'a> {
    fn sign(client: &Client, asset: &'a Create, issuer: &SigningKey) -> Result<Self> {
        has_members("data", &asset.data)?;
        let metadata = checked_metadata(&asset.metadata)?;
        let key = key_of(client, issuer.public(), asset.idempotency_key.as_deref())?;
        let metadata = key.map_or_else(|| metadata.to_owned(), |key| key.add_to(metadata));
        let shares = match asset.shares.is_empty() {
            true => vec![Share::to(issuer.public(), 1)],
            false => asset.shares.clone(),
        };
        let distinct = (!asset.is_deterministic).then(|| issuer.with_entropy(clock::random()));
        let issuer = distinct.as_ref().unwrap_or(issuer);
        let transaction =
            build::create(&asset.data, &metadata, &shares, issuer).map_err(PaymentError::Build)?;
        Ok(Self { transaction, data: &asset.data, metadata, shares, key })
    }

    /// The committed transaction of its idempotency key. Fails if that is another asset.
    fn earlier(&self, client: &Client) -> Result<Option<Earlier>> {
        let Some(key) = &self.key else { return Ok(None) };
        let Some(earlier) = Earlier::find(client, key, Height(0))? else { return Ok(None) };
        let outputs = earlier.transaction.outputs().iter().map(|it| (it.amount, &it.condition));
        let is_same = earlier.has(&["asset", "data"], self.data)
            && earlier.has(&["metadata"], &self.metadata)
            && outputs.eq(self.shares.iter().map(|it| (it.amount, &it.condition)));
        if is_same { Ok(Some(earlier)) } else { Err(earlier.differs(Difference::Creation)) }
    }
}
