# Alerts and recording rules of Cairn. Generated from dashboards/src/rules. docs/reference/alerts.md describes them.
groups:
- name: cairn.operator
  rules:
  - alert: CairnOperatorDown
    expr: |-
      absent(cairn_operator_build_info)
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: "The Cairn operator does not respond"
      description: "Prometheus reads the metrics of no operator: none runs, or none can be reached. Validators run unchanged; nothing is changed or repaired, and no status is updated, until it is back."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnOperatorDown.md"
  - alert: CairnOperatorNoLeader
    expr: |-
      max by (namespace) (cairn_operator_leader) == 0
      unless on (namespace) cairn_operator_crd_missing == 1
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "The Cairn operator in {{ $labels.namespace }} has no leader"
      description: "Its replicas run, and none holds the Lease: nothing is changed or repaired, and no status is updated. Validators run unchanged."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnOperatorNoLeader.md"
  - alert: CairnOperatorReconcileErrors
    expr: |-
      sum by (namespace, kind) (increase(cairn_operator_errors_total{kind!="lost"}[15m])) > 1
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "Reconciliations of the Cairn operator in {{ $labels.namespace }} fail ({{ $labels.kind }})"
      description: "{{ $value | humanize }} failed within 15 minutes. trouble: the API server fails; refused, conflict: a person must act; bug: a defect in Cairn. The affected clusters are not managed."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnOperatorReconcileErrors.md"
  - alert: CairnOperatorReconcileStuck
    expr: |-
      max by (namespace) (cairn_operator_pass_age_seconds) > 300
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "A reconciliation of the Cairn operator in {{ $labels.namespace }} does not end"
      description: "It began {{ $value | humanizeDuration }} ago; normal ones take milliseconds, or seconds if the API server is slow. The affected cluster is not managed."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnOperatorReconcileStuck.md"
  - alert: CairnOperatorCrdMissing
    expr: |-
      max by (namespace) (cairn_operator_crd_missing) == 1
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "The CRD BlockchainCluster is not installed, and an operator in {{ $labels.namespace }} needs it"
      description: "The operator has nothing to manage. Deleting the CRD deletes the objects and pods of all clusters; the volumes remain."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnOperatorCrdMissing.md"
  - alert: CairnOperatorCrdOutdated
    expr: |-
      max by (namespace) (cairn_operator_crd_outdated) == 1
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "The CRD BlockchainCluster does not match the version of the operator in {{ $labels.namespace }}"
      description: "The API server silently drops fields that the operator supports and the CRD lacks."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnOperatorCrdOutdated.md"
  - alert: CairnOperatorUndecodable
    expr: |-
      max by (namespace) (cairn_operator_clusters_undecodable) > 0
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "The operator in {{ $labels.namespace }} cannot read {{ $value }} BlockchainClusters"
      description: "They contain something that this version of the operator does not support: it does not change them, nor update their status."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnOperatorUndecodable.md"
  - alert: CairnOperatorWatchFailures
    expr: |-
      sum by (namespace, kind) (increase(cairn_operator_watch_failures_total[15m])) > 15
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "The Cairn operator in {{ $labels.namespace }} cannot watch {{ $labels.kind }}"
      description: "{{ $value | humanize }} attempts failed within 15 minutes: the API server is down, or denies it. The operator detects changes late or not at all."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnOperatorWatchFailures.md"
- name: cairn.ledgers
  rules:
  - alert: CairnClusterDegraded
    expr: |-
      max by (namespace, cairndb_io_cluster, reason) (label_replace(label_replace(
        cairn_operator_ledger_condition{type="Ready", reason!~"Ready|Founding|Restoring|Starting|Updating|Suspended|Suspending|Paused|AwaitingApproval|AwaitingTurn|AwaitingDeletion|ElectionMissing"},
        "namespace", "$1", "ledger_namespace", "(.+)"), "cairndb_io_cluster", "$1", "ledger", "(.+)")) > 0
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} is not ready: {{ $labels.reason }}"
      description: "This is the reason of its condition Ready. kubectl cairn status --namespace {{ $labels.namespace }} {{ $labels.cairndb_io_cluster }} has the message and the next step."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnClusterDegraded.md"
  - alert: CairnNotRestorable
    expr: |-
      max by (namespace, cairndb_io_cluster, message) (label_replace(label_replace(
        cairn_operator_ledger_not_restorable,
        "namespace", "$1", "ledger_namespace", "(.+)"), "cairndb_io_cluster", "$1", "ledger", "(.+)")) > 0
    for: 1h
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} is not restorable"
      description: "Its condition Restorable says: {{ $labels.message }}."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnNotRestorable.md"
  - alert: CairnBackupStale
    expr: |-
      max by (namespace, cairndb_io_cluster, reason) (label_replace(label_replace(
        cairn_operator_ledger_backup_schedules{reason!~"Current|Scheduled|Suspended|Unverified|NotRestorable"},
        "namespace", "$1", "ledger_namespace", "(.+)"), "cairndb_io_cluster", "$1", "ledger", "(.+)")) > 0
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} has no current backup: {{ $labels.reason }}"
      description: "If all its volumes are lost, its newest blocks are lost. kubectl get ledgerbackupschedules --namespace {{ $labels.namespace }} --output wide has the cause."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnBackupStale.md"
  - alert: CairnBackupUnverified
    expr: |-
      max by (namespace, cairndb_io_cluster) (label_replace(label_replace(
        cairn_operator_ledger_backup_schedules{reason="Unverified"},
        "namespace", "$1", "ledger_namespace", "(.+)"), "cairndb_io_cluster", "$1", "ledger", "(.+)")) > 0
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "The backups of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} are not proven to restore"
      description: "The last verification failed, or there never was one. kubectl get ledgerbackupschedules --namespace {{ $labels.namespace }} --output wide has the cause."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnBackupUnverified.md"
  - alert: CairnRestoreRehearsalFailed
    expr: |-
      max by (namespace, cairndb_io_cluster) (label_replace(label_replace(
        cairn_operator_ledger_restore_rehearsals{reason!~"Restored|Scheduled|Suspended|Pending|Starting|Running"},
        "namespace", "$1", "ledger_namespace", "(.+)"), "cairndb_io_cluster", "$1", "ledger", "(.+)")) > 0
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "A restore rehearsal of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} has failed or is overdue"
      description: "A real restore may fail, too. kubectl get ledgerrestorerehearsals --namespace {{ $labels.namespace }} --output wide has the cause."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnRestoreRehearsalFailed.md"
  - alert: CairnTikvCertificateExpiring
    expr: |-
      max by (namespace, cairndb_io_cluster) (label_replace(label_replace(
        cairn_operator_ledger_tikv_certificate_expiry_seconds,
        "namespace", "$1", "ledger_namespace", "(.+)"), "cairndb_io_cluster", "$1", "ledger", "(.+)")) - time() < 30 * 86400
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "The certificates of the TiKV of {{ $labels.namespace }}/{{ $labels.cairndb_io_cluster }} are not renewed"
      description: "They expire in {{ $value | humanizeDuration }}. Then the ledger stops."
      runbook_url: "https://github.com/cairndb/cairn/blob/main/docs/runbooks/CairnTikvCertificateExpiring.md"
