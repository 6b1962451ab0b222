//! Certifies blocks with the keys of all validators, for chains that are made without running any.

use cairn_ledger::{
    block::{Header, HeaderDraft, Tip},
    federation::FederationTip,
    genesis::{Genesis, Validator},
    protocol::Protocol,
    signature::SigningKey,
    state::StateHash,
    vote::{Certificate, VoteKind, vote_sign_bytes},
};

/// The end of a chain whose federation never changes.
pub(crate) struct Certifier {
    pub(crate) genesis: Genesis,
    pub(crate) tip: Tip,
    /// The state after the tip.
    pub(crate) state: StateHash,
    keys: Vec<SigningKey>,
}

impl Certifier {
    /// A chain without blocks. The same number of validators gives the same genesis.
    pub(crate) fn new(validators: u16) -> anyhow::Result<Self> {
        let validator = |index| Validator {
            name: format!("validator-{index:03}"),
            consensus_key: consensus_key(index).public(),
            member_key: member_key(index).public(),
            power: 1,
        };
        let founders = (0..validators).map(validator).collect();
        let genesis = Genesis::of_protocol(
            Protocol::DEFAULT.number(),
            "bench".to_owned(),
            [0; 16],
            founders,
        )?;
        let state = StateHash::default().with_past(Default::default(), Default::default());
        Ok(Self {
            keys: (0..validators).map(consensus_key).collect(),
            tip: Tip { state_root: state.root(), ..Tip::genesis(genesis.chain()) },
            genesis,
            state,
        })
    }

    /// The draft of the next block's header.
    pub(crate) fn draft(&self) -> HeaderDraft<'_> {
        let (_, link) = FederationTip::founded(&self.genesis).after(self.tip.height.next(), []);
        HeaderDraft {
            tip: &self.tip,
            order_to: self.tip.order.next(),
            federation: link,
            proposer: 0,
            now_ms: 0,
        }
    }

    /// Makes a block the tip. `state` has the changes of its transactions.
    pub(crate) fn certify(&mut self, header: &Header, state: StateHash) -> Certificate {
        let height = header.height;
        let block = header.id();
        self.state = state;
        self.state.end_block(block);
        self.tip = Tip::after(header, self.state.root());
        let vote = vote_sign_bytes(&header.chain, VoteKind::Precommit, height, 0, Some(block));
        let signatures = (0..).zip(self.keys.iter().map(|key| key.sign(&vote))).collect();
        Certificate { height, round: 0, block, signatures }
    }
}

pub(crate) fn consensus_key(validator: u16) -> SigningKey {
    SigningKey::from_seed([validator as u8; 32])
}

pub(crate) fn member_key(validator: u16) -> SigningKey {
    consensus_key(validator + 128)
}
