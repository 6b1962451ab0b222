//! `cairn authority`: the authority of a class freezes, reassigns and withdraws.

use cairn_base::exit::Failure;
use cairn_client::{
    AuthorityAct, Condition, Error, FreezeTarget, OnShard, OutputReference, PublicKey, Query, Sent,
    SigningKey, Subject, TransactionId, Unspent,
};
use cairn_ledger::register::REASON;
use cairn_tables::json::Json;
use clap::{Args, Subcommand};
use serde_json::{Value, json};

use crate::{
    asset::{Idempotency, not_blank, shares_of, transfer::output_reference},
    class::powers,
    console::print::{Printed, Row, Rows, cell},
    context::{
        Context,
        amounts::{self, Portion},
        client::{Client, failure, repeatable_failure},
        known_keys::{self, TypedKey},
        ledgers::{Ledgers, Part},
        names::{self, AssetName},
        profile::Connection,
    },
    signing::{self, Cosigning},
};

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Stop the spending of an asset, or of all of a key's assets in a class
    Freeze(Freeze),
    /// End a freeze
    Unfreeze(Freeze),
    /// Give shares to another owner, without the signature of the present owner
    Reassign {
        /// The new owner
        #[arg(long, value_name = "KEY", value_parser = TypedKey::parse)]
        to: TypedKey,
        #[command(flatten)]
        taking: Taking,
    },
    /// Take shares out of circulation for ever, or end an attestation, without the signature of their owner
    Withdraw(Taking),
    /// Show whether an asset or a key is frozen and why, and what the authority may do
    Show {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        connection: Connection,
    },
}

/// An asset, or a key within a class.
#[derive(Debug, Args)]
pub(super) struct Target {
    /// The asset: its id, a name such as diamond/A-17, or the name of a class that has only one asset
    #[arg(long, required_unless_present = "class", conflicts_with_all = ["class", "owner"])]
    asset: Option<AssetName>,
    /// With --owner, in place of --asset: all of that owner's assets in this class
    #[arg(long, value_name = "NAME", value_parser = names::class, requires = "owner")]
    class: Option<String>,
    /// With --class: the owner's public key
    #[arg(long, value_name = "KEY", value_parser = TypedKey::parse, requires = "class")]
    owner: Option<TypedKey>,
}

#[derive(Debug, Args)]
pub(super) struct Freeze {
    #[command(flatten)]
    target: Target,
    /// With --asset: also act on every asset that was made from it. Such a freeze is called a recall
    #[arg(long, requires = "asset")]
    descendants: bool,
    /// With --asset: only the asset itself. You need this flag or --descendants to freeze an asset from which others
    /// were made, and to end a recall
    #[arg(long, requires = "asset", conflicts_with = "descendants")]
    no_descendants: bool,
    #[command(flatten)]
    decision: Decision,
}

/// The shares of a reassignment or a withdrawal.
#[derive(Debug, Args)]
pub(super) struct Taking {
    /// The asset: its id, a name such as diamond/A-17, or the name of a class that has only one asset
    #[arg(long)]
    asset: AssetName,
    /// The present owner, or the signer of an attestation
    #[arg(long = "owner", value_name = "KEY", value_parser = names::key)]
    from: PublicKey,
    /// The amount to take, or `all`; leave it out for an asset of one share
    #[arg(long, value_parser = amounts::portion)]
    amount: Option<Portion>,
    /// Take from exactly this output, which may have further owners or be in escrow
    #[arg(long, value_name = "TX:INDEX", value_parser = output_reference)]
    spend: Option<OutputReference>,
    #[command(flatten)]
    idempotency: Idempotency,
    #[command(flatten)]
    decision: Decision,
}

/// The flags of each act.
#[derive(Debug, Args)]
struct Decision {
    /// The reason for the act; it stays in the history, where everybody can read it
    #[arg(long, value_name = "TEXT", value_parser = not_blank)]
    reason: String,
    #[command(flatten)]
    signing: Cosigning,
    #[command(flatten)]
    connection: Connection,
}

