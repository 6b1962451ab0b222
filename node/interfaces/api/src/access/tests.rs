//! Valid and invalid tokens, and issuers that change their keys or do not respond.

use std::sync::{
    LazyLock,
    atomic::{AtomicUsize, Ordering},
};

use axum::{Json, Router, routing::get};
use jsonwebtoken::{Algorithm, Header};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::net::TcpListener;

use super::{
    issuer::{Issuer, KeySource, TokenRejection},
    tokens::{InvalidToken, KeySet, check_token},
    *,
};
use cairn_base::clock;
use signer::{Signer, base64url, encode, jwk};

mod signer;

/// One signing key of each family.
struct Signers {
    rsa: Signer,
    ec: Signer,
    ed: Signer,
    other: Signer,
}

static SIGNERS: LazyLock<Signers> = LazyLock::new(|| Signers {
    rsa: Signer::rsa(),
    ec: Signer::p256(),
    ed: Signer::ed25519(),
    other: Signer::p256(),
});

fn published() -> Value {
    let mut for_encryption = jwk(&SIGNERS.ec, Algorithm::ES256, "encryption");
    for_encryption["use"] = json!("enc");
    json!({"keys": [
        jwk(&SIGNERS.rsa, Algorithm::RS256, "rsa"),
        jwk(&SIGNERS.ec, Algorithm::ES256, "ec"),
        jwk(&SIGNERS.ed, Algorithm::EdDSA, "ed"),
        for_encryption,
        {"kty": "oct", "k": "c2VjcmV0", "alg": "HS256", "kid": "secret"},
        {"kty": "something new", "kid": "new"},
    ]})
}

const ISSUER: &str = "https://issuer.example";

fn rules() -> TokenRules {
    TokenRules {
        issuer: ISSUER.to_owned(),
        audience: vec!["cairn".to_owned()],
        audience_claim: "aud".to_owned(),
        algorithms: ALGORITHMS.to_vec(),
        leeway_s: 30,
        scopes_claim: "scope".to_owned(),
        read: vec!["ledger:read".to_owned(), "ledger:admin".to_owned()],
        write: vec!["ledger:write".to_owned()],
        classes: std::collections::BTreeMap::new(),
    }
}

fn now_s() -> u64 {
    clock::unix_ms() / 1000
}

/// The claims of a valid token, with a change.
fn claims(change: Value) -> Value {
    let mut claims = json!({
        "iss": ISSUER, "aud": "cairn", "sub": "alice", "exp": now_s() + 300,
        "scope": "openid ledger:read",
    });
    for (name, value) in change.as_object().unwrap() {
        claims[name] = value.clone();
    }
    claims
}

fn token(key: &Signer, algorithm: Algorithm, name: Option<&str>, change: Value) -> String {
    let header = Header { kid: name.map(str::to_owned), ..Header::new(algorithm) };
    encode(&header, &claims(change), key)
}

/// A token with a header that libraries would not write.
fn forged(header: &Value, signature: &str) -> String {
    let parts = [header.to_string(), claims(json!({})).to_string(), signature.to_owned()];
    parts.map(|part| base64url(part.as_bytes())).join(".")
}

#[test]
fn an_access_token_of_cognito_names_its_audience_as_client_id() {
    let keys = KeySet::parse(&published().to_string()).unwrap();
    let cognito = TokenRules { audience_claim: "client_id".to_owned(), ..rules() };
    let header = Header { kid: Some("rsa".to_owned()), ..Header::new(Algorithm::RS256) };
    for (mut claims, by_client_id, by_default) in [
        (json!({"client_id": "cairn"}), true, false),
        (json!({"client_id": "web"}), false, false),
        (json!({"client_id": "cairn", "aud": "web"}), false, false),
        (json!({"aud": "cairn", "token_use": "id"}), false, true),
        (json!({}), false, false),
    ] {
        claims["iss"] = json!(ISSUER);
        claims["exp"] = json!(now_s() + 300);
        let token = encode(&header, &claims, &SIGNERS.rsa);
        assert_eq!(check_token(&token, &keys, &cognito).is_ok(), by_client_id, "{claims}");
        assert_eq!(check_token(&token, &keys, &rules()).is_ok(), by_default, "{claims}");
    }
}

