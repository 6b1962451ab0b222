//! Erased forms, their replay, and forgeries of them.

use super::{erasures::class, *};
use crate::{
    audit::{Audit, AuditError, ErasedTotals},
    block::{Block, HeaderDraft, Tip, build_header},
    cores::OneCore,
    erasure::{Erasable, Erasure, Ground, Mark, Target, Uncovered, refused_names},
    execution::committed,
    federation::FederationTip,
    ids::Height,
    limits::{BLOCK_BYTES_MAX, ERASED_EXCESS_MAX, TRANSACTION_BYTES_MAX},
    state::Changes,
    transaction::{admit, parse_stored},
    vote::tests::certify,
};

const LONGEST: Mark =
    Mark { erasure: TransactionId([7; 32]), height: Height(u64::MAX), time_ms: u64::MAX };

pub(super) fn blocks(protocol: u16, bodies: &[Vec<Vec<u8>>]) -> Vec<Block> {
    let (genesis, keys) = founders_of(protocol, &[1; 4]);
    let mut ledger = ledger(protocol);
    let mut tip = Tip::genesis(genesis.chain());
    let federation = FederationTip::founded(&genesis);
    let decide = |body: &Vec<Vec<u8>>| {
        let body: Vec<Arc<[u8]>> = body.iter().map(|it| it.as_slice().into()).collect();
        let all = candidates(&body, |_| None);
        let execution = ledger.block(&all);
        let (_, link) = federation.after(tip.height.next(), committed(&all, &execution.outcomes));
        let draft = HeaderDraft {
            tip: &tip,
            order_to: tip.order.next(),
            federation: link,
            proposer: 0,
            now_ms: 0,
        };
        let header = build_header(&OneCore, draft, &all, &execution.outcomes);
        tip = Tip::after(&header, execution.changes.state.root());
        let certificate = certify(&genesis, &keys, &[0, 1, 2], header.height, header.id());
        Block { header, body, outcomes: execution.outcomes, certificate }
    };
    bodies.iter().map(decide).collect()
}

fn audit(protocol: u16, blocks: &[Block]) -> Result<(Audit, Vec<Changes>), AuditError> {
    let mut audit = Audit::new(Arc::new(founders_of(protocol, &[1; 4]).0));
    let changes = blocks.iter().map(|it| Ok(audit.check(&it.encode(4))?.1));
    changes.collect::<Result<_, _>>().map(|changes| (audit, changes))
}

fn named(terms: Value) -> Vec<u8> {
    create(&[2], json!({"name": "Ada"}), terms)
}

fn replaced(bytes: &[u8], from: &str, to: &str) -> Vec<u8> {
    str::from_utf8(bytes).unwrap().replacen(from, to, 1).into_bytes()
}

