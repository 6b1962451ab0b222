//! The rows that follow from blocks.

mod moves;

use std::collections::HashSet;

use cairn_feed::{Block, Transaction};
use cairn_ledger::{
    condition::Condition,
    erasure::{CommittedErasure, Erasable},
    genesis::Validator,
    ids::{Height, OutputReference, PublicKey},
    json::{self, Strictness, Value},
    recovery::is_recovery,
    terms::{Declares, Subject, Terms},
    transaction::{Operation, Parsed},
};
use cairn_seal::{ReaderKeys, Sealed, in_clear, may_be_sealed};

use crate::sql::{
    binary::{TableRows, Timestamp},
    jsonb::{make_storable, without_nul},
    tables::{Rows, SPENT},
};

const NULL: Option<bool> = None;

/// What consecutive blocks change in the tables.
pub(crate) struct Changes {
    /// The new rows of every table.
    pub(crate) tables: Vec<TableRows>,
    /// The outputs of earlier blocks that these spend.
    pub(crate) spent: TableRows,
    /// The number of transactions, refused ones included.
    pub(crate) transactions: u64,
}

impl Changes {
    /// Uses a thread of its own, because the runtime may also serve an API.
    pub(crate) async fn compute(blocks: Vec<Block>, keys: Option<ReaderKeys>) -> Self {
        tokio::task::spawn_blocking(move || Self::of(&blocks, keys))
            .await
            .expect("every block has rows")
    }

    fn of(blocks: &[Block], keys: Option<ReaderKeys>) -> Self {
        let inputs = blocks.iter().flat_map(|it| &it.transactions).flat_map(|it| match it {
            Transaction::Committed(parsed) => parsed.inputs(),
            Transaction::Refused { .. } => &[],
        });
        let mut builder =
            Builder { rows: Rows::new(), keys, spent: inputs.filter_map(|it| it.spends).collect() };
        blocks.iter().for_each(|block| builder.add_block(block));
        let mut earlier = Vec::from_iter(builder.spent);
        // This is the order of the index in which they are looked up.
        earlier.sort_unstable();
        let mut spent = TableRows::new(&SPENT);
        earlier.iter().for_each(|it| spent.push(&[&it.transaction, &it.index]));
        let transactions = blocks.iter().map(|it| u64::from(it.header.transactions)).sum();
        Self { tables: builder.rows.into_tables(), spent, transactions }
    }
}

struct Builder {
    rows: Rows,
    keys: Option<ReaderKeys>,
    /// The outputs that the blocks spend, less those that they have made so far.
    spent: HashSet<OutputReference>,
}

/// A committed transaction, with the values that several tables have.
struct Source<'a> {
    parsed: &'a Parsed,
    terms: &'a Terms,
    /// Its JSON, as `jsonb` takes it.
    value: Value<'a>,
    signers: Vec<PublicKey>,
    height: Height,
    time: Timestamp,
}

impl Builder {
    fn add_block(&mut self, block: &Block) {
        let header = &block.header;
        let height = header.height;
        let time = Timestamp(header.time_ms);
        let recovery = is_recovery(header);
        let proposer = block.voters.validators().get(usize::from(header.proposer));
        let proposer = proposer.filter(|_| !recovery).map(|it| &it.name);
        let id = block.position.block;
        let committed = header.committed;
        let refused = header.transactions - committed;
        self.rows.blocks.push(&[&height, &id, &time, &proposer, &committed, &refused, &recovery]);
        if height == Height(1) {
            self.add_validators(block.voters.validators(), height, height);
        }
        if block.position.validators() != block.voters.validators() {
            self.add_validators(block.position.validators(), height, height.next());
        }
        for (index, transaction) in (0_u32..).zip(&block.transactions) {
            match transaction {
                Transaction::Committed(parsed) => self.add_transaction(block, index, parsed),
                Transaction::Refused { bytes, id, refusal } => {
                    let is_erased = transaction.mark().is_some();
                    let text = if is_erased { String::new() } else { without_nul(&refusal.text) };
                    let (names, asset) = match transaction.erasable(header) {
                        Some(Erasable::Refused { names, asset }) => (names, asset),
                        _ => (Vec::new(), None),
                    };
                    self.rows.refusals.push(&[
                        &height,
                        &index,
                        &time,
                        id,
                        &refusal.code(),
                        &text,
                        &(!is_erased).then_some(&**bytes),
                        &names.first(),
                        &names.get(1),
                        &is_erased,
                        &asset,
                    ]);
                }
            }
        }
        block.erasures().for_each(|it| self.add_erasure(it));
    }

