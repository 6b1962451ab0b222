//! A transfer whose fields agree, and the outputs of its transaction.

use cairn_base::clock;
use cairn_ledger::{
    idempotency::IdempotencyKey,
    json::Strictness,
    limits::AMOUNT_MAX,
    register::RegisterTerms,
    terms::add_salt,
    transaction::{
        self, Output,
        build::{self, Spend},
    },
};
use cairn_seal::{free_form, has_data};

use super::{
    Transfer,
    selection::{Room, change},
    wallet::{Wallet, output_of},
};
use crate::{
    Client, Difference, Error, Height, Operation, Parsed, PaymentError, Prepared, Protection,
    PublicKey, Result, SealingError, Share, SigningKey, TransactionId, Unspent,
    idempotency::{Earlier, key_of, keys_of, random_key, random_name},
    ledger_time::check_future,
    sealing::Salting,
    sending::checked_metadata,
    unspent::sum,
    writes::{Account, RequestEnd, Term},
};

/// A transfer whose fields agree.
pub(crate) struct Payment {
    pub(crate) transfer: Transfer,
    pub(crate) asset: TransactionId,
    /// The keys that pay.
    pub(crate) owners: Vec<PublicKey>,
    /// The total; `None` for everything.
    pub(crate) amount: Option<u64>,
    /// With the terms and the idempotency key.
    pub(crate) metadata: String,
    /// Whether the metadata has anything that an erasure removes.
    pub(crate) has_data: bool,
    pub(crate) key: Option<IdempotencyKey>,
    /// The forms of the caller's key that it does not use. An earlier run may have.
    pub(crate) other_keys: Vec<IdempotencyKey>,
    /// Whether the key is random and was never sent, or is that of a request, which looks for it by itself.
    pub(crate) is_key_unsent: bool,
    /// The ledger's time if the transfer has an escrow, and otherwise 0.
    pub(crate) ledger_ms: u64,
    pub(crate) protection: Protection,
    /// That of its request.
    pub(crate) end: Option<RequestEnd>,
}

/// The parts of a transaction before it is salted, sealed and signed.
pub(crate) struct Draft<'a> {
    pub(crate) metadata: &'a str,
    pub(crate) spends: &'a [Spend],
    pub(crate) shares: &'a [Share],
}

impl Payment {
    /// A payment that its owners sign later. Only the private key of the `payer` gives the concealed form of its
    /// idempotency key, so a payment that would use that form fails without it.
    pub(crate) fn of(
        transfer: &Transfer,
        client: &Client,
        owners: &[PublicKey],
        payer: Option<&SigningKey>,
    ) -> Result<Self> {
        let name = transfer.idempotency_key.as_deref();
        let payment = Self::named(transfer.clone(), client, owners.to_vec(), payer, name, None)?;
        if payer.is_none() && payment.seals_its_key() {
            return Err(SealingError::KeyNeedsSecret.into());
        }
        Ok(payment)
    }

    /// A payment with the plain form of its idempotency key, or with the term of its request.
    pub(crate) fn of_step(
        transfer: Transfer,
        client: &Client,
        owners: Vec<PublicKey>,
        term: Option<&Term>,
    ) -> Result<Self> {
        let name = transfer.idempotency_key.clone();
        Self::named(transfer, client, owners, None, name.as_deref(), term)
    }

    /// A payment that these keys sign. An external key cannot tell equal payments apart by their signatures, so they
    /// get random idempotency keys.
    pub(crate) fn by(transfer: &Transfer, client: &Client, keys: &[&SigningKey]) -> Result<Self> {
        let owners = keys.iter().map(|key| key.public()).collect();
        let needs_name = transfer.named.is_empty() && keys.iter().any(|key| key.is_external());
        let name = transfer.idempotency_key.clone().or_else(|| needs_name.then(random_name));
        Self::named(transfer.clone(), client, owners, keys.first().copied(), name.as_deref(), None)
    }

    /// Whether the hash of its idempotency key would confirm a guess of a sealed value.
    fn seals_its_key(&self) -> bool {
        let text = self.transfer.idempotency_key.as_deref();
        text.is_some_and(|text| self.protection.seals_text(&self.metadata, text))
    }

