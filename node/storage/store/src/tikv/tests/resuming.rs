//! A seeded simulation of a validator that loses its volume, and has only TiKV and its resume key. It commits, erases
//! and prunes, while TiKV and the place of the key fail in the middle of calls, and old copies of the key are put back.
//!
//! | must hold | checked |
//! |---|---|
//! | a new volume has every block that TiKV had, without a peer | after each loss |
//! | the key opens no ticket from before a confirmed erasure | after each publication |
//! | TiKV has no old version of an erased block | after each confirmation |
//! | only erasures, new volumes, failures and old copies replace the key | after each publication |
//!
//! `CAIRN_SIM_SEED=17` repeats one seed.

use std::{
    fmt, io,
    panic::{AssertUnwindSafe, catch_unwind},
};

use cairn_ledger::{
    erasure::Mark,
    ids::ChainId,
    planted::{Bug, with_bug},
};

use super::{lost_tikv::highest_stored, random_chains::RandomChain, *};
use crate::tikv::{
    resuming::{prepare, read_ticket},
    stored_tip::StoredTip,
};

const SEEDS: u64 = 16;
const STEPS: usize = 80;
const NAME: &str = "alice";
const ROUTINE: Occasion = Occasion { is_erasure: false, has_caught_up: true };
const ERASURE: Occasion = Occasion { is_erasure: true, has_caught_up: true };

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Fault {
    #[default]
    Healthy,
    Unreachable,
    WriteIsLost,
    AnswerIsLost,
}

#[derive(Default)]
struct PlaceState {
    content: Option<Vec<u8>>,
    fault: Fault,
    is_inherited: bool,
}

/// A stand-in for a Secret.
#[derive(Clone, Default)]
struct MemoryPlace(Arc<Mutex<PlaceState>>);

impl fmt::Display for MemoryPlace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("memory")
    }
}

impl KeyPlace for MemoryPlace {
    fn read(&self) -> io::Result<Option<Vec<u8>>> {
        let state = self.0.lock();
        if state.fault == Fault::Unreachable {
            return Err(io::ErrorKind::TimedOut.into());
        }
        Ok(state.content.clone())
    }

    fn replace(&self, expected: Option<&[u8]>, new: Option<&[u8]>) -> io::Result<()> {
        let mut state = self.0.lock();
        assert_eq!(state.content.as_deref(), expected);
        if matches!(state.fault, Fault::Healthy | Fault::AnswerIsLost) {
            state.content = new.map(<[u8]>::to_vec);
        }
        if state.fault == Fault::Healthy { Ok(()) } else { Err(io::ErrorKind::TimedOut.into()) }
    }

    fn is_inherited(&self) -> bool {
        self.0.lock().is_inherited
    }
}

impl MemoryPlace {
    fn publisher(&self, chain: ChainId, volume: &Path) -> Publisher {
        Publisher::new(Box::new(self.clone()), chain, NAME, volume)
    }

    fn content(&self) -> Option<Vec<u8>> {
        self.0.lock().content.clone()
    }
}

struct World {
    federation: Federation,
    chain: RandomChain,
    /// Decides the blocks.
    peers: MemoryStore,
    plan: Vec<(Arc<Block>, Changes)>,
    keys: Arc<MemoryKeys>,
    place: MemoryPlace,
    store: TikvStore,
    publisher: Publisher,
    volume: Scratch,
    /// Whether its resume points have the indexes, so that it can prune.
    prunes: bool,
    /// The erasures that the eraser repeats until it has confirmed them.
    unconfirmed: Vec<Height>,
    /// Each value that the key of the tickets has had, as the backups of TiKV keep it.
    tickets: Vec<Vec<u8>>,
    /// So many of them are from before the last erasure in the store.
    tickets_before_erasure: usize,
    /// So many are from before the last confirmed one.
    revoked_tickets: usize,
    old_key: Option<Vec<u8>>,
    /// Whether the last publication of this volume has succeeded, and nobody has touched the key since.
    is_settled: bool,
    counts: Counts,
}

#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    resumed_in_erasure: u64,
    resumed_pruned: u64,
    confirmed: u64,
}

fn start(keys: &Arc<MemoryKeys>, volume: &Path, federation: &Federation) -> TikvStore {
    let options = Options { cache: CacheSize::Bytes(4096), has_background: false, ..options() };
    open_with(keys, volume, &federation.genesis, options).unwrap()
}

