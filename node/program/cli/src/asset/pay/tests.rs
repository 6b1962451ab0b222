//! The command's reading and review, against a ledger in memory.

mod random;

use std::cell::Cell;

use cairn_base::exit::Failure;
use cairn_client::{Decimals, Difference, PublicKey, SigningKey, TransactionId};
use cairn_tables::{Plan, json::Json};
use clap::Parser;

use super::{
    Arguments,
    review::{
        Asset, Committed, LastPayment, LastPayments, Ledger, Paid, Review, last_among, unconfirmed,
    },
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
    /// Whether new payments seal their references.
    seals: bool,
    /// Whether new payments are those of a release that wrote no tags.
    omits_tags: bool,
    /// Whether the payer is a successor without its former keys.
    lacks_former_key: bool,
    /// How often the payments of a recipient were read.
    recipients_read: Cell<usize>,
}

struct Transaction {
    shard: usize,
    key: String,
    paid: Paid,
    metadata: String,
    is_sealed: bool,
    is_tagged: bool,
    has_sealed_reference: bool,
}

/// A command that has passed its review.
struct Running {
    payments: Vec<Payment>,
    schedule: Schedule,
}

impl Ledger for Memory {
    fn resolve(&self, name: &AssetName) -> Result<TransactionId, Failure> {
        self.find_asset(name)?.map_err(Failure::general)
    }

    fn find_asset(&self, name: &AssetName) -> Result<Result<TransactionId, String>, Failure> {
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

    fn has_former_keys(&self) -> Result<bool, Failure> {
        Ok(!self.lacks_former_key)
    }

    fn find(&self, shard: usize, keys: &[&str]) -> Result<Vec<Option<Committed>>, Failure> {
        let find = |key: &&str| {
            let id = TransactionId([self.position(shard, key)? as u8; 32]);
            Some(Committed { id, height: None, shard })
        };
        Ok(keys.iter().map(find).collect())
    }

    fn read_ahead(&self, _: &[Committed]) {}

    fn paid_by(&self, committed: Committed, _: &str) -> Result<Option<Paid>, Failure> {
        Ok(Some(self.transactions[usize::from(committed.id.0[0])].paid))
    }

    fn metadata_of(&self, committed: Committed) -> Option<Json> {
        let earlier = &self.transactions[usize::from(committed.id.0[0])];
        Json::parse(earlier.metadata.as_bytes()).ok()
    }

    fn last_payments(&self, recipients: &[Vec<&Payment>]) -> Result<Vec<LastPayments>, Failure> {
        self.recipients_read.set(self.recipients_read.get() + recipients.len());
        let last = |rows: &Vec<&Payment>| {
            let wanted = (rows[0].asset.id, rows[0].recipient.fingerprint());
            let newest_first = self.transactions.iter().rev();
            let got = newest_first.filter(|it| (it.paid.asset, it.paid.recipient) == wanted);
            let got = got.filter_map(|earlier| {
                let metadata = Json::parse(earlier.metadata.as_bytes()).ok()?;
                let reference = metadata["reference"].as_str().filter(|_| !earlier.is_sealed);
                Some(LastPayment {
                    amount: earlier.paid.amount,
                    reference: reference.map(str::to_owned),
                    is_tagged: earlier.is_tagged,
                    has_sealed_reference: earlier.has_sealed_reference,
                })
            });
            last_among(&Vec::from_iter(got), rows)
        };
        Ok(recipients.iter().map(last).collect())
    }

    fn compare(
        &self,
        payment: &Payment,
        committed: Committed,
    ) -> Result<Option<Difference>, Failure> {
        let earlier = self.earlier(payment).filter(|_| !self.contradicts_itself);
        Ok(earlier.ok_or_else(|| unconfirmed(committed.id))?.difference(payment))
    }
}

impl Transaction {
    fn difference(&self, payment: &Payment) -> Option<Difference> {
        let Paid { asset, recipient, amount } = self.paid;
        if asset != payment.asset.id {
            Some(Difference::Asset)
        } else if recipient != payment.recipient.fingerprint() || amount != payment.amount {
            Some(Difference::Recipients)
        } else {
            (self.metadata != payment.metadata).then_some(Difference::Metadata)
        }
    }
}

impl Memory {
    fn earlier(&self, payment: &Payment) -> Option<&Transaction> {
        Some(&self.transactions[self.position(payment.asset.home, &payment.key)?])
    }