    fn add_erasure(&mut self, CommittedErasure { mark, signers, erasure, .. }: CommittedErasure) {
        let id = mark.erasure;
        let height = mark.height;
        let time = Timestamp(mark.time_ms);
        let ground = erasure.ground.name();
        let before = erasure.before_ms.map(Timestamp);
        self.rows.erasures.push(&[&id, &height, &time, &ground, &distinct(signers), &before]);
        for target in erasure.targets {
            self.rows.erasure_targets.push(&[&target.transaction, &id, &height, &target.asset]);
        }
    }

    /// The text with the fields that the keys open, if there is one. The views rely on the shape of declarations.
    fn opened(&self, parsed: &Parsed) -> Option<String> {
        let keys = self
            .keys
            .as_ref()
            .filter(|_| parsed.declaration().is_none() && may_be_sealed(parsed.bytes()))?;
        let fields = Sealed::read(parsed.bytes()).open(keys, &[]);
        fields.iter().any(|it| it.value.is_ok()).then(|| in_clear(parsed.bytes(), &fields))
    }

    fn add_validators(&mut self, set: &[Validator], height: Height, from: Height) {
        let rows = &mut self.rows.validator_sets;
        for it in set {
            rows.push(&[&from, &it.name, &height, &it.member_key, &it.consensus_key, &it.power]);
        }
    }

    fn add_transaction(&mut self, block: &Block, index: u32, parsed: &Parsed) {
        let id = parsed.id();
        let height = block.header.height;
        let time = Timestamp(block.header.time_ms);
        let text = self.opened(parsed);
        // No validator has seen a sealed value, so it may be beyond the limits of the ledger's JSON.
        let opened =
            text.as_ref().and_then(|it| json::parse(it.as_bytes(), Strictness::Strict).ok());
        let is_opened = opened.is_some();
        let mut value = opened.unwrap_or_else(|| {
            json::parse(parsed.bytes(), Strictness::Lenient).expect("it was parsed before")
        });
        let is_lossy = make_storable(&mut value);
        let no_terms = Terms::default();
        let terms = parsed.terms().unwrap_or(&no_terms);
        let signers = match parsed.allowance_use() {
            Some(used) => distinct([used.spender]),
            None => distinct((0..parsed.inputs().len()).flat_map(|at| parsed.signers(at)).copied()),
        };
        let source = Source { parsed, terms, value, signers, height, time };
        let kind = self.add_subject(&source);
        self.rows.transactions.push(&[
            &id,
            &height,
            &index,
            &source.time,
            &parsed.operation().name(),
            &kind,
            &parsed.asset(),
            &source.signers,
            &source.value.get("metadata").filter(|it| !it.is_null()),
            &parsed.body_hash(),
            &terms.until.map(Timestamp),
            &terms.group.map(|it| it.hash),
            &parsed.idempotency_key().map(|it| it.hash),
            &parsed.idempotency_key().map(|it| it.payer),
            &is_lossy,
            &is_lossy.then_some(&**parsed.bytes()),
            &Erasable::committed(&block.header, parsed).is_ok(),
            &parsed.mark().is_some(),
            &is_opened,
        ]);
        self.add_outputs(&source);
        self.add_moves(&source, block.header.chain);
        let inputs =
            (0_u32..).zip(parsed.inputs()).filter_map(|(at, it)| Some((Some(at), it.spends?)));
        for (at, spent) in inputs.chain(parsed.withdrawn().map(|it| (None, it))) {
            self.rows.spends.push(&[&spent.transaction, &spent.index, &height, &id, &at]);
        }
        for parent in distinct(&terms.parents) {
            self.rows.parents.push(&[&id, parent, &height]);
        }
        for (at, file) in (0_u32..).zip(&terms.files) {
            self.rows.files.push(&[&id, &at, &height, &file.name, &file.size, &file.sha256]);
        }
    }

