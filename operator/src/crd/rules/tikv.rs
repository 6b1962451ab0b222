//! The CEL rules of `spec.tikv.managed` and `spec.tikv.cacheSize`.

use kube::core::Rule;

use super::{of_volume, rule};

/// The operator derives the address and the certificates of the TiKV that it runs.
pub(in crate::crd) fn managed_or_existing() -> Rule {
    rule(
        "has(self.managed) \
         ? !has(self.pdEndpoints) && !has(self.tls) && !has(self.keyspace) && !self.plaintext \
         : has(self.pdEndpoints) && has(self.keyPrefix)",
        "set either managed: {}, with its braces and without pdEndpoints, keyspace, tls and plaintext, or the pdEndpoints and keyPrefix of an existing TiKV",
    )
}

/// Another TiKV lacks the ledger's data. `keyPrefix` has a rule for a change of its value.
pub(in crate::crd) fn managed_stays() -> Rule {
    rule(
        "has(self.managed) == has(oldSelf.managed) && has(self.keyPrefix) == has(oldSelf.keyPrefix)",
        "managed and keyPrefix cannot be added or removed, because they say where the ledger's data is: remove tikv first, and wait until status.store is Embedded",
    )
}

/// The objects of a managed TiKV are named `<cluster>-tikv-pd` and `<cluster>-tikv-store`.
pub(in crate::crd) fn names_of_tikv_are_free() -> Rule {
    rule(
        "!has(self.tikv) || !has(self.tikv.managed) || !self.validators.exists(v, v.name.startsWith('tikv-'))",
        "the name of a validator must not begin with tikv-, because TiKV's objects have that name",
    )
    .field_path(".tikv")
}

/// The validator's `tikv.cache_mib`.
pub(in crate::crd) fn cache_size() -> Rule {
    rule(
        "isQuantity(self) && !quantity(self).isLessThan(quantity('1Mi')) && !quantity(self).isGreaterThan(quantity('64Ti'))",
        "a cache must have 1Mi to 64Ti, for example \"5Gi\"",
    )
}

/// The log in TiKV has no cache.
pub(in crate::crd) fn cache_is_used() -> Rule {
    rule(
        "!has(self.tikv) || !has(self.tikv.cacheSize) || self.store.type == 'TiKV'",
        "cacheSize is used by nothing: set store.type to TiKV, or remove cacheSize",
    )
    .field_path(".tikv.cacheSize")
}

/// A cache as large as its volume would fill it before anything is evicted.
pub(in crate::crd) fn cache_fits_volumes() -> Rule {
    let volume = of_volume("v", "self", |volume| format!("{volume}.size"));
    rule(
        &format!(
            "!has(self.tikv) || !has(self.tikv.cacheSize) || !isQuantity(self.tikv.cacheSize) \
             || self.validators.all(v, quantity(self.tikv.cacheSize).isLessThan(quantity({volume})))"
        ),
        "cacheSize must be less than the size of each validator's volume; a quarter of it is usual",
    )
    .field_path(".tikv.cacheSize")
}
