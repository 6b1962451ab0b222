//! The command's reading and review, against a ledger in memory.

mod random;

use cairn_base::exit::Failure;
use cairn_client::{Decimals, Difference, PublicKey, SigningKey, TransactionId};
use cairn_tables::Plan;
use clap::Parser;

use super::{
    Arguments,
    review::{Asset, Committed, Ledger, Match, Paid, Review},
    rows::{Payment, Status},
};
use crate::{asset::table::Faults, context::names::AssetName};

/// The assets with their decimals. The id of each repeats its index.
const ASSETS: [(&str, u8); 4] = [("eur", 2), ("jpy", 0), ("gold", 0), ("silver", 0)];

#[derive(Parser)]
struct Line {
    #[command(flatten)]
    arguments: Arguments,
}

/// The committed payments. The id of each begins with its index.
#[derive(Default)]
struct Memory(Vec<Transaction>);

struct Transaction {
    key: String,
    paid: Paid,
    metadata: String,
}

impl Ledger for Memory {
    fn resolve(&self, name: &AssetName) -> Result<TransactionId, Failure> {
        let at = ASSETS.iter().position(|(known, _)| *known == name.to_string());
        at.map(|at| TransactionId([at as u8; 32])).ok_or_else(|| Failure::general("no such class"))
    }

    fn open(&mut self, id: TransactionId, name: &AssetName) -> Result<Asset, Failure> {
        let decimals = Decimals(ASSETS[usize::from(id.0[0])].1);
        Ok(Asset { id, home: None, decimals, names: vec![name.to_string()] })
    }

    fn find(&self, _: &Asset, keys: &[&str]) -> Result<Vec<Option<Committed>>, Failure> {
        let find = |key: &&str| {
            let at = self.0.iter().position(|transaction| transaction.key == *key)?;
            Some(Committed { id: TransactionId([at as u8; 32]), height: None })
        };
        Ok(keys.iter().map(find).collect())
    }

    fn paid_by(&self, _: &Asset, id: TransactionId) -> Result<Option<Paid>, Failure> {
        Ok(Some(self.0[usize::from(id.0[0])].paid))
    }

    fn compare(&self, payment: &Payment) -> Result<Match, Failure> {
        let earlier = self.0.iter().find(|transaction| transaction.key == payment.key).unwrap();
        let Paid { asset, recipient, amount } = earlier.paid;
        Ok(if asset != payment.asset.id {
            Match::Differs(Difference::Asset)
        } else if recipient != payment.recipient.fingerprint() || amount != payment.amount {
            Match::Differs(Difference::Recipients)
        } else if earlier.metadata != payment.metadata {
            Match::Differs(Difference::Metadata)
        } else {
            Match::Equal
        })
    }
}

impl Memory {
    /// Runs the command. In its flags, `~` is a blank. Returns its warnings.
    fn pay(&mut self, file: &str, flags: &str) -> Result<String, String> {
        let flags = flags.split_whitespace().map(|word| word.replace('~', " "));
        let line = ["pay".to_owned(), "pay.csv".to_owned()].into_iter().chain(flags);
        let arguments = Line::try_parse_from(line).unwrap().arguments;
        let plan = Plan::of(file.into(), &arguments.options()).map_err(|why| why.to_string())?;
        let mut faults = Faults::default();
        let review = Review::of(&plan, &arguments.request(2027), self, &mut faults);
        let review = review.map_err(|failure| failure.message)?;
        faults.check(&arguments.file).map_err(|failure| failure.message)?;
        for payment in review.payments.iter().filter(|payment| payment.status == Status::Due) {
            let is_used = self.0.iter().any(|transaction| transaction.key == payment.key);
            assert!(!is_used, "the ledger would refuse row {}", payment.row);
            let recipient = payment.recipient.fingerprint();
            let paid = Paid { asset: payment.asset.id, recipient, amount: payment.amount };
            let metadata = payment.metadata.clone();
            self.0.push(Transaction { key: payment.key.clone(), paid, metadata });
        }
        Ok([plan.warnings, review.warnings].concat().join("\n"))
    }
}

fn key(person: u8) -> PublicKey {
    SigningKey::from_seed([person + 1; 32]).public()
}

/// A key with a mistyped byte, which is no point of the curve.
fn mistyped_key() -> PublicKey {
    let mut keys = (0..).map(|byte| {
        let mut mistyped = key(0);
        mistyped.0[5] = byte;
        mistyped
    });
    keys.find(|key| !cairn_client::ledger::signature::is_point(key)).unwrap()
}

