//! The fields and bodies that several answers have.

use super::{
    Field,
    Kind::{self, Boolean, FreeForm, Id, Integer, List, Text, Time},
    Schema, optional, required,
};

pub(crate) const NUMBER: Kind = Integer(i64::MAX as u64);
pub(crate) const TEXTS: Kind = List(&Text);
pub(crate) const ASSET_ID: Field = required("asset_id", Id, "The id of the asset");
pub(crate) const TRANSACTION_ID: Field =
    required("transaction_id", Id, "The id of the transaction");
pub(crate) const HEIGHT: Field =
    required("height", NUMBER, "The block that has committed the transaction");
pub(crate) const TIME: Field = required("time", Time, "The time of that block");
pub(crate) const SHOWN_METADATA: Field =
    optional("metadata", FreeForm, "The metadata of the transaction");
pub(crate) const ERASED: Field =
    optional("erased", Boolean, "True if data and metadata were erased");
pub(crate) const PRUNED: Field = optional(
    "pruned",
    Boolean,
    "True if the request is a repetition, and the validators have pruned the first write. The gateway could then compare only a part of the request",
);
pub(crate) const FROZEN: Field =
    optional("frozen", Boolean, "True if the authority has frozen the asset");
pub(crate) const WITHDRAWN: Field =
    optional("withdrawn", Boolean, "True if the authority has withdrawn the asset");
pub(crate) const EXPIRED: Field = optional("expired", Boolean, "True if the asset has expired");
pub(crate) const STATUS: Field = required(
    "status",
    Kind::Word(
        "AssetStatus",
        &["withdrawn", "frozen", "tainted", "retired", "expired", "unchecked", "in_force"],
    ),
    "The first of these statuses that applies. `tainted` means made from a frozen or withdrawn asset. `unchecked` means that the gateway could not read all that the asset was made from",
);
pub(crate) const NEXT: Field =
    optional("next", Text, "The `cursor` of the next page; left out on the last");

#[rustfmt::skip]
pub(crate) const WRITTEN: Schema = Schema { name: "Written", fields: &[
    optional("asset_id", Id, "The asset, record or attestation; left out for a class"),
    TRANSACTION_ID, HEIGHT, PRUNED,
]};

#[rustfmt::skip]
pub(crate) const ATTESTATION_ENDED: Schema = Schema { name: "AttestationEnded", fields: &[
    optional("asset_id", Id, "The attestation"),
    TRANSACTION_ID, HEIGHT, PRUNED,
    optional("still_admitted_by", Id, "Another attestation of the same class that still admits the same account"),
]};

pub(crate) const fn items(kind: Kind) -> Field {
    required("items", kind, "The rows of this page")
}

#[rustfmt::skip]
pub(crate) const PROBLEM: Schema = Schema { name: "Problem", fields: &[
    required("type",       Text,   "Always `about:blank`"),
    required("title",      Text,   "The name of the HTTP status"),
    required("status",     NUMBER, "The HTTP status"),
    required("code",       Text,   "A stable code, on which programs may rely"),
    required("cause",      Text,   "A short description of the code"),
    required("detail",     Text,   "What is wrong with this request"),
    optional("field",      Text,   "The field, parameter or header that is the cause"),
    required("request_id", Text,   "The id of the request in the gateway's log"),
    optional("outcome",    Text,   "`unknown` if the write may still be committed: repeat it with its `Idempotency-Key`"),
    optional("id",         Id,     "The transaction whose outcome is unknown, or that has used the idempotency key"),
]};
