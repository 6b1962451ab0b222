//! Measures the cost of validation: runs a thousand CREATEs and a thousand TRANSFERs through each
//! step and prints the number of allocations per transaction. With the argument `class` the assets have a
//! class with a schema and a unique field.
//!
//! Each step is a function that is not inlined, so that a profiler can attribute instructions to
//! it: `e2e/bench/costs.py` does that.

use std::{collections::BTreeMap, convert::Infallible, hint::black_box, sync::Arc};

use allocation_counter::measure;
use cairn_ledger::{
    block::{FederationLink, HeaderDraft, Tip, build_header},
    class::Class,
    cores::OneCore,
    election::Electorate,
    execution::{Candidate, Outcome, decide, reads_of},
    genesis::{Genesis, Validator},
    ids::{Hash, Height, OutputReference, Position},
    json::Strictness,
    protocol::Protocol,
    rules::{OutputState, Reads, View},
    signature::SigningKey,
    state::{Changes, StateHash},
    terms::{Declares, Terms},
    transaction::{
        Admitted, Parsed, admit,
        build::{self, BuildError, Share, Spend},
        parse_all,
    },
    work::Meter,
};

/// Number of transactions of each kind.
const TRANSACTIONS: u64 = 1000;
/// Number of transactions whose signatures are verified in one batch, as on a busy validator.
const TOGETHER: usize = 100;
/// Length of the payload of an asset, and of the metadata of a transfer, in hexadecimal digits.
const PAYLOAD: usize = 765;

#[inline(never)]
fn step_read(bodies: &[Arc<[u8]>]) -> Vec<Parsed> {
    let parsed = parse_all(bodies, Strictness::Strict).into_iter();
    parsed.collect::<Result<_, _>>().expect("built transactions are valid")
}

#[inline(never)]
fn step_verify(parsed: Vec<Parsed>) -> Vec<Admitted> {
    admit(parsed).into_iter().collect::<Result<_, _>>().expect("signed by the owner")
}

/// The result of executing a block.
struct Execution {
    outcomes: Vec<Outcome>,
    changes: Changes,
}

#[inline(never)]
fn step_execute(
    view: View,
    state: &State,
    electorate: &Electorate,
    block: &[Candidate],
) -> Execution {
    // The first read is the store's work, and was done before.
    let mut first = Some(view);
    let read =
        |reads: &Reads| Ok::<_, Infallible>(first.take().unwrap_or_else(|| state.view(reads)));
    let Ok(decisions) = decide(read, electorate, 1, block, Meter::unlimited());
    let decisions = decisions.expect("the meter has no limit");
    let changes = decisions.changes(&OneCore, block, state.hash.clone());
    Execution { outcomes: decisions.outcomes, changes }
}

#[inline(never)]
fn step_seal(tip: &Tip, block: &[Candidate], execution: &Execution) {
    // Without a link, the leaves would be those of protocol 1.
    let current = Hash([0; 32]);
    let next = Hash([0; 32]);
    let changed = Height(0);
    let link = FederationLink { current, next, changed, extension: [0; 16], lineage: None };
    let draft =
        HeaderDraft { tip, order_to: Position(1), federation: Some(link), proposer: 0, now_ms: 1 };
    black_box(build_header(&OneCore, draft, block, &execution.outcomes));
}

