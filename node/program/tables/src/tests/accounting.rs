//! The exports of accounting programs: negative amounts, totals and empty dates.

use super::{Case, check, plan};

fn check_texts(cases: &[Case<'_>]) {
    check(cases, |text| text.as_bytes().to_vec());
}

/// Spellings of -1030.5, each with one of 2000.25.
#[rustfmt::skip]
const AMOUNTS: [(&str, &str); 15] = [
    ("(1,030.5)", "2,000.25"),  ("( 1030.5 )", "2000.25"),     ("(£1,030.5)", "£2,000.25"), ("£(1030.5)", "£2000.25"),
    ("$ (1030.5)", "$2000.25"), ("(1.030,5 €)", "2.000,25 €"), ("(1030.5) EUR", "2000.25"), ("1030.5-", "2000.25"),
    ("1.030,5 -", "2.000,25"),  ("1030,5- €", "2000,25 €"),    ("1030,5 €-", "2000,25 €"),  ("−1030.5", "2000.25"),
    ("–1030.5", "2000.25"),     ("- 1030.5", "2000.25"),       ("−£1030.5", "£2000.25"),
];

#[test]
fn a_negative_amount_is_a_number_with_the_flag_and_never_loses_its_sign() {
    for (negative, positive) in AMOUNTS {
        let file = format!("h;x\na;{positive}\nb;{negative}");
        check_texts(&[(&file, "--number x", Ok("{h:'a',x:2000.25} {h:'b',x:-1030.5}"))]);
        for flags in ["--amount-column x", "--amount-column x --number x"] {
            if let Ok(plan) = plan(file.as_bytes(), flags) {
                assert_eq!(plan.assets[1].amount.as_deref(), Some("-1030.5"), "{negative}");
            }
        }
    }
    #[rustfmt::skip]
    check_texts(&[
        ("h;x\na;5\nb;(30.00)",          "",           Err("row 3…--number 'x' makes numbers")),
        ("h;x\na;(1)\nb;(2)",            "",           Ok("{h:'a',x:'(1)'} {h:'b',x:'(2)'}")),
        ("h;x\na;(.50)",                 "--number x", Ok("{h:'a',x:-0.50}")),
        ("serial;price\nA;(30.00)",      "--class x",  Ok("{price:'-30.00',serial:'A'}")),
        ("h;x\na;(-30)",                 "--number x", Err("is no number")),
        ("h;x\na;-30-",                  "--number x", Err("is no number")),
        ("h;x\na;(30",                   "--number x", Err("is no number")),
        ("h;x\na;30,-",                  "--number x", Err("is no number")),
        ("h;x\na;Fr. 30.–",              "--number x", Err("is no number")),
        ("h;x\na;¥300-",                 "--number x", Err("is no number")),
        ("h;x\na;5\nb;30.00 CR",         "--number x", Err("row 3…credit or debit")),
        ("h;x\na;5\nb;£30.00Dr",         "",           Err("row 3…credit or debit")),
        ("serial;price\nA;30,00 S",      "--class x",  Err("row 2…credit or debit")),
    ]);
}

#[test]
fn the_total_of_negative_amounts_is_a_doubt() {
    for (negative, positive) in AMOUNTS {
        let total = if positive.contains(",25") { "2970,00" } else { "2970.00" };
        let rows = format!("A-1;Ann;{positive}\nA-2;Bob;{negative}\nA-3;Cy;{positive}");
        for flags in ["--text x", "--number x"] {
            check_texts(&[
                (&format!("id;to;x\n{rows}\n;;{total}"), flags, Err("row 5…totals")),
                (&format!("id;to;x\n;;{total}\n{rows}"), flags, Err("row 2…totals")),
            ]);
        }
    }
    #[rustfmt::skip]
    check_texts(&[
        ("id;to;x\nA-1;a;(30.00)\nA-2;b;(45.00)\n;;(75.00)",        "--text x", Err("row 4…totals")),
        ("to;x\na;(30.00)\nb;(45.00)\nc;(15.00)\nSaldo;(90.00)",    "--text x", Err("row 5…totals")),
        ("id;to;x\nA-1;a;30.00 CR\nA-2;b;45.00 DR\n;;15.00 DR",     "--text x", Err("row 4…totals")),
    ]);
}

#[test]
fn an_empty_date_is_left_out_with_the_flag() {
    #[rustfmt::skip]
    let spellings = [
        "00.00.0000", "00.00.00", "00/00/0000", "0000-00-00", "0000-00-00 00:00:00", "00000000", "__.__.____", ".  .",
        "00.01.1900",
    ];
    for empty in spellings {
        let file = format!("h;due\na;{empty}\nb;31.12.2026\nc;{empty}");
        for flags in ["", "--date due=day-month-year"] {
            let expected = "{h:'a'} {due:'2026-12-31',h:'b'} {h:'c'}";
            check_texts(&[
                (&file, flags, Err("--empty 'due'")),
                (&file, &format!("{flags} --empty due"), Ok(expected)),
            ]);
        }
    }
    check_texts(&[(
        "h;x\na;0.0.0\nb;00:00:00",
        "--empty x",
        Ok("{h:'a',x:'0.0.0'} {h:'b',x:'00:00:00'}"),
    )]);
}

#[test]
fn dates_with_short_years_that_stay_text_have_a_warning() {
    #[rustfmt::skip]
    let table = [
        ("Buchungstag", ["22.02.18", "23.02.18", "01.03.18"], true),
        ("Value date",  ["22.2.18", "1.3.18", "2.3.18"],      true),
        ("Buchungstag", ["22-02-18", "offen", "01-03-18"],    true),
        ("Buchungstag", ["00.00.00", "22.02.18", "n/a"],      true),
        ("x",           ["1.2.10", "1.2.11", "1.3.10"],       false),
        ("sort code",   ["20-11-18", "20-11-19", "30-10-18"], false),
    ];
    for (name, cells, warns) in table {
        let rows = cells.map(|cell| format!("{cell};22.02.2018")).join("\n");
        let file = format!("{name};Valuta\n{rows}");
        let warnings = plan(file.as_bytes(), "--date Valuta=day-month-year").unwrap().warnings;
        let flag = format!("stay text: --date '{name}=ORDER'");
        assert_eq!(warnings.iter().any(|warning| warning.contains(&flag)), warns, "{file}");
    }
}

#[test]
fn a_total_with_a_date_is_no_entry() {
    let entries = "Date,Account,Amount\n2027-01-15,Rent,-1200.00\n2027-01-16,Fee,-5.00";
    let sales = "2027-01-20,Sales,3400.50";
    let profit =
        format!("{entries}\n2027-01-16,Total Expenses,-1205.00\n{sales}\n,Net Income,2195.50");
    let balance = format!("{entries}\n{sales}\n2027-01-31,Endbestand,2195.50");
    check_texts(&[(&profit, "", Err("--skip 4,6")), (&balance, "", Err("--skip 5"))]);
}
