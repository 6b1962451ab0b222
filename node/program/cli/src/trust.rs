//! `cairn trust`: makes, extends and shows a trust file, and compares it with validators.

mod validators;

use std::{
    fs,
    io::{self, Write},
    path::{Path, PathBuf},
};

use cairn_base::{
    exit::{ExitCode, Failure},
    files::{Draft, FileKind},
    text,
};
use cairn_ledger::{block::BlockReference, trust::Trust};
use cairn_verifier::FILE_BYTES_MAX;
use clap::Subcommand;

use self::validators::Validators;
pub(super) use self::validators::fetch;
use crate::{
    console::{number, pasted::pasted, print::Printed},
    context::{Context, profile::Connection},
};

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Make a trust file from a genesis
    New {
        /// The file to create
        file: PathBuf,
        /// The genesis, as the members of the federation gave it to you
        #[arg(long, value_name = "FILE")]
        genesis: PathBuf,
    },
    /// Add a recovery that the members have confirmed to you
    Add {
        /// The trust file
        file: PathBuf,
        /// Height and id of the recovery's block; repeat it for several
        #[arg(long, required = true, value_name = "HEIGHT:ID", value_parser = pasted::<BlockReference>)]
        recovery: Vec<BlockReference>,
    },
    /// Set a checkpoint, so that the keys of former validators cannot forge proofs
    Checkpoint {
        /// The trust file
        file: PathBuf,
        /// Height of the checkpoint [default: the last block that all validators in --url have]
        #[arg(long, value_parser = number::within(1, u64::MAX))]
        height: Option<u64>,
        /// Accept the answer of a single validator, because you run it yourself
        #[arg(long)]
        own: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Show a trust file and its fingerprint, to compare it with the members
    Show {
        /// The trust file, or a genesis
        file: PathBuf,
    },
    /// Ask validators whether their chain has exactly the recoveries and the checkpoint of a trust file
    Check {
        /// The trust file, or a genesis
        file: PathBuf,
        #[command(flatten)]
        connection: Connection,
    },
}

pub(super) fn run(command: &Command, context: &Context) -> Result<Printed, Failure> {
    match command {
        Command::New { file, genesis } => {
            let (trust, _) = read(genesis)?;
            write(file, &trust, Draft::publish_new)?;
            Ok(printed(&trust, &[]))
        }
        Command::Add { file, recovery } => {
            let mut trust = read_to_extend(file)?;
            for recovery in recovery {
                check_after_checkpoint(&trust, recovery)?;
                trust.add_recovery(*recovery).map_err(|why| Failure::general(why).advise("if the file is wrong, delete that entry of `recoveries` in it, or make it anew with `cairn trust new`"))?;
            }
            write(file, &trust, Draft::publish)?;
            Ok(printed(&trust, &[]))
        }
        Command::Checkpoint { file, height, own, connection } => {
            let mut trust = read_to_extend(file)?;
            let validators = Validators::new(connection, context)?;
            if !own && validators.names()?.len() < 2 {
                return Err(Failure::general(
                    "one validator could name any checkpoint: give --url those of several members, or add --own if it is yours",
                ));
            }
            validators.check(&trust)?;
            let before = trust.clone();
            trust.set_checkpoint(validators.checkpoint(*height)?).map_err(Failure::general)?;
            validators.check(&trust)?;
            let mut printed = printed(&trust, &validators.urls());
            if let Some(new) = trust.checkpoint().filter(|_| trust != before) {
                let kept = place_of_earlier(file, new.block.height.0, &before);
                write(&kept, &before, Draft::publish)?;
                printed.table += &format!(
                    "\nReceipts up to the checkpoint may need the earlier file, which is now {}.\n",
                    kept.display()
                );
            }
            write(file, &trust, Draft::publish)?;
            Ok(printed)
        }
        Command::Show { file } => Ok(printed(&read(file)?.0, &[])),
        Command::Check { file, connection } => {
            let (trust, _) = read(file)?;
            let validators = Validators::new(connection, context)?;
            validators.check(&trust)?;
            Ok(printed(&trust, &validators.urls()))
        }
    }
}

