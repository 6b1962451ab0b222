//! Defines all metrics of a validator in one list.
//!
//! Their names begin with `cairn_` and end with their unit. [`Metrics`] is shared as an `Arc`, and
//! `GET /metrics` on the admin port serves it. Tests compare dashboards, alerts and
//! docs/reference/metrics.md with [`Metrics::described`].

use cairn_metrics::{Counter, Label, Values};
pub use cairn_metrics::{Described, Format, Histogram};

/// Buckets of latencies in seconds, from a fast disk sync to the longest timeout.
const LATENCY_SECONDS: &[f64] = &[
    0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0,
    120.0,
];

/// Fewer buckets than [`LATENCY_SECONDS`], for metrics with many labels.
const CALL_SECONDS: &[f64] = &[0.001, 0.005, 0.025, 0.1, 0.25, 1.0, 2.5, 10.0, 30.0];

/// Buckets from the check of one signature to those of a full block.
const CHECK_SECONDS: &[f64] = &[0.0001, 0.0005, 0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1.0];

/// Buckets from one transaction to a full block.
const TRANSACTIONS: &[f64] = &[1.0, 4.0, 16.0, 64.0, 128.0, 256.0, 512.0, 1024.0, 2048.0, 4096.0];

/// Buckets of rounds. Normally there is one; each further round had no accepted proposal.
const ROUNDS: &[f64] = &[1.0, 2.0, 3.0, 4.0, 6.0, 10.0];

/// Maximum number of routes of all ports, including "other".
const ROUTES: usize = 116;

/// Maximum number of sinks in one node.
pub const SINKS_MAX: usize = 18;

const VALIDATOR: Label = ("validator", Values::UpTo(31, "name of a validator"));
const CODE: Label = ("code", Values::UpTo(40, "code of the refusal, see docs/reference/errors.md"));
const ROUTE: Label =
    ("route", Values::UpTo(ROUTES, "route without its parameters, as `v2/transactions`"));
const STATUS: Label = ("status", Values::UpTo(16, "HTTP status"));
const AT: Label = ("at", Values::Of(&["door", "log"]));
const SINK: Label = ("sink", Values::UpTo(SINKS_MAX, "name of a sink"));
const LINK: Label = ("link", Values::UpTo(64, "name of a link to another ledger"));
const PENDING: Label = ("kind", Values::Of(&["outbox", "prepared"]));
const STREAM: Label = ("kind", Values::Of(&["v1", "sse", "websocket"]));

