//! Checks that the message of a log line is constant, and that docs/reference/logs.md explains its
//! fields, in the sources of both programs.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
};

const LEVELS: [&str; 5] = ["error!(", "warn!(", "info!(", "debug!(", "trace!("];

/// A log statement in the sources.
struct Line {
    at: String,
    message: String,
    has_target: bool,
    fields: BTreeSet<String>,
    /// Fields that are formatted by `Display`.
    texts: BTreeSet<String>,
    /// Fields that are formatted by `Debug`, which may reveal internal data.
    debugged: Vec<String>,
}

#[test]
fn a_message_is_always_the_same() {
    let lines = lines();
    assert!(lines.len() > 80, "{} lines", lines.len());
    let mut broken = Vec::new();
    for Line { at, message, debugged, .. } in &lines {
        let first = message.split([' ', ':', '\'']).next().unwrap_or_default();
        let lower = first.chars().all(char::is_lowercase);
        // TiKV, API.
        let name = first.chars().filter(|c| c.is_uppercase()).count() > 1;
        if message.contains('{') || message.ends_with('.') || !(lower || name) {
            broken.push(format!("{at}: {message:?}"));
        }
        if !debugged.is_empty() {
            broken.push(format!("{at}: {debugged:?} by Debug"));
        }
    }
    assert!(broken.is_empty(), "\n{}", broken.join("\n"));
}

/// Filters such as `cairn_node=debug` select by target. The default target is the path of the
/// module, which changes when code moves.
#[test]
fn a_line_of_the_validator_names_its_target() {
    let lines = lines();
    // These two have always logged under the names of their crates.
    let has_own_name = |at: &str| at.contains("/operator/src/") || at.contains("/tikv/src/");
    let of_validator = lines.iter().filter(|line| !has_own_name(&line.at));
    let without: Vec<_> = of_validator.filter(|it| !it.has_target).map(|it| &it.at).collect();
    assert!(without.is_empty(), "{without:#?}");
}

#[test]
fn every_field_is_explained_and_every_explained_one_is_there() {
    let lines = lines();
    let mut used: BTreeMap<&str, &str> = BTreeMap::new();
    for Line { at, fields, .. } in &lines {
        used.extend(fields.iter().map(|field| (field.as_str(), at.as_str())));
    }
    let text = fs::read_to_string(root().join("docs/reference/logs.md"))
        .expect("docs/reference/logs.md is there");
    let explained = explained(&text);
    let unexplained: Vec<_> =
        used.iter().filter(|(field, _)| !explained.contains_key(**field)).collect();
    assert!(unexplained.is_empty(), "not in docs/reference/logs.md: {unexplained:#?}");
    let unused: Vec<_> = explained.keys().filter(|field| !used.contains_key(**field)).collect();
    assert!(unused.is_empty(), "in docs/reference/logs.md and nowhere else: {unused:?}");
    for field in used.keys() {
        let snake = field.bytes().all(|b| b.is_ascii_lowercase() || b == b'_');
        assert!(snake, "{field} is not snake_case");
    }
    // Log collectors expect a field to have always the same type.
    for Line { at, texts, .. } in &lines {
        for field in texts {
            assert_eq!(explained[field.as_str()], "text", "{at}: {field} is made text");
        }
    }
}

/// The fields in the table of the documentation, with their types.
fn explained(text: &str) -> BTreeMap<&str, &str> {
    let table = text.split("## Fields").nth(1).expect("it has fields");
    let table = table.split("\n## ").next().expect("split gives one part");
    let mut explained = BTreeMap::new();
    for line in table.lines().filter_map(|line| line.strip_prefix("| `")) {
        let mut cells = line.split(" | ");
        let names = cells.next().unwrap_or("");
        let kind = cells.next().unwrap_or("");
        let names = names.split(", ").map(|name| name.trim_matches('`'));
        explained.extend(names.map(|name| (name, kind)));
    }
    explained
}

