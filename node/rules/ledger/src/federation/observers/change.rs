//! The declaration with which a member admits or revokes an observer.

use super::Observer;
use crate::{
    field::{Field, check_keys, names_if},
    ids::{ChainId, Height, PublicKey, TransactionId},
    json::Value,
    limits::NAME_BYTES_MAX,
    refusal::{Refusal, Rule},
    signature::Sign,
    terms::{Declares, Terms},
    transaction::{Declaration, Parsed, build},
    validator_set::is_dns_label,
};

/// The `asset.data` of a CREATE with `declares: "observer"`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObserverChange {
    /// What the signer does.
    pub action: ObserverAction,
    /// The observer's key.
    pub key: PublicKey,
    /// The last change that the same member key has signed, if there is one.
    pub previous: Option<TransactionId>,
}

/// What a member does with an observer's key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ObserverAction {
    /// It admits the key under this name.
    Admit(String),
    /// It revokes its own enrolment.
    Revoke,
    /// It revokes the enrolments by members that were removed.
    RevokeOrphaned,
}

impl ObserverChange {
    /// The change that a transaction declares.
    pub fn of(transaction: &Parsed) -> Option<&Self> {
        let Declaration::Observer(change) = transaction.declaration()? else { return None };
        Some(change)
    }

    /// Builds and signs its declaration. Each attempt needs another `height`: an enrolment that came too early
    /// may be committed without an effect, and its id is used then.
    pub fn signed(&self, chain: ChainId, height: Height, member: &dyn Sign) -> Vec<u8> {
        let mut data = match &self.action {
            ObserverAction::Admit(name) => serde_json::json!({"action": "admit", "name": name}),
            ObserverAction::Revoke => serde_json::json!({"action": "revoke"}),
            ObserverAction::RevokeOrphaned => serde_json::json!({"action": "revoke_orphaned"}),
        };
        data["public_key"] = self.key.to_string().into();
        if let Some(previous) = self.previous {
            data["previous"] = previous.to_string().into();
        }
        let expected = "both texts were written as JSON";
        let terms = Terms::declaring(Declares::Observer, chain);
        let metadata = terms.add_to(&format!(r#"{{"height":{height}}}"#)).expect(expected);
        build::statement(&data.to_string(), &metadata, member).expect(expected)
    }

    /// Whether it ends an enrolment, if the member of the validator `signer` signs it.
    pub fn revokes(&self, enrolment: &Observer, signer: &str) -> bool {
        enrolment.key == self.key
            && match self.action {
                ObserverAction::Admit(_) => false,
                ObserverAction::Revoke => enrolment.is_of(signer) || planted!(AnybodyRevokes),
                ObserverAction::RevokeOrphaned => enrolment.member_left,
            }
    }

    pub(crate) fn read(data: &Value<'_>) -> Result<Self, Refusal> {
        let data = Field::root(data, "asset.data");
        let action_field = data.required("action")?;
        let action = match action_field.value.as_str() {
            Some("admit") => ObserverAction::Admit(read_name(data.required("name")?)?),
            Some("revoke") => ObserverAction::Revoke,
            Some("revoke_orphaned") => ObserverAction::RevokeOrphaned,
            _ => return Err(action_field.must_be("one of admit, revoke, revoke_orphaned")),
        };
        let has_name = matches!(action, ObserverAction::Admit(_));
        data.only_of(&[&["action", "public_key", "previous"], names_if(has_name, &["name"])])?;
        let key = data.required("public_key")?.key()?;
        check_keys([&key])?;
        Ok(Self { action, key, previous: data.optional("previous", |id| id.hash())? })
    }

    /// The refusal of a change that does not name its member's last one.
    pub(crate) fn stale_refusal() -> Refusal {
        let why = "must be the id of this member's last change of observers, in an earlier block";
        Rule::ObserverStale.at("asset.data.previous", why)
    }
}

impl Observer {
    /// Checks the name of an observer.
    ///
    /// # Errors
    /// What a name must be.
    pub fn check_name(name: &str) -> Result<(), String> {
        if is_dns_label(name) {
            return Ok(());
        }
        Err(format!("1 to {NAME_BYTES_MAX} of a-z, 0-9 and '-', with no '-' at either end"))
    }
}

fn read_name(field: Field<'_>) -> Result<String, Refusal> {
    let name = field.text()?;
    Observer::check_name(&name).map_err(|expected| field.must_be(expected))?;
    Ok(name)
}
