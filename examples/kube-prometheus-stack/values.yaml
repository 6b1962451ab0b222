# Values for the chart kube-prometheus-stack, checked with its version 88.5.3. With them, `monitoring.enabled=true` in
# Cairn's charts gives scraping, alerts and dashboards. Install it into the namespace `monitoring`, which the
# NetworkPolicies of validators admit. See docs/guides/monitoring.md.
prometheus:
  prometheusSpec:
    # By default, Prometheus selects only objects with the label `release: NAME`. These values make it select all.
    podMonitorSelectorNilUsesHelmValues: false
    serviceMonitorSelectorNilUsesHelmValues: false
    ruleSelectorNilUsesHelmValues: false
grafana:
  sidecar:
    # The chart's defaults, on which Cairn's dashboards rely.
    dashboards:
      enabled: true
      label: grafana_dashboard
      labelValue: "1"
      searchNamespace: ALL
