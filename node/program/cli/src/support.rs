//! `cairn support`: writes an archive of logs, status, metrics and configuration for a bug report, without
//! keys and transactions.

use std::{
    fs::{self, File},
    io::{self, Read, Seek, SeekFrom, Write},
    path::{Path, PathBuf},
    time::Duration,
};

use cairn_base::{clock, exit::Failure};
use clap::Args;
use flate2::{Compression, write::GzEncoder};
use serde_json::json;
use ureq::Agent;

use crate::{
    admin_port,
    console::print::Printed,
    context::Context,
    top::{Admin, admins},
};

/// How long a validator may take to answer.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The most that is read of an answer, and of the end of a log.
const PART_BYTES_MAX: u64 = 8 << 20;

/// What a validator is asked at its admin port.
const PAGES: [&str; 5] = ["/status", "/identity", "/readyz", "/genesis", "/metrics"];

/// Words in the names of settings whose values are left out.
const SECRETS: [&str; 5] = ["key", "secret", "token", "password", "headers"];

/// Fields of sinks with URLs, which can contain passwords.
const SINK_URLS: [&str; 3] = ["database", "endpoint", "server"];

#[derive(Debug, Args)]
pub(super) struct Arguments {
    /// The file to write; never overwritten
    out: PathBuf,
    /// Admin port of a validator; repeat it for several [default: those in --config, or of cairn dev]
    #[arg(long, env = "CAIRN_ADMIN", value_name = "HOST:PORT", value_delimiter = ',')]
    admin: Vec<Admin>,
    /// Configuration of a validator on this machine; repeat it for several
    #[arg(long, value_name = "FILE")]
    config: Vec<PathBuf>,
    /// The certificate authority of admin ports under TLS, in PEM
    #[arg(long, env = "CAIRN_CA", value_name = "FILE")]
    ca: Option<PathBuf>,
}

/// The archive that is written.
struct Bundle(tar::Builder<GzEncoder<File>>);

impl Bundle {
    fn add(&mut self, name: &str, content: &[u8]) -> io::Result<()> {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        header.set_mode(0o644);
        header.set_mtime(clock::unix_ms() / 1000);
        self.0.append_data(&mut header, format!("cairn-support/{name}"), content)
    }
}

pub(super) fn run(arguments: &Arguments, context: &Context) -> Result<Printed, Failure> {
    let Arguments { out, admin, config, ca } = arguments;
    let fail = |error: io::Error| {
        Failure::general(format!("{} cannot be written: {error}", out.display()))
    };
    for path in config {
        without_secrets(path).map_err(|why| unread(path, &why))?;
    }
    let file = File::options().write(true).create_new(true).open(out).map_err(fail)?;
    let mut bundle = Bundle(tar::Builder::new(GzEncoder::new(file, Compression::default())));
    let agent = admin_port::agent(ca.as_deref(), TIMEOUT, context)?;
    let mut silent = Vec::new();
    let mut admin = admin.clone();
    if admin.is_empty() {
        admin = config.iter().map(|path| admin_of(path)).collect::<Result<_, _>>()?;
    }
    for admin in admins(&admin)? {
        let folder = admin.to_string().replace([':', '/', '[', ']'], "_");
        for page in PAGES {
            let answer = fetch(&agent, &format!("{}{page}", admin.url()));
            let text = answer.unwrap_or_else(|why| {
                silent.push(format!("{admin}{page}: {why}"));
                why.into_bytes()
            });
            bundle.add(&format!("{folder}{page}.txt"), &text).map_err(fail)?;
        }
    }
    for (at, path) in config.iter().enumerate() {
        let text = without_secrets(path).map_err(|why| unread(path, &why))?;
        bundle.add(&format!("config-{at}/cairn.toml"), text.as_bytes()).map_err(fail)?;
        let beside = path.with_file_name("node.log");
        match end_of(&beside).or_else(|_| journal()) {
            Ok(log) => bundle.add(&format!("config-{at}/node.log"), &log).map_err(fail)?,
            Err(_) => note!(
                "no log is in the file: there is no {}, and the journal has none of the unit cairn; send the log separately",
                beside.display()
            ),
        }
    }
    bundle.add("machine.txt", machine().as_bytes()).map_err(fail)?;
    let written = bundle.0.into_inner().and_then(GzEncoder::finish);
    written.and_then(|mut file| file.flush()).map_err(fail)?;
    for why in &silent {
        note!("not in the file: {why}");
    }
    let path = out.display().to_string();
    let json = json!({ "file": path, "missing": silent });
    Ok(Printed::fields(&[("written", path)], json))
}

fn unread(path: &Path, why: &dyn std::fmt::Display) -> Failure {
    Failure::general(format!("{}: {why}", path.display()))
}

