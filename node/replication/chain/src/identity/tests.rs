//! What peers know of a validator's signatures, whose answers count, and whose reports are
//! believed.

use std::sync::Arc;

use cairn_ledger::{
    genesis::Genesis,
    ids::{BlockId, Height},
    signature::SigningKey,
    validator_set::ValidatorSet,
    vote::{VoteKind, vote_sign_bytes},
};
use cairn_testing::chain::validator;

use super::*;
use crate::journal::SignKind;
use cairn_consensus::{
    ValidatorIndex,
    machine::Record,
    message::{self, Message, PolkaCertificate, SignedVote},
};
use cairn_mesh::Peer;
use cairn_store::memory::MemoryStore;
use cairn_store::testing::{Federation, create, key as client_key};

fn genesis(powers: &[u64]) -> Arc<ValidatorSet> {
    let validators =
        (0..).zip(powers).map(|(at, power)| validator(&format!("validator-{at}"), at + 1, *power));
    Arc::clone(Genesis::new("test".to_owned(), [0; 16], validators.collect()).unwrap().set())
}

fn check_by_the_first(set: Arc<ValidatorSet>) -> SignatureCheck {
    let me = ValidatorIndex::from_peer(&set, 0).unwrap();
    SignatureCheck::new(set, me)
}

fn key(at: u8) -> SigningKey {
    SigningKey::from_seed([at + 1; 32])
}

/// A vote of a validator, signed with that key.
fn vote(set: &ValidatorSet, by: u8, key: &SigningKey, height: u64, round: u32) -> SignedVote {
    let kind = VoteKind::Prevote;
    let height = Height(height);
    let block = Some(BlockId([5; 32]));
    let signature = key.sign(&vote_sign_bytes(&set.chain(), kind, height, round, block));
    SignedVote { kind, height, round, block, validator: by.into(), signature }
}

#[test]
fn a_validator_signs_once_a_quorum_has_answered_with_it() {
    #[rustfmt::skip]
    let table: [(&[u64], &[Peer], bool, &str); 10] = [
        // powers, peers that answered validator 0, whether they are enough
        (&[1],          &[],     true,  "alone"),
        (&[1, 1],       &[],     false, "two need each other"),
        (&[1, 1],       &[1],    true,  "two"),
        (&[1, 1, 1],    &[1],    false, "three decide only together"),
        (&[1, 1, 1],    &[1, 2], true,  "three"),
        (&[1, 1, 1, 1], &[3],    false, "half of four"),
        (&[1, 1, 1, 1], &[1, 3], true,  "three of four"),
        (&[9, 1, 1],    &[],     true,  "the other votes are not needed"),
        (&[1, 9, 1],    &[2],    false, "heads, not power"),
        (&[1, 9, 1],    &[1],    true,  "power"),
    ];
    for (powers, answered, enough, why) in table {
        let mut check = check_by_the_first(genesis(powers));
        for peer in answered {
            assert!(!check.has_answer_from(*peer), "{why}");
            check.record_answer(*peer, &[]);
            check.record_answer(*peer, &[]);
        }
        assert_eq!(check.is_complete(), enough, "{why}");
        assert!(check.into_signatures().is_empty(), "{why}");
    }
}

#[test]
fn answers_without_a_valid_signature_count_as_none() {
    let set = genesis(&[1; 4]);
    let own = vote(&set, 0, &key(0), 7, 2);
    let later = SignedVote { height: Height(1000), ..own.clone() };
    let certificate = PolkaCertificate {
        height: own.height,
        round: own.round,
        block: BlockId([5; 32]),
        signatures: (0..3)
            .map(|by| (by.into(), vote(&set, by, &key(by), 7, 2).signature))
            .collect(),
    };
    #[rustfmt::skip]
    let table = [
        (Message::Vote(own.clone()).encode(),                         true,  "its own vote"),
        (Vec::new(),                                                  false, "nothing"),
        (vec![2; 20],                                                 false, "bytes that are no message"),
        (Message::Vote(later).encode(),                               false, "a vote that it never signed"),
        (Message::Vote(vote(&set, 0, &key(1), 7, 2)).encode(),    false, "signed with the liar's key"),
        (Message::Vote(vote(&set, 1, &key(1), 7, 2)).encode(),    false, "the liar's own vote"),
        (Message::PolkaCertificate(certificate).encode(),             false, "not what was asked for"),
    ];
    for (answer, proves, why) in table {
        let mut check = check_by_the_first(Arc::clone(&set));
        check.record_answer(1, &answer);
        assert!(check.has_answer_from(1), "{why}: it counts as an answer");
        let seen = check.into_signatures();
        assert_eq!(seen.len(), usize::from(proves), "{why}");
        for seen in seen {
            assert_eq!((seen.kind, seen.height, seen.round), (SignKind::Prevote, Height(7), 2));
            assert_eq!(seen.signature, own.signature);
        }
    }
}

