//! Command line flags of the benchmark, and the plan that they result in.

use std::{path::PathBuf, time::Duration};

use cairn_ledger::limits::VALIDATORS_MAX;
use clap::{Parser, ValueEnum};

use crate::{
    federation::Kinds,
    links::{self, Case},
    workload::{Size, Workload},
};

const EXAMPLES: &str = "\
Workloads:
  W1  CREATEs                    W4  W3 with 1 % spent twice and 1 % badly signed
  W2  half CREATE, half TRANSFER W5  TRANSFERs of four inputs, four signatures
  W3  TRANSFERs                  W6  one asset that is transferred again and again
  W7  payments with change among 100000 keys; with --transactions also reads of balances

Cases of --links (a MEMBER is a number from 0, leader for the leader of the log, or follower for the
next validator; with --order direct they are 0 and 1):
  sites                 four validators in Oregon, Iowa, Belgium and Taiwan
  rtt:MS                the same round trip between all validators
  slow:MEMBER:MBIT      all links of one validator share so many Mbit/s; slow is slow:leader:2
  cut:MEMBER:MEMBER     a link delivers nothing and stays open; cut is cut:leader:follower
  closed:MEMBER:MEMBER  a link is closed; closed is closed:leader:follower
  dead:MEMBER           one validator is killed; dead is dead:leader
  drop, drop:follower   the leader drops the batches of all members, or of one
  delay:MS, delay:MS:follower   it delays them

Examples:
  cairn-bench                                       W1 and W3, 1 and 100 a request, some minutes
  cairn-bench --smoke                               everything, tiny: two minutes at most
  cairn-bench --full --report target/bench          everything: half an hour at most; raw data and plots
  cairn-bench --workload W3,W5 --per-request 100 --loads '' --live-outputs 1000000
  cairn-bench --cairn ./new --against ./old --rounds 5 --workload W3 --per-request 100
  cairn-bench --against ./old --against-defaults --search one --order direct
  cairn-bench --against ./old --transactions 250000 --workload W3,W7 --per-request 100 --loads ''
  cairn-bench --library 40000                       what an application gets from one key
  cairn-bench --memory 5000,100000
  cairn-bench --shards 1,2,4 --rounds 3             as root
  cairn-bench --erase 1000000
  cairn-bench --prune 2000000 --validators 2
  cairn-bench --prune 2000000 --validators 1 --against ./old
  cairn-bench --restore 5000000 --pd 127.0.0.1:23790
  cairn-bench --large-ledger 120000,12000000 --keep-ledgers /mnt/ledgers --against ./old
  cairn-bench --signers 1 --per-request 100         one key signs everything
  cairn-bench --grow validators,payload --workload ''
  cairn-bench --links sites,rtt:30,slow,cut,dead,drop --workload W1 --per-request 100
  cairn-bench --links sites --order direct --workload ''    only the lone clients
  cairn-bench --observers 3 --workload W1 --rounds 3
  cairn-bench --output json | jq '.runs[].windows[] | [.workload, .per_request, .rate, .latency.p99_ms]'

What is reported: a transaction counts when its answer is committed; latency is measured from the
moment that a request was due; a window is measured again if the host took more than 3 % of a core's
time, or if the cores became faster or slower. Ratios can be compared between machines, absolute
figures cannot.

Exit status: 0 everything was measured and every check passed; 1 something failed; 2 a flag is invalid;
130 interrupted (validators and data are removed).";

