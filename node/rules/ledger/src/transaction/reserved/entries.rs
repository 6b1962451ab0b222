//! The entries that the terms of a transaction add to the registry.
//!
//! An entry is a key and a value that is written once; [`registry`] has the table of all kinds. A value has the type
//! [`TransactionId`] whatever its bytes mean. A key is *exclusive* if only one transaction may ever take it, such as an
//! idempotency key. A *statement* is a CREATE with `about`, and a *declaration* one with `declares`.

use super::Reserved;
use crate::{
    ids::{Hash, OutputReference, TransactionId},
    register::Series,
    registry::{self, Lock},
    terms::Terms,
    transaction::Parsed,
};

impl Reserved {
    /// Appends the entries of all terms. It must run after `add_declaration`, which may replace the whole list.
    pub(super) fn add_entries(&mut self, transaction: &Parsed) {
        self.add_move(transaction);
        let id = transaction.id;
        let mut entries = std::mem::take(&mut self.entries);
        entries.extend(self.exclusive_keys().map(|key| (key, id)));
        if let Some(key) = self.motion_key(transaction) {
            entries.push((key, id));
        }
        if let Some(kind) = self.kind_value() {
            entries.push((registry::kind_key(id), kind));
        }
        if let Some(detail) = self.detail_value(transaction) {
            entries.push((registry::detail_key(id), detail));
        }
        for escrow in &self.terms.escrow {
            // The parser has checked that the output has two owners, and that the receiver is one of them.
            let owners = &transaction.outputs[escrow.output as usize].public_keys;
            let receiver_index = usize::from(owners[1] == escrow.receiver);
            // This `Lock` is the stored form of an escrow, and not the lock that begins a move.
            let lock = Lock { until: escrow.until, receiver: receiver_index };
            entries.push(lock.entry(OutputReference { transaction: id, index: escrow.output }));
        }
        self.add_register_entries(transaction, &mut entries);
        self.add_signer_entries(transaction, &mut entries);
        self.entries = entries;
    }

    /// Adds the body hash of a CREATE, which is the message that it signs. A copy with rearranged signatures has
    /// another id and spends nothing, so only this hash keeps the ledger from committing both. An arrival or a refund
    /// needs none, because its move is paid once. A CREATE whose [`Terms`] are empty gets none: it has an idempotency
    /// key, which is taken once, or only empty lists, and is then no more protected than one without `$cairn`.
    pub(in crate::transaction) fn add_created_body(
        &mut self,
        id: TransactionId,
        message: [u8; 32],
    ) {
        if self.terms != Terms::default() && self.terms.payout().is_none() {
            self.add_body(id, Hash(message));
        }
    }

    pub(super) fn add_body(&mut self, id: TransactionId, hash: Hash) {
        self.body_hash = Some(hash);
        self.entries.push((registry::body_key(hash), id));
    }

    /// The exclusive keys of its idempotency key, its body hash, its reversal and its claims. The rules read them to
    /// find a transaction that has taken one before.
    pub(crate) fn exclusive_keys(&self) -> impl Iterator<Item = OutputReference> {
        let single_keys = [
            self.idempotency_key.map(|key| key.row()),
            self.body_hash.map(registry::body_key),
            self.reversal_key,
        ];
        // The number 0 takes no claim: the record keeps a value that an earlier revision has claimed.
        let claim_keys = self
            .unique_claims()
            .filter(|claim| claim.number > 0)
            .map(|claim| Series::Claims(claim.value_key).key(claim.number));
        single_keys.into_iter().flatten().chain(claim_keys)
    }

    /// The key of its vote for a motion, or of the result if it is the declaration that carries the motion out.
    fn motion_key(&self, transaction: &Parsed) -> Option<OutputReference> {
        let motion = self.motion.as_ref()?;
        if self.terms.declares.is_some() {
            return Some(motion.result_key());
        }
        // The rules accept a vote only if it has one signer, which is then the only key in `owners_before`.
        let voter = transaction.inputs[0].owners_before.first()?;
        Some(motion.vote_key(voter))
    }

    /// The value at [`registry::kind_key`]: a mark for a statement or a declaration, or the key of an asset's class.
    fn kind_value(&self) -> Option<TransactionId> {
        // A vote for a motion, a freeze and a handover of custody are statements, but get the mark of a declaration,
        // which nobody can revoke. A vote cannot be withdrawn, and only the next number of its series ends a freeze or
        // a custody. A replacement is for good.
        let is_numbered = self
            .register
            .as_ref()
            .is_some_and(|terms| terms.freeze.is_some() || terms.custody.is_some());
        if self.motion.is_some() || self.terms.successor.is_some() || is_numbered {
            return Some(registry::DECLARATION);
        }
        match self.terms {
            Terms { about: Some(_), .. } => Some(registry::STATEMENT),
            Terms { declares: Some(_), .. } => Some(registry::DECLARATION),
            // A further issue creates no asset, and the asset that it adds to has its entry.
            Terms { issue: Some(_), .. } => None,
            Terms { .. } => Some(self.class_keys?.named.transaction),
        }
    }

    /// The value at [`registry::detail_key`]. For a statement it is the key of its class, which says who may erase it.
    /// For an asset it is the number of shares, unless that is 1: owners may erase only if they have all shares.
    fn detail_value(&self, transaction: &Parsed) -> Option<TransactionId> {
        let class_keys = self.class_keys?;
        if self.terms.issue.is_some() {
            return None;
        }
        if self.terms.about.is_some() {
            return Some(class_keys.named.transaction);
        }
        let amounts = transaction.outputs.iter().map(|output| output.amount);
        let shares = amounts.fold(0_u64, u64::saturating_add);
        (shares != 1).then(|| registry::padded(&shares.to_be_bytes()))
    }
}
