//! Checks which crate may depend on which, how large a crate may be, and that one set of features
//! serves all tests.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

/// The crates below `node/`, from the inside to the outside. A crate may depend on those of
/// earlier lines.
const LAYERS: &[&[&str]] = &[
    &["json", "simd"],
    &["primitives"],
    &["base", "heap", "ledger", "metrics", "testing", "verifier"],
    &[
        "api-types",
        "consensus",
        "keys",
        "mesh",
        "moves",
        "seal",
        "store-traits",
        "tables",
        "telemetry",
        "tikv",
    ],
    &["client", "console", "direct", "monitor", "order", "signer", "store"],
    &["context", "history", "mempool", "store-change"],
    &["archive", "chain", "feed", "query"],
    &["accounts", "erasure", "events", "links", "observer", "pruning", "search", "sql"],
    &["api", "outbox"],
    &["explorer", "sink"],
    &["server"],
    &["dev", "linking"],
    &["cli"],
    &["faults", "fuzz"],
];

/// The size of a crate without its tests, in lines.
const LINES_MAX: usize = 15_000;

/// Crates that are deterministic, and all that they may depend on.
#[rustfmt::skip]
const PURE: &[(&str, &[&str])] = &[
    ("json", &["thiserror"]),
    ("simd", &["blake3", "curve25519-dalek", "fearless_simd"]),
    ("primitives", &["blake3", "cairn-json", "cairn-simd", "curve25519-dalek", "ed25519-dalek", "five8", "hex", "keccak", "serde", "sha2", "thiserror"]),
    ("ledger", &["blake3", "cairn-json", "cairn-primitives", "cairn-simd", "five8", "hex", "serde", "serde_json", "sha2", "thiserror"]),
    ("moves", &["cairn-ledger", "hex", "serde", "serde_json", "sha2"]),
    ("consensus", &["cairn-ledger", "malachite-core", "malachite-types", "thiserror"]),
    ("direct", &["blake3", "bytes", "cairn-consensus", "cairn-ledger", "foldhash"]),
];

fn node() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn crates() -> Vec<String> {
    let folders = fs::read_dir(node()).expect("the source tree is readable").flatten();
    let folders = folders.filter(|folder| folder.path().join("Cargo.toml").exists());
    folders.map(|folder| folder.file_name().to_string_lossy().into_owned()).collect()
}

fn dependencies(name: &str) -> Vec<String> {
    let text = fs::read_to_string(node().join(name).join("Cargo.toml")).expect("it has a manifest");
    let manifest: toml::Table = text.parse().expect("the manifest is TOML");
    manifest["dependencies"].as_table().expect("it has some").keys().cloned().collect()
}

fn layer_of(name: &str) -> usize {
    let layer = LAYERS.iter().position(|layer| layer.contains(&name));
    layer.unwrap_or_else(|| panic!("{name} is in no layer"))
}

#[test]
fn a_crate_depends_only_on_inner_layers() {
    for name in crates() {
        let layer = layer_of(&name);
        for used in dependencies(&name).iter().filter_map(|used| used.strip_prefix("cairn-")) {
            assert!(layer_of(used) < layer, "{name} may not use {used}");
        }
    }
}

#[test]
fn rules_and_votes_have_no_clock_no_randomness_and_no_runtime() {
    for (name, allowed) in PURE {
        for used in dependencies(name) {
            assert!(allowed.contains(&used.as_str()), "{name} may not depend on {used}");
        }
    }
}

/// An auditor of the verifier need not read any other crate of Cairn.
#[test]
fn the_verifier_stands_alone() {
    let used = dependencies("verifier");
    assert!(used.len() <= 7 && !used.iter().any(|name| name.starts_with("cairn")), "{used:?}");
}

/// Only one crate uses the client, because its calls have no timeouts and its errors are ambiguous.
#[test]
fn only_one_crate_speaks_to_tikv() {
    let uses = |name: &String| dependencies(name).iter().any(|used| used == "tikv-client");
    assert_eq!(crates().into_iter().filter(uses).collect::<Vec<_>>(), ["tikv"]);
}

#[test]
fn no_crate_is_too_large() {
    for name in crates() {
        let lines = lines_without_tests(node().join(&name).join("src"));
        assert!((1..=LINES_MAX).contains(&lines), "{name} has {lines} lines without its tests");
    }
}

fn lines_without_tests(path: PathBuf) -> usize {
    if path.file_stem().is_some_and(|stem| stem == "tests") {
        return 0;
    }
    if let Ok(entries) = fs::read_dir(&path) {
        return entries.flatten().map(|entry| lines_without_tests(entry.path())).sum();
    }
    let is_rust = path.extension().is_some_and(|extension| extension == "rs");
    let text = fs::read_to_string(path).ok().filter(|_| is_rust).unwrap_or_default();
    text.split("#[cfg(test)]\nmod tests {").next().map_or(0, |code| code.lines().count())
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
    let (all, selected) = (compiled("--workspace"), compiled("--package=cairn-features"));
    let missing: Vec<_> = all.difference(&selected).collect();
    assert!(missing.is_empty(), ".ci/features/Cargo.toml does not select {missing:#?}");
}
