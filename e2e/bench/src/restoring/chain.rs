//! A certified chain that is made without validators, one block at a time: CREATEs, then TRANSFERs of those
//! assets in turns.

use std::{collections::HashMap, convert::Infallible, sync::Arc};

use cairn_ledger::{
    block::{Block, build_header},
    cores::OneCore,
    encoding::Writer,
    execution::{candidates, decide},
    federation::FederationTip,
    ids::{OutputReference, TransactionId},
    rules::{OutputRow, OutputState, Reads, View},
    work::Meter,
};

use crate::{
    certifier::Certifier,
    corpus::{self, Holding, Label, Signed},
};

/// They make a block almost as large as it may be, which costs a reader the most memory.
const BLOCK_TRANSACTIONS: usize = 4000;

pub(super) struct GeneratedChain {
    certifier: Certifier,
    unspent: HashMap<OutputReference, OutputRow>,
    /// The next to be transferred is the first.
    holdings: Vec<Holding>,
    creates_left: usize,
    transfers_left: usize,
}

impl GeneratedChain {
    pub(super) fn new(
        validators: u16,
        transactions: usize,
        outputs: usize,
    ) -> anyhow::Result<Self> {
        Ok(Self {
            certifier: Certifier::new(validators)?,
            unspent: HashMap::new(),
            holdings: Vec::new(),
            creates_left: outputs,
            transfers_left: transactions - outputs,
        })
    }

    /// Answers as an admin port does, but has each block only once.
    pub(super) fn serve(&mut self, path: &str) -> (Vec<u8>, u64) {
        let mut body = Writer::default();
        if path == "/genesis" {
            body.raw(self.certifier.genesis.to_json().as_bytes());
        } else if self.has_more()
            && path == format!("/blocks?from={}", self.certifier.tip.height.next())
        {
            let validators = self.certifier.genesis.validators().len();
            let (chain, certificate) = self.next_block().encode_apart(validators);
            body.bytes(&chain).bytes(&certificate);
        }
        (body.finish(), self.certifier.tip.height.0 + self.blocks_left() as u64)
    }

    /// A backup ends at the height that it is given first.
    fn blocks_left(&self) -> usize {
        let transfers_in_block =
            (self.holdings.len() + self.creates_left).clamp(1, BLOCK_TRANSACTIONS);
        self.creates_left.div_ceil(BLOCK_TRANSACTIONS)
            + self.transfers_left.div_ceil(transfers_in_block)
    }

    fn has_more(&self) -> bool {
        self.creates_left + self.transfers_left > 0
    }

    fn next_transactions(&mut self) -> Vec<Signed> {
        if self.creates_left > 0 {
            let made =
                corpus::creates(&Label::next(), self.creates_left.min(BLOCK_TRANSACTIONS), 0);
            self.creates_left -= made.len();
            self.holdings.extend(made.iter().enumerate().map(Holding::of_create));
            return made;
        }
        let count = self.transfers_left.min(BLOCK_TRANSACTIONS).min(self.holdings.len());
        self.transfers_left -= count;
        let made = corpus::on_all_cores("signing TRANSFERs", count, |at| {
            let mut holding = self.holdings[at].clone();
            (holding.move_on("", 0), holding)
        });
        let (made, moved): (_, Vec<_>) = made.into_iter().unzip();
        self.holdings.drain(..count);
        self.holdings.extend(moved);
        made
    }

    fn next_block(&mut self) -> Block {
        let body: Vec<Arc<[u8]>> =
            self.next_transactions().into_iter().map(|it| it.bytes.into()).collect();
        let federation = FederationTip::founded(&self.certifier.genesis);
        let all = candidates(&body, |_| None);
        let electorate = federation.electorate();
        let read = |reads: &Reads| Ok::<_, Infallible>(self.view(reads));
        let Ok(decisions) = decide(read, &electorate, 0, &all, Meter::unlimited());
        let decisions = decisions.expect("the meter has no limit");
        let changes = decisions.changes(&OneCore, &all, self.certifier.state.clone());
        let header = build_header(&OneCore, self.certifier.draft(), &all, &decisions.outcomes);
        self.unspent.extend(changes.created);
        for (at, _) in &changes.spent {
            self.unspent.remove(at);
        }
        let certificate = self.certifier.certify(&header, changes.state);
        Block { header, body, outcomes: decisions.outcomes, certificate }
    }

    /// It needs no history, because no transaction of this chain repeats another or spends an output twice.
    fn view(&self, reads: &Reads) -> View {
        let is_known = |transaction: TransactionId| {
            self.unspent.contains_key(&OutputReference { transaction, index: 0 })
        };
        let state =
            |at| self.unspent.get(&at).cloned().map_or(OutputState::Unknown, OutputState::Unspent);
        View {
            transactions: reads.transactions.iter().map(|&id| (id, is_known(id))).collect(),
            outputs: reads.outputs.iter().map(|&at| (at, state(at))).collect(),
        }
    }
}
