//! Says why a filter may have found nothing. One on a missing or sealed field, or with another type, is valid.

use cairn_client::{Query, seal::Sealed};
use cairn_tables::json::Json;

use crate::context::{
    client::{Client, json_of},
    pages::Item,
};

/// Each field takes a request.
const FIELDS_MAX: usize = 4;

/// `list` is the route that had no rows.
pub(super) fn advice(client: &Client, list: &str, class: Option<&str>, filter: &str) -> String {
    if filter.contains("asset.data.") {
        return "a filter names a field of the data as asset.NAME, without `data`".to_owned();
    }
    let found = class.and_then(|name| client.library().class(name).ok().flatten());
    let definition = found.map(|it| json_of(&it.definition)).unwrap_or_default();
    let explain = |condition: &str| {
        let is_of_path = |it: char| it.is_alphanumeric() || "_-.".contains(it);
        let (path, test) = condition.split_at(condition.find(|it| !is_of_path(it))?);
        let literal = test.trim_start_matches([' ', '=', '<', '>', '^']);
        let sealed = || format!("asset.{path} is sealed, so no filter sees its value");
        let field = format!("data.{path}");
        if definition["sealed"].elements().iter().any(|it| it["field"] == field.as_str()) {
            return Some(sealed());
        }
        let schema =
            path.split('.').fold(&definition["data_schema"], |it, name| &it["properties"][name]);
        match example(client, list, class, path)? {
            Json::Number(_) if literal.starts_with(['"', '\'']) => Some(format!(
                "asset.{path} is a number, which no text equals: leave out the quotes"
            )),
            Json::String(_)
                if literal.starts_with(|it: char| it.is_ascii_digit())
                    && schema["format"] != "decimal" =>
            {
                Some(format!(
                    "asset.{path} is a text, which no number equals: put the value in quotes"
                ))
            }
            value => (!Sealed::readers_in(&value.to_string()).is_empty()).then(sealed),
        }
    };
    let explained = filter.split("asset.").skip(1).take(FIELDS_MAX).find_map(explain);
    explained.unwrap_or_else(|| "names of fields are case-sensitive".to_owned())
}

/// The value of a field in one asset that has it.
fn example(client: &Client, list: &str, class: Option<&str>, path: &str) -> Option<Json> {
    let list = if list == "/api/v2/records" { list } else { "/api/v2/assets" };
    let query = Query::new().filter(&format!("exists asset.{path}")).page_size(1);
    let query = class.into_iter().fold(query, |all, name| all.parameter("class", name));
    let page = client.library().pages::<Item>(list, query).next()?.ok()?;
    let item = json_of(page.items.first()?);
    Some(path.split('.').fold(&item["data"], |it, name| &it[name]).clone())
}
