//! Names the blocks that a store had once and lacks now. Pure.

use cairn_ledger::ids::Height;

/// The reason for a missing vote or quorum, after the loss that a recovery would make final. The text stays the same
/// while the lost blocks arrive, so that logs and conditions do not change with each block.
pub(super) fn after_loss(why: String, lost_to: Option<Height>) -> String {
    match lost_to {
        Some(last) => format!(
            "it has lost blocks up to {last}, which a recovery would abandon: bring them back first; {why}"
        ),
        None => why,
    }
}

/// The blocks that wait for a repair, in ascending order, and the remedy.
pub(super) fn damaged_because(damaged: &[Height]) -> Option<String> {
    let blocks = match damaged {
        [] => return None,
        [only] => format!("its block {only} is"),
        [first, ..] => format!("{} of its blocks, from {first} on, are", damaged.len()),
    };
    Some(format!(
        "{blocks} damaged or missing; if no peer sends a copy, name a backup that has one in `retention.backup` \
         (runbook CairnStoreDamaged)"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loss_is_named_before_the_advice_to_recover() {
        let why = || "only a recovery registers the key".to_owned();
        assert_eq!(after_loss(why(), None), why());
        let named = after_loss(why(), Some(Height(47)));
        assert!(named.starts_with("it has lost blocks up to 47") && named.ends_with(&why()));
    }

    #[test]
    fn damaged_blocks_are_counted_from_the_first() {
        assert_eq!(damaged_because(&[]), None);
        let table: [(&[Height], _); 2] = [
            (&[Height(3)], "its block 3 is"),
            (&[Height(3), Height(9)], "2 of its blocks, from 3 on"),
        ];
        for (damaged, beginning) in table {
            let why = damaged_because(damaged).unwrap();
            assert!(why.starts_with(beginning), "{why}");
        }
    }
}
