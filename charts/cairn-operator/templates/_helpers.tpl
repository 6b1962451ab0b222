{{/* The name of all objects of this release. It never changes. */}}
{{- define "cairn-operator.name" -}}
{{- $chart := .Values.nameOverride | default .Chart.Name -}}
{{- $name := ternary .Release.Name (printf "%s-%s" .Release.Name $chart) (contains $chart .Release.Name) -}}
{{- .Values.fullnameOverride | default $name | trunc 50 | trimSuffix "-" }}
{{- end }}

{{/* The selector of the operator's pods. It never changes. The NetworkPolicies of validators contain it too. */}}
{{- define "cairn-operator.selector" -}}
app.kubernetes.io/name: cairn-operator
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "cairn-operator.labels" -}}
{{ include "cairn-operator.selector" . }}
app.kubernetes.io/component: operator
app.kubernetes.io/part-of: cairn
app.kubernetes.io/managed-by: {{ .Release.Service }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- with .Values.commonLabels }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* The common annotations and those of one object. */}}
{{- define "cairn-operator.annotations" -}}
{{- with merge (deepCopy (.own | default dict)) .root.Values.commonAnnotations }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "cairn-operator.serviceAccount" -}}
{{ .Values.serviceAccount.name | default (include "cairn-operator.name" .) }}
{{- end }}

{{/* repository[:tag][@digest]. The default tag is the version of the chart. A mirror replaces the registry. */}}
{{- define "cairn-operator.image" -}}
{{- $tag := .image.tag -}}
{{- if and (not $tag) (not .image.digest) }}{{ $tag = .root.Chart.AppVersion }}{{ end -}}
{{- $repository := .image.repository -}}
{{- with .root.Values.imageRegistry }}{{ $repository = printf "%s/%s" . (regexReplaceAll "^[^/]*[.:][^/]*/" $repository "") }}{{ end -}}
{{ $repository }}{{ with $tag }}:{{ . }}{{ end }}{{ with .image.digest }}@{{ . }}{{ end }}
{{- end }}

{{/* The security context of a pod, with the arguments (context, root). */}}
{{- define "cairn-operator.podSecurityContext" -}}
{{- if (.root.Values.global).platformUser }}
{{- omit (.context | default dict) "runAsUser" "runAsGroup" "fsGroup" | toYaml }}
{{- else }}
{{- toYaml .context }}
{{- end }}
{{- end }}

{{/* The ClusterRole of the Jobs that make the ledgers' Secrets. */}}
{{- define "cairn-operator.secretsRole" -}}
{{ include "cairn-operator.name" . }}-{{ .Release.Namespace }}-secrets
{{- end }}
