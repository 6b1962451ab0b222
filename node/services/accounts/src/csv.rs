//! Accounts as CSV (RFC 4180), for the command and the explorer.

use cairn_api_types::accounts::{Amounts, Balance, Movement};
use cairn_base::{terminal::harmless, text::is_blank};
use cairn_ledger::{
    ids::{Height, PublicKey},
    json::{self, Strictness, Value},
};
use jiff::Timestamp;

/// The columns of an account statement.
#[rustfmt::skip]
pub const STATEMENT_HEAD: [&str; 17] = [
    "time", "height", "kind", "asset", "asset_id",
    "net_own", "net_joint", "net_escrow_in", "net_escrow_out",
    "own", "joint", "escrow_in", "escrow_out",
    "retired", "counterparties", "transaction_id", "group",
];

/// Longer unique values are cut.
const VALUE_CHARS_MAX: usize = 60;

/// The name of the asset of a committed CREATE: its class, with its first unique value. Other data could imitate
/// those.
pub fn asset_name(create: &[u8]) -> String {
    let create = json::parse(create, Strictness::Lenient).unwrap_or(Value::Null);
    let class = |member| create.get("metadata")?.get("$cairn")?.get("class")?.get(member);
    let Some(name) = class("name").and_then(Value::as_str) else { return "(no class)".to_owned() };
    let field =
        class("unique").and_then(|it| it.as_array()?.iter().filter_map(Value::as_str).min());
    let value: &str = match field.and_then(|it| create.get("asset")?.get("data")?.get(it)) {
        Some(Value::String(text)) => text,
        Some(Value::Number(digits)) => digits,
        _ => return name.to_owned(),
    };
    match value.char_indices().nth(VALUE_CHARS_MAX) {
        None => format!("{name}/{value}"),
        Some((end, _)) => format!("{name}/{}…", &value[..end]),
    }
}

/// The name of a voucher with this class. Its unique values are on its home ledger.
pub fn voucher_name(class: Option<&str>) -> String {
    class.map_or_else(|| "(voucher)".to_owned(), |name| format!("{name} (voucher)"))
}

/// One record with its line break. Text that a spreadsheet would take for a formula gets an apostrophe.
pub fn line(cells: &[impl AsRef<str>]) -> String {
    cells.iter().map(|it| field(it.as_ref())).collect::<Vec<_>>().join(",") + "\r\n"
}

/// The row of a statement with the balance at a height. `kind` is `opening` or `closing`.
pub fn balance_cells(
    kind: &str,
    height: Height,
    balance: &Balance,
    asset_name: &str,
) -> Vec<String> {
    let first = ["", &height.to_string(), kind, asset_name, &balance.asset_id.to_string()]
        .map(str::to_owned);
    let empty = <[String; 4]>::default();
    [&first[..], &empty, &amount_cells(balance.amounts), &empty].concat()
}

/// The row of a statement with a movement.
pub fn movement_cells(
    movement: &Movement,
    asset_name: &str,
    name_of_key: &dyn Fn(&PublicKey) -> String,
) -> Vec<String> {
    let Movement { transaction_id, asset_id, decided, kind, net, balance, retired, group, .. } =
        movement;
    let time =
        i64::try_from(decided.time_ms).ok().and_then(|ms| Timestamp::from_millisecond(ms).ok());
    let time = format!("{:.3}", time.unwrap_or(Timestamp::MAX));
    let first = [
        time,
        decided.height.to_string(),
        kind.name().to_owned(),
        asset_name.to_owned(),
        asset_id.to_string(),
    ];
    let group = group.map(|hash| hash.to_string()).unwrap_or_default();
    let last = [
        retired.to_string(),
        counterparties(movement, name_of_key),
        transaction_id.to_string(),
        group,
    ];
    [&first[..], &amount_cells(*net), &amount_cells(*balance), &last].concat()
}

/// The cells `own`, `joint`, `escrow_in` and `escrow_out`.
pub fn amount_cells(amounts: Amounts) -> [String; 4] {
    <[i128; 4]>::from(amounts).map(|it| it.to_string())
}

/// The counterparties of a movement as one cell.
pub fn counterparties(movement: &Movement, name_of_key: &dyn Fn(&PublicKey) -> String) -> String {
    let more = (!movement.counterparties_complete).then(|| "and others".to_owned());
    movement.counterparties.iter().map(name_of_key).chain(more).collect::<Vec<_>>().join(", ")
}

fn field(text: &str) -> String {
    if !text.starts_with('+') && text.parse::<i128>().is_ok() {
        return text.to_owned();
    }
    // Where the semicolon is the separator of lists, a spreadsheet begins a cell after each.
    let text = harmless(text).split(';').map(defused).collect::<Vec<_>>().join(";");
    if text.contains([',', ';', '"']) { format!("\"{}\"", text.replace('"', "\"\"")) } else { text }
}

fn defused(text: &str) -> String {
    let start = text.trim_start_matches(|c| is_blank(c) || c == '"');
    let is_formula = start.starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠']);
    if is_formula { format!("'{text}") } else { text.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_asset_is_named_by_its_class_and_its_first_unique_value() {
        #[rustfmt::skip]
        let table = [
            (r#"{"class": {"name": "diamond", "unique": ["serial"]}}"#,   "diamond/P-1"),
            (r#"{"class": {"name": "lot", "unique": ["serial", "no"]}}"#, "lot/17"),
            (r#"{"class": {"name": "eur"}}"#,                             "eur"),
            (r#"{"until": 1}"#,                                           "(no class)"),
        ];
        for (terms, name) in table {
            let asset = r#"{"data": {"no": 17, "serial": "P-1"}}"#;
            let create = format!(r#"{{"asset": {asset}, "metadata": {{"$cairn": {terms}}}}}"#);
            assert_eq!(asset_name(create.as_bytes()), name);
        }
    }

    #[test]
    fn text_never_becomes_a_formula_and_numbers_stay_numbers() {
        #[rustfmt::skip]
        let table = [
            ("-1200",       "-1200"),
            ("Müller",      "Müller"),
            ("a, \"b\"",    "\"a, \"\"b\"\"\""),
            ("=1+1",        "'=1+1"),
            ("-1+1",        "'-1+1"),
            ("+49",         "'+49"),
            ("  @SUM(A1)",  "'  @SUM(A1)"),
            ("＝1",         "'＝1"),
            ("a;=1",        "\"a;'=1\""),
            ("a\r\n=1\t=1", "a\u{fffd}\u{fffd}=1\u{fffd}=1"),
        ];
        for (text, expected) in table {
            assert_eq!(line(&[text, ""]), format!("{expected},\r\n"));
        }
    }
}
