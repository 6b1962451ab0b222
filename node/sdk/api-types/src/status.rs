//! The status of a validator: `NodeStatus` on the admin port, and [`Status`] in API v2.

use std::{collections::BTreeMap, fmt, time::Duration};

use cairn_ledger::{
    federation::{Election, Federation, Member},
    genesis::Validator,
    ids::{Height, PublicKey},
    protocol::Protocol,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::schema;

/// Whether the validator's chain is founded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[doc(hidden)]
pub enum Phase {
    /// The validator has generated its keys and waits for the genesis file that contains them.
    #[default]
    Founding,
    /// The validator belongs to a chain.
    Running,
    /// A phase of a later version.
    #[serde(other)]
    Other,
}

impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// The keys and the address of a validator, as the chain or an election has them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[doc(hidden)]
pub struct MemberEntry {
    /// The key that signs its votes.
    pub consensus_key: PublicKey,
    /// The key that identifies its member.
    pub member_key: PublicKey,
    /// The address of its mesh as host:port; empty if only the configurations have it.
    pub address: String,
}

impl MemberEntry {
    /// The entry of each validator, by name.
    pub fn all(federation: &Federation) -> BTreeMap<String, Self> {
        federation.members().map(|it| (it.validator.name.clone(), Self::of(&it))).collect()
    }

    fn of(Member { validator, address }: &Member) -> Self {
        let Validator { consensus_key, member_key, .. } = *validator;
        Self { consensus_key, member_key, address: address.clone() }
    }
}

/// An election that can still conclude.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[doc(hidden)]
pub struct OpenElection {
    /// The name of the validator that it would change.
    pub validator: String,
    /// The voting power that it would give it; 0 to remove it.
    pub power: u64,
    /// The voting power of the votes for it.
    pub votes: u64,
    /// The member key that proposed it.
    pub proposer: Option<PublicKey>,
    /// The keys and the address that it would give the validator.
    pub entry: Option<MemberEntry>,
}

impl OpenElection {
    /// The same for an election of the ledger.
    pub fn of(election: &Election) -> Self {
        let Validator { name, power, .. } = &election.change.validator;
        Self {
            validator: name.clone(),
            power: *power,
            votes: election.votes,
            proposer: Some(election.proposer),
            entry: Some(MemberEntry::of(&election.change)),
        }
    }
}

/// The connection to a validator, as this validator measures it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerConnection {
    /// The last round trip in microseconds; `None` while the peer has not answered.
    pub round_trip_us: Option<u64>,
    /// Bytes per second sent to the peer, over the last ten seconds.
    pub sent_bytes_per_second: u64,
    /// Bytes per second received from the peer, over the last ten seconds.
    pub received_bytes_per_second: u64,
}

impl PeerConnection {
    /// The last round trip.
    pub fn round_trip(&self) -> Option<Duration> {
        self.round_trip_us.map(Duration::from_micros)
    }
}

