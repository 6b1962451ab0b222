//! Tests of the mempool, with a log that can be stopped, return errors or omit batches.

use cairn_ledger::{
    block::{Block, Header},
    execution::Outcome,
    ids::{BlockId, Hash, Height, Position},
    json::Strictness,
    limits::{BATCH_BYTES_MAX, BATCH_TRANSACTIONS_MAX},
    refusal::Refusal,
    transaction,
    vote::Certificate,
};
use cairn_order::{
    AppendError,
    scripted::{Script, ScriptedLog},
};
use cairn_store::testing::{Federation, create, key, transfer};

use super::{appender::APPEND_DELAY_MAX, *};

mod accounting;
mod fairness;
mod groups;

/// The client of tests that have only one. [`Mempool::submit`] uses it too.
const CLIENT: ClientId = ClientId::Node;

impl Mempool {
    fn submit(
        &self,
        transaction: Arc<Admitted>,
        trace: Option<Arc<TransactionTrace>>,
    ) -> Result<oneshot::Receiver<SubmitOutcome>, Busy> {
        Ok(self.submit_each(CLIENT, vec![transaction], trace)?.remove(0))
    }
}

fn log_with_latency(latency: Duration) -> Arc<ScriptedLog> {
    ScriptedLog::new(Script { latency: Some(latency), ..Script::default() })
}

fn working_log() -> Arc<ScriptedLog> {
    log_with_latency(Duration::ZERO)
}

fn hanging_log() -> Arc<ScriptedLog> {
    ScriptedLog::new(Script { hangs: true, ..Script::default() })
}

fn admitted_bytes(bytes: &[u8]) -> Arc<Admitted> {
    let parsed = transaction::parse(Arc::from(bytes), Strictness::Strict).unwrap();
    Arc::new(transaction::admit(vec![parsed]).pop().unwrap().unwrap())
}

fn one(note: &str) -> Arc<Admitted> {
    let owner = key(1);
    admitted_bytes(&create(&owner, note, &[(&[owner.public()], 1)]).bytes)
}

/// A block over the log up to `order_to` with these outcomes.
fn block(height: u64, order_to: u64, outcomes: &[(&[u8], Outcome)]) -> Block {
    let tip = cairn_ledger::block::Tip::genesis(Federation::new(1).genesis.chain());
    let header = Header {
        height: Height(height),
        time_ms: height,
        order_to: Position(order_to),
        ..cairn_testing::chain::header_on(&tip, 0, 0)
    };
    let certificate = Certificate {
        height: Height(height),
        round: 0,
        block: BlockId::default(),
        signatures: Vec::new(),
    };
    let (body, outcomes) =
        outcomes.iter().map(|(bytes, outcome)| (Arc::from(*bytes), outcome.clone())).unzip();
    Block { header, body, outcomes, certificate }
}

/// Tells the mempool of a block with one transaction.
fn decide(mempool: &Mempool, block: &Block, id: TransactionId) {
    mempool.apply_block(block, &[Some(id)], &DecisionTimes::default());
}

fn committed(transaction: &Admitted) -> (&[u8], Outcome) {
    (transaction.bytes(), Outcome::Committed)
}

fn refused<'a>(transaction: &'a Admitted, why: &Refusal) -> (&'a [u8], Outcome) {
    (transaction.bytes(), Outcome::Refused(why.record()))
}

const FIRST: Place = Place { height: Height(1), index: 0 };

fn with_lookup(log: &Arc<ScriptedLog>, lookup: Lookup) -> Arc<Mempool> {
    let order = Arc::clone(log) as Arc<dyn Order>;
    Mempool::start_with(Some(order), MempoolLimits::default(), Arc::new(Metrics::new()), lookup)
}

fn limited(log: &Arc<ScriptedLog>, limits: MempoolLimits) -> Arc<Mempool> {
    Mempool::start(Arc::clone(log) as Arc<dyn Order>, limits)
}

fn open(log: &Arc<ScriptedLog>) -> Arc<Mempool> {
    limited(log, MempoolLimits::default())
}

