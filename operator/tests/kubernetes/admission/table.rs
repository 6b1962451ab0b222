//! Tests every rule of the CRD (`operator/src/crd/rules.rs`), and the limits of the schema.

use kube::api::{Patch, PatchParams, PostParams};
use serde_json::json;

use super::*;

const KEY: &str = "4zvwRjXUKGfvwnParsHAS3HuSVzV5cA4McphgmoCtajS";
const OTHER: &str = "6ASf5EcmmEHTgDJ4X4ZT5vT6iHVJBXPg5AN5YoTCpGWt";
const THIRD: &str = "8pM1DN3RiT8vbom5u1sNryaNT1nyL8CTTW3b5PwWXRBH";
const FOURTH: &str = "Gjbb1G1z5Wz9vGq5vEHZS5M8AzrR3A8UhXFQ2mVFzCcH";

/// The reason (C1 to C15 refer to the list of invalid specs), a valid and an invalid spec, and a
/// part of the error message.
type Row<'a> = (&'a str, &'a str, &'a str, &'a str);

#[rustfmt::skip]
const VALIDATORS: &[Row<'static>] = &[
    ("C1: a cluster has validators",            "{}", "validators: []", "at least one validator"),
    ("the list is there",                   "{}", "validators: null", "spec.validators: "),
    ("C2: names are unique",                    "validators: [{name: a}, {name: b}]", "validators: [{name: a}, {name: a}]", "uplicate"),
    ("C8: names are labels: no capitals",       "validators: [{name: a-1}]", "validators: [{name: Alice}]", "without - at either end"),
    ("names are labels: no dots",           "validators: [{name: 1a}]", "validators: [{name: a.b}]", "for example \"alice\""),
    ("names are labels: no dash at an end", "validators: [{name: a-b}]", "validators: [{name: a-}]", "a DNS label"),
    ("C8: names are ASCII",                     "validators: [{name: zoe}]", "validators: [{name: zoë}]", "a DNS label"),
    ("names are not empty",                 "validators: [{name: a}]", "validators: [{name: ''}]", "a DNS label"),
    ("C8: names are short: pods have them",     "validators: [{name: abcdefghijklmnopqrst}]", "validators: [{name: abcdefghijklmnopqrstu}]", "Too long: may not be more than 20"),
    ("a name is not the client Service's",  "validators: [{name: apis}]", "validators: [{name: api}]", "taken by the cluster's own"),
    ("a name is not the genesis's",         "validators: [{name: genesis-1}]", "validators: [{name: genesis}]", "taken by the cluster's own"),
    ("power is at least 1",                 "validators: [{name: a, power: 1}]", "validators: [{name: a, power: 0}]", "greater than or equal to 1"),
    ("power is a number",                   "validators: [{name: a, power: 4000000000}]", "validators: [{name: a, power: -1}]", "greater than or equal to 1"),
    ("power is whole",                      "validators: [{name: a, power: 2}]", "validators: [{name: a, power: 1.5}]", "integer"),
    ("power fits",                          "validators: [{name: a, power: 4294967295}]", "validators: [{name: a, power: 4294967296}]", "less than or equal to 4294967295"),
    ("each has its own member key",
        "validators: [{name: a, memberKeySecret: {name: keys, key: a}}, {name: b, memberKeySecret: {name: keys, key: b}}, {name: c}]",
        "validators: [{name: a, memberKeySecret: {name: keys, key: a}}, {name: b, memberKeySecret: {name: keys, key: a}}]", "duplicate memberKeySecret"),
    ("a signer has its file",
        "validators: [{name: a, memberKeySigner: {image: hsm}, memberKeySecret: {name: k, key: a}}]",
        "validators: [{name: a, memberKeySigner: {image: hsm}}]", "needs a signer file"),
    ("a Secret has a name",                 "validators: [{name: a, memberKeySecret: {name: k.1, key: key_1.k}}]", "validators: [{name: a, memberKeySecret: {name: K, key: k}}]", "beginning and ending with a letter or digit"),
    ("a Secret's key is one",               "validators: [{name: a, memberKeySecret: {name: k, key: k}}]", "validators: [{name: a, memberKeySecret: {name: k, key: a/b}}]", "for example \"genesis.json\""),
    ("the name of a mesh Service is free",  "validators: [{name: a}, {name: a-mesh, meshService: {}}]", "validators: [{name: a, meshService: {}}, {name: a-mesh}]", "needs the name NAME-mesh"),
    ("a proxy has a port",                  "proxy: {url: 'http://proxy.example:3128'}", "proxy: {url: 'http://proxy.example'}", "http://host:port"),
    ("a proxy has no credentials",          "proxy: {url: 'https://[2001:db8::1]:443'}", "proxy: {url: 'http://a:b@proxy.example:3128'}", "without credentials"),
    ("a bundle has no private key",
        "api: {tls: {secretName: t, caBundle: '-----BEGIN CERTIFICATE-----'}}",
        "api: {tls: {secretName: t, caBundle: '-----BEGIN CERTIFICATE----- -----BEGIN PRIVATE KEY-----'}}", "without a private key"),
    ("common labels are not the operator's", "commonLabels: {team: a}", "commonLabels: {cairndb.io/cluster: a}", "reserved for the operator"),
    ("unknown fields are rejected",    "{}", "validators: [{name: a, weight: 3}]", "unknown field"),
    ("fenced validators exist",             "fencedValidators: [bob]", "fencedValidators: [bobby]", "must be the name of one of spec.validators"),
    ("fencing twice is a slip",             "fencedValidators: [alice, bob]", "fencedValidators: [bob, bob]", "uplicate"),
];

