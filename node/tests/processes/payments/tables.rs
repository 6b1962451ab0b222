//! `cairn asset pay`.

use std::{
    fmt::Write as _,
    fs,
    io::{BufRead, BufReader},
};

use cairn_client::{SigningKey, keys::address_of};
use serde_json::{Value, json};

use super::{Bank, assert_stops};

impl Bank {
    /// Writes `pay.csv`, in which `@A` to `@D` are the addresses.
    fn write_table(&self, text: &str) {
        let names = ["@A", "@B", "@C", "@D"].into_iter().zip(&self.keys);
        let text = names
            .fold(text.to_owned(), |text, (name, key)| text.replace(name, &super::address(key)));
        fs::write(self.shell.home.join("pay.csv"), text).unwrap();
    }

    /// The requests and the blocks that a command takes. It prints a table.
    fn cost(&self, line: &str) -> [u64; 2] {
        let node = &self.federation.nodes[0];
        let count = || {
            let (_, page) = node.asks(node.admin, "/metrics").unwrap();
            let series = page.lines().filter(|it| it.starts_with("cairn_http_requests_total{"));
            // The client reads the status again as time passes.
            let series = series.filter(|it| !it.contains("status\","));
            let requests = series.map(|it| it.rsplit(' ').next().unwrap().parse::<u64>().unwrap());
            [requests.sum::<u64>(), node.end().unwrap()]
        };
        let before = count();
        self.shell.says(&Vec::from_iter(line.split_whitespace()));
        let after = count();
        [after[0] - before[0], after[1] - before[1]]
    }
}

fn statuses(rows: &[Value]) -> Vec<&str> {
    rows.iter().map(|row| row["status"].as_str().unwrap()).collect()
}