#[test]
fn a_good_token_gives_the_rights_that_its_scopes_name() {
    let keys = KeySet::parse(&published().to_string()).unwrap();
    let Signers { rsa, ec, ed, .. } = &*SIGNERS;
    let read = Rights { read: true, write: false };
    let late = json!({"exp": now_s() - 10, "nbf": now_s() + 10});
    #[rustfmt::skip]
    let table = [
        (token(rsa, Algorithm::RS256, Some("rsa"), json!({})),                        read, "RSA"),
        (token(ec, Algorithm::ES256, Some("ec"), json!({})),                          read, "P-256"),
        (token(ed, Algorithm::EdDSA, Some("ed"), json!({})),                          read, "ed25519"),
        (token(ed, Algorithm::EdDSA, None, json!({})),                                read, "no name, and one key that fits"),
        (token(ec, Algorithm::ES256, Some("ec"), json!({"aud": ["web", "cairn"]})),   read, "one audience of many"),
        (token(ec, Algorithm::ES256, Some("ec"), late),                               read, "clocks may be apart"),
        (token(ec, Algorithm::ES256, Some("ec"), json!({"scope": "ledger:write ledger:admin"})), Rights::ALL, "both"),
        (token(ec, Algorithm::ES256, Some("ec"), json!({"scope": ["ledger:write"]})), Rights { read: false, write: true }, "a list"),
        (token(ec, Algorithm::ES256, Some("ec"), json!({"scope": "ledger:reader"})),  Rights::NONE, "none of ours"),
        (token(ec, Algorithm::ES256, Some("ec"), json!({"scope": 5})),                Rights::NONE, "nonsense"),
    ];
    for (token, rights, why) in table {
        let bearer =
            check_token(&token, &keys, &rules()).unwrap_or_else(|no| panic!("{why}: {no:?}"));
        assert_eq!((bearer.subject.as_str(), bearer.rights), ("alice", rights), "{why}");
    }
    let nested =
        json!({"realm_access": {"roles": ["ledger:write"]}, "https://x.example/r": "ledger:read"});
    let token = token(ec, Algorithm::ES256, Some("ec"), nested);
    for (claim, rights) in [
        ("realm_access.roles", Rights { read: false, write: true }),
        ("https://x.example/r", read),
        ("realm_access.nothing", Rights::NONE),
    ] {
        let rules = TokenRules { scopes_claim: claim.to_owned(), ..rules() };
        assert_eq!(check_token(&token, &keys, &rules).unwrap().rights, rights, "{claim}");
    }
    let stones = ClassIds::from(["1".repeat(64).parse().unwrap()]);
    for (scope, expected) in [("ledger:write", stones.clone()), ("other", ClassIds::new())] {
        let classes = [(scope.to_owned(), stones.clone())].into();
        let rules =
            TokenRules { scopes_claim: "realm_access.roles".to_owned(), classes, ..rules() };
        let bearer = check_token(&token, &keys, &rules).unwrap();
        assert_eq!((bearer.rights.read, bearer.classes), (false, expected), "{scope}");
    }
    let without_scopes = TokenRules { read: vec![], write: vec![], ..rules() };
    assert_eq!(check_token(&token, &keys, &without_scopes).unwrap().rights, read);
}

#[test]
fn every_supported_algorithm_accepts_only_the_signed_claims() {
    let p384 = Signer::p384();
    let more = base64url(claims(json!({"scope": "ledger:write"})).to_string().as_bytes());
    for algorithm in ALGORITHMS {
        let key = match algorithm {
            Algorithm::ES256 => &SIGNERS.ec,
            Algorithm::ES384 => &p384,
            Algorithm::EdDSA => &SIGNERS.ed,
            _ => &SIGNERS.rsa,
        };
        let keys = KeySet::parse(&json!({"keys": [jwk(key, algorithm, "k")]}).to_string()).unwrap();
        let good = token(key, algorithm, Some("k"), json!({}));
        assert!(check_token(&good, &keys, &rules()).is_ok(), "{algorithm:?}");
        let changed = good.replace(good.split('.').nth(1).unwrap(), &more);
        let forgery = InvalidToken::Because("the token's signature is invalid");
        assert_eq!(check_token(&changed, &keys, &rules()), Err(forgery), "{algorithm:?}");
    }
}