#[rustfmt::skip]
const OBSERVERS: &[Row<'static>] = &[
    ("observers have a key",
        "observers: {keySecret: {name: k, key: k}}",
        "observers: {replicas: 1}", "observers need keySecret"),
    ("replicas have a limit",
        "observers: {keySecret: {name: k, key: k}, replicas: 32}",
        "observers: {keySecret: {name: k, key: k}, replicas: 33}", "less than or equal to 32"),
    ("observers alone have peers",
        "validators: null\nbootstrap: {genesisRef: {name: g}}\nobservers: {keySecret: {name: k, key: k}, peers: [{name: a, endpoint: 'a:1'}]}",
        "validators: null\nbootstrap: {genesisRef: {name: g}}\nobservers: {keySecret: {name: k, key: k}}", "needs observers.peers"),
    ("and a genesis",
        "observers: {keySecret: {name: k, key: k}, peers: [{name: a, endpoint: 'a:1'}]}",
        "validators: []\nobservers: {keySecret: {name: k, key: k}, peers: [{name: a, endpoint: 'a:1'}]}", "bootstrap.genesisRef"),
    ("only members admit",
        "admittedObservers: [{name: a, publicKey: 4zvwRjXUKGfvwnParsHAS3HuSVzV5cA4McphgmoCtajS}]",
        "validators: null\nbootstrap: {genesisRef: {name: g}}\nobservers: {keySecret: {name: k, key: k}, peers: [{name: a, endpoint: 'a:1'}]}\nadmittedObservers: [{name: a, publicKey: 4zvwRjXUKGfvwnParsHAS3HuSVzV5cA4McphgmoCtajS}]", "need validators"),
    ("their name is free",
        "validators: [{name: observers}]",
        "validators: [{name: observers}]\nobservers: {keySecret: {name: k, key: k}}", "must not begin with observers"),
    ("their key is no member key",
        "{}",
        "validators: [{name: a, memberKeySecret: {name: k, key: k}}]\nobservers: {keySecret: {name: k, key: k}}", "a validator's member key"),
    ("a key is admitted once",
        "{}",
        "admittedObservers: [{name: a, publicKey: 4zvwRjXUKGfvwnParsHAS3HuSVzV5cA4McphgmoCtajS}, {name: b, publicKey: 4zvwRjXUKGfvwnParsHAS3HuSVzV5cA4McphgmoCtajS}]", "duplicate publicKey"),
    ("an admitted name is free",
        "{}",
        "admittedObservers: [{name: row-observers, publicKey: 4zvwRjXUKGfvwnParsHAS3HuSVzV5cA4McphgmoCtajS}]", "taken by spec.observers"),
    ("and a label",
        "{}",
        "admittedObservers: [{name: A, publicKey: 4zvwRjXUKGfvwnParsHAS3HuSVzV5cA4McphgmoCtajS}]", "without - at either end"),
    ("a resolver writes",
        "observers: {keySecret: {name: k, key: k}, forwardWrites: true, sinks: {postgres: {urlSecret: {name: s, key: s}, resolve: true}}}",
        "observers: {keySecret: {name: k, key: k}, sinks: {postgres: {urlSecret: {name: s, key: s}, resolve: true}}}", "set forwardWrites"),
    ("a URL has no credentials",
        "observers: {keySecret: {name: k, key: k}, sinks: {webhooks: [{name: a, url: 'https://a/b@c', signingSecret: {name: s, key: s}}]}}",
        "observers: {keySecret: {name: k, key: k}, sinks: {webhooks: [{name: a, url: 'https://u:p@a/', signingSecret: {name: s, key: s}}]}}", "without credentials"),
    ("a sink begins somewhere",
        "observers: {keySecret: {name: k, key: k}, sinks: {webhooks: [{name: a, url: 'http://a', signingSecret: {name: s, key: s}, from: '7'}]}}",
        "observers: {keySecret: {name: k, key: k}, sinks: {webhooks: [{name: a, url: 'http://a', signingSecret: {name: s, key: s}, from: today}]}}", "start, now, or a height"),
    ("a header has a value",
        "observers: {keySecret: {name: k, key: k}, sinks: {webhooks: [{name: a, url: 'http://a', signingSecret: {name: s, key: s}, headers: [{name: X-A, valueSecret: {name: s, key: s}}]}]}}",
        "observers: {keySecret: {name: k, key: k}, sinks: {webhooks: [{name: a, url: 'http://a', signingSecret: {name: s, key: s}, headers: [{name: X-A}]}]}}", "either value or valueSecret"),
    ("a header has a name",
        "observers: {keySecret: {name: k, key: k}, sinks: {webhooks: [{name: a, url: 'http://a', signingSecret: {name: s, key: s}, headers: [{name: X-A, value: a}]}]}}",
        "observers: {keySecret: {name: k, key: k}, sinks: {webhooks: [{name: a, url: 'http://a', signingSecret: {name: s, key: s}, headers: [{name: 'X-A:', value: a}]}]}}", "one word"),
    ("NATS has one login",
        "observers: {keySecret: {name: k, key: k}, sinks: {nats: [{name: a, servers: ['nats://a:1'], nkeySecret: {name: s, key: s}}]}}",
        "observers: {keySecret: {name: k, key: k}, sinks: {nats: [{name: a, servers: ['nats://a:1'], nkeySecret: {name: s, key: s}, credsSecret: {name: s, key: s}}]}}", "one of tokenSecret"),
    ("an address is whole",
        "admittedObservers: [{name: a, publicKey: cairn1xyuchtwun7zlcn7rwkcemfs6gfp7v563nsfns0vcprlnhumwh7wqsjmzn3}]",
        "admittedObservers: [{name: a, publicKey: cairn1xyuchtwun7zlcn7rwkcemfs6gfp7v563nsfns0vcprlnhumwh7wqsjmzn}]", "an address of 64"),
    ("NATS has a port",
        "observers: {keySecret: {name: k, key: k}, sinks: {nats: [{name: a, servers: ['tls://a:1']}]}}",
        "observers: {keySecret: {name: k, key: k}, sinks: {nats: [{name: a, servers: ['nats://a']}]}}", "nats://host:port"),
    ("a user has a password",
        "observers: {keySecret: {name: k, key: k}, sinks: {nats: [{name: a, servers: ['nats://a:1'], user: u, passwordSecret: {name: s, key: s}}]}}",
        "observers: {keySecret: {name: k, key: k}, sinks: {nats: [{name: a, servers: ['nats://a:1'], user: u}]}}", "with passwordSecret"),
];

