//! A member key: in a key file, or in a KMS or HSM behind a *signer*, which is a command or a socket.
//!
//! `file` reads the signer file that stands in place of the key file, `request` asks for one
//! signature, and `signer` verifies, remembers and limits the requests.

mod file;
mod request;
mod signer;
#[cfg(test)]
mod tests;

use std::{cell::OnceCell, path::Path, sync::Arc};

use cairn_base::exit::{ExitCode, Failure};
use cairn_ledger::{
    ids::PublicKey,
    signature::{Sign, SigningKey},
};

pub use self::{request::SignerError, signer::Signer};

/// Stands where a signature is missing. It is valid for no sound key.
const NO_SIGNATURE: [u8; 64] = [0; 64];

/// The message whose signature [`SigningKey::external`] asks for.
const SECRET_MESSAGE: &[u8] = b"cairn/secret/1";

/// The private key of a member. Clones share one signer and its limits.
#[derive(Clone, Debug)]
pub enum MemberKey {
    /// The key is in memory.
    Local(Arc<SigningKey>),
    /// A signer has the key.
    External(Arc<Signer>),
}

impl MemberKey {
    /// Reads a key file or a signer file. It does not contact the signer.
    ///
    /// # Errors
    /// When the file cannot be read, or is neither.
    pub fn read(path: &Path) -> Result<Self, Failure> {
        Self::signer_or(path, crate::read)
    }

    /// The same, but creates a key file if there is no file.
    ///
    /// # Errors
    /// As [`Self::read`], and when the file cannot be written.
    pub fn read_or_make(path: &Path) -> Result<Self, Failure> {
        Self::signer_or(path, crate::read_or_make)
    }

    fn signer_or(
        path: &Path,
        read_key: fn(&Path) -> Result<SigningKey, Failure>,
    ) -> Result<Self, Failure> {
        match file::read(path, rustix::process::geteuid().as_raw()) {
            Ok(Some(settings)) => Ok(Self::External(Arc::new(Signer::new(settings)))),
            Ok(None) => Ok(Self::Local(Arc::new(read_key(path)?))),
            Err(why) => Err(Failure::new(
                ExitCode::Key,
                format!("cannot read the signer file {}: {why}", path.display()),
            )),
        }
    }

    /// The address for which it signs. That is its public key, unless it is a successor.
    pub fn public(&self) -> PublicKey {
        match self {
            Self::Local(key) => SigningKey::public(key),
            Self::External(signer) => signer.settings.address.unwrap_or(signer.public()),
        }
    }

    /// The key that verifies its signatures.
    pub fn own_key(&self) -> PublicKey {
        match self {
            Self::Local(key) => SigningKey::signer(key),
            Self::External(signer) => signer.public(),
        }
    }

    /// The key as an owner of assets uses it. A signer is checked now.
    ///
    /// # Errors
    /// When the signer fails.
    pub fn for_owner(self) -> Result<SigningKey, Failure> {
        let address = self.public();
        let files = self.signer().map(|it| it.settings.former_keys.clone()).unwrap_or_default();
        let formers = files.iter().map(|file| Self::read(file)?.signing_key());
        let formers = formers.collect::<Result<_, _>>()?;
        Ok(crate::succession::after(formers, self.signing_key()?, address))
    }

    fn signing_key(self) -> Result<SigningKey, Failure> {
        match self {
            Self::Local(key) => Ok(key.signing_for(key.public())),
            Self::External(signer) => {
                signer.check_with(SECRET_MESSAGE)?;
                SigningKey::external(signer.public(), move |it| signer.sign_unlimited(it))
                    .map_err(|error| Failure::new(ExitCode::Key, error))
            }
        }
    }

    /// The signer, unless the key is in memory.
    pub fn signer(&self) -> Option<&Arc<Signer>> {
        match self {
            Self::Local(_) => None,
            Self::External(signer) => Some(signer),
        }
    }

    /// Returns the value that `build` makes and signs. It blocks while a signer works.
    ///
    /// # Errors
    /// When the signer fails. Whatever `build` has changed must be discarded then.
    pub fn sign_with<T>(&self, build: impl FnOnce(&dyn Sign) -> T) -> Result<T, SignerError> {
        match self {
            Self::Local(key) => Ok(build(&**key)),
            Self::External(signer) => {
                let attempt = Attempt { signer, failure: OnceCell::new() };
                let built = build(&attempt);
                attempt.failure.into_inner().map_or(Ok(built), Err)
            }
        }
    }
}

/// Builds a transaction with an invalid signature, to check it before a signer is asked.
#[derive(Debug)]
pub struct Draft(pub PublicKey);

impl Sign for Draft {
    fn public(&self) -> PublicKey {
        self.0
    }

    fn sign(&self, _message: &[u8]) -> [u8; 64] {
        NO_SIGNATURE
    }
}

/// Keeps the first failure of a signer, because the ledger's builders cannot return one.
struct Attempt<'a> {
    signer: &'a Signer,
    failure: OnceCell<SignerError>,
}

impl Sign for Attempt<'_> {
    fn public(&self) -> PublicKey {
        self.signer.public()
    }

    fn sign(&self, message: &[u8]) -> [u8; 64] {
        self.signer.sign(message).unwrap_or_else(|error| {
            let _ = self.failure.set(error);
            NO_SIGNATURE
        })
    }
}
