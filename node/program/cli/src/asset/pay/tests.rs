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
    schedule::Schedule,
};
use crate::{asset::table::Faults, context::names::AssetName};

/// The assets with their decimals. The id of each repeats its index.
const ASSETS: [(&str, u8); 4] = [("eur", 2), ("jpy", 0), ("gold", 0), ("silver", 0)];

#[derive(Parser)]
struct Line {
    #[command(flatten)]
    arguments: Arguments,
}

#[derive(Default)]
struct Memory {
    /// The id of each begins with its index.
    transactions: Vec<Transaction>,
    /// Whether `jpy` and `silver` are at home on a second shard.
    has_shards: bool,
    /// Whether only the lookup of keys knows the transactions.
    contradicts_itself: bool,
}

struct Transaction {
    shard: usize,
    key: String,
    paid: Paid,
    metadata: String,
}

/// A command that has passed its review.
struct Running {
    payments: Vec<Payment>,
    schedule: Schedule,
    warnings: String,
}

impl Ledger for Memory {
    fn resolve(&self, name: &AssetName) -> Result<TransactionId, Failure> {
        self.find_asset(name)?.map_err(Failure::general)
    }

    fn find_asset(&self, name: &AssetName) -> Result<Result<TransactionId, String>, Failure> {
        if name.to_string() == "slow" {
            return Err(Failure::general("no answer"));
        }
        let at = ASSETS.iter().position(|(known, _)| *known == name.to_string());
        Ok(at.map(|at| TransactionId([at as u8; 32])).ok_or_else(|| "no such class".to_owned()))
    }

    fn open(&mut self, id: TransactionId, name: &AssetName) -> Result<Asset, Failure> {
        let at = usize::from(id.0[0]);
        let names = vec![name.to_string()];
        Ok(Asset { id, home: at % self.shards(), decimals: Decimals(ASSETS[at].1), names })
    }

    fn shards(&self) -> usize {
        1 + usize::from(self.has_shards)
    }

    fn find(&self, shard: usize, keys: &[&str]) -> Result<Vec<Option<Committed>>, Failure> {
        let find = |key: &&str| {
            let id = TransactionId([self.position(shard, key)? as u8; 32]);
            Some(Committed { id, height: None, shard })
        };
        Ok(keys.iter().map(find).collect())
    }

    fn paid_by(&self, committed: Committed, _: &str) -> Result<Option<Paid>, Failure> {
        Ok(Some(self.transactions[usize::from(committed.id.0[0])].paid))
    }

