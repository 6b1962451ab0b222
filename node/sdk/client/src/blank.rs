//! The metadata of a merge or a move that the client makes on its own, where a class requires some.
//!
//! A copy of the payment's metadata would outlast the payment's erasure. So the caller gives separate metadata, or each
//! required field is blank.

use cairn_api_types::outline::outline;
use serde_json::{Value, json};

use crate::{
    Client, PaymentError, Result, Seals, TransactionId, Transfer, seal::free_form,
    sending::has_members, terms::value_of,
};

/// No transaction has room for a longer text.
const LENGTH_MAX: u64 = 65_536;

impl Transfer {
    /// Its merge metadata, if it has any, and those of its seals that apply to it.
    pub(crate) fn for_merges(&self) -> Result<Option<(String, Seals)>> {
        let what = "merge metadata";
        let text = &self.merge_metadata;
        if !has_members(what, text)? {
            return Ok(None);
        }
        // Terms could retire the merged output.
        if value_of(what, text)?.get("$cairn").is_some() {
            return Err(PaymentError::TermsInMergeMetadata.into());
        }
        Ok(Some((text.clone(), self.seals.within(&free_form("null", text)))))
    }
}

impl Client {
    /// Blank metadata for an asset, and those of `seals` that apply to it.
    pub(crate) fn blank_metadata(
        &self,
        asset: &TransactionId,
        seals: &Seals,
    ) -> Result<(String, Seals)> {
        let class = self.class_from_state(asset)?.ok_or(PaymentError::NeedsMetadata)?;
        let schema = self.registered_class(&class.name, Some(class.version))?.0.metadata_schema;
        let mut schema: Value =
            outline(&schema.and_then(|it| serde_json::from_str(it.get()).ok()).unwrap_or_default());
        schema
            .as_object_mut()
            .ok_or(PaymentError::NeedsMetadata)?
            .insert("type".into(), "object".into());
        let metadata = blank(&schema).to_string();
        if let Some(rules) = class.metadata_schema {
            rules
                .check(&value_of("metadata", &metadata)?, "metadata")
                .map_err(|_| PaymentError::NeedsMetadata)?;
        }
        let seals = seals.within(&free_form("null", &metadata));
        Ok((metadata, seals))
    }
}

/// The value that says least. It never chooses among the values of an `enum`.
fn blank(schema: &Value) -> Value {
    if let Some(only) =
        schema.get("const").or(schema["enum"].get(0).filter(|_| schema["enum"].get(1).is_none()))
    {
        return only.clone();
    }
    let types =
        schema["type"].as_array().map_or(std::slice::from_ref(&schema["type"]), Vec::as_slice);
    let first = types.first().filter(|_| types.iter().all(|it| it != "null"));
    match first.and_then(Value::as_str) {
        Some("string") => {
            "-".repeat(schema["minLength"].as_u64().unwrap_or(0).min(LENGTH_MAX) as usize).into()
        }
        Some("integer" | "number") if schema["minimum"].as_f64() > Some(0.0) => {
            schema["minimum"].clone()
        }
        Some("integer" | "number") => json!(0),
        Some("boolean") => json!(false),
        Some("array") => json!([]),
        Some("object") => {
            let required =
                schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str);
            let inner =
                |name| schema["properties"].get(name).unwrap_or(&schema["additionalProperties"]);
            required.map(|name| (name, blank(inner(name)))).collect()
        }
        _ => Value::Null,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merges_get_only_their_own_metadata_with_its_seals_and_no_terms() {
        let readers = [crate::SigningKey::from_seed([2; 32]).public()];
        let payment = Transfer::of(TransactionId([1; 32]))
            .metadata(json!({"customer": "Ann", "price": 7}))
            .seal("customer", readers)
            .seal("price", readers);
        let given = |text: &str| payment.clone().merge_metadata(text).for_merges();
        assert!(payment.for_merges().unwrap().is_none() && given("{}").unwrap().is_none());
        assert!(given("[]").is_err() && given(r#"{"$cairn":{"retire":0}}"#).is_err());
        let (metadata, seals) = given(r#"{"price":0}"#).unwrap().unwrap();
        assert_eq!(metadata, r#"{"price":0}"#);
        assert_eq!(format!("{seals:?}"), format!("{:?}", Seals::default().field("price", readers)));
    }

    #[test]
    fn a_blank_number_is_zero_or_the_minimum() {
        let found = [json!(-5), json!(0.01), json!(3)]
            .map(|it| blank(&json!({"type": "number", "minimum": it})));
        assert_eq!(found, [json!(0), json!(0.01), json!(3)]);
    }
}
