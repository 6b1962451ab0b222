//! Reads the `asset.data` of a CREATE with the term `declares`, and adds its entries and notices.
//!
//! A *declaration* changes what the rules apply: a class, the policy, a link to another ledger. Its *entries* are what
//! the [`registry`] remembers of it, and its *notices* are what it states to other ledgers ([`crate::link`]). Whether
//! the signer may declare it depends on the state, and is checked by [`crate::rules`].

use super::Reserved;
use crate::{
    class::{self, Class},
    erasure::{self, Erasure},
    federation::ObserverChange,
    field::{Field, check_keys},
    ids::{Hash, TransactionId},
    json::Value,
    limits::DECLARATION_BYTES_MAX,
    link::{Delivery, Link, LinkProof, Notice},
    policy::Policy,
    protocol::Protocol,
    refusal::Refusal,
    registry,
    terms::Declares,
    transaction::Parsed,
};

/// The content of a declaration.
#[derive(Clone, Debug, PartialEq)]
pub enum Declaration {
    /// A version of a class.
    Class(Box<Class>),
    /// The vote of the signer for a policy.
    PolicyVote(Policy),
    /// A policy that is in force from here on.
    Policy(Policy),
    /// The signer admits or revokes an observer.
    Observer(ObserverChange),
    /// The data of transactions is to be erased.
    Erasure(Erasure),
    /// The vote of the signer for the erasures with these [`Erasure::parts`].
    ErasureVote(Vec<Hash>),
    /// The vote of the signer for a version of a link.
    LinkVote(Box<Link>),
    /// An elected version of a link. A new link also has its index among all links, from 1.
    Link(Box<Link>, Option<u32>),
    /// The version of a link that follows from a proof.
    LinkProof(Box<Link>, Box<LinkProof>),
    /// The signer states that the [notices](Parsed::notices) of the transaction are true.
    Notices,
    /// Notices of another ledger.
    Delivery(Box<Delivery>),
}

/// Whether the data of such a declaration has a limit below that of a transaction. The limit exists because the
/// registry keeps the text of a class, a policy and a link. The exempt kinds carry long lists or proofs.
pub(super) fn has_limited_size(kind: Declares) -> bool {
    !matches!(
        kind,
        Declares::Erasure | Declares::LinkProof | Declares::Notices | Declares::Delivery
    )
}

impl Reserved {
    /// Reads the declaration in `data`, and adds it with its entries and notices. Does nothing without the term
    /// `declares`. Classes and policies are read from `self.data`, the text that the registry keeps, so that this text
    /// is always valid.
    pub(super) fn add_declaration(
        &mut self,
        data: &Value<'_>,
        transaction: &Parsed,
        protocol: Protocol,
    ) -> Result<(), Refusal> {
        let Some(kind) = self.terms.declares else { return Ok(()) };
        let field = Field::root(data, "asset.data");
        // `self.data` is empty for the kinds without `has_limited_size`, so they pass this check.
        let size = self.data.len();
        let size_max = if kind == Declares::Class {
            class::bytes_max(protocol)
        } else {
            DECLARATION_BYTES_MAX
        };
        if size > size_max {
            return Err(
                field.must_be(format_args!("at most {size_max} bytes long, and has {size}"))
            );
        }

        let id = transaction.id;
        // `voter` is never `None`: a CREATE has one input, and every fulfillment that parses has a signature. The rules
        // refuse a vote that has further signers.
        let voter = transaction.signers(0).next();
        let declaration = match kind {
            Declares::Class => self.add_class(id, protocol)?,
            Declares::PolicyVote => {
                let policy = Policy::parse(&self.data)?;
                check_keys(policy.class_makers.iter().flatten())?;
                if let Some(voter) = voter {
                    self.entries.push((registry::vote_key(&policy.to_json(), voter), id));
                }
                Declaration::PolicyVote(policy)
            }
            Declares::Policy => {
                let policy = Policy::parse(&self.data)?;
                // Its keys need no check: the rules demand votes for this same policy, whose keys were checked.
                let key = registry::policy_key(policy.number);
                self.entries = registry::text_entries(key, id, &self.data);
                self.notices.push(Notice::Policy(self.data.clone()));
                Declaration::Policy(policy)
            }
            // These two add no entry: the federation lists the observers, and an erasure acts on the stored blocks.
            Declares::Observer => Declaration::Observer(ObserverChange::read(data)?),
            Declares::Erasure => Declaration::Erasure(Erasure::read(data)?),
            Declares::ErasureVote => {
                let parts = erasure::read_vote(data)?;
                if let Some(voter) = voter {
                    self.entries.push((registry::erasure_vote_key(&parts, voter), id));
                }
                Declaration::ErasureVote(parts)
            }
            Declares::LinkVote => {
                let link = Link::read(field)?;
                if let Some(voter) = voter {
                    self.entries.push((link.vote_key(voter), id));
                }
                Declaration::LinkVote(Box::new(link))
            }
            Declares::Link => self.add_link(field, id)?,
            Declares::LinkProof => self.add_link_proof(field, id)?,
            Declares::Notices => self.add_notices(field, protocol)?,
            Declares::Delivery => self.add_delivery(field, id, protocol)?,
        };
        self.declaration = Some(Box::new(declaration));
        Ok(())
    }

    fn add_class(&mut self, id: TransactionId, protocol: Protocol) -> Result<Declaration, Refusal> {
        let (class, register) = Class::parse_by(&self.data, protocol)?;
        check_keys(register.authority.iter().flat_map(|authority| &authority.keys))?;
        check_keys(register.editors.iter().flat_map(|editors| &editors.keys))?;
        check_keys(class.administrators.iter().chain(&class.issuers))?;
        check_keys(class.sealed.iter().flat_map(|field| &field.readers))?;
        self.declared_rules = Some(Box::new(register));
        let key = registry::class_key(&class.name, class.version);
        self.entries = registry::text_entries(key, id, &self.data);
        self.notices.push(Notice::Class(self.data.clone()));
        Ok(Declaration::Class(Box::new(class)))
    }
}
