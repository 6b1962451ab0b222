//! Recognises rows with totals, by their labels and by their sums.

use super::{
    cells::{Cell, Row},
    names::words,
    numbers::{Decimal, is_currency, rare_number},
    references::is_date,
    signs::{around_digits, without_side, without_sign},
};

/// What such a row is called.
const LABELS: &str = "total totals subtotal subtotals sum average totaal subtotaal totale totali subtotale \
    totales totaux summe zwischensumme gesamt gesamtsumme insgesamt ergebnis gesamtergebnis übertrag somme \
    suma soma summa totalt ialt yhteensä razem ogółem celkem skupaj kokku kopā viso gesamtbetrag gesamtwert \
    spolu összesen toplam ukupno σύνολο итого итог \
    всего разом всього المجموع الإجمالي कुल jumlah รวม 合計 小計 総計 總計 合计 小计 总计 합계 소계 총계 \
    mean median avg durchschnitt mittelwert moyenne promedio gemiddelde среднее 平均";

/// Words that only qualify a label.
const QUALIFIERS: [&str; 7] = ["grand", "sub", "sous", "general", "général", "geral", "generale"];

/// How much a sum may differ from its total, as a share of it.
const TOLERANCE: f64 = 1e-9;

/// The same for a sum of rounded decimals.
const ROUNDED_TOLERANCE: f64 = 0.005;

/// Numbers up to this one are often sums by chance.
const SMALL_MAX: f64 = 20.0;

/// The rows with assets so far.
pub(super) struct Totals {
    all: Sums,
    /// Those since the last row that is no asset.
    section: Sums,
}

#[derive(Clone)]
struct Sums {
    rows: usize,
    columns: Vec<Sum>,
}

#[derive(Clone, Copy, Default)]
struct Sum {
    filled: usize,
    with_digits: usize,
    /// With each of the decimal marks.
    sums: [f64; 2],
    largest: f64,
    smallest: f64,
    /// Whether it has an amount of unknown sign, such as `30.00 CR`.
    has_sides: bool,
    /// How much the rounding of its decimals may have changed the sum.
    rounding: f64,
}

#[derive(Clone, Copy, PartialEq)]
enum Label {
    /// `Total`
    Whole,
    /// `Total assets`, but also `Total Recall`
    Part,
}

impl Totals {
    pub(super) fn new(width: usize) -> Self {
        let sums = Sums { rows: 0, columns: vec![Sum::default(); width] };
        Self { all: sums.clone(), section: sums }
    }

    pub(super) fn add(&mut self, row: &Row) {
        let cells: Vec<_> = row.filled().map(|(at, cell)| (at, values(cell), cell)).collect();
        for sums in [&mut self.all, &mut self.section] {
            sums.rows += 1;
            for (at, values, cell) in &cells {
                let column = &mut sums.columns[*at];
                let [point, comma] = values.unwrap_or_default();
                column.filled += 1;
                column.with_digits += usize::from(cell.has_digit());
                column.has_sides |= values.is_some() && without_side(cell.shown()).is_some();
                column.sums = [column.sums[0] + point, column.sums[1] + comma];
                let is_whole = |scale: &f64| (point * scale - (point * scale).round()).abs() < 1e-6;
                let scale = [1.0, 10.0, 100.0].into_iter().find(is_whole).filter(|it| *it > 1.0);
                column.rounding += scale.map_or(0.0, |scale| 0.5 / scale);
                column.largest = column.largest.max(point.min(comma));
                column.smallest = column.smallest.min(point.max(comma));
            }
        }
    }

    pub(super) fn end_section(&mut self) {
        self.section.rows = 0;
        self.section.columns.fill(Sum::default());
    }

    /// Whether the row lacks a first cell that all assets have, as the lines for taxes below a total do.
    pub(super) fn lacks_key(&self, row: &Row) -> bool {
        self.all.columns[0].filled == self.all.rows && *row.cell(0) == Cell::Empty
    }

