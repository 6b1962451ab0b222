//! Fills an embedded store with small transfers. Ids, headers, certificates and the hash of the state are right, but
//! the transfers have the signatures of other transfers.
//!
//! Each asset is created, and passed from key to key in one block. Its last output stays unspent. The file `outputs`
//! lists those outputs in the order of the chain, each as the id of the asset and the id of the transaction.

use std::{
    fs::File,
    io::{BufWriter, Write},
    path::Path,
    sync::Arc,
    time::Duration,
};

use anyhow::Context;
use cairn_ledger::{
    block::{Block, Header, Place, build_header, leaf_in},
    cores::OneCore,
    execution::{Outcome, row_of},
    ids::{OutputReference, TransactionId},
    json::Strictness,
    merkle,
    rules::OutputRow,
    state::{Changes, RowSum},
    transaction::{
        build::{Share, Spend, create, transfer},
        parse,
    },
};
use cairn_store::{DamagedBlocks, Store, StoreReader, StoreWriter, embedded::Embedded};
use rustix::process::getpid;
use sha3::{Digest, Sha3_256};

use super::Ledger;
use crate::{
    certifier::Certifier,
    corpus::{self, SIGNERS},
    progress,
    usage::working_threads,
};

/// A ledger has at least so many assets, unless that leaves none for a transfer.
const ASSETS: usize = 400_000;
const BLOCK_TRANSACTIONS: usize = 3720;
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// The placeholders of the templates.
const ASSET: TransactionId = TransactionId([0xAA; 32]);
const INPUT: TransactionId = TransactionId([0xBB; 32]);
const ID_DIGITS: usize = 64;

/// The transactions of each asset in a ledger of this size, with its CREATE.
pub(super) fn transactions_per_asset(transactions: usize) -> usize {
    (transactions / ASSETS).clamp(2, BLOCK_TRANSACTIONS)
}

/// Writes the store, and the list of its unspent outputs.
pub(super) fn generate(ledger: &Ledger) -> anyhow::Result<()> {
    let mut generator = Generator::new(transactions_per_asset(ledger.transactions))?;
    let store = open_store(&ledger.data())?;
    let mut outputs = BufWriter::new(File::create(ledger.outputs())?);
    let assets = ledger.transactions / generator.per_asset;
    let per_block = BLOCK_TRANSACTIONS / generator.per_asset;
    let bar = progress::bar("generating assets", assets);
    for first in (0..assets).step_by(per_block) {
        let mut body = Body::new(&generator.certifier);
        for asset in first..assets.min(first + per_block) {
            let (asset, last) = generator.add_asset(asset, &mut body);
            outputs.write_all(&[asset.0, last.0].concat())?;
        }
        let (block, changes) = body.finish(&mut generator.certifier);
        wait_for_index();
        store.commit(&Arc::new(block), &changes)?;
        bar.advance(per_block);
    }
    let tree = store.block_tree();
    tree.catch_up(&store)?;
    tree.sync()?;
    wait_for_index();
    store.stop();
    Ok(outputs.flush()?)
}

pub(super) fn open_store(data: &Path) -> anyhow::Result<Embedded> {
    let genesis = Arc::new(Certifier::new(1)?.genesis);
    Ok(Embedded::open(data, genesis, DamagedBlocks::Refuse)?)
}

/// An index that falls behind flushes more at a time, so the sizes of its runs would depend on the machine.
fn wait_for_index() {
    while working_threads(getpid()).iter().any(|name| name == "index") {
        std::thread::sleep(POLL_INTERVAL);
    }
}

struct Generator {
    certifier: Certifier,
    per_asset: usize,
    /// For each key, a CREATE by it.
    creates: Vec<Template>,
    /// For each key, a transfer from it to the next key.
    transfers: Vec<Template>,
}

