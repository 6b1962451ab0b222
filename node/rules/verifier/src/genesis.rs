//! The genesis: the initial validator set, which determines whose signatures count. Its binary form is called the
//! *record* here. The hash of the record is the chain's id, which all bytes that validators sign contain.

use std::collections::BTreeSet;

use curve25519_dalek::edwards::CompressedEdwardsY;
use sha2::{Digest, Sha256};

use crate::{VerifyError, header::Header, json::Field};

/// Domain tag of the binary record.
const TAG: &[u8] = b"cairn/genesis/1";
/// The versions of the file and of the binary record. Up to protocol 4, the format is the protocol with which the chain
/// begins. A later protocol has format 3, so that released verifiers can read the genesis, and is named in the salt.
/// A verifier need not read the protocol there, because receipts are the same since protocol 3.
const FORMATS: std::ops::RangeInclusive<u16> = 1..=4;
/// Maximum length of a name, in bytes.
const NAME_BYTES_MAX: usize = 63;
/// Maximum number of validators.
const VALIDATORS_MAX: usize = 128;
/// Maximum total voting power. The validators apply the same limit, to keep their sums from overflowing.
const POWER_TOTAL_MAX: u64 = u64::MAX / 4;

/// The genesis that the verifying party trusts.
#[derive(Clone, Debug)]
pub struct Genesis {
    name: String,
    chain_id: [u8; 32],
    validators: Validators,
}

/// Validators, sorted by name.
#[derive(Clone, Debug)]
pub(crate) struct Validators {
    pub(crate) list: Vec<Validator>,
    total_power: u64,
}

/// A validator, as a genesis, a checkpoint or a change names it.
#[derive(Clone, Debug)]
pub(crate) struct Validator {
    pub(crate) name: String,
    pub(crate) consensus_key: [u8; 32],
    pub(crate) member_key: [u8; 32],
    pub(crate) power: u64,
}

impl Validator {
    /// The key with which it signs a header: its member key in a recovery, else its consensus key.
    pub(crate) fn key_for(&self, header: &Header) -> [u8; 32] {
        if header.is_recovery { self.member_key } else { self.consensus_key }
    }
}

impl Validators {
    /// Takes the validators that a header commits to, in their order. The limits of [`read_validators`] are not checked
    /// here, so the total power saturates.
    pub(crate) fn new(list: Vec<Validator>) -> Self {
        let total_power =
            list.iter().fold(0, |sum: u64, validator| sum.saturating_add(validator.power));
        Self { list, total_power }
    }
    /// The total voting power.
    pub(crate) fn total_power(&self) -> u64 {
        self.total_power
    }
    /// The validator with this name, and its index.
    pub(crate) fn find(&self, name: &str) -> Option<(usize, &Validator)> {
        self.list.iter().enumerate().find(|(_, validator)| validator.name == name)
    }
}

impl Genesis {
    /// Reads a genesis file and checks it by the same rules as a validator.
    ///
    /// # Errors
    /// When a field is invalid, or `chain_id` does not match the record.
    pub fn read(text: &[u8]) -> Result<Self, VerifyError> {
        Self::from_field(Field::read("genesis", text)?)
    }
    pub(crate) fn from_field(file: Field) -> Result<Self, VerifyError> {
        let names = ["format", "name", "salt", "chain_id", "validators"];
        let [format, name, salt, chain_id, validators] = file.members(names)?;
        let format_number = format.number::<u16>()?;
        if !FORMATS.contains(&format_number) {
            return Err(format.wrong("must be 1 to 4, the formats that this version reads"));
        }
        let wanted = "must be 1 to 63 bytes without control characters";
        let text = name.text(wanted)?;
        if text.is_empty() || text.len() > NAME_BYTES_MAX || text.chars().any(char::is_control) {
            return Err(name.wrong(wanted));
        }
        let validators = read_validators(validators)?;
        let name = text.to_owned();
        let hash =
            Sha256::digest(encode_record(format_number, &name, &salt.bytes()?, &validators)).into();
        // `chain_id` is optional, for files that are written by hand.
        if let Some(chain_id) = chain_id.optional()
            && chain_id.bytes::<32>()? != hash
        {
            let computed = hex::encode(hash);
            let wanted =
                format!("the record's hash is {computed}: take the file as the founders made it");
            return Err(chain_id.wrong(&wanted));
        }
        Ok(Self { name, chain_id: hash, validators })
    }
    /// The human-readable name of the chain.
    pub fn name(&self) -> &str {
        &self.name
    }
    /// The id of the chain: the hash of the record.
    pub fn chain_id(&self) -> [u8; 32] {
        self.chain_id
    }
    /// The validators with which the chain begins.
    pub(crate) fn validators(&self) -> &Validators {
        &self.validators
    }
}

