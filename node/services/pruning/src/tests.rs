use cairn_store::{StoreReader, StoreWriter, memory::MemoryStore, testing::Federation};

use super::{backup::BackupClaim, *};

#[test]
fn blocks_may_be_dropped_only_if_their_other_copies_stay() {
    let full = |last| (false, 0, last);
    #[rustfmt::skip]
    let table = [
        (vec![full(90), full(70), full(50)],   0,  (70, 70), "the second of four decides"),
        (vec![full(u64::MAX)],                 0,  (0, 0),   "one validator's word"),
        (vec![full(90), (true, 0, 90)],        0,  (0, 90),  "one has just turned retention on"),
        (vec![full(90), (false, 30, 90)],      0,  (0, 0),   "one has turned it off again"),
        (vec![],                               40, (40, 40), "a backup suffices"),
        (vec![(true, 40, 90), (true, 35, 80)], 40, (40, 80), "two keep what the backup lacks"),
        (vec![(true, 40, 90), (true, 41, 90)], 40, (40, 40), "block 41 exists once"),
    ];
    let federation = Federation::new(4);
    let set = federation.genesis.set();
    for (answers, verified, expected, why) in table {
        let range = |(prunes, after, last)| StoredRange {
            prunes,
            after: Height(after),
            last: Height(last),
            block: BlockId::default(),
        };
        let ranges = set.validators().iter().zip(answers.into_iter().map(range)).collect();
        let copies =
            OtherCopies { ranges, total_power: set.total_power(), backup: Ok(Height(verified)) };
        assert_eq!((copies.lasting().0, copies.existing().0), expected, "{why}");
    }
}

#[test]
fn one_validator_neither_causes_nor_prevents_a_snapshot() {
    let federation = Federation::new(4);
    let set = federation.genesis.set();
    for (pruned, is_scarce) in [(&[9, 9, 0][..], true), (&[9, 0], false), (&[9, 9, 8, 0], false)] {
        let range = |after: &u64| StoredRange {
            prunes: true,
            after: Height(*after),
            last: Height(8),
            block: BlockId::default(),
        };
        let ranges = set.validators().iter().zip(pruned.iter().map(range)).collect();
        let copies = OtherCopies { ranges, total_power: set.total_power(), backup: Ok(Height(0)) };
        assert_eq!(copies.is_scarce(Height(9)), is_scarce, "{pruned:?}");
    }
}

#[test]
fn a_liar_cannot_make_a_node_give_up_a_block_that_another_validator_has() {
    let federation = Federation::new(4);
    let set = federation.genesis.set();
    for (pruned, expected) in
        [(&[9, 7, 8][..], Some(7)), (&[99, 7, 7], Some(7)), (&[99, 7, 0], None), (&[99], None)]
    {
        let range = |after: &u64| StoredRange {
            prunes: true,
            after: Height(*after),
            last: Height(99),
            block: BlockId::default(),
        };
        let ranges = set.validators().iter().zip(pruned.iter().map(range)).collect();
        let copies = OtherCopies { ranges, total_power: set.total_power(), backup: Ok(Height(0)) };
        assert_eq!(copies.dropped_by_all(Height(1)), expected.map(Height), "{pruned:?}");
    }
}

#[test]
fn a_backup_counts_only_with_verified_blocks_of_this_branch() {
    let federation = Federation::new(1);
    let store = MemoryStore::new(&federation.genesis);
    let chain = federation.genesis.chain();
    (0..3).for_each(|_| drop(federation.commit(&store, &[])));
    let good = BackupClaim {
        chain_id: chain.to_string(),
        verified: 2,
        checked: 0,
        certified: 3,
        block: store.tip().block,
    };
    assert_eq!(good.covers(&store, chain), Ok(Height(2)));
    for claim in [
        BackupClaim { chain_id: "another".to_owned(), ..good.clone() },
        BackupClaim { block: BlockId([7; 32]), ..good.clone() },
        BackupClaim { verified: 0, ..good.clone() },
        BackupClaim { certified: 0, ..good.clone() },
        BackupClaim { certified: 4, ..good },
    ] {
        assert!(claim.covers(&store, chain).is_err(), "{claim:?}");
    }
}

