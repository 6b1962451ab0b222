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
    verbs: [list, delete, create, patch, escalate, bind]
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
      securityContext:
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: operator
          image: ghcr.io/cairndb/cairn-operator:0.5.0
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
            - name: CAIRN_OWN_IMAGE
              value: ghcr.io/cairndb/cairn-operator:0.5.0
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
# Source: cairn-operator/templates/admission-policies.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: demo-cairn-operator-charts-advice
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
spec:
  # Warnings are optional, so requests succeed if the policy cannot be evaluated.
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
      - apiGroups: [cairndb.io]
        apiVersions: ["*"]
        operations: [CREATE, UPDATE]
        resources: [blockchainclusters]
  matchConditions:
    # No warnings for changes of metadata.
    - name: the-spec-changed
      expression: oldObject == null || oldObject.spec != object.spec
  variables:
    - name: members
      expression: "has(object.spec.federation) && has(object.spec.federation.members) ? object.spec.federation.members : []"
    - name: count
      expression: object.spec.validators.size() + variables.members.size()
    - name: powers
      expression: object.spec.validators.map(v, int(v.power)) + variables.members.map(m, int(m.power))
    - name: total
      expression: variables.powers.sum()
    - name: fenced
      expression: "has(object.spec.fencedValidators) ? object.spec.fencedValidators : []"
    - name: voting
      expression: "object.spec.validators.map(v, v.name in variables.fenced ? 0 : int(v.power)).sum() + variables.members.map(m, int(m.power)).sum()"
  validations:
    # A founder has a genesisRef before it knows the other members.
    - expression: variables.count == 0 || variables.count >= 4 || (has(object.spec.bootstrap.genesisRef) && variables.members.size() == 0)
      messageExpression: >-
        'NoByzantineTolerance f=0: a federation of ' + string(variables.count) + ' tolerates no validator that lies; 4 or more tolerate one'
    - expression: variables.count < 4 || variables.powers.all(p, p * 3 < variables.total)
      messageExpression: >-
        'NoByzantineTolerance: one validator holds a third of the voting power or more; if it lies or is lost, the others cannot decide: less than a third each would do'
    - expression: variables.fenced.size() == 0 || object.spec.suspend || variables.voting * 3 > variables.total * 2
      messageExpression: >-
        'NoQuorum: fencedValidators leaves voting power ' + string(variables.voting) + ' of ' + string(variables.total) + '; more than 2/3 is needed to decide'
    - expression: >-
        !object.spec.?resources.?limits.?memory.hasValue() ||
        object.spec.validators.all(v, !has(v.resources) || v.resources.?limits.?memory.hasValue())
      message: "NoMemoryLimit: the resources of a validator replace spec.resources as a whole; repeat limits.memory there"
    - expression: >-
        !has(object.spec.api.gateway) || !has(object.spec.api.tls) || has(object.spec.api.tls.caBundle) || has(object.spec.api.tls.dnsNames)
      message: "NoBackendTLSPolicy: the Gateway may send plain HTTP to a TLS port; set api.tls.caBundle, or api.tls.dnsNames for a public certificate"
    - expression: >-
        !object.spec.networkPolicy.enabled || has(object.spec.networkPolicy.apiFrom) || (oldObject != null && !has(object.spec.api.access)) ||
        (!has(object.spec.api.ingress) && !has(object.spec.api.gateway) && object.spec.api.service.type == 'ClusterIP')
      message: "NotReachable: only this namespace reaches the API; name the ingress controller, the Gateway or the clients in networkPolicy.apiFrom"
    - expression: >-
        !object.spec.networkPolicy.enabled || !has(object.spec.gateway) || has(object.spec.gateway.apiFrom) ||
        (!has(object.spec.gateway.ingress) && !has(object.spec.gateway.route) && object.spec.gateway.?service.?type.orValue('ClusterIP') == 'ClusterIP')
      message: "NotReachable: only this namespace reaches the gateway; name the ingress controller, the Gateway or the clients in gateway.apiFrom"
    - expression: >-
        oldObject == null || oldObject.spec.suspend || object.spec.suspend || has(oldObject.spec.api.tls) == has(object.spec.api.tls)
      message: "MixedProtocols: until all validators are updated, some serve HTTP and some HTTPS; to switch all at once, change api.tls together with suspend: true"
    - expression: >-
        oldObject == null ||
        !quantity(string(object.spec.storage.data.size)).isLessThan(quantity(string(oldObject.spec.storage.data.size)))
      message: "SizeLowered: volumes that have grown keep their size"
    - expression: >-
        oldObject == null || oldObject.spec.validators.all(old, !has(old.memberKeySecret) ||
        (object.spec.?memberKeys.orValue('') == 'Secrets' && old.memberKeySecret.name == object.metadata.name + '-' + old.name + '-member-key') ||
        object.spec.validators.all(v, v.name != old.name || has(v.memberKeySecret)))
      message: "MemberKeySecretDropped: a validator had a memberKeySecret and has none now; a merge patch replaces the whole list, so repeat the field"
