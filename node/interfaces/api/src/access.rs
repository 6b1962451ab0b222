//! Access control: authentication, authorization and rate limits.
//!
//! [`Access::admit`] limits the rate of the client's address, authenticates its *credential* (an API key or a token),
//! limits the rate of that credential, checks the right, and last limits the number of concurrent requests. Read its
//! parts in this order:
//!
//! * `rights` defines the right that a request needs.
//! * `classes` defines grants of single classes, which stand in for the right to read on some routes.
//! * `credentials` finds the key or token in a request.
//! * `keys` checks API keys.
//! * `tokens` checks the tokens of an issuer, whose keys `issuer` fetches. `signatures` has the cryptography.
//! * `address` finds the client's address.
//! * `rates` limits requests and transactions.
//! * `hosts` and `origins` keep foreign web pages out, before all of this. `origins` also implements CORS.
//! * `lasting` checks the credential of an open stream.
//! * `log` writes the access log.

use std::{net::IpAddr, path::PathBuf, sync::Arc, time::Duration};

use axum::{
    extract::{MatchedPath, Request},
    http::{Extensions, HeaderName, Method},
};
use cairn_base::clock::Stopwatch;
use cairn_mempool::ClientId;
use sha2::{Digest, Sha256};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use self::{
    hosts::OwnNames,
    issuer::{Issuer, TokenRejection},
    keys::{KeyEntry, Keys},
    log::RequestLog,
    rates::client_network,
    rights::{Right, is_stream, required_right},
    tokens::Bearer,
};
use crate::{
    error::ApiError,
    guard::Credential,
    pages::Pages,
    readable::routes,
    server::{PeerAddress, Tls},
};

mod address;
mod classes;
mod credentials;
mod hosts;
mod issuer;
mod keys;
mod lasting;
pub(super) mod log;
pub(super) mod origins;
mod rates;
mod rights;
mod signatures;
mod tokens;

#[cfg(test)]
mod tests;

pub use address::{Network, NotANetwork};
pub use cairn_keys::api::{GeneratedKey, generate_key};
pub use classes::{ClassId, ClassIds};
pub use hosts::Hosts;
pub use issuer::{KeySource, OidcSettings, is_secure_url, read_authorities};
pub use keys::is_key_name;
pub use origins::{Origins, is_origin};
pub use rates::Rate;
pub use rights::Rights;
pub(crate) use rights::is_write;
pub use tokens::{ALGORITHMS, TokenRules};

pub(crate) use classes::{ReadGrant, parse_classes};
pub(crate) use hosts::name_of;
pub(crate) use lasting::StreamCredential;
pub(crate) use rates::Buckets;

/// A header for an API key, besides `Authorization`.
pub(super) const KEY_HEADER: HeaderName = HeaderName::from_static("cairn-key");

/// Headers by which proxies report a client.
const PROXY_HEADERS: [&str; 4] = ["forwarded", "x-forwarded-for", "x-forwarded-host", "x-real-ip"];

/// Maximum bytes of a host or an origin in an error.
const ECHO_BYTES_MAX: usize = 100;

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
    /// A second such file, for the keys that the Kubernetes operator makes.
    pub own_keys: Option<PathBuf>,
    /// Settings for tokens of an issuer.
    pub oidc: Option<OidcSettings>,
    /// The rights of clients without a key or token.
    pub anonymous: Rights,
    /// Whether only programs of this machine have those rights, and only if they come without a proxy.
    pub anonymous_is_local: bool,
    /// The classes that every client may read.
    pub public_classes: ClassIds,
    /// Rate limits for each address.
    pub address_rates: Rates,
    /// Rate limits for each key, and for each subject of tokens.
    pub key_rates: Rates,
    /// Maximum number of addresses, and of keys, with a rate limit of their own.
    pub tracked: usize,
    /// Proxies whose `X-Forwarded-For` header is trusted.
    pub proxies: Vec<Network>,
    /// The host names that are answered, beside the server's own.
    pub hosts: Hosts,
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
    /// Whether the explorer has the page on which people sign and send transactions.
    pub explorer_try: bool,
}

impl Default for AccessSettings {
    fn default() -> Self {
        Self {
            keys: None,
            own_keys: None,
            oidc: None,
            anonymous: Rights::ALL,
            anonymous_is_local: false,
            public_classes: ClassIds::new(),
            address_rates: Rates::default(),
            key_rates: Rates::default(),
            tracked: 65_536,
            proxies: Vec::new(),
            hosts: Hosts::Only(Vec::new()),
            origins: Origins::Only(Vec::new()),
            requests: 8192,
            request_timeout: Duration::from_secs(60),
            body_bytes: 4 * 1024 * 1024,
            log: false,
            explorer: true,
            explorer_try: true,
        }
    }
}

