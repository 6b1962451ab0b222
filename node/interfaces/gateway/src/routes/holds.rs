//! Holds and reversals.

use super::*;
use crate::handlers::{holds, payments};

#[rustfmt::skip]
pub(super) static ROUTES: &[Route] = &[
    Route { label: "gateway/reverse", path: "/v1/reversals", summary: "Pay a payment back, or a part of it",
        action: Action::Transfer, body: Some(&REVERSAL),
        handler: Write { plan: holds::refunds::refund, answer: holds::refunds::refunded }, ..PAYMENT },
    Route { label: "gateway/hold", path: "/v1/holds", summary: "Set an amount aside for a receiver. The transaction's id names the hold",
        action: Action::Hold, body: Some(&HOLD),
        handler: Write { plan: holds::hold, answer: payments::paid }, ..BRIEF_PAYMENT },
    Route { label: "gateway/captureHold", path: "/v1/holds/{id}/capture", summary: "Take a hold or a part of it, and end it",
        action: Action::Hold, parameters: &[ID], body: Some(&CAPTURE),
        handler: Write { plan: holds::capture, answer: holds::ended }, ..PAYMENT },
    Route { label: "gateway/cancelHold", path: "/v1/holds/{id}/cancel", summary: "Return a hold to its payer",
        action: Action::Hold, parameters: &[ID], body: Some(&CANCEL),
        handler: Write { plan: holds::cancellation, answer: holds::ended }, ..PAYMENT },
    Route { label: "gateway/getHold", path: "/v1/holds/{id}", summary: "What has become of a hold",
        parameters: &[ID, PARTY, READER], answer: Object(&HOLD_REPORT), handler: Direct(holds::reads::hold), ..GET },
    Route { label: "gateway/listHolds", path: "/v1/accounts/{name}/holds", summary: "The open holds from and for an account",
        parameters: &[ACCOUNT, OF_ASSET, LIMIT, CURSOR, READER], answer: Object(&HOLD_PAGE), handler: Direct(holds::reads::list), ..GET },
];

#[rustfmt::skip]
const REVERSAL: Schema = Schema { name: "ReversalRequest", fields: &[
    required("transaction_id", Id,              "The transfer, or the capture of a hold"),
    required("by",             Name(Signer),    "Its receiver, which pays back"),
    optional("amount",         Amount,          "By default `everything` that is left to pay back. `null` is refused"),
    optional("to",             Name(Recipient), "Its payer, if the gateway does not keep that name"),
    optional("cosigners",      List(&Name(Signer)), "Further accounts that sign: the payer, if the class has `receivers: \"signing\"`"),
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
    optional("amount", Amount,       "By default `everything`. The rest returns to the payer. `null` is refused"),
    METADATA, SEAL_FIELDS,
]};

#[rustfmt::skip]
const CANCEL: Schema = Schema { name: "CancelRequest", fields: &[
    required("by", Name(Signer), "The receiver before the hold's `until`. From then on the payer, or the receiver if the grant has both"),
    METADATA, SEAL_FIELDS,
]};

const PARTY: Field =
    optional("account", Name(Holder), "A party, if the gateway does not keep its name");
const HOLD_ID: Field = required("id", Id, "The transaction that has made it");
const HELD: Field = required("amount", Amount, "What was set aside");
const PAYER_NAME: Field = optional(
    "from",
    Text,
    "The name of the payer, if it is an account that the credential may know",
);
const RECEIVER_NAME: Field = optional("to", Text, "The same for the receiver");
const PAYER_ADDRESS: Field = required("from_address", Text, "The payer");
const RECEIVER_ADDRESS: Field = required("to_address", Text, "The receiver");
const DEADLINE: Field = required("until", Time, "Its deadline");

/// The fields of a statement's line.
pub(super) const OF_HOLD: Field = optional("hold_id", Id, "The hold that it begins or ends");
pub(super) const HOLD_ENDING: Field = optional(
    "hold_state",
    Text,
    "How it ends the hold: `captured`, `cancelled`, `returned` or `taken`",
);
pub(super) const CAPTURED: Field =
    optional("captured", Amount, "What the receiver has taken of the hold");

#[rustfmt::skip]
const OPEN_HOLD: Schema = Schema { name: "Hold", fields: &[
    HOLD_ID, ASSET_ID, HELD, PAYER_NAME, RECEIVER_NAME, PAYER_ADDRESS, RECEIVER_ADDRESS, DEADLINE,
    required("state",  Text,    "`open`, or `expired` from its `until` on"),
    optional("frozen", Boolean, "True if a freeze of the asset or of a party stops its capture"),
    EXPIRED, SHOWN_METADATA, ERASED,
]};

#[rustfmt::skip]
const HOLD_REPORT: Schema = Schema { name: "HoldReport", fields: &[
    HOLD_ID, ASSET_ID, HELD, PAYER_NAME, RECEIVER_NAME, PAYER_ADDRESS, RECEIVER_ADDRESS, DEADLINE,
    required("state",    Text, "`open`, `expired`, `captured`, `cancelled`, `returned` to the payer after its `until`, or `taken` by the authority"),
    optional("ended_by", Id,   "The transaction that has ended it"),
    CAPTURED, SHOWN_METADATA, ERASED,
]};

const HOLD_PAGE: Schema =
    Schema { name: "HoldPage", fields: &[items(List(&Object(&OPEN_HOLD))), NEXT] };
