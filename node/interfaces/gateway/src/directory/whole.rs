//! Refuses a sum or a page of the feed that may lack an account.
//!
//! A key file and an export give out an address without a POST, and a restore undoes the POSTs of its lost blocks.

use std::{
    fs::{self, OpenOptions},
    io::{self, Write},
    os::unix::fs::{MetadataExt, OpenOptionsExt, fchown},
    path::Path,
    sync::Arc,
};

use cairn_client::{
    ErrorCode,
    directory::{self, Nameless, Remnants},
    keys::address_of,
};

use super::{Directory, Scope};
use crate::{
    Accounts,
    call::Call,
    rejection::{ACCOUNTS_UNCONFIRMED, NOT_POSSIBLE, Rejection},
};

impl Directory {
    /// Fails if these scopes may have an account that the directory lacks. Otherwise it returns the number of names that
    /// were erased without a remnant, if there are any.
    ///
    /// A request asks before and after it reads the accounts, because a gap can close or open meanwhile.
    pub(crate) fn check_whole(
        &self,
        call: &Call<'_>,
        scopes: &[Scope],
    ) -> Result<Option<String>, Rejection> {
        let gaps = self.entries.gaps(call.client)?;
        let unconfirmed = match gaps.last {
            Some(height) if !self.entries.is_complete(call.client, height)? => Some(height),
            _ => self.unconfirmed_election(call.client)?,
        };
        if let Some(height) = unconfirmed {
            let why = format!(
                "the answer may lack accounts, because a recovery or an election in block {height} may have removed \
                 their names. Give the names that you still use to POST /v1/accounts, the last ones or none with \
                 \"complete\": true"
            );
            return Err(Rejection::own(ACCOUNTS_UNCONFIRMED, why));
        }
        self.check_opened(call, scopes)?;
        Ok((gaps.erased_names > 0).then(|| gaps.erased_names.to_string()))
    }

    /// Ends the refusals after a recovery or an election, at every replica.
    pub(crate) fn declare_complete(&self, call: &Call<'_>) -> Result<(), Rejection> {
        self.entries.declare_complete(call.client, call.end)?;
        Ok(self.confirm_election(call)?)
    }

    pub(crate) fn remnants(&self, call: &Call<'_>) -> Result<Arc<Remnants>, Rejection> {
        Ok(self.entries.remnants(call.client)?)
    }

    /// Fails if an account with a key file or an exported key was used, and not opened.
    fn check_opened(&self, call: &Call<'_>, scopes: &[Scope]) -> Result<(), Rejection> {
        let accounts = &call.service.accounts;
        let with_file = |name| (Some(name), self.entries.nameless(name, accounts.public_key(name)));
        let mut given = Vec::from_iter(accounts.names_with_files().map(with_file));
        given.extend(self.exports()?.into_iter().map(|account| (None, account)));
        given.retain(|(_, account)| Scope::any_has(scopes, account));
        let kept = self.kept_names(call, given.iter().map(|(_, account)| account.key).collect())?;
        given.retain(|(_, account)| !kept.contains_key(&account.key));
        if given.is_empty() {
            return Ok(());
        }
        let remnants = self.remnants(call)?;
        for (name, Nameless { key, .. }) in given {
            if !remnants.has(&key) && call.client.knows_key(&key)? && !self.is_kept(call, key)? {
                let account = name.map_or_else(
                    || format!("{}, whose key was exported", address_of(&key)),
                    |name| format!("{name}, which has a key file"),
                );
                let why = format!(
                    "the answer would lack the account {account}. It was not opened: give its name to POST /v1/accounts"
                );
                return Err(Rejection::own(NOT_POSSIBLE, why));
            }
        }
        Ok(())
    }

    fn exports(&self) -> Result<Vec<Nameless>, Rejection> {
        let failed = |why: String| {
            let file = self.exports_file.display();
            let why = format!("the gateway cannot read its exported accounts in {file}: {why}");
            Rejection::new(ErrorCode::StoreUnavailable, why)
        };
        let text = match fs::read_to_string(&self.exports_file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            read => read.map_err(|error| failed(error.to_string()))?,
        };
        let lines = text.lines().enumerate().filter(|(_, line)| !line.is_empty());
        let account = |(before, line): (usize, &str)| {
            line.parse().map_err(|()| failed(format!("line {} is damaged", before + 1)))
        };
        lines.map(account).collect()
    }
}

/// Adds an account, without its name, to the file of exports. That links accounts, so it is as private as the secret.
pub(crate) fn note_export(
    accounts: &Accounts,
    name: &str,
    file: &Path,
    secret_file: &Path,
) -> io::Result<()> {
    let entries = directory::Directory::new(accounts.secret());
    let line = format!("{}\n", entries.nameless(name, accounts.public_key(name)));
    let secret = fs::metadata(secret_file)?;
    let mode = (secret.mode() & 0o660) | 0o600;
    let mut file = OpenOptions::new().append(true).create(true).mode(mode).open(file)?;
    // Ignore errors: only root can give a file away, and whoever else reads the secret shares its owner or its group.
    let _ = fchown(&file, None, Some(secret.gid()));
    let _ = fchown(&file, Some(secret.uid()), None);
    file.write_all(line.as_bytes())?;
    file.sync_all()
}
