//! Amounts with a currency, such as `$12.50`. They stay text unless a flag says otherwise, because a number would lose
//! the currency.

use std::rc::Rc;

use super::{
    cells::{Cell, Origin, Row},
    names::lists,
    numbers::{is_currency, is_rare_number},
    options::quoted,
    signs::{around_digits, without_sign},
    values::is_missing,
};

/// The codes of ISO 4217 that are in use, and those of common tokens.
const CODES: &str = "AED AFN ALL AMD ANG AOA ARS AUD AWG AZN BAM BBD BDT BGN BHD BIF BMD BND BOB BRL BSD BTN BWP BYN \
    BZD CAD CDF CHF CLP CNY COP CRC CUP CVE CZK DJF DKK DOP DZD EGP ERN ETB EUR FJD FKP GBP GEL GHS GIP GMD GNF GTQ GYD \
    HKD HNL HTG HUF IDR ILS INR IQD IRR ISK JMD JOD JPY KES KGS KHR KMF KPW KRW KWD KYD KZT LAK LBP LKR LRD LSL LYD MAD \
    MDL MGA MKD MMK MNT MOP MRU MUR MVR MWK MXN MYR MZN NAD NGN NIO NOK NPR NZD OMR PAB PEN PGK PHP PKR PLN PYG QAR RON \
    RSD RUB RWF SAR SBD SCR SDG SEK SGD SHP SLE SOS SRD SSP STN SYP SZL THB TJS TMT TND TOP TRY TTD TWD TZS UAH UGX USD \
    UYU UZS VES VND VUV WST XAF XAG XAU XCD XOF XPF YER ZAR ZMW BTC ETH WETH USDC USDT DAI XRP XLM BNB";

/// The other names of currencies in lower case, each with the codes that it can mean.
#[rustfmt::skip]
const SYMBOLS: [(&str, &str); 22] = [
    ("€ euro euros", "EUR"), ("£ pound pounds", "GBP"), ("¥ ￥", "JPY CNY"), ("円 yen", "JPY"), ("元 rmb yuan", "CNY"),
    ("$ dollar dollars", "USD CAD AUD NZD SGD HKD TWD MXN ARS CLP COP USDC USDT"), ("us$", "USD"), ("r$", "BRL"),
    ("a$", "AUD"), ("c$ ca$", "CAD"), ("hk$", "HKD"), ("s$", "SGD"), ("₹", "INR"), ("₽ руб", "RUB"), ("₩ 원", "KRW"),
    ("₺", "TRY"), ("₴ грн", "UAH"), ("₪", "ILS"), ("zł", "PLN"), ("kč", "CZK"), ("sfr franken", "CHF"),
    ("kr", "SEK NOK DKK ISK"),
];

/// A number with a currency before or after it.
struct Money<'a> {
    currency: &'a str,
    number: String,
}

impl<'a> Money<'a> {
    fn of(cell: &'a Cell) -> Option<Self> {
        let Cell::Text(text, _) = cell else { return None };
        let (front, digits, back) = around_digits(text)?;
        let (front, back, minus_signs) = without_sign(front, back);
        let (currency, is_attached) = match (front.trim_matches(['-', '−', ' ']), back.trim()) {
            (currency, "") => (currency, !front.ends_with(char::is_whitespace)),
            ("", currency) => (currency, false),
            _ => return None,
        };
        // `R1` and `USD-7` are codes, and the point of `$.50` is no abbreviation.
        let is_code = currency.ends_with(char::is_alphabetic)
            && (front.ends_with('-') || !digits.contains(['.', ',']))
            && is_attached;
        let has_leading_point = front.ends_with('.');
        let number = format!("{}{digits}", "-".repeat(minus_signs));
        (is_rare_number(&number) && is_currency(currency) && !is_code && !has_leading_point)
            .then_some(Self { currency, number })
    }
}

