//! Where a file says in which currency, asset or unit its amounts are, and whether that is the asset to be paid.

use std::collections::BTreeSet;

use super::{choosing, ignoring, listed};
use crate::{
    cells::{Cell, Origin},
    columns::position,
    currencies::{self, codes},
    names::{lists, words},
    options::Options,
    sheet::Table,
};

/// How flags name the currencies that stand in the amounts, in their formats, in their heading or in the title.
const OF_AMOUNTS: &str = "unit of amount";

/// A heading with one of these words, also within a compound, names currencies.
const CURRENCY_NAMES: &str = "currency currencies ccy währung waehrung devise monnaie moneda divisa moeda valuta \
    waluta valuutta pénznem měna валюта 通貨 币种 货币 幣別 통화";
/// These have other meanings beside words that are no [`FILLERS`], as in `business unit`.
const ASSET_NAMES: &str =
    "asset token coin crypto ticker mint denom denomination cur curr whg wkz actif activo jeton";
/// The same, but their values may also be something else than an asset, such as `hours` or `mainnet`.
const UNIT_NAMES: &str = "symbol unit uom einheit unité unidad unità chain network";
/// Those of them that also head departments and measures of work.
const MEASURE_NAMES: &str = "unit uom einheit unité unidad unità";
/// Under these, `JMD` is a person.
const INITIALS_NAMES: &str = "initials initialen initiales iniciales iniziali kürzel";
/// A remark that begins with these words may go on with the currency of its row.
const REMARK_WORDS: &str =
    "amount amounts all is are pay paid payable to be please betrag montant importe in en em";
const FILLERS: &str =
    "id code name address addr contract type iso payment payout pay amount of the class";

/// Codes of currencies that are also names or words.
const ALSO_WORDS: &str =
    "all amd ang bam bob cad cup dai gel kes mad mop pen php ron rub sos top try yen minor";

const TOKENS: &str = "btc eth weth usdc usdt";

/// The numbers of ISO 4217, and the names that mean a currency only under its heading. `_` stands for a blank.
#[rustfmt::skip]
const LONG_NAMES: [(&str, &str); 20] = [
    ("EUR", "978"), ("USD", "840 us_dollar us_dollars u_s_dollar united_states_dollar"), ("JPY", "392 japanese_yen"),
    ("GBP", "826 sterling pound_sterling pounds_sterling british_pound"), ("CHF", "756 swiss_franc schweizer_franken franc_suisse"),
    ("CAD", "124 canadian_dollar"), ("AUD", "036 36 australian_dollar"), ("CNY", "156 renminbi chinese_yuan"),
    ("INR", "356 indian_rupee"), ("PLN", "985 złoty polish_złoty polish_zloty"), ("HUF", "348 ft forint"), ("SEK", "752 swedish_krona swedish_kronor"),
    ("NOK", "norwegian_krone norwegian_kroner"), ("DKK", "danish_krone danish_kroner"), ("MXN", "mexican_peso"),
    ("NZD", "new_zealand_dollar"), ("HKD", "hong_kong_dollar"), ("SGD", "singapore_dollar"),
    ("BRL", "brazilian_real brazilian_reais"), ("ZAR", "south_african_rand"),
];

/// The most words in the name of a currency.
const NAME_WORDS_MAX: usize = 3;

const SMALL_UNITS: &str = "cent cents pence pennies rappen centimes centavos minor wei gwei satoshi satoshis sats lamports";
const LARGE_UNITS: &str =
    "thousand thousands million millions tsd mio teur keur kusd tausend milliers lakh crore";

/// A column with the currency, the asset or the unit of each amount.
pub struct UnitColumn {
    /// How flags name it.
    pub name: String,
    /// Whether `--asset-column` names it.
    pub names_assets: bool,
    pub(super) content: Content,
    /// Whether `--only` has chosen its values.
    pub(super) is_chosen: bool,
    /// Each row with its value, in the order of the plan's assets.
    pub values: Vec<(u64, String)>,
}

/// What the values of a [`UnitColumn`] are, by its heading.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Content {
    /// Each is a currency or an asset.
    Currencies,
    /// They may be something else, but a difference between them matters.
    Units,
    /// They may all be departments or measures of work.
    Measures,
    /// They are the units that some remarks name.
    Remarks,
}

/// The asset that is paid, as a file may name it.
pub struct Unit<'a> {
    /// Its names, of which messages show the first.
    pub names: &'a [String],
    /// Whether its amounts have decimals.
    pub has_decimals: bool,
}

