//! What the seeds do not reach: elections, classes, erasure, limits, and a ledger that lies as a whole.

use cairn_ledger::{
    condition::Condition,
    erasure::Mark,
    ids::{PublicKey, TransactionId},
    limits::{AMOUNT_MAX, MOVE_MS_MAX},
    link::{Direction, Evidence, Link, LinkState, Move, MoveTerm, Notice, to_text, voucher_id},
    policy::Policy,
    receipt::Receipt,
    terms::{ClassReference, Declares, Subject, Terms},
    transaction::claimed_id,
};
use cairn_moves::{Author, evidence_of_receipt};
use cairn_store::testing::{Draft, key};
use serde_json::{Value, json};

use super::{
    ledger::{Ledger, OK, owner, parsed},
    liar::{act_on, pay},
};

/// Two ledgers with links in both directions. As shards, the first one declares the classes.
fn linked(shard: bool, cap: Option<u64>) -> [Ledger; 2] {
    let [mut a, mut b] = [0, 1].map(|number| Ledger::new(number, 4));
    a.elect(&Link { shard, cap, ..b.as_link(1) });
    b.elect(&Link { shard, classes: shard, ..a.as_link(1) });
    [a, b]
}

fn plain(amount: u64) -> Draft {
    Draft::create(&owner(), json!({"of": amount})).to(&owner(), amount)
}

fn declaration(kind: Declares, data: Value) -> Draft {
    Draft::create(&owner(), data).with(|it| it.declares = Some(kind))
}

fn class(name: &str, version: u32, mut data: Value) -> Draft {
    (data["name"], data["version"]) = (name.into(), version.into());
    (data["administrators"], data["issuers"]) =
        (json!([owner().public()]), json!([owner().public()]));
    declaration(Declares::Class, data)
}

fn of_class(name: &str, version: u32, unique: &[&str]) -> Draft {
    let unique = unique.iter().map(|it| it.to_string()).collect();
    plain(10).with(|it| it.class = Some(ClassReference { name: name.into(), version, unique }))
}

impl Ledger {
    fn try_draft(&mut self, draft: Draft) -> &'static str {
        self.decide(&[draft.with(|it| it.chain = Some(self.chain())).sign().bytes])[0]
    }

    #[track_caller]
    fn make(&mut self, draft: Draft) -> TransactionId {
        let signed = draft.with(|it| it.chain = Some(self.chain())).sign();
        self.commit(&[signed.bytes]);
        signed.id
    }

    fn lock_of(&self, asset: TransactionId, to: &Self, amount: u64) -> Draft {
        let (largest, _) = self.outputs(asset).into_iter().max_by_key(|it| it.1).unwrap();
        self.lock(largest, to.chain(), amount)
    }

    #[track_caller]
    fn send(&mut self, asset: TransactionId, to: &Self, amount: u64) -> Move {
        self.make(self.lock_of(asset, to, amount));
        self.last().notices[0].notice.record().unwrap().clone()
    }

    #[track_caller]
    fn receive(&mut self, from: &Self) {
        let plan = self.plan(from.chain(), &from.evidence, [true, false]);
        self.commit(&plan.transactions);
    }

    #[track_caller]
    fn follow(&mut self, other: &Self) {
        let advances = self.advances(other);
        self.commit(&advances);
    }

    fn last(&self) -> Evidence {
        self.evidence.last().unwrap().clone()
    }

    fn force(&mut self, evidence: Evidence) -> Vec<&'static str> {
        let batch = act_on(self, evidence);
        self.decide(&batch)
    }

    fn lie(&mut self, notice: Notice) -> Evidence {
        self.sign(false, |author, own| own.forge(0, &author.announce(&[notice])))
    }

    fn elect_classes_only(&mut self) -> &'static str {
        let policy = Policy { number: 1, classes_only: true, class_makers: None };
        let votes = self.members().into_iter().map(|it| policy.vote(self.chain(), &*it).unwrap());
        self.decide(&votes.collect::<Vec<_>>());
        self.decide(&[policy.declaration(self.chain(), &*owner()).unwrap()])[0]
    }
}

