{{/*
Fails if the StatefulSet of a component has another size of volumes, with the arguments (component, root).

Kubernetes refuses to change that size, so the message has the commands that grow the claims and let the upgrade create
the StatefulSet again. The claims are no part of the release, because Helm could then delete them in a rollback.
*/}}
{{- define "cairn-tikv.checkStorage" -}}
{{- $namespace := .root.Release.Namespace }}
{{- $name := printf "%s-%s" .root.Release.Name .component }}
{{- $value := printf "%s%s.storage" (ternary "" (print .root.Chart.Name ".") .root.Chart.IsRoot) .component }}
{{- $size := (get .root.Values .component).storage }}
{{- $bytes := include "cairn-tikv.bytes" $size | int64 }}
{{- with (lookup "apps/v1" "StatefulSet" $namespace $name).spec }}
  {{- $present := (first .volumeClaimTemplates).spec.resources.requests.storage }}
  {{- $presentBytes := include "cairn-tikv.bytes" $present | int64 }}
  {{- if lt $bytes $presentBytes }}
    {{- fail (printf "the volumes of %s cannot shrink: set %s=%s" $name $value $present) }}
  {{- else if gt $bytes $presentBytes }}
    {{- $smaller := list }}
    {{- range $number := until (int .replicas) }}
      {{- with lookup "v1" "PersistentVolumeClaim" $namespace (printf "data-%s-%d" $name $number) }}
        {{- if lt (include "cairn-tikv.bytes" .spec.resources.requests.storage | int64) $bytes }}
          {{- $smaller = append $smaller .metadata.name }}
        {{- end }}
      {{- end }}
    {{- end }}
    {{- $commands := list (printf "kubectl --namespace %s delete statefulset %s --cascade=orphan" $namespace $name) }}
    {{- with $smaller }}
      {{- $patch := dict "spec" (dict "resources" (dict "requests" (dict "storage" $size))) | toJson }}
      {{- $commands = prepend $commands (printf "kubectl --namespace %s patch pvc %s --patch '%s'" $namespace (join " " .) $patch) }}
    {{- end }}
    {{- fail (printf "Helm cannot grow the volumes of %s from %s to %s. Run this, which stops no pod, and repeat the upgrade:\n  %s" $name $present $size (join " &&\n  " $commands)) }}
  {{- end }}
{{- end }}
{{- end }}

{{/* The bytes of a size. The API server rewrites sizes: 1.5Gi as 1536Mi, and 0.1Gi as 107374182400m. */}}
{{- define "cairn-tikv.bytes" -}}
{{- $units := dict "m" 1e-3 "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 }}
{{- $factor := 1 }}
{{- range $unit := list "Ki" "Mi" "Gi" "Ti" "Pi" }}
  {{- $factor = mul $factor 1024 }}
  {{- $_ := set $units $unit $factor }}
{{- end }}
{{- $number := regexFind "^[0-9.]+" . }}
{{- mulf $number (get $units (trimPrefix $number .)) | ceil | int64 }}
{{- end }}
