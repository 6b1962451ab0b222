//! Adds up the movements of a period, by counterparty and asset.

use cairn_client::ErrorCode;

use super::{Answer, PAGE_SIZE, limit, parties, select};
use crate::{
    call::Call,
    feed::Row,
    handlers::accounts::Moment,
    rejection::Rejection,
    reply::{Object, Reply},
};

struct Sum {
    /// It has the counterparties and the asset.
    first: Row,
    movements: u64,
    received: i128,
    paid: i128,
    held: i128,
    incoming: i128,
}

/// The sums come in the order of their first movements.
pub(crate) fn sums(call: &Call<'_>) -> Answer {
    let limit = limit(call)?.unwrap_or(PAGE_SIZE);
    // It fails unless the period is final.
    Moment::of(call, None)?;
    let (present, selection) = select(call)?;
    let (view, mut cursor) =
        present.for_groups(&selection, call.parameters.text("cursor"), call.ledger.all())?;
    let erased = call.service.directory.check_whole(call, &selection.scopes)?;
    let mut sums = Vec::<Sum>::new();
    let has_ended = view.walk_groups(&selection, &mut cursor, limit, &mut |place, row| {
        if call.end.has_come() {
            let why = "there are too many movements: add up shorter periods";
            return Err(Rejection::new(ErrorCode::RequestTimeout, why));
        }
        let (Some(place), net) = (place, row.net) else { return Ok(()) };
        if place == sums.len() {
            sums.push(Sum { first: row, movements: 0, received: 0, paid: 0, held: 0, incoming: 0 });
        }
        // A hold is its payer's until it is captured, so both sides count the same payments.
        let (sum, own) = (&mut sums[place], net.own + net.escrow_out);
        sum.movements += 1;
        sum.received += own.max(0);
        sum.paid -= own.min(0);
        sum.held += net.escrow_out;
        sum.incoming += net.escrow_in;
        Ok(())
    })?;
    let keys = Vec::from_iter(sums.iter().flat_map(|sum| sum.first.counterparties.iter().copied()));
    let names = call.service.directory.names(call, &keys)?;
    let item = |Sum { first, movements, received, paid, held, incoming }: &Sum| {
        let unless_zero = |shares: i128| (shares != 0).then(|| first.decimals.text(shares));
        Object::default()
            .list("counterparties", parties(&first.counterparties, &names))
            .text("asset_id", &first.asset)
            .text("amount", &first.decimals.text(received - paid))
            .text("received", &first.decimals.text(*received))
            .text("paid", &first.decimals.text(*paid))
            .optional_text("held", unless_zero(*held))
            .optional_text("incoming", unless_zero(*incoming))
            .json("movements", movements)
    };
    let next = (!has_ended).then(|| cursor.to_string());
    let page = Object::default().list("items", sums.iter().map(item).collect());
    Ok(Reply::of(page.optional_text("next", next).optional_json("erased_names", erased)))
}
