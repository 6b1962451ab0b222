//! One transaction of a request, and its draft.

use std::sync::Arc;

use cairn_ledger::{idempotency::IdempotencyKey, terms::Terms};
use cairn_seal::free_form;

use super::{Account, Term};
use crate::{
    AuthorityAct, ClassDefinition, Client, Create, EscrowEnd, FreezeTarget, Prepared, PublicKey,
    RegisterRules, Result, Seals, SigningKey, TransactionId, Transfer, Update,
    create::KnownClasses, sealing::has_text, sending::checked_metadata,
};

/// What one transaction does.
#[derive(Clone, Debug)]
pub enum Change {
    /// A version of a class.
    Class(ClassDefinition, RegisterRules),
    /// A new asset, record or attestation, or a further issue.
    Create(Create),
    /// A payment, a hold or a retirement.
    Transfer(Transfer),
    /// A claim or a refund.
    EscrowEnd(EscrowEnd, Seals),
    /// A revision of a record.
    Update(Update),
    /// The first transaction of a reassignment or a withdrawal.
    Act(AuthorityAct),
    /// A freeze or its end.
    Freeze {
        /// What it stops.
        target: FreezeTarget,
        /// `false` ends a freeze.
        frozen: bool,
        /// The reason, which is published.
        reason: String,
        /// The lot whose recall it belongs to, by its id at home.
        recall: Option<crate::TransactionId>,
        /// What uses up the idempotency key if nothing has to change. Without it, the step then has no transaction.
        otherwise: Option<Create>,
    },
    /// Any other transaction. It is unsigned, seals nothing, and has no idempotency key.
    Prepared(Prepared),
}

/// A change and its keys.
#[derive(Clone, Debug)]
pub struct Step {
    /// What it does.
    pub change: Change,
    /// At least one. The idempotency key belongs to the first.
    pub signers: Vec<Arc<SigningKey>>,
}

impl Step {
    /// A change that one key signs.
    pub fn new(change: Change, signer: Arc<SigningKey>) -> Self {
        Self { change, signers: vec![signer] }
    }

    /// The key to which its idempotency key belongs.
    pub fn payer(&self) -> &SigningKey {
        self.signers.first().expect("each step has a signer")
    }

    pub(crate) fn public_keys(&self) -> Vec<PublicKey> {
        self.signers.iter().map(|key| key.public()).collect()
    }

    pub(crate) fn keys(&self) -> Vec<&SigningKey> {
        self.signers.iter().map(|key| &**key).collect()
    }

    /// Whether its change has an idempotency key, which it keeps in place of that of its request.
    pub fn has_own_key(&self) -> bool {
        self.own_key().is_some()
    }

    pub(crate) fn own_key(&self) -> Option<IdempotencyKey> {
        let text = match &self.change {
            Change::Create(creation) => creation.idempotency_key.as_ref(),
            Change::Transfer(transfer) => transfer.idempotency_key.as_ref(),
            _ => None,
        };
        Some(IdempotencyKey::of_text(self.payer().public(), text?))
    }

    /// The asset whose shares it moves, or of which it issues more.
    pub(crate) fn paid_asset(&self) -> Option<TransactionId> {
        match &self.change {
            Change::Transfer(transfer) => Some(transfer.asset),
            Change::Act(act) => Some(act.asset),
            Change::EscrowEnd(end, _) => Some(end.escrow.asset),
            Change::Create(creation) => creation.terms.issue,
            Change::Class(..) | Change::Update(_) | Change::Freeze { .. } | Change::Prepared(_) => {
                None
            }
        }
    }

    /// The account in whose queue it waits. A step that spends no shares waits with all such steps of its payer.
    pub(super) fn account(&self) -> Account {
        match &self.change {
            Change::Transfer(transfer) => Account::new(transfer.asset, &self.public_keys()),
            Change::Act(act) => Account::new(act.asset, &[act.from]),
            _ => Account::new(TransactionId::default(), &[self.payer().public()]),
        }
    }

    /// Whether another transaction may do the same after this one has lost to a rival.
    pub(crate) fn may_choose_again(&self) -> bool {
        match &self.change {
            Change::Transfer(transfer) => transfer.named.is_empty(),
            Change::Act(act) => act.named.is_none(),
            change => matches!(change, Change::Freeze { .. }),
        }
    }

    /// Whether its transaction would seal a value that is this text, so that the text's hash would confirm a guess.
    pub(super) fn seals_text(&self, client: &Client, text: &str) -> Result<bool> {
        let content = match &self.change {
            Change::Transfer(transfer) => free_form("null", &transfer.metadata),
            Change::EscrowEnd(end, _) => free_form("null", &end.metadata),
            Change::Create(creation) => creation.content(),
            Change::Update(update) => {
                free_form(update.data.as_deref().unwrap_or("null"), &update.metadata)
            }
            _ => return Ok(false),
        };
        if !has_text(&content, text) {
            return Ok(false);
        }
        if let Change::Transfer(Transfer { asset, metadata, seals, .. }) = &self.change {
            return Ok(client.protection_for(asset, metadata, seals)?.seals_text(metadata, text));
        }
        Ok(self.prepare(client, None)?.is_some_and(|draft| !has_text(&draft.to_json(), text)))
    }

    /// Its unsigned transaction, unless it is a transfer.
    pub(crate) fn prepare(&self, client: &Client, term: Option<&Term>) -> Result<Option<Prepared>> {
        self.prepare_until(client, term, None, &mut KnownClasses::default())
    }

    /// The same with a deadline. Envelopes are bound to the terms, so a change that can have some gets its terms before
    /// it is sealed.
    pub(crate) fn prepare_until(
        &self,
        client: &Client,
        term: Option<&Term>,
        until: Option<u64>,
        classes: &mut KnownClasses,
    ) -> Result<Option<Prepared>> {
        let signers = self.public_keys();
        let with_term = |metadata: &str| -> Result<String> {
            let deadline = Terms { until, ..Terms::default() };
            let metadata = client.with_terms(checked_metadata(metadata)?, &deadline)?;
            Ok(term.map(|term| term.add_to(&metadata)).unwrap_or(metadata))
        };
        let mut create = |creation: &Create| {
            let mut creation = creation.clone();
            creation.terms.until = creation.terms.until.into_iter().chain(until).min();
            client.prepare_step(&creation, self.payer(), term, classes).map(Some)
        };
        let unsealed = match &self.change {
            Change::Create(creation) => return create(creation),
            Change::Transfer(_) => unreachable!("a transfer is drafted by its `Payment`"),
            Change::Update(update) => {
                let update = update.clone().metadata(with_term(&update.metadata)?);
                return client.prepare_update(&update, &signers).map(Some);
            }
            Change::EscrowEnd(end, seals) => {
                let mut end = end.clone();
                end.metadata = with_term(&end.metadata)?;
                let draft = end.prepare(self.payer())?;
                return end.protection(client, seals)?.apply(draft, None).map(Some);
            }
            Change::Class(class, rules) => client.prepare_register(class, rules, &signers)?,
            Change::Act(act) => client.prepare_act(act, &signers)?,
            Change::Freeze { target, frozen, reason, recall, otherwise } => {
                let (class, subject) = client.freeze_subject(target)?;
                let what = (class.as_str(), subject);
                match client.freeze_statement(what, *frozen, reason, *recall, &signers)? {
                    Some(draft) => draft,
                    None => return otherwise.as_ref().map_or(Ok(None), create),
                }
            }
            Change::Prepared(draft) => draft.clone(),
        };
        Ok(Some(cairn_seal::with_terms(&unsealed, &with_term("null")?)?))
    }
}