#[test]
fn invalid_tokens_are_rejected_with_a_reason() {
    let keys = KeySet::parse(&published().to_string()).unwrap();
    let Signers { rsa, ec, other, .. } = &*SIGNERS;
    let by = |change: Value| token(ec, Algorithm::ES256, Some("ec"), change);
    let good = by(json!({}));
    let head = good.split_once('.').unwrap().0;
    let signature = good.rsplit_once('.').unwrap().1;
    let more = base64url(claims(json!({"scope": "ledger:write"})).to_string().as_bytes());
    let modulus = published()["keys"][0]["n"].as_str().unwrap().to_owned();
    let secret = Signer::Secret(modulus.into_bytes());
    let without = |name: &str| {
        let mut claims = claims(json!({}));
        claims.as_object_mut().unwrap().remove(name);
        let header = Header { kid: Some("ec".to_owned()), ..Header::new(Algorithm::ES256) };
        encode(&header, &claims, ec)
    };
    let because = InvalidToken::Because;
    let unreadable = because("the token cannot be read");
    let way = because("the token's signature algorithm is not supported");
    let forgery = because("the token's signature is invalid");
    #[rustfmt::skip]
    let table = [
        (String::new(),                                                    unreadable,  "nothing"),
        ("a.b.c".to_owned(),                                               unreadable,  "three parts of nonsense"),
        (good.rsplit_once('.').unwrap().0.to_owned(),                      unreadable,  "no signature"),
        (by(json!({"exp": now_s() - 31})),                                 because("the token has expired"), "by a second more than clocks may be apart"),
        (by(json!({"nbf": now_s() + 40})),                                 because("the token is not valid yet"), "from the future"),
        (by(json!({"iss": "https://evil.example"})),                       because("the token has another issuer"), ""),
        (by(json!({"aud": "web"})),                                        because("the token is for another audience"), ""),
        (without("exp"),                                                   because("the token lacks exp or iss"), "valid for ever"),
        (without("iss"),                                                   because("the token lacks exp or iss"), "by whom?"),
        (without("aud"),                                                   because("the token lacks aud; for an issuer that writes none, set api.oidc.audience_claim"), "for whom?"),
        (forged(&json!({"alg": "none", "kid": "ec"}), ""),                 unreadable,  "not signed, and says so"),
        (forged(&json!({"alg": "ES256", "kid": "ec"}), "no signature"),    forgery,     "not signed, and does not say so"),
        (forged(&json!({"alg": "ES256", "kid": "ec", "crit": ["x"], "x": 1}), ""), unreadable, "demands what we do not know"),
        (token(&secret, Algorithm::HS256, Some("rsa"), json!({})),         way,         "the public key as a secret"),
        (token(&secret, Algorithm::HS256, Some("secret"), json!({})),      way,         "a secret"),
        (token(other, Algorithm::ES256, Some("ec"), json!({})),            forgery,     "another key under a known name"),
        (format!("{head}.{more}.{signature}"),                             forgery,     "more rights than were signed"),
        (token(other, Algorithm::ES256, Some("new"), json!({})),           InvalidToken::KeyUnknown, "a name that is not known"),
        (token(ec, Algorithm::ES256, Some("encryption"), json!({})),       InvalidToken::KeyUnknown, "a key for encryption"),
        (token(ec, Algorithm::ES256, Some("rsa"), json!({})),              InvalidToken::KeyUnknown, "the name of a key of another kind"),
        (token(rsa, Algorithm::RS512, Some("rsa"), json!({})),             InvalidToken::KeyUnknown, "a key that is for RS256"),
    ];
    for (token, wanted, why) in table {
        assert_eq!(check_token(&token, &keys, &rules()), Err(wanted), "{why}: {token}");
    }
    let only_rsa = TokenRules { algorithms: vec![Algorithm::RS256], ..rules() };
    assert_eq!(check_token(&good, &keys, &only_rsa), Err(way), "ES256 was not asked for");
    let [one, two] = ["one", "two"].map(|name| jwk(ec, Algorithm::ES256, name));
    let two = KeySet::parse(&json!({"keys": [one, two]}).to_string()).unwrap();
    let nameless = token(ec, Algorithm::ES256, None, json!({}));
    let choice = because("the token does not name its signing key");
    assert_eq!(check_token(&nameless, &two, &rules()), Err(choice));
}

