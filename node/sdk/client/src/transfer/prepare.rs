//! A transfer that its owners sign apart.

use super::{
    Transfer,
    payment::Payment,
    selection::{Choice, Room, too_many},
    wallet::Wallet,
};
use crate::{
    Client, Difference, Error, Height, OutputReference, PaymentError, Prepared, PublicKey, Result,
    Sent, SigningKey, Unspent,
    idempotency::{Earlier, keys_of},
    outbox::{Content, Template},
    unspent::{can_spend, sum},
};

impl Client {
    /// Chooses outputs for a transfer that these owners sign on their own machines, with [`Prepared::sign`]. Two
    /// equal calls are two payments, unless they name their outputs or have an idempotency key. They
    /// choose as [`Client::sign_transfer`] does.
    ///
    /// # Errors
    /// [`PaymentError::OwnersAmbiguous`] if it is not known which owner gives how much.
    /// [`crate::SealingError::KeyNeedsSecret`] if it seals the text of its idempotency key.
    /// [`crate::TermsError::MayBePaid`] if an earlier payment may have done so.
    pub fn prepare_transfer(&self, transfer: &Transfer, owners: &[PublicKey]) -> Result<Prepared> {
        self.prepare_alone(transfer, owners, None)
    }

    /// The same with the private keys, which also find a payment that has sealed its idempotency key.
    #[doc(hidden)]
    pub fn prepare_own_transfer(
        &self,
        transfer: &Transfer,
        keys: &[&SigningKey],
    ) -> Result<Prepared> {
        let owners = Vec::from_iter(keys.iter().map(|key| key.public()));
        self.prepare_alone(transfer, &owners, keys.first().copied())
    }

    fn prepare_alone(
        &self,
        transfer: &Transfer,
        owners: &[PublicKey],
        payer: Option<&SigningKey>,
    ) -> Result<Prepared> {
        let mut payment = Payment::of(transfer, self, owners, payer)?;
        self.check_unpaid_elsewhere(
            transfer.asset,
            keys_of(owners[0], &transfer.key_forms(self, payer)),
        )?;
        payment.make_distinct()?;
        self.prepare_payment(&payment, payer)
    }

    /// The same for a member of a group, which its deadline or its salt makes distinct.
    pub(crate) fn prepare_member(&self, transfer: &Transfer, owner: PublicKey) -> Result<Prepared> {
        self.prepare_payment(&Payment::of(transfer, self, &[owner], None)?, None)
    }

    /// The same with the owner's private key.
    pub(crate) fn prepare_own_member(
        &self,
        transfer: &Transfer,
        owner: &SigningKey,
    ) -> Result<Prepared> {
        let payment = Payment::of(transfer, self, &[owner.public()], Some(owner))?;
        self.prepare_payment(&payment, Some(owner))
    }

    fn prepare_payment(&self, payment: &Payment, payer: Option<&SigningKey>) -> Result<Prepared> {
        if let Some(earlier) = payment.earlier(self, Height(0), None)? {
            return Err(PaymentError::AlreadyCommitted(earlier.transaction.id()).into());
        }
        payment.check_lookalikes(self, payer)?;
        let spent = payment.inputs(self, true, &[])?;
        let prepared = payment.prepare(&spent, false)?;
        self.note_taken(spent.iter().map(|it| it.spend.output));
        Ok(prepared)
    }

    /// The committed transaction of a transfer's idempotency key. Fails if that is another payment.
    pub(crate) fn earlier_transfer(
        &self,
        transfer: &Transfer,
        payer: &SigningKey,
    ) -> Result<Option<Sent>> {
        let payment = Payment::of(transfer, self, &[payer.public()], Some(payer))?;
        let earlier = payment.earlier(self, Height(0), None)?;
        Ok(earlier.map(|earlier| earlier.sent))
    }
}

