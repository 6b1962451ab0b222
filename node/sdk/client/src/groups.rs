//! Sends a group, which is committed whole or not at all.

use std::sync::Arc;

use cairn_api_types::{Reason, Report, TransactionStatus};
use cairn_ledger::{
    json::Strictness,
    refusal::{Refusal, Rule},
    transaction::{self, group},
};

use crate::{
    Client, Error, ErrorAnswer, ErrorCode, Fault, Height, Notice, Parsed, PaymentError, Result,
    Sent, Transient, Wait, http::Response, second_opinions::SecondOpinions, sending::posting,
};

impl Client {
    /// Sends the signed members of a group, in their order. Sending them again is safe.
    ///
    /// # Errors
    /// [`Error::Rejected`] with the code of the member that is the cause. `BODY_DUPLICATE` means that the
    /// group is committed with other signatures. [`Error::OutcomeUnknown`] has the id of the first member.
    /// Transactions that are not one whole group are not sent.
    pub fn send_group(&self, members: &[impl AsRef<[u8]>], wait: Wait) -> Result<Vec<Sent>> {
        let members = whole(members).map_err(|refusal| {
            let code = ErrorCode::named(refusal.code());
            PaymentError::Invalid(refusal, code)
        })?;
        members.iter().for_each(|member| self.note_inputs(member));
        self.send_members(&members, wait)
    }

    /// The same for members that are known to be one whole group.
    pub(crate) fn send_members(&self, members: &[Parsed], wait: Wait) -> Result<Vec<Sent>> {
        let id = members[0].id();
        self.notify(&Notice::Sending(id));
        let sent = self.post_group(members, wait);
        self.notify(&Notice::SendingEnded(id));
        sent.inspect(|sent| self.advance_to(sent[0].height.unwrap_or(Height(0))))
    }

    /// A validator can reject a group and pass it on all the same. So the others get it too, until one
    /// commits it or two give the same refusal.
    fn post_group(&self, members: &[Parsed], wait: Wait) -> Result<Vec<Sent>> {
        let texts: Vec<&[u8]> = members.iter().map(|member| &**member.bytes()).collect();
        let body = [b"[", texts.join(&b',').as_slice(), b"]"].concat();
        let ending = |error: Error, is_lost| {
            if is_lost { error.leaves_unknown(members[0].id()) } else { error }
        };
        let mut is_lost = false;
        let first = self.request_noting_loss(self.current(), &posting(&body, wait), &mut is_lost);
        let first = first.map_err(|error| ending(error, is_lost))?;
        if matches!(first.status, 401 | 403) {
            return Err(ending(first.error(), is_lost));
        }
        let mut opinions = SecondOpinions::of(self, &body, first.at);
        let mut errors: Vec<Error> = Vec::new();
        for answer in [first].into_iter().chain(opinions.by_ref()) {
            let error = match outcome(&answer, members) {
                Ok(sent) => return Ok(sent),
                Err(error) => error,
            };
            // A pending rival says nothing about an earlier attempt.
            let is_refusal = answer.is_success()
                && matches!(error, Error::Rejected(_))
                && error.code() != Some(&ErrorCode::InputPending);
            if is_refusal && errors.iter().any(|earlier| earlier.code() == error.code()) {
                return Err(error);
            }
            is_lost |= matches!(error, Error::OutcomeUnknown { .. } | Error::InvalidAnswer(_));
            errors.push(error);
        }
        Err(ending(errors.swap_remove(0), is_lost || opinions.may_be_taken()))
    }
}

fn whole(members: &[impl AsRef<[u8]>]) -> Result<Vec<Parsed>, Refusal> {
    let texts: Vec<_> = members.iter().map(|member| Arc::from(member.as_ref())).collect();
    let parsed = transaction::parse_all(&texts, Strictness::Strict);
    let parsed = parsed.into_iter().collect::<Result<Vec<_>, _>>()?;
    if group::leading(&parsed).is_none_or(|group| group.len() != parsed.len()) {
        let why = "must bind exactly these transactions, in this order";
        return Err(Rule::GroupIncomplete.at("metadata.$cairn.group", why));
    }
    Ok(parsed)
}

/// Parses what is committed as a whole: one transaction outside a group, or one group. It verifies no signature.
///
/// # Errors
/// The refusal of anything else.
pub fn signed_unit(members: &[impl AsRef<[u8]>]) -> Result<Vec<Parsed>, Refusal> {
    if let [one] = members {
        let parsed = transaction::parse(one.as_ref().into(), Strictness::Strict)?;
        if parsed.group().is_none() {
            return Ok(vec![parsed]);
        }
    }
    whole(members)
}

