//! Runs every script in `tests/chain_scripts`: the machine of one validator gets inputs, and its
//! effects are compared with the expected ones. `UPDATE_GOLDENFILES=1` writes the expected output;
//! compare the difference with Tendermint's rules (arXiv 1807.04938) before you commit it.
//!
//! Blocks have names; the first mention of a name creates the block, on top of the machine's tip.
//! The proposer of height `h` and round `r` is validator `(h + r) mod 4`. `1/0` means height 1,
//! round 0. In addition, every run is checked for two rules: a signature is recorded before it is
//! sent, and nothing is signed twice for the same height, round and kind.

#[cfg(test)]
#[path = "chain_scripts_world/mod.rs"]
mod world;

use std::{error::Error, fs, path::Path};

use cairn_ledger::{block::Tip, ids::Hash, vote::VoteKind};
use cairn_mesh::Peer;
use cairn_node::chain::{
    machine::{Input, RoundStep, Timer, Verdict},
    message::{
        Message, PolkaCertificate, RoundCertificate, RoundCertificateKind, RoundSignature,
        SeenVotes, Status,
    },
};
use goldenscript::{Context, Runner};
use world::World;

#[derive(goldenscript::Command)]
enum Command {
    /// Creates a machine on an empty chain.
    Start {
        /// The index of the validator.
        #[arg(key)]
        me: Option<Peer>,
        /// The number of validators.
        #[arg(key)]
        validators: Option<u16>,
        /// Whether it follows the chain without a key.
        #[arg(key, optional)]
        observer: bool,
    },
    /// Restarts the process with the journal of the previous one.
    Restart,
    /// The log has transactions (`work`) for the next block, or `nothing`.
    Ordered(String),
    /// Creates a block with certain properties.
    Block {
        name: String,
        /// The parent: a block with that name. Default: the tip.
        #[arg(key)]
        on: Option<String>,
        #[arg(key)]
        proposer: Option<Peer>,
        /// A field that does not match the parent.
        #[arg(key)]
        wrong: Option<String>,
    },
    /// A signed proposal arrives.
    Proposal {
        from: Peer,
        round: u32,
        block: String,
        /// Its proof-of-lock round.
        #[arg(key)]
        valid_round: Option<u32>,
    },
    /// Prevotes for a block or `nil` arrive.
    Prevote {
        round: u32,
        block: String,
        from: Vec<Peer>,
        #[arg(key)]
        height: Option<u64>,
    },
    /// Precommits for a block or `nil` arrive.
    Precommit {
        round: u32,
        block: String,
        from: Vec<Peer>,
        #[arg(key)]
        height: Option<u64>,
    },
    /// A certificate with prevotes of these validators arrives from the first of them.
    Polka { round: u32, block: String, signers: Vec<Peer> },
    /// A certificate with nil precommits of these validators arrives from the first of them.
    Skip { round: u32, signers: Vec<Peer> },
    /// The timer of a round expires.
    Timeout {
        step: String,
        round: u32,
        #[arg(key)]
        height: Option<u64>,
    },
    /// Another timer expires: `status`, `blocks HEIGHT`, `body BLOCK`.
    Timer { which: String, of: Option<String> },
    /// The block that was built, or `nothing`.
    Cut { round: u32, block: String },
    /// The result of an examination: `valid`, `invalid`, `untimely`, `mismatch` or `missing`.
    Examined { block: String, verdict: String },
    /// The block is stored.
    Committed(String),
    /// Peers connect.
    Connected(Vec<Peer>),
    /// Peers disconnect.
    Disconnected(Vec<Peer>),
    /// The status of a peer arrives.
    Status {
        from: Peer,
        height: u64,
        /// Its round at the following height.
        #[arg(key)]
        round: Option<u32>,
        /// The block at its height. Default: the tip of this machine.
        #[arg(key)]
        block: Option<String>,
        /// The messages of the round that it has: the proposal, and the votes of these validators.
        #[arg(key, optional)]
        proposal: bool,
        #[arg(key, optional)]
        prevotes: String,
        #[arg(key, optional)]
        precommits: String,
    },
    /// A peer sends a block that these validators precommitted in round 0.
    Certified {
        from: Peer,
        block: String,
        signers: Vec<Peer>,
        /// The last signature is that of another validator.
        #[arg(key, optional)]
        forged: bool,
    },
    /// A peer had no block to send.
    Unanswered(Peer),
}

impl Runner for World {
    type Command = Command;

