//! Finds the rows that an earlier import has written in another form, because its flags or columns were different.
//!
//! A row resembles an asset if no field of both differs, and more than half of the values of the smaller one are in
//! the other, under any name. A cell has each value that some flag makes of it. A single value under another
//! name is chance, unless the column is known to be renamed.

use std::collections::{BTreeSet, HashMap};

use cairn_accounts::csv::unguarded;
use cairn_ledger::json::{self, Spelling, Strictness, Value};

use crate::{
    cells::{Cell, Origin},
    columns::Column,
    currencies,
    days::{DateOrder, DateStyle, Years},
    numbers::{Decimal, stated_number},
    plan::Asset,
};

/// The paths of the first owner and amount. No name of a field has this character.
const OWNER: &str = "\0owner";
const AMOUNT: &str = "\0amount";

/// The rows that the ledger lacks in their present form.
pub struct Lookalikes {
    rows: HashMap<u64, Vec<RowField>>,
    by_value: HashMap<String, BTreeSet<u64>>,
    /// How many rows have each path.
    paths: HashMap<String, usize>,
    /// The paths that the columns have without `--field`.
    headings: BTreeSet<String>,
    /// Whether the assets have the class of the rows.
    is_one_class: bool,
}

/// An asset of the ledger.
pub struct Imported {
    /// The path and the value of each field. A sealed field has no value.
    fields: Vec<(String, Option<String>)>,
}

struct RowField {
    path: String,
    values: BTreeSet<String>,
}

/// What flags make of a cell.
pub struct CellValues {
    /// Its value in the data, if it is a field.
    pub present: Option<String>,
    /// Its values under any flags.
    pub possible: BTreeSet<String>,
}

impl Asset {
    /// The path and the text of each value in the data. Idempotency keys depend on these, so they never change.
    pub fn values(&self) -> impl Iterator<Item = (String, String)> {
        leaves(&self.data).into_iter().filter_map(|(path, value)| Some((path, value?)))
    }

    /// The fields, and then the cells that are left out.
    pub fn cells(&self) -> Vec<CellValues> {
        let left_out = self.left_out.iter();
        let left_out = left_out.map(|text| CellValues { present: None, possible: readings(text) });
        self.fields().map(|(_, cell)| cell).chain(left_out).collect()
    }

    /// Each field with its path.
    fn fields(&self) -> impl Iterator<Item = (String, CellValues)> {
        let written = HashMap::<_, _>::from_iter(leaves(&self.written));
        leaves(&self.data).into_iter().map(move |(path, present)| {
            let cell = written.get(&path).and_then(Option::as_ref).or(present.as_ref());
            let possible = cell.map(|text| readings(text)).unwrap_or_default();
            (path, CellValues { present, possible })
        })
    }
}

impl Imported {
    /// `data` is a JSON object. `amount` is the first amount, if the rows have their own.
    pub fn new(data: &str, amount: Option<&str>) -> Self {
        let mut fields = leaves(data);
        fields.extend(amount.map(|amount| (AMOUNT.to_owned(), Some(amount.to_owned()))));
        fields.iter_mut().for_each(|(_, value)| *value = value.as_deref().map(comparable));
        Self { fields }
    }

    /// Adds the first owner, spelled as in [`Lookalikes::add`].
    pub fn set_owner(&mut self, owner: &str) {
        self.fields.push((OWNER.to_owned(), Some(comparable(owner))));
    }

    fn values(&self) -> impl Iterator<Item = (&String, &String)> {
        self.fields.iter().filter_map(|(path, value)| Some((path, value.as_ref()?)))
    }

    /// `may_be_renamed` says whether a field of the asset can be a column of the row under another name.
    fn resembles(&self, row: &[RowField], may_be_renamed: bool) -> bool {
        let mut unmatched = Vec::from_iter(row);
        let mut elsewhere = Vec::new();
        for (path, value) in self.values() {
            match unmatched.iter().position(|field| field.path == *path) {
                Some(at) if unmatched[at].values.contains(value) => drop(unmatched.remove(at)),
                Some(_) => return false,
                None => elsewhere.push(value),
            }
        }
        let by_name = row.len() - unmatched.len();
        for value in elsewhere {
            if let Some(at) = unmatched.iter().position(|field| field.values.contains(value)) {
                unmatched.remove(at);
            }
        }
        let shared = row.len() - unmatched.len();
        let own = self.values().count();
        let is_chance = by_name == 0 && shared == 1 && (own + row.len() > 2 || !may_be_renamed);
        // With the same fields, a sealed value is the likely difference.
        let has_path = |(path, _): &(String, _)| row.iter().any(|field| field.path == *path);
        let has_other_secret = own < self.fields.len()
            && self.fields.iter().all(has_path)
            && row.iter().all(|field| {
                field.path.starts_with('\0') || self.fields.iter().any(|own| own.0 == field.path)
            });
        2 * shared > own.min(row.len()) && !is_chance && !has_other_secret
    }
}

