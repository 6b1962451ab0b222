//! Checks the transactions of some requests against the state, each alone or as a whole group. Their signatures
//! have been verified before.
//!
//! BigchainDB reports a missing input or a double spend before an invalid signature, so the state is checked
//! for transactions with invalid signatures too.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
};

use cairn_ledger::{
    ids::OutputReference,
    limits::BLOCK_STEPS_MAX,
    refusal::{Refusal, Rule},
    rules::{self, View},
    transaction::{self, Admitted, Parsed, group},
    work::StepSum,
};

use super::{
    AdmissionRequest, AdmissionResult, FaultDetail, Items, Missing, RejectedTransaction,
    undecided::Undecided,
};
use cairn_mempool::{ClientId, Mempool, Prerequisite, checks::Verdict};
use cairn_query::{Checks, Query, StoreError};

/// A transaction after the checks that need no state.
enum Item {
    Signed(Arc<Admitted>),
    Unsigned(Box<Parsed>),
    Unparsed(Box<RejectedTransaction>),
}

impl Item {
    fn of(query: &Query, verdict: Verdict) -> Self {
        match verdict {
            Verdict::Signed(admitted) => Self::Signed(admitted),
            Verdict::Unsigned(parsed) => Self::Unsigned(parsed),
            Verdict::Unparsed(bytes, refusal) => {
                let refusal = rules::refusal_of(&bytes, refusal, &query.electorate());
                let fault = respelled(&bytes, &refusal);
                let rejected = RejectedTransaction { id: None, refusal, fault, missing: None };
                Self::Unparsed(Box::new(rejected))
            }
        }
    }

    fn parsed(&self) -> Option<&Parsed> {
        match self {
            Self::Signed(admitted) => Some(admitted),
            Self::Unsigned(parsed) => Some(parsed),
            Self::Unparsed(_) => None,
        }
    }

    fn signed(&self) -> Option<&Arc<Admitted>> {
        if let Self::Signed(admitted) = self { Some(admitted) } else { None }
    }
}

/// The results of each request, from the verdicts on all their transactions. The members of a whole group are all admitted, or none.
///
/// Each client gets the steps of one block, so that it cannot hold up the others. Its further transactions get no result.
pub(super) fn examine(
    query: &Query,
    mempool: &Mempool,
    requests: &[AdmissionRequest],
    verdicts: Vec<Verdict>,
) -> Result<Vec<Vec<AdmissionResult>>, StoreError> {
    let items: Vec<_> = verdicts.into_iter().map(|verdict| Item::of(query, verdict)).collect();
    query.with_checks(items.iter().filter_map(Item::parsed), |view, checks| {
        let undecided = Undecided::new(mempool);
        let mut examination = Examination { query, view, checks, undecided };
        let mut rest = items.as_slice();
        let mut steps = HashMap::<ClientId, StepSum>::new();
        let results = requests.iter().map(|request| {
            let own = rest.split_off(..request.items.as_slice().len()).expect("an item for each");
            request.earlier.iter().for_each(|it| examination.undecided.add(it));
            let may_hold = matches!(request.items, Items::One(_));
            examination.request(own, may_hold, steps.entry(request.client).or_default())
        });
        results.collect()
    })
}

struct Examination<'a, 'c, 'r> {
    query: &'a Query,
    view: &'a View,
    checks: &'a mut Checks<'c, 'r>,
    undecided: Undecided<'a>,
}