/// A file whose lines `|` separates, with `@B`, `@C` and the mistyped `@X` for keys; flags; and the shares that are
/// paid with parts of the warnings after `…`, or parts of the message between `…`.
type Run<'a> = (&'a str, &'a str, Result<&'a str, &'a str>);

/// The runs of each list share a ledger. `--asset eur` is the default.
fn check<'a>(ledgers: impl IntoIterator<Item = &'a [Run<'a>]>) {
    let mut failures = Vec::new();
    let keys = [("@B", key(0)), ("@C", key(1)), ("@X", mistyped_key())];
    for runs in ledgers {
        let mut ledger = Memory::default();
        for (file, flags, expected) in runs {
            let text = file.replace('|', "\n");
            let text =
                keys.iter().fold(text, |text, (name, key)| text.replace(name, &key.to_string()));
            let asset = if flags.contains("--asset") { "" } else { "--asset eur" };
            let before = ledger.0.len();
            let found = ledger.pay(&text, &format!("{asset} {flags}")).map(|warnings| {
                let shares = ledger.0[before..].iter().map(|new| new.paid.amount.to_string());
                (Vec::from_iter(shares).join(" "), warnings)
            });
            let has = |text: &str, parts: &str| parts.split('…').all(|part| text.contains(part));
            let is_expected = match (&found, expected) {
                (Ok((shares, warnings)), Ok(expected)) => match expected.split_once('…') {
                    Some((expected, parts)) => shares == expected && has(warnings, parts),
                    None => shares == expected && warnings.is_empty(),
                },
                (Err(message), Err(parts)) => has(message, parts),
                _ => false,
            };
            if !is_expected {
                failures
                    .push(format!("{file} {flags}\n  expected {expected:?}\n  found    {found:?}"));
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn a_column_that_may_change_a_row_stops_the_command_and_others_do_not() {
    let several = Err("several currencies…in row 3…--only…--asset-column…--field");
    let not_due = Err("not to be paid…--only…--field");
    #[rustfmt::skip]
    let table = [
        ("currency",      "EUR",      "JPY",       "",                            several),
        ("Währung",       "€",        "$",         "",                            several),
        ("Zahlungswährung", "Euro",   "Taler",     "",                            several),
        ("x",             "eur",      "usd",       "",                            several),
        ("token_address", "",         "0x6b17",    "",                            several),
        ("asset",         "gold",     "silver",    "--asset gold",                several),
        ("currency",      "EUR",      "JPY",       "--field currency=paid_in",    several),
        ("currency",      "EUR",      "JPY",       "--only currency=eur",         Ok("100")),
        ("currency",      "EUR",      "JPY",       "--only currency=JPY",         Err("\"JPY\" in row 3…as they are in eur")),
        ("currency",      "EUR",      "JPY",       "--only currency=USD",         Err("leaves no row…\"EUR\" in row 2")),
        ("currency",      "€",        "JPY",       "--asset-column currency",     Ok("100 2")),
        ("currency",      "EUR",      "USD",       "--asset-column currency",     Err("row 3: the asset \"USD\"")),
        ("currency",      "EUR",      "JPY",       "--field currency=",           Ok("100 200")),
        ("ccy",           "USD",      "USD",       "",                            Err("as they are in eur")),
        ("asset",         "silver",   "silver",    "--asset gold",                Err("as they are in gold")),
        ("unit",          "cents",    "cents",     "",                            Err("as they are in eur")),
        ("currency",      "USD",      "USD",       "--asset gold",                Ok("1 2…which is paid in gold")),
        ("currency",      "EUR",      "€",         "",                            Ok("100 200")),
        ("currency",      "EUR",      "",          "",                            Ok("100 200")),
        ("status",        "open",     "paid",      "",                            not_due),
        ("Zahlungsstatus", "storniert", "storniert", "",                          not_due),
        ("status",        "approved", "pending",   "",                            not_due),
        ("status",        "approved", "",          "",                            not_due),
        ("paid on",       "",         "2027-01-02", "",                           not_due),
        ("approved",      "yes",      "no",        "",                            not_due),
        ("note",          "rent",     "DO NOT PAY yet", "",                       not_due),
        ("status",        "open",     "paid",      "--only status=open",          Ok("100")),
        ("status",        "approved", "approved",  "",                            Ok("100 200")),
        ("paid",          "no",       "",          "",                            Ok("100 200")),
        ("type",          "Credit",   "Debit",     "",                            Err("direction")),
        ("S/H",           "S",        "H",         "",                            Err("direction")),
        ("cents",         "0",        "50",        "",                            Err("change the amounts")),
        ("multiplier",    "1",        "1000",      "",                            Err("change the amounts")),
        ("name",          "Bob",      "ron",       "",                            Ok("100 200")),
        ("Valuta",        "4.1.2027", "5.1.2027",  "",                            Ok("100 200")),
        ("state",         "CA",       "NY",        "",                            Ok("100 200")),
        ("business unit", "Sales",    "Legal",     "",                            Ok("100 200")),
        ("variable symbol", "4711",   "4712",      "",                            Ok("100 200")),
        ("paid to",       "Bob",      "Carol",     "",                            Ok("100 200")),
        ("note",          "paid leave", "refund",  "",                            Ok("100 200")),
    ];
    let file = |name, one, other| {
        format!("recipient,amount,reference,{name}|@B,1,A-1,{one}|@C,2,A-2,{other}")
    };
    let files = table.map(|(name, one, other, ..)| file(name, one, other));
    let runs = files.iter().zip(table).map(|(file, (.., flags, wanted))| (&**file, flags, wanted));
    check(Vec::from_iter(runs).chunks(1));
}

#[test]
fn a_currency_is_also_found_in_amounts_headings_and_json() {
    let signs = "recipient,amount,reference|@B,€1,A-1|@C,JPY 2,A-2";
    let json = r#"{"recipient":"@B","amount":1,"reference":"A","currency":"EUR"}|{"recipient":"@C","amount":2,"reference":"B","currency":"JPY"}"#;
    #[rustfmt::skip]
    check([
        (signs, "--number amount",                               Err("\"unit of amount\" names several")),
        (signs, "--number amount --only unit~of~amount=€",       Ok("100")),
        (signs, "--number amount --asset-column unit~of~amount", Ok("100 2")),
        (json,  "",                                              Err("several currencies")),
        (json,  "--only currency=EUR",                           Ok("100")),
        (json,  "--asset-column currency",                       Ok("100 2")),
        ("recipient,amount,reference|@B,$1,A-1",        "--number amount",              Err("as they are in eur")),
        ("recipient,amount (JPY),reference|@B,1,A-1",   "--amount-column amount~(JPY)", Err("as they are in eur")),
        ("recipient,amount_cents,reference|@B,1,A-1",   "--amount-column amount_cents", Err("as they are in eur")),
        ("recipient,amount_cents,reference|@B,1,A-1",   "--amount-column amount_cents --field unit~of~amount=", Ok("100")),
        ("recipient,Betrag in €,reference|@B,1,A-1",    "--amount-column Betrag~in~€",  Ok("100")),
    ].chunks(1));
}

#[test]
fn a_row_is_checked_whole() {
    let cut = Err("may be the rest of the amount…--keep");
    #[rustfmt::skip]
    check([
        ("recipient,reference,amount,note|@B,A-1,1,250.00|@C,A-2,20.00",       "", cut),
        ("recipient,reference,amount,note|@B,A-1,1,50|@C,A-2,20,rent",         "", cut),
        ("recipient,reference,amount,note|@B,A-1,1,50|@C,A-2,2,75",            "", cut),
        ("recipient,reference,amount,note,by|@B,A-1,1,250,000",                "", cut),
        ("recipient,amount,reference,note|@B,1,250.00,A-1|@C,2,000.00,A-2",    "", cut),
        ("recipient,amount,reference,note|@B,1,50,A-1",                        "", cut),
        ("recipient,amount,reference,note|@B,1,250,1001|@C,20,1002",           "", cut),
        ("recipient,amount,reference|@B,1,250.00",                             "", cut),
        ("recipient;reference;amount;note|@B;A-1;1;250|@C;A-2;20;",            "", cut),
        ("recipient,amount,note|@B,1,250.00|@C,20.00,",            "--batch b",    cut),
        ("recipient,reference,amount,x|@B,A-1,1,50|@C,A-2,2,75",   "--number x",   Ok("100 200")),
        ("recipient,reference,amount,x|@B,A-1,1,50|@C,A-2,2,rent", "--keep 2",     Ok("100 200")),
        ("recipient,amount,reference,note|@B,1,101,rent|@C,2,102,",            "", Ok("100 200")),
        ("recipient,reference,amount,hours|@B,A-1,1,40|@C,A-2,2,35",           "", Ok("100 200")),
        ("recipient,reference,amount,x|@B,A-1,1,40|@C,A-2,2.50,35",            "", Ok("100 250")),
        ("recipient,reference,amount,note|@B,A-1,\"1,250.00\",|@C,A-2,20.00,", "", Ok("125000 2000")),
        ("recipient,amount,reference|@B,1,A-1|@X,1,A-2",    "", Err("row 3: the recipient is invalid")),
        ("recipient,amount,reference|@B,1,A-1|@C+@X,1,A-2", "", Err("row 3: the recipient is invalid")),
        ("recipient,amount,reference|@B,0.00,A-1",          "", Err("row 2: the amount is 0…--skip 2")),
    ].chunks(1));
}

#[test]
fn a_reference_that_only_looks_new_stops_the_command() {
    let changed = Err("row 2: the reference…may be a changed form of…--new");
    #[rustfmt::skip]
    check([
        &[
            ("recipient,amount,reference|@B,1,2027-01", "",        Ok("100…row 2: a spreadsheet changes references")),
            ("recipient,amount,reference|@B,1,Jan-27",  "",        changed),
            ("recipient,amount,reference|@B,2,46388",   "",        changed),
            ("recipient,amount,reference|@C,1,Jan-27",  "",        changed),
            ("recipient,amount,reference|@C,2,46388",   "",        Ok("200")),
            ("recipient,amount,reference|@B,1,2027-01|@B,1,Jan-27", "", Err("row 3: a spreadsheet takes…which row 2 has")),
            ("recipient,amount,reference|@B,1,Feb-27",  "",        Ok("100…changes")),
            ("recipient,amount,reference|@B,1,2027-02", "",        changed),
            ("recipient,amount,reference|@B,1,2027-02", "--new 2", Ok("100…changes")),
            ("recipient,amount,reference|@B,1,2027-02", "--new 2", Ok("…changes")),
        ][..],
        &[
            ("recipient,amount,reference|@B,1,INV–77",             "", Ok("100")),
            ("recipient,amount,reference|@B,1,INV-77",             "", Err("paid already")),
            ("recipient,amount,reference|@B,1,A-1|@C,1,A–1",       "", Err("row 3: the reference is that of row 2")),
            ("recipient,amount,reference|@B,1,1.1|@B,1,1.10",      "", Err("row 3: a spreadsheet takes")),
            ("recipient,amount,reference|@B,1,1.1|@C,1,1.10",      "", Ok("100 100…row 3: a spreadsheet changes")),
            ("recipient,amount,reference|@B,1,1.23457E+11",        "--text reference", Err("have shortened")),
            ("recipient,amount,reference|@B,1,1234567890123456789|@B,1,2234567890123450000", "", Err("row 3…have shortened")),
        ],
    ]);
}

#[test]
fn a_batch_pays_each_row_once() {
    let mixed = "recipient,amount,ccy|@B,1,EUR|@B,7,JPY";
    #[rustfmt::skip]
    check([
        &[
            ("recipient,amount|@B,1|@C,2",           "",                    Err("--batch NAME")),
            ("recipient,amount|@B,1|@C,2|@B,3",      "--batch jan",         Ok("100 200 300")),
            ("recipient,amount|@B,3|@C,2|@B,1",      "--batch jan",         Ok("")),
            ("recipient,amount|@B,3",                "--batch jan",         Ok("")),
            ("recipient,amount|@B,1|@B,3|@B,1",      "--batch jan",         Ok("100…row 4: an earlier row")),
            ("recipient,amount|@C,2.50",             "--batch jan",         Err("row 2…another amount…--new")),
            ("recipient,amount|@C,2.50",             "--batch jan --new 2", Ok("250")),
            ("recipient,amount|@C,2.50",             "--batch jan --new 2", Ok("")),
            ("recipient,amount|@C,2",                "--batch JAN",         Err("paid already")),
            ("recipient,amount|@C,2",                "--batch jan --asset jpy", Err("another amount or asset")),
            ("recipient,amount|@C,2",                "--batch feb",         Ok("200")),
            ("recipient,amount,reference|@C,2,A-1",  "--batch mar",         Err("omit --batch")),
        ][..],
        &[
            (mixed, "--batch jan --only ccy=EUR",             Ok("100")),
            (mixed, "--batch jan --only ccy=JPY --asset jpy", Ok("7")),
            (mixed, "--batch jan --asset-column ccy",         Ok("")),
            ("recipient,amount,status|@B,1,paid|@B,1,open", "--batch jan --only status=open", Err("row 3…an equal one")),
        ],
    ]);
}
