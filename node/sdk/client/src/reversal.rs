//! Pays a payment back, once.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Display,
};

use cairn_api_types::registers::Standing;
use cairn_ledger::{idempotency::IdempotencyKey, json::Value};

use crate::{
    AuthorityAct, Client, Condition, Error, Operation, Parsed, PublicKey, Result, Sent, Share,
    SigningKey, TermsError, TransactionId, Transfer,
    idempotency::Earlier,
    moves::public_keys,
    sending::checked_metadata,
    terms::{text_of, value_of},
    transfer::output_of,
};

/// The member of a reversal's metadata that has the id of the payment.
const REVERSES: &str = "reverses";

/// The return of all that one key has received in a payment, for [`Client::reverse`].
#[derive(Clone, Debug)]
#[must_use]
pub struct Reversal {
    payment: TransactionId,
    receiver: Option<PublicKey>,
    metadata: String,
}

/// What a reversal pays.
#[derive(Clone)]
struct Debt {
    asset: TransactionId,
    receiver: PublicKey,
    /// The amount, and the payer of the payment.
    share: Share,
}

impl Reversal {
    /// The reversal of the transfer with this id.
    pub fn of(payment: TransactionId) -> Self {
        Self { payment, receiver: None, metadata: "null".to_owned() }
    }

    /// The key that pays back. By default it is the signer, or else the only receiver of the payment.
    pub fn receiver(self, key: PublicKey) -> Self {
        Self { receiver: Some(key), ..self }
    }

    /// Further metadata, if the receiver signs: a JSON object.
    pub fn metadata(self, metadata: impl Display) -> Self {
        Self { metadata: metadata.to_string(), ..self }
    }

    fn impossible(&self, why: impl Display) -> Error {
        TermsError::NotReversible(self.payment, why.to_string()).into()
    }

    /// The idempotency key of the receiver, and the reason of the authority.
    fn name(&self) -> String {
        format!("reversal of {}", self.payment)
    }

    /// The authority reverses each receiver's part on its own.
    fn name_for_authority(&self, debt: &Debt) -> String {
        format!("{} to {}", self.name(), debt.receiver)
    }
}

impl Client {
    /// Pays back a payment, or a claimed escrow, with the key of its receiver or the keys of an authority that may
    /// reassign. The new transaction names the payment. If either has reversed it already, the call returns that one.
    ///
    /// # Errors
    /// [`TermsError::NotReversible`], and those of [`Client::transfer`] if the receiver has spent the shares.
    pub fn reverse(&self, reversal: &Reversal, keys: &[&SigningKey]) -> Result<Sent> {
        let signers = public_keys(keys)?;
        let debt = self.debt_of(reversal, &signers)?;
        let standing = self.standing(&debt.asset)?;
        if let Some(earlier) = self.earlier_reversal(reversal, &debt, &standing)? {
            return Ok(earlier);
        }
        // Another signer may have been faster.
        self.repay(reversal, &debt, &standing, keys).or_else(|error| {
            self.earlier_reversal(reversal, &debt, &standing).ok().flatten().ok_or(error)
        })
    }

    fn repay(
        &self,
        reversal: &Reversal,
        debt: &Debt,
        standing: &Standing,
        keys: &[&SigningKey],
    ) -> Result<Sent> {
        let reverses = self.has_living_registers()?.then_some(reversal.payment);
        let Debt { asset, receiver, share } = debt.clone();
        if let Some(receiver) = keys.iter().find(|it| it.public() == receiver) {
            let metadata = self.naming_payment(reversal, &asset)?;
            let mut transfer = Transfer::of(asset).share(share).metadata(metadata);
            transfer.reverses = reverses;
            return self.transfer(&transfer.idempotency_key(reversal.name()), &[*receiver]);
        }
        let authority = standing.authority.clone().unwrap_or_default().keys;
        if !keys.iter().any(|it| authority.contains(&it.public())) {
            let why = format_args!("its receiver {receiver} has to sign, or an authority");
            return Err(reversal.impossible(why));
        }
        if reversal.metadata != "null" {
            return Err(reversal.impossible("an act of the authority takes no metadata"));
        }
        let name = reversal.name_for_authority(debt);
        let mut act = AuthorityAct::reassign(asset, receiver, share.condition, reversal.name());
        act.reverses = reverses;
        Ok(self.act(&act.amount(share.amount).idempotency_key(name), keys)?.remove(0))
    }

