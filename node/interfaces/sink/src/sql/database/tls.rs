//! libpq's `sslmode` and certificate files. The driver only knows whether to encrypt.

use std::{fmt::Display, path::Path, sync::Arc};

use rustls::{
    AlertDescription, CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore,
    SignatureScheme, SupportedProtocolVersion,
    client::{
        WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    crypto::{self, CryptoProvider, WebPkiSupportedAlgorithms},
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime, pem::PemObject},
    server::ParsedCertificate,
    sign::{CertifiedKey, SingleCertAndKey},
    version::{TLS12, TLS13},
};
use tokio_postgres::config::SslMode;
use x509_cert::{
    Certificate, TbsCertificate,
    certificate::Version,
    der::{Decode, Encode, asn1::ObjectIdentifier, oid::db::rfc5912},
    ext::pkix::SubjectAltName,
};

use super::{Parameters, revocation::Revocations};
use crate::sql::Error;

const COMMON_NAME: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.4.3");

/// The signatures of certificates for which the driver computes a channel binding.
const BINDABLE: [ObjectIdentifier; 6] = [
    rfc5912::ECDSA_WITH_SHA_256,
    rfc5912::ECDSA_WITH_SHA_384,
    rfc5912::SHA_1_WITH_RSA_ENCRYPTION,
    rfc5912::SHA_256_WITH_RSA_ENCRYPTION,
    rfc5912::SHA_384_WITH_RSA_ENCRYPTION,
    rfc5912::SHA_512_WITH_RSA_ENCRYPTION,
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Mode {
    Disable,
    Prefer,
    Require,
    VerifyCa,
    VerifyFull,
}

impl Mode {
    pub(super) fn of(parameters: &Parameters) -> Result<Self, &'static str> {
        match (parameters.get("sslmode"), parameters.get("sslrootcert")) {
            (Some("verify-full"), _) | (None, Some("system")) => Ok(Self::VerifyFull),
            // Anybody gets a certificate for some name from a public CA.
            (_, Some("system")) => Err("sslrootcert=system needs sslmode=verify-full"),
            (Some("verify-ca"), _) => Ok(Self::VerifyCa),
            (Some("require"), _) => Ok(Self::Require),
            (None | Some("allow" | "prefer"), _) => Ok(Self::Prefer),
            (Some("disable"), _) => Ok(Self::Disable),
            _ => Err("`sslmode` is one of disable, allow, prefer, require, verify-ca, verify-full"),
        }
    }

    pub(super) fn of_driver(self) -> SslMode {
        match self {
            Self::Disable => SslMode::Disable,
            Self::Prefer => SslMode::Prefer,
            Self::Require | Self::VerifyCa | Self::VerifyFull => SslMode::Require,
        }
    }
}

pub(super) fn config(mode: Mode, parameters: &Parameters) -> Result<ClientConfig, Error> {
    let provider = Arc::new(crypto::ring::default_provider());
    let roots = Roots::read(mode, parameters, &provider)?;
    let must_bind = parameters.get("channel_binding") == Some("require");
    let verifier =
        Verifier { mode, roots, must_bind, algorithms: provider.signature_verification_algorithms };
    let builder = ClientConfig::builder_with_provider(Arc::clone(&provider))
        .with_protocol_versions(&versions(parameters).map_err(Error::Config)?)
        .expect("the provider has both versions")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    let certificate = parameters.file("sslcert", ".postgresql/postgresql.crt");
    let may_send = mode != Mode::Disable && parameters.get("sslcertmode") != Some("disable");
    let mut config = match certificate.filter(|_| may_send) {
        None => builder.with_no_client_auth(),
        Some(certificate) => {
            let path = parameters.file("sslkey", ".postgresql/postgresql.key");
            let path = path.ok_or_else(|| Error::Config("`sslcert` needs `sslkey`".to_owned()))?;
            let key = read::<PrivateKeyDer<'_>>("sslkey", &path)?.remove(0);
            let key = provider.key_provider.load_private_key(key);
            let key = key.map_err(|error| unusable("sslkey", &path, error))?;
            let identity = CertifiedKey::new(read("sslcert", &certificate)?, key);
            builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity)))
        }
    };
    config.alpn_protocols = vec![b"postgresql".to_vec()];
    config.enable_sni = parameters.get("sslsni") != Some("0");
    Ok(config)
}

