//! A model of running validators. The record of the federation and its rules are those of `cairn-ledger`, and
//! change by signed transactions. Connections and voting by file follow `cairn-server`.

use std::collections::{BTreeMap, BTreeSet};

use cairn_ledger::{
    federation::{Federation, Member},
    genesis::{Genesis, Validator},
    ids::{Height, PublicKey, TransactionId},
    json::Strictness,
    refusal::Refusal,
    signature::SigningKey,
    transaction::{self, Parsed, build},
    vote::is_quorum,
};
use cairn_operator::observe::{MemberEntry, NodeReport, OpenElection};

/// Clients write so many blocks between two records that no rate of proposals or registrations applies.
const BLOCKS_PER_RECORD: u64 = 20_000;

/// A running validator.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Process {
    pub(super) name: String,
    pub(super) consensus_key: PublicKey,
    pub(super) member_key: PublicKey,
    /// `[peers]`, as it was at the start.
    pub(super) peers: toml::Table,
    /// The index of the last record that it has.
    pub(super) record: usize,
    pub(super) environment: Environment,
}

/// What the operator can change for all processes of an organisation without a restart.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Environment {
    pub(super) namespace: String,
    pub(super) members: toml::Table,
    pub(super) removals: toml::Table,
    pub(super) addresses: toml::Table,
    /// Whether the NetworkPolicy allows connections with other namespaces.
    pub(super) is_open: bool,
}

/// The address of a validator's Service.
pub(super) fn address(namespace: &str, name: &str) -> String {
    format!("demo-{name}.{namespace}.svc:9987")
}

#[derive(Default)]
pub(super) struct Chain {
    pub(super) records: Vec<Federation>,
    pub(super) processes: BTreeMap<String, Process>,
    /// The votes for removals in the last block: the namespace of the voter, and the validator.
    pub(super) removal_votes: Vec<(String, String)>,
    private_keys: BTreeMap<PublicKey, SigningKey>,
    proposals: BTreeMap<TransactionId, Parsed>,
    votes: BTreeSet<(TransactionId, PublicKey)>,
    /// `no_election_because` of each process.
    obstacles: BTreeMap<String, String>,
}

impl Chain {
    pub(super) fn new_key(&mut self) -> PublicKey {
        let mut seed = [0; 32];
        seed[..8].copy_from_slice(&(self.private_keys.len() as u64).to_be_bytes());
        let key = SigningKey::from_seed(seed);
        self.private_keys.entry(key.public()).or_insert(key).public()
    }

    pub(super) fn found(&mut self, founders: Vec<Validator>) -> Genesis {
        let genesis = Genesis::of_protocol(3, "demo".into(), [0; 16], founders).unwrap();
        self.records.push(Federation::founded(&genesis));
        genesis
    }

    pub(super) fn tip(&self) -> &Federation {
        self.records.last().unwrap()
    }

    pub(super) fn validator(&self, name: &str) -> Option<&Validator> {
        self.tip().set().validators().iter().find(|it| it.name == name)
    }

    /// Whether a validator has all blocks, signs, and is connected to a quorum.
    pub(super) fn votes(&self, name: &str) -> bool {
        self.processes.get(name).is_some_and(|it| self.signs(it) && self.takes_part(it))
    }

    /// Whether the validators that meet a condition have a quorum.
    pub(super) fn is_quorum(&self, counts: impl Fn(&str) -> bool) -> bool {
        have_quorum(self.tip().set().validators(), |it| counts(&it.name))
    }

    /// Lets the processes fetch blocks, and decides one block if there is a quorum.
    pub(super) fn run(&mut self) {
        self.fetch_blocks();
        self.obstacles.clear();
        self.removal_votes.clear();
        if !self.is_quorum(|name| self.votes(name)) {
            return;
        }
        let present = self.processes.values().filter(|it| self.takes_part(it));
        let present: Vec<_> = present.cloned().collect();
        let mut block = Vec::new();
        for process in &present {
            block.extend(self.registration(process));
            if self.seat(process).is_some()
                && let Err(why) = self.govern(process, &mut block)
            {
                self.obstacles.insert(process.name.clone(), why);
            }
        }
        self.commit(&block, &present);
    }

