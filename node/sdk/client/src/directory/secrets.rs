//! Which secret keeps the names. The ledger knows it: its keeper is the present signer of the first one.

use std::{
    fmt,
    sync::{Arc, PoisonError, RwLockReadGuard},
};

use cairn_ledger::protocol::Protocol;

use super::{Directory, DirectoryKeys};
use crate::{Client, Result, SigningKey, TermsError, keys::MasterSecret};

/// The secret that keeps new names.
pub struct SecretInForce {
    /// 0 for the first secret.
    pub number: usize,
    pub(super) keys: Arc<DirectoryKeys>,
}

/// Selects the keeper or the administrator.
type Role = fn(&DirectoryKeys) -> &Arc<SigningKey>;

const KEEPER: Role = |keys| &keys.keeper;
const ADMINISTRATOR: Role = |keys| &keys.administrator;

impl Directory {
    /// Gives it the secrets after the first, the oldest first.
    pub fn set_later_secrets(&self, secrets: &[MasterSecret]) {
        let mut all = vec![Arc::clone(&self.keys)];
        for (before, secret) in secrets.iter().enumerate() {
            all.push(all[before].successor(secret).into());
        }
        *self.all_keys.write().unwrap_or_else(PoisonError::into_inner) = all;
    }

    /// The first secret, if it has no other.
    pub fn only_secret(&self) -> Option<SecretInForce> {
        let is_only = self.all_keys().len() == 1;
        is_only.then(|| SecretInForce { number: 0, keys: Arc::clone(&self.keys) })
    }

    /// Asks the ledger, unless it has only one secret.
    ///
    /// # Errors
    /// [`TermsError::SecretMissing`] if it is none of its secrets.
    pub fn secret_in_force(&self, client: &Client) -> Result<SecretInForce> {
        self.secret_of(client, KEEPER)
    }

    /// The present signers of administrator and keeper, each with its successor by a secret. A key of that secret
    /// succeeds itself.
    pub fn moves_to(&self, client: &Client, secret: usize) -> Result<Vec<[Arc<SigningKey>; 2]>> {
        let wanted = self.all_keys().get(secret).cloned().ok_or(TermsError::SecretMissing)?;
        let pair = |role: Role| {
            let present = self.secret_of(client, role)?;
            let successor = if present.number < secret { &wanted } else { &present.keys };
            Ok([role(&present.keys), role(successor)].map(Arc::clone))
        };
        [ADMINISTRATOR, KEEPER].into_iter().map(pair).collect()
    }

    /// The key that signs for the administrator.
    pub(super) fn administrator(&self, client: &Client) -> Result<Arc<SigningKey>> {
        Ok(Arc::clone(&self.secret_of(client, ADMINISTRATOR)?.keys.administrator))
    }

    /// Fails unless it has every secret that has been in force.
    pub fn check_secrets(&self, client: &Client) -> Result<()> {
        match client.require(Protocol::V7) {
            Err(error) if error.needs_upgrade() => return Ok(()),
            result => result?,
        }
        client.current_height()?;
        let keepers = client.successors(&self.keys.keeper.public())?.successors;
        let all = self.all_keys();
        if keepers.iter().all(|keeper| all.iter().any(|keys| keys.keeper.signer() == keeper.key)) {
            Ok(())
        } else {
            Err(TermsError::SecretMissing.into())
        }
    }

    pub(super) fn all_keys(&self) -> RwLockReadGuard<'_, Vec<Arc<DirectoryKeys>>> {
        self.all_keys.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn secret_of(&self, client: &Client, role: Role) -> Result<SecretInForce> {
        if let Some(only) = self.only_secret() {
            return Ok(only);
        }
        client.current_height()?;
        let signer = client.present_signer(&role(&self.keys).public())?;
        let all = self.all_keys();
        let number = all.iter().position(|keys| role(keys).signer() == signer);
        let number = number.ok_or(TermsError::SecretMissing)?;
        Ok(SecretInForce { number, keys: Arc::clone(&all[number]) })
    }
}

impl fmt::Debug for SecretInForce {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SecretInForce").field("number", &self.number).finish_non_exhaustive()
    }
}
