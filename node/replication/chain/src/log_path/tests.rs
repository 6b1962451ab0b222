//! Validators build and examine blocks from slices of the log, with stores in memory.

use cairn_ledger::federation::FederationTip;
use cairn_order::Batch;
use cairn_store::{
    memory::MemoryStore,
    testing::{Federation, Signed, create, key},
};

use super::*;

struct Validator {
    index: ValidatorIndex,
    executor: Executor,
    log: LogPath,
}

impl Validator {
    fn new(federation: &Federation) -> Self {
        let genesis = &federation.genesis;
        let store = Arc::new(MemoryStore::new(genesis));
        Self {
            index: ValidatorIndex::from_peer(genesis.set(), 0).unwrap(),
            executor: Executor::new(store, FederationTip::founded(genesis)),
            log: LogPath::default(),
        }
    }

    fn read(&mut self, entries: &[Ordered]) {
        self.log.extend(&self.executor, check_entries(entries, |_| None));
    }

    fn build_block(&mut self) -> Option<Header> {
        self.log.build_block(&mut self.executor, self.index, 1000).unwrap()
    }

    fn examine(&mut self, header: &Header) -> Verdict {
        self.log.examine(&mut self.executor, header, 1000).unwrap()
    }
}

fn entry(position: u64, transactions: &[&Signed]) -> Ordered {
    let transactions = transactions.iter().map(|signed| Arc::clone(&signed.bytes)).collect();
    Ordered { position: Position(position), batch: Batch { transactions } }
}

fn asset(note: &str) -> Signed {
    create(&key(1), note, &[(&[key(1).public()], 1)])
}

#[test]
fn a_block_has_the_entries_up_to_its_position() {
    let federation = Federation::new(4);
    let one = asset("one");
    let two = asset("two");
    let entries = [entry(3, &[&one]), entry(5, &[]), entry(7, &[&two, &one])];
    let mut builder = Validator::new(&federation);
    builder.read(&entries);
    let header = builder.build_block().unwrap();
    assert_eq!((header.order_to, header.transactions, header.committed), (Position(7), 3, 2));

    // The second validator commits without an examination, as after a restart.
    for is_examined in [true, false] {
        let mut validator = Validator::new(&federation);
        validator.read(&entries);
        if is_examined {
            assert_eq!(validator.examine(&header), Verdict::Valid);
        }
        let Validator { mut executor, mut log, .. } = validator;
        let stored = log.commit(&mut executor, &header, federation.certify(&header)).unwrap();
        assert_eq!(stored.block.body.len(), 3);
        assert!(!log.has_work());
        assert_eq!(log.end(&executor), Position(7));
    }
}

#[test]
fn a_lying_log_is_found_out_and_the_body_of_a_peer_is_taken() {
    let federation = Federation::new(4);
    let one = asset("one");
    let two = asset("two");
    let mut builder = Validator::new(&federation);
    builder.read(&[entry(1, &[&one])]);
    let header = builder.build_block().unwrap();
    let mut examiner = Validator::new(&federation);
    assert_eq!(examiner.examine(&header), Verdict::Missing, "no log yet");
    examiner.read(&[entry(1, &[&two])]);
    assert_eq!(examiner.examine(&header), Verdict::Missing, "another log");
    examiner.executor.offer_body(header.id(), vec![Arc::clone(&two.bytes)]);
    assert!(matches!(examiner.examine(&header), Verdict::Mismatch(_)));
    let body = builder.executor.body_of(&header.id()).unwrap().unwrap();
    examiner.executor.offer_body(header.id(), body);
    assert_eq!(examiner.examine(&header), Verdict::Valid);
}

#[test]
fn no_block_is_built_without_a_transaction() {
    let mut builder = Validator::new(&Federation::new(4));
    assert_eq!(builder.build_block(), None);
    builder.read(&[entry(4, &[])]);
    assert_eq!(builder.build_block(), None);
    assert_eq!(builder.log.end(&builder.executor), Position(4));
}
