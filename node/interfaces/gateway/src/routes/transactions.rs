//! Reads of transactions.

use super::*;
use crate::handlers::transactions;

#[rustfmt::skip]
pub(super) static ROUTES: &[Route] = &[
    Route { label: "gateway/getHistory", path: "/v1/assets/{id}/history", summary: "The transactions of an asset, of all accounts",
        action: Action::Ledger, parameters: &[Field { name: "id", ..ASSET }, READER, SHARD, LIMIT, CURSOR], answer: Object(&TRANSACTION_PAGE),
        handler: Direct(transactions::history), ..GET },
    Route { label: "gateway/getTransaction", path: "/v1/transactions/{id}", summary: "A committed transaction",
        parameters: &[ID, INVOLVED, READER], answer: Object(&TRANSACTION), handler: Direct(transactions::transaction), ..GET },
    Route { label: "gateway/getReceipt", path: "/v1/transactions/{id}/receipt", summary: "The proof of a transaction's outcome, for `cairn verify`",
        parameters: &[ID, INVOLVED], handler: Direct(transactions::receipt), ..GET },
];

#[rustfmt::skip]
const INVOLVED: Field =
    optional("account", Name(Holder), "An account in the transaction. You need to give it only if the grant has a prefix, and that account is not opened");
const SHARD: Field = optional("shard", Text, "The shard to read; by default the asset's home");

#[rustfmt::skip]
const OUTPUT: Schema = Schema { name: "Output", fields: &[
    required("amount",    Amount,  "The amount"),
    required("addresses", TEXTS,   "The owners of the amount; for a hold, both parties"),
    optional("retired",   Boolean, "True if the amount has left circulation"),
]};

#[rustfmt::skip]
const TRANSACTION: Schema = Schema { name: "Transaction", fields: &[
    TRANSACTION_ID, ASSET_ID,
    required("operation", Text,                   "Such as `CREATE` or `TRANSFER`"),
    HEIGHT,
    required("signers",   TEXTS,                  "The issuer of a creation, or the owners of what is spent. Of a joint amount these are all owners, although fewer may have signed"),
    required("outputs",   List(&Object(&OUTPUT)), "Who gets how much, including the change that returns to the payer"),
    optional("data",      FreeForm,               "The data of a creation; left out in a history"),
    SHOWN_METADATA, ERASED,
]};

#[rustfmt::skip]
const TRANSACTION_PAGE: Schema = Schema { name: "TransactionPage", fields: &[
    items(List(&Object(&TRANSACTION))), NEXT,
    optional("other_shards", TEXTS, "The shards whose transactions are not in this list: read each with `shard`"),
]};