/// Starts on an empty volume, with the key that the publisher reads.
fn resume(
    keys: &Arc<MemoryKeys>,
    volume: &Path,
    federation: &Federation,
    publisher: &Publisher,
) -> TikvStore {
    let directory = Directory::lock(volume).unwrap();
    let ticket = read_ticket(&**keys, &publisher.read_key().unwrap().unwrap()).unwrap();
    prepare(Arc::<MemoryKeys>::clone(keys), volume, &federation.genesis, &ticket).unwrap();
    TikvStore::finish_resuming(None, &directory, NAME).unwrap();
    drop(directory);
    start(keys, volume, federation)
}

impl World {
    fn new(seed: u64) -> Self {
        let federation = Federation::newest(4);
        let keys = MemoryKeys::new();
        let volume = Scratch::absent();
        let place = MemoryPlace::default();
        let mut world = Self {
            chain: RandomChain::new(seed),
            peers: MemoryStore::new(&federation.genesis),
            plan: Vec::new(),
            store: start(&keys, &volume.0, &federation),
            publisher: place.publisher(federation.genesis.chain(), &volume.0),
            prunes: seed % 4 != 3,
            unconfirmed: Vec::new(),
            tickets: Vec::new(),
            tickets_before_erasure: 0,
            revoked_tickets: 0,
            old_key: None,
            is_settled: false,
            counts: Counts::default(),
            federation,
            keys,
            place,
            volume,
        };
        assert!(world.publish(ROUTINE));
        world
    }

    fn below(&mut self, bound: usize) -> usize {
        self.chain.random.below(bound)
    }

    fn step(mut self) -> Self {
        match self.below(20) {
            0..=4 => self.commit(),
            5..=7 => self.work(),
            8 | 9 => {
                self.publish(ROUTINE);
            }
            10 | 11 => self.erase(),
            12 => self.confirm(),
            13 => self.prune(),
            14 => self.begin_faults(),
            15 => self.end_faults(),
            16 => self.put_old_key_back(),
            17 => return self.crash(),
            _ => return self.lose_volume(),
        }
        self
    }

    fn commit(&mut self) {
        let count = 1 + self.below(4);
        let transactions: Vec<_> = (0..count).map(|_| self.chain.next().bytes).collect();
        let (block, changes) = self.federation.decide(&self.peers, &transactions);
        self.peers.commit(&block, &changes).unwrap();
        self.plan.push((block, changes));
        commit_rest(&self.store, &self.plan).unwrap();
    }

    /// Takes the steps of the store's threads. They fail in an outage.
    fn work(&self) {
        let _ = self.store.mover.move_batch();
        self.store.mover.raise_due_watermark();
        let _ = self.store.pager.step();
        let _ = self.store.pager.collect_garbage();
    }

    fn begin_faults(&mut self) {
        let faults = [Fault::Unreachable, Fault::WriteIsLost, Fault::AnswerIsLost];
        match faults.get(self.below(5)) {
            Some(fault) => self.place.0.lock().fault = *fault,
            None => {
                let steps = self.below(40) as i64;
                self.keys.fail_after(steps, false);
            }
        }
    }

    fn end_faults(&self) {
        self.keys.restore();
        self.place.0.lock().fault = Fault::Healthy;
    }

    /// Returns whether it has succeeded.
    fn publish(&mut self, occasion: Occasion) -> bool {
        let point =
            if self.prunes { ResumePoint::default() } else { ResumePoint::without_indexes() };
        let before = self.place.content();
        let is_published = self.publisher.publish(&self.store, point, occasion).is_ok();
        self.tickets.extend(self.keys.copy().remove(families::TICKETS));
        if self.is_settled && !occasion.is_erasure {
            assert_eq!(self.place.content(), before, "the key was replaced without a reason");
        }
        self.is_settled = is_published;
        if is_published {
            if occasion.is_erasure {
                self.revoked_tickets = self.tickets_before_erasure;
            }
            let key = self.publisher.read_key().unwrap().unwrap();
            let revoked = &self.tickets[..self.revoked_tickets];
            assert!(revoked.iter().all(|it| key.open(it).is_none()), "an old ticket opens");
        }
        is_published
    }

