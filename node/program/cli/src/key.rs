//! `cairn key`: generates, shows and replaces keys.

mod replace;

use std::{
    fs,
    path::{Path, PathBuf},
};

use cairn_api::access;
use cairn_api_types::address::address_of;
use cairn_base::exit::{ExitCode, Failure};
use cairn_keys as keys;
use cairn_keys::{member::MemberKey, seed::Seed};
use cairn_ledger::{ids::PublicKey, signature::SigningKey};
use clap::Subcommand;
use serde_json::json;

use crate::{console::print::Printed, context::Context};

/// A gateway's secret has 64 digits, and may have white space around them.
const SEED_FILE_BYTES_MAX: u64 = 1024;

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Generate a key pair; without --out, both keys are printed and nothing is stored
    New {
        /// File to write, readable only by its owner; an existing file is not overwritten
        #[arg(long, value_name = "FILE")]
        out: Option<PathBuf>,
    },
    /// Show the address, which you give to payers, and the public key
    Show {
        /// Key file or signer file; for a gateway's secret, the command shows only a fingerprint
        file: PathBuf,
        /// Show the private key too
        #[arg(long)]
        private: bool,
    },
    /// Check that the KMS or HSM of a signer file signs with its key; this runs the command in the file
    Check {
        /// Signer file or key file
        file: PathBuf,
    },
    /// Replace a key for good; its address keeps its shares, history and rights
    Replace(replace::Replace),
    /// Show which key signs for an address now
    Signer(replace::Address),
    /// Generate an API key: the key for the client, and the line for the server's file of keys
    Api {
        /// Name of the client: letters, digits, - and _
        #[arg(long)]
        name: String,
    },
}

pub(super) fn run(command: Command, context: &Context) -> Result<Printed, Failure> {
    match command {
        Command::New { out: None } => Ok(printed(&keys::generate())),
        Command::New { out: Some(file) } => {
            let key = keys::generate();
            keys::write_new(&file, &key)?;
            let public = key.public().to_string();
            let address = address_of(&key.public());
            let file = file.display().to_string();
            Ok(Printed::fields(
                &[
                    ("address", address.clone()),
                    ("public key", public.clone()),
                    ("file", file.clone()),
                ],
                json!({ "public_key": public, "address": address, "file": file }),
            ))
        }
        Command::Replace(arguments) => replace::replace(&arguments, context),
        Command::Signer(arguments) => replace::signer(&arguments, context),
        Command::Api { name } => api(&name),
        Command::Show { file, private } => show(&file, private),
        Command::Check { file } => {
            let key = MemberKey::read(&file)?;
            Ok(printed_public(proven(&key)?, key.own_key()))
        }
    }
}

fn show(file: &Path, with_private: bool) -> Result<Printed, Failure> {
    let key = if with_private {
        private(file).map(|key| printed(&key))
    } else {
        MemberKey::read(file).map(|key| printed_public(key.public(), key.own_key()))
    };
    key.or_else(|failure| {
        read_seed(file).map(|seed| printed_seed(&seed, with_private)).ok_or(failure)
    })
}

/// The gateway's secret in a file, if the file is one.
fn read_seed(file: &Path) -> Option<Seed> {
    let metadata = fs::metadata(file).ok()?;
    if !metadata.is_file() || metadata.len() > SEED_FILE_BYTES_MAX {
        return None;
    }
    Seed::parse(&fs::read_to_string(file).ok()?)
}

fn printed_seed(seed: &Seed, with_private: bool) -> Printed {
    let mut fields = vec![("fingerprint", seed.fingerprint())];
    let mut json = json!({ "fingerprint": seed.fingerprint() });
    if with_private {
        fields.push(("private key", seed.private_text()));
        json["private_key"] = seed.private_text().into();
    }
    Printed::fields(&fields, json)
}

/// Reads a key file where a signer file cannot serve.
pub(super) fn private(file: &Path) -> Result<SigningKey, Failure> {
    match MemberKey::read(file)? {
        MemberKey::Local(key) => Ok(key.signing_for(key.public())),
        MemberKey::External(_) => Err(Failure::new(
            ExitCode::Key,
            format!("{} is a signer file and has no private key", file.display()),
        )),
    }
}

/// The public key, once a signer has proved that it has the private one.
pub(super) fn proven(key: &MemberKey) -> Result<PublicKey, Failure> {
    key.signer().map_or(Ok(()), |signer| signer.check())?;
    Ok(key.public())
}

/// Payers are given the address and its public key, also if a successor signs for it.
pub(crate) fn printed_public(key: PublicKey, signer: PublicKey) -> Printed {
    let mut fields = vec![("address", address_of(&key)), ("public key", key.to_string())];
    let mut json = json!({ "public_key": key.to_string(), "address": address_of(&key) });
    if signer != key {
        fields.push(("signer", signer.to_string()));
        json["signer"] = signer.to_string().into();
    }
    Printed::fields(&fields, json)
}

fn api(name: &str) -> Result<Printed, Failure> {
    if !access::is_key_name(name) {
        return Err(Failure::general(format!(
            "{name:?} is not a valid name: it must be 1 to 64 letters, digits, - and _"
        )));
    }
    let access::GeneratedKey { key, line } = access::generate_key(name);
    let json = json!({ "key": key, "line": line });
    Ok(Printed::fields(&[("key", key), ("line for the file of api.keys", line)], json))
}

fn printed(key: &SigningKey) -> Printed {
    let public = key.public().to_string();
    let secret = keys::private_text(key);
    let address = address_of(&key.public());
    let json = json!({ "public_key": public, "address": address, "private_key": secret });
    Printed::fields(&[("address", address), ("public key", public), ("private key", secret)], json)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_api_key_matches_its_line_in_the_file_of_keys() {
        let printed = api("alice").unwrap().json.unwrap();
        let key = printed["key"].as_str().unwrap();
        let line = printed["line"].as_str().unwrap();
        assert!(key.starts_with("cairn_") && line.starts_with("alice = "), "{printed}");
        assert!(!line.contains(key), "the file tells no key");
        for name in ["", "a b", "a\n", "é", &"a".repeat(65)] {
            assert!(api(name).is_err(), "{name}");
        }
    }

    #[test]
    fn the_secret_of_a_gateway_is_shown_only_on_request() {
        let scratch = cairn_testing::Scratch::new("gateway-secret");
        let file = scratch.0.join("gateway.secret");
        let seed = Seed::generate();
        fs::write(&file, seed.private_text() + "\n").unwrap();
        let json = show(&file, true).unwrap().json.unwrap();
        assert_eq!(json["private_key"].as_str(), Some(seed.private_text().as_str()));
        let public = show(&file, false).unwrap();
        assert!(public.table.contains(&seed.fingerprint()));
        assert!(!public.table.contains(&seed.private_text()));
        assert!(!public.json.unwrap().to_string().contains(&seed.private_text()));
    }

    #[test]
    fn the_private_key_is_shown_only_on_request() {
        let key = SigningKey::from_seed([7; 32]);
        let secret = keys::private_text(&key);
        for (printed, shown) in
            [(printed_public(key.public(), key.signer()), false), (printed(&key), true)]
        {
            assert_eq!(printed.table.contains(&secret), shown);
            assert_eq!(printed.json.unwrap().to_string().contains(&secret), shown);
        }
    }
}
