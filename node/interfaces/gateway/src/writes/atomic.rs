//! A list of writes that are committed all or none: one request of the library.

use std::{collections::HashSet, slice};

use cairn_client::{
    Error, ErrorCode, PaymentError, PublicKey, Sent, TransactionId,
    ledger::limits::GROUP_MEMBERS_MAX,
    writes::{Change, Step},
};

use super::{
    Outcome, Rivals,
    element::{Element, WRITES},
};
use crate::{
    call::{Call, amount, log},
    grants::{Grant, Mention},
    keys::IN_HEADER,
    rejection::{NOT_POSSIBLE, Rejection},
    reply::Reply,
    schema::members::IDEMPOTENCY_KEY,
};

/// The elements of a list. All are well-formed, and one grant permits them all.
pub(crate) struct AtomicList<'a> {
    /// The call of the list, with the mentions of all elements.
    pub(crate) call: Call<'a>,
    pub(crate) elements: Vec<Element<'a>>,
    /// The grants of which each permits all elements. Empty if the gateway permits everything.
    grants: Vec<&'a Grant>,
}

/// The transactions of a list.
#[derive(Default)]
pub(crate) struct ListPlan {
    pub(crate) steps: Vec<Step>,
    /// For each element, the indexes of its steps. Transfers can share a step.
    pub(crate) places: Vec<Vec<usize>>,
}

/// What transfers that share a transaction have in common.
#[derive(PartialEq)]
struct Payment<'a> {
    payer: &'a str,
    asset: TransactionId,
    metadata: Option<String>,
    seals: Option<String>,
}

impl<'a> AtomicList<'a> {
    /// Checks and authorizes the elements in the field `writes`.
    pub(crate) fn of(list: &Call<'a>) -> Result<Self, Rejection> {
        let mut call = list.clone();
        let mut grants = Vec::from_iter(list.grants.into_iter().flatten());
        let mut elements = Vec::new();
        for element in Element::all_of(list) {
            let mut element = element?;
            if element.call.idempotency_key.is_some() {
                let field = format!("{WRITES}[{}].{}", element.at, IDEMPOTENCY_KEY.name);
                let why =
                    "cannot be given in an atomic list: its key is the header `Idempotency-Key`";
                return Err(Rejection::at(&field, ErrorCode::FieldValue, why));
            }
            grants.retain(|grant| element.call.authorize_by(Some(slice::from_ref(grant))).is_ok());
            if grants.is_empty() && list.grants.is_some() {
                let why = "needs another grant than the writes before it, and one grant must permit an atomic list";
                return Err(Rejection::at(&element.path(None), ErrorCode::Forbidden, why));
            }
            element.call.idempotency_key = list.idempotency_key;
            element.call.require_key(IN_HEADER)?;
            call.mentions.extend(
                element.call.mentions.iter().map(|mention| Mention {
                    field: element.path(Some(&mention.field)),
                    ..*mention
                }),
            );
            elements.push(element);
        }
        Ok(Self { call, elements, grants })
    }

    /// Plans every element on the ledger as it is now. It signs and sends nothing.
    pub(crate) fn plan(&mut self) -> Result<ListPlan, Rejection> {
        // A plan can find further accounts in the ledger, which the same grant must permit.
        loop {
            let grant = self.grants.last().map(|grant| slice::from_ref(*grant));
            self.elements.iter_mut().for_each(|element| element.call.grants = grant);
            match self.plan_once() {
                Err(rejection)
                    if rejection.0.code == ErrorCode::Forbidden && self.grants.len() > 1 =>
                {
                    self.grants.pop();
                }
                planned => return planned,
            }
        }
    }

    /// Makes the list, and logs each element. Returns their answers.
    pub(crate) async fn commit(&mut self) -> Result<Vec<Reply>, Rejection> {
        let service = self.call.service;
        self.call.request.add_debt(self.elements.len() - 1);
        service.threads.run(|| self.log_begun()).await;
        let replies = self.write().await;
        service.threads.run(|| self.log_ended(&replies)).await;
        replies
    }

    pub(crate) fn log_begun(&self) {
        self.elements.iter().for_each(|element| log::begun(&element.call));
    }

    /// The answer of each element, from the transaction of each step.
    pub(crate) fn replies(
        &self,
        places: &[Vec<usize>],
        sent: &[Sent],
    ) -> Result<Vec<Reply>, Rejection> {
        let unworded = |why: &str| {
            let id = sent.first().map(|sent| sent.id);
            Rejection::unknown(ErrorCode::InternalError, id, &why)
        };
        if places.iter().flatten().max().map(|last| last + 1) != Some(sent.len()) {
            return Err(unworded("the transactions do not match the writes of the list"));
        }
        let reply = |(element, places): (&Element<'_>, &Vec<usize>)| {
            let own = places.iter().map(|place| sent[*place]).collect();
            element.answer(Ok(own)).map_err(|rejection| unworded(&rejection.0.detail))
        };
        self.elements.iter().zip(places).map(reply).collect()
    }

