//! Allowances: a spender transfers some shares of an owner, perhaps only against a price.
//!
//! An allowance counts on one ledger. With shards, use the client of the shard that has committed it.

use cairn_api_types::signers::{AllowanceStatus, GivenAllowance};
use cairn_base::clock;
use cairn_ledger::{
    protocol::Protocol,
    refusal::Rule,
    signers::{Allowance, AllowanceUse, PricePayment},
    terms::{Terms, add_salt},
};

use crate::{
    Client, Condition, Create, Error, Height, OutputReference, Pages, PaymentError, Prepared,
    PublicKey, Query, Result, Review, Sent, SigningKey, Subject, TermsError, TransactionId,
    Transfer,
    idempotency::{Earlier, key_of, random_name},
    ledger_time::check_future,
    sending::{checked_metadata, is_overtaken},
    transfer::{payment::Payment, total},
};

/// How often a use is signed. Each time, another transaction of the owner or the spender was committed.
const ATTEMPTS_MAX: usize = 50;

/// A sale by the spender of an allowance with a price, for [`Client::offer_sale`].
#[derive(Clone, Debug)]
#[must_use]
pub struct Sale {
    allowance: TransactionId,
    buyer: PublicKey,
    shares: u64,
    until: u64,
    commission: u64,
}

impl Sale {
    /// A sale of so many shares, which `buyer` can sign before `until`, in milliseconds since 1970. The buyer pays the
    /// owner their part of the price.
    pub fn new(allowance: TransactionId, buyer: PublicKey, shares: u64, until: u64) -> Self {
        Self { allowance, buyer, shares, until, commission: 0 }
    }

    /// What the buyer pays the spender in addition, in the asset of the price.
    pub fn commission(self, commission: u64) -> Self {
        Self { commission, ..self }
    }
}

impl Create {
    /// The statement by which its signer gives `spender` an allowance, for [`Client::create`]. Its id is that of the
    /// allowance. Each call gives another one, unless it has an idempotency key.
    pub fn allowance(spender: PublicKey, allowance: Allowance) -> Self {
        let mut statement = Self::new("null").about(Subject::Key(spender));
        statement.terms.allow = Some(Box::new(allowance));
        statement
    }
}

impl Client {
    /// An allowance, and what is left of it.
    pub fn allowance(&self, id: &TransactionId) -> Result<GivenAllowance> {
        self.require(Protocol::V7)?;
        self.current_height()?;
        let answer = self.read_found(&format!("/api/v2/allowances/{id}"), Height(0))?;
        let unknown =
            || Rule::AllowanceUnknown.at("allowance", format_args!("{id} does not exist"));
        answer.ok_or_else(|| Error::refused(unknown()))?.json()
    }

    /// The allowances that an owner has given, or that a spender holds, also those that have ended. The oldest is first.
    pub fn allowances(
        &self,
        owner: Option<&PublicKey>,
        spender: Option<&PublicKey>,
    ) -> Pages<GivenAllowance> {
        let query = owner.into_iter().fold(Query::new(), |query, key| query.issuer(key));
        let query = spender.into_iter().fold(query, |query, key| query.about(Subject::Key(*key)));
        self.pages("/api/v2/allowances", query)
    }

    /// Ends an allowance. Returns `None` if it has ended for good already.
    pub fn revoke_allowance(&self, id: &TransactionId, owner: &SigningKey) -> Result<Option<Sent>> {
        let given = self.allowance(id)?;
        if given.owner != owner.public() {
            return Err(TermsError::OtherIssuers(vec![given.owner]).into());
        }
        // A block that is dated back can still use an expired one.
        if !matches!(given.status, AllowanceStatus::InForce | AllowanceStatus::Expired) {
            return Ok(None);
        }
        let output = OutputReference { transaction: *id, index: 0 };
        self.transfer(&Transfer::of(*id).spend(output).retire(given.owner, 1), &[owner]).map(Some)
    }

    /// Transfers shares of the owner by an allowance without a price. The idempotency key of `transfer` belongs to the
    /// spender, and counts on this ledger.
    ///
    /// # Errors
    /// The transfer can be in the ledger only after [`Error::OutcomeUnknown`].
    pub fn use_allowance(
        &self,
        id: &TransactionId,
        transfer: &Transfer,
        spender: &SigningKey,
    ) -> Result<Sent> {
        // With a key, signing again is safe whatever a validator says.
        let name = transfer.idempotency_key.clone().unwrap_or_else(random_name);
        let transfer = &transfer.clone().idempotency_key(name);
        for _ in 0..ATTEMPTS_MAX {
            // In this order, a first run that has used up the allowance is found.
            let given = self.allowance(id)?;
            if let Some(earlier) = self.earlier_use(id, transfer, spender)? {
                return Ok(earlier);
            }
            if given.allow.price.is_some() {
                let why = "has a price, which only a sale pays";
                return Err(Error::refused(Rule::AllowancePrice.at("allowance", why)));
            }
            let draft = self.prepare_use(&given, transfer, spender.public(), None)?;
            let key = spender.signing_for(given.owner).with_entropy(clock::random());
            match self.send_until_decided(draft, &[&key]) {
                Err(error) if is_overtaken(&error) => {}
                Err(error @ Error::OutcomeUnknown { .. }) => return Err(error),
                // Another call with the same key may be faster.
                Err(error) => return self.earlier_use(id, transfer, spender)?.ok_or(error),
                sent => return sent,
            }
        }
        Err(PaymentError::Contended(ATTEMPTS_MAX).into())
    }

