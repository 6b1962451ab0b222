//! Allowances.

use super::*;
use crate::handlers::allowances;

#[rustfmt::skip]
pub(super) static ROUTES: &[Route] = &[
    Route { label: "gateway/allow", path: "/v1/allowances", summary: "Let a spender transfer shares of an account, perhaps only against a price",
        action: Action::Allow, body: Some(&ALLOWANCE), answer: Object(&WRITTEN_ALLOWANCE),
        handler: Write { plan: allowances::allowance, answer: allowances::written }, ..PAYMENT },
    Route { label: "gateway/revokeAllowance", path: "/v1/allowances/{id}/revoke", summary: "End an allowance",
        action: Action::Allow, parameters: &[ID], body: Some(&REVOCATION), answer: Object(&WRITTEN_ALLOWANCE),
        handler: Write { plan: allowances::revocation, answer: allowances::written }, ..POST },
    Route { label: "gateway/useAllowance", path: "/v1/allowances/{id}/transfers", summary: "Transfer shares by an allowance and pay their price, both or neither",
        action: Action::Transfer, parameters: &[ID], body: Some(&USE), answer: Object(&WRITTEN_USE),
        handler: Write { plan: allowances::transfer, answer: allowances::transferred }, ..PAYMENT },
    Route { label: "gateway/listAllowances", path: "/v1/accounts/{name}/allowances", summary: "The allowances that an account has given or got",
        parameters: &[ACCOUNT, AS, LIMIT, CURSOR], answer: Object(&ALLOWANCE_PAGE), handler: Direct(allowances::list), ..GET },
];

const OWNER: Field = required("owner", Name(Signer), "The account that owns the asset");
const ALLOWANCE_ID: Field = required("id", Id, "The id of the allowance");
const AS: Field = optional(
    "as",
    Word("AllowanceParty", &["owner", "spender"]),
    "Whether to list the allowances that the account has given as `owner`, which is the default, or has got as `spender`",
);

#[rustfmt::skip]
const ALLOWANCE: Schema = Schema { name: "AllowanceRequest", fields: &[
    OWNER, ASSET,
    required("amount",          Amount,             "The most that all transfers together may take"),
    required("until",           Time,               "The time at which the allowance ends"),
    optional("spender",         Name(Recipient),    "The account that may transfer the asset"),
    optional("spender_address", Address(Recipient), "In place of `spender`: the address of another party"),
    not_null("price",           Object(&PRICE),     "What the owner gets for the whole `amount`. A transfer of a part pays that part of the price, rounded up"),
    METADATA, SEAL_FIELDS,
]};

const PRICE: Schema = Schema { name: "Price", fields: &[ASSET, AMOUNT] };

const REVOCATION: Schema = Schema { name: "AllowanceRevocation", fields: &[OWNER] };

#[rustfmt::skip]
const USE: Schema = Schema { name: "AllowanceUse", fields: &[
    required("by",         Name(Signer), "The spender's account, to which the idempotency key belongs"),
    AMOUNT, TO, TO_ADDRESS,
    optional("payer",      Name(Signer),        "The account that pays the price; by default `by`"),
    optional("commission", Object(&COMMISSION), "What the payer pays the spender on top of the price, in the same asset"),
    METADATA,
]};

const COMMISSION: Schema = Schema { name: "Commission", fields: &[AMOUNT] };

const WRITTEN_ALLOWANCE: Schema =
    Schema { name: "WrittenAllowance", fields: &[ALLOWANCE_ID, TRANSACTION_ID, HEIGHT, PRUNED] };

#[rustfmt::skip]
const WRITTEN_USE: Schema = Schema { name: "WrittenUse", fields: &[
    ASSET_ID, TRANSACTION_ID, HEIGHT, PRUNED,
    optional("payment", Object(&WRITTEN), "The transfer that has paid the price"),
]};

#[rustfmt::skip]
const SHOWN: Schema = Schema { name: "Allowance", fields: &[
    ALLOWANCE_ID, ASSET_ID,
    optional("owner",           Text,   "The name of the owner, if it is an own account"),
    required("owner_address",   Text,   "Its address"),
    optional("spender",         Text,   "The name of the spender, if it is an own account"),
    required("spender_address", Text,   "Its address"),
    required("amount",          Amount, "The most that all transfers together may take"),
    required("used",            Amount, "What the spender has transferred so far"),
    required("left",            Amount, "What the spender may still transfer. The owner may have less"),
    required("until",           Time,   "The time at which the allowance ends"),
    optional("price",           Object(&SHOWN_PRICE), "What the owner gets for the whole `amount`"),
    required("status",          Word("AllowanceStatus", &["in_force", "used_up", "revoked", "key_replaced", "expired"]), "Only an allowance that is `in_force` can be used"),
]};

const SHOWN_PRICE: Schema = Schema { name: "AllowancePrice", fields: &[ASSET_ID, AMOUNT] };

const ALLOWANCE_PAGE: Schema =
    Schema { name: "AllowancePage", fields: &[items(List(&Object(&SHOWN))), NEXT] };
