# An authority for this TiKV alone, and its certificates, for cert-manager. The TiDB operator prescribes the names that end with -secret.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: tikv-self-signed, namespace: tikv}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: tikv-ca, namespace: tikv}
spec:
  secretName: tikv-ca
  commonName: TiKV authority
  isCA: true
  duration: 87600h
  issuerRef: {name: tikv-self-signed}
  privateKey: {rotationPolicy: Never} # the certificates below stay valid when this one is renewed
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: tikv, namespace: tikv}
spec:
  ca: {secretName: tikv-ca}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: tikv-pd-cluster-secret, namespace: tikv}
spec:
  secretName: tikv-pd-cluster-secret
  commonName: TiDB
  usages: [digital signature, key encipherment, server auth, client auth]
  duration: 8760h
  renewBefore: 2160h
  issuerRef: {name: tikv}
  ipAddresses: [127.0.0.1, "::1"]
  dnsNames:
    - "tikv-pd"
    - "tikv-pd.tikv"
    - "tikv-pd.tikv.svc"
    - "tikv-pd-peer"
    - "tikv-pd-peer.tikv"
    - "tikv-pd-peer.tikv.svc"
    - "*.tikv-pd-peer"
    - "*.tikv-pd-peer.tikv"
    - "*.tikv-pd-peer.tikv.svc"
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: tikv-tikv-cluster-secret, namespace: tikv}
spec:
  secretName: tikv-tikv-cluster-secret
  commonName: TiDB
  usages: [digital signature, key encipherment, server auth, client auth]
  duration: 8760h
  renewBefore: 2160h
  issuerRef: {name: tikv}
  ipAddresses: [127.0.0.1, "::1"]
  dnsNames:
    - "tikv-tikv"
    - "tikv-tikv.tikv"
    - "tikv-tikv.tikv.svc"
    - "tikv-tikv-peer"
    - "tikv-tikv-peer.tikv"
    - "tikv-tikv-peer.tikv.svc"
    - "*.tikv-tikv-peer"
    - "*.tikv-tikv-peer.tikv"
    - "*.tikv-tikv-peer.tikv.svc"
---
# For the TiDB operator, pd-ctl and tikv-ctl.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: tikv-cluster-client-secret, namespace: tikv}
spec:
  secretName: tikv-cluster-client-secret
  commonName: TiDB
  usages: [digital signature, key encipherment, client auth]
  duration: 8760h
  renewBefore: 2160h
  issuerRef: {name: tikv}
---
# For Cairn's validators: spec.tikv.tls.secretName.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: tikv-client, namespace: tikv}
spec:
  secretName: tikv-client
  commonName: cairn
  usages: [digital signature, key encipherment, client auth]
  duration: 8760h
  renewBefore: 2160h
  issuerRef: {name: tikv}
  # With one key, no connection during a renewal pairs the old certificate with a new key.
  privateKey: {rotationPolicy: Never}
