apiVersion: v2
name: cairn-tikv
description: A small PD and TiKV for development. For important data, use a ledger's spec.tikv.managed
type: application
version: 0.4.0
appVersion: v8.5.7
kubeVersion: ">=1.33.0-0"
keywords: [tikv, development]
home: https://github.com/cairndb/cairn
sources: [https://github.com/cairndb/cairn]
annotations:
  artifacthub.io/category: database
  artifacthub.io/links: |
    - name: Documentation
      url: https://github.com/cairndb/cairn/blob/main/docs/tutorials/kubernetes.md
  artifacthub.io/license: Apache-2.0
  artifacthub.io/images: |
    - name: pd
      image: docker.io/pingcap/pd:v8.5.7
    - name: tikv
      image: docker.io/pingcap/tikv:v8.5.7
