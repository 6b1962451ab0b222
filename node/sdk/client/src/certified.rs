//! Certified reads, which are verified on this machine against the caller's trust file.

use std::time::Duration;

use cairn_base::clock::unix_ms;
use cairn_ledger::planted;
use cairn_verifier::read::{Expected, MaxAge, ProvenRead, Question};

use crate::{
    Client, Fault, Height, Notice, Result, SettingsError, Trust,
    http::{Request, Response},
    reads::STATUS,
    receipts::from_checkpoint,
};

/// A certified read that passed the verification.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct CertifiedRead {
    /// What it proves: the result of the question, its height and its time.
    pub proven: ProvenRead,
    /// Its file. Anyone with the trust file can verify it offline, by [`Trust::verify_read`].
    pub json: Vec<u8>,
}

impl Client {
    /// Proves the result of a path with its query, such as `/api/v2/assets/ID`. The proof is for this
    /// question, at the seen height or later, and at most `max_age` old. It asks one validator after the
    /// other, until one has such a proof. [`crate::Builder::certified`] does this for the typed reads.
    ///
    /// # Errors
    /// The error of the first validator. An object that does not exist is no error, and has no result.
    pub fn certified_read(
        &self,
        target: &str,
        trust: &Trust,
        max_age: Duration,
    ) -> Result<CertifiedRead> {
        let (proven, answer) = self.fetch_certified(target, trust, max_age)?;
        Ok(CertifiedRead { proven, json: answer.body })
    }

    /// Whether [`crate::Builder::certified`] has made this client.
    pub fn is_certified(&self) -> bool {
        self.0.certified.is_some()
    }

    /// GETs a target. For a certified client, the response has the proven status, height and body.
    pub(crate) fn fetch(&self, target: &str) -> Result<Response> {
        let answer = self.fetch_answer(target)?;
        if target.contains("filter=") {
            let unseen = crate::api::Unseen::in_answer(&answer.body);
            if unseen.is_any() {
                self.notify(&crate::Notice::Unseen(unseen));
            }
        }
        Ok(answer)
    }

    fn fetch_answer(&self, target: &str) -> Result<Response> {
        let Some((trust, max_age)) = self.0.certified.as_ref().filter(|_| needs_proof(target))
        else {
            return self.request(self.current(), &Request { path: target, body: None });
        };
        let (ProvenRead { claim, .. }, answer) = self.fetch_certified(target, trust, *max_age)?;
        let status = claim.status();
        let height = Some(claim.height);
        let body = claim.result.unwrap_or_default().into_bytes();
        Ok(Response { status, height, body, is_incomplete: false, ..answer })
    }

    fn fetch_certified(
        &self,
        target: &str,
        trust: &Trust,
        max_age: Duration,
    ) -> Result<(ProvenRead, Response)> {
        let invalid = || SettingsError::Target(target.to_owned());
        let question = Question::parse(target).ok_or_else(invalid)?;
        let wanted = question.parameter("min_height").map_or(Ok(0), str::parse::<u64>);
        let min_height = wanted.map_err(|_| invalid())?.max(self.seen_height().0);
        let delivery =
            from_checkpoint(trust).parameter("certified", true).parameter("min_height", min_height);
        let signed = question.signed().to_string();
        let query = signed[question.path().len()..].replace('?', "&");
        let path = format!("{}{delivery}{query}", question.path());

        let ms = u64::try_from(max_age.as_millis()).unwrap_or(u64::MAX);
        let verify = |answer: Response| -> Result<_> {
            // An absence needs its proof too.
            let answer = if answer.status == 404 { answer } else { answer.success()? };
            let question = Some(question.clone());
            let max_age = Some(MaxAge { ms, now_ms: unix_ms() });
            let (min_height, max_age) =
                if planted!(ClientTakesOldProofs) { (0, None) } else { (min_height, max_age) };
            let expected = Expected { question, min_height, max_age, allows_past: true };
            let proven = trust.verify_read(&answer.body, &expected);
            Ok((proven.map_err(|error| answer.invalid(Fault::Read(error)))?, answer))
        };
        let request = Request { path: &path, body: None };
        let first = self.request(self.current(), &request)?;
        let at = first.at;
        let (proven, answer) = verify(first).or_else(|error| {
            self.fail_over(at);
            let mut others = self.others(at).filter_map(|it| self.ask(it, &request, &mut false));
            others.find_map(|it| verify(it).ok()).ok_or(error)
        })?;
        self.advance_to(Height(proven.claim.latest.height));
        self.notify(&Notice::Certified(&proven));
        Ok((proven, answer))
    }
}

/// A status is about one validator, a receipt is a proof, and the confirmations of erasures are signed.
fn needs_proof(target: &str) -> bool {
    let path = target.split('?').next().unwrap_or_default();
    path != STATUS
        && !path.starts_with("/api/v2/erasures")
        && !(path.starts_with("/api/v2/transactions/") && path.ends_with("/receipt"))
}
