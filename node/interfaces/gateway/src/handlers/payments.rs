//! Transfers and retirements.

pub(super) mod fields;
mod refusal;
pub(crate) mod splits;

use std::{iter, sync::Arc};

use cairn_client::{
    Decimals, Error, ErrorCode, Share, SigningKey, TransactionId, Transfer,
    ledger::limits::GROUP_MEMBERS_MAX,
    writes::{Change, Step},
};

use self::{
    fields::{cosigners, deposit, files, merge_metadata, owners},
    refusal::{partly_known, refusal},
};
use super::{Answer, Outcome, Plan, only};
use crate::{
    call::{Call, EVERYTHING, amount, metadata},
    rejection::Rejection,
    reply::{Object, Reply},
    schema::Fields,
};

/// The fields of a transfer that belong to its whole transaction.
const TRANSACTION_FIELDS: [&str; 6] =
    ["metadata", "seal", "cosigners", "deposit", "files", "merge_metadata"];

/// What one account pays of one asset: one transaction.
pub(super) struct Payment<'a> {
    pub(super) payer: Arc<SigningKey>,
    pub(super) scale: Decimals,
    /// Without recipients at first.
    pub(super) transfer: Transfer,
    cosigners: Vec<Arc<SigningKey>>,
    asset: TransactionId,
    fields: Fields<'a>,
}

impl<'a> Payment<'a> {
    pub(super) fn of(call: &Call<'a>, fields: &Fields<'a>) -> Result<Self, Rejection> {
        let metadata = metadata(fields)?;
        let seals = call.seals(fields)?;
        let (asset, scale) = call.asset(fields)?;
        let transfer = Transfer::of(asset).metadata(metadata).seals(seals);
        let transfer = transfer.merge_metadata(merge_metadata(fields)?);
        let transfer = files(fields)?.into_iter().fold(transfer, Transfer::attach);
        let signers = signer_fields(call, fields);
        let payer = call.signer(&signers, "from")?;
        let cosigners = cosigners(call, &signers, payer.public())?;
        let transfer =
            deposit(call, fields, payer.public())?.into_iter().fold(transfer, Transfer::spend);
        Ok(Self { payer, scale, transfer, cosigners, asset, fields: fields.clone() })
    }

    pub(super) fn step(self) -> Step {
        let signers = iter::once(self.payer).chain(self.cosigners).collect();
        Step { change: Change::Transfer(self.transfer), signers }
    }

    fn add_recipient(&mut self, call: &Call<'_>, fields: &Fields<'_>) -> Result<(), Rejection> {
        let condition = owners(call, fields)?;
        let transfer = self.transfer.clone();
        self.transfer = if pays_everything(fields) {
            transfer.everything_to(condition)
        } else {
            transfer.share(Share { amount: amount(fields, self.scale)?, condition })
        };
        Ok(())
    }

    /// The step that retires its `amount`.
    fn retirement(mut self) -> Result<Step, Rejection> {
        let shares = amount(&self.fields, self.scale)?;
        self.transfer = self.transfer.retire(self.payer.public(), shares);
        Ok(self.step())
    }

    /// Fails unless a further transfer can be a part of its transaction.
    fn check_joinable(&self, further: &Fields<'_>) -> Result<(), Rejection> {
        let first = &self.fields;
        let differs = |name: &&str| first.json(name) != further.json(name);
        if let Some(name) = TRANSACTION_FIELDS.into_iter().find(differs) {
            let why = format!(
                "must equal `{}`, because both transfers are one transaction",
                first.path(name)
            );
            return Err(further.rejection(name, ErrorCode::FieldValue, &why));
        }
        if let Some(fields) = [further, first].into_iter().find(|fields| pays_everything(fields)) {
            let why =
                "cannot be `everything`, because another transfer has the same `from` and `asset`";
            return Err(fields.rejection("amount", ErrorCode::FieldValue, why));
        }
        Ok(())
    }
}

