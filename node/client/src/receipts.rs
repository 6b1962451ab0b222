//! Receipts, which are verified on this machine against the caller's trust file.

use crate::{
    Client, Error, ErrorCode, Fault, Height, NotFound, Outcome, Proven, Query, Result,
    TransactionId, Trust,
    http::{Request, Response},
};

/// A receipt that passed the verification.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Receipt {
    /// What it proves: the outcome, the block, and the validators that signed.
    pub proven: Proven,
    /// The receipt's file. Anyone with the trust file can verify it offline, by [`Trust::verify`].
    pub json: Vec<u8>,
}

impl Client {
    /// Proves that the federation has committed a transaction. The proof rests on the signatures of
    /// a quorum, and on `trust`, which must not come from the validator that is asked.
    ///
    /// # Errors
    /// [`NotFound::Refused`] if the receipt proves a refusal; otherwise as [`Client::receipt`].
    pub fn verify(&self, id: &TransactionId, trust: &Trust) -> Result<Receipt> {
        let receipt = self.receipt(id, trust)?;
        match receipt.proven.outcome {
            Outcome::Committed => Ok(receipt),
            Outcome::Refused { .. } => Err(NotFound::Refused(*id).into()),
        }
    }

    /// Fetches and verifies the receipt of a transaction that was committed or refused. It asks one
    /// validator after the other, until one has a valid receipt.
    ///
    /// # Errors
    /// [`NotFound::Pending`], which is transient, if a validator holds the transaction undecided.
    /// Otherwise the error of the first validator: [`NotFound::Transaction`] for an unknown id, and
    /// [`Error::InvalidAnswer`] for a receipt that `trust` does not accept.
    pub fn receipt(&self, id: &TransactionId, trust: &Trust) -> Result<Receipt> {
        let path = format!("/api/v2/transactions/{id}/receipt");
        let query = match trust.checkpoint() {
            Some(block) => Query::new().parameter("checkpoint", block.height),
            None => Query::new(),
        };
        let again = format!("{path}{}", query.clone().parameter("min_height", self.seen_height()));
        let first = self.read(&path, query, Height(0));
        let at = first.as_ref().map_or(self.current(), |answer| answer.at);
        let mut error = match first.and_then(|answer| verified(answer, id, trust)) {
            Ok(receipt) => return Ok(receipt),
            Err(error) => error,
        };
        let request = Request { path: &again, body: None };
        for answer in self.others(at).filter_map(|other| self.ask(other, &request, &mut false)) {
            match verified(answer, id, trust) {
                Ok(receipt) => {
                    self.fail_over(at);
                    return Ok(receipt);
                }
                Err(pending @ Error::NotFound(NotFound::Pending(_))) => error = pending,
                Err(_) => {}
            }
        }
        Err(error)
    }
}

/// The receipt in a response, if it proves the outcome of this transaction.
fn verified(answer: Response, id: &TransactionId, trust: &Trust) -> Result<Receipt> {
    if answer.status == 404 {
        return Err(Error::NotFound(match answer.error_answer().code {
            Some(ErrorCode::TxNotDecided) => NotFound::Pending(*id),
            _ => NotFound::Transaction(*id),
        }));
    }
    let answer = answer.success()?;
    match trust.verify(&answer.body) {
        Ok(proven) if proven.transaction_id == Some(id.0) => {
            Ok(Receipt { proven, json: answer.body })
        }
        Ok(_) => Err(answer.invalid(Fault::OtherReceipt(*id))),
        Err(error) => Err(answer.invalid(Fault::Receipt(error))),
    }
}
