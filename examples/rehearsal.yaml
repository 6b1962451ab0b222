# Restores the backup of backup.yaml every Sunday to a temporary volume, while the ledger runs.
# `kubectl get rehearsal` shows the result and how long it took.
apiVersion: cairndb.io/v1alpha1
kind: LedgerRestoreRehearsal
metadata:
  name: bikes-weekly
spec:
  cluster: bikes
  from: {url: s3://backups/bikes, credentialsSecret: bucket}
  schedule: "40 3 * * 0" # without it, the rehearsal runs once
