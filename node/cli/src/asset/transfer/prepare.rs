//! The transfer of `cairn tx prepare`, which its owners sign apart.

use cairn_ledger::{
    ids::PublicKey,
    transaction::{build, prepared::Prepared},
};

use super::{
    payment::{Change, Payment},
    selection::Selection,
    too_many,
    wallet::Wallet,
};
use crate::{
    asset::unspent::{Unspent, can_spend, sum},
    client::Client,
};
use cairn_base::exit::Failure;

/// The number of outputs that a message names.
const NAMED_MAX: usize = 10;

/// The transfer, for its owners to sign.
pub(crate) fn prepare(
    client: &Client,
    owners: &[PublicKey],
    change: &Change,
) -> Result<Prepared, Failure> {
    let payment = Payment::of(change, client, owners[0])?;
    if let Some(earlier) = payment.earlier(client, 0)? {
        let id = earlier.transaction.id();
        return Err(Failure::general(format!(
            "this payment is committed already: transaction {id}"
        )));
    }
    let wallet = Wallet { client, keys: owners, asset: payment.asset };
    let spent = match payment.named {
        [] => choose(&wallet, &payment)?,
        named => wallet.named(named)?,
    };
    let (spends, shares) = payment.paid_by(&spent)?;
    build::prepare(payment.asset, &payment.metadata, &spends, &shares).map_err(Failure::general)
}

/// Several owners spend what they hold together. What each holds alone is spent only if the amount is
/// all that they have, because otherwise it is not known who gives how much.
fn choose(wallet: &Wallet<'_>, payment: &Payment<'_>) -> Result<Vec<Unspent>, Failure> {
    let (owners, amount, room) = (wallet.keys, payment.amount, payment.room());
    let mut held = wallet.holdings(amount.filter(|_| owners.len() == 1), room, 0)?;
    let mut alone: Vec<Unspent> = Vec::new();
    if owners.len() > 1 && amount != Some(sum(&held.own).saturating_add(sum(&held.shared))) {
        let is_alone =
            |it: &mut Unspent| owners.iter().any(|owner| can_spend(&it.spend.condition, &[*owner]));
        alone.extend(held.own.extract_if(.., is_alone).chain(held.shared.extract_if(.., is_alone)));
    }
    match held.select(amount, room) {
        Selection::Fits(spent) => wallet.confirm(spent),
        Selection::TooMany(spent) => Err(too_many(&spent, room)),
        Selection::Short if alone.is_empty() => Err(wallet.short(&held, amount)),
        Selection::Short => {
            let flags = alone.iter().take(NAMED_MAX).map(|Unspent { amount, spend, .. }| {
                let owners: Vec<_> = spend.owners.iter().map(PublicKey::to_string).collect();
                let (id, index) = (spend.output.transaction, spend.output.index);
                format!("--spend {id}:{index} ({amount} of {})", owners.join(", "))
            });
            let more = match alone.len() > NAMED_MAX {
                true => "; cairn query outputs lists the others",
                false => "",
            };
            Err(Failure::general(format!(
                "{} hold {} of asset {} together, and {} each alone. Say who gives how much by naming \
                 the outputs, from which the amount is taken in their order: {}{more}",
                wallet.who(),
                sum(&held.own).saturating_add(sum(&held.shared)),
                wallet.asset,
                sum(&alone),
                flags.collect::<Vec<_>>().join(", ")
            )))
        }
    }
}
