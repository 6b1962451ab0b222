//! Events of the ledger, as webhooks and in NATS JetStream.
//!
//! `reader` turns verified blocks into the CloudEvents (`event`) that the settings select (`selection`). Each event
//! has the `cursor` from which a sink resumes after it. [`webhook`] keeps that cursor in a file, and [`nats`] in the
//! message itself.

mod cursor;
mod digests;
mod erasure;
mod event;
pub mod nats;
mod origins;
mod reader;
mod selection;
pub mod webhook;

pub use cursor::Start;
pub use selection::Selection;

const LOG_TARGET: &str = "cairn_node::events";

/// A token or a password.
fn read_credential(path: &std::path::Path) -> Result<String, String> {
    match cairn_base::text::read(path) {
        Ok(text) if text.trim().is_empty() => Err(format!("{} is empty", path.display())),
        Ok(text) => Ok(text.trim().to_owned()),
        Err(why) => Err(format!("cannot read {}: {why}", path.display())),
    }
}

fn install_tls_provider() {
    // It fails only if one is installed already.
    let _ = rustls::crypto::ring::default_provider().install_default();
}
