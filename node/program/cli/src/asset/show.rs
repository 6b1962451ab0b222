//! `cairn asset show`: the class, the data and the current owners of an asset.

use cairn_base::exit::Failure;
use cairn_client::{Condition, Decimals, PublicKey, Query, TransactionId, condition_of};
use cairn_tables::json::Json;
use clap::Args;
use serde_json::json;

use super::{Caveats, cells, relations};
use crate::{
    certified::ReadSource,
    console::{
        Output,
        print::{Printed, cell, table},
    },
    context::{
        Context,
        client::{Client, failure, json_of, text},
        ledgers::Ledgers,
        names::{self, AssetName},
        pages::Item,
        scales,
    },
};

type Fields = Vec<(&'static str, String)>;

/// The outputs of one ledger that the table shows.
const SHOWN_OUTPUTS_MAX: usize = 100;

/// The most outputs that the API returns with an asset.
const HOLDERS_MAX: usize = 20_000;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The asset: its id, a name such as diamond/A-17, or the name of a class that has only one asset
    asset: AssetName,
    /// Only the attestations that this key has signed
    #[arg(long, value_name = "PUBLICKEY", value_parser = names::key)]
    statements_by: Option<PublicKey>,
    #[command(flatten)]
    source: ReadSource,
}

pub(super) fn run(arguments: &Arguments, context: &Context) -> Result<Printed, Failure> {
    let ledgers = arguments.source.ledgers(context, Ledgers::reading)?;
    let parts = ledgers.parts(Some(&arguments.asset))?;
    let is_json = context.output == Output::Json;
    let mut asset = Json::Null;
    let mut holders = Vec::new();
    let mut heights = Vec::new();
    let mut caveats = Caveats::default();
    let mut warnings = Vec::new();
    let mut is_complete = true;
    for (part, id) in parts.iter().filter_map(|part| Some((part, part.asset?))) {
        let found = read(&part.client, &id, is_json)?;
        is_complete &= !is_cut(&found);
        for mut held in found["holders"].elements().iter().cloned() {
            part.shard.iter().for_each(|(name, _)| held.set("shard", name.as_str()));
            holders.push(held);
        }
        heights.extend(
            part.shard
                .iter()
                .map(|(name, _)| json!({ "shard": name, "as_of": found["as_of"].as_u64() })),
        );
        let is_asset = kind(&found) == "asset";
        let here = if is_asset { Caveats::read(&part.client, &id)? } else { Caveats::default() };
        // Each shard has freezes of its own.
        let on =
            part.shard.as_ref().map(|(name, _)| format!(" (shard {name})")).unwrap_or_default();
        let owners = found["holders"].elements().iter().flat_map(|it| it["public_keys"].elements());
        let owners = owners.filter_map(|it| it.as_str()?.parse().ok()).collect();
        let mut frozen = here.frozen_owners(&part.client, &owners)?;
        if let Some(frozen) = &mut frozen {
            frozen.is_complete &= !is_cut(&found);
        }
        let mut all = here.warnings();
        all.extend(frozen.iter().filter(|_| !is_json).flat_map(|it| it.warnings(&part.client)));
        warnings.extend(all.into_iter().map(|(name, it)| (name, it + &on)));
        if asset.is_null() {
            (asset, caveats) = (found, here);
            // A node that has pruned the revision shows the rest.
            if !is_json
                && caveats.standing.revision > 1
                && let Ok(last) = part.client.library().record(&id)
            {
                asset.set("revised_under", json!(last.class_version));
            }
            // A validator that does not name the kind has neither classes nor statements.
            if !asset["kind"].is_null() {
                relations::add(&part.client, &id, &mut asset, arguments.statements_by.as_ref())?;
            }
        }
        let shard = part.shard.as_ref().map(|(name, _)| name.as_str());
        frozen.iter().for_each(|it| it.add_to(&mut asset, shard));
    }
    if let Some(home) = heights.first() {
        asset.set("shard", home["shard"].clone());
        asset.set("shards", json!(heights));
        asset.set("holders", Json::Array(holders));
        asset.set("holders_complete", json!(is_complete));
    }
    scales::mark(&mut asset, caveats.decimals());
    if caveats.state != Default::default() {
        asset.set("state", json!(caveats.state));
    }
    // A withdrawal can take the last shares of one shard, and leave those of another.
    if circulating(&asset) > 0 {
        warnings.retain(|(name, _)| *name != "WITHDRAWN");
    }
    if asset["status"].as_str().is_some() && kind(&asset) == "asset" {
        let mut state = caveats.state.clone();
        state.withdrawn_by = state.withdrawn_by.filter(|_| circulating(&asset) == 0);
        let status = state.status(cairn_base::clock::unix_ms());
        asset.set("status", json!(status));
        warnings.insert(0, ("status", status.to_string()));
    }
    if asset["only_some_classes"] == true {
        warnings.push(("not shown", relations::ONLY_SOME_CLASSES.to_owned()));
        // The table takes these fields for a further page.
        if is_json {
            asset.set("children_complete", json!(false));
            asset.set("statements_complete", json!(false));
        }
    }
    if is_json {
        caveats.json().into_iter().for_each(|it| asset.set("standing", it));
        return Ok(Printed { table: format!("{asset}\n"), json: None });
    }
    if circulating(&asset) == 0 {
        let links = ledgers.first()?.library().links();
        asset.set("may_be_away", json!(!links.is_ok_and(|it| it.links.is_empty())));
    }
    let rows = register_rows(&caveats);
    Ok(Printed { table: described(&asset, (warnings, rows)), json: None })
}

