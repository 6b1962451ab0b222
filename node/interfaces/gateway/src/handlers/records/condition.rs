//! The header `If-Match`, as RFC 9110 has it.

use cairn_client::{ErrorCode, TransactionId};

use crate::{
    call::Call,
    rejection::{PRECONDITION_REQUIRED, Rejection},
};

const IF_MATCH: &str = "If-Match";

/// What belongs to a request besides its parameters and its body. The ledger has hashes of these texts.
pub(crate) fn condition(call: &Call<'_>) -> String {
    if !call.route.is_conditional() {
        return String::new();
    }
    Vec::from_iter(revisions_in(&call.if_match).iter().map(u32::to_string)).join(",")
}

/// The revisions of which the request may replace one. There is at least one.
pub(super) fn matching(call: &Call<'_>) -> Result<Vec<u32>, Rejection> {
    Some(revisions_in(&call.if_match)).filter(|revisions| !revisions.is_empty()).ok_or_else(|| {
        let why = "`If-Match` must have the `ETag` of the revision that is replaced, such as \"3\"";
        Rejection::own(PRECONDITION_REQUIRED, why).in_field(IF_MATCH)
    })
}

/// The one of those that is replaced. The ledger checks that it is still the last.
pub(super) fn replaced(
    call: &Call<'_>,
    record: &TransactionId,
    matching: &[u32],
) -> Result<u32, Rejection> {
    if let [only] = matching {
        return Ok(*only);
    }
    let home = call.ledger.home(record)?;
    home.current_height()?;
    let last = home.standing(record)?.revision;
    Ok(if matching.contains(&last) { last } else { matching[0] })
}

pub(super) fn stale() -> Rejection {
    failed(IF_MATCH, "is not the `ETag` of the record any more: read it again")
}

pub(super) fn failed(field: &str, why: &str) -> Rejection {
    let mut rejection = Rejection::at(field, ErrorCode::RevisionConflict, why);
    rejection.0.status = 412;
    rejection
}

/// The numbers in lists of entity tags, sorted. A proxy that compresses answers makes their tags weak, so those count
/// too. `*` does not: it would allow a lost update.
fn revisions_in(values: &[&str]) -> Vec<u32> {
    let mut revisions: Vec<u32> = Vec::new();
    for value in values {
        let mut is_quoted = false;
        let tags = value.split(|letter| {
            is_quoted ^= letter == '"';
            letter == ',' && !is_quoted
        });
        let number =
            |tag: &str| tag.trim().trim_start_matches("W/").trim_matches('"').parse::<u32>().ok();
        revisions.extend(tags.filter_map(number));
    }
    revisions.sort_unstable();
    revisions.dedup();
    revisions
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_tag_of_every_line_counts() {
        #[rustfmt::skip]
        let table: [(&[&str], &[u32]); 6] = [
            (&[r#""3""#],                   &[3]),
            (&["3"],                        &[3]),
            (&[r#""2", W/"1",, "x", "2""#], &[1, 2]),
            (&[r#""2""#, r#""1""#],         &[1, 2]),
            (&[r#""a,1,b", "1,2""#],        &[]),
            (&["*"],                        &[]),
        ];
        for (values, wanted) in table {
            assert_eq!(revisions_in(values), wanted, "{values:?}");
        }
    }
}
