//! Writes years of a ledger into a data directory and a backup, without a running validator.
//!
//! Every block has one transaction, is executed by the ledger's rules, and has a valid certificate. A second
//! thread runs the backups with the measured program, while the first one makes the next blocks.

use std::{
    path::Path,
    sync::{
        Arc,
        mpsc::{self, Receiver, SyncSender},
    },
    thread,
};

use cairn_ledger::{
    block::Block,
    erasure::{Erasure, Ground, Target},
    execution::Outcome,
    genesis::Genesis,
    ids::{OutputReference, TransactionId},
    signature::SigningKey,
    terms::{ClassReference, Declares},
    transaction::{
        build::{self, Share, Spend},
        claimed_id,
    },
};
use cairn_store::{
    DamagedBlocks, Store, StoreReader,
    embedded::Embedded,
    testing::{Draft, Federation, key},
};
use serde_json::{Value, json};

use super::{admin_port::AdminStandIn, run};
use crate::commands::Shell;

/// Of so many blocks, the first creates a note and the last erases it. The others have payments and bicycles.
const BLOCKS_PER_ERASURE: u64 = 10;
/// A year of hourly backups for two million blocks.
const BLOCKS_PER_BACKUP: u64 = 228;
const PAYERS: u32 = 100;

/// Each has one order.
const CUSTOMERS: [&str; 3] = ["Quillfeather", "Marrowgate", "Thistlewood"];

/// An asset in the first blocks that is not erased.
#[derive(Clone, Copy)]
pub(super) struct Order {
    pub(super) id: TransactionId,
    /// No other transaction has this text.
    pub(super) customer: &'static str,
}

/// The size of an aged ledger.
#[derive(Clone, Copy)]
pub(super) struct Age {
    pub(super) blocks: u64,
    /// They are spread evenly over the blocks.
    pub(super) bicycles: u64,
}

/// The issuer of all assets, who may erase those of the class `order`.
pub(super) fn issuer() -> SigningKey {
    key(PAYERS)
}

/// Adds the blocks to the empty store of a stopped validator, and to `backup` in the shell's home.
pub(super) fn generate(age: Age, signers: &Federation, data: &Path, shell: &Shell) -> Vec<Order> {
    let store = Embedded::open(data, Arc::clone(&signers.genesis), DamagedBlocks::Refuse).unwrap();
    let (to_backup, blocks) = mpsc::sync_channel(2 * BLOCKS_PER_BACKUP as usize);
    thread::scope(|scope| {
        let genesis = Arc::clone(&signers.genesis);
        scope.spawn(move || back_up(blocks, genesis, shell));
        let chain = Chain { signers, store, to_backup, issuer: Arc::new(issuer()) };
        let orders = commit_blocks(&chain, age);
        chain.store.stop();
        orders
    })
}

/// Runs a backup whenever one is due, and after the last block.
fn back_up(blocks: Receiver<Arc<Block>>, genesis: Arc<Genesis>, shell: &Shell) {
    let admin = AdminStandIn::start(genesis);
    let command = format!("backup create --to backup --admin {}", admin.url());
    for block in blocks {
        let is_due = block.header.height.0.is_multiple_of(BLOCKS_PER_BACKUP);
        admin.add(Arc::unwrap_or_clone(block), BLOCKS_PER_ERASURE as usize);
        if is_due {
            run(shell, &command);
            admin.drop_backed_up();
        }
    }
    run(shell, &command);
}

fn commit_blocks(chain: &Chain<'_>, age: Age) -> Vec<Order> {
    chain.declare_class("note", &json!({"retention_seconds": 1}));
    chain.declare_class("order", &json!({"by": ["issuer"]}));
    let mut orders = Vec::new();
    for customer in CUSTOMERS {
        let id = chain.create_in_class("order", json!({"customer": customer}));
        orders.push(Order { id, customer });
    }
    let mut coin = Coin::create(chain);
    let mut note = None;
    let mut bicycles = 0;
    for number in 0..age.blocks {
        let step = number % BLOCKS_PER_ERASURE;
        if step == 0 {
            let id = chain.create_in_class("note", json!({"text": format!("note {number}")}));
            note = Some(Note { id, time_ms: chain.store.tip().time_ms });
        } else if step == BLOCKS_PER_ERASURE - 1 {
            chain.expire(&note.take().unwrap());
        } else if (2 * bicycles + 1) * age.blocks < 2 * number * age.bicycles {
            bicycles += 1;
            let data = json!({"kind": "bicycle", "serial": bicycles, "price": bicycles * 37 % 101});
            chain.commit(&chain.draft(data).sign().bytes);
        } else {
            coin.pass_on(chain);
        }
    }
    orders
}

struct Chain<'a> {
    signers: &'a Federation,
    store: Embedded,
    to_backup: SyncSender<Arc<Block>>,
    issuer: Arc<SigningKey>,
}

struct Note {
    id: TransactionId,
    time_ms: u64,
}

impl Chain<'_> {
    fn commit(&self, transaction: &[u8]) -> TransactionId {
        let block = self.signers.commit(&self.store, &[transaction.into()]);
        assert_eq!(block.outcomes, [Outcome::Committed]);
        self.to_backup.send(block).expect("the backups succeed");
        claimed_id(transaction).unwrap()
    }

    fn draft(&self, data: Value) -> Draft {
        let chain = self.signers.genesis.chain();
        Draft::create(&self.issuer, data).with(|terms| terms.chain = Some(chain))
    }

    fn declare_class(&self, name: &str, erasure: &Value) {
        let keys = [self.issuer.public()];
        let class = json!({"name": name, "version": 1, "administrators": keys, "issuers": keys, "erasure": erasure});
        let draft = self.draft(class).with(|terms| terms.declares = Some(Declares::Class));
        self.commit(&draft.sign().bytes);
    }

    fn create_in_class(&self, name: &str, data: Value) -> TransactionId {
        let class = ClassReference { name: name.to_owned(), version: 1, unique: Vec::new() };
        self.commit(&self.draft(data).with(|terms| terms.class = Some(class)).sign().bytes)
    }

    fn expire(&self, note: &Note) {
        let targets = vec![Target::new(note.id, note.id)];
        let erasure = Erasure::split(Ground::Retention, targets, Some(note.time_ms + 1)).remove(0);
        self.commit(&erasure.declaration(self.signers.genesis.chain(), &[&self.issuer]).unwrap());
    }
}

/// A share that goes round the payers.
struct Coin {
    asset: TransactionId,
    last_payment: TransactionId,
    payers: Vec<SigningKey>,
}

impl Coin {
    fn create(chain: &Chain<'_>) -> Self {
        let payers: Vec<_> = (0..PAYERS).map(key).collect();
        let asset =
            chain.commit(&chain.draft(json!({"name": "coin"})).to(&payers[0], 1).sign().bytes);
        Self { asset, last_payment: asset, payers }
    }

    fn pass_on(&mut self, chain: &Chain<'_>) {
        let owner = &self.payers[0];
        let spend =
            Spend::of(owner.public(), OutputReference { transaction: self.last_payment, index: 0 });
        let share = Share::to(self.payers[1].public(), 1);
        let payment = build::transfer(self.asset, "null", &[spend], &[share], &[owner]).unwrap();
        self.last_payment = chain.commit(&payment);
        self.payers.rotate_left(1);
    }
}
