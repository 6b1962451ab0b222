//! Sealed fields with their readers. The server never has a reader's secret: `open.js` opens them in the browser.

use cairn_api::{pages::ApiError, reads::catalog};
use cairn_ledger::{
    ids::{PublicKey, TransactionId},
    json::{self, Strictness, Value},
};
use cairn_search::{Filter, Selection};
use maud::{Markup, html};

use crate::{data, layout, reader::Reader};

/// An envelope has at most this many readers, and a page shows as many grants.
const READERS_MAX: usize = 32;

pub(super) fn is_envelope(value: &Value<'_>) -> bool {
    value.get("sealed").and_then(Value::as_str).is_some_and(|it| it.starts_with("cairn/"))
}

/// Takes the place of the envelope at a path of a transaction.
pub(super) fn field(
    reader: &Reader,
    id: &TransactionId,
    path: &str,
    envelope: &Value<'_>,
) -> Markup {
    let slots = envelope.get("readers").and_then(Value::as_array).unwrap_or_default();
    reader.has_sealed.set(true);
    html! {
        div.sealed data-transaction=(id) data-path=(path) {
            p {
                span.tag { "sealed" } " " span.clear role="status" {} " "
                button type="button" hidden { "Open with a reader file" }
            }
            @for key in slots.iter().take(READERS_MAX).filter_map(reader_of) { div.reader { span.muted { "for " } (reader.key(&key)) } }
        }
    }
}

/// The end of a page that has sealed fields.
pub(super) fn opener() -> Markup {
    html! {
        p.muted { "Sealed fields are opened by a script in this browser, which sends the reader file nowhere. Open them only on a server that you trust to serve that script." }
        script type="module" src="/explorer/files/open.js" {}
    }
}

/// The grants for the fields of a transaction. Empty without any.
pub(super) fn grants(reader: &Reader, id: &TransactionId) -> Result<Markup, ApiError> {
    if !reader.has_sealed.get() {
        return Ok(html! {});
    }
    let filter = Filter::parse(&format!("asset.grant.transaction = \"{id}\"")).ok();
    let all = catalog::statements(Vec::new(), reader.height);
    let Some(page) = reader.select(Selection { filter, most: READERS_MAX, ..all })? else {
        return Ok(reader.not_searched("Further readers"));
    };
    Ok(html! {
        @if !page.rows.is_empty() {
            h2 { "Further readers" }
            p.muted { "Anybody can state a grant. Only its reader can see whether it opens." }
        }
        @for row in &page.rows {
            @let statement = catalog::statement_at(reader.query(), row)?;
            @if let Some((path, key)) = statement.data.as_ref().and_then(|it| granted(it.get())) {
                p.grant {
                    (reader.keys(&statement.issuers)) " granted " code { (data::words(&path)) } " to " (reader.key(&key))
                    " " (layout::transaction(&statement.id))
                }
            }
        }
        @if page.next.is_some() { p { "There are more grants." } }
    })
}

fn granted(data: &str) -> Option<(String, PublicKey)> {
    let data = json::parse(data.as_bytes(), Strictness::Lenient).ok()?;
    let grant = data.get("grant")?;
    Some((grant.get("field")?.as_str()?.to_owned(), reader_of(grant)?))
}

fn reader_of(slot: &Value<'_>) -> Option<PublicKey> {
    slot.get("reader")?.as_str()?.parse().ok()
}
