//! Alerts for the resources of a validator: disk, file descriptors, certificate, signer.

use super::{Alert, AlertTest, Severity, alice};

pub(super) const ALERTS: &[Alert] = &[
    DISK_SLOW,
    DISK_FILLING,
    DISK_ALMOST_FULL,
    STORE_REPAIRED,
    FDS_RUNNING_OUT,
    CERTIFICATE_EXPIRING,
    CERTIFICATE_ALMOST_EXPIRED,
    SIGNER_FAILING,
];

const DISK_SLOW: Alert = Alert {
    name: "CairnDiskSlow",
    severity: Severity::Warning,
    hold: "10m",
    expression: "
        histogram_quantile(0.99, sum by (VALIDATOR, le) (rate(cairn_fsync_seconds_bucket{SCOPE}[10m]))) > 0.5
        and on (VALIDATOR) sum by (VALIDATOR) (increase(cairn_fsync_seconds_count{SCOPE}[10m])) > 100
    ",
    cluster_expression: None,
    summary: "The disk of {{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} is slow",
    description: "One in a hundred writes takes {{ $value | humanizeDuration }} or longer until it is durable. The validator signs and stores nothing before that: its votes and proposals are late, and while it leads the log, the log is.",
    tests: &[
        AlertTest::new("one in ten takes a second")
            .series(&[
                ("cairn_fsync_seconds_bucket{alice, class=\"journal\", le=\"0.01\"}", "0+90x40"),
                ("cairn_fsync_seconds_bucket{alice, class=\"journal\", le=\"0.5\"}", "0+90x40"),
                ("cairn_fsync_seconds_bucket{alice, class=\"journal\", le=\"1.0\"}", "0+100x40"),
                ("cairn_fsync_seconds_bucket{alice, class=\"journal\", le=\"+Inf\"}", "0+100x40"),
                ("cairn_fsync_seconds_count{alice, class=\"journal\"}", "0+100x40"),
            ])
            .fires_at("30m", &[alice("950ms")]),
        AlertTest::new("all within ten milliseconds")
            .series(&[
                ("cairn_fsync_seconds_bucket{alice, class=\"journal\", le=\"0.01\"}", "0+100x40"),
                ("cairn_fsync_seconds_bucket{alice, class=\"journal\", le=\"+Inf\"}", "0+100x40"),
                ("cairn_fsync_seconds_count{alice, class=\"journal\"}", "0+100x40"),
            ])
            .silent_at("30m"),
        AlertTest::new("one slow write among few")
            .series(&[
                ("cairn_fsync_seconds_bucket{alice, class=\"raft\", le=\"0.01\"}", "0+2x40"),
                ("cairn_fsync_seconds_bucket{alice, class=\"raft\", le=\"0.5\"}", "0+2x40"),
                ("cairn_fsync_seconds_bucket{alice, class=\"raft\", le=\"1.0\"}", "0+3x40"),
                ("cairn_fsync_seconds_bucket{alice, class=\"raft\", le=\"+Inf\"}", "0+3x40"),
                ("cairn_fsync_seconds_count{alice, class=\"raft\"}", "0+3x40"),
            ])
            .silent_at("30m"),
    ],
};

const DISK_FILLING: Alert = Alert {
    name: "CairnDiskFilling",
    severity: Severity::Warning,
    hold: "1h",
    // Not in the first hours, in which the validator allocates files in advance.
    expression: "
        min by (VALIDATOR) (cairn_data_free_bytes{SCOPE} / cairn_data_size_bytes{SCOPE}) < 0.5
        and on (VALIDATOR) min by (VALIDATOR) (predict_linear(cairn_data_free_bytes{SCOPE}[6h], 3 * 86400)) < 0
        and on (VALIDATOR) min by (VALIDATOR) (cairn_data_free_bytes{SCOPE} offset 6h) > 0
        unless on (VALIDATOR) min by (VALIDATOR) (cairn_data_free_bytes{SCOPE} / cairn_data_size_bytes{SCOPE}) < 0.1
    ",
    cluster_expression: None,
    summary: "The volume of {{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} is full within three days",
    description: "{{ $value | humanizePercentage }} of it is free. At the rate of the last six hours it is full within three days. A validator with a full volume takes no transactions.",
    tests: &[
        AlertTest::new("a gigabyte an hour, of forty")
            .step("10m")
            .series(&[
                ("cairn_data_free_bytes{alice}", "48000000000-166666667x60"),
                ("cairn_data_size_bytes{alice}", "100000000000+0x60"),
            ])
            .fires_at("9h", &[alice("39%")]),
        AlertTest::new("it is almost full, for which there is another alert")
            .step("10m")
            .series(&[
                ("cairn_data_free_bytes{alice}", "18000000000-166666667x60"),
                ("cairn_data_size_bytes{alice}", "100000000000+0x60"),
            ])
            .silent_at("9h"),
        AlertTest::new("a month is left")
            .step("10m")
            .series(&[
                ("cairn_data_free_bytes{alice}", "48000000000-10000000x60"),
                ("cairn_data_size_bytes{alice}", "100000000000+0x60"),
            ])
            .silent_at("9h"),
        AlertTest::new("files that are allocated at a start")
            .step("10m")
            .series(&[
                ("cairn_data_free_bytes{alice}", "48000000000 40000000000 39000000000+0x60"),
                ("cairn_data_size_bytes{alice}", "100000000000+0x60"),
            ])
            .silent_at("3h"),
    ],
};

