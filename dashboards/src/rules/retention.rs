//! Alerts for pruning and erasure. They never fire for clusters that use neither.

use super::{Alert, AlertTest, Severity, alice};

pub(super) const ALERTS: &[Alert] =
    &[PRUNING_HELD, HISTORY_AT_RISK, ERASURE_PENDING, FALSE_ERASURE];

const PRUNING_HELD: Alert = Alert {
    name: "CairnPruningHeldBack",
    severity: Severity::Warning,
    hold: "2h",
    expression: "max by (VALIDATOR) (cairn_pruning_held_blocks{SCOPE}) > 0",
    cluster_expression: None,
    summary: "{{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} cannot drop its old blocks",
    description: "Its disk grows beyond what retention allows. Usually no verified backup has these blocks, or a sink is behind. Its status has the reason.",
    tests: &[
        AlertTest::new("the backup has stopped")
            .series(&[("cairn_pruning_held_blocks{alice}", "40+0x200")])
            .fires_at("180m", &[alice("40")]),
        AlertTest::new("an hourly backup releases them")
            .series(&[("cairn_pruning_held_blocks{alice}", "40+0x100 0+0x5 40+0x100")])
            .silent_at("180m"),
    ],
};

const HISTORY_AT_RISK: Alert = Alert {
    name: "CairnHistoryAtRisk",
    severity: Severity::Critical,
    hold: "30m",
    expression: "max by (VALIDATOR) (cairn_history_at_risk{SCOPE}) == 1",
    cluster_expression: None,
    summary: "{{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} knows of no safe copy of blocks that it lacks",
    description: "Neither a verified backup nor enough validators have its pruned blocks, or it cannot fetch blocks that the others have pruned. One more lost disk may lose that history for good.",
    tests: &[
        AlertTest::new("the backup was deleted")
            .series(&[("cairn_history_at_risk{alice}", "0+0x5 1+0x60")])
            .fires_at("45m", &[alice("1")]),
        AlertTest::new("a validator with all blocks restarts")
            .series(&[("cairn_history_at_risk{alice}", "0+0x40 1+0x5 0+0x20")])
            .silent_at("45m"),
    ],
};

const ERASURE_PENDING: Alert = Alert {
    name: "CairnErasurePending",
    severity: Severity::Warning,
    hold: "5m",
    expression: "max by (VALIDATOR) (cairn_erasure_pending_seconds{SCOPE}) > 900",
    cluster_expression: None,
    summary: "{{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} has not carried out an erasure",
    description: "Its files may still hold data that a committed erasure covers, and it signs no confirmation. Its status has the reason.",
    tests: &[
        AlertTest::new("its disk is full")
            .series(&[("cairn_erasure_pending_seconds{alice}", "1000+0x30")])
            .fires_at("20m", &[alice("1000")]),
        AlertTest::new("a large erasure takes two minutes")
            .series(&[("cairn_erasure_pending_seconds{alice}", "0+0x18 60 120 0+0x10")])
            .silent_at("20m"),
    ],
};

const FALSE_ERASURE: Alert = Alert {
    name: "CairnFalseErasure",
    severity: Severity::Warning,
    hold: "0m",
    expression: "sum by (VALIDATOR) (increase(cairn_erasure_false_marks_total{SCOPE}[1h])) > 0",
    cluster_expression: None,
    summary: "{{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} got a block that was erased without authority",
    description: "A peer or a backup has left out data that no committed erasure covers. The node fetches the block from another peer.",
    tests: &[
        AlertTest::new("a peer withholds data")
            .series(&[("cairn_erasure_false_marks_total{alice}", "0+0x60 2+0x60")])
            .fires_at("70m", &[alice("2")]),
        AlertTest::new("it happened last week")
            .series(&[("cairn_erasure_false_marks_total{alice}", "2+0x120")])
            .silent_at("70m"),
    ],
};