cairn_metrics::metrics! {
    /// Metrics of a validator.
    Metrics, "cairn_build_info"

    // Consensus
    /// Height of the last stored block.
    height: Gauge = gauge("cairn_height", "blocks");
    /// Height of the chain by a certificate, or by peers with more than a third of the voting power.
    best_peer_height: Gauge = gauge("cairn_best_peer_height", "blocks");
    /// Round of the height that is being decided; 0 if none is.
    round: Gauge = gauge("cairn_round", "rounds");
    /// 1 when this validator votes, else 0.
    voting: Gauge = gauge("cairn_voting", "boolean");
    /// 1 when this validator serves requests and is not far behind its peers, else 0.
    ready: Gauge = gauge("cairn_ready", "boolean");
    /// 1 when this validator sees a quorum, else 0.
    quorum: Gauge = gauge("cairn_quorum", "boolean");
    /// Validators that may fail, greatest voting power first, before the quorum is lost; -1 without a quorum.
    quorum_margin: Gauge = gauge("cairn_quorum_margin", "validators");
    /// How often members continued the chain after the loss of a quorum.
    recoveries: Gauge = gauge("cairn_recoveries", "recoveries");
    /// Protocol of the next block.
    protocol: Gauge = gauge("cairn_protocol", "number");
    /// Validators of the federation.
    validators: Gauge = gauge("cairn_validators", "validators");
    /// Voting power of the federation.
    voting_power: Gauge = gauge("cairn_voting_power", "votes");
    /// Voting power of the validators that vote and that this one can reach, its own included.
    voting_power_reachable: Gauge = gauge("cairn_voting_power_reachable", "votes");
    /// Transactions committed by blocks stored since the start.
    committed: Counter = counter("cairn_committed_transactions_total", "transactions");
    /// Transactions refused, by admission or in a block.
    refused: Counters = counters("cairn_refused_transactions_total", "transactions", &[CODE]);
    /// Transactions in a block.
    block_transactions: Histogram = histogram(
        "cairn_block_transactions", "transactions",
        TRANSACTIONS
    );
    /// Time between two stored blocks.
    block_interval: Histogram = histogram(
        "cairn_block_interval_seconds", "seconds",
        LATENCY_SECONDS
    );
    /// Time from the arrival of a transaction until its block is stored, at this validator.
    commit_latency: Exemplified = exemplified(
        "cairn_commit_latency_seconds", "seconds",
        LATENCY_SECONDS, "transaction_id"
    );
    /// Time from the first proposal of a block to its decision.
    decision: Histogram = histogram("cairn_decision_seconds", "seconds", LATENCY_SECONDS);
    /// Rounds until a height was decided.
    rounds: Histogram = histogram("cairn_rounds", "rounds", ROUNDS);
    /// Blocks that this validator decided by votes.
    certificates: Counter = counter("cairn_certificates_total", "blocks");
    /// Certified blocks fetched from peers.
    sync_blocks: Counter = counter("cairn_sync_blocks_total", "blocks");
    /// Decided blocks whose certificate lacks the validator's signature.
    votes_missing: Counters = counters("cairn_votes_missing_total", "blocks", &[VALIDATOR]);
    /// 1 while the validator loses its turns as proposer because it has failed them, else 0.
    passed_over: Gauges = gauges("cairn_proposer_passed_over", "boolean", &[VALIDATOR]);
    /// Proposals checked; `missing`: the body of the block had not arrived.
    proposals: Counters = counters(
        "cairn_proposals_total", "proposals",
        &[("outcome", Values::Of(&["valid", "invalid", "missing"]))]
    );
    /// Proofs that a validator signed two conflicting messages.
    evidence: Counters = counters(
        "cairn_evidence_total", "pieces",
        &[("kind", Values::Of(&["votes", "proposals"]))]
    );
    /// Signatures that the journal of this validator refused because it had signed a conflicting
    /// message; the process then ends.
    double_sign_refusals: Counter = counter("cairn_double_sign_refusals_total", "signatures");
    /// 1 while another process runs with this validator's key or a copy of its data, so that both have stopped
    /// signing, else 0.
    duplicate_identity: Gauge = gauge("cairn_duplicate_identity", "boolean");
    /// Offset of this validator's clock from the median of its peers; positive if it is ahead.
    clock_offset: Real = real("cairn_clock_offset_seconds", "seconds");
    /// How far this machine's clock has jumped from the time that the node keeps, else 0.
    clock_jump: Gauge = gauge("cairn_clock_jump_seconds", "seconds");
    /// How far the time of the last block is ahead of the clock; 0 up to a minute.
    ledger_ahead: Gauge = gauge("cairn_ledger_ahead_seconds", "seconds");
    /// For how much longer erasure and pruning by time ignore a gap in this node's time, such as a long stop.
    expiry_wait: Gauge = gauge("cairn_expiry_wait_seconds", "seconds");

    // The ordered log
    /// 1 when this validator has no log (`order = "direct"`), else 0.
    order_absent: Gauge = gauge("cairn_order_absent", "boolean");
    /// 1 when this validator leads the log, else 0.
    order_leader: Gauge = gauge("cairn_order_leader", "boolean");
    /// 1 when the log has a leader that this validator can reach, else 0.
    order_has_leader: Gauge = gauge("cairn_order_has_leader", "boolean");
    /// Changes of the log's leader that this validator observed.
    order_leader_changes: Counter = counter("cairn_order_leader_changes_total", "changes");
    /// 1 while the validator may not lead the log because it did not serve, else 0.
    order_deposed: Gauges = gauges("cairn_order_deposed", "boolean", &[VALIDATOR]);
    /// Term of Raft, or of the writer of the log in TiKV.
    order_term: Gauge = gauge("cairn_order_term", "terms");
    /// Batches that the log has ordered and that are in no stored block.
    order_backlog: Gauge = gauge("cairn_order_backlog", "entries");
    /// Batches in stored blocks: ordered by the log here, taken without it, or alone with nothing to order them against.
    batches: Counters = counters(
        "cairn_batches_total", "batches", &[("path", Values::Of(&["log", "direct", "alone"]))]
    );
    /// Appends to the log by this validator.
    appends: Counters = counters(
        "cairn_appends_total", "batches",
        &[("outcome", Values::Of(&["done", "unavailable", "unknown", "too_large"]))]
    );
    /// Duration of an append to the log.
    append: Histogram = histogram("cairn_append_seconds", "seconds", LATENCY_SECONDS);
    /// Bytes of transactions that this validator sent in batches.
    appended_bytes: Counter = counter("cairn_appended_bytes_total", "bytes");
    /// Transactions sent again because a block omitted them.
    appended_again: Counter = counter("cairn_appended_again_transactions_total", "transactions");
    /// Times that this validator's copy of the log was outdated or damaged and was fetched again.
    log_recoveries: Counter = counter("cairn_log_recoveries_total", "recoveries");

    // The store
    /// Duration of an fdatasync, by class of file.
    fsync: Histograms = histograms(
        "cairn_fsync_seconds", "seconds",
        &[("class", Values::Of(&["journal", "blocks", "raft"]))], LATENCY_SECONDS
    );
    /// Time to flush the index, which has the state.
    snapshot: Histogram = histogram("cairn_snapshot_seconds", "seconds", LATENCY_SECONDS);
    /// Size of the data directory.
    data_bytes: Gauge = gauge("cairn_data_bytes", "bytes");
    /// Free space on the file system of the data directory.
    data_free_bytes: Gauge = gauge("cairn_data_free_bytes", "bytes");
    /// Size of the file system of the data directory.
    data_size_bytes: Gauge = gauge("cairn_data_size_bytes", "bytes");
    /// 1 while this validator takes no transactions because its disk is almost full, else 0.
    reads_only: Gauge = gauge("cairn_reads_only", "boolean");
    /// Height up to which the search index has the blocks; 0 while it is checked at the start.
    search_height: Gauge = gauge("cairn_search_height", "blocks");
    /// 1 when this node keeps no search index, else 0.
    search_off: Gauge = gauge("cairn_search_off", "boolean");
    /// Height up to which the index of accounts has the blocks. By default it advances only while it is in use.
    accounts_height: Gauge = gauge("cairn_accounts_height", "blocks");
    /// Bytes of the index's filters that do not fit into `index_memory_mib`, or are not loaded yet.
    unloaded_filters: Gauge = gauge("cairn_index_unloaded_filter_bytes", "bytes");
    /// 1 while the store responds, else 0; always 1 for the embedded store.
    store_reachable: Gauge = gauge("cairn_store_reachable", "boolean");
    /// Blocks that were read to find damage, and in TiKV compared with their rows.
    store_scrubbed: Counter = counter("cairn_store_scrubbed_blocks_total", "blocks");
    /// Blocks, rows, pages and files that were missing or wrong when they were read or compared.
    store_damaged: Counter = counter("cairn_store_damaged_rows_total", "rows");
    /// Damaged blocks that were replaced by those of a peer, and damaged files that were made again.
    store_repaired: Counter = counter("cairn_store_repaired_total", "records");
    /// Unix time at which everything in the store had last been read; 0 before that.
    store_read: Gauge = gauge("cairn_store_scrubbed_timestamp_seconds", "seconds");
    /// Times that the search index was damaged and was built again.
    search_repairs: Counter = counter("cairn_search_repairs_total", "repairs");
    /// 1 while the store is in a TiKV that does not respond, else 0.
    tikv_unreachable: Gauge = gauge("cairn_tikv_unreachable", "boolean");
    /// Committed blocks that are not in TiKV yet: the tail.
    tikv_tail_blocks: Gauge = gauge("cairn_tikv_tail_blocks", "blocks");
    /// Size of the tail.
    tikv_tail_bytes: Gauge = gauge("cairn_tikv_tail_bytes", "bytes");
    /// Age of the tail's oldest block.
    tikv_tail_age: Gauge = gauge("cairn_tikv_tail_age_seconds", "seconds");
    /// 1 if the resume key and the last resume point were stored, so that an empty volume can continue from TiKV; else 0.
    tikv_resumable: Gauge = gauge("cairn_tikv_resumable", "boolean");
    /// Limit of the cache on the volume; 0 if the volume keeps all indexes.
    tikv_cache_bytes: Gauge = gauge("cairn_tikv_cache_bytes", "bytes");
    /// Bytes of the indexes that only TiKV has.
    tikv_evicted_bytes: Gauge = gauge("cairn_tikv_evicted_bytes", "bytes");
    /// Pages of the indexes that were read from TiKV.
    tikv_fetched_pages: Counter = counter("cairn_tikv_fetched_pages_total", "pages");
    /// Those that were missing or wrong.
    tikv_missing_pages: Counter = counter("cairn_tikv_missing_pages_total", "pages");
    /// Duration of a call to TiKV, including its retries.
    tikv_calls: Histograms = histograms(
        "cairn_tikv_call_seconds", "seconds",
        &[("kind", Values::UpTo(10, "what was called")), ("outcome", Values::Of(&["yes", "refused", "unreachable", "bug"]))], CALL_SECONDS
    );

    // The mempool
    /// Transactions that wait for a decision.
    pending_transactions: Gauge = gauge("cairn_pending_transactions", "transactions");
    /// Maximum number of transactions that may wait.
    pending_transactions_max: Gauge = gauge("cairn_pending_transactions_max", "transactions");
    /// Bytes of transactions that wait for a decision.
    pending_bytes: Gauge = gauge("cairn_pending_bytes", "bytes");
    /// Maximum number of bytes that may wait.
    pending_bytes_max: Gauge = gauge("cairn_pending_bytes_max", "bytes");
    /// Time to parse transactions that arrived together, and to check their ids, schemas and signatures; `door` is admission.
    verification: Histograms = histograms("cairn_verification_seconds", "seconds", &[AT], CHECK_SECONDS);
    /// Number of transactions that arrived together; `door` is admission.
    verification_transactions: Histograms = histograms(
        "cairn_verification_transactions", "transactions",
        &[AT], TRANSACTIONS
    );

    // The API
    /// HTTP answers.
    http_requests: Counters = counters("cairn_http_requests_total", "requests", &[ROUTE, STATUS]);
    /// Time from the head of a request to the head of its answer.
    http_request: Histograms = histograms(
        "cairn_http_request_seconds", "seconds",
        &[ROUTE], LATENCY_SECONDS
    );
    /// Open HTTP connections.
    http_connections: Gauge = gauge("cairn_http_connections", "connections");
    /// Idle connections closed to make room for new ones.
    http_connections_evicted: Counter = counter("cairn_http_connections_evicted_total", "connections");
    /// 1 if the last request to the signer of the member key failed, else 0.
    signer_failing: Gauge = gauge("cairn_signer_failing", "boolean");
    /// Requests to the signer of the member key.
    signer_requests: Counter = counter("cairn_signer_requests_total", "requests");
    /// Unix time until which the validator can connect without its signer; 0 with a key file.
    delegation_expiry: Gauge = gauge("cairn_delegation_expiry_seconds", "seconds");
    /// Unix time at which the certificate of the API ends; 0 without TLS.
    tls_certificate_expiry: Gauge = gauge("cairn_tls_certificate_expiry_seconds", "seconds");
    /// Open event streams.
    streams: Gauges = gauges("cairn_streams", "streams", &[STREAM]);
    /// Events sent to readers of streams.
    stream_events: Counters = counters("cairn_stream_events_total", "events", &[STREAM]);
    /// Readers of streams that were disconnected.
    stream_readers_dropped: Counters = counters(
        "cairn_stream_readers_dropped_total", "readers",
        &[("reason", Values::Of(&["slow", "behind", "silent", "trouble"]))]
    );
    /// Spans of traces that were not delivered to a collector.
    spans_dropped: Counters = counters(
        "cairn_spans_dropped_total", "spans",
        &[("reason", Values::Of(&["busy", "queue_full", "unreachable", "refused"]))]
    );

    // Sinks
    /// Height of the last block that the target of a sink has.
    sink_height: Gauges = gauges("cairn_sink_height", "blocks", &[SINK]);
    /// Certified blocks that the target of a sink lacks.
    sink_behind_blocks: Gauges = gauges("cairn_sink_behind_blocks", "blocks", &[SINK]);
    /// Age of the oldest block that the target of a sink lacks; 0 if it has all.
    sink_behind_seconds: Gauges = gauges("cairn_sink_behind_seconds", "seconds", &[SINK]);
    /// Failed attempts of a sink.
    sink_errors: Counters = counters("cairn_sink_errors_total", "errors", &[SINK]);
    /// 1 while a sink retries after an error, else 0.
    sink_failing: Gauges = gauges("cairn_sink_failing", "boolean", &[SINK]);
    /// 1 when a sink has stopped and needs a person, else 0.
    sink_stopped: Gauges = gauges("cairn_sink_stopped", "boolean", &[SINK]);
    /// Transactions that a sink has written or settled, or events that it has sent.
    sink_delivered: Counters = counters("cairn_sink_delivered_total", "items", &[SINK]);
    /// Events that have failed for good, and are kept.
    sink_dead_letters: Gauges = gauges("cairn_sink_dead_letters", "events", &[SINK]);
    /// Rows of the outbox and prepared transactions that are not settled.
    sink_pending: Gauges = gauges("cairn_sink_pending", "transactions", &[SINK, PENDING]);
    /// Age of the oldest row of the outbox or prepared transaction that is not settled.
    sink_pending_oldest: Gauges = gauges("cairn_sink_pending_oldest_seconds", "seconds", &[SINK, PENDING]);
    /// How often a sink passed over a source of blocks.
    sink_source_faults: Counters = counters(
        "cairn_sink_source_faults_total", "faults",
        &[SINK, ("fault", Values::Of(&["unreachable", "invalid", "lagging", "withholding"]))]
    );

    // Gateways
    /// Writes that a gateway has found well-formed and permitted.
    gateway_writes: Counters = counters(
        "cairn_gateway_writes_total", "requests",
        &[
            ("action", Values::UpTo(12, "action of the route, as `transfer`")),
            ("outcome", Values::Of(&["committed", "repeated", "offered", "refused", "unknown", "failed"])),
        ]
    );
    /// Events of log shippers, by what a gateway has made of them.
    gateway_events: Counters = counters(
        "cairn_gateway_events_total", "events",
        &[("outcome", Values::Of(&["written", "repeated", "stand_in"]))]
    );
    /// 1 while a gateway reaches a validator of each shard that has every decided block, else 0.
    gateway_ledger_up: Gauges = gauges("cairn_gateway_ledger_up", "boolean", &[]);

    // The mesh
    /// Validators to which this one is connected.
    peers_connected: Gauge = gauge("cairn_peers_connected", "validators");
    /// Connections to validators that were established.
    mesh_connects: Counter = counter("cairn_mesh_connects_total", "connections");
    /// Bytes sent to validators.
    mesh_sent_bytes: Counter = counter("cairn_mesh_sent_bytes_total", "bytes");
    /// Bytes received from validators.
    mesh_received_bytes: Counter = counter("cairn_mesh_received_bytes_total", "bytes");
    /// Last round trip to a connected validator, measured every five seconds.
    peer_round_trip: Reals = reals("cairn_peer_round_trip_seconds", "seconds", &[VALIDATOR]);
    /// Bytes sent to a validator.
    peer_sent_bytes: Counters = counters("cairn_peer_sent_bytes_total", "bytes", &[VALIDATOR]);
    /// Bytes received from a validator.
    peer_received_bytes: Counters = counters("cairn_peer_received_bytes_total", "bytes", &[VALIDATOR]);
    /// Bytes that wait to be sent to validators.
    mesh_queue_bytes: Gauge = gauge("cairn_mesh_queue_bytes", "bytes");
    /// Frames that were not sent to validators, or not accepted from them.
    frames_dropped: Counters = counters(
        "cairn_frames_dropped_total", "frames",
        &[("reason", Values::Of(&["queue_full", "malformed", "overloaded", "unauthenticated"]))]
    );

    // Observers
    /// Connections of observers to this validator.
    observers_connected: Gauge = gauge("cairn_observers_connected", "connections");
    /// Blocks that this validator sent to observers.
    observers_sent_blocks: Counter = counter("cairn_observers_sent_blocks_total", "blocks");
    /// 1 when this process is an observer, else 0. An observer has no series about votes, the log and the mesh.
    observer: Gauge = gauge("cairn_observer", "boolean");
    /// At an observer: 0 while the validators refuse its key, else 1.
    observer_admitted: Gauge = gauge("cairn_observer_admitted", "boolean");
    /// Time since a quorum last reported no block that this observer lacks, or since its start.
    observer_staleness: Real = real("cairn_observer_staleness_seconds", "seconds");
    /// Blocks that this observer got from a validator.
    source_blocks: Counters = counters("cairn_observer_source_blocks_total", "blocks", &[VALIDATOR]);
    /// 1 while this observer passes over a validator that lies, lags, is slow or does not answer, else 0.
    source_passed_over: Gauges = gauges("cairn_observer_source_passed_over", "boolean", &[VALIDATOR]);
    /// Answers of a validator to this observer with a block that is not of this chain.
    source_lies: Counters = counters("cairn_observer_source_lies_total", "answers", &[VALIDATOR]);

    // Certified reads
    /// Certified reads that clients asked for, by whether enough validators signed.
    certified_reads: Counters = counters(
        "cairn_certified_reads_total", "reads",
        &[("outcome", Values::Of(&["certified", "unavailable"]))]
    );
    /// Requests of peers to sign the result of a read.
    read_signatures: Counters = counters(
        "cairn_read_signatures_total", "requests",
        &[("outcome", Values::Of(&["signed", "declined"]))]
    );
    /// Signatures of validators that were not for the result that was computed here.
    read_disagreements: Counter = counter("cairn_read_disagreements_total", "signatures");

    // Pruning
    /// Height up to which this node has dropped its blocks.
    pruned_height: Gauge = gauge("cairn_pruned_height", "blocks");
    /// Blocks that `retention` would drop, and that this node has to keep. Its status says why.
    pruning_held_blocks: Gauge = gauge("cairn_pruning_held_blocks", "blocks");
    /// 1 while this node lacks blocks and knows of no safe copy, or cannot fetch them, else 0.
    history_at_risk: Gauge = gauge("cairn_history_at_risk", "boolean");
    /// Reads of dropped blocks from the backup, or from its files in memory.
    history_reads: Counters = counters(
        "cairn_history_reads_total", "blocks",
        &[("outcome", Values::Of(&["ok", "unavailable", "damaged"]))]
    );
    /// Size of the files that were downloaded from the backup for these reads.
    history_read_bytes: Counter = counter("cairn_history_read_bytes_total", "bytes");

    // Erasure
    /// Committed erasures that were read since the start, earlier ones included.
    erasures: Counter = counter("cairn_erasures_total", "erasures");
    /// Erasures that this node cannot confirm yet.
    erasures_pending: Gauge = gauge("cairn_erasures_pending", "erasures");
    /// How long the oldest work on an erasure has waited.
    erasure_pending_seconds: Gauge = gauge("cairn_erasure_pending_seconds", "seconds");
    /// Committed and refused transactions whose data was removed from the blocks here.
    erased_transactions: Counter = counter("cairn_erased_transactions_total", "transactions");
    /// Blocks that came with a mark of erasure that no committed erasure covers.
    erasure_false_marks: Counter = counter("cairn_erasure_false_marks_total", "blocks");

    // Links to other ledgers
    /// 1 while the link is open, else 0.
    link_open: Gauges = gauges("cairn_link_open", "boolean", &[LINK]);
    /// 1 while the link is frozen, else 0.
    link_frozen: Gauges = gauges("cairn_link_frozen", "boolean", &[LINK]);
    /// 1 while the status of the link names a problem, else 0.
    link_failing: Gauges = gauges("cairn_link_failing", "boolean", &[LINK]);
    /// 1 while this validator is the carrier of the link, else 0.
    link_carrying: Gauges = gauges("cairn_link_carrying", "boolean", &[LINK]);
    /// Moves that are locked here for the other ledger.
    link_open_moves: Gauges = gauges("cairn_link_open_moves", "moves", &[LINK]);
    /// Age of the oldest move that is locked here for the other ledger.
    link_oldest_move: Gauges = gauges("cairn_link_oldest_move_seconds", "seconds", &[LINK]);
    /// Time since this validator last saw that the other ledger has the validators of the open link.
    link_unchecked: Gauges = gauges("cairn_link_unchecked_seconds", "seconds", &[LINK]);
    /// Committed transactions that this node has made for the link.
    link_carried: Counters = counters("cairn_link_carried_transactions_total", "transactions", &[LINK]);
    /// Requests to the other ledger that failed, or got a false proof.
    link_source_errors: Counters = counters("cairn_link_source_errors_total", "requests", &[LINK]);
    /// 1 while the links cannot become those of the file of links, else 0.
    links_file_problem: Gauge = gauge("cairn_links_file_problem", "boolean");
    /// Moves from this ledger that were locked, settled or refunded since the start.
    moves: Counters = counters(
        "cairn_moves_total", "moves",
        &[("outcome", Values::Of(&["locked", "settled", "refunded"]))]
    );
    /// Time from the block of a lock to the block of its settlement.
    move_duration: Histogram = histogram(
        "cairn_move_seconds", "seconds",
        LATENCY_SECONDS
    );

    // The process
    /// Threads that run tasks.
    tokio_workers: Gauge = gauge("cairn_tokio_workers", "threads");
    /// Tasks that have not ended.
    tokio_tasks: Gauge = gauge("cairn_tokio_tasks", "tasks");
    /// Tasks in the global queue that wait for a thread.
    tokio_queue_depth: Gauge = gauge("cairn_tokio_queue_depth", "tasks");
}

