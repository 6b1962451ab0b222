//! Keeps the names of accounts on the ledger, and finds the name of an address.

use std::collections::HashMap;

use cairn_client::{PublicKey, writes::WriteRequest};

use crate::{call::Call, config::DirectorySettings, rejection::Rejection};

#[derive(Debug)]
pub(crate) struct Directory;

impl Directory {
    pub(crate) fn new(_settings: &DirectorySettings) -> Self {
        Self
    }

    /// The requests that keep those of these names which the ledger lacks. They are sent before the write that names them.
    pub(crate) fn new_entries(
        &self,
        _call: &Call<'_>,
        _names: &[&str],
    ) -> Result<Vec<WriteRequest>, Rejection> {
        Ok(Vec::new())
    }

    /// The names of those keys that are accounts which the credential of the call may know.
    pub(crate) fn names(
        &self,
        call: &Call<'_>,
        keys: &[PublicKey],
    ) -> Result<HashMap<PublicKey, String>, Rejection> {
        let known = call.spelled_names().into_iter().filter(|name| call.may_know(name));
        let known = known.map(|name| (call.service.accounts.public_key(name), name.to_owned()));
        Ok(known.filter(|(key, _)| keys.contains(key)).collect())
    }
}
