global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files: [cairn-operator.yaml, cairn-validators.yaml]
scrape_configs:
  - job_name: cairn
    kubernetes_sd_configs:
      - role: pod
        namespaces: {names: {{ toJson .Values.watchNamespaces }}}
        selectors: [{role: pod, label: "app.kubernetes.io/name in (cairn, cairn-observer)"}]
    relabel_configs:
      - {action: keep, source_labels: [__meta_kubernetes_pod_container_port_name], regex: admin}
      - {source_labels: [__meta_kubernetes_namespace], target_label: namespace}
      - {source_labels: [__meta_kubernetes_pod_name], target_label: pod}
      - {action: labelmap, regex: "__meta_kubernetes_pod_label_(cairndb_io_cluster|cairndb_io_validator)"}
      - source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_name]
        regex: cairn-observer
        target_label: cairndb_io_observer
        replacement: "true"
      - {source_labels: [cairndb_io_observer, pod], regex: "true;(.+)", target_label: cairndb_io_validator}
  - job_name: cairn-operator
    kubernetes_sd_configs:
      - role: pod
        namespaces: {names: [{{ .Release.Namespace | quote }}]}
        selectors: [{role: pod, label: "app.kubernetes.io/name=cairn-operator,app.kubernetes.io/instance={{ .Release.Name }}"}]
    relabel_configs:
      - {action: keep, source_labels: [__meta_kubernetes_pod_container_port_name], regex: admin}
      - {source_labels: [__meta_kubernetes_namespace], target_label: namespace}
      - {source_labels: [__meta_kubernetes_pod_name], target_label: pod}
