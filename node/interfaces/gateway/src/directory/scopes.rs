//! A *scope* is one account, or all accounts with a prefix that is empty or ends with `:`. It also has those whose names
//! are erased.

use std::collections::BTreeSet;

use cairn_client::{PublicKey, directory::Nameless};
use serde::{Deserialize, Serialize};

use crate::call::Call;

/// The beginning of the account's key, or a keyed hash of the prefix. It is the same at every replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Scope(pub(crate) u128);

impl Scope {
    pub(crate) fn of_account(key: &PublicKey) -> Self {
        Self(u128::from_be_bytes(*key.0.first_chunk().expect("it has 32 bytes")))
    }

    /// That of the account alone, and then those of its prefixes.
    pub(crate) fn all_of(account: &Nameless) -> impl Iterator<Item = Self> {
        let prefixes = account.prefixes.iter().copied().map(Self);
        [Self::of_account(&account.key)].into_iter().chain(prefixes)
    }

    pub(crate) fn any_has(scopes: &[Self], account: &Nameless) -> bool {
        Self::all_of(account).any(|scope| scopes.contains(&scope))
    }
}

impl Call<'_> {
    /// What the credential's grants have of a name or a prefix. None of these scopes covers another.
    pub(crate) fn scopes(&self, wanted: &str) -> Vec<Scope> {
        let mut shared = BTreeSet::new();
        for granted in self.permitted_accounts() {
            shared.extend(covers(granted, wanted).then_some(wanted));
            shared.extend(covers(wanted, granted).then_some(granted));
        }
        // A prefix sorts directly before the names that it covers.
        let mut texts = Vec::from_iter(shared);
        texts.dedup_by(|inner, outer| covers(outer, inner));
        let scope = |text: &str| {
            if is_prefix(text) {
                Scope(self.service.directory.entries.tag(text))
            } else {
                Scope::of_account(&self.service.accounts.public_key(text))
            }
        };
        texts.into_iter().map(scope).collect()
    }
}

fn is_prefix(text: &str) -> bool {
    text.is_empty() || text.ends_with(':')
}

fn covers(outer: &str, inner: &str) -> bool {
    outer == inner || is_prefix(outer) && inner.starts_with(outer)
}
