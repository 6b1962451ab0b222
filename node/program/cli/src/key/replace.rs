//! `cairn key replace` and `cairn key signer`: which key signs for an address.

use std::path::PathBuf;

use cairn_api_types::address::address_of;
use cairn_base::{
    exit::{ExitCode, Failure},
    files,
};
use cairn_client::{PublicKey, SigningKey};
use cairn_keys::{self as keys, member::MemberKey};
use cairn_ledger::protocol::Protocol;
use clap::Args;
use serde_json::json;

use crate::{
    asset::only_signer,
    console::print::{Printed, Row, Rows},
    context::{
        Context,
        client::{failure, repeatable_failure},
        ledgers::{Ledgers, Part},
        names,
        profile::{Connection, Signer},
    },
};

#[derive(Debug, Args)]
pub(crate) struct Replace {
    /// File of the new key. If the file does not exist, the command generates the key and writes it. A signer file
    /// must have the field `address`
    #[arg(long, value_name = "FILE")]
    successor: PathBuf,
    #[command(flatten)]
    signer: Signer,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Args)]
pub(crate) struct Address {
    /// The address
    #[arg(value_name = "KEY", value_parser = names::key)]
    address: PublicKey,
    #[command(flatten)]
    connection: Connection,
}

pub(super) fn replace(arguments: &Replace, context: &Context) -> Result<Printed, Failure> {
    let client = Ledgers::open(&arguments.connection, context)?.first()?;
    let key = only_signer(&arguments.signer, context)?;
    client.library().require(Protocol::V7).map_err(failure)?;
    let successor = stored_successor(arguments, &key)?;
    let id = client.library().replace_key(&key, &successor).map_err(repeatable_failure)?;
    let address = address_of(&key.public());
    let file = arguments.successor.display().to_string();
    note!("back up {file}, and sign with it from now on");
    if let Ok(false) = client.library().has_former_keys(&successor) {
        note!(
            "{file} lacks a former key, so it makes no import, and no attestation without --idempotency-key: see cairn key replace --help"
        );
    }
    Ok(Printed::fields(
        &[
            ("replaced by", id.to_string()),
            ("address", address.clone()),
            ("signer", successor.signer().to_string()),
            ("file", file.clone()),
        ],
        json!({ "transaction_id": id, "address": address, "signer": successor.signer(), "file": file }),
    ))
}

pub(super) fn signer(arguments: &Address, context: &Context) -> Result<Printed, Failure> {
    let rows = Rows::new(context.output, &["signer", "replacements", "last replacement"]);
    let ledgers = Ledgers::reading(&arguments.connection, context)?;
    ledgers.print_each(None, rows, |Part { client, .. }, rows| {
        let found = client.library().successors(&arguments.address).map_err(failure)?;
        let last = found.successors.last().map_or("-".to_owned(), |last| last.id.to_string());
        let cells = vec![found.signer.to_string(), found.successors.len().to_string(), last];
        rows.print(vec![Row::line(cells, &json!(found))]).map(drop)
    })
}

/// The successor is on the disk before the ledger hears of it. Its file names the address, so that it never acts for an
/// address of its own.
fn stored_successor(arguments: &Replace, key: &SigningKey) -> Result<SigningKey, Failure> {
    let file = &arguments.successor;
    if let Ok(false) = files::exists(file) {
        keys::write_new(file, &keys::successor_of(key, &keys::generate()))?;
    }
    let successor = MemberKey::read(file)?.for_owner()?;
    if successor.public() != key.public() || successor.signer() == key.signer() {
        return Err(Failure::new(
            ExitCode::Key,
            format!(
                "{} is no successor of this key: name a file that does not exist yet, or add address = \"{}\" to a signer file",
                file.display(),
                address_of(&key.public())
            ),
        ));
    }
    Ok(successor)
}