#[test]
fn a_table_is_checked_whole_before_any_row_is_paid() {
    let bank = Bank::open("pay-checks", 1);
    bank.run("class create eur --key a.key --decimals 2").unwrap();
    let created = bank.run("asset create --key a.key --class eur --data {} --amount 100").unwrap();
    let asset = created["asset_id"].as_str().unwrap();
    let pay = ["asset", "pay", "pay.csv", "--key", "a.key", "--asset", "eur"];

    let head = "recipient,amount,reference\n@B,1,A-1\n";
    #[rustfmt::skip]
    let faulty = [
        ("@B,1,A-1",     "row 3: the reference is that of row 2"),
        ("@C,2,a-1",     "row 3: the reference is that of row 2"),
        ("@C,0.0001,A-2", "never rounded"),
        ("@C,-2,A-2",    "row 3: the amount -2"),
        ("bob,2,A-2",    "row 3: the recipient is invalid"),
        ("@C,1,250.00,A-2", "may be shifted by a separator"),
        ("@C,1,250.00,",  "may be shifted by a separator"),
        ("@C,2,202701020000123000", "may have rounded references"),
        ("@C,49.5,A-2\n@D,50.5,A-3", "can spend 100.00, which is 1.00 too little"),
        ("@C,2,",        "row 3: there is no reference"),
        ("@C,99.5,A-2",  "can spend 100.00, which is 0.50 too little"),
    ];
    for (row, why) in faulty {
        bank.write_table(&format!("{head}{row}\n"));
        let said = bank.shell.fails(1, &pay);
        assert!(said.contains(why), "{row}: {said}");
    }
    bank.write_table("payee,amount,reference\n@B,1,A-1\n");
    assert!(bank.shell.fails(1, &pay).contains("--recipient-column"));

    bank.write_table(
        "\u{feff}Refunds\r\n\r\nName;Recipient;Amount;Reference\r\nShop;@B;12,50;007\r\n\r\nShop;@B;12,50;008\r\n",
    );
    assert!(bank.shell.fails(1, &pay).contains("add --field 'Name='"));
    let without_names = [&pay[..], &["--field", "Name="]].concat();
    let dry_run = bank.shell.run(&[&without_names[..], &["--dry-run"]].concat());
    assert!(String::from_utf8_lossy(&dry_run.stderr).contains("to pay: 25.00 in 2 rows"));
    assert_eq!(bank.balances(asset), [10_000, 0, 0, 0]);
    let paid = bank.shell.values(&without_names);
    assert_eq!(statuses(&paid), ["paid", "paid"]);
    let path = format!("/api/v2/transactions/{}", paid[0]["id"].as_str().unwrap());
    let node = &bank.federation.nodes[0];
    let (_, transaction) = node.asks(node.api, &path).unwrap();
    assert!(transaction.contains(r#""reference":"007""#), "{transaction}");
    assert!(!transaction.contains("Shop"), "other columns stay private: {transaction}");

    for edited in ["@B,12.51,007", "@C,12.50,007"] {
        bank.write_table(&format!("recipient,amount,reference\n@D,1,9\n{edited}\n"));
        let said = bank.shell.fails(1, &pay);
        assert!(said.contains("row 3: the reference was paid by transaction"), "{edited}: {said}");
    }
    bank.run("asset transfer --key a.key --asset eur --to @D:1 --idempotency-key inv-7").unwrap();
    bank.write_table("recipient,amount,reference\n@B,12.50,7\n@D,1,inv-7\n");
    let said = bank.shell.fails(1, &pay);
    assert!(said.contains("this is paid already") && said.contains("--skip 2"), "{said}");
    assert!(!said.contains("row 2:") && !said.contains("row 3:"), "both rows are named: {said}");
    bank.write_table("reference\tamount\trecipient\n009\t74\t@D\n008\t12.5\t@B\n");
    assert_eq!(statuses(&bank.shell.values(&pay)), ["paid", "paid_earlier"]);
    assert_eq!(bank.balances(asset), [0, 2500, 0, 7500]);
}

#[test]
fn a_table_is_reviewed_and_paid_in_its_own_assets() {
    let bank = Bank::open("pay-review", 1);
    let [eur, jpy] = [("eur", 2), ("jpy", 0)].map(|(class, decimals)| {
        let rules = format!("--decimals {decimals} --authority @A");
        bank.run(&format!("class create {class} --key a.key {rules}")).unwrap();
        let create = format!("asset create --key a.key --class {class} --data {{}} --amount 100");
        bank.run(&create).unwrap()["asset_id"].as_str().unwrap().to_owned()
    });
    let line = |flags: &str| bank.words(&format!("asset pay pay.csv --key a.key {flags}"));
    let pay =
        |flags: &str| bank.shell.values(&Vec::from_iter(line(flags).iter().map(String::as_str)));
    let stops = |table: &str, flags: &str, why: &str| {
        bank.write_table(table);
        let said = bank.shell.fails(1, &Vec::from_iter(line(flags).iter().map(String::as_str)));
        assert!(said.contains(why), "{table}: {said}");
    };

    let mixed = "recipient,amount,currency,reference\n@B,10,EUR,2027-01\n@C,50,JPY,C-2\n";
    stops(mixed, "--asset eur", "column \"currency\" is not used");
    stops(&mixed.replace(",50,", ",101,"), "--asset-column currency", "1 too little of jpy");
    let cut = "recipient,reference,amount,note\n@B,A-1,1,250.00\n@C,A-2,20.00\n";
    stops(cut, "--asset eur", "the rest of the amount");
    let off_curve = "8opHzTAnfzRpPEx21XtnrVTX28YQuCpAjcn1PczScKh";
    stops(
        &mixed.replace("@C", off_curve),
        "--asset-column currency --dry-run",
        "row 3: the recipient",
    );
    assert_eq!(bank.balances(&eur), [10_000, 0, 0, 0]);

    bank.write_table(mixed);
    assert_eq!(statuses(&pay("--asset eur --only currency=EUR")), ["paid"]);
    let rows = pay("--asset-column currency");
    assert_eq!(statuses(&rows), ["paid_earlier", "paid"]);
    assert_eq!((&rows[1]["recipient"], &rows[1]["asset_id"]), (&json!(bank.keys[2]), &json!(jpy)));
    assert_eq!(rows[0]["total"], json!({ "to_pay": "0.00", "paid_earlier": "10.00" }));
    stops(
        &mixed.replace("2027-01", "Jan-27"),
        "--asset-column currency",
        "a changed form of \"2027-01\"",
    );
    bank.write_table(&mixed.replace("2027-01", "Feb-27"));
    assert_eq!(statuses(&pay("--asset-column currency")), ["paid", "paid_earlier"]);

    bank.write_table("recipient,amount\n@D,2\n@D,1\n@B+@C,4\n");
    assert_eq!(statuses(&pay("--asset eur --batch bonus")), ["paid"; 3]);
    bank.write_table("recipient,amount\n@C,5\n@D,1\n@D,2\n");
    let statuses_now = pay("--asset eur --batch bonus");
    assert_eq!(statuses(&statuses_now), ["paid", "paid_earlier", "paid_earlier"]);
    stops(
        "recipient,amount\n@D,1\n@D,3\n",
        "--asset eur --batch bonus",
        "row 3: this batch has paid",
    );
    stops(
        "recipient,amount,Order\n@D,2,O-1\n@C+@B,4,O-2\n",
        "--asset eur --reference-column Order",
        "rows 2-3: you have last paid the recipient this amount with --batch 'bonus'",
    );
    assert_eq!(
        (bank.balances(&eur), bank.balances(&jpy)),
        ([6800, 2000, 500, 300], [50, 0, 50, 0])
    );

    bank.run(&format!("authority freeze --asset {jpy} --key a.key --reason audit")).unwrap();
    stops("recipient,amount\n@D,1\n", "--asset jpy --batch late --dry-run", "jpy is frozen");
}

#[test]
fn a_change_to_or_from_a_batch_is_seen_without_search_and_under_a_seal() {
    let mut bank = Bank::open("pay-sealed", 1);
    let node = &mut bank.federation.nodes[0];
    node.stop();
    let mut command = node.command();
    node.start_by(command.arg("--search=false"));
    node.serves();
    node.commits();
    bank.run("reader publish --key a.key").unwrap();
    for seal in ["", "--seal reference --for @A"] {
        let asset = bank.create(&["@A:9"]);
        // The references of the two assets differ.
        let pay = |name: &str, is_batch: bool, new: &str| {
            let name = format!("{name}{}", seal.len());
            let mut line = format!("asset pay pay.csv --key a.key --asset {asset} {seal} {new}");
            if is_batch {
                bank.write_table("recipient,amount\n@B,1\n");
                write!(line, " --batch {name}").unwrap();
            } else {
                bank.write_table(&format!("recipient,amount,reference\n@B,1,{name}\n"));
            }
            bank.run(&line).map(|mut row| row["status"].take())
        };
        for (name, status) in [("A-", "paid"), ("A-", "paid_earlier"), ("B-", "paid")] {
            assert_eq!(pay(name, true, "").unwrap(), status);
        }
        // A payment is also found after its recipient has spent it.
        bank.run(&format!("asset transfer --key b.key --asset {asset} --to @C:2")).unwrap();
        assert_stops(pay("C-", false, ""), "this amount with --batch");
        for (name, new) in [("C-", "--new 2"), ("D-", "")] {
            assert_eq!(pay(name, false, new).unwrap(), "paid");
        }
        assert_stops(pay("E-", true, ""), "this amount under a reference");
        assert_eq!(bank.balances(&asset), [5, 2, 2, 0]);
    }
}

#[test]
fn payouts_and_balances_take_no_request_or_block_for_each_row() {
    let bank = Bank::open("pay-costs", 1);
    let asset = bank.create(&["@A:2000"]);
    let costs = [40_u8, 160].map(|rows| {
        let mut table = "recipient,amount,reference\n".to_owned();
        let mut assets = "number,rows\n".to_owned();
        for row in 0..rows {
            let recipient = address_of(&SigningKey::from_seed([row; 32]).public());
            writeln!(table, "{recipient},{},R{rows}-{row}-A", rows / 40).unwrap();
            writeln!(assets, "N{row},R{rows}").unwrap();
        }
        bank.write_table(&table);
        fs::write(bank.shell.home.join("assets.csv"), assets).unwrap();
        bank.cost("asset import assets.csv --key b.key");
        let pay = format!("asset pay pay.csv --key a.key --asset {asset}");
        let batch = format!("{pay} --batch B{rows} --field reference=");
        let first_batch = format!("{batch} --new 2-999");
        let lines: [&str; 5] = [&pay, &pay, &first_batch, &batch, "balance --key b.key"];
        lines.map(|line| bank.cost(line))
    });
    for (small, large) in costs[0].into_iter().zip(costs[1]) {
        assert!(large[0] <= small[0] + 20 && large[1] <= 20, "{costs:?}");
    }
    let [_, again, _, batch_again, _] = costs[1];
    assert_eq!([again[1], batch_again[1]], [0, 0]);

    // Each of these assets is an account of its own.
    let mut table = "recipient,amount,reference,asset\n".to_owned();
    for row in &bank.shell.values(&["balance", "--key", "b.key"])[..60] {
        let id = row["asset_id"].as_str().unwrap();
        writeln!(table, "@C,1,R-{id},{id}").unwrap();
    }
    bank.write_table(&table);
    let [_, blocks] = bank.cost("asset pay pay.csv --key b.key --asset-column asset");
    assert!(blocks <= 40, "60 assets have taken {blocks} blocks");
}

#[test]
fn each_row_is_paid_once_although_runs_are_killed_and_overlap() {
    const ROWS: u64 = 1100;
    let bank = Bank::open("pay-once", 1);
    let asset = bank.create(&[&format!("@A:{ROWS}")]);
    let mut table = "recipient,amount,reference\n".to_owned();
    for row in 0..ROWS {
        writeln!(table, "@B,1,R-{row}").unwrap();
    }
    bank.write_table(&table);
    let line = format!("asset pay pay.csv --key a.key --asset {asset}");
    let node = &bank.federation.nodes[0];
    let before = node.height().unwrap();

    let mut killed = bank.spawn(&line);
    let mut output = BufReader::new(killed.stdout.take().unwrap());
    assert!(output.read_line(&mut String::new()).unwrap() > 0);
    killed.kill().unwrap();
    killed.wait().unwrap();
    let blocks = node.height().unwrap() - before;
    assert!(blocks < 50, "500 payments or more have taken {blocks} blocks");

    let runs = [bank.spawn(&line), bank.spawn(&line)];
    std::thread::scope(|scope| {
        for run in runs {
            scope.spawn(|| {
                let done = run.wait_with_output().unwrap();
                assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
                assert_eq!(done.stdout.lines().count() as u64, ROWS);
            });
        }
    });
    assert_eq!(bank.balances(&asset), [0, ROWS, 0, 0]);
}