#[test]
fn a_joining_node_waits_for_the_check_of_its_own_blocks_only() {
    #[rustfmt::skip]
    let table = [
        (0,  None,     Some(0),  "it does not join"),
        (0,  Some(1),  None,     "it is empty"),
        (10, Some(50), Some(10), "it returns with the blocks 11 to 49"),
        (49, Some(50), None,     "it has dropped all of its own"),
    ];
    for (dropped_to, lacking, expected, why) in table {
        let hold =
            BackupWatch::fixed(None).check(Height(dropped_to), Height(90), lacking.map(Height));
        assert_eq!(hold.map(|it| it.0), expected.map(Height), "{why}");
    }
}

#[test]
fn changes_of_the_federation_are_no_history_to_keep() {
    let federation = Federation::newest(4);
    for is_change in [false, true] {
        let store = MemoryStore::new(&federation.genesis);
        let (block, changes) = federation.decide(&store, &[]);
        let mut block = Arc::unwrap_or_clone(block);
        block.header.federation.as_mut().unwrap().next.0[0] ^= u8::from(is_change);
        block.certificate = federation.certify(&block.header);
        store.commit(&Arc::new(block), &changes).unwrap();
        let found = [1, 2, 3].map(|it| has_only_changes_before(&store, Height(it)));
        assert_eq!(found, [true, is_change, false]);
    }
}

#[test]
fn a_sink_holds_back_no_block_that_a_joining_node_can_get_from_nobody() {
    let federation = Federation::newest(4);
    let history = History::founded(&federation.genesis);
    let chain = federation.genesis.chain();
    let sink = |_: Height| vec![(Height(2), "a sink".to_owned())];
    let facts = Facts {
        history: &history,
        expiry_ms: u64::MAX,
        ranges: Vec::new(),
        all_answered: true,
        is_observer: false,
        takes_snapshots: true,
        unreadable_because: None,
        holds: &sink,
    };
    let total_power = federation.genesis.set().total_power();
    let copies = OtherCopies { ranges: Vec::new(), total_power, backup: Ok(Height(10)) };
    for (unavailable_to, expected) in [(None, 2), (Some(Height(7)), 7)] {
        let store = Arc::new(MemoryStore::new(&federation.genesis));
        (0..KEPT_BLOCKS + 10).for_each(|_| drop(federation.commit(&*store, &[])));
        let retention = Retention { age: Some(Duration::ZERO), ..Retention::default() };
        let metrics = Arc::new(Metrics::new());
        let pruner = Pruner::new(Arc::clone(&store) as _, chain, Some(retention), metrics).unwrap();
        let mut progress = Progress::default();
        progress.joins(unavailable_to, || false);
        let held = pruner.step(&facts, &copies, &mut progress).unwrap();
        assert_eq!(store.pruned_to(), Height(expected));
        assert_eq!(held, Some((10 - expected, "a sink".to_owned())));
    }
}

#[test]
fn an_empty_node_reports_no_lack_of_blocks_that_its_backup_may_have() {
    let federation = Federation::newest(4);
    let history = History::founded(&federation.genesis);
    let chain = federation.genesis.chain();
    let range =
        StoredRange { prunes: true, after: Height(9), last: Height(0), block: BlockId::default() };
    let read = |chain_id: String| {
        let claim = BackupClaim {
            chain_id,
            verified: 9,
            checked: 9,
            certified: 9,
            block: BlockId([7; 32]),
        };
        Some((Stopwatch::start(), Some(claim)))
    };
    #[rustfmt::skip]
    let table = [
        (None,                             true,  false, "the backup is not read yet"),
        (read(chain.to_string()),          true,  false, "the backup has the blocks"),
        (read(chain.to_string()),          false, true,  "the node takes no snapshot"),
        (read("another".to_owned()),       true,  true,  "the backup is of another chain"),
        (Some((Stopwatch::start(), None)), true,  true,  "the backup cannot be read"),
    ];
    for (reading, takes_snapshots, is_reported, why) in table {
        let store: Arc<dyn Store> = Arc::new(MemoryStore::new(&federation.genesis));
        let retention = Some(Retention::default());
        let metrics = Arc::new(Metrics::new());
        let mut pruner = Pruner::new(store, chain, retention, metrics).unwrap();
        pruner.backup = Some(BackupWatch::fixed(reading));
        let round = pruner.round(&Facts {
            history: &history,
            expiry_ms: u64::MAX,
            ranges: vec![(1, range), (2, range), (3, range)],
            all_answered: true,
            is_observer: true,
            takes_snapshots,
            unreadable_because: None,
            holds: &|_| Vec::new(),
        });
        assert!(round.is_left_behind, "{why}");
        assert_eq!(round.status.unwrap().at_risk_because.is_some(), is_reported, "{why}");
    }
}

