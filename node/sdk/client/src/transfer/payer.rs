//! Chooses outputs, signs and sends, until the payment is made once.

use cairn_base::clock;
use cairn_ledger::{
    json::Strictness,
    transaction::{
        self,
        build::{self, Spend},
    },
};

use super::{
    Transfer,
    attempt::{Attempt, attempt},
    payment::Payment,
    selection::{Selection, change, merges, too_many},
    wallet::Wallet,
};
use crate::{
    Client, Error, ErrorCode, Fault, Height, Notice, Parsed, PaymentError, Protection, PublicKey,
    Repeatable, Result, Sent, Share, Signed, SigningKey, TransactionId, Unspent, Wait,
    idempotency::Earlier, sealing::Salting, unspent::sum,
};

/// How often a payment chooses its outputs. Each time another payment of the same owner was committed.
const CHOICES_MAX: usize = 1000;

impl Client {
    /// Pays once, also while other threads or programs pay with the same keys. The rest of the spent
    /// outputs returns to their owners. Two equal calls are two payments, unless they have an
    /// idempotency key.
    ///
    /// # Errors
    /// The payment can be in the ledger only after [`Error::OutcomeUnknown`].
    pub fn transfer(&self, transfer: &Transfer, keys: &[&SigningKey]) -> Result<Sent> {
        let public: Vec<PublicKey> = keys.iter().map(|key| key.public()).collect();
        let transfer = &distinct(transfer, keys);
        let mut payer = Payer::new(self, transfer, (keys, &public))?;
        for _ in 0..CHOICES_MAX {
            if let Some(earlier) = payer.earlier()? {
                return Ok(earlier.sent);
            }
            match payer.pay(transfer.wait) {
                Ok(Some(sent)) => return Ok(sent),
                Ok(None) => {}
                Err(error) => return payer.earlier_despite(error).map(|earlier| earlier.sent),
            }
        }
        Err(PaymentError::Contended(CHOICES_MAX).into())
    }

    /// Chooses outputs and signs a transfer, and sends nothing. It reserves nothing either: until
    /// that transfer is committed, another call chooses the same outputs.
    ///
    /// # Errors
    /// [`PaymentError::TooManyOutputs`] where [`Client::transfer`] would merge outputs first.
    pub fn sign_transfer(&self, transfer: &Transfer, keys: &[&SigningKey]) -> Result<Signed> {
        let public: Vec<PublicKey> = keys.iter().map(|key| key.public()).collect();
        let transfer = &distinct(transfer, keys);
        let payer = Payer::new(self, transfer, (keys, &public))?;
        if let Some(earlier) = payer.earlier()? {
            return Ok(earlier.signed());
        }
        let signed = payer.choose().and_then(|choice| match choice {
            Choice::Spend(spent) => payer.sign_payment(&spent),
            Choice::Merge(outputs) => Err(too_many(&outputs, payer.payment.room())),
        });
        match signed {
            Ok(signed) => Ok(Signed { bytes: signed.bytes().to_vec(), is_committed: false }),
            Err(error) => payer.earlier_despite(error).map(Earlier::signed),
        }
    }
}

/// The state of one call.
struct Payer<'a> {
    wallet: Wallet<'a>,
    keys: &'a [&'a SigningKey],
    payment: Payment<'a>,
    /// The next choice must see the blocks up to this height.
    height: Height,
    /// Its transactions so far, merges included.
    sent: Vec<Parsed>,
    /// Its payments that a validator has called refused.
    lost: Vec<TransactionId>,
}

/// The outputs that cover the amount.
enum Choice {
    /// They fit into one transaction.
    Spend(Vec<Unspent>),
    /// They have to be merged first.
    Merge(Vec<Unspent>),
}

impl<'a> Payer<'a> {
    fn new(
        client: &'a Client,
        transfer: &'a Transfer,
        (keys, public): (&'a [&'a SigningKey], &'a [PublicKey]),
    ) -> Result<Self> {
        let payment = Payment::of(transfer, client, public)?.signed_by(keys[0]);
        let wallet = Wallet { client, keys: public, asset: payment.asset };
        Ok(Self { wallet, keys, payment, height: Height(0), sent: Vec::new(), lost: Vec::new() })
    }

    fn earlier(&self) -> Result<Option<Earlier>> {
        let (Payment { key, named, protection, .. }, client) = (&self.payment, self.wallet.client);
        if key.is_none() && !named.is_empty() && protection.salting == Salting::On {
            return client.repeated(&self.repeatable(&self.wallet.named(named)?)?, protection);
        }
        self.payment.earlier(client, self.height)
    }

    /// Another call with the same idempotency key may have caused the error by spending the outputs.
    fn earlier_despite(&self, error: Error) -> Result<Earlier> {
        self.earlier().ok().flatten().ok_or(error)
    }

    /// Chooses outputs and pays. `None` if it has to choose again.
    fn pay(&mut self, wait: Wait) -> Result<Option<Sent>> {
        let transfer = match self.choose()? {
            Choice::Spend(spent) => self.sign_payment(&spent)?,
            Choice::Merge(outputs) => return self.merge(&outputs).map(|()| None),
        };
        if !self.payment.named.is_empty() {
            return self.wallet.client.send(transfer.bytes(), wait).map(Some);
        }
        match attempt(self.wallet.client, &transfer, wait, &self.sent)? {
            Attempt::Sent(sent) => Ok(Some(sent)),
            Attempt::Lost(height) => {
                self.height = self.height.max(height);
                self.lost.push(transfer.id());
                self.sent.push(transfer);
                Ok(None)
            }
        }
    }

