//! Table cells for the class and the issuers of an asset, for its free-form data, and for what the terms say about outputs.

use cairn_client::seal::Sealed;
use cairn_tables::json::Json;
use serde_json::json;

use super::acts::Deed;
use crate::{
    console::print::cell,
    context::{
        client::text,
        dates,
        names::{self, cell as key},
        scales,
    },
};

/// Free-form data is an object or null, so no sender can imitate this.
const ERASED: &str = "(erased)";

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
    Deed::of(transaction)
        .map(|it| it.name)
        .or(transaction["action"].as_str())
        .map_or_else(|| cell(&transaction["operation"]), str::to_uppercase)
}

/// An amount in the decimals with which an item is marked.
pub(crate) fn amount(of: &Json, shares: &Json) -> String {
    scales::of(of).text(cell(shares))
}

/// What a statement with an effect is, such as a freeze. It is not called in force, since it ends in other ways.
pub(crate) fn numbered(statement: &Json) -> Option<String> {
    if !statement["successor"].is_null() {
        return Some(format!("replacement by {}", key(&statement["successor"])));
    }
    if !statement["allow"].is_null() {
        return Some("allowance: see cairn asset allowance list".to_owned());
    }
    Deed::of(statement)
        .or_else(|| Deed::of_event(statement))
        .map(|it| it.described(names::all_short))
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

/// When and on whose word the data of an item was erased.
pub(crate) fn erasure(of: &Json) -> Option<String> {
    let erased = &of["erased"];
    let id = erased["erasure"].as_str()?;
    let ground = erased["ground"].as_str();
    // The mark inside a whole transaction has neither a ground nor signers.
    if ground.is_none() && !erased["signers"].is_null() {
        let when = time(&erased["time_ms"]);
        return Some(format!(
            "(NOT PROVEN): the node lacks erasure {id}, which is claimed for {when}; if a restore has taken it back, run `cairn erase --unproven`"
        ));
    }
    let by = ground.map(|ground| {
        format!(" by {}", crate::erasure::authority(ground, &keys(&erased["signers"])))
    });
    Some(format!("{}{}, erasure {id}", time(&erased["time_ms"]), by.unwrap_or_default()))
}

/// The data of an asset or a statement, for [`cell`] or [`whole`].
pub(crate) fn data(of: &Json) -> Json {
    if of["erased"].is_null() { readable(&of["data"]) } else { ERASED.into() }
}

/// The same for metadata, without its terms, which other cells describe.
pub(crate) fn own_metadata(of: &Json) -> Json {
    if of["erased"].is_null() {
        readable(&without(&of["metadata"], &["$cairn"]))
    } else {
        ERASED.into()
    }
}

/// The same with the terms, but without the salt.
pub(crate) fn metadata(of: &Json) -> Json {
    if of["erased"].is_null() {
        readable(&without(&of["metadata"], &["$cairn", "salt"]))
    } else {
        ERASED.into()
    }
}

/// Free-form data at its full length.
pub(crate) fn whole(value: &Json) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

const SEALED_FOR: &str = "(sealed for ";

/// Whether data has a text that [`readable`] shows in place of an envelope.
pub(crate) fn has_placeholder(value: &Json) -> bool {
    match value {
        Json::Object(members) => members.iter().any(|(_, value)| has_placeholder(value)),
        other => other.as_str().is_some_and(|it| it.starts_with(SEALED_FOR) && it.ends_with(')')),
    }
}

/// Free-form data with the names of the readers in place of each envelope.
pub(crate) fn readable(value: &Json) -> Json {
    let Json::Object(members) = value else { return value.clone() };
    let shown = |value: &Json| match Sealed::readers_in(&value.to_string())[..] {
        [] => readable(value),
        ref readers => Json::String(format!("{SEALED_FOR}{})", keys(&json!(readers).into()))),
    };
    Json::Object(members.iter().map(|(name, value)| (name.clone(), shown(value))).collect())
}

/// Leaves out a nested member, and the objects that have no other.
fn without(value: &Json, path: &[&str]) -> Json {
    let [first, rest @ ..] = path else { return Json::Null };
    let Json::Object(members) = value else { return value.clone() };
    let kept = members.iter().filter_map(|(name, value)| {
        if name == first {
            Some((name.clone(), without(value, rest))).filter(|it| !it.1.is_null())
        } else {
            Some((name.clone(), value.clone()))
        }
    });
    let kept: Vec<_> = kept.collect();
    if kept.is_empty() && !members.is_empty() { Json::Null } else { Json::Object(kept) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_whose_erasure_the_node_lacks_is_shown_as_not_proven() {
        for (ground, is_proven) in [(Some("election"), true), (None, false)] {
            let erased = json!({"erasure": "e", "time_ms": 1000, "ground": ground, "signers": []});
            let shown = erasure(&json!({ "erased": erased }).into()).unwrap();
            assert_eq!(!shown.contains("NOT PROVEN"), is_proven, "{shown}");
            assert_eq!(!shown.contains("cairn erase --unproven"), is_proven, "{shown}");
        }
    }
}
