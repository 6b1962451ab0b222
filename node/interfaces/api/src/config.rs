//! The section `[api]`: access control, limits and TLS of the API's ports.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    ops::RangeInclusive,
    path::{Path, PathBuf},
    str::FromStr,
    time::Duration,
};

use jsonwebtoken::Algorithm;
use serde::Deserialize;

use crate::{
    ServerLimits,
    access::{
        ALGORITHMS, AccessSettings, Hosts, KeySource, Network, OidcSettings, Origins, Rate, Rates,
        Rights, TokenRules, is_origin, is_secure_url, name_of, parse_classes,
    },
    server::TlsFiles,
};

/// How the API is served.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ApiConfig {
    /// The URL of the stream of transactions that API v1 returns. Without it, the URL is made from
    /// the host that the client requested.
    pub advertised_streams_url: Option<String>,
    /// Limits of connections.
    pub limits: ServerLimits,
    /// Access control.
    pub access: AccessSettings,
    /// Certificate and key; `None` without TLS.
    pub tls: Option<TlsFiles>,
    /// Whether the admin port uses TLS too.
    pub admin_tls: bool,
    /// Whether credentials may cross a network without TLS.
    pub plaintext: bool,
}

impl ApiConfig {
    /// Checks that these settings protect a port of the API, or say that it is open. `setting` names the port.
    ///
    /// # Errors
    /// A sentence that names the step.
    pub fn check_listener(&self, setting: &str, address: SocketAddr) -> Result<(), String> {
        let access = &self.access;
        let is_loopback = address.ip().to_canonical().is_loopback();
        if access.anonymous_is_local {
            let exposure = if !is_loopback {
                format!("{setting} is {address}")
            } else if access.hosts != Hosts::Only(Vec::new()) || !access.proxies.is_empty() {
                "api.hosts or api.trusted_proxies is set for a proxy".to_owned()
            } else {
                return Ok(());
            };
            return Err(format!(
                "{exposure}, so anybody who reaches it could read and write: make a key with \
                 `cairn key api --name NAME` and set api.keys and api.tls, or keep the API open with \
                 anonymous = [\"read\", \"write\"] under [api] (docs/guides/access.md)"
            ));
        }
        if access.has_credentials() && !is_loopback && self.tls.is_none() && !self.plaintext {
            return Err(format!(
                "{setting} is {address}, so keys and tokens would cross the network in clear: set api.tls, \
                 or plaintext = true under [api] if something else protects that traffic (docs/guides/access.md)"
            ));
        }
        Ok(())
    }
}

