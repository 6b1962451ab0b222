//! A model of recovery and key registration for four equal validators, checked exhaustively.
//!
//! Block 1 may register the keys of replacements. For block 2, two ordinary blocks and two recoveries
//! compete. Approvals and signatures follow the real [`Promise`]. The rest is abstract:
//!
//! * A member that lost its volume has two, the old one and the replacement. Both may act at any time,
//!   which includes a volume that is lost for good and one that comes back.
//! * The liar has signed everything, in every round.
//! * Every signature reaches everyone, at any later time.
//! * An ordinary block is decided by one vote of each key in a quorum. The simulation has its rounds.

use cairn_ledger::{
    ids::BlockId,
    recovery::{Promise, next_round},
};
use stateright::{Checker, Model, Property};

/// Sets of members, one bit each.
type Members = u8;
const ALL: Members = 0b1111;
const BOB: Members = 0b0010;
const CAROL: Members = 0b0100;
const DAVE: Members = 0b1000;

const BLOCKS: [usize; 2] = [0, 1];
const ROUNDS_MAX: usize = 3;

const ONE_BLOCK: &str = "one block is certified at the height";
const CONTINUES: &str = "the honest members can complete a recovery in the next round";

/// A rule that is taken out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Bug {
    /// A validator votes although it has approved a recovery, as in commit fca89d8.
    NoFence,
    /// A validator approves a recovery although it has precommitted a block.
    PrecommitUnnoticed,
    /// A validator signs although one that is not left out has not approved.
    NotAllAsked,
    /// A validator forgets the certificate that it signed.
    NoLock,
    /// A new round does not carry forward the block of a lock.
    NotCarriedForward,
    /// A consensus key counts after it was replaced.
    ReplacedKeyCounts,
}

#[derive(Clone, Copy, Debug, Default)]
struct Federation {
    liars: Members,
    /// These have a replacement beside their old volume.
    lost: Members,
    /// The old volumes of these take part in recoveries too.
    recover_twice: Members,
    /// The documents leave these out.
    without: Members,
    rounds: usize,
    bug: Option<Bug>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Volume {
    voted: bool,
    promise: Promise,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct State {
    /// The members whose new keys block 1 has registered.
    registered: Members,
    /// The old volume and the replacement of each member.
    volumes: [[Volume; 2]; 4],
    /// By block, and by round and block. The liars are left out.
    votes: [Members; 2],
    approvals: [[Members; 2]; ROUNDS_MAX],
    signatures: [[Members; 2]; ROUNDS_MAX],
}

/// A member, and which of its volumes.
type Place = (usize, usize);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Action {
    Vote(Place, usize),
    /// With round, block, and the round that the document proves.
    Approve(Place, usize, usize, Option<usize>),
    Sign(Place, usize, usize),
}

fn id(block: usize) -> BlockId {
    BlockId([block as u8; 32])
}

impl Federation {
    fn is_quorum(&self, members: Members) -> bool {
        (members | self.liars).count_ones() >= 3
    }

    fn honest(&self) -> impl Iterator<Item = usize> + Clone + '_ {
        (0..4).filter(|member| self.liars & 1 << member == 0)
    }

    fn holds_vote(&self, state: &State, (member, volume): Place) -> bool {
        let counts = usize::from(state.registered & 1 << member != 0);
        volume == counts || volume < counts && self.bug == Some(Bug::ReplacedKeyCounts)
    }

    /// The volume through which a member recovers.
    fn newest(&self, member: usize) -> usize {
        usize::from(self.lost & 1 << member != 0)
    }

    fn recovery_actions(&self, state: &State, place: Place, actions: &mut Vec<Action>) {
        for (round, block) in (0..self.rounds).flat_map(|round| BLOCKS.map(|it| (round, it))) {
            let proven = (0..=round).filter(|it| self.is_quorum(state.approvals[*it][block]));
            let proven = proven.map(Some).chain([None]);
            actions.extend(proven.map(|proven| Action::Approve(place, round, block, proven)));
            let approvals = state.approvals[round][block];
            let are_all_asked = approvals | self.liars | self.without == ALL;
            if self.is_quorum(approvals) && (are_all_asked || self.bug == Some(Bug::NotAllAsked)) {
                actions.push(Action::Sign(place, round, block));
            }
        }
    }

    fn certified(&self, state: &State) -> usize {
        let is_recovered =
            |block: &&usize| state.signatures.iter().any(|round| self.is_quorum(round[**block]));
        let ordinary = state.votes.iter().filter(|votes| self.is_quorum(**votes));
        ordinary.count() + BLOCKS.iter().filter(is_recovered).count()
    }

    /// Whether a document that is made now gets a certificate without the liars. It names the blocks
    /// that were precommitted.
    fn continues(&self, state: &State) -> bool {
        let promises =
            self.honest().map(|member| state.volumes[member][self.newest(member)].promise);
        let round = next_round(promises.clone().map(|promise| promise.round()));
        let locked = promises.clone().filter_map(|promise| promise.locked).max_by_key(|it| it.0);
        let locked = locked.filter(|_| self.bug != Some(Bug::NotCarriedForward));
        let proven = locked.map(|it| it.0);
        let block = locked.map_or(id(0), |it| it.1);
        let mut promises = promises;
        promises.all(|mut it| it.approve(round, block, proven).and(it.sign(round, block)).is_ok())
    }
}

impl Model for Federation {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        // Block 1 needs the votes of a quorum, which old volumes may have given before they were lost.
        let registered = (0..=ALL).filter(|members| members & !self.lost == 0);
        registered.map(|registered| State { registered, ..State::default() }).collect()
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        for member in self.honest() {
            for place in (0..=self.newest(member)).map(|volume| (member, volume)) {
                if self.holds_vote(state, place) {
                    actions.extend(BLOCKS.map(|block| Action::Vote(place, block)));
                }
                if place.1 == self.newest(member) || self.recover_twice & 1 << member != 0 {
                    self.recovery_actions(state, place, actions);
                }
            }
        }
    }

