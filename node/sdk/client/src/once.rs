//! Makes any write, or a group of them, once for an idempotency key.

use std::sync::Arc;

use cairn_base::clock;

use crate::{
    AuthorityAct, ClassDefinition, Client, EscrowEnd, FreezeTarget, NamedRequest, RegisterRules,
    Result, Seals, Sent, SigningKey, Transfer, Update,
    writes::{Change, Step, WriteRequest},
};

/// What one key signs, for [`Client::write_once`].
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Write<'a> {
    /// A version of a class.
    Class(&'a ClassDefinition, &'a RegisterRules),
    /// A transfer without an idempotency key of its own.
    Transfer(&'a Transfer),
    /// A claim or a refund.
    EscrowEnd(&'a EscrowEnd, &'a Seals),
    /// A revision of a record.
    Update(&'a Update),
    /// The first transaction of a reassignment or a withdrawal.
    Act(&'a AuthorityAct),
    /// A freeze or its end.
    Freeze {
        /// What it stops.
        target: &'a FreezeTarget,
        /// `false` ends a freeze.
        frozen: bool,
        /// The reason, which is published.
        reason: &'a str,
    },
}

impl Client {
    /// Commits writes, all or none, and returns their transactions in order. With a name that its signers have used for
    /// the same request, it returns the transactions of that call. A freeze that changes nothing has no transaction, and
    /// does not use up its key.
    ///
    /// # Errors
    /// [`crate::PaymentError::IdempotencyKeyUsed`] if a signer has used the key for another request.
    pub fn write_once(
        &self,
        writes: &[(Write<'_>, &SigningKey)],
        name: Option<&NamedRequest>,
    ) -> Result<Vec<Sent>> {
        if writes.is_empty() && name.is_none() {
            return Ok(Vec::new());
        }
        let step = |(write, signer): &(Write<'_>, &SigningKey)| {
            Step::new(write.change(), Arc::new(signer.with_entropy(clock::random())))
        };
        let request = WriteRequest::new(writes.iter().map(step).collect(), name.cloned());
        self.write(WriteRequest { returns_expired_escrows: false, ..request })
    }
}

impl Write<'_> {
    fn change(self) -> Change {
        match self {
            Self::Class(class, rules) => Change::Class(class.clone(), rules.clone()),
            Self::Transfer(transfer) => Change::Transfer(transfer.clone()),
            Self::EscrowEnd(end, seals) => Change::EscrowEnd(end.clone(), seals.clone()),
            Self::Update(update) => Change::Update(update.clone()),
            Self::Act(act) => Change::Act(act.clone()),
            Self::Freeze { target, frozen, reason } => {
                let reason = reason.to_owned();
                Change::Freeze {
                    target: target.clone(),
                    frozen,
                    reason,
                    recall: None,
                    otherwise: None,
                }
            }
        }
    }
}