    /// Adds the asset, statement, declaration or election that a transaction makes. Returns its `kind`.
    fn add_subject(&mut self, source: &Source<'_>) -> &'static str {
        let Source { parsed, terms, value, signers, height, time } = source;
        let data = value.get("asset").and_then(|it| it.get("data")).filter(|it| !it.is_null());
        let (class, version) =
            terms.class.as_ref().map(|it| (&it.name, u64::from(it.version))).unzip();
        let id = parsed.id();
        let rows = &mut self.rows;
        if let Some(expires_ms) = parsed.expires_ms() {
            rows.expiries.push(&[&id, height, &Timestamp(expires_ms)]);
        }
        match (parsed.operation(), terms.declares, terms.about) {
            (Operation::Transfer, ..) if terms.retire.is_some() => "retire",
            (Operation::Transfer, ..) if terms.lock.is_some() => "lock",
            (Operation::Transfer, ..) => "transfer",
            (Operation::Vote, ..) => "vote",
            (Operation::Create, ..) if terms.issue.is_some() => "issue",
            (Operation::Create, ..) if terms.arrival.is_some() => "arrival",
            (Operation::Create, ..) if terms.refund.is_some() => "refund",
            (Operation::Create, None, None) => {
                rows.assets
                    .push(&[&id, height, time, signers, &class, &version, &data, &NULL, &NULL]);
                "create"
            }
            (Operation::Create, None, Some(about)) => {
                let (asset, key) = match about {
                    Subject::Asset(asset) => (Some(asset), None),
                    Subject::Key(key) => (None, Some(key)),
                };
                rows.statements.push(&[&id, height, time, signers, &asset, &key, &class, &data]);
                "statement"
            }
            (Operation::Create, Some(declares), _) => {
                let kind = match declares {
                    Declares::Class => "class",
                    Declares::PolicyVote => "policy_vote",
                    Declares::Policy => "policy",
                    Declares::Observer => "observer",
                    Declares::Erasure => "erasure",
                    Declares::ErasureVote => "erasure_vote",
                    Declares::LinkVote => "link_vote",
                    Declares::Link => "link",
                    Declares::LinkProof => "link_proof",
                    Declares::Notices => "notices",
                    Declares::Delivery => "delivery",
                };
                let is_binary = matches!(
                    declares,
                    Declares::LinkProof | Declares::Notices | Declares::Delivery
                );
                let data = data.filter(|_| !is_binary);
                rows.declarations.push(&[&id, height, time, signers, &kind, &data]);
                kind
            }
            (
                operation @ (Operation::ValidatorElection | Operation::ChainMigrationElection),
                ..,
            ) => {
                let proposal =
                    (operation == Operation::ValidatorElection).then(|| parsed.proposal().ok());
                let (name, key) = proposal.flatten().map(|it| (it.name, it.consensus_key)).unzip();
                let name = name.flatten().as_deref().map(without_nul);
                let by = signers.first();
                let ballot = PublicKey(id.0);
                let power = parsed.proposed_power();
                rows.elections.push(&[&id, height, time, &by, &ballot, &name, &key, &power, &data]);
                "election"
            }
        }
    }

    fn add_outputs(&mut self, Source { parsed, terms, value, height, .. }: &Source<'_>) {
        let id = parsed.id();
        let asset = parsed.asset();
        let values = value.get("outputs").and_then(Value::as_array).unwrap_or_default();
        for (index, (output, value)) in (0_u32..).zip(parsed.outputs().iter().zip(values)) {
            let owners = distinct(output.condition.keys());
            let owner = owners.first().filter(|_| owners.len() == 1);
            let escrow = terms.escrow.iter().find(|it| it.output == index);
            let is_threshold = matches!(output.condition, Condition::Threshold { .. });
            let is_retired = terms.retire == Some(index);
            self.rows.outputs.push(&[
                &id,
                &index,
                height,
                &asset,
                &output.amount,
                &owner,
                &owners,
                &(output.condition.signatures_needed() as u32),
                &value.get("condition").filter(|_| is_threshold).and_then(|it| it.get("details")),
                &escrow.map(|it| it.receiver),
                &escrow.map(|it| Timestamp(it.until)),
                &is_retired,
            ]);
            let at = OutputReference { transaction: id, index };
            if parsed.withdrawn() != Some(at) && !self.spent.remove(&at) {
                self.rows.unspent.push(&[&id, &index, height, &asset, &output.amount, &owner]);
            }
            for key in owners.iter().filter(|_| owner.is_none()) {
                let role = match escrow {
                    Some(escrow) if escrow.receiver == *key => "escrow_in",
                    Some(_) => "escrow_out",
                    None => "joint",
                };
                self.rows.joint_owners.push(&[&id, &index, key, height, &role]);
            }
        }
    }
}

fn distinct<T: Ord>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut items = Vec::from_iter(items);
    items.sort_unstable();
    items.dedup();
    items
}
