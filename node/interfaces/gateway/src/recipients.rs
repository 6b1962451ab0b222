//! Reads whom a request pays. A bare key has no checksum, and shares that go to a mistyped one are lost. So it is paid
//! only if the ledger has seen it.

use std::fmt;

use cairn_client::PublicKey;
use tokio::task::block_in_place;

use crate::{
    accounts::{ACCOUNTS_REMEMBERED, cache::Cache},
    call::Call,
    rejection::{RECIPIENT_UNKNOWN, Rejection},
    schema::Fields,
};

/// The fields for an account and for another party.
pub(crate) const TO: [&str; 2] = ["to", "to_address"];

/// The bare keys that the ledger has seen, so that a usual payment needs no request for that. Each has
/// [`cairn_client::Client::recoveries_noticed`] of that time.
pub(crate) struct KnownKeys(Cache<PublicKey, u64>);

impl Call<'_> {
    /// The key in `to` or `to_address`.
    pub(crate) fn recipient(&self, fields: &Fields<'_>) -> Result<PublicKey, Rejection> {
        let key = self.party(fields, TO)?;
        self.check_payable(fields, TO[1])?;
        Ok(key)
    }

    /// Fails if a field has a bare key that the ledger has never seen, alone or in a list.
    pub(crate) fn check_payable(&self, fields: &Fields<'_>, name: &str) -> Result<(), Rejection> {
        self.check_known(fields, name, &[])
    }

    /// The same, except for the `trusted` keys.
    pub(crate) fn check_known(
        &self,
        fields: &Fields<'_>,
        name: &str,
        trusted: &[PublicKey],
    ) -> Result<(), Rejection> {
        let KnownKeys(known) = &self.service.known_keys;
        let recoveries = self.client.recoveries_noticed();
        let texts = fields.text(name).into_iter().chain(fields.texts(name));
        // An address is too long for a bare key.
        for key in texts.filter_map(|text| text.parse::<PublicKey>().ok()) {
            if trusted.contains(&key) || known.get(&key) == Some(recoveries) {
                continue;
            }
            if !block_in_place(|| self.client.knows_key(&key))? {
                // With the key's address in it, the answer would invite paying a mistyped key after all.
                let why = format!(
                    "the ledger has never seen the key {key}, so it may be mistyped, and nothing was sent: ask its \
                     owner for its address (cairn1…), which has a checksum"
                );
                return Err(Rejection::own(RECIPIENT_UNKNOWN, why).in_field(&fields.path(name)));
            }
            known.insert(key, recoveries);
        }
        Ok(())
    }
}

impl Default for KnownKeys {
    fn default() -> Self {
        Self(Cache::new(ACCOUNTS_REMEMBERED))
    }
}

impl fmt::Debug for KnownKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KnownKeys").finish_non_exhaustive()
    }
}