const DISK_ALMOST_FULL: Alert = Alert {
    name: "CairnDiskAlmostFull",
    severity: Severity::Critical,
    hold: "5m",
    expression: "
        min by (VALIDATOR) (cairn_data_free_bytes{SCOPE} / cairn_data_size_bytes{SCOPE}) < 0.1
        and on (VALIDATOR) min by (VALIDATOR) (cairn_data_free_bytes{SCOPE}) < 20e9
        or min by (VALIDATOR) (cairn_data_free_bytes{SCOPE} / cairn_data_size_bytes{SCOPE})
        and on (VALIDATOR) max by (VALIDATOR) (cairn_reads_only{SCOPE}) == 1
    ",
    cluster_expression: None,
    summary: "The volume of {{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} has {{ $value | humanizePercentage }} left",
    description: "A validator with a full volume takes no transactions and serves reads. While others write it can end (exit code 14), and its voting power is missing until there is space. Volumes of the same size fill at the same time: then clients cannot write.",
    tests: &[
        AlertTest::new("five of a hundred gigabytes")
            .series(&[
                ("cairn_data_free_bytes{alice}", "5e9+0x20"),
                ("cairn_data_size_bytes{alice}", "100e9+0x20"),
            ])
            .fires_at("10m", &[alice("5%")]),
        AlertTest::new("a small volume on which the validator takes no transactions")
            .series(&[
                ("cairn_data_free_bytes{alice}", "60e6+0x20"),
                ("cairn_data_size_bytes{alice}", "300e6+0x20"),
                ("cairn_reads_only{alice}", "1+0x20"),
            ])
            .fires_at("10m", &[alice("20%")]),
        AlertTest::new("400 of 5000 gigabytes")
            .series(&[
                ("cairn_data_free_bytes{alice}", "400e9+0x20"),
                ("cairn_data_size_bytes{alice}", "5000e9+0x20"),
            ])
            .silent_at("10m"),
        AlertTest::new("during the foundation, before the size is known")
            .series(&[
                ("cairn_data_free_bytes{alice}", "0+0x20"),
                ("cairn_data_size_bytes{alice}", "0+0x20"),
            ])
            .silent_at("10m"),
    ],
};

const STORE_REPAIRED: Alert = Alert {
    name: "CairnStoreRepaired",
    severity: Severity::Warning,
    hold: "0m",
    // Usually counted right after a start, where `increase` misses the first value of the new series.
    expression: "
        sum by (VALIDATOR) (increase(cairn_store_repaired_total{SCOPE}[1h])) > 0
        or sum by (VALIDATOR) (cairn_store_repaired_total{SCOPE} unless cairn_store_repaired_total{SCOPE} offset 1h) > 0
    ",
    cluster_expression: None,
    summary: "{{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} replaced damaged data",
    description: "{{ $value | humanize }} blocks and files within an hour were damaged on its volume, and were replaced. Nothing is lost, but a disk that damages data will do so again.",
    tests: &[
        AlertTest::new("detected at a start")
            .series(&[("cairn_store_repaired_total{alice}", "_x10 3+0x10")])
            .fires_at("11m", &[alice("3")]),
        AlertTest::new("hours ago")
            .series(&[("cairn_store_repaired_total{alice}", "_x10 3+0x240")])
            .silent_at("200m"),
    ],
};

