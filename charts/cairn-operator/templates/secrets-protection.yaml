{{- /* Keeps the Secrets that a ledger cannot replace while it exists. The policy is evaluated once for each ledger of the
       Secret's namespace. Unlike a finalizer it needs no operator, and leaves nothing that a deletion could wait for. */}}
{{- if .Values.admissionPolicies.enabled }}
{{- $name := printf "%s-%s-secrets-protection" (include "cairn-operator.name" .) .Release.Namespace }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  {{- with include "cairn-operator.annotations" (dict "root" $) | trim }}{{ . | nindent 2 }}{{ end }}
  labels: {{- include "cairn-operator.labels" . | nindent 4 }}
spec:
  # Without the CRD the policy cannot be evaluated, and Fail would then keep every Secret of the Kubernetes cluster.
  failurePolicy: Ignore
  paramKind: {apiVersion: cairndb.io/v1alpha1, kind: BlockchainCluster}
  matchConstraints:
    {{- with .Values.watchNamespaces }}
    namespaceSelector:
      matchExpressions: [{key: kubernetes.io/metadata.name, operator: In, values: {{ toJson . }}}]
    {{- end }}
    resourceRules:
      - {apiGroups: [""], apiVersions: ["*"], operations: [DELETE], resources: [secrets]}
  matchConditions:
    - name: its-namespace-stays
      expression: request.userInfo.username != 'system:serviceaccount:kube-system:namespace-controller'
    - name: nobody-has-allowed-it
      expression: oldObject.metadata.?annotations[?'cairndb.io/allow-deletion'].orValue('') != 'true'
  variables:
    - name: secret
      expression: string(oldObject.metadata.name)
    - name: ledger
      expression: string(params.metadata.name)
    # The label also covers the keys from before a rotation or a removal, which older backups need.
    - name: hasMemberKey
      expression: >-
        oldObject.metadata.?labels[?'cairndb.io/member-key-of'].orValue('') == variables.ledger ||
        dyn(params).spec.?validators.orValue([]).exists(v, has(v.memberKeySecret) && v.memberKeySecret.name == variables.secret) ||
        dyn(params).?status.?members.orValue([]).exists(m, has(m.keySecret) && m.keySecret.name == variables.secret)
    - name: hasGatewaySecret
      expression: >-
        variables.secret == variables.ledger + '-gateway-secret' ||
        dyn(params).spec.?gateway.?laterSecretNames.orValue([]).exists(name, name == variables.secret) ||
        dyn(params).spec.?gateway.?secretName.orValue('') == variables.secret
    - name: hasResumeKeys
      expression: >-
        variables.secret == variables.ledger + '-resume-keys' && dyn(params).?status.?store.orValue('') != 'Embedded'
  validations:
    - expression: >-
        has(dyn(params).metadata.deletionTimestamp) ||
        !(variables.hasMemberKey || variables.hasGatewaySecret || variables.hasResumeKeys)
      messageExpression: >-
        'the ledger ' + variables.ledger + ' cannot replace the keys in this Secret: delete the ledger first, or run kubectl annotate secret ' + variables.secret + ' cairndb.io/allow-deletion=true'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  {{- with include "cairn-operator.annotations" (dict "root" $) | trim }}{{ . | nindent 2 }}{{ end }}
  labels: {{- include "cairn-operator.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}
  paramRef: {selector: {}, parameterNotFoundAction: Allow}
  validationActions: [Deny]
{{- end }}
