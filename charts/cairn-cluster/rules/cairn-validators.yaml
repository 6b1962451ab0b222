# Alerts and recording rules of Cairn. Generated from dashboards/src/rules. docs/reference/alerts.md describes them.
groups:
- name: cairn.chain
  rules:
  - alert: CairnNoValidators
    expr: |-
      count by (namespace, cairndb_io_cluster) (up{cairndb_io_validator!="", cairndb_io_observer=""} == 0)
      unless on (namespace, cairndb_io_cluster) (up{cairndb_io_validator!="", cairndb_io_observer=""} == 1)
    for: 5m
    labels:
      severity: critical
    annotations:
      summary: "No validator of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} responds"
      description: "Prometheus reads the metrics of no validator: none runs, or none can be reached. Clients can neither write nor read."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnNoValidators.md"
  - alert: CairnNoQuorum
    expr: |-
      max by (namespace, cairndb_io_cluster) (cairn_voting_power) - max by (namespace, cairndb_io_cluster) (cairn_voting_power_reachable)
      and on (namespace, cairndb_io_cluster) max by (namespace, cairndb_io_cluster) (cairn_quorum_margin) < 0
      and on (namespace, cairndb_io_cluster) max by (namespace, cairndb_io_cluster) (cairn_voting_power) > 0
    for: 2m
    labels:
      severity: critical
    annotations:
      summary: "Validators of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} see no quorum"
      description: "No validator can reach more than two thirds of the voting power; the best connected one lacks {{ $value }}. Until they are connected again nothing is decided: clients cannot write, and read only with stale=true."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnNoQuorum.md"
  - alert: CairnQuorumAtRisk
    expr: |-
      (
        min by (namespace, cairndb_io_cluster) (cairn_voting_power - cairn_voting_power_reachable) > 0
        and on (namespace, cairndb_io_cluster) max by (namespace, cairndb_io_cluster) (cairn_quorum_margin) == 0
      )
      or max by (namespace, cairndb_io_cluster) (
        cairn_voting_power - cairn_voting_power_reachable > 0
        and on (namespace, cairndb_io_cluster, cairndb_io_validator) cairn_voting == 0
        and on (namespace, cairndb_io_cluster, cairndb_io_validator) cairn_quorum_margin == 0
      )
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: "One more loss stops {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }}"
      description: "Voting power of {{ $value }} is missing. The remaining validators are a quorum only if none of them fails: after one more loss, nothing is decided."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnQuorumAtRisk.md"
  - alert: CairnChainStalled
    expr: |-
      sum by (namespace, cairndb_io_cluster) (
        max by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_pending_transactions) > 0
        and on (namespace, cairndb_io_cluster, cairndb_io_validator) max by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_quorum_margin) >= 0
        and on (namespace, cairndb_io_cluster, cairndb_io_validator) max by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_store_reachable) == 1
      )
      and on (namespace, cairndb_io_cluster) (
        max by (namespace, cairndb_io_cluster) (cairn_height) == max by (namespace, cairndb_io_cluster) (cairn_height offset 2m)
      )
    for: 3m
    labels:
      severity: critical
    annotations:
      summary: "The chain of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} is stalled"
      description: "{{ $value }} transactions are pending, there is a quorum, and no block was decided for five minutes: clients cannot write."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnChainStalled.md"
  - alert: CairnRoundsHigh
    expr: |-
      sum by (namespace, cairndb_io_cluster) (rate(cairn_rounds_sum[15m])) / sum by (namespace, cairndb_io_cluster) (rate(cairn_rounds_count[15m])) > 1.5
      and on (namespace, cairndb_io_cluster) max by (namespace, cairndb_io_cluster) (increase(cairn_rounds_count[15m])) > 20
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "Blocks of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} take {{ $value | humanize }} rounds"
      description: "Validators often reject the first proposal of a block, or receive it too late. Validators that are down do not explain all of it. Commits are slow."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnRoundsHigh.md"
  - alert: CairnVoteLatencyHigh
    expr: |-
      histogram_quantile(0.9, sum by (namespace, cairndb_io_cluster, le) (rate(cairn_decision_seconds_bucket[15m]))) > 1
      and on (namespace, cairndb_io_cluster) max by (namespace, cairndb_io_cluster) (increase(cairn_decision_seconds_count[15m])) > 20
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "Voting in {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} takes {{ $value | humanizeDuration }}"
      description: "One block in ten takes that long or longer from its proposal to its decision: the network, the disks or the CPUs are slow. Commits are slow."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnVoteLatencyHigh.md"
  - alert: CairnDoubleSign
    expr: |-
      sum by (namespace, cairndb_io_cluster) (increase(cairn_evidence_total[1h])) > 0
      or sum by (namespace, cairndb_io_cluster) (cairn_evidence_total unless cairn_evidence_total offset 1h) > 0
    for: 0m
    labels:
      severity: critical
    annotations:
      summary: "A validator of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} signed two conflicting messages"
      description: "Validators hold the proof that a key signed two different votes or proposals where one is allowed: a key was copied, a volume was restored, or a member is malicious. The ledger is correct while less than a third of the voting power does so."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnDoubleSign.md"
