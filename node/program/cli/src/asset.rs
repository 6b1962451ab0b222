//! `cairn asset`: create, transfer and show assets.

pub(super) mod acts;
mod allowance;
pub(super) mod cells;
mod circulation;
mod create;
pub(super) mod history;
mod idempotency;
mod import;
mod list;
mod moving;
mod pay;
mod quantity;
mod recipient;
mod relations;
mod reverse;
mod sending;
mod show;
mod split;
mod standing;
pub(super) mod stops;
mod table;
mod trace;
pub(super) mod transfer;
mod writing;

use std::{io::Read, path::Path};

use cairn_base::{
    exit::Failure,
    text::{self, is_blank},
};
use cairn_ledger::{
    ids::{PublicKey, TransactionId},
    json::{self, JsonError, Strictness, Value},
    limits::TRANSACTION_BYTES_MAX,
    signature::SigningKey,
};
use cairn_tables::json::Json;
use clap::Subcommand;

pub(super) use self::{
    idempotency::{Idempotency, not_blank},
    quantity::{Quantity, shares_of},
    sending::{Sending, Wait, send, send_advising, sent_as},
    show::{owners, required_signers, signers_of},
    standing::Caveats,
    writing::{Annotations, Delivery, Merges, placed},
};
use crate::{
    console::{pasted::pasted, print::Printed},
    context::{
        Context,
        ledgers::Ledgers,
        profile::{Connection, Signer},
    },
};

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Create an asset and wait until the federation has committed or refused it
    Create(create::Arguments),
    /// Create an asset from each row of a table
    Import(import::Arguments),
    /// Transfer an asset, or a part of it, to other keys
    Transfer(transfer::Arguments),
    /// Make one payment for each row of a table of recipients, amounts and references
    Pay(pay::Arguments),
    /// Return a payment to its payer, as its receiver or as the authority of the class
    Reverse(reverse::Arguments),
    /// Move shares to a key on a linked ledger or another shard, and wait until they have arrived
    Move(moving::Arguments),
    /// Issue more of an asset whose class is reissuable
    Issue(circulation::Issue),
    /// Take your own shares out of circulation, for ever
    Retire(circulation::Retire),
    /// Retire an asset and create others from it, all or nothing
    Split(split::Arguments),
    /// Let another key transfer your shares, or use such an allowance
    #[command(subcommand)]
    Allowance(allowance::Command),
    /// Show an asset: its class, issuers, data, owners, parents, children and attestations
    Show(show::Arguments),
    /// Show all transactions of an asset, oldest first
    History(history::Arguments),
    /// List the assets that were made from an asset, with their holders, or the assets that it was made from
    Trace(trace::Arguments),
    /// List the assets that a key owns, alone or with others
    List(list::Arguments),
    /// List the owners of an asset and their amounts
    Holders(crate::accounts::AssetArguments),
    /// Show how much of an asset is issued, retired and in circulation
    Supply(crate::accounts::AssetArguments),
    /// Fetch the receipt of a transaction, which proves the federation's decision to anyone
    Receipt(ReceiptArguments),
}

/// The arguments of `cairn asset receipt` and `cairn tx receipt`.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct ReceiptArguments {
    /// The transaction's id
    #[arg(value_parser = pasted::<TransactionId>, required_unless_present = "block")]
    id: Option<TransactionId>,
    /// Height of the transaction's block, in place of an id: for a duplicate, or for invalid bytes that have no
    /// id
    #[arg(long, value_name = "HEIGHT", conflicts_with = "id", requires = "index")]
    block: Option<u64>,
    /// With --block: the transaction's index in the block, from 0
    #[arg(long, conflicts_with = "id", requires = "block")]
    index: Option<u32>,
    /// Height of the checkpoint in the verifier's trust file; the receipt's proof then begins there
    #[arg(long, value_name = "HEIGHT")]
    checkpoint: Option<u64>,
    /// Put a hash in place of the free-form data
    #[arg(
        long,
        long_help = "Leave the asset's data and the metadata out, and put a hash in their place. The receipt stays valid. If the transaction has no salt, the command stops, because anyone could try values, such as dates of birth, until the hash matches. Not for blocks of protocol 1"
    )]
    without_data: bool,
    /// With --without-data: print the receipt although its transaction has no salt
    #[arg(long, requires = "without_data")]
    allow_guessable: bool,
    #[command(flatten)]
    connection: Connection,
}

