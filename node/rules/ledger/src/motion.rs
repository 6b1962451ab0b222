//! Motions: changes to a class or a link that the members elect, also against the will of the class's administrators or
//! authority, or of the linked ledger. The votes name no version of the class or link, so a new one does not void them.
//!
//! A member votes by a statement with the term `motion`. After the votes of more than two thirds of the power, a
//! declaration with the same term carries the motion out. An elected closing or freeze already keeps the administrators
//! or the linked ledger from making a further version; an elected replacement of the authority does not.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{
    class,
    field::{Field, check_keys},
    ids::{ChainId, OutputReference, PublicKey},
    limits::CONDITION_KEYS_MAX,
    protocol::Protocol,
    refusal::Refusal,
    registry::{self, Registry},
    rules::View,
    signature::Sign,
    terms::{Declares, Subject, Terms, add_members},
    transaction::build::{self, BuildError},
};

/// The term `motion`. `Deserialize` is for displays, and checks less than the rules do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
#[non_exhaustive]
pub enum Motion {
    /// A class gets a last version, without issuers and administrators.
    CloseClass {
        /// The name of the class.
        #[serde(rename = "close_class")]
        name: String,
    },
    /// A link gets a frozen version.
    FreezeLink {
        /// The chain to which it leads.
        #[serde(rename = "freeze_link")]
        chain: ChainId,
        /// One more than the number of motions that have frozen it, so that old votes do not freeze it again.
        number: u32,
    },
    /// A class gets a version in which other keys sign for its authority. From protocol 5 on.
    ReplaceAuthority {
        /// The name of the class.
        #[serde(rename = "replace_authority")]
        name: String,
        /// The new keys, sorted.
        keys: Vec<PublicKey>,
        /// How many of them must sign.
        threshold: usize,
    },
}

impl Motion {
    /// The motion that gives the authority of a class these keys. Their order does not matter.
    pub fn replace_authority(
        name: impl Into<String>,
        mut keys: Vec<PublicKey>,
        threshold: usize,
    ) -> Self {
        keys.sort_unstable();
        keys.dedup();
        Self::ReplaceAuthority { name: name.into(), keys, threshold }
    }

    pub(crate) fn read(field: Field<'_>, rules: Protocol) -> Result<Self, Refusal> {
        if rules.has_living_registers()
            && let Some(name) = field.get("replace_authority")
        {
            field.only(&["replace_authority", "keys", "threshold"])?;
            let keys = field.required("keys")?.keys(CONDITION_KEYS_MAX)?;
            check_keys(&keys)?;
            let threshold = field.required("threshold")?.integer(1..=keys.len())?;
            return Ok(Self::replace_authority(class::read_name(name)?, keys, threshold));
        }
        if let Some(name) = field.get("close_class") {
            field.only(&["close_class"])?;
            return Ok(Self::CloseClass { name: class::read_name(name)? });
        }
        // `close_class` is absent here. It is listed so that the refusal of an unknown member names it too.
        field.only(&["close_class", "freeze_link", "number"])?;
        let chain = field.required("freeze_link")?.hash()?;
        // The greatest number is refused, so that every motion has a next one.
        Ok(Self::FreezeLink { chain, number: field.required("number")?.integer(1..=u32::MAX - 1)? })
    }

    fn to_json(&self) -> String {
        serde_json::to_string(self).expect("all names are texts")
    }

    /// The key of a member's vote in the registry.
    #[doc(hidden)]
    pub fn vote_key(&self, member: &PublicKey) -> OutputReference {
        registry::hashed(&[b"cairn/motion-vote/1", self.to_json().as_bytes(), &member.0])
    }

    /// The key whose value is the declaration that has carried it out.
    #[doc(hidden)]
    pub fn result_key(&self) -> OutputReference {
        registry::hashed(&[b"cairn/motion/1", self.to_json().as_bytes()])
    }

    /// Builds and signs the vote of a member.
    #[doc(hidden)]
    pub fn vote(&self, chain: ChainId, member: &dyn Sign) -> Result<Vec<u8>, BuildError> {
        // The parser demands `about` in a vote: it makes the transaction a statement, which has no shares.
        let about = Some(Subject::Key(member.public()));
        let data = serde_json::json!({ "title": format!("Vote to {self}") }).to_string();
        self.sign(&data, &Terms { chain: Some(chain), about, ..Terms::default() }, member)
    }

    /// Builds and signs the declaration that carries it out. `version` is the JSON of the class or of the link.
    #[doc(hidden)]
    pub fn declaration(
        &self,
        chain: ChainId,
        version: &str,
        member: &dyn Sign,
    ) -> Result<Vec<u8>, BuildError> {
        match self {
            Self::CloseClass { .. } | Self::ReplaceAuthority { .. } => {
                self.sign(version, &Terms::declaring(Declares::Class, chain), member)
            }
            Self::FreezeLink { .. } => {
                let data = format!(r#"{{"link":{version}}}"#);
                self.sign(&data, &Terms::declaring(Declares::Link, chain), member)
            }
        }
    }

    /// Builds and signs a statement that has the term `motion` beside `terms`.
    fn sign(&self, data: &str, terms: &Terms, key: &dyn Sign) -> Result<Vec<u8>, BuildError> {
        let term = format!(r#"{{"motion":{}}}"#, self.to_json());
        build::statement(data, &add_members(&terms.add_to("null")?, &term)?, key)
    }
}

/// Continues the words "a vote to".
impl fmt::Display for Motion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::CloseClass { name } => write!(f, "close the class {name}"),
            Self::FreezeLink { chain, .. } => write!(f, "freeze the link to chain {chain}"),
            Self::ReplaceAuthority { name, .. } => {
                write!(f, "replace the authority of the class {name}")
            }
        }
    }
}

impl Registry<'_> {
    /// How many motions have frozen the link to a chain.
    pub fn freezes(&mut self, view: &View, chain: ChainId) -> u32 {
        self.last_number(view, |number| Motion::FreezeLink { chain, number }.result_key())
    }
}
