//! Which transactions a credential may read. A transaction names those that it spends, so an id alone permits nothing.

use cairn_client::{Client, Parsed, PublicKey, Subject};

use super::{Action, Grant, covers};
use crate::{call::Call, rejection::Rejection};

impl Call<'_> {
    /// Whether its credential may read the transactions of every account.
    pub(crate) fn sees_all(&self) -> bool {
        let shows_all = |grant: &Grant| {
            grant.has(Action::Ledger) || grant.has(Action::Read) && covers(&grant.accounts, None)
        };
        self.own_grants().is_none_or(|mut grants| grants.any(shows_all))
    }

    /// The names and prefixes of the grants that permit the request. The empty prefix stands for all accounts.
    pub(crate) fn permitted_accounts(&self) -> Vec<&str> {
        let Some(grants) = self.own_grants() else { return vec![""] };
        let grants = grants.filter(|grant| {
            grant.has(self.route.action) && self.mentions.iter().all(|it| grant.permits(it))
        });
        grants.flat_map(|grant| &grant.accounts).map(|it| it.trim_end_matches('*')).collect()
    }

    /// Whether its credential may read one of these keys as an account.
    pub(crate) fn sees_any(&self, keys: &[PublicKey]) -> Result<bool, Rejection> {
        if self.sees_all() {
            return Ok(true);
        }
        let may_read = |name: &str| {
            let mut grants = self.own_grants().into_iter().flatten();
            grants.any(|grant| grant.has(Action::Read) && covers(&grant.accounts, Some(name)))
        };
        // The names in the request and in the grants cost no read of the directory.
        let mut spelled = self.spelled_names().into_iter().filter(|name| may_read(name));
        if spelled.any(|name| keys.contains(&self.service.accounts.public_key(name))) {
            return Ok(true);
        }
        Ok(self.service.directory.names(self, keys)?.values().any(|name| may_read(name)))
    }

    /// Whether its credential may read a transaction of this shard.
    pub(crate) fn sees(&self, shard: &Client, transaction: &Parsed) -> Result<bool, Rejection> {
        if self.sees_any(&named_keys(transaction))? {
            return Ok(true);
        }
        let owners = owners_of_only_input(shard, transaction)?;
        Ok(!owners.is_empty() && self.sees_any(&owners)?)
    }
}

/// Its signers and receivers, the owners for whom an authority or an editor signs, and the key that it is about.
fn named_keys(transaction: &Parsed) -> Vec<PublicKey> {
    let mut keys = Vec::new();
    keys.extend(transaction.inputs().iter().flat_map(|input| &input.owners_before));
    keys.extend(transaction.outputs().iter().flat_map(|output| &output.public_keys));
    if let Some(Subject::Key(key)) = transaction.terms().and_then(|terms| terms.about) {
        keys.push(key);
    }
    if let Some(terms) = transaction.register_terms() {
        keys.extend(terms.authority.iter().flat_map(|act| &act.from));
        keys.extend(terms.edit.iter().flat_map(|edit| &edit.from));
        keys.extend(terms.custody.map(|handover| handover.custodian));
    }
    keys.sort_unstable();
    keys.dedup();
    keys
}

/// The end of a hold has one input, which names only the party that signs.
fn owners_of_only_input(shard: &Client, transaction: &Parsed) -> Result<Vec<PublicKey>, Rejection> {
    let [input] = transaction.inputs() else { return Ok(Vec::new()) };
    let Some(spent) = input.spends else { return Ok(Vec::new()) };
    let maker = match shard.transaction(&spent.transaction) {
        Err(error) if error.is_pruned() => return Ok(Vec::new()),
        maker => maker?,
    };
    let output = maker.outputs().get(spent.index as usize);
    Ok(output.map(|output| output.public_keys.clone()).unwrap_or_default())
}
