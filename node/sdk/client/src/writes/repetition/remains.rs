//! Compares a step with a transaction that no longer has the hash of its request.
//!
//! An erasure leaves the inputs, the outputs and the terms. Pruning leaves the unspent outputs, and the state of assets
//! and classes.

use cairn_api_types::{Output, Reference, registers::Standing};
use cairn_ledger::{
    register::RegisterTerms,
    terms::{Declares, Terms},
};
use serde::Deserialize;
use serde_json::value::RawValue;

use super::uses::Pruned;
use crate::{
    AuthorityAct, Client, Condition, Create, FreezeTarget, Height, Operation, OutputReference,
    Parsed, Power, Prepared, PublicKey, Result, Sent, Share, Subject, TransactionId, Transfer,
    Update, condition_of, output_condition,
    reads::transferred_asset,
    terms_in,
    writes::{Change, Step},
};

/// What every transaction of a step has, whenever it is made.
#[derive(Default)]
struct Shape {
    is_transfer: bool,
    /// `None` if the transaction is an asset or a statement of its own.
    asset: Option<TransactionId>,
    /// Its first inputs.
    spends: Vec<OutputReference>,
    /// Its first outputs.
    outputs: Vec<WantedOutput>,
    /// Each further output is change, and lists one of these keys.
    change_owners: Vec<PublicKey>,
    class: Option<String>,
    /// Only `retire`, `escrow`, `parents`, `about` and `declares` count.
    terms: Terms,
    register: RegisterShape,
}

/// `None` stands for any value.
#[derive(Default)]
struct WantedOutput {
    amount: Option<u64>,
    condition: Option<Condition>,
}

/// The terms of registers, without the numbers that depend on the moment.
#[derive(Default, PartialEq)]
struct RegisterShape {
    revision: Option<u32>,
    act: Option<Power>,
    frozen: Option<bool>,
    custodian: Option<PublicKey>,
    accepts: bool,
    reverses: Option<TransactionId>,
}

/// The parts of an unsigned transaction.
#[derive(Deserialize)]
struct Draft {
    operation: String,
    inputs: Vec<DraftInput>,
    outputs: Vec<DraftOutput>,
    metadata: Option<Box<RawValue>>,
}

#[derive(Deserialize)]
struct DraftInput {
    fulfills: Option<Reference>,
}

#[derive(Deserialize)]
struct DraftOutput {
    amount: String,
    condition: DraftCondition,
}

#[derive(Deserialize)]
struct DraftCondition {
    details: Box<RawValue>,
}

#[derive(Default, Deserialize)]
struct DraftMetadata {
    #[serde(default, rename = "$cairn")]
    terms: RegisterTerms,
}

impl Step {
    /// Whether it differs from a transaction in nothing but data, metadata and deadlines.
    pub(super) fn fits_erased(&self, client: &Client, transaction: &Parsed) -> bool {
        self.shapes().iter().any(|shape| shape.fits(transaction))
            && match &self.change {
                Change::Transfer(_) => !self.claims_escrow(client, transaction),
                Change::Act(act) => {
                    let former =
                        transaction.register_terms().and_then(RegisterTerms::former_owners);
                    former.is_some_and(|owners| owners.contains(&act.from))
                }
                _ => true,
            }
    }

    /// Its result, unless the state shows that a pruned transaction has done something else.
    pub(super) fn as_pruned(&self, client: &Client, pruned: &Pruned) -> Result<Option<Sent>> {
        let id = pruned.committed.id;
        let fits = |shape: &Shape| pruned.unspent.iter().all(|output| shape.fits_unspent(output));
        let Some(shape) = self.shapes().into_iter().find(fits) else { return Ok(None) };
        let is_same = match &self.change {
            Change::Class(class, _) => client
                .class_version(&class.name, class.version)?
                .is_some_and(|found| found.id == id),
            Change::Update(update) => {
                let standing = client.standing(&update.record)?;
                let number = update.replaces.saturating_add(1);
                let is_last = standing.revision_id == Some(id);
                let is_deletion = update.data.is_none();
                standing.revision > number && !is_last && !is_deletion
                    || standing.revision == number && is_last && standing.deleted == is_deletion
            }
            _ => true,
        };
        let is_same = is_same
            && client.may_have_spent(pruned, &shape.spends)?
            && client.fits_class(&shape, pruned)?;
        Ok(is_same.then(|| pruned.sent(Some(shape.asset.unwrap_or(id)))))
    }

