//! Closes an idempotency key, so that no later request can use it.
//!
//! The ledger commits one transaction for each payer and key, so a closing competes with the write for that place. It is
//! a group of attestations of the payer about itself: one for each form of the key, and one under a key that no write
//! has. The state keeps that mark after an erasure and after pruning. An attestation needs no class.

use super::{
    NamedRequest, RequestEnd, SIGNED_FOR_MS, Term, WriteRequest,
    repetition::uses::{KeyUse, unconfirmed},
};
use crate::{
    Client, Create, Error, PaymentError, Result, Sent, SigningKey, Subject, Wait,
    create::KnownClasses, sending::until_decided,
};

/// The [`Term::request`] of a closing. Every other request is a hash.
pub(super) const CLOSING_REQUEST: &str = "cairn/closing/1";

const CLOSING_DATA: &str = r#"{"note":"an idempotency key is closed"}"#;

/// The final state of an idempotency key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FinalKey {
    /// No write has it, and none ever will.
    Closed,
    /// These transactions have it, or are in a group with it. Of a pruned group only those of the payer are found.
    Written(Vec<Sent>),
}

/// Closes the key of a name on each shard of a ledger, unless a write has it. Two of several validators confirm the result.
/// The call can be repeated. Nothing is signed after `end` has come.
///
/// # Errors
/// Some shards may have the closing then, and the others can still get the write.
pub fn close_key(
    shards: &[Client],
    name: &NamedRequest,
    payer: &SigningKey,
    end: Option<&RequestEnd>,
) -> Result<FinalKey> {
    let mut open = Vec::new();
    let mut first_error = None;
    for shard in shards {
        match shard.final_key(name, payer) {
            Ok(Some(FinalKey::Closed)) => {}
            Ok(Some(written)) => return Ok(written),
            Ok(None) => open.push(shard),
            Err(error) => first_error = first_error.or(Some(error)),
        }
    }
    if let Some(error) = first_error {
        return Err(error);
    }
    for shard in open {
        // A former key may have written it in a form that only its secret finds.
        shard.first_shard().check_former_keys(payer)?;
        let sent = shard.send_closing(name, payer, end);
        // The write, or another closing, may have come first.
        match (shard.final_key(name, payer), sent) {
            (Ok(Some(FinalKey::Closed)), _) => {}
            (Ok(Some(written)), _) => return Ok(written),
            (_, Err(error @ Error::OutcomeUnknown { .. }))
            | (Ok(None), Err(error))
            | (Err(error), _) => return Err(error),
            (Ok(None), Ok(())) => return Err(unconfirmed()),
        }
    }
    // A shard that the list lacks may have the write.
    if let Some(listed) = shards.first().and_then(Client::shards) {
        listed.each(|_| Ok(()))?;
    }
    Ok(FinalKey::Closed)
}

/// The outcome of a request whose key is closed on one shard. The closing may have stopped half way, so it is completed
/// first, and another shard may have the write. Any other outcome stays as it is.
pub fn after_closing(
    shards: &[Client],
    request: &WriteRequest,
    outcome: Result<Vec<Sent>>,
) -> Result<Vec<Sent>> {
    let (Some(name), Err(error), [_, _, ..]) = (&request.name, &outcome, shards) else {
        return outcome;
    };
    if !error.is_closed_key() {
        return outcome;
    }
    for step in &request.steps {
        let mut is_begun = false;
        for shard in shards {
            is_begun = is_begun || shard.final_key(name, step.payer())? == Some(FinalKey::Closed);
        }
        if is_begun
            && close_key(shards, name, step.payer(), request.end.as_ref())? == FinalKey::Closed
        {
            return outcome;
        }
    }
    for shard in shards {
        match shard.repetitions(&[request], shard.current_height()?)?.remove(0) {
            Ok(Some(sent)) => return Ok(sent),
            Err(error) if !error.is_closed_key() => return Err(error),
            Ok(None) | Err(_) => {}
        }
    }
    Err(unconfirmed())
}

impl Error {
    /// Whether a closing has used the idempotency key.
    #[doc(hidden)]
    pub fn is_closed_key(&self) -> bool {
        matches!(self, Self::Payment(error) if matches!(**error, PaymentError::IdempotencyKeyClosed(_)))
    }
}

impl Client {
    /// `None` while no spelling of the key is used on this shard.
    fn final_key(&self, name: &NamedRequest, payer: &SigningKey) -> Result<Option<FinalKey>> {
        let name = &name.in_all_forms(self, payer);
        let wanted = Vec::from_iter(name.wanted_keys(payer.public()));
        for (wanted, key_use) in wanted.iter().zip(self.key_uses(&wanted, self.current_height()?)?)
        {
            let Some(key_use) = key_use? else { continue };
            self.confirm_use(wanted.key, &key_use)?;
            return Ok(Some(match key_use {
                KeyUse::Closed(_) => FinalKey::Closed,
                written => {
                    FinalKey::Written(self.whole_result(name, &[payer.public()], &written)?)
                }
            }));
        }
        Ok(None)
    }

    fn send_closing(
        &self,
        name: &NamedRequest,
        payer: &SigningKey,
        end: Option<&RequestEnd>,
    ) -> Result<()> {
        let statement = Create::new(CLOSING_DATA).about(Subject::Key(payer.public()));
        let name = name.in_all_forms(self, payer);
        let spellings = name.wanted_keys(payer.public()).map(|wanted| wanted.key);
        let mut members = Vec::new();
        for key in spellings.chain([name.closing_mark(payer.public())]) {
            let term = Term { key, request: CLOSING_REQUEST.to_owned() };
            members.push(self.prepare_step(
                &statement,
                payer,
                Some(&term),
                &mut KnownClasses::default(),
            )?);
        }
        let mut group =
            self.bind(&members, self.ledger_time_ms()?.saturating_add(SIGNED_FOR_MS))?;
        RequestEnd::check(end)?;
        group.try_sign(&[payer])?;
        let signed = group.signed()?;
        until_decided(self, &signed[0], || self.send_group(&signed, Wait::Committed)).map(drop)
    }
}