/// The codes of the currencies that a text can name.
pub(super) fn codes(text: &str) -> Vec<&'static str> {
    if let Some(code) = CODES.split(' ').find(|code| code.eq_ignore_ascii_case(text)) {
        return vec![code];
    }
    let text = text.trim_end_matches('.').to_lowercase();
    let symbol = SYMBOLS.iter().find(|(names, _)| lists(names, &text));
    symbol.map_or_else(Vec::new, |(_, codes)| codes.split(' ').collect())
}

/// The currency and the number of an amount that has both.
pub(super) fn split(cell: &Cell) -> Option<(String, String)> {
    Money::of(cell).map(|money| (money.currency.to_owned(), money.number))
}

/// The currency that a workbook's number format shows, such as `[$€-407] 0.00` or `0 "JPY"`.
pub(super) fn of_format(format: &str) -> Option<String> {
    let section = format.split(';').next()?;
    let tagged = section.split("[$").skip(1).filter_map(|rest| rest.split(['-', ']']).next());
    // Padding names a character that is not shown.
    let mut shown =
        section.split('[').map(|part| part.rsplit(']').next().unwrap_or(part)).collect::<String>();
    while let Some(at) = shown.find(['_', '*']) {
        let padding: usize = shown[at..].chars().take(2).map(char::len_utf8).sum();
        shown.replace_range(at..at + padding, " ");
    }
    let shown = shown.replace('\\', "").replace("General", "0");
    let literals = shown.split(|character| "\"#0?,.()- ".contains(character));
    let mut names =
        tagged.chain(literals.filter(|name| !codes(name).is_empty() || is_currency(name)));
    names.find(|name| !name.is_empty()).map(str::to_owned)
}

/// A number format with the currency of an amount that is shown as this text.
pub(super) fn format_of(shown: &str) -> Option<Rc<str>> {
    let (currency, _) =
        split(&Cell::of(&shown.replace(['\u{a0}', '\u{202f}'], " "), Origin::Plain))?;
    Some(format!("[${currency}]General").into())
}

/// The advice for a column with nothing but amounts, of which some have a currency.
pub(super) fn advice(cells: &[(u64, &Cell)], column: &str) -> Option<String> {
    let is_amount = |cell: &Cell| {
        Money::of(cell).is_some() || is_missing(cell.shown()) || is_rare_number(cell.shown())
    };
    let (_, example) = cells.iter().find(|(_, cell)| Money::of(cell).is_some())?;
    cells.iter().all(|(_, cell)| is_amount(cell)).then(|| {
        format!(
            "--number {} takes amounts such as {:?} as numbers, without their currency",
            quoted(column),
            example.shown()
        )
    })
}

/// Removes the currency from the amounts of a column, and says whether any had one. It fails if they have several.
pub(super) fn remove(rows: &mut [Row], at: usize) -> Result<bool, String> {
    let mut first: Option<String> = None;
    for row in rows {
        let Some(Money { currency, number }) = Money::of(row.cell(at)) else { continue };
        let common = first.get_or_insert_with(|| currency.to_owned());
        if common.to_lowercase() != currency.to_lowercase() {
            return Err(format!(
                "row {}: the currency is {currency:?}, and above it {common:?}: give the currency a column of its own",
                row.number
            ));
        }
        row.set(at, Cell::Text(number, Origin::Plain));
    }
    Ok(first.is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_format_shows_its_currency() {
        #[rustfmt::skip]
        let table = [
            (r"#,##0.00\ [$€-407]", Some("€")), ("[$JPY] #,##0", Some("JPY")), (r#""$"0.00_);[Red]\("$"0\)"#, Some("$")),
            (r#"0.00 "CHF""#, Some("CHF")), (r"#,##0.00\ _€", None), ("[$-409]d-mmm-yy", None), ("General", None),
            ("0.00E+00", None), (r#"_-* #,##0\ "€"_-"#, Some("€")),
        ];
        for (format, currency) in table {
            assert_eq!(of_format(format).as_deref(), currency, "{format}");
        }
        assert_eq!(of_format(&format_of("1.250,00\u{a0}€").unwrap()).unwrap(), "€");
    }
}