    /// `kubectl cairn recover`: members with a quorum register their new consensus keys. Returns whether they did.
    pub(super) fn recover(&mut self) -> bool {
        let present = self.processes.values().filter(|it| it.record + 1 == self.records.len());
        let present: Vec<_> = present.filter(|it| self.seat(it).is_some()).cloned().collect();
        let block: Vec<_> = present.iter().filter_map(|it| self.registration(it)).collect();
        self.is_quorum(|name| present.iter().any(|it| it.name == name))
            && self.commit(&block, &present)
    }

    pub(super) fn report(&self, process: &Process) -> NodeReport {
        let view = self.view(process);
        let is_at_home =
            self.seat(process).is_some() && (process.record > 0 || self.signs(process));
        let ready =
            is_at_home || self.connected(process).next().is_some() && !is_removed(view, process);
        let power = view.set().validators().iter().map(|it| (it.name.clone(), it.power));
        let quorum = self.sees_quorum(process);
        NodeReport {
            phase: "running".into(),
            validator: process.name.clone(),
            chain_id: view.set().chain().to_string(),
            consensus_key: process.consensus_key.to_string(),
            member_key: process.member_key.to_string(),
            height: process.record as u64,
            ready,
            not_ready_because: (!ready).then(|| "no validator has connected".into()),
            voting: self.signs(process),
            voting_validators: self.voting(process),
            voting_power: Some(power.collect()),
            members: MemberEntry::all(view),
            consensus_key_retired: view.is_retired(&process.consensus_key),
            protocol: view.protocol(),
            elections: view.elections().iter().map(OpenElection::of).collect(),
            no_election_because: self.obstacles.get(&process.name).cloned(),
            quorum,
            no_quorum_because: (!quorum).then(|| "too few validators vote".into()),
            ..NodeReport::default()
        }
    }

    fn view(&self, process: &Process) -> &Federation {
        &self.records[process.record]
    }

    /// The validator that a process is, according to its own blocks.
    fn seat(&self, process: &Process) -> Option<&Validator> {
        self.view(process).set().validators().iter().find(|it| it.member_key == process.member_key)
    }

    fn signs(&self, process: &Process) -> bool {
        self.seat(process).is_some_and(|it| it.consensus_key == process.consensus_key)
    }

    /// Whether the handshake of `from` succeeds at `to`.
    fn accepts(&self, to: &Process, from: &Process) -> bool {
        let here = &to.environment;
        let there = &from.environment;
        let view = self.view(to);
        let is_it = |it: &Validator| it.member_key == from.member_key;
        (here.namespace == there.namespace || here.is_open && there.is_open)
            && (view.set().validators().iter().any(is_it)
                || view.guests().iter().any(|it| is_it(&it.validator)))
    }

    /// Whether `from` expects the member key of `to` at the right address. The chain's address counts first.
    fn can_dial(&self, from: &Process, to: &Process) -> Option<bool> {
        let view = self.view(from);
        let mut contacts = view.members().chain(view.left().cloned());
        let contact = contacts.find(|it| it.validator.member_key == to.member_key)?;
        let configured = from.peers.get(&to.name).and_then(toml::Value::as_str);
        let known = Some(contact.address.as_str()).filter(|it| !it.is_empty()).or(configured);
        let listed = from.environment.addresses.get(&to.name).and_then(toml::Value::as_str);
        let right = address(&to.environment.namespace, &to.name);
        let right = Some(right.as_str());
        Some(known == right || listed == right)
    }

    /// Either validator dials.
    fn connected<'a>(&'a self, process: &'a Process) -> impl Iterator<Item = &'a Process> {
        self.processes.values().filter(move |other| {
            process.name != other.name
                && self.accepts(process, other)
                && self.accepts(other, process)
                && (self.can_dial(process, other) == Some(true)
                    || self.can_dial(other, process) == Some(true))
        })
    }

