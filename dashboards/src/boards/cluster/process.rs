//! The resources that each validator uses.

use crate::boards::{
    Panel, Query, Row,
    board::Unit,
    promql::{VALIDATOR, by_validator, rate_by},
};

/// Each process has one of these labels.
const PROCESS: &str = "{{cairndb_io_validator}}{{cairndb_io_sink}}{{cairndb_io_gateway}}";

/// Leaves out the processes of a managed TiKV, which have none of them.
fn by_process(expression: &str) -> String {
    let labels = "cairndb_io_validator, cairndb_io_sink, cairndb_io_gateway";
    format!("max by ({labels}) ({expression}) unless on ({labels}) vector(0)")
}

pub(super) fn row() -> Row {
    Row::new(
        "Process",
        vec![
            Panel::lines("CPU", Unit::Count, "CPU cores that each validator uses. Near the limit of the container or machine, everything slows down: raise the limit or reduce the load.")
                .query(PROCESS, by_process("rate(process_cpu_seconds_total{@}[$__rate_interval])")),
            Panel::lines("Memory", Unit::Bytes, "Resident memory of each validator. It grows with the load up to the limits in the configuration. Above its memory limit, Kubernetes kills the pod (OOMKilled).")
                .query(PROCESS, by_process("process_resident_memory_bytes{@}")),
            Panel::lines("Runtime queue", Unit::Count, "Tasks that are ready to run and wait for a thread. Above 0 for long: there is not enough CPU, or a task blocks a thread.")
                .query(VALIDATOR, by_validator("cairn_tokio_queue_depth")),
            Panel::lines("Runtime tasks", Unit::Count, "Tasks of the asynchronous runtime: a few for each connection and stream. If their number grows while the number of connections does not, tasks leak: report it.")
                .query(VALIDATOR, by_validator("cairn_tokio_tasks")),
            Panel::lines("Threads", Unit::Count, "Threads of each validator, and the worker threads of the runtime. It rises only briefly, while old rows are read from the disk.")
                .query(PROCESS, by_process("process_threads{@}"))
                .add(Query::new("running tasks", "max(cairn_tokio_workers{@})").colour("text").dashed()),
            Panel::lines("Open files, share of the limit", Unit::Ratio, "Open file descriptors as a share of the limit of the process. Near 100 %, connections are refused: raise the limit (LimitNOFILE, or that of the container).")
                .max(1.0)
                .query(PROCESS, by_process("process_open_fds{@} / process_max_fds{@}")),
            Panel::lines("Filters on disk", Unit::Bytes, "Filters of the index that are not in memory. They cost each transaction further reads of the disk. If this stays above 0, raise `index_memory_mib` and the memory limit by that much.")
                .sized(8, 6)
                .query(VALIDATOR, by_validator("cairn_index_unloaded_filter_bytes")),
            Panel::lines("Dropped spans, by reason", Unit::PerSecond, "Spans of traces that were not delivered. *unreachable* and *refused*: check the collector, and [traces] in the configuration. *busy* and *queue_full*: there are more spans than can be sent, so lower `sample`. Traces never delay the ledger.")
                .sized(16, 6)
                .add(Query::new("{{reason}}", rate_by("reason", "cairn_spans_dropped_total")).may_be_empty("only when spans were dropped")),
        ],
    )
}
