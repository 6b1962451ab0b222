//! `cairn federation init` and `cairn federation join`: a federation on machines, by one small file that
//! goes from member to member. It has public keys and addresses only.

use std::{
    fs,
    os::unix::fs::{MetadataExt, chown},
    path::{Path, PathBuf},
};

use cairn_base::exit::{ExitCode, Failure};
use cairn_founding::{Entry, FoundingFile, for_shell, replace, with_port};
use cairn_keys as keys;
use cairn_keys::member::MemberKey;
use cairn_ledger::{genesis::Genesis, ids::PublicKey, limits::VALIDATORS_MAX, protocol::Protocol};
use clap::Args;
use serde_json::json;

use crate::{
    console::{number, print::Printed},
    dev::genesis,
    first_access, private_files,
};

mod configuration;

use configuration::Configuration;

/// The usual port of the API. The next two are for streams and administration.
const API_PORT: u16 = 9984;

#[derive(Debug, Args)]
pub(crate) struct Init {
    /// Name of the federation
    name: String,
    /// Number of founding members, including you
    #[arg(long, default_value_t = 4, value_parser = number::within(1, VALIDATORS_MAX as u64))]
    members: u64,
    /// The file for the members [default: NAME.federation]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    #[command(flatten)]
    own: Own,
}

#[derive(Debug, Args)]
pub(crate) struct Join {
    /// The founding file; if members have sent back several copies, name all of them, and the command merges them
    /// into the first
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Return to a running chain after you have lost everything except member.key. The founding file may then have
    /// your former consensus key or address, or may not list you at all
    #[arg(long)]
    returns: bool,
    #[command(flatten)]
    own: Own,
}

/// The validator on this machine.
#[derive(Debug, Args)]
struct Own {
    /// Name of your validator; needed the first time
    #[arg(long = "as", value_name = "NAME")]
    validator: Option<String>,
    /// Where the other validators reach this machine; needed the first time
    #[arg(long, value_name = "HOST[:PORT]")]
    address: Option<String>,
    /// Directory of the validator, with its keys
    #[arg(long, value_name = "DIR", default_value = "cairn")]
    home: PathBuf,
}

impl Own {
    fn name(&self) -> Result<&str, Failure> {
        let why = "the file does not have the keys in this directory: name your validator with --as NAME --address HOST";
        self.validator.as_deref().ok_or_else(|| Failure::new(ExitCode::Usage, why))
    }

    fn mesh_address(&self) -> Result<String, Failure> {
        let why = "--address HOST says where the others reach this machine";
        let address = self.address.as_deref().ok_or_else(|| Failure::new(ExitCode::Usage, why))?;
        with_port(address).map_err(|why| Failure::new(ExitCode::Usage, why))
    }
}

pub(super) fn init(arguments: &Init) -> Result<Printed, Failure> {
    let Init { name, members, out, own } = arguments;
    let path = out.clone().unwrap_or_else(|| format!("{name}.federation").into());
    if path.exists() {
        let path = path.display();
        return Err(Failure::general(format!(
            "{path} exists: to take part, use cairn federation join {path}"
        )));
    }
    take_part(&mut FoundingFile::new(name, *members), &path, own, false)
}

pub(super) fn join(arguments: &Join) -> Result<Printed, Failure> {
    let (path, copies) = arguments.files.split_first().expect("at least one is required");
    let mut file = FoundingFile::read_merged(path, copies).map_err(Failure::general)?;
    take_part(&mut file, path, &arguments.own, arguments.returns)
}

fn named(path: &Path, why: &str) -> Failure {
    Failure::general(cairn_founding::named(path, why))
}

fn replaced_key(path: &Path, name: &str, home: &Path) -> Failure {
    Failure::general(format!(
        "{} gives {name} another consensus key than the one in {}. If the chain runs and you have lost your data, add --returns; otherwise somebody has changed the file: tell the other founders, and begin a new one",
        path.display(),
        home.join("data").display()
    ))
}

