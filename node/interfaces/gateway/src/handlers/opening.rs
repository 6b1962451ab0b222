//! Shows data and metadata, with the fields that the parameter `reader` can open.

use cairn_client::{
    TransactionId,
    ledger::json::{self, Strictness, Value},
    seal::{Sealed, free_form, in_clear},
};

use crate::{call::Call, rejection::Rejection, schema::text_of};

/// The JSON object at `place` in a transaction, without the terms. `None` if there is none. A field that the reader
/// cannot open keeps its envelope.
pub(super) fn opened(
    call: &Call<'_>,
    transaction: &TransactionId,
    place: &str,
    text: Option<&str>,
) -> Result<Option<String>, Rejection> {
    let Some(text) = text else { return Ok(None) };
    let mut whole = free_form(text, "null");
    if let Some(reader) = call.parameters.text("reader")
        && !Sealed::read(&whole).open(&Default::default(), &[]).is_empty()
    {
        let keys = call.service.accounts.reader_keys(reader);
        let mut fields = call.ledger.having(transaction)?.open(transaction, &[], &keys)?;
        let prefix = format!("{place}.");
        fields.retain(|field| field.path.starts_with(&prefix));
        fields.iter_mut().for_each(|field| field.path.replace_range(..place.len(), "data"));
        whole = in_clear(&whole, &fields).into_bytes();
    }
    let whole = json::parse(&whole, Strictness::Lenient).unwrap_or(Value::Null);
    let members = whole.get("asset").and_then(|it| it.get("data")?.as_object());
    let Some(mut members) = members.map(<[_]>::to_vec) else { return Ok(None) };
    let is_metadata = place == "metadata";
    members.retain(|(name, _)| !is_metadata || name != "$cairn");
    Ok((!is_metadata || !members.is_empty()).then(|| text_of(&Value::Object(members))))
}
