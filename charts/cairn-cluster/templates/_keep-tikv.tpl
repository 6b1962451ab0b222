{{/*
Fails if an upgrade would remove the chart's TiKV too early, with the arguments (ledger, spec, root). Validators
use TiKV until the ledger is ready with a spec that does not name it.
*/}}
{{- define "cairn-cluster.keepTikv" -}}
{{- if and (dig "labels" "cairndb.io/tikv-release" "" .ledger.metadata) (not .root.Subcharts.tikv) }}
  {{- $isReady := false }}
  {{- range (.ledger.status).conditions }}
    {{- if and (eq .type "Ready") (eq .status "True") }}
      {{- $isReady = eq (int .observedGeneration) (int $.ledger.metadata.generation) }}
    {{- end }}
  {{- end }}
  {{- if or .spec.tikv (not $isReady) }}
    {{- fail "this upgrade would remove the TiKV that the ledger uses: keep tikv.enabled=true, as --reuse-values does, until the ledger is Ready with another order and store" }}
  {{- end }}
{{- end }}
{{- end }}
