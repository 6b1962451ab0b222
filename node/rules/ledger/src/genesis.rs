//! The genesis: the initial validator set. The hash of this record is the chain's id.
//!
//! Up to protocol 4, the format of the record is the protocol with which the chain begins. A verifier refuses a
//! format that it does not know, although receipts and certified reads are the same since protocol 3. So the
//! record of a later protocol has format 3, and names the protocol at the beginning of its salt.

use std::sync::Arc;

use sha2::{Digest, Sha256};

use crate::{
    encoding::Writer,
    ids::{ChainId, PublicKey},
    limits::NAME_BYTES_MAX,
    protocol::Protocol,
    validator_set::{self, ValidatorSet},
};

/// Domain tag of the binary record.
const GENESIS_TAG: &[u8] = b"cairn/genesis/1";

/// The formats of the record.
const FORMATS: std::ops::RangeInclusive<u16> = 1..=4;

/// The format of a record whose salt can name the protocol.
const FORMAT_OF_LATER_PROTOCOLS: u16 = 3;

/// Precedes the protocol in a salt. It is no UTF-8, so no salt that somebody made of a text begins with it.
const SALT_TAG: &[u8] = b"cairn\xff";

/// The protocols that this version knows: the formats of headers, and which changes of the
/// validators are possible.
pub const PROTOCOLS: std::ops::RangeInclusive<u16> =
    Protocol::V1.number()..=Protocol::NEWEST.number();

/// A validator, of the genesis or of a later set.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Validator {
    /// A DNS label, unique in the chain.
    pub name: String,
    /// The public key that verifies the validator's proposals and votes. Its private key exists
    /// only on the validator's volume.
    pub consensus_key: PublicKey,
    /// The public key that identifies the member organisation: to other validators (mutual TLS) and
    /// in elections. Its private key is stored apart from the validator's volume.
    pub member_key: PublicKey,
    /// Voting power, at least 1.
    pub power: u64,
}

/// The genesis record. It contains no addresses, because those may change while the chain exists.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Genesis {
    /// The version of the record, which the chain's id covers.
    format: u16,
    /// The protocol with which the chain begins: the one that the salt names, or else `format`.
    protocol: u16,
    name: String,
    salt: [u8; 16],
    set: Arc<ValidatorSet>,
}

/// Why a genesis is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GenesisError {
    /// A field is invalid. The text names the field and valid values.
    #[error("{0}")]
    Invalid(String),
    /// The text is not JSON with the fields of a genesis file.
    #[error("not a genesis file: {0}")]
    Syntax(String),
    /// The file was edited after its creation, or names another chain.
    #[error(
        "chain_id is {written}, but the record's hash is {computed}: take the file as the founders made it"
    )]
    Chain {
        /// The `chain_id` in the file.
        written: ChainId,
        /// The hash of the record that the file contains.
        computed: ChainId,
    },
}

/// The genesis file. `chain_id` is optional, for files that are written by hand.
#[derive(serde::Serialize, serde::Deserialize)]
#[serde(deny_unknown_fields)]
struct GenesisFile {
    format: u16,
    /// Overrides the protocol in the salt, and must equal `format`. Earlier programs overlook the salt, and begin such
    /// a chain with protocol 3. If they have done so, this field makes later programs read the chain in the same way:
    /// see [`Genesis::without_later_protocol`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    protocol: Option<u16>,
    name: String,
    salt: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    chain_id: Option<ChainId>,
    validators: Vec<Validator>,
}

