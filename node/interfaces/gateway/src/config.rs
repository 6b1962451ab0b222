//! Reads `gateway.toml` and the secret, and makes both.

use std::{
    collections::BTreeMap,
    fs::{self, OpenOptions},
    io::{self, Write},
    net::{Ipv4Addr, SocketAddr},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

use cairn_api::{
    FileWatcher,
    access::{Hosts, Rights},
    config::{ApiConfig, ApiSection},
};
use cairn_base::{
    exit::{ExitCode, Failure},
    files::{advise, exists, sync_directory_of},
    text,
    toml_text::parse_toml,
};
use cairn_client::keys::MasterSecret;
use serde::{Deserialize, de::IgnoredAny};

use crate::{
    Accounts, LOG_TARGET,
    accounts::later::LaterKeys,
    directory::note_export,
    grants::{Grant, WrittenGrant},
    service::EVENTS_BYTES_MAX,
};

/// The name under which [`init`] writes the configuration.
pub const CONFIG_FILE: &str = "gateway.toml";

/// The name under which [`init`] writes the secret.
pub const SECRET_FILE: &str = "gateway.secret";

const DEFAULT_PORT: u16 = 9980;

/// The keys of a node's `[api]` that a gateway has too.
const API_KEYS: [&str; 10] = [
    "access_log",
    "anonymous",
    "hosts",
    "keys",
    "limits",
    "oidc",
    "plaintext",
    "rates",
    "tls",
    "trusted_proxies",
];

/// The settings of a gateway.
#[derive(Debug)]
pub struct Config {
    /// Its keys.
    pub accounts: Accounts,
    pub(crate) secret_file: PathBuf,
    pub(crate) index_dir: Option<PathBuf>,
    pub(crate) listen: SocketAddr,
    pub(crate) admin: Option<SocketAddr>,
    pub(crate) api: ApiConfig,
    /// `None` without credentials: every request is permitted.
    pub(crate) grants: Option<Vec<Grant>>,
    pub(crate) logs_names: bool,
    /// The file, and its version from before it was read.
    pub(crate) watched: Option<(PathBuf, FileWatcher)>,
    /// Whether it may run without credentials.
    may_be_open: bool,
}

/// Flags, which replace the keys of the same names.
#[derive(Clone, Debug, Default)]
pub struct Overrides {
    /// The file of the secret.
    pub secret_file: Option<PathBuf>,
    /// The fingerprint that the secret must have.
    pub fingerprint: Option<String>,
    /// The address for applications.
    pub listen: Option<SocketAddr>,
    /// The address for probes and metrics.
    pub admin: Option<SocketAddr>,
    /// The directory of the feed's index.
    pub index_dir: Option<PathBuf>,
    /// Whether it may run without credentials although its file does not say so, as in `cairn dev`.
    pub may_be_open: bool,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct ConfigFile {
    secret_file: Option<PathBuf>,
    fingerprint: Option<String>,
    later_secret_files: Vec<PathBuf>,
    listen: Option<SocketAddr>,
    admin: Option<SocketAddr>,
    /// The files that 0.4.0 wrote have `true`.
    keep_names: Option<bool>,
    log_names: bool,
    index_dir: Option<PathBuf>,
    accounts: BTreeMap<String, PathBuf>,
    successors: BTreeMap<String, Vec<PathBuf>>,
    reader_keys: BTreeMap<String, PathBuf>,
    api: ApiSection,
    grants: Vec<WrittenGrant>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ApiKeyNames {
    api: BTreeMap<String, IgnoredAny>,
}

#[derive(Deserialize)]
struct OnlyGrants {
    #[serde(default)]
    grants: Vec<WrittenGrant>,
}

impl Config {
    /// Reads the file, the secret and the key files.
    ///
    /// # Errors
    /// For an invalid setting, and for a secret with another fingerprint.
    pub fn load(file: Option<&Path>, overrides: Overrides) -> Result<Self, Failure> {
        let watched = file.map(|file| (file.to_owned(), FileWatcher::new(vec![file.to_owned()])));
        let written = match file {
            Some(file) => {
                parse(file).map_err(|why| invalid(format!("{}: {why}", file.display())))?
            }
            None => ConfigFile::default(),
        };
        if written.keep_names == Some(false) {
            let why = "keep_names: a gateway always keeps names on the ledger, encrypted: remove this line";
            return Err(invalid(why.to_owned()));
        }
        let base = file.and_then(Path::parent).unwrap_or(Path::new(""));
        let mut api =
            written.api.with_default_body_bytes(EVENTS_BYTES_MAX).checked(base).map_err(invalid)?;
        let has_class_scopes =
            api.access.oidc.as_ref().is_some_and(|oidc| !oidc.rules.classes.is_empty());
        if has_class_scopes || !api.access.public_classes.is_empty() {
            let why = "api.public_classes and api.oidc.classes: only a node grants reading by class: set them there";
            return Err(invalid(why.to_owned()));
        }
        let default = SocketAddr::from((Ipv4Addr::LOCALHOST, DEFAULT_PORT));
        let listen = overrides.listen.or(written.listen).unwrap_or(default);
        let grants = written.grants.into_iter().map(WrittenGrant::checked);
        let grants = grants.collect::<Result<Vec<_>, _>>().map_err(invalid)?;
        let has_credentials = api.access.has_credentials();
        if !has_credentials && !grants.is_empty() {
            return Err(invalid("grants limit nobody without api.keys or api.oidc".to_owned()));
        }
        let secret_file = overrides.secret_file.or(written.secret_file.map(|it| base.join(it)));
        let secret_file = secret_file.ok_or_else(|| {
            invalid(
                "no secret is given: run `cairn gateway init`, and then add --config gateway.toml"
                    .to_owned(),
            )
        })?;
        let secret = read_secret(&secret_file)?;
        check_fingerprint(&secret, &secret_file, overrides.fingerprint.or(written.fingerprint))?;
        let in_base = |files: BTreeMap<String, PathBuf>| {
            files.into_iter().map(|(name, path)| (name, base.join(path))).collect()
        };
        let later = later_keys(base, &secret, &written.later_secret_files, written.successors)?;
        let accounts =
            Accounts::open(secret, later, in_base(written.accounts), in_base(written.reader_keys))?;
        let admin = overrides.admin.or(written.admin);
        let grants = has_credentials.then_some(grants);
        let may_be_open = overrides.may_be_open || !api.access.anonymous_is_local;
        // Unlike a node, a gateway signs, so no setting opens it to other machines.
        api.access.anonymous_is_local = !has_credentials;
        let logs_names = written.log_names;
        let index_dir = overrides.index_dir.or(written.index_dir.map(|it| base.join(it)));
        Ok(Self {
            accounts,
            secret_file,
            index_dir,
            listen,
            admin,
            api,
            grants,
            logs_names,
            watched,
            may_be_open,
        })
    }

    /// The file beside the secret that lists the exported accounts.
    pub fn exports_file(&self) -> PathBuf {
        self.beside_secret(".exported")
    }

    /// Adds an account to that file, so that no sum silently lacks it.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn note_export(&self, name: &str) -> io::Result<()> {
        note_export(&self.accounts, name, &self.exports_file(), &self.secret_file)
    }

    pub(crate) fn beside_secret(&self, ending: &str) -> PathBuf {
        let mut path = self.secret_file.clone().into_os_string();
        path.push(ending);
        path.into()
    }

    /// Refuses settings with which a stranger could pay. Only a start checks this, so that keys can be exported.
    pub(crate) fn check_access(&self) -> Result<(), Failure> {
        const REMEDY: &str = "make a key with `cairn key api --name NAME`, and set api.keys or api.oidc \
                              with [[grants]] (docs/guides/gateway.md)";
        let Self { api, listen, .. } = self;
        let access = &api.access;
        if access.has_credentials() {
            if access.anonymous != Rights::NONE {
                return Err(invalid(
                    "api.anonymous: with credentials, only grants permit a request: remove it"
                        .to_owned(),
                ));
            }
            return api.check_listener("listen", *listen).map_err(invalid);
        }
        if !listen.ip().to_canonical().is_loopback() {
            return Err(invalid(format!(
                "anybody who reaches {listen} could pay from every account: {REMEDY}, or listen on 127.0.0.1"
            )));
        }
        if access.hosts != Hosts::Only(Vec::new()) || !access.proxies.is_empty() {
            return Err(invalid(format!(
                "api.hosts or api.trusted_proxies is set for a proxy, through which anybody could pay from every account: {REMEDY}"
            )));
        }
        if !self.may_be_open {
            return Err(invalid(format!(
                "every program on this machine could pay from every account: {REMEDY}, or allow that with \
                 anonymous = [\"read\", \"write\"] under [api]"
            )));
        }
        Ok(())
    }
}

/// Writes a secret and a configuration with its fingerprint into a directory, unless that has a configuration. Returns the
/// path of the configuration. `access` makes the files for its credentials, and returns its last lines.
///
/// # Errors
/// When a file cannot be written.
pub fn init(
    directory: &Path,
    access: impl FnOnce() -> Result<String, Failure>,
) -> Result<PathBuf, Failure> {
    let config_file = directory.join(CONFIG_FILE);
    let secret_file = directory.join(SECRET_FILE);
    let unwritten = |error: io::Error| {
        let code = ExitCode::Key.or_full(&error);
        Failure::new(code, format!("cannot write in {}: {}", directory.display(), advise(error)))
    };
    // A new secret beside an existing configuration would hide that the old one is lost.
    if exists(&config_file).map_err(unwritten)? {
        return Ok(config_file);
    }
    cairn_keys::make_directory(directory).map_err(unwritten)?;
    if !exists(&secret_file).map_err(unwritten)? {
        let text = MasterSecret::generate().private_text() + "\n";
        write_new(&secret_file, &text, 0o600).map_err(unwritten)?;
    }
    let fingerprint = read_secret(&secret_file)?.fingerprint();
    let access = access()?;
    let text =
        format!("secret_file = \"{SECRET_FILE}\"\nfingerprint = \"{fingerprint}\"\n{access}");
    write_new(&config_file, &text, 0o644).map_err(unwritten)?;
    Ok(config_file)
}

/// Writes and syncs a file that does not exist yet, with these permissions.
///
/// # Errors
/// When it exists or cannot be written.
pub fn write_new(path: &Path, text: &str, mode: u32) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(mode).open(path)?;
    if let Err(error) = file.write_all(text.as_bytes()).and_then(|()| file.sync_all()) {
        return fs::remove_file(path).and(Err(error));
    }
    sync_directory_of(path)
}

/// Reads the file again, for its later secrets and successors.
pub(crate) fn later_keys_in(file: &Path, first: &MasterSecret) -> Result<LaterKeys, Failure> {
    let written = parse(file).map_err(invalid)?;
    let base = file.parent().unwrap_or(Path::new(""));
    later_keys(base, first, &written.later_secret_files, written.successors)
}

/// Reads the file again, for its grants; `None` if it cannot be read. The valid grants of an invalid file count, so that a
/// mistake neither locks out all callers nor keeps a revoked grant.
pub(crate) fn valid_grants_in(file: &Path) -> Option<Vec<Grant>> {
    const HEADER: &str = "[[grants]]";
    let text = text::read(file).ok()?;
    let read = |text: &str| -> Result<Vec<Grant>, String> {
        parse_toml::<OnlyGrants>(text)?.grants.into_iter().map(WrittenGrant::checked).collect()
    };
    read(&text).ok().or_else(|| {
        let mut tables = vec![String::new()];
        for (before, line) in text.split_inclusive('\n').enumerate() {
            // With the empty lines, an error names the line of the file.
            tables.extend(line.trim_start().starts_with('[').then(|| "\n".repeat(before)));
            tables.last_mut()?.push_str(line);
        }
        let mut grants = Vec::new();
        for table in tables.iter().filter(|table| table.trim_start().starts_with(HEADER)) {
            match read(table) {
                Ok(valid) => grants.extend(valid),
                Err(why) => tracing::warn!(target: LOG_TARGET, why, "an invalid grant is ignored"),
            }
        }
        Some(grants)
    })
}

fn later_keys(
    base: &Path,
    first: &MasterSecret,
    secret_files: &[PathBuf],
    mut successors: BTreeMap<String, Vec<PathBuf>>,
) -> Result<LaterKeys, Failure> {
    let mut secrets: Vec<MasterSecret> = Vec::new();
    for file in secret_files {
        let secret = read_secret(&base.join(file))?;
        if secrets.iter().chain([first]).any(|other| other.fingerprint() == secret.fingerprint()) {
            return Err(invalid(format!(
                "later_secret_files: {} has one of the earlier secrets",
                file.display()
            )));
        }
        secrets.push(secret);
    }
    successors.values_mut().flatten().for_each(|path| *path = base.join(&*path));
    LaterKeys::open(secrets, successors)
}

fn parse(file: &Path) -> Result<ConfigFile, String> {
    let text = text::read(file).map_err(|error| advise(error).to_string())?;
    let ApiKeyNames { api } = parse_toml(&text)?;
    match api.keys().find(|name| !API_KEYS.contains(&name.as_str())) {
        Some(name) => Err(format!("api.{name}: a gateway has only {}", API_KEYS.join(", "))),
        None => parse_toml(&text),
    }
}

fn read_secret(file: &Path) -> Result<MasterSecret, Failure> {
    let fail = |why: String| {
        Failure::new(ExitCode::Key, format!("cannot read the secret in {}: {why}", file.display()))
    };
    let text = text::read(file).map_err(|error| fail(advise(error).to_string()))?;
    MasterSecret::parse(&text).ok_or_else(|| fail("it must be 64 hexadecimal digits".to_owned()))
}

/// With another secret, every name would silently be another, empty account.
fn check_fingerprint(
    secret: &MasterSecret,
    file: &Path,
    expected: Option<String>,
) -> Result<(), Failure> {
    let found = secret.fingerprint();
    let file = file.display();
    match expected {
        Some(expected) if expected.trim().eq_ignore_ascii_case(&found) => Ok(()),
        Some(_) => Err(Failure::new(
            ExitCode::Key,
            format!(
                "{file} has another secret than the fingerprint says, so every name would be another account, \
                 without its shares: restore the secret. A new secret belongs in later_secret_files"
            ),
        )),
        None => Err(invalid(format!(
            "no fingerprint is given, by which a replaced secret is noticed: if {file} is the right one, set \
             fingerprint = \"{found}\" or --fingerprint"
        ))),
    }
}

fn invalid(why: String) -> Failure {
    Failure::new(ExitCode::Config, why)
}