/// The reason of the member that has caused a refusal.
pub(crate) fn cause_of(reports: &[Report]) -> Option<&Reason> {
    let consequences = [ErrorCode::GroupRefused, ErrorCode::GroupIncomplete];
    let reasons = reports.iter().filter_map(|report| report.reason.as_ref());
    reasons.min_by_key(|reason| consequences.contains(&reason.code))
}

/// What one validator says about the group.
fn outcome(answer: &Response, members: &[Parsed]) -> Result<Vec<Sent>> {
    if !answer.is_success() {
        return Err(answer.error());
    }
    let reports: Vec<Report> = answer.json()?;
    if reports.len() != members.len() {
        let fault = Fault::ReportCount { sent: members.len(), reports: reports.len() };
        return Err(answer.invalid(fault));
    }
    let Some(cause) = cause_of(&reports) else {
        let sent = reports.iter().zip(members).map(|(report, member)| {
            Ok(Sent { asset: member.asset(), ..Sent::of(report, answer, member.bytes())? })
        });
        return sent.collect();
    };
    let Reason { code, message, field } = cause.clone();
    let is_settled = code == ErrorCode::BodyDuplicate
        || reports.iter().all(|report| report.status == TransactionStatus::Refused);
    let status = code.description().map_or(400, |code| code.status);
    let url = answer.url.clone();
    let code = Some(code);
    let detail = Some(message);
    let said = Box::new(ErrorAnswer { url, status, code, detail, field, spent_by: None });
    let error = match status {
        500.. => Transient::Unavailable(said).into(),
        _ => Error::Rejected(said),
    };
    Err(if is_settled { error } else { error.leaves_unknown(members[0].id()) })
}

#[cfg(test)]
mod tests {
    use cairn_ledger::transaction::{build, claimed_id};
    use cairn_testing::stub::Stub;
    use serde_json::json;

    use super::*;
    use crate::{BATCH_MAX, Prepared, Share, SigningKey, batches, client_of};

    fn pair() -> Vec<Vec<u8>> {
        let key = SigningKey::from_seed([1; 32]);
        let metadata = json!({"$cairn": {"chain": "ab".repeat(32), "until": 5}}).to_string();
        let shares = [Share::to(key.public(), 1)];
        let issuers = [key.public()];
        let member = build::prepare_create("null", &metadata, &shares, &issuers).unwrap();
        let sign = |mut member: Prepared| {
            member.sign(&[&key]);
            member.signed().unwrap()
        };
        group::bind(&[member.clone(), member]).into_iter().map(sign).collect()
    }

    /// A validator that gives each member this code, or commits it.
    fn answering(codes: [&str; 2]) -> Stub {
        let report = |(code, member): (&str, Vec<u8>)| {
            let status = match code {
                "" => "committed",
                "NO_QUORUM" => "unknown",
                _ => "refused",
            };
            let reason = (!code.is_empty()).then(|| json!({"code": code, "message": ""}));
            json!({"id": claimed_id(&member), "status": status, "reason": reason, "as_of": 1})
        };
        let reports = json!(Vec::from_iter(codes.into_iter().zip(pair()).map(report)));
        Stub::start(vec![(200, &reports.to_string())])
    }

    #[test]
    fn a_group_is_called_refused_only_if_no_other_validator_may_commit_it() {
        let committed = [""; 2];
        let unknown = ["NO_QUORUM"; 2];
        let refused = ["GROUP_REFUSED", "DOUBLE_SPEND"];
        let half = ["", "DOUBLE_SPEND"];
        let table = [
            ([refused, committed], "committed"),
            ([unknown, committed], "committed"),
            ([["INPUT_PENDING"; 2], committed], "committed"),
            ([refused, refused], "DOUBLE_SPEND"),
            ([["GROUP_INCOMPLETE", "DOUBLE_SPEND"]; 2], "DOUBLE_SPEND"),
            ([refused, unknown], "unknown"),
            ([half, refused], "unknown"),
        ];
        for (answers, expected) in table {
            let stubs = answers.map(answering);
            let found = match client_of(&stubs.each_ref()).send_group(&pair(), Wait::Committed) {
                Ok(_) => "committed".to_owned(),
                Err(Error::OutcomeUnknown { .. }) => "unknown".to_owned(),
                Err(error) => error.code().unwrap().to_string(),
            };
            assert_eq!(found, expected, "{answers:?}");
        }
    }

    #[test]
    fn a_group_is_sent_only_whole() {
        let alone = client_of(&[&Stub::silent()]).send_group(&pair()[..1], Wait::Committed);
        assert_eq!(alone.unwrap_err().code(), Some(&ErrorCode::GroupIncomplete));
        let all = [vec![b"{}".to_vec(); BATCH_MAX - 1], pair()].concat();
        assert_eq!(batches(&all)[1], pair());
    }
}
