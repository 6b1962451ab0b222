//! The observers that members have admitted.

use std::collections::BTreeMap;

use cairn_ledger::{
    federation::{Federation, Observer},
    ids::{Height, PublicKey, TransactionId},
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::schema;

/// The observers that all validators serve.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Observers {
    /// The height at which this is valid.
    #[schema(value_type = u64)]
    pub height: Height,
    /// The admissions, oldest first. A key occurs once for each member that has admitted it.
    pub observers: Vec<ObserverFields>,
    /// By the name of a validator, the transaction that its member's next change names as `previous`.
    #[schema(value_type = BTreeMap<String, schema::Id>)]
    pub last_changes: BTreeMap<String, TransactionId>,
}

/// The admission of an observer by one member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ObserverFields {
    /// Its name. Another member may use it for another key.
    pub name: String,
    /// The key with which it connects.
    #[schema(value_type = schema::PublicKey)]
    pub public_key: PublicKey,
    /// The name of the validator whose member admitted it.
    pub member: String,
    /// The block of the admission.
    #[schema(value_type = u64)]
    pub since: Height,
    /// Whether an election has removed that member. Then any member may revoke the admission.
    pub member_left: bool,
}

#[doc(hidden)]
impl Observers {
    /// The observers of the record after the block at `height`.
    pub fn of(record: &Federation, height: Height) -> Self {
        let observers = record.observers().iter().cloned().map(|observer| {
            let Observer { name, key: public_key, member, since, member_left } = observer;
            ObserverFields { name, public_key, member, since, member_left }
        });
        let last_changes = record.set().validators().iter().filter_map(|validator| {
            Some((validator.name.clone(), record.last_observer_change(&validator.member_key)?))
        });
        Self { height, observers: observers.collect(), last_changes: last_changes.collect() }
    }
}

impl From<ObserverFields> for Observer {
    fn from(
        ObserverFields { name, public_key, member, since, member_left }: ObserverFields,
    ) -> Self {
        Self { name, key: public_key, member, since, member_left }
    }
}
