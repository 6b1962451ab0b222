{{/*
An upgrade that sets a value and lacks --reuse-values returns to the preset dev. Fails if that would put the data of a
running ledger at stake. The arguments are (spec, presentSpec, ledger, root).
*/}}
{{- define "cairn-cluster.checkForgottenValues" -}}
{{- $values := .root.Values.spec }}
{{- $again := "pass the same values again, or --reuse-values" }}
{{- $retains := eq (dig "storage" "retention" "whenDeleted" "" .presentSpec) "Retain" }}
{{- $deletes := eq (dig "storage" "retention" "whenDeleted" "" .spec) "Delete" }}
{{- $leaves := false }}
{{- range $field := list "order" "store" }}
  {{- if and (eq (dig $field "type" "" $.presentSpec) "TiKV") (not (get $values $field | default dict).type) }}{{ $leaves = true }}{{ end }}
{{- end }}
{{- /* Helm leaves alone a TiKV that kubectl has added. */}}
{{- if and $leaves (not .spec.tikv) (not (include "cairn-cluster.writtenByOthers" (dict "path" "tikv" "ledger" .ledger))) }}
  {{- fail (printf "this upgrade would move the ledger out of TiKV: %s. To leave TiKV, set spec.order.type=Raft and spec.store.type=Embedded" $again) }}
{{- else if and $retains $deletes (not (($values.storage).retention).whenDeleted) }}
  {{- fail (printf "the ledger retains its volumes, and the preset %s would delete them with it: %s, or set spec.storage.retention.whenDeleted" .root.Values.preset $again) }}
{{- end }}
{{- end }}
