//! `cairn asset allowance`: lets another key transfer some shares.

use cairn_base::exit::Failure;
use cairn_client::{
    Allowance, Create, Price, PublicKey, Sale, TransactionId, Transfer,
    api::signers::GivenAllowance,
};
use clap::{ArgGroup, Args, Subcommand};
use serde_json::json;

use super::{Idempotency, Quantity, json_text, only_signer, sent_as};
use crate::{
    console::{
        pasted::pasted,
        print::{Printed, Row, Rows},
    },
    context::{
        Context,
        amounts::{self, Amount},
        client::{Client, failure, repeatable_failure},
        dates::utc,
        deadline::{self, Deadline},
        known_keys::{self, TypedKey},
        ledgers::{Ledgers, Part},
        names,
        profile::{Connection, Signer},
    },
    group::review,
};

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Let another key transfer some of your shares until a deadline, optionally only for a price
    Give(Give),
    /// List the allowances that a key has given or holds, with what is left of each
    List(List),
    /// End an allowance that you have given
    Revoke(Chosen),
    /// Use an allowance that has no price, to transfer the owner's shares
    Use(Use),
    /// Use an allowance that has a price: sign a sale, and print it for the buyer to sign
    Sell(Sell),
}

#[derive(Debug, Args)]
pub(crate) struct Give {
    #[command(flatten)]
    quantity: Quantity,
    /// The key that may transfer your shares
    #[arg(long, value_name = "KEY", value_parser = TypedKey::parse)]
    spender: TypedKey,
    /// End of the allowance: a duration, or a date
    #[arg(long = "deadline", value_name = "TIME", value_parser = deadline::parse)]
    until: Deadline,
    /// What you get for the whole amount; a part of the amount costs a proportional part of the price, rounded up
    #[arg(long, value_name = "ASSET[:AMOUNT]")]
    price: Option<Quantity>,
    #[command(flatten)]
    idempotency: Idempotency,
    #[command(flatten)]
    signer: Signer,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("party").required(true).multiple(true)))]
pub(crate) struct List {
    /// Only the allowances that this key has given
    #[arg(long, value_name = "KEY", value_parser = names::key, group = "party")]
    owner: Option<PublicKey>,
    /// Only the allowances that this key may use
    #[arg(long, value_name = "KEY", value_parser = names::key, group = "party")]
    spender: Option<PublicKey>,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Args)]
pub(crate) struct Chosen {
    /// The id of the allowance
    #[arg(value_parser = pasted::<TransactionId>)]
    id: TransactionId,
    #[command(flatten)]
    signer: Signer,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Args)]
pub(crate) struct Drawn {
    /// Who gets the shares
    #[arg(long, value_name = "KEY", value_parser = TypedKey::parse)]
    to: TypedKey,
    /// The amount, in the decimals of its class; leave it out if the allowance is for one share
    #[arg(long, value_parser = amounts::amount)]
    amount: Option<Amount>,
    #[command(flatten)]
    chosen: Chosen,
}

#[derive(Debug, Args)]
pub(crate) struct Use {
    /// Metadata of the transfer: a JSON object, or @FILE
    #[arg(long, value_name = "JSON", default_value = "null")]
    metadata: String,
    #[command(flatten)]
    idempotency: Idempotency,
    #[command(flatten)]
    drawn: Drawn,
}

#[derive(Debug, Args)]
pub(crate) struct Sell {
    /// What the buyer pays you in addition, in the asset of the price
    #[arg(long, value_name = "AMOUNT", value_parser = amounts::amount)]
    commission: Option<Amount>,
    /// Deadline for the buyer: a duration, or a date
    #[arg(long = "deadline", value_name = "TIME", default_value = "1h", value_parser = deadline::parse)]
    until: Deadline,
    #[command(flatten)]
    drawn: Drawn,
}

/// A use, as far as both subcommands read it alike.
struct Draw {
    client: Client,
    spender: cairn_client::SigningKey,
    given: GivenAllowance,
    shares: u64,
}

pub(super) fn run(command: &Command, context: &Context) -> Result<Printed, Failure> {
    match command {
        Command::Give(arguments) => give(arguments, context),
        Command::List(arguments) => list(arguments, context),
        Command::Revoke(arguments) => revoke(arguments, context),
        Command::Use(arguments) => transfer(arguments, context),
        Command::Sell(arguments) => sell(arguments, context),
    }
}

