//! Makes the assets of a file, or reports all that is doubtful in it.

use std::{collections::BTreeMap, fmt, path::Path};

use cairn_ledger::{
    ids::TransactionId,
    json::Strictness,
    refusal::Refusal,
    signature::SigningKey,
    transaction::{
        self,
        build::{self, Share},
    },
};

use super::{
    columns::{self, Column, Purpose, REFERENCE_FIELD},
    json::Json,
    numbers::{in_digits, with_places},
    options::{Options, named_rows, row_list},
    payouts::{self, Payout},
    rests, rows, schema,
    sheet::{self, Sheet, Table},
    values::nested,
};

/// What an import would create.
#[derive(Default)]
pub struct Plan {
    /// Says which sheet and which row of a table name the columns.
    pub header: Option<String>,
    /// The columns that become fields; none for JSON.
    pub columns: Vec<Column>,
    /// The assets, in the order of their rows.
    pub assets: Vec<Asset>,
    /// What a person should know before the assets become permanent. They quote the file. For payments, each is a
    /// doubt instead.
    pub warnings: Vec<String>,
    /// What payments need beyond their rows.
    pub payout: Payout,
    /// For the rows of an export that `--keep` does not name, the asset that each shows.
    pub exported: BTreeMap<u64, TransactionId>,
}

/// The asset of a row.
#[derive(Clone)]
pub struct Asset {
    /// The number of the row in the file.
    pub row: u64,
    /// A JSON object.
    pub data: String,
    /// The same with the texts of its cells; empty for a file of JSON.
    pub(super) written: String,
    /// The texts of its cells that are no fields.
    pub(super) left_out: Vec<String>,
    /// Its value in the column of owners.
    pub owner: Option<String>,
    /// Its value in the column of amounts. A number is spelled in digits, with a point before its decimals.
    pub amount: Option<String>,
    /// Its value in the column of references.
    pub reference: Option<String>,
    /// The asset that earlier releases made of the row, if that is another. It counts as this one.
    pub earlier: Option<Box<Self>>,
}

impl Asset {
    fn new(row: u64, data: String, values: [Option<Json>; 3]) -> Self {
        let text = |value: Json| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let [owner, amount, reference] = values.map(|it| it.filter(|it| !it.is_null()));
        let amount = amount.map(|amount| match amount {
            Json::Number(number) => {
                let digits = in_digits(&number);
                with_places(&digits, 0).unwrap_or(digits)
            }
            other => text(other),
        });
        Self {
            row,
            data,
            written: String::new(),
            left_out: Vec::new(),
            owner: owner.map(text),
            amount,
            reference: reference.map(text),
            earlier: None,
        }
    }

    /// Gives it the name of a batch as its reference.
    fn join_batch(&mut self, name: &str) {
        let mut data = nested(&self.data).unwrap_or_default();
        data.set(REFERENCE_FIELD, name);
        self.data = data.to_string();
        self.reference = Some(name.to_owned());
    }

    /// Takes owner and amount out of a JSON object. They stay in it if the schema lists them.
    fn of_object(row: u64, data: String, options: &Options) -> Self {
        let names = [&options.owner, &options.amount, &options.reference];
        let object = names.iter().any(|name| name.is_some()).then(|| nested(&data));
        let Some(Some(Json::Object(mut members))) = object else {
            return Self::new(row, data, [None, None, None]);
        };
        let values = names.map(|name| {
            let at = schema::position(members.iter().map(|it| it.0.as_str()), name.as_ref()?)?;
            let is_field = !options.schema["properties"][members[at].0.as_str()].is_null();
            Some(if is_field { members[at].1.clone() } else { members.remove(at).1 })
        });
        let mut asset = Self::new(row, Json::Object(members).to_string(), values);
        if let Some(reference) = asset.reference.as_ref().or(options.batch.as_ref()) {
            let field = (REFERENCE_FIELD.to_owned(), Json::from(reference.as_str()));
            asset.data = Json::Object(vec![field]).to_string();
        }
        asset
    }
}

/// Why a file makes no assets: a sentence for each thing that the user has to decide or correct. They quote
/// the file, also its control characters.
#[derive(Debug)]
pub struct Doubts(pub Vec<String>);

impl fmt::Display for Doubts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0[..] {
            [doubt] => f.write_str(doubt),
            all => write!(f, "{} things have to be decided:\n  {}", all.len(), all.join("\n  ")),
        }
    }
}

impl std::error::Error for Doubts {}

impl Plan {
    /// Reads a file, whose format is recognised by its content.
    pub fn read(path: &Path, options: &Options) -> Result<Self, Doubts> {
        Self::of(sheet::content(path).map_err(|why| Doubts(vec![why]))?, options)
    }

    /// The same for the content of a file.
    pub fn of(content: Vec<u8>, options: &Options) -> Result<Self, Doubts> {
        let mut doubts = Vec::new();
        let plan = Sheet::read(content, options).and_then(|sheet| match sheet {
            Sheet::Table(table) => crate::exports::plan(*table, options, &mut doubts),
            Sheet::Objects(objects) => Self::of_objects(objects, options, &mut doubts),
        });
        let mut plan = plan.map_err(|why| doubts.push(why)).unwrap_or_default();
        if let Some(name) = &options.batch {
            plan.assets.iter_mut().for_each(|asset| asset.join_batch(name));
        }
        doubts.extend(refusals(&plan));
        let mut warnings = Vec::from_iter(plan.columns.iter().filter_map(|it| it.warning.clone()));
        if doubts.is_empty()
            && !options.date.is_empty()
            && !plan.columns.iter().any(Column::has_dates)
        {
            warnings.push("--date has no effect, because no column is read as dates".to_owned());
        }
        if options.is_payout() {
            doubts.append(&mut warnings);
        }
        let plan = Self { warnings, ..plan };
        if doubts.is_empty() { Ok(plan) } else { Err(Doubts(doubts)) }
    }

