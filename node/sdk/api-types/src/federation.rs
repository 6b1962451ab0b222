//! Validators, elections, and the list of routes.

use std::collections::BTreeMap;

use cairn_ledger::{
    genesis::Validator,
    ids::{Height, PublicKey, TransactionId},
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::schema;

/// The validators of a block.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Validators {
    /// The block's height.
    #[schema(value_type = u64)]
    pub height: Height,
    /// Their total voting power.
    pub total_power: u64,
    /// The voting power that a certificate needs: more than two thirds.
    pub quorum: u64,
    /// The validators, in the order that certificates use.
    pub validators: Vec<ValidatorFields>,
    /// The addresses that elections have given them, by name. Only without the parameter `height`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub addresses: BTreeMap<String, String>,
}

/// A validator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ValidatorFields {
    /// Its name, unique in the chain.
    pub name: String,
    /// The key for proposals and votes.
    #[schema(value_type = schema::PublicKey)]
    pub consensus_key: PublicKey,
    /// The key that identifies it to its peers.
    #[schema(value_type = schema::PublicKey)]
    pub member_key: PublicKey,
    /// Its voting power.
    pub power: u64,
}

#[doc(hidden)]
impl ValidatorFields {
    /// The fields of a validator of the ledger.
    pub fn of(validator: &Validator) -> Self {
        Self {
            name: validator.name.clone(),
            consensus_key: validator.consensus_key,
            member_key: validator.member_key,
            power: validator.power,
        }
    }
}

impl From<ValidatorFields> for Validator {
    fn from(ValidatorFields { name, consensus_key, member_key, power }: ValidatorFields) -> Self {
        Self { name, consensus_key, member_key, power }
    }
}

/// The open elections.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Elections {
    /// Total voting power.
    pub total_power: u64,
    /// The voting power with which an election concludes: more than two thirds.
    pub quorum: u64,
    /// The elections, oldest first.
    pub elections: Vec<ElectionFields>,
}

/// An election that can still conclude.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ElectionFields {
    /// Id of its transaction.
    #[schema(value_type = schema::Hash)]
    pub id: TransactionId,
    /// Member key of the validator that proposed it.
    #[schema(value_type = schema::PublicKey)]
    pub proposer: PublicKey,
    /// The validator as it will be; its power is 0 if it will be removed.
    pub validator: ValidatorFields,
    /// Where other validators connect to it; empty if only their configuration says so.
    pub address: String,
    /// Voting power of the votes for it.
    pub votes: u64,
}

/// The routes of the API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[expect(missing_docs, reason = "comments are part of the OpenAPI document")]
pub struct Links {
    pub assets: String,
    pub blocks: String,
    /// An interactive page with this documentation.
    pub docs: String,
    pub headers: String,
    pub openapi: String,
    pub outputs: String,
    pub status: String,
    pub transactions: String,
    pub validators: String,
}