    /// Whether a row states how many rows were added.
    pub(super) fn is_count(&self, row: &Row) -> bool {
        let is_own = |(_, cell): (usize, &Cell)| cell.shown().parse() == Ok(self.all.rows);
        self.all.rows > 1 && is_called(row, &["count", "anzahl"]) && row.filled().any(is_own)
    }

    /// Whether two rows have the least and the greatest values. `Min` and `Max` may also be people.
    pub(super) fn are_extremes(&self, one: &Row, other: &Row) -> bool {
        let is_largest = |(at, cell): (usize, &Cell)| {
            values(cell).is_some_and(|it| it.contains(&self.all.columns[at].largest))
        };
        let are_both = |(least, greatest): (&Row, &Row)| {
            is_called(least, &["min", "minimum"])
                && is_called(greatest, &["max", "maximum"])
                && greatest.filled().any(is_largest)
        };
        self.all.rows > 1 && [(one, other), (other, one)].into_iter().any(are_both)
    }

    /// How many numbers of the row are sums of several rows, and hardly by chance.
    fn large_sums(&self, numbers: &[(usize, [f64; 2])]) -> usize {
        let is_sum = |(at, values): &&(usize, [f64; 2])| {
            [&self.all, &self.section].iter().any(|it| {
                let Sum { largest, smallest, .. } = it.columns[*at];
                let usual = smallest.min(-SMALL_MAX)..=largest.max(SMALL_MAX);
                !usual.contains(&values[0]) && it.has_sum(*at, *values, 3)
            })
        };
        numbers.iter().filter(is_sum).count()
    }

    /// Whether the row seems to have the totals of those that were added.
    pub(super) fn is_total(&self, row: &Row, is_last: bool) -> bool {
        if row.is_exported {
            return false;
        }
        let is_usual = |sum: &Sum| 2 * sum.filled > self.all.rows;
        let mut columns = self.all.columns.iter().enumerate();
        let has_gap = columns.any(|(at, sum)| is_usual(sum) && *row.cell(at) == Cell::Empty);
        let label = row.filled().find_map(|(at, cell)| Some((at, label(cell)?)));
        // A word below identifiers that all have digits.
        let is_foreign = row.filled().next().is_some_and(|(at, cell)| {
            !cell.has_digit() && self.all.columns[at].with_digits == self.all.rows
        });
        let numbers: Vec<_> = row.filled().filter_map(|(at, it)| Some((at, values(it)?))).collect();
        let texts: Vec<_> = row.filled().filter(|(_, cell)| values(cell).is_none()).collect();
        let sums_of = |rows: usize| {
            let is_sum = |(at, values): &&(usize, [f64; 2])| {
                [&self.all, &self.section].iter().any(|it| it.has_sum(*at, *values, rows))
            };
            numbers.iter().filter(is_sum).count()
        };
        let is_rare = numbers.iter().any(|(_, [value, _])| value.abs() > SMALL_MAX);
        let Some((at, label)) = label else {
            let lacks_first = row
                .filled()
                .next()
                .is_some_and(|(at, _)| self.all.columns[..at].iter().any(is_usual));
            let are_sums = |rows| !numbers.is_empty() && sums_of(rows) == numbers.len();

            let large = self.large_sums(&numbers);
            let are_words = texts.iter().all(|it| !it.1.has_digit());
            // A small quantity within a list is often the sum of those above it.
            let is_chance = !is_last && !is_rare && numbers.len() == 1;
            let is_dated = texts.iter().any(|(_, cell)| is_date(cell.shown()));
            return match texts[..] {
                // The closing balance of an account.
                [_, _] if is_dated && is_last && is_rare && are_sums(3) => true,
                [(0, _)] if is_chance && !(is_foreign && has_gap) => false,
                _ if are_words && !texts.is_empty() && large > 1 => true,
                _ if is_foreign => are_sums(2) || large > 0,
                // Other columns may have averages.
                [_] if are_words && large > 0 && (is_last || are_sums(3)) => true,
                _ if !has_gap => false,
                [] => {
                    let may_be_sum = numbers.iter().any(|(at, _)| self.all.columns[*at].has_sides);
                    are_sums(2) || (lacks_first && (sums_of(2) > 0 || may_be_sum))
                }
                // A label in another language. Identifiers have digits.
                [(_, text)] => !text.has_digit() && are_sums(if is_last { 2 } else { 3 }),
                _ => false,
            };
        };
        let is_first = row.filled().next().is_some_and(|(first, _)| first == at);
        let is_large = |(at, [point, comma]): &(usize, [f64; 2])| {
            self.section.rows > 1 && point.max(*comma) > self.section.columns[*at].largest
        };
        let is_alone = has_gap && texts.len() == 1;
        // `Hall, Total of the hall, 150` has no identifier, and `T-3, Total Recall, 150` has one.
        let names_group = is_rare && (!row.cell(0).has_digit() || is_date(row.cell(0).shown()));
        (has_gap && sums_of(1) > 0 && (is_first || is_alone))
            || ((is_first || has_gap || names_group || label == Label::Whole) && sums_of(2) > 0)
            || match label {
                Label::Whole => is_alone || (is_first && (has_gap || is_last || texts.len() == 1)),
                Label::Part => is_alone && numbers.iter().any(is_large),
            }
    }
}