    fn next_state(&self, before: &State, action: Action) -> Option<State> {
        let mut state = before.clone();
        let (Action::Vote(place, _) | Action::Approve(place, ..) | Action::Sign(place, ..)) =
            action;
        let own = &mut state.volumes[place.0][place.1];
        let bit = 1 << place.0;
        let is_vote = matches!(action, Action::Vote(..));
        if own.voted && (is_vote || self.bug != Some(Bug::PrecommitUnnoticed)) {
            return None;
        }
        match action {
            Action::Vote(..) if own.promise.latest.is_some() && self.bug != Some(Bug::NoFence) => {
                return None;
            }
            Action::Vote(_, block) => {
                own.voted = true;
                state.votes[block] |= bit;
            }
            Action::Approve(_, round, block, proven) => {
                own.promise.approve(round as u32, id(block), proven.map(|it| it as u32)).ok()?;
                state.approvals[round][block] |= bit;
            }
            Action::Sign(_, round, block) => {
                own.promise.sign(round as u32, id(block)).ok()?;
                own.promise.locked.take_if(|_| self.bug == Some(Bug::NoLock));
                state.signatures[round][block] |= bit;
            }
        }
        (state != *before).then_some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(ONE_BLOCK, |model: &Self, state| model.certified(state) <= 1),
            Property::always(CONTINUES, |model: &Self, state| model.continues(state)),
            Property::sometimes("a recovery is certified", |model: &Self, state: &State| {
                state.signatures.iter().flatten().any(|signers| model.is_quorum(*signers))
            }),
        ]
    }
}

const LIAR: Federation =
    Federation { liars: DAVE, lost: 0, recover_twice: 0, without: 0, rounds: 2, bug: None };
const HONEST: Federation = Federation { liars: 0, ..LIAR };

#[test]
fn one_block_is_certified_and_the_chain_can_be_continued() {
    #[rustfmt::skip]
    let table = [
        (Federation { rounds: 3, ..LIAR },                         "a liar, three rounds"),
        (Federation { lost: CAROL, ..LIAR },                       "a liar, and a volume that comes back"),
        (Federation { lost: CAROL, without: DAVE, ..LIAR },        "the same, and the liar is left out"),
        (Federation { without: CAROL, ..LIAR },                    "a liar, and another one is left out"),
        (Federation { lost: CAROL | DAVE, ..HONEST },              "two volumes come back"),
        (Federation { lost: CAROL, without: DAVE, ..HONEST },      "one comes back, and so does one that was left out"),
        (Federation { lost: CAROL, recover_twice: CAROL, rounds: 1, ..HONEST }, "one recovers through both volumes"),
    ];
    for (federation, why) in table {
        let checker = federation.checker().spawn_dfs().join();
        println!("{why}: {} states", checker.unique_state_count());
        checker.assert_properties();
    }
}

/// Checks until a property fails. Returns whether it does.
fn fails(federation: Federation, property: &'static str) -> bool {
    let until = stateright::HasDiscoveries::AnyOf([property].into());
    let checker = federation.checker().finish_when(until).spawn_dfs().join();
    checker.discovery(property).is_some()
}

#[test]
fn each_rule_is_needed() {
    let back = Federation { lost: CAROL, ..LIAR };
    for (bug, federation, property) in [
        (Bug::NoFence, Federation { rounds: 1, ..back }, ONE_BLOCK),
        (Bug::PrecommitUnnoticed, Federation { rounds: 1, ..back }, ONE_BLOCK),
        (Bug::NotAllAsked, Federation { rounds: 1, ..back }, ONE_BLOCK),
        (Bug::ReplacedKeyCounts, Federation { rounds: 0, ..back }, ONE_BLOCK),
        (Bug::NoLock, LIAR, ONE_BLOCK),
        (Bug::NotCarriedForward, LIAR, CONTINUES),
    ] {
        assert!(fails(Federation { bug: Some(bug), ..federation }, property), "{bug:?}");
    }
}

/// These are the limits that docs/concepts/trust.md states.
#[test]
fn safety_ends_where_too_many_are_lost_left_out_or_lying() {
    let liar = Federation { rounds: 1, ..LIAR };
    #[rustfmt::skip]
    let table = [
        (Federation { lost: BOB | CAROL, ..liar },                "a liar and two old volumes decide a block"),
        (Federation { lost: CAROL, without: BOB, ..liar },        "a liar, an old volume and one that was left out"),
        (Federation { lost: CAROL, recover_twice: CAROL, ..liar }, "a liar, and a member that recovers through two volumes"),
    ];
    for (federation, why) in table {
        assert!(fails(federation, ONE_BLOCK), "{why}");
    }
}