impl Genesis {
    /// Validates the record of a chain of protocol 1, and sorts its validators by name. Names and
    /// keys must be unique, keys sound, and power within the limits.
    pub fn new(
        name: String,
        salt: [u8; 16],
        validators: Vec<Validator>,
    ) -> Result<Self, GenesisError> {
        Self::of_protocol(1, name, salt, validators)
    }
    /// Like [`Self::new`], for a chain that begins with any of [`PROTOCOLS`]. From protocol 5 on, only the second half
    /// of the salt is kept.
    pub fn of_protocol(
        protocol: u16,
        name: String,
        mut salt: [u8; 16],
        validators: Vec<Validator>,
    ) -> Result<Self, GenesisError> {
        if protocol <= *FORMATS.end() {
            return Self::from_record(protocol, name, salt, validators);
        }
        let beginning = [SALT_TAG, &protocol.to_be_bytes()].concat();
        salt[..beginning.len()].copy_from_slice(&beginning);
        Self::from_record(FORMAT_OF_LATER_PROTOCOLS, name, salt, validators)
    }
    fn from_record(
        format: u16,
        name: String,
        salt: [u8; 16],
        validators: Vec<Validator>,
    ) -> Result<Self, GenesisError> {
        if !FORMATS.contains(&format) {
            let first = FORMATS.start();
            let last = FORMATS.end();
            return invalid(format!(
                "format is {format}: this version reads {first} to {last}; run a later one"
            ));
        }
        let protocol = later_protocol(format, &salt).unwrap_or(format);
        if !Protocol::of(protocol).is_supported() {
            return invalid(format!(
                "the chain begins with protocol {protocol}: this version supports up to {}; run a later one",
                Protocol::NEWEST
            ));
        }
        check_name(&name)?;
        let founders = validators.len();
        // The id of the chain is a hash over the sorted validators, so a first set only checks and sorts them.
        let sorted = ValidatorSet::new(ChainId::default(), founders, validators);
        let validators = sorted.map_err(GenesisError::Invalid)?.validators().to_vec();
        let chain = ChainId(Sha256::digest(encode(format, &name, &salt, &validators)).into());
        let set = ValidatorSet::new(chain, founders, validators).map_err(GenesisError::Invalid)?;
        Ok(Self { format, protocol, name, salt, set: Arc::new(set) })
    }
    /// The genesis as an earlier program reads it, which does not look for a protocol in the salt. The file of the
    /// result has that protocol in the field `protocol`. `None` if the salt names no protocol.
    pub fn without_later_protocol(&self) -> Option<Self> {
        (self.protocol != self.format).then(|| Self { protocol: self.format, ..self.clone() })
    }
    /// The protocol with which the chain begins.
    pub fn protocol(&self) -> u16 {
        self.protocol
    }
    /// The rules with which the chain begins.
    pub fn rules(&self) -> Protocol {
        Protocol::of(self.protocol)
    }
    /// The validators with which the chain begins.
    pub fn set(&self) -> &Arc<ValidatorSet> {
        &self.set
    }
    /// The binary record, whose SHA-256 is the chain's id: domain tag, format, name, salt, number
    /// of validators, and for each, sorted by name, its name, consensus key, member key and power.
    pub fn encode(&self) -> Vec<u8> {
        encode(self.format, &self.name, &self.salt, self.validators())
    }
    /// Reads a genesis file. When it contains a `chain_id`, this must match the record.
    pub fn from_json(text: &str) -> Result<Self, GenesisError> {
        let GenesisFile { format, protocol, name, salt, chain_id, validators } =
            serde_json::from_str(text).map_err(|error| GenesisError::Syntax(error.to_string()))?;
        let mut salt_bytes = [0; 16];
        if hex::decode_to_slice(&salt, &mut salt_bytes).is_err() {
            return invalid("salt is not 16 bytes: 32 hexadecimal digits are".to_owned());
        }
        let mut genesis = Self::from_record(format, name, salt_bytes, validators)?;
        match protocol {
            None => {}
            Some(protocol) if protocol == format => genesis.protocol = protocol,
            Some(other) => {
                return invalid(format!("protocol is {other}, and the format {format}: remove it"));
            }
        }
        match chain_id {
            Some(written) if written != genesis.chain() => {
                Err(GenesisError::Chain { written, computed: genesis.chain() })
            }
            _ => Ok(genesis),
        }
    }
    /// The genesis file: indented JSON that ends in a newline.
    pub fn to_json(&self) -> String {
        let ignores_salt =
            later_protocol(self.format, &self.salt).is_some_and(|later| later != self.protocol);
        let file = GenesisFile {
            format: self.format,
            protocol: ignores_salt.then_some(self.protocol),
            name: self.name.clone(),
            salt: hex::encode(self.salt),
            chain_id: Some(self.chain()),
            validators: self.validators().to_vec(),
        };
        serde_json::to_string_pretty(&file).expect("these fields always serialise") + "\n"
    }
    /// The human-readable name of the chain.
    pub fn name(&self) -> &str {
        &self.name
    }
    /// The chain's id: the hash of the record.
    pub fn chain(&self) -> ChainId {
        self.set.chain()
    }
    /// The validators, sorted by name. The position in this list is a validator's index.
    pub fn validators(&self) -> &[Validator] {
        self.set.validators()
    }
    /// The index of the validator with this consensus key.
    pub fn index_of(&self, consensus_key: &PublicKey) -> Option<u16> {
        self.set.index_of(consensus_key)
    }
    /// The total voting power.
    pub fn total_power(&self) -> u64 {
        self.set.total_power()
    }
}

fn invalid<T>(message: String) -> Result<T, GenesisError> {
    Err(GenesisError::Invalid(message))
}

/// The protocol that a salt names.
fn later_protocol(format: u16, salt: &[u8; 16]) -> Option<u16> {
    let protocol = u16::from_be_bytes(*salt.strip_prefix(SALT_TAG)?.first_chunk()?);
    (format == FORMAT_OF_LATER_PROTOCOLS && protocol > *FORMATS.end()).then_some(protocol)
}

/// The name of a chain may contain anything printable.
fn check_name(name: &str) -> Result<(), GenesisError> {
    if name.is_empty() || name.len() > NAME_BYTES_MAX || name.chars().any(char::is_control) {
        return invalid(format!(
            "name {name:?}: 1 to {NAME_BYTES_MAX} bytes without control characters are fine"
        ));
    }
    Ok(())
}

fn encode(format: u16, name: &str, salt: &[u8; 16], validators: &[Validator]) -> Vec<u8> {
    let mut writer = Writer::tagged(GENESIS_TAG);
    writer.u16(format).bytes(name.as_bytes()).raw(salt);
    validator_set::write(&mut writer, validators);
    writer.finish()
}

#[cfg(test)]
pub(crate) mod tests;