impl Sums {
    /// Whether a value is the sum of a column that has at least so many.
    fn has_sum(&self, at: usize, values: [f64; 2], rows: usize) -> bool {
        let Sum { filled, sums, rounding, .. } = self.columns[at];
        let is_sum = |(value, sum): (f64, f64)| {
            let rounding = rounding.min(sum.abs() * ROUNDED_TOLERANCE);
            value != 0.0 && (value - sum).abs() <= rounding + sum.abs() * TOLERANCE
        };
        filled >= rows && values.into_iter().zip(sums).any(is_sum)
    }
}

/// Whether the first value of a row is one of these words.
fn is_called(row: &Row, names: &[&str]) -> bool {
    row.filled().next().is_some_and(|(_, cell)| {
        let text = cell.shown().trim_end_matches([':', '.']);
        names.iter().any(|name| name.eq_ignore_ascii_case(text))
    })
}

fn label(cell: &Cell) -> Option<Label> {
    let Cell::Text(text, _) = cell else { return None };
    let mut words = words(text);
    words.retain(|word| !QUALIFIERS.contains(&word.as_str()));
    let is_label =
        |word: &String| LABELS.contains(word.as_str()) && LABELS.split(' ').any(|it| it == word);
    match &words[..] {
        [word] if is_label(word) && !cell.has_digit() => Some(Label::Whole),
        [first, ..] if is_label(first) => Some(Label::Part),
        [.., last] if is_label(last) => Some(Label::Part),
        _ => None,
    }
}

/// The number of a cell with each of the decimal marks, also that of an amount with its currency.
pub(super) fn values(cell: &Cell) -> Option<[f64; 2]> {
    let shown = cell.shown().trim_end_matches(",-").trim_end_matches(".-").trim_end_matches("/-");
    let shown = without_side(shown).unwrap_or(shown);
    let (front, digits, back) = around_digits(shown)?;
    let (front, back, minus_signs) = without_sign(front, back);
    let is_unit = |text: &str| matches!(text.trim(), "" | "%" | "kg") || is_currency(text);
    let unit = front.trim_matches(['-', '−', '+']);
    let sign = if minus_signs > 0 { "-" } else { "" };
    let text = match front {
        "." => format!("{sign}.{digits}{back}"),
        // `R-1` is a code.
        _ if front.ends_with('-') && unit.ends_with(char::is_alphabetic) => return None,
        _ if !is_unit(unit) || !is_unit(back) || unit.eq_ignore_ascii_case("r") => return None,
        _ => format!("{sign}{digits}"),
    };
    let [point, comma] = Decimal::ALL.map(|mark| rare_number(&text, mark)?.parse::<f64>().ok());
    Some([point.or(comma)?, comma.or(point)?])
}