/// What the rules of a register add, beside the warnings.
fn register_rows(caveats: &Caveats) -> Fields {
    let standing = &caveats.standing;
    let mut rows = Vec::from_iter(caveats.authority().map(|it| ("authority", it)));
    rows.extend(standing.editors.as_ref().map(|keys| {
        ("editors", if keys.is_empty() { "nobody".to_owned() } else { names::all_shown(keys) })
    }));
    if standing.rules.custody {
        let none = || "none has been named".to_owned();
        rows.push(("custodian", standing.custodian.as_ref().map_or_else(none, names::shown)));
    }
    if let Some(id) = standing.revision_id {
        rows.push(("revision", format!("{}, by transaction {id}", standing.revision)));
    }
    rows
}

/// An asset on one ledger, with its holders there: all for JSON, and the newest for the table.
fn read(client: &Client, id: &TransactionId, is_json: bool) -> Result<Json, Failure> {
    let holders = if is_json { HOLDERS_MAX } else { SHOWN_OUTPUTS_MAX };
    let path = format!("/api/v2/assets/{id}?holders={holders}");
    let answer = match client.find(&path)? {
        Some(answer) => answer,
        // The check says what has this id. It succeeds only if the asset was committed meanwhile.
        None => client.check_asset(id).and_then(|()| client.get(&path))?,
    };
    let mut asset = answer.json()?;
    if answer.is_incomplete {
        asset.set("only_some_classes", json!(true));
    }
    // `holders` has no conditions, which say how many of several owners must sign.
    let is_joint = |held: &Json| held["public_keys"].elements().len() > 1;
    if is_json && is_cut(&asset) {
        let outputs = unspent(client, &asset, usize::MAX)?;
        asset.set("holders", Json::Array(outputs.iter().map(holder).collect()));
        asset.set("holders_complete", json!(true));
    } else if !is_json && asset["holders"].elements().iter().any(is_joint) {
        asset.set("holders", Json::Array(unspent(client, &asset, SHOWN_OUTPUTS_MAX)?));
    }
    Ok(asset)
}

/// Whether the asset has more unspent outputs than its `holders`.
fn is_cut(asset: &Json) -> bool {
    asset["holders_complete"] == false
}

/// Up to `most` unspent outputs of an asset at the height of its state, newest first.
fn unspent(client: &Client, asset: &Json, most: usize) -> Result<Vec<Json>, Failure> {
    let query = Query::new().parameter("asset_id", text(&asset["id"])).spent(false).sort("-height");
    let query = query.parameter("as_of", &asset["as_of"]).page_size(most.min(1000) as u64);
    let mut outputs = Vec::new();
    let mut missing = amount(asset);
    for page in client.library().pages::<Item>("/api/v2/outputs", query) {
        for item in &page.map_err(failure)?.items {
            let mut output = json_of(item);
            // Metadata may be large.
            output.set("metadata", Json::Null);
            missing = missing.saturating_sub(amount(&output));
            outputs.push(output);
        }
        if outputs.len() >= most {
            outputs.truncate(most);
            return Ok(outputs);
        }
        // Only a voucher or an asset of a class can have more shares than at its creation.
        if missing == 0 && asset["class"].is_null() && asset["home"].is_null() {
            break;
        }
    }
    // Shares cannot be retired at a validator that does not name the kind.
    if missing > 0 && asset["kind"].is_null() {
        return Err(Failure::general(format!("the server lists no holders of {missing} shares")));
    }
    Ok(outputs)
}

