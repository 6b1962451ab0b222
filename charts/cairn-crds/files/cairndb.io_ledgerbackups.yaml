# Written by `cairn-operator crds`, from operator/src/crd. Changes here are lost.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    cairndb.io/schema-hash: eb52e2fd544805a98b1ef3a3118a15fc
  name: ledgerbackups.cairndb.io
spec:
  group: cairndb.io
  names:
    categories:
    - cairn
    kind: LedgerBackup
    plural: ledgerbackups
    singular: ledgerbackup
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - description: The BlockchainCluster
      jsonPath: .spec.cluster
      name: Cluster
      type: string
    - description: Reason of the condition Complete
      jsonPath: .status.conditions[?(@.type=="Complete")].reason
      name: Status
      type: string
    - description: The last block of the backup
      jsonPath: .status.height
      name: Height
      type: integer
    - description: The last block to which a restore is proven
      jsonPath: .status.verifiedHeight
      name: Verified
      type: integer
    - description: Size of all blocks at the place
      jsonPath: .status.size
      name: Size
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - description: Message of the condition Complete
      jsonPath: .status.conditions[?(@.type=="Complete")].message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          One backup of a ledger. It adds the blocks that the place lacks, and verifies
          them.
        properties:
          spec:
            description: What is backed up, and where to.
            properties:
              cluster:
                description: The name of the BlockchainCluster to back up, which must be in this namespace.
                maxLength: 30
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                  rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
              deletionPolicy:
                default: Retain
                description: >-
                  What happens to the backup's files when this object is deleted. Retain keeps
                  them. Delete removes the blocks that no other LedgerBackup or LedgerBackupSchedule
                  of this namespace needs, so use Delete only for a place to which nothing else
                  writes. Retain by default.
                enum:
                - Retain
                - Delete
                type: string
              podOverrides:
                description: >-
                  A PodTemplateSpec that is merged over the template of the backup's pod, for
                  labels, annotations, nodeSelector, tolerations and so on.
                properties:
                  metadata:
                    properties:
                      annotations:
                        additionalProperties:
                          maxLength: 4096
                          type: string
                        maxProperties: 64
                        type: object
                      labels:
                        additionalProperties:
                          maxLength: 63
                          type: string
                        maxProperties: 32
                        type: object
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  spec:
                    properties:
                      activeDeadlineSeconds:
                        type: integer
                      automountServiceAccountToken:
                        type: boolean
                      hostIPC:
                        type: boolean
                      hostNetwork:
                        type: boolean
                      hostPID:
                        type: boolean
                      hostname:
                        maxLength: 1024
                        type: string
                      nodeName:
                        maxLength: 1024
                        type: string
                      restartPolicy:
                        maxLength: 1024
                        type: string
                      serviceAccount:
                        maxLength: 1024
                        type: string
                      serviceAccountName:
                        maxLength: 1024
                        type: string
                      subdomain:
                        maxLength: 1024
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-validations:
                - message: "podOverrides.metadata.labels: keys that begin with cairndb.io/ or app.kubernetes.io/ are reserved for the operator"
                  rule: "!has(self.metadata) || !has(self.metadata.labels) || self.metadata.labels.all(k, !k.startsWith('cairndb.io/') && !k.startsWith('app.kubernetes.io/'))"
                - message: "podOverrides.metadata.annotations: keys that begin with cairndb.io/ or app.kubernetes.io/ are reserved for the operator"
                  rule: "!has(self.metadata) || !has(self.metadata.annotations) || self.metadata.annotations.all(k, !k.startsWith('cairndb.io/') && !k.startsWith('app.kubernetes.io/'))"
                - message: "podOverrides.spec.restartPolicy is set by the operator: remove it"
                  rule: "!has(self.spec) || !has(self.spec.restartPolicy)"
                - message: "podOverrides.spec.serviceAccountName is set by the operator: remove it"
                  rule: "!has(self.spec) || !has(self.spec.serviceAccountName)"
                - message: "podOverrides.spec.serviceAccount is set by the operator: remove it"
                  rule: "!has(self.spec) || !has(self.spec.serviceAccount)"
                - message: "podOverrides.spec.automountServiceAccountToken is set by the operator: remove it"
                  rule: "!has(self.spec) || !has(self.spec.automountServiceAccountToken)"
                - message: "podOverrides.spec.hostNetwork is set by the operator: remove it"
                  rule: "!has(self.spec) || !has(self.spec.hostNetwork)"
                - message: "podOverrides.spec.hostPID is set by the operator: remove it"
                  rule: "!has(self.spec) || !has(self.spec.hostPID)"
                - message: "podOverrides.spec.hostIPC is set by the operator: remove it"
                  rule: "!has(self.spec) || !has(self.spec.hostIPC)"
                - message: "podOverrides.spec.hostname is set by the operator: remove it"
                  rule: "!has(self.spec) || !has(self.spec.hostname)"
                - message: "podOverrides.spec.subdomain is set by the operator: remove it"
                  rule: "!has(self.spec) || !has(self.spec.subdomain)"
                - message: "podOverrides.spec.nodeName is set by the operator: remove it"
                  rule: "!has(self.spec) || !has(self.spec.nodeName)"
                - message: "podOverrides.spec.activeDeadlineSeconds is set by the operator: remove it"
                  rule: "!has(self.spec) || !has(self.spec.activeDeadlineSeconds)"
              rateLimit:
                description: >-
                  The highest rate at which the backup reads from the validator, in megabytes a
                  second. No limit by default.
                maximum: 1000000
                minimum: 1
                type: integer
              resources:
                description: CPU and memory of the backup's pod. None requested by default.
                properties:
                  limits:
                    additionalProperties:
                      pattern: ^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]+)?$
                      x-kubernetes-int-or-string: true
                    description: The most that the container may use, by resource. None by default.
                    maxProperties: 16
                    type: object
                  requests:
                    additionalProperties:
                      pattern: ^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]+)?$
                      x-kubernetes-int-or-string: true
                    description: "What the scheduler reserves, by resource, such as cpu: 500m and memory: 2Gi. None by default."
                    maxProperties: 16
                    type: object
                type: object
              serviceAccountName:
                description: >-
                  The ServiceAccount of the backup's pod, for the workload identity of a cloud.
                  The namespace's default account by default.
                maxLength: 253
                type: string
                x-kubernetes-validations:
                - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                  rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
              to:
                description: Where the backup is written. All backups at one place share their files.
                properties:
                  caConfigMap:
                    description: >-
                      A ConfigMap with the certificate authority of the bucket's server or of the
                      proxy. That authority is trusted in addition to the public authorities. None by
                      default.
                    properties:
                      key:
                        default: ca.crt
                        description: The key in the ConfigMap that holds the certificates, in PEM. ca.crt by default.
                        maxLength: 253
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: a key must be letters, digits, -, _ and ., for example "genesis.json"
                          rule: self.matches('^[-._a-zA-Z0-9]+$')
                      name:
                        description: The name of the ConfigMap.
                        maxLength: 253
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                          rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                    required:
                    - name
                    type: object
                  claimName:
                    description: >-
                      The name of a PersistentVolumeClaim that has the backup in its root directory.
                      Set either this field or url.
                    maxLength: 253
                    type: string
                    x-kubernetes-validations:
                    - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                      rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                  credentialsSecret:
                    description: "A Secret whose keys become environment variables: AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION, AWS_ENDPOINT_URL, GOOGLE_SERVICE_ACCOUNT_KEY, AZURE_STORAGE_ACCOUNT_KEY and so on. The credentials of the pod or node by default."
                    maxLength: 253
                    type: string
                    x-kubernetes-validations:
                    - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                      rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                  url:
                    description: "A bucket and a prefix: s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or az://CONTAINER/PREFIX."
                    maxLength: 512
                    type: string
                    x-kubernetes-validations:
                    - message: >-
                        a url is s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or az://CONTAINER/PREFIX; the
                        address of another S3 server is AWS_ENDPOINT_URL in credentialsSecret
                      rule: self.matches('^(s3|gs|az)://[^/ $]+(/[^ $]*)?$')
                type: object
                x-kubernetes-validations:
                - message: set either url or claimName
                  rule: has(self.url) != has(self.claimName)
              verify:
                default: true
                description: >-
                  With true, the Job reads the whole backup after writing it, and executes every
                  transaction again. A schedule does that only as often as its
                  fullVerificationEvery says. With false, the Job checks only the hashes and certificates of the new
                  blocks. True by default.
                type: boolean
            required:
            - cluster
            - to
            type: object
          status:
            description: The result of a backup.
            properties:
              blockId:
                description: The id of the last block of the backup.
                type: string
              chainId:
                description: The id of the chain that is backed up.
                type: string
              checkedHeight:
                description: >-
                  The height up to which a full or an incremental verification has read the
                  files. Validators may prune blocks up to this height.
                minimum: 0
                type: integer
              conditions:
                description: The condition Complete.
                items:
                  properties:
                    lastTransitionTime:
                      description: When the status changed last.
                      format: date-time
                      type: string
                    message:
                      description: One sentence. May be empty.
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      description: The generation of the spec that this condition describes.
                      format: int64
                      minimum: 0
                      type: integer
                    reason:
                      description: The reason, in CamelCase.
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      type: string
                    status:
                      description: True, False, or Unknown if it could not be determined.
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      description: The condition, in CamelCase.
                      maxLength: 316
                      pattern: >-
                        ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                maxItems: 32
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              finishedAt:
                description: When the backup completed or failed.
                format: date-time
                type: string
              height:
                description: >-
                  The height of the backup's last block. Hashes and certificates are checked up
                  to that block.
                minimum: 0
                type: integer
              image:
                description: The image that made the backup.
                type: string
              phase:
                default: Pending
                description: How far the backup is.
                enum:
                - Pending
                - Running
                - Completed
                - Failed
                type: string
              size:
                description: The size of all compressed blocks up to the field height, such as 12Mi.
                type: string
              verifiedHeight:
                description: >-
                  The height up to which every transaction was executed again, which proves that
                  the backup can be restored up to that block.
                minimum: 0
                type: integer
            type: object
        required:
        - spec
        title: LedgerBackup
        type: object
        x-kubernetes-validations:
        - message: metadata.name has at most 56 characters, because names of Jobs begin with it
          rule: self.metadata.name.size() <= 56
        - message: "spec.cluster and spec.to are immutable: create another LedgerBackup"
          rule: self.spec.cluster == oldSelf.spec.cluster && self.spec.to == oldSelf.spec.to
    served: true
    storage: true
    subresources:
      status: {}
