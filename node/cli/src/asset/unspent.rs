//! The unspent outputs that list a key, page by page.

use cairn_ledger::{
    condition::Condition,
    ids::{OutputReference, PublicKey, TransactionId},
    transaction::build::Spend,
};

use crate::{client::Client, json::Json, pages::Pages};
use cairn_base::exit::Failure;

/// An output, with the data to spend it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Unspent {
    pub(super) asset: TransactionId,
    pub(super) amount: u64,
    pub(super) spend: Spend,
}

/// The unspent outputs of a key, oldest first. All pages are true at one height.
pub(super) struct UnspentPages<'a>(Pages<'a>);

impl<'a> UnspentPages<'a> {
    /// Of one asset or of all, at `min_height` or later.
    pub(super) fn new(
        client: &'a Client,
        owner: &PublicKey,
        asset: Option<&TransactionId>,
        min_height: u64,
    ) -> Self {
        let mut pairs = vec![
            ("public_key", owner.to_string()),
            ("spent", "false".to_owned()),
            ("limit", "1000".to_owned()),
        ];
        pairs.extend(asset.map(|asset| ("asset_id", asset.to_string())));
        pairs.extend((min_height > 0).then(|| ("min_height", min_height.to_string())));
        Self(Pages::new(client, "/api/v2/outputs", pairs))
    }

    /// The next page; `None` after the last.
    pub(super) fn next(&mut self) -> Result<Option<Vec<Unspent>>, Failure> {
        let Some(page) = self.0.next()? else { return Ok(None) };
        let outputs = page.items.iter().map(|item| {
            let output = Json::parse(item.get().as_bytes()).ok().and_then(|it| output(&it));
            output.ok_or_else(|| Failure::general("the validator lists an output that is invalid"))
        });
        outputs.collect::<Result<_, _>>().map(Some)
    }
}

/// Whether signatures by these keys fulfil a condition.
pub(super) fn can_spend(condition: &Condition, keys: &[PublicKey]) -> bool {
    match condition {
        Condition::Ed25519(key) => keys.contains(key),
        Condition::Threshold { threshold, subconditions } => {
            let open = subconditions.iter().filter(|sub| can_spend(sub, keys)).count();
            open >= *threshold as usize
        }
    }
}

/// The sum of outputs of one asset, of which there are never more than `AMOUNT_MAX` shares.
pub(super) fn sum(outputs: &[Unspent]) -> u64 {
    outputs.iter().fold(0, |sum, output| sum.saturating_add(output.amount))
}

fn output(listed: &Json) -> Option<Unspent> {
    let output = OutputReference {
        transaction: listed["transaction_id"].as_str()?.parse().ok()?,
        index: u32::try_from(listed["output_index"].as_u64()?).ok()?,
    };
    let owners = listed["public_keys"].elements().iter().map(|key| key.as_str()?.parse().ok());
    let condition = condition(&listed["condition"]["details"])?;
    Some(Unspent {
        asset: listed["asset_id"].as_str()?.parse().ok()?,
        amount: listed["amount"].as_str()?.parse().ok()?,
        spend: Spend { output, condition, owners: owners.collect::<Option<_>>()? },
    })
}

fn condition(details: &Json) -> Option<Condition> {
    if details["threshold"].is_null() {
        return Some(Condition::Ed25519(details["public_key"].as_str()?.parse().ok()?));
    }
    let subconditions = details["subconditions"].elements().iter().map(condition);
    Some(Condition::Threshold {
        threshold: u32::try_from(details["threshold"].as_u64()?).ok()?,
        subconditions: subconditions.collect::<Option<_>>()?,
    })
}