    /// Several if the state decides which transaction it makes. None if it cannot make any.
    fn shapes(&self) -> Vec<Shape> {
        let payer = self.payer();
        match &self.change {
            Change::Class(..) => {
                let terms = Terms { declares: Some(Declares::Class), ..Terms::default() };
                vec![Shape { terms, ..Shape::of_one_share() }]
            }
            Change::Create(creation) => vec![Shape::of_creation(creation, payer.public())],
            Change::Transfer(transfer) => vec![Shape::of_transfer(transfer, self.public_keys())],
            Change::EscrowEnd(end, _) => {
                Vec::from_iter(end.prepare(payer).ok().as_ref().and_then(Shape::of_draft))
            }
            Change::Update(update) => vec![Shape::of_update(update)],
            Change::Act(act) => vec![Shape::of_act(act)],
            Change::Freeze { target, frozen, otherwise, .. } => {
                let unchanged =
                    otherwise.iter().map(|statement| Shape::of_creation(statement, payer.public()));
                unchanged.chain([Shape::of_freeze(target, *frozen)]).collect()
            }
            Change::Prepared(draft) => Vec::from_iter(Shape::of_draft(draft)),
        }
    }

    /// Whether a transaction ends a hold for the payer. It then has the outputs and the terms of a plain transfer.
    fn claims_escrow(&self, client: &Client, transaction: &Parsed) -> bool {
        let [input] = transaction.inputs() else { return false };
        let Some(spent) = input.spends else { return false };
        // Ignore errors: the transaction of the input may be pruned.
        let escrows = client.escrowed_by(&spent.transaction).unwrap_or_default();
        escrows
            .iter()
            .any(|escrow| escrow.output == spent && escrow.receiver == self.payer().public())
    }
}

impl Client {
    /// Whether a pruned transaction has made an asset of the class of a shape, or none of any class if it has no class.
    fn fits_class(&self, shape: &Shape, pruned: &Pruned) -> Result<bool> {
        // An unspent output has shown that it has made no asset.
        let is_shown = !pruned.unspent.is_empty() && shape.asset.is_some();
        if is_shown || !shape.terms.has_shares() || !self.has_registers()? {
            return Ok(true);
        }
        let path = format!("/api/v2/assets/{}/standing", pruned.committed.id);
        let answer = self.read_found(&path, Height(0))?;
        let standing = answer.map(|answer| answer.json::<Standing>()).transpose()?;
        Ok(standing.and_then(|standing| standing.class).map(|class| class.name) == shape.class)
    }
}

impl Shape {
    fn of_one_share() -> Self {
        Self { outputs: vec![WantedOutput { amount: Some(1), condition: None }], ..Self::default() }
    }

    fn of_creation(creation: &Create, issuer: PublicKey) -> Self {
        let own = [Share::to(issuer, 1)];
        let shares = if creation.shares.is_empty() { &own[..] } else { &creation.shares };
        Self {
            asset: creation.terms.issue,
            outputs: shares.iter().map(WantedOutput::of).collect(),
            class: creation.class.as_deref().map(str::to_ascii_lowercase),
            terms: creation.terms.clone(),
            ..Self::default()
        }
    }

    fn of_transfer(transfer: &Transfer, payers: Vec<PublicKey>) -> Self {
        let everything = transfer.everything.clone();
        let everything =
            everything.map(|owners| WantedOutput { amount: None, condition: Some(owners) });
        Self {
            is_transfer: true,
            asset: Some(transfer.asset),
            spends: transfer.named.clone(),
            outputs: transfer.shares.iter().map(WantedOutput::of).chain(everything).collect(),
            change_owners: payers,
            terms: transfer.terms.clone(),
            register: RegisterShape { reverses: transfer.reverses, ..RegisterShape::default() },
            class: None,
        }
    }

    fn of_update(update: &Update) -> Self {
        let revision = Some(update.replaces.saturating_add(1));
        Self {
            is_transfer: true,
            asset: Some(update.record),
            terms: Terms { retire: update.data.is_none().then_some(0), ..Terms::default() },
            register: RegisterShape { revision, ..RegisterShape::default() },
            ..Self::of_one_share()
        }
    }

    fn of_act(act: &AuthorityAct) -> Self {
        let power = if act.to.is_some() { Power::Reassign } else { Power::Withdraw };
        Self {
            is_transfer: true,
            asset: Some(act.asset),
            spends: Vec::from_iter(act.named),
            outputs: vec![WantedOutput { amount: act.amount, condition: act.to.clone() }],
            change_owners: vec![act.from],
            terms: Terms { retire: act.to.is_none().then_some(0), ..Terms::default() },
            register: RegisterShape {
                act: Some(power),
                reverses: act.reverses,
                ..RegisterShape::default()
            },
            class: None,
        }
    }

    fn of_freeze(target: &FreezeTarget, frozen: bool) -> Self {
        let (about, class) = match target {
            FreezeTarget::Asset(asset) => (Subject::Asset(*asset), None),
            FreezeTarget::Key(class, key) => (Subject::Key(*key), Some(class.to_ascii_lowercase())),
        };
        Self {
            class,
            terms: Terms { about: Some(about), ..Terms::default() },
            register: RegisterShape { frozen: Some(frozen), ..RegisterShape::default() },
            ..Self::of_one_share()
        }
    }

