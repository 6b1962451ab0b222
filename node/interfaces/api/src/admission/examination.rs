//! Checks the transactions of some requests against the state. Their signatures have been verified before.
//!
//! A *unit* is one transaction, or all members of a group. It is admitted or rejected as a whole.
//!
//! BigchainDB reports a missing input or a double spend before an invalid signature, so the state is checked
//! for transactions with invalid signatures too.
//!
//! *Steps* measure the work of the rules ([`cairn_ledger::work`]). A transaction may depend on an *undecided* one,
//! which no block has yet: see [`super::undecided`].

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
use cairn_mempool::{ClientId, Mempool, Prerequisite, checks::Verdict};
use cairn_query::{Checks, Query, StoreError};

use super::{
    AdmissionRequest, AdmissionResult, Items,
    rejection::{FaultDetail, Missing, RejectedTransaction},
    undecided::UndecidedTransactions,
};

/// Returns the results of each request. `verdicts` has an element for each transaction of the requests, in their
/// order.
///
/// Each client gets the steps of one block, so that it cannot hold up the others. The unit that exceeds this limit is
/// still finished. The client's further transactions get no result, and their request queues them again.
pub(super) fn examine(
    query: &Query,
    mempool: &Mempool,
    requests: &[AdmissionRequest],
    verdicts: Vec<Verdict>,
) -> Result<Vec<Vec<AdmissionResult>>, StoreError> {
    let items: Vec<_> =
        verdicts.into_iter().map(|verdict| Item::from_verdict(query, verdict)).collect();
    query.with_checks(items.iter().filter_map(Item::parsed), |view, checks| {
        let undecided = UndecidedTransactions::new(mempool);
        let mut examination = Examination { query, view, checks, undecided };
        let mut steps_by_client = HashMap::<ClientId, StepSum>::new();
        let mut results_by_request = Vec::with_capacity(requests.len());
        let mut remaining_items = items.as_slice();
        for request in requests {
            let (request_items, rest) = remaining_items.split_at(request.items.as_slice().len());
            remaining_items = rest;
            for admitted in &request.earlier {
                examination.undecided.add(admitted);
            }
            let is_single = matches!(request.items, Items::Single(_));
            let steps = steps_by_client.entry(request.client).or_default();
            results_by_request.push(examination.check_request(request_items, is_single, steps));
        }
        results_by_request
    })
}

/// A transaction after the checks that need no state.
enum Item {
    Signed(Arc<Admitted>),
    /// It has an invalid signature.
    Unsigned(Box<Parsed>),
    Unparsed(Box<RejectedTransaction>),
}

impl Item {
    fn from_verdict(query: &Query, verdict: Verdict) -> Self {
        match verdict {
            Verdict::Signed(admitted) => Self::Signed(admitted),
            Verdict::Unsigned(parsed) => Self::Unsigned(parsed),
            Verdict::Unparsed(bytes, refusal) => {
                // The parser has the rules of the newest protocol. The chain's protocol may have another refusal.
                let refusal = rules::refusal_of(&bytes, refusal, &query.electorate());
                let fault = find_respelled_number(&bytes, &refusal);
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
        match self {
            Self::Signed(admitted) => Some(admitted),
            Self::Unsigned(_) | Self::Unparsed(_) => None,
        }
    }
}

/// The state that all requests of one check share.
struct Examination<'a, 'c, 'r> {
    query: &'a Query,
    /// The stored rows that the transactions read.
    view: &'a View,
    checks: &'a mut Checks<'c, 'r>,
    undecided: UndecidedTransactions<'a>,
}

impl Examination<'_, '_, '_> {
    /// Checks the units of a request until its client has used all its `steps`. If the request `is_single`, a member
    /// of a group passes without the other members.
    fn check_request(
        &mut self,
        items: &[Item],
        is_single: bool,
        steps: &mut StepSum,
    ) -> Vec<AdmissionResult> {
        let mut results = Vec::with_capacity(items.len());
        while results.len() < items.len() && steps.total() <= BLOCK_STEPS_MAX {
            let unchecked = &items[results.len()..];
            let first = &unchecked[0];
            if let Item::Unparsed(rejected) = first {
                results.push(Err((**rejected).clone()));
                continue;
            }
            // The unit is the group that begins here, if all its members follow. Otherwise it is the first transaction.
            let whole_group = group::leading(unchecked.iter().map_while(Item::parsed));
            let first_alone = first.parsed();
            let members = whole_group.as_deref().unwrap_or(first_alone.as_slice());
            let unit = &unchecked[..members.len()];

            let member_results = self.check_unit(unit, members, is_single, steps);
            if member_results.iter().any(Result::is_err) {
                results.extend(self.reject_unit(members, &member_results).into_iter().map(Err));
                continue;
            }
            if let Some(first) = first.signed() {
                // The mempool limits its batches by these steps. Those of a whole group count for its first member.
                first.note_steps(self.checks.steps());
            }
            for admitted in unit.iter().filter_map(Item::signed) {
                // Later transactions must not depend on a member whose group may never be complete.
                let awaits_other_members = whole_group.is_none() && admitted.group().is_some();
                if !awaits_other_members {
                    self.undecided.add(admitted);
                }
                results.push(Ok(Arc::clone(admitted)));
            }
        }
        results
    }

