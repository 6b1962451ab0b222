{{- /* Checks that the CRD's validation rules cannot express: those can reject but not warn, they cannot read
       annotations, and sums of values that are numbers or strings exceed their cost limit. The operator checks the
       same and reports it in conditions, except for the policies "members" and "applied": it cannot see who makes an edit. */}}
{{- if .Values.admissionPolicies.enabled }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "cairn-operator.name" . }}-{{ .Release.Namespace }}-advice
  {{- with include "cairn-operator.annotations" (dict "root" $) | trim }}{{ . | nindent 2 }}{{ end }}
  labels: {{- include "cairn-operator.labels" . | nindent 4 }}
spec:
  # Warnings are optional, so requests succeed if the policy cannot be evaluated.
  failurePolicy: Ignore
  matchConstraints:
    {{- with .Values.watchNamespaces }}
    namespaceSelector:
      matchExpressions: [{key: kubernetes.io/metadata.name, operator: In, values: {{ toJson . }}}]
    {{- end }}
    resourceRules:
      - apiGroups: [cairndb.io]
        apiVersions: ["*"]
        operations: [CREATE, UPDATE]
        resources: [blockchainclusters]
  matchConditions:
    # No warnings for changes of metadata.
    - name: the-spec-changed
      expression: oldObject == null || oldObject.spec != object.spec
  variables:
    - name: members
      expression: "has(object.spec.federation) && has(object.spec.federation.members) ? object.spec.federation.members : []"
    - name: count
      expression: object.spec.validators.size() + variables.members.size()
    - name: powers
      expression: object.spec.validators.map(v, int(v.power)) + variables.members.map(m, int(m.power))
    - name: total
      expression: variables.powers.sum()
    - name: fenced
      expression: "has(object.spec.fencedValidators) ? object.spec.fencedValidators : []"
    - name: voting
      expression: "object.spec.validators.map(v, v.name in variables.fenced ? 0 : int(v.power)).sum() + variables.members.map(m, int(m.power)).sum()"
  validations:
    # A founder has a genesisRef before it knows the other members.
    - expression: variables.count == 0 || variables.count >= 4 || (has(object.spec.bootstrap.genesisRef) && variables.members.size() == 0)
      messageExpression: >-
        'NoByzantineTolerance f=0: a federation of ' + string(variables.count) + ' tolerates no validator that lies; 4 or more tolerate one'
    - expression: variables.count < 4 || variables.powers.all(p, p * 3 < variables.total)
      messageExpression: >-
        'NoByzantineTolerance: one validator holds a third of the voting power or more; if it lies or is lost, the others cannot decide: less than a third each would do'
    - expression: variables.fenced.size() == 0 || object.spec.suspend || variables.voting * 3 > variables.total * 2
      messageExpression: >-
        'NoQuorum: fencedValidators leaves voting power ' + string(variables.voting) + ' of ' + string(variables.total) + '; more than 2/3 is needed to decide'
    - expression: >-
        !object.spec.?resources.?limits.?memory.hasValue() ||
        object.spec.validators.all(v, !has(v.resources) || v.resources.?limits.?memory.hasValue())
      message: "NoMemoryLimit: the resources of a validator replace spec.resources as a whole; repeat limits.memory there"
    - expression: >-
        !has(object.spec.api.gateway) || !has(object.spec.api.tls) || has(object.spec.api.tls.caBundle) || has(object.spec.api.tls.dnsNames)
      message: "NoBackendTLSPolicy: the Gateway may send plain HTTP to a TLS port; set api.tls.caBundle, or api.tls.dnsNames for a public certificate"
    - expression: >-
        !object.spec.networkPolicy.enabled || has(object.spec.networkPolicy.apiFrom) || (oldObject != null && !has(object.spec.api.access)) ||
        (!has(object.spec.api.ingress) && !has(object.spec.api.gateway) && object.spec.api.service.type == 'ClusterIP')
      message: "NotReachable: only this namespace reaches the API; name the ingress controller, the Gateway or the clients in networkPolicy.apiFrom"
    - expression: >-
        !object.spec.networkPolicy.enabled || !has(object.spec.gateway) || has(object.spec.gateway.apiFrom) ||
        (!has(object.spec.gateway.ingress) && !has(object.spec.gateway.route) && object.spec.gateway.?service.?type.orValue('ClusterIP') == 'ClusterIP')
      message: "NotReachable: only this namespace reaches the gateway; name the ingress controller, the Gateway or the clients in gateway.apiFrom"
    - expression: >-
        oldObject == null || oldObject.spec.suspend || object.spec.suspend || has(oldObject.spec.api.tls) == has(object.spec.api.tls)
      message: "MixedProtocols: until all validators are updated, some serve HTTP and some HTTPS; to switch all at once, change api.tls together with suspend: true"
    - expression: >-
        oldObject == null ||
        !quantity(string(object.spec.storage.data.size)).isLessThan(quantity(string(oldObject.spec.storage.data.size)))
      message: "SizeLowered: volumes that have grown keep their size"
    - expression: >-
        oldObject == null || oldObject.spec.validators.all(old, !has(old.memberKeySecret) ||
        (object.spec.?memberKeys.orValue('') == 'Secrets' && old.memberKeySecret.name == object.metadata.name + '-' + old.name + '-member-key') ||
        object.spec.validators.all(v, v.name != old.name || has(v.memberKeySecret)))
      message: "MemberKeySecretDropped: a validator had a memberKeySecret and has none now; a merge patch replaces the whole list, so repeat the field"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ include "cairn-operator.name" . }}-{{ .Release.Namespace }}-advice
  {{- with include "cairn-operator.annotations" (dict "root" $) | trim }}{{ . | nindent 2 }}{{ end }}
  labels: {{- include "cairn-operator.labels" . | nindent 4 }}
