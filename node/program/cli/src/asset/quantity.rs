//! An amount of an asset: `EUR:9000` in a flag, or `EUR 9000` as two arguments.

use std::str::FromStr;

use cairn_base::{exit::Failure, text::bare};
use cairn_client::{Error, TermsError, TransactionId};
use clap::Args;

use crate::context::{
    amounts::{self, Amount, Portion},
    client::failure,
    ledgers::Ledgers,
    names::AssetName,
};

#[derive(Clone, Debug, Args)]
pub(crate) struct Quantity {
    /// The asset: its id, a name such as diamond/A-17, or the name of a class that has only one asset
    asset: AssetName,
    /// The amount, in the decimals of its class; leave it out for an asset of one share
    #[arg(value_parser = amounts::amount)]
    amount: Option<Amount>,
    /// The whole text as a name, if its last colon may be a part of the value.
    #[arg(skip)]
    whole: Option<AssetName>,
    /// Whether it is the value of a flag, where a colon stands before the amount.
    #[arg(skip)]
    is_flag: bool,
}

impl Quantity {
    /// The asset, and the number of shares.
    pub(crate) fn resolve(&self, ledgers: &Ledgers) -> Result<(TransactionId, u64), Failure> {
        let id = self.asset(ledgers)?;
        Ok((id, self.shares(&id, ledgers)?))
    }

    pub(crate) fn asset(&self, ledgers: &Ledgers) -> Result<TransactionId, Failure> {
        if let Some(whole) = &self.whole
            && exists(ledgers.first()?.library(), whole).map_err(failure)?
        {
            return Err(Failure::general(format!(
                "{whole} is the name of an asset, and can also mean an amount of {}: add the amount, as in {whole}:1, or use an id",
                self.asset
            )));
        }
        ledgers.resolve(&self.asset)
    }

    pub(crate) fn shares(&self, id: &TransactionId, ledgers: &Ledgers) -> Result<u64, Failure> {
        if let Some(amount) = &self.amount {
            return amount.shares(ledgers.decimals(id)?);
        }
        match why_amount_is_needed(id, ledgers)? {
            None => Ok(1),
            Some(why) => {
                let asset = &self.asset;
                let separator = if self.is_flag { ':' } else { ' ' };
                Err(Failure::general(format!(
                    "{asset} {why}: add the amount, as in {asset}{separator}1"
                )))
            }
        }
    }
}

/// The shares that an act takes; `None` stands for all. Only an asset of one share needs no portion.
pub(crate) fn shares_of(
    portion: Option<&Portion>,
    name: &AssetName,
    id: &TransactionId,
    ledgers: &Ledgers,
) -> Result<Option<u64>, Failure> {
    let decimals = ledgers.decimals(id)?;
    if portion.is_none()
        && let Some(why) = why_amount_is_needed(id, ledgers)?
    {
        return Err(Failure::general(format!(
            "{name} {why}: add --amount with a number, or --amount all; nothing was sent"
        )));
    }
    portion.and_then(Portion::amount).map(|it| it.shares(decimals)).transpose()
}

/// `None` if the asset has one share.
fn why_amount_is_needed(
    id: &TransactionId,
    ledgers: &Ledgers,
) -> Result<Option<&'static str>, Failure> {
    if !ledgers.decimals(id)?.is_zero() {
        return Ok(Some("has decimals"));
    }
    let home = ledgers.choose(|shards| shards.home(id))?;
    let why = match has_one_share(home.library(), id) {
        Ok(true) => return Ok(None),
        Ok(false) => "can have several shares",
        Err(error) if error.is_pruned() => {
            "was created in a pruned block, so its number of shares is not known"
        }
        // An attestation has one output. The act itself says whether it applies to that.
        Err(Error::Terms(cause)) if matches!(*cause, TermsError::NoShares(_)) => return Ok(None),
        Err(error) => return Err(failure(error)),
    };
    Ok((!ledgers.standing(id)?.rules.has_one_share()).then_some(why))
}

impl FromStr for Quantity {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let Some((asset, amount)) = bare(text).rsplit_once(':') else {
            return Ok(Self { asset: text.parse()?, amount: None, whole: None, is_flag: true });
        };
        let wrong = |why| format!("the amount after the last colon, {amount:?}: {why}");
        Ok(Self {
            asset: asset.parse()?,
            amount: Some(amounts::amount(amount).map_err(wrong)?),
            whole: text.parse().ok(),
            is_flag: true,
        })
    }
}

fn exists(
    client: &cairn_client::Client,
    AssetName(name): &AssetName,
) -> cairn_client::Result<bool> {
    match client.shards().map_or_else(|| client.resolve(name), |all| all.resolve(name)) {
        Err(Error::Terms(it)) => Ok(matches!(*it, TermsError::AmbiguousName { .. })),
        found => found.map(|_| true),
    }
}

/// Whether an asset has one share, and can never have more.
fn has_one_share(client: &cairn_client::Client, id: &TransactionId) -> cairn_client::Result<bool> {
    let origin = client.origin(id)?;
    let class = origin.class.map(|it| client.class_definition(&it.name, Some(it.version)));
    Ok(origin.amount == 1 && class.transpose()?.is_none_or(|(class, _)| !class.reissuable))
}
