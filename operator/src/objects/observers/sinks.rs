//! Turns `spec.observers.sinks` into sections of `cairn.toml`, and lists the files of Secrets that they name.
//! The sections are built with `json!`, because they are merged with the JSON of the user's `config`.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{
    EnvVar, ProjectedVolumeSource, SecretProjection, Volume, VolumeProjection,
};
use serde_json::{Value, json};

use crate::{
    crd::{
        EventFilter, NatsSink, PostgresSink, SecretKeyRef, SinksSpec, WebhookHeader, WebhookSink,
    },
    objects::{
        network::port_of_url,
        parts::{SECRET_MODE, default, only_key, unless_empty, variable},
    },
};

/// Where the Secrets are mounted, each key as SECRET/KEY: an error about a file then names both.
pub(super) const FOLDER: &str = "/etc/cairn-sinks";

/// The usual ports of PostgreSQL and PgBouncer. Only the Secret has the real port.
const PORTS_POSTGRES: [u16; 2] = [5432, 6432];

/// The configuration, variables and files that a pod needs to run the sinks.
#[derive(Default)]
pub(super) struct SinkSetup {
    /// The table `sinks` of `cairn.toml`; null without sinks.
    pub(super) sections: Value,
    /// Environment variables.
    pub(super) variables: Vec<EnvVar>,
    /// Names and keys of Secrets.
    files: BTreeSet<(String, String)>,
}

impl SinkSetup {
    pub(super) fn new(sinks: &SinksSpec) -> Self {
        let mut setup = Self::default();
        if let Some(sink) = &sinks.postgres {
            setup.add_postgres(sink);
        }
        for sink in &sinks.webhooks {
            setup.add_webhook(sink);
        }
        for sink in &sinks.nats {
            setup.add_nats(sink);
        }
        setup
    }

    /// The volume with the files, if there are any.
    pub(super) fn volume(&self) -> Option<Volume> {
        let source = |(name, key): &(String, String)| {
            let items = only_key(key, &format!("{name}/{key}"));
            let secret = SecretProjection { name: name.clone(), items, ..default() };
            VolumeProjection { secret: Some(secret), ..default() }
        };
        let sources = Some(self.files.iter().map(source).collect());
        let projected = Some(ProjectedVolumeSource { default_mode: Some(SECRET_MODE), sources });
        (!self.files.is_empty()).then(|| Volume { name: "sinks".into(), projected, ..default() })
    }

    fn add_postgres(&mut self, sink: &PostgresSink) {
        let section = json!({
            "database_file": self.mount_file(Some(&sink.url_secret)),
            "reader_key": self.mount_file(sink.reader_key_secret.as_ref()),
            "schema": sink.schema,
            "merge_into": sink.merge_into,
        });
        self.sections["no_resolve"] = (!sink.resolve).into();
        self.sections["postgres"] = section;
        let [certificate, key] = self.mount_client_certificate(sink.tls_secret_name.as_deref());
        let variables = [
            ("PGSSLMODE", sink.ca_secret.as_ref().map(|_| "verify-full".to_owned())),
            ("PGSSLROOTCERT", self.mount_file(sink.ca_secret.as_ref())),
            ("PGSSLCERT", certificate),
            ("PGSSLKEY", key),
        ];
        let set = variables.into_iter().filter_map(|(name, value)| Some(variable(name, &value?)));
        self.variables.extend(set);
    }

    fn add_webhook(&mut self, sink: &WebhookSink) {
        let mut texts: Vec<String> = Vec::new();
        let mut files: Vec<String> = Vec::new();
        for WebhookHeader { name, value, value_secret } in &sink.headers {
            texts.extend(value.as_ref().map(|value| format!("{name}={value}")));
            files.extend(
                self.mount_file(value_secret.as_ref()).map(|path| format!("{name}={path}")),
            );
        }
        self.sections["webhook"][&sink.name] = json!({
            "endpoint": sink.url,
            "secret_file": self.mount_file(Some(&sink.signing_secret)),
            "token_file": self.mount_file(sink.token_secret.as_ref()),
            "content_type": sink.content_type,
            "header": unless_empty(&texts),
            "header_file": unless_empty(&files),
            "endpoint_ca": self.mount_file(sink.ca_secret.as_ref()),
            "from": sink.from,
            "filter": sink.filter.as_ref().map(filter),
        });
    }

    fn add_nats(&mut self, sink: &NatsSink) {
        let [certificate, key] = self.mount_client_certificate(sink.tls_secret_name.as_deref());
        self.sections["nats"][&sink.name] = json!({
            "server": sink.servers.join(","),
            "stream": sink.stream,
            "subject": sink.subject,
            "user": sink.user,
            "password_file": self.mount_file(sink.password_secret.as_ref()),
            "token_file": self.mount_file(sink.token_secret.as_ref()),
            "nkey_file": self.mount_file(sink.nkey_secret.as_ref()),
            "creds_file": self.mount_file(sink.creds_secret.as_ref()),
            "handshake_first": sink.handshake_first,
            "max_bytes": sink.max_bytes,
            "server_ca": self.mount_file(sink.ca_secret.as_ref()),
            "cert_file": certificate,
            "key_file": key,
            "from": sink.from,
            "filter": sink.filter.as_ref().map(filter),
        });
    }

    /// Adds a key of a Secret to the volume, and returns its path.
    fn mount_file(&mut self, secret: Option<&SecretKeyRef>) -> Option<String> {
        let SecretKeyRef { name, key } = secret?;
        self.files.insert((name.clone(), key.clone()));
        Some(format!("{FOLDER}/{name}/{key}"))
    }

    /// Returns the paths of the certificate and of its key.
    fn mount_client_certificate(&mut self, secret: Option<&str>) -> [Option<String>; 2] {
        ["tls.crt", "tls.key"].map(|key| {
            self.mount_file(Some(&SecretKeyRef { name: secret?.into(), key: key.into() }))
        })
    }
}

/// The ports that the sinks connect to.
pub(super) fn ports(sinks: &SinksSpec) -> impl Iterator<Item = u16> {
    let servers = sinks.nats.iter().flat_map(|sink| &sink.servers);
    let urls = sinks.webhooks.iter().map(|sink| &sink.url).chain(servers);
    urls.filter_map(|url| port_of_url(url))
        .chain(sinks.postgres.iter().flat_map(|_| PORTS_POSTGRES))
}

fn filter(filter: &EventFilter) -> Value {
    let EventFilter {
        asset_id,
        operation,
        public_key,
        class,
        issuer,
        events,
        include,
        refused,
        digest_interval,
    } = filter;
    json!({
        "asset_id": asset_id, "operation": operation, "public_key": public_key, "class": class,
        "issuer": issuer, "events": events, "include": include, "refused": refused,
        "digest_interval": digest_interval,
    })
}
