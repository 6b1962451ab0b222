//! The CEL rules of the CRD, which the API server evaluates. Each function is named after what must
//! hold. The messages describe valid values.

mod observers;
mod tikv;

use kube::core::Rule;
pub(super) use observers::*;
pub(super) use tikv::*;

fn rule(rule: &str, message: &str) -> Rule {
    Rule::new(rule).message(message)
}

/// The object's name is the prefix of the names of its Services and pods.
pub(super) fn cluster_name() -> Rule {
    rule(
        "self.metadata.name.size() <= 30 && self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')",
        "metadata.name: 1 to 30 of a-z, 0-9 and -, beginning with a letter and not ending with -, because names of Services begin with it",
    )
}

/// A chain id may be added later, and then it never changes. Once there is a genesis, it has to
/// match.
pub(super) fn chain_id_stays() -> Rule {
    rule(
        "has(oldSelf.spec.chain.chainId) \
         ? has(self.spec.chain.chainId) && self.spec.chain.chainId == oldSelf.spec.chain.chainId \
         : !has(self.spec.chain.chainId) || !has(self.status) || !has(self.status.chainId) || self.status.chainId == self.spec.chain.chainId",
        "spec.chain.chainId is immutable: once set, it must stay in the manifest or the values, and only the value of status.chainId is valid",
    )
}

/// A validator's name.
pub(super) fn validator_name() -> Rule {
    rule(
        "self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')",
        "a validator's name must be 1 to 20 of a-z, 0-9 and -, without - at either end (a DNS label), for example \"alice\"",
    )
}

/// `<cluster>-api` and `<cluster>-genesis` are the names of other objects of the cluster.
pub(super) fn validator_name_is_free() -> Rule {
    rule(
        "!(self in ['api', 'genesis'])",
        "api and genesis are taken by the cluster's own Service and ConfigMap: choose another name",
    )
}

/// The name of another organisation's validator, which may be longer.
pub(super) fn member_name() -> Rule {
    rule(
        "self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')",
        "a member's name must be 1 to 63 of a-z, 0-9 and -, without - at either end (a DNS label), for example \"bob\"",
    )
}

/// Names are unique in the federation.
pub(super) fn members_are_not_validators() -> Rule {
    rule(
        "!has(self.federation) || !has(self.federation.members) || self.federation.members.all(m, !self.validators.exists(v, v.name == m.name))",
        "duplicate name: spec.federation.members must not contain validators of spec.validators",
    )
    .field_path(".federation.members")
}

/// The ledger's `VALIDATORS_MAX`.
pub(super) fn federation_size() -> Rule {
    rule(
        "!has(self.federation) || !has(self.federation.members) || self.validators.size() + self.federation.members.size() <= 128",
        "spec.validators and spec.federation.members: at most 128 together",
    )
    .field_path(".federation.members")
}

/// Two validators with one key would count as two votes of one member.
pub(super) fn consensus_keys_differ() -> Rule {
    rule(
        "self.all(m, self.exists_one(n, n.consensusKey == m.consensusKey))",
        "duplicate consensusKey: each member needs its own",
    )
}

/// As for consensus keys.
pub(super) fn member_keys_differ() -> Rule {
    rule(
        "self.all(m, self.exists_one(n, n.memberKey == m.memberKey))",
        "duplicate memberKey: each member needs its own",
    )
}

/// The genesis does not allow one key in two roles.
pub(super) fn roles_have_keys_of_their_own() -> Rule {
    rule(
        "self.all(m, !self.exists(n, n.consensusKey == m.memberKey))",
        "duplicate key: a memberKey must not be the consensusKey of any member",
    )
}

/// Two members with one address would be the same validator.
pub(super) fn endpoints_differ() -> Rule {
    rule(
        "self.all(m, self.exists_one(n, n.endpoint == m.endpoint))",
        "duplicate endpoint: each member needs its own",
    )
}

/// Without the file, the validator would create a key on its volume.
pub(super) fn signer_has_its_file() -> Rule {
    rule(
        "!has(self.memberKeySigner) || has(self.memberKeySecret)",
        "memberKeySigner needs a signer file: name its Secret in memberKeySecret",
    )
}