impl UnitColumn {
    /// The name of the asset that a value means: `EUR` for `€`.
    pub fn asset_name(value: &str) -> &str {
        match codes(value)[..] {
            [code] if !value.is_ascii() => code,
            _ => value,
        }
    }

    /// Compares the cells of the rows that pay one asset with it. `is_same` says whether the ledger's asset with a name
    /// is that one, if it has any. Returns a warning if their only value need not be a currency or an asset.
    ///
    /// # Errors
    /// The message if they are in several currencies, or are not known to be in this one.
    pub fn check(
        &self,
        cells: &[(u64, &str)],
        unit: &Unit<'_>,
        mut is_same: impl FnMut(&str) -> Option<bool>,
    ) -> Result<Option<String>, String> {
        let Self { name, .. } = self;
        let asset = &unit.names[0];
        let column = match name.as_str() {
            OF_AMOUNTS => format!("{name:?} (from the amounts, their heading or the title)"),
            _ => format!("column {name:?}"),
        };
        let values: BTreeSet<&str> = cells.iter().map(|(_, value)| *value).collect();
        let open =
            values.iter().copied().filter(|value| !value.is_empty() && !unit.is_called(value));
        let open: Vec<&str> = open.collect();
        let Some(first) = open.first() else { return Ok(None) };
        let is_shown =
            |(_, value): &(u64, &str)| self.content != Content::Remarks || !value.is_empty();
        let has = listed(cells.iter().copied().filter(is_shown));
        let meaning = |value: &&str| Self::asset_name(value).to_lowercase();
        let are_several = values.iter().map(meaning).collect::<BTreeSet<_>>().len() > 1;
        let mut may_be_asset = |value: &&str| {
            let is_ticker = value.len() > 2 && value.bytes().all(|byte| byte.is_ascii_uppercase());
            is_ticker
                || unit.is_called(value)
                || is_unit(value)
                || code_of_long_name(value).is_some()
                || is_same(value).is_some()
        };
        let are_several = match self.content {
            Content::Currencies | Content::Units => are_several,
            Content::Measures => {
                are_several
                    && values.iter().filter(|value| !value.is_empty()).any(&mut may_be_asset)
            }
            Content::Remarks => false,
        };
        if are_several && !self.is_chosen {
            let own = values.iter().find(|value| unit.is_called(value)).unwrap_or(first);
            return Err(format!(
                "{column} names several currencies or assets, and all would be paid in {asset}: it has {has}: {}, \
                 --asset-column {} pays each row in its own asset, {}",
                choosing(name, own),
                crate::quoted(name),
                ignoring(name),
            ));
        }
        // `--only` with `--asset` says in which asset a currency is paid, unless that is a currency itself.
        let must_be_known = self.content == Content::Currencies
            && !(self.is_chosen && unit.currencies().is_empty());
        let mut warning = None;
        for value in open {
            let is_same = if unit.excludes(value) { Some(false) } else { is_same(value) };
            if is_same == Some(false) || (is_same.is_none() && must_be_known) {
                return Err(format!(
                    "{column} has {has}, but the amounts would be paid as they are in {asset}: convert them, \
                     or --asset names another asset, or {}, and pays 1050 as 1050 {asset}",
                    ignoring(name)
                ));
            }
            if is_same.is_none() && !self.is_chosen {
                warning = Some(format!("{column} has {value:?}, which is paid in {asset}"));
            }
        }
        Ok(warning)
    }
}

impl Unit<'_> {
    fn is_called(&self, value: &str) -> bool {
        let is_name = |name: &String| name.to_lowercase() == value.to_lowercase();
        let currencies = self.currencies();
        self.names.iter().any(is_name)
            || codes(value).iter().any(|code| currencies.contains(code))
            || code_of_long_name(value).is_some_and(|code| currencies.contains(&code))
    }

    /// Whether a value that is none of its names is plainly something else.
    fn excludes(&self, value: &str) -> bool {
        let has = |list| words(value).iter().any(|word| lists(list, word));
        has(LARGE_UNITS)
            || (has(SMALL_UNITS) && self.has_decimals)
            || (value.split('/').any(|part| !codes(part).is_empty())
                && !self.currencies().is_empty())
    }

    fn currencies(&self) -> Vec<&'static str> {
        let of_name = |name: &String| {
            let words = name.split(|character: char| !character.is_alphanumeric());
            let whole = codes(name);
            if whole.is_empty() { words.flat_map(codes).collect() } else { whole }
        };
        self.names.iter().flat_map(of_name).collect()
    }
}