/// The status of a validator: the response of `/status` on the admin port.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[doc(hidden)]
pub struct NodeStatus {
    /// Whether the chain is founded.
    pub phase: Phase,
    /// The chain's id in hexadecimal; empty until the chain is founded.
    pub chain_id: String,
    /// This validator's name in the genesis.
    pub validator: String,
    /// Height of the last stored block.
    pub height: u64,
    /// Id of the last stored block in hexadecimal.
    pub block: String,
    /// Round of the height that is being decided.
    pub round: u32,
    /// Whether this validator votes: it may use its key and takes part in consensus.
    pub voting: bool,
    /// Why it does not vote, in one sentence; `None` if it does.
    pub not_voting_because: Option<String>,
    /// Whether it serves requests and is not far behind its peers.
    pub ready: bool,
    /// Why it is not ready, in one sentence; `None` if it is.
    pub not_ready_because: Option<String>,
    /// Why it takes no transactions and serves reads only; `None` if it takes them.
    pub reads_only_because: Option<String>,
    /// Names of the connected validators.
    pub peers: Vec<String>,
    /// The connections to the other validators, by name.
    #[serde(default)]
    pub links: BTreeMap<String, PeerConnection>,
    /// The height that the chain is known to have: by a certificate, or by connected peers with more than a
    /// third of the voting power.
    pub best_peer: u64,
    /// Whether `best_peer` includes enough validators. If false, so many are disconnected that they
    /// may have decided more blocks.
    #[serde(default)]
    pub lag_known: bool,
    /// Whether the federation can decide blocks, as seen from this validator: the reachable
    /// validators that vote have more than two thirds of the voting power. Before protocol 3, the
    /// leader of the log must be reachable too.
    pub quorum: bool,
    /// Why there is no quorum, in one sentence; `None` if there is one.
    pub no_quorum_because: Option<String>,
    /// How many of the voting validators may fail, the greatest voting power first, before the
    /// quorum is lost; -1 without a quorum.
    #[serde(default)]
    pub quorum_margin: i64,
    /// Names of the reachable validators that vote, including this one.
    #[serde(default)]
    pub voting_validators: Vec<String>,
    /// The voting power of each validator of the next block.
    #[serde(default)]
    pub voting_power: BTreeMap<String, u64>,
    /// The keys and the address of each validator of the next block.
    #[serde(default)]
    pub members: BTreeMap<String, MemberEntry>,
    /// Whether the chain has retired the consensus key of this process. Its next start makes a new one.
    #[serde(default)]
    pub consensus_key_retired: bool,
    /// Whether no validator of the next block has the member key of this process.
    #[serde(default)]
    pub member_key_unelected: bool,
    /// The protocol of the next block; 0 until the chain is open.
    #[serde(default)]
    pub protocol: u16,
    /// The consensus keys of the connected peers that are no validators, by name.
    #[serde(default)]
    pub joining: BTreeMap<String, PublicKey>,
    /// The open elections.
    #[serde(default)]
    pub elections: Vec<OpenElection>,
    /// Why no election leads to the validators or the protocol that this organisation wants; `None`
    /// if one does, or if the federation has them.
    pub no_election_because: Option<String>,
    /// Why the admissions of its member cannot become those of its file of observers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observers_problem: Option<String>,
    /// The blocks with which the chain continued after the loss of a quorum.
    #[serde(default)]
    pub recoveries: Vec<u64>,
    /// Whether this validator leads the log: as Raft's leader, or as the writer in TiKV.
    pub leads: bool,
    /// The name of the leader of the log, if this validator reaches one.
    pub leader: Option<String>,
    /// Why the log has no leader that this validator can reach; `None` if it has one, or with
    /// `order = "direct"`. Blocks are decided without it.
    pub no_leader_because: Option<String>,
    /// Whether this validator has no log: `order = "direct"`.
    #[serde(default)]
    pub without_log: bool,
    /// The share of the batches in the blocks of the last minute that the log had not ordered here;
    /// `None` without such blocks, and before protocol 3.
    pub direct_batches_percent: Option<u8>,
    /// Names of the validators that lose their turns as proposer, because they have failed them.
    #[serde(default)]
    pub passed_over_proposers: Vec<String>,
    /// Names of the validators that may not lead the log for a while, because they did not serve.
    #[serde(default)]
    pub deposed_leaders: Vec<String>,
    /// Role, leader and term of the log, in one line.
    pub order: String,
    /// Offset of this machine's clock from the median of its peers' clocks, in milliseconds;
    /// negative if it is behind, `None` while no peer reports its time.
    pub clock_offset_ms: Option<i64>,
    /// Unix time in seconds at which the certificate of the API expires; 0 without TLS.
    pub certificate_expiry: i64,
    /// Why replaced files of API keys, an issuer's keys or TLS were not applied.
    #[serde(default)]
    pub rejected_files: Vec<String>,
    /// Its work on erasures; absent while the chain has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub erasure: Option<crate::erasures::ErasureProgress>,
    /// The sinks that run in this node; absent without any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sinks: Vec<crate::SinkStatus>,
    /// The links to other ledgers; absent without any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ledger_links: Vec<crate::links::LinkStatus>,
    /// Why the links cannot become those of its file of links; otherwise absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub links_problem: Option<String>,
    /// Why the last request to the signer of the member key failed; `None` if it did not, or with a key
    /// file.
    pub signer_problem: Option<String>,
    /// Unix time in seconds at which everything in the store had last been read to find damage; `None`
    /// before that.
    pub scrubbed_at: Option<u64>,
    /// Blocks, rows and files that were damaged or missing since the start.
    #[serde(default)]
    pub damaged: u64,
    /// How many of them were replaced.
    #[serde(default)]
    pub repaired: u64,
    /// The stored blocks that wait for a repair, and the remedy, in one sentence; absent without any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store_problem: Option<String>,
    /// The highest block that it had once; absent unless its store now ends before that block.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_blocks_to: Option<u64>,
    /// The store in use: `embedded` or `tikv`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store: Option<String>,
    /// How far a change of the store is, or what it waits for, in one sentence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store_change: Option<String>,
    /// Present if this node prunes, or lacks blocks that the others have pruned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pruning: Option<crate::PruningStatus>,
    /// Present if this process is an observer. `validator` is its name then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observer: Option<crate::ObserverStatus>,
    /// The version of this program.
    pub version: String,
    /// How far this machine's clock has jumped, ahead or back. The node keeps its previous time meanwhile.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub clock_jump_seconds: u64,
    /// How far the time of the last block is ahead of the clock, if that is more than a minute.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub ledger_ahead_seconds: u64,
    /// For how much longer erasure and pruning by time ignore a gap in this node's time, such as a long stop.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub expiry_wait_seconds: u64,
    /// Whether the TiKV with this node's store does not respond. The node may still commit.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub tikv_unreachable: bool,
    /// The committed blocks that this node has only on its volume, and not yet in TiKV.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub tikv_behind_blocks: u64,
    /// For how long the oldest of them has waited.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub tikv_behind_seconds: u64,
}