    fn run(&mut self, command: &Command, _: &Context) -> Result<String, Box<dyn Error>> {
        Ok(match command {
            Command::Start { me, validators, observer } => {
                self.start(me.unwrap_or(0), validators.unwrap_or(4), *observer)
            }
            Command::Restart => self.restart(),
            Command::Block { name, on, proposer, wrong } => {
                self.make(name, on.as_deref(), *proposer, wrong.as_deref())?;
                String::new()
            }
            Command::Ordered(what) => self.ordered(match what.as_str() {
                "work" => true,
                "nothing" => false,
                other => return Err(format!("work or nothing, not {other}").into()),
            }),
            Command::Connected(peers) => {
                self.all(peers.iter().map(|peer| Input::PeerConnected(*peer)))
            }
            Command::Disconnected(peers) => {
                self.all(peers.iter().map(|peer| Input::PeerDisconnected(*peer)))
            }
            Command::Timeout { step, round, height } => {
                let height = self.height(*height);
                let timer = Timer::Round { height, round: *round, step: step_of(step)? };
                self.tell(Input::TimerFired(timer))
            }
            Command::Timer { which, of } => {
                let timer = self.timer(which, of.as_deref())?;
                self.tell(Input::TimerFired(timer))
            }
            Command::Cut { round, block } => {
                let height = self.height(None);
                let header = match block.as_str() {
                    "nothing" => None,
                    name => Some(self.header(name, self.me)),
                };
                self.tell(Input::BlockBuilt { height, round: *round, header })
            }
            Command::Examined { block, verdict } => {
                let block = self.id(block).ok_or("nil has no body")?;
                let verdict = match verdict.as_str() {
                    "valid" => Verdict::Valid,
                    "mismatch" => Verdict::Mismatch("the outcomes differ".to_owned()),
                    "invalid" => Verdict::Invalid("the state would differ".to_owned()),
                    "untimely" => Verdict::Untimely,
                    "missing" => Verdict::Missing,
                    other => return Err(format!("no verdict: {other}").into()),
                };
                self.tell(Input::Examined { block, verdict })
            }
            Command::Committed(block) => {
                let header = self.header(block, 0);
                let height = u8::try_from(header.height.0)?;
                self.committed(Tip::after(&header, Hash([height; 32])))
            }
            Command::Certified { from, block, signers, forged } => {
                let header = self.header(block, self.proposer(0));
                let certificate = self.certificate(&header, signers, *forged);
                self.tell(Input::Certified { from: *from, header, certificate })
            }
            Command::Unanswered(from) => self.tell(Input::Unanswered { from: *from }),
            Command::Proposal { .. }
            | Command::Prevote { .. }
            | Command::Precommit { .. }
            | Command::Polka { .. }
            | Command::Skip { .. }
            | Command::Status { .. } => self.message(command)?,
        })
    }
}

impl World {
    /// The status of a peer.
    fn message(&mut self, command: &Command) -> Result<String, Box<dyn Error>> {
        let height = self.height(None);
        Ok(match command {
            Command::Proposal { from, round, block, valid_round } => {
                let header = self.header(block, *from);
                let proposal = self.proposal(*from, &header, *round, *valid_round);
                self.receive(*from, Message::Proposal(Box::new(proposal)))
            }
            Command::Prevote { round, block, from, height } => {
                self.votes(VoteKind::Prevote, self.height(*height), *round, block, from)
            }
            Command::Precommit { round, block, from, height } => {
                self.votes(VoteKind::Precommit, self.height(*height), *round, block, from)
            }
            Command::Polka { round, block, signers } => {
                let id = self.id(block);
                let sign = |who: &Peer| {
                    (*who, self.vote(*who, VoteKind::Prevote, height, *round, id).signature)
                };
                let signatures = signers.iter().map(sign).collect();
                let block = id.ok_or("a polka is for a block")?;
                let polka = PolkaCertificate { height, round: *round, block, signatures };
                self.receive(signers[0], Message::PolkaCertificate(polka))
            }
            Command::Skip { round, signers } => {
                let sign = |who: &Peer| {
                    let vote = self.vote(*who, VoteKind::Precommit, height, *round, None);
                    let kind = vote.kind;
                    let signature = vote.signature;
                    RoundSignature { validator: *who, kind, block: None, signature }
                };
                let signatures = signers.iter().map(sign).collect();
                let kind = RoundCertificateKind::Skip;
                let skip = RoundCertificate { height, round: *round, kind, signatures };
                self.receive(signers[0], Message::RoundCertificate(skip))
            }
            Command::Status { from, height, round, block, proposal, prevotes, precommits } => {
                let block = block.as_deref().and_then(|name| self.id(name));
                let block = block.unwrap_or(self.tip().block);
                let seen = SeenVotes {
                    round: round.unwrap_or(0),
                    proposal: *proposal,
                    prevotes: bits(prevotes)?,
                    precommits: bits(precommits)?,
                };
                let seen = if round.is_some() { vec![seen] } else { vec![] };
                let height = cairn_ledger::ids::Height(*height);
                self.receive(*from, Message::Status(Status { height, block, round: *round, seen }))
            }
            _ => unreachable!("only what peers say comes here"),
        })
    }

    fn timer(&mut self, which: &str, of: Option<&str>) -> Result<Timer, Box<dyn Error>> {
        Ok(match (which, of) {
            ("status", None) => Timer::Status,
            ("blocks", Some(height)) => Timer::Blocks(cairn_ledger::ids::Height(height.parse()?)),
            ("body", Some(block)) => Timer::Body(self.id(block).ok_or("nil has no body")?),
            _ => return Err("status, blocks HEIGHT or body BLOCK".into()),
        })
    }
}

fn step_of(step: &str) -> Result<RoundStep, Box<dyn Error>> {
    Ok(match step {
        "propose" => RoundStep::Propose,
        "prevote" => RoundStep::Prevote,
        "precommit" => RoundStep::Precommit,
        other => return Err(format!("no step: {other}").into()),
    })
}

/// The bit set for a list like `1,2`.
fn bits(list: &str) -> Result<u128, Box<dyn Error>> {
    let mut bits = 0;
    for index in list.split(',').filter(|index| !index.is_empty()) {
        bits |= 1_u128 << index.parse::<u32>()?;
    }
    Ok(bits)
}

#[test]
fn scripts() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/chain_scripts");
    for entry in fs::read_dir(folder).expect("the scripts folder exists") {
        let path = entry.expect("readable").path();
        goldenscript::run(&mut World::default(), &path)
            .unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    }
}