- name: cairn.order
  rules:
  - alert: CairnLogUnavailable
    expr: |-
      max by (namespace, cairndb_io_cluster) (cairn_order_has_leader unless on (namespace, cairndb_io_cluster, cairndb_io_validator) cairn_order_absent == 1) == 0
      and on (namespace, cairndb_io_cluster) max by (namespace, cairndb_io_cluster) (cairn_voting_power) > 0
      and on (namespace, cairndb_io_cluster) max by (namespace, cairndb_io_cluster) (cairn_quorum_margin) >= 0
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} decides blocks without its log"
      description: "No validator sees a leader of the log. Clients can write: batches go directly to all validators, and each proposer chooses their order."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnLogUnavailable.md"
  - alert: CairnLogBypassed
    expr: |-
      min by (namespace, cairndb_io_cluster) (
        sum by (namespace, cairndb_io_cluster, cairndb_io_validator) (increase(cairn_batches_total{path="direct"}[15m]))
        / (sum by (namespace, cairndb_io_cluster, cairndb_io_validator) (increase(cairn_batches_total{path!="alone"}[15m])) > 20)
        and on (namespace, cairndb_io_cluster, cairndb_io_validator) cairn_order_has_leader == 1
      ) > 0.9
    for: 30m
    labels:
      severity: warning
    annotations:
      summary: "{{ $value | humanizePercentage }} of the batches of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} bypass the log"
      description: "The log has a leader, and orders almost no batch in time. Clients can write. If the log is slow or busy, let proposers wait longer for it with log_wait_ms (spec.logWait on Kubernetes). If the members are too far apart for a log, the order direct is the remedy."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnLogBypassed.md"
  - alert: CairnLeaderDeposed
    expr: |-
      max by (namespace, cairndb_io_cluster, validator) (max_over_time(cairn_order_deposed[30m])) == 1
    for: 1h
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} is deposed as leader again and again"
      description: "It takes the lead of the log and does not order the batches of the others, who then replace it. Clients can write. Its disk or its line is too slow, or it is malicious."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnLeaderDeposed.md"
  - alert: CairnProposerPassedOver
    expr: |-
      max by (namespace, cairndb_io_cluster, validator) (cairn_proposer_passed_over and on (namespace, cairndb_io_cluster, cairndb_io_validator) cairn_quorum == 1) == 1
      and on (namespace, cairndb_io_cluster) (
        max by (namespace, cairndb_io_cluster) (increase(cairn_certificates_total[30m])) > 65 * max by (namespace, cairndb_io_cluster) (cairn_validators)
      )
      and on (namespace, cairndb_io_cluster, validator) (
        cairn_peer_round_trip_seconds
        or label_replace(cairn_quorum == 1, "validator", "$1", "cairndb_io_validator", "(.+)")
      )
      unless on (namespace, cairndb_io_cluster, validator) label_replace(cairn_voting == 0, "validator", "$1", "cairndb_io_validator", "(.+)")
    for: 40m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} keeps failing as proposer"
      description: "It is connected, and its proposals are late or rejected, so the others take its turns. Clients can write. Its line, its disk or its CPU is too slow, or its clock is off."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnProposerPassedOver.md"
