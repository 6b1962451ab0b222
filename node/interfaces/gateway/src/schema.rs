//! Describes the fields of requests and answers. One description checks a request, finds the accounts that it names,
//! and gives the OpenAPI document, so none of the three can miss a field.

pub(crate) mod answers;
pub(crate) mod requests;

use std::str::FromStr;

use cairn_client::{
    AssetName, ErrorCode, PublicKey, TransactionId,
    keys::parse_key,
    ledger::{
        class,
        json::{self, Spelling, Value},
    },
};

use crate::{
    accounts::check_name,
    grants::{Mention, Role},
    rejection::Rejection,
};

/// The most elements of a list in a request.
const ELEMENTS_MAX: usize = 100;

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
    /// An object with any members.
    FreeForm,
    Object(&'static Schema),
    List(&'static Kind),
}

pub(crate) const fn required(name: &'static str, kind: Kind, description: &'static str) -> Field {
    Field { name, kind, is_required: true, description }
}

pub(crate) const fn optional(name: &'static str, kind: Kind, description: &'static str) -> Field {
    Field { name, kind, is_required: false, description }
}

/// An object of a request. Its getters are for fields that [`Fields::check`] has accepted.
#[derive(Clone, Debug)]
pub(crate) struct Fields<'a> {
    value: &'a Value<'a>,
    /// Its path with a dot, such as `transfers[2].`; empty at the top.
    prefix: String,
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
        let members = self.value.as_object().unwrap_or_default();
        let is_known = |name: &str| known.iter().any(|it| it.name == name);
        if let Some((name, _)) = members.iter().find(|(name, _)| !is_known(name)) {
            let names = Vec::from_iter(known.iter().map(|it| it.name)).join(", ");
            let why = format!("is unknown: the fields are [{names}]");
            return Err(self.rejection(json::truncated(name, 100), ErrorCode::FieldUnknown, &why));
        }
        for field in known {
            match self.value.get(field.name).filter(|it| !it.is_null()) {
                Some(value) => check_value(value, field.kind, self.path(field.name), mentions)?,
                None if field.is_required => return Err(self.missing(field.name)),
                None => {}
            }
        }
        Ok(())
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

    /// Generated clients send `null`, `[]` or `{}` for a field that the program has not set.
    fn get(&self, name: &str) -> Option<&'a Value<'a>> {
        self.value.get(name).filter(|value| match value {
            Value::Null => false,
            Value::Array(elements) => !elements.is_empty(),
            Value::Object(members) => !members.is_empty(),
            _ => true,
        })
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

/// The ledger has hashes of these texts, so they never change.
fn meaning(value: &Value<'_>, kind: Kind) -> String {
    match (kind, value) {
        (Kind::Object(schema), _) => Fields::of(value).meaning(schema.fields),
        (Kind::List(kind), Value::Array(elements)) => {
            format!("[{}]", Vec::from_iter(elements.iter().map(|it| meaning(it, *kind))).join(","))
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

fn check_value<'a>(
    value: &'a Value<'a>,
    kind: Kind,
    path: String,
    mentions: &mut Vec<Mention<'a>>,
) -> Result<(), Rejection> {
    let wanted = match (kind, value) {
        (Kind::Boolean, Value::Bool(_)) | (Kind::FreeForm, Value::Object(_)) => return Ok(()),
        (Kind::Integer(most), Value::Number(text))
            if text.parse().is_ok_and(|it: u64| it <= most) =>
        {
            return Ok(());
        }
        (Kind::Object(schema), Value::Object(_)) => {
            return Fields { value, prefix: path + "." }.check(schema.fields, mentions);
        }
        (Kind::List(kind), Value::Array(elements)) if elements.len() <= ELEMENTS_MAX => {
            for (at, element) in elements.iter().enumerate() {
                check_value(element, *kind, format!("{path}[{at}]"), mentions)?;
            }
            return Ok(());
        }
        (Kind::Boolean, _) => "true or false".to_owned(),
        (Kind::Integer(most), _) => format!("a whole number of at most {most}"),
        (Kind::FreeForm | Kind::Object(_), _) => "an object".to_owned(),
        (Kind::List(_), _) => format!("a list of at most {ELEMENTS_MAX} elements"),
        (_, Value::String(text)) => {
            check_text(text, kind)
                .map_err(|why| Rejection::at(&path, ErrorCode::FieldValue, &why))?;
            match kind {
                Kind::Name(role) => mentions.push(Mention { field: path, role, name: Some(text) }),
                Kind::Address(role) => mentions.push(Mention { field: path, role, name: None }),
                Kind::WholeAsset => {
                    mentions.push(Mention { field: path, role: Role::AllHolders, name: None })
                }
                _ => {}
            }
            return Ok(());
        }
        (Kind::Amount, _) => "a string, such as \"25\" or \"1.50\"".to_owned(),
        _ => "a string".to_owned(),
    };
    Err(Rejection::at(&path, ErrorCode::FieldType, &format!("must be {wanted}")))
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
            "a time with its offset, such as 2027-03-01T12:00:00Z".to_owned()
        }
        _ => return Ok(()),
    };
    Err(format!("must be {wanted}"))
}
