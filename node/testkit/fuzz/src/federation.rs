//! A federation with fixed keys, which signs the seeds.

use std::sync::{Arc, LazyLock};

use cairn_ledger::{
    block::{Block, FederationLink, Header, Lineage},
    execution::Outcome,
    genesis::{Genesis, Validator},
    ids::{BlockId, Hash, Height, Position},
    merkle,
    protocol::Protocol,
    refusal::RecordedRefusal,
    signature::SigningKey,
    vote::{Certificate, VoteKind, vote_sign_bytes},
};

/// The height and the round of all that the federation signs.
pub(crate) const HEIGHT: Height = Height(7);
pub(crate) const ROUND: u32 = 2;

/// The voting power of each validator. The first two are a quorum, so that signing takes little time.
const POWERS: [u64; 4] = [5, 4, 1, 1];
pub(crate) const VALIDATORS: usize = POWERS.len();
const QUORUM: [u16; 2] = [0, 1];

/// The consensus keys, in the order of the validators.
pub(crate) static KEYS: LazyLock<[SigningKey; VALIDATORS]> =
    LazyLock::new(|| [1, 2, 3, 4].map(|seed| SigningKey::from_seed([seed; 32])));

pub(crate) static GENESIS: LazyLock<Genesis> = LazyLock::new(|| {
    let validators = (0..).zip(KEYS.iter().zip(POWERS)).map(|(index, (key, power))| Validator {
        name: format!("validator-{index}"),
        consensus_key: key.public(),
        member_key: SigningKey::from_seed([100 + index; 32]).public(),
        power,
    });
    Genesis::new("fuzz".to_owned(), [9; 16], validators.collect()).expect("the genesis is valid")
});

/// The three protocols whose headers differ.
pub(crate) const PROTOCOLS: [Protocol; 3] = [Protocol::V1, Protocol::V2, Protocol::V3];

/// The signatures of a quorum for a block.
pub(crate) fn votes(kind: VoteKind, block: BlockId) -> Vec<(u16, [u8; 64])> {
    let message = vote_sign_bytes(&GENESIS.chain(), kind, HEIGHT, ROUND, Some(block));
    QUORUM.map(|index| (index, KEYS[usize::from(index)].sign(&message))).to_vec()
}

/// A refusal that is found after the transaction's id is checked.
pub(crate) fn refused() -> Outcome {
    Outcome::Refused(RecordedRefusal { number: 258, text: "already spent: «0»".to_owned() })
}

/// A certified block with these transactions. They are not executed.
pub(crate) fn block(protocol: Protocol, entries: &[(&[u8], Outcome)]) -> Block {
    let committed = entries.iter().filter(|(_, outcome)| *outcome == Outcome::Committed).count();
    let header = Header {
        chain: GENESIS.chain(),
        height: HEIGHT,
        parent: BlockId([2; 32]),
        time_ms: 1_700_000_000_123,
        proposer: 3,
        order_from: Position(40),
        order_to: Position(50),
        transactions: entries.len().try_into().expect("the block is small"),
        committed: committed.try_into().expect("the block is small"),
        outcomes_root: Hash::default(),
        state_root: Hash([6; 32]),
        federation: protocol.changes_validators().then(|| FederationLink {
            current: Hash([7; 32]),
            next: Hash([7; 32]),
            changed: Height(0),
            extension: [0; 16],
            lineage: protocol.commits_to_recoveries().then(|| Lineage::of(GENESIS.set(), &[])),
        }),
    };
    let unsigned =
        Certificate { height: HEIGHT, round: ROUND, block: BlockId::default(), signatures: vec![] };
    let (body, outcomes) =
        entries.iter().map(|(bytes, outcome)| (Arc::from(*bytes), outcome.clone())).unzip();
    let mut block = Block { header, body, outcomes, certificate: unsigned };
    block.header.outcomes_root = merkle::root(&block.leaves());
    block.certificate.block = block.header.id();
    block.certificate.signatures = votes(VoteKind::Precommit, block.header.id());
    block
}
