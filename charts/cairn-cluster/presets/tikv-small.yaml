# Four small validators with log and state in TiKV, which fit three nodes of two cores together with it.
validators:
  - name: alice
  - name: bob
  - name: carol
  - name: dave
memberKeys: Secrets
order:
  type: TiKV
store:
  type: TiKV
tikv:
  managed: {}
resources:
  requests:
    cpu: 100m
    memory: 384Mi
storage:
  data:
    size: 2Gi
  retention:
    whenDeleted: Retain
