//! The rules of a class on the metadata of its transactions: salt, sealed fields and the schema.
//!
//! *Salt* is a random value that keeps anybody from guessing erased data by its hash. A *sealed* field is encrypted for
//! readers whom the class names. The rules apply to the free-form metadata, without the terms in `$cairn`.

use super::{Checker, is_act_of_authority, is_revision};
use crate::{
    class::{Class, Schema},
    json::Value,
    refusal::{Refusal, Rule},
    register::DOCUMENT,
    transaction::{Parsed, RESERVED},
};

impl Checker<'_, '_> {
    /// Checks the salt and the metadata of a transaction of an asset that has this version of a class.
    pub(super) fn check_metadata(
        &mut self,
        class: &Class,
        transaction: &Parsed,
    ) -> Result<(), Refusal> {
        let schema = class.metadata_schema.as_ref();
        let lacks_salt = class.salted && !transaction.is_salted();
        let has_sealed_fields =
            class.sealed.iter().any(|sealed| sealed.field.starts_with("metadata"));
        let needs_check = schema.is_some() || has_sealed_fields || lacks_salt;
        // An erased transaction has lost its salt and its metadata. The certificate of its block proves that they
        // passed.
        if transaction.is_erased || !needs_check {
            return Ok(());
        }

        let value = transaction.value();
        let members = value.get("metadata").and_then(Value::as_object).unwrap_or_default();
        // The document of a revision is the asset's data, and is checked as such.
        let is_document = |name: &str| name == DOCUMENT && is_revision(transaction);
        let free_form: Vec<_> = members
            .iter()
            .filter(|(name, _)| name != RESERVED && !is_document(name))
            .cloned()
            .collect();
        let asset_data = value.get("asset").and_then(|asset| asset.get("data"));
        let has_data = asset_data.is_some_and(|data| !data.is_null());
        let has_files = transaction.terms().is_some_and(|terms| !terms.files.is_empty());
        if lacks_salt && (has_data || has_files || !free_form.is_empty()) {
            let why =
                format_args!("is missing: the class `{}` demands it with any data", class.name);
            return Err(Rule::ClassSalt.at("metadata.$cairn.salt", why));
        }
        // The metadata of an act has a fixed form, with only a `reason`, which the schema and the sealed fields of the
        // class need not allow. The reason is free text and can be erased, so the salt is demanded all the same.
        if is_act_of_authority(transaction) {
            return Ok(());
        }
        self.check_against_class(class, "metadata", &Value::Object(free_form), schema)
    }

    /// Checks the sealed fields of `value`, and all its other fields against `schema`. `root` is the path of the value.
    pub(super) fn check_against_class(
        &mut self,
        class: &Class,
        root: &str,
        value: &Value<'_>,
        schema: Option<&Schema>,
    ) -> Result<(), Refusal> {
        class.check(root, value, schema, self.electorate.rules(), &mut self.registry.meter)
    }
}