#[test]
fn a_link_needs_a_quorum_and_keeps_its_name_and_role() {
    let [mut a, b] = linked(false, None);
    let c = Ledger::new(2, 1);
    for (link, code) in [
        (a.as_link(1), "LINK_MISMATCH"),
        (b.as_link(1), "LINK_NUMBER"),
        (b.as_link(3), "LINK_NUMBER"),
        (c.as_link(2), "LINK_NUMBER"),
        (Link { shard: true, ..b.as_link(2) }, "LINK_MISMATCH"),
        (Link { name: b.as_link(1).name, ..c.as_link(1) }, "LINK_MISMATCH"),
        (Link { classes: true, ..c.as_link(1) }, "FIELD_VALUE"),
        (
            Link { urls: vec!["https://me:secret@example.org".into()], ..c.as_link(1) },
            "FIELD_VALUE",
        ),
    ] {
        let election = a.election(&link);
        assert_eq!(a.decide(&election), [code; 4], "{link:?}");
    }
    let link = c.as_link(1);
    let first = a.election(&link);
    let again = a.election(&link);
    let [stranger, misplaced] = a.sign(false, |it, _| [it.vote(&link), it.elect(&link, 0)]);
    assert_eq!(
        a.decide(&[
            &first[0], &first[1], &again[1], &stranger, &first[3], &first[2], &misplaced, &again[3]
        ]),
        [OK, OK, "LINK_VOTER", "LINK_VOTER", "LINK_QUORUM", OK, "LINK_NUMBER", OK]
    );
    assert_eq!(a.read(|it, view| it.links(view)), [b.as_link(1).into(), link.into()]);
}

#[test]
fn a_lock_is_refused_unless_it_can_end() {
    let [mut a, b] = linked(false, Some(5));
    let asset = a.make(plain(10));
    type Change = fn(&mut MoveTerm);
    let cases: [(Change, _); 10] = [
        (|it| it.to.0[0] ^= 1, "LINK_UNKNOWN"),
        (|it| it.until = 1, "MOVE_DEADLINE"),
        (|it| it.until += 2 * MOVE_MS_MAX, "MOVE_DEADLINE"),
        (|it| it.output = 2, "FIELD_VALUE"),
        (|it| it.output = 1, "LINK_CAP"),
        (|it| it.refund = Condition::Ed25519(PublicKey([0; 32])), "KEY_FORMAT"),
        (|it| it.refund = Condition::all_of(&[owner().public(); 2]), "FIELD_VALUE"),
        (|it| (it.home_asset, it.tally) = (Some(TransactionId([1; 32])), None), "FIELD_VALUE"),
        (|it| it.tally = None, "MOVE_TALLY"),
        (|it| it.tally.as_mut().unwrap().total = 1, "MOVE_TALLY"),
    ];
    for (at, (change, code)) in cases.into_iter().enumerate() {
        let lock = a.lock_of(asset, &b, 4).with(|it| change(it.lock.as_mut().unwrap()));
        assert_eq!(a.try_draft(lock), code, "case {at}");
    }
    let lock = a.lock_of(asset, &b, 4);
    assert_eq!(a.try_draft(lock.clone().with(|it| it.retire = Some(0))), "FIELD_VALUE");
    a.make(lock.clone());
    let spent = Draft::transfer(&owner(), asset, lock.sign().output(0)).to(&owner(), 4);
    assert_eq!(a.try_draft(spent), "OUTPUT_RETIRED");
}