    /// Erases a transaction in the store. The confirmation is a step of its own.
    fn erase(&mut self) {
        let pruned = self.store.pruned_to().0 as usize;
        let index = pruned + self.below(self.plan.len() - pruned + 1);
        let Some((block, _)) = self.plan.get_mut(index) else { return };
        let mut erased = Block::clone(block);
        let height = erased.header.height;
        let mark = Mark { erasure: TransactionId([1; 32]), height, time_ms: 1 };
        if erased.body.is_empty()
            || erased.marks().next().is_some()
            || erased.erase(0, mark).is_err()
        {
            return;
        }
        *block = Arc::new(erased);
        self.unconfirmed.push(height);
        self.tickets_before_erasure = self.tickets.len();
        // It is repeated before the confirmation.
        let _ = self.erase_unconfirmed();
    }

    fn erase_unconfirmed(&self) -> Result<(), StoreError> {
        let heights =
            Vec::from_iter(std::collections::BTreeSet::from_iter(self.unconfirmed.clone()));
        self.store.erase(&heights, &mut |block| {
            let erased: &Block = &self.plan[block.header.height.0 as usize - 1].0;
            block.clone_from(erased);
        })
    }

    fn confirm(&mut self) {
        if self.unconfirmed.is_empty()
            || self.erase_unconfirmed().is_err()
            || !self.publish(ERASURE)
        {
            return;
        }
        self.counts.confirmed += 1;
        for height in std::mem::take(&mut self.unconfirmed) {
            let first_version = families::blocks::key(height, 0);
            let stored = self.store.tikv.get_one_authentic(&first_version).unwrap();
            assert_eq!(stored, None, "TiKV has the old version of block {height}");
        }
    }

    fn prune(&mut self) {
        let to = Height(self.below(self.plan.len() + 1) as u64);
        if self.prunes {
            // It fails in an outage.
            let _ = self.store.prune(to);
        }
    }

    /// Saves a copy of the key, or restores that copy under the running process.
    fn put_old_key_back(&mut self) {
        let Some(old) = self.old_key.take() else {
            self.old_key = self.place.content();
            return;
        };
        self.end_faults();
        if self.place.content().as_ref() != Some(&old) {
            self.place.0.lock().content = Some(old);
            assert!(!self.publisher.is_key_in_place());
            self.is_settled = false;
        }
        assert!(self.publish(ROUTINE));
    }

    fn crash(mut self) -> Self {
        self.keys.restore();
        drop(self.store);
        self.store = start(&self.keys, &self.volume.0, &self.federation);
        self.publisher = self.place.publisher(self.federation.genesis.chain(), &self.volume.0);
        self
    }

    fn lose_volume(mut self) -> Self {
        self.end_faults();
        let tip = self.store.tikv.get_one_authentic(families::TIP).unwrap().unwrap();
        let in_tikv = StoredTip::decode(&tip).unwrap().tip;
        let pruned_to = self.store.pruned_to();
        drop(self.store);
        self.volume = Scratch::absent();
        self.publisher = self.place.publisher(self.federation.genesis.chain(), &self.volume.0);
        self.store = resume(&self.keys, &self.volume.0, &self.federation, &self.publisher);
        self.is_settled = false;
        assert_eq!(self.store.tip(), in_tikv, "a block that TiKV had is lost");
        assert!(self.store.pruned_to() <= pruned_to);
        for (block, _) in &self.plan[self.store.pruned_to().0 as usize..in_tikv.height.0 as usize] {
            let read = self.store.block(block.header.height).unwrap().unwrap();
            let may_be_unerased = self.unconfirmed.contains(&block.header.height);
            assert!(read == *block || (may_be_unerased && read.header == block.header));
        }
        self.counts.resumed_in_erasure += u64::from(!self.unconfirmed.is_empty());
        self.counts.resumed_pruned += u64::from(self.store.pruned_to() > Height(0));
        // The tail comes from a peer that still has its volume.
        commit_rest(&self.store, &self.plan).unwrap();
        self
    }
}

fn run(seed: u64) -> Counts {
    (0..STEPS).fold(World::new(seed), |world, _| world.step()).lose_volume().counts
}

#[test]
fn tikv_and_the_resume_key_give_back_every_block_and_no_erased_data() {
    let variable = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().unwrap());
    if let Some(seed) = variable("CAIRN_SIM_SEED") {
        return println!("{:?}", run(seed));
    }
    let run_seed = |seed| {
        catch_unwind(|| run(seed)).unwrap_or_else(|_| panic!("repeat it: CAIRN_SIM_SEED={seed}"))
    };
    let counts: Vec<_> = (0..variable("CAIRN_TIKV_SEEDS").unwrap_or(SEEDS)).map(run_seed).collect();
    let has = |count: fn(&Counts) -> u64| counts.iter().any(|counts| count(counts) > 0);
    assert!(has(|it| it.resumed_in_erasure) && has(|it| it.resumed_pruned));
    assert!(has(|it| it.confirmed));
}

