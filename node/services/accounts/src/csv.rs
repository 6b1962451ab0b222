//! Accounts and assets as CSV (RFC 4180), for the command and the explorer.

pub mod assets;
mod guards;

use cairn_api_types::{
    accounts::{Amounts, Balance, Movement, StatementEntry},
    time::{LocalTime, Zone},
};
use cairn_ledger::{
    class::{Comparison, Decimals, UniqueField},
    ids::{ChainId, Height, PublicKey},
    json::{self, Strictness, Value},
};

pub use self::guards::unguarded;
use self::guards::{BREAKS, guarded};

const LINE_END: &str = "\r\n";

/// The columns of an account statement.
#[rustfmt::skip]
pub const STATEMENT_HEAD: [&str; 23] = [
    "time", "height", "kind", "asset", "asset_id",
    "net_own", "net_joint", "net_escrow_in", "net_escrow_out",
    "own", "joint", "escrow_in", "escrow_out",
    "retired", "counterparties", "transaction_id", "group",
    "metadata", "move_id", "from_ledger", "to_ledger", "refund_to", "refund_of",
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

/// The name of every asset without a class.
pub const NO_CLASS: &str = "(no class)";

/// The name of the asset of a committed CREATE: its class, with its value in the unique field that is first in the
/// alphabet, because a class has them as a set. Other data could imitate those. A record has only the name of its class,
/// because the values of its CREATE may be those of another record by now.
pub fn asset_name(create: &[u8]) -> String {
    let create = json::parse(create, Strictness::Lenient).unwrap_or(Value::Null);
    let term = |name, member| create.get("metadata")?.get("$cairn")?.get(name)?.get(member);
    let Some(name) = term("class", "name").and_then(Value::as_str) else {
        return NO_CLASS.to_owned();
    };
    let data = create.get("asset").and_then(|it| it.get("data"));
    let data = data.filter(|_| !matches!(term("register", "records"), Some(Value::Bool(true))));
    // Both comparisons have the same syntax of fields.
    let compare = term("register", "compare").map(|_| Comparison::Exact);
    let fields = term("class", "unique").and_then(Value::as_array).unwrap_or_default();
    let values = fields
        .iter()
        .filter_map(Value::as_str)
        .filter_map(|field| Some((field, unique_value(UniqueField::new(field, compare), data?)?)));
    values.min().map_or_else(|| name.to_owned(), |(_, value)| format!("{name}/{value}"))
}

/// The value of a unique field as [`UniqueField::form_of_text`] reads it. `None` if a part is absent.
fn unique_value(field: UniqueField<'_>, data: &Value<'_>) -> Option<String> {
    let parts = field.paths().map(|path| match path.split('.').try_fold(data, Value::get)? {
        Value::String(text) => Some(&**text),
        Value::Number(digits) => Some(*digits),
        _ => None,
    });
    let parts: Vec<&str> = parts.collect::<Option<_>>()?;
    if parts.len() == 1 || !parts.iter().any(|it| it.contains('+') || it.starts_with('[')) {
        return Some(parts.join("+"));
    }
    let mut array = Vec::new();
    let strings = parts.into_iter().map(|it| Value::String(it.to_owned().into()));
    json::write_canonical(&Value::Array(strings.collect()), &mut array);
    String::from_utf8(array).ok()
}

/// The name of a voucher with this class. Its unique values are on its home ledger.
pub fn voucher_name(class: Option<&str>) -> String {
    class.map_or_else(|| "(voucher)".to_owned(), |name| format!("{name} (voucher)"))
}

/// One record with its line break. Text that a spreadsheet would take for a formula gets an apostrophe.
pub fn line(cells: &[impl AsRef<str>]) -> String {
    cells.iter().map(|it| field(it.as_ref())).collect::<Vec<_>>().join(",") + LINE_END
}

/// A text as its cell shows it. Control characters other than tabs and line ends are replaced, because a terminal would
/// obey them.
pub fn printable(text: &str) -> String {
    text.replace(|c: char| c.is_control() && !BREAKS.contains(&c), "\u{fffd}")
}

/// The row of a statement with the balance at a height. `kind` is `opening` or `closing`, and `time` is that end of the
/// period, if it has one.
pub fn balance_cells(
    kind: &str,
    time: Option<LocalTime>,
    height: Height,
    balance: &Balance,
    asset_name: &str,
    decimals: Decimals,
) -> Vec<String> {
    let time = time.map(|time| format!("{time:.3}")).unwrap_or_default();
    let first =
        [time.as_str(), &height.to_string(), kind, asset_name, &balance.asset_id.to_string()]
            .map(str::to_owned);
    let empty = <[String; 4]>::default();
    [&first[..], &empty, &amount_cells(balance.amounts, decimals), &empty, &empty, &empty[..2]]
        .concat()
}

/// The row of a statement with a movement.
pub fn movement_cells(entry: &StatementEntry, asset_name: &str, style: &Style<'_>) -> Vec<String> {
    let StatementEntry { movement, metadata, erased, moved, decimals, refund_of, .. } = entry;
    let Movement { transaction_id, asset_id, decided, net, balance, retired, group, .. } = movement;
    let first = [
        format!("{:.3}", style.zone.at(decided.time_ms)),
        decided.height.to_string(),
        entry.kind_name().to_owned(),
        asset_name.to_owned(),
        asset_id.to_string(),
    ];
    let group = group.map(|hash| hash.to_string()).unwrap_or_default();
    let last = [
        decimals.text(retired),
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
        &amount_cells(*net, *decimals),
        &amount_cells(*balance, *decimals),
        &last,
        &[metadata],
        &moved.unwrap_or_default(),
        &[refund_of.map(|id| id.to_string()).unwrap_or_default()],
    ]
    .concat()
}

/// The cells `own`, `joint`, `escrow_in` and `escrow_out`, with the decimal places of their class.
pub fn amount_cells(amounts: Amounts, decimals: Decimals) -> [String; 4] {
    <[i128; 4]>::from(amounts).map(|it| decimals.text(it))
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
    let digits = text.strip_prefix('-').unwrap_or(text);
    if digits.splitn(2, '.').all(|it| !it.is_empty() && it.bytes().all(|it| it.is_ascii_digit())) {
        return text.to_owned();
    }
    let text = guarded(&printable(text));
    if text.contains(BREAKS) || text.contains([',', '"']) { enclosed(&text) } else { text }
}

fn enclosed(text: &str) -> String {
    format!("\"{}\"", text.replace('"', "\"\""))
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
    fn a_name_has_composite_and_nested_values_and_skips_absent_ones() {
        #[rustfmt::skip]
        let table = [
            (r#"["plant+no"]"#,            "",                     "a/P1+17"),
            (r#"["bike.serial+no"]"#,      "",                     r#"a/["x+7","17"]"#),
            (r#"["bike.serial"]"#,         "",                     "a/x+7"),
            (r#"["absent?", "plant?"]"#,   "",                     "a/P1"),
            (r#"["no+nothing?"]"#,         "",                     "a"),
            (r#"["plant"]"#,               r#", "records": true"#, "a"),
        ];
        for (unique, more, name) in table {
            let asset = r#"{"data": {"no": 17, "plant": "P1", "nothing": null, "bike": {"serial": "x+7"}}}"#;
            let terms = format!(
                r#"{{"class": {{"name": "a", "unique": {unique}}}, "register": {{"compare": "looks"{more}}}}}"#
            );
            let create = format!(r#"{{"asset": {asset}, "metadata": {{"$cairn": {terms}}}}}"#);
            assert_eq!(asset_name(create.as_bytes()), name);
        }
    }

    #[test]
    fn amounts_have_the_decimal_places_of_their_class() {
        let cells = |places| line(&amount_cells([-70, 12_500, 0, 1].into(), Decimals(places)));
        assert_eq!([cells(0), cells(3)], ["-70,12500,0,1\r\n", "-0.070,12.500,0.000,0.001\r\n"]);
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
            ("-0.070",      "-0.070"),
            ("-1.2.3",      "'-1.2.3"),
            ("Müller",      "Müller"),
            ("a, \"b\"",    "\"a, \"\"b\"\"\""),
            ("=1+1",        "'=1+1"),
            ("-1+1",        "'-1+1"),
            ("+49",         "'+49"),
            ("  @SUM(A1)",  "'  @SUM(A1)"),
            ("'=1",         "''=1"),
            ("'tis",        "'tis"),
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
