//! `cairn escrow`: outputs that their receiver can claim until a deadline, and their sender afterwards.

use std::collections::{BTreeMap, btree_map::Entry};

use cairn_base::{exit::Failure, text::bare};
use cairn_client::{
    ErrorCode, Escrowed, PublicKey, Query, TermsError, TransactionId, Transfer,
    api::accounts::OpenEscrow,
};
use clap::{Args, Subcommand};
use serde_json::json;

use crate::{
    accounts::when_indexed,
    asset::{
        Annotations, Caveats, Delivery, Idempotency, Merges, Quantity, Sending, json_text,
        only_signer, send_advising,
    },
    certified::ReadSource,
    console::print::{Printed, Row, Rows, harmless},
    context::{
        Context,
        amounts::{self, Amount, Portion},
        client::{Client, failure, text},
        dates::utc,
        deadline,
        known_keys::{self, TypedKey},
        ledgers::{Ledgers, Part},
        names::{self, AssetName},
        profile::{Connection, Signer},
        scales::{has_registers, marked},
        seals::SealFlags,
    },
};

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Put an amount in escrow for a receiver
    Create(Create),
    /// Claim an escrow, or a part of it, as its receiver, before the deadline
    Claim {
        /// The amount to take, or `all`; the rest returns to the sender at once. Leave it out for an escrow of one
        /// share
        #[arg(long, value_parser = amounts::portion)]
        amount: Option<Portion>,
        #[command(flatten)]
        take: Take,
    },
    /// Return an escrow to its sender: as its receiver before the deadline, or as its sender from then on
    Cancel(Take),
    /// Take an escrow back as its sender, from the deadline on
    Refund(Take),
    /// List the open escrows of which a key is the sender or the receiver
    List(List),
}

#[derive(Debug, Args)]
pub(super) struct Create {
    #[command(flatten)]
    quantity: Quantity,
    /// Address of the receiver
    #[arg(long, value_name = "KEY", value_parser = TypedKey::parse)]
    to: TypedKey,
    /// Deadline for the receiver: a duration such as 7d, or a date
    #[arg(long = "deadline", value_name = "TIME", value_parser = deadline::parse)]
    until: deadline::Deadline,
    #[command(flatten)]
    signer: Signer,
    #[command(flatten)]
    annotations: Annotations,
    #[command(flatten)]
    merges: Merges,
    #[command(flatten)]
    idempotency: Idempotency,
    #[command(flatten)]
    delivery: Delivery,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Args)]
pub(super) struct Take {
    /// The transaction that created the escrow, and the index of the output if it created several
    #[arg(value_name = "TX[:INDEX]", value_parser = reference)]
    escrow: (TransactionId, Option<u32>),
    /// Metadata of this transaction: a JSON object, or @FILE
    #[arg(long, value_name = "JSON", default_value = "null")]
    metadata: String,
    #[command(flatten)]
    sealed: SealFlags,
    #[command(flatten)]
    signer: Signer,
    #[command(flatten)]
    sending: Sending,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Args)]
pub(super) struct List {
    /// Public key of the sender or the receiver [default: the public key of --key]
    #[arg(long, value_name = "KEY", value_parser = names::key)]
    owner: Option<PublicKey>,
    /// Only escrows of this asset
    #[arg(long)]
    asset: Option<AssetName>,
    #[command(flatten)]
    signer: Signer,
    #[command(flatten)]
    source: ReadSource,
}

/// How an escrow ends.
#[derive(Clone, Copy)]
enum Ending<'a> {
    Claim(Option<&'a Portion>),
    Cancel,
    Refund,
}

pub(super) fn run(command: &Command, context: &Context) -> Result<Printed, Failure> {
    match command {
        Command::Create(arguments) => create(arguments, context),
        Command::Claim { amount, take: arguments } => {
            take(arguments, Ending::Claim(amount.as_ref()), context)
        }
        Command::Cancel(arguments) => take(arguments, Ending::Cancel, context),
        Command::Refund(arguments) => take(arguments, Ending::Refund, context),
        Command::List(arguments) => list(arguments, context),
    }
}

