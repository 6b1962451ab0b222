use std::sync::Arc;

use super::*;
use crate::{
    audit::Audit,
    block::{Block, Body, HeaderDraft, Tip, build_header, follows},
    cores::OneCore,
    execution::{candidates, committed, decide},
    federation::FederationTip,
    genesis::{
        Genesis,
        tests::{founders_of, member},
    },
    ids::{BlockId, Height},
    rules::{Reads, View},
    signature::SigningKey,
    transaction::build,
    vote::Certificate,
    work::Meter,
};

/// The first block of a chain, in which these validators register new keys.
fn recovery(powers: &[u64], lost: &[u8]) -> Result<(Arc<Genesis>, Document), RecoveryError> {
    let genesis = founders_of(2, powers).0;
    let federation = FederationTip::founded(&genesis);
    let register = |at: &u8| -> Arc<[u8]> {
        let new = SigningKey::from_seed([at + 50; 32]).public();
        build::registration(&format!("v{at}"), &new, Height(0), &member(*at)).unwrap().into()
    };
    let body: Body = lost.iter().map(register).collect();
    let candidates = candidates(&body, |_| None);
    let electorate = federation.electorate();
    let read = |reads: &Reads| {
        let transactions = reads.transactions.iter().map(|id| (*id, false)).collect();
        Ok::<_, ()>(View { transactions, ..View::default() })
    };
    let outcomes =
        decide(read, &electorate, 0, &candidates, Meter::unlimited()).unwrap().unwrap().outcomes;
    let registered = committed(&candidates, &outcomes);
    let (after, link) = federation.recovered(Height(1), registered)?;
    let tip = Tip::genesis(genesis.chain());
    let draft = HeaderDraft {
        tip: &tip,
        order_to: tip.order,
        federation: Some(link),
        proposer: 0,
        now_ms: 0,
    };
    let header = build_header(&OneCore, draft, &candidates, &outcomes);
    let certificate =
        Certificate { height: Height(1), round: 0, block: header.id(), signatures: Vec::new() };
    let block = Block { header, body, outcomes, certificate };
    Ok((Arc::new(genesis), Document::new(&block, after.set())))
}

/// Whether anyone who has the genesis accepts the block.
fn accepted(genesis: &Arc<Genesis>, document: &Document) -> Result<(), String> {
    let block = document.block().map_err(|error| error.to_string())?;
    let checked = Audit::new(Arc::clone(genesis)).check(&block.encode(0));
    checked.map(|_| ()).map_err(|error| error.to_string())
}

#[test]
fn members_recover_a_chain_that_has_no_quorum_left() {
    #[rustfmt::skip]
    let table = [
        (&[1_u64; 4][..], &[2_u8, 3][..],  &[0_u8, 1, 2][..], "",                     "two of four keys are lost"),
        (&[1; 4],         &[0, 1, 2, 3],   &[1, 2, 3],        "",                     "all are"),
        (&[1; 4],         &[2, 3],         &[0, 1],           "2 of 4 voting power",  "half of the members"),
        (&[1; 4],         &[3],            &[0, 1, 2, 3],     "3 of 4 voting power",  "three can go on"),
        (&[1; 4],         &[],             &[0, 1, 2, 3],     "4 of 4 voting power",  "nothing is lost"),
        (&[1; 3],         &[2],            &[0, 1, 2],        "",                     "two of three are no quorum"),
        (&[5, 1, 1, 1],   &[1, 2, 3],      &[0, 1],           "",                     "five of eight keep theirs"),
        (&[7, 1, 1, 1],   &[1, 2, 3],      &[0, 1, 2, 3],     "7 of 10 voting power", "seven of ten can go on"),
        (&[1],            &[0],            &[0],              "",                     "a single validator"),
    ];
    for (powers, lost, signers, wrong, why) in table {
        let said = match recovery(powers, lost) {
            Err(error) => Err(error.to_string()),
            Ok((genesis, mut document)) => {
                for signer in signers {
                    assert_eq!(document.sign(&member(*signer)).unwrap(), format!("v{signer}"));
                }
                accepted(&genesis, &document)
            }
        };
        assert_eq!(said.is_ok(), wrong.is_empty(), "{why}: {said:?}");
        assert!(said.err().unwrap_or_default().contains(wrong), "{why}");
    }
}

