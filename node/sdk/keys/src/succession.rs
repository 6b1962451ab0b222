//! The keys that signed for an address before its present one.
//!
//! Salts and keyed hashes are derived from the secret of the key that signs. A successor writes with its own secret, so
//! that a stolen key learns nothing new. It needs the former secrets to recognise what those keys have written.

use std::{
    collections::BTreeMap,
    sync::{Arc, PoisonError, RwLock},
};

use cairn_ledger::{ids::PublicKey, signature::SigningKey};

/// By address and successor, the key before it. It has one entry for each successor of this process, and forgets none,
/// because a successor without its former keys refuses some writes.
static PREDECESSORS: RwLock<BTreeMap<(PublicKey, PublicKey), Arc<SigningKey>>> =
    RwLock::new(BTreeMap::new());

/// A copy of `key` that signs for the address of `former`, and recognises the writes of `former` and of the keys before
/// it. The ledger takes its signatures once it has replaced `former`.
pub fn successor_of(former: &SigningKey, key: &SigningKey) -> SigningKey {
    let address = former.public();
    if key.signer() != former.signer() {
        let mut predecessors = PREDECESSORS.write().unwrap_or_else(PoisonError::into_inner);
        predecessors.insert((address, key.signer()), Arc::new(former.signing_for(address)));
    }
    key.signing_for(address)
}

/// The keys that [`successor_of`] has put before a key, the newest first. Each signs for the same address.
#[doc(hidden)]
pub fn former_keys(key: &SigningKey) -> Vec<Arc<SigningKey>> {
    let address = key.public();
    let mut signer = key.signer();
    let mut found = Vec::<Arc<SigningKey>>::new();
    while signer != address {
        let predecessors = PREDECESSORS.read().unwrap_or_else(PoisonError::into_inner);
        let is_new = |key: &&Arc<_>| !found.iter().any(|known| Arc::ptr_eq(known, key));
        let Some(former) = predecessors.get(&(address, signer)).filter(is_new) else { break };
        signer = former.signer();
        found.push(Arc::clone(former));
    }
    found
}

/// Whether a key is that of its address, or its former keys reach back to that one.
#[doc(hidden)]
pub fn has_all_former_keys(key: &SigningKey) -> bool {
    former_keys(key).last().map_or(key.signer(), |first| first.signer()) == key.public()
}

/// `key` as the signer for `address`, after these keys, of which the oldest is first.
pub(crate) fn after(formers: Vec<SigningKey>, key: SigningKey, address: PublicKey) -> SigningKey {
    let mut keys = formers.into_iter().chain([key]).map(|key| key.signing_for(address));
    let first = keys.next().expect("there is at least `key`");
    keys.fold(first, |former, key| successor_of(&former, &key))
}
