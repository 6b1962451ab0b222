use std::sync::Arc;

use cairn_ledger::{
    ids::{BlockId, Height},
    vote::VoteKind,
};
use cairn_testing::chain::{genesis, header_on, key};

use super::*;

fn core() -> Core {
    let genesis = genesis(&[1; 4]);
    let me = ValidatorIndex::from_peer(genesis.set(), 0);
    Core::new(Arc::clone(genesis.set()), me, Some(key(0)), Height(1))
}

fn prevote(height: u64, round: u32, validator: u16) -> RulesInput {
    let kind = VoteKind::Prevote;
    let height = Height(height);
    let block = Some(BlockId([6; 32]));
    RulesInput::Vote(SignedVote { kind, height, round, block, validator, signature: [0; 64] })
}

#[test]
#[should_panic(expected = "heights only grow")]
fn heights_only_grow() {
    let mut core = core();
    core.step(RulesInput::StartHeight(Height(2))).unwrap();
    let _ = core.step(RulesInput::StartHeight(Height(1)));
}

#[test]
fn rounds_far_ahead_are_not_counted_not_even_after_a_replay() {
    let mut core = core();
    core.step(RulesInput::StartHeight(Height(1))).unwrap();
    let expired = Record::TimeoutElapsed { height: Height(1), round: 0, step: RoundStep::Propose };
    let outs = core.replay(vec![expired]).unwrap();
    assert!(outs.iter().any(|out| matches!(out, RulesOutput::Send(Message::Vote(_)))), "{outs:?}");
    assert_eq!(core.step(prevote(1, ROUNDS_AHEAD_MAX + 1, 2)).unwrap(), []);
    assert_ne!(core.step(prevote(1, ROUNDS_AHEAD_MAX, 2)).unwrap(), []);
}

/// The library panics when its own certificate is rejected. Then the process ends, and no block is
/// stored with an invalid certificate.
#[test]
#[should_panic(expected = "certificate is not valid")]
fn precommits_that_were_not_validated_decide_nothing() {
    let mut core = core();
    core.step(RulesInput::StartHeight(Height(1))).unwrap();
    let header = header_on(&cairn_ledger::block::Tip::genesis(core.validators.chain()), 1, 0);
    let block = Some(header.id());
    for validator in 1..4 {
        let kind = VoteKind::Precommit;
        let height = Height(1);
        let round = 0;
        let signature = [0; 64];
        let vote = SignedVote { kind, height, round, block, validator, signature };
        let _ = core.step(RulesInput::Vote(vote)).unwrap();
    }
    let examined =
        RulesInput::Examined { round: 0, header: header.clone(), proposer: 1, valid: true };
    let _ = core.step(examined).unwrap();
    let round = 0;
    let valid_round = None;
    let signature = [0; 64];
    let proposal = SignedProposal { header, round, valid_round, validator: 1, signature };
    let outs = core.step(RulesInput::Proposal(proposal)).unwrap();
    assert!(!outs.iter().any(|out| matches!(out, RulesOutput::Decide(_))));
}
