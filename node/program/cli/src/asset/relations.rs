//! What `cairn asset show` adds to an asset from other transactions: who declared its class, what was
//! retired for it, what was made from it, and what others have said about it.

use cairn_api::reads::prominent::{Prominent, Search};
use cairn_base::exit::Failure;
use cairn_client::{ErrorCode, PublicKey, Query, TransactionId, ledger::terms::Subject};
use cairn_tables::json::Json;
use serde_json::json;

use super::{acts::Numbered, cells, stops};
use crate::{
    console::print::{cell, table},
    context::{
        client::{Client, failure, json_of, text},
        pages::Item,
        scales::Scales,
    },
};

/// What a reader of classes is told, whether or not anything is hidden.
pub(super) const ONLY_SOME_CLASSES: &str = "you may read only some classes, so the lists may lack assets, attestations, freezes and handovers";

/// Adds the fields. Anybody can make statements, so each list ends after a page, and says whether that is all.
pub(super) fn add(
    client: &Client,
    id: &TransactionId,
    asset: &mut Json,
    statements_by: Option<&PublicKey>,
) -> Result<(), Failure> {
    add_declarers(client, asset)?;
    if !asset["parents"].elements().is_empty() {
        asset.set("parents_retired", retired_in_group(client, id, asset)?);
        add_decimals_of_parents(client, asset)?;
    }
    let query = Query::new().parameter("as_of", &asset["as_of"]);
    let about =
        statements_by.into_iter().fold(query.clone().about(Subject::Asset(*id)), Query::issuer);
    let lists = [
        ("statements", "/api/v2/statements", about.clone()),
        ("children", "/api/v2/assets", query.parent(id)),
    ];
    let mut has_index = true;
    for (name, path, query) in lists {
        let first = has_index.then(|| client.library().pages::<Item>(path, query).next());
        let page = match first.flatten().transpose() {
            // Owners are shown also while the search index is built.
            Err(error) if error.is_transient() && statements_by.is_none() => {
                note!("statements and children are not known: {}", failure(error));
                has_index = false;
                None
            }
            page => page.map_err(failure)?,
        };
        let is_complete = page.as_ref().is_some_and(|page| page.next_cursor.is_none());
        let items = page.map(|page| page.items.iter().map(|item| json_of(item)).collect());
        asset.set(name, items.map_or(Json::Null, Json::Array));
        asset.set(&format!("{name}_complete"), json!(is_complete));
    }
    if has_index && asset["statements_complete"] == false {
        add_prominent(client, &about, asset)?;
    }
    let mut statements = asset["statements"].elements().to_vec();
    if !statements.is_empty() {
        let numbered = Numbered::among(client, &about, statements.len())?;
        for statement in &mut statements {
            numbered.complete(client, statement);
        }
        asset.set("statements", Json::Array(statements));
    }
    Ok(())
}

/// Many earlier statements must not hide one that has a class.
fn add_prominent(client: &Client, about: &Query, asset: &mut Json) -> Result<(), Failure> {
    let found = Prominent::find(cells::class, |Search { filter, newest_first, most }| {
        let order = if newest_first { "-height" } else { "height" };
        let query = about.clone().parameter("revoked", false).filter(filter).sort(order);
        let pages =
            client.library().pages::<Item>("/api/v2/statements", query.page_size(most as u64));
        match pages.items().take(most).collect::<Result<Vec<_>, _>>() {
            Ok(items) => Ok(Some(items.iter().map(|it| json_of(it)).collect())),
            // Anybody can make and revoke more statements than a search reads.
            Err(error) if error.code() == Some(&ErrorCode::QueryTooMuch) => Ok(None),
            Err(error) => Err(failure(error)),
        }
    })?;
    let others = asset["statements"].elements().iter();
    let others = others.filter(|it| found.statements().all(|first| first != *it));
    let all = found.statements().chain(others).cloned().collect();
    asset.set("statements", Json::Array(all));
    Ok(())
}

/// A class can list any keys as its administrators, so only the signers of its declaration say whose it is.
fn add_declarers(client: &Client, asset: &mut Json) -> Result<(), Failure> {
    let client =
        client.library().shards().map_or(client.clone(), |all| Client(all.first().clone()));
    let mut class = asset["class"].clone();
    let Some(version) = class["version"].as_u64().and_then(|it| it.try_into().ok()) else {
        return Ok(());
    };
    if let Some(found) =
        client.library().class_version(&text(&class["name"]), version).map_err(failure)?
    {
        let signers: Vec<_> = match client.library().transaction(&found.id) {
            Err(error) if error.is_pruned() => {
                note!("who declared the class is not known: {}", failure(error));
                return Ok(());
            }
            // The signer of a delivery has only carried the class.
            Ok(it) if crate::class::is_carried(&it) => return Ok(()),
            declaration => declaration.map_err(failure)?.signers(0).copied().collect(),
        };
        class.set("declared_by", json!(signers));
        asset.set("class", class);
    }
    Ok(())
}