/// The genesis does not allow two validators with one member key.
pub(super) fn member_secrets_differ() -> Rule {
    rule(
        "self.all(v, !has(v.memberKeySecret) || self.exists_one(w, has(w.memberKeySecret) && w.memberKeySecret == v.memberKeySecret))",
        "duplicate memberKeySecret: each validator needs its own member key",
    )
}

/// The Service for the mesh of `alice` would have the name of the peer Service of `alice-mesh`.
pub(super) fn mesh_service_names_are_free() -> Rule {
    rule(
        "self.all(v, !has(v.meshService) || !self.exists(w, w.name == v.name + '-mesh'))",
        "a validator NAME with a meshService needs the name NAME-mesh for it: no other validator may have that name",
    )
}

/// Credentials would be readable by everyone who may read the object.
pub(super) fn proxy_url() -> Rule {
    rule(
        &format!("self.matches('^https?://{}')", &HOST_PORT[1..]),
        "a proxy must be http://host:port or https://host:port without credentials, for example \"http://proxy.example:3128\"",
    )
}

/// The bundle is copied into a ConfigMap.
pub(super) fn only_certificates() -> Rule {
    rule(
        "self.contains('-----BEGIN CERTIFICATE-----') && !self.contains('PRIVATE KEY')",
        "must be certificates in PEM, without a private key",
    )
}

/// An ed25519 public key.
pub(super) fn public_key() -> Rule {
    rule(
        "self.matches('^([1-9A-HJ-NP-Za-km-z]{43,44}|cairn1[a-z0-9]{58}|CAIRN1[A-Z0-9]{58})$')",
        "a public key is 43 or 44 characters of base58, as in genesis.json, or an address of 64 characters",
    )
}

const HOST_PORT: &str = r"^([A-Za-z0-9]([-A-Za-z0-9._]*[A-Za-z0-9])?|\\[[0-9A-Fa-f:.]+\\]):([1-9][0-9]{0,3}|[1-5][0-9]{4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5])$";

/// An address to connect to.
pub(super) fn host_port() -> Rule {
    rule(
        &format!("self.matches('{HOST_PORT}')"),
        "an endpoint must be host:port, for example \"bob.example:9987\" or \"[2001:db8::1]:9987\"",
    )
}

/// Several addresses.
pub(super) fn hosts_and_ports() -> Rule {
    rule(
        &format!("self.all(e, e.matches('{HOST_PORT}'))"),
        "an endpoint of PD must be host:port, for example \"pd-0.pd:2379\"",
    )
}

/// TiKV's address is needed if anything is stored there.
pub(super) fn tikv_is_there() -> Rule {
    rule(
        "has(self.tikv) || (self.order.type != 'TiKV' && self.store.type != 'TiKV')",
        "order.type or store.type is TiKV, but tikv is missing: set its pdEndpoints and keyPrefix, or tikv: {managed: {}}",
    )
    .field_path(".tikv")
}

/// A TiKV cluster that is not used is a mistake.
pub(super) fn tikv_is_used() -> Rule {
    rule(
        "!has(self.tikv) || self.order.type == 'TiKV' || self.store.type == 'TiKV'",
        "tikv is used by nothing: set order.type or store.type to TiKV, or remove tikv",
    )
    .field_path(".tikv")
}

/// Plain text must be requested explicitly.
pub(super) fn tls_or_plaintext() -> Rule {
    rule(
        "!has(self.pdEndpoints) || has(self.managed) || has(self.tls) != self.plaintext",
        "set exactly one of tls and plaintext: true; plaintext is for networks that you trust",
    )
}

/// The validator's `tikv.prefix`.
pub(super) fn key_prefix() -> Rule {
    rule(
        "self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')",
        "a key prefix must be 1 to 63 of a-z, 0-9 and -, without - at either end, for example \"demo\"",
    )
}

/// The names that PD accepts.
pub(super) fn keyspace() -> Rule {
    rule(
        "self.matches('^[-A-Za-z0-9_]+$')",
        "a keyspace must be 1 to 64 letters, digits, - and _, for example \"ledgers\"",
    )
}

/// Also immutable if it is absent.
pub(super) fn keyspace_stays() -> Rule {
    rule(
        "has(self.keyspace) == has(oldSelf.keyspace) && (!has(self.keyspace) || self.keyspace == oldSelf.keyspace)",
        "keyspace is immutable, because it says where the ledger's data is: restore a backup into another object instead",
    )
}

