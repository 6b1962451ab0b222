mod observers;

use super::*;
use crate::{
    execution::{
        Outcome, committed,
        tests::{Ledger, candidate},
    },
    genesis::tests::{founders_of, member},
    ids::{OutputReference, TransactionId},
    signature::SigningKey,
    transaction::build::{self, Share, Spend},
    upgrade::Consent,
};

/// A federation with its ledger, in which each transaction is a block.
struct Chain {
    federation: FederationTip,
    ledger: Ledger,
    height: Height,
}

fn consensus(at: u8) -> PublicKey {
    SigningKey::from_seed([at + 1; 32]).public()
}

/// The founder `at`, with another power.
fn founder(at: u8, power: u64) -> Member {
    let name = format!("v{at}");
    let consensus_key = consensus(at);
    let member_key = member(at).public();
    let validator = Validator { name, consensus_key, member_key, power };
    Member { validator, address: "host:1".to_owned() }
}

impl Chain {
    fn new(powers: &[u64]) -> Self {
        Self::of(2, powers)
    }

    fn of(protocol: u16, powers: &[u64]) -> Self {
        let genesis = founders_of(protocol, powers).0;
        let federation = FederationTip::founded(&genesis);
        let ledger = Ledger::of(federation.electorate());
        Self { federation, ledger, height: Height(0) }
    }

    /// Decides a block with one transaction. Returns the text of its refusal.
    fn block(&mut self, bytes: Vec<u8>) -> String {
        self.height = self.height.next();
        let transactions = [candidate(bytes.into()).1];
        self.ledger.electorate = self.federation.electorate();
        let outcomes = self.ledger.block(&transactions).outcomes;
        let committed = committed(&transactions, &outcomes);
        let (next, link) = self.federation.after(self.height, committed);
        let link = link.unwrap();
        assert_eq!(link.current, self.federation.record().hash());
        assert_eq!((link.next, link.changed), (next.record().hash(), self.federation.changed()));
        self.federation = next;
        match &outcomes[0] {
            Outcome::Committed => String::new(),
            Outcome::Refused(refused) => format!("{} {}", refused.code(), refused.text),
        }
    }

    fn propose(&mut self, by: u8, change: &Member) -> Result<TransactionId, String> {
        let voters = self.federation.set().validators();
        let seed = self.height.to_string();
        let chain = self.federation.set().chain();
        let bytes = build::propose_change(change, &seed, chain, voters, &member(by)).unwrap();
        let id = crate::transaction::claimed_id(&bytes).unwrap();
        match self.block(bytes) {
            refusal if refusal.is_empty() => Ok(id),
            refusal => Err(refusal),
        }
    }

    fn vote(&mut self, election: TransactionId, by: u8) -> String {
        let voters = self.federation.set().validators();
        let key = member(by);
        let index = voters.iter().position(|it| it.member_key == key.public()).unwrap();
        let index = u32::try_from(index).unwrap();
        let power = voters[index as usize].power;
        let spend = Spend::of(key.public(), OutputReference { transaction: election, index });
        let yes = [Share::vote_for(election, power)];
        self.block(build::vote(election, &[spend], &yes, &[&key]).unwrap())
    }

    fn elect(&mut self, change: &Member, voters: &[u8]) {
        let election = self.propose(voters[0], change).unwrap();
        for voter in voters {
            assert_eq!(self.vote(election, *voter), "");
        }
    }

    fn register(&mut self, by: u8, name: &str, key: u8) {
        let bytes = build::registration(name, &consensus(key), self.height, &member(by)).unwrap();
        assert_eq!(self.block(bytes), "");
    }

    /// The registration of a key in the form of the protocol.
    fn registration(&self, by: u8, key: u8) -> Vec<u8> {
        self.federation.record().registration(&consensus(key), self.height, &member(by)).unwrap()
    }

    fn votes(&self) -> Vec<u64> {
        self.federation.record().elections().iter().map(|it| it.votes).collect()
    }

    fn powers(&self) -> Vec<(&str, u64)> {
        let validators = self.federation.set().validators();
        validators.iter().map(|it| (it.name.as_str(), it.power)).collect()
    }
}