impl Generator {
    fn new(per_asset: usize) -> anyhow::Result<Self> {
        let mut creates = Vec::new();
        let mut transfers = Vec::new();
        for index in 0..SIGNERS as usize {
            let key = corpus::key(index);
            let data = format!(r#"{{"number":"{ASSET}"}}"#);
            creates.push(Template::new(create(
                &data,
                "null",
                &[Share::to(key.public(), 1)],
                key,
            )?)?);
            let spend = Spend::of(key.public(), first_output(INPUT));
            let share = Share::to(corpus::key(index + 1).public(), 1);
            transfers.push(Template::new(transfer(ASSET, "null", &[spend], &[share], &[key])?)?);
        }
        Ok(Self { certifier: Certifier::new(1)?, per_asset, creates, transfers })
    }

    /// Adds the transactions of an asset, whose CREATE is by the key with the same number. Returns the ids of the first
    /// and the last one.
    fn add_asset(&mut self, number: usize, body: &mut Body) -> (TransactionId, TransactionId) {
        let keys = self.creates.len();
        let mut unique = TransactionId([0; 32]);
        unique.0[..8].copy_from_slice(&(number as u64).to_be_bytes());
        let template = &mut self.creates[number % keys];
        let (asset, text) = template.fill(unique, unique);
        body.push(asset, text, OutputRow { asset, ..template.output.clone() }, None);
        let mut last = asset;
        for key in (number..).take(self.per_asset - 1) {
            let template = &mut self.transfers[key % keys];
            let (id, text) = template.fill(asset, last);
            body.push(id, text, OutputRow { asset, ..template.output.clone() }, Some(last));
            last = id;
        }
        let (output, row) = body.changes.created.last().expect("the CREATE has an output");
        // The other outputs are spent in this block, so they never enter the hash.
        body.changes.state.add(output, row);
        (asset, last)
    }
}

/// A transaction whose placeholders are replaced, which is much faster than building one.
struct Template {
    /// The text with `null` as its id, which is the input of the id's hash.
    text: Vec<u8>,
    id_at: usize,
    asset_at: usize,
    /// A CREATE has none.
    input_at: Option<usize>,
    output: OutputRow,
}

impl Template {
    fn new(signed: Vec<u8>) -> anyhow::Result<Self> {
        let parsed = parse(signed.clone().into(), Strictness::Strict)?;
        let signed = String::from_utf8(signed)?;
        let id = format!("\"{}\"", parsed.id());
        let text = signed.replace(&id, "null");
        Ok(Self {
            id_at: signed.find(&id).context("a transaction has its id")?,
            asset_at: text.find(&ASSET.to_string()).context("a template names an asset")?,
            input_at: text.find(&INPUT.to_string()),
            text: text.into_bytes(),
            output: row_of(ASSET, &parsed.outputs()[0]),
        })
    }

    /// The id and the text of the transaction with these values.
    fn fill(&mut self, asset: TransactionId, input: TransactionId) -> (TransactionId, Arc<[u8]>) {
        self.text[self.asset_at..][..ID_DIGITS].copy_from_slice(&digits(asset));
        if let Some(input_at) = self.input_at {
            self.text[input_at..][..ID_DIGITS].copy_from_slice(&digits(input));
        }
        let id = TransactionId(Sha3_256::digest(&self.text).into());
        let (front, back) = self.text.split_at(self.id_at);
        (id, [front, b"\"", &digits(id), b"\"", &back["null".len()..]].concat().into())
    }
}

/// The transactions of the next block, and their changes.
struct Body {
    /// The header of the same block without transactions.
    header: Header,
    texts: Vec<Arc<[u8]>>,
    changes: Changes,
    past: RowSum,
}

impl Body {
    fn new(certifier: &Certifier) -> Self {
        Self {
            header: build_header(&OneCore, certifier.draft(), &[], &[]),
            texts: Vec::new(),
            changes: Changes::none(certifier.state.clone()),
            past: RowSum::default(),
        }
    }

    /// Adds a transaction with one output, which spends that of the transaction `input`.
    fn push(
        &mut self,
        id: TransactionId,
        text: Arc<[u8]>,
        output: OutputRow,
        input: Option<TransactionId>,
    ) {
        let index = self.texts.len() as u32;
        self.texts.push(text);
        self.changes.committed.push((id, index));
        self.changes.created.push((first_output(id), output));
        self.past.add_committed(&id, Place { height: self.header.height, index }, input.is_none());
        if let Some(spent) = input.map(first_output) {
            self.changes.spent.push((spent, id));
            self.past.add_spent(&spent, &id);
        }
    }

    fn finish(self, certifier: &mut Certifier) -> (Block, Changes) {
        let Self { mut header, texts, mut changes, past } = self;
        let link = header.federation.as_ref();
        let leaf =
            |(index, text): (u32, &Arc<[u8]>)| leaf_in(link, index, text, &Outcome::Committed);
        let leaves: Vec<_> = (0..).zip(&texts).map(leaf).collect();
        header.outcomes_root = merkle::root(&leaves);
        header.transactions = texts.len() as u32;
        header.committed = header.transactions;
        changes.state.add_past_rows(|_| past);
        let certificate = certifier.certify(&header, changes.state);
        changes.state = certifier.state.clone();
        let outcomes = vec![Outcome::Committed; texts.len()];
        (Block { header, body: texts, outcomes, certificate }, changes)
    }
}

fn first_output(transaction: TransactionId) -> OutputReference {
    OutputReference { transaction, index: 0 }
}

fn digits(id: TransactionId) -> [u8; ID_DIGITS] {
    let mut digits = [0; ID_DIGITS];
    hex::encode_to_slice(id.0, &mut digits).expect("a byte has two digits");
    digits
}