/// The range of the validator's `log_wait_ms`, which ends at `cairn_consensus::direct::LOG_WAIT_MAX`.
pub(super) fn log_wait() -> Rule {
    rule(
        "self.matches('^([1-9][0-9]?|[1-4][0-9]{2}|500)ms$')",
        "must be 1ms to 500ms, for example \"200ms\"",
    )
}

/// A field that cannot be changed.
pub(super) fn immutable(field: &str, instead: &str) -> Rule {
    rule("self == oldSelf", &format!("{field} is immutable: {instead}"))
}

/// Also immutable if it is absent.
pub(super) fn chain_name_stays() -> Rule {
    rule(
        "has(self.name) == has(oldSelf.name) && (!has(self.name) || self.name == oldSelf.name)",
        "name is immutable, because it is in the genesis: create another object for another chain",
    )
}

/// The only change is the removal of a restore.
pub(super) fn bootstrap_stays() -> Rule {
    rule(
        "self == oldSelf || (has(oldSelf.restore) && !has(self.restore) && !has(self.genesisRef))",
        "bootstrap is immutable: create another object instead; only a finished restore can be removed",
    )
}

/// Without the field, validators that are still empty would found another chain.
pub(super) fn restore_stays_until_it_is_finished() -> Rule {
    rule(
        "has(self.spec.bootstrap.restore) || !has(oldSelf.spec.bootstrap.restore) \
         || (has(oldSelf.status) && has(oldSelf.status.finishedRestore))",
        "spec.bootstrap.restore has to stay until the restore is finished: wait for status.finishedRestore, or delete this object",
    )
}

/// A backup has its own genesis.
pub(super) fn one_bootstrap() -> Rule {
    rule(
        "!(has(self.genesisRef) && has(self.restore))",
        "set genesisRef or restore, not both: a backup has its genesis",
    )
}

/// A backup has no keys, and the chain knows its validators by their member keys.
pub(super) fn restore_has_member_keys() -> Rule {
    rule(
        "!has(self.bootstrap.restore) || !has(self.memberKeys) || self.memberKeys == 'Secrets' || self.validators.exists(v, has(v.memberKeySecret))",
        "a backup has no keys: give each validator its earlier member key in memberKeySecret, or apply the saved Secrets and set memberKeys: Secrets",
    )
    .field_path(".validators")
}

/// The hash of a genesis document.
pub(super) fn chain_id() -> Rule {
    rule(
        "self.matches('^[0-9a-f]{64}$')",
        "a chain id is 64 of 0-9 and a-f, as in status.chainId and genesis.json",
    )
}

/// A positive quantity.
pub(super) fn volume_size() -> Rule {
    rule(
        "isQuantity(self) && quantity(self).isGreaterThan(quantity('0'))",
        "a size must be more than 0, with a suffix such as Ki, Mi, Gi or Ti, for example \"20Gi\"",
    )
}

/// `field` of the volume of validator `who`: of its own `storage`, or of that of `spec`.
fn of_volume(who: &str, spec: &str, field: impl Fn(&str) -> String) -> String {
    let own = field(&format!("{who}.storage"));
    let all = field(&format!("{spec}.storage.data"));
    format!("(has({who}.storage) ? {own} : {all})")
}

/// Checks every validator that exists before and after the change. It compares the effective
/// fields, because a validator's own `storage` can be added or removed while its volume stays.
fn of_each_volume(field: impl Fn(&str) -> String, holds: impl Fn(&str, &str) -> String) -> String {
    let new = of_volume("v", "self", &field);
    let old = of_volume("o", "oldSelf", &field);
    let holds = holds(&new, &old);
    format!("oldSelf.validators.all(o, self.validators.all(v, v.name != o.name || {holds}))")
}

/// A volume cannot be moved to another class.
pub(super) fn volumes_keep_their_class() -> Rule {
    let class = |volume: &str| {
        format!("(has({volume}.storageClassName) ? {volume}.storageClassName : '(default)')")
    };
    rule(
        &of_each_volume(class, |new, old| format!("{new} == {old}")),
        "storageClassName is immutable for validators that exist: their volumes cannot be moved; only new validators can have another class",
    )
    .field_path(".storage")
}

