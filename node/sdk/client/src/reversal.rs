//! Pays a payment back, once.
//!
//! From protocol 7 on each refund has the term `repays`, and the ledger adds them up. Before, the receiver's repayments
//! have a numbered series of idempotency keys, so the ledger commits one of two rivals, and the repayment of all that is
//! left has the term `reverses`. Only their transactions show what these have paid, so a client subtracts that from the
//! limit in its term.

use std::{collections::BTreeSet, fmt::Display, sync::Arc};

use cairn_api_types::registers::{Refunds, Standing};
use cairn_base::clock;
use cairn_ledger::{
    class::Receivers,
    idempotency::IdempotencyKey,
    json::Value,
    refund::{Refund, received_in},
};

use crate::{
    AuthorityAct, Client, Condition, Error, ErrorCode, Height, Parsed, PublicKey, Query, Result,
    Sent, Share, SigningKey, TermsError, TransactionId, Transfer,
    escrow::escrows_in,
    idempotency::Earlier,
    moves::public_keys,
    sending::checked_metadata,
    terms::{text_of, value_of},
    transfer::output_of,
    writes::{Change, Step, WriteRequest},
};

/// The member of a reversal's metadata that has the id of the payment.
const REVERSES: &str = "reverses";

/// The length of the series of idempotency keys of one payment and receiver.
pub(crate) const REPAYMENT_KEYS: u32 = 101;

/// A reversal gives up after so many other refunds have come first.
const RIVALS_MAX: usize = 20;

/// The return of all that one key has received in a payment, for [`Client::reverse`].
#[derive(Clone, Debug)]
#[must_use]
pub struct Reversal {
    pub(crate) payment: TransactionId,
    receiver: Option<PublicKey>,
    metadata: String,
}

/// What a receiver has got in a payment.
#[derive(Clone, Debug)]
pub(crate) struct Debt {
    pub(crate) asset: TransactionId,
    pub(crate) receiver: PublicKey,
    /// The amount, and the payer of the payment.
    pub(crate) share: Share,
}

/// How far a debt is paid.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Repaid {
    /// The shares that are still owed.
    pub(crate) left: u64,
    /// The repayment that has left nothing.
    pub(crate) completion: Option<Sent>,
    /// The number of the receiver's first unused idempotency key.
    pub(crate) next: u32,
    /// The refunds with the term `repays`; `None` before protocol 7.
    pub(crate) refunds: Option<Refunds>,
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

    pub(crate) fn impossible(&self, why: impl Display) -> Error {
        TermsError::NotReversible(self.payment, why.to_string()).into()
    }

    /// The first idempotency key of the receiver, and the reason of the authority.
    fn name(&self) -> String {
        format!("reversal of {}", self.payment)
    }

    /// The receiver's idempotency key with this number, from 1 on.
    pub(crate) fn numbered_name(&self, number: u32) -> String {
        if number == 1 { self.name() } else { format!("{} number {number}", self.name()) }
    }

    /// The payment of a result of [`Self::numbered_name`].
    pub(crate) fn payment_in(name: &str) -> Option<TransactionId> {
        name.strip_prefix("reversal of ")?.split(' ').next()?.parse().ok()
    }

    /// The authority reverses each receiver's part on its own.
    fn name_for_authority(&self, debt: &Debt) -> String {
        format!("{} to {}", self.name(), debt.receiver)
    }
}

impl Repaid {
    /// The term of the next refund; `None` before protocol 7.
    pub(crate) fn term(&self, payment: TransactionId, amount: u64) -> Option<Refund> {
        let Refunds { number, total, .. } = self.refunds?;
        let number = number.saturating_add(1);
        Some(Refund { payment, number, total: total + amount, limit: total + self.left })
    }

    /// A receiver can use an idempotency key for anything, so only the shares that reach the payer count.
    fn add(&mut self, earlier: &Earlier, debt: &Debt) {
        let made = &earlier.transaction;
        if made.asset() != debt.asset || made.withdrawn().is_some() || refund_in(made).is_some() {
            return;
        }
        for output in
            made.outputs().iter().filter(|output| output.condition == debt.share.condition)
        {
            self.left = self.left.saturating_sub(output.amount);
        }
        self.completion = (self.left == 0).then_some(earlier.sent);
    }
}

