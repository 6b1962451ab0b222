//! Makes and revokes statements about assets and keys.

use cairn_ledger::{idempotency::IdempotencyKey, terms::Subject};
use cairn_seal::Publication;

use crate::{
    Client, Create, ErrorCode, OutputReference, PaymentError, PublicKey, Query, Result,
    SealingError, Sent, SigningKey, TermsError, TransactionId, Transfer, idempotency::Earlier,
    terms::terms_in,
};

/// The most outputs that are read for a key's last statements, at a node without a search index.
const OUTPUTS_READ_MAX: usize = 2_000;

/// A statement in a list.
struct Listed {
    id: TransactionId,
    is_revoked: bool,
}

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
        let newest = self.two_newest(about, &issuer.public(), sent.id)?;
        let Some(last) = newest.first().filter(|it| it.id != sent.id) else { return Ok(sent) };
        if self.has_erased_part(&sent.id)? {
            return Ok(sent);
        }
        // The key names the predecessor, so a repetition takes one lookup, however often the event has occurred.
        let name = |before: TransactionId| format!("the statement {} after {before}", sent.id);
        if let Some(before) = newest.get(1).filter(|_| !last.is_revoked) {
            let key = IdempotencyKey::of_text(issuer.public(), &name(before.id));
            let earlier = Earlier::find(self, &key, height)?;
            if let Some(earlier) = earlier.filter(|it| it.sent.id == last.id) {
                return Ok(earlier.sent);
            }
        }
        self.attest_once(statement.idempotency_key(name(last.id)), issuer)
    }

    /// The last two statements of a key about a subject, the newest first. `equal` is one that is in force.
    fn two_newest(
        &self,
        about: Subject,
        issuer: &PublicKey,
        equal: TransactionId,
    ) -> Result<Vec<Listed>> {
        let query = Query::new().about(about).issuer(issuer).sort("-height").page_size(2);
        let listed = self.attestations(query).items().take(2);
        let listed =
            listed.map(|it| it.map(|it| Listed { id: it.id, is_revoked: it.revoked.is_some() }));
        let error = match listed.collect::<Result<Vec<_>>>() {
            Err(error) if error.code() == Some(&ErrorCode::SearchOff) => error,
            found => return found,
        };
        let found = match self.two_newest_unspent(about, issuer, equal, 100) {
            // The page has reached back to a pruned statement, which is older than `equal`.
            Err(pruned) if pruned.is_pruned() => self.two_newest_unspent(about, issuer, equal, 1),
            found => found,
        };
        found?.ok_or(error)
    }

    /// The same without a search index: a statement in force is an unspent output of its issuer. `None` if the issuer has
    /// too many later outputs.
    fn two_newest_unspent(
        &self,
        about: Subject,
        issuer: &PublicKey,
        equal: TransactionId,
        page_size: u64,
    ) -> Result<Option<Vec<Listed>>> {
        let query = Query::new().owner(issuer).spent(false).parameter("kind", "any");
        let outputs = self.outputs(query.sort("-height").page_size(page_size));
        let mut found = Vec::new();
        for output in outputs.items().take(OUTPUTS_READ_MAX) {
            let output = output?;
            let id = output.output.transaction_id;
            let subject = output.metadata.and_then(|it| terms_in(it.get())?.about);
            if id == equal || subject == Some(about) {
                found.push(Listed { id, is_revoked: false });
            }
            if id == equal || found.len() == 2 {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// Writes a statement, unless an equal one is in force or erased.
    fn attest_once(&self, mut statement: Create, issuer: &SigningKey) -> Result<Sent> {
        loop {
            let sent = self.create(&statement, issuer)?;
            let is_revoked =
                sent.resubmitted && sent.is_committed && self.revocation(&sent.id)?.is_some();
            if !is_revoked
                || self.transaction(&sent.id)?.mark().is_some()
                || self.has_erased_part(&sent.id)?
            {
                return Ok(sent);
            }
            statement = statement.idempotency_key(format!("the statement after {}", sent.id));
        }
    }

    /// Revokes a statement with the keys that have signed it. Repeating the call adds nothing.
    pub fn revoke(&self, statement: &TransactionId, keys: &[&SigningKey]) -> Result<Sent> {
        let issuers = Vec::from_iter(keys.iter().map(|key| key.public()));
        self.transfer(&self.revoking_transfer(statement, &issuers)?, keys)
    }

    /// The transfer by which these keys revoke a statement. Fails for any other asset.
    #[doc(hidden)]
    pub fn revoking_transfer(
        &self,
        statement: &TransactionId,
        issuers: &[PublicKey],
    ) -> Result<Transfer> {
        let made = self.current_transaction(statement)?;
        if made.terms().is_none_or(|it| it.about.is_none()) {
            return Err(TermsError::NoStatement(*statement).into());
        }
        if made.idempotency_key().is_some_and(Publication::uses) {
            return Err(SealingError::Irrevocable.into());
        }
        if !made.signers(0).all(|signer| issuers.contains(signer)) {
            return Err(TermsError::OtherIssuers(made.signers(0).copied().collect()).into());
        }
        let issuer = *issuers.first().ok_or(PaymentError::NoKey)?;
        let output = OutputReference { transaction: *statement, index: 0 };
        Ok(Transfer::of(*statement).spend(output).retire(issuer, 1))
    }

    /// The attestation that admits the key which an ended one was about. A key can have several.
    #[doc(hidden)]
    pub fn still_admitted_by(&self, ended: &TransactionId) -> Result<Option<TransactionId>> {
        let made = match self.transaction(ended) {
            Err(error) if error.is_pruned() => return Ok(None),
            made => made?,
        };
        let is_admission = made.register_terms().is_some_and(|terms| terms.admission.is_some());
        match made.terms().map(|terms| (&terms.class, terms.about)) {
            Some((Some(class), Some(Subject::Key(key)))) if is_admission => {
                Ok(self.admissions(&class.name, &key)?.admitted_by.filter(|id| id != ended))
            }
            _ => Ok(None),
        }
    }

    /// The only transfer that a statement can have is its revocation.
    #[doc(hidden)]
    pub fn revocation(&self, statement: &TransactionId) -> Result<Option<TransactionId>> {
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