/// The status of a validator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Status {
    /// The chain's id: hash of its genesis record.
    #[schema(value_type = schema::Hash)]
    pub chain_id: String,
    /// The chain's name.
    pub chain: String,
    /// The protocol of the next block.
    #[serde(default)]
    #[schema(required = true)]
    pub protocol: u16,
    /// Heights of the blocks with which the chain continued after the loss of a quorum.
    #[serde(default)]
    #[schema(required = true)]
    pub recoveries: Vec<u64>,
    /// Why a change of the validators or of the protocol that this validator's member wants cannot go
    /// on.
    pub no_election_because: Option<String>,
    /// Why the admissions of its member cannot become those of its file of observers; otherwise absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observers_problem: Option<String>,
    /// The sinks that run in this node; absent without any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sinks: Vec<crate::SinkStatus>,
    /// The links to other ledgers; absent without any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ledger_links: Vec<crate::links::LinkStatus>,
    /// Why the links cannot become those of its file of links; otherwise absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub links_problem: Option<String>,
    /// The stored blocks that wait for a repair, and the remedy; absent without any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store_problem: Option<String>,
    /// Why the signer of the member key fails; absent while it works, and with a key file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signer_problem: Option<String>,
    /// The consensus keys of the connected peers that are no validators, by name.
    #[schema(value_type = BTreeMap<String, schema::PublicKey>)]
    #[serde(default)]
    #[schema(required = true)]
    pub joining: BTreeMap<String, PublicKey>,
    /// Name of this validator.
    pub validator: String,
    /// Height of the last stored block; 0 before the first.
    #[schema(value_type = u64)]
    pub height: Height,
    /// Id of the last stored block; before the first, the chain's id.
    #[schema(value_type = schema::Hash)]
    pub block_id: String,
    /// Time of the last stored block in Unix milliseconds; 0 before the first.
    pub time_ms: u64,
    /// Names of the connected validators.
    pub peers: Vec<String>,
    /// How many blocks this validator is behind the best peer.
    pub lag: u64,
    /// Whether `lag` is reliable. If false, so many validators are disconnected that they may have
    /// decided more blocks.
    #[serde(default)]
    #[schema(required = true)]
    pub lag_known: bool,
    /// Whether it serves requests and is not far behind its peers.
    pub ready: bool,
    /// Why it is not ready.
    pub not_ready_because: Option<String>,
    /// Why it takes no transactions and serves reads only; null if it takes them.
    pub reads_only_because: Option<String>,
    /// Whether it votes: it may use its key and takes part in consensus.
    pub voting: bool,
    /// Why it does not vote.
    pub not_voting_because: Option<String>,
    /// Whether the federation can decide blocks, as seen from here: the reachable validators that
    /// vote have enough voting power.
    pub quorum: bool,
    /// Why there is no quorum.
    pub no_quorum_because: Option<String>,
    /// How many of the voting validators may fail before the quorum is lost; -1 without a quorum.
    #[serde(default)]
    #[schema(required = true)]
    pub quorum_margin: i64,
    /// Names of the reachable validators that vote, including this one.
    #[serde(default)]
    #[schema(required = true)]
    pub voting_validators: Vec<String>,
    /// Whether this validator leads the log.
    pub leads: bool,
    /// Why the log has no leader that this validator can reach; null if it has one, or if the
    /// validator uses no log. Blocks are decided without it.
    pub no_leader_because: Option<String>,
    /// Names of the validators that lose their turns as proposer, because they have failed them.
    #[serde(default)]
    #[schema(required = true)]
    pub passed_over_proposers: Vec<String>,
    /// Names of the validators that may not lead the log for a while, because they did not serve.
    #[serde(default)]
    #[schema(required = true)]
    pub deposed_leaders: Vec<String>,
    /// Round of the height that is being decided.
    pub round: u32,
    /// Role, leader and term of the ordered log, in one line.
    pub order: String,
    /// Offset of this machine's clock from the median of its peers' clocks, in milliseconds;
    /// negative if it is behind, null while no peer reports its time.
    pub clock_offset_ms: Option<i64>,
    /// Height up to which the search index has the blocks. Searches fail while it is checked or
    /// built.
    #[schema(value_type = u64)]
    pub search_height: Height,
    /// Present if this node keeps no search index. `search_height` is 0 then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub search_off: Option<crate::SearchOff>,
    /// Present if this node prunes, or lacks blocks that the others have pruned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pruning: Option<crate::PruningStatus>,
    /// Number of transactions that are pending here.
    pub pending: usize,
    /// Present if this process is an observer. `validator` is its name then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observer: Option<crate::ObserverStatus>,
    /// Versions of the validator and its APIs.
    pub versions: Versions,
    /// How far this machine's clock has jumped, ahead or back. The node keeps its previous time meanwhile.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub clock_jump_seconds: u64,
    /// How far the time of the last block is ahead of the clock, if that is more than a minute.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub ledger_ahead_seconds: u64,
    /// For how much longer erasure and pruning by time ignore a gap in this node's time, such as a long stop.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub expiry_wait_seconds: u64,
    /// Whether the TiKV with this node's store does not respond. The node may still commit.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub tikv_unreachable: bool,
    /// The committed blocks that this node has only on its volume, and not yet in TiKV.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub tikv_behind_blocks: u64,
    /// For how long the oldest of them has waited.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub tikv_behind_seconds: u64,
}

impl Status {
    /// The protocol of the chain. A program that knows only protocol 1 reports none.
    pub fn rules(&self) -> Protocol {
        Protocol::of(self.protocol.max(1))
    }
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// Versions of the validator and its APIs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Versions {
    /// The version of Cairn.
    pub cairn: String,
    /// The served versions of the API.
    pub api: Vec<String>,
    /// The version of BigchainDB with the same API as v1.
    pub bigchaindb: String,
}
