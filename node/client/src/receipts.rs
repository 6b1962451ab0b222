//! Receipts, which are verified on this machine against the caller's trust file.

use crate::{
    Client, Error, Fault, Height, NotFound, Outcome, Proven, Query, Result, TransactionId, Trust,
    http::Request,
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

    /// Fetches and verifies the receipt of a transaction that was committed or refused. After an
    /// invalid receipt it asks the next validator.
    ///
    /// # Errors
    /// [`Error::Rejected`] if the transaction is not decided, and [`Error::InvalidAnswer`] if no
    /// validator has a receipt that `trust` accepts.
    pub fn receipt(&self, id: &TransactionId, trust: &Trust) -> Result<Receipt> {
        let path = format!("/api/v2/transactions/{id}/receipt");
        let query = match trust.checkpoint() {
            Some(block) => Query::new().parameter("checkpoint", block.height),
            None => Query::new(),
        };
        let mut answer = self.read(&path, query.clone(), Height(0))?;
        let again = format!("{path}{}", query.parameter("min_height", self.seen_height()));
        let mut others = 1..self.urls().len();
        loop {
            answer = answer.success()?;
            let fault = match trust.verify(&answer.body) {
                Ok(proven) if proven.transaction_id == Some(id.0) => {
                    return Ok(Receipt { proven, json: answer.body });
                }
                Ok(_) => Fault::OtherReceipt(*id),
                Err(error) => Fault::Receipt(error),
            };
            if others.next().is_none() {
                return Err(Error::invalid(&answer.url, fault));
            }
            let request = Request { path: &again, body: None };
            answer = self.request(self.fail_over(answer.at), &request)?;
        }
    }
}
