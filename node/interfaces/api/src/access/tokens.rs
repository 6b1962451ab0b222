//! Checks tokens with the keys of their issuer (RFC 7519, RFC 7517).
//!
//! Only asymmetric signatures are accepted: with a shared secret, every validator could issue
//! tokens. Of the fields in a token's header that locate its key, only the key id is used.

use std::fmt;

use jsonwebtoken::{
    Algorithm, DecodingKey, Header, Validation, decode, decode_header,
    errors::ErrorKind,
    jwk::{Jwk, PublicKeyUse},
};
use serde_json::{Map, Value};

use super::{rights::Rights, signatures};

/// Maximum number of keys of an issuer.
const KEYS_MAX: usize = 100;

/// The supported signature algorithms, which are also the default.
pub const ALGORITHMS: [Algorithm; 9] = [
    Algorithm::ES256,
    Algorithm::ES384,
    Algorithm::EdDSA,
    Algorithm::PS256,
    Algorithm::PS384,
    Algorithm::PS512,
    Algorithm::RS256,
    Algorithm::RS384,
    Algorithm::RS512,
];

/// The requirements for tokens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenRules {
    /// The issuer.
    pub issuer: String,
    /// The accepted audiences; a token needs one of them.
    pub audience: Vec<String>,
    /// The claim that names the audience: `aud`, or another one if the issuer writes none.
    pub audience_claim: String,
    /// The accepted signature algorithms.
    pub algorithms: Vec<Algorithm>,
    /// Tolerated difference between clocks, in seconds.
    pub leeway_s: u64,
    /// The claim with the client's scopes: a name, or a path of names separated by dots.
    pub scopes_claim: String,
    /// Scopes that allow reads; a token needs one of them. If empty, all tokens allow reads.
    pub read: Vec<String>,
    /// The same for submitting transactions.
    pub write: Vec<String>,
}

/// The client of a valid token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Bearer {
    pub(super) subject: String,
    pub(super) rights: Rights,
}

/// Why a token is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum InvalidToken {
    /// Its key is unknown. The issuer may have newer keys.
    KeyUnknown,
    Because(&'static str),
}

/// An issuer's keys.
pub(super) struct KeySet(Vec<IssuerKey>);

struct IssuerKey {
    name: Option<String>,
    /// The only algorithm of the key, if the issuer specifies one.
    algorithm: Option<Algorithm>,
    key: DecodingKey,
}

impl fmt::Debug for KeySet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} keys", self.0.len())
    }
}

impl KeySet {
    /// Parses a JWKS. Keys for other purposes and of unsupported types are ignored.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let set: Value = serde_json::from_str(text).map_err(|error| error.to_string())?;
        let keys = set.get("keys").and_then(Value::as_array).ok_or("lacks a list of keys")?;
        if keys.len() > KEYS_MAX {
            return Err(format!("lists {} keys, at most {KEYS_MAX} are read", keys.len()));
        }
        let known: Vec<_> = keys.iter().filter_map(IssuerKey::read).collect();
        if known.is_empty() {
            return Err("lists no key that could sign a token".to_owned());
        }
        Ok(Self(known))
    }

    /// The key that the token names. A token without a key id is accepted only if there is a single
    /// key, so that its check costs one verification.
    fn find(&self, header: &Header) -> Result<&DecodingKey, InvalidToken> {
        let fits = |known: &&IssuerKey| {
            known.key.family() == header.alg.family()
                && known.algorithm.is_none_or(|algorithm| algorithm == header.alg)
        };
        let mut fitting = self.0.iter().filter(fits);
        match &header.kid {
            Some(name) => {
                let mut named = fitting.filter(|known| known.name.as_ref() == Some(name));
                named.next().map(|known| &known.key).ok_or(InvalidToken::KeyUnknown)
            }
            None => match (fitting.next(), fitting.next()) {
                (Some(only), None) => Ok(&only.key),
                (None, _) => Err(InvalidToken::KeyUnknown),
                (Some(_), Some(_)) => {
                    Err(InvalidToken::Because("the token does not name its signing key"))
                }
            },
        }
    }
}

