//! `cairn reader` and `cairn open`: the keys of those who read sealed fields, and the values of these fields.

use std::path::{Path, PathBuf};

use cairn_base::exit::{ExitCode, Failure};
use cairn_client::{
    Error, PublicKey, PublishedKey, ReaderKeys, Seals, TransactionId,
    seal::{Field, OpenError, Sealed},
};
use cairn_ledger::limits::GROUP_MEMBERS_MAX;
use cairn_ledger::register::DOCUMENT;
use cairn_tables::json::Json;
use clap::{Args, Subcommand};
use serde_json::json;

use crate::{
    asset::only_signer,
    console::print::{self, Printed, Row, Rows, harmless, table},
    context::{
        Context,
        client::{Client, failure},
        ledgers::Ledgers,
        names::{self, AssetName},
        profile::{Connection, Signer},
    },
    transactions::cosign,
};

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Create and publish your reader key, so that others can seal fields for you; repeating the command adds
    /// nothing
    Publish(Own),
    /// Publish a new reader key; the key file keeps the earlier keys, which open older fields
    Rotate(Own),
    /// Show the current reader key of a public key
    Show {
        /// A public key, or its name in the profile
        #[arg(value_parser = names::key)]
        reader: PublicKey,
        #[command(flatten)]
        connection: Connection,
    },
    /// Let further readers open a field that you can open; this cannot be taken back
    Grant(Grant),
}

/// The keys of the reader who runs the command.
#[derive(Debug, Args)]
pub(super) struct Own {
    /// File with your reader keys [default: the file of --key, with the ending .reader]
    #[arg(long, env = "CAIRN_READER_KEY", value_name = "FILE")]
    reader_key: Option<PathBuf>,
    #[command(flatten)]
    signer: Signer,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Args)]
pub(super) struct Grant {
    /// The id of a transaction; or the name of an asset, for its CREATE; or the name of a record, for its last
    /// revision
    transaction: AssetName,
    /// The fields [default: the only one that you can open]
    #[arg(long, value_delimiter = ',')]
    field: Vec<String>,
    /// The new readers: public keys, or names of the profile
    #[arg(long = "for", value_name = "READER,…", required = true, value_delimiter = ',', value_parser = names::key)]
    readers: Vec<PublicKey>,
    #[command(flatten)]
    own: Own,
}

#[derive(Debug, Args)]
pub(super) struct Open {
    /// The id of a transaction; or the name of an asset, for its CREATE; or the name of a record, for its last
    /// revision
    #[arg(required_unless_present = "file")]
    transaction: Option<AssetName>,
    /// Read a transaction or a group, signed or not, from this file. No validator is asked, so access granted
    /// later is not used
    #[arg(long, conflicts_with_all = ["transaction", "field"])]
    file: Option<PathBuf>,
    /// Only these fields
    #[arg(long, value_delimiter = ',')]
    field: Vec<String>,
    #[command(flatten)]
    own: Own,
}

pub(super) fn run(command: &Command, context: &Context) -> Result<Printed, Failure> {
    match command {
        Command::Publish(own) | Command::Rotate(own) => {
            let client = Ledgers::open(&own.connection, context)?.first()?;
            let file = own.file(context)?;
            let signer = only_signer(&own.signer, context)?;
            let key = match command {
                Command::Rotate(_) => client.library().rotate_reader_key(&signer, &file),
                _ => client.library().publish_reader_key(&signer, &file),
            };
            let printed = published(&signer.public(), &key.map_err(failure)?);
            note!("back up {}: only this file opens what is sealed for you", file.display());
            Ok(printed)
        }
        Command::Show { reader, connection } => {
            let key = Ledgers::open(connection, context)?.first()?.library().reader_key(reader);
            Ok(published(reader, &key.map_err(failure)?))
        }
        Command::Grant(arguments) => grant(arguments, context),
    }
}

pub(super) fn open(
    Open { transaction, file, field, own }: &Open,
    context: &Context,
) -> Result<Printed, Failure> {
    let keys = own.keys(context)?;
    let (id, fields) = match (transaction, file) {
        (Some(name), _) => {
            let (client, id, field) = own.find(name, field, context)?;
            let names = Vec::from_iter(field.iter().map(String::as_str));
            (Some(id), client.library().open(&id, &names, &keys).map_err(failure)?)
        }
        (None, Some(file)) => (None, fields_in(file, &keys)?),
        (None, None) => unreachable!("clap requires one of them"),
    };
    if fields.is_empty() {
        return Err(Failure::general(
            "this transaction has no sealed field; cairn asset history lists the others of an asset",
        ));
    }
    let (rows, values): (Vec<_>, _) = fields.iter().map(shown).unzip();
    let mut json = Json::from(json!({ "id": id }));
    json.set("fields", Json::Array(values));
    let head = vec![["field", "value", "sealed for"].map(str::to_owned).to_vec()];
    let printed = Printed { table: table(&[head, rows].concat()), json: Some(json) };
    let needs_all = !field.is_empty() || fields.iter().all(|it| it.value.is_err());
    let mut errors = fields.iter().filter_map(|it| Some((&it.path, *it.value.as_ref().err()?)));
    let Some((path, error)) = errors.find(|it| needs_all || it.1 != OpenError::NotAReader) else {
        return Ok(printed);
    };
    print::out(&printed.text(context.output))?;
    Err(Failure::general(format!("`{}` does not open: {error}", harmless(path))))
}

