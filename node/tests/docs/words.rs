//! Checks that concepts have the names that the field uses for them.

use crate::sources;

/// Words to avoid, and the standard term for each.
const PRIVATE: &[(&str, &str)] = &[
    ("waiting room", "mempool"),
    ("the door", "admission"),
    ("Intake", "AdmissionMode"),
    ("Fate", "SubmitOutcome"),
    ("Day", "TransactionTrace"),
    ("Errand", "SubmissionTrace"),
    ("nobody's day", "not traced"),
    ("somebody's day", "a trace"),
    ("transaction's day", "the path of a transaction"),
    ("Era", "Epoch"),
    ("weather", "transient errors"),
    ("Effect::Cut", "Effect::BuildBlock"),
    ("Told", "ShutdownSignal"),
    ("Telling", "StatusReporter"),
    ("gist", "health_summary"),
    ("Asker", "Poller"),
    ("Wish", "Command"),
    ("mind_the_gap", "handle_gap"),
    ("still_rests", "skip_if_unchanged"),
];

#[test]
fn no_private_words_are_left() {
    let mut found = Vec::new();
    for (path, text) in sources(&["md", "rs"]) {
        // This file contains the words.
        if path == "node/tests/docs/words.rs" {
            continue;
        }
        for (number, line) in text.lines().enumerate() {
            for (word, name) in PRIVATE {
                let whole = |(at, _): (usize, &str)| {
                    let letter = |c: char| c.is_alphanumeric();
                    !line[..at].ends_with(letter) && !line[at + word.len()..].starts_with(letter)
                };
                if line.match_indices(word).any(whole) {
                    found.push(format!("{path}:{}: {word:?} is: {name}", number + 1));
                }
            }
        }
    }
    assert!(found.is_empty(), "\n{}", found.join("\n"));
}
