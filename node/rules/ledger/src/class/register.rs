//! The members of a class that protocols 4 to 6 add for registers. [`Class`] is released, and cannot gain a field.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Class, Comparison, Decimals, SealedField, UniqueField, is_short_path, read_name};
use crate::{
    erasure::Ground,
    field::Field,
    ids::PublicKey,
    limits::{CLASS_KEYS_MAX, CONDITION_KEYS_MAX, UNIQUE_FIELDS_MAX},
    protocol::Protocol,
    refusal::Refusal,
};

/// The members that the term `register` repeats.
pub(super) const REPEATED_MEMBERS: [&str; 4] =
    ["records", "compare", "expires_field", "conserved_field"];

/// The other members that protocol 4 adds. Those of later protocols are in neither list.
pub(super) const OTHER_MEMBERS: [&str; 4] = ["authority", "decimals", "one_share", "custody"];

/// The rules of a register. Each is off unless the class asks for it, and an asset keeps those of its own version.
///
/// `Deserialize` is for clients, and checks less than the rules do.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct RegisterRules {
    /// Who can act in place of the owners.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub authority: Option<Authority>,
    /// The scale of its amounts. It never changes.
    #[serde(skip_serializing_if = "Decimals::is_zero")]
    pub decimals: Decimals,
    /// Whether its assets are records, which their owners update. It never changes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub records: bool,
    /// Who revises its records in place of their owners. A later version may name other editors, or none, but must
    /// still have the member `editors`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub editors: Option<Editors>,
    /// Whether each asset has exactly one share.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub one_share: bool,
    /// Whether an asset can have a custodian apart from its owner.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub custody: bool,
    /// How unique values are compared; it also gives `unique` the syntax of `UniqueField`. It never changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compare: Option<Comparison>,
    /// The path of the field of the data that says when an asset expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires_field: Option<String>,
    /// The path of the field of the data whose sum a split cannot raise. It never changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub conserved_field: Option<String>,
    /// Whether the parts of a split have at most the amount that it retires. It never changes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub conserved_amounts: bool,
    /// Who may receive its shares.
    #[serde(skip_serializing_if = "Receivers::is_anybody")]
    pub receivers: Receivers,
    /// Whether its attestations admit keys as the [`Receivers`] of other classes. It never changes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub admits: bool,
}

/// Who may receive the shares of a class, or their custody.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Receivers {
    /// Any key.
    #[default]
    Anybody,
    /// Keys that sign the transaction, or a member of its group.
    Signing,
    /// Keys with an attestation in force of the class with this name.
    Attested(String),
}

impl Receivers {
    /// Whether it limits nothing.
    pub fn is_anybody(&self) -> bool {
        *self == Self::Anybody
    }

    fn read(field: Field<'_>) -> Result<Self, Refusal> {
        match field.value.as_str() {
            Some("anybody") => Ok(Self::Anybody),
            Some("signing") => Ok(Self::Signing),
            None if field.get("attested").is_some() => {
                field.only(&["attested"])?;
                read_name(field.required("attested")?).map(Self::Attested)
            }
            _ => Err(field.must_be(r#""anybody", "signing" or {"attested": CLASS}"#)),
        }
    }
}

/// The authority of a class. Its keys are those of the current version. It has a power over an asset only if the
/// current version and the asset's own version both list that power.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Authority {
    /// The keys that sign for it.
    pub keys: Vec<PublicKey>,
    /// How many of them must sign; `None` for all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub threshold: Option<usize>,
    /// The powers that it has in this version.
    pub may: Vec<Power>,
    /// The powers that an earlier version had, and this one lacks. They never return.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub dropped: Vec<Power>,
}

/// The only keys that revise and delete the records of a class. They are those of the current version, for each record
/// whose *accepted version* has editors: the version of its CREATE, or a later one that its owner has accepted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Editors {
    /// Each of these keys is an editor.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub keys: Vec<PublicKey>,
    /// Whether each issuer is one too.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub issuers: bool,
}

impl Editors {
    /// Whether a key is an editor. `class` is the version that names these editors.
    pub fn includes(&self, class: &Class, key: &PublicKey) -> bool {
        self.keys.contains(key) || (self.issuers && class.issuers.contains(key))
    }

    /// All editors, each once. `class` is the version that names them.
    pub fn all(&self, class: &Class) -> Vec<PublicKey> {
        let issuers = class.issuers.iter().filter(|key| self.issuers && !self.keys.contains(key));
        self.keys.iter().chain(issuers).copied().collect()
    }

    fn read(field: Field<'_>) -> Result<Self, Refusal> {
        field.only(&["keys", "issuers"])?;
        let keys = field.optional_list("keys", CLASS_KEYS_MAX, |element| element.key())?;
        Ok(Self { keys, issuers: field.flag("issuers")? })
    }
}