#[test]
fn the_simulation_finds_the_planted_bugs_of_the_resume_key() {
    for bug in [Bug::ErasureKeepsTicket, Bug::DeletedUnderResumePoint, Bug::ResumesOneBlockShort] {
        let fails =
            |seed: u64| catch_unwind(AssertUnwindSafe(|| with_bug(bug, || run(seed)))).is_err();
        assert!((0..100).any(fails), "{bug:?} was not found");
    }
}

#[test]
fn a_resume_point_whose_blocks_tikv_has_lost_is_refused() {
    let is_refused = || {
        let mut world = World::new(0);
        world.commit();
        assert!(world.publish(ROUTINE));
        world.keys.rows.lock().retain(|key, _| key[0] != families::blocks::LETTER);
        let key = world.publisher.read_key().unwrap().unwrap();
        let ticket = read_ticket(&*world.keys, &key).unwrap();
        let volume = Scratch::new("resuming");
        let keys = Arc::<MemoryKeys>::clone(&world.keys);
        prepare(keys, &volume.0, &world.federation.genesis, &ticket).is_err()
    };
    assert!(is_refused() && !with_bug(Bug::ResumePointUnchecked, is_refused));
}

/// TiKV has four blocks except the second, and a resume point of the first.
fn with_gap() -> World {
    let mut world = World::new(0);
    world.commit();
    assert!(world.publish(ROUTINE));
    (0..3).for_each(|_| world.commit());
    world.store.mover.move_through(Height(4)).unwrap();
    // The first byte of the height is the stripe.
    let is_of_second_block =
        |key: &[u8]| key[0] == families::blocks::LETTER && key[2..9] == 2_u64.to_be_bytes()[1..];
    world.keys.rows.lock().retain(|key, _| !is_of_second_block(key));
    world
}

#[test]
fn new_volumes_know_the_lost_height_until_it_is_abandoned_whatever_their_resume_point_is() {
    let World { keys, federation, place, .. } = &with_gap();
    // The second volume publishes a resume point, and then abandons the lost blocks.
    for (highest, abandons) in [(4, false), (4, true), (0, false)] {
        let volume = Scratch::absent();
        let mut publisher = place.publisher(federation.genesis.chain(), &volume.0);
        let store = resume(keys, &volume.0, federation, &publisher);
        assert_eq!((store.tip().height, highest_stored(&store)), (Height(1), Height(highest)));
        if abandons {
            publisher.publish(&store, ResumePoint::default(), ROUTINE).unwrap();
            store.abandon_lost_blocks().unwrap();
        }
    }
}

#[test]
fn a_new_volume_offers_the_blocks_behind_one_that_tikv_has_lost() {
    let world = with_gap();
    let volume = Scratch::absent();
    let store = resume(&world.keys, &volume.0, &world.federation, &world.publisher);
    assert_eq!(store.tip().height, Height(1));
    commit_rest(&store, &world.plan[..2]).unwrap();
    for (block, changes) in &world.plan[2..] {
        assert_eq!(store.written_block(block.header.height).unwrap().as_ref(), Some(block));
        store.commit(block, changes).unwrap();
    }
}

#[test]
fn the_process_of_a_lost_volume_publishes_no_ticket_after_its_successor_has_started() {
    let world = World::new(0);
    let ticket = world.store.write_resume_point(ResumePoint::default()).unwrap();
    let volume = Scratch::absent();
    let _successor = resume(&world.keys, &volume.0, &world.federation, &world.publisher);
    let before = world.keys.copy().remove(families::TICKETS);
    let refused = world.store.publish_resume_point(&ticket, ticket.encode());
    assert!(matches!(refused, Err(StoreError::Foreign(_))), "{refused:?}");
    assert_eq!(world.keys.copy().remove(families::TICKETS), before);
}