#[test]
fn a_receipt_pays_only_the_receiver_and_adds_no_data() {
    let [mut a, mut b] = linked(false, None);
    let asset = a.make(plain(10));
    let mut lock = a.lock_of(asset, &b, 4);
    let subconditions = vec![
        Condition::all_of(&[key(1).public(), key(2).public()]),
        Condition::Ed25519(key(3).public()),
    ];
    lock.outputs[0].condition = Condition::Threshold { threshold: 1, subconditions };
    a.make(lock.clone());
    let (block, voters) = a.blocks.last().unwrap();
    let receipt = Receipt::new(block, 0, voters, &[]).unwrap().to_json();
    let batch = act_on(&mut b, evidence_of_receipt(receipt.as_bytes()).unwrap());
    b.commit(&batch[..1]);
    let terms = parsed(&batch[1]).terms().unwrap().clone();
    assert_eq!(serde_json::from_value::<Terms>(json!(terms)).unwrap(), terms);
    let arrival = Draft {
        terms,
        outputs: lock.outputs[..1].to_vec(),
        ..Draft::create(&owner(), Value::Null)
    };
    type Change = fn(&mut Draft);
    let cases: [(Change, _); 8] = [
        (|it| it.outputs[0].amount += 1, "FIELD_VALUE"),
        (|it| it.outputs = plain(4).outputs, "FIELD_VALUE"),
        (|it| it.outputs.push(it.outputs[0].clone()), "FIELD_VALUE"),
        (|it| it.data = json!({"a": 1}), "FIELD_VALUE"),
        (|it| it.metadata = json!({"a": 1}), "FIELD_VALUE"),
        (|it| it.terms.class = of_class("coin", 1, &[]).terms.class, "FIELD_UNKNOWN"),
        (|it| it.terms.arrival.as_mut().unwrap().first = false, "MOVE_TALLY"),
        (|_| {}, OK),
    ];
    for (at, (change, code)) in cases.into_iter().enumerate() {
        let mut changed = arrival.clone();
        change(&mut changed);
        assert_eq!(b.try_draft(changed), code, "case {at}");
    }
}

#[test]
fn neighbours_in_a_block_share_their_paths() {
    let [mut a, mut b] = linked(false, None);
    let assets: Vec<_> = (1..=8).map(|amount| a.make(plain(amount))).collect();
    let locks: Vec<_> = assets.iter().map(|it| a.lock_of(*it, &b, 1).sign().bytes).collect();
    a.commit(&locks);
    let evidence = a.last();
    let empty = Evidence { notices: Vec::new(), ..a.last() };
    let encoded = evidence.encode();
    let start = empty.encode().len();
    let alone: usize = evidence.notices.iter().map(|it| it.size()).sum();
    assert_eq!(encoded.len() - start, alone - 10 * 32, "10 of 24 hashes are left out");
    for at in start..encoded.len() {
        let mut changed = encoded.clone();
        changed[at] ^= 1;
        assert!(Evidence::decode(&changed).is_err(), "byte {at}");
    }
    assert_eq!(Evidence::decode(&encoded).unwrap(), evidence);
    b.receive(&a);
    assert!(assets.iter().all(|it| b.shares(voucher_id(a.chain(), *it)) == 1));
}

/// Retention and the list of classes decode only the deliveries with this mark.
#[test]
fn a_delivery_cannot_hide_a_class() {
    let [mut a, mut b] = linked(true, None);
    a.make(class("coin", 1, json!({})));
    let mut data = json!({"link": 1, "proof": to_text(&a.last().encode()), "settles": []});
    assert_eq!(b.try_draft(declaration(Declares::Delivery, data.clone())), "FIELD_VALUE");
    for (mark, code) in [(false, "FIELD_VALUE"), (true, OK)] {
        data["classes"] = mark.into();
        assert_eq!(b.try_draft(declaration(Declares::Delivery, data.clone())), code);
    }
}

#[test]
fn a_stranger_cannot_take_the_numbers_of_validators() {
    let [mut a, mut b] = linked(false, None);
    let asset = a.make(plain(10));
    a.send(asset, &b, 1);
    b.receive(&a);
    a.send(asset, &b, 2);
    let planned = b.plan(a.chain(), &a.evidence, [true, false]).transactions;
    let overlapping = act_on(&mut b, a.last()).remove(0);
    let mut payout = parsed(&planned[1]).payout().unwrap().clone();
    payout.delivery = claimed_id(&overlapping);
    assert_eq!(
        b.decide(&[overlapping, Author::new(b.chain(), &key(1)).pay(payout)]),
        [OK, "MOVE_TALLY"]
    );
    a.send(asset, &b, 3);
    assert_eq!(b.force(a.last()), [OK; 2]);
    b.commit(&planned);
    assert_eq!(b.shares(voucher_id(a.chain(), asset)), 6);
}

