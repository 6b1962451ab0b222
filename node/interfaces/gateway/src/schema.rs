//! Describes the fields of requests and answers. One description checks a request, finds the accounts that it names,
//! and gives the OpenAPI document, so none of the three can miss a field.

pub(crate) mod answers;
pub(crate) mod members;
pub(crate) mod requests;

use std::{fmt, str::FromStr};

use cairn_client::{
    AssetName, ErrorCode, PublicKey, TransactionId,
    keys::parse_key,
    ledger::{
        class,
        json::{self, Spelling, Value},
        limits::TRANSACTION_BYTES_MAX,
    },
};

use crate::{
    accounts::check_name,
    grants::{Mention, Role},
    rejection::Rejection,
};

/// The most elements of a list in a request.
const ELEMENTS_MAX: usize = 100;

/// The same for a list of writes.
pub(crate) const WRITES_MAX: usize = 1000;

/// A JSON object with a name in the OpenAPI document.
#[derive(Debug)]
pub(crate) struct Schema {
    pub(crate) name: &'static str,
    pub(crate) fields: &'static [Field],
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Field {
    pub(crate) name: &'static str,
    pub(crate) kind: Kind,
    pub(crate) is_required: bool,
    /// Whether `null` counts as left out.
    pub(crate) takes_null: bool,
    pub(crate) description: &'static str,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Kind {
    Text,
    /// One of some words, and the name of that enumeration.
    Word(&'static str, &'static [&'static str]),
    Name(Role),
    Address(Role),
    Id,
    /// The id of an asset, or another name for it such as `CLASS/VALUE`.
    Asset,
    /// The same, where the request acts on all its owners.
    WholeAsset,
    ClassName,
    /// Its scale is known only with its asset.
    Amount,
    Time,
    /// From 0 to the given maximum.
    Integer(u64),
    Boolean,
    /// An object with any members. In a request, it must fit a transaction.
    FreeForm,
    Object(&'static Schema),
    List(&'static Kind),
    /// A list of writes. Each element has one of the [`members`], and is checked by itself.
    Writes,
}

pub(crate) const fn required(name: &'static str, kind: Kind, description: &'static str) -> Field {
    Field { name, kind, is_required: true, takes_null: false, description }
}

pub(crate) const fn optional(name: &'static str, kind: Kind, description: &'static str) -> Field {
    // JavaScript writes `NaN` and an invalid date as `null`.
    let takes_null = !matches!(kind, Kind::Amount | Kind::Integer(_) | Kind::Time);
    Field { name, kind, is_required: false, takes_null, description }
}

/// An optional field whose absence allows more, or cannot be undone. So `null` must not pass for that.
pub(crate) const fn not_null(name: &'static str, kind: Kind, description: &'static str) -> Field {
    Field { takes_null: false, ..optional(name, kind, description) }
}

/// An object of a request. Its getters are for fields that [`Fields::check`] has accepted.
#[derive(Clone, Debug)]
pub(crate) struct Fields<'a> {
    value: &'a Value<'a>,
    /// Its path with a dot, such as `transfers[2].`; empty at the top.
    prefix: String,
}

/// The path of a value. It becomes a text only where one is needed.
#[derive(Clone, Copy)]
enum Place<'a> {
    /// The object with this prefix.
    Top(&'a str),
    Member(&'a Self, &'a str),
    Element(&'a Self, usize),
}

impl fmt::Display for Place<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Top(prefix) => f.write_str(prefix),
            Self::Member(top @ Self::Top(_), name) => write!(f, "{top}{name}"),
            Self::Member(object, name) => write!(f, "{object}.{name}"),
            Self::Element(list, at) => write!(f, "{list}[{at}]"),
        }
    }
}

impl Place<'_> {
    fn rejection(self, code: ErrorCode, why: &str) -> Rejection {
        Rejection::at(&self.to_string(), code, why)
    }
}

impl<'a> Fields<'a> {
    pub(crate) fn of(value: &'a Value<'a>) -> Self {
        Self { value, prefix: String::new() }
    }