#[test]
fn a_node_that_has_lost_the_ids_of_pruned_blocks_says_so() {
    let federation = Federation::newest(4);
    let history = History::founded(&federation.genesis);
    let chain = federation.genesis.chain();
    let range =
        StoredRange { prunes: false, after: Height(0), last: Height(2), block: BlockId::default() };
    let facts = Facts {
        history: &history,
        expiry_ms: u64::MAX,
        ranges: vec![(1, range), (2, range), (3, range)],
        all_answered: true,
        is_observer: false,
        takes_snapshots: true,
        unreadable_because: None,
        holds: &|_| Vec::new(),
    };
    for has_ids in [true, false] {
        let store: Arc<dyn Store> = Arc::new(MemoryStore::new(&federation.genesis));
        (0..3).for_each(|_| drop(federation.commit(&*store, &[])));
        if has_ids {
            store.block_tree().catch_up(&*store).unwrap();
        }
        store.prune(Height(2)).unwrap();
        let pruner = Pruner::new(store, chain, None, Arc::new(Metrics::new())).unwrap();
        let why = pruner.round(&facts).status.unwrap().at_risk_because.unwrap_or_default();
        assert_eq!(why.contains("`block-tree`"), !has_ids, "{why}");
    }
}

#[test]
fn a_node_without_the_ids_of_pruned_blocks_prunes_nothing_in_protocol_3() {
    let validators = Federation::new(4).genesis.validators().to_vec();
    let genesis =
        cairn_ledger::genesis::Genesis::of_protocol(3, "ids".to_owned(), [7; 16], validators);
    let federation = Federation { genesis: Arc::new(genesis.unwrap()), ..Federation::new(4) };
    let history = History::founded(&federation.genesis);
    let chain = federation.genesis.chain();
    for (has_ids, expected) in [(true, 10), (false, 2)] {
        let store: Arc<dyn Store> = Arc::new(MemoryStore::new(&federation.genesis));
        (0..KEPT_BLOCKS + 10).for_each(|_| drop(federation.commit(&*store, &[])));
        if has_ids {
            store.block_tree().catch_up(&*store).unwrap();
        }
        store.prune(Height(2)).unwrap();
        let tip = store.tip();
        let range =
            StoredRange { prunes: false, after: Height(0), last: tip.height, block: tip.block };
        let retention = Retention { age: Some(Duration::ZERO), ..Retention::default() };
        let pruner = Pruner::new(store, chain, Some(retention), Arc::new(Metrics::new())).unwrap();
        let round = pruner.round(&Facts {
            history: &history,
            expiry_ms: u64::MAX,
            ranges: vec![(1, range), (2, range), (3, range)],
            all_answered: true,
            is_observer: false,
            takes_snapshots: true,
            unreadable_because: None,
            holds: &|_| Vec::new(),
        });
        let status = round.status.unwrap();
        assert_eq!((status.pruned_to, status.at_risk_because.is_none()), (expected, has_ids));
    }
}

#[test]
fn only_a_validator_without_peers_names_its_damaged_blocks_until_their_repair() {
    for validators in [1, 4] {
        let federation = Federation::newest(validators);
        let history = History::founded(&federation.genesis);
        let facts = Facts {
            history: &history,
            expiry_ms: u64::MAX,
            ranges: Vec::new(),
            all_answered: true,
            is_observer: false,
            takes_snapshots: true,
            unreadable_because: None,
            holds: &|_| Vec::new(),
        };
        let store = Arc::new(MemoryStore::new(&federation.genesis));
        let chain = federation.genesis.chain();
        let metrics = Arc::new(Metrics::new());
        let pruner = Pruner::new(Arc::clone(&store) as _, chain, None, metrics).unwrap();
        store.faults.write().damaged = vec![Height(2), Height(3)];
        assert!(pruner.is_concerned());
        let why = pruner.round(&facts).status.and_then(|it| it.at_risk_because).unwrap_or_default();
        assert_eq!(why.contains("cannot read block 2 and 1 more"), validators == 1, "{why}");
        store.faults.write().damaged.clear();
        assert!(pruner.round(&facts).status.is_none());
    }
}
