//! Access control: authentication, authorization and rate limits.
//!
//! Read in this order: `rights` defines what a request needs; `keys` checks API keys; `tokens`
//! checks tokens of an issuer, whose keys `issuer` fetches; `address` finds the client's address;
//! `rates` limits requests; `origins` implements CORS; `log` writes the access log.
//! [`Access::admit`] applies the checks, the cheapest first.

use std::{net::IpAddr, path::PathBuf, sync::Arc, time::Duration};

use axum::{
    extract::Request,
    http::{HeaderMap, HeaderName, Uri, header},
};
use sha2::{Digest, Sha256};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::{error::ApiError, guard::Credential, pages::Pages, server::PeerAddress};
use cairn_base::clock::Stopwatch;
use cairn_mempool::ClientId;

mod address;
mod issuer;
mod keys;
pub(super) mod log;
pub(super) mod origins;
mod rates;
mod rights;
mod signatures;
mod tokens;

#[cfg(test)]
mod tests;

pub use address::{Network, NotANetwork};
pub use issuer::{KeySource, OidcSettings, is_safe, read_authorities};
pub use keys::{generate_key, is_key_name};
pub use origins::{Origins, is_origin};
pub use rates::Rate;
pub use rights::Rights;
pub use tokens::{ALGORITHMS, TokenRules};

use issuer::{Issuer, TokenRejection};
use keys::{Keys, Owner};
pub(crate) use rates::Buckets;
use rates::network_of;
use rights::needed;

/// A header for an API key, besides `Authorization`.
pub(super) const KEY_HEADER: HeaderName = HeaderName::from_static("cairn-key");

/// Marks a request that a sink makes inside this process. It has all rights.
#[derive(Clone, Copy, Debug)]
pub struct InProcess;

/// Rate limits of one kind of client.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rates {
    /// Limit of requests.
    pub requests: Option<Rate>,
    /// Limit of transactions.
    pub transactions: Option<Rate>,
}

/// Settings of access control.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessSettings {
    /// The file of API keys.
    pub keys: Option<PathBuf>,
    /// Settings for tokens of an issuer.
    pub oidc: Option<OidcSettings>,
    /// The rights of clients without a key or token.
    pub anonymous: Rights,
    /// Rate limits for each address.
    pub address_rates: Rates,
    /// Rate limits for each key, and for each subject of tokens.
    pub key_rates: Rates,
    /// Maximum number of addresses, and of keys, with a rate limit of their own.
    pub tracked: usize,
    /// Proxies whose `X-Forwarded-For` header is trusted.
    pub proxies: Vec<Network>,
    /// Origins that CORS allows.
    pub origins: Origins,
    /// Maximum number of concurrent requests.
    pub requests: usize,
    /// Time limit for handling a request.
    pub request_timeout: Duration,
    /// Maximum size of a body in bytes; routes may have lower limits.
    pub body_bytes: usize,
    /// Whether requests are logged.
    pub log: bool,
    /// Whether the explorer is served.
    pub explorer: bool,
    /// Whether it has the page on which people sign and send transactions.
    pub explorer_try: bool,
}

impl Default for AccessSettings {
    fn default() -> Self {
        Self {
            keys: None,
            oidc: None,
            anonymous: Rights::ALL,
            address_rates: Rates::default(),
            key_rates: Rates::default(),
            tracked: 65_536,
            proxies: Vec::new(),
            origins: Origins::Any,
            requests: 8192,
            request_timeout: Duration::from_secs(60),
            body_bytes: 4 * 1024 * 1024,
            log: false,
            explorer: true,
            explorer_try: true,
        }
    }
}

/// Checks requests.
#[derive(Debug)]
pub struct Access {
    settings: AccessSettings,
    keys: Option<Arc<Keys>>,
    issuer: Option<Arc<Issuer>>,
    buckets: AllBuckets,
    places: Arc<Semaphore>,
    since: Stopwatch,
}

#[derive(Debug)]
struct AllBuckets {
    requests_by_address: Buckets<u128>,
    requests_by_key: Buckets<[u8; 32]>,
    transactions_by_address: Buckets<u128>,
    transactions_by_key: Buckets<[u8; 32]>,
}

/// The authenticated client.
#[derive(Clone, Debug)]
enum ClientIdentity {
    Anonymous,
    Key(Arc<Owner>),
    Token { subject: String, rights: Rights },
}

impl ClientIdentity {
    fn rights(&self, anonymous: Rights) -> Rights {
        match self {
            Self::Anonymous => anonymous,
            Self::Key(owner) => owner.rights,
            Self::Token { rights, .. } => *rights,
        }
    }

    /// The key of the client's rate limit, unless only its address counts.
    fn bucket(&self) -> Option<[u8; 32]> {
        let (kind, name) = match self {
            Self::Anonymous => return None,
            Self::Key(owner) => ("key", &owner.name),
            Self::Token { subject, .. } => ("token", subject),
        };
        Some(Sha256::new().chain_update(kind).chain_update(name).finalize().into())
    }
}

