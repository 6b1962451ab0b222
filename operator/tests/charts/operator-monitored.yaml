---
# Source: cairn-operator/templates/poddisruptionbudget.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: demo-cairn-operator
  namespace: charts
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: cairn-operator
      app.kubernetes.io/instance: demo
---
# Source: cairn-operator/templates/serviceaccount.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: demo-cairn-operator
  namespace: charts
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
---
# Source: cairn-operator/templates/rbac.yaml
# To check whether the installed CRD is older than the operator, and to read the zones of the nodes on which TiKV runs.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: demo-cairn-operator-charts-crd
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
rules:
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    resourceNames: [blockchainclusters.cairndb.io]
    verbs: [get]
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get]
---
# Source: cairn-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: demo-cairn-operator-charts
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
rules:
  - apiGroups: [cairndb.io]
    resources: [blockchainclusters]
    verbs: [get, list, watch]
  - apiGroups: [cairndb.io]
    resources: [blockchainclusters/status]
    verbs: [patch]
  # A ShardedLedger gets a BlockchainCluster and a schedule of backups for each shard. No shard is ever deleted.
  - apiGroups: [cairndb.io]
    resources: [shardedledgers]
    verbs: [list, watch]
  - apiGroups: [cairndb.io]
    resources: [shardedledgers/status]
    verbs: [patch]
  - apiGroups: [cairndb.io]
    resources: [blockchainclusters]
    verbs: [create, patch]
  - apiGroups: [cairndb.io]
    resources: [ledgerbackupschedules]
    verbs: [create, patch, delete]
  # Backups are Jobs. A schedule is a CronJob, and each of its Jobs gets a LedgerBackup.
  - apiGroups: [cairndb.io]
    resources: [ledgerbackups]
    verbs: [list, watch, create, patch, delete]
  - apiGroups: [cairndb.io]
    resources: [ledgerbackupschedules, ledgerrestorerehearsals]
    verbs: [list, watch]
  - apiGroups: [cairndb.io]
    resources: [ledgerbackups/status, ledgerbackupschedules/status, ledgerrestorerehearsals/status]
    verbs: [patch]
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [list, watch, create, patch]
  - apiGroups: [batch]
    resources: [cronjobs]
    verbs: [list, create, patch, delete]
  # The gateway, and the account of the Job that makes a ledger's Secrets.
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [list, create, patch, delete]
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [rolebindings]
    verbs: [list, create, patch, delete]
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [clusterroles]
    resourceNames: [demo-cairn-operator-charts-secrets]
    verbs: [bind]
  # Validators with their store in TiKV get a Role for the Secret with their resume keys. RBAC cannot limit `escalate` to
  # certain rules, so the operator has it only together with the policies that do.
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [roles]
    verbs: [list, delete]
  # Only for dry runs, whose conflict shows that a Secret exists.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create]
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [services, serviceaccounts, configmaps]
    verbs: [get, list, watch, create, patch, delete]
  # Volumes contain keys and signing state. The operator creates and enlarges them, and deletes one only for
  # `retention.whenRemoved: Delete`.
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [get, list, watch, create, patch]
  # Deleted to apply a new template; patched so that the kubelet updates the mounted genesis.
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch, patch, delete]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies, ingresses]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [gateway.networking.k8s.io]
    resources: [httproutes, backendtlspolicies]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [cert-manager.io]
    resources: [certificates]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [monitoring.coreos.com]
    resources: [podmonitors, prometheusrules]
    verbs: [get, list, watch, create, patch, delete]
  # To say why a validator has no pod, or why its pod does not start.
  - apiGroups: [""]
    resources: [events]
    verbs: [list]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create, patch]
---
# Source: cairn-operator/templates/rbac.yaml
# Aggregates to the default roles admin, edit and view.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: demo-cairn-operator-charts-edit
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
rules:
  - apiGroups: [cairndb.io]
    resources: [blockchainclusters, ledgerbackups, ledgerbackupschedules, ledgerrestorerehearsals, shardedledgers]
    verbs: [get, list, watch, create, update, patch, delete, deletecollection]
  - apiGroups: [cairndb.io]
    resources: [blockchainclusters/scale]
    verbs: [get, update, patch]
---
# Source: cairn-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: demo-cairn-operator-charts-view
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
  - apiGroups: [cairndb.io]
    resources: [blockchainclusters, ledgerbackups, ledgerbackupschedules, ledgerrestorerehearsals, shardedledgers]
    verbs: [get, list, watch]
  - apiGroups: [cairndb.io]
    resources: [blockchainclusters/scale]
    verbs: [get]