    /// Checks names and values, and adds the accounts and keys to `mentions`.
    pub(crate) fn check(
        &self,
        known: &[Field],
        mentions: &mut Vec<Mention<'a>>,
    ) -> Result<(), Rejection> {
        check_object(self.value, known, Place::Top(&self.prefix), mentions)
    }

    /// Calls `visit` with each string of the known fields, at any depth.
    pub(crate) fn visit_texts(&self, known: &[Field], visit: &mut dyn FnMut(Kind, &'a str)) {
        for field in known {
            if let Some(value) = self.value.get(field.name) {
                visit_texts(value, field.kind, visit);
            }
        }
    }

    pub(crate) fn path(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }

    pub(crate) fn rejection(&self, name: &str, code: ErrorCode, why: &str) -> Rejection {
        Rejection::at(&self.path(name), code, why)
    }

    pub(crate) fn missing(&self, name: &str) -> Rejection {
        self.rejection(name, ErrorCode::FieldMissing, "is missing")
    }

    fn get(&self, name: &str) -> Option<&'a Value<'a>> {
        self.value.get(name).filter(|value| !is_left_out(value))
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.get(name).is_some()
    }

    /// Whether it has this member, also an empty one.
    pub(crate) fn mentions(&self, name: &str) -> bool {
        self.value.get(name).is_some()
    }

    /// A string, or a number as it was written.
    pub(crate) fn text(&self, name: &str) -> Option<&'a str> {
        match self.get(name)? {
            Value::Number(text) => Some(text),
            other => other.as_str(),
        }
    }

    pub(crate) fn required(&self, name: &str) -> Result<&'a str, Rejection> {
        self.text(name).ok_or_else(|| self.missing(name))
    }

    pub(crate) fn parsed<T: FromStr>(&self, name: &str) -> Option<T> {
        self.text(name)?.parse().ok()
    }

    pub(crate) fn id(&self, name: &str) -> Result<TransactionId, Rejection> {
        self.parsed(name).ok_or_else(|| self.missing(name))
    }

    pub(crate) fn address(&self, name: &str) -> Option<PublicKey> {
        parse_key(self.text(name)?).ok()
    }

    pub(crate) fn boolean(&self, name: &str) -> Option<bool> {
        self.get(name).map(|it| *it == Value::Bool(true))
    }

    /// The JSON text of a value, with numbers as they were written.
    pub(crate) fn json(&self, name: &str) -> Option<String> {
        self.get(name).map(text_of)
    }

    /// The JSON text of a value that is the same for all its spellings.
    pub(crate) fn canonical(&self, name: &str) -> Option<String> {
        self.get(name).map(|value| meaning(value, Kind::FreeForm))
    }

    /// A text that is the same for all spellings of the object, because a repetition may be built anew.
    pub(crate) fn meaning(&self, known: &[Field]) -> String {
        let member =
            |it: &Field| Some(format!("{}={}", it.name, meaning(self.get(it.name)?, it.kind)));
        let mut members = Vec::from_iter(known.iter().filter_map(member));
        members.sort();
        format!("({})", members.join(","))
    }

    pub(crate) fn texts(&self, name: &str) -> Vec<&'a str> {
        self.elements(name).iter().filter_map(Value::as_str).collect()
    }

    pub(crate) fn object(&self, name: &str) -> Option<Self> {
        Some(Self { value: self.get(name)?, prefix: self.path(name) + "." })
    }

    pub(crate) fn objects(&self, name: &str) -> Vec<Self> {
        let object = |(at, value)| Self { value, prefix: format!("{}[{at}].", self.path(name)) };
        self.elements(name).iter().enumerate().map(object).collect()
    }

    fn elements(&self, name: &str) -> &'a [Value<'a>] {
        self.get(name).and_then(Value::as_array).unwrap_or_default()
    }
}

pub(crate) fn text_of(value: &Value<'_>) -> String {
    let mut text = Vec::new();
    json::write_spelled(value, Spelling::Written, &mut text);
    String::from_utf8(text).expect("JSON is UTF-8")
}

