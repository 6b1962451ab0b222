//! A payment as the flags describe it: who gets what, whichever outputs pay for it.

use cairn_base::text::bare;
use cairn_ledger::{
    idempotency::IdempotencyKey,
    ids::{OutputReference, PublicKey, TransactionId},
    limits::AMOUNT_MAX,
    transaction::{
        Operation, Output,
        build::{Share, Spend},
    },
};
use clap::Args;

use super::selection::{Room, change};
use crate::{
    asset::{
        idempotency::{Earlier, Idempotency},
        json_text,
        recipient::Recipient,
        unspent::{Unspent, sum},
    },
    client::Client,
    number,
    pasted::pasted,
};
use cairn_base::exit::Failure;

/// What changes hands.
#[derive(Debug, Args)]
pub(crate) struct Change {
    /// The asset's id
    #[arg(long, value_name = "ID", value_parser = pasted::<TransactionId>)]
    asset: TransactionId,
    /// New owner: a public key, several joined by + that own it together, or '2 of KEY,KEY,KEY', with
    /// an optional :AMOUNT; repeat it for several outputs
    #[arg(long, value_name = "KEY[+KEY][:AMOUNT]", required = true)]
    to: Vec<Recipient>,
    /// Amount for each --to that names none [default: all]
    #[arg(long, value_parser = number::amount)]
    amount: Option<u64>,
    /// Spend exactly this output; repeat it for several, from which the amount is taken in their order
    /// [default: as many unspent outputs as needed]
    #[arg(long, value_name = "TX:INDEX", value_parser = output_reference)]
    spend: Vec<OutputReference>,
    /// Metadata of this transaction: a JSON object, or @FILE
    #[arg(long, value_name = "JSON", default_value = "null")]
    metadata: String,
    #[command(flatten)]
    idempotency: Idempotency,
}

fn output_reference(text: &str) -> Result<OutputReference, String> {
    let form = "must be TX:INDEX, such as 4957…b317:0";
    let (transaction, index) = bare(text).split_once(':').ok_or(form)?;
    Ok(OutputReference {
        transaction: transaction.parse().map_err(|error| format!("{error}; {form}"))?,
        index: index.parse().map_err(|_| form)?,
    })
}

/// A change whose flags agree.
pub(super) struct Payment<'a> {
    change: &'a Change,
    pub(super) asset: TransactionId,
    /// The total; `None` for everything.
    pub(super) amount: Option<u64>,
    /// The outputs that `--spend` names.
    pub(super) named: &'a [OutputReference],
    /// With the idempotency key.
    pub(super) metadata: String,
    pub(super) key: Option<IdempotencyKey>,
}

impl<'a> Payment<'a> {
    pub(super) fn of(
        change: &'a Change,
        client: &Client,
        payer: PublicKey,
    ) -> Result<Self, Failure> {
        let (amount, named) = (total(&change.to, change.amount)?, &change.spend[..]);
        if (1..named.len()).any(|at| named[..at].contains(&named[at])) {
            return Err(Failure::general("--spend names one output twice"));
        }
        let metadata = json_text("--metadata", &change.metadata)?;
        let key = change.idempotency.key(client, payer)?;
        // A transaction does not show that its amount was everything, or all of some outputs.
        let outputs = named.iter().map(|it| format!(" {}:{}", it.transaction, it.index));
        let request =
            amount.is_none().then(|| format!("everything{}", outputs.collect::<String>()));
        let metadata =
            key.map(|key| key.add_with(request.as_deref(), &metadata)).unwrap_or(metadata);
        Ok(Self { change, asset: change.asset, amount, named, metadata, key })
    }

    /// The room for its inputs.
    pub(super) fn room(&self) -> Room {
        let owners = self.shares(1).into_iter().map(|share| share.condition.keys().len());
        Room::beside(self.metadata.len(), owners.sum())
    }

    /// The inputs and the outputs of its transaction.
    pub(super) fn paid_by(&self, spent: &[Unspent]) -> Result<(Vec<Spend>, Vec<Share>), Failure> {
        let held = sum(spent);
        let amount = self.amount.unwrap_or(held);
        if held < amount {
            return Err(Failure::general(format!(
                "the outputs of --spend have {held}; {amount} were asked for"
            )));
        }
        if let Some(IdempotencyKey { payer, .. }) = &self.key
            && !spent.iter().any(|output| output.spend.owners.contains(payer))
        {
            return Err(Failure::general(format!(
                "the idempotency key belongs to {payer}, who owns none of the spent outputs: name the \
                 key that pays first"
            )));
        }
        let spends = spent.iter().map(|output| output.spend.clone()).collect();
        Ok((spends, [self.shares(amount), change(spent, amount)].concat()))
    }

