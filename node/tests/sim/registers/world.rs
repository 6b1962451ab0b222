//! One run: two shards, whose requests are delayed and reordered, and the invariants after their blocks.

use std::collections::{BTreeMap, BTreeSet};

use cairn_ledger::{
    class::Power,
    erasure::Target,
    ids::{OutputReference, TransactionId},
    link::{Link, Notice, voucher_id},
    protocol::Protocol,
    register::Series,
    transaction::{Declaration, Parsed},
};
use cairn_testing::Random;
use serde_json::Value;

use super::{
    classes::{ISSUER, Kind},
    clients::Client,
    deed::{self, About, Asset, Deed, Draft, End, Intent, Owner, Shares, Transfer},
    model::{Model, is_refund},
};
use crate::{
    first_half, is_earlier,
    moves::ledger::{Ledger, OK, parsed},
};

const STEPS: usize = 800;

/// The most blocks by which the state of a client is behind.
const LAG: usize = 3;

enum Request {
    /// A deed or a group, which the model judges.
    Client(Vec<Intent>),
    /// The model believes the outcomes of an honest carrier, which the seeds of `moves` test.
    Carrier(Vec<Vec<u8>>),
}

impl Request {
    fn transactions(&self) -> Vec<&[u8]> {
        match self {
            Self::Client(all) => all.iter().map(|it| &it.bytes[..]).collect(),
            Self::Carrier(all) => all.iter().map(|it| &it[..]).collect(),
        }
    }
}

struct Shard {
    ledger: Ledger,
    model: Model,
    /// The model after each of its last blocks.
    recent: Vec<Model>,
    pending: Vec<Request>,
    /// The decided transactions of clients that no erasure has named.
    targets: Vec<Target>,
}

/// Shares between the shards.
struct Move {
    /// The id of their asset on the first shard.
    home: TransactionId,
    asset: Asset,
    arrival: Shares,
    refund: Shares,
}

struct World {
    shards: [Shard; 2],
    random: Random,
    events: Vec<String>,
    requests: u64,
    /// By their locks.
    moves: BTreeMap<TransactionId, Move>,
    /// The shares of each asset that are issued and not retired.
    supply: BTreeMap<TransactionId, u64>,
    /// The committed updates of each record.
    updates: BTreeMap<TransactionId, u32>,
}

/// Runs a seed. Returns its events, the codes of its refusals, and the objections that alone stopped a request.
pub(crate) fn run(seed: u64) -> Vec<String> {
    let mut world = World::new(seed);
    for step in 1..=STEPS {
        world.step();
        if step % (STEPS / 2) == 0 {
            world.check();
            [0, 1].into_iter().for_each(|at| world.erase_and_restart(at));
        }
    }
    world.finish();
    world.events
}

impl World {
    /// Each class has an asset of version 1, and then gets further powers.
    fn new(seed: u64) -> Self {
        let protocol = if is_earlier(seed) { Protocol::V4 } else { Protocol::NEWEST };
        let is_living = protocol.has_living_registers();
        let [mut first, mut second] = [0, 1].map(|number| Ledger::of_protocol(protocol, number, 1));
        first.elect(&Link { shard: true, ..second.as_link(1) });
        second.elect(&Link { shard: true, classes: true, ..first.as_link(1) });
        let shards = [first, second].map(|ledger| {
            let (recent, pending, targets) = Default::default();
            let mut model = Model::default();
            model.is_living = is_living;
            Shard { ledger, model, recent, pending, targets }
        });
        let (events, moves, supply, updates) = Default::default();
        let mut world = Self {
            shards,
            random: Random::new(first_half(seed)),
            events,
            requests: 0,
            moves,
            supply,
            updates,
        };
        for version in [1, 2] {
            for kind in Kind::ALL {
                world.send(
                    0,
                    vec![(ISSUER, Deed::Version { kind, version, is_living, consent: None })],
                );
            }
            world.decide_all(0);
            for kind in Kind::ALL {
                let draft =
                    Client { seen: &world.shards[0].model, random: &mut world.random }.create(kind);
                world.send(0, vec![draft]);
            }
            world.decide_all(0);
            world.carry(1);
            world.decide_all(1);
        }
        world
    }

