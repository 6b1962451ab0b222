//! The section `[tikv]`: the TiKV cluster for log and state.

use std::path::{Path, PathBuf};

use cairn_store::tikv::CacheSize;
use cairn_tikv::{Settings, TlsFiles};
use serde::Deserialize;

/// 64 TiB. A larger number is probably meant as bytes.
const CACHE_MIB_MAX: u64 = 1 << 26;

/// A TiKV cluster and the prefix of this federation's keys in it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TikvConfig {
    /// Client endpoints of PD, as host:port.
    pub pd: Vec<String>,
    /// All keys begin with this prefix and a slash. Federations that share a TiKV cluster need
    /// different prefixes.
    pub prefix: String,
    /// The keyspace, in a TiKV with API version 2.
    pub keyspace: Option<String>,
    /// TLS files; `None` for plain text.
    pub tls: Option<TikvTls>,
    /// Whether the validators advance TiKV's safe point, so that old versions of keys are removed.
    /// False where TiDB or another program does so for this cluster.
    pub collect_garbage: bool,
    /// Whether they do so although another program has registered at PD as the collector.
    pub replace_collector: bool,
    /// How much of the indexes the volume keeps, if the store is in TiKV.
    pub cache: CacheSize,
    /// Where the resume key lies; `None` for the default.
    pub resume_key: Option<ResumeKeyPlace>,
}

/// The place of the key with which a validator continues from TiKV after the loss of its volume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ResumeKeyPlace {
    /// A file outside the data directory.
    File(PathBuf),
    /// The name of a Kubernetes Secret in the pod's namespace.
    Secret(String),
}

impl TikvConfig {
    /// The defaults for a cluster and a prefix.
    pub fn new(pd: Vec<String>, prefix: String) -> Self {
        Self {
            pd,
            prefix,
            keyspace: None,
            tls: None,
            collect_garbage: true,
            replace_collector: false,
            cache: CacheSize::Automatic,
            resume_key: None,
        }
    }

    pub(crate) fn settings(&self) -> Settings {
        let tls = self.tls.clone().map(|tls| TlsFiles {
            authority: tls.ca_file,
            certificate: tls.certificate_file,
            key: tls.key_file,
        });
        Settings { tls, keyspace: self.keyspace.clone(), ..Settings::new(self.pd.clone()) }
    }
}

/// Files for TLS connections to TiKV.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TikvTls {
    /// Certificates of the trusted authorities.
    pub ca_file: PathBuf,
    /// This validator's certificate.
    pub certificate_file: PathBuf,
    /// The private key of the certificate.
    pub key_file: PathBuf,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct TikvSection {
    /// Endpoints of PD, such as `["pd-0:2379", "pd-1:2379"]`. List all members, because one endpoint of the
    /// list must answer.
    pd: Vec<String>,
    /// Every key in TiKV begins with this prefix and a slash: `a-z`, `0-9` and `-`. Federations that share a TiKV
    /// cluster need different prefixes. [default: `"cairn"`]
    #[serde(default)]
    prefix: Option<String>,
    #[serde(default)]
    tls: Option<TlsSection>,
    /// Whether the validators advance TiKV's safe point, so that old versions of keys are removed. Set `false`
    /// where TiDB does that already. [default: `true`]
    #[serde(default)]
    collect_garbage: Option<bool>,
    /// Whether the validators advance the safe point even though another program has registered as the garbage
    /// collector. [default: `false`]
    #[serde(default)]
    replace_collector: bool,
    /// The keyspace, such as `"DEFAULT"`. Set it if, and only if, TiKV has `storage.api-version = 2`.
    keyspace: Option<String>,
    /// With `store = "tikv"`: how many MiB of the indexes the node keeps on its volume. It reads the rest from TiKV.
    /// [default: a quarter of the volume; all, if the store began without indexes in TiKV]
    cache_mib: Option<u64>,
    /// The file in which a validator keeps the key that opens its data in TiKV after the loss of its volume. Choose
    /// a writable directory on another disk. [default: `NAME.CHAIN.resume-key` beside `member_key`, if that directory
    /// is writable and outside `data`]
    resume_key_file: Option<PathBuf>,
    /// In place of `tikv.resume_key_file`: the Kubernetes Secret that keeps the resume key, in the pod's namespace.
    /// The pod's service account must be allowed to `get` and `patch` it. Each ledger needs its own Secret.
    resume_key_secret: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TlsSection {
    /// The certificate authorities (PEM) to trust for connections to PD and TiKV.
    ca_file: PathBuf,
    /// This node's client certificate.
    certificate_file: PathBuf,
    /// The private key of that certificate.
    key_file: PathBuf,
}

impl TikvSection {
    pub(super) fn checked(
        self,
        base: &Path,
        overrides: &super::Overrides,
    ) -> Result<TikvConfig, String> {
        if self.pd.is_empty() {
            return Err(
                "tikv.pd: must have at least one endpoint, such as [\"127.0.0.1:2379\"]".to_owned()
            );
        }
        for (at, endpoint) in self.pd.iter().enumerate() {
            super::check_host_port(&format!("tikv.pd[{at}]"), endpoint)?;
        }
        let prefix = self.prefix.unwrap_or_else(|| "cairn".to_owned());
        super::check_name("tikv.prefix", &prefix)?;
        let tls = self.tls.map(|tls| TikvTls {
            ca_file: base.join(tls.ca_file),
            certificate_file: base.join(tls.certificate_file),
            key_file: base.join(tls.key_file),
        });
        let collect_garbage = self.collect_garbage.unwrap_or(true);
        let cache = checked_cache(self.cache_mib)?;
        let file = self.resume_key_file.map(|file| base.join(file));
        let resume_key = match &overrides.tikv_resume_key_secret {
            Some(secret) => checked_resume_key(None, Some(secret.clone()))?,
            None => checked_resume_key(file, self.resume_key_secret)?,
        };
        let Self { pd, keyspace, replace_collector, .. } = self;
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        if let Some(name) =
            keyspace.as_ref().filter(|it| it.is_empty() || !it.bytes().all(is_plain))
        {
            return Err(format!(
                "tikv.keyspace: {name:?} must be a name of letters, digits, - and _, such as \"DEFAULT\""
            ));
        }
        Ok(TikvConfig {
            pd,
            prefix,
            keyspace,
            tls,
            collect_garbage,
            replace_collector,
            cache,
            resume_key,
        })
    }
}

fn checked_cache(mib: Option<u64>) -> Result<CacheSize, String> {
    match mib {
        None => Ok(CacheSize::Automatic),
        Some(mib @ 1..=CACHE_MIB_MAX) => Ok(CacheSize::Bytes(mib << 20)),
        Some(other) => Err(format!(
            "tikv.cache_mib: {other} must be from 1 to {CACHE_MIB_MAX} MiB; leave it out for the default"
        )),
    }
}

fn checked_resume_key(
    file: Option<PathBuf>,
    secret: Option<String>,
) -> Result<Option<ResumeKeyPlace>, String> {
    let is_plain = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.');
    match (file, secret) {
        (Some(_), Some(_)) => {
            Err("tikv.resume_key_secret: set either it or tikv.resume_key_file".to_owned())
        }
        (None, Some(name)) if name.is_empty() || !name.bytes().all(is_plain) => Err(format!(
            "tikv.resume_key_secret: {name:?} must be the name of a Secret, of a-z, 0-9, - and ."
        )),
        (file, secret) => Ok(file.map(ResumeKeyPlace::File).or(secret.map(ResumeKeyPlace::Secret))),
    }
}
