//! Signs the steps of a request. As the first of its chain, it can send what has to be committed before: merges, the
//! refunds of expired escrows, and outputs for several steps of one account.

use std::collections::BTreeMap;

use cairn_base::clock;

use super::{
    Round,
    draft::{ChainDraft, Signing},
};
use crate::{
    Error, Height, Parsed, PaymentError, Prepared, Result, Sent, SigningKey, Unspent,
    transfer::{
        merger::{Merger, send_preliminary},
        payment::{Payment, parsed},
        selection::{Choice, Room},
    },
    writes::{Account, Change, RequestEnd, Step, queued::QueuedRequest},
};

/// How often a request reshapes the outputs of one account. A pass of merges divides their number by more than 100.
const PASSES_MAX: usize = 20;

/// The transfers of one account in a request, each with the index of its step.
type Transfers<'a> = Vec<(usize, &'a Payment)>;

impl Round {
    pub(super) fn sign(
        &mut self,
        request: &mut QueuedRequest,
        draft: &mut ChainDraft,
    ) -> Result<Signing> {
        if !draft.takes(&request.write.steps) {
            return Ok(Signing::Later);
        }
        let later = self.requests.iter().map(|later| &later.write);
        self.ahead.advance(&self.client, &request.write, later, &draft.classes);
        request.complete(&self.client)?;
        if let Some(own) = self.with_own_keys(request)? {
            return Ok(Signing::Done(vec![own]));
        }
        let Some(spent) = self.inputs(request, draft)? else { return Ok(Signing::Later) };
        self.client.check_planned_at(request.write.recoveries_noticed)?;
        let steps = &request.write.steps;
        if let ([step], [Some(payment)]) = (&steps[..], &mut request.payments[..]) {
            if request.is_lone_transfer {
                payment.draw_key();
            }
            let leaves_spare = self.leaves_spare(payment, &spent[0], draft);
            return Ok(Signing::Signed(vec![payment.sign(
                &spent[0],
                leaves_spare,
                &step.keys(),
            )?]));
        }
        let mut members = Vec::new();
        for (at, step) in steps.iter().enumerate() {
            let member = match &request.payments[at] {
                Some(payment) => Some(
                    payment.prepare(&spent[at], self.leaves_spare(payment, &spent[at], draft))?,
                ),
                None => match self.prepare(request, at, draft) {
                    // An earlier request may bring what it lacks.
                    Err(_)
                        if !draft.signed.is_empty()
                            && !matches!(step.change, Change::Create(_)) =>
                    {
                        return Ok(Signing::Later);
                    }
                    member => member?,
                },
            };
            members.extend(member);
        }
        if members.is_empty() {
            return Ok(Signing::Done(Vec::new()));
        }
        // The draft of a creation has read its class, which may have shown a recovery.
        self.client.check_planned_at(request.write.recoveries_noticed)?;
        let keys = Vec::from_iter(steps.iter().flat_map(Step::keys));
        let signed = match request.until.filter(|_| members.len() > 1) {
            Some(until) => {
                let mut group = self.client.bind(&members, until)?;
                RequestEnd::check(request.write.end.as_ref())?;
                group.try_sign(&keys)?;
                group.signed()?.into_iter().map(parsed).collect::<Result<_>>()?
            }
            None => vec![sign(members.remove(0), &keys, request)?],
        };
        Ok(Signing::Signed(signed))
    }

    /// Fails if the idempotency key of a transfer is used, unless that is the only step, and this request has sent it.
    /// The lookup has seen to a lone transfer.
    fn with_own_keys(&self, request: &QueuedRequest) -> Result<Option<Sent>> {
        let client = self.ahead.client(&self.client);
        for payment in request.payments().filter(|_| !request.is_lone_transfer) {
            let Some(earlier) = payment.earlier(client, Height(0), None)? else { continue };
            if request.write.steps.len() == 1 && request.sent.contains(&earlier.sent.id) {
                return Ok(Some(Sent { resubmitted: false, ..earlier.sent }));
            }
            return Err(PaymentError::AlreadyCommitted(earlier.sent.id).into());
        }
        Ok(None)
    }

    /// The draft of a step that is no transfer.
    fn prepare(
        &mut self,
        request: &QueuedRequest,
        at: usize,
        draft: &mut ChainDraft,
    ) -> Result<Option<Prepared>> {
        let step = &request.write.steps[at];
        for _ in 0..PASSES_MAX {
            let error = match step.prepare_until(
                self.ahead.client(&self.client),
                request.terms[at].as_ref(),
                request.until,
                &mut draft.classes,
            ) {
                Ok(prepared) => return Ok(prepared),
                Err(error) => error,
            };
            let Change::Act(act) = &step.change else { return Err(error) };
            if !draft.signed.is_empty() || error.is_transient() {
                return Err(error);
            }
            let merges = self.client.merges_for_act(act, &step.public_keys())?;
            if merges.is_empty() {
                return Err(error);
            }
            self.commit_first(merges.into_iter().map(Change::Prepared), step, request, draft)?;
            draft.purses.remove(&Account::new(act.asset, &[act.from]));
        }
        Err(PaymentError::Contended(PASSES_MAX).into())
    }

