//! Sends one signed transfer until it is certain whether the payment may be signed again.

use cairn_api_types::{Report, TransactionStatus};

use crate::{
    Client, ErrorAnswer, ErrorCode, Fault, Height, Parsed, Query, Result, Sent, TransactionId,
    http::Response,
    sending::{RivalWait, Submission, rejection, signed_transaction},
};

/// After so many conflicts that no second validator has confirmed, the first one is asked for a proof.
const UNCONFIRMED_MAX: usize = 3;

/// How a transfer ended. An error is neither, and may have an unknown outcome.
pub(crate) enum Attempt {
    /// It has the state that was waited for.
    Sent(Sent),
    /// It will never be committed: another transaction has one of its inputs, or its idempotency key, in
    /// a block up to this height.
    Lost(Height),
}

/// `earlier` has the transactions that the same call has sent before.
pub(crate) fn attempt(
    client: &Client,
    transfer: &Parsed,
    how: impl Into<Submission>,
    earlier: &[Parsed],
) -> Result<Attempt> {
    let mut rival_wait = RivalWait::start();
    let mut was_refused = false;
    let mut has_lost_attempt = false;
    let mut was_sent = false;
    let how = how.into();
    let mut unconfirmed = 0;
    loop {
        let mut answer = client
            .submit_as(transfer.id(), transfer.bytes(), how)
            .map_err(|error| if was_sent { error.leaves_unknown(transfer.id()) } else { error })?;
        was_sent = true;
        if answer.is_success() {
            return client.sent(&answer, transfer.id(), transfer.asset()).map(Attempt::Sent);
        }
        has_lost_attempt |= answer.follows_lost_attempt;
        answer.follows_lost_attempt = has_lost_attempt;
        let ErrorAnswer { code, spent_by, .. } = answer.error_answer();
        let lost = Height(answer.height.unwrap_or(0));
        // One validator may have kept a transaction of the owner that was never committed.
        let is_confirmed = client.urls().len() == 1
            || answer.confirmation.as_ref().is_some_and(|it| it.spent_by == spent_by);
        unconfirmed += usize::from(spent_by.is_some() && !is_confirmed);
        let is_proven = |rival| {
            let report = || client.proven(|node| node.report(&rival)).flatten();
            unconfirmed == UNCONFIRMED_MAX
                && report().is_some_and(|it| it.status == TransactionStatus::Committed)
        };
        match (code, spent_by) {
            // With a key, signing again is safe whatever the validator says.
            (Some(ErrorCode::IdempotencyKeyUsed | ErrorCode::DoubleSpend), _)
                if transfer.idempotency_key().is_some() =>
            {
                return Ok(Attempt::Lost(lost));
            }
            (Some(ErrorCode::DoubleSpend), Some(rival)) if is_confirmed || is_proven(rival) => {
                check_rival(client, &answer, transfer, (rival, earlier))?;
                return Ok(Attempt::Lost(lost));
            }
            // A block does not record the rival; the answer to the same bytes has it.
            (Some(ErrorCode::DoubleSpend), None) if !was_refused => was_refused = true,
            // The rival can still lose, and a validator that was asked before may hold these bytes.
            (Some(ErrorCode::InputPending), _) | (Some(ErrorCode::DoubleSpend), Some(_)) => {
                if !rival_wait.pause(client, answer.at) {
                    return Err(answer.error().leaves_unknown(transfer.id()));
                }
            }
            _ => return Err(rejection(&answer, transfer.bytes())),
        }
    }
}

/// A validator's word is no reason to pay again: it has to show another transaction that the owner, or another rightful
/// signer, has signed for one of the inputs.
fn check_rival(
    client: &Client,
    answer: &Response,
    transfer: &Parsed,
    (rival, earlier): (TransactionId, &[Parsed]),
) -> Result<()> {
    // The next request may reach another validator.
    let path = format!("/api/v2/transactions/{rival}");
    let height = answer.height.unwrap_or(0);
    let found = client.read(&path, Query::new(), Height(height)).and_then(Response::success);
    let report: Report =
        found.and_then(|it| it.json()).map_err(|it| it.leaves_unknown(transfer.id()))?;
    // With several URLs, a second validator or a proof has shown that the rival is committed.
    let is_committed = client.urls().len() > 1
        || client.is_certified() && report.status == TransactionStatus::Committed;
    let is_rightful = |it: &Parsed| {
        it.signing_keys().all(|keys| transfer.signing_keys().any(|own| own == keys))
            || is_committed && it.id() == rival
            || client.prove_signers(it).is_ok()
    };
    let shown = signed_transaction(&report);
    if shown.is_some_and(|it| is_rival(&it, transfer, earlier) && is_rightful(&it)) {
        Ok(())
    } else {
        Err(answer.invalid(Fault::UnprovenDoubleSpend(rival)).leaves_unknown(transfer.id()))
    }
}

