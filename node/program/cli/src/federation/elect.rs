//! `cairn federation elections`, `propose` and `approve`.

use std::time::Duration;

use cairn_base::{
    clock::Stopwatch,
    exit::{ExitCode, Failure},
};
use cairn_client::{
    ErrorCode,
    api::{ElectionFields, Elections},
};
use cairn_keys::member::MemberKey;
use cairn_ledger::{
    federation::{Difference, Member},
    genesis::Validator,
    ids::{PublicKey, TransactionId},
    json::Strictness,
    transaction::{self, Parsed, build, claimed_id},
};
use cairn_server::{RunningMembers, power_advice};
use cairn_tables::json::Json;
use clap::Args;
use serde_json::json;

use super::{ChainFields, Signing, Validators, chain, validators};
use crate::{
    asset::{send, send_advising},
    console::{
        pasted::pasted_key,
        print::{Printed, table},
    },
    context::{Context, client::Client},
    observer::note_outliving,
};

/// How long after a start or a change a validator may take to learn which others vote.
const VOTING_WITHIN: Duration = Duration::from_secs(15);

// The fields that a proposal names.
#[derive(Debug, Default, Args)]
#[group(required = true, multiple = true)]
pub(crate) struct Fields {
    /// Public key with which the validator votes on blocks
    #[arg(long, value_name = "KEY", value_parser = pasted_key)]
    consensus_key: Option<PublicKey>,
    /// Public key with which the validator connects to others and votes in elections
    #[arg(long, value_name = "KEY", value_parser = pasted_key)]
    member_key: Option<PublicKey>,
    /// Address at which the other validators reach it
    #[arg(long, value_name = "HOST[:PORT]", value_parser = cairn_founding::with_port)]
    address: Option<String>,
    /// Voting power [default: 1 for a new validator]
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    power: Option<u64>,
}

impl Fields {
    /// The validator as it will be.
    fn member(self, name: &str, before: Option<&Member>) -> Result<Member, Failure> {
        let missing = |flag| {
            Failure::new(ExitCode::Usage, format!("{name} is a new validator, and needs {flag}"))
        };
        let old = before.map(|it| &it.validator);
        let consensus_key = self.consensus_key.or(old.map(|it| it.consensus_key));
        let member_key = self.member_key.or(old.map(|it| it.member_key));
        let validator = Validator {
            name: name.to_owned(),
            consensus_key: consensus_key.ok_or_else(|| missing("--consensus-key"))?,
            member_key: member_key.ok_or_else(|| missing("--member-key"))?,
            power: self.power.or(old.map(|it| it.power)).unwrap_or(1),
        };
        let address = self.address.or_else(|| before.map(|it| it.address.clone()));
        Ok(Member { validator, address: address.ok_or_else(|| missing("--address"))? })
    }
}

/// The validator as an election would make it.
fn change_of(election: &ElectionFields) -> Member {
    Member { validator: election.validator.clone().into(), address: election.address.clone() }
}

fn proposes(election: &ElectionFields, change: &Member) -> bool {
    // A removal may name an earlier key.
    let removes = |it: &Validator| it.power == 0 && it.name == change.validator.name;
    let proposed = change_of(election);
    proposed == *change || removes(&proposed.validator) && removes(&change.validator)
}

pub(super) fn list(client: &Client) -> Result<Printed, Failure> {
    let (Elections { quorum, elections, .. }, answer) = open_elections(client)?;
    if elections.is_empty() {
        return Ok(Printed { table: "No election is open.\n".to_owned(), json: Some(answer) });
    }
    let mut hints = String::new();
    for (at, later) in elections.iter().enumerate() {
        if let Some(equal) = elections[..at].iter().find(|it| proposes(it, &change_of(later))) {
            let equal = equal.id;
            let later = later.id;
            hints += &format!(
                "\nElections {equal} and {later} propose the same: approve either, and the vote counts for both.\n"
            );
        }
    }
    let head =
        ["election", "validator", "power", "votes", "consensus key", "member key", "address"];
    let mut rows = vec![head.map(str::to_owned).to_vec()];
    rows.extend(elections.into_iter().map(
        |ElectionFields { id, validator, address, votes, .. }| {
            let Validator { name, consensus_key, member_key, power } = validator.into();
            let votes = format!("{votes} of {quorum} needed");
            let keys = [consensus_key, member_key].map(|key| key.to_string());
            let first = [id.to_string(), name, power.to_string(), votes];
            first.into_iter().chain(keys).chain([or_dash(&address)]).collect()
        },
    ));
    Ok(Printed { table: table(&rows) + &hints, json: Some(answer) })
}