/// Measures federations of real validators on this machine.
#[derive(Parser, Clone, Debug)]
#[command(name = "cairn-bench", version, after_help = EXAMPLES)]
pub(crate) struct Flags {
    /// The cairn program to measure.
    #[arg(long, default_value = "target/release/cairn", value_name = "PROGRAM")]
    pub(crate) cairn: PathBuf,
    /// A second cairn program to compare it with. Both are measured in turn, and the ratio is
    /// reported.
    #[arg(long, value_name = "PROGRAM")]
    pub(crate) against: Option<PathBuf>,
    /// How often each of the two is measured.
    #[arg(long, default_value_t = 5)]
    pub(crate) rounds: usize,
    /// Measures everything with small sizes, in two minutes at most: to check that the benchmark
    /// works.
    #[arg(long, conflicts_with = "full")]
    pub(crate) smoke: bool,
    /// Measures all workloads, growth curves and peers, in half an hour at most.
    #[arg(long)]
    pub(crate) full: bool,
    /// Workloads, separated by commas [default: W1,W3; all with --smoke or --full].
    #[arg(long, value_name = "W1,...")]
    workload: Option<String>,
    /// Transactions in a request, separated by commas [default: 1,100; 1,10,100 with --full].
    #[arg(long, value_name = "N,...")]
    per_request: Option<String>,
    /// Load, in percent of the maximum rate, at which latency is measured, with one transaction in
    /// each request (or as few as there are) [default: 25,50,80; 50 with --against].
    #[arg(long, value_name = "PERCENT,...")]
    loads: Option<String>,
    /// Growth curves to measure: ledger, validators, payload, connections; outputs compares 100000
    /// live outputs with --live-outputs.
    #[arg(long, value_name = "WHAT,...")]
    grow: Option<String>,
    /// Transactions of the largest ledger on its growth curve [default: 100000; 1000000 with --full].
    #[arg(long, value_name = "N")]
    grow_ledger: Option<usize>,
    /// Approximate length of a window in seconds [default: 5; 1 with --smoke, 8 with --full, 10 with --shards].
    #[arg(long)]
    seconds: Option<f64>,
    /// Measures nothing but windows of so many transactions, each in a new federation and until its indexes
    /// have caught up: processor time, threads, bytes and receipts. Prints a line of JSON for each window.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(100..=2_000_000))]
    #[arg(conflicts_with_all = ["seconds", "minutes", "against_defaults", "smoke", "full", "grow", "faults", "join", "peers", "links", "observers", "memory", "report", "erase", "prune", "shards", "restore"])]
    pub(crate) transactions: Option<u32>,
    /// Starts no federation, and sends those transactions to the validators with these API addresses.
    #[arg(long, value_name = "HOST:PORT,...", value_delimiter = ',', requires = "transactions")]
    #[arg(conflicts_with_all = ["against", "large_ledger", "validators", "store", "order"])]
    pub(crate) send: Vec<String>,
    /// No window is started after this many minutes [default: 2 with --smoke, 30 otherwise].
    #[arg(long)]
    minutes: Option<f64>,
    /// How often a disturbed window is measured again.
    #[arg(long, default_value_t = 2)]
    pub(crate) again: usize,
    /// Also measures latency with one validator killed, and while the leader of the log changes.
    #[arg(long)]
    faults: bool,
    /// Measures nothing but how long a validator takes to join a ledger of so many outputs: from a
    /// snapshot, and by executing all blocks.
    #[arg(long, value_name = "OUTPUTS")]
    pub(crate) join: Option<usize>,
    /// Outputs of each CREATE of that ledger, or of the ledger of --memory.
    #[arg(long, default_value_t = 1, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=200))]
    pub(crate) outputs_each: u8,
    /// Measures nothing but these cases of bad links or members, each against the same federation
    /// without the case.
    #[arg(long, value_name = "CASE,...")]
    #[arg(conflicts_with_all = ["against", "smoke", "full", "loads", "grow", "faults", "join", "peers"])]
    links: Option<String>,
    /// Measures nothing but what so many observers cost, and who sends their blocks.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=32))]
    #[arg(conflicts_with_all = ["against", "smoke", "full", "loads", "grow", "faults", "join", "peers", "links", "report"])]
    pub(crate) observers: Option<u16>,
    /// Measures nothing but payments of one key through the Rust library, with 1 and 64 callers: of a new key, and
    /// of one that has made so many before.
    #[arg(long, value_name = "PAYMENTS")]
    #[arg(conflicts_with_all = ["against", "smoke", "full", "grow", "faults", "join", "peers", "links", "observers", "memory", "report", "erase", "prune", "shards", "restore", "transactions", "workload", "per_request", "loads"])]
    pub(crate) library: Option<usize>,
    /// Measures nothing but the erasure of every hundredth transaction in a ledger of so many: its time, and the
    /// rate of writes meanwhile.
    #[arg(long, value_name = "TRANSACTIONS")]
    #[arg(conflicts_with_all = ["against", "smoke", "full", "grow", "faults", "join", "peers", "links", "observers", "memory", "report", "prune"])]
    pub(crate) erase: Option<usize>,
    /// Measures nothing but the disks of a pruning and a full validator after so many transfers of 10000 assets.
    /// With --against, the first keeps its history in a backup, the second is of the other program, and the
    /// output is JSON.
    #[arg(long, value_name = "TRANSFERS")]
    #[arg(conflicts_with_all = ["against_defaults", "smoke", "full", "grow", "faults", "join", "peers", "links", "observers", "memory", "report"])]
    pub(crate) prune: Option<usize>,
    /// Measures nothing but the transfers of so many shards, without and with 5 % moves. Control groups hold each
    /// shard to the same share of the processor.
    #[arg(long, value_name = "N,...", value_delimiter = ',', value_parser = clap::value_parser!(u16).range(1..=16))]
    #[arg(conflicts_with_all = ["against", "smoke", "full", "grow", "faults", "join", "peers", "links", "observers", "memory", "report", "erase", "prune", "workload", "per_request", "loads"])]
    pub(crate) shards: Vec<u16>,
    /// That share, in cores [default: four fifths of the machine, divided by the most shards].
    #[arg(long, value_name = "CORES", requires = "shards")]
    pub(crate) shard_cores: Option<f64>,
    /// Measures nothing but time and peak memory of verifying and restoring a backup of so many transactions;
    /// with --pd also into TiKV. --live-outputs is 100000 by default.
    #[arg(long, value_name = "TRANSACTIONS")]
    #[arg(conflicts_with_all = ["against", "smoke", "full", "grow", "faults", "join", "peers", "links", "observers", "memory", "report", "erase", "prune"])]
    pub(crate) restore: Option<usize>,
    /// Measures nothing but one validator on generated ledgers of so many transactions, with a cold page cache: its
    /// start, and transfers of old outputs (4000, or --transactions). It counts all reads of the ledgers' device.
    #[arg(long, value_name = "N,...", value_delimiter = ',', value_parser = clap::value_parser!(u64).range(100..=10_000_000_000))]
    #[arg(conflicts_with_all = ["against_defaults", "smoke", "full", "grow", "faults", "join", "peers", "links", "observers", "memory", "report", "erase", "prune", "shards", "restore", "library", "signers", "validators", "store", "order"])]
    pub(crate) large_ledger: Vec<u64>,
    /// Keeps those ledgers in this directory, so that each is generated only once.
    #[arg(long, value_name = "DIR", requires = "large_ledger")]
    pub(crate) keep_ledgers: Option<PathBuf>,
    /// A further line of cairn.toml for --cairn on those ledgers. It may be repeated.
    #[arg(long, value_name = "LINE", requires = "large_ledger")]
    pub(crate) setting: Vec<String>,
    /// Measures only the reads for a snapshot of each of those ledgers, for about so long at most, with the store that
    /// this program is built with. Prints a line of JSON for each ledger.
    #[arg(long, value_name = "SECONDS", requires = "large_ledger", conflicts_with_all = ["against", "setting"])]
    pub(crate) snapshot_seconds: Option<u64>,
    /// Number of validators.
    #[arg(long, default_value_t = 4)]
    pub(crate) validators: u16,
    /// Outputs that exist, at least, before each window of TRANSFERs; the spent ones are spread
    /// over all of them.
    #[arg(long, default_value_t = 0, value_name = "N")]
    pub(crate) live_outputs: usize,
    /// Keys that sign and own outputs, in turns: 1 is like an import; 100000 are more than a
    /// validator caches.
    #[arg(long, default_value_t = crate::corpus::SIGNERS, value_name = "N")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub(crate) signers: u32,
    /// Bytes of payload in each CREATE.
    #[arg(long, default_value_t = 765, value_name = "BYTES")]
    payload: usize,
    /// Bytes of a TRANSFER.
    #[arg(long, default_value_t = 1100, value_name = "BYTES")]
    transfer_bytes: usize,
    /// Connections for requests with many transactions.
    #[arg(long, default_value_t = 32, value_name = "N")]
    connections: usize,
    /// Connections for requests with one transaction.
    #[arg(long, default_value_t = 256, value_name = "N")]
    single_connections: usize,
    /// Where the ordered log is: raft or tikv; direct has no log.
    #[arg(long, default_value = "raft", value_parser = ["raft", "tikv", "direct"])]
    order: String,
    /// Which validators keep the search index.
    #[arg(long, default_value = "all", value_parser = ["all", "one"])]
    search: String,
    /// --order and --search apply only to --cairn: the other program runs with its defaults.
    #[arg(long, requires = "against")]
    pub(crate) against_defaults: bool,
    /// Measures nothing but the memory of validators when their ledger has so many CREATEs.
    #[arg(long, value_name = "N,...", value_delimiter = ',')]
    #[arg(conflicts_with_all = ["against", "smoke", "full", "grow", "faults", "join", "peers", "links", "observers", "report"])]
    pub(crate) memory: Vec<usize>,
    /// Where blocks are stored: embedded or tikv.
    #[arg(long, default_value = "embedded", value_parser = ["embedded", "tikv"])]
    store: String,
    /// Endpoint of PD of the TiKV cluster for them (`make tikv` starts one).
    #[arg(long, value_name = "HOST:PORT")]
    pd: Option<String>,
    /// First port.
    #[arg(long, default_value_t = 29_984, value_name = "PORT")]
    pub(crate) base_port: u16,
    /// Data directory of the validators: a new one, removed at the end [default: a temporary one].
    #[arg(long, value_name = "DIR")]
    pub(crate) data: Option<PathBuf>,
    /// Also measures other systems with e2e/bench/peers/run.sh, if it exists.
    #[arg(long)]
    peers: bool,
    /// Output for people (table) or for programs (json).
    #[arg(long, default_value = "table")]
    pub(crate) output: Output,
    /// Writes raw data (report.json) and plots (SVG) into this directory.
    #[arg(long, value_name = "FOLDER")]
    pub(crate) report: Option<PathBuf>,
}

