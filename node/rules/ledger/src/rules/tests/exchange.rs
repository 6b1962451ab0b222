use sha3::{Digest, Sha3_256};

use super::*;

fn bound(more: Value) -> String {
    let mut terms = json!({"chain": chain(), "until": 100});
    terms.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    metadata(terms)
}

fn leg(owner: u8, asset: &[u8], receiver: u8, more: Value) -> Prepared {
    build::prepare(id(asset), &bound(more), &[spend(owner, asset, 0)], &[to(receiver, 1)]).unwrap()
}

fn pair(members: [Prepared; 2]) -> [Vec<u8>; 2] {
    let members = group::bind(&members);
    [0, 1].map(|at| signed(members[at].clone(), &[1, 2]))
}

/// A chain on which the keys 1 and 2 own an asset each.
fn market() -> (Ledger, [Vec<u8>; 2]) {
    let mut ledger = ledger(3);
    let assets = [1, 2].map(|it| create(&[it], json!(null), json!(null)));
    expect(&mut ledger, &[(&assets[0], "ok"), (&assets[1], "ok")]);
    (ledger, assets)
}

#[test]
fn a_body_that_was_committed_never_expires() {
    let owners = vec![public(1), public(2)];
    let subconditions = owners.iter().copied().map(Condition::Ed25519).collect();
    let condition = Condition::Threshold { threshold: 1, subconditions };
    let joint = [Share { amount: 1, condition: condition.clone() }];
    let asset = build::create("null", "null", &joint, &key(1)).unwrap();
    let spends = [Spend { condition, owners, ..spend(1, &asset, 0) }];
    let body = build::prepare(id(&asset), &bound(json!({})), &spends, &[to(3, 1)]).unwrap();
    let first = signed(body.clone(), &[1]);
    let second = signed(body, &[2]);
    let mut ledger = ledger(3);
    ledger.time_ms = 99;
    expect(&mut ledger, &[(&asset, "ok"), (&first, "ok"), (&second, "BODY_DUPLICATE")]);
    ledger.time_ms = 100;
    let late = create(&[1], json!(null), json!({"until": 100}));
    expect(
        &mut ledger,
        &[(&first, "TX_DUPLICATE"), (&second, "BODY_DUPLICATE"), (&late, "EXPIRED")],
    );
}

#[test]
fn a_swap_is_committed_whole_or_not_at_all() {
    const ALONE: &str = "GROUP_INCOMPLETE";
    let (mut ledger, [stone, money]) = market();
    let [delivery, payment] = pair([leg(1, &stone, 2, json!({})), leg(2, &money, 1, json!({}))]);
    let hash = group::hash(&[&delivery, &payment]).unwrap();
    let claimed = json!({"group": {"hash": hash, "index": 1, "size": 2}});
    let kept = signed(leg(2, &money, 2, claimed), &[2]);
    expect(&mut ledger, &[(&payment, ALONE), (&delivery, ALONE)]);
    expect(&mut ledger, &[(&delivery, ALONE), (&kept, ALONE), (&payment, ALONE)]);
    expect(&mut ledger, &[(&delivery, ALONE), (&delivery, "ok"), (&payment, "ok")]);
    expect(&mut ledger, &[(&delivery, "TX_DUPLICATE"), (&payment, "TX_DUPLICATE")]);

    let (mut ledger, _) = market();
    let spent = give(2, &money, "null");
    expect(
        &mut ledger,
        &[(&spent, "ok"), (&delivery, "GROUP_REFUSED"), (&payment, "DOUBLE_SPEND")],
    );
    let twice = pair([leg(1, &stone, 2, json!({})), leg(1, &stone, 3, json!({}))]);
    expect(&mut ledger, &[(&twice[0], "GROUP_REFUSED"), (&twice[1], "GROUP_CONFLICT")]);
    ledger.time_ms = 100;
    expect(&mut ledger, &[(&delivery, "EXPIRED")]);
}

#[test]
fn the_hash_of_a_group_is_the_documented_one() {
    let (_, [stone, money]) = market();
    let members = pair([leg(1, &stone, 2, json!({})), leg(2, &money, 1, json!({}))]);
    let mut hashes = String::new();
    let mut named = Vec::new();
    for member in members {
        let mut member: Value = serde_json::from_slice(&member).unwrap();
        member["id"].take();
        member["inputs"][0]["fulfillment"].take();
        named.push(member["metadata"]["$cairn"]["group"]["hash"].take());
        hashes += &hex::encode(Sha3_256::digest(member.to_string()));
    }
    assert_eq!(named, vec![json!(hex::encode(Sha3_256::digest(hashes))); 2]);
}

#[test]
fn a_parent_is_retired_in_the_group_of_its_child() {
    let (mut ledger, [stone, money]) = market();
    let terms = bound(json!({"parents": [id(&stone)]}));
    let child = build::prepare_create("null", &terms, &[to(2, 1)], &[public(2)]).unwrap();
    for (first, codes) in [
        (leg(1, &stone, 1, json!({})), ["GROUP_REFUSED", "PARENT_NOT_RETIRED"]),
        (leg(2, &money, 2, json!({"retire": 0})), ["GROUP_REFUSED", "PARENT_NOT_RETIRED"]),
        (leg(1, &stone, 1, json!({"retire": 0})), ["ok", "ok"]),
    ] {
        let members = pair([first, child.clone()]);
        expect(&mut ledger, &[(&members[0], codes[0]), (&members[1], codes[1])]);
    }
}

#[test]
fn the_receiver_spends_an_escrow_before_its_deadline_and_the_sender_afterwards() {
    for (receiver, sender) in [(1, 2), (2, 1)] {
        let owners = vec![public(1), public(2)];
        let joint = Share { amount: 1, condition: Condition::all_of(&owners) };
        let terms = json!({"escrow": [{"output": 1, "receiver": public(receiver), "until": 100}]});
        let outputs = [joint.clone(), joint.clone()];
        let [locked, by_receiver, by_stranger] = [sender, receiver, 3]
            .map(|it| build::create("null", &metadata(terms.clone()), &outputs, &key(it)).unwrap());
        expect(&mut ledger(3), &[(&by_receiver, "FIELD_VALUE"), (&by_stranger, "FIELD_VALUE")]);
        let both = Spend { condition: joint.condition, owners, ..spend(1, &locked, 1) };
        for (time_ms, input, code) in [
            (99, spend(receiver, &locked, 1), "ok"),
            (99, spend(sender, &locked, 1), "ESCROW_LOCKED"),
            (100, spend(receiver, &locked, 1), "ESCROW_EXPIRED"),
            (100, spend(sender, &locked, 1), "ok"),
            (99, spend(3, &locked, 1), "SIG_INVALID"),
            (99, spend(receiver, &locked, 0), "SIG_INVALID"),
            (
                99,
                Spend { owners: vec![public(sender)], ..spend(receiver, &locked, 1) },
                "OWNER_MISMATCH",
            ),
            (99, both.clone(), "ok"),
            (100, both, "ok"),
        ] {
            let mut ledger = ledger(3);
            expect(&mut ledger, &[(&locked, "ok")]);
            ledger.time_ms = time_ms;
            let taken = build::prepare(id(&locked), "null", &[input], &[to(9, 1)]).unwrap();
            expect(&mut ledger, &[(&signed(taken, &[1, 2, 3]), code)]);
        }
    }
}