fn circulating(asset: &Json) -> u128 {
    asset["holders"].elements().iter().map(amount).fold(0, u128::saturating_add)
}

fn amount(of: &Json) -> u128 {
    text(&of["amount"]).parse().unwrap_or_default()
}

/// The fields of an output that `holders` has.
fn holder(output: &Json) -> Json {
    let fields = ["amount", "escrow", "output_index", "public_keys", "transaction_id"];
    let fields = fields.into_iter().filter(|name| !output[*name].is_null());
    Json::Object(fields.map(|name| (name.to_owned(), output[name].clone())).collect())
}

/// Whose signatures an output needs, from the details of its condition.
pub(crate) fn required_signers(details: &Json) -> String {
    condition_of(&details.to_string()).map_or_else(|| "-".to_owned(), |it| signers_of(&it))
}

/// Whose signatures a condition needs.
pub(crate) fn signers_of(condition: &Condition) -> String {
    let (threshold, subconditions) = match condition {
        Condition::Ed25519(key) => return key.to_string(),
        Condition::Threshold { threshold, subconditions } => (*threshold, subconditions),
    };
    let inner = |condition: &Condition| match condition {
        Condition::Ed25519(key) => key.to_string(),
        Condition::Threshold { .. } => format!("({})", signers_of(condition)),
    };
    let names: Vec<_> = subconditions.iter().map(inner).collect();
    if names.len() == threshold as usize {
        names.join(" and ")
    } else {
        format!("{threshold} of {}: {}", names.len(), names.join(", "))
    }
}

fn described(asset: &Json, (warnings, register): (Fields, Fields)) -> String {
    let head = warnings.into_iter().chain(fields(asset)).chain(register);
    let head: Vec<_> = head.map(|(name, value)| vec![name.to_owned(), value]).collect();
    let mut rows = vec![["held by", "amount", "output"].map(str::to_owned).to_vec()];
    rows.extend(asset["holders"].elements().iter().map(|held| {
        let output = format!("{}:{}", text(&held["transaction_id"]), held["output_index"]);
        let owners = cells::escrow(held).unwrap_or_else(|| match &held["condition"]["details"] {
            details if details["threshold"].is_null() => cells::keys(&held["public_keys"]),
            details => required_signers(details),
        });
        let shard = held["shard"].as_str().map(|name| format!(" on {name}"));
        vec![owners, cells::amount(asset, &held["amount"]), output + &shard.unwrap_or_default()]
    }));
    let has_holders = kind(asset) == "asset" && rows.len() > 1;
    let holders = if has_holders { format!("\n{}", table(&rows)) } else { String::new() };
    let more = if is_cut(asset) {
        format!(
            "These are its newest outputs. All owners: cairn asset holders {}\n",
            text(&asset["id"])
        )
    } else {
        String::new()
    };
    [table(&head), holders, more, relations::described(asset)].concat()
}

fn kind(asset: &Json) -> &str {
    asset["kind"].as_str().unwrap_or("asset")
}