impl Client {
    /// Pays back a payment, or a claimed escrow, with the key of its receiver or the keys of an authority that may
    /// reassign. The new transaction names the payment. If either has reversed it already, the call returns that one.
    /// After refunds of parts it pays the rest. If the class gives shares only to keys that sign, add the payer's key.
    ///
    /// # Errors
    /// [`TermsError::NotReversible`], and those of [`Client::transfer`] if the receiver has spent the shares.
    pub fn reverse(&self, reversal: &Reversal, keys: &[&SigningKey]) -> Result<Sent> {
        let signers = public_keys(keys)?;
        let debt = self.debt_of(reversal, &signers)?;
        let standing = self.standing(&debt.asset)?;
        let is_receiver = signers.contains(&debt.receiver);
        let mut repaid = self.repaid(reversal, &debt, &standing, !is_receiver)?;
        let mut rivals = 0;
        loop {
            if let Some(earlier) = repaid.completion {
                return Ok(earlier);
            }
            let error = match self.repay(reversal, &debt, &repaid, &standing, keys) {
                Ok(sent) => return Ok(sent),
                Err(error) => error,
            };
            // Another signer may have been faster, with all of it or with a part.
            let may_go_on = error.code() == Some(&ErrorCode::RefundStale) && rivals < RIVALS_MAX;
            rivals += 1;
            let now = self.repaid(reversal, &debt, &standing, false).ok();
            repaid = now.filter(|now| may_go_on || now.completion.is_some()).ok_or(error)?;
        }
    }

    /// The receiver's transfer of an amount to the payer.
    pub(crate) fn repayment(
        &self,
        reversal: &Reversal,
        debt: &Debt,
        repaid: &Repaid,
        amount: u64,
    ) -> Result<Transfer> {
        let metadata = self.naming_payment(reversal, &debt.asset)?;
        let share = Share { amount, ..debt.share.clone() };
        let mut transfer = Transfer::of(debt.asset).share(share).metadata(metadata);
        transfer.repays = repaid.term(reversal.payment, amount);
        // The ledger takes the term `reverses` once for each amount, and two parts can be equal.
        let has_term = transfer.repays.is_some() || amount == repaid.left;
        transfer.reverses = has_term.then_some(reversal.payment);
        Ok(transfer)
    }

