//! Founds the ledgers of a seed with its features, and runs its plan.

use std::{
    collections::{BTreeMap, BTreeSet},
    env, fs, panic,
    path::{Path, PathBuf},
    process,
    sync::Arc,
    time::Duration,
};

use cairn_client::{TransactionId, digest::Digest, keys::save};
use cairn_ledger::link::voucher_id;
use cairn_testing::{Random, files_below};
use parking_lot::Mutex;

use crate::{
    clients::{Clients, Kind, SUPPLY, create_for, key},
    faults::Ongoing,
    ledger::{Ledger, NEWEST, client_of},
    node::Node,
    plan::{
        BranchEnd, Fault, Feature, Home, Plan, Pruners, Round, Survivors, Threat, threat_named,
    },
    register::Register,
    servers::{WEBHOOK_SECRET, serve_webhook},
    story::{tell, tell_of, until, wait_ms},
};

/// The period of the class `note`.
pub(crate) const RETENTION_SECONDS: u64 = 30;

/// The variable with the name of a threat that takes the place of all rounds.
pub(crate) const ONLY_THREAT: &str = "CAIRN_NODE_THREAT";

/// The variable with the names of the only threats that stay in the rounds. The register is then left out, unless
/// it names `Signers`.
pub(crate) const KEPT_THREATS: &str = "CAIRN_NODE_KEPT_THREATS";

pub(crate) struct World {
    pub(crate) random: Random,
    features: BTreeSet<Feature>,
    pub(crate) pruners: Pruners,
    home: Home,
    pub(crate) survivors: Survivors,
    pub(crate) branch_end: BranchEnd,
    /// The asset of [`Threat::Gifts`].
    pub(crate) gifts: Option<TransactionId>,
    /// The digests that an auditor has kept.
    pub(crate) digests: Vec<Digest>,
    /// The ledger that the faults strike.
    pub(crate) north: Ledger,
    /// A ledger of one validator, with [`Feature::Link`].
    pub(crate) south: Option<Ledger>,
    /// The voting powers when all nodes were last well.
    pub(crate) powers: BTreeMap<String, u64>,
    pub(crate) clients: Clients,
    pub(crate) ongoing: Ongoing,
    /// The bodies that the webhook has got.
    pub(crate) events: Arc<Mutex<String>>,
    /// The height to which all validators were last restored.
    pub(crate) restored_to: Option<u64>,
    /// The number of blocks at the start of the chain that only change the federation.
    pub(crate) changes_at_start: u64,
}

pub(crate) fn run(seed: u64) {
    report_failures(seed.to_string());
    let mut random = Random::new(seed);
    let mut plan = Plan::draw(&mut random);
    let only = env::var(ONLY_THREAT).ok().map(|name| threat_named(&name));
    plan.features.extend((only == Some(Threat::ReplacedMachines)).then_some(Feature::Observer));
    if only.is_some() {
        plan.protocol = NEWEST;
    }
    let mut rounds = std::mem::take(&mut plan.rounds);
    if let Ok(kept) = env::var(KEPT_THREATS) {
        plan.features.retain(|it| *it != Feature::Register || kept.contains("Signers"));
        for round in &mut rounds {
            round.threats.retain(|threat| kept.contains(&format!("{threat:?}")));
        }
    }
    let mut world = World::found(plan, random);
    match only {
        Some(threat) => world.face(threat),
        None => rounds.into_iter().for_each(|round| world.play(round)),
    }
    world.check_promises();
    tell(format!("all promises hold at block {}", world.north.status().block));
}

/// Lets a failure on any thread end the run. Its logs are kept under this name.
pub(crate) fn report_failures(name: String) {
    panic::set_hook(Box::new(move |failure| {
        tell(format!("FAILED: {}", failure.payload_as_str().unwrap_or_default()));
        keep_logs(&name);
        process::exit(1);
    }));
}

/// Copies the logs out of the simulation, and prints their last warnings.
fn keep_logs(run: &str) {
    let kept = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("nodes/{run}"));
    let _ = fs::remove_dir_all(&kept);
    fs::create_dir_all(&kept).unwrap();
    for log in files_below(&env::temp_dir()).iter().filter(|it| it.ends_with("node.log")) {
        let name = log.parent().unwrap().file_name().unwrap();
        let text = fs::read_to_string(log).unwrap();
        let notable = text.lines().filter(|it| !it.contains(" INFO ")).collect::<Vec<_>>();
        for line in &notable[notable.len().saturating_sub(3)..] {
            println!("{}: {line}", name.display());
        }
        fs::write(kept.join(name).with_extension("log"), text).unwrap();
    }
    println!("the logs are in {}", kept.display());
}