#[rustfmt::skip]
const BACKENDS: &[Row<'static>] = &[
    ("TiKV for the log says where",    "order: {type: TiKV}\ntikv: {pdEndpoints: ['pd:2379'], keyPrefix: demo, plaintext: true}", "order: {type: TiKV}", "tikv is missing"),
    ("TiKV for the state says where",  "store: {type: TiKV}\ntikv: {pdEndpoints: ['pd:2379'], keyPrefix: demo, tls: {secretName: t}}", "store: {type: TiKV}", "tikv is missing"),
    ("TiKV for nothing is a slip",     "{}", "tikv: {pdEndpoints: ['pd:2379'], keyPrefix: demo, plaintext: true}", "used by nothing"),
    ("there are three orders",         "order: {type: Direct}", "order: {type: Kafka}", "supported values: \"Raft\", \"TiKV\", \"Direct\""),
    ("there are two stores",           "store: {type: Embedded}", "store: {type: tikv}", "supported values: \"Embedded\", \"TiKV\""),
    ("C14: an endpoint at least",           "order: {type: TiKV}\ntikv: {pdEndpoints: ['pd-0.pd:2379', '10.0.0.1:2379'], keyPrefix: demo, plaintext: true}", "order: {type: TiKV}\ntikv: {pdEndpoints: [], keyPrefix: demo, plaintext: true}", "should have at least 1 items"),
    ("endpoints have ports",           "order: {type: TiKV}\ntikv: {pdEndpoints: ['[::1]:2379'], keyPrefix: demo, plaintext: true}", "order: {type: TiKV}\ntikv: {pdEndpoints: ['pd'], keyPrefix: demo, plaintext: true}", "for example \"pd-0.pd:2379\""),
    ("endpoints are no URLs",          "order: {type: TiKV}\ntikv: {pdEndpoints: ['pd:1'], keyPrefix: demo, plaintext: true}", "order: {type: TiKV}\ntikv: {pdEndpoints: ['https://pd:2379'], keyPrefix: demo, plaintext: true}", "host:port"),
    ("ports end at 65535",             "order: {type: TiKV}\ntikv: {pdEndpoints: ['pd:65535'], keyPrefix: demo, plaintext: true}", "order: {type: TiKV}\ntikv: {pdEndpoints: ['pd:65536'], keyPrefix: demo, plaintext: true}", "host:port"),
    ("C14: plain text is said aloud",       "order: {type: TiKV}\ntikv: {pdEndpoints: ['pd:2379'], keyPrefix: demo, tls: {secretName: t}}", "order: {type: TiKV}\ntikv: {pdEndpoints: ['pd:2379'], keyPrefix: demo}", "exactly one of tls and plaintext: true"),
    ("one of the two",                     "order: {type: TiKV}\ntikv: {pdEndpoints: ['pd:2379'], keyPrefix: demo, plaintext: true}", "order: {type: TiKV}\ntikv: {pdEndpoints: ['pd:2379'], keyPrefix: demo, plaintext: true, tls: {secretName: t}}", "exactly one of tls and plaintext: true"),
    ("a prefix is a label",            "order: {type: TiKV}\ntikv: {pdEndpoints: ['pd:2379'], keyPrefix: a-1, plaintext: true}", "order: {type: TiKV}\ntikv: {pdEndpoints: ['pd:2379'], keyPrefix: a/b, plaintext: true}", "for example \"demo\""),
    ("a keyspace has a name of PD's",  IN_KEYSPACE, "order: {type: TiKV}\ntikv: {pdEndpoints: ['pd:2379'], keyPrefix: a, keyspace: a/b, plaintext: true}", "a keyspace must be"),
    ("a cache has a mebibyte",         "store: {type: TiKV}\ntikv: {managed: {}, cacheSize: '1Mi'}", "store: {type: TiKV}\ntikv: {managed: {}, cacheSize: '512'}", "1Mi to 64Ti"),
    ("a cache is the store's",         "store: {type: TiKV}\ntikv: {managed: {}, cacheSize: '5Gi'}", "order: {type: TiKV}\ntikv: {managed: {}, cacheSize: '5Gi'}", "cacheSize is used by nothing"),
    ("a cache fits the volumes",       "store: {type: TiKV}\ntikv: {managed: {}, cacheSize: '19Gi'}", "store: {type: TiKV}\ntikv: {managed: {}, cacheSize: '20Gi'}", "less than the size of each"),
    ("and a validator's own",          "store: {type: TiKV}\ntikv: {managed: {}, cacheSize: '30Gi'}\nvalidators: [{name: a, storage: {size: 31Gi}}]", "store: {type: TiKV}\ntikv: {managed: {}, cacheSize: '5Gi'}\nvalidators: [{name: a, storage: {size: 4Gi}}]", "less than the size of each"),
    ("a cache has one field",          "store: {type: TiKV}\ntikv: {managed: {}, cacheSize: '5Gi'}", "config: {tikv: {cache_mib: 5}}", "set spec.tikv instead"),
    ("a keyspace has one field",       IN_KEYSPACE, "config: {tikv: {keyspace: a}}", "set spec.tikv instead"),
    ("the wait for the log is not 0",  "logWait: 1ms", "logWait: 0ms", "1ms to 500ms"),
    ("it has a limit",                 "logWait: 500ms", "logWait: 501ms", "1ms to 500ms"),
    ("it has a unit",                  "logWait: 50ms", "logWait: '50'", "1ms to 500ms"),
    ("it has one field",               "logWait: 200ms", "config: {log_wait_ms: 200}", "set spec.logWait instead"),
    ("a prefix is not empty",          "order: {type: TiKV}\ntikv: {pdEndpoints: ['pd:2379'], keyPrefix: a, plaintext: true}", "order: {type: TiKV}\ntikv: {pdEndpoints: ['pd:2379'], keyPrefix: '', plaintext: true}", "for example \"demo\""),
];