spec:
  policyName: {{ include "cairn-operator.name" . }}-{{ .Release.Namespace }}-advice
  validationActions: [Warn]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "cairn-operator.name" . }}-{{ .Release.Namespace }}-members
  {{- with include "cairn-operator.annotations" (dict "root" $) | trim }}{{ . | nindent 2 }}{{ end }}
  labels: {{- include "cairn-operator.labels" . | nindent 4 }}
spec:
  # A rendered manifest of cairn-cluster, or a rollback, does not know what kubectl has changed since. The chart notes
  # its values in an annotation, as lines LIST[NAME].FIELD=JSON.
  failurePolicy: Fail
  matchConstraints:
    {{- with .Values.watchNamespaces }}
    namespaceSelector:
      matchExpressions: [{key: kubernetes.io/metadata.name, operator: In, values: {{ toJson . }}}]
    {{- end }}
    resourceRules:
      - apiGroups: [cairndb.io]
        apiVersions: ["*"]
        operations: [UPDATE]
        resources: [blockchainclusters, shardedledgers]
  matchConditions:
    - name: made-by-the-chart
      expression: "[object, oldObject].exists(o, has(o.metadata.annotations) && 'cairndb.io/chart-members' in o.metadata.annotations)"
    - name: not-switched-off
      expression: >-
        !has(object.metadata.annotations) || !('cairndb.io/chart-members' in object.metadata.annotations) ||
        object.metadata.annotations['cairndb.io/chart-members'] != 'unchecked'
    - name: a-whole-manifest-is-applied
      expression: >-
        dyn(request).?options.?fieldManager.orValue('').matches('^(helm.*|kubectl|kubectl-client-side-apply|argocd-controller|kustomize-controller)$')
  variables:
    # Each of these two has the new state, and then the old one.
    - name: lists
      expression: >-
        [object, oldObject].map(o, dyn(o.spec).?template.orValue(o.spec)).map(s, s.?validators.orValue([]) + s.?federation.?members.orValue([]))
    - name: lines
      expression: "[object, oldObject].filter(o, has(o.metadata.annotations) && 'cairndb.io/chart-members' in o.metadata.annotations).map(o, string(o.metadata.annotations['cairndb.io/chart-members']).split('\\n'))"
    - name: changed
      expression: >-
        (variables.lists[0].filter(v, !(v in variables.lists[1])) + variables.lists[1].filter(v, !(v in variables.lists[0]))).map(v, string(v.name))
    # An earlier chart has no annotation, so an apply from or to it may change no validator.
    - name: edited
      expression: >-
        variables.lines.size() < 2 ? [] :
        (variables.lines[0].filter(l, !(l in variables.lines[1])) + variables.lines[1].filter(l, !(l in variables.lines[0])))
        .map(l, l.find('[\\[][^=]*'))
    - name: unedited
      expression: >-
        variables.changed.filter(n, !['name', 'consensusKey'].exists(f, '[' + n + '].' + f in variables.edited) &&
        ['name', 'power', 'memberKey', 'memberKeySecret', 'endpoint'].exists(f, !('[' + n + '].' + f in variables.edited) &&
        variables.lists[0].filter(v, v.name == n && f in v).map(v, v[f]) != variables.lists[1].filter(v, v.name == n && f in v).map(v, v[f])))
  validations:
    - expression: variables.unedited.size() == 0
      messageExpression: >-
        'this manifest would add, remove or change the validator ' + variables.unedited[0] + ', although the values of the chart have no such edit: make spec.validators and spec.federation.members in the values agree with the live object first, or change it with kubectl edit'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ include "cairn-operator.name" . }}-{{ .Release.Namespace }}-members
  {{- with include "cairn-operator.annotations" (dict "root" $) | trim }}{{ . | nindent 2 }}{{ end }}
  labels: {{- include "cairn-operator.labels" . | nindent 4 }}