impl AccessSettings {
    /// Whether any key or token can be accepted.
    pub fn has_credentials(&self) -> bool {
        self.keys.is_some() || self.own_keys.is_some() || self.oidc.is_some()
    }
}

/// Authenticates clients, and checks their rights and rates.
#[derive(Debug)]
pub struct Access {
    settings: AccessSettings,
    names: OwnNames,
    /// The keys of each file.
    keys: Vec<Arc<Keys>>,
    issuer: Option<Arc<Issuer>>,
    buckets: RateBuckets,
    /// Has a permit for each request that may be in progress.
    request_permits: Arc<Semaphore>,
    /// The clock of the rate limits.
    uptime: Stopwatch,
}

/// The token buckets of all clients: by [`client_network`], and by [`ClientIdentity::credential_hash`].
#[derive(Debug)]
struct RateBuckets {
    requests_by_address: Buckets<u128>,
    requests_by_key: Buckets<[u8; 32]>,
    transactions_by_address: Buckets<u128>,
    transactions_by_key: Buckets<[u8; 32]>,
}

/// The authenticated client.
#[derive(Clone, Debug)]
enum ClientIdentity {
    Anonymous,
    Key(Arc<KeyEntry>),
    Token(Bearer),
}

impl ClientIdentity {
    fn credential(&self) -> Option<Credential> {
        match self {
            Self::Anonymous => None,
            Self::Key(entry) => Some(Credential::Key(entry.name.clone())),
            Self::Token(bearer) => Some(Credential::Subject(bearer.subject.clone())),
        }
    }

    fn rights(&self, anonymous_rights: Rights) -> Rights {
        match self {
            Self::Anonymous => anonymous_rights,
            Self::Key(entry) => entry.rights,
            Self::Token(bearer) => bearer.rights,
        }
    }

    /// The classes that its credential may read.
    fn classes(&self) -> Option<&ClassIds> {
        match self {
            Self::Anonymous => None,
            Self::Key(entry) => Some(&entry.classes),
            Self::Token(bearer) => Some(&bearer.classes),
        }
    }

    /// The rate limits that replace the general ones for this client.
    fn own_rates(&self) -> Rates {
        match self {
            Self::Key(entry) => entry.rates,
            Self::Anonymous | Self::Token(_) => Rates::default(),
        }
    }

    /// Identifies the client in rate limits and queues; `None` if only its address identifies it.
    fn credential_hash(&self) -> Option<[u8; 32]> {
        let (kind, name) = match self {
            Self::Anonymous => return None,
            Self::Key(entry) => ("key", &entry.name),
            Self::Token(bearer) => ("token", &bearer.subject),
        };
        Some(Sha256::new().chain_update(kind).chain_update(name).finalize().into())
    }
}

/// The client of an admitted request. It is in the request's extensions, so that the handler can charge
/// transactions to the client's rate limits.
#[derive(Clone, Debug)]
struct AdmittedClient {
    access: Arc<Access>,
    address: IpAddr,
    identity: ClientIdentity,
}

/// Counts transactions towards the client's rate limits. A request without a socket, such as an [`InProcess`] one, has
/// no [`AdmittedClient`] and so no such limits.
pub(super) fn charge_transactions(
    extensions: &Extensions,
    transactions: usize,
) -> Result<(), ApiError> {
    match extensions.get::<AdmittedClient>() {
        Some(client) => client.charge_transactions(transactions, |rate| rate),
        None => Ok(()),
    }
}

/// Like [`charge_transactions`], but also takes them from an empty bucket.
pub(super) fn add_debt(extensions: &Extensions, transactions: usize) {
    if let Some(client) = extensions.get::<AdmittedClient>() {
        // Ignore errors: only a debt of billions of tokens is refused.
        let _ = client.charge_transactions(transactions, Rate::with_any_debt);
    }
}

/// Counts further work of an admitted request as another request. It waits for the tokens, and leaves a reserve, so that
/// the work causes no refusal of the client's other requests.
pub(super) async fn charge_further_request(extensions: &Extensions) {
    let Some(AdmittedClient { access, address, identity }) = extensions.get::<AdmittedClient>()
    else {
        return;
    };
    while let Err(wait) = access.charge_request_to_address(*address, Rate::with_reserve) {
        tokio::time::sleep(wait).await;
    }
    while let Err(wait) = access.charge_request_to_credential(identity, Rate::with_reserve) {
        tokio::time::sleep(wait).await;
    }
}