#[rustfmt::skip]
const VOLUMES: &[Row<'static>] = &[
    ("C9: sizes are positive",        "storage: {data: {size: 1Gi}}", "storage: {data: {size: -1Gi}}", "for example \"20Gi\""),
    ("C9: sizes are quantities",      "storage: {data: {size: 1.5Ti}}", "storage: {data: {size: 1GiB}}", "for example \"20Gi\""),
    ("C9: sizes are not nothing",     "storage: {data: {size: '1000000000'}}", "storage: {data: {size: '0'}}", "for example \"20Gi\""),
    ("sizes are text",            "storage: {data: {size: 20Gi}}", "storage: {data: {size: 20}}", "must be of type string"),
    ("sizes of one validator",    "validators: [{name: a, storage: {size: 2Gi}}]", "validators: [{name: a, storage: {size: 2GB}}]", "for example \"20Gi\""),
    ("classes are names",         "storage: {data: {storageClassName: fast.ssd}}", "storage: {data: {storageClassName: Fast}}", "a class is"),
    ("two access modes",          "storage: {data: {accessMode: ReadWriteOncePod}}", "storage: {data: {accessMode: ReadWriteMany}}", "supported values: \"ReadWriteOnce\", \"ReadWriteOncePod\""),
    ("two retentions",            "storage: {retention: {whenDeleted: Delete}}", "storage: {retention: {whenDeleted: Recycle}}", "supported values: \"Retain\", \"Delete\""),
    ("cpu is a quantity",         "resources: {requests: {cpu: 2, memory: 2Gi}}", "resources: {requests: {cpu: lots}}", "resources.requests.cpu"),
    ("C9: memory is not negative",    "resources: {limits: {memory: 1Gi}}", "resources: {limits: {memory: -1Gi}}", "resources.limits.memory"),
    ("C9: memory is no GiB",          "validators: [{name: a, resources: {limits: {memory: 1G}}}]", "validators: [{name: a, resources: {limits: {memory: 1GiB}}}]", "resources.limits.memory"),
];

#[rustfmt::skip]
const HISTORY: &[Row<'static>] = &[
    ("history needs a backup",
        "retention: {age: 1d, history: None}",
        "retention: {age: 1d, history: Backup}", "set backup.url"),
    ("the backup is in a bucket",
        "retention: {age: 1d, history: Backup, backup: {url: 's3://a/b'}, serviceAccountName: a, egressPorts: [80]}",
        "retention: {age: 1d, history: Backup, backup: {claimName: a}}", "set backup.url"),
    ("a backup is for the history",
        "retention: {age: 1d}",
        "retention: {age: 1d, backup: {url: 's3://a/b'}}", "no effect without history: Backup"),
    ("observers keep the history",
        "observers: {keySecret: {name: k, key: k}, retention: {age: 1d, history: Backup, backup: {url: 's3://a/b'}}}",
        "observers: {keySecret: {name: k, key: k}, retention: {age: 1d}}", "observers needs history: Backup"),
    ("observers have no exceptions",
        "observers: {keySecret: {name: k, key: k}, retention: {size: 1Gi, history: Backup, backup: {url: 's3://a/b'}}}",
        "observers: {keySecret: {name: k, key: k}, retention: {size: 1Gi, history: Backup, backup: {url: 's3://a/b'}, except: [a]}}", "takes no except"),
];

