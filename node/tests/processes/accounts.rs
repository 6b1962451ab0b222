//! The commands for accounts, and their index across a restart with damage.

use std::fs;

use super::{
    commands::{Shell, text},
    federation::Federation,
};

#[test]
fn a_statement_is_the_same_after_the_doctor_has_removed_a_damaged_index() {
    let mut federation = Federation::start("accounts", 1);
    let node = &mut federation.nodes[0];
    let shell = Shell::at(&federation.scratch.0, node.api);
    let [alice, bob] = ["a.key", "b.key"].map(|name| shell.key(name));
    let made = shell.value(&[
        "asset",
        "create",
        "--key",
        "a.key",
        "--data",
        r#"{"a":1}"#,
        "--amount",
        "10",
    ]);
    let asset = text(&made, "asset_id");
    shell.says(&[
        "asset",
        "transfer",
        "--key",
        "a.key",
        "--asset",
        asset,
        "--to",
        &format!("{bob}:3"),
    ]);
    let later = shell.value(&["balance", "--owner", &bob, "--at", "2999-12-31"]);
    assert_eq!((text(&later, "own"), later["final"].as_bool()), ("3", Some(false)));
    assert_eq!(shell.values(&["asset", "holders", asset]).len(), 2);
    assert_eq!(shell.value(&["asset", "supply", asset])["circulating"], "10");
    assert!(shell.fails(2, &["status", "-o", "csv"]).contains("cairn statement"));

    let statement =
        ["statement", "--owner", &alice, "--asset", asset, "--since", "2020-01-01", "-o", "csv"];
    let sheet = shell.says(&statement);
    let rows: Vec<_> = sheet
        .lines()
        .map(|line| [2, 5, 9, 14].map(|at| line.split(',').nth(at).unwrap()))
        .collect();
    let expected = [
        ["kind", "net_own", "own", "counterparties"],
        ["opening", "", "0", ""],
        ["issued", "10", "10", ""],
        ["sent", "-3", "7", &bob],
        ["closing", "", "7", ""],
    ];
    assert_eq!(rows, expected);

    assert!(node.stop().success());
    fs::write(node.data().join("accounts/version"), "damaged").unwrap();
    let said = shell.says(&["doctor", "--config", node.config().to_str().unwrap()]);
    assert!(said.contains("the index of accounts was removed"), "{said}");
    node.start_and_serve();
    assert_eq!(shell.says(&statement), sheet);
}
