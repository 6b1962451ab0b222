//! Random tables with known values, written as several countries and programs do. The import gives exactly
//! those values, or stops.

use std::io::{Cursor, Write};

use jiff::{
    ToSpan,
    civil::{Date, date},
};
use serde_json::{Value, json};
use zip::{ZipWriter, write::SimpleFileOptions};

use super::plan;

const SEEDS: u64 = 1000;

/// The separators of columns, decimals and thousands, and the format of dates.
type Country = (u8, &'static str, &'static str, &'static str);

const COUNTRIES: [Country; 7] = [
    (b',', ".", ",", "%-m/%-d/%Y"),
    (b',', ".", ",", "%d/%m/%Y"),
    (b';', ",", ".", "%d.%m.%Y"),
    (b';', ",", "\u{202f}", "%d/%m/%Y"),
    (b';', ".", "'", "%-d.%-m.%Y"),
    (b'\t', ",", " ", "%Y-%m-%d"),
    (b'|', ".", "", "%Y/%m/%d"),
];

const WORDS: [&str; 10] = [
    "Desk",
    "Total Recall",
    "Meyer, Anna",
    "Monitor 24\"",
    "\"Dawn\" (study)",
    "1 High St,\nLeeds, UK",
    "a;b|c",
    "Größe & <Maß>",
    "東京",
    "C:\\",
];

/// SplitMix64.
struct Random(cairn_testing::Random);

#[derive(Clone)]
enum Known {
    Empty,
    Text(String),
    /// Digits, and how many of them are decimals.
    Number(i64, u32),
    Date(Date),
    Boolean(bool),
}

struct Table {
    /// With the names, and with rows that are no assets.
    rows: Vec<Vec<Known>>,
    assets: Vec<Value>,
    is_ordinary: bool,
}

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        self.0.below(limit as u64) as usize
    }

    fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    fn group(&mut self) -> usize {
        100 + self.below(156)
    }

    fn value(&mut self, column: &str) -> Known {
        let text = Known::Text;
        match column {
            "item" => text(WORDS[self.below(WORDS.len())].to_owned()),
            "price" => Known::Number(self.below(300_000) as i64 - 9000, 2),
            "reading" => Known::Number(self.below(3_000_000) as i64, 3),
            "held" => {
                let limit = 10_usize.pow(1 + self.below(7) as u32);
                Known::Number(self.below(limit) as i64, 0)
            }
            "bought" | "last" => Known::Date(date(1880, 1, 1) + (self.below(55_000) as i64).days()),
            "new" => Known::Boolean(self.one_in(2)),
            "host" => text(format!("192.168.{}.{}", self.group(), self.group())),
            "contact" => text(format!("612 {} {}", self.group(), self.group())),
            "accession" => text(format!("1998.{}", 1 + self.below(20))),
            "firmware" => text(format!("{}.{}.2019", 1 + self.below(20), 1 + self.below(12))),
            "gate" => text(format!("0{}", self.group())),
            _ => text(format!("{}E{}", self.below(20), self.below(50))),
        }
    }

    fn table(&mut self) -> Table {
        let mut names = vec!["item", "price", "reading", "held", "bought", "last", "new"];
        names.retain(|name| *name == "price" || self.one_in(2));
        let identifiers = ["host", "contact", "accession", "firmware", "gate", "batch"];
        let has_identifiers = self.one_in(3);
        let has_other_row = self.one_in(6);
        names.extend(has_identifiers.then(|| identifiers[self.below(identifiers.len())]));
        names.insert(0, "tag");
        let head: Vec<Known> = names.iter().map(|name| Known::Text((*name).to_owned())).collect();
        let mut rows = vec![head.clone()];
        let mut assets = Vec::new();
        for number in 0..2 + self.below(9) {
            let mut row = vec![Known::Text(format!("T-{number}"))];
            for name in &names[1..] {
                row.push(if self.one_in(10) { Known::Empty } else { self.value(name) });
            }
            let fields = names.iter().zip(&row).filter_map(|(name, it)| Some((*name, it.json()?)));
            assets.push(Value::from_iter(fields));
            rows.push(row);
        }
        if has_other_row {
            let at = 3 + self.below(rows.len() - 2);
            let price = names.iter().position(|it| *it == "price");
            let cents = |row: &Vec<Known>| {
                if let Known::Number(it, _) = row[price.unwrap()] { it } else { 0 }
            };
            let mut total = vec![Known::Empty; names.len()];
            total[0] = Known::Text(
                ["Subtotal", "Summe", "Итого", "Total général"][self.below(4)].to_owned(),
            );
            total[price.unwrap()] = Known::Number(rows[..at].iter().map(cents).sum(), 2);
            rows.insert(at, if self.one_in(2) { head } else { total });
        }
        Table { rows, assets, is_ordinary: !has_identifiers && !has_other_row }
    }
}