#[rustfmt::skip]
const REST: &[Row<'static>] = &[
    ("chain ids are hashes",        "chain: {chainId: 0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef}", "chain: {chainId: abcd}", "64 of 0-9 and a-f"),
    ("chain ids are in lower case", "chain: {name: Demo}", "chain: {chainId: 0123456789ABCDEF0123456789abcdef0123456789abcdef0123456789abcdef}", "64 of 0-9 and a-f"),
    ("chains have names",           "chain: {name: The ledger of Zoë}", "chain: {name: ''}", "at least 1 chars long"),
    ("a genesis is a key",          "bootstrap: {genesisRef: {name: agreed}}", "bootstrap: {genesisRef: {name: agreed, key: ''}}", "chars long"),
    ("digests are whole",           "image: {digest: 'sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef'}", "image: {digest: 'sha256:0123'}", "a digest is"),
    ("tags are tags",               "image: {repository: 'localhost:5000/cairn', tag: 0.1.0}", "image: {tag: 'a b'}", "for example \"0.1.0\""),
    ("a repository has no tag",     "image: {repository: registry.example/a/cairn}", "image: {repository: 'registry.example/cairn:1'}", "without tag or digest"),
    ("pull policies",               "image: {pullPolicy: Always, pullSecrets: [a, b]}", "image: {pullPolicy: Sometimes}", "supported values"),
    ("a certificate is from one place", "api: {tls: {secretName: web}}", "api: {tls: {secretName: web, issuerRef: {name: ca}}}", "exactly one of secretName and issuerRef"),
    ("or it is none",               "api: {tls: {issuerRef: {name: ca, kind: ClusterIssuer}}}", "api: {tls: {}}", "exactly one of secretName and issuerRef"),
    ("hosts are names",             "api: {ingress: {host: '*.ledger.example'}}", "api: {ingress: {host: 'https://ledger.example'}}", "for example \"ledger.example\""),
    ("so are those of a gateway",   "api: {gateway: {name: web, hostnames: [ledger.example]}}", "api: {gateway: {name: web, hostnames: ['a b']}}", "for example \"ledger.example\""),
    ("services have types",         "api: {service: {type: LoadBalancer, annotations: {example.com/a: b}}}", "api: {service: {type: ExternalName}}", "supported values"),
    ("our annotations are ours",    "api: {ingress: {host: a.b, annotations: {nginx.ingress.kubernetes.io/x: z}}}", "api: {service: {annotations: {cairndb.io/applied: x}}}", "are reserved for the operator"),
    ("our labels are ours",         "monitoring: {podMonitor: true, labels: {release: prometheus}}", "monitoring: {labels: {app.kubernetes.io/name: x}}", "are reserved for the operator"),
    ("updates take a while",        "update: {timeoutSeconds: 30}", "update: {timeoutSeconds: 29}", "greater than or equal to 30"),
    ("and end on a day",            "update: {timeoutSeconds: 86400}", "update: {timeoutSeconds: 86401}", "less than or equal to 86400"),
    ("a minimum lag is allowed",        "update: {maxLagBlocks: 1}", "update: {maxLagBlocks: 0}", "greater than or equal to 1"),
    ("three strategies",            "update: {strategy: Supervised}", "update: {strategy: Recreate}", "supported values: \"RollingUpdate\", \"Supervised\", \"OnDelete\""),
    ("C15: the budget is computed",      "availability: {podDisruptionBudget: Disabled}", "availability: {maxUnavailable: 2}", "unknown field"),
    ("nodes are told apart by labels", "availability: {topologyKey: topology.kubernetes.io/zone}", "availability: {topologyKey: 'a b'}", "a label of nodes"),
    ("a slip would let everyone in", "networkPolicy: {apiFrom: [{namespaceSelector: {matchLabels: {a: b}}}]}", "networkPolicy: {apiFrom: [{namespaceSelector: {matchLabel: {a: b}}}]}", "unknown field"),
    ("pods keep our labels",        "podOverrides: {metadata: {labels: {team: x}}, spec: {dnsPolicy: Default, containers: [{name: cairn, env: [{name: A, value: b}]}]}}", "podOverrides: {metadata: {labels: {cairndb.io/validator: x}}}", "podOverrides.metadata.labels"),
    ("pods keep our annotations",   "podOverrides: {metadata: {annotations: {a: b}}}", "podOverrides: {metadata: {annotations: {app.kubernetes.io/name: x}}}", "podOverrides.metadata.annotations"),
    ("pods start again",            "podOverrides: {spec: {hostAliases: []}}", "podOverrides: {spec: {restartPolicy: Never}}", "podOverrides.spec.restartPolicy is set by the operator"),
    ("pods have our account",       "podOverrides: {}", "podOverrides: {spec: {serviceAccountName: admin}}", "podOverrides.spec.serviceAccountName is set by the operator"),
    ("pods have no token",          "podOverrides: {spec: {}}", "podOverrides: {spec: {automountServiceAccountToken: true}}", "podOverrides.spec.automountServiceAccountToken is set by the operator"),
    ("pods have their own network", "podOverrides: {spec: {dnsConfig: {}}}", "podOverrides: {spec: {hostNetwork: true}}", "podOverrides.spec.hostNetwork is set by the operator"),
    ("a validator is who it is",    "config: {log: debug, intake: {transactions: 20000}, api: {access_log: true}}", "config: {name: mallory}", "set spec.validators instead"),
    ("its chain is what it is",     "config: {streams: {most: 5}}", "config: {genesis: /tmp/g}", "set spec.bootstrap instead"),
    ("its keys are where they are", "config: {}", "config: {member_key: /tmp/k}", "memberKeySecret instead"),
    ("lost keys are not remade",    "config: {}", "config: {create_keys: false}", "config.create_keys is written by the operator"),
    ("its peers are who they are",  "config: {}", "config: {peers: {bob: 'x:1'}}", "set spec.federation.members instead"),
    ("its ports are where they are", "config: {}", "config: {listen: {api: '0.0.0.0:80'}}", "config.listen is written by the operator"),
    ("its log is where it is",      "config: {}", "config: {order: memory}", "set spec.order instead"),
    ("its certificate has a field", "config: {api: {rates: {key: {requests_per_s: 5}}}}", "config: {api: {tls: {certificates: a, key: b}}}", "set spec.api.tls instead"),
    ("its API keys have a field",   "config: {api: {anonymous: [read]}}", "config: {api: {keys: {file: a}}}", "set spec.api.keysSecret instead"),
    ("its classes have a field",    "api: {publicClasses: []}", "config: {api: {public_classes: [a]}}", "set spec.api.publicClasses instead"),
    ("classes are named by id",     "api: {publicClasses: [c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1c1]}", "api: {publicClasses: [diamond]}", "name a class by its id"),
    ("its TiKV has a field",        "config: {tikv: {collect_garbage: false}}", "config: {tikv: {prefix: a}}", "set spec.tikv instead"),
];

