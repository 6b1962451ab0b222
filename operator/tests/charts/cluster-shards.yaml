---
# Source: cairn-cluster/templates/blockchaincluster.yaml
apiVersion: cairndb.io/v1alpha1
kind: ShardedLedger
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
  shards: 2
  template:
    memberKeys: Secrets
    storage:
      data:
        size: 2Gi
      retention:
        whenDeleted: Retain
    validators:
    - name: alice
    - name: bob
    - name: carol
    - name: dave