/// A committed transaction, and the name of its shard if there are several.
type Done = (Option<String>, Sent);

/// The most parts that a freeze names. Each takes a request.
const PARTS_MAX: usize = 100;

const PRINTING: &str = "a transaction that is printed";

pub(super) fn run(command: &Command, context: &Context) -> Result<Printed, Failure> {
    match command {
        Command::Freeze(arguments) => set_frozen(arguments, true, context),
        Command::Unfreeze(arguments) => set_frozen(arguments, false, context),
        Command::Reassign { to, taking } => take(taking, Some(*to), context),
        Command::Withdraw(taking) => take(taking, None, context),
        Command::Show { target, connection } => {
            if target.asset.is_some() {
                note!("an owner can be frozen too: cairn asset show names those that are");
            }
            let rows =
                Rows::new(context.output, &["frozen", "authority may", "statement", "reason"]);
            Ledgers::reading(connection, context)?.print_each(
                target.asset.as_ref(),
                rows,
                |part, rows| rows.print(vec![target.state(part)?]).map(drop),
            )
        }
    }
}

impl Target {
    /// `asset` is the id of `--asset`.
    fn with(&self, asset: Option<TransactionId>) -> FreezeTarget {
        let key = || {
            self.class.clone().zip(self.owner).map(|(class, key)| FreezeTarget::Key(class, key.key))
        };
        asset.map(FreezeTarget::Asset).or_else(key).expect("clap requires an asset or a key")
    }

    /// Its freeze on one ledger.
    fn state(&self, Part { client, asset, .. }: &Part) -> Result<Row, Failure> {
        let library = client.library();
        let (authority, statement) = match self.with(*asset) {
            FreezeTarget::Asset(id) => {
                client.check_asset(&id)?;
                library.standing(&id).map(|it| (it.authority, it.frozen_by)).map_err(failure)?
            }
            FreezeTarget::Key(class, key) => {
                let version = library.current_class(&class).map_err(failure)?.version;
                let authority = library.register_rules(&class, version).map_err(failure)?.authority;
                let last = authority.as_ref().map(|_| library.freezes(&class, Subject::Key(key)));
                (
                    authority,
                    last.transpose().map_err(failure)?.filter(|it| it.frozen).and_then(|it| it.id),
                )
            }
            _ => unreachable!("the flags name an asset or a key"),
        };
        let reason = statement.map(|id| reason_of(client, &id)).transpose()?.flatten();
        let cells = vec![
            cell(&Json::Bool(statement.is_some())),
            powers(authority.as_ref().map_or(&[], |it| &it.may)),
            statement.map_or_else(|| "-".to_owned(), |id| id.to_string()),
            match (&reason, statement) {
                (Some(text), _) => json!(text).to_string(),
                (None, Some(_)) => "(erased or pruned)".to_owned(),
                (None, None) => "-".to_owned(),
            },
        ];
        let json = json!({ "frozen": statement.is_some(), "frozen_by": statement, "reason": reason, "authority": authority });
        Ok(Row::line(cells, &json))
    }
}

/// The reason of a freeze, unless it is erased or pruned.
fn reason_of(client: &Client, statement: &TransactionId) -> Result<Option<String>, Failure> {
    let found = match client.library().transaction(statement) {
        Err(error) if error.is_pruned() => return Ok(None),
        found => Json::parse(found.map_err(failure)?.bytes()).unwrap_or_default(),
    };
    Ok(found["asset"]["data"][REASON].as_str().map(str::to_owned))
}

