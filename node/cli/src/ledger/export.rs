//! `cairn export`: exports the ledger of a stopped validator from its data directory.

use std::{
    io::{self, IsTerminal, Write},
    path::{Path, PathBuf},
    sync::Arc,
};

use cairn_ledger::{block::Block, genesis::Genesis, ids::Height};
use clap::Args;
use serde_json::json;

use super::records::{DraftFile, RecordWriter, certificates_of, unwritable};
use crate::{interrupt::Interrupt, print::Printed, progress::Progress, validator_config};
use cairn_base::exit::{ExitCode, Failure};
use cairn_server::{History, config::Overrides, genesis_of, open_store, store_failure};
use cairn_store::Store;

/// Write the ledger of a validator, which must not be running, into a file
#[derive(Debug, Args)]
#[command(after_help = "\
The command verifies every certificate. FILE is identical on every validator up to the same height, byte
for byte. FILE.certificates differs, because each validator keeps the first quorum of votes that it
received; each version proves the chain. A stream (--out -) contains both. A failed export leaves no files.

Examples:
  cairn export --config validator-0/cairn.toml --out ledger.cairn
  cairn verify ledger ledger.cairn --genesis genesis.json
  cairn export --config validator-0/cairn.toml --out - | zstd > ledger.zst
  zstd -dc ledger.zst | cairn import - --genesis genesis.json --data ./data")]
pub(crate) struct Export {
    /// Configuration file of the validator
    #[arg(long, env = "CAIRN_CONFIG", value_name = "FILE")]
    config: PathBuf,
    #[command(flatten)]
    overrides: Overrides,
    /// File for the chain; its certificates are written to FILE.certificates. An existing file is
    /// not overwritten; - is stdout
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
}

pub(crate) fn export(arguments: &Export) -> Result<Printed, Failure> {
    let config = validator_config::load(&arguments.config, &arguments.overrides)?;
    let genesis = Arc::new(genesis_of(&config)?);
    if !config.data.join("store.json").exists() {
        let data = config.data.display();
        return Err(Failure::new(ExitCode::DataDirectory, format!("{data} holds no ledger")));
    }
    let store = open_store(&config, &genesis)?;
    let progress = Progress::blocks("exporting", store.tip().0.height.0).alone();
    if store.embedded().is_some_and(|store| store.absent_count() > 0) {
        let why = "the validator joined from a snapshot, and lacks earlier blocks";
        return Err(Failure::general(why).advise("start it, and wait until it is ready"));
    }
    let interrupt = Interrupt::listen()?;
    let history = History::read(&*store, &genesis, &config.data).map_err(store_failure)?;
    let blocks = LedgerBlocks { store: &*store, genesis: &genesis, history, interrupt, progress };
    let printed = if arguments.out == Path::new("-") {
        to_stdout(&blocks)
    } else {
        to_files(&blocks, &arguments.out)
    };
    blocks.progress.done();
    store.stop();
    printed
}

/// The blocks to export.
pub(super) struct LedgerBlocks<'a> {
    pub(super) store: &'a dyn Store,
    pub(super) genesis: &'a Genesis,
    /// Who voted on each block.
    pub(super) history: History,
    pub(super) interrupt: Interrupt,
    pub(super) progress: Progress,
}

impl LedgerBlocks<'_> {
    /// Passes every block to a function after checking its certificate. Returns the numbers of
    /// blocks and transactions.
    fn each(
        &self,
        mut take: impl FnMut(&[u8], &[u8]) -> Result<(), Failure>,
    ) -> Result<(Height, u64), Failure> {
        let (mut last, mut transactions) = (Height(0), 0);
        while let Some(block) = self.store.block(last.next()).map_err(store_failure)? {
            self.interrupt.check()?;
            let height = last.next();
            self.history.verify(&block).map_err(|error| {
                let why = format!("the certificate of block {height}: {error}");
                Failure::new(ExitCode::Corrupt, why)
            })?;
            let (chain, certificate) = Block::encode_apart(&block, self.genesis.validators().len());
            take(&chain, &certificate)?;
            transactions += u64::from(block.header.transactions);
            last = height;
            self.progress.at(height.0);
        }
        Ok((last, transactions))
    }

    /// Writes a stream.
    pub(super) fn stream(&self, to: impl Write) -> Result<(Height, u64, u64, String), Failure> {
        let fail = |error: io::Error| unwritable(Path::new("the stream"), &error);
        let mut output = RecordWriter::stream(to, self.genesis).map_err(fail)?;
        let (last, transactions) = self.each(|chain, certificate| {
            output.put_record(chain).and_then(|()| output.put_record(certificate)).map_err(fail)
        })?;
        output.put_end(last).map_err(fail)?;
        let (mut to, bytes, sha256) = output.finish().map_err(fail)?;
        to.flush().map_err(fail)?;
        Ok((last, transactions, bytes, sha256))
    }
}

fn to_stdout(blocks: &LedgerBlocks<'_>) -> Result<Printed, Failure> {
    let stdout = io::stdout().lock();
    if stdout.is_terminal() {
        return Err(Failure::general(
            "an exported ledger is binary: redirect it to a file or a pipe",
        ));
    }
    let (last, transactions, bytes, sha256) = blocks.stream(stdout)?;
    // Stdout has the ledger, so the summary goes to stderr.
    note!("exported {last} blocks, {transactions} transactions, {bytes} bytes, sha-256 {sha256}");
    Ok(Printed::nothing())
}

pub(super) fn to_files(blocks: &LedgerBlocks<'_>, out: &Path) -> Result<Printed, Failure> {
    let proof = certificates_of(out);
    let (chain_draft, proof_draft) = (DraftFile::new(out)?, DraftFile::new(&proof)?);
    let fail = |error: io::Error| unwritable(out, &error);
    let mut chain = RecordWriter::apart(&chain_draft.file, blocks.genesis).map_err(fail)?;
    let mut certificates = RecordWriter::apart(&proof_draft.file, blocks.genesis).map_err(fail)?;
    let (last, transactions) = blocks.each(|block, certificate| {
        chain.put_record(block).and_then(|()| certificates.put_record(certificate)).map_err(fail)
    })?;
    let (_, bytes, sha256) = chain.finish().map_err(fail)?;
    certificates.finish().map_err(fail)?;
    // The chain is published last: if it exists, so do its certificates.
    proof_draft.publish()?;
    if let Err(failure) = chain_draft.publish() {
        let _ = std::fs::remove_file(&proof);
        return Err(failure);
    }
    let fields = [
        ("exported", format!("{last} blocks, {transactions} transactions, {bytes} bytes")),
        ("sha-256", sha256.clone()),
        ("chain", out.display().to_string()),
        ("certificates", proof.display().to_string()),
    ];
    let json = json!({
        "blocks": last, "transactions": transactions, "bytes": bytes, "sha256": sha256,
        "file": out, "certificates": proof,
    });
    Ok(Printed::fields(&fields, json))
}
