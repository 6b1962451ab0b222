//! Changes of the keys that sign for accounts.

use super::*;
use crate::handlers::secrets;

#[rustfmt::skip]
pub(super) static ROUTES: &[Route] = &[
    Route { label: "gateway/changeSecret", path: "/v1/secret-changes", summary: "Put a later secret in force, and after a leak move a page of accounts to it",
        action: Action::Keys, parameters: &[ACCOUNTS_OF_PAGE, CURSOR], body: Some(&SECRET_CHANGE), answer: Object(&MOVED_ACCOUNTS),
        handler: Handler::SecretChange, ..POST },
    Route { label: "gateway/moveToSigner", path: "/v1/accounts/{name}/signer", summary: "Replace the key of an account by one of its `successors`",
        action: Action::Keys, parameters: &[SIGNING_ACCOUNT], body: Some(&SIGNER_CHANGE), answer: Object(&ACCOUNT_SIGNER),
        handler: Direct(secrets::move_to_signer), ..POST },
];

const ACCOUNTS_OF_PAGE: Field =
    optional("limit", Integer(1000), "The most accounts of the page; by default 1,000");

#[rustfmt::skip]
const SECRET_CHANGE: Schema = Schema { name: "SecretChange", fields: &[
    required("fingerprint", Text, "The fingerprint of a secret in `later_secret_files`. Every replica must have that secret"),
    required("moves", Word("SecretMoves", &secrets::MOVES), "With `at_next_write`, earlier secrets control each account until it writes. With `all_now`, which is for a leaked secret, the ledger shows that your addresses belong together, also those that you open later"),
]};

#[rustfmt::skip]
const MOVED_ACCOUNTS: Schema = Schema { name: "MovedAccounts", fields: &[
    required("complete", Boolean, "False until the last page: repeat the request with `next` as its `cursor`"),
    required("accounts", NUMBER,  "The accounts of this page for which no earlier secret signs; 0 with `at_next_write`"),
    optional("lost",     TEXTS,   "The accounts of this page that the gateway cannot move, because their keys were replaced by keys that it lacks"),
    optional("not_moved", TEXTS,  "The addresses of this page whose names are erased, and which an earlier secret may still control. An account cannot move without its name: give that to `POST /v1/accounts`, and erase it again"),
    required("warning",  Text,    "What earlier secrets still control, what the ledger shows, and what a move ends"),
    NEXT,
]};

#[rustfmt::skip]
const SIGNER_CHANGE: Schema = Schema { name: "SignerChange", fields: &[
    required("public_key", Text, "The public key of a file in the account's `successors`. Every replica must have that file"),
]};

#[rustfmt::skip]
const ACCOUNT_SIGNER: Schema = Schema { name: "AccountSigner", fields: &[
    required("signer", Text, "The public key that signs for the account on every shard"),
]};
