//! Blocks are built, examined and stored, by two validators with stores in memory.

use cairn_ledger::{
    block::Block,
    cores::SHARE,
    execution::Outcome,
    ids::{PublicKey, TransactionId},
    state::StateHash,
};
use cairn_store::testing::{Federation, Signed, TermsScenario, create, key, transfer};
use cairn_store::{DamagedBlocks, StoreReader, embedded::Embedded, memory::MemoryStore};

use super::*;

fn checked(transactions: &[&Signed]) -> Vec<Candidate> {
    let body: Body = transactions.iter().map(|signed| Arc::clone(&signed.bytes)).collect();
    candidates(&body, |_| None)
}

fn executor(federation: &Federation) -> Executor {
    let store = Arc::new(MemoryStore::new(&federation.genesis));
    Executor::new(store, FederationTip::founded(&federation.genesis))
}

/// Builds a block of one batch, as the first validator.
fn build(builder: &mut Executor, transactions: &[&Signed], now_ms: u64) -> Header {
    let draft = BlockDraft {
        candidates: checked(transactions),
        ordered_batches: 1,
        proposer: ValidatorIndex::from_peer(builder.federation.set(), 0).unwrap(),
        now_ms,
        extension: [0; 16],
    };
    builder.build_block(draft).unwrap().unwrap()
}

fn asset(note: &str) -> Signed {
    let owner: PublicKey = key(1).public();
    create(&key(1), note, &[(&[owner], 1)])
}

#[test]
fn validators_accept_and_store_the_same_block() {
    let federation = Federation::new(4);
    let one = asset("one");
    let two = asset("two");
    let transactions = [&one, &two, &one];
    let mut tips = Vec::new();
    let mut builder = executor(&federation);
    let header = build(&mut builder, &transactions, 1000);
    assert_eq!((header.order_to, header.transactions, header.committed), (Position(1), 3, 2));
    for _ in 1..4 {
        let mut examiner = executor(&federation);
        examiner.offer_candidates(header.id(), checked(&transactions));
        assert_eq!(examiner.examine(&header, 1000).unwrap(), Verdict::Valid);
        let StoredBlock { block, tip, .. } =
            examiner.commit(&header, federation.certify(&header)).unwrap();
        assert_eq!(block.body.len(), 3);
        tips.push(tip);
        // A validator that is behind receives the complete block.
        let mut synced = executor(&federation);
        assert_eq!(&synced.commit_synced(&block).unwrap().tip, tips.last().unwrap());
    }
    assert!(tips.iter().all(|tip| *tip == tips[0]));
}

#[test]
fn validators_agree_on_votes_and_on_the_one_that_would_conclude() {
    let federation = Federation::new(4);
    let election = federation.election(2, "go on elsewhere");
    let votes = [0, 1, 3].map(|voter| federation.vote(&election, voter, None));
    let transactions = [&election, &votes[0], &votes[1], &votes[2]];
    let mut builder = executor(&federation);
    let header = build(&mut builder, &transactions, 1000);
    assert_eq!((header.transactions, header.committed), (4, 3));
    let mut examiner = executor(&federation);
    examiner.offer_candidates(header.id(), checked(&transactions));
    assert_eq!(examiner.examine(&header, 1000).unwrap(), Verdict::Valid);
    let stored = examiner.commit(&header, federation.certify(&header)).unwrap();
    let Outcome::Refused(why) = &stored.block.outcomes[3] else { panic!("it concludes") };
    assert_eq!(why.code(), "ELECTION_CONCLUSION_UNSUPPORTED");
    let mut synced = executor(&federation);
    assert_eq!(synced.commit_synced(&stored.block).unwrap().tip, stored.tip);
}

