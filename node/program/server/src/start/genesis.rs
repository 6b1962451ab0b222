//! Reads the genesis, and finds this validator in it.

use std::path::Path;

use cairn_base::{
    exit::{ExitCode, Failure},
    files::advise,
    text,
};
use cairn_consensus::ValidatorIndex;
use cairn_keys::member::MemberKey;
use cairn_ledger::genesis::Genesis;

use super::founding;
use crate::config::Config;

/// The genesis of a validator's chain.
///
/// # Errors
/// One sentence, and the exit code for it.
pub fn genesis_of(config: &Config) -> Result<Genesis, Failure> {
    if config.create_keys {
        founding::read_given_or_pinned(config)
    } else {
        read_genesis(&config.genesis)
    }
}

pub(super) fn read_genesis(path: &Path) -> Result<Genesis, Failure> {
    let failed = |why: String| {
        Failure::new(ExitCode::Genesis, format!("the genesis file {}: {why}", path.display()))
    };
    let text = text::read(path).map_err(|error| failed(advise(error).to_string()))?;
    Genesis::from_json(&text).map_err(|error| failed(error.to_string()))
}

/// The index of this validator in the genesis, which must have its name and its member key.
pub(super) fn find_own_index(
    genesis: &Genesis,
    config: &Config,
    member_key: &MemberKey,
) -> Result<ValidatorIndex, Failure> {
    let failed = |why: String| Failure::new(ExitCode::Genesis, why);
    let validators = genesis.validators();
    let Some(validator) = validators.iter().find(|validator| validator.name == config.name) else {
        let names: Vec<_> = validators.iter().map(|validator| validator.name.as_str()).collect();
        let name = &config.name;
        let names = names.join(", ");
        return Err(failed(format!(
            "the genesis names no validator {name}; it names {names}; to join a chain that was upgraded to protocol 2, set `federation.members`"
        )));
    };
    let named = validator.member_key;
    if named != member_key.public() {
        let file = config.member_key.display();
        let own = member_key.public();
        return Err(Failure::new(
            ExitCode::Key,
            format!(
                "{file} holds the key {own}; the genesis names {named} as the member key of {}",
                config.name
            ),
        ));
    }
    Ok(ValidatorIndex::from_member_key(genesis.set(), &named).expect("the genesis names the key"))
}