impl Known {
    fn json(&self) -> Option<Value> {
        Some(match self {
            Self::Empty => return None,
            Self::Text(text) => json!(text),
            Self::Number(..) => json!(self.written(COUNTRIES[0], false).parse::<f64>().unwrap()),
            Self::Date(day) => json!(day.to_string()),
            Self::Boolean(value) => json!(value),
        })
    }

    fn written(&self, (_, decimal, thousands, dates): Country, has_groups: bool) -> String {
        match self {
            Self::Empty => String::new(),
            Self::Text(text) => text.clone(),
            Self::Date(day) => day.strftime(dates).to_string(),
            Self::Boolean(value) => value.to_string().to_uppercase(),
            Self::Number(digits, places) => {
                let unit = 10_i64.pow(*places);
                let width = *places as usize;
                let mut whole = (digits.abs() / unit).to_string();
                for at in (1..whole.len()).rev().skip(2).step_by(3).filter(|_| has_groups) {
                    whole.insert_str(at, thousands);
                }
                let fraction = format!("{decimal}{:0width$}", digits.abs() % unit);
                let sign = if *digits < 0 { "-" } else { "" };
                format!("{sign}{whole}{}", if width == 0 { "" } else { &fraction })
            }
        }
    }

    /// A text or a number as XML has it.
    fn escaped(&self) -> String {
        self.written(COUNTRIES[0], false).replace('&', "&amp;").replace('<', "&lt;")
    }
}

fn csv(table: &Table, random: &mut Random) -> Vec<u8> {
    let country = COUNTRIES[random.below(COUNTRIES.len())];
    let has_groups = random.one_in(2);
    let mut writer = csv::WriterBuilder::new();
    if random.one_in(3) {
        writer.quote_style(csv::QuoteStyle::Always).terminator(csv::Terminator::CRLF);
    }
    let mut writer = writer.delimiter(country.0).from_writer(Vec::new());
    for row in &table.rows {
        writer.write_record(row.iter().map(|cell| cell.written(country, has_groups))).unwrap();
    }
    let text = String::from_utf8(writer.into_inner().unwrap()).unwrap();
    match random.below(4) {
        0 => format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
        1 => format!("Stock of 2026\n\n{text}").into_bytes(),
        _ => text.into_bytes(),
    }
}

