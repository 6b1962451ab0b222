//! `cairn attest`: attestations about assets and keys.

use cairn_base::exit::Failure;
use cairn_client::{Create, ErrorCode, PublicKey, Query, Subject, TransactionId};
use cairn_tables::json::Json;
use clap::{Args, Subcommand};
use serde_json::json;

use crate::{
    asset::{
        Annotations, Caveats, Idempotency, acts::Numbered, cells, json_text, only_signer, sent_as,
        signers,
    },
    certified::ReadSource,
    console::{
        pasted::pasted,
        print::{Printed, Row, Rows, cell},
    },
    context::{
        Context,
        client::{failure, json_of, text},
        ledgers::{Ledgers, Part},
        names::{self, AssetName},
        pages::Item,
        profile::{Connection, Signer},
    },
};

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Make an attestation about an asset, such as a laboratory's certificate
    Asset {
        /// The asset: its id, a name such as diamond/A-17, or the name of a class that has only one asset
        asset: AssetName,
        /// Your claim: a JSON object, or @FILE
        #[arg(long, value_name = "JSON", required_unless_present = "attach")]
        data: Option<String>,
        #[command(flatten)]
        attestation: Attestation,
    },
    /// Make an attestation about the holder of a key, such as a company's name
    Key {
        /// The public key
        #[arg(value_name = "KEY", value_parser = names::key)]
        subject: PublicKey,
        /// The name of its holder; short for --data '{"name": TEXT}'
        #[arg(long, value_name = "TEXT", conflicts_with = "data", value_parser = crate::asset::not_blank)]
        name: Option<String>,
        /// Your claim: a JSON object, or @FILE
        #[arg(long, value_name = "JSON", required_unless_present_any = ["name", "attach"])]
        data: Option<String>,
        #[command(flatten)]
        attestation: Attestation,
    },
    /// Revoke an attestation of yours; it stays in the ledger, marked as revoked
    Revoke {
        /// The id of the attestation
        #[arg(value_parser = pasted::<TransactionId>)]
        id: TransactionId,
        #[command(flatten)]
        signer: Signer,
        #[command(flatten)]
        connection: Connection,
    },
    /// List attestations with their issuers, including revoked attestations
    List(List),
}

#[derive(Debug, Args)]
pub(super) struct Attestation {
    /// Class of the attestation itself, which defines who may make it and which data it has
    #[arg(long, value_name = "NAME", value_parser = names::class)]
    class: Option<String>,
    #[command(flatten)]
    annotations: Annotations,
    #[command(flatten)]
    idempotency: Idempotency,
    #[command(flatten)]
    signer: Signer,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Args)]
pub(super) struct List {
    /// Only attestations about this asset
    #[arg(long, conflicts_with = "about_key")]
    asset: Option<AssetName>,
    /// Only attestations about this public key
    #[arg(long, value_name = "KEY", value_parser = names::key)]
    about_key: Option<PublicKey>,
    /// Only attestations that this key has signed
    #[arg(long, value_name = "KEY", value_parser = names::key)]
    issuer: Option<PublicKey>,
    #[command(flatten)]
    source: ReadSource,
}

pub(super) fn run(command: &Command, context: &Context) -> Result<Printed, Failure> {
    match command {
        Command::Asset { asset, data, attestation } => attestation.make(
            |ledgers| ledgers.resolve(asset).map(Subject::Asset),
            data.clone(),
            context,
        ),
        Command::Key { subject, name, data, attestation } => {
            let named = name.as_ref().map(|name| json!({ "name": name.trim() }).to_string());
            attestation.make(|_| Ok(Subject::Key(*subject)), named.or(data.clone()), context)
        }
        Command::Revoke { id, signer, connection } => {
            let client = Ledgers::open(connection, context)?.having(id)?;
            let keys = signers(signer, context)?;
            let sent = client.library().revoke(id, &Vec::from_iter(&keys)).map_err(failure)?;
            let mut subject = vec![("revoked", json!(id))];
            let other = client.library().still_admitted_by(id).map_err(failure)?;
            subject.extend(other.map(|other| ("still_admitted_by", json!(other))));
            Ok(sent_as(&sent, &subject))
        }
        Command::List(arguments) => list(arguments, context),
    }
}

impl Attestation {
    fn make(
        &self,
        subject: impl Fn(&Ledgers) -> Result<Subject, Failure>,
        data: Option<String>,
        context: &Context,
    ) -> Result<Printed, Failure> {
        let ledgers = Ledgers::open(&self.connection, context)?;
        let issuer = only_signer(&self.signer, context)?;
        let content = Create::new(json_text("--data", data.as_deref().unwrap_or("null"))?);
        let content = self.class.iter().fold(self.annotations.on_create(content)?, Create::class);
        let content =
            self.idempotency.idempotency_key.iter().fold(content, Create::idempotency_key);
        let subject = subject(&ledgers)?;
        let client =
            ledgers.choose(|all| all.for_create(&content.clone().about(subject), &issuer))?;
        let sent = client.library().attest(subject, &content, &issuer);
        let sent = sent.map_err(|error| match error.code() {
            Some(ErrorCode::SearchOff) => failure(error).advise(
                "this key has attested the same before, and only the index knows if it has said anything else since; --idempotency-key NAME writes it again",
            ),
            _ => failure(error),
        })?;
        Ok(sent_as(&sent, &[("statement", json!(sent.id))]))
    }
}

fn list(
    List { asset, about_key, issuer, source }: &List,
    context: &Context,
) -> Result<Printed, Failure> {
    let rows = Rows::new(context.output, &["statement", "status", "by", "data", "files", "about"]);
    source.ledgers(context, Ledgers::reading)?.print_each(
        asset.as_ref(),
        rows,
        |Part { client, asset, .. }, rows| {
            asset.iter().try_for_each(|id| client.check_asset(id))?;
            asset.iter().for_each(|id| Caveats::note_stops(client, id));
            let subject = asset.map(Subject::Asset).or(about_key.map(Subject::Key));
            let query = issuer
                .iter()
                .fold(subject.into_iter().fold(Query::new(), Query::about), Query::issuer);
            let numbered = Numbered::among(client, &query, usize::MAX)?;
            let row = |item: &Item| {
                let mut statement = json_of(item);
                if numbered.complete(client, &mut statement) {
                    Row::line(line(&statement), &statement)
                } else {
                    Row::raw(item, |it| vec![line(it)])
                }
            };
            for page in client.library().pages("/api/v2/statements", query) {
                if !rows.print(page.map_err(failure)?.items.iter().map(row).collect())? {
                    break;
                }
            }
            Ok(())
        },
    )
}

fn line(it: &Json) -> Vec<String> {
    let about = &it["about"];
    vec![
        text(&it["id"]),
        cells::numbered(it).unwrap_or_else(|| {
            crate::asset::stops::attestation_status(it, !it["revoked"].is_null()).to_owned()
        }),
        it["issuers"].elements().iter().map(names::cell).collect::<Vec<_>>().join(" and "),
        cell(&cells::data(it)),
        it["files"]
            .elements()
            .iter()
            .map(|file| cell(&file["name"]))
            .collect::<Vec<_>>()
            .join(", "),
        if about["key"].is_null() { text(&about["asset"]) } else { names::cell(&about["key"]) },
    ]
}
