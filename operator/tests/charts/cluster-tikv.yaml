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
    cairndb.io/chart-order: TiKV by default
spec:
  availability:
    antiAffinity: Required
    podDisruptionBudget: Auto
  memberKeys: Secrets
  monitoring:
    podMonitor: true
    rules: true
  order:
    type: TiKV
  resources:
    limits:
      memory: 2Gi
    requests:
      cpu: "2"
      memory: 2Gi
  storage:
    data:
      size: 50Gi
    retention:
      whenDeleted: Retain
  store:
    type: TiKV
  tikv:
    keyPrefix: demo
    pdEndpoints:
    - pd.tikv.svc:2379
    tls:
      secretName: tikv-client
  update:
    strategy: Supervised
  validators:
  - name: alice
  - name: bob
  - name: carol
  - name: dave