/// The number of allocations of each step.
#[derive(Default)]
struct Allocations(BTreeMap<&'static str, u64>);

impl Allocations {
    fn of<T>(&mut self, step: &'static str, work: impl FnOnce() -> T) -> T {
        let mut done = None;
        let asked = measure(|| done = Some(work()));
        *self.0.entry(step).or_default() += asked.count_total;
        done.expect("measure calls its argument")
    }
}

/// What the blocks so far have added. No output is read after it was spent.
#[derive(Default)]
struct State {
    rows: View,
    hash: StateHash,
}

impl State {
    fn view(&self, reads: &Reads) -> View {
        let View { transactions, outputs } = &self.rows;
        let output = |at| outputs.get(at).cloned().unwrap_or(OutputState::Unknown);
        View {
            transactions: reads
                .transactions
                .iter()
                .map(|id| (*id, transactions.contains_key(id)))
                .collect(),
            outputs: reads.outputs.iter().map(|at| (*at, output(at))).collect(),
        }
    }

    fn add(&mut self, Execution { changes, .. }: Execution) {
        let View { transactions, outputs } = &mut self.rows;
        transactions.extend(changes.committed.into_iter().map(|(id, _)| (id, true)));
        outputs
            .extend(changes.created.into_iter().map(|(at, row)| (at, OutputState::Unspent(row))));
        outputs.extend(changes.entries.into_iter().map(|(at, it)| (at, OutputState::Spent(it))));
        self.hash = changes.state;
    }
}

/// Runs all steps for one block. Every transaction must be committed.
fn block(
    genesis: &Genesis,
    state: &mut State,
    bodies: &[Arc<[u8]>],
    allocations: &mut Allocations,
) -> Vec<Candidate> {
    let mut parsed = allocations.of("read", || step_read(bodies));
    let mut block = Vec::with_capacity(bodies.len());
    while !parsed.is_empty() {
        let rest = parsed.split_off(TOGETHER.min(parsed.len()));
        let some = std::mem::replace(&mut parsed, rest);
        let admitted = allocations.of("verify", || step_verify(some));
        block.extend(admitted.into_iter().map(|one| Candidate::Admitted(Arc::new(one))));
    }
    let electorate = Electorate::of(genesis);
    let view = state.view(&reads_of(&block, &electorate));
    let execute = || step_execute(view, state, &electorate, &block);
    let execution = allocations.of("execute", execute);
    assert_eq!(execution.changes.committed.len(), block.len(), "valid transactions are committed");
    let tip = Tip::genesis(genesis.chain());
    allocations.of("seal", || step_seal(&tip, &block, &execution));
    state.add(execution);
    block
}

/// The declaration of a class, and the metadata of its assets.
fn class(genesis: &Genesis, issuer: &SigningKey) -> Result<(Arc<[u8]>, String), BuildError> {
    let key = issuer.public();
    let chain = Some(genesis.chain());
    let text = serde_json::json!({"type": "string", "minLength": 1, "maxLength": PAYLOAD});
    let data = serde_json::json!({
        "name": "costs", "version": 1, "administrators": [key], "issuers": [key], "unique": ["serial"],
        "data_schema": {
            "properties": {"payload": text, "serial": text}, "required": ["payload"], "additionalProperties": false,
        },
    }).to_string();
    let terms = Terms { chain, declares: Some(Declares::Class), ..Terms::default() };
    let declaration = build::create(&data, &terms.add_to("null")?, &[Share::to(key, 1)], issuer)?;
    let class = Some(Class::parse(data.as_bytes()).expect("the class is valid").reference());
    Ok((declaration.into(), Terms { chain, class, ..Terms::default() }.add_to("null")?))
}

/// Pseudo-random hexadecimal digits, the same in every run.
fn noise(seed: u64) -> String {
    let mut state = seed.wrapping_add(1).wrapping_mul(0x9E37_79B9_7F4A_7C15);
    let digit = |_| {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        char::from_digit((state >> 40) as u32 % 16, 16).expect("below sixteen")
    };
    (0..PAYLOAD).map(digit).collect()
}

fn main() -> Result<(), BuildError> {
    let from = SigningKey::from_seed([1; 32]);
    let to = SigningKey::from_seed([2; 32]);
    let founder = Validator {
        name: "alone".to_owned(),
        consensus_key: SigningKey::from_seed([3; 32]).public(),
        member_key: SigningKey::from_seed([4; 32]).public(),
        power: 1,
    };
    // The recorded counts are of this protocol.
    let genesis =
        Genesis::of_protocol(Protocol::V3.number(), "costs".to_owned(), [0; 16], vec![founder])
            .expect("one is enough");
    let shares = |key: &SigningKey| [Share::to(key.public(), 1)];
    let mut state = State::default();
    let mut allocations = Allocations::default();
    let class =
        std::env::args().any(|it| it == "class").then(|| class(&genesis, &from)).transpose()?;
    if let Some((declaration, _)) = &class {
        block(&genesis, &mut state, std::slice::from_ref(declaration), &mut allocations);
    }
    let create = |number| {
        let payload = noise(number);
        // Both forms of the data have the same length.
        let (data, metadata) = match &class {
            Some((_, it)) => {
                (format!(r#"{{"payload":"{}","serial":"{number:012}"}}"#, &payload[24..]), &**it)
            }
            None => (format!(r#"{{"payload":"{payload}"}}"#), "null"),
        };
        build::create(&data, metadata, &shares(&from), &from).map(Arc::from)
    };
    let creates = (0..TRANSACTIONS).map(create).collect::<Result<Vec<_>, _>>()?;
    let made = block(&genesis, &mut state, &creates, &mut allocations);
    let transfer = |(number, asset): (u64, &Candidate)| {
        let Candidate::Admitted(asset) = asset else { unreachable!("all were admitted") };
        let output = OutputReference { transaction: asset.id(), index: 0 };
        let spend = [Spend::of(from.public(), output)];
        let note = format!(r#"{{"note":"{}"}}"#, noise(TRANSACTIONS + number));
        build::transfer(asset.id(), &note, &spend, &shares(&to), &[&from]).map(Arc::from)
    };
    let transfers = (0..).zip(&made).map(transfer).collect::<Result<Vec<_>, _>>()?;
    block(&genesis, &mut state, &transfers, &mut allocations);
    for (step, count) in allocations.0 {
        println!("{step} {:.1}", count as f64 / (2 * TRANSACTIONS) as f64);
    }
    Ok(())
}