#[test]
fn a_lying_ledger_takes_only_what_was_sent_to_it() {
    let [mut a, mut b] = linked(false, Some(9));
    let asset = a.make(plain(10));
    let sent = a.send(asset, &b, 4);
    let back = Move { from: sent.to, to: sent.from, ..sent.clone() };
    let third = Ledger::new(2, 1).chain();
    for (notice, codes) in [
        (Notice::Locked(Move { amount: 5, ..back.clone() }), [OK, "LINK_BALANCE"]),
        (Notice::Locked(Move { amount: 10, home: b.chain(), ..back.clone() }), [OK, "LINK_CAP"]),
        (Notice::Locked(Move { from: third, ..back.clone() }), ["FIELD_VALUE", "LINK_UNKNOWN"]),
        (Notice::Expired(Move { amount: 3, ..sent.clone() }), [OK, "MOVE_UNPROVEN"]),
        (Notice::Locked(back), [OK, OK]),
        (Notice::Expired(sent), [OK, "LINK_BALANCE"]),
    ] {
        assert_eq!(a.force(b.lie(notice.clone())), codes, "{notice:?}");
    }
    assert_eq!(a.shares(asset), 10);
}

#[test]
fn shares_return_from_a_ledger_without_a_link_and_over_a_closed_one() {
    let [mut a, mut b] = [0, 1].map(|number| Ledger::new(number, 4));
    a.elect(&b.as_link(1));
    let asset = a.make(plain(10));
    let [first, second] = [1, 2].map(|amount| a.send(asset, &b, amount));
    b.clock_ms = first.until;
    let expiry = b.sign(false, |it, _| it.announce(&[Notice::Expired(first)]));
    b.commit(&expiry);
    a.receive(&b);
    assert_eq!(a.shares(asset), 8);
    // A change of the other validators does not void the votes.
    let closing = a.election(&Link { state: LinkState::Closed, ..b.as_link(2) });
    a.commit(&closing[..1]);
    b.change_power();
    a.follow(&b);
    let later = a.election(&Link { number: 3, state: LinkState::Closed, ..a.link(b.chain()) });
    a.commit(&[&later[1], &later[2], &closing[3]]);
    let refunds =
        [(); 2].map(|()| a.sign(false, |it, _| it.refund_closed(&second, &mut Default::default())));
    assert_eq!(a.decide(&refunds), ["MOVE_DEADLINE"; 2]);
    a.clock_ms = second.until;
    assert_eq!((a.decide(&refunds), a.shares(asset)), (vec![OK, "MOVE_DONE"], 10));
    let opening = a.election(&b.as_link(3));
    assert_eq!(a.decide(&opening), ["LINK_NOT_OPEN"; 4]);
}

#[test]
fn old_proofs_count_for_nothing_when_validators_recur_or_a_link_reopens() {
    let [mut a, mut b] = linked(false, None);
    let asset = a.make(plain(10));
    let first = b.link(a.chain());
    a.change_power();
    a.change_power();
    b.follow(&a);
    assert_eq!(b.link(a.chain()).validators, first.validators);
    let replayed = b.sign(false, |it, _| it.prove(&Link { number: 3, ..first }, &a.proofs[0]));
    assert_eq!(b.decide(replayed.as_slice()), ["LINK_PROOF"]);
    let mut restored = a.clone();
    a.send(asset, &b, 1);
    let batch = act_on(&mut b, a.last());
    b.commit(&batch[..1]);
    restored.replace_keys(1, true);
    b.follow(&restored);
    assert_eq!(b.decide(&batch[1..]), ["LINK_NOT_OPEN"]);
    b.elect(&restored.as_link(5));
    assert_eq!(b.decide(&batch[1..]), ["MOVE_UNPROVEN"]);
    assert_eq!(b.force(a.last()), ["LINK_PROOF", "MOVE_UNPROVEN"]);
    assert!(b.advances(&restored).is_empty());
}