    /// Chooses outputs of the owner and the buyer, and signs the use of the allowance. The buyer signs
    /// [`Review::group`], and sends it. It reserves nothing, and becomes stale at the next use of the allowance.
    pub fn offer_sale(&self, sale: &Sale, spender: &SigningKey) -> Result<Review> {
        let Sale { allowance, buyer, shares, until, commission } = *sale;
        let given = self.allowance(&allowance)?;
        let Some(price) = given.allow.price_of(shares) else {
            let why = "has no price, so its spender transfers the shares without a sale";
            return Err(Error::refused(Rule::AllowancePrice.at("allowance", why)));
        };
        let goods = Transfer::of(given.allow.asset).to(buyer, shares);
        let paid_by = Some(PricePayment::new(1, 0));
        let delivery = self.prepare_use(&given, &goods, spender.public(), paid_by)?;
        // Without salt, two equal offers would be one deal.
        let salt = add_salt("null", clock::random()).map_err(PaymentError::Build)?;
        let mut payment = Transfer::of(price.asset).to(given.owner, price.amount);
        if commission > 0 {
            payment = payment.to(spender.public(), commission);
        }
        let members =
            [cairn_seal::with_terms(&delivery, &salt)?, self.prepare_member(&payment, buyer)?];
        let mut review = self.review(self.bind(&members, until.min(given.allow.until))?)?;
        review.check_state()?;
        review.group.sign_member(0, &[&spender.signing_for(given.owner)])?;
        Ok(review)
    }

    /// Fails for an allowance that nobody could use.
    #[doc(hidden)]
    pub fn check_allowance(&self, allowance: &Allowance) -> Result<()> {
        self.require(Protocol::V7)?;
        check_future(allowance.until, self.ledger_time_ms()?)?;
        self.check_asset(&allowance.asset)?;
        allowance.price.map_or(Ok(()), |price| self.check_asset(&price.asset))
    }

    /// The committed use with the idempotency key of a transfer. Fails if that is another transaction.
    fn earlier_use(
        &self,
        id: &TransactionId,
        transfer: &Transfer,
        spender: &SigningKey,
    ) -> Result<Option<Sent>> {
        let key = key_of(self, spender.public(), transfer.idempotency_key.as_deref())?;
        let found = key.map(|key| Earlier::find(self, &key, Height(0))).transpose()?;
        let Some(earlier) = found.flatten() else { return Ok(None) };
        let Some(used) = earlier.transaction.allowance_use().filter(|used| used.id == *id) else {
            return Err(earlier.differs(crate::Difference::Metadata));
        };
        let mut transfer = transfer.clone();
        transfer.terms.allowance = Some(Box::new(*used));
        let payment = Payment::of(&transfer, self, &[spender.public()], None)?;
        Ok(Some(payment.same_as(earlier, self, None)?.sent))
    }

    /// The next use of an allowance, without its signature.
    #[doc(hidden)]
    pub fn prepare_use(
        &self,
        given: &GivenAllowance,
        transfer: &Transfer,
        spender: PublicKey,
        payment: Option<PricePayment>,
    ) -> Result<Prepared> {
        let refused = |rule: Rule, why: String| Error::refused(rule.at("allowance", why));
        let amount = total(transfer)?.ok_or(TermsError::AmountMissing)?;
        if (given.spender, given.allow.asset) != (spender, transfer.asset) {
            let why = format!("is for {}, and for asset {}", given.spender, given.allow.asset);
            return Err(refused(Rule::AllowanceUnknown, why));
        }
        if transfer.shares.iter().any(|share| share.condition == Condition::Ed25519(given.owner)) {
            return Err(TermsError::OneParty(given.owner).into());
        }
        if !matches!(given.status, AllowanceStatus::InForce | AllowanceStatus::UsedUp) {
            return Err(refused(Rule::AllowanceEnded, format!("is {}", given.status.words())));
        }
        if amount > given.left {
            let left = self.decimals(&transfer.asset)?.text(given.left);
            return Err(refused(Rule::AllowanceLimit, format!("has only {left} left")));
        }
        let mut used = AllowanceUse::after(given.id, spender, given.uses, given.used + amount);
        used.payment = payment;
        let terms = Terms { allowance: Some(Box::new(used)), ..Terms::default() };
        let metadata = terms.add_to(checked_metadata(&transfer.metadata)?);
        let transfer = transfer.clone().metadata(metadata.map_err(PaymentError::Build)?);
        // The idempotency key is the spender's, and the outputs are the owner's.
        let mut draft = Payment::of(&transfer, self, &[spender], None)?;
        draft.owners = vec![given.owner];
        draft.key = None;
        draft.prepare(&draft.inputs(self, false, &[])?, false)
    }
}
