//! `cairn class`: declares, changes, closes and shows classes.

pub(crate) mod close;
mod definition;
mod privacy;
mod register;
mod removals;
mod replace;
mod schemas;

use std::thread;

use cairn_base::exit::Failure;
use cairn_client::{ClassDefinition, PublicKey, Query, SigningKey};
use cairn_tables::json::Json;
use clap::{Args, Subcommand};
use serde_json::json;

use self::definition::Definition;
pub(super) use self::{definition::described, register::powers};
use crate::{
    asset::sent_as,
    console::print::{Printed, Rows, cell, clip, harmless},
    context::{
        Context,
        client::{Client, failure},
        known_keys::{self, TypedKey},
        ledgers::Ledgers,
        names, pages,
        profile::Connection,
    },
    signing::{self, Cosigning},
};

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Declare a class; repeating the command adds nothing
    Create(Create),
    /// Declare the next version of a class; its schemas apply to new assets and to new revisions of records
    Update(Update),
    /// Vote to close a class for ever, with the member key of a validator
    Close(close::Close),
    /// Vote to replace the lost or stolen keys of an authority, with the member key of a validator
    ReplaceAuthority(replace::ReplaceAuthority),
    /// Show the issuers, administrators and schemas of a class, and who has declared them
    Show {
        /// The name of the class
        #[arg(value_parser = names::class)]
        name: String,
        /// An earlier version [default: the current one]
        #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
        at_version: Option<u32>,
        #[command(flatten)]
        connection: Connection,
    },
    /// List the classes
    List {
        #[command(flatten)]
        connection: Connection,
    },
}

#[derive(Debug, Args)]
pub(super) struct Create {
    /// A key that may create and issue assets of the class; repeat it for each [default: the signers]
    #[arg(long, value_name = "KEY", value_parser = TypedKey::parse, value_delimiter = ',')]
    issuer: Vec<TypedKey>,
    /// With --records: a key that updates and deletes the records, in place of their owners; repeat it for each
    #[arg(long, value_name = "KEY", value_parser = TypedKey::parse, value_delimiter = ',', requires = "records")]
    editor: Vec<TypedKey>,
    #[command(flatten)]
    fixed: register::FixedFlags,
    /// With --unique and shards: the shard on which all assets of the class are created; it can never change
    /// [default: the first shard]
    #[arg(long, value_name = "SHARD", requires = "unique_fields")]
    home: Option<String>,
    #[command(flatten)]
    version: Version,
}

#[derive(Debug, Args)]
pub(super) struct Update {
    /// Add a key that may create and issue assets of the class
    #[arg(long, value_name = "KEY", value_parser = TypedKey::parse, value_delimiter = ',')]
    add_issuer: Vec<TypedKey>,
    /// Remove an issuer; the assets that it has created stay valid
    #[arg(long, value_name = "KEY", value_parser = names::key, value_delimiter = ',')]
    remove_issuer: Vec<PublicKey>,
    /// Add a key that updates and deletes the records, in place of their owners
    #[arg(long, value_name = "KEY", value_parser = TypedKey::parse, value_delimiter = ',')]
    add_editor: Vec<TypedKey>,
    /// Remove an editor; the revisions that it has written stay valid
    #[arg(long, value_name = "KEY", value_parser = names::key, value_delimiter = ',')]
    remove_editor: Vec<PublicKey>,
    #[command(flatten)]
    version: Version,
}

/// The flags of any version.
#[derive(Debug, Args)]
struct Version {
    /// The name of the class: letters, digits, - and _
    #[arg(value_parser = names::class)]
    name: String,
    /// JSON Schema for the data of its assets
    #[arg(long, value_name = "FILE")]
    schema: Option<String>,
    /// JSON Schema for the metadata of every transaction of its assets
    #[arg(long, value_name = "FILE")]
    metadata_schema: Option<String>,
    /// Let the issuers issue more of an asset
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    reissuable: Option<bool>,
    #[command(flatten)]
    privacy: privacy::PrivacyFlags,
    #[command(flatten)]
    register: register::RegisterFlags,
    /// What the class is for
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    /// A key that may sign the next version of the class; repeat it to name all of them [default for a new
    /// class: the signers]
    #[arg(long, value_name = "KEY", value_parser = TypedKey::parse, value_delimiter = ',')]
    administrator: Vec<TypedKey>,
    /// How many administrators must sign the next version [default for a new class: all]
    #[arg(long, value_name = "N")]
    threshold: Option<usize>,
    /// Leave the class without administrators, so that it never changes
    #[arg(long, conflicts_with_all = ["administrator", "threshold"])]
    immutable: bool,
    /// Confirm a risky version: the authority loses a power for ever, none of the signers remains an administrator,
    /// or the ledger applies the new rules only in part
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    signing: Cosigning,
    #[command(flatten)]
    connection: Connection,
}

