//! The configuration: reads `cairn.toml`, applies environment variables and flags, and checks the
//! result. A [`Config`] is well-formed; whether its files exist and its ports are free shows when
//! the node starts.

use std::{
    collections::BTreeMap,
    fmt,
    net::SocketAddr,
    path::{Path, PathBuf},
    time::Duration,
};

use cairn_base::{
    exit::{ExitCode, Failure},
    text,
    toml_text::parse_toml,
};
use cairn_consensus::direct::{LOG_WAIT_DEFAULT, LOG_WAIT_MAX};
use cairn_links::LinksFile;
use cairn_mempool::MempoolLimits;
use cairn_query::streams::StreamLimits;
use cairn_telemetry::traces::TraceSettings;
use serde::Deserialize;

mod observer;
mod search;
mod tikv;
mod traces;

pub use cairn_api::config::ApiConfig;
pub use cairn_store::change::StoreKind;
pub use observer::ObserverConfig;
pub use tikv::{ResumeKeyPlace, TikvConfig, TikvTls};

/// The implementation of the ordered log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum OrderKind {
    /// Replicated by Raft between the validators.
    Raft,
    /// In the memory of this process, for a chain of one validator.
    Memory,
    /// In a TiKV cluster, for validators that come and go often.
    Tikv,
    /// No log: the proposer of each block orders the batches. For members that are far apart.
    Direct,
}

impl fmt::Display for OrderKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Raft => "raft",
            Self::Memory => "memory",
            Self::Direct => "direct",
            Self::Tikv => "tikv",
        })
    }
}

/// Format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    /// Text.
    Text,
    /// One JSON object a line.
    Json,
}

/// The addresses on which this validator listens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listen {
    /// The HTTP API and its WebSocket streams.
    pub api: SocketAddr,
    /// The second port for WebSocket streams, as in BigchainDB.
    pub api_events: SocketAddr,
    /// Health, metrics and administration.
    pub admin: SocketAddr,
    /// Connections of other validators.
    pub mesh: SocketAddr,
}

/// A checked configuration.
#[derive(Clone, Debug)]
pub struct Config {
    /// This validator's name in the genesis record.
    pub name: String,
    /// Set if this process is an observer. `member_key` is the file with its admitted key then.
    pub observer: Option<ObserverConfig>,
    /// What this validator allows its observers.
    pub observer_port: cairn_observer::PortSettings,
    /// The directory of the configuration file. The running process writes its process id there, to
    /// the file `pid`.
    pub home: PathBuf,
    /// The directory for keys, journal, blocks and log. This validator must not lose it.
    pub data: PathBuf,
    /// The genesis file.
    pub genesis: PathBuf,
    /// The file with the member's private key.
    pub member_key: PathBuf,
    /// Addresses on which this validator listens.
    pub listen: Listen,
    /// Access control, limits and TLS of the API's ports.
    pub api: ApiConfig,
    /// Mesh addresses of the other validators as host:port, by name.
    pub peers: BTreeMap<String, String>,
    /// The file with the validators that this organisation wants; `None` if it votes by hand.
    pub desired_members: Option<PathBuf>,
    /// The file with the observers that this member admits.
    pub desired_observers: Option<PathBuf>,
    /// The file with the links that this member wants, and with its access to the other ledgers.
    pub links: Option<LinksFile>,
    /// Whether this validator votes by itself for what that file has.
    pub approves: bool,
    /// Whether this validator approves the recovery of its chain by itself.
    pub recovers: bool,
    /// The implementation of the ordered log.
    pub order: OrderKind,
    /// How long this validator waits for the log to order a batch, before it proposes the batch anyway.
    pub log_wait: Duration,
    /// Where blocks and the state are stored.
    pub store: StoreKind,
    /// The TiKV cluster; `Some` whenever the log or the store uses one.
    pub tikv: Option<TikvConfig>,
    /// Limits of the mempool.
    pub mempool: MempoolLimits,
    /// Maximum number of concurrent event streams.
    pub streams: usize,
    /// The time in which everything that this validator keeps is read once, to find damage.
    pub scrub_every: Duration,
    /// The memory for the filters of the index, in bytes.
    pub index_memory: u64,
    /// Set if this node drops old blocks.
    pub retention: Option<cairn_pruning::Retention>,
    /// Set if this node keeps no search index.
    pub search_off: Option<cairn_api_types::SearchOff>,
    /// Whether the index of accounts follows the chain also while nothing reads it.
    pub accounts_always_current: bool,
    /// The number of outputs from which a ledger is joined from a snapshot; `None` if it never is.
    pub snapshot_min_outputs: Option<u64>,
    /// The trust file, through whose blocks the chain must pass.
    pub trust: Option<PathBuf>,
    /// The sinks that run in this node.
    pub sinks: cairn_sink::SinksConfig,
    /// Export of traces; `None` when it is off.
    pub traces: Option<TraceSettings>,
    /// The log filter: a level, or directives of `tracing`.
    pub log: String,
    /// Format of log lines.
    pub log_format: LogFormat,
    /// Whether this validator generates its own keys before the chain is founded, and waits for the
    /// genesis file.
    pub create_keys: bool,
}

