//! Random sequences of edits by one or two organisations. Each ends Ready, by itself or by the steps that the
//! conditions name, and no validator is voted out before its replacement.
//!
//! `EDIT_SEEDS=100..200` runs other seeds.

mod cases;
mod chain;
mod moves;
mod organisation;
mod remedies;
mod world;

use proptest::{
    prelude::Rng,
    test_runner::{RngAlgorithm, TestRng},
};

use self::world::{Edit::*, KeySource::*, World};

const FOUNDERS: [&[&str]; 6] = [
    &["a1", "a2", "a3", "a4"],
    &["a1", "a2", "a3", "b1", "b2"],
    &["a1", "a2", "b1", "b2"],
    &["a1", "b1", "b2", "b3"],
    &["a1", "a2", "a3", "a4", "b1"],
    &["a1", "a2"],
];

struct Random(TestRng);

impl Random {
    fn new(seed: u64) -> Self {
        Self(TestRng::from_seed(RngAlgorithm::ChaCha, &seed.to_be_bytes().repeat(4)))
    }

    fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.0.next_u32() as usize % choices.len()].clone()
    }
}

fn random_edit(world: &mut World, random: &mut Random) {
    let listed = world.specs().into_iter().flat_map(|spec| spec.validators);
    let listed: Vec<_> = listed.map(|it| it.name).collect();
    let name = random.pick(&listed);
    let source =
        random.pick(&[OnVolume, OnVolume, NewSecret, NewSecret, MissingSecret, CopiedSecret]);
    #[rustfmt::skip]
    let edit = random.pick(&[
        Add(source), Add(source), Add(source), Remove, Remove, Power(1), Power(2), Key(source), Key(source),
        Key(source), OverwriteSecret, LoseVolume, LoseVolume, DeletePod, Fence, RestartAll, Expel, Expel,
        MistypeAddress, DropFederation,
    ]);
    if edit != Add(source) {
        return world.edit(&name, edit);
    }
    // The first free name is often that of a validator that has left.
    let mut names = (1..=9).map(|number| format!("{}{number}", &name[..1]));
    let Some(new) = names.find(|it| !listed.contains(it)) else { return };
    world.edit(&new, edit);
    if random.pick(&[true, true, false]) {
        world.edit(&name, Remove);
    }
}

fn run(seed: u64) {
    let mut random = Random::new(seed);
    let founders = random.pick(&FOUNDERS).iter();
    let founders: Vec<_> =
        founders.map(|name| (*name, random.pick(&[OnVolume, NewSecret]))).collect();
    let mut world = World::found(&founders);
    let mut earlier = vec![world.specs()];
    for _ in 0..random.pick(&[2, 4, 6, 9]) {
        if earlier.len() > 1 && random.pick(&[true, false, false, false, false]) {
            world.put_back(random.pick(&earlier));
        } else {
            random_edit(&mut world, &mut random);
        }
        earlier.push(world.specs());
        let rounds = random.pick(&[0, 1, 2, 3, 4, 5, 7, 40, 40, 40]);
        let agree = random.pick(&[true, false]);
        world.history.push(format!("{rounds} rounds"));
        for _ in 0..rounds {
            if !(world.round() | (agree && world.agree())) {
                break;
            }
        }
    }
    remedies::lead_to_ready(&mut world);
}

#[test]
fn random_edits_end_ready() {
    let seeds = std::env::var("EDIT_SEEDS").unwrap_or_else(|_| "0..16".into());
    let (first, end) = seeds.split_once("..").expect("EDIT_SEEDS is a range, such as 0..100");
    let fails = |seed: &u64| {
        let thread = std::thread::Builder::new().name(format!("seed {seed}"));
        std::thread::scope(|scope| {
            thread.spawn_scoped(scope, || run(*seed)).unwrap().join().is_err()
        })
    };
    let failed: Vec<u64> = (first.parse().unwrap()..end.parse().unwrap()).filter(fails).collect();
    assert!(failed.is_empty(), "these seeds fail: {failed:?}");
}