pub(super) fn run(command: &Command, context: &Context) -> Result<Printed, Failure> {
    match command {
        Command::Create(arguments) => create(arguments, context),
        Command::Update(arguments) => update(arguments, context),
        Command::Close(arguments) => close::run(arguments, context),
        Command::ReplaceAuthority(arguments) => replace::run(arguments, context),
        Command::Show { name, at_version, connection } => {
            show(&Ledgers::reading(connection, context)?.first()?, name, *at_version)
        }
        Command::List { connection } => {
            list(&Ledgers::reading(connection, context)?.first()?, context)
        }
    }
}

/// Whether a transaction has brought a class from the first shard.
pub(super) fn is_carried(declaration: &cairn_client::Parsed) -> bool {
    matches!(declaration.declaration(), Some(cairn_ledger::transaction::Declaration::Delivery(_)))
}

fn keys_of(typed: &[TypedKey]) -> Vec<PublicKey> {
    typed.iter().map(|it| it.key).collect()
}

/// Whether it gets neither assets nor further versions.
fn is_closed(class: &ClassDefinition) -> bool {
    class.issuers.is_empty() && class.administrators.is_empty()
}

fn create(
    Create { issuer, editor, fixed, home, version }: &Create,
    context: &Context,
) -> Result<Printed, Failure> {
    let client = Ledgers::open(&version.connection, context)?.first()?;
    let keys = version.signing.own_keys(context)?;
    let home = home.as_ref().map(|name| {
        let shards =
            client.library().shards().ok_or_else(|| Failure::general("--home needs --shards"))?;
        shards.shard(name.trim()).and_then(|it| it.chain_for_terms()).map_err(failure)
    });
    let signing = version.signing.all_keys(&keys);
    let typed = [&issuer[..], &editor[..]].concat();
    let (issuer, editor) = (&keys_of(issuer), &keys_of(editor));
    let first = ClassDefinition {
        name: version.name.clone(),
        version: 1,
        issuers: if issuer.is_empty() { signing.clone() } else { issuer.clone() },
        administrators: signing,
        unique: fixed.unique(),
        home: home.transpose()?,
        ..ClassDefinition::default()
    };
    // The command that has declared a class can be repeated, also with paths that a new class may not have.
    let class = version.applied_to(first.clone()).or_else(|error| {
        let (known, _) =
            client.library().registered_class(&version.name, Some(1)).map_err(|_| error)?;
        version.applied_to(ClassDefinition { sealed: known.sealed, ..first })
    })?;
    let is_name = |field: &str| {
        schemas::lists(class.data_schema.as_deref(), field)
            || has_literally(&client, &class.name, field)
    };
    let mut rules = version.register.applied_to(fixed.rules(is_name))?;
    register::change_editors(&mut rules, editor, &[]);
    let printed = version.declare(
        &client,
        None,
        &Definition { class: class.clone(), rules },
        (&keys, &typed),
        context,
    )?;
    if !version.signing.is_printed()
        && client.library().current_class(&class.name).is_ok_and(|it| it.is_closed())
    {
        note!("the class `{}` is closed now, and gets no further assets", class.name);
    }
    Ok(printed)
}

/// Whether the class exists with this unique field as the name of one member, so that its command can be repeated.
fn has_literally(Client(client): &Client, name: &str, field: &str) -> bool {
    client
        .registered_class(name, Some(1))
        .is_ok_and(|(class, _)| class.unique.iter().any(|it| it == field))
        && client.register_rules(name, 1).is_ok_and(|it| it.compare.is_none())
}