impl World {
    fn found(plan: Plan, random: Random) -> Self {
        let Plan { protocol, early_faults, features, pruners, home, survivors, branch_end, .. } =
            plan;
        let has = |feature| features.contains(&feature);
        let powers = if has(Feature::UnequalPowers) { [3, 4, 3, 3] } else { [1; 4] };
        let founders: Vec<_> = ["alice", "bob", "carol", "dave"].into_iter().zip(powers).collect();
        let north = Ledger::of_protocol(
            "north",
            10_000,
            if has(Feature::Upgrade) { 2 } else { protocol },
            &founders,
        );
        let delay = Duration::from_micros(if has(Feature::Distance) { 15_000 } else { 500 });
        cairn_simulator::Fault::Delay(delay).inject();
        features.iter().for_each(|feature| tell_of(feature, ""));
        let (powers, clients, ongoing, events) = Default::default();
        let mut world = Self {
            random,
            features,
            pruners,
            home,
            survivors,
            branch_end,
            gifts: None,
            digests: Vec::new(),
            north,
            south: None,
            powers,
            clients,
            ongoing,
            events,
            restored_to: None,
            changes_at_start: 0,
        };
        if world.has(Feature::Upgrade) {
            world.leave_protocol_2(protocol, &early_faults);
        }
        for at in 0..world.north.nodes.len() {
            world.configure(at);
            world.north.nodes[at].kill();
            world.north.nodes[at].start();
        }
        world.settle();
        world.start_services(protocol);
        if protocol == NEWEST {
            world.start_clients();
        }
        world
    }

    pub(crate) fn has(&self, feature: Feature) -> bool {
        self.features.contains(&feature)
    }

    /// Gives a node the settings of the features.
    pub(crate) fn configure(&mut self, at: usize) {
        let node = &self.north.nodes[at];
        if self.has(Feature::DirectOrder) && !node.is_observer {
            node.set("order", "direct");
        }
        let chance = match self.pruners {
            _ if node.is_observer => 300,
            Pruners::AtRandom => 600,
            Pruners::AllButOne if at == 0 => 0,
            Pruners::All | Pruners::AllButOne => 1000,
        };
        if self.has(Feature::Pruning) && self.random.permille(chance) {
            tell(format!("{} prunes", node.name));
            node.set("retention.size", "1 KB");
            node.set("retention.backup", "../backup");
        }
        if self.random.permille(500) {
            node.set("join.min_outputs", 1);
        }
    }

    fn start_services(&mut self, protocol: u16) {
        if self.has(Feature::Observer) {
            let observer = self.north.new_node("auditor", true);
            self.north.run(&format!("observer init auditor --base-port {}", observer.port()));
            let key = cairn_keys::read(&observer.directory.join("observer.key")).unwrap().public();
            if protocol == NEWEST {
                self.north.run(&format!("observer admit auditor {key} --key alice/member.key"));
            } else {
                self.admit_before_upgrade("auditor", key);
            }
            self.changes_at_start = u64::from(!self.has(Feature::Upgrade));
            *self.clients.shared.observer.lock() = Some(client_of([observer.url()]));
            self.north.nodes.push(observer);
            self.configure(self.north.nodes.len() - 1);
        }
        if self.has(Feature::Sink) {
            self.start_sink();
        }
        if self.has(Feature::Link) {
            self.south = Some(Ledger::of_protocol(
                "south",
                11_000,
                self.north.status().protocol,
                &[("sam", 1)],
            ));
        }
        self.settle();
        if self.has(Feature::Link) {
            if self.random.permille(500) { self.link_shards() } else { self.link_by_vote() }
        }
    }

    fn both_ways(&self) -> [(&Ledger, &Ledger); 2] {
        let south = self.south.as_ref().unwrap();
        [(&self.north, south), (south, &self.north)]
    }

    fn link_by_vote(&self) {
        for (ledger, other) in self.both_ways() {
            let urls: String =
                other.validators().map(|it| format!(" --other-url {}", it.url())).collect();
            let name = other.name;
            let trust = self.trust_file(other);
            ledger.each_member_runs(&format!(
                "link vote {name} --other-trust {}{urls}",
                trust.display()
            ));
        }
    }