impl IssuerKey {
    fn read(written: &Value) -> Option<Self> {
        let jwk: Jwk = serde_json::from_value(written.clone()).ok()?;
        if !matches!(jwk.common.public_key_use, None | Some(PublicKeyUse::Signature)) {
            return None;
        }
        let algorithm = match jwk.common.key_algorithm {
            None => None,
            Some(named) => Some(Algorithm::try_from(named).ok()?),
        };
        let key = DecodingKey::from_jwk(&jwk).ok()?;
        let families = ALGORITHMS.map(Algorithm::family);
        families.contains(&key.family()).then_some(Self { name: jwk.common.key_id, algorithm, key })
    }
}

/// Checks a token.
pub(super) fn check_token(
    token: &str,
    keys: &KeySet,
    rules: &TokenRules,
) -> Result<Bearer, InvalidToken> {
    let unreadable = InvalidToken::Because("the token cannot be read");
    let header = decode_header(token).map_err(|_| unreadable)?;
    if !rules.algorithms.contains(&header.alg) {
        return Err(InvalidToken::Because("the token's signature algorithm is not supported"));
    }
    // The token requires an extension, and none is supported.
    if header.crit.is_some() {
        return Err(unreadable);
    }
    let key = keys.find(&header)?;
    let needs_aud = rules.audience_claim == "aud";
    let mut validation = Validation::new(header.alg);
    validation.set_required_spec_claims(if needs_aud {
        &["exp", "iss", "aud"][..]
    } else {
        &["exp", "iss"][..]
    });
    validation.set_issuer(std::slice::from_ref(&rules.issuer));
    // A token whose `aud` names only other services is refused, whatever its other claims say.
    validation.set_audience(&rules.audience);
    validation.validate_nbf = true;
    validation.leeway = rules.leeway_s;
    signatures::install();
    let read = decode::<Map<String, Value>>(token, key, &validation);
    let claims = read.map_err(|error| InvalidToken::Because(reason(error.kind())))?.claims;
    let named = claims.get(&rules.audience_claim).and_then(Value::as_str);
    if !needs_aud && !rules.audience.iter().any(|it| Some(it.as_str()) == named) {
        return Err(InvalidToken::Because(reason(&ErrorKind::InvalidAudience)));
    }
    Ok(Bearer { subject: subject(&claims), rights: rights(&claims, rules) })
}

fn reason(kind: &ErrorKind) -> &'static str {
    match kind {
        ErrorKind::InvalidSignature => "the token's signature is invalid",
        ErrorKind::ExpiredSignature => "the token has expired",
        ErrorKind::ImmatureSignature => "the token is not valid yet",
        ErrorKind::InvalidIssuer => "the token has another issuer",
        ErrorKind::InvalidAudience => "the token is for another audience",
        ErrorKind::MissingRequiredClaim(name) if name == "aud" => {
            "the token lacks aud; for an issuer that writes none, set api.oidc.audience_claim"
        }
        ErrorKind::MissingRequiredClaim(_) => "the token lacks exp or iss",
        // Other errors, including those of later versions of the library, also mean that the token
        // is invalid.
        _ => "the token cannot be read",
    }
}

/// The token's subject; the client id if there is no user.
fn subject(claims: &Map<String, Value>) -> String {
    let named = ["sub", "client_id", "azp"].iter().filter_map(|name| claims.get(*name)?.as_str());
    named.map(str::to_owned).next().unwrap_or_else(|| "unnamed".to_owned())
}

fn rights(claims: &Map<String, Value>, rules: &TokenRules) -> Rights {
    let has = |wanted: &[String]| {
        wanted.is_empty() || {
            let listed = listed(claims, &rules.scopes_claim);
            wanted.iter().any(|scope| listed.contains(&scope.as_str()))
        }
    };
    Rights { read: has(&rules.read), write: has(&rules.write) }
}

/// The values of a claim: the words of a text, or the texts of a list.
fn listed<'a>(claims: &'a Map<String, Value>, path: &str) -> Vec<&'a str> {
    let inside = || {
        let mut names = path.split('.');
        let first = claims.get(names.next()?)?;
        names.try_fold(first, |value, name| value.get(name))
    };
    // Some issuers use URLs, which contain dots, as names of claims.
    match claims.get(path).or_else(inside) {
        Some(Value::String(text)) => text.split_whitespace().collect(),
        Some(Value::Array(list)) => list.iter().filter_map(Value::as_str).collect(),
        _ => Vec::new(),
    }
}
