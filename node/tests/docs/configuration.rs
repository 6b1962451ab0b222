//! The tables of `docs/reference/configuration.md` are generated from the structs that `cairn.toml` is read into.
//!
//! This reads their source text, so the program needs no code for it. The page has a table between
//! `<!-- keys: PREFIX … -->` and `<!-- end -->`. A key goes to the longest prefix that it has, or else to `*`.

use std::{fs, path::Path};

use cairn_node::config::{Config, Overrides};

use crate::{markdown::from_help, root};

const SOURCES: [&str; 6] = [
    "node/program/server/src/config.rs",
    "node/interfaces/api/src/config.rs",
    "node/program/server/src/config/observer.rs",
    "node/program/server/src/config/tikv.rs",
    "node/program/server/src/config/traces.rs",
    "node/services/pruning/src/settings.rs",
];

const BEGIN: &str = "<!-- keys: ";
const END: &str = "<!-- end -->";

struct Key {
    /// With dots, such as `api.tls.key`.
    path: String,
    kind: &'static str,
    default: String,
    description: String,
}

/// The keys of a struct and of its sections. `near` is searched first, because two files have a `TlsSection`.
fn keys_of(name: &str, prefix: &str, near: &str) -> Option<Vec<Key>> {
    let others = SOURCES.map(|path| fs::read_to_string(root().join(path)).expect(path));
    let head = format!("struct {name} {{\n");
    let source = [near]
        .into_iter()
        .chain(others.iter().map(String::as_str))
        .find(|it| it.contains(&head))?;
    let body = source.split_once(&head)?.1.split_once("\n}")?.0;
    let mut keys = Vec::new();
    let mut comment = Vec::new();
    let mut has_default = false;
    for line in body.lines().map(str::trim) {
        if let Some(text) = line.strip_prefix("/// ") {
            comment.push(text);
        } else if line.starts_with("#[") {
            has_default |= line.contains("default");
        } else if let Some((field, written)) = line.trim_end_matches(',').split_once(": ") {
            let path = format!("{prefix}{field}");
            let optional = written.strip_prefix("Option<");
            let bare = optional.and_then(|it| it.strip_suffix('>')).unwrap_or(written);
            let section = keys_of(bare.rsplit("::").next()?, &format!("{path}."), source);
            let unsaid = if has_default || optional.is_some() { "none" } else { "required" };
            keys.extend(
                section.unwrap_or_else(|| vec![key(path, bare, &comment.join(" "), unsaid)]),
            );
            (comment, has_default) = (Vec::new(), false);
        }
    }
    Some(keys)
}

fn key(path: String, rust_type: &str, comment: &str, unsaid_default: &str) -> Key {
    assert!(!comment.is_empty(), "{path} of cairn.toml needs a doc comment");
    let kind = match rust_type {
        "bool" => "boolean",
        "u32" | "u64" | "usize" => "integer",
        "f64" => "number",
        "PathBuf" => "path",
        "String" | "OrderKind" | "StoreKind" | "LogFormat" | "Approval" => "string",
        "Vec<String>" => "list of strings",
        table if table.starts_with("BTreeMap<") || table == "cairn_sink::SinkSections" => "table",
        other => panic!("{path} has the type {other}: name it here, or add its file to SOURCES"),
    };
    let (description, default) =
        comment.split_once(" [default: ").unwrap_or((comment, unsaid_default));
    let default = default.strip_suffix(']').unwrap_or(default).to_owned();
    Key { path, kind, default, description: from_help(description) }
}

fn keys() -> Vec<Key> {
    keys_of("ConfigFile", "", "").expect("the struct exists")
}

/// The page with new tables.
fn filled(page: &str) -> String {
    let mut parts = page.split(BEGIN);
    let keys = keys();
    let first = parts.next().unwrap_or_default().to_owned();
    let parts = Vec::from_iter(parts.map(|it| it.split_once(" -->").expect("a marker ends")));
    let all = Vec::from_iter(parts.iter().flat_map(|(prefixes, _)| prefixes.split(' ')));
    assert!(all.contains(&"*"), "one table must take the remaining keys");
    let place = |key: &Key| {
        let fits = all.iter().filter(|it| format!("{}.", key.path).starts_with(&format!("{it}.")));
        fits.copied().max_by_key(|it| it.len()).unwrap_or("*")
    };
    parts.iter().fold(first, |page, (prefixes, rest)| {
        let own = prefixes.split(' ').flat_map(|it| keys.iter().filter(move |key| place(key) == it));
        let rows = String::from_iter(own.map(|Key { path, kind, default, description }| {
            format!("| `{path}` | {kind} | {default} | {description} |\n")
        }));
        assert!(!rows.is_empty(), "no key begins with {prefixes}");
        let rest = rest.split_once(END).expect("a table ends").1;
        format!("{page}{BEGIN}{prefixes} -->\n\n| key | type | default | meaning |\n|---|---|---|---|\n{rows}\n{END}{rest}")
    })
}

#[test]
fn the_page_lists_every_key() {
    let path = root().join("docs/reference/configuration.md");
    let page = fs::read_to_string(&path).unwrap();
    cairn_testing::assert_golden(&path, &filled(&page));
}

#[test]
fn writing_a_documented_default_changes_nothing() {
    let file = Path::new(env!("CARGO_TARGET_TMPDIR"))
        .join(format!("defaults-{}.toml", std::process::id()));
    let load = |text: &str| {
        fs::write(&file, text).unwrap();
        format!("{:#?}", Config::load(&file, &Overrides::default()).expect(text))
    };
    // Optional sections are present, so that their defaults show.
    let validator = "name = 'a'\ndata = 'd'\ngenesis = 'g'\nmember_key = 'k'\ntikv.pd = ['pd:1']\n\
        api.oidc.issuer = 'https://a.example'\napi.oidc.audience = ['a']\napi.tls.certificates = 'c'\n\
        api.tls.key = 'k'\ntraces.endpoint = 'http://a.example'\n";
    let mut checked = 0;
    for Key { path, default, .. } in keys() {
        // Other defaults are words, such as "none".
        let Some((value, rest)) = default.strip_prefix('`').and_then(|it| it.split_once('`'))
        else {
            continue;
        };
        if !rest.is_empty() && !rest.starts_with(" (") {
            continue;
        }
        let without = match path.split('.').next() {
            Some("observer") => format!("{validator}role = 'observer'\n"),
            Some("retention") => format!("{validator}retention.age = '1d'\n"),
            _ => validator.to_owned(),
        };
        assert_eq!(load(&format!("{without}{path} = {value}\n")), load(&without), "{path}");
        checked += 1;
    }
    fs::remove_file(file).unwrap();
    assert!(checked > 50, "only {checked} defaults were found");
}