#[test]
fn the_newest_signature_is_found_in_messages_certificates_and_blocks() {
    let federation = Federation::new(4);
    let set = federation.genesis.set();
    let store = MemoryStore::new(&federation.genesis);
    let newest = NewestSignatures::default();
    let found = |of| {
        let message = newest.find(of, &store, &|_| Some(of))?;
        message::verify(set, &message, 3).unwrap();
        let Message::Vote(vote) = message else { panic!("{message:?}") };
        assert_eq!(vote.validator, of);
        Some((vote.height.0, vote.round))
    };
    let vote =
        |by: u8, height, round| vote(set, by, &federation.keys[usize::from(by)], height, round);
    assert_eq!(found(1), None);
    newest.remember(&Message::Vote(vote(1, 1, 3)));
    newest.remember(&Message::Vote(vote(1, 1, 2)));
    assert_eq!(found(1), Some((1, 3)), "an older one does not replace it");

    let signatures = (0..3).map(|by| (by.into(), vote(by, 1, 4).signature)).collect();
    let height = Height(1);
    let round = 4;
    let block = BlockId([5; 32]);
    newest.remember(&Message::PolkaCertificate(PolkaCertificate {
        height,
        round,
        block,
        signatures,
    }));
    assert_eq!([0, 1, 2, 3].map(found), [Some((1, 4)), Some((1, 4)), Some((1, 4)), None]);

    for note in ["one", "two"] {
        let asset = create(&client_key(1), note, &[(&[client_key(1).public()], 1)]);
        federation.commit(&store, &[asset.bytes]);
    }
    assert_eq!([1, 3].map(found), [Some((2, 0)); 2], "the certificate of the last block");
    let restarted = NewestSignatures::default();
    restarted.remember_journal(&[Record::Vote(vote(1, 3, 0))]);
    let message = restarted.find(1, &store, &|_| Some(1));
    assert_eq!(
        message,
        Some(Message::Vote(vote(1, 3, 0))),
        "the journal of the height in progress"
    );
}

#[test]
fn a_vote_for_the_largest_height_starts_no_search_of_the_blocks() {
    let federation = Federation::new(4);
    let store = MemoryStore::new(&federation.genesis);
    federation.commit(&store, &[]);
    let last = Message::Vote(vote(federation.genesis.set(), 1, &federation.keys[1], u64::MAX, 0));
    let newest = NewestSignatures::default();
    newest.remember(&last);
    assert_eq!(newest.find(1, &store, &|_| Some(1)), Some(last));
}

#[test]
fn duplicates_need_reports_of_more_than_a_third_of_the_power() {
    #[rustfmt::skip]
    let table: [(&[u64], &[Peer], bool, &str); 10] = [
        // powers, peers that report a duplicate of validator 0, whether they are enough
        (&[1],          &[],     false, "a single validator has no peers"),
        (&[1, 1],       &[],     false, "no report"),
        (&[1, 1],       &[1],    true,  "half"),
        (&[1, 1, 1],    &[2],    false, "exactly a third"),
        (&[1, 1, 1, 1], &[3],    false, "of four, one may lie"),
        (&[1, 1, 1, 1], &[1, 3], true,  "one of two is honest"),
        (&[1; 7],       &[1, 2], false, "of seven, two may lie"),
        (&[1; 7],       &[1, 2, 3], true, "one of three is honest"),
        (&[1, 1, 5, 1], &[2],    true,  "power, not heads"),
        (&[1, 1, 5, 1], &[1, 3], false, "heads, not power"),
    ];
    for (powers, reporters, believed, why) in table {
        assert_eq!(
            is_more_than_a_third(&genesis(powers), reporters.iter().copied()),
            believed,
            "{why}"
        );
    }
}