/// A claim's access mode cannot be changed.
pub(super) fn volumes_keep_their_access_mode() -> Rule {
    let mode = |volume: &str| format!("{volume}.accessMode");
    rule(
        &of_each_volume(mode, |new, old| format!("{new} == {old}")),
        "accessMode is immutable for validators that exist: their volumes keep it; only new validators can have another mode",
    )
    .field_path(".storage")
}

/// The certificate has exactly one source.
pub(super) fn secret_or_issuer() -> Rule {
    rule(
        "has(self.secretName) != has(self.issuerRef)",
        "api.tls: set exactly one of secretName and issuerRef",
    )
}

/// A complete SHA-256 digest.
pub(super) fn digest() -> Rule {
    rule("self.matches('^sha256:[0-9a-f]{64}$')", "a digest is sha256: and 64 of 0-9 and a-f")
}

/// As in the OCI distribution specification.
pub(super) fn tag() -> Rule {
    rule(
        "self.matches('^[A-Za-z0-9_][-A-Za-z0-9_.]*$')",
        "a tag must be 1 to 128 letters, digits, _, . and -, and begin with a letter, digit or _, for example \"0.1.0\"",
    )
}

/// Without tag and digest, which have fields of their own.
pub(super) fn repository() -> Rule {
    rule(
        "self.matches('^([A-Za-z0-9]([-A-Za-z0-9.]*[A-Za-z0-9])?(:[0-9]{1,5})?/)?[a-z0-9]([-a-z0-9._/]*[a-z0-9])?$')",
        "a repository must be registry and name without tag or digest, for example \"registry.example/cairn\"",
    )
}

/// A misspelled name would stop no validator.
pub(super) fn fenced_exist() -> Rule {
    rule(
        "!has(self.fencedValidators) || self.fencedValidators.all(f, self.validators.exists(v, v.name == f))",
        "each must be the name of one of spec.validators",
    )
    .field_path(".fencedValidators")
}

/// Names of objects in this namespace.
pub(super) fn object_name() -> Rule {
    rule(
        "self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')",
        "a name is a-z, 0-9, - and ., beginning and ending with a letter or digit",
    )
}

/// Several names of objects.
pub(super) fn object_names() -> Rule {
    rule(
        "self.all(n, n.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$'))",
        "a name is a-z, 0-9, - and ., beginning and ending with a letter or digit",
    )
}

/// The empty class means a volume that exists already.
pub(super) fn class_name() -> Rule {
    rule(
        "self == '' || self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')",
        "a class is a-z, 0-9, - and ., beginning and ending with a letter or digit",
    )
}

/// Keys of Secrets and ConfigMaps.
pub(super) fn data_key() -> Rule {
    rule(
        "self.matches('^[-._a-zA-Z0-9]+$')",
        "a key must be letters, digits, -, _ and ., for example \"genesis.json\"",
    )
}

const HOST: &str = r"^([*][.])?[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$";

/// A host name, which may begin with a wildcard.
pub(super) fn host() -> Rule {
    rule(
        &format!("self.matches('{HOST}')"),
        "a host name must be in lower case, for example \"ledger.example\"",
    )
}

/// Several host names.
pub(super) fn hosts() -> Rule {
    rule(
        &format!("self.all(h, h.matches('{HOST}'))"),
        "a host name must be in lower case, for example \"ledger.example\"",
    )
}

/// The host names that a server answers.
pub(super) fn answered_hosts() -> Rule {
    rule(
        "self.all(h, h.matches('^([*]|[-a-z0-9.]+)$'))",
        "a host name must be in lower case, without a port or a wildcard, for example \"ledger.example\"",
    )
}

/// Anybody can declare a class under a free name, so a name must not open one.
pub(super) fn class_ids() -> Rule {
    rule(
        "self.all(c, c.matches('^([a-z][a-z0-9_-]*:)?[0-9a-f]{64}$'))",
        "name a class by its id, not by its name: 64 of 0-9 and a-f, as `cairn class show NAME` prints it",
    )
}