    fn choose(&self) -> Result<Choice> {
        if !self.payment.named.is_empty() {
            return self.wallet.named(self.payment.named).map(Choice::Spend);
        }
        let (client, amount, room) = (self.wallet.client, self.payment.amount, self.payment.room());
        let mut held = self.wallet.holdings(amount, room, self.height)?;
        let makers = held.own.iter().chain(&held.shared).map(|it| it.spend.output.transaction);
        if let Some(id) = makers.into_iter().find(|id| self.lost.contains(id)) {
            return Err(Error::invalid(client.url(), Fault::ChangeOfRefused(id)).leaves_unknown(id));
        }
        if !self.lost.is_empty() && self.keys.len() == 1 {
            // Payments at the same moment then begin at different outputs.
            let first = usize::from_le_bytes(clock::random()) % held.own.len().max(1);
            held.own.rotate_left(first);
        }
        match held.select(amount, room) {
            Selection::Short => Err(self.wallet.short(&held, amount)),
            Selection::TooMany(spent) => Ok(Choice::Merge(spent)),
            Selection::Fits(spent) => {
                if amount.is_none() && !held.locked.is_empty() {
                    client.notify(&Notice::JointAmountStays(sum(&held.locked)));
                }
                if amount.is_none() && held.in_escrow > 0 {
                    client.notify(&Notice::EscrowedAmountStays(held.in_escrow));
                }
                let shared: Vec<_> =
                    spent.iter().filter(|it| held.shared.contains(it)).cloned().collect();
                if !shared.is_empty() {
                    client.notify(&Notice::SpendsSharedAmount(sum(&shared)));
                }
                self.wallet.confirm(spent).map(Choice::Spend)
            }
        }
    }

    /// Turns many outputs into few of the same owners, so that the payment is one transaction.
    fn merge(&mut self, outputs: &[Unspent]) -> Result<()> {
        let merges = merges(outputs.to_vec());
        if merges.is_empty() {
            return Err(too_many(outputs, self.payment.room()));
        }
        self.wallet.client.notify(&Notice::Merging(outputs.len()));
        let Wallet { client, asset, .. } = self.wallet;
        let given = self.payment.transfer.for_merges()?;
        let (metadata, protection) = match &given {
            Some((text, seals)) => (text.as_str(), client.protection_for(&asset, text, seals)?),
            None => ("null", Protection::default()),
        };
        for listed in merges {
            let spent = self.wallet.confirm(listed)?;
            let outcome = match self.send_merge(metadata, &protection, &spent) {
                // The class of the asset asks for metadata in every transaction.
                Err(error) if given.is_none() && error.code() == Some(&ErrorCode::ClassSchema) => {
                    let (metadata, seals) =
                        client.blank_metadata(&asset, &self.payment.transfer.seals)?;
                    self.send_merge(
                        &metadata,
                        &client.protection_for(&asset, &metadata, &seals)?,
                        &spent,
                    )
                }
                outcome => outcome,
            };
            let height = match outcome.map_err(PaymentError::MergeFailed)? {
                Attempt::Sent(sent) => sent.height.unwrap_or(Height(0)),
                Attempt::Lost(height) => height,
            };
            self.height = self.height.max(height);
        }
        Ok(())
    }

    fn send_merge(
        &mut self,
        metadata: &str,
        protection: &Protection,
        spent: &[Unspent],
    ) -> Result<Attempt> {
        let spends: Vec<Spend> = spent.iter().map(|it| it.spend.clone()).collect();
        let merge = self.sign(metadata, protection, &spends, &change(spent, 0))?;
        let outcome = attempt(self.wallet.client, &merge, Wait::Committed, &self.sent);
        self.sent.push(merge);
        outcome
    }

    fn sign_payment(&self, spent: &[Unspent]) -> Result<Parsed> {
        if !self.payment.named.is_empty() {
            return parsed(self.repeatable(spent)?.signed);
        }
        let (spends, shares) = self.payment.paid_by(spent)?;
        self.sign(&self.payment.metadata, &self.payment.protection, &spends, &shares)
    }

    /// Named outputs name the payment, so the same call gives the same transaction.
    fn repeatable(&self, spent: &[Unspent]) -> Result<Repeatable> {
        let (spends, shares) = self.payment.paid_by(spent)?;
        let draft = build::prepare(self.payment.asset, &self.payment.metadata, &spends, &shares);
        self.payment.protection.repeatable(&draft.map_err(PaymentError::Build)?, self.keys, 0)
    }

    /// Each signing gives another id, so that equal payments are two.
    fn sign(
        &self,
        metadata: &str,
        protection: &Protection,
        spends: &[Spend],
        shares: &[Share],
    ) -> Result<Parsed> {
        let fresh: Vec<_> = self.keys.iter().map(|key| key.with_entropy(clock::random())).collect();
        let fresh: Vec<&SigningKey> = fresh.iter().collect();
        let draft = build::prepare(self.payment.asset, metadata, spends, shares)
            .map_err(PaymentError::Build)?;
        let mut prepared = protection.apply(draft, self.payment.comparer)?;
        prepared.try_sign(&fresh)?;
        parsed(prepared.signed().ok_or(PaymentError::SignatureMissing)?)
    }
}

/// An external key cannot tell equal payments apart by their signatures, so they get random idempotency keys.
fn distinct(transfer: &Transfer, keys: &[&SigningKey]) -> Transfer {
    let has_name = transfer.has_idempotency_key() || !transfer.named.is_empty();
    match !has_name && keys.iter().any(|key| key.is_external()) {
        true => transfer.clone().idempotency_key(crate::idempotency::random_name()),
        false => transfer.clone(),
    }
}

fn parsed(signed: Vec<u8>) -> Result<Parsed> {
    transaction::parse(signed.into(), Strictness::Strict).map_err(Error::refused)
}