    fn step(&mut self) {
        let at = usize::from(self.random.permille(250));
        match self.random.below(100) {
            0..4 => {
                let either = self.random.pick(&[0, 1, 1]);
                self.carry(either);
            }
            4..22 => self.decide_some(at),
            _ => {
                let recent = &self.shards[at].recent;
                let lag = self.random.pick(&[0, 0, 0, 0, 1, LAG]).min(recent.len() - 1);
                let mut client =
                    Client { seen: &recent[recent.len() - 1 - lag], random: &mut self.random };
                if let Some(drafts) = client.request(at == 0) {
                    self.send(at, drafts);
                }
            }
        }
    }

    fn send(&mut self, at: usize, drafts: Vec<Draft>) {
        self.requests += 1;
        let chains = [at, 1 - at].map(|it| self.shards[it].ledger.chain());
        self.shards[at].pending.push(Request::Client(deed::sign(drafts, chains, self.requests)));
    }

    fn carry(&mut self, to: usize) {
        let [here, there] = self.shards.get_disjoint_mut([to, 1 - to]).unwrap();
        let plan = here.ledger.plan(there.ledger.chain(), &there.ledger.evidence, [true, false]);
        here.pending.push(Request::Carrier(plan.transactions));
    }

    fn decide_some(&mut self, at: usize) {
        // Times on a coarse grid often equal a deadline. The clocks drift apart, and sometimes go back.
        for Shard { ledger, .. } in &mut self.shards {
            ledger.clock_ms = ledger.clock_ms + 250 * self.random.below(6) - 250;
        }
        let mut block = Vec::new();
        for request in std::mem::take(&mut self.shards[at].pending) {
            match self.random.below(10) {
                0 => self.shards[at].pending.push(request),
                1..4 => block.insert(0, request),
                _ => block.push(request),
            }
        }
        self.decide(at, &block);
    }

    fn decide_all(&mut self, at: usize) {
        let block = std::mem::take(&mut self.shards[at].pending);
        self.decide(at, &block);
    }

    fn decide(&mut self, at: usize, block: &[Request]) {
        let body: Vec<_> = block.iter().flat_map(Request::transactions).collect();
        if body.is_empty() {
            return;
        }
        let shard = &mut self.shards[at];
        let mut codes = shard.ledger.decide(&body).into_iter();
        shard.model.time_ms = shard.ledger.tip.time_ms;
        for request in block {
            let codes: Vec<_> = codes.by_ref().take(request.transactions().len()).collect();
            match request {
                Request::Client(intents) => self.judge(at, intents, &codes),
                Request::Carrier(all) => {
                    for (bytes, _) in all.iter().zip(codes).filter(|(_, code)| *code == OK) {
                        self.note_carried(at, &parsed(bytes));
                    }
                }
            }
        }
        let Shard { model, recent, .. } = &mut self.shards[at];
        let plates: Vec<_> = model.records.values().filter_map(|it| it.plate()).collect();
        assert_eq!(
            BTreeSet::from_iter(&plates).len(),
            plates.len(),
            "no two records have one plate"
        );
        recent.push(model.clone());
        recent.drain(..recent.len().saturating_sub(LAG + 1));
    }

    /// A request is committed if and only if the model has no objection. Each refusal names one of them.
    fn judge(&mut self, at: usize, intents: &[Intent], codes: &[&str]) {
        let Shard { model, targets, .. } = &mut self.shards[at];
        let each: Vec<_> = intents.iter().map(|it| model.objections(it, intents)).collect();
        let all: BTreeSet<_> = each.iter().flatten().collect();
        for (index, (Intent { signer, deed, id, .. }, code)) in
            intents.iter().zip(codes).enumerate()
        {
            let is_right = match *code {
                OK => all.is_empty(),
                "GROUP_REFUSED" => {
                    each.iter().enumerate().any(|(other, it)| other != index && !it.is_empty())
                }
                code => each[index].iter().any(|it| it.code() == code),
            };
            assert!(
                is_right,
                "{code}, and the model objects {each:?}: member {index} by {signer}: {deed:?}"
            );
            let asset = match deed {
                Deed::Issue { id, .. } | Deed::Transfer(Transfer { id, .. }) => *id,
                Deed::Version { .. } => continue,
                _ => *id,
            };
            targets.push(Target::new(asset, *id));
        }
        if all.is_empty() {
            self.events
                .extend(intents.iter().flat_map(|it| events(model, it, intents)).map(String::from));
            intents.iter().for_each(|it| self.apply(at, it));
        } else {
            self.events.extend(codes.iter().map(|it| it.to_string()));
            self.events.extend(all.first().filter(|_| all.len() == 1).map(|it| format!("{it:?}")));
        }
    }

