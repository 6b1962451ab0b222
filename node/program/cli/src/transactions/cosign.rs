//! `cairn tx prepare`, `sign` and `combine`: one transaction, signed by several people.

use std::{
    io::Read,
    path::{Path, PathBuf},
};

use cairn_base::{exit::Failure, text};
use cairn_ledger::{
    class::Decimals, ids::PublicKey, limits::TRANSACTION_BYTES_MAX, signature::SigningKey,
    transaction::prepared::Prepared,
};
use cairn_tables::json::Json;
use clap::Args;

use super::content;
use crate::{
    asset::{placed, signers, transfer},
    console::print::{Printed, table},
    context::{
        Context,
        client::failure,
        ledgers::Ledgers,
        names,
        profile::{Connection, Signer},
        scales,
    },
};

#[derive(Debug, Args)]
pub(crate) struct Prepare {
    /// Public key of an owner who will sign; repeat it for each
    #[arg(long = "owner", value_name = "KEY", required = true, value_parser = names::key)]
    owners: Vec<PublicKey>,
    #[command(flatten)]
    change: transfer::Change,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Args)]
pub(crate) struct Sign {
    /// The prepared transaction; - is stdin
    file: PathBuf,
    #[command(flatten)]
    signer: Signer,
}

pub(super) fn prepare(arguments: &Prepare, context: &Context) -> Result<Printed, Failure> {
    let Prepare { owners, change, connection } = arguments;
    let ledgers = Ledgers::open(connection, context)?;
    let transfer = change.transfer(&ledgers, owners, None, context)?;
    let (client, transfer) = placed(&ledgers, &transfer, owners, &[])?;
    let prepared = client.library().prepare_transfer(&transfer, owners);
    Ok(printed(&prepared.map_err(failure)?))
}

/// Shows on stderr what is signed.
pub(super) fn sign(arguments: &Sign, context: &Context) -> Result<Printed, Failure> {
    let Sign { file, signer } = arguments;
    let (text, mut prepared) = read(file)?;
    let keys = signers(signer, context)?;
    let transaction = Json::parse(&text).map_err(Failure::general)?;
    if !transaction["metadata"]["$cairn"]["group"].is_null() {
        return Err(Failure::general(format!(
            "{}: it is one member of a group, and its signature would cover the others: cairn group sign \
             shows and signs the whole group",
            file.display()
        )));
    }
    let unit = scales::unit_row(&transaction);
    let rows = content(&transaction, Decimals(0))
        .into_iter()
        .chain(unit)
        .map(|(name, value)| vec![name.to_owned(), value]);
    eprint!("{}", table(&rows.collect::<Vec<_>>()));
    if prepared.try_sign(&keys.iter().collect::<Vec<_>>()).map_err(Failure::general)? == 0 {
        return Err(not_needed(file, &keys));
    }
    Ok(printed(&prepared))
}

/// The failure of keys that have added no signature to a file.
pub(crate) fn not_needed(file: &Path, keys: &[SigningKey]) -> Failure {
    let keys = names::all_shown(&keys.iter().map(SigningKey::public).collect::<Vec<_>>());
    Failure::general(format!(
        "{}: it needs no signature by {keys}, or has it already",
        file.display()
    ))
}

pub(super) fn combine(files: &[PathBuf]) -> Result<Printed, Failure> {
    let mut combined: Option<Prepared> = None;
    for file in files {
        let (_, read) = read(file)?;
        match &mut combined {
            None => combined = Some(read),
            Some(combined) => combined
                .combine(read)
                .map_err(|error| Failure::general(format!("{}: {error}", file.display())))?,
        }
    }
    let combined = combined.ok_or_else(|| Failure::general("there is no file to combine"))?;
    Ok(printed(&combined))
}

pub(crate) fn read(file: &Path) -> Result<(Vec<u8>, Prepared), Failure> {
    let bytes = text_of(file, 1)?;
    match Prepared::read(&bytes) {
        Ok(prepared) => Ok((bytes, prepared)),
        Err(error) => Err(Failure::general(format!("{}: {error}", file.display()))),
    }
}

/// The text of a file with at most so many prepared transactions.
pub(crate) fn text_of(file: &Path, transactions: usize) -> Result<Vec<u8>, Failure> {
    let fail = |why: &dyn std::fmt::Display| Failure::general(format!("{}: {why}", file.display()));
    let mut bytes = Vec::new();
    let source: Box<dyn Read> = if file == Path::new("-") {
        Box::new(std::io::stdin())
    } else {
        Box::new(std::fs::File::open(file).map_err(|error| fail(&error))?)
    };
    // Each character takes two bytes or more in UTF-16.
    let most = (4 * TRANSACTION_BYTES_MAX * transactions) as u64;
    source.take(most + 1).read_to_end(&mut bytes).map_err(|error| fail(&error))?;
    if bytes.len() as u64 > most {
        return Err(fail(&format_args!("more than {most} bytes are too many")));
    }
    Ok(text::without_mark(bytes))
}

/// The signed transaction, or the prepared one and on stderr what it lacks.
pub(crate) fn printed(prepared: &Prepared) -> Printed {
    let text = prepared.signed().unwrap_or_else(|| prepared.to_json());
    let others = Vec::from_iter(prepared.signers().into_iter().filter(|it| it.0 != it.1));
    for (address, signer) in &others {
        let (address, signer) = (names::shown(address), names::shown(signer));
        note!(
            "{signer} has signed for {address}, which counts only if it is the successor or has an allowance"
        );
    }
    match prepared.missing() {
        None if !others.is_empty() => note!("with that, cairn tx send sends it"),
        None => note!("all signatures are there: cairn tx send sends it"),
        Some((missing, keys)) => {
            let keys = names::all_shown(&keys);
            note!("signatures still needed: {missing}, by {keys}");
        }
    }
    Printed { table: format!("{}\n", String::from_utf8_lossy(&text)), json: None }
}
