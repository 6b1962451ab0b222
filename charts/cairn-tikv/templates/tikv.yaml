{{- $name := printf "%s-tikv" .Release.Name }}
{{- $config := .Values.tikv.config | default (.Files.Get "files/tikv.toml") }}
{{- include "cairn-tikv.checkStorage" (dict "component" "tikv" "root" .) }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cairn-tikv.labels" . | nindent 4 }}
data: {{- dict "tikv.toml" $config | toYaml | nindent 2 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cairn-tikv.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "cairn-tikv.selector" (dict "component" "tikv" "root" .) | nindent 4 }}
  ports:
    - {name: client, port: 20160}
    - {name: status, port: 20180}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "cairn-tikv.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}
  replicas: {{ .Values.tikv.replicas }}
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "cairn-tikv.selector" (dict "component" "tikv" "root" .) | nindent 6 }}
  template:
    metadata:
      labels: {{- include "cairn-tikv.selector" (dict "component" "tikv" "root" .) | nindent 8 }}
      annotations:
        checksum/config: {{ sha256sum $config }}
    spec:
      {{- include "cairn-tikv.pod" (dict "component" "tikv" "root" .) | nindent 6 }}
      containers:
        - name: tikv
          image: {{ include "cairn-tikv.image" (dict "image" .Values.tikv.image "root" .) }}
          command: [/tikv-server]
          args:
            - --config=/etc/tikv/tikv.toml
            - --pd-endpoints={{ include "cairn-tikv.pdEndpoints" . }}
            - --data-dir=/data
            {{- with .Values.tikv.capacity }}
            - --capacity={{ ternary $.Values.tikv.storage . (eq . "storage") }}B
            {{- end }}
            - --addr={{ .Values.listenAddress }}:20160
            - --advertise-addr=$(POD_NAME).{{ $name }}.{{ .Release.Namespace }}.svc:20160
            - --status-addr={{ .Values.listenAddress }}:20180
            - --advertise-status-addr=$(POD_NAME).{{ $name }}.{{ .Release.Namespace }}.svc:20180
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          ports:
            - {name: client, containerPort: 20160}
            - {name: status, containerPort: 20180}
          readinessProbe:
            tcpSocket: {port: client}
          resources: {{- toYaml .Values.tikv.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: config, mountPath: /etc/tikv}
      volumes:
        - {name: config, configMap: {name: {{ $name }}}}
  volumeClaimTemplates: {{- include "cairn-tikv.claim" (dict "size" .Values.tikv.storage "root" .) | nindent 4 }}