fn update(arguments: &Update, context: &Context) -> Result<Printed, Failure> {
    let Update { add_issuer, remove_issuer, add_editor, remove_editor, version } = arguments;
    let typed = [&add_issuer[..], &add_editor[..]].concat();
    let (add_issuer, add_editor) = (&keys_of(add_issuer), &keys_of(add_editor));
    let as_issuer = add_issuer.iter().find(|key| remove_issuer.contains(key));
    if let Some(key) = as_issuer.or(add_editor.iter().find(|key| remove_editor.contains(key))) {
        return Err(Failure::general(format!("{} is both added and removed", names::shown(key))));
    }
    let client = Ledgers::open(&version.connection, context)?.first()?;
    let keys = version.signing.own_keys(context)?;
    let (current, declaration) =
        client.library().class_to_change(&version.name).map_err(failure)?;
    client.library().check_writable().map_err(failure)?;
    if is_closed(&current) && !version.register.names_authority() {
        return Err(Failure::general(format!("the class `{}` is closed for ever", current.name)));
    }
    let rules =
        client.library().rules_before(&current.name, current.version + 1).map_err(failure)?;
    let former = Definition { class: current.clone(), rules: rules.clone() };
    removals::check(arguments, &former, client.library())?;
    let mut class = version.applied_to(current.clone())?;
    class.issuers.retain(|key| !remove_issuer.contains(key));
    class.issuers.extend(add_issuer.iter().filter(|key| !current.issuers.contains(key)));
    let mut next = Definition { class, rules: version.register.applied_to(rules.clone())? };
    register::change_editors(&mut next.rules, add_editor, remove_editor);
    let issuers = remove_issuer.iter().filter(|key| current.issuers.contains(key));
    let editors = remove_editor.iter().filter(|key| removals::is_editor(&former, key));
    register::note_remaining_editors(&next, issuers.chain(editors).collect(), || {
        client.library().register_rules(&current.name, 1).is_ok_and(|it| it.editors.is_some())
    });
    if next.to_json() != current.to_json_with(&rules) {
        next.class.version += 1;
        note!("{}", Printed::fields(&described(&next), Json::Null).table);
        privacy::note_unsealable(&current, &next.class);
        register::note_changes(&former, &next);
        return version.declare(&client, Some(&former), &next, (&keys, &typed), context);
    }
    let unchanged = format!("these flags change nothing in version {}", current.version);
    if version.signing.is_printed() {
        return Err(Failure::general(format!("{unchanged}, so there is nothing to sign")));
    }
    await_shards(client.library(), &current.name)?;
    let json = json!({
        "outcome": "unchanged", "class": current.name, "version": current.version,
        "transaction_id": declaration,
    });
    Ok(Printed::fields(&[("class", current.name), ("status", unchanged)], json))
}

impl Version {
    fn applied_to(&self, class: ClassDefinition) -> Result<ClassDefinition, Failure> {
        let keeps_administrators = self.administrator.is_empty() && !self.immutable;
        self.privacy.applied_to(ClassDefinition {
            description: self.description.clone().or(class.description),
            administrators: if keeps_administrators {
                class.administrators
            } else {
                keys_of(&self.administrator)
            },
            threshold: self.threshold.or(class.threshold).filter(|_| !self.immutable),
            data_schema: schemas::read("--schema", self.schema.as_deref())?.or(class.data_schema),
            metadata_schema: schemas::read("--metadata-schema", self.metadata_schema.as_deref())?
                .or(class.metadata_schema),
            reissuable: self.reissuable.unwrap_or(class.reissuable),
            ..class
        })
    }

    /// Fails if a key that is new in the class may be mistyped. `added` are its new issuers and editors.
    fn check_keys(
        &self,
        client: &cairn_client::Client,
        former: Option<&Definition>,
        (keys, added): (&[SigningKey], &[TypedKey]),
        context: &Context,
    ) -> Result<(), Failure> {
        let typed =
            || self.administrator.iter().chain(&self.register.authority).chain(added).copied();
        let mut known = self.signing.all_keys(keys);
        if let Some(Definition { class, rules }) = former {
            known.extend(class.administrators.iter().chain(&class.issuers));
            known.extend(rules.editors.iter().flat_map(|it| &it.keys));
            known.extend(rules.authority.iter().flat_map(|it| &it.keys));
        } else if typed().any(|it| it.is_bare)
            && client.class(&self.name).map_err(failure)?.is_some()
        {
            // A repetition adds nothing.
            return Ok(());
        }
        known_keys::check(typed(), &known, &Client(client.clone()).into(), context)
    }

    /// --administrator reads like an addition, and replaces the list. Only the new administrators could undo that.
    fn check_signers_stay(
        &self,
        client: &cairn_client::Client,
        class: &ClassDefinition,
        keys: &[SigningKey],
    ) -> Result<(), Failure> {
        let stays = self.signing.all_keys(keys).iter().any(|it| class.administrators.contains(it));
        if self.administrator.is_empty()
            || stays
            || self.yes
            // A repetition adds nothing.
            || client.class_version(&class.name, class.version).map_err(failure)?.is_some()
        {
            return Ok(());
        }
        Err(Failure::general(
            "--administrator names the whole list, which has none of the signers, so they could never change the class \
             again. Name them too, or add --yes to hand it over; nothing was signed",
        ))
    }

