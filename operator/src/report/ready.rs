//! `Ready`: the validators serve with a quorum, as the spec describes, and nothing is left to do.
//! It is derived from the other conditions alone, so that it never contradicts them.

use crate::condition::{
    ConditionStatus::{self, False, True, Unknown},
    ConditionType::{
        self, Available, CertificatesValid, ComponentsReady, Degraded, Initialized, KeysAvailable,
        MembershipChangePending, ObserversReady, Progressing, Ready, SinksHealthy, SpecValid,
        StorageHealthy, Suspended,
    },
    Finding, Reason,
};

/// The conditions that `Ready` depends on, and their required status. The first condition with another status
/// gives `Ready` its reason.
const REQUIRED: &[(ConditionType, ConditionStatus)] = &[
    (SpecValid, True),
    (Suspended, False),
    (Initialized, True),
    (Available, True),
    (Degraded, False),
    (KeysAvailable, True),
    (StorageHealthy, True),
    (CertificatesValid, True),
    (Progressing, False),
    (MembershipChangePending, False),
    (ObserversReady, True),
    (SinksHealthy, True),
    (ComponentsReady, True),
];

/// Derives `Ready`. A known problem takes precedence over an unknown status.
pub(super) fn finding(findings: &[Finding]) -> Finding {
    let unmet: Vec<&Finding> = REQUIRED
        .iter()
        .filter_map(|(type_, required)| {
            findings.iter().find(|finding| finding.type_ == *type_ && finding.status != *required)
        })
        .collect();
    if let Some(problem) = unmet.iter().copied().find(|finding| finding.status != Unknown) {
        let graver = findings.iter().find(|other| is_graver(other, problem));
        return graver.unwrap_or(problem).copy_as(Ready, False);
    }
    if let Some(unknown) = unmet.first() {
        return unknown.copy_as(Ready, Unknown);
    }
    // `Progressing` is also false while a change waits.
    if let Some(progressing) = findings.iter().find(|finding| finding.type_ == Progressing)
        && !matches!(progressing.reason, Reason::Settled | Reason::Paused)
    {
        return progressing.copy_as(Ready, False);
    }
    let message = "the validators serve with a quorum, as the spec describes";
    Finding::new(Ready, True, Reason::Ready, message)
}

/// Whether another finding matters more than the first problem. A lost quorum matters more than a field of the
/// spec, and a fault more than the start or the vote that it prevents.
fn is_graver(other: &Finding, problem: &Finding) -> bool {
    match (problem.type_, &problem.reason) {
        (SpecValid, _) => other.type_ == Available && other.reason == Reason::NoQuorum,
        (_, Reason::Founding | Reason::Starting) => {
            (other.type_ == Degraded && other.status == True)
                || (other.type_ == ComponentsReady
                    && other.status == False
                    && !matches!(other.reason, Reason::Pending | Reason::GatewayStarting))
        }
        (_, Reason::NotVoting) => {
            matches!(other.type_, KeysAvailable | StorageHealthy) && other.status == False
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A second copy, so that a row that is missing above fails the test.
    #[rustfmt::skip]
    const HOLDS: &[(ConditionType, ConditionStatus)] = &[
        (SpecValid, True), (Suspended, False), (Initialized, True), (Available, True), (Degraded, False),
        (KeysAvailable, True), (StorageHealthy, True), (CertificatesValid, True), (Progressing, False),
        (MembershipChangePending, False), (ObserversReady, True), (SinksHealthy, True), (ComponentsReady, True),
    ];

    /// Each condition alone, with both wrong values, and the pairs whose order matters.
    #[test]
    fn ready_follows_from_the_other_conditions() {
        let good = || {
            let fine = |(type_, status): &(ConditionType, ConditionStatus)| {
                Finding::new(*type_, *status, Reason::parse("Fine"), "")
            };
            let mut findings: Vec<Finding> = HOLDS.iter().map(fine).collect();
            set(&mut findings, Progressing, False, "Settled");
            findings
        };
        assert_eq!(finding(&good()).status, True);
        for (type_, required) in HOLDS {
            let opposite = if *required == True { False } else { True };
            for (status, expected) in [(opposite, False), (Unknown, Unknown)] {
                let mut findings = good();
                set(&mut findings, *type_, status, "Why");
                let ready = finding(&findings);
                assert_eq!(
                    (ready.status, ready.reason.as_str()),
                    (expected, "Why"),
                    "{type_:?} {status:?}"
                );
            }
        }
        #[rustfmt::skip]
        let table = [ // changed conditions, expected status and reason, why
            (&[(Progressing, False, "AwaitingApproval")][..], False, "AwaitingApproval", "the spec is not reached"),
            (&[(Progressing, False, "Paused")], True, "Ready", "a paused cluster can be ready"),
            (&[(Available, Unknown, "A"), (Degraded, True, "B")], False, "B", "a known problem first"),
            (&[(Available, False, "A"), (Degraded, True, "B")], False, "A", "the more severe first"),
            (&[(Available, False, "Starting"), (ComponentsReady, False, "Crashed")], False, "Crashed", "validators wait for TiKV"),
            (&[(Available, False, "Starting"), (ComponentsReady, False, "GatewayStarting")], False, "Starting", "the gateway waits for validators"),
            (&[(ConditionType::QuorumAtRisk, True, "A")], True, "Ready", "a federation of three is always at risk"),
        ];
        for (changes, status, reason, why) in table {
            let mut findings = good();
            findings.push(Finding::new(ConditionType::QuorumAtRisk, False, Reason::Spare, ""));
            for (type_, status, reason) in changes {
                set(&mut findings, *type_, *status, reason);
            }
            let ready = finding(&findings);
            assert_eq!((ready.status, ready.reason.as_str()), (status, reason), "{why}");
        }
    }

    fn set(findings: &mut [Finding], type_: ConditionType, status: ConditionStatus, reason: &str) {
        let old = findings.iter_mut().find(|finding| finding.type_ == type_).expect("it is there");
        *old = Finding::new(type_, status, Reason::parse(reason), "");
    }
}
