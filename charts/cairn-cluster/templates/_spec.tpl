{{/* The spec of the ledger: the preset, then the chart's own TiKV and `monitoring`, then `spec`. */}}
{{- define "cairn-cluster.spec" -}}
{{- $spec := dict }}
{{- if ne .Values.preset "none" }}
{{- $spec = .Files.Get (printf "presets/%s.yaml" .Values.preset) | fromYaml }}
{{- end }}
{{- with .Subcharts.tikv }}
{{- if or ($.Values.spec.tikv).pdEndpoints ($.Values.spec.tikv).tls }}
{{- fail "tikv.enabled installs a TiKV without TLS, and spec.tikv describes another one: remove tikv.enabled, or spec.tikv.pdEndpoints and spec.tikv.tls" }}
{{- end }}
{{- /* A pattern, because Helm before 3.17 cannot parse TOML. */}}
{{- $hasKeyspaces := regexMatch `(?m)^[^#\n]*\bapi-version["']?\s*=\s*2\b` (.Values.tikv.config | default "") }}
{{- if and ($.Values.spec.tikv).keyspace (not $hasKeyspaces) }}
{{- fail "the TiKV of tikv.enabled has no keyspaces: remove spec.tikv.keyspace, or set storage.api-version = 2 and storage.enable-ttl = true in tikv.tikv.config. That value replaces files/tikv.toml of the chart cairn-tikv, so start from a copy of that file: without its settings a store takes no write on a volume of the default size" }}
{{- end }}
{{- $tikv := dict "pdEndpoints" (include "cairn-tikv.pdEndpoints" . | splitList ",") "keyPrefix" ($.Values.name | default $.Release.Name) "plaintext" true }}
{{- $spec = mergeOverwrite $spec (dict "tikv" $tikv "order" (dict "type" "TiKV") "store" (dict "type" "TiKV")) }}
{{- end }}
{{- if (.Values.monitoring).enabled }}
{{- $spec = mergeOverwrite $spec (dict "monitoring" (dict "podMonitor" true "rules" true)) }}
{{- end }}
{{- with (.Values.monitoring).labels }}
{{- $spec = mergeOverwrite $spec (dict "monitoring" (dict "labels" (deepCopy .))) }}
{{- end }}
{{- $spec = mergeOverwrite $spec .Values.spec }}
{{- if and .Subcharts.tikv (ne $spec.order.type "TiKV") (ne $spec.store.type "TiKV") }}
{{- $spec = omit $spec "tikv" }}
{{- end }}
{{- toYaml $spec }}
{{- end }}
