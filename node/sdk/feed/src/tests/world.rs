//! Signed chains, and sources that serve them honestly or not.

use std::{convert::Infallible, sync::Arc, time::Duration};

use cairn_api_types::feed::FeedPage;
use cairn_ledger::{
    block::{Block, FederationLink, Header},
    erasure::{Erasure, ErasureSet, Ground, Target},
    execution::Outcome,
    federation::FederationTip,
    genesis::Genesis,
    ids::{BlockId, Height},
    json::Strictness,
    merkle,
    refusal::RecordedRefusal,
    signature::SigningKey,
    transaction::{Parsed, claimed_id, parse},
    upgrade::{Consent, Upgrade},
};
use cairn_store::testing::{Federation, create, key};
use parking_lot::Mutex;
use tokio::{sync::watch, time::timeout};

use crate::{Request, Transport, TransportError};

/// The seeds of the member keys.
const MEMBERS: [u8; 4] = [129, 130, 131, 132];

fn seeded(seed: u8) -> SigningKey {
    SigningKey::from_seed([seed; 32])
}

fn parsed(bytes: impl Into<Arc<[u8]>>) -> Parsed {
    parse(bytes.into(), Strictness::Strict).unwrap()
}

#[derive(Clone, Debug)]
pub(super) struct Chain {
    pub(super) genesis: Arc<Genesis>,
    pub(super) blocks: Vec<Block>,
    pub(super) federation: FederationTip,
    /// The seeds of the consensus keys.
    pub(super) keys: [u8; 4],
    time_ms: u64,
}

impl Chain {
    pub(super) fn new(protocol: u16) -> Self {
        let validators = Federation::new(4).genesis.validators().to_vec();
        let genesis =
            Genesis::of_protocol(protocol, "feed".to_owned(), [7; 16], validators).unwrap();
        let federation = FederationTip::founded(&genesis);
        Self {
            genesis: genesis.into(),
            blocks: Vec::new(),
            federation,
            keys: [1, 2, 3, 4],
            time_ms: 0,
        }
    }

    /// The same blocks, an hour later.
    pub(super) fn later(&self) -> Self {
        Self { time_ms: self.time_ms + 3_600_000, ..self.clone() }
    }

    pub(super) fn grown(&self, blocks: usize) -> Self {
        (0..blocks).fold(self.clone(), |chain, _| {
            let note = chain.time_ms.to_string();
            chain.with(&[parsed(create(&key(1), &note, &[(&[key(1).public()], 1)]).bytes)])
        })
    }

    /// Erases the asset of the first block.
    pub(super) fn with_erasure(&self) -> Self {
        let id = claimed_id(&self.blocks[0].body[1]).unwrap();
        let erasure = Erasure::split(Ground::Issuer, vec![Target::new(id, id)], None).remove(0);
        let mut chain =
            self.with(&[parsed(erasure.declaration(self.genesis.chain(), &[&key(1)]).unwrap())]);
        let mut erasures = ErasureSet::default();
        erasures.add(chain.blocks.iter().flat_map(Block::erasures));
        assert!(erasures.apply(&mut chain.blocks[0]));
        chain
    }

    pub(super) fn upgraded(&self) -> Self {
        let protocol = self.federation.protocol() + 1;
        let consents =
            MEMBERS.map(|it| Consent::new(self.genesis.chain(), protocol, true, &seeded(it)));
        let upgrade = Upgrade { protocol, consents: consents.into() };
        self.with(&[parsed(upgrade.transaction(self.next(), &seeded(MEMBERS[0])))])
    }

    pub(super) fn with_new_keys(&self) -> Self {
        let (keys, registrations) = self.new_keys();
        Self { keys, ..self.with(&registrations) }
    }

    pub(super) fn recovered(&self) -> Self {
        let (keys, registrations) = self.new_keys();
        let link = self.federation.recovered(self.next(), &registrations).unwrap().1;
        let time_ms = self.blocks.last().unwrap().header.time_ms + 1;
        let signed =
            Self { keys: MEMBERS, time_ms, ..self.clone() }.sealed(Some(link), &registrations);
        Self { keys, time_ms: self.time_ms, ..signed }
    }

    fn next(&self) -> Height {
        Height(self.blocks.len() as u64 + 1)
    }

    fn new_keys(&self) -> ([u8; 4], Vec<Parsed>) {
        let keys = self.keys.map(|it| it + 4);
        let record = self.federation.record();
        let register = |(key, member)| {
            record.registration(&seeded(key).public(), self.next(), &seeded(member))
        };
        (keys, keys.into_iter().zip(MEMBERS).filter_map(register).map(parsed).collect())
    }

