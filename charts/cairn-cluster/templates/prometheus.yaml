{{- if (.Values.prometheus).enabled }}
{{- $image := required "prometheus.image is missing: upgrade with --reset-then-reuse-values" .Values.prometheus.image }}
{{- $name := printf "%s-prometheus" (.Values.name | default .Release.Name) }}
{{- $selector := dict "app.kubernetes.io/name" "prometheus" "app.kubernetes.io/instance" $name }}
{{- $metadata := dict "name" $name "namespace" .Release.Namespace "labels" (merge dict $selector .Values.labels) }}
{{- $files := set ((.Files.Glob "rules/*").AsConfig | fromYaml) "prometheus.yaml" (include "cairn-cluster.prometheusConfig" .) }}
{{- $spec := include "cairn-cluster.spec" . | fromYaml }}
apiVersion: v1
kind: ConfigMap
metadata: {{- toYaml $metadata | nindent 2 }}
data: {{- toYaml $files | nindent 2 }}
---
apiVersion: v1
kind: Service
metadata: {{- toYaml $metadata | nindent 2 }}
spec:
  selector: {{- toYaml $selector | nindent 4 }}
  ports: [{name: web, port: 9090}]
{{- if dig "networkPolicy" "enabled" true $spec }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- toYaml $metadata | nindent 2 }}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: cairn}
    matchExpressions: [{key: cairndb.io/cluster, operator: In, values: {{ include "cairn-cluster.ledgers" . }}}]
  ingress:
    - from: [{podSelector: {matchLabels: {{ toJson $selector }}}}]
      ports: [{port: 9986}]
{{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{- toYaml $metadata | nindent 2 }}
spec:
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- toYaml $metadata.labels | nindent 8 }}
      annotations:
        checksum/config: {{ toYaml $files | sha256sum }}
    spec:
      automountServiceAccountToken: false
      securityContext: {{- include "cairn-cluster.podSecurityContext" (dict "context" .Values.prometheus.podSecurityContext "root" .) | nindent 8 }}
      containers:
        - name: prometheus
          image: {{ $image }}
          args:
            - --config.file=/etc/prometheus/prometheus.yaml
            - --storage.tsdb.path=/data
            - --storage.tsdb.retention.time=2d
            - --storage.tsdb.retention.size=1GB
          ports: [{name: web, containerPort: 9090}]
          readinessProbe:
            httpGet: {path: /-/ready, port: web}
          resources: {{- toYaml .Values.prometheus.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /etc/prometheus}
            - {name: data, mountPath: /data}
      volumes:
        - {name: config, configMap: {name: {{ $name }}}}
        - {name: data, emptyDir: {}}
{{- end }}
