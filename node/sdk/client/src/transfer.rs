//! Transfers: each call pays once. It chooses unspent outputs, and chooses again if another payment has
//! spent them first.
//!
//! `calls` makes a transfer a request of [`crate::writes`]. The rest builds its transaction: `payment` has the fields,
//! `wallet` and `selection` choose the outputs, and `merger` reshapes them. `attempt` finds the outcome of one
//! transaction, and `payer` pays without a queue.

pub(crate) mod attempt;
mod calls;
mod lookalike;
pub(crate) mod merger;
pub(crate) mod payer;
pub(crate) mod payment;
mod prepare;
pub(crate) mod selection;
mod taken;
pub(crate) mod wallet;

use std::fmt::Display;

use cairn_ledger::terms::{Escrow, File, Terms};

pub(crate) use self::{
    payment::total, selection::covering, taken::TakenOutputs, wallet::output_of,
};
use crate::{
    Client, Condition, OutputReference, PublicKey, Seals, Share, SigningKey, TransactionId, Wait,
};

/// A payment, for [`crate::Client::transfer`]: who gets what, whichever outputs pay for it.
#[derive(Clone, Debug)]
#[must_use]
pub struct Transfer {
    pub(crate) asset: TransactionId,
    pub(crate) shares: Vec<Share>,
    /// The recipient of everything.
    pub(crate) everything: Option<Condition>,
    pub(crate) named: Vec<OutputReference>,
    pub(crate) metadata: String,
    pub(crate) merge_metadata: String,
    pub(crate) seals: Seals,
    pub(crate) terms: Terms,
    pub(crate) idempotency_key: Option<String>,
    /// The keyed hash of a [`crate::NamedRequest`].
    pub(crate) request: Option<String>,
    /// The same by the payer's former keys.
    pub(crate) former_requests: Vec<String>,
    /// The payment that it pays back. Without `repays` it is the term `reverses`.
    pub(crate) reverses: Option<TransactionId>,
    pub(crate) repays: Option<cairn_ledger::refund::Refund>,
    /// See [`Self::reviewed`].
    is_reviewed: bool,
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
            merge_metadata: "null".to_owned(),
            seals: Seals::default(),
            terms: Terms::default(),
            idempotency_key: None,
            request: None,
            former_requests: Vec::new(),
            reverses: None,
            repays: None,
            is_reviewed: false,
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

    /// Takes an amount out of circulation for ever. The retired output lists `owner`.
    pub fn retire(mut self, owner: PublicKey, amount: u64) -> Self {
        if let Some(share) = self.terms.retire.map(|at| &mut self.shares[at as usize]) {
            share.amount = share.amount.saturating_add(amount);
            return self;
        }
        self.terms.retire = Some(self.shares.len() as u32);
        self.to(owner, amount)
    }

    /// Adds an output that `receiver` can claim before `until`, in milliseconds since 1970, and that `sender`
    /// can take back from then on: see [`crate::Escrowed`].
    pub fn escrow(
        mut self,
        sender: PublicKey,
        receiver: PublicKey,
        amount: u64,
        until: u64,
    ) -> Self {
        self.terms.escrow.push(Escrow { output: self.shares.len() as u32, receiver, until });
        self.share(Share { amount, condition: Condition::all_of(&[receiver, sender]) })
    }

    /// A deadline, in milliseconds since 1970: only a block with an earlier time commits the transfer.
    pub fn until(mut self, unix_ms: u64) -> Self {
        self.terms.until = Some(unix_ms);
        self
    }

    /// Attaches a file by its hash: see [`crate::attachment`].
    pub fn attach(mut self, file: File) -> Self {
        self.terms.files.push(file);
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

    /// The metadata of the merges and moves that have to come first, for a class that requires some. An erasure of
    /// the payment leaves it. The seals of the payment apply to its fields of the same names.
    pub fn merge_metadata(self, metadata: impl Display) -> Self {
        Self { merge_metadata: metadata.to_string(), ..self }
    }

    /// Seals a field for the signing keys of its readers: see [`Seals::field`]. The signer is a reader only if it is named.
    pub fn seal(self, field: &str, readers: impl IntoIterator<Item = PublicKey>) -> Self {
        self.seals(Seals::default().field(field, readers))
    }

    /// The same for several fields.
    pub fn seals(self, seals: Seals) -> Self {
        Self { seals: self.seals.and(seals), ..self }
    }

    /// Names the payment, for example by the number of an invoice. The ledger commits one transaction
    /// for each payer and name, so the call can be repeated after any error. The payer is the first
    /// key. The ledger holds the SHA-256 of the text, so anyone can test a guess, unless the payment seals that text:
    /// it then holds a keyed hash.
    pub fn idempotency_key(self, text: impl Into<String>) -> Self {
        Self { idempotency_key: Some(text.into()), ..self }
    }

    /// All texts under which the ledger may have its idempotency key: that key first, and next its concealed form, if
    /// the payer's private key is at hand.
    pub(crate) fn key_forms(&self, client: &Client, payer: Option<&SigningKey>) -> Vec<String> {
        let texts = self.idempotency_key.iter();
        match payer {
            Some(payer) => texts.flat_map(|text| client.key_forms(payer, text)).collect(),
            None => texts.cloned().collect(),
        }
    }

    /// The same transfer with another id for its asset, such as that on a shard.
    pub(crate) fn with_asset(&self, asset: TransactionId) -> Self {
        Self { asset, ..self.clone() }
    }

    /// Whether it has an idempotency key.
    pub fn has_idempotency_key(&self) -> bool {
        self.idempotency_key.is_some()
    }

    /// The state that the call waits for. The default is [`Wait::Committed`].
    pub fn wait(self, wait: Wait) -> Self {
        Self { wait, ..self }
    }
}
