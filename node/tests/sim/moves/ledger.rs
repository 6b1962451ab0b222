//! A ledger whose validators decide each block at once.

use std::{
    collections::{BTreeMap, HashSet},
    convert::Infallible,
    sync::Arc,
};

use cairn_ledger::{
    audit::Audit,
    block::{Block, Header, HeaderDraft, Lineage, Place, Tip, build_header},
    cores::OneCore,
    erasure::{Erasable, Erasure, Ground, Target},
    execution::{self, Outcome},
    federation::FederationTip,
    genesis::{Genesis, Validator},
    ids::{ChainId, OutputReference, PublicKey, TransactionId},
    link::{Direction, Evidence, Link, LinkProof, LinkState, Move, MoveState, MoveTerm, Tallies},
    merkle,
    protocol::Protocol,
    recovery::is_recovery,
    registry::Registry,
    rules::{OutputRow, OutputState, Reads, View},
    signature::SigningKey,
    state::{RowSum, StateHash},
    terms::{ClassReference, Terms},
    transaction::{
        Parsed,
        build::{self, Share},
        parse_stored,
    },
    validator_set::ValidatorSet,
    vote::{Certificate, VoteKind, vote_sign_bytes},
    work::Meter,
};
use cairn_moves::{Attempt, Author, Plan, evidence_of_block, evidence_of_executed, proof_of_block};
use cairn_store::testing::{Draft, key};

pub(crate) const OK: &str = "committed";

/// The key that owns all shares.
pub(crate) fn owner() -> Arc<SigningKey> {
    Arc::new(key(0))
}

pub(crate) fn parsed(bytes: &[u8]) -> Parsed {
    parse_stored(bytes.into()).unwrap()
}

#[derive(Clone)]
pub(crate) struct Ledger {
    genesis: Arc<Genesis>,
    /// The private halves of all keys that validators ever had.
    keys: BTreeMap<PublicKey, Arc<SigningKey>>,
    /// The seed of the last key or salt.
    drawn: u32,
    state: StateHash,
    committed: HashSet<TransactionId>,
    rows: BTreeMap<OutputReference, OutputState>,
    pub(crate) tip: Tip,
    pub(crate) federation: FederationTip,
    pub(crate) clock_ms: u64,
    /// Each block with its voters.
    pub(crate) blocks: Vec<(Block, Arc<ValidatorSet>)>,
    pub(crate) evidence: Vec<Evidence>,
    pub(crate) proofs: Vec<LinkProof>,
}

impl Ledger {
    /// Its validators have names of the greatest length.
    pub(crate) fn new(number: u32, validators: u32) -> Self {
        Self::of_protocol(Protocol::NEWEST, number, validators)
    }

    pub(crate) fn of_protocol(protocol: Protocol, number: u32, validators: u32) -> Self {
        let first = (number + 1) << 24;
        let keys: Vec<_> = (0..2 * validators).map(|at| Arc::new(key(first - at))).collect();
        let validators = keys.chunks(2).enumerate().map(|(at, keys)| Validator {
            name: format!("v{at:062}"),
            consensus_key: keys[0].public(),
            member_key: keys[1].public(),
            power: 10,
        });
        let genesis = Genesis::of_protocol(
            protocol.number(),
            format!("ledger-{number}"),
            [0; 16],
            validators.collect(),
        )
        .unwrap();
        let federation = FederationTip::founded(&genesis);
        let mut state = StateHash::default();
        if federation.rules().commits_to_past() {
            state = state.with_past(Default::default(), Default::default());
        }
        Self {
            keys: keys.into_iter().map(|it| (it.public(), it)).collect(),
            drawn: first,
            committed: HashSet::new(),
            rows: BTreeMap::new(),
            tip: Tip { state_root: state.root(), ..Tip::genesis(genesis.chain()) },
            state,
            federation,
            clock_ms: 1_700_000_000_000,
            blocks: Vec::new(),
            evidence: Vec::new(),
            proofs: Vec::new(),
            genesis: Arc::new(genesis),
        }
    }

    pub(crate) fn chain(&self) -> ChainId {
        self.tip.chain
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.tip.next_time(self.clock_ms)
    }

    pub(crate) fn members(&self) -> Vec<Arc<SigningKey>> {
        let validators = self.federation.set().validators().iter();
        validators.map(|it| Arc::clone(&self.keys[&it.member_key])).collect()
    }

