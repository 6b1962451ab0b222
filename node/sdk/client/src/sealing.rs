//! Decides which salt and which envelopes a write gets.

mod declared;
mod opening;
mod readers;
mod repeatable;

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
};

use cairn_base::clock;
use cairn_ledger::{
    class::{Class, UniqueField},
    ids::{ChainId, Hash},
    json::{self, Strictness, Value},
    refusal::Rule,
    register::DOCUMENT,
    terms::Terms,
};
use cairn_seal::{
    Fields, Reader, Sealed, free_form, has_data, has_field, nested, sealed_bytes_max,
    similar_fields,
};

pub(crate) use self::declared::declared_in;
pub use self::{readers::PublishedKey, repeatable::Repeatable};
use crate::{
    Client, Error, Notice, PaymentError, Prepared, PublicKey, Result, SealingError, SigningKey,
    TransactionId,
    terms::{text_of, value_of},
};

/// Names or paths of fields, each with the signing keys of its readers.
type Audiences = BTreeMap<String, BTreeSet<PublicKey>>;

/// The fields that a write seals, and for whom.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct Seals(Audiences);

/// Salts and seals drafts. [`Client::protection`] makes it; the default changes nothing.
#[derive(Clone, Debug, Default)]
pub struct Protection {
    pub(crate) salting: Salting,
    /// Known if there are fields.
    chain: Option<ChainId>,
    fields: Fields,
    /// The fields and readers that the caller has named, without those of the class.
    named: Audiences,
}

/// The versions of a class that apply to a write.
pub(crate) struct Versions {
    /// The one by whose schemas the ledger checks it.
    pub(crate) named: Class,
    /// The current one, if that is later. The write seals what either demands.
    pub(crate) later: Option<Class>,
    /// Whether the schemas of `named` take the envelopes that `later` demands.
    pub(crate) takes_later_seals: bool,
}

impl Versions {
    pub(crate) fn only(named: Class) -> Self {
        Self { named, later: None, takes_later_seals: false }
    }

    fn all(&self) -> impl Iterator<Item = &Class> {
        [&self.named].into_iter().chain(&self.later)
    }

    /// Whether the ledger lets an envelope at this path pass the schemas.
    fn exempts(&self, path: &str) -> bool {
        let later = self.later.as_ref().filter(|_| self.takes_later_seals);
        is_demanded(path, &self.named) || later.is_some_and(|it| is_demanded(path, it))
    }
}

/// Whether a write gets salt.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Salting {
    /// It has no data.
    #[default]
    Off,
    /// It has data, or is a revision.
    On,
}

impl Seals {
    /// Adds a field: `data.price`, `metadata.deal.price`, or `price` for that member of both. A member such as
    /// `"deal.price"` is nested before it is sealed.
    pub fn field(mut self, name: &str, readers: impl IntoIterator<Item = PublicKey>) -> Self {
        self.0.entry(name.to_owned()).or_default().extend(readers);
        self
    }

    /// Whether it names no field.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The paths of its fields in some results of [`free_form`].
    ///
    /// # Errors
    /// [`SealingError::NoField`] if none has one of them. A mistyped name would leave a value in clear.
    #[doc(hidden)]
    pub fn paths_in(&self, contents: &[Vec<u8>]) -> Result<Audiences> {
        let mut found = Audiences::new();
        for (name, readers) in &self.0 {
            let mut paths = Vec::from(paths_of(name));
            paths.retain(|path| contents.iter().any(|it| has_field(it, path)));
            if paths.is_empty() {
                paths_of(name)
                    .iter()
                    .try_for_each(|path| check_way(path, contents, &Audiences::new()))?;
                return Err(SealingError::NoField(name.clone()).into());
            }
            paths.into_iter().for_each(|path| found.entry(path).or_default().extend(readers));
        }
        Ok(found)
    }

    /// Fails if a field that is nearly one of these is not among the `sealed` ones.
    pub(crate) fn check_spelling(&self, contents: &[Vec<u8>], sealed: &Audiences) -> Result<()> {
        self.0
            .keys()
            .flat_map(|name| paths_of(name))
            .try_for_each(|path| check_spelling(&path, contents, sealed, &|_| Ok(true)))
    }

    /// Checks the names against all members of a group, of which each then takes [`Self::within`].
    pub(crate) fn check_group(&self, contents: &[Vec<u8>]) -> Result<()> {
        let paths = self.paths_in(contents)?;
        self.check_spelling(&all_nested(contents, &paths), &paths)
    }

