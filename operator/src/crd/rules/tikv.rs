//! The CEL rules of `spec.tikv.managed`.

use kube::core::Rule;

use super::rule;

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