#[test]
fn more_than_two_thirds_of_the_power_add_change_and_remove_a_validator() {
    let mut chain = Chain::new(&[1; 4]);
    let election = chain.propose(0, &founder(4, 1)).unwrap();
    assert_eq!(chain.federation.record().guests(), [founder(4, 1)], "it may follow the chain");
    for (voter, validators) in [(0, 4), (1, 4), (3, 5)] {
        assert_eq!(chain.vote(election, voter), "");
        assert_eq!(chain.powers().len(), validators, "after the vote of {voter}");
    }
    assert_eq!(chain.federation.changed(), chain.height);
    assert_eq!(chain.vote(election, 2), "", "a late vote is no error");
    assert_eq!(chain.federation.changed().next(), chain.height, "and changes nothing");
    chain.elect(&founder(4, 2), &[0, 1, 2, 3]);
    assert_eq!(chain.powers(), [("v0", 1), ("v1", 1), ("v2", 1), ("v3", 1), ("v4", 2)]);
    chain.elect(&founder(1, 0), &[0, 1, 2, 4]);
    assert_eq!(chain.powers(), [("v0", 1), ("v2", 1), ("v3", 1), ("v4", 2)]);
    let guests = chain.federation.record().guests();
    assert_eq!(guests[0].validator, founder(1, 1).validator, "others may lack its last blocks");
}

#[test]
fn one_change_ends_all_other_elections() {
    let mut chain = Chain::new(&[1; 4]);
    let first = chain.propose(0, &founder(4, 1)).unwrap();
    let second = chain.propose(1, &founder(5, 1)).unwrap();
    assert_eq!(chain.federation.record().elections().len(), 2);
    let newer = chain.propose(1, &founder(6, 1)).unwrap();
    let open: Vec<_> = chain.federation.record().elections().iter().map(|it| it.id).collect();
    assert_eq!(open, [first, newer], "a member has one open election");
    for voter in 0..3 {
        chain.vote(second, voter);
        chain.vote(newer, voter);
    }
    assert_eq!(chain.powers().last(), Some(&("v6", 1)));
    for voter in 0..4 {
        chain.vote(first, voter);
    }
    assert_eq!(chain.powers().len(), 5, "its votes were given to validators of the earlier set");
}

#[test]
fn delegated_votes_count_when_they_are_given_to_the_election() {
    let mut chain = Chain::new(&[1; 4]);
    let election = chain.propose(0, &founder(4, 1)).unwrap();
    let output = |transaction, index| OutputReference { transaction, index };
    let friend = SigningKey::from_seed([77; 32]);
    let spend = [Spend::of(member(0).public(), output(election, 0))];
    let to_friend = [Share::to(friend.public(), 1)];
    let delegated = build::vote(election, &spend, &to_friend, &[&member(0)]).unwrap();
    let id = crate::transaction::claimed_id(&delegated).unwrap();
    assert_eq!(chain.block(delegated), "");
    chain.vote(election, 1);
    chain.vote(election, 2);
    assert_eq!(chain.powers().len(), 4, "two of four");
    let spend = [Spend::of(friend.public(), output(id, 0))];
    let yes = [Share::vote_for(election, 1)];
    assert_eq!(chain.block(build::vote(election, &spend, &yes, &[&friend]).unwrap()), "");
    assert_eq!(chain.powers().len(), 5);
}

