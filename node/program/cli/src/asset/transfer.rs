//! `cairn asset transfer`, and its flags, which `cairn tx prepare` has too.

use cairn_base::{exit::Failure, text::bare};
use cairn_client::{Decimals, OutputReference, PublicKey, Share, Transfer};
use clap::Args;

use super::{Delivery, Merges, recipient::Recipient, signers, writing::Details};
use crate::{
    console::print::Printed,
    context::{
        Context,
        amounts::{self, Amount},
        ledgers::Ledgers,
        names::AssetName,
        profile::{Connection, Signer},
    },
};

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    signer: Signer,
    #[command(flatten)]
    change: Change,
    #[command(flatten)]
    merges: Merges,
    #[command(flatten)]
    delivery: Delivery,
    #[command(flatten)]
    connection: Connection,
}

/// What changes hands.
#[derive(Debug, Args)]
pub(crate) struct Change {
    /// The asset: its id, CLASS/VALUE of a unique field, or a CLASS with one asset
    #[arg(long)]
    asset: AssetName,
    /// New owner: a public key, several joined by + that own it together, or '2 of KEY,KEY,KEY', with
    /// an optional :AMOUNT; repeat it for several outputs
    #[arg(long, value_name = "KEY[+KEY][:AMOUNT]", required = true)]
    to: Vec<Recipient>,
    /// Amount for each --to without its own :AMOUNT, in the decimals of the class [default: all]
    #[arg(long, value_parser = amounts::amount)]
    amount: Option<Amount>,
    /// Spend exactly this output; repeat it for several, from which the amount is taken in their order
    /// [default: as many unspent outputs as needed]
    #[arg(long, value_name = "TX:INDEX", value_parser = output_reference)]
    spend: Vec<OutputReference>,
    #[command(flatten)]
    details: Details,
}

pub(super) fn run(arguments: &Arguments, context: &Context) -> Result<Printed, Failure> {
    let Arguments { signer, change, merges, delivery, connection } = arguments;
    let ledgers = Ledgers::open(connection, context)?;
    let keys = signers(signer, context)?;
    let owners: Vec<_> = keys.iter().map(cairn_client::SigningKey::public).collect();
    let transfer = change.transfer(&ledgers, &owners)?.merge_metadata(merges.metadata()?);
    delivery.transfer(&ledgers, transfer, &keys)
}

impl Change {
    /// The transfer that the flags describe.
    pub(crate) fn transfer(
        &self,
        ledgers: &Ledgers,
        owners: &[PublicKey],
    ) -> Result<Transfer, Failure> {
        let asset = ledgers.resolve(&self.asset)?;
        let transfer = Transfer::of(asset);
        let decimals = ledgers.decimals(&asset)?;
        let transfer = match &shares(&self.to, self.amount.as_ref(), decimals)?[..] {
            [] => transfer.everything_to(self.to[0].condition.clone()),
            shares => shares.iter().cloned().fold(transfer, Transfer::share),
        };
        let transfer = self.spend.iter().copied().fold(transfer, Transfer::spend);
        self.details.on_transfer(transfer, ledgers, owners)
    }
}

/// The outputs for the recipients; none if the only one gets everything.
fn shares(
    to: &[Recipient],
    amount: Option<&Amount>,
    decimals: Decimals,
) -> Result<Vec<Share>, Failure> {
    let silent = to.iter().filter(|to| to.amount.is_none()).count();
    if silent > 1 || (silent == 1 && to.len() > 1 && amount.is_none()) {
        return Err(Failure::general("several recipients need an amount each: --to KEY:AMOUNT"));
    }
    if silent == 0 && amount.is_some() {
        return Err(Failure::general("every --to has an amount already: leave out --amount"));
    }
    to.iter().filter_map(|to| Some(to.share_or(to.amount.as_ref().or(amount)?, decimals))).collect()
}

pub(crate) fn output_reference(text: &str) -> Result<OutputReference, String> {
    let form = "must be TX:INDEX, such as 4957…b317:0";
    let (transaction, index) = bare(text).split_once(':').ok_or(form)?;
    Ok(OutputReference {
        transaction: transaction.parse().map_err(|error| format!("{error}; {form}"))?,
        index: index.parse().map_err(|_| form)?,
    })
}

#[cfg(test)]
mod tests {
    use cairn_client::{SigningKey, TransactionId};

    use super::*;

    /// Amounts of the recipients, `--amount`, and the expected amounts; none stands for everything.
    type Given<'a> = (&'a [Option<u64>], Option<u64>, Result<Vec<u64>, ()>, &'a str);

    #[test]
    fn each_recipient_has_one_amount_or_one_gets_everything() {
        let to = |amount: Option<u64>| {
            let text = SigningKey::from_seed([3; 32]).public().to_string();
            let mut to: Recipient = text.parse().unwrap();
            to.amount = amount.map(Amount::from);
            to
        };
        #[rustfmt::skip]
        let table: [Given<'_>; 7] = [
            (&[None],             None,    Ok(vec![]),     "all of it"),
            (&[None],             Some(4), Ok(vec![4]),    "the flag says how much"),
            (&[Some(3)],          None,    Ok(vec![3]),    "the recipient says how much"),
            (&[Some(3), Some(2)], None,    Ok(vec![3, 2]), "each says how much"),
            (&[Some(3), None],    Some(2), Ok(vec![3, 2]), "the flag is for the one who does not say"),
            (&[Some(3), None],    None,    Err(()),        "who gets what?"),
            (&[Some(3)],          Some(3), Err(()),        "said twice"),
        ];
        for (amounts, flag, expected, why) in table {
            let recipients: Vec<Recipient> = amounts.iter().map(|amount| to(*amount)).collect();
            let found =
                shares(&recipients, flag.map(Amount::from).as_ref(), Decimals(0)).map_err(|_| ());
            assert_eq!(
                found.map(|all| all.iter().map(|it| it.amount).collect()),
                expected,
                "{why}"
            );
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
