//! Proposes the changes that the file of desired members asks for, and votes for elections that lead
//! there. So a change comes into force once validators with more than two thirds of the voting power
//! have it in their files.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{TcpStream, ToSocketAddrs},
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

use cairn_api::NodeStatus;
use cairn_chain::deterministic::PeerReports;
use cairn_consensus::ValidatorIndex;
use cairn_keys::member::{Draft, MemberKey};
use cairn_ledger::{
    federation::{Election, Federation, Member},
    genesis::Validator,
    ids::{Height, PublicKey, TransactionId},
    json::Strictness,
    protocol::Protocol,
    refusal::Refusal,
    signature::Sign,
    transaction::{self, Parsed, build},
    vote::is_quorum,
};
use cairn_mempool::Mempool;
use cairn_mesh::{Mesh, Peer};
use cairn_query::Query;
use tokio::sync::watch;

use super::{
    desired::{DesiredMembers, Timeline},
    submit,
};

/// A new validator that is fewer blocks behind has them within a second.
const CAUGHT_UP_WITHIN_BLOCKS: u64 = 100;

/// How many comparisons later a proposal that has not concluded does not hold up others any more.
const DECIDED_WITHIN: i32 = 20;

/// Votes and proposes for one member, as long as an epoch lasts.
pub(crate) struct Elections {
    pub(crate) desired: PathBuf,
    pub(crate) data: PathBuf,
    /// Whether it votes; otherwise it only proposes.
    pub(crate) approves: bool,
    pub(crate) me: ValidatorIndex,
    pub(crate) member: MemberKey,
    pub(crate) query: Arc<Query>,
    pub(crate) mempool: Arc<Mempool>,
    pub(crate) mesh: Arc<Mesh>,
    pub(crate) reports: Arc<PeerReports>,
    pub(crate) status: watch::Receiver<NodeStatus>,
}

/// What one comparison leaves to the next.
#[derive(Default)]
pub(super) struct Progress {
    /// The number of comparisons since there is something to propose.
    waited: i32,
    /// The open elections that lead to the desired members.
    open: Vec<Election>,
    /// The validators whose change a proposer has withdrawn. It may do so again before each last vote, so
    /// its elections do not replace an own one.
    withdrawn: BTreeSet<String>,
}

impl Progress {
    /// Of the desired changes, those that need a proposal, the most urgent first.
    fn unproposed(&mut self, mut changes: Vec<Member>, open: Vec<Election>) -> Vec<Member> {
        let ended = self.open.iter().filter(|it| open.iter().all(|open| open.id != it.id));
        self.withdrawn.extend(ended.map(|it| it.change.validator.name.clone()));
        self.withdrawn.retain(|name| changes.iter().any(|it| it.validator.name == *name));
        self.open = open;
        let is_withdrawn = |change: &Member| self.withdrawn.contains(&change.validator.name);
        changes.retain(|it| is_withdrawn(it) || self.open.iter().all(|open| open.change != *it));
        changes.sort_by_key(|it| !is_withdrawn(it));
        changes
    }
}

/// The members that run, as one validator sees them.
pub struct RunningMembers<'a> {
    /// The validators that vote now.
    pub voting: &'a [String],
    /// The consensus keys of connected peers that are no validators.
    pub joining: &'a BTreeMap<String, PublicKey>,
}

