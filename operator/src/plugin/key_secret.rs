//! The Secret with a member key, as the plugin reads and makes it.

use cairn_ledger::signature::SigningKey;
use k8s_openapi::api::core::v1::Secret;
use serde_json::{Value, json};

use super::kubectl::Kubectl;
use crate::{
    crd::SecretKeyRef,
    names::{LABEL_MEMBER_KEY_OF, LABEL_SECRET_OF, MEMBER_KEY_ENTRY, member_key_secret},
};

/// Where `memberKeys: Secrets` keeps the key of a validator.
pub(super) fn place(ledger: &str, validator: &str) -> SecretKeyRef {
    SecretKeyRef { name: member_key_secret(ledger, validator), key: MEMBER_KEY_ENTRY.into() }
}

pub(super) fn manifest(ledger: &str, place: &SecretKeyRef, key: &SigningKey) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Secret", "immutable": true,
        "metadata": { "name": place.name, "labels": { LABEL_MEMBER_KEY_OF: ledger, LABEL_SECRET_OF: ledger } },
        "stringData": { &place.key: cairn_keys::file_text(key, false) },
    })
}

/// `None` if there is no such Secret.
pub(super) fn read(kubectl: &Kubectl, place: &SecretKeyRef) -> Result<Option<SigningKey>, String> {
    let Some(secret) = kubectl.find::<Secret>("secrets", &place.name)? else { return Ok(None) };
    let bytes = secret.data.unwrap_or_default().remove(&place.key).unwrap_or_default();
    let key = cairn_keys::parse(&String::from_utf8_lossy(&bytes.0));
    key.map(Some).map_err(|why| format!("the Secret {}, {}: {why}", place.name, place.key))
}