---
# Source: cairn-operator/templates/admission-policies.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: demo-cairn-operator-charts-members
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
spec:
  # A rendered manifest of cairn-cluster, or a rollback, does not know what kubectl has changed since. The chart notes
  # its values in an annotation, as lines LIST[NAME].FIELD=JSON.
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [cairndb.io]
        apiVersions: ["*"]
        operations: [UPDATE]
        resources: [blockchainclusters, shardedledgers]
  matchConditions:
    - name: made-by-the-chart
      expression: "[object, oldObject].exists(o, has(o.metadata.annotations) && 'cairndb.io/chart-members' in o.metadata.annotations)"
    - name: not-switched-off
      expression: >-
        !has(object.metadata.annotations) || !('cairndb.io/chart-members' in object.metadata.annotations) ||
        object.metadata.annotations['cairndb.io/chart-members'] != 'unchecked'
    - name: a-whole-manifest-is-applied
      expression: >-
        dyn(request).?options.?fieldManager.orValue('').matches('^(helm.*|kubectl|kubectl-client-side-apply|argocd-controller|kustomize-controller)$')
  variables:
    # Each of these two has the new state, and then the old one.
    - name: lists
      expression: >-
        [object, oldObject].map(o, dyn(o.spec).?template.orValue(o.spec)).map(s, s.?validators.orValue([]) + s.?federation.?members.orValue([]))
    - name: lines
      expression: "[object, oldObject].filter(o, has(o.metadata.annotations) && 'cairndb.io/chart-members' in o.metadata.annotations).map(o, string(o.metadata.annotations['cairndb.io/chart-members']).split('\\n'))"
    - name: changed
      expression: >-
        (variables.lists[0].filter(v, !(v in variables.lists[1])) + variables.lists[1].filter(v, !(v in variables.lists[0]))).map(v, string(v.name))
    # An earlier chart has no annotation, so an apply from or to it may change no validator.
    - name: edited
      expression: >-
        variables.lines.size() < 2 ? [] :
        (variables.lines[0].filter(l, !(l in variables.lines[1])) + variables.lines[1].filter(l, !(l in variables.lines[0])))
        .map(l, l.find('[\\[][^=]*'))
    - name: unedited
      expression: >-
        variables.changed.filter(n, !['name', 'consensusKey'].exists(f, '[' + n + '].' + f in variables.edited) &&
        ['name', 'power', 'memberKey', 'memberKeySecret', 'endpoint'].exists(f, !('[' + n + '].' + f in variables.edited) &&
        variables.lists[0].filter(v, v.name == n && f in v).map(v, v[f]) != variables.lists[1].filter(v, v.name == n && f in v).map(v, v[f])))
  validations:
    - expression: variables.unedited.size() == 0
      messageExpression: >-
        'this manifest would add, remove or change the validator ' + variables.unedited[0] + ', although the values of the chart have no such edit: make spec.validators and spec.federation.members in the values agree with the live object first, or change it with kubectl edit'
