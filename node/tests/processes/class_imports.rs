//! Tables that are imported into a class.

use std::fs;

use serde_json::{Value, json};

use super::{commands::Shell, federation::Federation};

/// A federation of the newest protocol, and a shell that reaches it.
pub(crate) fn started(test: &str, validators: usize) -> (Federation, Shell) {
    let mut federation = Federation::found_changing(test, validators, validators);
    federation.start_all();
    let shell = Shell::at(&federation.scratch.0, federation.nodes[0].api);
    (federation, shell)
}

pub(crate) fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

fn ids(reports: &[Value]) -> Vec<&Value> {
    reports.iter().map(|report| &report["id"]).collect()
}

#[test]
fn an_invalid_or_edited_file_is_reported_and_writes_nothing() {
    let (federation, shell) = started("class-import", 1);
    let (mine, bob) = (shell.key("mine.key"), shell.key("bob.key"));
    let schema = json!({"properties": {"serial": {"type": "string"}, "kg": {"type": "number", "maximum": 9}}});
    fs::write(shell.home.join("s.json"), schema.to_string()).unwrap();
    shell.says(&words("class create ore --schema s.json --unique serial --key mine.key"));
    let save = |rows: &str| {
        let rows = rows.replace("@bob", &bob).replace("@mine", &mine).replace(' ', "\n");
        fs::write(shell.home.join("a.csv"), format!("Serial.,kg,owner,bags\n{rows}\n")).unwrap();
    };
    let import = words(
        "asset import a.csv --class ore --owner-column owner --amount-column bags --key mine.key",
    );
    save("17,1.50,@bob,5 B,2,@mine,1");
    let first = shell.values(&import);
    assert_eq!(shell.value(&["balance", "--owner", &bob])["own"], "5");
    let height = federation.nodes[0].end();

    save("C,1,@bob,1 D,10,@bob,1 c,2,@bob,1 E,1,nobody,1 F,1,@bob,2.5 G,1,,1");
    let said = shell.fails(1, &import);
    for part in [
        "row 3: `asset.data.kg` must be at most 9",
        "row 4: `serial` is unique, and row 2",
        "row 5: the owner is invalid",
        "row 6: the amount 2.5",
        "row 7: column \"owner\" has no owner",
        "--skip 3-7",
    ] {
        assert!(said.contains(part), "{part}: {said}");
    }

    let said = shell.fails(1, &[&import[..], &["--field", "Serial.=number"]].concat());
    assert!(said.contains("--field 'COLUMN=serial'"), "{said}");

    save("C,1,@bob,1 17,1.5,@bob,5 B,3,@bob,2");
    let done = shell.run(&[&import[..], &["-o", "json"]].concat());
    let report: Value = serde_json::from_slice(&done.stdout).unwrap();
    let differences = json!([
        {"field": "asset.data.kg", "file": 3, "ledger": 2},
        {"field": "first owner", "file": bob, "ledger": mine},
        {"field": "first amount", "file": "2", "ledger": "1"},
    ]);
    assert_eq!(
        report,
        json!({"row": 4, "id": first[1]["id"], "status": "differs", "differences": differences})
    );
    assert_eq!((done.status.code(), federation.nodes[0].end()), (Some(1), height));

    shell.says(&words("class update ore --description later --key mine.key"));
    let again = shell.values(&[&import[..], &["--skip-changed"]].concat());
    assert_eq!(ids(&again[1..]), ids(&first));
    let states: Vec<_> = again.iter().map(|it| it["status"].as_str().unwrap()).collect();
    assert_eq!(states, ["committed", "committed", "differs"]);
}

#[test]
fn a_new_version_of_a_class_without_unique_fields_makes_no_second_assets() {
    let (_federation, shell) = started("class-import-version", 1);
    shell.key("a.key");
    shell.says(&words("class create seat --key a.key"));
    fs::write(shell.home.join("a.csv"), "name,price\nstalls,5\nstalls,5\nstalls,5\n").unwrap();
    let import = words("asset import a.csv --class seat --key a.key");
    let first = shell.values(&import);
    assert_ne!(first[0]["id"], first[1]["id"]);
    shell.says(&words("class update seat --description later --key a.key"));
    assert_eq!(ids(&shell.values(&import)), ids(&first));
}