    /// The outputs for the recipients. `everything` is the amount if the flags name none.
    fn shares(&self, everything: u64) -> Vec<Share> {
        let Change { to, amount, .. } = self.change;
        to.iter().map(|to| to.share(to.amount.or(*amount).unwrap_or(everything))).collect()
    }

    /// The committed transaction of its idempotency key. Fails if that is another payment.
    pub(super) fn earlier(
        &self,
        client: &Client,
        min_height: u64,
    ) -> Result<Option<Earlier>, Failure> {
        let Some(key) = &self.key else { return Ok(None) };
        let Some(earlier) = Earlier::find(client, key, min_height)? else { return Ok(None) };
        let (transaction, outputs) = (&earlier.transaction, earlier.transaction.outputs());
        if transaction.operation() != Operation::Transfer || transaction.asset() != self.asset {
            return Err(earlier.differs("another asset or operation"));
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
            return Err(earlier.differs("other recipients or amounts"));
        }
        if !earlier.has(&["metadata"], &self.metadata) {
            return Err(earlier.differs("other metadata, or another way to name its amount"));
        }
        Ok(Some(earlier))
    }
}

/// The total amount to transfer, or `None` for everything that is available.
fn total(to: &[Recipient], amount: Option<u64>) -> Result<Option<u64>, Failure> {
    let silent = to.iter().filter(|to| to.amount.is_none()).count();
    if silent > 1 || (silent == 1 && to.len() > 1 && amount.is_none()) {
        return Err(Failure::general("several recipients need an amount each: --to KEY:AMOUNT"));
    }
    if silent == 0 && amount.is_some() {
        return Err(Failure::general("every --to has an amount already: leave out --amount"));
    }
    if silent == 1 && amount.is_none() {
        return Ok(None);
    }
    let amounts = to.iter().filter_map(|to| to.amount).chain(amount);
    let sum = amounts.into_iter().try_fold(0_u64, u64::checked_add);
    let sum = sum.filter(|sum| *sum <= AMOUNT_MAX).ok_or_else(|| {
        Failure::general(format!("there are never more than {AMOUNT_MAX} shares of an asset"))
    })?;
    Ok(Some(sum))
}

#[cfg(test)]
mod tests {
    use cairn_ledger::signature::SigningKey;

    use super::*;

    /// Amounts of the recipients, `--amount`, the expected total, and the reason.
    type Given<'a> = (&'a [Option<u64>], Option<u64>, Result<Option<u64>, ()>, &'a str);

    #[test]
    fn the_total_is_the_sum_of_amounts_or_everything() {
        let to = |amount| {
            let text = SigningKey::from_seed([3; 32]).public().to_string();
            let mut to: Recipient = text.parse().unwrap();
            to.amount = amount;
            to
        };
        #[rustfmt::skip]
        let table: [Given<'_>; 8] = [
            (&[None],                None,    Ok(None),    "all of it"),
            (&[None],                Some(4), Ok(Some(4)), "the flag says how much"),
            (&[Some(3)],             None,    Ok(Some(3)), "the recipient says how much"),
            (&[Some(3), Some(2)],    None,    Ok(Some(5)), "each says how much"),
            (&[Some(3), None],       Some(2), Ok(Some(5)), "the flag is for the one who does not say"),
            (&[Some(3), None],       None,    Err(()),     "who gets what?"),
            (&[Some(3)],             Some(3), Err(()),     "said twice"),
            (&[Some(AMOUNT_MAX), Some(1)], None, Err(()),  "more than there can be"),
        ];
        for (amounts, flag, expected, why) in table {
            let recipients: Vec<Recipient> = amounts.iter().map(|amount| to(*amount)).collect();
            assert_eq!(total(&recipients, flag).map_err(|_| ()), expected, "{why}");
        }
    }

    #[test]
    fn an_output_reference_has_a_transaction_and_an_index() {
        let id = "01".repeat(32);
        assert_eq!(
            output_reference(&format!("{id}:3")),
            Ok(OutputReference { transaction: TransactionId([1; 32]), index: 3 })
        );
        for text in ["", "x:0", &id, &format!("{id}:"), &format!("{id}:-1")] {
            assert!(output_reference(text).unwrap_err().contains("TX:INDEX"), "{text}");
        }
    }
}