    /// Those for one member of a group.
    pub(crate) fn within(&self, content: &[u8]) -> Self {
        let mut own = self.clone();
        own.0.retain(|name, _| paths_of(name).iter().any(|path| has_field(content, path)));
        own
    }

    pub(crate) fn and(self, other: Self) -> Self {
        other.0.into_iter().fold(self, |all, (name, readers)| all.field(&name, readers))
    }
}

impl Protection {
    /// Whether it seals a field of a transaction in clear.
    pub fn seals(&self, draft: &[u8]) -> bool {
        self.fields.keys().any(|path| has_field(draft, path))
    }

    /// A field of a draft that an earlier transaction has not sealed for all readers that the caller has named.
    pub fn unmet<'a>(&'a self, draft: &[u8], earlier: &Sealed) -> Option<&'a str> {
        let is_unmet = |(path, readers): &(&String, &BTreeSet<PublicKey>)| {
            let found = BTreeSet::from_iter(earlier.readers(path));
            has_field(draft, path) && (found.is_empty() || !found.is_superset(readers))
        };
        self.named.iter().find(is_unmet).map(|(path, _)| path.as_str())
    }

    /// Adds random salt, and seals. `comparer` is the signer of a write with a named idempotency key.
    pub(crate) fn apply(&self, draft: Prepared, comparer: Option<&SigningKey>) -> Result<Prepared> {
        self.with_salt(draft, Hash(clock::random()), comparer)
    }

    fn with_salt(
        &self,
        mut draft: Prepared,
        salt: Hash,
        signer: Option<&SigningKey>,
    ) -> Result<Prepared> {
        if self.salting != Salting::On {
            return Ok(draft);
        }
        if self.chain.is_some() && self.seals(&draft.to_json()) {
            let terms = Terms { chain: self.chain, ..Terms::default() }.add_to("null");
            draft = cairn_seal::with_terms(&draft, &terms.map_err(PaymentError::Build)?)?;
        }
        // The other libraries cannot compare sealed values by an external key.
        Ok(cairn_seal::protect(&draft, salt, &self.fields, signer.filter(|it| !it.is_external()))?)
    }

    /// Whether it adds no more than salt.
    pub(crate) fn seals_nothing(&self) -> bool {
        self.fields.is_empty()
    }

    /// An upper bound for the bytes that envelopes add to metadata.
    pub(crate) fn growth(&self, metadata: &str) -> usize {
        if self.fields.is_empty() {
            return 0;
        }
        let nested = self.nested("metadata", metadata);
        let nesting = nested.len().saturating_sub(metadata.len());
        let metadata = value_of("metadata", &nested).unwrap_or(Value::Null);
        let of_field = |(path, readers): (&String, &Vec<Reader>)| {
            let value = path.split('.').skip(1).try_fold(&metadata, Value::get)?;
            Some(sealed_bytes_max(text_of(value).len(), readers.len()))
        };
        nesting + self.fields.iter().filter_map(of_field).sum::<usize>()
    }

    /// The text of `asset.data` or of `metadata`, with the names with dots nested that it seals.
    fn nested(&self, part: &'static str, text: &str) -> String {
        let given =
            if part == "metadata" { free_form("null", text) } else { free_form(text, "null") };
        let content = nested(&given, self.fields.keys());
        let changed = str::from_utf8(&content).ok().filter(|_| content != given);
        let whole = changed.and_then(|it| value_of(part, it).ok());
        let own = whole.as_ref().and_then(|whole| part.split('.').try_fold(whole, Value::get));
        own.map_or_else(|| text.to_owned(), text_of)
    }

    /// Whether it seals a value of the metadata that is this text, apart from case, punctuation and leading zeros.
    pub(crate) fn seals_text(&self, metadata: &str, text: &str) -> bool {
        self.fields.keys().any(|path| {
            let metadata = self.nested("metadata", metadata);
            let metadata = value_of("metadata", &metadata).unwrap_or(Value::Null);
            let value = path.split('.').skip(1).try_fold(&metadata, Value::get);
            value.is_some_and(|it| has_essence(it, &essence(text)))
        })
    }

    /// Whether it seals, in this metadata, each field that another transaction has sealed.
    pub(crate) fn seals_as_much(&self, metadata: &str, other: &[u8]) -> bool {
        let own = free_form("null", metadata);
        let theirs = Sealed::read(other).open(&crate::ReaderKeys::default(), &[]);
        theirs.iter().all(|it| self.fields.contains_key(&it.path) && has_field(&own, &it.path))
    }

    /// The protection of a revision, which has the data of its record in the metadata, and always needs salt.
    pub(crate) fn of_revision(self) -> Self {
        let moved = |path: String| {
            path.strip_prefix("data.")
                .map_or(path.clone(), |rest| format!("metadata.{DOCUMENT}.{rest}"))
        };
        let fields =
            self.fields.into_iter().map(|(path, readers)| (moved(path), readers)).collect();
        Self { salting: Salting::On, fields, ..self }
    }

    /// Salt without a request.
    pub(crate) fn salt_only() -> Self {
        Self { salting: Salting::On, ..Self::default() }
    }
}