    /// The rejection for an error of the steps. It names the element that is the cause, if that can be known.
    pub(crate) fn rejection(&self, plan: &ListPlan, error: Error) -> Rejection {
        let Some(element) = self.cause(plan, &error) else { return error.into() };
        let text = error.to_string();
        match element.answer(Err(error)) {
            Err(rejection) if rejection.is_transient() => rejection,
            Err(rejection) if rejection.0.code == ErrorCode::IdempotencyKeyUsed => rejection,
            Err(rejection) => element.located(rejection),
            Ok(_) => Rejection::own(NOT_POSSIBLE, text),
        }
    }

    async fn write(&mut self) -> Result<Vec<Reply>, Rejection> {
        let service = self.call.service;
        let mut rivals = Rivals::default();
        loop {
            let planned = service.threads.run(|| self.plan()).await;
            let plan = match planned {
                Ok(plan) => plan,
                Err(rejection) => return service.threads.run(|| self.unplanned(rejection)).await,
            };
            self.call.request.add_debt(plan.steps.len().saturating_sub(self.elements.len()));
            let erased = self.call.keep_own_names().await?;
            let outcome = self.call.write(plan.steps.clone(), &erased).await;
            if !(plan.steps.iter().any(Step::can_be_overtaken) && rivals.have_grown(&outcome)?) {
                return service.threads.run(|| self.answers(plan, outcome)).await;
            }
        }
    }

    /// The answers to a list whose plan has failed. It may repeat one that was made.
    fn unplanned(&self, rejection: Rejection) -> Result<Vec<Reply>, Rejection> {
        let first = self.call.first_result().ok_or(rejection)??;
        self.replies(&self.former_places(&first), &first)
    }

    fn answers(&self, plan: ListPlan, outcome: Outcome) -> Result<Vec<Reply>, Rejection> {
        let sent = outcome.map_err(|error| self.rejection(&plan, error))?;
        let is_as_planned = sent.len() == plan.steps.len();
        let places = if is_as_planned { plan.places } else { self.former_places(&sent) };
        self.replies(&places, &sent)
    }

    fn log_ended(&self, replies: &Result<Vec<Reply>, Rejection>) {
        for element in &self.elements {
            log::ended(&element.call, replies.as_ref().map(|replies| &replies[element.at]));
        }
    }

    fn plan_once(&self) -> Result<ListPlan, Rejection> {
        let mut plan = ListPlan::default();
        let mut refunded = HashSet::new();
        for (element, first) in self.elements.iter().zip(self.first_of_payments()) {
            let located = |rejection| element.located(rejection);
            let call = Call { steps_before: plan.steps.len(), ..element.call.clone() };
            let steps = (element.member.plan)(&call).map_err(located)?;
            if steps.is_empty() {
                let why = "an earlier request has made this write, so it cannot be a part of an atomic list";
                return Err(located(Rejection::own(NOT_POSSIBLE, why)));
            }
            // Both would choose the same number.
            if steps.iter().any(Step::can_be_overtaken)
                && !element.subjects().into_iter().all(|subject| refunded.insert(subject))
            {
                let why = "pays back the same payment as an earlier write of this atomic list: give one with the sum";
                return Err(Rejection::at(&element.path(None), ErrorCode::FieldValue, why));
            }
            let places = match first {
                Some(first) => {
                    let place = plan.places[first][0];
                    add_recipient(&mut plan.steps[place], &element.call).map_err(located)?;
                    vec![place]
                }
                None => {
                    let from = plan.steps.len();
                    plan.steps.extend(steps);
                    Vec::from_iter(from..plan.steps.len())
                }
            };
            plan.places.push(places);
            if plan.steps.len() > GROUP_MEMBERS_MAX {
                let why = format!(
                    "is beyond the {GROUP_MEMBERS_MAX} transactions of an atomic list. Only transfers with equal `from`, `asset`, `metadata` and `seal` share one"
                );
                return Err(Rejection::at(&element.path(None), ErrorCode::FieldValue, &why));
            }
        }
        Ok(plan)
    }

    /// The places among the transactions of an earlier run. An element that has no plan any more has had one step. A
    /// refund may have had statements before its transfer, and pruning leaves only those with the list's key.
    fn former_places(&self, sent: &[Sent]) -> Vec<Vec<usize>> {
        let mut places: Vec<Vec<usize>> = Vec::new();
        let mut next = 0;
        for (element, first) in self.elements.iter().zip(self.first_of_payments()) {
            places.push(first.map(|first| places[first].clone()).unwrap_or_else(|| {
                let from = next;
                next += if element.member.name == "reverse" {
                    let is_statement = |sent: &&Sent| sent.asset == sent.id && !sent.is_pruned();
                    sent.iter().skip(from).take_while(is_statement).count() + 1
                } else {
                    element.plan().map_or(1, |steps| steps.len())
                };
                Vec::from_iter(from..next)
            }));
        }
        places
    }