fn create(arguments: &Create, context: &Context) -> Result<Printed, Failure> {
    let Create {
        quantity,
        to,
        until,
        signer,
        annotations,
        merges,
        idempotency,
        delivery,
        connection,
    } = arguments;
    let ledgers = Ledgers::open(connection, context)?;
    let key = only_signer(signer, context)?;
    known_keys::check([*to], &[key.public()], &ledgers, context)?;
    let to = &to.key;
    if key.public() == *to {
        return Err(Failure::general(TermsError::OneParty(*to)));
    }
    let (asset, amount) = quantity.resolve(&ledgers)?;
    let transfer = annotations.on_transfer(Transfer::of(asset))?.merge_metadata(merges.metadata()?);
    let transfer = idempotency.idempotency_key.iter().fold(transfer, Transfer::idempotency_key);
    let sender = key.public();
    let escrow_until = |until| transfer.clone().escrow(sender, *to, amount, until);
    // The choice of the shard does not depend on the deadline.
    let until =
        until.on_chosen(&ledgers, |shards| shards.for_transfer(&escrow_until(0), &[sender]))?;
    let mut printed = delivery.transfer(&ledgers, escrow_until(until), &[key])?;
    if let Some(json) = &mut printed.json {
        let output = format!("{}:0", text(&json["transaction_id"]));
        let until = if json["resubmitted"] == true {
            "the deadline of the first run".to_owned()
        } else {
            utc(until)
        };
        note!(
            "until {until}, {} can take it: cairn escrow claim {output} --amount all",
            names::shown(to)
        );
        json.set("escrow", output.as_str());
    }
    Ok(printed)
}

fn take(arguments: &Take, ending: Ending<'_>, context: &Context) -> Result<Printed, Failure> {
    let Take { escrow: (id, index), metadata, sealed, signer, sending, connection } = arguments;
    let client = Ledgers::open(connection, context)?.having(id)?;
    let key = only_signer(signer, context)?;
    let mut found = client.library().escrowed_for(id, &key.public()).map_err(failure)?;
    found.retain(|escrow| index.is_none_or(|index| index == escrow.output.index));
    let [escrow] = &found[..] else {
        let (has, other) = if found.is_empty() {
            ("no such output", ", and cairn asset reverse pays back a payment")
        } else {
            ("several outputs", "")
        };
        return Err(Failure::general(format!(
            "transaction {id} has {has} in escrow: cairn escrow list shows each as TX:INDEX{other}"
        )));
    };
    if escrow.receiver == key.public() {
        let caveats = Caveats::read(&client, &escrow.asset)?;
        caveats.sentences(&escrow.asset).iter().for_each(|it| note!("{}", harmless(it)));
    }
    let metadata = json_text("--metadata", metadata)?;
    let end = match ending {
        Ending::Claim(None) if escrow.amount > 1 => {
            return Err(Failure::general(
                "the escrow has several shares: add --amount with a number, or --amount all; nothing was sent",
            ));
        }
        Ending::Claim(None | Some(Portion::All)) => escrow.claim_draft(&metadata),
        Ending::Claim(Some(Portion::Amount(amount))) => {
            escrow.partial_claim_draft(part_of(escrow, amount, &client)?, &metadata)
        }
        Ending::Cancel => escrow.cancel_draft(&key.public(), &metadata),
        Ending::Refund => escrow.refund_draft(&metadata),
    };
    let transfer =
        client.library().sign_escrow_end(&end, &sealed.seals()?, &key).map_err(failure)?.bytes;
    let until = utc(escrow.until);
    let asset = escrow.asset;
    send_advising(&client, &transfer, sending, |code| match code {
        ErrorCode::EscrowLocked => Some(format!(
            "a refund is possible from {until} on; before that, the receiver can run cairn escrow cancel"
        )),
        ErrorCode::EscrowExpired => Some(format!("the deadline was {until}: ask the sender")),
        ErrorCode::DoubleSpend => {
            Some(format!("it was claimed or refunded: see cairn asset history {asset}"))
        }
        _ => None,
    })
}

