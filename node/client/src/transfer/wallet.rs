//! What some keys hold of an asset, and why that does not pay an amount.

use std::collections::{HashMap, HashSet, hash_map::Entry};

use cairn_ledger::transaction::build::Spend;

use super::selection::{Room, Selection, select};
use crate::{
    Client, Error, Fault, Height, OutputReference, PaymentError, PublicKey, Result, TransactionId,
    Unspent,
    unspent::{can_spend, sum},
};

/// The keys that pay, and the asset.
pub(super) struct Wallet<'a> {
    pub(super) client: &'a Client,
    pub(super) keys: &'a [PublicKey],
    pub(super) asset: TransactionId,
}

/// Unspent outputs that list the keys of a wallet.
#[derive(Default)]
pub(super) struct Holdings {
    /// They list no other keys.
    pub(super) own: Vec<Unspent>,
    /// They list other keys too, which need not sign.
    pub(super) shared: Vec<Unspent>,
    /// Other keys have to sign.
    pub(super) locked: Vec<Unspent>,
}

impl Holdings {
    /// The outputs for an amount. Shared ones are spent only if the own ones are too few.
    pub(super) fn select(&self, amount: Option<u64>, room: Room) -> Selection {
        match amount.is_some_and(|amount| sum(&self.own) >= amount) {
            true => select(&self.own, amount, room),
            false => select(&[&self.own[..], &self.shared].concat(), amount, room),
        }
    }
}

impl Wallet<'_> {
    /// The outputs for an amount. A validator that lags could show a part as everything, or too little.
    pub(super) fn holdings(
        &self,
        amount: Option<u64>,
        room: Room,
        min_height: Height,
    ) -> Result<Holdings> {
        if amount.is_some() {
            let held = self.read(amount, room, min_height)?;
            if held.select(amount, room) != Selection::Short {
                return Ok(held);
            }
        }
        let current = self.client.current_height().map_err(PaymentError::HeightUnknown)?;
        self.read(amount, room, min_height.max(current))
    }

    /// Reads the outputs, until the oldest ones cover the amount within the room.
    fn read(&self, amount: Option<u64>, room: Room, min_height: Height) -> Result<Holdings> {
        let (mut held, mut seen) = (Holdings::default(), HashSet::new());
        for key in self.keys {
            for page in self.client.unspent_pages(key, Some(&self.asset), min_height) {
                for output in page?.into_iter().filter(|it| seen.insert(it.spend.output)) {
                    if output.spend.owners.iter().all(|owner| self.keys.contains(owner)) {
                        held.own.push(output);
                    } else if can_spend(&output.spend.condition, self.keys) {
                        held.shared.push(output);
                    } else {
                        held.locked.push(output);
                    }
                }
                let oldest = &held.own[..room.takes(&held.own)];
                if amount.is_some_and(|amount| sum(oldest) >= amount) {
                    return Ok(held);
                }
            }
        }
        Ok(held)
    }

    /// Compares listed outputs with the transactions that created them, whose ids are hashes. The change goes
    /// to the listed condition, and a signature does not cover the condition that it fulfils.
    pub(super) fn confirm(&self, listed: Vec<Unspent>) -> Result<Vec<Unspent>> {
        let found = self.named(&listed.iter().map(|it| it.spend.output).collect::<Vec<_>>())?;
        let differs = |(it, made): &(&Unspent, &Unspent)| {
            (it.amount, &it.spend) != (made.amount, &made.spend)
        };
        match listed.iter().zip(&found).find(differs).map(|(it, _)| it.spend.output) {
            None => Ok(listed),
            Some(output) => Err(Error::invalid(self.client.url(), Fault::OtherOutput(output))),
        }
    }

    /// Outputs from the transactions that created them. The ledger decides whether they are unspent.
    pub(super) fn named(&self, outputs: &[OutputReference]) -> Result<Vec<Unspent>> {
        let mut makers = HashMap::new();
        let one = |output: &OutputReference| {
            let (output, asset) = (*output, self.asset);
            let maker = match makers.entry(output.transaction) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(new) => new.insert(self.client.transaction(&output.transaction)?),
            };
            if maker.asset() != asset {
                self.client.check_asset(&asset)?;
                return Err(PaymentError::OtherAsset { output, found: maker.asset(), asset }.into());
            }
            let Some(found) = maker.outputs().get(output.index as usize) else {
                return Err(PaymentError::NoSuchOutput(output).into());
            };
            let (condition, owners) = (found.condition.clone(), found.public_keys.clone());
            let spend = Spend { output, condition, owners };
            if can_spend(&spend.condition, self.keys) {
                return Ok(Unspent { asset, amount: found.amount, spend });
            }
            Err(match spend.owners.iter().any(|owner| self.keys.contains(owner)) {
                true => self.needs_others(&spend),
                false => PaymentError::NotOwned { output, keys: self.keys.to_vec() }.into(),
            })
        };
        outputs.iter().map(one).collect()
    }

    /// Why the holdings do not pay the amount.
    pub(super) fn short(&self, held: &Holdings, amount: Option<u64>) -> Error {
        let (keys, asset) = (self.keys.to_vec(), self.asset);
        let spendable = sum(&held.own).saturating_add(sum(&held.shared));
        let Some(amount) = amount.filter(|_| spendable > 0) else {
            if let Some(locked) = held.locked.first() {
                return self.needs_others(&locked.spend);
            }
            let nothing = PaymentError::NothingHeld { keys, asset };
            return self.client.check_asset(&asset).err().unwrap_or(nothing.into());
        };
        let joint = sum(&held.locked);
        PaymentError::Insufficient { keys, asset, amount, spendable, joint }.into()
    }

    fn needs_others(&self, spend: &Spend) -> Error {
        Error::from(PaymentError::NeedsOthers {
            keys: self.keys.to_vec(),
            asset: self.asset,
            needed: spend.condition.signatures_needed(),
            owners: spend.owners.len(),
            others: spend.owners.iter().filter(|key| !self.keys.contains(key)).copied().collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use cairn_ledger::{
        condition::Condition,
        signature::SigningKey,
        transaction::{
            build::{self, Share},
            claimed_id,
        },
    };
    use cairn_testing::stub::Stub;

    use super::*;
    use crate::client_of;

    #[test]
    fn a_listed_output_is_spent_only_as_its_transaction_has_it() {
        let [alice, thief] = [1, 2].map(|seed| SigningKey::from_seed([seed; 32]));
        let made = build::create("null", "null", &[Share::to(alice.public(), 9)], &alice).unwrap();
        let (asset, keys) = (claimed_id(&made).unwrap(), [alice.public()]);
        let own = Spend::of(keys[0], OutputReference { transaction: asset, index: 0 });
        let subconditions = [&alice, &thief].map(|key| Condition::Ed25519(key.public())).to_vec();
        let either = Spend {
            condition: Condition::Threshold { threshold: 1, subconditions },
            ..own.clone()
        };
        for (amount, spend, is_true) in
            [(9, own.clone(), true), (8, own, false), (9, either, false)]
        {
            let stub = Stub::start(vec![(200, str::from_utf8(&made).unwrap())]);
            let wallet = Wallet { client: &client_of(&[&stub]), keys: &keys, asset };
            let confirmed = wallet.confirm(vec![Unspent { asset, amount, spend }]);
            assert_eq!(confirmed.is_ok(), is_true, "{confirmed:?}");
        }
    }
}
