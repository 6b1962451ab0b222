//! The certificate authorities that a client trusts.

use std::path::PathBuf;

use cairn_base::http::{parse_authorities, read_authorities, tls};
use ureq::tls::TlsConfig;

use crate::{Result, SettingsError};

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
        Authorities::Public => return Ok(tls(None)),
        Authorities::File(path) => (read_authorities(path), Some(path.clone())),
        Authorities::Pem(pem) => (parse_authorities(pem), None),
    };
    let roots = roots.map_err(|fault| SettingsError::Authorities { file, fault })?;
    Ok(tls(Some(&roots)))
}
