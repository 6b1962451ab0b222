//! `cairn asset show`: the data of an asset and its current owners.

use cairn_client::{Condition, Query, TransactionId, condition_of};
use serde_json::json;

use crate::{
    Context, Output,
    client::{Client, failure, json_of, text},
    json::Json,
    pages::Item,
    print::{Printed, cell, table},
};
use cairn_base::exit::Failure;

pub(super) fn run(
    client: &Client,
    id: &TransactionId,
    context: &Context,
) -> Result<Printed, Failure> {
    let path = format!("/api/v2/assets/{id}");
    let answer = match client.find(&path)? {
        Some(answer) => answer,
        // The check says what has this id. It succeeds only if the asset was committed meanwhile.
        None => client.check_asset(id).and_then(|()| client.get(&path))?,
    };
    let mut asset = answer.json()?;
    let is_cut = asset["holders_complete"] == false;
    if context.output == Output::Json {
        let mut text = String::from_utf8_lossy(&answer.body).trim_end().to_owned();
        if is_cut {
            asset
                .set("holders", Json::Array(unspent(client, &asset)?.iter().map(holder).collect()));
            asset.set("holders_complete", json!(true));
            text = asset.to_string();
        }
        return Ok(Printed { table: format!("{text}\n"), json: None });
    }
    // `holders` has no conditions, which say how many of several owners must sign.
    let is_joint = |held: &Json| held["public_keys"].elements().len() > 1;
    if is_cut || asset["holders"].elements().iter().any(is_joint) {
        asset.set("holders", Json::Array(unspent(client, &asset)?));
    }
    Ok(Printed { table: described(&asset), json: None })
}

/// All unspent outputs of an asset at the height of its state, newest first.
fn unspent(client: &Client, asset: &Json) -> Result<Vec<Json>, Failure> {
    let amount = |of: &Json| text(&of["amount"]).parse::<u128>().unwrap_or_default();
    let query = Query::new().parameter("asset_id", text(&asset["id"])).spent(false).sort("-height");
    let query = query.parameter("as_of", &asset["as_of"]).page_size(1000);
    let mut pages = client.library().pages::<Item>("/api/v2/outputs", query);
    let (mut outputs, mut missing) = (Vec::new(), amount(asset));
    while missing > 0 {
        let page = pages.next().transpose().map_err(failure)?.ok_or_else(|| {
            Failure::general(format!("the server lists no holders of {missing} shares"))
        })?;
        for item in &page.items {
            let mut output = json_of(item);
            // Metadata may be large.
            output.set("metadata", Json::Null);
            missing = missing.saturating_sub(amount(&output));
            outputs.push(output);
        }
    }
    Ok(outputs)
}

/// The fields of an output that `holders` has.
fn holder(output: &Json) -> Json {
    let fields = ["amount", "output_index", "public_keys", "transaction_id"];
    Json::Object(fields.map(|name| (name.to_owned(), output[name].clone())).to_vec())
}

/// Whose signatures an output needs, from the details of its condition.
pub(crate) fn required_signers(details: &Json) -> String {
    condition_of(&details.to_string()).map_or_else(|| "-".to_owned(), |it| signers_of(&it))
}

/// Whose signatures a condition needs.
pub(super) fn signers_of(condition: &Condition) -> String {
    let (threshold, subconditions) = match condition {
        Condition::Ed25519(key) => return key.to_string(),
        Condition::Threshold { threshold, subconditions } => (*threshold, subconditions),
    };
    let inner = |condition: &Condition| match condition {
        Condition::Ed25519(key) => key.to_string(),
        Condition::Threshold { .. } => format!("({})", signers_of(condition)),
    };
    let names: Vec<_> = subconditions.iter().map(inner).collect();
    match names.len() == threshold as usize {
        true => names.join(" and "),
        false => format!("{threshold} of {}: {}", names.len(), names.join(", ")),
    }
}

fn described(asset: &Json) -> String {
    let last = &asset["last_transaction"];
    let mut head = vec![
        ("asset", text(&asset["id"])),
        ("data", asset["data"].to_string()),
        ("metadata", asset["metadata"].to_string()),
        ("amount", cell(&asset["amount"])),
        ("created", format!("in block {}", asset["created"]["height"])),
        ("issued by", owners(&asset["issuers"])),
    ];
    if last["id"] != asset["id"] {
        let newest = format!("{} in block {}", text(&last["id"]), last["height"]);
        head.extend([("newest", newest), ("its metadata", last["metadata"].to_string())]);
    }
    let head: Vec<Vec<String>> =
        head.into_iter().map(|(name, value)| vec![name.to_owned(), value]).collect();
    let mut rows = vec![["held by", "amount", "output"].map(str::to_owned).to_vec()];
    rows.extend(asset["holders"].elements().iter().map(|held| {
        let output = format!("{}:{}", text(&held["transaction_id"]), held["output_index"]);
        let owners = match &held["condition"]["details"] {
            Json::Null => owners(&held["public_keys"]),
            details => required_signers(details),
        };
        vec![owners, cell(&held["amount"]), output]
    }));
    format!("{}\n{}", table(&head), table(&rows))
}

/// Joins public keys for a table cell.
pub(crate) fn owners(keys: &Json) -> String {
    let keys: Vec<String> = keys.elements().iter().map(text).collect();
    if keys.is_empty() { "-".to_owned() } else { keys.join(" and ") }
}

#[cfg(test)]
mod tests {
    use cairn_client::PublicKey;
    use cairn_testing::stub::Stub;

    use super::*;
    use crate::profile::Settings;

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
        let reported = described(&asset);
        let joint = format!("1 of 2: {y}, {z}  7       b:1");
        for said in ["in block 3", "b in block 5", "{\"m\":2}", "W  ", &joint] {
            assert!(reported.contains(said), "{said}: {reported}");
        }
        asset.set("last_transaction", json!({ "id": "a" }));
        assert!(!described(&asset).contains("newest"));
    }

    #[test]
    fn holders_are_read_at_one_height_until_they_have_all_shares() {
        let pages = vec![
            (200, r#"{"as_of":7,"items":[{"amount":"4"}],"next_cursor":"c"}"#),
            (200, r#"{"as_of":7,"items":[],"next_cursor":"d"}"#),
            (200, r#"{"as_of":7,"items":[{"amount":"5"}],"next_cursor":null}"#),
        ];
        for (shares, holders, requests) in [("4", Some(1), 1), ("9", Some(2), 3), ("10", None, 3)] {
            let stub = Stub::start(pages.clone());
            let asset = Json::from(json!({ "id": "a", "amount": shares, "as_of": 7 }));
            let settings = Settings { urls: vec![stub.url.clone()], ca: None, api_key: None };
            let found =
                unspent(&Client::with(settings).unwrap(), &asset).ok().map(|outputs| outputs.len());
            let asked = stub.asked();
            assert_eq!((found, asked.len()), (holders, requests), "{shares}");
            assert!(asked.iter().all(|request| request.contains("&as_of=7&")), "{asked:?}");
        }
    }
}