/// Whether the rival has, for an address that signs an input of the transfer and for the same output, a signature that
/// this call has not made. Ids do not tell: a validator can rearrange the signatures of a joint output.
fn is_rival(rival: &Parsed, transfer: &Parsed, earlier: &[Parsed]) -> bool {
    let is_own = |signature| {
        let mut own = earlier.iter().chain([transfer]);
        own.any(|own| {
            (0..own.inputs().len()).any(|at| own.signatures_of(at).any(|it| it.1 == signature))
        })
    };
    rival.inputs().iter().enumerate().any(|(theirs, input)| {
        let ours = transfer.inputs().iter().position(|it| it.spends == input.spends);
        let signs = |key| ours.is_some_and(|at| transfer.signers(at).any(|own| own == key));
        rival.signatures_of(theirs).any(|(key, signature)| signs(key) && !is_own(signature))
    })
}

#[cfg(test)]
mod tests {
    use cairn_ledger::{
        condition::Condition,
        ids::OutputReference,
        json::Strictness,
        signature::SigningKey,
        transaction::{
            self,
            build::{self, Share, Spend},
        },
    };
    use cairn_testing::stub::Stub;

    use super::*;
    use crate::{Wait, client_of};

    fn transfer(signer: u8, index: u32, amount: u64) -> Parsed {
        let key = SigningKey::from_seed([signer; 32]);
        let asset = TransactionId([1; 32]);
        let spend = Spend::of(key.public(), OutputReference { transaction: asset, index });
        let share = Share::to(key.public(), amount);
        let bytes = build::transfer(asset, "null", &[spend], &[share], &[&key]).unwrap();
        transaction::parse(bytes.into(), Strictness::Strict).unwrap()
    }