#[test]
fn a_set_of_keys_is_bounded_and_holds_one_that_signs() {
    let ec = jwk(&SIGNERS.ec, Algorithm::ES256, "ec");
    #[rustfmt::skip]
    let table = [
        ("nonsense".to_owned(),                                    "expected",  "no JSON"),
        ("{}".to_owned(),                                          "list",      "no list"),
        (json!({"keys": []}).to_string(),                          "no key",    "an empty list"),
        (json!({"keys": [{"kty": "oct", "k": "eA"}]}).to_string(), "no key",    "a secret"),
        (json!({"keys": vec![ec; 101]}).to_string(),               "at most",   "too many"),
    ];
    for (text, word, why) in table {
        let error = KeySet::parse(&text).unwrap_err();
        assert!(error.contains(word), "{why}: {error}");
    }
}

/// An issuer on this machine.
struct Local {
    url: String,
    keys: Arc<Mutex<Option<Value>>>,
    asked: Arc<AtomicUsize>,
}

impl Local {
    async fn start(says_issuer: Option<&str>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let keys = Arc::new(Mutex::new(None::<Value>));
        let asked = Arc::new(AtomicUsize::new(0));
        let issuer = says_issuer.unwrap_or(&url);
        let document = json!({"issuer": issuer, "jwks_uri": format!("{url}/keys")});
        let shown = Arc::clone(&keys);
        let count = Arc::clone(&asked);
        let answer = async move || {
            count.fetch_add(1, Ordering::SeqCst);
            shown.lock().clone().map(Json).ok_or(axum::http::StatusCode::SERVICE_UNAVAILABLE)
        };
        let router = Router::new()
            .route("/.well-known/openid-configuration", get(async || Json(document)))
            .route("/keys", get(answer));
        tokio::spawn(async { axum::serve(listener, router).await });
        Self { url, keys, asked }
    }

    fn shows(&self, name: &str, key: &Signer) {
        *self.keys.lock() = Some(json!({"keys": [jwk(key, Algorithm::ES256, name)]}));
    }

    fn settings(&self) -> OidcSettings {
        OidcSettings {
            rules: TokenRules { issuer: self.url.clone(), read: vec![], ..rules() },
            keys: KeySource::Discovery,
            authorities: None,
            refresh: Duration::from_secs(3600),
        }
    }

    fn token(&self, key: &Signer, name: &str) -> String {
        token(key, Algorithm::ES256, Some(name), json!({"iss": self.url}))
    }
}

const UNKNOWN: TokenRejection =
    TokenRejection::InvalidToken("the token is signed with a key that its issuer does not publish");

#[tokio::test]
async fn keys_are_cached_and_fetched_again_at_a_limited_rate() {
    let local = Local::start(None).await;
    let ec = &SIGNERS.ec;
    let other = &SIGNERS.other;
    local.shows("first", ec);
    let issuer = Issuer::open(local.settings()).unwrap();
    // The first request waits for the first fetch.
    let bearer = issuer.check_token(&local.token(ec, "first")).await.unwrap();
    assert_eq!((bearer.subject.as_str(), bearer.rights.read), ("alice", true));

    // The keys were just fetched, so an unknown key triggers no other fetch.
    local.shows("second", other);
    let before = local.asked.load(Ordering::SeqCst);
    for _ in 0..100 {
        assert_eq!(issuer.check_token(&local.token(other, "second")).await, Err(UNKNOWN));
    }
    assert_eq!(local.asked.load(Ordering::SeqCst), before);

    // Later it does: the new keys replace the old ones.
    issuer.expire_last_fetch();
    assert!(issuer.check_token(&local.token(other, "second")).await.is_ok());
    assert_eq!(issuer.check_token(&local.token(ec, "first")).await, Err(UNKNOWN));
    assert_eq!(local.asked.load(Ordering::SeqCst), before + 1);

    // While the issuer does not respond, the cached keys stay valid.
    *local.keys.lock() = None;
    issuer.expire_last_fetch();
    assert_eq!(issuer.check_token(&local.token(ec, "first")).await, Err(UNKNOWN));
    assert!(issuer.check_token(&local.token(other, "second")).await.is_ok());
}

