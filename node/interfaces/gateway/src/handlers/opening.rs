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
    Ok(object_in(&whole, place))
}

/// The same with all envelopes, for a transaction that is not committed.
pub(super) fn unopened(place: &str, text: &str) -> Option<String> {
    object_in(&free_form(text, "null"), place)
}

fn object_in(whole: &[u8], place: &str) -> Option<String> {
    let whole = json::parse(whole, Strictness::Lenient).ok()?;
    let mut members = whole.get("asset")?.get("data")?.as_object()?.to_vec();
    let is_metadata = place == "metadata";
    members.retain(|(name, _)| !is_metadata || name != "$cairn");
    (!is_metadata || !members.is_empty()).then(|| text_of(&Value::Object(members)))
}
