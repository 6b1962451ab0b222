{{/*
Gives each validator of `spec` a memberKeySecret, and renders the Secrets that are missing. A backup has no keys, so
only a validator whose key outlives its volume can be restored.
The arguments are (name, kind, spec, presentSpec, seesCluster, root).

A validator that exists never gets another key. So nothing is made where Helm cannot see what exists, as in
`helm template` and Argo CD.
*/}}
{{- define "cairn-cluster.memberKeys" -}}
{{- $namespace := .root.Release.Namespace }}
{{- $isWanted := or .root.Subcharts.tikv (has .root.Values.preset (list "production" "tikv" "tikv-small")) }}
{{- $present := dict }}
{{- range .presentSpec.validators }}{{ $_ := set $present .name . }}{{ end }}
{{- $namesKeys := false }}
{{- range .spec.validators }}{{ if .memberKeySecret }}{{ $namesKeys = true }}{{ end }}{{ end }}
{{- range $validator := .spec.validators }}
  {{- $secret := printf "%s-%s-member-key" $.name .name }}
  {{- $reference := dict "name" $secret "key" "member.key" }}
  {{- $claim := printf "data-%s%s-%s" $.name (ternary "-0" "" (eq $.kind "ShardedLedger")) .name }}
  {{- if .memberKeySecret }}
  {{- else if hasKey $present .name }}
    {{- with (get $present .name).memberKeySecret }}
      {{- if eq .name $secret }}{{ $_ := set $validator "memberKeySecret" . }}{{ end }}
    {{- end }}
  {{- else if not $isWanted }}
  {{- else if not $.seesCluster }}
# Helm cannot see the cluster, so it makes no key for {{ .name }}. A restore needs spec.validators[].memberKeySecret.
  {{- else if lookup "v1" "Secret" $namespace $secret }}
    {{- $_ := set . "memberKeySecret" $reference }}
  {{- else if lookup "v1" "PersistentVolumeClaim" $namespace $claim }}
    {{- /* An earlier installation has left the volume, and the key is on it. */}}
  {{- else if and ($.spec.bootstrap).restore (not $present) }}
    {{- if not $namesKeys }}
      {{- fail (printf "a restore needs the earlier member key of %s: create the Secret %s from your copy, or set spec.validators[].memberKeySecret" .name $secret) }}
    {{- end }}
  {{- else }}
    {{- $_ := set . "memberKeySecret" $reference }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secret }}
  namespace: {{ $namespace }}
  labels:
    cairndb.io/member-key-of: {{ $.name | quote }}
    {{- with $.root.Values.labels }}{{ toYaml . | nindent 4 }}{{ end }}
  annotations:
    # A hook is no part of the release, so neither a rollback nor an uninstallation deletes it.
    helm.sh/hook: pre-install,pre-upgrade
immutable: true
stringData:
  {{- /* In base58, a 2 and any 43 digits are 32 bytes. Helm draws them from the system's secure generator. */}}
  member.key: {{ regexReplaceAll "[0OIl]" (randAlphaNum 128) "" | trunc 43 | print "2" | quote }}
---
  {{- end }}
{{- end }}
{{- end }}
