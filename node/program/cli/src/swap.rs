//! `cairn swap`: two keys exchange assets, all or nothing.

use std::collections::BTreeMap;

use cairn_base::exit::Failure;
use cairn_client::{GroupState, PublicKey, Swap, TransactionId};
use clap::{Args, Subcommand};
use serde_json::json;

use crate::{
    asset::{Quantity, json_text, only_signer},
    console::print::Printed,
    context::{
        Context,
        client::{Client, failure},
        deadline,
        ledgers::Ledgers,
        names::{self, AssetName},
        profile::{Connection, Signer},
        seals::SealFlags,
    },
    group::{
        self, GroupFile,
        deal::{self, Deal, resolved},
        review,
    },
};

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Sign your side of a swap, and print the offer for the other party
    Offer(Offer),
    /// Show who gives what in an offer, and whether it is still open
    Show(GroupFile),
    /// Show what you give and get, then sign and send the swap; accepting twice is harmless
    Accept(Accept),
}

#[derive(Debug, Args)]
pub(super) struct Offer {
    /// What you give; repeat it for several assets. An asset of one share needs no amount
    #[arg(long, value_name = "ASSET[:AMOUNT]", required = true)]
    give: Vec<Quantity>,
    /// What you get; repeat it for several assets
    #[arg(long, value_name = "ASSET[:AMOUNT]", required = true)]
    get: Vec<Quantity>,
    /// Public key of the other party
    #[arg(long, value_name = "KEY", value_parser = names::key)]
    with: PublicKey,
    /// Deadline for accepting the offer: a duration, or a date
    #[arg(long = "deadline", value_name = "TIME", default_value = "1h", value_parser = deadline::parse)]
    until: deadline::Deadline,
    /// Metadata of all transfers: a JSON object, or @FILE. With the prefix ASSET= it is the metadata of that asset's
    /// transfer only
    #[arg(long, value_name = "[ASSET=]JSON", value_parser = metadata)]
    metadata: Vec<(Option<AssetName>, String)>,
    #[command(flatten)]
    sealed: SealFlags,
    #[command(flatten)]
    signer: Signer,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Args)]
#[command(mut_arg("give", |it| it.requires("get")), mut_arg("get", |it| it.requires("give")))]
pub(super) struct Accept {
    #[command(flatten)]
    deal: Deal,
    /// Accept the offer only if all its transfers have exactly this metadata. With the prefix ASSET= only that
    /// asset's transfer is checked
    #[arg(long, value_name = "[ASSET=]JSON", value_parser = metadata)]
    metadata: Vec<(Option<AssetName>, String)>,
    /// Never ask for confirmation; the offer is then accepted only with --give and --get
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    signer: Signer,
    #[command(flatten)]
    file: GroupFile,
}

pub(super) fn run(command: &Command, context: &Context) -> Result<Printed, Failure> {
    match command {
        Command::Offer(arguments) => offer(arguments, context),
        Command::Show(file) => {
            let (client, offer) = file.review(context)?;
            offer.check_swap().map_err(failure)?;
            review::swap(&offer, &offer.parties[0], false, &client)
        }
        Command::Accept(arguments) => accept(arguments, context),
    }
}

fn offer(arguments: &Offer, context: &Context) -> Result<Printed, Failure> {
    let ledgers = Ledgers::open(&arguments.connection, context)?;
    let key = only_signer(&arguments.signer, context)?;
    let gives = resolved(&arguments.give, &ledgers)?;
    let gets = resolved(&arguments.get, &ledgers)?;
    let swap_until = |until| {
        let swap = Swap::with(arguments.with, until);
        let swap = gives.iter().fold(swap, |swap, (asset, amount)| swap.give(*asset, *amount));
        gets.iter().fold(swap, |swap, (asset, amount)| swap.get(*asset, *amount))
    };
    // The choice of the shard does not depend on the deadline.
    let client = ledgers.choose(|shards| shards.for_swap(&swap_until(0), key.public(), None))?;
    let mut swap = swap_until(arguments.until.on(&client)?).seals(arguments.sealed.seals()?);
    let assets: Vec<_> = gives.into_keys().chain(gets.into_keys()).collect();
    for (asset, text) in by_asset(&arguments.metadata, &assets, &ledgers)? {
        swap = swap.metadata(asset, text);
    }
    let client = client.0;
    let offer = match client.shards() {
        Some(shards) => shards.offer(&swap, &key, client.shard_name()).map_err(failure)?.value,
        None => client.offer(&swap, &key).map_err(failure)?,
    };
    // The offer has the ids that its assets have on its shard.
    let own = client.shards().map(|it| it.of_chain(offer.group.chain()).cloned()).transpose();
    let client = Client(own.map_err(failure)?.unwrap_or(client));
    let shown = review::swap(&offer, offer.side_of(key.public()).map_err(failure)?, true, &client)?;
    note!("{}\nthe other party accepts it with cairn swap accept FILE", shown.table);
    Ok(Printed { table: offer.group.to_json(), json: None })
}

fn accept(
    Accept { deal, metadata, yes, signer, file }: &Accept,
    context: &Context,
) -> Result<Printed, Failure> {
    let key = only_signer(signer, context)?;
    let (client, offer) = file.review(context)?;
    let ledgers = Ledgers::from(client.clone());
    let side = offer.side_of(key.public()).map_err(failure)?;
    note!("{}", review::swap(&offer, side, true, &client)?.table);
    let is_unstated = deal.compare(&offer, &[key.public()], &ledgers)?;
    for (asset, text) in
        by_asset(metadata, &Vec::from_iter(offer.assets.keys().copied()), &ledgers)?
    {
        offer.check_metadata(&asset, text).map_err(failure)?;
    }
    if offer.state == GroupState::Open {
        if let Some(other) = offer.group.missing().iter().find(|it| **it != key.public()) {
            let other = names::shown(other);
            return Err(Failure::general(format!(
                "this offer waits for {other}, who has to accept it"
            )));
        }
        if is_unstated {
            deal::confirm(!*yes && !file.is_stdin())?;
        }
    }
    let members = client.library().accept(&offer, &key);
    let members =
        members.map_err(|error| group::failed(error, "ask the other party for a new offer"))?;
    Ok(group::committed(&members, json!({ "group": offer.group.hash() })))
}

/// The metadata that the flags give to each of these assets.
fn by_asset(
    flags: &[(Option<AssetName>, String)],
    assets: &[TransactionId],
    ledgers: &Ledgers,
) -> Result<Vec<(TransactionId, String)>, Failure> {
    let mut given = BTreeMap::new();
    for (name, text) in flags {
        let asset = name.as_ref().map(|name| ledgers.resolve(name)).transpose()?;
        let is_repeated = given.insert(asset, json_text("--metadata", text)?).is_some();
        if is_repeated || asset.is_some_and(|it| !assets.contains(&it)) {
            return Err(Failure::general(
                "give --metadata at most once for all, and once for each asset of the swap",
            ));
        }
    }
    Ok(assets
        .iter()
        .filter_map(|it| Some((*it, given.get(&Some(*it)).or(given.get(&None))?.clone())))
        .collect())
}

/// Parses `JSON`, `@FILE`, and either of them after `ASSET=`.
fn metadata(text: &str) -> Result<(Option<AssetName>, String), String> {
    let (before, json) = text.split_at(text.find(['{', '@']).unwrap_or(0));
    match before.trim_end().strip_suffix('=') {
        Some(asset) => Ok((Some(asset.parse()?), json.to_owned())),
        None => Ok((None, text.to_owned())),
    }
}