fn set_frozen(
    Freeze { target, descendants, no_descendants, decision }: &Freeze,
    frozen: bool,
    context: &Context,
) -> Result<Printed, Failure> {
    let Decision { reason, signing, connection } = decision;
    let ledgers = Ledgers::open(connection, context)?;
    let keys = signing.own_keys(context)?;
    let asset = target.asset.as_ref().map(|it| ledgers.resolve(it)).transpose()?;
    if let Some(asset) = asset.filter(|_| *descendants) {
        if signing.is_printed() {
            return Err(Failure::general(
                "a recall takes several transactions, which cannot be printed: give all keys, or freeze each asset of cairn asset trace",
            ));
        }
        return recall(&ledgers, asset, frozen, reason, keys);
    }
    // Ignore errors: a ledger without a search index must take the freeze too, and `note_not_stopped` warns of them.
    if let Some(asset) = asset.filter(|_| frozen && !no_descendants)
        && let Some(part) = parts_of(&ledgers, &asset).unwrap_or_default().first()
    {
        return Err(Failure::general(format!(
            "nothing is frozen: assets such as {part} were made from it. Add --descendants to freeze them too, or --no-descendants to leave them free"
        )));
    }
    if let Some(asset) = asset.filter(|_| !frozen && !no_descendants) {
        check_not_recalled(&ledgers, asset)?;
    }
    // The freeze of a mistyped key would leave the right one free.
    known_keys::check(
        target.owner.filter(|_| frozen),
        &signing.all_keys(&keys),
        &ledgers,
        context,
    )?;
    let what = target.with(asset);
    let own = Vec::from_iter(&keys);
    let unchanged = match (frozen, asset) {
        (true, _) => "it is frozen already",
        (false, Some(_)) => {
            "the asset is not frozen (the freeze of an owner ends with --class and --owner)"
        }
        (false, None) => "it is not frozen",
    };
    if let (Some(shard), Some(_)) = (connection.shard(), context.profile.shards(connection)?) {
        note!("each shard has freezes of its own, and this concerns only {shard}");
    }
    if signing.is_printed() {
        let prepared = ledgers.only(PRINTING)?.library().prepare_freeze(
            &what,
            frozen,
            reason,
            &signing.all_keys(&keys),
        );
        let nothing = || Failure::general(format!("{unchanged}, so there is nothing to sign"));
        return signing::printed(prepared.map_err(failure)?.ok_or_else(nothing)?, &keys);
    }
    let done = match ledgers.shards() {
        Some(shards) => shards.set_frozen(&what, frozen, reason, &own).map(on_shards),
        None if frozen => ledgers.first()?.library().freeze(&what, reason, &own).map(on_one),
        None => ledgers.first()?.library().unfreeze(&what, reason, &own).map(on_one),
    };
    let done = done.map_err(|error| match ledgers.shards() {
        Some(_) if error.code().is_none() => failure(error)
            .advise("other shards may have this change already, and the same command completes it"),
        _ => repeatable_failure(error),
    })?;
    if done.is_empty() {
        note!("{unchanged}, so nothing was sent");
    }
    let mut subject = match asset {
        Some(id) => vec![("asset_id", json!(id))],
        None => {
            vec![("class", json!(target.class)), ("owner", json!(target.owner.map(|it| it.key)))]
        }
    };
    subject.push(("frozen", json!(frozen)));
    // An error must not hide that the freeze is committed.
    if frozen && let Err(why) = note_not_stopped(&ledgers, &what, &mut subject) {
        note!("warning: what this freeze does not stop is not known: {why}");
    }
    Ok(report(&subject, &done))
}

/// Fails if the recall of a lot keeps a part frozen. A ledger without a search index cannot tell, and takes the end too.
fn check_not_recalled(ledgers: &Ledgers, lot: TransactionId) -> Result<(), Failure> {
    let parts = ledgers.first()?.library().all_descendants(&lot).unwrap_or_else(|why| {
        note!("warning: it is not known whether a recall keeps parts of it frozen: {why}");
        Vec::new()
    });
    let Some(part) = parts.iter().find(|part| part.state.recall == Some(lot)) else {
        return Ok(());
    };
    Err(Failure::general(format!(
        "nothing has changed: its recall keeps assets such as {} frozen. Add --descendants to free them too, or --no-descendants to leave them frozen",
        part.asset.id
    )))
}