impl RunningMembers<'_> {
    /// Checks that the validators which vote now are a quorum after a change. A new one counts if it is
    /// connected and has the consensus key of the change, and one that moves if its new address
    /// answers. One that gets another key does not count, because it votes again only after a restart.
    ///
    /// # Errors
    /// A sentence that names the validators whose votes would be missing.
    pub fn check_quorum_after(
        &self,
        before: &[Validator],
        Member { validator: change, address }: &Member,
    ) -> Result<(), String> {
        let votes = |validator: &Validator| match before.iter().find(|it| it.name == validator.name)
        {
            // An election that changes neither keys nor power is about the address.
            Some(old) if old == change => false,
            Some(old) => {
                (old.consensus_key, old.member_key)
                    == (validator.consensus_key, validator.member_key)
                    && self.voting.contains(&old.name)
            }
            None => self.joining.get(&validator.name) == Some(&validator.consensus_key),
        };
        let after = before.iter().filter(|it| it.name != change.name).chain([change]);
        let (voting, missing): (Vec<_>, Vec<_>) =
            after.filter(|it| it.power > 0).partition(|it| votes(it));
        let power = |validators: &[&Validator]| validators.iter().map(|it| it.power).sum::<u64>();
        let sure = power(&voting);
        let total = power(&voting) + power(&missing);
        let moves = before.contains(change);
        if is_quorum(sure, total)
            || moves && is_quorum(sure + change.power, total) && answers(address)
        {
            return Ok(());
        }
        let advice = match self.joining.get(&change.name) {
            Some(key) if *key != change.consensus_key => {
                format!("{} has the consensus key {key}, propose that one", change.name)
            }
            _ if moves => format!(
                "{address} has to answer first. Or give the last vote with --force, and then move it there: until then no block is decided"
            ),
            _ if missing.iter().all(|it| self.voting.contains(&it.name)) => format!(
                "no block would be decided until {} restarts with the new key, so add a validator first",
                change.name
            ),
            _ => "start or remove them first".to_owned(),
        };
        let missing: Vec<_> = missing.iter().map(|it| it.name.as_str()).collect();
        Err(format!(
            "after the change of {} there would be no quorum without the votes of {}: {advice}",
            change.name,
            missing.join(", ")
        ))
    }
}

/// Whether something listens at `host:port`.
fn answers(address: &str) -> bool {
    let mut addresses = address.to_socket_addrs().into_iter().flatten();
    addresses.any(|it| TcpStream::connect_timeout(&it, Duration::from_secs(1)).is_ok())
}

/// What to do about a change that concerns too much of the `total` voting power. One election may concern
/// less than a third of the total before or after it, whichever is larger.
pub fn power_advice(rules: Protocol, total: u64) -> String {
    let least = u64::from(rules.allows_smallest_change());
    let [added, removed] = [2, 3].map(|part| least.max(total.saturating_sub(1) / part));
    match added {
        0 => format!(
            "the validators have {total} voting power, so no election can change it in protocol {rules}: upgrade the chain with `cairn federation upgrade`"
        ),
        _ => format!(
            "the validators have {total} voting power, so one election can add at most {added}, and remove or give new keys to at most {removed}: change the power in steps"
        ),
    }
}

impl Elections {
    /// Compares file and federation, votes and proposes.
    ///
    /// # Errors
    /// Why the desired members cannot be reached now, or else how the file is outdated.
    pub(super) fn compare(&self, progress: &mut Progress) -> Result<(), String> {
        let mut desired = DesiredMembers::read(&self.desired)?;
        let height = self.query.height();
        let history = self.query.history();
        let record = Arc::clone(history.tip().record());
        let timeline = Timeline::of(&history);
        let outdated = desired.keep_edits(&self.desired, &self.data, height, &record, &timeline)?;
        self.pursue(desired.changes(&record)?, &record, progress)?;
        outdated.map_or(Ok(()), Err)
    }