#[test]
fn wrong_batches_are_found_out_and_the_body_of_a_peer_is_taken() {
    let federation = Federation::new(4);
    let one = asset("one");
    let two = asset("two");
    let mut builder = executor(&federation);
    let header = build(&mut builder, &[&one], 1000);
    let mut examiner = executor(&federation);
    assert_eq!(examiner.examine(&header, 1000).unwrap(), Verdict::Missing, "no batches yet");
    examiner.offer_candidates(header.id(), checked(&[&two]));
    assert_eq!(examiner.examine(&header, 1000).unwrap(), Verdict::Missing, "other batches");
    examiner.offer_body(header.id(), vec![Arc::clone(&two.bytes)]);
    assert!(matches!(examiner.examine(&header, 1000).unwrap(), Verdict::Mismatch(_)));
    examiner.offer_body(header.id(), builder.body_of(&header.id()).unwrap().unwrap());
    assert_eq!(examiner.examine(&header, 1000).unwrap(), Verdict::Valid);
}

#[test]
fn headers_that_do_not_follow_are_not_voted_for() {
    let federation = Federation::new(4);
    let one = asset("one");
    let mut builder = executor(&federation);
    let header = build(&mut builder, &[&one], 1000);
    let wrong = [
        Header { state_root: cairn_ledger::ids::Hash([1; 32]), ..header.clone() },
        Header { height: Height(2), ..header.clone() },
        Header { time_ms: 0, ..header.clone() },
        Header { order_to: Position(1 << 40), ..header.clone() },
    ];
    for wrong in wrong {
        let body = builder.body_of(&header.id()).unwrap().unwrap();
        builder.offer_body(wrong.id(), body);
        assert!(matches!(builder.examine(&wrong, 1000).unwrap(), Verdict::Invalid(_)), "{wrong:?}");
    }
    let late = Header { time_ms: 1_000_000, ..header.clone() };
    builder.offer_candidates(late.id(), checked(&[&one]));
    assert_eq!(builder.examine(&late, 1000).unwrap(), Verdict::Untimely);
    assert_eq!(builder.examine(&late, 990_000).unwrap(), Verdict::Valid, "by another clock");
    let wrong = Header { outcomes_root: cairn_ledger::ids::Hash([1; 32]), ..header };
    builder.offer_candidates(wrong.id(), checked(&[&one]));
    assert_eq!(builder.examine(&wrong, 1000).unwrap(), Verdict::Missing);
}

#[test]
fn erased_data_is_taken_only_from_a_certified_block_that_does_not_need_it() {
    use cairn_ledger::{
        erasure::Mark,
        upgrade::{Consent, Upgrade},
    };
    let federation = Federation::new(1);
    let member = federation.member(0);
    let consents = vec![Consent::new(federation.genesis.chain(), 2, true, &member)];
    let bytes = Upgrade { protocol: 2, consents }.transaction(Height(0), &member).into();
    let upgrade = Signed { id: TransactionId::default(), bytes };
    let mut builder = executor(&federation);
    let mut behind = executor(&federation);
    let header = build(&mut builder, &[&asset("name"), &upgrade], 1000);
    let stored = builder.commit(&header, federation.certify(&header)).unwrap();
    let mut block = Block::clone(&stored.block);
    block.erase(0, Mark { erasure: upgrade.id, height: Height(9), time_ms: 9 }).unwrap();
    behind.offer_body(header.id(), block.body.clone());
    assert!(matches!(behind.examine(&header, 1000).unwrap(), Verdict::Mismatch(_)));

    let mut censored = block.clone();
    let parts = block::Parts::of(&upgrade.bytes, &Outcome::Committed);
    let data_hash =
        cairn_ledger::ids::Hash(<sha2::Sha256 as sha2::Digest>::digest(&parts.data).into());
    let mark = format!(
        r#","erased":{{"erasure":"{data_hash}","height":9,"time_ms":9,"data_hash":"{data_hash}"}}}}"#
    );
    censored.body[1] = [&parts.rest[..parts.rest.len() - 1], mark.as_bytes()].concat().into();
    assert_eq!(censored.leaves(), stored.block.leaves());
    assert!(matches!(behind.commit_synced(&censored), Err(CommitError::FalseErasure { .. })));
    let synced = behind.commit_synced(&block).unwrap();
    assert_eq!((&*synced.block, synced.tip, synced.ids), (&block, stored.tip, stored.ids));
}