#[doc(hidden)]
impl Client {
    /// Finds the reader keys for many writes at once, such as an import. `contents` are results of
    /// [`free_form`]. The fields and readers that the class demands are added.
    pub fn protection(
        &self,
        contents: &[Vec<u8>],
        class: Option<&Class>,
        seals: &Seals,
    ) -> Result<Protection> {
        self.find_protection(contents, class.as_slice(), seals)
    }

    /// The same for one write. It checks sealed values by the schemas, which validators cannot do.
    pub(crate) fn protection_of(
        &self,
        (data, metadata): (Option<&str>, &str),
        versions: Option<&Versions>,
        seals: &Seals,
    ) -> Result<Protection> {
        let content = [free_form(data.unwrap_or("null"), metadata)];
        let classes = Vec::from_iter(versions.into_iter().flat_map(Versions::all));
        let protection = self.find_protection(&content, &classes, seals)?;
        if let Some(versions) = versions.filter(|_| !protection.fields.is_empty()) {
            let class = &versions.named;
            let parts = [
                ("asset.data", &class.data_schema, data),
                ("metadata", &class.metadata_schema, Some(metadata)),
            ];
            for (name, schema, text) in parts {
                if let (Some(schema), Some(text)) = (schema, text) {
                    let text = protection.nested(name, text);
                    let mut members =
                        value_of(name, &text)?.as_object().unwrap_or_default().to_vec();
                    members.retain(|(name, _)| name != "$cairn");
                    let value = Value::Object(members);
                    schema.check(&value, name).map_err(Error::refused)?;
                    for path in protection.fields.keys().filter(|it| !versions.exempts(it)) {
                        let sealed = with_envelope(&value, name, path);
                        if sealed.is_some_and(|it| schema.check(&it, name).is_err()) {
                            return Err(unsealable(path, versions));
                        }
                    }
                }
            }
        }
        Ok(protection)
    }

    /// The same for the metadata of a transfer or an issue, under the asset's own version of its class and the
    /// current one.
    pub(crate) fn protection_for(
        &self,
        asset: &TransactionId,
        metadata: &str,
        seals: &Seals,
    ) -> Result<Protection> {
        self.protection_for_named(asset, metadata, seals, None)
    }

    /// The same for a write with the payer and each form of its idempotency key. A later version of the class must not
    /// keep a repetition from finding its first run.
    pub(crate) fn protection_for_named(
        &self,
        asset: &TransactionId,
        metadata: &str,
        seals: &Seals,
        name: Option<(PublicKey, &[String])>,
    ) -> Result<Protection> {
        let mut class = None;
        if has_data(&free_form("null", metadata)) {
            self.check_writable()?;
            class = self.confirmed_class_of_asset(asset)?;
        }
        let versions = class.map(|it| self.versions_of_asset(asset, it)).transpose()?;
        let found = self.protection_of((None, metadata), versions.as_ref(), seals);
        let behind = versions.filter(|it| it.later.is_some() && found.is_err());
        if let Some((versions, (payer, forms @ [_, ..]))) = behind.zip(name) {
            self.current_height()?;
            for text in forms {
                if self.has_used(payer, text)? {
                    let own = Versions::only(versions.named);
                    return self.protection_of((None, metadata), Some(&own), seals);
                }
            }
        }
        found
    }