    fn apply(&mut self, at: usize, intent: &Intent) {
        self.shards[at].model.apply(intent);
        match &intent.deed {
            Deed::Create { to, .. } => _ = self.supply.insert(intent.id, to.amount),
            Deed::Issue { id, to, .. } => *self.supply.get_mut(id).unwrap() += to.amount,
            Deed::Transfer(Transfer { id, asset, outputs, end, revision, .. }) => {
                let home = asset.home.unwrap_or(*id);
                let first = outputs[0];
                if let Some(document) = revision.and_then(|it| it.document) {
                    let updates = self.updates.entry(*id).or_default();
                    *updates += 1;
                    assert_eq!(document.count, *updates, "no update is lost");
                }
                if *end == End::Retired {
                    *self.supply.get_mut(&home).unwrap() -= first.amount;
                } else if *end != End::Stays {
                    let asset = *asset;
                    let refund = Shares::of(intent.signer, first.amount);
                    self.moves.insert(intent.id, Move { home, asset, arrival: first, refund });
                    let voucher = self.id_on(1, home);
                    self.shards[1].model.awaited.insert(voucher, asset.kind);
                }
            }
            Deed::Version { .. } | Deed::Freeze { .. } | Deed::Handover { .. } => {}
        }
    }

    fn id_on(&self, at: usize, home: TransactionId) -> TransactionId {
        if at == 0 { home } else { voucher_id(self.shards[0].ledger.chain(), home) }
    }

    fn note_carried(&mut self, at: usize, committed: &Parsed) {
        if let Some(Declaration::Delivery(delivery)) = committed.declaration() {
            for notice in delivery.notices() {
                let Notice::Class(text) = notice else { continue };
                let class: Value = serde_json::from_slice(text).unwrap();
                let kind = Kind::ALL.into_iter().find(|it| class["name"] == it.name()).unwrap();
                *self.shards[at].model.versions.entry(kind).or_default() += 1;
            }
        }
        let Some(record) = committed.payout().map(|it| &it.record) else { return };
        let Move { home, asset, arrival, refund } =
            self.moves.remove(&record.lock).expect("a move is paid once");
        let id = self.id_on(at, home);
        let Shard { ledger, model, .. } = &mut self.shards[at];
        let (shares, event) = if record.to == ledger.chain() {
            (arrival, ["return", "arrival"][at])
        } else {
            (refund, "move-refunded")
        };
        model.awaited.remove(&id);
        model.assets.entry(id).or_insert(Asset { home: Some(home), ..asset });
        model
            .outputs
            .insert(OutputReference { transaction: committed.id(), index: 0 }, (id, shares));
        self.events.push(event.to_owned());
    }

    /// Compares the ledgers with the models, and counts all shares.
    fn check(&self) {
        for (home, supply) in &self.supply {
            let under_way = self.moves.values().filter(|it| it.home == *home);
            let mut all: u64 = under_way.map(|it| it.arrival.amount).sum();
            for (at, Shard { ledger, model, .. }) in self.shards.iter().enumerate() {
                let id = self.id_on(at, *home);
                if model.assets.contains_key(&id) {
                    let own = model.outputs.iter().filter(|(_, (asset, _))| *asset == id);
                    let outputs = ledger.outputs(id);
                    assert_eq!(outputs, Vec::from_iter(own.map(|(at, (_, it))| (*at, it.amount))));
                    all += outputs.iter().map(|(_, amount)| amount).sum::<u64>();
                }
            }
            assert_eq!(all, *supply, "shares are conserved");
        }
        let Shard { ledger, model, .. } = &self.shards[0];
        let length = |series| ledger.read(|it, view| it.length(view, series));
        for (id, last) in &model.records {
            assert_eq!(length(Series::Revisions(*id)), last.number);
        }
        for (id, (number, _)) in &model.custody {
            assert_eq!(length(Series::Handovers(*id)), *number);
        }
    }