    /// Returns a result for each member of a unit. `members` has the parsed transaction of each item of `unit`.
    fn check_unit(
        &mut self,
        unit: &[Item],
        members: &[&Parsed],
        is_single: bool,
        steps: &mut StepSum,
    ) -> Vec<Result<(), Refusal>> {
        let mut results = self.apply_rules(self.view, members, is_single, steps);
        // Most transactions need only the stored state. The others are checked again with the undecided transactions,
        // unless an invalid signature rejects them anyway.
        let may_need_undecided =
            refusals(&results).any(|refusal| Prerequisite::may_cause(refusal.number()));
        if may_need_undecided && unit.iter().all(|item| item.signed().is_some()) {
            let view = self.undecided.view_for(members, self.view, self.checks.rules.electorate);
            results = self.apply_rules(&view, members, is_single, steps);
            // The caches of the rules must not keep classes that are only assumed to be committed.
            self.checks.rules.registry.forget(&view);
        }
        // A failure of the rules comes first, then one of the federation's limits or of an erasure's targets, and an
        // invalid signature last.
        for ((result, member), item) in results.iter_mut().zip(members).zip(unit) {
            if result.is_ok() {
                *result = self.checks.check_admissible(member);
            }
            if result.is_ok() && item.signed().is_none() {
                *result = Err(Refusal::SignatureInvalid);
            }
        }
        results
    }

    /// Applies the rules of the ledger to the members of a unit, and adds their cost to `steps`.
    fn apply_rules(
        &mut self,
        view: &View,
        members: &[&Parsed],
        is_single: bool,
        steps: &mut StepSum,
    ) -> Vec<Result<(), Refusal>> {
        let results = self.checks.within_steps(|rules| match members {
            [member] if is_single => vec![rules.check_member(view, member)],
            [transaction] => vec![rules.check(view, transaction)],
            group => rules.check_group(view, group),
        });
        steps.add(self.checks.steps());
        results.unwrap_or_else(|too_many_steps| vec![Err(too_many_steps); members.len()])
    }

    /// Rejects all members of a unit in which one has failed. All get the same [`Missing`], so that they are checked
    /// again together.
    fn reject_unit(
        &self,
        members: &[&Parsed],
        results: &[Result<(), Refusal>],
    ) -> Vec<RejectedTransaction> {
        let missing = self.find_missing_state(members, results);
        let first_refused = results.iter().take_while(|result| result.is_ok()).count();
        let mut rejections = Vec::with_capacity(members.len());
        for (member, result) in members.iter().zip(results) {
            let refusal = match result {
                Err(refusal) => refusal.clone(),
                Ok(()) => group_refusal(first_refused),
            };
            let fault = find_fault_detail(self.query, member, &refusal);
            rejections.push(RejectedTransaction { id: Some(member.id()), refusal, fault, missing });
        }
        rejections
    }

    /// The state whose absence may be the only reason why a unit has failed.
    fn find_missing_state(
        &self,
        members: &[&Parsed],
        results: &[Result<(), Refusal>],
    ) -> Option<Missing> {
        // No block makes an invalid signature valid.
        if members.iter().any(|member| member.unsigned_input().is_some()) {
            return None;
        }
        if let Some(missing) = refusals(results).find_map(Missing::from_refusal) {
            return Some(missing);
        }
        let needs_upgrade = members.iter().any(|member| {
            rules::refusal_until_upgrade(member, self.checks.rules.electorate).is_some()
        });
        needs_upgrade.then_some(Missing::Upgrade)
    }
}

fn refusals(results: &[Result<(), Refusal>]) -> impl Iterator<Item = &Refusal> {
    results.iter().filter_map(|result| result.as_ref().err())
}

/// The refusal of a valid member, when the member with the index `refused_member` is refused.
fn group_refusal(refused_member: usize) -> Refusal {
    Rule::GroupRefused.at(
        "metadata.$cairn.group",
        format_args!("is committed whole or not at all, and member {refused_member} is refused"),
    )
}

fn find_fault_detail(query: &Query, refused: &Parsed, refusal: &Refusal) -> Option<FaultDetail> {
    match *refusal {
        Refusal::SignatureInvalid => {
            refused.unsigned_input().map(|input| FaultDetail::Signature { input })
        }
        // The parser reads an index beyond 32 bits as `u32::MAX`. The client is told the index that it wrote.
        Refusal::OutputUnknown { transaction, index: u32::MAX } => {
            let spent = OutputReference { transaction, index: u32::MAX };
            let index = transaction::written_output_index(refused.bytes(), spent)?;
            Some(FaultDetail::OutputIndex { transaction, index })
        }
        Refusal::ConditionMismatch { input } => find_too_few_signatures(query, refused, input),
        _ => find_respelled_number(refused.bytes(), refusal),
    }
}

/// The number whose spelling makes the id differ from the hash, if that is the reason for the refusal.
fn find_respelled_number(bytes: &[u8], refusal: &Refusal) -> Option<FaultDetail> {
    let Refusal::IdMismatch { .. } = refusal else { return None };
    transaction::respelled_number(bytes).map(|number| FaultDetail::Respelled(Box::new(number)))
}

/// Counts the signatures of an input that fails only because some are missing. The state has just the condition's
/// fingerprint, so the condition is read from the transaction that created the output. If that read fails, the client
/// gets the refusal without this detail.
fn find_too_few_signatures(query: &Query, spender: &Parsed, input: usize) -> Option<FaultDetail> {
    let spent = spender.inputs().get(input)?.spends?;
    let creator_bytes = query.transaction(&spent.transaction).ok()?.found?;
    let creator = transaction::parse_stored(creator_bytes).ok()?;
    let condition = &creator.outputs().get(usize::try_from(spent.index).ok()?)?.condition;
    let keys = condition.keys();
    let signers: BTreeSet<_> = spender.signers(input).filter(|key| keys.contains(key)).collect();
    let have = signers.len();
    let need = condition.signatures_needed();
    // Without any of the required signatures, the reason is a wrong key.
    (0 < have && have < need).then_some(FaultDetail::TooFewSignatures { input, have, need })
}