/// Flags and environment variables that take precedence over the file.
#[derive(Clone, Debug, Default, PartialEq, Eq, clap::Args)]
pub struct Overrides {
    /// Directory for the consensus key, the signing state, blocks and log
    #[arg(long = "data-dir", env = "CAIRN_DATA", value_name = "DIR")]
    pub data: Option<PathBuf>,
    /// Genesis file
    #[arg(long, env = "CAIRN_GENESIS", value_name = "FILE")]
    pub genesis: Option<PathBuf>,
    /// File with the member's private key
    #[arg(long, env = "CAIRN_MEMBER_KEY", value_name = "FILE")]
    pub member_key: Option<PathBuf>,
    /// Where the HTTP API listens
    #[arg(long, env = "CAIRN_API", value_name = "IP:PORT")]
    pub api: Option<String>,
    /// Where the second WebSocket port listens
    #[arg(long, env = "CAIRN_API_EVENTS", value_name = "IP:PORT")]
    pub api_events: Option<String>,
    /// Where the admin port listens: health, metrics and status
    #[arg(long, env = "CAIRN_ADMIN", value_name = "IP:PORT")]
    pub admin: Option<String>,
    /// Where the other validators connect
    #[arg(long, env = "CAIRN_MESH", value_name = "IP:PORT")]
    pub mesh: Option<String>,
    /// Which log orders the transactions
    #[arg(long, env = "CAIRN_ORDER", ignore_case = true)]
    pub order: Option<OrderKind>,
    /// How long a proposer waits for the ordered log: 1 to 500 [default: 50]
    #[arg(long, env = "CAIRN_LOG_WAIT_MS", value_name = "MS")]
    pub log_wait_ms: Option<u64>,
    /// Where blocks and state are stored
    #[arg(long, env = "CAIRN_STORE", ignore_case = true)]
    pub store: Option<StoreKind>,
    /// Kubernetes Secret with the resume keys; it replaces the place in the section tikv
    #[arg(long, env = "CAIRN_TIKV_RESUME_KEY_SECRET", value_name = "NAME")]
    pub tikv_resume_key_secret: Option<String>,
    /// Whether this node keeps the search index [default: true]
    #[arg(long, env = "CAIRN_SEARCH", value_name = "BOOL")]
    #[arg(value_parser = clap::builder::BoolishValueParser::new())]
    pub search: Option<bool>,
    /// Only the nodes of these names keep the search index
    #[arg(long, env = "CAIRN_SEARCH_ON", value_name = "NAME,…")]
    pub search_on: Option<String>,
    /// URL of a node with the search index, to which a node without it refers its clients
    #[arg(long, env = "CAIRN_SEARCH_URL", value_name = "URL")]
    pub search_url: Option<String>,
    /// What is logged: error, warn, info, debug, trace, or directives like "info,cairn_node=debug"
    #[arg(long, env = "CAIRN_LOG", value_name = "LEVEL")]
    pub log: Option<String>,
    /// Format of log lines
    #[arg(long, env = "CAIRN_LOG_FORMAT", ignore_case = true)]
    pub log_format: Option<LogFormat>,
    /// Collector that traces go to, as OTLP over HTTP; empty for none
    #[arg(long, env = "CAIRN_TRACES_ENDPOINT", value_name = "URL")]
    pub traces_endpoint: Option<String>,
    /// Share of the transactions that are traced: 0 to 1
    #[arg(long, env = "CAIRN_TRACES_SAMPLE", value_name = "SHARE")]
    pub traces_sample: Option<String>,
    /// Headers for the collector; prefer the variable, because other users can see flags
    #[arg(long, env = "CAIRN_TRACES_HEADERS", hide_env_values = true, value_name = "NAME=VALUE,…")]
    pub traces_headers: Option<String>,
    /// Before the chain is founded: generate the missing keys, and wait for the genesis file
    #[arg(
        long,
        env = "CAIRN_CREATE_KEYS",
        value_name = "BOOL",
        value_parser = clap::builder::BoolishValueParser::new(),
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true"
    )]
    pub create_keys: Option<bool>,
}