/// Adds this machine's validator to the file, and configures it once the file is complete.
fn take_part(
    file: &mut FoundingFile,
    path: &Path,
    own: &Own,
    returns: bool,
) -> Result<Printed, Failure> {
    let home = &own.home;
    if returns && !file.is_complete() {
        return Err(named(path, "lacks founders, so it has no chain yet"));
    }
    let key_file = home.join("member.key");
    // A new key would be in the way of the right one.
    if !key_file.exists() {
        if returns {
            return Err(named(&key_file, "is missing: put your saved member key there"));
        }
        refuse_taken_name(file, path, own)?;
    }
    let unmade = |error: std::io::Error| {
        Failure::general(format!("{} cannot be made: {error}", home.display()))
    };
    private_files::make_directory(&home.join("data")).map_err(unmade)?;
    let consensus_key = keys::read_or_make(&home.join("data/consensus.key"))?.public();
    let member_key = crate::key::proven(&MemberKey::read_or_make(&key_file)?)?;
    if returns {
        return come_back(file, path, own, consensus_key, member_key);
    }
    let founder = file.members.iter().find(|(_, entry)| entry.member_key == member_key);
    let mut notes = String::new();
    let name = if let Some(listed) = founder.map(|(name, _)| name.clone()) {
        // With a genesis it has joined before, and `configure` compares the chains.
        let is_founding = file.is_complete() && !home.join("genesis.json").exists();
        // All founders would see the same chain id, so only this one can notice a replaced key.
        if is_founding && file.members[&listed].consensus_key != consensus_key {
            return Err(replaced_key(path, &listed, home));
        }
        let name = correct(file, &listed, own).map_err(|why| named(path, &why))?;
        if name != listed {
            notes = format!("{listed} is now named {name}.\n");
        }
        name
    } else {
        if file.validators().values().all(|entry| entry.member_key != member_key) {
            refuse_taken_name(file, path, own)?;
        }
        let name = own.name()?;
        let entry = Entry { address: own.mesh_address()?, consensus_key, member_key, power: 1 };
        if file.is_complete() {
            let request = file.with_newcomer(name, entry).map_err(|why| named(path, &why))?;
            return join_later(&request, name, home);
        }
        file.enter(name, entry).map_err(|why| named(path, &why))?;
        name.to_owned()
    };
    file.write(path).map_err(Failure::general)?;
    hand_over(home).map_err(unmade)?;
    let there = file.members.len() as u64;
    let founders = file.founders;
    if there < founders {
        let said = format!(
            "{notes}{name} is in {path}, with {there} of {founders} members.\n\
             Send the file to the next member, who runs:\n\n  \
             cairn federation join {file} --as NAME --address HOST\n\n\
             When all are in it, everybody gets the file and runs: cairn federation join {file} --home {home}\n",
            home = for_shell(&home.to_string_lossy()),
            path = path.display(),
            file = for_shell(&path.file_name().unwrap_or_default().to_string_lossy()),
        );
        let json =
            json!({ "file": path, "members": there, "founders": founders, "complete": false });
        return Ok(Printed { table: said, json: Some(json.into()) });
    }
    let genesis = file.genesis().map_err(|why| named(path, &why))?;
    let address = &file.members[&name].address;
    notes += &configure(file, &genesis, &name, address, home)?;
    notes += &Configuration::read(home)?.compare_port(address);
    if !genesis.rules().includes(Protocol::DEFAULT) {
        notes += &format!(
            "The file was begun with protocol {}. Before applications write, each member should run `cairn federation upgrade`.\n",
            genesis.rules()
        );
    }
    hand_over(home).map_err(unmade)?;
    let config = home.join("cairn.toml").display().to_string();
    let said = format!(
        "{notes}The federation is complete. Its chain id, which all members must see alike:\n\n  {}\n\n\
         Start your validator: cairn node --config {config}\n{}",
        genesis.chain(),
        how_to_call(home)
    );
    let json =
        json!({ "file": path, "complete": true, "chain_id": genesis.chain(), "config": config });
    Ok(Printed { table: said, json: Some(json.into()) })
}

/// Fails if `--as` names a validator of the file. The caller has found that its member key is not here.
fn refuse_taken_name(file: &FoundingFile, path: &Path, own: &Own) -> Result<(), Failure> {
    match &own.validator {
        Some(name) if file.validators().contains_key(name) => Err(Failure::general(format!(
            "{} has a member named {name}, whose key is not in {}. If that is you, put your saved member key there; otherwise choose another name",
            path.display(),
            own.home.join("member.key").display()
        ))),
        _ => Ok(()),
    }
}

