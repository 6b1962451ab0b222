//! The auditor's PostgreSQL: one pod that takes only connections with TLS and a password.

use serde_json::json;

use crate::{catalogue::certificates::Authority, scenario::Scenario};

pub(super) const URL: &str = "postgresql://cairn:secret@db/ledger";

const START: &str = r#"set -e
initdb --no-sync --encoding=UTF8 --locale=C --username=postgres
printf 'local all all trust\nhostssl all all all scram-sha-256\n' >$PGDATA/pg_hba.conf
printf "CREATE ROLE cairn LOGIN PASSWORD 'secret'\nCREATE DATABASE ledger OWNER cairn\n" | postgres --single postgres
exec postgres -h '*' -k /data -c jit=off -c ssl=on -c ssl_cert_file=/tls/tls.crt -c ssl_key_file=/tls/tls.key"#;

/// Creates the pod and the Service `db`, and the Secret `db-ca`.
pub(super) fn start(scenario: &Scenario, image: &str) -> anyhow::Result<()> {
    let authority = Authority::new(scenario)?;
    let mut files = authority.sign("DNS:db", 1)?;
    files["ca.crt"] = authority.certificate()?.into();
    let objects = json!({ "apiVersion": "v1", "kind": "List", "items": [{
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "db-ca" }, "stringData": files,
    }, {
        "apiVersion": "v1", "kind": "Service", "metadata": { "name": "db" },
        "spec": { "selector": { "app": "db" }, "ports": [{ "port": 5432 }] },
    }, {
        "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "db", "labels": { "app": "db" } },
        "spec": {
            "terminationGracePeriodSeconds": 1,
            "securityContext": { "runAsNonRoot": true, "fsGroup": 65532, "seccompProfile": { "type": "RuntimeDefault" } },
            "containers": [{
                "name": "db", "image": image, "imagePullPolicy": "Never", "command": ["/bin/sh", "-c", START],
                "env": [{ "name": "PGDATA", "value": "/data/cluster" }],
                "securityContext": { "allowPrivilegeEscalation": false, "capabilities": { "drop": ["ALL"] } },
                "volumeMounts": [{ "name": "data", "mountPath": "/data" }, { "name": "tls", "mountPath": "/tls" }],
            }],
            "volumes": [
                { "name": "data", "emptyDir": {} },
                { "name": "tls", "secret": { "secretName": "db-ca", "defaultMode": 0o440 } },
            ],
        },
    }]});
    // The namespace has its ServiceAccount a moment later.
    scenario.until("the pod of PostgreSQL exists", || scenario.apply("a database", &objects))
}

/// The ids of all committed transactions.
pub(super) fn ids(scenario: &Scenario) -> anyhow::Result<Vec<String>> {
    Ok(query(scenario, "SELECT id FROM cairn.transactions")?.lines().map(str::to_owned).collect())
}

/// Lets the sink log in or not, and ends its connections.
pub(super) fn allow_logins(scenario: &Scenario, allowed: bool) -> anyhow::Result<()> {
    query(scenario, if allowed { "ALTER ROLE cairn LOGIN" } else { "ALTER ROLE cairn NOLOGIN" })?;
    query(
        scenario,
        "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'cairn'",
    )
    .map(drop)
}

fn query(scenario: &Scenario, sql: &str) -> anyhow::Result<String> {
    scenario.kubectl_quiet(&[
        "exec",
        "db",
        "--",
        "psql",
        "host=/data user=postgres dbname=ledger",
        "-Atc",
        sql,
    ])
}
