//! `cairn federation`: shows the validators of a chain, and changes them by elections.

mod elect;
mod machines;
mod recover;

use std::collections::BTreeMap;

use cairn_base::exit::Failure;
use cairn_client::{Height, api};
use cairn_keys::member::MemberKey;
use cairn_ledger::{
    federation::Member,
    genesis::Validator,
    ids::{ChainId, PublicKey, TransactionId},
    protocol::Protocol,
    upgrade::approval_on,
};
use cairn_tables::json::Json;
use clap::{Args, Subcommand};

use self::elect::Fields;
use crate::{
    asset::{Sending, send},
    console::{
        pasted::pasted,
        print::{Printed, table},
    },
    context::{
        Context,
        client::{Client, failure},
        profile::{Connection, Signer},
    },
    dev::genesis::protocol_number,
};

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Start founding a federation whose members run their validators on their own machines
    Init(machines::Init),
    /// Add your validator to the founding file, and configure it once the file has all members
    Join(machines::Join),
    /// Show the validators with their keys and voting power
    Members {
        /// Show the validators that vote on this block [default: the next block]
        #[arg(long, value_name = "HEIGHT")]
        at_height: Option<u64>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Show open elections and the votes for them
    Elections {
        #[command(flatten)]
        connection: Connection,
    },
    /// Propose to add, change or remove a validator, and vote for it
    #[command(subcommand)]
    Propose(Propose),
    /// Show what an election changes, and vote for it
    Approve {
        /// Id of the election
        #[arg(value_parser = pasted::<TransactionId>)]
        election: TransactionId,
        #[command(flatten)]
        member: Signing,
    },
    /// Vote to upgrade the chain to a later protocol
    Upgrade {
        /// The protocol to approve; this also approves all earlier ones
        #[arg(long, default_value_t = Protocol::DEFAULT.number(), value_parser = protocol_number())]
        protocol: u16,
        #[command(flatten)]
        member: Signing,
    },
    /// Continue a chain that has no quorum because too many validators have lost their consensus keys
    Recover(recover::Recover),
}

#[derive(Debug, Subcommand)]
pub(super) enum Propose {
    /// Add a validator, or change the keys or the address of one
    Add {
        /// Name of the validator
        name: String,
        #[command(flatten)]
        fields: Fields,
        #[command(flatten)]
        member: Signing,
    },
    /// Change the voting power of a validator
    Power {
        /// Name of the validator
        name: String,
        /// Its new voting power
        #[arg(value_parser = clap::value_parser!(u64).range(1..))]
        power: u64,
        #[command(flatten)]
        member: Signing,
    },
    /// Remove a validator
    Remove {
        /// Name of the validator
        name: String,
        #[command(flatten)]
        member: Signing,
    },
}

/// Who signs, and where it is sent.
#[derive(Debug, Args)]
pub(super) struct Signing {
    /// `--key` is the member key of a validator.
    #[command(flatten)]
    signer: Signer,
    /// Cast the deciding vote even if the running validators would be too few for a quorum after the change
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    sending: Sending,
    #[command(flatten)]
    connection: Connection,
}

impl Signing {
    fn keys(&self, context: &Context) -> Result<Vec<MemberKey>, Failure> {
        context.profile.keys(&self.signer)?.iter().map(|file| MemberKey::read(file)).collect()
    }
}

/// The validators of a block, as the ledger's rules take them.
struct Validators {
    height: Height,
    total_power: u64,
    quorum: u64,
    validators: Vec<Validator>,
    addresses: BTreeMap<String, String>,
}

/// What a validator reports about its chain.
struct ChainFields {
    chain_id: ChainId,
    rules: Protocol,
    voting_validators: Vec<String>,
    joining: BTreeMap<String, PublicKey>,
}

impl Validators {
    fn member(&self, name: &str) -> Option<Member> {
        let validator = self.validators.iter().find(|it| it.name == name)?.clone();
        Some(Member { validator, address: self.addresses.get(name).cloned().unwrap_or_default() })
    }
}

