//! A payment whose refunds stay limited through every fault, also after its block is pruned.

use std::sync::Arc;

use cairn_client::{
    Client, ErrorCode, Reversal, SigningKey, TransactionId, Transfer, writes::WriteRequest,
};
use serde_json::json;

use crate::clients::until_known;

const PAID: u64 = 3;
const REFUNDED: u64 = 2;

/// Pays, refunds a part, and returns the payment. The receiver keeps enough for a further refund.
pub(crate) fn refund_a_part(
    client: &Client,
    asset: TransactionId,
    payer: &SigningKey,
    receiver: SigningKey,
) -> TransactionId {
    let [payment, _] = ["sale", "stock"].map(|name| {
        let transfer = Transfer::of(asset).to(receiver.public(), PAID).idempotency_key(name);
        until_known("a sale is paid", || client.transfer(&transfer, &[payer])).unwrap().id
    });
    let receiver = Arc::new(receiver);
    let refundable = || client.refundable(Reversal::of(payment), receiver.public());
    let refundable = until_known("a sale is read", refundable).unwrap();
    let steps = client.refund_steps(&refundable, Some(REFUNDED), &receiver).unwrap();
    let request = WriteRequest::new(steps, Some(cairn_client::NamedRequest::new("refund", "")));
    until_known("a part is refunded", || client.write_each(vec![request.clone()]).remove(0))
        .unwrap();
    payment
}

/// A node refuses a second such part, by its state alone.
pub(crate) fn check_limit(
    client: &Client,
    asset: TransactionId,
    payment: TransactionId,
    [payer, receiver]: [&SigningKey; 2],
) {
    let [total, limit] = [2 * REFUNDED, PAID].map(|amount| amount.to_string());
    let term = json!({"payment": payment, "number": 2, "total": total, "limit": limit});
    let metadata = json!({"$cairn": {"repays": term}});
    let refund = Transfer::of(asset).to(payer.public(), REFUNDED).metadata(metadata);
    let outcome = until_known("a refund is refused", || client.transfer(&refund, &[receiver]));
    let is_refused =
        outcome.as_ref().is_err_and(|it| it.code() == Some(&ErrorCode::RefundTooLarge));
    assert!(is_refused, "too large a refund is not refused as such: {outcome:?}");
}
