//! Accounts as CSV (RFC 4180), for the command and the explorer.

use cairn_api_types::{
    accounts::{Amounts, Balance, Movement, StatementEntry},
    time::Zone,
};
use cairn_base::text::is_blank;
use cairn_ledger::{
    ids::{ChainId, Height, PublicKey},
    json::{self, Strictness, Value},
};

/// The columns of an account statement.
#[rustfmt::skip]
pub const STATEMENT_HEAD: [&str; 22] = [
    "time", "height", "kind", "asset", "asset_id",
    "net_own", "net_joint", "net_escrow_in", "net_escrow_out",
    "own", "joint", "escrow_in", "escrow_out",
    "retired", "counterparties", "transaction_id", "group",
    "metadata", "move_id", "from_ledger", "to_ledger", "refund_to",
];

/// How a statement shows times, keys and ledgers.
pub struct Style<'a> {
    /// The zone of its times.
    pub zone: Zone,
    /// The text for a key.
    pub key: &'a dyn Fn(&PublicKey) -> String,
    /// The text for a ledger.
    pub ledger: &'a dyn Fn(ChainId) -> String,
}

/// The name of the asset of a committed CREATE: its class, with the value of the unique field that is first in the
/// alphabet, because a class has them as a set. Other data could imitate those.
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
    format!("{name}/{value}")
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
    [&first[..], &empty, &amount_cells(balance.amounts), &empty, &empty, &empty[..1]].concat()
}

/// The row of a statement with a movement.
pub fn movement_cells(entry: &StatementEntry, asset_name: &str, style: &Style<'_>) -> Vec<String> {
    let StatementEntry { movement, metadata, erased, moved, .. } = entry;
    let Movement { transaction_id, asset_id, decided, kind, net, balance, retired, group, .. } =
        movement;
    let first = [
        format!("{:.3}", style.zone.at(decided.time_ms)),
        decided.height.to_string(),
        kind.name().to_owned(),
        asset_name.to_owned(),
        asset_id.to_string(),
    ];
    let group = group.map(|hash| hash.to_string()).unwrap_or_default();
    let last = [
        retired.to_string(),
        counterparties(movement, style.key),
        transaction_id.to_string(),
        group,
    ];
    let metadata = match (erased, metadata) {
        (Some(_), _) => "(erased)".to_owned(),
        (None, Some(json)) => json_cell(json.get()),
        (None, None) => String::new(),
    };
    let ledger = style.ledger;
    let moved = moved.as_ref().map(|it| {
        let refund_to = Vec::from_iter(it.refund_to.iter().map(style.key)).join(", ");
        [it.id.to_string(), ledger(it.from_chain), ledger(it.to_chain), refund_to]
    });
    [
        &first[..],
        &amount_cells(*net),
        &amount_cells(*balance),
        &last,
        &[metadata],
        &moved.unwrap_or_default(),
    ]
    .concat()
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

/// JSON with the same value, and without the characters that [`field`] would change or defuse.
fn json_cell(json: &str) -> String {
    let mut cell = String::new();
    for c in json.chars() {
        match c {
            // These are only between tokens, and the others only in strings.
            '\n' | '\r' | '\t' => cell.push(' '),
            c if c == ';' || c.is_control() => cell.push_str(&format!("\\u{:04x}", u32::from(c))),
            c => cell.push(c),
        }
    }
    cell
}

fn field(text: &str) -> String {
    if !text.starts_with('+') && text.parse::<i128>().is_ok() {
        return text.to_owned();
    }
    // Depending on its separator, a spreadsheet begins a cell after each of these.
    let breaks = [';', '\t', '\r', '\n'];
    // The other control characters are no text, and a terminal would obey them.
    let text = text.replace(|c: char| c.is_control() && !breaks.contains(&c), "\u{fffd}");
    let text: String = text.split_inclusive(breaks).map(defused).collect();
    if text.contains(breaks) || text.contains([',', '"']) {
        format!("\"{}\"", text.replace('"', "\"\""))
    } else {
        text
    }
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
    fn metadata_keeps_its_value() {
        assert_eq!(field(&json_cell("[\n-1,\"a; -2%\"]")), r#""[ -1,""a\u003b -2%""]""#);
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
            ("a\r\n=1\t=1", "\"a\r\n'=1\t'=1\""),
            ("two\nlines",  "\"two\nlines\""),
            ("א\u{200f}1",  "א\u{200f}1"),
            ("\u{1b}[2J",   "\u{fffd}[2J"),
        ];
        for (text, expected) in table {
            assert_eq!(line(&[text, ""]), format!("{expected},\r\n"));
        }
    }
}
