//! Which secret is in force. The ledger knows it: its administrator is the present signer of the first one. Only a change
//! that moves all accounts replaces the keeper too, so that the ledger refuses the entries that it has overtaken.

use std::{
    cmp, fmt,
    sync::{Arc, PoisonError, RwLockReadGuard},
};

use cairn_ledger::protocol::Protocol;

use super::{Directory, DirectoryKeys};
use crate::{Client, Result, SigningKey, TermsError, keys::MasterSecret};

/// The secret that encrypts new names, and to which accounts move.
pub struct SecretInForce {
    /// 0 for the first secret.
    pub number: usize,
    /// Whether this change or an earlier one has moved all accounts. The first secret must then control no new one.
    pub moves_all: bool,
    pub(super) keys: Arc<DirectoryKeys>,
    /// The key that signs for the keeper.
    pub(super) keeper: Arc<SigningKey>,
}

/// Selects the keeper or the administrator.
type Role = fn(&DirectoryKeys) -> &Arc<SigningKey>;

/// The number of a secret, and its keys.
type NumberedKeys = (usize, Arc<DirectoryKeys>);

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
        is_only.then(|| SecretInForce {
            number: 0,
            moves_all: false,
            keys: Arc::clone(&self.keys),
            keeper: Arc::clone(&self.keys.keeper),
        })
    }

    /// Asks the ledger, unless it has only one secret.
    ///
    /// # Errors
    /// [`TermsError::SecretMissing`] if it is none of its secrets.
    pub fn secret_in_force(&self, client: &Client) -> Result<SecretInForce> {
        let administrator = self.secret_of(client, ADMINISTRATOR)?;
        let keeper = self.secret_of(client, KEEPER)?;
        let (moves_all, signer) = (keeper.0 > 0, Arc::clone(&keeper.1.keeper));
        let (number, keys) = cmp::max_by_key(administrator, keeper, |(number, _)| *number);
        Ok(SecretInForce { number, moves_all, keys, keeper: signer })
    }

    /// The present signer of the administrator, and with `moves_all` that of the keeper, each with its successor by a secret.
    /// A key of that secret succeeds itself.
    pub fn moves_to(
        &self,
        client: &Client,
        secret: usize,
        moves_all: bool,
    ) -> Result<Vec<[Arc<SigningKey>; 2]>> {
        let wanted = self.all_keys().get(secret).cloned().ok_or(TermsError::SecretMissing)?;
        let pair = |role: Role| {
            let (number, present) = self.secret_of(client, role)?;
            let successor = if number < secret { &wanted } else { &present };
            Ok([role(&present), role(successor)].map(Arc::clone))
        };
        [ADMINISTRATOR].into_iter().chain(moves_all.then_some(KEEPER)).map(pair).collect()
    }

    /// The key that signs for the administrator.
    pub(super) fn administrator(&self, client: &Client) -> Result<Arc<SigningKey>> {
        Ok(Arc::clone(&self.secret_of(client, ADMINISTRATOR)?.1.administrator))
    }

    /// Fails unless it has every secret that has been in force.
    pub fn check_secrets(&self, client: &Client) -> Result<()> {
        match client.require(Protocol::V7) {
            Err(error) if error.needs_upgrade() => return Ok(()),
            result => result?,
        }
        client.current_height()?;
        for role in [ADMINISTRATOR, KEEPER] {
            let successors = client.successors(&role(&self.keys).public())?.successors;
            let all = self.all_keys();
            if !successors.iter().all(|it| all.iter().any(|keys| role(keys).signer() == it.key)) {
                return Err(TermsError::SecretMissing.into());
            }
        }
        Ok(())
    }

    pub(super) fn all_keys(&self) -> RwLockReadGuard<'_, Vec<Arc<DirectoryKeys>>> {
        self.all_keys.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn secret_of(&self, client: &Client, role: Role) -> Result<NumberedKeys> {
        if let Some(only) = self.only_secret() {
            return Ok((0, only.keys));
        }
        client.current_height()?;
        let signer = client.present_signer(&role(&self.keys).public())?;
        let all = self.all_keys();
        let number = all.iter().position(|keys| role(keys).signer() == signer);
        let number = number.ok_or(TermsError::SecretMissing)?;
        Ok((number, Arc::clone(&all[number])))
    }
}

impl fmt::Debug for SecretInForce {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SecretInForce").field("number", &self.number).finish_non_exhaustive()
    }
}
