//! Transfers and retirements.

use super::*;
use crate::handlers::payments;

#[rustfmt::skip]
pub(super) static ROUTES: &[Route] = &[
    Route { label: "gateway/transfer", path: "/v1/transfers", summary: "Pay",
        action: Action::Transfer, body: Some(&TRANSFER),
        handler: Write { plan: payments::transfer, answer: payments::paid }, ..POST },
    Route { label: "gateway/transferGroup", path: "/v1/transfer-groups", summary: "Make several transfers, all or none",
        action: Action::Transfer, body: Some(&TRANSFER_GROUP), answer: Object(&WRITTEN_GROUP),
        handler: Write { plan: payments::transfer_group, answer: payments::group_paid }, ..POST },
    Route { label: "gateway/retire", path: "/v1/retirements", summary: "Take an amount out of circulation for ever",
        action: Action::Retire, body: Some(&RETIRE),
        handler: Write { plan: payments::retirement, answer: payments::paid }, ..POST },
];

const TRANSFER: Schema = Schema {
    name: "TransferRequest",
    fields: &[ASSET, PAYER, TO, TO_ADDRESS, AMOUNT, METADATA, SEAL_FIELDS],
};

#[rustfmt::skip]
const TRANSFER_GROUP: Schema = Schema { name: "TransferGroupRequest", fields: &[
    required("transfers", List(&Object(&TRANSFER)), "Those with the same `from` and `asset` become one transaction, of at most 16"),
]};

const RETIRE: Schema =
    Schema { name: "RetireRequest", fields: &[ASSET, PAYER, AMOUNT, METADATA, SEAL_FIELDS] };

#[rustfmt::skip]
const WRITTEN_GROUP: Schema = Schema { name: "WrittenGroup", fields: &[
    required("items", List(&Object(&WRITTEN)), "One for each transfer, in order"),
]};
