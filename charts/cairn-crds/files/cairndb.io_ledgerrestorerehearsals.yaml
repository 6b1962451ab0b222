# Written by `cairn-operator crds`, from operator/src/crd. Changes here are lost.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    cairndb.io/schema-hash: be518322767ac57a5549b34049cd6976
  name: ledgerrestorerehearsals.cairndb.io
spec:
  group: cairndb.io
  names:
    categories:
    - cairn
    kind: LedgerRestoreRehearsal
    plural: ledgerrestorerehearsals
    shortNames:
    - rehearsal
    singular: ledgerrestorerehearsal
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - description: The BlockchainCluster
      jsonPath: .spec.cluster
      name: Cluster
      type: string
    - description: When it is repeated
      jsonPath: .spec.schedule
      name: Schedule
      type: string
    - description: Reason of the condition Ready
      jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Status
      type: string
    - description: The last block that was restored
      jsonPath: .status.last.height
      name: Height
      type: integer
    - description: How long the restore took
      jsonPath: .status.last.durationSeconds
      name: Seconds
      type: integer
    - description: Time since the last run ended
      jsonPath: .status.last.finishedAt
      name: Last
      type: date
    - description: Message of the condition Ready
      jsonPath: .status.conditions[?(@.type=="Ready")].message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          Restores a backup to a temporary volume beside the running ledger, once or at
          regular times, and reports the result and its duration.
        properties:
          spec:
            description: Which backup is restored as a test, and when.
            properties:
              cluster:
                description: >-
                  The name of a BlockchainCluster in this namespace. The backup must belong to
                  that ledger's chain.
                maxLength: 30
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                  rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
              from:
                description: Where the backup is. The rehearsal needs only the rights to read and to list.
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
              image:
                description: >-
                  The image that restores the backup, such as registry.example/cairn:2. The
                  ledger's image by default.
                maxLength: 512
                minLength: 1
                type: string
              podOverrides:
                description: >-
                  A PodTemplateSpec that is merged over the template of the rehearsal's pod. Its
                  container is named rehearse.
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
              resources:
                description: >-
                  CPU and memory of the rehearsal's pod. By default the pod has those of the
                  first validator, as in a real restore.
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
              schedule:
                description: >-
                  When the rehearsal runs, in the format of a CronJob, such as "40 3 * * 0".
                  Without this field it runs once, and again after each change of this spec.
                maxLength: 128
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: "a schedule has five fields, without seconds: minute (0-59), hour (0-23), day of the month (1-31), month (1-12), day of the week (0-6, from Sunday); for example \"40 3 * * 0\""
                  rule: >-
                    self.matches('^(@(yearly|annually|monthly|weekly|daily|midnight|hourly|every
                    .+)|
                    *([*?]|(0*[1-5]?[0-9])(-(0*[1-5]?[0-9]))?)(/0*[1-9][0-9]*)?(,([*?]|(0*[1-5]?[0-9])(-(0*[1-5]?[0-9]))?)(/0*[1-9][0-9]*)?)*
                    +([*?]|(0*(1?[0-9]|2[0-3]))(-(0*(1?[0-9]|2[0-3])))?)(/0*[1-9][0-9]*)?(,([*?]|(0*(1?[0-9]|2[0-3]))(-(0*(1?[0-9]|2[0-3])))?)(/0*[1-9][0-9]*)?)* +([*?]|(0*([1-9]|[12][0-9]|3[01]))(-(0*([1-9]|[12][0-9]|3[01])))?)(/0*[1-9][0-9]*)?(,([*?]|(0*([1-9]|[12][0-9]|3[01]))(-(0*([1-9]|[12][0-9]|3[01])))?)(/0*[1-9][0-9]*)?)* +([*?]|(0*([1-9]|1[0-2])|(?i:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec))(-(0*([1-9]|1[0-2])|(?i:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)))?)(/0*[1-9][0-9]*)?(,([*?]|(0*([1-9]|1[0-2])|(?i:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec))(-(0*([1-9]|1[0-2])|(?i:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)))?)(/0*[1-9][0-9]*)?)* +([*?]|(0*[0-6]|(?i:sun|mon|tue|wed|thu|fri|sat))(-(0*[0-6]|(?i:sun|mon|tue|wed|thu|fri|sat)))?)(/0*[1-9][0-9]*)?(,([*?]|(0*[0-6]|(?i:sun|mon|tue|wed|thu|fri|sat))(-(0*[0-6]|(?i:sun|mon|tue|wed|thu|fri|sat)))?)(/0*[1-9][0-9]*)?)* *)$')
              serviceAccountName:
                description: >-
                  The ServiceAccount of the rehearsal's pod, for the workload identity of a
                  cloud. The namespace's default account by default.
                maxLength: 253
                type: string
                x-kubernetes-validations:
                - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                  rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
              staleAfter:
                default: 8d
                description: >-
                  If a rehearsal with a schedule has had no result for this long, the condition
                  Ready gets the reason Overdue. Give the time in m, h or d. 8d by default.
                maxLength: 8
                type: string
                x-kubernetes-validations:
                - message: a period is a number with m, h or d, for example "36h" or "30d"
                  rule: self.matches('^[1-9][0-9]{0,5}[mhd]$')
              storage:
                description: >-
                  The temporary volume to which the backup is restored. Size and class of the
                  first validator's volume by default.
                properties:
                  size:
                    description: >-
                      The size of the volume, such as 20Gi. That of the first validator's volume by
                      default.
                    maxLength: 24
                    type: string
                    x-kubernetes-validations:
                    - message: >-
                        a size must be more than 0, with a suffix such as Ki, Mi, Gi or Ti, for example
                        "20Gi"
                      rule: isQuantity(self) && quantity(self).isGreaterThan(quantity('0'))
                  storageClassName:
                    description: The StorageClass of the volume. That of the first validator's volume by default.
                    maxLength: 253
                    type: string
                    x-kubernetes-validations:
                    - message: a class is a-z, 0-9, - and ., beginning and ending with a letter or digit
                      rule: self == '' || self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                type: object
              suspend:
                default: false
                description: While this field is true, no further run starts. False by default.
                type: boolean
              timeZone:
                default: UTC
                description: The time zone of the field schedule, such as Europe/Berlin. UTC by default.
                maxLength: 64
                minLength: 1
                type: string
            required:
            - cluster
            - from
            type: object
          status:
            description: The state of a rehearsal.
            properties:
              conditions:
                description: The condition Ready.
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
              last:
                description: The newest run that has ended.
                properties:
                  blockTime:
                    description: >-
                      The time of the last block that was restored. A real restore would have lost
                      all later writes.
                    format: date-time
                    type: string
                  chainId:
                    description: The id of the chain that was restored.
                    type: string
                  durationSeconds:
                    description: >-
                      How many seconds it took to read, verify, write and open the ledger, rounded
                      up. The start of the pod is not counted.
                    minimum: 0
                    type: integer
                  error:
                    description: Why the run failed. This field is absent if the backup was restored.
                    type: string
                  finishedAt:
                    description: When the run ended.
                    format: date-time
                    type: string
                  height:
                    description: The height of the last block that was restored.
                    minimum: 0
                    type: integer
                  job:
                    description: The name of the run's Job.
                    type: string
                  transactions:
                    description: The number of committed transactions that were restored.
                    minimum: 0
                    type: integer
                required:
                - job
                type: object
            type: object
        required:
        - spec
        title: LedgerRestoreRehearsal
        type: object
        x-kubernetes-validations:
        - message: metadata.name has at most 40 characters, because names of Jobs begin with it
          rule: self.metadata.name.size() <= 40
        - message: "spec.cluster and the place in spec.from are immutable: create another LedgerRestoreRehearsal"
          rule: "self.spec.cluster == oldSelf.spec.cluster && has(self.spec.from.url) == has(oldSelf.spec.from.url) && (has(self.spec.from.url) ? self.spec.from.url == oldSelf.spec.from.url : self.spec.from.claimName == oldSelf.spec.from.claimName)"
    served: true
    storage: true
    subresources:
      status: {}
