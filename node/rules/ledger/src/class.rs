//! Classes of assets: who may issue them, and which shape their data has.
//!
//! A CREATE declares a version of a class in its `asset.data`. A version never changes. The first one takes
//! the name, and the administrators of each sign the next.

mod decimals;
mod figures;
mod privacy;
mod register;
mod schema;
mod unique;

pub use decimals::{AmountError, Decimals};
#[doc(hidden)]
pub use figures::Figures;
pub use privacy::{ErasureRule, SealedField};
pub use register::{Authority, Editors, Power, RegisterRules};
#[doc(hidden)]
pub use schema::Number;
pub use schema::Schema;
pub use unique::Comparison;
#[doc(hidden)]
pub use unique::{UniqueField, unique_form};

use crate::{
    erasure::Ground,
    field::Field,
    ids::{ChainId, PublicKey},
    json::{self, Strictness, Value},
    limits::{
        CLASS_BYTES_MAX, CLASS_KEYS_MAX, CONDITION_KEYS_MAX, DECLARATION_BYTES_MAX, NAME_BYTES_MAX,
        SEALED_FIELDS_MAX, UNIQUE_FIELDS_MAX,
    },
    protocol::Protocol,
    refusal::Refusal,
    terms::ClassReference,
    work::Meter,
};

/// A version of a class, without its [`RegisterRules`].
#[derive(Clone, Debug, PartialEq)]
pub struct Class {
    /// The name, which no other class of the chain has.
    pub name: String,
    /// The version, from 1.
    pub version: u32,
    /// The keys that sign the next version. Without any, the class never changes.
    pub administrators: Vec<PublicKey>,
    /// How many of them must sign; by default all.
    pub threshold: usize,
    /// Each of these keys may create assets, and issue more of them.
    pub issuers: Vec<PublicKey>,
    /// The shape of `asset.data`.
    pub data_schema: Option<Schema>,
    /// The shape of the metadata of every transaction of an asset, without `$cairn`.
    pub metadata_schema: Option<Schema>,
    /// The fields of `asset.data` in each of which no two assets have the same value, sorted. See `UniqueField`.
    pub unique: Vec<String>,
    /// With unique fields: the only chain that creates its assets; by default the one that has declared it.
    pub home: Option<ChainId>,
    /// Whether more of an asset can be issued.
    pub reissuable: bool,
    /// Whether every transaction with data needs salt.
    pub salted: bool,
    /// The fields that must be sealed.
    pub sealed: Vec<SealedField>,
    /// Who may erase.
    pub erasure: ErasureRule,
}

impl Class {
    /// Reads the JSON of a declaration's `asset.data`.
    ///
    /// # Errors
    /// Which field is invalid.
    #[doc(hidden)]
    pub fn parse(text: &[u8]) -> Result<Self, Refusal> {
        Ok(Self::parse_by(text, Protocol::NEWEST)?.0)
    }

    /// The same as a chain of some protocol reads it, and with the rules of a register.
    ///
    /// # Errors
    /// Which field is invalid.
    #[doc(hidden)]
    pub fn parse_by(text: &[u8], rules: Protocol) -> Result<(Self, RegisterRules), Refusal> {
        let data = json::parse(text, Strictness::Strict).map_err(Refusal::Json)?;
        let data = Field::root(&data, "asset.data");
        let size = text.len();
        let most = bytes_max(rules);
        // A declaration has the canonical text, which others may have given white space.
        if size > most && canonical_size(data.value) > most {
            return Err(data.must_be(format_args!("at most {most} bytes long, and has {size}")));
        }
        Self::read(data, rules)
    }

    fn read(data: Field<'_>, rules: Protocol) -> Result<(Self, RegisterRules), Refusal> {
        let members = &[
            "name",
            "version",
            "description",
            "administrators",
            "threshold",
            "issuers",
            "data_schema",
            "metadata_schema",
            "unique",
            "home",
            "reissuable",
            "salted",
            "sealed",
            "erasure",
        ];
        let [repeated, others] =
            if rules.has_registers() { register::MEMBERS } else { [&[][..]; 2] };
        let editors: &[&str] = if rules.has_living_registers() { &["editors"] } else { &[] };
        data.only_of(&[members, repeated, others, editors])?;
        let register = RegisterRules::read(data, rules)?;
        data.optional("description", |it| it.text())?;
        let administrators =
            data.required("administrators")?.list(CONDITION_KEYS_MAX, |it| it.key())?;
        let threshold = data.optional("threshold", |it| it.integer(1..=administrators.len()))?;
        let sealed = data.optional("sealed", |it| it.list(SEALED_FIELDS_MAX, SealedField::read))?;
        let class = Self {
            name: read_name(data.required("name")?)?,
            version: read_version(data.required("version")?)?,
            threshold: threshold.unwrap_or(administrators.len().max(1)),
            administrators,
            issuers: data.required("issuers")?.list(CLASS_KEYS_MAX, |it| it.key())?,
            data_schema: data.optional("data_schema", |it| Schema::read(it, rules))?,
            metadata_schema: data.optional("metadata_schema", |it| Schema::read(it, rules))?,
            unique: data
                .optional("unique", |it| read_unique(it, register.compare))?
                .unwrap_or_default(),
            home: data.optional("home", |it| it.hash())?,
            reissuable: data.flag("reissuable")?,
            salted: data.flag("salted")?,
            sealed: sealed.unwrap_or_default(),
            erasure: data.optional("erasure", ErasureRule::read)?.unwrap_or_default(),
        };
        if let (Some(schema), None) = (&class.data_schema, register.compare)
            && !class.unique.iter().all(|name| schema.allows_member(name))
        {
            return Err(data.required("unique")?.must_be("fields that `data_schema` allows"));
        }
        if class.home.is_some() && class.unique.is_empty() {
            return Err(data.required("home")?.must_be("left out without unique fields"));
        }
        let mut sealed = class.sealed.iter().filter_map(|it| it.names_in("asset.data")?.next());
        if sealed.any(|name| class.unique.iter().any(|it| it == name)) {
            let expected = "without unique fields, whose values stay as hashes that can be guessed";
            return Err(data.required("sealed")?.must_be(expected));
        }
        if class.reissuable && class.erasure.allows(Ground::Owner) {
            let expected =
                "without `owner` in a reissuable class: nobody can show that they own all shares";
            return Err(data.required("erasure")?.must_be(expected));
        }
        if !register.is_empty() {
            register.check_with(&class, data)?;
        }
        Ok((class, register))
    }