/// The file as it is written. The tables of docs/reference/configuration.md are generated from the doc comments of its
/// fields and sections; a comment ends with the default.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ConfigFile {
    /// Name of this node in the federation: 1 to 63 characters out of `a-z`, `0-9` and `-`.
    name: String,
    /// Directory for the consensus key, the signing state, blocks and log. It must not be lost.
    data: PathBuf,
    /// The genesis file.
    genesis: PathBuf,
    /// File with the member's private key, or a signer file for a KMS or HSM.
    #[serde(alias = "key")]
    member_key: PathBuf,
    /// `"validator"`, or `"observer"` for a node that follows the chain without a vote. [default:
    /// `"validator"`]
    role: Option<String>,
    observer: Option<observer::ObserverSection>,
    #[serde(default)]
    listen: WrittenListen,
    #[serde(default)]
    api: cairn_api::config::ApiSection,
    /// The [address](#addresses-of-peers) at which this node connects to each other validator, as `NAME =
    /// "host:port"`.
    #[serde(default)]
    peers: BTreeMap<String, toml::Value>,
    #[serde(default)]
    federation: FederationSection,
    /// The log that orders transactions: `"raft"`, `"tikv"`, `"direct"` for none, or `"memory"` for a chain of one
    /// validator. [default: `"raft"`]
    #[serde(default)]
    order: Option<OrderKind>,
    /// How long a proposer waits for the ordered log: 1 to 500. [default: `50`]
    log_wait_ms: Option<u64>,
    /// Where blocks and state are stored: `"embedded"` on the node's volume, or `"tikv"`. [default:
    /// `"embedded"`]
    #[serde(default)]
    store: Option<StoreKind>,
    #[serde(default)]
    tikv: Option<tikv::TikvSection>,
    /// Stored files may call it `intake`.
    #[serde(default, alias = "intake")]
    mempool: WrittenMempool,
    #[serde(default)]
    streams: WrittenStreams,
    #[serde(default)]
    scrub: WrittenScrub,
    #[serde(default)]
    accounts: WrittenAccounts,
    retention: Option<cairn_pruning::RetentionSection>,
    /// Memory in MiB for the filters of the main index: 16 to 1,048,576. A million transfers need 4 MiB, and what
    /// does not fit is read from the disk. [default: `128`]
    index_memory_mib: Option<u64>,
    /// Whether this node keeps the search index. [default: `true`]
    search: Option<bool>,
    /// Names of the nodes that keep the search index, for a configuration file that several nodes share. If `search`
    /// is set, it takes precedence. [default: all nodes]
    search_on: Option<Vec<String>>,
    /// URL of an API with the search index, to which a node without the index refers its clients.
    search_url: Option<String>,
    #[serde(default)]
    join: WrittenJoin,
    /// The sinks that run in this node: PostgreSQL, webhooks and NATS. docs/reference/sinks.md lists their
    /// keys.
    #[serde(default)]
    sinks: cairn_sink::SinkSections,
    #[serde(default)]
    traces: traces::TracesSection,
    /// A log level, or directives such as `"info,cairn::requests=debug"`. [default: `"info"`]
    #[serde(default)]
    log: Option<String>,
    /// `"text"`, or `"json"` for one object a line. Logs go to stderr. The last line of a node that fails is
    /// always plain text, and begins with `cairn:`. [default: `"text"`]
    #[serde(default)]
    log_format: Option<LogFormat>,
    /// Whether the node generates its missing keys and waits for the genesis file. [default: `false`]
    #[serde(default)]
    create_keys: bool,
}

#[derive(Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
struct FederationSection {
    /// File that lists the validators that this member wants in the federation. Without this file, the member votes
    /// with `cairn federation`.
    members: Option<PathBuf>,
    /// File with a table `[observers]` of `NAME = "PUBLICKEY"`, read every second. The validator admits these
    /// observers, and revokes a key whose entry is removed. [default: `observers.toml` beside
    /// `federation.members`, while it exists]
    observers: Option<PathBuf>,
    /// File with the links to other ledgers, read every second. [default: `links.toml` beside
    /// `federation.members`, while it exists]
    links: Option<PathBuf>,
    /// Who votes for the validators in `federation.members`: `"automatic"` for the validator itself, or
    /// `"manual"` for the member, by a command. [default: `"automatic"`]
    approve: Option<Approval>,
    /// Who approves a recovery after the loss of a quorum: `"manual"` for the member, by a command, or
    /// `"automatic"` for the validator itself, once all validators are connected. [default: `"manual"`]
    recover: Option<Approval>,
    /// The observers whose forwarded transactions this validator accepts without an API key: public keys, names of
    /// observers that this member has admitted, or `"*"` for all observers that this member has admitted. [default:
    /// `[]`]
    #[serde(default)]
    observer_writes: Vec<String>,
    /// The rate in MiB a second at which this validator sends blocks to the observers of one member; at least 1.
    /// [default: `32`]
    observer_mib_per_second: Option<u32>,
}

