//! libpq's `sslmode` and certificate files. The driver only knows whether to encrypt.

use std::{fmt::Display, path::Path, sync::Arc};

use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme,
    client::{
        WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    crypto::{self, CryptoProvider, WebPkiSupportedAlgorithms},
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime, pem::PemObject},
    server::ParsedCertificate,
    sign::{CertifiedKey, SingleCertAndKey},
};
use tokio_postgres::config::SslMode;
use x509_cert::{
    Certificate, TbsCertificate,
    certificate::Version,
    der::{Decode, Encode, asn1::ObjectIdentifier},
    ext::pkix::SubjectAltName,
};

use super::Parameters;
use crate::sql::Error;

const COMMON_NAME: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.4.3");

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
    let verifier = Verifier { mode, roots, algorithms: provider.signature_verification_algorithms };
    let builder = ClientConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()
        .expect("the provider has the default versions")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    let certificate = parameters.file("sslcert", ".postgresql/postgresql.crt");
    let mut config = match certificate.filter(|_| mode != Mode::Disable) {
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
    Ok(config)
}

#[derive(Debug)]
struct Roots {
    certificates: Vec<CertificateDer<'static>>,
    chains: Arc<WebPkiServerVerifier>,
}

impl Roots {
    /// `None` if any certificate is accepted. As in libpq, `require` verifies the chain if there are roots.
    fn read(
        mode: Mode,
        parameters: &Parameters,
        provider: &Arc<CryptoProvider>,
    ) -> Result<Option<Self>, Error> {
        let path = match (mode, parameters.file("sslrootcert", ".postgresql/root.crt")) {
            (Mode::Disable | Mode::Prefer, _) | (Mode::Require, None) => return Ok(None),
            (_, Some(path)) => path,
            (_, None) => {
                let why = "this `sslmode` needs `sslrootcert`: a file with the database's CA, or `system`";
                return Err(Error::Config(why.to_owned()));
            }
        };
        let certificates = match path.to_str() {
            Some("system") => rustls_native_certs::load_native_certs().certs,
            _ => read("sslrootcert", &path)?,
        };
        let mut store = RootCertStore::empty();
        store.add_parsable_certificates(certificates.iter().cloned());
        let revoked =
            parameters.file("sslcrl", ".postgresql/root.crl").map(|it| read("sslcrl", &it));
        let chains =
            WebPkiServerVerifier::builder_with_provider(store.into(), Arc::clone(provider))
                .with_crls(revoked.transpose()?.unwrap_or_default())
                .enforce_revocation_expiration()
                .build()
                .map_err(|error| unusable("sslrootcert", &path, error))?;
        Ok(Some(Self { certificates, chains }))
    }
}

#[derive(Debug)]
struct Verifier {
    mode: Mode,
    roots: Option<Roots>,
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
fn read<T: PemObject>(key: &str, path: &Path) -> Result<Vec<T>, Error> {
    match T::pem_file_iter(path).and_then(Iterator::collect::<Result<Vec<_>, _>>) {
        Ok(items) if items.is_empty() => {
            Err(unusable(key, path, "it has no such item in unencrypted PEM"))
        }
        items => items.map_err(|error| unusable(key, path, error)),
    }
}

fn unusable(key: &str, path: &Path, why: impl Display) -> Error {
    Error::File(format!("cannot use {} as `{key}`: {why}", path.display()))
}
