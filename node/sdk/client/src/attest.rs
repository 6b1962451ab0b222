//! Makes and revokes statements about assets and keys.

use cairn_ledger::terms::Subject;
use cairn_seal::Publication;

use crate::{
    Client, Create, OutputReference, PaymentError, Result, SealingError, Sent, SigningKey,
    TermsError, TransactionId, Transfer,
};

impl Client {
    /// States the data of `content` about a subject. The statement's id is [`Sent::id`]. While an equal
    /// statement of this key stands or is erased, the call returns that one.
    pub fn attest(&self, about: Subject, content: &Create, issuer: &SigningKey) -> Result<Sent> {
        if let Subject::Asset(asset) = about
            && let Err(error) = self.origin(&asset)
            && !error.needs_state()
        {
            return Err(error);
        }
        let mut statement = content.clone().about(about).deterministic();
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