/// Who approves a change of the federation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Approval {
    /// The member, by a command.
    Manual,
    /// The validator.
    Automatic,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct WrittenListen {
    /// The HTTP API and its event streams. [default: `"127.0.0.1:9984"`]
    api: Option<String>,
    /// The second port for event streams, which BigchainDB clients use. [default: `"127.0.0.1:9985"`]
    api_events: Option<String>,
    /// The admin port: health, metrics, status, blocks and recovery. Only requests for blocks need an API key.
    /// [default: `"127.0.0.1:9986"`]
    admin: Option<String>,
    /// The mesh port, to which other validators connect. [default: `"127.0.0.1:9987"`]
    mesh: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct WrittenMempool {
    /// Capacity of the mempool in transactions. A further quarter of this number is open only to clients that have
    /// few waiting transactions. [default: `50000`]
    transactions: Option<usize>,
    /// Capacity of the mempool in bytes; at least 65,536. [default: `67108864` (64 MiB)]
    bytes: Option<usize>,
    /// How long a transaction may wait for a decision, or for the other transactions of its group: 1 to 86,400.
    /// [default: `120`]
    #[serde(alias = "patience_s")]
    timeout_s: Option<u64>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct WrittenStreams {
    /// Maximum number of open event streams: 1 to 100,000. [default: `2048`]
    most: Option<usize>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct WrittenAccounts {
    /// Whether the index of accounts follows the chain all the time. With `false`, the index follows the chain only
    /// for a minute after each request, and a later request waits until the index has caught up. [default: `false`]
    #[serde(default)]
    always_current: bool,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct WrittenScrub {
    /// The period in which the node reads all of its files once, to find and repair damage: 1 to 31,536,000. It
    /// reads at most 16 MiB a second, so a large ledger takes longer. [default: `86400`]
    every_s: Option<u64>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct WrittenJoin {
    /// Whether a node that lacks most of a large ledger joins from a snapshot. With `false` it executes all
    /// blocks. [default: `true`]
    snapshot: Option<bool>,
    /// The number of outputs, spent or not, from which a ledger counts as large for `join.snapshot`. [default:
    /// `100000`]
    min_outputs: Option<u64>,
    /// A trust file. The node refuses a chain that lacks the checkpoint or one of the recoveries in this file.
    trust: Option<PathBuf>,
}

/// Upper limit of `streams`: more than one process has file descriptors for.
const STREAMS_MAX: usize = 100_000;

impl Config {
    /// The file with further addresses of validators, which may change while the node runs.
    pub(crate) fn addresses_file(&self) -> PathBuf {
        let beside = self.desired_members.as_deref().and_then(Path::parent);
        beside.unwrap_or(&self.home).join("addresses.toml")
    }

    /// The backup from which the node reads the blocks that it has dropped.
    pub(crate) fn history_backup(&self) -> Option<&Path> {
        self.retention.as_ref()?.history_backup.as_deref()
    }

    /// The directory or URL of the backup that has the blocks which this node prunes.
    pub(crate) fn pruning_backup(&self) -> Option<PathBuf> {
        self.retention.as_ref()?.backup.as_ref()?.place().map(Path::to_owned)
    }

    /// Reads and checks the file. Paths in it are relative to its directory.
    ///
    /// # Errors
    /// A sentence that names the file and the field, and says which values are valid.
    pub fn load(path: &Path, overrides: &Overrides) -> Result<Self, Failure> {
        let fail =
            |why: String| Failure::new(ExitCode::Config, format!("{}: {why}", path.display()));
        let text = text::read(path)
            .map_err(|error| fail(format!("cannot be read: {error}; --config names the file")))?;
        let base = path.parent().unwrap_or(Path::new(""));
        Self::parse(&text, base, overrides).map_err(fail)
    }

    pub(crate) fn parse(text: &str, base: &Path, overrides: &Overrides) -> Result<Self, String> {
        let mut written: ConfigFile = parse_toml(text)?;
        let retention =
            written.retention.take().map(|it| checked_retention(it, base)).transpose()?;
        let search_off = search::off(&written, overrides, retention.as_ref())?;
        let ConfigFile { name, data, genesis, member_key, listen, api, .. } = written;
        let ConfigFile { peers, federation, order, store, tikv, mempool, .. } = written;
        let ConfigFile { streams, scrub, accounts, join, traces, log, .. } = written;
        let ConfigFile { log_format, create_keys, role, observer, .. } = written;
        check_name("name", &name)?;
        let peers = checked_peers(peers)?;
        let listen = listen.checked(overrides)?;
        let log = log_filter(overrides.log.clone().or(log))?;
        let observer = observer::checked(role, observer, federation != Default::default())?;
        let observer_port = observer::port(&federation)?;
        // An observer has no log.
        let order = observer.map(|_| OrderKind::Direct).or(overrides.order).or(order);
        let order = order.unwrap_or(OrderKind::Raft);
        let store = overrides.store.or(store).unwrap_or(StoreKind::Embedded);
        let tikv = tikv.map(|tikv| tikv.checked(base, overrides)).transpose()?;
        if tikv.is_none() && (order == OrderKind::Tikv || store == StoreKind::Tikv) {
            return Err(format!(
                "order is \"{order}\" and store is \"{store}\", and [tikv] is missing; add [tikv] with pd = [\"host:2379\"]"
            ));
        }
        // A path in a flag is relative to the working directory.
        let file = |flag: &Option<PathBuf>, written: PathBuf| {
            flag.clone().unwrap_or_else(|| base.join(written))
        };
        Ok(Self {
            name,
            observer,
            observer_port,
            home: base.to_owned(),
            data: file(&overrides.data, data),
            genesis: file(&overrides.genesis, genesis),
            member_key: file(&overrides.member_key, member_key),
            listen,
            api: api.checked(base)?,
            peers,
            recovers: federation.recover == Some(Approval::Automatic),
            approves: federation.approve != Some(Approval::Manual),
            links: LinksFile::of(base, federation.links, federation.members.as_deref()),
            desired_observers: federation.observers.map(|file| base.join(file)),
            desired_members: federation.members.map(|file| base.join(file)),
            order,
            log_wait: checked_log_wait(overrides.log_wait_ms.or(written.log_wait_ms))?,
            store,
            tikv,
            mempool: mempool.checked()?,
            streams: streams.checked()?,
            scrub_every: scrub.checked()?,
            index_memory: checked_index_memory(written.index_memory_mib)?,
            retention,
            search_off,
            accounts_always_current: accounts.always_current,
            snapshot_min_outputs: join.min_outputs(),
            trust: join.trust.map(|file| base.join(file)),
            sinks: written.sinks.checked(base, observer.is_none_or(|it| it.forward_writes))?,
            traces: traces.checked(base, overrides)?,
            log,
            log_format: overrides.log_format.or(log_format).unwrap_or(LogFormat::Text),
            create_keys: overrides.create_keys.unwrap_or(create_keys),
        })
    }
}

impl WrittenListen {
    fn checked(self, overrides: &Overrides) -> Result<Listen, String> {
        let listen = Listen {
            api: listens("listen.api", &overrides.api, self.api, 9984)?,
            api_events: listens("listen.api_events", &overrides.api_events, self.api_events, 9985)?,
            admin: listens("listen.admin", &overrides.admin, self.admin, 9986)?,
            mesh: listens("listen.mesh", &overrides.mesh, self.mesh, 9987)?,
        };
        check_distinct(&listen)?;
        Ok(listen)
    }
}

impl WrittenMempool {
    fn checked(self) -> Result<MempoolLimits, String> {
        let Self { transactions, bytes, timeout_s } = self;
        let usual = MempoolLimits::default();
        let transactions = transactions.unwrap_or(usual.transactions);
        let bytes = bytes.unwrap_or(usual.bytes);
        let least = cairn_ledger::limits::TRANSACTION_BYTES_MAX;
        if transactions == 0 {
            return Err(
                "mempool.transactions: must be at least 1, because 0 admits nothing".to_owned()
            );
        }
        if bytes < least {
            return Err(format!(
                "mempool.bytes: {bytes} is less than one transaction: it must be at least {least}"
            ));
        }
        let timeout = match timeout_s {
            None => usual.timeout,
            Some(seconds @ 1..=86_400) => Duration::from_secs(seconds),
            Some(other) => {
                return Err(format!("mempool.timeout_s: {other} must be from 1 to 86400"));
            }
        };
        Ok(MempoolLimits { transactions, bytes, timeout })
    }
}

impl WrittenStreams {
    fn checked(self) -> Result<usize, String> {
        match self.most {
            None => Ok(StreamLimits::default().streams),
            Some(most @ 1..=STREAMS_MAX) => Ok(most),
            Some(other) => Err(format!("streams.most: {other} must be from 1 to {STREAMS_MAX}")),
        }
    }
}

impl WrittenJoin {
    fn min_outputs(&self) -> Option<u64> {
        self.snapshot.unwrap_or(true).then(|| self.min_outputs.unwrap_or(100_000))
    }
}

fn checked_log_wait(ms: Option<u64>) -> Result<Duration, String> {
    let wait = ms.map_or(LOG_WAIT_DEFAULT, Duration::from_millis);
    if wait.is_zero() || wait > LOG_WAIT_MAX {
        let ms = wait.as_millis();
        let most = LOG_WAIT_MAX.as_millis();
        return Err(format!("log_wait_ms: {ms} must be from 1 to {most}"));
    }
    Ok(wait)
}

fn checked_index_memory(mib: Option<u64>) -> Result<u64, String> {
    match mib.unwrap_or(cairn_store::INDEX_MEMORY_MIB) {
        mib @ 16..=1_048_576 => Ok(mib << 20),
        other => Err(format!("index_memory_mib: {other} must be from 16 to 1048576 MiB")),
    }
}

impl WrittenScrub {
    fn checked(self) -> Result<Duration, String> {
        match self.every_s.unwrap_or(86_400) {
            seconds @ 1..=31_536_000 => Ok(Duration::from_secs(seconds)),
            other => Err(format!("scrub.every_s: {other} must be from 1 to 31536000")),
        }
    }
}

fn listens(
    field: &str,
    flag: &Option<String>,
    written: Option<String>,
    port: u16,
) -> Result<SocketAddr, String> {
    // `CAIRN_ADMIN` may have several addresses: of the validators that `cairn top` asks.
    let flag = flag.clone().filter(|text| !text.contains(','));
    let origin = if flag.is_some() { ", set by a flag or a variable" } else { "" };
    let Some(text) = flag.or(written) else {
        return Ok(SocketAddr::from(([127, 0, 0, 1], port)));
    };
    let address = text.trim().trim_start_matches("http://").trim_end_matches('/');
    address.replace("localhost:", "127.0.0.1:").parse().map_err(|_| {
        format!("{field}{origin}: {text:?} must be an IP address and a port, such as \"127.0.0.1:{port}\"")
    })
}

fn checked_retention(
    written: cairn_pruning::RetentionSection,
    base: &Path,
) -> Result<cairn_pruning::Retention, String> {
    let mut retention = written.checked(base)?;
    if let Some(url) = &mut retention.history_url {
        *url = search::checked_url("retention.history_url", url.trim())?;
    }
    Ok(retention)
}

/// The filter as written, after a check.
fn log_filter(written: Option<String>) -> Result<String, String> {
    let log = written.unwrap_or_else(|| "info".to_owned());
    // Other programs call this level so.
    let directive = |text: &str| {
        let (target, level) = text.rsplit_once('=').unwrap_or(("", text));
        let level =
            if level.trim().eq_ignore_ascii_case("warning") { "warn" } else { level.trim() };
        if target.is_empty() { level.to_owned() } else { format!("{}={level}", target.trim()) }
    };
    let log = log.split(',').map(directive).collect::<Vec<_>>().join(",");
    tracing_subscriber::EnvFilter::try_new(&log)
        .ok()
        .filter(|_| log.split(',').all(is_log_directive))
        .ok_or_else(|| format!("log: {log:?} is not a level such as info"))?;
    Ok(log)
}

/// A level, or a level for one module. A word alone would be a module, and turn everything else off.
fn is_log_directive(text: &str) -> bool {
    let text = text.trim();
    text.contains(['=', ':'])
        || text.starts_with("cairn")
        || text.parse::<tracing_subscriber::filter::LevelFilter>().is_ok()
}

fn check_distinct(listen: &Listen) -> Result<(), String> {
    let all = [
        ("listen.api", listen.api),
        ("listen.api_events", listen.api_events),
        ("listen.admin", listen.admin),
        ("listen.mesh", listen.mesh),
    ];
    for (at, (field, address)) in all.iter().enumerate() {
        let twice = all[..at].iter().find(|(_, other)| other == address && address.port() != 0);
        if let Some((other, _)) = twice {
            return Err(format!(
                "{field}: {other} has the same address {address}: each needs its own port"
            ));
        }
    }
    Ok(())
}

/// Whether `text` is a DNS label (RFC 1123), as required for names of validators.
pub fn is_dns_label(name: &str) -> bool {
    let inner = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    let bytes = name.as_bytes();
    (1..=63).contains(&bytes.len())
        && bytes.iter().all(|byte| inner(*byte) || *byte == b'-')
        && inner(bytes[0])
        && inner(bytes[bytes.len() - 1])
}

fn check_name(field: &str, name: &str) -> Result<(), String> {
    if is_dns_label(name) {
        return Ok(());
    }
    let shown: String = name.chars().take(80).collect();
    Err(format!("{field}: {shown:?} must be 1 to 63 of a-z, 0-9 and -, without - at either end"))
}

fn checked_peers(
    written: BTreeMap<String, toml::Value>,
) -> Result<BTreeMap<String, String>, String> {
    let mut peers = BTreeMap::new();
    for (peer, address) in written {
        let is_setting = |text: &&str| {
            peer == "search_url"
                || (["order", "store", "role"].contains(&&*peer) && !text.contains(':'))
        };
        let Some(address) = address.as_str().filter(|it| !is_setting(it)).map(str::to_owned) else {
            return Err(format!(
                "peers.{peer}: must be an address. Lines below [peers] belong to that table: move other settings to the top of the file"
            ));
        };
        check_name("peers", &peer)?;
        check_host_port(&format!("peers.{peer}"), &address)?;
        peers.insert(peer, address);
    }
    Ok(peers)
}

pub(crate) fn check_host_port(field: &str, address: &str) -> Result<(), String> {
    let sound = address.rsplit_once(':').is_some_and(|(host, port)| {
        !host.is_empty() && port.parse::<u16>().is_ok_and(|port| port != 0)
    });
    if sound {
        Ok(())
    } else {
        Err(format!("{field}: {address:?} must be host:port, such as \"bob.example:9987\""))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEAST: &str = "name = 'alice'\ndata = 'data'\ngenesis = '../genesis.json'\nmember_key = '/keys/alice.key'\n";

    fn parse(text: &str) -> Result<Config, String> {
        Config::parse(text, Path::new("/etc/cairn"), &Overrides::default())
    }

    #[test]
    fn missing_fields_have_defaults() {
        let config = parse(LEAST).unwrap();
        assert_eq!(config.data, Path::new("/etc/cairn/data"), "relative to the file");
        assert_eq!(config.member_key, Path::new("/keys/alice.key"), "or absolute");
        assert_eq!(config.listen.api.to_string(), "127.0.0.1:9984");
        assert_eq!(config.listen.mesh.to_string(), "127.0.0.1:9987");
        assert_eq!((config.order, config.log.as_str()), (OrderKind::Raft, "info"));
        assert!(config.peers.is_empty());
        assert_eq!((config.streams, config.scrub_every), (2048, Duration::from_secs(86_400)));
        assert_eq!((config.store, config.tikv), (StoreKind::Embedded, None));
        assert_eq!((config.log_format, config.create_keys), (LogFormat::Text, false));
    }

    #[test]
    fn the_timeout_of_the_mempool_has_two_names() {
        for keys in ["timeout_s = 7", "patience_s = 7"] {
            let config = parse(&format!("{LEAST}[mempool]\n{keys}\n")).unwrap();
            assert_eq!(config.mempool.timeout, Duration::from_secs(7), "{keys}");
        }
    }

    #[test]
    fn flags_take_precedence_over_the_file() {
        let text = format!(
            "{LEAST}order = 'memory'\nlog = 'warn'\nlog_format = 'json'\ncreate_keys = true\n[listen]\napi = '0.0.0.0:80'\n[peers]\nbob = 'bob.example:9987'\n[intake]\ntransactions = 5\npatience_s = 7\n[api]\nadvertised_streams_url = 'wss://a.example/b'\n"
        );
        let config = parse(&text).unwrap();
        assert_eq!(config.listen.api.to_string(), "0.0.0.0:80");
        assert_eq!(config.peers["bob"], "bob.example:9987");
        assert_eq!(config.mempool.transactions, 5);
        assert_eq!(config.api.advertised_streams_url.as_deref(), Some("wss://a.example/b"));
        assert_eq!(config.mempool.timeout, Duration::from_secs(7));
        assert_eq!((config.order, config.log.as_str()), (OrderKind::Memory, "warn"));
        assert_eq!((config.log_format, config.create_keys), (LogFormat::Json, true));
        let overrides = Overrides {
            data: Some("here".into()),
            api: Some("127.0.0.1:1".to_owned()),
            order: Some(OrderKind::Raft),
            log: Some("debug".to_owned()),
            log_format: Some(LogFormat::Text),
            create_keys: Some(false),
            ..Overrides::default()
        };
        let config = Config::parse(&text, Path::new("/etc/cairn"), &overrides).unwrap();
        assert_eq!(config.data, Path::new("here"), "as typed");
        assert_eq!(config.listen.api.to_string(), "127.0.0.1:1");
        assert_eq!((config.order, config.log.as_str()), (OrderKind::Raft, "debug"));
        assert_eq!((config.log_format, config.create_keys), (LogFormat::Text, false));
    }

    #[test]
    fn the_variable_replaces_the_place_of_the_resume_key() {
        let text = format!("{LEAST}[tikv]\npd = ['pd:1']\nresume_key_file = 'a'");
        let tikv_resume_key_secret = Some("keys".to_owned());
        let overrides = Overrides { tikv_resume_key_secret, ..Overrides::default() };
        let config = Config::parse(&text, Path::new("/etc/cairn"), &overrides).unwrap();
        assert_eq!(config.tikv.unwrap().resume_key, Some(ResumeKeyPlace::Secret("keys".into())));
    }

    #[test]
    fn levels_and_addresses_are_read_as_people_write_them() {
        for (log, expected) in [
            ("warning", "warn"),
            (" Warning ", "warn"),
            ("info,cairn_node=warning", "info,cairn_node=warn"),
            ("INFO", "INFO"),
            (" debug", "debug"),
        ] {
            let config = parse(&format!("{LEAST}log = '{log}'\n")).unwrap();
            assert_eq!(config.log, expected, "{log:?}");
        }
        assert_eq!(parse(&format!("{LEAST}log = warning\n")).unwrap().log, "warn", "no quotes");
        // `CAIRN_ADMIN` lists the validators that `cairn top` asks.
        let text = format!("{LEAST}[listen]\nadmin = '127.0.0.1:7'\n");
        for (admin, expected) in [
            ("127.0.0.1:1,127.0.0.1:2", "127.0.0.1:7"),
            (" 127.0.0.1:1 ", "127.0.0.1:1"),
            ("http://localhost:1", "127.0.0.1:1"),
        ] {
            let overrides = Overrides { admin: Some(admin.to_owned()), ..Overrides::default() };
            let config = Config::parse(&text, Path::new("/etc/cairn"), &overrides).unwrap();
            assert_eq!(config.listen.admin.to_string(), expected, "{admin:?}");
        }
    }

    #[test]
    fn the_wait_for_the_log_has_a_default_and_limits() {
        let wait =
            |line: &str| parse(&format!("{LEAST}{line}\n")).map(|it| it.log_wait.as_millis());
        assert_eq!((wait(""), wait("log_wait_ms = 500")), (Ok(50), Ok(500)));
        for ms in [0, 501] {
            assert_eq!(
                wait(&format!("log_wait_ms = {ms}")),
                Err(format!("log_wait_ms: {ms} must be from 1 to 500"))
            );
        }
    }

    #[test]
    fn a_tikv_cluster_has_endpoints_and_a_prefix() {
        let text = format!(
            "{LEAST}order = 'tikv'\nstore = 'tikv'\n[tikv]\npd = ['pd-0:2379', 'pd-1:2379']\ncache_mib = 1\n[tikv.tls]\nca_file = 'ca.pem'\ncertificate_file = 'c.pem'\nkey_file = '/keys/k.pem'\n"
        );
        let config = parse(&text).unwrap();
        assert_eq!((config.order, config.store), (OrderKind::Tikv, StoreKind::Tikv));
        let tikv = config.tikv.unwrap();
        assert_eq!((tikv.pd.len(), tikv.prefix.as_str(), tikv.collect_garbage), (2, "cairn", true));
        assert_eq!(tikv.cache, cairn_store::tikv::CacheSize::Bytes(1 << 20));
        let tls = tikv.tls.unwrap();
        assert_eq!(tls.ca_file, Path::new("/etc/cairn/ca.pem"), "relative to the file");
        assert_eq!(tls.key_file, Path::new("/keys/k.pem"), "or absolute");
    }

    #[test]
    fn traces_are_sent_only_to_a_configured_endpoint() {
        let text = format!(
            "{LEAST}[traces]\nendpoint = 'https://collector.example:4318'\nca_file = 'ca.pem'\n[traces.headers]\nauthorization = 'Bearer hush'\n"
        );
        assert_eq!(parse(LEAST).unwrap().traces, None);
        assert_eq!(parse(&format!("{LEAST}[traces]\nsample = 0.5\n")).unwrap().traces, None);
        let config = parse(&text).unwrap();
        assert!(!format!("{config:?}").contains("hush"), "{config:?}");
        let traces = config.traces.unwrap();
        assert_eq!(
            (traces.endpoint.as_str(), traces.sample),
            ("https://collector.example:4318", 0.01)
        );
        assert_eq!(traces.headers[0].1, "Bearer hush");
        assert_eq!(traces.ca_file.unwrap(), Path::new("/etc/cairn/ca.pem"));
        let overrides = |endpoint: &str, sample: &str, headers: &str| {
            let some = |text: &str| Some(text.to_owned());
            let traces_endpoint = some(endpoint);
            let traces_sample = some(sample);
            let traces_headers = some(headers);
            Overrides { traces_endpoint, traces_sample, traces_headers, ..Overrides::default() }
        };
        let chosen = overrides("http://[::1]:4318/base", "1", "a=b, c=d=e");
        let traces = Config::parse(&text, Path::new("/"), &chosen).unwrap().traces.unwrap();
        assert_eq!((traces.endpoint.as_str(), traces.sample), ("http://[::1]:4318/base", 1.0));
        let pairs: Vec<_> =
            traces.headers.iter().map(|(n, v)| (n.as_str(), v.as_bytes())).collect();
        assert_eq!(pairs, [("a", &b"b"[..]), ("c", b"d=e")]);
        let off = Config::parse(&text, Path::new("/"), &overrides("", "1", "")).unwrap();
        assert_eq!(off.traces, None, "a variable takes back what the file says");
        for (sample, headers) in
            [("much", ""), ("1.5", ""), ("NaN", ""), ("1", "hush"), ("1", "a b=hush")]
        {
            let chosen = overrides("http://a", sample, headers);
            let error = Config::parse(&text, Path::new("/"), &chosen).unwrap_err();
            assert!(error.contains("traces.") && !error.contains("hush"), "{error}");
        }
    }

    #[test]
    fn invalid_values_are_reported_with_their_field() {
        #[rustfmt::skip]
        let table = [
            ("colour = 'red'",                       "colour",              "unknown field"),
            ("[listen]\nweb = 'x'",                  "web",                 "unknown field in a section"),
            ("[listen]\napi = 'localhost'",          "listen.api",          "no address"),
            ("[listen]\nadmin = '127.0.0.1:9984'",   "listen.admin",        "twice the same port"),
            ("[peers]\nBob = 'bob:1'",               "peers",               "no DNS label"),
            ("[peers]\nfederation.members = 'a'",    "top of the file",     "a setting was appended"),
            ("[peers]\nbob = 'bob'",                 "peers.bob",           "no port"),
            ("[peers]\nbob = 'bob:0'",               "peers.bob",           "port 0"),
            ("order = 'kafka'",                      "kafka",               "an order that is not there"),
            ("order = 'tikv'",                       "[tikv]",              "no cluster for the log"),
            ("store = 'tikv'",                       "[tikv]",              "no cluster for the store"),
            ("[tikv]\npd = []",                      "tikv.pd",             "no endpoint"),
            ("[tikv]\npd = ['pd:1']\ncache_mib = 0", "tikv.cache_mib",      "no cache"),
            ("[tikv]\npd = ['pd:1']\ncache_mib = 1073741824", "tikv.cache_mib", "bytes in place of MiB"),
            ("[tikv]\npd = ['pd:1']\nresume_key_secret = 'a/b'", "tikv.resume_key_secret", "no name of a Secret"),
            ("[tikv]\npd = ['pd:1']\nresume_key_secret = 'a'\nresume_key_file = 'b'", "tikv.resume_key_secret", "two places"),
            ("[tikv]\npd = ['pd']",                  "tikv.pd[0]",          "no port"),
            ("[tikv]\npd = ['pd:1']\nprefix = 'a/b'", "tikv.prefix",         "no name"),
            ("[tikv]\npd = ['pd:1']\n[tikv.tls]\nca_file = 'a'", "certificate_file", "half of TLS"),
            ("log = 'a=b=c'",                        "log",                 "no level"),
            ("log = 'verbose'",                      "log",                 "a word that is no level"),
            ("log_format = 'xml'",                   "xml",                 "no such format"),
            ("create_keys = 'yes'",                  "boolean",             "a text, not a truth"),
            ("[mempool]\ntransactions = 0",          "mempool.transactions", "nothing fits"),
            ("[intake]\nbytes = 10",                 "mempool.bytes",       "not one fits"),
            ("[intake]\npatience_s = 0",             "mempool.timeout_s",   "no time to wait"),
            ("[mempool]\ntimeout_s = 86401",         "mempool.timeout_s",   "more than a day"),
            ("[mempool]\ntimeout_s = 7\npatience_s = 8", "duplicate field `timeout_s`", "two values"),
            ("[api]\nadvertised_streams_url = 'http://a'", "api.advertised_streams_url", "no WebSocket"),
            ("[api]\nadvertised_streams_url = 'ws:///a'",  "api.advertised_streams_url", "no host"),
            ("[api]\nadvertised_streams_url = 'ws://a b'", "api.advertised_streams_url", "a blank"),
            ("[traces]\nendpoint = 'collector:4318'",             "traces.endpoint", "no URL"),
            ("[traces]\nendpoint = 'grpc://collector:4317'",      "traces.endpoint", "another protocol"),
            ("[traces]\nendpoint = 'http://me:hush@collector'",   "traces.endpoint", "a password"),
            ("[traces]\nsample = 2",                 "traces.sample",       "no share"),
            ("[traces]\nsample = -0.1",              "traces.sample",       "no share"),
            ("[traces]\nendpoint = 'http://c'\nheaders = { a = 'b' }", "traces.plaintext", "a secret in clear"),
            ("[traces.headers]\n'a b' = 'c'",        "traces.headers",      "no name of a header"),
            ("[streams]\nmost = 0",                  "streams.most",        "no stream"),
            ("index_memory_mib = 4294967296",       "index_memory_mib",    "bytes in place of MiB"),
            ("[scrub]\nevery_s = 0",                 "scrub.every_s",       "without a pause"),
            ("retention = '30d'",                    "retention.age",       "no table"),
            ("retention.age = '30'",                 "retention.age",       "no unit"),
            ("retention.backup = 'b'",               "age, size",           "no limit"),
            ("retention.age = '1d'\nsearch = true",  "search index",        "it needs all blocks"),
            ("retention = { age = '1d', history = 'all' }",    "retention.history", "no such value"),
            ("retention = { age = '1d', history = 'backup' }", "needs retention.backup", "no backup"),
            ("retention = { age = '1d', history = 'backup', backup_result = 'r' }", "needs retention.backup", "no blocks"),
            ("name = 'again'",                       "line 5",              "a key twice"),
        ];
        for (line, named, why) in table {
            let error = parse(&format!("{LEAST}{line}\n")).unwrap_err();
            assert!(error.contains(named), "{why}: {error}");
        }
        for name in ["", "-a", "a-", "A", "a.b", &"a".repeat(64)] {
            assert!(!is_dns_label(name), "{name}");
        }
        let missing = parse("name = 'alice'").unwrap_err();
        assert!(missing.contains("data"), "{missing}");
    }
}
