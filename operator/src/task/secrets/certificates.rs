//! The certificates of a ledger's TiKV: an authority of its own, and what that signs.

use std::{collections::BTreeSet, net::IpAddr};

use jiff::{SignedDuration, Timestamp};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType,
    ExtendedKeyUsagePurpose::{self, ClientAuth, ServerAuth},
    IsCa, Issuer, KeyPair, KeyUsagePurpose, SerialNumber,
};
use x509_cert::{
    Certificate, TbsCertificate,
    der::DecodePem,
    ext::pkix::{SubjectAltName, name::GeneralName},
};

use crate::names::ClusterName;

const AUTHORITY_NAME: &str = "cairn-tikv-authority";
const AUTHORITY_LIFE: SignedDuration = SignedDuration::from_hours(30 * 365 * 24);
const LIFE: SignedDuration = SignedDuration::from_hours(90 * 24);
/// A certificate is renewed after a third of its life, which leaves two months to mend a renewal that fails.
const LIFE_LEFT_MIN: SignedDuration = SignedDuration::from_hours(60 * 24);
/// How far the clock of another machine may be behind.
const CLOCK_SKEW: SignedDuration = SignedDuration::from_hours(1);

/// Why a certificate cannot be made.
#[derive(Debug, thiserror::Error)]
pub enum CertificateError {
    /// The key is damaged, or signing has failed.
    #[error(transparent)]
    Key(#[from] rcgen::Error),
    /// The authority is damaged, or somebody else has made it.
    #[error("it is no authority that this Job has made: bring that back from your copy")]
    ForeignAuthority,
}

/// Both in PEM.
pub(super) struct KeyAndCertificate {
    pub(super) key: String,
    pub(super) certificate: String,
}

/// Whom a certificate is for.
pub(super) struct Identity {
    common_name: &'static str,
    hosts: BTreeSet<String>,
    usages: Vec<ExtendedKeyUsagePurpose>,
}

impl Identity {
    /// PD and the stores, which are also each other's clients.
    pub(super) fn of_servers(cluster: &ClusterName) -> Self {
        let mut hosts = BTreeSet::from(["localhost", "127.0.0.1", "::1"].map(str::to_owned));
        for service in [cluster.tikv_pd(), cluster.tikv_stores()] {
            let service = format!("{service}.{}.svc", cluster.namespace);
            hosts.extend([format!("*.{service}"), service]);
        }
        Self {
            common_name: crate::names::TIKV_SERVER_NAME,
            hosts,
            usages: vec![ServerAuth, ClientAuth],
        }
    }

    pub(super) fn of_validators() -> Self {
        Self {
            common_name: crate::names::TIKV_CLIENT_NAME,
            hosts: BTreeSet::new(),
            usages: vec![ClientAuth],
        }
    }

    /// When a certificate expires. `None` if it is to be renewed: for its age, its names, or damage.
    pub(super) fn expiry_unless_due(
        &self,
        pair: &KeyAndCertificate,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let certificate = parse(&pair.certificate)?;
        let key = KeyPair::from_pem(&pair.key).ok()?;
        let expiry = expiry(&certificate)?;
        let fits = is_of_key(&certificate, &key) && hosts(&certificate) == self.hosts;
        (fits && expiry.duration_since(now) > LIFE_LEFT_MIN).then_some(expiry)
    }
}

pub(super) struct Authority {
    issuer: Issuer<'static, KeyPair>,
    certificate: String,
    expiry: Timestamp,
}

impl Authority {
    pub(super) fn generate(now: Timestamp) -> Result<KeyAndCertificate, CertificateError> {
        let key = KeyPair::generate()?;
        let mut parameters = authority_parameters();
        set_life(&mut parameters, now, AUTHORITY_LIFE);
        let certificate = parameters.self_signed(&key)?.pem();
        Ok(KeyAndCertificate { key: key.serialize_pem(), certificate })
    }

