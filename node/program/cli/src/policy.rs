//! `cairn policy`: shows and elects who may create assets and classes.

use cairn_api_types::{VoteCount, address::address_of};
use cairn_base::exit::Failure;
use cairn_client::api::{PolicyFields, PolicyVotes};
use cairn_ledger::policy::Policy;
use clap::{ArgGroup, Args, Subcommand, ValueEnum};
use serde_json::json;

use crate::{
    console::print::Printed,
    context::{
        Context,
        client::{Client, failure, repeatable_failure},
        known_keys::{self, TypedKey},
        ledgers::Ledgers,
        names,
        profile::{Connection, Signer},
    },
};

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Show the policy in force, and the votes for the next one
    Show {
        #[command(flatten)]
        connection: Connection,
    },
    /// Vote for a policy, with the member key of a validator
    Vote(Vote),
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("change").required(true).multiple(true)), group(ArgGroup::new("makers")))]
pub(super) struct Vote {
    /// Which new assets are allowed
    #[arg(long, value_enum, ignore_case = true, group = "change")]
    assets: Option<NewAssets>,
    /// A key that may make new classes; repeat it for each, because your list replaces the present list
    #[arg(long, value_name = "KEY", value_parser = TypedKey::parse, value_delimiter = ',', groups = ["change", "makers"])]
    class_maker: Vec<TypedKey>,
    /// Let every key make new classes
    #[arg(long, groups = ["change", "makers"])]
    anybody_makes_classes: bool,
    /// Let no key make new classes
    #[arg(long, groups = ["change", "makers"])]
    nobody_makes_classes: bool,
    #[command(flatten)]
    signer: Signer,
    /// Print the signed vote instead of sending it; cairn tx send sends it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum NewAssets {
    /// With or without a class
    Any,
    /// Only assets that have a class
    ClassesOnly,
}

impl Vote {
    /// A policy with the changes of the flags, and the same number.
    fn applied_to(&self, policy: &Policy) -> Policy {
        let mut keys = Vec::from_iter(self.class_maker.iter().map(|it| it.key));
        keys.sort_unstable();
        keys.dedup();
        let class_makers = if self.anybody_makes_classes {
            None
        } else if self.nobody_makes_classes || !keys.is_empty() {
            Some(keys)
        } else {
            policy.class_makers.clone()
        };
        let classes_only =
            self.assets.map_or(policy.classes_only, |it| it == NewAssets::ClassesOnly);
        Policy { number: policy.number, classes_only, class_makers }
    }
}

pub(super) fn run(command: &Command, context: &Context) -> Result<Printed, Failure> {
    match command {
        Command::Show { connection } => show(&Ledgers::reading(connection, context)?.first()?),
        Command::Vote(arguments) => vote(arguments, context),
    }
}

fn show(client: &Client) -> Result<Printed, Failure> {
    let current = client.library().policy().map_err(failure)?;
    // Only the proposals need the search index.
    let proposals: Result<Vec<_>, _> = client.library().policy_proposals().items().collect();
    let proposals =
        proposals.map_err(|error| note!("the open votes cannot be read: {}", failure(error))).ok();
    let mut json = json!(current);
    json["proposals"] = json!(proposals);
    let mut text = in_force(&current.policy.into()).table;
    for votes in proposals.iter().flatten() {
        text += &format!("\n{}", proposed(votes).table);
    }
    Ok(Printed { table: text, json: Some(json.into()) })
}

fn vote(arguments: &Vote, context: &Context) -> Result<Printed, Failure> {
    let key = context.profile.member_key(&arguments.signer)?;
    let ledgers = Ledgers::open(&arguments.connection, context)?;
    let client = ledgers.first()?;
    let client = client.library();
    let chain = client.writable_chain().map_err(failure)?;
    // The vote builds on the policy in force, which a validator that is behind does not know.
    client.current_height().map_err(|error| failure(error).advise("no vote was sent"))?;
    let before = Policy::from(client.policy().map_err(failure)?.policy);
    let policy = arguments.applied_to(&before);
    if policy == before {
        note!("this policy is in force already, and needs no vote");
        return Ok(if arguments.dry_run { Printed::nothing() } else { in_force(&policy) });
    }
    let known = Vec::from_iter(before.class_makers.iter().flatten().copied().chain([key.public()]));
    known_keys::check(arguments.class_maker.iter().copied(), &known, &ledgers, context)?;
    let policy = Policy { number: before.number.saturating_add(1), ..policy };
    if arguments.dry_run {
        client.member_name(key.public()).map_err(failure)?;
        note!("{}", proposed(&client.policy_votes(&policy).map_err(failure)?).table.trim_end());
        let vote = key.sign_with(|key| policy.vote(chain, key))?.map_err(Failure::general)?;
        return Ok(Printed { table: format!("{}\n", String::from_utf8_lossy(&vote)), json: None });
    }
    let open = key.sign_with(|key| {
        client.vote_for_policy(policy.classes_only, policy.class_makers.as_deref(), key)
    })?;
    Ok(open
        .map_err(repeatable_failure)?
        .map_or_else(|| in_force(&policy), |votes| proposed(&votes)))
}

fn in_force(policy: &Policy) -> Printed {
    let state = if policy.number == 0 { "in force, because none was elected" } else { "in force" };
    let json = json!({ "policy": PolicyFields::from(policy.clone()), "in_force": true });
    Printed::fields(&fields(policy, state), json)
}

fn proposed(votes: &PolicyVotes) -> Printed {
    let PolicyVotes { voters, power, needed_power, .. } = votes;
    let policy = Policy::from(votes.policy.clone());
    let names = VoteCount::of(voters).voted();
    let names = if names.is_empty() { String::new() } else { format!(": {}", names.join(", ")) };
    let mut fields = fields(&policy, "proposed, and not in force");
    fields.push(("votes", format!("{power} of {needed_power} needed{names}")));
    fields
        .push((if power < needed_power { "to agree" } else { "to finish" }, command_line(&policy)));
    let mut json = json!(votes);
    json["in_force"] = false.into();
    Printed::fields(&fields, json)
}

fn fields(policy: &Policy, state: &str) -> Vec<(&'static str, String)> {
    let assets = if policy.classes_only { "only of a class" } else { "with or without a class" };
    let makers = match policy.class_makers.as_deref() {
        None => "anybody".to_owned(),
        Some([]) => "nobody".to_owned(),
        Some(keys) => keys.iter().map(names::shown).collect::<Vec<_>>().join(", "),
    };
    vec![
        ("policy", format!("{}, {state}", policy.number)),
        ("new assets", assets.to_owned()),
        ("class makers", makers),
    ]
}

/// The command with which a member votes for a policy.
fn command_line(policy: &Policy) -> String {
    let assets = if policy.classes_only { "classes-only" } else { "any" };
    let makers = match policy.class_makers.as_deref() {
        None => " --anybody-makes-classes".to_owned(),
        Some([]) => " --nobody-makes-classes".to_owned(),
        Some(keys) => {
            keys.iter().map(|key| format!(" --class-maker {}", address_of(key))).collect()
        }
    };
    format!("cairn policy vote --assets {assets}{makers} --key member.key")
}
