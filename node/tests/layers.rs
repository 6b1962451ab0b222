//! Checks which crate or module may depend on which, and that one set of features serves all tests.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

/// The folders below `node/`. A crate may depend on its own folder and on earlier ones.
const LAYERS: &[&str] = &[
    "rules",
    "platform",
    "sdk",
    "storage",
    "replication",
    "services",
    "interfaces",
    "program",
    "testkit",
];

/// Crates that are deterministic, and all that they may depend on.
#[rustfmt::skip]
const PURE: &[(&str, &[&str])] = &[
    ("simd", &["blake3", "curve25519-dalek", "fearless_simd"]),
    ("ledger", &["blake3", "cairn-simd", "curve25519-dalek", "ed25519-dalek", "five8", "hex", "keccak", "serde", "serde_json", "sha2", "thiserror", "unicode-normalization"]),
    ("moves", &["cairn-ledger", "hex", "serde", "serde_json", "sha2", "thiserror"]),
    ("packed", &["five8", "memchr"]),
    ("consensus", &["blake3", "bytes", "cairn-ledger", "foldhash", "malachite-core", "malachite-types", "thiserror"]),
];

struct Crate {
    name: String,
    /// The index of its folder in [`LAYERS`].
    layer: usize,
    /// Without the dependencies of its tests.
    dependencies: Vec<String>,
}

fn node() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn folders(path: &Path) -> BTreeSet<String> {
    let entries = fs::read_dir(path).expect("the source tree is readable").flatten();
    let folders = entries.filter(|entry| entry.path().is_dir());
    folders.map(|folder| folder.file_name().to_string_lossy().into_owned()).collect()
}

fn crates() -> Vec<Crate> {
    let mut crates = Vec::new();
    for (layer, folder) in LAYERS.iter().map(|name| node().join(name)).enumerate() {
        for name in folders(&folder) {
            let text = fs::read_to_string(folder.join(&name).join("Cargo.toml")).expect(&name);
            let manifest: toml::Table = text.parse().expect("the manifest is TOML");
            let table = manifest["dependencies"].as_table().expect("dependencies are a table");
            crates.push(Crate { name, layer, dependencies: table.keys().cloned().collect() });
        }
    }
    crates
}

fn find<'a>(crates: &'a [Crate], name: &str) -> &'a Crate {
    crates.iter().find(|it| it.name == name).unwrap_or_else(|| panic!("{name} is in no layer"))
}

#[test]
fn a_crate_depends_only_on_its_own_layer_and_earlier_ones() {
    let crates = crates();
    for Crate { name, layer, dependencies } in &crates {
        for used in dependencies.iter().filter_map(|used| used.strip_prefix("cairn-")) {
            assert!(find(&crates, used).layer <= *layer, "{name} may not use {used}");
        }
    }
}

#[test]
fn every_crate_is_in_a_layer_whose_readme_names_it() {
    for name in folders(node()) {
        assert!(!node().join(&name).join("Cargo.toml").exists(), "move node/{name} into a layer");
    }
    for Crate { name, layer, .. } in crates() {
        let path = node().join(LAYERS[layer]).join("README.md");
        let text = fs::read_to_string(&path).expect("each layer has a README");
        assert!(text.contains(&format!("| [`{name}`](")), "{} lacks {name}", path.display());
    }
}

#[test]
fn rules_and_votes_have_no_clock_no_randomness_and_no_runtime() {
    let crates = crates();
    for (name, allowed) in PURE {
        for used in &find(&crates, name).dependencies {
            assert!(allowed.contains(&used.as_str()), "{name} may not depend on {used}");
        }
    }
}

/// An auditor of the verifier need not read any other crate of Cairn.
#[test]
fn the_verifier_stands_alone() {
    let text =
        fs::read_to_string(node().join("rules/verifier/Cargo.toml")).expect("it is readable");
    let manifest: toml::Table = text.parse().expect("the manifest is TOML");
    let features = manifest["features"].as_table().expect("features are a table");
    assert!(features.keys().eq(["testing"]), "only tests may enable an optional dependency");
    let table = manifest["dependencies"].as_table().expect("dependencies are a table");
    let required = table.iter().filter(|(_, entry)| entry.get("optional").is_none());
    let used: Vec<&String> = required.map(|(name, _)| name).collect();
    assert!(used.len() <= 7 && !used.iter().any(|name| name.starts_with("cairn")), "{used:?}");
}