/// Added to the extensions of an admitted request: whose rate limits its transactions count for.
#[derive(Clone, Debug)]
struct AdmittedClient {
    access: Arc<Access>,
    address: IpAddr,
    client: ClientIdentity,
}

/// Counts transactions towards the client's rate limit. Requests that did not pass
/// [`Access::admit`], as in tests of single routes, have none.
pub(super) fn charge(head: &axum::http::Extensions, transactions: usize) -> Result<(), ApiError> {
    match head.get::<AdmittedClient>() {
        Some(admitted) => admitted.charge(transactions),
        None => Ok(()),
    }
}

/// The key or token with which a request was admitted.
pub(super) fn credential_of(head: &axum::http::Extensions) -> Option<Credential> {
    match &head.get::<AdmittedClient>()?.client {
        ClientIdentity::Anonymous => None,
        ClientIdentity::Key(owner) => Some(Credential::Key(owner.name.clone())),
        ClientIdentity::Token { subject, .. } => Some(Credential::Subject(subject.clone())),
    }
}

/// The client in whose turn the transactions of a request wait: its key or token, or else its address. A request
/// without a socket comes from this process.
pub(super) fn client_of(request: &Request) -> ClientId {
    let Some(AdmittedClient { address, client, .. }) = request.extensions().get() else {
        return ClientId::Node;
    };
    let credential = client.bucket().map(|hash| ClientId::from_credential(&hash));
    credential.unwrap_or_else(|| ClientId::Network(network_of(*address)))
}

impl Access {
    /// Reads the files and starts to fetch the issuer's keys. Must be called within a tokio runtime
    /// if `settings` has any.
    ///
    /// # Errors
    /// A sentence that names the invalid file.
    pub fn open(settings: AccessSettings) -> Result<Arc<Self>, String> {
        let keys = settings.keys.as_deref().map(Keys::open).transpose()?;
        let issuer = settings.oidc.clone().map(Issuer::open).transpose()?;
        let buckets = AllBuckets {
            requests_by_address: Buckets::new(settings.tracked),
            requests_by_key: Buckets::new(settings.tracked),
            transactions_by_address: Buckets::new(settings.tracked),
            transactions_by_key: Buckets::new(settings.tracked),
        };
        let places = Arc::new(Semaphore::new(settings.requests.min(Semaphore::MAX_PERMITS)));
        Ok(Arc::new(Self { settings, keys, issuer, buckets, places, since: Stopwatch::start() }))
    }

    /// Allows all requests.
    pub fn for_everyone() -> Arc<Self> {
        Self::open(AccessSettings::default()).expect("there are no files to read")
    }

    /// The settings.
    pub fn settings(&self) -> &AccessSettings {
        &self.settings
    }

    /// The names of the API keys that are valid now, in no order.
    pub fn key_names(&self) -> Vec<String> {
        self.keys.as_ref().map(|it| it.names()).unwrap_or_default()
    }

    /// The client's address; `None` for a request without a socket.
    fn address_of(&self, request: &Request) -> Option<IpAddr> {
        let PeerAddress(peer) = request.extensions().get()?;
        Some(address::client(peer.ip(), request.headers(), &self.settings.proxies))
    }

    /// Checks a request, and adds the client to its log. The request counts as concurrent until the
    /// returned permit is dropped.
    ///
    /// # Errors
    /// The failure to respond with.
    pub(super) async fn admit(
        self: &Arc<Self>,
        request: &mut Request,
        request_log: &mut log::RequestLog,
        pages: Option<&dyn Pages>,
    ) -> Result<OwnedSemaphorePermit, ApiError> {
        let address = self.address_of(request);
        request_log.from(address);
        if let (Some(rate), Some(address)) = (self.settings.address_rates.requests, address) {
            let now = self.since.elapsed();
            let taken = self.buckets.requests_by_address.take(network_of(address), 1, rate, now);
            taken.map_err(too_early)?;
        }
        // Removed from the query in any case, because routes reject unknown parameters and logs
        // must not contain it.
        let in_query = token_in_query(request);
        let shown = in_query.or_else(|| pages?.credential(request));
        let client = self.client(request.headers(), shown).await?;
        request_log.is(&client);
        self.charge_request(&client)?;
        let path = request.uri().path().trim_end_matches('/');
        let is_allowed = request.extensions().get::<InProcess>().is_some()
            || client.rights(self.settings.anonymous).allow(needed(request.method(), path));
        if !is_allowed && !pages.is_some_and(|it| it.is_public(path)) {
            return Err(match client {
                ClientIdentity::Anonymous => ApiError::Unauthorized(
                    "an API key or a token is needed, as Authorization: Bearer …",
                ),
                ClientIdentity::Key(_) | ClientIdentity::Token { .. } => {
                    ApiError::Forbidden("your key or token does not give the right to do that")
                }
            });
        }
        if let Some(address) = address {
            let access = Arc::clone(self);
            request.extensions_mut().insert(AdmittedClient { access, address, client });
        }
        Arc::clone(&self.places).try_acquire_owned().map_err(|_| ApiError::Overloaded)
    }