/// Configures a member of a running chain. A file from before its election lacks it.
fn come_back(
    file: &FoundingFile,
    path: &Path,
    own: &Own,
    consensus_key: PublicKey,
    member_key: PublicKey,
) -> Result<Printed, Failure> {
    let home = &own.home;
    let mut entries = file.validators().iter().chain(&file.members);
    let listed = entries.find(|(_, entry)| entry.member_key == member_key);
    let name = if let Some((name, _)) = listed {
        if own.validator.as_ref().is_some_and(|wanted| wanted != name) {
            return Err(named(&home.join("member.key"), &format!("is the key of {name}")));
        }
        name.as_str()
    } else {
        refuse_taken_name(file, path, own)?;
        own.name()?
    };
    let listed_address = listed.map(|(_, entry)| entry.address.as_str());
    let address = match (listed_address, &own.address) {
        (Some(address), None) => address.to_owned(),
        _ => own.mesh_address()?,
    };
    if listed.is_none() {
        // The name goes into the configuration, so it has to be valid.
        let entry = Entry { address: address.clone(), consensus_key, member_key, power: 1 };
        file.with_newcomer(name, entry).map_err(|why| named(path, &why))?;
    }
    let genesis = file.genesis().map_err(|why| named(path, &why))?;
    let mut notes = configure(file, &genesis, name, &address, home)?;
    let configuration = Configuration::read(home)?;
    if listed_address == Some(address.as_str()) {
        notes += &configuration.compare_port(&address);
    } else {
        notes += &configuration.move_validator(listed_address, &address)?;
    }
    if listed.is_none() {
        notes += &format!(
            "{} lacks {name}, which votes only if the members have elected it with this member key.\n",
            path.display()
        );
    }
    hand_over(home).map_err(|error| named(home, &error.to_string()))?;
    let config = home.join("cairn.toml").display().to_string();
    let said = format!(
        "{notes}{name} returns to the chain\n\n  {}\n\nStart your validator: cairn node --config {config}\n{}",
        genesis.chain(),
        how_to_call(home)
    );
    let json =
        json!({ "file": path, "complete": true, "chain_id": genesis.chain(), "config": config });
    Ok(Printed { table: said, json: Some(json.into()) })
}

/// Configures a validator that is no founder, and saves its request. The founding file stays as it is.
fn join_later(request: &FoundingFile, name: &str, home: &Path) -> Result<Printed, Failure> {
    let genesis = request.genesis().map_err(Failure::general)?;
    let Entry { address, consensus_key, member_key, .. } = &request.validators()[name];
    let mut notes = configure(request, &genesis, name, address, home)?;
    let path = home.join(format!("{name}.request"));
    if let Ok(earlier_request) = FoundingFile::read(&path)
        && let Some(earlier) = earlier_request.validators().get(name)
        && earlier.address != *address
    {
        notes += &Configuration::read(home)?.move_validator(Some(&earlier.address), address)?;
    }
    request.write(&path).map_err(Failure::general)?;
    let fingerprint = request.fingerprint(name).map_err(Failure::general)?;
    hand_over(home).map_err(|error| named(home, &error.to_string()))?;
    let config = home.join("cairn.toml").display().to_string();
    let propose = format!(
        "cairn federation propose add {name} --consensus-key {consensus_key} --member-key {member_key} --address {address} --key member.key"
    );
    let said = format!(
        "{notes}The federation is founded already, so {name} joins by an election. Start your validator:\n\n  \
         cairn node --config {config}\n\nThen a member proposes it:\n\n  {propose}\n\n\
         Members on Kubernetes need the file {}, and compare its fingerprint:\n\n  {fingerprint}\n{}",
        path.display(),
        how_to_call(home)
    );
    let json = json!({
        "complete": true, "chain_id": genesis.chain(), "config": config, "propose": propose,
        "request": path, "fingerprint": fingerprint,
    });
    Ok(Printed { table: said, json: Some(json.into()) })
}