/// `spec.federation` with these members, each given as `name consensusKey memberKey endpoint`.
fn members(short: &[[&str; 4]]) -> String {
    let members: Vec<_> = short
        .iter()
        .map(|[name, consensus, member, endpoint]| {
            json!({
                "name": name, "consensusKey": consensus, "memberKey": member, "endpoint": endpoint,
                "adminDomain": "example.org",
            })
        })
        .collect();
    json!({ "federation": { "members": members } }).to_string()
}

/// Why a row fails, if it does.
async fn judged(api: &Api<DynamicObject>, row: Row<'_>) -> Option<String> {
    let (why, good, bad, words) = row;
    if let Err(refusal) = may_create(api, cluster("row", good)).await {
        return Some(format!("{why}: {good} is refused: {refusal}"));
    }
    match may_create(api, cluster("row", bad)).await {
        Ok(()) => Some(format!("{why}: {bad} is taken")),
        Err(refusal) if !refusal.contains(words) => Some(format!("{why}: {bad}: {refusal}")),
        Err(refusal) => {
            println!("{why}: {bad}\n  {refusal}");
            None
        }
    }
}

async fn hold(api: &Api<DynamicObject>, rows: &[Row<'_>]) {
    let mut wrong = Vec::new();
    for row in rows {
        wrong.extend(judged(api, *row).await);
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

/// The clusters of a new namespace.
async fn clusters_in(name: &str) -> kube::Api<kube::api::DynamicObject> {
    let servers = installed();
    namespace(servers, name);
    clusters(servers.client().await, name)
}

#[tokio::test]
async fn each_rule_accepts_one_object_and_rejects_another() {
    let api = clusters_in("admission").await;
    let rows = [VALIDATORS, OBSERVERS, BACKENDS, VOLUMES, HISTORY, REST].concat();
    hold(&api, &rows).await;
    println!("{} rules, each with a good and a bad object", rows.len());
}

#[tokio::test]
async fn members_elsewhere_have_unique_names_keys_and_endpoints() {
    let api = clusters_in("admission-members").await;
    let carol = ["carol", KEY, OTHER, "carol.example:9987"];
    #[rustfmt::skip]
    let table = [
        ("a member is no validator",    [["bob", THIRD, FOURTH, "b.example:1"], carol], "duplicate name"),
        ("C2: a member is there once",      [["carol", THIRD, FOURTH, "b.example:1"], carol], "uplicate"),
        ("a name is a label",           [["Dave", THIRD, FOURTH, "b.example:1"], carol], "for example \"bob\""),
        ("C2: a consensus key is one's own", [["dave", KEY, FOURTH, "b.example:1"], carol], "duplicate consensusKey"),
        ("a member key is one's own",   [["dave", THIRD, OTHER, "b.example:1"], carol], "duplicate memberKey"),
        ("a key has one role",          [["dave", THIRD, KEY, "b.example:1"], carol], "duplicate key"),
        ("even with oneself",           [["dave", THIRD, THIRD, "b.example:1"], carol], "duplicate key"),
        ("C2: a place is one's own",        [["dave", THIRD, FOURTH, "carol.example:9987"], carol], "duplicate endpoint"),
        ("a place has a port",          [["dave", THIRD, FOURTH, "b.example"], carol], "\"bob.example:9987\""),
        ("no l in base58",              [["dave", "lzvwRjXUKGfvwnParsHAS3HuSVzV5cA4McphgmoCtajS", FOURTH, "b.example:1"], carol], "of base58"),
        ("a key is whole",              [["dave", "4zvw", FOURTH, "b.example:1"], carol], "of base58"),
        ("a key is no longer",          [["dave", THIRD, "4zvwRjXUKGfvwnParsHAS3HuSVzV5cA4McphgmoCtajSS", "b.example:1"], carol], "43 or 44"),
    ];
    let good = members(&[["dave", THIRD, FOURTH, "[2001:db8::1]:9987"], carol]);
    for (why, bad, words) in table {
        hold(&api, &[(why, &good, &members(&bad), words)]).await;
    }
}

#[tokio::test]
async fn names_of_clusters_are_short_enough_for_services_and_pods() {
    let api = clusters_in("admission-names").await;
    for good in ["a", "demo", "abcdefghijklmnopqrstuvwxyz-123"] {
        assert_eq!(may_create(&api, cluster(good, "{}")).await, Ok(()), "{good}");
    }
    let endless = "a".repeat(253);
    for bad in ["abcdefghijklmnopqrstuvwxyz-1234", "1a", "a.b", &endless] {
        let refusal = may_create(&api, cluster(bad, "{}")).await.expect_err(bad);
        assert!(refusal.contains("metadata.name: 1 to 30"), "{bad}: {refusal}");
    }
}

#[tokio::test]
async fn lists_have_a_maximum_length() {
    let api = clusters_in("admission-counts").await;
    let validators = |count: usize| {
        let all: Vec<_> = (0..count).map(|at| json!({ "name": format!("v{at}") })).collect();
        json!({ "validators": all }).to_string()
    };
    hold(
        &api,
        &[("one object runs 31", &validators(31), &validators(32), "must have at most 31 items")],
    )
    .await;

    // Keys of the right length. Whether they are points of the curve is checked by the operator.
    let letters = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz";
    let key = |at: usize, role: char| {
        let letter = |at: usize| letters.chars().nth(at).unwrap();
        format!("{}{}{role}{}", letter(at / 50), letter(at % 50), "1".repeat(40))
    };
    let federation = |count: usize| {
        let members: Vec<_> = (0..count)
            .map(|at| {
                json!({
                    "name": format!("m{at}"), "consensusKey": key(at, 'c'), "memberKey": key(at, 'm'),
                    "endpoint": format!("m{at}.example:9987"), "adminDomain": "example.org",
                })
            })
            .collect();
        json!({ "federation": { "members": members } }).to_string()
    };
    let most = federation(126);
    let more = federation(127);
    hold(&api, &[("a chain has 128", &most, &more, "at most 128 together")]).await;
}

/// The reason, the existing object, a valid and an invalid change, and a part of the error message.
type Change = (&'static str, &'static str, &'static str, &'static str, &'static str);

const TIKV: &str =
    "order: {type: TiKV}\ntikv: {pdEndpoints: ['pd:2379'], keyPrefix: a, plaintext: true}";

const IN_KEYSPACE: &str = "order: {type: TiKV}\ntikv: {pdEndpoints: ['pd:2379'], keyPrefix: a, keyspace: Team_1, plaintext: true}";

const STORE_IN_TIKV: &str =
    "store: {type: TiKV}\ntikv: {pdEndpoints: ['pd:2379'], keyPrefix: a, plaintext: true}";

#[rustfmt::skip]
const CHANGES: &[Change] = &[
    ("C5: a class stays",               "storage: {data: {storageClassName: a}}", "storage: {data: {storageClassName: a, size: 30Gi}}", "storage: {data: {storageClassName: b}}", "storageClassName is immutable"),
    ("the default class stays",     "{}", "paused: true", "storage: {data: {storageClassName: b}}", "storageClassName is immutable"),
    ("a class does not go",         "storage: {data: {storageClassName: a}}", "validators: [{name: bob, storage: {storageClassName: a}}]\nstorage: {data: {storageClassName: a}}", "{}", "storageClassName is immutable"),
    ("newcomers have their class",  "validators: [{name: alice}]", "validators: [{name: alice}, {name: bob, storage: {storageClassName: b}}]", "validators: [{name: alice, storage: {storageClassName: b}}]", "storageClassName is immutable"),
    ("an access mode stays",        "{}", "suspend: true", "storage: {data: {accessMode: ReadWriteOncePod}}", "accessMode is immutable"),
    ("an order moves to TiKV",      "{}", TIKV, "order: {type: TiKV}", "tikv is missing"),
    ("a store keeps its TiKV",      STORE_IN_TIKV, "order: {type: Direct}\nstore: {type: TiKV}\ntikv: {pdEndpoints: ['pd:2379'], keyPrefix: a, plaintext: true}", "order: {type: Direct}\nstore: {type: TiKV}", "tikv is missing"),
    ("a store may move to TiKV",    "{}", STORE_IN_TIKV, "store: {type: TiKV}", "tikv is missing"),
    ("TiKV may move, keys may not", TIKV, "order: {type: TiKV}\ntikv: {pdEndpoints: ['other:2379'], keyPrefix: a, tls: {secretName: t}}", "order: {type: TiKV}\ntikv: {pdEndpoints: ['pd:2379'], keyPrefix: b, plaintext: true}", "keyPrefix is immutable"),
    ("a keyspace stays",            IN_KEYSPACE, IN_KEYSPACE, "order: {type: TiKV}\ntikv: {pdEndpoints: ['pd:2379'], keyPrefix: a, keyspace: b, plaintext: true}", "keyspace is immutable"),
    ("and does not come",           TIKV, TIKV, IN_KEYSPACE, "keyspace is immutable"),
    ("and goes only with TiKV",     IN_KEYSPACE, "order: {type: Direct}", TIKV, "keyspace is immutable"),
    ("TiKV goes with the order",    TIKV, "order: {type: Direct}", "tikv: {pdEndpoints: ['pd:2379'], keyPrefix: a, plaintext: true}", "used by nothing"),
    ("a chain's name stays",        "chain: {name: a}", "chain: {name: a}", "chain: {name: b}", "name is immutable"),
    ("and does not come",           "{}", "chain: {}", "chain: {name: b}", "name is immutable"),
    ("a beginning stays",           "bootstrap: {genesisRef: {name: a}}", "bootstrap: {genesisRef: {name: a}}", "bootstrap: {genesisRef: {name: b}}", "bootstrap is immutable"),
    ("and does not go",             "bootstrap: {genesisRef: {name: a}}", "bootstrap: {genesisRef: {name: a, key: genesis.json}}", "{}", "bootstrap is immutable"),
    ("C3: a pin stays", "chain: {chainId: 0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef}", "chain: {chainId: 0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef}", "chain: {chainId: ffff456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef}", "chainId is immutable"),
    ("and does not go", "chain: {chainId: 0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef}", "chain: {chainId: 0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef}", "{}", "chainId is immutable"),
    ("a validator leaves by name",  "{}", "validators: [{name: bob}]", "validators: []", "keeps at least one"),
    ("power may be asked for",      "{}", "validators: [{name: alice, power: 2}, {name: bob}]", "validators: [{name: alice, power: 0}, {name: bob}]", "greater than or equal to 1"),
];

#[tokio::test]
async fn fields_of_an_existing_chain_are_immutable() {
    let api = clusters_in("admission-changes").await;
    for (at, (why, before, good, bad, words)) in CHANGES.iter().enumerate() {
        let name = format!("c{at}");
        api.create(&PostParams::default(), &object(cluster(&name, before))).await.expect(why);
        assert_eq!(may_become(&api, cluster(&name, good)).await, Ok(()), "{why}: {good}");
        let refusal =
            may_become(&api, cluster(&name, bad)).await.expect_err(&format!("{why}: {bad}"));
        assert!(refusal.contains(words), "{why}: {bad}: {refusal}");
    }
}

#[tokio::test]
async fn a_chain_id_may_be_added_if_it_matches_the_chain() {
    let api = clusters_in("admission-pin").await;
    let ours = "ab".repeat(32);
    let other = "cd".repeat(32);
    let pin = |id: &str| cluster("demo", &format!("chain: {{chainId: {id}}}"));
    api.create(&PostParams::default(), &object(cluster("demo", "{}"))).await.unwrap();
    assert_eq!(may_become(&api, pin(&other)).await, Ok(()), "before the genesis any id is as good");

    let status = json!({ "status": { "chainId": ours } });
    api.patch_status("demo", &PatchParams::default(), &Patch::Merge(&status)).await.unwrap();
    assert_eq!(may_become(&api, pin(&ours)).await, Ok(()), "the pin of what is");
    assert_eq!(may_become(&api, cluster("demo", "paused: true")).await, Ok(()), "no pin at all");
    let refusal = may_become(&api, pin(&other)).await.expect_err("a pin of another chain");
    assert!(refusal.contains("chainId is immutable"), "{refusal}");
}

#[tokio::test]
async fn a_restore_may_be_removed_once_it_is_finished() {
    let api = clusters_in("admission-finished").await;
    let restore = "bootstrap: {restore: {from: {claimName: backups}}}";
    api.create(&PostParams::default(), &object(cluster("demo", restore))).await.unwrap();
    let refusal = may_become(&api, cluster("demo", "{}")).await.unwrap_err();
    assert!(refusal.contains("until the restore is finished"), "{refusal}");

    let status = json!({ "status": { "finishedRestore": { "from": { "claimName": "backups" } } } });
    api.patch_status("demo", &PatchParams::default(), &Patch::Merge(&status)).await.unwrap();
    assert_eq!(may_become(&api, cluster("demo", "{}")).await, Ok(()));
    for other in ["{restore: {from: {claimName: other}}}", "{genesisRef: {name: a}}"] {
        let changed = cluster("demo", &format!("bootstrap: {other}"));
        let refusal = may_become(&api, changed).await.unwrap_err();
        assert!(refusal.contains("bootstrap is immutable"), "{refusal}");
    }
}

#[tokio::test]
async fn a_backup_may_be_restored_into_tikv() {
    let api = clusters_in("admission-restored").await;
    let restore = "validators: [{name: alice, memberKeySecret: {name: a, key: a}}]\n\
                   bootstrap: {restore: {from: {claimName: backups}}}";
    let into_tikv = cluster("demo", &format!("{restore}\n{STORE_IN_TIKV}"));
    assert_eq!(may_create(&api, into_tikv).await, Ok(()));
}

#[tokio::test]
async fn an_explicit_null_counts_as_missing() {
    let api = clusters_in("admission-nulls").await;
    let nulls = "validators: [{name: alice, image: null, power: null, tolerations: null, nodeSelector: null}]\n\
                 storage: null\nresources: null\nfencedValidators: null\nfederation: null\nsuspend: null";
    api.create(&PostParams::default(), &object(cluster("demo", nulls))).await.unwrap();
    let stored = serde_json::to_value(api.get("demo").await.unwrap()).unwrap();
    assert!(!stored["spec"].to_string().contains("null"), "{stored}");
    let read: crd::BlockchainCluster = serde_json::from_value(stored).unwrap();
    assert_eq!(read.spec.validators[0].power, 1);
    assert_eq!(read.spec.storage.data.size.0, "20Gi");
}

#[test]
fn kubectl_shows_the_field_and_a_valid_value() {
    let servers = installed();
    namespace(servers, "admission-kubectl");
    let broken =
        cluster("demo", "validators: [{name: Alice}]\nstorage: {data: {size: 1GiB}}\nreplicas: 4");
    let refusal = servers
        .kubectl_with(&["-n", "admission-kubectl", "create", "-f", "-"], &broken.to_string())
        .unwrap_err();
    assert!(refusal.contains("unknown field \"spec.replicas\""), "{refusal}");

    let broken = cluster("demo", "validators: [{name: Alice}]\nstorage: {data: {size: 1GiB}}");
    let refusal = servers
        .kubectl_with(&["-n", "admission-kubectl", "create", "-f", "-"], &broken.to_string())
        .unwrap_err();
    for words in [
        "spec.validators[0].name",
        "for example \"alice\"",
        "spec.storage.data.size",
        "for example \"20Gi\"",
    ] {
        assert!(refusal.contains(words), "{words}: {refusal}");
    }
}

#[test]
fn every_field_is_explained() {
    let servers = installed();
    for (path, words) in [
        ("bcc", "that this Kubernetes cluster runs"),
        ("bcc.spec.validators", "a DNS label of at most 20 characters"),
        ("bcc.spec.storage.data", "20Gi by default"),
        ("bcc.status.members", "behind the highest block"),
    ] {
        // Discovery and OpenAPI are updated a moment after a CRD is established.
        let mut tries = 0;
        let text = loop {
            match servers.kubectl(&["explain", path]) {
                Ok(text) => break text,
                Err(error) => assert!(tries < 600, "{path}: {error}"),
            }
            tries += 1;
            std::thread::sleep(std::time::Duration::from_millis(100));
        };
        let flat = text.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(flat.contains(words), "{path}: {text}");
    }
}

#[test]
fn kubectl_scale_without_observers_says_how_validators_are_added() {
    let servers = installed();
    let place = "admission-scale";
    namespace(servers, place);
    let ledger = cluster("demo", "validators: [{name: a, memberKeySecret: {name: k, key: a}}]");
    servers.kubectl_with(&["-n", place, "create", "-f", "-"], &ledger.to_string()).unwrap();
    for replicas in ["--replicas=5", "--replicas=0"] {
        let refusal = servers.kubectl(&["-n", place, "scale", "bcc/demo", replicas]).unwrap_err();
        assert!(refusal.contains("Validators are added and removed by name"), "{refusal}");
        assert_eq!(refusal.matches("Invalid value").count(), 1, "{refusal}");
    }
}