/// Output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Output {
    /// For people.
    Table,
    /// For programs: one JSON value.
    Json,
}

/// The quantity that grows along a growth curve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Grow {
    /// Transactions in the ledger of one validator.
    Ledger,
    /// The number of validators.
    Validators,
    /// Bytes in each transaction.
    Payload,
    /// The number of client connections.
    Connections,
    /// Unspent outputs.
    Outputs,
}

impl Grow {
    const ALL: [(&str, Self); 5] = [
        ("ledger", Self::Ledger),
        ("validators", Self::Validators),
        ("payload", Self::Payload),
        ("connections", Self::Connections),
        ("outputs", Self::Outputs),
    ];

    /// Its name.
    pub(crate) fn name(self) -> &'static str {
        Self::ALL.iter().find(|(_, one)| *one == self).map_or("", |(name, _)| name)
    }
}

/// What is measured, with all defaults filled in.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    /// Workloads.
    pub(crate) workloads: Vec<Workload>,
    /// Transactions in a request.
    pub(crate) per_request: Vec<usize>,
    /// Shares of the maximum rate, between 0 and 1.
    pub(crate) loads: Vec<f64>,
    /// Growth curves.
    pub(crate) grow: Vec<Grow>,
    /// Transactions of the largest ledger on its growth curve.
    pub(crate) grow_ledger: usize,
    /// Approximate length of a window, in seconds.
    pub(crate) seconds: f64,
    /// Whether the closed loop of each row is measured only by its first, short window.
    pub(crate) first_look_only: bool,
    /// No window is started after this time.
    pub(crate) time: Duration,
    /// How often a disturbed window is measured again.
    pub(crate) again: usize,
    /// Whether latency is measured under faults.
    pub(crate) faults: bool,
    /// Whether peers are measured.
    pub(crate) peers: bool,
    /// Cases of bad links or members.
    pub(crate) links: Vec<Case>,
    /// How the federation is set up.
    pub(crate) kinds: Kinds,
    /// Sizes that are the same in all windows.
    size: Size,
    connections: usize,
    single_connections: usize,
}

