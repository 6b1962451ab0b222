# The whole system: validators that order and store in a TiKV of their own, the gateway with its secret and a first
# credential, and what Prometheus and Grafana need. `monitoring` needs the Prometheus operator.
apiVersion: cairndb.io/v1alpha1
kind: BlockchainCluster
metadata:
  name: demo
spec:
  validators: [{name: alice}, {name: bob}, {name: carol}, {name: dave}]
  memberKeys: Secrets # keep a copy of the Secrets with the label cairndb.io/secret-of=demo
  order: {type: TiKV}
  store: {type: TiKV}
  tikv:
    managed: {}
  gateway: {} # its first credential is api-key in the Secret demo-gateway-keys
  monitoring: {podMonitor: true, rules: true, dashboards: true}
