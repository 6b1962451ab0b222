//! What a federation has elected about who may create.
//!
//! Each member votes by a transaction that its member key signs. When the current members that have voted for
//! one policy have more than two thirds of the power, anybody can declare it, and it is in force from the
//! next transaction on. Votes for other policies of its number then count for nothing.

use serde::Serialize;

use crate::{
    field::Field,
    ids::{ChainId, PublicKey},
    json::{self, Strictness, Value},
    limits::CLASS_KEYS_MAX,
    refusal::Refusal,
    signature::Sign,
    terms::{Declares, Terms},
    transaction::build::{self, BuildError},
};

/// A policy. The default is that of a chain without an election: anybody creates anything.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Policy {
    /// One more than the number of the policy that it replaces.
    pub number: u32,
    /// Whether every new asset needs a class.
    pub classes_only: bool,
    /// The keys that may declare new classes, sorted; `None` if anybody may.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub class_makers: Option<Vec<PublicKey>>,
}

impl Policy {
    /// Reads the JSON of a declaration's `asset.data`.
    pub fn parse(text: &[u8]) -> Result<Self, Refusal> {
        Self::read(&json::parse(text, Strictness::Strict).map_err(Refusal::Json)?)
    }

    pub(crate) fn read(data: &Value<'_>) -> Result<Self, Refusal> {
        let data = Field::root(data, "asset.data");
        data.only(&["number", "classes_only", "class_makers"])?;
        let mut class_makers = data.optional("class_makers", |keys| keys.keys(CLASS_KEYS_MAX))?;
        if let Some(keys) = &mut class_makers {
            keys.sort_unstable();
        }
        // The greatest `number` is refused, so that every policy has a next one.
        Ok(Self {
            number: data.required("number")?.integer(1..=u32::MAX - 1)?,
            classes_only: data.required("classes_only")?.boolean()?,
            class_makers,
        })
    }

    /// Its `asset.data`, which is the same in any order of the keys.
    pub fn to_json(&self) -> String {
        let mut sorted = self.clone();
        if let Some(keys) = &mut sorted.class_makers {
            keys.sort_unstable();
        }
        serde_json::to_string(&sorted).expect("all names are texts")
    }

    /// Builds and signs the vote of a member.
    #[doc(hidden)]
    pub fn vote(&self, chain: ChainId, member: &dyn Sign) -> Result<Vec<u8>, BuildError> {
        self.sign(Declares::PolicyVote, chain, member)
    }

    /// Builds and signs the declaration that puts it in force.
    #[doc(hidden)]
    pub fn declaration(&self, chain: ChainId, signer: &dyn Sign) -> Result<Vec<u8>, BuildError> {
        self.sign(Declares::Policy, chain, signer)
    }

    fn sign(&self, kind: Declares, chain: ChainId, key: &dyn Sign) -> Result<Vec<u8>, BuildError> {
        build::statement(&self.to_json(), &Terms::declaring(kind, chain).add_to("null")?, key)
    }
}
