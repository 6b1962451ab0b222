//! Pages that show the ledger at an earlier block.

use cairn_api::pages::ApiError;
use cairn_ledger::ids::Height;
use maud::{Markup, html};

use crate::{layout, reader::Reader};

/// Whether the parameter `as_of` asks for an earlier block than the last.
pub(super) fn is_asked(reader: &Reader, as_of: Option<Height>) -> bool {
    as_of.is_some_and(|it| it < reader.query().height())
}

/// The notice at the top of such a page. Empty for any other. `present` is the query of the same page without `as_of`.
pub(super) fn notice(
    reader: &Reader,
    as_of: Option<Height>,
    present: &str,
) -> Result<Markup, ApiError> {
    Ok(html! {
        @if is_asked(reader, as_of) {
            p.past {
                b { "This is the past:" } " the ledger after " (layout::block(reader.height))
                @match reader.query().time_of(reader.height).map_err(ApiError::from) {
                    Err(ApiError::Pruned(_)) => {}
                    time_ms => { ", on " (layout::time(time_ms?)) }
                }
                ". " a href=(present) { "Show the present" }
            }
        }
    })
}