    fn with(&self, committed: &[Parsed]) -> Self {
        let link = self.federation.after(self.next(), committed).1;
        Self { time_ms: self.time_ms + 1000, ..self.clone() }.sealed(link, committed)
    }

    /// Each block begins with a refusal.
    fn sealed(mut self, federation: Option<FederationLink>, committed: &[Parsed]) -> Self {
        let chain = self.genesis.chain();
        let count = committed.len() as u32;
        let header = Header {
            chain,
            height: self.next(),
            parent: self.blocks.last().map_or(BlockId(chain.0), |it| it.header.id()),
            time_ms: self.time_ms,
            transactions: count + 1,
            committed: count,
            federation,
            ..Header::decode(&[&b"cairn/header/1"[..], &[0; Header::BYTES - 14]].concat()).unwrap()
        };
        let refused = Outcome::Refused(RecordedRefusal { number: 1, text: "no".to_owned() });
        let decided = committed.iter().map(|it| (Arc::clone(it.bytes()), Outcome::Committed));
        let (body, outcomes) =
            [(Arc::from(&b"\xff"[..]), refused)].into_iter().chain(decided).unzip();
        let signers =
            Federation { genesis: Arc::clone(&self.genesis), keys: self.keys.map(seeded).into() };
        let mut block = Block { certificate: signers.certify(&header), header, body, outcomes };
        block.header.outcomes_root = merkle::root(&block.leaves());
        block.certificate = signers.certify(&block.header);
        self.federation = self.federation.follow(&block.header, committed).unwrap();
        self.blocks.push(block);
        self
    }
}

/// Changes the blocks of a page. Without a result, the request hangs.
pub(super) type Lie = fn(Vec<Block>) -> Option<Vec<Block>>;

#[derive(Debug)]
pub(super) struct Node {
    pub(super) chain: watch::Sender<Chain>,
    pub(super) requests: Mutex<Vec<String>>,
    pub(super) is_cut_off: Mutex<bool>,
    lie: Lie,
    /// The chain from which it answers, except for its tip and the changes of the federation.
    other: Option<Chain>,
}

impl Node {
    pub(super) fn honest(chain: &Chain) -> Arc<Self> {
        Self::lying(chain, Some)
    }

    pub(super) fn lying(chain: &Chain, lie: Lie) -> Arc<Self> {
        Self::new(chain, lie, None)
    }

    pub(super) fn with_blocks_of(chain: &Chain, other: &Chain) -> Arc<Self> {
        Self::new(chain, Some, Some(other.clone()))
    }

    fn new(chain: &Chain, lie: Lie, other: Option<Chain>) -> Arc<Self> {
        let chain = watch::Sender::new(chain.clone());
        Arc::new(Self {
            chain,
            requests: Mutex::default(),
            is_cut_off: Mutex::default(),
            lie,
            other,
        })
    }
}

#[async_trait::async_trait]
impl Transport for Node {
    fn name(&self) -> &str {
        "a node"
    }

    async fn send(&self, request: Request) -> Result<(u16, Vec<u8>), TransportError> {
        if request.path == "/api/v2/status?current=true" {
            return Ok((if *self.is_cut_off.lock() { 503 } else { 200 }, Vec::new()));
        }
        let query = request
            .path
            .strip_prefix("/api/v2/feed?")
            .ok_or(TransportError::new("no such route"))?;
        self.requests.lock().push(query.to_owned());
        let number = |name, default: usize| {
            query.split('&').find_map(|it| it.strip_prefix(name)?.parse().ok()).unwrap_or(default)
        };
        let from = number("from=", 1);
        let wait = Duration::from_millis(number("wait_ms=", 0) as u64);
        let mut chain = self.chain.subscribe();
        drop(timeout(wait, chain.wait_for(|it| it.blocks.len() >= from)).await);
        let is_for_tip = query.contains("from=") && query.contains("blocks=");
        let other = self.other.as_ref().filter(|_| !is_for_tip);
        let mut all = other.unwrap_or(&chain.borrow()).blocks.clone();
        all.truncate(number("to=", usize::MAX));
        let wanted = all
            .iter()
            .skip(from - 1)
            .filter(|it| !query.contains("changes") || it.header.changes_federation());
        let blocks: Vec<_> = wanted.filter(|_| !query.contains("none")).cloned().collect();
        let Some(blocks) = (if blocks.is_empty() { Some(blocks) } else { (self.lie)(blocks) })
        else {
            tokio::time::sleep(request.timeout).await;
            return Err(TransportError::new("timeout"));
        };
        let blocks = blocks.into_iter().map(Box::new).map(Ok::<_, Infallible>);
        Ok((200, FeedPage::encode(all.last(), blocks, 4).unwrap()))
    }
}
