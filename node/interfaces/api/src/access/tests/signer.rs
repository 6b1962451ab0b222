//! The issuer's side: keys from `openssl`, their JWKs, and signed tokens.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use cairn_testing::openssl;
use jsonwebtoken::{Algorithm, Header};
use ring::{
    hmac,
    rand::SystemRandom,
    signature::{
        self, EcdsaKeyPair, EcdsaSigningAlgorithm, Ed25519KeyPair, KeyPair as _, RsaEncoding,
        RsaKeyPair, RsaPublicKeyComponents,
    },
};
use rustls::pki_types::{PrivatePkcs8KeyDer, pem::PemObject};
use serde_json::{Value, json};

/// A private key.
pub(super) enum Signer {
    Rsa(Box<RsaKeyPair>),
    /// With the name of its curve.
    Ecdsa(Box<EcdsaKeyPair>, &'static str),
    Ed25519(Ed25519KeyPair),
    Secret(Vec<u8>),
}

pub(super) fn base64url(bytes: &[u8]) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(bytes)
}

fn pkcs8(arguments: &[&str]) -> Vec<u8> {
    let pem = openssl(&[&["genpkey", "-algorithm"], arguments].concat());
    PrivatePkcs8KeyDer::from_pem_slice(&pem).unwrap().secret_pkcs8_der().to_vec()
}

impl Signer {
    pub(super) fn rsa() -> Self {
        Self::Rsa(Box::new(RsaKeyPair::from_pkcs8(&pkcs8(&["RSA"])).unwrap()))
    }

    pub(super) fn p256() -> Self {
        Self::ecdsa("P-256", &signature::ECDSA_P256_SHA256_FIXED_SIGNING)
    }

    pub(super) fn p384() -> Self {
        Self::ecdsa("P-384", &signature::ECDSA_P384_SHA384_FIXED_SIGNING)
    }

    fn ecdsa(curve: &'static str, algorithm: &'static EcdsaSigningAlgorithm) -> Self {
        let der = pkcs8(&["EC", "-pkeyopt", &format!("ec_paramgen_curve:{curve}")]);
        let pair = EcdsaKeyPair::from_pkcs8(algorithm, &der, &SystemRandom::new()).unwrap();
        Self::Ecdsa(Box::new(pair), curve)
    }

    pub(super) fn ed25519() -> Self {
        Self::Ed25519(Ed25519KeyPair::from_pkcs8_maybe_unchecked(&pkcs8(&["ED25519"])).unwrap())
    }

    fn sign(&self, algorithm: Algorithm, message: &[u8]) -> Vec<u8> {
        let random = SystemRandom::new();
        match self {
            Self::Rsa(pair) => {
                let mut signed = vec![0; pair.public().modulus_len()];
                pair.sign(padding(algorithm), &random, message, &mut signed).unwrap();
                signed
            }
            Self::Ecdsa(pair, _) => pair.sign(&random, message).unwrap().as_ref().to_vec(),
            Self::Ed25519(pair) => pair.sign(message).as_ref().to_vec(),
            Self::Secret(secret) => {
                hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret), message).as_ref().to_vec()
            }
        }
    }
}

/// RFC 7518, sections 3.3 and 3.5.
fn padding(algorithm: Algorithm) -> &'static dyn RsaEncoding {
    match algorithm {
        Algorithm::RS256 => &signature::RSA_PKCS1_SHA256,
        Algorithm::RS384 => &signature::RSA_PKCS1_SHA384,
        Algorithm::RS512 => &signature::RSA_PKCS1_SHA512,
        Algorithm::PS256 => &signature::RSA_PSS_SHA256,
        Algorithm::PS384 => &signature::RSA_PSS_SHA384,
        Algorithm::PS512 => &signature::RSA_PSS_SHA512,
        other => panic!("{other:?} is not for RSA"),
    }
}

/// The public key, as its issuer publishes it.
pub(super) fn jwk(key: &Signer, algorithm: Algorithm, name: &str) -> Value {
    let mut jwk = match key {
        Signer::Rsa(pair) => {
            let RsaPublicKeyComponents::<Vec<u8>> { n, e } = pair.public().into();
            json!({"kty": "RSA", "n": base64url(&n), "e": base64url(&e)})
        }
        Signer::Ecdsa(pair, curve) => {
            // The first byte says that the point is not compressed.
            let point = &pair.public_key().as_ref()[1..];
            let (x, y) = point.split_at(point.len() / 2);
            json!({"kty": "EC", "crv": curve, "x": base64url(x), "y": base64url(y)})
        }
        Signer::Ed25519(pair) => {
            json!({"kty": "OKP", "crv": "Ed25519", "x": base64url(pair.public_key().as_ref())})
        }
        Signer::Secret(secret) => json!({"kty": "oct", "k": base64url(secret)}),
    };
    (jwk["alg"], jwk["kid"]) = (json!(algorithm), json!(name));
    jwk
}

/// A signed token.
pub(super) fn encode(header: &Header, claims: &Value, key: &Signer) -> String {
    let parts = [&json!(header), claims].map(|part| base64url(part.to_string().as_bytes()));
    let message = parts.join(".");
    format!("{message}.{}", base64url(&key.sign(header.alg, message.as_bytes())))
}
