//! Checks tokens with the keys of their issuer (RFC 7519, RFC 7517).
//!
//! Only asymmetric signatures are accepted: with a shared secret, every validator could issue
//! tokens. Of the fields in a token's header that locate its key, only the key id is used.

use std::{collections::BTreeMap, fmt};

use jsonwebtoken::{
    Algorithm, DecodingKey, Header, Validation, decode, decode_header,
    errors::ErrorKind,
    jwk::{Jwk, PublicKeyUse},
};
use serde_json::{Map, Value};

use super::{ClassIds, rights::Rights, signatures};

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
    /// The value that the claim `iss` must have.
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
    /// Scopes that allow submitting transactions; a token needs one of them. If empty, no token allows it.
    pub write: Vec<String>,
    /// The classes that each of these scopes may read.
    pub classes: BTreeMap<String, ClassIds>,
}

/// The client of a valid token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Bearer {
    pub(super) subject: String,
    pub(super) rights: Rights,
    /// The classes that it may read, if it lacks the right to read everything.
    pub(super) classes: ClassIds,
    /// The token's expiry with the leeway, in Unix seconds.
    pub(super) accepted_until_s: u64,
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
    id: Option<String>,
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
        let signing_keys: Vec<_> = keys.iter().filter_map(IssuerKey::from_jwk).collect();
        if signing_keys.is_empty() {
            return Err("lists no key that could sign a token".to_owned());
        }
        Ok(Self(signing_keys))
    }

    /// The key that the token names. A token without a key id is accepted only if a single key fits its
    /// algorithm, so that its check costs one verification.
    fn find(&self, header: &Header) -> Result<&DecodingKey, InvalidToken> {
        let mut candidates = self.0.iter().filter(|key| key.supports(header.alg));
        if let Some(id) = &header.kid {
            let named = candidates.find(|key| key.id.as_ref() == Some(id));
            return named.map(|named| &named.key).ok_or(InvalidToken::KeyUnknown);
        }
        let first = candidates.next().ok_or(InvalidToken::KeyUnknown)?;
        if candidates.next().is_some() {
            return Err(InvalidToken::Because("the token does not name its signing key"));
        }
        Ok(&first.key)
    }
}

impl IssuerKey {
    /// `None` for a key that is not for signatures, or of an unsupported type.
    fn from_jwk(json: &Value) -> Option<Self> {
        let jwk: Jwk = serde_json::from_value(json.clone()).ok()?;
        if !matches!(jwk.common.public_key_use, None | Some(PublicKeyUse::Signature)) {
            return None;
        }
        let algorithm = match jwk.common.key_algorithm {
            None => None,
            Some(algorithm) => Some(Algorithm::try_from(algorithm).ok()?),
        };
        let key = DecodingKey::from_jwk(&jwk).ok()?;
        let supported_families = ALGORITHMS.map(Algorithm::family);
        if !supported_families.contains(&key.family()) {
            return None;
        }
        Some(Self { id: jwk.common.key_id, algorithm, key })
    }

    fn supports(&self, algorithm: Algorithm) -> bool {
        self.key.family() == algorithm.family()
            && self.algorithm.is_none_or(|only| only == algorithm)
    }
}

/// Checks the signature and the claims of a token, and returns its client.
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
    // `crit` lists extensions that a reader must understand, and none is supported.
    if header.crit.is_some() {
        return Err(unreadable);
    }
    let key = keys.find(&header)?;

    let requires_aud = rules.audience_claim == "aud";
    let required_claims: &[&str] =
        if requires_aud { &["exp", "iss", "aud"] } else { &["exp", "iss"] };
    let mut validation = Validation::new(header.alg);
    validation.set_required_spec_claims(required_claims);
    validation.set_issuer(std::slice::from_ref(&rules.issuer));
    // A token whose `aud` names only other services is refused, whatever its other claims say.
    validation.set_audience(&rules.audience);
    validation.validate_nbf = true;
    validation.leeway = rules.leeway_s;
    signatures::install();
    let claims = match decode::<Map<String, Value>>(token, key, &validation) {
        Ok(decoded) => decoded.claims,
        Err(error) => return Err(InvalidToken::Because(describe_error(error.kind()))),
    };

    // The library checks only `aud`.
    if !requires_aud && !has_accepted_audience(&claims, rules) {
        return Err(InvalidToken::Because(describe_error(&ErrorKind::InvalidAudience)));
    }
    let expiry_s = claims.get("exp").and_then(Value::as_f64).unwrap_or_default() as u64;
    Ok(Bearer {
        subject: subject(&claims),
        rights: granted_rights(&claims, rules),
        classes: granted_classes(&claims, rules),
        accepted_until_s: expiry_s.saturating_add(rules.leeway_s),
    })
}

fn has_accepted_audience(claims: &Map<String, Value>, rules: &TokenRules) -> bool {
    let Some(audience) = claims.get(&rules.audience_claim).and_then(Value::as_str) else {
        return false;
    };
    rules.audience.iter().any(|accepted| accepted == audience)
}

fn describe_error(kind: &ErrorKind) -> &'static str {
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

/// The token's subject; the client id if there is no user. Tokens with neither share one name, and so one rate limit.
fn subject(claims: &Map<String, Value>) -> String {
    let subject = ["sub", "client_id", "azp"].iter().find_map(|name| claims.get(*name)?.as_str());
    subject.unwrap_or("unnamed").to_owned()
}

fn granted_rights(claims: &Map<String, Value>, rules: &TokenRules) -> Rights {
    let is_granted = |granting_scopes: &[String]| {
        let token_scopes = claim_values(claims, &rules.scopes_claim);
        granting_scopes.iter().any(|scope| token_scopes.contains(&scope.as_str()))
    };
    Rights {
        read: rules.read.is_empty() || is_granted(&rules.read),
        write: is_granted(&rules.write),
    }
}

fn granted_classes(claims: &Map<String, Value>, rules: &TokenRules) -> ClassIds {
    let scopes = claim_values(claims, &rules.scopes_claim);
    scopes.into_iter().filter_map(|scope| rules.classes.get(scope)).flatten().cloned().collect()
}

/// The values of a claim: the words of a text, or the texts of a list.
fn claim_values<'a>(claims: &'a Map<String, Value>, path: &str) -> Vec<&'a str> {
    // The whole path is tried first, because some issuers use URLs, which contain dots, as names of claims.
    match claims.get(path).or_else(|| nested_claim(claims, path)) {
        Some(Value::String(text)) => text.split_whitespace().collect(),
        Some(Value::Array(list)) => list.iter().filter_map(Value::as_str).collect(),
        _ => Vec::new(),
    }
}

/// The claim at a path of names that are separated by dots.
fn nested_claim<'a>(claims: &'a Map<String, Value>, path: &str) -> Option<&'a Value> {
    let mut names = path.split('.');
    let mut value = claims.get(names.next()?)?;
    for name in names {
        value = value.get(name)?;
    }
    Some(value)
}