    pub(super) fn open(pair: &KeyAndCertificate) -> Result<Self, CertificateError> {
        let key = KeyPair::from_pem(&pair.key)?;
        let expiry = parse(&pair.certificate)
            .filter(|certificate| is_of_key(certificate, &key))
            .filter(|certificate| certificate.subject.to_string() == format!("CN={AUTHORITY_NAME}"))
            .and_then(|certificate| expiry(&certificate))
            .ok_or(CertificateError::ForeignAuthority)?;
        let issuer = Issuer::new(authority_parameters(), key);
        Ok(Self { issuer, certificate: pair.certificate.clone(), expiry })
    }

    pub(super) fn certificate(&self) -> &str {
        &self.certificate
    }

    pub(super) fn expiry(&self) -> Timestamp {
        self.expiry
    }

    /// Certifies this key, or else a new one. Also returns when the certificate expires.
    pub(super) fn issue(
        &self,
        identity: &Identity,
        key: Option<&str>,
        now: Timestamp,
    ) -> Result<(KeyAndCertificate, Timestamp), CertificateError> {
        let key = key.map_or_else(KeyPair::generate, KeyPair::from_pem)?;
        let mut parameters = CertificateParams::new(Vec::from_iter(identity.hosts.clone()))?;
        parameters.distinguished_name = common_name(identity.common_name);
        parameters.is_ca = IsCa::ExplicitNoCa;
        parameters.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        parameters.extended_key_usages.clone_from(&identity.usages);
        parameters.use_authority_key_identifier_extension = true;
        // The default follows from the key, which a renewal keeps.
        let serial: [u8; 16] = cairn_base::clock::random();
        parameters.serial_number = Some(SerialNumber::from_slice(&serial));
        let expiry = set_life(&mut parameters, now, LIFE);
        let certificate = parameters.signed_by(&key, &self.issuer)?.pem();
        Ok((KeyAndCertificate { key: key.serialize_pem(), certificate }, expiry))
    }
}

fn authority_parameters() -> CertificateParams {
    let mut parameters = CertificateParams::default();
    parameters.distinguished_name = common_name(AUTHORITY_NAME);
    parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    parameters
}

fn common_name(text: &str) -> DistinguishedName {
    let mut name = DistinguishedName::new();
    name.push(DnType::CommonName, text);
    name
}

/// Returns the end of the life. Certificates have whole seconds.
fn set_life(parameters: &mut CertificateParams, now: Timestamp, life: SignedDuration) -> Timestamp {
    let now = now - SignedDuration::from_nanos(now.subsec_nanosecond().into());
    let convert =
        |time: Timestamp| rcgen::date_time_ymd(1970, 1, 1) + time.as_duration().unsigned_abs();
    parameters.not_before = convert(now - CLOCK_SKEW);
    parameters.not_after = convert(now + life);
    now + life
}

fn parse(pem: &str) -> Option<TbsCertificate> {
    Some(Certificate::from_pem(pem).ok()?.tbs_certificate)
}

fn is_of_key(certificate: &TbsCertificate, key: &KeyPair) -> bool {
    certificate.subject_public_key_info.subject_public_key.raw_bytes() == key.public_key_raw()
}

fn expiry(certificate: &TbsCertificate) -> Option<Timestamp> {
    let seconds = certificate.validity.not_after.to_unix_duration().as_secs();
    Timestamp::from_second(seconds.try_into().ok()?).ok()
}

fn hosts(certificate: &TbsCertificate) -> BTreeSet<String> {
    let Ok(Some((_, SubjectAltName(names)))) = certificate.get() else { return BTreeSet::new() };
    let host = |name: GeneralName| match name {
        GeneralName::DnsName(name) => Some(name.to_string()),
        GeneralName::IpAddress(octets) => {
            let version_4 = <[u8; 4]>::try_from(octets.as_bytes()).map(IpAddr::from);
            let version_6 = <[u8; 16]>::try_from(octets.as_bytes()).map(IpAddr::from);
            version_4.or(version_6).ok().map(|address| address.to_string())
        }
        _ => None,
    };
    names.into_iter().filter_map(host).collect()
}