    fn of_objects(
        mut objects: Vec<(u64, String)>,
        options: &Options,
        doubts: &mut Vec<String>,
    ) -> Result<Self, String> {
        let columns = [&options.text, &options.number, &options.link, &options.empty];
        let is_ignoring = |mapping: &String| options.is_payout() && mapping.ends_with('=');
        if columns.iter().any(|flag| !flag.is_empty())
            || !options.field.iter().all(is_ignoring)
            || options.last.is_some()
        {
            return Err(
                "--field, --text, --number, --link, --empty and --last are for tables, not for JSON"
                    .to_owned(),
            );
        }
        if options.date.iter().any(|it| it.column.is_some()) {
            return Err("--date is for tables: the values of JSON stay as they are".to_owned());
        }
        let mut payout = Payout::default();
        if options.is_payout() {
            let mut table = payouts::table_of(&objects);
            let skipped = table.grid.rows.extract_if(.., |row| options.skips(row.number)).collect();
            payout = payouts::survey(&mut table, skipped, options, doubts)?;
            let rows = &table.grid.rows;
            objects
                .retain(|(number, _)| rows.binary_search_by_key(number, |row| row.number).is_ok());
        }
        let assets = objects.into_iter().map(|(row, data)| Asset::of_object(row, data, options));
        Ok(Self { assets: assets.collect(), payout, ..Self::default() })
    }

    pub(super) fn of_table(
        mut table: Table,
        options: &Options,
        doubts: &mut Vec<String>,
    ) -> Result<Self, String> {
        let skipped = table.grid.rows.iter().filter(|row| rows::is_left_out(row, options));
        let skipped =
            options.batch.as_ref().map(|_| skipped.cloned().collect()).unwrap_or_default();
        doubts.extend(rows::select(&mut table, options));
        doubts.extend(rests::doubts(&table, options));
        let names = table.names.join(", ");
        let payout =
            options.is_payout().then(|| payouts::survey(&mut table, skipped, options, doubts));
        let payout = payout.transpose()?.unwrap_or_default();
        // `--number` removes currencies from the cells.
        let as_read = (!options.number.is_empty()).then(|| table.grid.rows.clone());
        let columns = columns::decide(&mut table, options, doubts)?;
        if table.grid.rows.is_empty() && doubts.is_empty() {
            return Err("--last, --skip or --hidden leaves no row with an asset".to_owned());
        }
        let mut assets = Vec::with_capacity(table.grid.rows.len());
        let mut empty = Vec::new();
        for (at, row) in table.grid.rows.iter().enumerate() {
            let data = columns::data(&columns, row);
            let data = data.map_err(|why| format!("row {}: {why}", row.number))?.to_string();
            if data == "{}" && !options.is_payout() && !options.keeps(row.number) {
                empty.push(row.number);
            }
            let purposes = [Purpose::Owner, Purpose::Amount, Purpose::Reference];
            let values = purposes.map(|it| columns::value_for(it, &columns, row));
            let asset = Asset::new(row.number, data, values);
            let earlier = columns::earlier_data(&columns, row).ok().map(|it| it.to_string());
            let earlier = earlier.filter(|it| *it != asset.data);
            let earlier = earlier.map(|data| Box::new(Asset { data, ..asset.clone() }));
            let written = columns::written_data(&columns, row).unwrap_or_default().to_string();
            let left_out =
                columns::left_out(&columns, row, as_read.as_ref().map_or(row, |it| &it[at]));
            assets.push(Asset { earlier, written, left_out, ..asset });
        }
        if doubts.is_empty() && !empty.is_empty() {
            let rows = named_rows(&empty);
            let list = row_list(&empty);
            doubts.push(format!(
                "{rows}: all values are in columns that are left out: --skip {list} leaves out the rows, \
                 --keep {list} makes empty assets"
            ));
        }
        let sheet = table.grid.sheet.map(|name| format!(" of sheet {name:?}")).unwrap_or_default();
        let header = |head| format!("row {head}{sheet} names the columns: {names}");
        Ok(Self { header: table.head.map(header), columns, assets, payout, ..Self::default() })
    }
}

/// Checks the assets by the rules of the ledger. Returns a message for each kind of refusal.
fn refusals(plan: &Plan) -> Vec<String> {
    let key = SigningKey::from_seed([1; 32]);
    let mut found = BTreeMap::<_, (String, Vec<u64>)>::new();
    for Asset { row, data, .. } in &plan.assets {
        let made = build::create(data, "null", &[Share::to(key.public(), 1)], &key);
        let (code, why) = match made.map(|it| transaction::parse(it.into(), Strictness::Strict)) {
            Ok(Ok(_)) => continue,
            Ok(Err(refusal @ Refusal::KeyName { .. })) if !plan.columns.is_empty() => {
                let advice = "--field 'COLUMN=name' gives a column another name";
                (Some(refusal.code()), format!("{}; {advice}", refusal.detail()))
            }
            Ok(Err(refusal)) => (Some(refusal.code()), refusal.detail().to_string()),
            Err(error) => (None, error.to_string()),
        };
        found.entry(code).or_insert((why, Vec::new())).1.push(*row);
    }
    let message = |(why, rows): (String, Vec<u64>)| {
        format!("{}: {why}; --skip {} leaves out the rows", named_rows(&rows), row_list(&rows))
    };
    found.into_values().map(message).collect()
}
