//! Reads of names for the index of the feed, which serves all credentials and belongs to no call.

use std::{collections::HashMap, ops::RangeInclusive};

use cairn_client::{Height, PublicKey, directory::Nameless};

use super::Directory;
use crate::{rejection::Rejection, service::Service};

impl Directory {
    /// Visits the accounts that were opened at these heights, each with that height, a page at a time.
    pub(crate) fn visit_opened(
        &self,
        service: &Service,
        heights: RangeInclusive<Height>,
        visit: &mut impl FnMut(Vec<(Nameless, Height)>) -> Result<(), Rejection>,
    ) -> Result<(), Rejection> {
        let key_of = |name: &str| service.accounts.public_key(name);
        self.entries.visit_kept(service.ledger.first(), heights, &key_of, &mut |page| {
            let accounts = page.into_iter().map(|it| {
                (it.remnant.unwrap_or_else(|| self.entries.nameless(&it.name, it.key)), it.height)
            });
            visit(accounts.collect())
        })
    }

    /// See [`cairn_client::directory::Gaps::erased_names`].
    pub(crate) fn erased_names(&self, service: &Service) -> Result<usize, Rejection> {
        Ok(self.entries.gaps(service.ledger.first())?.erased_names)
    }

    /// It follows from the first secret, and is in no file.
    pub(crate) fn salt(&self) -> u128 {
        self.entries.tag("the index of the feed")
    }

    /// The names of those keys that are accounts.
    pub(crate) fn own_names(
        &self,
        service: &Service,
        mut keys: Vec<PublicKey>,
    ) -> Result<HashMap<PublicKey, String>, Rejection> {
        if keys.is_empty() {
            return Ok(HashMap::new());
        }
        keys.sort_unstable();
        keys.dedup();
        let key_of = |name: &str| service.accounts.public_key(name);
        Ok(self.entries.names(service.ledger.first(), &keys, &key_of)?)
    }
}
