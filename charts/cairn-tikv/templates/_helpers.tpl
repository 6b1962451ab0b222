{{- define "cairn-tikv.labels" -}}
app.kubernetes.io/name: cairn-tikv
app.kubernetes.io/instance: {{ .Release.Name }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
app.kubernetes.io/part-of: cairn
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}

{{/* The selector of a component, with the arguments (component, root). */}}
{{- define "cairn-tikv.selector" -}}
app.kubernetes.io/name: cairn-tikv
app.kubernetes.io/instance: {{ .root.Release.Name }}
app.kubernetes.io/component: {{ .component }}
{{- end }}

{{/* The fields of a pod that PD and the stores have in common, with the arguments (component, root). */}}
{{- define "cairn-tikv.pod" -}}
{{- $values := .root.Values }}
{{- $own := get $values .component }}
{{- $context := $values.podSecurityContext }}
{{- if ($values.global).platformUser }}{{ $context = omit ($context | default dict) "runAsUser" "runAsGroup" "fsGroup" }}{{ end -}}
enableServiceLinks: false
automountServiceAccountToken: false
{{- with $values.imagePullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
securityContext: {{- toYaml $context | nindent 2 }}
{{- with $own.nodeSelector | default $values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $own.tolerations | default $values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
affinity: {{- include "cairn-tikv.affinity" . | nindent 2 }}
{{- end }}

{{/* An image, with the arguments (image, root). A mirror replaces its registry. */}}
{{- define "cairn-tikv.image" -}}
{{- $image := .image -}}
{{- with .root.Values.imageRegistry }}{{ $image = printf "%s/%s" . (regexReplaceAll "^[^/]*[.:][^/]*/" $image "") }}{{ end -}}
{{ $image }}
{{- end }}

{{- define "cairn-tikv.claim" -}}
- metadata: {name: data}
  spec:
    accessModes: [ReadWriteOnce]
    {{- with .root.Values.storageClassName }}
    storageClassName: {{ . }}
    {{- end }}
    resources: {requests: {storage: {{ .size }}}}
{{- end }}

{{/* The host of each PD, separated by spaces. An upgrade with --reuse-values may lack pd.replicas. */}}
{{- define "cairn-tikv.pdHosts" -}}
{{- range $number := until (int (.Values.pd.replicas | default 1)) -}}
{{ if $number }} {{ end }}{{ $.Release.Name }}-pd-{{ $number }}.{{ $.Release.Name }}-pd.{{ $.Release.Namespace }}.svc
{{- end -}}
{{- end }}

{{/* The address of each PD for its clients, separated by commas. */}}
{{- define "cairn-tikv.pdEndpoints" -}}
{{ include "cairn-tikv.pdHosts" . | replace " " ":2379," }}:2379
{{- end }}

{{/* Keeps the pods of a component on different nodes or in different zones, with the arguments (component, root). */}}
{{- define "cairn-tikv.affinity" -}}
{{- $labels := include "cairn-tikv.selector" . | fromYaml -}}
{{- $term := dict "topologyKey" (.root.Values.topologyKey | default "kubernetes.io/hostname") "labelSelector" (dict "matchLabels" $labels) -}}
podAntiAffinity:
  {{- if eq (.root.Values.antiAffinity | default "Preferred") "Required" }}
  requiredDuringSchedulingIgnoredDuringExecution: {{- list $term | toYaml | nindent 4 }}
  {{- else }}
  preferredDuringSchedulingIgnoredDuringExecution: {{- list (dict "weight" 100 "podAffinityTerm" $term) | toYaml | nindent 4 }}
  {{- end }}
{{- end }}
