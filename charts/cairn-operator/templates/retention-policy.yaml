{{- /* Kubernetes deletes a ledger's volumes by their owner references, which only the operator removes. So a deletion
       waits until the operator has seen `Retain`, however long it is down. */}}
{{- if .Values.admissionPolicies.enabled }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "cairn-operator.name" . }}-{{ .Release.Namespace }}-retention
  {{- with include "cairn-operator.annotations" (dict "root" $) | trim }}{{ . | nindent 2 }}{{ end }}
  labels: {{- include "cairn-operator.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    {{- with .Values.watchNamespaces }}
    namespaceSelector:
      matchExpressions: [{key: kubernetes.io/metadata.name, operator: In, values: {{ toJson . }}}]
    {{- end }}
    resourceRules:
      - apiGroups: [cairndb.io]
        apiVersions: ["*"]
        operations: [DELETE]
        resources: [blockchainclusters, shardedledgers]
  matchConditions:
    - name: it-owns-volumes
      expression: dyn(oldObject).?status.?ownsVolumes.orValue(false) == true
    # The claims of a deleted namespace go anyway.
    - name: its-namespace-stays
      expression: request.userInfo.username != 'system:serviceaccount:kube-system:namespace-controller'
  validations:
    - expression: >-
        dyn(oldObject.spec).?template.orValue(oldObject.spec).?storage.?retention.?whenDeleted.orValue('Retain') == 'Delete'
      message: "whenDeleted is Retain, but the volumes would still be deleted with this ledger: try again when the operator has released them (status.ownsVolumes is gone), or set whenDeleted to Delete"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ include "cairn-operator.name" . }}-{{ .Release.Namespace }}-retention
  {{- with include "cairn-operator.annotations" (dict "root" $) | trim }}{{ . | nindent 2 }}{{ end }}
  labels: {{- include "cairn-operator.labels" . | nindent 4 }}
spec:
  policyName: {{ include "cairn-operator.name" . }}-{{ .Release.Namespace }}-retention
  validationActions: [Deny]
{{- end }}