    /// North is the first shard. The validators vote by their files.
    fn link_shards(&self) {
        tell("north and south are shards");
        for (ledger, other) in self.both_ways() {
            let name = other.name;
            let chain = other.genesis().chain();
            let is_first = other.name == "north";
            let urls: Vec<_> = other.validators().map(Node::url).collect();
            let text = format!(
                "[links.{name}]\nchain = \"{chain}\"\nurls = {urls:?}\nshard = true\nclasses = {is_first}\n"
            );
            fs::write(ledger.directory.join("links.toml"), text).unwrap();
        }
        for (ledger, other) in self.both_ways() {
            ledger.run(&format!("link show {}", other.name));
        }
    }

    /// A trust file with the recoveries of a ledger, and its last block as the checkpoint.
    pub(crate) fn trust_file(&self, ledger: &Ledger) -> PathBuf {
        let path = ledger.directory.join("trust.json");
        let status = ledger.status();
        if status.height == 0 {
            return ledger.directory.join("genesis.json");
        }
        let client = client_of(ledger.urls());
        let text = until(60, "there is a trust file", || {
            client
                .get(&format!("/api/v2/trust?checkpoint={}", status.height))
                .and_then(|it| it.success())
                .map_err(|it| it.to_string())
        });
        fs::write(&path, text.body).unwrap();
        path
    }

    /// The observer runs the sink, or else the last validator. Its position outlives the node's volume.
    fn start_sink(&mut self) {
        let endpoint = serve_webhook(Arc::clone(&self.events));
        let node = self.north.nodes.last_mut().unwrap();
        fs::write(node.directory.join("secret"), WEBHOOK_SECRET).unwrap();
        for (field, value) in
            [("endpoint", &*endpoint), ("secret_file", "secret"), ("state_dir", "sink")]
        {
            node.set(&format!("sinks.webhook.shop.{field}"), value);
        }
        node.kill();
    }

    pub(crate) fn start_clients(&mut self) {
        let client = client_of(self.north.urls());
        save(self.north.directory.join("shop.key"), &key(0)).unwrap();
        let coin = create_for(&client, 1, "coin");
        let balances = [(1, SUPPLY), (2, 0), (3, 0)]
            .map(|(owner, amount)| ((coin, key(owner).public()), amount));
        self.clients.shared.record.lock().balances.extend(balances);
        let mut kinds = vec![Kind::Payer(coin)];
        if self.has(Feature::Erasure) {
            self.north.run("class create order --erasable-by issuer --key shop.key");
            kinds.push(Kind::Eraser(None));
        }
        if self.has(Feature::Expiry) {
            self.north
                .run(&format!("class create note --retention {RETENTION_SECONDS}s --key shop.key"));
            kinds.push(Kind::NoteWriter);
        }
        if self.has(Feature::Swaps) {
            kinds.push(Kind::Swapper([
                create_for(&client, 1, "gold"),
                create_for(&client, 2, "silver"),
            ]));
        }
        if self.has(Feature::Register) {
            let register = Register::open(&self.north, &client);
            kinds.extend([Kind::Clerk(register), Kind::Clerk(register), Kind::Regulator(register)]);
        }
        if let Some(south) = &self.south {
            let home = if self.home == Home::South { south } else { &self.north };
            let asset = create_for(&client_of(home.urls()), 1, "energy");
            let mut ids = [asset, voucher_id(home.genesis().chain(), asset)];
            ids.rotate_left(usize::from(home.name == "south"));
            kinds.push(Kind::Mover { ids, south: client_of(south.urls()) });
        }
        for kind in kinds {
            let mut urls = self.north.urls();
            urls.rotate_left(self.random.below(4) as usize);
            self.clients.start(kind, client_of(urls), self.random.number());
        }
        wait_ms(4000);
        if self.has(Feature::Pruning) {
            self.north.back_up();
        }
    }

    fn play(&mut self, Round { faults, procedure, overlaps, threats }: Round) {
        if !overlaps {
            // During a procedure, the validators may have different chains.
            let isolates = faults.contains(&Fault::Isolation);
            self.strike_and(&faults, if isolates { Self::no_read_is_old } else { |_| () });
            self.settle();
        }
        self.perform(procedure, if overlaps { &faults } else { &[] });
        self.settle();
        threats.into_iter().for_each(|threat| self.face(threat));
        assert_eq!(self.north.status().protocol, NEWEST, "the protocol after a round");
        self.keep_digest();
        // Pruning validators rely on regular backups.
        if self.has(Feature::Pruning) && self.random.permille(500) {
            self.north.back_up();
        }
    }

    pub(crate) fn all_nodes(&self) -> impl Iterator<Item = &Node> {
        let ledgers = [&self.north].into_iter().chain(&self.south);
        ledgers.flat_map(|ledger| ledger.nodes.iter().chain(&ledger.former))
    }
}
