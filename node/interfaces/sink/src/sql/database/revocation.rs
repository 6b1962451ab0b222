//! The lists of revoked certificates that libpq's `sslcrl` and `sslcrldir` name.

use std::{
    cmp::Reverse,
    fs, io,
    path::{Path, PathBuf},
};

use rustls::pki_types::CertificateRevocationListDer;
use x509_cert::{
    TbsCertificate,
    crl::{CertificateList, TbsCertList},
    der::Decode,
};

use super::{
    Parameters,
    tls::{read, unusable},
};
use crate::sql::Error;

/// The newest list comes first, because the verifier uses only the first one of each issuer.
#[derive(Debug)]
pub(super) struct Revocations(Vec<(TbsCertList, CertificateRevocationListDer<'static>)>);

impl Revocations {
    pub(super) fn read(parameters: &Parameters) -> Result<Self, Error> {
        let (file, listed) = match parameters.get("sslcrldir") {
            Some(directory) => {
                (parameters.get("sslcrl").map(PathBuf::from), hashed_files(Path::new(directory))?)
            }
            None => (parameters.file("sslcrl", ".postgresql/root.crl"), Vec::new()),
        };
        let mut lists = Vec::new();
        for (key, path) in
            listed.into_iter().map(|it| ("sslcrldir", it)).chain(file.map(|it| ("sslcrl", it)))
        {
            for encoded in read::<CertificateRevocationListDer<'static>>(key, &path)? {
                let list = CertificateList::from_der(encoded.as_ref())
                    .map_err(|_| unusable(key, &path, "it is no revocation list of version 2"))?;
                lists.push((list.tbs_cert_list, encoded));
            }
        }
        lists.sort_by_key(|(list, _)| Reverse(list.this_update.to_unix_duration()));
        Ok(Self(lists))
    }

    pub(super) fn encoded(&self) -> Vec<CertificateRevocationListDer<'static>> {
        self.0.iter().map(|(_, encoded)| encoded.clone()).collect()
    }

    /// Whether a list names the certificate.
    pub(super) fn has(&self, certificate: &TbsCertificate) -> bool {
        self.0
            .iter()
            .filter(|(list, _)| list.issuer == certificate.issuer)
            .flat_map(|(list, _)| list.revoked_certificates.iter().flatten())
            .any(|it| it.serial_number == certificate.serial_number)
    }
}

/// The files that OpenSSL reads, `HASH.rNUMBER`; at least one.
fn hashed_files(directory: &Path) -> Result<Vec<PathBuf>, Error> {
    let number = |path: &Path| path.extension()?.to_str()?.strip_prefix('r')?.parse::<u32>().ok();
    let listed: io::Result<Vec<PathBuf>> =
        fs::read_dir(directory).and_then(|all| all.map(|it| Ok(it?.path())).collect());
    let mut paths = listed.map_err(|why| unusable("sslcrldir", directory, why))?;
    paths.retain(|it| number(it).is_some());
    if paths.is_empty() {
        return Err(unusable(
            "sslcrldir",
            directory,
            "it has no list named HASH.r0: run `openssl rehash` on it",
        ));
    }
    Ok(paths)
}
