//! Parses recipients of `--to`: `KEY`, `KEY:AMOUNT`, `KEY+KEY:AMOUNT`, `2 of KEY,KEY,KEY`.

use std::str::FromStr;

use cairn_base::{exit::Failure, text::bare};
use cairn_ledger::{class::Decimals, condition::Condition, transaction::build::Share};

use crate::context::{
    amounts::{self, Amount},
    names,
};

/// The owners and amount of a new output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Recipient {
    /// The keys that must sign to spend it.
    pub(super) condition: Condition,
    /// The amount, if the flag names one.
    pub(super) amount: Option<Amount>,
}

impl Recipient {
    /// A value parser for commands that have the amount in another argument.
    pub(super) fn without_amount(text: &str) -> Result<Self, String> {
        let owners = Some(text.parse::<Self>()?).filter(|it| it.amount.is_none());
        owners.ok_or_else(|| "here it takes no :AMOUNT".to_owned())
    }

    pub(super) fn share(&self, amount: u64) -> Share {
        Share { amount, condition: self.condition.clone() }
    }

    /// The output with its own amount, or else with this one.
    pub(super) fn share_or(&self, amount: &Amount, decimals: Decimals) -> Result<Share, Failure> {
        Ok(self.share(self.amount.as_ref().unwrap_or(amount).shares(decimals)?))
    }
}

impl FromStr for Recipient {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (keys, amount) = match text.split_once(':') {
            None => (text, None),
            Some((keys, amount)) => {
                let wrong = |why: String| format!("the amount {amount:?}: {why}");
                (keys, Some(amounts::amount(amount).map_err(wrong)?))
            }
        };
        let key = names::key;
        let condition = match threshold(keys) {
            None => Condition::all_of(&keys.split('+').map(key).collect::<Result<Vec<_>, _>>()?),
            Some((threshold, keys)) => Condition::Threshold {
                threshold,
                subconditions: keys
                    .split(',')
                    .map(|text| key(text).map(Condition::Ed25519))
                    .collect::<Result<_, _>>()?,
            },
        };
        condition.check().map_err(|error| error.to_string())?;
        condition.check_keys_once().map_err(|error| error.to_string())?;
        Ok(Self { condition, amount })
    }
}

/// The number and the keys in `2 of KEY,KEY,KEY`.
fn threshold(text: &str) -> Option<(u32, &str)> {
    let (threshold, rest) = bare(text).split_once(char::is_whitespace)?;
    let (word, keys) = rest.trim_start().split_at_checked(3)?;
    let is_of = word.trim_end().eq_ignore_ascii_case("of");
    is_of.then_some((threshold.parse().ok()?, keys))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALICE: &str = "4K9sWUMFwTgaDGPfdynrbxWqWS6sWmKbZoTjxLtVUibD";
    const BOB: &str = "3yfQPHeWAa1MxTX9Zf9176QqcpcnWcanVZZbaHb8B3h9";

    const CAROL: &str = "8ZkBRRNSAGFZbpxZ9mAzMqbQbrWzYbn4wgtQ7BG1tbC2";

    #[test]
    fn a_recipient_has_keys_and_an_optional_amount() {
        let alone: Recipient = ALICE.parse().unwrap();
        assert_eq!((alone.condition.keys().len(), alone.amount), (1, None));
        let both: Recipient = format!("{ALICE}+{BOB}:7").parse().unwrap();
        assert_eq!((both.condition.keys().len(), both.amount.clone()), (2, Some(7.into())));
        assert!(matches!(both.condition, Condition::Threshold { threshold: 2, .. }));
        let pasted: Recipient = format!(" \"{ALICE}\" + {BOB}{}: 7 ", '\u{a0}').parse().unwrap();
        assert_eq!(pasted, both);
        let two: Recipient = format!("2 of {ALICE}, {BOB},{CAROL}:7").parse().unwrap();
        assert_eq!((two.condition.keys().len(), two.condition.signatures_needed()), (3, 2));
        assert_eq!(two.amount, Some(7.into()));
        #[rustfmt::skip]
        let table = [
            (format!("3 of {ALICE},{BOB}"), "more than there are"),
            (format!("2 {ALICE},{BOB}"),   "no word between"),
            (String::new(),                "nothing"),
            ("alice".to_owned(),           "a name is no key"),
            (format!("{ALICE}:"),          "no amount"),
            (format!("{ALICE}:0"),         "nothing to give"),
            (format!("{ALICE}:-1"),        "less than nothing"),
            (format!("{ALICE}:{}", u64::MAX), "more than there can be"),
            (format!("{ALICE}+{ALICE}"),   "the same key twice"),
            (format!("{ALICE}+"),          "half a list"),
        ];
        for (text, why) in table {
            assert!(text.parse::<Recipient>().is_err(), "{why}: {text}");
        }
    }
}
