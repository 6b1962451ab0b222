//! The rules of a class for salt, sealed fields and erasure.

use cairn_api_types::time::TimeError;
use cairn_base::exit::Failure;
use cairn_client::{ClassDefinition, ErasureDefinition, SealedDefinition};
use cairn_ledger::erasure::Ground;
use clap::Args;

use crate::context::{deadline, names, seals::SealFlags};

const DAY_SECONDS: u64 = 86_400;

#[derive(Debug, Args)]
pub(super) struct PrivacyFlags {
    /// Refuse transactions that have data and no salt
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    salted: Option<bool>,
    #[command(flatten)]
    sealed: SealFlags,
    /// Stop requiring that this field is sealed
    #[arg(long, value_name = "FIELD", value_delimiter = ',')]
    pub(super) no_seal: Vec<String>,
    /// The roles that may erase data without an election; list all of them [default for a new class: nobody]
    #[arg(long, value_name = "WHO", value_delimiter = ',', ignore_case = true, value_parser = ["issuer", "owner", "administrator", "nobody"])]
    erasable_by: Vec<String>,
    /// The age at which the validators erase the data of a transaction, such as 90d, 6mo or 10y [default for a
    /// new class: none]
    #[arg(long, value_name = "DURATION", value_parser = seconds)]
    retention: Option<u64>,
}

impl PrivacyFlags {
    pub(super) fn applied_to(
        &self,
        mut class: ClassDefinition,
    ) -> Result<ClassDefinition, Failure> {
        class.salted = self.salted.unwrap_or(class.salted);
        self.no_seal.iter().for_each(|name| class.unseal(name));
        for (name, readers) in self.sealed.fields()? {
            class.seal(name, &readers).map_err(crate::context::client::failure)?;
        }
        let mut rule = class.erasure.take().unwrap_or_default();
        if !self.erasable_by.is_empty() {
            rule.by = self
                .erasable_by
                .iter()
                .filter_map(|it| Ground::named(&it.to_lowercase()))
                .collect();
            if (1..self.erasable_by.len()).contains(&rule.by.len()) {
                return Err(Failure::general("--erasable-by: `nobody` excludes the others"));
            }
        }
        rule.retention_seconds = self.retention.or(rule.retention_seconds).filter(|it| *it > 0);
        class.erasure = Some(rule).filter(|rule| *rule != ErasureDefinition::default());
        Ok(class)
    }
}

/// The rules in words.
pub(super) fn described(class: &ClassDefinition) -> Vec<(&'static str, String)> {
    let mut fields = Vec::from_iter(class.salted.then(|| ("salt", "required".to_owned())));
    fields.extend(class.sealed.iter().map(
        |SealedDefinition { field, readers }| match readers[..] {
            [] => ("sealed", field.clone()),
            _ => ("sealed", format!("{field}, for {}", names::all_shown(readers))),
        },
    ));
    let ErasureDefinition { mut by, retention_seconds } = class.erasure.clone().unwrap_or_default();
    if super::is_closed(class) {
        by.retain(|it| !matches!(it, Ground::Issuer | Ground::Administrator));
    }
    let anybody = retention_seconds.map(|seconds| match seconds % DAY_SECONDS {
        0 => format!("anybody, after {}d", seconds / DAY_SECONDS),
        _ => format!("anybody, after {seconds}s"),
    });
    fields.extend(by.iter().map(Ground::to_string).chain(anybody).map(|who| ("erasable by", who)));
    fields
}

/// Warns of each new seal of a field that existing assets must have in clear.
pub(super) fn note_unsealable(current: &ClassDefinition, next: &ClassDefinition) {
    let is_new = |it: &&SealedDefinition| current.sealed.iter().all(|old| old.field != it.field);
    for SealedDefinition { field, .. } in next.sealed.iter().filter(is_new) {
        let Some(name) = field.strip_prefix("metadata.") else { continue };
        let schema = current.metadata_schema.as_deref();
        let schema = schema.and_then(|it| serde_json::from_str(it.get()).ok());
        let schema: serde_json::Value = schema.unwrap_or_default();
        let is_required =
            schema["required"].as_array().is_some_and(|all| all.iter().any(|it| it == name));
        let kind = &schema["properties"][name]["type"];
        if is_required && !kind.is_null() && kind != "object" {
            note!(
                "warning: existing assets keep a schema that requires `{field}` in clear, so clients refuse to write to them. --no-seal {field} ends that"
            );
        }
    }
}

/// 0 stands for `none`.
fn seconds(text: &str) -> Result<u64, TimeError> {
    if text.eq_ignore_ascii_case("none") {
        Ok(0)
    } else {
        Ok(deadline::duration(text)?.div_ceil(1000))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_closed_class_is_not_erasable_by_issuers_or_administrators() {
        let by = [Ground::Issuer, Ground::Owner, Ground::Administrator].into_iter().collect();
        let erasure = Some(ErasureDefinition { by, retention_seconds: None });
        let closed = ClassDefinition { erasure, ..ClassDefinition::default() };
        assert_eq!(described(&closed), [("erasable by", "owner".to_owned())]);
    }
}