/// The shares of an amount that the escrow has.
fn part_of(escrow: &Escrowed, amount: &Amount, client: &Client) -> Result<u64, Failure> {
    let decimals = Ledgers::from(client.clone()).decimals(&escrow.asset)?;
    let shares = amount.shares(decimals)?;
    if shares > escrow.amount {
        let held = decimals.text(escrow.amount);
        return Err(Failure::general(format!("the escrow has only {held}; nothing was sent")));
    }
    Ok(shares)
}

fn list(
    List { owner, asset, signer, source }: &List,
    context: &Context,
) -> Result<Printed, Failure> {
    let ledgers = source.ledgers(context, Ledgers::reading)?;
    let owner = owner.map_or_else(|| only_signer(signer, context).map(|key| key.public()), Ok)?;
    let head = ["escrow", "amount", "until", "open to", "sender", "receiver", "asset"];
    ledgers.print_each(
        asset.as_ref(),
        Rows::new(context.output, &head),
        |Part { client, asset, .. }, rows| {
            asset.iter().try_for_each(|id| client.check_asset(id))?;
            let escrows: Vec<OpenEscrow> = when_indexed(|| match &asset {
                Some(asset) => client.library().escrows_of_asset(&owner, asset),
                None => client.library().escrows(&owner, Query::new()).items().collect(),
            })?;
            let mut known = BTreeMap::new();
            let mut page = Vec::new();
            let has_registers = !escrows.is_empty() && has_registers(client.library())?;
            let now = client.library().ledger_time_ms().map_err(failure)?;
            for mut escrow in escrows {
                let local = escrow.asset_id;
                escrow.asset_id = client.home_id(local, escrow.home);
                if let Entry::Vacant(new) = known.entry(local) {
                    let caveats = new.insert(if has_registers {
                        Caveats::read(client, &local)?
                    } else {
                        Caveats::default()
                    });
                    caveats
                        .sentences(&escrow.asset_id)
                        .iter()
                        .for_each(|it| note!("{}", harmless(it)));
                }
                page.push(row(&escrow, &known[&local], now));
            }
            rows.print(page).map(drop)
        },
    )
}

fn row(escrow: &OpenEscrow, caveats: &Caveats, now: u64) -> Row {
    // A freeze of the asset or of a party stops a claim, and no refund.
    let is_frozen = escrow.frozen_by.is_some();
    let open_to = if now >= escrow.until_ms {
        "refund"
    } else if is_frozen {
        "nothing: frozen"
    } else if caveats.standing.is_expired(now) {
        "nothing: expired"
    } else {
        "claim"
    };
    let cells = vec![
        format!("{}:{}", escrow.output.transaction_id, escrow.output.output_index),
        caveats.decimals().text(escrow.amount),
        utc(escrow.until_ms),
        open_to.to_owned(),
        names::short(&escrow.sender),
        names::short(&escrow.receiver),
        escrow.asset_id.to_string(),
    ];
    let mut json = marked(json!(escrow), caveats.decimals());
    caveats.json().into_iter().for_each(|it| json["standing"] = it);
    if is_frozen {
        json["frozen"] = true.into();
    }
    Row::line(cells, &json)
}

fn reference(text: &str) -> Result<(TransactionId, Option<u32>), String> {
    if text.contains(':') {
        crate::asset::transfer::output_reference(text).map(|it| (it.transaction, Some(it.index)))
    } else {
        bare(text).parse().map(|id| (id, None)).map_err(|error| format!("{error}"))
    }
}