/// The admin port in a validator's configuration.
fn admin_of(path: &Path) -> Result<Admin, Failure> {
    let text = cairn_base::text::read(path).map_err(|error| unread(path, &error))?;
    let table: toml::Table = text.parse().map_err(|error| unread(path, &error))?;
    let admin = table.get("listen").and_then(|listen| listen.get("admin"));
    let admin = admin.and_then(toml::Value::as_str).unwrap_or("127.0.0.1:9986");
    let here = admin.replace("0.0.0.0:", "127.0.0.1:").replace("[::]:", "[::1]:");
    let has_tls = table.get("api").and_then(|api| api.get("tls")?.get("admin")?.as_bool());
    let scheme = if has_tls == Some(true) { "https://" } else { "" };
    format!("{scheme}{here}").parse().map_err(|why: String| unread(path, &why))
}

/// The log of the package's systemd unit.
fn journal() -> io::Result<Vec<u8>> {
    let mut command = std::process::Command::new("journalctl");
    let read =
        command.args(["--unit", "cairn", "--lines", "20000", "--no-pager", "--quiet"]).output()?;
    let has_entries = read.status.success() && !read.stdout.is_empty();
    if has_entries { Ok(read.stdout) } else { Err(io::ErrorKind::NotFound.into()) }
}

fn fetch(agent: &Agent, url: &str) -> Result<Vec<u8>, String> {
    let mut answer = agent.get(url).call().map_err(|error| error.to_string())?;
    let body = answer.body_mut().with_config().limit(PART_BYTES_MAX);
    body.read_to_vec().map_err(|error| error.to_string())
}

fn end_of(path: &Path) -> io::Result<Vec<u8>> {
    let mut file = File::open(path)?;
    let size = file.metadata()?.len();
    file.seek(SeekFrom::Start(size.saturating_sub(PART_BYTES_MAX)))?;
    let mut bytes = Vec::new();
    file.take(PART_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// A configuration without the values that could be secret.
fn without_secrets(path: &Path) -> Result<String, String> {
    let text = cairn_base::text::read(path).map_err(|error| error.to_string())?;
    let mut table: toml::Table = text.parse().map_err(|_| "it is no TOML".to_owned())?;
    hide(&mut table, &SECRETS);
    if let Some(toml::Value::Table(sinks)) = table.get_mut("sinks") {
        hide(sinks, &SINK_URLS);
    }
    Ok(table.to_string())
}

fn hide(table: &mut toml::Table, words: &[&str]) {
    for (name, value) in table.iter_mut() {
        // The path of a file is no secret.
        let is_path = ["member_key", "file"].contains(&name.as_str()) || name.ends_with("_file");
        match value {
            toml::Value::Table(inner) if !name.contains("headers") => hide(inner, words),
            _ if !is_path && words.iter().any(|word| name.contains(word)) => {
                *value = toml::Value::String("(left out)".to_owned());
            }
            _ => {}
        }
    }
}

/// Facts about this machine, as Linux describes them.
fn machine() -> String {
    let files =
        ["/proc/version", "/proc/meminfo", "/proc/loadavg", "/proc/mounts", "/etc/os-release"];
    let mut said = format!("cairn {}\n", env!("CARGO_PKG_VERSION"));
    for file in files {
        let text = fs::read_to_string(file).unwrap_or_else(|error| format!("{error}\n"));
        said.push_str(&format!("\n{file}\n{text}"));
    }
    said
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_admin_port_under_tls_is_asked_with_tls() {
        let path = std::env::temp_dir().join(format!("cairn-support-tls-{}", std::process::id()));
        let url_with = |text: &str| {
            fs::write(&path, text).unwrap();
            admin_of(&path).unwrap().url()
        };
        assert_eq!(url_with("[api.tls]\nadmin = true\n"), "https://127.0.0.1:9986");
        assert_eq!(url_with("[api.tls]\ncert = 'tls.crt'\n"), "http://127.0.0.1:9986");
        fs::remove_file(&path).unwrap();
    }

    #[test]
    fn secrets_of_a_configuration_are_left_out() {
        let path = std::env::temp_dir().join(format!("cairn-support-{}", std::process::id()));
        let text = "name = \"a\"\nmember_key = \"m.key\"\napi_key = \"S1\"\n[traces]\nheaders = { authorization = \"S2\" }\n[api.keys]\nfile = \"k\"\n";
        fs::write(&path, text).unwrap();
        let shown = without_secrets(&path).unwrap();
        fs::remove_file(&path).unwrap();
        assert!(!shown.contains("S1") && !shown.contains("S2"), "{shown}");
        assert!(shown.contains("m.key") && shown.contains("file = \"k\""), "{shown}");
    }
}
