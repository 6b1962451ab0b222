//! What a stranger writes is refused, or can be erased.

use super::{erased_blocks::blocks, *};
use crate::{
    erasure::{Erasure, Ground, Mark, Target},
    federation::FederationTip,
    ids::Height,
    link::{Move, Notice, to_text},
    policy::Policy,
    transaction::{Operation, parse_stored},
    upgrade::{Consent, Upgrade},
};

const MARKED: &str = "Ada Lovelace";
const MARK: Mark = Mark { erasure: TransactionId([7; 32]), height: Height(9), time_ms: 9 };
const MEMBER: u8 = 129;

fn chain_of(protocol: u16) -> ChainId {
    founders_of(protocol, &[1; 4]).0.chain()
}

fn expiry(chain: ChainId) -> Value {
    let other = ChainId([1; 32]);
    let owner = Condition::Ed25519(public(2));
    let record = Move {
        from: other,
        to: chain,
        home: other,
        lock: TransactionId([2; 32]),
        asset: TransactionId([3; 32]),
        class: None,
        amount: 1,
        receiver: owner.clone(),
        refund: owner,
        until: 0,
        counted: false,
    };
    json!({"notices": to_text(&Notice::Expired(record).encode())})
}

/// The operation, `asset.data` and metadata of each kind of transaction that needs no earlier one.
fn forms(chain: ChainId) -> Vec<(Operation, Value, Value)> {
    let declares = |kind: &str| json!({"$cairn": {"chain": chain, "declares": kind}});
    let consents = (0..4).map(|at| Consent::new(chain, 4, true, &key(MEMBER + at))).collect();
    let registration = json!({"validator": "v0", "consensus_key": public(50), "chain_id": chain, "replaces": public(1)});
    let file = json!({"name": "a", "size": 1, "sha256": chain});
    let terms = json!({"files": [file], "salt": chain, "about": {"key": public(3)}});
    let policy = Policy { number: 1, classes_only: true, class_makers: None };
    let erasure =
        Erasure::split(Ground::Election, vec![Target::new(MARK.erasure, MARK.erasure)], None);
    let vote = parse_stored(erasure[0].vote(chain, &key(MEMBER)).unwrap().into()).unwrap();
    let vote = serde_json::from_slice::<Value>(vote.bytes()).unwrap()["asset"]["data"].take();
    let creates = [
        (json!({"a": {"b": ["c"]}}), json!({"d": "e", "$cairn": terms})),
        (registration, json!({"height": 0})),
        (json!(Upgrade { protocol: 4, consents }), json!({"height": 0})),
        (expiry(chain), declares("notices")),
        (json!(policy), declares("policy_vote")),
        (vote, declares("erasure_vote")),
        (
            json!({"action": "admit", "name": "a", "public_key": public(60)}),
            json!({"height": 0, "$cairn": {"chain": chain, "declares": "observer"}}),
        ),
        (
            json!({"name": "a", "version": 1, "administrators": [], "issuers": []}),
            declares("class"),
        ),
    ];
    let creates = creates.into_iter().map(|(data, metadata)| (Operation::Create, data, metadata));
    creates
        .chain([(Operation::ChainMigrationElection, json!({"seed": "a"}), json!({"name": "a"}))])
        .collect()
}

/// The value with the marked text in each place in turn: as any value, and as a further name or value in any object.
fn marked(value: &Value) -> Vec<Value> {
    let mut all = vec![json!(MARKED)];
    let with = |edit: &dyn Fn(&mut Value)| {
        let mut copy = value.clone();
        edit(&mut copy);
        copy
    };
    for (name, member) in value.as_object().into_iter().flatten() {
        all.extend(marked(member).iter().map(|it| with(&|copy| copy[name] = it.clone())));
    }
    for (at, element) in value.as_array().into_iter().flatten().enumerate() {
        all.extend(marked(element).iter().map(|it| with(&|copy| copy[at] = it.clone())));
    }
    if value.is_object() {
        all.push(with(&|copy| copy[MARKED] = json!(1)));
        all.push(with(&|copy| copy["note"] = json!(MARKED)));
        let file = json!({"name": MARKED, "size": 1, "sha256": MARK.erasure});
        all.push(with(&|copy| copy["files"] = json!([file])));
    }
    all
}