---
# Source: cairn-operator/templates/admission-policies.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: demo-cairn-operator-charts-applied
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
spec:
  # `kubectl apply` replaces a list as a whole, so a manifest would undo what others have changed since. kubectl keeps
  # the last manifest in an annotation, as JSON without spaces. A change that this one asks for differs from that one.
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [cairndb.io]
        apiVersions: ["*"]
        operations: [UPDATE]
        resources: [blockchainclusters, shardedledgers]
  matchConditions:
    - name: kubectl-applies-a-manifest-again
      expression: >-
        dyn(request).?options.?fieldManager.orValue('') == 'kubectl-client-side-apply' &&
        [object, oldObject].all(o, has(o.metadata.annotations) &&
        'kubectl.kubernetes.io/last-applied-configuration' in o.metadata.annotations &&
        !('cairndb.io/chart-members' in o.metadata.annotations))
  variables:
    # Each of these two has the new state, and then the old one.
    - name: lists
      expression: >-
        [object, oldObject].map(o, dyn(o.spec).?template.orValue(o.spec)).map(s, s.?validators.orValue([]) + s.?federation.?members.orValue([]))
    - name: removals
      expression: >-
        [object, oldObject].map(o, 'cairndb.io/removed-validators' in o.metadata.annotations ?
        string(o.metadata.annotations['cairndb.io/removed-validators']) : '').map(s, s.split(','))
    - name: applied
      expression: string(oldObject.metadata.annotations['kubectl.kubernetes.io/last-applied-configuration'])
    # A manifest of `kubectl cairn members remove --print` notes the removal that it means.
    - name: dropped
      expression: >-
        variables.lists[1].map(v, string(v.name)).filter(n, !variables.lists[0].exists(v, v.name == n) &&
        !variables.applied.contains('"name":"' + n + '"') && !(n in variables.removals[0] && !(n in variables.removals[1])))
    # Other things in a manifest have names too, so a key or a noted removal has to confirm the name.
    - name: restored
      expression: >-
        variables.lists[0].filter(v, !variables.lists[1].exists(w, w.name == v.name) &&
        variables.applied.contains('"name":"' + string(v.name) + '"') &&
        (has(v.consensusKey) ? variables.applied.contains(string(v.consensusKey)) : string(v.name) in variables.removals[1]))
        .map(v, string(v.name))
    - name: movedBack
      expression: >-
        variables.lists[0].filter(v, variables.lists[1].exists(w, w.name == v.name && w != v && has(w.endpoint) &&
        !variables.applied.contains('"' + string(w.endpoint) + '"') &&
        (!has(v.endpoint) || variables.applied.contains('"' + string(v.endpoint) + '"'))))
        .map(v, string(v.name))
    - name: undone
      expression: variables.dropped + variables.restored + variables.movedBack
  validations:
    - expression: variables.undone.size() == 0
      messageExpression: >-
        'this manifest would undo an edit of the validator ' + variables.undone[0] + ': make spec.validators and spec.federation.members in it agree with the live object first. To undo that edit, use kubectl edit, or kubectl cairn members without --print'
