# An auditor's copy of a ledger, with SQL: in another namespace, or in another organisation's Kubernetes cluster.
#
#   cairn key new --out observer.key
#   export OBSERVER_KEY=$(cat observer.key) GENESIS=$(jq -c . genesis.json)
#   export DATABASE_URL=postgresql://cairn:PASSWORD@db/ledger
#   envsubst < auditor.yaml | kubectl apply -f -
#
# A member then lists the public key in its spec.admittedObservers, as in observers.yaml.
apiVersion: v1
kind: Secret
metadata:
  name: audit
stringData:
  observer.key: "${OBSERVER_KEY}"
  database: "${DATABASE_URL}"
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: agreed-genesis
data:
  genesis.json: | # every block is verified against it, so compare its chain id with several members
    ${GENESIS}
---
apiVersion: cairndb.io/v1alpha1
kind: BlockchainCluster
metadata:
  name: audit
spec:
  bootstrap:
    genesisRef: {name: agreed-genesis}
  observers:
    keySecret: {name: audit, key: observer.key}
    storage: {size: 20Gi}
    peers: # the mesh ports of the validators; from another cluster, the addresses of their meshService
      - {name: alice, endpoint: "demo-alice.ledgers.svc:9987"}
      - {name: bob, endpoint: "demo-bob.ledgers.svc:9987"}
      - {name: carol, endpoint: "demo-carol.ledgers.svc:9987"}
      - {name: dave, endpoint: "demo-dave.ledgers.svc:9987"}
    sinks:
      postgres:
        urlSecret: {name: audit, key: database}
        # caSecret: {name: db-ca, key: ca.crt}
