//! Transactions with terms as plain data, which a test can change before it signs them.

use std::sync::Arc;

use cairn_ledger::{
    condition::{Condition, Fulfillment},
    ids::{Hash, OutputReference, PublicKey, TransactionId},
    json::Strictness,
    signature::SigningKey,
    terms::{GroupMember, Terms},
    transaction::{
        build::{self, Share, Spend},
        group,
        prepared::Prepared,
    },
};
use serde_json::Value;
use sha3::{Digest, Sha3_256};

use super::Signed;

/// An unsigned transaction with one input.
#[derive(Clone, Debug)]
pub struct Draft {
    /// The keys that sign the input, which names no others.
    pub signers: Vec<Arc<SigningKey>>,
    /// The asset and the spent output of a TRANSFER.
    pub spends: Option<(TransactionId, OutputReference)>,
    /// The `asset.data` of a CREATE.
    pub data: Value,
    /// The metadata without the terms.
    pub metadata: Value,
    /// The terms.
    pub terms: Terms,
    /// The outputs.
    pub outputs: Vec<Share>,
}

impl Draft {
    /// A CREATE of one share for its signer.
    pub fn create(signer: &Arc<SigningKey>, data: Value) -> Self {
        Self {
            signers: vec![Arc::clone(signer)],
            spends: None,
            data,
            metadata: Value::Null,
            terms: Terms::default(),
            outputs: vec![Share::to(signer.public(), 1)],
        }
    }

    /// A TRANSFER of one share to its signer.
    pub fn transfer(signer: &Arc<SigningKey>, asset: TransactionId, at: OutputReference) -> Self {
        Self { spends: Some((asset, at)), ..Self::create(signer, Value::Null) }
    }

    /// Replaces the outputs by one.
    pub fn to(self, owner: &SigningKey, amount: u64) -> Self {
        Self { outputs: vec![Share::to(owner.public(), amount)], ..self }
    }

    /// Changes the terms.
    pub fn with(mut self, change: impl FnOnce(&mut Terms)) -> Self {
        change(&mut self.terms);
        self
    }

    /// Makes a group of drafts, each of which has a chain and a deadline.
    pub fn bind(members: &mut [Self]) {
        let set = |members: &mut [Self], hash| {
            let size = members.len();
            for (index, member) in members.iter_mut().enumerate() {
                member.terms.group = Some(GroupMember { hash, index, size });
            }
        };
        // The group's hash covers each member's index and size, but not the hash itself, so zeros stand in for it.
        set(members, Hash([0; 32]));
        let texts: Vec<_> = members.iter().map(|member| member.prepared().to_json()).collect();
        set(members, group::hash(&texts.iter().map(Vec::as_slice).collect::<Vec<_>>()).unwrap());
    }

    /// The public keys of the signers.
    pub fn keys(&self) -> Vec<PublicKey> {
        self.signers.iter().map(|signer| signer.public()).collect()
    }

    /// Signs it. The same draft always gets the same id.
    pub fn sign(&self) -> Signed {
        let mut prepared = self.prepared();
        prepared.sign(&self.signers.iter().map(Arc::as_ref).collect::<Vec<_>>());
        Signed::from_json(prepared.signed().unwrap())
    }

    fn prepared(&self) -> Prepared {
        let metadata = self.terms.add_to(&self.metadata.to_string()).unwrap();
        let owners = self.keys();
        let prepared = match self.spends {
            None => {
                build::prepare_create(&self.data.to_string(), &metadata, &self.outputs, &owners)
            }
            Some((asset, output)) => {
                let spend = Spend { output, condition: Condition::all_of(&owners), owners };
                build::prepare(asset, &metadata, &[spend], &self.outputs)
            }
        };
        prepared.unwrap()
    }
}

impl Signed {
    /// The same body of a CREATE under another id. That needs no key: the fulfillment is put into a threshold.
    pub fn with_second_id(&self) -> Self {
        let text = str::from_utf8(&self.bytes).unwrap();
        let value: Value = serde_json::from_str(text).unwrap();
        let first = value["inputs"][0]["fulfillment"].as_str().unwrap();
        let fulfillments = vec![Fulfillment::parse(first, Strictness::Strict).unwrap()];
        let second = Fulfillment::Threshold { fulfillments, conditions: Vec::new() };
        let text = text.replace(first, &second.to_text());
        let id = Sha3_256::digest(text.replace(&format!("\"{}\"", self.id), "null"));
        Self::from_json(text.replace(&self.id.to_string(), &hex::encode(id)).into_bytes())
    }
}
