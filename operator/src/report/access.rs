//! The condition `AccessDecided`: whom the API serves. It also records that a ledger is held, for the other controllers.

use super::{Outcome, ReportInput};
use crate::{
    access::{Access, own_keys_secret},
    check::{ACCESS_STEP, wanted_access},
    condition::{
        ConditionStatus::{False, True},
        ConditionType, Finding, Reason,
    },
};

const TYPE: ConditionType = ConditionType::AccessDecided;

pub(super) fn finding(input: &ReportInput<'_>) -> Finding {
    if let Outcome::Planned { checked, .. } = input.outcome
        && let Some(awaited) = &checked.access_awaits
    {
        return Finding::new(TYPE, True, Reason::AwaitingKeys, format!("waiting for {awaited}"));
    }
    let access = wanted_access(input.cluster, input.observed);
    if access == Access::Held {
        let message = format!(
            "the policy, the configuration and the image stay as an earlier operator has made them: {ACCESS_STEP}"
        );
        return Finding::new(TYPE, False, Reason::AccessUndecided, message);
    }
    let mut rights = vec!["read", "write"];
    rights.retain(|right| access.lets_anybody(right, &input.cluster.spec));
    if rights.is_empty() && access.has_own_keys(&input.cluster.spec) {
        let spec = &input.cluster.spec;
        let public = match (&spec.api.public_classes[..], &spec.network_policy.api_from[..]) {
            ([], _) => "",
            (_, []) if spec.network_policy.enabled => {
                "; the public classes need none, but only this namespace reaches them until \
                 spec.networkPolicy.apiFrom names others, such as an ingress controller"
            }
            _ => "; the public classes need none",
        };
        let secret = own_keys_secret(input.cluster);
        let message = format!("the first API key is in the Secret {secret}{public}");
        return Finding::new(TYPE, True, Reason::CredentialsNeeded, message);
    }
    let rights = if rights.is_empty() { "do nothing".to_owned() } else { rights.join(" and ") };
    Finding::new(TYPE, True, Reason::ApiOpen, format!("callers without a credential may {rights}"))
}