---
# Source: cairn-operator/templates/admission-policies.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: demo-cairn-operator-charts-rules
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [cairndb.io]
        apiVersions: ["*"]
        operations: [CREATE, UPDATE]
        resources: [blockchainclusters]
  variables:
    - name: approval
      expression: "has(object.metadata.annotations) && 'cairndb.io/approve-update' in object.metadata.annotations ? object.metadata.annotations['cairndb.io/approve-update'] : ''"
    - name: approvedBefore
      expression: "oldObject != null && has(oldObject.metadata.annotations) && 'cairndb.io/approve-update' in oldObject.metadata.annotations ? oldObject.metadata.annotations['cairndb.io/approve-update'] : ''"
    - name: resources
      expression: >-
        (has(object.spec.resources) ? [object.spec.resources] : []) + object.spec.validators.filter(v, has(v.resources)).map(v, v.resources) +
        (object.spec.?observers.?resources.hasValue() ? [object.spec.observers.resources] : [])
    - name: unknownSettings
      expression: >-
        object.spec.?gateway.?config.orValue({}).filter(k, !(k in
        ['accounts', 'admin', 'api', 'index_dir', 'listen', 'log_names', 'reader_keys', 'successors']))
  validations:
    # An object restored from a backup has its old approval, while its generation begins at 1.
    - expression: >-
        variables.approval == '' || variables.approval == variables.approvedBefore ||
        (variables.approval.matches('^[1-9][0-9]{0,17}$') && (oldObject == null || int(variables.approval) <= object.metadata.generation))
      messageExpression: >-
        'metadata.annotations[cairndb.io/approve-update]: ' + variables.approval + ' must be the generation that you reviewed, at most ' + string(object.metadata.generation)
    # The API server would reject such pods in the middle of an update.
    - expression: >-
        (oldObject != null && oldObject.spec == object.spec) ||
        variables.resources.all(r, !has(r.requests) || !has(r.limits) || r.requests.all(k, !(k in r.limits) ||
        quantity(string(r.requests[k])).compareTo(quantity(string(r.limits[k]))) <= 0))
      message: "resources: a request is at most its limit"
    # A gateway would not start.
    - expression: (oldObject != null && oldObject.spec == object.spec) || variables.unknownSettings.size() == 0
      messageExpression: >-
        'gateway.config.' + variables.unknownSettings[0] + ' is no key of gateway.toml: docs/reference/gateway.md lists them'
---
# Source: cairn-operator/templates/retention-policy.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: demo-cairn-operator-charts-retention
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [cairndb.io]
        apiVersions: ["*"]
        operations: [DELETE]
        resources: [blockchainclusters, shardedledgers]
  matchConditions:
    - name: it-owns-volumes
      expression: dyn(oldObject).?status.?ownsVolumes.orValue(false) == true
    # The claims of a deleted namespace go anyway.
    - name: its-namespace-stays
      expression: request.userInfo.username != 'system:serviceaccount:kube-system:namespace-controller'
  validations:
    - expression: >-
        dyn(oldObject.spec).?template.orValue(oldObject.spec).?storage.?retention.?whenDeleted.orValue('Retain') == 'Delete'
      message: "whenDeleted is Retain, but the volumes would still be deleted with this ledger: try again when the operator has released them (status.ownsVolumes is gone), or set whenDeleted to Delete"
---
# Source: cairn-operator/templates/secrets-account.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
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
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: ["*"], operations: [CREATE, UPDATE], resources: [secrets]}
  matchConditions:
    - name: written-by-the-job-of-a-ledger
      expression: request.userInfo.username.matches('^system:serviceaccount:.*-cairn-secrets-account$')
  variables:
    - name: ledger
      expression: >-
        object.metadata.?labels[?'cairndb.io/secret-of'].orValue(object.metadata.?labels[?'cairndb.io/component-of'].orValue(''))
    - name: suffixes
      expression: >-
        request.operation == 'UPDATE' ? 'tikv-server|tikv-client' :
        '[-a-z0-9]+-member-key|api-credentials|gateway-secret|gateway-keys|resume-keys|tikv-ca|tikv-server|tikv-client'
    # The shards NAME-0, NAME-1 and so on share their API keys.
    - name: isOfAllShards
      expression: >-
        request.operation == 'CREATE' && object.metadata.name.endsWith('-shards-api-credentials') &&
        variables.ledger.matches('^' + object.metadata.name.replace('-shards-api-credentials', '') + '-[0-9]+$')
  validations:
    - expression: >-
        request.userInfo.username == 'system:serviceaccount:' + request.namespace + ':' + variables.ledger + '-cairn-secrets-account' &&
        (object.metadata.name.matches('^' + variables.ledger + '-(' + variables.suffixes + ')$') || variables.isOfAllShards) &&
        object.?type.orValue('Opaque') in ['Opaque', 'kubernetes.io/tls']
      message: "this account may only create the Secrets of its ledger, and renew its certificates"