impl Flags {
    /// Selects one of three values by mode.
    fn by_mode<T>(&self, usual: T, smoke: T, full: T) -> T {
        match (self.smoke, self.full) {
            (true, _) => smoke,
            (_, true) => full,
            _ => usual,
        }
    }

    /// The cases of `--links`, or why they cannot be measured.
    fn link_cases(&self) -> Result<Vec<Case>, String> {
        let Some(text) = &self.links else { return Ok(Vec::new()) };
        let cases: Vec<Case> = list(text)?;
        if cases.is_empty() {
            return Err("no case is named; try sites".to_owned());
        }
        if !(2..=links::VALIDATORS_MAX).contains(&self.validators) {
            return Err(format!("it needs 2 to {} validators", links::VALIDATORS_MAX));
        }
        if self.pd.is_none() && (self.order == "tikv" || self.store == "tikv") {
            return Err("with TiKV it needs --pd; `make tikv` starts a cluster".to_owned());
        }
        cases.iter().try_for_each(|case| case.check(self.validators, &self.order))?;
        Ok(cases)
    }

    /// The plan, or what is wrong with the flags.
    pub(crate) fn plan(&self) -> Result<Plan, String> {
        let grow: Vec<String> = list(self.grow.as_deref().unwrap_or(self.by_mode(
            "",
            "validators",
            "ledger,validators,payload,connections",
        )))?;
        let usual_loads = if self.against.is_some() { "50" } else { "25,50,80" };
        let loads: Vec<f64> =
            list(self.loads.as_deref().unwrap_or(self.by_mode(usual_loads, "50", "25,50,80")))?;
        if let Some(load) = loads.iter().find(|load| !(1.0..=100.0).contains(*load)) {
            return Err(format!("--loads: {load} is not between 1 and 100 percent"));
        }
        let per_request: Vec<usize> = list(
            self.per_request.as_deref().unwrap_or(self.by_mode("1,100", "1,100", "1,10,100")),
        )?;
        if let Some(number) = per_request.iter().find(|number| !(1..=1000).contains(*number)) {
            return Err(format!("--per-request: {number} is not between 1 and 1000"));
        }
        let all = "W1,W2,W3,W4,W5,W6";
        let usual_seconds = if self.shards.is_empty() { 5.0 } else { 10.0 };
        let seconds = self.seconds.unwrap_or(self.by_mode(usual_seconds, 0.5, 8.0));
        let minutes = self.minutes.unwrap_or(self.by_mode(30.0, 2.0, 30.0));
        let seconds_fit = (0.1..=600.0).contains(&seconds);
        let minutes_fit = (0.0..=600.0).contains(&minutes);
        if !seconds_fit || !minutes_fit {
            return Err("--seconds is between 0.1 and 600, --minutes between 0 and 600".to_owned());
        }
        for (flag, number) in [
            ("--connections", self.connections),
            ("--single-connections", self.single_connections),
            ("--rounds", self.rounds),
        ] {
            if !(1..=10_000).contains(&number) {
                return Err(format!("{flag}: {number} is not between 1 and 10000"));
            }
        }
        if !(1..=VALIDATORS_MAX).contains(&usize::from(self.validators)) {
            let number = self.validators;
            return Err(format!("--validators: {number} is not between 1 and {VALIDATORS_MAX}"));
        }
        Ok(Plan {
            workloads: list(self.workload.as_deref().unwrap_or(self.by_mode("W1,W3", all, all)))?,
            per_request,
            loads: loads.into_iter().map(|percent| percent / 100.0).collect(),
            grow: grow.iter().map(|name| grown(name)).collect::<Result<_, _>>()?,
            grow_ledger: self.grow_ledger.unwrap_or(self.by_mode(100_000, 10_000, 1_000_000)),
            seconds,
            first_look_only: self.smoke,
            time: Duration::from_secs_f64(minutes * 60.0),
            again: self.by_mode(self.again, 0, self.again),
            faults: self.faults || self.full || self.smoke,
            peers: self.peers || self.full,
            links: self.link_cases().map_err(|wrong| format!("--links: {wrong}"))?,
            kinds: Kinds {
                validators: self.validators,
                order: self.order.clone(),
                store: self.store.clone(),
                pd: self.pd.clone(),
                search_on_one: self.search == "one",
            },
            size: Size {
                transactions: 0,
                per_request: 1,
                live_outputs: self.live_outputs,
                payload: self.payload,
                transfer_bytes: self.transfer_bytes,
            },
            connections: self.connections,
            single_connections: self.single_connections,
        })
    }
}