- name: cairn.validators
  rules:
  - record: cairn:validator_behind:blocks
    expr: |-
      clamp_min(
        max by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_best_peer_height) - max by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_height)
        > max by (namespace, cairndb_io_cluster) (cairn_height) - on (namespace, cairndb_io_cluster) group_right () max by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_height)
        or max by (namespace, cairndb_io_cluster) (cairn_height) - on (namespace, cairndb_io_cluster) group_right () max by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_height),
        0
      )
  - alert: CairnValidatorDown
    expr: |-
      max by (namespace, cairndb_io_cluster, cairndb_io_validator) (up{cairndb_io_validator!="", cairndb_io_observer=""}) == 0
      and on (namespace, cairndb_io_cluster) max by (namespace, cairndb_io_cluster) (up{cairndb_io_validator!="", cairndb_io_observer=""}) == 1
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} does not respond"
      description: "Other validators of the federation respond. This one does not run, or Prometheus cannot reach it. The ledger continues without it while there is a quorum."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnValidatorDown.md"
  - alert: CairnValidatorRestarting
    expr: |-
      max by (namespace, cairndb_io_cluster, cairndb_io_validator) (changes(process_start_time_seconds{cairndb_io_validator!=""}[1h])) > 3
    for: 0m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} restarts repeatedly"
      description: "Its process restarted {{ $value | humanize }} times within an hour. Its exit code has the reason."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnValidatorRestarting.md"
  - alert: CairnPeersMissing
    expr: |-
      (
        max by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_validators - 1 - cairn_peers_connected) > 0
        and on (namespace, cairndb_io_cluster, cairndb_io_validator) max by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_validators - 1 - cairn_peers_connected)
          == on (namespace, cairndb_io_cluster) group_left () max by (namespace, cairndb_io_cluster) (cairn_validators - 1 - cairn_peers_connected)
      )
      unless on (namespace, cairndb_io_cluster) up{cairndb_io_validator!="", cairndb_io_observer=""} == 0
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} is not connected to {{ $value }} others"
      description: "Prometheus sees no validator that is down: the network between them fails, or a member elsewhere is down. Each missing validator counts as lost."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnPeersMissing.md"
  - alert: CairnValidatorNotVoting
    expr: |-
      max by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_voting) == 0
      and on (namespace, cairndb_io_cluster, cairndb_io_validator) max by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_validators) > 0
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} does not vote"
      description: "It follows the chain and signs nothing: its voting power is missing. Its /status has the reason."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnValidatorNotVoting.md"
  - alert: CairnValidatorLagging
    expr: |-
      cairn:validator_behind:blocks > 100
      unless on (namespace, cairndb_io_cluster, cairndb_io_validator) cairn_observer == 1
      unless on (namespace, cairndb_io_cluster, cairndb_io_validator) delta(cairn:validator_behind:blocks[10m]) < 0
      unless on (namespace, cairndb_io_cluster, cairndb_io_validator) max by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_quorum_margin) < 0
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} is {{ $value }} blocks behind"
      description: "It is connected to the others and does not catch up: its disk, its CPU or its network is too slow. It refuses reads, and its votes arrive too late to count."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnValidatorLagging.md"
  - alert: CairnSearchBehind
    expr: |-
      max by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_height offset 15m) - on (namespace, cairndb_io_cluster, cairndb_io_validator) max by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_search_height) > 0
      unless on (namespace, cairndb_io_cluster, cairndb_io_validator) cairn_search_off == 1
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "The search index of {{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} is more than 15 minutes behind"
      description: "{{ $value }} blocks that are older than that are missing in its search index: /api/v1/assets, /api/v1/metadata and filters do not find their content. Nothing else is affected."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnSearchBehind.md"
  - alert: CairnPendingFull
    expr: |-
      max by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_pending_transactions / cairn_pending_transactions_max) > 0.8
      or max by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_pending_bytes / cairn_pending_bytes_max) > 0.8
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "The mempool of {{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} is {{ $value | humanizePercentage }} full"
      description: "More transactions arrive than are decided. When the mempool is full, clients get POOL_FULL (503) and must retry."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnPendingFull.md"
  - alert: CairnDuplicateValidator
    expr: |-
      max by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_duplicate_identity) == 1
    for: 0m
    labels:
      severity: critical
    annotations:
      summary: "Two processes run as {{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }}"
      description: "They have the same key, or one runs on a copy of the other's data. Both have stopped signing, so that they cannot sign two different things: the voting power of this validator is missing until one of them is stopped."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnDuplicateValidator.md"
  - alert: CairnClockOff
    expr: |-
      max by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_clock_offset_seconds) > 1
      or min by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_clock_offset_seconds) < -1
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "The clock of {{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} is off by {{ $value | humanizeDuration }}"
      description: "That is the difference to the median of the clocks of its peers; a negative one means that this clock is behind. The times of the blocks that it proposes are wrong, and others may reject its proposals."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnClockOff.md"
  - alert: CairnClockJumped
    expr: |-
      max by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_clock_jump_seconds) > 0
    for: 1m
    labels:
      severity: warning
    annotations:
      summary: "The clock of {{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} has jumped by {{ $value | humanizeDuration }}"
      description: "The node keeps its former time. Correct the clock before the node restarts, because a start takes the new time for good. If the new time is right, restart the node."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnClockJumped.md"
  - alert: CairnLedgerTimeAhead
    expr: |-
      max by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_ledger_ahead_seconds) > 0
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "The last block of {{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} is dated {{ $value | humanizeDuration }} ahead"
      description: "Either this clock is behind, or blocks were dated by wrong clocks. Deadlines before the time of that block have passed. Keep the ledger and count deadlines from its time, because a restore loses the later blocks."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnLedgerTimeAhead.md"
  - alert: CairnLogRecovered
    expr: |-
      sum by (namespace, cairndb_io_cluster, cairndb_io_validator) (increase(cairn_log_recoveries_total[1h])) > 0
      or sum by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_log_recoveries_total unless cairn_log_recoveries_total offset 1h) > 0
    for: 0m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} fetched its copy of the ordered log again"
      description: "Entries that it had acknowledged were gone or damaged. It has them again and nothing is lost, but its disk loses data that it confirmed, or older data was restored."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnLogRecovered.md"