pub(crate) fn transfer(call: &Call<'_>) -> Plan {
    let mut payment = Payment::of(call, &call.body)?;
    payment.add_recipient(call, &call.body)?;
    Ok(vec![payment.step()])
}

pub(crate) fn retirement(call: &Call<'_>) -> Plan {
    Ok(vec![Payment::of(call, &call.body)?.retirement()?])
}

/// The answer to a transfer, a hold or a retirement.
pub(crate) fn paid(call: &Call<'_>, outcome: Outcome) -> Answer {
    match outcome {
        Ok(sent) => Ok(Reply::written(only(sent))),
        Err(error @ Error::NotFound(_)) => Err(Rejection::from(error).blaming("asset")),
        Err(error) => Err(refusal(call, std::slice::from_ref(&call.body), error)),
    }
}

/// Members of a group cannot spend each other's change, so all that one account pays of one asset is one transaction.
pub(crate) fn transfer_group(call: &Call<'_>) -> Plan {
    let mut payments: Vec<Payment<'_>> = Vec::new();
    for fields in call.body.objects("transfers") {
        let mut new = Payment::of(call, &fields)?;
        let is_full = payments.len() == GROUP_MEMBERS_MAX;
        let same = payments.iter_mut().find(|payment| {
            payment.asset == new.asset && payment.payer.public() == new.payer.public()
        });
        match same {
            Some(payment) => {
                payment.check_joinable(&fields)?;
                payment.add_recipient(call, &fields)?;
            }
            None if is_full => {
                let why = format!("has more than {GROUP_MEMBERS_MAX} pairs of `from` and `asset`");
                return Err(call.body.rejection("transfers", ErrorCode::FieldValue, &why));
            }
            None => {
                new.add_recipient(call, &fields)?;
                payments.push(new);
            }
        }
    }
    if payments.is_empty() {
        return Err(call.body.rejection("transfers", ErrorCode::FieldValue, "is empty"));
    }
    Ok(payments.into_iter().map(Payment::step).collect())
}

pub(crate) fn group_paid(call: &Call<'_>, outcome: Outcome) -> Answer {
    let transfers = call.body.objects("transfers");
    let sent = outcome.map_err(|error| refusal(call, &transfers, error))?;
    let mut places = places_of(call, &transfers, |fields| fields.required("asset"))?;
    // Only then has one asset two names.
    if places.contains(&sent.len()) {
        places = places_of(call, &transfers, |fields| Ok(call.asset(fields)?.0))?;
    }
    let items = places.into_iter().map(|at| sent.get(at).map(Object::written));
    let items = items.collect::<Option<_>>().ok_or_else(|| partly_known(&sent))?;
    Ok(Reply { sent, ..Reply::page(items, None) })
}

/// For each transfer of a group, the index of its transaction.
fn places_of<'a, Asset: PartialEq>(
    call: &Call<'_>,
    transfers: &[Fields<'a>],
    asset_of: impl Fn(&Fields<'a>) -> Result<Asset, Rejection>,
) -> Result<Vec<usize>, Rejection> {
    let mut pairs = Vec::new();
    let mut places = Vec::new();
    for fields in transfers {
        let pair = (call.service.accounts.public_key(fields.required("from")?), asset_of(fields)?);
        let at = pairs.iter().position(|known| *known == pair).unwrap_or(pairs.len());
        if at == pairs.len() {
            pairs.push(pair);
        }
        places.push(at);
    }
    Ok(places)
}

fn pays_everything(fields: &Fields<'_>) -> bool {
    fields.text("amount") == Some(EVERYTHING)
}

/// The object with `from` and `cosigners`. The parents of a merge have those of their request.
fn signer_fields<'a>(call: &Call<'a>, payment: &Fields<'a>) -> Fields<'a> {
    if payment.has("from") { payment.clone() } else { call.body.clone() }
}