fn build_form(
    (operation, data, metadata): &(Operation, Value, Value),
    signer: u8,
) -> Option<Vec<u8>> {
    let shares = if *operation == Operation::Create {
        vec![to(signer, 1)]
    } else {
        (0..4).map(|at| to(MEMBER + at, 1)).collect()
    };
    let data = data.to_string();
    let metadata = metadata.to_string();
    build::create_asset(*operation, &data, &metadata, &shares, &[&key(signer)]).ok()
}

/// How many marked transactions keep the text, in a block that a member's registration makes change the federation.
fn inerasable(protocol: u16) -> usize {
    let federation = FederationTip::founded(&founders_of(protocol, &[1; 4]).0);
    let change = federation.record().registration(&public(51), Height(0), &key(MEMBER + 1));
    let mut body = vec![change.unwrap()];
    for (operation, data, metadata) in forms(chain_of(protocol)) {
        let in_data = marked(&data).into_iter().map(|it| (operation, it, metadata.clone()));
        let in_metadata = marked(&metadata).into_iter().map(|it| (operation, data.clone(), it));
        for form in in_data.chain(in_metadata) {
            body.extend([2, MEMBER].into_iter().filter_map(|signer| build_form(&form, signer)));
        }
    }
    assert!(body.len() > 250, "{} were tried", body.len());
    let keeps_text = |transaction: &&Vec<u8>| {
        let mut block =
            blocks(protocol, &[vec![body[0].clone(), (*transaction).clone()]]).remove(0);
        assert!(block.header.changes_federation());
        let _ = block.erase(1, MARK);
        String::from_utf8_lossy(&block.encode(4)).contains(MARKED)
    };
    body[1..].iter().filter(keeps_text).count()
}

#[test]
fn a_marked_text_in_any_place_is_refused_or_erased_and_then_found_nowhere() {
    for form in forms(chain_of(4)) {
        expect(&mut ledger(4), &[(&build_form(&form, MEMBER).unwrap(), "ok")]);
    }
    assert_eq!(inerasable(4), 0);
    assert!(inerasable(3) > 10, "protocol 3 keeps its rules");
}

#[test]
fn a_vote_spends_ballots_and_a_revocation_meets_its_class() {
    for (protocol, vote_code, revocation_code) in
        [(3, "ok", "ok"), (4, "ELECTION_CHANGE", "CLASS_SALT")]
    {
        let chain = chain_of(protocol);
        let mut ledger = ledger(protocol);
        let creates = |data: Value, terms: Value| {
            build::statement(&data.to_string(), &json!({"$cairn": terms}).to_string(), &key(2))
                .unwrap()
        };
        let asset = create(&[2], json!({"a": 1}), json!(null));
        let vote =
            build::vote(id(&asset), &[spend(2, &asset, 0)], &[to(3, 1)], &[&key(2)]).unwrap();
        let election = build_form(&forms(chain).pop().unwrap(), MEMBER).unwrap();
        let ballot = spend(MEMBER, &election, 0);
        let yes = Share::vote_for(id(&election), 1);
        let true_vote = build::vote(id(&election), &[ballot], &[yes], &[&key(MEMBER)]).unwrap();
        let class = json!({"name": "a", "version": 1, "administrators": [], "issuers": [public(2)], "salted": true});
        let class = creates(class, json!({"chain": chain, "declares": "class"}));
        let of_class = json!({"chain": chain, "class": {"name": "a", "version": 1}, "about": {"key": public(3)}});
        let statement = creates(json!(null), of_class);
        let revocation = give(2, &statement, r#"{"$cairn":{"retire":0},"why":"Ada"}"#);
        let prepared = [&asset, &election, &true_vote, &class, &statement].map(|it| (it, "ok"));
        expect(&mut ledger, &prepared);
        expect(&mut ledger, &[(&vote, vote_code), (&revocation, revocation_code)]);
    }
}