/// Changes the name or the address of this machine's validator, while the file is incomplete. Returns the name.
fn correct(file: &mut FoundingFile, known: &str, own: &Own) -> Result<String, String> {
    let name = own.validator.as_deref().unwrap_or(known);
    let mut entry = file.members[known].clone();
    if let Some(address) = &own.address {
        entry.address = with_port(address)?;
    }
    if name == known && entry == file.members[known] {
        return Ok(known.to_owned());
    }
    if file.is_complete() && name != known {
        return Err(format!(
            "{known} is in it with the keys in {}: give {name} another --home",
            own.home.display()
        ));
    }
    if file.is_complete() {
        return Err(format!(
            "{known} is in it with address {}, and all members have the file: join without --address, and announce the new one in addresses.toml (docs/guides/federation.md). If you have lost your data, add --returns instead",
            file.members[known].address
        ));
    }
    file.enter(name, entry)?;
    Ok(name.to_owned())
}

/// Writes the genesis, and the configuration with its first API key and certificate. An existing configuration stays, and gains the file's addresses of the
/// other validators. Returns a line for each address that differed.
fn configure(
    file: &FoundingFile,
    genesis: &Genesis,
    name: &str,
    address: &str,
    home: &Path,
) -> Result<String, Failure> {
    let path = home.join("genesis.json");
    if !path.exists() {
        genesis::write_new(&path, genesis)?;
    } else if genesis::read(&path)?.chain() != genesis.chain() {
        return Err(named(
            &path,
            "is of another chain. If no validator has run in this directory yet, remove this file and cairn.toml, and join again",
        ));
    }
    let path = home.join("cairn.toml");
    if path.exists() {
        let configuration = Configuration::read(home)?;
        configuration.check_name(name)?;
        return configuration.add_peers(file.validators());
    }
    let peers: String = (file.validators().iter())
        .filter(|(other, _)| *other != name)
        .map(|(other, entry)| format!("{other} = {:?}\n", entry.address))
        .collect();
    let host = first_access::host(address).map_err(Failure::general)?;
    let mesh = configuration::port(address);
    // Validators that reach each other on loopback share this machine, so each takes the ports before its mesh port.
    let (ip, api) = match mesh.parse::<u16>() {
        Ok(mesh @ 4..) if first_access::is_loopback(&host) => ("127.0.0.1", mesh - 3),
        _ => ("0.0.0.0", API_PORT),
    };
    first_access::write_for_node(home, &[host], api)?;
    let text = format!(
        "# Made by `cairn federation join`. docs/reference/configuration.md explains every field.\n\
         name = \"{name}\"\n\
         data = \"data\"\n\
         genesis = \"genesis.json\"\n\
         member_key = \"member.key\"\n\
         # Members that are not in one data centre need no log:\n\
         # order = \"direct\"\n\n\
         [listen]\n\
         api = \"{ip}:{api}\"\n\
         api_events = \"{ip}:{events}\"\n\
         admin = \"127.0.0.1:{admin}\"\n\
         mesh = \"0.0.0.0:{mesh}\"\n\
         {access}\n\
         # The other validators. Connections to them are encrypted, and authenticated by the member keys.\n\
         [peers]\n{peers}",
        events = api + 1,
        admin = api + 2,
        access = first_access::API_SECTION,
    );
    replace(&path, &text).map_err(Failure::general)?;
    Ok(String::new())
}

/// The line that names the profile, if the directory has one.
fn how_to_call(home: &Path) -> String {
    let profile = home.join(first_access::PROFILE_FILE);
    if !profile.exists() {
        return String::new();
    }
    let profile = for_shell(&profile.to_string_lossy());
    format!("Call it with its first API key: cairn status --profile {profile}\n")
}

/// Gives the files to the owner of the directory, who runs the validator: root may have made them.
fn hand_over(home: &Path) -> std::io::Result<()> {
    let owner = fs::metadata(home)?;
    let names = [
        "data",
        "data/consensus.key",
        "member.key",
        "genesis.json",
        "cairn.toml",
        "addresses.toml",
    ];
    for name in names.into_iter().chain(first_access::NODE_FILES) {
        let path = home.join(name);
        if fs::metadata(&path).is_ok_and(|file| file.uid() != owner.uid()) {
            chown(&path, Some(owner.uid()), Some(owner.gid()))?;
        }
    }
    Ok(())
}
