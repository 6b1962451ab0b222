//! The bodies and parameters of requests.

use super::{
    Field,
    Kind::{
        self, Address, Amount, Boolean, ClassName, FreeForm, Id, Integer, List, Name, Object, Text,
        Time, WholeAsset, Word,
    },
    Schema, optional, required,
};
use crate::grants::Role::{Holder, Reader, Recipient, Signer};

const NAMES: Kind = List(&Name(Recipient));
const ADDRESSES: Kind = List(&Address(Recipient));
const POWERS: Kind = List(&Word("Power", &["freeze", "reassign", "withdraw"]));
const SEALS: Kind = List(&Object(&SEAL));

const ASSET: Field = required("asset", Id, "The id of the asset");
const AMOUNT: Field =
    required("amount", Amount, "The amount, in the decimals of the asset's class");
const PAYER: Field = required("from", Name(Signer), "The account that pays");
const ISSUER: Field = required("issuer", Name(Signer), "The account that signs");
const TO: Field = optional("to", Name(Recipient), "The account that receives");
const TO_ADDRESS: Field = optional(
    "to_address",
    Address(Recipient),
    "In place of `to`: another party's address or public key",
);
const DATA: Field = required("data", FreeForm, "The content, which the ledger keeps");
const METADATA: Field =
    optional("metadata", FreeForm, "Notes on this transaction, such as an order number");
const SEAL_FIELDS: Field =
    optional("seal", SEALS, "Fields to encrypt, besides those that the class seals");
const AUTHORITY: Field =
    required("authority", Name(Signer), "The account that is the authority of the class");
const REASON: Field = required("reason", Text, "The reason, which is published");
const TAKEN_FROM: Field = optional("from", Name(Holder), "The account that loses the shares");
const TAKEN_FROM_ADDRESS: Field = optional("from_address", Address(Holder), "In place of `from`");
const OWNER: Field = required(
    "owner",
    Name(Signer),
    "The account that owns the record. If the record has editors, one of them changes it",
);

