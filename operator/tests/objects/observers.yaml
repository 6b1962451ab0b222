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
    restore:
      from: {url: "s3://backups/demo", credentialsSecret: s3, caConfigMap: {name: s3-ca, key: ca.crt}}
      serviceAccountName: backups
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
          contentType: application/json
          headers: [{name: X-Tenant, value: north}, {name: X-Api-Key, valueSecret: {name: shop, key: api}}]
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
        - {name: keyed, servers: ["tls://a.example:4222"], nkeySecret: {name: bus, key: seed}, handshakeFirst: true}
        - {name: cloud, servers: ["tls://b.example:4222"], credsSecret: {name: bus, key: creds}, maxBytes: 8589934592}
