//! Sends one signed transfer until it is certain whether the payment may be signed again.

use std::{thread, time::Duration};

use cairn_base::clock::{self, Stopwatch};
use cairn_ledger::{ids::TransactionId, transaction::Parsed};

use crate::{
    asset::sending::{Wait, post, sent, signed_transaction, unsure},
    client::{ApiResponse, Client},
    json::Json,
    print::Printed,
};
use cairn_base::exit::Failure;

/// For so long a pending transaction may hold the inputs.
const PENDING_WITHIN: Duration = Duration::from_secs(60);
/// The first and the longest pause before the same bytes are sent again, in milliseconds.
const PAUSE_MS: (u64, u64) = (20, 500);

/// How a transfer ended. A failure is neither, and may have an unknown outcome.
pub(super) enum Attempt {
    /// It has the state that was waited for.
    Sent(Printed),
    /// It will never be committed: another transaction has one of its inputs, or its idempotency key, in
    /// a block up to this height.
    Lost(u64),
}

/// `earlier` has the transactions that the same command has sent before.
pub(super) fn attempt(
    client: &Client,
    transfer: &Parsed,
    wait: Wait,
    earlier: &[Parsed],
) -> Result<Attempt, Failure> {
    let (since, mut pause_ms, mut was_refused) = (Stopwatch::start(), PAUSE_MS.0, false);
    loop {
        let answer = post(client, transfer.bytes(), wait)?;
        if (200..300).contains(&answer.status) {
            let made = Json::parse(transfer.bytes()).map_err(Failure::general)?;
            return sent(&answer.json()?, &made).map(Attempt::Sent);
        }
        let (problem, lost) = (answer.json().unwrap_or_default(), answer.height.unwrap_or(0));
        let rival = problem["spent_by"].as_str().and_then(|id| id.parse().ok());
        match (problem["code"].as_str(), rival) {
            // With a key, signing again is safe whatever the validator says.
            (Some("IDEMPOTENCY_KEY_USED" | "DOUBLE_SPEND"), _)
                if transfer.idempotency_key().is_some() =>
            {
                return Ok(Attempt::Lost(lost));
            }
            (Some("DOUBLE_SPEND"), Some(rival)) => {
                check_rival(client, &answer, transfer, (rival, earlier))?;
                return Ok(Attempt::Lost(lost));
            }
            // A block does not record the rival; the answer to the same bytes has it.
            (Some("DOUBLE_SPEND"), None) if !was_refused => was_refused = true,
            // The rival can still lose, and a validator that was asked before may hold these bytes.
            (Some("INPUT_PENDING"), _) if since.elapsed() < PENDING_WITHIN => {
                let jitter = u64::from_le_bytes(clock::random()) % pause_ms;
                thread::sleep(Duration::from_millis(pause_ms / 2 + jitter));
                if pause_ms == PAUSE_MS.1 {
                    client.use_next_url();
                }
                pause_ms = (2 * pause_ms).min(PAUSE_MS.1);
            }
            (Some("INPUT_PENDING"), _) => return Err(unsure(answer.error(), transfer.bytes())),
            _ => return Err(answer.error()),
        }
    }
}

/// A validator's word is no reason to pay again: it has to show another transaction that the owner has
/// signed for one of the inputs.
fn check_rival(
    client: &Client,
    answer: &ApiResponse,
    transfer: &Parsed,
    (rival, earlier): (TransactionId, &[Parsed]),
) -> Result<(), Failure> {
    // The next request may reach another validator.
    let path = format!("/api/v2/transactions/{rival}?min_height={}", answer.height.unwrap_or(0));
    let report = client.get(&path).and_then(|found| found.json());
    let report = report.map_err(|failure| unsure(failure, transfer.bytes()))?;
    let is_rival = signed_transaction(&report).is_some_and(|it| is_rival(&it, transfer, earlier));
    if is_rival {
        return Ok(());
    }
    let why = format!(
        "{} says that {rival} spent an input, and does not prove it by a signature of these keys",
        answer.url
    );
    Err(unsure(Failure::general(why), transfer.bytes()))
}

/// Whether a key that signs an input of the transfer has made, for the same output, a signature that this
/// command has not. Ids do not tell: a validator can rearrange the signatures of a joint output.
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

    use super::*;
    use crate::stub::Stub;

    fn transfer(signer: u8, index: u32, amount: u64) -> Parsed {
        let (key, asset) = (SigningKey::from_seed([signer; 32]), TransactionId([1; 32]));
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
        vec![named, (200, format!(r#"{{"transaction":{text}}}"#).leak())]
    }

    #[test]
    fn the_same_signatures_in_another_fulfillment_are_no_rival() {
        let (own, key) = (transfer(1, 0, 5), SigningKey::from_seed([1; 32]));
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
    fn a_payment_is_lost_only_to_a_rival_that_its_owner_has_signed() {
        let (own, earlier, rival) = (transfer(1, 0, 5), transfer(1, 0, 6), transfer(1, 0, 7));
        let (pending, by_block) = (problem("INPUT_PENDING", ""), problem("DOUBLE_SPEND", ""));
        let report =
            |of: &Parsed| (200, &*format!(r#"{{"id":"{}","status":"committed"}}"#, of.id()).leak());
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
                &stub.client(),
                &own,
                Wait::Committed,
                std::slice::from_ref(&earlier),
            ) {
                Ok(Attempt::Sent(_)) => "sent".to_owned(),
                Ok(Attempt::Lost(_)) => "lost".to_owned(),
                Err(failure) => failure.message,
            };
            assert!(found.contains(wanted), "{why}: {found}");
        }
    }
}