#[test]
fn signatures_are_made_with_member_keys_and_joined() {
    let (genesis, mut document) = recovery(&[1; 4], &[2, 3]).unwrap();
    let mut copy = document.clone();
    let unsigned = document.clone();
    let consensus = SigningKey::from_seed([1; 32]);
    assert!(document.sign(&consensus).unwrap_err().to_string().contains("member key"));
    document.sign(&member(0)).unwrap();
    copy.sign(&member(1)).unwrap();
    copy.sign(&member(3)).unwrap();
    document.merge(copy).unwrap();
    assert_eq!(document.approved(), (3, 4));
    let text = serde_json::to_string(&document).unwrap();
    let read: Document = serde_json::from_str(&text).unwrap();
    assert_eq!(accepted(&genesis, &read), Ok(()));

    // A signature of another key in place of a member's.
    let mut forged = serde_json::to_value(&read).unwrap();
    forged["signatures"][0]["signature"] = forged["signatures"][1]["signature"].clone();
    let mut forged: Document = serde_json::from_value(forged).unwrap();
    assert_eq!(forged.approved(), (2, 4));
    assert!(accepted(&genesis, &forged).unwrap_err().contains("2 of 4 voting power"));
    let mut with_quorum = forged.clone();
    with_quorum.sign(&member(2)).unwrap();
    assert_eq!(accepted(&genesis, &with_quorum), Ok(()), "a false signature spoils no quorum");
    let mut cut_short = serde_json::to_value(&with_quorum).unwrap();
    cut_short["signatures"][0]["signature"] = "00".into();
    assert_eq!(accepted(&genesis, &serde_json::from_value(cut_short).unwrap()), Ok(()));
    document.merge(forged.clone()).unwrap();
    forged.merge(read).unwrap();
    assert!(document.is_certified() && forged.is_certified(), "a false signature hides none");

    // What is shown to the members is what they sign.
    let mut other = unsigned;
    other.validators[2].consensus_key = consensus.public();
    assert!(other.sign(&member(0)).unwrap_err().to_string().contains("registers"));
    assert!(document.merge(other).is_err());
}

#[test]
fn a_recovery_moves_neither_the_time_nor_the_position_in_the_log() {
    let (genesis, document) = recovery(&[1; 4], &[2, 3]).unwrap();
    let (tip, header) = (Tip::genesis(genesis.chain()), document.block().unwrap().header);
    assert_eq!(follows(&tip, &header, 0), Ok(()));
    let mut later = header.clone();
    later.time_ms = u64::MAX;
    let mut further = header;
    further.order_to.0 = u64::MAX;
    for wrong in [later, further] {
        assert!(follows(&tip, &wrong, u64::MAX).is_err(), "{wrong:?}");
    }
}

#[test]
fn approvals_count_for_their_terms_and_are_carried_forward() {
    let (genesis, draft) = recovery(&[1; 4], &[2, 3]).unwrap();
    let terms = |round| Terms { round, without: vec!["v3".to_owned()], discards: Vec::new() };
    let mut document = draft.on_terms(terms(4));
    (0..2).for_each(|at| document.approve(&member(at)).unwrap());
    assert_eq!((document.awaited(), document.proven_round()), (vec!["v2"], None));
    assert_eq!(document.clone().on_terms(terms(5)).proven_round(), None);
    document.approve(&member(2)).unwrap();
    assert_eq!((document.awaited(), document.proven_round()), (vec![], Some(4)));
    assert!(accepted(&genesis, &document).is_err(), "approvals are no certificate");

    for (field, other) in [
        ("round", serde_json::json!(5)),
        ("without", serde_json::json!(["v3", "v2"])),
        ("discards", serde_json::json!([BlockId([1; 32])])),
    ] {
        let mut edited = serde_json::to_value(&document).unwrap();
        edited["round"]["terms"][field] = other;
        let edited: Document = serde_json::from_value(edited).unwrap();
        assert_eq!(edited.approved(), (0, 4), "{field}");
    }

    assert_eq!(document.clone().on_terms(terms(4)).proven_round(), None, "only from earlier ones");
    let mut later = document.on_terms(terms(5)).on_terms(terms(6));
    assert_eq!((later.approved(), later.proven_round()), ((0, 4), Some(4)));
    (0..3).for_each(|at| _ = later.sign(&member(at)).unwrap());
    assert_eq!(later.block().unwrap().certificate.round, 6);
    assert_eq!(accepted(&genesis, &later), Ok(()));
}

#[test]
fn no_report_and_no_document_uses_up_the_rounds() {
    assert_eq!(next_round([None, None].into_iter()), 0);
    assert_eq!(next_round([None, Some(3)].into_iter()), 4);
    let round = next_round([None, Some(3), Some(u32::MAX)].into_iter());
    let block = BlockId([1; 32]);
    assert_eq!(Promise::default().approve(round, block, None), Ok(()));
    assert_eq!(Promise::default().approve(round + 1, block, None), Err(PromiseError::TooFar));
}
