//! The refunds of a payment. `node/tests/sim/refunds.rs` mixes them at random.

use super::{
    registers::{
        AUTHORITY, Version, authority, expect_steps_on, group_of, merged, pay, send, terms,
    },
    *,
};
use crate::{federation::Federation, protocol::Protocol};

const PAYER: u8 = 2;
const SHOP: u8 = 3;
const STRANGER: u8 = 4;

/// A payment of 10 to the shop, which has further outputs of 10 from index 2 on.
struct Sale {
    class: Vec<u8>,
    points: Vec<u8>,
    payment: Vec<u8>,
}

impl Sale {
    fn new() -> Self {
        let class = Version::new(1, authority(&["reassign"]));
        let owners = [PAYER, STRANGER, SHOP, SHOP, SHOP];
        let points = class.asset(json!(null), &owners.map(|owner| to(owner, 10)));
        let payment = send(PAYER, (&points, &points, 0), json!({}), &[to(SHOP, 10)]);
        Self { class: class.declared(), points, payment }
    }

    fn term(&self, number: u32, total: u64) -> Value {
        let total = total.to_string();
        json!({"repays": {"payment": id(&self.payment), "number": number, "total": total, "limit": "10"}})
    }

    /// A transfer to the payer from one of the asset's first outputs.
    fn back(&self, signer: u8, output: u32, amount: u64, mut more: Value) -> Vec<u8> {
        let owner = if signer == AUTHORITY { SHOP } else { signer };
        let mut outputs = vec![to(PAYER, amount), to(owner, 10 - amount)];
        outputs.retain(|output| output.amount > 0);
        let mut reason = json!({});
        if signer == AUTHORITY {
            more["authority"] = json!({"act": "reassign", "from": [public(SHOP)]});
            reason["reason"] = json!("refund");
        }
        let input = (&self.points[..], &self.points[..], output);
        signed(pay(signer, input, merged(terms(more), reason), &outputs), &[signer])
    }

    #[track_caller]
    fn expect(&self, new: fn() -> Ledger, story: &[(&Vec<u8>, &str)]) {
        let before = [(&self.class, "ok"), (&self.points, "ok"), (&self.payment, "ok")];
        expect_steps_on(new, &Vec::from_iter([&before[..], story].concat().chunks(1)));
    }
}

fn upgraded_to<const PROTOCOL: u16>() -> Ledger {
    let genesis = founders_of(4, &[1; 4]).0;
    let record = Federation::founded(&genesis).upgraded_to(Protocol::of(PROTOCOL));
    Ledger::of(Electorate::new(genesis.set(), Some(record.into())))
}

#[test]
fn the_receiver_and_the_authority_together_refund_at_most_the_payment() {
    let sale = Sale::new();
    for (first, second) in [(SHOP, AUTHORITY), (AUTHORITY, SHOP)] {
        sale.expect(
            upgraded_to::<7>,
            &[
                (&sale.back(STRANGER, 1, 10, sale.term(1, 10)), "ok"),
                (&sale.back(first, 2, 4, sale.term(2, 4)), "REFUND_STALE"),
                (&sale.back(first, 2, 4, sale.term(1, 4)), "ok"),
                (&sale.back(second, 3, 10, sale.term(1, 10)), "REFUND_STALE"),
                (&sale.back(second, 3, 10, sale.term(2, 10)), "REFUND_STALE"),
                (&sale.back(second, 3, 1, sale.term(2, 10)), "REFUND_STALE"),
                (&sale.back(second, 3, 7, sale.term(2, 11)), "REFUND_TOO_LARGE"),
                (&sale.back(second, 3, 6, sale.term(2, 10)), "ok"),
                (&sale.back(first, 4, 1, sale.term(3, 11)), "REFUND_TOO_LARGE"),
            ],
        );
    }
}

#[test]
fn a_refund_and_a_reversal_exclude_each_other() {
    let sale = Sale::new();
    let refund = sale.back(SHOP, 2, 4, sale.term(1, 4));
    let reversal = sale.back(AUTHORITY, 3, 10, json!({"reverses": id(&sale.payment)}));
    sale.expect(upgraded_to::<7>, &[(&refund, "ok"), (&reversal, "REVERSAL_DONE")]);
    sale.expect(upgraded_to::<7>, &[(&reversal, "ok"), (&refund, "REVERSAL_DONE")]);
}

#[test]
fn a_group_pays_a_payment_back_once() {
    let sale = Sale::new();
    let member = |output, amount, more| {
        let more = merged(more, json!({"until": 9_000_000_000_000_u64}));
        let mut outputs = vec![to(PAYER, amount), to(SHOP, 10 - amount)];
        outputs.retain(|output| output.amount > 0);
        pay(SHOP, (&sale.points, &sale.points, output), terms(more), &outputs)
    };
    let reversal = |output| member(output, 10, json!({"reverses": id(&sale.payment)}));
    let refund = |output, number, total| member(output, 4, sale.term(number, total));
    for (members, codes) in [
        ([reversal(2), refund(3, 1, 4)], ["GROUP_CONFLICT", "GROUP_REFUSED"]),
        ([refund(2, 1, 4), reversal(3)], ["GROUP_REFUSED", "GROUP_CONFLICT"]),
        ([reversal(2), reversal(3)], ["GROUP_REFUSED", "GROUP_CONFLICT"]),
        ([refund(2, 1, 4), refund(3, 1, 4)], ["GROUP_REFUSED", "GROUP_CONFLICT"]),
        ([refund(2, 1, 4), refund(3, 2, 8)], ["GROUP_REFUSED", "REFUND_STALE"]),
        ([refund(2, 1, 4), member(3, 10, json!({}))], ["ok", "ok"]),
    ] {
        let group = group_of(&members, &[SHOP]);
        let before = [(&sale.class, "ok"), (&sale.points, "ok"), (&sale.payment, "ok")];
        expect_steps_on(upgraded_to::<7>, &[&before, &Vec::from_iter(group.iter().zip(codes))]);
    }
}

#[test]
fn a_refund_needs_protocol_7_a_committed_payment_and_one_output_for_the_payer() {
    let sale = Sale::new();
    let refund = |more| sale.back(SHOP, 2, 4, more);
    let mut unknown = sale.term(1, 4);
    unknown["repays"]["payment"] = json!(chain());
    let input = (&sale.points[..], &sale.points[..], 2);
    let in_two = send(SHOP, input, sale.term(1, 4), &[to(PAYER, 4), to(PAYER, 6)]);
    sale.expect(
        upgraded_to::<7>,
        &[(&refund(unknown), "REFUND_PAYMENT"), (&in_two, "FIELD_VALUE")],
    );
    let dotted = merged(terms(sale.term(1, 10)), json!({"order.id": 1}));
    let dotted = signed(pay(SHOP, input, dotted, &[to(PAYER, 10)]), &[SHOP]);
    let unknown_term = [(&refund(sale.term(1, 4)), "FIELD_UNKNOWN"), (&dotted, "FIELD_UNKNOWN")];
    sale.expect(upgraded_to::<6>, &unknown_term);
}
