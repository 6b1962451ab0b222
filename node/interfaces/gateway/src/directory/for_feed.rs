//! Reads of names for the index of the feed, which serves all credentials and belongs to no call.

use std::{collections::HashMap, ops::RangeInclusive};

use cairn_client::{Height, PublicKey, directory::ListedName};

use super::Directory;
use crate::{rejection::Rejection, service::Service};

impl Directory {
    /// Visits the names that were kept at these heights and are not erased, a page at a time.
    pub(crate) fn visit_kept(
        &self,
        service: &Service,
        heights: RangeInclusive<Height>,
        visit: &mut dyn FnMut(Vec<ListedName>) -> Result<(), Rejection>,
    ) -> Result<(), Rejection> {
        let key_of = |name: &str| service.accounts.public_key(name);
        self.entries.visit_kept(service.ledger.first(), heights, &key_of, visit)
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
