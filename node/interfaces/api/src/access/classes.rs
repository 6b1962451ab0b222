//! Grants of single classes: how they are written, and what a client may read by them.

use std::{collections::BTreeSet, fmt, str::FromStr};

use cairn_ledger::ids::TransactionId;

/// Maximum number of classes in one list. Each costs a lookup in every request of its readers.
const CLASSES_MAX: usize = 64;

/// A class as a grant names it: `ID` or `NAME:ID`. A name alone would not do, because whoever declares it first gets it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClassId {
    /// The transaction that has put a version of the class in force on this ledger.
    pub id: TransactionId,
    /// It is needed if that transaction is pruned, or has brought several classes to a shard.
    pub name: Option<String>,
}

/// The classes that a client may read without the right to read everything.
pub type ClassIds = BTreeSet<ClassId>;

/// What an admitted request may read. It is in the request's extensions.
#[derive(Clone, Debug)]
pub(crate) enum ReadGrant {
    /// The client has the right to read.
    Everything,
    /// The request needs that right, and is admitted for these classes instead.
    Classes(ClassIds),
    /// The same for a client without a key or token.
    PublicClasses(ClassIds),
    /// The client lacks that right, and the request does not need it.
    Nothing,
}

impl ReadGrant {
    pub(crate) fn is_by_class(&self) -> bool {
        matches!(self, Self::Classes(_) | Self::PublicClasses(_))
    }
}

impl FromStr for ClassId {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, id) = text.split_once(':').map_or((None, text), |(name, id)| (Some(name), id));
        let id = id.parse().map_err(|_| {
            format!(
                "{text:?} must be the id of a class, which `cairn class show NAME` prints as its transaction: 64 hexadecimal digits"
            )
        })?;
        Ok(Self { id, name: name.map(str::to_owned) })
    }
}

impl fmt::Display for ClassId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.name {
            Some(name) => write!(f, "{name}:{}", self.id),
            None => write!(f, "{}", self.id),
        }
    }
}

/// Parses a list of classes. The error begins with `field`.
pub(crate) fn parse_classes(field: &str, texts: &[String]) -> Result<ClassIds, String> {
    if texts.len() > CLASSES_MAX {
        return Err(format!("{field}: must have at most {CLASSES_MAX} classes"));
    }
    texts.iter().map(|text| text.parse().map_err(|why| format!("{field}: {why}"))).collect()
}
