//! Holds and reversals.

use super::*;
use crate::handlers::{holds, payments};

#[rustfmt::skip]
pub(super) static ROUTES: &[Route] = &[
    Route { label: "gateway/reverse", path: "/v1/reversals", summary: "Pay a payment back, once",
        action: Action::Transfer, body: Some(&REVERSAL),
        handler: Direct(holds::reverse), ..POST },
    Route { label: "gateway/hold", path: "/v1/holds", summary: "Set an amount aside for a receiver. The transaction's id names the hold",
        action: Action::Hold, body: Some(&HOLD),
        handler: Write { plan: holds::hold, answer: payments::paid }, ..POST },
    Route { label: "gateway/captureHold", path: "/v1/holds/{id}/capture", summary: "Take a hold or a part of it, and end it",
        action: Action::Hold, parameters: &[ID], body: Some(&CAPTURE),
        handler: Write { plan: holds::capture, answer: holds::ended }, ..POST },
    Route { label: "gateway/cancelHold", path: "/v1/holds/{id}/cancel", summary: "Return a hold to its payer",
        action: Action::Hold, parameters: &[ID], body: Some(&CANCEL),
        handler: Write { plan: holds::cancellation, answer: holds::ended }, ..POST },
    Route { label: "gateway/listHolds", path: "/v1/accounts/{name}/holds", summary: "The open holds from and for an account",
        parameters: &[ACCOUNT, OF_ASSET, LIMIT, CURSOR], answer: Object(&HOLD_PAGE), handler: Direct(holds::list), ..GET },
];

#[rustfmt::skip]
const REVERSAL: Schema = Schema { name: "ReversalRequest", fields: &[
    required("transaction_id", Id,           "The transfer, or the capture of a hold"),
    required("by",             Name(Signer), "Its receiver, which pays all of it back"),
    METADATA,
]};

#[rustfmt::skip]
const HOLD: Schema = Schema { name: "HoldRequest", fields: &[
    ASSET, PAYER, TO, TO_ADDRESS, AMOUNT,
    required("until", Time, "Before it, the receiver can capture or cancel. From then on, the payer can cancel"),
    METADATA, SEAL_FIELDS,
]};

#[rustfmt::skip]
const CAPTURE: Schema = Schema { name: "CaptureRequest", fields: &[
    required("by",     Name(Signer), "The receiver"),
    optional("amount", Amount,       "By default everything. The rest returns to the payer"),
    METADATA, SEAL_FIELDS,
]};

#[rustfmt::skip]
const CANCEL: Schema = Schema { name: "CancelRequest", fields: &[
    required("by", Name(Signer), "The receiver before the hold's `until`, and the payer from then on"),
    METADATA, SEAL_FIELDS,
]};

#[rustfmt::skip]
const OPEN_HOLD: Schema = Schema { name: "Hold", fields: &[
    required("id",           Id,     "The transaction that has made it"),
    ASSET_ID,
    required("amount",       Amount, "What is held"),
    optional("from",         Text,   "The name of the payer, if it is an account that the credential may know"),
    optional("to",           Text,   "The same for the receiver"),
    required("from_address", Text,   "The payer"),
    required("to_address",   Text,   "The receiver"),
    required("until",        Time,   "Its deadline"),
    optional("frozen",       Boolean, "True if a freeze of the asset or of a party stops its capture"),
    EXPIRED,
]};

const HOLD_PAGE: Schema =
    Schema { name: "HoldPage", fields: &[items(List(&Object(&OPEN_HOLD))), NEXT] };
