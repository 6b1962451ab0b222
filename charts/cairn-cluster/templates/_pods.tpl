{{/* The security context of a pod, with the arguments (context, root). */}}
{{- define "cairn-cluster.podSecurityContext" -}}
{{- if (.root.Values.global).platformUser }}
{{- omit (.context | default dict) "runAsUser" "runAsGroup" "fsGroup" | toYaml }}
{{- else }}
{{- toYaml .context }}
{{- end }}
{{- end }}
