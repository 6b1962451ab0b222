{{- if or (.Values.gateway).enabled (include "cairn-cluster.hasSpecGateway" .) }}
{{- $monitoring := (include "cairn-cluster.spec" . | fromYaml).monitoring | default dict }}
{{- $selector := include "cairn-cluster.gatewaySelector" . }}
{{- if (.Values.prometheus).enabled }}
---
# The chart's Prometheus finds the replicas by this name, also those that are not ready.
apiVersion: v1
kind: Service
metadata: {{- include "cairn-cluster.gatewayMetadata" (dict "suffix" "-replicas" "root" .) | fromJson | toYaml | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ $selector }}
  ports: [{name: admin, port: 9981}]
{{- end }}
{{- if and (.Values.gateway).enabled $monitoring.podMonitor (.Capabilities.APIVersions.Has "monitoring.coreos.com/v1/PodMonitor") }}
{{- $metadata := include "cairn-cluster.gatewayMetadata" (dict "suffix" "" "root" .) | fromJson }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{- merge $metadata (dict "labels" ($monitoring.labels | default dict)) | toYaml | nindent 2 }}
spec:
  selector: {matchLabels: {{ $selector }}}
  podMetricsEndpoints:
    - port: admin
      path: /metrics
      relabelings:
        - {action: replace, targetLabel: cairndb_io_cluster, replacement: {{ .Values.name | default .Release.Name | quote }}}
        - {action: replace, targetLabel: cairndb_io_gateway, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- end }}
