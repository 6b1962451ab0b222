//! The names by which people know assets, and what an id stands for.

use std::{fmt, str::FromStr};

use cairn_api_types::{AssetHome, registers::WantedValues};
use cairn_base::text::{bare, is_blank};
use cairn_ledger::{
    class::{Class, UniqueField, is_name},
    terms::{ClassReference, Terms},
};
use serde_json::{Value, json};

use crate::{
    Client, Error, Fault, NotFound, Parsed, PublicKey, Query, Result, Shards, TermsError,
    TransactionId, classes::make_set, terms::data_of,
};

/// So many hexadecimal digits are an id with a mistake, and no name of a class.
const MISTYPED_ID_DIGITS: usize = 32;

/// An asset as a person names it. [`Client::resolve`] finds its id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AssetName {
    /// Its id.
    Id(TransactionId),
    /// The name of a class that has exactly one asset, such as `KWH`.
    OnlyOf(String),
    /// A class with a unique value: `diamond/A-17`, or `diamond/serial=A-17`.
    Unique(String, String),
}

/// The asset that a name means.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
pub struct Resolved {
    pub id: TransactionId,
    /// Whether the name means this asset for ever.
    pub is_lasting: bool,
    /// Whether it can come to mean another asset. Any other name can only become ambiguous.
    pub can_move: bool,
}

/// A text is no [`AssetName`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "must be an id of 64 hexadecimal digits, CLASS/VALUE, or the name of a class with one asset"
)]
pub struct InvalidAssetName;

/// What the CREATE of an asset says. Its id is the hash of these, so no validator can falsify them
/// until its data is erased.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Origin {
    /// The id of the asset.
    pub id: TransactionId,
    /// Its class. Anybody can create a copy of an asset that has none.
    pub class: Option<ClassReference>,
    /// The keys that have signed it.
    pub issuers: Vec<PublicKey>,
    /// Its data, as JSON text.
    pub data: String,
    /// The number of shares, without further issues.
    pub amount: u128,
    /// The erasure that has made its data null. Without [`Client::can_confirm`], all fields are then one validator's word.
    pub erasure: Option<TransactionId>,
    /// For a voucher, the asset that it stands for. Unless that is on another shard, only its class is known.
    pub home: Option<AssetHome>,
    /// Whether [`Client::origin_or_state`] could not read the CREATE. Then only the class and the home are known.
    pub is_from_state: bool,
}

impl FromStr for AssetName {
    type Err = InvalidAssetName;

    fn from_str(text: &str) -> Result<Self, InvalidAssetName> {
        let text = if text.contains('/') { unquoted(text) } else { bare(text) };
        if text.len() >= MISTYPED_ID_DIGITS && text.bytes().all(|it| it.is_ascii_hexdigit()) {
            return text.parse().map(Self::Id).map_err(|_| InvalidAssetName);
        }
        let class = |name: &str| Some(name.trim().to_ascii_lowercase()).filter(|it| is_name(it));
        let name = match text.split_once('/') {
            None => class(text).map(Self::OnlyOf),
            Some((_, "")) => None,
            Some((name, value)) => class(name).map(|it| Self::Unique(it, value.to_owned())),
        };
        name.ok_or(InvalidAssetName)
    }
}

/// `CLASS/VALUE` without a pair of quotes around it. Any other last character belongs to the value, as in `screen/24"`.
fn unquoted(text: &str) -> &str {
    const PAIRS: [(char, char); 6] =
        [('"', '"'), ('\'', '\''), ('`', '`'), ('“', '”'), ('„', '“'), ('‘', '’')];
    let inner = |(open, close): (char, char)| {
        text.trim_matches(is_blank).strip_prefix(open)?.strip_suffix(close)
    };
    PAIRS.into_iter().find_map(inner).unwrap_or(text).trim_start_matches(is_blank).trim_ascii_end()
}

/// A pasted name can have an invisible character that no value has.
fn visible(it: char) -> String {
    if is_blank(it) && it != ' ' { it.escape_unicode().to_string() } else { it.to_string() }
}

impl fmt::Display for AssetName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Id(id) => write!(f, "{id}"),
            Self::OnlyOf(class) => f.write_str(class),
            Self::Unique(class, value) => write!(f, "{class}/{value}"),
        }
    }
}