---
# Source: cairn-operator/templates/secrets-account.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: demo-cairn-operator-charts-secrets-bindings
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {apiGroups: [rbac.authorization.k8s.io], apiVersions: ["*"], operations: [CREATE, UPDATE, DELETE], resources: [rolebindings]}
  matchConditions:
    - name: written-by-the-operator
      expression: request.userInfo.username == 'system:serviceaccount:charts:demo-cairn-operator'
    # The operator sets a finalizer on a binding of its own.
    - name: more-than-metadata-changes
      expression: request.operation != 'UPDATE' || object.?subjects.orValue([]) != oldObject.?subjects.orValue([])
  validations:
    - expression: >-
        [object, oldObject].all(b, b == null || (b.?subjects.orValue([]).size() >= 1 && b.subjects.all(s,
        s.kind == 'ServiceAccount' && s.?namespace.orValue('') == request.namespace && (b.roleRef.kind == 'Role' ?
        b.roleRef.name.endsWith('-resume-keys') && request.userInfo.username != 'system:serviceaccount:' + request.namespace + ':' + s.name :
        b.subjects.size() == 1 && s.name.endsWith('-cairn-secrets-account'))))) &&
        (object == null || object.roleRef.kind == 'Role' || object.roleRef.name == 'demo-cairn-operator-charts-secrets')
      message: "the operator may only bind demo-cairn-operator-charts-secrets to the account of a ledger's Job, and the Role for resume keys to other accounts of its namespace"
---
# Source: cairn-operator/templates/secrets-account.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: demo-cairn-operator-charts-secrets-roles
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {apiGroups: [rbac.authorization.k8s.io], apiVersions: ["*"], operations: [CREATE, UPDATE, DELETE], resources: [roles]}
  matchConditions:
    - name: written-by-the-operator
      expression: request.userInfo.username == 'system:serviceaccount:charts:demo-cairn-operator'
  validations:
    - expression: >-
        [object, oldObject].all(r, r == null || r.metadata.name.endsWith('-resume-keys')) &&
        (object == null || object.?rules.orValue([]).all(r,
        r.?apiGroups.orValue([]) == [''] && r.?resources.orValue([]) == ['secrets'] &&
        r.?resourceNames.orValue([]) == [string(object.metadata.name)] && r.verbs == ['get', 'patch']))
      message: "the operator may only write Roles for the Secret with a ledger's resume keys"
---
# Source: cairn-operator/templates/secrets-account.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: demo-cairn-operator-charts-secrets-dry-runs
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: ["*"], operations: [CREATE], resources: [secrets]}
  matchConditions:
    - name: written-by-the-operator
      expression: request.userInfo.username == 'system:serviceaccount:charts:demo-cairn-operator'
  validations:
    - expression: request.dryRun == true
      message: "the operator may only create a Secret in a dry run"
