//! The profile, a file with default settings, and `cairn profile`.
//!
//! Flags override `CAIRN_*` variables, which override the profile, which overrides the defaults.

mod api_keys;
mod shards;

use std::{
    collections::BTreeMap,
    fmt, fs,
    io::Write,
    net::SocketAddr,
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    str::FromStr,
};

use cairn_api_types::address::parse_key;
use cairn_base::{
    exit::{ExitCode, Failure},
    text::{self, bare},
    toml_text::parse_toml,
};
use cairn_client::api_keys::{ApiKeys, split_key};
use cairn_keys::member::MemberKey;
use cairn_ledger::ids::PublicKey;
use clap::{Args, Subcommand};
use serde::Deserialize;
use serde_json::json;

pub(crate) use self::api_keys::{KeyFlags, parse_keys};
use super::Context;
use crate::console::{Output, print::Printed};

/// The first validator of `cairn dev`.
pub(crate) const DEFAULT_URL: &str = "http://127.0.0.1:9984";

/// Largest profile, in bytes.
const PROFILE_BYTES_MAX: u64 = 64 << 10;

/// Most URLs that are tried in turn.
const URLS_MAX: usize = 32;

/// `cairn profile`.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Show the settings in effect, from flags, environment, profile and defaults
    Show(ProfileFlags),
    /// Write a profile with the given flags; an existing one is not overwritten
    Init(ProfileFlags),
}

/// The flags that a profile can replace.
#[derive(Debug, Args)]
pub(crate) struct ProfileFlags {
    #[command(flatten)]
    signer: Signer,
    #[command(flatten)]
    connection: Connection,
}

/// A text that `Debug` does not show.
#[derive(Clone, PartialEq, Eq, Deserialize)]
pub(crate) struct Secret(pub String);

impl FromStr for Secret {
    type Err = std::convert::Infallible;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Ok(Self(bare(text).to_owned()))
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(…)")
    }
}

/// How to reach validators.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Connection")]
pub(crate) struct Connection {
    /// URL of a validator's API; with several, the next is tried when one does not respond
    /// [default: http://127.0.0.1:9984]
    #[arg(long, env = "CAIRN_URL", value_name = "URL", value_delimiter = ',')]
    url: Vec<String>,
    /// File that lists the shards, in place of --url
    #[arg(long, env = "CAIRN_SHARDS", value_name = "FILE")]
    shards: Option<String>,
    /// Use only this shard of the list [default: the command finds the shard]
    #[arg(long, env = "CAIRN_SHARD", value_name = "NAME")]
    shard: Option<String>,
    /// Accept answers that may be out of date, from a validator that cannot reach a quorum, as in an outage
    #[arg(long)]
    pub stale: bool,
    /// The certificates to trust instead of the public authorities: one PEM file, which may hold several
    #[arg(long, env = "CAIRN_CA", value_name = "FILE")]
    ca: Option<PathBuf>,
    #[command(flatten)]
    keys: KeyFlags,
}

/// The keys that sign.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct Signer {
    /// File with the private key that signs; repeat it if an output has several owners
    #[arg(long, env = "CAIRN_KEY", value_name = "FILE", value_delimiter = ',')]
    key: Vec<PathBuf>,
}

/// A list, or its only element.
#[derive(Deserialize)]
#[serde(untagged)]
enum OneOrMany {
    One(String),
    Many(Vec<String>),
}

impl Default for OneOrMany {
    fn default() -> Self {
        Self::Many(Vec::new())
    }
}

/// The format of the file.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct ProfileFile {
    #[serde(default)]
    urls: OneOrMany,
    shards: Option<PathBuf>,
    key: Option<PathBuf>,
    api_key: Option<Secret>,
    #[serde(default)]
    plaintext: bool,
    ca: Option<PathBuf>,
    output: Option<String>,
    #[serde(default)]
    names: BTreeMap<String, String>,
}

/// The settings of a profile; empty if there is no file.
#[derive(Debug, Default)]
pub(crate) struct Profile {
    /// The path of the file that was read.
    path: Option<PathBuf>,
    urls: Vec<String>,
    shards: Option<PathBuf>,
    key: Option<PathBuf>,
    api_key: Option<Secret>,
    plaintext: bool,
    ca: Option<PathBuf>,
    output: Option<Output>,
    /// Names for public keys.
    pub names: BTreeMap<String, PublicKey>,
}