/// A file with a checkpoint names every recovery before it. So a further one there has abandoned the checkpoint's block,
/// and a file with both would fit no chain.
fn check_after_checkpoint(trust: &Trust, recovery: &BlockReference) -> Result<(), Failure> {
    let checkpoint = trust.checkpoint().map(|it| it.block.height);
    match checkpoint.filter(|height| *height >= recovery.height) {
        Some(height) if !trust.recoveries().contains(recovery) => Err(Failure::general(format!(
            "the recovery at height {} has abandoned the file's checkpoint at height {height}",
            recovery.height
        ))
        .advise(
            "keep this file as evidence, and add the recovery to a new one from `cairn trust new`",
        )),
        _ => Ok(()),
    }
}

/// Where the file from before a checkpoint is kept. Heights repeat after a recovery, and each earlier file is evidence.
fn place_of_earlier(file: &Path, height: u64, earlier: &Trust) -> PathBuf {
    let mut place = file.with_added_extension(format!("before-{height}"));
    let mut number = 1;
    while place.exists() && !read(&place).is_ok_and(|(kept, _)| kept == *earlier) {
        number += 1;
        place = file.with_added_extension(format!("before-{height}-{number}"));
    }
    place
}

/// Reads a trust file or a genesis. Returns its text too.
pub(super) fn read(path: &Path) -> Result<(Trust, String), Failure> {
    let fail = |why: String| Failure::new(ExitCode::Genesis, format!("{}: {why}", path.display()));
    let unreadable = |error: io::Error| fail(format!("cannot be read: {error}"));
    let size = fs::metadata(path).map_err(unreadable)?.len();
    if size > FILE_BYTES_MAX as u64 {
        return Err(fail(format!(
            "{size} bytes are too many for a genesis or a trust file: it has at most {FILE_BYTES_MAX}"
        )));
    }
    let text = text::read(path).map_err(unreadable)?;
    Ok((Trust::from_json(&text).map_err(|error| fail(error.to_string()))?, text))
}

/// The end of a sentence about recoveries that a trust file lacks.
pub(super) fn how_to_confirm(recoveries: &[BlockReference]) -> String {
    let flags: Vec<_> = recoveries.iter().map(|it| format!("--recovery {it}")).collect();
    format!(
        "a recovery, which member keys signed and the trust file does not name. Ask the members of the federation whether they continued the chain with this height and block id. If so, run `cairn trust add trust.json {}`, after `cairn trust new trust.json --genesis genesis.json` if you have only the genesis",
        flags.join(" ")
    )
}

/// Validators read a genesis file, so it must stay one.
fn read_to_extend(path: &Path) -> Result<Trust, Failure> {
    let (trust, text) = read(path)?;
    if cairn_ledger::trust::is_trust_file(&text) {
        return Ok(trust);
    }
    let path = path.display();
    Err(Failure::general(format!(
        "{path} is a genesis, which never changes: make a trust file with `cairn trust new trust.json --genesis {path}`"
    )))
}

/// Writes a draft beside `path`, which `publish` puts in its place.
fn write(
    path: &Path,
    trust: &Trust,
    publish: impl FnOnce(Draft) -> io::Result<()>,
) -> Result<(), Failure> {
    Draft::write(path, FileKind::Document, |file| file.write_all(trust.to_json().as_bytes()))
        .and_then(publish)
        .map_err(|error| Failure::general(format!("cannot write {}: {error}", path.display())))
}

/// `agreeing` are the URLs of the validators that were asked.
fn printed(trust: &Trust, agreeing: &[&str]) -> Printed {
    let genesis = trust.genesis();
    let fingerprint = trust.fingerprint();
    let mut fields =
        vec![("chain", genesis.name().to_owned()), ("chain id", genesis.chain().to_string())];
    fields.extend(trust.recoveries().iter().map(|it| ("recovery", it.to_string())));
    if let Some(checkpoint) = trust.checkpoint() {
        let validators = checkpoint.validators.validators().iter();
        let names: Vec<_> = validators.map(|it| format!("{} ({})", it.name, it.power)).collect();
        fields.push(("checkpoint", checkpoint.block.to_string()));
        fields.push(("validators", names.join(", ")));
    }
    fields.push(("fingerprint", fingerprint.to_string()));
    fields.extend(agreeing.iter().map(|url| ("agrees", (*url).to_owned())));
    let json = serde_json::json!({
        "chain": genesis.name(), "chain_id": genesis.chain(), "recoveries": trust.recoveries(),
        "checkpoint": trust.checkpoint().map(|it| it.block), "fingerprint": fingerprint,
        "agreeing": agreeing,
    });
    Printed::fields(&fields, json)
}
