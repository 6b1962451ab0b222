# A registry whose buyers check a stone without an API key, for example by the QR code of a receipt. They see the assets
# of one class, with the holders, amounts and metadata of their transactions. All other reads, and all writes, need a key.
apiVersion: cairndb.io/v1alpha1
kind: BlockchainCluster
metadata:
  name: registry
spec:
  validators: [{name: alice}, {name: bob}, {name: carol}, {name: dave}]
  api:
    publicClasses: # replace this id with the one that `cairn class show diamond` prints
      - 5d1a0c7e93b84f26a0d5e8c1b7f3492d6e0a8c4b1f7d3e9502c6a8b4d0f1e7c3
    ingress:
      host: registry.example
      className: haproxy
      tlsSecretName: registry-example
  networkPolicy:
    apiFrom: # without the ingress controller, no buyer reaches the API
      - podSelector: {}
      - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: haproxy-controller}}