    /// The outputs that each step spends. `None` if the request has to be first in a chain, or paid alone.
    fn inputs(
        &mut self,
        request: &QueuedRequest,
        draft: &mut ChainDraft,
    ) -> Result<Option<Vec<Vec<Unspent>>>> {
        let mut inputs = vec![Vec::new(); request.payments.len()];
        let mut accounts = BTreeMap::<Account, Transfers<'_>>::new();
        for (at, payment) in request.payments.iter().enumerate() {
            match payment {
                Some(payment) if payment.transfer.named.is_empty() => {
                    accounts.entry(payment.account()).or_default().push((at, payment));
                }
                Some(payment) => {
                    inputs[at] = payment.wallet(&self.client).named(&payment.transfer.named)?
                }
                None => {}
            }
        }
        for transfers in accounts.values() {
            let mut skipped = 0;
            let from_purse = transfers.iter().map(|(_, payment)| {
                draft.outputs_for(payment, skipped).inspect(|spent| skipped += spent.len())
            });
            let chosen = match from_purse.collect::<Option<Vec<_>>>() {
                None if request.is_lone_transfer || draft.concerns(transfers[0].1) => None,
                None => self.choose(request, transfers, draft)?,
                chosen => chosen,
            };
            let Some(chosen) = chosen else { return Ok(None) };
            transfers.iter().zip(chosen).for_each(|((at, _), spent)| inputs[*at] = spent);
        }
        Ok(Some(inputs))
    }

    /// Chooses among all outputs that the ledger lists for an account.
    fn choose(
        &mut self,
        request: &QueuedRequest,
        transfers: &Transfers<'_>,
        draft: &mut ChainDraft,
    ) -> Result<Option<Vec<Vec<Unspent>>>> {
        let client = &self.client.clone();
        let (at, first) = transfers[0];
        let step = &request.write.steps[at];
        let amounts: Option<Vec<u64>> =
            transfers.iter().map(|(_, payment)| payment.amount).collect();
        let (total, room) = match &amounts {
            _ if transfers.len() == 1 => (first.amount, first.room()),
            Some(amounts) => {
                let total =
                    amounts.iter().fold(0_u64, |total, amount| total.saturating_add(*amount));
                (Some(total), Room::beside(0, amounts.len() * first.owners.len()))
            }
            None => return Err(PaymentError::EverythingAndMore.into()),
        };
        draft.purses.entry(first.account()).or_default().outputs.clear();
        let keys = step.keys();
        let mut sent = Vec::new();
        let mut merger = Merger::new(client, first, &keys, &mut sent);
        let mut may_refund = request.write.returns_expired_escrows && first.owners.len() == 1;
        for _ in 0..PASSES_MAX {
            let choice = first.wallet(client).choose(total, room, false);
            if may_refund && (total.is_none() || choice.as_ref().is_err_and(Error::is_short)) {
                may_refund = false;
                let refunds = client.expired_holds(first.owners[0], &first.asset)?;
                if !refunds.is_empty() {
                    if !draft.signed.is_empty() {
                        return Ok(None);
                    }
                    match self.commit_first(refunds.into_iter(), step, request, draft) {
                        // The next choice shows what has come back.
                        Err(error) if !error.is_transient() => {}
                        outcome => outcome?,
                    }
                    continue;
                }
            }
            match choice? {
                Choice::Spend(spent) if transfers.len() == 1 => return Ok(Some(vec![spent])),
                _ if !draft.signed.is_empty() => return Ok(None),
                Choice::Merge(outputs) => {
                    self.deliver();
                    merger.merge(&outputs)?;
                }
                // No member of a group can spend the change of another.
                Choice::Spend(spent) => {
                    self.deliver();
                    if let Some(parts) =
                        merger.divide(spent, amounts.as_deref().unwrap_or_default())?
                    {
                        return Ok(Some(parts.into_iter().map(|part| vec![part]).collect()));
                    }
                }
            }
        }
        Err(PaymentError::Contended(PASSES_MAX).into())
    }

    /// Commits changes that the signers of a step need before it.
    fn commit_first(
        &mut self,
        changes: impl Iterator<Item = Change>,
        step: &Step,
        request: &QueuedRequest,
        draft: &mut ChainDraft,
    ) -> Result<()> {
        self.deliver();
        let mut signed = Vec::new();
        for change in changes {
            let first = Step { change, signers: step.signers.clone() };
            let prepared =
                first.prepare_until(&self.client, None, request.until, &mut draft.classes)?;
            signed.extend(
                prepared.map(|prepared| sign(prepared, &step.keys(), request)).transpose()?,
            );
        }
        send_preliminary(&self.client, &signed, &[]).map_err(PaymentError::MergeFailed)?;
        Ok(())
    }
}

/// With a name, each signing gives another id, because a block may have refused an earlier one.
fn sign(mut prepared: Prepared, keys: &[&SigningKey], request: &QueuedRequest) -> Result<Parsed> {
    RequestEnd::check(request.write.end.as_ref())?;
    let fresh = Vec::from_iter(keys.iter().map(|key| key.with_entropy(clock::random())));
    let fresh = Vec::from_iter(&fresh);
    prepared.try_sign(if request.write.name.is_some() { &fresh } else { keys })?;
    parsed(prepared.signed().ok_or(PaymentError::SignatureMissing)?)
}
