# Like production, with log and state in a TiKV of its own, or in the one of spec.tikv.pdEndpoints.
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
  managed:
    pd:
      storage: {size: 20Gi}
      resources:
        requests: {cpu: "2", memory: 4Gi}
        limits: {memory: 4Gi}
    stores:
      storage: {size: 200Gi}
      resources:
        requests: {cpu: "4", memory: 16Gi}
        limits: {memory: 16Gi}
resources:
  requests:
    cpu: "2"
    memory: 2Gi
  limits:
    memory: 2Gi
storage:
  data:
    size: 50Gi
  retention:
    whenDeleted: Retain
availability:
  antiAffinity: Required
  podDisruptionBudget: Auto
update:
  strategy: Supervised
monitoring:
  podMonitor: true
  rules: true
