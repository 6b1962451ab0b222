{{/* The spec of the ledger: the preset, then the chart's own TiKV and `monitoring`, then `spec`. */}}
{{- define "cairn-cluster.spec" -}}
{{- $spec := dict }}
{{- if ne .Values.preset "none" }}
{{- $spec = .Files.Get (printf "presets/%s.yaml" .Values.preset) | fromYaml }}
{{- end }}
{{- if or .Subcharts.tikv (.Values.spec.tikv).pdEndpoints }}
{{- $spec = omit $spec "tikv" }}
{{- end }}
{{- with .Subcharts.tikv }}
{{- if include "cairn-cluster.hasManagedTikv" $.Values.spec }}
{{- fail "tikv.enabled and spec.tikv.managed are two TiKVs, and blocks do not move between them: a ledger that has tikv.enabled keeps it" }}
{{- end }}
{{- if or ($.Values.spec.tikv).pdEndpoints ($.Values.spec.tikv).tls }}
{{- fail "tikv.enabled installs a TiKV without TLS, and spec.tikv describes another one: remove tikv.enabled, or spec.tikv.pdEndpoints and spec.tikv.tls" }}
{{- end }}
{{- /* A pattern, because Helm before 3.17 cannot parse TOML. */}}
{{- $hasKeyspaces := regexMatch `(?m)^[^#\n]*\bapi-version["']?\s*=\s*2\b` (.Values.tikv.config | default "") }}
{{- if and ($.Values.spec.tikv).keyspace (not $hasKeyspaces) }}
{{- fail "the TiKV of tikv.enabled has no keyspaces: remove spec.tikv.keyspace, or set storage.api-version = 2 and storage.enable-ttl = true in tikv.tikv.config. That value replaces files/tikv.toml of the chart cairn-tikv, so start from a copy of that file: without its settings a store takes no write on a volume of the default size" }}
{{- end }}
{{- $tikv := dict "pdEndpoints" (include "cairn-tikv.pdEndpoints" . | splitList ",") "keyPrefix" ($.Values.name | default $.Release.Name) "plaintext" true }}
{{- $spec = mergeOverwrite $spec (dict "memberKeys" "Secrets" "tikv" $tikv "order" (dict "type" "TiKV") "store" (dict "type" "TiKV")) }}
{{- end }}
{{- if (.Values.monitoring).enabled }}
{{- $spec = mergeOverwrite $spec (dict "monitoring" (dict "podMonitor" true "rules" true)) }}
{{- end }}
{{- with (.Values.monitoring).labels }}
{{- $spec = mergeOverwrite $spec (dict "monitoring" (dict "labels" (deepCopy .))) }}
{{- end }}
{{- $spec = mergeOverwrite $spec .Values.spec }}
{{- $mayGo := or .Subcharts.tikv (include "cairn-cluster.hasManagedTikv" $spec) }}
{{- if and $mayGo (ne (dig "order" "type" "" $spec) "TiKV") (ne (dig "store" "type" "" $spec) "TiKV") }}
{{- $spec = omit $spec "tikv" }}
{{- end }}
{{- toYaml $spec }}
{{- end }}

{{/* Not empty if the operator runs the TiKV of a spec. */}}
{{- define "cairn-cluster.hasManagedTikv" -}}
{{- if kindIs "map" (.tikv).managed }}true{{ end }}
{{- end }}
