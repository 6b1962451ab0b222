//! Applies a changed `gateway.toml` while the gateway serves: its grants, later secrets and successors.

use std::path::Path;

use cairn_api::access::Access;

use crate::{LOG_TARGET, config, grants::warn_of_unmatched, service::Service};

impl Service {
    pub(crate) fn reload(&self, file: &Path, access: &Access) {
        let later = config::later_keys_in(file, self.accounts.secret());
        match later.and_then(|later| self.accounts.replace_later(later)) {
            Ok(later) => self.directory.set_later_secrets(&later.secrets),
            Err(why) => tracing::warn!(target: LOG_TARGET, %why, "the keys stay as they were"),
        }
        if let (Some(grants), Some(new)) = (&self.grants, config::valid_grants_in(file)) {
            warn_of_unmatched(&new, access);
            *grants.write() = new.into();
        }
        let fingerprints = self.accounts.fingerprints().join(",");
        tracing::info!(target: LOG_TARGET, fingerprints, "the configuration was read again");
    }
}