#[test]
fn reads_a_line_as_it_is_written() {
    let text = "x; tracing::warn!(\n  target: T, a, %b, c = f(1, \"no, {\"), d = %e.f(),\n  \"it, is\"\n); y";
    let found = read("here", text);
    assert_eq!(found.len(), 1);
    assert_eq!(found[0].message, "it, is");
    assert_eq!(found[0].fields, ["a", "b", "c", "d"].map(str::to_owned).into());
    let found = read("here", "info!(?all, x = ?y, \"{z}\")");
    assert_eq!((found[0].debugged.len(), found[0].message.as_str()), (2, "{z}"));
    assert!(read("here", "my_info!(\"x\") // info! is").is_empty());
}

fn root() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/.."))
}

fn lines() -> Vec<Line> {
    let mut files = Vec::new();
    collect(&root().join("operator/src"), &mut files);
    let folders = |path| fs::read_dir(path).into_iter().flatten().flatten().map(|it| it.path());
    for folder in folders(root().join("node")).flat_map(folders) {
        collect(&folder.join("src"), &mut files);
    }
    assert!(files.len() > 200, "the source trees are readable");
    files.iter().flat_map(|(path, text)| read(path, text)).collect()
}

fn read(path: &str, text: &str) -> Vec<Line> {
    let mut lines = Vec::new();
    for level in LEVELS {
        for (at, _) in text.match_indices(level) {
            let before = text[..at].chars().next_back();
            let whole_word = before.is_none_or(|c| !(c.is_alphanumeric() || c == '_'));
            let number = text[..at].lines().count();
            let comment = text[..at].lines().next_back().unwrap_or("").trim_start();
            if whole_word && !comment.starts_with("//") {
                lines.push(line(format!("{path}:{number}"), &text[at + level.len()..]));
            }
        }
    }
    lines
}

fn line(at: String, text: &str) -> Line {
    let message = String::new();
    let debugged = Vec::new();
    let fields = BTreeSet::new();
    let texts = BTreeSet::new();
    let mut line = Line { at, message, has_target: false, fields, texts, debugged };
    for argument in arguments(text) {
        let argument = argument.trim();
        let (name, value) = match argument.split_once(" = ") {
            Some((name, value)) if !argument.starts_with('"') => (name, value),
            _ => (argument.trim_start_matches(['%', '?']), argument),
        };
        if value.starts_with('%') {
            line.texts.insert(name.to_owned());
        }
        if value.starts_with('?') {
            line.debugged.push(argument.to_owned());
        }
        if let Some(text) = argument.strip_prefix('"') {
            line.message = text.trim_end_matches('"').to_owned();
        } else if argument.starts_with("target:") {
            line.has_target = true;
        } else if !argument.is_empty() {
            line.fields.insert(name.to_owned());
        }
    }
    line
}

/// The arguments of the statement, up to its closing parenthesis.
fn arguments(text: &str) -> Vec<String> {
    let mut found = vec![String::new()];
    let mut depth = 0;
    let mut quoted = false;
    let mut escaped = false;
    for c in text.chars() {
        match c {
            _ if escaped => {}
            '"' => quoted = !quoted,
            _ if quoted => {}
            '(' | '[' | '{' => depth += 1,
            ')' if depth == 0 => break,
            ')' | ']' | '}' => depth -= 1,
            ',' if depth == 0 => {
                found.push(String::new());
                continue;
            }
            _ => {}
        }
        escaped = quoted && c == '\\' && !escaped;
        found.last_mut().expect("it begins with one").push(c);
    }
    // A comment between the arguments is ignored.
    let code = |argument: &String| {
        let lines = argument.lines().filter(|line| !line.trim_start().starts_with("//"));
        lines.collect::<Vec<_>>().join("\n")
    };
    found.iter().map(code).collect()
}

fn collect(path: &Path, files: &mut Vec<(String, String)>) {
    let name = path.file_name().map(|name| name.to_string_lossy().into_owned());
    if matches!(name.as_deref(), Some("tests" | "tests.rs" | "contract.rs" | "testing.rs")) {
        return;
    }
    if let Ok(text) = fs::read_to_string(path) {
        let code = text.split("#[cfg(test)]\nmod tests {").next().expect("one part").to_owned();
        files.push((path.display().to_string(), code));
    }
    for entry in fs::read_dir(path).into_iter().flatten() {
        collect(&entry.expect("the source tree is readable").path(), files);
    }
}
