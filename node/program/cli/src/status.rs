//! `cairn status`: shows height and readiness of validators.

use std::{thread::sleep, time::Duration};

use cairn_api_types::{NodeStatus, SinkStatus, Status, attention::Attention};
use cairn_base::{
    clock::Stopwatch,
    exit::{ExitCode, Failure},
};
use cairn_client::ErrorCode;
use cairn_ledger::planted;
use cairn_tables::json::Json;
use clap::Args;
use serde_json::{Value, json};

use crate::{
    admin_port::AdminPort,
    console::print::{Printed, Row, Rows, cell},
    context::{
        Context,
        client::Client,
        profile::{Connection, DEFAULT_URL, Settings},
    },
    top::Admin,
};

/// Show height and readiness of validators; exit code 1 if one is not ready or has no quorum, 3 if one needs a person.
#[derive(Debug, Args)]
pub(super) struct Arguments {
    #[command(flatten)]
    connection: Connection,
}

const HEAD: [&str; 11] = [
    "url",
    "validator",
    "height",
    "lag",
    "peers",
    "voting",
    "quorum",
    "spare",
    "clock",
    "ready",
    "version",
];

const NO_VOTES: &str = "it takes no writes, because it does not vote and has no peer: start the other validators, or after a restore recover the chain (docs/guides/recovery.md)";

/// A validator is ready a moment before it sees the votes of its peers, so the command waits so long for a quorum.
const QUORUM_WITHIN: Duration = Duration::from_secs(3);

pub(super) fn run(arguments: &Arguments, context: &Context) -> Result<Printed, Failure> {
    let all = context.profile.settings_by_shard(&arguments.connection)?;
    let mut rows = Rows::new(context.output, &HEAD);
    let mut not_ready = Vec::new();
    let mut in_need = Vec::new();
    let began = Stopwatch::start();
    for ((shard, settings), url) in
        all.iter().flat_map(|it| it.1.urls.iter().map(move |url| (it, url)))
    {
        let alone = Settings { urls: vec![url.clone()], ..settings.clone() };
        let client = Client::impatient(&alone)?;
        let mut status = ask(&client);
        while status.as_ref().is_ok_and(awaits_quorum) && began.elapsed() < QUORUM_WITHIN {
            sleep(QUORUM_WITHIN / 20);
            status = ask(&client);
        }
        let is_answered =
            status.as_ref().is_ok_and(|status| matches!(status["ready"], Json::Bool(_)));
        if !is_answered && is_own_pod(url) {
            status = ask_admin_port(context).or(status);
        }
        let mut status = status.unwrap_or_else(|failure| {
            let why = failure.message;
            json!({ "url": url, "ready": false, "not_ready_because": why }).into()
        });
        if status["ready"] != true {
            let why = status["not_ready_because"].as_str().unwrap_or("it gives no reason");
            not_ready.push(format!("{url} is not ready: {why}"));
        } else if let Some(why) = lacks_quorum_because(url, settings, &status) {
            not_ready.push(format!("{url} has no quorum: {why}"));
        }
        let mut attention = needs_attention(&status);
        attention.extend(unproven_marks(url, settings, &status, context));
        in_need.extend(attention.iter().map(|it| format!("{url} needs a person: {it}")));
        if lacks_all_votes(&status) {
            in_need.push(format!("{url} needs a person: {NO_VOTES}"));
        }
        status.set("needs_attention", json!(attention));
        shard.iter().for_each(|name| rows.set_shard(name, status["height"].as_u64().unwrap_or(0)));
        if !rows.print(vec![Row::line(cells(&status), &status)])? {
            break;
        }
    }
    let code =
        match (not_ready.is_empty(), in_need.is_empty() || planted!(StatusCountsOnlyReadiness)) {
            (true, true) => return Ok(Printed::nothing()),
            (true, false) => ExitCode::NeedsAttention,
            (false, _) => ExitCode::Failed,
        };
    Err(Failure::new(code, [not_ready, in_need].concat().join("\ncairn: ")))
}

/// What needs a person, by the status of the API or of the admin port.
fn needs_attention(status: &Json) -> Vec<Attention> {
    let text = status.to_string();
    let of_api = serde_json::from_str(&text).map(|it: Status| it.needs_attention());
    let of_admin_port = |_| serde_json::from_str(&text).map(|it: NodeStatus| it.needs_attention());
    of_api.or_else(of_admin_port).unwrap_or_default()
}

fn awaits_quorum(status: &Json) -> bool {
    let is_validator = !matches!(status["observer"], Json::Object(_));
    is_validator && status["ready"] == true && status["quorum"] == false
}

/// Why a ready validator decides no blocks. An observer is ready only with a quorum.
fn lacks_quorum_because(url: &str, settings: &Settings, status: &Json) -> Option<String> {
    if matches!(status["observer"], Json::Object(_)) {
        return None;
    }
    if status["quorum"] == false {
        return Some(
            status["no_quorum_because"].as_str().unwrap_or("it gives no reason").to_owned(),
        );
    }
    // The status shows silent peers only after some seconds.
    let client = Client::builder(&[url], settings).retries(1).build().ok()?;
    let error = client.current_height().err()?;
    (error.code() == Some(&ErrorCode::NotCurrent))
        .then(|| "none confirms its last block".to_owned())
}