    fn problem(code: &str, rest: &str) -> (u16, &'static str) {
        (409, format!(r#"{{"status":409,"code":"{code}","detail":"no"{rest}}}"#).leak())
    }

    /// The refusal that names a rival, and the rival.
    fn refused_for(rival: &Parsed) -> Vec<(u16, &'static str)> {
        let named = problem("DOUBLE_SPEND", &format!(r#","spent_by":"{}""#, rival.id()));
        let text = String::from_utf8_lossy(rival.bytes());
        vec![
            named,
            (200, format!(r#"{{"status":"committed","as_of":1,"transaction":{text}}}"#).leak()),
        ]
    }

    #[test]
    fn the_same_signatures_in_another_fulfillment_are_no_rival() {
        let own = transfer(1, 0, 5);
        let key = SigningKey::from_seed([1; 32]);
        let sign = |condition, key: &SigningKey| {
            let output = own.inputs()[0].spends.unwrap();
            let spend = Spend { output, condition, owners: vec![key.public()] };
            let share = Share::to(key.public(), 5);
            let bytes = build::transfer(own.asset(), "null", &[spend], &[share], &[key]).unwrap();
            transaction::parse(bytes.into(), Strictness::Lenient).unwrap()
        };
        let plain = Condition::Ed25519(key.public());
        let wrapped =
            sign(Condition::Threshold { threshold: 1, subconditions: vec![plain.clone()] }, &key);
        assert!(wrapped.id() != own.id() && !is_rival(&wrapped, &own, &[]));
        assert!(is_rival(&sign(plain, &key.with_entropy([1; 32])), &own, &[]), "an equal payment");
    }

    #[test]
    fn another_signer_of_the_address_is_a_rival_only_with_a_right() {
        let owner = SigningKey::from_seed([1; 32]).public();
        let other = SigningKey::from_seed([2; 32]).signing_for(owner);
        let by_owner = transfer(1, 0, 5);
        let spend = Spend::of(owner, by_owner.inputs()[0].spends.unwrap());
        let to = [Share::to(owner, 7)];
        let bytes = build::transfer(by_owner.asset(), "null", &[spend], &to, &[&other]).unwrap();
        let by_other = transaction::parse(bytes.into(), Strictness::Strict).unwrap();
        let is_lost = |stubs: &[&Stub], own: &Parsed| {
            matches!(attempt(&client_of(stubs), own, Wait::Committed, &[]), Ok(Attempt::Lost(_)))
        };
        assert!(is_lost(&[&Stub::start(refused_for(&by_owner))], &by_other), "the former key");
        let answers = refused_for(&by_other);
        let confirming = Stub::start(vec![answers[0]]);
        assert!(is_lost(&[&Stub::start(answers.clone()), &confirming], &by_owner), "committed");
        let unreplaced = format!(r#"{{"signer":"{owner}","successors":[],"as_of":1}}"#);
        let alone = Stub::start(vec![answers[0], answers[1], (200, &unreplaced)]);
        assert!(!is_lost(&[&alone], &by_owner), "a stranger");
    }

    #[test]
    fn a_payment_is_lost_only_to_a_rival_that_its_owner_has_signed() {
        let own = transfer(1, 0, 5);
        let earlier = transfer(1, 0, 6);
        let rival = transfer(1, 0, 7);
        let pending = problem("INPUT_PENDING", "");
        let by_block = problem("DOUBLE_SPEND", "");
        let report = |of: &Parsed| {
            (200, &*format!(r#"{{"id":"{}","status":"committed","as_of":1}}"#, of.id()).leak())
        };
        let after = |first| [vec![first], refused_for(&rival)].concat();
        #[rustfmt::skip]
        let table = [
            (refused_for(&rival),                                "lost",      "a rival"),
            (after(pending),                                     "lost",      "that was pending"),
            (after(by_block),                                    "lost",      "in the same block"),
            (vec![pending, report(&own)],                        "sent",      "the rival lost"),
            (vec![report(&rival)],                               "answered",  "the report of another"),
            (vec![problem("IDEMPOTENCY_KEY_USED", "")],          "409",       "it has no key"),
            (vec![by_block, by_block],                           "409",       "none is named"),
            (refused_for(&own),                                  "not prove", "itself"),
            (refused_for(&earlier),                              "not prove", "an earlier attempt"),
            (refused_for(&transfer(2, 0, 7)),                    "not prove", "signed by another key"),
            (refused_for(&transfer(1, 1, 7)),                    "not prove", "of another output"),
        ];
        for (answers, wanted, why) in table {
            let stub = Stub::start(answers);
            let found = match attempt(
                &client_of(&[&stub]),
                &own,
                Wait::Committed,
                std::slice::from_ref(&earlier),
            ) {
                Ok(Attempt::Sent(_)) => "sent".to_owned(),
                Ok(Attempt::Lost(_)) => "lost".to_owned(),
                Err(error) => error.to_string(),
            };
            assert!(found.contains(wanted), "{why}: {found}");
        }
    }

    #[test]
    fn with_several_validators_two_must_name_the_same_rival() {
        let own = transfer(1, 0, 5);
        let kept = transfer(1, 0, 7);
        let named = refused_for(&kept)[0];
        let shown = refused_for(&kept)[1];
        let report = format!(r#"{{"id":"{}","status":"committed","as_of":1}}"#, own.id());
        let committed = (200, &*report);
        let other = refused_for(&transfer(1, 0, 8))[0];
        let busy = (429, r#"{"status":429}"#);
        #[rustfmt::skip]
        let table = [
            (vec![named, shown], vec![named],            true,  "both name it"),
            (vec![named, shown], vec![committed],        false, "the first one lies"),
            (vec![named, named], vec![busy, committed],  false, "the second one is busy"),
            (vec![named, named], vec![other, committed], false, "they name different rivals"),
        ];
        for (first, second, is_lost, why) in table {
            let client = client_of(&[&Stub::start(first), &Stub::start(second)]);
            let found = attempt(&client, &own, Wait::Committed, &[]).expect(why);
            assert_eq!(matches!(found, Attempt::Lost(_)), is_lost, "{why}");
        }
    }
}