impl Origin {
    fn of(creation: &Parsed) -> Self {
        Self {
            id: creation.id(),
            home: None,
            is_from_state: false,
            class: creation.terms().and_then(|terms| terms.class.clone()),
            issuers: creation.signers(0).copied().collect(),
            data: data_of(creation.bytes()),
            erasure: creation.mark().map(|mark| mark.erasure),
            amount: creation.outputs().iter().map(|output| u128::from(output.amount)).sum(),
        }
    }
}

impl Client {
    /// The id of the only asset with a name. An id needs no request.
    ///
    /// # Errors
    /// [`TermsError::AmbiguousName`] if several assets have it.
    pub fn resolve(&self, name: &AssetName) -> Result<TransactionId> {
        match name {
            AssetName::Id(id) => Ok(*id),
            AssetName::OnlyOf(class) => self.resolve_in(self.current_class(class)?, name, None),
            AssetName::Unique(class, value) => {
                self.resolve_in(self.current_class(class)?, name, Some(value))
            }
        }
    }

    /// The same over all shards, if there are any. It sees every block that is decided.
    #[doc(hidden)]
    pub fn resolve_now(&self, name: &AssetName) -> Result<Resolved> {
        let shards = self.shards();
        let AssetName::Unique(class, value) = name else {
            let id = shards.map_or_else(|| self.resolve(name), |shards| shards.resolve(name))?;
            return Ok(Resolved {
                id,
                is_lasting: matches!(name, AssetName::Id(_)),
                can_move: false,
            });
        };
        let (class, home) = match &shards {
            Some(shards) => {
                let class = shards.current_class(class)?;
                let home = shards.home_of_class(&class)?;
                (class, home)
            }
            None => (self.current_class(class)?, self),
        };
        // Only a record gives up a value. Another asset can take the same value in a second field.
        let has_records = home.agreed_rules(&class.name, class.version)?.records;
        let is_lasting = !has_records
            && match &class.unique[..] {
                [field] => values_for(field, value).len() == 1,
                _ => false,
            };
        if has_records {
            home.current_height()?;
        }
        Ok(Resolved {
            id: home.resolve_in(class, name, Some(value))?,
            is_lasting,
            can_move: has_records,
        })
    }

    /// Whether an asset that a class's name has meant is still its only one on this ledger. It sees every block that is
    /// decided, with half the requests of [`Client::resolve_now`].
    #[doc(hidden)]
    pub fn is_still_only_asset(&self, class: &str, id: TransactionId) -> Result<bool> {
        self.current_height()?;
        let assets = self.assets(Query::new().class(class).page_size(2)).items().take(2);
        Ok(assets.map(|asset| Ok(asset?.id)).collect::<Result<Vec<_>>>()? == [id])
    }

    fn resolve_in(
        &self,
        class: Class,
        name: &AssetName,
        value: Option<&str>,
    ) -> Result<TransactionId> {
        if value.is_none() && !self.is_certified() {
            // An index that lags would show the first of several assets as the only one.
            self.current_height()?;
        }
        let found = self.current_if_absent(|| {
            let found =
                value.map_or_else(|| self.first_two(&class), |it| self.with_value(&class, it));
            Ok(Some(found?).filter(|it| !it.is_empty()))
        })?;
        let form = |field| format!("{}/{field}={}", class.name, value.unwrap_or("VALUE"));
        Err(Error::from(match found {
            Some(assets) if assets.len() == 1 => return Ok(assets[0]),
            Some(assets) => {
                let forms = class.unique.iter().map(form).collect();
                TermsError::AmbiguousName { name: name.to_string(), assets, forms }
            }
            None if value.is_none() => TermsError::EmptyClass(class.name),
            None if class.unique.is_empty() => TermsError::NoUniqueField(class.name),
            None => TermsError::UnknownName(name.to_string().chars().map(visible).collect()),
        }))
    }

    /// The same for an update or a deletion. A revision's number does not say which record was read, so the name
    /// must never have meant another one.
    ///
    /// # Errors
    /// [`TermsError::ReusedName`].
    pub fn resolve_for_change(&self, name: &AssetName) -> Result<TransactionId> {
        let id = self.resolve(name)?;
        self.check_never_reused(name, id).map(|()| id)
    }

