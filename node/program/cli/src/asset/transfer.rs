//! `cairn asset transfer`, and its flags, which `cairn tx prepare` has too.

use cairn_base::{exit::Failure, text::bare};
use cairn_client::{OutputReference, PublicKey, SigningKey, Transfer};
use cairn_tables::references;
use clap::Args;

use super::{
    Delivery, Merges, public_keys,
    recipient::{Recipient, keys_of},
    shares_of, signers,
    writing::Details,
};
use crate::{
    console::print::Printed,
    context::{
        Context,
        amounts::{self, Portion},
        client::failure,
        known_keys,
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
    /// The asset: its id, a name such as diamond/A-17, or the name of a class that has only one asset
    #[arg(long)]
    asset: AssetName,
    /// New owner: an address, several joined by + that own it together, or '2 of KEY,KEY,KEY', with
    /// an optional :AMOUNT; repeat it for several outputs
    #[arg(long, value_name = "KEY[+KEY][:AMOUNT]", required = true)]
    to: Vec<Recipient>,
    /// Amount for each --to without its own :AMOUNT, in the decimals of the class, or `all`; leave it out for an
    /// asset of one share
    #[arg(long, value_parser = amounts::portion)]
    amount: Option<Portion>,
    /// Spend exactly this output; repeat it for several outputs, and the amount is taken from them in that order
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
    let transfer = change.transfer(&ledgers, &public_keys(&keys), keys.first(), context)?;
    let transfer = transfer.merge_metadata(merges.metadata()?);
    delivery.transfer(&ledgers, transfer, &keys)
}

impl Change {
    /// The transfer that the flags describe. `payer` is the private key of the first owner.
    pub(crate) fn transfer(
        &self,
        ledgers: &Ledgers,
        owners: &[PublicKey],
        payer: Option<&SigningKey>,
        context: &Context,
    ) -> Result<Transfer, Failure> {
        let asset = ledgers.resolve(&self.asset)?;
        let portions = portions(&self.to, self.amount.as_ref())?;
        let mut transfer = Transfer::of(asset);
        for (to, portion) in self.to.iter().zip(portions) {
            transfer = match shares_of(portion, &self.asset, &asset, ledgers)? {
                Some(shares) => transfer.share(to.share(shares)),
                None => transfer.everything_to(to.condition.clone()),
            };
        }
        known_keys::check(keys_of(&self.to), owners, ledgers, context)?;
        let transfer = self.spend.iter().copied().fold(transfer, Transfer::spend);
        self.check_spelling(ledgers, owners[0], payer)?;
        self.details.on_transfer(transfer, ledgers, owners)
    }

    /// Stops at a new idempotency key that is paid in the spelling of a table. It may be that payment, or another.
    fn check_spelling(
        &self,
        ledgers: &Ledgers,
        owner: PublicKey,
        payer: Option<&SigningKey>,
    ) -> Result<(), Failure> {
        let Some(typed) = &self.details.idempotency.idempotency_key else { return Ok(()) };
        let of_table = references::key(typed);
        if of_table == *typed || of_table.is_empty() {
            return Ok(());
        }
        let home = ledgers.home(&self.asset)?;
        let paid = |text: &str| {
            let forms = payer.map(|payer| home.library().key_forms(payer, text));
            let forms =
                forms.as_ref().map_or(vec![text], |all| all.iter().map(String::as_str).collect());
            let reports = home.library().find_idempotency_keys(owner, &forms).map_err(failure)?;
            Ok::<_, Failure>(reports.into_iter().flatten().find_map(|report| report.id))
        };
        match paid(&of_table)? {
            Some(id) if paid(typed)?.is_none() => Err(Failure::general(format!(
                "nothing was paid: transaction {id} has the idempotency key {of_table:?}, as a table writes \
                 {typed:?}. If this is another payment, give it another key"
            ))),
            _ => Ok(()),
        }
    }
}

/// The portion of each recipient. Only a single one can get all, or lack an amount.
fn portions<'a>(
    to: &'a [Recipient],
    amount: Option<&'a Portion>,
) -> Result<Vec<Option<&'a Portion>>, Failure> {
    let silent = to.iter().filter(|to| to.amount.is_none()).count();
    let portions = Vec::from_iter(to.iter().map(|to| to.amount.as_ref().or(amount)));
    let has_numbers = portions.iter().all(|it| matches!(it, Some(Portion::Amount(_))));
    if silent > 1 || (to.len() > 1 && !has_numbers) {
        return Err(Failure::general("several recipients need an amount each: --to KEY:AMOUNT"));
    }
    if silent == 0 && amount.is_some() {
        return Err(Failure::general("every --to has an amount already: leave out --amount"));
    }
    Ok(portions)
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

    /// The suffixes of the recipients, `--amount`, and the expected portions. An empty text stands for none.
    type Given<'a> = (&'a [&'a str], &'a str, Result<&'a [&'a str], ()>, &'a str);

    #[test]
    fn each_recipient_has_one_amount_or_one_gets_everything() {
        let key = SigningKey::from_seed([3; 32]).public();
        let portion = |text: &str| amounts::portion(text).ok();
        #[rustfmt::skip]
        let table: [Given<'_>; 11] = [
            (&[""],           "",    Ok(&[""]),       "the asset decides"),
            (&[""],           "4",   Ok(&["4"]),      "the flag says how much"),
            (&[":3"],         "",    Ok(&["3"]),      "the recipient says how much"),
            (&[":ALL"],       "",    Ok(&["all"]),    "all of it"),
            (&[""],           "all", Ok(&["all"]),    "all of it by the flag"),
            (&[":3", ":2"],   "",    Ok(&["3", "2"]), "each says how much"),
            (&[":3", ""],     "2",   Ok(&["3", "2"]), "the flag is for the one who does not say"),
            (&[":3", ""],     "",    Err(()),         "who gets what?"),
            (&[":3", ":all"], "",    Err(()),         "all, and some more"),
            (&[":3", ""],     "all", Err(()),         "the same by the flag"),
            (&[":3"],         "3",   Err(()),         "said twice"),
        ];
        for (suffixes, flag, expected, why) in table {
            let to = suffixes.iter().map(|it| format!("{key}{it}").parse().unwrap());
            let to: Vec<Recipient> = to.collect();
            let flag = portion(flag);
            let found = portions(&to, flag.as_ref()).map_err(|_| ());
            let found = found.map(|all| Vec::from_iter(all.into_iter().map(|it| it.cloned())));
            assert_eq!(
                found,
                expected.map(|all| all.iter().map(|it| portion(it)).collect()),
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