/// Freezes an asset and its descendants, or ends that.
fn recall(
    ledgers: &Ledgers,
    asset: TransactionId,
    frozen: bool,
    reason: &str,
    keys: Vec<SigningKey>,
) -> Result<Printed, Failure> {
    let keys = Vec::from_iter(keys.into_iter().map(std::sync::Arc::new));
    let Client(client) = ledgers.first()?;
    let recall = if frozen {
        client.recall(&asset, reason, &keys)
    } else {
        client.end_recall(&asset, reason, &keys)
    };
    let recall = recall.map_err(|error| {
        failure(error)
            .advise("some assets may have this change already, and the same command completes it")
    })?;
    if !recall.unreached.is_empty() {
        recall.unreached.iter().for_each(|id| note!("not frozen: {id}"));
        return Err(Failure::general(format!(
            "the asset and {} made from it are frozen, but these keys may not freeze {} more: ask the authorities of their classes",
            recall.frozen.len(),
            recall.unreached.len()
        )));
    }
    if !frozen && !recall.frozen.is_empty() {
        note!(
            "{} assets that were made from it stay frozen for another cause",
            recall.frozen.len()
        );
    }
    let subject = [
        ("asset_id", json!(asset)),
        ("frozen", json!(frozen)),
        ("frozen_descendants", json!(recall.frozen)),
    ];
    Ok(report(&subject, &on_one(recall.sent)))
}

/// Names what goes on in spite of a freeze, and adds the parts of an asset to the result.
fn note_not_stopped(
    ledgers: &Ledgers,
    target: &FreezeTarget,
    subject: &mut Vec<(&str, Value)>,
) -> Result<(), Failure> {
    let FreezeTarget::Asset(id) = target else { return Ok(()) };
    let parts = parts_of(ledgers, id)?;
    if !parts.is_empty() {
        note!(
            "warning: the freeze does not stop the assets that were made from it; --descendants freezes them too:"
        );
        parts.iter().for_each(|part| note!("  {part}"));
        subject.push(("parts", json!(parts)));
    }
    Ok(())
}

/// The assets that were made from one, and from those, the nearest first.
fn parts_of(ledgers: &Ledgers, asset: &TransactionId) -> Result<Vec<TransactionId>, Failure> {
    let mut found = vec![*asset];
    let mut next = 0;
    while let Some(parent) = found.get(next).copied() {
        for Part { client, asset, .. } in ledgers.parts(Some(&by_id(parent)))? {
            let query = asset.iter().fold(Query::new(), Query::parent);
            for part in client.library().assets(query).items() {
                let part = part.map_err(failure)?.id;
                if found.len() > PARTS_MAX {
                    note!("there are more parts: cairn query assets --all --parent {parent}");
                    return Ok(found.split_off(1));
                }
                if !found.contains(&part) {
                    found.push(part);
                }
            }
        }
        next += 1;
    }
    Ok(found.split_off(1))
}

fn by_id(id: TransactionId) -> AssetName {
    AssetName(cairn_client::AssetName::Id(id))
}

/// The escrows and joint outputs of an owner, as `--spend` takes them. Each is also named on stderr.
fn left_with(
    ledgers: &Ledgers,
    asset: TransactionId,
    owner: PublicKey,
) -> Result<Vec<String>, Failure> {
    let mut left = Vec::new();
    for Part { client, asset: local, .. } in ledgers.parts(Some(&by_id(asset)))? {
        let act = AuthorityAct::withdraw(local.unwrap_or(asset), owner, "");
        left.extend(client.library().left_by(&act).map_err(failure)?);
    }
    let mut references = Vec::new();
    let decimals = ledgers.decimals(&asset)?;
    for Unspent { amount, spend, .. } in left {
        let reference = format!("{}:{}", spend.output.transaction, spend.output.index);
        note!(
            "{} are left in an escrow or a joint output of {}: --spend {reference} --amount all takes them",
            decimals.text(amount),
            names::all_short(&spend.owners)
        );
        references.push(reference);
    }
    Ok(references)
}

