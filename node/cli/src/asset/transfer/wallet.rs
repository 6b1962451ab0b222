//! What some keys hold of an asset, and why that does not pay an amount.

use std::collections::{HashMap, HashSet, hash_map::Entry};

use cairn_ledger::{
    ids::{OutputReference, PublicKey, TransactionId},
    transaction::build::Spend,
};

use super::selection::{Room, Selection, select};
use crate::{
    asset::unspent::{Unspent, UnspentPages, can_spend, sum},
    client::Client,
};
use cairn_base::exit::Failure;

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
        min_height: u64,
    ) -> Result<Holdings, Failure> {
        if amount.is_some() {
            let held = self.read(amount, room, min_height)?;
            if held.select(amount, room) != Selection::Short {
                return Ok(held);
            }
        }
        let current = self.client.current_height().map_err(|it| it.advise("nothing was paid"))?;
        self.read(amount, room, min_height.max(current))
    }

    /// Reads the outputs, until the oldest ones cover the amount within the room.
    fn read(&self, amount: Option<u64>, room: Room, min_height: u64) -> Result<Holdings, Failure> {
        let (mut held, mut seen) = (Holdings::default(), HashSet::new());
        for key in self.keys {
            let mut pages = UnspentPages::new(self.client, key, Some(&self.asset), min_height);
            while let Some(page) = pages.next()? {
                for output in page.into_iter().filter(|it| seen.insert(it.spend.output)) {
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
    pub(super) fn confirm(&self, listed: Vec<Unspent>) -> Result<Vec<Unspent>, Failure> {
        let found = self.named(&listed.iter().map(|it| it.spend.output).collect::<Vec<_>>())?;
        let differs = |(it, made): &(&Unspent, &Unspent)| {
            (it.amount, &it.spend) != (made.amount, &made.spend)
        };
        match listed.iter().zip(&found).find(differs).map(|(it, _)| it.spend.output) {
            None => Ok(listed),
            Some(OutputReference { transaction, index }) => Err(Failure::general(format!(
                "{} lists output {transaction}:{index} otherwise than its transaction has it; nothing was \
                 signed. Use another validator",
                self.client.url()
            ))),
        }
    }

    /// Outputs from the transactions that created them. The ledger decides whether they are unspent.
    pub(super) fn named(&self, outputs: &[OutputReference]) -> Result<Vec<Unspent>, Failure> {
        let mut makers = HashMap::new();
        let one = |output: &OutputReference| {
            let (name, asset) = (format!("{}:{}", output.transaction, output.index), self.asset);
            let maker = match makers.entry(output.transaction) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(new) => new.insert(self.client.transaction(&output.transaction)?),
            };
            if maker.asset() != asset {
                self.client.check_asset(&asset)?;
                let other = maker.asset();
                return Err(Failure::general(format!(
                    "{name} is of asset {other}, not of {asset}"
                )));
            }
            let Some(found) = maker.outputs().get(output.index as usize) else {
                return Err(Failure::general(format!("there is no output {name}")));
            };
            let (condition, owners) = (found.condition.clone(), found.public_keys.clone());
            let spend = Spend { output: *output, condition, owners };
            if can_spend(&spend.condition, self.keys) {
                return Ok(Unspent { asset, amount: found.amount, spend });
            }
            Err(match spend.owners.iter().any(|owner| self.keys.contains(owner)) {
                true => self.needs_others(&spend),
                false => Failure::general(format!("{name} does not belong to {}", self.who())),
            })
        };
        outputs.iter().map(one).collect()
    }

    /// Why the holdings do not pay the amount.
    pub(super) fn short(&self, held: &Holdings, amount: Option<u64>) -> Failure {
        let (who, asset) = (self.who(), self.asset);
        let spendable = sum(&held.own).saturating_add(sum(&held.shared));
        let Some(amount) = amount.filter(|_| spendable > 0) else {
            if let Some(locked) = held.locked.first() {
                return self.needs_others(&locked.spend);
            }
            let verb = if self.keys.len() == 1 { "holds" } else { "hold" };
            let nothing = format!("{who} {verb} nothing of asset {asset} to spend");
            return self.client.check_asset(&asset).err().unwrap_or(Failure::general(nothing));
        };
        let joint = match sum(&held.locked) {
            0 => String::new(),
            locked => {
                format!(". {locked} more are held jointly, and need the signatures of others")
            }
        };
        Failure::general(format!(
            "{who} can spend {spendable} of asset {asset}; {amount} were asked for{joint}"
        ))
    }

    fn needs_others(&self, spend: &Spend) -> Failure {
        let others = spend.owners.iter().filter(|key| !self.keys.contains(key));
        Failure::general(format!(
            "{} cannot spend asset {} without others: {} of {} have to sign. Not signed by: {}. \
             cairn tx prepare, with an --owner for each, makes a transaction that each signs alone",
            self.who(),
            self.asset,
            spend.condition.signatures_needed(),
            spend.owners.len(),
            others.map(PublicKey::to_string).collect::<Vec<_>>().join(", ")
        ))
    }

    /// The keys, for a message.
    pub(super) fn who(&self) -> String {
        self.keys.iter().map(PublicKey::to_string).collect::<Vec<_>>().join(" and ")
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

    use super::*;
    use crate::stub::Stub;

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
            let wallet = Wallet { client: &stub.client(), keys: &keys, asset };
            let confirmed = wallet.confirm(vec![Unspent { asset, amount, spend }]);
            assert_eq!(confirmed.is_ok(), is_true, "{confirmed:?}");
        }
    }
}