- name: cairn.volumes
  rules:
  - alert: CairnDiskSlow
    expr: |-
      histogram_quantile(0.99, sum by (namespace, cairndb_io_cluster, cairndb_io_validator, le) (rate(cairn_fsync_seconds_bucket[10m]))) > 0.5
      and on (namespace, cairndb_io_cluster, cairndb_io_validator) sum by (namespace, cairndb_io_cluster, cairndb_io_validator) (increase(cairn_fsync_seconds_count[10m])) > 100
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: "The disk of {{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} is slow"
      description: "One in a hundred writes takes {{ $value | humanizeDuration }} or longer until it is durable. The validator signs and stores nothing before that: its votes and proposals are late, and while it leads the log, the log is."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnDiskSlow.md"
  - alert: CairnDiskFilling
    expr: |-
      min by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_data_free_bytes / cairn_data_size_bytes) < 0.5
      and on (namespace, cairndb_io_cluster, cairndb_io_validator) min by (namespace, cairndb_io_cluster, cairndb_io_validator) (predict_linear(cairn_data_free_bytes[6h], 3 * 86400)) < 0
      and on (namespace, cairndb_io_cluster, cairndb_io_validator) min by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_data_free_bytes offset 6h) > 0
      unless on (namespace, cairndb_io_cluster, cairndb_io_validator) min by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_data_free_bytes / cairn_data_size_bytes) < 0.1
    for: 1h
    labels:
      severity: warning
    annotations:
      summary: "The volume of {{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} is full within three days"
      description: "{{ $value | humanizePercentage }} of it is free. At the rate of the last six hours it is full within three days. A validator with a full volume takes no transactions."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnDiskFilling.md"
  - alert: CairnDiskAlmostFull
    expr: |-
      min by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_data_free_bytes / cairn_data_size_bytes) < 0.1
      and on (namespace, cairndb_io_cluster, cairndb_io_validator) min by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_data_free_bytes) < 20e9
      or min by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_data_free_bytes / cairn_data_size_bytes)
      and on (namespace, cairndb_io_cluster, cairndb_io_validator) max by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_reads_only) == 1
    for: 5m
    labels:
      severity: critical
    annotations:
      summary: "The volume of {{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} has {{ $value | humanizePercentage }} left"
      description: "A validator with a full volume takes no transactions and serves reads. While others write it can end (exit code 14), and its voting power is missing until there is space. Volumes of the same size fill at the same time: then clients cannot write."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnDiskAlmostFull.md"
  - alert: CairnStoreRepaired
    expr: |-
      sum by (namespace, cairndb_io_cluster, cairndb_io_validator) (increase(cairn_store_repaired_total[1h])) > 0
      or sum by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_store_repaired_total unless cairn_store_repaired_total offset 1h) > 0
    for: 0m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} replaced damaged data"
      description: "{{ $value | humanize }} blocks and files within an hour were damaged on its volume, and were replaced. Nothing is lost, but a disk that damages data will do so again."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnStoreRepaired.md"
  - alert: CairnFdsRunningOut
    expr: |-
      max by (namespace, cairndb_io_cluster, cairndb_io_validator) (
        process_open_fds{cairndb_io_validator!=""} / process_max_fds{cairndb_io_validator!=""}
      ) > 0.9
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} has {{ $value | humanizePercentage }} of its file descriptors open"
      description: "At the limit, the validator can open neither connections nor files. A file that cannot be opened ends the process."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnFdsRunningOut.md"
  - alert: CairnCertificateExpiring
    expr: |-
      min by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_tls_certificate_expiry_seconds > 0) - time() < 14 * 86400
      unless on (namespace, cairndb_io_cluster, cairndb_io_validator) (
        min by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_tls_certificate_expiry_seconds)
        > min by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_tls_certificate_expiry_seconds offset 10d > 0)
      )
    for: 1h
    labels:
      severity: warning
    annotations:
      summary: "The API certificate of {{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} expires in {{ $value | humanizeDuration }}"
      description: "It was not renewed in time. After it expires, clients that check certificates cannot connect to this validator. Connections between validators need no certificate."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnCertificateExpiring.md"
  - alert: CairnCertificateAlmostExpired
    expr: |-
      min by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_tls_certificate_expiry_seconds > 0) - time() < 4 * 3600
    for: 5m
    labels:
      severity: critical
    annotations:
      summary: "The API certificate of {{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} expires within hours, or has expired"
      description: "Clients that check certificates cannot connect to this validator after it expires, in {{ $value | humanizeDuration }}."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnCertificateAlmostExpired.md"
  - alert: CairnSignerFailing
    expr: |-
      max by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_signer_failing) == 1
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "The signer of {{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} fails"
      description: "The validator still votes on blocks, but signs nothing with its member key. After 30 days its peers refuse new connections."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnSignerFailing.md"
- name: cairn.store
  rules:
  - alert: CairnStoreUnreachable
    expr: |-
      max by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_store_reachable) == 0
      and on (namespace, cairndb_io_cluster, cairndb_io_validator) max by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_validators) > 0
    for: 5m
    labels:
      severity: critical
    annotations:
      summary: "TiKV does not respond to {{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }}"
      description: "Reads of older data get STORE_UNAVAILABLE. The validator stops voting once a block needs such data, or its volume is almost full; a chain's only validator stops at once. Validators that share this TiKV fail together. It continues automatically when TiKV responds."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnStoreUnreachable.md"
  - alert: CairnStoreDamaged
    expr: |-
      sum by (namespace, cairndb_io_cluster, cairndb_io_validator) (increase(cairn_store_damaged_rows_total[1h])) > 0
    for: 0m
    labels:
      severity: critical
    annotations:
      summary: "{{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} found missing or damaged data in its store"
      description: "{{ $value | humanize }} blocks, files or rows within an hour. The validator never served them, and replaces them if a peer or its backup has a copy. But its disk fails, another program writes to its store, or TiKV lost data."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnStoreDamaged.md"
  - alert: CairnTikvBehind
    expr: |-
      max by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_tikv_tail_age_seconds) > 60
      unless on (namespace, cairndb_io_cluster, cairndb_io_validator) max by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_store_reachable) == 0
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "TiKV is {{ $value | humanizeDuration }} behind {{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }}"
      description: "TiKV responds, but takes the validator's blocks too slowly or not at all. They stay on its volume. When that is almost full, commits wait for TiKV."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnTikvBehind.md"
  - alert: CairnTikvErrors
    expr: |-
      sum by (namespace, cairndb_io_cluster, cairndb_io_validator) (rate(cairn_tikv_call_seconds_count{outcome=~"unreachable|bug"}[10m]))
        / sum by (namespace, cairndb_io_cluster, cairndb_io_validator) (rate(cairn_tikv_call_seconds_count[10m])) > 0.05
      unless on (namespace, cairndb_io_cluster, cairndb_io_validator) max by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_store_reachable) == 0
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: "{{ $value | humanizePercentage }} of the calls to TiKV by {{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} fail"
      description: "The validator retries them, which slows reads, and keeps blocks longer on its volume. TiKV or the network to it has a problem."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnTikvErrors.md"
  - alert: CairnTikvNotResumable
    expr: |-
      max by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_tikv_resumable) == 0
      and on (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_tikv_cache_bytes > 0 or max_over_time(cairn_tikv_tail_blocks[10m]) > 0)
      unless on (namespace, cairndb_io_cluster, cairndb_io_validator) cairn_observer == 1
      unless on (namespace, cairndb_io_cluster, cairndb_io_validator) max by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_store_reachable) == 0
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} may not resume from TiKV after the loss of its volume"
      description: "Its resume key or its resume point is not stored. If all such validators lose their volumes, only a backup restores the ledger."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnTikvNotResumable.md"
