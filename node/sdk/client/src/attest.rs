//! Makes and revokes statements about assets and keys.

use cairn_ledger::{idempotency::IdempotencyKey, terms::Subject};
use cairn_seal::Publication;

use crate::{
    Client, Create, OutputReference, PaymentError, Query, Result, SealingError, Sent, SigningKey,
    TermsError, TransactionId, Transfer, idempotency::Earlier,
};

impl Client {
    /// States the data of `content` about a subject. The statement's id is [`Sent::id`]. If this key's last
    /// statement about the subject is equal and in force, or an equal one is erased, the call returns that one. After
    /// another statement it writes again, unless `content` has an idempotency key.
    pub fn attest(&self, about: Subject, content: &Create, issuer: &SigningKey) -> Result<Sent> {
        if let Subject::Asset(asset) = about
            && let Err(error) = self.origin(&asset)
            && !error.needs_state()
        {
            return Err(error);
        }
        let statement = content.clone().about(about).deterministic();
        let sent = self.attest_once(statement.clone(), issuer)?;
        let is_old = sent.resubmitted && sent.is_committed && !content.has_idempotency_key();
        if !is_old || self.transaction(&sent.id)?.mark().is_some() {
            return Ok(sent);
        }
        let height = self.current_height()?;
        let own = Query::new().about(about).issuer(&issuer.public());
        let listed = self.attestations(own.sort("-height").page_size(2));
        let newest = listed.items().take(2).collect::<Result<Vec<_>>>()?;
        let Some(last) = newest.first().filter(|it| it.id != sent.id) else { return Ok(sent) };
        // The key names the predecessor, so a repetition takes one lookup, however often the event has occurred.
        let name = |before: TransactionId| format!("the statement {} after {before}", sent.id);
        if let Some(before) = newest.get(1).filter(|_| last.revoked.is_none()) {
            let key = IdempotencyKey::of_text(issuer.public(), &name(before.id));
            let earlier = Earlier::find(self, &key, height)?;
            if let Some(earlier) = earlier.filter(|it| it.sent.id == last.id) {
                return Ok(earlier.sent);
            }
        }
        self.create(&statement.idempotency_key(name(last.id)), issuer)
    }

    /// Writes a statement, unless an equal one is in force or erased.
    fn attest_once(&self, mut statement: Create, issuer: &SigningKey) -> Result<Sent> {
        loop {
            let sent = self.create(&statement, issuer)?;
            let is_revoked =
                sent.resubmitted && sent.is_committed && self.revocation(&sent.id)?.is_some();
            if !is_revoked || self.transaction(&sent.id)?.mark().is_some() {
                return Ok(sent);
            }
            statement = statement.idempotency_key(format!("the statement after {}", sent.id));
        }
    }

    /// Revokes a statement with the keys that have signed it. Repeating the call adds nothing.
    pub fn revoke(&self, statement: &TransactionId, keys: &[&SigningKey]) -> Result<Sent> {
        let made = self.current_transaction(statement)?;
        if made.terms().is_none_or(|it| it.about.is_none()) {
            return Err(TermsError::NoStatement(*statement).into());
        }
        if made.idempotency_key().is_some_and(Publication::uses) {
            return Err(SealingError::Irrevocable.into());
        }
        if !made.signers(0).all(|signer| keys.iter().any(|key| key.public() == *signer)) {
            return Err(TermsError::OtherIssuers(made.signers(0).copied().collect()).into());
        }
        let issuer = keys.first().ok_or(PaymentError::NoKey)?.public();
        let output = OutputReference { transaction: *statement, index: 0 };
        self.transfer(&Transfer::of(*statement).spend(output).retire(issuer, 1), keys)
    }

    /// The only transfer that a statement can have is its revocation.
    pub(crate) fn revocation(&self, statement: &TransactionId) -> Result<Option<TransactionId>> {
        self.current_height()?;
        Ok(self
            .history(statement)
            .items()
            .take(2)
            .collect::<Result<Vec<_>>>()?
            .get(1)
            .map(|it| it.id))
    }
}
