{{- if or .Values.serviceMonitor.enabled (.Values.monitoring).enabled }}
{{- if not (.Capabilities.APIVersions.Has "monitoring.coreos.com/v1/ServiceMonitor") }}
{{- fail "monitoring.enabled or serviceMonitor.enabled is true, and the CRD ServiceMonitor (monitoring.coreos.com/v1) is not installed: install the Prometheus operator first, or leave it false. `helm template` sees no cluster, and needs --api-versions monitoring.coreos.com/v1/ServiceMonitor" }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "cairn-operator.name" . }}
  namespace: {{ .Release.Namespace }}
  {{- with include "cairn-operator.annotations" (dict "root" $) | trim }}{{ . | nindent 2 }}{{ end }}
  labels:
    {{- include "cairn-operator.labels" . | nindent 4 }}
    {{- with merge dict (.Values.serviceMonitor.labels | default dict) ((.Values.monitoring).labels | default dict) }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels: {{- include "cairn-operator.selector" . | nindent 6 }}
  namespaceSelector: {matchNames: [{{ .Release.Namespace }}]}
  endpoints:
    - {port: admin, path: /metrics, interval: {{ .Values.serviceMonitor.interval }}}
{{- end }}