    fn voting(&self, process: &Process) -> BTreeSet<String> {
        let reached = self.connected(process).chain([process]);
        let voting = reached.filter(|it| it.record == process.record && self.signs(it));
        voting.map(|it| it.name.clone()).collect()
    }

    fn sees_quorum(&self, process: &Process) -> bool {
        let voting = self.voting(process);
        let view = self.view(process);
        !is_removed(view, process)
            && have_quorum(view.set().validators(), |it| voting.contains(&it.name))
    }

    fn takes_part(&self, process: &Process) -> bool {
        process.record + 1 == self.records.len() && self.sees_quorum(process)
    }

    /// A process gets blocks through its connections, and by inquiries at the addresses in its files.
    fn fetch_blocks(&mut self) {
        let best = |process: &Process| {
            let asked = self.processes.values().filter(|other| {
                let wanted = address(&other.environment.namespace, &other.name);
                let mut known =
                    process.peers.values().chain(process.environment.addresses.values());
                known.any(|it| it.as_str() == Some(&wanted)) && self.accepts(other, process)
            });
            let served = |by: &Process| {
                if !is_removed(self.view(by), process) {
                    return by.record;
                }
                let has_it = |it: &Federation| {
                    it.members().any(|it| it.validator.member_key == process.member_key)
                };
                self.records[..by.record].iter().rposition(has_it).unwrap() + 1
            };
            asked.chain(self.connected(process)).map(served).fold(process.record, usize::max)
        };
        let records: Vec<_> = self.processes.values().map(best).collect();
        for (process, record) in self.processes.values_mut().zip(records) {
            process.record = record;
        }
    }

    fn height(&self) -> Height {
        Height(self.records.len() as u64 * BLOCKS_PER_RECORD)
    }

    fn commit(&mut self, block: &[Parsed], present: &[Process]) -> bool {
        let Some(next) = self.tip().after(self.height(), block) else { return false };
        for process in present {
            self.processes.get_mut(&process.name).unwrap().record = self.records.len();
        }
        self.records.push(next);
        true
    }

    fn registration(&self, process: &Process) -> Option<Parsed> {
        let key = &process.consensus_key;
        let member = &self.private_keys[&process.member_key];
        if self.signs(process) || self.tip().is_retired(key) {
            return None;
        }
        self.tip().registration(key, self.height(), member).map(parsed)
    }

    /// Votes for the elections that agree with the file of members, and proposes a missing one.
    fn govern(&mut self, process: &Process, block: &mut Vec<Parsed>) -> Result<(), String> {
        let record = self.tip().clone();
        let mut changes = changes(&process.environment, &record)?;
        let open: Vec<_> =
            record.elections().iter().filter(|it| changes.contains(&it.change)).collect();
        for election in &open {
            let change = &election.change.validator;
            if self.may_vote(process, change)
                && self.votes.insert((election.id, process.member_key))
            {
                let member = &self.private_keys[&process.member_key];
                block.extend(build::vote_of(member, &self.proposals[&election.id]).map(parsed));
                let vote = (process.environment.namespace.clone(), change.name.clone());
                self.removal_votes.extend((change.power == 0).then_some(vote));
            }
        }
        // Validators take turns, and each has one open election.
        if !block.is_empty() || open.iter().any(|it| it.proposer == process.member_key) {
            return Ok(());
        }
        changes.retain(|change| open.iter().all(|it| it.change != *change));
        block.extend(self.propose(process, &changes)?);
        Ok(())
    }

    /// Whether a new member key has connected, and those that vote are a quorum after the change.
    fn may_vote(&self, process: &Process, change: &Validator) -> bool {
        let guest =
            self.connected(process).find(|it| it.name == change.name && self.seat(it).is_none());
        let has_joined = guest.is_some_and(|it| it.consensus_key == change.consensus_key);
        let voting = self.voting(process);
        let (is_here, will_vote) = match self.validator(&change.name) {
            None => (guest.is_some(), has_joined),
            Some(old) if old.consensus_key != change.consensus_key => (true, false),
            Some(old) => {
                (old.member_key == change.member_key || has_joined, voting.contains(&old.name))
            }
        };
        let others = self.tip().set().validators().iter().filter(|it| it.name != change.name);
        let after: Vec<_> = others.chain([change]).cloned().collect();
        is_here
            && have_quorum(
                &after,
                |it| if it == change { will_vote } else { voting.contains(&it.name) },
            )
    }

