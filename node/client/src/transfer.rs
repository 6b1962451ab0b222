//! Transfers: each call pays once. It chooses unspent outputs, and chooses again if another payment has
//! spent them first.

mod attempt;
mod payer;
mod payment;
mod prepare;
mod selection;
mod wallet;

use std::fmt::Display;

use crate::{Condition, OutputReference, PublicKey, Share, TransactionId, Wait};

/// A payment, for [`crate::Client::transfer`]: who gets what, whichever outputs pay for it.
#[derive(Clone, Debug)]
#[must_use]
pub struct Transfer {
    asset: TransactionId,
    shares: Vec<Share>,
    /// The recipient of everything.
    everything: Option<Condition>,
    named: Vec<OutputReference>,
    metadata: String,
    idempotency_key: Option<String>,
    wait: Wait,
}

impl Transfer {
    /// A transfer of this asset. [`Transfer::to`] adds its recipients.
    pub fn of(asset: TransactionId) -> Self {
        Self {
            asset,
            shares: Vec::new(),
            everything: None,
            named: Vec::new(),
            metadata: "null".to_owned(),
            idempotency_key: None,
            wait: Wait::Committed,
        }
    }

    /// Adds a recipient.
    pub fn to(self, owner: PublicKey, amount: u64) -> Self {
        self.share(Share::to(owner, amount))
    }

    /// Adds an output with any condition, such as two of three keys.
    pub fn share(mut self, share: Share) -> Self {
        self.shares.push(share);
        self
    }

    /// Gives all that the keys can spend, or all of the named outputs, to the only recipient.
    pub fn everything_to(self, owners: Condition) -> Self {
        Self { everything: Some(owners), ..self }
    }

    /// Spends exactly the outputs that are named so; the amount is taken from them in their order.
    /// The same transfer then is the same transaction, so the call can be repeated.
    pub fn spend(mut self, output: OutputReference) -> Self {
        self.named.push(output);
        self
    }

    /// The metadata of the transaction: a JSON object, as a `serde_json::Value` or as text.
    pub fn metadata(self, metadata: impl Display) -> Self {
        Self { metadata: metadata.to_string(), ..self }
    }

    /// Names the payment, for example by the number of an invoice. The ledger commits one transaction
    /// for each payer and name, so the call can be repeated after any error. The payer is the first
    /// key. The ledger holds the SHA-256 of the text, so anyone can test a guess. It needs protocol 3.
    pub fn idempotency_key(self, text: impl Into<String>) -> Self {
        Self { idempotency_key: Some(text.into()), ..self }
    }

    /// The state that the call waits for. The default is [`Wait::Committed`].
    pub fn wait(self, wait: Wait) -> Self {
        Self { wait, ..self }
    }
}