/// Settings of a connection after all sources were applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Settings {
    /// At least one, without a trailing slash.
    pub urls: Vec<String>,
    /// The file of a private CA.
    pub ca: Option<PathBuf>,
    /// The API keys or tokens, also those for other URLs.
    pub api_key: Option<ApiKeys>,
}

impl Profile {
    /// Reads the named profile, or the default one if it exists.
    pub(crate) fn load(named: Option<&Path>) -> Result<Self, Failure> {
        let usual = default_path().filter(|path| path.exists()).or_else(package_profile);
        let Some(path) = named.or(usual.as_deref()) else { return Ok(Self::default()) };
        let fail =
            |why: String| Failure::new(ExitCode::Config, format!("{}: {why}", path.display()));
        let unreadable = |error: std::io::Error| {
            fail(format!("cannot be read: {error}; cairn profile init makes a profile"))
        };
        let size = fs::metadata(path).map_err(unreadable)?.len();
        if size > PROFILE_BYTES_MAX {
            return Err(fail(format!("{size} bytes are too many for a profile")));
        }
        let text = text::read(path).map_err(unreadable)?;
        Self::parse(&text, path).map_err(fail)
    }

    fn parse(text: &str, path: &Path) -> Result<Self, String> {
        let written: ProfileFile = parse_toml(text)?;
        let ProfileFile { urls, shards, key, api_key, plaintext, ca, output, names } = written;
        let output = match output.as_deref() {
            None => None,
            Some(word) => Some(
                <Output as clap::ValueEnum>::from_str(bare(word), true)
                    .map_err(|_| format!("output: {word:?} must be \"table\" or \"json\""))?,
            ),
        };
        let urls = match urls {
            OneOrMany::One(url) => vec![url],
            OneOrMany::Many(urls) => urls,
        };
        let urls = checked(urls).map_err(|why| format!("urls: {why}"))?;
        let key_of = |(name, key): (String, String)| match parse_key(bare(&key)) {
            Ok(key) => Ok((bare(&name).to_owned(), key)),
            Err(error) => Err(format!("names.{name}: {error}")),
        };
        let names = names.into_iter().map(key_of).collect::<Result<_, String>>()?;
        let base = path.parent().unwrap_or(Path::new(""));
        let file = |written: PathBuf| base.join(written);
        Ok(Self {
            path: Some(path.to_owned()),
            urls,
            shards: shards.map(file),
            key: key.map(file),
            api_key,
            plaintext,
            ca: ca.map(file),
            output,
            names,
        })
    }

    /// The output format of the profile.
    pub(crate) fn output(&self) -> Option<Output> {
        self.output
    }

    /// Combines flags and environment, the profile and the defaults, as if there were no shards.
    pub(crate) fn plain_settings(&self, connection: &Connection) -> Result<Settings, Failure> {
        let given = connection.url.iter().filter(|url| !url.is_empty()).cloned().collect();
        let given =
            checked(given).map_err(|why| Failure::new(ExitCode::Usage, format!("--url: {why}")))?;
        let mut urls = match (given.is_empty(), self.urls.is_empty()) {
            (false, _) => given,
            (true, false) => self.urls.clone(),
            (true, true) => vec![DEFAULT_URL.to_owned()],
        };
        let used = self.shard_urls(connection)?.unwrap_or_else(|| urls.clone());
        let keys = self.api_keys(&connection.keys, &used)?;
        // Messages name the URLs.
        urls.iter_mut().for_each(|url| url.truncate(split_key(url).0.len()));
        Ok(Settings { urls, ca: self.ca(connection.ca.as_deref()), api_key: Some(keys) })
    }

    /// The CA file of the flag, else that of the profile.
    pub(crate) fn ca(&self, named: Option<&Path>) -> Option<PathBuf> {
        let named = named.filter(|path| !path.as_os_str().is_empty());
        named.map(Path::to_owned).or_else(|| self.ca.clone())
    }

    /// The one key with which a member signs.
    pub(crate) fn member_key(&self, signer: &Signer) -> Result<MemberKey, Failure> {
        match &self.keys(signer)?[..] {
            [file] => MemberKey::read(file),
            _ => Err(Failure::general("one member signs at a time: give one --key")),
        }
    }

    /// The key files of the flag, else that of the profile.
    pub(crate) fn keys(&self, signer: &Signer) -> Result<Vec<PathBuf>, Failure> {
        let given: Vec<PathBuf> =
            signer.key.iter().filter(|path| !path.as_os_str().is_empty()).cloned().collect();
        if !given.is_empty() {
            return Ok(given);
        }
        match &self.key {
            Some(file) => Ok(vec![file.clone()]),
            None => Err(Failure::new(
                ExitCode::Usage,
                "no signing key is given: use --key FILE, CAIRN_KEY or `key` in the profile; \
                 cairn key new --out FILE creates one",
            )),
        }
    }
}