    /// Proposes the first change that the rules allow.
    fn propose(&mut self, process: &Process, changes: &[Member]) -> Result<Option<Parsed>, String> {
        let seed = self.proposals.len().to_string();
        let mut refused = None;
        for change in changes {
            let set = self.tip().set();
            let member = &self.private_keys[&process.member_key];
            let proposal =
                build::propose_change(change, &seed, set.chain(), set.validators(), member);
            let proposal = parsed(proposal.unwrap());
            let why = match self.tip().change(&proposal) {
                Ok(_) => {
                    return Ok(Some(
                        self.proposals.entry(proposal.id()).or_insert(proposal).clone(),
                    ));
                }
                Err(Refusal::PowerChange) => "change the power in steps".to_owned(),
                Err(_) if self.tip().is_retired(&change.validator.consensus_key) => {
                    "restart that validator, on an empty volume if it keeps the key".to_owned()
                }
                Err(why) => why.to_string(),
            };
            refused.get_or_insert(format!("{}: {why}", change.validator.name));
        }
        refused.map_or(Ok(None), Err)
    }
}

fn have_quorum(validators: &[Validator], counts: impl Fn(&Validator) -> bool) -> bool {
    let power = validators.iter().filter(|it| counts(it)).map(|it| it.power).sum();
    is_quorum(power, validators.iter().map(|it| it.power).sum())
}

fn parsed(bytes: Vec<u8>) -> Parsed {
    transaction::parse(bytes.into(), Strictness::Strict).unwrap()
}

/// The changes that the files ask for, removals last.
fn changes(environment: &Environment, record: &Federation) -> Result<Vec<Member>, String> {
    let file = &environment.members;
    let removals = environment.removals["validators"].as_array().unwrap();
    let leaves = |name: &str| {
        !file.contains_key(name) && removals.iter().any(|it| it.as_str() == Some(name))
    };
    let mut changes = Vec::new();
    for (name, entry) in file {
        let before = record.members().find(|it| it.validator.name == *name);
        let after = wanted(name, entry, before.as_ref()).ok_or(format!("{name} lacks a field"))?;
        changes.extend(Some(after).filter(|after| before.as_ref() != Some(after)));
    }
    for mut member in record.members().filter(|it| leaves(&it.validator.name)) {
        member.validator.power = 0;
        changes.push(member);
    }
    Ok(changes)
}

fn wanted(name: &str, entry: &toml::Value, before: Option<&Member>) -> Option<Member> {
    let text = |field: &str| entry.get(field)?.as_str();
    let key = |field: &str| text(field)?.parse::<PublicKey>().ok();
    let old = before.map(|it| &it.validator);
    let member_key = key("member_key").or(old.map(|it| it.member_key))?;
    let registered = old.filter(|it| it.member_key == member_key).map(|it| it.consensus_key);
    let consensus_key = registered.or_else(|| key("consensus_key"))?;
    let power = entry.get("power").and_then(toml::Value::as_integer).map(i64::unsigned_abs);
    let power = power.or(old.map(|it| it.power))?;
    let address = text("address").or(before.map(|it| it.address.as_str()))?.to_owned();
    Some(Member {
        validator: Validator { name: name.to_owned(), consensus_key, member_key, power },
        address,
    })
}

/// Whether the last change has removed a process, and no election proposes it again. It then gets no later blocks.
fn is_removed(record: &Federation, process: &Process) -> bool {
    let is_it = |it: &Validator| it.member_key == process.member_key && it.power > 0;
    record.left().is_some_and(|it| is_it(&it.validator))
        && !record.elections().iter().any(|it| is_it(&it.change.validator))
}
