//! Helpers for tests: a federation with known keys, transactions, and decided blocks.
//!
//! Everything is generated from small seeds, so that two runs give the same bytes.
#![expect(clippy::unwrap_used, reason = "only tests use this module")]

mod draft;
mod terms;

use std::sync::Arc;

use cairn_ledger::{
    block::{self, Block, Header, HeaderDraft},
    condition::{Condition, Fulfillment},
    cores::OneCore,
    election::Electorate,
    execution::{self, Candidate},
    federation::FederationTip,
    genesis::{Genesis, Validator},
    idempotency::IdempotencyKey,
    ids::{OutputReference, Position, PublicKey, TransactionId},
    json::Strictness,
    protocol::Protocol,
    signature::SigningKey,
    state::Changes,
    transaction::{
        self, Operation,
        build::{self, Share, Spend},
    },
    vote::{Certificate, VoteKind, vote_sign_bytes},
    work::Meter,
};
use sha3::{Digest, Sha3_256};

pub use self::{
    draft::Draft,
    terms::{Step, TermsScenario},
};
use crate::{Store, TipAndState};

/// A client's key. The same seed gives the same key.
pub fn key(seed: u32) -> SigningKey {
    let mut bytes = *b"a client's seed, for tests: ....";
    bytes[28..].copy_from_slice(&seed.to_be_bytes());
    SigningKey::from_seed(bytes)
}

/// The validators of a chain and their keys.
#[derive(Debug)]
pub struct Federation {
    /// The genesis of the chain.
    pub genesis: Arc<Genesis>,
    /// The consensus keys of the validators, in the order of the genesis.
    pub keys: Vec<SigningKey>,
}

impl Federation {
    /// A federation of protocol 1 with this number of validators of equal power.
    pub fn new(validators: u8) -> Self {
        Self::named("testing", validators)
    }

    /// The same validators in a chain of the newest protocol.
    pub fn newest(validators: u8) -> Self {
        let Self { genesis, keys } = Self::new(validators);
        let protocol = Protocol::NEWEST.number();
        let validators = genesis.validators().to_vec();
        let genesis = Genesis::of_protocol(protocol, "testing".to_owned(), [7; 16], validators);
        Self { genesis: Arc::new(genesis.unwrap()), keys }
    }

    /// A chain with another name has another id.
    pub fn named(name: &str, validators: u8) -> Self {
        let keys: Vec<_> =
            (0..validators).map(|index| SigningKey::from_seed([index + 1; 32])).collect();
        let records = (0..validators).zip(&keys).map(|(index, consensus)| Validator {
            name: format!("validator-{index:03}"),
            consensus_key: consensus.public(),
            member_key: SigningKey::from_seed([index + 129; 32]).public(),
            power: 1,
        });
        let genesis = Genesis::new(name.to_owned(), [7; 16], records.collect()).unwrap();
        Self { genesis: Arc::new(genesis), keys }
    }

    /// The voters in elections.
    pub fn electorate(&self) -> Electorate {
        Electorate::of(&self.genesis)
    }

    /// The member key of a validator, which signs elections and votes.
    pub fn member(&self, index: u8) -> SigningKey {
        SigningKey::from_seed([index + 129; 32])
    }