#[tokio::test]
async fn submitters_get_the_place_of_a_committed_transaction() {
    let log = working_log();
    let mempool = open(&log);
    let transaction = one("a");
    let outcome = mempool.submit(Arc::clone(&transaction), None).unwrap();
    assert!(mempool.is_pending(&transaction.id()));
    log.reaches(1).await;
    assert_eq!(log.transactions(), [Arc::clone(transaction.bytes())]);
    decide(&mempool, &block(1, 1, &[committed(&transaction)]), transaction.id());
    assert_eq!(outcome.await, Ok(SubmitOutcome::Committed(FIRST)));
    assert!(!mempool.is_pending(&transaction.id()));
    assert_eq!((mempool.pending_count(), mempool.pending_bytes()), (0, 0));
}

#[tokio::test(start_paused = true)]
async fn the_load_of_a_block_is_forgotten_when_no_other_follows() {
    let mempool = open(&hanging_log());
    let first = one("a");
    let latency = Duration::from_millis(30);
    mempool.submit_all(CLIENT, vec![Arc::clone(&first), one("b")], None).unwrap();
    sleep(latency).await;
    let block = block(1, 1, &[committed(&first)]);
    mempool.apply_block(&block, &[Some(first.id())], &DecisionTimes::default());
    assert_eq!(mempool.load(), Load { pending: 2, latency });
    sleep(3 * latency).await;
    assert_eq!(mempool.load(), Load::default());
}

/// The runtime with workers runs a task that was just woken before all others.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn transactions_that_are_submitted_at_once_leave_in_one_batch() {
    let limits = MempoolLimits::default();
    let metrics = Arc::new(Metrics::new());
    let mempool = Mempool::start_with(None, limits, metrics, Box::new(|_| None));
    let taken = tokio::spawn(async move {
        for transaction in ["a", "b", "c"].map(one) {
            let mempool = Arc::clone(&mempool);
            tokio::spawn(
                async move { mempool.submit_all(CLIENT, vec![transaction], None).unwrap() },
            );
        }
        mempool.next_batch(100, BATCH_BYTES_MAX).await.transactions().len()
    });
    assert_eq!(taken.await.unwrap(), 3);
}

#[tokio::test]
async fn carried_proofs_enter_a_full_mempool_and_leave_first_in_their_order() {
    let limits = MempoolLimits { transactions: 1, ..MempoolLimits::default() };
    let mempool = Mempool::start_with(None, limits, Arc::new(Metrics::new()), Box::new(|_| None));
    let ids = |batch: &Outgoing| batch.transactions().iter().map(|it| it.id()).collect::<Vec<_>>();
    mempool.submit_all(CLIENT, vec![one("client")], None).unwrap();
    mempool.submit_first(vec![one("a"), one("b")]).unwrap();
    assert!(mempool.submit_all(CLIENT, vec![one("late")], None).is_err());
    let first = mempool.next_batch(1, BATCH_BYTES_MAX).await;
    mempool.submit_first(vec![one("c")]).unwrap();
    let rest = mempool.next_batch(9, BATCH_BYTES_MAX).await;
    assert_eq!(
        [ids(&first), ids(&rest)].concat(),
        ["a", "b", "c", "client"].map(|it| one(it).id())
    );
}

#[tokio::test]
async fn submitters_get_the_reason_of_a_refusal() {
    let log = working_log();
    let mempool = open(&log);
    let transaction = one("a");
    let outcome = mempool.submit(Arc::clone(&transaction), None).unwrap();
    let why = Refusal::AssetMismatch;
    decide(&mempool, &block(1, 1, &[refused(&transaction, &why)]), transaction.id());
    assert_eq!(outcome.await, Ok(SubmitOutcome::Refused(FIRST, why.record())));
}

#[tokio::test]
async fn submitters_of_one_id_get_the_same_outcome() {
    let log = working_log();
    let mempool = open(&log);
    let transaction = one("a");
    let first = mempool.submit(Arc::clone(&transaction), None).unwrap();
    log.reaches(1).await;
    let second = mempool.submit(Arc::clone(&transaction), None).unwrap();
    let other = one("b");
    let other_fate = mempool.submit(Arc::clone(&other), None).unwrap();
    log.reaches(2).await;
    assert_eq!(log.transactions().len(), 2, "the second copy went nowhere");
    let outcomes = [committed(&transaction), committed(&other)];
    mempool.apply_block(
        &block(1, 2, &outcomes),
        &[Some(transaction.id()), Some(other.id())],
        &DecisionTimes::default(),
    );
    assert_eq!(first.await, Ok(SubmitOutcome::Committed(FIRST)));
    assert_eq!(second.await, Ok(SubmitOutcome::Committed(FIRST)));
    assert_eq!(other_fate.await, Ok(SubmitOutcome::Committed(Place { index: 1, ..FIRST })));
}

