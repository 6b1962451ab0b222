---
# Source: cairn-cluster/templates/blockchaincluster.yaml
apiVersion: cairndb.io/v1alpha1
kind: BlockchainCluster
metadata:
  name: mine
  namespace: charts
  labels:
    helm.sh/chart: cairn-cluster-0.5.0
  annotations:
    cairndb.io/chart-members: |
      validators
      validators[alice].name="alice"
spec:
  validators:
  - name: alice
