//! Writes `gateway.toml`.

use serde_json::{Value, json};

use crate::{
    crd::LedgerGatewaySpec,
    names::{PORT_GATEWAY, PORT_GATEWAY_ADMIN},
    objects::{any_address, merge, to_toml_text},
};

/// Where the ConfigMap is mounted. A Secret is at this path with a suffix, such as `-keys`.
pub(super) const FOLDER: &str = "/etc/cairn-gateway";

/// The text of the file: the user's fields, and over them those that the operator sets.
pub(super) fn gateway_toml(gateway: &LedgerGatewaySpec, fingerprint: &str) -> String {
    let mut config =
        json!({ "listen": any_address(PORT_GATEWAY), "admin": any_address(PORT_GATEWAY_ADMIN) });
    merge(&mut config, gateway.config.as_ref().unwrap_or(&json!({})));
    let mut fixed = json!({
        "secret_file": format!("{}/gateway.secret", secret_folder()),
        "fingerprint": fingerprint,
        "grants": grants(gateway),
        "api": { "keys": { "file": format!("{FOLDER}-keys/api-keys.toml") } },
    });
    if !gateway.later_secret_names.is_empty() {
        let file = |number| format!("{}-{number}/gateway.secret", secret_folder());
        fixed["later_secret_files"] = (1..=gateway.later_secret_names.len()).map(file).collect();
    }
    if gateway.tls_secret_name.is_some() {
        fixed["api"]["tls"] = json!({
            "certificates": format!("{FOLDER}-tls/tls.crt"),
            "key": format!("{FOLDER}-tls/tls.key"),
        });
    }
    merge(&mut config, &fixed);
    to_toml_text(config)
}

fn grants(gateway: &LedgerGatewaySpec) -> Value {
    if gateway.grants.is_empty() {
        return json!([{ "key": "admin", "accounts": ["*"], "actions": ["*"] }]);
    }
    json!(gateway.grants)
}

/// Where the pods have the Secret with the gateway's secret.
pub(crate) fn secret_folder() -> String {
    format!("{FOLDER}-secret")
}
