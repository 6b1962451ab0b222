//! Fetches the keys of an issuer over HTTP, with limits on time and size.

use std::{path::Path, sync::Arc, time::Duration};

use axum::http::Uri;
use cairn_base::http;
use serde_json::Value;
use tokio::sync::oneshot;

use crate::access::tokens::KeySet;

/// Timeout of one request to the issuer.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum size of an issuer's document in bytes.
pub(super) const DOCUMENT_BYTES_MAX: u64 = 512 * 1024;

/// Where an issuer's keys are fetched.
pub(super) struct KeyFetcher {
    /// The issuer's URL.
    pub(super) issuer: String,
    /// `None` if the discovery document names the URL.
    pub(super) keys_url: Option<String>,
    /// `None` for the public authorities.
    pub(super) authorities: Option<http::Authorities>,
}

impl KeyFetcher {
    /// Fetches on a thread that is never joined, because a blocking DNS lookup must not delay the shutdown.
    pub(super) async fn fetch(self: &Arc<Self>) -> Result<KeySet, String> {
        let (sender, receiver) = oneshot::channel();
        let fetcher = Arc::clone(self);
        std::thread::Builder::new()
            .name("issuer-keys".to_owned())
            .spawn(move || sender.send(fetcher.fetch_blocking()))
            .map_err(|error| error.to_string())?;
        receiver.await.map_err(|_| "the thread that fetches the keys has panicked".to_owned())?
    }

    fn fetch_blocking(&self) -> Result<KeySet, String> {
        let url = match &self.keys_url {
            Some(url) => url.clone(),
            None => self.discover_keys_url()?,
        };
        let text = self.get_text(&url).map_err(|error| format!("{url}: {error}"))?;
        KeySet::parse(&text).map_err(|reason| format!("{url}: {reason}"))
    }

    fn discover_keys_url(&self) -> Result<String, String> {
        let issuer = self.issuer.trim_end_matches('/');
        let url = format!("{issuer}/.well-known/openid-configuration");
        let text = self.get_text(&url).map_err(|error| format!("{url}: {error}"))?;
        parse_keys_url(&text, &self.issuer).map_err(|reason| format!("{url}: {reason}"))
    }

    /// A loopback URL may lack TLS, so a proxy could answer with keys of its own. `settings_for` bypasses the proxy for
    /// such a URL. Redirects are not followed, so the answer comes from the URL that [`is_secure_url`] has accepted.
    fn get_text(&self, url: &str) -> Result<String, ureq::Error> {
        let tls = http::tls(self.authorities.as_ref());
        let settings = http::settings_for(&[url.to_owned()], tls);
        let agent = settings.timeout_global(Some(REQUEST_TIMEOUT)).build().new_agent();
        let mut response = agent.get(url).call()?;
        if response.status() != 200 {
            return Err(ureq::Error::StatusCode(response.status().as_u16()));
        }
        response.body_mut().with_config().limit(DOCUMENT_BYTES_MAX).read_to_string()
    }
}

/// Whether the URL uses TLS or a loopback address, so that the response is authentic.
pub fn is_secure_url(url: &str) -> bool {
    let Ok(url) = url.parse::<Uri>() else { return false };
    match (url.scheme_str(), url.host()) {
        (Some("https"), Some(_)) => true,
        (Some("http"), Some(host)) => matches!(host, "localhost" | "127.0.0.1" | "[::1]"),
        _ => false,
    }
}

/// Reads the certificates of authorities from a PEM file.
///
/// # Errors
/// A sentence that names the file.
pub fn read_authorities(file: &Path) -> Result<http::Authorities, String> {
    http::read_authorities(file).map_err(|fault| format!("{}: {fault}", file.display()))
}

/// The URL of the keys in a discovery document, whose `issuer` must match (OpenID Connect
/// Discovery, 4.3).
fn parse_keys_url(text: &str, issuer: &str) -> Result<String, String> {
    let document: Value = serde_json::from_str(text).map_err(|error| error.to_string())?;
    let field = |name: &str| {
        let value = document.get(name).and_then(Value::as_str);
        value.map(str::to_owned).ok_or_else(|| format!("lacks {name}"))
    };
    if field("issuer")? != issuer {
        return Err(format!("is of another issuer than {issuer}"));
    }
    let url = field("jwks_uri")?;
    if !is_secure_url(&url) {
        return Err("its jwks_uri is not https".to_owned());
    }
    Ok(url)
}
