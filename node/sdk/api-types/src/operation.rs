//! The operation of a transaction in a response.

use std::fmt;

use cairn_ledger::transaction::Operation;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The operation of a transaction, which may be one that only later versions know.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OperationName {
    /// An operation of this version.
    Known(Operation),
    /// The name of another one.
    Other(String),
}

/// The operation with this name, as transactions spell it.
pub fn operation_named(name: &str) -> Option<Operation> {
    Operation::ALL.into_iter().find(|operation| operation.name() == name)
}

impl OperationName {
    /// The name, as transactions spell it.
    pub fn as_str(&self) -> &str {
        match self {
            Self::Known(operation) => operation.name(),
            Self::Other(name) => name,
        }
    }
}

impl From<Operation> for OperationName {
    fn from(operation: Operation) -> Self {
        Self::Known(operation)
    }
}

impl fmt::Display for OperationName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl Serialize for OperationName {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

impl<'de> Deserialize<'de> for OperationName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let name = String::deserialize(deserializer)?;
        Ok(operation_named(&name).map_or(Self::Other(name), Self::Known))
    }
}