    fn compare(&self, payment: &Payment) -> Result<Match, Failure> {
        let at =
            self.position(payment.asset.home, &payment.key).filter(|_| !self.contradicts_itself);
        let Some(earlier) = at.map(|at| &self.transactions[at]) else { return Ok(Match::Unpaid) };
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
    fn position(&self, shard: usize, key: &str) -> Option<usize> {
        self.transactions.iter().position(|earlier| earlier.shard == shard && earlier.key == key)
    }

    /// Runs the command alone. Returns its warnings.
    fn pay(&mut self, file: &str, flags: &str) -> Result<String, String> {
        let mut run = self.start(file, flags)?;
        while self.send_round(&mut run, || true) {}
        let is_paid = |row: &Payment| matches!(row.status, Status::Paid | Status::PaidEarlier);
        assert!(run.payments.iter().all(is_paid), "the ledger refuses a row of {file}");
        Ok(run.warnings)
    }

    /// Sends the next rows, of which those are lost for which `arrives` is false. Returns whether the run goes on.
    fn send_round(&mut self, run: &mut Running, mut arrives: impl FnMut() -> bool) -> bool {
        let round = run.schedule.next_round();
        let mut is_alive = !round.is_empty();
        for &at in &round {
            let payment = &mut run.payments[at];
            if !arrives() {
                is_alive = false;
                continue;
            }
            payment.status = match self.compare(payment).unwrap() {
                Match::Equal => Status::PaidEarlier,
                Match::Differs(_) => Status::Refused,
                Match::Unpaid => {
                    let recipient = payment.recipient.fingerprint();
                    self.transactions.push(Transaction {
                        shard: payment.asset.home,
                        key: payment.key.clone(),
                        paid: Paid { asset: payment.asset.id, recipient, amount: payment.amount },
                        metadata: payment.metadata.clone(),
                    });
                    Status::Paid
                }
            };
        }
        run.schedule.settle(&round, &mut run.payments);
        is_alive
    }

    /// Reviews a file. In the flags, `~` is a blank.
    fn start(&mut self, file: &str, flags: &str) -> Result<Running, String> {
        let flags = flags.split_whitespace().map(|word| word.replace('~', " "));
        let line = ["pay".to_owned(), "pay.csv".to_owned()].into_iter().chain(flags);
        let arguments = Line::try_parse_from(line).unwrap().arguments;
        let plan = Plan::of(file.into(), &arguments.options()).map_err(|why| why.to_string())?;
        let mut faults = Faults::default();
        let review = Review::of(&plan, &arguments.request(2027), self, &mut faults);
        let review = review.map_err(|failure| failure.message)?;
        faults.check(&arguments.file).map_err(|failure| failure.message)?;
        let warnings = [plan.warnings, review.warnings].concat().join("\n");
        Ok(Running {
            schedule: Schedule::new(&review.payments),
            payments: review.payments,
            warnings,
        })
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

/// The runs of each list share a ledger with two shards. `--asset eur` is the default.
fn check<'a>(ledgers: impl IntoIterator<Item = &'a [Run<'a>]>) {
    let mut failures = Vec::new();
    let keys = [("@B", key(0)), ("@C", key(1)), ("@X", mistyped_key())];
    for runs in ledgers {
        let mut ledger = Memory { has_shards: true, ..Memory::default() };
        for (file, flags, expected) in runs {
            let text = file.replace('|', "\n");
            let text =
                keys.iter().fold(text, |text, (name, key)| text.replace(name, &key.to_string()));
            let asset = if flags.contains("--asset") { "" } else { "--asset eur" };
            let before = ledger.transactions.len();
            let found = ledger.pay(&text, &format!("{asset} {flags}")).map(|warnings| {
                let shares =
                    ledger.transactions[before..].iter().map(|new| new.paid.amount.to_string());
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
        ("currency",      "USD",      "USD",       "--asset gold",                Err("as they are in gold")),
        ("currency",      "USD",      "JPY",       "--asset gold --only currency=USD", Ok("1")),
        ("currency",      "US Dollar", "US Dollar", "",                           Err("as they are in eur")),
        ("currency",      "SOL",      "SOL",       "--only currency=SOL",         Err("as they are in eur")),
        ("currency",      "392",      "392",       "",                            Err("as they are in eur")),
        ("currency",      "392",      "Japanese Yen", "--asset jpy",              Ok("1 2")),
        ("token",         "SOL",      "SOL",       "",                            Err("as they are in eur")),
        ("Pénznem",       "Ft",       "Ft",        "",                            Err("as they are in eur")),
        ("network",       "mainnet",  "mainnet",   "",                            Ok("100 200…which is paid in eur")),
        ("unit",          "slow",     "slow",      "",                            Err("no answer")),
        ("approval",      "approved", "pending",   "",                            not_due),
        ("approval",      "not yet",  "not yet",   "",                            not_due),
        ("approval",      "yes",      "ask Anna",  "",                            not_due),
        ("approved by",   "Anna",     "pending",   "",                            not_due),
        ("approved by",   "Anna",     "Ben",       "",                            Ok("100 200")),
        ("approval",      "2027-01-02", "AP-17",   "",                            Ok("100 200")),
        ("approved",      "yes",      "1",         "",                            Ok("100 200")),
        ("state",         "completed", "pending",  "",                            not_due),
        ("state",         "completed", "completed", "",                           not_due),
        ("payment state", "wip",      "final",     "",                            not_due),
        ("state",         "OK",       "NY",        "",                            Ok("100 200")),
        ("x",             "sent",     "pending",   "",                            not_due),
        ("Stan",          "do zapłaty", "anulowano", "",                          not_due),
        ("note",          "",         "CANCELLED - see mail", "",                 not_due),
        ("note",          "",         "wrong key so do not pay", "",            not_due),
        ("type",          "Invoice",  "Credit note", "",                          Err("direction…--only 'type=Invoice'")),
        ("type",          "Credit note", "Credit note", "",                       Ok("100 200")),
        ("employment status", "full-time", "part-time", "",                       Ok("100 200")),
        ("employment status", "active", "terminated", "",                         not_due),
        ("currency",      "EUR",      "€",         "",                            Ok("100 200")),
        ("currency",      "EUR",      "",          "",                            Ok("100 200")),
        ("status",        "open",     "paid",      "",                            not_due),
        ("Zahlungsstatus", "storniert", "storniert", "",                          Err("no row is due")),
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
        ("note",          "",         "Cancelled by customer", "",                not_due),
        ("note",          "",         "Paid 12 Jan", "",                          not_due),
        ("note",          "Draft 2 of the logo", "Returned goods", "",            Ok("100 200")),
        ("note",          "rent",     "amount in USD", "",                        Err("\"USD\" in row 3…as they are in eur")),
        ("note",          "amount in EUR", "course in USD trading", "",           Ok("100 200")),
        ("Unit",          "Sales",    "Support",   "",                            Ok("100 200…which is paid in eur")),
        ("Unit",          "hours",    "days",      "",                            Ok("100 200…which is paid in eur")),
        ("Unit",          "gold",     "hours",     "",                            several),
        ("Unit",          "SOL",      "ADA",       "",                            several),
        ("Initials",      "JMD",      "JMD",       "",                            Ok("100 200")),
        ("Desk",          "JMD",      "KLS",       "",                            Ok("100 200")),
        ("x",             "USD",      "SOL",       "",                            several),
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
        (signs, "--number amount",                               Err("\"unit of amount\" (from the amounts…names several")),
        (signs, "--number amount --only unit~of~amount=€",       Ok("100")),
        (signs, "--number amount --asset-column unit~of~amount", Ok("100 2")),
        (json,  "",                                              Err("several currencies")),
        (json,  "--only currency=EUR",                           Ok("100")),
        (json,  "--asset-column currency",                       Ok("100 2")),
        ("Currency: JPY|recipient,amount,reference|@B,1,A-1|@C,2,A-2",        "", Err("as they are in eur")),
        ("All amounts in USD|recipient,amount,reference|@B,1,A-1|@C,2,A-2",   "", Err("as they are in eur")),
        ("Wages in thousands|recipient,amount,reference|@B,1,A-1|@C,2,A-2",   "", Err("as they are in eur")),
        ("Currency: Swiss francs|recipient,amount,reference|@B,1,A-1|@C,2,A-2", "", Err("as they are in eur")),
        ("Amounts in US dollars|recipient,amount,reference|@B,1,A-1|@C,2,A-2", "", Err("as they are in eur")),
        ("Amounts in Fiji dollars|recipient,amount,reference|@B,1,A-1|@C,2,A-2", "", Err("as they are in eur")),
        ("Amounts in Japanese yen|recipient,amount,reference|@B,1,A-1|@C,2,A-2", "--asset jpy", Ok("1 2")),
        ("Wages in Sterling Heights|recipient,amount,reference|@B,1,A-1|@C,2,A-2", "", Ok("100 200")),
        ("ALL WAGES OF BOB (€)|recipient,amount,reference|@B,1,A-1|@C,2,A-2", "", Ok("100 200")),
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
        ("recipient,reference,amount,date|@B,A-1,1,250|@C,A-2,2,500",          "", cut),
        ("recipient,reference,amount,date|@B,A-1,1,250|@C,A-2,2,20270104",     "", cut),
        ("recipient;reference;amount;IBAN|@B;A-1;1;250|@C;A-2;2;500",          "", cut),
        ("recipient,amount,reference,date|@B,1,250,A-1",                       "", cut),
        ("recipient,amount,reference,period|@B,1,250,A-1",                     "", cut),
        ("recipient,amount,reference,period|@B,2500,17,2027-01",               "", Ok("250000")),
        ("recipient,amount,reference,project|@B,2500,17,P-7",                  "", Ok("250000")),
        ("recipient,reference,amount,days|@B,A-1,1,20|@C,A-2,2,15",            "", Ok("100 200")),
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
            ("recipient,amount,reference|@B,1,INV-77",             "", changed),
            ("recipient,amount,reference|@B,1,INV-77",             "--asset jpy", changed),
            ("recipient,amount,reference|@B,1,INV–77",             "--asset jpy", Err("the reference was paid")),
            ("recipient,amount,reference|@B,1,Müller|@B,1,Łódź|@B,1,RenÃ©", "", Ok("100 100 100")),
            ("recipient,amount,reference|@B,1,MÃ¼ller",            "", changed),
            ("recipient,amount,reference|@B,1,René",               "", changed),
            ("recipient,amount,reference|@B,1,M√ºller",            "", changed),
            ("recipient,amount,reference|@B,1,?ód?",               "", Err("or damaged")),
            ("recipient,amount,reference|@B,1,INV-78",             "", Ok("100")),
            ("recipient,amount,reference|@B,1,INV–78",             "", Err("paid already")),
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
    let twice = "recipient,amount|@B,1|@C,2|@B,1.00";
    let json = r#"{"recipient":"@B","amount":1}|{"recipient":"@B","amount":1}"#;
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
        &[
            (twice, "--batch jan --last 3",   Ok("100 200")),
            (twice, "--batch jan --skip 2-3", Err("row 4…an equal one")),
            (json,  "--batch jan --skip 1",   Err("row 2…an equal one")),
            (twice, "--batch jan",            Ok("100…an earlier row")),
            (twice, "--batch jan --skip 2-3", Ok("")),
        ],
        &[
            ("recipient,amount,Invoice|@B,1,I-7",     "--reference-column Invoice", Ok("100")),
            ("recipient,amount,Invoice|@B,1,I-8",     "--batch wages", Err("omit --batch…--reference-column 'Invoice'")),
            ("recipient,amount,Invoice|@B,1,I-8",     "--batch x --field Invoice=", Ok("100")),
            ("recipient,amount,Invoice|@B,1,I-9|@C,1,I-9", "--batch y", Ok("100 100")),
            ("recipient,amount,Job|@B,1,I-7",         "--batch wages", Err("row 2…is a paid reference")),
            ("recipient,amount,Job|@B,1,I-8",         "--batch wages", Ok("100")),
            ("recipient,amount,reference|@B,1,wages", "",              Err("a changed form of")),
        ],
    ]);
}

#[test]
fn a_reference_is_paid_under_the_key_that_earlier_releases_look_up() {
    let mut ledger = Memory::default();
    ledger.pay(&format!("recipient,amount,reference\n{},1,inv–77", key(0)), "--asset eur").unwrap();
    assert_eq!(ledger.transactions[0].key, "INV–77");
}

#[test]
fn a_payment_that_only_the_lookup_knows_stops_the_command() {
    let file = format!("recipient,amount,job\n{},1,A-1", key(0));
    for flags in ["--asset eur --reference-column job", "--asset eur --batch jan"] {
        let mut ledger = Memory::default();
        ledger.pay(&file, flags).unwrap();
        ledger.contradicts_itself = true;
        assert!(ledger.start(&file, flags).is_err_and(|why| why.contains("contradict")), "{flags}");
    }
}

#[test]
fn a_trimmed_export_still_names_its_assets() {
    let file = format!("km,_id,name\n5,{},van\n6,7,bus", TransactionId([1; 32]));
    let plan = Plan::of(file.into(), &cairn_tables::Options::default()).unwrap();
    assert_eq!(Vec::from_iter(plan.exported), [(2, TransactionId([1; 32]))]);
}