/// What an authority may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Power {
    /// Stop an asset, or the outputs of a key, from being spent.
    Freeze,
    /// Give shares to another owner.
    Reassign,
    /// Retire shares.
    Withdraw,
}

impl Power {
    /// All powers.
    pub const ALL: [Self; 3] = [Self::Freeze, Self::Reassign, Self::Withdraw];

    /// Its name in JSON.
    pub fn name(self) -> &'static str {
        match self {
            Self::Freeze => "freeze",
            Self::Reassign => "reassign",
            Self::Withdraw => "withdraw",
        }
    }

    pub(crate) fn read(field: Field<'_>, allowed: &[Self]) -> Result<Self, Refusal> {
        if let Some(power) = allowed.iter().find(|power| field.value.as_str() == Some(power.name()))
        {
            return Ok(*power);
        }
        let names = Vec::from_iter(allowed.iter().map(|power| power.name())).join(", ");
        Err(field.must_be(format_args!("one of {names}")))
    }
}

impl fmt::Display for Power {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl Authority {
    /// An authority with all powers, for which all of these keys sign.
    #[doc(hidden)]
    pub fn of(keys: impl IntoIterator<Item = PublicKey>) -> Self {
        Self { keys: keys.into_iter().collect(), may: Power::ALL.into(), ..Self::default() }
    }

    /// How many of its keys must sign.
    pub fn needed(&self) -> usize {
        self.threshold.unwrap_or(self.keys.len())
    }

    /// Whether the same keys sign for both, with the same threshold.
    #[doc(hidden)]
    pub fn has_signers_of(&self, other: &Self) -> bool {
        self.needed() == other.needed()
            && self.keys.len() == other.keys.len()
            && self.keys.iter().all(|key| other.keys.contains(key))
    }

    /// Lists in `dropped` the powers that it loses against the authority of the version before.
    #[doc(hidden)]
    pub fn follow(&mut self, former: &Self) {
        let is_dropped = |power: &Power| {
            let is_lost = former.may.contains(power) && !self.may.contains(power);
            is_lost || former.dropped.contains(power)
        };
        self.dropped = Power::ALL.into_iter().filter(is_dropped).collect();
    }

    fn read(field: Field<'_>) -> Result<Self, Refusal> {
        field.only(&["keys", "threshold", "may", "dropped"])?;
        let read_power = |element: Field<'_>| Power::read(element, &Power::ALL);
        let keys = field.required("keys")?.keys(CONDITION_KEYS_MAX)?;
        let authority = Self {
            threshold: field
                .optional("threshold", |threshold| threshold.integer(1..=keys.len()))?,
            may: field.required("may")?.list(Power::ALL.len(), read_power)?,
            dropped: field.optional_list("dropped", Power::ALL.len(), read_power)?,
            keys,
        };
        if authority.keys.is_empty() && !authority.may.is_empty() {
            return Err(field.required("keys")?.must_be("at least one key"));
        }
        if authority.may.iter().any(|power| authority.dropped.contains(power)) {
            let expected = "without the powers that were dropped, which never return";
            return Err(field.required("may")?.must_be(expected));
        }
        Ok(authority)
    }
}

impl RegisterRules {
    /// Whether it has no rule.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Whether its authority has a power.
    pub fn grants(&self, power: Power) -> bool {
        self.authority.as_ref().is_some_and(|authority| authority.may.contains(&power))
    }

    /// Whether each asset has exactly one share, which several rules imply.
    #[doc(hidden)]
    pub fn has_one_share(&self) -> bool {
        self.one_share || self.records || self.custody || self.conserved_field.is_some()
    }

    /// Whether its assets never leave the ledger that created them, because only that one knows their revisions, expiry,
    /// custodian or receivers.
    #[doc(hidden)]
    pub fn stays_at_home(&self) -> bool {
        self.records || self.custody || self.expires_field.is_some() || !self.receivers.is_anybody()
    }

    /// Whether only the first shard creates its assets, because that one keeps all admissions.
    #[doc(hidden)]
    pub fn needs_first_shard(&self) -> bool {
        self.admits || matches!(self.receivers, Receivers::Attested(_))
    }

    /// The term `register`: the rules that say what the registry keeps of an asset's data. A transaction repeats them,
    /// so that a store can replay it without the class. `None` if there are none.
    #[doc(hidden)]
    pub fn repeated(&self) -> Option<Self> {
        let Self { records, compare, expires_field, conserved_field, .. } = self.clone();
        let repeated = Self { records, compare, expires_field, conserved_field, ..Self::default() };
        (!repeated.is_empty()).then_some(repeated)
    }

    /// Reads the term `register`.
    pub(crate) fn read_repeated(field: Field<'_>, rules: Protocol) -> Result<Self, Refusal> {
        field.only(&REPEATED_MEMBERS)?;
        Self::read(field, rules)
    }