/// The key or token with which a request was admitted.
pub(super) fn admitted_credential(extensions: &Extensions) -> Option<Credential> {
    extensions.get::<AdmittedClient>()?.identity.credential()
}

/// Identifies the client of a request in the queues of admission and the mempool, where clients take turns: by its key
/// or token, or else by its address. A request without a socket comes from this process.
pub(super) fn client_id(request: &Request) -> ClientId {
    let Some(client) = request.extensions().get::<AdmittedClient>() else {
        return ClientId::Node;
    };
    match client.identity.credential_hash() {
        Some(hash) => ClientId::from_credential(&hash),
        None => ClientId::Network(client_network(client.address)),
    }
}

impl Access {
    /// Reads the files and starts to fetch the issuer's keys. Must be called within a tokio runtime
    /// if `settings` has a key file or an issuer.
    ///
    /// # Errors
    /// A sentence that names the invalid file.
    pub fn open(settings: AccessSettings) -> Result<Arc<Self>, String> {
        Self::open_with(settings, None)
    }

    /// Like [`Self::open`], for a server that also answers the host names of its certificate.
    ///
    /// # Errors
    /// As [`Self::open`].
    pub fn open_with(settings: AccessSettings, tls: Option<Arc<Tls>>) -> Result<Arc<Self>, String> {
        let names = OwnNames { listed: settings.hosts.clone(), tls };
        let files = settings.keys.iter().chain(&settings.own_keys);
        let keys = files.map(|file| Keys::open(file)).collect::<Result<_, _>>()?;
        let issuer = settings.oidc.clone().map(Issuer::open).transpose()?;
        let buckets = RateBuckets {
            requests_by_address: Buckets::new(settings.tracked),
            requests_by_key: Buckets::new(settings.tracked),
            transactions_by_address: Buckets::new(settings.tracked),
            transactions_by_key: Buckets::new(settings.tracked),
        };
        let request_permits =
            Arc::new(Semaphore::new(settings.requests.min(Semaphore::MAX_PERMITS)));
        let uptime = Stopwatch::start();
        Ok(Arc::new(Self { settings, names, keys, issuer, buckets, request_permits, uptime }))
    }

    /// Allows all requests but those of foreign web pages.
    pub fn for_everyone() -> Arc<Self> {
        Self::open(AccessSettings::default()).expect("there are no files to read")
    }

    /// The settings with which it was opened.
    pub fn settings(&self) -> &AccessSettings {
        &self.settings
    }

    /// The names of the API keys that are valid now, in no order.
    pub fn key_names(&self) -> Vec<String> {
        self.keys.iter().flat_map(|keys| keys.names()).collect()
    }

    /// Checks that no foreign web page has sent a request.
    ///
    /// # Errors
    /// When its host name or its origin is neither listed nor this server's own.
    pub(super) fn check_host_and_origin(&self, request: &Request) -> Result<(), ApiError> {
        self.names.check(request)?;
        self.settings.origins.check(request, &self.names)
    }

    /// Checks that the client of a request to the admin port may read. The API's rates and limits do not apply, so that
    /// a backup also succeeds while the API is overloaded.
    ///
    /// # Errors
    /// The failure to respond with.
    pub(super) async fn admit_reader(&self, request: &mut Request) -> Result<(), ApiError> {
        // The reference is mutable because a body is not `Sync`, and the future must be `Send`.
        let credential = self.credential(request, None)?;
        let identity = self.authenticate(credential.as_deref()).await?;
        self.authorize(request, &identity, Right::Read)
    }

    /// Checks a request, and adds the client to its log. The request counts as concurrent until the
    /// returned permit is dropped.
    ///
    /// # Errors
    /// The failure to respond with.
    pub(super) async fn admit(
        self: &Arc<Self>,
        request: &mut Request,
        request_log: &mut RequestLog,
        pages: Option<&dyn Pages>,
    ) -> Result<OwnedSemaphorePermit, ApiError> {
        let address = self.client_address(request);
        request_log.set_address(address);
        if let Some(address) = address {
            self.charge_request_to_address(address, |rate| rate).map_err(rate_limited)?;
        }

        // A stream's token is removed from the query even if a header has a credential too, because routes reject
        // unknown parameters, and logs must not contain the token.
        let mut fallback_credential = credentials::take_token_from_query(request);
        // A person who has signed in to the explorer sends the credential in a cookie.
        if fallback_credential.is_none()
            && let Some(pages) = pages
        {
            fallback_credential = pages.credential(request);
        }
        let credential = self.credential(request, fallback_credential)?;
        let identity = self.authenticate(credential.as_deref()).await?;
        request_log.set_client(&identity);
        self.charge_request_to_credential(&identity, |rate| rate).map_err(rate_limited)?;
        let grant = self.authorize_route(request, &identity, pages)?;
        request.extensions_mut().insert(grant);

        if let Some(credential) = credential.filter(|_| is_stream(request.uri().path())) {
            request.extensions_mut().insert(StreamCredential::new(Arc::clone(self), credential));
        }
        if let Some(address) = address {
            let access = Arc::clone(self);
            request.extensions_mut().insert(AdmittedClient { access, address, identity });
        }
        Arc::clone(&self.request_permits).try_acquire_owned().map_err(|_| ApiError::Overloaded)
    }

