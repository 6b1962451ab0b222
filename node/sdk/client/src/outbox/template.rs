//! A transaction that lacks the parts which the database chooses: some terms, the inputs and the change.

use cairn_ledger::{
    json,
    transaction::build::{self, Spend},
};
use serde::Deserialize;
use serde_json::Value;

use super::OutboxError;
use crate::{
    OutputReference, PaymentError, Prepared, Protection, PublicKey, Result, Share, SigningKey,
    TransactionId,
    terms::{text_of, value_of},
};

pub(crate) struct Template<'a> {
    pub(crate) key: Option<&'a str>,
    pub(crate) content: Content<'a>,
    pub(crate) metadata: String,
    pub(crate) shares: Vec<Share>,
    /// It is applied last, so that the database sees the same template in a repeated call.
    pub(crate) protection: Protection,
}

pub(crate) enum Content<'a> {
    /// The data of a CREATE.
    Data(&'a str),
    /// The asset of a TRANSFER.
    Asset(TransactionId),
}

#[derive(Deserialize)]
struct ChosenOutput {
    transaction_id: TransactionId,
    output_index: u32,
}

impl Template<'_> {
    pub(super) fn text(&self, payer: PublicKey) -> Result<String> {
        Ok(String::from_utf8_lossy(&self.prepare(payer, &[])?.to_json()).into_owned())
    }

    pub(super) fn sign<E>(
        mut self,
        claim: &Value,
        key: &SigningKey,
    ) -> Result<Vec<u8>, OutboxError<E>> {
        let terms = claim["terms"].to_string();
        let mut metadata = value_of("metadata", &self.metadata)?;
        if let json::Value::Object(members) = &mut metadata
            && let Some((_, own)) = members.iter_mut().find(|(name, _)| name == "$cairn")
        {
            *own = value_of("terms", &terms)?;
        }
        self.metadata = text_of(&metadata);
        let change: u64 = serde_json::from_str(claim["change"].as_str().unwrap_or_default())?;
        self.shares.extend((change > 0).then(|| Share::to(key.public(), change)));
        let spends: Vec<_> = Vec::<ChosenOutput>::deserialize(&claim["inputs"])?
            .into_iter()
            .map(|it| OutputReference { transaction: it.transaction_id, index: it.output_index })
            .map(|output| Spend::of(key.public(), output))
            .collect();
        let mut prepared =
            self.protection.apply(self.prepare(key.public(), &spends)?, Some(key))?;
        prepared.try_sign(&[key]).map_err(crate::Error::Signer)?;
        Ok(prepared.signed().expect("the key owns every input"))
    }

    fn prepare(&self, payer: PublicKey, spends: &[Spend]) -> Result<Prepared> {
        let Self { metadata, shares, .. } = self;
        let built = match self.content {
            Content::Data(data) => build::prepare_create(data, metadata, shares, &[payer]),
            Content::Asset(asset) => build::prepare(asset, metadata, spends, shares),
        };
        Ok(built.map_err(PaymentError::Build)?)
    }
}
