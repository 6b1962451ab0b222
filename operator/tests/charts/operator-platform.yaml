---
# Source: cairn-operator/templates/poddisruptionbudget.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ledgers
  namespace: charts
  annotations:
    owner: platform
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
    team: ledger
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: cairn-operator
      app.kubernetes.io/instance: demo
---
# Source: cairn-operator/templates/rbac.yaml
# To check whether the installed CRD is older than the operator, and to read the zones of the nodes on which TiKV runs.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ledgers-charts-crd
  annotations:
    owner: platform
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
    team: ledger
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
  name: ledgers-charts
  annotations:
    owner: platform
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
    team: ledger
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
    resourceNames: [ledgers-charts-secrets]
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
    verbs: [get, list, watch, create, patch, delete]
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
  name: ledgers-charts-edit
  annotations:
    owner: platform
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
    team: ledger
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
  name: ledgers-charts-view
  annotations:
    owner: platform
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
    team: ledger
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
  name: ledgers-charts-secrets
  annotations:
    owner: platform
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
    team: ledger
rules:
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create, update]
---
# Source: cairn-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: ledgers-charts-crd
  annotations:
    owner: platform
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
    team: ledger
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ledgers-charts-crd}
subjects: [{kind: ServiceAccount, name: theirs, namespace: charts}]
---
# Source: cairn-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: ledgers-charts
  annotations:
    owner: platform
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
    team: ledger
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ledgers-charts}
subjects: [{kind: ServiceAccount, name: theirs, namespace: charts}]
---
# Source: cairn-operator/templates/rbac.yaml
# The Lease for leader election.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: ledgers-lease
  namespace: charts
  annotations:
    owner: platform
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
    team: ledger
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [ledgers]
    verbs: [get, update]
---
# Source: cairn-operator/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: ledgers-lease
  namespace: charts
  annotations:
    owner: platform
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
    team: ledger
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ledgers-lease}
subjects: [{kind: ServiceAccount, name: theirs, namespace: charts}]
---
# Source: cairn-operator/templates/service.yaml
# Only for Prometheus.
apiVersion: v1
kind: Service
metadata:
  name: ledgers
  namespace: charts
  annotations:
    owner: platform
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
    team: ledger
spec:
  ipFamilyPolicy: PreferDualStack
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
  name: ledgers-replicas
  namespace: charts
  annotations:
    owner: platform
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
    team: ledger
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
  name: ledgers
  namespace: charts
  annotations:
    owner: platform
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
    team: ledger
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
        team: ledger
      annotations:
        kubectl.kubernetes.io/default-container: operator
        owner: platform
    spec:
      serviceAccountName: theirs
      terminationGracePeriodSeconds: 30
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: operator
          image: mirror.example:5000/all/cairndb/cairn-operator:0.5.0
          imagePullPolicy: IfNotPresent
          args:
            - run
            - --listen=[::]:8080
            - --default-image=mirror.example:5000/all/cairndb/cairn:0.5.0
            - --own-namespace=$(POD_NAMESPACE)
            - --lease-namespace=$(POD_NAMESPACE)
            - --lease-name=ledgers
            - --concurrency=8
            - --log=info
            - --log-format=json
            - --pull-secret=mirror
            - --platform-user
            - --look-interval=60
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: CAIRN_SECRETS_ROLE
              value: ledgers-charts-secrets
            - name: CAIRN_WITHOUT_RESUME_KEYS
              value: "true"
            - name: CAIRN_OWN_IMAGE
              value: mirror.example:5000/all/cairndb/cairn-operator:0.5.0
            - name: TZ
              value: UTC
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
