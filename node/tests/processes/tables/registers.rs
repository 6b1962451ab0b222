//! Repetitions, lists and imports in classes with the rules of a register. They share one ledger.

use std::{thread, time::Duration};

use cairn_base::clock;
use cairn_client::api::time::Zone;
use serde_json::json;

use crate::{client::Client, commands::text, trade::Market};

#[test]
fn a_register_keeps_its_acts_its_counts_and_its_values() {
    let market = Market::open("tables-registers");
    a_repetition_never_undoes_an_act_of_the_authority(&market);
    a_list_agrees_with_its_count(&market);
    an_amount_is_also_a_decimal_string_and_never_negative(&market);
    the_download_of_a_class_is_imported_unchanged(&market);
    other_columns_or_flags_import_no_row_again(&market);
    other_flags_bring_no_erased_row_back(&market);
}

fn a_repetition_never_undoes_an_act_of_the_authority(market: &Market) {
    market.run("class create car --records --unique vin+make --authority c");
    market.run("class create note --records --authority c");
    let act = |act: &str, id: &str| {
        market.run(&format!("authority {act} --asset {id} --reason law --key c"))
    };
    let create = |class: &str, vin: &str| {
        format!(r#"asset create --class {class} --data {{"vin":"{vin}","make":1}} --idempotent"#)
    };
    let id_of = |line: &str| text(&market.run(line), "asset_id").to_owned();
    let stays = |line: &str, id: &str, state: &str| {
        let said = market.says(line);
        assert!(
            said.contains(id) && said.contains(&format!("which is {state} now")),
            "{line}: {said}"
        );
    };
    for line in [create("car", "W1"), create("note", "W1")] {
        let id = id_of(&line);
        act("freeze", &id);
        stays(&line, &id, "frozen");
        act("unfreeze", &id);
        // Its owner may delete it, and create it again.
        market.run(&format!("record delete {id} --revision 1"));
        let second = id_of(&line);
        assert_ne!(second, id);
        act("withdraw --owner a", &second);
        stays(&line, &second, "withdrawn");
    }

    let line = create("car", "W2");
    let id = id_of(&line);
    act("reassign --owner a --to b", &id);
    market.run(&format!("record delete {id} --revision 1 --key b"));
    stays(&line, &id, "deleted");

    let line = create("car", "W3");
    let id = id_of(&line);
    market.run(&format!("record delete {id} --revision 1"));
    act("withdraw --owner a", &id_of(line.trim_end_matches(" --idempotent")));
    stays(&line, &id, "deleted");

    market.write("cars.csv", "vin,make\nW4,1\n");
    let import = "asset import cars.csv --class car";
    act("withdraw --owner a", text(&market.run(import), "id"));
    assert!(market.says(import).contains("row 2: the authority has withdrawn"));
    assert!(market.list("record list").is_empty());

    let note = id_of(&create("note", "W8"));
    let export =
        format!("_id,_state,_revision,_time,_written_by,_first_issue,vin\n{note},,1,,,1,W9\n");
    market.write("notes.csv", &export);
    market.refuses("asset import notes.csv --class note", "names an asset of this class");
    market.run("asset import notes.csv --class note --keep 2");
}

fn a_list_agrees_with_its_count(market: &Market) {
    let now = || {
        // Blocks before and after it have other times.
        thread::sleep(Duration::from_millis(20));
        let time = format!("{:.3}", Zone::UTC.at(clock::unix_ms()));
        thread::sleep(Duration::from_millis(20));
        time
    };
    market.run("class create bike --records --unique n");
    let create =
        |n: u8| market.run(&format!(r#"asset create --class bike --data {{"n":{n},"km":0}}"#));
    (1..=3).for_each(|n| drop(create(n)));
    let first = now();
    create(4);
    market.run(r#"record update bike/1 --revision 1 --data {"n":1,"km":5}"#);
    let second = now();
    market.run(r#"record update bike/2 --revision 1 --data {"n":2,"km":5}"#);
    market.run("record delete bike/4 --revision 1");
    let flags = [
        format!("--since {first}"),
        format!("--since {second}"),
        format!("--since {first} --until {second}"),
        format!("--since {second} --until {first}"),
        format!("--until {first}"),
        format!("--since {first} --filter asset.km=5 --issuer a"),
    ];
    for flags in &flags {
        for rows in ["assets", "transactions"] {
            let query = format!("query {rows} --class bike {flags}");
            let listed = market.list(&query).len();
            assert_eq!(market.run(&format!("{query} --count"))["count"], listed, "{query}");
        }
    }
    let query = format!("query assets --class bike --since {first}");
    let said = market.says(&format!("{query} --limit 1"));
    let cursor = said.split(' ').skip_while(|word| *word != "--cursor").nth(1).unwrap();
    assert_eq!(market.run(&format!("{query} --cursor {cursor}"))["data"], json!({"n": 1, "km": 5}));
}

fn an_amount_is_also_a_decimal_string_and_never_negative(market: &Market) {
    let schema = r#"{"properties":{"due":{"type":"string","format":"decimal"}}}"#;
    market.run(&format!("class create bill --schema {schema}"));
    market.write("bills.csv", "item,due\npens,12.00\n");
    let import = "asset import bills.csv --class bill --amount-column due";
    market.run(import);
    let bill = market.run("query assets --class bill");
    assert_eq!(json!([bill["amount"], bill["data"]["due"]]), json!(["12", "12.00"]));
    for amount in ["(3.00)", "3-", "−3"] {
        market.write("bills.csv", &format!("recipient,reference,due\nb,A-1,{amount}\n"));
        market.refuses(import, "-3");
        market.refuses("asset pay bills.csv --asset bill --amount-column due", "-3");
    }
}

fn the_download_of_a_class_is_imported_unchanged(market: &Market) {
    let rows = [
        json!({"phone": "+420123456789", "zip": "12345", "size": {"kg": 1.5, "box": {"in": {"cm": [1, "-"]}}}}),
        json!({"phone": "'=1", "zip": 12345, "size": {"kg": null}, "note": " a\t@b\r\n", "_id": ""}),
        json!({"phone": "'tis", "zip": "[1]", "size": {}, "note": "31.12.2026", "new": true, "old": null}),
        json!({"user.name": "bob", "user": {"name": "eve", "Invoice No.": null}, "Invoice No.": "7"}),
    ];
    market.run("class create contact");
    market.run("class create copy");
    market.write("contacts.json", &json!(rows).to_string());
    market.list("asset import contacts.json --class contact");
    // The count waits for the search index.
    assert_eq!(market.run("query assets --class contact --count")["count"], rows.len());
    let port = market.shell.url.rsplit(':').next().unwrap().parse().unwrap();
    let (_, file) = Client::new().get(port, "/explorer/classes/contact?format=csv").unwrap();
    market.write("contacts.csv", &file);
    market.list("asset import contacts.csv --class copy");
    let copies = market.list("query assets --class copy");
    assert_eq!(copies.len(), rows.len());
    assert!(
        rows.iter().all(|row| copies.iter().any(|copy| copy["data"] == *row)),
        "{file}{copies:?}"
    );
}

fn other_columns_or_flags_import_no_row_again(market: &Market) {
    market.run("class create meter");
    for (class, plant) in [(" --class meter", "W"), ("", "S")] {
        let import = format!("asset import kwh.csv{class} --amount-column kwh --owner-column to");
        let statuses = |flags: &str| {
            let rows = market.list(&format!("{import} {flags}"));
            Vec::from_iter(rows.iter().map(|row| text(row, "status").to_owned()))
        };
        market.write("kwh.csv", &format!("plant,kwh,to\n{plant}-1,5000,b\n"));
        market.run(&import);
        market.refuses(
            &format!("{import} --field plant=site"),
            "row 2: an asset that you have issued",
        );
        let rows = format!("{plant}-1,5000,b,x\n{plant}-1,70,b,x\n{plant}-1,5000,c,x\n");
        market.write("kwh.csv", &format!("plant,kwh,to,note\n{rows}"));
        market.refuses(&import, "row 2: an asset that you have issued");
        assert_eq!(statuses("--skip-changed"), ["skipped", "committed", "committed"]);
        assert_eq!(statuses("--again 2"), ["committed"; 3]);
        assert!(market.list(&import).iter().all(|row| row["resubmitted"] == true));
    }
    let with_class = "asset import kwh.csv --class meter --amount-column kwh --owner-column to";
    market.refuses(with_class, "an asset that you have issued has or had the same values");
    assert_eq!(market.run("query assets --class meter --count")["count"], 4);
}

fn other_flags_bring_no_erased_row_back(market: &Market) {
    market.run("class create guest --erasable-by issuer");
    let import = "asset import guests.csv --class guest";
    let renamed = format!("{import} --field name=person");
    let erase = |row: &serde_json::Value| {
        market.says(&format!("erase --asset {} --yes --wait-confirmed", text(row, "id")))
    };
    let erased = "row 2: an asset that you have issued was erased";
    let resembles = "row 2: an asset that you have issued has or had the same values";
    let statuses = |line: &str| {
        Vec::from_iter(market.list(line).iter().map(|row| text(row, "status").to_owned()))
    };

    // No fingerprint fits a row that has lost a column.
    market.write("guests.csv", "name,room\nAnn,1\n");
    erase(&market.run(import));
    assert_eq!(market.run(import)["resubmitted"], true);
    market.write("guests.csv", "name,floor\nAnn,3\n");
    market.refuses(import, erased);
    market.refuses(import, "confirms these columns for later imports");

    market.write("guests.csv", "name,room\nBen,2\nCleo,3\n");
    erase(&market.list(&format!("{import} --again 2-3"))[0]);
    assert_eq!(statuses(&format!("{renamed} --skip-changed")), ["skipped"; 2]);
    market.write("guests.csv", "name,floor\nAnn,3\nCleo,3\n");
    market.refuses(&format!("{import} --skip-changed"), erased);

    // Another file, and then the same one without the erased row and with a new one.
    for file in ["name,room\nDora,4\n", "name,room\nCleo,3\nEmil,5\n"] {
        market.write("guests.csv", file);
        assert!(statuses(import).iter().all(|status| status == "committed"));
    }

    // Other imports have come between, and the file has only an erased row.
    market.write("guests.csv", "name,room\nAnn,1\n");
    for flags in ["--field name=person", "--text room", "--field room=", "--to b", "--amount 2"] {
        market.refuses(&format!("{import} {flags}"), resembles);
    }
    market.write("guests.csv", "name,room,note\nAnn,1.0,late\n");
    assert_eq!(market.run(&format!("{import} --skip-changed --dry-run"))["new"], 0);
    assert_eq!(statuses(&format!("{import} --skip-changed")), ["skipped"]);
    assert_eq!(market.run(&format!("{import} --field note="))["resubmitted"], true);
    assert_eq!(market.run("query assets --class guest --count")["count"], 5);

    // The same values for another owner are another row.
    let owned = format!("{import} --owner-column to");
    market.write("guests.csv", "seat,to\nstalls,b\ncircle,b\n");
    market.refuses(&owned, "an asset that you have issued was erased");
    erase(&market.list(&format!("{owned} --again 2-3"))[0]);
    market.write("guests.csv", "seat,to\nbox,b\n");
    market.run(&owned);
    market.write("guests.csv", "seat,to\nstalls,c\n");
    assert_eq!(statuses(&owned), ["committed"]);
    market.write("guests.csv", "place,to\nstalls,b\n");
    market.refuses(&owned, resembles);

    // The last import stays readable, and no row resembles it.
    market.run("class create visit --erasable-by issuer");
    let import = "asset import visits.csv --class visit";
    let imported = |file: &str, flags: &str| {
        market.write("visits.csv", file);
        market.list(format!("{import} {flags}").trim_end())
    };
    let stops = |file: &str, flags: &str| {
        market.write("visits.csv", file);
        market.refuses(format!("{import} {flags}").trim_end(), erased);
    };
    imported("name,room\nAnn,1\nBen,\nCleo,3\n", "--amount 5")[..2]
        .iter()
        .for_each(|it| drop(erase(it)));
    stops("name\nAnn\n", "");
    stops("name,room,n\nAnn,1,7\n", "--amount-column n");
    assert_eq!(imported("name,room,n\nCleo,3,5\n", "--amount-column n")[0]["resubmitted"], true);
    imported("room,name,note\n4,Dora,late\n", "");
    // This asset has a key without a fingerprint, like a row of an earlier release.
    let former =
        market.run(r#"asset create --class visit --data {"name":"Emil","room":5} --idempotent"#);
    imported("name,room\nFay,6\n", "");
    erase(&serde_json::json!({ "id": former["asset_id"] }));
    stops("name,room\nEmil,5\n", "--text room");
    imported("name,room\nGus,7\n", "--again 2");
    imported("name,room\nHana,8\n", "");
}
