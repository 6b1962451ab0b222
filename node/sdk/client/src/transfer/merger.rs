//! The transactions that only reshape a payer's outputs, so that its payment is one transaction.

use cairn_api_types::{Report, TransactionStatus};
use cairn_ledger::terms::Terms;

use super::{
    attempt::{Attempt, attempt},
    payment::{Draft, Payment},
    selection::{change, merges, too_many},
    wallet::output_of,
};
use crate::{
    Client, ErrorCode, Notice, Parsed, PaymentError, Protection, Result, Share, SigningKey,
    Unspent, Wait, batches,
};

/// So many merges fit one request.
const MERGES_AT_ONCE: usize = 40;

/// Reshapes outputs for one payment.
pub(crate) struct Merger<'a> {
    client: &'a Client,
    payment: &'a Payment,
    keys: &'a [&'a SigningKey],
    /// The transactions of the payment so far.
    sent: &'a mut Vec<Parsed>,
}

/// The inputs and the outputs of a transaction.
type Shape = (Vec<Unspent>, Vec<Share>);

impl<'a> Merger<'a> {
    pub(crate) fn new(
        client: &'a Client,
        payment: &'a Payment,
        keys: &'a [&'a SigningKey],
        sent: &'a mut Vec<Parsed>,
    ) -> Self {
        Self { client, payment, keys, sent }
    }

    /// Turns many listed outputs into few of the same owners. Later reads of the client see the result.
    pub(crate) fn merge(&mut self, outputs: &[Unspent]) -> Result<()> {
        let merges = merges(outputs.to_vec(), self.payment.transfer.for_merges()?.is_some());
        if merges.is_empty() {
            return Err(too_many(outputs, self.payment.room()));
        }
        self.client.notify(&Notice::Merging(outputs.len()));
        for merges in merges.chunks(MERGES_AT_ONCE) {
            self.payment.wallet(self.client).confirm(merges.concat())?;
            let shape = |spent: &Vec<Unspent>| (spent.clone(), change(spent, 0));
            self.send(&Vec::from_iter(merges.iter().map(shape)))?;
        }
        Ok(())
    }

    /// Makes an output for each amount from confirmed ones. `None` if a rival has spent one of those.
    pub(crate) fn divide(
        &mut self,
        spent: Vec<Unspent>,
        amounts: &[u64],
    ) -> Result<Option<Vec<Unspent>>> {
        let condition = &spent[0].spend.condition;
        if spent.iter().any(|output| output.spend.condition != *condition) {
            return Err(too_many(&spent, self.payment.room()));
        }
        let share = |&amount: &u64| Share { amount, condition: condition.clone() };
        let shares =
            amounts.iter().map(share).chain(change(&spent, amounts.iter().sum())).collect();
        if !self.send(&[(spent, shares)])? {
            return Ok(None);
        }
        let division = self.sent.last().expect("it was sent");
        let output = |index| output_of(division, index, self.payment.asset).map(Some);
        (0..).take(amounts.len()).map(output).collect()
    }

    /// Returns whether all are committed.
    fn send(&mut self, shapes: &[Shape]) -> Result<bool> {
        let Self { client, payment, .. } = *self;
        let asset = &payment.asset;
        let given = payment.transfer.for_merges()?;
        let (metadata, protection) = match &given {
            Some((text, seals)) => (text.as_str(), client.protection_for(asset, text, seals)?),
            None => ("null", Protection::default()),
        };
        let outcome = match self.send_with(metadata, &protection, shapes) {
            // The class of the asset asks for metadata in every transaction.
            Err(error) if given.is_none() && error.code() == Some(&ErrorCode::ClassSchema) => {
                let (metadata, seals) = client.blank_metadata(asset, &payment.transfer.seals)?;
                self.send_with(&metadata, &client.protection_for(asset, &metadata, &seals)?, shapes)
            }
            outcome => outcome,
        };
        Ok(outcome.map_err(PaymentError::MergeFailed)?)
    }

    fn send_with(
        &mut self,
        metadata: &str,
        protection: &Protection,
        shapes: &[Shape],
    ) -> Result<bool> {
        let until = self.payment.end.as_ref().and(self.payment.transfer.terms.until);
        let metadata = &self.client.with_terms(metadata, &Terms { until, ..Terms::default() })?;
        let sign = |(spent, shares): &Shape| {
            let spends = &Vec::from_iter(spent.iter().map(|output| output.spend.clone()));
            self.payment.sign_draft(&Draft { metadata, spends, shares }, protection, self.keys)
        };
        let signed = shapes.iter().map(sign).collect::<Result<Vec<_>>>()?;
        let outcome = send_preliminary(self.client, &signed, self.sent);
        self.sent.extend(signed);
        outcome
    }
}

/// Sends independent transactions that change no owner, and returns whether all are committed. Each other one has lost
/// to a rival. `earlier` has the transactions that the same call has sent before.
pub(crate) fn send_preliminary(
    client: &Client,
    transactions: &[Parsed],
    earlier: &[Parsed],
) -> Result<bool> {
    let texts = Vec::from_iter(transactions.iter().map(|transaction| &transaction.bytes()[..]));
    let mut is_committed = Vec::new();
    for list in batches(&texts).into_iter().filter(|_| texts.len() > 1) {
        let reports = client.send_list(list).reports;
        let is_in = |at| {
            reports
                .get(at)
                .is_some_and(|report: &Report| report.status == TransactionStatus::Committed)
        };
        is_committed.extend((0..list.len()).map(is_in));
    }
    is_committed.resize(transactions.len(), false);
    let mut are_all_committed = true;
    for (transaction, _) in
        transactions.iter().zip(is_committed).filter(|(_, is_committed)| !is_committed)
    {
        if let Attempt::Lost(height) = attempt(client, transaction, Wait::Committed, earlier)? {
            client.advance_to(height);
            are_all_committed = false;
        }
    }
    Ok(are_all_committed)
}
