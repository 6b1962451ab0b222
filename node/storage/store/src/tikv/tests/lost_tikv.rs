//! TiKV loses data, and the volumes stay. A seeded simulation has three validators with a TiKV each, and one backup.
//! Between losses they commit, recover, move their tails, erase and prune. After each loss, one start must give every
//! validator the longest chain that tails, TiKV and the backup have together. Meanwhile each knows the height that it had.
//!
//! `CAIRN_SIM_SEED=17` repeats one seed.

use std::panic::{AssertUnwindSafe, catch_unwind};

use cairn_ledger::{
    erasure::Mark,
    planted::{Bug, with_bug},
    recovery::MARK,
};

use super::{random_chains::RandomChain, *};
use crate::{BackupBlocks, retrying::RetryingStore, tests::backup_of};

const SEEDS: u64 = 12;
const STEPS: usize = 50;

type KeysAndValues = BTreeMap<Vec<u8>, Vec<u8>>;

/// What outlasts a process. Only the test moves its tail.
struct Machine {
    keys: Arc<MemoryKeys>,
    volume: Scratch,
}

impl Machine {
    fn new() -> Self {
        Self { keys: MemoryKeys::new(), volume: Scratch::absent() }
    }

    fn start(
        &self,
        federation: &Federation,
        backup: Option<BackupBlocks>,
    ) -> Result<TikvStore, StoreError> {
        let genesis = &federation.genesis;
        let findings = &Findings::ignored();
        let held = TikvStore::claim_directory(&self.volume.0, genesis, findings)?;
        let held = held.with_backup(backup);
        let secret = Secret::read_or_create(&held.join(SECRET_FILE))?;
        let remote = Arc::<MemoryKeys>::clone(&self.keys);
        let opened = OpenedKeys::open(remote, held.into(), secret, Arc::clone(genesis), findings)?;
        TikvStore::start(opened, Options { has_background: false, ..options() }, findings)
    }

    fn lose_block(&self, height: Height) {
        // The first byte of the height is the stripe.
        let is_of_block = |key: &[u8]| {
            key[0] == families::blocks::LETTER && key[2..9] == height.0.to_be_bytes()[1..]
        };
        self.keys.rows.lock().retain(|key, _| !is_of_block(key));
    }

    /// Removes the records of blocks that TiKV has, as later commits do.
    fn forget_moved_blocks(&self) {
        fs::remove_dir_all(self.volume.0.join(crate::tikv::tail::DIRECTORY)).unwrap();
    }
}

/// The last block that TiKV has.
fn moved_to(store: &TikvStore) -> u64 {
    store.tip().height.0 - store.status().tikv.unwrap().tail_blocks
}

pub(super) fn highest_stored(store: &TikvStore) -> Height {
    store.status().tikv.unwrap().highest_stored
}

fn later_block(store: &TikvStore) -> Option<Arc<Block>> {
    store.written_block(store.tip().height.next()).unwrap()
}

struct Validator {
    store: TikvStore,
    machine: Machine,
    /// A state to which its TiKV can go back, with the last block in it.
    earlier: Option<(KeysAndValues, u64)>,
}

struct World {
    federation: Federation,
    chain: RandomChain,
    decided: MemoryStore,
    /// The blocks in their present form.
    plan: Vec<(Arc<Block>, Changes)>,
    /// The backup has so many of them.
    backed_up: usize,
    validators: Vec<Validator>,
    counts: Counts,
}

#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    /// The blocks that only a validator's own tail or TiKV had.
    rescued: u64,
    rescued_erased: u64,
    pruned_started_over: u64,
}

impl World {
    fn new(seed: u64) -> Self {
        let federation = Federation::newest(4);
        let validator = |_| {
            let machine = Machine::new();
            Validator { store: machine.start(&federation, None).unwrap(), machine, earlier: None }
        };
        Self {
            chain: RandomChain::new(seed),
            decided: MemoryStore::new(&federation.genesis),
            plan: Vec::new(),
            backed_up: 0,
            validators: (0..3).map(validator).collect(),
            counts: Counts::default(),
            federation,
        }
    }

