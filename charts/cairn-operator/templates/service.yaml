# Only for Prometheus.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "cairn-operator.name" . }}
  namespace: {{ .Release.Namespace }}
  {{- with include "cairn-operator.annotations" (dict "root" $) | trim }}{{ . | nindent 2 }}{{ end }}
  labels: {{- include "cairn-operator.labels" . | nindent 4 }}
spec:
  {{- with (.Values.service).ipFamilyPolicy }}
  ipFamilyPolicy: {{ . }}
  {{- end }}
  selector: {{- include "cairn-operator.selector" . | nindent 4 }}
  ports:
    - {name: admin, port: 8080, targetPort: admin}
---
# Names each replica in DNS, for the Prometheus of the chart cairn-cluster. The ServiceMonitor does not read its port.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "cairn-operator.name" . }}-replicas
  namespace: {{ .Release.Namespace }}
  {{- with include "cairn-operator.annotations" (dict "root" $) | trim }}{{ . | nindent 2 }}{{ end }}
  labels: {{- include "cairn-operator.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "cairn-operator.selector" . | nindent 4 }}
  ports:
    - {name: metrics, port: 8080, targetPort: admin}