#[test]
fn an_issuer_on_this_machine_is_reached_without_the_proxy() {
    let silent_proxy = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    // Only another process can have another environment.
    let run = std::process::Command::new(std::env::current_exe().unwrap())
        .arg("keys_are_cached_and_fetched_again_at_a_limited_rate")
        .env("ALL_PROXY", format!("http://{}", silent_proxy.local_addr().unwrap()))
        .env_remove("NO_PROXY")
        .env_remove("no_proxy")
        .output()
        .unwrap();
    let printed = String::from_utf8_lossy(&run.stdout);
    assert!(printed.contains("ok. 1 passed"), "{printed}");
}

#[tokio::test]
async fn an_invalid_key_file_keeps_the_keys_and_is_reported() {
    let file = std::env::temp_dir().join(format!("cairn-issuer-keys-{}", std::process::id()));
    let valid = json!({"keys": [jwk(&SIGNERS.ec, Algorithm::ES256, "first")]}).to_string();
    std::fs::write(&file, &valid).unwrap();
    let local = Local::start(None).await;
    let settings = OidcSettings { keys: KeySource::File(file.clone()), ..local.settings() };
    let issuer = Issuer::open(settings).unwrap();
    let is_rejected =
        || crate::files::rejected_files().iter().any(|why| why.contains("cairn-issuer-keys-"));

    std::fs::write(&file, r#"{"keys": []}"#).unwrap();
    issuer.reload_key_file(&file);
    assert!(is_rejected());
    assert!(issuer.check_token(&local.token(&SIGNERS.ec, "first")).await.is_ok());

    std::fs::write(&file, valid).unwrap();
    issuer.reload_key_file(&file);
    assert!(!is_rejected());
    std::fs::remove_file(&file).unwrap();
}

#[tokio::test]
async fn tokens_cannot_be_checked_before_the_issuer_responds() {
    let local = Local::start(None).await;
    let issuer = Issuer::open(local.settings()).unwrap();
    let token = local.token(&SIGNERS.ec, "first");
    assert_eq!(issuer.check_token(&token).await, Err(TokenRejection::KeysUnavailable));
    local.shows("first", &SIGNERS.ec);
    issuer.expire_last_fetch();
    assert!(issuer.check_token(&token).await.is_ok(), "it came back");

    // The discovery document must name the configured issuer.
    let stranger = Local::start(Some("https://evil.example")).await;
    stranger.shows("first", &SIGNERS.ec);
    let issuer = Issuer::open(stranger.settings()).unwrap();
    let token = stranger.token(&SIGNERS.ec, "first");
    assert_eq!(issuer.check_token(&token).await, Err(TokenRejection::KeysUnavailable));
}

#[test]
fn issuers_need_tls_or_a_loopback_address() {
    for (url, safe) in [
        ("https://issuer.example/realms/x", true),
        ("http://localhost:8080", true),
        ("http://127.0.0.1:8080/x", true),
        ("http://[::1]:8080/x", true),
        ("http://issuer.example", false),
        ("http://127.0.0.1.evil.example", false),
        ("file:///etc/passwd", false),
        ("issuer.example", false),
        ("", false),
    ] {
        assert_eq!(is_secure_url(url), safe, "{url}");
    }
}

#[tokio::test]
async fn the_credential_of_a_busy_stream_ends_when_its_token_expires() {
    let scratch = cairn_testing::Scratch::new("lasting-token");
    let file = scratch.0.join("jwks.json");
    std::fs::write(&file, published().to_string()).unwrap();
    let oidc = OidcSettings {
        rules: TokenRules { leeway_s: 0, ..rules() },
        keys: KeySource::File(file),
        authorities: None,
        refresh: Duration::from_secs(3600),
    };
    let access = Access::open(AccessSettings { oidc: Some(oidc), ..Default::default() }).unwrap();
    let expiry_s = now_s() + 2;
    let token = token(&SIGNERS.ec, Algorithm::ES256, Some("ec"), json!({"exp": expiry_s}));
    let credential = StreamCredential::new(access, token);
    // Each event of a stream drops the wait.
    let event = Duration::from_millis(20);
    while tokio::time::timeout(event, credential.wait_until_invalid()).await.is_err() {
        assert!(now_s() < expiry_s + 120, "the stream outlasts its token");
    }
    assert!(now_s() >= expiry_s);
}