/// A class, then nine committed and ten refused transactions with a name in them.
fn story() -> Vec<Vec<Vec<u8>>> {
    let unique = ["a", "b", "c", "d", "e", "f", "g", "h"];
    let of_class = json!({"class": {"name": "deed", "version": 1, "unique": unique}, "salt": chain(), "until": 99});
    let data = |value: &str| Value::from_iter(unique.map(|name| (name, value)));
    let pair = |values: [&str; 2]| {
        let member = |value| {
            build::prepare_create(
                &data(value).to_string(),
                &metadata(of_class.clone()),
                &[to(2, 5)],
                &[public(2)],
            )
        };
        group::bind(&values.map(|it| member(it).unwrap())).into_iter().map(|it| signed(it, &[2]))
    };
    let plain = named(json!(null));
    let salted = named(json!({"salt": chain()}));
    let key = json!({"idempotency": {"key": chain(), "payer": public(2), "request": chain()}});
    let mut unlisted = data("x");
    unlisted["Ada"] = 1.into();
    let mut body = vec![
        give(2, &plain, r#"{"to":"Ada"}"#),
        plain.clone(),
        format!("{:#}\n", serde_json::from_slice::<Value>(&salted).unwrap()).into_bytes(),
        named(key.clone()),
        create(&[2], json!({"retry": "Ada"}), key),
        named(json!({"files": [{"name": "Ada.pdf", "size": 1, "sha256": chain()}]})),
        replaced(&named(json!({"about": {"key": public(1)}})), "$cairn", r"\u0024cairn"),
        give(2, &plain, r#"{"to":"Ada"}"#),
        give(2, &salted, r#"{"$cairn":{"retire":0,"until":99},"to":"Ada"}"#),
        b"Ada".to_vec(),
        br#"{"Ada":1,"Ada":2}"#.to_vec(),
        replaced(&plain, "Ada", "Ada L"),
        named(json!({"Ada": 1})),
        create(&[2], json!({"Ada.L": 1}), json!(null)),
        create(&[2], unlisted, of_class.clone()),
    ];
    body.extend(pair(["Ada 1", "Ada 2"]).chain(pair(["Ada 3", "Ada 1"])));
    let schema = json!({"required": ["a"], "additionalProperties": {"type": "string"}});
    vec![vec![class(1, json!({"unique": unique, "salted": true, "data_schema": schema}))], body]
}

fn erase_all(block: &mut Block, mark: Mark) {
    for index in 0..block.header.transactions {
        assert_eq!([block.erase(index, mark), block.erase(index, mark)], [Ok(true), Ok(false)]);
    }
}

fn election(targets: Vec<Target>) -> Vec<Vec<u8>> {
    let erasure = Erasure::split(Ground::Election, targets, None).remove(0);
    let declaration = erasure.declaration(chain(), &[&key(1)]).unwrap();
    let votes = (129..132).map(|member| erasure.vote(chain(), &key(member)).unwrap());
    votes.chain([replaced(&declaration, "erasure", r"\u0065rasure")]).collect()
}

#[test]
fn an_erased_ledger_has_the_same_changes_and_no_word_of_the_data() {
    let mut story = story();
    let block = blocks(3, &story).remove(1);
    let target = |index| match Erasable::at(&block, index).unwrap() {
        Erasable::Committed { id, asset, .. } => Target::new(asset, id),
        Erasable::Refused { names, .. } => Target::new(names[0], *names.last().unwrap()),
    };
    // The first one is committed later in the block.
    let mut targets: Vec<_> = (1..19).map(target).collect();
    assert_eq!(targets.remove(3).transaction, id(&block.body[3]), "a retry goes with the original");
    story.push(election(targets));
    let whole = blocks(3, &story);
    let mark = whole[2].erasures()[0].mark;
    let changes = audit(3, &whole).unwrap().1;
    for index in 0..19 {
        let mut one = whole.clone();
        one[1].erase(index, mark).unwrap();
        assert_eq!(audit(3, &one).unwrap().1, changes, "{index}");
    }
    let mut all = whole.clone();
    erase_all(&mut all[1], LONGEST);
    assert_eq!(audit(3, &all).unwrap().0.open_marks().count(), 19);
    let longest = all[1]
        .body
        .iter()
        .map(|it| str::from_utf8(it).unwrap().rsplit_once(r#""erased""#).unwrap().1.len());
    assert!(longest.max().unwrap() + 16 <= ERASED_EXCESS_MAX);
    erase_all(&mut all[1], mark);
    let (audit, replayed) = audit(3, &all).unwrap();
    assert_eq!((replayed, audit.open_marks().count()), (changes, 0));
    assert_eq!(
        audit.erased(),
        ErasedTotals { committed: 9, refused: 10, erasures: 1, abandoned: 0 }
    );
    let text = String::from_utf8_lossy(&all[1].encode(4)).into_owned();
    for word in ["\"Ada", "Ada\"", "Ada`", "Ada ", "Ada.", "salt", "request"] {
        assert!(!text.contains(word), "{word}");
    }
    assert!(admit(vec![parse_stored(Arc::clone(&all[1].body[1])).unwrap()])[0].is_err());
}

#[test]
fn no_sender_can_make_a_mark() {
    let mut block = blocks(3, &story()).remove(1);
    for protocol in [3, 2, 3] {
        erase_all(&mut block, LONGEST);
        assert_eq!(Block::decode(&block.encode(4), 4).unwrap().marks().count(), 19);
        block = blocks(protocol, &[block.body.iter().map(|it| it.to_vec()).collect()]).remove(0);
        assert_eq!((block.header.committed, block.marks().count()), (0, 0));
    }
}

#[test]
fn the_leaf_proves_all_of_an_erased_form_but_its_mark() {
    let mut block = blocks(3, &story()).remove(1);
    erase_all(&mut block, LONGEST);
    let link = block.header.federation.as_ref();
    let leaves = block.leaves();
    for index in [0, 1, 5, 9, 11, 15] {
        let bytes = &block.body[index];
        let outcome = &block.outcomes[index];
        let text = str::from_utf8(bytes).unwrap();
        let mark = text.find(r#""erasure""#).unwrap()..text.find(r#""data_hash""#).unwrap();
        let flipped = (0..bytes.len())
            .filter(|at| !mark.contains(at))
            .map(|at| [&bytes[..at], &[bytes[at] ^ 1], &bytes[at + 1..]].concat());
        let stripped =
            text.split_once(r#","body_hash""#).map(|it| format!("{}}}}}", it.0).into_bytes());
        let hash = &text[mark.end..][..r#""data_hash":"""#.len() + 64];
        let with_asset = format!(r#"{hash},"asset":"{}""#, LONGEST.erasure);
        let added = [
            (hash, with_asset.as_str()),
            (r#""data":null"#, r#""data":{"a":1}"#),
            (r#""metadata":null"#, r#""metadata":{"a":1}"#),
            (r#""height""#, r#""a":1,"height""#),
        ];
        let added = added.map(|(from, to)| replaced(bytes, from, to));
        for forged in flipped.chain(stripped).chain(added).filter(|it| **it != **bytes) {
            let leaf = crate::block::leaf_in(link, index as u32, &forged, outcome);
            assert_ne!(leaf, leaves[index], "{}", String::from_utf8_lossy(&forged));
        }
    }
}

#[test]
fn the_audit_finds_a_mark_that_no_erasure_covers() {
    let body: Vec<_> = (0..3).map(|it| create(&[2], json!({"n": it}), json!(null))).collect();
    let targets = [0, 1].map(|at| Target::new(id(&body[0]), id(&body[at])));
    let whole = blocks(3, &[body.clone(), election(targets.into()), body]);
    let mark = whole[1].erasures()[0].mark;
    let table = [
        (0, 0, mark, true),
        (2, 0, mark, true),
        (0, 1, mark, false),
        (0, 2, mark, false),
        (2, 2, mark, false),
        (0, 0, Mark { time_ms: 0, ..mark }, false),
        (0, 0, Mark { height: Height(0), ..mark }, false),
        (0, 0, Mark { erasure: LONGEST.erasure, ..mark }, false),
    ];
    for (at, index, mark, is_true) in table {
        let mut all = whole.clone();
        all[at].erase(index, mark).unwrap();
        let is_false_mark = audit(3, &all).err().map(|it| matches!(it, AuditError::Mark(_)));
        assert_eq!(is_false_mark, (!is_true).then_some(true), "{at} {index} {mark:?}");
    }
    for (before_ms, covers) in [(1, Err(Uncovered::TooRecent)), (2, Ok(()))] {
        let erasure =
            Erasure { before_ms: Some(before_ms), ..whole[1].erasures().remove(0).erasure };
        assert_eq!(erasure.covers(&Erasable::at(&whole[0], 0).unwrap()), covers);
    }
    let copy = Outcome::Refused(crate::refusal::Refusal::BodyDuplicate(mark.erasure).record());
    assert_eq!(refused_names(b"", &copy)[1], mark.erasure);
}

#[test]
fn the_right_to_erase_one_asset_covers_no_refused_copy_of_another() {
    let made = named(json!(null));
    let asset = id(&made);
    let other = LONGEST.erasure;
    let issue = create(&[2], json!(null), json!({"issue": asset}));
    let body = vec![made.clone(), give(2, &made, r#"{"to":"Ada"}"#), issue];
    let whole = blocks(3, &[body.clone(), body.clone()]).remove(1);
    let mut erased = whole.clone();
    erase_all(&mut erased, LONGEST);
    assert_eq!((whole.header.committed, whole.leaves()), (0, erased.leaves()));
    for (ground, named, covers) in [
        (Ground::Issuer, asset, Ok(())),
        (Ground::Issuer, other, Err(Uncovered::OtherAsset)),
        (Ground::Election, other, Ok(())),
    ] {
        let targets = body.iter().map(|it| Target::new(named, id(it))).collect();
        let erasure = Erasure::split(ground, targets, None).remove(0);
        for (block, index) in (0..3).flat_map(|index| [(&whole, index), (&erased, index)]) {
            assert_eq!(
                erasure.covers(&Erasable::at(block, index).unwrap()),
                covers,
                "{ground} {index}"
            );
        }
    }
}

#[test]
fn a_recovery_abandons_the_marks_that_reach_across_it() {
    for (at, height, expected) in [
        (0, 1, None),
        (0, 2, Some((0, 1))),
        (0, 9, Some((0, 1))),
        (2, 3, None),
        (2, 9, Some((1, 0))),
    ] {
        let mut all = blocks(3, &vec![vec![named(json!(null))]; 3]);
        all[1].header.federation.as_mut().unwrap().extension = crate::recovery::MARK;
        all[at].erase(0, Mark { height: Height(height), ..LONGEST }).unwrap();
        let mut claims = crate::erasure::Claims::default();
        let noted = all.iter().try_for_each(|block| claims.note(block)).ok();
        assert_eq!(noted.map(|()| (claims.open().count(), claims.abandoned())), expected);
    }
}

#[test]
fn any_erasure_that_covers_its_transaction_proves_an_abandoned_mark() {
    let made = named(json!(null));
    let asset = id(&made);
    // The mark names a block without an erasure, or one after the last.
    for height in [2, 9] {
        for (target, unproven) in [(asset, 0), (LONGEST.erasure, 1)] {
            let again = election(vec![Target::new(target, target)]);
            let mut all = blocks(3, &[vec![made.clone()], vec![made.clone()], again]);
            all[1].header.federation.as_mut().unwrap().extension = crate::recovery::MARK;
            all[0].erase(0, Mark { height: Height(height), ..LONGEST }).unwrap();
            let mut claims = crate::erasure::Claims::default();
            all.iter().for_each(|block| claims.note(block).unwrap());
            let counts = (claims.erasures(), claims.abandoned(), claims.unproven().count());
            assert_eq!(counts, (1, unproven, unproven), "{height}");
        }
    }
}

#[test]
fn data_that_a_leaf_or_the_rules_need_stays() {
    let registration = |name| build::registration(name, &public(50), Height(0), &key(129)).unwrap();
    assert_eq!(blocks(2, &[vec![registration("nobody")]])[0].erase(0, LONGEST), Ok(true));
    let table = [
        (1, named(json!(null)), Uncovered::Protocol1),
        (2, registration("v0"), Uncovered::Governance),
        (3, class(1, json!({})), Uncovered::Declaration),
    ];
    for (protocol, transaction, why) in table {
        assert_eq!(blocks(protocol, &[vec![transaction]])[0].erase(0, LONGEST), Err(why));
    }
}

#[test]
fn a_full_block_of_protocol_2_grows_past_the_limits() {
    let full = |number| {
        let mut bytes = create(&[2], json!({"n": number}), json!(null));
        bytes.resize(TRANSACTION_BYTES_MAX, b' ');
        bytes
    };
    let mut all = blocks(2, &[(0..BLOCK_BYTES_MAX / TRANSACTION_BYTES_MAX).map(full).collect()]);
    all[0].erase(3, LONGEST).unwrap();
    assert!(all[0].body[3].len() > TRANSACTION_BYTES_MAX);
    assert_eq!(audit(2, &all).unwrap().0.erased().committed, 1);
}