impl Plan {
    /// Sizes of a window.
    pub(crate) fn size(&self, transactions: usize, per_request: usize) -> Size {
        Size { transactions, per_request, ..self.size }
    }

    /// Connections of a window.
    pub(crate) fn connections(&self, workload: Workload, per_request: usize) -> usize {
        match (workload.is_sequential(), per_request) {
            (true, _) => 1,
            (false, 1) => self.single_connections,
            (false, _) => self.connections,
        }
    }

    /// What is measured in closed loops: workload and transactions in a request.
    pub(crate) fn rows(&self) -> Vec<(Workload, usize)> {
        let pairs = |workload: &Workload| {
            let workload = *workload;
            let fits = self.per_request.iter().filter(move |each| workload.fits(**each));
            fits.map(move |each| (workload, *each)).collect::<Vec<_>>()
        };
        self.workloads.iter().flat_map(pairs).collect()
    }

    /// Whether latency is also measured at lower loads for this row.
    pub(crate) fn has_loads(&self, (workload, per_request): (Workload, usize)) -> bool {
        self.per_request.iter().min() == Some(&per_request) && !workload.is_sequential()
    }
}

fn grown(name: &str) -> Result<Grow, String> {
    let known = Grow::ALL.iter().find(|(known, _)| *known == name);
    known.map(|(_, grow)| *grow).ok_or_else(|| {
        format!("--grow: {name:?} is none of ledger, validators, payload, connections, outputs")
    })
}

