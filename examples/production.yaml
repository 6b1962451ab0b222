# Seven validators in three zones. Two may fail or be malicious at the same time.
#
# A backup has no keys. To restore it, the validators need their member keys, so these are in a Secret of which you
# keep a copy:
#
#   mkdir keys && for name in alice bob carol dave erin frank grace; do cairn key new --out keys/$name.key; done
#   kubectl create secret generic ledger-members --from-file=keys
apiVersion: cairndb.io/v1alpha1
kind: BlockchainCluster
metadata:
  name: ledger
spec:
  validators:
    - {name: alice, memberKeySecret: {name: ledger-members, key: alice.key}}
    - {name: bob, memberKeySecret: {name: ledger-members, key: bob.key}}
    - {name: carol, memberKeySecret: {name: ledger-members, key: carol.key}}
    - {name: dave, memberKeySecret: {name: ledger-members, key: dave.key}}
    - {name: erin, memberKeySecret: {name: ledger-members, key: erin.key}}
    - {name: frank, memberKeySecret: {name: ledger-members, key: frank.key}}
    - {name: grace, memberKeySecret: {name: ledger-members, key: grace.key}}
  storage:
    data:
      size: 200Gi # can only be increased later
      storageClassName: fast # cannot be changed; the class should allow volume expansion
      accessMode: ReadWriteOncePod # prevents a second pod with the same signing state
    retention:
      whenDeleted: Retain # keeps the volumes when the object is deleted
  resources:
    requests: {cpu: "2", memory: 4Gi} # see docs/guides/sizing.md
    limits: {memory: 4Gi} # no CPU limit, because a throttled validator votes late
  priorityClassName: ledger # a PriorityClass of yours; some platforms keep system-cluster-critical for themselves
  availability:
    antiAffinity: Required # never two validators on one node
    topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: DoNotSchedule
        labelSelector:
          matchLabels: {cairndb.io/cluster: ledger}
  networkPolicy:
    apiFrom:
      - namespaceSelector: {matchLabels: {ledger-client: "true"}}
    metricsFrom:
      - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}
  api:
    keysSecret: {name: ledger-api-keys, key: keys.toml} # the output of `cairn key api`