#[tokio::test]
async fn a_duplicate_is_reported_as_committed_in_the_earlier_block() {
    let log = working_log();
    let earlier = Place { height: Height(7), index: 3 };
    let transaction = one("a");
    let id = transaction.id();
    let mempool = with_lookup(&log, Box::new(move |asked| (*asked == id).then_some(earlier)));
    let outcome = mempool.submit(Arc::clone(&transaction), None).unwrap();
    let why = Refusal::Duplicate(id);
    decide(&mempool, &block(9, 1, &[refused(&transaction, &why)]), id);
    assert_eq!(outcome.await, Ok(SubmitOutcome::Committed(earlier)));
    assert_eq!(mempool.pending_count(), 0);
}

#[tokio::test]
async fn a_refusal_of_other_bytes_with_the_same_id_is_ignored() {
    let log = working_log();
    let mempool = open(&log);
    let transaction = one("a");
    let outcome = mempool.submit(Arc::clone(&transaction), None).unwrap();
    log.reaches(1).await;
    let why = Outcome::Refused(Refusal::SignatureInvalid.record());
    decide(&mempool, &block(1, 0, &[(b"{\"id\":\"a lie\"}", why)]), transaction.id());
    assert!(mempool.is_pending(&transaction.id()));
    decide(&mempool, &block(2, 1, &[committed(&transaction)]), transaction.id());
    assert_eq!(outcome.await, Ok(SubmitOutcome::Committed(Place { height: Height(2), index: 0 })));
}

#[tokio::test]
async fn omitted_transactions_are_appended_again_a_limited_number_of_times() {
    let log = working_log();
    let mempool = open(&log);
    let transaction = one("a");
    let outcome = mempool.submit(Arc::clone(&transaction), None).unwrap();
    for height in 1..=8 {
        log.reaches(usize::try_from(height).unwrap()).await;
        // The append may or may not have returned yet; both orders must work.
        mempool.apply_block(&block(height, height, &[]), &[], &DecisionTimes::default());
    }
    assert_eq!(outcome.await, Ok(SubmitOutcome::Unknown));
    assert_eq!(log.transactions().len(), 8);
}

#[tokio::test(start_paused = true)]
async fn appends_to_logs_that_are_replaced_count_to_the_same_limit() {
    let log = working_log();
    let mempool = open(&log);
    let mut outcome = mempool.submit(one("a"), None).unwrap();
    for _ in 0..10 {
        sleep(Duration::from_millis(100)).await;
        mempool.set_order(Some(Arc::clone(&log) as Arc<dyn Order>));
    }
    assert_eq!(outcome.try_recv(), Ok(SubmitOutcome::Unknown));
    assert_eq!(log.transactions().len(), 8);
}

#[tokio::test]
async fn transactions_after_a_blocks_end_are_not_appended_again() {
    let log = working_log();
    let mempool = open(&log);
    let first = one("a");
    let second = one("b");
    let _first = mempool.submit(Arc::clone(&first), None).unwrap();
    log.reaches(1).await;
    let _second = mempool.submit(Arc::clone(&second), None).unwrap();
    log.reaches(2).await;
    decide(&mempool, &block(1, 1, &[committed(&first)]), first.id());
    let _third = mempool.submit(one("c"), None).unwrap();
    log.reaches(3).await;
    let notes: std::collections::BTreeSet<_> = log.transactions().into_iter().collect();
    assert_eq!(notes.len(), 3, "three transactions, each once");
    assert_eq!(log.transactions().len(), 3);
}

/// An asset and transfers, each of which spends the transaction before it.
fn chain_of(length: usize) -> Vec<Arc<Admitted>> {
    let owner = key(1);
    let mut chain = vec![one("a")];
    while chain.len() < length {
        let spent = OutputReference { transaction: chain[chain.len() - 1].id(), index: 0 };
        let next = transfer(chain[0].id(), &[(&owner, spent)], &[(&[owner.public()], 1)]);
        chain.push(admitted_bytes(&next.bytes));
    }
    chain
}

/// Decides the batches of a log that holds a chain of transfers, one batch in each block.
struct Ledger<'a> {
    chain: &'a [Arc<Admitted>],
    committed: usize,
    height: usize,
}