pub(super) fn run(command: Command, context: &Context) -> Result<Printed, Failure> {
    match command {
        Command::Allowance(command) => allowance::run(&command, context),
        Command::Create(arguments) => create::run(&arguments, context),
        Command::Import(arguments) => import::run(&arguments, context),
        Command::Issue(arguments) => circulation::issue(&arguments, context),
        Command::Retire(arguments) => circulation::retire(&arguments, context),
        Command::Split(arguments) => split::run(&arguments, context),
        Command::Transfer(arguments) => transfer::run(&arguments, context),
        Command::Pay(arguments) => pay::run(&arguments, context),
        Command::Reverse(arguments) => reverse::run(&arguments, context),
        Command::Move(arguments) => moving::run(&arguments, context),
        Command::Show(arguments) => show::run(&arguments, context),
        Command::History(arguments) => history::run(&arguments, context),
        Command::List(arguments) => list::run(&arguments, context),
        Command::Holders(arguments) => crate::accounts::holders(&arguments, context),
        Command::Trace(arguments) => trace::run(&arguments, context),
        Command::Supply(arguments) => crate::accounts::supply(&arguments, context),
        Command::Receipt(arguments) => receipt(&arguments, context),
    }
}

/// Prints the receipt as received, also for `--output json`: it is meant to be stored in a file.
pub(super) fn receipt(arguments: &ReceiptArguments, context: &Context) -> Result<Printed, Failure> {
    let ReceiptArguments { id, block, index, checkpoint, without_data, connection, .. } = arguments;
    let ledgers = Ledgers::open(connection, context)?;
    let client = id.map_or_else(|| ledgers.only("--block"), |id| ledgers.having(&id))?;
    let path = match (id, block.zip(*index)) {
        (Some(id), _) => format!("/api/v2/transactions/{id}/receipt"),
        (None, Some((block, index))) => format!("/api/v2/blocks/{block}/receipts/{index}"),
        (None, None) => unreachable!("clap requires an id or a place"),
    };
    let from = checkpoint.map(|height| format!("?checkpoint={height}")).unwrap_or_default();
    let mut receipt = client.get(&format!("{path}{from}"))?.json()?;
    if *without_data {
        let text = cairn_verifier::without_data(receipt.to_string().as_bytes());
        let text = text.map_err(|error| Failure::general(error.to_string()))?;
        check_guessable(&receipt, arguments.allow_guessable)?;
        receipt = Json::parse(text.as_bytes()).map_err(Failure::general)?;
    }
    Ok(Printed { table: format!("{receipt:#}\n"), json: Some(receipt) })
}

/// Fails if the hash in a receipt without data would give that data away, and says what else stays guessable.
fn check_guessable(receipt: &Json, is_allowed: bool) -> Result<(), Failure> {
    let text = receipt["transaction"].as_str().unwrap_or_default().as_bytes();
    let transaction = Json::parse(text).unwrap_or_default();
    let terms = &transaction["metadata"]["$cairn"];
    if !receipt["data_hash"].is_null() {
        note!(
            "the data of this transaction was erased; if it had no salt, data that can be guessed stays guessable"
        );
    } else if !is_allowed
        && terms["salt"].is_null()
        && (transaction.is_null() || cairn_client::seal::has_data(text))
    {
        return Err(Failure::general(
            "this transaction has no salt, so anyone can try values until the hash in the receipt matches: if its data cannot be guessed, add --allow-guessable",
        ));
    } else if !terms["class"]["unique"].is_null() {
        note!("the ledger keeps unique values as hashes without salt, so those stay guessable");
    }
    Ok(())
}

/// The keys that sign. The first is the issuer, or receives the remainder of a transfer.
pub(super) fn signers(signer: &Signer, context: &Context) -> Result<Vec<SigningKey>, Failure> {
    context
        .profile
        .keys(signer)?
        .iter()
        .map(|file| cairn_keys::member::MemberKey::read(file)?.for_owner())
        .collect()
}

/// The public keys of signers.
pub(super) fn public_keys(keys: &[SigningKey]) -> Vec<PublicKey> {
    keys.iter().map(SigningKey::public).collect()
}

/// The key of a command that one key signs.
pub(super) fn only_signer(signer: &Signer, context: &Context) -> Result<SigningKey, Failure> {
    let keys = <[SigningKey; 1]>::try_from(signers(signer, context)?);
    keys.map(|[key]| key)
        .map_err(|_| Failure::general("this command takes one key: give one --key"))
}

/// Reads a JSON object from a flag: the text itself, or the content of the file after an `@`; `@-` is stdin.
pub(super) fn json_text(flag: &str, value: &str) -> Result<String, Failure> {
    let (name, text) = match value.strip_prefix('@') {
        None => (flag.to_owned(), value.to_owned()),
        Some(path) => {
            let name = format!("{flag} {value}");
            let text = content(path).map_err(|why| Failure::general(format!("{name}: {why}")))?;
            (name, text)
        }
    };
    let text = text.trim_matches(is_blank);
    let why = match json::parse(text.as_bytes(), Strictness::Strict) {
        // The format has no empty metadata.
        Ok(Value::Object(members)) if members.is_empty() && flag == "--metadata" => {
            return Ok("null".to_owned());
        }
        Ok(Value::Object(_) | Value::Null) => return Ok(text.to_owned()),
        Ok(_) => r#"must be a JSON object, such as {"serial": "A-17"}"#.to_owned(),
        Err(error) => typographic(text, &error).unwrap_or_else(|| format!("no JSON: {error}")),
    };
    Err(Failure::general(format!("{name}: {why}")))
}

