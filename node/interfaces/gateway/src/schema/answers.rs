//! The bodies of answers.

use super::{
    Field,
    Kind::{self, Amount, Boolean, FreeForm, Id, Integer, List, Object, Text, Time},
    Schema, optional, required,
};

const NUMBER: Kind = Integer(i64::MAX as u64);
const TEXTS: Kind = List(&Text);

const ASSET_ID: Field = required("asset_id", Id, "The asset");
const TRANSACTION_ID: Field = required("transaction_id", Id, "The transaction");
const HEIGHT: Field = required("height", NUMBER, "The block that has committed it");
const TIME: Field = required("time", Time, "The time of that block");
const METADATA: Field = optional("metadata", FreeForm, "The metadata of the transaction");
const ERASED: Field = optional("erased", Boolean, "True if data and metadata were erased");
const FROZEN: Field = optional("frozen", Boolean, "True if the authority has frozen it");
const WITHDRAWN: Field = optional("withdrawn", Boolean, "True if the authority has withdrawn it");
const EXPIRED: Field = optional("expired", Boolean, "True if the asset has expired");
const NEXT: Field = optional("next", Text, "The `cursor` of the next page; left out on the last");

#[rustfmt::skip]
pub(crate) const WRITTEN: Schema = Schema { name: "Written", fields: &[
    optional("asset_id", Id, "The asset, record or attestation; left out for a class"),
    TRANSACTION_ID, HEIGHT,
    optional("warnings", TEXTS, "Of an update: one for each sealed field that it leaves out"),
]};

#[rustfmt::skip]
pub(crate) const WRITTEN_GROUP: Schema = Schema { name: "WrittenGroup", fields: &[
    required("items", List(&Object(&WRITTEN)), "One for each transfer, in order"),
]};

#[rustfmt::skip]
pub(crate) const FREEZE_STATE: Schema = Schema { name: "FreezeState", fields: &[
    required("frozen",         Boolean, "The state that was asked for"),
    optional("transaction_id", Id,      "Left out if that was the state already"),
    optional("height",         NUMBER,  "The block that has committed it"),
]};

#[rustfmt::skip]
pub(crate) const ACCOUNT: Schema = Schema { name: "Account", fields: &[
    required("name",       Text, "Its name, which only this gateway knows"),
    required("address",    Text, "The address to which other parties pay"),
    required("public_key", Text, "The same as the ledger writes it"),
]};

#[rustfmt::skip]
pub(crate) const ACCEPTED: Schema = Schema { name: "Accepted", fields: &[
    required("version",        NUMBER, "The version of its class whose powers apply to the record"),
    optional("transaction_id", Id,     "Left out if they applied already"),
    optional("height",         NUMBER, "The block that has committed it"),
]};

pub(crate) const READER_KEY: Schema =
    Schema { name: "ReaderKeyPublished", fields: &[TRANSACTION_ID] };

#[rustfmt::skip]
const BALANCE: Schema = Schema { name: "Balance", fields: &[
    ASSET_ID,
    required("amount",   Amount,  "What the account owns alone, without holds"),
    optional("held",     Amount,  "What it has put into open holds"),
    optional("incoming", Amount,  "What open holds have for it"),
    optional("joint",    Amount,  "What it owns together with others"),
    optional("frozen",   Boolean, "True if the authority has frozen the asset or the account"),
    EXPIRED,
]};

#[rustfmt::skip]
const STATEMENT_ENTRY: Schema = Schema { name: "StatementEntry", fields: &[
    TRANSACTION_ID, ASSET_ID, HEIGHT, TIME,
    required("kind",           Text,   "What it means for the account"),
    required("amount",         Amount, "The change of the balance; negative for a payment"),
    required("balance",        Amount, "The balance after it"),
    required("counterparties", TEXTS,  "Up to 16 addresses on the other side"),
    METADATA, ERASED,
]};

#[rustfmt::skip]
const HOLD: Schema = Schema { name: "Hold", fields: &[
    required("id",           Id,     "The transaction that has made it"),
    ASSET_ID,
    required("amount",       Amount, "What is held"),
    required("from_address", Text,   "The payer"),
    required("to_address",   Text,   "The receiver"),
    required("until",        Time,   "Its deadline"),
    optional("frozen",       Boolean, "True if a freeze of the asset or of a party stops its capture"),
    EXPIRED,
]};

#[rustfmt::skip]
pub(crate) const ASSET: Schema = Schema { name: "Asset", fields: &[
    ASSET_ID,
    optional("class",    Text,        "Its class"),
    required("decimals", Integer(18), "The decimal places of its amounts"),
    optional("data",     FreeForm,    "Its data; of a record, the last revision"),
    optional("deleted",  Boolean,     "True if it is a deleted record"),
    FROZEN, WITHDRAWN, EXPIRED, ERASED,
]};

#[rustfmt::skip]
const OUTPUT: Schema = Schema { name: "Output", fields: &[
    required("amount",    Amount,  "Its amount"),
    required("addresses", TEXTS,   "Its owners; both parties of a hold"),
    optional("retired",   Boolean, "True if it has left circulation"),
]};

#[rustfmt::skip]
pub(crate) const TRANSACTION: Schema = Schema { name: "Transaction", fields: &[
    TRANSACTION_ID, ASSET_ID,
    required("operation", Text,                   "Such as `CREATE` or `TRANSFER`"),
    HEIGHT,
    required("signers",   TEXTS,                  "The addresses that its inputs name"),
    required("outputs",   List(&Object(&OUTPUT)), "Who gets how much, the change included"),
    optional("data",      FreeForm,               "The data of a creation; left out in a history"),
    METADATA, ERASED,
]};

#[rustfmt::skip]
pub(crate) const RECORD: Schema = Schema { name: "Record", fields: &[
    required("id",       Id,       "The record"),
    required("revision", NUMBER,   "The number of the revision, from 1. In quotes it is the `ETag`"),
    optional("data",     FreeForm, "The whole data; left out after a deletion or an erasure"),
    required("deleted",  Boolean,  "Whether this revision deletes the record"),
    required("signers",  TEXTS,    "The addresses that have written this revision"),
    TRANSACTION_ID, HEIGHT, TIME, FROZEN, WITHDRAWN, ERASED,
]};

const fn items(kind: Kind) -> Field {
    required("items", kind, "The rows of this page")
}

pub(crate) const BALANCE_PAGE: Schema =
    Schema { name: "BalancePage", fields: &[items(List(&Object(&BALANCE))), NEXT] };
pub(crate) const STATEMENT_PAGE: Schema =
    Schema { name: "StatementPage", fields: &[items(List(&Object(&STATEMENT_ENTRY))), NEXT] };
pub(crate) const HOLD_PAGE: Schema =
    Schema { name: "HoldPage", fields: &[items(List(&Object(&HOLD))), NEXT] };
pub(crate) const TRANSACTION_PAGE: Schema =
    Schema { name: "TransactionPage", fields: &[items(List(&Object(&TRANSACTION))), NEXT] };
pub(crate) const RECORD_PAGE: Schema =
    Schema { name: "RecordPage", fields: &[items(List(&Object(&RECORD))), NEXT] };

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
    optional("id",         Id,     "The transaction whose outcome is unknown, or that has used the key"),
]};