    /// Checks the sealed fields in the value of `root`, and all others against `schema`.
    pub(crate) fn check(
        &self,
        root: &str,
        value: &Value<'_>,
        schema: Option<&Schema>,
        rules: Protocol,
        meter: &mut Meter,
    ) -> Result<(), Refusal> {
        let envelopes = privacy::envelopes(self.sealed.iter(), root, value)?;
        schema.map_or(Ok(()), |schema| schema.check_except(value, root, &envelopes, rules, meter))
    }

    /// The same for the document of a revision. The fields that a `later` version seals must be sealed too, for any readers.
    pub(crate) fn check_document(
        &self,
        document: &Value<'_>,
        later: &[SealedField],
        rules: Protocol,
        meter: &mut Meter,
    ) -> Result<(), Refusal> {
        const ROOT: &str = "asset.data";
        let for_any =
            |it: &SealedField| SealedField { field: it.field.clone(), readers: Vec::new() };
        let later = Vec::from_iter(later.iter().map(for_any));
        let envelopes = privacy::envelopes(self.sealed.iter().chain(&later), ROOT, document)?;
        let check = |it: &Schema| it.check_except(document, ROOT, &envelopes, rules, meter);
        self.data_schema.as_ref().map_or(Ok(()), check)
    }

    /// Whether it has rules for every transaction of an asset. Such an asset only moves between shards.
    pub fn restricts_transfers(&self) -> bool {
        let seals = self.sealed.iter().any(|it| it.field.starts_with("metadata"));
        seals || self.salted || self.metadata_schema.is_some()
    }

    /// Whether it gets neither assets nor further versions.
    pub fn is_closed(&self) -> bool {
        self.issuers.is_empty() && self.administrators.is_empty()
    }

    /// What the CREATE of an asset says about this version.
    pub fn reference(&self) -> ClassReference {
        let name = self.name.clone();
        let unique = self.unique.clone();
        ClassReference { name, version: self.version, unique }
    }
}

/// Whether a class can have this name. One case and one alphabet keep names from looking alike.
#[doc(hidden)]
pub fn is_name(name: &str) -> bool {
    name.len() <= NAME_BYTES_MAX
        && name.starts_with(|first: char| first.is_ascii_lowercase())
        && name.bytes().all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_'))
}

/// The greatest size of a declaration's `asset.data`.
#[doc(hidden)]
pub fn bytes_max(rules: Protocol) -> usize {
    if rules.has_full_schemas() { CLASS_BYTES_MAX } else { DECLARATION_BYTES_MAX }
}

fn canonical_size(value: &Value<'_>) -> usize {
    let mut text = Vec::new();
    json::write_canonical(value, &mut text);
    text.len()
}

pub(crate) fn read_name(field: Field<'_>) -> Result<String, Refusal> {
    Some(field.text()?).filter(|name| is_name(name)).ok_or_else(|| {
        field.must_be(format_args!(
            "at most {NAME_BYTES_MAX} of a to z, digits, `-` and `_`, beginning with a letter"
        ))
    })
}

/// Every version has a next one.
pub(crate) fn read_version(field: Field<'_>) -> Result<u32, Refusal> {
    field.integer(1..=u32::MAX - 1)
}

fn is_member_name(name: &str) -> bool {
    !name.is_empty() && !name.starts_with('$') && !name.contains(['.', '\0'])
}

/// Whether it is names of members, with dots between them.
fn is_path(path: &str) -> bool {
    path.split('.').all(is_member_name)
}

/// Maximum length of a path that the rules of a register name, in bytes. Each transaction of the class repeats it.
const PATH_BYTES_MAX: usize = 255;

fn is_short_path(path: &str) -> bool {
    path.len() <= PATH_BYTES_MAX && is_path(path)
}

fn value_at<'v, 'a>(data: &'v Value<'a>, path: &str) -> Option<&'v Value<'a>> {
    path.split('.').try_fold(data, Value::get)
}

pub(crate) fn read_unique(
    field: Field<'_>,
    compare: Option<Comparison>,
) -> Result<Vec<String>, Refusal> {
    let expected = match compare {
        None => "a field at the top of `asset.data`",
        Some(_) => {
            "up to 8 paths such as `bike.serial`, joined by `+`, with `?` at the end if they may be absent"
        }
    };
    let mut names = field.list(UNIQUE_FIELDS_MAX, |it| {
        let name = Some(it.text()?).filter(|name| UniqueField::new(name, compare).is_valid());
        name.ok_or_else(|| it.must_be(expected))
    })?;
    names.sort_unstable();
    Ok(names)
}
