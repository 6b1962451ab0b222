//! Adds up the movements of a period, by counterparty and asset.

use std::collections::BTreeMap;

use cairn_client::{ErrorCode, ledger::ids::Hash};
use sha2::{Digest, Sha256};

use super::{Answer, PAGE_SIZE, check_whole, limit, parties, select};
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

/// Each page reads all selected rows, and keeps only its own sums. They are sorted by [`group`].
pub(crate) fn sums(call: &Call<'_>) -> Answer {
    let limit = limit(call)?.unwrap_or(PAGE_SIZE);
    let after = call.parameters.text("cursor").map(str::parse::<Hash>).transpose();
    let after = after.map_err(|_| {
        Rejection::at("cursor", ErrorCode::CursorInvalid, "is no `next` of these sums")
    })?;
    // It waits until the period is final.
    Moment::of(call, None)?;
    let (view, selection) = select(call)?;
    let mut sums = BTreeMap::new();
    let mut has_more = false;
    let has_ended = view.walk(&selection, &mut view.start(), &mut |found| {
        let (group, net) = (group(&found.row), found.row.net);
        // A hold is its payer's until it is captured, so both sides count the same payments.
        let own = net.own + net.escrow_out;
        if Some(group) > after {
            let sum = sums.entry(group).or_insert(Sum {
                first: found.row,
                movements: 0,
                received: 0,
                paid: 0,
                held: 0,
                incoming: 0,
            });
            sum.movements += 1;
            sum.received += own.max(0);
            sum.paid -= own.min(0);
            sum.held += net.escrow_out;
            sum.incoming += net.escrow_in;
        }
        if sums.len() > limit {
            sums.pop_last();
            has_more = true;
        }
        !call.end.has_come()
    })?;
    if !has_ended {
        return Err(Rejection::new(
            ErrorCode::RequestTimeout,
            "there are too many movements: add up shorter periods",
        ));
    }
    let keys =
        Vec::from_iter(sums.values().flat_map(|sum| sum.first.counterparties.iter().copied()));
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
    let next = sums.keys().next_back().filter(|_| has_more).map(Hash::to_string);
    let page = Object::default().list("items", sums.values().map(item).collect());
    let erased = check_whole(call, &selection)?;
    Ok(Reply::of(page.optional_text("next", next).optional_json("erased_names", erased)))
}

fn group(row: &Row) -> Hash {
    let hash = Sha256::new().chain_update(row.asset.0);
    Hash(
        row.counterparties
            .iter()
            .fold(hash, |hash, key| hash.chain_update(key.0))
            .finalize()
            .into(),
    )
}
