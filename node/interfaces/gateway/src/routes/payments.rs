//! Transfers, retirements, splits and merges.

use super::*;
use crate::handlers::payments::{self, splits};

#[rustfmt::skip]
pub(super) static ROUTES: &[Route] = &[
    Route { label: "gateway/transfer", path: "/v1/transfers", summary: "Pay",
        action: Action::Transfer, body: Some(&TRANSFER),
        handler: Write { plan: payments::transfer, answer: payments::paid }, ..BRIEF_PAYMENT },
    Route { label: "gateway/transferGroup", path: "/v1/transfer-groups", summary: "Make several transfers, all or none",
        action: Action::Transfer, body: Some(&TRANSFER_GROUP), answer: Object(&WRITTEN_GROUP),
        handler: Write { plan: payments::transfer_group, answer: payments::group_paid }, ..PAYMENT },
    Route { label: "gateway/retire", path: "/v1/retirements", summary: "Take an amount out of circulation for ever",
        action: Action::Retire, body: Some(&RETIRE),
        handler: Write { plan: payments::retirement, answer: payments::paid }, ..BRIEF_PAYMENT },
    Route { label: "gateway/split", path: "/v1/splits", summary: "Retire an asset, and create its parts. It also needs the action `create`",
        action: Action::Retire, body: Some(&SPLIT), answer: Object(&WRITTEN_PARTS),
        handler: Write { plan: splits::plan, answer: splits::answer }, ..PAYMENT },
    Route { label: "gateway/merge", path: "/v1/merges", summary: "Retire several assets, and create what is made of them. It also needs the action `create`",
        action: Action::Retire, body: Some(&MERGE), answer: Object(&WRITTEN_PARTS),
        handler: Write { plan: splits::plan, answer: splits::answer }, ..PAYMENT },
];

#[rustfmt::skip]
pub(super) const COSIGNERS: Field =
    optional("cosigners", List(&Name(Signer)), "Further accounts that sign, to spend what they own jointly with `from`");
#[rustfmt::skip]
pub(super) const DEPOSIT: Field =
    optional("deposit", Id, "The transaction that has paid the joint amount to spend. It is needed if the signers could spend amounts with different further owners. What is left of the amount is then in the new transaction");
#[rustfmt::skip]
pub(super) const MERGE_METADATA: Field =
    optional("merge_metadata", FreeForm, "Only for a class that requires metadata: the metadata of the transactions by which the gateway first gathers the payer's small amounts. An erasure of the payment does not erase it");
pub(super) const TO_JOINT: Field =
    optional("to_joint", Object(&JOINT_OWNERS), "In place of `to`: several owners");
pub(super) const FILES: Field =
    optional("files", List(&Object(&FILE)), "Up to 16 files to attach by their hashes");

#[rustfmt::skip]
const JOINT_OWNERS: Schema = Schema { name: "JointOwners", fields: &[
    optional("accounts",  NAMES,       "The owners that are accounts"),
    optional("addresses", ADDRESSES,   "The owners that are other parties: addresses, or public keys that the ledger has seen"),
    optional("threshold", Integer(32), "How many of the 2 to 32 owners must sign a payment; by default all"),
]};

#[rustfmt::skip]
pub(super) const FILE: Schema = Schema { name: "AttachedFile", fields: &[
    required("name",   Text,                   "The name of the file, without a directory"),
    required("size",   Integer((1 << 53) - 1), "The size of the file in bytes"),
    required("sha256", Id,                     "The SHA-256 of its content, in hexadecimal digits"),
]};

#[rustfmt::skip]
const TRANSFER: Schema = Schema { name: "TransferRequest", fields: &[
    ASSET, PAYER, TO, TO_ADDRESS,
    required("amount", Amount, "The amount, in the decimals of the asset's class, or `everything`"),
    METADATA, SEAL_FIELDS, TO_JOINT, COSIGNERS, DEPOSIT, FILES, MERGE_METADATA,
]};

#[rustfmt::skip]
const TRANSFER_GROUP: Schema = Schema { name: "TransferGroupRequest", fields: &[
    required("transfers", List(&Object(&TRANSFER)), "Up to 100 transfers"),
]};

#[rustfmt::skip]
const RETIRE: Schema = Schema { name: "RetireRequest", fields: &[
    ASSET, PAYER, AMOUNT, METADATA, SEAL_FIELDS, COSIGNERS, DEPOSIT, FILES, MERGE_METADATA,
]};

const OWNER: Field = required("from", Name(Signer), "The account that owns what is retired");
const PARTS_ISSUER: Field = optional(
    "issuer",
    Name(Signer),
    "The account that creates the parts, which must be an issuer of their class; by default `from`",
);
const PARTS: Field = required(
    "parts",
    List(&Object(&PART)),
    "The new assets. Parts and parents together are at most 16",
);

#[rustfmt::skip]
const SPLIT: Schema = Schema { name: "SplitRequest", fields: &[
    ASSET, OWNER, AMOUNT, PARTS, PARTS_ISSUER, METADATA, SEAL_FIELDS, COSIGNERS, DEPOSIT, MERGE_METADATA,
]};

#[rustfmt::skip]
const MERGE: Schema = Schema { name: "MergeRequest", fields: &[
    required("parents", List(&Object(&PARENT)), "The assets to retire"),
    OWNER, PARTS, PARTS_ISSUER, COSIGNERS,
]};

const PARENT: Schema = Schema {
    name: "Parent",
    fields: &[ASSET, AMOUNT, METADATA, SEAL_FIELDS, DEPOSIT, MERGE_METADATA],
};

#[rustfmt::skip]
const PART: Schema = Schema { name: "Part", fields: &[
    DATA,
    optional("amount", Amount,          "The amount, in the decimals of its class; by default 1, if one share of each parent is retired"),
    not_null("class",  ClassName,       "By default the class of the parents"),
    optional("to",     Name(Recipient), "The account that owns the part; by default `from`. With `cosigners` there is no default"),
    TO_ADDRESS, TO_JOINT, METADATA, SEAL_FIELDS, FILES,
]};

#[rustfmt::skip]
const WRITTEN_PARTS: Schema = Schema { name: "WrittenParts", fields: &[
    required("retirements", List(&Object(&WRITTEN)), "One write for each parent, in order"),
    required("parts",       List(&Object(&WRITTEN)), "The new assets, in order"),
]};

#[rustfmt::skip]
const WRITTEN_GROUP: Schema = Schema { name: "WrittenGroup", fields: &[
    required("items", List(&Object(&WRITTEN)), "One write for each transfer, in order"),
]};