    async fn client(
        &self,
        headers: &HeaderMap,
        in_query: Option<String>,
    ) -> Result<ClientIdentity, ApiError> {
        if self.keys.is_none() && self.issuer.is_none() {
            // BigchainDB's clients may send keys although none are configured.
            return Ok(ClientIdentity::Anonymous);
        }
        let Some(shown) = credential(headers, in_query)? else {
            return Ok(ClientIdentity::Anonymous);
        };
        match (&self.keys, &self.issuer) {
            (Some(keys), _) if keys::is_key(&shown) => {
                let owner = keys.owner(&shown);
                owner.map(ClientIdentity::Key).ok_or(ApiError::BadToken("unknown API key"))
            }
            (_, Some(issuer)) => match issuer.check_token(&shown).await {
                Ok(bearer) => {
                    Ok(ClientIdentity::Token { subject: bearer.subject, rights: bearer.rights })
                }
                Err(TokenRejection::InvalidToken(why)) => Err(ApiError::BadToken(why)),
                Err(TokenRejection::KeysUnavailable) => Err(ApiError::IssuerAway),
            },
            _ => Err(ApiError::BadToken("it is not an API key")),
        }
    }

    fn charge_request(&self, client: &ClientIdentity) -> Result<(), ApiError> {
        let own = if let ClientIdentity::Key(owner) = client { owner.requests } else { None };
        let rate = own.or(self.settings.key_rates.requests);
        let (Some(rate), Some(key)) = (rate, client.bucket()) else { return Ok(()) };
        let now = self.since.elapsed();
        self.buckets.requests_by_key.take(key, 1, rate, now).map_err(too_early)
    }
}

impl AdmittedClient {
    fn charge(&self, transactions: usize) -> Result<(), ApiError> {
        let Self { access, address, client } = self;
        let count = u32::try_from(transactions).unwrap_or(u32::MAX);
        let now = access.since.elapsed();
        let settings = &access.settings;
        let buckets = &access.buckets;
        if let Some(rate) = settings.address_rates.transactions {
            let taken =
                buckets.transactions_by_address.take(network_of(*address), count, rate, now);
            taken.map_err(too_early)?;
        }
        let own = if let ClientIdentity::Key(owner) = client { owner.transactions } else { None };
        let rate = own.or(settings.key_rates.transactions);
        let (Some(rate), Some(key)) = (rate, client.bucket()) else { return Ok(()) };
        buckets.transactions_by_key.take(key, count, rate, now).map_err(too_early)
    }
}

/// The wait is rounded up to whole seconds, so that a retry after it succeeds.
fn too_early(wait: Duration) -> ApiError {
    let seconds = wait.as_secs() + u64::from(wait.subsec_nanos() > 0);
    ApiError::RateLimited { retry_after_s: seconds.max(1) }
}

/// The key or token of a request.
fn credential(headers: &HeaderMap, in_query: Option<String>) -> Result<Option<String>, ApiError> {
    if let Some(value) = headers.get(header::AUTHORIZATION) {
        let text = value.to_str().unwrap_or_default();
        let (scheme, shown) = text.split_once(' ').unwrap_or((text, ""));
        return if scheme.eq_ignore_ascii_case("bearer") {
            Ok(Some(shown.trim().to_owned()))
        } else {
            Err(ApiError::Unauthorized("Authorization: Bearer … is what is understood"))
        };
    }
    let key = headers.get(KEY_HEADER).map(|key| key.to_str().unwrap_or_default().to_owned());
    Ok(key.or(in_query))
}

/// Removes `access_token` from the query of a stream's request. Browsers cannot set headers there.
fn token_in_query(request: &mut Request) -> Option<String> {
    let uri = request.uri();
    let query = uri.query().filter(|query| query.contains("access_token="))?;
    if !rights::is_stream(uri.path()) {
        return None;
    }
    let mut token = None;
    let mut rest = Vec::new();
    for pair in query.split('&') {
        match pair.strip_prefix("access_token=") {
            Some(value) => token = Some(value.to_owned()),
            None => rest.push(pair),
        }
    }
    let path = uri.path();
    let target =
        if rest.is_empty() { path.to_owned() } else { format!("{path}?{}", rest.join("&")) };
    // A valid target stays valid without a parameter. Otherwise the token is ignored.
    *request.uri_mut() = target.parse::<Uri>().ok()?;
    token
}

impl Rate {
    /// Parses a rate from the two fields of a file.
    ///
    /// # Errors
    /// The field, and its valid values.
    pub fn written(
        name: &str,
        per_second: Option<u32>,
        burst: Option<u32>,
    ) -> Result<Option<Self>, String> {
        match (per_second, burst) {
            (None, None) => Ok(None),
            (Some(0), _) | (None, Some(_)) => Err(format!("{name}_per_s: must be at least 1")),
            (_, Some(0)) => {
                Err(format!("{name}_burst: must be at least 1, because 0 rejects all requests"))
            }
            (Some(per_second), burst) => {
                Ok(Some(Self { per_second, burst: burst.unwrap_or(per_second) }))
            }
        }
    }
}