#[test]
fn classes_and_the_policy_hold_on_every_shard() {
    let [mut a, mut b] = linked(true, None);
    let rules = json!({"reissuable": true, "metadata_schema": {"additionalProperties": false}});
    a.make(class("coin", 1, rules.clone()));
    let asset = a.make(of_class("coin", 1, &[]));
    a.make(class("coin", 2, rules));
    assert_eq!(b.force(a.last()), ["CLASS_VERSION"]);
    a.make(class("stone", 1, json!({"unique": ["of"]})));
    a.make(class("deed", 1, json!({"unique": ["of"], "home": b.chain()})));
    assert_eq!([b.elect_classes_only(), a.elect_classes_only()], ["CLASS_SHARD", OK]);
    let unnamed = a.lock_of(asset, &b, 1).with(|it| it.lock.as_mut().unwrap().class = None);
    assert_eq!(a.try_draft(unnamed), "MOVE_ASSET");
    a.send(asset, &b, 1);
    assert_eq!(b.force(a.last()), [OK, "MOVE_ASSET"]);
    b.receive(&a);
    assert_eq!(b.force(a.evidence[0].clone()), ["CLASS_VERSION"]);
    let voucher = voucher_id(a.chain(), asset);
    let transfer = Draft::transfer(&owner(), voucher, b.outputs(voucher)[0].0);
    let issue =
        Draft { data: Value::Null, ..of_class("coin", 2, &[]) }.with(|it| it.issue = Some(voucher));
    for (draft, codes) in [
        (plain(1), ["CLASS_REQUIRED"; 2]),
        (of_class("coin", 2, &[]), [OK; 2]),
        (of_class("stone", 1, &["of"]), [OK, "CLASS_SHARD"]),
        (of_class("deed", 1, &["of"]), ["CLASS_SHARD", OK]),
        (class("deed", 2, json!({"unique": ["of"]})), ["CLASS_MISMATCH", "CLASS_SHARD"]),
        (issue, ["CLASS_MISMATCH", "CLASS_SHARD"]),
        (plain(1).with(|it| it.about = Some(Subject::Asset(voucher))), ["SUBJECT_UNKNOWN", OK]),
    ] {
        assert_eq!([&mut a, &mut b].map(|it| it.try_draft(draft.clone())), codes, "{draft:?}");
    }
    assert_eq!(b.try_draft(Draft { metadata: json!({"a": 1}), ..transfer }), "CLASS_SCHEMA");
    b.send(voucher, &a, 1);
    a.receive(&b);
    assert_eq!(a.shares(asset), 10);
    b.audit();
}

#[test]
fn a_class_from_before_the_link_does_not_pass_for_that_of_the_shards() {
    let [mut a, mut b] = [0, 1].map(|number| Ledger::new(number, 4));
    b.make(class("coin", 1, json!({})));
    let asset = b.make(of_class("coin", 1, &[]));
    a.make(class("coin", 1, json!({})));
    a.make(class("coin", 2, json!({})));
    b.elect(&Link { shard: true, classes: true, ..a.as_link(1) });
    assert_eq!(b.try_draft(b.lock_of(asset, &a, 1)), "CLASS_SHARD");
    assert_eq!(b.try_draft(of_class("coin", 1, &[]).to(&owner(), 1)), "CLASS_SHARD");
    assert_eq!(b.force(a.last()), ["CLASS_VERSION"]);
    a.elect(&Link { shard: true, ..b.as_link(1) });
    let shared = a.make(of_class("coin", 2, &[]));
    a.send(shared, &b, 1);
    let plan = b.plan(a.chain(), &a.evidence, [true, false]);
    assert_eq!((plan.transactions.len(), plan.waiting.len()), (0, 2));
}

#[test]
fn a_move_whose_shares_came_home_holds_up_no_refund_over_a_closed_link() {
    let [mut a, mut b] = linked(false, Some(9));
    let asset = a.make(plain(10));
    let returned = a.send(asset, &b, 4);
    b.receive(&a);
    b.send(returned.asset_on(b.chain()), &a, 4);
    assert_eq!(a.force(b.last()), [OK; 2]);
    let stranded = a.send(asset, &b, 1);
    a.elect(&Link { state: LinkState::Closed, ..b.as_link(2) });
    a.clock_ms = stranded.until;
    let due = [returned, stranded];
    let plan = a.sign(false, |author, own| own.read(|it, _| author.refund_all(&due, it)));
    a.commit(&plan.transactions);
    assert_eq!((a.shares(asset), plan.waiting.len()), (10, 1));
}

