//! Holds and reversals.

use super::{payments::DEPOSIT, *};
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
    required("transaction_id", Id,              "The payment to refund: a transfer, or the capture of a hold"),
    required("by",             Name(Signer),    "The account that has received the payment, and now pays back"),
    optional("amount",         Amount,          "The amount to pay back; by default `everything` that is left of the payment"),
    optional("to",             Name(Recipient), "The account that has paid. You need to give it only if that account is not opened"),
    optional("cosigners",      List(&Name(Signer)), "Further accounts that sign: the payer, if the class has `receivers: \"signing\"`"),
    METADATA,
]};

#[rustfmt::skip]
const HOLD: Schema = Schema { name: "HoldRequest", fields: &[
    ASSET, PAYER, TO, TO_ADDRESS, AMOUNT,
    required("until", Time, "The deadline. Before the deadline, the receiver can capture or cancel the hold. From then on, the payer can cancel it"),
    METADATA, SEAL_FIELDS, DEPOSIT,
]};

#[rustfmt::skip]
const CAPTURE: Schema = Schema { name: "CaptureRequest", fields: &[
    required("by",     Name(Signer), "The receiver of the hold"),
    optional("amount", Amount,       "The amount to take; by default `everything`. The rest returns to the payer"),
    METADATA, SEAL_FIELDS,
]};

#[rustfmt::skip]
const CANCEL: Schema = Schema { name: "CancelRequest", fields: &[
    required("by", Name(Signer), "The account that cancels. Before the deadline it is the receiver. From then on it is the payer, or the receiver if the grant has both accounts"),
    METADATA, SEAL_FIELDS,
]};

const PARTY: Field = optional(
    "account",
    Name(Holder),
    "The payer or the receiver. You need to give it only if that account is not opened",
);
const HOLD_ID: Field =
    required("id", Id, "The id of the hold, which is the id of the transaction that has made it");
const HELD: Field = required("amount", Amount, "What was set aside");
const PAYER_NAME: Field =
    optional("from", Text, "The name of the payer, if the caller's grants name that account");
const RECEIVER_NAME: Field =
    optional("to", Text, "The name of the receiver, if the caller's grants name that account");
const PAYER_ADDRESS: Field = required("from_address", Text, "The address of the payer");
const RECEIVER_ADDRESS: Field = required("to_address", Text, "The address of the receiver");
const DEADLINE: Field = required("until", Time, "The deadline");

/// The fields of a statement's line.
pub(super) const OF_HOLD: Field =
    optional("hold_id", Id, "The hold that the transaction begins or ends");
pub(super) const HOLD_ENDING: Field = optional(
    "hold_state",
    Text,
    "How the transaction ends the hold: `captured`, `cancelled`, `returned` or `taken`",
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
    optional("ended_by", Id,   "The transaction that has ended the hold"),
    CAPTURED, SHOWN_METADATA, ERASED,
]};

const HOLD_PAGE: Schema =
    Schema { name: "HoldPage", fields: &[items(List(&Object(&OPEN_HOLD))), NEXT] };
