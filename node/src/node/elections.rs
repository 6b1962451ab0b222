//! Proposes the changes that the file of desired members asks for, and votes for elections that lead
//! there. So a change comes into force once validators with more than two thirds of the voting power
//! have it in their files.

use std::{
    collections::BTreeMap,
    net::{TcpStream, ToSocketAddrs},
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

use cairn_ledger::{
    federation::{Federation, Member},
    genesis::Validator,
    ids::{Height, PublicKey, TransactionId},
    json::Strictness,
    signature::SigningKey,
    transaction::{self, Parsed, build},
    vote::is_quorum,
};
use cairn_mesh::{Mesh, Peer};
use parking_lot::Mutex;
use tokio::{sync::watch, task::block_in_place};

use super::desired::DesiredMembers;
use crate::{api::NodeStatus, chain::shell::PeerReports, mempool::Mempool, query::Query};

/// The interval at which file and federation are compared.
const COMPARE_EVERY: Duration = Duration::from_secs(1);

/// A new validator that is fewer blocks behind has them within a second.
const LEVEL_WITHIN_BLOCKS: u64 = 100;

/// How many comparisons later a proposal that has not concluded does not hold up others any more.
const DECIDED_WITHIN: i32 = 20;

/// Votes and proposes for one member, as long as an era lasts.
pub(super) struct Elections {
    pub(super) desired: PathBuf,
    /// Whether it votes; otherwise it only proposes.
    pub(super) approves: bool,
    pub(super) me: Peer,
    pub(super) member: SigningKey,
    pub(super) query: Arc<Query>,
    pub(super) mempool: Arc<Mempool>,
    pub(super) mesh: Arc<Mesh>,
    pub(super) reports: Arc<PeerReports>,
    pub(super) status: watch::Receiver<NodeStatus>,
    pub(super) problem: ElectionProblem,
}

/// The members that run, as one validator sees them.
pub(crate) struct RunningMembers<'a> {
    pub(crate) voting: &'a [String],
    /// The consensus keys of connected peers that are no validators.
    pub(crate) joining: &'a BTreeMap<String, PublicKey>,
}