    fn versions_of_asset(&self, asset: &TransactionId, first: Class) -> Result<Versions> {
        let Some(current) = self.recent_later_version(&first)? else {
            return Ok(Versions::only(first));
        };
        let named = if self.listed_rules(&current)?.records {
            self.accepted_class(asset, first, &self.standing(asset)?)?
        } else {
            first
        };
        let later = Some(current).filter(|it| it.version > named.version);
        Ok(Versions { named, later, takes_later_seals: false })
    }

    fn find_protection(
        &self,
        contents: &[Vec<u8>],
        versions: &[&Class],
        seals: &Seals,
    ) -> Result<Protection> {
        let named = seals.paths_in(contents)?;
        let mut audiences = named.clone();
        for class in versions {
            self.add_demands(class, contents, &mut audiences)?;
        }
        let contents = &all_nested(contents, &audiences)[..];
        let is_declared = |path: &str| -> Result<bool> {
            for class in versions {
                if self.declared_fields(class)?.contains(path) {
                    return Ok(true);
                }
            }
            Ok(false)
        };
        for demand in versions.iter().flat_map(|it| &it.sealed) {
            check_way(&demand.field, contents, &audiences)?;
            check_spelling(&demand.field, contents, &audiences, &is_declared)?;
        }
        seals.check_spelling(contents, &audiences)?;
        if audiences.is_empty() {
            let has_data = contents.iter().any(|it| has_data(it));
            let salting = if has_data { Salting::On } else { Salting::Off };
            return Ok(Protection { salting, ..Protection::default() });
        }
        let chain = Some(self.writable_chain()?);
        let ids: BTreeSet<_> = audiences.values().flatten().collect();
        let all = ids.into_iter().map(|id| self.reader(id)).collect::<Result<Vec<_>>>()?;
        let of = |ids: BTreeSet<_>| all.iter().filter(|it| ids.contains(&it.id)).copied().collect();
        let fields = audiences.into_iter().map(|(path, ids)| (path, of(ids))).collect();
        Ok(Protection { salting: Salting::On, chain, fields, named })
    }

    fn add_demands(&self, class: &Class, contents: &[Vec<u8>], to: &mut Audiences) -> Result<()> {
        if !to.is_empty() && !class.unique.is_empty() {
            let compare = self.listed_rules(class)?.compare;
            let mut paths =
                class.unique.iter().flat_map(|it| UniqueField::new(it, compare).paths());
            if let Some(path) = paths.find(|it| is_covered(&format!("data.{it}"), to)) {
                return Err(SealingError::Unique(path.to_owned()).into());
            }
        }
        let mut demands = Vec::from_iter(&class.sealed);
        demands.retain(|demand| {
            is_covered(&demand.field, to) || contents.iter().any(|it| has_field(it, &demand.field))
        });
        // The absence of a demand needs a confirmation as much as its readers do.
        if contents.iter().any(|it| has_data(it)) {
            self.confirm_version(class)?;
        }
        for demand in demands {
            let around = to.keys().find(|path| demand.field.starts_with(&format!("{path}.")));
            let path = around.unwrap_or(&demand.field).clone();
            let readers = to.entry(path).or_default();
            let mut added = demand.readers.clone();
            added.retain(|reader| readers.insert(*reader));
            if !added.is_empty() {
                self.notify(&Notice::DemandedReaders { field: &demand.field, readers: &added });
            }
        }
        Ok(())
    }
}

/// Whether the data or the metadata of a draft has a value in clear that is this text, as in [`Protection::seals_text`].
pub(crate) fn has_text(draft: &[u8], text: &str) -> bool {
    let Ok(draft) = json::parse(draft, Strictness::Strict) else { return false };
    let parts = [draft.get("asset").and_then(|asset| asset.get("data")), draft.get("metadata")];
    let mut parts = parts.into_iter().flatten().filter(|part| !part.is_null());
    parts.any(|part| has_essence(part, &essence(text)))
}

fn essence(text: &str) -> String {
    let letters: String = text.chars().filter(|it| it.is_alphanumeric()).collect();
    letters.trim_start_matches('0').to_uppercase()
}

fn has_essence(value: &Value<'_>, wanted: &str) -> bool {
    match value {
        Value::Object(members) => {
            members.iter().any(|(name, it)| name != "$cairn" && has_essence(it, wanted))
        }
        Value::Array(elements) => elements.iter().any(|it| has_essence(it, wanted)),
        Value::String(text) => essence(text) == wanted,
        other => essence(&text_of(other)) == wanted,
    }
}

