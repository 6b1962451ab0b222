---
# Source: cairn-cluster/templates/blockchaincluster.yaml
apiVersion: cairndb.io/v1alpha1
kind: BlockchainCluster
metadata:
  name: demo
  namespace: charts
  labels:
    helm.sh/chart: cairn-cluster-0.5.0
  annotations:
    cairndb.io/chart-members: |
      validators
      validators[alice].name="alice"
      validators[bob].name="bob"
      validators[carol].name="carol"
      validators[dave].name="dave"
spec:
  availability:
    antiAffinity: Required
    podDisruptionBudget: Auto
  memberKeys: Secrets
  monitoring:
    podMonitor: true
    rules: true
  resources:
    limits:
      memory: 4Gi
    requests:
      cpu: "2"
      memory: 4Gi
  storage:
    data:
      size: 500Gi
    retention:
      whenDeleted: Retain
  update:
    strategy: Supervised
  validators:
  - name: alice
  - name: bob
  - name: carol
  - name: dave
