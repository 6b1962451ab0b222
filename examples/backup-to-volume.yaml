# A daily backup of the ledger `demo` to a volume. It outlives the validators and TiKV, but not the Kubernetes
# cluster; backup.yaml uses a bucket.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: backups
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 5Gi}}
---
apiVersion: cairndb.io/v1alpha1
kind: LedgerBackupSchedule
metadata:
  name: demo-daily
spec:
  schedule: "17 1 * * *"
  backup:
    cluster: demo
    to: {claimName: backups}
    resources: {requests: {cpu: 250m, memory: 128Mi}} # without a request, a busy node gives it almost no time