impl Lookalikes {
    /// No rows yet, of a table with these columns. `is_one_class` says that all assets have the class of the rows.
    pub fn new(columns: &[Column], is_one_class: bool) -> Self {
        Self {
            rows: HashMap::new(),
            by_value: HashMap::new(),
            paths: HashMap::new(),
            headings: columns.iter().map(|column| format!(".{}", column.name)).collect(),
            is_one_class,
        }
    }

    /// Adds a row. `owner` is the value of its column of owners, in one spelling for each owner.
    pub fn add(&mut self, asset: &Asset, owner: Option<&str>) {
        let mut fields = Vec::new();
        for (path, CellValues { present, possible }) in asset.fields() {
            let values = possible.iter().chain(&present).map(|value| comparable(value));
            fields.push(RowField { path, values: values.collect() });
        }
        if let Some(amount) = &asset.amount {
            fields.push(RowField { path: AMOUNT.to_owned(), values: [comparable(amount)].into() });
        }
        if let Some(owner) = owner {
            let values = asset.owner.as_deref().into_iter().chain([owner]).map(comparable);
            fields.push(RowField { path: OWNER.to_owned(), values: values.collect() });
        }
        for RowField { path, values } in &fields {
            *self.paths.entry(path.clone()).or_default() += 1;
            for value in values {
                self.by_value.entry(value.clone()).or_default().insert(asset.row);
            }
        }
        self.rows.insert(asset.row, fields);
    }

    /// The first row that resembles an asset.
    pub fn find(&self, asset: &Imported) -> Option<u64> {
        // If all rows have one of the asset's fields, only those with its value can resemble it.
        let mut rarest = None::<(bool, &BTreeSet<u64>)>;
        for (path, value) in asset.values() {
            let is_optional = self.paths.get(path) != Some(&self.rows.len());
            match self.by_value.get(value).filter(|rows| !rows.is_empty()) {
                None if !is_optional => return None,
                Some(rows)
                    if rarest.is_none_or(|(was_optional, known)| {
                        (is_optional, rows.len()) < (was_optional, known.len())
                    }) =>
                {
                    rarest = Some((is_optional, rows));
                }
                _ => {}
            }
        }
        let may_be_renamed =
            self.is_one_class || asset.values().any(|(path, _)| self.headings.contains(path));
        rarest?.1.iter().copied().find(|row| asset.resembles(&self.rows[row], may_be_renamed))
    }

    /// Removes a row that has found its asset.
    pub fn remove(&mut self, row: u64) {
        for RowField { path, values } in self.rows.remove(&row).unwrap_or_default() {
            self.paths.entry(path).and_modify(|count| *count -= 1);
            for value in values {
                self.by_value.entry(value).or_default().remove(&row);
            }
        }
    }

    /// Whether no row is left.
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }
}

/// The path and the text of each value in an object, without nulls.
fn leaves(object: &str) -> Vec<(String, Option<String>)> {
    fn add(value: &Value<'_>, path: &str, found: &mut Vec<(String, Option<String>)>) {
        let envelope = value.get("sealed").and_then(Value::as_str);
        if envelope.is_some_and(|version| version.starts_with("cairn/")) {
            found.push((path.to_owned(), None));
        } else if let Some(members) = value.as_object() {
            members.iter().for_each(|(name, inner)| add(inner, &format!("{path}.{name}"), found));
        } else if !value.is_null() {
            let mut text = Vec::new();
            match value {
                Value::String(own) => text.extend(own.bytes()),
                Value::Array(_) => json::write_canonical(value, &mut text),
                _ => json::write_spelled(value, Spelling::Written, &mut text),
            }
            found.push((path.to_owned(), Some(String::from_utf8_lossy(&text).into_owned())));
        }
    }
    let mut found = Vec::new();
    if let Ok(value) = json::parse(object.as_bytes(), Strictness::Lenient) {
        add(&value, "", &mut found);
    }
    found
}

/// One text for `$1.50` and `1.5`, for `007` and `7`, and for a text with and without an export's apostrophe.
fn comparable(value: &str) -> String {
    let number = without_currency(value);
    let is_number = number.bytes().all(|byte| b"-.0123456789".contains(&byte));
    match (is_number && number.parse::<f64>().is_ok(), number.contains('.')) {
        (true, true) => number.trim_end_matches('0').trim_end_matches('.').to_owned(),
        (true, false) => format!("{:0>1}", number.trim_start_matches('0')),
        (false, _) => unguarded(&number),
    }
}

fn without_currency(text: &str) -> String {
    let amount = currencies::split(&Cell::of(text, Origin::Plain));
    amount.map_or_else(|| text.to_owned(), |(_, number)| number)
}

/// The values that flags can make of a cell.
fn readings(text: &str) -> BTreeSet<String> {
    let numbers = Decimal::ALL.map(|mark| stated_number(&without_currency(text), mark));
    let dates = DateOrder::ALL.map(|order| DateStyle { order, years: Years::ANY }.read(text));
    let boolean = Some(text.to_lowercase()).filter(|text| text == "true" || text == "false");
    let all = numbers.into_iter().chain(dates).chain([
        boolean,
        Some(text.to_owned()),
        Some(unguarded(text)),
    ]);
    all.flatten().collect()
}
