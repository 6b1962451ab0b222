//! Applies a changed `gateway.toml` while the gateway serves: its grants, later secrets and successors.

use std::path::Path;

use cairn_api::access::Access;

use crate::{LOG_TARGET, config, grants::warn_of_unmatched, service::Service};

impl Service {
    pub(crate) fn reload(&self, file: &Path, access: &Access) {
        let later = config::later_keys_in(file, self.accounts.secret());
        let later = later.and_then(|later| self.accounts.replace_later(later));
        let keys = later.map(|later| self.directory.set_later_secrets(&later.secrets));
        if let (Some(grants), Some(new)) = (&self.grants, config::valid_grants_in(file)) {
            warn_of_unmatched(&new, access);
            *grants.write() = new.into();
        }
        let fingerprints = self.accounts.fingerprints().join(",");
        if let Err(why) = keys {
            tracing::warn!(
                target: LOG_TARGET, fingerprints, %why,
                "the configuration is invalid, so no new secret or successor counts"
            );
        } else {
            tracing::info!(target: LOG_TARGET, fingerprints, "the configuration was read again");
        }
    }
}