    fn of_draft(prepared: &Prepared) -> Option<Self> {
        let text = prepared.to_json();
        let draft: Draft = serde_json::from_slice(&text).ok()?;
        let metadata = draft.metadata.as_deref().map_or("null", RawValue::get);
        let register = serde_json::from_str::<Option<DraftMetadata>>(metadata).ok()?;
        let terms = terms_in(metadata)?;
        let output = |output: &DraftOutput| WantedOutput {
            amount: output.amount.parse().ok(),
            condition: condition_of(output.condition.details.get()),
        };
        Some(Self {
            is_transfer: draft.operation == "TRANSFER",
            asset: transferred_asset(&text),
            outputs: draft.outputs.iter().map(output).collect(),
            spends: draft
                .inputs
                .into_iter()
                .filter_map(|input| input.fulfills)
                .map(Into::into)
                .collect(),
            change_owners: Vec::new(),
            class: terms
                .class
                .as_ref()
                .filter(|_| terms.issue.is_none())
                .map(|class| class.name.clone()),
            terms,
            register: RegisterShape::of(&register.unwrap_or_default().terms),
        })
    }

    fn fits(&self, transaction: &Parsed) -> bool {
        let terms = transaction.terms().cloned().unwrap_or_default();
        let register = transaction.register_terms().cloned().unwrap_or_default();
        let escrows = |terms: &Terms| {
            Vec::from_iter(terms.escrow.iter().map(|escrow| (escrow.output, escrow.receiver)))
        };
        let class = match &register.freeze {
            Some(freeze) => matches!(terms.about, Some(Subject::Key(_))).then_some(&freeze.class),
            None => terms.class.as_ref().filter(|_| terms.issue.is_none()).map(|class| &class.name),
        };
        let is_spent =
            |output| transaction.inputs().iter().any(|input| input.spends == Some(output));
        let mut outputs = transaction.outputs().iter().enumerate();
        (transaction.operation() == Operation::Transfer) == self.is_transfer
            && transferred_asset(transaction.bytes()) == self.asset
            && self.spends.iter().copied().all(is_spent)
            && transaction.outputs().len() >= self.outputs.len()
            && outputs.all(|(at, output)| self.fits_output(at, output.amount, &output.condition))
            && class == self.class.as_ref()
            && terms.retire == self.terms.retire
            && terms.parents == self.terms.parents
            && terms.about == self.terms.about
            && terms.declares == self.terms.declares
            && escrows(&terms) == escrows(&self.terms)
            && RegisterShape::of(&register) == self.register
    }

    fn fits_unspent(&self, output: &Output) -> bool {
        let index = output.output.output_index;
        let escrow = self.terms.escrow.iter().find(|escrow| escrow.output == index);
        let escrow = escrow.map(|escrow| (escrow.receiver, escrow.until));
        let Some((amount, condition)) = output.amount.parse().ok().zip(output_condition(output))
        else {
            return false;
        };
        output.asset_id == self.asset.unwrap_or(output.output.transaction_id)
            && self.terms.retire != Some(index)
            && escrow == output.escrow.as_ref().map(|escrow| (escrow.receiver, escrow.until_ms))
            && self.fits_output(index as usize, amount, &condition)
    }

    fn fits_output(&self, at: usize, amount: u64, condition: &Condition) -> bool {
        match self.outputs.get(at) {
            Some(wanted) => {
                wanted.amount.is_none_or(|wanted| wanted == amount)
                    && wanted
                        .condition
                        .as_ref()
                        .is_none_or(|wanted| wanted.fingerprint() == condition.fingerprint())
            }
            None => condition.keys().iter().any(|key| self.change_owners.contains(key)),
        }
    }
}

impl WantedOutput {
    fn of(share: &Share) -> Self {
        Self { amount: Some(share.amount), condition: Some(share.condition.clone()) }
    }
}

impl RegisterShape {
    fn of(terms: &RegisterTerms) -> Self {
        // The withdrawal of a record is also its last revision, whose number the act does not name.
        let revision = terms.revision.as_ref().filter(|_| terms.authority.is_none());
        Self {
            revision: revision.map(|revision| revision.number),
            act: terms.authority.as_ref().map(|authority| authority.act),
            frozen: terms.freeze.as_ref().map(|freeze| freeze.frozen),
            custodian: terms.custody.map(|handover| handover.custodian),
            accepts: terms.accept.is_some(),
            reverses: terms.reverses.or(terms.repays.map(|refund| refund.payment)),
        }
    }
}