/// The section as it is written.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ApiSection {
    /// Whether each request is logged. [default: `false`]
    access_log: Option<bool>,
    /// Whether the node serves the explorer, its web pages, at `/explorer`. [default: `true`]
    explorer: Option<bool>,
    /// Whether the node serves the page `/explorer/try`, on which people sign and send transactions. This does not
    /// change who may write through the API. [default: `true`]
    explorer_try: Option<bool>,
    /// The URL of the event stream, as API v1 gives it to clients. By default the URL has the host of the request.
    /// Behind a proxy the URL follows `Forwarded`, `X-Forwarded-Host` and `X-Forwarded-Proto`, with `wss` for
    /// `https`. [default: from the request]
    advertised_streams_url: Option<String>,
    /// Rights of clients without a key or token: `"read"`, `"write"`. A node that listens outside loopback, or is
    /// behind a proxy, needs this setting, `api.keys`, `api.oidc` or `api.public_classes`. [default: both rights for
    /// programs on the node's machine; no rights if one of those three is set]
    anonymous: Option<Vec<String>>,
    /// Ids of up to 64 classes whose assets everybody may read, with the holders, amounts and metadata of their
    /// transactions. [default: `[]`]
    public_classes: Option<Vec<String>>,
    /// Whether keys and tokens may come over plain HTTP outside loopback, as behind a proxy that ends TLS. With
    /// `false`, a node that accepts keys or tokens outside loopback needs `api.tls`. [default: `false`]
    plaintext: Option<bool>,
    /// Host names under which the node answers, in addition to `localhost`, IP addresses and the names in its
    /// certificate; `"*"` allows all. A request for another name gets 403 `ORIGIN_FORBIDDEN`. [default: `[]`]
    hosts: Option<Vec<String>>,
    /// Networks, such as `"10.0.0.0/8"`, whose header `X-Forwarded-For` is trusted. [default: `[]`]
    trusted_proxies: Option<Vec<String>>,
    #[serde(default)]
    limits: LimitsSection,
    #[serde(default)]
    cors: CorsSection,
    keys: Option<KeysSection>,
    oidc: Option<OidcSection>,
    #[serde(default)]
    rates: RatesSection,
    tls: Option<TlsSection>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct LimitsSection {
    /// Maximum number of connections on both API ports together. The process raises its limit of file descriptors up
    /// to `ulimit -Hn`; if that is too low, it logs how many connections are possible. [default: `16384`]
    connections: Option<usize>,
    /// Maximum number of requests in progress; further requests get the status 429. [default: `8192`]
    requests: Option<usize>,
    /// Maximum size of a request head; a larger head gets the status 431. [default: `16384`]
    head_bytes: Option<usize>,
    /// Maximum number of headers in a request; a request with more gets the status 431. [default: `100`]
    headers: Option<usize>,
    /// Maximum size of a request body; a larger body gets the status 413. API v1 never accepts more than 1 MiB. A
    /// gateway's default is 16 MiB, but only its route `/v1/events` accepts bodies of that size. [default: `4194304`
    /// (4 MiB)]
    body_bytes: Option<usize>,
    /// Time for a TLS handshake, and for a request head after its first byte. [default: `30`]
    head_timeout_s: Option<u64>,
    /// Time after which a connection without a request is closed. It must be longer than the idle timeout of a load
    /// balancer, which otherwise answers 502 now and then. By default, that timeout is 60 seconds on AWS and 600 on
    /// Google Cloud. [default: `620`]
    idle_timeout_s: Option<u64>,
    /// Time for a request body after its head; a slower body gets the status 408. [default: `10`]
    body_timeout_s: Option<u64>,
    /// Time for a whole request, including its body and the wait for a decision; a slower request gets 503
    /// `REQUEST_TIMEOUT`. A stream only has to begin within this time. The wait for a decision ends earlier by
    /// itself: after 30 s, or in API v1 after 10 s. [default: `60`]
    request_timeout_s: Option<u64>,
    /// A connection is closed when its client reads nothing of the answer for this long. [default: `30`]
    write_timeout_s: Option<u64>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct CorsSection {
    /// Origins of the web pages that may call the API, such as `"https://app.example"`; `["*"]` allows all. The
    /// node's own pages are always allowed, and all others get 403 `ORIGIN_FORBIDDEN`. [default: `[]`]
    origins: Option<Vec<String>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct KeysSection {
    /// File of the accepted API keys.
    file: PathBuf,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct OidcSection {
    /// The value that `iss` must have. The issuer's keys are found through `/.well-known/openid-configuration`.
    issuer: String,
    /// A token must name one of these audiences.
    audience: Vec<String>,
    /// The claim that names the audience: `"aud"`, `"client_id"` or `"azp"`. If a token has `aud`, that must
    /// match too. [default: `"aud"`]
    audience_claim: Option<String>,
    /// URL of the issuer's keys, in place of discovery.
    jwks_url: Option<String>,
    /// File with the issuer's keys, in place of discovery. It is read again when it changes.
    jwks_file: Option<PathBuf>,
    /// The certificate authorities (PEM) to trust for connections to the issuer. [default: the public authorities]
    ca_file: Option<PathBuf>,
    /// Accepted algorithms, out of `ES256 ES384 EdDSA PS256 PS384 PS512 RS256 RS384 RS512`. Algorithms with a shared
    /// secret are not supported. [default: all of these]
    algorithms: Option<Vec<String>>,
    /// Tolerated difference between the clocks; at most 600. [default: `30`]
    leeway_s: Option<u64>,
    /// Time between fetches of the issuer's keys. [default: `600`]
    refresh_s: Option<u64>,
    /// The claim with the scopes, as words in a string or as a list. Dots select nested fields, as in
    /// `"realm_access.roles"`. [default: `"scope"`]
    scopes_claim: Option<String>,
    /// Any of these scopes grants the right to read. If the list is empty, every valid token has that right.
    /// [default: `[]`]
    read: Option<Vec<String>>,
    /// Any of these scopes grants the right to write. If the list is empty, no token has that right.
    /// [default: `[]`]
    write: Option<Vec<String>>,
    /// For each scope, the ids of the classes that it may read, as in `{ "stones:read" = ["9f2c…"] }`.
    /// `api.oidc.read` must then list other scopes, because otherwise every valid token reads everything. [default:
    /// none]
    classes: Option<BTreeMap<String, Vec<String>>>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct RatesSection {
    #[serde(default)]
    address: RateSection,
    #[serde(default)]
    key: RateSection,
    /// Number of clients that are tracked separately. Idle clients are forgotten; if all are active, new
    /// clients share one bucket. [default: `65536`]
    tracked: Option<usize>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct RateSection {
    /// Requests a second. [default: unlimited]
    requests_per_s: Option<u32>,
    /// Requests that may come at once. [default: the rate]
    requests_burst: Option<u32>,
    /// Transactions a second. [default: unlimited]
    transactions_per_s: Option<u32>,
    /// Transactions that may come at once. [default: the rate]
    transactions_burst: Option<u32>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TlsSection {
    /// The server's certificate, then the intermediate certificates, in PEM.
    certificates: PathBuf,
    /// The server's private key, in PEM.
    key: PathBuf,
    /// Whether the admin port uses TLS too. [default: `false`]
    admin: Option<bool>,
}

impl ApiSection {
    /// Sets `limits.body_bytes`, unless the file has it.
    #[must_use]
    pub fn with_default_body_bytes(mut self, bytes: usize) -> Self {
        self.limits.body_bytes.get_or_insert(bytes);
        self
    }

    /// Checks the section, together with the environment. Paths are relative to `base`.
    pub fn checked(self, base: &Path) -> Result<ApiConfig, String> {
        self.checked_with(base, &|name| std::env::var(name).ok().filter(|it| !it.is_empty()))
    }

    /// The variables are for the Kubernetes operator. It cannot tell which keys an image would refuse in the file.
    fn checked_with(
        mut self,
        base: &Path,
        variable: &dyn Fn(&str) -> Option<String>,
    ) -> Result<ApiConfig, String> {
        if let Some(hosts) = variable("CAIRN_API_HOSTS") {
            let names = hosts.split(',').map(|name| name.trim().to_owned());
            self.hosts.get_or_insert_default().extend(names);
        }
        if let Some(text) = variable("CAIRN_API_PLAINTEXT") {
            let wrong = |_| format!("CAIRN_API_PLAINTEXT: {text:?} must be true or false");
            self.plaintext = Some(text.parse().map_err(wrong)?);
        }
        let own_keys = variable("CAIRN_API_OWN_KEYS").map(PathBuf::from);
        let Self {
            access_log,
            explorer,
            explorer_try,
            advertised_streams_url,
            anonymous,
            public_classes,
            plaintext,
            hosts,
            trusted_proxies,
            limits,
            cors,
            keys,
            oidc,
            rates,
            tls,
        } = self;
        let defaults = AccessSettings::default();
        let public_classes =
            parse_classes("api.public_classes", &public_classes.unwrap_or_default())?;
        let has_credentials = keys.is_some() || own_keys.is_some() || oidc.is_some();
        let is_closed = has_credentials || !public_classes.is_empty();
        let anonymous_is_local = anonymous.is_none() && !is_closed;
        let anonymous = anonymous_rights(anonymous.as_deref(), is_closed)?;
        if anonymous != Rights::NONE && !public_classes.is_empty() {
            return Err(
                "api.public_classes: api.anonymous lets everybody read the other classes, or learn of them by writing: remove it"
                    .to_owned(),
            );
        }
        let access = AccessSettings {
            keys: keys.map(|keys| base.join(keys.file)),
            own_keys,
            oidc: oidc.map(|oidc| oidc.checked(base)).transpose()?,
            anonymous,
            anonymous_is_local,
            public_classes,
            address_rates: rates.address.checked("address")?,
            key_rates: rates.key.checked("key")?,
            tracked: check_positive("rates.tracked", rates.tracked, defaults.tracked)?,
            proxies: parse_proxies(trusted_proxies.unwrap_or_default())?,
            hosts: parse_hosts(&hosts.unwrap_or_default())?,
            origins: cors.checked()?,
            requests: check_positive("limits.requests", limits.requests, defaults.requests)?,
            request_timeout: check_seconds(
                "limits.request_timeout_s",
                limits.request_timeout_s,
                defaults.request_timeout,
            )?,
            body_bytes: check_positive(
                "limits.body_bytes",
                limits.body_bytes,
                defaults.body_bytes,
            )?,
            log: access_log.unwrap_or(defaults.log),
            explorer: explorer.unwrap_or(defaults.explorer),
            explorer_try: explorer_try.unwrap_or(defaults.explorer_try),
        };
        let admin_tls = tls.as_ref().is_some_and(|tls| tls.admin.unwrap_or(false));
        let tls = tls.map(|TlsSection { certificates, key, admin: _ }| TlsFiles {
            certificates: base.join(certificates),
            key: base.join(key),
        });
        let advertised_streams_url = advertised_streams_url.map(check_streams_url).transpose()?;
        let limits = limits.checked()?;
        let plaintext = plaintext.unwrap_or(false);
        Ok(ApiConfig { limits, access, tls, admin_tls, plaintext, advertised_streams_url })
    }
}

/// `is_closed` says whether other settings tell who may read. Anonymous clients then have no rights by default.
fn anonymous_rights(names: Option<&[String]>, is_closed: bool) -> Result<Rights, String> {
    match names {
        None if is_closed => Ok(Rights::NONE),
        None => Ok(Rights::ALL),
        Some(names) => Rights::from_names(names.iter().map(String::as_str))
            .map_err(|unknown| format!("api.anonymous: {unknown:?} is unknown: use read or write")),
    }
}

fn check_streams_url(url: String) -> Result<String, String> {
    let after_scheme = url.strip_prefix("ws://").or_else(|| url.strip_prefix("wss://"));
    let has_host = after_scheme.is_some_and(|rest| !rest.is_empty() && !rest.starts_with('/'));
    if has_host && url.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Ok(url);
    }
    let example = "wss://ledger.example/api/v1/streams/valid_transactions";
    Err(format!(
        "api.advertised_streams_url: {url:?} must be a WebSocket address, such as {example:?}"
    ))
}

impl LimitsSection {
    fn checked(self) -> Result<ServerLimits, String> {
        let defaults = ServerLimits::default();
        Ok(ServerLimits {
            connections: check_range(
                "limits.connections",
                self.connections,
                defaults.connections,
                1..=1_000_000,
            )?,
            // hyper rejects a limit below 8192. With a limit far above 1 MiB, idle connections would use more memory
            // than request bodies.
            head_bytes: check_range(
                "limits.head_bytes",
                self.head_bytes,
                defaults.head_bytes,
                8192..=1024 * 1024,
            )?,
            headers: check_range("limits.headers", self.headers, defaults.headers, 10..=10_000)?,
            head_timeout: check_seconds(
                "limits.head_timeout_s",
                self.head_timeout_s,
                defaults.head_timeout,
            )?,
            idle_timeout: check_seconds(
                "limits.idle_timeout_s",
                self.idle_timeout_s,
                defaults.idle_timeout,
            )?,
            body_timeout: check_seconds(
                "limits.body_timeout_s",
                self.body_timeout_s,
                defaults.body_timeout,
            )?,
            write_timeout: check_seconds(
                "limits.write_timeout_s",
                self.write_timeout_s,
                defaults.write_timeout,
            )?,
            shutdown_timeout: defaults.shutdown_timeout,
        })
    }
}

impl CorsSection {
    fn checked(self) -> Result<Origins, String> {
        let origins = self.origins.unwrap_or_default();
        if origins == ["*"] {
            return Ok(Origins::Any);
        }
        match origins.iter().find(|origin| !is_origin(origin)) {
            None => Ok(Origins::Only(origins)),
            Some(wrong) => Err(format!(
                "api.cors.origins: {wrong:?} must be an origin, such as \"https://app.example\", or \"*\" alone"
            )),
        }
    }
}

impl OidcSection {
    fn checked(self, base: &Path) -> Result<OidcSettings, String> {
        for (field, url) in [("issuer", Some(&self.issuer)), ("jwks_url", self.jwks_url.as_ref())] {
            if url.is_some_and(|url| !is_secure_url(url)) {
                return Err(format!(
                    "api.oidc.{field}: must begin with https://, or with http:// on this machine"
                ));
            }
        }
        if self.audience.is_empty() {
            return Err("api.oidc.audience: must have at least one name".to_owned());
        }
        let audience_claim = self.audience_claim.unwrap_or_else(|| "aud".to_owned());
        if !["aud", "client_id", "azp"].contains(&audience_claim.as_str()) {
            return Err("api.oidc.audience_claim: must be aud, client_id or azp".to_owned());
        }
        let keys = match (self.jwks_url, self.jwks_file) {
            (None, None) => KeySource::Discovery,
            (Some(url), None) => KeySource::Url(url),
            (None, Some(file)) => KeySource::File(base.join(file)),
            (Some(_), Some(_)) => {
                return Err("api.oidc.jwks_url: set either jwks_url or jwks_file".to_owned());
            }
        };
        let leeway_s = self.leeway_s.unwrap_or(30);
        if leeway_s > 600 {
            return Err(format!("api.oidc.leeway_s: {leeway_s} must be from 0 to 600"));
        }
        let algorithms = match &self.algorithms {
            Some(names) => parse_algorithms(names)?,
            None => ALGORITHMS.to_vec(),
        };
        let read = self.read.unwrap_or_default();
        let mut classes = BTreeMap::new();
        for (scope, ids) in self.classes.unwrap_or_default() {
            if read.is_empty() || read.contains(&scope) {
                return Err(format!(
                    "api.oidc.classes: {scope:?} may read everything: set api.oidc.read to other scopes"
                ));
            }
            classes.insert(scope, parse_classes("api.oidc.classes", &ids)?);
        }
        let rules = TokenRules {
            issuer: self.issuer,
            audience: self.audience,
            audience_claim,
            algorithms,
            leeway_s,
            scopes_claim: self.scopes_claim.unwrap_or_else(|| "scope".to_owned()),
            read,
            write: self.write.unwrap_or_default(),
            classes,
        };
        let refresh = check_seconds("oidc.refresh_s", self.refresh_s, Duration::from_secs(600))?;
        let authorities = self.ca_file.map(|file| base.join(file));
        Ok(OidcSettings { rules, keys, authorities, refresh })
    }
}

fn parse_algorithms(names: &[String]) -> Result<Vec<Algorithm>, String> {
    if names.is_empty() {
        return Err("api.oidc.algorithms: must not be empty; if it is not set, all secure algorithms are allowed".to_owned());
    }
    let mut algorithms = Vec::with_capacity(names.len());
    for name in names {
        match Algorithm::from_str(name) {
            Ok(algorithm) if ALGORITHMS.contains(&algorithm) => algorithms.push(algorithm),
            _ => {
                return Err(format!(
                    "api.oidc.algorithms: {name:?} is not supported: use RS256 or ES256"
                ));
            }
        }
    }
    Ok(algorithms)
}

impl RateSection {
    /// `section` is `address` or `key`.
    fn checked(self, section: &str) -> Result<Rates, String> {
        let in_section = |reason: String| format!("api.rates.{section}.{reason}");
        let requests = Rate::from_fields("requests", self.requests_per_s, self.requests_burst);
        let transactions =
            Rate::from_fields("transactions", self.transactions_per_s, self.transactions_burst);
        Ok(Rates {
            requests: requests.map_err(in_section)?,
            transactions: transactions.map_err(in_section)?,
        })
    }
}

fn parse_hosts(texts: &[String]) -> Result<Hosts, String> {
    if texts.iter().any(|text| text == "*") {
        return Ok(Hosts::Any);
    }
    let checked = |text: &String| {
        let is_whole = |name: &String| name.eq_ignore_ascii_case(text.trim_end_matches('.'));
        name_of(text).filter(|name| is_whole(name) && !name.contains('*')).ok_or_else(|| {
            format!(
                "api.hosts: {text:?} must be a host name without scheme and port, such as \"ledger.example\", or \"*\""
            )
        })
    };
    texts.iter().map(checked).collect::<Result<_, _>>().map(Hosts::Only)
}

fn parse_proxies(texts: Vec<String>) -> Result<Vec<Network>, String> {
    let mut networks = Vec::new();
    // The set removes duplicates.
    for text in BTreeSet::from_iter(texts) {
        let network = text.parse::<Network>();
        networks.push(network.map_err(|error| format!("api.trusted_proxies: {text:?}: {error}"))?);
    }
    Ok(networks)
}

/// The value of a field, which must be at least 1, or else its default.
fn check_positive(field: &str, value: Option<usize>, default: usize) -> Result<usize, String> {
    match value {
        None => Ok(default),
        Some(0) => Err(format!("api.{field}: 0 must be at least 1")),
        Some(value) => Ok(value),
    }
}

/// The value of a field, which must be in the `allowed` range, or else its default.
fn check_range(
    field: &str,
    value: Option<usize>,
    default: usize,
    allowed: RangeInclusive<usize>,
) -> Result<usize, String> {
    match value {
        None => Ok(default),
        Some(value) if allowed.contains(&value) => Ok(value),
        Some(value) => Err(format!(
            "api.{field}: {value} must be from {} to {}",
            allowed.start(),
            allowed.end()
        )),
    }
}

/// The value of a field in seconds, which must be from one second to one day, or else its default.
fn check_seconds(field: &str, seconds: Option<u64>, default: Duration) -> Result<Duration, String> {
    match seconds {
        None => Ok(default),
        Some(seconds @ 1..=86_400) => Ok(Duration::from_secs(seconds)),
        Some(seconds) => Err(format!("api.{field}: {seconds} must be from 1 to 86400")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<ApiConfig, String> {
        let written: ApiSection = cairn_base::toml_text::parse_toml(text)?;
        written.checked(Path::new("/etc/cairn"))
    }

    #[test]
    fn by_default_only_this_machine_is_served() {
        let config = parse("").unwrap();
        let access = AccessSettings { anonymous_is_local: true, ..AccessSettings::default() };
        assert_eq!(config, ApiConfig { access, ..ApiConfig::default() });
        assert_eq!(config.access.anonymous, Rights::ALL);
        assert!(config.limits.connections >= 12_000);
    }

    #[test]
    fn a_port_outside_loopback_is_protected_or_declared_open() {
        const TLS: &str = "tls = { certificates = 'c', key = 'k' }";
        #[rustfmt::skip]
        let table = [
            ("",                                      "127.0.0.1:1",          ""),
            ("",                                      "[::ffff:127.0.0.1]:1", ""),
            ("",                                      "0.0.0.0:1",            "anonymous = ["),
            (TLS,                                     "[::]:1",               "anonymous = ["),
            ("plaintext = true",                      "192.0.2.1:1",          "anonymous = ["),
            ("hosts = ['a.example']",                 "127.0.0.1:1",          "anonymous = ["),
            ("trusted_proxies = ['::1']",             "127.0.0.1:1",          "anonymous = ["),
            ("anonymous = ['read']",                  "0.0.0.0:1",            ""),
            ("keys.file = 'k'",                       "127.0.0.1:1",          ""),
            ("keys.file = 'k'",                       "0.0.0.0:1",            "plaintext = true"),
            ("keys.file = 'k'\nanonymous = ['read']", "0.0.0.0:1",            "plaintext = true"),
            ("keys.file = 'k'\nplaintext = true",     "0.0.0.0:1",            ""),
            (&format!("keys.file = 'k'\n{TLS}"),      "0.0.0.0:1",            ""),
        ];
        for (text, address, step) in table {
            let checked = parse(text).unwrap().check_listener("listen", address.parse().unwrap());
            let said = checked.err().unwrap_or_default();
            assert!(said.contains(step) && said.is_empty() == step.is_empty(), "{text}: {said}");
        }
    }

    #[test]
    fn classes_are_never_granted_beside_the_whole_ledger() {
        const OIDC: &str = "[oidc]\nissuer = 'https://x.example'\naudience = ['cairn']\n";
        let ids = format!("['{}']", "1".repeat(64));
        let public = parse(&format!("public_classes = {ids}")).unwrap();
        assert_eq!(public.access.anonymous, Rights::NONE);
        assert_eq!(public.check_listener("listen", "0.0.0.0:1".parse().unwrap()), Ok(()));
        assert!(parse(&format!("{OIDC}read = ['all']\nclasses.some = {ids}")).is_ok());
        for (text, step) in [
            ("public_classes = ['stone']".to_owned(), "cairn class show"),
            (format!("public_classes = {ids}\nanonymous = ['read']"), "api.anonymous"),
            (format!("public_classes = {ids}\nanonymous = ['write']"), "api.anonymous"),
            (format!("{OIDC}classes.some = {ids}"), "api.oidc.read"),
            (format!("{OIDC}read = ['some']\nclasses.some = {ids}"), "api.oidc.read"),
        ] {
            let error = parse(&text).unwrap_err();
            assert!(error.contains(step), "{text}: {error}");
        }
    }

    #[test]
    fn variables_add_to_the_section() {
        let written: ApiSection = cairn_base::toml_text::parse_toml("hosts = ['a']").unwrap();
        let variable = |name: &str| match name {
            "CAIRN_API_HOSTS" => Some("B, c".to_owned()),
            "CAIRN_API_PLAINTEXT" => Some("true".to_owned()),
            _ => Some("/own.toml".to_owned()),
        };
        let config = written.checked_with(Path::new(""), &variable).unwrap();
        assert_eq!(config.access.hosts, Hosts::Only(["a", "b", "c"].map(str::to_owned).to_vec()));
        assert!(config.plaintext && config.access.has_credentials());
        assert_eq!(config.access.anonymous, Rights::NONE);
    }

    #[test]
    fn configured_values_are_used() {
        let config = parse(
            "access_log = true\ntrusted_proxies = ['10.0.0.0/8', '::1']\n\
             [cors]\norigins = ['https://app.example']\n\
             [keys]\nfile = 'keys.toml'\n\
             [oidc]\nissuer = 'https://issuer.example'\naudience = ['cairn']\nalgorithms = ['ES256']\n\
             [rates]\ntracked = 7\n[rates.address]\nrequests_per_s = 5\n\
             [rates.key]\ntransactions_per_s = 5\ntransactions_burst = 9\n\
             [limits]\nconnections = 3\nhead_timeout_s = 9\nbody_bytes = 5000\n\
             [tls]\ncertificates = 'tls/crt.pem'\nkey = '/run/key.pem'\nadmin = true\n",
        )
        .unwrap();
        let AccessSettings { keys, oidc, anonymous, address_rates, key_rates, .. } = config.access;
        assert_eq!(keys.as_deref(), Some(Path::new("/etc/cairn/keys.toml")));
        assert_eq!(anonymous, Rights::NONE, "who sets up keys wants them to be shown");
        let oidc = oidc.unwrap();
        assert_eq!((oidc.keys, oidc.rules.algorithms.len()), (KeySource::Discovery, 1));
        assert_eq!(address_rates.requests, Some(Rate { per_second: 5, burst: 5 }));
        assert_eq!(key_rates.transactions, Some(Rate { per_second: 5, burst: 9 }));
        assert_eq!((config.access.tracked, config.access.body_bytes), (7, 5000));
        assert_eq!(config.access.proxies.len(), 2);
        assert_eq!(config.access.origins, Origins::Only(vec!["https://app.example".to_owned()]));
        assert_eq!(config.limits.head_timeout, Duration::from_secs(9));
        let tls = config.tls.unwrap();
        assert_eq!(tls.certificates, Path::new("/etc/cairn/tls/crt.pem"));
        assert_eq!((tls.key.as_path(), config.admin_tls), (Path::new("/run/key.pem"), true));
    }

    #[test]
    fn invalid_values_are_reported_with_their_field() {
        const OIDC: &str = "[oidc]\nissuer = 'https://x.example'\naudience = ['cairn']\n";
        #[rustfmt::skip]
        let table = [
            ("colour = 'red'",                                     "colour",                    "unknown"),
            ("anonymous = ['admin']",                              "api.anonymous",             "no right"),
            ("hosts = ['a.example:9984']",                         "api.hosts",                 "a port"),
            ("hosts = ['https://a.example']",                      "api.hosts",                 "a scheme"),
            ("hosts = ['*.example']",                              "api.hosts",                 "a pattern"),
            ("trusted_proxies = ['proxy']",                        "api.trusted_proxies",       "no network"),
            ("[cors]\norigins = ['app.example']",                  "api.cors.origins",          "no scheme"),
            ("[cors]\norigins = ['*', 'https://app.example']",     "api.cors.origins",          "all and some"),
            ("[oidc]\nissuer = 'http://x.example'\naudience = ['a']", "api.oidc.issuer",        "in the clear"),
            ("[oidc]\nissuer = 'https://x.example'\naudience = []", "api.oidc.audience",        "no audience"),
            (&format!("{OIDC}audience_claim = 'clientId'"),        "api.oidc.audience_claim",   "misspelled"),
            (&format!("{OIDC}algorithms = ['HS256']"),             "HS256",                     "a shared secret"),
            (&format!("{OIDC}algorithms = ['none']"),              "none",                      "no signature"),
            (&format!("{OIDC}algorithms = []"),                    "api.oidc.algorithms",       "none at all"),
            (&format!("{OIDC}jwks_url = 'ftp://x'"),               "api.oidc.jwks_url",         "no scheme of ours"),
            (&format!("{OIDC}jwks_url = 'https://x'\njwks_file = 'y'"), "jwks_file",            "two sources"),
            (&format!("{OIDC}leeway_s = 601"),                     "api.oidc.leeway_s",         "a token that outlives itself"),
            ("[rates.key]\nrequests_per_s = 0",                    "api.rates.key.requests_per_s", "nobody"),
            ("[rates.address]\nrequests_burst = 5",                "api.rates.address.requests_per_s", "no rate"),
            ("[rates.address]\nrequests_per_s = 5\nrequests_burst = 0", "requests_burst",       "nobody"),
            ("[rates]\ntracked = 0",                               "api.rates.tracked",         "nobody"),
            ("[limits]\nconnections = 0",                          "api.limits.connections",    "nobody"),
            ("[limits]\nhead_bytes = 100",                         "api.limits.head_bytes",     "too small for a request"),
            ("[limits]\nheaders = 1",                              "api.limits.headers",        "too few"),
            ("[limits]\nbody_timeout_s = 0",                       "api.limits.body_timeout_s", "no time"),
            ("[tls]\ncertificates = 'x'",                          "key",                       "no key"),
        ];
        for (text, named, why) in table {
            let error = parse(text).unwrap_err();
            assert!(error.contains(named), "{why}: {error}");
        }
    }
}
