{{- if (.Values.networkPolicy).enabled }}
{{- $ours := dict "matchLabels" (dict "app.kubernetes.io/name" "cairn-tikv" "app.kubernetes.io/instance" .Release.Name) }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}-tikv
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cairn-tikv.labels" . | nindent 4 }}
spec:
  podSelector: {{- toYaml $ours | nindent 4 }}
  policyTypes: [Ingress, Egress]
  ingress:
    - from:
        - podSelector: {{- toYaml $ours | nindent 12 }}
    - from:
        - podSelector: {matchLabels: {app.kubernetes.io/name: cairn}}
      ports: [{port: 2379}, {port: 20160}]
    {{- with .Values.networkPolicy.clientsFrom }}
    - from: {{- toYaml . | nindent 8 }}
      ports: [{port: 2379}, {port: 20160}, {port: 20180}]
    {{- end }}
  egress:
    - to:
        - podSelector: {{- toYaml $ours | nindent 12 }}
    # DNS. The pods of OpenShift's DNS listen on 5353.
    - ports: [{port: 53, protocol: UDP}, {port: 53}, {port: 5353, protocol: UDP}, {port: 5353}]
{{- end }}