#[test]
fn a_volume_that_began_empty_keeps_the_earlier_key_until_it_has_caught_up() {
    let World { federation, place, .. } = &World::new(0);
    let earlier = place.content();
    let volume = Scratch::absent();
    let store = start(&MemoryKeys::new(), &volume.0, federation);
    let mut publisher = place.publisher(federation.genesis.chain(), &volume.0);
    let behind = Occasion { has_caught_up: false, ..ERASURE };
    for refused in
        [publisher.publish(&store, ResumePoint::default(), behind), publisher.remove_key(behind)]
    {
        assert!(matches!(refused, Err(ResumeKeyError::EarlierVolume(_))), "{refused:?}");
    }
    assert_eq!(place.content(), earlier);
    publisher.publish(&store, ResumePoint::default(), ROUTINE).unwrap();
    assert!(place.content() != earlier && publisher.is_key_in_place());
    publisher.remove_key(ROUTINE).unwrap();
    assert_eq!(place.content(), None);
}

#[test]
fn other_content_of_the_place_is_never_overwritten() {
    let mut world = World::new(0);
    let other = Some(b"a member key".to_vec());
    world.place.0.lock().content.clone_from(&other);
    let refused = world.publisher.publish(&world.store, ResumePoint::default(), ERASURE);
    assert!(matches!(refused, Err(ResumeKeyError::Occupied(_))), "{refused:?}");
    assert_eq!(world.place.content(), other);
}

#[test]
fn a_key_that_stays_beside_other_content_is_not_called_removed() {
    let world = World::new(0);
    let content = [b"# a note\n".to_vec(), world.place.content().unwrap()].concat();
    world.place.0.lock().content = Some(content);
    let refused = world.publisher.remove_key(ROUTINE);
    assert!(matches!(refused, Err(ResumeKeyError::Occupied(_))), "{refused:?}");
}

#[test]
fn validators_that_share_a_place_keep_each_others_keys() {
    let mut world = World::new(0);
    let own = String::from_utf8(world.place.content().unwrap()).unwrap();
    let others = own.replace(NAME, "bob");
    world.place.0.lock().content = Some(others.clone().into());
    assert_eq!(world.publisher.read_key().unwrap(), None);
    for occasion in [ROUTINE, ERASURE] {
        world.publisher.publish(&world.store, ResumePoint::default(), occasion).unwrap();
        assert!(world.publisher.is_key_in_place());
        let content = String::from_utf8(world.place.content().unwrap()).unwrap();
        assert_eq!(content.strip_prefix(&others).unwrap().lines().count(), 1);
    }
    world.publisher.remove_key(ROUTINE).unwrap();
    assert_eq!(world.place.content(), Some(others.into()));
}

#[test]
fn no_erasure_is_confirmed_beside_the_key_of_another_chain() {
    let mut world = World::new(0);
    let own = String::from_utf8(world.place.content().unwrap()).unwrap();
    let other = own.replace(&hex::encode(world.federation.genesis.chain().0), "00").into_bytes();
    world.place.0.lock().content = Some(other.clone());
    for refused in [
        world.publisher.publish(&world.store, ResumePoint::default(), ROUTINE),
        world.publisher.publish(&world.store, ResumePoint::default(), ERASURE),
        world.publisher.remove_key(ERASURE),
    ] {
        assert!(matches!(refused, Err(ResumeKeyError::OtherChain { .. })), "{refused:?}");
    }
    assert_eq!(world.place.content().as_ref(), Some(&other));

    world.place.0.lock().is_inherited = true;
    for occasion in [ROUTINE, ERASURE] {
        world.publisher.publish(&world.store, ResumePoint::default(), occasion).unwrap();
        assert!(world.publisher.is_key_in_place());
        assert_eq!(world.place.content().unwrap().starts_with(&other), !occasion.is_erasure);
    }
    world.place.0.lock().content = Some(other);
    world.publisher.remove_key(ERASURE).unwrap();
    assert_eq!(world.place.content(), None);
}

#[test]
fn a_withdrawn_resume_point_resumes_no_volume_and_retains_no_block() {
    let mut world = World::new(0);
    (0..3).for_each(|_| world.commit());
    world.store.prune(Height(2)).unwrap();
    let has_first_block = || {
        world.store.tikv.get_one_authentic(&families::blocks::key(Height(1), 0)).unwrap().is_some()
    };
    assert!(has_first_block());
    world.store.withdraw_resume_points().unwrap();
    assert!(!has_first_block());
    let key = world.publisher.read_key().unwrap().unwrap();
    assert!(matches!(read_ticket(&*world.keys, &key), Err(StoreError::Corrupt { .. })));
}
