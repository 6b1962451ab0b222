apiVersion: v2
name: cairn-operator
description: The controller that runs the validators of BlockchainClusters
type: application
version: 0.5.0
appVersion: 0.5.0
kubeVersion: ">=1.33.0-0"
keywords: [blockchain, ledger, database, operator]
home: https://github.com/cairndb/cairn
sources: [https://github.com/cairndb/cairn]
annotations:
  artifacthub.io/category: database
  artifacthub.io/links: |
    - name: Documentation
      url: https://github.com/cairndb/cairn/blob/main/docs/guides/kubernetes.md
  artifacthub.io/license: Apache-2.0
  artifacthub.io/operator: "true"
  artifacthub.io/operatorCapabilities: Seamless Upgrades
  artifacthub.io/crds: |
    - kind: BlockchainCluster
      version: v1alpha1
      name: blockchainclusters.cairndb.io
      displayName: Blockchain cluster
      description: A ledger that a federation runs together
  artifacthub.io/crdsExamples: |
    - apiVersion: cairndb.io/v1alpha1
      kind: BlockchainCluster
      metadata: {name: demo}
      spec: {validators: [{name: alice}, {name: bob}, {name: carol}, {name: dave}]}
  artifacthub.io/images: |
    - name: cairn-operator
      image: ghcr.io/cairndb/cairn-operator:0.5.0
    - name: cairn
      image: ghcr.io/cairndb/cairn:0.5.0
