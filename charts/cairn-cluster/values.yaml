# Values of cairn-cluster. The chart renders one BlockchainCluster from the preset and `spec`.

# dev: four small validators for evaluation. production: resource requests, anti-affinity, monitoring,
# supervised updates. tikv: like production, with log and state in an existing TiKV cluster.
# tikv-small: four small validators with log and state in TiKV. none: only `spec`.
# With production, tikv, tikv-small or tikv.enabled, each new validator gets its member key in a Secret, for restores.
preset: dev

# The name of the object. Default: the name of the release.
name: ""
labels: {}
annotations: {}

# Merged into the preset. Lists replace those of the preset. `kubectl explain bcc.spec` lists all fields.
spec: {}

# {shards: 2} makes a ShardedLedger instead, whose template is the preset and `spec`. Choose it at the installation.
# `kubectl explain shardedledger.spec` lists the other fields.
sharding: {}

# `enabled: true` installs PD and TiKV too, and keeps log and state there. The other values are those of cairn-tikv.
tikv:
  enabled: false
  pd:
    replicas: 3
    resources:
      requests: {cpu: 100m, memory: 256Mi}
  tikv:
    capacity: storage
    resources:
      requests: {cpu: 250m, memory: 1Gi}
      limits: {memory: 2Gi}
  networkPolicy:
    enabled: true

# A small Prometheus, for a cluster that has none. It scrapes the validators of these values and the operator, and
# evaluates their alerts. It keeps two days, and loses them with its pod.
prometheus:
  enabled: false
  image: prom/prometheus:v2.53.5
  # The headless Service of the operator's chart, as NAME.NAMESPACE.
  operatorService: cairn-operator-replicas.cairn-system
  resources:
    requests: {cpu: 50m, memory: 256Mi}
  podSecurityContext:
    runAsNonRoot: true
    runAsUser: 65534
    seccompProfile: {type: RuntimeDefault}
