# Four validators on different nodes, of which one may fail.
validators:
  - name: alice
  - name: bob
  - name: carol
  - name: dave
memberKeys: Secrets
resources:
  requests:
    cpu: "2"
    memory: 4Gi
  limits:
    memory: 4Gi
storage:
  data:
    size: 100Gi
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
