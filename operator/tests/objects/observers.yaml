# Observers only, with every kind of sink.
apiVersion: cairndb.io/v1alpha1
kind: BlockchainCluster
metadata: {name: demo, namespace: ledgers, uid: uid-of-demo}
spec:
  bootstrap: {genesisRef: {name: agreed}}
  api:
    tls: {issuerRef: {name: ca}}
    keysSecret: {name: api, key: keys}
  config: {log: debug, mempool: {transactions: 20000}}
  monitoring: {podMonitor: true}
  observers:
    replicas: 2
    keySecret: {name: observer, key: key}
    peers: [{name: alice, endpoint: "alice.example:19987"}]
    forwardWrites: true
    storage: {size: 1Gi}
    nodeSelector: {pool: reads}
    egressPorts: [25060]
    config: {sinks: {webhook: {shop: {attempts: 9}}}}
    sinks:
      postgres:
        urlSecret: {name: db, key: uri}
        schema: ledger
        caSecret: {name: ca, key: ca.crt}
        tlsSecretName: client
        readerKeySecret: {name: regulator, key: regulator.reader}
        resolve: true
      webhooks:
        - name: shop
          url: https://shop.example:8443/events
          signingSecret: {name: shop, key: secret}
          tokenSecret: {name: shop, key: token}
          caSecret: {name: ca, key: ca.crt}
          from: "7"
          filter: {operation: [TRANSFER], refused: true}
      nats:
        - name: bus
          servers: ["tls://a.example:4222", "tls://b.example:4223"]
          stream: LEDGER
          subject: ledger
          user: cairn
          passwordSecret: {name: bus, key: password}
          caSecret: {name: ca, key: ca.crt}
          tlsSecretName: client
          from: now