#[rustfmt::skip]
const SEAL: Schema = Schema { name: "Seal", fields: &[
    required("field",            Text,      "A path, such as `data.price` or `metadata.customer`"),
    optional("readers",          NAMES,     "The accounts that can open it. Each must have published its reader key"),
    optional("reader_addresses", ADDRESSES, "Other parties that can open it"),
]};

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
pub(crate) const CLASS: Schema = Schema { name: "ClassRequest", fields: &[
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

#[rustfmt::skip]
pub(crate) const CREATE: Schema = Schema { name: "CreateRequest", fields: &[
    ISSUER, DATA,
    optional("amount", Amount,    "The amount, in the decimals of the class; by default 1"),
    optional("class",  ClassName, "The class. Without one, no more can be issued"),
    TO, TO_ADDRESS, METADATA, SEAL_FIELDS,
]};

pub(crate) const ISSUE: Schema = Schema {
    name: "IssueRequest",
    fields: &[ASSET, ISSUER, AMOUNT, TO, TO_ADDRESS, METADATA, SEAL_FIELDS],
};

pub(crate) const TRANSFER: Schema = Schema {
    name: "TransferRequest",
    fields: &[ASSET, PAYER, TO, TO_ADDRESS, AMOUNT, METADATA, SEAL_FIELDS],
};

#[rustfmt::skip]
pub(crate) const TRANSFER_GROUP: Schema = Schema { name: "TransferGroupRequest", fields: &[
    required("transfers", List(&Object(&TRANSFER)), "Those with the same `from` and `asset` become one transaction, of at most 16"),
]};

#[rustfmt::skip]
pub(crate) const REVERSAL: Schema = Schema { name: "ReversalRequest", fields: &[
    required("transaction_id", Id,           "The transfer, or the capture of a hold"),
    required("by",             Name(Signer), "Its receiver, which pays all of it back"),
    METADATA,
]};

pub(crate) const RETIRE: Schema =
    Schema { name: "RetireRequest", fields: &[ASSET, PAYER, AMOUNT, METADATA, SEAL_FIELDS] };

#[rustfmt::skip]
pub(crate) const HOLD: Schema = Schema { name: "HoldRequest", fields: &[
    ASSET, PAYER, TO, TO_ADDRESS, AMOUNT,
    required("until", Time, "Before it, the receiver can capture or cancel. From then on, the payer can cancel"),
    METADATA, SEAL_FIELDS,
]};

#[rustfmt::skip]
pub(crate) const CAPTURE: Schema = Schema { name: "CaptureRequest", fields: &[
    required("by",     Name(Signer), "The receiver"),
    optional("amount", Amount,       "By default everything. The rest returns to the payer"),
    METADATA, SEAL_FIELDS,
]};

#[rustfmt::skip]
pub(crate) const CANCEL: Schema = Schema { name: "CancelRequest", fields: &[
    required("by", Name(Signer), "The receiver before the hold's `until`, and the payer from then on"),
    METADATA, SEAL_FIELDS,
]};

#[rustfmt::skip]
pub(crate) const ATTEST: Schema = Schema { name: "AttestRequest", fields: &[
    ISSUER,
    optional("about_asset",   Id,                 "The asset that it is about"),
    optional("about",         Name(Recipient),    "In place of `about_asset`: an account"),
    optional("about_address", Address(Recipient), "In place of `about_asset`: another party"),
    DATA,
    optional("class",         ClassName,          "The class of the attestation"),
    METADATA, SEAL_FIELDS,
]};

pub(crate) const RECORD: Schema = Schema {
    name: "RecordRequest",
    fields: &[
        required("class", ClassName, "A class with `records`"),
        OWNER,
        DATA,
        METADATA,
        SEAL_FIELDS,
    ],
};

#[rustfmt::skip]
pub(crate) const UPDATE: Schema = Schema { name: "UpdateRequest", fields: &[
    OWNER, DATA,
    optional("keep_version", Boolean, "Obey the schemas of the record's own version of its class, and not the current ones"),
    METADATA, SEAL_FIELDS,
]};

pub(crate) const ACCEPTANCE: Schema = Schema { name: "AcceptanceRequest", fields: &[OWNER] };

#[rustfmt::skip]
pub(crate) const FREEZE: Schema = Schema { name: "FreezeRequest", fields: &[
    AUTHORITY, REASON,
    optional("asset",           WholeAsset,      "An asset, whoever owns it"),
    optional("class",           ClassName,       "In place of `asset`: all that one owner has of this class"),
    optional("account",         Name(Holder),    "With `class`: that owner"),
    optional("account_address", Address(Holder), "In place of `account`"),
]};

pub(crate) const REASSIGN: Schema = Schema {
    name: "ReassignRequest",
    fields: &[AUTHORITY, ASSET, TAKEN_FROM, TAKEN_FROM_ADDRESS, TO, TO_ADDRESS, AMOUNT, REASON],
};

pub(crate) const WITHDRAW: Schema = Schema {
    name: "WithdrawRequest",
    fields: &[AUTHORITY, ASSET, TAKEN_FROM, TAKEN_FROM_ADDRESS, AMOUNT, REASON],
};

pub(crate) const EMPTY: Schema = Schema { name: "ReaderKeyRequest", fields: &[] };

pub(crate) const ID: Field = required("id", Id, "Its id");
pub(crate) const ACCOUNT: Field = required("name", Name(Holder), "The account");
pub(crate) const SIGNING_ACCOUNT: Field = required("name", Name(Signer), "The account");
pub(crate) const RECORD_OWNER: Field = OWNER;
pub(crate) const READER: Field =
    optional("reader", Name(Reader), "Opens the fields that are sealed for this account");
pub(crate) const OF_ASSET: Field = optional("asset", Id, "Only the rows of this asset");
pub(crate) const LIMIT: Field =
    optional("limit", Integer(1000), "The most rows of the page; by default 100");
pub(crate) const CURSOR: Field = optional("cursor", Text, "`next` of the page before");
pub(crate) const ORDER: Field =
    optional("order", Word("Order", &["asc", "desc"]), "By default `asc`, the oldest first");
pub(crate) const SINCE: Field = optional("since", Text, "The first day or time of the period");
pub(crate) const UNTIL: Field = optional("until", Text, "The last day or time that counts");