    fn position(&self, shard: usize, key: &str) -> Option<usize> {
        self.transactions.iter().position(|earlier| earlier.shard == shard && earlier.key == key)
    }

    /// Runs the command alone.
    fn pay(&mut self, file: &str, flags: &str) -> Result<(), String> {
        let mut run = self.start(file, flags)?;
        while self.send_round(&mut run, || true) {}
        let is_paid = |row: &Payment| matches!(row.status, Status::Paid | Status::PaidEarlier);
        assert!(run.payments.iter().all(is_paid), "the ledger refuses a row of {file}");
        Ok(())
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
            payment.status = match self.earlier(payment).map(|earlier| earlier.difference(payment))
            {
                Some(None) => Status::PaidEarlier,
                Some(Some(_)) => Status::Refused,
                None => {
                    let recipient = payment.recipient.fingerprint();
                    let is_batch = payment.key.starts_with("batch ");
                    self.transactions.push(Transaction {
                        shard: payment.asset.home,
                        key: payment.key.clone(),
                        paid: Paid { asset: payment.asset.id, recipient, amount: payment.amount },
                        metadata: payment.metadata.clone(),
                        is_sealed: self.seals,
                        is_tagged: is_batch && !self.omits_tags,
                        has_sealed_reference: self.seals && !is_batch && !self.omits_tags,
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
        assert_eq!(plan.warnings, [""; 0], "a payout stops, and never warns");
        Ok(Running { schedule: Schedule::new(&review.payments), payments: review.payments })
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
/// paid, or parts of the message between `…`.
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
            let found = ledger.pay(&text, &format!("{asset} {flags}")).map(|()| {
                let shares =
                    ledger.transactions[before..].iter().map(|new| new.paid.amount.to_string());
                Vec::from_iter(shares).join(" ")
            });
            let has = |text: &str, parts: &str| parts.split('…').all(|part| text.contains(part));
            let is_expected = match (&found, expected) {
                (Ok(shares), Ok(expected)) => shares == expected,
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
fn each_column_is_used_or_ignored_or_the_command_stops() {
    let other_unit = Err("as they are in eur");
    #[rustfmt::skip]
    let table = [
        ("action",         "approve",    "reject",     "",                       Err("\"reject\" in row 3…--only…add --field 'action='")),
        ("action",         "approve",    "reject",     "--only action=approve",  Ok("100")),
        ("action",         "approve",    "reject",     "--field action=",        Ok("100 200")),
        ("amount_due",     "0.40",       "0",          "",                       Err("--field 'amount_due='")),
        ("execution_date", "2027-07-01", "2027-07-01", "",                       Err("--field 'execution_date='")),
        ("unit",           "ct",         "ct",         "",                       Err("--field 'unit='")),
        ("Type",           "INV",        "CN",         "",                       Err("--field 'Type='")),
        ("approved",       "",           "",           "",                       Err("--field 'approved='")),
        ("",               "",           "",           "",                       Ok("100 200")),
        ("a,b",            "p,q",        "r,s",        "",                       Err("add --field 'a=' --field 'b='")),
        ("note",           "rent",       "fee",        "--field note=note",      Ok("100 200")),
        ("note",           "$1.50",      "$2.50",      "--field note=note",      Err("stay text: --number")),
        ("note",           "$1.50",      "$2.50",      "--field note=note --text note", Ok("100 200")),
        ("currency",       "EUR",        "JPY",        "",                       Err("--asset-column…--field 'currency='")),
        ("currency",       "EUR",        "JPY",        "--field currency=paid_in", other_unit),
        ("currency",       "EUR",        "JPY",        "--only currency=eur",    Ok("100")),
        ("currency",       "EUR",        "JPY",        "--only currency=JPY",    other_unit),
        ("currency",       "EUR",        "JPY",        "--only currency=USD",    Err("leaves no row…\"EUR\" in row 2")),
        ("currency",       "€",          "JPY",        "--asset-column currency", Ok("100 2")),
        ("currency",       "EUR",        "USD",        "--asset-column currency", Err("row 3: the asset \"USD\"")),
        ("currency",       "USD",        "JPY",        "--asset gold --only currency=USD", Ok("1")),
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
        (signs, "--number amount",                               Err("\"unit of amount\" (from the amounts…\"JPY\" in row 3")),
        (signs, "--number amount --only unit~of~amount=€",       Ok("100")),
        (signs, "--number amount --asset-column unit~of~amount", Ok("100 2")),
        (json,  "",                                              Err("--field 'currency='")),
        (json,  "--only currency=EUR",                           Ok("100")),
        (json,  "--asset-column currency",                       Ok("100 2")),
        ("Currency: JPY|recipient,amount,reference|@B,1,A-1|@C,2,A-2",        "", Err("as they are in eur")),
        ("All amounts in USD|recipient,amount,reference|@B,1,A-1|@C,2,A-2",   "", Err("as they are in eur")),
        ("Wages in thousands|recipient,amount,reference|@B,1,A-1|@C,2,A-2",   "", Err("as they are in eur")),
        ("Currency: Swiss francs|recipient,amount,reference|@B,1,A-1|@C,2,A-2", "", Err("as they are in eur")),
        ("Amounts in US dollars|recipient,amount,reference|@B,1,A-1|@C,2,A-2", "", Err("as they are in eur")),
        ("Amounts in Fiji dollars|recipient,amount,reference|@B,1,A-1|@C,2,A-2", "", Err("as they are in eur")),
        ("Amounts are cents|recipient,amount,reference|@B,1,A-1|@C,2,A-2",    "", Err("as they are in eur")),
        ("Betraege: Rappen|recipient,amount,reference|@B,1,A-1|@C,2,A-2",     "", Err("as they are in eur")),
        ("Amounts are net|recipient,amount,reference|@B,1,A-1|@C,2,A-2",      "", Ok("100 200")),
        ("Amounts in JPY|recipient,amount,reference|@B,1,A-1|@C,2,A-2",       "--asset jpy", Ok("1 2")),
        ("Wages in Leeds|recipient,amount,reference|@B,1,A-1|@C,2,A-2",       "--field unit~of~amount=", Ok("100 200")),
        ("All wages in January (€)|recipient,amount,reference|@B,1,A-1|@C,2,A-2", "", Ok("100 200")),
        ("recipient,Amount (in paise),reference|@B,1250,A-1", "--amount-column Amount~(in~paise)", Err("\"paise\"…--field 'unit of amount='")),
        ("recipient,Net pay,reference|@B,1,A-1",        "--amount-column Net~pay",      Ok("100")),
        ("recipient,amount,reference|@B,1,A-1",         "--field unit~of~amount=",      Ok("100")),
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
        ("recipient,amount,reference,period|@B,2500,17,2027-01", "--field period=", Ok("250000")),
        ("recipient,amount,reference,project|@B,2500,17,P-7", "--field project=", Ok("250000")),
        ("recipient,reference,amount,days|@B,A-1,1,20|@C,A-2,2,15", "--field days=", Ok("100 200")),
        ("recipient,amount,note|@B,1,250.00|@C,20.00,",            "--batch b",    cut),
        ("recipient,reference,amount,x|@B,A-1,1,50|@C,A-2,2,75", "--number x --field x=", Ok("100 200")),
        ("recipient,reference,amount,x|@B,A-1,1,50|@C,A-2,2,rent", "--keep 2 --field x=", Ok("100 200")),
        ("recipient,amount,reference,note|@B,1,101,rent|@C,2,102,", "--field note=", Ok("100 200")),
        ("recipient,reference,amount,hours|@B,A-1,1,40|@C,A-2,2,35", "--field hours=", Ok("100 200")),
        ("recipient,reference,amount,x|@B,A-1,1,40|@C,A-2,2.50,35", "--field x=", Ok("100 250")),
        ("recipient,reference,amount,note|@B,A-1,\"1,250.00\",|@C,A-2,20.00,", "--field note=", Ok("125000 2000")),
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
            ("recipient,amount,reference|@B,1,2027-01", "",        Ok("100")),
            ("recipient,amount,reference|@B,1,Jan-27",  "",        changed),
            ("recipient,amount,reference|@B,2,46388",   "",        changed),
            ("recipient,amount,reference|@C,1,Jan-27",  "",        changed),
            ("recipient,amount,reference|@C,2,46388",   "",        Ok("200")),
            ("recipient,amount,reference|@B,1,2027-01|@B,1,Jan-27", "", Err("row 3: a spreadsheet takes…which row 2 has")),
            ("recipient,amount,reference|@B,1,Feb-27",  "",        Ok("100")),
            ("recipient,amount,reference|@B,1,2027-02", "",        changed),
            ("recipient,amount,reference|@B,1,2027-02", "--new 2", Ok("100")),
            ("recipient,amount,reference|@B,1,2027-02", "--new 2", Ok("")),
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
            ("recipient,amount,reference|@B,1,1.1|@C,1,1.10",      "", Ok("100 100")),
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
            ("recipient,amount|@B,1|@B,3|@B,1",      "--batch jan",         Err("row 4: an earlier row…--new")),
            ("recipient,amount|@B,1|@B,3|@B,1",      "--batch jan --new 4", Ok("100")),
            ("recipient,amount|@B,1|@B,3|@B,1",      "--batch jan",         Ok("")),
            ("recipient,amount|@B,8|@C,9|@B,8|@C,9", "--batch pasted",      Err("rows 4-5: an earlier row")),
            ("recipient,amount|@C,2.50",             "--batch jan",         Err("row 2…another amount…--new")),
            ("recipient,amount|@C,2.50",             "--batch jan --new 2", Ok("250")),
            ("recipient,amount|@C,2.50",             "--batch jan --new 2", Ok("")),
            ("recipient,amount|@C,2",                "--batch JAN",         Err("paid already")),
            ("recipient,amount|@C,2",                "--batch jan --asset jpy", Err("another amount or asset")),
            ("recipient,amount|@C,2",                "--batch feb",         Ok("200")),
            ("recipient,amount,reference|@C,2,A-1",  "--batch mar",         Err("--field 'reference='")),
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
            (twice, "--batch jan --new 4",    Ok("100")),
            (twice, "--batch jan --skip 2-3", Ok("")),
        ],
    ]);
}

#[test]
fn other_flags_and_columns_pay_no_row_again() {
    let orders = "recipient,amount,Order,Job|@B,1,O-1,J-1|@C,2,O-2,J-2";
    let (by_order, by_job) =
        ("--reference-column Order --field Job=", "--reference-column Job --field Order=");
    let as_batch = "--batch jan --field Order= --field Job=";
    #[rustfmt::skip]
    check([
        &[
            (orders, as_batch, Ok("100 200")),
            (orders, by_order, Err("rows 2-3: you have last paid…--batch 'jan'…--new")),
            ("recipient,amount,reference|@B,1,jan",  "",        Err("a changed form of")),
            ("recipient,amount,reference|@B,3,R-7",  "",        Ok("300")),
            ("recipient,amount,reference|@B,1,R-8",  "--new 2", Ok("100")),
            ("recipient,amount,reference|@B,1,R-9",  "",        Ok("100")),
        ][..],
        &[
            (orders, by_order, Ok("100 200")),
            (orders, by_job,   Err("rows 2-3: the value in column \"Order\" is a paid reference")),
            (orders, as_batch, Err("rows 2-3: the value in column \"Order\" is a paid reference")),
            (orders, "--reference-column Order --field Job=job", Err("other metadata, in `job`")),
            ("recipient,amount|@B,1|@C,3", "--batch jan", Err("row 2: you have last paid…under a reference")),
            ("recipient,amount,Order|@B,1,O-1|@C,2,O-2", "--reference-column Order", Ok("")),
        ],
    ]);
}

#[test]
fn another_order_of_dates_pays_no_row_again() {
    let file = "recipient,amount,reference|@B,41,03/04/2026";
    let (day_first, month_first) = ("--date day-month-year", "--date month-day-year");
    #[rustfmt::skip]
    check([
        &[
            (file, day_first,   Ok("4100")),
            (file, month_first, Err("row 2…a changed form of \"2026-04-03\"…--new")),
            ("recipient,amount,reference|@B,42,03/04/2026", month_first, Ok("4200")),
        ][..],
        &[
            (file, day_first, Ok("4100")),
            ("recipient,amount,reference|@B,41,03/04/2026|@B,41,04/03/2026", day_first, Ok("4100")),
        ],
        &[
            (file, day_first, Ok("4100")),
            ("recipient,amount,date|@B,41,03/04/2026|@B,41,03/24/2026", "--reference-column date", Err("row 2…a changed form of")),
            ("recipient,amount,reference|@B,41,2026-03-04", "", Err("row 2…a changed form of")),
            ("recipient,amount,reference|@C,41,2026-03-04", "", Ok("4100")),
        ],
    ]);
}

#[test]
fn another_column_of_amounts_pays_no_row_again() {
    let file = "recipient,id,net,job,gross|@B,G-1,71,J-1,101";
    let next = "recipient,id,net,job,gross|@B,G-2,71,J-2,102";
    let net_as_batch = "--batch g2 --amount-column net --field gross= --field id= --field job=";
    let net_by_job = "--reference-column job --amount-column net --field gross= --field id=";
    let gross = "--reference-column id --amount-column gross --field net= --field job=";
    let confirmed = format!("{gross} --new 2");
    #[rustfmt::skip]
    check([
        &[
            (file, net_as_batch,       Ok("7100")),
            (file, gross,              Err("row 2…the amount of another column with --batch…--new")),
            (file, confirmed.as_str(), Ok("10100")),
            (next, gross,              Ok("10200")),
        ][..],
        &[
            (file, net_by_job, Ok("7100")),
            (file, gross,      Err("row 2: the value in column \"job\" is a paid reference")),
        ],
    ]);
}

/// A file that pays these people 1 each, and its flags. `name` is that of the batch, or begins the references.
fn wages(people: std::ops::Range<u8>, name: &str, is_batch: bool) -> (String, String) {
    let reference = |text: String| if is_batch { String::new() } else { text };
    let rows = people.map(|it| format!("{},1{}\n", key(it), reference(format!(",{name}-P{it}"))));
    let head = format!("recipient,amount{}\n", reference(",reference".to_owned()));
    let batch = if is_batch { format!("--batch {name}") } else { String::new() };
    (head + &rows.collect::<String>(), format!("--asset eur {batch}"))
}

#[test]
fn a_change_between_batch_and_references_is_confirmed_once() {
    for (seals, omits_tags) in [(false, false), (true, false), (false, true)] {
        for was_batch in [true, false] {
            let mut ledger = Memory { seals, omits_tags, ..Memory::default() };
            let mut pay = |name: &str, is_batch: bool, new: &str| {
                let (file, flags) = wages(0..2, name, is_batch);
                ledger.pay(&file, &format!("{flags} {new}"))
            };
            pay("first", was_batch, "").unwrap();
            pay("second", was_batch, "").unwrap();
            let said = pay("third", !was_batch, "").unwrap_err();
            assert!(said.contains("rows 2-3: you have last paid"), "{said}");
            pay("third", !was_batch, "--new 2-3").unwrap();
            pay("fourth", !was_batch, "").unwrap();
            assert_eq!(ledger.transactions.len(), 8);
        }
    }
}

#[test]
fn a_sealed_batch_without_a_tag_is_not_paid_again_by_references() {
    let mut ledger = Memory { seals: true, omits_tags: true, ..Memory::default() };
    let (file, flags) = wages(0..2, "first", true);
    ledger.pay(&file, &flags).unwrap();
    ledger.omits_tags = false;
    let (file, flags) = wages(0..2, "second", false);
    let said = ledger.pay(&file, &flags).unwrap_err();
    assert!(said.contains("rows 2-3: you have last paid"), "{said}");
    ledger.pay(&file, &format!("{flags} --new 2-3")).unwrap();
    let (file, flags) = wages(0..2, "third", false);
    ledger.pay(&file, &flags).unwrap();
}

#[test]
fn a_successor_without_its_former_keys_stops_at_a_sealed_reference() {
    let mut ledger = Memory { seals: true, ..Memory::default() };
    let (file, flags) = wages(0..2, "first", false);
    ledger.pay(&file, &flags).unwrap();
    ledger.transactions.iter_mut().for_each(|it| it.key.insert_str(0, "concealed "));
    (ledger.seals, ledger.lacks_former_key) = (false, true);
    let said = ledger.pay(&file, &flags).unwrap_err();
    assert!(said.contains("rows 2-3: you have last paid") && said.contains("former key"), "{said}");
    ledger.pay(&file, &format!("{flags} --new 2-3")).unwrap();
    let (file, flags) = wages(0..2, "second", false);
    ledger.pay(&file, &flags).unwrap();
}

#[test]
fn a_batch_without_a_tag_is_not_paid_again_with_another_column_of_amounts() {
    let file = |n: u8| format!("recipient,id,net,gross\n{},G-{n},71,10{n}", key(0));
    let gross = "--asset eur --reference-column id --amount-column gross --field net=";
    for seals in [false, true] {
        let mut ledger = Memory { seals, omits_tags: true, ..Memory::default() };
        let net = "--asset eur --batch jan --amount-column net --field gross= --field id=";
        ledger.pay(&file(1), net).unwrap();
        ledger.omits_tags = false;
        let said = ledger.pay(&file(1), gross).unwrap_err();
        assert!(said.contains("the amount of another column"), "{said}");
        ledger.pay(&file(2), &format!("{gross} --new 2")).unwrap();
        ledger.pay(&file(3), gross).unwrap();
    }
}

#[test]
fn any_row_shows_a_change_and_only_due_recipients_are_read() {
    for (paid, rows) in [(0..3, "rows 2-4:"), (40..41, "row 42:"), (99..100, "row 101:")] {
        let mut ledger = Memory::default();
        let (file, flags) = wages(paid, "first", true);
        ledger.pay(&file, &flags).unwrap();
        let (file, flags) = wages(0..100, "second", false);
        let said = ledger.pay(&file, &flags).unwrap_err();
        assert!(said.contains(&format!("{rows} you have last paid")), "{said}");
    }
    let mut ledger = Memory::default();
    let (file, flags) = wages(0..100, "first", false);
    for read in [100, 0] {
        ledger.pay(&file, &flags).unwrap();
        assert_eq!(ledger.recipients_read.take(), read);
    }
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
    for flags in ["--asset eur --reference-column job", "--asset eur --batch jan --field job="] {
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
