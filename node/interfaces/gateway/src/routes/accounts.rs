//! Accounts, their names, their balances and their statements.

use super::*;
use crate::handlers::accounts;

#[rustfmt::skip]
pub(super) static ROUTES: &[Route] = &[
    Route { label: "gateway/listAccounts", path: "/v1/accounts", summary: "The accounts, the oldest first",
        parameters: &[PREFIX, LIMIT, CURSOR], answer: Object(&ACCOUNT_PAGE), handler: Direct(accounts::list), ..GET },
    Route { label: "gateway/keepNames", path: "/v1/accounts", summary: "Open accounts, and get their addresses",
        action: Action::AnyWrite, body: Some(&NEW_NAMES), answer: Object(&ACCOUNT_PAGE), handler: Direct(accounts::enter), ..POST },
    Route { label: "gateway/eraseName", path: "/v1/accounts/{name}/erase-name", summary: "Erases the name of an empty account",
        action: Action::Names, parameters: &[SIGNING_ACCOUNT], body: Some(&NAME_ERASURE), handler: Direct(accounts::erase_name), ..POST },
    Route { label: "gateway/sumBalances", path: "/v1/balances", summary: "What the listed accounts have together, of each asset",
        parameters: &[PREFIX, OF_ASSET, FINAL_UNTIL, ACCOUNTS_OF_PAGE, CURSOR], answer: Object(&SUMS), handler: Direct(accounts::sums), ..FINAL_GET },
    Route { label: "gateway/getAccount", path: "/v1/accounts/{name}", summary: "The address of an account that was opened",
        parameters: &[ACCOUNT], answer: Object(&ADDRESS), handler: Direct(accounts::account), ..GET },
    Route { label: "gateway/listBalances", path: "/v1/accounts/{name}/balances", summary: "What an account has of each asset",
        parameters: &[ACCOUNT, OF_ASSET, LIMIT, CURSOR, FINAL_UNTIL], answer: Object(&BALANCE_PAGE), handler: Direct(accounts::balances), ..FINAL_GET },
    Route { label: "gateway/getStatement", path: "/v1/accounts/{name}/statement", summary: "The movements of an account",
        parameters: &[ACCOUNT, OF_ASSET, LIMIT, CURSOR, ORDER, READER, SINCE, UNTIL], answer: Object(&STATEMENT_PAGE),
        handler: Direct(accounts::statement), ..GET },
];

const PREFIX: Field = optional(
    "prefix",
    Text,
    "Only the accounts whose names begin with this text, such as `customers:`",
);

const ACCOUNTS_OF_PAGE: Field = optional(
    "limit",
    Integer(1000),
    "How many accounts a page adds up at most; you then add up the pages. Without a limit, one answer has up to 10,000 accounts",
);

pub(super) const ERASED_NAMES: Field = optional(
    "erased_names",
    NUMBER,
    "How many names were erased in another way than by `erase-name`. The answer lacks those accounts, unless they were opened again",
);

const FINAL_UNTIL: Field = Field {
    description: "The last day or time that counts. The ledger must have a later block",
    ..UNTIL
};

const EXPIRED_HOLDS: Field = optional(
    "expired_holds",
    Amount,
    "The part of `amount` that is in expired holds. A statement shows this part only once a payment or a cancellation has taken it back",
);

#[rustfmt::skip]
const NEW_NAMES: Schema = Schema {
    name: "NewNames",
    fields: &[
        not_null("names", List(&Name(Signer)), "The names of up to 100 accounts. Only a request with `complete` can leave it out"),
        optional("complete", Boolean, "After the error `ACCOUNTS_UNCONFIRMED`, confirms that with this request you have opened all accounts again. The grant must have all accounts"),
    ],
};

#[rustfmt::skip]
const NAME_ERASURE: Schema = Schema { name: "NameErasure", fields: &[
    optional("leave_shares", Boolean, "Erases the name although the account owns something. Sums keep that amount, but you need the name to spend it"),
]};

#[rustfmt::skip]
const SUM: Schema = Schema { name: "BalanceSum", fields: &[
    ASSET_ID,
    required("amount",   Amount, "What the accounts own, without open holds and without what they own jointly with others"),
    EXPIRED_HOLDS,
    optional("held",     Amount, "What the accounts have put into holds that have neither ended nor expired"),
    optional("incoming", Amount, "What others have put into open holds for the accounts"),
]};

#[rustfmt::skip]
const SUMS: Schema = Schema { name: "BalanceSums", fields: &[
    items(List(&Object(&SUM))),
    required("accounts", NUMBER, "How many accounts were added up"),
    ERASED_NAMES,
    optional("height",   NUMBER, "The block at which the sums of all pages are true; left out with `until`, and on shards"),
    NEXT,
]};

#[rustfmt::skip]
const ADDRESS: Schema = Schema { name: "Account", fields: &[
    required("name",       Text, "The name of the account, which only this gateway knows"),
    required("address",    Text, "The address to which other parties pay"),
    required("public_key", Text, "The address without its checksum, as transactions have it"),
    optional("unlisted",   Boolean, "True if the account is not opened. No list or sum has the account until you open it"),
]};

#[rustfmt::skip]
const BALANCE: Schema = Schema { name: "Balance", fields: &[
    ASSET_ID,
    required("amount",   Amount,  "What the account owns alone, without open holds"),
    EXPIRED_HOLDS,
    optional("held",     Amount,  "What the account has put into holds that have neither ended nor expired"),
    optional("incoming", Amount,  "What others have put into open holds for the account"),
    optional("joint",    Amount,  "What the account owns together with others"),
    optional("frozen",   Boolean, "True if the authority has frozen the asset or the account"),
    EXPIRED,
    Field { is_required: false, description: "The status of the asset; left out if it is `in_force`", ..STATUS },
]};

#[rustfmt::skip]
const STATEMENT_ENTRY: Schema = Schema { name: "StatementEntry", fields: &[
    TRANSACTION_ID, ASSET_ID, HEIGHT, TIME,
    required("kind",           Text,   "What the transaction means for the account, such as `sent` or `received`"),
    required("amount",         Amount, "The change of the balance; negative for a payment"),
    required("balance",        Amount, "The balance after the transaction"),
    required("counterparties", TEXTS,  "Up to 16 addresses on the other side"),
    optional("more_counterparties", Boolean, "True if the transaction has more than 16 counterparties"),
    optional("counterparty_accounts", List(&Object(&ADDRESS)), "The counterparties that are accounts of this gateway, as far as the caller's grants name them"),
    optional("refund_of", Id, "The payment that this refund pays back. No other transaction has this field"),
    SHOWN_METADATA, ERASED,
    holds::OF_HOLD, holds::HOLD_ENDING, holds::CAPTURED,
]};

const ACCOUNT_PAGE: Schema =
    Schema { name: "AccountPage", fields: &[items(List(&Object(&ADDRESS))), NEXT] };

const BALANCE_PAGE: Schema =
    Schema { name: "BalancePage", fields: &[items(List(&Object(&BALANCE))), NEXT] };

#[rustfmt::skip]
const STATEMENT_PAGE: Schema = Schema { name: "StatementPage", fields: &[
    items(List(&Object(&STATEMENT_ENTRY))),
    optional("final", Boolean, "With `until`: false if the period can still get movements. The value on the first page holds for all pages"),
    NEXT,
]};