pub(crate) fn read_validators(list: Field) -> Result<Validators, VerifyError> {
    let wrong_count = list.wrong("must be 1 to 128 validators");
    let list = list.list()?;
    if list.is_empty() || list.len() > VALIDATORS_MAX {
        return Err(wrong_count);
    }
    let mut validators: Vec<Validator> = Vec::new();
    let mut keys = BTreeSet::new();
    let mut total = 0_u64;
    for field in list {
        let names = ["name", "consensus_key", "member_key", "power"];
        let [name_field, consensus, member, power_field] = field.members(names)?;
        let name = read_name(&name_field)?;
        if validators.iter().any(|earlier| earlier.name == name) {
            return Err(name_field.wrong("another validator has this name: names must differ"));
        }
        let consensus_key = read_key(&consensus)?;
        let member_key = read_key(&member)?;
        // Validators with the same key would be one party that counts twice.
        for (field, key) in [(&consensus, consensus_key), (&member, member_key)] {
            if !keys.insert(key) {
                return Err(field.wrong("this key is there already: every key must differ"));
            }
        }
        let power = power_field.number()?;
        total = total.saturating_add(power);
        if power == 0 || total > POWER_TOTAL_MAX {
            return Err(power_field.wrong(&format!(
                "must be at least 1 each, and at most {POWER_TOTAL_MAX} together"
            )));
        }
        validators.push(Validator { name, consensus_key, member_key, power });
    }
    validators.sort_by(|left, right| left.name.cmp(&right.name));
    Ok(Validators { list: validators, total_power: total })
}

/// Reads a DNS label.
fn read_name(field: &Field) -> Result<String, VerifyError> {
    let wanted = "must be 1 to 63 of a-z, 0-9 and '-', beginning and ending with a letter or digit";
    let name = field.text(wanted)?;
    let is_allowed = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-');
    let is_label = (1..=NAME_BYTES_MAX).contains(&name.len())
        && name.bytes().all(is_allowed)
        && !name.starts_with('-')
        && !name.ends_with('-');
    if is_label { Ok(name.to_owned()) } else { Err(field.wrong(wanted)) }
}

/// Reads an ed25519 public key. It must be the canonical encoding of a point that is not of small
/// order, because anyone can make signatures for such a point.
fn read_key(field: &Field) -> Result<[u8; 32], VerifyError> {
    let wanted = "must be a sound ed25519 public key, 32 bytes in base58";
    let text = field.text(wanted)?;
    let mut key = [0; 32];
    let is_base58 = five8::decode_32(text, &mut key).is_ok();
    let is_sound = CompressedEdwardsY(key)
        .decompress()
        .is_some_and(|point| point.compress().0 == key && !point.is_small_order());
    if is_base58 && is_sound { Ok(key) } else { Err(field.wrong(wanted)) }
}

/// The binary record: tag, format, name, salt, number of validators, and each validator, sorted by
/// name.
fn encode_record(
    format_number: u16,
    name: &str,
    salt: &[u8; 16],
    validators: &Validators,
) -> Vec<u8> {
    let length = |length: usize| u32::try_from(length).expect("limits bound names and validators");
    let mut record = TAG.to_vec();
    record.extend(format_number.to_be_bytes());
    record.extend(length(name.len()).to_be_bytes());
    record.extend(name.bytes());
    record.extend(salt);
    record.extend(length(validators.list.len()).to_be_bytes());
    for Validator { name, consensus_key, member_key, power } in &validators.list {
        record.extend(length(name.len()).to_be_bytes());
        record.extend(name.bytes());
        record.extend(consensus_key);
        record.extend(member_key);
        record.extend(power.to_be_bytes());
    }
    record
}
