{{- if .Values.podDisruptionBudget }}
{{- range $component := list "pd" "tikv" }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $.Release.Name }}-{{ $component }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "cairn-tikv.labels" $ | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "cairn-tikv.selector" (dict "component" $component "root" $) | nindent 6 }}
{{- end }}
{{- end }}