    /// An election that the validator `proposer` starts. The note makes it unique.
    pub fn election(&self, proposer: u8, note: &str) -> Signed {
        let operation = Operation::ChainMigrationElection;
        let data = format!(r#"{{"seed":"{note}"}}"#);
        let electorate = self.electorate();
        Signed::from_json(
            build::election(operation, &data, &electorate, &self.member(proposer)).unwrap(),
        )
    }

    /// Transfers the votes of the validator `voter` to the election, which is a yes, or to another
    /// key.
    pub fn vote(&self, election: &Signed, voter: u8, to: Option<PublicKey>) -> Signed {
        let member = self.member(voter);
        let power = self.genesis.validators()[voter as usize].power;
        let spend = Spend::of(member.public(), election.output(voter.into()));
        let yes = Share::vote_for(election.id, power);
        let share = to.map_or(yes, |delegate| Share::to(delegate, power));
        Signed::from_json(build::vote(election.id, &[spend], &[share], &[&member]).unwrap())
    }

    /// A certificate with the signatures of all validators.
    pub fn certify(&self, header: &Header) -> Certificate {
        let height = header.height;
        let round = 0;
        let block = header.id();
        let message =
            vote_sign_bytes(&header.chain, VoteKind::Precommit, height, round, Some(block));
        let signatures = (0..).zip(&self.keys).map(|(index, key)| (index, key.sign(&message)));
        Certificate { height, round, block, signatures: signatures.collect() }
    }

    /// Executes transactions on the state of the store and decides the block, without storing it.
    pub fn decide(&self, store: &dyn Store, transactions: &[Arc<[u8]>]) -> (Arc<Block>, Changes) {
        self.decide_edited(store, transactions, |_| {})
    }

    /// The same, with a change of the header before it is certified.
    pub(crate) fn decide_edited(
        &self,
        store: &dyn Store,
        transactions: &[Arc<[u8]>],
        edit: impl FnOnce(&mut Header),
    ) -> (Arc<Block>, Changes) {
        if self.genesis.rules().commits_to_past() {
            crate::add_past(store).unwrap();
        }
        let TipAndState { tip, state } = store.tip_and_state();
        let candidates: Vec<_> = transactions.iter().map(candidate).collect();
        let electorate = self.electorate();
        let order_to = Position(tip.order.0 + 3);
        let time_ms = tip.time_ms + 1000;
        let read = |reads: &_| store.view(reads);
        let decisions =
            execution::decide(read, &electorate, time_ms, &candidates, Meter::unlimited())
                .unwrap()
                .unwrap();
        let mut changes = decisions.changes(&OneCore, &candidates, state);
        let (_, link) = FederationTip::founded(&self.genesis).after(tip.height.next(), []);
        let draft =
            HeaderDraft { tip: &tip, order_to, federation: link, proposer: 0, now_ms: time_ms };
        let mut header = block::build_header(&OneCore, draft, &candidates, &decisions.outcomes);
        edit(&mut header);
        changes.state.end_block(header.id());
        let certificate = self.certify(&header);
        let outcomes = decisions.outcomes;
        let block = Block { header, body: transactions.to_vec(), outcomes, certificate };
        (Arc::new(block), changes)
    }

    /// Decides transactions and stores the block.
    pub fn commit(&self, store: &dyn Store, transactions: &[Arc<[u8]>]) -> Arc<Block> {
        let (block, changes) = self.decide(store, transactions);
        store.commit(&block, &changes).unwrap();
        block
    }
}

/// Checks a transaction like the mempool.
fn candidate(bytes: &Arc<[u8]>) -> Candidate {
    let refused =
        |refusal| Candidate::Refused { bytes: Arc::clone(bytes), claimed_id: None, refusal };
    match transaction::parse(Arc::clone(bytes), Strictness::Strict) {
        Err(refusal) => refused(refusal),
        Ok(parsed) => match transaction::admit(vec![parsed]).pop().unwrap() {
            Ok(admitted) => Candidate::Admitted(Arc::new(admitted)),
            Err(_) => panic!("the signatures of test transactions hold"),
        },
    }
}

/// A signed transaction and its id.
#[derive(Clone, Debug)]
pub struct Signed {
    /// Its id.
    pub id: TransactionId,
    /// Its JSON text.
    pub bytes: Arc<[u8]>,
}

impl Signed {
    fn from_json(bytes: Vec<u8>) -> Self {
        let id = transaction::claimed_id(&bytes).unwrap();
        Self { id, bytes: bytes.into() }
    }