    /// Decides a block, and returns [`OK`] or the code of the refusal for each transaction.
    pub(crate) fn decide(&mut self, transactions: &[impl AsRef<[u8]>]) -> Vec<&'static str> {
        self.append(transactions.iter().map(|it| it.as_ref().into()).collect(), false)
    }

    #[track_caller]
    pub(crate) fn commit(&mut self, transactions: &[impl AsRef<[u8]>]) {
        let codes = self.decide(transactions);
        assert!(codes.iter().all(|it| *it == OK), "{:?}", self.blocks.last().unwrap().0.outcomes);
    }

    fn append(&mut self, body: Vec<Arc<[u8]>>, recovers: bool) -> Vec<&'static str> {
        let candidates = execution::candidates(&body, |_| None);
        let height = self.tip.height.next();
        let voters = Arc::clone(self.federation.set());
        let electorate = self.federation.electorate();
        let time_ms = if recovers { self.tip.time_ms + 1 } else { self.now_ms() };
        let Ok(done) = execution::decide(
            |it| self.view(it),
            &electorate,
            time_ms,
            &candidates,
            Meter::unlimited(),
        );
        let done = done.unwrap();
        let committed = execution::committed(&candidates, &done.outcomes);
        let (next, link) = if recovers {
            self.federation.recovered(height, committed).map(|it| (it.0, Some(it.1))).unwrap()
        } else {
            self.federation.after(height, committed)
        };
        let draft = HeaderDraft {
            tip: &self.tip,
            order_to: self.tip.order,
            federation: link,
            proposer: 0,
            now_ms: time_ms,
        };
        let header = build_header(&OneCore, draft, &candidates, &done.outcomes);
        let mut changes = done.changes(&OneCore, &candidates, self.state.clone());
        changes.state.end_block(header.id());
        self.committed.extend(changes.committed.iter().map(|(id, _)| id));
        self.rows
            .extend(changes.created.into_iter().map(|(at, it)| (at, OutputState::Unspent(it))));
        self.rows.extend(changes.spent.into_iter().map(|(at, by)| (at, OutputState::Spent(by))));
        for (key, value) in changes.entries {
            assert_eq!(
                self.rows.insert(key, OutputState::Spent(value)),
                None,
                "an entry is written once"
            );
        }
        (self.tip, self.federation) =
            (Tip::after(&header, changes.state.root()), next.decided(&header));
        self.state = changes.state;
        let block = Block {
            certificate: self.certify(&header, &voters),
            header,
            body,
            outcomes: done.outcomes,
        };
        self.evidence.extend(evidence_of_executed(&block, &voters, &candidates));
        self.proofs.extend(proof_of_block(&block, &voters, self.federation.record()));
        let code = |it: &Outcome| if let Outcome::Refused(why) = it { why.code() } else { OK };
        let codes = block.outcomes.iter().map(code).collect();
        self.blocks.push((block, voters));
        codes
    }

    fn certify(&self, header: &Header, voters: &ValidatorSet) -> Certificate {
        let height = header.height;
        let block = header.id();
        let vote = vote_sign_bytes(&header.chain, VoteKind::Precommit, height, 0, Some(block));
        let key =
            |it: &Validator| if is_recovery(header) { it.member_key } else { it.consensus_key };
        let signatures = voters.validators().iter().map(|it| self.keys[&key(it)].sign(&vote));
        Certificate { height, round: 0, block, signatures: (0..).zip(signatures).collect() }
    }

    /// The voters of the block at index `like` sign a next block with these transactions, whatever the rules say.
    pub(crate) fn forge(&self, like: usize, transactions: &[Vec<u8>]) -> Evidence {
        let (mut block, voters) = self.blocks[like].clone();
        block.body = transactions.iter().map(|it| it[..].into()).collect();
        block.outcomes = vec![Outcome::Committed; transactions.len()];
        block.header.height = self.tip.height.next();
        block.header.transactions = transactions.len() as u32;
        block.header.outcomes_root = merkle::root(&block.leaves());
        block.certificate = self.certify(&block.header, &voters);
        evidence_of_block(&block, &voters).unwrap()
    }

    /// The current validators sign two blocks of one height.
    pub(crate) fn fork(&mut self) -> LinkProof {
        self.decide(&[b"{}"]);
        let (block, voters) = self.blocks.last().unwrap();
        let [real, mut other] = [(); 2].map(|()| cairn_ledger::link::Certified::of(block, voters));
        other.header.time_ms += 1;
        other.certificate = self.certify(&other.header, voters);
        LinkProof::Fork(real, Box::new(other))
    }

    /// The first `count` members replace their consensus keys, in an ordinary block or by a recovery.
    pub(crate) fn replace_keys(&mut self, count: usize, recovers: bool) {
        let record = Arc::clone(self.federation.record());
        let height = self.tip.height;
        let mut body = Vec::new();
        for member in &self.members()[..count] {
            self.drawn += 1;
            let new = key(self.drawn);
            body.extend(if recovers {
                record.registration_for_recovery(&new.public(), height, &**member)
            } else {
                record.registration(&new.public(), height, &**member)
            });
            self.keys.insert(new.public(), Arc::new(new));
        }
        self.append(body.into_iter().map(Arc::from).collect(), recovers);
    }

    /// Elects another power for the first validator. A second call restores the set.
    pub(crate) fn change_power(&mut self) {
        let members = self.members();
        let set = Arc::clone(self.federation.set());
        let mut change = self.federation.record().members().next().unwrap();
        change.validator.power ^= 1;
        let seed = self.tip.height.to_string();
        let proposal =
            build::propose_change(&change, &seed, self.chain(), set.validators(), &*members[0])
                .unwrap();
        self.commit(&[&proposal]);
        let votes =
            members[..3].iter().map(|it| build::vote_of(&**it, &parsed(&proposal)).unwrap());
        self.commit(&votes.collect::<Vec<_>>());
        assert_ne!(*self.federation.set(), set);
    }

    /// Signs with new salt, as a validator or as a stranger.
    pub(crate) fn sign<T>(
        &mut self,
        reserved: bool,
        sign: impl FnOnce(&Author<'_>, &Self) -> T,
    ) -> T {
        self.drawn += 1;
        let stranger = key(self.drawn);
        let validator = self.federation.set().validators()[0].consensus_key;
        let key = if reserved { &*self.keys[&validator] } else { &stranger };
        sign(&Author { chain: self.chain(), key, salt: stranger.public().0, reserved }, self)
    }

    /// A link to this ledger as it is now.
    pub(crate) fn as_link(&self, number: u32) -> Link {
        let lineage = Lineage::of(self.federation.set(), self.federation.recoveries());
        Link {
            name: self.genesis.name().to_owned(),
            chain: self.chain(),
            number,
            urls: Vec::new(),
            validators: lineage.voters,
            recoveries: lineage.recoveries,
            height: self.federation.changed(),
            cap: None,
            state: LinkState::Open,
            shard: false,
            classes: false,
        }
    }

    /// The votes of the smallest quorum for a link, then its declaration.
    pub(crate) fn election(&mut self, link: &Link) -> Vec<Vec<u8>> {
        let members = self.members();
        let count = self.read(|it, view| it.link_count(view));
        self.sign(false, |author, _| {
            let votes = members[..=members.len() * 2 / 3]
                .iter()
                .map(|it| Author { key: &**it, ..*author }.vote(link));
            votes.chain([author.elect(link, count)]).collect()
        })
    }

    #[track_caller]
    pub(crate) fn elect(&mut self, link: &Link) {
        let election = self.election(link);
        self.commit(&election);
    }

    /// The transactions that bring its link up to date, as far as proofs can.
    pub(crate) fn advances(&mut self, other: &Self) -> Vec<Vec<u8>> {
        let mut link = self.link(other.chain());
        self.sign(false, |author, _| {
            let steps = other.proofs.iter().filter_map(|proof| {
                let signed = author.prove(&link, proof);
                link = link.after(proof)?;
                signed
            });
            steps.collect()
        })
    }

    /// What an honest carrier sends. That of a validator has `reserved`.
    pub(crate) fn plan(
        &mut self,
        other: ChainId,
        evidence: &[Evidence],
        [reserved, is_retry]: [bool; 2],
    ) -> Plan {
        let link = self.link(other);
        let attempt = Attempt { now_ms: self.now_ms(), is_retry };
        self.sign(reserved, |author, own| {
            own.read(|it, _| author.carry(&link, evidence, it, attempt))
        })
    }

    /// A valid lock of shares of an output. The change is output 1.
    pub(crate) fn lock(&self, at: OutputReference, to: ChainId, amount: u64) -> Draft {
        let OutputState::Unspent(OutputRow { asset, amount: all, .. }) = self.rows[&at] else {
            panic!("{at:?} is spent")
        };
        let (home, class) =
            self.read(|it, view| (it.voucher(view, asset), it.class_of(view, asset)));
        let is_counted = home.is_none() && self.link(to).cap.is_some();
        let mut draft = Draft::transfer(&owner(), asset, at).to(&owner(), amount);
        draft.outputs.extend((all > amount).then(|| Share::to(owner().public(), all - amount)));
        let term = MoveTerm {
            to,
            output: 0,
            until: self.now_ms() + 10_000,
            refund: draft.outputs[0].condition.clone(),
            home_asset: home.map(|(_, asset)| asset),
            class: class.map(|it| ClassReference { unique: Vec::new(), ..it.reference() }),
            tally: is_counted.then(|| self.tallies(to, asset).next(Direction::Out, false, amount)),
        };
        Draft {
            terms: Terms { chain: Some(self.chain()), lock: Some(term.into()), ..Terms::default() },
            ..draft
        }
    }

    /// Lets the only member elect an erasure, and erases the blocks. Returns an event for each erased transaction.
    pub(crate) fn erase(&mut self, targets: Vec<Target>) -> Vec<&'static str> {
        let mut events = Vec::new();
        for erasure in Erasure::split(Ground::Election, targets, None) {
            let vote = erasure.vote(self.chain(), &*self.members()[0]).unwrap();
            // One vote counts for all parts, so that of a later part is a duplicate.
            self.decide(&[vote]);
            self.commit(&[erasure.declaration(self.chain(), &[&owner()]).unwrap()]);
            let mark = self.blocks.last().unwrap().0.erasures()[0].mark;
            for (block, _) in &mut self.blocks {
                for index in 0..block.body.len() as u32 {
                    let Ok(it) = Erasable::at(block, index) else { continue };
                    if erasure.covers(&it).is_ok() {
                        assert!(block.erase(index, mark).unwrap());
                        let is_refused = matches!(it, Erasable::Refused { .. });
                        events.push(if is_refused { "erased-refusal" } else { "erased" });
                    }
                }
            }
        }
        events
    }

    /// Executes all blocks again, as `cairn verify ledger` does.
    pub(crate) fn audit(&self) {
        let mut audit = Audit::new(Arc::clone(&self.genesis));
        for (block, voters) in &self.blocks {
            audit.check(&block.encode(voters.founders())).unwrap();
        }
        assert_eq!(*audit.tip(), self.tip);
        let stored =
            self.blocks.iter().filter_map(|(block, voters)| evidence_of_block(block, voters));
        assert!(stored.eq(self.evidence.clone()), "stored blocks prove the same as executed ones");
    }

    /// Continues with a hash that is computed from the rows, as a node does that joins from a snapshot.
    pub(crate) fn restart(&mut self) {
        let mut outputs = StateHash::default();
        let mut past = RowSum::default();
        for (at, state) in &self.rows {
            match state {
                OutputState::Unspent(row) => outputs.add(at, row),
                OutputState::Spent(by) => past.add_spent(at, by),
                OutputState::Unknown => {}
            }
        }
        for (Block { header, body, outcomes, .. }, _) in &self.blocks {
            let all = (0..).zip(body).zip(outcomes);
            for ((index, bytes), _) in all.filter(|(_, it)| **it == Outcome::Committed) {
                let it = parsed(bytes);
                let place = Place { height: header.height, index };
                past.add_committed(&it.id(), place, it.asset() == it.id());
                let is_stored = |(key, value): &(OutputReference, TransactionId)| {
                    self.rows[key] == OutputState::Spent(*value)
                };
                assert!(it.entries().iter().all(is_stored), "a replay gives the same entries");
            }
        }
        self.state = outputs.with_past(past, self.state.blocks().unwrap().clone());
        assert_eq!(self.state.root(), self.tip.state_root, "the rows have the hash of the state");
    }

    /// The unspent outputs of an asset, with their amounts.
    pub(crate) fn outputs(&self, asset: TransactionId) -> Vec<(OutputReference, u64)> {
        let unspent = self.rows.iter().filter_map(|(at, state)| match state {
            OutputState::Unspent(row) if row.asset == asset => Some((*at, row.amount)),
            _ => None,
        });
        unspent.collect()
    }

    pub(crate) fn shares(&self, asset: TransactionId) -> u64 {
        self.outputs(asset).iter().map(|(_, amount)| amount).sum()
    }

    pub(crate) fn link(&self, other: ChainId) -> Link {
        Link::clone(&self.read(|it, view| it.link(view, other)).unwrap())
    }

    pub(crate) fn tallies(&self, other: ChainId, asset: TransactionId) -> Tallies {
        self.read(|it, view| it.tallies(view, other, asset))
    }

    pub(crate) fn state_of(&self, record: &Move) -> MoveState {
        self.read(|it, view| it.move_state(view, record.id()))
    }

    pub(crate) fn read<T>(&self, read: impl FnOnce(&mut Registry<'_>, &View) -> T) -> T {
        Registry::with(|it| self.view(it), |it| read(it, &View::default())).unwrap()
    }

    fn view(&self, reads: &Reads) -> Result<View, Infallible> {
        let row = |at| self.rows.get(at).cloned().unwrap_or(OutputState::Unknown);
        Ok(View {
            transactions: reads
                .transactions
                .iter()
                .map(|id| (*id, self.committed.contains(id)))
                .collect(),
            outputs: reads.outputs.iter().map(|at| (*at, row(at))).collect(),
        })
    }
}