/// Parses values separated by commas; an empty text has none.
fn list<T: std::str::FromStr<Err: std::fmt::Display>>(text: &str) -> Result<Vec<T>, String> {
    let words = text.split(',').map(str::trim).filter(|word| !word.is_empty());
    words.map(|word| word.parse().map_err(|error| format!("{word:?}: {error}"))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(flags: &[&str]) -> Result<Plan, String> {
        let flags = [&["cairn-bench"], flags].concat();
        Flags::try_parse_from(flags).map_err(|error| error.to_string())?.plan()
    }

    #[test]
    fn flags_are_valid() {
        use clap::CommandFactory as _;
        Flags::command().debug_assert();
    }

    #[test]
    fn rows_are_the_workloads_and_request_sizes_of_the_flags() {
        #[rustfmt::skip]
        let table: [(&[&str], &str); 5] = [
            (&[],                                             "W1/1 W1/100 W3/1 W3/100"),
            (&["--workload", "w3", "--per-request", "10"],    "W3/10"),
            (&["--workload", "W6, W1"],                       "W6/1 W1/1 W1/100"),
            (&["--workload", ""],                             ""),
            (&["--smoke", "--per-request", "10"],             "W1/10 W2/10 W3/10 W4/10 W5/10"),
        ];
        for (flags, expected) in table {
            let rows = plan(flags).unwrap().rows();
            let rows: Vec<String> =
                rows.iter().map(|(what, each)| format!("{what}/{each}")).collect();
            assert_eq!(rows.join(" "), expected, "{flags:?}");
        }
    }

    #[test]
    fn invalid_flags_are_rejected() {
        #[rustfmt::skip]
        let table: [(&[&str], &str); 28] = [
            (&["--validators", "129"],        "between 1 and 128"),
            (&["--workload", "W8"],           "W8"),
            (&["--per-request", "0"],         "between 1 and 1000"),
            (&["--per-request", "ten"],       "invalid digit"),
            (&["--loads", "150"],             "between 1 and 100"),
            (&["--loads", "nan"],             "between 1 and 100"),
            (&["--grow", "beard"],            "beard"),
            (&["--connections", "0"],         "--connections"),
            (&["--smoke", "--full"],          "cannot be used with"),
            (&["--links", ""],                "no case"),
            (&["--links", "moon"],            "none of sites"),
            (&["--links", "rtt"],             "none of sites"),
            (&["--links", "rtt:nan"],         "between 0.1 and 2000 ms"),
            (&["--links", "rtt:30ms"],        "between 0.1 and 2000 ms"),
            (&["--links", "slow:1:0"],        "between 0.1 and 10000 Mbit/s"),
            (&["--links", "slow:4:2"],        "validators are 0 to 3"),
            (&["--links", "cut:1:1"],         "two different"),
            (&["--links", "cut:leader:1"],    "two numbers"),
            (&["--links", "closed:0:4"],      "validators are 0 to 3"),
            (&["--links", "dead:4"],          "validators are 0 to 3"),
            (&["--links", "drop:leader"],     "none of sites"),
            (&["--links", "delay:0"],         "between 0.1 and 10000 ms"),
            (&["--links", "drop", "--order", "direct"],  "--order raft"),
            (&["--links", "drop", "--validators", "11"], "4 to 10 validators"),
            (&["--links", "cut", "--faults"], "cannot be used with"),
            (&["--links", "cut", "--order", "tikv"],     "--pd"),
            (&["--links", "cut", "--validators", "1"],   "2 to 16"),
            (&["--links", "sites", "--validators", "5"], "four validators"),
        ];
        for (flags, expected) in table {
            let error = plan(flags).unwrap_err();
            assert!(error.contains(expected), "{flags:?}: {error}");
        }
    }
}