    fn pursue(
        &self,
        changes: Vec<Member>,
        record: &Federation,
        progress: &mut Progress,
    ) -> Result<(), String> {
        let open = record.elections().iter().filter(|it| changes.contains(&it.change));
        let open: Vec<_> = open.cloned().collect();
        let mut withheld = Ok(());
        for election in open.iter().filter(|it| self.approves && self.is_here(&it.change, record)) {
            let voted = self.check_quorum(&election.change, record);
            withheld = withheld.and(voted.and_then(|()| self.vote(election.id)));
        }
        // A proposal ends an earlier one of the same member.
        let has_proposed = open.iter().any(|it| it.proposer == self.member.public());
        let changes = progress.unproposed(changes, open);
        if changes.is_empty() || has_proposed {
            progress.waited = 0;
            return withheld;
        }
        // Validators that want the same wait for each other, so that one of them proposes it. Another
        // one proposes a second change while the first does not conclude.
        let is_held_up = !progress.open.is_empty() && progress.withdrawn.is_empty();
        let turn = i32::from(self.me.peer()) + if is_held_up { DECIDED_WITHIN } else { 0 };
        progress.waited += 1;
        if progress.waited <= turn {
            return withheld;
        }
        // A refusal is found again by the next comparison, so it stays in the status.
        self.propose(&changes, record)?;
        progress.waited = -DECIDED_WITHIN;
        Ok(())
    }

    /// Whether a new validator has connected and has the chain. Before that, the others would only lose
    /// margin.
    fn is_here(&self, change: &Member, record: &Federation) -> bool {
        let name = &change.validator.name;
        let Height(tip) = self.query.height();
        let is_caught_up = |peer: Peer| {
            self.mesh.name(peer) == *name
                && self
                    .reports
                    .height_of(peer)
                    .is_some_and(|it| it.0 + CAUGHT_UP_WITHIN_BLOCKS >= tip)
        };
        record.members().any(|it| it.validator.name == *name)
            || self.mesh.connected().into_iter().any(is_caught_up)
    }

    fn check_quorum(&self, change: &Member, record: &Federation) -> Result<(), String> {
        // Otherwise the last validator that has all blocks could leave.
        if let Some(why) = self.query.incomplete_because().filter(|_| change.validator.power == 0) {
            return Err(format!("votes to remove {} later: {why}", change.validator.name));
        }
        let status = self.status.borrow().clone();
        // Otherwise a mistyped or outdated member key in the files would lock out a validator that votes.
        let Validator { name, consensus_key, member_key, .. } = &change.validator;
        let mut before = record.set().validators().iter();
        if before.any(|it| it.consensus_key == *consensus_key && it.member_key != *member_key)
            && status.joining.get(name) != Some(consensus_key)
        {
            return Err(format!("{name} has to connect with the member key {member_key} first"));
        }
        let running =
            RunningMembers { voting: &status.voting_validators, joining: &status.joining };
        running.check_quorum_after(record.set().validators(), change)
    }

    /// Proposes the first change that the rules allow.
    fn propose(&self, changes: &[Member], record: &Federation) -> Result<(), String> {
        let voters = record.set().validators();
        let mut refused = None;
        let seed = hex::encode(cairn_base::clock::random::<8>());
        for change in changes {
            let build = |key: &dyn Sign| {
                build::propose_change(change, &seed, record.set().chain(), voters, key)
            };
            // A refused change comes again every second, and must cost no signature.
            let draft = parsed(build(&Draft(self.member.public())))?;
            let next = self.query.height().next();
            match record.change(&draft).and_then(|_| record.admits(next, &draft)) {
                Ok(()) => {
                    let election = parsed(self.member.sign_with(build)?)?;
                    let validator = &change.validator.name;
                    let power = change.validator.power;
                    tracing::info!(target: "cairn_node::node", validator, power, election = %election.id(), "proposes a change of the validators");
                    submit(Arc::clone(election.bytes()), &self.mempool);
                    return Ok(());
                }
                Err(why @ Refusal::PowerChange) => {
                    let advice = power_advice(record.rules(), record.set().total_power());
                    refused.get_or_insert(format!("{}: {why}; {advice}", change.validator.name));
                }
                Err(why) if record.is_retired(&change.validator.consensus_key) => {
                    let advice = "restart that validator, on an empty volume if it keeps the key, and list its new keys";
                    refused.get_or_insert(format!("{}: {why}; {advice}", change.validator.name));
                }
                Err(why) => {
                    refused.get_or_insert_with(|| format!("{}: {}", change.validator.name, why));
                }
            }
        }
        refused.map_or(Ok(()), Err)
    }

