//! Reads typed values from JSON, with refusals that name the path of the field.

use std::{fmt, ops::RangeInclusive, str::FromStr};

use crate::{
    encoding::DecodeError,
    ids::PublicKey,
    json::{Value, truncated},
    refusal::{Refusal, SchemaFault},
    signature,
};

/// The greatest integer that JavaScript keeps exact.
pub(crate) const INTEGER_MAX: u64 = (1 << 53) - 1;

/// The path of a value, such as `asset.data.keys[2]`. It becomes text only for a refusal.
#[derive(Clone, Copy)]
pub(crate) enum Path<'p> {
    Root(&'p str),
    Member(&'p Path<'p>, &'p str),
    Element(&'p Path<'p>, usize),
}

impl fmt::Display for Path<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Root(name) => f.write_str(name),
            Self::Member(parent, name) => write!(f, "{parent}.{}", truncated(name, 100)),
            Self::Element(parent, index) => write!(f, "{parent}[{index}]"),
        }
    }
}

/// A value with its path.
#[derive(Clone, Copy)]
pub(crate) struct Field<'f> {
    pub(crate) value: &'f Value<'f>,
    pub(crate) path: Path<'f>,
}

impl<'f> Field<'f> {
    pub(crate) fn root(value: &'f Value<'f>, name: &'f str) -> Self {
        Self { value, path: Path::Root(name) }
    }

    /// A refusal whose message is the path, followed by `why`.
    pub(crate) fn fault(&self, fault: SchemaFault, why: impl fmt::Display) -> Refusal {
        Refusal::Schema { fault, message: format!("`{}` {why}", self.path) }
    }

    pub(crate) fn must_be(&self, expected: impl fmt::Display) -> Refusal {
        self.fault(SchemaFault::Value, format_args!("must be {expected}"))
    }

    /// Checks that it is an object without other members than these.
    pub(crate) fn only(&self, names: &[&str]) -> Result<(), Refusal> {
        self.only_of(&[names])
    }

    /// Like [`Self::only`], with the names of several lists. The refusal repeats the names in their order.
    pub(crate) fn only_of(&self, lists: &[&[&str]]) -> Result<(), Refusal> {
        let is_known = |name: &&str| lists.iter().any(|names| names.contains(name));
        let Some((name, _)) = self.members()?.find(|(name, _)| !is_known(name)) else {
            return Ok(());
        };
        let name = truncated(name, 100);
        let known = lists.concat().join(", ");
        let why = format_args!("has no member `{name}`: it can have {known}");
        Err(self.fault(SchemaFault::Unknown, why))
    }

    pub(crate) fn members(&self) -> Result<impl Iterator<Item = (&str, Field<'_>)>, Refusal> {
        let members = self.value.as_object();
        let members = members.ok_or_else(|| self.fault(SchemaFault::Type, "must be an object"))?;
        let path = &self.path;
        Ok(members.iter().map(move |(name, value)| {
            (name.as_ref(), Field { value, path: Path::Member(path, name) })
        }))
    }

    pub(crate) fn get<'s>(&'s self, name: &'s str) -> Option<Field<'s>> {
        Some(Field { value: self.value.get(name)?, path: Path::Member(&self.path, name) })
    }

    pub(crate) fn required<'s>(&'s self, name: &'s str) -> Result<Field<'s>, Refusal> {
        let missing = || self.fault(SchemaFault::Missing, format_args!("lacks `{name}`"));
        self.get(name).ok_or_else(missing)
    }

    /// Calls `read` with the member `name`, if the object has it.
    pub(crate) fn optional<T>(
        &self,
        name: &str,
        read: impl FnOnce(Field<'_>) -> Result<T, Refusal>,
    ) -> Result<Option<T>, Refusal> {
        self.get(name).map(read).transpose()
    }

    pub(crate) fn elements(
        &self,
        count_max: usize,
    ) -> Result<impl Iterator<Item = Field<'_>>, Refusal> {
        let elements = self.value.as_array().filter(|elements| elements.len() <= count_max);
        let Some(elements) = elements else {
            return Err(self.must_be(format_args!("an array of at most {count_max} elements")));
        };
        Ok(elements
            .iter()
            .enumerate()
            .map(|(index, value)| Field { value, path: Path::Element(&self.path, index) }))
    }

