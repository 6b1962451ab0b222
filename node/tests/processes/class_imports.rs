//! Tables that are imported into a class.

use std::fs;

use serde_json::{Value, json};

use super::{commands::Shell, federation::Federation};

/// A running federation, and a shell that reaches it.
pub(crate) fn started(test: &str, validators: usize) -> (Federation, Shell) {
    let federation = Federation::start(test, validators);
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
    let mine = shell.key("mine.key");
    let bob = shell.key("bob.key");
    let schema = json!({"properties": {"serial": {"type": "string"}, "kg": {"type": "number", "maximum": 9}}});
    fs::write(shell.home.join("s.json"), schema.to_string()).unwrap();
    shell.says(&words("class create ore --schema s.json --unique serial --key mine.key"));
    let save = |rows: &str| {
        let rows = rows
            .replace("@bob", &super::commands::address(&bob))
            .replace("@mine", &mine)
            .replace(' ', "\n");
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

#[test]
fn an_import_takes_what_its_class_takes() {
    let (_federation, shell) = started("class-import-rules", 1);
    shell.key("a.key");
    let price = json!({"type": "string", "format": "decimal", "minimum": 0, "pattern": r"\.\d\d$"});
    let grade = json!({"oneOf": [{"const": "1"}, {"const": "2"}]});
    let schema = json!({"properties": {"price": price, "grade": grade, "valid_until": {}}});
    fs::write(shell.home.join("s.json"), schema.to_string()).unwrap();
    shell.says(&words(
        "class create bond --schema s.json --expires-field valid_until --decimals 3 --key a.key",
    ));
    let table = "Price,Grade,Valid until\n12.00,1,31 Dec 2099\n0.5,2,2 Jan 2020\n";
    fs::write(shell.home.join("a.csv"), table).unwrap();
    let done = shell.run(&words("asset import a.csv --class bond --key a.key --dry-run -o json"));
    let expected = json!([
        {"price": "12.00", "grade": "1", "valid_until": "2099-12-31"},
        {"price": "0.50", "grade": "2", "valid_until": "2020-01-02"},
    ]);
    assert_eq!(serde_json::from_slice::<Value>(&done.stdout).unwrap()["examples"], expected);
    let said = String::from_utf8(done.stderr).unwrap();
    assert!(said.contains("row 3: by its field `valid_until`, the asset is expired"), "{said}");

    fs::write(shell.home.join("a.json"), r#"[{"valid_until": "2099-12-31", "n": 1.25E7}]"#)
        .unwrap();
    shell.says(&words("asset import a.json --class bond --amount-column n --key a.key"));
    assert!(shell.says(&words("balance --key a.key")).contains("12500000.000"));
    let create = words("asset create --class bond --key a.key --data");
    let said = shell
        .fails(1, &[&create[..], &[r#"{"price":"-1.00","valid_until":"2099-12-31"}"#]].concat());
    assert!(said.contains("must be at least 0"), "{said}");
}

#[test]
fn a_row_whose_date_was_imported_as_text_is_not_imported_again() {
    let (_federation, shell) = started("class-import-earlier", 1);
    shell.key("a.key");
    shell.says(&words("class create seat --unique name --key a.key"));
    for (class, seat) in [("", "stalls"), ("--class seat", "circle")] {
        let table = format!("name,sold\n{seat},3/24/2026 9:08 PM\n");
        fs::write(shell.home.join("a.csv"), table).unwrap();
        let import = |flags| {
            shell.values(&words(&format!("asset import a.csv --key a.key {class} {flags}")))
        };
        // `--text` reads the column as earlier releases did.
        let first = import("--text sold");
        assert_eq!(ids(&import("")), ids(&first), "{class}");
        assert!(class.is_empty() || ids(&import(r#"--metadata {"run":2}"#)) == ids(&first));
    }
}
