# Three PDs and three stores with mutual TLS, and no TiDB, for the TiDB operator v1.6.6. ../tikv.yaml is a ledger in it.
# See docs/guides/tikv.md.
apiVersion: pingcap.com/v1alpha1
kind: TidbCluster
metadata: {name: tikv, namespace: tikv}
spec:
  version: v8.5.7
  timezone: UTC
  pvReclaimPolicy: Retain
  configUpdateStrategy: RollingUpdate
  enableDynamicConfiguration: true
  tlsCluster: {enabled: true} # set it from the start
  pd:
    baseImage: docker.io/pingcap/pd
    replicas: 3
    maxFailoverCount: 0 # no further pod replaces one that is down
    mountClusterClientSecret: true # for pd-ctl
    requests: {cpu: "2", memory: 4Gi, storage: 20Gi}
    limits: {memory: 4Gi}
    # storageClassName: ssd
    affinity:
      podAntiAffinity:
        requiredDuringSchedulingIgnoredDuringExecution:
          - topologyKey: kubernetes.io/hostname
            labelSelector:
              matchLabels: {app.kubernetes.io/instance: tikv, app.kubernetes.io/component: pd}
    config: |
      [security]
      # PD checks the names of its clients only if this list has two or more.
      cert-allowed-cn = ["TiDB", "cairn"]
  tikv:
    baseImage: docker.io/pingcap/tikv
    replicas: 3
    maxFailoverCount: 0 # no further pod replaces one that is down
    mountClusterClientSecret: true # for tikv-ctl
    requests: {cpu: "4", memory: 16Gi, storage: 200Gi}
    limits: {memory: 16Gi}
    # storageClassName: ssd
    affinity:
      podAntiAffinity:
        requiredDuringSchedulingIgnoredDuringExecution:
          - topologyKey: kubernetes.io/hostname
            labelSelector:
              matchLabels: {app.kubernetes.io/instance: tikv, app.kubernetes.io/component: tikv}
    config: |
      [security]
      cert-allowed-cn = ["TiDB", "cairn"]