    /// Erases about half of what clients have sent, and goes on from a snapshot of the state.
    fn erase_and_restart(&mut self, at: usize) {
        let Shard { ledger, targets, .. } = &mut self.shards[at];
        let chosen = targets.extract_if(.., |_| self.random.permille(500)).collect();
        self.events.extend(ledger.erase(chosen).into_iter().map(str::to_owned));
        ledger.restart();
        self.events.push("restart".to_owned());
    }

    /// Honest carriers end every move. A replay of the blocks, with their erased transactions, gives the same state.
    fn finish(&mut self) {
        for at in [0, 1, 0, 1, 0, 1, 0, 1] {
            self.decide_all(at);
            self.carry(at);
            self.decide_all(at);
        }
        assert!(self.moves.is_empty(), "every move ends");
        self.check();
        self.shards.iter().for_each(|it| it.ledger.audit());
    }
}

/// What a committed member of a request is, in the state before it.
fn events(model: &Model, intent: &Intent, request: &[Intent]) -> Vec<&'static str> {
    let revision = intent.deed.revision();
    let is_group = request.len() > 1;
    let takes = |it: &Intent| it.deed.revision().is_some_and(|it| it.claim > 1);
    let mut all = match &intent.deed {
        Deed::Version { .. } => vec![("version", true)],
        Deed::Create { parents, .. } => {
            vec![("asset", true), ("record", revision.is_some()), ("part", !parents.is_empty())]
        }
        Deed::Issue { .. } => vec![("issue", true)],
        Deed::Freeze { about, number, .. } => {
            let is_early = matches!(about, About::Asset(id) if !model.assets.contains_key(id));
            vec![(["thaw", "freeze"][*number as usize % 2], true), ("early-freeze", is_early)]
        }
        Deed::Handover { owned_in, .. } => {
            vec![("handover", true), ("handover-by-custodian", owned_in.is_none())]
        }
        Deed::Transfer(it) => {
            let is_escrow = |it: &Shares| matches!(it.owner, Owner::Escrow { .. });
            let is_expired = model.is_expired(&it.asset);
            let is_stopped = is_expired || model.has_frozen_input(it);
            let is_plain = it.act.is_none() && revision.is_none();
            let is_retired = it.end == End::Retired;
            let is_refund = is_refund(intent.signer, it);
            vec![
                ("transfer", is_plain),
                ("swap", is_plain && is_group && it.end == End::Stays),
                ("retirement", is_plain && is_retired),
                ("expired-retirement", is_plain && is_retired && is_expired),
                ("lock", matches!(it.end, End::Moved { .. })),
                ("escrow", is_escrow(&it.outputs[0])),
                (
                    "escrow-claimed",
                    is_plain
                        && matches!(it.inputs[0].1.owner, Owner::Escrow { receiver, .. } if receiver == intent.signer),
                ),
                ("escrow-refunded", is_refund),
                ("stopped-refund", is_refund && is_stopped),
                ("reassignment", it.act == Some(Power::Reassign)),
                ("withdrawal", it.act == Some(Power::Withdraw)),
                ("stopped-act", it.act.is_some() && is_stopped),
                (if is_retired { "deletion" } else { "update" }, revision.is_some()),
                (if is_retired { "editor-deletion" } else { "edit" }, it.is_edit),
                ("acceptance", it.acceptance.is_some()),
                ("later-version", revision.is_some() && it.named > it.asset.version),
                (
                    "kept-version",
                    model.is_living && revision.is_some() && it.named < model.version(Kind::Car),
                ),
                ("guarded-update", revision.is_some_and(|it| it.read.is_some())),
            ]
        }
    };
    all.push(("value-taken-again", takes(intent)));
    all.push(("values-exchanged", is_group && request.iter().all(takes)));
    all.into_iter().filter_map(|(event, holds)| holds.then_some(event)).collect()
}