impl Own {
    /// The ledger with a transaction, its id, and the names that these fields have in it.
    fn find(
        &self,
        name: &AssetName,
        fields: &[String],
        context: &Context,
    ) -> Result<(Client, TransactionId, Vec<String>), Failure> {
        let ledgers = Ledgers::open(&self.connection, context)?;
        let id = ledgers.resolve(name)?;
        let fields = fields.iter().map(|it| it.trim());
        let client = ledgers.having(&id)?;
        let last = match client.library().standing(&id) {
            Err(Error::NotFound(_)) => None,
            standing => {
                let standing = standing.map_err(failure)?;
                if !standing.rules.is_empty() {
                    crate::asset::Caveats::note_stops(&client, &id);
                }
                standing.revision_id.filter(|it| *it != id)
            }
        };
        match last {
            Some(last) if !matches!(name.0, cairn_client::AssetName::Id(_)) => {
                return Ok((client, last, fields.map(in_revision).collect()));
            }
            Some(last) => {
                note!("this is revision 1 of a record, whose last revision is transaction {last}")
            }
            None => {}
        }
        Ok((client, id, fields.map(str::to_owned).collect()))
    }

    fn file(&self, context: &Context) -> Result<PathBuf, Failure> {
        if let Some(file) = &self.reader_key {
            return Ok(file.clone());
        }
        let mut file = context.profile.keys(&self.signer)?.remove(0);
        // `key.alice` and `key.bob` must not share a file.
        if file.extension().is_some_and(|it| it == "key") {
            file.set_extension("");
        }
        Ok(file.with_added_extension("reader"))
    }

    fn keys(&self, context: &Context) -> Result<ReaderKeys, Failure> {
        ReaderKeys::load(self.file(context)?).map_err(|error| {
            Failure::from(error)
                .advise("--reader-key names the file that cairn reader publish has made")
        })
    }
}

fn grant(
    Grant { transaction, field, readers, own }: &Grant,
    context: &Context,
) -> Result<Printed, Failure> {
    let keys = own.keys(context)?;
    let signer = only_signer(&own.signer, context)?;
    let (client, id, mut fields) = own.find(transaction, field, context)?;
    if fields.is_empty() {
        let all = client.library().open(&id, &[], &keys).map_err(failure)?;
        fields.extend(all.into_iter().filter(|it| it.value.is_ok()).map(|it| it.path));
        if fields.is_empty() {
            return Err(Failure::general(format!("your reader keys open no field of {id}")));
        } else if fields.len() > 1 {
            let why = format!(
                "a grant is for ever, so choose among the fields: --field {}",
                fields.join(",")
            );
            return Err(Failure::new(ExitCode::Usage, harmless(&why)));
        }
    }
    let to = fields.iter().fold(Seals::default(), |to, name| to.field(name, readers.clone()));
    let grants = client.library().grant(&id, &to, &keys, &signer).map_err(failure)?;
    let rows = grants.into_iter().map(|(field, reader, sent)| {
        let json = json!({ "field": field, "reader": reader, "statement": sent.id, "resubmitted": sent.resubmitted });
        let status = if sent.resubmitted { "was there already" } else { "committed" };
        Row::line(vec![field, names::short(&reader), sent.id.to_string(), status.to_owned()], &json)
    });
    let _ = Rows::new(context.output, &["field", "reader", "statement", "status"])
        .print(rows.collect())?;
    Ok(Printed::nothing())
}

/// A revision has the data of its record in the metadata.
fn in_revision(name: &str) -> String {
    let name = name.strip_prefix("asset.").unwrap_or(name);
    if name.starts_with("metadata.") {
        name.to_owned()
    } else {
        format!("metadata.{DOCUMENT}.{}", name.strip_prefix("data.").unwrap_or(name))
    }
}

fn fields_in(file: &Path, keys: &ReaderKeys) -> Result<Vec<Field>, Failure> {
    let whole = Json::parse(&cosign::text_of(file, GROUP_MEMBERS_MAX)?);
    let whole = whole.map_err(|why| Failure::general(format!("{}: {why}", file.display())))?;
    let open = |member: &Json| Sealed::read(member.to_string().as_bytes()).open(keys, &[]);
    let Json::Array(members) = &whole else { return Ok(open(&whole)) };
    let of_member = |(index, member): (usize, &Json)| {
        open(member)
            .into_iter()
            .map(move |it| Field { path: format!("[{index}].{}", it.path), ..it })
    };
    Ok(members.iter().enumerate().flat_map(of_member).collect())
}

fn shown(Field { path, readers, value }: &Field) -> (Vec<String>, Json) {
    let mut json = Json::from(json!({ "field": path, "readers": readers }));
    match value {
        Ok(text) => json.set("value", Json::parse(text.as_bytes()).unwrap_or_default()),
        Err(error) => json.set("error", error.to_string().as_str()),
    }
    let value = value.clone().unwrap_or_else(|error| format!("({error})"));
    (vec![path.clone(), value, Vec::from_iter(readers.iter().map(names::short)).join(", ")], json)
}

fn published(
    reader: &PublicKey,
    PublishedKey { key, number, statement, .. }: &PublishedKey,
) -> Printed {
    let fields = [
        ("reader", names::shown(reader)),
        ("reader key", key.to_string()),
        ("number", number.to_string()),
        ("statement", statement.to_string()),
    ];
    Printed::fields(
        &fields,
        json!({ "reader": reader, "reader_key": key, "number": number, "statement": statement }),
    )
}