    /// Fails if the name of a record has meant another one.
    #[doc(hidden)]
    pub fn check_never_reused(&self, name: &AssetName, id: TransactionId) -> Result<()> {
        let AssetName::Unique(class, text) = name else { return Ok(()) };
        let class = self.current_class(class)?;
        let rules = self.listed_rules(&class)?;
        if !rules.records {
            return Ok(());
        }
        let fields =
            Vec::from_iter(class.unique.iter().map(|it| UniqueField::new(it, rules.compare)));
        for (at, field) in class.unique.iter().enumerate() {
            for value in values_for(field, text) {
                let Some(data) = data_with(&fields, at, value) else { continue };
                let data = serde_json::value::to_raw_value(&data).expect("all names are texts");
                let wanted = WantedValues { class: class.name.clone(), record: None, data };
                let is_only_holder = match self.post_claims(&wanted)?.get(at).copied() {
                    Some(1) => true,
                    Some(2) => self.unique_asset(&class.name, field, value)? == Some(id),
                    _ => false,
                };
                if !is_only_holder {
                    return Err(TermsError::ReusedName(name.to_string(), id).into());
                }
            }
        }
        Ok(())
    }

    /// The class, the issuers and the data of an asset.
    ///
    /// # Errors
    /// [`Error::NotFound`] or [`TermsError::NoShares`] if the id is not that of an asset.
    pub fn origin(&self, id: &TransactionId) -> Result<Origin> {
        match self.origin_and_creation(id) {
            Err(missing @ Error::NotFound(NotFound::Asset(_))) => {
                self.voucher_origin(*id, self.voucher(id)?.ok_or(missing)?)
            }
            found => Ok(found?.0),
        }
    }

    /// The same. If the nodes have pruned the CREATE, or only one shows it erased, it has what two of several nodes
    /// have in their state. The home of such a voucher is found only while one of `owners` has shares.
    pub fn origin_or_state(&self, id: &TransactionId, owners: &[PublicKey]) -> Result<Origin> {
        match self.origin(id) {
            Err(error) if error.needs_state() => {
                let origin = self.origin_by_class(*id, None)?;
                let home = self.voucher_from_state(id, owners)?;
                Ok(Origin { home, is_from_state: true, ..origin })
            }
            found => found,
        }
    }

    fn voucher_origin(&self, id: TransactionId, home: AssetHome) -> Result<Origin> {
        let at_home = |shards: Shards| shards.of_chain(home.chain_id)?.origin(&home.asset_id);
        let origin = self.shards().map(at_home);
        let home = Some(home);
        // Vouchers can be spent while their home is down.
        if let Some(Ok(origin)) = origin {
            return Ok(Origin { id, home, ..origin });
        }
        self.origin_by_class(id, home)
    }

    fn origin_by_class(&self, id: TransactionId, home: Option<AssetHome>) -> Result<Origin> {
        let class = self.class_from_state(&id)?.as_ref().map(Class::reference);
        Ok(Origin {
            id,
            class,
            issuers: Vec::new(),
            data: "null".to_owned(),
            amount: 0,
            erasure: None,
            home,
            is_from_state: false,
        })
    }

    fn origin_and_creation(&self, id: &TransactionId) -> Result<(Origin, Parsed)> {
        let creation = self.current_transaction(id).map_err(|error| match error {
            Error::NotFound(_) => self.missing_asset(id),
            error => error,
        })?;
        creation.terms().and_then(|it| it.chain).into_iter().for_each(|it| self.note_chain(it));
        if creation.asset() != *id {
            return Err(NotFound::IsTransfer { id: *id, asset: creation.asset() }.into());
        }
        if !creation.terms().is_none_or(Terms::has_shares) {
            return Err(TermsError::NoShares(*id).into());
        }
        Ok((Origin::of(&creation), creation))
    }

    /// The same as [`Client::origin`] for an attestation; `None` for any other transaction.
    #[doc(hidden)]
    pub fn origin_of_attestation(&self, id: &TransactionId) -> Result<Option<Origin>> {
        let creation = self.current_transaction(id)?;
        let is_attestation = creation.terms().is_some_and(|terms| terms.about.is_some());
        Ok(is_attestation.then(|| Origin::of(&creation)))
    }

    pub(crate) fn first_two(&self, class: &Class) -> Result<Vec<TransactionId>> {
        let assets = self.assets(Query::new().class(&class.name).page_size(2));
        assets.items().take(2).map(|asset| self.confirm_name(asset?.id, class, None)).collect()
    }

    /// The assets that have a value in any unique field. `FIELD=VALUE` selects one field.
    fn with_value(&self, class: &Class, text: &str) -> Result<Vec<TransactionId>> {
        let mut found = Vec::new();
        for field in &class.unique {
            for value in values_for(field, text) {
                if let Some(id) = self.unique_asset(&class.name, field, value)? {
                    found.push(self.confirm_name(id, class, Some((field, value)))?);
                }
            }
        }
        make_set(&mut found);
        Ok(found)
    }

