//! What some keys hold of an asset, and why that does not pay an amount.

use std::collections::{BTreeSet, HashMap, HashSet, hash_map::Entry};

use cairn_ledger::transaction::build::Spend;

use super::selection::{Choice, Room, select};
use crate::{
    Client, Error, Fault, Height, Notice, OutputReference, Parsed, PaymentError, PublicKey, Result,
    TransactionId, Unspent,
    unspent::{Listed, can_spend, sum},
};

/// Fewer transactions are read one by one.
const BULK_MIN: usize = 4;

/// The transactions that have created outputs.
pub(crate) type Makers = HashMap<TransactionId, Parsed>;

/// The keys that pay, and the asset.
pub(crate) struct Wallet<'a> {
    pub(crate) client: &'a Client,
    pub(crate) keys: &'a [PublicKey],
    pub(crate) asset: TransactionId,
}

/// Unspent outputs that list the keys of a wallet.
#[derive(Default)]
pub(crate) struct Holdings {
    /// They list no other keys.
    pub(crate) own: Vec<Unspent>,
    /// They list other keys too, which need not sign.
    pub(crate) shared: Vec<Unspent>,
    /// Other keys have to sign.
    pub(crate) locked: Vec<Unspent>,
    /// The amount in escrow, which is spent only by naming its output.
    pub(crate) in_escrow: u128,
}

