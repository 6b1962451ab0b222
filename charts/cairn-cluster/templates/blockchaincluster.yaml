{{- $spec := dict }}
{{- if ne .Values.preset "none" }}
{{- $spec = .Files.Get (printf "presets/%s.yaml" .Values.preset) | fromYaml }}
{{- end }}
{{- $spec = mergeOverwrite $spec .Values.spec }}
{{- if not (or $spec.validators $spec.observers) }}
{{- fail "spec.validators is empty: name at least one, as `--set spec.validators[0].name=alice`, or take a preset" }}
{{- end }}
{{- if and (or (eq (dig "order" "type" "" $spec) "TiKV") (eq (dig "store" "type" "" $spec) "TiKV")) (not $spec.tikv) }}
{{- fail "log or state is in TiKV, and spec.tikv does not say where: set spec.tikv.pdEndpoints, spec.tikv.keyPrefix, and spec.tikv.tls.secretName (or spec.tikv.plaintext=true)" }}
{{- end }}
{{- $kind := "BlockchainCluster" }}
{{- $other := "ShardedLedger" }}
{{- if .Values.sharding }}
{{- $kind = "ShardedLedger" }}
{{- $other = "BlockchainCluster" }}
{{- $spec = set (deepCopy .Values.sharding) "template" $spec }}
{{- end }}
{{- if and .Release.IsUpgrade (.Capabilities.APIVersions.Has (print "cairndb.io/v1alpha1/" $other)) }}
{{- if lookup "cairndb.io/v1alpha1" $other .Release.Namespace (.Values.name | default .Release.Name) }}
{{- fail (printf "this upgrade would delete the %s and begin an empty ledger: keep sharding as it was at the installation" $other) }}
{{- end }}
{{- end }}
apiVersion: cairndb.io/v1alpha1
kind: {{ $kind }}
metadata:
  name: {{ .Values.name | default .Release.Name }}
  namespace: {{ .Release.Namespace }}
  labels:
    helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
    {{- with .Values.labels }}{{ toYaml . | nindent 4 }}{{ end }}
  {{- with .Values.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec: {{- toYaml $spec | nindent 2 }}