const FDS_RUNNING_OUT: Alert = Alert {
    name: "CairnFdsRunningOut",
    severity: Severity::Warning,
    hold: "15m",
    expression: "
        max by (VALIDATOR) (
          process_open_fds{SCOPE, cairndb_io_validator!=\"\"} / process_max_fds{SCOPE, cairndb_io_validator!=\"\"}
        ) > 0.9
    ",
    cluster_expression: None,
    summary: "{{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} has {{ $value | humanizePercentage }} of its file descriptors open",
    description: "At the limit, the validator can open neither connections nor files. A file that cannot be opened ends the process.",
    tests: &[
        AlertTest::new("almost all")
            .series(&[("process_open_fds{alice}", "1000+0x30"), ("process_max_fds{alice}", "1024+0x30")])
            .fires_at("20m", &[alice("97.66%")]),
        AlertTest::new("a quarter")
            .series(&[("process_open_fds{alice}", "16000+0x30"), ("process_max_fds{alice}", "65536+0x30")])
            .silent_at("20m"),
    ],
};

const CERTIFICATE_EXPIRING: Alert = Alert {
    name: "CairnCertificateExpiring",
    severity: Severity::Warning,
    hold: "1h",
    // Not for certificates with a short validity that are renewed regularly.
    expression: "
        min by (VALIDATOR) (cairn_tls_certificate_expiry_seconds{SCOPE} > 0) - time() < 14 * 86400
        unless on (VALIDATOR) (
          min by (VALIDATOR) (cairn_tls_certificate_expiry_seconds{SCOPE})
          > min by (VALIDATOR) (cairn_tls_certificate_expiry_seconds{SCOPE} offset 10d > 0)
        )
    ",
    cluster_expression: None,
    summary: "The API certificate of {{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} expires in {{ $value | humanizeDuration }}",
    description: "It was not renewed in time. After it expires, clients that check certificates cannot connect to this validator. Connections between validators need no certificate.",
    tests: &[
        AlertTest::new("it expires in ten days and is not renewed")
            .step("1h")
            .series(&[("cairn_tls_certificate_expiry_seconds{alice}", "864000+0x40")])
            .fires_at("24h", &[alice("9d 0h 0m 0s")]),
        AlertTest::new("it expires in three weeks")
            .step("1h")
            .series(&[("cairn_tls_certificate_expiry_seconds{alice}", "1814400+0x40")])
            .silent_at("24h"),
        AlertTest::new("it is valid for a week and is renewed")
            .step("1h")
            .series(&[(
                "cairn_tls_certificate_expiry_seconds{alice}",
                "604800+0x119 1036800+0x119 1468800+0x119",
            )])
            .silent_at("300h"),
        AlertTest::new("plain HTTP")
            .step("1h")
            .series(&[("cairn_tls_certificate_expiry_seconds{alice}", "0+0x40")])
            .silent_at("24h"),
    ],
};

const CERTIFICATE_ALMOST_EXPIRED: Alert = Alert {
    name: "CairnCertificateAlmostExpired",
    severity: Severity::Critical,
    hold: "5m",
    expression: "min by (VALIDATOR) (cairn_tls_certificate_expiry_seconds{SCOPE} > 0) - time() < 4 * 3600",
    cluster_expression: None,
    summary: "The API certificate of {{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} expires within hours, or has expired",
    description: "Clients that check certificates cannot connect to this validator after it expires, in {{ $value | humanizeDuration }}.",
    tests: &[
        AlertTest::new("an hour is left")
            .series(&[("cairn_tls_certificate_expiry_seconds{alice}", "4200+0x60")])
            .fires_at("10m", &[alice("1h 0m 0s")]),
        AlertTest::new("it has expired")
            .series(&[("cairn_tls_certificate_expiry_seconds{alice}", "60+0x60")])
            .fires_at("11m", &[alice("-10m 0s")]),
        AlertTest::new("a day is left")
            .series(&[("cairn_tls_certificate_expiry_seconds{alice}", "86400+0x60")])
            .silent_at("10m"),
        AlertTest::new("plain HTTP")
            .series(&[("cairn_tls_certificate_expiry_seconds{alice}", "0+0x60")])
            .silent_at("10m"),
    ],
};

const SIGNER_FAILING: Alert = Alert {
    name: "CairnSignerFailing",
    severity: Severity::Warning,
    hold: "15m",
    expression: "max by (VALIDATOR) (cairn_signer_failing{SCOPE}) == 1",
    cluster_expression: None,
    summary: "The signer of {{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} fails",
    description: "The validator still votes on blocks, but signs nothing with its member key. After 30 days its peers refuse new connections.",
    tests: &[
        AlertTest::new("it stays away")
            .series(&[("cairn_signer_failing{alice}", "1+0x30")])
            .fires_at("20m", &[alice("")]),
        AlertTest::new("it has just failed")
            .series(&[("cairn_signer_failing{alice}", "0+0x15 1+0x15")])
            .silent_at("20m"),
    ],
};
