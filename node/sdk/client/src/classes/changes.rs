//! Makes the next version of a class from the one before, member by member.

use std::collections::BTreeMap;

use cairn_api_types::ClassVersion;
use cairn_ledger::{class::RegisterRules, json};
use serde_json::value::{RawValue, to_raw_value};

use super::{ClassDefinition, ErasureDefinition, make_set};
use crate::{
    Client, Error, PublicKey, Result, Sent, TermsError,
    terms::{data_of, value_of},
};

/// The members of a JSON object. Their texts stay as they are, so a schema keeps the spelling of its numbers.
type Members = BTreeMap<String, Box<RawValue>>;

#[doc(hidden)]
impl ClassDefinition {
    /// The JSON text at a path of the declaration, such as `authority.threshold`.
    pub fn member(&self, rules: &RegisterRules, path: &str) -> Option<String> {
        path.split('.').try_fold(self.to_json_with(rules), |object, name| {
            let mut members: Members = serde_json::from_str(&object).ok()?;
            Some(members.remove(name)?.get().to_owned())
        })
    }

    /// The definition and the rules with this JSON text at each path. `None` removes a member. All other members stay.
    ///
    /// # Errors
    /// [`TermsError::ClassField`] if a member cannot have its value.
    pub fn changed(
        &self,
        rules: &RegisterRules,
        changes: &[(String, Option<String>)],
    ) -> Result<(Self, RegisterRules)> {
        let invalid = |path: &str, error: serde_json::Error| {
            Error::from(TermsError::ClassField(path.to_owned(), error.to_string()))
        };
        let mut whole = self.to_json_with(rules);
        for (path, value) in changes {
            whole = with_member(&whole, path, value.as_deref())
                .map_err(|error| invalid(path, error))?;
        }
        let mut class: Self =
            serde_json::from_str(&whole).map_err(|error| invalid("class", error))?;
        let mut rules: RegisterRules =
            serde_json::from_str(&whole).map_err(|error| invalid("class", error))?;
        class.threshold = class.threshold.filter(|_| !class.administrators.is_empty());
        class.erasure = class.erasure.filter(|rule| *rule != ErasureDefinition::default());
        rules.authority.iter_mut().for_each(|authority| make_set(&mut authority.dropped));
        Ok((class, rules))
    }
}

#[doc(hidden)]
impl Client {
    /// Whether a version that the ledger lacks would differ from the one before it only by its number.
    pub fn changes_nothing(
        &self,
        (class, rules): (&ClassDefinition, &RegisterRules),
        (former, former_rules): (&ClassDefinition, &RegisterRules),
    ) -> Result<bool> {
        let former = ClassDefinition { version: class.version, ..former.clone() };
        let rules = self.rules_to_declare(&class.name, rules)?;
        if canonical(&class.to_json_with(&rules))? != canonical(&former.to_json_with(former_rules))?
        {
            return Ok(false);
        }
        Ok(self.current_if_absent(|| self.class_version(&class.name, class.version))?.is_none())
    }

    /// The committed declaration of exactly this version by exactly these keys. The ledger takes a version once, so a
    /// repetition is recognised without an idempotency key.
    pub fn earlier_declaration(
        &self,
        class: &ClassDefinition,
        rules: &RegisterRules,
        signers: &[PublicKey],
    ) -> Result<Option<Sent>> {
        let listed = self.current_if_absent(|| self.class_version(&class.name, class.version))?;
        let Some(ClassVersion { id, definition, .. }) = listed else { return Ok(None) };
        let wanted = canonical(&class.to_json_with(&self.rules_to_declare(&class.name, rules)?))?;
        if canonical(definition.get())? != wanted {
            return Ok(None);
        }
        let declaration = self.transaction(&id)?;
        let mut signed_by = Vec::from_iter(declaration.signers(0).copied());
        let mut signers = signers.to_vec();
        make_set(&mut signed_by);
        make_set(&mut signers);
        if signed_by != signers || canonical(&data_of(declaration.bytes()))? != wanted {
            return Ok(None);
        }
        let report = self.report(&id)?.filter(|report| report.height.is_some());
        Ok(report.map(|report| Sent { resubmitted: true, ..Sent::committed(id, id, &report) }))
    }
}

/// A text that is the same for all spellings of a definition.
fn canonical(definition: &str) -> Result<Vec<u8>> {
    let mut text = Vec::new();
    json::write_canonical(&value_of("class", definition)?, &mut text);
    Ok(text)
}

/// A JSON object with another value at a path. A value brings the objects on its way; a removal adds none.
fn with_member(object: &str, path: &str, value: Option<&str>) -> serde_json::Result<String> {
    let mut members: Members = serde_json::from_str(object)?;
    let (name, value) = match path.split_once('.') {
        None => (path, value.map(str::to_owned)),
        Some((name, rest)) => {
            let inner = members.get(name).map(|inner| inner.get()).or(value.map(|_| "{}"));
            (name, inner.map(|inner| with_member(inner, rest, value)).transpose()?)
        }
    };
    match value {
        Some(text) => members.insert(name.to_owned(), RawValue::from_string(text)?),
        None => members.remove(name),
    };
    Ok(to_raw_value(&members)?.get().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_leaves_every_other_member_as_it_is_written() {
        let object = r#"{"a":{"b":1,"c":1.50},"d":1e400}"#;
        #[rustfmt::skip]
        let table = [
            ("a.b", Some("2"), r#"{"a":{"b":2,"c":1.50},"d":1e400}"#),
            ("a.b", None,      r#"{"a":{"c":1.50},"d":1e400}"#),
            ("a",   None,      r#"{"d":1e400}"#),
            ("e.f", Some("2"), r#"{"a":{"b":1,"c":1.50},"d":1e400,"e":{"f":2}}"#),
            ("e.f", None,      object),
        ];
        for (path, value, wanted) in table {
            assert_eq!(with_member(object, path, value).unwrap(), wanted, "{path}");
        }
    }
}