fn xlsx(table: &Table, random: &mut Random) -> Vec<u8> {
    const RELATIONS: &str = "http://schemas.openxmlformats.org/officeDocument/2006/relationships";
    let is_1904 = random.one_in(3);
    let text_style = 2 * random.below(2);
    let cell = |cell: &Known| match cell {
        Known::Empty => "<c/>".to_owned(),
        Known::Text(_) => {
            format!(r#"<c s="{text_style}" t="inlineStr"><is><t>{}</t></is></c>"#, cell.escaped())
        }
        Known::Number(..) => format!("<c><v>{}</v></c>", cell.escaped()),
        Known::Boolean(value) => format!(r#"<c t="b"><v>{}</v></c>"#, u8::from(*value)),
        Known::Date(day) => {
            let days =
                (*day - if is_1904 { date(1904, 1, 1) } else { date(1899, 12, 30) }).get_days();
            // Excel counts 29 February 1900.
            let days = days - i32::from(!is_1904 && (1..=60).contains(&days));
            format!(r#"<c s="1"><v>{days}</v></c>"#)
        }
    };
    let row = |row: &Vec<Known>| format!("<row>{}</row>", row.iter().map(cell).collect::<String>());
    let rows: String = table.rows.iter().map(row).collect();
    let relation = |kind: &str, target: &str| {
        format!(
            r#"<Relationships><Relationship Id="a" Type="{RELATIONS}/{kind}" Target="{target}"/></Relationships>"#
        )
    };
    let sheets = r#"<sheets><sheet name="S" r:id="a"/></sheets>"#;
    let styles = r#"<xf numFmtId="0"/><xf numFmtId="14"/><xf numFmtId="49"/>"#;
    archive(&[
        ("_rels/.rels", &relation("officeDocument", "xl/workbook.xml")),
        ("xl/_rels/workbook.xml.rels", &relation("worksheet", "sheet.xml")),
        (
            "xl/workbook.xml",
            &format!(r#"<workbook><workbookPr date1904="{is_1904}"/>{sheets}</workbook>"#),
        ),
        ("xl/styles.xml", &format!("<styleSheet><cellXfs>{styles}</cellXfs></styleSheet>")),
        ("xl/sheet.xml", &format!("<worksheet><sheetData>{rows}</sheetData></worksheet>")),
    ])
}

fn ods(table: &Table, random: &mut Random) -> Vec<u8> {
    let country = COUNTRIES[random.below(COUNTRIES.len())];
    let cell = |cell: &Known| {
        let value = match cell {
            Known::Empty => return "<table:table-cell/>".to_owned(),
            Known::Text(_) => r#""string""#.to_owned(),
            Known::Number(..) => format!(r#""float" office:value="{}""#, cell.escaped()),
            Known::Date(day) => format!(r#""date" office:date-value="{day}""#),
            Known::Boolean(value) => format!(r#""boolean" office:boolean-value="{value}""#),
        };
        let shown =
            Known::Text(cell.written(country, true)).escaped().replace('\n', "</text:p><text:p>");
        format!(
            "<table:table-cell office:value-type={value}><text:p>{shown}</text:p></table:table-cell>"
        )
    };
    let row = |row: &Vec<Known>| {
        format!("<table:table-row>{}</table:table-row>", row.iter().map(cell).collect::<String>())
    };
    let rows: String = table.rows.iter().map(row).collect();
    let rest = r#"<table:table-row table:number-rows-repeated="1048000">
        <table:table-cell table:number-columns-repeated="16384"/></table:table-row>"#;
    archive(&[
        ("mimetype", "application/vnd.oasis.opendocument.spreadsheet"),
        ("META-INF/manifest.xml", "<manifest:manifest/>"),
        ("content.xml", &format!(r#"<table:table table:name="S">{rows}{rest}</table:table>"#)),
    ])
}

pub(super) fn archive(files: &[(&str, &str)]) -> Vec<u8> {
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    let options = SimpleFileOptions::default().compression_method(zip::CompressionMethod::Stored);
    for (name, content) in files {
        zip.start_file(name, options).unwrap();
        zip.write_all(content.as_bytes()).unwrap();
    }
    zip.finish().unwrap().into_inner()
}

/// The data of an asset, with `7` equal to `7.0`.
fn comparable(data: &str) -> Value {
    let mut data: Value = serde_json::from_str(data).unwrap();
    for value in data.as_object_mut().unwrap().values_mut().filter(|value| value.is_number()) {
        *value = json!(value.as_f64());
    }
    data
}

#[test]
fn a_random_table_gives_its_values_or_stops() {
    type Writer = fn(&Table, &mut Random) -> Vec<u8>;
    // The least share of ordinary tables that need no flag, in per cent. `1.234` and `1/2/2026` need one.
    let writers: [(&str, Writer, u64, usize); 3] =
        [("csv", csv, SEEDS, 80), ("xlsx", xlsx, SEEDS / 5, 99), ("ods", ods, SEEDS / 5, 99)];
    for (name, write, seeds, share) in writers {
        let mut ordinary = 0;
        let mut stops = Vec::new();
        for seed in 0..seeds {
            let mut random = Random(cairn_testing::Random::new(seed));
            let table = random.table();
            ordinary += usize::from(table.is_ordinary);
            match plan(&write(&table, &mut random), "") {
                Ok(plan) => {
                    let found: Vec<Value> =
                        plan.assets.iter().map(|it| comparable(&it.data)).collect();
                    assert_eq!(found, table.assets, "{name}, seed {seed}");
                }
                Err(why) => stops.extend(table.is_ordinary.then(|| format!("seed {seed}: {why}"))),
            }
        }
        println!(
            "{name}: {} of {ordinary} ordinary tables stop:\n{}",
            stops.len(),
            stops.join("\n")
        );
        assert!(100 * (ordinary - stops.len()) >= share * ordinary, "{name}: too many stop");
    }
}