impl Metrics {
    /// Removes the series that describe the validators of an epoch, so that former ones leave none.
    pub fn forget_validators(&self) {
        self.passed_over.reset();
        self.order_deposed.reset();
        self.peer_round_trip.reset();
        self.peer_sent_bytes.reset();
        self.peer_received_bytes.reset();
    }

    /// The page of a process that is no node, with the metrics whose names begin with one of `prefixes`. The zeros of
    /// the others would raise a node's alerts.
    pub fn page_of(&self, prefixes: &[&str]) -> String {
        let is_own = |line: &&str| {
            let name = line.trim_start_matches("# HELP ").trim_start_matches("# TYPE ");
            prefixes.iter().any(|prefix| name.starts_with(prefix))
        };
        self.page(Format::Text).split_inclusive('\n').filter(is_own).collect()
    }

    /// Counts a check of transactions that arrived together, in admission or from the log.
    pub fn checked(&self, at: &str, transactions: usize, seconds: f64) {
        #[expect(clippy::cast_precision_loss, reason = "a batch is far below 2^52")]
        let transactions = transactions as f64;
        self.verification.with_label_values(&[at]).observe(seconds);
        self.verification_transactions.with_label_values(&[at]).observe(transactions);
    }
}

/// A count as the value of a gauge.
pub fn value_of(count: impl TryInto<i64>) -> i64 {
    count.try_into().unwrap_or(i64::MAX)
}