fn content(path: &str) -> Result<String, String> {
    let most = TRANSACTION_BYTES_MAX as u64;
    let too_large = format!("it does not fit in a transaction: at most {most} bytes do");
    let unreadable = |error: std::io::Error| format!("cannot be read: {error}");
    let file: Box<dyn Read> = match path {
        "-" => Box::new(std::io::stdin()),
        _ => Box::new(std::fs::File::open(Path::new(path)).map_err(unreadable)?),
    };
    let mut bytes = Vec::new();
    // Each character takes two bytes or more in UTF-16.
    file.take(2 * most + 1).read_to_end(&mut bytes).map_err(unreadable)?;
    if bytes.len() as u64 > 2 * most {
        return Err(too_large);
    }
    let text = text::decode(bytes).map_err(|error| error.to_string())?;
    if text.len() as u64 > most { Err(too_large) } else { Ok(text) }
}

/// What is wrong with a text that is no JSON because a word processor or a web page has replaced a
/// character of it.
fn typographic(text: &str, error: &JsonError) -> Option<String> {
    let JsonError::Syntax { line, column, .. } = *error else { return None };
    let found = text.split('\n').nth(line - 1)?.get(column - 1..)?.chars().next()?;
    let advice = match found {
        '“' | '”' | '„' | '‟' | '«' | '»' | '‘' | '’' | '＂' => {
            format!("{found} is a typographic quote: write \"")
        }
        _ if found.is_whitespace() && !found.is_ascii() => {
            format!("U+{:04X} is no plain space: type it anew", u32::from(found))
        }
        _ => return None,
    };
    Some(format!("line {line}, column {column}: {advice}"))
}

/// The id of the asset that a transaction creates or transfers.
pub(super) fn asset_of(transaction: &Json) -> Option<&str> {
    match &transaction["asset"]["id"] {
        Json::String(id) => Some(id),
        _ => transaction["metadata"]["$cairn"]["issue"].as_str().or(transaction["id"].as_str()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_create_transaction_is_its_own_asset() {
        let create = json!({ "id": "a", "operation": "CREATE", "asset": { "data": null } });
        let transfer = json!({ "id": "b", "operation": "TRANSFER", "asset": { "id": "a" } });
        assert_eq!((asset_of(&create.into()), asset_of(&transfer.into())), (Some("a"), Some("a")));
    }

    #[test]
    fn json_is_read_from_the_flag_or_from_a_file() {
        assert_eq!(json_text("--data", "{}").unwrap(), "{}");
        let path = std::env::temp_dir().join(format!("cairn-json-{}", std::process::id()));
        std::fs::write(&path, "{\"a\": 1}").unwrap();
        assert_eq!(json_text("--data", &format!("@{}", path.display())).unwrap(), "{\"a\": 1}");
        for bytes in [&b"\xef\xbb\xbf{\"a\": 1}\r\n"[..], b"\xff\xfe{\0}\0"] {
            std::fs::write(&path, bytes).unwrap();
            let text = json_text("--data", &format!("@{}", path.display())).unwrap();
            assert!(["{\"a\": 1}", "{}"].contains(&text.as_str()), "{text:?}");
        }
        std::fs::write(&path, vec![b' '; 70_000]).unwrap();
        let error = json_text("--data", &format!("@{}", path.display())).unwrap_err();
        assert!(error.message.contains("at most"), "{error}");
        std::fs::remove_file(&path).unwrap();
        #[rustfmt::skip]
        let table = [
            ("{“a”: 1}",          "column 2: “ is a typographic quote"),
            ("{\"a\":\u{a0}1}",  "column 6: U+00A0 is no plain space"),
            ("{\n‘a’: 1}",        "line 2, column 1: ‘"),
            ("{'a': 1}",          "--data: no JSON: line 1, column 2: a key in double quotes"),
            ("[1]",               "must be a JSON object"),
            ("\"a\"",             "must be a JSON object"),
        ];
        for (text, why) in table {
            assert!(json_text("--data", text).unwrap_err().message.contains(why), "{text}");
        }
        assert_eq!(json_text("--data", "{\"a\": \"“b”\"}").unwrap(), "{\"a\": \"“b”\"}");
        assert_eq!(json_text("--metadata", " {} ").unwrap(), "null");
        assert!(json_text("--data", "@/nowhere").unwrap_err().message.contains("--data @/nowhere"));
    }
}