    fn below(&mut self, bound: usize) -> usize {
        self.chain.random.below(bound)
    }

    /// Returns false if blocks are lost for good.
    fn step(&mut self) -> bool {
        let one = self.below(self.validators.len());
        match self.below(16) {
            0..=5 => self.commit(),
            6..=8 => self.validators[one].store.mover.move_batch().unwrap(),
            9 | 10 => {
                let missing = self.below(3);
                self.backed_up = self.backed_up.max(self.plan.len().saturating_sub(missing));
            }
            11 => {
                let Validator { store, machine, earlier } = &mut self.validators[one];
                *earlier = Some((machine.keys.copy(), moved_to(store)));
            }
            12 => self.erase(),
            13 => {
                let to = Height(self.below(self.backed_up + 1) as u64);
                self.validators[one].store.prune(to).unwrap();
                self.validators[one].earlier = None;
            }
            _ => return self.lose_and_recover(),
        }
        true
    }

    fn commit(&mut self) {
        let count = 1 + self.below(3);
        let transactions: Vec<_> = (0..count).map(|_| self.chain.next().bytes).collect();
        let is_recovery = self.plan.len() % 5 == 2;
        let (block, changes) =
            self.federation.decide_edited(&self.decided, &transactions, |header| {
                if is_recovery {
                    header.federation.as_mut().unwrap().extension = MARK;
                }
            });
        self.decided.commit(&block, &changes).unwrap();
        self.validators.iter().for_each(|it| it.store.commit(&block, &changes).unwrap());
        self.plan.push((block, changes));
    }

    fn erase(&mut self) {
        let is_erasable = |(block, _): &(Arc<Block>, Changes)| block.marks().next().is_none();
        let Some(index) = self.plan.iter().rposition(is_erasable) else { return };
        let mut erased = Block::clone(&self.plan[index].0);
        let height = erased.header.height;
        let mark = Mark { erasure: TransactionId([1; 32]), height, time_ms: 1 };
        if erased.body.is_empty() || erased.erase(0, mark).is_err() {
            return;
        }
        for validator in &mut self.validators {
            validator.store.erase(&[height], &mut |block| block.clone_from(&erased)).unwrap();
            validator.earlier = None;
        }
        self.plan[index].0 = Arc::new(erased);
    }

    /// Each TiKV loses all, goes back, or loses one block. Returns whether the chain is whole afterwards.
    fn lose_and_recover(&mut self) -> bool {
        let last = self.plan.len() as u64;
        let mut surviving = Vec::from_iter(1..=self.backed_up as u64);
        for Validator { store, machine, earlier } in std::mem::take(&mut self.validators) {
            let moved = moved_to(&store);
            let first_kept = store.pruned_to().0 + 1;
            drop(store);
            surviving.extend(moved + 1..=last);
            match (self.below(3), earlier) {
                (0, Some((rows, moved_earlier))) => {
                    machine.keys.put_back(rows);
                    surviving.extend(first_kept..=moved_earlier);
                }
                (1, _) if first_kept <= moved => {
                    let lost = first_kept + self.below((moved + 1 - first_kept) as usize) as u64;
                    machine.lose_block(Height(lost));
                    surviving.extend((first_kept..=moved).filter(|height| *height != lost));
                }
                _ => machine.keys.put_back(KeysAndValues::new()),
            }
            let store = self.start(&machine);
            self.counts.pruned_started_over += u64::from(store.pruned_to().0 + 1 < first_kept);
            self.validators.push(Validator { store, machine, earlier: None });
        }
        while (0..self.validators.len()).filter(|one| self.take_next_block(*one)).count() > 0 {}
        let longest = (1..=last).take_while(|height| surviving.contains(height)).count() as u64;
        for Validator { store, .. } in &self.validators {
            let height = store.tip().height.0;
            assert!(height >= longest, "it has {height} of {longest} surviving blocks");
            for (block, _) in &self.plan[store.pruned_to().0 as usize..height as usize] {
                assert_eq!(store.block(block.header.height).unwrap().as_ref(), Some(block));
            }
        }
        self.validators.iter().all(|it| it.store.tip().height.0 == last)
    }

