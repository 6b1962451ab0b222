//! The units that a file names beside its amounts. Each must be a name of the asset that is paid.

use super::{ignoring, listed};
use crate::{
    cells::{Cell, Origin},
    columns::position,
    currencies::{self, codes},
    days::names::month,
    names::{lists, words},
    options::{Options, quoted},
    sheet::Table,
};

/// How flags name the units that stand in the amounts, in their formats, in their heading or in the title.
const OF_AMOUNTS: &str = "unit of amount";

/// Any other word in the heading of the amounts counts as their unit. So a word that is missing here stops a payout,
/// and never changes it.
const PLAIN_WORDS: &str = "amount amt sum total value net gross due pay payable payment payout transfer salary wage \
    wages bonus fee refund price shares quantity column to in of the betrag summe wert netto brutto lohn gehalt \
    auszahlung zahlbetrag montant importe importo valor bedrag kwota belopp en em à payer";

/// In a title, the word after one of these counts as a unit.
const BEFORE_UNITS: &str = "in en em currency währung devise moneda valuta";

/// So does the word after one of these and a colon or a verb: `Amounts: cents`, `Amounts are cents`.
const AMOUNTS: &str =
    "amount amounts betrag beträge betraege montant montants importe importes bedrag bedragen";
const VERBS: &str = "are is sind ist sont est son es zijn";

/// A column with the currency, the asset or the unit of each amount.
pub struct UnitColumn {
    /// How flags name it.
    pub name: String,
    /// Whether `--asset-column` names it.
    pub names_assets: bool,
    /// Whether `--only` has chosen its values.
    pub(super) is_chosen: bool,
    /// Each row with its value, in the order of the plan's assets.
    pub values: Vec<(u64, String)>,
}

impl UnitColumn {
    /// The name of the asset that a value means: `EUR` for `€`.
    pub fn asset_name(value: &str) -> &str {
        match codes(value)[..] {
            [code] if !value.is_ascii() => code,
            _ => value,
        }
    }

    /// Compares the cells of the rows that pay one asset with its names, of which the message shows the first.
    ///
    /// # Errors
    /// The message if a cell names anything else.
    pub fn check(&self, cells: &[(u64, &str)], names: &[String]) -> Result<(), String> {
        let own_words = Vec::from_iter(names.iter().flat_map(|name| tokens(name)));
        let own_codes = Vec::from_iter(own_words.iter().flat_map(|word| codes(word)));
        let is_own = |word: &str| {
            own_words.iter().any(|own| own.to_lowercase() == word.to_lowercase())
                || codes(word).iter().any(|code| own_codes.contains(code))
        };
        let is_other = |(_, value): &(u64, &str)| !value.split_whitespace().all(is_own);
        let others = Vec::from_iter(cells.iter().copied().filter(is_other));
        // `--only` with `--asset` says in which asset a currency is paid, unless that is a currency itself.
        if others.is_empty() || (self.is_chosen && own_codes.is_empty()) {
            return Ok(());
        }
        let (name, asset) = (&self.name, &names[0]);
        let column = match name.as_str() {
            OF_AMOUNTS => format!("{name:?} (from the amounts, their heading or the title)"),
            _ => format!("column {name:?}"),
        };
        Err(format!(
            "{column} has {}, but the amounts would be paid as they are in {asset}: convert them, or --asset-column {} \
             pays each row in its own asset, or {}, and pays 1050 as 1050 {asset}",
            listed(others.into_iter()),
            quoted(name),
            ignoring(name)
        ))
    }
}

/// Whether a text is the sign of a currency, or its code in capitals.
pub(super) fn is_currency(text: &str) -> bool {
    let may_be_word = text.len() == "ALL".len() && text.is_ascii() && text.to_uppercase() != text;
    !may_be_word && !codes(text).is_empty()
}

/// Gives the units that stand in the amounts, in their formats, in their heading or in the title a column of their own,
/// and returns its index. With `--number` the amounts lose their currencies.
pub(super) fn add_column_for_amounts(table: &mut Table, options: &Options) -> Option<usize> {
    let at = position(table, options.amount.as_ref()?).ok()?;
    let is_number = options.number.iter().any(|name| position(table, name) == Ok(at));
    let mut common = units_in_heading(&table.names[at]);
    common.extend(units_in_title(&table.title));
    let added = table.names.len();
    let mut is_needed = options.field.contains(&format!("{OF_AMOUNTS}="));
    for row in &mut table.grid.rows {
        let (own, number) = currencies::split(row.cell(at)).unzip();
        let shown = || table.grid.currencies.get(&(row.number, at)).cloned();
        let mut units = Vec::from_iter(own.or_else(shown).into_iter().chain(common.clone()));
        units.dedup();
        is_needed |= !units.is_empty();
        row.set(added, Cell::of(&units.join(" "), Origin::Plain));
        if let Some(number) = number.filter(|_| is_number) {
            row.set(at, Cell::Text(number, Origin::Plain));
        }
    }
    is_needed.then(|| {
        table.names.push(OF_AMOUNTS.to_owned());
        added
    })
}

fn tokens(text: &str) -> impl Iterator<Item = &str> {
    let is_gap =
        |character: char| character.is_whitespace() || "()[]_-–/,.:;=*".contains(character);
    text.split(is_gap).filter(|token| !token.is_empty())
}

/// `JPY` of `amount (JPY)`, `€` of `Betrag in €`, and `cents` of `amount_cents`.
fn units_in_heading(heading: &str) -> Vec<String> {
    let is_plain = |token: &&str| {
        token.chars().all(char::is_alphabetic)
            && words(token).iter().all(|word| lists(PLAIN_WORDS, word))
    };
    tokens(heading).filter(|token| !is_plain(token)).map(str::to_owned).collect()
}

/// `JPY` of `Wages (JPY)`, and `thousands` of `Wages in thousands`. A month or a year is no unit.
fn units_in_title(title: &str) -> Vec<String> {
    let mut units = Vec::new();
    let mut before = String::new();
    let lower_title = title.to_lowercase();
    let mut describes_amounts = false;
    for token in tokens(title) {
        let lower = token.to_lowercase();
        let is_time = month(&lower).is_some() || matches!(token.parse(), Ok(1900..2200_u32));
        let is_plain = lists(PLAIN_WORDS, &lower);
        let may_be_unit = lists(BEFORE_UNITS, &before) || (describes_amounts && !is_plain);
        if is_currency(token) || (may_be_unit && !is_time) {
            units.push(token.to_owned());
        }
        describes_amounts = (lists(AMOUNTS, &before) && lists(VERBS, &lower))
            || (lists(AMOUNTS, &lower) && lower_title.contains(&format!("{lower}:")));
        before = lower;
    }
    units
}
