# Values of cairn-cluster. The chart renders one BlockchainCluster from the preset and `spec`.

# dev: four small validators for evaluation. production: resource requests, anti-affinity, monitoring,
# supervised updates. tikv: like production, with log and state in an existing TiKV cluster. none: only `spec`.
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
