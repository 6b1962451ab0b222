//! A transfer whose fields agree, and the outputs of its transaction.

use cairn_ledger::{
    idempotency::IdempotencyKey,
    limits::AMOUNT_MAX,
    transaction::{Output, build::Spend},
};

use super::{
    Transfer,
    selection::{Room, change},
};
use crate::{
    Client, Difference, Height, Operation, OutputReference, PaymentError, Protection, PublicKey,
    Result, Share, SigningKey, TransactionId, Unspent,
    idempotency::{Earlier, key_of, random_key},
    sending::checked_metadata,
    terms::check_future,
    unspent::sum,
};

/// A transfer whose fields agree.
pub(super) struct Payment<'a> {
    pub(super) transfer: &'a Transfer,
    pub(super) asset: TransactionId,
    /// The total; `None` for everything.
    pub(super) amount: Option<u64>,
    /// The outputs that the transfer names.
    pub(super) named: &'a [OutputReference],
    /// With the terms and the idempotency key.
    pub(super) metadata: String,
    pub(super) key: Option<IdempotencyKey>,
    pub(super) protection: Protection,
    /// The payer, if the payment has a name: see [`Protection::apply`].
    pub(super) comparer: Option<&'a SigningKey>,
}

impl<'a> Payment<'a> {
    pub(super) fn of(transfer: &'a Transfer, client: &Client, keys: &[PublicKey]) -> Result<Self> {
        let payer = *keys.first().ok_or(PaymentError::NoKey)?;
        let (amount, named) = (total(transfer)?, &transfer.named[..]);
        if let Some(at) = (1..named.len()).find(|at| named[..*at].contains(&named[*at])) {
            return Err(PaymentError::NamedTwice(named[at]).into());
        }
        transfer.for_merges()?;
        let metadata =
            &client.with_terms(checked_metadata(&transfer.metadata)?, &transfer.terms)?;
        let key = key_of(client, payer, transfer.idempotency_key.as_deref())?;
        // Equal payments with one deadline would have one body, which the ledger commits once.
        let needs_key = transfer.terms.until.is_some() && named.is_empty();
        let key = key.or_else(|| needs_key.then(|| random_key(payer)));
        // A transaction does not show that its amount was everything, or all of some outputs.
        let outputs = named.iter().map(|it| format!(" {}:{}", it.transaction, it.index));
        let request =
            amount.is_none().then(|| format!("everything{}", outputs.collect::<String>()));
        let metadata = key
            .map_or_else(|| metadata.to_owned(), |key| key.add_with(request.as_deref(), metadata));
        let asset = transfer.asset;
        let protection = client.protection_for(&asset, &metadata, &transfer.seals)?;
        Ok(Self { transfer, asset, amount, named, metadata, key, protection, comparer: None })
    }

    /// The same with the payer's private key, by which a repetition compares sealed values.
    pub(super) fn signed_by(self, payer: &'a SigningKey) -> Self {
        Self { comparer: self.transfer.has_idempotency_key().then_some(payer), ..self }
    }

    /// The room for its inputs.
    pub(super) fn room(&self) -> Room {
        let owners = self.shares(1).into_iter().map(|share| share.condition.keys().len());
        Room::beside(self.metadata.len() + self.protection.growth(&self.metadata), owners.sum())
    }

    /// The inputs and the outputs of its transaction.
    pub(super) fn paid_by(&self, spent: &[Unspent]) -> Result<(Vec<Spend>, Vec<Share>)> {
        self.transfer.terms.escrow.iter().try_for_each(|escrow| check_future(escrow.until))?;
        let held = sum(spent);
        let amount = self.amount.unwrap_or(held);
        if held < amount {
            return Err(PaymentError::NamedInsufficient { held, amount }.into());
        }
        if let Some(IdempotencyKey { payer, .. }) = &self.key
            && !spent.iter().any(|output| output.spend.owners.contains(payer))
        {
            return Err(PaymentError::PayerOwnsNothing(*payer).into());
        }
        let spends = spent.iter().map(|output| output.spend.clone()).collect();
        Ok((spends, [self.shares(amount), change(spent, amount)].concat()))
    }

    /// The outputs for the recipients. `everything` is the amount if the transfer names none.
    fn shares(&self, everything: u64) -> Vec<Share> {
        match self.transfer.everything.clone() {
            Some(condition) => vec![Share { amount: everything, condition }],
            None => self.transfer.shares.clone(),
        }
    }

    /// The committed transaction of its idempotency key. Fails if that is another payment.
    pub(super) fn earlier(&self, client: &Client, min_height: Height) -> Result<Option<Earlier>> {
        let Some(key) = &self.key else { return Ok(None) };
        let Some(earlier) = Earlier::find(client, key, min_height)? else { return Ok(None) };
        let (transaction, outputs) = (&earlier.transaction, earlier.transaction.outputs());
        if transaction.operation() != Operation::Transfer || transaction.asset() != self.asset {
            return Err(earlier.differs(Difference::Asset));
        }
        let mut rest: Vec<&Output> = outputs.iter().collect();
        let is_paid = self.shares(outputs.iter().map(|it| it.amount).sum()).iter().all(|share| {
            let is_it = |it: &&Output| it.amount == share.amount && it.condition == share.condition;
            rest.iter().position(is_it).map(|at| rest.remove(at)).is_some()
        });
        let is_change = |output: &&Output| {
            transaction.inputs().iter().any(|it| it.fulfils == output.condition.fingerprint())
        };
        if !is_paid || !rest.iter().all(is_change) {
            return Err(earlier.differs(Difference::Recipients));
        }
        let draft = cairn_seal::free_form("null", &self.metadata);
        if !earlier.has_content(client, &draft, self.comparer) {
            return Err(earlier.differs(Difference::Metadata));
        }
        earlier.with_readers(&draft, &self.protection).map(Some)
    }
}

/// The total amount to transfer, or `None` for everything that is available.
pub(crate) fn total(transfer: &Transfer) -> Result<Option<u64>> {
    match (&transfer.everything, &transfer.shares[..]) {
        (Some(_), []) => Ok(None),
        (Some(_), _) => Err(PaymentError::EverythingAndMore.into()),
        (None, []) => Err(PaymentError::NoRecipient.into()),
        (None, shares) => {
            let sum = shares.iter().try_fold(0_u64, |sum, share| sum.checked_add(share.amount));
            Ok(Some(sum.filter(|sum| *sum <= AMOUNT_MAX).ok_or(PaymentError::AmountTooLarge)?))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Condition, SigningKey};

    #[test]
    fn the_total_is_the_sum_of_amounts_or_everything() {
        let key = SigningKey::from_seed([3; 32]).public();
        let nothing = || Transfer::of(TransactionId([1; 32]));
        let everything = || nothing().everything_to(Condition::Ed25519(key));
        #[rustfmt::skip]
        let table = [
            (everything(),                              Some(None),    "all of it"),
            (nothing().to(key, 3).to(key, 2),           Some(Some(5)), "each says how much"),
            (nothing(),                                 None,          "no recipient"),
            (everything().to(key, 1),                   None,          "who gets what?"),
            (nothing().to(key, AMOUNT_MAX).to(key, 1),  None,          "more than there can be"),
            (nothing().to(key, u64::MAX).to(key, 2),    None,          "the sum overflows"),
        ];
        for (transfer, expected, why) in table {
            assert_eq!(total(&transfer).ok(), expected, "{why}");
        }
    }
}
