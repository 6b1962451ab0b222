---
# Source: cairn-tikv/templates/pd.yaml
apiVersion: v1
kind: Service
metadata:
  name: demo-pd
  namespace: charts
  labels:
    app.kubernetes.io/name: cairn-tikv
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: cairn
    helm.sh/chart: cairn-tikv-0.4.0
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: cairn-tikv
    app.kubernetes.io/instance: demo
    app.kubernetes.io/component: pd
  ports:
    - {name: client, port: 2379}
    - {name: peer, port: 2380}
---
# Source: cairn-tikv/templates/pd.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: demo-pd
  namespace: charts
  labels:
    app.kubernetes.io/name: cairn-tikv
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/part-of: cairn
    helm.sh/chart: cairn-tikv-0.4.0
spec:
  serviceName: demo-pd
  replicas: 3
  # No PD is ready before two of them run.
  podManagementPolicy: Parallel
  # A restart of one of the other two would end their quorum.
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels:
      app.kubernetes.io/name: cairn-tikv
      app.kubernetes.io/instance: demo
      app.kubernetes.io/component: pd
  template:
    metadata:
      labels:
        app.kubernetes.io/name: cairn-tikv
        app.kubernetes.io/instance: demo
        app.kubernetes.io/component: pd
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - podAffinityTerm:
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/component: pd
                    app.kubernetes.io/instance: demo
                    app.kubernetes.io/name: cairn-tikv
                topologyKey: kubernetes.io/hostname
              weight: 100
      containers:
        - name: pd
          image: mirror.example:5000/all/pingcap/pd:v8.5.7
          command: [/pd-server]
          args:
            - --name=$(POD_NAME)
            - --data-dir=/data
            - --client-urls=http://[::]:2379
            - --advertise-client-urls=http://$(POD_NAME).demo-pd.charts.svc:2379
            - --peer-urls=http://[::]:2380
            - --advertise-peer-urls=http://$(POD_NAME).demo-pd.charts.svc:2380
            - --join=http://demo-pd.charts.svc:2379
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
          readinessProbe:
            httpGet: {path: /health, port: client}
            timeoutSeconds: 5
          resources:
            {}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 1Gi}}