impl Examination<'_, '_, '_> {
    /// With `may_hold`, a member of a group passes without the others.
    fn request(
        &mut self,
        items: &[Item],
        may_hold: bool,
        steps: &mut StepSum,
    ) -> Vec<AdmissionResult> {
        let mut results = Vec::with_capacity(items.len());
        while let rest @ [next, ..] = &items[results.len()..]
            && steps.total() <= BLOCK_STEPS_MAX
        {
            if let Item::Unparsed(rejected) = next {
                results.push(Err((**rejected).clone()));
                continue;
            }
            let group = group::leading(rest.iter().map_while(Item::parsed));
            let alone = next.parsed();
            let members = group.as_deref().unwrap_or(alone.as_slice());
            let unit = &rest[..members.len()];
            let checked = self.check_after_undecided(unit, members, may_hold, steps);
            if checked.iter().any(Result::is_err) {
                results.extend(self.rejections(members, &checked).into_iter().map(Err));
                continue;
            }
            if let Some(first) = next.signed() {
                first.note_steps(self.checks.steps());
            }
            for admitted in unit.iter().filter_map(Item::signed) {
                if group.is_some() || admitted.group().is_none() {
                    self.undecided.add(admitted);
                }
                results.push(Ok(Arc::clone(admitted)));
            }
        }
        results
    }

    /// Checks one transaction, or the members of a whole group.
    fn check_after_undecided(
        &mut self,
        unit: &[Item],
        members: &[&Parsed],
        may_hold: bool,
        steps: &mut StepSum,
    ) -> Vec<Result<(), Refusal>> {
        let mut checked = self.check(self.view, members, may_hold, steps);
        if refusals(&checked).any(|refusal| Prerequisite::may_cause(refusal.number()))
            && unit.iter().all(|item| item.signed().is_some())
        {
            let view = self.undecided.view_for(members, self.view, self.checks.rules.electorate);
            checked = self.check(&view, members, may_hold, steps);
            self.checks.rules.registry.forget(&view);
        }
        for ((result, item), member) in checked.iter_mut().zip(unit).zip(members) {
            if result.is_ok() {
                let signatures = item.signed().map(|_| ()).ok_or(Refusal::SignatureInvalid);
                *result = self.checks.check_admissible(member).and(signatures);
            }
        }
        checked
    }

    fn check(
        &mut self,
        view: &View,
        members: &[&Parsed],
        may_hold: bool,
        steps: &mut StepSum,
    ) -> Vec<Result<(), Refusal>> {
        let checked = self.checks.within_steps(|rules| match members {
            [one] if may_hold => vec![rules.check_member(view, one)],
            [one] => vec![rules.check(view, one)],
            group => rules.check_group(view, group),
        });
        steps.add(self.checks.steps());
        checked.unwrap_or_else(|refusal| vec![Err(refusal); members.len()])
    }

    /// Rejects all members because one has failed. They lack the same, so they are checked again together.
    fn rejections(
        &self,
        members: &[&Parsed],
        checked: &[Result<(), Refusal>],
    ) -> Vec<RejectedTransaction> {
        let are_signed = members.iter().all(|member| member.unsigned_input().is_none());
        let lacks_upgrade = || {
            let refusal =
                |it: &&Parsed| rules::refusal_until_upgrade(it, self.checks.rules.electorate);
            members.iter().find_map(refusal).map(|_| Missing::Upgrade)
        };
        let missing =
            refusals(checked).find_map(Missing::of).or_else(lacks_upgrade).filter(|_| are_signed);
        let because_of_another = || {
            let cause = checked.iter().take_while(|result| result.is_ok()).count();
            let why =
                format_args!("is committed whole or not at all, and member {cause} is refused");
            Rule::GroupRefused.at("metadata.$cairn.group", why)
        };
        let rejections = members.iter().zip(checked).map(|(member, result)| {
            let refusal = result.clone().err().unwrap_or_else(because_of_another);
            let fault = fault_of(self.query, member, &refusal);
            RejectedTransaction { id: Some(member.id()), refusal, fault, missing }
        });
        rejections.collect()
    }
}

fn refusals(checked: &[Result<(), Refusal>]) -> impl Iterator<Item = &Refusal> {
    checked.iter().filter_map(|result| result.as_ref().err())
}

fn fault_of(query: &Query, asked: &Parsed, refusal: &Refusal) -> Option<FaultDetail> {
    match *refusal {
        Refusal::SignatureInvalid => {
            asked.unsigned_input().map(|input| FaultDetail::Signature { input })
        }
        Refusal::OutputUnknown { transaction, index: index @ u32::MAX } => {
            let spent = OutputReference { transaction, index };
            let written = transaction::written_output_index(asked.bytes(), spent);
            written.map(|index| FaultDetail::OutputIndex { transaction, index })
        }
        Refusal::ConditionMismatch { input } => too_few_signatures(query, asked, input),
        _ => respelled(asked.bytes(), refusal),
    }
}

/// The number because of which the id does not match, if that is the reason.
fn respelled(bytes: &[u8], refusal: &Refusal) -> Option<FaultDetail> {
    let Refusal::IdMismatch { .. } = refusal else { return None };
    transaction::respelled_number(bytes).map(|number| FaultDetail::Respelled(Box::new(number)))
}

/// Whether an input fails only because signatures are missing. The state has just the condition's
/// fingerprint; the condition is read from the transaction that made the output.
fn too_few_signatures(query: &Query, spender: &Parsed, input: usize) -> Option<FaultDetail> {
    let spent = spender.inputs().get(input)?.spends?;
    let bytes = query.transaction(&spent.transaction).ok()?.found?;
    let made = transaction::parse_stored(bytes).ok()?;
    let condition = &made.outputs().get(usize::try_from(spent.index).ok()?)?.condition;
    let keys = condition.keys();
    let signers: BTreeSet<_> = spender.signers(input).filter(|key| keys.contains(key)).collect();
    let have = signers.len();
    let need = condition.signatures_needed();
    // Without any of the required signatures, the reason is a wrong key.
    (0 < have && have < need).then_some(FaultDetail::TooFewSignatures { input, have, need })
}