- name: cairn.tikv
  rules:
  - alert: CairnTikvStoreFilling
    expr: |-
      min by (namespace, cairndb_io_cluster, store) (cairn_tikv_store_available_bytes / cairn_tikv_store_capacity_bytes) < 0.3
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "The TiKV store {{ $labels.store }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} is filling up"
      description: "{{ $value | humanizePercentage }} of its volume is free. When the stores are full, the ledger takes no writes."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnTikvStoreFilling.md"
  - alert: CairnTikvStoreDown
    expr: |-
      max by (namespace, cairndb_io_cluster, store) (cairn_tikv_store_up) == 0
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: "The TiKV store {{ $labels.store }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} is down"
      description: "PD gets no heartbeat from it. If a second store fails, the ledger may stop."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnTikvStoreDown.md"
  - alert: CairnTikvPdDown
    expr: |-
      max by (namespace, cairndb_io_cluster, member) (cairn_tikv_pd_up) == 0
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: "The PD member {{ $labels.member }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} is down"
      description: "TiKV works only while more than half of the members of PD do."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnTikvPdDown.md"
- name: cairn.retention
  rules:
  - alert: CairnPruningHeldBack
    expr: |-
      max by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_pruning_held_blocks) > 0
    for: 2h
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} cannot drop its old blocks"
      description: "Its disk grows beyond what retention allows. Usually no verified backup has these blocks, or a sink is behind. Its status has the reason."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnPruningHeldBack.md"
  - alert: CairnHistoryAtRisk
    expr: |-
      max by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_history_at_risk) == 1
    for: 30m
    labels:
      severity: critical
    annotations:
      summary: "{{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} knows of no safe copy of blocks that it lacks"
      description: "Neither a verified backup nor enough validators have its pruned blocks, or it cannot fetch blocks that the others have pruned. One more lost disk may lose that history for good."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnHistoryAtRisk.md"
  - alert: CairnErasurePending
    expr: |-
      max by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_erasure_pending_seconds) > 900
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} has not carried out an erasure"
      description: "Its files may still hold data that a committed erasure covers, and it signs no confirmation. Its status has the reason."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnErasurePending.md"
  - alert: CairnFalseErasure
    expr: |-
      sum by (namespace, cairndb_io_cluster, cairndb_io_validator) (increase(cairn_erasure_false_marks_total[1h])) > 0
    for: 0m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} got a block that was erased without authority"
      description: "A peer or a backup has left out data that no committed erasure covers. The node fetches the block from another peer."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnFalseErasure.md"