spec:
  policyName: {{ include "cairn-operator.name" . }}-{{ .Release.Namespace }}-members
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "cairn-operator.name" . }}-{{ .Release.Namespace }}-applied
  {{- with include "cairn-operator.annotations" (dict "root" $) | trim }}{{ . | nindent 2 }}{{ end }}
  labels: {{- include "cairn-operator.labels" . | nindent 4 }}
spec:
  # `kubectl apply` replaces a list as a whole, so a manifest would undo what others have changed since. kubectl keeps
  # the last manifest in an annotation, as JSON without spaces. A change that this one asks for differs from that one.
  failurePolicy: Fail
  matchConstraints:
    {{- with .Values.watchNamespaces }}
    namespaceSelector:
      matchExpressions: [{key: kubernetes.io/metadata.name, operator: In, values: {{ toJson . }}}]
    {{- end }}
    resourceRules:
      - apiGroups: [cairndb.io]
        apiVersions: ["*"]
        operations: [UPDATE]
        resources: [blockchainclusters, shardedledgers]
  matchConditions:
    - name: kubectl-applies-a-manifest-again
      expression: >-
        dyn(request).?options.?fieldManager.orValue('') == 'kubectl-client-side-apply' &&
        [object, oldObject].all(o, has(o.metadata.annotations) &&
        'kubectl.kubernetes.io/last-applied-configuration' in o.metadata.annotations &&
        !('cairndb.io/chart-members' in o.metadata.annotations))
  variables:
    # Each of these two has the new state, and then the old one.
    - name: lists
      expression: >-
        [object, oldObject].map(o, dyn(o.spec).?template.orValue(o.spec)).map(s, s.?validators.orValue([]) + s.?federation.?members.orValue([]))
    - name: removals
      expression: >-
        [object, oldObject].map(o, 'cairndb.io/removed-validators' in o.metadata.annotations ?
        string(o.metadata.annotations['cairndb.io/removed-validators']) : '').map(s, s.split(','))
    - name: applied
      expression: string(oldObject.metadata.annotations['kubectl.kubernetes.io/last-applied-configuration'])
    # A manifest of `kubectl cairn members remove --print` notes the removal that it means.
    - name: dropped
      expression: >-
        variables.lists[1].map(v, string(v.name)).filter(n, !variables.lists[0].exists(v, v.name == n) &&
        !variables.applied.contains('"name":"' + n + '"') && !(n in variables.removals[0] && !(n in variables.removals[1])))
    # Other things in a manifest have names too, so a key or a noted removal has to confirm the name.
    - name: restored
      expression: >-
        variables.lists[0].filter(v, !variables.lists[1].exists(w, w.name == v.name) &&
        variables.applied.contains('"name":"' + string(v.name) + '"') &&
        (has(v.consensusKey) ? variables.applied.contains(string(v.consensusKey)) : string(v.name) in variables.removals[1]))
        .map(v, string(v.name))
    - name: movedBack
      expression: >-
        variables.lists[0].filter(v, variables.lists[1].exists(w, w.name == v.name && w != v && has(w.endpoint) &&
        !variables.applied.contains('"' + string(w.endpoint) + '"') &&
        (!has(v.endpoint) || variables.applied.contains('"' + string(v.endpoint) + '"'))))
        .map(v, string(v.name))
    - name: undone
      expression: variables.dropped + variables.restored + variables.movedBack
  validations:
    - expression: variables.undone.size() == 0
      messageExpression: >-
        'this manifest would undo an edit of the validator ' + variables.undone[0] + ': make spec.validators and spec.federation.members in it agree with the live object first. To undo that edit, use kubectl edit, or kubectl cairn members without --print'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ include "cairn-operator.name" . }}-{{ .Release.Namespace }}-applied
  {{- with include "cairn-operator.annotations" (dict "root" $) | trim }}{{ . | nindent 2 }}{{ end }}
  labels: {{- include "cairn-operator.labels" . | nindent 4 }}