/// What the heading of a column with units allows.
pub(super) fn content(heading: &str) -> Content {
    let words = words(heading);
    if words.iter().any(|word| is_currency_name(word) || lists(ASSET_NAMES, word)) {
        Content::Currencies
    } else if words.iter().any(|word| lists(MEASURE_NAMES, word)) {
        Content::Measures
    } else {
        Content::Units
    }
}

/// The code for one of the [`LONG_NAMES`], also in the plural.
fn code_of_long_name(text: &str) -> Option<&'static str> {
    let whole = words(text).join("_");
    let singular = whole.replace("s_", "_");
    let forms = [
        text,
        &whole,
        singular.strip_suffix('s').unwrap_or(&singular),
        whole.trim_end_matches('s'),
    ];
    let found = LONG_NAMES.iter().find(|(_, names)| forms.iter().any(|form| lists(names, form)));
    found.map(|(code, _)| *code)
}

fn is_unit(value: &str) -> bool {
    !codes(value).is_empty() || is_scale(&value.to_lowercase())
}

fn is_scale(word: &str) -> bool {
    lists(SMALL_UNITS, word) || lists(LARGE_UNITS, word)
}

fn is_currency_name(word: &str) -> bool {
    CURRENCY_NAMES.split_whitespace().any(|known| word.contains(known))
}

/// Whether the heading or the values of a column show that it has units.
pub(super) fn has_units(heading: &str, values: &[&str]) -> bool {
    let filled: Vec<&str> = values.iter().copied().filter(|value| !value.is_empty()).collect();
    let words = words(heading);
    let is_unit_name = |word: &String| lists(ASSET_NAMES, word) || lists(UNIT_NAMES, word);
    let is_plain = words
        .iter()
        .all(|word| is_currency_name(word) || is_unit_name(word) || lists(FILLERS, word));
    // `Amount in local currency` has numbers, `Valuta` may have dates, and `unit` may be a flat.
    let has_numbers = filled
        .iter()
        .all(|value| value.contains(char::is_numeric) && !value.contains(char::is_alphabetic));
    let has_numeric_codes = is_plain && filled.iter().all(|value| value.len() <= "978".len());
    let is_named = match words.iter().any(|word| is_currency_name(word)) {
        true => !has_numbers || has_numeric_codes,
        false if words == ["unit"] => !filled.iter().all(|value| value.contains(char::is_numeric)),
        false => is_plain && words.iter().any(is_unit_name),
    };
    let distinct: BTreeSet<&str> = filled.iter().copied().collect();
    let units: Vec<&&str> = distinct.iter().filter(|value| is_unit(value)).collect();
    // Any three letters may be the code of a rare currency by chance.
    let is_rare = |value: &str| {
        let is_code = codes(value).first().is_some_and(|code| code.eq_ignore_ascii_case(value));
        let is_common = LONG_NAMES.iter().any(|(code, _)| code.eq_ignore_ascii_case(value));
        is_code && !is_common && !lists(TOKENS, &value.to_lowercase())
    };
    let may_be_chance =
        2 * units.len() <= distinct.len() || words.iter().any(|word| lists(INITIALS_NAMES, word));
    let is_vague =
        |value: &str| lists(ALSO_WORDS, &value.to_lowercase()) || (may_be_chance && is_rare(value));
    let is_evident = units.iter().any(|value| !is_vague(value));
    !filled.is_empty() && (is_named || (is_evident && 2 * units.len() >= distinct.len()))
}