pub(super) fn run(command: Command, context: &Context) -> Result<Printed, Failure> {
    match command {
        Command::Init(arguments) => machines::init(&arguments),
        Command::Join(arguments) => machines::join(&arguments),
        Command::Members { at_height, connection } => {
            members(&Client::new(&connection, context)?, at_height)
        }
        Command::Elections { connection } => elect::list(&Client::new(&connection, context)?),
        Command::Propose(Propose::Add { name, fields, member }) => {
            elect::propose(&name, fields, &member, context)
        }
        Command::Propose(Propose::Power { name, power, member }) => {
            elect::propose_power(&name, power, &member, context)
        }
        Command::Propose(Propose::Remove { name, member }) => {
            elect::propose_power(&name, 0, &member, context)
        }
        Command::Upgrade { protocol, member } => upgrade(Protocol::of(protocol), &member, context),
        Command::Recover(command) => recover::run(&command, context),
        Command::Approve { election, member } => elect::approve(election, &member, context),
    }
}

fn validators(client: &Client, height: Option<u64>) -> Result<(Validators, Json), Failure> {
    let query = height.map_or(String::new(), |height| format!("?height={height}"));
    let answer = client.get(&format!("/api/v2/validators{query}"))?;
    let api::Validators { height, total_power, quorum, validators, addresses } = answer.typed()?;
    let validators = validators.into_iter().map(Validator::from).collect();
    Ok((Validators { height, total_power, quorum, validators, addresses }, answer.json()?))
}

fn members(client: &Client, height: Option<u64>) -> Result<Printed, Failure> {
    let (Validators { height, total_power, quorum, validators, addresses }, json) =
        validators(client, height)?;
    let mut rows = vec![
        ["name", "power", "consensus key", "member key", "address"].map(str::to_owned).to_vec(),
    ];
    rows.extend(validators.into_iter().map(|it| {
        let address = addresses.get(&it.name).map_or("-", String::as_str).to_owned();
        let keys = [it.consensus_key, it.member_key].map(|key| key.to_string());
        [it.name, it.power.to_string()].into_iter().chain(keys).chain([address]).collect()
    }));
    let table =
        format!("{}\nBlock {height} needs {quorum} of {total_power} voting power.\n", table(&rows));
    Ok(Printed { table, json: Some(json) })
}

fn chain(client: &Client) -> Result<ChainFields, Failure> {
    let status = client.library().status().map_err(failure)?;
    let chain_id = status.chain_id.parse().map_err(Failure::general)?;
    let rules = status.rules();
    let api::Status { voting_validators, joining, .. } = status;
    Ok(ChainFields { chain_id, rules, voting_validators, joining })
}

/// Sends a member's approval of each protocol up to `to`. Its validator does the rest.
fn upgrade(to: Protocol, member: &Signing, context: &Context) -> Result<Printed, Failure> {
    let client = Client::new(&member.connection, context)?;
    let chain = chain(&client)?;
    let protocol = chain.rules;
    let later = std::iter::successors(protocol.next(), |it| it.next());
    let steps: Vec<_> = later.take_while(|it| to.includes(*it)).collect();
    let Some((last, earlier)) = steps.split_last() else {
        let newest =
            if protocol.next().is_none() { " This program knows no later one." } else { "" };
        return Ok(Printed {
            table: format!("The chain has protocol {protocol}.{newest}\n"),
            json: Some(serde_json::json!({ "protocol": protocol.number() }).into()),
        });
    };
    let [key] = &member.keys(context)?[..] else {
        return Err(Failure::general("one member approves at a time: give one --key"));
    };
    if validators(&client, None)?.0.validators.iter().all(|it| it.member_key != key.public()) {
        let key = key.public();
        return Err(Failure::general(format!("{key} is not the member key of a validator")));
    }
    let approve = |next: &Protocol| {
        let approval =
            key.sign_with(|key| approval_on(protocol, chain.chain_id, next.number(), key))?;
        send(&client, &approval, &member.sending)
    };
    let earlier = earlier.iter().map(|next| Ok(approve(next)?.table));
    let earlier = earlier.collect::<Result<String, Failure>>()?;
    let mut printed = approve(last)?;
    if member.sending.is_dry_run() {
        printed.table.insert_str(0, &earlier);
    } else {
        printed.table += &format!(
            "\nThis member approves protocol {last}. Until the chain has it, `cairn status` of its validator says what is missing; then this command says so.\n"
        );
    }
    Ok(printed)
}