/// Generated clients send `null`, `[]` or `{}` for a field that the program has not set.
fn is_left_out(value: &Value<'_>) -> bool {
    match value {
        Value::Null => true,
        Value::Array(elements) => elements.is_empty(),
        Value::Object(members) => members.is_empty(),
        _ => false,
    }
}

fn visit_texts<'a>(value: &'a Value<'a>, kind: Kind, visit: &mut dyn FnMut(Kind, &'a str)) {
    match (kind, value) {
        (Kind::Object(schema), _) => Fields::of(value).visit_texts(schema.fields, visit),
        (Kind::List(kind), Value::Array(elements)) => {
            elements.iter().for_each(|element| visit_texts(element, *kind, visit));
        }
        (_, Value::String(text)) => visit(kind, text),
        _ => {}
    }
}

/// The ledger has hashes of these texts, so they never change.
fn meaning(value: &Value<'_>, kind: Kind) -> String {
    match (kind, value) {
        (Kind::Object(schema), _) => Fields::of(value).meaning(schema.fields),
        (Kind::List(kind), Value::Array(elements)) => {
            format!("[{}]", Vec::from_iter(elements.iter().map(|it| meaning(it, *kind))).join(","))
        }
        (Kind::Writes, Value::Array(elements)) => {
            let of = |element| members::meaning(&Fields::of(element));
            format!("[{}]", Vec::from_iter(elements.iter().map(of)).join(","))
        }
        (Kind::Amount, Value::String(text)) => {
            let (whole, fraction) = text.split_once('.').unwrap_or((&**text, ""));
            format!("{}.{}", whole.trim_start_matches('0'), fraction.trim_end_matches('0'))
        }
        (Kind::Address(_), Value::String(text)) => {
            parse_key(text).map(|it| it.to_string()).unwrap_or_default()
        }
        (Kind::Time, Value::String(text)) => {
            text.parse::<jiff::Timestamp>().map(|it| it.to_string()).unwrap_or_default()
        }
        _ => {
            let mut text = Vec::new();
            json::write_canonical(value, &mut text);
            String::from_utf8(text).expect("JSON is UTF-8")
        }
    }
}

fn check_object<'a>(
    object: &'a Value<'a>,
    known: &[Field],
    place: Place<'_>,
    mentions: &mut Vec<Mention<'a>>,
) -> Result<(), Rejection> {
    let members = object.as_object().unwrap_or_default();
    let is_known = |name: &str| known.iter().any(|field| field.name == name);
    if let Some((name, _)) = members.iter().find(|(name, _)| !is_known(name)) {
        let names = Vec::from_iter(known.iter().map(|field| field.name)).join(", ");
        let why = format!("is unknown: the fields are [{names}]");
        let place = Place::Member(&place, json::truncated(name, 100));
        return Err(place.rejection(ErrorCode::FieldUnknown, &why));
    }
    for field in known {
        let place = Place::Member(&place, field.name);
        match object.get(field.name) {
            None | Some(Value::Null) if field.is_required => {
                let why = match field.kind {
                    Kind::Word(..) => format!("is missing. {}", field.description),
                    _ => "is missing".to_owned(),
                };
                return Err(place.rejection(ErrorCode::FieldMissing, &why));
            }
            Some(Value::Null) if !field.takes_null => {
                let why = "is null: give a value, or leave the field out if you mean its default";
                return Err(place.rejection(ErrorCode::FieldType, why));
            }
            Some(value) if !field.takes_null || !is_left_out(value) => {
                check_value(value, field.kind, place, mentions)?;
            }
            _ => {}
        }
    }
    Ok(())
}

