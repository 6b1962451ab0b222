apiVersion: v2
name: cairn-cluster
description: One BlockchainCluster, from a preset and your values, and optionally a small Prometheus for it
type: application
version: 0.5.0
appVersion: 0.5.0
kubeVersion: ">=1.33.0-0"
keywords: [blockchain, ledger, database]
home: https://github.com/cairndb/cairn
sources: [https://github.com/cairndb/cairn]
annotations:
  artifacthub.io/category: database
  artifacthub.io/links: |
    - name: Documentation
      url: https://github.com/cairndb/cairn/blob/main/docs/guides/kubernetes.md
  artifacthub.io/license: Apache-2.0
