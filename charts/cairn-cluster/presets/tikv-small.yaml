# Four small validators with log and state in TiKV, which fit three nodes of two cores together with it.
validators:
  - name: alice
  - name: bob
  - name: carol
  - name: dave
order:
  type: TiKV
store:
  type: TiKV
resources:
  requests:
    cpu: 100m
    memory: 384Mi
storage:
  data:
    size: 2Gi
  retention:
    whenDeleted: Retain
