//! The certificate authorities that a client trusts.

use std::{
    fs,
    path::{Path, PathBuf},
};

use ureq::tls::{PemItem, RootCerts, TlsConfig, parse_pem};

use crate::{AuthoritiesFault, Result, SettingsError};

/// Largest file of CA certificates, in bytes.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// The source of the CA certificates.
#[derive(Clone, Debug)]
pub enum Authorities {
    /// The authorities that browsers trust.
    Public,
    /// A PEM file.
    File(PathBuf),
    /// A PEM text.
    Pem(Vec<u8>),
}

/// The TLS settings of a client, also for the other requests of a program.
///
/// # Errors
/// [`SettingsError::Authorities`] if the certificates cannot be read.
pub fn config(authorities: &Authorities) -> Result<TlsConfig> {
    let (roots, file) = match authorities {
        Authorities::Public => return Ok(TlsConfig::builder().build()),
        Authorities::File(path) => (read(path).and_then(|pem| roots(&pem)), Some(path.clone())),
        Authorities::Pem(pem) => (roots(pem), None),
    };
    let roots = roots.map_err(|fault| SettingsError::Authorities { file, fault })?;
    Ok(TlsConfig::builder().root_certs(roots).build())
}

fn read(path: &Path) -> Result<Vec<u8>, AuthoritiesFault> {
    let size = fs::metadata(path).map_err(AuthoritiesFault::Unreadable)?.len();
    if size > FILE_BYTES_MAX {
        return Err(AuthoritiesFault::TooLarge(size));
    }
    fs::read(path).map_err(AuthoritiesFault::Unreadable)
}

fn roots(pem: &[u8]) -> Result<RootCerts, AuthoritiesFault> {
    let mut found = Vec::new();
    for item in parse_pem(pem) {
        let item = item.map_err(|error| AuthoritiesFault::Pem(error.into()))?;
        if let PemItem::Certificate(certificate) = item {
            found.push(certificate);
        }
    }
    if found.is_empty() {
        return Err(AuthoritiesFault::Empty);
    }
    Ok(RootCerts::new_with_certs(&found))
}
