//! The CEL rules about observers and sinks.

use kube::core::Rule;

use super::{HOST_PORT, rule};

/// An object without validators cannot make a genesis, and knows no validator's address.
pub(in crate::crd) fn runs_or_follows_a_chain() -> Rule {
    rule(
        "self.validators.size() > 0 || (has(self.observers) && has(self.observers.peers) \
         && self.observers.peers.size() > 0 && has(self.bootstrap.genesisRef))",
        "name at least one validator; an object of observers only needs observers.peers and bootstrap.genesisRef",
    )
    .field_path(".validators")
}

/// These fields would have no effect.
pub(in crate::crd) fn only_members_govern() -> Rule {
    rule(
        "self.validators.size() > 0 || !(has(self.federation) || has(self.admittedObservers) \
         || has(self.tikv) || has(self.chain.protocol))",
        "federation, admittedObservers, tikv and chain.protocol need validators: remove them",
    )
}

/// An edit that drops the list by mistake must not stop the validators.
pub(in crate::crd) fn role_stays() -> Rule {
    rule(
        "(self.validators.size() > 0) == (oldSelf.validators.size() > 0)",
        "an object with validators keeps at least one, and one of observers only gets none: create another object",
    )
    .field_path(".validators")
}

/// The objects of observers are named `<cluster>-observers`, and their claims end with an ordinal.
pub(in crate::crd) fn names_of_observers_are_free() -> Rule {
    rule(
        "!has(self.observers) || !self.validators.exists(v, v.name.startsWith('observers'))",
        "the name of a validator must not begin with observers, because the observers' objects have that name",
    )
    .field_path(".observers")
}

/// The validators admit the object's own observers under this name.
pub(in crate::crd) fn own_admission_is_free() -> Rule {
    rule(
        "!has(self.spec.admittedObservers) || self.spec.admittedObservers.all(o, o.name != self.metadata.name + '-observers')",
        "this object's name with -observers is taken by spec.observers: choose another name",
    )
    .field_path(".spec.admittedObservers")
}

/// A member admits a key once.
pub(in crate::crd) fn observer_keys_differ() -> Rule {
    rule(
        "self.all(o, self.exists_one(p, p.publicKey == o.publicKey))",
        "duplicate publicKey: each admitted observer needs its own",
    )
}

/// `kubectl scale` makes `spec.observers` with only `replicas`. A rule can explain that, and `required` cannot.
pub(in crate::crd) fn observers_have_a_key() -> Rule {
    rule(
        "has(self.keySecret)",
        "observers need keySecret, and kubectl scale changes only the number of observers. Validators are added and removed by name: edit spec.validators, or run kubectl cairn members add LEDGER NAME. spec.suspend stops all of them",
    )
}

/// Observers serve clients, and must not hold a key that votes in elections.
pub(in crate::crd) fn observers_have_their_own_key() -> Rule {
    rule(
        "!has(self.observers) || !has(self.observers.keySecret) || !self.validators.exists(v, has(v.memberKeySecret) \
         && v.memberKeySecret.name == self.observers.keySecret.name && v.memberKeySecret.key == self.observers.keySecret.key)",
        "this is a validator's member key: make another for the observers with cairn key new",
    )
    .field_path(".observers.keySecret")
}

/// The resolver submits transactions. What `kubectl scale` makes is checked before it has its defaults.
pub(in crate::crd) fn resolver_may_write() -> Rule {
    rule(
        "!has(self.sinks) || self.forwardWrites || !has(self.sinks.postgres) || !self.sinks.postgres.resolve",
        "sinks.postgres.resolve submits transactions: set forwardWrites to true",
    )
}

/// A DNS label.
pub(in crate::crd) fn label(example: &str) -> Rule {
    rule(
        "self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')",
        &format!(
            "a name must be a-z, 0-9 and -, without - at either end, for example \"{example}\""
        ),
    )
}

/// Credentials would be readable by everyone who may read the object.
pub(in crate::crd) fn webhook_url() -> Rule {
    rule(
        "self.matches('^https?://[^/?#@ ]+([/?][^ ]*)?$')",
        "must be an http or https URL without credentials, for example \"https://shop.example/events\"",
    )
}

/// In `cairn.toml` the name ends at the first `=` or `:`.
pub(in crate::crd) fn header_name() -> Rule {
    rule(
        "self.matches('^[-A-Za-z0-9_.]+$')",
        "the name of a header must be one word, for example \"X-Api-Key\"",
    )
}

/// A header has one value.
pub(in crate::crd) fn one_header_value() -> Rule {
    rule("has(self.value) != has(self.valueSecret)", "set either value or valueSecret")
}

/// The NetworkPolicy needs the ports.
pub(in crate::crd) fn nats_urls() -> Rule {
    rule(
        &format!("self.all(s, s.matches('^(nats|tls)://{}'))", &HOST_PORT[1..]),
        "a server must be nats://host:port or tls://host:port without credentials, for example \"nats://nats:4222\"",
    )
}

/// NATS takes a user with a password, a token, an NKey, or a JWT with its NKey.
pub(in crate::crd) fn one_login() -> Rule {
    rule(
        "has(self.user) == has(self.passwordSecret) && (has(self.user) ? 1 : 0) + (has(self.tokenSecret) ? 1 : 0) \
         + (has(self.nkeySecret) ? 1 : 0) + (has(self.credsSecret) ? 1 : 0) <= 1",
        "set user with passwordSecret, or one of tokenSecret, nkeySecret and credsSecret, or none of them",
    )
}

/// Where a sink of events begins.
pub(in crate::crd) fn first_block() -> Rule {
    rule("self.matches('^(start|now|[1-9][0-9]{0,17})$')", "must be start, now, or a height from 1")
}