    fn repay(
        &self,
        reversal: &Reversal,
        debt: &Debt,
        repaid: &Repaid,
        standing: &Standing,
        keys: &[&SigningKey],
    ) -> Result<Sent> {
        let Debt { asset, receiver, share } = debt.clone();
        if let Some(receiver) = keys.iter().find(|it| it.public() == receiver) {
            let transfer = self.repayment(reversal, debt, repaid, repaid.left)?;
            let transfer = transfer.idempotency_key(reversal.numbered_name(repaid.next));
            let payers = share.condition.keys();
            let must_sign = |key: &&&SigningKey| {
                standing.rules.receivers == Receivers::Signing && payers.contains(&key.public())
            };
            let mut steps = Vec::from_iter(keys.iter().filter(must_sign).map(|payer| {
                Step::new(Change::Create(reversal.statement(asset)), distinct(payer))
            }));
            if steps.is_empty() {
                return self.transfer_here(&[transfer], &[*receiver]).remove(0);
            }
            steps.push(Step::new(Change::Transfer(transfer), distinct(receiver)));
            let mut sent = self.write(WriteRequest::new(steps, None))?;
            return Ok(sent.pop().expect("each step has a transaction"));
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
        act.reverses = Some(reversal.payment);
        act.repays = repaid.term(reversal.payment, repaid.left);
        Ok(self.act(&act.amount(repaid.left).idempotency_key(name), keys)?.remove(0))
    }

    pub(crate) fn debt_of(&self, reversal: &Reversal, signers: &[PublicKey]) -> Result<Debt> {
        let payment = self.current_transaction(&reversal.payment)?;
        let mut received = received_in(&payment).map_err(|why| reversal.impossible(why))?;
        self.announce(|| self.standing(&payment.asset()));
        let payer = self.payer_of(&payment)?;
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
        let nothing = || {
            reversal.impossible(format_args!(
                "{receiver} has received nothing in it; of a hold, name the capture"
            ))
        };
        let amount = *received.get(&receiver).ok_or_else(nothing)?;
        Ok(Debt { asset: payment.asset(), receiver, share: Share { amount, condition: payer } })
    }

    /// The owner of a transfer's inputs. A claim is signed by its receiver, and was paid by the sender of the escrow.
    fn payer_of(&self, payment: &Parsed) -> Result<Condition> {
        let spent = payment.inputs()[0].spends.expect("each input of a transfer spends an output");
        let maker = match self.current_transaction(&spent.transaction) {
            Err(error) if error.is_pruned() => return plain_payer(payment).ok_or(error),
            found => found?,
        };
        if let Some(escrow) = escrows_in(&maker).iter().find(|it| it.output == spent) {
            return Ok(Condition::Ed25519(escrow.sender));
        }
        Ok(output_of(&maker, spent.index, payment.asset())?.spend.condition)
    }

    /// What the receiver and the authority have paid back so far. Before protocol 7 the ledger does not refuse an act
    /// of the authority after a part, nor a part after that act. So their signers ask for a second opinion on each unused key.
    pub(crate) fn repaid(
        &self,
        reversal: &Reversal,
        debt: &Debt,
        standing: &Standing,
        needs_second_opinion: bool,
    ) -> Result<Repaid> {
        let height = self.current_height()?;
        let authority = self.authority_keys_ever(standing)?;
        let find = |payer: PublicKey, name: &str| {
            let key = IdempotencyKey::of_text(payer, name);
            let found = Earlier::find(self, &key, height)?;
            if found.is_some() || !needs_second_opinion || authority.is_empty() {
                return Result::<_>::Ok(found);
            }
            let mut others = self.each_alone().skip(1);
            Ok(others.find_map(|other| Earlier::find(&other, &key, height).ok()).flatten())
        };
        // The remembered status may be from before the upgrade.
        let has_terms = self.status_with_protocol()?.rules().bounds_refunds()
            || self.status()?.rules().bounds_refunds();
        let refunds = || {
            let path = format!("/api/v2/transactions/{}/refunds", reversal.payment);
            self.read_object::<Refunds>(&path, Query::new().owner(&debt.receiver))
        };
        if has_terms {
            self.announce(refunds);
        }
        for key in &authority {
            self.announce(|| find(*key, &reversal.name_for_authority(debt)));
        }
        let mut repaid =
            Repaid { left: debt.share.amount, completion: None, next: 1, refunds: None };
        while repaid.left > 0
            && repaid.next <= REPAYMENT_KEYS
            && let Some(earlier) = find(debt.receiver, &reversal.numbered_name(repaid.next))?
        {
            repaid.add(&earlier, debt);
            repaid.next += 1;
        }
        for key in &authority {
            if repaid.left > 0
                && let Some(earlier) = find(*key, &reversal.name_for_authority(debt))?
            {
                repaid.add(&earlier, debt);
            }
        }
        if has_terms && repaid.left > 0 {
            let refunds = refunds()?;
            repaid.left = repaid.left.saturating_sub(refunds.total);
            repaid.refunds = Some(refunds);
            if let Some(last) = refunds.last.filter(|_| repaid.left == 0) {
                let is_last = |made: &Parsed| {
                    refund_in(made).is_some_and(|it| {
                        (it.payment, it.total) == (reversal.payment, refunds.total)
                    })
                };
                let path = format!("/api/v2/transactions/{last}");
                let answer = self.read(&path, Query::new(), Height(0))?.success()?;
                repaid.completion = Some(Earlier::shown(self, &answer, is_last)?.sent);
            }
        }
        Ok(repaid)
    }

    /// The keys that are or have been of the authority over an asset.
    fn authority_keys_ever(&self, standing: &Standing) -> Result<BTreeSet<PublicKey>> {
        let mut keys = BTreeSet::new();
        let Some(class) = standing.class.as_ref().filter(|_| standing.rules.authority.is_some())
        else {
            return Ok(keys);
        };
        let current = self.class(&class.name)?.map_or(0, |current| current.version);
        for version in class.version..=current.max(class.version) {
            let authority = self.known_register_rules(&class.name, version)?.authority;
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
        let schema = self.confirmed_class_of_asset(asset)?.and_then(|it| it.metadata_schema);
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

/// A copy of a key for a step.
fn distinct(key: &SigningKey) -> Arc<SigningKey> {
    Arc::new(key.with_entropy(clock::random()))
}

fn refund_in(transaction: &Parsed) -> Option<Refund> {
    transaction.register_terms()?.repays
}