fn give(arguments: &Give, context: &Context) -> Result<Printed, Failure> {
    let Give { quantity, spender, until, price, idempotency, signer, connection } = arguments;
    let ledgers = Ledgers::open(connection, context)?;
    let owner = only_signer(signer, context)?;
    known_keys::check([*spender], &[owner.public()], &ledgers, context)?;
    let (asset, amount) = quantity.resolve(&ledgers)?;
    let client = ledgers.choose(|shards| shards.home(&asset))?;
    let local = |id| ledgers.shards().map_or(Ok(id), |all| all.id_on(client.library(), &id));
    let price = match price.as_ref().map(|price| price.resolve(&ledgers)).transpose()? {
        Some((id, amount)) => Some(Price::new(local(id).map_err(failure)?, amount)),
        None => None,
    };
    let allowance =
        Allowance::new(local(asset).map_err(failure)?, amount, until.on(&client)?, price);
    let statement = Create::allowance(spender.key, allowance);
    let statement = idempotency.idempotency_key.iter().fold(statement, Create::idempotency_key);
    let sent = client.library().create(&statement, &owner).map_err(failure)?;
    Ok(sent_as(&sent, &[("allowance_id", json!(sent.id))]))
}

fn list(List { owner, spender, connection }: &List, context: &Context) -> Result<Printed, Failure> {
    let head = ["allowance", "status", "left", "until", "price", "owner", "spender", "asset"];
    let rows = Rows::new(context.output, &head);
    Ledgers::reading(connection, context)?.print_each(None, rows, |Part { client, .. }, rows| {
        let ledgers = Ledgers::from(client.clone());
        let amount = |asset, shares: u64| ledgers.decimals(&asset).map(|it| it.text(shares));
        let row = |given: &GivenAllowance| -> Result<Row, Failure> {
            let Allowance { asset, until, price, .. } = given.allow;
            let price = match price {
                Some(price) => format!("{} of {}", amount(price.asset, price.amount)?, price.asset),
                None => "-".to_owned(),
            };
            let cells = vec![
                given.id.to_string(),
                given.status.words().to_owned(),
                format!("{} of {}", amount(asset, given.left)?, amount(asset, given.allow.amount)?),
                utc(until),
                price,
                names::short(&given.owner),
                names::short(&given.spender),
                asset.to_string(),
            ];
            Ok(Row::line(cells, &json!(given)))
        };
        for page in client.library().allowances(owner.as_ref(), spender.as_ref()) {
            let page = page.map_err(failure)?.items.iter().map(row).collect::<Result<_, _>>()?;
            if !rows.print(page)? {
                break;
            }
        }
        Ok(())
    })
}

fn revoke(
    Chosen { id, signer, connection }: &Chosen,
    context: &Context,
) -> Result<Printed, Failure> {
    let client = Ledgers::open(connection, context)?.having(id)?;
    let sent = client.library().revoke_allowance(id, &only_signer(signer, context)?);
    Ok(match sent.map_err(repeatable_failure)? {
        Some(sent) => sent_as(&sent, &[("allowance_id", json!(id))]),
        None => Printed::fields(
            &[("allowance", id.to_string()), ("status", "has ended already".to_owned())],
            json!({ "outcome": "unchanged", "allowance_id": id }),
        ),
    })
}

fn transfer(arguments: &Use, context: &Context) -> Result<Printed, Failure> {
    let Draw { client, spender, given, shares } = arguments.drawn.read(context)?;
    let transfer = Transfer::of(given.allow.asset).to(arguments.drawn.to.key, shares);
    let transfer = transfer.metadata(json_text("--metadata", &arguments.metadata)?);
    let name = arguments.idempotency.idempotency_key.iter();
    let transfer = name.fold(transfer, Transfer::idempotency_key);
    let sent = client.library().use_allowance(&given.id, &transfer, &spender).map_err(failure)?;
    Ok(sent_as(&sent, &[("allowance_id", json!(given.id))]))
}

fn sell(Sell { commission, until, drawn }: &Sell, context: &Context) -> Result<Printed, Failure> {
    let Draw { client, spender, given, shares } = drawn.read(context)?;
    let mut sale = Sale::new(given.id, drawn.to.key, shares, until.on(&client)?);
    if let Some((commission, price)) = commission.as_ref().zip(given.allow.price) {
        let decimals = Ledgers::from(client.clone()).decimals(&price.asset)?;
        sale = sale.commission(commission.shares(decimals)?);
    }
    let offer = client.library().offer_sale(&sale, &spender).map_err(failure)?;
    let shown = review::with_members(&offer, &client)?.table;
    note!(
        "{shown}\nthe buyer signs it with cairn group sign FILE, and sends it with cairn group send"
    );
    Ok(Printed { table: offer.group.to_json(), json: None })
}

impl Drawn {
    fn read(&self, context: &Context) -> Result<Draw, Failure> {
        let Chosen { id, signer, connection } = &self.chosen;
        let ledgers = Ledgers::open(connection, context)?;
        let spender = only_signer(signer, context)?;
        known_keys::check([self.to], &[spender.public()], &ledgers, context)?;
        let client = ledgers.having(id)?;
        let given = client.library().allowance(id).map_err(failure)?;
        let shares = match &self.amount {
            Some(amount) => {
                amount.shares(Ledgers::from(client.clone()).decimals(&given.allow.asset)?)?
            }
            None if given.allow.amount == 1 => 1,
            None => {
                return Err(Failure::general("the allowance is for several shares: add --amount"));
            }
        };
        Ok(Draw { client, spender, given, shares })
    }
}
