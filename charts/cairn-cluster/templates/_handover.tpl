{{/*
Fails if an upgrade would take away the TiKV or the gateway that the values tikv.enabled and gateway.enabled have
installed. Helm deletes what a chart no longer renders. Without a cluster, only the values show them.
*/}}
{{- define "cairn-cluster.checkHandover" -}}
{{- $obstacle := "" }}
{{- if or (.Values.tikv).enabled (.Values.gateway).enabled }}
  {{- $obstacle = "tikv.enabled and gateway.enabled are gone: the operator runs spec.tikv.managed and spec.gateway instead" }}
{{- end }}
{{- with $obstacle | default (include "cairn-cluster.tikvObstacle" .) | default (include "cairn-cluster.gatewayObstacle" .) }}
  {{- fail (printf `%s. Nothing has changed. These steps keep the ledger, its data and the gateway's secret:
  1. Annotate the objects of the chart's TiKV with helm.sh/resource-policy=keep.
  2. Upgrade without the values tikv and gateway. Repeat the gateway's under spec.gateway. For TiKV, set spec.store.type=Embedded and spec.order.type=Direct.
  3. When status.store is Embedded and the ledger is Ready, delete the objects of step 1.
  4. Upgrade with spec.tikv.managed={}, and with the earlier store and order.
The commands are in https://github.com/cairndb/cairn/blob/main/docs/guides/upgrade.md#move-from-the-charts-tikv-and-gateway` .) }}
{{- end }}
{{- end }}

{{/* The annotations of an object that this release has made, as JSON, with the arguments (version, kind, name, root). */}}
{{- define "cairn-cluster.annotationsIfOwn" -}}
{{- if .root.Release.IsUpgrade }}
  {{- $annotations := dig "metadata" "annotations" dict (lookup .version .kind .root.Release.Namespace .name) }}
  {{- if eq (get $annotations "meta.helm.sh/release-name") .root.Release.Name }}{{ toJson $annotations }}{{ end }}
{{- end }}
{{- end }}

{{/* While that TiKV exists, Helm must spare it, and the values must either leave it or name it. */}}
{{- define "cairn-cluster.tikvObstacle" -}}
{{- $names := list (print .Release.Name "-pd") (print .Release.Name "-tikv") }}
{{- $exists := false }}
{{- range $names }}
  {{- if include "cairn-cluster.annotationsIfOwn" (dict "version" "apps/v1" "kind" "StatefulSet" "name" . "root" $) }}{{ $exists = true }}{{ end }}
{{- end }}
{{- if $exists }}
  {{- $unkept := list }}
  {{- range $kind, $version := dict "StatefulSet" "apps/v1" "Service" "v1" "ConfigMap" "v1" "NetworkPolicy" "networking.k8s.io/v1" "PodDisruptionBudget" "policy/v1" }}
    {{- range $name := $names }}
      {{- with include "cairn-cluster.annotationsIfOwn" (dict "version" $version "kind" $kind "name" $name "root" $) }}
        {{- if ne (get (fromJson .) "helm.sh/resource-policy") "keep" }}{{ $unkept = append $unkept (print $kind " " $name) }}{{ end }}
      {{- end }}
    {{- end }}
  {{- end }}
  {{- $spec := .Values.spec }}
  {{- $leaves := and (eq (($spec.store).type | default "") "Embedded") (has ($spec.order).type (list "Direct" "Raft")) }}
  {{- if $unkept }}
    {{- printf "this upgrade would delete the TiKV of tikv.enabled (%s)" (join ", " $unkept) }}
  {{- else if not (or $leaves ($spec.tikv).pdEndpoints) }}
    {{- print "the TiKV of tikv.enabled still exists, and these values neither leave it (step 2) nor name it in spec.tikv.pdEndpoints" }}
  {{- end }}
{{- end }}
{{- end }}

{{/* With another secret, every account has another key and no shares. */}}
{{- define "cairn-cluster.gatewayObstacle" -}}
{{- $name := printf "%s-gateway" (.Values.name | default .Release.Name) }}
{{- $live := include "cairn-cluster.annotationsIfOwn" (dict "version" "apps/v1" "kind" "Deployment" "name" $name "root" .) }}
{{- if include "cairn-cluster.hasSpecGateway" . }}
  {{- $known := get (fromJson ($live | default "{}")) "cairndb.io/gateway-fingerprint" | default (.Values.gateway).fingerprint | default "" | toString }}
  {{- $gateway := .Values.spec.gateway }}
  {{- $isKept := and $gateway.secretName (eq $known ($gateway.fingerprint | default "")) }}
  {{- if and $known (not $isKept) (ne $known ($gateway.abandonFingerprint | default "")) }}
    {{- printf "the gateway of gateway.enabled has the fingerprint %s, and with another secret every account has another key and no shares: repeat its secretName and fingerprint in spec.gateway, or give its accounts up with spec.gateway.abandonFingerprint" $known }}
  {{- end }}
{{- else if $live }}
  {{- printf "this upgrade would delete the gateway of gateway.enabled: set spec.gateway, or delete the Deployment %s if you need no gateway" $name }}
{{- end }}
{{- end }}