---
# Source: cairn-operator/templates/secrets-protection.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: demo-cairn-operator-charts-secrets-protection
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
spec:
  # Without the CRD the policy cannot be evaluated, and Fail would then keep every Secret of the Kubernetes cluster.
  failurePolicy: Ignore
  paramKind: {apiVersion: cairndb.io/v1alpha1, kind: BlockchainCluster}
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: ["*"], operations: [DELETE], resources: [secrets]}
  matchConditions:
    - name: its-namespace-stays
      expression: request.userInfo.username != 'system:serviceaccount:kube-system:namespace-controller'
    - name: nobody-has-allowed-it
      expression: oldObject.metadata.?annotations[?'cairndb.io/allow-deletion'].orValue('') != 'true'
  variables:
    - name: secret
      expression: string(oldObject.metadata.name)
    - name: ledger
      expression: string(params.metadata.name)
    # The label also covers the keys from before a rotation or a removal, which older backups need.
    - name: hasMemberKey
      expression: >-
        oldObject.metadata.?labels[?'cairndb.io/member-key-of'].orValue('') == variables.ledger ||
        dyn(params).spec.?validators.orValue([]).exists(v, has(v.memberKeySecret) && v.memberKeySecret.name == variables.secret) ||
        dyn(params).?status.?members.orValue([]).exists(m, has(m.keySecret) && m.keySecret.name == variables.secret)
    - name: hasGatewaySecret
      expression: >-
        variables.secret == variables.ledger + '-gateway-secret' ||
        dyn(params).spec.?gateway.?laterSecretNames.orValue([]).exists(name, name == variables.secret) ||
        dyn(params).spec.?gateway.?secretName.orValue('') == variables.secret
    - name: hasResumeKeys
      expression: >-
        variables.secret == variables.ledger + '-resume-keys' && dyn(params).?status.?store.orValue('') != 'Embedded'
  validations:
    - expression: >-
        has(dyn(params).metadata.deletionTimestamp) ||
        !(variables.hasMemberKey || variables.hasGatewaySecret || variables.hasResumeKeys)
      messageExpression: >-
        'the ledger ' + variables.ledger + ' cannot replace the keys in this Secret: delete the ledger first, or run kubectl annotate secret ' + variables.secret + ' cairndb.io/allow-deletion=true'
---
# Source: cairn-operator/templates/admission-policies.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: demo-cairn-operator-charts-advice
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
spec:
  policyName: demo-cairn-operator-charts-advice
  validationActions: [Warn]
---
# Source: cairn-operator/templates/admission-policies.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: demo-cairn-operator-charts-members
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
spec:
  policyName: demo-cairn-operator-charts-members
  validationActions: [Deny]
---
# Source: cairn-operator/templates/admission-policies.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: demo-cairn-operator-charts-applied
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
spec:
  policyName: demo-cairn-operator-charts-applied
  validationActions: [Deny]
---
# Source: cairn-operator/templates/admission-policies.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: demo-cairn-operator-charts-rules
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
spec:
  policyName: demo-cairn-operator-charts-rules
  validationActions: [Deny]
---
# Source: cairn-operator/templates/retention-policy.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: demo-cairn-operator-charts-retention
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
spec:
  policyName: demo-cairn-operator-charts-retention
  validationActions: [Deny]
---
# Source: cairn-operator/templates/secrets-account.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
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
spec:
  policyName: demo-cairn-operator-charts-secrets
  validationActions: [Deny]
---
# Source: cairn-operator/templates/secrets-account.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: demo-cairn-operator-charts-secrets-bindings
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
spec:
  policyName: demo-cairn-operator-charts-secrets-bindings
  validationActions: [Deny]
---
# Source: cairn-operator/templates/secrets-account.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: demo-cairn-operator-charts-secrets-roles
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
spec:
  policyName: demo-cairn-operator-charts-secrets-roles
  validationActions: [Deny]
---
# Source: cairn-operator/templates/secrets-account.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: demo-cairn-operator-charts-secrets-dry-runs
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
spec:
  policyName: demo-cairn-operator-charts-secrets-dry-runs
  validationActions: [Deny]
---
# Source: cairn-operator/templates/secrets-protection.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: demo-cairn-operator-charts-secrets-protection
  labels:
    app.kubernetes.io/name: cairn-operator
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: cairn
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/version: "0.5.0"
    helm.sh/chart: cairn-operator-0.5.0
spec:
  policyName: demo-cairn-operator-charts-secrets-protection
  paramRef: {selector: {}, parameterNotFoundAction: Allow}
  validationActions: [Deny]
