//! The apostrophes that keep a spreadsheet from running a text as a formula.

use cairn_base::text::is_blank;

/// Depending on its separator, a spreadsheet begins a cell after each of these.
pub(super) const BREAKS: [char; 4] = [';', '\t', '\r', '\n'];

/// The text that [`guarded`] was given.
pub fn unguarded(text: &str) -> String {
    let parts = text.split_inclusive(BREAKS);
    parts
        .map(|part| part.strip_prefix('\'').filter(|rest| needs_guard(rest)).unwrap_or(part))
        .collect()
}

/// The text with an apostrophe before each part that could be a formula.
pub(super) fn guarded(text: &str) -> String {
    let parts = text.split_inclusive(BREAKS);
    parts.flat_map(|part| [if needs_guard(part) { "'" } else { "" }, part]).collect()
}

/// A formula with apostrophes of its own gets a further one, so that a reader can remove exactly one.
fn needs_guard(part: &str) -> bool {
    let start = part.trim_start_matches('\'').trim_start_matches(|c| is_blank(c) || c == '"');
    start.starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠'])
}
