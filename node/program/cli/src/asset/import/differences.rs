//! Compares a row with the asset that has its unique value.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use cairn_ledger::{class::Decimals, ids::PublicKey, terms::Terms, transaction::Parsed};
use cairn_tables::json::Json;

use super::issuer::owners;
use crate::{asset::cells, context::names};

/// A field with two values. A missing one is null.
pub(super) struct Difference {
    pub(super) field: String,
    file: Json,
    ledger: Json,
}

impl Difference {
    pub(super) fn json(&self) -> Json {
        let mut json = Json::Object(Vec::new());
        json.set("field", self.field.as_str());
        json.set("file", self.file.clone());
        json.set("ledger", self.ledger.clone());
        json
    }
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [file, ledger] = [&self.file, &self.ledger]
            .map(|it| if it.is_null() { "empty".to_owned() } else { it.to_string() });
        write!(f, "{} is {file} here and {ledger} in the ledger", self.field)
    }
}

/// Compares two CREATEs. Their metadata and the versions of their class may differ. `data` is that of
/// the ledger, with the sealed values that the file has too; `None` if it is erased.
pub(super) fn of_creations(
    file: &Parsed,
    (ledger, data): (&Parsed, Option<Json>),
    decimals: Decimals,
) -> Vec<Difference> {
    let mut theirs = compared(ledger, decimals);
    // Nothing shows that erased data was that of this row.
    theirs[0].1 = data.unwrap_or_else(|| "erased".into());
    let pairs = compared(file, decimals).into_iter().zip(theirs);
    pairs.flat_map(|((name, file), (_, ledger))| of_values(name, &file, &ledger)).collect()
}

/// A field that the ledger has in clear, or for other readers.
pub(super) fn of_readers(path: &str, readers: &[PublicKey]) -> Difference {
    let ledger = match readers {
        [] => "in clear".to_owned(),
        readers => format!("sealed for {}", names::all_shown(readers)),
    };
    Difference {
        field: path.to_owned(),
        file: "sealed for the named readers".into(),
        ledger: Json::String(ledger),
    }
}

/// Whether the data of a row equals that of the ledger, apart from the fields that are sealed there.
pub(super) fn equals_in_clear(file: &Json, ledger: &Json) -> bool {
    let differences = of_values("asset.data", file, &cells::readable(ledger));
    differences.iter().all(|difference| cells::has_placeholder(&difference.ledger))
}

pub(super) fn of_values(field: &str, file: &Json, ledger: &Json) -> Vec<Difference> {
    let has_fraction = |number: &str| number.contains(['.', 'e', 'E']);
    match (file, ledger) {
        (Json::Object(ours), Json::Object(theirs)) => {
            let both = [nested_like(ours, ledger), nested_like(theirs, file)];
            let names: BTreeSet<_> = both.iter().flat_map(BTreeMap::keys).collect();
            let member = |name: &String| {
                let [file, ledger] = both.each_ref().map(|it| it.get(name).unwrap_or(&Json::Null));
                of_values(&format!("{field}.{name}"), file, ledger)
            };
            names.into_iter().flat_map(member).collect()
        }
        (Json::Array(ours), Json::Array(theirs)) if ours.len() == theirs.len() => {
            let element = |at: usize| of_values(&format!("{field}[{at}]"), &ours[at], &theirs[at]);
            (0..ours.len()).flat_map(element).collect()
        }
        // A spreadsheet saves 1.50 as 1.5.
        (Json::Number(ours), Json::Number(theirs))
            if (has_fraction(ours) || has_fraction(theirs))
                && ours.parse::<f64>() == theirs.parse() =>
        {
            Vec::new()
        }
        _ if file == ledger => Vec::new(),
        _ => {
            vec![Difference { field: field.to_owned(), file: file.clone(), ledger: ledger.clone() }]
        }
    }
}

/// The members of an object, with each name with dots nested that the other object has nested, as after sealing.
fn nested_like(members: &[(String, Json)], other: &Json) -> BTreeMap<String, Json> {
    let mut nested = BTreeMap::from_iter(members.iter().cloned());
    for (name, value) in members {
        let Some((outer, inner)) = name.split_once('.') else { continue };
        if other[name.as_str()].is_null() && !other[outer].is_null() {
            let object = nested.entry(outer.to_owned()).or_insert(Json::Object(Vec::new()));
            if matches!(object, Json::Object(_)) && object[inner].is_null() {
                object.set(inner, value.clone());
                nested.remove(name);
            }
        }
    }
    nested
}

fn compared(creation: &Parsed, decimals: Decimals) -> [(&'static str, Json); 5] {
    let list = |texts: Vec<String>| Json::String(texts.join(", "));
    let outputs = creation.outputs().iter();
    let kind = if creation.terms().is_none_or(Terms::has_shares) { "asset" } else { "statement" };
    [
        ("asset.data", Json::parse(creation.bytes()).unwrap_or_default()["asset"]["data"].clone()),
        ("first owner", list(outputs.clone().map(|it| owners(&it.condition)).collect())),
        ("first amount", list(outputs.map(|it| decimals.text(it.amount)).collect())),
        ("issuer", list(creation.signers(0).map(names::shown).collect())),
        ("kind", kind.into()),
    ]
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_name_with_dots_equals_the_nested_field_that_sealing_has_made_of_it() {
        let file = Json::from(json!({"user.email": "a", "user.name": "bob"}));
        for (email, expected) in [("a", ""), ("b", "data.user.email")] {
            let ledger = Json::from(json!({"user": {"email": email}, "user.name": "bob"}));
            let fields = of_values("data", &file, &ledger).into_iter().map(|it| it.field);
            assert_eq!(String::from_iter(fields), expected);
        }
    }
}
