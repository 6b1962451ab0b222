//! What carriers bring from another ledger: each proof has one encoding, and none proves what was not signed.

use std::sync::LazyLock;

use cairn_ledger::{
    condition::Condition,
    execution::Outcome,
    ids::{ChainId, Hash, TransactionId},
    link::{Certified, Evidence, LinkProof, Move, Notice},
    policy::Policy,
    protocol::Protocol,
    terms::ClassReference,
};
use cairn_moves::{Author, evidence_of_block};

use crate::{
    Target,
    federation::{GENESIS, KEYS, block, refused},
    round_trip,
};

/// Evidence of notices, and the proofs that change a link.
pub const TARGET: Target = Target { name: "proofs", check, seeds };

/// All that the federation has stated.
static STATED: LazyLock<Evidence> = LazyLock::new(|| {
    let own = GENESIS.chain();
    let other = ChainId([1; 32]);
    let sent = Move {
        from: own,
        to: other,
        home: own,
        lock: TransactionId([2; 32]),
        asset: TransactionId([3; 32]),
        class: Some(ClassReference { name: "coin".to_owned(), version: 2, unique: Vec::new() }),
        amount: 5,
        receiver: Condition::all_of(&[KEYS[0].public(), KEYS[1].public()]),
        refund: Condition::Ed25519(KEYS[2].public()),
        until: 1_700_000_000_000,
        counted: false,
    };
    let back = Move { from: other, to: own, class: None, ..sent.clone() };
    let policy = Notice::Policy(Policy { number: 1, ..Policy::default() }.to_json().into());
    let author = Author::new(own, &KEYS[0]);
    let stated = author.announce(&[Notice::Locked(sent), Notice::Arrived(back.clone()), policy]);
    let false_one = author.announce(&[Notice::Expired(back)]);
    let block =
        block(Protocol::V3, &[(&false_one[0], refused()), (&stated[0], Outcome::Committed)]);
    evidence_of_block(&block, GENESIS.set()).expect("the block has notices")
});

fn check(input: &[u8]) {
    let is_signed = |block: &Certified| block.voters == **GENESIS.set() && block.holds();
    if let Some(Evidence { block, notices }) = round_trip(input, Evidence::decode, Evidence::encode)
        && is_signed(&block)
    {
        assert_eq!(block.header, STATED.block.header, "only this header was signed");
        for proven in notices {
            assert!(
                STATED.notices.iter().any(|it| it.notice == proven.notice),
                "{proven:?} is forged"
            );
        }
    }
    if let Some(proof) = round_trip(input, LinkProof::decode, LinkProof::encode)
        && proof.block().voters == **GENESIS.set()
        && proof.holds()
    {
        assert_eq!(proof.block().header, STATED.block.header, "only this header was signed");
        assert!(!matches!(proof, LinkProof::Fork(one, other) if one.header != other.header));
    }
}

fn seeds() -> Vec<Vec<u8>> {
    let block = || STATED.block.clone();
    assert!(Evidence::decode(&STATED.encode()).is_ok_and(|it| it == *STATED && it.block.holds()));
    let change =
        LinkProof::Change { block: block(), validators: Hash([4; 32]), rest: Hash([5; 32]) };
    let proofs = [change, LinkProof::Recovery(block()), LinkProof::Fork(block(), block().into())];
    let single = STATED
        .notices
        .iter()
        .map(|it| Evidence { block: block(), notices: vec![it.clone()] }.encode());
    single.chain([STATED.encode()]).chain(proofs.iter().map(LinkProof::encode)).collect()
}
