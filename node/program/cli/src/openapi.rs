//! `cairn openapi`: prints the OpenAPI document, from which tools generate clients.

use crate::console::print::Printed;

/// The document is JSON in either output format.
pub(super) fn run() -> Printed {
    Printed { table: cairn_server::openapi(), json: None }
}