fn check_value<'a>(
    value: &'a Value<'a>,
    kind: Kind,
    place: Place<'_>,
    mentions: &mut Vec<Mention<'a>>,
) -> Result<(), Rejection> {
    let wanted = match (kind, value) {
        (Kind::FreeForm, Value::Object(_)) if least_bytes(value) > TRANSACTION_BYTES_MAX => {
            let why = format!(
                "does not fit a transaction of {TRANSACTION_BYTES_MAX} bytes: keep it elsewhere, and write its hash"
            );
            return Err(place.rejection(ErrorCode::TxTooLarge, &why));
        }
        (Kind::Boolean, Value::Bool(_)) | (Kind::FreeForm, Value::Object(_)) => return Ok(()),
        // PHP writes an empty map so.
        (Kind::FreeForm, Value::Array(elements)) if elements.is_empty() => return Ok(()),
        (Kind::Integer(most), Value::Number(text))
            if text.parse().is_ok_and(|it: u64| it <= most) =>
        {
            return Ok(());
        }
        (Kind::Object(schema), Value::Object(_)) => {
            return check_object(value, schema.fields, place, mentions);
        }
        (Kind::List(kind), Value::Array(elements)) if elements.len() <= ELEMENTS_MAX => {
            for (at, element) in elements.iter().enumerate() {
                check_value(element, *kind, Place::Element(&place, at), mentions)?;
            }
            return Ok(());
        }
        (Kind::Writes, Value::Array(elements)) if (1..=WRITES_MAX).contains(&elements.len()) => {
            return Ok(());
        }
        (Kind::Boolean, _) => "true or false".to_owned(),
        (Kind::Integer(most), _) => format!("a whole number of at most {most}"),
        (Kind::FreeForm | Kind::Object(_), _) => "an object".to_owned(),
        (Kind::List(_), _) => format!("a list of at most {ELEMENTS_MAX} elements"),
        (Kind::Writes, _) => format!("a list of 1 to {WRITES_MAX} writes"),
        (_, Value::String(text)) => {
            check_text(text, kind).map_err(|why| place.rejection(ErrorCode::FieldValue, &why))?;
            let (role, name) = match kind {
                Kind::Name(role) => (role, Some(&**text)),
                Kind::Address(role) => (role, None),
                Kind::WholeAsset => (Role::AllHolders, None),
                _ => return Ok(()),
            };
            mentions.push(Mention { field: place.to_string(), role, name });
            return Ok(());
        }
        (Kind::Amount, _) => "a string, such as \"25\" or \"1.50\"".to_owned(),
        _ => "a string".to_owned(),
    };
    Err(place.rejection(ErrorCode::FieldType, &format!("must be {wanted}")))
}

/// No spelling of the value has fewer bytes.
fn least_bytes(value: &Value<'_>) -> usize {
    match value {
        Value::Null | Value::Bool(_) => 4,
        Value::Number(_) => 1,
        Value::String(text) => text.len() + 2,
        Value::Array(elements) => {
            1 + elements.iter().map(|element| least_bytes(element) + 1).sum::<usize>()
        }
        Value::Object(members) => {
            let bytes = members.iter().map(|(name, member)| name.len() + least_bytes(member) + 4);
            1 + bytes.sum::<usize>()
        }
    }
}

fn check_text(text: &str, kind: Kind) -> Result<(), String> {
    let wanted = match kind {
        Kind::Name(_) => return check_name(text).map_err(str::to_owned),
        Kind::Address(_) => {
            return parse_key(text).map(drop).map_err(|it| format!("is invalid: {it}"));
        }
        Kind::Word(_, words) if !words.contains(&text) => words.join(" or "),
        Kind::Asset | Kind::WholeAsset => {
            return text.parse::<AssetName>().map(drop).map_err(|error| error.to_string());
        }
        Kind::Id if text.parse::<TransactionId>().is_err() => {
            "an id of 64 hexadecimal digits".to_owned()
        }
        Kind::ClassName if !class::is_name(text) => {
            "the name of a class: a-z, 0-9, `-` and `_`".to_owned()
        }
        Kind::Time if text.parse::<jiff::Timestamp>().is_err() => {
            let latest = jiff::Timestamp::MAX;
            format!("a time with its offset, such as 2027-03-01T12:00:00Z, and at most {latest:.0}")
        }
        _ => return Ok(()),
    };
    Err(format!("must be {wanted}"))
}