    fn start(&self, machine: &Machine) -> TikvStore {
        let blocks = Vec::from_iter(self.plan[..self.backed_up].iter().map(|it| Arc::clone(&it.0)));
        machine.start(&self.federation, Some(backup_of(&self.federation, &blocks))).unwrap()
    }

    /// Does what the chain of a validator does. Returns whether any source had the next block.
    fn take_next_block(&mut self, one: usize) -> bool {
        let store = &self.validators[one].store;
        let height = store.tip().height.next();
        let Some((block, changes)) = self.plan.get(height.0 as usize - 1) else { return false };
        let own = later_block(store);
        assert!(own.as_ref().is_none_or(|own| own == block), "erased data has returned");
        let has_block =
            |it: &Validator| it.store.pruned_to() < height && height <= it.store.tip().height;
        if height.0 as usize > self.backed_up && !self.validators.iter().any(has_block) {
            if own.is_none() {
                return false;
            }
            self.counts.rescued += 1;
            self.counts.rescued_erased += u64::from(block.marks().next().is_some());
        }
        store.commit(block, changes).unwrap();
        match self.below(40) {
            0..=9 => self.validators[one].store.mover.move_batch().unwrap(),
            10 => self.restart(one),
            _ => {}
        }
        let store = &self.validators[one].store;
        let highest = highest_stored(store).max(store.tip().height);
        assert_eq!(highest.0, self.plan.len() as u64, "it has forgotten the height");
        true
    }

    fn restart(&mut self, one: usize) {
        let Validator { store, machine, earlier } = self.validators.remove(one);
        drop(store);
        let store = self.start(&machine);
        self.validators.insert(one, Validator { store, machine, earlier });
    }
}

fn run(seed: u64) -> Counts {
    let mut world = World::new(seed);
    if (0..STEPS).all(|_| world.step()) {
        let store = &world.validators[0].store;
        assert_eq!(store.tip(), world.decided.tip());
        assert!(store.scrub().unwrap().damaged.is_empty());
    }
    world.counts
}

#[test]
fn one_start_after_a_loss_of_tikv_gives_the_longest_surviving_chain() {
    let variable = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().unwrap());
    if let Some(seed) = variable("CAIRN_SIM_SEED") {
        return println!("{:?}", run(seed));
    }
    let run_seed = |seed| {
        catch_unwind(|| run(seed)).unwrap_or_else(|_| panic!("repeat it: CAIRN_SIM_SEED={seed}"))
    };
    let counts: Vec<_> = (0..variable("CAIRN_TIKV_SEEDS").unwrap_or(SEEDS)).map(run_seed).collect();
    let has = |count: fn(&Counts) -> u64| counts.iter().any(|counts| count(counts) > 0);
    assert!(
        has(|it| it.rescued) && has(|it| it.rescued_erased) && has(|it| it.pruned_started_over),
        "{counts:?}"
    );
}

#[test]
fn the_simulation_finds_the_planted_bugs_of_a_lost_tikv() {
    for bug in [Bug::TailIgnoredBehindGap, Bug::ReplayedRecoveryEndsLoss] {
        let fails =
            |seed: u64| catch_unwind(AssertUnwindSafe(|| with_bug(bug, || run(seed)))).is_err();
        assert!((0..SEEDS).any(fails), "{bug:?} was not found");
    }
}