    /// Submits the same vote as `cairn federation approve`, but to the validator's own mempool. The vote spends an
    /// output of the election, so it is submitted only once.
    fn vote(&self, id: TransactionId) -> Result<(), String> {
        let text = |error: &dyn std::fmt::Display| error.to_string();
        let election = self.query.transaction(&id).map_err(|error| text(&error))?.found;
        let Some(election) = election else { return Ok(()) };
        let election = transaction::parse(election, Strictness::Strict);
        let election = election.map_err(|error| text(&error))?;
        let vote = self.member.sign_with(|member| build::vote_of(member, &election))?;
        let Some(vote) = vote else { return Ok(()) };
        let vote = parsed(Ok(vote))?;
        let checked = self.query.check([&vote]).map_err(|error| text(&error))?;
        if checked.iter().all(Result::is_ok) {
            tracing::info!(target: "cairn_node::node", election = %id, "votes for a change of the validators");
            submit(Arc::clone(vote.bytes()), &self.mempool);
        }
        Ok(())
    }
}

fn parsed(built: Result<Vec<u8>, build::BuildError>) -> Result<Parsed, String> {
    let bytes = built.map_err(|error| error.to_string())?;
    transaction::parse(bytes.into(), Strictness::Strict).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use cairn_ledger::signature::SigningKey;

    use super::*;

    #[test]
    fn no_change_takes_the_quorum_from_those_that_vote() {
        let validator = |name: &str, key: u8, power| {
            let key = SigningKey::from_seed([key; 32]).public();
            Validator { name: name.to_owned(), consensus_key: key, member_key: key, power }
        };
        let before =
            [("a", 1), ("b", 2), ("c", 3), ("d", 4)].map(|(name, key)| validator(name, key, 1));
        let rotated =
            Validator { member_key: validator("d", 9, 1).member_key, ..validator("d", 4, 1) };
        #[rustfmt::skip]
        let table = [
            ("abcd", "",  rotated.clone(),      "",     "all vote, one gets a new member key"),
            ("abd",  "",  rotated,              "c, d", "one is down, another gets a new member key"),
            ("abcd", "",  validator("d", 4, 0), "",     "all vote, one leaves"),
            ("abd",  "",  validator("d", 4, 0), "c:",   "one is down, another leaves"),
            ("abd",  "",  validator("c", 3, 0), "",     "the one that is down leaves"),
            ("abd",  "",  validator("e", 5, 1), "c, e", "one is down, and the new one too"),
            ("abd",  "e", validator("e", 5, 1), "",     "one is down, the new one is connected"),
            ("abd",  "e", validator("e", 9, 1), "c, e: e has", "the new one has another key"),
            ("abcd", "",  validator("d", 4, 1), "",     "all vote, one moves"),
            ("abd",  "",  validator("d", 4, 1), "c, d", "one is down, another moves to a dead address"),
            ("abd",  "",  validator("d", 9, 1), "c, d", "one is down, another gets a new key"),
            ("abd",  "",  validator("c", 3, 2), "c:",   "the one that is down gets more power"),
        ];
        for (voting, connected, change, missing, why) in table {
            let names = |letters: &str| letters.chars().map(String::from).collect::<Vec<_>>();
            let key = validator("e", 5, 1).consensus_key;
            let joining = names(connected).into_iter().map(|name| (name, key)).collect();
            let running = RunningMembers { voting: &names(voting), joining: &joining };
            let change = Member { validator: change, address: String::new() };
            match running.check_quorum_after(&before, &change) {
                Ok(()) => assert_eq!(missing, "", "{why}"),
                Err(said) => assert!(
                    !missing.is_empty() && said.contains(&format!("votes of {missing}")),
                    "{why}: {said}"
                ),
            }
        }
    }
}
