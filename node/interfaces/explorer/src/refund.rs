//! The payment that a transfer pays back. Anybody can name any payment, so a page compares the two first.

use cairn_api::{
    pages::ApiError,
    reads::assets::{self, AssetTransaction},
};
use cairn_api_types::Raw;
use cairn_ledger::{block::Place, ids::TransactionId, transaction::Operation};
use maud::{Markup, html};

use crate::{data, effect::Balance, layout, reader::Reader};

/// The member with the id of the payment: in the metadata of a refund, and in the data of its helping statements.
const REVERSES: &str = "reverses";

/// The payment of a real refund.
pub(super) fn payment_of(
    reader: &Reader,
    step: &AssetTransaction,
    balance: &Balance,
) -> Result<Option<TransactionId>, ApiError> {
    let query = reader.query();
    let place = Place { height: step.decided.height, index: step.decided.index };
    if step.register.repays.is_some() {
        return Ok(query.refunded_payment(place)?);
    }
    if step.operation != Operation::Transfer {
        return Ok(None);
    }
    // Before protocol 7, the refund of a part has no term.
    let has_no_term = !query.history().rules_at(place.height).bounds_refunds();
    let in_metadata = || data::member(&step.metadata, REVERSES)?.parse().ok();
    let named = step.register.reverses.or_else(|| has_no_term.then(in_metadata).flatten());
    let Some(id) = named else { return Ok(None) };
    let Some(earlier) = query.committed_at(&id, place.height)? else { return Ok(None) };
    let compare = || -> Result<bool, ApiError> {
        let payment = assets::transaction_at(query, earlier, reader.height)?;
        Ok(payment.asset == step.asset && balance.undoes(&Balance::of(reader, &payment)?))
    };
    match compare() {
        Err(ApiError::Pruned(_)) => Ok(None),
        is_refund => Ok(is_refund?.then_some(id)),
    }
}

/// Whether a statement has only the data by which a client signs the group of a refund, or takes its idempotency key.
pub(super) fn is_helping(data: &Raw) -> bool {
    let payment = data::member(data, REVERSES).and_then(|it| it.parse::<TransactionId>().ok());
    let expected = payment.map(|id| format!(r#"{{"{REVERSES}":"{id}"}}"#));
    expected.is_some() && data.as_ref().map(|it| it.get()) == expected.as_deref()
}

/// The sentence that names the payment.
pub(super) fn sentence(payment: &TransactionId) -> Markup {
    html! { "It is a refund of the payment " (layout::transaction(payment)) "." }
}