impl Payment {
    /// Its named outputs, or else those of [`Wallet::choose_without`]. It merges nothing.
    pub(crate) fn inputs(
        &self,
        client: &Client,
        may_pool: bool,
        spent: &[OutputReference],
    ) -> Result<Vec<Unspent>> {
        let wallet = self.wallet(client);
        match &self.transfer.named[..] {
            [] => match wallet.choose_without(self.amount, self.room(), may_pool, spent)? {
                Choice::Spend(spent) => Ok(spent),
                Choice::Merge(outputs) => Err(too_many(&outputs, self.room())),
            },
            named => wallet.named(named),
        }
    }
}

impl Transfer {
    /// `None` unless it has an amount, and leaves the choice of outputs open. The outbox knows only one form of its key on
    /// one shard, so this fails if the ledger has the key otherwise.
    pub(crate) fn template(
        &self,
        client: &Client,
        payer: &SigningKey,
    ) -> Result<Option<Template<'_>>> {
        let forms = keys_of(payer.public(), &self.key_forms(client, Some(payer)));
        let mut payment = Payment::of(self, client, &[payer.public()], Some(payer))?;
        payment.check_lookalikes(client, Some(payer))?;
        for other in payment.other_keys.clone() {
            let Some(earlier) = Earlier::find(client, &other, Height(0))? else { continue };
            // The outbox compares it with the entry that has the plain form, or that of a former key.
            if other == forms[0] {
                payment = Payment::of_step(self.clone(), client, vec![payer.public()], None)?;
            } else if payment.key == Some(forms[0]) {
                return Err(earlier.differs(Difference::Metadata));
            } else {
                (payment.metadata, payment.key) = (payment.metadata_with(&other), Some(other));
            }
        }
        client.check_unpaid_elsewhere(self.asset, forms)?;
        let Payment { amount, metadata, protection, .. } = payment;
        let key = self.idempotency_key.as_deref();
        let content = Content::Asset(self.asset);
        let template = Template { key, content, metadata, shares: self.shares.clone(), protection };
        Ok((amount.is_some() && self.named.is_empty()).then_some(template))
    }
}

impl Wallet<'_> {
    /// Several owners spend what they hold together. What each holds alone is spent only if the amount is
    /// all that they have, because otherwise it is not known who gives how much. Without `may_pool` it is never
    /// spent, and each output has the first key as an owner.
    pub(crate) fn choose(&self, amount: Option<u64>, room: Room, may_pool: bool) -> Result<Choice> {
        self.choose_without(amount, room, may_pool, &[])
    }

    /// The same beside other members of a group, which spend some outputs.
    fn choose_without(
        &self,
        amount: Option<u64>,
        room: Room,
        may_pool: bool,
        spent: &[OutputReference],
    ) -> Result<Choice> {
        let owners = self.keys;
        let enough = amount.filter(|_| owners.len() == 1 && spent.is_empty());
        let mut held = self.holdings(enough, room, Height(0))?;
        held.own.retain(|output| !spent.contains(&output.spend.output));
        held.shared.retain(|output| !spent.contains(&output.spend.output));
        let mut alone: Vec<Unspent> = Vec::new();
        let is_all = amount == Some(sum(&held.own).saturating_add(sum(&held.shared)));
        if !may_pool {
            held.own.retain(|output| output.spend.owners.contains(&owners[0]));
            held.shared.retain(|output| output.spend.owners.contains(&owners[0]));
        }
        if owners.len() > 1 && !(may_pool && is_all) {
            let is_alone = |it: &mut Unspent| {
                owners.iter().any(|owner| can_spend(&it.spend.condition, &[*owner]))
            };
            alone.extend(
                held.own.extract_if(.., is_alone).chain(held.shared.extract_if(.., is_alone)),
            );
        }
        self.client.put_taken_last(&mut held.own);
        match self.select(&held, amount, room)? {
            Some(Choice::Spend(spent)) => self.confirm(spent).map(Choice::Spend),
            Some(merge @ Choice::Merge(_)) => Ok(merge),
            None if alone.is_empty() => Err(self.short(&held, amount)),
            None => Err(Error::from(PaymentError::OwnersAmbiguous {
                keys: owners.to_vec(),
                asset: self.asset,
                together: sum(&held.own).saturating_add(sum(&held.shared)),
                alone,
            })),
        }
    }
}