/// Blocks of one step each, which depend on the outputs, ids and entries of the registry of earlier ones.
fn dependent_blocks(federation: &Federation) -> Vec<Block> {
    let members = (0..3).map(|at| federation.member(at)).collect();
    let scenario = TermsScenario::new(federation.genesis.chain(), members);
    let steps = [scenario.setup(), scenario.refusals(), scenario.setup(), scenario.continuation()];
    let store = MemoryStore::new(&federation.genesis);
    let commit = |step: cairn_store::testing::Step| {
        let body = Vec::from_iter(step.into_iter().map(|(signed, _)| signed.bytes));
        Arc::unwrap_or_clone(federation.commit(&store, &body))
    };
    steps.concat().into_iter().map(commit).collect()
}

#[test]
fn a_run_is_executed_on_its_own_changes_and_ends_before_a_fault() {
    let federation = Federation::newest(4);
    let blocks = dependent_blocks(&federation);
    let behind = || {
        let executor = executor(&federation);
        cairn_store::add_past(&*executor.store).unwrap();
        executor
    };
    let run = behind().commit_run(&blocks[0], &blocks[1..], |_| None).unwrap();
    assert_eq!(Vec::from_iter(run.into_iter().map(|it| Block::clone(&it.block))), blocks);

    let mut executor = behind();
    let mut wrong = blocks.clone();
    wrong[5].body.clone_from(&blocks[4].body);
    assert_eq!(executor.commit_run(&wrong[0], &wrong[1..], |_| None).unwrap().len(), 5);
    assert_eq!(executor.store.tip().height, Height(5));
    let refused = executor.commit_run(&wrong[5], &wrong[6..], |_| None);
    assert!(matches!(refused, Err(CommitError::Diverged { .. })));
    let rest = executor.commit_run(&blocks[5], &blocks[6..], |_| None).unwrap();
    assert_eq!(rest.len(), blocks.len() - 5);
}

#[test]
fn a_run_ends_with_a_change_of_the_federation() {
    use cairn_ledger::upgrade::{Consent, Upgrade};
    let federation = Federation::new(1);
    let member = federation.member(0);
    let consents = vec![Consent::new(federation.genesis.chain(), 2, true, &member)];
    let bytes = Upgrade { protocol: 2, consents }.transaction(Height(0), &member).into();
    let upgrade = Signed { id: TransactionId::default(), bytes };
    let mut builder = executor(&federation);
    let commit = |(now_ms, transaction): (u64, Signed)| {
        let header = build(&mut builder, &[&transaction], now_ms);
        Block::clone(&builder.commit(&header, federation.certify(&header)).unwrap().block)
    };
    let blocks = Vec::from_iter((1..).zip([asset("one"), upgrade, asset("two")]).map(commit));
    let run = executor(&federation).commit_run(&blocks[0], &blocks[1..], |_| None).unwrap();
    assert_eq!(Vec::from_iter(run.iter().map(|it| it.federation.protocol())), [1, 2]);
}

#[test]
fn an_upgrade_has_no_effect_in_a_block_of_an_earlier_program() {
    use cairn_ledger::upgrade::{Consent, Upgrade};
    let federation = Federation::new(1);
    let member = federation.member(0);
    let consents = vec![Consent::new(federation.genesis.chain(), 2, true, &member)];
    let bytes = Upgrade { protocol: 2, consents }.transaction(Height(0), &member).into();
    let upgrade = Signed { id: TransactionId::default(), bytes };
    for protocol in [1, 2] {
        let mut executor = executor(&federation);
        let tip = executor.store.tip();
        let candidates = checked(&[&upgrade]);
        let outcomes =
            executor.decide(&candidates, 0, Meter::unlimited()).unwrap().unwrap().outcomes;
        let draft = HeaderDraft {
            tip: &tip,
            order_to: Position(1),
            federation: None,
            proposer: 0,
            now_ms: 1000,
        };
        let header = match protocol {
            1 => block::build_header(&AllCores, draft, &candidates, &outcomes),
            _ => build(&mut executor, &[&upgrade], 1000),
        };
        executor.offer_candidates(header.id(), candidates);
        let stored = executor.commit(&header, federation.certify(&header)).unwrap();
        assert_eq!(stored.federation.protocol(), protocol);
    }
}

