//! The settings of HTTP clients: certificate authorities, proxies, redirects and the user agent.
//!
//! Callers add their own timeouts. Buckets, webhooks and the operator have asynchronous clients, and say why.

use std::{fs, io, net::IpAddr, path::Path, time::Duration};

use ureq::{
    Agent,
    config::ConfigBuilder,
    http::Uri,
    tls::{Certificate, PemItem, RootCerts, TlsConfig, parse_pem},
    typestate::AgentScope,
};

/// The header `User-Agent` of Cairn's requests.
pub const USER_AGENT: &str = concat!("cairn/", env!("CARGO_PKG_VERSION"));

/// The number of redirects for a client that follows them. Its requests must carry no secret.
pub const REDIRECTS_MAX: u32 = 10;

/// Largest file of CA certificates, in bytes.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// The certificates of the authorities that a client trusts.
pub type Authorities = Vec<Certificate<'static>>;

/// Why CA certificates cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum AuthoritiesFault {
    /// The file cannot be read.
    #[error("cannot be read: {0}")]
    Unreadable(io::Error),
    /// The file has so many bytes.
    #[error("{0} bytes are too many for a file of certificates")]
    TooLarge(u64),
    /// The text is invalid PEM.
    #[error(transparent)]
    Pem(Box<dyn std::error::Error + Send + Sync>),
    /// The text has no certificate.
    #[error("contains no PEM certificate, which begins with -----BEGIN CERTIFICATE-----")]
    Empty,
}

/// Settings with the proxy of the environment. Every status is a response, and no redirect is followed, because a
/// request may carry an API key.
pub fn settings(tls: TlsConfig) -> ConfigBuilder<AgentScope> {
    Agent::config_builder()
        .http_status_as_error(false)
        .max_redirects(0)
        .user_agent(USER_AGENT)
        .tls_config(tls)
}

/// Settings for requests to these URLs. If all are on this machine, they bypass the proxy, because a proxy would
/// connect to its own machine.
pub fn settings_for(urls: &[String], tls: TlsConfig) -> ConfigBuilder<AgentScope> {
    if urls.iter().all(|url| is_loopback(url)) { settings(tls).proxy(None) } else { settings(tls) }
}

fn is_loopback(url: &str) -> bool {
    let Ok(uri) = url.parse::<Uri>() else { return false };
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    host.eq_ignore_ascii_case("localhost") || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

/// Settings for admin ports, which are reached without a proxy. The timeout covers a whole request.
pub fn admin_settings(tls: TlsConfig, timeout: Duration) -> ConfigBuilder<AgentScope> {
    settings(tls).proxy(None).timeout_global(Some(timeout))
}

/// The body of a page of an admin port without TLS, if it comes with status 200 within a second.
pub fn probe(url: &str) -> Option<String> {
    let agent = admin_settings(tls(None), Duration::from_secs(1)).build().new_agent();
    let mut response = agent.get(url).call().ok().filter(|it| it.status() == 200)?;
    response.body_mut().read_to_string().ok()
}

/// TLS settings that trust only these authorities, or without any those that browsers trust.
pub fn tls(authorities: Option<&Authorities>) -> TlsConfig {
    let roots = authorities.map_or(RootCerts::WebPki, |it| RootCerts::new_with_certs(it));
    TlsConfig::builder().root_certs(roots).build()
}

/// Reads the certificates of a PEM file, which must have at least one.
pub fn read_authorities(path: &Path) -> Result<Authorities, AuthoritiesFault> {
    let size = fs::metadata(path).map_err(AuthoritiesFault::Unreadable)?.len();
    if size > FILE_BYTES_MAX {
        return Err(AuthoritiesFault::TooLarge(size));
    }
    parse_authorities(&fs::read(path).map_err(AuthoritiesFault::Unreadable)?)
}

/// Reads the certificates of a PEM text, which must have at least one.
pub fn parse_authorities(pem: &[u8]) -> Result<Authorities, AuthoritiesFault> {
    let mut found = Vec::new();
    for item in parse_pem(pem) {
        let item = item.map_err(|error| AuthoritiesFault::Pem(error.into()))?;
        if let PemItem::Certificate(certificate) = item {
            found.push(certificate);
        }
    }
    if found.is_empty() { Err(AuthoritiesFault::Empty) } else { Ok(found) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_this_machine_is_loopback() {
        for url in ["http://127.0.0.1:9984", "https://LocalHost/ledger", "http://[::1]:9984"] {
            assert!(is_loopback(url), "{url}");
        }
        for url in ["http://localhost.example", "http://10.0.0.1", "http://a/127.0.0.1", ""] {
            assert!(!is_loopback(url), "{url}");
        }
    }
}