fn fields(asset: &Json) -> Vec<(&str, String)> {
    let last = &asset["last_transaction"];
    let created = &asset["created"];
    let mut head = vec![(kind(asset), text(&asset["id"]))];
    head.extend(asset["shard"].as_str().map(|name| ("home", name.to_owned())));
    head.extend(
        asset["shards"]
            .elements()
            .iter()
            .map(|it| ("as of", format!("block {} of {}", it["as_of"], text(&it["shard"])))),
    );
    if let Some(id) = asset["home"]["asset_id"].as_str() {
        head.push((
            "voucher for",
            format!("asset {id} of chain {}, which has its data", text(&asset["home"]["chain_id"])),
        ));
        head.extend(
            class(asset).filter(|_| !asset["class"].is_null()).map(|class| ("class", class)),
        );
        let amount = if is_cut(asset) {
            "see cairn asset supply".to_owned()
        } else {
            format!("{} on this ledger", scales::of(asset).text(circulating(asset)))
        };
        head.push(("amount", amount));
        head.extend(asset["class"].is_null().then(|| ("unit", scales::UNIT_OF_VOUCHER.to_owned())));
        return head;
    }
    head.extend(class(asset).map(|class| ("class", class)));
    head.push(("issued by", cells::keys(&asset["issuers"])));
    if asset["state"]["revision"].as_u64() > Some(1) {
        head.push(("data written by", cells::keys(&asset["state"]["written_by"])));
    }
    head.extend([
        ("data", cells::whole(&cells::data(asset))),
        ("metadata", cells::whole(&cells::own_metadata(asset))),
    ]);
    head.extend(cells::erasure(asset).map(|it| ("erased", it)));
    head.extend(state(asset));
    head.push((
        "created",
        format!("in block {} at {}", created["height"], cells::time(&created["time_ms"])),
    ));
    head.extend(asset["parents"].elements().iter().map(text).map(|parent| {
        match &asset["parents_retired"][parent.as_str()] {
            Json::Null => ("made from", parent),
            retired => {
                let places =
                    serde_json::from_str(&asset["parents_decimals"][parent.as_str()].to_string());
                let retired = places.unwrap_or(Decimals(0)).text(cell(retired));
                ("made from", format!("{parent}, retiring {retired} of it"))
            }
        }
    }));
    head.extend(asset["files"].elements().iter().map(|file| ("file", cells::file(file))));
    if last["id"] != asset["id"] {
        let newest = format!("{} in block {}", text(&last["id"]), last["height"]);
        head.extend([
            (if asset["shard"].is_null() { "newest" } else { "newest at home" }, newest),
            ("its metadata", cells::whole(&cells::own_metadata(last))),
        ]);
    }
    head
}

fn class(asset: &Json) -> Option<String> {
    let class = &asset["class"];
    let Some(name) = class["name"].as_str() else {
        let warning = "none: anybody can create an asset with this data, so check who issued it";
        return (kind(asset) == "asset").then(|| warning.to_owned());
    };
    let first =
        format!("version {}, declared by {}", class["version"], cells::keys(&class["declared_by"]));
    Some(match asset["revised_under"].as_u64().filter(|it| Some(*it) > class["version"].as_u64()) {
        Some(version) => format!("{name}, revised under version {version}; created under {first}"),
        None => format!("{name}, {first}"),
    })
}

/// The shares of an asset, or the subject of a statement and whether it holds.
fn state(asset: &Json) -> Vec<(&'static str, String)> {
    let held = circulating(asset);
    let decimals = scales::of(asset);
    let about = &asset["about"];
    let first = decimals.text(amount(asset));
    match kind(asset) {
        "asset" if is_cut(asset) => vec![(
            "amount",
            format!("{first} at its creation; cairn asset supply has the amount in circulation"),
        )],
        "asset" if held == amount(asset) => vec![("amount", first)],
        "asset" if asset["may_be_away"] == true => vec![(
            "amount",
            format!("0: all is retired or has moved away; {first} at its creation"),
        )],
        "asset" if held == 0 => {
            vec![("amount", format!("0: all is retired; {first} at its creation"))]
        }
        "asset" => vec![(
            "amount",
            format!("{} in circulation; {first} at its creation", decimals.text(held)),
        )],
        "statement" => {
            let of_key = || format!("key {}", names::cell(&about["key"]));
            let subject = about["asset"].as_str().map_or_else(of_key, |id| format!("asset {id}"));
            let state = super::stops::attestation_status(asset, held == 0);
            vec![
                ("about", subject),
                ("state", cells::numbered(asset).unwrap_or_else(|| state.to_owned())),
            ]
        }
        _ => Vec::new(),
    }
}

/// Joins public keys for a table cell.
pub(crate) fn owners(keys: &Json) -> String {
    let keys: Vec<String> = keys.elements().iter().map(text).collect();
    if keys.is_empty() { "-".to_owned() } else { keys.join(" and ") }
}

#[cfg(test)]
mod tests {
    use cairn_testing::stub::Stub;

    use super::*;
    use crate::context::profile::Settings;

