//! `Ready`: the validators serve with a quorum, as the spec describes, and nothing is left to do.
//! It is derived from the other conditions alone, so that it never contradicts them.

use super::conditions::{ConditionStatus, Finding};

/// The conditions that `Ready` depends on, and their required status. The first other one gives
/// `Ready` its reason.
const NEEDED: &[(&str, ConditionStatus)] = &[
    ("SpecValid", ConditionStatus::True),
    ("Suspended", ConditionStatus::False),
    ("Initialized", ConditionStatus::True),
    ("Available", ConditionStatus::True),
    ("Degraded", ConditionStatus::False),
    ("KeysAvailable", ConditionStatus::True),
    ("StorageHealthy", ConditionStatus::True),
    ("CertificatesValid", ConditionStatus::True),
    ("Progressing", ConditionStatus::False),
    ("MembershipChangePending", ConditionStatus::False),
    ("ObserversReady", ConditionStatus::True),
    ("SinksHealthy", ConditionStatus::True),
];

/// Reasons of `Progressing=False` with which nothing is left to do.
const AT_REST: &[&str] = &["Settled", "Paused"];

/// Derives `Ready`. A known problem takes precedence over an unknown status.
pub(super) fn ready(input: &[Finding]) -> Finding {
    let wrong = |status: fn(ConditionStatus, ConditionStatus) -> bool| {
        NEEDED.iter().find_map(|(name, needed)| {
            input.iter().find(|finding| finding.name == *name && status(finding.status, *needed))
        })
    };
    if let Some(finding) = wrong(|is, needed| is != needed && is != ConditionStatus::Unknown) {
        return worse(input, finding).unwrap_or(finding).renamed("Ready", ConditionStatus::False);
    }
    if let Some(finding) = wrong(|is, _| is == ConditionStatus::Unknown) {
        return finding.renamed("Ready", ConditionStatus::Unknown);
    }
    let waits =
        |finding: &&Finding| finding.name == "Progressing" && !AT_REST.contains(&finding.reason);
    if let Some(finding) = input.iter().find(waits) {
        return finding.renamed("Ready", ConditionStatus::False);
    }
    Finding::new(
        "Ready",
        ConditionStatus::True,
        "Ready",
        "the validators serve with a quorum, as the spec describes",
    )
}

/// A cause that matters more than the first one: a lost quorum more than a field of the spec, and a fault
/// more than the start or the vote that it prevents.
fn worse<'a>(input: &'a [Finding], first: &Finding) -> Option<&'a Finding> {
    input.iter().find(|other| match (first.name, first.reason) {
        ("SpecValid", _) => other.name == "Available" && other.reason == "NoQuorum",
        (_, "Founding" | "Starting") => {
            other.name == "Degraded" && other.status == ConditionStatus::True
        }
        (_, "NotVoting") => {
            ["KeysAvailable", "StorageHealthy"].contains(&other.name)
                && other.status == ConditionStatus::False
        }
        _ => false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A second copy, so that a row that is missing above fails the test.
    #[rustfmt::skip]
    const HOLDS: &[(&str, ConditionStatus)] = &[
        ("SpecValid", ConditionStatus::True), ("Suspended", ConditionStatus::False), ("Initialized", ConditionStatus::True),
        ("Available", ConditionStatus::True), ("Degraded", ConditionStatus::False), ("KeysAvailable", ConditionStatus::True),
        ("StorageHealthy", ConditionStatus::True), ("CertificatesValid", ConditionStatus::True),
        ("Progressing", ConditionStatus::False), ("MembershipChangePending", ConditionStatus::False),
        ("ObserversReady", ConditionStatus::True), ("SinksHealthy", ConditionStatus::True),
    ];

    /// Each condition alone, with both wrong values, and the pairs whose order matters.
    #[test]
    fn ready_follows_from_the_other_conditions() {
        let good = || {
            let finding = |(name, status): &(&'static str, ConditionStatus)| {
                Finding::new(name, *status, "Fine", "")
            };
            let mut input: Vec<Finding> = HOLDS.iter().map(finding).collect();
            set(&mut input, "Progressing", ConditionStatus::False, "Settled");
            input
        };
        assert_eq!(ready(&good()).status, ConditionStatus::True);
        for (name, needed) in HOLDS {
            let opposite = if *needed == ConditionStatus::True {
                ConditionStatus::False
            } else {
                ConditionStatus::True
            };
            for (status, expected) in [
                (opposite, ConditionStatus::False),
                (ConditionStatus::Unknown, ConditionStatus::Unknown),
            ] {
                let mut input = good();
                set(&mut input, name, status, "Why");
                let ready = ready(&input);
                assert_eq!((ready.status, ready.reason), (expected, "Why"), "{name} {status:?}");
            }
        }
        #[rustfmt::skip]
        let table = [ // changed conditions, expected status and reason, why
            (&[("Progressing", ConditionStatus::False, "AwaitingApproval")][..], ConditionStatus::False, "AwaitingApproval", "the spec is not reached"),
            (&[("Progressing", ConditionStatus::False, "Paused")], ConditionStatus::True, "Ready", "a paused cluster can be ready"),
            (&[("Available", ConditionStatus::Unknown, "A"), ("Degraded", ConditionStatus::True, "B")], ConditionStatus::False, "B", "a known problem first"),
            (&[("Available", ConditionStatus::False, "A"), ("Degraded", ConditionStatus::True, "B")], ConditionStatus::False, "A", "the more severe first"),
            (&[("QuorumAtRisk", ConditionStatus::True, "A")], ConditionStatus::True, "Ready", "a federation of three is always at risk"),
        ];
        for (changes, status, reason, why) in table {
            let mut input = good();
            input.push(Finding::new("QuorumAtRisk", ConditionStatus::False, "Fine", ""));
            for (name, status, reason) in changes {
                set(&mut input, name, *status, reason);
            }
            let ready = ready(&input);
            assert_eq!((ready.status, ready.reason), (status, reason), "{why}");
        }
    }

    fn set(input: &mut [Finding], name: &str, status: ConditionStatus, reason: &'static str) {
        let finding = input.iter_mut().find(|finding| finding.name == name).expect("it is there");
        *finding = Finding::new(finding.name, status, reason, "");
    }
}