    fn debt_of(&self, reversal: &Reversal, signers: &[PublicKey]) -> Result<Debt> {
        let payment = self.current_transaction(&reversal.payment)?;
        let is_of_register = payment.register_terms().is_some_and(|it| {
            it.authority.is_some() || it.revision.is_some() || it.accept.is_some()
        });
        if payment.operation() != Operation::Transfer || is_of_register {
            return Err(reversal.impossible("it is no payment from one owner to another"));
        }
        if payment.inputs().iter().any(|it| it.fulfils != payment.inputs()[0].fulfils) {
            return Err(reversal.impossible("it has several payers"));
        }
        let payer = self.payer_of(&payment)?;
        let mut received = received_in(&payment);
        received.retain(|key, _| Condition::Ed25519(*key) != payer);
        let signer = signers.iter().find(|it| received.contains_key(it));
        let only = received.keys().next().filter(|_| received.len() == 1);
        let Some(receiver) = reversal.receiver.or(signer.or(only).copied()) else {
            return Err(reversal.impossible(if received.is_empty() {
                "it has paid no other key; an open escrow is cancelled instead"
            } else {
                "it has several receivers: name the one that pays back"
            }));
        };
        let nothing = || reversal.impossible(format_args!("{receiver} has received nothing in it"));
        let amount = *received.get(&receiver).ok_or_else(nothing)?;
        Ok(Debt { asset: payment.asset(), receiver, share: Share { amount, condition: payer } })
    }

    /// The owner of a transfer's inputs. A claim is signed by its receiver, and was paid by the sender of the escrow.
    fn payer_of(&self, payment: &Parsed) -> Result<Condition> {
        let spent = payment.inputs()[0].spends.expect("each input of a transfer spends an output");
        let escrows = match self.escrowed_by(&spent.transaction) {
            Err(error) if error.is_pruned() => return plain_payer(payment).ok_or(error),
            found => found?,
        };
        if let Some(escrow) = escrows.iter().find(|it| it.output == spent) {
            return Ok(Condition::Ed25519(escrow.sender));
        }
        let maker = self.transaction(&spent.transaction)?;
        Ok(output_of(&maker, spent.index, payment.asset())?.spend.condition)
    }

    /// A receiver could use the idempotency key for a smaller payment, so only one of the whole debt counts.
    fn earlier_reversal(
        &self,
        reversal: &Reversal,
        debt: &Debt,
        standing: &Standing,
    ) -> Result<Option<Sent>> {
        let height = self.current_height()?;
        let name = reversal.name_for_authority(debt);
        let authority = self.authority_keys_ever(standing)?;
        let of_authority = authority.iter().map(|key| IdempotencyKey::of_text(*key, &name));
        for key in of_authority.chain([IdempotencyKey::of_text(debt.receiver, &reversal.name())]) {
            let Some(earlier) = Earlier::find(self, &key, height)? else { continue };
            let made = &earlier.transaction;
            let first = &earlier.transaction.outputs()[0];
            if made.asset() == debt.asset
                && made.withdrawn().is_none()
                && first.amount == debt.share.amount
                && first.condition == debt.share.condition
            {
                return Ok(Some(earlier.sent));
            }
        }
        Ok(None)
    }

    /// The keys that are or have been of the authority over an asset.
    fn authority_keys_ever(&self, standing: &Standing) -> Result<BTreeSet<PublicKey>> {
        let mut keys = BTreeSet::new();
        let Some(class) = standing.class.as_ref().filter(|_| standing.rules.authority.is_some())
        else {
            return Ok(keys);
        };
        for version in class.version..=self.current_class(&class.name)?.version {
            let authority = self.register_rules(&class.name, version)?.authority;
            keys.extend(authority.into_iter().flat_map(|it| it.keys));
        }
        Ok(keys)
    }

    /// The caller's metadata with the id of the payment, unless the class has no room for that.
    fn naming_payment(&self, reversal: &Reversal, asset: &TransactionId) -> Result<String> {
        let given = checked_metadata(&reversal.metadata)?;
        let mut members = value_of("metadata", given)?.as_object().unwrap_or_default().to_vec();
        members.retain(|(name, _)| name != REVERSES);
        members.push((REVERSES.into(), Value::String(reversal.payment.to_string().into())));
        members.sort_by(|(left, _), (right, _)| left.cmp(right));
        let named = Value::Object(members);
        let schema = self.class_of_asset(asset)?.and_then(|it| it.metadata_schema);
        Ok(if schema.is_none_or(|it| it.check(&named, "metadata").is_ok()) {
            text_of(&named)
        } else {
            given.to_owned()
        })
    }
}

/// The only signer of a transfer that cannot be the end of an escrow. That has one input, and pays either its signer first or
/// only the sender.
fn plain_payer(payment: &Parsed) -> Option<Condition> {
    let inputs = payment.inputs();
    let outputs = payment.outputs();
    let [key] = inputs[0].owners_before[..] else { return None };
    let signer = Condition::Ed25519(key);
    let is_plain = outputs[0].condition != signer && (inputs.len() > 1 || outputs.len() > 1);
    (is_plain && inputs[0].fulfils == signer.fingerprint()).then_some(signer)
}

/// The shares that a transfer gives to single keys on this ledger.
fn received_in(payment: &Parsed) -> BTreeMap<PublicKey, u64> {
    let gone = payment.withdrawn().map(|it| it.index);
    let mut received = BTreeMap::new();
    for (index, output) in (0..).zip(payment.outputs()) {
        if let Condition::Ed25519(key) = output.condition
            && gone != Some(index)
        {
            *received.entry(key).or_default() += output.amount;
        }
    }
    received
}
