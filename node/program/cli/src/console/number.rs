//! Whole numbers as people write them: `1000`, `1 000`, `1,000,000`.

use cairn_base::text::{bare, is_blank};
use cairn_ledger::limits::AMOUNT_MAX;

/// A value parser for whole numbers within bounds.
pub(crate) fn within(
    least: u64,
    most: u64,
) -> impl Fn(&str) -> Result<u64, String> + Clone + Send + Sync {
    move |text| {
        let number = whole(text)?;
        if (least..=most).contains(&number) {
            Ok(number)
        } else if most == u64::MAX {
            Err(format!("must be a whole number of at least {least}"))
        } else {
            Err(format!("must be a whole number from {least} to {most}"))
        }
    }
}

/// A value parser for amounts of an asset.
pub(crate) fn amount(text: &str) -> Result<u64, String> {
    within(1, AMOUNT_MAX)(text)
}

/// Reads the digits before a decimal point, where a comma can only separate thousands.
pub(crate) fn before_point(text: &str) -> Option<u64> {
    whole(&text.replace(',', "_")).ok().filter(|_| text == bare(text))
}

/// Reads a whole number. Separators of thousands are accepted where they cannot be a decimal point.
fn whole(text: &str) -> Result<u64, String> {
    let text = bare(text);
    let is_separator = |c: char| is_blank(c) || ",.'’_".contains(c);
    let digits: String = text.chars().filter(char::is_ascii_digit).collect();
    let separators: Vec<char> = text.chars().filter(|c| is_separator(*c)).collect();
    let groups: Vec<&str> = text.split(is_separator).collect();
    let are_digits =
        |group: &&str| !group.is_empty() && group.bytes().all(|byte| byte.is_ascii_digit());
    let are_thousands = groups[0].len() <= 3 && groups[1..].iter().all(|group| group.len() == 3);
    let is_number = groups.iter().all(are_digits)
        && separators.windows(2).all(|pair| pair[0] == pair[1])
        && (separators.is_empty() || are_thousands);
    if !is_number {
        return Err("must be a whole number without a decimal point".to_owned());
    }
    if let [',' | '.'] = separators[..] {
        let whole = groups[0];
        return Err(format!("it can mean {digits} or {whole}: write one of them"));
    }
    digits.parse().map_err(|_| format!("must be at most {}", u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_with_one_meaning_is_accepted() {
        #[rustfmt::skip]
        let table = [
            ("1000",                 Ok(1000)),
            (" 1000\u{a0}",          Ok(1000)),
            ("1,000,000",            Ok(1_000_000)),
            ("1.000.000",            Ok(1_000_000)),
            ("1 000",                Ok(1000)),
            ("1\u{202f}000",         Ok(1000)),
            ("1'000",                Ok(1000)),
            ("12_000",               Ok(12_000)),
            ("1,000",                Err("it can mean 1000 or 1: write one of them")),
            ("250.000",              Err("it can mean 250000 or 250: write one of them")),
            ("1.5",                  Err("must be a whole number without a decimal point")),
            ("1,00,000",             Err("must be a whole number without a decimal point")),
            ("1,000.000",            Err("must be a whole number without a decimal point")),
            ("-1",                   Err("must be a whole number without a decimal point")),
            ("1e3",                  Err("must be a whole number without a decimal point")),
            ("",                     Err("must be a whole number without a decimal point")),
            ("0",                    Err("must be a whole number from 1 to 9000000000000000000")),
            ("99999999999999999999", Err("must be at most 18446744073709551615")),
        ];
        for (text, expected) in table {
            assert_eq!(amount(text), expected.map_err(str::to_owned), "{text:?}");
        }
    }
}