/// The default path: `profile.toml` in the directory of the XDG base directory specification.
fn default_path() -> Option<PathBuf> {
    let absolute =
        |name: &str| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let directory = absolute("XDG_CONFIG_HOME")
        .or_else(|| absolute("HOME").map(|home| home.join(".config")))?;
    Some(directory.join("cairn/profile.toml"))
}

/// The profile of the validator that the Debian package runs, if this user may read it.
fn package_profile() -> Option<PathBuf> {
    let path = Path::new("/var/lib/cairn").join(crate::first_access::PROFILE_FILE);
    fs::File::open(&path).is_ok().then_some(path)
}

/// The URL of a BigchainDB node, with or without the path of its API.
pub(crate) fn source_url(url: &str) -> Result<String, String> {
    let url = checked_url(url)?;
    Ok(url.strip_suffix("/api/v1").map_or(url.clone(), str::to_owned))
}

/// Removes trailing slashes. An invalid URL is an error with an example.
fn checked(urls: Vec<String>) -> Result<Vec<String>, String> {
    if urls.len() > URLS_MAX {
        return Err(format!("{} are too many: at most {URLS_MAX} are allowed", urls.len()));
    }
    urls.into_iter().map(|url| checked_url(&url)).collect()
}

/// Adds `http://` to an address of this or a near machine, and writes the scheme in lower case.
fn with_scheme(url: &str) -> String {
    match url.split_once("://") {
        Some((scheme, rest)) => format!("{}://{rest}", scheme.to_lowercase()),
        None if url.starts_with("localhost:") || url.parse::<SocketAddr>().is_ok() => {
            format!("http://{url}")
        }
        None => url.to_owned(),
    }
}

/// A URL as people write it, in the form that the client takes.
pub(crate) fn checked_url(url: &str) -> Result<String, String> {
    let url = &with_scheme(bare(url).trim_end_matches('/'));
    let host = url.strip_prefix("http://").or_else(|| url.strip_prefix("https://"));
    let odd = |c: char| c.is_whitespace() || c.is_control() || "?#@\"<>\\".contains(c);
    match host {
        Some(host) if !host.is_empty() && !host.starts_with('/') && !host.contains(odd) => {
            Ok(url.to_owned())
        }
        _ => {
            let shown: String = split_key(url).0.chars().take(80).collect();
            Err(format!("{shown:?} is not supported: use a URL such as {DEFAULT_URL}"))
        }
    }
}

/// Runs `cairn profile`.
pub(crate) fn run(command: &Command, context: &Context) -> Result<Printed, Failure> {
    match command {
        Command::Show(ProfileFlags { connection, signer }) => show(context, connection, signer),
        Command::Init(ProfileFlags { connection, signer }) => init(context, connection, signer),
    }
}

fn show(context: &Context, connection: &Connection, signer: &Signer) -> Result<Printed, Failure> {
    let profile = &context.profile;
    let Settings { ca, api_key, .. } = profile.plain_settings(connection)?;
    let api_key = api_key.filter(|keys| !keys.is_empty());
    let urls = urls_of(profile, connection)?;
    let shards = profile.shards_file(connection)?;
    let keys = profile.keys(signer).unwrap_or_default();
    let output = context.output.word();
    let path = |path: &Path| path.display().to_string();
    let or_none = |text: Option<String>| text.unwrap_or_else(|| "none".to_owned());
    let keys: Vec<String> = keys.iter().map(|key| path(key)).collect();
    let fields = [
        ("profile", or_none(profile.path.as_deref().map(path))),
        ("urls", urls.join(", ")),
        ("key", or_none((!keys.is_empty()).then(|| keys.join(", ")))),
        ("api key", if api_key.is_some() { "set" } else { "none" }.to_owned()),
        ("ca", ca.as_deref().map_or_else(|| "the public ones".to_owned(), path)),
        ("output", output.to_owned()),
    ];
    let names = profile.names.iter().map(|(name, key)| (name.as_str(), key.to_string()));
    let fields: Vec<_> = fields
        .into_iter()
        .chain(shards.as_deref().map(|file| ("shards", path(file))))
        .chain(names.clone())
        .collect();
    let json = json!({
        "profile": profile.path, "urls": urls, "keys": keys, "api_key": api_key.is_some(),
        "ca": ca, "shards": shards, "output": output, "names": names.collect::<BTreeMap<_, _>>(),
    });
    Ok(Printed::fields(&fields, json))
}

