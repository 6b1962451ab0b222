//! `cairn federation init` and `cairn federation join`: a federation on machines, by one small file that
//! goes from member to member. It has public keys and addresses only.

use std::{
    collections::BTreeMap,
    fs,
    io::Write,
    os::unix::fs::{MetadataExt, chown},
    path::{Path, PathBuf},
};

use cairn_base::{
    clock,
    exit::{ExitCode, Failure},
    text,
};
use cairn_keys as keys;
use cairn_keys::member::MemberKey;
use cairn_ledger::{
    genesis::{Genesis, Validator},
    ids::PublicKey,
    limits::VALIDATORS_MAX,
    protocol::Protocol,
};
use clap::Args;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::{
    console::{number, print::Printed},
    dev::genesis,
};

/// Larger than the file of the largest federation.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The port of the mesh, if an address has none.
const PORT_MESH: u16 = 9987;

/// The protocol of a file that names none.
const PROTOCOL_UNNAMED: Protocol = Protocol::V2;

#[derive(Debug, Args)]
pub(crate) struct Init {
    /// Name of the federation
    name: String,
    /// Number of founding members, including you
    #[arg(long, default_value_t = 4, value_parser = number::within(1, VALIDATORS_MAX as u64))]
    members: u64,
    /// Protocol of the chain: those before 5 are for members with earlier versions of Cairn, and in 1 the
    /// validators never change
    #[arg(long, default_value_t = Protocol::DEFAULT.number(), value_parser = genesis::protocol_number())]
    protocol: u16,
    /// The file for the members [default: NAME.federation]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    #[command(flatten)]
    own: Own,
}