/// Gives the currencies that stand in the amounts, in their formats, in their heading or in the title a column of
/// their own, and returns its index. With `--number` the amounts lose them.
pub(super) fn add_column_for_amounts(table: &mut Table, options: &Options) -> Option<usize> {
    let at = position(table, options.amount.as_ref()?).ok()?;
    let is_number = options.number.iter().any(|name| position(table, name) == Ok(at));
    let has_own_column = options.asset.is_some()
        || table.names.iter().flat_map(|name| words(name)).any(|word| is_currency_name(&word));
    let of_title = || unit_in_title(&table.title, has_own_column);
    let of_heading = unit_in_heading(&table.names[at]).or_else(of_title);
    let added = table.names.len();
    let mut has_any = false;
    for row in &mut table.grid.rows {
        let (own, number) = currencies::split(row.cell(at)).unzip();
        let shown = || table.grid.currencies.get(&(row.number, at)).cloned();
        let Some(unit) = own.or_else(shown).or_else(|| of_heading.clone()) else { continue };
        // `€` in a cell does not say that a column of cents has euros.
        let unit = of_heading.clone().filter(|unit| is_scale(unit)).unwrap_or(unit);
        row.set(added, Cell::Text(unit, Origin::Plain));
        if let Some(number) = number.filter(|_| is_number) {
            row.set(at, Cell::Text(number, Origin::Plain));
        }
        has_any = true;
    }
    has_any.then(|| {
        table.names.push(OF_AMOUNTS.to_owned());
        added
    })
}

/// The unit in a title such as `Currency: JPY` or `Wages, in thousands`. Several currencies are joined by `/`. Beside a
/// column of currencies, a title may only name that of a total.
fn unit_in_title(title: &str, has_own_column: bool) -> Option<String> {
    let is_gap = |character: char| {
        character.is_whitespace() || character.is_numeric() || "()[]_-/,.:;=".contains(character)
    };
    let parts: Vec<&str> = title.split(is_gap).filter(|part| !part.is_empty()).collect();
    let speaks_of_currency = words(title).iter().any(|word| is_currency_name(word));
    let mut found = BTreeSet::new();
    let announces = |part: &&str| {
        let part = part.to_lowercase();
        lists("in en em", &part) || is_currency_name(&part)
    };
    let mut named_until = 0;
    for (at, part) in parts.iter().enumerate() {
        if at < named_until {
            continue;
        }
        let lower = part.to_lowercase();
        let is_announced = parts[..at].last().is_some_and(announces);
        if is_announced && is_scale(&lower) {
            return Some(lower);
        }
        // `Sterling` alone may begin the name of a place.
        let shortest = if is_announced && at + 1 == parts.len() { 1 } else { 2 };
        let long_name = (at + shortest..=parts.len().min(at + NAME_WORDS_MAX))
            .find_map(|end| Some((code_of_long_name(&parts[at..end].join(" "))?, end)));
        if let Some((code, end)) = long_name.filter(|_| !has_own_column) {
            found.insert(code);
            named_until = end;
            continue;
        }
        // The name of a country may stand between, as in `in Fiji dollars`.
        let ends_name = lists("dollars pounds", &lower)
            && parts[at.saturating_sub(NAME_WORDS_MAX)..at].iter().any(announces);
        let is_written = part.to_uppercase() == *part;
        let is_currency = match lists(ALSO_WORDS, &lower) {
            true => is_announced && (is_written || speaks_of_currency || lower == "yen"),
            false => is_announced || ends_name || is_written || speaks_of_currency,
        };
        if is_currency && !has_own_column && !codes(part).is_empty() {
            found.insert(UnitColumn::asset_name(part));
        }
    }
    (!found.is_empty()).then(|| Vec::from_iter(found).join("/"))
}

/// The unit in a remark such as `amount in USD`, but not in `course in USD trading`.
pub(super) fn unit_in_remark(remark: &str) -> Option<String> {
    remark.split([',', ';', '(']).find_map(|clause| {
        let words = words(clause);
        let is_opening = |word: &&String| lists(REMARK_WORDS, word) || is_currency_name(word);
        let opening = words.iter().take_while(is_opening).count();
        let is_about_amount = opening > 0 && words.len() - opening <= NAME_WORDS_MAX;
        let has_number = clause.contains(char::is_numeric);
        (is_about_amount && !has_number).then(|| unit_in_title(clause, false)).flatten()
    })
}

/// The unit in a heading such as `amount (JPY)`, `Betrag in €` or `amount_cents`.
fn unit_in_heading(heading: &str) -> Option<String> {
    let words = words(heading);
    let mut parts = heading
        .split(|character: char| character.is_whitespace() || "()[]_-/,.:".contains(character));
    let written = parts.rfind(|part| !codes(part).is_empty() && part.to_uppercase() == *part);
    // `All fees` names no currency.
    let last = words.last().filter(|word| words.len() > 1 && !codes(word).is_empty());
    let scale = words.iter().find(|word| is_scale(word)).cloned();
    scale.or(written.map(str::to_owned)).or(last.map(|word| word.to_uppercase()))
}
