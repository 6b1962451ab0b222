//! The keys that signed for an address before its present one.
//!
//! Salts and keyed hashes are derived from the secret of the key that signs. A successor writes with its own secret, so
//! that a stolen key learns nothing new. It needs the former secrets to recognise what those keys have written.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, PoisonError, RwLock, Weak,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

use cairn_ledger::{ids::PublicKey, signature::SigningKey};

/// By address and successor.
static FORMERS: RwLock<BTreeMap<(PublicKey, PublicKey), Formers>> = RwLock::new(BTreeMap::new());

/// The former keys of dropped keys are freed after so many calls of [`shared_successor`].
const FREED_EVERY: usize = 1024;

struct Formers {
    /// The newest first. `None` is one that this process lacks.
    keys: Vec<Option<Arc<SigningKey>>>,
    /// The key with which they end. Without one, they last as long as the process.
    holder: Option<Weak<SigningKey>>,
}

/// A copy of `key` that signs for the address of `former`, and recognises the writes of `former` and of the keys before
/// it. The ledger takes its signatures once it has replaced `former`.
pub fn successor_of(former: &SigningKey, key: &SigningKey) -> SigningKey {
    let address = former.public();
    if ![address, former.signer()].contains(&key.signer()) {
        let mut keys = formers_of(former);
        keys.insert(0, Some(Arc::new(former.signing_for(address))));
        let mut all = FORMERS.write().unwrap_or_else(PoisonError::into_inner);
        all.insert((address, key.signer()), Formers { keys, holder: None });
    }
    key.signing_for(address)
}

/// A successor with all keys before it, the newest first, and `None` for each missing one. They are freed after the
/// returned key, so a server can make any number.
#[doc(hidden)]
pub fn shared_successor(key: &SigningKey, keys: Vec<Option<Arc<SigningKey>>>) -> Arc<SigningKey> {
    static CALLS: AtomicUsize = AtomicUsize::new(0);
    let mut shared = Arc::new(key.signing_for(key.public()));
    let mut all = FORMERS.write().unwrap_or_else(PoisonError::into_inner);
    if CALLS.fetch_add(1, Relaxed).is_multiple_of(FREED_EVERY) {
        all.retain(|_, formers| formers.holder.as_ref().is_none_or(|it| it.strong_count() > 0));
    }
    let unheld = Formers { keys: Vec::new(), holder: Some(Weak::new()) };
    let formers = all.entry((key.public(), key.signer())).or_insert(unheld);
    formers.keys = keys;
    if let Some(holder) = &mut formers.holder {
        shared = holder.upgrade().unwrap_or(shared);
        *holder = Arc::downgrade(&shared);
    }
    shared
}

/// The keys that are known to have signed before a key, the newest first. Each signs for the same address.
#[doc(hidden)]
pub fn former_keys(key: &SigningKey) -> Vec<Arc<SigningKey>> {
    formers_of(key).into_iter().flatten().collect()
}

/// Whether a key is that of its address, or its former keys reach back to that one without a gap.
#[doc(hidden)]
pub fn has_all_former_keys(key: &SigningKey) -> bool {
    let formers: Option<Vec<_>> = formers_of(key).into_iter().collect();
    formers.is_some_and(|all| all.last().map_or(key.signer(), |it| it.signer()) == key.public())
}

fn formers_of(key: &SigningKey) -> Vec<Option<Arc<SigningKey>>> {
    if key.signer() == key.public() {
        return Vec::new();
    }
    let all = FORMERS.read().unwrap_or_else(PoisonError::into_inner);
    all.get(&(key.public(), key.signer())).map(|it| it.keys.clone()).unwrap_or_default()
}

/// `key` as the signer for `address`, after these keys, of which the oldest is first.
pub(crate) fn after(formers: Vec<SigningKey>, key: SigningKey, address: PublicKey) -> SigningKey {
    let mut keys = formers.into_iter().chain([key]).map(|key| key.signing_for(address));
    let first = keys.next().expect("there is at least `key`");
    keys.fold(first, |former, key| successor_of(&former, &key))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn former_keys_last_as_long_as_their_shared_successor() {
        let make = |seed: u8| {
            let first = Arc::new(SigningKey::from_seed([seed; 32]));
            let key = SigningKey::from_seed([seed + 1; 32]).signing_for(first.public());
            (Arc::downgrade(&first), shared_successor(&key, vec![None, Some(first)]))
        };
        let (dropped, _) = make(71);
        let (_, held) = make(73);
        make(73);
        for _ in 0..FREED_EVERY {
            make(75);
        }
        assert_eq!((dropped.strong_count(), former_keys(&held).len()), (0, 1));
        assert!(!has_all_former_keys(&held), "it has a gap");
    }
}