spec:
  policyName: {{ include "cairn-operator.name" . }}-{{ .Release.Namespace }}-applied
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "cairn-operator.name" . }}-{{ .Release.Namespace }}-rules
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
        operations: [CREATE, UPDATE]
        resources: [blockchainclusters]
  variables:
    - name: approval
      expression: "has(object.metadata.annotations) && 'cairndb.io/approve-update' in object.metadata.annotations ? object.metadata.annotations['cairndb.io/approve-update'] : ''"
    - name: approvedBefore
      expression: "oldObject != null && has(oldObject.metadata.annotations) && 'cairndb.io/approve-update' in oldObject.metadata.annotations ? oldObject.metadata.annotations['cairndb.io/approve-update'] : ''"
    - name: resources
      expression: >-
        (has(object.spec.resources) ? [object.spec.resources] : []) + object.spec.validators.filter(v, has(v.resources)).map(v, v.resources) +
        (object.spec.?observers.?resources.hasValue() ? [object.spec.observers.resources] : [])
    - name: unknownSettings
      expression: >-
        object.spec.?gateway.?config.orValue({}).filter(k, !(k in
        ['accounts', 'admin', 'api', 'index_dir', 'listen', 'log_names', 'reader_keys', 'successors']))
  validations:
    # An object restored from a backup has its old approval, while its generation begins at 1.
    - expression: >-
        variables.approval == '' || variables.approval == variables.approvedBefore ||
        (variables.approval.matches('^[1-9][0-9]{0,17}$') && (oldObject == null || int(variables.approval) <= object.metadata.generation))
      messageExpression: >-
        'metadata.annotations[cairndb.io/approve-update]: ' + variables.approval + ' must be the generation that you reviewed, at most ' + string(object.metadata.generation)
    # The API server would reject such pods in the middle of an update.
    - expression: >-
        (oldObject != null && oldObject.spec == object.spec) ||
        variables.resources.all(r, !has(r.requests) || !has(r.limits) || r.requests.all(k, !(k in r.limits) ||
        quantity(string(r.requests[k])).compareTo(quantity(string(r.limits[k]))) <= 0))
      message: "resources: a request is at most its limit"
    # A gateway would not start.
    - expression: (oldObject != null && oldObject.spec == object.spec) || variables.unknownSettings.size() == 0
      messageExpression: >-
        'gateway.config.' + variables.unknownSettings[0] + ' is no key of gateway.toml: docs/reference/gateway.md lists them'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ include "cairn-operator.name" . }}-{{ .Release.Namespace }}-rules
  {{- with include "cairn-operator.annotations" (dict "root" $) | trim }}{{ . | nindent 2 }}{{ end }}
  labels: {{- include "cairn-operator.labels" . | nindent 4 }}
spec:
  policyName: {{ include "cairn-operator.name" . }}-{{ .Release.Namespace }}-rules
  validationActions: [Deny]
{{- end }}