/// Proposes another power for a validator that exists; 0 removes it.
pub(super) fn propose_power(
    name: &str,
    power: u64,
    member: &Signing,
    context: &Context,
) -> Result<Printed, Failure> {
    let known = validators(&Client::new(&member.connection, context)?, None)?.0;
    if known.member(name).is_none() {
        let names: Vec<_> = known.validators.iter().map(|it| it.name.as_str()).collect();
        let names = names.join(", ");
        return Err(Failure::general(format!("no validator is named {name}: there are {names}")));
    }
    propose(name, Fields { power: Some(power), ..Fields::default() }, member, context)
}

/// Sends an election and the proposer's vote for it.
pub(super) fn propose(
    name: &str,
    fields: Fields,
    member: &Signing,
    context: &Context,
) -> Result<Printed, Failure> {
    let client = Client::new(&member.connection, context)?;
    let chain = chain(&client)?;
    if !chain.rules.changes_validators() {
        return Err(Failure::general(
            "validators do not change in protocol 1: upgrade the chain with `cairn federation upgrade`",
        ));
    }
    let known = validators(&client, None)?.0;
    let before = known.member(name);
    let address = fields.address.clone().unwrap_or_default();
    let change = fields.member(name, before.as_ref())?;
    if before.as_ref() == Some(&change) {
        let power = change.validator.power;
        return Err(Failure::general(format!(
            "{name} has the voting power {power} already, and the proposal changes nothing else"
        )));
    }
    if before.is_some_and(|it| it.validator.member_key != change.validator.member_key) {
        note!("{name} is a validator: this election replaces its keys");
    }
    let [key] = &member.keys(context)?[..] else {
        return Err(Failure::general("one member proposes an election: give one --key"));
    };
    // Elections with the same change need different ids.
    let seed = hex::encode(cairn_base::clock::random::<8>());
    let named = Member { address, ..change.clone() };
    let voters = &known.validators[..];
    let bytes =
        key.sign_with(|key| build::propose_change(&named, &seed, chain.chain_id, voters, key))?;
    let bytes = bytes.map_err(Failure::general)?;
    let open = open_elections(&client)?.0.elections;
    if let Some(own) = open.iter().find(|it| it.proposer == key.public() && change_of(it) == change)
    {
        note!("this member has proposed that already");
        return Voter { client: &client, key, member }.vote(&client.transaction(&own.id)?, &change);
    }
    let proposed = send_advising(&client, &bytes, &member.sending, |code| {
        (*code == ErrorCode::ElectionPower).then(|| power_advice(chain.rules, known.total_power))
    })?;
    if member.sending.is_dry_run() {
        note_equal(open.iter().filter(|it| proposes(it, &change)));
        note_outliving(&client, &change.validator);
        note!("{}", describe(&change, &known).0.trim_end());
        return Ok(proposed);
    }
    for earlier in open {
        let id = earlier.id;
        let about = &earlier.validator.name;
        if earlier.proposer == key.public() {
            note!("a member has one open election: this ends {id}, which is about {about}");
        }
    }
    let election =
        transaction::parse(bytes.into(), Strictness::Strict).map_err(Failure::general)?;
    Voter { client: &client, key, member }.vote(&election, &change)
}

pub(super) fn approve(
    id: TransactionId,
    member: &Signing,
    context: &Context,
) -> Result<Printed, Failure> {
    let client = Client::new(&member.connection, context)?;
    let election = client.transaction(&id)?;
    let Some(open) = open_elections(&client)?.0.elections.into_iter().find(|it| it.id == id) else {
        return ended(&client, &election);
    };
    let [key] = &member.keys(context)?[..] else {
        return Err(Failure::general("one member votes at a time: give one --key"));
    };
    Voter { client: &client, key, member }.vote(&election, &change_of(&open))
}

