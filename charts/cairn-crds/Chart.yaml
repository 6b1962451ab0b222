apiVersion: v2
name: cairn-crds
description: The CRDs of the Cairn operator. Install and upgrade them before the operator; they are kept when it is removed.
type: application
version: 0.5.0
appVersion: 0.5.0
kubeVersion: ">=1.33.0-0"
keywords: [cairn, ledger, crd]
home: https://github.com/cairndb/cairn
sources: [https://github.com/cairndb/cairn]
annotations:
  artifacthub.io/category: database
  artifacthub.io/links: |
    - name: Documentation
      url: https://github.com/cairndb/cairn/blob/main/docs/guides/kubernetes.md
  artifacthub.io/license: Apache-2.0