- name: cairn.service
  rules:
  - record: cairn:write_errors:ratio_rate5m
    expr: |-
      (
        sum by (namespace, cairndb_io_cluster) (rate(cairn_http_requests_total{cairndb_io_observer="", route=~"v1/transactions|v2/transactions", status=~"5..", status!="501"}[5m]))
        or 0 * sum by (namespace, cairndb_io_cluster) (rate(cairn_http_requests_total{cairndb_io_observer="", route=~"v1/transactions|v2/transactions"}[5m]))
      )
      / sum by (namespace, cairndb_io_cluster) (rate(cairn_http_requests_total{cairndb_io_observer="", route=~"v1/transactions|v2/transactions"}[5m]))
  - record: cairn:write_errors:ratio_rate30m
    expr: |-
      (
        sum by (namespace, cairndb_io_cluster) (rate(cairn_http_requests_total{cairndb_io_observer="", route=~"v1/transactions|v2/transactions", status=~"5..", status!="501"}[30m]))
        or 0 * sum by (namespace, cairndb_io_cluster) (rate(cairn_http_requests_total{cairndb_io_observer="", route=~"v1/transactions|v2/transactions"}[30m]))
      )
      / sum by (namespace, cairndb_io_cluster) (rate(cairn_http_requests_total{cairndb_io_observer="", route=~"v1/transactions|v2/transactions"}[30m]))
  - record: cairn:write_errors:ratio_rate1h
    expr: |-
      (
        sum by (namespace, cairndb_io_cluster) (rate(cairn_http_requests_total{cairndb_io_observer="", route=~"v1/transactions|v2/transactions", status=~"5..", status!="501"}[1h]))
        or 0 * sum by (namespace, cairndb_io_cluster) (rate(cairn_http_requests_total{cairndb_io_observer="", route=~"v1/transactions|v2/transactions"}[1h]))
      )
      / sum by (namespace, cairndb_io_cluster) (rate(cairn_http_requests_total{cairndb_io_observer="", route=~"v1/transactions|v2/transactions"}[1h]))
  - record: cairn:write_errors:ratio_rate2h
    expr: |-
      (
        sum by (namespace, cairndb_io_cluster) (rate(cairn_http_requests_total{cairndb_io_observer="", route=~"v1/transactions|v2/transactions", status=~"5..", status!="501"}[2h]))
        or 0 * sum by (namespace, cairndb_io_cluster) (rate(cairn_http_requests_total{cairndb_io_observer="", route=~"v1/transactions|v2/transactions"}[2h]))
      )
      / sum by (namespace, cairndb_io_cluster) (rate(cairn_http_requests_total{cairndb_io_observer="", route=~"v1/transactions|v2/transactions"}[2h]))
  - record: cairn:write_errors:ratio_rate6h
    expr: |-
      (
        sum by (namespace, cairndb_io_cluster) (rate(cairn_http_requests_total{cairndb_io_observer="", route=~"v1/transactions|v2/transactions", status=~"5..", status!="501"}[6h]))
        or 0 * sum by (namespace, cairndb_io_cluster) (rate(cairn_http_requests_total{cairndb_io_observer="", route=~"v1/transactions|v2/transactions"}[6h]))
      )
      / sum by (namespace, cairndb_io_cluster) (rate(cairn_http_requests_total{cairndb_io_observer="", route=~"v1/transactions|v2/transactions"}[6h]))
  - record: cairn:write_errors:ratio_rate1d
    expr: |-
      (
        sum by (namespace, cairndb_io_cluster) (rate(cairn_http_requests_total{cairndb_io_observer="", route=~"v1/transactions|v2/transactions", status=~"5..", status!="501"}[1d]))
        or 0 * sum by (namespace, cairndb_io_cluster) (rate(cairn_http_requests_total{cairndb_io_observer="", route=~"v1/transactions|v2/transactions"}[1d]))
      )
      / sum by (namespace, cairndb_io_cluster) (rate(cairn_http_requests_total{cairndb_io_observer="", route=~"v1/transactions|v2/transactions"}[1d]))
  - record: cairn:write_errors:ratio_rate3d
    expr: |-
      (
        sum by (namespace, cairndb_io_cluster) (rate(cairn_http_requests_total{cairndb_io_observer="", route=~"v1/transactions|v2/transactions", status=~"5..", status!="501"}[3d]))
        or 0 * sum by (namespace, cairndb_io_cluster) (rate(cairn_http_requests_total{cairndb_io_observer="", route=~"v1/transactions|v2/transactions"}[3d]))
      )
      / sum by (namespace, cairndb_io_cluster) (rate(cairn_http_requests_total{cairndb_io_observer="", route=~"v1/transactions|v2/transactions"}[3d]))
  - record: cairn:slow_commits:ratio_rate5m
    expr: |-
      1 - sum by (namespace, cairndb_io_cluster) (rate(cairn_commit_latency_seconds_bucket{le=~"1|1\\.0"}[5m]))
      / sum by (namespace, cairndb_io_cluster) (rate(cairn_commit_latency_seconds_count[5m]))
  - record: cairn:slow_commits:ratio_rate30m
    expr: |-
      1 - sum by (namespace, cairndb_io_cluster) (rate(cairn_commit_latency_seconds_bucket{le=~"1|1\\.0"}[30m]))
      / sum by (namespace, cairndb_io_cluster) (rate(cairn_commit_latency_seconds_count[30m]))
  - record: cairn:slow_commits:ratio_rate1h
    expr: |-
      1 - sum by (namespace, cairndb_io_cluster) (rate(cairn_commit_latency_seconds_bucket{le=~"1|1\\.0"}[1h]))
      / sum by (namespace, cairndb_io_cluster) (rate(cairn_commit_latency_seconds_count[1h]))
  - record: cairn:slow_commits:ratio_rate2h
    expr: |-
      1 - sum by (namespace, cairndb_io_cluster) (rate(cairn_commit_latency_seconds_bucket{le=~"1|1\\.0"}[2h]))
      / sum by (namespace, cairndb_io_cluster) (rate(cairn_commit_latency_seconds_count[2h]))
  - record: cairn:slow_commits:ratio_rate6h
    expr: |-
      1 - sum by (namespace, cairndb_io_cluster) (rate(cairn_commit_latency_seconds_bucket{le=~"1|1\\.0"}[6h]))
      / sum by (namespace, cairndb_io_cluster) (rate(cairn_commit_latency_seconds_count[6h]))
  - record: cairn:slow_commits:ratio_rate1d
    expr: |-
      1 - sum by (namespace, cairndb_io_cluster) (rate(cairn_commit_latency_seconds_bucket{le=~"1|1\\.0"}[1d]))
      / sum by (namespace, cairndb_io_cluster) (rate(cairn_commit_latency_seconds_count[1d]))
  - record: cairn:slow_commits:ratio_rate3d
    expr: |-
      1 - sum by (namespace, cairndb_io_cluster) (rate(cairn_commit_latency_seconds_bucket{le=~"1|1\\.0"}[3d]))
      / sum by (namespace, cairndb_io_cluster) (rate(cairn_commit_latency_seconds_count[3d]))
  - alert: CairnWriteErrorsBurnFast
    expr: |-
      (
        cairn:write_errors:ratio_rate1h > 14.4 * 0.001 and cairn:write_errors:ratio_rate5m > 14.4 * 0.001
        or
        cairn:write_errors:ratio_rate6h > 6 * 0.001 and cairn:write_errors:ratio_rate30m > 6 * 0.001
      )
      and on (namespace, cairndb_io_cluster) sum by (namespace, cairndb_io_cluster) (
        increase(cairn_http_requests_total{cairndb_io_observer="", route=~"v1/transactions|v2/transactions", status=~"5..", status!="501"}[1h])
      ) > 10
    for: 2m
    labels:
      severity: critical
    annotations:
      summary: "{{ $value | humanizePercentage }} of the writes to {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} fail"
      description: "Requests with transactions are answered with a 5xx. At this rate, the allowance for 30 days (one in a thousand) is used up within days. A retry may succeed."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnWriteErrorsBurnFast.md"
  - alert: CairnWriteErrorsBurnSlow
    expr: |-
      (
        cairn:write_errors:ratio_rate1d > 3 * 0.001 and cairn:write_errors:ratio_rate2h > 3 * 0.001
        or
        cairn:write_errors:ratio_rate3d > 0.001 and cairn:write_errors:ratio_rate6h > 0.001
      )
      and on (namespace, cairndb_io_cluster) sum by (namespace, cairndb_io_cluster) (
        increase(cairn_http_requests_total{cairndb_io_observer="", route=~"v1/transactions|v2/transactions", status=~"5..", status!="501"}[1d])
      ) > 10
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "{{ $value | humanizePercentage }} of the writes to {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} have failed for hours"
      description: "More than the allowed one in a thousand requests with transactions are answered with a 5xx. Few clients notice it, and it does not end without intervention."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnWriteErrorsBurnSlow.md"
  - alert: CairnCommitLatencyBurnFast
    expr: |-
      (
        cairn:slow_commits:ratio_rate1h > 14.4 * 0.05 and cairn:slow_commits:ratio_rate5m > 14.4 * 0.05
        or
        cairn:slow_commits:ratio_rate6h > 6 * 0.05 and cairn:slow_commits:ratio_rate30m > 6 * 0.05
      )
      and on (namespace, cairndb_io_cluster) sum by (namespace, cairndb_io_cluster) (increase(cairn_commit_latency_seconds_count[1h])) > 100
    for: 2m
    labels:
      severity: critical
    annotations:
      summary: "{{ $value | humanizePercentage }} of the commits of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} take longer than a second"
      description: "Every client that writes is affected. At this rate, the allowance for 30 days (five of a hundred) is used up within days."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnCommitLatencyBurnFast.md"
  - alert: CairnCommitLatencyBurnSlow
    expr: |-
      (
        cairn:slow_commits:ratio_rate1d > 3 * 0.05 and cairn:slow_commits:ratio_rate2h > 3 * 0.05
        or
        cairn:slow_commits:ratio_rate3d > 0.05 and cairn:slow_commits:ratio_rate6h > 0.05
      )
      and on (namespace, cairndb_io_cluster) sum by (namespace, cairndb_io_cluster) (increase(cairn_commit_latency_seconds_count[1d])) > 100
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "{{ $value | humanizePercentage }} of the commits of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} have taken longer than a second for hours"
      description: "That is more than the allowed five of a hundred, and it does not end without intervention."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnCommitLatencyBurnSlow.md"
- name: cairn.observers
  rules:
  - alert: CairnObserverDown
    expr: |-
      max by (namespace, cairndb_io_cluster, cairndb_io_validator) (up{cairndb_io_observer!=""}) == 0
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "The observer {{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} is down"
      description: "Prometheus cannot scrape it. Its readers and its sinks get nothing; the validators are not affected."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnObserverDown.md"
  - alert: CairnObserverBehind
    expr: |-
      max by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_observer_staleness_seconds and cairn_observer == 1) > 60
      unless on (namespace, cairndb_io_cluster, cairndb_io_validator) delta(cairn:validator_behind:blocks[5m]) < 0
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: "The observer {{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} is behind"
      description: "It has not been current for {{ $value | humanizeDuration }}, and does not catch up. It refuses reads, unless stale ones are allowed, and its sinks are behind too."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnObserverBehind.md"
  - alert: CairnSourceLying
    expr: |-
      sum by (namespace, cairndb_io_cluster, validator) (increase(cairn_observer_source_lies_total[1h])) > 0
      or sum by (namespace, cairndb_io_cluster, validator) (cairn_observer_source_lies_total unless cairn_observer_source_lies_total offset 1h) > 0
      or sum by (namespace, cairndb_io_cluster, sink) (increase(cairn_sink_source_faults_total{fault="invalid"}[1h])) > 0
      or sum by (namespace, cairndb_io_cluster, sink) (cairn_sink_source_faults_total{fault="invalid"} unless cairn_sink_source_faults_total{fault="invalid"} offset 1h) > 0
    for: 0m
    labels:
      severity: warning
    annotations:
      summary: "An observer or a sink of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} got an invalid block"
      description: "It used another source, and stored nothing of that block. The source is damaged, is on another branch, or lies."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnSourceLying.md"
  - alert: CairnReadDisagreement
    expr: |-
      sum by (namespace, cairndb_io_cluster, cairndb_io_validator) (increase(cairn_read_disagreements_total[1h])) > 0
    for: 0m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} and a validator disagree on a certified read"
      description: "That signature was not used. One of the two has a damaged index or another version, or lies."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnReadDisagreement.md"
