# The ledger of backup.yaml, after all of its volumes were lost. Apply the saved Secrets and `bucket` first.
# A ledger whose TiKV has survived needs `kubectl cairn recover` instead: a restore gives up the blocks after the backup.
# Once it is ready, apply backup.yaml again: that removes `bootstrap`, and brings the schedule back.
apiVersion: cairndb.io/v1alpha1
kind: BlockchainCluster
metadata:
  name: bikes
spec:
  validators: [{name: alice}, {name: bob}, {name: carol}, {name: dave}]
  bootstrap:
    restore:
      from: {url: s3://backups/bikes, credentialsSecret: bucket}
      # toTime: 2026-12-20T18:00:00Z # or toHeight; all blocks by default
