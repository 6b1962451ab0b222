//! Brings new addresses into the configuration of a validator that joins again. People edit these files too, so
//! the edits keep all other lines.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use cairn_base::{exit::Failure, text, toml_text::parse_toml};
use cairn_founding::Entries;
use serde::{Deserialize, de::DeserializeOwned};

use super::named;

/// Addresses as host:port, by the names of validators.
type Addresses = BTreeMap<String, String>;

/// A `cairn.toml` and its `addresses.toml`.
pub(super) struct Configuration {
    path: PathBuf,
    settings: Settings,
    addresses_path: PathBuf,
    addresses: Addresses,
}

/// The fields of `cairn.toml` that concern addresses.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Settings {
    name: String,
    listen: Listen,
    peers: Addresses,
    federation: Federation,
}

#[derive(Default, Deserialize)]
struct Listen {
    mesh: Option<String>,
}

#[derive(Default, Deserialize)]
struct Federation {
    members: Option<PathBuf>,
}

impl Configuration {
    pub(super) fn read(home: &Path) -> Result<Self, Failure> {
        let path = home.join("cairn.toml");
        let settings: Settings = read_toml(&path)?;
        let beside = settings.federation.members.as_ref().map(|members| home.join(members));
        let addresses_path = beside.as_ref().unwrap_or(&path).with_file_name("addresses.toml");
        let addresses = read_toml(&addresses_path)?;
        Ok(Self { path, settings, addresses_path, addresses })
    }

    /// Fails if the configuration is that of another validator.
    pub(super) fn check_name(&self, name: &str) -> Result<(), Failure> {
        let configured = &self.settings.name;
        if configured == name {
            return Ok(());
        }
        let why = format!("is that of {configured}: give {name} another --home, or edit `name`");
        Err(named(&self.path, &why))
    }

    /// Adds the addresses that differ from `[peers]`. The validator dials both, so an old file does no harm.
    /// Returns a line for each difference.
    pub(super) fn add_peers(&self, validators: &Entries) -> Result<String, Failure> {
        let path = self.addresses_path.display();
        let mut notes = String::new();
        for (name, entry) in validators {
            let address = &entry.address;
            // Without a line in `[peers]`, a validator is this one, or has its address in the chain.
            if self.settings.peers.get(name).is_none_or(|peer| peer == address) {
                continue;
            }
            match self.addresses.get(name) {
                Some(listed) if listed == address => {}
                Some(listed) => {
                    notes += &format!(
                        "{name} keeps the address {listed} in {path}. If {address} is newer, put it there.\n"
                    );
                }
                None => {
                    self.write_address(name, address)?;
                    notes += &format!("{path} now has the address {address} for {name}.\n");
                }
            }
        }
        Ok(notes)
    }

    /// Returns a line if the validator does not listen on the port of its address in the founding file. The port stays,
    /// because it may be behind a proxy or a NAT.
    pub(super) fn compare_port(&self, address: &str) -> String {
        let name = &self.settings.name;
        let has_moved = self.addresses.get(name).is_some_and(|announced| announced != address);
        match &self.settings.listen.mesh {
            Some(listen) if !has_moved && port(listen) != port(address) => format!(
                "{name} still listens on {listen}, and the file has {address}: see `listen.mesh` in {}.\n",
                self.path.display()
            ),
            _ => String::new(),
        }
    }

    /// Lets the validator announce a new address, and listen on its port. Returns a line for each change.
    pub(super) fn move_validator(
        &self,
        earlier: Option<&str>,
        address: &str,
    ) -> Result<String, Failure> {
        let name = &self.settings.name;
        let earlier = self.addresses.get(name).map(String::as_str).or(earlier);
        let mut notes = String::new();
        if let Some(listen) = &self.settings.listen.mesh
            && let Some((host, listen_port)) = listen.rsplit_once(':')
            && listen_port != port(address)
        {
            // A port that differed before is behind a proxy or a NAT.
            if earlier.map(port) == Some(listen_port) {
                let moved = format!("{host}:{}", port(address));
                let text = read(&self.path)?;
                let edited = text
                    .replace(&format!("\"{listen}\""), &format!("\"{moved}\""))
                    .replace(&format!("'{listen}'"), &format!("'{moved}'"));
                write(&self.path, &edited)?;
                notes += &format!("{name} listens on {moved} from its next start.\n");
            } else {
                notes += &format!("{name} still listens on {listen}: see `listen.mesh`.\n");
            }
        }
        self.write_address(name, address)?;
        let path = self.addresses_path.display();
        Ok(format!("{notes}{name} announces the address {address}, which is in {path}.\n"))
    }

    fn write_address(&self, name: &str, address: &str) -> Result<(), Failure> {
        let mut edited = String::new();
        for line in read(&self.addresses_path)?.lines() {
            let key = line.split('=').next().unwrap_or_default().trim().trim_matches(['"', '\'']);
            if key != name {
                edited += &format!("{line}\n");
            }
        }
        write(&self.addresses_path, &format!("{edited}{name} = {address:?}\n"))
    }
}

pub(super) fn port(address: &str) -> &str {
    address.rsplit_once(':').map_or("9987", |(_, port)| port)
}

/// A missing file is empty.
fn read(path: &Path) -> Result<String, Failure> {
    if !path.exists() {
        return Ok(String::new());
    }
    text::read(path).map_err(|error| named(path, &format!("cannot be read: {error}")))
}

fn read_toml<T: DeserializeOwned>(path: &Path) -> Result<T, Failure> {
    parse_toml(&read(path)?).map_err(|why| named(path, &why))
}

/// Writes in place, which keeps the owner and the permissions.
fn write(path: &Path, text: &str) -> Result<(), Failure> {
    fs::write(path, text).map_err(|error| named(path, &format!("cannot be written: {error}")))
}
