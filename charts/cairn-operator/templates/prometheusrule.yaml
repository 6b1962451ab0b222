{{- if or .Values.prometheusRule.enabled (.Values.monitoring).enabled }}
{{- if not (.Capabilities.APIVersions.Has "monitoring.coreos.com/v1/PrometheusRule") }}
{{- fail "monitoring.enabled or prometheusRule.enabled is true, and the CRD PrometheusRule (monitoring.coreos.com/v1) is not installed: install the Prometheus operator first, or leave it false. `helm template` sees no cluster, and needs --api-versions monitoring.coreos.com/v1/PrometheusRule" }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "cairn-operator.name" . }}
  namespace: {{ .Release.Namespace }}
  {{- with include "cairn-operator.annotations" (dict "root" $) | trim }}{{ . | nindent 2 }}{{ end }}
  labels:
    {{- include "cairn-operator.labels" . | nindent 4 }}
    {{- with merge dict (.Values.prometheusRule.labels | default dict) ((.Values.monitoring).labels | default dict) }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  {{- .Files.Get "files/rules/cairn-operator.yaml" | nindent 2 }}
{{- end }}
