{{- if (.Values.prometheus).enabled }}
{{- $name := printf "%s-prometheus" (include "cairn-operator.name" .) }}
{{- $selector := dict "app.kubernetes.io/name" "prometheus" "app.kubernetes.io/instance" .Release.Name }}
{{- $labels := merge (dict "app.kubernetes.io/component" "prometheus") $selector (include "cairn-operator.labels" . | fromYaml) }}
{{- $metadata := merge (dict "name" $name "namespace" .Release.Namespace "labels" $labels) (include "cairn-operator.annotations" (dict "root" $) | fromYaml) }}
{{- $files := dict
  "prometheus.yaml" (tpl (.Files.Get "prometheus/prometheus.yaml") .)
  "cairn-validators.yaml" (.Files.Get "prometheus/cairn-validators.yaml")
  "cairn-operator.yaml" (.Files.Get "files/rules/cairn-operator.yaml") }}
apiVersion: v1
kind: ConfigMap
metadata: {{- toYaml $metadata | nindent 2 }}
data: {{- toYaml $files | nindent 2 }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {{- toYaml $metadata | nindent 2 }}
{{- if .Values.rbac.create }}
{{- $role := set (omit $metadata "namespace") "name" (printf "%s-%s" $name .Release.Namespace) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {{- toYaml $role | nindent 2 }}
rules:
  - {apiGroups: [""], resources: [pods], verbs: [list, watch]}
{{- $namespaces := list "" }}
{{- with .Values.watchNamespaces }}{{ $namespaces = append . $.Release.Namespace | uniq }}{{ end }}
{{- range $namespaces }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ if not . }}Cluster{{ end }}RoleBinding
metadata: {{- toYaml $role | nindent 2 }}
  {{- with . }}
  namespace: {{ . }}
  {{- end }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $role.name }}}
subjects: [{kind: ServiceAccount, name: {{ $name }}, namespace: {{ $.Release.Namespace }}}]
{{- end }}
{{- end }}
---
apiVersion: v1
kind: Service
metadata: {{- toYaml $metadata | nindent 2 }}
spec:
  selector: {{- toYaml $selector | nindent 4 }}
  ports: [{name: web, port: 9090}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {{- toYaml $metadata | nindent 2 }}
spec:
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- toYaml $labels | nindent 8 }}
      {{- include "cairn-operator.annotations" (dict "root" $ "own" (dict "checksum/config" (toYaml $files | sha256sum))) | trim | nindent 6 }}
    spec:
      serviceAccountName: {{ $name }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      containers:
        - name: prometheus
          {{- $image := required "prometheus.image is missing: upgrade with --reset-then-reuse-values" .Values.prometheus.image }}
          image: {{ include "cairn-operator.image" (dict "image" $image "root" .) }}
          args:
            - --config.file=/etc/prometheus/prometheus.yaml
            - --storage.tsdb.path=/data
            - --storage.tsdb.retention.time=2d
            - --storage.tsdb.retention.size=1GB
          ports: [{name: web, containerPort: 9090}]
          readinessProbe:
            httpGet: {path: /-/ready, port: web}
          resources: {{- toYaml .Values.prometheus.resources | nindent 12 }}
          securityContext: {{- toYaml .Values.securityContext | nindent 12 }}
          volumeMounts:
            - {name: config, mountPath: /etc/prometheus}
            - {name: data, mountPath: /data}
      volumes:
        - {name: config, configMap: {name: {{ $name }}}}
        - {name: data, emptyDir: {}}
{{- end }}