    /// Checks that an asset has the class, and the field's value, for which a validator has named it.
    fn confirm_name(
        &self,
        id: TransactionId,
        class: &Class,
        unique: Option<(&str, &str)>,
    ) -> Result<TransactionId> {
        let is_confirmed = |unique| self.confirms_unique(&class.name, unique, id);
        let (origin, creation) = match self.origin_and_creation(&id) {
            Err(error) if error.allows_state() && unique.is_some_and(is_confirmed) => {
                return Ok(id);
            }
            found => found?,
        };
        let has_value = match unique {
            None => true,
            // The hash of the value outlasts an erasure.
            Some((field, value)) => {
                let rules = creation
                    .register_terms()
                    .and_then(|it| it.register.clone())
                    .unwrap_or_default();
                let field = UniqueField::new(field, rules.compare);
                let key = field.key(&class.name, &field.form_of_text(value).unwrap_or_default());
                let last = if rules.records { self.standing(&id)?.revision_id } else { None };
                match last.filter(|it| *it != id).map(|it| self.transaction(&it)).transpose()? {
                    Some(revision) => {
                        revision.asset() == id && revision.unique_keys().contains(&key)
                    }
                    None => creation.unique_keys().contains(&key),
                }
            }
        };
        if has_value && origin.class.is_some_and(|it| it.name == class.name) {
            Ok(id)
        } else {
            Err(Error::invalid(self.url(), Fault::OtherName(id)))
        }
    }
}

/// The values of a unique field that a name can mean.
fn values_for<'a>(field: &str, text: &'a str) -> Vec<&'a str> {
    let named = |name: &str| text.strip_prefix(name)?.strip_prefix('=');
    let selected = named(field).or_else(|| named(field.strip_suffix('?')?));
    selected.into_iter().chain([text]).collect()
}

/// Data with a value in the field with this index, and any in the others. `None` if the field cannot have the value.
fn data_with(fields: &[UniqueField<'_>], at: usize, value: &str) -> Option<Value> {
    fields[at].form_of_text(value)?;
    let parts: Vec<Value> = match fields[at].paths().count() {
        1 => vec![json!(value)],
        _ => serde_json::from_str(value)
            .unwrap_or_else(|_| value.split('+').map(Value::from).collect()),
    };
    let others = fields.iter().flat_map(|it| it.paths()).map(|path| (path, json!(0)));
    let mut data = Value::Null;
    for (path, part) in others.chain(fields[at].paths().zip(parts)) {
        let mut field = &mut data;
        for name in path.split('.') {
            if !field.is_object() {
                *field = json!({});
            }
            field = &mut field[name];
        }
        *field = part;
    }
    Some(data)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_value_of_a_name_is_put_into_its_field() {
        let fields = ["bike.serial", "plant+month", "plate?"]
            .map(|it| UniqueField::new(it, Some(crate::Comparison::Looks)));
        let data = |serial: Value, plant: Value, month: Value| {
            Some(json!({"bike": {"serial": serial}, "plant": plant, "month": month, "plate": 0}))
        };
        #[rustfmt::skip]
        let table = [
            (0, "A+1",          data(json!("A+1"), json!(0), json!(0))),
            (1, "A+1",          data(json!(0), json!("A"), json!("1"))),
            (1, r#"["A+B",1]"#, data(json!(0), json!("A+B"), json!(1))),
            (1, "A",            None),
        ];
        for (at, value, wanted) in table {
            assert_eq!(data_with(&fields, at, value), wanted, "{value}");
        }
    }

    #[test]
    fn a_name_is_an_id_a_class_or_a_class_with_a_value() {
        let id = "ab".repeat(32);
        #[rustfmt::skip]
        let table = [
            (&*format!(" \"{id}\""), Some(AssetName::Id(TransactionId([0xab; 32])))),
            ("KWH",                  Some(AssetName::OnlyOf("kwh".into()))),
            ("Diamond/A/17",         Some(AssetName::Unique("diamond".into(), "A/17".into()))),
            (&id[..63], None), ("diamond/", None), ("/17", None), ("17", None), ("", None),
        ];
        for (text, wanted) in table {
            assert_eq!(text.parse().ok(), wanted, "{text}");
        }
    }
}
