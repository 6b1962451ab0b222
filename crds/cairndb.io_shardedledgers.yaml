# Written by `cairn-operator crds`, from operator/src/crd. Changes here are lost.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    cairndb.io/schema-hash: 554a9986e2b86a4ba11ca4b2b57d4c94
  name: shardedledgers.cairndb.io
spec:
  group: cairndb.io
  names:
    categories:
    - cairn
    kind: ShardedLedger
    plural: shardedledgers
    singular: shardedledger
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - description: Shards that the spec wants
      jsonPath: .spec.shards
      name: Shards
      type: integer
    - description: Shards in the list for clients
      jsonPath: .status.publishedShards
      name: Published
      type: integer
    - description: Reason of the condition Ready
      jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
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
          Several linked ledgers of the same members, which clients use as one. Each
          shard is a BlockchainCluster.
        properties:
          spec:
            description: How many shards there are, and what each is made of.
            properties:
              backupSchedule:
                description: >-
                  Regular backups of each shard. The value is the spec of a LedgerBackupSchedule
                  without backup.cluster. For shard N, the operator appends /shard-N to the url of
                  the backup, or -N to its claimName. None by default.
                properties:
                  backup:
                    description: The spec of each LedgerBackup that the schedule makes.
                    properties:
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
                    - to
                    type: object
                  fullVerificationEvery:
                    default: 7d
                    description: >-
                      If backup.verify is true, how often a backup executes every transaction again,
                      in m, h or d. The backups in between read only the new files and a share of the
                      old files. 7d by default.
                    maxLength: 8
                    type: string
                    x-kubernetes-validations:
                    - message: a period is a number with m, h or d, for example "36h" or "30d"
                      rule: self.matches('^[1-9][0-9]{0,5}[mhd]$')
                  keep:
                    default:
                      count: 24
                    description: >-
                      Which of the schedule's LedgerBackup objects are kept. The newest completed
                      backup is always kept. Deleting old objects frees no space, because a newer backup
                      has all blocks of an older backup.
                    properties:
                      age:
                        description: How long a LedgerBackup is kept, in m, h or d, such as 30d. No limit by default.
                        maxLength: 8
                        type: string
                        x-kubernetes-validations:
                        - message: a period is a number with m, h or d, for example "36h" or "30d"
                          rule: self.matches('^[1-9][0-9]{0,5}[mhd]$')
                      count:
                        default: 24
                        description: "How many LedgerBackups are kept at most: 1 to 1000. 24 by default."
                        maximum: 1000
                        minimum: 1
                        type: integer
                    type: object
                  schedule:
                    description: "When backups are made, in the format of a CronJob: minute, hour, day of the month, month and day of the week, such as \"17 * * * *\". You can also write @hourly, @daily or @weekly."
                    maxLength: 128
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: "a schedule has five fields, without seconds: minute, hour, day of the month, month, day of the week; for example \"17 * * * *\""
                      rule: self.matches('^ *(@[a-z]+( .*)?|[^ ]+( +[^ ]+){4}) *$')
                  staleAfter:
                    default: 26h
                    description: >-
                      If no backup completes for this long, the condition Ready gets the reason
                      Stale. Give the time in m, h or d. 26h by default.
                    maxLength: 8
                    type: string
                    x-kubernetes-validations:
                    - message: a period is a number with m, h or d, for example "36h" or "30d"
                      rule: self.matches('^[1-9][0-9]{0,5}[mhd]$')
                  suspend:
                    default: false
                    description: >-
                      While this field is true, the schedule makes no further backups. False by
                      default.
                    type: boolean
                  timeZone:
                    default: UTC
                    description: The time zone of the field schedule, such as Europe/Berlin. UTC by default.
                    maxLength: 64
                    minLength: 1
                    type: string
                required:
                - backup
                - schedule
                type: object
              externalUrls:
                description: >-
                  The URLs at which the shards are reached from outside. {shard} stands for a
                  shard's name, as in https://{shard}.ledger.example. All organisations must give the
                  same URLs, because the votes for the links between the shards contain them. The
                  URLs inside the Kubernetes cluster by default.
                items:
                  maxLength: 250
                  type: string
                maxItems: 32
                type: array
                x-kubernetes-list-type: atomic
                x-kubernetes-validations:
                - message: a URL needs {shard}, for example "https://{shard}.ledger.example"
                  rule: self.all(u, u.matches('^https?://[^ @?#]+$') && u.contains('{shard}'))
              keyedShards:
                description: >-
                  The number of shards, from the first on, over which clients spread new assets
                  that have an idempotency key. Raise the number only while no such creation is
                  under way, because a retry could reach another shard and create a second asset. The
                  first value of shards by default.
                maximum: 64
                minimum: 1
                type: integer
                x-kubernetes-validations:
                - message: keyedShards can only grow
                  rule: self >= oldSelf
              overrides:
                description: What differs from the template for single shards. None by default.
                items:
                  description: The differences of one shard.
                  properties:
                    shard:
                      description: The number of the shard, from 0.
                      minimum: 0
                      type: integer
                    spec:
                      description: >-
                        Fields of a BlockchainCluster's spec that are merged over the template for this
                        shard. The operator adds no number of the shard to these values. A list replaces
                        the template's whole list.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                  required:
                  - shard
                  - spec
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-list-map-keys:
                - shard
                x-kubernetes-list-type: map
              shards:
                description: "The number of shards: 1 to 64. You can raise the number, but not lower it."
                maximum: 64
                minimum: 1
                type: integer
                x-kubernetes-validations:
                - message: shards cannot be removed, because assets stay where they were created
                  rule: self >= oldSelf
              template:
                description: >-
                  The spec of each shard's BlockchainCluster. The operator adds the shard's
                  number to host names, prefixes and similar values. See
                  docs/guides/shards.md#what-differs-between-shards.
                properties:
                  admittedObservers:
                    description: >-
                      At most 15 observers that run elsewhere, and that the validators of this object
                      admit. Each of these observers can read the whole ledger. Removing an entry
                      revokes that observer's access. None by default.
                    items:
                      description: An observer that runs elsewhere.
                      properties:
                        allowWrites:
                          default: false
                          description: >-
                            Whether the validators accept the transactions that this observer forwards,
                            without an API key. A change restarts the validators, one at a time. False by
                            default.
                          type: boolean
                        name:
                          description: "The observer's name on the ledger: a DNS label of at most 63 characters."
                          maxLength: 63
                          type: string
                          x-kubernetes-validations:
                          - message: a name must be a-z, 0-9 and -, without - at either end, for example "auditor"
                            rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
                        publicKey:
                          description: >-
                            The observer's public key, in base58 or as an address. The BlockchainCluster
                            that runs the observer shows it in status.observers.publicKey.
                          maxLength: 64
                          type: string
                          x-kubernetes-validations:
                          - message: >-
                              a public key is 43 or 44 characters of base58, as in genesis.json, or an
                              address of 64 characters
                            rule: >-
                              self.matches('^([1-9A-HJ-NP-Za-km-z]{43,44}|cairn1[a-z0-9]{58}|CAIRN1[A-Z0-9]{58})$')
                      required:
                      - name
                      - publicKey
                      type: object
                    maxItems: 15
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                    x-kubernetes-validations:
                    - message: "duplicate publicKey: each admitted observer needs its own"
                      rule: self.all(o, self.exists_one(p, p.publicKey == o.publicKey))
                  api:
                    default:
                      service:
                        type: ClusterIP
                    description: "The API that clients call: who may use it, its Service, its routes from outside, and its certificate."
                    properties:
                      access:
                        description: >-
                          Which callers the validators and observers serve. With Credentials, a caller
                          needs an API key or a token, and a Job makes the first keys in the Secret
                          NAME-api-credentials. With Open, every caller that networkPolicy.apiFrom admits is served.
                          If the condition AccessDecided is False, you must set this field; see
                          docs/guides/upgrade.md#say-who-may-connect. Credentials by default.
                        enum:
                        - Credentials
                        - Open
                        type: string
                      gateway:
                        description: >-
                          An HTTPRoute to the API, which needs Kubernetes' Gateway API. This field has
                          nothing to do with Cairn's gateway in spec.gateway. None by default.
                        properties:
                          hostnames:
                            description: The host names of the HTTPRoute. Those of the Gateway by default.
                            items:
                              maxLength: 253
                              type: string
                            maxItems: 16
                            type: array
                            x-kubernetes-list-type: set
                            x-kubernetes-validations:
                            - message: a host name must be in lower case, for example "ledger.example"
                              rule: >-
                                self.all(h,
                                h.matches('^([*][.])?[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$'))
                          name:
                            description: The name of the Gateway to which the HTTPRoute attaches.
                            maxLength: 253
                            minLength: 1
                            type: string
                            x-kubernetes-validations:
                            - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                              rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                          namespace:
                            description: The namespace of the Gateway. The namespace of this object by default.
                            maxLength: 63
                            type: string
                            x-kubernetes-validations:
                            - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                              rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                        required:
                        - name
                        type: object
                      hosts:
                        description: >-
                          Further host names that callers may use for the API. The names of its Services,
                          pods, routes and certificate are always allowed. "*" allows all names. None by
                          default.
                        items:
                          maxLength: 253
                          type: string
                        maxItems: 48
                        type: array
                        x-kubernetes-list-type: set
                        x-kubernetes-validations:
                        - message: >-
                            a host name must be in lower case, without a port or a wildcard, for example
                            "ledger.example"
                          rule: self.all(h, h.matches('^([*]|[-a-z0-9.]+)$'))
                      ingress:
                        description: An Ingress to the API. None by default.
                        properties:
                          annotations:
                            additionalProperties:
                              maxLength: 16384
                              type: string
                            description: Annotations of the Ingress. None by default.
                            maxProperties: 64
                            type: object
                            x-kubernetes-validations:
                            - message: >-
                                keys that begin with cairndb.io/ or app.kubernetes.io/ are reserved for the
                                operator
                              rule: self.all(k, !k.startsWith('cairndb.io/') && !k.startsWith('app.kubernetes.io/'))
                          className:
                            description: >-
                              The name of the IngressClass. The default class of the Kubernetes cluster by
                              default.
                            maxLength: 253
                            type: string
                            x-kubernetes-validations:
                            - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                              rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                          host:
                            description: The host name of the Ingress, such as ledger.example.
                            maxLength: 253
                            minLength: 1
                            type: string
                            x-kubernetes-validations:
                            - message: a host name must be in lower case, for example "ledger.example"
                              rule: >-
                                self.matches('^([*][.])?[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                          tlsSecretName:
                            description: A Secret with the certificate of the Ingress. None by default.
                            maxLength: 253
                            type: string
                            x-kubernetes-validations:
                            - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                              rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                        required:
                        - host
                        type: object
                      keysSecret:
                        description: A Secret with further API keys, as "cairn key api" prints them. None by default.
                        properties:
                          key:
                            description: The key in the Secret.
                            maxLength: 253
                            minLength: 1
                            type: string
                            x-kubernetes-validations:
                            - message: a key must be letters, digits, -, _ and ., for example "genesis.json"
                              rule: self.matches('^[-._a-zA-Z0-9]+$')
                          name:
                            description: The name of the Secret.
                            maxLength: 253
                            minLength: 1
                            type: string
                            x-kubernetes-validations:
                            - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                              rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                        required:
                        - key
                        - name
                        type: object
                      plaintext:
                        description: >-
                          True lets credentials travel over plain HTTP even outside the operator's
                          NetworkPolicies. Set it only if something else encrypts your network. The field also
                          applies to the gateway, links and sinks. False by default.
                        type: boolean
                      publicClasses:
                        description: >-
                          The ids of the classes whose assets are public. Callers without a credential
                          may read those assets, with their holders, amounts and metadata, if
                          networkPolicy.apiFrom lets them connect. A change restarts the validators and observers, one at
                          a time. None by default.
                        items:
                          maxLength: 128
                          type: string
                        maxItems: 64
                        type: array
                        x-kubernetes-list-type: set
                        x-kubernetes-validations:
                        - message: "name a class by its id, not by its name: 64 of 0-9 and a-f, as `cairn class show NAME` prints it"
                          rule: self.all(c, c.matches('^([a-z][a-z0-9_-]*:)?[0-9a-f]{64}$'))
                      service:
                        default:
                          type: ClusterIP
                        description: The Service of the API. It leads to all validators that are ready.
                        properties:
                          annotations:
                            additionalProperties:
                              maxLength: 16384
                              type: string
                            description: >-
                              Annotations of the Service, such as those for a cloud's load balancer. None by
                              default.
                            maxProperties: 64
                            type: object
                            x-kubernetes-validations:
                            - message: >-
                                keys that begin with cairndb.io/ or app.kubernetes.io/ are reserved for the
                                operator
                              rule: self.all(k, !k.startsWith('cairndb.io/') && !k.startsWith('app.kubernetes.io/'))
                          externalTrafficPolicy:
                            description: >-
                              How a Service of the type NodePort or LoadBalancer forwards connections from
                              outside. With Local, only Kubernetes nodes that run one of its pods forward them,
                              and the pod sees the addresses of the clients. Cluster by default.
                            enum:
                            - Cluster
                            - Local
                            type: string
                          ipFamilyPolicy:
                            description: >-
                              Whether the Service has IPv4 and IPv6 addresses, or only one kind. The value in
                              api.service also applies to the ledger's other Services, unless they have their
                              own value. That of Kubernetes by default.
                            enum:
                            - SingleStack
                            - PreferDualStack
                            - RequireDualStack
                            type: string
                          loadBalancerClass:
                            description: >-
                              The loadBalancerClass of the Service, which chooses the implementation of the
                              load balancer. The platform's own by default.
                            maxLength: 253
                            type: string
                          loadBalancerSourceRanges:
                            description: Networks that may use the load balancer, as in 203.0.113.0/24. All by default.
                            items:
                              maxLength: 64
                              type: string
                            maxItems: 64
                            type: array
                            x-kubernetes-list-type: set
                          type:
                            default: ClusterIP
                            description: The type of the Service. ClusterIP by default.
                            enum:
                            - ClusterIP
                            - NodePort
                            - LoadBalancer
                            type: string
                        type: object
                      tls:
                        description: The API's certificate. Plain HTTP by default.
                        properties:
                          caBundle:
                            description: >-
                              The certificate authorities, in PEM, with which clients and a Gateway verify
                              the API's certificate. The public authorities by default.
                            maxLength: 32768
                            type: string
                            x-kubernetes-validations:
                            - message: must be certificates in PEM, without a private key
                              rule: self.contains('-----BEGIN CERTIFICATE-----') && !self.contains('PRIVATE KEY')
                          dnsNames:
                            description: >-
                              The host names in the certificate. By default these are the names of the
                              Service, of the Ingress and of the HTTPRoute. ACME issuers, such as Let's Encrypt, sign
                              only names that the internet can reach.
                            items:
                              maxLength: 253
                              type: string
                            maxItems: 32
                            type: array
                            x-kubernetes-list-type: set
                            x-kubernetes-validations:
                            - message: a host name must be in lower case, for example "ledger.example"
                              rule: >-
                                self.all(h,
                                h.matches('^([*][.])?[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$'))
                          issuerRef:
                            description: An issuer of cert-manager, which creates the Secret and renews the certificate.
                            properties:
                              kind:
                                default: Issuer
                                description: The kind of the issuer. Issuer by default.
                                enum:
                                - Issuer
                                - ClusterIssuer
                                type: string
                              name:
                                description: The name of the issuer.
                                maxLength: 253
                                minLength: 1
                                type: string
                                x-kubernetes-validations:
                                - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                                  rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                            required:
                            - name
                            type: object
                          secretName:
                            description: >-
                              A Secret of type kubernetes.io/tls with the certificate. The nodes load a
                              changed certificate without a restart. Set either this field or issuerRef.
                            maxLength: 253
                            type: string
                            x-kubernetes-validations:
                            - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                              rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                        type: object
                        x-kubernetes-validations:
                        - message: "api.tls: set exactly one of secretName and issuerRef"
                          rule: has(self.secretName) != has(self.issuerRef)
                    type: object
                  availability:
                    default:
                      antiAffinity: Preferred
                      podDisruptionBudget: Auto
                      topologyKey: kubernetes.io/hostname
                    description: How the federation keeps its quorum while Kubernetes nodes are drained or fail.
                    properties:
                      antiAffinity:
                        default: Preferred
                        description: >-
                          Whether validators are kept on different Kubernetes nodes, or in different
                          zones if topologyKey names the label of zones. With Preferred, two validators share a
                          place only if there is no other place. With Required, they never do. With None,
                          they are not kept apart. Preferred by default.
                        enum:
                        - Preferred
                        - Required
                        - None
                        type: string
                      podDisruptionBudget:
                        default: Auto
                        description: >-
                          When Kubernetes may evict a validator. Auto allows an eviction only if more
                          than 2/3 of the voting power still votes afterwards. InTurns also makes every
                          eviction wait for this organisation's turn, so that two organisations never evict at
                          the same time. With InTurns, an eviction needs a running operator. Disabled creates
                          no PodDisruptionBudget. Auto by default.
                        enum:
                        - Auto
                        - InTurns
                        - Disabled
                        type: string
                      topologyKey:
                        default: kubernetes.io/hostname
                        description: >-
                          The label of Kubernetes nodes by which antiAffinity tells places apart, such as
                          topology.kubernetes.io/zone. kubernetes.io/hostname by default.
                        maxLength: 317
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: >-
                            must be a label of nodes, such as "kubernetes.io/hostname" or
                            "topology.kubernetes.io/zone"
                          rule: >-
                            self.matches('^([a-z0-9]([-a-z0-9.]*[a-z0-9])?/)?[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$')
                      topologySpreadConstraints:
                        description: >-
                          Further constraints for the placement of the validators. The same constraints
                          also spread TiKV's PDs, TiKV's stores and the gateway's pods, each group by
                          itself. None by default.
                        items:
                          description: >-
                            TopologySpreadConstraint specifies how to spread matching pods among the given
                            topology.
                          properties:
                            labelSelector:
                              description: >-
                                LabelSelector is used to find matching pods. Pods that match this label
                                selector are counted to determine the number of pods in their corresponding topology
                                domain.
                              properties:
                                matchExpressions:
                                  description: >-
                                    matchExpressions is a list of label selector requirements. The requirements are
                                    ANDed.
                                  items:
                                    description: >-
                                      A label selector requirement is a selector that contains values, a key, and an
                                      operator that relates the key and values.
                                    properties:
                                      key:
                                        description: key is the label key that the selector applies to.
                                        maxLength: 1024
                                        type: string
                                      operator:
                                        description: >-
                                          operator represents a key's relationship to a set of values. Valid operators
                                          are In, NotIn, Exists and DoesNotExist.
                                        maxLength: 1024
                                        type: string
                                      values:
                                        description: >-
                                          values is an array of string values. If the operator is In or NotIn, the values
                                          array must be non-empty. If the operator is Exists or DoesNotExist, the values
                                          array must be empty. This array is replaced during a strategic merge patch.
                                        items:
                                          maxLength: 1024
                                          type: string
                                        maxItems: 64
                                        type: array
                                        x-kubernetes-list-type: atomic
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  maxItems: 64
                                  type: array
                                  x-kubernetes-list-type: atomic
                                matchLabels:
                                  additionalProperties:
                                    maxLength: 1024
                                    type: string
                                  description: >-
                                    matchLabels is a map of {key,value} pairs. A single {key,value} in the
                                    matchLabels map is equivalent to an element of matchExpressions, whose key field is
                                    "key", the operator is "In", and the values array contains only "value". The
                                    requirements are ANDed.
                                  maxProperties: 64
                                  type: object
                              type: object
                            matchLabelKeys:
                              description: |-
                                MatchLabelKeys is a set of pod label keys to select the pods over which spreading will be calculated. The keys are used to lookup values from the incoming pod labels, those key-value labels are ANDed with labelSelector to select the group of existing pods over which spreading will be calculated for the incoming pod. The same key is forbidden to exist in both MatchLabelKeys and LabelSelector. MatchLabelKeys cannot be set when LabelSelector isn't set. Keys that don't exist in the incoming pod labels will be ignored. A null or empty list means only match against labelSelector.

                                This is a beta field and requires the MatchLabelKeysInPodTopologySpread feature gate to be enabled (enabled by default).
                              items:
                                maxLength: 1024
                                type: string
                              maxItems: 64
                              type: array
                              x-kubernetes-list-type: atomic
                            maxSkew:
                              description: "MaxSkew describes the degree to which pods may be unevenly distributed. When `whenUnsatisfiable=DoNotSchedule`, it is the maximum permitted difference between the number of matching pods in the target topology and the global minimum. The global minimum is the minimum number of matching pods in an eligible domain or zero if the number of eligible domains is less than MinDomains. For example, in a 3-zone cluster, MaxSkew is set to 1, and pods with the same labelSelector spread as 2/2/1: In this case, the global minimum is 1. | zone1 | zone2 | zone3 | |  P P  |  P P  |   P   | - if MaxSkew is 1, incoming pod can only be scheduled to zone3 to become 2/2/2; scheduling it onto zone1(zone2) would make the ActualSkew(3-1) on zone1(zone2) violate MaxSkew(1). - if MaxSkew is 2, incoming pod can be scheduled onto any zone. When `whenUnsatisfiable=ScheduleAnyway`, it is used to give higher precedence to topologies that satisfy it. It's a required field. Default value is 1 and 0 is not allowed."
                              format: int32
                              type: integer
                            minDomains:
                              description: |-
                                MinDomains indicates a minimum number of eligible domains. When the number of eligible domains with matching topology keys is less than minDomains, Pod Topology Spread treats "global minimum" as 0, and then the calculation of Skew is performed. And when the number of eligible domains with matching topology keys equals or greater than minDomains, this value has no effect on scheduling. As a result, when the number of eligible domains is less than minDomains, scheduler won't schedule more than maxSkew Pods to those domains. If value is nil, the constraint behaves as if MinDomains is equal to 1. Valid values are integers greater than 0. When value is not nil, WhenUnsatisfiable must be DoNotSchedule.

                                For example, in a 3-zone cluster, MaxSkew is set to 2, MinDomains is set to 5 and pods with the same labelSelector spread as 2/2/2: | zone1 | zone2 | zone3 | |  P P  |  P P  |  P P  | The number of domains is less than 5(MinDomains), so "global minimum" is treated as 0. In this situation, new pod with the same labelSelector cannot be scheduled, because computed skew will be 3(3 - 0) if new Pod is scheduled to any of the three zones, it will violate MaxSkew.
                              format: int32
                              type: integer
                            nodeAffinityPolicy:
                              description: |-
                                NodeAffinityPolicy indicates how we will treat Pod's nodeAffinity/nodeSelector when calculating pod topology spread skew. Options are: - Honor: only nodes matching nodeAffinity/nodeSelector are included in the calculations. - Ignore: nodeAffinity/nodeSelector are ignored. All nodes are included in the calculations.

                                If this value is nil, the behavior is equivalent to the Honor policy.
                              maxLength: 1024
                              type: string
                            nodeTaintsPolicy:
                              description: |-
                                NodeTaintsPolicy indicates how we will treat node taints when calculating pod topology spread skew. Options are: - Honor: nodes without taints, along with tainted nodes for which the incoming pod has a toleration, are included. - Ignore: node taints are ignored. All nodes are included.

                                If this value is nil, the behavior is equivalent to the Ignore policy.
                              maxLength: 1024
                              type: string
                            topologyKey:
                              description: >-
                                TopologyKey is the key of node labels. Nodes that have a label with this key
                                and identical values are considered to be in the same topology. We consider each
                                <key, value> as a "bucket", and try to put balanced number of pods into each
                                bucket. We define a domain as a particular instance of a topology. Also, we define an
                                eligible domain as a domain whose nodes meet the requirements of
                                nodeAffinityPolicy and nodeTaintsPolicy. e.g. If TopologyKey is "kubernetes.io/hostname", each
                                Node is a domain of that topology. And, if TopologyKey is
                                "topology.kubernetes.io/zone", each zone is a domain of that topology. It's a required field.
                              maxLength: 1024
                              type: string
                            whenUnsatisfiable:
                              description: |-
                                WhenUnsatisfiable indicates how to deal with a pod if it doesn't satisfy the spread constraint. - DoNotSchedule (default) tells the scheduler not to schedule it. - ScheduleAnyway tells the scheduler to schedule the pod in any location,
                                  but giving higher precedence to topologies that would help reduce the
                                  skew. A constraint is considered "Unsatisfiable" for an incoming pod if and only if every possible node assignment for that pod would violate "MaxSkew" on some topology. For example, in a 3-zone cluster, MaxSkew is set to 1, and pods with the same labelSelector spread as 3/1/1: | zone1 | zone2 | zone3 | | P P P |   P   |   P   | If WhenUnsatisfiable is set to DoNotSchedule, incoming pod can only be scheduled to zone2(zone3) to become 3/2/1(3/1/2) as ActualSkew(2-1) on zone2(zone3) satisfies MaxSkew(1). In other words, the cluster can still be imbalanced, but scheduler won't make it *more* imbalanced. It's a required field.
                              maxLength: 1024
                              type: string
                          required:
                          - maxSkew
                          - topologyKey
                          - whenUnsatisfiable
                          type: object
                        maxItems: 8
                        type: array
                        x-kubernetes-list-type: atomic
                    type: object
                  backupSchedule:
                    description: Shards have spec.backupSchedule instead. None by default.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  bootstrap:
                    default: {}
                    description: >-
                      How the chain begins. By default the operator collects the public keys of the
                      validators, and publishes the genesis document. This field cannot be changed,
                      except that you can remove a restore that has finished.
                    properties:
                      genesisRef:
                        description: >-
                          A ConfigMap with the genesis document that the federation has agreed on. While
                          that ConfigMap does not exist, status.members shows the validators' public keys,
                          which the document needs. Without this field, the operator creates the document.
                        properties:
                          key:
                            default: genesis.json
                            description: The key in the ConfigMap. genesis.json by default.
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
                      restore:
                        description: >-
                          A backup from which the validators restore the ledger, after all its volumes
                          were lost. Each validator needs its earlier member key, either in the same Secret
                          as before or in memberKeySecret. You can remove this field once status.restored is
                          true. None by default.
                        properties:
                          from:
                            description: >-
                              Where the backup is. If it is on a claim, only the first validator mounts that
                              claim, and the other validators copy the blocks from the first.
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
                          serviceAccountName:
                            description: >-
                              The ServiceAccount that the validators' pods use until the chain is restored,
                              for the workload identity of a cloud. The validators' own accounts by default.
                            maxLength: 253
                            type: string
                            x-kubernetes-validations:
                            - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                              rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                          toHeight:
                            description: The height of the last block to restore. All blocks by default.
                            minimum: 1
                            type: integer
                          toTime:
                            description: >-
                              Restores only the blocks up to this time, such as 2026-12-20T18:00:00Z. All
                              blocks by default.
                            format: date-time
                            maxLength: 1024
                            type: string
                        required:
                        - from
                        type: object
                        x-kubernetes-validations:
                        - message: set toHeight or toTime, not both
                          rule: "!(has(self.toHeight) && has(self.toTime))"
                    type: object
                    x-kubernetes-validations:
                    - message: "set genesisRef or restore, not both: a backup has its genesis"
                      rule: "!(has(self.genesisRef) && has(self.restore))"
                    - message: "bootstrap is immutable: create another object instead; only a finished restore can be removed"
                      rule: >-
                        self == oldSelf || (has(oldSelf.restore) && !has(self.restore) &&
                        !has(self.genesisRef))
                  chain:
                    default: {}
                    description: The name, the id and the protocol of the chain.
                    properties:
                      chainId:
                        description: "The chain id that the genesis document must have: 64 hexadecimal digits. This field cannot be changed once it is set, or once the ledger has a genesis. Any by default."
                        maxLength: 64
                        type: string
                        x-kubernetes-validations:
                        - message: a chain id is 64 of 0-9 and a-f, as in status.chainId and genesis.json
                          rule: self.matches('^[0-9a-f]{64}$')
                      name:
                        description: >-
                          The chain's name in the genesis document. It cannot be changed. The name of
                          this object by default.
                        maxLength: 63
                        minLength: 1
                        type: string
                      protocol:
                        description: >-
                          Approves an upgrade of the chain to this protocol, which is the version of the
                          ledger's rules. Without this field, the chain keeps its protocol. A chain never
                          returns to an earlier protocol. A new chain has protocol 7, and the operator
                          refuses a lower number for it. See docs/guides/upgrade.md#upgrade-the-protocol.
                        maximum: 7
                        minimum: 1
                        type: integer
                    type: object
                    x-kubernetes-validations:
                    - message: "name is immutable, because it is in the genesis: create another object for another chain"
                      rule: >-
                        has(self.name) == has(oldSelf.name) && (!has(self.name) || self.name ==
                        oldSelf.name)
                  commonAnnotations:
                    additionalProperties:
                      maxLength: 16384
                      type: string
                    description: >-
                      Annotations for all objects that the operator makes for this ledger. The pods
                      get the annotations too, so a change restarts the validators, one at a time. None
                      by default.
                    maxProperties: 64
                    type: object
                    x-kubernetes-validations:
                    - message: >-
                        keys that begin with cairndb.io/ or app.kubernetes.io/ are reserved for the
                        operator
                      rule: self.all(k, !k.startsWith('cairndb.io/') && !k.startsWith('app.kubernetes.io/'))
                  commonLabels:
                    additionalProperties:
                      maxLength: 63
                      type: string
                    description: >-
                      Labels for all objects that the operator makes for this ledger, except for
                      backups. The pods get the labels too, so a change restarts the validators, one at a
                      time. None by default.
                    maxProperties: 32
                    type: object
                    x-kubernetes-validations:
                    - message: >-
                        keys that begin with cairndb.io/ or app.kubernetes.io/ are reserved for the
                        operator
                      rule: self.all(k, !k.startsWith('cairndb.io/') && !k.startsWith('app.kubernetes.io/'))
                  config:
                    description: "Further settings for the validators' `cairn.toml`, such as `{\"mempool\": {\"transactions\": 20000}}`. You cannot set what the operator writes itself. See docs/reference/configuration.md."
                    properties:
                      api:
                        properties:
                          keys:
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          public_classes:
                            items:
                              maxLength: 1024
                              type: string
                            maxItems: 64
                            type: array
                            x-kubernetes-list-type: atomic
                          tls:
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      create_keys:
                        type: boolean
                      data:
                        maxLength: 1024
                        type: string
                      genesis:
                        maxLength: 1024
                        type: string
                      listen:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      log_format:
                        maxLength: 1024
                        type: string
                      log_wait_ms:
                        type: integer
                      member_key:
                        maxLength: 1024
                        type: string
                      name:
                        maxLength: 1024
                        type: string
                      order:
                        maxLength: 1024
                        type: string
                      peers:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      store:
                        maxLength: 1024
                        type: string
                      tikv:
                        properties:
                          cache_mib:
                            type: integer
                          keyspace:
                            maxLength: 1024
                            type: string
                          pd:
                            items:
                              maxLength: 1024
                              type: string
                            maxItems: 64
                            type: array
                            x-kubernetes-list-type: atomic
                          prefix:
                            maxLength: 1024
                            type: string
                          tls:
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-validations:
                    - message: "config.name is written by the operator: set spec.validators instead"
                      rule: "!has(self.name)"
                    - message: "config.data is written by the operator: set spec.storage instead"
                      rule: "!has(self.data)"
                    - message: "config.genesis is written by the operator: set spec.bootstrap instead"
                      rule: "!has(self.genesis)"
                    - message: "config.member_key is written by the operator: set spec.validators[].memberKeySecret instead"
                      rule: "!has(self.member_key)"
                    - message: "config.create_keys is written by the operator: set spec.validators[].memberKeySecret instead"
                      rule: "!has(self.create_keys)"
                    - message: "config.listen is written by the operator: set spec.api instead"
                      rule: "!has(self.listen)"
                    - message: "config.peers is written by the operator: set spec.federation.members instead"
                      rule: "!has(self.peers)"
                    - message: "config.order is written by the operator: set spec.order instead"
                      rule: "!has(self.order)"
                    - message: "config.log_wait_ms is written by the operator: set spec.logWait instead"
                      rule: "!has(self.log_wait_ms)"
                    - message: "config.store is written by the operator: set spec.store instead"
                      rule: "!has(self.store)"
                    - message: "config.log_format is written by the operator: it is always json"
                      rule: "!has(self.log_format)"
                    - message: "config.api.tls is written by the operator: set spec.api.tls instead"
                      rule: "!has(self.api) || !has(self.api.tls)"
                    - message: "config.api.keys is written by the operator: set spec.api.keysSecret instead"
                      rule: "!has(self.api) || !has(self.api.keys)"
                    - message: "config.api.public_classes is written by the operator: set spec.api.publicClasses instead"
                      rule: "!has(self.api) || !has(self.api.public_classes)"
                    - message: "config.tikv: pd, prefix, keyspace, tls and cache_mib are written by the operator: set spec.tikv instead; only collect_garbage and replace_collector can be set here"
                      rule: "!has(self.tikv) || (!has(self.tikv.pd) && !has(self.tikv.prefix) && !has(self.tikv.keyspace) && !has(self.tikv.tls) && !has(self.tikv.cache_mib))"
                  federation:
                    description: The validators of this ledger that other organisations run. None by default.
                    properties:
                      adminDomain:
                        default: self
                        description: >-
                          The name of the organisation that runs this Kubernetes cluster. status.trust
                          adds up the voting power by these names. self by default.
                        maxLength: 253
                        minLength: 1
                        type: string
                      members:
                        description: "The validators of other organisations: at most 127, each with a unique name. Deleting an entry is a vote to remove that validator, so an empty list is a vote to remove them all. If the whole field is missing, nobody is removed. None by default."
                        items:
                          description: A validator that another organisation runs.
                          properties:
                            adminDomain:
                              description: The name of the organisation that runs the validator.
                              maxLength: 253
                              minLength: 1
                              type: string
                            consensusKey:
                              description: The validator's public consensus key, in base58 or as an address.
                              maxLength: 64
                              type: string
                              x-kubernetes-validations:
                              - message: >-
                                  a public key is 43 or 44 characters of base58, as in genesis.json, or an
                                  address of 64 characters
                                rule: >-
                                  self.matches('^([1-9A-HJ-NP-Za-km-z]{43,44}|cairn1[a-z0-9]{58}|CAIRN1[A-Z0-9]{58})$')
                            endpoint:
                              description: >-
                                The host:port of the validator's mesh port, such as bob.example:9987. A change
                                needs no election.
                              maxLength: 261
                              type: string
                              x-kubernetes-validations:
                              - message: >-
                                  an endpoint must be host:port, for example "bob.example:9987" or
                                  "[2001:db8::1]:9987"
                                rule: >-
                                  self.matches('^([A-Za-z0-9]([-A-Za-z0-9._]*[A-Za-z0-9])?|\\[[0-9A-Fa-f:.]+\\]):([1-9][0-9]{0,3}|[1-5][0-9]{4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5])$')
                            memberKey:
                              description: The validator's public member key, in base58 or as an address.
                              maxLength: 64
                              type: string
                              x-kubernetes-validations:
                              - message: >-
                                  a public key is 43 or 44 characters of base58, as in genesis.json, or an
                                  address of 64 characters
                                rule: >-
                                  self.matches('^([1-9A-HJ-NP-Za-km-z]{43,44}|cairn1[a-z0-9]{58}|CAIRN1[A-Z0-9]{58})$')
                            name:
                              description: "The validator's name in the federation: a DNS label of at most 63 characters."
                              maxLength: 63
                              type: string
                              x-kubernetes-validations:
                              - message: >-
                                  a member's name must be 1 to 63 of a-z, 0-9 and -, without - at either end (a
                                  DNS label), for example "bob"
                                rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
                            power:
                              default: 1
                              description: The validator's voting power, at least 1. 1 by default.
                              maximum: 4294967295
                              minimum: 1
                              type: integer
                          required:
                          - adminDomain
                          - consensusKey
                          - endpoint
                          - memberKey
                          - name
                          type: object
                        maxItems: 127
                        type: array
                        x-kubernetes-list-map-keys:
                        - name
                        x-kubernetes-list-type: map
                        x-kubernetes-validations:
                        - message: "duplicate consensusKey: each member needs its own"
                          rule: self.all(m, self.exists_one(n, n.consensusKey == m.consensusKey))
                        - message: "duplicate memberKey: each member needs its own"
                          rule: self.all(m, self.exists_one(n, n.memberKey == m.memberKey))
                        - message: "duplicate key: a memberKey must not be the consensusKey of any member"
                          rule: self.all(m, !self.exists(n, n.consensusKey == m.memberKey))
                        - message: "duplicate endpoint: each member needs its own"
                          rule: self.all(m, self.exists_one(n, n.endpoint == m.endpoint))
                    type: object
                  fencedValidators:
                    description: >-
                      The names of validators to stop. The operator stops their pods at once, even if
                      the ledger loses its quorum. Their volumes stay, unless their claims are being
                      deleted. None by default.
                    items:
                      maxLength: 20
                      type: string
                    maxItems: 31
                    type: array
                    x-kubernetes-list-type: set
                  gateway:
                    description: Shards cannot have a gateway. None by default.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  image:
                    default: {}
                    description: The validators' image. Fields that you leave out come from status.defaultImage.
                    properties:
                      digest:
                        description: "The image's digest: the prefix sha256: and 64 hexadecimal digits."
                        maxLength: 71
                        type: string
                        x-kubernetes-validations:
                        - message: "a digest is sha256: and 64 of 0-9 and a-f"
                          rule: self.matches('^sha256:[0-9a-f]{64}$')
                      pullPolicy:
                        description: "When the image is pulled: IfNotPresent, Always or Never. IfNotPresent by default."
                        enum:
                        - IfNotPresent
                        - Always
                        - Never
                        type: string
                      pullSecrets:
                        description: Names of Secrets with the registry's credentials. None by default.
                        items:
                          maxLength: 253
                          type: string
                        maxItems: 16
                        type: array
                        x-kubernetes-list-type: set
                        x-kubernetes-validations:
                        - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                          rule: self.all(n, n.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$'))
                      repository:
                        description: The image's registry and name, such as registry.example/cairn.
                        maxLength: 255
                        type: string
                        x-kubernetes-validations:
                        - message: >-
                            a repository must be registry and name without tag or digest, for example
                            "registry.example/cairn"
                          rule: >-
                            self.matches('^([A-Za-z0-9]([-A-Za-z0-9.]*[A-Za-z0-9])?(:[0-9]{1,5})?/)?[a-z0-9]([-a-z0-9._/]*[a-z0-9])?$')
                      tag:
                        description: The image's tag. If digest is set too, container runtimes ignore the tag.
                        maxLength: 128
                        type: string
                        x-kubernetes-validations:
                        - message: >-
                            a tag must be 1 to 128 letters, digits, _, . and -, and begin with a letter,
                            digit or _, for example "0.1.0"
                          rule: self.matches('^[A-Za-z0-9_][-A-Za-z0-9_.]*$')
                    type: object
                  links:
                    description: >-
                      Links to other ledgers, over which assets can move. See docs/guides/links.md.
                      None by default.
                    properties:
                      caBundle:
                        description: >-
                          The certificate authorities of the other ledgers' APIs, in PEM. The public
                          authorities by default.
                        maxLength: 32768
                        type: string
                        x-kubernetes-validations:
                        - message: must be certificates in PEM, without a private key
                          rule: self.contains('-----BEGIN CERTIFICATE-----') && !self.contains('PRIVATE KEY')
                      keysSecretName:
                        description: >-
                          The name of a Secret with API keys for the other ledgers. Each key needs the
                          right to read. If you name another Secret, the validators restart, one at a time.
                          None by default.
                        maxLength: 253
                        type: string
                        x-kubernetes-validations:
                        - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                          rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                      ledgers:
                        description: "The links that the validators vote for: at most 64, each with a unique name. A change restarts no validator. Removing an entry does not close the link. None by default."
                        items:
                          description: >-
                            A link. All organisations need the same values, except for connect, cluster and
                            apiKey.
                          properties:
                            apiKey:
                              description: >-
                                Which entry of the Secret links.keysSecretName holds the API key for the other
                                ledger. For several URLs, that entry can have a list of the form URL=KEY,URL=KEY.
                                None by default.
                              maxLength: 253
                              type: string
                              x-kubernetes-validations:
                              - message: a key must be letters, digits, -, _ and ., for example "genesis.json"
                                rule: self.matches('^[-._a-zA-Z0-9]+$')
                            cap:
                              description: >-
                                The maximum number of shares of each asset that may be on the other side of the
                                link. No limit by default.
                              format: int64
                              minimum: 1
                              type: integer
                            chainId:
                              description: The chain id of the other ledger.
                              maxLength: 64
                              type: string
                              x-kubernetes-validations:
                              - message: a chain id is 64 of 0-9 and a-f, as in status.chainId and genesis.json
                                rule: self.matches('^[0-9a-f]{64}$')
                            classes:
                              default: false
                              description: >-
                                Whether the other ledger is the first shard, from which this ledger takes its
                                classes and its policy. False by default.
                              type: boolean
                            cluster:
                              description: >-
                                The name of the other ledger's BlockchainCluster, if it is in this namespace.
                                The other ledger's validators may then connect to this ledger's API, whatever
                                networkPolicy.apiFrom says. None by default.
                              maxLength: 30
                              type: string
                              x-kubernetes-validations:
                              - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                                rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                            connect:
                              description: >-
                                The URLs at which the validators of this object reach the other ledger, if
                                these differ from the URLs that all members have agreed on. The field urls by default.
                              items:
                                maxLength: 256
                                type: string
                              maxItems: 32
                              type: array
                              x-kubernetes-list-type: atomic
                              x-kubernetes-validations:
                              - message: >-
                                  a URL begins with http:// or https:// and has no credentials, for example
                                  "https://ledger.example"
                                rule: self.all(u, u.matches('^https?://[^ @?#]+$'))
                            name:
                              description: "The link's name on this ledger: a DNS label of at most 63 characters."
                              maxLength: 63
                              type: string
                              x-kubernetes-validations:
                              - message: a name must be a-z, 0-9 and -, without - at either end, for example "partners"
                                rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
                            recoveries:
                              description: >-
                                The heights of the recoveries that the other ledger has had before the link is
                                made. On Kubernetes, that ledger shows them in status.recoveries. None by default.
                              items:
                                minimum: 0
                                type: integer
                              maxItems: 64
                              type: array
                              x-kubernetes-list-type: atomic
                            shard:
                              default: false
                              description: >-
                                Whether this ledger and the other one are shards of the same sharded ledger.
                                False by default.
                              type: boolean
                            urls:
                              description: "URLs of the other ledger's API: 1 to 32."
                              items:
                                maxLength: 256
                                type: string
                              maxItems: 32
                              minItems: 1
                              type: array
                              x-kubernetes-list-type: atomic
                              x-kubernetes-validations:
                              - message: >-
                                  a URL begins with http:// or https:// and has no credentials, for example
                                  "https://ledger.example"
                                rule: self.all(u, u.matches('^https?://[^ @?#]+$'))
                          required:
                          - chainId
                          - name
                          - urls
                          type: object
                        maxItems: 64
                        type: array
                        x-kubernetes-list-map-keys:
                        - name
                        x-kubernetes-list-type: map
                    type: object
                    x-kubernetes-validations:
                    - message: "apiKey names a key of a Secret: set keysSecretName"
                      rule: >-
                        has(self.keysSecretName) || !has(self.ledgers) || self.ledgers.all(l,
                        !has(l.apiKey))
                  logWait:
                    description: "How long a proposer waits for the log to order a batch of transactions: 1ms to 500ms. A change restarts the validators, one at a time. See docs/guides/tikv.md#when-tikv-orders. 50ms by default."
                    maxLength: 16
                    type: string
                    x-kubernetes-validations:
                    - message: must be 1ms to 500ms, for example "200ms"
                      rule: self.matches('^([1-9][0-9]?|[1-4][0-9]{2}|500)ms$')
                  memberKeys:
                    description: >-
                      Where a new validator keeps its member key, if it has no memberKeySecret. With
                      Secrets, the key is in the Secret LEDGER-VALIDATOR-member-key, which a Job makes
                      unless it exists. With Volumes, the key is only on the validator's volume, so no
                      backup can continue the chain after the loss of all volumes. A change does not
                      affect existing validators. status.defaultMemberKeys shows the value that applies
                      without this field. Secrets by default.
                    enum:
                    - Volumes
                    - Secrets
                    type: string
                  monitoring:
                    default:
                      podMonitor: false
                      rules: false
                    description: >-
                      Objects for Prometheus and Grafana. The PodMonitor and the PrometheusRule need
                      the Prometheus operator.
                    properties:
                      dashboards:
                        description: "Creates a ConfigMap with the ledger's dashboard and the label grafana_dashboard: \"1\", for Grafana's sidecar. False by default."
                        type: boolean
                      labels:
                        additionalProperties:
                          maxLength: 63
                          type: string
                        description: >-
                          Labels for the objects that the field monitoring creates. Some Prometheus
                          installations select objects by such labels. None by default.
                        maxProperties: 32
                        type: object
                        x-kubernetes-validations:
                        - message: >-
                            keys that begin with cairndb.io/ or app.kubernetes.io/ are reserved for the
                            operator
                          rule: self.all(k, !k.startsWith('cairndb.io/') && !k.startsWith('app.kubernetes.io/'))
                      podMonitor:
                        default: false
                        description: >-
                          Creates a PodMonitor, so that Prometheus scrapes the ledger's metrics. False by
                          default.
                        type: boolean
                      rules:
                        default: false
                        description: Creates a PrometheusRule with the ledger's alerts. False by default.
                        type: boolean
                    type: object
                  networkPolicy:
                    default:
                      enabled: true
                    description: Who may connect to the validators over the network.
                    properties:
                      apiFrom:
                        description: >-
                          Who may connect to the API, as NetworkPolicyPeers. The pods of this namespace
                          by default.
                        items:
                          description: >-
                            NetworkPolicyPeer describes a peer to allow traffic to/from. Only certain
                            combinations of fields are allowed
                          properties:
                            ipBlock:
                              description: >-
                                ipBlock defines policy on a particular IPBlock. If this field is set then
                                neither of the other fields can be.
                              properties:
                                cidr:
                                  description: >-
                                    cidr is a string representing the IPBlock Valid examples are "192.168.1.0/24"
                                    or "2001:db8::/64"
                                  maxLength: 1024
                                  type: string
                                except:
                                  description: >-
                                    except is a slice of CIDRs that should not be included within an IPBlock Valid
                                    examples are "192.168.1.0/24" or "2001:db8::/64" Except values will be rejected
                                    if they are outside the cidr range
                                  items:
                                    maxLength: 1024
                                    type: string
                                  maxItems: 64
                                  type: array
                                  x-kubernetes-list-type: atomic
                              required:
                              - cidr
                              type: object
                            namespaceSelector:
                              description: |-
                                namespaceSelector selects namespaces using cluster-scoped labels. This field follows standard label selector semantics; if present but empty, it selects all namespaces.

                                If podSelector is also set, then the NetworkPolicyPeer as a whole selects the pods matching podSelector in the namespaces selected by namespaceSelector. Otherwise it selects all pods in the namespaces selected by namespaceSelector.
                              properties:
                                matchExpressions:
                                  description: >-
                                    matchExpressions is a list of label selector requirements. The requirements are
                                    ANDed.
                                  items:
                                    description: >-
                                      A label selector requirement is a selector that contains values, a key, and an
                                      operator that relates the key and values.
                                    properties:
                                      key:
                                        description: key is the label key that the selector applies to.
                                        maxLength: 1024
                                        type: string
                                      operator:
                                        description: >-
                                          operator represents a key's relationship to a set of values. Valid operators
                                          are In, NotIn, Exists and DoesNotExist.
                                        maxLength: 1024
                                        type: string
                                      values:
                                        description: >-
                                          values is an array of string values. If the operator is In or NotIn, the values
                                          array must be non-empty. If the operator is Exists or DoesNotExist, the values
                                          array must be empty. This array is replaced during a strategic merge patch.
                                        items:
                                          maxLength: 1024
                                          type: string
                                        maxItems: 64
                                        type: array
                                        x-kubernetes-list-type: atomic
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  maxItems: 64
                                  type: array
                                  x-kubernetes-list-type: atomic
                                matchLabels:
                                  additionalProperties:
                                    maxLength: 1024
                                    type: string
                                  description: >-
                                    matchLabels is a map of {key,value} pairs. A single {key,value} in the
                                    matchLabels map is equivalent to an element of matchExpressions, whose key field is
                                    "key", the operator is "In", and the values array contains only "value". The
                                    requirements are ANDed.
                                  maxProperties: 64
                                  type: object
                              type: object
                            podSelector:
                              description: |-
                                podSelector is a label selector which selects pods. This field follows standard label selector semantics; if present but empty, it selects all pods.

                                If namespaceSelector is also set, then the NetworkPolicyPeer as a whole selects the pods matching podSelector in the Namespaces selected by NamespaceSelector. Otherwise it selects the pods matching podSelector in the policy's own namespace.
                              properties:
                                matchExpressions:
                                  description: >-
                                    matchExpressions is a list of label selector requirements. The requirements are
                                    ANDed.
                                  items:
                                    description: >-
                                      A label selector requirement is a selector that contains values, a key, and an
                                      operator that relates the key and values.
                                    properties:
                                      key:
                                        description: key is the label key that the selector applies to.
                                        maxLength: 1024
                                        type: string
                                      operator:
                                        description: >-
                                          operator represents a key's relationship to a set of values. Valid operators
                                          are In, NotIn, Exists and DoesNotExist.
                                        maxLength: 1024
                                        type: string
                                      values:
                                        description: >-
                                          values is an array of string values. If the operator is In or NotIn, the values
                                          array must be non-empty. If the operator is Exists or DoesNotExist, the values
                                          array must be empty. This array is replaced during a strategic merge patch.
                                        items:
                                          maxLength: 1024
                                          type: string
                                        maxItems: 64
                                        type: array
                                        x-kubernetes-list-type: atomic
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  maxItems: 64
                                  type: array
                                  x-kubernetes-list-type: atomic
                                matchLabels:
                                  additionalProperties:
                                    maxLength: 1024
                                    type: string
                                  description: >-
                                    matchLabels is a map of {key,value} pairs. A single {key,value} in the
                                    matchLabels map is equivalent to an element of matchExpressions, whose key field is
                                    "key", the operator is "In", and the values array contains only "value". The
                                    requirements are ANDed.
                                  maxProperties: 64
                                  type: object
                              type: object
                          type: object
                        maxItems: 32
                        type: array
                        x-kubernetes-list-type: atomic
                      enabled:
                        default: true
                        description: >-
                          Whether the operator makes NetworkPolicies. They deny all connections except
                          those of peers, of the API's callers, of scrapers of metrics, and of the operator.
                          True by default.
                        type: boolean
                      metricsFrom:
                        description: >-
                          Who may read metrics on the admin port, as NetworkPolicyPeers. The operator
                          always may. If this list is empty and monitoring.podMonitor is true, so may a
                          Prometheus in this namespace, or in a usual namespace such as monitoring.
                        items:
                          description: >-
                            NetworkPolicyPeer describes a peer to allow traffic to/from. Only certain
                            combinations of fields are allowed
                          properties:
                            ipBlock:
                              description: >-
                                ipBlock defines policy on a particular IPBlock. If this field is set then
                                neither of the other fields can be.
                              properties:
                                cidr:
                                  description: >-
                                    cidr is a string representing the IPBlock Valid examples are "192.168.1.0/24"
                                    or "2001:db8::/64"
                                  maxLength: 1024
                                  type: string
                                except:
                                  description: >-
                                    except is a slice of CIDRs that should not be included within an IPBlock Valid
                                    examples are "192.168.1.0/24" or "2001:db8::/64" Except values will be rejected
                                    if they are outside the cidr range
                                  items:
                                    maxLength: 1024
                                    type: string
                                  maxItems: 64
                                  type: array
                                  x-kubernetes-list-type: atomic
                              required:
                              - cidr
                              type: object
                            namespaceSelector:
                              description: |-
                                namespaceSelector selects namespaces using cluster-scoped labels. This field follows standard label selector semantics; if present but empty, it selects all namespaces.

                                If podSelector is also set, then the NetworkPolicyPeer as a whole selects the pods matching podSelector in the namespaces selected by namespaceSelector. Otherwise it selects all pods in the namespaces selected by namespaceSelector.
                              properties:
                                matchExpressions:
                                  description: >-
                                    matchExpressions is a list of label selector requirements. The requirements are
                                    ANDed.
                                  items:
                                    description: >-
                                      A label selector requirement is a selector that contains values, a key, and an
                                      operator that relates the key and values.
                                    properties:
                                      key:
                                        description: key is the label key that the selector applies to.
                                        maxLength: 1024
                                        type: string
                                      operator:
                                        description: >-
                                          operator represents a key's relationship to a set of values. Valid operators
                                          are In, NotIn, Exists and DoesNotExist.
                                        maxLength: 1024
                                        type: string
                                      values:
                                        description: >-
                                          values is an array of string values. If the operator is In or NotIn, the values
                                          array must be non-empty. If the operator is Exists or DoesNotExist, the values
                                          array must be empty. This array is replaced during a strategic merge patch.
                                        items:
                                          maxLength: 1024
                                          type: string
                                        maxItems: 64
                                        type: array
                                        x-kubernetes-list-type: atomic
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  maxItems: 64
                                  type: array
                                  x-kubernetes-list-type: atomic
                                matchLabels:
                                  additionalProperties:
                                    maxLength: 1024
                                    type: string
                                  description: >-
                                    matchLabels is a map of {key,value} pairs. A single {key,value} in the
                                    matchLabels map is equivalent to an element of matchExpressions, whose key field is
                                    "key", the operator is "In", and the values array contains only "value". The
                                    requirements are ANDed.
                                  maxProperties: 64
                                  type: object
                              type: object
                            podSelector:
                              description: |-
                                podSelector is a label selector which selects pods. This field follows standard label selector semantics; if present but empty, it selects all pods.

                                If namespaceSelector is also set, then the NetworkPolicyPeer as a whole selects the pods matching podSelector in the Namespaces selected by NamespaceSelector. Otherwise it selects the pods matching podSelector in the policy's own namespace.
                              properties:
                                matchExpressions:
                                  description: >-
                                    matchExpressions is a list of label selector requirements. The requirements are
                                    ANDed.
                                  items:
                                    description: >-
                                      A label selector requirement is a selector that contains values, a key, and an
                                      operator that relates the key and values.
                                    properties:
                                      key:
                                        description: key is the label key that the selector applies to.
                                        maxLength: 1024
                                        type: string
                                      operator:
                                        description: >-
                                          operator represents a key's relationship to a set of values. Valid operators
                                          are In, NotIn, Exists and DoesNotExist.
                                        maxLength: 1024
                                        type: string
                                      values:
                                        description: >-
                                          values is an array of string values. If the operator is In or NotIn, the values
                                          array must be non-empty. If the operator is Exists or DoesNotExist, the values
                                          array must be empty. This array is replaced during a strategic merge patch.
                                        items:
                                          maxLength: 1024
                                          type: string
                                        maxItems: 64
                                        type: array
                                        x-kubernetes-list-type: atomic
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  maxItems: 64
                                  type: array
                                  x-kubernetes-list-type: atomic
                                matchLabels:
                                  additionalProperties:
                                    maxLength: 1024
                                    type: string
                                  description: >-
                                    matchLabels is a map of {key,value} pairs. A single {key,value} in the
                                    matchLabels map is equivalent to an element of matchExpressions, whose key field is
                                    "key", the operator is "In", and the values array contains only "value". The
                                    requirements are ANDed.
                                  maxProperties: 64
                                  type: object
                              type: object
                          type: object
                        maxItems: 32
                        type: array
                        x-kubernetes-list-type: atomic
                    type: object
                  nodeSelector:
                    additionalProperties:
                      maxLength: 63
                      type: string
                    description: Labels that the Kubernetes node of a validator must have. None by default.
                    maxProperties: 32
                    type: object
                  observers:
                    description: >-
                      Observers are nodes that follow and verify the chain without a vote. They serve
                      reads, and feed sinks. See docs/guides/observers.md. None by default.
                    properties:
                      config:
                        description: "Further settings for the observers' `cairn.toml`, such as `{\"observer\": {\"max_staleness_ms\": 5000}}`. Observers also take the sections accounts, api, log and traces from spec.config, and this field is merged over those."
                        properties:
                          api:
                            properties:
                              keys:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              public_classes:
                                items:
                                  maxLength: 1024
                                  type: string
                                maxItems: 64
                                type: array
                                x-kubernetes-list-type: atomic
                              tls:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          create_keys:
                            type: boolean
                          data:
                            maxLength: 1024
                            type: string
                          genesis:
                            maxLength: 1024
                            type: string
                          listen:
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          log_format:
                            maxLength: 1024
                            type: string
                          log_wait_ms:
                            type: integer
                          member_key:
                            maxLength: 1024
                            type: string
                          name:
                            maxLength: 1024
                            type: string
                          order:
                            maxLength: 1024
                            type: string
                          peers:
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          store:
                            maxLength: 1024
                            type: string
                          tikv:
                            properties:
                              cache_mib:
                                type: integer
                              keyspace:
                                maxLength: 1024
                                type: string
                              pd:
                                items:
                                  maxLength: 1024
                                  type: string
                                maxItems: 64
                                type: array
                                x-kubernetes-list-type: atomic
                              prefix:
                                maxLength: 1024
                                type: string
                              tls:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        x-kubernetes-validations:
                        - message: "config.name is written by the operator: set spec.validators instead"
                          rule: "!has(self.name)"
                        - message: "config.data is written by the operator: set spec.storage instead"
                          rule: "!has(self.data)"
                        - message: "config.genesis is written by the operator: set spec.bootstrap instead"
                          rule: "!has(self.genesis)"
                        - message: "config.member_key is written by the operator: set spec.validators[].memberKeySecret instead"
                          rule: "!has(self.member_key)"
                        - message: "config.create_keys is written by the operator: set spec.validators[].memberKeySecret instead"
                          rule: "!has(self.create_keys)"
                        - message: "config.listen is written by the operator: set spec.api instead"
                          rule: "!has(self.listen)"
                        - message: "config.peers is written by the operator: set spec.federation.members instead"
                          rule: "!has(self.peers)"
                        - message: "config.order is written by the operator: set spec.order instead"
                          rule: "!has(self.order)"
                        - message: "config.log_wait_ms is written by the operator: set spec.logWait instead"
                          rule: "!has(self.log_wait_ms)"
                        - message: "config.store is written by the operator: set spec.store instead"
                          rule: "!has(self.store)"
                        - message: "config.log_format is written by the operator: it is always json"
                          rule: "!has(self.log_format)"
                        - message: "config.api.tls is written by the operator: set spec.api.tls instead"
                          rule: "!has(self.api) || !has(self.api.tls)"
                        - message: "config.api.keys is written by the operator: set spec.api.keysSecret instead"
                          rule: "!has(self.api) || !has(self.api.keys)"
                        - message: "config.api.public_classes is written by the operator: set spec.api.publicClasses instead"
                          rule: "!has(self.api) || !has(self.api.public_classes)"
                        - message: "config.tikv: pd, prefix, keyspace, tls and cache_mib are written by the operator: set spec.tikv instead; only collect_garbage and replace_collector can be set here"
                          rule: "!has(self.tikv) || (!has(self.tikv.pd) && !has(self.tikv.prefix) && !has(self.tikv.keyspace) && !has(self.tikv.tls) && !has(self.tikv.cache_mib))"
                      egressPorts:
                        description: >-
                          Further TCP ports to which the NetworkPolicy lets the observers connect. The
                          policy always allows port 9987, and the ports of the addresses in this spec. With a
                          sink for PostgreSQL, it also allows 5432 and 6432. None by default.
                        items:
                          maximum: 65535
                          minimum: 1
                          type: integer
                        maxItems: 16
                        type: array
                        x-kubernetes-list-type: set
                      forwardWrites:
                        default: false
                        description: >-
                          Whether the observers pass transactions on to the validators. The validators
                          have to allow that, so a change restarts the validators of this object, one at a
                          time. False by default.
                        type: boolean
                      keySecret:
                        description: >-
                          A Secret with the private key that all replicas share, as "cairn key new"
                          writes it. This field is required. The validators of this object admit the key without
                          an entry in admittedObservers.
                        properties:
                          key:
                            description: The key in the Secret.
                            maxLength: 253
                            minLength: 1
                            type: string
                            x-kubernetes-validations:
                            - message: a key must be letters, digits, -, _ and ., for example "genesis.json"
                              rule: self.matches('^[-._a-zA-Z0-9]+$')
                          name:
                            description: The name of the Secret.
                            maxLength: 253
                            minLength: 1
                            type: string
                            x-kubernetes-validations:
                            - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                              rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                        required:
                        - key
                        - name
                        type: object
                      nodeSelector:
                        additionalProperties:
                          maxLength: 63
                          type: string
                        description: >-
                          Labels that the Kubernetes node of an observer must have. spec.nodeSelector by
                          default.
                        maxProperties: 32
                        type: object
                      peers:
                        description: >-
                          Further validators from which the observers fetch blocks, besides those of
                          spec.validators and spec.federation.members. If this object runs no validators, the
                          list needs at least one entry. None by default.
                        items:
                          description: A validator that observers connect to.
                          properties:
                            endpoint:
                              description: The host:port of the validator's mesh port, such as bob.example:9987.
                              maxLength: 261
                              type: string
                              x-kubernetes-validations:
                              - message: >-
                                  an endpoint must be host:port, for example "bob.example:9987" or
                                  "[2001:db8::1]:9987"
                                rule: >-
                                  self.matches('^([A-Za-z0-9]([-A-Za-z0-9._]*[A-Za-z0-9])?|\\[[0-9A-Fa-f:.]+\\]):([1-9][0-9]{0,3}|[1-5][0-9]{4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5])$')
                            name:
                              description: The validator's name in the federation.
                              maxLength: 63
                              type: string
                              x-kubernetes-validations:
                              - message: >-
                                  a member's name must be 1 to 63 of a-z, 0-9 and -, without - at either end (a
                                  DNS label), for example "bob"
                                rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
                          required:
                          - endpoint
                          - name
                          type: object
                        maxItems: 128
                        type: array
                        x-kubernetes-list-map-keys:
                        - name
                        x-kubernetes-list-type: map
                      podOverrides:
                        description: >-
                          A PodTemplateSpec that is merged over the operator's template for the
                          observers' pods. spec.podOverrides by default.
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
                      replicas:
                        default: 1
                        description: "The number of observers: 0 to 32. kubectl scale and a HorizontalPodAutoscaler set this field. 1 by default."
                        maximum: 32
                        minimum: 0
                        type: integer
                      resources:
                        description: >-
                          CPU and memory of each replica. By default spec.resources applies. If that is
                          missing too, a replica requests 100m of CPU and 384Mi of memory.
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
                      restore:
                        description: >-
                          A backup from which each replica fills its empty volume. If the validators
                          prune, set this field or observers.retention. Otherwise a new replica cannot get the
                          old blocks, and does not become ready. None by default.
                        properties:
                          from:
                            description: >-
                              The bucket with the backup. If the bucket has a port other than 443, add that
                              port to observers.egressPorts.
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
                          serviceAccountName:
                            description: >-
                              The ServiceAccount of the observers' pods, for the workload identity of a
                              cloud. The observers' own account by default.
                            maxLength: 253
                            type: string
                            x-kubernetes-validations:
                            - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                              rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                        required:
                        - from
                        type: object
                        x-kubernetes-validations:
                        - message: "observers restore only from a bucket: set from.url"
                          rule: has(self.from.url)
                      retention:
                        description: >-
                          Lets the observers drop old blocks, and read those blocks from the backup.
                          observers.retention.history must be Backup. They keep all blocks by default.
                        properties:
                          age:
                            description: >-
                              Blocks that are older than this may be dropped. Give the age in m, h or d, such
                              as 30d. No limit by default.
                            maxLength: 8
                            type: string
                            x-kubernetes-validations:
                            - message: a period is a number with m, h or d, for example "36h" or "30d"
                              rule: self.matches('^[1-9][0-9]{0,5}[mhd]$')
                          backup:
                            description: >-
                              The bucket from which a node reads dropped blocks, if the field history is
                              Backup. A LedgerBackupSchedule of this ledger must write to that bucket.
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
                          egressPorts:
                            description: >-
                              Further TCP ports that the NetworkPolicy opens for the bucket, and for the
                              service that issues its credentials. Port 443 is always open. None by default.
                            items:
                              maximum: 65535
                              minimum: 1
                              type: integer
                            maxItems: 16
                            type: array
                            x-kubernetes-list-type: set
                          except:
                            description: >-
                              The names of validators that keep all blocks and their indexes. You cannot set
                              this field for observers. None by default.
                            items:
                              maxLength: 20
                              type: string
                            maxItems: 31
                            type: array
                            x-kubernetes-list-type: set
                          history:
                            description: >-
                              Where a node finds the blocks that it has dropped. With None, a request that
                              needs those blocks fails. With Backup, the node reads them from the bucket in the
                              field backup, keeps all indexes, and answers like a node that has all blocks. None
                              by default.
                            enum:
                            - None
                            - Backup
                            type: string
                          serviceAccountName:
                            description: >-
                              The ServiceAccount of the pods that read the bucket, for the workload identity
                              of a cloud. A restore and a memberKeySigner in these pods then use that account
                              too. The pods' own accounts by default.
                            maxLength: 253
                            type: string
                            x-kubernetes-validations:
                            - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                              rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                          size:
                            description: >-
                              The oldest blocks may be dropped while all blocks together are larger than
                              this. Give the size in Mi, Gi or Ti, such as 20Gi. No limit by default.
                            maxLength: 8
                            type: string
                            x-kubernetes-validations:
                            - message: a size is a number with Mi, Gi or Ti, for example "20Gi"
                              rule: self.matches('^[1-9][0-9]{0,5}[MGT]i$')
                        type: object
                        x-kubernetes-validations:
                        - message: set age, size, or both of them
                          rule: has(self.age) || has(self.size)
                        - message: "history: Backup needs a bucket that all pods can read: set backup.url"
                          rule: "!has(self.history) || self.history != 'Backup' || (has(self.backup) && has(self.backup.url))"
                        - message: "backup, serviceAccountName and egressPorts have no effect without history: Backup"
                          rule: >-
                            (has(self.history) && self.history == 'Backup') || !(has(self.backup) ||
                            has(self.serviceAccountName) || has(self.egressPorts))
                      service:
                        default:
                          type: ClusterIP
                        description: >-
                          The observers' Service. It leads only to replicas that are up to date with the
                          chain.
                        properties:
                          annotations:
                            additionalProperties:
                              maxLength: 16384
                              type: string
                            description: >-
                              Annotations of the Service, such as those for a cloud's load balancer. None by
                              default.
                            maxProperties: 64
                            type: object
                            x-kubernetes-validations:
                            - message: >-
                                keys that begin with cairndb.io/ or app.kubernetes.io/ are reserved for the
                                operator
                              rule: self.all(k, !k.startsWith('cairndb.io/') && !k.startsWith('app.kubernetes.io/'))
                          externalTrafficPolicy:
                            description: >-
                              How a Service of the type NodePort or LoadBalancer forwards connections from
                              outside. With Local, only Kubernetes nodes that run one of its pods forward them,
                              and the pod sees the addresses of the clients. Cluster by default.
                            enum:
                            - Cluster
                            - Local
                            type: string
                          ipFamilyPolicy:
                            description: >-
                              Whether the Service has IPv4 and IPv6 addresses, or only one kind. The value in
                              api.service also applies to the ledger's other Services, unless they have their
                              own value. That of Kubernetes by default.
                            enum:
                            - SingleStack
                            - PreferDualStack
                            - RequireDualStack
                            type: string
                          loadBalancerClass:
                            description: >-
                              The loadBalancerClass of the Service, which chooses the implementation of the
                              load balancer. The platform's own by default.
                            maxLength: 253
                            type: string
                          loadBalancerSourceRanges:
                            description: Networks that may use the load balancer, as in 203.0.113.0/24. All by default.
                            items:
                              maxLength: 64
                              type: string
                            maxItems: 64
                            type: array
                            x-kubernetes-list-type: set
                          type:
                            default: ClusterIP
                            description: The type of the Service. ClusterIP by default.
                            enum:
                            - ClusterIP
                            - NodePort
                            - LoadBalancer
                            type: string
                        type: object
                      sinks:
                        default: {}
                        description: >-
                          The databases, webhooks and streams to which the first replica copies the
                          ledger. None by default.
                        properties:
                          nats:
                            description: "Streams of NATS JetStream that get events, each with a unique name: at most 8. None by default."
                            items:
                              description: A stream of NATS JetStream.
                              properties:
                                caSecret:
                                  description: >-
                                    A Secret with the servers' certificate authorities, in PEM. The public
                                    authorities by default.
                                  properties:
                                    key:
                                      description: The key in the Secret.
                                      maxLength: 253
                                      minLength: 1
                                      type: string
                                      x-kubernetes-validations:
                                      - message: a key must be letters, digits, -, _ and ., for example "genesis.json"
                                        rule: self.matches('^[-._a-zA-Z0-9]+$')
                                    name:
                                      description: The name of the Secret.
                                      maxLength: 253
                                      minLength: 1
                                      type: string
                                      x-kubernetes-validations:
                                      - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                                        rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                                  required:
                                  - key
                                  - name
                                  type: object
                                credsSecret:
                                  description: A Secret with a .creds file, which has a user's JWT and seed. None by default.
                                  properties:
                                    key:
                                      description: The key in the Secret.
                                      maxLength: 253
                                      minLength: 1
                                      type: string
                                      x-kubernetes-validations:
                                      - message: a key must be letters, digits, -, _ and ., for example "genesis.json"
                                        rule: self.matches('^[-._a-zA-Z0-9]+$')
                                    name:
                                      description: The name of the Secret.
                                      maxLength: 253
                                      minLength: 1
                                      type: string
                                      x-kubernetes-validations:
                                      - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                                        rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                                  required:
                                  - key
                                  - name
                                  type: object
                                filter:
                                  description: Which events are published. Those of all committed transactions by default.
                                  properties:
                                    assetId:
                                      description: Selects only the events of the assets with these ids. All by default.
                                      items:
                                        maxLength: 1024
                                        type: string
                                      maxItems: 64
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    class:
                                      description: Selects only the events of assets of these classes. All by default.
                                      items:
                                        maxLength: 1024
                                        type: string
                                      maxItems: 64
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    digestInterval:
                                      description: >-
                                        Also sends an event with a digest of the chain once in each such interval, such
                                        as 1h. None by default.
                                      maxLength: 1024
                                      type: string
                                    events:
                                      description: >-
                                        The kinds of events to send; see docs/guides/events.md. Events of transactions
                                        by default.
                                      items:
                                        maxLength: 1024
                                        type: string
                                      maxItems: 64
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    include:
                                      description: >-
                                        What each event contains besides ids. The list can have the words transaction
                                        and asset. Nothing by default.
                                      items:
                                        maxLength: 1024
                                        type: string
                                      maxItems: 64
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    issuer:
                                      description: >-
                                        Selects only the events of assets that these public keys have issued. Write
                                        each key in base58 or as an address. All by default.
                                      items:
                                        maxLength: 1024
                                        type: string
                                      maxItems: 64
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    operation:
                                      description: >-
                                        Selects only transactions with one of these operations, such as TRANSFER. All
                                        by default.
                                      items:
                                        maxLength: 1024
                                        type: string
                                      maxItems: 64
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    publicKey:
                                      description: >-
                                        Selects only transactions that name one of these public keys. Write each key in
                                        base58 or as an address. All by default.
                                      items:
                                        maxLength: 1024
                                        type: string
                                      maxItems: 64
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    refused:
                                      description: Whether refused transactions have events, too. False by default.
                                      type: boolean
                                  type: object
                                from:
                                  description: "The block at which the sink begins if the stream is empty: start for the first block, now for the present, or a height in quotes. start by default."
                                  maxLength: 1024
                                  type: string
                                  x-kubernetes-validations:
                                  - message: must be start, now, or a height from 1
                                    rule: self.matches('^(start|now|[1-9][0-9]{0,17})$')
                                handshakeFirst:
                                  description: >-
                                    Whether a connection begins with the TLS handshake. Set this field for servers
                                    that have handshake_first. False by default.
                                  type: boolean
                                maxBytes:
                                  description: >-
                                    The size limit of the stream in bytes, if the sink creates the stream. Beyond
                                    that limit, NATS drops the oldest events. None by default.
                                  format: int64
                                  minimum: 1048576
                                  type: integer
                                name:
                                  description: "The sink's name: a DNS label of at most 63 characters."
                                  maxLength: 63
                                  type: string
                                  x-kubernetes-validations:
                                  - message: a name must be a-z, 0-9 and -, without - at either end, for example "bus"
                                    rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
                                nkeySecret:
                                  description: A Secret with the seed of a user's NKey. None by default.
                                  properties:
                                    key:
                                      description: The key in the Secret.
                                      maxLength: 253
                                      minLength: 1
                                      type: string
                                      x-kubernetes-validations:
                                      - message: a key must be letters, digits, -, _ and ., for example "genesis.json"
                                        rule: self.matches('^[-._a-zA-Z0-9]+$')
                                    name:
                                      description: The name of the Secret.
                                      maxLength: 253
                                      minLength: 1
                                      type: string
                                      x-kubernetes-validations:
                                      - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                                        rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                                  required:
                                  - key
                                  - name
                                  type: object
                                passwordSecret:
                                  description: A Secret with the user's password. None by default.
                                  properties:
                                    key:
                                      description: The key in the Secret.
                                      maxLength: 253
                                      minLength: 1
                                      type: string
                                      x-kubernetes-validations:
                                      - message: a key must be letters, digits, -, _ and ., for example "genesis.json"
                                        rule: self.matches('^[-._a-zA-Z0-9]+$')
                                    name:
                                      description: The name of the Secret.
                                      maxLength: 253
                                      minLength: 1
                                      type: string
                                      x-kubernetes-validations:
                                      - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                                        rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                                  required:
                                  - key
                                  - name
                                  type: object
                                servers:
                                  description: The URLs of 1 to 8 NATS servers, as nats://host:port or tls://host:port.
                                  items:
                                    maxLength: 268
                                    type: string
                                  maxItems: 8
                                  minItems: 1
                                  type: array
                                  x-kubernetes-list-type: atomic
                                  x-kubernetes-validations:
                                  - message: >-
                                      a server must be nats://host:port or tls://host:port without credentials, for
                                      example "nats://nats:4222"
                                    rule: >-
                                      self.all(s,
                                      s.matches('^(nats|tls)://([A-Za-z0-9]([-A-Za-z0-9._]*[A-Za-z0-9])?|\\[[0-9A-Fa-f:.]+\\]):([1-9][0-9]{0,3}|[1-5][0-9]{4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5])$'))
                                stream:
                                  description: The name of the JetStream stream. CAIRN by default.
                                  maxLength: 1024
                                  type: string
                                subject:
                                  description: The prefix of the subjects under which events are published. cairn by default.
                                  maxLength: 1024
                                  type: string
                                tlsSecretName:
                                  description: A Secret of type kubernetes.io/tls with a client certificate. None by default.
                                  maxLength: 253
                                  type: string
                                  x-kubernetes-validations:
                                  - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                                    rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                                tokenSecret:
                                  description: A Secret with a token to log in with. None by default.
                                  properties:
                                    key:
                                      description: The key in the Secret.
                                      maxLength: 253
                                      minLength: 1
                                      type: string
                                      x-kubernetes-validations:
                                      - message: a key must be letters, digits, -, _ and ., for example "genesis.json"
                                        rule: self.matches('^[-._a-zA-Z0-9]+$')
                                    name:
                                      description: The name of the Secret.
                                      maxLength: 253
                                      minLength: 1
                                      type: string
                                      x-kubernetes-validations:
                                      - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                                        rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                                  required:
                                  - key
                                  - name
                                  type: object
                                user:
                                  description: The user to log in as. None by default.
                                  maxLength: 1024
                                  type: string
                              required:
                              - name
                              - servers
                              type: object
                              x-kubernetes-validations:
                              - message: >-
                                  set user with passwordSecret, or one of tokenSecret, nkeySecret and
                                  credsSecret, or none of them
                                rule: "has(self.user) == has(self.passwordSecret) && (has(self.user) ? 1 : 0) + (has(self.tokenSecret) ? 1 : 0) + (has(self.nkeySecret) ? 1 : 0) + (has(self.credsSecret) ? 1 : 0) <= 1"
                            maxItems: 8
                            type: array
                            x-kubernetes-list-map-keys:
                            - name
                            x-kubernetes-list-type: map
                          postgres:
                            description: A PostgreSQL database that gets every decided transaction. None by default.
                            properties:
                              caSecret:
                                description: >-
                                  A Secret with the server's certificate authorities, in PEM. If you set this
                                  field, sslmode is verify-full, unless the URL names another mode. None by default.
                                properties:
                                  key:
                                    description: The key in the Secret.
                                    maxLength: 253
                                    minLength: 1
                                    type: string
                                    x-kubernetes-validations:
                                    - message: a key must be letters, digits, -, _ and ., for example "genesis.json"
                                      rule: self.matches('^[-._a-zA-Z0-9]+$')
                                  name:
                                    description: The name of the Secret.
                                    maxLength: 253
                                    minLength: 1
                                    type: string
                                    x-kubernetes-validations:
                                    - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                                      rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                                required:
                                - key
                                - name
                                type: object
                              mergeInto:
                                description: >-
                                  The name of a further schema, in which the sink makes views over the schemas of
                                  all shards. A ShardedLedger sets this field for you. None by default.
                                maxLength: 63
                                minLength: 1
                                type: string
                              readerKeySecret:
                                description: >-
                                  A Secret with a reader file, which holds a reader's keys. Fields that are
                                  sealed for that reader then appear in clear in the tables. None by default.
                                properties:
                                  key:
                                    description: The key in the Secret.
                                    maxLength: 253
                                    minLength: 1
                                    type: string
                                    x-kubernetes-validations:
                                    - message: a key must be letters, digits, -, _ and ., for example "genesis.json"
                                      rule: self.matches('^[-._a-zA-Z0-9]+$')
                                  name:
                                    description: The name of the Secret.
                                    maxLength: 253
                                    minLength: 1
                                    type: string
                                    x-kubernetes-validations:
                                    - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                                      rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                                required:
                                - key
                                - name
                                type: object
                              resolve:
                                default: false
                                description: >-
                                  Whether the observer also sends the writes in this database's outbox to the
                                  ledger, and settles the database's prepared transactions. That needs
                                  observers.forwardWrites. See docs/guides/both-or-neither.md. False by default.
                                type: boolean
                              schema:
                                description: The PostgreSQL schema in which the sink makes its tables. cairn by default.
                                maxLength: 63
                                minLength: 1
                                type: string
                              tlsSecretName:
                                description: A Secret of type kubernetes.io/tls with a client certificate. None by default.
                                maxLength: 253
                                type: string
                                x-kubernetes-validations:
                                - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                                  rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                              urlSecret:
                                description: A Secret with the database's URL, such as postgresql://cairn:PASSWORD@db/ledger.
                                properties:
                                  key:
                                    description: The key in the Secret.
                                    maxLength: 253
                                    minLength: 1
                                    type: string
                                    x-kubernetes-validations:
                                    - message: a key must be letters, digits, -, _ and ., for example "genesis.json"
                                      rule: self.matches('^[-._a-zA-Z0-9]+$')
                                  name:
                                    description: The name of the Secret.
                                    maxLength: 253
                                    minLength: 1
                                    type: string
                                    x-kubernetes-validations:
                                    - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                                      rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                                required:
                                - key
                                - name
                                type: object
                            required:
                            - urlSecret
                            type: object
                          webhooks:
                            description: "HTTP endpoints that get signed events, each with a unique name: at most 8. None by default."
                            items:
                              description: An HTTP endpoint.
                              properties:
                                caSecret:
                                  description: >-
                                    A Secret with the endpoint's certificate authorities, in PEM. The public
                                    authorities by default.
                                  properties:
                                    key:
                                      description: The key in the Secret.
                                      maxLength: 253
                                      minLength: 1
                                      type: string
                                      x-kubernetes-validations:
                                      - message: a key must be letters, digits, -, _ and ., for example "genesis.json"
                                        rule: self.matches('^[-._a-zA-Z0-9]+$')
                                    name:
                                      description: The name of the Secret.
                                      maxLength: 253
                                      minLength: 1
                                      type: string
                                      x-kubernetes-validations:
                                      - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                                        rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                                  required:
                                  - key
                                  - name
                                  type: object
                                contentType:
                                  description: >-
                                    The content type of the requests, such as application/json.
                                    application/cloudevents+json by default.
                                  maxLength: 255
                                  minLength: 3
                                  type: string
                                filter:
                                  description: Which events are sent. Those of all committed transactions by default.
                                  properties:
                                    assetId:
                                      description: Selects only the events of the assets with these ids. All by default.
                                      items:
                                        maxLength: 1024
                                        type: string
                                      maxItems: 64
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    class:
                                      description: Selects only the events of assets of these classes. All by default.
                                      items:
                                        maxLength: 1024
                                        type: string
                                      maxItems: 64
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    digestInterval:
                                      description: >-
                                        Also sends an event with a digest of the chain once in each such interval, such
                                        as 1h. None by default.
                                      maxLength: 1024
                                      type: string
                                    events:
                                      description: >-
                                        The kinds of events to send; see docs/guides/events.md. Events of transactions
                                        by default.
                                      items:
                                        maxLength: 1024
                                        type: string
                                      maxItems: 64
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    include:
                                      description: >-
                                        What each event contains besides ids. The list can have the words transaction
                                        and asset. Nothing by default.
                                      items:
                                        maxLength: 1024
                                        type: string
                                      maxItems: 64
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    issuer:
                                      description: >-
                                        Selects only the events of assets that these public keys have issued. Write
                                        each key in base58 or as an address. All by default.
                                      items:
                                        maxLength: 1024
                                        type: string
                                      maxItems: 64
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    operation:
                                      description: >-
                                        Selects only transactions with one of these operations, such as TRANSFER. All
                                        by default.
                                      items:
                                        maxLength: 1024
                                        type: string
                                      maxItems: 64
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    publicKey:
                                      description: >-
                                        Selects only transactions that name one of these public keys. Write each key in
                                        base58 or as an address. All by default.
                                      items:
                                        maxLength: 1024
                                        type: string
                                      maxItems: 64
                                      type: array
                                      x-kubernetes-list-type: atomic
                                    refused:
                                      description: Whether refused transactions have events, too. False by default.
                                      type: boolean
                                  type: object
                                from:
                                  description: "The block at which the sink begins on its first run: start for the first block, now for the present, or a height in quotes. start by default."
                                  maxLength: 1024
                                  type: string
                                  x-kubernetes-validations:
                                  - message: must be start, now, or a height from 1
                                    rule: self.matches('^(start|now|[1-9][0-9]{0,17})$')
                                headers:
                                  description: >-
                                    At most 16 further headers for the requests, each with a unique name. None by
                                    default.
                                  items:
                                    description: >-
                                      A header of a webhook's requests. Exactly one of value and valueSecret must be
                                      set.
                                    properties:
                                      name:
                                        description: The name of the header, such as X-Api-Key.
                                        maxLength: 128
                                        type: string
                                        x-kubernetes-validations:
                                        - message: the name of a header must be one word, for example "X-Api-Key"
                                          rule: self.matches('^[-A-Za-z0-9_.]+$')
                                      value:
                                        description: The value of the header, if it is not secret. None by default.
                                        maxLength: 4096
                                        minLength: 1
                                        type: string
                                      valueSecret:
                                        description: >-
                                          A Secret with the value of the header. Set either this field or value. None by
                                          default.
                                        properties:
                                          key:
                                            description: The key in the Secret.
                                            maxLength: 253
                                            minLength: 1
                                            type: string
                                            x-kubernetes-validations:
                                            - message: a key must be letters, digits, -, _ and ., for example "genesis.json"
                                              rule: self.matches('^[-._a-zA-Z0-9]+$')
                                          name:
                                            description: The name of the Secret.
                                            maxLength: 253
                                            minLength: 1
                                            type: string
                                            x-kubernetes-validations:
                                            - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                                              rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                                        required:
                                        - key
                                        - name
                                        type: object
                                    required:
                                    - name
                                    type: object
                                    x-kubernetes-validations:
                                    - message: set either value or valueSecret
                                      rule: has(self.value) != has(self.valueSecret)
                                  maxItems: 16
                                  type: array
                                  x-kubernetes-list-map-keys:
                                  - name
                                  x-kubernetes-list-type: map
                                name:
                                  description: "The sink's name: a DNS label of at most 63 characters. The sink keeps its position under this name, so a sink with a new name starts over."
                                  maxLength: 63
                                  type: string
                                  x-kubernetes-validations:
                                  - message: a name must be a-z, 0-9 and -, without - at either end, for example "shop"
                                    rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
                                signingSecret:
                                  description: >-
                                    A Secret with the keys that sign the events, one key on each line. A key is the
                                    prefix whsec_ followed by base64.
                                  properties:
                                    key:
                                      description: The key in the Secret.
                                      maxLength: 253
                                      minLength: 1
                                      type: string
                                      x-kubernetes-validations:
                                      - message: a key must be letters, digits, -, _ and ., for example "genesis.json"
                                        rule: self.matches('^[-._a-zA-Z0-9]+$')
                                    name:
                                      description: The name of the Secret.
                                      maxLength: 253
                                      minLength: 1
                                      type: string
                                      x-kubernetes-validations:
                                      - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                                        rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                                  required:
                                  - key
                                  - name
                                  type: object
                                tokenSecret:
                                  description: >-
                                    A Secret with a bearer token that the sink sends to the endpoint. None by
                                    default.
                                  properties:
                                    key:
                                      description: The key in the Secret.
                                      maxLength: 253
                                      minLength: 1
                                      type: string
                                      x-kubernetes-validations:
                                      - message: a key must be letters, digits, -, _ and ., for example "genesis.json"
                                        rule: self.matches('^[-._a-zA-Z0-9]+$')
                                    name:
                                      description: The name of the Secret.
                                      maxLength: 253
                                      minLength: 1
                                      type: string
                                      x-kubernetes-validations:
                                      - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                                        rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                                  required:
                                  - key
                                  - name
                                  type: object
                                url:
                                  description: The URL that events are posted to.
                                  maxLength: 1024
                                  type: string
                                  x-kubernetes-validations:
                                  - message: >-
                                      must be an http or https URL without credentials, for example
                                      "https://shop.example/events"
                                    rule: self.matches('^https?://[^/?#@ ]+([/?][^ ]*)?$')
                              required:
                              - name
                              - signingSecret
                              - url
                              type: object
                            maxItems: 8
                            type: array
                            x-kubernetes-list-map-keys:
                            - name
                            x-kubernetes-list-type: map
                        type: object
                      storage:
                        description: >-
                          The volume of each replica. After a change, existing volumes grow to the new
                          size, but keep their class and access mode. spec.storage.data by default.
                        properties:
                          accessMode:
                            default: ReadWriteOnce
                            description: >-
                              The access mode of the volume, which cannot be changed. ReadWriteOncePod
                              prevents a second pod from mounting the volume, if the StorageClass supports that mode.
                              ReadWriteOnce by default.
                            enum:
                            - ReadWriteOnce
                            - ReadWriteOncePod
                            type: string
                          size:
                            default: 20Gi
                            description: >-
                              The size of the volume, such as 20Gi. An existing smaller volume grows to this
                              size, and a larger volume keeps its size. 20Gi by default.
                            maxLength: 24
                            type: string
                            x-kubernetes-validations:
                            - message: >-
                                a size must be more than 0, with a suffix such as Ki, Mi, Gi or Ti, for example
                                "20Gi"
                              rule: isQuantity(self) && quantity(self).isGreaterThan(quantity('0'))
                          storageClassName:
                            description: >-
                              The StorageClass of the volume. It cannot be changed. The default class of the
                              Kubernetes cluster by default.
                            maxLength: 253
                            type: string
                            x-kubernetes-validations:
                            - message: a class is a-z, 0-9, - and ., beginning and ending with a letter or digit
                              rule: self == '' || self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                        type: object
                      tolerations:
                        description: Taints that the observers tolerate. spec.tolerations by default.
                        items:
                          description: >-
                            The pod this Toleration is attached to tolerates any taint that matches the
                            triple <key,value,effect> using the matching operator <operator>.
                          properties:
                            effect:
                              description: >-
                                Effect indicates the taint effect to match. Empty means match all taint
                                effects. When specified, allowed values are NoSchedule, PreferNoSchedule and NoExecute.
                              maxLength: 1024
                              type: string
                            key:
                              description: >-
                                Key is the taint key that the toleration applies to. Empty means match all
                                taint keys. If the key is empty, operator must be Exists; this combination means to
                                match all values and all keys.
                              maxLength: 1024
                              type: string
                            operator:
                              description: >-
                                Operator represents a key's relationship to the value. Valid operators are
                                Exists and Equal. Defaults to Equal. Exists is equivalent to wildcard for value, so
                                that a pod can tolerate all taints of a particular category.
                              maxLength: 1024
                              type: string
                            tolerationSeconds:
                              description: >-
                                TolerationSeconds represents the period of time the toleration (which must be
                                of effect NoExecute, otherwise this field is ignored) tolerates the taint. By
                                default, it is not set, which means tolerate the taint forever (do not evict). Zero
                                and negative values will be treated as 0 (evict immediately) by the system.
                              format: int64
                              type: integer
                            value:
                              description: >-
                                Value is the taint value the toleration matches to. If the operator is Exists,
                                the value should be empty, otherwise just a regular string.
                              maxLength: 1024
                              type: string
                          type: object
                        maxItems: 32
                        type: array
                        x-kubernetes-list-type: atomic
                    type: object
                    x-kubernetes-validations:
                    - message: "observers need keySecret, and kubectl scale changes only the number of observers. Validators are added and removed by name: edit spec.validators, or run kubectl cairn members add LEDGER NAME. spec.suspend stops all of them"
                      rule: has(self.keySecret)
                    - message: "sinks.postgres.resolve submits transactions: set forwardWrites to true"
                      rule: "!has(self.sinks) || self.forwardWrites || !has(self.sinks.postgres) || !self.sinks.postgres.resolve"
                    - message: "the retention of observers needs history: Backup, and takes no except"
                      rule: "!has(self.retention) || (has(self.retention.history) && self.retention.history == 'Backup' && !has(self.retention.except))"
                  order:
                    default:
                      type: Raft
                    description: >-
                      How the validators order transactions. The operator applies a change to one
                      validator at a time.
                    properties:
                      type:
                        default: Raft
                        description: >-
                          With Raft, a log that the validators replicate orders the transactions. With
                          TiKV, that log is in TiKV. With Direct, there is no log. Raft by default.
                        enum:
                        - Raft
                        - TiKV
                        - Direct
                        type: string
                    type: object
                  paused:
                    default: false
                    description: >-
                      True makes the operator report the state without changing anything. False by
                      default.
                    type: boolean
                  podOverrides:
                    description: >-
                      A PodTemplateSpec that is merged over the operator's template for the
                      validators' pods. Use it for settings that have no field in this spec.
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
                  priorityClassName:
                    description: The PriorityClass of the validators' pods. None by default.
                    maxLength: 253
                    type: string
                    x-kubernetes-validations:
                    - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                      rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                  proxy:
                    description: >-
                      An HTTP proxy for requests to an OpenID provider, to a trace collector, and to
                      buckets with backups. Connections between nodes, to TiKV and to the metadata
                      services of clouds never use the proxy. None by default.
                    properties:
                      noProxy:
                        description: >-
                          Further hosts that are reached without the proxy. Write a whole domain with a
                          leading dot. The proxy is never used for localhost, .svc and .cluster.local. None
                          by default.
                        items:
                          maxLength: 253
                          type: string
                        maxItems: 32
                        type: array
                        x-kubernetes-list-type: set
                      url:
                        description: The proxy's URL with its port, such as http://proxy.example:3128.
                        maxLength: 269
                        type: string
                        x-kubernetes-validations:
                        - message: >-
                            a proxy must be http://host:port or https://host:port without credentials, for
                            example "http://proxy.example:3128"
                          rule: >-
                            self.matches('^https?://([A-Za-z0-9]([-A-Za-z0-9._]*[A-Za-z0-9])?|\\[[0-9A-Fa-f:.]+\\]):([1-9][0-9]{0,3}|[1-5][0-9]{4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5])$')
                    required:
                    - url
                    type: object
                  readmit:
                    additionalProperties:
                      format: date-time
                      maxLength: 40
                      pattern: ^2\d{3}-\d\d-\d\dT\d\d:\d\d:\d\dZ$
                      type: string
                    description: >-
                      Lets a removed validator or a replaced member key return. Each entry maps a
                      validator's name to the time of the removal or replacement, which the condition with
                      the reason ReadmissionHeld names. An entry covers only that one return. None by
                      default.
                    maxProperties: 128
                    type: object
                  resources:
                    description: >-
                      CPU and memory of each validator; see docs/guides/sizing.md. If you create a
                      ledger without this field, each validator requests 100m of CPU and 384Mi of memory.
                      The value {} requests nothing.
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
                  restartedAt:
                    description: >-
                      Change this text, for example to the present time, to restart the validators.
                      They restart as in an update. None by default.
                    maxLength: 64
                    type: string
                  retention:
                    description: >-
                      Lets the validators drop old blocks. A validator drops a block only when a
                      verified LedgerBackup has that block, or when enough other validators keep all
                      blocks. Unless retention.history is Backup, a validator that drops blocks keeps no
                      search index and no index of accounts. This field does not apply to observers. See
                      docs/guides/pruning.md. None by default.
                    properties:
                      age:
                        description: >-
                          Blocks that are older than this may be dropped. Give the age in m, h or d, such
                          as 30d. No limit by default.
                        maxLength: 8
                        type: string
                        x-kubernetes-validations:
                        - message: a period is a number with m, h or d, for example "36h" or "30d"
                          rule: self.matches('^[1-9][0-9]{0,5}[mhd]$')
                      backup:
                        description: >-
                          The bucket from which a node reads dropped blocks, if the field history is
                          Backup. A LedgerBackupSchedule of this ledger must write to that bucket.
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
                      egressPorts:
                        description: >-
                          Further TCP ports that the NetworkPolicy opens for the bucket, and for the
                          service that issues its credentials. Port 443 is always open. None by default.
                        items:
                          maximum: 65535
                          minimum: 1
                          type: integer
                        maxItems: 16
                        type: array
                        x-kubernetes-list-type: set
                      except:
                        description: >-
                          The names of validators that keep all blocks and their indexes. You cannot set
                          this field for observers. None by default.
                        items:
                          maxLength: 20
                          type: string
                        maxItems: 31
                        type: array
                        x-kubernetes-list-type: set
                      history:
                        description: >-
                          Where a node finds the blocks that it has dropped. With None, a request that
                          needs those blocks fails. With Backup, the node reads them from the bucket in the
                          field backup, keeps all indexes, and answers like a node that has all blocks. None
                          by default.
                        enum:
                        - None
                        - Backup
                        type: string
                      serviceAccountName:
                        description: >-
                          The ServiceAccount of the pods that read the bucket, for the workload identity
                          of a cloud. A restore and a memberKeySigner in these pods then use that account
                          too. The pods' own accounts by default.
                        maxLength: 253
                        type: string
                        x-kubernetes-validations:
                        - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                          rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                      size:
                        description: >-
                          The oldest blocks may be dropped while all blocks together are larger than
                          this. Give the size in Mi, Gi or Ti, such as 20Gi. No limit by default.
                        maxLength: 8
                        type: string
                        x-kubernetes-validations:
                        - message: a size is a number with Mi, Gi or Ti, for example "20Gi"
                          rule: self.matches('^[1-9][0-9]{0,5}[MGT]i$')
                    type: object
                    x-kubernetes-validations:
                    - message: set age, size, or both of them
                      rule: has(self.age) || has(self.size)
                    - message: "history: Backup needs a bucket that all pods can read: set backup.url"
                      rule: "!has(self.history) || self.history != 'Backup' || (has(self.backup) && has(self.backup.url))"
                    - message: "backup, serviceAccountName and egressPorts have no effect without history: Backup"
                      rule: >-
                        (has(self.history) && self.history == 'Backup') || !(has(self.backup) ||
                        has(self.serviceAccountName) || has(self.egressPorts))
                  storage:
                    default:
                      data:
                        accessMode: ReadWriteOnce
                        size: 20Gi
                      retention:
                        whenDeleted: Retain
                        whenRemoved: Retain
                    description: The validators' volumes.
                    properties:
                      data:
                        default:
                          accessMode: ReadWriteOnce
                          size: 20Gi
                        description: The volume of each validator, with its keys, signing state, blocks and log.
                        properties:
                          accessMode:
                            default: ReadWriteOnce
                            description: >-
                              The access mode of the volume, which cannot be changed. ReadWriteOncePod
                              prevents a second pod from mounting the volume, if the StorageClass supports that mode.
                              ReadWriteOnce by default.
                            enum:
                            - ReadWriteOnce
                            - ReadWriteOncePod
                            type: string
                          size:
                            default: 20Gi
                            description: >-
                              The size of the volume, such as 20Gi. An existing smaller volume grows to this
                              size, and a larger volume keeps its size. 20Gi by default.
                            maxLength: 24
                            type: string
                            x-kubernetes-validations:
                            - message: >-
                                a size must be more than 0, with a suffix such as Ki, Mi, Gi or Ti, for example
                                "20Gi"
                              rule: isQuantity(self) && quantity(self).isGreaterThan(quantity('0'))
                          storageClassName:
                            description: >-
                              The StorageClass of the volume. It cannot be changed. The default class of the
                              Kubernetes cluster by default.
                            maxLength: 253
                            type: string
                            x-kubernetes-validations:
                            - message: a class is a-z, 0-9, - and ., beginning and ending with a letter or digit
                              rule: self == '' || self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                        type: object
                      retention:
                        default:
                          whenDeleted: Retain
                          whenRemoved: Retain
                        description: Whether the volumes outlive this object.
                        properties:
                          whenDeleted:
                            default: Retain
                            description: >-
                              What happens to the volumes and the genesis when this object is deleted. Retain
                              keeps them, so that a new object of the same name continues the ledger. Delete
                              deletes them. Retain by default.
                            enum:
                            - Retain
                            - Delete
                            type: string
                          whenRemoved:
                            default: Retain
                            description: >-
                              What happens to a validator's volume after you have removed the validator from
                              spec.validators, and the federation has voted it out. Delete works only with the
                              value rbac.deleteVolumeClaims in the operator's chart. Retain by default.
                            enum:
                            - Retain
                            - Delete
                            type: string
                        type: object
                    type: object
                  store:
                    default:
                      type: Embedded
                    description: >-
                      Where the validators store blocks and state. After a change, each validator
                      copies its blocks to the new store, and goes on voting meanwhile.
                    properties:
                      type:
                        default: Embedded
                        description: >-
                          With Embedded, each validator stores the ledger on its volume. With TiKV, it
                          stores the ledger in the cluster that spec.tikv describes. Embedded by default.
                        enum:
                        - Embedded
                        - TiKV
                        type: string
                    type: object
                  suspend:
                    default: false
                    description: >-
                      True stops all pods, and keeps all volumes. A pod whose claim is being deleted
                      keeps running. While paused is true, this field has no effect. False by default.
                    type: boolean
                  tikv:
                    description: >-
                      The TiKV cluster. Set this field if order.type or store.type is TiKV, and only
                      then.
                    properties:
                      cacheSize:
                        description: >-
                          The size of the cache of indexes on each validator's volume, such as 5Gi. The
                          validator reads the other indexes from TiKV. By default the cache is a quarter of
                          the volume. But a store that began without indexes in TiKV keeps all indexes on
                          the volume until you set this field.
                        maxLength: 24
                        type: string
                        x-kubernetes-validations:
                        - message: a cache must have 1Mi to 64Ti, for example "5Gi"
                          rule: >-
                            isQuantity(self) && !quantity(self).isLessThan(quantity('1Mi')) &&
                            !quantity(self).isGreaterThan(quantity('64Ti'))
                      keyPrefix:
                        description: "The prefix of all keys that this ledger writes to TiKV: 1 to 63 lower-case letters, digits and hyphens. Each ledger needs its own prefix, and the prefix cannot be changed. With managed, the name of this object by default."
                        maxLength: 63
                        type: string
                        x-kubernetes-validations:
                        - message: >-
                            a key prefix must be 1 to 63 of a-z, 0-9 and -, without - at either end, for
                            example "demo"
                          rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
                        - message: "keyPrefix is immutable: the ledger's data has this prefix"
                          rule: self == oldSelf
                      keyspace:
                        description: "The name of an existing keyspace in TiKV: 1 to 64 letters, digits, hyphens and underscores. A TiKV with storage.api-version = 2 needs a keyspace. This field cannot be added, changed or removed later. None by default."
                        maxLength: 64
                        type: string
                        x-kubernetes-validations:
                        - message: a keyspace must be 1 to 64 letters, digits, - and _, for example "ledgers"
                          rule: self.matches('^[-A-Za-z0-9_]+$')
                      managed:
                        description: >-
                          Lets the operator run a TiKV cluster for this ledger. The value {} gives a
                          cluster with the default settings. See docs/guides/tikv.md. None by default.
                        properties:
                          nodeSelector:
                            additionalProperties:
                              maxLength: 63
                              type: string
                            default: {}
                            description: >-
                              Labels that the Kubernetes node of a PD or a store must have. spec.nodeSelector
                              by default.
                            maxProperties: 32
                            type: object
                          pd:
                            default: {}
                            description: >-
                              The three placement drivers (PDs), the servers that know which store has which
                              data. By default each PD has a volume of 2Gi, and requests 100m of CPU and 256Mi
                              of memory.
                            properties:
                              image:
                                description: >-
                                  The servers' image, with its tag. Without this field, existing servers keep
                                  their image, and a new TiKV gets PingCAP's v8.5.7.
                                maxLength: 455
                                minLength: 1
                                type: string
                              resources:
                                description: >-
                                  CPU and memory of each server. The value replaces the default requests and
                                  limits as a whole.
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
                              storage:
                                description: The volume of each server.
                                properties:
                                  size:
                                    description: >-
                                      The size of the volume, such as 100Gi. An existing smaller volume grows to this
                                      size, and no volume ever shrinks.
                                    maxLength: 24
                                    type: string
                                    x-kubernetes-validations:
                                    - message: >-
                                        a size must be more than 0, with a suffix such as Ki, Mi, Gi or Ti, for example
                                        "20Gi"
                                      rule: isQuantity(self) && quantity(self).isGreaterThan(quantity('0'))
                                  storageClassName:
                                    description: The StorageClass of new volumes. That of spec.storage.data by default.
                                    maxLength: 253
                                    type: string
                                    x-kubernetes-validations:
                                    - message: a class is a-z, 0-9, - and ., beginning and ending with a letter or digit
                                      rule: self == '' || self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                                required:
                                - size
                                type: object
                            type: object
                          restartedAt:
                            description: >-
                              Change this text, for example to the present time, to restart the PDs and the
                              stores, one at a time. None by default.
                            maxLength: 64
                            type: string
                          stores:
                            default: {}
                            description: >-
                              The stores, the servers that hold the data. Each key is on three stores. By
                              default each store has a volume of 20Gi, requests 250m of CPU and 1Gi of memory, and
                              may use 2Gi.
                            properties:
                              config:
                                description: >-
                                  Further settings in TOML, such as "log.level = 'warn'", which are merged over
                                  the operator's tikv.toml. You cannot change the section security. None by default.
                                maxLength: 16384
                                type: string
                              image:
                                description: >-
                                  The servers' image, with its tag. Without this field, existing servers keep
                                  their image, and a new TiKV gets PingCAP's v8.5.7.
                                maxLength: 455
                                minLength: 1
                                type: string
                              replicas:
                                description: "The number of stores: 3 to 64. A lower number does not remove a store that already has a volume. 3 by default."
                                maximum: 64
                                minimum: 3
                                type: integer
                              resources:
                                description: >-
                                  CPU and memory of each server. The value replaces the default requests and
                                  limits as a whole.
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
                              storage:
                                description: The volume of each server.
                                properties:
                                  size:
                                    description: >-
                                      The size of the volume, such as 100Gi. An existing smaller volume grows to this
                                      size, and no volume ever shrinks.
                                    maxLength: 24
                                    type: string
                                    x-kubernetes-validations:
                                    - message: >-
                                        a size must be more than 0, with a suffix such as Ki, Mi, Gi or Ti, for example
                                        "20Gi"
                                      rule: isQuantity(self) && quantity(self).isGreaterThan(quantity('0'))
                                  storageClassName:
                                    description: The StorageClass of new volumes. That of spec.storage.data by default.
                                    maxLength: 253
                                    type: string
                                    x-kubernetes-validations:
                                    - message: a class is a-z, 0-9, - and ., beginning and ending with a letter or digit
                                      rule: self == '' || self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                                required:
                                - size
                                type: object
                            type: object
                          tolerations:
                            description: Taints that the PDs and the stores tolerate. spec.tolerations by default.
                            items:
                              description: >-
                                The pod this Toleration is attached to tolerates any taint that matches the
                                triple <key,value,effect> using the matching operator <operator>.
                              properties:
                                effect:
                                  description: >-
                                    Effect indicates the taint effect to match. Empty means match all taint
                                    effects. When specified, allowed values are NoSchedule, PreferNoSchedule and NoExecute.
                                  maxLength: 1024
                                  type: string
                                key:
                                  description: >-
                                    Key is the taint key that the toleration applies to. Empty means match all
                                    taint keys. If the key is empty, operator must be Exists; this combination means to
                                    match all values and all keys.
                                  maxLength: 1024
                                  type: string
                                operator:
                                  description: >-
                                    Operator represents a key's relationship to the value. Valid operators are
                                    Exists and Equal. Defaults to Equal. Exists is equivalent to wildcard for value, so
                                    that a pod can tolerate all taints of a particular category.
                                  maxLength: 1024
                                  type: string
                                tolerationSeconds:
                                  description: >-
                                    TolerationSeconds represents the period of time the toleration (which must be
                                    of effect NoExecute, otherwise this field is ignored) tolerates the taint. By
                                    default, it is not set, which means tolerate the taint forever (do not evict). Zero
                                    and negative values will be treated as 0 (evict immediately) by the system.
                                  format: int64
                                  type: integer
                                value:
                                  description: >-
                                    Value is the taint value the toleration matches to. If the operator is Exists,
                                    the value should be empty, otherwise just a regular string.
                                  maxLength: 1024
                                  type: string
                              type: object
                            maxItems: 32
                            type: array
                            x-kubernetes-list-type: atomic
                        type: object
                      pdEndpoints:
                        description: >-
                          For a TiKV that you run yourself, 1 to 16 addresses of its placement drivers
                          (PDs) as host:port, such as pd-0.pd:2379. One address is enough to find the other
                          PDs. None by default.
                        items:
                          maxLength: 261
                          type: string
                        maxItems: 16
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: set
                        x-kubernetes-validations:
                        - message: an endpoint of PD must be host:port, for example "pd-0.pd:2379"
                          rule: >-
                            self.all(e,
                            e.matches('^([A-Za-z0-9]([-A-Za-z0-9._]*[A-Za-z0-9])?|\\[[0-9A-Fa-f:.]+\\]):([1-9][0-9]{0,3}|[1-5][0-9]{4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5])$'))
                      plaintext:
                        default: false
                        description: >-
                          True connects to TiKV without TLS. Anyone on the network between the validators
                          and TiKV can then read and change the data. False by default.
                        type: boolean
                      tls:
                        description: TLS for connections to PD and TiKV.
                        properties:
                          secretName:
                            description: A Secret of type kubernetes.io/tls with ca.crt, tls.crt and tls.key.
                            maxLength: 253
                            minLength: 1
                            type: string
                            x-kubernetes-validations:
                            - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                              rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                        required:
                        - secretName
                        type: object
                    type: object
                    x-kubernetes-validations:
                    - message: "set exactly one of tls and plaintext: true; plaintext is for networks that you trust"
                      rule: "!has(self.pdEndpoints) || has(self.managed) || has(self.tls) != self.plaintext"
                    - message: "keyspace is immutable, because it says where the ledger's data is: restore a backup into another object instead"
                      rule: >-
                        has(self.keyspace) == has(oldSelf.keyspace) && (!has(self.keyspace) ||
                        self.keyspace == oldSelf.keyspace)
                    - message: "set either managed: {}, with its braces and without pdEndpoints, keyspace, tls and plaintext, or the pdEndpoints and keyPrefix of an existing TiKV"
                      rule: "has(self.managed) ? !has(self.pdEndpoints) && !has(self.tls) && !has(self.keyspace) && !self.plaintext : has(self.pdEndpoints) && has(self.keyPrefix)"
                    - message: "managed and keyPrefix cannot be added or removed, because they say where the ledger's data is: remove tikv first, and wait until status.store is Embedded"
                      rule: >-
                        has(self.managed) == has(oldSelf.managed) && has(self.keyPrefix) ==
                        has(oldSelf.keyPrefix)
                  tolerations:
                    description: Taints that the validators tolerate. None by default.
                    items:
                      description: >-
                        The pod this Toleration is attached to tolerates any taint that matches the
                        triple <key,value,effect> using the matching operator <operator>.
                      properties:
                        effect:
                          description: >-
                            Effect indicates the taint effect to match. Empty means match all taint
                            effects. When specified, allowed values are NoSchedule, PreferNoSchedule and NoExecute.
                          maxLength: 1024
                          type: string
                        key:
                          description: >-
                            Key is the taint key that the toleration applies to. Empty means match all
                            taint keys. If the key is empty, operator must be Exists; this combination means to
                            match all values and all keys.
                          maxLength: 1024
                          type: string
                        operator:
                          description: >-
                            Operator represents a key's relationship to the value. Valid operators are
                            Exists and Equal. Defaults to Equal. Exists is equivalent to wildcard for value, so
                            that a pod can tolerate all taints of a particular category.
                          maxLength: 1024
                          type: string
                        tolerationSeconds:
                          description: >-
                            TolerationSeconds represents the period of time the toleration (which must be
                            of effect NoExecute, otherwise this field is ignored) tolerates the taint. By
                            default, it is not set, which means tolerate the taint forever (do not evict). Zero
                            and negative values will be treated as 0 (evict immediately) by the system.
                          format: int64
                          type: integer
                        value:
                          description: >-
                            Value is the taint value the toleration matches to. If the operator is Exists,
                            the value should be empty, otherwise just a regular string.
                          maxLength: 1024
                          type: string
                      type: object
                    maxItems: 32
                    type: array
                    x-kubernetes-list-type: atomic
                  update:
                    default:
                      maxLagBlocks: 3
                      strategy: RollingUpdate
                      timeoutSeconds: 600
                    description: >-
                      How the operator applies changes that need a restart, such as a new image or
                      configuration. It restarts one validator at a time.
                    properties:
                      maxLagBlocks:
                        default: 3
                        description: "How many blocks a validator may be behind the highest block, and still count as up to date: 1 to 100000. 3 by default."
                        maximum: 100000
                        minimum: 1
                        type: integer
                      strategy:
                        default: RollingUpdate
                        description: >-
                          When the validators are updated. With RollingUpdate, the operator begins at
                          once. With Supervised, it waits until the annotation cairndb.io/approve-update has
                          the generation of this object, which "kubectl cairn approve" sets. With OnDelete,
                          a validator is updated when you delete its pod. RollingUpdate by default.
                        enum:
                        - RollingUpdate
                        - Supervised
                        - OnDelete
                        type: string
                      timeoutSeconds:
                        default: 600
                        description: >-
                          If an updated validator is not ready after this many seconds, the update halts.
                          The range is 30 to 86400. 600 by default.
                        maximum: 86400
                        minimum: 30
                        type: integer
                    type: object
                  validators:
                    default: []
                    description: "The validators that this object runs: 1 to 31, each with a unique name. A federation needs at least four validators to tolerate a faulty validator. Leave the list out if this object runs only observers."
                    items:
                      description: A validator that this object runs.
                      properties:
                        endpoint:
                          description: >-
                            The host:port at which the validators of other organisations reach this
                            validator's mesh port. The validator announces this address to them, also after a
                            change. By default it is the address of the load balancer of meshService, or else of
                            the validator's Service inside the Kubernetes cluster.
                          maxLength: 261
                          type: string
                          x-kubernetes-validations:
                          - message: >-
                              an endpoint must be host:port, for example "bob.example:9987" or
                              "[2001:db8::1]:9987"
                            rule: >-
                              self.matches('^([A-Za-z0-9]([-A-Za-z0-9._]*[A-Za-z0-9])?|\\[[0-9A-Fa-f:.]+\\]):([1-9][0-9]{0,3}|[1-5][0-9]{4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5])$')
                        image:
                          description: An image for only this validator. spec.image by default.
                          properties:
                            digest:
                              description: "The image's digest: the prefix sha256: and 64 hexadecimal digits."
                              maxLength: 71
                              type: string
                              x-kubernetes-validations:
                              - message: "a digest is sha256: and 64 of 0-9 and a-f"
                                rule: self.matches('^sha256:[0-9a-f]{64}$')
                            pullPolicy:
                              description: "When the image is pulled: IfNotPresent, Always or Never. IfNotPresent by default."
                              enum:
                              - IfNotPresent
                              - Always
                              - Never
                              type: string
                            pullSecrets:
                              description: Names of Secrets with the registry's credentials. None by default.
                              items:
                                maxLength: 253
                                type: string
                              maxItems: 16
                              type: array
                              x-kubernetes-list-type: set
                              x-kubernetes-validations:
                              - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                                rule: self.all(n, n.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$'))
                            repository:
                              description: The image's registry and name, such as registry.example/cairn.
                              maxLength: 255
                              type: string
                              x-kubernetes-validations:
                              - message: >-
                                  a repository must be registry and name without tag or digest, for example
                                  "registry.example/cairn"
                                rule: >-
                                  self.matches('^([A-Za-z0-9]([-A-Za-z0-9.]*[A-Za-z0-9])?(:[0-9]{1,5})?/)?[a-z0-9]([-a-z0-9._/]*[a-z0-9])?$')
                            tag:
                              description: The image's tag. If digest is set too, container runtimes ignore the tag.
                              maxLength: 128
                              type: string
                              x-kubernetes-validations:
                              - message: >-
                                  a tag must be 1 to 128 letters, digits, _, . and -, and begin with a letter,
                                  digit or _, for example "0.1.0"
                                rule: self.matches('^[A-Za-z0-9_][-A-Za-z0-9_.]*$')
                          type: object
                        memberKeySecret:
                          description: >-
                            A Secret with the validator's private member key. Without this field,
                            spec.memberKeys decides where the key is. If you name another key, the validator restarts,
                            and votes again when the other validators have elected that key.
                          properties:
                            key:
                              description: The key in the Secret.
                              maxLength: 253
                              minLength: 1
                              type: string
                              x-kubernetes-validations:
                              - message: a key must be letters, digits, -, _ and ., for example "genesis.json"
                                rule: self.matches('^[-._a-zA-Z0-9]+$')
                            name:
                              description: The name of the Secret.
                              maxLength: 253
                              minLength: 1
                              type: string
                              x-kubernetes-validations:
                              - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                                rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                          required:
                          - key
                          - name
                          type: object
                        memberKeySigner:
                          description: >-
                            A container that signs for the validator with a member key in a KMS or HSM.
                            memberKeySecret must then hold a signer file, which names the public key and the
                            signer's socket. See docs/guides/access.md. None by default.
                          properties:
                            command:
                              description: The signer's program and arguments. Those of the image by default.
                              items:
                                maxLength: 4096
                                type: string
                              maxItems: 64
                              type: array
                              x-kubernetes-list-type: atomic
                            egressPorts:
                              default:
                              - 443
                              description: >-
                                The TCP ports of the KMS or HSM, which the NetworkPolicies open for the
                                validators. 443 by default.
                              items:
                                maximum: 65535
                                minimum: 1
                                type: integer
                              maxItems: 16
                              type: array
                              x-kubernetes-list-type: atomic
                            envSecret:
                              description: >-
                                A Secret whose keys become the signer's environment variables, for example for
                                a PIN. None by default.
                              maxLength: 253
                              minLength: 1
                              type: string
                              x-kubernetes-validations:
                              - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                                rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                            filesSecret:
                              description: >-
                                A Secret whose keys become files in the signer's folder /etc/cairn-signer. None
                                by default.
                              maxLength: 253
                              minLength: 1
                              type: string
                              x-kubernetes-validations:
                              - message: a name is a-z, 0-9, - and ., beginning and ending with a letter or digit
                                rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                            image:
                              description: >-
                                The signer's image, with a tag or a digest. The container runs as the
                                validator's user. It can write only to /tmp, and to /run/cairn-signer, where it must
                                create its socket.
                              maxLength: 512
                              minLength: 1
                              type: string
                            resources:
                              description: CPU and memory of the signer's container. None requested by default.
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
                            serviceAccountAnnotations:
                              additionalProperties:
                                maxLength: 16384
                                type: string
                              description: >-
                                Annotations of the validator's ServiceAccount, for a workload identity. None by
                                default.
                              maxProperties: 64
                              type: object
                              x-kubernetes-validations:
                              - message: >-
                                  keys that begin with cairndb.io/ or app.kubernetes.io/ are reserved for the
                                  operator
                                rule: self.all(k, !k.startsWith('cairndb.io/') && !k.startsWith('app.kubernetes.io/'))
                          required:
                          - image
                          type: object
                        meshService:
                          description: >-
                            A Service through which other organisations reach the validator's mesh port,
                            the port for connections between nodes. If the Service has a load balancer,
                            status.members shows its address. None by default.
                          properties:
                            annotations:
                              additionalProperties:
                                maxLength: 16384
                                type: string
                              description: >-
                                Annotations of the Service, such as those for a cloud's load balancer. None by
                                default.
                              maxProperties: 64
                              type: object
                              x-kubernetes-validations:
                              - message: >-
                                  keys that begin with cairndb.io/ or app.kubernetes.io/ are reserved for the
                                  operator
                                rule: self.all(k, !k.startsWith('cairndb.io/') && !k.startsWith('app.kubernetes.io/'))
                            externalTrafficPolicy:
                              description: >-
                                How a Service of the type NodePort or LoadBalancer forwards connections from
                                outside. With Local, only Kubernetes nodes that run one of its pods forward them,
                                and the pod sees the addresses of the clients. Cluster by default.
                              enum:
                              - Cluster
                              - Local
                              type: string
                            ipFamilyPolicy:
                              description: >-
                                Whether the Service has IPv4 and IPv6 addresses, or only one kind. The value in
                                api.service also applies to the ledger's other Services, unless they have their
                                own value. That of Kubernetes by default.
                              enum:
                              - SingleStack
                              - PreferDualStack
                              - RequireDualStack
                              type: string
                            loadBalancerClass:
                              description: >-
                                The loadBalancerClass of the Service, which chooses the implementation of the
                                load balancer. The platform's own by default.
                              maxLength: 253
                              type: string
                            loadBalancerSourceRanges:
                              description: Networks that may use the load balancer, as in 203.0.113.0/24. All by default.
                              items:
                                maxLength: 64
                                type: string
                              maxItems: 64
                              type: array
                              x-kubernetes-list-type: set
                            type:
                              default: ClusterIP
                              description: The type of the Service. ClusterIP by default.
                              enum:
                              - ClusterIP
                              - NodePort
                              - LoadBalancer
                              type: string
                          type: object
                        name:
                          description: "The validator's name in the federation: a DNS label of at most 20 characters. It cannot be changed."
                          maxLength: 20
                          type: string
                          x-kubernetes-validations:
                          - message: >-
                              a validator's name must be 1 to 20 of a-z, 0-9 and -, without - at either end
                              (a DNS label), for example "alice"
                            rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
                          - message: "api and genesis are taken by the cluster's own Service and ConfigMap: choose another name"
                            rule: "!(self in ['api', 'genesis'])"
                        nodeSelector:
                          additionalProperties:
                            maxLength: 63
                            type: string
                          description: >-
                            Labels that the Kubernetes node of this validator must have. spec.nodeSelector
                            by default.
                          maxProperties: 32
                          type: object
                        power:
                          default: 1
                          description: The validator's voting power, at least 1. 1 by default.
                          maximum: 4294967295
                          minimum: 1
                          type: integer
                        resources:
                          description: >-
                            CPU and memory of this validator. The value replaces spec.resources as a whole,
                            including the limits. spec.resources by default.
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
                        storage:
                          description: The volume of this validator. spec.storage.data by default.
                          properties:
                            accessMode:
                              default: ReadWriteOnce
                              description: >-
                                The access mode of the volume, which cannot be changed. ReadWriteOncePod
                                prevents a second pod from mounting the volume, if the StorageClass supports that mode.
                                ReadWriteOnce by default.
                              enum:
                              - ReadWriteOnce
                              - ReadWriteOncePod
                              type: string
                            size:
                              default: 20Gi
                              description: >-
                                The size of the volume, such as 20Gi. An existing smaller volume grows to this
                                size, and a larger volume keeps its size. 20Gi by default.
                              maxLength: 24
                              type: string
                              x-kubernetes-validations:
                              - message: >-
                                  a size must be more than 0, with a suffix such as Ki, Mi, Gi or Ti, for example
                                  "20Gi"
                                rule: isQuantity(self) && quantity(self).isGreaterThan(quantity('0'))
                            storageClassName:
                              description: >-
                                The StorageClass of the volume. It cannot be changed. The default class of the
                                Kubernetes cluster by default.
                              maxLength: 253
                              type: string
                              x-kubernetes-validations:
                              - message: a class is a-z, 0-9, - and ., beginning and ending with a letter or digit
                                rule: self == '' || self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                          type: object
                        tolerations:
                          description: Taints that this validator tolerates. spec.tolerations by default.
                          items:
                            description: >-
                              The pod this Toleration is attached to tolerates any taint that matches the
                              triple <key,value,effect> using the matching operator <operator>.
                            properties:
                              effect:
                                description: >-
                                  Effect indicates the taint effect to match. Empty means match all taint
                                  effects. When specified, allowed values are NoSchedule, PreferNoSchedule and NoExecute.
                                maxLength: 1024
                                type: string
                              key:
                                description: >-
                                  Key is the taint key that the toleration applies to. Empty means match all
                                  taint keys. If the key is empty, operator must be Exists; this combination means to
                                  match all values and all keys.
                                maxLength: 1024
                                type: string
                              operator:
                                description: >-
                                  Operator represents a key's relationship to the value. Valid operators are
                                  Exists and Equal. Defaults to Equal. Exists is equivalent to wildcard for value, so
                                  that a pod can tolerate all taints of a particular category.
                                maxLength: 1024
                                type: string
                              tolerationSeconds:
                                description: >-
                                  TolerationSeconds represents the period of time the toleration (which must be
                                  of effect NoExecute, otherwise this field is ignored) tolerates the taint. By
                                  default, it is not set, which means tolerate the taint forever (do not evict). Zero
                                  and negative values will be treated as 0 (evict immediately) by the system.
                                format: int64
                                type: integer
                              value:
                                description: >-
                                  Value is the taint value the toleration matches to. If the operator is Exists,
                                  the value should be empty, otherwise just a regular string.
                                maxLength: 1024
                                type: string
                            type: object
                          maxItems: 32
                          type: array
                          x-kubernetes-list-type: atomic
                      required:
                      - name
                      type: object
                      x-kubernetes-validations:
                      - message: "memberKeySigner needs a signer file: name its Secret in memberKeySecret"
                        rule: "!has(self.memberKeySigner) || has(self.memberKeySecret)"
                    maxItems: 31
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                    x-kubernetes-validations:
                    - message: "duplicate memberKeySecret: each validator needs its own member key"
                      rule: >-
                        self.all(v, !has(v.memberKeySecret) || self.exists_one(w,
                        has(w.memberKeySecret) && w.memberKeySecret == v.memberKeySecret))
                    - message: "a validator NAME with a meshService needs the name NAME-mesh for it: no other validator may have that name"
                      rule: self.all(v, !has(v.meshService) || !self.exists(w, w.name == v.name + '-mesh'))
                type: object
                x-kubernetes-validations:
                - fieldPath: .tikv
                  message: "order.type or store.type is TiKV, but tikv is missing: set its pdEndpoints and keyPrefix, or tikv: {managed: {}}"
                  rule: has(self.tikv) || (self.order.type != 'TiKV' && self.store.type != 'TiKV')
                - fieldPath: .tikv
                  message: "tikv is used by nothing: set order.type or store.type to TiKV, or remove tikv"
                  rule: "!has(self.tikv) || self.order.type == 'TiKV' || self.store.type == 'TiKV'"
                - fieldPath: .tikv
                  message: >-
                    the name of a validator must not begin with tikv-, because TiKV's objects have
                    that name
                  rule: "!has(self.tikv) || !has(self.tikv.managed) || !self.validators.exists(v, v.name.startsWith('tikv-'))"
                - fieldPath: .tikv.cacheSize
                  message: "cacheSize is used by nothing: set store.type to TiKV, or remove cacheSize"
                  rule: "!has(self.tikv) || !has(self.tikv.cacheSize) || self.store.type == 'TiKV'"
                - fieldPath: .tikv.cacheSize
                  message: >-
                    cacheSize must be less than the size of each validator's volume; a quarter of
                    it is usual
                  rule: "!has(self.tikv) || !has(self.tikv.cacheSize) || !isQuantity(self.tikv.cacheSize) || self.validators.all(v, quantity(self.tikv.cacheSize).isLessThan(quantity((has(v.storage) ? v.storage.size : self.storage.data.size))))"
                - fieldPath: .federation.members
                  message: "duplicate name: spec.federation.members must not contain validators of spec.validators"
                  rule: "!has(self.federation) || !has(self.federation.members) || self.federation.members.all(m, !self.validators.exists(v, v.name == m.name))"
                - fieldPath: .federation.members
                  message: "spec.validators and spec.federation.members: at most 128 together"
                  rule: "!has(self.federation) || !has(self.federation.members) || self.validators.size() + self.federation.members.size() <= 128"
                - fieldPath: .fencedValidators
                  message: each must be the name of one of spec.validators
                  rule: "!has(self.fencedValidators) || self.fencedValidators.all(f, self.validators.exists(v, v.name == f))"
                - fieldPath: .validators
                  message: "a backup has no keys: give each validator its earlier member key in memberKeySecret, or apply the saved Secrets and set memberKeys: Secrets"
                  rule: "!has(self.bootstrap.restore) || !has(self.memberKeys) || self.memberKeys == 'Secrets' || self.validators.exists(v, has(v.memberKeySecret))"
                - message: each of retention.except must be the name of one of spec.validators
                  rule: "!has(self.retention) || !has(self.retention.except) || self.retention.except.all(e, self.validators.exists(v, v.name == e))"
                - message: "links need validators that vote for them: remove links"
                  rule: "!has(self.links) || self.validators.size() > 0"
                - fieldPath: .validators
                  message: >-
                    name at least one validator; an object of observers only needs observers.peers
                    and bootstrap.genesisRef
                  rule: >-
                    self.validators.size() > 0 || (has(self.observers) && has(self.observers.peers)
                    && self.observers.peers.size() > 0 && has(self.bootstrap.genesisRef))
                - fieldPath: .validators
                  message: "an object with validators keeps at least one, and one of observers only gets none: create another object"
                  rule: (self.validators.size() > 0) == (oldSelf.validators.size() > 0)
                - message: "federation, admittedObservers, tikv and chain.protocol need validators: remove them"
                  rule: >-
                    self.validators.size() > 0 || !(has(self.federation) ||
                    has(self.admittedObservers) || has(self.tikv) || has(self.chain.protocol))
                - fieldPath: .observers
                  message: >-
                    the name of a validator must not begin with observers, because the observers'
                    objects have that name
                  rule: "!has(self.observers) || !self.validators.exists(v, v.name.startsWith('observers'))"
                - fieldPath: .observers.keySecret
                  message: "this is a validator's member key: make another for the observers with cairn key new"
                  rule: "!has(self.observers) || !has(self.observers.keySecret) || !self.validators.exists(v, has(v.memberKeySecret) && v.memberKeySecret.name == self.observers.keySecret.name && v.memberKeySecret.key == self.observers.keySecret.key)"
                - fieldPath: .gateway
                  message: "the gateway's objects have the names of a validator gateway or gateway-…: rename the validator"
                  rule: "!has(self.gateway) || !self.validators.exists(v, v.name == 'gateway' || v.name.startsWith('gateway-'))"
                - fieldPath: .storage
                  message: "storageClassName is immutable for validators that exist: their volumes cannot be moved; only new validators can have another class"
                  rule: "oldSelf.validators.all(o, self.validators.all(v, v.name != o.name || (has(v.storage) ? (has(v.storage.storageClassName) ? v.storage.storageClassName : '(default)') : (has(self.storage.data.storageClassName) ? self.storage.data.storageClassName : '(default)')) == (has(o.storage) ? (has(o.storage.storageClassName) ? o.storage.storageClassName : '(default)') : (has(oldSelf.storage.data.storageClassName) ? oldSelf.storage.data.storageClassName : '(default)'))))"
                - fieldPath: .storage
                  message: "accessMode is immutable for validators that exist: their volumes keep it; only new validators can have another mode"
                  rule: "oldSelf.validators.all(o, self.validators.all(v, v.name != o.name || (has(v.storage) ? v.storage.accessMode : self.storage.data.accessMode) == (has(o.storage) ? o.storage.accessMode : oldSelf.storage.data.accessMode)))"
                - message: "each shard needs a place of its own: set spec.backupSchedule instead of spec.template.backupSchedule"
                  rule: "!has(self.backupSchedule)"
                - message: "a gateway serves one ledger, and no shards: remove gateway"
                  rule: "!has(self.gateway)"
                - message: shards need validators
                  rule: self.validators.size() > 0
                - message: "shards need protocol 3: remove chain.protocol"
                  rule: "!has(self.chain.protocol) || self.chain.protocol >= 3"
                - message: "chain.chainId, validators[].endpoint, federation.members and links.ledgers differ between shards: set them in overrides"
                  rule: "!has(self.chain.chainId) && self.validators.all(v, !has(v.endpoint)) && (!has(self.federation) || !has(self.federation.members) || self.federation.members.size() == 0) && (!has(self.links) || !has(self.links.ledgers))"
                - message: "with api.keysSecret the shards need a key to read each other: name a Secret with the key shards in links.keysSecretName"
                  rule: "!has(self.api.keysSecret) || (has(self.links) && has(self.links.keysSecretName))"
                - message: "the shards verify each other's certificates: set api.tls.caBundle, or api.tls.dnsNames for a public certificate"
                  rule: "!has(self.api.tls) || has(self.api.tls.caBundle) || has(self.api.tls.dnsNames)"
                - message: "each shard needs a host name of its own: set api.gateway.hostnames"
                  rule: "!has(self.api.gateway) || (has(self.api.gateway.hostnames) && self.api.gateway.hostnames.size() > 0)"
            required:
            - shards
            - template
            type: object
            x-kubernetes-validations:
            - message: keyedShards is at most shards
              rule: "!has(self.keyedShards) || self.keyedShards <= self.shards"
            - message: "a backup lacks the list of shards: set keyedShards to keyed_shards of the clients' list"
              rule: "!has(self.template.bootstrap.restore) || has(self.keyedShards)"
            - message: "overrides name a shard that does not exist: the first has the number 0"
              rule: "!has(self.overrides) || self.overrides.all(o, o.shard < self.shards)"
          status:
            default:
              observedGeneration: -1
            description: The state of the shards.
            properties:
              conditions:
                description: The conditions Ready, Reconciling, Stalled and Restorable.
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
              initialShards:
                description: >-
                  The number of shards that this object began with. Only those shards are
                  restored from template.bootstrap.restore.
                minimum: 0
                type: integer
              keyedShards:
                description: >-
                  The value of keyed_shards in the list of shards that clients read; see
                  spec.keyedShards.
                minimum: 0
                type: integer
              observedGeneration:
                description: >-
                  The generation of the spec that this status describes; -1 until the operator
                  has seen the object.
                format: int64
                type: integer
              ownsVolumes:
                description: >-
                  Whether the shards' volumes would be deleted with this object. After you change
                  the template's storage.retention.whenDeleted to Retain, this field stays true
                  until the change has reached all shards.
                type: boolean
              publishedShards:
                default: 0
                description: Number of shards in the list of shards that clients read.
                minimum: 0
                type: integer
              shards:
                description: The shards, in their order.
                items:
                  description: A shard.
                  properties:
                    chainId:
                      description: The shard's chain id, which never changes.
                      type: string
                    cluster:
                      description: The name of the shard's BlockchainCluster.
                      type: string
                    name:
                      description: The shard's name for clients, such as shard-0.
                      type: string
                    reason:
                      description: Ready, or the reason why the shard is not ready.
                      type: string
                  required:
                  - cluster
                  - name
                  - reason
                  type: object
                type: array
                x-kubernetes-list-type: atomic
            type: object
        required:
        - spec
        title: ShardedLedger
        type: object
        x-kubernetes-validations:
        - message: "metadata.name: 1 to 27 of a-z, 0-9 and -, beginning with a letter and not ending with -, because names of Services begin with it"
          rule: self.metadata.name.matches('^[a-z]([-a-z0-9]{0,25}[a-z0-9])?$')
        - message: "spec.template.bootstrap.restore has to stay until the restored shards are published: wait for the condition Ready"
          rule: >-
            has(self.spec.template.bootstrap.restore) ||
            !has(oldSelf.spec.template.bootstrap.restore) || (has(oldSelf.status) && has(oldSelf.status.initialShards) &&
            oldSelf.status.publishedShards >= oldSelf.status.initialShards)
    served: true
    storage: true
    subresources:
      status: {}
