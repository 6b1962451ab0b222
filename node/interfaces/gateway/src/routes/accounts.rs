//! Accounts, their balances and their statements.

use super::*;
use crate::handlers::accounts;

#[rustfmt::skip]
pub(super) static ROUTES: &[Route] = &[
    Route { label: "gateway/getAccount", path: "/v1/accounts/{name}", summary: "The address of an account",
        parameters: &[ACCOUNT], answer: Object(&ADDRESS), handler: Direct(accounts::account), ..GET },
    Route { label: "gateway/listBalances", path: "/v1/accounts/{name}/balances", summary: "What an account has of each asset",
        parameters: &[ACCOUNT, OF_ASSET, LIMIT, CURSOR, UNTIL], answer: Object(&BALANCE_PAGE), handler: Direct(accounts::balances), ..GET },
    Route { label: "gateway/getStatement", path: "/v1/accounts/{name}/statement", summary: "The movements of an account",
        parameters: &[ACCOUNT, OF_ASSET, LIMIT, CURSOR, ORDER, READER, SINCE, UNTIL], answer: Object(&STATEMENT_PAGE),
        handler: Direct(accounts::statement), ..GET },
];

#[rustfmt::skip]
const ADDRESS: Schema = Schema { name: "Account", fields: &[
    required("name",       Text, "Its name, which only this gateway knows"),
    required("address",    Text, "The address to which other parties pay"),
    required("public_key", Text, "The same as the ledger writes it"),
]};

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
    SHOWN_METADATA, ERASED,
]};

const BALANCE_PAGE: Schema =
    Schema { name: "BalancePage", fields: &[items(List(&Object(&BALANCE))), NEXT] };

const STATEMENT_PAGE: Schema =
    Schema { name: "StatementPage", fields: &[items(List(&Object(&STATEMENT_ENTRY))), NEXT] };