#[test]
fn a_body_from_the_journal_outlasts_any_number_of_others() {
    let federation = Federation::new(4);
    let mut builder = executor(&federation);
    let header = build(&mut builder, &[&asset("locked")], 1000);
    let mut restarted = executor(&federation);
    restarted.restore_body(header.id(), builder.body_of(&header.id()).unwrap().unwrap());
    for other in 0..100 {
        restarted.restore_body(BlockId([other; 32]), Vec::new());
        restarted.offer_body(BlockId([other; 32]), Vec::new());
    }
    assert!(restarted.commit(&header, federation.certify(&header)).is_ok());
}

#[test]
fn blocks_of_many_shares_give_the_results_of_one_core() {
    let federation = Federation::newest(4);
    let owner = key(1);
    let path = std::env::temp_dir().join(format!("cairn-executor-{}", std::process::id()));
    let open =
        || Embedded::open(&path, Arc::clone(&federation.genesis), DamagedBlocks::Refuse).unwrap();
    let mut executor = Executor::new(Arc::new(open()), FederationTip::founded(&federation.genesis));
    cairn_store::add_past(&*executor.store).unwrap();
    let plain = MemoryStore::new(&federation.genesis);
    // The first block takes two writes.
    let assets: Vec<_> = (0..2 * SHARE + 9).map(|at| asset(&format!("{at:04000}"))).collect();
    let spend = |it: &Signed| transfer(it.id, &[(&owner, it.output(0))], &[(&[owner.public()], 1)]);
    let transfers: Vec<_> = assets.iter().map(spend).collect();
    let mut blocks = Vec::new();
    // Some outputs are spent in their own block. The second block refuses those transfers.
    for body in [assets.iter().chain(&transfers[..50]), transfers.iter().chain(&assets[..3])] {
        let body: Body = body.map(|one| Arc::clone(&one.bytes)).collect();
        let block = federation.commit(&plain, &body);
        executor.offer_body(block.header.id(), body);
        assert!(executor.commit(&block.header, block.certificate.clone()).unwrap().block == block);
        blocks.push(block);
    }
    let last = candidates(&blocks[1].body, |_| None);
    let mut unspent = StateHash::default();
    for (signed, parsed) in transfers.iter().zip(last.iter().filter_map(Candidate::admitted)) {
        unspent.add(&signed.output(0), &execution::row_of(parsed.asset(), &parsed.outputs()[0]));
    }
    assert_eq!(executor.store.tip_and_state().state.without_past(), unspent);
    executor.store.stop();
    drop(executor);

    let store = open();
    let mut reads = execution::reads_of(&last, &federation.electorate());
    reads.outputs.extend(transfers.iter().map(|one| one.output(0)));
    assert_eq!(store.tip_and_state(), plain.tip_and_state());
    assert!(store.view(&reads).unwrap().outputs == plain.view(&reads).unwrap().outputs);
    for block in blocks {
        // Reading computes the Merkle tree in one piece.
        assert!(store.block(block.header.height).unwrap() == Some(block));
    }
    drop(store);
    std::fs::remove_dir_all(path).unwrap();
}

#[test]
fn a_store_that_fails_during_a_recovery_is_no_diverged_state() {
    let federation = Federation::newest(4);
    let store = Arc::new(MemoryStore::new(&federation.genesis));
    let mut block = Arc::unwrap_or_clone(federation.decide(&*store, &[asset("one").bytes]).0);
    block.header.federation.as_mut().unwrap().extension = cairn_ledger::recovery::MARK;
    (block.header.time_ms, block.header.order_to) = (1, block.header.order_from);
    store.faults.write().is_unreachable = true;
    let mut executor = Executor::new(store, FederationTip::founded(&federation.genesis));
    let error = executor.commit_synced(&block).err();
    assert!(matches!(error, Some(CommitError::Store(_))), "{error:?}");
}