fn init(context: &Context, connection: &Connection, signer: &Signer) -> Result<Printed, Failure> {
    // Writes the settings that apply, including those of an existing profile.
    let urls = urls_of(&context.profile, connection)?;
    let shards = context.profile.shards_file(connection)?;
    let settings = Settings { urls, ..context.profile.plain_settings(connection)? };
    let path = context.profile_flag.clone().or_else(default_path).ok_or_else(|| {
        Failure::new(ExitCode::Config, "there is no home directory; --profile FILE names a file")
    })?;
    let key = context.profile.keys(signer).ok().and_then(|keys| keys.into_iter().next());
    if let Some(key) = &key {
        MemberKey::read(key)?;
    }
    let text = written_text(&settings, shards.as_deref(), key.as_deref(), context.output)?;
    let fail = |error: std::io::Error| match error.kind() {
        std::io::ErrorKind::AlreadyExists => Failure::new(
            ExitCode::Config,
            format!("{} exists and is not overwritten: edit it", path.display()),
        ),
        _ => Failure::new(ExitCode::Config, format!("cannot write {}: {error}", path.display())),
    };
    let write = || {
        if let Some(directory) = path.parent().filter(|path| !path.as_os_str().is_empty()) {
            fs::create_dir_all(directory)?;
        }
        // The profile may contain an API key.
        let options = fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path);
        options?.write_all(text.as_bytes())
    };
    write().map_err(fail)?;
    let json = json!({ "profile": path, "urls": settings.urls });
    let fields = [("profile", path.display().to_string()), ("urls", settings.urls.join(", "))];
    Ok(Printed::fields(&fields, json))
}

fn urls_of(profile: &Profile, connection: &Connection) -> Result<Vec<String>, Failure> {
    Ok(profile.settings_by_shard(connection)?.into_iter().flat_map(|(_, it)| it.urls).collect())
}