impl Wallet<'_> {
    /// The outputs for an amount, or `None` if all are too few. Shared ones are spent only if the own ones are too few.
    /// A part of them is spent only if all joint outputs have the same owners, because it would guess whose shares pay.
    pub(crate) fn select(
        &self,
        held: &Holdings,
        amount: Option<u64>,
        room: Room,
    ) -> Result<Option<Choice>> {
        if amount.is_some_and(|amount| sum(&held.own) >= amount) {
            return Ok(select(&held.own, amount, room));
        }
        let all = [&held.own[..], &held.shared].concat();
        let owners = all.iter().map(|output| BTreeSet::from_iter(&output.spend.owners));
        let joint = BTreeSet::from_iter(owners.filter(|owners| owners.len() > 1));
        if joint.len() > 1 && amount.is_some_and(|amount| amount < sum(&all)) {
            let keys = self.keys.to_vec();
            return Err(PaymentError::CoOwnersAmbiguous { keys, asset: self.asset }.into());
        }
        Ok(select(&all, amount, room))
    }

    /// The outputs for an amount. A validator that lags could show a part as everything, too little, or only some of
    /// the co-owners.
    pub(crate) fn holdings(
        &self,
        amount: Option<u64>,
        room: Room,
        min_height: Height,
    ) -> Result<Holdings> {
        if let Some(wanted) = amount {
            let held = self.read(amount, room, min_height)?;
            if sum(&held.own) >= wanted {
                return Ok(held);
            }
        }
        let current = self.client.current_height().map_err(PaymentError::HeightUnknown)?;
        self.read(amount, room, min_height.max(current))
    }

    /// Reads the outputs, until the oldest ones cover the amount within the room.
    fn read(&self, amount: Option<u64>, room: Room, min_height: Height) -> Result<Holdings> {
        let covers = |held: &Holdings| {
            amount.is_some_and(|amount| sum(&held.own[..room.takes(&held.own)]) >= amount)
        };
        self.read_until(covers, min_height)
    }

    /// Reads pages of outputs, until they are enough. It leaves out those that these keys cannot sign for because the
    /// condition is pruned: anybody can send one.
    pub(crate) fn read_until(
        &self,
        is_enough: impl Fn(&Holdings) -> bool,
        min_height: Height,
    ) -> Result<Holdings> {
        let mut held = Holdings::default();
        let mut seen = HashSet::new();
        for key in self.keys {
            for page in self.client.unspent_pages(key, Some(&self.asset), min_height) {
                let new = page?.into_iter().filter(|it| seen.insert(it.output.spend.output));
                for Listed { output, is_in_escrow, has_condition } in new {
                    if is_in_escrow {
                        held.in_escrow += u128::from(output.amount);
                    } else if !can_spend(&output.spend.condition, self.keys) {
                        held.locked.push(output);
                    } else if has_condition {
                        if output.spend.owners.iter().all(|owner| self.keys.contains(owner)) {
                            held.own.push(output)
                        } else {
                            held.shared.push(output)
                        }
                    }
                }
                if is_enough(&held) {
                    return Ok(held);
                }
            }
        }
        Ok(held)
    }

    /// Compares listed outputs with the transactions that created them, whose ids are hashes. The change goes
    /// to the listed condition, and a signature does not cover the condition that it fulfils.
    pub(crate) fn confirm(&self, listed: Vec<Unspent>) -> Result<Vec<Unspent>> {
        let mut makers = makers_of(self.client, &listed);
        self.confirm_with(listed, &mut makers)
    }

    /// The same with the transactions that are read already.
    pub(crate) fn confirm_with(
        &self,
        listed: Vec<Unspent>,
        makers: &mut Makers,
    ) -> Result<Vec<Unspent>> {
        let found =
            self.made(&listed.iter().map(|it| it.spend.output).collect::<Vec<_>>(), makers)?;
        let differs = |(it, (made, is_free)): &(&Unspent, &(Unspent, bool))| {
            !is_free || (it.amount, &it.spend) != (made.amount, &made.spend)
        };
        match listed.iter().zip(&found).find(differs).map(|(it, _)| it.spend.output) {
            None => Ok(listed),
            Some(output) => Err(Error::invalid(self.client.url(), Fault::OtherOutput(output))),
        }
    }

    /// Outputs from the transactions that created them. The ledger decides whether they are unspent.
    pub(crate) fn named(&self, outputs: &[OutputReference]) -> Result<Vec<Unspent>> {
        Ok(self.made(outputs, &mut Makers::new())?.into_iter().map(|(output, _)| output).collect())
    }

    /// The same, each with whether it has shares outside an escrow.
    fn made(
        &self,
        outputs: &[OutputReference],
        makers: &mut Makers,
    ) -> Result<Vec<(Unspent, bool)>> {
        let mut state = Vec::<Unspent>::new();
        let mut is_store_away = false;
        let one = |output: &OutputReference| {
            let output = *output;
            let asset = self.asset;
            // Each further read would wait for all its retries.
            if is_store_away && let Some(found) = state.iter().find(|it| it.spend.output == output)
            {
                return Ok((found.clone(), true));
            }
            let maker = match makers.entry(output.transaction) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(new) => match self.client.transaction(&output.transaction) {
                    Err(error) if error.allows_state() => {
                        is_store_away = error.is_store_unavailable();
                        if state.is_empty() {
                            state = self.client.spendable_from_state(self.keys, &asset)?;
                        }
                        let found = state.iter().find(|it| it.spend.output == output);
                        return found.map(|it| (it.clone(), true)).ok_or(error);
                    }
                    maker => new.insert(maker?),
                },
            };
            if maker.asset() != asset {
                self.client.check_asset(&asset)?;
            }
            let found = output_of(maker, output.index, asset)?;
            if can_spend(&found.spend.condition, self.keys) {
                // The change would go to co-owners that one validator can have invented.
                let has_others =
                    found.spend.condition.keys().iter().any(|it| !self.keys.contains(it));
                if has_others && maker.mark().is_some() && !self.client.can_confirm() {
                    return Err(Error::invalid(
                        self.client.url(),
                        Fault::UnconfirmedErasure(maker.id()),
                    ));
                }
                return Ok((found, is_free(maker, output.index)));
            }
            Err(if found.spend.owners.iter().any(|owner| self.keys.contains(owner)) {
                self.needs_others(&found.spend)
            } else {
                PaymentError::NotOwned { output, keys: self.keys.to_vec() }.into()
            })
        };
        outputs.iter().map(one).collect()
    }

    /// Why the holdings do not pay the amount.
    pub(crate) fn short(&self, held: &Holdings, amount: Option<u64>) -> Error {
        if held.in_escrow > 0 {
            self.client.notify(&Notice::EscrowedAmountStays(held.in_escrow));
        }
        let keys = self.keys.to_vec();
        let asset = self.asset;
        let spendable = sum(&held.own).saturating_add(sum(&held.shared));
        let Some(amount) = amount.filter(|_| spendable > 0) else {
            if let Some(locked) = held.locked.first() {
                return self.needs_others(&locked.spend);
            }
            let nothing = PaymentError::NothingHeld { keys, asset };
            return self
                .client
                .origin(&asset)
                .err()
                .filter(|it| !it.allows_state())
                .unwrap_or(nothing.into());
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

impl Client {
    /// The outputs of a transaction that list a key, and have shares outside an escrow. Of a transaction that cannot be
    /// read, because it is pruned for example, it finds only the unspent ones.
    #[doc(hidden)]
    pub fn free_outputs(&self, id: &TransactionId, key: PublicKey) -> Result<Vec<Spend>> {
        let mut outputs = Vec::new();
        match self.transaction(id) {
            Ok(maker) => {
                let indexes =
                    (0..maker.outputs().len() as u32).filter(|index| is_free(&maker, *index));
                for index in indexes {
                    outputs.push(output_of(&maker, index, maker.asset())?.spend);
                }
            }
            Err(error) if error.allows_state() => {
                for page in self.unspent_pages(&key, None, Height(0)) {
                    let free = page?.into_iter().filter(Listed::is_free).map(|it| it.output.spend);
                    outputs.extend(free.filter(|spend| spend.output.transaction == *id));
                }
                if outputs.is_empty() {
                    return Err(error);
                }
            }
            Err(error) => return Err(error),
        }
        outputs.retain(|spend| spend.owners.contains(&key));
        Ok(outputs)
    }
}

/// Those makers of outputs that few requests can read.
pub(crate) fn makers_of<'a>(
    client: &Client,
    outputs: impl IntoIterator<Item = &'a Unspent>,
) -> Makers {
    let ids =
        HashSet::<_>::from_iter(outputs.into_iter().map(|output| output.spend.output.transaction));
    if ids.len() < BULK_MIN {
        Makers::new()
    } else {
        client.transactions_in_bulk(&Vec::from_iter(ids))
    }
}

/// Whether a listed output is as this transaction has created it, and a payment can choose it.
pub(crate) fn is_made_by(listed: &Unspent, maker: &Parsed) -> bool {
    let index = listed.spend.output.index;
    output_of(maker, index, listed.asset).is_ok_and(|made| made == *listed) && is_free(maker, index)
}

/// Whether an output has shares outside an escrow.
fn is_free(maker: &Parsed, index: u32) -> bool {
    maker
        .terms()
        .is_none_or(|terms| terms.has_shares() && terms.escrow.iter().all(|it| it.output != index))
}

/// An output of an asset, as the transaction that created it has it.
pub(crate) fn output_of(maker: &Parsed, index: u32, asset: TransactionId) -> Result<Unspent> {
    let output = OutputReference { transaction: maker.id(), index };
    if maker.asset() != asset {
        return Err(PaymentError::OtherAsset { output, found: maker.asset(), asset }.into());
    }
    let found = maker.outputs().get(index as usize).ok_or(PaymentError::NoSuchOutput(output))?;
    let condition = found.condition.clone();
    let owners = found.public_keys.clone();
    Ok(Unspent { asset, amount: found.amount, spend: Spend { output, condition, owners } })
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
    use serde_json::{Value, json};

    use super::*;
    use crate::client_of;

    #[test]
    fn an_output_whose_condition_is_pruned_pays_nothing() {
        let asset = TransactionId([1; 32]);
        let keys = [SigningKey::from_seed([2; 32]).public()];
        let row = |index: u32, amount: &str, details: Value| {
            json!({
                "transaction_id": asset, "output_index": index, "asset_id": asset, "amount": amount,
                "public_keys": keys, "condition": {"details": details}, "metadata": null,
                "created": {"height": 1, "index": 0, "time_ms": 0}, "spent_by": null, "pruned": true,
            })
        };
        let rows = [row(0, "1", Value::Null), row(1, "100", json!({"public_key": keys[0]}))];
        let page = json!({"as_of": 1, "items": rows}).to_string();
        let stub = Stub::start(vec![(200, page.as_str()); 4]);
        let client = client_of(&[&stub]);
        let wallet = Wallet { client: &client, keys: &keys, asset };
        let held = wallet.read(None, Room::beside(0, 1), Height(0)).unwrap();
        assert_eq!([&held.own, &held.shared, &held.locked].map(|it| sum(it)), [100, 0, 0]);
        assert_eq!(client.spendable(&keys, &asset).unwrap(), 100);
        assert_eq!(client.spendable_alone(keys[0], &asset).unwrap(), 100);
        assert_eq!(sum(&client.spendable_from_state(&keys, &asset).unwrap()), 100);
    }

    #[test]
    fn a_payment_does_not_guess_whose_shared_outputs_pay() {
        let asset = TransactionId([1; 32]);
        let [payer, bob, carol] = [1, 2, 3].map(|seed| SigningKey::from_seed([seed; 32]).public());
        let output = |index: u32, amount: u64, owners: &[PublicKey]| {
            let subconditions = owners.iter().copied().map(Condition::Ed25519).collect();
            let condition = Condition::Threshold { threshold: 1, subconditions };
            let output = OutputReference { transaction: asset, index };
            Unspent { asset, amount, spend: Spend { output, condition, owners: owners.to_vec() } }
        };
        let held = Holdings {
            own: vec![output(0, 5, &[payer])],
            shared: vec![
                output(1, 30, &[payer, bob]),
                output(2, 30, &[payer, carol]),
                output(3, 20, &[carol, payer]),
            ],
            ..Holdings::default()
        };
        let stub = Stub::start(Vec::new());
        let wallet = Wallet { client: &client_of(&[&stub]), keys: &[payer], asset };
        let spent = |amount| match wallet.select(&held, amount, Room::beside(0, 1)) {
            Ok(Some(Choice::Spend(spent))) => {
                Some(Vec::from_iter(spent.iter().map(|it| it.spend.output.index)))
            }
            Ok(_) => Some(Vec::new()),
            Err(_) => None,
        };
        assert_eq!(spent(Some(5)), Some(vec![0]));
        assert_eq!(spent(Some(35)), None, "either co-owner's shares would pay");
        assert_eq!(
            spent(Some(36)),
            None,
            "the amount may be too large for the deposit that is meant"
        );
        assert_eq!(spent(Some(56)), None, "both would give an unknown part");
        assert_eq!(spent(Some(85)), Some(vec![0, 1, 2, 3]));
        assert_eq!(spent(None), Some(vec![0, 1, 2, 3]));
        assert_eq!(spent(Some(86)), Some(Vec::new()));
    }

    #[test]
    fn a_listed_output_is_spent_only_as_its_transaction_has_it() {
        let [alice, thief] = [1, 2].map(|seed| SigningKey::from_seed([seed; 32]));
        let made = build::create("null", "null", &[Share::to(alice.public(), 9)], &alice).unwrap();
        let asset = claimed_id(&made).unwrap();
        let keys = [alice.public()];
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