/// The versions of TLS that the settings allow, at least one.
fn versions(parameters: &Parameters) -> Result<Vec<&'static SupportedProtocolVersion>, String> {
    const NAMES: [&str; 4] = ["TLSv1", "TLSv1.1", "TLSv1.2", "TLSv1.3"];
    let minor = |key: &str, default: &'static str| {
        let name = parameters.get(key).unwrap_or(default);
        let found = NAMES.iter().position(|it| it.eq_ignore_ascii_case(name));
        found.ok_or_else(|| format!("`{key}` is one of {}", NAMES.join(", ")))
    };
    match (minor("ssl_min_protocol_version", "TLSv1.2")?, minor("ssl_max_protocol_version", "TLSv1.3")?) {
        (0..=2, 2) => Ok(vec![&TLS12]),
        (0..=2, 3) => Ok(vec![&TLS13, &TLS12]),
        (3, 3) => Ok(vec![&TLS13]),
        _ => Err("`ssl_max_protocol_version` must be at least TLSv1.2, and at least `ssl_min_protocol_version`".to_owned()),
    }
}

/// Cause and remedy of a failed handshake, where the library's message has neither.
pub(in crate::sql) fn explain(error: &rustls::Error) -> Option<&'static str> {
    match error {
        rustls::Error::AlertReceived(AlertDescription::HandshakeFailure) => Some(
            "the server has no key or cipher that cairn supports: its certificate needs a key of RSA, P-256, P-384 \
             or Ed25519, and not of P-521, Ed448 or RSA-PSS; its ciphers need ECDHE with X25519, P-256 or P-384",
        ),
        rustls::Error::AlertReceived(AlertDescription::ProtocolVersion) => Some(
            "the server has no version of TLS from `ssl_min_protocol_version` to `ssl_max_protocol_version`",
        ),
        rustls::Error::InvalidCertificate(
            CertificateError::UnsupportedSignatureAlgorithmContext { .. }
            | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. },
        ) => Some(
            "cairn does not support a signature in the server's certificates, such as ECDSA with SHA-512 or by a \
             key of P-521: have them signed with SHA-256 or SHA-384, by a key of RSA, P-256 or P-384",
        ),
        _ => None,
    }
}

#[derive(Debug)]
struct Roots {
    certificates: Vec<CertificateDer<'static>>,
    chains: Arc<WebPkiServerVerifier>,
    revocations: Revocations,
}

impl Roots {
    /// `None` if any certificate is accepted. As in libpq, `require` verifies the chain if there are roots.
    /// So does `prefer`, if a setting names them.
    fn read(
        mode: Mode,
        parameters: &Parameters,
        provider: &Arc<CryptoProvider>,
    ) -> Result<Option<Self>, Error> {
        let is_asked =
            ["sslrootcert", "sslcrl", "sslcrldir"].iter().any(|key| parameters.get(key).is_some());
        let path = match (mode, parameters.file("sslrootcert", ".postgresql/root.crt")) {
            (Mode::Disable, _) => return Ok(None),
            (Mode::Prefer, _) | (Mode::Require, None) if !is_asked => return Ok(None),
            (_, Some(path)) => path,
            (_, None) => {
                let why = "a verifying `sslmode` or a revocation list needs `sslrootcert`: a file with the database's CA, or `system`";
                return Err(Error::Config(why.to_owned()));
            }
        };
        let certificates = match path.to_str() {
            Some("system") => rustls_native_certs::load_native_certs().certs,
            _ => read("sslrootcert", &path)?,
        };
        let mut store = RootCertStore::empty();
        store.add_parsable_certificates(certificates.iter().cloned());
        let revocations = Revocations::read(parameters)?;
        let chains =
            WebPkiServerVerifier::builder_with_provider(store.into(), Arc::clone(provider))
                .with_crls(revocations.encoded())
                .enforce_revocation_expiration()
                .build()
                .map_err(|error| unusable("sslrootcert", &path, error))?;
        Ok(Some(Self { certificates, chains, revocations }))
    }
}