/// The shares of each parent that the asset's group has retired. One of a million suffices for the rules.
fn retired_in_group(client: &Client, id: &TransactionId, asset: &Json) -> Result<Json, Failure> {
    let members: Vec<_> = match client.library().group(id).items().collect::<Result<_, _>>() {
        Err(error) if error.is_pruned() => return Ok(Json::Null),
        members => members.map_err(failure)?,
    };
    let retired = |parent: String| {
        let of_parent = members.iter().filter(|member| member.asset_id == parent.parse().ok());
        let outputs = of_parent.flat_map(|member| &member.outputs).filter(|output| output.retired);
        let amounts = outputs.filter_map(|output| output.amount.parse::<u64>().ok());
        let sum = amounts.map(u128::from).sum::<u128>().to_string();
        (parent, Json::String(sum))
    };
    // A reader of classes gets no member of another class.
    let is_known = |parent: &String| members.iter().any(|it| it.asset_id == parent.parse().ok());
    let parents = asset["parents"].elements().iter().map(text).filter(is_known);
    Ok(Json::Object(parents.map(retired).collect()))
}

/// Adds `parents_decimals` for the parents in `parents_retired` that have any.
fn add_decimals_of_parents(client: &Client, asset: &mut Json) -> Result<(), Failure> {
    let scales = Scales::on(client)?;
    let mut all = Vec::new();
    let parents = asset["parents"].elements().iter().map(text);
    let with_amount = parents.filter(|parent| !asset["parents_retired"][parent.as_str()].is_null());
    for parent in with_amount.filter_map(|parent| parent.parse().ok()) {
        let decimals = Some(scales.of_asset(&parent)?).filter(|it| !it.is_zero());
        all.extend(decimals.map(|it| (parent.to_string(), json!(it).into())));
    }
    if !all.is_empty() {
        asset.set("parents_decimals", Json::Object(all));
    }
    Ok(())
}

/// The tables of children and statements, each after an empty line.
pub(super) fn described(asset: &Json) -> String {
    let id = text(&asset["id"]);
    let children =
        section(asset["children"].elements(), &["made into", "class", "issued by", "data"], child);
    let head = ["statement", "said by", "time", "state", "class", "content"];
    let mut statements = asset["statements"].elements().to_vec();
    statements.sort_by_key(|it| it["class"].is_null() || !it["revoked"].is_null());
    let statements = section(&statements, &head, statement);
    let more = |name: &str, command: String| match &asset[format!("{name}_complete").as_str()] {
        Json::Bool(false) if asset[name].is_null() => format!("\n{name} are not known now\n"),
        Json::Bool(false) => format!("there are more {name}: {command}\n"),
        _ => String::new(),
    };
    [
        children,
        more("children", format!("cairn query assets --all --parent {id}")),
        statements,
        more("statements", format!("--statements-by KEY, or cairn attest list --asset {id}")),
    ]
    .concat()
}

fn section(items: &[Json], head: &[&str], line: fn(&Json) -> Vec<String>) -> String {
    let mut rows = vec![head.iter().map(|it| (*it).to_owned()).collect()];
    rows.extend(items.iter().map(line));
    if rows.len() == 1 { String::new() } else { format!("\n{}", table(&rows)) }
}

fn child(child: &Json) -> Vec<String> {
    vec![
        text(&child["id"]),
        cells::class(child),
        cells::keys(&child["issuers"]),
        stops::marked(&stops::words_in(child), cell(&cells::data(child))),
    ]
}

fn statement(statement: &Json) -> Vec<String> {
    let status = stops::attestation_status(statement, !statement["revoked"].is_null());
    let state = match &statement["revoked"] {
        Json::Null => cells::numbered(statement).unwrap_or_else(|| status.to_owned()),
        revoked => format!("{status} {}", cells::time(&revoked["time_ms"])),
    };
    let files = statement["files"].elements().iter().map(|file| format!("; file {}", file["name"]));
    vec![
        text(&statement["id"]),
        cells::keys(&statement["issuers"]),
        cells::time(&statement["created"]["time_ms"]),
        state,
        cells::class(statement),
        cell(&cells::data(statement)) + &files.collect::<String>(),
    ]
}