/// Only one crate uses the client, because its calls have no timeouts and its errors are ambiguous.
#[test]
fn only_one_crate_speaks_to_tikv() {
    let uses = |it: &Crate| it.dependencies.iter().any(|used| used == "tikv-client");
    assert_eq!(crates().into_iter().filter(uses).map(|it| it.name).collect::<Vec<_>>(), ["tikv"]);
}

/// The files of one of `cairn-chain`'s modules, each with its code. Comments and tests are left out.
fn chain_module(name: &str) -> Vec<(PathBuf, String)> {
    let root = node().join("replication/chain/src").join(name);
    let mut paths = vec![root.with_extension("rs"), root];
    let mut files = Vec::new();
    while let Some(path) = paths.pop() {
        if let Ok(entries) = fs::read_dir(&path) {
            paths.extend(entries.flatten().map(|entry| entry.path()));
        } else if path.is_file() && !path.ends_with("tests.rs") {
            let text = fs::read_to_string(&path).expect("the source tree is readable");
            let lines = text.lines().take_while(|line| *line != "mod tests {");
            let code: Vec<_> = lines.filter(|line| !line.trim_start().starts_with("//")).collect();
            files.push((path, code.join("\n")));
        }
    }
    files
}

/// The modules of `cairn-chain`, in the order of the table that introduces the crate.
fn chain_modules() -> Vec<String> {
    let path = node().join("replication/chain/src/lib.rs");
    let text = fs::read_to_string(path).expect("the source tree is readable");
    let rows = text.lines().filter(|line| line.starts_with("//! |"));
    let modules: Vec<_> = rows.filter_map(|row| row.split('`').nth(1)).map(str::to_owned).collect();
    let declared = text.lines().filter(|line| line.contains("mod ") && line.ends_with(';'));
    assert_eq!(modules.len(), declared.count(), "the table lists every module");
    modules
}

#[test]
fn a_module_of_the_chain_imports_only_earlier_ones() {
    let modules = chain_modules();
    for (index, module) in modules.iter().enumerate() {
        for (path, code) in chain_module(module) {
            for after_crate in code.split("crate::").skip(1) {
                let statement = after_crate.split(';').next().unwrap_or_default();
                for word in statement.split(|c: char| !c.is_alphanumeric() && c != '_') {
                    let is_later = modules[index + 1..].iter().any(|later| later == word);
                    assert!(!is_later, "{} may not import {word}", path.display());
                }
            }
        }
    }
}

#[test]
fn the_deterministic_chain_has_no_thread_and_no_task() {
    for (path, code) in chain_module("deterministic") {
        for word in ["tokio", "thread::", "async "] {
            assert!(!code.contains(word), "{} may not use {word}", path.display());
        }
    }
}

/// The packages of others that a selection compiles, each with its features.
fn compiled(selection: &str) -> BTreeSet<String> {
    let tree = Command::new(env!("CARGO"))
        .args(["tree", "--frozen", "--prefix=none", "--format={p} {f}", selection])
        .current_dir(node())
        .output()
        .expect("cargo runs");
    assert!(tree.status.success(), "{}", String::from_utf8_lossy(&tree.stderr));
    let text = String::from_utf8_lossy(&tree.stdout).replace(" (*)", "");
    let of_others = text.lines().filter(|line| !line.is_empty() && !line.starts_with("cairn-"));
    of_others.map(str::to_owned).collect()
}

#[test]
fn one_package_selects_the_features_of_the_whole_workspace() {
    let all = compiled("--workspace");
    let selected = compiled("--package=cairn-features");
    let missing: Vec<_> = all.difference(&selected).collect();
    assert!(missing.is_empty(), ".ci/features/Cargo.toml does not select {missing:#?}");
}
