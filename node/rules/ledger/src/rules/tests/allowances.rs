//! Allowances. `node/tests/sim/signers.rs` mixes them with replacements, freezes and holds at random.

use super::{
    registers::{Version, make, merged, pay, send, state, terms},
    replacements::{NEW, OLD as OWNER, coins, expect_7, replace, signed_for},
    *,
};
use crate::{registry::Registry, rules::View};

const SPENDER: u8 = 20;
const BUYER: u8 = 21;
const PRICE: &str = "ALLOWANCE_PRICE";
const OTHER: &str = "GROUP_REFUSED";

/// The owner's allowance for 6 shares, until the time 100.
fn allow(asset: &[u8], more: Value) -> Vec<u8> {
    let allow = merged(json!({"asset": id(asset), "amount": "6", "until": 100}), more);
    state(OWNER, json!(null), json!({"about": {"key": public(SPENDER)}, "allow": allow}))
}

fn using(allowance: &[u8], number: u32, total: u64) -> Value {
    let total = total.to_string();
    json!({"allowance": {"id": id(allowance), "spender": public(SPENDER), "number": number, "total": total}})
}

/// A transfer of the owner's output of 10, with this index, to the buyer.
fn draft(asset: &[u8], index: u32, shares: u64, own: Value) -> Prepared {
    pay(OWNER, (asset, asset, index), terms(own), &[to(BUYER, shares), to(OWNER, 10 - shares)])
}

fn take(asset: &[u8], index: u32, shares: u64, own: Value) -> Vec<u8> {
    signed_for(draft(asset, index, shares, own), &[(OWNER, SPENDER)])
}

#[test]
fn a_spender_transfers_up_to_the_amount_in_all() {
    let asset = coins(&[OWNER; 3]);
    let other = coins(&[OWNER]);
    let allowance = allow(&asset, json!({}));
    let used = |number, total| using(&allowance, number, total);
    let ledger = expect_7(&[
        (&asset, "ok"),
        (&other, "ok"),
        (&take(&asset, 0, 4, used(1, 4)), "ALLOWANCE_UNKNOWN"),
        (&allowance, "ok"),
        (&take(&asset, 0, 4, json!({})), "KEY_NOT_SUCCESSOR"),
        (&signed_for(draft(&asset, 0, 4, used(1, 4)), &[(OWNER, BUYER)]), "KEY_NOT_SUCCESSOR"),
        (&take(&other, 0, 4, used(1, 4)), "ALLOWANCE_UNKNOWN"),
        (&take(&asset, 0, 7, used(1, 7)), "ALLOWANCE_LIMIT"),
        (&take(&asset, 0, 7, used(1, 6)), "NUMBER_TAKEN"),
        (&take(&asset, 0, 4, used(2, 4)), "NUMBER_TAKEN"),
        (&take(&asset, 0, 4, used(1, 4)), "ok"),
        (&take(&asset, 1, 4, used(1, 4)), "NUMBER_TAKEN"),
        (&take(&asset, 1, 3, used(2, 3)), "NUMBER_TAKEN"),
        (&take(&asset, 1, 3, used(2, 7)), "ALLOWANCE_LIMIT"),
        (&take(&asset, 1, 2, used(2, 6)), "ok"),
        (&take(&asset, 2, 1, used(3, 7)), "ALLOWANCE_LIMIT"),
    ]);
    let state = Registry::with(
        |reads| Ok::<_, ()>(ledger.view(reads)),
        |registry| registry.allowance(&View::default(), id(&allowance)),
    );
    let state = state.unwrap().unwrap();
    assert_eq!((state.uses, state.total, state.end), (2, 6, None));
    assert_eq!((state.granted.owner, state.granted.allowance.until), (public(OWNER), 100));
}

#[test]
fn a_use_is_a_plain_transfer_without_the_idempotency_keys_of_the_owner() {
    let asset = coins(&[OWNER]);
    let allowance = allow(&asset, json!({}));
    let with = |more| take(&asset, 0, 1, merged(using(&allowance, 1, 1), more));
    let key_of = |payer| json!({"idempotency": {"payer": public(payer), "key": "ab".repeat(32)}});
    let to_owner = |outputs: &[Share]| {
        let own = terms(using(&allowance, 1, 1));
        signed_for(pay(OWNER, (&asset, &asset, 0), own, outputs), &[(OWNER, SPENDER)])
    };
    let lock = json!({"to": "ab".repeat(32), "output": 0, "until": 9, "refund": public(SPENDER)});
    expect_7(&[
        (&asset, "ok"),
        (&allowance, "ok"),
        (&with(json!({"retire": 0})), "FIELD_UNKNOWN"),
        (&with(json!({"move": lock})), "FIELD_UNKNOWN"),
        (&with(json!({"reverses": id(&asset)})), "FIELD_UNKNOWN"),
        (&to_owner(&[to(OWNER, 10)]), "FIELD_VALUE"),
        (&to_owner(&[to(BUYER, 1), to(OWNER, 4), to(OWNER, 5)]), "FIELD_VALUE"),
        (&with(key_of(OWNER)), "FIELD_VALUE"),
        (&with(key_of(SPENDER)), "ok"),
    ]);
    expect(
        &mut ledger(6),
        &[(&allowance, "FIELD_UNKNOWN"), (&with(json!({})), "FULFILLMENT_FORMAT")],
    );
}

