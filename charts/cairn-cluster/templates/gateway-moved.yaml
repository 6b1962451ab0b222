{{- /*
A release that moves from gateway.enabled to spec.gateway keeps its Service, and the operator leaves that alone. So the
address stays, and a rollback meets no Service of another owner, on which it would fail.
*/}}
{{- if and (include "cairn-cluster.hasSpecGateway" .) (not (.Values.gateway).enabled) }}
{{- $gateway := .Values.spec.gateway }}
{{- $known := include "cairn-cluster.servingFingerprint" . | default (.Values.gateway).fingerprint }}
{{- if and $known (ne $known ($gateway.abandonFingerprint | default "")) (not (and $gateway.secretName (eq $known ($gateway.fingerprint | default "")))) }}
{{- fail (printf "the gateway of gateway.enabled has the fingerprint %s, and with another secret every account has another key and no shares: repeat its secretName and fingerprint in spec.gateway. If you have abandoned them, empty gateway.fingerprint" $known) }}
{{- end }}
{{- $service := lookup "v1" "Service" .Release.Namespace (printf "%s-gateway" (.Values.name | default .Release.Name)) }}
{{- if eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $service) .Release.Name }}
{{ include "cairn-cluster.gatewayService" . }}
{{- end }}
{{- end }}
