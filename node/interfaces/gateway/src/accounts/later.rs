//! The keys that can sign for an account in place of its first one: those of later secrets, and its successors' files.

use std::{collections::BTreeMap, path::PathBuf, sync::Arc, time::Duration};

use cairn_base::{
    clock::Stopwatch,
    exit::{ExitCode, Failure},
};
use cairn_client::{PublicKey, SigningKey, keys::MasterSecret};

use super::{ACCOUNTS_REMEMBERED, Accounts, ExistingKey, cache::Cache, checked};

/// An account that can still move is looked up so often. An offer is signed without a refusal that would show the move.
/// A change of the secret that moves no account is answered after this time, when all replicas know it.
pub(crate) const MOVABLE_FOR: Duration = Duration::from_secs(5);

/// The part of the keys that a reload replaces.
pub(crate) struct LaterKeys {
    /// The oldest first, without the first secret.
    pub(crate) secrets: Vec<MasterSecret>,
    successors: BTreeMap<String, Vec<ExistingKey>>,
    /// By address.
    signers: Cache<PublicKey, KnownSigner>,
}

/// Where a key of an account comes from. An account moves only to a greater source.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Source {
    /// The number of a secret. 0 is the key of the address, which may be in a file.
    Secret(usize),
    /// An index in `successors.NAME`.
    Successor(usize),
}

/// What the ledger has said about an account.
#[derive(Clone)]
pub(crate) struct KnownSigner {
    pub(crate) name: Arc<str>,
    pub(crate) key: Arc<SigningKey>,
    /// See [`cairn_client::Client::recoveries_noticed`].
    pub(crate) recoveries: u64,
    /// Its age, if the account has a greater source, or a former signer that is down.
    pub(crate) age: Option<Stopwatch>,
}

impl LaterKeys {
    /// Reads the files of the successors.
    pub(crate) fn open(
        secrets: Vec<MasterSecret>,
        files: BTreeMap<String, Vec<PathBuf>>,
    ) -> Result<Self, Failure> {
        let mut successors = BTreeMap::new();
        for (name, paths) in files {
            checked(&name)?;
            let keys = paths.iter().map(|path| ExistingKey::read(path));
            successors.insert(name, keys.collect::<Result<_, _>>()?);
        }
        Ok(Self { secrets, successors, signers: Cache::new(ACCOUNTS_REMEMBERED) })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.secrets.is_empty() && self.successors.is_empty()
    }

    /// The key that signs for an address, unless the ledger has to be asked.
    pub(crate) fn signer(&self, address: &PublicKey, recoveries: u64) -> Option<Arc<SigningKey>> {
        let known = self.signers.get(address)?;
        let is_recent = known.age.is_none_or(|age| age.elapsed() < MOVABLE_FOR);
        (is_recent && known.recoveries == recoveries).then_some(known.key)
    }

    /// The name of an account that has signed lately.
    pub(crate) fn name(&self, address: &PublicKey) -> Option<Arc<str>> {
        self.signers.get(address).map(|known| known.name)
    }

    pub(crate) fn remember(&self, known: KnownSigner) {
        self.signers.insert(known.key.public(), known);
    }

    fn successors_of(&self, name: &str) -> &[ExistingKey] {
        self.successors.get(name).map_or(&[], Vec::as_slice)
    }
}

impl Accounts {
    /// The ledger replaces a key for all addresses for which it signs, so a move of one account would hand over another.
    pub(super) fn check_successors(&self, later: &LaterKeys) -> Result<(), Failure> {
        let mut owners = BTreeMap::new();
        for (name, key) in &self.existing {
            owners.extend([key.file.public(), key.file.own_key()].map(|key| (key, name)));
        }
        for (name, keys) in &later.successors {
            for key in keys.iter().map(|key| key.file.own_key()) {
                if let Some(other) = owners.insert(key, name).filter(|other| *other != name) {
                    let why = format!(
                        "successors: {name} and {other} have the key {key}, so a later move of one would hand over \
                         the other: give each account a key of its own"
                    );
                    return Err(Failure::new(ExitCode::Config, why));
                }
            }
        }
        Ok(())
    }

    /// The sources of an account, in ascending order. No secret has the key of an account with a file.
    pub(crate) fn sources(
        &self,
        later: &LaterKeys,
        name: &str,
    ) -> impl DoubleEndedIterator<Item = Source> + use<> {
        let last = if self.existing.contains_key(name) { 0 } else { later.secrets.len() };
        let successors = (0..later.successors_of(name).len()).map(Source::Successor);
        (0..=last).map(Source::Secret).chain(successors)
    }

    /// The source of an account that has this key.
    pub(crate) fn source_with(
        &self,
        later: &LaterKeys,
        name: &str,
        key: PublicKey,
    ) -> Option<Source> {
        self.sources(later, name).rfind(|source| {
            key == match *source {
                Source::Secret(0) => self
                    .existing
                    .get(name)
                    .map_or_else(|| self.public_key(name), |key| key.file.own_key()),
                Source::Secret(number) => later.secrets[number - 1].signing_key(name).public(),
                Source::Successor(at) => later.successors_of(name)[at].file.own_key(),
            }
        })
    }

    /// The key of one of its sources, which signs for the account's address, and recognises no write of a former key.
    /// Fails if that is a signer that is down.
    pub(crate) fn key_from(
        &self,
        later: &LaterKeys,
        name: &str,
        source: Source,
    ) -> Result<Arc<SigningKey>, Failure> {
        let key = match source {
            Source::Secret(0) => return self.first_key(name),
            Source::Secret(number) => later.secrets[number - 1].signing_key(name).into(),
            Source::Successor(at) => later.successors_of(name)[at].key()?,
        };
        Ok(key.signing_for(self.public_key(name)).into())
    }
}