#[test]
fn impossible_changes_are_refused_with_their_reason() {
    let with = |at, change: fn(&mut Member)| {
        let mut member = founder(at, 1);
        change(&mut member);
        member
    };
    #[rustfmt::skip]
    let table = [
        (&[1_u64; 4][..], founder(4, 0),                                  "no such validator",   "it is not there"),
        (&[1; 4],         founder(4, 2),                                  "less than 1/3",       "two of six may not run"),
        (&[1; 3],         founder(3, 1),                                  "",                    "one of four"),
        (&[1; 2],         founder(2, 1),                                  "less than 1/3",       "one of three"),
        (&[1; 3],         founder(2, 0),                                  "less than 1/3",       "a third leaves"),
        (&[1],            founder(0, 0),                                  "last validator",      "the last one"),
        (&[3, 3, 3],      founder(0, 5),                                  "",                    "two more of eleven"),
        (&[3, 3, 3],      founder(0, 8),                                  "less than 1/3",       "five more of fourteen"),
        (&[1; 4],         with(4, |it| it.validator.name = "v2".into()),  "",                    "another machine and member for v2"),
        (&[1; 3],         with(3, |it| it.validator.name = "v2".into()),  "less than 1/3",       "a third may not run"),
        (&[1; 4],         with(4, |it| it.validator.member_key = member(1).public()), "in the record already", "two with one key"),
        (&[1; 4],         with(4, |it| it.validator.name = "V".into()),   "validator name",      "no DNS label"),
        (&[1; 4],         with(4, |it| it.address = "x".repeat(300)),     "host:port",           "no port"),
        (&[1; 4],         with(4, |it| it.address = "a b:1".into()),      "host:port",           "a blank"),
    ];
    for (powers, change, reason, why) in table {
        let said = Chain::new(powers).propose(0, &change).err().unwrap_or_default();
        assert_eq!(said.is_empty(), reason.is_empty(), "{why}: {said}");
        assert!(said.contains(reason), "{why}: {said}");
    }
}

#[test]
fn a_member_replaces_its_own_consensus_key_and_the_old_one_never_counts_again() {
    let mut chain = Chain::new(&[1; 4]);
    let key_of = |chain: &Chain, at: usize| chain.federation.set().validators()[at].consensus_key;
    chain.register(1, "v2", 10);
    assert_eq!(key_of(&chain, 2), consensus(2), "another member's validator");
    chain.register(2, "v2", 1);
    assert_eq!(key_of(&chain, 2), consensus(2), "another validator's key");
    chain.register(2, "v2", 10);
    assert_eq!(key_of(&chain, 2), consensus(10));
    chain.register(2, "v2", 11);
    assert_eq!(key_of(&chain, 2), consensus(10), "too early");
    chain.register(3, "v3", 2);
    assert_eq!(key_of(&chain, 3), consensus(3), "a key that was replaced");
    chain.height.0 += REGISTRATION_BLOCKS;
    chain.register(2, "v2", 11);
    assert_eq!(key_of(&chain, 2), consensus(11), "the same key again, now in time");
    chain.height.0 += REGISTRATION_BLOCKS;
    chain.register(2, "v2", 12);
    assert_eq!(key_of(&chain, 2), consensus(11), "each time it takes twice as long");
    chain.height.0 += REGISTRATION_BLOCKS;
    chain.register(2, "v2", 12);
    assert_eq!(key_of(&chain, 2), consensus(12));
}

#[test]
fn a_registration_does_not_end_elections() {
    let mut chain = Chain::new(&[1; 4]);
    let election = chain.propose(0, &founder(4, 1)).unwrap();
    chain.vote(election, 0);
    chain.register(2, "v2", 10);
    chain.vote(election, 1);
    chain.vote(election, 2);
    assert_eq!(chain.powers().len(), 5);
}

#[test]
fn every_part_of_the_record_changes_its_hash() {
    let mut chain = Chain::new(&[1; 4]);
    let mut hashes = vec![chain.federation.record().hash()];
    let election = chain.propose(0, &founder(4, 1)).unwrap();
    hashes.push(chain.federation.record().hash());
    for voter in 0..3 {
        chain.vote(election, voter);
        hashes.push(chain.federation.record().hash());
    }
    chain.register(0, "v0", 10);
    hashes.push(chain.federation.record().hash());
    let all = hashes.len();
    hashes.sort_unstable();
    hashes.dedup();
    assert_eq!(hashes.len(), all);
}