/// Whether a validator is ready although it is alone and does not vote, as after the restore of a chain's only one.
fn lacks_all_votes(status: &Json) -> bool {
    let is_validator = !matches!(status["observer"], Json::Object(_));
    let is_alone = matches!(&status["peers"], Json::Array(peers) if peers.is_empty());
    let is_idle = status["voting"] == false && status["quorum"] == false;
    status["ready"] == true && is_validator && is_alone && is_idle
}

/// The status of the API does not have them, so this asks for their list. It asks once, because a node
/// answers 503 until the list is complete. Meanwhile only the admin port shows the marks that are known.
fn unproven_marks(
    url: &str,
    settings: &Settings,
    status: &Json,
    context: &Context,
) -> Option<Attention> {
    let status: Status = serde_json::from_str(&status.to_string()).ok()?;
    if !status.rules().proves_all_marks() {
        return None;
    }
    let client = Client(Client::builder(&[url], settings).retries(0).build().ok()?);
    let why = match client.get("/api/v2/erasures/unproven?limit=1").and_then(|it| it.json()) {
        Ok(page) => return (!page["items"].elements().is_empty()).then(Attention::unproven_marks),
        Err(failure) => failure.message,
    };
    let marks = Attention::unproven_marks();
    if is_own_pod(url)
        && ask_admin_port(context).is_ok_and(|it| needs_attention(&it).contains(&marks))
    {
        return Some(marks);
    }
    if !status.recoveries.is_empty() {
        note!(
            "note: it is not known whether {url} has erased data whose erasure the chain lacks: {why}"
        );
    }
    None
}

/// Whether the command runs in a pod and asks the node in it.
fn is_own_pod(url: &str) -> bool {
    url == DEFAULT_URL && std::env::var_os("KUBERNETES_SERVICE_HOST").is_some()
}

fn cells(status: &Json) -> Vec<String> {
    let peers = match &status["peers"] {
        Json::Array(names) => names.len().to_string(),
        other => cell(other),
    };
    let of = |name: &str| cell(&status[name]);
    let lag = of("lag") + if status["lag_known"] == false { "+" } else { "" };
    let spare = if status["quorum"] == true { of("quorum_margin") } else { "-".to_owned() };
    let mut cells = vec![
        of("url"),
        of("validator"),
        of("height"),
        lag,
        peers,
        of("voting"),
        of("quorum"),
        spare,
        status["clock_offset_ms"].as_i64().map_or_else(|| "-".to_owned(), seconds),
        of("ready"),
        cell(&status["versions"]["cairn"]),
    ];
    if let Some(why) = status["not_voting_because"].as_str() {
        cells.push(format!("(does not vote: {why})"));
    }
    if let Some(why) = status["reads_only_because"].as_str() {
        cells.push(format!("(takes no transactions: {why})"));
    }
    if let Some(why) = status["no_leader_because"].as_str().filter(|_| status["quorum"] == true) {
        cells.push(format!("(decides without the log: {why})"));
    }
    for (field, note) in [
        ("passed_over_proposers", "passed over as proposer"),
        ("deposed_leaders", "deposed as leader"),
    ] {
        if let Json::Array(names) = &status[field]
            && !names.is_empty()
        {
            let names: Vec<_> = names.iter().map(cell).collect();
            cells.push(format!("({note}: {})", names.join(", ")));
        }
    }
    if let Json::Array(sources) = &status["observer"]["sources"] {
        let note = |it: &Json| {
            Some(format!("(passes over {}: {})", cell(&it["name"]), it["why"].as_str()?))
        };
        cells.extend(sources.iter().filter_map(note));
    }
    let sentences = ["signer_problem", "store_problem", "store_change"];
    for why in sentences.iter().filter_map(|it| status[it].as_str()) {
        cells.push(format!("({why})"));
    }
    // Blocks usually reach TiKV within a second.
    if let Some(seconds @ 2..) = status["tikv_behind_seconds"].as_u64() {
        let blocks = status["tikv_behind_blocks"].as_u64().unwrap_or(0);
        let unit = if blocks == 1 { "block" } else { "blocks" };
        cells.push(format!("(TiKV is {blocks} {unit} and {seconds} s behind)"));
    }
    for field in ["no_election_because", "observers_problem", "links_problem"] {
        cells.extend(status[field].as_str().map(|why| format!("(a change waits: {why})")));
    }
    cells.extend(status["expiry_wait_seconds"].as_u64().map(|seconds| {
        let minutes = seconds.div_ceil(60);
        format!("(after a gap in its time, erasure and pruning by time wait for {minutes} min)")
    }));
    cells.extend(status["erasure"]["problem"].as_str().map(|why| format!("(erasure: {why})")));
    let pruning =
        serde_json::from_str::<cairn_api_types::PruningStatus>(&status["pruning"].to_string());
    cells.extend(pruning.map(|it| format!("({it})")));
    let links = serde_json::from_str::<Vec<cairn_api_types::links::LinkStatus>>(
        &status["ledger_links"].to_string(),
    );
    cells.extend(
        links.iter().flatten().filter(|it| it.problem.is_some()).map(|it| format!("({it})")),
    );
    let sinks = serde_json::from_str::<Vec<SinkStatus>>(&status["sinks"].to_string());
    cells.extend(sinks.iter().flatten().map(|sink| format!("({sink})")));
    cells
}

