//! Stops a payment that may repeat one whose idempotency key it cannot compute.
//!
//! A payment that seals the text of its key publishes a keyed hash. Without the secret that made it, a client can only
//! see that the payer has paid the same recipient the same amount, and has sealed a field.

use std::collections::BTreeSet;

use cairn_api_types::Output;
use cairn_seal::free_form;

use super::{Transfer, payment::Payment};
use crate::{
    Client, Condition, ErrorCode, PublicKey, Query, Result, SigningKey, TermsError, TransactionId,
    terms::value_of,
};

/// So many of a recipient's last outputs of an asset are read. It is the largest page.
const RECEIPTS_MAX: u64 = 1000;

#[doc(hidden)]
impl Client {
    /// The last outputs of an asset that a key has got, the newest first. A node without the old blocks or the search index
    /// lists only unspent ones.
    pub fn last_received(&self, owner: &PublicKey, asset: &TransactionId) -> Result<Vec<Output>> {
        let query = Query::new().owner(owner).asset(asset).sort("-height").page_size(RECEIPTS_MAX);
        let first_page = |query: Query| self.outputs(query).next().transpose();
        let page = match first_page(query.clone()) {
            Err(error)
                if error.needs_blocks()
                    || error.is_store_unavailable()
                    || error.code() == Some(&ErrorCode::SearchOff) =>
            {
                first_page(query.spent(false))
            }
            page => page,
        };
        Ok(page?.map(|page| page.items).unwrap_or_default())
    }
}

#[doc(hidden)]
impl Transfer {
    /// The caller has compared it with the payments that its recipient has got.
    pub fn reviewed(self) -> Self {
        Self { is_reviewed: true, ..self }
    }
}

impl Payment {
    /// Fails if it has a caller's idempotency key, `payer` is missing or lacks a former key, and the ledger has a payment
    /// that may have that key in a concealed form.
    pub(crate) fn check_lookalikes(
        &self,
        client: &Client,
        payer: Option<&SigningKey>,
    ) -> Result<()> {
        if self.transfer.has_idempotency_key() {
            self.check_named_lookalikes(client, payer)?;
        }
        Ok(())
    }

    /// The same for a payment that has the key of its request.
    pub(crate) fn check_named_lookalikes(
        &self,
        client: &Client,
        payer: Option<&SigningKey>,
    ) -> Result<()> {
        let transfer = &self.transfer;
        let first = transfer.shares.first();
        let recipient = first.map(|share| &share.condition).or(transfer.everything.as_ref());
        let recipient = recipient.map(Condition::keys).unwrap_or_default();
        let Some(owner) = recipient.first() else { return Ok(()) };
        // The ledger itself limits refunds and the uses of an allowance.
        let is_limited = transfer.reverses.is_some() || transfer.terms.allowance.is_some();
        if transfer.is_reviewed
            || is_limited
            || payer.map_or(Ok(false), |payer| client.has_former_keys(payer))?
        {
            return Ok(());
        }
        let owners = BTreeSet::from_iter(recipient.iter().map(ToString::to_string));
        let amount = first.map(|share| share.amount.to_string());
        let is_alike = |output: &Output| {
            amount.as_ref().is_none_or(|amount| *amount == output.amount)
                && BTreeSet::from_iter(output.public_keys.iter().cloned()) == owners
                && output.metadata.as_ref().is_some_and(|it| self.may_be_concealed_in(it.get()))
        };
        let height = client.current_height()?;
        let Some(alike) = client.last_received(owner, &self.asset)?.into_iter().find(is_alike)
        else {
            return Ok(());
        };
        // A repetition that finds its key pays nothing.
        if self.earlier(client, height, payer)?.is_some() {
            return Ok(());
        }
        Err(TermsError::MayBePaid(alike.output.transaction_id).into())
    }

    /// Whether the metadata of another payment has an idempotency key of its payer, and seals a field that it does not.
    fn may_be_concealed_in(&self, other: &str) -> bool {
        let Ok(metadata) = value_of("metadata", other) else { return false };
        let payer = || metadata.get("$cairn")?.get("idempotency")?.get("payer")?.as_str();
        payer() == Some(self.owners[0].to_string().as_str())
            && !self.protection.seals_as_much(&self.metadata, &free_form("null", other))
    }
}
