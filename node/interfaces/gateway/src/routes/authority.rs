//! The acts of a class's authority.

use super::*;
use crate::handlers::authority;

#[rustfmt::skip]
pub(super) static ROUTES: &[Route] = &[
    Route { label: "gateway/freeze", path: "/v1/freezes", summary: "Stop an asset or an owner from paying",
        action: Action::Authority, body: Some(&FREEZE), answer: Object(&FREEZE_STATE),
        handler: Write { plan: authority::freeze, answer: authority::frozen }, ..POST },
    Route { label: "gateway/unfreeze", path: "/v1/unfreezes", summary: "End a freeze",
        action: Action::Authority, body: Some(&FREEZE), answer: Object(&FREEZE_STATE),
        handler: Write { plan: authority::unfreeze, answer: authority::unfrozen }, ..POST },
    Route { label: "gateway/reassign", path: "/v1/reassignments", summary: "Give an owner's shares to another, as the authority",
        action: Action::Authority, body: Some(&REASSIGN),
        handler: Write { plan: authority::reassignment, answer: authority::taken }, ..PAYMENT },
    Route { label: "gateway/withdraw", path: "/v1/withdrawals", summary: "Retire an owner's shares, as the authority",
        action: Action::Authority, body: Some(&WITHDRAW),
        handler: Write { plan: authority::withdrawal, answer: authority::taken }, ..PAYMENT },
    Route { label: "gateway/withdrawAttestation", path: "/v1/attestations/{id}/withdraw", summary: "End an attestation, as the authority",
        action: Action::Authority, parameters: &[Field { name: "id", kind: WholeAsset, ..ASSET }], body: Some(&WITHDRAW_ATTESTATION),
        answer: Object(&ATTESTATION_ENDED), handler: Write { plan: authority::attestation_withdrawal, answer: authority::attestation_ended }, ..POST },
];

const AUTHORITY: Field =
    required("authority", Name(Signer), "The account that is the authority of the class");

const COSIGNERS: Field =
    optional("cosigners", List(&Name(Signer)), "Further accounts of the authority that sign");

const REASON: Field = required("reason", Text, "The reason, which is published");

const TAKEN_FROM: Field = optional("from", Name(Holder), "The account that loses the amount");

const TAKEN_FROM_ADDRESS: Field =
    optional("from_address", Address(Holder), "In place of `from`: the address of another party");

#[rustfmt::skip]
const FREEZE: Schema = Schema { name: "FreezeRequest", fields: &[
    AUTHORITY, COSIGNERS, REASON,
    optional("asset",           WholeAsset,      "The asset that the act is about, whoever owns it"),
    optional("descendants",     Boolean,         "With `asset`: the act is also about everything that was made from the asset. That is a recall, or the end of a recall"),
    optional("class",           ClassName,       "In place of `asset`: the act is about everything that one owner has of this class"),
    optional("account",         Name(Holder),    "With `class`: the owner's account"),
    optional("account_address", Address(Holder), "In place of `account`: the address of another party"),
]};

const REASSIGN: Schema = Schema {
    name: "ReassignRequest",
    fields: &[
        AUTHORITY,
        COSIGNERS,
        ASSET,
        TAKEN_FROM,
        TAKEN_FROM_ADDRESS,
        TO,
        TO_ADDRESS,
        AMOUNT,
        REASON,
    ],
};

const WITHDRAW: Schema = Schema {
    name: "WithdrawRequest",
    fields: &[AUTHORITY, COSIGNERS, ASSET, TAKEN_FROM, TAKEN_FROM_ADDRESS, AMOUNT, REASON],
};

#[rustfmt::skip]
const FREEZE_STATE: Schema = Schema { name: "FreezeState", fields: &[
    required("frozen",         Boolean, "True after a freeze, and false after its end"),
    optional("transaction_id", Id,      "The transaction of the act; left out if nothing had to change"),
    optional("height",         NUMBER,  "The block that has committed the transaction"),
    optional("frozen_descendants", List(&Id), "With `descendants`: the parts of the asset that are frozen now"),
    optional("changed_descendants", NUMBER, "With `descendants`: how many parts this request has frozen or released"),
    optional("unreached_unknown", Boolean, "True if the gateway could not read what was made from the asset, so that `unreached` is unknown"),
    optional("unreached",      List(&Id), "After a freeze: the parts of the asset that their owners can still sell. After the end of a freeze without `descendants`: the parts that its recall keeps frozen. Without `descendants`, the list has at most 100 parts"),
    optional("more_unreached", Boolean, "True if `unreached` is cut"),
    PRUNED,
]};

const WITHDRAW_ATTESTATION: Schema =
    Schema { name: "WithdrawAttestationRequest", fields: &[AUTHORITY, COSIGNERS, REASON] };
