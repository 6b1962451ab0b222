//! The keys that signed for an address before its present one.
//!
//! Salts and keyed hashes are derived from the secret of the key that signs. A successor writes with its own secret, so
//! that a stolen key learns nothing new. It needs the former secrets to recognise what those keys have written.

use std::{iter, sync::Arc};

use cairn_ledger::{ids::PublicKey, signature::SigningKey};

/// A copy of `key` that signs for the address of `former`, and recognises the writes of `former` and of the keys before
/// it. The ledger takes its signatures once it has replaced `former`.
pub fn successor_of(former: &SigningKey, key: &SigningKey) -> SigningKey {
    let earlier = former.formers().iter().cloned();
    let newest = (former.signer() != key.signer()).then(|| former.with_formers(Vec::new()));
    let formers = newest.into_iter().map(|newest| Some(Arc::new(newest))).chain(earlier);
    key.signing_for(former.public()).with_formers(formers.collect())
}

/// The keys that are known to have signed before a key, the newest first. Each signs for the same address.
#[doc(hidden)]
pub fn former_keys(key: &SigningKey) -> Vec<Arc<SigningKey>> {
    key.formers().iter().flatten().cloned().collect()
}

/// Whether a key is that of its address, or its former keys reach back to that one without a gap.
#[doc(hidden)]
pub fn has_all_former_keys(key: &SigningKey) -> bool {
    let known = key.formers().iter().flatten().map(|former| former.signer());
    let oldest = iter::once(key.signer()).chain(known).next_back();
    key.formers().iter().all(Option::is_some) && oldest == Some(key.public())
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
    fn former_keys_belong_to_one_value_and_its_copies() {
        let [first, second, third] = [1, 2, 3].map(|seed| SigningKey::from_seed([seed; 32]));
        let signers =
            |key: &SigningKey| Vec::from_iter(former_keys(key).iter().map(|it| it.signer()));
        let whole = successor_of(&successor_of(&first, &second), &third);
        let bare = third.signing_for(first.public());
        assert!(signers(&bare).is_empty() && !has_all_former_keys(&bare));
        for copy in [whole.with_entropy([4; 32]), whole.signing_for(first.public())] {
            assert_eq!(signers(&copy), [second.public(), first.public()]);
            assert!(has_all_former_keys(&copy));
        }
        assert!(signers(&whole.signing_for(second.public())).is_empty(), "another address");
        let with_gap = bare.with_formers(vec![None, Some(Arc::new(first))]);
        assert!(!has_all_former_keys(&with_gap));
    }
}