/// A reassignment with a new owner, and otherwise a withdrawal.
fn take(taking: &Taking, to: Option<TypedKey>, context: &Context) -> Result<Printed, Failure> {
    let Taking { asset: name, from, amount, spend, idempotency, decision } = taking;
    let Decision { reason, signing, connection } = decision;
    let ledgers = Ledgers::open(connection, context)?;
    let keys = signing.own_keys(context)?;
    let asset = ledgers.resolve(name)?;
    let amount = shares_of(amount.as_ref(), name, &asset, &ledgers)?;
    known_keys::check(to, &signing.all_keys(&keys), &ledgers, context)?;
    let to = to.map(|it| it.key);
    let own = Vec::from_iter(&keys);
    let act = match to {
        Some(to) => AuthorityAct::reassign(asset, *from, Condition::Ed25519(to), reason),
        None => AuthorityAct::withdraw(asset, *from, reason),
    };
    let act = amount.into_iter().fold(act, AuthorityAct::amount);
    let act = spend.iter().copied().fold(act, AuthorityAct::spend);
    let act = idempotency.idempotency_key.iter().fold(act, AuthorityAct::idempotency_key);
    let act = act.everything();
    if signing.is_printed() {
        let prepared =
            ledgers.only(PRINTING)?.library().prepare_act(&act, &signing.all_keys(&keys));
        return signing::printed(prepared.map_err(failure)?, &keys);
    }
    let done = match ledgers.shards() {
        Some(shards) => shards.act(&act, &own).map(on_shards),
        None => ledgers.first()?.library().act(&act, &own).map(on_one),
    };
    let is_repeatable =
        amount.is_none() || spend.is_some() || idempotency.idempotency_key.is_some();
    let is_checked = done.as_ref().err().is_none_or(|it| matches!(it, Error::Terms(_)));
    let left = (is_checked && amount.is_none() && spend.is_none())
        .then(|| left_with(&ledgers, asset, *from));
    let done = done.map_err(if is_repeatable { repeatable_failure } else { failure })?;
    let mut subject = vec![("asset_id", json!(asset)), ("from", json!(from))];
    subject.extend(to.map(|key| ("to", json!(key))));
    if to.is_none() && amount.is_none_or(|shares| shares == 1) {
        let home = ledgers.home(&by_id(asset))?;
        let other = home.library().still_admitted_by(&asset).map_err(failure)?;
        subject.extend(other.map(|other| ("still_admitted_by", json!(other))));
    }
    let why = match left {
        Some(Ok(left)) if !left.is_empty() => {
            subject.push(("left", json!(left)));
            "escrows or joint outputs of the owner are left".to_owned()
        }
        Some(Err(why)) => format!("escrows and joint outputs may be left: {why}"),
        _ => return Ok(report(&subject, &done)),
    };
    let why = format!("the shares that the owner had alone are taken, but {why}");
    Err(report(&subject, &done).before(Failure::general(why), context.output))
}

fn on_one(all: impl IntoIterator<Item = Sent>) -> Vec<Done> {
    all.into_iter().map(|sent| (None, sent)).collect()
}

fn on_shards(all: Vec<OnShard<Sent>>) -> Vec<Done> {
    all.into_iter().map(|it| (Some(it.shard), it.value)).collect()
}

/// The result of an act, which takes no transaction, one, or several.
fn report(subject: &[(&str, Value)], done: &[Done]) -> Printed {
    let mut fields = Vec::new();
    let mut transactions = Vec::new();
    for (shard, Sent { id, height, index, resubmitted, .. }) in done {
        let block = String::from_iter(height.map(|it| format!(", block {it}")));
        let place = String::from_iter(shard.iter().map(|name| format!(" of {name}")));
        fields.push((
            if *resubmitted { "was there already" } else { "committed" },
            format!("{id}{block}{place}"),
        ));
        let mut one = json!({ "transaction_id": id, "resubmitted": resubmitted, "height": height, "index": index });
        shard.iter().for_each(|name| one["shard"] = json!(name));
        transactions.push(one);
    }
    let outcome = if done.is_empty() { "unchanged" } else { "committed" };
    let mut json = json!({ "outcome": outcome, "transactions": transactions });
    for (name, value) in subject {
        fields.push((name.trim_end_matches("_id"), cell(&value.clone().into())));
        json[name] = value.clone();
    }
    Printed::fields(&fields, json)
}
