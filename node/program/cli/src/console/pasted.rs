//! Ids and keys as people paste them.

use std::str::FromStr;

use cairn_base::text::bare;

/// A value parser that ignores blanks and quotes around the value.
pub(crate) fn pasted<T: FromStr>(text: &str) -> Result<T, T::Err> {
    bare(text).parse()
}