#[derive(Debug, Args)]
pub(crate) struct Join {
    /// The founding file; if members have sent back several copies, name all, and they are merged into the
    /// first
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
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

/// The file that goes around.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct FederationFile {
    federation: String,
    /// Distinguishes federations of the same name.
    salt: String,
    /// Number of founding members, including you
    founders: u64,
    /// Absent for protocol 2, as in the files of programs that know no later one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    protocol: Option<u16>,
    members: BTreeMap<String, MemberEntry>,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct MemberEntry {
    address: String,
    consensus_key: PublicKey,
    member_key: PublicKey,
}

pub(super) fn init(arguments: &Init) -> Result<Printed, Failure> {
    let Init { name, members, protocol, out, own } = arguments;
    let path = out.clone().unwrap_or_else(|| format!("{name}.federation").into());
    if path.exists() {
        let path = path.display();
        return Err(Failure::general(format!(
            "{path} exists: to take part, use cairn federation join {path}"
        )));
    }
    let salt = hex::encode(clock::random::<16>());
    let mut file = FederationFile {
        federation: name.clone(),
        salt,
        founders: *members,
        protocol: Some(*protocol).filter(|it| *it != PROTOCOL_UNNAMED.number()),
        members: BTreeMap::new(),
    };
    take_part(&mut file, &path, own)
}

pub(super) fn join(arguments: &Join) -> Result<Printed, Failure> {
    let mut files = arguments.files.iter().map(|path| read(path));
    let mut file = files.next().expect("at least one is required")?;
    for (other, path) in files.zip(&arguments.files[1..]) {
        put_together(&mut file, other?).map_err(|why| named(path, &why))?;
    }
    take_part(&mut file, &arguments.files[0], &arguments.own)
}

fn named(path: &Path, why: &str) -> Failure {
    Failure::general(format!("{}: {why}", path.display()))
}

fn read(path: &Path) -> Result<FederationFile, Failure> {
    let fail = |why: String| named(path, &why);
    let size = fs::metadata(path).map_err(|error| fail(format!("cannot be read: {error}")))?.len();
    if size > FILE_BYTES_MAX {
        return Err(fail(format!("{size} bytes are too many for the file of a federation")));
    }
    let text = text::read(path).map_err(|error| fail(format!("cannot be read: {error}")))?;
    serde_json::from_str(&text)
        .map_err(|error| fail(format!("is not the file of cairn federation init: {error}")))
}

fn put_together(file: &mut FederationFile, other: FederationFile) -> Result<(), String> {
    if (&file.federation, &file.salt, file.protocol)
        != (&other.federation, &other.salt, other.protocol)
    {
        return Err("it is of another federation".to_owned());
    }
    for (name, entry) in other.members {
        let mut others = file.members.iter().filter(|(other, _)| **other != name);
        if let Some((other, _)) = others.find(|(_, it)| it.address == entry.address) {
            return Err(format!("{name} and {other} both have the address {}", entry.address));
        }
        let known = file.members.entry(name.clone()).or_insert_with(|| entry.clone());
        if *known != entry {
            return Err(format!("{name} has other keys or another address in it"));
        }
    }
    let (founders, there) = (file.founders, file.members.len());
    if there as u64 > founders {
        let names: Vec<&str> = file.members.keys().map(String::as_str).collect();
        return Err(format!(
            "together the files have {there} members, and the federation has {founders}: {}. Agree on {founders}; the others can join by an election",
            names.join(", ")
        ));
    }
    Ok(())
}

/// Adds this machine's validator to the file, and configures it once the file is complete.
fn take_part(file: &mut FederationFile, path: &Path, own: &Own) -> Result<Printed, Failure> {
    let home = &own.home;
    let unmade = |error: std::io::Error| {
        Failure::general(format!("{} cannot be made: {error}", home.display()))
    };
    fs::create_dir_all(home.join("data")).map_err(unmade)?;
    let consensus_key = keys::read_or_make(&home.join("data/consensus.key"))?.public();
    let member_key = crate::key::proven(&MemberKey::read_or_make(&home.join("member.key"))?)?;
    let known = file.members.iter().find(|(_, entry)| entry.member_key == member_key);
    let name = match (known.map(|(name, _)| name.clone()), &own.validator) {
        (Some(known), wanted) => {
            correct(file, &known, wanted.as_deref(), own).map_err(|why| named(path, &why))?
        }
        (None, None) => {
            return Err(Failure::new(
                ExitCode::Usage,
                "the file does not have the keys in this directory yet: name your validator with --as NAME --address HOST",
            ));
        }
        (None, Some(name)) => {
            let address = own.address.as_deref().ok_or_else(|| {
                Failure::new(
                    ExitCode::Usage,
                    "--address HOST says where the others reach this machine",
                )
            })?;
            let address = with_port(address).map_err(|why| Failure::new(ExitCode::Usage, why))?;
            let entry = MemberEntry { address, consensus_key, member_key };
            check_unused(file, name, &entry).map_err(|why| named(path, &why))?;
            if file.members.len() as u64 >= file.founders {
                return join_later(file, (name, &entry), home);
            }
            add(file, name, entry).map_err(|why| named(path, &why))?;
            name.clone()
        }
    };
    let text = serde_json::to_string_pretty(file).map_err(Failure::general)? + "\n";
    replace(path, &text)?;
    hand_over(home).map_err(unmade)?;
    let (there, founders) = (file.members.len() as u64, file.founders);
    if there < founders {
        let said = format!(
            "{name} is in {path}, with {there} of {founders} members.\n\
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
    let genesis = founded(file).map_err(|why| named(path, &why))?;
    configure(file, &genesis, (&name, &file.members[&name]), home)?;
    hand_over(home).map_err(unmade)?;
    let config = home.join("cairn.toml").display().to_string();
    let said = format!(
        "The federation is complete. Its chain id, which all members must see alike:\n\n  {}\n\n\
         Start your validator: cairn node --config {config}\n",
        genesis.chain()
    );
    let json =
        json!({ "file": path, "complete": true, "chain_id": genesis.chain(), "config": config });
    Ok(Printed { table: said, json: Some(json.into()) })
}

/// Configures a validator that is no founder. The file stays as it is.
fn join_later(
    file: &FederationFile,
    (name, own): (&str, &MemberEntry),
    home: &Path,
) -> Result<Printed, Failure> {
    let genesis = founded(file).map_err(Failure::general)?;
    let MemberEntry { address, consensus_key, member_key } = own.clone();
    let validator = Validator { name: name.to_owned(), consensus_key, member_key, power: 1 };
    genesis.set().with(vec![validator]).map_err(Failure::general)?;
    configure(file, &genesis, (name, own), home)?;
    hand_over(home).map_err(|error| named(home, &error.to_string()))?;
    let config = home.join("cairn.toml").display().to_string();
    let propose = format!(
        "cairn federation propose add {name} --consensus-key {consensus_key} --member-key {member_key} --address {address} --key member.key"
    );
    let said = format!(
        "The federation is founded already, so {name} joins by an election. Start your validator:\n\n  \
         cairn node --config {config}\n\nThen a member proposes it:\n\n  {propose}\n"
    );
    let json = json!({ "complete": true, "chain_id": genesis.chain(), "config": config, "propose": propose });
    Ok(Printed { table: said, json: Some(json.into()) })
}

/// Changes the name or the address of this machine's validator, while the file is incomplete. Returns the name.
fn correct(
    file: &mut FederationFile,
    known: &str,
    wanted: Option<&str>,
    own: &Own,
) -> Result<String, String> {
    let name = wanted.unwrap_or(known);
    let mut entry = file.members[known].clone();
    if let Some(address) = &own.address {
        entry.address = with_port(address)?;
    }
    if name == known && entry == file.members[known] {
        return Ok(known.to_owned());
    }
    if file.members.len() as u64 == file.founders {
        return Err(format!(
            "{known} is in it with address {}, and all members have the file: begin a new one, or change the address in [peers] of everybody's cairn.toml",
            file.members[known].address
        ));
    }
    file.members.remove(known);
    add(file, name, entry)?;
    Ok(name.to_owned())
}

fn check_unused(file: &FederationFile, name: &str, entry: &MemberEntry) -> Result<(), String> {
    if file.members.contains_key(name) {
        return Err(format!("another member is named {name}: choose another name"));
    }
    if let Some((other, _)) = file.members.iter().find(|(_, it)| it.address == entry.address) {
        return Err(format!("{other} has the address {} too", entry.address));
    }
    Ok(())
}

fn add(file: &mut FederationFile, name: &str, entry: MemberEntry) -> Result<(), String> {
    check_unused(file, name, &entry)?;
    file.members.insert(name.to_owned(), entry);
    // Names and keys are checked now, when they can still be corrected.
    founded(file).map(drop).inspect_err(|_| drop(file.members.remove(name)))
}

/// The genesis of the members in the file. Its validators can change later.
fn founded(file: &FederationFile) -> Result<Genesis, String> {
    let mut salt = [0; 16];
    hex::decode_to_slice(&file.salt, &mut salt).map_err(|_| "the salt is damaged".to_owned())?;
    let validator = |(name, entry): (&String, &MemberEntry)| Validator {
        name: name.clone(),
        consensus_key: entry.consensus_key,
        member_key: entry.member_key,
        power: 1,
    };
    let validators = file.members.iter().map(validator).collect();
    let protocol = file.protocol.unwrap_or(PROTOCOL_UNNAMED.number());
    Genesis::of_protocol(protocol, file.federation.clone(), salt, validators)
        .map_err(|error| error.to_string())
}

/// Writes the genesis and the configuration. What is there already stays.
fn configure(
    file: &FederationFile,
    genesis: &Genesis,
    (name, own): (&str, &MemberEntry),
    home: &Path,
) -> Result<(), Failure> {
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
        return Ok(());
    }
    let port = |address: &str| address.rsplit_once(':').map_or("9987", |(_, port)| port).to_owned();
    let peers: String = (file.members.iter())
        .filter(|(other, _)| *other != name)
        .map(|(other, entry)| format!("{other} = {:?}\n", entry.address))
        .collect();
    let text = format!(
        "# Made by `cairn federation join`. docs/reference/configuration.md explains every field.\n\
         name = \"{name}\"\n\
         data = \"data\"\n\
         genesis = \"genesis.json\"\n\
         member_key = \"member.key\"\n\
         # Members that are not in one data centre need no log:\n\
         # order = \"direct\"\n\n\
         [listen]\n\
         api = \"0.0.0.0:9984\"\n\
         api_events = \"0.0.0.0:9985\"\n\
         admin = \"127.0.0.1:9986\"\n\
         mesh = \"0.0.0.0:{}\"\n\n\
         # The other validators. Connections to them are encrypted, and authenticated by the member keys.\n\
         [peers]\n{peers}",
        port(&own.address)
    );
    replace(&path, &text)
}

/// Gives the files to the owner of the directory, who runs the validator: root may have made them.
fn hand_over(home: &Path) -> std::io::Result<()> {
    let owner = fs::metadata(home)?;
    for name in ["data", "data/consensus.key", "member.key", "genesis.json", "cairn.toml"] {
        let path = home.join(name);
        if fs::metadata(&path).is_ok_and(|file| file.uid() != owner.uid()) {
            chown(&path, Some(owner.uid()), Some(owner.gid()))?;
        }
    }
    Ok(())
}

/// Writes a file whole or not at all.
fn replace(path: &Path, text: &str) -> Result<(), Failure> {
    let mut draft = path.as_os_str().to_owned();
    draft.push(".draft");
    let draft = PathBuf::from(draft);
    let write = || {
        let mut file = fs::File::create(&draft)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(&draft, path)
    };
    write().map_err(|error| named(path, &format!("cannot be written: {error}")))
}

/// A file name as a part of a command.
fn for_shell(name: &str) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "-._/".contains(c);
    if name.chars().all(is_plain) {
        return name.to_owned();
    }
    format!("'{}'", name.replace('\'', r"'\''"))
}

pub(super) fn with_port(address: &str) -> Result<String, String> {
    let address = text::bare(address);
    let (host, port) = match address.rsplit_once(':') {
        Some((host, port))
            if !host.ends_with(':') && (!host.contains(':') || host.starts_with('[')) =>
        {
            (host, port.parse().ok().filter(|port| *port > 0))
        }
        _ => (address, Some(PORT_MESH)),
    };
    let host = if host.contains(':') && !host.starts_with('[') {
        format!("[{host}]")
    } else {
        host.to_owned()
    };
    let is_host = !host.is_empty()
        && !["0.0.0.0", "[::]"].contains(&host.as_str())
        && host.chars().all(|c| c.is_ascii_alphanumeric() || "-._:[]".contains(c));
    match port.filter(|_| is_host) {
        Some(port) => Ok(format!("{host}:{port}")),
        None => Err(format!(
            "{address:?} is no address: use a name such as alice.example, or alice.example:{PORT_MESH}"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_suggested_command_can_be_pasted() {
        for (name, expected) in [
            ("bikes.federation", "bikes.federation"),
            ("My Bikes.federation", "'My Bikes.federation'"),
            ("Bob's", r"'Bob'\''s'"),
        ] {
            assert_eq!(for_shell(name), expected);
        }
    }

    #[test]
    fn an_address_has_a_port() {
        #[rustfmt::skip]
        let table = [
            ("alice.example",      Some("alice.example:9987"), "a name"),
            ("alice.example:7000", Some("alice.example:7000"), "and a port"),
            (" 10.0.0.1 ",         Some("10.0.0.1:9987"),      "pasted"),
            ("2001:db8::1",        Some("[2001:db8::1]:9987"), "IPv6"),
            ("[2001:db8::1]:7000", Some("[2001:db8::1]:7000"), "IPv6 and a port"),
            ("alice.example:0",    None,                       "no port"),
            ("http://alice",       None,                       "a URL"),
            ("",                   None,                       "nothing"),
        ];
        for (address, expected, why) in table {
            assert_eq!(with_port(address).ok().as_deref(), expected, "{why}");
        }
    }
}