    /// Its metadata with another form of its idempotency key.
    pub(super) fn metadata_with(&self, key: &IdempotencyKey) -> String {
        let member = |key: &IdempotencyKey| format!(r#""key":"{}""#, key.hash);
        self.metadata.replace(&member(self.key.as_ref().unwrap_or(key)), &member(key))
    }

    /// Adds random salt if only its signatures could tell it from another payment with the same inputs. Data gets salt
    /// anyway.
    pub(crate) fn make_distinct(&mut self) -> Result<()> {
        if self.key.is_none() && !self.has_data && self.transfer.named.is_empty() {
            self.metadata =
                add_salt(&self.metadata, clock::random()).map_err(PaymentError::Build)?;
        }
        Ok(())
    }

    fn named(
        transfer: Transfer,
        client: &Client,
        owners: Vec<PublicKey>,
        secret: Option<&SigningKey>,
        name: Option<&str>,
        term: Option<&Term>,
    ) -> Result<Self> {
        let payer = *owners.first().ok_or(PaymentError::NoKey)?;
        let amount = total(&transfer)?;
        let named = &transfer.named[..];
        if let Some(at) = (1..named.len()).find(|at| named[..*at].contains(&named[*at])) {
            return Err(PaymentError::NamedTwice(named[at]).into());
        }
        transfer.for_merges()?;
        let metadata = client.with_terms(checked_metadata(&transfer.metadata)?, &transfer.terms)?;
        let mut own = RegisterTerms::default();
        own.reverses = transfer.reverses.filter(|_| transfer.repays.is_none());
        own.repays = transfer.repays;
        let metadata = &own.add_to(&metadata).map_err(PaymentError::Build)?;
        let has_data = has_data(&free_form("null", metadata));
        let key = key_of(client, payer, name)?.or(term.map(|term| term.key));
        // Equal payments with one deadline would have one body, which the ledger commits once.
        let needs_key = transfer.terms.until.is_some() && named.is_empty();
        let key = key.or_else(|| needs_key.then(|| random_key(payer)));
        // A transaction does not show that its amount was everything, or all of some outputs.
        let outputs = named.iter().map(|it| format!(" {}:{}", it.transaction, it.index));
        let everything =
            amount.is_none().then(|| format!("everything{}", outputs.collect::<String>()));
        let request =
            term.map(|term| &term.request).or(transfer.request.as_ref()).cloned().or(everything);
        let metadata = key
            .map_or_else(|| metadata.to_owned(), |key| key.add_with(request.as_deref(), metadata));
        let forms = transfer.key_forms(client, secret);
        let protection = if has_data || !transfer.seals.is_empty() {
            let name = Some((payer, &forms[..]));
            client.protection_for_named(&transfer.asset, &metadata, &transfer.seals, name)?
        } else {
            Protection::default()
        };
        let has_escrow = !transfer.terms.escrow.is_empty();
        let mut payment = Self {
            ledger_ms: if has_escrow { client.ledger_time_ms()? } else { 0 },
            asset: transfer.asset,
            owners,
            amount,
            metadata,
            has_data,
            key,
            other_keys: keys_of(payer, forms.get(1..).unwrap_or_default()),
            is_key_unsent: !transfer.has_idempotency_key(),
            protection,
            end: None,
            transfer,
        };
        if let Some((plain, secret)) = key.zip(secret).filter(|_| payment.seals_its_key()) {
            client.check_former_keys(secret)?;
            let concealed = std::mem::replace(&mut payment.other_keys[0], plain);
            payment.metadata = payment.metadata_with(&concealed);
            payment.key = Some(concealed);
        }
        Ok(payment)
    }

    pub(crate) fn account(&self) -> Account {
        Account::new(self.asset, &self.owners)
    }

    pub(crate) fn wallet<'a>(&'a self, client: &'a Client) -> Wallet<'a> {
        Wallet { client, keys: &self.owners, asset: self.asset }
    }

    pub(crate) fn chained_amount(&self) -> Option<u64> {
        self.transfer.chained_amount()
    }

    /// Gives a payment of an amount a random idempotency key, unless it has one.
    pub(crate) fn draw_key(&mut self) {
        if self.key.is_none() {
            let key = random_key(self.owners[0]);
            self.metadata = key.add_to(&self.metadata);
            self.key = Some(key);
        }
    }

    pub(crate) fn note_sent(&mut self) {
        self.is_key_unsent = false;
    }

    /// Its own key comes first.
    pub(crate) fn keys_that_may_be_used(&self) -> impl Iterator<Item = &IdempotencyKey> {
        self.key.iter().filter(|_| !self.is_key_unsent).chain(&self.other_keys)
    }

    /// Signs it with outputs that it has not named. With `leaves_spare` its change becomes two halves.
    pub(crate) fn sign(
        &self,
        spent: &[Unspent],
        leaves_spare: bool,
        keys: &[&SigningKey],
    ) -> Result<Parsed> {
        let (spends, shares) = self.with_spare(spent, leaves_spare)?;
        let draft = Draft { metadata: &self.metadata, spends: &spends, shares: &shares };
        self.sign_draft(&draft, &self.protection, keys)
    }

    /// The same without signatures.
    pub(crate) fn prepare(&self, spent: &[Unspent], leaves_spare: bool) -> Result<Prepared> {
        let (spends, shares) = self.with_spare(spent, leaves_spare)?;
        let draft = build::prepare(self.asset, &self.metadata, &spends, &shares);
        self.protection.apply(draft.map_err(PaymentError::Build)?, None)
    }

    fn with_spare(
        &self,
        spent: &[Unspent],
        leaves_spare: bool,
    ) -> Result<(Vec<Spend>, Vec<Share>)> {
        let (spends, mut shares) = self.paid_by(spent)?;
        if leaves_spare && let Some(change) = shares.pop() {
            let spare = Share { amount: change.amount / 2, ..change.clone() };
            let kept = Share { amount: change.amount - spare.amount, ..change };
            shares.extend([spare, kept]);
        }
        Ok((spends, shares))
    }

    /// Each signing gives another id, so that equal payments are two.
    pub(crate) fn sign_draft(
        &self,
        &Draft { metadata, spends, shares }: &Draft<'_>,
        protection: &Protection,
        keys: &[&SigningKey],
    ) -> Result<Parsed> {
        RequestEnd::check(self.end.as_ref())?;
        let fresh: Vec<_> = keys.iter().map(|key| key.with_entropy(clock::random())).collect();
        let fresh: Vec<&SigningKey> = fresh.iter().collect();
        if matches!(keys, [key] if !key.is_external()) && protection.seals_nothing() {
            // The usual payment needs no `Prepared`, whose steps each parse the text again.
            let salted = match protection.salting {
                Salting::On => add_salt(metadata, clock::random()),
                Salting::Off => Ok(metadata.to_owned()),
            };
            let signed =
                salted.and_then(|it| build::transfer(self.asset, &it, spends, shares, &fresh));
            return parsed(signed.map_err(PaymentError::Build)?);
        }
        let draft = build::prepare(self.asset, metadata, spends, shares);
        let comparer = self.comparer(keys.first().copied());
        let mut prepared = protection.apply(draft.map_err(PaymentError::Build)?, comparer)?;
        prepared.try_sign(&fresh)?;
        parsed(prepared.signed().ok_or(PaymentError::SignatureMissing)?)
    }

    /// The change in its transaction, if that belongs to exactly these keys.
    pub(crate) fn change_in(&self, transaction: &Parsed) -> Option<Unspent> {
        let keys = &self.owners;
        let last = transaction.outputs().len().checked_sub(1)?;
        let is_change = self.amount.is_some() && last >= self.transfer.shares.len();
        let output = output_of(transaction, u32::try_from(last).ok()?, self.asset).ok()?;
        let owners = &output.spend.owners;
        let is_own =
            keys.iter().all(|it| owners.contains(it)) && owners.iter().all(|it| keys.contains(it));
        (is_change && is_own).then_some(output)
    }

    /// The payer's private key, if the payment has a name. A repetition compares sealed values by it.
    fn comparer<'k>(&self, payer: Option<&'k SigningKey>) -> Option<&'k SigningKey> {
        payer.filter(|_| self.transfer.has_idempotency_key())
    }

    pub(crate) fn has_room_for(&self, spent: &[Unspent]) -> bool {
        spent.len() == 1 || self.room().takes(spent) == spent.len()
    }

    /// The room for its inputs.
    pub(crate) fn room(&self) -> Room {
        let owners = self.shares(1).into_iter().map(|share| share.condition.keys().len());
        Room::beside(self.metadata.len() + self.protection.growth(&self.metadata), owners.sum())
    }

    /// The inputs and the outputs of its transaction.
    pub(crate) fn paid_by(&self, spent: &[Unspent]) -> Result<(Vec<Spend>, Vec<Share>)> {
        for escrow in &self.transfer.terms.escrow {
            check_future(escrow.until, self.ledger_ms)?;
        }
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
    pub(crate) fn earlier(
        &self,
        client: &Client,
        min_height: Height,
        payer: Option<&SigningKey>,
    ) -> Result<Option<Earlier>> {
        for key in self.keys_that_may_be_used() {
            if let Some(earlier) = Earlier::find(client, key, min_height)? {
                return self.same_as(earlier, client, payer).map(Some);
            }
        }
        Ok(None)
    }

    /// Fails unless the transaction of its idempotency key is this payment.
    pub(crate) fn same_as(
        &self,
        earlier: Earlier,
        client: &Client,
        payer: Option<&SigningKey>,
    ) -> Result<Earlier> {
        let transaction = &earlier.transaction;
        let outputs = earlier.transaction.outputs();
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
        let metadata = transaction.idempotency_key().map(|key| self.metadata_with(key));
        let metadata = metadata.as_ref().unwrap_or(&self.metadata);
        let draft =
            free_form("null", &earlier.with_request(metadata, &self.transfer.former_requests));
        if !earlier.has_content(client, &draft, self.comparer(payer)) {
            return Err(earlier.differs(match self.transfer.request {
                Some(_) => Difference::Request,
                None => Difference::Metadata,
            }));
        }
        earlier.with_readers(&draft, &self.protection)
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

pub(crate) fn parsed(signed: Vec<u8>) -> Result<Parsed> {
    transaction::parse(signed.into(), Strictness::Strict).map_err(Error::refused)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Condition;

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