/// A label's key.
pub(super) fn label_key() -> Rule {
    rule(
        "self.matches('^([a-z0-9]([-a-z0-9.]*[a-z0-9])?/)?[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$')",
        "must be a label of nodes, such as \"kubernetes.io/hostname\" or \"topology.kubernetes.io/zone\"",
    )
}

/// The operator identifies its objects by these keys.
pub(super) fn no_managed_keys() -> Rule {
    rule(
        "self.all(k, !k.startsWith('cairndb.io/') && !k.startsWith('app.kubernetes.io/'))",
        "keys that begin with cairndb.io/ or app.kubernetes.io/ are reserved for the operator",
    )
}

/// Fields of `podOverrides.spec` that would break a validator: its identity, its single pod, its
/// ports.
pub(super) const POD_FIELDS: [(&str, &str); 11] = [
    ("restartPolicy", "string"),
    ("serviceAccountName", "string"),
    ("serviceAccount", "string"),
    ("automountServiceAccountToken", "boolean"),
    ("hostNetwork", "boolean"),
    ("hostPID", "boolean"),
    ("hostIPC", "boolean"),
    ("hostname", "string"),
    ("subdomain", "string"),
    ("nodeName", "string"),
    ("activeDeadlineSeconds", "integer"),
];

/// One rule for each of [`POD_FIELDS`], so that the message contains its name.
pub(super) fn pod_fields_are_ours() -> Vec<Rule> {
    let one = |(field, _): (&str, &str)| {
        rule(
            &format!("!has(self.spec) || !has(self.spec.{field})"),
            &format!("podOverrides.spec.{field} is set by the operator: remove it"),
        )
    };
    POD_FIELDS.into_iter().map(one).collect()
}

/// The operator identifies its pods by these labels and annotations.
pub(super) fn pod_metadata_is_ours() -> Vec<Rule> {
    let one = |field: &str| {
        rule(
            &format!(
                "!has(self.metadata) || !has(self.metadata.{field}) || self.metadata.{field}.all(k, !k.startsWith('cairndb.io/') && !k.startsWith('app.kubernetes.io/'))"
            ),
            &format!(
                "podOverrides.metadata.{field}: keys that begin with cairndb.io/ or app.kubernetes.io/ are reserved for the operator"
            ),
        )
    };
    ["labels", "annotations"].into_iter().map(one).collect()
}

/// Fields of `config` that the operator writes, their types, and what to set instead.
pub(super) const CONFIG_FIELDS: [(&str, &str, &str); 14] = [
    ("name", "string", "set spec.validators instead"),
    ("data", "string", "set spec.storage instead"),
    ("genesis", "string", "set spec.bootstrap instead"),
    ("member_key", "string", "set spec.validators[].memberKeySecret instead"),
    ("create_keys", "boolean", "set spec.validators[].memberKeySecret instead"),
    ("listen", "object", "set spec.api instead"),
    ("peers", "object", "set spec.federation.members instead"),
    ("order", "string", "set spec.order instead"),
    ("log_wait_ms", "integer", "set spec.logWait instead"),
    ("store", "string", "set spec.store instead"),
    ("log_format", "string", "it is always json"),
    ("api.tls", "object", "set spec.api.tls instead"),
    ("api.keys", "object", "set spec.api.keysSecret instead"),
    ("api.public_classes", "array", "set spec.api.publicClasses instead"),
];

/// One rule for each of [`CONFIG_FIELDS`], and for the fields of `spec.tikv`.
pub(super) fn config_fields_are_ours() -> Vec<Rule> {
    let one = |(field, _, instead): (&str, &str, &str)| {
        let there = match field.split_once('.') {
            None => format!("!has(self.{field})"),
            Some((table, _)) => format!("!has(self.{table}) || !has(self.{field})"),
        };
        rule(&there, &format!("config.{field} is written by the operator: {instead}"))
    };
    let tikv = rule(
        "!has(self.tikv) || (!has(self.tikv.pd) && !has(self.tikv.prefix) && !has(self.tikv.keyspace) && !has(self.tikv.tls) && !has(self.tikv.cache_mib))",
        "config.tikv: pd, prefix, keyspace, tls and cache_mib are written by the operator: set spec.tikv instead; only collect_garbage and replace_collector can be set here",
    );
    CONFIG_FIELDS.into_iter().map(one).chain([tikv]).collect()
}
