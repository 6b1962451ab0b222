# Log and state in an existing TiKV cluster, for ledgers that are too large for one machine. The TiDB operator can run
# TiKV. Keys and signing state stay on the volumes of the validators, which can be small.
#
# A backup has no keys. To restore it, the validators need their member keys, so these are in a Secret of which you
# keep a copy:
#
#   mkdir keys && for name in alice bob carol dave; do cairn key new --out keys/$name.key; done
#   kubectl create secret generic large-members --from-file=keys
apiVersion: cairndb.io/v1alpha1
kind: BlockchainCluster
metadata:
  name: large
spec:
  validators:
    - {name: alice, memberKeySecret: {name: large-members, key: alice.key}}
    - {name: bob, memberKeySecret: {name: large-members, key: bob.key}}
    - {name: carol, memberKeySecret: {name: large-members, key: carol.key}}
    - {name: dave, memberKeySecret: {name: large-members, key: dave.key}}
  order: {type: TiKV}
  store: {type: TiKV}
  tikv:
    pdEndpoints: ["tikv-pd.tikv.svc:2379"] # the others are discovered
    keyPrefix: large # unique for each ledger in a TiKV cluster; cannot be changed
    tls:
      secretName: tikv-client # of type kubernetes.io/tls, with ca.crt
  storage:
    data: {size: 5Gi}
  # Cairn has old versions of rows removed. If TiDB uses this TiKV too, it does so:
  # config: {tikv: {collect_garbage: false}}