fn written_text(
    settings: &Settings,
    shards: Option<&Path>,
    key: Option<&Path>,
    output: Output,
) -> Result<String, Failure> {
    let Settings { urls, ca, api_key } = settings;
    // The profile may be in another directory than the one that paths of flags are relative to.
    let file = |path: &Path| {
        std::path::absolute(path).map(|path| path.display().to_string()).map_err(Failure::general)
    };
    let quoted = |text: &str| toml::Value::String(text.to_owned()).to_string();
    let urls: Vec<String> = urls.iter().map(|url| quoted(url)).collect();
    let mut text =
        "# Defaults of the command cairn. Flags and CAIRN_* variables take precedence.\n\
        # Validators, asked in turn:\n"
            .to_owned();
    text.push_str(&match shards {
        Some(list) => format!("shards = {}\n", quoted(&file(list)?)),
        None => format!("urls = [{}]\n", urls.join(", ")),
    });
    if let Some(key) = key {
        text.push_str(&format!("key = {}\n", quoted(&file(key)?)));
    }
    if let Some(keys) = api_key.as_ref().filter(|keys| !keys.is_empty()) {
        text.push_str(&format!("api_key = {}\n", quoted(&keys.expose())));
    }
    if api_key.as_ref().is_some_and(|keys| keys.plaintext) {
        text.push_str("plaintext = true\n");
    }
    if let Some(ca) = ca {
        text.push_str(&format!("ca = {}\n", quoted(&file(ca)?)));
    }
    text.push_str(&format!("output = {}\n", quoted(output.word())));
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Profile, String> {
        Profile::parse(text, Path::new("/home/alice/.config/cairn/profile.toml"))
    }

    fn flags(urls: &[&str]) -> Connection {
        let url = urls.iter().map(|url| (*url).to_owned()).collect();
        Connection {
            url,
            shards: None,
            shard: None,
            stale: false,
            ca: None,
            keys: KeyFlags::default(),
        }
    }

    #[test]
    fn a_key_in_a_url_becomes_the_api_key() {
        let given = flags(&["http://a:1/key/ck_x/", "https://b/ledger/key/ck_y"]);
        let Settings { urls, api_key, .. } = parse("").unwrap().settings(&given).unwrap();
        assert_eq!(urls, ["http://a:1", "https://b/ledger"]);
        assert_eq!(api_key.unwrap().expose(), "http://a:1=ck_x,https://b:443/ledger=ck_y");
    }

    #[test]
    fn every_field_of_a_profile_is_optional() {
        let profile = parse(
            "urls = ['https://a.example:1/', 'http://b']\nkey = 'alice.key'\napi_key = 'https://a.example:1=hush'\n\
             ca = '/ca.pem'\noutput = 'json'\n",
        )
        .unwrap();
        let settings = profile.settings(&flags(&[])).unwrap();
        assert_eq!(settings.urls, ["https://a.example:1", "http://b"]);
        assert_eq!(settings.ca, Some("/ca.pem".into()));
        assert_eq!(settings.api_key.unwrap().expose(), "https://a.example:1=hush");
        let keys = profile.keys(&Signer { key: Vec::new() }).unwrap();
        assert_eq!(keys, [Path::new("/home/alice/.config/cairn/alice.key")]);
        assert_eq!(profile.output(), Some(Output::Json));
        assert!(!format!("{profile:?}").contains("hush"), "secrets stay out of logs");

        let empty = parse("").unwrap();
        assert_eq!(empty.settings(&flags(&[])).unwrap().urls, [DEFAULT_URL]);
        assert_eq!(empty.settings(&flags(&["", "http://c/"])).unwrap().urls, ["http://c"]);
        assert!(empty.keys(&Signer { key: Vec::new() }).unwrap_err().message.contains("--key"));
    }

    #[test]
    fn a_profile_may_be_written_as_people_write() {
        #[rustfmt::skip]
        let table = [
            ("output = json",                     "no quotes"),
            ("output = “json”",                   "quotes of a word processor"),
            ("output\u{a0}= \"JSON\"",            "copied from a web page"),
            ("output = \"json\"\r\n",            "saved on Windows"),
            ("output = json   # for scripts",     "a comment behind it"),
        ];
        for (text, why) in table {
            assert_eq!(
                parse(text).map(|profile| profile.output()),
                Ok(Some(Output::Json)),
                "{why}"
            );
        }
        let profile =
            parse("key = keys/alice.key\nurls = ['http://a ', 'HTTP://b', '127.0.0.1:9994']")
                .unwrap();
        assert_eq!(profile.urls, ["http://a", "http://b", "http://127.0.0.1:9994"]);
        assert_eq!(parse("urls = 'http://a'").unwrap().urls, ["http://a"]);
        assert_eq!(
            profile.key.as_deref(),
            Some(Path::new("/home/alice/.config/cairn/keys/alice.key"))
        );
        let key = "4K9sWUMFwTgaDGPfdynrbxWqWS6sWmKbZoTjxLtVUibD";
        for line in [
            format!("alice = \"{key}\""),
            format!("alice = {key}"),
            format!("alice = ' {key}\u{a0}'"),
            format!("\"alice \" = “{key}”"),
        ] {
            let names = parse(&format!("[names]\n{line}\n")).unwrap().names;
            assert_eq!(names["alice"].to_string(), key, "{line}");
        }
    }

    #[test]
    fn an_error_names_the_invalid_field() {
        #[rustfmt::skip]
        let table = [
            ("colour = 'red'",              "colour",        "unknown"),
            ("urls = 7",                    "line 1",        "a number"),
            ("urls = ['a.example']",        "http://127",    "no scheme"),
            ("urls = ['http://']",          "urls",          "no host"),
            ("urls = ['http://u@a']",       "urls",          "a user"),
            ("urls = ['http://a b']",       "urls",          "a space"),
            ("output = 'yaml'",             "\"table\"",     "no such format"),
            ("[names]\nalice = '4K9s'",     "names.alice",   "half a key"),
        ];
        for (text, named, why) in table {
            let error = parse(text).unwrap_err();
            assert!(error.contains(named), "{why}: {error}");
        }
        assert!(checked(vec!["http://a".to_owned(); 33]).is_err(), "too many");
    }

    #[test]
    fn a_written_profile_can_be_read() {
        let settings = Settings {
            urls: vec!["https://a:1".to_owned(), "http://b".to_owned()],
            ca: Some("/x/ca.pem".into()),
            api_key: Some(ApiKeys::parse("with \"quotes\"", &["https://a:1"], false).unwrap()),
        };
        let text =
            written_text(&settings, None, Some(Path::new("/x/a.key")), Output::Json).unwrap();
        let profile = parse(&text).unwrap();
        assert_eq!(profile.settings(&flags(&[])).unwrap(), settings);
        assert_eq!(profile.key.as_deref(), Some(Path::new("/x/a.key")));
        assert_eq!(profile.output(), Some(Output::Json));
    }
}