#[derive(Debug)]
struct Verifier {
    mode: Mode,
    roots: Option<Roots>,
    /// Whether channel binding is required.
    must_bind: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        if self.must_bind && !BINDABLE.contains(&fields(certificate)?.signature.oid) {
            let why = "cairn has no channel binding for the signature of the server's certificate: have it signed \
                       by RSA without PSS, or by ECDSA with SHA-256 or SHA-384";
            return Err(rustls::Error::General(why.to_owned()));
        }
        let Some(roots) = &self.roots else { return Ok(ServerCertVerified::assertion()) };
        let fields = fields(certificate)?;
        if fields.version != Version::V3 {
            let why = "the server's certificate is not of X.509 version 3: issue one with a subjectAltName";
            return Err(rustls::Error::General(why.to_owned()));
        }
        // PostgreSQL's manual makes a self-signed certificate that is a CA, which the web's rules refuse for a server.
        let verified = if fields.issuer == fields.subject
            && roots.certificates.contains(certificate)
        {
            check_validity(&fields, now)?;
            if roots.revocations.has(&fields) {
                return Err(CertificateError::Revoked.into());
            }
            rustls::client::verify_server_name(&ParsedCertificate::try_from(certificate)?, name)
        } else {
            roots.chains.verify_server_cert(certificate, intermediates, name, ocsp, now).map(drop)
        };
        match verified {
            // The name is checked last, so the chain is valid.
            Err(rustls::Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) if self.mode < Mode::VerifyFull || has_only_common_name(&fields, name) => {}
            other => other?,
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        crypto::verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    /// Takes only the key of the certificate, so that the modes without verification accept any version of X.509.
    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let key = fields(certificate)?.subject_public_key_info.to_der();
        let key = key.map_err(|_| CertificateError::BadEncoding)?.into();
        crypto::verify_tls13_signature_with_raw_key(message, &key, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

fn fields(certificate: &[u8]) -> Result<TbsCertificate, CertificateError> {
    Certificate::from_der(certificate)
        .map(|it| it.tbs_certificate)
        .map_err(|_| CertificateError::BadEncoding)
}

fn check_validity(fields: &TbsCertificate, now: UnixTime) -> Result<(), CertificateError> {
    let [from, until] = [fields.validity.not_before, fields.validity.not_after]
        .map(|it| it.to_unix_duration().as_secs());
    match now.as_secs() {
        now if now < from => Err(CertificateError::NotValidYet),
        now if now > until => Err(CertificateError::Expired),
        _ => Ok(()),
    }
}

/// libpq compares the first common name of a certificate that has no alternative names.
fn has_only_common_name(fields: &TbsCertificate, name: &ServerName<'_>) -> bool {
    let common =
        fields.subject.0.iter().flat_map(|it| it.0.iter()).find(|it| it.oid == COMMON_NAME);
    matches!(fields.get::<SubjectAltName>(), Ok(None))
        && common.is_some_and(|it| it.value.value().eq_ignore_ascii_case(name.to_str().as_bytes()))
}

/// The items of a PEM file, at least one.
pub(super) fn read<T: PemObject>(key: &str, path: &Path) -> Result<Vec<T>, Error> {
    match T::pem_file_iter(path).and_then(Iterator::collect::<Result<Vec<_>, _>>) {
        Ok(items) if items.is_empty() => {
            Err(unusable(key, path, "it has no such item in unencrypted PEM"))
        }
        items => items.map_err(|error| unusable(key, path, error)),
    }
}

pub(super) fn unusable(key: &str, path: &Path, why: impl Display) -> Error {
    Error::File(format!("cannot use {} as `{key}`: {why}", path.display()))
}