#[test]
fn no_asset_escapes_its_rules_over_a_link_and_vouchers_only_go_home() {
    let [mut a, mut b] = linked(false, None);
    let c = Ledger::new(2, 1);
    a.make(class("strict", 1, json!({"metadata_schema": true})));
    a.make(class("free", 1, json!({})));
    assert_eq!(b.force(a.last()), ["LINK_MISMATCH"]);
    let [strict, free, classless] =
        [of_class("strict", 1, &[]), of_class("free", 1, &[]), plain(1)].map(|it| a.make(it));
    assert_eq!(a.try_draft(a.lock_of(strict, &b, 1)), "MOVE_ASSET");
    b.elect_classes_only();
    a.send(classless, &b, 1);
    assert_eq!(b.force(a.last()), [OK, "CLASS_REQUIRED"]);
    let record = a.send(free, &b, 1);
    b.receive(&a);
    b.elect(&c.as_link(1));
    let onward = b.lock_of(record.asset_on(b.chain()), &c, 1);
    assert_eq!(
        b.try_draft(onward.with(|it| it.lock.as_mut().unwrap().home_asset = None)),
        "MOVE_ASSET"
    );
    let of_third = pay(&mut b, Move { home: c.chain(), ..record }, None);
    assert_eq!(b.decide(&[of_third]), ["FIELD_VALUE"]);
}

#[test]
fn an_erased_lock_or_arrival_proves_the_same() {
    let [mut a, mut b] = linked(true, None);
    a.make(class("note", 1, json!({"erasure": {"by": ["issuer", "owner"]}})));
    let asset = a.make(of_class("note", 1, &[]));
    a.make(Draft { metadata: json!({"name": "private"}), ..a.lock_of(asset, &b, 1) });
    b.receive(&a);
    for mut ledger in [a, b] {
        let at = ledger.blocks.len() - 1;
        let target = parsed(ledger.blocks[at].0.body.last().unwrap());
        let (output, _) = ledger.outputs(target.asset())[0];
        let mut data = json!({"ground": "issuer", "targets": [{"transaction": target.id(), "asset": target.asset()}]});
        let erasure = ledger.make(declaration(Declares::Erasure, data.clone()));
        let mark = Mark { erasure, height: ledger.tip.height, time_ms: ledger.tip.time_ms };
        let block = &mut ledger.blocks[at].0;
        assert!(block.erase(block.header.transactions - 1, mark).unwrap());
        data["ground"] = "owner".into();
        data["targets"][0]["outputs"] =
            json!([{"transaction_id": output.transaction, "output_index": output.index}]);
        assert_eq!(ledger.try_draft(declaration(Declares::Erasure, data)), "ERASURE_SIGNER");
        ledger.audit();
    }
}

#[test]
fn the_largest_amounts_and_federations_fit() {
    let [mut a, mut b] = [Ledger::new(0, 128), Ledger::new(1, 1)];
    let urls = (0..32).map(|at| format!("http://{at:0223}")).collect();
    a.elect(&b.as_link(1));
    b.elect(&Link { urls, cap: Some(u64::MAX), ..a.as_link(1) });
    let asset = a.make(plain(AMOUNT_MAX));
    let voucher = voucher_id(a.chain(), asset);
    for _ in 0..3 {
        a.send(asset, &b, AMOUNT_MAX);
        b.receive(&a);
        b.send(voucher, &a, AMOUNT_MAX);
        a.receive(&b);
    }
    assert_eq!(a.tallies(b.chain(), asset).total(Direction::In), 3 * u128::from(AMOUNT_MAX));
    let many = a.make(Draft { outputs: vec![plain(1).outputs.remove(0); 150], ..plain(1) });
    let locks = a.outputs(many).into_iter().map(|(at, _)| a.lock(at, b.chain(), 1).sign().bytes);
    a.commit(&locks.collect::<Vec<_>>());
    b.receive(&a);
    a.receive(&b);
    assert_eq!(a.tallies(b.chain(), many).excess(Direction::Out), 150);
    a.proofs = vec![a.fork()];
    b.follow(&a);
    assert_eq!(b.link(a.chain()).state, LinkState::Frozen);
}
