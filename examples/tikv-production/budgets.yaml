# A drain of nodes stops at most one PD and one store at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: tikv-pd, namespace: tikv}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/instance: tikv, app.kubernetes.io/component: pd}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: tikv-tikv, namespace: tikv}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/instance: tikv, app.kubernetes.io/component: tikv}