    /// One of its outputs.
    pub fn output(&self, index: u32) -> OutputReference {
        OutputReference { transaction: self.id, index }
    }
}

/// Creates an asset. Each output has a list of owners, who must all sign to spend it, and an
/// amount.
pub fn create(issuer: &SigningKey, note: &str, outputs: &[(&[PublicKey], u64)]) -> Signed {
    let asset = format!(r#"{{"data":{{"note":"{note}"}}}}"#);
    sign("CREATE", &asset, &[Input { key: issuer, spends: None }], outputs)
}

/// Creates an asset with an idempotency key. The note makes it unique.
pub fn create_once(issuer: &SigningKey, key: &str, note: &str) -> Signed {
    let metadata = IdempotencyKey::of_text(issuer.public(), key).add_to("null");
    let data = format!(r#"{{"note":"{note}"}}"#);
    let share = Share::to(issuer.public(), 1);
    Signed::from_json(build::create(&data, &metadata, &[share], issuer).unwrap())
}

/// Transfers an asset. Each input is spent by one owner.
pub fn transfer(
    asset: TransactionId,
    inputs: &[(&SigningKey, OutputReference)],
    outputs: &[(&[PublicKey], u64)],
) -> Signed {
    let asset = format!(r#"{{"id":"{asset}"}}"#);
    let inputs: Vec<_> = inputs.iter().map(|&(key, at)| Input { key, spends: Some(at) }).collect();
    sign("TRANSFER", &asset, &inputs, outputs)
}

struct Input<'a> {
    key: &'a SigningKey,
    /// `None` in a CREATE.
    spends: Option<OutputReference>,
}

fn sign(
    operation: &str,
    asset: &str,
    inputs: &[Input<'_>],
    outputs: &[(&[PublicKey], u64)],
) -> Signed {
    let unsigned: Vec<_> = inputs.iter().map(|_| "null".to_owned()).collect();
    let text = |id: &str, fulfillments: &[String]| {
        let inputs: Vec<_> = inputs
            .iter()
            .zip(fulfillments)
            .map(|(input, fulfillment)| input_text(input, fulfillment))
            .collect();
        let outputs: Vec<_> =
            outputs.iter().map(|(owners, amount)| output_text(owners, *amount)).collect();
        format!(
            r#"{{"asset":{asset},"id":{id},"inputs":[{}],"metadata":null,"operation":"{operation}","outputs":[{}],"version":"2.0"}}"#,
            inputs.join(","),
            outputs.join(",")
        )
    };
    let unsigned_text = text("null", &unsigned);
    let fulfillments: Vec<_> = inputs
        .iter()
        .map(|Input { key, spends }| {
            let mut hasher = Sha3_256::new_with_prefix(&unsigned_text);
            if let Some(OutputReference { transaction, index }) = spends {
                hasher.update(format!("{transaction}{index}"));
            }
            let condition = Condition::Ed25519(key.public());
            let signed = Fulfillment::sign(&condition, &hasher.finalize(), &[*key]).unwrap();
            format!(r#""{}""#, signed.to_text())
        })
        .collect();
    let id = TransactionId(Sha3_256::digest(text("null", &fulfillments)).into());
    let bytes = text(&format!(r#""{id}""#), &fulfillments).into_bytes().into();
    Signed { id, bytes }
}

fn input_text(Input { key, spends }: &Input<'_>, fulfillment: &str) -> String {
    let fulfills = spends.map_or("null".to_owned(), |OutputReference { transaction, index }| {
        format!(r#"{{"output_index":{index},"transaction_id":"{transaction}"}}"#)
    });
    let owner = key.public();
    format!(r#"{{"fulfillment":{fulfillment},"fulfills":{fulfills},"owners_before":["{owner}"]}}"#)
}

fn output_text(owners: &[PublicKey], amount: u64) -> String {
    let uri = Condition::all_of(owners).fingerprint().uri();
    let key_details =
        |owner: &PublicKey| format!(r#"{{"public_key":"{owner}","type":"ed25519-sha-256"}}"#);
    let details = match owners {
        [owner] => key_details(owner),
        owners => format!(
            r#"{{"subconditions":[{}],"threshold":{},"type":"threshold-sha-256"}}"#,
            owners.iter().map(key_details).collect::<Vec<_>>().join(","),
            owners.len()
        ),
    };
    let keys: Vec<_> = owners.iter().map(|owner| format!(r#""{owner}""#)).collect();
    format!(
        r#"{{"amount":"{amount}","condition":{{"details":{details},"uri":"{uri}"}},"public_keys":[{}]}}"#,
        keys.join(",")
    )
}
