//! Ids and keys as people paste them.

use std::str::FromStr;

use cairn_api_types::address::{AddressError, parse_key};
use cairn_base::text::bare;
use cairn_ledger::ids::PublicKey;

/// A value parser that ignores blanks and quotes around the value.
pub(crate) fn pasted<T: FromStr>(text: &str) -> Result<T, T::Err> {
    bare(text).parse()
}

/// The same for a public key or an address.
pub(crate) fn pasted_key(text: &str) -> Result<PublicKey, AddressError> {
    parse_key(bare(text))
}