---
# Source: cairn-operator/templates/secrets-account.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: demo-cairn-operator-charts-secrets
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
rules:
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create, update]
---
# Source: cairn-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: demo-cairn-operator-charts-crd
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: demo-cairn-operator-charts-crd}
subjects: [{kind: ServiceAccount, name: demo-cairn-operator, namespace: charts}]
---
# Source: cairn-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: demo-cairn-operator-charts
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: demo-cairn-operator-charts}
subjects: [{kind: ServiceAccount, name: demo-cairn-operator, namespace: charts}]
---
# Source: cairn-operator/templates/rbac.yaml
# The Lease for leader election.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: demo-cairn-operator-lease
  namespace: charts
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [demo-cairn-operator]
    verbs: [get, update]
---
# Source: cairn-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: demo-cairn-operator-lease
  namespace: charts
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: demo-cairn-operator-lease}
subjects: [{kind: ServiceAccount, name: demo-cairn-operator, namespace: charts}]
---
# Source: cairn-operator/templates/service.yaml
# Only for Prometheus.
apiVersion: v1
kind: Service
metadata:
  name: demo-cairn-operator
  namespace: charts
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
spec:
  selector:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
  ports:
    - {name: admin, port: 8080, targetPort: admin}
---
# Source: cairn-operator/templates/service.yaml
# Names each replica in DNS, for the Prometheus of the chart cairn-cluster. The ServiceMonitor does not read its port.
apiVersion: v1
kind: Service
metadata:
  name: demo-cairn-operator-replicas
  namespace: charts
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
  ports:
    - {name: metrics, port: 8080, targetPort: admin}
---
# Source: cairn-operator/templates/deployment.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: demo-cairn-operator
  namespace: charts
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
spec:
  replicas: 2
  revisionHistoryLimit: 3
  strategy:
    # The new replica is ready on standby before the old one releases its Lease.
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels:
      app.kubernetes.io/name: cairn-operator
      app.kubernetes.io/instance: demo
  template:
    metadata:
      labels:
        app.kubernetes.io/component: operator
        app.kubernetes.io/instance: demo
        app.kubernetes.io/managed-by: Helm
        app.kubernetes.io/name: cairn-operator
        app.kubernetes.io/part-of: cairn
        app.kubernetes.io/version: 0.5.0
        helm.sh/chart: cairn-operator-0.5.0
      annotations:
        kubectl.kubernetes.io/default-container: operator
    spec:
      serviceAccountName: demo-cairn-operator
      terminationGracePeriodSeconds: 30
      enableServiceLinks: false
      priorityClassName: system-cluster-critical
      securityContext:
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: operator
          image: ghcr.io/cairndb/cairn-operator@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
          imagePullPolicy: IfNotPresent
          args:
            - run
            - --listen=[::]:8080
            - --default-image=ghcr.io/cairndb/cairn:0.5.0
            - --own-namespace=$(POD_NAMESPACE)
            - --lease-namespace=$(POD_NAMESPACE)
            - --lease-name=demo-cairn-operator
            - --concurrency=8
            - --log=info
            - --log-format=json
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: CAIRN_SECRETS_ROLE
              value: demo-cairn-operator-charts-secrets
            - name: CAIRN_WITHOUT_RESUME_KEYS
              value: "true"
            - name: CAIRN_OWN_IMAGE
              value: ghcr.io/cairndb/cairn-operator@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
          ports:
            - {name: admin, containerPort: 8080}
          # Independent of the API server, because a restart would not repair it.
          livenessProbe:
            httpGet: {path: /livez, port: admin}
            periodSeconds: 10
            failureThreshold: 3
          # A standby replica is ready: its caches are filled, so it can take over immediately.
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            periodSeconds: 5
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 20m
              memory: 64Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          terminationMessagePolicy: FallbackToLogsOnError
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: cairn-operator
                    app.kubernetes.io/instance: demo
---
# Source: cairn-operator/templates/prometheusrule.yaml
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: demo-cairn-operator
  namespace: charts
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
    release: prometheus
spec:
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
---
# Source: cairn-operator/templates/servicemonitor.yaml
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: demo-cairn-operator
  namespace: charts
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
    release: prometheus
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: cairn-operator
      app.kubernetes.io/instance: demo
  namespaceSelector: {matchNames: [charts]}
  endpoints:
    - {port: admin, path: /metrics, interval: 30s}
