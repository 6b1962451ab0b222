//! The signer file: TOML with the public key, and the command or socket that signs with the private one.

use std::{
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    time::Duration,
};

use base64::{Engine, engine::general_purpose::STANDARD};
use cairn_api_types::address::parse_key;
use cairn_base::text;
use cairn_ledger::{ids::PublicKey, signature};
use serde::Deserialize;

const FILE_BYTES_MAX: u64 = 64 * 1024;
const ROOT: u32 = 0;

/// Less than the time for which validators wait for each other in a recovery.
const TIMEOUT_SECONDS: u64 = 10;
const TIMEOUT_SECONDS_MAX: u64 = 300;

/// The base64 of an Ed25519 SubjectPublicKeyInfo, up to the key (RFC 8410, 4).
const SPKI_PREFIX: &str = "MCowBQYDK2VwAyEA";

#[derive(Debug)]
pub(crate) struct Settings {
    pub(crate) public_key: PublicKey,
    /// The address for which it signs as a successor.
    pub(crate) address: Option<PublicKey>,
    /// The files of the keys that did so before, the oldest first.
    pub(crate) former_keys: Vec<PathBuf>,
    pub(crate) transport: Transport,
    pub(crate) timeout: Duration,
    /// Another user who owns the file or its directory, and so chooses the command.
    pub(crate) foreign_owner: Option<u32>,
}

#[derive(Debug)]
pub(crate) enum Transport {
    Command { program: PathBuf, arguments: Vec<String>, directory: PathBuf },
    Socket(PathBuf),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Fields {
    public_key: String,
    address: Option<String>,
    #[serde(default)]
    former_keys: Vec<PathBuf>,
    command: Option<Vec<String>>,
    socket: Option<PathBuf>,
    timeout_seconds: Option<u64>,
}

/// `None` if the file is no signer file. The reader of key files then says what is wrong with it.
pub(crate) fn read(path: &Path, user: u32) -> Result<Option<Settings>, String> {
    // A pipe can be read only once.
    let may_be_one = path.metadata().is_ok_and(|it| it.is_file() && it.len() <= FILE_BYTES_MAX);
    let sets_field = |line: &str| {
        let name = line.split_once('=').map(|(name, _)| name.trim());
        matches!(name, Some("public_key" | "command" | "socket"))
    };
    let text = may_be_one.then(|| text::read(path).ok()).flatten();
    let Some(text) = text.filter(|it| it.lines().any(sets_field)) else { return Ok(None) };
    let path = std::path::absolute(path).map_err(|error| error.to_string())?;
    let directory = path.parent().unwrap_or(&path);
    let owner = |it: &Path| it.metadata().map(|it| it.uid()).map_err(|error| error.to_string());
    let owners = [owner(&path)?, owner(directory)?];
    let foreign_owner = owners.into_iter().find(|it| ![ROOT, user].contains(it));
    if path.metadata().is_ok_and(|it| it.mode() & 0o002 != 0) {
        return Err("every user may write this signer file: run chmod o-w on it".to_owned());
    }
    Ok(Some(Settings { foreign_owner, ..parse(&text, directory)? }))
}

/// Relative paths begin at `directory`. No error quotes a value, which may contain a PIN.
pub(crate) fn parse(text: &str, directory: &Path) -> Result<Settings, String> {
    let Fields { public_key, address, former_keys, command, socket, timeout_seconds } =
        toml::from_str(text).map_err(|error| {
            let before = text.bytes().take(error.span().map_or(0, |it| it.start));
            format!(
                r#"line {}: expected public_key = "…", then command = ["…", "…"] or socket = "…", and optionally timeout_seconds"#,
                1 + before.filter(|byte| *byte == b'\n').count()
            )
        })?;
    let transport = match (command.as_deref(), socket) {
        (Some([program, arguments @ ..]), None) => Transport::Command {
            program: if program.contains('/') { directory.join(program) } else { program.into() },
            arguments: arguments.to_vec(),
            directory: directory.to_owned(),
        },
        (None, Some(socket)) => Transport::Socket(directory.join(socket)),
        _ => return Err("it needs either a `command` with a program, or a `socket`".to_owned()),
    };
    let seconds = timeout_seconds.unwrap_or(TIMEOUT_SECONDS);
    if !(1..=TIMEOUT_SECONDS_MAX).contains(&seconds) {
        return Err(format!("`timeout_seconds` must be 1 to {TIMEOUT_SECONDS_MAX}"));
    }
    let public_key = decode_key(&public_key).filter(signature::is_sound);
    let public_key = public_key.ok_or("`public_key` is no Ed25519 key in base58, base64 or PEM")?;
    if !public_key.fits_transactions() {
        return Err(format!("{public_key} is too short for transactions: generate another key"));
    }
    let address = address.map(|text| parse_key(&text)).transpose();
    let address = address.map_err(|error| format!("`address`: {error}"))?;
    if address.is_none() && !former_keys.is_empty() {
        return Err("`former_keys` needs the `address` for which it signs".to_owned());
    }
    Ok(Settings {
        public_key,
        address,
        former_keys: former_keys.iter().map(|file| directory.join(file)).collect(),
        transport,
        timeout: Duration::from_secs(seconds),
        foreign_owner: None,
    })
}

fn decode_key(text: &str) -> Option<PublicKey> {
    let text: String = text.lines().map(str::trim).filter(|it| !it.starts_with("-----")).collect();
    if !text.ends_with('=') {
        return text.parse().ok();
    }
    let bytes = STANDARD.decode(text.strip_prefix(SPKI_PREFIX).unwrap_or(&text)).ok()?;
    Some(PublicKey(bytes.try_into().ok()?))
}