fn commit_blocks(
    federation: &Federation,
    store: &dyn Store,
    note: &str,
    count: u64,
) -> Vec<Arc<Block>> {
    let commit = |number| {
        let note = format!("{note} {number}");
        federation.commit(store, &[create(&key(1), &note, &[(&[key(1).public()], 1)]).bytes])
    };
    (0..count).map(commit).collect()
}

/// A machine whose TiKV has the first `moved` blocks, and whose tail has only the two blocks after them.
fn with_tail(federation: &Federation, moved: u64) -> (Machine, Vec<Arc<Block>>) {
    let machine = Machine::new();
    let store = machine.start(federation, None).unwrap();
    let mut blocks = commit_blocks(federation, &store, removal::NAME, moved);
    store.stop();
    drop(store);
    machine.forget_moved_blocks();
    blocks.extend(commit_blocks(federation, &machine.start(federation, None).unwrap(), "later", 2));
    (machine, blocks)
}

#[test]
fn the_tail_of_an_abandoned_branch_is_not_offered() {
    let federation = Federation::newest(4);
    let (machine, _) = with_tail(&federation, 3);
    machine.keys.put_back(KeysAndValues::new());
    let store = machine.start(&federation, None).unwrap();
    assert_eq!(store.status().tikv.unwrap().lost_to, Height(5));
    commit_blocks(&federation, &store, "another branch", 3);
    assert_eq!((later_block(&store), store.last_written()), (None, Height(3)));
}

#[test]
fn the_height_before_a_rollback_survives_any_number_of_starts() {
    let federation = Federation::newest(4);
    let (machine, _) = with_tail(&federation, 3);
    let earlier = machine.keys.copy();
    machine.start(&federation, None).unwrap().stop();
    machine.forget_moved_blocks();
    machine.keys.put_back(earlier);
    for _ in 0..3 {
        let store = machine.start(&federation, None).unwrap();
        assert_eq!((store.tip().height, highest_stored(&store)), (Height(3), Height(5)));
    }
    let store = machine.start(&federation, None).unwrap();
    commit_blocks(&federation, &store, "again", 3);
    assert_eq!(highest_stored(&store), Height(0));
}

#[test]
fn each_loss_counts_until_it_is_abandoned_whichever_branch_tikv_returns_to() {
    let federation = Federation::newest(4);
    let (machine, _) = with_tail(&federation, 3);
    let start = || machine.start(&federation, None).unwrap();
    let stop = |store: TikvStore| {
        store.stop();
        drop(store);
        machine.forget_moved_blocks();
        machine.keys.copy()
    };
    let commit = |store: &TikvStore, time_ms: u64, extension: [u8; 16]| {
        let (block, changes) = federation.decide_edited(store, &[], |header| {
            header.time_ms = time_ms;
            header.federation.as_mut().unwrap().extension = extension;
        });
        store.commit(&block, &changes).unwrap();
    };
    let heights = |store: &TikvStore| (store.tip().height.0, highest_stored(store).0);
    let trunk = machine.keys.copy();
    let store = start();
    commit_blocks(&federation, &store, "abandoned", 2);
    let abandoned = stop(store);

    machine.keys.put_back(trunk.clone());
    let store = start();
    commit(&store, 3001, MARK);
    assert_eq!(heights(&store), (4, 7), "a recovery may be among the lost blocks");
    store.abandon_lost_blocks().unwrap();
    stop(store);
    let store = start();
    assert_eq!(heights(&store), (4, 0));
    commit(&store, 9000, [0; 16]);
    let recovered = stop(store);

    machine.keys.put_back(trunk);
    let store = start();
    commit(&store, 3001, MARK);
    assert_eq!(heights(&store), (4, 5));
    stop(store);
    for (keys, expected) in [(abandoned, (7, 8)), (recovered, (5, 0))] {
        machine.keys.put_back(keys);
        let store = start();
        assert_eq!(heights(&store), expected);
        stop(store);
    }
}