/// Increases a counter to a total that is counted elsewhere.
pub fn advance_to(counter: &Counter, all: u64) {
    counter.inc_by(all.saturating_sub(counter.get()));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_list_is_sound_and_bounded() {
        let metrics = Metrics::new();
        cairn_metrics::assert_sound(metrics.described(), "cairn_");
        // With 31 validators, every route with every status, and every kind of failure of TiKV.
        let series: usize = metrics.described().iter().map(Described::series_max).sum();
        assert!(series < 6200, "{series} series");
    }

    #[test]
    fn counted_values_are_served() {
        let metrics = Metrics::new();
        metrics.height.set(7);
        metrics.refused.with_label_values(&["DOUBLE_SPEND"]).inc();
        metrics.fsync.with_label_values(&["journal"]).observe(0.002);
        for format in [Format::Text, Format::OpenMetrics] {
            let page = metrics.page(format);
            for line in [
                "cairn_height 7",
                "cairn_refused_transactions_total{code=\"DOUBLE_SPEND\"} 1",
                "cairn_fsync_seconds_bucket{class=\"journal\",le=\"0.0025\"} 1",
            ] {
                assert!(page.lines().any(|l| l == line), "{line} is not in\n{page}");
            }
        }
    }

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs /proc: run it on Linux")]
    fn the_process_is_resident() {
        let page = Metrics::new().page(Format::Text);
        let line = page.lines().find(|line| line.starts_with("process_resident_memory_bytes "));
        let bytes = line.and_then(|line| line.split(' ').nth(1)?.parse::<u64>().ok());
        assert!(bytes.is_some_and(|bytes| bytes > 0), "{line:?}");
    }
}
