//! Idempotency keys.

use super::*;
use crate::handlers::keys;

#[rustfmt::skip]
pub(super) static ROUTES: &[Route] = &[
    Route { label: "gateway/closeKey", path: "/v1/accounts/{name}/closed-keys", summary: "Close an idempotency key, or get its first result",
        action: Action::AnyWrite, parameters: &[SIGNING_ACCOUNT], body: Some(&CLOSE_KEY), answer: Object(&FINAL_KEY),
        handler: Direct(keys::close), ..POST },
];

#[rustfmt::skip]
const CLOSE_KEY: Schema = Schema { name: "CloseKeyRequest", fields: &[
    required("key", Text, "The idempotency key of a write that this account signs first"),
]};

#[rustfmt::skip]
const FINAL_KEY: Schema = Schema { name: "FinalKey", fields: &[
    required("closed",       Boolean,              "True if nothing was written under the key, and nothing ever will be"),
    optional("transactions", List(&Object(&WRITTEN)), "If `closed` is false: the transactions of the write, in order"),
]};