    #[test]
    fn the_table_shows_data_and_owners() {
        let [y, z] = [1, 2].map(|byte| PublicKey([byte; 32]));
        let either =
            json!({ "threshold": 1, "subconditions": [{ "public_key": y }, { "public_key": z }] });
        let mut asset = Json::from(json!({
            "id": "a", "data": { "k": 1 }, "metadata": null, "amount": "9", "issuers": ["X"],
            "created": { "height": 3 },
            "last_transaction": { "id": "b", "metadata": { "m": 2 }, "height": 5 },
            "holders": [
                { "transaction_id": "b", "output_index": 0, "amount": "2", "public_keys": ["W"] },
                { "transaction_id": "b", "output_index": 1, "amount": "7", "condition": { "details": either } },
            ],
        }));
        let reported = described(&asset, Default::default());
        let joint = format!("1 of 2: {y}, {z}  7       b:1");
        for said in ["none: anybody", "in block 3", "b in block 5", "{\"m\":2}", "W  ", &joint] {
            assert!(reported.contains(said), "{said}: {reported}");
        }
        asset.set("last_transaction", json!({ "id": "a" }));
        assert!(!described(&asset, Default::default()).contains("newest"));
    }

    #[test]
    fn the_table_says_who_declared_issued_and_attested() {
        let asset = Json::from(json!({
            "id": "a", "kind": "asset", "amount": "9", "issuers": ["MINE"],
            "class": { "name": "stone", "version": 2, "declared_by": ["REGISTRY"] },
            "parents": ["p"], "parents_retired": { "p": "3" },
            "holders": [{ "amount": "4", "escrow": { "receiver": "R", "sender": "S", "until_ms": 0 } }],
            "children": null, "children_complete": false,
            "statements": [{ "id": "s", "issuers": ["LAB"], "revoked": { "time_ms": 1500 } }],
            "statements_complete": false,
        }));
        let reported = described(&asset, Default::default());
        for said in [
            "stone, version 2, declared by REGISTRY",
            "MINE",
            "4 in circulation; 9 at its creation",
            "p, retiring 3 of it",
            "in escrow for R until 1970-01-01T00:00:00Z, then S",
            "children are not known",
            "LAB",
            "revoked 1970-01-01T00:00:01Z",
            "there are more statements",
        ] {
            assert!(reported.contains(said), "{said}: {reported}");
        }
    }

    #[test]
    fn the_table_asks_for_few_holders_and_adds_up_only_all() {
        let cut = r#"{"id":"a","kind":"asset","amount":"9","holders":[{"amount":"4"}],"holders_complete":false}"#;
        let stub = Stub::start(vec![(200, cut)]);
        let settings = Settings { urls: vec![stub.url.clone()], ca: None, api_key: None };
        let asset = read(&Client::with(settings).unwrap(), &TransactionId([1; 32]), false).unwrap();
        let asked = stub.asked();
        assert!(asked.len() == 1 && asked[0].contains("?holders=100"), "{asked:?}");
        let reported = described(&asset, Default::default());
        assert!(reported.contains("All owners: cairn asset holders a"), "{reported}");
        assert!(!reported.contains("4 in circulation"), "{reported}");
    }

    #[test]
    fn holders_are_read_at_one_height_until_they_have_all_shares() {
        let pages = vec![
            (200, r#"{"as_of":7,"items":[{"amount":"4"}],"next_cursor":"c"}"#),
            (200, r#"{"as_of":7,"items":[],"next_cursor":"d"}"#),
            (200, r#"{"as_of":7,"items":[{"amount":"5"}],"next_cursor":null}"#),
        ];
        let table = [
            ("4", None, Some(1), 1),
            ("9", None, Some(2), 3),
            ("10", None, None, 3),
            ("4", Some("energy"), Some(2), 3),
            ("10", Some("energy"), Some(2), 3),
        ];
        for (shares, class, holders, requests) in table {
            let (kind, class) = class.map(|name| ("asset", json!({ "name": name }))).unzip();
            let stub = Stub::start(pages.clone());
            let asset = Json::from(
                json!({ "id": "a", "amount": shares, "as_of": 7, "kind": kind, "class": class }),
            );
            let settings = Settings { urls: vec![stub.url.clone()], ca: None, api_key: None };
            let found = unspent(&Client::with(settings).unwrap(), &asset, usize::MAX);
            let found = found.ok().map(|outputs| outputs.len());
            let asked = stub.asked();
            assert_eq!((found, asked.len()), (holders, requests), "{shares}");
            assert!(asked.iter().all(|request| request.contains("&as_of=7&")), "{asked:?}");
        }
    }
}