impl RunningMembers<'_> {
    /// Checks that the validators which vote now are a quorum after a change. A new one counts if it is
    /// connected and has the consensus key of the change, and one that moves if its new address
    /// answers. One that gets another consensus key does not count.
    ///
    /// # Errors
    /// A sentence that names the validators whose votes would be missing.
    pub(crate) fn check_quorum_after(
        &self,
        before: &[Validator],
        Member { validator: change, address }: &Member,
    ) -> Result<(), String> {
        let votes = |validator: &Validator| match before.iter().find(|it| it.name == validator.name)
        {
            // An election that changes neither keys nor power is about the address.
            Some(old) if old == change => false,
            Some(old) => {
                old.consensus_key == validator.consensus_key && self.voting.contains(&old.name)
            }
            None => self.joining.get(&validator.name) == Some(&validator.consensus_key),
        };
        let after = before.iter().filter(|it| it.name != change.name).chain([change]);
        let (voting, missing): (Vec<_>, Vec<_>) =
            after.filter(|it| it.power > 0).partition(|it| votes(it));
        let power = |validators: &[&Validator]| validators.iter().map(|it| it.power).sum::<u64>();
        let (sure, total) = (power(&voting), power(&voting) + power(&missing));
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
            _ if moves => format!("{address} has to answer, or the others have to run"),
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

/// Why the desired members cannot be reached, for the status. It outlives an era.
pub(super) type ElectionProblem = Arc<Mutex<Option<String>>>;

impl Elections {
    pub(super) async fn run(self) {
        let mut waited = 0;
        loop {
            tokio::time::sleep(COMPARE_EVERY).await;
            report(&self.problem, block_in_place(|| self.compare(&mut waited)).err());
        }
    }

    /// `waited` counts the comparisons since there is something to propose.
    fn compare(&self, waited: &mut i32) -> Result<(), String> {
        let record = Arc::clone(self.query.history().tip().record());
        let mut changes = DesiredMembers::read(&self.desired)?.changes(&record)?;
        let (mut is_open, mut withheld) = (false, Ok(()));
        for election in record.elections().iter().filter(|it| changes.contains(&it.change)) {
            is_open = true;
            if self.approves && self.is_here(&election.change, &record) {
                match self.check_quorum(&election.change, &record) {
                    Ok(()) => self.vote(election.id)?,
                    Err(why) => withheld = Err(why),
                }
            }
        }
        // A proposal ends an earlier one of the same member, with its votes.
        let own = self.member.public();
        let mut wanted = record.elections().iter().filter(|it| changes.contains(&it.change));
        let has_proposed = wanted.any(|it| it.proposer == own);
        changes.retain(|change| record.elections().iter().all(|it| it.change != *change));
        if changes.is_empty() || has_proposed {
            *waited = 0;
            return withheld;
        }
        // Validators that want the same wait for each other, so that one of them proposes it. Another
        // one proposes a second change while the first does not conclude.
        let turn = i32::from(self.me) + if is_open { DECIDED_WITHIN } else { 0 };
        *waited += 1;
        if *waited <= turn {
            return withheld;
        }
        // A refusal is found again by the next comparison, so it stays in the status.
        self.propose(&changes, &record)?;
        *waited = -DECIDED_WITHIN;
        Ok(())
    }

    /// Whether a new validator has connected and has the chain. Before that, the others would only lose
    /// margin.
    fn is_here(&self, change: &Member, record: &Federation) -> bool {
        let name = &change.validator.name;
        let Height(tip) = self.query.height();
        let is_level = |peer: Peer| {
            self.mesh.name(peer) == *name
                && self.reports.height_of(peer).is_some_and(|it| it.0 + LEVEL_WITHIN_BLOCKS >= tip)
        };
        record.members().any(|it| it.validator.name == *name)
            || self.mesh.connected().into_iter().any(is_level)
    }

    fn check_quorum(&self, change: &Member, record: &Federation) -> Result<(), String> {
        // Otherwise the last validator that has all blocks could leave.
        if let Some(why) = self.query.incomplete_because().filter(|_| change.validator.power == 0) {
            return Err(format!("votes to remove {} later: {why}", change.validator.name));
        }
        let status = self.status.borrow().clone();
        let running =
            RunningMembers { voting: &status.voting_validators, joining: &status.joining };
        running.check_quorum_after(record.set().validators(), change)
    }

    /// Proposes the first change that the rules allow.
    fn propose(&self, changes: &[Member], record: &Federation) -> Result<(), String> {
        let (voters, mut refused) = (record.set().validators(), None);
        let seed = hex::encode(cairn_base::clock::random::<8>());
        for change in changes {
            let election = build::validator_election(change, &seed, voters, &self.member);
            let election = parsed(election)?;
            match record.change(&election) {
                Ok(_) => {
                    let (validator, power) = (&change.validator.name, change.validator.power);
                    tracing::info!(target: "cairn_node::node", validator, power, election = %election.id(), "proposes a change of the validators");
                    submit(Arc::clone(election.bytes()), &self.mempool);
                    return Ok(());
                }
                Err(why) => {
                    refused.get_or_insert_with(|| format!("{}: {}", change.validator.name, why));
                }
            }
        }
        refused.map_or(Ok(()), Err)
    }

    /// Votes once: afterwards the votes are spent.
    fn vote(&self, id: TransactionId) -> Result<(), String> {
        let text = |error: &dyn std::fmt::Display| error.to_string();
        let election = self.query.transaction(&id).map_err(|error| text(&error))?.found;
        let Some(election) = election else { return Ok(()) };
        let election = transaction::parse(election, Strictness::Strict);
        let election = election.map_err(|error| text(&error))?;
        let Some(vote) = build::vote_of(&self.member, &election) else { return Ok(()) };
        let vote = parsed(Ok(vote))?;
        let checked = self.query.check([&vote]).map_err(|error| text(&error))?;
        if checked.iter().all(Result::is_ok) {
            tracing::info!(target: "cairn_node::node", election = %id, "votes for a change of the validators");
            submit(Arc::clone(vote.bytes()), &self.mempool);
        }
        Ok(())
    }
}

/// Submits a transaction of this validator. If the mempool is full, the next attempt may find room.
pub(super) fn submit(bytes: impl Into<Arc<[u8]>>, mempool: &Mempool) {
    let parsed = transaction::parse(bytes.into(), Strictness::Strict);
    let admitted = transaction::admit(vec![parsed.expect("this validator built it")]);
    let _ = mempool.submit_all(admitted.into_iter().flatten().map(Arc::new).collect(), None);
}

/// Sets the problem for the status, and logs it if it is new.
pub(super) fn report(known: &ElectionProblem, problem: Option<String>) {
    let mut known = known.lock();
    if let Some(why) = problem.as_ref().filter(|_| *known != problem) {
        tracing::warn!(target: "cairn_node::node", why, "a change of the federation cannot go on");
    }
    *known = problem;
}

fn parsed(built: Result<Vec<u8>, build::BuildError>) -> Result<Parsed, String> {
    let bytes = built.map_err(|error| error.to_string())?;
    transaction::parse(bytes.into(), Strictness::Strict).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_change_takes_the_quorum_from_those_that_vote() {
        let validator = |name: &str, key: u8, power| {
            let key = SigningKey::from_seed([key; 32]).public();
            Validator { name: name.to_owned(), consensus_key: key, member_key: key, power }
        };
        let before =
            [("a", 1), ("b", 2), ("c", 3), ("d", 4)].map(|(name, key)| validator(name, key, 1));
        #[rustfmt::skip]
        let table = [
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