    /// Reads its members from an object that may have others.
    pub(super) fn read(data: Field<'_>, rules: Protocol) -> Result<Self, Refusal> {
        Ok(Self {
            authority: data.optional("authority", Authority::read)?,
            decimals: data.optional("decimals", read_decimals)?.unwrap_or_default(),
            records: data.flag("records")?,
            editors: data.optional("editors", Editors::read)?,
            one_share: data.flag("one_share")?,
            custody: data.flag("custody")?,
            compare: data.optional("compare", |compare| Comparison::read(compare, rules))?,
            expires_field: data.optional("expires_field", read_path)?,
            conserved_field: data.optional("conserved_field", read_path)?,
            conserved_amounts: data.flag("conserved_amounts")?,
            receivers: data.optional("receivers", Receivers::read)?.unwrap_or_default(),
            admits: data.flag("admits")?,
        })
    }

    /// Checks that the erased form of an asset has room for its unique values and its figures, and that a class of
    /// records has no figures.
    pub(crate) fn check_room(&self, unique: &[String], field: Field<'_>) -> Result<(), Refusal> {
        let has_figures = self.expires_field.is_some() || self.conserved_field.is_some();
        if has_figures && self.records {
            return Err(field.must_be("without `expires_field` and `conserved_field` in a class of records, whose owners could change them"));
        }
        // The erased form keeps 32 bytes for each unique value, and 32 for both figures together. So the figures take
        // the place of one unique field.
        if has_figures && unique.len() == UNIQUE_FIELDS_MAX {
            let count_max = UNIQUE_FIELDS_MAX - 1;
            return Err(field.must_be(format_args!(
                "with at most {count_max} unique fields beside `expires_field` or `conserved_field`"
            )));
        }
        Ok(())
    }

    /// Checks that these rules fit each other, and the rest of the class.
    pub(super) fn check_with(&self, class: &Class, data: Field<'_>) -> Result<(), Refusal> {
        self.check_room(&class.unique, data)?;
        if self.has_one_share() && (class.reissuable || !self.decimals.is_zero()) {
            let name = if class.reissuable { "reissuable" } else { "decimals" };
            let expected = "left out with `one_share`, `records`, `custody` or `conserved_field`, where an asset has one share";
            return Err(data.required(name)?.must_be(expected));
        }
        if self.conserved_amounts && (class.reissuable || self.has_one_share()) {
            let expected = "left out with `reissuable`, which would raise the amount of a part, and where an asset has one share";
            return Err(data.required("conserved_amounts")?.must_be(expected));
        }
        if self.admits && self.records {
            let expected = "left out with `records`, which have no attestations";
            return Err(data.required("admits")?.must_be(expected));
        }
        if self.needs_first_shard() && class.home.is_some() {
            let expected =
                "left out with `admits` or attested receivers, which need the first shard";
            return Err(data.required("home")?.must_be(expected));
        }
        if self.editors.is_some() && !self.records {
            return Err(data.required("editors")?.must_be("left out without `records`"));
        }
        if self.editors.is_some() && class.erasure.allows(Ground::Owner) {
            let expected =
                "without `owner` in a class with editors, where an owner changes no data";
            return Err(data.required("erasure")?.must_be(expected));
        }
        if self.compare.is_some() && class.unique.is_empty() {
            return Err(data.required("compare")?.must_be("left out without unique fields"));
        }
        let unique_paths =
            class.unique.iter().flat_map(|text| UniqueField::new(text, self.compare).paths());
        let figure_paths =
            [&self.expires_field, &self.conserved_field].into_iter().flatten().map(String::as_str);
        for path in unique_paths.chain(figure_paths) {
            if class.sealed.iter().any(|sealed| overlaps(sealed, path)) {
                let expected = "without unique fields, whose values stay as hashes that can be guessed, and without fields that expire or are conserved";
                return Err(data.required("sealed")?.must_be(expected));
            }
            let first = path.split('.').next().unwrap_or(path);
            if class.data_schema.as_ref().is_some_and(|schema| !schema.allows_member(first)) {
                let expected = format_args!("a schema that allows `{first}`");
                return Err(data.required("data_schema")?.must_be(expected));
            }
        }
        Ok(())
    }
}

/// Whether a sealed field is the field at a path of `asset.data`, lies within it, or contains it.
fn overlaps(sealed: &SealedField, path: &str) -> bool {
    let Some(names) = sealed.names_in("asset.data") else { return false };
    names.zip(path.split('.')).all(|(sealed_name, name)| sealed_name == name)
}

fn read_decimals(field: Field<'_>) -> Result<Decimals, Refusal> {
    field.integer(0..=Decimals::MAX.0).map(Decimals)
}

fn read_path(field: Field<'_>) -> Result<String, Refusal> {
    let path = field.text()?;
    if !is_short_path(&path) {
        return Err(field.must_be("the path of a field of the data, such as `size.carat`"));
    }
    Ok(path)
}
