//! The validators that vote on a block.

use std::collections::HashSet;

use crate::{
    encoding::{DecodeError, Reader, Writer},
    genesis::Validator,
    ids::{ChainId, PublicKey},
    limits::{NAME_BYTES_MAX, VALIDATORS_MAX, VOTING_POWER_TOTAL_MAX},
    signature::is_sound,
};

/// Domain tag of the binary form.
const TAG: &[u8] = b"cairn/validators/1";

/// Validators of a chain, sorted by name. The position in this order is a validator's index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValidatorSet {
    chain: ChainId,
    founders: usize,
    validators: Vec<Validator>,
}

impl ValidatorSet {
    /// Sorts validators by name. `founders` is the number of validators in the genesis.
    ///
    /// # Errors
    /// A sentence, when there are none or too many, when names or keys are invalid or not unique,
    /// or when power is out of bounds.
    pub(crate) fn new(
        chain: ChainId,
        founders: usize,
        mut validators: Vec<Validator>,
    ) -> Result<Self, String> {
        check(&validators)?;
        validators.sort_by(|left, right| left.name.cmp(&right.name));
        Ok(Self { chain, founders, validators })
    }
    /// Other validators of the same chain.
    ///
    /// # Errors
    /// A sentence, when they are not valid.
    pub fn with(&self, validators: Vec<Validator>) -> Result<Self, String> {
        Self::new(self.chain, self.founders, validators)
    }
    /// The id of the chain.
    pub fn chain(&self) -> ChainId {
        self.chain
    }
    /// The number of validators in the genesis. Blocks of protocol 1 cannot be decoded without it.
    pub fn founders(&self) -> usize {
        self.founders
    }
    /// The validators, sorted by name.
    pub fn validators(&self) -> &[Validator] {
        &self.validators
    }
    /// The index of the validator with this consensus key.
    pub fn index_of(&self, consensus_key: &PublicKey) -> Option<u16> {
        let index = self
            .validators
            .iter()
            .position(|validator| validator.consensus_key == *consensus_key)?;
        u16::try_from(index).ok()
    }
    /// The binary form: domain tag, number of validators, and for each its name, consensus key, member
    /// key and power.
    pub fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::tagged(TAG);
        write(&mut writer, &self.validators);
        writer.finish()
    }
    /// Reads the binary form of another ledger's validators, which count as its founders.
    pub fn read(reader: &mut Reader<'_>, chain: ChainId) -> Result<Self, DecodeError> {
        let is_tagged = reader.raw(TAG.len())? == TAG;
        // A name that is not UTF-8 gets replacement characters here, which `Self::new` refuses.
        let mut validators = Vec::new();
        for _ in 0..reader.count(VALIDATORS_MAX)? {
            validators.push(Validator {
                name: String::from_utf8_lossy(reader.bytes(NAME_BYTES_MAX)?).into_owned(),
                consensus_key: PublicKey(reader.array()?),
                member_key: PublicKey(reader.array()?),
                power: reader.u64()?,
            });
        }
        // `Self::new` sorts the validators, so without this check it would accept other bytes for the same set.
        if !is_tagged || !validators.is_sorted_by_key(|validator| &validator.name) {
            return Err(reader.malformed());
        }
        Self::new(chain, validators.len(), validators).map_err(|_| reader.malformed())
    }
    /// The total voting power.
    pub fn total_power(&self) -> u64 {
        self.validators.iter().map(|validator| validator.power).sum()
    }
}

/// Writes the number of validators, and for each its name, consensus key, member key and power.
pub(crate) fn write(writer: &mut Writer, validators: &[Validator]) {
    writer.u32(u32::try_from(validators.len()).expect("VALIDATORS_MAX fits into 32 bits"));
    for Validator { name, consensus_key, member_key, power } in validators {
        writer.bytes(name.as_bytes()).raw(&consensus_key.0).raw(&member_key.0).u64(*power);
    }
}

/// Checks names, keys and power.
pub(crate) fn check(validators: &[Validator]) -> Result<(), String> {
    if validators.is_empty() || validators.len() > VALIDATORS_MAX {
        let count = validators.len();
        return Err(format!("{count} validators: a chain has 1 to {VALIDATORS_MAX}"));
    }
    let mut names = HashSet::new();
    let mut keys = HashSet::new();
    let mut total = 0_u64;
    for Validator { name, consensus_key, member_key, power } in validators {
        if !is_dns_label(name) {
            return Err(format!(
                "validator name {name:?}: a name has 1 to {NAME_BYTES_MAX} of a-z, 0-9 and '-', and begins and ends with a letter or digit"
            ));
        }
        if !names.insert(name) {
            return Err(format!("two validators are named {name}: names must differ"));
        }
        for (field, key) in [("consensus_key", consensus_key), ("member_key", member_key)] {
            // Anyone can forge signatures for a weak key.
            if !is_sound(key) {
                return Err(format!(
                    "{field} of {name} is no sound ed25519 public key: take one that `cairn` generated"
                ));
            }
            // Validators that share a key are one party, so a quorum would have fewer members than
            // it seems.
            if !keys.insert(key) {
                return Err(format!(
                    "{field} of {name} is in the record already: every key must differ"
                ));
            }
        }
        total = total.saturating_add(*power);
        if *power == 0 || total > VOTING_POWER_TOTAL_MAX {
            return Err(format!(
                "power of {name} is {power}: each has at least 1, and all together at most {VOTING_POWER_TOTAL_MAX}"
            ));
        }
    }
    Ok(())
}

/// Whether this is a DNS label (RFC 1123): validators give their names to pods and certificates.
pub(crate) fn is_dns_label(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    !name.is_empty()
        && name.len() <= NAME_BYTES_MAX
        && name.bytes().all(is_allowed)
        && !name.starts_with('-')
        && !name.ends_with('-')
}
