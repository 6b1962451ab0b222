//! `cairn observer init`: makes the directory of an observer.

use std::path::PathBuf;

use cairn_base::exit::{ExitCode, Failure};
use cairn_client::api::Validators;
use cairn_ledger::{ids::ChainId, trust::Trust};
use cairn_server::{ObserverSetup, ObserverSetupReport};
use clap::Args;
use serde_json::json;

use crate::{
    console::{pasted::pasted, print::Printed},
    context::{Context, client::Client, profile::Connection},
    first_access, trust,
};

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Directory for key, genesis, configuration and data
    directory: PathBuf,
    /// Name of the observer [default: that of the directory]
    #[arg(long, value_parser = super::name)]
    name: Option<String>,
    /// Genesis or trust file that a member gave you [default: the genesis at --url]
    #[arg(long, visible_alias = "trust", value_name = "FILE")]
    genesis: Option<PathBuf>,
    /// Id that the chain must have
    #[arg(long, value_name = "ID", value_parser = pasted::<ChainId>)]
    chain_id: Option<ChainId>,
    /// Address at which a validator serves other nodes [default: the port beside the API in --url, and the
    /// addresses on the chain]
    #[arg(long, value_name = "[NAME=]HOST[:PORT]", value_delimiter = ',')]
    peer: Vec<String>,
    /// Port of the observer's API; the next two ports are for streams and administration
    #[arg(long, default_value_t = 9974, value_parser = clap::value_parser!(u16).range(1..=65533))]
    base_port: u16,
    /// Serve other machines; give the host name under which they reach the observer. The command then makes a
    /// certificate, a first API key and a profile [default: only this machine, without a key]
    #[arg(long, value_name = "HOST", value_delimiter = ',', value_parser = first_access::host)]
    host: Vec<String>,
    #[command(flatten)]
    connection: Connection,
}

pub(super) fn run(arguments: &Arguments, context: &Context) -> Result<Printed, Failure> {
    let Arguments { directory, genesis, chain_id, peer, base_port, host, .. } = arguments;
    let client = Client::new(&arguments.connection, context)?;
    let trust = match genesis {
        Some(file) => trust::read(file)?.0,
        // Recoveries are not taken on one validator's word.
        None => Trust::of(trust::fetch(&client, None)?.genesis().clone()),
    };
    let chain = trust.genesis().chain();
    if let Some(wanted) = chain_id.filter(|wanted| *wanted != chain) {
        let why = format!("the genesis is of chain {chain}, and --chain-id is {wanted}");
        return Err(Failure::new(ExitCode::Genesis, why));
    }
    let named = |(at, text): (u32, &String)| {
        let unnamed = format!("peer-{at}");
        let (name, address) = text.split_once('=').unwrap_or((&unnamed, text));
        let port = if address.contains(':') { "" } else { ":9987" };
        (name.trim().to_lowercase(), format!("{}{port}", address.trim()))
    };
    let peers =
        if peer.is_empty() { peers_of(&client)? } else { (1..).zip(peer).map(named).collect() };
    let name =
        arguments.name.clone().or_else(|| super::name(directory.file_name()?.to_str()?).ok());
    let name = name.unwrap_or_else(|| "observer".to_owned());
    let api_section = (!host.is_empty()).then_some(first_access::API_SECTION);
    let setup =
        ObserverSetup { name: name.clone(), trust, peers, base_port: *base_port, api_section };
    let ObserverSetupReport { config, key, is_admitted, unreachable } =
        setup.write(directory, peer.is_empty())?;
    if !host.is_empty() {
        first_access::write_for_node(directory, host, *base_port)?;
    }
    for why in unreachable {
        note!("no answer from {why}");
    }
    if genesis.is_none() && chain_id.is_none() {
        note!("the genesis is from one validator: compare the chain id with another member");
    }
    let api = match host.first() {
        Some(host) => first_access::url(host, *base_port),
        None => format!("http://127.0.0.1:{base_port}"),
    };
    let json = json!({ "name": name, "public_key": key, "chain_id": chain, "config": config, "api": api, "admitted": is_admitted });
    let mut rows =
        vec![("chain id", chain.to_string()), ("public key", key.to_string()), ("API", api)];
    if !host.is_empty() {
        rows.push(("profile", directory.join(first_access::PROFILE_FILE).display().to_string()));
    }
    if !is_admitted {
        rows.push(("a member runs", format!("cairn observer admit {name} {key} --key member.key")));
    }
    rows.push(("you run", format!("cairn node --config {}", config.display())));
    Ok(Printed::fields(&rows, json))
}

/// The addresses on the chain, and the usual mesh port of the validator that answers.
fn peers_of(client: &Client) -> Result<Vec<(String, String)>, Failure> {
    let answer = client.get("/api/v2/status")?;
    let status: cairn_client::api::Status = answer.typed()?;
    if !status.rules().has_observers() {
        let has = status.rules();
        return Err(Failure::general(format!(
            "observers need protocol 3, and the chain has {has}: `cairn federation upgrade` approves it"
        )));
    }
    if let Some(observer) = status.observer {
        let known = observer.sources.into_iter().filter(|it| it.why.is_none());
        return Ok(known.map(|it| (it.name, it.address)).collect());
    }
    let mut peers = client.get("/api/v2/validators")?.typed::<Validators>()?.addresses;
    peers.entry(status.validator).or_insert_with(|| usual_mesh_address(answer.url.as_str()));
    Ok(peers.into_iter().collect())
}

/// The mesh listens three ports above the API, unless a proxy stands before that.
fn usual_mesh_address(url: &str) -> String {
    let authority = url.split('/').nth(2).unwrap_or(url);
    let split = authority.rsplit_once(':').and_then(|it| Some((it.0, it.1.parse::<u32>().ok()?)));
    let (host, port) = split.unwrap_or((authority, 0));
    format!("{host}:{}", if port < 1024 { 9987 } else { port + 3 })
}
