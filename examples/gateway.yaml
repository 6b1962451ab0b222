# Exposes the client API by an HTTPRoute at a Gateway in another namespace. The CRDs of the Gateway API must be
# installed. With `api.tls`, set its `caBundle` too, so that the Gateway connects to the validators with TLS.
apiVersion: cairndb.io/v1alpha1
kind: BlockchainCluster
metadata:
  name: routed
spec:
  validators: [{name: alice}, {name: bob}, {name: carol}, {name: dave}]
  memberKeys: Secrets
  api:
    gateway:
      name: public
      namespace: gateways
      hostnames: [ledger.example]