/// A member that votes on the validators. This is no [`cairn_client::ballot::Ballot`]: as in BigchainDB, a vote spends an
/// output of the election, and the rules conclude the election without a declaration.
struct Voter<'a> {
    client: &'a Client,
    key: &'a MemberKey,
    member: &'a Signing,
}

impl Voter<'_> {
    /// Votes for an election that proposes this change, and for all equal ones.
    fn vote(&self, election: &Parsed, change: &Member) -> Result<Printed, Failure> {
        let Self { client, key, member } = self;
        let id = election.id();
        let Some(vote) = key.sign_with(|key| build::vote_of(key, election))? else {
            return Err(Failure::general(format!(
                "{} has no vote in election {id}: --key names the member key of a validator",
                key.public()
            )));
        };
        let known = validators(client, None)?.0;
        let (described, differences) = describe(change, &known);
        note_outliving(client, &change.validator);
        // A vote that is repeated changes nothing.
        let has_voted = || claimed_id(&vote).is_some_and(|vote| client.transaction(&vote).is_ok());
        let counts_by_change = chain(client)?.rules.counts_votes_by_change();
        let open = self.open_for(change)?;
        note_equal(open.iter().filter(|it| it.id != id));
        if !member.force && (!has_voted() || !counts_by_change && open.len() > 1) {
            let votes = open.iter().map(|it| it.votes).max().unwrap_or(0);
            self.check_last_vote(votes, change, &known).map_err(|why| Failure {
                message: format!("election {id}: {}", why.message),
                ..why
            })?;
        }
        let mut printed = send(client, &vote, &member.sending)?;
        if member.sending.is_dry_run() {
            note!("{}", described.trim_end());
            return Ok(printed);
        }
        if !counts_by_change {
            for equal in self.open_for(change)?.iter().filter(|it| it.id != id) {
                let equal = client.transaction(&equal.id)?;
                if let Some(vote) = key.sign_with(|key| build::vote_of(key, &equal))? {
                    send(client, &vote, &member.sending)?;
                }
            }
        }
        let is_committed = printed.json.as_ref().is_some_and(|it| it["outcome"] == "committed");
        // The vote is sent, whether or not its effect can be read.
        let state = match self.open_for(change).map(|open| open.iter().map(|it| it.votes).max()) {
            Ok(Some(votes)) => {
                format!("\nIt has {votes} of the {} votes that it needs.\n", known.quorum)
            }
            Ok(None) if is_committed => {
                ended(client, election)?;
                format!("\nThe change is in force.\n{}", checkpoint_advice(change, &known))
            }
            Ok(None) | Err(_) => String::new(),
        };
        printed.table = format!("election   {id}\n{}\n{described}{state}", printed.table);
        if let Some(json) = &mut printed.json {
            json.set("election", Json::String(id.to_string()));
            json.set("change", differences);
        }
        Ok(printed)
    }

    fn open_for(&self, change: &Member) -> Result<Vec<ElectionFields>, Failure> {
        let mut open = open_elections(self.client)?.0.elections;
        open.retain(|it| proposes(it, change));
        Ok(open)
    }

    /// Fails if this member's vote would conclude an election with these votes, and stop the chain.
    fn check_last_vote(
        &self,
        votes: u64,
        change: &Member,
        known: &Validators,
    ) -> Result<(), Failure> {
        let own = known.validators.iter().find(|it| it.member_key == self.key.public());
        if votes + own.map_or(0, |it| it.power) < known.quorum {
            return Ok(());
        }
        let waited = Stopwatch::start();
        loop {
            let ChainFields { voting_validators, joining, .. } = chain(self.client)?;
            let running = RunningMembers { voting: &voting_validators, joining: &joining };
            let Err(why) = running.check_quorum_after(&known.validators, change) else {
                return Ok(());
            };
            if waited.elapsed() > VOTING_WITHIN {
                return Err(Failure::general(format!("{why}, or vote with --force")));
            }
            std::thread::sleep(Duration::from_millis(200));
        }
    }
}

