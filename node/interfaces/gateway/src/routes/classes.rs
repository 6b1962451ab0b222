//! Classes.

use super::*;
use crate::handlers::classes;

#[rustfmt::skip]
pub(super) static ROUTES: &[Route] = &[
    Route { label: "gateway/declareClass", path: "/v1/classes", summary: "Declare a class, or its next version",
        action: Action::Class, body: Some(&CLASS),
        handler: Write { plan: classes::declaration, answer: classes::declared }, ..POST },
];

const POWERS: Kind = List(&Word("Power", &["freeze", "reassign", "withdraw"]));

#[rustfmt::skip]
const CLASS_AUTHORITY: Schema = Schema { name: "Authority", fields: &[
    optional("account", Name(Recipient),    "The account that can act in place of the owners"),
    optional("address", Address(Recipient), "In place of `account`"),
    required("may",     POWERS,             "Its powers"),
    optional("dropped", POWERS,             "The powers that earlier versions had, and that it gives up for ever"),
]};

#[rustfmt::skip]
const EDITORS: Schema = Schema { name: "Editors", fields: &[
    optional("accounts",  NAMES,     "The accounts that are editors"),
    optional("addresses", ADDRESSES, "Other parties that are"),
    optional("issuers",   Boolean,   "Whether each issuer is one too"),
]};

#[rustfmt::skip]
const CLASS: Schema = Schema { name: "ClassRequest", fields: &[
    required("name",             ClassName,    "The name of the class"),
    required("administrator",    Name(Signer), "The account that signs this version and the next"),
    optional("version",          Integer(u32::MAX as u64), "By default 1. A later version keeps what the request leaves out"),
    optional("description",      Text,         "A text for people"),
    optional("issuers",          NAMES,        "The accounts that may create and issue; by default the administrator"),
    optional("issuer_addresses", ADDRESSES,    "Other parties that may. With `issuers` they are one list, which either replaces whole"),
    optional("reissuable",       Boolean,      "Whether more of an asset can be issued"),
    optional("decimals",         Integer(18),  "The decimal places of amounts. They never change"),
    optional("records",          Boolean,      "Whether its assets are records. It never changes"),
    optional("editors",          Object(&EDITORS), "Who updates and deletes the records, in place of their owners. It replaces the earlier list"),
    optional("cosigner",         Name(Signer), "The present authority, if this version replaces it or drops a power"),
    optional("unique",           List(&Text),  "Fields of the data in which no two assets have the same value"),
    optional("compare",          Word("Comparison", &["exact", "looks", "compact"]), "How unique values are compared"),
    optional("expires_field",    Text,         "The field of the data that says when an asset expires"),
    optional("data_schema",      FreeForm,     "A JSON Schema for the data"),
    optional("metadata_schema",  FreeForm,     "A JSON Schema for the metadata"),
    optional("sealed",           SEALS,        "Fields that every write must seal"),
    optional("authority",        Object(&CLASS_AUTHORITY), "Who can freeze, reassign or withdraw"),
]};