    /// `None` for a request without a socket.
    fn client_address(&self, request: &Request) -> Option<IpAddr> {
        let PeerAddress(peer) = request.extensions().get()?;
        Some(address::client_address(peer.ip(), request.headers(), &self.settings.proxies))
    }

    /// The credential in the headers, or else `fallback`.
    fn credential(
        &self,
        request: &Request,
        fallback: Option<String>,
    ) -> Result<Option<String>, ApiError> {
        if !self.settings.has_credentials() {
            // BigchainDB's clients may send keys although none are configured.
            return Ok(None);
        }
        Ok(credentials::find_in_headers(request.headers())?.or(fallback))
    }

    async fn authenticate(&self, credential: Option<&str>) -> Result<ClientIdentity, ApiError> {
        let Some(credential) = credential else { return Ok(ClientIdentity::Anonymous) };
        if !self.keys.is_empty() && keys::is_key(credential) {
            let entry = self.find_key(credential).ok_or(ApiError::BadToken("unknown API key"))?;
            return Ok(ClientIdentity::Key(entry));
        }
        let Some(issuer) = &self.issuer else {
            return Err(ApiError::BadToken("it is not an API key"));
        };
        match issuer.check_token(credential).await {
            Ok(bearer) => Ok(ClientIdentity::Token(bearer)),
            Err(TokenRejection::InvalidToken(reason)) => Err(ApiError::BadToken(reason)),
            Err(TokenRejection::KeysUnavailable) => Err(ApiError::IssuerUnreachable),
        }
    }

    /// The client of a credential that was accepted before; `None` if it is not valid any more.
    fn identify_without_fetch(&self, credential: &str) -> Option<ClientIdentity> {
        if keys::is_key(credential) {
            return self.find_key(credential).map(ClientIdentity::Key);
        }
        self.issuer.as_ref()?.check_token_without_fetch(credential).map(ClientIdentity::Token)
    }

    fn find_key(&self, key: &str) -> Option<Arc<KeyEntry>> {
        self.keys.iter().find_map(|keys| keys.find(key))
    }

    /// Checks the right that a request needs. On a route that is open to them, classes stand in for the right to read.
    /// A service without `pages`, such as the gateway, has no such route.
    fn authorize_route(
        &self,
        request: &Request,
        identity: &ClientIdentity,
        pages: Option<&dyn Pages>,
    ) -> Result<ReadGrant, ApiError> {
        let path = request.uri().path().trim_end_matches('/');
        let is_public = pages.is_some_and(|pages| pages.is_public(path));
        let right = if is_public { Right::None } else { required_right(request.method(), path) };
        let reading = self.authorize(request, identity, Right::Read);
        if right != Right::Read {
            self.authorize(request, identity, right)?;
            return Ok(if reading.is_ok() { ReadGrant::Everything } else { ReadGrant::Nothing });
        }
        let Err(refusal) = reading else { return Ok(ReadGrant::Everything) };
        let own_classes = identity.classes().into_iter().flatten();
        let classes: ClassIds = own_classes.chain(&self.settings.public_classes).cloned().collect();
        let Some(pages) = pages.filter(|_| !classes.is_empty()) else { return Err(refusal) };
        let is_anonymous = matches!(identity, ClientIdentity::Anonymous);
        match (is_open_to_classes(request, pages), is_anonymous) {
            (true, true) => Ok(ReadGrant::PublicClasses(classes)),
            (true, false) => Ok(ReadGrant::Classes(classes)),
            (false, true) => Err(ApiError::Unauthorized(
                "only some classes are public: this needs an API key or a token, as Authorization: Bearer …",
            )),
            (false, false) => Err(ApiError::Forbidden(
                "your key or token may read only some classes, and this needs the right to read everything",
            )),
        }
    }

