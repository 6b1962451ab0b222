//! The parties and the classes of every run.

use std::sync::LazyLock;

use cairn_ledger::{class::Power, ids::PublicKey, signature::SigningKey};
use cairn_store::testing::key;
use serde_json::{Value, json};

/// An index of [`KEYS`].
pub(super) type Party = usize;

/// The parties below this one own shares.
pub(super) const OWNERS: Party = 4;

/// The administrator and the issuer of all classes. The two keys of the authority follow.
pub(super) const ISSUER: Party = OWNERS;

pub(super) static KEYS: LazyLock<[SigningKey; ISSUER + 3]> =
    LazyLock::new(|| std::array::from_fn(|at| key(at as u32)));

/// Version 2 adds powers, version 3 replaces the key of the authority, and this one drops the power to freeze.
pub(super) const LAST_VERSION: u32 = 4;

pub(super) fn public(party: Party) -> PublicKey {
    KEYS[party].public()
}

pub(super) fn authority(version: u32) -> Party {
    ISSUER + if version < 3 { 1 } else { 2 }
}

/// On protocol 5, cars have editors and a sealed keeper from this version on.
pub(super) const EDITORS_FROM: u32 = 3;

/// The editors of cars in such a version. The last version dismisses one.
pub(super) fn editors(version: u32) -> [Party; 2] {
    if version < LAST_VERSION { [0, 1] } else { [1, 2] }
}

/// A class.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    /// It has decimals.
    Coin,
    /// It expires.
    Ticket,
    /// A record with a counter, and an optional plate that is unique.
    Car,
    /// Its weight is conserved.
    Stone,
    /// It has a custodian.
    Parcel,
}

impl Kind {
    pub(super) const ALL: [Self; 5] =
        [Self::Coin, Self::Ticket, Self::Car, Self::Stone, Self::Parcel];

    pub(super) fn name(self) -> &'static str {
        ["coin", "ticket", "car", "stone", "parcel"][self as usize]
    }

    pub(super) fn has_one_share(self) -> bool {
        !matches!(self, Self::Coin | Self::Ticket)
    }

    pub(super) fn moves(self) -> bool {
        matches!(self, Self::Coin | Self::Stone)
    }

    pub(super) fn powers(self, version: u32) -> &'static [Power] {
        match (version, self) {
            (1, Self::Coin | Self::Car) => &[Power::Freeze],
            (1, _) => &[],
            (LAST_VERSION, _) => &[Power::Reassign, Power::Withdraw],
            _ => &Power::ALL,
        }
    }

    /// The term `register`.
    pub(super) fn repeated(self) -> Option<Value> {
        match self {
            Self::Ticket => Some(json!({"expires_field": "valid.until"})),
            Self::Car => Some(json!({"records": true, "compare": "looks"})),
            Self::Stone => Some(json!({"conserved_field": "carat"})),
            Self::Coin | Self::Parcel => None,
        }
    }

    /// The term `class`.
    pub(super) fn reference(self, version: u32) -> Value {
        let mut class = json!({"name": self.name(), "version": version});
        if self == Self::Car {
            class["unique"] = json!(["plate?"]);
        }
        class
    }

    /// The data that declares a version. `is_living` says whether the chain has protocol 5.
    pub(super) fn declaration(self, version: u32, is_living: bool) -> Value {
        let mut class = match self {
            // Each thread keeps a class of this size once it has read it.
            Self::Coin => {
                json!({"reissuable": true, "decimals": 2, "description": "a".repeat(1024)})
            }
            Self::Ticket => json!({"reissuable": true}),
            Self::Car => json!({"data_schema": {"properties": {"plate": {"pattern": "-\\d"}}}}),
            Self::Stone => json!({"one_share": true}),
            Self::Parcel => json!({"custody": true}),
        };
        for more in self.repeated().into_iter().chain([self.reference(version)]) {
            class.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        }
        class["administrators"] = json!([public(ISSUER)]);
        class["issuers"] = json!([public(ISSUER)]);
        if !self.powers(version).is_empty() {
            class["authority"] =
                json!({"keys": [public(authority(version))], "may": self.powers(version)});
        }
        if is_living && self == Self::Car && version >= EDITORS_FROM {
            class["editors"] = json!({"keys": editors(version).map(public)});
            class["sealed"] = json!([{"field": "data.keeper"}]);
        }
        if version == LAST_VERSION {
            class["authority"]["dropped"] = json!([Power::Freeze]);
        }
        class
    }
}