#[test]
fn an_upgrade_needs_the_support_of_all_and_the_approval_of_a_quorum() {
    // One letter for each validator: approves, supports, signed for another chain, for another
    // protocol, with another key.
    #[rustfmt::skip]
    let table = [
        (1, 2, "aaaa", 0, 2, "all approve"),
        (1, 2, "saaa", 0, 2, "5 of 6 approve"),
        (1, 2, "ssaa", 0, 1, "two thirds are too few"),
        (1, 2, "aaas", 0, 1, "power counts"),
        (1, 2, "aaa",  0, 1, "one is missing"),
        (1, 2, "caaa", 0, 1, "of another chain"),
        (1, 2, "paaa", 0, 1, "of another protocol"),
        (1, 2, "kaaa", 0, 1, "of another key"),
        (1, 2, "aaaa", 9, 1, "sent by a stranger"),
        (1, 3, "aaaa", 0, 1, "a protocol is skipped"),
        (2, 1, "aaaa", 0, 2, "there is no way back"),
        (2, 3, "aaaa", 0, 3, "to the newest protocol"),
    ];
    for (from, protocol, letters, sender, expected, why) in table {
        let genesis = founders_of(from, &[1, 1, 1, 3]).0;
        let chain = genesis.chain();
        let before = FederationTip::founded(&genesis);
        let consents = (0..).zip(letters.chars()).map(|(at, letter)| match letter {
            'c' => Consent::new(crate::ids::ChainId([0; 32]), protocol, true, &member(at)),
            'p' => Consent::new(chain, protocol + 1, true, &member(at)),
            'k' => Consent::new(chain, protocol, true, &member(at + 1)),
            _ => Consent::new(chain, protocol, letter == 'a', &member(at)),
        });
        let upgrade = Upgrade { protocol, consents: consents.collect() };
        let registration = build::registration("v1", &consensus(20), Height(0), &member(1));
        let block = [upgrade.transaction(Height(0), &member(sender)), registration.unwrap()];
        let block = block.map(|bytes| candidate(bytes.into()).1);
        let outcomes = Ledger::of(before.electorate()).block(&block).outcomes;
        let (after, link) = before.after(Height(1), committed(&block, &outcomes));
        assert_eq!(after.protocol(), expected, "{why}");
        assert_eq!(link.is_some_and(|it| it.current != it.next), expected > 1, "{why}");
        assert_eq!(after.set() == before.set(), from == 1, "{why}: new rules apply a block later");
    }
}

#[test]
fn votes_count_once_for_a_change_in_all_of_its_elections() {
    let mut chain = Chain::of(3, &[1; 4]);
    let first = chain.propose(3, &founder(3, 0)).unwrap();
    chain.vote(first, 0);
    let elsewhere = Member { address: "other:1".to_owned(), ..founder(3, 0) };
    let second = chain.propose(1, &elsewhere).unwrap();
    assert_eq!(chain.votes(), [1, 1], "an equal proposal has the votes so far");
    chain.vote(second, 0);
    assert_eq!(chain.votes(), [1, 1], "a member counts once");
    chain.vote(first, 1);
    chain.propose(3, &founder(4, 1)).unwrap();
    assert_eq!(chain.votes(), [2, 0], "a proposer takes no votes with it");
    chain.block(chain.registration(3, 10));
    let again = chain.propose(2, &founder(3, 0)).unwrap();
    assert_eq!(chain.votes(), [2, 0, 2], "another key makes no other removal");
    chain.vote(again, 2);
    assert_eq!(chain.powers().len(), 3);
}

#[test]
fn an_election_keeps_a_key_that_was_registered_meanwhile() {
    let mut chain = Chain::of(3, &[1; 4]);
    let election = chain.propose(0, &founder(3, 2)).unwrap();
    chain.block(chain.registration(3, 10));
    (0..3).for_each(|voter| drop(chain.vote(election, voter)));
    let changed = &chain.federation.set().validators()[3];
    assert_eq!((changed.power, changed.consensus_key), (2, consensus(10)));
}

