# Additional annotations of the CRDs.
annotations: {}
# Additional labels of the CRDs.
labels: {}
# Whether `helm uninstall` and Argo CD keep the CRDs. Removing them deletes all BlockchainClusters.
keep: true
