{{- $name := printf "%s-pd" .Release.Name }}
{{- $hosts := include "cairn-tikv.pdHosts" . | splitList " " }}
{{- $isSingle := eq (len $hosts) 1 }}
{{- /* Two new PDs would found a second cluster beside the first one, and one PD of three has no quorum. */}}
{{- $claims := list }}
{{- range until 3 }}
{{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-%d" $name .) }}{{ $claims = append $claims . }}{{ end }}
{{- end }}
{{- if and $claims (ne $isSingle (eq (last $claims) 0)) }}
{{- fail (printf "the volumes of %s belong to another number of PDs, which cannot change: set pd.replicas=%d, or restore a backup into a new TiKV" $name (ternary 3 1 $isSingle)) }}
{{- end }}
{{- include "cairn-tikv.checkStorage" (dict "component" "pd" "root" .) }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cairn-tikv.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "cairn-tikv.selector" (dict "component" "pd" "root" .) | nindent 4 }}
  ports:
    - {name: client, port: 2379}
    - {name: peer, port: 2380}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cairn-tikv.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}
  replicas: {{ len $hosts }}
  {{- if not $isSingle }}
  # No PD is ready before two of them run.
  podManagementPolicy: Parallel
  {{- if .Values.pd.join }}
  # A restart of one of the other two would end their quorum.
  updateStrategy: {type: OnDelete}
  {{- else }}
  updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 0}}
  {{- end }}
  {{- end }}
  selector:
    matchLabels: {{- include "cairn-tikv.selector" (dict "component" "pd" "root" .) | nindent 6 }}
  template:
    metadata:
      labels: {{- include "cairn-tikv.selector" (dict "component" "pd" "root" .) | nindent 8 }}
    spec:
      {{- include "cairn-tikv.pod" (dict "component" "pd" "root" .) | nindent 6 }}
      containers:
        - name: pd
          image: {{ include "cairn-tikv.image" (dict "image" .Values.pd.image "root" .) }}
          command: [/pd-server]
          args:
            - --name=$(POD_NAME)
            - --data-dir=/data
            - --client-urls=http://{{ .Values.listenAddress }}:2379
            - --advertise-client-urls=http://$(POD_NAME).{{ $name }}.{{ .Release.Namespace }}.svc:2379
            - --peer-urls=http://{{ .Values.listenAddress }}:2380
            - --advertise-peer-urls=http://$(POD_NAME).{{ $name }}.{{ .Release.Namespace }}.svc:2380
            {{- if $isSingle }}
            {{- else if .Values.pd.join }}
            - --join=http://{{ $name }}.{{ .Release.Namespace }}.svc:2379
            {{- else }}
            - --initial-cluster={{ range $number, $host := $hosts }}{{ if $number }},{{ end }}{{ $name }}-{{ $number }}=http://{{ $host }}:2380{{ end }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
          readinessProbe:
            httpGet: {path: /health, port: client}
            timeoutSeconds: 5
          resources: {{- toYaml .Values.pd.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
  volumeClaimTemplates: {{- include "cairn-tikv.claim" (dict "size" .Values.pd.storage "root" .) | nindent 4 }}
