# One organisation's part of a federation, with its blocks in a TiKV of its own. The other members may have their own
# TiKV, or none. docs/guides/tikv.md compares this with one TiKV for all.
#
# Apply it, and then run `kubectl cairn federation init` or `join`, which add the member key and the other members.
apiVersion: cairndb.io/v1alpha1
kind: BlockchainCluster
metadata:
  name: consortium
spec:
  validators:
    - name: alice
      memberKeySecret: {name: consortium-alice-member-key, key: member.key}
      endpoint: validator.alice.example:9987 # your DNS name for the load balancer
      meshService:
        type: LoadBalancer
        annotations:
          service.beta.kubernetes.io/aws-load-balancer-scheme: internet-facing # on EKS, the default is internal
  order: {type: Raft} # the same for all members; with TiKV, each would have a log of its own
  store: {type: TiKV}
  tikv:
    pdEndpoints: ["tikv-pd.tikv.svc:2379"]
    keyPrefix: consortium
    tls: {secretName: tikv-client}
  federation:
    adminDomain: alice
  bootstrap:
    genesisRef: {name: consortium-founding, key: genesis.json}
