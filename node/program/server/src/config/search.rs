//! Whether this node keeps the search index.

use axum::http::Uri;
use cairn_api_types::SearchOff;

use super::{ConfigFile, Overrides, check_name};

/// `None` if it does.
pub(super) fn off(
    file: &ConfigFile,
    flags: &Overrides,
    retention: Option<&cairn_pruning::Retention>,
) -> Result<Option<SearchOff>, String> {
    let flagged = flags.search_on.as_ref().map(|names| {
        names.split([',', ' ']).filter(|it| !it.is_empty()).map(str::to_owned).collect::<Vec<_>>()
    });
    let flagged = flagged.filter(|names| !names.is_empty());
    let is_in = |names: &Option<Vec<String>>| names.as_ref().map(|it| it.contains(&file.name));
    let is_on = flags.search.or(is_in(&flagged)).or(file.search).or(is_in(&file.search_on));
    let lacks_history = retention.is_some_and(|it| it.history_backup.is_none());
    if lacks_history && is_on == Some(true) {
        return Err("retention: a node that prunes keeps no search index, but `search` or `search_on` asks for one here; with history = \"backup\" it keeps one".to_owned());
    }
    let mut nodes = flagged.or_else(|| file.search_on.clone()).unwrap_or_default();
    nodes.iter().try_for_each(|name| check_name("search_on", name))?;
    nodes.retain(|name| *name != file.name);
    let url = flags.search_url.as_deref().or(file.search_url.as_deref());
    let url = url
        .map(str::trim)
        .filter(|it| !it.is_empty())
        .map(|it| checked_url("search_url", it))
        .transpose()?;
    let url = url.or_else(|| retention?.history_url.clone());
    Ok((is_on == Some(false) || lacks_history).then_some(SearchOff { url, nodes }))
}

/// Every client sees the URL, so it must not contain a secret. The error does not repeat it.
pub(super) fn checked_url(field: &str, text: &str) -> Result<String, String> {
    let is_http =
        text.parse::<Uri>().is_ok_and(|it| matches!(it.scheme_str(), Some("http" | "https")));
    if !is_http || text.contains(['@', '?', '#']) {
        let wanted = "an HTTP URL without a password or a query";
        return Err(format!("{field}: must be {wanted}, such as \"https://search.example\""));
    }
    let root = text.trim_end_matches('/').trim_end_matches("/api/v1").trim_end_matches("/api/v2");
    Ok(root.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;

    #[test]
    fn a_node_without_the_index_names_another() {
        #[rustfmt::skip]
        let table = [
            ("",                                       None,       "",           "is on"),
            ("search = false",                         None,       "",           "ask a node without"),
            ("search = false",                         Some(true), "",           "is on"),
            ("search = false",                         None,       "bob, alice", "is on"),
            ("search_on = ['alice']",                  None,       "",           "is on"),
            ("search_on = ['bob', 'carol']",           None,       "",           "ask bob or carol."),
            ("search_on = ['bob']\nsearch = true",     None,       "",           "is on"),
            ("retention.age = '1d'",                   None,       "",           "ask a node without"),
            ("retention = { age = '1d', backup = 'b', history = 'backup' }", None, "", "is on"),
            ("search_on = ['Alice']",                  None,       "",           "search_on: "),
            ("search_url = 'http://b.example/api/v2/'", None,      "bob",        "ask http://b.example."),
            ("search_url = 'http://u:p@b.example'",    None,       "",           "without a password"),
            ("search_url = 'b.example:9984'",          None,       "",           "an HTTP URL"),
            ("[peers]\nsearch_url = 'http://b:9984'",  None,       "",           "to the top"),
        ];
        for (lines, search, names, expected) in table {
            let text = format!("name = 'alice'\ndata = 'd'\ngenesis = 'g'\nkey = 'k'\n{lines}");
            let flags = Overrides { search, search_on: Some(names.into()), ..Overrides::default() };
            let found = match Config::parse(&text, "".as_ref(), &flags) {
                Ok(config) => config.search_off.map_or("is on".into(), |off| format!("{off}.")),
                Err(error) => error,
            };
            assert!(found.contains(expected), "{lines}: {found}");
        }
    }
}
