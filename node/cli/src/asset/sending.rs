//! Sends a transaction that a command has signed, and reports its outcome.

use cairn_ledger::{
    json::Strictness,
    transaction::{self, Admitted, claimed_id},
};
use clap::{Args, ValueEnum};
use serde_json::json;

use super::asset_of;
use crate::{
    client::{ApiResponse, BodyKind, Client},
    interrupt,
    json::Json,
    print::Printed,
};
use cairn_base::exit::Failure;

/// The state of a transaction that a command waits for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Wait {
    /// The validator has accepted it into its mempool.
    Accepted,
    /// The federation has committed or refused it.
    #[default]
    Committed,
}

impl Wait {
    /// The value of the API's `wait` parameter.
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Accepted => "accepted",
            Self::Committed => "committed",
        }
    }
}

/// Options for a transaction that this command signs.
#[derive(Debug, Args)]
pub(crate) struct Sending {
    /// State to wait for
    #[arg(long, value_enum, ignore_case = true, default_value_t = Wait::Committed)]
    pub(super) wait: Wait,
    /// Print the signed transaction instead of sending it; cairn tx send sends it
    #[arg(long)]
    dry_run: bool,
}

impl Sending {
    /// Whether the transaction is printed and not sent.
    pub(crate) fn is_dry_run(&self) -> bool {
        self.dry_run
    }
}

/// Sends a signed transaction, or prints it with `--dry-run`.
pub(crate) fn send(
    client: &Client,
    transaction: &[u8],
    sending: &Sending,
) -> Result<Printed, Failure> {
    send_advising(client, transaction, sending, |_| None)
}

/// The same as [`send`]. `advice` has the remedy for the code of a refusal.
pub(crate) fn send_advising(
    client: &Client,
    transaction: &[u8],
    sending: &Sending,
    advice: impl Fn(&str) -> Option<String>,
) -> Result<Printed, Failure> {
    if sending.dry_run {
        // The text must not change: the id is its hash.
        let text = String::from_utf8_lossy(transaction);
        return Ok(Printed { table: format!("{text}\n"), json: None });
    }
    let answer = post(client, transaction, sending.wait)?;
    if let Some(advice) = answer.json().unwrap_or_default()["code"].as_str().and_then(advice) {
        return Err(answer.error().advise(&advice));
    }
    let report = answer.success()?.json()?;
    sent(&report, &Json::parse(transaction).map_err(Failure::general)?)
}

/// Posts a transaction. A refusal is returned as a response; a failure leaves the outcome unknown.
pub(super) fn post(
    client: &Client,
    transaction: &[u8],
    wait: Wait,
) -> Result<ApiResponse, Failure> {
    let path = format!("/api/v2/transactions?wait={}", wait.word());
    let post = || {
        let mut answer = client.post(&path, BodyKind::Json, transaction)?;
        // One validator may be cut off from the others.
        for _ in 1..client.urls().len() {
            if answer.status >= 500 {
                client.use_next_url();
                let next = client.post(&path, BodyKind::Json, transaction)?;
                // Any other rejection does not say what became of the first request.
                if matches!(next.status, 200..300 | 409) {
                    answer = next;
                }
            }
        }
        Ok(answer)
    };
    match interrupt::explained(may_be_committed(transaction), post) {
        Ok(answer) if answer.status < 500 => Ok(answer),
        Ok(answer) => Err(unsure(answer.error(), transaction)),
        Err(failure) => Err(unsure(failure, transaction)),
    }
}

/// A failure after which the transaction can still be committed.
pub(super) fn unsure(failure: Failure, transaction: &[u8]) -> Failure {
    Failure { message: format!("{failure}; {}", may_be_committed(transaction)), ..failure }
}

fn may_be_committed(transaction: &[u8]) -> String {
    let id = claimed_id(transaction).unwrap_or_default();
    format!(
        "transaction {id} may have been sent, and may still be committed; cairn tx show {id} prints \
         its status. Repeat a payment or a creation only if it has --idempotency-key"
    )
}

/// The result for the report on a transaction that was not refused.
pub(super) fn sent(report: &Json, made: &Json) -> Result<Printed, Failure> {
    let id = made["id"].as_str().unwrap_or_default().to_owned();
    let asset = asset_of(made).unwrap_or_default().to_owned();
    if report["id"] != made["id"] {
        return Err(Failure::general(format!(
            "the validator answered {report} for transaction {id}"
        )));
    }
    let outcome = match report["status"].as_str() {
        Some("committed") => "committed",
        Some("pending") => "accepted",
        _ => return Err(Failure::general(format!("the validator answered {report}"))),
    };
    let (height, resubmitted) = (report["height"].as_u64(), report["resubmitted"] == true);
    let fields = if resubmitted {
        let since = match height {
            Some(height) => format!("was there already, since block {height}"),
            None => "was sent before, and waits for a decision".to_owned(),
        };
        vec![("transaction", id.clone()), ("asset", asset.clone()), ("status", since)]
    } else {
        let block = height.map(|height| ("block", height.to_string()));
        [(outcome, id.clone()), ("asset", asset.clone())].into_iter().chain(block).collect()
    };
    let json = json!({
        "outcome": outcome, "transaction_id": id, "asset_id": asset, "resubmitted": resubmitted,
        "height": height, "index": report["index"].as_u64(),
    });
    Ok(Printed::fields(&fields, json))
}

/// The transaction in a report, if its id and its signatures are valid.
pub(super) fn signed_transaction(report: &Json) -> Option<Admitted> {
    let text = report["transaction"].to_string();
    let parsed = transaction::parse(text.as_bytes().into(), Strictness::Strict).ok()?;
    transaction::admit(vec![parsed]).pop()?.ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stub::{Stub, client_of};

    #[test]
    fn a_validator_without_a_decision_is_passed_over() {
        for (second, status) in [(200, Some(200)), (409, Some(409)), (403, None), (503, None)] {
            let stubs = [503, second].map(|status| Stub::start(vec![(status, r#"{"status":1}"#)]));
            let client = client_of(&[&stubs[0].url, &stubs[1].url]);
            let answer = post(&client, b"{}", Wait::Committed);
            assert_eq!(answer.ok().map(|it| it.status), status, "{second}");
        }
    }
}