    fn authorize(
        &self,
        request: &Request,
        identity: &ClientIdentity,
        right: Right,
    ) -> Result<(), ApiError> {
        let settings = &self.settings;
        let is_remote = settings.anonymous_is_local && !is_local(request);
        let anonymous = if is_remote { Rights::NONE } else { settings.anonymous };
        // Refusals tell whether hidden outputs exist. A key file cannot have this combination.
        if right == Right::Write
            && let ClientIdentity::Token(bearer) = identity
            && !bearer.rights.read
            && !bearer.classes.is_empty()
        {
            return Err(ApiError::Forbidden(
                "a token that reads only some classes may not write: that needs a scope of `api.oidc.read` too",
            ));
        }
        if request.extensions().get::<InProcess>().is_some()
            || identity.rights(anonymous).includes(right)
        {
            return Ok(());
        }
        let no_token_writes = settings.oidc.as_ref().is_some_and(|it| it.rules.write.is_empty());
        Err(match identity {
            ClientIdentity::Anonymous if is_remote => ApiError::Unauthorized(
                "this server has no credentials, and serves only its own machine, without a proxy: \
                 its operator must set `api.keys`, or on a node `api.anonymous`",
            ),
            ClientIdentity::Anonymous => ApiError::Unauthorized(
                "an API key or a token is needed, as Authorization: Bearer …",
            ),
            ClientIdentity::Token(_) if right == Right::Write && no_token_writes => {
                ApiError::Forbidden("no token may write until `api.oidc.write` lists its scope")
            }
            ClientIdentity::Key(_) | ClientIdentity::Token(_) => {
                ApiError::Forbidden("your key or token does not give the right to do that")
            }
        })
    }

    fn charge_request_to_address(
        &self,
        address: IpAddr,
        adjusted: fn(Rate) -> Rate,
    ) -> Result<(), Duration> {
        let Some(rate) = self.settings.address_rates.requests else { return Ok(()) };
        let network = client_network(address);
        self.buckets.requests_by_address.take(network, 1, adjusted(rate), self.uptime.elapsed())
    }

    fn charge_request_to_credential(
        &self,
        identity: &ClientIdentity,
        adjusted: fn(Rate) -> Rate,
    ) -> Result<(), Duration> {
        let rate = identity.own_rates().requests.or(self.settings.key_rates.requests);
        let Some(rate) = rate else { return Ok(()) };
        let Some(hash) = identity.credential_hash() else { return Ok(()) };
        self.buckets.requests_by_key.take(hash, 1, adjusted(rate), self.uptime.elapsed())
    }
}

impl AdmittedClient {
    fn charge_transactions(
        &self,
        transactions: usize,
        adjusted: fn(Rate) -> Rate,
    ) -> Result<(), ApiError> {
        let count = u32::try_from(transactions).unwrap_or(u32::MAX);
        let now = self.access.uptime.elapsed();
        let settings = &self.access.settings;
        let buckets = &self.access.buckets;
        if let Some(rate) = settings.address_rates.transactions.map(adjusted) {
            let network = client_network(self.address);
            buckets
                .transactions_by_address
                .take(network, count, rate, now)
                .map_err(rate_limited)?;
        }
        let key_rate = self.identity.own_rates().transactions.or(settings.key_rates.transactions);
        if let Some(rate) = key_rate.map(adjusted)
            && let Some(hash) = self.identity.credential_hash()
        {
            buckets.transactions_by_key.take(hash, count, rate, now).map_err(rate_limited)?;
        }
        Ok(())
    }
}

fn is_open_to_classes(request: &Request, pages: &dyn Pages) -> bool {
    let Some(route) = request.extensions().get::<MatchedPath>() else { return false };
    let route = route.as_str().trim_end_matches('/');
    let is_get = [Method::GET, Method::HEAD].contains(request.method());
    routes::is_open(route, is_get) || (is_get && pages.is_open_to_classes(route))
}

/// Whether a request has come from this machine, and no proxy has reported a client.
fn is_local(request: &Request) -> bool {
    let peer = request.extensions().get::<PeerAddress>();
    peer.is_none_or(|PeerAddress(peer)| peer.ip().to_canonical().is_loopback())
        && !PROXY_HEADERS.iter().any(|name| request.headers().contains_key(*name))
}

/// The beginning of a header's value, for an error.
fn echo(value: &[u8]) -> String {
    value.iter().take(ECHO_BYTES_MAX).map(|byte| char::from(*byte)).collect()
}

/// The wait is rounded up to whole seconds, so that a retry after it succeeds.
fn rate_limited(wait: Duration) -> ApiError {
    let seconds = wait.as_secs() + u64::from(wait.subsec_nanos() > 0);
    ApiError::RateLimited { retry_after_s: seconds.max(1) }
}