/// The contents as they will be sealed.
fn all_nested<'c>(contents: &'c [Vec<u8>], sealed: &Audiences) -> Cow<'c, [Vec<u8>]> {
    if sealed.is_empty() {
        return Cow::Borrowed(contents);
    }
    Cow::Owned(contents.iter().map(|content| nested(content, sealed.keys())).collect())
}

/// Whether a class seals a field, or one within it. Its schemas then take an envelope there.
fn is_demanded(path: &str, class: &Class) -> bool {
    let is_within = |rest: &str| rest.is_empty() || rest.starts_with('.');
    class.sealed.iter().any(|it| it.field.strip_prefix(path).is_some_and(is_within))
}

/// The value of `root` with a stand-in for the envelope at a path. `None` if it has no such field.
fn with_envelope<'a>(value: &Value<'a>, root: &str, path: &str) -> Option<Value<'a>> {
    let below = path.strip_prefix(root.trim_start_matches("asset."))?.strip_prefix('.')?;
    let mut whole = value.clone();
    let mut field = &mut whole;
    for name in below.split('.') {
        let Value::Object(members) = field else { return None };
        field = &mut members.iter_mut().find(|(own, _)| own == name)?.1;
    }
    *field = Value::Object(vec![("sealed".into(), Value::String("cairn/1".into()))]);
    Some(whole)
}

/// The refusal of an envelope that the schema of the named version does not take.
fn unsealable(path: &str, versions: &Versions) -> Error {
    let own = versions.named.version;
    let why = match versions.later.as_ref().filter(|it| is_demanded(path, it)) {
        Some(Class { version, .. }) => format!(
            "is sealed by version {version} of the class, but this asset keeps the schema of version {own}, which takes no sealed value there: leave the field out, or if it is required, have the class drop that seal"
        ),
        None => format!(
            "cannot be sealed: the schema of version {own} of the class takes no sealed value there, because the class does not seal this field"
        ),
    };
    let asset = if path.starts_with("data.") { "asset." } else { "" };
    Error::refused(Rule::ClassSchema.at(format_args!("{asset}{path}"), why))
}

/// Whether a field is sealed, or lies within one that is.
fn is_covered(path: &str, sealed: &Audiences) -> bool {
    let is_within = |rest: &str| rest.is_empty() || rest.starts_with('.') || rest.starts_with("[]");
    sealed.keys().any(|it| path.strip_prefix(it.as_str()).is_some_and(is_within))
}

/// Fails for a field in clear whose path is nearly `meant`. Validators accept it. One that is an edit away passes if
/// it `is_declared`.
fn check_spelling(
    meant: &str,
    contents: &[Vec<u8>],
    sealed: &Audiences,
    is_declared: &dyn Fn(&str) -> Result<bool>,
) -> Result<()> {
    let is_sealed = |path: &str| is_covered(path, sealed);
    let overlaps =
        |path: &String| path.split('.').zip(meant.split('.')).all(|(own, other)| own == other);
    let mut dotted = contents.iter().flat_map(|text| cairn_seal::dotted_fields(text, &is_sealed));
    if let Some(path) = dotted.find(overlaps) {
        return Err(SealingError::NotNested(path).into());
    }
    let similar = contents.iter().flat_map(|text| similar_fields(text, meant));
    for (path, edits) in similar.filter(|(path, _)| !is_sealed(path)) {
        if edits == 0 || !is_declared(&path)? {
            return Err(SealingError::Misspelled(path, meant.to_owned()).into());
        }
    }
    Ok(())
}

/// Fails if the path leads through a value in clear that is no object. Validators would see it before they refuse it.
fn check_way(path: &str, contents: &[Vec<u8>], sealed: &Audiences) -> Result<()> {
    let clear = contents
        .iter()
        .filter_map(|it| cairn_seal::obstacle(it, path))
        .find(|it| !is_covered(it, sealed));
    clear.map_or(Ok(()), |outer| {
        Err(SealingError::NoObject(outer.to_owned(), path.to_owned()).into())
    })
}

/// The paths that a name can mean.
fn paths_of(name: &str) -> [String; 4] {
    let whole = name.strip_prefix("asset.").unwrap_or(name);
    [whole.to_owned(), format!("data.{whole}"), format!("data.{name}"), format!("metadata.{name}")]
}