    /// For each element, the earlier transfer whose transaction it shares. Members of a group cannot spend each other's
    /// change, so one output could not pay two transactions.
    fn first_of_payments(&self) -> Vec<Option<usize>> {
        let mut firsts: Vec<(Payment<'_>, usize)> = Vec::new();
        let mut first_of = |element: &Element<'a>| {
            let payment = Payment::of(element)?;
            let first = firsts.iter().find(|(other, _)| *other == payment).map(|(_, at)| *at);
            if first.is_none() && firsts.len() < GROUP_MEMBERS_MAX {
                firsts.push((payment, element.at));
            }
            first
        };
        self.elements.iter().map(&mut first_of).collect()
    }

    /// The first element of the only step that can have caused the error.
    fn cause(&self, plan: &ListPlan, error: &Error) -> Option<&Element<'a>> {
        let lack = lack_in(error);
        let is_suspect = |element: &Element<'_>, step: &Step| match lack {
            Some((keys, asset)) => {
                let named =
                    element.call.body.has("asset").then(|| element.call.asset(&element.call.body));
                (keys.contains(&step.payer().public()) || matches!(step.change, Change::Act(_)))
                    && named.is_none_or(|named| named.is_ok_and(|(id, _)| id == *asset))
                    && matches!(step.change, Change::Transfer(_) | Change::Act(_))
            }
            None => can_cause(&step.change, error.code()),
        };
        let mut suspects = plan.steps.iter().enumerate().filter_map(|(place, step)| {
            let at = plan.places.iter().position(|places| places.contains(&place))?;
            let element = &self.elements[at];
            (plan.steps.len() == 1 || is_suspect(element, step)).then_some(element)
        });
        let first = suspects.next()?;
        // Whichever payment of an account lacks the shares, their sum is too large.
        (lack.is_some() || suspects.all(|other| other.at == first.at)).then_some(first)
    }
}

impl<'a> Payment<'a> {
    /// `None` unless the element is a transfer of an amount to one party.
    fn of(element: &Element<'a>) -> Option<Self> {
        const PLAIN: [&str; 7] =
            ["asset", "from", "to", "to_address", "amount", "metadata", "seal"];
        let Element { call, member, .. } = element;
        let body = &call.body;
        let is_plain = member.name == "transfer"
            && body.has("amount")
            && member
                .fields
                .iter()
                .all(|field| PLAIN.contains(&field.name) || !body.has(field.name));
        if !is_plain {
            return None;
        }
        Some(Self {
            payer: body.text("from")?,
            asset: call.asset(body).ok()?.0,
            metadata: body.canonical("metadata"),
            seals: body.canonical("seal"),
        })
    }
}

fn add_recipient(step: &mut Step, call: &Call<'_>) -> Result<(), Rejection> {
    let Change::Transfer(transfer) = &mut step.change else {
        unreachable!("the plan of a transfer is one transfer");
    };
    let shares = amount(&call.body, call.asset(&call.body)?.1)?;
    *transfer = transfer.clone().to(call.recipient(&call.body)?, shares);
    Ok(())
}

/// The owners and the asset, if the error says that they have too little of it.
pub(crate) fn lack_in(error: &Error) -> Option<(&[PublicKey], &TransactionId)> {
    let Error::Payment(error) = error else { return None };
    match &**error {
        PaymentError::Insufficient { keys, asset, .. }
        | PaymentError::NothingHeld { keys, asset } => Some((keys, asset)),
        _ => None,
    }
}

/// A refusal of a group has the code of the member that is its cause.
fn can_cause(change: &Change, code: Option<&ErrorCode>) -> bool {
    use ErrorCode as Code;
    match code {
        Some(Code::RevisionConflict) => matches!(change, Change::Update(_)),
        Some(Code::EscrowLocked | Code::EscrowExpired) => matches!(change, Change::EscrowEnd(..)),
        Some(Code::ClassExists | Code::ClassAdministrator) => matches!(change, Change::Class(..)),
        Some(Code::ClassIssuer | Code::ClassUnique | Code::SupplyFixed | Code::SubjectUnknown) => {
            matches!(change, Change::Create(_) | Change::Update(_) | Change::Prepared(_))
        }
        Some(Code::AuthoritySigner | Code::AuthorityPower) => {
            matches!(change, Change::Act(_) | Change::Freeze { .. } | Change::Class(..))
        }
        _ => true,
    }
}