- name: cairn.sinks
  rules:
  - alert: CairnSinkStopped
    expr: |-
      max by (namespace, cairndb_io_cluster, sink) (
        cairn_sink_stopped == 1
        or label_replace(1 - up{cairndb_io_sink!=""} == 1, "sink", "$1", "cairndb_io_sink", "(.+)")
      )
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "The sink {{ $labels.sink }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} has stopped"
      description: "Its database, stream or receiver gets nothing until a person removes the cause. The ledger keeps all that it lacks."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnSinkStopped.md"
  - alert: CairnSinkBehind
    expr: |-
      max by (namespace, cairndb_io_cluster, sink) (
        (cairn_sink_behind_seconds > 300 unless delta(cairn_sink_behind_seconds[5m]) < 0)
        unless cairn_sink_stopped == 1
      )
      unless max by (namespace, cairndb_io_cluster, sink) (min_over_time(cairn_sink_failing[10m])) == 1
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: "The sink {{ $labels.sink }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} is behind"
      description: "It lacks a block that is {{ $value | humanizeDuration }} old, and does not catch up. Readers of its target see an earlier state."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnSinkBehind.md"
  - alert: CairnSinkFailing
    expr: |-
      max by (namespace, cairndb_io_cluster, sink) (cairn_sink_failing unless cairn_sink_stopped == 1) == 1
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: "The sink {{ $labels.sink }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} keeps failing"
      description: "It cannot read the ledger or write to its target. It retries, and continues without a gap when the cause is gone."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnSinkFailing.md"
  - alert: CairnSinkDeadLetters
    expr: |-
      max by (namespace, cairndb_io_cluster, sink) (cairn_sink_dead_letters) > 0
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "The sink {{ $labels.sink }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} has dead letters"
      description: "The receiver of a webhook has rejected {{ $value }} events. It lacks them until a person sends them again."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnSinkDeadLetters.md"
  - alert: CairnOutboxWaiting
    expr: |-
      max by (namespace, cairndb_io_cluster, sink) (cairn_sink_pending_oldest_seconds{kind="outbox"}) > 360
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "A row of the outbox of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} is not settled"
      description: "It has waited for {{ $value | humanizeDuration }}. The application shows its work as pending meanwhile."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnOutboxWaiting.md"
  - alert: CairnPreparedTransactionWaiting
    expr: |-
      max by (namespace, cairndb_io_cluster, sink) (cairn_sink_pending_oldest_seconds{kind="prepared"}) > 60
    for: 1m
    labels:
      severity: critical
    annotations:
      summary: "A prepared transaction waits for the ledger {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }}"
      description: "It has waited for {{ $value | humanizeDuration }}. It keeps its locks in PostgreSQL, and holds up VACUUM in its database."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnPreparedTransactionWaiting.md"
- name: cairn.gateways
  rules:
  - alert: CairnGatewayFailing
    expr: |-
      (
        count by (namespace, cairndb_io_cluster) (up{cairndb_io_gateway!=""})
        unless count by (namespace, cairndb_io_cluster) (cairn_gateway_ledger_up == 1)
      )
      or
      sum by (namespace, cairndb_io_cluster) (rate(cairn_gateway_writes_total{outcome=~"unknown|failed"}[3m]))
      / sum by (namespace, cairndb_io_cluster) (rate(cairn_gateway_writes_total[3m])) > 0.05
    for: 5m
    labels:
      severity: critical
    annotations:
      summary: "Applications cannot write through the gateway of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }}"
      description: "No replica runs and reaches the ledger, or more than 5 % of the writes fail. A write that is repeated with its Idempotency-Key is made once."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnGatewayFailing.md"
  - alert: CairnEventStandIns
    expr: |-
      sum by (namespace, cairndb_io_cluster) (increase(cairn_gateway_events_total{outcome="stand_in"}[1h])) > 0
    for: 1m
    labels:
      severity: warning
    annotations:
      summary: "The gateway of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} has written stand-ins in place of events"
      description: "In the last hour, a log shipper has sent events that cannot be stored as they are. Each stand-in has the cause."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnEventStandIns.md"
- name: cairn.links
  rules:
  - alert: CairnLinkFrozen
    expr: |-
      max by (namespace, cairndb_io_cluster, link) (cairn_link_frozen) == 1
    for: 1m
    labels:
      severity: critical
    annotations:
      summary: "The link {{ $labels.link }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} is frozen"
      description: "The other ledger had a recovery or a fork. No shares move over the link until the members have compared both ledgers and reopened it."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnLinkFrozen.md"
  - alert: CairnMovesStuck
    expr: |-
      min by (namespace, cairndb_io_cluster, link) (cairn_link_oldest_move_seconds) > 300
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "The link {{ $labels.link }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} has moves that do not end"
      description: "Their shares stay locked until the other ledger proves an arrival or an expiry. Usually it has no quorum, or one ledger cannot reach the other."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnMovesStuck.md"
  - alert: CairnLinkUnchecked
    expr: |-
      min by (namespace, cairndb_io_cluster, link) (cairn_link_unchecked_seconds and cairn_link_open == 1 unless on (namespace, cairndb_io_cluster, cairndb_io_validator) cairn_observer == 1) > 600
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "The link {{ $labels.link }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} does not follow the other ledger"
      description: "No validator has seen the other ledger for ten minutes. Nothing arrives from it, and the link may trust validators that have left."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnLinkUnchecked.md"
  - alert: CairnLinkNotElected
    expr: |-
      max by (namespace, cairndb_io_cluster, cairndb_io_validator) (cairn_links_file_problem) == 1
    for: 30m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.cairndb_io_validator }} of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} lacks a link that it is configured with"
      description: "Its file of links is invalid, or a link of it cannot be elected. Its status has the reason."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnLinkNotElected.md"