impl Ledger<'_> {
    /// Decides blocks until the mempool appends no more. The clock must be paused.
    async fn decide(&mut self, log: &ScriptedLog, mempool: &Mempool) {
        loop {
            sleep(Duration::from_millis(1)).await;
            let Some(batch) = log.batches().get(self.height).cloned() else { return };
            let mut outcomes = Vec::new();
            let mut ids = Vec::new();
            for bytes in &batch.transactions {
                let at = self.chain.iter().position(|it| it.bytes() == bytes).unwrap();
                ids.push(Some(self.chain[at].id()));
                outcomes.push(if at == self.committed {
                    self.committed += 1;
                    committed(&self.chain[at])
                } else {
                    refused(&self.chain[at], &Refusal::InputUnknown(self.chain[at - 1].id()))
                });
            }
            self.height += 1;
            let block = block(self.height as u64, self.height as u64, &outcomes);
            mempool.apply_block(&block, &ids, &DecisionTimes::default());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn transfers_that_overtake_their_input_are_appended_again_once_it_is_decided() {
    let log = working_log();
    let chain = chain_of(20);
    let mempool = open(&log);
    log.script.lock().delays.push_back(Duration::from_secs(10));
    let mut ledger = Ledger { chain: &chain, committed: 0, height: 0 };
    let mut outcomes = Vec::new();
    for transaction in &chain {
        outcomes.push(mempool.submit(Arc::clone(transaction), None).unwrap());
        sleep(2 * APPEND_DELAY_MAX).await;
        ledger.decide(&log, &mempool).await;
    }
    assert_eq!(
        (ledger.committed, mempool.pending_count()),
        (0, 20),
        "the asset is not in the log yet"
    );
    sleep(Duration::from_secs(10)).await;
    ledger.decide(&log, &mempool).await;
    for outcome in outcomes {
        assert!(matches!(outcome.await, Ok(SubmitOutcome::Committed(_))));
    }
    assert_eq!(ledger.height, 19 + 2, "one block for the asset, and one for all transfers");
}

#[tokio::test(start_paused = true)]
async fn a_transfer_that_overtakes_its_input_is_appended_again_after_a_refusal_of_the_input() {
    let chain = chain_of(2);
    let asset = &chain[0];
    let transfer = &chain[1];
    for why in [Refusal::AssetMismatch, Refusal::Duplicate(asset.id())] {
        let log = working_log();
        let mempool = open(&log);
        log.script.lock().delays.push_back(Duration::from_secs(10));
        for transaction in &chain {
            mempool.submit_all(CLIENT, vec![Arc::clone(transaction)], None).unwrap();
            sleep(2 * APPEND_DELAY_MAX).await;
        }
        let unknown = Refusal::InputUnknown(asset.id());
        for (height, transaction, why) in [(1, transfer, &unknown), (2, asset, &why)] {
            let block = block(height, height, &[refused(transaction, why)]);
            mempool.apply_block(&block, &[Some(transaction.id())], &DecisionTimes::default());
            sleep(Duration::from_secs(10)).await;
        }
        let expected = [transfer, asset, transfer].map(|it| Arc::clone(it.bytes()));
        assert!(log.transactions() == expected, "{why}");
    }
}

#[tokio::test]
async fn failed_appends_are_retried() {
    let log = working_log();
    log.script.lock().errors.extend([
        AppendError::Unavailable("an election".to_owned()),
        AppendError::Unknown("no answer".to_owned()),
    ]);
    let mempool = open(&log);
    let transaction = one("a");
    let outcome = mempool.submit(Arc::clone(&transaction), None).unwrap();
    log.reaches(1).await;
    decide(&mempool, &block(1, 1, &[committed(&transaction)]), transaction.id());
    assert_eq!(outcome.await, Ok(SubmitOutcome::Committed(FIRST)));
}

#[tokio::test(start_paused = true)]
async fn what_is_held_is_appended_later() {
    let log = working_log();
    let mempool = open(&log);
    mempool.set_admission_mode(AdmissionMode::Held);
    mempool.submit_all(CLIENT, vec![one("a")], None).unwrap();
    sleep(Duration::from_secs(10)).await;
    assert_eq!((mempool.pending_count(), log.batches().len()), (1, 0));
    mempool.set_admission_mode(AdmissionMode::Closed);
    assert_eq!(log.reaches(1).await[0].transactions.len(), 1);
}

#[tokio::test]
async fn transactions_that_wait_for_appends_are_sent_in_full_batches() {
    let log = hanging_log();
    let mempool = open(&log);
    let many: Vec<_> = (0..2500).map(|at| one(&format!("{at}"))).collect();
    mempool.submit_all(CLIENT, many, None).unwrap();
    // Appends that never return hold all permits, so the rest stays queued.
    tokio::task::yield_now().await;
    assert_eq!(mempool.pending_count(), 2500);
    mempool.stop().await;
    assert_eq!(mempool.pending_count(), 0);

    let log = working_log();
    let mempool = open(&log);
    let many: Vec<_> = (0..2500).map(|at| one(&format!("{at}"))).collect();
    mempool.submit_all(CLIENT, many.clone(), None).unwrap();
    let batches = log.reaches(3).await;
    let mut sent: Vec<_> = batches.iter().flat_map(|b| b.transactions.clone()).collect();
    let mut wanted: Vec<_> = many.iter().map(|t| Arc::clone(t.bytes())).collect();
    sent.sort();
    wanted.sort();
    assert_eq!(sent, wanted);
    let sizes: Vec<_> = batches.iter().map(|b| b.transactions.len()).collect();
    assert_eq!(sizes.iter().max(), Some(&BATCH_TRANSACTIONS_MAX));
}

#[tokio::test(start_paused = true)]
async fn transactions_that_arrive_during_an_append_are_batched() {
    for (takes_ms, all_in_after_ms) in [(20, 80), (500, 600)] {
        let log = log_with_latency(Duration::from_millis(takes_ms));
        let mempool = open(&log);
        let start = Instant::now();
        for (note, next_after_ms) in [("a", 10), ("b", 1), ("c", 49), ("d", 0)] {
            mempool.submit_all(CLIENT, vec![one(note)], None).unwrap();
            sleep(Duration::from_millis(next_after_ms)).await;
        }
        let batches = log.reaches(3).await;
        let sizes: Vec<_> = batches.iter().map(|batch| batch.transactions.len()).collect();
        assert_eq!(sizes, [1, 2, 1], "appends take {takes_ms} ms");
        let off_by = start.elapsed().as_millis().abs_diff(all_in_after_ms);
        assert!(off_by <= 5, "all are in after {:?}", start.elapsed());
    }
}

#[tokio::test]
async fn batches_are_limited_in_bytes() {
    let log = working_log();
    let mempool = open(&log);
    let many: Vec<_> = (0..40).map(|at| one(&format!("{at}{}", "x".repeat(50_000)))).collect();
    mempool.submit_all(CLIENT, many, None).unwrap();
    // `append` asserts that each batch is within the limits.
    let batches = log.reaches(2).await;
    assert_eq!(batches.iter().map(|b| b.transactions.len()).sum::<usize>(), 40);
}

#[tokio::test]
async fn transactions_are_accepted_all_or_none() {
    let limits = MempoolLimits { transactions: 3, ..MempoolLimits::default() };
    let mempool = limited(&hanging_log(), limits);
    let _a = mempool.submit(one("a"), None).unwrap();
    let three = vec![one("b"), one("c"), one("d")];
    let busy = Busy { waiting: 1, retry_after_s: 1 };
    assert_eq!(mempool.submit_all(CLIENT, three, None), Err(busy));
    assert_eq!(mempool.pending_count(), 1, "none of them came in");
    mempool.submit_all(CLIENT, vec![one("b"), one("c")], None).unwrap();
    assert!(mempool.submit(one("d"), None).is_err());
    assert!(mempool.submit(one("a"), None).is_ok(), "what is in already takes no room");

    let limits = MempoolLimits { bytes: 2 * one("a").bytes().len(), ..MempoolLimits::default() };
    let mempool = limited(&hanging_log(), limits);
    mempool.submit_all(CLIENT, vec![one("a"), one("b")], None).unwrap();
    assert!(mempool.submit(one("c"), None).is_err(), "their bytes are bounded too");
}

#[tokio::test]
async fn the_outcome_is_unknown_after_the_time_limit() {
    let limits = MempoolLimits { timeout: Duration::from_millis(20), ..MempoolLimits::default() };
    let mempool = limited(&hanging_log(), limits);
    let outcome = mempool.submit(one("a"), None).unwrap();
    assert_eq!(outcome.await, Ok(SubmitOutcome::Unknown));
    assert_eq!((mempool.pending_count(), mempool.pending_bytes()), (0, 0));
}

#[tokio::test]
async fn stopping_resolves_pending_and_later_transactions() {
    let mempool = open(&hanging_log());
    let outcome = mempool.submit(one("a"), None).unwrap();
    mempool.stop().await;
    assert_eq!(outcome.await, Ok(SubmitOutcome::Unknown));
    assert_eq!(mempool.submit(one("b"), None).unwrap().await, Ok(SubmitOutcome::Unknown));
    assert_eq!(mempool.pending_count(), 0);
}

#[tokio::test]
async fn admitted_transactions_are_found_by_their_exact_bytes_only() {
    let mempool = open(&hanging_log());
    let transaction = one("a");
    assert!(mempool.find_admitted(transaction.bytes()).is_none());
    mempool.submit_all(CLIENT, vec![Arc::clone(&transaction)], None).unwrap();
    let found = mempool.find_admitted(transaction.bytes()).unwrap();
    assert_eq!(found.id(), transaction.id());
    let mut spelled_otherwise = transaction.bytes().to_vec();
    spelled_otherwise.push(b' ');
    assert!(mempool.find_admitted(&spelled_otherwise).is_none());
    decide(&mempool, &block(1, 1, &[committed(&transaction)]), transaction.id());
    assert!(mempool.find_admitted(transaction.bytes()).is_none(), "what left is not kept");
}

#[tokio::test]
async fn nothing_builds_on_a_transaction_that_is_only_certified() {
    let mempool = open(&hanging_log());
    let transaction = one("expired");
    let wanted = Prerequisite::Transaction(transaction.id());
    let _outcome = mempool.certify(CLIENT, Arc::clone(&transaction), None).unwrap();
    assert!(mempool.prerequisite(wanted).is_none());
    mempool.submit_all(CLIENT, vec![transaction], None).unwrap();
    assert!(mempool.prerequisite(wanted).is_some());
}

#[tokio::test]
async fn an_output_is_reserved_while_any_submitted_transaction_spends_it() {
    let mempool = open(&hanging_log());
    let asset = one("a").id();
    let spent = OutputReference { transaction: asset, index: 0 };
    let [first, second, third] = [2, 3, 4].map(|receiver| {
        let owners = [key(receiver).public()];
        admitted_bytes(&transfer(asset, &[(&key(1), spent)], &[(&owners, 1)]).bytes)
    });
    let spender = || mempool.find_conflict(&third).map(|conflict| conflict.spender);
    let _outcome = mempool.certify(CLIENT, Arc::clone(&first), None).unwrap();
    assert_eq!(spender(), None, "a transaction that is only certified reserves nothing");
    mempool.submit_all(CLIENT, vec![Arc::clone(&first), Arc::clone(&second)], None).unwrap();
    for transaction in [&first, &second] {
        assert_eq!(spender(), Some(transaction.id()));
        mempool.discard([&transaction.id()]);
    }
    assert_eq!(spender(), None);
}

#[tokio::test]
async fn a_group_with_one_member_signed_anew_counts_with_all_its_bytes() {
    use transaction::build::{Share, prepare_create};
    let mempool = open(&hanging_log());
    let own = key(1).public();
    let terms = format!(r#"{{"$cairn":{{"chain":"{}","until":9}}}}"#, Hash::default());
    let member = prepare_create("null", &terms, &[Share::to(own, 1)], &[own]).unwrap();
    let members = transaction::group::bind(&[member.clone(), member]);
    let signed = |index: usize, entropy| {
        let mut member = members[index].clone();
        member.sign(&[&key(1).with_entropy([entropy; 32])]);
        admitted_bytes(&member.signed().unwrap())
    };
    mempool.submit_all(CLIENT, vec![signed(0, 0), signed(1, 0)], None).unwrap();
    let once = mempool.pending_bytes();
    mempool.submit_all(CLIENT, vec![signed(0, 0), signed(1, 1)], None).unwrap();
    assert_eq!((mempool.pending_count(), mempool.pending_bytes()), (3, 2 * once));
    mempool
        .submit_all(CLIENT, vec![signed(0, 2), signed(1, 2), signed(0, 2), signed(1, 3)], None)
        .unwrap();
    assert_eq!((mempool.pending_count(), mempool.pending_bytes()), (6, 4 * once));
}