#[test]
fn a_pruned_store_starts_over_only_with_a_backup_and_keeps_its_tail() {
    let federation = Federation::newest(4);
    let (machine, mut blocks) = with_tail(&federation, 40);
    let store = machine.start(&federation, None).unwrap();
    // The erasure moves the keys into parts, and the pruning ends within one.
    let mark = Mark { erasure: TransactionId([1; 32]), height: Height(42), time_ms: 1 };
    let heights = Vec::from_iter((1..=40).map(Height));
    store.erase(&heights, &mut |block| _ = block.erase(0, mark).unwrap()).unwrap();
    assert!(machine.volume.0.join(KEYRING_PARTS_DIRECTORY).join("16").exists());
    store.prune(Height(20)).unwrap();
    store.stop();
    drop(store);
    machine.forget_moved_blocks();
    let store = machine.start(&federation, None).unwrap();
    blocks.extend(commit_blocks(&federation, &store, "last", 1));
    drop(store);
    machine.keys.put_back(KeysAndValues::new());

    let backup = |last: usize| Some(backup_of(&federation, &blocks[..last]));
    for (backup, why) in [(None, "none is named"), (backup(19), "it ends before block 20")] {
        let error = machine.start(&federation, backup).unwrap_err().to_string();
        assert!(error.contains(why) && error.ends_with(LOST_TIKV_ADVICE), "{error}");
    }
    drop(machine.start(&federation, backup(42)).unwrap());
    let store = machine.start(&federation, None).unwrap();
    assert_eq!((store.tip().height, store.pruned_to()), (Height(0), Height(0)));
    for block in &blocks[..42] {
        assert_eq!(federation.commit(&store, &block.body), *block);
    }
    assert_eq!(later_block(&store).as_ref(), blocks.last());
    assert!(store.scrub().unwrap().is_clean());
}

#[test]
fn a_rollback_to_before_the_start_is_not_taken_for_another_process() {
    let federation = Federation::newest(4);
    let (machine, _) = with_tail(&federation, 3);
    let earlier = machine.keys.copy();
    drop(machine.start(&federation, None).unwrap());
    let store = machine.start(&federation, None).unwrap();
    machine.keys.put_back(earlier);
    store.mover.move_batch().unwrap_err();
    let (block, changes) = federation.decide(&store, &[]);
    let error = store.commit(&block, &changes).unwrap_err();
    assert!(matches!(error, StoreError::Corrupt { .. }), "{error}");
    assert!(error.to_string().ends_with(LOST_TIKV_ADVICE), "{error}");
}

#[test]
fn no_block_is_committed_once_a_read_has_met_a_rollback() {
    let federation = Federation::newest(4);
    let (machine, _) = with_tail(&federation, 3);
    let store = machine.start(&federation, None).unwrap();
    let earlier = machine.keys.copy();
    store.mover.move_batch().unwrap();
    removal::erase_name(&store).unwrap();
    let (block, changes) = federation.decide(&store, &[]);
    machine.keys.put_back(earlier);
    assert!(matches!(store.block(Height(1)), Err(StoreError::Damaged { .. })));
    assert!(matches!(store.commit(&block, &changes), Err(StoreError::Corrupt { .. })));
}

#[test]
fn a_store_is_unavailable_while_the_chain_waits_for_tikv() {
    let federation = Federation::newest(4);
    let (machine, _) = with_tail(&federation, 3);
    let store = RetryingStore::new(Arc::new(machine.start(&federation, None).unwrap()));
    let mut reasons = Vec::new();
    let read = || {
        reasons.push(store.unavailable_because());
        if reasons.len() == 1 {
            Err(StoreError::Unreachable("no answer".to_owned()))
        } else {
            Ok(())
        }
    };
    store.retry("testing", read).unwrap();
    reasons.push(store.unavailable_because());
    let waits = "the chain waits for its data in TiKV: no answer".to_owned();
    assert_eq!(reasons, [None, Some(waits), None]);
}