    /// Reads an array of different elements.
    pub(crate) fn list<T: PartialEq>(
        &self,
        count_max: usize,
        read: impl Fn(Field<'_>) -> Result<T, Refusal>,
    ) -> Result<Vec<T>, Refusal> {
        let mut list = Vec::new();
        for field in self.elements(count_max)? {
            let element = read(field)?;
            if list.contains(&element) {
                return Err(field.must_be("different from the elements before it"));
            }
            list.push(element);
        }
        Ok(list)
    }

    /// Reads the member `name` as a [list](Self::list). It is empty if the member is left out.
    pub(crate) fn optional_list<T: PartialEq>(
        &self,
        name: &str,
        count_max: usize,
        read: impl Fn(Field<'_>) -> Result<T, Refusal>,
    ) -> Result<Vec<T>, Refusal> {
        match self.get(name) {
            Some(member) => member.list(count_max, read),
            None => Ok(Vec::new()),
        }
    }

    pub(crate) fn integer<T>(&self, range: RangeInclusive<T>) -> Result<T, Refusal>
    where
        T: FromStr + PartialOrd + fmt::Display,
    {
        if let Value::Number(digits) = *self.value
            && let Ok(number) = digits.parse()
            && range.contains(&number)
        {
            return Ok(number);
        }
        Err(self.must_be(format_args!("an integer from {} to {}", range.start(), range.end())))
    }

    /// Reads an integer that is written as a string, like an amount.
    pub(crate) fn digits<T>(&self, range: RangeInclusive<T>) -> Result<T, Refusal>
    where
        T: FromStr + PartialOrd + fmt::Display,
    {
        if let Some(text) = self.value.as_str()
            && (text == "0" || !text.starts_with(['0', '+']))
            && let Ok(number) = text.parse()
            && range.contains(&number)
        {
            return Ok(number);
        }
        Err(self.must_be(format_args!(
            "a string of digits, from {} to {}",
            range.start(),
            range.end()
        )))
    }

    pub(crate) fn time(&self) -> Result<u64, Refusal> {
        /// The end of the year 9999.
        const LAST: u64 = 253_402_300_799_999;
        let expected = "a time in milliseconds since 1970, as an integer";
        self.integer(0..=LAST).map_err(|_| self.must_be(expected))
    }

    pub(crate) fn output_index(&self, output_count: usize) -> Result<u32, Refusal> {
        match self.integer(0..=u32::MAX) {
            Ok(index) if (index as usize) < output_count => Ok(index),
            Ok(_) | Err(_) => Err(self.must_be("the index of an output, from 0")),
        }
    }

    /// Reads a string of base64url, and decodes its bytes.
    pub(crate) fn binary<T>(
        &self,
        decode: impl FnOnce(&[u8]) -> Result<T, DecodeError>,
    ) -> Result<T, Refusal> {
        let bytes = self.value.as_str().and_then(crate::link::from_text);
        let bytes = bytes.ok_or_else(|| self.must_be("base64url without padding"))?;
        decode(&bytes)
            .map_err(|why| self.fault(SchemaFault::Value, format_args!("is invalid: {why}")))
    }

    /// Reads a member that is false if it is left out.
    pub(crate) fn flag(&self, name: &str) -> Result<bool, Refusal> {
        self.get(name).map_or(Ok(false), |member| member.boolean())
    }

    pub(crate) fn boolean(&self) -> Result<bool, Refusal> {
        let Value::Bool(value) = self.value else { return Err(self.must_be("true or false")) };
        Ok(*value)
    }

    pub(crate) fn text(&self) -> Result<String, Refusal> {
        self.value.as_str().map(str::to_owned).ok_or_else(|| self.must_be("a string"))
    }

    pub(crate) fn hash<T: FromStr>(&self) -> Result<T, Refusal> {
        if let Some(text) = self.value.as_str()
            && !text.bytes().any(|byte| byte.is_ascii_uppercase())
            && let Ok(hash) = text.parse()
        {
            return Ok(hash);
        }
        Err(self.must_be("64 hexadecimal digits in lower case"))
    }

    pub(crate) fn key(&self) -> Result<PublicKey, Refusal> {
        let key = self.value.as_str().and_then(|text| text.parse().ok());
        key.ok_or_else(|| self.must_be("a public key in base58"))
    }

    /// Reads an array of different public keys.
    pub(crate) fn keys(&self, count_max: usize) -> Result<Vec<PublicKey>, Refusal> {
        self.list(count_max, |element| element.key())
    }
}

/// `names` if they are allowed, as in a protocol that has them, and otherwise no names. It makes the lists for
/// [`Field::only_of`].
pub(crate) fn names_if<'n>(is_allowed: bool, names: &'n [&'n str]) -> &'n [&'n str] {
    if is_allowed { names } else { &[] }
}

/// Refuses a key that can never sign, which is most likely mistyped.
pub(crate) fn check_keys<'k>(keys: impl IntoIterator<Item = &'k PublicKey>) -> Result<(), Refusal> {
    match keys.into_iter().find(|key| !signature::is_sound(key)) {
        Some(key) => Err(Refusal::KeyFormat(key.to_string())),
        None => Ok(()),
    }
}