    /// `former` is the version before it.
    fn declare(
        &self,
        Client(client): &Client,
        former: Option<&Definition>,
        definition @ Definition { class, rules }: &Definition,
        (keys, added): (&[SigningKey], &[TypedKey]),
        context: &Context,
    ) -> Result<Printed, Failure> {
        let given =
            [(&self.schema, &class.data_schema), (&self.metadata_schema, &class.metadata_schema)];
        let given = given.iter().filter_map(|(flag, it)| flag.as_ref().and(it.as_deref()));
        client.check_writable().map_err(failure)?;
        let dangers = former.map(|it| register::dangers(it, definition)).unwrap_or_default();
        if !dangers.is_empty() && !self.yes {
            let dangers = dangers.join("; ");
            return Err(Failure::general(format!(
                "{dangers}. Add --yes to confirm that; nothing was signed"
            )));
        }
        self.check_keys(client, former, (keys, added), context)?;
        self.check_signers_stay(client, class, keys)?;
        let note_formats = || schemas::note_formats(given.clone());
        if self.signing.is_printed() {
            let prepared = client.prepare_register(class, rules, &self.signing.all_keys(keys));
            let prepared = prepared.map_err(|error| definition.failure(error))?;
            note_formats();
            return signing::printed(prepared, keys);
        }
        let sent = client.declare_register(class, rules, &Vec::from_iter(keys));
        let sent = sent.map_err(|error| definition.failure(error))?;
        note_formats();
        let printed =
            sent_as(&sent, &[("class", json!(class.name)), ("version", json!(class.version))]);
        match await_shards(client, &class.name) {
            // A shard that lacks the first version only refuses its assets.
            Err(late) if former.is_some() => Err(printed.before(late, context.output)),
            _ => Ok(printed),
        }
    }
}

/// A shard applies the former version of a class, with its issuers, until it has got the new one.
fn await_shards(client: &cairn_client::Client, name: &str) -> Result<(), Failure> {
    let Some(shards) = client.shards() else { return Ok(()) };
    let wait_for = |shard: &cairn_client::Client| {
        shard.newest_class(name).map(drop).map_err(|error| {
            let shard = shard.shard_name().unwrap_or_default();
            let why = harmless(&error.to_string());
            Failure::general(format!(
                "this version is committed, and may not hold on {shard} yet: {why}"
            ))
            .advise("the same command waits for it again")
        })
    };
    thread::scope(|scope| {
        let later = shards.all()[1..].iter();
        let waits = Vec::from_iter(later.map(|shard| scope.spawn(|| wait_for(shard))));
        waits.into_iter().try_for_each(|it| it.join().expect("waiting does not panic"))
    })
}

fn show(client: &Client, name: &str, version: Option<u32>) -> Result<Printed, Failure> {
    let read = |version| match client.library().class_definition(name, version) {
        Ok((class, it)) if is_carried(&it) => Ok((class, it.id(), None)),
        Ok((class, it)) => Ok((class, it.id(), Some(Vec::from_iter(it.signers(0).copied())))),
        Err(error) if error.is_pruned() => client
            .library()
            .registered_class(name, version)
            .map(|(class, id)| (class, id, None))
            .map_err(failure),
        Err(error) => Err(failure(error)),
    };
    let current = read(None)?;
    let last = current.0.version;
    let (class, id, signers) = match version {
        None => current,
        Some(version) if version <= last => read(Some(version))?,
        Some(_) => return Err(Failure::general(format!("the last version of `{name}` is {last}"))),
    };
    let rules = client.library().register_rules(name, class.version).map_err(failure)?;
    let definition @ Definition { class, .. } = &Definition { class, rules };
    let mut fields = described(definition);
    let link = class.home.and_then(|chain| client.link_names().remove(&chain.to_string()));
    fields.extend(link.map(|name| ("home shard", name)));
    fields.extend(signers.iter().flatten().map(|key| ("declared by", names::shown(key))));
    fields.push(("transaction", id.to_string()));
    let mut json = Json::from(json!({
        "name": name, "version": class.version, "current_version": last, "id": id,
        "declared_by": signers,
    }));
    json.set("definition", Json::parse(definition.to_json().as_bytes()).map_err(Failure::general)?);
    Ok(Printed::fields(&fields, json))
}

fn list(client: &Client, context: &Context) -> Result<Printed, Failure> {
    let head = ["class", "version", "issuers", "unique", "reissuable", "rules", "description"];
    pages::print_all(
        client.library().pages("/api/v2/classes", Query::new()),
        &mut Rows::new(context.output, &head),
        |class| {
            let definition = &class["definition"];
            let issuers = match definition["issuers"].elements().len() {
                0 if definition["administrators"].elements().is_empty() => "0 (closed)".to_owned(),
                count => count.to_string(),
            };
            vec![
                cell(&class["name"]),
                cell(&class["version"]),
                issuers,
                definition["unique"].elements().iter().map(cell).collect::<Vec<_>>().join(", "),
                cell(&Json::Bool(definition["reissuable"] == true)),
                register::summary(definition),
                clip(&cell(&definition["description"])),
            ]
        },
    )
    .map(|()| Printed::nothing())
}