/// What verifiers must do after a change of the validators that were `known`. An address concerns none.
fn checkpoint_advice(change: &Member, known: &Validators) -> &'static str {
    if known.validators.contains(&change.validator) {
        return "";
    }
    "Verifiers and sinks need a new checkpoint: until they set one with `cairn trust checkpoint`, a quorum of \
     the earlier validators can forge receipts and certified reads for them.\n"
}

/// Names the other elections that propose the change for which a member votes.
fn note_equal<'a>(elections: impl Iterator<Item = &'a ElectionFields>) {
    for ElectionFields { id, .. } in elections {
        note!("election {id} proposes the same: this vote counts for both");
    }
}

/// The fields that a change concerns with their values before and after it, as a table and as JSON.
fn describe(change: &Member, known: &Validators) -> (String, serde_json::Value) {
    let name = &change.validator.name;
    let before = known.member(name);
    let verb = match (&before, change.validator.power) {
        (None, _) => "add",
        (Some(_), 0) => "remove",
        (Some(_), _) => "change",
    };
    let mut rows = vec![vec![format!("{verb} {name}"), "before".to_owned(), "after".to_owned()]];
    let mut json = json!({ "validator": name, "before": {}, "after": {} });
    for Difference { field, before, after } in change.differences(before.as_ref()) {
        for (side, text) in [("before", &before), ("after", &after)] {
            json[side][field] = match text.parse::<u64>() {
                Ok(power) if field == "power" => power.into(),
                _ => Some(text.as_str()).filter(|it| !it.is_empty()).into(),
            };
        }
        rows.push(vec![field.replace('_', " "), or_dash(&before), or_dash(&after)]);
    }
    (table(&rows), json)
}

fn or_dash(text: &str) -> String {
    if text.is_empty() { "-" } else { text }.to_owned()
}

fn open_elections(client: &Client) -> Result<(Elections, Json), Failure> {
    let answer = client.get("/api/v2/elections")?;
    Ok((answer.typed()?, answer.json()?))
}

/// The answer for an election that is not open: success only if its change is in force.
fn ended(client: &Client, election: &Parsed) -> Result<Printed, Failure> {
    let id = election.id();
    let failed = |why: &str| {
        Failure::general(format!("{id} {why}: `cairn federation elections` lists the open ones"))
    };
    let proposal = election.proposal().map_err(|_| failed("is not an election"))?;
    let Validators { validators: known, addresses, .. } = validators(client, None)?.0;
    let known = known.iter().find(|it| match &proposal.name {
        Some(name) if proposal.power == 0 => it.name == *name,
        _ => it.consensus_key == proposal.consensus_key,
    });
    let is_in_force = known.map_or(proposal.power == 0, |known| {
        let address = proposal.address.as_ref().filter(|it| !it.is_empty());
        known.power == proposal.power
            && proposal.member_key.is_none_or(|key| key == known.member_key)
            && address.is_none_or(|address| addresses.get(&known.name) == Some(address))
    });
    if !is_in_force {
        return Err(failed("is an election that has ended, and its change is not in force"));
    }
    let table = format!("Election {id} has ended, and needs no more votes.\n");
    Ok(Printed { table, json: Some(json!({ "election": id, "ended": true }).into()) })
}

#[cfg(test)]
mod tests {
    use cairn_ledger::ids::Height;

    use super::*;

    #[test]
    fn every_change_but_that_of_an_address_asks_for_a_new_checkpoint() {
        let validator = |name: &str, power: u64| Validator {
            name: name.to_owned(),
            consensus_key: PublicKey([1; 32]),
            member_key: PublicKey([2; 32]),
            power,
        };
        let known = Validators {
            height: Height(1),
            total_power: 1,
            quorum: 1,
            validators: vec![validator("alice", 1)],
            addresses: Default::default(),
        };
        for (name, power, asks) in [("bob", 1, true), ("alice", 2, true), ("alice", 1, false)] {
            let change = Member { validator: validator(name, power), address: "new:1".to_owned() };
            let advice = checkpoint_advice(&change, &known);
            assert_eq!(advice.contains("cairn trust checkpoint"), asks, "{name} with {power}");
        }
    }
}