#[test]
fn a_registration_counts_only_on_its_chain_and_for_the_key_that_it_replaces() {
    let key_of = |chain: &Chain| chain.federation.set().validators()[1].consensus_key;
    let mut second = Chain::of(2, &[1; 4]);
    let mut third = Chain::of(3, &[1; 4]);
    let stale = third.registration(1, 11);
    for foreign in [Chain::of(3, &[2; 4]).registration(1, 10), second.registration(1, 10)] {
        third.block(foreign);
    }
    third.register(1, "v1", 10);
    second.block(third.registration(1, 10));
    assert_eq!([key_of(&second), key_of(&third)], [consensus(1); 2]);
    for chain in [&mut second, &mut third] {
        chain.block(chain.registration(1, 10));
        assert_eq!(key_of(chain), consensus(10));
    }
    third.height.0 += REGISTRATION_BLOCKS;
    third.block(stale);
    assert_eq!(key_of(&third), consensus(10), "it replaces an earlier key");
}

#[test]
fn an_election_names_its_chain_from_protocol_3_on() {
    for (protocol, expected) in [(2, ""), (3, "CHAIN_MISMATCH")] {
        let mut chain = Chain::of(protocol, &[1; 4]);
        let voters = chain.federation.set().validators().to_vec();
        let change = founder(4, 1);
        let unnamed = build::validator_election(&change, "1", &voters, &member(0));
        let foreign = build::propose_change(&change, "1", ChainId([1; 32]), &voters, &member(0));
        for election in [unnamed, foreign] {
            assert_eq!(chain.block(election.unwrap()).split(' ').next(), Some(expected));
        }
    }
}

#[test]
fn a_proposal_beyond_the_rate_changes_nothing() {
    let mut chain = Chain::of(3, &[1; 4]);
    let opens = |chain: &mut Chain, by| {
        chain.propose(by, &founder(5, 1)).unwrap();
        chain.federation.changed() == chain.height
    };
    assert!((0..PROPOSALS_AT_ONCE).all(|_| opens(&mut chain, 0)));
    assert!(!opens(&mut chain, 0));
    assert!(opens(&mut chain, 1), "each member has its own rate");
    assert_eq!(chain.federation.record().proposes_from(&member(0).public()).0, 1 + PROPOSAL_BLOCKS);
    chain.height = Height(PROPOSAL_BLOCKS);
    assert!(opens(&mut chain, 0) && !opens(&mut chain, 0));
    chain.elect(&founder(4, 1), &[1, 2, 3]);
    assert!(opens(&mut chain, 0), "an election has concluded");
}

#[test]
fn protocol_3_always_allows_a_change_of_one_vote() {
    #[rustfmt::skip]
    let table = [
        (&[1_u64][..], founder(1, 1), true,  "one admits a second"),
        (&[1; 2],      founder(2, 1), true,  "two admit a third"),
        (&[1; 3],      founder(2, 0), true,  "one of three leaves"),
        (&[1; 2],      founder(2, 2), false, "a smaller step exists"),
        (&[1],         founder(0, 0), false, "the last one"),
    ];
    for (powers, change, is_allowed, why) in table {
        assert_eq!(Chain::of(3, powers).propose(0, &change).is_ok(), is_allowed, "{why}");
    }
}

#[test]
fn encoded_elections_replace_proposals_and_votes_and_no_other_change() {
    let mut chain = Chain::of(3, &[1; 4]);
    let is_reached = |from: &FederationTip, to: &FederationTip| {
        let skipped = from.with_elections(&to.record().encode_elections(), to.changed()).unwrap();
        skipped.record().hash() == to.record().hash()
    };
    chain.elect(&founder(3, 2), &[0, 1, 2]);
    let earlier = chain.federation.clone();
    let election = chain.propose(0, &founder(4, 1)).unwrap();
    chain.vote(election, 1);
    assert!(is_reached(&earlier, &chain.federation));
    assert!(earlier.record().differs_only_in_elections(chain.federation.record()));
    chain.elect(&founder(3, 1), &[0, 1, 3]);
    chain.elect(&founder(3, 2), &[0, 1, 2]);
    assert!(earlier.record().has_members_of(chain.federation.record()));
    assert!(!is_reached(&earlier, &chain.federation), "two changes that cancel out are left out");
}