#[test]
fn an_allowance_ends_by_its_time_a_revocation_or_the_replacement_of_its_owner() {
    let asset = coins(&[OWNER; 2]);
    let [past, revoked, replaced] = [0, 50, 60].map(|until| allow(&asset, json!({"until": until})));
    let by = |signer, allowance: &[u8], index: u32| {
        let own = using(allowance, index + 1, u64::from(index) + 1);
        signed_for(draft(&asset, index, 1, own), &[(OWNER, signer)])
    };
    expect_7(&[
        (&asset, "ok"),
        (&past, "ok"),
        (&revoked, "ok"),
        (&replaced, "ok"),
        (&by(SPENDER, &past, 0), "ALLOWANCE_ENDED"),
        (&send(OWNER, (&revoked, &revoked, 0), json!({"retire": 0}), &[to(OWNER, 1)]), "ok"),
        (&by(SPENDER, &revoked, 0), "ALLOWANCE_ENDED"),
        (&replace(SPENDER, 22), "ok"),
        (&by(SPENDER, &replaced, 0), "KEY_REPLACED"),
        (&by(22, &replaced, 0), "ok"),
        (&replace(OWNER, NEW), "ok"),
        (&by(22, &replaced, 1), "ALLOWANCE_ENDED"),
    ]);
}

/// Binds and executes a group. Each member has the address and the key that sign it, and its code.
#[track_caller]
fn expect_members(ledger: &mut Ledger, members: &[(&Prepared, (u8, u8), &str)]) {
    let bound = group::bind(&Vec::from_iter(members.iter().map(|it| it.0.clone())));
    let signed = bound.into_iter().zip(members).map(|(member, it)| signed_for(member, &[it.1]));
    let signed = Vec::from_iter(signed);
    expect(ledger, &Vec::from_iter(signed.iter().zip(members.iter().map(|it| it.2))));
}

#[test]
fn each_use_pays_its_part_of_the_price_with_an_output_of_its_own() {
    const USE: (u8, u8) = (OWNER, SPENDER);
    const PAYER: (u8, u8) = (BUYER, BUYER);
    let asset = coins(&[OWNER; 2]);
    let cash = coins(&[BUYER, OWNER]);
    let pebbles = coins(&[BUYER]);
    let price = json!({"asset": id(&cash), "amount": "10"});
    let [first, second] =
        [50, 60].map(|until| allow(&asset, json!({"price": price, "until": until})));
    let mut ledger = expect_7(&[
        (&asset, "ok"),
        (&cash, "ok"),
        (&pebbles, "ok"),
        (&first, "ok"),
        (&second, "ok"),
        (&take(&asset, 0, 2, using(&first, 1, 2)), PRICE),
    ]);
    let sale = |allowance: &[u8], index| {
        let mut own = merged(using(allowance, 1, 2), json!({"until": 9}));
        own["allowance"]["payment"] = json!({"member": 0, "output": 0});
        draft(&asset, index, 2, own)
    };
    let payment = |(payer, asset, index): (u8, &[u8], u32), (owner, amount), more| {
        let outputs = [to(owner, amount), to(payer, 10 - amount)];
        pay(payer, (asset, asset, index), terms(merged(json!({"until": 9}), more)), &outputs)
    };
    let of_buyer = (BUYER, cash.as_slice(), 0);
    // Two of six shares cost a third of 10, which is rounded up.
    let paid = payment(of_buyer, (OWNER, 4), json!({}));
    let unpaid = [
        (payment(of_buyer, (OWNER, 3), json!({})), PAYER),
        (payment(of_buyer, (SPENDER, 4), json!({})), PAYER),
        (payment(of_buyer, (OWNER, 4), json!({"retire": 0})), PAYER),
        (payment((BUYER, &pebbles, 0), (OWNER, 4), json!({})), PAYER),
        (payment((OWNER, &cash, 1), (OWNER, 4), json!({})), (OWNER, OWNER)),
    ];
    let sold = sale(&first, 0);
    for (payment, keys) in &unpaid {
        expect_members(&mut ledger, &[(payment, *keys, OTHER), (&sold, USE, PRICE)]);
    }
    let twice = [(&paid, PAYER, OTHER), (&sold, USE, PRICE), (&sale(&second, 1), USE, PRICE)];
    expect_members(&mut ledger, &twice);
    expect_members(&mut ledger, &[(&paid, PAYER, "ok"), (&sold, USE, "ok")]);
}

#[test]
fn a_use_is_no_consent_of_the_owner_to_receive() {
    let class = Version::new(1, json!({"receivers": "signing"}));
    let asset = coins(&[OWNER]);
    let allowance = allow(&asset, json!({}));
    let mut ledger = expect_7(&[(&class.declared(), "ok"), (&asset, "ok"), (&allowance, "ok")]);
    let used = draft(&asset, 0, 1, merged(using(&allowance, 1, 1), json!({"until": 9})));
    for (receiver, codes) in [(OWNER, ["CLASS_RECEIVER", OTHER]), (SPENDER, ["ok", "ok"])] {
        let own = terms(merged(class.terms(), json!({"until": 9})));
        let gift = make(1, json!(null), own, &[to(receiver, 1)]);
        let members = [(&gift, (1, 1), codes[0]), (&used, (OWNER, SPENDER), codes[1])];
        expect_members(&mut ledger, &members);
    }
}
