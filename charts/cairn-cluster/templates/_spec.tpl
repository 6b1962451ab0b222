{{/* The spec of the ledger: the preset, then the chart's own TiKV, then `spec`. */}}
{{- define "cairn-cluster.spec" -}}
{{- $spec := dict }}
{{- if ne .Values.preset "none" }}
{{- $spec = .Files.Get (printf "presets/%s.yaml" .Values.preset) | fromYaml }}
{{- end }}
{{- with .Subcharts.tikv }}
{{- if or ($.Values.spec.tikv).pdEndpoints ($.Values.spec.tikv).tls }}
{{- fail "tikv.enabled installs a TiKV without TLS, and spec.tikv describes another one: remove tikv.enabled, or spec.tikv.pdEndpoints and spec.tikv.tls" }}
{{- end }}
{{- if and ($.Values.spec.tikv).keyspace (not .Values.tikv.config) }}
{{- fail "the TiKV of tikv.enabled has no keyspaces: remove spec.tikv.keyspace, or set storage.api-version = 2 in tikv.tikv.config" }}
{{- end }}
{{- $tikv := dict "pdEndpoints" (include "cairn-tikv.pdEndpoints" . | splitList ",") "keyPrefix" ($.Values.name | default $.Release.Name) "plaintext" true }}
{{- $spec = mergeOverwrite $spec (dict "tikv" $tikv "order" (dict "type" "TiKV") "store" (dict "type" "TiKV")) }}
{{- end }}
{{- $spec = mergeOverwrite $spec .Values.spec }}
{{- if and .Subcharts.tikv (ne $spec.order.type "TiKV") (ne $spec.store.type "TiKV") }}
{{- $spec = omit $spec "tikv" }}
{{- end }}
{{- toYaml $spec }}
{{- end }}
