//! Table cells for the class and the issuers of an asset, and for what the terms say about outputs.

use crate::{client::text, dates, json::Json, names::cell as key, print::cell};

/// The time of a block.
pub(crate) fn time(ms: &Json) -> String {
    ms.as_u64().map_or_else(|| "-".to_owned(), |ms| dates::utc(ms - ms % 1000))
}

/// Public keys, or their names in the profile.
pub(crate) fn keys(keys: &Json) -> String {
    let keys: Vec<_> = keys.elements().iter().map(key).collect();
    if keys.is_empty() { "-".to_owned() } else { keys.join(" and ") }
}

/// The class of an asset. No name of a class has parentheses.
pub(crate) fn class(asset: &Json) -> String {
    match (asset["class"]["name"].as_str(), asset["kind"].as_str()) {
        (Some(name), _) => name.to_owned(),
        (None, Some("asset")) => "(none)".to_owned(),
        (None, Some(kind)) => format!("({kind})"),
        (None, None) => "-".to_owned(),
    }
}

/// What a transaction does.
pub(crate) fn operation(transaction: &Json) -> String {
    transaction["action"]
        .as_str()
        .map_or_else(|| cell(&transaction["operation"]), str::to_uppercase)
}

/// Who can spend an output in escrow, and when.
pub(crate) fn escrow(output: &Json) -> Option<String> {
    let escrow = &output["escrow"];
    let until = dates::utc(escrow["until_ms"].as_u64()?);
    Some(format!(
        "in escrow for {} until {until}, then {}",
        key(&escrow["receiver"]),
        key(&escrow["sender"])
    ))
}

/// An attached file.
pub(super) fn file(file: &Json) -> String {
    format!("{}, {} bytes, SHA-256 {}", file["name"], file["size"], text(&file["sha256"]))
}

/// Metadata without its terms, which other cells describe.
pub(super) fn own_metadata(of: &Json) -> Json {
    let Json::Object(members) = &of["metadata"] else { return of["metadata"].clone() };
    let own: Vec<_> = members.iter().filter(|(name, _)| name != "$cairn").cloned().collect();
    if own.is_empty() && !members.is_empty() { Json::Null } else { Json::Object(own) }
}