/// Seconds with a sign, as `+0.0s`.
fn seconds(ms: i64) -> String {
    // The division comes first, so that the result is never "-0.0".
    let tenths = ms / 100;
    let sign = if tenths < 0 { '-' } else { '+' };
    format!("{sign}{}.{}s", tenths.unsigned_abs() / 10, tenths.unsigned_abs() % 10)
}

fn ask(client: &Client) -> Result<Json, Failure> {
    let answer = client.get("/api/v2/status")?;
    let mut status = answer.json()?;
    if !matches!(status, Json::Object(_)) {
        return Err(Failure::general(format!("{} returned no status", answer.url)));
    }
    status.set("url", answer.url.as_str());
    Ok(status)
}

/// In a validator's pod the API may need TLS or a key, and the admin port needs neither.
fn ask_admin_port(context: &Context) -> Result<Json, Failure> {
    let admin: Admin = "127.0.0.1:9986".parse().map_err(Failure::general)?;
    let text = AdminPort::new(&admin, None, context)?.get("/status")?.0;
    let mut status: Value = serde_json::from_slice(&text).map_err(Failure::general)?;
    let number = |field: &str| status[field].as_u64().ok_or_else(|| Failure::general("no status"));
    let lag = number("best_peer")?.saturating_sub(number("height")?);
    status["versions"] = json!({ "cairn": status["version"] });
    (status["lag"], status["url"]) = (lag.into(), json!(admin.url()));
    Ok(status.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_status_is_one_row_also_without_a_response() {
        let status = json!({
            "url": "u", "validator": "v", "height": 7, "lag": 0, "lag_known": true, "peers": ["a", "b"],
            "voting": true, "quorum": true, "quorum_margin": 1, "clock_offset_ms": -40, "ready": true,
            "versions": { "cairn": "1" },
        });
        assert_eq!(
            cells(&status.into()),
            ["u", "v", "7", "0", "2", "yes", "yes", "1", "+0.0s", "yes", "1"]
        );
        let silent = json!({ "url": "u", "ready": false, "not_ready_because": "no answer" });
        assert_eq!(cells(&silent.into()), ["u", "-", "-", "-", "-", "-", "-", "-", "-", "no", "-"]);
        let released = json!({
            "url": "u", "validator": "v", "height": 7, "lag": 0, "peers": [], "voting": true,
            "quorum": true, "ready": true, "versions": { "cairn": "1" },
        });
        assert_eq!(
            cells(&released.into())[3..10],
            ["0", "0", "yes", "yes", "-", "-", "yes", "1"][..7]
        );
    }

    #[test]
    fn a_missing_leader_is_a_note_while_blocks_are_decided() {
        let notes = |quorum: bool| {
            let status = json!({ "quorum": quorum, "no_leader_because": "the log has no leader" });
            cells(&status.into()).split_off(HEAD.len())
        };
        assert_eq!(notes(true), ["(decides without the log: the log has no leader)"]);
        assert_eq!(notes(false), [""; 0]);
    }

    #[test]
    fn the_status_of_the_admin_port_shows_what_needs_a_person() {
        let status =
            NodeStatus { signer_problem: Some("no answer".into()), ..NodeStatus::default() };
        assert_eq!(needs_attention(&json!(status).into()).len(), 1);
    }

    #[test]
    fn a_validator_that_is_alone_and_does_not_vote_needs_a_person() {
        let restored = json!({ "ready": true, "peers": [], "voting": false, "quorum": false });
        assert!(lacks_all_votes(&restored.clone().into()));
        for (field, value) in
            [("voting", json!(true)), ("peers", json!(["a"])), ("observer", json!({}))]
        {
            let mut status = restored.clone();
            status[field] = value;
            assert!(!lacks_all_votes(&status.into()), "{field}");
        }
    }

    #[test]
    fn validators_that_are_passed_over_are_named() {
        let status = json!({ "passed_over_proposers": ["a", "b"], "deposed_leaders": [] });
        assert_eq!(cells(&status.into())[HEAD.len()..], ["(passed over as proposer: a, b)"]);
    }

    #[test]
    fn problems_are_shown_in_their_column() {
        let status = json!({
            "lag": 0, "lag_known": false, "quorum": false, "quorum_margin": -1,
            "clock_offset_ms": 3_600_040, "voting": false, "not_voting_because": "its key is gone",
        });
        let cells = cells(&status.into());
        assert_eq!(cells[3], "0+", "cut off");
        assert_eq!(cells[7..9], ["-", "+3600.0s"]);
        assert_eq!(cells[11], "(does not vote: its key is gone)");
        assert_eq!(["+1.0s", "-1.5s", "+0.0s"], [1000, -1540, -99].map(seconds));
    }
}
